// SPDX-License-Identifier: Apache-2.0
/* Damage to stored data: where it strikes, which good copies remain, and what the cluster must do with them.
 */
#ifndef MAILROOM_SIM_DAMAGE_H
#define MAILROOM_SIM_DAMAGE_H

#include "sim.h"

struct log;

/* ---- spots.c: chooses the bytes to damage ---- */

struct spot {
    char file[64];
    uint32_t segment; /* 0: another file */
    size_t from, to;
    bool hides; /* it may hide identifiers or promises at the next start; otherwise it costs only bodies */
};

enum aim {
    AIM_ANY,         /* any byte in use */
    AIM_LAST_HEADER, /* of the last proven record about a partition */
    AIM_CHECKPOINT,  /* of a partition */
    AIM_UNCOMMITTED, /* the body of an entry that a later leader may replace */
    AIM_BODY,        /* of an entry that is in a log */
    AIM_BATCH,       /* the same for a batch */
    AIM_TAIL,        /* a body that batches share */
    AIM_SECTOR,
    AIM_FILE /* a whole segment */
};

/* False: the disk has no such place. */
bool spot_choose(struct process *p, enum aim aim, struct spot *out);
bool spot_in_entry(struct process *p, uint64_t partition, uint64_t index, struct spot *out);

/* ---- inventory.c: what each shard's disk has, and the invariant `last copy` ---- */

struct stored_entry {
    struct journal_location at; /* index 0: the journal has no such entry */
    bool synced;
    bool good;         /* no injected fault has touched its bytes */
    usec_t noticed_at; /* since when the journal knows it as a hole; 0: it does not */
};

struct log_inventory {
    member_t self;
    const struct log *log; /* differs between generations */
    uint64_t base, last;
    bool damaged;
    usec_t left_set_at;           /* so the shard will be told to drop the replica; 0: never */
    bool emptied;                 /* to make room, since the last look */
    struct stored_entry *entries; /* by index, up to `last` */
};

/* Looks at the journal again, and checks what has left it. A shard that is down keeps its last inventory. */
void inventory_update(struct process *p, uint64_t partition);
void inventory_update_shard(struct process *p);
void inventory_update_all(struct sim *s);
void inventory_started(struct process *p);      /* the shard has opened its journal */
void inventory_disk_changed(struct process *p); /* by a fault, for which the shard is not to blame */
void inventory_forget(struct process *p);       /* the disk was replaced */
struct log_inventory *inventory_of(struct process *p, uint64_t partition);
const struct stored_entry *inventory_entry(struct process *p, uint64_t partition,
                                           uint64_t index); /* or NULL */
/* True if the disk has good bytes of the entry, or a checkpoint that does not need them. epoch 0: any. */
bool inventory_preserves(struct process *p, uint64_t partition, uint64_t index, uint64_t epoch);
bool inventory_has_damage(struct process *p);
void inventory_trace(struct sim *s);
bool inventory_is_good(const struct process *p, const struct journal_location *at);
bool inventory_touches(const struct spot *spot, const struct journal_location *at);

/* ---- remains.c: what the faults have left of each partition, by the last inventories ---- */

enum remains {
    REMAINS_ENOUGH,      /* a majority, and a good copy of each entry */
    REMAINS_NO_BATCH,    /* a majority, but some batches are destroyed */
    REMAINS_NO_MAJORITY, /* one replica has everything, but the others have lost identifiers or promises */
    REMAINS_NO_LOG       /* less than that */
};

/* A fault that is being considered, or one that lasts. */
struct supposed {
    const struct process *process; /* has `spot` damaged; NULL: none */
    const struct spot *spot;       /* NULL: the whole disk */
    uint64_t absent_nodes;         /* one bit each */
};

enum remains remains_of(struct sim *s, uint64_t partition, const struct supposed *fault);
/* The worst of all partitions and the metadata group. */
enum remains remains_of_all(struct sim *s, const struct supposed *fault);
/* No replica has a good copy that the one chosen by `mailbox recover` should have kept. */
bool remains_lack(struct process *chosen, uint64_t partition, uint64_t index);

/* ---- damage.c: the faults ---- */

/* True if a majority and a good copy of everything remain. spot NULL: the whole disk is lost. */
bool damage_is_bearable(struct process *p, const struct spot *spot);
void damage_flip_at(struct process *p, const struct spot *spot);
bool damage_flip(struct process *p, enum aim aim); /* if that is bearable */
void damage_replace_disk(struct process *p);
void damage_bit_flip(struct sim *s);
void damage_after_start(struct process *p);
void damage_all_copies(struct sim *s);
void damage_sector(struct sim *s);
void damage_delete_file(struct sim *s);
void damage_read_errors(struct sim *s);
void damage_fail_reads(struct sim *s, int node, usec_t until);
void damage_wipe(struct sim *s);
bool damage_wipe_at(struct process *shard, bool whole_node); /* if that is bearable */
/* Call for each effect of a partition's replica. */
void damage_effect(struct process *p, const struct partition *at, const struct replica_effect *e);

/* ---- aftermath.c: the faults that last, and the operator who ends them ---- */

void aftermath_begin(struct sim *s);
bool aftermath_allows_progress(struct sim *s);
void aftermath_repair(struct sim *s);
/* Starts the scrub, and checks that one tour leaves no damage that could be repaired. */
void aftermath_scrub(struct sim *s);

/* ---- recovery.c: `mailbox recover` ---- */

/* Recovers the partitions that cannot go on by themselves. False: nothing is guaranteed for one of them. */
bool recovery_attempt(struct sim *s);
struct slot;
void recovery_note_settlement(struct slot *slot, const struct entry *e); /* a SETTLE is committed */
/* The only replica applies its log without this entry. */
void recovery_skips(struct process *p, const struct partition *at, uint64_t index);
/* The messages of this batch are dropped. */
void recovery_gives_up(struct process *p, uint64_t partition, uint64_t index);

#endif
