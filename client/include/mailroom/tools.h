/* SPDX-License-Identifier: Apache-2.0 */
/* Calls for backup tools, importers and proxies; applications do not need them. Programs include
 * <mailroom.h>. */
#include "../mailroom.h"

#ifndef MAILROOM_TOOLS_API_H
#define MAILROOM_TOOLS_API_H

#ifdef __cplusplus
extern "C" {
#endif

/* ---------------------------------------------------------- queues of AMQP */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

/* mr_mailbox_create, or mr_temporary_open if `owner` is not NULL, for a queue of AMQP. The cluster keeps
 * its `arguments` (may be NULL): a JSON object of up to 64 KiB. A queue whose arguments
 * are not recorded takes these. */
MR_API int mr_mailbox_declare(mr_client *client, const char *mailbox, const mr_settings *settings,
                              const char *arguments, int64_t timeout_ms, mr_temporary **owner,
                              mr_error *error);

/* The settings that an update has set to their default, which now goes before a policy. Pass a pointer
 * that the library has returned, not one to a copy.
 * Returns: those settings as MR_UPDATE_*, with MR_UPDATE_DISPATCH after an update to either mode. */
MR_API unsigned mr_declared_chosen(const mr_declared *declared);
/* Whether the record of a queue's `arguments` is complete. Pass a pointer that the library has returned,
 * not one to a copy.
 * Returns: 0 if the mailbox has no `arguments` or their record may be incomplete, otherwise 1. */
MR_API int mr_declared_complete(const mr_declared *declared);
/* As mr_mailbox_declare, to restore such a mailbox. A dead-letter strategy among the arguments has no effect
 * until the next declaration. */
MR_API int mr_mailbox_declare_incomplete(mr_client *client, const char *mailbox, const mr_settings *settings,
                                         const char *arguments, int64_t timeout_ms, mr_error *error);

/* The queue address ":NAME" or "vh.HOST.:NAME" stands for the mailbox that an AMQP 0-9-1 client
 * reaches by NAME. You can publish to it, consume from it and resolve it. */
typedef struct mr_resolved {
    const char *mailbox;
    const char *subscription;    /* "": the address names none */
    const mr_settings *settings; /* NULL: the mailbox does not exist; this is the name for it */
    const mr_declared *declared; /* NULL: the same */
    int default_quorum;          /* 1: the default queue type of its virtual host is quorum */
    int keeps_arguments;         /* always 1 */
} mr_resolved;

/* Find the mailbox for a queue address. */
MR_API int mr_mailbox_resolve(mr_client *client, const char *address, int64_t timeout_ms,
                              const mr_resolved **resolved, mr_error *error);

/* ------------------------------------------------------- prices of changes */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

typedef struct mr_price {
    uint64_t removed;      /* stored messages; of several subscriptions, the one that loses most counts */
    uint64_t dead_letters; /* those of them that go to the dead-letter target */
    uint64_t sooner;       /* other messages, which would expire sooner than now, */
    int64_t sooner_in_ms;  /* the first of them after this time */
    uint64_t at_risk; /* others that may go later: beyond a limit once ready, or expired without a target */
    int at_most;      /* 1: `removed` is only an upper bound */
    int incomplete;   /* 1: a leader did not reply, and its messages are not counted */
} mr_price;

enum { MR_PRICE_DROPS_UNROUTED = 1 }; /* the change also ends the dead-letter strategy at-least-once */

/* Count what would go if these settings were in force; with NULL, if the mailbox were deleted. Changes
 * nothing. */
MR_API int mr_mailbox_price(mr_client *client, const char *mailbox, const mr_settings *settings,
                            unsigned flags, int64_t timeout_ms, const mr_price **price, mr_error *error);

/* ----------------------------------------------------------------- backups */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

enum { MR_READ_SCHEDULED = 1 /* read the scheduled messages too, before the others */ };

/* Read all stored messages from these offsets on, one for each partition, and advance the offsets
 * to where the partitions end. So another call reads what has arrived since. MR_ENOTFOUND also if
 * the mailbox has another number of partitions. */
MR_API int mr_mailbox_read_from(mr_client *client, const char *mailbox, uint64_t *offsets, size_t partitions,
                                unsigned flags, mr_visit visit, void *ctx, int64_t timeout_ms,
                                mr_error *error);

/* A snapshot reads several mailboxes so that it misses no message that moves between them. Hold all of them,
 * then seal all, then read each once. It has what was stored at the hold and what arrived until the seal,
 * even if that is settled meanwhile. Needs an administrator. MR_ETOOLATE: a leader has lost its hold, so
 * start again. MR_ETOOLARGE: no room. MR_ENOTFOUND: deleted. */
typedef struct mr_snapshot mr_snapshot;
/* A mailbox in a snapshot. It is valid until mr_snapshot_close. */
typedef struct mr_held {
    uint64_t id;       /* of the mailbox */
    uint64_t messages; /* after the seal: at most so many */
    int untouched;     /* 1: none of its messages had ever been settled before the hold */
} mr_held;
/* Begin an mr_snapshot. It holds no mailbox yet.
 * Threads: any, but not in a completion callback, nor on the thread of a borrowed loop. */
MR_API int mr_snapshot_open(mr_client *client, mr_snapshot **snapshot, mr_error *error);
/* Gets the name of one mailbox, which is valid until it returns, and its id. */
typedef void (*mr_listed)(void *ctx, const char *mailbox, uint64_t id);
/* Call `listed`, on this thread, for each mailbox that is not temporary.
 *   MR_ETOOLATE  after those calls: mailboxes came and went meanwhile, so there may be no moment of
 *                which the list has all
 * Threads: one at a time for a snapshot, except for mr_snapshot_renew. Not in a completion callback, nor
 * on the thread of a borrowed loop. */
MR_API int mr_snapshot_list(mr_snapshot *snapshot, mr_listed listed, void *ctx, int64_t timeout_ms,
                            mr_error *error);
/* Add a mailbox to an mr_snapshot, which keeps the mailbox's messages from now on.
 * Threads: one at a time for a snapshot, except for mr_snapshot_renew. Not in a completion callback, nor
 * on the thread of a borrowed loop. */
MR_API int mr_snapshot_hold(mr_snapshot *snapshot, const char *mailbox, int64_t timeout_ms,
                            const mr_held **held, mr_error *error);
/* Leave later messages of a held mailbox out of its mr_snapshot. Hold all mailboxes first.
 * Threads: one at a time for a snapshot, except for mr_snapshot_renew. Not in a completion callback, nor
 * on the thread of a borrowed loop. */
MR_API int mr_snapshot_seal(mr_snapshot *snapshot, const mr_held *held, int64_t timeout_ms, mr_error *error);
/* Call `visit`, on this thread, for each message of a sealed mailbox. Seal all mailboxes first.
 * Threads: one at a time for a snapshot, except for mr_snapshot_renew. Not in a completion callback, nor
 * on the thread of a borrowed loop. */
MR_API int mr_snapshot_read(mr_snapshot *snapshot, const mr_held *held, mr_visit visit, void *ctx,
                            int64_t timeout_ms, mr_error *error);
/* Keep the holds of a snapshot. Call it every few seconds: holds end after 20. It does not wait.
 * Threads: any, also while another thread is in a call on the snapshot, except mr_snapshot_close. */
MR_API void mr_snapshot_renew(mr_snapshot *snapshot);
/* End a snapshot and its holds, before mr_client_close. It waits briefly for the nodes. NULL is allowed.
 * Ownership: the snapshot and its mr_held structs are freed.
 * Threads: any, while no other uses the snapshot. In a completion callback and on the thread of a borrowed
 * loop, it leaves the holds to expire. */
MR_API void mr_snapshot_close(mr_snapshot *snapshot);

/* The id of the cluster to which the client has last connected.
 * Returns: the id; 0 if there is none, or if that cluster had not formed yet.
 * Threads: any, also in a callback. */
MR_API uint64_t mr_client_cluster_id(mr_client *client);

typedef struct mr_restore mr_restore;
enum { MR_BACKUP_ID_BYTES = 16 };

/* Begin to store the messages of a backup in a mailbox, whatever its limits. `backup` is random, and the
 * same for each attempt: one that adds the same messages in the same order stores only those that earlier
 * attempts have not. timeout_ms applies to each step.
 *   MR_ENOTFOUND  mailbox not found */
MR_API int mr_restore_open(mr_client *client, const char *mailbox, const uint8_t backup[MR_BACKUP_ID_BYTES],
                           int64_t timeout_ms, mr_restore **restore, mr_error *error);

/* Ask how many messages earlier attempts have stored in a partition. The next one that is added
 * to the partition follows those.
 * Threads: one at a time for a restore. It may wait, so not in a completion callback, nor on the thread of
 * a borrowed loop. */
MR_API int mr_restore_continue(mr_restore *restore, uint32_t partition, uint64_t *stored, mr_error *error);

/* Add the next message to a partition, modulo their number. The subscriptions in `settled` do not
 * get it; add the `replays` of mr_peeked to that list to continue a replay. It may wait for earlier messages,
 * and return their error; all later calls then return that too. MR_EDENIED: only administrators may restore.
 * Threads: one at a time for a restore. It may wait, so not in a completion callback, nor on the thread of
 * a borrowed loop. */
MR_API int mr_restore_add(mr_restore *restore, uint32_t partition, const mr_publication *message,
                          const char *const *settled, size_t settled_count, mr_error *error);

/* For a stream: give the next message that is added this offset and time. If none follows, the stream
 * continues at this offset. Offsets must rise, and times must not fall. The restore fails with MR_EEXISTS
 * if the stream has had other messages.
 * Threads: one at a time for a restore. It may wait, so not in a completion callback, nor on the thread of
 * a borrowed loop. */
MR_API int mr_restore_place(mr_restore *restore, uint64_t offset, int64_t time_us, mr_error *error);

/* Wait until all added messages are stored, and end the restore. `known` may be NULL; it gets
 * about how many of them an earlier attempt had stored.
 * Ownership: the restore is freed whatever this returns.
 * Threads: one at a time for a restore. It may wait, so not in a completion callback, nor on the thread of
 * a borrowed loop. */
MR_API int mr_restore_close(mr_restore *restore, uint64_t *known, mr_error *error);

/* ---------------------------------------------------------- imported users */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

/* Compare the password of a user that mr_users or mr_user_show has returned with RabbitMQ's
 * `password_hash`.
 * Returns: 1 if it is known to be the same, otherwise 0. */
MR_API int mr_user_has_hash(const mr_user *user, const char *password_hash);

/* mr_user_store with RabbitMQ's tags as a tool gave them, separated by commas; NULL: they stay. They grant no
 * right. */
MR_API int mr_user_store_tagged(mr_client *client, const mr_user *user, const mr_access *access,
                                const mr_user_limits *limits, const char *tag_names, int64_t timeout_ms,
                                mr_error *error);
/* The tags that mr_user_store_tagged has stored, of a user that mr_users or mr_user_show has returned.
 * Returns: the tags, separated by commas; "" if there are none.
 * Ownership: the result is a part of the user or its list, and is valid until mr_info_free. */
MR_API const char *mr_user_tag_names(const mr_user *user);

/* The number of users, and the bytes of their keys and rights, without listing them. */
MR_API int mr_users_size(mr_client *client, int64_t timeout_ms, uint64_t *count, uint64_t *bytes,
                         mr_error *error);

/* ------------------------------------------------------------- for proxies */

/* Ask whether the cluster has refused a message of this client for lack of room within the last 2 s.
 * Returns: MR_ENOMEMORY or MR_EDISKFULL if it has, otherwise MR_OK.
 * Threads: any, also in a callback. */
MR_API int mr_client_blocked(mr_client *client);

/* For proxies whose client may come back: the consumer's later close counts as a lost connection,
 * so an auto-delete mailbox stays for 10 s. NULL is allowed.
 * Threads: any, also in a callback. */
MR_API void mr_consumer_abandon(mr_consumer *consumer);

/* For proxies that have passed the message on: free its content. Afterwards, you may only
 * settle, extend and free it.
 * Ownership: all pointers into the message become invalid.
 * Threads: any, also in a callback. No other thread may read the message meanwhile. */
MR_API void mr_message_trim(mr_message *message);

#ifdef __cplusplus
}
#endif
#endif
