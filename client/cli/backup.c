// SPDX-License-Identifier: Apache-2.0
/*
 * mailbox export and import. Each line of the file is one message (client/json/record.h). The lines are
 * numbered and the last one is marked, so that an import notices missing ones.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/cli/cli.h"
#include "client/cli/input.h"
#include "client/json/record.h"

enum { PROGRESS_EVERY_MS = 200, JSON_BYTES_PER_BYTE = 6 /* \u0000 */ };
#define IMPORT_WINDOW_BYTES (2 * MIB)
#define HEADERS_BYTES_MAX   (8 * MIB)

struct progress {
    const char *verb;
    bool shown;
    uint64_t messages, bytes;
    int64_t printed_ms;
};

static void progress_print(struct progress *p, const char *end) {
    if (p->shown)
        fprintf(stderr, "\r%s %" PRIu64 " messages, %.1f MiB%s", p->verb, p->messages, (double)p->bytes / MIB,
                end);
    fflush(stderr);
    p->printed_ms = now_ms();
}

static void progress_add(struct progress *p, size_t bytes) {
    p->messages++;
    p->bytes += bytes;
    if (p->shown && now_ms() - p->printed_ms >= PROGRESS_EVERY_MS)
        progress_print(p, "");
}

/* ---- export ---- */

struct writer {
    FILE *to;
    json_t *held; /* until it is known whether it is the last one */
    struct progress progress;
    int error; /* errno */
    bool cut;  /* a leader of release 0.1 has sent a part of a message */
};

static void write_held(struct writer *w) {
    if (w->held && !json_write(w->to, w->held))
        w->error = errno;
    w->held = NULL;
}

static int on_message(void *ctx, const mr_peeked *message) {
    struct writer *w = ctx;
    w->cut = message->payload_shown != message->payload_size;
    if (w->cut)
        return 1;
    write_held(w);
    progress_add(&w->progress, message->payload_shown);
    w->held = record_write(message);
    json_object_set_new(w->held, "n", json_integer((json_int_t)w->progress.messages));
    return w->error;
}

/* An empty mailbox gets a line too, so that an empty file is never a complete export. */
static void mark_end(struct writer *w) {
    if (!w->held)
        w->held = json_pack("{s:i}", "n", 0);
    json_object_set_new(w->held, "last", json_true());
}

/* A regular file is replaced only by a complete export. `temporary` is its name until then; "": none. */
static char target[PATH_MAX], temporary[PATH_MAX + sizeof ".XXXXXX"];

static void on_interrupt(int number) {
    unlink(temporary);
    signal(number, SIG_DFL);
    raise(number);
}

static FILE *output_open(const char *file) {
    static const int interrupts[] = {SIGINT, SIGTERM, SIGHUP};
    struct stat status;
    bool exists = lstat(file, &status) == 0;
    if (!exists)
        snprintf(target, sizeof target, "%s", file);
    else if (!realpath(file, target) || stat(target, &status) != 0 || !S_ISREG(status.st_mode))
        return fopen(file, "we");
    for (size_t i = 0; i < sizeof interrupts / sizeof *interrupts; i++)
        if (signal(interrupts[i], on_interrupt) == SIG_IGN)
            signal(interrupts[i], SIG_IGN);
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", target);
    int fd = mkstemp(temporary);
    if (fd >= 0 && exists && status.st_gid == getegid())
        fchmod(fd, status.st_mode & ACCESSPERMS);
    return fd < 0 ? NULL : fdopen(fd, "w");
}

static int run_export(struct cli *cli, char **argv) {
    const char *subscription = NULL, *file = "-";
    const struct arg args[] = {
        {"--subscription", ARG_NAME, &subscription}, {"--file", ARG_TEXT, &file}, {.kind = ARG_END}};
    struct positionals p;
    int code = cli_begin(cli, args, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    bool standard = strcmp(file, "-") == 0;
    struct writer w = {.to = standard ? stdout : output_open(file), .progress.verb = "exported"};
    if (!w.to)
        return cli_failed(cli, MR_EIO, "%.150s: %s", file, strerror(errno));
    w.progress.shown = isatty(STDERR_FILENO) && !isatty(fileno(w.to));
    mr_error error;
    if (mr_mailbox_read(cli->client, p.items[0], subscription, on_message, &w, MR_TIMEOUT_DEFAULT, &error) ==
        MR_OK)
        mark_end(&w);
    write_held(&w);
    progress_print(&w.progress, "\n");
    if (fflush(w.to) != 0 || (temporary[0] && fsync(fileno(w.to)) != 0))
        w.error = errno;
    if (!standard && fclose(w.to) != 0)
        w.error = errno;
    if (temporary[0] && !w.error && !error.code)
        w.error = rename_durably(temporary, target);
    if (temporary[0] && (w.error || error.code))
        unlink(temporary);
    clearerr(stdout); /* reported here */
    if (w.error)
        return cli_failed(cli, MR_EIO, "%.150s: %s", standard ? "standard output" : file, strerror(w.error));
    if (w.cut)
        return cli_failed(cli, MR_EVERSION, "an export needs release 0.2 on all nodes: upgrade them first");
    if (error.code)
        return cli_fail(cli, &error);
    return cli->json && !standard
               ? json_print(json_pack("{s:I}", "exported", (json_int_t)w.progress.messages))
               : EXIT_DONE;
}

/* ---- import ---- */

struct importer {
    struct cli *cli;
    const char *mailbox;
    bool edited, warned;
    uint64_t skip;
    struct input input;
    json_int_t previous; /* the number in the previous line; 0: it had none, or was the last of its export */
    struct progress progress;
    pthread_mutex_t lock; /* for the rest, which the callbacks change */
    uint64_t stored, duplicates, unknown, last_stored_line;
    _Atomic uint64_t failed_line; /* the first; 0: none */
    mr_error error;               /* of that line */
};

struct sent {
    struct importer *importer;
    uint64_t line;
};

static void fail_at(struct importer *im, uint64_t line, int code, const char *text) {
    pthread_mutex_lock(&im->lock);
    im->unknown += mr_error_advice(code) == MR_MAYBE;
    if (!im->failed_line || line < im->failed_line) {
        im->failed_line = line;
        im->error = (mr_error){.code = code, .advice = mr_error_advice(code)};
        snprintf(im->error.text, sizeof im->error.text, "line %" PRIu64 ": %.220s", line, text);
    }
    pthread_mutex_unlock(&im->lock);
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct sent *sent = ctx;
    struct importer *im = sent->importer;
    if (error) {
        fail_at(im, sent->line, error->code, error->text);
    } else {
        pthread_mutex_lock(&im->lock);
        ++*(receipt->duplicate == RECEIPT_KNOWN_ID ? &im->duplicates : &im->stored);
        if (sent->line > im->last_stored_line)
            im->last_stored_line = sent->line;
        pthread_mutex_unlock(&im->lock);
    }
    free(sent);
}

static void import_record(struct importer *im, json_t *object) {
    uint64_t line = im->input.line;
    json_int_t number = json_integer_value(json_object_get(object, "n"));
    bool resumes = im->skip && !im->progress.messages;
    if (!number && json_object_size(object) == 2 && json_object_get(object, "n") &&
        json_object_get(object, "last"))
        return; /* of an empty mailbox */
    struct record record;
    if (!record_read(object, &record)) {
        fail_at(im, line, MR_EINVALID, record.error);
    } else if (!im->edited && record.changed) {
        fail_at(im, line, MR_EINVALID,
                "damaged: the checksum does not match; if you changed the file, use --edited");
    } else if (!im->edited && !resumes && number && number != im->previous + 1) {
        fail_at(im, line, MR_EINVALID,
                "lines before it are missing or repeated; if you changed the file, use --edited");
    } else {
        struct sent *sent = xmalloc(sizeof *sent);
        mr_error error;
        if (record.unknown && !im->warned)
            cli_warn(im->cli, "line %" PRIu64 ": the field \"%.60s\" is unknown and is ignored", line,
                     record.unknown);
        im->warned = im->warned || record.unknown;
        *sent = (struct sent){im, line};
        if (mr_publish_async(im->cli->client, im->mailbox, &record.message, MR_TIMEOUT_DEFAULT, 0,
                             on_published, sent, &error) != MR_OK)
            on_published(sent, NULL, &error);
        progress_add(&im->progress, record.message.payload_size);
    }
    if (number)
        im->previous = json_is_true(json_object_get(object, "last")) ? 0 : number;
    record_free(&record);
}

static void import_lines(struct importer *im) {
    struct input *in = &im->input;
    enum input_result result = INPUT_READ;
    bool empty = true;
    while (!im->failed_line && (result = input_next(in)) == INPUT_READ) {
        if (in->line <= im->skip || strspn(in->data, " \t\r") == in->size)
            continue;
        empty = false;
        json_error_t error;
        json_t *object = json_loadb(in->data, in->size, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
        if (object) {
            import_record(im, object);
        } else {
            char text[MR_ERROR_TEXT_BYTES];
            snprintf(text, sizeof text, "truncated or damaged, expected one JSON object in each line: %s",
                     error.text);
            fail_at(im, in->line, MR_EINVALID, text);
        }
        json_decref(object);
    }
    if (result == INPUT_TOO_LARGE)
        fail_at(im, in->line, MR_ETOOLARGE, "too long for a message that the cluster accepts");
    else if (result == INPUT_FAILED)
        fail_at(im, in->line, MR_EIO, input_error(in));
    else if (result == INPUT_END && im->previous && !im->edited)
        fail_at(im, in->line, MR_EINVALID, "truncated: the file ends before the last message of its export");
    else if (result == INPUT_END && empty && !im->edited)
        fail_at(im, in->line, MR_EINVALID,
                im->skip ? "truncated: the file has no more lines than --skip"
                         : "truncated: the file is empty, and every export has at least one line");
}

static int import_report(const struct importer *im) {
    if (im->duplicates)
        cli_warn(im->cli,
                 "%" PRIu64 " messages with known ids were left out: upgrade all nodes to store them",
                 im->duplicates);
    if (im->failed_line) {
        print_line(stderr, "mailroom mailbox import: %s", im->error.text);
        fprintf(stderr, "mailroom mailbox import: %" PRIu64 " messages were stored", im->stored);
        if (im->unknown)
            fprintf(stderr, ", and perhaps %" PRIu64 " more", im->unknown);
        if (im->last_stored_line > im->failed_line)
            fprintf(stderr, ", also some after that line, up to line %" PRIu64, im->last_stored_line);
        if (im->stored)
            fprintf(stderr, "; --skip %" PRIu64 " continues with the line that failed", im->failed_line - 1);
        fputc('\n', stderr);
    }
    if (im->cli->json)
        json_print(json_pack("{s:I, s:I, s:o*, s:o*}", "imported", (json_int_t)im->stored, "duplicates",
                             (json_int_t)im->duplicates, "line",
                             im->failed_line ? json_integer((json_int_t)im->failed_line) : NULL, "error",
                             im->failed_line ? json_error(&im->error) : NULL));
    return exit_code_of(im->error.code);
}

/* Without subscriptions and retention, a mailbox confirms messages and forgets them. */
static int check_mailbox(const struct importer *im) {
    const mr_mailbox_info *mailbox;
    const mr_subscription_list *list = NULL;
    mr_error error;
    if (mr_mailbox_show(im->cli->client, im->mailbox, MR_TIMEOUT_DEFAULT, &mailbox, &error) != MR_OK)
        return cli_fail(im->cli, &error);
    if (!mailbox->settings->retain_ms && !mailbox->settings->retain_bytes &&
        mr_subscriptions(im->cli->client, im->mailbox, MR_TIMEOUT_DEFAULT, &list, NULL) == MR_OK &&
        !list->count)
        cli_warn(im->cli, "mailbox '%s' has no subscription and no --retain, so it keeps no message",
                 im->mailbox);
    mr_info_free(list);
    mr_info_free(mailbox);
    return EXIT_DONE;
}

static int import_all(struct importer *im) {
    im->input.limit = JSON_BYTES_PER_BYTE * cli_message_limit(im->cli) + HEADERS_BYTES_MAX;
    import_lines(im);
    cli_await_receipts(im->cli);
    progress_print(&im->progress, "\n");
    return import_report(im);
}

static int run_import(struct cli *cli, char **argv) {
    struct importer im = {.cli = cli,
                          .input = {.lines = true, .text = true},
                          .progress = {"read", isatty(STDERR_FILENO)},
                          .lock = PTHREAD_MUTEX_INITIALIZER};
    const char *file = NULL;
    const struct arg args[] = {{"--file", ARG_TEXT, &file},
                               {"--skip", ARG_NUMBER, &im.skip},
                               {"--edited", ARG_FLAG, &im.edited},
                               {.kind = ARG_END}};
    struct positionals p;
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, file ? 1 : 2, "NAME [F]");
    if (code == EXIT_DONE)
        code = names_take(cli, "NAME", NAME_MAILBOX, (const char **)&p.items[0]);
    if (code != EXIT_DONE)
        return code;
    file = p.count == 2 ? p.items[1] : file;
    if (!input_open(&im.input, file))
        return cli_failed(cli, MR_EIO, "%.150s: %s", file, input_error(&im.input));
    im.mailbox = p.items[0];
    cli->client_flags = MR_CLIENT_ANY_ID;
    code = cli_client(cli, IMPORT_WINDOW_BYTES);
    if (code == EXIT_DONE)
        code = check_mailbox(&im);
    if (code == EXIT_DONE)
        code = import_all(&im);
    input_close(&im.input);
    return code;
}

const struct command command_mailbox_export = {
    "mailbox export", "NAME [--subscription S] [--file F]",
    "write the stored messages of a mailbox as JSON lines\n"
    "Changes nothing; publishers and consumers go on. Includes scheduled and retained messages.\n"
    "  --subscription S  leave out the messages that this subscription has settled\n"
    "  --file F          write to this file instead of standard output. It is replaced only if\n"
    "                    the export succeeds\n",
    run_export};

const struct command command_mailbox_import = {
    "mailbox import", "NAME [F | --file F] [--skip N] [--edited]",
    "publish the messages of an export\n"
    "Restores bodies, keys, headers and attributes into a mailbox that exists. At a damaged or\n"
    "missing line it stops, and prints the line's number and how many messages were stored.\n"
    "  --file F  read this file instead of standard input\n"
    "  --skip N  leave out the first N lines, to continue after an error\n"
    "  --edited  accept a file in which lines were changed or removed\n",
    run_import};
