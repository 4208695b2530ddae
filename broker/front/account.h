// SPDX-License-Identifier: Apache-2.0
/*
 * A tree of accounts for memory. A charge also counts in all parents. An account may take the free memory,
 * except for a reserve that grows with its bytes:
 *
 *     room(account) = room(parent) - account.used / part
 *
 * So a full account leaves room for its siblings. The root's reserve is for the buffers and caches of other
 * processes, which grow when the charged messages move on. A charge never fails: callers ask for the room
 * first. Pure, and without a lock.
 */
#ifndef MAILROOM_FRONT_ACCOUNT_H
#define MAILROOM_FRONT_ACCOUNT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct account {
    struct account *parent; /* NULL: this is the start of a struct account_root */
    size_t used;
};

struct account_root {
    struct account account;
    int64_t limit;
    int64_t least_room; /* each child may hold so much, also beyond the limit */
};

void account_charge(struct account *a, size_t bytes);
void account_release(struct account *a, size_t bytes);
/* Replaces an earlier charge of *charged bytes, and updates *charged. */
void account_recharge(struct account *a, size_t *charged, size_t bytes);
/* For an account without children. */
void account_set(struct account *a, size_t bytes);
void account_move(struct account *a, struct account *parent);

/* Negative if the account is overdrawn. */
int64_t account_room(const struct account *a);
/* False: a charge of so many bytes would leave the account overdrawn. */
bool account_fits(const struct account *a, size_t bytes);
/* The bytes below the limit, with all reserves. Negative above the limit. */
int64_t account_spare(const struct account_root *root);
/* Is the account far from full? Only then should it hold bytes that could also wait elsewhere. */
bool account_is_ample(const struct account *a);

#endif
