// SPDX-License-Identifier: Apache-2.0
/* The state of a restore, which restore.c and restore_definitions.c share. */
#ifndef MAILROOM_CLI_BACKUP_RESTORE_H
#define MAILROOM_CLI_BACKUP_RESTORE_H

#include <stdlib.h>

#include "client/cli/backup/restore_guard.h"
#include "client/cli/definitions.h"

struct target { /* a mailbox with messages in the backup */
    struct saved saved;
    int64_t ttl_ms; /* the shortest; 0: none */
    int64_t retain_us;
    bool lacks_policy; /* a stream retains less than its policy gave it at the backup */
    bool drops_oldest, expires, deletes_itself, done;
    uint64_t stored, known; /* messages: by this attempt; by an earlier one */
    int64_t began_ms;       /* to store them */
    uint64_t lost_before;
};

enum { STORING_MAX = 64 };

struct storing { /* a mailbox whose last receipt may still be missing */
    struct target *target;
    struct missing missing;
    bool stores;
    mr_error error;
};

struct restore {
    struct cli *cli;
    struct folder folder; /* has the error that ends the restore */
    json_t *index;
    json_t *typed, *only; /* the mailboxes that were asked for, as keys; their stored names. Empty: all */
    bool dry_run, yes, again, skips_damage;
    struct progress progress;
    struct definitions_result definitions;
    json_t *conflicts, *revived;  /* see struct restoring */
    json_t *expiring;             /* for the keeper */
    json_t *crowded, *untargeted; /* see scope.h */
    json_t *taken;                /* see stream_is_taken */
    json_t *subscriptions;        /* see struct restore_guard */
    struct restore_guard guard;
    struct target *targets;
    size_t targets_count;
    size_t room;                         /* for parsed lines, in bytes */
    struct storing storing[STORING_MAX]; /* a ring */
    size_t begun, ended;                 /* count its entries */
    int64_t rest_ms;                     /* that the restore may still take */
    unsigned round;
    bool repeats;            /* another round is needed */
    uint64_t skipped;        /* damaged lines */
    json_t *intact, *failed; /* names of mailboxes */
    int code;                /* of the latest that has failed */
};

static inline bool is_asked_for(const struct restore *r, const char *name) {
    return json_object_size(r->only) ? json_object_get(r->only, name) != NULL
                                     : declared_in_vhost(r->cli->vhost, name);
}

/* entry: of the index. The result lacks the path. */
static inline struct saved saved_of(const struct restore *r, const char *name, const json_t *entry) {
    const char *cluster = json_string_value(json_object_get(r->index, "cluster"));
    return (struct saved){.cli = r->cli,
                          .name = name,
                          .id = (uint64_t)json_integer_value(json_object_get(entry, "id")),
                          .cluster = cluster ? strtoull(cluster, NULL, 16) : 0,
                          .messages = (uint64_t)json_integer_value(json_object_get(entry, "messages")),
                          .is_stream = json_object_get(entry, "next_offset"),
                          .next_offset = (uint64_t)json_integer_value(json_object_get(entry, "next_offset")),
                          .skips_damage = r->skips_damage};
}

/* only: the mailboxes, as keys; empty: all. Returns the exit code. */
int restore_definitions(struct restore *r, json_t *only, struct definitions_result *result);

#endif
