// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/restore_guard.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/minmax.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "client/lib/tools/tools.h"
#include "model/removal.h"

enum {
    MESSAGE_FIXED_BYTES = 9, /* these two as in batch.h */
    HEADER_FIXED_BYTES = 4,
    DEATH_BYTES = 512,   /* about what a dead letter's history adds */
    COPIES_MAX = 1 << 20 /* more copies of one message exceed any limit in practice, and could overflow */
};

struct amount {
    uint64_t messages, bodies, bytes;
};

struct load { /* of a partition */
    struct amount waiting, retained;
    struct amount later; /* scheduled messages that count only when they are due, after the restore */
};

/* A mailbox is read once. Its `live` then grows by what the restore stores, or lets expire into it. */
struct mailbox_usage {
    struct forecast_mailbox mailbox; /* is first, so that a pointer to it points to the usage */
    const mr_mailbox_info *info;     /* NULL: a dry run has not created the mailbox */
    size_t planned;                  /* subscriptions that a dry run has not created */
    int64_t rest_ms;
    struct load *live, *added; /* for each partition; NULL until the mailbox is read */
    struct amount letters;     /* the dead letters that arrive in the current check */
    bool has_live, is_touched, is_estimated;
    struct mailbox_usage *next, *next_touched;
};

/* The messages that have got one kind of forecast, with the reason for the first of them. */
struct finding {
    uint64_t messages;
    struct forecast_end first;
};

/* The check of one mailbox's messages. */
struct check {
    struct restore_guard *guard;
    int64_t rest_ms;
    mr_error *error;
    struct mailbox_usage *source;
    struct amount followed;   /* the messages that the forecast is following */
    uint64_t messages;        /* all that have been read */
    uint64_t unwanted;        /* messages that neither a subscription nor retention takes */
    struct finding lost;      /* during the restore */
    struct finding lost_soon; /* also just after it */
    struct finding unknown;
};

static usec_t own_ttl(int64_t ms) {
    return ms == MR_TTL_ZERO ? FORECAST_AT_ONCE_US : MIN(ms, INT64_MAX / USEC_MS - 1) * USEC_MS;
}

int64_t restore_ttl_ms(const struct mailbox_settings *s, int64_t own_ms) {
    return duration_ms(forecast_ttl(s, own_ttl(own_ms)));
}

__attribute__((format(printf, 2, 3))) static void refuse(struct restore_guard *g, const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(g->obstacle, sizeof g->obstacle, format, args);
    va_end(args);
}

/* ---- counting ---- */

static void amount_add(struct amount *a, const mr_publication *m) {
    a->messages++;
    a->bodies += m->payload_size;
    a->bytes += MESSAGE_FIXED_BYTES + m->payload_size + m->key_size + (m->id ? strlen(m->id) : 0);
    for (size_t i = 0; i < m->headers_count; i++)
        a->bytes += HEADER_FIXED_BYTES + strlen(m->headers[i].name) + m->headers[i].value_size;
}

static void amount_merge(struct amount *a, struct amount more) {
    a->messages += more.messages;
    a->bodies += more.bodies;
    a->bytes += more.bytes;
}

/* False: the message is only retained. wait_ms: until it is due. */
static bool load_add(const struct mailbox_usage *t, struct load *l, const mr_publication *m, size_t settled,
                     int64_t wait_ms) {
    bool retained = settled >= t->mailbox.subscriptions, due = wait_ms <= t->rest_ms;
    if (retained)
        amount_add(&l->retained, m);
    else
        amount_add(due ? &l->waiting : &l->later, m);
    return !retained;
}

/* Neither a limit nor a ttl takes such a message. */
static bool is_only_replayed(const struct mailbox_usage *t, size_t settled, size_t replays) {
    return replays && settled + replays >= t->mailbox.subscriptions;
}

static int64_t wait_ms_of(const mr_publication *m) {
    return m->at_us > wall_us() ? duration_ms(m->at_us - wall_us()) : 0;
}

static int count_live(void *ctx, const mr_peeked *message) {
    struct mailbox_usage *t = ctx;
    const mr_publication m = record_publication(message);
    size_t settled = message->settled_count + t->planned;
    if (message->partition < t->mailbox.settings.partitions &&
        !is_only_replayed(t, settled, message->replays_count))
        t->has_live |= load_add(t, &t->live[message->partition], &m, settled, wait_ms_of(&m));
    return 0;
}

/* The metadata gives the number, because a leader lists a new subscription only after some time. */
static size_t count_subscriptions(const struct check *c, const struct mailbox_usage *t) {
    const struct restore_guard *g = c->guard;
    const mr_subscription_list *list = NULL;
    if (!t->info) {
        const json_t *defined = json_object_get(g->subscriptions, t->mailbox.name);
        bool implies_default = !t->mailbox.settings.no_default && !json_object_get(defined, "default");
        return json_object_size(defined) + implies_default;
    }
    mr_subscriptions(g->view.client, t->mailbox.name, MR_TIMEOUT_DEFAULT, &list, c->error);
    size_t count = list ? list->count : 0;
    mr_info_free(list);
    return count + t->planned;
}

/* Returns NULL after an error, which is MR_ENOTFOUND if the mailbox is neither there nor planned. */
static struct mailbox_usage *usage_of(struct check *c, const char *address) {
    struct restore_guard *g = c->guard;
    struct view_mailbox *shown = view_show(&g->view, address, c->error);
    struct capacity now;
    if (!shown)
        return NULL;
    if (shown->note)
        return shown->note;
    capacity_measure(shown, &now);
    if (!price_settings(g->price, shown->name, &now.mailbox.settings, c->error))
        return NULL;
    struct mailbox_usage *t = xmalloc(sizeof *t);
    *t = (struct mailbox_usage){.mailbox = now.mailbox, .info = shown->info, .next = g->usages};
    g->usages = t;
    t->planned = json_array_size(json_object_get(g->planned, shown->name));
    t->mailbox.subscriptions = count_subscriptions(c, t);
    if (!c->error->code)
        shown->note = t;
    return shown->note;
}

/* Takes a leader's counts in place of the messages. */
static void estimate_live(struct mailbox_usage *t, const struct partition_status *p, struct load *out) {
    uint64_t stored = t->mailbox.settings.durability == DURABILITY_NONE ? p->memory_bytes : p->disk_bytes;
    uint64_t others = stored - MIN(stored, p->bytes);
    out->waiting = (struct amount){p->messages - p->replayed, p->bytes - p->uncounted_bytes, p->bytes};
    out->later = p->scheduled ? (struct amount){p->scheduled, others, others} : (struct amount){0};
    out->retained.bytes = p->retained ? others : 0;
    t->has_live = t->is_estimated = true;
}

static void count_contents(struct check *c, struct mailbox_usage *t) {
    const struct mailbox_settings *s = &t->mailbox.settings;
    t->live = xcalloc(s->partitions, sizeof *t->live);
    t->added = xcalloc(s->partitions, sizeof *t->added);
    if (!t->info || c->error->code)
        return;
    if (!c->guard->imports && (settings_drop_oldest(s) || s->retain_bytes))
        mr_mailbox_read(c->guard->view.client, t->mailbox.name, NULL, count_live, t, MR_TIMEOUT_DEFAULT,
                        c->error);
    for (size_t i = 0; i < MIN(t->info->partitions_count, s->partitions); i++) {
        uint64_t with_batch_headers = t->info->partitions[i]->bytes - t->info->partitions[i]->uncounted_bytes;
        t->live[i].waiting.bytes = MAX(t->live[i].waiting.bytes, with_batch_headers);
        if (c->guard->imports)
            estimate_live(t, internal_partition(t->info, i), &t->live[i]);
    }
}

/* Makes the mailbox part of the current check. */
static void usage_touch(struct check *c, struct mailbox_usage *t) {
    if (t->is_touched)
        return;
    t->is_touched = true;
    t->next_touched = c->guard->touched;
    c->guard->touched = t;
    t->rest_ms = c->rest_ms;
    if (!t->live)
        count_contents(c, t);
}

/* Any one partition may get all dead letters. */
static struct amount arriving(const struct mailbox_usage *t, uint32_t partition) {
    struct amount sum = t->added[partition].waiting;
    amount_merge(&sum, t->letters);
    return sum;
}

void restore_guard_settle(struct restore_guard *g, bool is_stored) {
    for (struct mailbox_usage *t = g->touched; t; t = t->next_touched) {
        for (uint32_t i = 0; is_stored && i < t->mailbox.settings.partitions; i++) {
            amount_merge(&t->live[i].waiting, arriving(t, i));
            amount_merge(&t->live[i].later, t->added[i].later);
        }
        memset(t->added, 0, t->mailbox.settings.partitions * sizeof *t->added);
        t->letters = (struct amount){0};
        t->is_touched = false;
    }
    g->touched = NULL;
}

/* ---- limits ---- */

static uint64_t beyond_share(const struct mailbox_usage *t, uint32_t partition, uint64_t used,
                             uint64_t limit) {
    uint64_t share = limit_share(&t->mailbox.settings, partition, limit);
    return limit && used > share ? used - share : 0;
}

/* Scheduled messages push out others when they are due. In an empty mailbox they meet only those that they
 * had beside them at the backup. */
static struct amount demand(const struct mailbox_usage *t, uint32_t partition) {
    const struct load *live = &t->live[partition], *added = &t->added[partition];
    struct amount sum = live->waiting;
    amount_merge(&sum, arriving(t, partition));
    if (t->has_live) {
        amount_merge(&sum, live->later);
        amount_merge(&sum, added->later);
    }
    return sum;
}

/* "messages" if only their bytes are too many. */
static const char *dropped_text(const struct mailbox_usage *t, char out[COUNTED_BYTES]) {
    uint64_t sum = 0;
    for (uint32_t i = 0; settings_drop_oldest(&t->mailbox.settings) && i < t->mailbox.settings.partitions;
         i++)
        sum += beyond_share(t, i, demand(t, i).messages, t->mailbox.settings.max_messages);
    return sum ? counted((int64_t)sum, "message", out) : "messages";
}

/* The setting that would remove messages; NULL: none. */
static const char *exceeded_limit(const struct mailbox_usage *t) {
    const struct mailbox_settings *s = &t->mailbox.settings;
    for (uint32_t i = 0; i < s->partitions; i++) {
        const struct amount all = demand(t, i);
        bool grows = arriving(t, i).messages || (t->has_live && t->added[i].later.messages);
        uint64_t retained = t->live[i].retained.bytes, more = t->added[i].retained.bytes;
        uint64_t bytes = s->limit_ready || s->aside ? all.bodies : all.bytes;
        if (s->retain_bytes && (retained || t->is_estimated) && more && retained + more > s->retain_bytes)
            return "retain";
        if (!settings_drop_oldest(s) || !grows)
            continue;
        if (settings_hold_none(s) || beyond_share(t, i, all.messages, s->max_messages))
            return "max-messages";
        if (beyond_share(t, i, bytes, s->max_bytes))
            return "max-bytes";
    }
    return NULL;
}

/* Messages that release 0.3 stored before a queue had max-bytes weigh more than their bodies. So the leaders
 * are asked whether the live ones fit into the capacity that the restore leaves them. */
static bool displaces_live(const struct check *c) {
    const struct mailbox_usage *t = c->source;
    const mr_price *price = NULL;
    struct mailbox_settings rest = t->mailbox.settings;
    uint64_t added = 0;
    for (uint32_t i = 0; i < rest.partitions; i++)
        added += t->added[i].waiting.bodies + t->added[i].later.bodies;
    if (!t->info || !settings_drop_oldest(&rest))
        return false;
    if (!rest.limit_ready || added >= rest.max_bytes)
        return false;
    rest.max_bytes -= added;
    internal_mailbox_price(c->guard->view.client, t->mailbox.name, &rest, false, MR_TIMEOUT_DEFAULT, &price,
                           c->error);
    bool displaces = price && price->removed;
    mr_info_free(price);
    return displaces;
}

static void judge_limits(const struct check *c) {
    char text[COUNTED_BYTES], dropped[COUNTED_BYTES];
    const char *limit = exceeded_limit(c->source);
    if (!limit && displaces_live(c))
        limit = "max-bytes";
    if (limit) {
        refuse(c->guard, "with %s more, its %s would drop %s", counted((int64_t)c->messages, "message", text),
               limit, dropped_text(c->source, dropped));
        return;
    }
    for (const struct mailbox_usage *t = c->guard->touched; t; t = t->next_touched)
        if (exceeded_limit(t))
            refuse(c->guard, "its messages would expire into %s, whose %s would then drop messages",
                   t->mailbox.name, exceeded_limit(t));
}

/* ---- the forecast ---- */

static struct forecast_mailbox *find_mailbox(void *check, const char *address) {
    struct check *c = check;
    if (c->error->code)
        return NULL;
    struct mailbox_usage *t = usage_of(c, address);
    if (c->error->code == MR_ENOTFOUND || c->error->code == MR_EDENIED)
        c->error->code = MR_OK;
    return t ? &t->mailbox : NULL;
}

static const struct exchanges *find_exchanges(void *check) {
    struct check *c = check;
    return view_exchanges(&c->guard->view, c->guard->imports ? NULL : c->error);
}

/* A mailbox with the length limit 0 has nothing to push out. */
static void count_letters(void *check, const struct forecast_arrival *a) {
    struct check *c = check;
    struct mailbox_usage *t = (struct mailbox_usage *)a->mailbox;
    const struct amount *one = &c->followed;
    if (!a->deaths || !t->mailbox.subscriptions)
        return;
    if (!settings_drop_oldest(&t->mailbox.settings) || settings_hold_none(&t->mailbox.settings))
        return;
    uint64_t copies = (uint64_t)MIN(a->copies, (double)COPIES_MAX);
    uint64_t bytes = one->bytes + one->messages * a->deaths * DEATH_BYTES;
    usage_touch(c, t);
    amount_merge(&t->letters, (struct amount){copies * one->messages, copies * one->bodies, copies * bytes});
}

/* A restore does not rely on the consumers of the mailbox that it fills, because it stores all at once. */
static struct forecast follow(struct check *c, const struct forecast_message *m, int64_t horizon_ms,
                              void (*arrive)(void *check, const struct forecast_arrival *a)) {
    struct forecast_mailbox *source = &c->source->mailbox;
    const enum forecast_consumers measured = source->consumers;
    const struct forecast_options options = {.horizon = MAX(horizon_ms, 0) * USEC_MS,
                                             .ctx = c,
                                             .find = find_mailbox,
                                             .exchanges = find_exchanges,
                                             .arrive = arrive};
    source->consumers = FORECAST_UNATTENDED;
    struct forecast f = forecast_follow(&options, source, m);
    source->consumers = measured;
    return f;
}

static void note(struct finding *f, struct forecast_end end) {
    if (!f->messages++)
        f->first = end;
}

/* Returns why the forecast stops the restore, or no cause. Of the unknown ways, only the mailbox's own
 * missing exchange does. A dry run that has not created a mailbox has not created its routes either. */
static struct forecast_end obstacle_in(const struct check *c, const struct forecast *f) {
    const struct forecast_end none = {0}, end = f->answer == FORECAST_LOST ? f->loss : f->doubt;
    if (f->answer == FORECAST_KEPT)
        return none;
    const struct mailbox_usage *last = (const struct mailbox_usage *)end.mailbox;
    bool lacks_route = end.cause == FORECAST_NO_ROUTE || end.cause == FORECAST_NO_EXCHANGE;
    if (lacks_route && !last->info)
        return none;
    if (f->answer == FORECAST_LOST)
        return end;
    if (lacks_route && last == c->source && !last->mailbox.settings.keeps_unrouted)
        return end;
    return none;
}

/* The message is in its mailbox for the last `stay_ms` of the restore. Its dead letters take capacity also
 * if they come just after that. */
static void forecast_message(struct check *c, const struct forecast_message *m, int64_t stay_ms) {
    const struct forecast soon = follow(c, m, stay_ms + REMOVAL_SOON_MS, count_letters);
    const struct forecast_end soon_obstacle = obstacle_in(c, &soon);
    if (soon_obstacle.mailbox == &c->source->mailbox)
        note(&c->lost_soon, soon_obstacle);
    if (soon.doubt.cause == FORECAST_TOO_FAR) {
        c->unknown = (struct finding){c->unknown.messages + 1, soon.doubt};
        return;
    }
    if (soon.answer == FORECAST_KEPT)
        return;
    const struct forecast during = follow(c, m, stay_ms, NULL);
    const struct forecast_end obstacle = obstacle_in(c, &during);
    if (obstacle.cause)
        note(&c->lost, obstacle);
    else if (during.answer != FORECAST_KEPT)
        note(&c->unknown, during.doubt.cause ? during.doubt : during.loss);
}

static bool count_line(void *check, const struct record *line) {
    struct check *c = check;
    struct mailbox_usage *t = c->source;
    struct route_header headers[MR_HEADERS_MAX];
    const mr_publication *m = &line->message;
    c->messages++;
    if (is_only_replayed(t, line->settled_count, line->replays_count))
        return true;
    const struct forecast_message message = {.headers = headers,
                                             .headers_count = m->headers_count,
                                             .ttl = own_ttl(m->ttl_ms),
                                             .settled = line->settled_count + line->replays_count};
    int64_t wait_ms = wait_ms_of(m);
    bool is_unsettled = load_add(t, &t->added[line->partition], m, line->settled_count, wait_ms);
    if (!is_unsettled) {
        if (wait_ms <= c->rest_ms)
            c->unwanted += follow(c, &message, 0, NULL).answer == FORECAST_LOST;
        return true;
    }
    if (wait_ms > c->rest_ms + REMOVAL_SOON_MS)
        return true;
    if (c->unknown.first.cause == FORECAST_TOO_FAR) { /* each further forecast would take as long */
        c->unknown.messages++;
        return true;
    }
    for (size_t i = 0; i < m->headers_count; i++) {
        const mr_header *h = &m->headers[i];
        headers[i] = (struct route_header){h->name, strlen(h->name), h->value, h->value_size};
    }
    c->followed = (struct amount){0};
    amount_add(&c->followed, m);
    forecast_message(c, &message, c->rest_ms - wait_ms);
    return !c->error->code;
}

/* ---- the verdict ---- */

/* Returns a text that the name of a mailbox completes. */
static const char *end_text(enum forecast_cause cause) {
    switch (cause) {
    case FORECAST_NO_SUBSCRIPTION:
        return "they would find no subscription in";
    case FORECAST_NO_TARGET:
        return "they would die without a dead letter in";
    case FORECAST_NO_ROUTE:
        return "no binding matches the dead letters of";
    case FORECAST_CYCLE:
        return "they would be dropped at the end of a cycle, in";
    case FORECAST_NO_EXCHANGE:
        return "the exchange is missing for the dead letters of";
    case FORECAST_BY_TIMING:
        return "they may die before a consumer takes them from";
    default:
        return "their dead letters cannot be followed beyond";
    }
}

/* With --mailbox, the backup's policies and other mailboxes are not restored. Returns true if one is needed.
 */
static bool judge_scope(const struct check *c) {
    struct restore_guard *g = c->guard;
    const struct forecast_mailbox *source = &c->source->mailbox;
    const char *policy = json_string_value(json_object_get(g->untargeted, source->name));
    enum forecast_cause cause = c->lost_soon.first.cause;
    char text[COUNTED_BYTES];
    if (!g->untargeted || !c->lost_soon.messages)
        return false;
    counted((int64_t)c->lost_soon.messages, "message", text);
    if (policy)
        refuse(g, "%s would soon expire into nothing, for lack of the policy %s", text, policy);
    else if (cause == FORECAST_NO_ROUTE || cause == FORECAST_NO_EXCHANGE)
        refuse(g, "%s would soon expire into nothing, for lack of a route from exchange %s", text,
               source->settings.dead_letter_exchange);
    else
        return false;
    g->remedy = "create that, or restore without --mailbox, or add --yes (--accept-loss)";
    return true;
}

static void judge_expiry(const struct check *c) {
    struct restore_guard *g = c->guard;
    int64_t ttl_ms = restore_ttl_ms(&c->source->mailbox.settings, 0);
    char text[COUNTED_BYTES];
    if (judge_scope(c))
        return;
    if (c->lost.messages) {
        refuse(g, "the time to live (ttl) of %s would end during the restore, and %s %s",
               counted((int64_t)c->lost.messages, "message", text), end_text(c->lost.first.cause),
               c->lost.first.mailbox->name);
        if (!ttl_ms || ttl_ms > c->rest_ms)
            g->remedy = "that ttl is the publisher's, so name the mailbox with --mailbox and add "
                        "--yes (--accept-loss), which restores all other messages too";
    } else if (c->unknown.messages) {
        snprintf(g->warning, sizeof g->warning, "%s will expire soon, and may be lost: %s %s",
                 counted((int64_t)c->unknown.messages, "message", text), end_text(c->unknown.first.cause),
                 c->unknown.first.mailbox->name);
    }
}

/* A lost history does not hold back the messages that subscriptions still need. */
static void judge_retention(const struct check *c) {
    struct restore_guard *g = c->guard;
    char text[COUNTED_BYTES];
    if (!c->unwanted)
        return;
    counted((int64_t)c->unwanted, "message", text);
    if (c->unwanted < c->messages && c->source->mailbox.subscriptions) {
        snprintf(g->warning, sizeof g->warning,
                 "it has no retention, so it does not keep %s that all subscriptions had settled", text);
        return;
    }
    refuse(g, "it would not keep %s, because it has neither retention nor a subscription that needs them",
           text);
    g->remedy =
        "give it --retain or a subscription, and restore it with --mailbox, or add --yes (--accept-loss)";
}

/* The size of the file stands for the bytes of its messages. */
bool restore_guard_may_drop(const struct folder *f, const struct saved *s, const mr_mailbox_info *live,
                            const struct mailbox_settings *limits) {
    char file[FOLDER_NAME_BYTES], path[PATH_MAX];
    struct stat status = {0};
    stat(folder_path(f, folder_messages_name(s->id, s->name, file), path), &status);
    uint64_t messages = s->messages, bytes = (uint64_t)status.st_size;
    for (size_t i = 0; i < live->partitions_count; i++) {
        messages += live->partitions[i]->messages;
        bytes += live->partitions[i]->bytes;
    }
    bool overflows =
        limit_is_lower(messages, limits->max_messages) || limit_is_lower(bytes, limits->max_bytes);
    return (settings_drop_oldest(limits) && overflows) ||
           limit_is_lower(REMOVAL_SOON_MS * USEC_MS, (uint64_t)limits->ttl);
}

static bool may_expire(const struct mailbox_settings *s, int64_t ttl_ms, int64_t rest_ms) {
    return forecast_deaths(s, own_ttl(ttl_ms), (rest_ms + REMOVAL_SOON_MS) * USEC_MS);
}

void restore_guard_reserve(struct restore_guard *g, const struct missing *m, int64_t rest_ms,
                           mr_error *error) {
    const struct forecast_message any = {.is_any = true, .ttl = own_ttl(m->saved->ttl_ms)};
    struct check c = {g, rest_ms, error};
    struct mailbox_settings s;
    if (!price_settings(g->price, m->saved->name, &s, error))
        return;
    for (size_t i = 0; i < m->live->partitions_count; i++) {
        const mr_partition_info *p = m->live->partitions[i];
        amount_merge(&c.followed, (struct amount){p->messages, p->bytes, p->bytes});
    }
    if (!c.followed.messages || !may_expire(&s, m->saved->ttl_ms, rest_ms))
        return;
    c.source = usage_of(&c, m->saved->name);
    if (c.source)
        follow(&c, &any, rest_ms + REMOVAL_SOON_MS, count_letters);
    restore_guard_settle(g, true);
}

/* Returns false if the mailbox surely keeps all messages, so that its file need not be read for a check. */
static bool may_lose(const struct mailbox_settings *s, const struct incoming *in, int64_t rest_ms) {
    size_t subscriptions = in->live ? in->live->partitions[0]->subscriptions_count : !s->no_default;
    if (settings_drop_oldest(s) || s->retain_bytes)
        return true;
    if (!settings_retain(s) && in->settled_most >= subscriptions)
        return true;
    return may_expire(s, in->ttl_ms, rest_ms);
}

bool restore_guard_check(struct restore_guard *g, const struct incoming *in, int64_t rest_ms,
                         mr_error *error) {
    struct check c = {g, rest_ms, error};
    struct mailbox_settings s;
    mr_error unreadable = {0};
    g->obstacle[0] = g->warning[0] = 0;
    g->remedy = NULL;
    if (!price_settings(g->price, in->mailbox, &s, error))
        return false;
    if (!may_lose(&s, in, rest_ms))
        return true;
    c.source = usage_of(&c, in->mailbox);
    if (!c.source)
        return false;
    usage_touch(&c, c.source);
    if (!error->code)
        in->read(in->source, count_line, &c, &unreadable);
    if (!error->code)
        *error = unreadable;
    if (error->code)
        return false;
    judge_limits(&c);
    if (!g->obstacle[0])
        judge_retention(&c);
    if (!g->obstacle[0])
        judge_expiry(&c);
    return !g->obstacle[0] && !error->code;
}

void restore_guard_free(struct restore_guard *g) {
    for (struct mailbox_usage *t = g->usages, *next; t; t = next) {
        next = t->next;
        free(t->live);
        free(t->added);
        free(t);
    }
    view_close(&g->view);
}
