// SPDX-License-Identifier: Apache-2.0
/* mailroom restore: the definitions first, then the messages, in the order of their mailboxes. */
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/cli/backup/keeper.h"
#include "client/cli/backup/restore.h"
#include "client/cli/backup/stream.h"
#include "client/lib/admin/admin.h"
#include "model/removal.h"
#include "model/status/states.h"

#define PARSED_BYTES_MAX (64 * MIB) /* files beyond this are parsed again to be stored */

enum {
    STORE_PER_READ = 3, /* storing a file takes about so many times as long as reading it */
    MAILBOX_MS = 10,    /* and each mailbox takes this */
    ENDING_MS = 1000,
    SHOW_PAUSE_MS = 10,
    SHOWN_MS_MAX = 1000, /* an older state of a mailbox is asked for again */
    ROUNDS_MAX = 4
};

static bool add_name(void *typed, const char *name) {
    return name[0] && strlen(name) < ROUTE_NAME_BYTES &&
           json_object_set_new_nocheck(typed, name, json_true()) == 0;
}

/* ---- one mailbox ---- */

/* The restore goes on with the other mailboxes. */
__attribute__((format(printf, 4, 5))) static void mailbox_failed(struct restore *r, const char *name,
                                                                 int code, const char *format, ...) {
    char text[4 * MR_ERROR_TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    progress_end(&r->progress);
    print_line(stderr, "mailroom restore: mailbox %s: %s", name, text);
    r->code = code;
    for (size_t i = 0; i < json_array_size(r->failed); i++)
        if (strcmp(json_string_value(json_array_get(r->failed, i)), name) == 0)
            return;
    json_array_append_new(r->failed, json_string(name));
}

static void note_error(struct restore *r, struct target *t, const mr_error *error) {
    const char *name = t->saved.name;
    bool has_expired = error->code == MR_ENOTFOUND && t->expires && r->round < ROUNDS_MAX;
    t->done &= !has_expired;
    r->repeats |= has_expired;
    if (!error->code || has_expired)
        return;
    if (error->code == MR_ETOOLARGE)
        mailbox_failed(r, name, error->code, "%s; raise limits.message, and run it again", error->text);
    else if (error->code == MR_EEXISTS)
        mailbox_failed(r, name, error->code, "%s; " STREAM_TAKEN_ADVICE, error->text);
    else if (error->code == MR_ENOTFOUND)
        mailbox_failed(r, name, error->code, "%s", error->text);
    else /* the next mailbox would meet this error too */
        folder_fail(&r->folder, error->code, "mailbox %s: %s", name, error->text);
}

static bool has_all_counts(const mr_mailbox_info *live) {
    for (size_t i = 0; i < live->partitions_count; i++)
        if (live->partitions[i]->no_reply || !state_is(live->partitions[i]->state, STATE_OK))
            return false;
    return true;
}

/* Waits for the mailbox's leaders. NULL without an error: a dry run has not created the mailbox. */
static const mr_mailbox_info *show(const struct restore *r, const struct saved *s, mr_error *error) {
    const mr_mailbox_info *live = NULL;
    int64_t until = now_ms() + r->cli->timeout_ms;
    while (!error->code && !mr_mailbox_show(r->cli->client, s->name, MR_TIMEOUT_DEFAULT, &live, error)) {
        if (live->partitions_count != s->partitions_count)
            *error = (mr_error){.code = MR_ENOTFOUND, .text = "it was replaced during the restore"};
        else if (has_all_counts(live))
            return live;
        else if (now_ms() > until)
            *error = (mr_error){.code = MR_EUNAVAILABLE, .text = "a partition has no leader"};
        mr_info_free(live);
        poll(NULL, 0, SHOW_PAUSE_MS);
    }
    if (error->code == MR_ENOTFOUND && r->dry_run)
        error->code = MR_OK;
    return NULL;
}

static uint64_t count_lost(const mr_mailbox_info *live) {
    uint64_t sum = 0;
    for (size_t i = 0; live && i < live->partitions_count; i++) {
        const mr_partition_info *p = live->partitions[i];
        for (size_t k = 0; k < p->subscriptions_count; k++)
            sum += p->subscriptions[k]->dropped + p->subscriptions[k]->expired;
    }
    return sum;
}

static void read_missing(void *missing, saved_visit visit, void *ctx, mr_error *error) {
    missing_read(missing, visit, ctx, error);
}

/* True: the messages are to be stored. */
static bool may_store(struct restore *r, struct missing *m, mr_error *error) {
    const char *name = m->saved->name;
    const struct incoming in = {name, m->live, m->saved->ttl_ms, m->saved->settled_most, read_missing, m};
    bool is_safe = restore_guard_check(&r->guard, &in, r->rest_ms, error);
    if (is_safe && r->guard.warning[0]) {
        progress_end(&r->progress);
        cli_warn(r->cli, "mailbox %s: %s", name, r->guard.warning);
    }
    if (is_safe || error->code)
        return is_safe;
    if (!r->yes && r->guard.remedy) {
        mailbox_failed(r, name, MR_EUNSAFE, "left out: %s; %s", r->guard.obstacle, r->guard.remedy);
        return false;
    }
    if (!r->yes) {
        mailbox_failed(
            r, name, MR_EUNSAFE,
            "left out: %s; change that and restore it with --mailbox %s, or add --yes (--accept-loss)",
            r->guard.obstacle, name);
        return false;
    }
    progress_end(&r->progress);
    cli_warn(r->cli, "mailbox %s: %s", name, r->guard.obstacle);
    return true;
}

static bool store_line(void *restore, const struct record *line) {
    struct restore *r = restore;
    r->progress.messages++;
    r->progress.bytes += line->message.payload_size;
    progress_show(&r->progress);
    return missing_store(&r->storing[r->begun % STORING_MAX].missing, line);
}

static void mailbox_end(struct restore *r) {
    struct storing *s = &r->storing[r->ended++ % STORING_MAX];
    struct target *t = s->target;
    struct missing *m = &s->missing;
    const char *name = t->saved.name;
    char text[COUNTED_BYTES];
    missing_close(m, &s->error);
    t->stored = s->stores && !s->error.code ? m->count : 0;
    t->known = m->known;
    t->done = true;
    if (m->survived)
        json_array_append_new(r->intact, json_string(name));
    if (m->doubtful)
        mailbox_failed(r, name, MR_EUNSAFE,
                       "it lacks %s, which may have been consumed or lost since an earlier restore; "
                       "--mailbox %s --again stores all that it lacks",
                       counted((int64_t)m->doubtful, "message", text), name);
    note_error(r, t, &s->error);
    mr_info_free(m->live);
}

static void await_storing(struct restore *r, size_t left) {
    while (r->begun - r->ended > left)
        mailbox_end(r);
}

/* A mailbox that makes dead letters by itself is stored alone, because they may enter an earlier one. */
static bool overlaps(const struct target *t) {
    return !t->saved.is_stream && !t->ttl_ms && !t->drops_oldest;
}

/* Takes ownership of `live`, which may be NULL. */
static void mailbox_begin(struct restore *r, struct target *t, const mr_mailbox_info *live) {
    const char *name = t->saved.name;
    struct storing *s = &r->storing[r->begun % STORING_MAX];
    struct missing *m = &s->missing;
    mr_error *error = &s->error;
    *s = (struct storing){.target = t};
    *m = (struct missing){&t->saved, live ? live : show(r, &t->saved, error), json_object_size(r->only),
                          r->again};
    m->planned = json_object_get(r->guard.planned, name);
    missing_find(m, r->folder.id, error);
    if (m->known && m->live && !error->code)
        restore_guard_reserve(&r->guard, m, r->rest_ms, error);
    s->stores = m->count && !error->code && may_store(r, m, error);
    restore_guard_settle(&r->guard, s->stores);
    t->began_ms = now_ms();
    t->lost_before = count_lost(m->live);
    if (s->stores && !r->dry_run)
        missing_read(m, store_line, r, error);
    r->begun++;
    /* The last batch stays in memory until its receipt, so a large one is awaited. */
    bool may_go_on = missing_send(m) && !error->code && overlaps(t) && !t->saved.has_long_line;
    await_storing(r, may_go_on ? STORING_MAX - 1 : 0);
}

static void restore_stream(struct restore *r, struct target *t) {
    struct stream_restore s = {&t->saved, r->folder.id, json_object_size(r->only), r->dry_run, &r->progress};
    mr_error error = {0};
    bool left_out = t->lacks_policy && !r->yes;
    s.dry_run |= left_out;
    stream_restore(&s, t->retain_us, &error);
    if (left_out && s.stored) {
        mailbox_failed(r, t->saved.name, MR_EUNSAFE,
                       "left out: at the backup, a policy gave it a longer retention; set that policy and "
                       "run it again, or add --yes (--accept-loss)");
        s.stored = 0;
    }
    t->stored = error.code ? 0 : s.stored;
    t->known = s.known;
    t->done = true;
    if (s.survived)
        json_array_append_new(r->intact, json_string(t->saved.name));
    note_error(r, t, &error);
}

/* The restore may have been slower than expected, or publishers may have used the capacity. */
static void check_losses(struct restore *r, struct target *t) {
    char text[COUNTED_BYTES];
    mr_error error = {0};
    bool may_have_lost = t->drops_oldest || (t->ttl_ms && now_ms() - t->began_ms >= t->ttl_ms);
    if (!t->stored || !may_have_lost || r->dry_run || r->yes)
        return;
    const mr_mailbox_info *live = show(r, &t->saved, &error);
    if (count_lost(live) > t->lost_before)
        mailbox_failed(r, t->saved.name, MR_EUNSAFE,
                       "a limit or time to live dropped %s during the restore; run it again, "
                       "or allow that with --yes (--accept-loss)",
                       counted((int64_t)(count_lost(live) - t->lost_before), "message", text));
    note_error(r, t, &error);
    mr_info_free(live);
}

/* ---- all mailboxes ---- */

static void report_damage(struct restore *r, const struct saved *s) {
    char text[COUNTED_BYTES];
    uint64_t lost = s->messages > s->lines ? s->messages - s->lines : 0;
    counted((int64_t)lost, "message", text);
    if (s->damage == MR_ETOOLARGE) {
        mailbox_failed(r, s->name, s->damage, "%s left out; raise limits.message, and run it again", text);
    } else if (s->damage == MR_EIO) {
        mailbox_failed(r, s->name, s->damage, "%s left out", text);
    } else if (s->damage && !s->skips_damage) {
        mailbox_failed(r, s->name, s->damage, "%s left out; --skip-damaged restores all sound lines", text);
    } else if (s->damage) {
        cli_warn(r->cli, "mailbox %s: skipped %s in damaged or missing lines", s->name, text);
        r->skipped += lost;
    }
}

static bool lacks_policy(const struct restore *r, const struct saved *s, struct retention now) {
    const json_t *entry = json_object_get(json_object_get(r->index, "mailboxes"), s->name);
    uint64_t age_us = (uint64_t)json_integer_value(json_object_get(entry, "policy_retain_us"));
    uint64_t bytes = (uint64_t)json_integer_value(json_object_get(entry, "policy_retain_bytes"));
    if (!s->messages)
        return false;
    return (now.age_us && now.age_us < age_us) || (now.bytes && now.bytes < bytes);
}

/* Asks for the state of a mailbox ahead of its turn. */
struct showing {
    struct restore *restore;
    struct target *target;
    bool is_needed;
    int64_t asked_ms;
    const mr_mailbox_info *live;
    mr_error error;
};

static int show_ahead(mr_client *client, void *showing, mr_error *error) {
    struct showing *s = showing;
    if (!s->asked_ms)
        s->asked_ms = now_ms();
    if (s->is_needed)
        mr_mailbox_show(client, s->target->saved.name, MR_TIMEOUT_DEFAULT, &s->live, &s->error);
    return MR_OK;
}

static void survey(struct restore *r, struct target *t, const mr_mailbox_info *live, mr_error error) {
    struct saved *s = &t->saved;
    struct mailbox_settings settings;
    t->done = missing_is_original(s, live);
    if (t->done)
        json_array_append_new(r->intact, json_string(s->name));
    if (t->done && !r->dry_run)
        return;
    bool answered = !error.code || error.code == MR_ENOTFOUND;
    if (!answered || !price_settings(r->guard.price, s->name, &settings, &error)) {
        note_error(r, t, &error);
        t->done = true;
        return;
    }
    s->partitions_count = settings.partitions;
    saved_survey(s, &r->room, &r->progress);
    report_damage(r, s);
    t->ttl_ms = restore_ttl_ms(&settings, s->ttl_ms);
    t->retain_us = settings.retain_time;
    t->lacks_policy = lacks_policy(r, s, retention_of(&settings));
    t->drops_oldest = settings_drop_oldest(&settings);
    t->expires = settings.expires;
    t->deletes_itself = settings.expires || settings.auto_delete;
}

static void on_shown_for_survey(void *showing, const mr_error *unused) {
    struct showing *s = showing;
    struct restore *r = s->restore;
    r->progress.mailbox++;
    if (!r->folder.error.code)
        survey(r, s->target, s->live, s->error);
    mr_info_free(s->live);
}

/* The survey needs the state only to recognise the original mailbox, which no other cluster has. */
static void survey_later(struct restore *r, struct flight *f, struct target *t) {
    uint64_t cluster = mr_client_cluster_id(r->cli->client);
    bool is_elsewhere = cluster && cluster != t->saved.cluster;
    const struct showing s = {r, t, .is_needed = !json_object_size(r->only) && !is_elsewhere};
    flight_add(f, show_ahead, on_shown_for_survey, &s, sizeof s);
}

/* The sooner its messages expire, the later a mailbox is restored. Streams precede all dead letters. */
static int by_turn(const void *first, const void *second) {
    const struct target *a = first, *b = second;
    if (a->saved.is_stream != b->saved.is_stream)
        return a->saved.is_stream ? -1 : 1;
    if (a->ttl_ms == b->ttl_ms)
        return strcmp(a->saved.name, b->saved.name);
    return ttl_shorter(a->ttl_ms, b->ttl_ms) == a->ttl_ms ? 1 : -1;
}

static void survey_all(struct restore *r) {
    json_t *all = json_object_get(r->index, "mailboxes"), *entry;
    const char *name;
    char file[FOLDER_NAME_BYTES], path[PATH_MAX];
    struct flight flight = {r->cli->client};
    bool chosen = json_object_size(r->only);
    r->targets = xcalloc(json_object_size(all) + 1, sizeof *r->targets);
    r->progress.mailboxes = json_object_size(chosen ? r->only : all);
    json_object_foreach(all, name, entry) {
        if (r->folder.error.code || json_object_get(r->conflicts, name) ||
            json_object_get(r->crowded, name) || json_object_get(r->taken, name) || !is_asked_for(r, name))
            continue;
        struct target *t = &r->targets[r->targets_count++];
        t->saved = saved_of(r, name, entry);
        t->saved.path = xstrdup(folder_path(&r->folder, folder_messages_name(t->saved.id, name, file), path));
        survey_later(r, &flight, t);
    }
    flight_finish(&flight);
    progress_end(&r->progress);
    qsort(r->targets, r->targets_count, sizeof *r->targets, by_turn);
}

static int64_t expected_ms(const struct target *t) {
    return t->done ? 0 : STORE_PER_READ * t->saved.read_ms + MAILBOX_MS;
}

static void on_shown_for_storing(void *showing, const mr_error *unused) {
    struct showing *s = showing;
    struct restore *r = s->restore;
    struct target *t = s->target;
    int64_t own_ms = expected_ms(t);
    bool is_usable = s->live && s->live->partitions_count == t->saved.partitions_count &&
                     has_all_counts(s->live) && now_ms() - s->asked_ms < SHOWN_MS_MAX;
    bool has_timed_out = s->error.code == MR_ETIMEOUT;
    if (has_timed_out || (!t->done && !overlaps(t)))
        await_storing(r, 0);
    if (has_timed_out)
        note_error(r, t, &s->error);
    if (!is_usable || r->folder.error.code) {
        mr_info_free(s->live);
        s->live = NULL;
    }
    if (r->folder.error.code)
        return;
    r->progress.mailbox++;
    if (!t->done && t->saved.is_stream)
        restore_stream(r, t);
    else if (!t->done)
        mailbox_begin(r, t, s->live);
    r->rest_ms -= own_ms;
}

static void store_all(struct restore *r) {
    struct flight flight = {r->cli->client, .most = STORING_MAX};
    r->rest_ms = ENDING_MS;
    r->progress = (struct progress){"stored", r->progress.kind, .mailboxes = r->targets_count};
    for (size_t i = 0; i < r->targets_count; i++)
        r->rest_ms += expected_ms(&r->targets[i]);
    for (size_t i = 0; i < r->targets_count && !r->folder.error.code; i++) {
        struct target *t = &r->targets[i];
        const struct showing s = {.restore = r, .target = t, .is_needed = !t->done && overlaps(t)};
        flight_add(&flight, show_ahead, on_shown_for_storing, &s, sizeof s);
    }
    flight_finish(&flight);
    await_storing(r, 0);
    progress_end(&r->progress);
    for (size_t i = 0; i < r->targets_count && !r->folder.error.code; i++)
        check_losses(r, &r->targets[i]);
}

static int create_again(struct restore *r, json_t *gone) {
    struct definitions_result result = {0};
    struct flight flight = {r->cli->client};
    int code = restore_definitions(r, gone, &result);
    definitions_result_free(&result);
    for (size_t i = 0; i < r->targets_count; i++) {
        struct target *t = &r->targets[i];
        if (!json_object_get(gone, t->saved.name))
            continue;
        t->done = false;
        if (!t->saved.partitions)
            survey_later(r, &flight, t);
    }
    flight_finish(&flight);
    return code;
}

/* A mailbox can expire in spite of the keeper, while the command is suspended or cut off. */
static int restore_messages(struct restore *r) {
    int code = EXIT_DONE;
    do {
        r->repeats = false;
        restore_guard_free(&r->guard);
        r->guard = (struct restore_guard){.view = {r->cli->client, MR_TIMEOUT_DEFAULT},
                                          .price = r->definitions.price,
                                          .untargeted = json_object_size(r->only) ? r->untargeted : NULL,
                                          .planned = r->dry_run ? r->revived : NULL,
                                          .subscriptions = r->subscriptions};
        struct keeper *keeper = keeper_start(r->cli->client, json_incref(r->expiring));
        if (++r->round == 1)
            survey_all(r);
        store_all(r);
        json_t *gone = keeper_end(keeper, &r->folder.error), *value;
        const char *name;
        bool creates = json_object_size(gone) && r->round < ROUNDS_MAX && !r->folder.error.code;
        r->repeats |= creates;
        if (creates)
            code = create_again(r, gone);
        json_object_foreach(gone, name, value) {
            if (!creates)
                mailbox_failed(r, name, MR_ENOTFOUND, "it has expired during the restore");
        }
        json_decref(gone);
    } while (r->repeats && code == EXIT_DONE && !r->folder.error.code);
    return code;
}

/* ---- the command ---- */

static void name_conflicts(struct restore *r) {
    const char *name;
    json_t *setting;
    json_object_foreach(r->conflicts, name, setting) {
        mailbox_failed(
            r, name, MR_EINVALID,
            "left out: it exists with another value of %s, which is fixed; delete it first, or add "
            "the backup's file with 'mailroom mailbox import'",
            json_string_value(setting));
    }
    json_object_foreach(r->taken, name, setting) {
        mailbox_failed(r, name, MR_EEXISTS, "left out: the stream has had messages; " STREAM_TAKEN_ADVICE);
    }
    json_object_foreach(r->crowded, name, setting) {
        mailbox_failed(r, name, MR_EUNSAFE,
                       "left out: its virtual host is full; raise the limit with 'mailroom vhost update "
                       "--max-queues', and run it again");
    }
}

static void name_empty_subscriptions(const struct restore *r) {
    json_t *intact, *subscription;
    size_t i, k;
    json_array_foreach(r->intact, i, intact) {
        const char *name = json_string_value(intact);
        const json_t *entry = json_object_get(json_object_get(r->index, "mailboxes"), name);
        const char *advice = saved_of(r, name, entry).is_stream
                                 ? "to start earlier, delete it and create it with --from"
                                 : "--mailbox NAME --again adds its messages";
        json_array_foreach(json_object_get(r->revived, name), k, subscription) {
            cli_warn(r->cli, "subscription %s/%s was deleted, and comes back empty; %s", name,
                     json_string_value(subscription), advice);
        }
    }
}

static void name_unsaved(struct restore *r) {
    json_t *all = json_object_get(json_object_get(r->index, "summary"), "left_out");
    char text[4 * MR_ERROR_TEXT_BYTES];
    for (size_t i = 0; i < json_array_size(all); i++) {
        const char *name = json_string_value(json_array_get(all, i));
        if (!name || !is_asked_for(r, name))
            continue;
        bool has_others = folder_gaps(r->index, name) != NULL;
        snprintf(text, sizeof text,
                 "the backup has left out its %smessages; if it has kept an earlier one, run "
                 "'mailroom restore %.400s/earlier-ID --mailbox %s'",
                 has_others ? "unreadable " : "", r->folder.path, name);
        if (json_object_size(r->only) && !has_others)
            mailbox_failed(r, name, MR_ENOTFOUND, "%s", text);
        else
            cli_warn(r->cli, "mailbox %s: %s", name, text);
    }
}

static int report(const struct restore *r) {
    const mr_error *error = &r->folder.error;
    char text[COUNTED_BYTES], other[COUNTED_BYTES];
    json_int_t stored = 0, known = 0, changes = (json_int_t)json_array_size(r->definitions.changes);
    int64_t fleeting = 0;
    for (size_t i = 0; i < r->targets_count; i++) {
        fleeting += r->targets[i].stored && r->targets[i].deletes_itself;
        stored += (json_int_t)r->targets[i].stored;
        known += (json_int_t)r->targets[i].known;
    }
    if (fleeting)
        cli_warn(r->cli,
                 "auto-delete or expires may delete %s; a repeat after that stores the messages again, "
                 "also the consumed ones",
                 counted(fleeting, "restored mailbox", text));
    if (error->code) {
        print_line(stderr, "mailroom restore: %s", error->text);
        print_line(stderr, "mailroom restore: stopped; run it again to continue, which stores nothing twice");
    } else if (json_array_size(r->failed)) {
        print_line(stderr, "mailroom restore: errors in %s",
                   counted((int64_t)json_array_size(r->failed), "mailbox", text));
    }
    if (r->cli->json) {
        json_print(json_pack("{s:I, s:I, s:I, s:I, s:O, s:o, s:O, s:O, s:b, s:o*}", "restored", stored,
                             "restored_before", known, "changes", changes, "damaged", (json_int_t)r->skipped,
                             "left_out", r->definitions.left_out, "price", price_json(r->definitions.price),
                             "intact", r->intact, "incomplete", r->failed, "dry_run", r->dry_run, "error",
                             error->code ? json_error(error) : NULL));
    } else if (!error->code) {
        printf("%s %s and %s\n", r->dry_run ? "would restore" : "restored", counted(stored, "message", text),
               counted(changes, "definition", other));
        if (known)
            printf("an earlier attempt had restored %s\n", counted(known, "message", text));
        if (json_array_size(r->intact))
            printf("left the messages of %s that still existed; "
                   "--mailbox NAME --again adds those that one lacks\n",
                   counted((int64_t)json_array_size(r->intact), "mailbox", text));
    }
    return exit_code_of(error->code ? error->code : r->code);
}

static int restore_all(struct restore *r) {
    r->index = folder_read(&r->folder);
    if (!r->index || !folder_check_index(&r->folder, r->index))
        return cli_fail(r->cli, &r->folder.error);
    int code = cli_client(r->cli, 0);
    if (code == EXIT_DONE && !definitions_all_reachable(r->cli, &r->folder.error))
        code = cli_fail(r->cli, &r->folder.error);
    if (code == EXIT_DONE)
        code = restore_definitions(r, r->only, &r->definitions);
    if (code == EXIT_DONE)
        code = restore_messages(r);
    if (code != EXIT_DONE)
        return code;
    name_conflicts(r);
    name_empty_subscriptions(r);
    name_unsaved(r);
    return report(r);
}

static int run_restore(struct cli *cli, char **argv) {
    struct restore r = {.cli = cli,
                        .room = PARSED_BYTES_MAX,
                        .typed = json_object(),
                        .only = json_object(),
                        .crowded = json_object(),
                        .taken = json_object(),
                        .subscriptions = json_object(),
                        .untargeted = json_object(),
                        .expiring = json_object(),
                        .conflicts = json_object(),
                        .revived = json_object(),
                        .intact = json_array(),
                        .failed = json_array(),
                        .progress = {"read", isatty(STDERR_FILENO) ? PROGRESS_TERMINAL : PROGRESS_LINES}};
    const struct arg args[] = {
        {"--mailbox", ARG_CUSTOM, r.typed, .expected = "the name of a mailbox", .parse_custom = add_name},
        {"--again", ARG_FLAG, &r.again},
        {"--skip-damaged", ARG_FLAG, &r.skips_damage},
        CONSENT_ARGS(r),
        {.kind = ARG_END}};
    struct positionals p;
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "DIR");
    if (code == EXIT_DONE) {
        r.folder.path = p.items[0];
        code = restore_all(&r);
    }
    for (size_t i = 0; i < r.targets_count; i++)
        saved_free(&r.targets[i].saved);
    free(r.targets);
    restore_guard_free(&r.guard);
    definitions_result_free(&r.definitions);
    json_decref(r.conflicts);
    json_decref(r.revived);
    json_decref(r.expiring);
    folder_close(&r.folder);
    json_decref(r.index);
    json_decref(r.typed);
    json_decref(r.only);
    json_decref(r.crowded);
    json_decref(r.taken);
    json_decref(r.subscriptions);
    json_decref(r.untargeted);
    json_decref(r.intact);
    json_decref(r.failed);
    return code;
}

const struct command command_restore = {
    "restore", "DIR [--mailbox NAME]... [--again] [--skip-damaged]" CONSENT_USAGE,
    "bring back the definitions, users and messages of a backup\n"
    "Subscriptions do not get what they had settled. Can be repeated after an interruption, and stores\n"
    "nothing twice. A mailbox that has existed since the backup keeps its own messages. Definitions and\n"
    "mailboxes whose restore would remove messages are left out. Needs an administrator.\n"
    "A stream keeps its offsets and times, and is left out if it has had other messages.\n"
    "No user is changed, and users are created only in a cluster that has never deleted one.\n"
    "With --vhost, only that virtual host is restored, without users.\n"
    "  --mailbox NAME  only this mailbox, also if it still exists, with its bindings and a lost aside;\n"
    "                  may be repeated\n"
    "  --again         a first restore also brings back the messages that consumers have processed\n"
    "                  since the backup; with this option, a repeat does so too\n"
    "  --skip-damaged  go on after damaged or missing lines, and use edited definitions\n"
    "  --dry-run       change nothing, but check all files, and print what would change\n"
    "  --yes           restore even if that removes messages (also: --accept-loss)\n",
    run_restore};
