// SPDX-License-Identifier: Apache-2.0
#include "front/account.h"

#include "base/check.h"
#include "base/minmax.h"

enum {
    ROOT_RESERVE_PART = 8,   /* of all bytes: what the root leaves to the rest of the node */
    TOP_RESERVE_PART = 8,    /* of its bytes: what a child of the root leaves to its siblings */
    LOWER_RESERVE_PART = 16, /* the same for the accounts below */
    AMPLE_TIMES = 5          /* an ample account has room for so many times its bytes */
};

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

int64_t account_spare(const struct account_root *root) {
    return root->limit - (int64_t)root->account.used;
}

/* The least room is small, so of that, each account leaves as much as it holds. */
static int64_t room_after(const struct account *a, size_t bytes) {
    int64_t reserves = 0, below_root = 0;
    for (; a->parent; a = a->parent) {
        int64_t used = (int64_t)(a->used + bytes);
        reserves += used / (a->parent->parent ? LOWER_RESERVE_PART : TOP_RESERVE_PART);
        below_root += used;
    }
    const struct account_root *root = (const struct account_root *)a;
    reserves += (int64_t)(a->used + bytes) / ROOT_RESERVE_PART;
    return MAX(account_spare(root) - (int64_t)bytes - reserves, root->least_room - below_root);
}

int64_t account_room(const struct account *a) {
    return room_after(a, 0);
}

bool account_fits(const struct account *a, size_t bytes) {
    return room_after(a, bytes) >= 0;
}

bool account_is_ample(const struct account *a) {
    return account_room(a) > AMPLE_TIMES * (int64_t)a->used;
}
