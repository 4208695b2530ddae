// SPDX-License-Identifier: Apache-2.0
/* Shared by publishers and consumers: payloads and lookups. */
#include "clients.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "jobs.h"
#include "readers.h"
#include "recurring.h"
#include "support.h"

/* ---- payloads ---- */

static uint8_t filler(const struct stamp *s, uint32_t at) {
    uint64_t x =
        (s->sequence * 31 + s->number) * 0x9E3779B97F4A7C15u + s->publisher + (uint64_t)at * 0x2545F491u;
    return (uint8_t)(x >> 32);
}

void payload_fill(const struct stamp *s, uint8_t *out) {
    memset(out, 0, PAYLOAD_HEAD_BYTES);
    memcpy(out, s, sizeof *s);
    for (uint32_t i = PAYLOAD_HEAD_BYTES; i < s->size; i++)
        out[i] = filler(s, i);
}

bool payload_check(const uint8_t *data, size_t size, struct stamp *out) {
    if (size < PAYLOAD_HEAD_BYTES)
        return false;
    memcpy(out, data, sizeof *out);
    bool same = out->size == size;
    for (uint32_t i = PAYLOAD_HEAD_BYTES; same && i < out->size; i++)
        same = data[i] == filler(out, i);
    return same;
}

/* ---- lookups ---- */

struct box *clients_box_of(struct sim *s, uint64_t partition) {
    for (int i = 0; i < s->clients->boxes_count; i++) {
        struct box *b = &s->clients->boxes[i];
        if (b->first_partition && partition >= (uint64_t)b->first_partition &&
            partition < (uint64_t)b->first_partition + b->settings.partitions)
            return b;
    }
    return NULL;
}

int clients_subscription(const struct box *b, const char *name) {
    for (int i = 0; i < b->subscriptions_count; i++)
        if (strcmp(b->subscriptions[i], name) == 0)
            return i;
    return -1;
}

struct box *clients_box(struct sim *s, int i) {
    return &s->clients->boxes[i];
}

int clients_first_partition(struct sim *s, uint64_t mailbox) {
    for (int i = 0; i < s->nodes_count; i++) {
        struct process *p = sim_controller(s, i);
        const struct metadata_mailbox *b = p->up ? metadata_mailbox(controller_metadata(p), mailbox) : NULL;
        if (b)
            return (int)b->partitions[0];
    }
    return 0;
}

void clients_disconnect_all(struct sim *s) {
    for (int i = 0; i < s->clients->publishers_count; i++)
        session_break(&s->clients->publishers[i].session, 0);
    for (int i = 0; i < s->clients->consumers_count; i++)
        session_break(&s->clients->consumers[i].session, 0);
}

bool clients_done(struct sim *s, char *reason, size_t size) {
    if (!life_settled(s, reason, size) || !owner_done(s, reason, size) || !late_done(s, reason, size) ||
        !tenant_done(s, reason, size) || !sim_readers_done(s, reason, size) || !support_done(s, reason, size) ||
        !recurring_done(s, reason, size))
        return false;
    if (!shortages_done(s, reason, size))
        return false;
    for (int i = 0; i < s->clients->publishers_count; i++) {
        struct publisher *p = &s->clients->publishers[i];
        for (int k = 0; k < SIM_PARTITIONS_MAX; k++)
            if (p->lanes[k].count) {
                snprintf(reason, size, "publisher %d waits for the receipt of p%d sequence %llu", i,
                         (int)publisher_partition(s, p, k),
                         (unsigned long long)p->lanes[k].window[0].sequence);
                return false;
            }
    }
    for (int i = 0; i < s->clients->consumers_count; i++) {
        const struct consumer *c = &s->clients->consumers[i];
        const struct held *h = c->held;
        if (!c->held_count)
            continue;
        snprintf(reason, size, "consumer %d (%s, %s at %s) still holds p%d offset %llu: %s%s", i,
                 c->alive ? "alive" : "gone", c->handle ? "subscribed" : "not subscribed",
                 s->processes[c->session.gateway].name, (int)h->partition, (unsigned long long)h->offset,
                 h->state == HELD ? "held" : "settling", h->sent ? ", sent" : "");
        return false;
    }
    return true;
}

void clients_free(struct sim *s) {
    for (int i = 0; i < s->clients->publishers_count; i++)
        for (int k = 0; k < SIM_PARTITIONS_MAX; k++)
            while (s->clients->publishers[i].lanes[k].count)
                publisher_remove_batch(&s->clients->publishers[i].lanes[k], 0);
    for (int i = 0; i < s->clients->consumers_count; i++)
        free(s->clients->consumers[i].held);
    sim_readers_free(s);
    free(s->clients->owner);
    free(s->clients->unbound);
    free(s->clients->late);
    free(s->clients->tenant);
    free(s->clients);
}
