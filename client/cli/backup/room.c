// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/room.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <uthash.h>

#include "base/xalloc.h"
#include "client/lib/settings_public.h"
#include "model/dead_letter_key.h"
#include "model/removal.h"
#include "model/route.h"

enum {
    MESSAGE_FIXED_BYTES = 9, /* these two as in batch.h */
    HEADER_FIXED_BYTES = 4,
    DEATH_BYTES = 512 /* about what a dead letter's history adds */
};

struct amount {
    uint64_t messages, bodies, bytes;
};

struct load { /* of a partition */
    struct amount waiting, retained;
    struct amount later; /* scheduled messages that count only when they are due, after the restore */
};

/* A mailbox is read once. Its `live` then grows by what the restore stores, or lets expire into it. */
struct tally {
    char name[NAME_BYTES_MAX + 1];
    struct mailbox_settings settings;
    size_t subscriptions, planned; /* the former include the latter */
    int64_t rest_ms;
    struct load *live, *added;
    struct amount expiring; /* during the restore */
    struct amount dying;    /* also just after it */
    bool has_live, is_touched, is_source;
    struct tally *next_touched;
    UT_hash_handle hh;
};

int64_t room_ttl_ms(const struct mailbox_settings *s, int64_t own_ms) {
    return s->stream ? 0 : s->ttl_zero ? 1 : ttl_shorter(duration_ms(s->ttl), own_ms);
}

__attribute__((format(printf, 2, 3))) static void refuse(struct room *r, const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(r->obstacle, sizeof r->obstacle, format, args);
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
static bool load_add(const struct tally *t, struct load *l, const mr_publication *m, size_t settled,
                     int64_t wait_ms) {
    bool retained = settled >= t->subscriptions, due = wait_ms <= t->rest_ms;
    if (retained)
        amount_add(&l->retained, m);
    else
        amount_add(due || !t->settings.limit_ready ? &l->waiting : &l->later, m);
    return !retained;
}

static int64_t wait_ms_of(const mr_publication *m) {
    return m->at_us > wall_us() ? duration_ms(m->at_us - wall_us()) : 0;
}

static int count_live(void *ctx, const mr_peeked *message) {
    struct tally *t = ctx;
    const mr_publication m = record_publication(message);
    if (message->partition < t->settings.partitions)
        t->has_live |= load_add(t, &t->live[message->partition], &m, message->settled_count + t->planned,
                                wait_ms_of(&m));
    return 0;
}

static bool count_added(void *ctx, const struct record *line) {
    struct tally *t = ctx;
    const mr_publication *m = &line->message;
    int64_t ttl_ms = room_ttl_ms(&t->settings, m->ttl_ms), wait_ms = wait_ms_of(m);
    bool unsettled = load_add(t, &t->added[line->partition], m, line->settled_count, wait_ms);
    if (unsettled && ttl_ms && ttl_ms <= t->rest_ms - wait_ms)
        amount_add(&t->expiring, m);
    if (unsettled && ttl_ms && ttl_ms <= t->rest_ms - wait_ms + REMOVAL_SOON_MS)
        amount_add(&t->dying, m);
    return true;
}

/* Counts what the mailbox holds. live may be NULL. */
static void tally_begin(struct room *r, struct tally *t, const mr_mailbox_info *live, mr_error *error) {
    const struct mailbox_settings *s = &t->settings;
    t->live = xcalloc(s->partitions, sizeof *t->live);
    t->added = xcalloc(s->partitions, sizeof *t->added);
    t->planned = live ? json_array_size(json_object_get(r->planned, live->name)) : 0;
    t->subscriptions = live ? live->partitions[0]->subscriptions_count + t->planned : 1;
    if (live && (settings_drop_oldest(s) || s->retain_bytes))
        mr_mailbox_read(r->client, live->name, NULL, count_live, t, MR_TIMEOUT_DEFAULT, error);
    for (size_t i = 0; live && i < live->partitions_count && i < s->partitions; i++)
        if (live->partitions[i]->bytes > t->live[i].waiting.bytes) /* with the headers of its batches */
            t->live[i].waiting.bytes = live->partitions[i]->bytes;
}

/* Finds or begins the tally, and makes it part of the current check. shown may be NULL. */
static struct tally *tally_touch(struct room *r, const char *name, const struct mailbox_settings *s,
                                 const mr_mailbox_info *shown, int64_t rest_ms, mr_error *error) {
    struct tally *t;
    HASH_FIND_STR(r->tallies, name, t);
    if (!t) {
        const mr_mailbox_info *live = NULL;
        t = xmalloc(sizeof *t);
        *t = (struct tally){.settings = *s, .rest_ms = rest_ms};
        name_copy(t->name, name);
        HASH_ADD_STR(r->tallies, name, t);
        if (!shown && mr_mailbox_show(r->client, name, MR_TIMEOUT_DEFAULT, &live, error) == MR_ENOTFOUND)
            error->code = MR_OK; /* a dry run has not created the mailbox */
        tally_begin(r, t, shown ? shown : live, error);
        mr_info_free(live);
    }
    if (!t->is_touched) {
        t->next_touched = r->touched;
        r->touched = t;
    }
    t->is_touched = true;
    t->rest_ms = rest_ms;
    return t;
}

void room_settle(struct room *r, bool taken) {
    for (struct tally *t; (t = r->touched); r->touched = t->next_touched) {
        for (uint32_t i = 0; taken && i < t->settings.partitions; i++) {
            amount_merge(&t->live[i].waiting, t->added[i].waiting);
            amount_merge(&t->live[i].later, t->added[i].later);
        }
        memset(t->added, 0, t->settings.partitions * sizeof *t->added);
        t->expiring = t->dying = (struct amount){0};
        t->is_touched = t->is_source = false;
    }
}

/* ---- limits ---- */

static uint64_t beyond_share(const struct tally *t, uint32_t partition, uint64_t used, uint64_t limit) {
    uint64_t share = limit_share(&t->settings, partition, limit);
    return limit && used > share ? used - share : 0;
}

/* Scheduled messages push out others when they are due. In an empty mailbox they meet only those that they
 * had beside them at the backup. */
static struct amount demand(const struct tally *t, uint32_t partition) {
    const struct load *live = &t->live[partition], *added = &t->added[partition];
    struct amount sum = live->waiting;
    amount_merge(&sum, added->waiting);
    if (t->has_live) {
        amount_merge(&sum, live->later);
        amount_merge(&sum, added->later);
    }
    return sum;
}

/* "messages" if only their bytes are too many. */
static const char *dropped_text(const struct tally *t, char out[COUNTED_BYTES]) {
    uint64_t sum = 0;
    for (uint32_t i = 0; settings_drop_oldest(&t->settings) && i < t->settings.partitions; i++)
        sum += beyond_share(t, i, demand(t, i).messages, t->settings.max_messages);
    return sum ? counted((int64_t)sum, "message", out) : "messages";
}

/* The setting that would remove messages; NULL: none. */
static const char *exceeded_limit(const struct tally *t) {
    const struct mailbox_settings *s = &t->settings;
    for (uint32_t i = 0; i < s->partitions; i++) {
        const struct amount all = demand(t, i);
        bool grows = t->added[i].waiting.messages || (t->has_live && t->added[i].later.messages);
        uint64_t retained = t->live[i].retained.bytes, more = t->added[i].retained.bytes;
        uint64_t bytes = s->limit_ready ? all.bodies : all.bytes;
        bool holds_none = !s->max_messages && !s->max_bytes;
        if (s->retain_bytes && retained && more && retained + more > s->retain_bytes)
            return "retain";
        if (!settings_drop_oldest(s) || !grows)
            continue;
        if (holds_none || beyond_share(t, i, all.messages, s->max_messages))
            return "max-messages";
        if (beyond_share(t, i, bytes, s->max_bytes))
            return "max-bytes";
    }
    return NULL;
}

/* In release 0.3, messages from before a queue had max-bytes weigh more than their bodies. So the leaders are
 * asked whether the live ones fit into the room that the restore leaves them. */
static bool displaces_live(struct room *r, const struct tally *t, const char *name, mr_error *error) {
    const mr_price *price = NULL;
    mr_settings rest;
    uint64_t added = 0;
    for (uint32_t i = 0; i < t->settings.partitions; i++)
        added += t->added[i].waiting.bodies + t->added[i].later.bodies;
    if (!settings_drop_oldest(&t->settings) || !t->settings.limit_ready || added >= t->settings.max_bytes)
        return false;
    settings_to_public(&t->settings, &rest);
    rest.max_bytes -= added;
    mr_mailbox_price(r->client, name, &rest, 0, MR_TIMEOUT_DEFAULT, &price, error);
    bool displaces = price && price->removed;
    mr_info_free(price);
    return displaces;
}

/* ---- messages that expire as dead letters ---- */

static bool follow_expiry(struct room *r, const struct tally *t, mr_error *error);

static void add_letters(struct room *r, struct tally *t, struct amount letters, mr_error *error) {
    int64_t ttl_ms = room_ttl_ms(&t->settings, 0);
    if (t->is_source) /* in a cycle, they return to the room that they have left */
        return;
    letters.bytes += letters.messages * DEATH_BYTES;
    for (uint32_t i = 0; i < t->settings.partitions; i++) /* any one may get them all */
        amount_merge(&t->added[i].waiting, letters);
    if (exceeded_limit(t))
        refuse(r, "its messages would expire into %s, whose %s would then drop messages", t->name,
               exceeded_limit(t));
    bool passes_on = ttl_ms && ttl_ms <= t->rest_ms + REMOVAL_SOON_MS;
    if (passes_on && !error->code) {
        t->dying = letters;
        t->is_source = true;
        follow_expiry(r, t, error);
    }
}

/* False: there is no such mailbox. */
static bool check_target(struct room *r, const char *address, const struct tally *from, mr_error *error) {
    const mr_resolved *target = NULL;
    struct mailbox_settings s;
    bool exists = mr_mailbox_resolve(r->client, address, MR_TIMEOUT_DEFAULT, &target, error) == MR_OK &&
                  price_settings(r->price, target->mailbox, &s, error);
    if (exists && (settings_drop_oldest(&s) || room_ttl_ms(&s, 0)))
        add_letters(r, tally_touch(r, target->mailbox, &s, NULL, from->rest_ms, error), from->dying, error);
    if (error->code == MR_ENOTFOUND)
        error->code = MR_OK;
    mr_info_free(target);
    return exists;
}

/* False: the dead letters would reach no mailbox. */
static bool check_exchange(struct room *r, const struct tally *t, mr_error *error) {
    const struct mailbox_settings *s = &t->settings;
    const struct route_message keyed = {.key = dead_letter_key_read(s->dead_letter_key)};
    struct routes routes = {0};
    bool has_key = s->dead_letter_key[0], reached = !has_key && route_is_default(s->dead_letter_exchange);
    if (!r->has_exchanges)
        exchanges_fetch(r->client, &r->exchanges, error);
    r->has_exchanges = true;
    if (has_key)
        route_targets(&r->exchanges, s->dead_letter_exchange, &keyed, &routes);
    if (!reached && (!has_key || routes.by_headers))
        route_targets(&r->exchanges, s->dead_letter_exchange, NULL, &routes);
    for (size_t i = 0; i < routes.count && !error->code; i++)
        reached |= check_target(r, routes.items[i].mailbox, t, error);
    routes_free(&routes);
    return reached;
}

/* Adds the dying messages to their targets. False: they would be dropped. */
static bool follow_expiry(struct room *r, const struct tally *t, mr_error *error) {
    const struct mailbox_settings *s = &t->settings;
    if (!settings_forward_expired(s))
        return false;
    if (s->dead_letter_exchange[0])
        return check_exchange(r, t, error) || s->keeps_unrouted;
    check_target(r, s->dead_letter, t, error);
    return true; /* the dead letters wait for a missing mailbox */
}

/* exists false: a dry run, which has not created the bindings either. */
static void check_expiry(struct room *r, const struct tally *t, bool exists, mr_error *error) {
    const char *policy = json_string_value(json_object_get(r->untargeted, t->name));
    int64_t ttl_ms = room_ttl_ms(&t->settings, 0);
    bool forwards = settings_forward_expired(&t->settings);
    char text[COUNTED_BYTES];
    if (follow_expiry(r, t, error) || (forwards && !exists))
        return;
    if (policy || (r->untargeted && forwards)) {
        refuse(r, "%s would soon expire into nothing, for lack of %s %s",
               counted((int64_t)t->dying.messages, "message", text),
               policy ? "the policy" : "a route from exchange",
               policy ? policy : t->settings.dead_letter_exchange);
        r->remedy = "create that, or restore without --mailbox, or add --accept-loss";
    } else if (t->expiring.messages) {
        refuse(r, "the time to live (ttl) of %s would end during the restore",
               counted((int64_t)t->expiring.messages, "message", text));
        if (!ttl_ms || ttl_ms > t->rest_ms)
            r->remedy = "that ttl is the publisher's, so name the mailbox with --mailbox and add "
                        "--accept-loss, which restores all other messages too";
    }
}

bool room_may_lack(const struct folder *f, const struct saved *s, const mr_mailbox_info *live,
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

void room_reserve(struct room *r, const struct missing *m, int64_t rest_ms, mr_error *error) {
    struct tally t = {.rest_ms = rest_ms};
    if (!price_settings(r->price, m->saved->name, &t.settings, error))
        return;
    int64_t ttl_ms = room_ttl_ms(&t.settings, m->saved->ttl_ms);
    for (size_t i = 0; i < m->live->partitions_count; i++) {
        const mr_partition_info *p = m->live->partitions[i];
        amount_merge(&t.dying, (struct amount){p->messages, p->bytes, p->bytes});
    }
    if (t.dying.messages && ttl_ms && ttl_ms <= rest_ms + REMOVAL_SOON_MS)
        follow_expiry(r, &t, error);
    room_settle(r, true);
}

bool room_suffices(struct room *r, struct missing *m, int64_t rest_ms, mr_error *error) {
    struct mailbox_settings s;
    char text[COUNTED_BYTES], dropped[COUNTED_BYTES];
    r->obstacle[0] = 0;
    r->remedy = NULL;
    if (!price_settings(r->price, m->saved->name, &s, error))
        return false;
    int64_t ttl_ms = room_ttl_ms(&s, m->saved->ttl_ms);
    bool may_expire = ttl_ms && ttl_ms <= rest_ms + REMOVAL_SOON_MS;
    if (!may_expire && !settings_drop_oldest(&s) && !s.retain_bytes)
        return true;
    struct tally *t = tally_touch(r, m->saved->name, &s, m->live, rest_ms, error);
    t->is_source = true;
    if (!error->code)
        missing_read(m, count_added, t, error);
    const char *limit = exceeded_limit(t);
    if (!limit && m->live && !error->code && displaces_live(r, t, m->saved->name, error))
        limit = "max-bytes";
    if (limit)
        refuse(r, "with %s more, its %s would drop %s", counted((int64_t)m->count, "message", text), limit,
               dropped_text(t, dropped));
    else if (t->dying.messages && !error->code)
        check_expiry(r, t, m->live, error);
    return !r->obstacle[0] && !error->code;
}

void room_free(struct room *r) {
    struct tally *t = r->tallies;
    HASH_CLEAR(hh, r->tallies);
    for (struct tally *next; t; t = next) {
        next = t->hh.next;
        free(t->live);
        free(t->added);
        free(t);
    }
    exchanges_free(&r->exchanges);
}
