// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/progress.h"

#include <string.h>

#include "base/body.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/scrub.h"
#include "model/status/states.h"
#include "shard/core/limits/layer.h"
#include "testing/mutation.h"

static bool is_overdue(const struct shard *s, usec_t since) {
    return s->progress.awake - since >= s->times.stalled;
}

/* Only a probe that fails after the deadline shows that the outage has lasted. */
static bool refuses_reads(struct shard *s) {
    struct progress *g = &s->progress;
    uint64_t before = g->failed_probes;
    g->failed_probes = journal_failed_probes(s->journal);
    if (!g->failed_probes) {
        g->unrefused_at = g->awake;
        return false;
    }
    return is_overdue(s, g->unrefused_at) && (g->stalled || g->failed_probes > before);
}

/* A disk that is slow for every write stays stalled between them. */
static void check_disk(struct shard *s) {
    struct progress *g = &s->progress;
    if (journal_synced(s->journal) >= g->ticket) {
        g->ticket = s->logs.flushed;
        g->ticket_at = g->awake;
    }
    if (!s->logs.reads || s->logs.entries_read != g->entries_read) {
        g->entries_read = s->logs.entries_read;
        g->read_at = g->awake;
    }
    if (refuses_reads(s) || journal_folder_gone(s->journal) || is_overdue(s, g->ticket_at) ||
        is_overdue(s, g->read_at)) {
        g->stalled = true;
        g->overdue_at = g->awake;
    } else if (is_overdue(s, g->overdue_at + PROGRESS_REPORT_US)) {
        g->stalled = false;
    }
}

void progress_frame_moves(struct shard *s, struct peer *p) {
    p->progress.receiving_until = s->progress.awake + 2 * PROGRESS_REPORT_US;
}

/* The sender cannot see how far a large frame has come. The sender's replies to this shard wait behind the
 * frame too. */
static void report_receiving(struct shard *s) {
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        usec_t heard = p->link && link_partial_bytes(p->link->link) ? link_heard(p->link->link) : 0;
        if (p->progress.heard && heard > p->progress.heard) {
            budget_send(s, p, true);
            progress_frame_moves(s, p);
        }
        p->progress.heard = heard;
    }
}

void progress_answered(struct shard *s, struct peer *p, usec_t sent_at) {
    if (sent_at < p->progress.answered || sent_at > shard_now(s))
        return;
    bool is_late = shard_now(s) - sent_at > REPLICA_RETRY_US / 2;
    p->progress.answered = sent_at;
    p->progress.busy_until = is_late ? s->progress.awake + s->times.recent_progress : 0;
}

static bool is_busy(const struct shard *s, const struct peer *p) {
    return p && p->progress.busy_until > s->progress.awake;
}

void progress_postpone_probes(struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    for (uint32_t i = 0; i < set->count + (h->record.standby != 0); i++) {
        const struct peer *p = peers_find(h->shard, i < set->count ? set->members[i] : h->record.standby);
        if (is_busy(h->shard, p))
            replica_peer_busy(h->partition->replica, p->member, p->progress.answered, shard_now(h->shard));
    }
}

/* The peer catches up as fast as the window of its link allows. */
static bool catches_up(const struct hosted_partition *h, const struct peer *p) {
    return p && replica_peer_paced(h->partition->replica, p->member) &&
           shard_now(h->shard) - p->window.moved_at < h->shard->times.recent_progress;
}

static bool majority_receives(const struct hosted_partition *h, const struct replica_set *set) {
    struct shard *s = h->shard;
    uint32_t slow = 0, complete = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = peers_find(s, set->members[i]);
        if (is_busy(s, p) || catches_up(h, p) || (p && p->progress.receiving_until > s->progress.awake))
            slow++;
        else if (set->members[i] == s->self ||
                 replica_match(h->partition->replica, set->members[i]) > h->progress.commit)
            complete++;
    }
    return slow && (slow + complete) * 2 > set->count;
}

/* Without this report, the controller seals a leader that takes long to commit its first entry. */
static void report_slow_start(struct hosted_partition *h) {
    usec_t awake = h->shard->progress.awake;
    if (awake - h->progress.reported_at < CONTROL_LED_US)
        return;
    h->progress.reported_at = awake;
    controllers_report(h, CONTROL_COPYING, replica_epoch(h->partition->replica), 0);
}

static void check_leader(struct hosted_partition *h) {
    struct shard *s = h->shard;
    struct partition_progress *p = &h->progress;
    const struct replica *r = h->partition->replica;
    bool receives = majority_receives(h, &h->record.current) || majority_receives(h, &h->record.previous);
    bool excused = p->epoch != replica_epoch(r) || receives, was_stuck = p->stuck;
    if (receives && !mailbox_leading(h->partition->mailbox))
        report_slow_start(h);
    bool has_moved = p->commit != replica_commit(r) || p->commit == replica_last_index(r);
    if (has_moved)
        p->moved_at = s->progress.awake;
    if (excused || has_moved)
        p->committed_at = s->progress.awake;
    if (excused || p->commit != replica_commit(r) || !lease_in_doubt(h) ||
        replica_lease_until(r, shard_now(s)))
        p->leased_at = s->progress.awake;
    p->epoch = replica_epoch(r);
    p->commit = replica_commit(r);
    p->stuck = is_overdue(s, p->committed_at) || is_overdue(s, p->leased_at + REPLICA_LEASE_US);
    bool report_due = !was_stuck || s->progress.awake - p->reported_at >= PROGRESS_REPORT_US;
    if (p->stuck && report_due && !MUTATED(stuck_not_reported)) {
        p->reported_at = s->progress.awake;
        controllers_report(h, CONTROL_NO_COMMIT, p->epoch, 0);
    }
}

static void check_leaders(struct shard *s) {
    struct progress *g = &s->progress;
    const struct hosted_partition *example = NULL;
    bool known = g->stuck || g->stuck_so_far;
    usec_t until = shard_spent(s) + SHARD_LOOK_US;
    for (bool in_time = true; in_time && g->next < g->watched_count; in_time = shard_spent(s) < until) {
        struct hosted_partition *h = shard_find(s, g->watched[g->next]);
        if (h && leader_has_work(h)) {
            g->next++;
            leases_read(h);
            check_leader(h);
            full_disks_tell_gateways(h);
            g->stuck_so_far += h->progress.stuck;
            example = h->progress.stuck ? h : example;
            continue;
        }
        g->watched[g->next] = g->watched[--g->watched_count];
        if (h)
            h->progress = (struct partition_progress){0};
    }
    if (example && !known && !g->stalled)
        shard_event(
            s, LOG_WARN, EVENT_NO_PROGRESS, example->name,
            "%s/%u%s: the leader on this node gets no timely reply from a majority of the replicas; check "
            "the network between the nodes, and their disks",
            example->name, example->number, g->stuck_so_far > 1 ? " and other partitions" : "");
    if (g->next == g->watched_count) {
        g->stuck = g->stuck_so_far;
        g->next = g->stuck_so_far = 0;
    }
}

void progress_probe(struct shard *s) {
    enum { PROBE_BYTES = 10000 }; /* more than a jumbo frame */
    if (s->progress.probing)
        return;
    struct body *body = body_new(PROBE_BYTES);
    memset(body->data, 0, body->size);
    s->progress.probing = true;
    s->progress.probed_at = s->progress.awake;
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        p->progress.probed = !p->sibling && p->link;
        if (p->progress.probed)
            frame_send_confirm(shard_out(p->link), NEW(confirm, .sent_at = shard_now(s)), &body, 1);
    }
    body_drop(body);
}

static bool probe_failed(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    uint32_t silent = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = peers_find(h->shard, set->members[i]);
        silent += p && p->progress.probed && p->progress.receiving_until <= h->shard->progress.awake;
    }
    return silent * 2 >= set->count;
}

static void check_probe(struct shard *s) {
    const struct hosted_partition *example = NULL;
    if (!s->progress.probing || !is_overdue(s, s->progress.probed_at))
        return;
    s->progress.probing = false;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        if (!h->partition || !replica_leading(h->partition->replica) || !probe_failed(h))
            continue;
        controllers_report(h, CONTROL_NO_COMMIT, replica_epoch(h->partition->replica), 0);
        example = h;
    }
    if (example)
        shard_event(s, LOG_WARN, EVENT_NO_PROGRESS, example->name,
                    "%s/%u: large packets between the leader on this node and its followers are lost; check "
                    "the MTU",
                    example->name, example->number);
}

/* If other nodes have lost their folders too, a hand-over would stop halfway, and no leader could serve a
 * backup. So they get the time to notice. */
static bool awaits_other_folders(struct shard *s) {
    struct progress *g = &s->progress;
    bool is_gone = journal_folder_gone(s->journal);
    if (!is_gone)
        g->had_folder_at = g->awake;
    return is_gone && g->awake - g->had_folder_at < SCRUB_LOOK_US + 2 * SCRUB_AGAIN_US;
}

void progress_check(struct shard *s) {
    struct progress *g = &s->progress;
    usec_t now = shard_now(s), passed = now - g->looked_at;
    bool report = now >= g->report_at, was_stalled = g->stalled;
    g->awake += MIN(passed, PROGRESS_REPORT_US);
    g->looked_at = now;
    if (report) {
        g->report_at = now + PROGRESS_REPORT_US;
        report_receiving(s);
    }
    check_disk(s);
    if (awaits_other_folders(s))
        return;
    if (g->stalled && (report || !was_stalled) && !MUTATED(stuck_not_reported))
        controllers_report_all(s, CONTROL_DISK_STALLED);
    full_nodes_hand_over(s);
    check_leaders(s);
    check_probe(s);
}

void progress_expect_check(struct shard *s, usec_t at) {
    struct progress *g = &s->progress;
    bool disk_waits = g->awake - g->ticket_at >= SERVICE_PATIENCE_US;
    host_delays_look(&g->delays, shard_now(s), at, disk_waits);
}

bool progress_awaits_copy(const struct hosted_partition *h, uint64_t member) {
    const struct replica *r = h->partition->replica;
    if (!h->progress.watched ||
        h->shard->progress.awake - h->progress.moved_at < h->shard->times.recent_progress)
        return false;
    return replica_peer_paced(r, member) && replica_peer_needed(r, member);
}

const char *shard_obstacle(const struct hosted_partition *h) {
    if (full_disks_refuse(h))
        return state_word(STATE_DISK_FULL);
    if (peers_memory_full(h) || budget_history_full(h))
        return state_word(STATE_MEMORY_FULL);
    if (h->shard->progress.stalled && h->settings.durability != DURABILITY_NONE)
        return state_word(STATE_DISK_STALLED);
    bool stands_still = h->progress.stuck;
    for (uint32_t i = 0; i < h->record.current.count; i++)
        stands_still |= progress_awaits_copy(h, h->record.current.members[i]);
    return stands_still ? state_word(STATE_NO_PROGRESS) : NULL;
}
