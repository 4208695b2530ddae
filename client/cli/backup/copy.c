// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/copy.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/states.h"
#include "base/xalloc.h"
#include "client/cli/definitions.h"

enum {
    RENEW_MS = 3000,
    LOSSES_MAX = 20,       /* of holds; then the backup fails */
    DELETIONS_MAX = 5,     /* attempts that a deleted mailbox ends; then a warning must do */
    LISTINGS_FEW = 3,      /* in search of a moment without a new mailbox in use */
    ROUNDS_FEW = 4,        /* without holds; more are only for dead letters */
    REPEATS_MS_MAX = 10000 /* for more than those few */
};

struct copy {
    struct backup *backup;
    mr_client *client;
    mr_snapshot *snapshot;
    int finished[2]; /* a pipe; closing it ends the thread that renews the snapshot */
    bool starts_again, without_holds;
    unsigned losses, deletions;

    /* of the running read */
    char file[FOLDER_NAME_BYTES];
    struct writer writer;
    uint64_t whole; /* messages with an offset that no subscription had settled */
};

bool backup_goes_on(struct backup *b) {
    if (*b->interrupted)
        folder_fail(&b->folder, MR_ECANCELLED, "interrupted");
    return !b->folder.error.code;
}

static bool goes_on(struct copy *c) {
    return backup_goes_on(c->backup) && !c->starts_again;
}

/* ---- mailboxes and their files ---- */

/* NULL: the mailbox is left out. */
static struct source *source_of(struct backup *b, const char *name) {
    struct source *s;
    HASH_FIND_STR(b->sources, name, s);
    if (!s && !json_object_get(b->left_out, name)) {
        s = xcalloc(1, sizeof *s);
        s->name = xstrdup(name);
        HASH_ADD_KEYPTR(hh, b->sources, s->name, strlen(s->name), s);
        b->progress.mailboxes++;
    }
    return s;
}

static void list_sources(struct copy *c) {
    const mr_mailbox_list *list = NULL;
    mr_mailboxes(c->client, MR_TIMEOUT_DEFAULT, &list, &c->backup->folder.error);
    for (size_t i = 0; list && i < list->count; i++)
        if (!list->mailboxes[i]->settings->owner[0])
            source_of(c->backup, list->mailboxes[i]->name);
    mr_info_free(list);
}

void source_discard(struct backup *b, struct source *s) {
    char file[FOLDER_NAME_BYTES], path[PATH_MAX];
    if (s->messages)
        unlink(folder_path(&b->folder, folder_messages_name(s->id, s->name, file), path));
    free(s->offsets);
    s->offsets = NULL;
    s->held = NULL;
    s->messages = 0;
}

void sources_free(struct backup *b) {
    struct source *s = b->sources;
    HASH_CLEAR(hh, b->sources);
    for (struct source *next; s; s = next) {
        next = s->hh.next;
        free(s->name);
        free(s->offsets);
        free(s);
    }
}

static int on_message(void *ctx, const mr_peeked *message) {
    struct copy *c = ctx;
    if (!c->writer.to)
        c->writer.to = folder_append(&c->backup->folder, c->file);
    c->whole += !message->settled_count && !state_is(message->state, STATE_SCHEDULED);
    return !goes_on(c) || !writer_add(&c->writer, message);
}

/* flags: for mr_mailbox_read_from. */
static void read_source(struct copy *c, struct source *s, unsigned flags, mr_error *error) {
    folder_messages_name(s->id, s->name, c->file);
    c->writer = (struct writer){.with_settled = true, .progress = &c->backup->progress};
    c->whole = 0;
    if (s->held)
        mr_snapshot_read(c->snapshot, s->held, on_message, c, MR_TIMEOUT_DEFAULT, error);
    else
        mr_mailbox_read_from(c->client, s->name, s->offsets, s->partitions, flags, on_message, c,
                             MR_TIMEOUT_DEFAULT, error);
    if (c->writer.to) {
        writer_end(&c->writer, !error->code);
        folder_finish(&c->backup->folder, c->file, c->writer.to, c->writer.error);
    }
    s->messages += c->writer.count;
    progress_show(&c->backup->progress);
}

static void collect_definitions(struct backup *b) {
    json_decref(b->definitions);
    b->definitions = definitions_collect(b->cli, &b->folder.error);
}

/* ---- failures ---- */

/* Elections have had their time by now, so other mailboxes without a leader need no timeout of their own. */
static void leave_out(struct copy *c, const char *name) {
    const mr_stats *stats = NULL;
    json_object_set_new(c->backup->left_out, name, json_true());
    mr_stats_get(c->client, NULL, MR_TIMEOUT_DEFAULT, &stats, NULL);
    for (size_t i = 0; stats && i < stats->count; i++)
        if (stats->mailboxes[i]->without_leader)
            json_object_set_new(c->backup->left_out, stats->mailboxes[i]->name, json_true());
    mr_info_free(stats);
    c->starts_again = true;
}

static void on_deleted(struct copy *c, struct source *s) {
    c->starts_again = s->held && !c->backup->may_lack_moved && c->deletions++ < DELETIONS_MAX;
    if (s->held && !c->starts_again) {
        c->backup->may_lack_moved = true;
        cli_warn(c->backup->cli,
                 "mailbox %s was deleted meanwhile: jobs that had just left it may be missing", s->name);
    }
    source_discard(c->backup, s);
}

static void handle_error(struct copy *c, struct source *s, const mr_error *error) {
    struct backup *b = c->backup;
    bool passing = error->code == MR_ETOOLATE || error->code == MR_EUNAVAILABLE;
    if (!error->code || !goes_on(c))
        return;
    progress_end(&b->progress);
    if (error->code == MR_ENOTFOUND) {
        on_deleted(c, s);
    } else if (error->code == MR_EVERSION && !c->without_holds) {
        c->starts_again = c->without_holds = true;
    } else if (passing && c->losses++ < LOSSES_MAX) {
        cli_warn(b->cli, "starting again because of mailbox %s: %s", s->name, error->text);
        c->starts_again = true;
    } else if (error->code == MR_ETIMEOUT && b->skips_unreachable) {
        leave_out(c, s->name);
    } else if (error->code == MR_EDENIED) {
        folder_fail(&b->folder, error->code,
                    "a backup reads all mailboxes: allow that with "
                    "\"mailroom user update NAME --consume '*'\"; %s",
                    error->text);
    } else {
        folder_fail(&b->folder, error->code, "mailbox %s: %s%s", s->name, error->text,
                    error->code == MR_ETIMEOUT ? "; --skip-unreachable leaves it out" : "");
    }
}

/* ---- with holds ---- */

static void *renew(void *ctx) {
    struct copy *c = ctx;
    struct pollfd finished = {.fd = c->finished[0], .events = POLLIN};
    while (poll(&finished, 1, RENEW_MS) <= 0)
        mr_snapshot_renew(c->snapshot);
    return NULL;
}

/* False: a job may have left the mailbox just before the hold. */
static bool hold(struct copy *c, struct source *s) {
    mr_error error = {0};
    if (!s || s->held || !goes_on(c))
        return true;
    if (mr_snapshot_hold(c->snapshot, s->name, MR_TIMEOUT_DEFAULT, &s->held, &error) == MR_OK)
        s->id = s->held->id;
    handle_error(c, s, &error);
    return s->held && s->held->untouched;
}

/* False: a mailbox has come or gone, and jobs may have slipped through it. */
static bool hold_defined(struct copy *c) {
    struct backup *b = c->backup;
    bool complete = true;
    const char *name;
    collect_definitions(b);
    json_t *defined = json_object_get(b->definitions, "mailboxes"), *value;
    json_object_foreach(defined, name, value) {
        complete &= hold(c, source_of(b, name));
    }
    for (struct source *s = b->sources; s; s = s->hh.next) {
        if (s->held && !json_object_get(defined, s->name)) {
            source_discard(b, s);
            complete = false;
        }
    }
    return complete;
}

static void hold_all(struct copy *c) {
    struct backup *b = c->backup;
    bool complete = false;
    list_sources(c);
    for (struct source *s = b->sources; s; s = s->hh.next)
        hold(c, s);
    int64_t until = now_ms() + REPEATS_MS_MAX;
    for (unsigned i = 0; !complete && goes_on(c) && (i < LISTINGS_FEW || now_ms() < until); i++)
        complete = hold_defined(c);
    b->may_lack_moved = !complete;
    if (!complete && goes_on(c))
        cli_warn(b->cli, "mailboxes come and go all the time: a job that moved only through new ones may be "
                         "missing");
}

static int by_size(const struct source *a, const struct source *b) {
    uint64_t x = a->held ? a->held->messages : 0, y = b->held ? b->held->messages : 0;
    return (x > y) - (x < y);
}

static int youngest_first(const struct source *a, const struct source *b) {
    return (a->id < b->id) - (a->id > b->id);
}

/* Both orders give short-lived mailboxes little time to vanish. */
static void seal_and_read(struct copy *c) {
    struct backup *b = c->backup;
    HASH_SORT(b->sources, youngest_first);
    for (struct source *s = b->sources; s && goes_on(c); s = s->hh.next) {
        mr_error error = {0};
        if (s->held)
            mr_snapshot_seal(c->snapshot, s->held, MR_TIMEOUT_DEFAULT, &error);
        handle_error(c, s, &error);
    }
    HASH_SORT(b->sources, by_size);
    for (struct source *s = b->sources; s && goes_on(c); s = s->hh.next) {
        mr_error error = {0};
        b->progress.mailbox++;
        if (s->held)
            read_source(c, s, 0, &error);
        handle_error(c, s, &error);
    }
}

static void copy_with_holds(struct copy *c) {
    struct folder *folder = &c->backup->folder;
    pthread_t renewer;
    if (pipe(c->finished) != 0) {
        folder_fail(folder, MR_EIO, "cannot open a pipe: %s", strerror(errno));
        return;
    }
    mr_snapshot_open(c->client, &c->snapshot, &folder->error);
    int error = pthread_create(&renewer, NULL, renew, c);
    if (error)
        folder_fail(folder, MR_EIO, "cannot start a thread: %s", strerror(error));
    if (goes_on(c))
        hold_all(c);
    seal_and_read(c);
    close(c->finished[1]);
    if (!error)
        pthread_join(renewer, NULL);
    close(c->finished[0]);
    mr_snapshot_close(c->snapshot);
}

/* ---- without holds ---- */

enum missed { MISSED_NOTHING, MISSED_SOME, MISSED_DEAD_LETTERS };

static uint64_t offsets_sum(const struct source *s) {
    uint64_t sum = 0;
    for (size_t i = 0; s->offsets && i < s->partitions; i++)
        sum += s->offsets[i];
    return sum;
}

/* True: the count has risen since before the previous read, when the first of the new messages arrived. */
static bool count_deaths(struct source *s, const mr_mailbox_info *now) {
    uint64_t before = s->dead_before;
    s->dead_before = s->dead;
    s->dead = 0;
    for (size_t i = 0; i < now->partitions_count; i++)
        for (size_t k = 0; k < now->partitions[i]->subscriptions_count; k++)
            s->dead += now->partitions[i]->subscriptions[k]->dead;
    return s->dead != before;
}

/* Reads what has arrived since the previous call, and tells whether some of that had left already. */
static enum missed read_new(struct copy *c, struct source *s) {
    const mr_mailbox_info *now = NULL;
    mr_error error = {0};
    bool first = !s->offsets;
    uint64_t before = offsets_sum(s);
    if (first && mr_mailbox_show(c->client, s->name, MR_TIMEOUT_DEFAULT, &now, &error) == MR_OK) {
        s->id = now->id;
        s->partitions = now->partitions_count;
        s->offsets = xcalloc(s->partitions, sizeof *s->offsets);
        mr_info_free(now);
        now = NULL;
    }
    if (!error.code)
        read_source(c, s, first ? MR_READ_SCHEDULED : 0, &error);
    if (!error.code)
        mr_mailbox_show(c->client, s->name, MR_TIMEOUT_DEFAULT, &now, &error);
    if (now && now->id != s->id)
        error.code = MR_ENOTFOUND;
    bool some_died = now && count_deaths(s, now);
    bool missed = error.code ? !first : offsets_sum(s) - before != c->whole;
    mr_info_free(now);
    handle_error(c, s, &error);
    return !missed ? MISSED_NOTHING : some_died ? MISSED_DEAD_LETTERS : MISSED_SOME;
}

static void copy_without_holds(struct copy *c) {
    struct backup *b = c->backup;
    int64_t until = INT64_MAX;
    for (unsigned round = 1; goes_on(c) && now_ms() < until; round++) {
        enum missed worst = MISSED_NOTHING;
        list_sources(c);
        for (struct source *s = b->sources; s && goes_on(c); s = s->hh.next) {
            b->progress.mailbox += round == 1;
            enum missed missed = read_new(c, s);
            worst = missed > worst ? missed : worst;
        }
        if (worst == MISSED_NOTHING || (worst == MISSED_SOME && round >= ROUNDS_FEW))
            break;
        if (round == ROUNDS_FEW)
            until = now_ms() + REPEATS_MS_MAX;
    }
    if (!goes_on(c))
        return;
    collect_definitions(b); /* last, so that they have every mailbox into which a message has moved */
    progress_end(&b->progress);
    b->may_lack_moved = true;
    cli_warn(b->cli, "a node is older than release 0.4: jobs that moved between mailboxes meanwhile may be "
                     "missing, unless their consumers were paused");
}

void copy_cluster(struct backup *b) {
    struct copy c = {.backup = b, .client = b->cli->client};
    do {
        for (struct source *s = b->sources; s; s = s->hh.next)
            source_discard(b, s);
        sources_free(b);
        b->progress = (struct progress){.verb = b->progress.verb, .kind = b->progress.kind};
        c.starts_again = false;
        if (c.without_holds)
            copy_without_holds(&c);
        else
            copy_with_holds(&c);
    } while (c.starts_again && backup_goes_on(b));
}
