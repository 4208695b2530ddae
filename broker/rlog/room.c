// SPDX-License-Identifier: Apache-2.0
/*
 * Disk space for copies, by the rule of model/room.h. A replica that its majority needs may also use the
 * space that sharing has saved.
 */
#include "journal/staging.h"
#include "rlog/rlog.h"
#include "testing/mutation.h"

enum { EMPTY_STATE_BYTES_MAX = 4096 };

void rlogs_count_used(struct rlogs *s) {
    struct journal_statistics journal;
    journal_statistics(s->journal, &journal);
    s->room.used_bytes = journal.total_bytes + journal_shared(s->journal);
}

uint64_t rlogs_lack(const struct rlogs *s, uint64_t bytes, enum room_claim claim) {
    uint64_t reserve = journal_reserve(s->journal);
    uint64_t used = s->room.used_bytes + s->siblings_room.used_bytes;
    uint64_t wanted = room_wanted(claim, bytes + journal_unmeasured(s->journal), used, reserve);
    uint64_t space = journal_measured_space(s->journal);
    if (journal_full(s->journal) &&
        journal_space(s->journal) >= reserve + reserve / 4) /* a quota refuses writes */
        space = reserve;
    else if (claim != ROOM_NEEDED)
        wanted += journal_shared_on_disk(s->journal);
    return wanted > space && !MUTATED(copy_not_admitted) ? wanted - space : 0;
}

/* The copy of an empty partition takes no more than a new mailbox would. */
enum room_claim room_claim_of(const struct rlog *l, const struct copy_size *size, bool needed) {
    bool is_empty = !size->missing_bytes && size->state_bytes <= EMPTY_STATE_BYTES_MAX;
    if (l->is_optional && !is_empty)
        return ROOM_OPTIONAL;
    return needed ? ROOM_NEEDED : ROOM_OWED;
}

uint64_t room_cost(const struct rlog *l, uint64_t bytes) {
    return room_wanted(l->is_optional ? ROOM_OPTIONAL : ROOM_OWED, bytes, 0, 0);
}

void room_promise(struct rlog *l, uint64_t bytes) {
    l->logs->room.promised_bytes += bytes - l->promised_bytes;
    l->promised_bytes = bytes;
}

static void set_wait(struct rlog *l, struct room_wait wait) {
    struct rlogs *s = l->logs;
    s->waiting_count -= l->wait.lacks_bytes != 0;
    s->waiting_count += wait.lacks_bytes != 0;
    s->room.outdated_bytes += wait.frees_bytes - l->wait.frees_bytes;
    s->room.waiting_bytes += wait.takes_bytes - l->wait.takes_bytes;
    l->wait = wait;
}

void room_end_wait(struct rlog *l) {
    set_wait(l, (struct room_wait){0});
}

/* An operator who frees the space that is named expects all copies to go on. */
void room_refuse(struct rlog *l, uint64_t takes_bytes, uint64_t lacks_bytes) {
    const struct rlogs *s = l->logs;
    uint64_t of_others = s->room.waiting_bytes - l->wait.takes_bytes + s->siblings_room.waiting_bytes;
    struct room_wait wait = {.lacks_bytes = lacks_bytes + room_cost(l, of_others),
                             .takes_bytes = takes_bytes,
                             .frees_bytes = l->wait.frees_bytes};
    set_wait(l, wait);
    replica_snapshot_refuse(l->replica, wait.lacks_bytes, l->effects);
}

/* The log is emptied only if the copy fits afterwards. The logs of a node share their segments and their
 * disk, so the space that other waiting copies will free counts too. */
static void wait_or_empty(struct rlog *l, const struct copy_size *size, uint64_t outdated, uint64_t lacks) {
    const struct rlogs *s = l->logs;
    uint64_t takes = size->missing_bytes + size->state_bytes;
    uint64_t of_others = s->room.outdated_bytes - l->wait.frees_bytes + s->siblings_room.outdated_bytes;
    struct room_wait wait = {.lacks_bytes = lacks, .frees_bytes = outdated > takes ? outdated - takes : 0};
    if (!replica_last_index(l->replica)) /* emptied, but its segments may wait for the other logs */
        wait.frees_bytes = l->wait.frees_bytes;
    set_wait(l, wait);
    uint64_t lacks_alone = rlogs_lack(s, takes, room_claim_of(l, size, false));
    bool is_enough = lacks_alone <= outdated || (wait.frees_bytes && lacks_alone <= outdated + of_others);
    if (lacks_alone && is_enough)
        replica_empty(l->replica, l->effects);
    room_refuse(l, takes, lacks);
}

bool room_admit(struct rlog *l, const struct copy_size *size, bool needed) {
    struct rlogs *s = l->logs;
    enum room_claim claim = room_claim_of(l, size, needed);
    if (claim == ROOM_OPTIONAL)
        rlogs_count_used(s);
    uint64_t of_siblings = s->siblings_room.promised_bytes + s->unmeasured_bytes;
    uint64_t promised = needed ? 0 : s->room.promised_bytes + of_siblings;
    uint64_t lacks = rlogs_lack(s, promised + size->missing_bytes + size->state_bytes, claim);
    uint64_t outdated = lacks ? journal_log_space(s->journal, l->id) : 0;
    outdated = outdated > size->reused_bytes ? outdated - size->reused_bytes : 0;
    /* Such a snapshot is like a checkpoint of the log itself, for which the reserve is meant. */
    bool only_frees = !size->missing_bytes && (needed || outdated > 2 * size->state_bytes);
    if (lacks && !only_frees) {
        wait_or_empty(l, size, outdated, lacks);
        return false;
    }
    room_end_wait(l);
    room_promise(l, size->missing_bytes);
    return true;
}
