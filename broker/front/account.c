// SPDX-License-Identifier: Apache-2.0
#include "front/account.h"

#include "base/check.h"

enum { AMPLE_TIMES = 4 }; /* an ample account has room for so many times its bytes */

void account_charge(struct account *a, size_t bytes) {
    for (; a; a = a->parent)
        a->used += bytes;
}

void account_release(struct account *a, size_t bytes) {
    CHECK(bytes <= a->used);
    for (; a; a = a->parent)
        a->used -= bytes;
}

void account_recharge(struct account *a, size_t *charged, size_t bytes) {
    if (bytes > *charged)
        account_charge(a, bytes - *charged);
    else if (bytes < *charged)
        account_release(a, *charged - bytes);
    *charged = bytes;
}

void account_set(struct account *a, size_t bytes) {
    size_t charged = a->used;
    account_recharge(a, &charged, bytes);
}

void account_move(struct account *a, struct account *parent) {
    account_release(a->parent, a->used);
    account_charge(parent, a->used);
    a->parent = parent;
}

int64_t account_room(const struct account *a) {
    int64_t below_root = 0;
    for (; a->parent; a = a->parent)
        below_root += (int64_t)a->used;
    const struct account_root *root = (const struct account_root *)a;
    int64_t room = root->limit - (int64_t)a->used;
    if (room < root->least_room)
        room = root->least_room;
    return room - below_root;
}

bool account_is_ample(const struct account *a) {
    return account_room(a) > AMPLE_TIMES * (int64_t)a->used;
}
