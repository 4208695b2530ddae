// SPDX-License-Identifier: Apache-2.0
#include "client/lib/target_room.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/exchanges_public.h"
#include "model/dead_letter_key.h"
#include "model/removal.h"
#include "model/route.h"

enum { PAUSE_MS_MAX = 20, PROGRESS_WAIT_MS = 1000, HOPS_MAX = 8, VISITS_MAX = 200000 };
/* A look waits for each leader that is down. Such looks take at most one part of the time. */
enum { SLOW_LOOK_MS = 500, TIME_PARTS = 10 };
/* The headers and the history that a death adds, with the longest names. */
enum { DEATH_BYTES_MAX = 2560 };
/* One part of the room is used before the next look, because others may publish too. A batch goes to one
 * partition, so only small parts fill several partitions evenly. */
enum { ROOM_PARTS = 4, DIVIDED_ROOM_PARTS = 32 };

/* Each pause is longer than the last. *ms starts at 0. */
static void pause_longer(int *ms) {
    *ms += *ms < PAUSE_MS_MAX;
    poll(NULL, 0, *ms);
}

/* ---- the mailboxes that were met ---- */

struct place {
    struct avl_node node;
    int code;              /* MR_OK, MR_ENOTFOUND or MR_EDENIED */
    struct place *mailbox; /* itself, unless the name is the address of a queue */
    struct place *next_passing, *next_reached;
    struct mailbox_room room;
    struct room_amount expected; /* its own part of target_rooms.expected */
    struct room_amount taken;    /* since the look */
    struct room_amount arriving; /* with the message that is being checked */
    int hops;                    /* the most deaths on a way here */
    char name[ROUTE_ADDRESS_BYTES];
};

static int place_compare(const void *name, const struct avl_node *node) {
    return strcmp(name, AVL_ITEM(node, struct place, node)->name);
}

static void place_free(struct avl_node *node) {
    free(AVL_ITEM(node, struct place, node));
}

static void add(struct room_amount *sum, struct room_amount more) {
    sum->messages += more.messages;
    sum->bytes += more.bytes;
}

/* Each subscription makes a dead letter of its own. */
static double copies(const struct place *p) {
    return p->room.subscriptions ? (double)p->room.subscriptions : 1;
}

static int measure(struct target_rooms *t, struct place *p, mr_error *error) {
    usec_t deadline = 0;
    deadline_of(t->client, t->timeout_ms, &deadline, NULL);
    for (int pause_ms = 0;; pause_longer(&pause_ms)) {
        const mr_mailbox_info *m;
        int code = mr_mailbox_show(t->client, p->name, t->timeout_ms, &m, error);
        if (code != MR_OK)
            return code;
        bool is_measured = mailbox_room_measure(m, &p->room);
        mr_info_free(m);
        if (is_measured || t->may_drop)
            break;
        if (clock_now() >= deadline)
            return error_set(error, MR_ETIMEOUT, "timed out: a partition of '%.60s' has no leader", p->name);
    }
    if (!t->may_drop && mailbox_room_deaths(&p->room)) {
        p->expected =
            (struct room_amount){copies(p) * p->room.contents.messages, copies(p) * p->room.contents.bytes};
        add(&t->expected, p->expected);
        p->next_passing = t->passing;
        t->passing = p;
    }
    return MR_OK;
}

static struct place *find(struct target_rooms *t, const char *name, mr_error *error);

static int resolve(struct target_rooms *t, struct place *address, mr_error *error) {
    const mr_resolved *queue;
    int code = mr_mailbox_resolve(t->client, address->name, t->timeout_ms, &queue, error);
    if (code != MR_OK)
        return code;
    address->mailbox = find(t, queue->mailbox, error);
    mr_info_free(queue);
    return address->mailbox ? MR_OK : error->code;
}

/* NULL: see *error. */
static struct place *find(struct target_rooms *t, const char *name, mr_error *error) {
    struct avl_node *known = avl_find(t->places.root, place_compare, name);
    struct queue_names names;
    mr_error why;
    if (known)
        return AVL_ITEM(known, struct place, node)->mailbox;
    struct place *p = xcalloc(1, sizeof *p);
    snprintf(p->name, sizeof p->name, "%s", name);
    p->mailbox = p;
    p->code = route_candidates(name, &names) ? resolve(t, p, &why) : measure(t, p, &why);
    if (p->code != MR_OK && p->code != MR_ENOTFOUND && p->code != MR_EDENIED) {
        error_set(error, p->code, "%s", why.text);
        free(p);
        return NULL;
    }
    avl_insert(&t->places, &p->node, avl_from(t->places.root, place_compare, name));
    return p->mailbox;
}

/* Starts with the mailboxes that have messages to pass on, and those behind them, in the order of the way. So
 * a dead letter that moves meanwhile may be counted twice, but is not missed. */
static int look_again(struct target_rooms *t, mr_error *error) {
    struct avl earlier = t->places;
    const struct place *passing = t->passing;
    int code = MR_OK;
    t->places = (struct avl){0};
    t->passing = NULL;
    t->expected = (struct room_amount){0};
    t->has_exchanges = false;
    t->is_current = true;
    for (int hops = 0, first_busy = HOPS_MAX; hops <= HOPS_MAX; hops++)
        for (const struct place *p = passing; p && code == MR_OK; p = p->next_passing) {
            bool is_busy = p->taken.messages + p->room.contents.messages > 0;
            if (p->hops != hops || (!is_busy && hops <= first_busy))
                continue;
            first_busy = hops < first_busy ? hops : first_busy;
            struct place *again = find(t, p->name, error);
            if (again)
                again->hops = hops;
            else
                code = error->code;
        }
    avl_clear(&earlier, place_free);
    return code;
}

static int fetch_exchanges(struct target_rooms *t, mr_error *error) {
    const mr_exchange_list *list = NULL;
    int code =
        t->has_exchanges ? MR_OK : mr_exchanges(t->client, t->exchanges.version, t->timeout_ms, &list, error);
    t->has_exchanges = code == MR_OK;
    if (list) {
        exchanges_free(&t->exchanges);
        exchanges_from_public(list, &t->exchanges);
        t->exchanges.version = list->version;
        mr_info_free(list);
    }
    return code;
}

/* ---- the way of one message ---- */

struct way {
    struct target_rooms *rooms;
    const struct outgoing *message;
    mr_error *error;
    struct route_header headers[MR_HEADERS_MAX + OUTGOING_OWN_HEADERS];
    struct place *target;
    struct place *reached; /* a list */
    size_t visits;
    bool is_kept;      /* a mailbox stores the message, or its dead letter waits */
    bool lacks_room;   /* the error is about a full mailbox */
    bool has_consumer; /* consumers hold messages of that mailbox */
};

struct hop {
    const struct hop *before; /* NULL: this hop leads to the target */
    int deaths;
    struct place *place;
    const char *key; /* the routing key that the message has; NULL: none */
    double copies;
};

/* What makes a target pass its messages on, as the start of an error. */
static const char *cause(const struct way *w) {
    return mailbox_room_deaths(&w->target->room) & DEAD_LETTER_ON_EXPIRED ? "its time to live is 0 or 1 ms"
                                                                          : "its length limit is 0";
}

static int unsure(struct way *w, const char *name) {
    return error_set(w->error, MR_EUNSAFE,
                     "%s, and the way of dead letters from '%.30s' is unknown; simplify it, or allow drops",
                     cause(w), name);
}

static int unseen(struct way *w, const char *name) {
    return error_set(w->error, MR_EUNSAFE,
                     "%s, and '%.30s' is missing or hidden from you; create it, get a right, or allow drops",
                     cause(w), name);
}

static int arrive(struct way *w, const struct hop *hop);

static int go_to(struct way *w, const struct hop *from, const char *name, const char *key) {
    struct place *p = find(w->rooms, name, w->error);
    if (!p)
        return w->error->code;
    if (p->code == MR_EDENIED)
        return unseen(w, name);
    w->is_kept |= p->code == MR_ENOTFOUND; /* dead letters wait for a mailbox that is missing */
    for (const struct hop *h = from; h; h = h->before)
        if (h->place == p) /* a dead letter skips a mailbox in which it has died unattended */
            return MR_OK;
    if (from->deaths == HOPS_MAX || ++w->visits > VISITS_MAX)
        return unsure(w, from->place->name);
    const struct hop next = {from, from->deaths + 1, p, key, from->copies * copies(from->place)};
    return p->code == MR_OK ? arrive(w, &next) : MR_OK;
}

/* Routes the dead letter as its leader would (broker/mailbox/deaths.c). */
static int go_through_exchange(struct way *w, const struct hop *from) {
    const struct mailbox_settings *s = &from->place->room.settings;
    const char *key = s->dead_letter_key[0] ? dead_letter_key_read(s->dead_letter_key)
                      : from->key           ? from->key
                      : s->declared_name[0] ? s->declared_name
                                            : from->place->name;
    const struct route_message message = {
        .key = key, .headers = w->headers, .headers_count = w->message->headers_count};
    struct routes routes = {0};
    int code = route_is_default(s->dead_letter_exchange) ? MR_OK : fetch_exchanges(w->rooms, w->error);
    if (code == MR_OK && !route_targets(&w->rooms->exchanges, s->dead_letter_exchange, &message, &routes))
        code = unseen(w, s->dead_letter_exchange);
    if (code == MR_OK && routes.by_headers && from->deaths) /* a death changes the headers */
        code = unsure(w, from->place->name);
    w->is_kept |= !routes.count && s->keeps_unrouted;
    for (size_t i = 0; code == MR_OK && i < routes.count; i++)
        code = go_to(w, from, routes.items[i].mailbox, key);
    routes_free(&routes);
    return code;
}

static int arrive(struct way *w, const struct hop *hop) {
    struct place *p = hop->place;
    const struct mailbox_settings *s = &p->room.settings;
    unsigned deaths = mailbox_room_deaths(&p->room);
    size_t bytes = p->room.counts_bodies ? w->message->given.payload_size
                                         : BATCH_HEADER_BYTES + outgoing_bytes(w->message) +
                                               (size_t)hop->deaths * DEATH_BYTES_MAX;
    if (p->arriving.messages < 1) {
        p->next_reached = w->reached;
        w->reached = p;
    }
    add(&p->arriving, (struct room_amount){hop->copies, hop->copies * (double)bytes});
    p->hops = hop->deaths > p->hops ? hop->deaths : p->hops;
    if (w->rooms->may_drop || !deaths || !p->room.subscriptions) {
        w->is_kept |= w->rooms->may_drop || p->room.subscriptions || settings_retain(s);
        return MR_OK;
    }
    if (!dead_letters_wanted(s) || deaths & ~s->dead_letter_on)
        return MR_OK;
    return s->dead_letter_exchange[0] ? go_through_exchange(w, hop) : go_to(w, hop, s->dead_letter, hop->key);
}

/* value NULL: there is no such header. */
static struct route_header header_named(const struct way *w, const char *name) {
    for (const struct route_header *h = w->headers; h < w->headers + w->message->headers_count; h++)
        if (h->name_size == strlen(name) && memcmp(h->name, name, h->name_size) == 0)
            return *h;
    return (struct route_header){0};
}

static int follow(struct way *w) {
    char key[ROUTE_NAME_BYTES];
    struct hop first = {.place = w->target, .copies = 1};
    for (size_t i = 0; i < w->message->headers_count; i++) {
        const struct batch_field *h = &w->message->headers[i];
        w->headers[i] = (struct route_header){h->name, h->name_size, h->value, h->value_size};
    }
    struct route_header subject = header_named(w, ROUTE_KEY_HEADER),
                        properties = header_named(w, PROPERTIES_HEADER);
    if (subject.value && subject_is_key(header_named(w, ROUTE_EXCHANGE_HEADER).value, properties.value,
                                        properties.value_size)) {
        snprintf(key, sizeof key, "%.*s", (int)subject.value_size, subject.value);
        first.key = key;
    }
    int code = arrive(w, &first);
    if (code != MR_OK || w->is_kept)
        return code;
    if (!w->target->room.subscriptions)
        return error_set(w->error, MR_EUNSAFE,
                         "it has no subscription and no retention, so it keeps no message");
    return error_set(
        w->error, MR_EUNSAFE,
        "%s, and no dead-letter target is sure to keep the message; bind or set one, or allow drops",
        cause(w));
}

/* ---- room along the way ---- */

static bool loses(const struct target_rooms *t, const struct place *p) {
    return p->room.drops && !t->may_drop;
}

static bool fits(const struct target_rooms *t, const struct place *p, double parts) {
    struct room_amount needed = p->taken, expected = {0};
    if (loses(t, p))
        expected = (struct room_amount){t->expected.messages - p->expected.messages,
                                        t->expected.bytes - p->expected.bytes};
    if (!p->room.counts_bodies)
        expected.bytes += expected.messages * DEATH_BYTES_MAX;
    add(&needed, p->arriving);
    return needed.messages * parts + expected.messages * p->arriving.messages <= p->room.left.messages &&
           needed.bytes * parts + expected.bytes * p->arriving.messages <= p->room.left.bytes;
}

static int report_full(struct way *w, const struct place *p) {
    bool lacks_sizes = p->room.lacks_sizes;
    for (const struct place *from = w->rooms->passing; from; from = from->next_passing)
        lacks_sizes |= from->room.lacks_sizes;
    w->lacks_room = true;
    w->has_consumer = p->room.is_consumed;
    if (lacks_sizes)
        return error_set(
            w->error, MR_EUNSAFE,
            "a node of an earlier release does not tell the room in '%.30s'; upgrade it, or allow drops",
            p->name);
    if (p != w->target)
        return error_set(w->error, MR_EUNSAFE,
                         "%s, and '%.30s' could drop its oldest message; make room there, or allow drops",
                         cause(w), p->name);
    return error_set(
        w->error, MR_EFULL,
        "%s is full, and could drop its oldest message; make room, raise its limit, or allow drops",
        p->room.settings.partitions > 1 ? "a partition" : "the mailbox");
}

/* A message that the target may refuse travels alone, after a new look, so that no later one passes. */
static int check(struct way *w, const struct place *p, bool after_look) {
    const struct target_rooms *t = w->rooms;
    bool is_divided = p == w->target && p->room.drops && p->room.settings.partitions > 1;
    bool may_refuse = p == w->target && !p->room.drops && !after_look;
    double parts = after_look ? 1 : is_divided ? DIVIDED_ROOM_PARTS : ROOM_PARTS;
    return (loses(t, p) || may_refuse) && !fits(t, p, parts) ? report_full(w, p) : MR_OK;
}

static int take(struct way *w, const char *mailbox, bool after_look) {
    w->target = find(w->rooms, mailbox, w->error);
    if (!w->target || w->target->code)
        return w->target ? MR_OK : w->error->code;
    int code = follow(w);
    for (const struct place *p = w->reached; p && code == MR_OK; p = p->next_reached)
        code = check(w, p, after_look);
    for (struct place *p = w->reached; p; p = p->next_reached) {
        if (code == MR_OK) {
            add(&p->taken, p->arriving);
            w->rooms->guards_letters |= p != w->target && loses(w->rooms, p);
        }
        p->arriving = (struct room_amount){0};
    }
    return code;
}

int target_rooms_take(struct target_rooms *t, const char *mailbox, const struct outgoing *o,
                      mr_error *error) {
    NO_CANCEL;
    return t->is_current ? take(&(struct way){t, o, error}, mailbox, false) : MR_EFULL;
}

static bool letters_are_moving(const struct target_rooms *t) {
    for (const struct place *p = t->passing; p; p = p->next_passing)
        if (p->room.is_emptying)
            return true;
    return false;
}

int target_rooms_look_and_take(struct target_rooms *t, const char *mailbox, const struct outgoing *o,
                               mr_error *error) {
    NO_CANCEL;
    usec_t deadline = 0;
    deadline_of(t->client, t->timeout_ms, &deadline, NULL);
    for (int pause_ms = 0;; pause_longer(&pause_ms)) {
        struct way w = {t, o, error};
        usec_t began = clock_now();
        int code = look_again(t, error);
        if (code == MR_OK)
            code = take(&w, mailbox, true);
        usec_t took = clock_now() - began;
        t->kept_until = took > SLOW_LOOK_MS * USEC_MS ? began + took * TIME_PARTS : 0;
        bool may_get_room = letters_are_moving(t) || (w.has_consumer && clock_now() < t->consumers_until);
        if (!w.lacks_room || !may_get_room || clock_now() >= deadline)
            return code;
    }
}

void target_rooms_outdate(struct target_rooms *t) {
    t->is_current &= clock_now() < t->kept_until;
    t->consumers_until = clock_now() + PROGRESS_WAIT_MS * USEC_MS;
}

void target_rooms_settle(struct target_rooms *t) {
    NO_CANCEL;
    usec_t deadline = 0, moved_at = clock_now();
    mr_error ignored; /* the messages have moved, whatever happens here */
    deadline_of(t->client, t->timeout_ms, &deadline, NULL);
    for (int pause_ms = 0; t->guards_letters && clock_now() < deadline; pause_longer(&pause_ms)) {
        double before = t->expected.messages;
        if (look_again(t, &ignored) != MR_OK || t->expected.messages < 1)
            return;
        if (letters_are_moving(t) || t->expected.messages < before)
            moved_at = clock_now();
        if (clock_now() - moved_at > PROGRESS_WAIT_MS * USEC_MS)
            return;
    }
}

void target_rooms_free(struct target_rooms *t) {
    avl_clear(&t->places, place_free);
    exchanges_free(&t->exchanges);
}
