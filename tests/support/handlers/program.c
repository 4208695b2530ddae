// SPDX-License-Identifier: Apache-2.0
/*
 * Programs on the C library that log what they see. history.py explains the lines, and drawing.py the jobs.
 * Consumers and the watcher close at SIGTERM.
 * With BROKEN=nack|reject|crash|hang, a worker does that to every job.
 *
 *   program publish MAILBOX PAUSE_US COPIES                     reads lines "KEY DELAY_MS ID MS ACTION TIMES"
 *   program callback|next|loop|reader MAILBOX THREADS CREDIT
 *   program watch MAILBOX DEAD_LETTERS -
 */
#include <inttypes.h>
#include <mailroom.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

enum {
    CRASHED = 3, /* exit code */
    PATIENCE_MS = 60000,
    PULSE_MS = 50,
    POSTPONE_MS = 300,
    JOBS_MAX = 10000,
    THREADS_MAX = 8,
    TEXT_MAX = 80
};

#define SAY(format, ...) printf("%.6f " format "\n", now(), ##__VA_ARGS__)

struct job {
    long id, ms, times;
    char action[TEXT_MAX];
};

static _Thread_local mr_error error;
static mr_client *client;
static mr_consumer *consumer;
static const char *mailbox, *broken;
static struct pollfd stop_signal = {.events = POLLIN};
static double opening_at;

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void must(int code) {
    if (code == MR_OK)
        return;
    SAY("error %s", error.text);
    _exit(1);
}

static long number(const char *text) {
    return strtol(text, NULL, 10);
}

/* A callback's context that holds a number. */
static void *boxed(long value) {
    long *box = malloc(sizeof *box);
    *box = value;
    return box;
}

static long unboxed(void *box) {
    long value = *(long *)box;
    free(box);
    return value;
}

/* A failed try to reconnect gives a notice too, but is no further loss. */
static void on_notice(void *ctx, int kind, const mr_error *detail) {
    static bool is_away;
    bool is_loss = kind == MR_NOTICE_DISCONNECTED && !is_away;
    if (kind == MR_NOTICE_CONNECTED || kind == MR_NOTICE_DISCONNECTED)
        is_away = kind == MR_NOTICE_DISCONNECTED;
    SAY("%s %s", is_loss ? "disconnected" : "notice", detail->text);
}

/* Returns false at SIGTERM. */
static bool await_next_pulse(void) {
    return poll(&stop_signal, 1, PULSE_MS) <= 0;
}

/* ---- the publisher ---- */

static void on_receipt(void *id, const mr_receipt *receipt, const mr_error *failure) {
    if (failure)
        SAY("error publish %ld: %s", unboxed(id), failure->text);
    else
        SAY("stored %ld %u %" PRId64, unboxed(id), receipt->partition, (int64_t)receipt->offset);
}

static void publish(long pause_us, long copies) {
    char key[TEXT_MAX], delay[TEXT_MAX], body[TEXT_MAX], id[TEXT_MAX];
    while (scanf("%79s %79s %79[^\n]", key, delay, body) == 3) {
        snprintf(id, sizeof id, "%ld", number(body));
        mr_publication message = {.struct_size = sizeof message,
                                  .payload = body,
                                  .payload_size = strlen(body),
                                  .key = key,
                                  .key_size = strlen(key),
                                  .delay_ms = number(delay),
                                  .id = copies > 1 ? id : NULL};
        SAY("sent %s", id);
        for (long i = 0; i < copies; i++)
            must(mr_publish_async(client, mailbox, &message, PATIENCE_MS, 0, on_receipt, boxed(number(id)),
                                  &error));
        if (pause_us)
            usleep(pause_us);
    }
}

/* ---- the handler ---- */

static struct job job_of(const mr_message *message) {
    char body[TEXT_MAX], id[TEXT_MAX], ms[TEXT_MAX], times[TEXT_MAX];
    struct job job;
    size_t size;
    const char *payload = mr_message_payload(message, &size);
    snprintf(body, sizeof body, "%.*s", (int)size, payload);
    if (sscanf(body, "%79s %79s %79s %79s", id, ms, job.action, times) != 4)
        abort();
    job.id = number(id);
    job.ms = number(ms);
    job.times = number(times);
    return job;
}

static int kind_of(const char *action) {
    if (strcmp(action, "ack") == 0)
        return MR_ACK;
    if (strcmp(action, "reject") == 0)
        return MR_REJECT;
    return strcmp(action, "release") == 0 ? MR_RELEASE : MR_NACK;
}

static void on_settled(void *run, int result, const mr_error *failure) {
    static const char *const words[] = {
        [MR_SETTLE_DONE] = "done", [MR_SETTLE_ALREADY] = "already", [MR_SETTLE_TOO_LATE] = "late"};
    SAY("settled %ld %s", unboxed(run), result < 0 ? "unknown" : words[result]);
}

/* The handler never returns. */
static void break_down(bool crashes) {
    SAY("doomed");
    SAY("gone");
    if (crashes)
        _exit(CRASHED);
    for (;;)
        pause();
}

static void handle(void *ctx, mr_consumer *from, mr_message *message) {
    static atomic_long runs, runs_of[JOBS_MAX];
    static _Thread_local double free_at;
    struct job job = job_of(message);
    if (++runs_of[job.id] > job.times)
        job = (struct job){.id = job.id, .action = "ack"};
    if (broken) {
        job.ms = 0;
        snprintf(job.action, sizeof job.action, "%s", broken);
    }
    long run = ++runs;
    double began = now(); /* before the lease is read, so that their sum is not too late */
    printf("%.6f begin %ld %ld %.6f %d %u %" PRId64 " %u/%" PRIu64 "\n", began, run, job.id,
           free_at ? free_at : opening_at, mr_message_redelivered(message) != 0, mr_message_attempt(message),
           mr_message_lease_ms(message), mr_message_partition(message), mr_message_offset(message));
    if (job.ms)
        usleep(job.ms * 1000);
    bool crashes = strcmp(job.action, "crash") == 0;
    if (crashes || strcmp(job.action, "hang") == 0)
        break_down(crashes);
    SAY("end %ld %s", run, job.action);
    int64_t delay_ms = strcmp(job.action, "postpone") == 0 ? POSTPONE_MS : 0;
    must(mr_settle_async(message, kind_of(job.action), delay_ms, on_settled, boxed(run), &error));
    mr_message_free(message);
    free_at = now();
}

/* ---- the styles of consumers ---- */

static void open_consumer(const char *name, mr_consumer_options options) {
    options.struct_size = sizeof options;
    opening_at = now();
    must(mr_consumer_open(client, name, &options, PATIENCE_MS, &consumer, &error));
    SAY("open");
}

static void pulse_until_stopped(void) {
    while (await_next_pulse())
        SAY("pulse");
}

static void *take_messages(void *unused) {
    mr_message *message;
    int code;
    while ((code = mr_consumer_next(consumer, MR_TIMEOUT_NEVER, &message, &error)) == MR_OK)
        handle(NULL, consumer, message);
    if (code != MR_ECANCELLED)
        must(code);
    return NULL;
}

static void run_own_threads(uint32_t count) {
    pthread_t threads[THREADS_MAX];
    for (uint32_t i = 0; i < count; i++)
        pthread_create(&threads[i], NULL, take_messages, NULL);
    pulse_until_stopped();
    mr_consumer_stop(consumer);
    for (uint32_t i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
}

/* The loop of docs/library.md. The library runs only in its turns, so they are the pulse. */
static void run_event_loop(void) {
    struct pollfd watched[] = {
        stop_signal, {.fd = mr_consumer_fd(consumer), .events = POLLIN}, {.events = POLLIN}};
    must(mr_client_borrow_loop(client, &watched[2].fd, &error));
    while (!watched[0].revents) {
        mr_message *message;
        must(mr_consumer_error(consumer, &error));
        if (mr_consumer_next(consumer, 0, &message, NULL) == MR_OK)
            handle(NULL, consumer, message);
        int next_turn_ms = mr_client_turn(client);
        SAY("pulse");
        bool is_soon = next_turn_ms >= 0 && next_turn_ms < PULSE_MS;
        poll(watched, 3, is_soon ? next_turn_ms : PULSE_MS);
    }
}

static void consume(const char *style, uint32_t threads, uint32_t credit) {
    mr_consumer_options options = {.threads = threads, .credit = credit};
    if (strcmp(style, "next") == 0) {
        open_consumer(mailbox, options);
        run_own_threads(threads ? threads : 1);
    } else if (strcmp(style, "loop") == 0) {
        open_consumer(mailbox, options);
        run_event_loop();
    } else {
        options.consume = handle;
        if (strcmp(style, "reader") == 0) {
            options.flags = MR_CONSUMER_READER;
            options.from = MR_FROM_FIRST;
        }
        open_consumer(mailbox, options);
        pulse_until_stopped();
    }
}

/* ---- the watcher ---- */

static void on_dead_letter(void *ctx, mr_consumer *from, mr_message *message) {
    SAY("dead %ld %s", job_of(message).id, mr_message_death(message, 0)->reason);
    mr_ack(message);
    mr_message_free(message);
}

/* The watcher's pulse is an answer of all the mailbox's leaders, with the sum of their epochs. */
static void ask_leaders(void) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(client, mailbox, PATIENCE_MS, &info, NULL) != MR_OK)
        return;
    uint64_t epochs = 0;
    bool all_serve = true;
    for (size_t i = 0; i < info->partitions_count; i++) {
        epochs += info->partitions[i]->epoch;
        all_serve &= !info->partitions[i]->no_reply && strcmp(info->partitions[i]->state, "ok") == 0;
    }
    if (all_serve)
        SAY("pulse %" PRIu64, epochs);
    mr_info_free(info);
}

static void watch(const char *dead_letters) {
    ask_leaders();
    open_consumer(dead_letters, (mr_consumer_options){.consume = on_dead_letter});
    while (await_next_pulse())
        ask_leaders();
}

int main(int argc, char **argv) {
    if (argc != 5)
        return 2;
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    stop_signal.fd = signalfd(-1, &stop, 0);
    setlinebuf(stdout);
    mailbox = argv[2];
    broken = getenv("BROKEN");
    mr_client_options options = {.struct_size = sizeof options, .notice = on_notice};
    must(mr_client_open(&options, &client, &error));
    if (strcmp(argv[1], "publish") == 0)
        publish(number(argv[3]), number(argv[4]));
    else if (strcmp(argv[1], "watch") == 0)
        watch(argv[3]);
    else
        consume(argv[1], number(argv[3]), number(argv[4]));
    must(mr_client_close(client, PATIENCE_MS, &error));
    SAY("closed");
    return 0;
}
