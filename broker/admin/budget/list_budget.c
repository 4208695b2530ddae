// SPDX-License-Identifier: Apache-2.0
#include "admin/budget/budget.h"

#include <malloc.h>
#include <pthread.h>

#include "base/check.h"
#include "base/minmax.h"
#include "model/vhosts.h"

enum {
    MS_MIN = 2000,
    MS_MAX = 30000,
    MS_PER_MAILBOX = 1,
    QUEUES_MARGIN_MS = 4000,
    BYTES_PER_MAILBOX = 4096, /* while its settings and statistics are decoded */
    BYTES_PER_BINDING = 512,
    MAPPED_BYTES = 1 << 20 /* a larger block returns to the system when it is freed */
};

static _Atomic int64_t deadline_ms = MS_MIN;
static _Atomic uint64_t mailboxes, bindings;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static uint64_t asked, returned;

void list_budget_start(void) {
    mallopt(M_ARENA_MAX, 1); /* otherwise each thread keeps the memory of its largest list */
    mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
}

static void set_deadline(int64_t ms) {
    deadline_ms = MIN(ms, MS_MAX);
}

void list_budget_adapt(size_t count) {
    set_deadline(MS_MIN + MS_PER_MAILBOX * (int64_t)count);
    mailboxes = count;
}

void list_budget_extend(void) {
    set_deadline(2 * deadline_ms);
}

void list_budget_count_bindings(const mr_vhost_list *all) {
    uint64_t sum = 0;
    for (size_t i = 0; i < all->count; i++)
        sum += all->vhosts[i]->usage[VHOST_BINDINGS];
    bindings = sum;
}

size_t list_budget_bytes(void) {
    return mailboxes * BYTES_PER_MAILBOX + bindings * BYTES_PER_BINDING;
}

int64_t list_budget_ms(void) {
    return deadline_ms;
}

int64_t list_budget_queues_ms(void) {
    return deadline_ms + QUEUES_MARGIN_MS;
}

bool list_budget_is_tight(void) {
    return (int64_t)list_budget_bytes() * LIST_BUDGET_LISTS_MAX > charges_now().spare;
}

void list_budget_take(const struct charge *c) {
    if (!charge_overdraws(c))
        return;
    pthread_mutex_lock(&lock);
    uint64_t place = ++asked;
    while (place > returned + 1)
        pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
}

void list_budget_return(const struct charge *c) {
    if (list_budget_is_tight())
        malloc_trim(0);
    if (!charge_overdraws(c))
        return;
    pthread_mutex_lock(&lock);
    CHECK(returned < asked);
    returned++;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}
