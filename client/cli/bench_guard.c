// SPDX-License-Identifier: Apache-2.0
#include "client/cli/bench_guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/tools/tools.h"
#include "model/removal.h"

#define MARK "mrb1" /* the name of a header */

enum { OVERHEAD_BYTES_MAX = 128 /* that a limit counts for a message, beside its payload */ };

/* Stops the run, and returns false. The first cause is kept. */
static bool stop(struct bench_guard *g, int code, const char *cause, const char *detail) {
    if (atomic_exchange(&g->stopped, true))
        return false;
    g->error.code = code;
    snprintf(g->error.text, sizeof g->error.text,
             "%.90s%.105s; use another mailbox, or add --yes (--accept-loss)", cause, detail);
    return false;
}

static bool refuse(struct bench_guard *g, const char *cause) {
    return stop(g, MR_EINUSE, cause, "");
}

static bool cannot_check(struct bench_guard *g, const mr_error *error) {
    return stop(g, error->code, "cannot check for messages of other programs: ", error->text);
}

/* ---- whose message it is ---- */

void bench_mark(mr_publication *message) {
    static const mr_header mark = {.name = MARK, .value = "1", .value_size = 1};
    if (message->payload_size >= BENCH_STAMP_BYTES)
        return;
    message->headers = &mark;
    message->headers_count = 1;
}

static bool is_own_payload(const uint8_t *payload, size_t size) {
    return size >= BENCH_STAMP_BYTES && get_u32(payload) == BENCH_MAGIC && get_u32(payload + 4) == 0;
}

bool bench_guard_may_ack(struct bench_guard *g, const mr_message *message) {
    size_t size;
    const uint8_t *payload = mr_message_payload(message, &size);
    if (g->plan.accepts_loss || is_own_payload(payload, size))
        return true;
    if (mr_message_header_get(message, MARK, NULL))
        return true;
    return refuse(g, "a message of another program has arrived, and was left in the mailbox");
}

static int is_foreign(void *guard, const mr_peeked *m) {
    for (size_t i = 0; i < m->headers_count; i++)
        if (strcmp(m->headers[i].name, MARK) == 0)
            return false;
    return !is_own_payload(m->payload, m->payload_shown);
}

/* subscription NULL: checks all stored messages. */
static bool check_messages(struct bench_guard *g, const char *subscription) {
    mr_error error;
    int code =
        mr_mailbox_read(g->client, g->plan.mailbox, subscription, is_foreign, g, MR_TIMEOUT_DEFAULT, &error);
    if (code == MR_ECANCELLED)
        return refuse(g, "the mailbox has messages of other programs, which this run could remove");
    return code == MR_OK || cannot_check(g, &error);
}

/* ---- limits that drop old messages ---- */

/* How many of the run's messages the partition surely takes before it drops one. UINT64_MAX: any number. */
static uint64_t free_capacity(const struct bench_guard *g, const mr_settings *s, const mr_partition_info *p) {
    uint64_t count = UINT64_MAX, bytes = g->plan.size + OVERHEAD_BYTES_MAX;
    if (s->retain_bytes)
        count = saturating_sub(s->retain_bytes, MAX(p->bytes, p->disk_bytes)) / bytes;
    if (s->overflow != MR_OVERFLOW_DROP_OLDEST)
        return count;
    if (s->max_messages)
        count = MIN(count, saturating_sub(s->max_messages / s->partitions, p->messages + p->scheduled));
    if (s->max_bytes)
        count = MIN(count, saturating_sub(s->max_bytes / s->partitions, p->bytes) / bytes);
    return count;
}

static uint64_t capacity(const struct bench_guard *g, const mr_settings *s) {
    return free_capacity(g, s, &(mr_partition_info){0});
}

static bool drops_messages(const struct bench_guard *g, const mr_settings *s) {
    return capacity(g, s) != UINT64_MAX;
}

/* Whether the rest of the run drops nothing, even if all of its messages go to this partition. */
static bool rest_fits(const struct bench_guard *g, const mr_settings *s, const mr_partition_info *p) {
    if (p->no_reply || !p->leader[0])
        return false;
    return free_capacity(g, s, p) >= MAX(g->plan.publishes - g->published, 1);
}

static bool begin_round(struct bench_guard *g, const mr_mailbox_info *info) {
    uint64_t end = 0;
    bool fits = true;
    for (size_t i = 0; i < info->partitions_count; i++) {
        end += info->partitions[i]->next_offset;
        fits &= rest_fits(g, info->settings, info->partitions[i]);
    }
    g->round_left = MAX(capacity(g, info->settings) / 2, 1);
    bool all_own = end && end == g->own_end;
    if (fits || all_own)
        return true;
    g->own_end = end;
    return check_messages(g, NULL);
}

static void next_round(struct bench_guard *g) {
    const mr_mailbox_info *info;
    mr_error error;
    if (mr_mailbox_show(g->client, g->plan.mailbox, MR_TIMEOUT_DEFAULT, &info, &error) != MR_OK) {
        cannot_check(g, &error);
        return;
    }
    begin_round(g, info);
    mr_info_free(info);
}

bool bench_guard_may_publish(struct bench_guard *g) {
    if (!g->has_rounds)
        return !g->stopped;
    pthread_mutex_lock(&g->lock);
    while (!g->round_left && g->unanswered)
        pthread_cond_wait(&g->all_answered, &g->lock); /* each publish has a deadline */
    if (!g->round_left && !g->stopped)
        next_round(g);
    bool may = !g->stopped;
    if (may) {
        g->round_left--;
        g->published++;
        g->unanswered++;
    }
    pthread_mutex_unlock(&g->lock);
    return may;
}

void bench_guard_answered(struct bench_guard *g, bool stored) {
    if (!g->has_rounds)
        return;
    pthread_mutex_lock(&g->lock);
    g->own_end += stored;
    if (--g->unanswered == 0)
        pthread_cond_broadcast(&g->all_answered);
    pthread_mutex_unlock(&g->lock);
}

/* ---- dead letters ---- */

struct met_mailbox {
    struct capacity capacity;
    struct met_mailbox *next;
};

struct letter_check {
    struct cluster_view *view;
    struct met_mailbox *met; /* a list */
    bool may_push_out;
    mr_error error;
};

static struct forecast_mailbox *find_mailbox(void *check, const char *address) {
    struct letter_check *c = check;
    struct view_mailbox *shown = c->error.code ? NULL : view_show(c->view, address, &c->error);
    if (!shown || shown->absence.code == MR_ENOTFOUND)
        return NULL;
    if (!shown->note) {
        struct met_mailbox *m = xmalloc(sizeof *m);
        capacity_measure(shown, &m->capacity);
        /* A leader that is down or new does not list its subscriptions. */
        m->capacity.mailbox.subscriptions = MAX(m->capacity.mailbox.subscriptions, 1);
        m->next = c->met;
        c->met = m;
        shown->note = &m->capacity.mailbox;
    }
    return shown->note;
}

static const struct exchanges *find_exchanges(void *check) {
    struct letter_check *c = check;
    return view_exchanges(c->view, &c->error);
}

static void note_arrival(void *check, const struct forecast_arrival *a) {
    struct letter_check *c = check;
    const struct mailbox_settings *s = &a->mailbox->settings;
    bool drops_older = settings_drop_oldest(s) && !settings_hold_none(s);
    if (a->deaths)
        c->may_push_out |= drops_older || s->retain_bytes;
}

/* The run's dead letters may reach only mailboxes that push nothing out for them. */
static bool check_dead_letters(struct bench_guard *g, struct cluster_view *view) {
    struct letter_check c = {.view = view};
    const struct forecast_options options = {.horizon = USEC_NEVER,
                                             .is_pessimistic = true,
                                             .ctx = &c,
                                             .find = find_mailbox,
                                             .exchanges = find_exchanges,
                                             .arrive = note_arrival};
    struct forecast_mailbox *first = find_mailbox(&c, g->plan.mailbox);
    enum forecast_cause doubt = forecast_follow(&options, first, &(struct forecast_message){0}).doubt.cause;
    for (struct met_mailbox *next; c.met; c.met = next) {
        next = c.met->next;
        free(c.met);
    }
    if (c.error.code)
        return cannot_check(g, &c.error);
    if (c.may_push_out)
        return refuse(g, "dead letters of this run could push messages out of other mailboxes");
    if (doubt && doubt != FORECAST_BY_TIMING)
        return refuse(g, "it is unknown which mailboxes the dead letters of this run would reach");
    return true;
}

/* ---- the start ---- */

static bool has_backlog(const mr_mailbox_info *info) {
    for (size_t i = 0; i < info->partitions_count; i++)
        if (info->partitions[i]->messages || info->partitions[i]->scheduled)
            return true;
    return false;
}

static bool check_consuming(struct bench_guard *g, const mr_mailbox_info *info) {
    if (!info->settings->auto_delete)
        return !has_backlog(info) || check_messages(g, "default");
    if (g->plan.asks_auto_delete)
        return check_messages(g, NULL);
    return refuse(g, "the mailbox has auto-delete, so the end of this run could delete it");
}

static bool check_mailbox(struct bench_guard *g, struct cluster_view *view) {
    mr_error error;
    const struct view_mailbox *shown = view_show(view, g->plan.mailbox, &error);
    if (!shown)
        return cannot_check(g, &error);
    const mr_mailbox_info *info = shown->info;
    if (!info)
        return cannot_check(g, &shown->absence);
    if (g->plan.consumes && !check_consuming(g, info))
        return false;
    if (g->plan.publishes && !check_dead_letters(g, view))
        return false;
    g->has_rounds = drops_messages(g, info->settings);
    return !g->has_rounds || begin_round(g, info);
}

bool bench_guard_start(struct bench_guard *g, mr_client *client, const struct bench_plan *plan) {
    *g = (struct bench_guard){.plan = *plan,
                              .client = client,
                              .lock = PTHREAD_MUTEX_INITIALIZER,
                              .all_answered = PTHREAD_COND_INITIALIZER};
    if (plan->accepts_loss)
        return true;
    struct cluster_view view = {.client = client, .timeout_ms = MR_TIMEOUT_DEFAULT};
    bool is_safe = check_mailbox(g, &view);
    view_close(&view);
    return is_safe;
}
