// SPDX-License-Identifier: Apache-2.0
/*
 * Judges whether a majority and a good copy remain. That decides which damage is injected, when the cluster
 * must make progress, and when it may need an operator.
 */
#include <sys/param.h>

#include "check.h"
#include "damage.h"
#include "sites.h"

/* The members of a set that are present, and have their identifiers and promises. */
struct survivors {
    const struct supposed *fault;
    uint64_t partition;
    const struct log *log;
    struct process *members[REPLICA_SET_MAX];
    uint32_t count;
};

static const struct supposed no_fault;

static const struct log *newest_log(struct sim *s, uint64_t partition) {
    const struct log *l;
    for (size_t i = 0; (l = check_lineage(s, partition, i)); i++)
        if (l->record.version && l->record.generation == s->sites->generation)
            return l;
    return check_log(s, partition);
}

static bool is_absent(const struct process *p, const struct supposed *fault) {
    return (fault->absent_nodes >> p->node & 1) || !mem_disk_count(p->disk);
}

/* Hidden damage does no harm until the next start, which only further faults bring. */
static bool may_lose_identifiers(const struct process *p, const struct supposed *fault) {
    if (p == fault->process && (!fault->spot || fault->spot->hides))
        return true;
    return p->has_hidden_damage && (fault->process || !p->up);
}

static struct survivors survivors_of(struct sim *s, uint64_t partition, const struct replica_set *set,
                                     const struct supposed *fault) {
    struct survivors v = {.fault = fault, .partition = partition, .log = newest_log(s, partition)};
    for (uint32_t i = 0; i < set->count; i++) {
        struct process *p = sites_shard_of(s, set->members[i]);
        if (p && !is_absent(p, fault) && !may_lose_identifiers(p, fault) &&
            !inventory_of(p, partition)->damaged)
            v.members[v.count++] = p;
    }
    return v;
}

static bool has_good_copy(const struct survivors *v, struct process *p, uint64_t index, uint64_t epoch) {
    if (!inventory_preserves(p, v->partition, index, epoch))
        return false;
    const struct stored_entry *e = inventory_entry(p, v->partition, index);
    return !e || p != v->fault->process || !inventory_touches(v->fault->spot, &e->at);
}

static bool any_good_copy(const struct survivors *v, uint64_t index, uint64_t epoch) {
    for (uint32_t i = 0; i < v->count; i++)
        if (has_good_copy(v, v->members[i], index, epoch))
            return true;
    return false;
}

static uint64_t committed_epoch(const struct log *l, uint64_t index) {
    return l->slots[index].committed ? l->slots[index].epoch : 0;
}

static uint32_t count_holders(const struct survivors *v, uint64_t index, uint64_t epoch) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < v->count; i++) {
        const struct stored_entry *e = inventory_entry(v->members[i], v->partition, index);
        count += e && e->at.epoch == epoch;
    }
    return count;
}

static bool has_bad_bytes(const struct survivors *v, struct process *p) {
    for (uint64_t index = 1; index <= inventory_of(p, v->partition)->last; index++)
        if (!has_good_copy(v, p, index, 0))
            return true;
    return false;
}

static uint32_t count_deniers(const struct survivors *v, const struct journal_location *at) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < v->count; i++) {
        const struct stored_entry *e = inventory_entry(v->members[i], v->partition, at->index);
        count += (!e || e->at.epoch != at->epoch) && !power_may_lack(v->members[i], v->partition);
    }
    return count;
}

/* Nobody knows whether such an entry is committed, unless a majority shows that it lacks the entry. A seal
 * takes the newest log among those that answer, so two holders of bad copies keep winning in turns. */
static bool has_destroyed_tail(const struct survivors *v, struct process *p, uint32_t majority) {
    for (uint64_t index = v->log->applied + 1; index <= inventory_of(p, v->partition)->last; index++) {
        const struct stored_entry *e = inventory_entry(p, v->partition, index);
        if (!e || any_good_copy(v, index, e->at.epoch))
            continue;
        if (count_deniers(v, &e->at) < majority || count_holders(v, index, e->at.epoch) > 1)
            return true;
    }
    return false;
}

static bool is_whole(const struct survivors *v, struct process *p) {
    uint64_t last = v->log->applied;
    if (last && !has_good_copy(v, p, last, committed_epoch(v->log, last)))
        return false;
    return !has_bad_bytes(v, p);
}

static bool has_whole_replica(const struct survivors *v) {
    for (uint32_t i = 0; i < v->count; i++)
        if (is_whole(v, v->members[i]))
            return true;
    return false;
}

/* After a power loss, a replica with durability written counts only when all members are there. */
static uint32_t count_votes(const struct survivors *v, const struct replica_set *set) {
    uint32_t votes = 0;
    for (uint32_t i = 0; i < v->count; i++)
        votes += v->count == set->count || !power_may_lack(v->members[i], v->partition);
    return votes;
}

static enum remains remains_of_entries(struct sim *s, const struct survivors *v) {
    enum remains result = REMAINS_ENOUGH;
    for (uint64_t index = 1; index <= v->log->applied; index++) {
        uint64_t epoch = committed_epoch(v->log, index);
        if (any_good_copy(v, index, epoch))
            continue;
        bool is_held = count_holders(v, index, epoch);
        if (!is_held && power_may_lose(s, v->partition))
            continue;
        if (!is_held || !v->log->slots[index].is_published)
            return REMAINS_NO_LOG;
        result = REMAINS_NO_BATCH;
    }
    return result;
}

static enum remains remains_in_set(struct sim *s, uint64_t partition, const struct replica_set *set,
                                   const struct supposed *fault) {
    struct survivors v = survivors_of(s, partition, set, fault);
    uint32_t majority = set->count / 2 + 1;
    for (uint32_t i = 0; i < v.count; i++)
        if (has_destroyed_tail(&v, v.members[i], majority))
            return REMAINS_NO_LOG;
    if (count_votes(&v, set) < majority)
        return has_whole_replica(&v) ? REMAINS_NO_MAJORITY : REMAINS_NO_LOG;
    return remains_of_entries(s, &v);
}

static const struct replica_set *holding_set(const struct log *l) {
    return l->record.activating ? &l->record.previous : &l->record.current;
}

enum remains remains_of(struct sim *s, uint64_t partition, const struct supposed *fault) {
    const struct log *l = newest_log(s, partition);
    if (l->deleted || !l->record.version)
        return REMAINS_ENOUGH;
    enum remains result = remains_in_set(s, partition, holding_set(l), fault);
    if (!l->record.activating || result != REMAINS_ENOUGH)
        return result;
    struct survivors next = survivors_of(s, partition, &l->record.current, fault);
    return count_votes(&next, &l->record.current) * 2 > l->record.current.count ? result
                                                                                : REMAINS_NO_MAJORITY;
}

/* `mailbox recover` keeps the copy that lacks the fewest entries. That copy can fetch its holes, but not what
 * its lost checkpoint stood for, so a far shorter log may still have such an entry. */
static bool is_outweighed(struct process *holder, struct process *chosen, uint64_t partition,
                          uint64_t index) {
    if (inventory_entry(chosen, partition, index))
        return false;
    uint64_t preserved = 0;
    for (uint64_t i = 1; i <= inventory_of(chosen, partition)->last; i++)
        preserved += inventory_preserves(chosen, partition, i, 0);
    return inventory_of(holder, partition)->last < preserved;
}

bool remains_lack(struct process *chosen, uint64_t partition, uint64_t index) {
    struct sim *s = chosen->sim;
    struct survivors v = survivors_of(s, partition, &newest_log(s, partition)->recovered_from, &no_fault);
    for (uint32_t i = 0; i < v.count && index <= v.log->applied; i++)
        if (inventory_entry(v.members[i], partition, index) &&
            has_good_copy(&v, v.members[i], index, committed_epoch(v.log, index)) &&
            !is_outweighed(v.members[i], chosen, partition, index))
            return false;
    return true;
}

/* ---- the metadata group ---- */

static bool is_able_voter(struct process *p, const struct supposed *fault) {
    if (p == fault->process || is_absent(p, fault) || p->has_hidden_damage)
        return false;
    if (p->set_back && !(p->up && controller_has_caught_up(p)))
        return false;
    return !p->damaged_at || (p->up && controller_is_whole(p));
}

static bool voters_remain(struct sim *s, const struct replica_set *voters, const struct supposed *fault) {
    uint32_t able = 0;
    for (int node = 0; node < s->nodes_count; node++) {
        struct process *p = sim_controller(s, node);
        able += replica_set_has(voters, p->self) && is_able_voter(p, fault);
    }
    return able * 2 > voters->count && able + 1 >= voters->count; /* five voters may become three */
}

/* A change of the voters holds from the time that it is appended, not only when it is committed. */
static bool metadata_remain(struct sim *s, const struct supposed *fault) {
    const struct process *leader = sim_leading_controller(s);
    if (leader && !voters_remain(s, controller_voters(leader), fault))
        return false;
    return voters_remain(s, &check_log(s, 0)->voters, fault);
}

enum remains remains_of_all(struct sim *s, const struct supposed *fault) {
    if (!s->sites && !metadata_remain(s, fault))
        return REMAINS_NO_LOG;
    enum remains worst = REMAINS_ENOUGH;
    for (uint64_t id = 1; id <= s->partitions_max; id++) {
        enum remains one = remains_of(s, id, fault);
        worst = MAX(worst, one);
    }
    return worst;
}
