// SPDX-License-Identifier: Apache-2.0
#include "client/lib/mailbox_room.h"

#include <math.h>

#include "base/states.h"
#include "batch.h"
#include "client/lib/settings_public.h"
#include "model/removal.h"

/* When a scheduled message is due, it is stored again: with further attributes, perhaps in a batch of its
 * own. */
enum { DUE_GROWTH_BYTES = BATCH_HEADER_BYTES + 64 };
static const double unknown_bytes = 1e18;

static bool holds_none(const struct mailbox_settings *s) {
    return s->limit_zero && !s->max_messages && !s->max_bytes;
}

unsigned mailbox_room_deaths(const struct mailbox_room *room) {
    const struct mailbox_settings *s = &room->settings;
    bool expires = s->ttl_zero || s->ttl == USEC_MS; /* a policy gives 1 ms for 0 */
    return (expires ? DEAD_LETTER_ON_EXPIRED : 0) |
           (holds_none(s) && settings_drop_oldest(s) ? DEAD_LETTER_ON_OVERFLOW : 0);
}

/* With the retained and the scheduled messages. */
static double stored_bytes(struct mailbox_room *room, const mr_partition_info *p) {
    if (p->disk_bytes || p->memory_bytes || (!p->scheduled && p->first_offset == p->next_offset))
        return (double)(room->settings.durability == DURABILITY_NONE ? p->memory_bytes : p->disk_bytes);
    room->lacks_sizes = true;
    return unknown_bytes;
}

/* A leader reports the size of scheduled messages only together with that of retained ones. */
static double scheduled_bytes(struct mailbox_room *room, const mr_partition_info *p) {
    double bytes = p->scheduled ? stored_bytes(room, p) - (double)p->bytes : 0;
    return bytes > 0 ? bytes : 0;
}

/* A limit may count only ready messages. Under drop-oldest, the others need room too: held ones push out the
 * oldest when they return, and scheduled ones when they are due. */
static struct room_amount used(struct mailbox_room *room, const mr_partition_info *p) {
    const struct mailbox_settings *s = &room->settings;
    bool counts_all = !s->limit_ready || settings_drop_oldest(s), has_held = false;
    uint64_t most = s->limit_ready ? 0 : p->messages;
    for (size_t i = 0; s->limit_ready && i < p->subscriptions_count; i++) {
        const mr_subscription_state *q = p->subscriptions[i];
        uint64_t held = counts_all ? q->leased + q->delayed : 0;
        most = q->ready + held > most ? q->ready + held : most;
        has_held |= held > 0;
    }
    struct room_amount sum = {(double)most, (double)(p->bytes - (has_held ? 0 : p->uncounted_bytes))};
    if (counts_all) {
        sum.messages += (double)p->scheduled;
        sum.bytes += s->max_bytes ? scheduled_bytes(room, p) : 0;
    }
    return sum;
}

static void lower(double *left, uint64_t limit, double taken) {
    if (limit && (double)limit - taken < *left)
        *left = (double)limit - taken;
}

static void measure_limits(struct mailbox_room *room, const mr_partition_info *p) {
    const struct mailbox_settings *s = &room->settings;
    if (!p->subscriptions_count) {
        if (s->retain_bytes)
            lower(&room->left.bytes, s->retain_bytes,
                  stored_bytes(room, p) + (double)p->scheduled * DUE_GROWTH_BYTES);
    } else if (!holds_none(s)) {
        struct room_amount taken = used(room, p);
        lower(&room->left.messages, limit_share(s, p->partition, s->max_messages), taken.messages);
        lower(&room->left.bytes, limit_share(s, p->partition, s->max_bytes), taken.bytes);
    } else if (!settings_drop_oldest(s)) {
        room->left.messages = 0;
    }
}

static void measure_contents(struct mailbox_room *room, const mr_partition_info *p) {
    room->contents.messages += (double)(p->messages + p->scheduled);
    room->contents.bytes += (double)p->bytes + (mailbox_room_deaths(room) ? scheduled_bytes(room, p) : 0);
    if (p->subscriptions_count > room->subscriptions)
        room->subscriptions = p->subscriptions_count;
    for (size_t i = 0; i < p->subscriptions_count; i++) {
        const mr_subscription_state *q = p->subscriptions[i];
        bool is_dropping = q->leased && !q->consumers_count; /* until the removal is stored */
        room->is_consumed |= q->leased > 0;
        room->is_emptying |= q->ready || is_dropping || (q->dying && !q->dying_reason[0]);
    }
}

bool mailbox_room_measure(const mr_mailbox_info *m, struct mailbox_room *out) {
    const struct mailbox_settings *s = &out->settings;
    size_t answers = 0;
    *out = (struct mailbox_room){.left = {INFINITY, INFINITY}};
    settings_from_public(m->settings, &out->settings, NULL);
    for (size_t i = 0; i < m->partitions_count; i++) {
        const mr_partition_info *p = m->partitions[i];
        if (p->no_reply || !state_is(p->state, STATE_OK))
            continue;
        struct room_amount before = out->left;
        bool picks_partition = p->subscriptions_count && !settings_drop_oldest(s) && s->route != ROUTE_KEY;
        if (picks_partition)
            out->left = (struct room_amount){INFINITY, INFINITY};
        measure_limits(out, p);
        if (picks_partition && answers &&
            (before.messages > out->left.messages || before.bytes > out->left.bytes))
            out->left = before;
        answers++;
        measure_contents(out, p);
    }
    out->drops = out->subscriptions ? settings_drop_oldest(s) : s->retain_bytes > 0;
    out->counts_bodies = out->subscriptions && s->limit_ready;
    return out->drops ? answers == m->partitions_count : answers > 0;
}
