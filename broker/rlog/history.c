// SPDX-License-Identifier: Apache-2.0
#include "rlog/history.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "rlog/rlog.h"
#include "testing/mutation.h"

enum { HISTORY_VERSION = 1 }; /* later ones only append */
enum { AGE_SHIFT = 32 };

struct history_peer {
    member_t member;
    struct history_mark mark;
    UT_hash_handle hh;
};

static struct history_mark *current(struct disk_history *h) {
    return &h->starts[h->starts_count - 1];
}

static void add_start(struct disk_history *h, struct history_mark mark) {
    if (h->starts_count == HISTORY_STARTS_MAX) {
        memmove(h->starts, h->starts + 1, --h->starts_count * sizeof *h->starts);
        if (h->forgotten_below < h->starts[0].start)
            h->forgotten_below = h->starts[0].start;
    }
    h->starts[h->starts_count++] = mark;
}

/* ---- the marks of peers ---- */

struct history_mark history_of(const struct rlogs *s, member_t peer) {
    struct history_peer *p;
    HASH_FIND(hh, s->history.peers, &peer, sizeof peer, p);
    return p ? p->mark : (struct history_mark){0};
}

void history_heard(struct rlogs *s, member_t peer, struct history_mark mark) {
    struct disk_history *h = &s->history;
    struct history_peer *p;
    HASH_FIND(hh, h->peers, &peer, sizeof peer, p);
    bool same_start = p && p->mark.random == mark.random && p->mark.start == mark.start;
    if (!mark.start || (same_start && mark.step <= p->mark.step))
        return;
    if (!p && HASH_COUNT(h->peers) == HISTORY_PEERS_MAX)
        p = h->peers;
    if (p)
        HASH_DEL(h->peers, p);
    else
        p = xmalloc(sizeof *p);
    *p = (struct history_peer){.member = peer, .mark = mark};
    HASH_ADD(hh, h->peers, member, sizeof p->member, p);
    h->heard = true;
    if (!same_start)
        h->write_at = 0;
}

void history_free(struct disk_history *h) {
    HASH_FREE_ALL(h->peers, free);
}

/* ---- in the journal ---- */

static void encode_mark(struct encoder *e, const struct history_mark *m) {
    encode_varint(e, m->start);
    encode_varint(e, m->random);
    encode_varint(e, m->step);
}

static struct history_mark decode_mark(struct decoder *d) {
    struct history_mark m;
    m.start = decode_varint(d);
    m.random = decode_varint(d);
    m.step = decode_varint(d);
    return m;
}

static void store(struct rlogs *s, usec_t now) {
    struct disk_history *h = &s->history;
    struct encoder e = {0};
    usec_t earlier = h->extended_until - now;
    current(h)->step += h->worked + ((uint64_t)h->ages << AGE_SHIFT);
    encode_varint(&e, HISTORY_VERSION);
    encode_varint(&e, h->set_back);
    encode_varint(&e, h->new_from);
    encode_varint(&e, h->forgotten_below);
    encode_varint(&e, (uint64_t)MAX(earlier, h->extension));
    encode_varint(&e, h->starts_count);
    for (size_t i = 0; i < h->starts_count; i++)
        encode_mark(&e, &h->starts[i]);
    encode_varint(&e, HASH_COUNT(h->peers));
    for (const struct history_peer *p = h->peers; p; p = p->hh.next) {
        encode_varint(&e, p->member);
        encode_mark(&e, &p->mark);
    }
    encode_varint(&e, (uint64_t)h->wall_steps);
    encode_varint(&e, h->stop.journal_start);
    encode_varint(&e, h->stop.boot);
    encode_varint(&e, h->keeps_cache_mark);
    struct journal_checkpoint c = {.body = encoder_body(&e), .install = true};
    CHECK(journal_write_checkpoint(s->journal, HISTORY_ID, &c) == ERR_OK);
    body_drop(c.body);
    h->worked = h->heard = h->ages = false;
    h->unflushed = true;
    h->extension_written = h->extension;
    h->write_at = now + HISTORY_STEP_US + (usec_t)HASH_COUNT(h->peers) * HISTORY_STEP_US_PER_PEER;
}

/* What the history says about the process that wrote it last. */
struct last_writer {
    struct clean_stop stop;
    bool kept_cache_mark;
};

static bool load(struct rlogs *s, usec_t now, struct last_writer *last) {
    struct disk_history *h = &s->history;
    struct body *body;
    if (journal_load_checkpoint(s->journal, HISTORY_ID, &body) != ERR_OK)
        return false;
    struct decoder d = decoder_of(body->data, body->size);
    decode_varint(&d);
    h->set_back = (uint32_t)decode_varint(&d);
    h->new_from = decode_varint(&d);
    h->forgotten_below = decode_varint(&d);
    h->extended_until = now + (uint32_t)decode_varint(&d);
    for (uint64_t n = decode_varint(&d); n > 0 && !d.failed; n--)
        add_start(h, decode_mark(&d));
    for (uint64_t n = decode_varint(&d); n > 0 && !d.failed; n--) {
        member_t peer = decode_varint(&d);
        history_heard(s, peer, decode_mark(&d));
    }
    if (!d.failed && decoder_left(&d))
        h->wall_steps = (usec_t)decode_varint(&d);
    if (!d.failed && decoder_left(&d)) {
        last->stop.journal_start = decode_varint(&d);
        last->stop.boot = decode_varint(&d);
    }
    if (!d.failed && decoder_left(&d))
        last->kept_cache_mark = decode_varint(&d);
    body_drop(body);
    return !d.failed;
}

void history_stop(struct rlogs *s, usec_t now) {
    if (!s->boot)
        return;
    s->history.stop =
        (struct clean_stop){.journal_start = s->history.journal_start, .boot = history_boot(s, true)};
    store(s, now);
}

struct complete_logs {
    uint64_t boot;
    uint64_t *ids;
    size_t count, capacity;
};

static void add_if_complete(void *ctx, const struct journal_partition *p) {
    struct complete_logs *logs = ctx;
    if (p->boot != logs->boot)
        return;
    xgrow(&logs->ids, &logs->capacity, logs->count + 1, sizeof *logs->ids);
    logs->ids[logs->count++] = p->id;
}

/* Gives the logs that are complete under one boot another one, also those that this process will never open.
 * Returns their number. */
static size_t change_boots(struct rlogs *s, uint64_t from, uint64_t to) {
    struct complete_logs logs = {.boot = from};
    journal_each(s->journal, add_if_complete, &logs);
    for (size_t i = 0; i < logs.count; i++)
        journal_write_boot(s->journal, logs.ids[i], to);
    free(logs.ids);
    return logs.count;
}

/* What the logs of a boot store after the loss of the kernel's cache. The lower half of a boot has a meaning:
 * see history_boot. */
static uint64_t without_cache(uint64_t boot) {
    return boot ^ UINT64_C(1) << 63;
}

bool history_only_lost_cache(const struct rlogs *s, uint64_t id) {
    struct journal_partition jp;
    return journal_get(s->journal, id, &jp) && jp.boot == without_cache(history_boot(s, true));
}

/* A log is trusted if its boot is the machine's. Two cases need a correction:
 * - After a clean stop, a reboot changes nothing for any log.
 * - Without a clean stop, no log is trusted after the loss of the kernel's cache. */
static void judge_last_end(struct rlogs *s, struct last_writer last) {
    struct disk_history *h = &s->history;
    uint64_t boot = history_boot(s, true);
    enum cache_mark mark = journal_cache_mark(s->journal);
    bool was_clean = last.stop.boot && last.stop.journal_start + 1 == h->journal_start;
    bool has_lost_cache = last.kept_cache_mark && mark == CACHE_MARK_MISSING;
    size_t distrusted = 0;
    if (was_clean) {
        change_boots(s, last.stop.boot, boot);
        change_boots(s, without_cache(last.stop.boot), without_cache(boot));
    } else if (has_lost_cache && !MUTATED(lost_cache_trusted)) {
        distrusted = change_boots(s, boot, without_cache(boot));
    }
    h->keeps_cache_mark = mark != CACHE_MARK_UNSUPPORTED;
    if (distrusted)
        h->is_cache_mark_due = true;
    else if (mark == CACHE_MARK_MISSING)
        journal_set_cache_mark(s->journal);
}

void history_open(struct rlogs *s, usec_t extension, usec_t now) {
    struct disk_history *h = &s->history;
    struct journal_partition jp = {0};
    struct last_writer last = {0};
    h->journal_start = s->starts;
    bool lost = journal_get(s->journal, HISTORY_ID, &jp) ? !load(s, now, &last) || jp.damaged
                                                         : journal_suspect(s->journal, HISTORY_ID);
    if (h->starts_count && s->starts <= current(h)->start)
        s->starts = current(h)->start + 1;
    if (lost) { /* the journal has found that damage itself */
        h->forgotten_below = s->starts;
        h->extended_until = now + extension;
        last = (struct last_writer){.kept_cache_mark = true};
    }
    if (s->boot)
        judge_last_end(s, last);
    h->extension = extension;
    add_start(h, (struct history_mark){.start = s->starts, .random = journal_random(s->journal)});
    store(s, now);
    if (jp.damaged)
        journal_write_mended(s->journal, HISTORY_ID);
}

bool history_turn(struct rlogs *s, usec_t now) {
    struct disk_history *h = &s->history;
    if (h->unflushed || journal_synced(s->journal) < h->ticket)
        return false;
    if (h->ticket) {
        h->ticket = 0;
        h->extension_synced = h->extension_written;
        if (h->is_cache_mark_due)
            journal_set_cache_mark(s->journal);
        h->is_cache_mark_due = false;
        return true;
    }
    if (h->new_from > journal_trusted(s->journal) && h->new_from == UINT64_MAX) {
        h->new_from = journal_trusted(s->journal);
        h->worked = true;
    }
    bool is_due = (h->worked || h->heard) && h->peers && now >= h->write_at;
    if (is_due || h->ages)
        store(s, now);
    return false;
}

void history_age(struct rlogs *s) {
    s->history.ages = true;
}

bool history_is_told(const struct rlogs *s) {
    return !s->history.ages && history_own(s).start;
}

usec_t history_extension(struct rlogs *s, usec_t wanted) {
    struct disk_history *h = &s->history;
    if (wanted > h->extension) {
        h->extension = wanted + wanted / 4;
        h->heard = true;
        h->write_at = 0;
    }
    return MIN(wanted, h->extension_synced);
}

void history_wall_steps(struct rlogs *s, usec_t steps, usec_t now) {
    s->history.wall_steps = steps;
    store(s, now);
}

struct history_mark history_own(const struct rlogs *s) {
    const struct disk_history *h = &s->history;
    return h->unflushed || h->ticket ? (struct history_mark){0} : h->starts[h->starts_count - 1];
}

/* ---- a journal that was set back ---- */

uint32_t history_writes(struct history_mark mark) {
    return (uint32_t)mark.step;
}

/* This journal's last mark of the same start; NULL: it has none. */
static const struct history_mark *own_mark_of(const struct disk_history *h, struct history_mark mark) {
    for (size_t i = 0; i < h->starts_count; i++)
        if (h->starts[i].random == mark.random)
            return &h->starts[i];
    return NULL;
}

static bool knows(const struct disk_history *h, struct history_mark mark) {
    const struct history_mark *own = own_mark_of(h, mark);
    if (own && history_writes(*own) >= history_writes(mark))
        return true;
    return !mark.start || mark.start < h->forgotten_below;
}

bool history_is_foreign(const struct rlogs *s, struct history_mark mark) {
    const struct history_mark *own = own_mark_of(&s->history, mark);
    return mark.start && (!own || own->step < mark.step);
}

bool history_check(struct rlogs *s, struct history_mark mark, usec_t now) {
    struct disk_history *h = &s->history;
    if (knows(h, mark) || (h->found && mark.start < s->starts) || MUTATED(set_back_ignored))
        return false;
    /* Peers ignore numbers of damages and introductions that are lower than those of the forgotten starts. */
    if (s->starts <= mark.start)
        s->starts = current(h)->start = mark.start + 1;
    h->found = true;
    h->set_back = ((uint32_t)(current(h)->random >> 32) + (uint32_t)s->starts * 2) | 1;
    h->new_from = UINT64_MAX;
    store(s, now);
    for (struct rlog *l = s->open; l; l = l->hh.next) {
        rlog_working_on(s, l->owner);
        replica_set_back(l->replica, s->starts << RLOG_DAMAGE_START_SHIFT, l->effects);
        if (!replica_damaged(l->replica)) /* the only copy */
            journal_write_boot(s->journal, l->id, history_boot(s, l->check_boot));
        l->machine->run(l->owner, now);
    }
    rlog_working_on(s, NULL);
    return true;
}

/* Once the journal has been set back, the lower half of a boot identifies that event. */
uint64_t history_boot(const struct rlogs *s, bool check_boot) {
    uint64_t boot = check_boot ? s->boot : 0;
    return s->history.set_back ? (boot ^ boot << 32) >> 32 << 32 | s->history.set_back : boot;
}

bool history_suspects(const struct rlogs *s, uint64_t id, uint64_t boot) {
    return id < s->history.new_from && (uint32_t)boot != s->history.set_back;
}
