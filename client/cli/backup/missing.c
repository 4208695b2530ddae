// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/missing.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/backup_id.h"
#include "base/hash.h"
#include "base/lineage.h"
#include "base/minmax.h"
#include "base/name.h"
#include "base/xalloc.h"
#include "client/lib/tools/tools.h"
#include "model/status/states.h"

enum method { TAKE_IN_ORDER, TAKE_COMPARED, TAKE_NONE };

struct copies {
    uint32_t count, matched;
};

struct held { /* messages with equal content */
    uint64_t fingerprint;
    UT_hash_handle hh;
    struct copies all;
    struct copies unsettled[]; /* with `again`: by subscription */
};

struct missing_partition {
    enum method method;
    uint64_t in_order, compared; /* lines that it has got under each id */
    bool lost_some, consumed_some, has_other_backup;
    bool is_first_into_source; /* it has got no restore, and may still hold the backup's own messages */
    bool again;                /* compares for each subscription, and adds what consumers have settled */
    size_t subscriptions;
    struct held *held;
    bool holds_some;     /* of the lines */
    bool holds_last;     /* the backup's last message, at its old offset */
    bool reused_offsets; /* a later message has an offset of the backup */
    uint64_t skipped;    /* Number of leading backup lines that need no restore. */
    uint64_t read, absent;
};

static uint64_t mix(uint64_t hash, const void *data, size_t size) {
    unsigned char key[crypto_shorthash_KEYBYTES] = {0};
    memcpy(key, &hash, sizeof hash);
    crypto_shorthash((unsigned char *)&hash, size ? data : "", size, key);
    return hash;
}

/* A message that is only retained does not stand for one that must be delivered. */
static uint64_t fingerprint(const mr_publication *m, bool only_retained) {
    uint64_t hash = mix(mix(only_retained, m->payload, m->payload_size), m->key, m->key_size);
    for (size_t i = 0; i < m->headers_count; i++)
        hash = mix(hash, m->headers[i].value, m->headers[i].value_size);
    return mix(hash, m->id, m->id ? strlen(m->id) : 0);
}

static struct held *held_find(const struct missing_partition *p, uint64_t print) {
    struct held *h;
    HASH_FIND(hh, p->held, &print, sizeof print, h);
    return h;
}

static const char *subscription_name(const struct missing *m, uint32_t partition, size_t index) {
    const mr_partition_info *live = m->live->partitions[partition];
    return index < live->subscriptions_count
               ? live->subscriptions[index]->name
               : json_string_value(json_array_get(m->planned, index - live->subscriptions_count));
}

static bool is_among(const char *name, const char *const *names, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (strcmp(names[i], name) == 0)
            return true;
    return false;
}

/* ---- reading the missing lines ---- */

struct filter {
    struct missing *missing;
    saved_visit visit;
    void *ctx;
    bool stopped;
};

/* Each message of the partition stands for one line. */
static bool match_held(struct missing_partition *p, const struct record *line, bool only_retained) {
    struct held *h = p->held ? held_find(p, fingerprint(&line->message, only_retained)) : NULL;
    return h && h->all.matched++ < h->all.count;
}

/* Visits the line for the subscriptions that lack it, if there are any. False: the visit has failed. */
static bool visit_for_lacking(const struct filter *f, struct held *h, const struct record *line) {
    size_t subscriptions = f->missing->partitions[line->partition].subscriptions;
    struct record rest = *line;
    rest.settled_count = rest.replays_count = 0;
    for (size_t i = 0; i < subscriptions && i < RECORD_SETTLED_MAX; i++) {
        const char *name = subscription_name(f->missing, line->partition, i);
        if (is_among(name, line->settled, line->settled_count) ||
            h->unsettled[i].matched++ < h->unsettled[i].count)
            rest.settled[rest.settled_count++] = name;
    }
    for (size_t i = 0;
         i < line->replays_count && rest.settled_count + rest.replays_count < RECORD_SETTLED_MAX; i++) {
        const char *labelled = line->settled[line->settled_count + i];
        if (!is_among(name_after_label(labelled), rest.settled, rest.settled_count))
            rest.settled[rest.settled_count + rest.replays_count++] = labelled;
    }
    bool is_scheduled = line->message.at_us; /* such a message can only be stored for all */
    return rest.settled_count == subscriptions || f->visit(f->ctx, is_scheduled ? line : &rest);
}

static bool is_missing(struct missing_partition *p, const struct record *line) {
    bool skipped = p->read++ < p->skipped, retained = line->settled_count >= p->subscriptions;
    bool may_be_unsettled = retained && p->has_other_backup;
    bool held = match_held(p, line, retained) || (may_be_unsettled && match_held(p, line, false));
    p->holds_some |= held;
    if (skipped || p->method == TAKE_NONE)
        return false;
    return !held || p->method == TAKE_IN_ORDER;
}

static bool filter_line(void *ctx, const struct record *line) {
    struct filter *f = ctx;
    struct missing_partition *p = &f->missing->partitions[line->partition];
    bool by_subscription = p->again && p->method == TAKE_COMPARED && line->settled_count < p->subscriptions;
    bool missing = is_missing(p, line);
    struct held *h = by_subscription ? held_find(p, fingerprint(&line->message, false)) : NULL;
    f->stopped = h ? !visit_for_lacking(f, h, line) : missing && !f->visit(f->ctx, line);
    return !f->stopped;
}

void missing_read(struct missing *m, saved_visit visit, void *ctx, mr_error *error) {
    struct filter f = {m, visit, ctx};
    for (uint32_t i = 0; i < m->saved->partitions_count; i++) {
        m->partitions[i].read = 0;
        for (struct held *h = m->partitions[i].held; h; h = h->hh.next) {
            h->all.matched = 0;
            for (size_t k = 0; m->partitions[i].again && k < m->partitions[i].subscriptions; k++)
                h->unsettled[k].matched = 0;
        }
    }
    if (!saved_read(m->saved, filter_line, &f) && !f.stopped)
        *error = (mr_error){.code = MR_EIO, .text = "its file has changed during the restore"};
}

/* ---- what the partitions have ---- */

bool missing_is_original(const struct saved *s, const mr_mailbox_info *live) {
    return live && live->id == s->id && live->cluster_id == s->cluster;
}

/* As missing_is_original, but the cluster may have been recovered since. */
static bool is_source(const struct missing *m) {
    return m->live && m->live->id == m->saved->id &&
           lineage_is_shared(m->live->cluster_id, m->saved->cluster);
}

static bool has_had_messages(const mr_partition_info *live) {
    return live->next_offset || live->scheduled;
}

static void ask_partition(struct missing *m, uint32_t number, mr_error *error) {
    struct missing_partition *p = &m->partitions[number];
    const mr_partition_info *live = m->live->partitions[number];
    /* A stored line takes an offset, unless it is scheduled. */
    bool is_unused = !has_had_messages(live) && !m->saved->scheduled_lines;
    if (!is_unused && mr_restore_continue(m->in_order, number, &p->in_order, error) == MR_OK)
        mr_restore_continue(m->compared, number, &p->compared, error);
    uint64_t of_all = 0;
    if (!is_unused && !error->code)
        mr_restore_continue(m->of_all, number, &of_all, error);
    p->has_other_backup = of_all > p->in_order + p->compared;
    p->subscriptions = live->subscriptions_count + json_array_size(m->planned);
    for (size_t i = 0; i < live->subscriptions_count; i++) {
        const mr_subscription_state *s = live->subscriptions[i];
        p->lost_some |= s->dropped || s->expired || s->purged;
        p->consumed_some |= s->acked || s->dead;
    }
}

static int note_held(void *ctx, const mr_peeked *message) {
    struct missing *m = ctx;
    struct missing_partition *p = &m->partitions[message->partition];
    const struct saved_partition *saved = &m->saved->partitions[message->partition];
    const mr_publication content = record_publication(message);
    bool scheduled = state_is(message->state, STATE_SCHEDULED);
    bool is_newer = !m->saved->scheduled_lines && (scheduled || message->offset >= saved->end);
    if (p->is_first_into_source && is_newer) /* equal content does not make it the saved message */
        return 0;
    /* a planned subscription will begin after all that has an offset */
    size_t holders =
        scheduled || !p->subscriptions ? p->subscriptions : p->subscriptions - json_array_size(m->planned);
    uint64_t print = fingerprint(&content, message->settled_count >= holders);
    struct held *h = held_find(p, print);
    if (!h) {
        h = xcalloc(1, sizeof *h + (p->again ? p->subscriptions : 0) * sizeof *h->unsettled);
        h->fingerprint = print;
        HASH_ADD(hh, p->held, fingerprint, sizeof print, h);
    }
    h->all.count++;
    for (size_t i = 0; p->again && i < holders; i++)
        h->unsettled[i].count +=
            !is_among(subscription_name(m, message->partition, i), message->settled, message->settled_count);
    if (!scheduled && message->offset < saved->end) {
        p->holds_last |= message->offset + 1 == saved->end && message->time_us == saved->last_time_us;
        p->reused_offsets |= message->time_us > saved->last_time_us;
    }
    return 0;
}

/* ---- the choice ---- */

static bool has_skipped_lines(const struct saved_partition *saved) {
    return saved->early_lines < saved->lines;
}

static void choose_by_counts(const struct missing *m, struct missing_partition *p,
                             const struct saved_partition *saved) {
    uint64_t stored = p->in_order + p->compared;
    bool rechecks = m->again || (stored && p->lost_some);
    bool has_all = stored >= saved->lines && (p->in_order <= saved->early_lines || !p->consumed_some);
    if (!saved->lines || (has_all && !rechecks))
        p->method = TAKE_NONE;
    else if (rechecks || p->compared || p->has_other_backup || has_skipped_lines(saved))
        p->method = TAKE_COMPARED;
    if (!rechecks)
        p->skipped = MIN(p->in_order, saved->early_lines);
    p->is_first_into_source = m->chosen && is_source(m) && !stored && p->method == TAKE_IN_ORDER;
    p->again = m->again || p->is_first_into_source;
    if (p->is_first_into_source)
        p->method = TAKE_COMPARED;
}

/* A partition of the backup's mailbox, in a cluster that may have been recovered since. A new cluster often
 * gives a mailbox the same id by chance. */
static bool may_have_survived(const struct missing *m, const struct missing_partition *p) {
    return !m->chosen && m->live && m->live->id == m->saved->id && m->live->cluster_id != m->saved->cluster &&
           p->method != TAKE_NONE && !p->in_order && !p->compared &&
           (is_source(m) || has_had_messages(m->live->partitions[p - m->partitions]));
}

static void read_live(struct missing *m, mr_error *error) {
    const struct saved *s = m->saved;
    uint64_t *ends = xcalloc(s->partitions_count, sizeof *ends);
    bool recovered = lineage_is_shared(m->live->cluster_id, s->cluster);
    mr_mailbox_read_from(s->cli->client, s->name, ends, s->partitions_count, MR_READ_SCHEDULED, note_held, m,
                         MR_TIMEOUT_DEFAULT, error);
    for (uint32_t i = 0; i < s->partitions_count; i++) {
        struct missing_partition *p = &m->partitions[i];
        bool log_goes_on = s->partitions[i].end && ends[i] >= s->partitions[i].end && !p->reused_offsets;
        if (!may_have_survived(m, p))
            continue;
        if (p->holds_last || (recovered && log_goes_on)) {
            p->method = TAKE_NONE;
            m->survived = true;
        } else if (recovered && p->held) { /* its replica may have been behind */
            p->method = TAKE_COMPARED;
        }
    }
    free(ends);
}

static bool count_absent(void *ctx, const struct record *line) {
    struct missing *m = ctx;
    m->partitions[line->partition].absent++;
    return true;
}

static void conclude(struct missing *m, struct missing_partition *p, const struct saved_partition *saved) {
    uint64_t stored = p->in_order + p->compared, doubtful = 0;
    uint64_t never_stored = saved->lines > stored ? saved->lines - stored : 0;
    bool may_be_consumed = p->method == TAKE_COMPARED && p->consumed_some && !p->again;
    /* what consumers have settled in the backup's own mailbox is asked for, but only once */
    bool left_out_held = p->has_other_backup || !p->in_order;
    bool counts_mislead = is_source(m) ? stored && left_out_held : p->has_other_backup;
    if (p->is_first_into_source && !p->holds_some) { /* a repeat can then go on by the count */
        p->method = TAKE_IN_ORDER;
    } else if (may_be_consumed && counts_mislead) {
        doubtful = p->absent;
        p->method = TAKE_NONE;
    } else if (may_be_consumed && p->absent > never_stored) {
        doubtful = p->absent - never_stored;
        p->method = p->compared || has_skipped_lines(saved) ? TAKE_NONE : TAKE_IN_ORDER;
        p->skipped = p->in_order;
    }
    if (p->method != TAKE_COMPARED)
        p->absent = p->method == TAKE_IN_ORDER ? never_stored : 0;
    m->count += p->absent;
    m->doubtful += doubtful;
    if (p->has_other_backup && !is_source(m))
        stored = saved->lines - doubtful;
    m->known += MIN(stored, saved->lines - p->absent);
}

static mr_restore *open_as(const struct missing *m, const uint8_t id[MR_BACKUP_ID_BYTES]) {
    return internal_restore_open(m->saved->cli->client, m->saved->name, m->live, id, MR_TIMEOUT_DEFAULT);
}

void missing_find(struct missing *m, const uint8_t backup[MR_BACKUP_ID_BYTES], mr_error *error) {
    const struct saved *s = m->saved;
    uint8_t second[MR_BACKUP_ID_BYTES];
    bool needs_live = false, compares = false;
    memcpy(second, backup, sizeof second);
    second[0] ^= 1;
    m->partitions = xcalloc(s->partitions_count, sizeof *m->partitions);
    if (m->live) {
        m->in_order = open_as(m, backup);
        m->compared = open_as(m, second);
        m->of_all = open_as(m, (const uint8_t *)BACKUP_ID_OF_ALL);
    }
    for (uint32_t i = 0; i < s->partitions_count && !error->code; i++) {
        struct missing_partition *p = &m->partitions[i];
        if (m->live && s->partitions[i].lines)
            ask_partition(m, i, error);
        choose_by_counts(m, p, &s->partitions[i]);
        needs_live |= p->method == TAKE_COMPARED || may_have_survived(m, p);
    }
    if (needs_live && m->live && !error->code)
        read_live(m, error);
    for (uint32_t i = 0; i < s->partitions_count; i++)
        compares |= m->partitions[i].method == TAKE_COMPARED;
    if (compares && !error->code)
        missing_read(m, count_absent, m, error);
    for (uint32_t i = 0; i < s->partitions_count && !error->code; i++)
        conclude(m, &m->partitions[i], &s->partitions[i]);
}

/* ---- storing ---- */

bool missing_store(struct missing *m, const struct record *line) {
    mr_restore *to = m->partitions[line->partition].method == TAKE_COMPARED ? m->compared : m->in_order;
    size_t names = line->settled_count + line->replays_count;
    return !mr_restore_add(to, line->partition, &line->message, line->settled, names, NULL);
}

static void forget_held(struct missing *m) {
    for (uint32_t i = 0; i < m->saved->partitions_count; i++) {
        HASH_FREE_ALL(m->partitions[i].held, free);
    }
}

bool missing_send(struct missing *m) {
    forget_held(m);
    return m->live && internal_restore_send(m->in_order) == MR_OK &&
           internal_restore_send(m->compared) == MR_OK;
}

void missing_close(struct missing *m, mr_error *error) {
    if (m->of_all)
        mr_restore_close(m->of_all, NULL, NULL);
    if (m->in_order)
        mr_restore_close(m->in_order, NULL, error->code ? NULL : error);
    if (m->compared)
        mr_restore_close(m->compared, NULL, error->code ? NULL : error);
    forget_held(m);
    free(m->partitions);
}
