// SPDX-License-Identifier: Apache-2.0
/*
 * Draws the parameters of a seed. Swarm testing (Groce et al. 2012): each seed draws which faults are enabled
 * and how frequent they are, so that rare combinations also occur. Most clusters are small and short with
 * many faults, since most bugs need only a few processes; some are big and long.
 */
#include <string.h>

#include "copies.h"
#include "crashes.h"
#include "fanouts.h"
#include "moves.h"
#include "sites.h"
#include "recurring.h"
#include "support.h"
#include "workers.h"

enum {
    BIG_OF_10000 = 200,       /* seeds of the theme `big` */
    LIKELY = 7000,            /* a kind of fault is enabled in a seed of its theme, of 10000 */
    OTHER_THEMES_DIVISOR = 3, /* in other themes, its probability is divided by this */
    SICK_OF_10000 = 100,      /* such a seed takes as long as eight others */
    SCRIPTED_OF_10000 = 200,  /* seeds with a script */
    JOBS_OF_10000 = 800,      /* more seeds of the theme `jobs`, which has many features */
    SMALL_FACTOR = 6,         /* in small clusters, faults are more frequent by this factor */
    THEMED_FACTOR = 2         /* faults of the theme are more frequent by this factor again */
};

#define IN(name) (1u << THEME_##name)

struct kind {
    enum sim_count fault;
    unsigned of_10000; /* probability in seeds of the themes `mixed` and `big` */
    usec_t low, high;  /* mean time between two faults, in a big cluster */
    unsigned themes;   /* themes in which this fault is likely */
};

static const struct kind kinds[] = {
    {FAULT_kill_shard, 4500, USEC_S, 20 * USEC_S,
     IN(processes) | IN(disks) | IN(segments) | IN(leaders) | IN(sets) | IN(damage)},
    {FAULT_kill_controller, 4000, USEC_S, 20 * USEC_S, IN(processes) | IN(elections) | IN(members)},
    {FAULT_kill_gateway, 3000, 2 * USEC_S, 20 * USEC_S, IN(processes) | IN(clients) | IN(leases)},
    {FAULT_kill_node, 3000, 2 * USEC_S, 20 * USEC_S, IN(processes)},
    {FAULT_power_off, 3500, 2 * USEC_S, 20 * USEC_S, IN(processes) | IN(members) | IN(leaders) | IN(damage)},
    {FAULT_freeze, 3500, USEC_S, 20 * USEC_S, IN(clocks) | IN(elections)},
    {FAULT_link_reset, 3500, 100 * USEC_MS, 10 * USEC_S, IN(network)},
    {FAULT_cut_one_way, 3000, USEC_S, 20 * USEC_S, IN(network) | IN(elections)},
    {FAULT_cut_both, 3000, USEC_S, 20 * USEC_S, IN(network) | IN(elections) | IN(segments)},
    {FAULT_cut_shards, 1500, USEC_S, 20 * USEC_S, IN(leaders) | IN(sets) | IN(damage)},
    {FAULT_cut_orders, 1500, 2 * USEC_S, 20 * USEC_S, IN(leaders) | IN(sets)},
    {FAULT_cut_clients, 1500, 2 * USEC_S, 20 * USEC_S, IN(leaders) | IN(clients)},
    {FAULT_island, 1000, 4 * USEC_S, 12 * USEC_S, IN(leases)},
    {FAULT_kill_leader, 1500, USEC_S, 20 * USEC_S,
     IN(members) | IN(leaders) | IN(sets) | IN(damage) | IN(jobs) | IN(clocks)},
    {FAULT_isolate, 2500, 2 * USEC_S, 20 * USEC_S, IN(elections) | IN(segments) | IN(leaders)},
    {FAULT_split, 2500, 6 * USEC_S, 30 * USEC_S, IN(elections) | IN(network) | IN(members)},
    {FAULT_flap, 2000, 3 * USEC_S, 20 * USEC_S, IN(network)},
    {FAULT_forget, 1500, 12 * USEC_S, 40 * USEC_S, IN(network)},
    {FAULT_slow_disk, 3000, USEC_S, USEC_S, IN(disks)},
    {FAULT_disk_error, 1500, 3 * USEC_S, 20 * USEC_S, IN(disks)},
    {FAULT_disk_full, 1000, 4 * USEC_S, 20 * USEC_S, IN(disks) | IN(segments)},
    {FAULT_bit_flip, 1500, 2 * USEC_S, 10 * USEC_S, IN(disks) | IN(damage)},
    {FAULT_all_copies, 1000, 4 * USEC_S, 16 * USEC_S, IN(damage)},
    {FAULT_bad_sector, 1000, 6 * USEC_S, 20 * USEC_S, IN(disks) | IN(damage)},
    {FAULT_read_errors, 1000, 12 * USEC_S, 40 * USEC_S, IN(disks) | IN(damage)},
    {FAULT_file_deleted, 700, 12 * USEC_S, 40 * USEC_S, IN(damage)},
    {FAULT_wipe, 1500, 5 * USEC_S, 20 * USEC_S, IN(disks) | IN(members)},
    {FAULT_disk_stall, 1000, 10 * USEC_S, 30 * USEC_S, IN(partial)},
    {FAULT_reads_hang, 2000, 6 * USEC_S, 30 * USEC_S, IN(partial) | IN(disks)},
    {FAULT_consumer_unplugged, 1000, 10 * USEC_S, 30 * USEC_S, 0},
    {FAULT_slow_path, 1500, 6 * USEC_S, 30 * USEC_S, IN(partial)},
    {FAULT_memory_full, 1000, 10 * USEC_S, 30 * USEC_S, IN(partial)},
    {FAULT_clock_jump, 2500, USEC_S, 20 * USEC_S, IN(clocks) | IN(jobs)},
    {FAULT_consumer_death, 4000, 500 * USEC_MS, 10 * USEC_S, IN(clients) | IN(leases)},
    {FAULT_consumer_moves, 3000, 500 * USEC_MS, 10 * USEC_S, IN(clients)},
    {FAULT_drain, 2000, 3 * USEC_S, 20 * USEC_S, IN(members) | IN(sets)},
    {FAULT_forming_death, 1000, USEC_S, USEC_S, IN(members) | IN(processes)},
    {FAULT_join, 1000, 4 * USEC_S, 10 * USEC_S, IN(members)},
    {FAULT_remove, 1000, 3 * USEC_S, 10 * USEC_S, IN(members)},
    {FAULT_suspend, 300, 10 * USEC_S, 20 * USEC_S, IN(clocks)},
    {FAULT_mailbox_delete, 1500, 4 * USEC_S, 20 * USEC_S, IN(mailboxes)},
    {FAULT_mailbox_update, 2000, 2 * USEC_S, 10 * USEC_S, IN(mailboxes)},
    {FAULT_purge, 1500, 2 * USEC_S, 10 * USEC_S, IN(mailboxes)},
    {FAULT_subscribe, 2000, 2 * USEC_S, 6 * USEC_S, IN(mailboxes)},
    {FAULT_unsubscribe, 5000, 2 * USEC_S, 10 * USEC_S, IN(mailboxes)},
};

static const char *const themes[] = {
#define X(name) #name,
    SIM_THEMES(X)
#undef X
};

static int forced = -1; /* theme of all seeds; -1: drawn */

bool swarm_force(const char *theme) {
    if (strcmp(theme, "releases") == 0) {
        releases_force();
        return true;
    }
    if (strcmp(theme, "fanouts") == 0) {
        fanouts_force();
        return true;
    }
    if (strcmp(theme, "support") == 0) {
        support_force();
        return true;
    }
    if (strcmp(theme, "recurring") == 0) {
        recurring_force();
        return true;
    }
    if (strcmp(theme, "copies") == 0) {
        copies_force();
        return true;
    }
    for (int i = 0; i < THEMES; i++)
        if (strcmp(theme, themes[i]) == 0)
            forced = i;
    return forced >= 0;
}

const char *swarm_forced(void) {
    return forced < 0 ? "" : themes[forced];
}

const char *swarm_theme(const struct sim *s) {
    return themes[s->swarm.theme];
}

static usec_t between(struct sim *s, usec_t low, usec_t high) {
    return sim_between(&s->rng, low, high);
}

usec_t swarm_rate(struct sim *s, usec_t low, usec_t high) {
    /* uniform on a logarithmic scale */
    usec_t at = low;
    while (at * 2 < high && sim_chance(&s->rng, 6500))
        at *= 2;
    return at + (usec_t)rng_below(&s->rng, (uint64_t)at);
}

static void draw_rates(struct sim *s) {
    struct swarm *w = &s->swarm;
    bool any = w->theme == THEME_mixed || w->theme == THEME_big;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const struct kind *k = &kinds[i];
        bool themed = k->themes & 1u << w->theme;
        unsigned chance = any ? k->of_10000 : themed ? LIKELY : k->of_10000 / OTHER_THEMES_DIVISOR;
        usec_t factor = (w->theme == THEME_big ? 1 : SMALL_FACTOR) * (themed ? THEMED_FACTOR : 1);
        if (sim_chance(&s->rng, chance))
            w->interval[k->fault] = swarm_rate(s, k->low / factor, k->high / factor);
    }
    /* with a generator of its own, so that other seeds do not change */
    struct rng dice = {s->seed * DICE_STRIDE + FAULT_resize};
    if (w->theme <= THEME_big &&
        sim_chance(&dice, w->theme == THEME_sets || w->theme == THEME_members ? 4000 : 1000))
        w->interval[FAULT_resize] = sim_between(&dice, 500 * USEC_MS, 4 * USEC_S);
    if (s->nodes_count < 4) /* three nodes must form the cluster and stay */
        w->interval[FAULT_join] = w->interval[FAULT_remove] = 0;
    if (s->nodes_count < 4) /* one side would be a single node */
        w->interval[FAULT_split] = 0;
    if (w->theme == THEME_leases) {
        /* A leader delivers only to consumers that reconnect, since no settlement gets a reply. */
        w->interval[FAULT_consumer_death] = between(s, 30 * USEC_MS, 150 * USEC_MS);
        w->interval[FAULT_consumer_moves] = 0; /* consumers stay at their gateways */
        w->interval[FAULT_island] = between(s, 500 * USEC_MS, 2 * USEC_S);
        w->faults_duration += 2 * USEC_S;
    }
    if (w->theme == THEME_restores) { /* the only fault that loses data; new nodes would know nothing of it */
        w->interval[FAULT_bit_flip] = w->interval[FAULT_wipe] = w->interval[FAULT_join] =
            w->interval[FAULT_remove] = 0;
        w->interval[FAULT_all_copies] = w->interval[FAULT_bad_sector] = w->interval[FAULT_file_deleted] = 0;
        w->replicated = true; /* an only replica accepts a disk that was set back */
        if (s->nodes_count < 4)
            w->interval[FAULT_drain] = 0;
        w->interval[FAULT_set_back] = between(s, 50 * USEC_MS, 500 * USEC_MS);
        w->interval[FAULT_cut_shards] = between(s, 500 * USEC_MS, 2 * USEC_S);
        w->interval[FAULT_kill_leader] = between(s, 500 * USEC_MS, 2 * USEC_S);
        w->faults_duration += 2 * USEC_S;
    }
    w->spares_no_copy = w->interval[FAULT_all_copies] && sim_chance(&s->rng, 3000);
    if (w->interval[FAULT_bit_flip] || w->interval[FAULT_all_copies] || w->interval[FAULT_read_errors])
        w->reads_cold = sim_chance(&s->rng, 6000);
    w->scrubs = sim_chance(&s->rng, w->theme == THEME_damage || w->theme == THEME_disks ? 5000 : 1500);
    w->prompt_network = sim_chance(&s->rng, 2500);
    w->clocks_differ = sim_chance(&s->rng, 7000);
    if (sim_chance(&s->rng, w->theme == THEME_network || w->theme == THEME_leaders ? LIKELY : 2000)) {
        w->lost = (unsigned)rng_below(&s->rng, 300);
        w->duplicated = (unsigned)rng_below(&s->rng, 300);
        w->delayed = (unsigned)rng_below(&s->rng, 300);
    }
}

/* Latencies of the network and the disks. */
static void draw_speed(struct sim *s) {
    struct swarm *w = &s->swarm;
    w->delay_min = between(s, 30, 500);
    w->delay_max = w->delay_min + between(s, 50, 3000);
    w->slow_percent = sim_chance(&s->rng, 3000) ? 1 + (unsigned)rng_below(&s->rng, 5) : 0;
    w->slow_max = between(s, 5 * USEC_MS, 300 * USEC_MS);
    w->sync_min = between(s, 50, 500);
    w->sync_max = w->sync_min + between(s, 100, 8000);
    /* Slow syncs: crashes lose more entries. */
    if ((w->theme == THEME_leaders || w->theme == THEME_sets) && sim_chance(&s->rng, 4000))
        w->sync_max += between(s, 20 * USEC_MS, 200 * USEC_MS);
}

static void draw_small(struct sim *s) {
    struct swarm *w = &s->swarm;
    bool more = w->theme == THEME_members || w->theme == THEME_sets || sim_chance(&s->rng, 1500);
    s->nodes_count = 3 + (more ? (int)rng_below(&s->rng, 3) : 0);
    s->shards_per_node = sim_chance(&s->rng, 1500) ? 2 : 1;
    s->rebuild_grace = between(s, 300 * USEC_MS, 2 * USEC_S);
    w->faults_duration = swarm_rate(s, 1500 * USEC_MS, 6 * USEC_S);
    w->outage_max = between(s, 800 * USEC_MS, 3 * USEC_S);
    w->cool = between(s, 300 * USEC_MS, 2 * USEC_S);
    w->settle = between(s, 200 * USEC_MS, USEC_S);
    w->boxes_max = 2;
    w->partitions_max = 2;
    w->publishers_more = 1;
    w->publish_min = 15 * USEC_MS;
    w->publish_max = 120 * USEC_MS;
    if (w->theme == THEME_leaders || w->theme == THEME_sets || w->theme == THEME_leases ||
        w->theme == THEME_jobs) {
        w->boxes_max = w->theme == THEME_jobs ? 2 : 1;
        w->publish_min = 8 * USEC_MS;
        w->publish_max = 40 * USEC_MS;
    }
}

void swarm_big(struct swarm *w) {
    w->theme = THEME_big;
    w->outage_max = 8 * USEC_S;
    w->boxes_max = 4;
    w->partitions_max = 4;
    w->publishers_more = 3;
    w->publish_min = 4 * USEC_MS;
    w->publish_max = 80 * USEC_MS;
    w->large_payloads = 500;
}

static void draw_big(struct sim *s) {
    struct swarm *w = &s->swarm;
    swarm_big(w);
    s->nodes_count = 3 + (int)rng_below(&s->rng, 3);
    s->shards_per_node = 1 + (int)rng_below(&s->rng, SIM_SHARDS_MAX);
    s->rebuild_grace = between(s, 2 * USEC_S, 10 * USEC_S);
    w->faults_duration = between(s, 8 * USEC_S, 30 * USEC_S);
}

/* One partition with three replicas, many messages, and no faults except those of the script. */
static void draw_scripted(struct sim *s) {
    struct swarm *w = &s->swarm;
    s->nodes_count = w->theme == THEME_two_sets || w->theme == THEME_stale_record ? 4 : 3;
    s->shards_per_node = 1;
    s->rebuild_grace = 10 * USEC_S;
    w->faults_duration = between(s, 4 * USEC_S, 6 * USEC_S);
    w->boxes_max = w->partitions_max = 1;
    w->publishers_more = 1;
    w->publish_min = 2 * USEC_MS;
    w->publish_max = 15 * USEC_MS;
    w->append_entries = 1;
    w->prompt_network = w->theme != THEME_lasting; /* a script decides when frames arrive */
    if (w->theme == THEME_voter_goes)
        w->faults_duration += 4 * USEC_S;
    if (w->theme == THEME_late_fence) { /* so that there is always a message to deliver */
        w->publish_min = USEC_MS;
        w->publish_max = 4 * USEC_MS;
        w->reads_cold = s->seed % 4 == 2;
    }
}

void swarm_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    *w = (struct swarm){0};
    w->theme = sim_chance(&s->rng, BIG_OF_10000) ? THEME_big : (enum theme)rng_below(&s->rng, THEME_big);
    struct rng own = {s->seed ^ 0x9E6C63D0876A9A47u}; /* so that other seeds do not change */
    if (sim_chance(&own, SCRIPTED_OF_10000))
        w->theme = (enum theme)(THEME_big + 1 + rng_below(&s->rng, THEME_returns - THEME_big - 1));
    else if (sim_chance(&own, SCRIPTED_OF_10000))
        w->theme = THEME_lasting;
    else if (sim_chance(&own, JOBS_OF_10000))
        w->theme = THEME_jobs;
    else if (sim_chance(&own, SCRIPTED_OF_10000))
        w->theme = THEME_returns;
    else if (sim_chance(&own, SICK_OF_10000))
        w->theme = THEME_sick;
    else if (sim_chance(&own, SCRIPTED_OF_10000))
        w->theme = sim_chance(&own, 5000) ? THEME_crashes : THEME_detours;
    else if (sim_chance(&own, SICK_OF_10000))
        w->theme = THEME_twins;
    else if (sim_chance(&own, SICK_OF_10000))
        w->theme = THEME_addresses;
    if (forced >= 0)
        w->theme = (enum theme)forced;
    if (w->theme == THEME_big)
        draw_big(s);
    else
        draw_small(s);
    s->segment_bytes =
        32768u << rng_below(&s->rng, w->theme == THEME_segments || w->theme == THEME_damage ? 1 : 4);
    s->failure_timeout = 600 * USEC_MS;
    w->large_payloads = w->theme == THEME_segments ? 5000 : 500;
    if (w->theme == THEME_leaders || sim_chance(&s->rng, 1000))
        w->append_entries = 1 + rng_below(&s->rng, 3);
    draw_speed(s);
    if (w->theme == THEME_sites)
        sites_draw(s);
    else if (w->theme == THEME_workers)
        workers_draw(s);
    else if (w->theme > THEME_big)
        draw_scripted(s);
    else
        draw_rates(s);
    if (w->theme == THEME_lasting)
        lasting_draw(s);
    else if (w->theme == THEME_sick)
        sick_draw(s);
    else if (w->theme == THEME_catch_up)
        catch_up_draw(s);
    else if (w->theme == THEME_returns)
        returns_draw(s);
    else if (w->theme == THEME_detours)
        detours_draw(s);
    else if (w->theme == THEME_twins)
        twins_draw(s);
    else if (w->theme == THEME_addresses)
        addresses_draw(s);
    else if (w->theme == THEME_leases || w->theme == THEME_late_fence || w->theme == THEME_partial)
        w->timeouts_differ = sim_chance(&s->rng, 4000);
}
