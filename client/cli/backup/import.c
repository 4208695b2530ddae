// SPDX-License-Identifier: Apache-2.0
/* mailbox import. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/minmax.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "batch.h"
#include "client/cli/backup/parsed.h"
#include "client/cli/backup/restore_guard.h"
#include "client/lib/core/details.h"
#include "model/mistakes.h"

#define IMPORT_WINDOW_BYTES (2 * MIB)
#define IMPORT_GROUP_BYTES  (256 * KIB)

enum { IMPORT_MS = 1000 }; /* a message that dies within this time is lost to the import */

struct importer {
    struct cli *cli;
    const char *mailbox;
    bool skips_known, yes;
    struct mailbox_settings settings; /* in force */
    const mr_subscription_list *subscriptions;
    int64_t clock_lead_us;  /* as in partition_status */
    uint64_t expired;       /* lines whose time to live was over */
    uint64_t turn;          /* counts the messages that may go to any partition */
    uint64_t finished;      /* lines that are left out, because all subscriptions had settled them */
    mr_restore *settled;    /* takes the current run of settled lines; NULL: there is none */
    uint64_t run, run_line; /* the number of lines in that run, and its first line */
    struct encoder group;   /* parsed lines that are not published yet, each followed by its number */
    size_t group_bytes_max; /* 0 for a pipe, whose next line may take long */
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

/* ---- one line ---- */

static bool has_subscription(const struct importer *im, const char *name) {
    for (size_t i = 0; i < im->subscriptions->count; i++)
        if (strcmp(im->subscriptions->subscriptions[i]->name, name) == 0)
            return true;
    return false;
}

/* Gives the line the subscriptions and the partition that it will have in this mailbox. The library
 * chooses a partition alike. Returns false if the mailbox has no use for the line. */
static bool fit_line(struct importer *im, struct record *line) {
    mr_publication *m = &line->message;
    size_t count = 0;
    for (size_t i = 0; i < line->settled_count; i++)
        if (has_subscription(im, line->settled[i]))
            line->settled[count++] = line->settled[i];
    line->settled_count = count;
    line->replays_count = 0; /* an import publishes the rest of a replay as new messages */
    if (count)               /* whatever this machine's clock says */
        m->at_us = 0;
    if (count && count == im->subscriptions->count && !settings_retain(&im->settings))
        return false;
    uint64_t choice;
    if (im->settings.route == ROUTE_KEY && m->key_size)
        choice = batch_key_hash(m->key, m->key_size);
    else if (m->id && m->id[0])
        choice = batch_key_hash(m->id, strlen(m->id));
    else
        choice = im->turn++;
    line->partition = (uint32_t)(choice % im->settings.partitions);
    return true;
}

/* The line's message, with the rest of its time to live. The mailbox gets an expired message too, because it
 * may have to make a dead letter of it, or to retain it. */
static mr_publication aged_message(struct importer *im, const struct record *line) {
    mr_publication m = line->message;
    if (line->settled_count && line->settled_count == im->subscriptions->count)
        return m;
    m.ttl_ms = ttl_rest_ms(m.ttl_ms, MAX(line->time_us, m.at_us), wall_us() + im->clock_lead_us);
    im->expired += m.ttl_ms == TTL_OVER_MS;
    return m;
}

static void publish_line(struct importer *im, const struct record *line, uint64_t number) {
    if (im->failed_line)
        return;
    struct sent *sent = xmalloc(sizeof *sent);
    mr_error error;
    *sent = (struct sent){im, number};
    mr_publication message = aged_message(im, line);
    if (due_mistake(message.at_us).refuses) /* an earlier release has accepted the message, and it is due */
        message.at_us = 0;
    if (mr_publish_async(im->cli->client, im->mailbox, &message, MR_TIMEOUT_DEFAULT, 0, on_published, sent,
                         &error) != MR_OK)
        on_published(sent, NULL, &error);
}

static void publish_group(struct importer *im) {
    struct decoder lines = decoder_of(im->group.data, im->group.size);
    struct record line;
    while (parsed_next(&lines, &line))
        publish_line(im, &line, decode_varint(&lines));
    im->group.size = 0;
}

/* Parsing is slower than publishing, so lines that are published as they come make many small batches. */
static void add_to_group(struct importer *im, const struct record *line) {
    const struct input *in = &im->reader.input;
    if (im->group.size + in->size > im->group_bytes_max) {
        publish_group(im);
        publish_line(im, line, in->line);
        return;
    }
    parsed_add(&im->group, line);
    encode_varint(&im->group, in->line);
}

/* Waits until the run of settled lines is stored. */
static void end_run(struct importer *im) {
    mr_error error;
    if (!im->settled)
        return;
    if (mr_restore_close(im->settled, NULL, &error) == MR_OK)
        im->stored += im->run;
    else if (error.code == MR_EDENIED)
        fail_at(im, im->run_line, error.code,
                "only an administrator can import settled messages; export with --subscription instead");
    else
        fail_at(im, im->run_line, error.code, error.text);
    im->settled = NULL;
}

/* Only a restore can store a message as settled. It waits for the earlier lines, to keep the order. */
static void restore_line(struct importer *im, const struct record *line) {
    uint8_t id[MR_BACKUP_ID_BYTES];
    mr_error error;
    if (!im->settled) {
        cli_await_receipts(im->cli);
        randombytes_buf(id, sizeof id);
        im->run = 0;
        im->run_line = im->reader.input.line;
        if (!im->failed_line &&
            mr_restore_open(im->cli->client, im->mailbox, id, MR_TIMEOUT_DEFAULT, &im->settled, &error))
            fail_at(im, im->run_line, error.code, error.text);
    }
    im->run++;
    const mr_publication message = aged_message(im, line);
    if (im->settled &&
        mr_restore_add(im->settled, line->partition, &message, line->settled, line->settled_count, NULL))
        end_run(im);
}

static void import_line(struct importer *im, struct record *line) {
    bool may_be_delay = line->passes_on && !ttl_passes_on(&im->settings);
    line->message.ttl_ms = may_be_delay ? 0 : ttl_shorter(line->message.ttl_ms, line->mailbox_ttl_ms);
    if (!fit_line(im, line)) {
        im->finished++;
    } else if (line->settled_count) {
        publish_group(im);
        restore_line(im, line);
    } else {
        end_run(im);
        add_to_group(im, line);
    }
}

/* ---- all lines ---- */

static void import_lines(struct importer *im) {
    struct reader *in = &im->reader;
    size_t limit = cli_message_limit(im->cli);
    bool warned = false;
    struct stat file;
    if (fstat(in->input.fd, &file) == 0 && S_ISREG(file.st_mode))
        im->group_bytes_max = IMPORT_GROUP_BYTES;
    while (!im->failed_line && reader_next(in, limit)) {
        if (in->record.unknown && !warned)
            cli_warn(im->cli, "line %" PRIu64 ": the field \"%.60s\" is unknown and is ignored",
                     in->input.line, in->record.unknown);
        warned = warned || in->record.unknown;
        import_line(im, &in->record);
        im->progress.messages++;
        im->progress.bytes += in->record.message.payload_size;
        progress_show(&im->progress);
    }
    publish_group(im);
    encoder_free(&im->group);
    end_run(im);
    if (in->error.code)
        fail_at(im, in->input.line, in->error.code, in->error.text);
}

static int import_report(const struct importer *im) {
    if (im->finished)
        cli_warn(im->cli, "left out %" PRIu64 " settled messages, for lack of retention", im->finished);
    if (im->expired)
        cli_warn(im->cli, "%" PRIu64 " messages have expired, because their time to live was over",
                 im->expired);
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
        json_print(json_pack("{s:I, s:I, s:I, s:o*, s:o*}", "imported", (json_int_t)im->stored, "duplicates",
                             (json_int_t)im->duplicates, "expired", (json_int_t)im->expired, "line",
                             im->failed_line ? json_integer((json_int_t)im->failed_line) : NULL, "error",
                             im->failed_line ? json_error(&im->error) : NULL));
    return exit_code_of(im->error.code);
}

/* ---- the guard ---- */

/* Returns where the input begins, or -1 with errno. A pipe is copied into a nameless file first. */
static off_t make_seekable(int *fd) {
    char bytes[INPUT_BUFFER_BYTES], path[PATH_MAX];
    off_t start = lseek(*fd, 0, SEEK_CUR);
    if (start >= 0)
        return start;
    snprintf(path, sizeof path, "%s/mailroom-XXXXXX", getenv("TMPDIR") ? getenv("TMPDIR") : "/var/tmp");
    int copy = mkostemp(path, O_CLOEXEC);
    if (copy < 0)
        return -1;
    unlink(path);
    ssize_t size;
    errno = ENOSPC; /* for a short write */
    while ((size = read(*fd, bytes, sizeof bytes)) > 0 && write(copy, bytes, (size_t)size) == size) {
    }
    *fd = copy;
    return size ? -1 : lseek(copy, 0, SEEK_SET);
}

/* Visits the lines that the import will store, which ends at a damaged one too. */
static void read_ahead(void *importer, saved_visit visit, void *ctx, mr_error *error) {
    struct importer *im = importer;
    size_t limit = cli_message_limit(im->cli);
    off_t start = make_seekable(&im->reader.input.fd);
    if (start < 0) {
        error->code = MR_EIO;
        snprintf(error->text, sizeof error->text, "cannot copy the input to check it: %s; use --file",
                 strerror(errno));
        return;
    }
    struct reader *in = memcpy(xmalloc(sizeof *in), &im->reader, sizeof *in);
    while (reader_next(in, limit) && (!fit_line(im, &in->record) || visit(ctx, &in->record))) {
    }
    lseek(in->input.fd, start, SEEK_SET);
    in->input.fd = -1; /* stays open for the import */
    reader_close(in);
    free(in);
}

static int guard_import(struct importer *im, const mr_mailbox_info *live) {
    mr_client *client = im->cli->client;
    struct restore_guard g = {
        .imports = true, .view = {client, MR_TIMEOUT_DEFAULT}, .price = price_new(client)};
    const struct incoming in = {.mailbox = live->name, .live = live, .read = read_ahead, .source = im};
    mr_error error = {0};
    int code = EXIT_DONE;
    if (!restore_guard_check(&g, &in, IMPORT_MS, &error))
        code = error.code ? cli_fail(im->cli, &error)
                          : cli_failed(im->cli, MR_EUNSAFE,
                                       "nothing was imported: %.180s; change that, or add --yes", g.obstacle);
    else if (g.warning[0])
        cli_warn(im->cli, "%s", g.warning);
    restore_guard_free(&g);
    price_free(g.price);
    return code;
}

static int check_mailbox(struct importer *im) {
    const mr_mailbox_info *mailbox;
    mr_error error;
    if (mr_subscriptions(im->cli->client, im->mailbox, MR_TIMEOUT_DEFAULT, &im->subscriptions, &error) ||
        mr_mailbox_show(im->cli->client, im->mailbox, MR_TIMEOUT_DEFAULT, &mailbox, &error))
        return cli_fail(im->cli, &error);
    im->settings = internal_in_force(mailbox->declared);
    im->clock_lead_us = mailbox->partitions_count ? internal_partition(mailbox, 0)->clock_lead_us : 0;
    if (im->skips_known && !mailbox->settings->dedup_window_ms)
        cli_warn(im->cli, "mailbox '%s' has no --dedup-window, so it knows %s", im->mailbox,
                 im->settings.drops_repeats ? "only exact repeats of the last 2m" : "no ids");
    int code = im->yes ? EXIT_DONE : guard_import(im, mailbox);
    mr_info_free(mailbox);
    return code;
}

static int import_all(struct importer *im) {
    import_lines(im);
    cli_await_receipts(im->cli);
    progress_end(&im->progress);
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
                               {"--yes", ARG_FLAG, &im.yes},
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
    mr_info_free(im.subscriptions);
    return code;
}

const struct command command_mailbox_import = {
    "mailbox import", "NAME [F | --file F] [--skip N] [--edited] [--skip-known-ids] [--yes]",
    "publish the messages of an export\n"
    "Restores bodies, keys, headers and attributes into a mailbox that exists. At a damaged or\n"
    "missing line it stops, and prints the line's number and how many messages were stored.\n"
    "Messages get new offsets and times; only 'mailroom restore' keeps those of a stream.\n"
    "A message keeps its deadline, so the message may expire at once.\n"
    "Subscriptions do not get what they had settled. If messages would be lost, it stores nothing.\n"
    "  --file F          read this file instead of standard input\n"
    "  --skip N          leave out the first N lines, to continue after an error\n"
    "  --edited          accept a file in which lines were changed or removed\n"
    "  --skip-known-ids  leave out messages whose id is in the mailbox's dedup window\n"
    "  --yes             import even if that removes messages (also: --accept-loss)\n",
    run_import};
