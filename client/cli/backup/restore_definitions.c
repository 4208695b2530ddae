// SPDX-License-Identifier: Apache-2.0
/* The first step of a restore: applies the definitions of the backup. */
#include <string.h>

#include "client/cli/backup/restore.h"
#include "client/cli/backup/scope.h"
#include "client/cli/backup/stream.h"
#include "model/aside.h"

/* The failed messages of a mailbox come back with it. An aside that has outlived its mailbox has them. */
static void choose_aside(struct restore *r, struct document *d, const char *mailbox) {
    char aside[NAME_BYTES_MAX + 1];
    const mr_mailbox_info *live = NULL;
    json_t *defined = json_object_get(d->root, "mailboxes");
    if (!aside_name(mailbox, aside) || !document_flag(d, json_object_get(defined, aside), "aside", false))
        return;
    const json_t *entry = json_object_get(json_object_get(r->index, "mailboxes"), aside);
    const struct saved s = saved_of(r, aside, entry);
    mr_mailbox_show(r->cli->client, aside, MR_TIMEOUT_DEFAULT, &live, NULL);
    if (s.messages && !missing_is_original(&s, live))
        json_object_set_new(r->only, aside, json_true());
    mr_info_free(live);
}

static void find_chosen(struct restore *r, struct document *d) {
    const char *typed;
    json_t *value;
    json_object_foreach(r->typed, typed, value) {
        const char *name = scope_find(d, r->cli->vhost, typed);
        if (name)
            json_object_set_new(r->only, name, json_true());
        else
            folder_fail(&r->folder, MR_ENOTFOUND, "the backup has no mailbox '%s'", typed);
        if (name)
            choose_aside(r, d, name);
    }
    if (!r->folder.error.code)
        scope_check_policies(r->cli, d, r->only, r->untargeted, &r->folder.error);
}

static void leave_out_taken(struct restore *r, struct document *d) {
    const char *name;
    json_t *entry;
    json_object_foreach(json_object_get(r->index, "mailboxes"), name, entry) {
        struct saved s = saved_of(r, name, entry);
        struct stream_restore stream = {&s, r->folder.id, json_object_size(r->only)};
        if (s.is_stream && is_asked_for(r, name) && !r->folder.error.code &&
            stream_is_taken(&stream, &r->folder.error))
            json_object_set_new(r->taken, name, json_true());
    }
    scope_leave_out(d, r->taken);
}

/* left_out: gets the limits of virtual hosts that stay as they are. */
static void narrow(struct restore *r, struct document *d, json_t *only, json_t *left_out) {
    const struct host_fit fit = {json_object_get(r->index, "mailboxes"), !r->yes, left_out, r->crowded};
    if (json_object_size(r->typed) && !r->round)
        find_chosen(r, d);
    if (!r->round)
        leave_out_taken(r, d);
    if (json_object_size(only)) {
        scope_keep_mailboxes(d, only);
    } else if (r->cli->vhost) {
        scope_name_permissions(r->cli, d);
        scope_keep_host(d, r->cli->vhost);
    }
    if (!cli_credentials(r->cli) && json_object_size(json_object_get(d->root, "users"))) {
        cli_warn(r->cli, "users are left out, because the cluster has no logins");
        json_object_del(d->root, "users");
    }
    if (!r->folder.error.code)
        scope_fit_hosts(r->cli->client, d, &fit, &r->folder.error);
}

static void warn_of_each(const struct restore *r, const char *before, const json_t *texts) {
    for (size_t i = 0; i < json_array_size(texts); i++)
        cli_warn(r->cli, "%s%s", before, json_string_value(json_array_get(texts, i)));
}

/* A new policy changes existing mailboxes too, which only the price tells. */
static void name_altered(const struct restore *r, const struct definitions_result *result) {
    json_t *price = price_json(result->price), *mailbox, *row;
    const char *setting, *from, *to;
    size_t i, k;
    warn_of_each(r, "as in the backup: ", result->altered);
    json_array_foreach(json_object_get(price, "mailboxes"), i, mailbox) {
        bool has_new_policy = false; /* its row comes first */
        json_array_foreach(json_object_get(mailbox, "settings"), k, row) {
            if (json_unpack(row, "{s:s, s:s, s:s}", "setting", &setting, "from", &from, "to", &to) != 0)
                continue;
            has_new_policy |= strcmp(setting, "policy") == 0 || strcmp(setting, "operator-policy") == 0;
            if (has_new_policy)
                cli_warn(r->cli, "as in the backup: mailbox %s: %s '%s' to '%s'",
                         json_string_value(json_object_get(mailbox, "mailbox")), setting, from, to);
        }
    }
    json_decref(price);
}

static void note_expiring(struct restore *r, struct document *d, struct price *price) {
    json_t *all = document_named(d, d->root, "mailboxes"), *value;
    struct mailbox_settings s;
    const char *name;
    mr_error error;
    json_object_foreach(all, name, value) {
        if (price_settings(price, name, &s, &error) && s.expires)
            json_object_set_new(r->expiring, name, json_integer(duration_ms(s.expires)));
    }
}

static void note_subscriptions(struct restore *r, struct document *d) {
    json_t *all = document_named(d, d->root, "mailboxes"), *mailbox;
    const char *name;
    json_object_foreach(all, name, mailbox) {
        json_object_set(r->subscriptions, name, document_named(d, mailbox, "subscriptions"));
    }
}

/* The index remembers the answer, because both passes over the definitions must get the same. */
static bool too_tight(void *restore, const char *name, const struct mailbox_settings *settings) {
    struct restore *r = restore;
    json_t *entry = json_object_get(json_object_get(r->index, "mailboxes"), name);
    if (entry && !json_object_get(entry, "too_tight")) {
        const struct saved s = saved_of(r, name, entry);
        const mr_mailbox_info *live = NULL;
        mr_mailbox_show(r->cli->client, name, MR_TIMEOUT_DEFAULT, &live, NULL);
        bool gets_messages = live && (json_object_size(r->only) || !missing_is_original(&s, live));
        json_object_set_new(
            entry, "too_tight",
            json_boolean(gets_messages && restore_guard_may_drop(&r->folder, &s, live, settings)));
        mr_info_free(live);
    }
    return json_is_true(json_object_get(entry, "too_tight"));
}

static void name_kept_users(const struct restore *r, json_t *texts, const char *path) {
    warn_of_each(r, "left out: ", texts);
    if (json_array_size(texts))
        cli_warn(r->cli, "to bring a user back, give its entry in %s to 'mailroom definitions apply'", path);
}

int restore_definitions(struct restore *r, json_t *only, struct definitions_result *result) {
    char path[PATH_MAX];
    struct document d = {.file = folder_path(&r->folder, FOLDER_DEFINITIONS, path)};
    uint32_t crc;
    json_t *limits = json_array();
    bool damaged = folder_checksum(&r->folder, FOLDER_DEFINITIONS, &crc) &&
                   crc != json_integer_value(json_object_get(r->index, "definitions_crc"));
    if (damaged && r->skips_damage)
        cli_warn(r->cli, "%s is damaged or edited, and is used as it is", path);
    else if (damaged)
        folder_fail(&r->folder, MR_EINVALID,
                    "%.160s is damaged: its checksum does not match; --skip-damaged uses it as it is", path);
    int code = r->folder.error.code ? EXIT_DONE : definitions_read(r->cli, path, &d);
    d.before_pins = !json_is_true(json_object_get(r->index, "pins"));
    d.before_names = !json_is_true(json_object_get(r->index, "names"));
    if (d.root)
        narrow(r, &d, only, limits);
    if (r->folder.error.code)
        code = cli_fail(r->cli, &r->folder.error);
    const struct restoring restoring = {.too_tight = too_tight,
                                        .arg = r,
                                        .conflicts = r->conflicts,
                                        .revived = r->revived,
                                        .kept_users = json_array()};
    const struct apply_mode mode = {.dry_run = r->dry_run,
                                    .yes = true, /* `keeps` guards the messages */
                                    .restoring = &restoring,
                                    .keeps = r->yes ? PRICE_ANY : PRICE_KEEPS_LIVES,
                                    .result = result};
    if (code == EXIT_DONE)
        code = definitions_apply_and_print(r->cli, &d, &mode);
    if (code == EXIT_DONE) {
        warn_of_each(r, "left out: ", limits);
        json_array_extend(result->left_out, limits);
    }
    json_decref(limits);
    if (code == EXIT_DONE && result->began)
        name_altered(r, result);
    if (json_array_size(result->left_out))
        cli_warn(r->cli, "--yes also restores the definitions that remove messages or limit a host");
    if (code == EXIT_DONE) {
        name_kept_users(r, restoring.kept_users, path);
        json_array_extend(result->left_out, restoring.kept_users);
    }
    json_decref(restoring.kept_users);
    if (code == EXIT_DONE && !r->dry_run)
        note_expiring(r, &d, result->price);
    if (code == EXIT_DONE && r->dry_run)
        note_subscriptions(r, &d);
    document_free(&d);
    return code;
}
