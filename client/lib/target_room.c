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
static int find_unbound(mr_client *c, const char *exchange, int64_t timeout_ms, bool *unbound,
                        mr_error *error) {
    const mr_exchange_list *list = NULL;
    *unbound = !route_is_default(exchange);
    int code = *unbound ? mr_exchanges(c, 0, timeout_ms, &list, error) : MR_OK;
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        if (strcmp(x->name, exchange) == 0)
            *unbound = !x->bindings_count && !x->alternate[0] && !x->policy_alternate[0];
    }
    mr_info_free(list);
    return code;
}

static bool expires_at_once(const mr_mailbox_info *m, struct mailbox_settings *s) {
    settings_from_public(m->settings, s, NULL);
    return s->ttl_zero || s->ttl == USEC_MS; /* a policy gives 1 ms for 0 */
}

/* Whether a dead-letter mailbox may drop what it gets. Dead letters wait for one that is missing. */
static int find_dropping(mr_client *c, const char *mailbox, int64_t timeout_ms, bool *drops,
                         mr_error *error) {
    const mr_mailbox_info *m;
    struct mailbox_settings s;
    struct target_room room;
    mr_error why;
    int code = mr_mailbox_show(c, mailbox, timeout_ms, &m, &why);
    *drops = code == MR_EDENIED;
    if (code != MR_OK)
        return code == MR_ENOTFOUND || code == MR_EDENIED ? MR_OK : error_set(error, code, "%s", why.text);
    *drops = measure(m, &room) != MR_OK || room.limited || expires_at_once(m, &s);
    mr_info_free(m);
    return MR_OK;
}

/* MR_EUNSAFE: a message may be lost unless a consumer is waiting. */
static int check_expiry(mr_client *c, const mr_mailbox_info *m, int64_t timeout_ms, mr_error *error) {
    struct mailbox_settings s;
    bool drops = true;
    int code = MR_OK;
    if (!expires_at_once(m, &s))
        return MR_OK;
    if (settings_forward_expired(&s))
        code = s.dead_letter_exchange[0] ? find_unbound(c, s.dead_letter_exchange, timeout_ms, &drops, error)
                                         : find_dropping(c, s.dead_letter, timeout_ms, &drops, error);
    if (code != MR_OK || !drops)
        return code;
    return error_set(error, MR_EUNSAFE, "its time to live is 0 or 1 ms; allow drops to use it all the same");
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
        int expiry = check_expiry(c, m, timeout_ms, error);
        mr_info_free(m);
        if (expiry != MR_OK)
            return expiry;
        if (code == MR_OK)
            return MR_OK;
        if (code == MR_EUNSAFE)
            return error_set(error, code, "it has no subscription and no retention, so it keeps no message");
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
