// SPDX-License-Identifier: Apache-2.0
/* mailroom backup: copies the cluster, reads the files back, and only then replaces the earlier backup. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/now.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "client/cli/backup/copy.h"
#include "client/cli/definitions.h"
#include "client/lib/admin/admin.h"

static volatile sig_atomic_t interrupted;

static void on_interrupt(int number) {
    interrupted = number;
}

/* 0: not known. A session that began before the cluster had formed learns the id only from a mailbox. */
static uint64_t cluster_id(mr_client *client) {
    const mr_mailbox_list *list = NULL;
    const mr_mailbox_info *info = NULL;
    uint64_t id = mr_client_cluster_id(client);
    if (id || mr_mailboxes(client, MR_TIMEOUT_DEFAULT, &list, NULL) != MR_OK)
        return id;
    for (size_t i = 0; i < list->count; i++)
        if (mr_mailbox_show(client, list->mailboxes[i]->name, MR_TIMEOUT_DEFAULT, &info, NULL) !=
            MR_ENOTFOUND)
            break;
    if (info)
        id = info->cluster_id;
    mr_info_free(info);
    mr_info_free(list);
    return id;
}

static uint32_t generation(struct backup *b) {
    const mr_cluster_info *info = NULL;
    mr_error error;
    if (mr_cluster_status(b->cli->client, MR_TIMEOUT_DEFAULT, &info, &error) != MR_OK)
        folder_fail(&b->folder, error.code, "%s", error.text);
    uint32_t number = info && info->sites ? info->sites->generation : 0;
    mr_info_free(info);
    return number;
}

static void read_back_messages(struct backup *b, const struct source *s) {
    char file[FOLDER_NAME_BYTES];
    uint32_t crc;
    if (folder_checksum(&b->folder, folder_messages_name(s->id, s->name, file), &crc) && crc != s->crc)
        folder_fail(&b->folder, MR_EIO, "a restore could not read %.100s: it reads back changed", file);
}

static void read_back_definitions(struct backup *b, json_t *written) {
    char path[PATH_MAX];
    struct document d = {.file = FOLDER_DEFINITIONS};
    definitions_read(b->cli, folder_path(&b->folder, FOLDER_DEFINITIONS, path), &d);
    if (d.errors_count || !document_equals(&d, d.root, written))
        folder_fail(&b->folder, MR_EINVALID, "a restore could not read the definitions: %.150s",
                    d.errors_count ? json_string_value(json_array_get(d.errors, 0))
                                   : "they read back changed");
    document_free(&d);
}

static void write_definitions(struct backup *b, json_t *root, uint32_t *crc) {
    FILE *file = folder_append(&b->folder, FOLDER_DEFINITIONS);
    if (file && !definitions_write(file, root, false) && !ferror(file))
        folder_fail(&b->folder, MR_EINVALID, DEFINITIONS_NOT_UTF8);
    if (file && ftello(file) > (off_t)DEFINITIONS_BYTES_MAX)
        folder_fail(&b->folder, MR_ETOOLARGE, "the definitions exceed the %zu MiB that a restore can read",
                    DEFINITIONS_BYTES_MAX / MIB);
    if (file && folder_finish(&b->folder, FOLDER_DEFINITIONS, file, 0))
        folder_checksum(&b->folder, FOLDER_DEFINITIONS, crc);
    if (backup_goes_on(b))
        read_back_definitions(b, root);
}

static json_t *left_out_names(const struct backup *b, const json_t *defined) {
    json_t *names = json_array(), *value;
    const char *name;
    json_object_foreach(b->left_out, name, value) {
        if (json_object_get(defined, name))
            json_array_append_new(names, json_string(name));
    }
    return names;
}

/* A mailbox with gaps is also in `left_out`, where scripts look for missing messages. */
static void note_gaps(const struct backup *b, json_t *summary) {
    json_t *unreadable = json_object();
    for (const struct source *s = b->sources; s; s = s->hh.next) {
        if (!s->gaps.messages)
            continue;
        json_t *gaps =
            json_pack("{s:I, s:s}", "messages", (json_int_t)s->gaps.messages, "where", s->gaps.where);
        json_object_set_new(unreadable, s->name, gaps);
        json_array_append_new(json_object_get(summary, "left_out"), json_string(s->name));
    }
    json_object_set_new(summary, "unreadable", unreadable);
}

/* Adds to a stream's entry the limits that a policy has raised, so that a restore notices the lack of that
 * policy. */
static void note_lengthened(const mr_mailbox_info *mailbox, json_t *files) {
    json_t *entry = json_object_get(files, mailbox->name);
    if (!entry || !internal_is_stream(mailbox->declared))
        return;
    const mr_settings *in_force = mailbox->settings, *own = mailbox->declared->own;
    if (own->retain_ms && own->retain_ms < in_force->retain_ms)
        json_object_set_new(entry, "policy_retain_us", json_integer(in_force->retain_ms * USEC_MS));
    if (own->retain_bytes && own->retain_bytes < in_force->retain_bytes)
        json_object_set_new(entry, "policy_retain_bytes", json_integer((json_int_t)in_force->retain_bytes));
}

/* Returns the summary. */
static json_t *commit(struct backup *b, int64_t began_us) {
    char began[TIME_TEXT_BYTES], ended[TIME_TEXT_BYTES];
    uint32_t crc = 0;
    json_int_t messages = 0;
    json_t *root = b->definitions, *defined = json_object_get(root, "mailboxes"), *files = json_object();
    progress_end(&b->progress);
    for (size_t i = 0; i < b->exported->count; i++) { /* an export omits the route of a single partition */
        const mr_mailbox_info *m = b->exported->mailboxes[i];
        if (m->settings->route == MR_ROUTE_ROUND_ROBIN)
            json_object_set_new(json_object_get(defined, m->name), "route",
                                json_string(route_name(ROUTE_ROUND_ROBIN)));
    }
    write_definitions(b, root, &crc);
    for (struct source *s = b->sources; s && backup_goes_on(b); s = s->hh.next) {
        if (!json_object_get(defined, s->name))
            source_discard(b, s);
        bool is_stream = source_is_stream(b, s);
        if (s->messages)
            read_back_messages(b, s);
        else if (!is_stream || !s->next_offset)
            continue;
        json_object_set_new(files, s->name,
                            json_pack("{s:I, s:I, s:o*}", "id", (json_int_t)s->id, "messages",
                                      (json_int_t)s->messages, "next_offset",
                                      is_stream ? json_integer((json_int_t)s->next_offset) : NULL));
        messages += (json_int_t)s->messages;
    }
    for (size_t i = 0; i < b->exported->count; i++)
        note_lengthened(b->exported->mailboxes[i], files);
    json_t *summary =
        json_pack("{s:s, s:s, s:I, s:I, s:I}", "began", time_text(began_us, 6, began), "ended",
                  time_text(wall_us(), 6, ended), "mailboxes", (json_int_t)json_object_size(defined), "users",
                  (json_int_t)json_object_size(json_object_get(root, "users")), "messages", messages);
    json_object_set_new(summary, "left_out", left_out_names(b, defined));
    note_gaps(b, summary);
    json_object_set_new(summary, "may_lack_moved", json_boolean(b->may_lack_moved));
    json_t *index = json_pack("{s:O, s:o, s:I, s:o}", "summary", summary, "cluster",
                              json_sprintf("%" PRIx64, b->folder.cluster), "definitions_crc", (json_int_t)crc,
                              "mailboxes", files);
    json_object_set_new(index, "pins", json_true()); /* see before_pins in struct document */
    json_object_set_new(index, "names", json_true());
    if (b->folder.generation)
        json_object_set_new(index, "generation", json_integer(b->folder.generation));
    if (b->folder.cluster && backup_goes_on(b) && cluster_id(b->cli->client) != b->folder.cluster)
        folder_fail(&b->folder, MR_EUNAVAILABLE, "another cluster has taken over the address meanwhile");
    if (backup_goes_on(b) && generation(b) != b->folder.generation)
        folder_fail(&b->folder, MR_EUNAVAILABLE, "a site was promoted meanwhile");
    if (backup_goes_on(b))
        folder_commit(&b->folder, index);
    json_decref(index);
    return summary;
}

static void warn_of_left_out(const struct backup *b, const char *name) {
    const struct source *s;
    char text[COUNTED_BYTES];
    HASH_FIND_STR(b->sources, name, s);
    if (s && s->gaps.messages)
        cli_warn(b->cli, "mailbox %s: left out %s that no running replica can read (%s)", name,
                 counted((int64_t)s->gaps.messages, "message", text), s->gaps.where);
    else
        cli_warn(b->cli, "left out the messages of the unreachable mailbox %s", name);
}

static int report(const struct backup *b, json_t *summary) {
    if (b->folder.error.code) {
        int code = cli_fail(b->cli, &b->folder.error);
        print_line(stderr, "mailroom backup: no backup was made; an earlier one in this folder stays");
        return code;
    }
    const json_t *left_out = json_object_get(summary, "left_out");
    for (size_t i = 0; i < json_array_size(left_out); i++)
        warn_of_left_out(b, json_string_value(json_array_get(left_out, i)));
    if (b->folder.aside[0])
        cli_warn(b->cli,
                 "the earlier backup may have what this one lacks, and stays in %s; "
                 "'mailroom restore %s --mailbox NAME' restores one of its mailboxes",
                 b->folder.aside, b->folder.aside);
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
    sources_free(b);
    json_decref(b->definitions);
    mr_info_free(b->exported);
    json_decref(b->left_out);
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
    bool skips_unreachable = false;
    const struct arg args[] = {{"--skip-unreachable", ARG_FLAG, &skips_unreachable}, {.kind = ARG_END}};
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "DIR");
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    struct backup b = {.cli = cli,
                       .skips_unreachable = skips_unreachable,
                       .interrupted = &interrupted,
                       .left_out = json_object(),
                       .folder.path = p.items[0],
                       .progress = {"read", isatty(STDERR_FILENO) ? PROGRESS_TERMINAL : PROGRESS_LINES}};
    if (definitions_all_reachable(cli, &b.folder.error)) {
        catch_interrupts();
        b.folder.cluster = cluster_id(cli->client);
        b.folder.generation = generation(&b);
        if (folder_create(&b.folder))
            copy_cluster(&b);
    }
    json_t *summary = backup_goes_on(&b) ? commit(&b, began_us) : NULL;
    progress_end(&b.progress);
    code = report(&b, summary);
    json_decref(summary);
    backup_free(&b);
    if (interrupted && code != EXIT_DONE)
        raise(interrupted);
    return code;
}

const struct command command_backup = {
    "backup", "DIR [--skip-unreachable]",
    "write definitions, users and messages of the running cluster into a folder\n"
    "Changes nothing; publishers and consumers go on. Records what each subscription has settled.\n"
    "An earlier backup in DIR is replaced only when the new one has been read back; one of another\n"
    "cluster never is. Only you can read the files. Needs an administrator.\n"
    "  --skip-unreachable  leave out and name the mailboxes that do not answer within --timeout,\n"
    "                      and the messages that no running replica can read\n",
    run_backup};
