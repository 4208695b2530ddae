// SPDX-License-Identifier: Apache-2.0
/*
 * mailroom backup. Mailboxes are read one after the other while clients go on, so a message can die before it
 * is read, and arrive in a mailbox that has been read already. A dead letter is stored in its targets before
 * it is settled at its source. So if a mailbox has given up messages that were not read, its targets are read
 * again, from where they ended. That repeats until no such mailbox is left, which also ends cycles of
 * retries.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <uthash.h>

#include "base/states.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "client/cli/backup/folder.h"
#include "client/cli/backup/lines.h"
#include "client/cli/definitions.h"
#include "model/dead_letter_key.h"
#include "model/route.h"

enum { ROUNDS_MAX = 1000, ROUNDS_MS_MAX = 60000 /* a backup gives up when both are passed */ };

struct source { /* a mailbox */
    char *name;
    uint64_t id;                   /* 0: it does not exist, or is not known yet */
    uint64_t *offsets;             /* how far each partition is read; NULL: not read yet */
    size_t partitions;             /* of the latest mailbox with this name */
    char *target, *exchange, *key; /* of its dead letters */
    uint64_t dead_before, dead;    /* its count of dead letters after the two latest reads */
    uint64_t messages;             /* in its file */
    bool wanted;                   /* it must be read, or read again */
    UT_hash_handle hh;
};

struct backup {
    struct cli *cli;
    struct folder folder; /* has the error */
    struct source *sources;
    uint64_t cluster;
    struct exchanges exchanges;
    bool by_headers; /* one of them routes by headers */
    struct progress progress;

    /* of the running read */
    char file[FOLDER_NAME_BYTES];
    struct writer writer;
    uint64_t whole; /* messages that no subscription had settled */
};

static volatile sig_atomic_t interrupted;

static void on_interrupt(int number) {
    interrupted = number;
}

static bool goes_on(struct backup *b) {
    if (interrupted)
        folder_fail(&b->folder, MR_ECANCELLED, "interrupted");
    return !b->folder.error.code;
}

/* ---- which mailboxes to read ---- */

static struct source *want(struct backup *b, const char *name) {
    struct source *s;
    HASH_FIND_STR(b->sources, name, s);
    if (!s) {
        s = xcalloc(1, sizeof *s);
        s->name = xstrdup(name);
        HASH_ADD_KEYPTR(hh, b->sources, s->name, strlen(s->name), s);
    }
    s->wanted = true;
    return s;
}

static void text_set(char **place, const char *text) {
    free(*place);
    *place = text[0] ? xstrdup(text) : NULL;
}

static void note_targets(struct source *s, const mr_settings *settings) {
    text_set(&s->target, settings->dead_letter);
    text_set(&s->exchange, settings->dead_letter_exchange);
    text_set(&s->key, settings->dead_letter_key);
}

static void want_all(struct backup *b) {
    const mr_mailbox_list *list = NULL;
    mr_mailboxes(b->cli->client, MR_TIMEOUT_DEFAULT, &list, &b->folder.error);
    for (size_t i = 0; list && i < list->count; i++)
        if (!list->mailboxes[i]->settings->owner[0])
            note_targets(want(b, list->mailboxes[i]->name), list->mailboxes[i]->settings);
    mr_info_free(list);
}

static void want_address(struct backup *b, const char *address) {
    const mr_resolved *resolved = NULL;
    if (name_valid(address))
        want(b, address);
    else if (mr_mailbox_resolve(b->cli->client, address, MR_TIMEOUT_DEFAULT, &resolved, &b->folder.error) ==
             MR_OK)
        want(b, resolved->mailbox);
    mr_info_free(resolved);
}

/* Where the routing depends on the message, all mailboxes count that some message could reach. */
static void want_targets(struct backup *b, const struct source *s) {
    struct routes routes = {0};
    const struct route_message keyed = {.key = s->key ? dead_letter_key_read(s->key) : ""};
    bool direct = s->exchange && route_is_default(s->exchange);
    if (s->target && !s->exchange)
        want_address(b, s->target);
    else if (direct && !s->key)
        want_all(b);
    else if (s->exchange)
        route_targets(&b->exchanges, s->exchange, s->key && (direct || !b->by_headers) ? &keyed : NULL,
                      &routes);
    for (size_t i = 0; i < routes.count && goes_on(b); i++)
        want_address(b, routes.items[i].mailbox);
    routes_free(&routes);
}

/* ---- one mailbox ---- */

static int on_message(void *ctx, const mr_peeked *message) {
    struct backup *b = ctx;
    if (!b->writer.to)
        b->writer.to = folder_append(&b->folder, b->file);
    b->whole += !message->settled_count && !state_is(message->state, STATE_SCHEDULED);
    return !goes_on(b) || !writer_add(&b->writer, message);
}

static uint64_t offsets_sum(const struct source *s) {
    uint64_t sum = 0;
    for (size_t i = 0; i < s->partitions; i++)
        sum += s->offsets[i];
    return sum;
}

/* True: some subscription had settled one of the new messages. */
static bool read_new(struct backup *b, struct source *s, mr_error *error) {
    unsigned flags = s->offsets ? 0 : MR_READ_SCHEDULED;
    if (!s->offsets)
        s->offsets = xcalloc(s->partitions, sizeof *s->offsets);
    uint64_t before = offsets_sum(s);
    folder_messages_name(s->id, s->name, b->file);
    b->writer = (struct writer){.with_settled = true, .progress = &b->progress};
    b->whole = 0;
    mr_mailbox_read_from(b->cli->client, s->name, s->offsets, s->partitions, flags, on_message, b,
                         MR_TIMEOUT_DEFAULT, error);
    if (b->writer.to) {
        writer_end(&b->writer, !error->code);
        folder_finish(&b->folder, b->file, b->writer.to, b->writer.error);
    }
    s->messages += b->writer.count;
    return offsets_sum(s) - before != b->whole;
}

static void discard(struct backup *b, struct source *s) {
    char path[PATH_MAX];
    if (s->offsets)
        unlink(folder_path(&b->folder, folder_messages_name(s->id, s->name, b->file), path));
    free(s->offsets);
    s->offsets = NULL;
    s->id = s->dead_before = s->dead = s->messages = 0;
}

/* True: its count of dead letters may have risen since before the previous read, when the first of the new
 * messages arrived. */
static bool some_died(struct source *s, const mr_mailbox_info *now) {
    uint64_t dead = 0;
    bool unknown = false;
    for (size_t i = 0; i < now->partitions_count; i++) {
        const mr_partition_info *p = now->partitions[i];
        unknown |= p->no_reply || !state_is(p->state, STATE_OK);
        for (size_t k = 0; k < p->subscriptions_count; k++)
            dead += p->subscriptions[k]->dead;
    }
    bool changed = unknown || dead != s->dead_before;
    s->dead_before = s->dead;
    s->dead = unknown ? UINT64_MAX : dead;
    return changed;
}

/* True: it may have given up messages that were not read. */
static bool read_source(struct backup *b, struct source *s) {
    const mr_mailbox_info *now = NULL;
    mr_error error = {0};
    bool missed = !s->id, known = s->id;
    s->wanted = false;
    if (known)
        missed = read_new(b, s, &error);
    bool replaced = error.code == MR_ENOTFOUND;
    if (!error.code || replaced)
        mr_mailbox_show(b->cli->client, s->name, MR_TIMEOUT_DEFAULT, &now, &error);
    if (now && now->id == s->id && !replaced) {
        missed &= some_died(s, now);
    } else if (now || error.code == MR_ENOTFOUND) {
        discard(b, s);
        missed = (known || !now) && (s->target || s->exchange);
        s->wanted = now && !now->settings->owner[0];
        s->id = s->wanted ? now->id : 0;
        s->partitions = now ? now->partitions_count : 0;
    } else if (goes_on(b) && error.code == MR_EDENIED) {
        folder_fail(&b->folder, error.code,
                    "a backup reads all mailboxes: allow that with "
                    "\"mailroom user update NAME --consume '*'\"; %s",
                    error.text);
    } else if (goes_on(b)) {
        folder_fail(&b->folder, error.code, "mailbox %s: %s", s->name, error.text);
    }
    if (now)
        b->cluster = now->cluster_id;
    if (now && !(missed && !s->offsets)) /* else the targets of its predecessor count first */
        note_targets(s, now->settings);
    mr_info_free(now);
    return missed;
}

/* Reads all wanted mailboxes. Returns one that has missed messages, or NULL. */
static const struct source *read_round(struct backup *b, bool first) {
    const struct source *missed = NULL;
    for (struct source *s = b->sources; s && goes_on(b); s = s->hh.next) {
        bool misses = false;
        b->progress.mailbox += first;
        if (s->wanted && !s->id) /* to learn of it */
            misses = read_source(b, s);
        if (s->wanted && goes_on(b))
            misses |= read_source(b, s);
        if (misses && !first && goes_on(b))
            want_targets(b, s);
        if (!s->id) {
            text_set(&s->target, "");
            text_set(&s->exchange, "");
        }
        missed = misses || s->wanted ? s : missed;
        progress_show(&b->progress);
    }
    return missed;
}

/* The first round takes long, and settings and bindings may change during it. So the second reads every
 * mailbox. */
static void read_all(struct backup *b) {
    want_all(b);
    b->progress.mailboxes = HASH_COUNT(b->sources);
    const struct source *missed = read_round(b, true);
    if (missed && goes_on(b))
        b->by_headers = exchanges_fetch(b->cli->client, &b->exchanges, &b->folder.error);
    if (missed && goes_on(b))
        want_all(b);
    int64_t began = now_ms();
    for (unsigned round = 0; missed && goes_on(b); round++) {
        if (round > ROUNDS_MAX && now_ms() - began > ROUNDS_MS_MAX)
            folder_fail(
                &b->folder, MR_EUNAVAILABLE,
                "messages of %.100s die and return faster than they can be read: pause its subscriptions "
                "during the backup",
                missed->name);
        else
            missed = read_round(b, false);
    }
}

/* ---- the command ---- */

/* A backup that cannot be restored must not replace the earlier one. */
static void read_back(struct backup *b, json_t *written) {
    char path[PATH_MAX];
    struct document d = {.file = FOLDER_DEFINITIONS};
    definitions_read(b->cli, folder_path(&b->folder, FOLDER_DEFINITIONS, path), &d);
    if (d.errors_count || !document_equals(&d, d.root, written))
        folder_fail(&b->folder, MR_EINVALID, "a restore could not read the definitions: %.150s",
                    d.errors_count ? json_string_value(json_array_get(d.errors, 0))
                                   : "they read back changed");
    document_free(&d);
}

/* The definitions come last, so that they have every mailbox into which a message has moved. */
static json_t *write_definitions(struct backup *b, uint32_t *crc) {
    json_t *root = definitions_collect(b->cli, &b->folder.error);
    FILE *file = goes_on(b) ? folder_append(&b->folder, FOLDER_DEFINITIONS) : NULL;
    if (file && !definitions_write(file, root, false) && !ferror(file))
        folder_fail(&b->folder, MR_EINVALID, DEFINITIONS_NOT_UTF8);
    if (file && ftello(file) > (off_t)DEFINITIONS_BYTES_MAX)
        folder_fail(&b->folder, MR_ETOOLARGE, "the definitions exceed the %zu MiB that a restore can read",
                    DEFINITIONS_BYTES_MAX / MIB);
    if (file && folder_finish(&b->folder, FOLDER_DEFINITIONS, file, 0))
        folder_checksum(&b->folder, FOLDER_DEFINITIONS, crc);
    if (goes_on(b))
        read_back(b, root);
    return root;
}

/* Returns the summary. */
static json_t *commit(struct backup *b, int64_t began_us) {
    char began[TIME_TEXT_BYTES], ended[TIME_TEXT_BYTES];
    uint32_t crc = 0;
    json_int_t messages = 0;
    json_t *root = write_definitions(b, &crc), *defined = json_object_get(root, "mailboxes"),
           *files = json_object();
    for (struct source *s = b->sources; s && goes_on(b); s = s->hh.next) {
        if (!json_object_get(defined, s->name))
            discard(b, s);
        if (s->messages)
            json_object_set_new(
                files, s->name,
                json_pack("{s:I, s:I}", "id", (json_int_t)s->id, "messages", (json_int_t)s->messages));
        messages += (json_int_t)s->messages;
    }
    json_t *summary =
        json_pack("{s:s, s:s, s:I, s:I, s:I}", "began", time_text(began_us, 6, began), "ended",
                  time_text(wall_us(), 6, ended), "mailboxes", (json_int_t)json_object_size(defined), "users",
                  (json_int_t)json_object_size(json_object_get(root, "users")), "messages", messages);
    json_t *index =
        json_pack("{s:O, s:o, s:I, s:o}", "summary", summary, "cluster", json_sprintf("%" PRIx64, b->cluster),
                  "definitions_crc", (json_int_t)crc, "mailboxes", files);
    json_object_set_new(index, "pins", json_true()); /* see before_pins in struct document */
    if (goes_on(b))
        folder_commit(&b->folder, index);
    json_decref(index);
    json_decref(root);
    return summary;
}

static int report(const struct backup *b, json_t *summary) {
    if (b->folder.error.code) {
        int code = cli_fail(b->cli, &b->folder.error);
        print_line(stderr, "mailroom backup: no backup was made; an earlier one in this folder stays");
        return code;
    }
    if (b->cli->json)
        return json_print(json_incref(summary));
    char texts[3][COUNTED_BYTES];
    print_line(stdout, "backed up %s, %s and %s into %s",
               counted(json_integer_value(json_object_get(summary, "messages")), "message", texts[0]),
               counted(json_integer_value(json_object_get(summary, "mailboxes")), "mailbox", texts[1]),
               counted(json_integer_value(json_object_get(summary, "users")), "user", texts[2]),
               b->folder.path);
    return EXIT_DONE;
}

static void backup_free(struct backup *b) {
    struct source *s = b->sources, *next;
    HASH_CLEAR(hh, b->sources);
    for (; s; s = next) {
        next = s->hh.next;
        free(s->name);
        free(s->offsets);
        free(s->target);
        free(s->exchange);
        free(s->key);
        free(s);
    }
    exchanges_free(&b->exchanges);
    folder_close(&b->folder);
}

/* The first signal lets the backup remove its files; the second ends it at once. */
static void catch_interrupts(void) {
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    const struct sigaction action = {.sa_handler = on_interrupt,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    struct sigaction before;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            sigaction(numbers[i], &action, NULL);
    signal(SIGXFSZ, SIG_IGN);
}

static int run_backup(struct cli *cli, char **argv) {
    struct positionals p;
    int64_t began_us = wall_us();
    int code = args_parse(cli, (const struct arg[]){{.kind = ARG_END}}, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "DIR");
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    struct backup b = {.cli = cli,
                       .folder.path = p.items[0],
                       .progress = {"read", isatty(STDERR_FILENO) ? PROGRESS_TERMINAL : PROGRESS_LINES}};
    if (definitions_all_reachable(cli, &b.folder.error)) {
        catch_interrupts();
        if (folder_create(&b.folder))
            read_all(&b);
    }
    json_t *summary = goes_on(&b) ? commit(&b, began_us) : NULL;
    progress_end(&b.progress);
    code = report(&b, summary);
    json_decref(summary);
    backup_free(&b);
    if (interrupted && code != EXIT_DONE)
        raise(interrupted);
    return code;
}

const struct command command_backup = {
    "backup", "DIR",
    "write definitions, users and messages of the running cluster into a folder\n"
    "Changes nothing; publishers and consumers go on. Records what each subscription has settled.\n"
    "An earlier backup in DIR is replaced only when the new one is complete. Only you can read the\n"
    "files. Needs an administrator.\n",
    run_backup};
