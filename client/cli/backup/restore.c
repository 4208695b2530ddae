// SPDX-License-Identifier: Apache-2.0
/* mailroom restore: the definitions first, then mailbox after mailbox. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/cli/backup/folder.h"
#include "client/cli/backup/lines.h"
#include "client/cli/definitions.h"

struct restore {
    struct cli *cli;
    struct folder folder; /* has the error that ends the restore */
    json_t *index;
    json_t *only; /* the mailboxes that were asked for, as keys; empty: all */
    bool dry_run;
    struct progress progress;
    size_t changes;          /* of definitions */
    uint64_t stored, known;  /* messages: by this attempt; by an earlier one */
    json_t *intact, *failed; /* names of mailboxes */
    int code;                /* of the latest that has failed */
};

static bool add_name(void *only, const char *name) {
    return name_valid(name) && json_object_set_new(only, name, json_true()) == 0;
}

/* ---- definitions ---- */

/* Keeps the chosen mailboxes, their bindings, and the exchanges of those. */
static void keep_only(struct restore *r, struct document *d) {
    json_t *all = document_named(d, d->root, "mailboxes"), *mailboxes = json_object(),
           *exchanges = json_object();
    json_t *value, *binding, *all_exchanges = document_named(d, d->root, "exchanges");
    const char *name;
    size_t i;
    json_object_foreach(r->only, name, value) {
        if (json_object_set(mailboxes, name, json_object_get(all, name)) != 0)
            folder_fail(&r->folder, MR_ENOTFOUND, "the backup has no mailbox '%s'", name);
    }
    json_object_foreach(all_exchanges, name, value) {
        json_t *bindings = json_array();
        json_array_foreach(json_object_get(value, "bindings"), i, binding) {
            if (json_object_get(r->only, document_text(d, binding, "mailbox", "")))
                json_array_append(bindings, binding);
        }
        if (json_array_size(bindings) && json_object_set(value, "bindings", bindings) == 0)
            json_object_set(exchanges, name, value);
        json_decref(bindings);
    }
    d->root = document_keep(d, json_pack("{s:o, s:o}", "mailboxes", mailboxes, "exchanges", exchanges), 0);
}

static int restore_definitions(struct restore *r) {
    char path[PATH_MAX];
    struct document d = {.file = folder_path(&r->folder, FOLDER_DEFINITIONS, path)};
    uint32_t crc;
    if (folder_checksum(&r->folder, FOLDER_DEFINITIONS, &crc) &&
        crc != json_integer_value(json_object_get(r->index, "definitions_crc")))
        folder_fail(&r->folder, MR_EINVALID, "%.200s is damaged: its checksum does not match", path);
    int code = r->folder.error.code ? EXIT_DONE : definitions_read(r->cli, path, &d);
    d.before_pins = !json_is_true(json_object_get(r->index, "pins"));
    if (d.root && json_object_size(r->only))
        keep_only(r, &d);
    if (d.root && !cli_credentials(r->cli) && json_object_size(json_object_get(d.root, "users"))) {
        cli_warn(r->cli, "users are left out, because the cluster has no logins");
        json_object_del(d.root, "users");
    }
    if (r->folder.error.code)
        code = cli_fail(r->cli, &r->folder.error);
    struct definitions_result result = {0};
    const struct apply_mode mode = {.dry_run = r->dry_run, .keeps = PRICE_KEEPS_LIVES, .result = &result};
    if (code == EXIT_DONE)
        code = definitions_apply_and_print(r->cli, &d, &mode);
    r->changes = json_array_size(result.changes);
    definitions_result_free(&result);
    document_free(&d);
    return code;
}

/* ---- messages ---- */

/* True: it is the mailbox from which the backup was made, so it has lost nothing. */
static bool is_original(struct restore *r, const char *name, uint64_t id) {
    const char *cluster = json_string_value(json_object_get(r->index, "cluster"));
    const mr_mailbox_info *now = NULL;
    mr_error error;
    if (mr_mailbox_show(r->cli->client, name, MR_TIMEOUT_DEFAULT, &now, &error) != MR_OK &&
        error.code != MR_ENOTFOUND)
        folder_fail(&r->folder, error.code, "mailbox %s: %s", name, error.text);
    bool same = now && now->id == id && cluster && now->cluster_id == strtoull(cluster, NULL, 16);
    mr_info_free(now);
    return same;
}

/* Returns the number of messages that it has read. `to` is NULL in a dry run. */
static uint64_t add_lines(struct restore *r, struct reader *in, mr_restore *to) {
    struct record *record = &in->record;
    size_t limit = cli_message_limit(r->cli);
    uint64_t count = 0;
    for (; reader_next(in, limit); count++) {
        if (record->unknown) {
            in->error = (mr_error){.code = MR_EINVALID, .text = "damaged: it has an unknown field"};
            break;
        }
        if (record->has_offset) /* whatever this machine's clock says */
            record->message.at_us = 0;
        if (to && mr_restore_add(to, record->partition, &record->message, record->settled,
                                 record->settled_count, NULL))
            break;
        r->progress.messages++;
        r->progress.bytes += record->message.payload_size;
        progress_show(&r->progress);
    }
    return count;
}

/* A damaged file or a message that is too large concerns one mailbox. Other errors would meet the next one
 * too. */
static void mailbox_failed(struct restore *r, const char *name, const char *place, const mr_error *error) {
    progress_end(&r->progress);
    json_array_append_new(r->failed, json_string(name));
    r->code = error->code;
    if (place[0] || error->code == MR_ETOOLARGE)
        print_line(stderr, "mailroom restore: mailbox %s: %s%s%s", name, place, error->text,
                   error->code == MR_ETOOLARGE ? "; raise limits.message, and run it again" : "");
    else
        folder_fail(&r->folder, error->code, "%s", error->text);
}

static void restore_mailbox(struct restore *r, const char *name, uint64_t id, uint64_t messages) {
    char file[FOLDER_NAME_BYTES], path[PATH_MAX], place[PATH_MAX + 32];
    struct reader *in = xcalloc(1, sizeof *in);
    mr_restore *to = NULL;
    mr_error error = {0};
    uint64_t count = 0, known = 0;
    if (!reader_open(in, folder_path(&r->folder, folder_messages_name(id, name, file), path))) {
        in->error.code = MR_EIO;
        snprintf(in->error.text, sizeof in->error.text, "%s", input_error(&in->input));
    } else if (r->dry_run ||
               !mr_restore_open(r->cli->client, name, r->folder.id, MR_TIMEOUT_DEFAULT, &to, &error)) {
        count = add_lines(r, in, to);
    }
    if (to)
        mr_restore_close(to, &known, &error);
    if (!error.code) {
        r->stored += count - known;
        r->known += known;
    }
    if (!error.code && !in->error.code && count != messages)
        in->error =
            (mr_error){.code = MR_EINVALID, .text = "damaged: it has not as many messages as the index says"};
    snprintf(place, sizeof place, in->input.line ? "%s, line %" PRIu64 ": " : "%s: ", path, in->input.line);
    if (error.code || in->error.code)
        mailbox_failed(r, name, error.code ? "" : place, error.code ? &error : &in->error);
    reader_close(in);
    free(in);
}

static void restore_messages(struct restore *r) {
    json_t *all = json_object_get(r->index, "mailboxes"), *entry;
    bool chosen = json_object_size(r->only);
    const char *name;
    r->progress.mailboxes = json_object_size(chosen ? r->only : all);
    json_object_foreach(all, name, entry) {
        uint64_t id = (uint64_t)json_integer_value(json_object_get(entry, "id"));
        if (r->folder.error.code || (chosen && !json_object_get(r->only, name)))
            continue;
        r->progress.mailbox++;
        bool intact = !chosen && is_original(r, name, id);
        if (intact)
            json_array_append_new(r->intact, json_string(name));
        if (!r->folder.error.code && (!intact || r->dry_run)) {
            uint64_t stored = r->stored;
            restore_mailbox(r, name, id, (uint64_t)json_integer_value(json_object_get(entry, "messages")));
            r->stored = intact ? stored : r->stored;
        }
    }
    progress_end(&r->progress);
}

/* ---- the command ---- */

static bool index_is_whole(struct restore *r) {
    json_t *all = json_object_get(r->index, "mailboxes"), *entry;
    json_t *total = json_object_get(json_object_get(r->index, "summary"), "messages");
    bool valid = json_is_object(all) && json_is_integer(total);
    uint64_t sum = 0;
    const char *name;
    json_object_foreach(all, name, entry) {
        valid &= name_valid(name);
        sum += (uint64_t)json_integer_value(json_object_get(entry, "messages"));
    }
    return (valid && sum == (uint64_t)json_integer_value(total)) ||
           folder_fail(&r->folder, MR_EINVALID, "%.150s/" FOLDER_INDEX " is damaged", r->folder.path);
}

static int report(const struct restore *r) {
    const mr_error *error = &r->folder.error;
    char text[COUNTED_BYTES], other[COUNTED_BYTES];
    if (error->code) {
        print_line(stderr, "mailroom restore: %s", error->text);
        print_line(stderr, "mailroom restore: stopped; run it again to continue, which stores nothing twice");
    } else if (json_array_size(r->failed)) {
        print_line(stderr, "mailroom restore: errors in %s",
                   counted((int64_t)json_array_size(r->failed), "mailbox", text));
    }
    if (r->cli->json) {
        json_print(json_pack("{s:I, s:I, s:I, s:O, s:O, s:b, s:o*}", "restored", (json_int_t)r->stored,
                             "restored_before", (json_int_t)r->known, "changes", (json_int_t)r->changes,
                             "intact", r->intact, "incomplete", r->failed, "dry_run", r->dry_run, "error",
                             error->code ? json_error(error) : NULL));
    } else if (!error->code) {
        printf("%s %s and %s\n", r->dry_run ? "would restore" : "restored",
               counted((int64_t)r->stored, "message", text),
               counted((int64_t)r->changes, "definition", other));
        if (r->known)
            printf("an earlier attempt had restored %s\n", counted((int64_t)r->known, "message", text));
        if (json_array_size(r->intact))
            printf("left the messages of %s that still existed; --mailbox NAME adds those of the backup\n",
                   counted((int64_t)json_array_size(r->intact), "mailbox", text));
    }
    return exit_code_of(error->code ? error->code : r->code);
}

static int restore_all(struct restore *r) {
    r->index = folder_read(&r->folder);
    if (!r->index || !index_is_whole(r))
        return cli_fail(r->cli, &r->folder.error);
    int code = cli_client(r->cli, 0);
    if (code == EXIT_DONE && !definitions_all_reachable(r->cli, &r->folder.error))
        code = cli_fail(r->cli, &r->folder.error);
    if (code == EXIT_DONE)
        code = restore_definitions(r);
    if (code != EXIT_DONE)
        return code;
    restore_messages(r);
    return report(r);
}

static int run_restore(struct cli *cli, char **argv) {
    struct restore r = {.cli = cli,
                        .only = json_object(),
                        .intact = json_array(),
                        .failed = json_array(),
                        .progress = {"read", isatty(STDERR_FILENO) ? PROGRESS_TERMINAL : PROGRESS_LINES}};
    const struct arg args[] = {
        {"--mailbox", ARG_CUSTOM, r.only, .expected = "the name of a mailbox", .parse_custom = add_name},
        {"--dry-run", ARG_FLAG, &r.dry_run},
        {.kind = ARG_END}};
    struct positionals p;
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "DIR");
    if (code == EXIT_DONE) {
        r.folder.path = p.items[0];
        code = restore_all(&r);
    }
    folder_close(&r.folder);
    json_decref(r.index);
    json_decref(r.only);
    json_decref(r.intact);
    json_decref(r.failed);
    return code;
}

const struct command command_restore = {
    "restore", "DIR [--mailbox NAME]... [--dry-run]",
    "bring back the definitions, users and messages of a backup\n"
    "Subscriptions do not get what they had settled. Can be repeated after an interruption, and stores\n"
    "nothing twice. A mailbox that has existed since the backup keeps its own messages. Needs an\n"
    "administrator.\n"
    "  --mailbox NAME  only this mailbox and its bindings, also if it still exists; may be repeated\n"
    "  --dry-run       change nothing, but read and check all files\n",
    run_restore};
