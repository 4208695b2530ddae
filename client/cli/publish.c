// SPDX-License-Identifier: Apache-2.0
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/now.h"
#include "base/units.h"
#include "client/cli/cli.h"
#include "client/cli/input.h"

enum { PUBLISH_ID_BYTES_MAX = 255 };
/* Limits what is in flight: with more, messages would wait longer than their deadline. */
#define PUBLISH_WINDOW_BYTES   (8 * MIB)
#define PUBLISH_SMALL_BYTES    (64 * KIB) /* read without knowing the cluster's limit */
#define PUBLISH_SKIP_BYTES_MAX (1 * GIB)  /* of a line that is too large; then the input counts as endless */

/* Static, so that the context of a callback can be the number of its message. */
static struct publish {
    struct cli *cli;
    const char *name, *exchange, *file, *key, *id;
    const char *at_duration; /* the value of --at, if that is no time */
    struct headers_arg headers;
    int64_t delay_ms, at_us, ttl_ms;
    bool lines, strip, delay_given, at_given, ttl_given, numbered;
    uint64_t count, priority;
    uint64_t published;
    pthread_mutex_t lock; /* protects the fields below, which the callbacks change */
    uint64_t receipted, duplicates, refused, unknown;
    mr_error first; /* failure */
    uint64_t first_number;
    atomic_bool permanent_error; /* the error would be the same for every message */
    atomic_bool timed_out;
    bool gave_up;
} publishing = {.count = 1, .lock = PTHREAD_MUTEX_INITIALIZER};

static void failed(struct publish *p, uint64_t number, const mr_error *error) {
    pthread_mutex_lock(&p->lock);
    if (!p->first_number || number < p->first_number) {
        p->first = *error;
        p->first_number = number;
        if (p->lines)
            snprintf(p->first.text, sizeof p->first.text, "line %" PRIu64 ": %.220s", number, error->text);
    }
    if (exit_code_of(error->code) == EXIT_NO_ANSWER)
        p->unknown++;
    else
        p->refused++;
    pthread_mutex_unlock(&p->lock);
    if (exit_code_of(error->code) == EXIT_NO_ANSWER)
        atomic_store(&p->timed_out, true);
    if (error->code == MR_ENOTFOUND || error->code == MR_EDENIED || error->code == MR_EVERSION ||
        error->code == MR_EINVALID)
        atomic_store(&p->permanent_error, true);
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct publish *p = &publishing;
    if (error) {
        failed(p, (uintptr_t)ctx, error);
        return;
    }
    pthread_mutex_lock(&p->lock);
    p->receipted++;
    p->duplicates += receipt->duplicate == RECEIPT_KNOWN_ID;
    pthread_mutex_unlock(&p->lock);
}

/* The remaining messages would fail too. */
static bool gives_up(struct publish *p) {
    p->gave_up = atomic_load(&p->permanent_error) || (atomic_load(&p->timed_out) && !cli_connected(p->cli));
    return p->gave_up;
}

static void publish_one(struct publish *p, const char *payload, size_t size) {
    mr_publication m = {.struct_size = sizeof m,
                        .payload = payload,
                        .payload_size = size,
                        .key = p->key,
                        .key_size = p->key ? strlen(p->key) : 0,
                        .headers = p->headers.items,
                        .headers_count = p->headers.count,
                        .delay_ms = p->delay_ms,
                        .at_us = p->at_us,
                        .ttl_ms = p->ttl_ms,
                        .id = p->id,
                        .priority = (uint32_t)p->priority};
    void *number = (void *)(uintptr_t)++p->published;
    char id[PUBLISH_ID_BYTES_MAX + 32];
    if (p->id && p->numbered) {
        snprintf(id, sizeof id, "%s.%" PRIu64, p->id, p->published);
        m.id = id;
    }
    mr_error error;
    int code = p->exchange ? mr_exchange_publish_async(p->cli->client, p->exchange, p->name, &m,
                                                       MR_TIMEOUT_DEFAULT, 0, on_published, number, &error)
                           : mr_publish_async(p->cli->client, p->name, &m, MR_TIMEOUT_DEFAULT, 0,
                                              on_published, number, &error);
    if (code != MR_OK)
        failed(p, p->published, &error);
}

static void publish_times(struct publish *p, const char *payload, size_t size) {
    for (uint64_t i = 0; i < p->count && !gives_up(p); i++)
        publish_one(p, payload, size);
}

/* True: the whole input has no \n, and seems to separate its lines with \r. */
static bool has_only_cr(const struct input *in) {
    return in->line == 1 && in->ended && in->size && memchr(in->data, '\r', in->size - 1);
}

/* Input that cannot be read counts as a message that failed. Empty lines after a text wait for the next
 * text, so that those at the end of a file are no messages. */
static void publish_input(struct publish *p) {
    struct input in = {.lines = p->lines, .text = p->lines || p->strip, .limit = PUBLISH_SMALL_BYTES};
    bool more = true, had_text = false;
    input_open(&in, p->file);
    while (more && !gives_up(p)) {
        enum input_result result = input_next(&in);
        mr_error error = {.code = result == INPUT_FAILED ? MR_EIO : MR_ETOOLARGE};
        size_t limit = result == INPUT_TOO_LARGE ? cli_message_limit(p->cli) : 0;
        if (result == INPUT_END || (result == INPUT_READ && !in.size && had_text)) {
            more = result == INPUT_READ;
            continue;
        }
        had_text |= in.size || result != INPUT_READ;
        while (p->published + 1 < in.line && !gives_up(p))
            publish_one(p, "", 0);
        if (result == INPUT_READ && p->lines && has_only_cr(&in)) {
            failed(p, ++p->published, &(mr_error){.code = MR_EINVALID, .text = INPUT_ONLY_CR});
            more = false;
        } else if (result == INPUT_READ) {
            publish_times(p, in.data, in.size);
            more = p->lines;
        } else if (limit > in.limit) {
            in.limit = limit;
        } else if (result == INPUT_TOO_LARGE) {
            snprintf(error.text, sizeof error.text, TOO_LARGE_FORMAT, limit);
            failed(p, ++p->published, &error);
            more = p->lines && input_skip(&in, PUBLISH_SKIP_BYTES_MAX);
            p->gave_up = p->lines && !more;
        } else {
            snprintf(error.text, sizeof error.text, "%.150s: %s", p->file ? p->file : "standard input",
                     input_error(&in));
            failed(p, ++p->published, &error);
            more = false;
        }
    }
    input_close(&in);
}

static int report(struct publish *p) {
    uint64_t bad = p->refused + p->unknown;
    CHECK(p->receipted + bad == p->published);
    if (p->cli->json) {
        json_t *all = json_pack("{s:I, s:I, s:I, s:I}", "published", (json_int_t)p->published, "receipted",
                                (json_int_t)p->receipted, "failed", (json_int_t)bad, "duplicates",
                                (json_int_t)p->duplicates);
        if (bad)
            json_object_set_new(all, "error", json_error(&p->first));
        json_print(all);
    }
    if (p->duplicates && !p->cli->json)
        fprintf(stderr, "mailroom publish: left out %" PRIu64 " of %" PRIu64 " %s\n", p->duplicates, p->published,
                p->published == 1 ? "message as a repeat" : "messages as repeats");
    if (!bad)
        return EXIT_DONE;
    print_line(stderr, "mailroom publish: %s",
               p->first.text[0] ? p->first.text : mr_error_text(p->first.code));
    if (p->published > 1)
        fprintf(stderr,
                "mailroom publish: %llu of %llu messages failed: %llu refused, %llu with unknown outcome\n",
                (unsigned long long)bad, (unsigned long long)p->published, (unsigned long long)p->refused,
                (unsigned long long)p->unknown);
    if (p->gave_up)
        fprintf(stderr, "mailroom publish: gave up; later messages were not sent\n");
    return p->refused ? EXIT_FAILED : EXIT_NO_ANSWER;
}

static int check(struct publish *p, const struct positionals *args) {
    if (args->count > 1 && (p->file || p->lines))
        return args_wrong(p->cli, p->file ? "--file" : "--lines", "cannot be combined with TEXT");
    if (p->lines && p->count != 1)
        return args_wrong(p->cli, "--count", "cannot be combined with --lines");
    if (p->key && strlen(p->key) > MR_KEY_BYTES_MAX)
        return args_wrong(p->cli, "--key", "%zu bytes, expected at most %d", strlen(p->key),
                          MR_KEY_BYTES_MAX);
    if (p->delay_given && p->at_given)
        return args_wrong(p->cli, "--at", "cannot be combined with --delay");
    if (p->at_duration)
        return args_wrong(p->cli, "--at", "expected a time like 2026-01-31T12:00Z; for a duration, use --delay %s",
                          p->at_duration);
    if (p->delay_ms > SETTINGS_SPAN_MAX_US / USEC_MS || p->at_us - wall_us() > SETTINGS_SPAN_MAX_US)
        return args_wrong(p->cli, p->at_given ? "--at" : "--delay", "expected a delay of at most 10 years");
    if (p->ttl_given && (!p->ttl_ms || p->ttl_ms > SETTINGS_SPAN_MAX_US / USEC_MS))
        return args_wrong(p->cli, "--ttl", "expected 1ms to 10 years");
    /* the longest ".n"; the number of lines is not known yet */
    uint64_t messages = p->count * (args->count > 1 ? args->count - 1 : 1);
    int most = PUBLISH_ID_BYTES_MAX - (p->numbered ? snprintf(NULL, 0, ".%" PRIu64, messages) : 0);
    if (p->id && (!p->id[0] || strlen(p->id) > (size_t)most))
        return args_wrong(p->cli, "--id", "%zu bytes, expected 1 to %d", strlen(p->id), most);
    return p->exchange ? EXIT_DONE : names_take(p->cli, "NAME", NAME_MAILBOX, &p->name);
}

static bool parse_at(void *out, const char *value) {
    struct publish *p = out;
    usec_t duration;
    p->at_duration = duration_parse(value, &duration) ? value : NULL;
    return moment_parse(value, &p->at_us);
}

/* Publish everything and wait for the results. */
static int publish_all(struct publish *p, const struct positionals *texts) {
    for (size_t i = 1; i < texts->count; i++)
        publish_times(p, texts->items[i], strlen(texts->items[i]));
    if (texts->count == 1)
        publish_input(p);
    cli_await_receipts(p->cli);
    if (p->receipted && !p->exchange)
        guard_published(p->cli->client, p->name, p->id != NULL, p->priority != 0, MR_TIMEOUT_DEFAULT);
    return report(p);
}

static int run(struct cli *cli, char **argv) {
    struct publish *p = &publishing;
    p->cli = cli;
    const struct arg args[] = {
        {"--file", ARG_TEXT, &p->file, .expected = "the name of a file"},
        {"--lines", ARG_FLAG, &p->lines},
        {"--strip", ARG_FLAG, &p->strip},
        {"--key", ARG_TEXT, &p->key},
        {"--header", ARG_HEADER, &p->headers},
        {"--count", ARG_NUMBER, &p->count, &p->numbered, .min = 1},
        {"--delay", ARG_DURATION, &p->delay_ms, &p->delay_given},
        {"--at", ARG_CUSTOM, p, &p->at_given, INSTANT_EXPECTED, .parse_custom = parse_at},
        {"--priority", ARG_NUMBER, &p->priority, .expected = "0 to 255", .max = UINT8_MAX},
        {"--ttl", ARG_DURATION, &p->ttl_ms, &p->ttl_given},
        {"--id", ARG_TEXT, &p->id},
        {"--exchange", ARG_EXCHANGE, &p->exchange},
        {.kind = ARG_END}};
    static struct positionals texts;
    int code = args_parse(cli, args, argv, &texts);
    if (code == EXIT_DONE)
        code = args_count(cli, &texts, 1, CLI_POSITIONALS_MAX, "NAME [TEXT...]");
    if (code == EXIT_DONE) {
        p->name = texts.items[0];
        p->numbered |= p->lines || texts.count > 2;
        code = check(p, &texts);
    }
    if (code == EXIT_DONE)
        code = cli_client(cli, PUBLISH_WINDOW_BYTES);
    return code == EXIT_DONE ? publish_all(p, &texts) : code;
}

const struct command command_publish = {
    "publish",
    "NAME [TEXT...] [--file F] [--lines] [--strip] [--key K] [--header K=V]\n"
    "         [--count N] [--delay DUR | --at TIME] [--priority N] [--ttl DUR] [--id ID] [--exchange X]",
    "publish messages\n"
    "Each TEXT is a message. Without TEXT, standard input is one message, or one per line with\n"
    "--lines.\n"
    "  --file F      read this file instead of standard input\n"
    "  --lines       publish each line of a text as a message, without its \\n or \\r\\n. Empty lines\n"
    "                after the last text are left out\n"
    "  --strip       remove a byte order mark and convert UTF-16 to UTF-8, as --lines always does\n"
    "  --key K       key of the messages, for mailboxes that route, dispatch or order by key\n"
    "  --header K=V  add a header; may be repeated\n"
    "  --count N     publish each message N times\n"
    "  --delay DUR   deliver them after this time, at most 10 years\n"
    "  --at TIME     or at this time, like 2026-01-31T12:00Z; a past one means now\n"
    "  --priority N  0 (default) to 255, for a mailbox with --priorities; the highest goes first\n"
    "  --ttl DUR     they expire if they are not settled this long after they were due\n"
    "  --id ID       a repeat with this id is stored once: see --dedup-window. With --lines, --count\n"
    "                or several texts, the messages get ID.1, ID.2, ...\n"
    "  --exchange X  publish to this exchange, with NAME as the routing key\n"
    "Exit code 0: all messages are stored, or left out as repeats, which is reported; 1: some were\n"
    "refused; 3: some may or may not be stored.\n"
    "--json prints {\"published\":N,\"receipted\":N,\"failed\":N,\"duplicates\":N}.\n",
    run};
