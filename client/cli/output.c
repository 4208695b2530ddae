// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/codec.h"
#include "base/now.h"
#include "base/text.h"
#include "base/units.h"
#include "client/cli/cli.h"
#include "proto/frames.h"

/* Returns an errno value. */
static int sync_folder_of(const char *file) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s", file);
    int folder = open(dirname(path), O_RDONLY | O_CLOEXEC); /* may be only writable */
    int error = folder >= 0 && fsync(folder) != 0 && errno != EINVAL ? errno : 0;
    if (folder >= 0)
        close(folder);
    return error;
}

int rename_durably(const char *temporary, const char *target) {
    return rename(temporary, target) == 0 ? sync_folder_of(target) : errno;
}

bool output_sync(bool with_name) {
    char path[PATH_MAX] = "";
    bool has_name = with_name && readlink("/proc/self/fd/1", path, sizeof path - 1) > 0;
    errno = has_name ? sync_folder_of(path) : 0;
    if (errno)
        return false;
    return fdatasync(STDOUT_FILENO) == 0 || errno == EINVAL; /* the file system has no sync */
}

const char *age_text(int64_t since_us, char out[32]) {
    int64_t age = wall_us() - since_us;
    return duration_about(age > 0 ? age : 0, out);
}

/* The options that can make a client invalid. */
static const char *options_of_client(const struct cli *cli) {
    if (!cli_credentials(cli))
        return "--server";
    return cli->server || getenv("MAILROOM_SERVER") ? "--server or --credentials" : "--credentials";
}

static void on_notice(void *cli, int kind, const mr_error *detail) {
    if (kind == MR_NOTICE_READER_OVERTAKEN || kind == MR_NOTICE_SETTINGS_IGNORED ||
        kind == MR_NOTICE_CREDENTIALS_KEPT)
        cli_warn(cli, "%s", detail->text);
}

static void on_warning(void *cli, const char *text) {
    cli_warn(cli, "%s", text);
}

int cli_open(struct cli *cli, size_t buffer_bytes, mr_client **client) {
    mr_client_options o = {.struct_size = sizeof o,
                           .servers = cli->server,
                           .credentials = cli->credentials,
                           .timeout_ms = cli->timeout_ms ? cli->timeout_ms : 1,
                           .buffer_bytes = buffer_bytes,
                           .notice = on_notice,
                           .ctx = cli,
                           .site = cli->site,
                           .heartbeat_timeout_ms = cli->heartbeat_timeout_ms,
                           .flags = cli->client_flags};
    mr_error error;
    warnings_direct(on_warning, cli);
    int code = mr_client_open(&o, client, &error);
    if (code == MR_EINVALID)
        return args_wrong(cli, options_of_client(cli), "%s", error.text);
    return code == MR_OK ? EXIT_DONE : cli_fail(cli, &error);
}

const char *cli_credentials(const struct cli *cli) {
    const char *file = cli->credentials ? cli->credentials : getenv("MAILROOM_CREDENTIALS");
    return file && *file ? file : NULL;
}

/* ---- watching the connection ---- */

enum { WATCH_POLL_MS = 100, WATCH_NOTICE_MS = 1500 }; /* longer than a refused login takes */

static struct watch { /* a thread that reports why nothing happens */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool running, over;
} watch = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

bool cli_connected(const struct cli *cli) {
    return mr_client_wait(cli->client, 0, NULL) == MR_OK;
}

static void print_notice(const struct cli *cli, int64_t waited_ms) {
    const char *servers = cli->server ? cli->server : getenv("MAILROOM_SERVER");
    char until[32] = "it answers";
    time_t end = time(NULL) + (cli->timeout_ms - waited_ms + 500) / 1000;
    struct tm tm;
    if (!cli->endless)
        strftime(until, sizeof until, "%H:%M:%S", localtime_r(&end, &tm));
    fprintf(stderr, "mailroom %s: cannot reach %s yet, trying until %s\n", cli->command->name,
            servers && *servers ? servers : cli_credentials(cli) ? "the cluster" : "127.0.0.1:7400", until);
}

static void *watch_main(void *arg) {
    const struct cli *cli = arg;
    int64_t since = now_ms(); /* when it was connected last */
    bool told = false;
    pthread_mutex_lock(&watch.lock);
    while (!watch.over) {
        struct timespec next = clock_after(CLOCK_REALTIME, WATCH_POLL_MS * USEC_MS);
        pthread_cond_timedwait(&watch.changed, &watch.lock, &next);
        int64_t waited = now_ms() - since;
        if (cli_connected(cli)) {
            since = now_ms();
            told = false;
        } else if (!told && !watch.over && waited >= WATCH_NOTICE_MS) {
            print_notice(cli, waited);
            told = true;
        }
    }
    pthread_mutex_unlock(&watch.lock);
    return NULL;
}

int cli_client(struct cli *cli, size_t buffer_bytes) {
    int code = cli_open(cli, buffer_bytes, &cli->client);
    if (code != EXIT_DONE)
        return code;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* the main thread handles signals */
    watch.running = pthread_create(&watch.thread, NULL, watch_main, cli) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return names_find(cli);
}

int cli_begin(struct cli *cli, const struct arg *args, char **argv, struct positionals *out,
              const char *names) {
    int code = args_names(cli, args, argv, out, names);
    return code == EXIT_DONE ? cli_client(cli, 0) : code;
}

int cli_call(struct cli *cli, char **argv,
             int (*call)(mr_client *client, const char *name, int64_t timeout_ms, mr_error *error),
             const char *done) {
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    if (call(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, done, p.items[0]);
}

void cli_close(struct cli *cli) {
    if (watch.running) {
        pthread_mutex_lock(&watch.lock);
        watch.over = true;
        pthread_cond_signal(&watch.changed);
        pthread_mutex_unlock(&watch.lock);
        pthread_join(watch.thread, NULL);
        watch.running = false;
    }
    mr_client_close(cli->client, CLI_CLOSE_MS, NULL);
    cli->client = NULL;
}

int exit_code_of(int code) {
    switch (code) {
    case MR_OK:
        return EXIT_DONE;
    case MR_ETIMEOUT:
    case MR_EUNKNOWN:
    case MR_EFORGOTTEN:
        return EXIT_NO_ANSWER;
    default:
        return EXIT_FAILED;
    }
}

size_t cli_message_limit(const struct cli *cli) {
    mr_client_wait(cli->client, cli->timeout_ms < WATCH_NOTICE_MS ? cli->timeout_ms : WATCH_NOTICE_MS, NULL);
    size_t limit = mr_client_message_limit(cli->client);
    return limit ? limit : FRAME_BYTES_DEFAULT;
}

void cli_await_receipts(const struct cli *cli) {
    while (mr_client_flush(cli->client, CLI_CLOSE_MS, NULL) == MR_ETIMEOUT) { /* each has a deadline */
    }
}

static bool on_terminal(void) {
    static int terminal = -1;
    if (terminal < 0)
        terminal = isatty(STDOUT_FILENO);
    return terminal;
}

bool print_body(const void *body, size_t size) {
    bool written = on_terminal() ? print_escaped(stdout, body, size, "\n\t")
                                 : !size || fwrite(body, 1, size, stdout) == size;
    return written && putchar('\n') != EOF;
}

bool json_write_text(FILE *to, const char *line) {
    return line && (on_terminal() ? print_json_escaped(to, line) : fputs(line, to) != EOF) &&
           fputc('\n', to) != EOF;
}

bool json_write_line(FILE *to, char *line) {
    bool written = json_write_text(to, line);
    free(line);
    return written;
}

static int add_piece(const char *piece, size_t size, void *buffer) {
    struct encoder *e = buffer;
    if (e->capacity - e->size < size)
        encoder_reserve(e, size);
    if (size == 1) /* most pieces are one sign */
        e->data[e->size] = (uint8_t)*piece;
    else
        memcpy(e->data + e->size, piece, size);
    e->size += size;
    return 0;
}

const char *json_message_line(json_t *message, struct encoder *buffer) {
    buffer->size = 0;
    int failed = json_dump_callback(message, add_piece, buffer, JSON_COMPACT);
    json_decref(message);
    encode_u8(buffer, 0);
    return failed ? NULL : (const char *)buffer->data;
}

bool json_write(FILE *to, json_t *value) {
    return json_write_line(to, json_line(value));
}

int json_print(json_t *value) {
    return json_write(stdout, value) ? EXIT_DONE : EXIT_FAILED;
}

void cli_warn(const struct cli *cli, const char *format, ...) {
    char text[1024];
    TEXT_FORMAT(text, sizeof text, format);
    print_line(stderr, "mailroom %s: warning: %s", cli->command->name, text);
}

int cli_fail(const struct cli *cli, const mr_error *error) {
    const char *text = error->text[0] ? error->text : mr_error_text(error->code);
    print_line(stderr, "mailroom%s%s: %s", cli->command ? " " : "", cli->command ? cli->command->name : "",
               text);
    if (error->code == MR_ENOTFOUND)
        names_suggest_vhost(cli);
    if (cli->json)
        json_print(json_pack("{s:o}", "error", json_error(error)));
    return exit_code_of(error->code);
}

int cli_fail_guarded(const struct cli *cli, const mr_error *error) {
    return error->code == MR_EINVALID ? args_wrong(cli, "refused", "%s", error->text) : cli_fail(cli, error);
}

int cli_failed(const struct cli *cli, int code, const char *format, ...) {
    mr_error error = {.code = code};
    TEXT_FORMAT(error.text, sizeof error.text, format);
    return cli_fail(cli, &error);
}

int cli_done(const struct cli *cli, const char *name, const char *value) {
    return cli->json ? json_print(json_pack("{s:s}", name, value)) : EXIT_DONE;
}

int cli_flush(int code) {
    if (fflush(stdout) == 0 && !ferror(stdout))
        return code;
    if (errno != EPIPE)
        fprintf(stderr, "mailroom: standard output: %s\n", strerror(errno));
    return code == EXIT_DONE ? EXIT_FAILED : code;
}
