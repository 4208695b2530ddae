// SPDX-License-Identifier: Apache-2.0
/*
 * While the faults last, an operator limits the virtual host of the clients, and lowers that limit. Or
 * another program fills all disks at once. The invariant `housed` counts the letters in the asides' log
 * entries:
 *
 *   a letter neither expires nor is purged, since no seed lasts for its age and nobody purges an aside;
 *   under a limit, the asides keep as many letters as that limit, or as they had before it was lowered;
 *   without a limit, they give way only if their letters can have filled the reserve of a disk, or
 *   a share of memory that leaves almost no room for new letters.
 */
#include "shortages.h"

#include <stdio.h>

#include "asides.h"
#include "check.h"
#include "clients.h"
#include "copies.h"
#include "mailbox/ledger/ledger.h"
#include "model/vhosts.h"
#include "proto/batch_body.h"
#include "shard/process.h"

enum {
    TICK_US = 100000,
    SEEDS_OF_10000 = 2000, /* for each kind of shortage, of those that can have asides */
    REJECTED_OF_10000 = 2500,
    LIMIT_MIN = 4,
    LIMIT_MAX = 30,
    FILES_US_MIN = 500000,
    FILES_US_MAX = 3000000
};

/* ---- the operator and the other program ---- */

static uint64_t limit_at(const struct process *controller) {
    const struct vhost *v = metadata_vhost(controller_metadata(controller), "");
    return v ? v->limits[VHOST_MESSAGES] : VHOST_UNLIMITED;
}

static void request_limit(struct process *controller, uint64_t limit) {
    struct vhost v = vhost_named("/");
    v.limits[VHOST_MESSAGES] = limit;
    struct command c = {.type = COMMAND_VHOST_UPDATE, .vhost = {&v, VHOST_SET_LIMIT << VHOST_MESSAGES}};
    controller_request(controller, &c);
}

static void lower_limit(struct sim *s, struct shortages *t) {
    uint64_t held = t->committed - MIN(t->removed, t->committed);
    uint64_t kept = t->limit ? MIN(t->protected, held) : held;
    t->limit = (uint64_t)sim_between(&t->rng, LIMIT_MIN, t->limit ? (usec_t)t->limit : LIMIT_MAX);
    t->protected = MAX(t->limit, kept);
    sim_trace(s, "the virtual host gets the limit %llu, with %llu letters in its asides",
              (unsigned long long)t->limit, (unsigned long long)held);
    if (held > t->limit)
        sim_count(s, RARE_limit_below_asides);
}

static void on_files_removed(struct sim *s, struct event *e) {
    sim_trace(s, "the other program removes its files from all disks");
    for (int node = 0; node < s->nodes_count; node++)
        for (int i = 0; i < s->shards_per_node; i++)
            mem_disk_limit(sim_shard(s, node, i)->disk, UINT64_MAX / 2);
}

static void fill_disks(struct sim *s, struct shortages *t) {
    uint64_t left = rng_below(&t->rng, 2 * space_reserve(s));
    sim_trace(s, "another program leaves %llu bytes on all disks", (unsigned long long)left);
    for (int node = 0; node < s->nodes_count; node++)
        for (int i = 0; i < s->shards_per_node; i++) {
            struct mem_disk *disk = sim_shard(s, node, i)->disk;
            mem_disk_limit(disk, mem_disk_used(disk) + left);
        }
    sim_at(s, s->now + sim_between(&t->rng, FILES_US_MIN, FILES_US_MAX), on_files_removed);
    t->fills_disks = false;
    t->had_small_disk = true;
    if (t->committed)
        sim_count(s, RARE_disks_filled_beside_asides);
}

static void on_tick(struct sim *s, struct event *e) {
    struct shortages *t = &s->clients->shortages;
    struct process *controller = sim_leading_controller(s);
    sim_at(s, s->now + TICK_US, on_tick);
    if (!s->faults_over && s->now >= t->next_at) {
        t->next_at = s->now + sim_between(&t->rng, TICK_US, s->swarm.faults_duration);
        if (t->limits)
            lower_limit(s, t);
        else if (t->fills_disks)
            fill_disks(s, t);
    }
    uint64_t wanted = t->limit && !s->faults_over ? t->limit : VHOST_UNLIMITED;
    if (controller && limit_at(controller) != wanted)
        request_limit(controller, wanted);
}

/* The other clients of these seeds expect no refusal for a full host. */
static bool has_only_ordinary_clients(const struct sim *s) {
    return s->swarm.theme <= THEME_big && s->swarm.theme != THEME_jobs && !s->support && !s->recurring &&
           !s->swarm.copies;
}

static bool sets_rejects_aside(const struct sim *s, const struct box *b) {
    return asides_take_rejects(s, b) && !dead_letters_wanted(&b->settings);
}

void shortages_start(struct sim *s) {
    struct shortages *t = &s->clients->shortages;
    bool has_aside = false;
    for (int i = 0; i < s->clients->boxes_count; i++)
        has_aside |= sets_rejects_aside(s, clients_box(s, i));
    if (!has_aside || !has_only_ordinary_clients(s))
        return;
    t->rng = (struct rng){s->seed ^ UINT64_C(0x73686f7274)};
    t->limits = sim_chance(&t->rng, SEEDS_OF_10000);
    t->fills_disks = !t->limits && sim_chance(&t->rng, SEEDS_OF_10000);
    t->next_at = s->now + sim_between(&t->rng, 0, s->swarm.faults_duration * 3 / 4);
    if (t->limits || t->fills_disks)
        sim_at(s, s->now, on_tick);
}

bool shortages_want_letter(struct sim *s, const struct box *b) {
    struct shortages *t = &s->clients->shortages;
    bool is_drawn = t->limits || t->fills_disks;
    return is_drawn && !s->faults_over && sets_rejects_aside(s, b) && sim_chance(&t->rng, REJECTED_OF_10000);
}

bool shortages_done(struct sim *s, char *reason, size_t size) {
    const struct process *controller = s->clients->shortages.limit ? sim_leading_controller(s) : NULL;
    if (!controller || limit_at(controller) == VHOST_UNLIMITED)
        return true;
    snprintf(reason, size, "the virtual host still has its limit");
    return false;
}

/* ---- the check ---- */

static uint32_t letters_in(const struct entry *e) {
    struct batch_header h;
    if (e->type != ENTRY_BATCH)
        return 0;
    batch_read_header(body_head(e->body), &h);
    return h.version == BATCH_VERSION_MERGED ? 0 : h.count;
}

void shortages_written(struct process *p, uint64_t partition, const struct entry *e) {
    const struct hosted_partition *h = shard_find(&p->shard->shard, partition);
    if (!p->sim->clients || !h || !h->settings.aside || !letters_in(e))
        return;
    p->sim->clients->shortages.written += letters_in(e);
    p->sim->clients->shortages.written_bytes += e->body->size;
}

/* Two controllers may break a tie between asides in different ways, which costs each a letter. */
void shortages_check_shed(struct sim *s, const struct partition *at, uint64_t letters) {
    struct shortages *t = &s->clients->shortages;
    t->shed += letters;
    t->had_small_disk |= s->result.counts[FAULT_disk_full] || s->result.counts[FAULT_small_disk];
    sim_count(s, RARE_letters_shed);
    bool may_have_filled_disk = t->had_small_disk && t->written_bytes > space_reserve(s);
    uint64_t beyond_limit = t->limit ? saturating_sub(t->written + t->asides - 1, t->protected) : 0;
    if (t->shed > beyond_limit && !may_have_filled_disk && !t->had_small_share)
        sim_violation(s, "housed", "p%d gives way: %llu of %llu letters are shed, although %llu have room",
                      (int)at->id, (unsigned long long)t->shed, (unsigned long long)t->written,
                      (unsigned long long)(t->limit ? t->protected : t->written));
}

void shortages_check_entry(struct sim *s, const struct partition *at, const struct entry *e) {
    struct shortages *t = &s->clients->shortages;
    if (!ledger_of(at)->settings.aside)
        return;
    t->committed += letters_in(e);
    t->asides += letters_in(e) && !ledger_of(at)->next_offset;
    if (e->type != ENTRY_DROP)
        return;
    for (struct entry_ranges r = entry_ranges(e); entry_ranges_next(&r);) {
        t->removed += r.range.end - r.range.first;
        if (r.range.kind == DROP_EXPIRED || r.range.kind == DROP_PURGED)
            sim_violation(s, "housed", "p%d deletes the letter at offset %llu without a reason", (int)at->id,
                          (unsigned long long)r.range.first);
    }
}
