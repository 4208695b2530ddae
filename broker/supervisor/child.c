// SPDX-License-Identifier: Apache-2.0
#include "supervisor/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/level.h"
#include "base/log.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "supervisor/board.h"
#include "supervisor/control.h"
#include "supervisor/keys.h"
#include "supervisor/ports.h"
#include "supervisor/roles.h"
#include "supervisor/sandbox.h"

enum {
    CHILD_HELLO_WAIT_MS = 10000,
    CHILD_SEND_WAIT_MS = 1000,
    CHILD_SPACE_PAUSE_MS = 100,
    CHILD_POSTPONED_MAX = 4 * TREE_CHILDREN_MAX,
    CHILD_EXIT_USAGE = 2,
    CHILD_BEATS_PER_WATCHDOG = 4
};

struct known_peer {
    bool up;
    struct child_peer peer;
    void *counters; /* mapped, or NULL */
};

struct child {
    struct control_hello hello;
    struct config config;
    void *segment;
    struct process_block *block;
    const struct board *board;
    bool ready;
    bool awaited_space, awaited_reads;
    unsigned recent_turns; /* child_turn, since turns_since */
    usec_t turns_since;
    int listeners[AMQP_PORTS];
    struct key_texts keys;
    char *keys_memory;    /* memory of these texts; NULL: none */
    unsigned events_lost; /* atomic: number of events lost since the last report */
    struct known_peer peers[TREE_CHILDREN_MAX];
    struct child_event *postponed; /* arrived during pause_start; NULL: it was never called */
    size_t postponed_count, postponed_taken;
};

static _Noreturn void refuse(const char *why) {
    log_error("cannot start: %s", why);
    exit(CHILD_EXIT_USAGE);
}

static void *map(int fd, size_t size, int protection) {
    struct stat st;
    if (fstat(fd, &st) != 0 || st.st_size < (off_t)size)
        return NULL;
    void *p = mmap(NULL, size, protection, MAP_SHARED, fd, 0);
    return p == MAP_FAILED ? NULL : p;
}

/* ---- opening ---- */

/* The supervisor handles the signals of terminals and init systems. */
static void settle_signals(void) {
    static const int ignored[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++)
        signal(ignored[i], SIG_IGN);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

/* Returns the attached descriptor, or -1. */
static int receive_first(struct control_message *m, enum control_kind kind) {
    struct pollfd p = {.fd = CONTROL_FD, .events = POLLIN};
    int attached = -1;
    if (poll(&p, 1, CHILD_HELLO_WAIT_MS) != 1 || control_receive(CONTROL_FD, m, &attached) != CONTROL_DONE ||
        m->kind != kind)
        refuse("no configuration from the supervisor in time");
    if (attached < 0)
        return -1;
    /* it may have the number of an inherited descriptor that is missing */
    int moved = fcntl(attached, F_DUPFD_CLOEXEC, CONTROL_FDS_END);
    close(attached);
    return moved;
}

static void receive_hello(struct child *c, const char *role, unsigned index) {
    for (int fd = CONTROL_FD; fd < CONTROL_FDS_END; fd++)
        if (fcntl(fd, F_SETFD, FD_CLOEXEC) < 0 && fd != CONTROL_FD_LOCK && fd != CONTROL_FD_KEYS)
            refuse("only the supervisor starts roles; run 'mailroomd --config FILE' instead");
    struct control_message m;
    receive_first(&m, CONTROL_HELLO);
    c->hello = m.hello;
    for (unsigned port = 0; port < AMQP_PORTS; port++)
        c->listeners[port] = strcmp(role, "amqp") == 0 ? receive_first(&m, CONTROL_LISTENER) : -1;
    if (strcmp(c->hello.role, role) != 0 || c->hello.index != index)
        refuse("the supervisor started this process for another role");
    /* Set the signal before the check, so that the supervisor's end is noticed in any case. */
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != c->hello.supervisor)
        refuse("the supervisor has exited");
}

/* Never wait: events that the supervisor does not accept now are only in the log. */
static void send_event(void *ctx, int64_t at, const char *process, const struct log_entry *e) {
    struct child *c = ctx;
    struct control_message m;
    size_t size = event_pack(at, process, e, &m.event);
    if (control_send(CONTROL_FD, &m, CONTROL_EVENT, (uint32_t)size, -1) == CONTROL_AGAIN)
        __atomic_add_fetch(&c->events_lost, 1, __ATOMIC_RELAXED);
}

static void open_segments(struct child *c) {
    c->segment = map(CONTROL_FD_COUNTERS, COUNTERS_SEGMENT_BYTES, PROT_READ | PROT_WRITE);
    c->board = map(CONTROL_FD_BOARD, sizeof *c->board, PROT_READ);
    if (!c->segment || !c->board)
        refuse("cannot map the shared memory");
    close(CONTROL_FD_BOARD); /* /proc/self/fd could open it again, for writing */
    c->block = process_block_of(c->segment);
    snprintf(c->block->version, sizeof c->block->version, "%s", mailroom_release);
    c->block->level = mailroom_level;
    counters_open(c->segment, c->hello.role);
    log_last_words(c->block->last_words, sizeof c->block->last_words);
    log_follow(&c->board->log);
    log_keep_events(send_event, c);
    storage_wait_measure(&c->block->storage);
    stack_watch(&c->block->stack);
}

static void open_config(struct child *c) {
    struct stat st;
    struct config_errors errors;
    if (fstat(CONTROL_FD_CONFIG, &st) != 0 || st.st_size > CONFIG_FILE_BYTES_MAX)
        refuse("the supervisor passed no valid configuration");
    char *text = xmalloc((size_t)st.st_size);
    if (pread(CONTROL_FD_CONFIG, text, (size_t)st.st_size, 0) != st.st_size)
        refuse("cannot read the configuration");
    if (config_parse(c->hello.file, text, (size_t)st.st_size, &c->config, &errors))
        refuse(errors.text);
    free(text);
    c->config.shards = c->hello.shards;
    c->config.gateways = c->hello.gateways;
    if (c->hello.lacks_amqp)
        c->config.listen_amqp = (struct config_address){0};
    ports_look_up(&c->config);
}

/* False: the keys are damaged, and nothing has changed. */
static bool load_keys(struct child *c, int fd) {
    struct key_texts texts;
    char *memory;
    if (!keys_texts(fd, &texts, &memory))
        return false;
    free(c->keys_memory);
    c->keys_memory = memory;
    c->keys = texts;
    return true;
}

struct child *child_open(const char *role, unsigned index) {
    static struct child own; /* threads may use it until the process ends */
    struct child *c = &own;
    char full[CHILD_NAME_BYTES], thread[16];
    struct rlimit descriptors;
    log_open("-", role, (struct log_settings){.level = LOG_INFO});
    settle_signals();
    receive_hello(c, role, index);
    open_segments(c);
    open_config(c);
    roles_open(c->board, c->config.run);
    if (fcntl(CONTROL_FD_KEYS, F_GETFD) >= 0) { /* with TLS */
        if (!load_keys(c, CONTROL_FD_KEYS))
            refuse("the supervisor passed damaged keys");
        close(CONTROL_FD_KEYS);
    }
    resources_open(c->segment);
    child_name(role, index, full);
    log_open(c->config.node, full, c->config.log);
    snprintf(thread, sizeof thread, "mr-%.12s", full);
    prctl(PR_SET_NAME, thread);
    if (getrlimit(RLIMIT_NOFILE, &descriptors) == 0 && descriptors.rlim_cur < descriptors.rlim_max) {
        descriptors.rlim_cur = descriptors.rlim_max;
        setrlimit(RLIMIT_NOFILE, &descriptors);
    }
    c->config.descriptors_max = (uint64_t)sysconf(_SC_OPEN_MAX);
    return c;
}

/* ---- from the supervisor ---- */

int child_fd(const struct child *child) {
    return CONTROL_FD;
}

/* The peer's position in c->peers; TREE_CHILDREN_MAX: it is not up. */
static unsigned find_peer(const struct child *c, const char *role, unsigned index) {
    unsigned i = 0;
    while (i < TREE_CHILDREN_MAX &&
           !(c->peers[i].up && c->peers[i].peer.index == index && strcmp(c->peers[i].peer.role, role) == 0))
        i++;
    return i;
}

/* Forget the previous process of this role; if a new one is up, store it. */
static void on_peer(struct child *c, const struct control_peer *from, bool up, int counters_fd,
                    struct child_peer *peer) {
    *peer = (struct child_peer){.index = from->index, .instance = from->instance, .pid = from->pid};
    snprintf(peer->role, sizeof peer->role, "%.*s", (int)sizeof from->role, from->role);
    snprintf(peer->path, sizeof peer->path, "%.*s", CHILD_PATH_BYTES - 1, from->path);
    unsigned i = find_peer(c, peer->role, peer->index);
    if (i < TREE_CHILDREN_MAX && (up || c->peers[i].peer.instance == peer->instance)) {
        if (c->peers[i].counters)
            munmap(c->peers[i].counters, COUNTERS_SEGMENT_BYTES);
        c->peers[i] = (struct known_peer){0};
    }
    if (!up)
        return;
    for (i = 0; i < TREE_CHILDREN_MAX && c->peers[i].up;)
        i++;
    CHECK(i < TREE_CHILDREN_MAX);
    c->peers[i] = (struct known_peer){.up = true, .peer = *peer};
    if (counters_fd >= 0)
        c->peers[i].counters = map(counters_fd, COUNTERS_SEGMENT_BYTES, PROT_READ);
}

/* False: unknown to this release. */
static bool handle_message(struct child *c, const struct control_message *m, int attached,
                           struct child_event *out) {
    *out = (struct child_event){0};
    switch (m->kind) {
    case CONTROL_STOP:
        out->kind = CHILD_EVENT_STOP;
        return true;
    case CONTROL_PEER_UP:
        out->kind = CHILD_EVENT_PEER_UP;
        on_peer(c, &m->peer, true, attached, &out->peer);
        return true;
    case CONTROL_PEER_DOWN:
        out->kind = CHILD_EVENT_PEER_DOWN;
        on_peer(c, &m->peer, false, -1, &out->peer);
        return true;
    case CONTROL_ORDERED:
        out->kind = CHILD_EVENT_ORDERED;
        out->ordered = (struct child_ordered){.number = m->ordered.number,
                                              .operation = m->ordered.operation,
                                              .code = (enum err)m->ordered.code};
        snprintf(out->ordered.text, sizeof out->ordered.text, "%.*s", (int)sizeof m->ordered.text - 1,
                 m->ordered.text);
        return true;
    case CONTROL_KEYS:
        out->kind = CHILD_EVENT_KEYS;
        return attached >= 0 && load_keys(c, attached);
    case CONTROL_TERMS:
        out->kind = CHILD_EVENT_TERMS;
        out->terms = m->terms;
        c->config.watchdog = m->terms.watchdog;
        c->config.memory_bytes_max = m->terms.node_memory_bytes;
        return true;
    default:
        return false;
    }
}

static bool receive_event(struct child *child, struct child_event *out) {
    struct control_message m;
    int attached = -1;
    for (;;) {
        enum control_result r = control_receive(CONTROL_FD, &m, &attached);
        if (r == CONTROL_AGAIN)
            return false;
        if (r == CONTROL_GONE) {
            log_error("the supervisor has exited");
            _exit(1);
        }
        bool known = handle_message(child, &m, attached, out);
        if (attached >= 0)
            close(attached);
        if (known)
            return true;
    }
}

bool child_next(struct child *child, struct child_event *out) {
    if (child->postponed_taken == child->postponed_count)
        return receive_event(child, out);
    *out = child->postponed[child->postponed_taken++];
    return true;
}

static void pause_start(struct child *child, int ms) {
    struct child_event e;
    if (!child->postponed)
        child->postponed = xcalloc(CHILD_POSTPONED_MAX, sizeof e);
    while (receive_event(child, &e)) {
        /* After too many events, the next process starts with the present state. */
        if (e.kind == CHILD_EVENT_STOP || child->postponed_count == CHILD_POSTPONED_MAX)
            _exit(0);
        child->postponed[child->postponed_count++] = e;
    }
    child_beat(child);
    poll(NULL, 0, ms);
}

void child_await_space(struct child *child) {
    if (!child->awaited_space)
        log_event(LOG_ERROR, EVENT_DISK_FULL, "",
                  "the disk of %s is full: waiting to start; free 1 MiB outside this folder, or enlarge the disk",
                  child->config.data);
    child->awaited_space = true;
    pause_start(child, CHILD_SPACE_PAUSE_MS);
}

void child_await_reads(struct child *child, int ms) {
    if (!child->awaited_reads)
        log_event(LOG_ERROR, EVENT_DISK_STALLED, "", "reads from the disk of %s fail: waiting to start",
                  child->config.data);
    child->awaited_reads = true;
    pause_start(child, ms);
}

/* ---- to the supervisor ---- */

static void send_to_supervisor(struct control_message *m, enum control_kind kind, uint32_t size) {
    if (control_send(CONTROL_FD, m, kind, size, -1) != CONTROL_AGAIN)
        return;
    struct pollfd p = {.fd = CONTROL_FD, .events = POLLOUT};
    if (poll(&p, 1, CHILD_SEND_WAIT_MS) != 1 || control_send(CONTROL_FD, m, kind, size, -1) == CONTROL_AGAIN)
        log_warn("the supervisor does not read its messages");
}

void child_ready(struct child *child) {
    struct control_message m = {0};
    CHECK(!child->ready);
    child->ready = true;
    sandbox_forbid_listening();
    child_beat(child);
    send_to_supervisor(&m, CONTROL_READY, 0);
}

void child_settled(struct child *child) {
    __atomic_store_n(&child->block->settled, 1, __ATOMIC_RELAXED);
}

void child_readiness(struct child *child, enum node_readiness readiness, const char *reason) {
    if (strcmp(child->block->reason, reason) != 0)
        snprintf(child->block->reason, sizeof child->block->reason, "%s", reason);
    __atomic_store_n(&child->block->readiness, readiness, __ATOMIC_RELAXED);
}

void child_shortages(struct child *child, const struct child_shortage hosts[CHILD_SHORTAGES_MAX]) {
    memcpy(child->block->shortages, hosts, sizeof child->block->shortages);
}

void child_released(struct child *child) {
    struct control_message m = {0};
    send_to_supervisor(&m, CONTROL_RELEASED, 0);
}

void child_give_up(struct child *child, const char *why) {
    log_error("%s", why);
    _exit(CHILD_EXIT_OPERATOR);
}

void child_beat(struct child *child) {
    usec_t now = clock_usec(CLOCK_BOOTTIME);
    __atomic_store_n(&child->block->beat_at, now, __ATOMIC_RELAXED);
    __atomic_fetch_add(&child->block->turns, 1, __ATOMIC_RELEASE);
    resources_publish(now);
    log_tick(false);
    unsigned lost = __atomic_load_n(&child->events_lost, __ATOMIC_RELAXED);
    if (lost) {
        __atomic_sub_fetch(&child->events_lost, lost, __ATOMIC_RELAXED);
        log_warn("%u events are only in the log: the supervisor did not read them in time", lost);
    }
}

usec_t child_beat_interval(const struct child *child) {
    return child->config.watchdog / CHILD_BEATS_PER_WATCHDOG;
}

void child_working_on(struct child *child, uint64_t partition) {
    __atomic_store_n(&child->block->working_on, partition, __ATOMIC_RELAXED);
}

bool child_next_crash(const struct child *child, unsigned *position, uint64_t *partition, unsigned *count) {
    while (*position < TREE_CRASHES_MAX) {
        const struct control_crash *crash = &child->hello.crashes[(*position)++];
        *partition = crash->partition;
        *count = crash->count;
        if (crash->partition)
            return true;
    }
    return false;
}

unsigned child_crashes(const struct child *child, uint64_t partition) {
    uint64_t p;
    unsigned position = 0, count;
    while (child_next_crash(child, &position, &p, &count))
        if (p == partition)
            return count;
    return 0;
}

bool child_crashed_on(const struct child *child, uint64_t partition) {
    return partition && child->hello.crashed_on == partition;
}

void child_turn(struct child *child, usec_t now) {
    enum { PERIOD_USEC = 100000, TURNS_MIN = 64 };
    child_beat(child);
    if (now - child->turns_since > PERIOD_USEC) {
        child->turns_since = now;
        child->recent_turns = 0;
    }
    if (++child->recent_turns == TURNS_MIN)
        control_send(CONTROL_FD, &(struct control_message){0}, CONTROL_TRAFFIC, 0, -1);
}

void child_forgive(struct child *child, uint64_t partition) {
    struct control_message m = {.partition = partition};
    for (unsigned i = 0; i < TREE_CRASHES_MAX; i++)
        if (child->hello.crashes[i].partition == partition)
            child->hello.crashes[i] = (struct control_crash){0};
    send_to_supervisor(&m, CONTROL_FORGIVE, sizeof m.partition);
}

enum err child_order(struct child *child, enum child_order_kind kind, unsigned flags, const char *binary,
                     uint64_t number, uint64_t token) {
    struct control_message m = {.order = {.number = number, .token = token, .kind = kind, .flags = flags}};
    if (strlen(binary) >= sizeof m.order.binary)
        return ERR_TOO_LARGE;
    snprintf(m.order.binary, sizeof m.order.binary, "%s", binary);
    send_to_supervisor(&m, CONTROL_ORDER, sizeof m.order);
    return ERR_OK;
}

/* If the channel is full, the successor opens the port itself. */
void child_share_listener(struct child *child, unsigned port, int fd) {
    struct control_message m = {.address = *config_amqp_port(&child->config, port)};
    control_send(CONTROL_FD, &m, CONTROL_LISTENER, sizeof m.address, fd);
}

/* ---- accessors ---- */

int child_listener(const struct child *child, unsigned port) {
    return child->listeners[port];
}

int child_supervisor(const struct child *child) {
    return child->hello.supervisor;
}

unsigned child_seat(const struct child *child) {
    return child->block->seat;
}

const char *child_role(const struct child *child) {
    return child->hello.role;
}

unsigned child_index(const struct child *child) {
    return child->hello.index;
}

uint32_t child_instance(const struct child *child) {
    return child->hello.instance;
}

uint64_t child_token(void) {
    const char *text = getenv(CONTROL_TOKEN_VARIABLE);
    return text ? strtoull(text, NULL, 16) : 0;
}

const char *child_own_path(const struct child *child) {
    return child->hello.path;
}

const struct config *child_config(const struct child *child) {
    return &child->config;
}

const struct key_texts *child_keys(const struct child *child) {
    return child->keys_memory ? &child->keys : NULL;
}

const struct child_peer *child_next_peer(const struct child *child, unsigned *position) {
    while (*position < TREE_CHILDREN_MAX) {
        const struct known_peer *k = &child->peers[(*position)++];
        if (k->up)
            return &k->peer;
    }
    return NULL;
}

const void *child_counters_of(const struct child *child, const char *role, unsigned index) {
    if (child->hello.index == index && strcmp(child->hello.role, role) == 0)
        return child->segment;
    unsigned i = find_peer(child, role, index);
    return i < TREE_CHILDREN_MAX ? child->peers[i].counters : NULL;
}

bool child_board(const struct child *child, struct board_view *out) {
    return board_read(child->board, out);
}
