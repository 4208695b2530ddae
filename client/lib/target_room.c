// SPDX-License-Identifier: Apache-2.0
#include "client/lib/target_room.h"

#include <poll.h>
#include <string.h>

#include "base/states.h"
#include "client/lib/client.h"
#include "client/lib/settings_public.h"
#include "model/removal.h"
#include "model/route.h"

enum { LEADER_PAUSE_MS = 20 };

static uint64_t counted_messages(const struct mailbox_settings *s, const mr_partition_info *p) {
    uint64_t most_ready = 0;
    for (size_t i = 0; i < p->subscriptions_count; i++)
        if (p->subscriptions[i]->ready > most_ready)
            most_ready = p->subscriptions[i]->ready;
    return s->limit_ready ? most_ready : p->messages + p->scheduled;
}

static void lower(uint64_t *room, uint64_t limit, uint64_t used) {
    uint64_t left = limit > used ? limit - used : 0;
    if (limit && left < *room)
        *room = left;
}

/* MR_EUNAVAILABLE: a leader that must count has not answered. */
static int measure(const mr_mailbox_info *m, struct target_room *room) {
    struct mailbox_settings s;
    size_t answers = 0;
    bool subscribed = false;
    settings_from_public(m->settings, &s, NULL);
    *room = (struct target_room){.messages = UINT64_MAX, .bytes = UINT64_MAX};
    for (size_t i = 0; i < m->partitions_count; i++) {
        const mr_partition_info *p = m->partitions[i];
        answers += !p->no_reply && state_is(p->state, STATE_OK);
        subscribed |= p->subscriptions_count > 0;
        if (!p->subscriptions_count) {
            lower(&room->bytes, s.retain_bytes,
                  s.durability == DURABILITY_NONE ? p->memory_bytes : p->disk_bytes);
        } else if (s.max_messages || s.max_bytes) {
            lower(&room->messages, limit_share(&s, p->partition, s.max_messages), counted_messages(&s, p));
            lower(&room->bytes, limit_share(&s, p->partition, s.max_bytes), p->bytes);
        } else { /* a length of 0, or no limit */
            room->messages = 0;
        }
    }
    room->limited = subscribed ? settings_drop_oldest(&s) : s.retain_bytes > 0;
    room->counts_bodies = subscribed && s.limit_ready;
    room->divided = room->limited && m->partitions_count > 1;
    if (!answers || (room->limited && answers < m->partitions_count))
        return MR_EUNAVAILABLE;
    return subscribed || settings_retain(&s) ? MR_OK : MR_EUNSAFE;
}

/* An exchange without bindings drops dead letters. One that is hidden from this user may have none. */
static int find_exchange_room(mr_client *c, const char *exchange, int64_t timeout_ms, uint64_t *kept,
                              mr_error *error) {
    const mr_exchange_list *list = NULL;
    *kept = route_is_default(exchange) ? UINT64_MAX : 0;
    int code = *kept ? MR_OK : mr_exchanges(c, 0, timeout_ms, &list, error);
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        if (strcmp(x->name, exchange) == 0 &&
            (x->bindings_count || x->alternate[0] || x->policy_alternate[0]))
            *kept = UINT64_MAX;
    }
    mr_info_free(list);
    return code;
}

static bool expires_at_once(const mr_mailbox_info *m, struct mailbox_settings *s) {
    settings_from_public(m->settings, s, NULL);
    return s->ttl_zero || s->ttl == USEC_MS; /* a policy gives 1 ms for 0 */
}

/* How many more dead letters a mailbox keeps. Dead letters wait for a mailbox that is missing. Their size is
 * not known yet, so a limit in bytes counts as no room. */
static int find_dead_letter_room(mr_client *c, const char *mailbox, int64_t timeout_ms, uint64_t *kept,
                                 mr_error *error) {
    const mr_mailbox_info *m;
    struct mailbox_settings s;
    struct target_room room;
    mr_error why;
    int code = mr_mailbox_show(c, mailbox, timeout_ms, &m, &why);
    *kept = code == MR_ENOTFOUND ? UINT64_MAX : 0;
    if (code != MR_OK)
        return code == MR_ENOTFOUND || code == MR_EDENIED ? MR_OK : error_set(error, code, "%s", why.text);
    code = measure(m, &room);
    if (code == MR_OK && !expires_at_once(m, &s) && (!room.limited || room.bytes == UINT64_MAX))
        *kept = room.limited ? room.messages : UINT64_MAX;
    mr_info_free(m);
    return code == MR_EUNSAFE ? MR_OK : code;
}

/* A mailbox whose messages expire at once has only the room of its dead-letter target. MR_EUNSAFE: a message
 * may be lost unless a consumer is waiting. */
static int limit_by_expiry(mr_client *c, const mr_mailbox_info *m, int64_t timeout_ms,
                           struct target_room *room, mr_error *error) {
    struct mailbox_settings s;
    uint64_t kept = 0, on_their_way = 0, copies = 1;
    int code = MR_OK;
    if (!expires_at_once(m, &s))
        return MR_OK;
    if (settings_forward_expired(&s))
        code = s.dead_letter_exchange[0]
                   ? find_exchange_room(c, s.dead_letter_exchange, timeout_ms, &kept, error)
                   : find_dead_letter_room(c, s.dead_letter, timeout_ms, &kept, error);
    if (code != MR_OK || kept == UINT64_MAX)
        return code;
    for (size_t i = 0; i < m->partitions_count; i++) {
        on_their_way += m->partitions[i]->messages + m->partitions[i]->scheduled;
        if (m->partitions[i]->subscriptions_count > copies)
            copies = m->partitions[i]->subscriptions_count;
    }
    if (kept / copies <= on_their_way)
        return error_set(error, MR_EUNSAFE,
                         "its time to live is 0 or 1 ms, and no dead-letter target is sure to keep the "
                         "message; allow drops to use it all the same");
    if (!room->limited)
        *room = (struct target_room){.limited = true, .messages = UINT64_MAX, .bytes = UINT64_MAX};
    lower(&room->messages, kept / copies, on_their_way);
    return MR_OK;
}

int target_room_find(mr_client *c, const char *mailbox, int64_t timeout_ms, struct target_room *room,
                     mr_error *error) {
    NO_CANCEL;
    usec_t deadline = 0;
    deadline_of(c, timeout_ms, &deadline, NULL);
    for (;; poll(NULL, 0, LEADER_PAUSE_MS)) {
        const mr_mailbox_info *m;
        mr_error why;
        *room = (struct target_room){0};
        int code = mr_mailbox_show(c, mailbox, timeout_ms, &m, &why);
        if (code != MR_OK)
            return code == MR_ENOTFOUND || code == MR_EDENIED ? MR_OK
                                                              : error_set(error, code, "%s", why.text);
        code = measure(m, room);
        if (code == MR_OK)
            code = limit_by_expiry(c, m, timeout_ms, room, &why);
        else if (code == MR_EUNSAFE)
            error_set(&why, code, "it has no subscription and no retention, so it keeps no message");
        mr_info_free(m);
        if (code != MR_EUNAVAILABLE)
            return code == MR_OK ? MR_OK : error_set(error, code, "%s", why.text);
        if (clock_now() >= deadline)
            return error_set(error, MR_ETIMEOUT, "timed out: a partition has no leader");
    }
}

bool target_room_take(struct target_room *room, size_t body_bytes, size_t stored_bytes) {
    size_t bytes = room->counts_bodies ? body_bytes : stored_bytes;
    if (!room->limited)
        return true;
    if (!room->messages || room->bytes < bytes)
        return false;
    room->messages--;
    room->bytes -= bytes;
    return true;
}
