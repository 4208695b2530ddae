// SPDX-License-Identifier: Apache-2.0
/* mailbox import. */
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/cli/backup/lines.h"
#include "client/lib/admin/admin.h"

#define IMPORT_WINDOW_BYTES (2 * MIB)

struct importer {
    struct cli *cli;
    const char *mailbox;
    bool skips_known;
    bool drops_oldest;
    uint64_t removed_before; /* see removed_from */
    struct reader reader;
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

static void import_lines(struct importer *im) {
    struct reader *in = &im->reader;
    size_t limit = cli_message_limit(im->cli);
    bool warned = false;
    mr_error error;
    while (!im->failed_line && reader_next(in, limit)) {
        struct sent *sent = xmalloc(sizeof *sent);
        *sent = (struct sent){im, in->input.line};
        if (in->record.unknown && !warned)
            cli_warn(im->cli, "line %" PRIu64 ": the field \"%.60s\" is unknown and is ignored", sent->line,
                     in->record.unknown);
        warned = warned || in->record.unknown;
        if (mr_publish_async(im->cli->client, im->mailbox, &in->record.message, MR_TIMEOUT_DEFAULT, 0,
                             on_published, sent, &error) != MR_OK)
            on_published(sent, NULL, &error);
        im->progress.messages++;
        im->progress.bytes += in->record.message.payload_size;
        progress_show(&im->progress);
    }
    if (in->error.code)
        fail_at(im, in->input.line, in->error.code, in->error.text);
}

static int import_report(const struct importer *im) {
    if (im->duplicates)
        cli_warn(im->cli, "%" PRIu64 " messages were left out, because the mailbox knows their ids",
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

/* Grows when a limit pushes messages out, with or without a dead-letter target. */
static uint64_t removed_from(const mr_mailbox_info *mailbox) {
    uint64_t removed = 0;
    for (size_t i = 0; i < mailbox->partitions_count; i++) {
        const struct partition_status *p = internal_partition(mailbox, i);
        for (size_t k = 0; k < p->subscriptions_count; k++)
            removed += p->subscriptions[k]->dropped + p->subscriptions[k]->dying + p->subscriptions[k]->dead;
    }
    return removed;
}

/* Some mailboxes remove their surplus only after the receipt. Messages that consumers hold may be no surplus.
 */
static bool has_surplus(const struct partition_status *p, const struct mailbox_settings *s) {
    for (size_t k = 0; k < p->subscriptions_count; k++)
        if (p->subscriptions[k]->consumer_count)
            return false;
    if (s->max_messages && p->messages > limit_share(s, p->partition, s->max_messages))
        return true;
    return s->max_bytes && p->bytes - p->uncounted_bytes > limit_share(s, p->partition, s->max_bytes);
}

/* With drop-oldest, every publish succeeds, so the receipts do not show that the messages did not fit. */
static void warn_of_drops(const struct importer *im) {
    const mr_mailbox_info *mailbox;
    if (mr_mailbox_show(im->cli->client, im->mailbox, MR_TIMEOUT_DEFAULT, &mailbox, NULL) != MR_OK) {
        cli_warn(im->cli, "could not check whether drop-oldest has removed messages. Keep the file");
        return;
    }
    const struct mailbox_settings settings = internal_in_force(mailbox->declared);
    bool removes = removed_from(mailbox) > im->removed_before;
    for (size_t i = 0; i < mailbox->partitions_count; i++)
        removes |= has_surplus(internal_partition(mailbox, i), &settings);
    if (removes)
        cli_warn(im->cli,
                 "mailbox '%s' has drop-oldest, and has removed messages during the import. Keep the file. "
                 "A limit is divided among the partitions, so one can be full before the mailbox is",
                 im->mailbox);
    mr_info_free(mailbox);
}

static int check_mailbox(struct importer *im) {
    const mr_mailbox_info *mailbox;
    mr_error error;
    if (mr_mailbox_show(im->cli->client, im->mailbox, MR_TIMEOUT_DEFAULT, &mailbox, &error) != MR_OK)
        return cli_fail(im->cli, &error);
    const struct mailbox_settings settings = internal_in_force(mailbox->declared);
    if (im->skips_known && !mailbox->settings->dedup_window_ms)
        cli_warn(im->cli, "mailbox '%s' has no --dedup-window, so it knows %s", im->mailbox,
                 settings.drops_repeats ? "only exact repeats of the last 2m" : "no ids");
    im->drops_oldest = settings_drop_oldest(&settings);
    im->removed_before = removed_from(mailbox);
    mr_info_free(mailbox);
    return EXIT_DONE;
}

static int import_all(struct importer *im) {
    import_lines(im);
    cli_await_receipts(im->cli);
    progress_end(&im->progress);
    if (im->drops_oldest && im->stored)
        warn_of_drops(im);
    return import_report(im);
}

static int run_import(struct cli *cli, char **argv) {
    struct importer im = {.cli = cli,
                          .progress = {"read", isatty(STDERR_FILENO) ? PROGRESS_TERMINAL : PROGRESS_NONE},
                          .lock = PTHREAD_MUTEX_INITIALIZER};
    const char *file = NULL;
    const struct arg args[] = {{"--file", ARG_TEXT, &file},
                               {"--skip", ARG_NUMBER, &im.reader.skip},
                               {"--edited", ARG_FLAG, &im.reader.edited},
                               {"--skip-known-ids", ARG_FLAG, &im.skips_known},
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
    im.reader.offers_edited = true;
    if (!reader_open(&im.reader, file))
        return cli_failed(cli, MR_EIO, "%.150s: %s", file, input_error(&im.reader.input));
    im.mailbox = p.items[0];
    cli->client_flags = im.skips_known ? 0 : MR_CLIENT_ANY_ID;
    code = cli_client(cli, IMPORT_WINDOW_BYTES);
    if (code == EXIT_DONE)
        code = check_mailbox(&im);
    if (code == EXIT_DONE)
        code = import_all(&im);
    reader_close(&im.reader);
    return code;
}

const struct command command_mailbox_import = {
    "mailbox import", "NAME [F | --file F] [--skip N] [--edited] [--skip-known-ids]",
    "publish the messages of an export\n"
    "Restores bodies, keys, headers and attributes into a mailbox that exists. At a damaged or\n"
    "missing line it stops, and prints the line's number and how many messages were stored.\n"
    "Messages get new offsets and times; only 'mailroom restore' keeps those of a stream.\n"
    "  --file F          read this file instead of standard input\n"
    "  --skip N          leave out the first N lines, to continue after an error\n"
    "  --edited          accept a file in which lines were changed or removed\n"
    "  --skip-known-ids  leave out messages whose id is in the mailbox's dedup window\n",
    run_import};
