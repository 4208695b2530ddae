// SPDX-License-Identifier: Apache-2.0
#include "client/lib/tools/redrive_guard.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"

enum { PAUSE_MS_MAX = 20, PROGRESS_WAIT_MS = 1000 };
/* A look waits for each leader that is down. Such looks take at most one part of the time. */
enum { SLOW_LOOK_MS = 500, TIME_PARTS = 10 };
/* The headers and the history that a death adds, with the longest names. */
enum { DEATH_BYTES_MAX = 2560 };
/* One part of the capacity is used before the next look, because others may publish too. A batch goes to one
 * partition, so only small parts fill several partitions evenly. */
enum { CAPACITY_PARTS = 4, DIVIDED_CAPACITY_PARTS = 32 };

/* Each pause is longer than the last. *ms starts at 0. */
static void pause_longer(int *ms) {
    *ms += *ms < PAUSE_MS_MAX;
    poll(NULL, 0, *ms);
}

static usec_t deadline_from_now(const struct redrive_guard *g) {
    usec_t deadline = 0;
    deadline_of(g->view.client, g->view.timeout_ms, &deadline, NULL);
    return deadline;
}

/* ---- the mailboxes that were met ---- */

struct place {
    struct capacity capacity; /* is first, so that a pointer to its `mailbox` points to the place */
    struct place *next, *next_reached;
    bool passes_on;           /* its messages die at once */
    struct quantity expected; /* its own part of redrive_guard.expected */
    struct quantity reserved; /* since the look */
    struct quantity arriving; /* with the message that is being checked */
    unsigned deaths;          /* the most on a way here */
    char name[NAME_BYTES_MAX + 1];
};

static void places_free(struct place *p) {
    for (struct place *next; p; p = next) {
        next = p->next;
        free(p);
    }
}

static void add(struct quantity *sum, struct quantity more) {
    sum->messages += more.messages;
    sum->bytes += more.bytes;
}

static bool measure(struct redrive_guard *g, struct view_mailbox *shown, struct capacity *out,
                    mr_error *error) {
    usec_t deadline = deadline_from_now(g);
    int pause_ms = 0;
    while (!capacity_measure(shown, out) && !g->may_drop) {
        if (clock_now() >= deadline) {
            error_set(error, MR_ETIMEOUT, "timed out: a partition of '%.60s' has no leader", shown->name);
            return false;
        }
        pause_longer(&pause_ms);
        if (!view_refresh(&g->view, shown, error))
            return false;
    }
    return true;
}

static struct place *place_new(struct redrive_guard *g, const struct capacity *c) {
    struct place *p = xmalloc(sizeof *p);
    *p = (struct place){.capacity = *c, .next = g->places, .passes_on = !g->may_drop && capacity_deaths(c)};
    g->places = p;
    snprintf(p->name, sizeof p->name, "%s", c->mailbox.name);
    if (p->passes_on) {
        double copies = (double)MAX(c->mailbox.subscriptions, 1);
        p->expected = (struct quantity){copies * c->contents.messages, copies * c->contents.bytes};
        add(&g->expected, p->expected);
    }
    return p;
}

/* Returns NULL if the mailbox is missing, and after an error. */
static struct place *place_of(struct redrive_guard *g, const char *address, mr_error *error) {
    struct view_mailbox *shown = view_show(&g->view, address, error);
    struct capacity capacity;
    if (!shown)
        return NULL;
    if (shown->note)
        return shown->note;
    if (!measure(g, shown, &capacity, error))
        return NULL;
    if (shown->absence.code != MR_ENOTFOUND)
        shown->note = place_new(g, &capacity);
    return shown->note;
}

/* Starts with the mailboxes that have messages to pass on, and those behind them, in the order of the way. So
 * a dead letter that moves meanwhile may be counted twice, but is not missed. */
static int look_again(struct redrive_guard *g, mr_error *error) {
    struct place *earlier = g->places;
    unsigned first_busy = FORECAST_DEATHS_MAX;
    *error = (mr_error){0};
    view_clear(&g->view);
    g->places = NULL;
    g->expected = (struct quantity){0};
    g->is_current = true;
    for (unsigned deaths = 0; deaths <= FORECAST_DEATHS_MAX; deaths++)
        for (const struct place *p = earlier; p && !error->code; p = p->next) {
            bool is_busy = p->reserved.messages + p->capacity.contents.messages > 0;
            if (!p->passes_on || p->deaths != deaths)
                continue;
            if (!is_busy && deaths <= first_busy)
                continue;
            first_busy = MIN(first_busy, deaths);
            struct place *again = place_of(g, p->name, error);
            if (again)
                again->deaths = deaths;
        }
    places_free(earlier);
    return error->code;
}

/* ---- the way of one message ---- */

struct way {
    struct redrive_guard *guard;
    const struct outgoing *message;
    mr_error *error;
    struct place *target;
    struct place *reached; /* a list */
    bool lacks_capacity;   /* the error is about a full mailbox, or about consumers without credit */
    bool has_consumer;     /* that mailbox has consumers, who may change this */
};

static struct forecast_mailbox *find_mailbox(void *way, const char *address) {
    struct way *w = way;
    if (w->error->code)
        return NULL;
    struct place *p = place_of(w->guard, address, w->error);
    return p ? &p->capacity.mailbox : NULL;
}

static const struct exchanges *find_exchanges(void *way) {
    struct way *w = way;
    return view_exchanges(&w->guard->view, w->error);
}

static void count_arrival(void *way, const struct forecast_arrival *a) {
    struct way *w = way;
    struct place *p = (struct place *)a->mailbox;
    size_t bytes = w->message->given.payload_size;
    if (!p->capacity.counts_bodies)
        bytes = BATCH_HEADER_BYTES + outgoing_bytes(w->message) + (size_t)a->deaths * DEATH_BYTES_MAX;
    if (p->arriving.messages < 1) {
        p->next_reached = w->reached;
        w->reached = p;
    }
    add(&p->arriving, (struct quantity){a->copies, a->copies * (double)bytes});
    p->deaths = MAX(p->deaths, a->deaths);
}

/* Only the target's credit counts: dead letters that are still on their way may use that of later mailboxes.
 */
static struct forecast forecast_of(struct way *w) {
    struct route_header headers[MR_HEADERS_MAX + OUTGOING_OWN_HEADERS];
    struct forecast_mailbox *target = &w->target->capacity.mailbox;
    const enum forecast_consumers measured = target->consumers;
    const struct forecast_message message = {.headers = headers, .headers_count = w->message->headers_count};
    const struct forecast_options options = {.horizon = FORECAST_AT_ONCE_US,
                                             .ctx = w,
                                             .find = find_mailbox,
                                             .exchanges = find_exchanges,
                                             .arrive = count_arrival};
    for (size_t i = 0; i < message.headers_count; i++) {
        const struct batch_field *h = &w->message->headers[i];
        headers[i] = (struct route_header){h->name, h->name_size, h->value, h->value_size};
    }
    if (w->target->reserved.messages < w->target->capacity.credit)
        target->consumers = FORECAST_AWAITED;
    struct forecast f = forecast_follow(&options, target, &message);
    target->consumers = measured;
    return f;
}

/* Returns the reason why the target passes its messages on, as the start of an error. */
static const char *cause(const struct way *w) {
    if (capacity_deaths(&w->target->capacity) & DEAD_LETTER_ON_EXPIRED)
        return "its time to live is 0 or 1 ms";
    return "its length limit is 0";
}

static int report_unseen(struct way *w, const char *name) {
    return error_set(w->error, MR_EUNSAFE,
                     "%s, and '%.30s' is missing or hidden from you; create it, get a right, or allow drops",
                     cause(w), name);
}

/* An unknown way stops the redrive even if another copy is kept, because it may lead to a full mailbox. */
static int judge(struct way *w, const struct forecast *f) {
    if (f->doubt.cause == FORECAST_HIDDEN)
        return report_unseen(w, f->doubt.mailbox->name);
    if (f->doubt.cause == FORECAST_NO_EXCHANGE)
        return report_unseen(w, f->doubt.mailbox->settings.dead_letter_exchange);
    if (f->doubt.cause && f->doubt.cause != FORECAST_BY_TIMING)
        return error_set(
            w->error, MR_EUNSAFE,
            "%s, and the way of dead letters from '%.30s' is unknown; simplify it, or allow drops", cause(w),
            f->doubt.mailbox->name);
    if (f->answer == FORECAST_KEPT)
        return MR_OK;
    if (!w->target->capacity.mailbox.subscriptions)
        return error_set(w->error, MR_EUNSAFE,
                         "it has no subscription and no retention, so it keeps no message");
    return error_set(
        w->error, MR_EUNSAFE,
        "%s, and no dead-letter target is sure to keep the message; bind or set one, or allow drops",
        cause(w));
}

static int follow(struct way *w) {
    struct forecast_mailbox *target = &w->target->capacity.mailbox;
    if (w->guard->may_drop) {
        count_arrival(w, &(struct forecast_arrival){.mailbox = target, .copies = 1});
        return MR_OK;
    }
    const struct forecast f = forecast_of(w);
    if (w->error->code)
        return w->error->code;
    int code = judge(w, &f);
    if (code != MR_OK && target->consumers == FORECAST_ATTENDED)
        w->lacks_capacity = w->has_consumer = true;
    return code;
}

/* ---- capacity along the way ---- */

/* The forecast does not follow a dead letter that a full mailbox passes on, so that letter counts as lost. */
static bool loses(const struct redrive_guard *g, const struct place *p) {
    bool passes_letters_on = p->deaths && settings_forward_refused(&p->capacity.mailbox.settings);
    return (p->capacity.drops || passes_letters_on) && !g->may_drop;
}

static bool fits(const struct redrive_guard *g, const struct place *p, double parts) {
    struct quantity needed = p->reserved, expected = {0};
    if (loses(g, p))
        expected = (struct quantity){g->expected.messages - p->expected.messages,
                                     g->expected.bytes - p->expected.bytes};
    if (!p->capacity.counts_bodies)
        expected.bytes += expected.messages * DEATH_BYTES_MAX;
    add(&needed, p->arriving);
    if (needed.messages * parts + expected.messages * p->arriving.messages > p->capacity.left.messages)
        return false;
    return needed.bytes * parts + expected.bytes * p->arriving.messages <= p->capacity.left.bytes;
}

static int report_full(struct way *w, const struct place *p) {
    const struct mailbox_settings *s = &p->capacity.mailbox.settings;
    bool never_fits = s->max_bytes && p->arriving.bytes > (double)s->max_bytes / s->partitions;
    if (p == w->target && p->capacity.drops && never_fits)
        return error_set(w->error, MR_ETOOLARGE, "it is larger than the mailbox's max-bytes for a partition");
    w->lacks_capacity = true;
    w->has_consumer = p->capacity.is_consumed;
    if (p != w->target)
        return error_set(w->error, MR_EUNSAFE,
                         "%s, and '%.30s' could drop its oldest message; make room there, or allow drops",
                         cause(w), p->name);
    return error_set(
        w->error, MR_EFULL,
        "%s is full, and could drop its oldest message; make room, raise its limit, or allow drops",
        p->capacity.mailbox.settings.partitions > 1 ? "a partition" : "the mailbox");
}

/* A message that the target may refuse travels alone, after a new look, so that no later one passes. */
static int check(struct way *w, const struct place *p, bool after_look) {
    bool is_target = p == w->target;
    bool may_refuse = is_target && !p->capacity.drops && !after_look;
    double parts = CAPACITY_PARTS;
    if (!loses(w->guard, p) && !may_refuse)
        return MR_OK;
    if (after_look)
        parts = 1;
    else if (is_target && p->capacity.drops && p->capacity.mailbox.settings.partitions > 1)
        parts = DIVIDED_CAPACITY_PARTS;
    return fits(w->guard, p, parts) ? MR_OK : report_full(w, p);
}

static int reserve(struct way *w, const char *mailbox, bool after_look) {
    w->target = place_of(w->guard, mailbox, w->error);
    if (!w->target || w->target->capacity.mailbox.is_hidden)
        return w->error->code;
    int code = follow(w);
    for (const struct place *p = w->reached; p && code == MR_OK; p = p->next_reached)
        code = check(w, p, after_look);
    for (struct place *p = w->reached; p; p = p->next_reached) {
        if (code == MR_OK) {
            add(&p->reserved, p->arriving);
            w->guard->guards_letters |= p != w->target && loses(w->guard, p);
        }
        p->arriving = (struct quantity){0};
    }
    if (code == MR_OK && w->target->passes_on) /* its consumers may take only one message at a time */
        w->guard->consumers_until = clock_now() + PROGRESS_WAIT_MS * USEC_MS;
    return code;
}

int redrive_guard_reserve(struct redrive_guard *g, const char *mailbox, const struct outgoing *o,
                          mr_error *error) {
    NO_CANCEL;
    error->code = MR_OK;
    return g->is_current ? reserve(&(struct way){g, o, error}, mailbox, false) : MR_EFULL;
}

static bool letters_are_moving(const struct redrive_guard *g) {
    for (const struct place *p = g->places; p; p = p->next)
        if (p->passes_on && p->capacity.is_emptying)
            return true;
    return false;
}

static bool is_worth_waiting(const struct way *w) {
    if (!w->lacks_capacity)
        return false;
    if (letters_are_moving(w->guard))
        return true;
    return w->has_consumer && clock_now() < w->guard->consumers_until;
}

static void keep_if_slow(struct redrive_guard *g, usec_t began) {
    usec_t took = clock_now() - began;
    g->kept_until = took > SLOW_LOOK_MS * USEC_MS ? began + took * TIME_PARTS : 0;
}

/* The mailboxes on the way of dead letters must be measured in their order, so such targets get no common
 * look.
 */
void redrive_guard_look(struct redrive_guard *g, const char *const *mailboxes, size_t count) {
    NO_CANCEL;
    usec_t began = clock_now();
    mr_error error;
    struct capacity capacity;
    if (g->is_current)
        return;
    g->is_current = look_again(g, &error) == MR_OK && view_prefetch(&g->view, mailboxes, count);
    for (size_t i = 0; i < count && g->is_current && !g->may_drop; i++) {
        const struct view_mailbox *shown = view_show(&g->view, mailboxes[i], &error);
        g->is_current = shown && capacity_measure(shown, &capacity) && !capacity_deaths(&capacity);
    }
    keep_if_slow(g, began);
}

int redrive_guard_look_and_reserve(struct redrive_guard *g, const char *mailbox, const struct outgoing *o,
                                   mr_error *error) {
    NO_CANCEL;
    usec_t deadline = deadline_from_now(g);
    for (int pause_ms = 0;; pause_longer(&pause_ms)) {
        struct way w = {g, o, error};
        usec_t began = clock_now();
        int code = look_again(g, error);
        if (code == MR_OK)
            code = reserve(&w, mailbox, true);
        keep_if_slow(g, began);
        if (!is_worth_waiting(&w) || clock_now() >= deadline)
            return code;
    }
}

void redrive_guard_outdate(struct redrive_guard *g) {
    g->is_current &= clock_now() < g->kept_until;
    g->consumers_until = clock_now() + PROGRESS_WAIT_MS * USEC_MS;
}

void redrive_guard_settle(struct redrive_guard *g) {
    NO_CANCEL;
    usec_t deadline = deadline_from_now(g), moved_at = clock_now();
    mr_error ignored; /* the messages have moved, whatever happens here */
    for (int pause_ms = 0; g->guards_letters && clock_now() < deadline; pause_longer(&pause_ms)) {
        double before = g->expected.messages;
        if (look_again(g, &ignored) != MR_OK || g->expected.messages < 1)
            return;
        if (letters_are_moving(g) || g->expected.messages < before)
            moved_at = clock_now();
        if (clock_now() - moved_at > PROGRESS_WAIT_MS * USEC_MS)
            return;
    }
}

void redrive_guard_free(struct redrive_guard *g) {
    places_free(g->places);
    view_close(&g->view);
}
