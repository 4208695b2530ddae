// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/stream.h"

#include <string.h>

#include "base/lineage.h"
#include "base/minmax.h"
#include "base/now.h"
#include "client/lib/admin/admin.h"

struct attempt {
    struct stream_restore *restore;
    mr_restore *history, *schedule; /* NULL: the stream does not exist */
    uint64_t reached;               /* the offset that earlier attempts have reached */
    uint64_t scheduled;             /* the scheduled messages that they have stored */
    bool taken;
    int64_t retain_us, time_us; /* the latter: of the previous message */
    uint64_t aged, retimed;     /* messages */
};

static int visit_none(void *ctx, const mr_peeked *message) {
    return 0;
}

uint64_t stream_next_offset(mr_client *client, const char *name, mr_error *error) {
    uint64_t offset = INT64_MAX;
    int code = mr_mailbox_read_from(client, name, &offset, 1, 0, visit_none, NULL, MR_TIMEOUT_DEFAULT, error);
    return code == MR_OK ? offset : 0;
}

static uint64_t resume(const struct saved *s, const uint8_t *id, mr_restore **restore, mr_error *error) {
    uint64_t stored = 0;
    if (!error->code && !mr_restore_open(s->cli->client, s->name, id, MR_TIMEOUT_DEFAULT, restore, error))
        mr_restore_continue(*restore, 0, &stored, error);
    return stored;
}

static void attempt_begin(struct attempt *a, mr_error *error) {
    struct stream_restore *r = a->restore;
    const struct saved *s = r->saved;
    const mr_mailbox_info *live;
    uint8_t second[MR_BACKUP_ID_BYTES];
    memcpy(second, r->backup, sizeof second);
    second[0] ^= 1;
    if (mr_mailbox_show(s->cli->client, s->name, MR_TIMEOUT_DEFAULT, &live, error) != MR_OK)
        return;
    if (!internal_is_stream(live->declared) || live->partitions_count != 1)
        *error = (mr_error){.code = MR_ENOTFOUND, .text = "it is not a stream"};
    uint64_t next = error->code ? 0 : stream_next_offset(s->cli->client, s->name, error);
    a->reached = resume(s, r->backup, &a->history, error);
    a->scheduled = resume(s, second, &a->schedule, error);
    if (!error->code) {
        bool is_begun = a->reached || a->scheduled;
        bool is_own = live->id == s->id && lineage_is_shared(live->cluster_id, s->cluster);
        bool has_others = next > a->reached || live->partitions[0]->scheduled;
        r->survived = is_own && !r->chosen && !is_begun && has_others && next >= s->next_offset;
        a->taken = has_others && !r->survived && (!is_begun || a->reached < s->next_offset);
    }
    mr_info_free(live);
}

/* An earlier error stays. */
static void finish(mr_restore *restore, mr_error *error) {
    if (restore)
        mr_restore_close(restore, NULL, error->code ? NULL : error);
}

bool stream_is_taken(struct stream_restore *r, mr_error *error) {
    struct attempt a = {r};
    attempt_begin(&a, error);
    finish(a.history, error);
    finish(a.schedule, error);
    if (error->code == MR_ENOTFOUND)
        error->code = MR_OK;
    return a.taken;
}

static bool add(struct stream_restore *r, mr_restore *to, const struct record *line) {
    r->stored++;
    if (r->dry_run)
        return true;
    r->progress->messages++;
    r->progress->bytes += line->message.payload_size;
    progress_show(r->progress);
    return !mr_restore_add(to, 0, &line->message, line->settled, line->settled_count + line->replays_count,
                           NULL);
}

/* After a step of a clock, a backup's times can fall or lie in the future. Those of a stream do neither. */
static bool add_to_history(void *attempt, const struct record *line) {
    struct attempt *a = attempt;
    struct stream_restore *r = a->restore;
    int64_t now = wall_us(), time_us = MIN(line->time_us, now);
    if (!line->has_offset)
        return true;
    bool begins_last = time_us > a->time_us && time_us == r->saved->partitions[0].last_time_us;
    a->time_us = MAX(time_us, a->time_us);
    if (line->offset < a->reached) {
        r->known++;
        return true;
    }
    a->retimed += a->time_us != line->time_us;
    a->aged += a->retain_us && now - a->time_us > a->retain_us;
    if (!r->dry_run && begins_last) /* ends the batch, so that a reader from "last" starts where it did */
        mr_restore_continue(a->history, 0, &a->reached, NULL);
    if (!r->dry_run)
        mr_restore_place(a->history, line->offset, a->time_us, NULL);
    return add(r, a->history, line);
}

static bool add_to_schedule(void *attempt, const struct record *line) {
    struct attempt *a = attempt;
    if (line->has_offset)
        return true;
    if (!a->scheduled)
        return add(a->restore, a->schedule, line);
    a->scheduled--;
    a->restore->known++;
    return true;
}

static void warn_of_changes(const struct attempt *a) {
    const struct saved *s = a->restore->saved;
    char text[COUNTED_BYTES];
    if (a->aged || a->retimed)
        progress_end(a->restore->progress);
    if (a->aged)
        cli_warn(s->cli, "mailbox %s: the retention time of %s has ended", s->name,
                 counted((int64_t)a->aged, "message", text));
    if (a->retimed)
        cli_warn(s->cli, "mailbox %s: the time of %s changes, because it is in the future or out of order",
                 s->name, counted((int64_t)a->retimed, "message", text));
}

void stream_restore(struct stream_restore *r, int64_t retain_us, mr_error *error) {
    struct attempt a = {r, .retain_us = retain_us};
    struct saved *s = r->saved;
    attempt_begin(&a, error);
    if (error->code == MR_ENOTFOUND && r->dry_run)
        error->code = MR_OK;
    if (a.taken)
        *error = (mr_error){.code = MR_EEXISTS, .text = "the stream has had other messages"};
    bool stores = !error->code && !r->survived;
    bool all_read = !stores || saved_read(s, add_to_history, &a);
    /* Otherwise the offsets stay free for an attempt with a sound file. */
    bool completes = stores && all_read && (!s->damage || (s->skips_damage && s->damage == MR_EINVALID));
    if (completes && !r->dry_run && s->next_offset > a.reached)
        mr_restore_place(a.history, s->next_offset, a.time_us, NULL);
    finish(a.history, error);
    if (completes && s->scheduled_lines && !error->code)
        all_read = saved_read(s, add_to_schedule, &a);
    finish(a.schedule, error);
    if (!all_read && !error->code)
        *error = (mr_error){.code = MR_EIO, .text = "its file has changed during the restore"};
    warn_of_changes(&a);
}
