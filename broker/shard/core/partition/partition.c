// SPDX-License-Identifier: Apache-2.0
#include "shard/core/partition/partition.h"

#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/level.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "mailbox/requests/backup_pin.h"
#include "proto/batch_body.h"
#include "testing/fault.h"
#include "testing/mutation.h"

enum { GATEWAYS_MAX = 1024, DEAD_PER_TURN = 65536, PUMPS_PER_TURN = 3 };

/* Each of these entries visits a whole backlog, and a file of definitions can bring hundreds at once. */
#define COSTLY_ENTRIES (UINT64_C(1) << ENTRY_SUBSCRIBE | UINT64_C(1) << ENTRY_REWIND)

static void on_applies(void *partition, const struct entry *entry) {
    struct partition *p = partition;
    p->host->applies(p->host_context, p, entry);
}

static struct mailbox *mailbox_of(const struct partition *p) {
    struct mailbox_options o = {.id = p->id, .partition = p->number, .step = p->step, .contact = p->contact};
    o.delays = p->delays;
    name_copy(o.name, p->name);
    /* all others change with SETTINGS entries, at the same point of the log on every replica */
    settings_unchanging(&p->settings, &o.settings);
    if (p->host->applies) {
        o.applies = on_applies;
        o.applies_ctx = (void *)(uintptr_t)p;
    }
    return mailbox_new(&o);
}

static struct replica_clocks steady_clocks(struct partition *p, struct replica_clock items[CLOCKS_MAX]) {
    return (struct replica_clocks){items, p->host->clocks ? p->host->clocks(p->host_context, p, items) : 0};
}

/* ---- publish, planned moves ---- */

static void refuse(struct partition *p, struct mailbox_origin origin, const struct body *body, enum err code,
                   const char *text) {
    struct batch_header h;
    batch_read_header(body_head(body), &h);
    struct mailbox_effect e = {
        .type = MAILBOX_REFUSED,
        .refused = {
            .origin = origin, .producer = h.producer, .sequence = h.sequence, .code = code, .text = text}};
    p->host->mailbox_effect(p->host_context, p, &e);
}

void partition_hold(struct partition *p, member_t target, usec_t until, usec_t now) {
    if (!mailbox_leading(p->mailbox) && p->saving.stage == SAVING_IDLE)
        return;
    usec_t latest = now + PARTITION_HOLD_US_MAX;
    p->hold_target = target;
    p->hold_until = until < latest ? until : latest;
    p->hold_reported = false;
    partition_run(p, now);
}

static bool is_moving(const struct partition *p, usec_t now) {
    return (p->hold_target && now < p->hold_until) || now < p->saving.wanted_until;
}

static void pass_surroundings(struct partition *p, usec_t now) {
    p->pressure.held = is_moving(p, now) || !replica_room(p->replica);
    mailbox_surroundings(p->mailbox, state_limit_pressure(p), p->wall_offset, p->exchanges);
}

void partition_time(struct partition *p, usec_t now, usec_t wall) {
    p->wall_offset = wall - now;
    mailbox_surroundings(p->mailbox, state_limit_pressure(p), p->wall_offset, p->exchanges);
}

static void pass_clocks(struct partition *p) {
    struct replica_clock items[CLOCKS_MAX];
    if (mailbox_leading(p->mailbox))
        mailbox_clocks(p->mailbox, steady_clocks(p, items));
}

void partition_publish(struct partition *p, struct mailbox_origin origin, struct body *body, usec_t now) {
    if (is_moving(p, now)) {
        refuse(p, origin, body, ERR_NOT_LEADER, "the partition is moving to another leader");
        return;
    }
    if (mailbox_leading(p->mailbox) && !replica_room(p->replica)) {
        refuse(p, origin, body, ERR_BUSY, "too many bytes are waiting for a majority of the replicas");
        return;
    }
    pass_surroundings(p, now);
    struct mailbox_refusal for_state = state_limit_refusal(p);
    const struct mailbox_refusal *refusal = for_state.code == ERR_OK ? &p->refusal : &for_state;
    mailbox_publish(p->mailbox, origin, body, now, refusal, &p->mailbox_effects);
    partition_run(p, now);
}

/* ---- effects ---- */

static void tell_dead(struct partition *p, const uint64_t *indexes, size_t count) {
    struct mailbox_effect e = {.type = MAILBOX_DEAD_BATCH};
    for (size_t i = 0; i < count; i++) {
        e.index = indexes[i];
        p->host->mailbox_effect(p->host_context, p, &e);
    }
}

static void forget_dead(struct partition *p) {
    free(p->dead);
    p->dead = NULL;
    p->dead_told = p->dead_count = p->dead_capacity = 0;
}

/* A purge can end millions of batches: too many for one turn. */
static void on_dead_batches(struct partition *p, struct mailbox_effect *e) {
    uint64_t *indexes = e->dead_batches.indexes;
    size_t count = e->dead_batches.count;
    if (count <= DEAD_PER_TURN) {
        tell_dead(p, indexes, count);
        return;
    }
    if (!p->dead) {
        p->dead = indexes;
        p->dead_count = p->dead_capacity = count;
        e->dead_batches.indexes = NULL;
        return;
    }
    xgrow(&p->dead, &p->dead_capacity, p->dead_count + count, sizeof *p->dead);
    memcpy(p->dead + p->dead_count, indexes, count * sizeof *indexes);
    p->dead_count += count;
}

static bool run_mailbox(struct partition *p, usec_t now) {
    /* Detach the list before processing it: its effects can add new ones. */
    struct mailbox_effects fx = p->mailbox_effects;
    bool any = fx.count > 0;
    p->mailbox_effects = (struct mailbox_effects){0};
    for (size_t i = 0; i < fx.count; i++) {
        struct mailbox_effect *e = &fx.items[i];
        if (e->type == MAILBOX_DEAD_BATCHES) {
            on_dead_batches(p, e);
            continue;
        }
        if (e->type != MAILBOX_PROPOSE) {
            p->host->mailbox_effect(p->host_context, p, e);
            continue;
        }
        if (p->settings.durability == DURABILITY_NONE) {
            mailbox_commit(p->mailbox, e, now, &p->mailbox_effects);
            continue;
        }
        if (p->preserved)
            continue;
        /* Fails only if the replica no longer leads: then a STOPPED effect follows, and mailbox_unlead()
         * answers the requests that wait. ERR_BUSY is impossible: partition_publish() checks that there
         * is room for a batch, and all other entries are accepted. */
        uint64_t index;
        enum err err =
            replica_propose(p->replica, e->propose.type, e->propose.body, now, &index, &p->replica_effects);
        CHECK(err == ERR_OK || err == ERR_NOT_LEADER);
    }
    mailbox_effects_clear(&fx);
    if (p->mailbox_effects.items)
        mailbox_effects_free(&fx);
    else
        p->mailbox_effects = fx;
    return any;
}

void partition_run(struct partition *p, usec_t now) {
    if (p->running)
        return;
    p->running = true;
    do {
        bool any = true;
        while (any) {
            any = rlog_run(p->log, now);
            any = run_mailbox(p, now) || any;
        }
        /* The leader lease may have changed: update the mailbox before it delivers. */
        usec_t until = p->allowed_until;
        if (mailbox_leading(p->mailbox))
            until = replica_lease_until(p->replica, now);
        if (until != p->allowed_until) {
            p->allowed_until = until;
            mailbox_allow(p->mailbox, until, now, &p->mailbox_effects);
        }
    } while (p->mailbox_effects.count > 0);
    if (p->hold_target && now < p->hold_until && !p->hold_reported &&
        replica_match(p->replica, p->hold_target) >= replica_last_index(p->replica)) {
        p->hold_reported = true;
        p->host->held(p->host_context, p);
    }
    p->running = false;
}

static bool has_work(const struct partition *p) {
    return !p->preserved && mailbox_dirty(p->mailbox);
}

void partition_pump(struct partition *p, usec_t now) {
    size_t dead = p->dead_count - p->dead_told < DEAD_PER_TURN ? p->dead_count - p->dead_told : DEAD_PER_TURN;
    int pumps = 0;
    if (dead)
        tell_dead(p, p->dead + p->dead_told, dead);
    p->dead_told += dead;
    if (p->dead_told == p->dead_count)
        forget_dead(p);
    p->pumped_at = now;
    pass_clocks(p);
    state_limit_pump(p);
    do {
        pass_surroundings(p, now);
        if (has_work(p))
            mailbox_pump(p->mailbox, now, &p->mailbox_effects);
        partition_run(p, now);
    } while (++pumps < PUMPS_PER_TURN && has_work(p));
    saving_pump(p, now);
    rlog_pump(p->log, now);
    p->untidy = mailbox_tidy(p->mailbox);
}

usec_t partition_deadline(const struct partition *p) {
    usec_t a = replica_deadline(p->replica), b = p->preserved ? USEC_NEVER : mailbox_deadline(p->mailbox);
    if (p->dead || p->untidy || rlog_busy(p->log) || has_work(p))
        b = p->pumped_at + 1;
    usec_t repair_at = MAX(rlog_holes_deadline(p->log), p->pumped_at + 1);
    a = MIN(a, repair_at);
    a = saving_deadline(p) < a ? saving_deadline(p) : a;
    return a < b ? a : b;
}

void partition_tick(struct partition *p, usec_t now) {
    replica_tick(p->replica, now, &p->replica_effects);
    if (!p->preserved)
        mailbox_tick(p->mailbox, now, &p->mailbox_effects);
    partition_run(p, now);
}

/* ---- the mailbox as the log's state machine ---- */

/* The result of such a job may not have reached this site. */
static bool is_undone(const struct partition *p, const struct entry *e) {
    return e->epoch < p->promotion.epoch && e->index > p->promotion.safe &&
           (e->type == ENTRY_SETTLE || e->type == ENTRY_DEAD_LETTER_DONE) &&
           !MUTATED(settlements_applied_early);
}

static bool begins_generation(const struct partition *p, const struct entry *e) {
    return p->promotion.epoch && replica_promoting(p->replica) && e->epoch >= p->promotion.epoch &&
           replica_epoch_at(p->replica, e->index - 1) < p->promotion.epoch;
}

static void apply(void *owner, const struct entry *entry, usec_t now) {
    struct partition *p = owner;
    uint32_t level = mailbox_entry_level(entry);
    if (level > p->level)
        p->host->too_old(p->host_context, p, entry->index, level);
    FAULT_DELAY(entry->type == ENTRY_SUBSCRIBE, p->name);
    if (begins_generation(p, entry))
        mailbox_promote(p->mailbox, p->promotion.epoch, p->promotion.generation);
    if (is_undone(p, entry))
        mailbox_skip(p->mailbox, entry->index);
    else
        mailbox_apply(p->mailbox, entry, now, &p->mailbox_effects);
    saving_apply(p, entry, now);
}

static uint64_t *checkpoint(void *owner, struct encoder *e, size_t *live_count) {
    struct partition *p = owner;
    FAULT("checkpoint", p->name);
    mailbox_checkpoint(p->mailbox, e);
    if (p->settings.durability == DURABILITY_NONE)
        return saving_checkpoint(&p->saving, e, live_count);
    return mailbox_live(p->mailbox, live_count);
}

static bool checkpoint_begin(void *owner, struct encoder *e, size_t most) {
    return mailbox_checkpoint_begin(((struct partition *)owner)->mailbox, e, most);
}

static bool checkpoint_step(void *owner, struct encoder *e, size_t most, uint64_t *live, size_t *live_count) {
    struct partition *p = owner;
    FAULT("checkpoint", p->name);
    return mailbox_checkpoint_step(p->mailbox, e, most, live, live_count);
}

static void checkpoint_end(void *owner) {
    mailbox_checkpoint_end(((struct partition *)owner)->mailbox);
}

static void prepare(void *owner, const struct decoder *state, size_t most) {
    struct partition *p = owner;
    if (!state) {
        mailbox_free(p->arriving);
        p->arriving = NULL;
    } else if (mailbox_checkpoint_level(state) <= p->level) {
        p->arriving = p->arriving ? p->arriving : mailbox_of(p);
        mailbox_restore_step(p->arriving, state, most);
    }
}

static bool restore(void *owner, struct decoder *state) {
    struct partition *p = owner;
    uint32_t level = decoder_left(state) ? mailbox_checkpoint_level(state) : LEVEL_FIRST;
    if (level > p->level)
        p->host->too_old(p->host_context, p, 0, level);
    struct mailbox *fresh = p->arriving ? p->arriving : mailbox_of(p);
    p->arriving = NULL;
    if ((decoder_left(state) && !mailbox_restore(fresh, state)) ||
        (p->settings.durability == DURABILITY_NONE && !saving_restore(&p->saving, state))) {
        mailbox_free(fresh);
        return false;
    }
    mailbox_free(p->mailbox);
    p->mailbox = fresh;
    forget_dead(p);
    return true;
}

void partition_serve(struct partition *p, usec_t now) {
    uint64_t gateways[GATEWAYS_MAX];
    struct replica_clock clocks[CLOCKS_MAX];
    int64_t stamp = mailbox_log_time(p->mailbox, steady_clocks(p, clocks), now, now + p->wall_offset);
    mailbox_doubt_log(p->mailbox, replica_accepts_loss(p->replica, 1));
    size_t count = p->host->led(p->host_context, p, p->epoch, gateways, GATEWAYS_MAX);
    p->allowed_until = 0;
    mailbox_lead(p->mailbox, p->epoch, gateways, count, p->failure_timeout, now, stamp, &p->mailbox_effects);
    pass_surroundings(p, now);
    pass_clocks(p);
}

static void on_replica_effect(void *owner, const struct replica_effect *e, usec_t now) {
    struct partition *p = owner;
    if (e->type == REPLICA_ACTIVE && replica_promoting(p->replica)) {
        p->promotion.waits = true;
        p->log->checkpoint_due = p->log->applied;
        return;
    }
    p->host->replica_effect(p->host_context, p, e);
    if (e->type == REPLICA_ACTIVE) {
        p->epoch = e->epoch;
        saving_lead(p, now);
    } else if (e->type == REPLICA_STOPPED) {
        bool served = mailbox_leading(p->mailbox);
        mailbox_unlead(p->mailbox, &p->mailbox_effects);
        saving_stop(&p->saving);
        p->hold_target = 0;
        p->promotion.waits = false;
        if (served)
            p->host->not_leading(p->host_context, p);
    }
}

void partition_finish_promotion(struct partition *p, usec_t now) {
    if (!p->promotion.waits || replica_promoting(p->replica))
        return;
    p->promotion.waits = false;
    on_replica_effect(p, &(struct replica_effect){.type = REPLICA_ACTIVE, .epoch = replica_epoch(p->replica)},
                      now);
}

static void run(void *owner, usec_t now) {
    partition_run(owner, now);
}

static void problem(void *owner, enum rlog_problem problem, uint64_t index) {
    struct partition *p = owner;
    p->host->problem(p->host_context, p, problem, index);
}

static bool needs_log(void *owner) {
    const struct partition *p = owner;
    return backup_pins_need_log(p->mailbox);
}

static bool needs_entry(void *owner, uint64_t index) {
    const struct partition *p = owner;
    if (p->settings.durability == DURABILITY_NONE)
        return index >= p->saving.first && index < p->saving.end;
    return mailbox_batch_live(p->mailbox, index);
}

static bool snapshot_fits(void *owner, uint64_t state_bytes, uint64_t runs_bytes) {
    return state_limit_fits(owner, state_bytes, runs_bytes);
}

static const struct machine machine = {.apply = apply,
                                       .checkpoint = checkpoint,
                                       .begin = checkpoint_begin,
                                       .step = checkpoint_step,
                                       .end = checkpoint_end,
                                       .prepare = prepare,
                                       .restore = restore,
                                       .effect = on_replica_effect,
                                       .run = run,
                                       .needs_log = needs_log,
                                       .needs_entry = needs_entry,
                                       .snapshot_fits = snapshot_fits,
                                       .problem = problem};

/* ---- start and stop ---- */

struct partition *partition_new(const struct partition_options *options) {
    struct partition *p = xcalloc(1, sizeof *p);
    p->id = options->id;
    p->number = options->number;
    name_copy(p->name, options->mailbox);
    p->settings = options->settings;
    p->host = options->host;
    p->host_context = options->host_context;
    p->user = options->user;
    p->level = options->level;
    p->failure_timeout = options->failure_timeout;
    p->contact = options->contact;
    p->delays = options->delays;
    p->step = options->logs->step;
    p->state_limit.copy_bytes = FAULT_STATE_BYTES(REPLICA_STATE_BYTES_MAX);
    p->mailbox = mailbox_of(p);
    p->log =
        rlog_open(options->logs,
                  &(struct rlog_options){.id = options->id,
                                         .machine = &machine,
                                         .owner = p,
                                         .effects = &p->replica_effects,
                                         .synced = options->settings.durability != DURABILITY_WRITTEN,
                                         .check_boot = options->settings.durability == DURABILITY_WRITTEN,
                                         .append_entries = options->append_entries,
                                         .costly_types = COSTLY_ENTRIES,
                                         .only_copy = options->only_copy,
                                         .checkpoint_entries = PARTITION_CHECKPOINT_ENTRIES});
    if (!p->log) {
        mailbox_free(p->mailbox);
        free(p);
        return NULL;
    }
    p->replica = p->log->replica;
    return p;
}

void partition_free(struct partition *p) {
    if (!p)
        return;
    rlog_close(p->log);
    forget_dead(p);
    saving_stop(&p->saving);
    mailbox_free(p->mailbox);
    replica_effects_free(&p->replica_effects);
    mailbox_effects_free(&p->mailbox_effects);
    free(p);
}
