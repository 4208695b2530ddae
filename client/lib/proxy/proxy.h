// SPDX-License-Identifier: Apache-2.0
/*
 * Calls for the amqp and admin processes, which serve many connections with one client. They are not part
 * of the installed library. The library's README.md describes patient messages.
 *
 * Invariants:
 * - The module has no state. Each call takes the client's lock as needed, and asks a lower module.
 * - A client publishes only patient messages, or none.
 */
#ifndef MAILROOM_CLIENT_PROXY_H
#define MAILROOM_CLIENT_PROXY_H

#include <stdatomic.h>
#include <stdbool.h>

#include "client/include/mailroom.h"
#include "client/lib/admin/admin.h"
#include "client/lib/core/account.h"

/* Like mr_exchange_publish_async, or mr_publish_async if `exchange` is NULL, for a patient message: it also
 * waits while a disk or memory is full, until `deadline` (by clock_now, or USEC_NEVER). The caller limits the
 * bytes that wait, so this never returns MR_EBUSY.
 * *stalled: a copy has joined messages that have been waiting for long. */
int proxy_publish(mr_client *client, struct proxy_account *account, const char *exchange, const char *name,
                  const mr_publication *message, int64_t deadline, mr_published published, void *ctx,
                  bool *stalled, mr_error *error);

/* Before the first client is opened: with this token, the node's gateways know the sessions of this process
 * as their node's own (mr_connection.internal). */
void proxy_set_token(uint64_t token);
/* After proxy_set_token: the owners in this process end with this node, so their temporary mailboxes need no
 * grace after its crash. The name must stay valid. */
void proxy_set_node(const char *node);
/* Before the first client is opened: clients use only the site of their configured address, also while that
 * site does not serve. */
void proxy_keep_to_site(void);
/* Before the first client is opened: exchanges see the annotations of an AMQP 1.0 publisher as headers. */
void proxy_route_annotations(void);

/* For mr_consumer_options.flags: the proxy acks each message as it passes the message on. */
enum { PROXY_CONSUMER_AUTOMATIC = 1 << 20 };

/* mr_mailbox_peek, or mr_mailbox_peek_scheduled if `subscription` is NULL, from a place on. */
int proxy_peek(mr_client *client, const char *mailbox, const char *subscription, struct proxy_place from,
               uint32_t count, uint32_t payload_bytes, int64_t timeout_ms, const mr_peeked_list **list,
               mr_error *error);
/* The message at that place as a list of one, with whole headers and up to 1 MiB of its body from the byte
 * `body_from` on. MR_ENOTFOUND also if it has been settled, or is not scheduled any more. */
int proxy_peek_one(mr_client *client, const char *mailbox, const char *subscription, struct proxy_place at,
                   uint64_t body_from, int64_t timeout_ms, const mr_peeked_list **list, mr_error *error);

/* Until the first session is open, wait so much longer for a gateway's reply to the login. After many wrong
 * logins, it refuses the next ones so late that a client would take it for silent. */
void proxy_await_verdict(mr_client *client, int64_t ms);

/* Tells model/password_turns.h that the client's password was right. */
void proxy_password_proved(mr_client *client);

/* After mr_client_wait: waits until the gateway has said what the user may do. */
int proxy_await_user(mr_client *client, int64_t timeout_ms, mr_error *error);
/* That user (model/users.h), or NULL. Call nothing else until proxy_user_unlock. */
const struct user *proxy_user_lock(mr_client *client, bool *logs_in);
/* In between: the node has reached no majority since its start, and the session has no rights yet. */
bool proxy_user_is_stored(const mr_client *client);
bool proxy_user_is_of_node(const mr_client *client); /* see Rights.of_node */
void proxy_user_unlock(mr_client *client);

/* True from when a gateway has ended the session because of its login, until a gateway admits it again. */
bool proxy_is_expelled(mr_client *client);
/* True while the client has to show that its password fits a newly imported hash. */
bool proxy_is_doubted(mr_client *client);

/* Asks the client's gateway whether it reaches the cluster, without waiting for the answer. Returns true if
 * the gateway has said yes since the previous call. */
bool proxy_probe_gateway(mr_client *client);

/* The client connects only to its configured address, because other nodes would refuse its login. A client of
 * a process with a token also learns this from the first such refusal. */
void proxy_stay_home(mr_client *client);

/* Of several gateways behind its address, the client settles on this one, modulo their count. */
void proxy_prefer_gateway(mr_client *client, unsigned number);
/* mr_client_borrow_loop, for a host of wire/loop_guest.h. NULL: the client's thread keeps the loop. */
struct loop *proxy_borrow_loop(mr_client *client);

/* True if such a message would probably wait for long. It is routed without its headers. */
bool proxy_would_wait(mr_client *client, const char *exchange, const char *name);

struct encoder;
/* Routes a message that was just published once more, and returns the number of its targets (see
 * route_targets). Adds the names that the gateway has not hidden to `targets`, each with its NUL. */
size_t proxy_trace(mr_client *client, const char *exchange, const char *key, const mr_publication *message,
                   struct encoder *targets);

/* True: the gateway has accepted a declaration with this digest, and the client's lease proves that no change
 * of the exchange has been confirmed since. Otherwise send the declaration, and if it succeeds, pass *version
 * on. */
bool proxy_recall_declaration(mr_client *client, const char *exchange, uint64_t digest, uint64_t *version);
void proxy_remember_declaration(mr_client *client, const char *exchange, uint64_t digest, uint64_t version);

/* By the table with which the client has last routed. */
bool proxy_is_internal(mr_client *client, const char *exchange);

/* True while the client has no gateway, or has just found that some mailbox does not take its messages
 * for another reason than a limit. */
bool proxy_is_stalled(mr_client *client);
/* True: a limit of this virtual host or of one of its mailboxes has just kept a message waiting. */
bool proxy_is_at_limit(mr_client *client, const char *prefix);

/* Instead of mr_consumer_fd: calls `readable` whenever that descriptor would become readable, and at each
 * further delivery. It runs on any thread, with the client locked. NULL: no further call. Messages for which
 * a lowered credit has no room go to other consumers (surplus.c), and no more arrive until its next
 * mr_consumer_next. */
void proxy_watch(mr_consumer *consumer, void (*readable)(void *ctx), void *ctx);

/* mr_consumer_next without waiting, for the connection with this account. When that connection publishes the
 * message again, it counts as the message's worker (core/taken.h). */
int proxy_next(mr_consumer *consumer, struct proxy_account *account, mr_message **message, mr_error *error);

/* True from such a return until the next mr_consumer_next. */
bool proxy_has_returned(mr_consumer *consumer);

/* True if the mailbox of this open consumer is a stream. */
bool proxy_consumes_stream(mr_consumer *consumer);

struct proxy_memory {
    size_t waiting; /* messages before mr_consumer_next. Consumers that share a body each count a part */
    size_t taken;   /* the records of the others, which last until their whole delivery is settled */
};
struct proxy_memory proxy_memory_of(mr_consumer *consumer);

/* Limits the further deliveries to a consumer. Messages that wait or are on their way stay. */
struct proxy_supply {
    bool withheld;          /* the consumer has no credit at its gateway */
    size_t buffer_bytes;    /* replaces mr_consumer_options.buffer_bytes */
    uint32_t message_bytes; /* a larger message waits in the cluster; 0: no limit */
};
void proxy_limit_supply(mr_consumer *consumer, struct proxy_supply supply);
/* Acks for which nothing waits gather for longer. For a mailbox that ends with this process, so that a crash
 * cannot cause more redeliveries. */
void proxy_ack_lazily(mr_consumer *consumer);
/* The program that held this message has gone, so the nack that follows stands for the loss of a consumer.
 * orderly: the program has closed its channel or connection itself. */
void proxy_note_lost(mr_message *message, bool orderly);

struct body;
/* Like mr_settle_async with a callback. But if a later delivery has settled the message, the result of an ack
 * or reject is MR_SETTLE_TOO_LATE, not MR_SETTLE_ALREADY. annotations: NULL, or as in model/annotations.h;
 * the library adds a reference. */
int proxy_settle(mr_message *message, int kind, int64_t delay_ms, struct body *annotations,
                 mr_settled settled, void *ctx, mr_error *error);

/* How often the message has returned to its queue, also by a release. 0 if no consumer has seen it. */
uint32_t proxy_returns(const mr_message *message);

/* The payload of a message that is not trimmed, as a body (base/body.h) that may outlive the message. */
struct body *proxy_payload(const mr_message *message);
/* The memory that such a payload keeps, counted as in struct proxy_memory. */
size_t proxy_payload_bytes(const struct body *payload);

struct mailbox_settings;
/* Stores the settings of a declaration that had no effect, as mr_declared.ignored. The mailbox's own
 * settings remove them. Each call is a change of the metadata. */
int proxy_note_ignored(mr_client *client, const char *mailbox, const struct mailbox_settings *declared,
                       int64_t timeout_ms);

/* Extends the leases of all messages that the program has taken and not settled, unless that was done
 * recently. Call it at least four times per ack timeout. */
void proxy_extend(mr_consumer *consumer);
/* The proxy's client has finished the job of `settled`, so the messages that it got later may have waited
 * until now. Those of this consumer get another ack timeout. A settlement does that for its own consumer, so
 * call this for the client's other ones, at most every PROXY_PROGRESS_USEC. */
void proxy_note_progress(mr_consumer *consumer, const mr_message *settled);
#define PROXY_PROGRESS_USEC (50 * USEC_MS)

struct proxy_stats_query {
    bool only_changes; /* the caller has the result of the client's previous call */
    const char **also; /* mailboxes to list even if they have not changed */
    size_t also_count;
    mr_error *error; /* gets the reason of a failure; may be NULL */
};

struct proxy_stats {
    const struct status_list *stats; /* mr_info_free also frees `deleted` */
    bool only_changes;               /* mailboxes that are neither listed nor deleted are as before */
    char **deleted;                  /* may include listed and unknown ones */
    size_t deleted_count;
};

/* internal_status for one caller that asks regularly. The gateway may always answer with all mailboxes. */
int proxy_stats_watch(mr_client *client, const struct proxy_stats_query *query, int64_t timeout_ms,
                      struct proxy_stats *out);

/* mr_vhosts from what the node knows, so it also answers without a majority. */
int proxy_vhosts_known(mr_client *client, const char *name, int64_t timeout_ms, const mr_vhost_list **list,
                       mr_error *error);

/* Before the first client is opened. `ended` is called for each client whose user may enter a host that was
 * deleted: on any thread, with that client locked. */
void proxy_watch_vhosts(void (*ended)(void *ctx, mr_client *client, const char *prefix), void *ctx);

#endif
