// SPDX-License-Identifier: Apache-2.0
#include "client/lib/target_room.h"

#include <poll.h>
#include <string.h>

#include "base/states.h"
#include "client/lib/exchanges_public.h"
#include "client/lib/settings_public.h"
#include "model/dead_letter_key.h"
#include "model/removal.h"
#include "model/route.h"

enum { LOOK_AGAIN_MS = 20, HOPS_MAX = 8 };
/* The headers and the history that a first death adds, with the longest names. */
enum { DEATH_BYTES_MAX = 2560 };

/* Even if a limit counts only ready messages, scheduled ones push out others when they are due. */
static bool counts_scheduled(const struct mailbox_settings *s) {
    return !s->limit_ready || settings_drop_oldest(s);
}

static uint64_t counted_messages(const struct mailbox_settings *s, const mr_partition_info *p) {
    uint64_t most_ready = 0;
    for (size_t i = 0; i < p->subscriptions_count; i++)
        if (p->subscriptions[i]->ready > most_ready)
            most_ready = p->subscriptions[i]->ready;
    return (s->limit_ready ? most_ready : p->messages) + (counts_scheduled(s) ? p->scheduled : 0);
}

static uint64_t stored_bytes(const struct mailbox_settings *s, const mr_partition_info *p) {
    return s->durability == DURABILITY_NONE ? p->memory_bytes : p->disk_bytes;
}

/* A leader reports the size of scheduled messages only together with that of retained ones. */
static uint64_t scheduled_bytes(const struct mailbox_settings *s, const mr_partition_info *p) {
    return p->scheduled && stored_bytes(s, p) > p->bytes ? stored_bytes(s, p) - p->bytes : 0;
}

static uint64_t counted_bytes(const struct mailbox_settings *s, const mr_partition_info *p) {
    return p->bytes - p->uncounted_bytes + (counts_scheduled(s) ? scheduled_bytes(s, p) : 0);
}

static void lower(uint64_t *room, uint64_t limit, uint64_t used) {
    uint64_t left = limit > used ? limit - used : 0;
    if (limit && left < *room)
        *room = left;
}

static uint64_t needed_bytes(const struct target_room *room, const struct outgoing *o) {
    return room->added_bytes +
           (room->counts_bodies ? o->given.payload_size : BATCH_HEADER_BYTES + outgoing_bytes(o));
}

static bool fits(const struct target_room *room, const struct outgoing *o) {
    return !room->limited || (room->messages && room->bytes >= needed_bytes(room, o));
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
            lower(&room->bytes, s.retain_bytes, stored_bytes(&s, p));
        } else if (s.max_messages || s.max_bytes) {
            lower(&room->messages, limit_share(&s, p->partition, s.max_messages), counted_messages(&s, p));
            lower(&room->bytes, limit_share(&s, p->partition, s.max_bytes), counted_bytes(&s, p));
        } else { /* a length of 0, or no limit */
            room->messages = 0;
        }
    }
    room->limited = subscribed ? settings_limit_length(&s) : s.retain_bytes > 0;
    room->drops = room->limited && (!subscribed || settings_drop_oldest(&s));
    room->counts_bodies = subscribed && s.limit_ready;
    room->divided = room->drops && m->partitions_count > 1;
    if (!answers || (room->drops && answers < m->partitions_count))
        return MR_EUNAVAILABLE;
    return subscribed || settings_retain(&s) ? MR_OK : MR_EUNSAFE;
}

/* ---- a target whose messages expire at once ---- */

struct expiry { /* where a message would go as a dead letter */
    struct target_search *search;
    mr_error *error;
    const struct outgoing *next;
    const char *first;        /* the mailbox into which the message is published */
    uint64_t messages, bytes; /* that are there already, and may still die */
    uint64_t copies;          /* each subscription there makes a dead letter of its own */
    bool is_emptying;         /* messages are on their way out of that mailbox */
    bool is_kept;             /* a mailbox stores the dead letter, or the dead letter waits */
    bool by_message;          /* another key or other headers may take another way */
    struct target_room room;  /* for dead letters, before any of their mailboxes drops its oldest message */
    char full[NAME_BYTES_MAX + 1]; /* one of those mailboxes that has no room for the next dead letter */
};

static const struct target_room unlimited = {
    .counts_bodies = true, .messages = UINT64_MAX, .bytes = UINT64_MAX};

/* Reduces `room` to the messages that also fit into `other`. */
static void narrow(struct target_room *room, const struct target_room *other) {
    if (!other->limited)
        return;
    if (!room->limited)
        *room = unlimited;
    room->limited = true;
    room->messages = other->messages < room->messages ? other->messages : room->messages;
    if (other->bytes == UINT64_MAX)
        return;
    room->counts_bodies = other->counts_bodies && (room->counts_bodies || room->bytes == UINT64_MAX);
    room->bytes = other->bytes < room->bytes ? other->bytes : room->bytes;
    room->added_bytes = other->added_bytes > room->added_bytes ? other->added_bytes : room->added_bytes;
}

static bool expires_at_once(const mr_mailbox_info *m, struct mailbox_settings *s) {
    settings_from_public(m->settings, s, NULL);
    return s->ttl_zero || s->ttl == USEC_MS; /* a policy gives 1 ms for 0 */
}

static uint64_t share_left(uint64_t room, uint64_t copies, uint64_t used) {
    return room == UINT64_MAX ? room : room / copies > used ? room / copies - used : 0;
}

/* The dead letters reach a mailbox that drops its oldest message beyond this room. */
static void limit_dead_letters(struct expiry *x, const char *mailbox, struct target_room room) {
    room.added_bytes = room.counts_bodies ? 0 : DEATH_BYTES_MAX;
    room.messages = share_left(room.messages, x->copies, x->messages);
    room.bytes = share_left(room.bytes, x->copies, x->bytes + x->messages * room.added_bytes);
    narrow(&x->room, &room);
    if (!x->full[0] && !fits(&x->room, x->next))
        name_copy(x->full, mailbox);
}

/* Dead letters wait for a mailbox that is missing. One that is hidden from this user may keep nothing. */
static int follow_to_unseen(struct expiry *x, const mr_error *why) {
    x->is_kept |= why->code == MR_ENOTFOUND;
    return why->code == MR_ENOTFOUND || why->code == MR_EDENIED
               ? MR_OK
               : error_set(x->error, why->code, "%s", why->text);
}

/* hops: further mailboxes that the dead letter has left at once. The route through their exchanges, and the
 * room behind those mailboxes, are not worked out, and so count as no room. */
static int follow_to_mailbox(struct expiry *x, const char *mailbox, int hops) {
    static const struct target_room none = {.limited = true, .bytes = UINT64_MAX};
    const mr_mailbox_info *m;
    struct mailbox_settings s;
    struct target_room room;
    mr_error why;
    if (strcmp(mailbox, x->first) == 0) /* a dead letter skips a mailbox in which it has expired */
        return MR_OK;
    if (mr_mailbox_show(x->search->client, mailbox, x->search->timeout_ms, &m, &why) != MR_OK)
        return follow_to_unseen(x, &why);
    int code = measure(m, &room);
    if (code == MR_OK && !expires_at_once(m, &s)) {
        x->is_kept = true;
        if (room.drops)
            limit_dead_letters(x, mailbox, hops ? none : room);
    } else if (code == MR_OK && settings_forward_expired(&s)) {
        if (s.dead_letter_exchange[0] || hops == HOPS_MAX)
            limit_dead_letters(x, mailbox, none);
        else
            code = follow_to_mailbox(x, s.dead_letter, hops + 1);
    }
    mr_info_free(m);
    return code == MR_EUNSAFE ? MR_OK : code;
}

static int follow_to_queue(struct expiry *x, const char *address) {
    const mr_resolved *queue;
    mr_error why;
    if (mr_mailbox_resolve(x->search->client, address, x->search->timeout_ms, &queue, &why) != MR_OK)
        return follow_to_unseen(x, &why);
    int code = follow_to_mailbox(x, queue->mailbox, 0);
    mr_info_free(queue);
    return code;
}

/* value NULL: there is no such header. */
static struct route_header header_named(const struct route_message *m, const char *name) {
    for (const struct route_header *h = m->headers; h < m->headers + m->headers_count; h++)
        if (h->name_size == strlen(name) && memcmp(h->name, name, h->name_size) == 0)
            return *h;
    return (struct route_header){0};
}

static void write_routing_key(const mr_mailbox_info *m, const struct route_message *message,
                              char out[ROUTE_NAME_BYTES]) {
    const mr_settings *s = m->settings;
    struct route_header subject = header_named(message, ROUTE_KEY_HEADER);
    struct route_header properties = header_named(message, PROPERTIES_HEADER);
    bool through_exchange = header_named(message, ROUTE_EXCHANGE_HEADER).value;
    if (s->dead_letter_key[0])
        snprintf(out, ROUTE_NAME_BYTES, "%s", dead_letter_key_read(s->dead_letter_key));
    else if (subject.value && subject_is_key(through_exchange, properties.value, properties.value_size))
        snprintf(out, ROUTE_NAME_BYTES, "%.*s", (int)subject.value_size, subject.value);
    else
        snprintf(out, ROUTE_NAME_BYTES, "%s", s->declared_name[0] ? s->declared_name : m->name);
}

static int fetch_exchanges(struct target_search *search, mr_error *error) {
    const mr_exchange_list *list;
    if (search->has_exchanges)
        return MR_OK;
    int code = mr_exchanges(search->client, 0, search->timeout_ms, &list, error);
    if (code != MR_OK)
        return code;
    exchanges_from_public(list, &search->exchanges);
    search->has_exchanges = true;
    mr_info_free(list);
    return MR_OK;
}

void target_search_forget(struct target_search *search) {
    exchanges_free(&search->exchanges);
    search->has_exchanges = false;
}

/* Routes the message as its leader would (broker/mailbox/deaths.c). An exchange that the list lacks may be
 * hidden from this user, and keep nothing. */
static int follow_exchange(struct expiry *x, const mr_mailbox_info *m, const struct mailbox_settings *s) {
    const struct outgoing *o = x->next;
    struct route_header headers[sizeof o->headers / sizeof *o->headers];
    char key[ROUTE_NAME_BYTES];
    const struct route_message message = {.key = key, .headers = headers, .headers_count = o->headers_count};
    struct routes routes = {0};
    for (size_t i = 0; i < o->headers_count; i++) {
        const struct batch_field *h = &o->headers[i];
        headers[i] = (struct route_header){h->name, h->name_size, h->value, h->value_size};
    }
    write_routing_key(m, &message, key);
    int code = route_is_default(s->dead_letter_exchange) ? MR_OK : fetch_exchanges(x->search, x->error);
    if (code == MR_OK && route_targets(&x->search->exchanges, s->dead_letter_exchange, &message, &routes)) {
        x->is_kept = !routes.count && s->keeps_unrouted;
        x->by_message = routes.by_headers || (routes.by_key && !s->dead_letter_key[0]);
    }
    for (size_t i = 0; code == MR_OK && i < routes.count; i++)
        code = follow_to_queue(x, routes.items[i].mailbox);
    routes_free(&routes);
    return code;
}

/* A message also counts as leased while its expiry is being stored. */
static bool is_emptying(const mr_subscription_state *s) {
    return s->ready || (s->dying && !s->dying_reason[0]) || (s->leased && !s->consumers_count);
}

static void count_contents(struct expiry *x, const mr_mailbox_info *m, const struct mailbox_settings *s) {
    x->copies = 1;
    for (size_t i = 0; i < m->partitions_count; i++) {
        const mr_partition_info *p = m->partitions[i];
        x->messages += p->messages + p->scheduled;
        x->bytes += p->bytes + scheduled_bytes(s, p);
        x->copies = p->subscriptions_count > x->copies ? p->subscriptions_count : x->copies;
        for (size_t k = 0; k < p->subscriptions_count; k++)
            x->is_emptying |= is_emptying(p->subscriptions[k]);
    }
}

/* Such a mailbox has only the room of its dead-letter targets. MR_EUNSAFE: the message may be lost unless a
 * consumer is waiting. */
static int limit_by_expiry(struct expiry *x, const mr_mailbox_info *m, struct target_room *room) {
    struct mailbox_settings s;
    int code = MR_OK;
    if (!expires_at_once(m, &s))
        return MR_OK;
    count_contents(x, m, &s);
    if (settings_forward_expired(&s))
        code = s.dead_letter_exchange[0] ? follow_exchange(x, m, &s) : follow_to_mailbox(x, s.dead_letter, 0);
    if (code != MR_OK)
        return code;
    if (!x->is_kept)
        return error_set(
            x->error, MR_EUNSAFE,
            "its time to live is 0 or 1 ms, and no dead-letter target is sure to keep the message; "
            "bind or set one, or allow drops");
    if (x->full[0])
        return error_set(x->error, MR_EUNSAFE,
                         "its time to live is 0 or 1 ms, and '%.30s' could drop its oldest message; "
                         "make room there, or allow drops",
                         x->full);
    narrow(room, &x->room);
    narrow(room, &(struct target_room){.limited = x->by_message, .messages = 1, .bytes = UINT64_MAX});
    return MR_OK;
}

/* ---- any target ---- */

int target_room_find(struct target_search *search, const char *mailbox, const struct outgoing *next,
                     struct target_room *room, mr_error *error) {
    NO_CANCEL;
    usec_t deadline = 0;
    deadline_of(search->client, search->timeout_ms, &deadline, NULL);
    for (;; poll(NULL, 0, LOOK_AGAIN_MS)) {
        const mr_mailbox_info *m;
        mr_error why;
        *room = (struct target_room){0};
        int code = mr_mailbox_show(search->client, mailbox, search->timeout_ms, &m, &why);
        if (code != MR_OK)
            return code == MR_ENOTFOUND || code == MR_EDENIED ? MR_OK
                                                              : error_set(error, code, "%s", why.text);
        struct expiry expiry = {search, &why, next, m->name, .room = unlimited};
        code = measure(m, room);
        if (search->may_drop && (code != MR_OK || room->drops)) {
            *room = (struct target_room){0};
            code = MR_OK;
        } else if (code == MR_OK && !search->may_drop) {
            code = limit_by_expiry(&expiry, m, room);
        } else if (code == MR_EUNSAFE) {
            error_set(&why, code, "it has no subscription and no retention, so it keeps no message");
        }
        mr_info_free(m);
        bool is_full = expiry.full[0] || !fits(room, next);
        if (is_full && expiry.is_emptying && clock_now() < deadline)
            continue; /* a dead letter on its way is counted both here and where it arrives */
        if (code != MR_EUNAVAILABLE)
            return code == MR_OK ? MR_OK : error_set(error, code, "%s", why.text);
        if (clock_now() >= deadline)
            return error_set(error, MR_ETIMEOUT, "timed out: a partition has no leader");
    }
}

bool target_room_take(struct target_room *room, const struct outgoing *o) {
    if (!room->limited)
        return true;
    if (!fits(room, o))
        return false;
    room->messages--;
    room->bytes -= needed_bytes(room, o);
    return true;
}
