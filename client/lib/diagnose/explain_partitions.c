// SPDX-License-Identifier: Apache-2.0
/* The findings of mr_mailbox_explain() about partitions: their nodes, disks and replicas. */
#include <inttypes.h>
#include <sys/param.h>

#include "base/units.h"
#include "client/lib/diagnose/explain.h"
#include "client/lib/diagnose/holders.h"
#include "model/status/states.h"
#include "wire/vhost_memory.h"

static bool all_nodes_alive(const struct explain *x, const struct partition_status *p) {
    size_t alive = 0;
    for (size_t i = 0; x->cluster && i < x->cluster->nodes_count; i++) {
        const mr_node_info *n = x->cluster->nodes[i];
        for (size_t k = 0; k < p->copies_count; k++)
            alive += strcmp(n->name, p->copies[k]->node) == 0 && state_is(n->state, STATE_ALIVE);
    }
    return alive == p->copies_count;
}

/* Returns the node whose replica has to catch up before anything commits, or NULL. */
static const char *awaited_node(const struct partition_status *p) {
    for (size_t i = 0; i < p->copies_count; i++)
        if (p->copies[i]->awaited)
            return p->copies[i]->node;
    return NULL;
}

/* Such a leader cannot complete a copy. */
static bool leader_is_damaged(const struct partition_status *p) {
    for (size_t i = 0; i < p->copies_count; i++)
        if (strcmp(p->copies[i]->node, p->leader) == 0)
            return state_is(p->copies[i]->state, STATE_DAMAGED);
    return false;
}

static const char *first_in_state(const struct partition_status *p, enum state state) {
    for (size_t i = 0; i < p->copies_count; i++)
        if (state_is(p->copies[i]->state, state))
            return p->copies[i]->node;
    return NULL;
}

static const char *code_of(const struct explain *x, const struct partition_status *p) {
    if (state_is(p->state, STATE_NO_MAJORITY) && first_in_state(p, STATE_STOPPED))
        return p->state;
    if (awaited_node(p) && !leader_is_damaged(p))
        return state_word(STATE_NO_PROGRESS);
    /* No data is lost and no node has to be started: the leader only does not reach the others. */
    if (state_is(p->state, STATE_NO_MAJORITY) && state_is(p->reason, STATE_NO_PROGRESS) &&
        all_nodes_alive(x, p))
        return p->reason;
    if (state_row(state_parse(p->state))->kind == STATE_KIND_OUTAGE)
        return p->state;
    if (state_is(p->state, STATE_OK) && p->reason[0])
        return p->reason; /* also from a leader that cannot commit a change of subscriptions */
    return p->no_reply ? state_word(STATE_NO_LEADER) : p->reason;
}

static void list_copies(const struct partition_status *p, bool usable, char text[TEXT_BYTES]) {
    for (size_t i = 0; i < p->copies_count; i++) {
        const struct copy_status *c = p->copies[i];
        if (usable != state_is(c->state, STATE_UNREACHABLE))
            append(text, "%s%s", text[0] ? ", " : "", c->node[0] ? c->node : "a disk that was replaced");
    }
}

/* Returns the partition's replica number `i` if it waits for room. The standby copy follows the others. */
static const struct copy_status *waiting_copy(const struct partition_status *p, size_t i) {
    const struct copy_status *copy = i < p->copies_count ? p->copies[i] : p->standby;
    return copy && copy->waits ? copy : NULL;
}

/* The controller compares the copies, by the rule with which it would refuse a recovery. */
static const char *best_copy(struct explain *x, const struct partition_status *p) {
    const char *advice = "That command compares the copies";
    Mr__MailboxName what = MR__MAILBOX_NAME__INIT;
    Mr__Response *m;
    what.name = (char *)x->mailbox->name;
    if (call_run(x->client, MR__REQUEST__WHAT_MAILBOX_COMPARE, &what, x->timeout_ms, &m, NULL) != MR_OK)
        return "This node could not compare the copies";
    for (size_t i = 0; i < m->n_compared; i++) {
        const char *best = m->compared[i]->best;
        if (m->compared[i]->partition == p->partition)
            advice = best[0] ? fmt(x, "The node to continue with is %s", best)
                             : "No running replica is known to have the data";
    }
    mr__response__free_unpacked(m, NULL);
    return advice;
}

static const char *recover(struct explain *x, const struct partition_status *p, const char *first) {
    size_t nodes = 0;
    /* The others may be serving the mailbox: only a node in the majority can tell that data is lost. */
    if (!x->cluster || x->cluster->cut_off)
        return fmt(x, "This node may be cut off: start the nodes that are down, or ask another node. %s",
                   first);
    for (size_t i = 0; i < p->copies_count; i++)
        nodes += p->copies[i]->node[0] != 0;
    if (p->copies_count && !nodes)
        return "The disks with its data were replaced. If a volume is missing, mount it and restart its "
               "node. "
               "Otherwise the data is lost: create another mailbox, and fill it from a backup";
    return fmt(x, "%s. If the data is lost for good, read 'mailroom mailbox recover --help'. %s", first,
               best_copy(x, p));
}

/* Returns false if no node has a copy in this state. */
static bool list_nodes(const struct partition_status *p, const char *state, const char *between,
                       char text[TEXT_BYTES]) {
    for (size_t i = 0; i < p->copies_count; i++)
        if (strcmp(p->copies[i]->state, state) == 0 && p->copies[i]->node[0])
            append(text, "%s%s", text[0] ? between : "", p->copies[i]->node);
    return text[0] != 0;
}

static const char *before_accepting_loss(struct explain *x, const struct partition_status *p) {
    char down[TEXT_BYTES] = "";
    if (list_nodes(p, state_word(STATE_UNREACHABLE), " or ", down))
        return fmt(x, "Start node %s, which is down and may still have the data", down);
    return "Check the disks, because read errors may pass";
}

/* Whether a partition with durability written has a majority but no leader, while a replica is unreachable.
 * An election then lasts only if a running replica cannot vouch for its log. Lists the missing nodes in
 * `down`. */
static bool awaits_complete_log(const struct explain *x, const struct partition_status *p,
                                char down[TEXT_BYTES]) {
    if (x->mailbox->settings->durability != MR_WRITTEN)
        return false;
    if (x->cluster && x->cluster->cut_off)
        return false;
    if (!state_is(p->state, STATE_ELECTING) && !state_is(p->state, STATE_DAMAGED))
        return false;
    return list_nodes(p, state_word(STATE_UNREACHABLE), " or ", down);
}

/* Adds to the text of a shortage who has caused it. */
static const char *with_holders(struct explain *x, const char *code, const char *text) {
    const char *const codes[] = {[SHORT_OF_MEMORY] = state_word(STATE_MEMORY_FULL),
                                 [SHORT_OF_DISK] = state_word(STATE_DISK_FULL),
                                 [SHORT_IN_VHOST] = state_word(STATE_VHOST_FULL),
                                 NULL};
    int shortage = choice_parse(code, codes);
    Mr__StatsGet all = MR__STATS_GET__INIT;
    Mr__Response *stats;
    if (shortage < 0 ||
        call_run(x->client, MR__REQUEST__WHAT_STATS, &all, x->timeout_ms, &stats, NULL) != MR_OK)
        return text;
    const char *holders = holders_text(x->info, stats, (enum shortage)shortage, x->mailbox->name);
    mr__response__free_unpacked(stats, NULL);
    return holders ? fmt(x, "%s. Of what you may see, %s", text, holders) : text;
}

static void name_partitions(const struct partition_status *first, uint32_t count, char out[64]) {
    snprintf(out, 64, count > 1 ? "partition %u and %u more" : "partition %u", first->partition, count - 1);
}

static bool has_warning(const struct explain *x, const char *kind, const char *node) {
    for (size_t i = 0; x->cluster && i < x->cluster->warnings_count; i++) {
        const mr_warning *w = x->cluster->warnings[i];
        if (strcmp(w->kind, kind) == 0 && strcmp(w->subject, node) == 0)
            return true;
    }
    return false;
}

/* Names the host whose memory causes the finding. False: memory is not the cause, or the reply names no host.
 */
static bool explain_backlog(struct explain *x, const char *code, const struct partition_status *p,
                            uint32_t count) {
    const Mr__MailboxShow *reply = info_response(x->mailbox)->mailbox_show;
    const char *node = p->leader;
    char which[64], holds[VHOST_MEMORY_TEXT_BYTES];
    if (!state_is(code, STATE_VHOST_FULL) && !state_is(code, STATE_MEMORY_FULL))
        return false;
    if (p->partition >= reply->n_partitions || !reply->partitions[p->partition]->shortage)
        return false;
    const Mr__PartitionShow *shown = reply->partitions[p->partition];
    for (size_t i = 0; i < shown->n_copies; i++)
        if (shown->copies[i]->member == shown->shortage->member)
            node = shown->copies[i]->node;
    name_partitions(p, count, which);
    const char *text = fmt(x, "%s: %s: %s", which, verdict_of_partitions(code).summary,
                           vhost_memory_text(shown->shortage, node, holds));
    const char *advice = vhost_memory_advice(shown->shortage);
    if (has_warning(x, "memory-filling", node))
        advice = fmt(x, "First read the warning of 'mailroom cluster status'. %s", advice);
    add_finding(x, code, with_holders(x, state_word(STATE_MEMORY_FULL), text), advice,
                &(struct sum){.name = "", .partition = p->partition, .partitions = count});
    return true;
}

static bool has_lost_folder(const struct explain *x, const char *node) {
    return has_warning(x, state_word(STATE_FOLDER_GONE), node);
}

/* Lists the nodes whose lost folders cause the finding. False: there is none. */
static bool list_lost_folders(const struct explain *x, const char *code, const struct partition_status *p,
                              char text[TEXT_BYTES]) {
    bool is_stalled = state_is(code, STATE_DISK_STALLED) && has_lost_folder(x, p->leader);
    if (!is_stalled && !state_is(code, STATE_NO_PROGRESS) && !state_is(code, STATE_NO_LEADER))
        return false;
    for (size_t i = 0; i < p->copies_count; i++)
        if (has_lost_folder(x, p->copies[i]->node))
            append(text, "%s%s", text[0] ? " and " : "", p->copies[i]->node);
    return text[0] != 0;
}

/* The leader of a quarantined partition may be a node that has never crashed. */
static const char *crashed_node(const struct partition_status *p) {
    for (size_t i = 0; i < p->copies_count; i++)
        if (p->copies[i]->crashed)
            return p->copies[i]->node;
    return p->copies_count == 1 ? p->copies[0]->node : "NODE";
}

static const char *describe_stopped(struct explain *x, const struct partition_status *p, const char *which) {
    char stopped[TEXT_BYTES] = "", lost[TEXT_BYTES] = "";
    list_nodes(p, state_word(STATE_STOPPED), " and ", stopped);
    list_copies(p, false, lost);
    return fmt(x, "%s: no majority while its replica on node %s is stopped after crashes%s%s", which, stopped,
               lost[0] ? "; unreachable: " : "", lost);
}

static const char *advise_on_stopped(struct explain *x, const char *node) {
    return fmt(x,
               "See the crashes with 'mailroom node deaths %s', and check that machine. The replica is tried "
               "again after a pause, or at once with 'mailroom mailbox release %s'",
               info_arguments(x->info, node, ""), info_arguments(x->info, x->mailbox->name, ""));
}

static const char *describe_full(struct explain *x, const char *which, uint32_t count) {
    const char *text = state_row(STATE_MAILBOX_FULL)->summary;
    if (count != x->mailbox->partitions_count)
        text = "full. Messages without a key or id go to others if they can; those that a key or id sends "
               "here are refused, and dead letters wait";
    bool has_reserve = internal_in_force(x->mailbox->declared).key_limit;
    return fmt(x, "%s: %s%s", which, text,
               has_reserve ? ". Only keys with short queues get the last tenth of the limit" : "");
}

static void explain_partitions(struct explain *x, const char *code, const struct partition_status *p,
                               uint32_t count) {
    const mr_settings *s = x->mailbox->settings;
    const char *name = x->mailbox->name, *text, *advice;
    const char *node = p->leader[0] ? p->leader : p->copies_count ? p->copies[0]->node : "NODE";
    char lost[TEXT_BYTES] = "", nodes[TEXT_BYTES] = "", which[64];
    name_partitions(p, count, which);
    const mr_verdict plain = verdict_of_partitions(code);
    advice = plain.advice;
    if (state_is(code, STATE_QUARANTINED)) {
        text = fmt(x, "%s: stopped after crashing its process repeatedly", which);
        advice = fmt(x,
                     "See the crashes with 'mailroom node deaths %s', then restart it with 'mailroom mailbox "
                     "release %s'",
                     info_arguments(x->info, crashed_node(p), ""), info_arguments(x->info, name, ""));
    } else if (state_is(code, STATE_NO_MAJORITY) && first_in_state(p, STATE_STOPPED)) {
        text = describe_stopped(x, p, which);
        advice = advise_on_stopped(x, first_in_state(p, STATE_STOPPED));
    } else if (list_lost_folders(x, code, p, nodes)) {
        text = fmt(x, "%s: the data folder of node %s is gone or emptied", which, nodes);
        advice = "Put the folder back, or make a backup before the node stops: its open files may be the "
                 "only copy";
    } else if (p->unreadable.text) {
        text = fmt(x, "%s: damaged; no running replica can read %s", which, p->unreadable.text);
        advice = fmt(
            x, "%s. To give up only these messages, read 'mailroom mailbox recover --help', and name node %s",
            before_accepting_loss(x, p), node);
    } else if (state_is(code, STATE_NO_PROGRESS) && awaited_node(p)) {
        text =
            fmt(x, "%s: has no majority until its replica on node %s has caught up", which, awaited_node(p));
        advice = "Wait for that copy, or start the nodes that are down";
    } else if (state_is(code, STATE_NO_MAJORITY)) {
        list_copies(p, false, lost);
        text = fmt(x, "%s: no majority of the replicas; unreachable: %s", which, lost);
        advice = recover(x, p, "Start these nodes again");
    } else if (awaits_complete_log(x, p, lost)) {
        text =
            fmt(x,
                "%s: waits for node %s, which is down. It may have confirmed messages that a running replica "
                "has lost in a power failure or through a fault of its disk",
                which, lost);
        advice = fmt(x, "Start node %s. If it is lost for good, read 'mailroom mailbox recover --help'. %s",
                     lost, best_copy(x, p));
    } else if (state_is(code, STATE_DAMAGED)) {
        bool named = list_nodes(p, state_word(STATE_DAMAGED), " and ", nodes);
        text = fmt(x, "%s: the data on node %s is damaged", which, named ? nodes : node);
        advice = recover(x, p, before_accepting_loss(x, p));
    } else if (state_is(code, STATE_DISK_FULL)) {
        list_copies(p, true, nodes);
        text = fmt(x, "%s: publishes are refused because the disk of %s %s is nearly full", which,
                   strchr(nodes, ',') ? "one of the nodes" : "node", nodes);
    } else if (state_is(code, STATE_MAILBOX_FULL) && internal_is_stream(x->mailbox->declared)) {
        text = full_stream_text(x->info, p->scheduled);
        advice = fmt(x,
                     "Let the consumers catch up, or raise the size in the operator policy '%s' ('mailroom "
                     "policy list')",
                     x->mailbox->declared->operator_policy);
    } else if (state_is(code, STATE_MAILBOX_FULL)) {
        text = describe_full(x, which, count);
        advice = fmt(x, "Let the consumers catch up, or raise the limit with %s",
                     raising(x, s->max_messages ? MR_UPDATE_MAX_MESSAGES : MR_UPDATE_MAX_BYTES));
    } else if (!state_is(code, STATE_NO_LEADER)) {
        text = fmt(x, "%s, led by node %s: %s", which, node, plain.summary);
    } else {
        text = p->leader[0] ? fmt(x, "%s: its leader on node %s does not reply", which, node)
                            : fmt(x, "%s: has no leader, the cluster is choosing one", which);
    }
    add_finding(x, code, with_holders(x, code, text), advice,
                &(struct sum){.name = "", .partition = p->partition, .partitions = count});
}

void explain_all_partitions(struct explain *x) {
    for (enum state state = STATE_UNKNOWN; state > STATE_NONE; state--) { /* the most severe first */
        const struct state_row *row = state_row(state);
        if (row->kind != STATE_KIND_OUTAGE && row->kind != STATE_KIND_REFUSAL)
            continue;
        const struct partition_status *first = NULL;
        uint32_t count = 0;
        for (size_t i = 0; i < x->mailbox->partitions_count; i++) {
            const struct partition_status *p = internal_partition(x->mailbox, i);
            if (!state_is(code_of(x, p), state))
                continue;
            first = first ? first : p;
            count++;
        }
        if (first && !explain_backlog(x, row->word, first, count))
            explain_partitions(x, row->word, first, count);
    }
}

/* The replicas on one node that wait for room. */
struct waiting {
    const struct copy_status *largest;
    struct sum where;
    uint32_t last_partition;
};
enum { WAITING_NODES_MAX = 16 };

static void count_wait(struct waiting *nodes, const struct copy_status *copy, uint32_t partition) {
    for (struct waiting *w = nodes; w < nodes + WAITING_NODES_MAX; w++) {
        if (w->largest && strcmp(w->largest->node, copy->node) != 0)
            continue;
        if (w->largest && w->last_partition == partition)
            return; /* in a switch, the standby copy is also a learner */
        if (!w->largest || copy->lacks_bytes > w->largest->lacks_bytes) {
            w->largest = copy;
            w->where.partition = partition;
        }
        w->where.name = "";
        w->where.partitions++;
        w->last_partition = partition;
        return;
    }
}

static void explain_wait(struct explain *x, const struct waiting *w) {
    const char *node = w->largest->node, *lacks = "memory", *remedy = "Raise limits.memory";
    const char *others = "";
    if (w->largest->lacks_bytes) {
        lacks = fmt(x, "%" PRIu64 " MiB of disk space", (uint64_t)howmany(w->largest->lacks_bytes, MIB));
        remedy = "Free that much space or enlarge the disk";
    }
    if (w->where.partitions > 1)
        others = fmt(x, ", together with the replicas of %u more", w->where.partitions - 1);
    const char *text = fmt(x, "partition %u: its replica on node %s waits for room, and lacks %s%s",
                           w->where.partition, node, lacks, others);
    /* Without a majority, no ack or purge commits. */
    const struct partition_status *p = internal_partition(x->mailbox, w->where.partition);
    uint32_t working = 0;
    for (size_t i = 0; i < p->copies_count; i++) {
        const char *state = p->copies[i]->state;
        working += !waiting_copy(p, i) && (state_is(state, STATE_LEADER) || state_is(state, STATE_FOLLOWER));
    }
    const char *otherwise = working > p->replicas_count / 2
                                ? "store less there: let the consumers catch up, or retain less"
                                : "start the nodes that are down: the partition has no majority without it";
    add_finding(x, "no-room", text,
                fmt(x, "%s on node %s; the replica then continues by itself. Or %s", remedy, node, otherwise),
                &w->where);
}

static void explain_waits(struct explain *x) {
    struct waiting nodes[WAITING_NODES_MAX] = {0};
    for (uint32_t i = 0; i < x->mailbox->partitions_count; i++) {
        const struct partition_status *p = internal_partition(x->mailbox, i);
        for (size_t k = 0; k <= p->copies_count; k++) {
            const struct copy_status *copy = waiting_copy(p, k);
            if (copy)
                count_wait(nodes, copy, i);
        }
    }
    for (size_t i = 0; i < WAITING_NODES_MAX && nodes[i].largest; i++)
        explain_wait(x, &nodes[i]);
}

/* Counts the partitions that have a replica in this state. Returns the node of the first, or NULL. */
static const char *find_replicas(const struct explain *x, enum state state, struct sum *where) {
    const char *first = NULL;
    *where = (struct sum){.name = ""};
    for (uint32_t i = 0; i < x->mailbox->partitions_count; i++) {
        const char *node = first_in_state(internal_partition(x->mailbox, i), state);
        if (node && where->partitions++ == 0) {
            where->partition = i;
            first = node;
        }
    }
    return first;
}

/* True: a replica gets no copy because its partition is too large. */
static bool explain_large_partitions(struct explain *x) {
    const Mr__MailboxShow *reply = info_response(x->mailbox)->mailbox_show;
    struct sum where = {.name = ""};
    char which[64];
    for (uint32_t i = 0; i < reply->n_partitions; i++)
        if (reply->partitions[i]->too_large_to_copy && where.partitions++ == 0)
            where.partition = i;
    if (!where.partitions)
        return false;
    name_partitions(internal_partition(x->mailbox, where.partition), where.partitions, which);
    add_finding(
        x, "too-large-to-copy",
        fmt(x, "%s: a replica gets no copy, because the partition stores too many messages for one", which),
        "Let the consumers catch up, or retain less; the copy then begins by itself. Stop no other node "
        "until it is complete",
        &where);
    return true;
}

void explain_replicas(struct explain *x) {
    struct sum stopped, rebuilt;
    explain_waits(x);
    const char *node = find_replicas(x, STATE_STOPPED, &stopped);
    if (node && !state_is(internal_partition(x->mailbox, stopped.partition)->state, STATE_NO_MAJORITY))
        add_finding(x, "replica-stopped",
                    fmt(x, "partition %u: its replica on node %s is stopped after repeated crashes",
                        stopped.partition, node),
                    advise_on_stopped(x, node), &stopped);
    if (explain_large_partitions(x))
        return;
    const char *learner = find_replicas(x, STATE_LEARNER, &rebuilt);
    if (learner)
        add_finding(
            x, "rebuilding",
            fmt(x, "partition %u: its replica on node %s is still being rebuilt", rebuilt.partition, learner),
            "Stop no other node until it is complete", &rebuilt);
}
