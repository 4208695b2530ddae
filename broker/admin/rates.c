// SPDX-License-Identifier: Apache-2.0
#include "admin/rates.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/xalloc.h"
#include "model/settings.h"

static int by_mailbox(const void *mailbox, const void *rate) {
    return strcmp(mailbox, ((const struct rate *)rate)->mailbox);
}

struct rate rates_get(struct rates *r, const char *mailbox) {
    pthread_mutex_lock(&r->lock);
    const struct rate *found =
        r->count ? bsearch(mailbox, r->items, r->count, sizeof *found, by_mailbox) : NULL;
    struct rate rate = found ? *found : (struct rate){.idle_since_us = (int64_t)time(NULL) * USEC_S};
    pthread_mutex_unlock(&r->lock);
    return rate;
}

static double known(double rate) {
    return isnan(rate) ? 0 : rate;
}

void rates_set(struct rates *r, const struct tally *t) {
    size_t count = t ? t->count : 0;
    struct rate *items = xcalloc(count + 1, sizeof *items);
    for (size_t i = 0; i < count; i++) {
        const struct tally_mailbox *m = &t->mailboxes[i];
        struct rate *now = &items[i];
        int64_t since = rates_get(r, m->stats->name).idle_since_us;
        name_copy(now->mailbox, m->stats->name);
        now->published = known(m->published_per_s);
        now->delivered = known(m->delivered_per_s);
        now->acked = known(m->acked_per_s);
        bool moves = now->published + now->delivered + now->acked > 0;
        now->idle_since_us = moves ? (int64_t)time(NULL) * USEC_S : since;
    }
    pthread_mutex_lock(&r->lock);
    free(r->items);
    r->items = items;
    r->count = count;
    pthread_mutex_unlock(&r->lock);
}
