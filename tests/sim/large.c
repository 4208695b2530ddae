// SPDX-License-Identifier: Apache-2.0
/*
 * A large cluster with many partitions, in which two nodes fail, one after the other. Clients use a sample of
 * the partitions, with all checks; the others are idle, as in most large clusters.
 *
 * First a node that leads partitions of the sample loses power, then the node of the leading controller.
 * Measured: the simulated time from the failure until each partition of the node has another leader, and the
 * number of frames. Last, the partitions get a skewed load that shifts, and the controller has to balance it.
 */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "clients.h"
#include "shard/core/core.h"

enum {
    BULK_PARTITIONS = 1000, /* partitions of each idle mailbox */
    BULK_AT_ONCE = 10,      /* mailboxes */
    BULK_REPLICAS = 3,
    MMAP_BYTES = 262144,
    CREATED_US_MAX = 300000000,
    LED_US_MAX = 120000000, /* timeout of the test */
    POLL_US = 5000,
    AWAY_US = 3000000,  /* a failed node returns after this time */
    BEHIND_MAX = 64,    /* a replica that lacks at most so many entries counts as complete */
    QUIET_US = 1000000, /* measures the load of an idle cluster */
    SEGMENT_BYTES = 4194304,
    GATEWAYS = 3,
    CHECKPOINT_ENTRIES = 4096, /* as in the broker */
    LOADED_MAX = 10000,        /* with more partitions, there is no test of balancing */
    LOAD_STEP_US = 250000,
    CALM_US = 10000000, /* longer than the controller takes to notice a load */

    /* limits */
    FAILOVER_US_MAX = 4000000, /* until all partitions have leaders again: detection, seals, leases */
    FRAMES_A_REPLICA_MAX = 12, /* for each replica on the failed node */
    FRAMES_A_PAIR_MAX = 20,    /* for each pair of nodes: some turns report on all partitions at once */
    FRAMES_A_REQUEST_MAX = 4   /* for each of the clients' publishes and settlements */
};

struct measure {
    usec_t from;
    uint64_t frames[FRAME_TYPES], events;
    double cpu;
};

static double cpu_seconds(void) {
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* The longest time that a process needed for one event. A real process would not reply in this time. */
static struct {
    double longest, all;
    usec_t at;
} busy[3];

static void on_event(struct sim *s, struct process *p, struct event *e) {
    double started_at = cpu_seconds();
    e->fire(s, e);
    double took = cpu_seconds() - started_at;
    if (!p)
        return;
    busy[p->kind].all += took;
    if (took > busy[p->kind].longest) {
        busy[p->kind].longest = took;
        busy[p->kind].at = s->now;
    }
}

static struct measure begin(const struct sim *s) {
    struct measure m = {.from = s->now, .events = s->result.events, .cpu = cpu_seconds()};
    memset(busy, 0, sizeof busy);
    memcpy(m.frames, s->frames, sizeof m.frames);
    return m;
}

static void print_measure(const struct sim *s, const struct measure *m) {
    int column = 0;
    for (int t = 0; t < FRAME_TYPES; t++) {
        unsigned long long frames = s->frames[t] - m->frames[t];
        if (frames)
            printf("    %-18s %9llu frames%s", frame_name((uint16_t)t), frames, ++column % 2 ? "" : "\n");
    }
    printf("%s    %.3f s simulated, %llu events, %.1f s of CPU\n", column % 2 ? "\n" : "",
           (double)(s->now - m->from) / USEC_S, (unsigned long long)(s->result.events - m->events),
           cpu_seconds() - m->cpu);
    static const char *const kinds[] = {"controllers", "shards", "gateways"};
    for (int i = 0; i < 3; i++)
        printf("    CPU of %s %.2f s, the longest turn or message %.2f ms (%lld ms after the begin)\n",
               kinds[i], busy[i].all, busy[i].longest * 1e3, (long long)((busy[i].at - m->from) / USEC_MS));
    fflush(stdout);
}

/* ---- leaders ---- */

static const struct metadata *current_metadata(struct sim *s) {
    struct process *p = sim_leading_controller(s);
    return p ? controller_metadata(p) : NULL;
}

/* The shard of the leader in the metadata. Processes are ordered by node. */
static struct process *leader_of(struct sim *s, const struct metadata *m,
                                 const struct metadata_partition *p) {
    int shard = -1;
    const struct metadata_node *n = metadata_node_of(m, p->record.leader, &shard);
    CHECK(n && shard >= 0);
    return sim_shard(s, (int)n->id - 1, shard);
}

static bool has_leader(struct sim *s, const struct metadata *m, uint64_t id) {
    const struct metadata_partition *p = metadata_partition(m, id);
    struct process *at = p ? leader_of(s, m, p) : NULL;
    struct partition *copy = at && at->up ? shard_partition(at, id) : NULL;
    return copy && mailbox_leading(copy->mailbox) && replica_epoch(copy->replica) == p->record.epoch;
}

/* ---- setup ---- */

struct large_world {
    struct sim *s;
    const struct large *o;
    uint64_t total; /* number of partitions in the sample and of idle ones */
    bool good;
};

static void draw(struct large_world *w) {
    struct sim *s = w->s;
    struct swarm *x = &s->swarm;
    swarm_big(x);
    s->on_event = on_event;
    s->segment_bytes = SEGMENT_BYTES;
    s->checkpoint_entries = CHECKPOINT_ENTRIES;
    s->failure_timeout = 600 * USEC_MS;
    s->rebuild_grace = 30 * USEC_S;
    x->cool = 1300 * USEC_MS; /* loads are noticed after 5 s */
    x->delay_min = 100;
    x->delay_max = 600;
    x->sync_min = 300;
    x->sync_max = 3000;
    x->replicated = true; /* a single replica would wait for its node */
    s->faults_over = true; /* no faults except the two failures */
    world_make(s, w->o->nodes, 1, w->o->partitions + SIM_PARTITIONS_MAX);
    s->gateways_count = GATEWAYS; /* few, since each one knows all partitions */
    sim_add_nodes(s);
    clients_make(s);
}

static uint64_t sample_size(const struct sim *s) {
    uint64_t n = 0;
    for (int i = 0; i < s->clients->boxes_count; i++)
        n += s->clients->boxes[i].settings.partitions;
    return n;
}

static bool sample_exists(struct sim *s) {
    for (int i = 0; i < s->clients->boxes_count; i++)
        if (!s->clients->boxes[i].created)
            return false;
    return true;
}

static void check_timeout(struct sim *s, usec_t started_at, usec_t limit, const char *text) {
    if (s->now - started_at > limit)
        sim_violation(s, "live", "%s after %d s", text, (int)(limit / USEC_S));
}

static void request_bulk(struct sim *s, uint64_t number, uint32_t partitions) {
    struct process *p = sim_leading_controller(s);
    struct command command = {.type = COMMAND_MAILBOX_CREATE};
    if (!p)
        return;
    snprintf(command.mailbox_create.name, sizeof command.mailbox_create.name, "bulk%llu",
             (unsigned long long)number);
    settings_default(&command.mailbox_create.settings);
    command.mailbox_create.settings.partitions = partitions;
    command.mailbox_create.settings.replicas = BULK_REPLICAS;
    controller_request(p, &command);
    free(command.mailbox_create.placing);
}

static bool partitions_exist(struct sim *s, uint64_t partitions) {
    const struct metadata *m = current_metadata(s);
    return m && metadata_partitions_count(m) >= partitions;
}

static void wait_for_leaders(struct large_world *w, uint64_t from, uint64_t to) {
    struct sim *s = w->s;
    usec_t started_at = s->now;
    for (uint64_t id = from; id <= to;) {
        const struct metadata *m = current_metadata(s);
        while (m && id <= to && has_leader(s, m, id))
            id++;
        if (id <= to)
            sim_until(s, s->now + POLL_US);
        check_timeout(s, started_at, CREATED_US_MAX, "partitions are not led");
    }
}

/* Creates one mailbox after the other, and repeats lost requests. */
static void make_bulk(struct large_world *w) {
    struct sim *s = w->s;
    uint64_t created = sample_size(s), number = 0;
    while (created < w->total) {
        uint64_t left = w->total - created;
        uint32_t n = left < BULK_PARTITIONS ? (uint32_t)left : BULK_PARTITIONS;
        usec_t started_at = s->now, requested_at = s->now - USEC_S;
        while (!partitions_exist(s, created + n)) {
            if (s->now - requested_at >= USEC_S) {
                request_bulk(s, number, n);
                requested_at = s->now;
            }
            sim_until(s, s->now + POLL_US);
            check_timeout(s, started_at, 30 * USEC_S, "a mailbox does not exist yet");
        }
        created += n;
        if (++number % BULK_AT_ONCE == 0)
            wait_for_leaders(w, 1, created);
    }
}

static void create_mailboxes(struct large_world *w) {
    struct sim *s = w->s;
    struct measure m = begin(s);
    sim_begin(s);
    printf("formed\n");
    print_measure(s, &m);
    m = begin(s);
    clients_start(s);
    while (!sample_exists(s)) {
        sim_until(s, s->now + POLL_US);
        check_timeout(s, m.from, CREATED_US_MAX, "the sample does not exist yet");
    }
    w->total = sample_size(s) + w->o->partitions;
    make_bulk(w);
    wait_for_leaders(w, 1, w->total);
    printf("%llu partitions created, all with leaders\n", (unsigned long long)w->total);
    print_measure(s, &m);
    sim_until(s, s->now + 2 * QUIET_US);
    m = begin(s);
    sim_until(s, s->now + QUIET_US);
    printf("a quiet second\n");
    print_measure(s, &m);
}

/* ---- node failures ---- */

struct victim {
    int node;
    uint64_t *led; /* the partitions that it led */
    size_t led_count, held;
};

static struct victim victim_of(struct large_world *w, int node) {
    struct sim *s = w->s;
    const struct metadata *m = current_metadata(s);
    member_t member = sim_shard(s, node, 0)->self;
    struct victim v = {.node = node, .led = xcalloc(w->total, sizeof *v.led)};
    for (const struct metadata_partition *p = metadata_partition_next(m, 0); p;
         p = metadata_partition_next(m, p->id)) {
        v.held += metadata_holds(&p->record, member);
        if (p->record.leader == member)
            v.led[v.led_count++] = p->id;
    }
    return v;
}

/* Removes the partitions that have a leader again. */
static void remove_recovered(struct sim *s, struct victim *v) {
    const struct metadata *m = current_metadata(s);
    size_t kept = 0;
    for (size_t i = 0; m && i < v->led_count; i++)
        if (!has_leader(s, m, v->led[i]))
            v->led[kept++] = v->led[i];
    if (m)
        v->led_count = kept;
}

static void check_limits(struct large_world *w, const struct measure *m, size_t held) {
    struct sim *s = w->s;
    uint64_t frames = 0;
    for (int t = 0; t < FRAME_TYPES; t++) {
        bool periodic = t == FRAME_HEARTBEAT || t == FRAME_HEARTBEAT_REPLY || t == FRAME_PING ||
                        t == FRAME_PONG || t == FRAME_CLOCK || t == FRAME_CONFIRM || t == FRAME_CONFIRM_REPLY ||
                        t == FRAME_SHARD_LOAD || t == FRAME_PARTITION_LOADS;
        bool for_clients = (t >= FRAME_LOOKUP && t <= FRAME_RESPONSE) ||
                           (t >= FRAME_SHARD_PUBLISH && t != FRAME_LED && t != FRAME_NOT_LEADING &&
                            t != FRAME_ATTACH_DONE && t != FRAME_MAP);
        if (!periodic && !for_clients)
            frames += s->frames[t] - m->frames[t];
    }
    uint64_t requests = s->frames[FRAME_PUBLISH] + s->frames[FRAME_SETTLE] - m->frames[FRAME_PUBLISH] -
                        m->frames[FRAME_SETTLE];
    uint64_t most = FRAMES_A_REPLICA_MAX * held + FRAMES_A_REQUEST_MAX * requests +
                    FRAMES_A_PAIR_MAX * (uint64_t)s->nodes_count * (uint64_t)s->nodes_count;
    printf("    %llu frames besides heartbeats and the clients' own, at most %llu; %d ms at most\n",
           (unsigned long long)frames, (unsigned long long)most, FAILOVER_US_MAX / 1000);
    if (s->now - m->from > FAILOVER_US_MAX || frames > most) {
        printf("    LIMIT EXCEEDED\n");
        w->good = false;
    }
}

/* True if all replicas of the process have all entries that their leaders have committed. */
static bool all_complete(struct sim *s, struct process *at) {
    const struct metadata *m = current_metadata(s);
    if (!m || !at->up)
        return false;
    for (const struct metadata_partition *p = metadata_partition_next(m, 0); p;
         p = metadata_partition_next(m, p->id)) {
        if (!metadata_holds(&p->record, at->self))
            continue;
        struct partition *copy = shard_partition(at, p->id);
        struct partition *leader = shard_partition(leader_of(s, m, p), p->id);
        if (!copy || !leader || replica_applied(copy->replica) + BEHIND_MAX < replica_commit(leader->replica))
            return false;
    }
    return true;
}

static void fail_over(struct large_world *w, int node, const char *which) {
    struct sim *s = w->s;
    struct victim v = victim_of(w, node);
    size_t all = v.led_count;
    struct measure m = begin(s);
    usec_t first = 0, half = 0;
    printf("%s, %s, loses its power: it led %zu partitions and held %zu replicas\n", s->nodes[node].name,
           which, v.led_count, v.held);
    uint64_t receipted = s->result.receipted;
    node_power_off(s, node, AWAY_US);
    while (v.led_count) {
        sim_until(s, s->now + POLL_US);
        remove_recovered(s, &v);
        first = !first && v.led_count < all ? s->now : first;
        half = !half && v.led_count <= all / 2 ? s->now : half;
        check_timeout(s, m.from, LED_US_MAX, "partitions are without a leader");
    }
    printf("    led again: the first after %lld ms, half after %lld ms, all after %lld ms; %llu receipts "
           "meanwhile\n",
           (long long)(first - m.from) / USEC_MS, (long long)(half - m.from) / USEC_MS,
           (long long)(s->now - m.from) / USEC_MS, (unsigned long long)(s->result.receipted - receipted));
    print_measure(s, &m);
    check_limits(w, &m, v.held);
    free(v.led);
    usec_t died_at = m.from;
    m = begin(s);
    /* the node returns well before its replicas are rebuilt elsewhere */
    while (s->now < died_at + AWAY_US + USEC_S || !all_complete(s, sim_shard(s, node, 0))) {
        sim_until(s, s->now + 20 * USEC_MS);
        check_timeout(s, died_at, LED_US_MAX, "replicas of the returned node are not complete");
    }
    printf("it is back %lld ms after its death, and all its replicas are complete\n",
           (long long)(s->now - died_at) / USEC_MS);
    print_measure(s, &m);
}

/* The node that leads most partitions of the sample, except the leading controller's node. */
static int busiest_node(struct large_world *w) {
    struct sim *s = w->s;
    const struct metadata *m = current_metadata(s);
    int *leads = xcalloc((size_t)s->nodes_count, sizeof *leads), best = -1;
    for (uint64_t id = 1; id <= sample_size(s); id++)
        leads[leader_of(s, m, metadata_partition(m, id))->node]++;
    for (int i = 0; i < s->nodes_count; i++)
        if (i != sim_leading_controller(s)->node && (best < 0 || leads[i] > leads[best]))
            best = i;
    free(leads);
    return best;
}

/* After the two failures, every published message must be delivered. */
static void drain_clients(struct large_world *w) {
    struct sim *s = w->s;
    char reason[200] = "";
    usec_t started_at = s->now;
    struct measure m = begin(s);
    s->publishers_stopped = true;
    while (!clients_done(s, reason, sizeof reason) ||
           !checker_receipted_all_delivered(s, reason, sizeof reason)) {
        sim_until(s, s->now + 100 * USEC_MS);
        if (s->now - started_at > LED_US_MAX)
            sim_violation(s, "live", "not recovered: %s", reason);
    }
    checker_dead_letters(s);
    printf("publishers stop: all that was published has been delivered and settled\n");
    print_measure(s, &m);
}

/* ---- load ---- */

/* Work per second by partition id: 1 / (rank + flatness). The leaders of three nodes get the first ranks. */
static uint64_t *draw_loads(struct large_world *w, uint64_t flatness) {
    struct sim *s = w->s;
    const struct metadata *m = current_metadata(s);
    uint64_t *loads = xcalloc(w->total + 1, sizeof *loads), rank = 0;
    int first = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    for (int hot = 1; hot >= 0; hot--)
        for (uint64_t id = sample_size(s) + 1; id <= w->total; id++)
            if (((leader_of(s, m, metadata_partition(m, id))->node + first) % s->nodes_count < 3) == hot)
                loads[id] = 200000 / (rank++ + flatness);
    return loads;
}

/* The leaders count the work, with 20 % of noise; messages for it would take hours to simulate. Returns the
 * busiest node's load relative to the best possible, and the sum of all epochs. */
static double add_work(struct large_world *w, const uint64_t *loads, uint64_t *epochs) {
    struct sim *s = w->s;
    const struct metadata *m = current_metadata(s);
    uint64_t *nodes = xcalloc((size_t)s->nodes_count, sizeof *nodes), total = 0, largest = 1, busiest = 0;
    *epochs = 0;
    for (uint64_t id = 1; id <= w->total; id++) {
        const struct metadata_partition *p = metadata_partition(m, id);
        struct process *at = leader_of(s, m, p);
        if (has_leader(s, m, id))
            shard_work_add(shard_partition(at, id)->user,
                           loads[id] * (80 + rng_below(&s->rng, 41)) / 100 * LOAD_STEP_US / USEC_S);
        *epochs += p->record.epoch;
        total += loads[id];
        nodes[at->node] += loads[id];
        largest = loads[id] > largest ? loads[id] : largest;
        busiest = nodes[at->node] > busiest ? nodes[at->node] : busiest;
    }
    free(nodes);
    uint64_t mean = total / (uint64_t)s->nodes_count;
    return (double)busiest / (double)(mean > largest ? mean : largest);
}

static void balance_load(struct large_world *w, uint64_t flatness) {
    struct sim *s = w->s;
    uint64_t *loads = draw_loads(w, flatness), first, epochs;
    usec_t started_at = s->now, moved_at = s->now;
    double before = add_work(w, loads, &first), after = before;
    for (epochs = first; s->now - moved_at < CALM_US;) {
        uint64_t earlier = epochs;
        sim_until(s, s->now + LOAD_STEP_US);
        after = add_work(w, loads, &epochs);
        moved_at = epochs != earlier ? s->now : moved_at;
        check_timeout(s, started_at, LED_US_MAX, "a steady load still causes moves");
    }
    printf("the load shifts: the busiest node has %.2f times its share; %.2f after %llu moves in %.1f s\n",
           before, after, (unsigned long long)(epochs - first), (double)(moved_at - started_at) / USEC_S);
    if (after > 1.2) {
        printf("    LIMIT EXCEEDED\n");
        w->good = false;
    }
    free(loads);
}

bool large_run(const struct large *o, struct sim_result *out) {
    mallopt(M_MMAP_THRESHOLD, MMAP_BYTES); /* zeros of new files then need no memory */
    struct large_world w = {.s = sim_new(o->seed, o->trace, out), .o = o, .good = true};
    struct sim *s = w.s;
    draw(&w);
    printf("%d nodes, %llu partitions and a sample of %llu in use, seed %llu\n", o->nodes,
           (unsigned long long)o->partitions, (unsigned long long)sample_size(s),
           (unsigned long long)o->seed);
    create_mailboxes(&w);
    fail_over(&w, busiest_node(&w), "that leads most of the sample");
    sim_until(s, s->now + 2 * USEC_S);
    wait_for_leaders(&w, 1, w.total);
    fail_over(&w, sim_leading_controller(s)->node, "the leading controller's");
    drain_clients(&w);
    for (int i = 0; i < 2 && o->partitions <= LOADED_MAX; i++)
        balance_load(&w, i ? 40 : 4);
    struct rusage r;
    getrusage(RUSAGE_SELF, &r);
    printf("trace %016llx\n%.1f s simulated, %llu events, %llu messages receipted; %.1f s of CPU, %ld MiB\n",
           (unsigned long long)s->result.trace, (double)s->now / USEC_S, (unsigned long long)s->result.events,
           (unsigned long long)s->result.receipted, cpu_seconds(), r.ru_maxrss / 1024);
    fflush(stdout);
    sim_end(s);
    return w.good;
}
