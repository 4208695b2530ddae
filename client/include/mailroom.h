/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailroom.h: publish messages to a mailroom cluster and consume them.
 *
 * This file is the complete manual of the library; `man mr_publish` shows one function of it.
 *
 * Publish a message to the mailbox "orders" (`mailroom mailbox create orders`):
 *
 *     mr_error error;
 *     mr_client *client;
 *     if (mr_client_open(NULL, &client, &error) != MR_OK)
 *         return fprintf(stderr, "%s\n", error.text), 1;
 *     mr_publication hello = {.struct_size = sizeof hello, .payload = "hello", .payload_size = 5};
 *     if (mr_publish(client, "orders", &hello, MR_TIMEOUT_DEFAULT, NULL, &error) != MR_OK)
 *         fprintf(stderr, "%s\n", error.text);
 *     mr_client_close(client, 1000, NULL);
 *
 * Consume messages, with an open client:
 *
 *     mr_consumer *consumer;
 *     mr_message *message;
 *     if (mr_consumer_open(client, "orders", NULL, MR_TIMEOUT_DEFAULT, &consumer, &error) != MR_OK)
 *         return fprintf(stderr, "%s\n", error.text), 1;
 *     while (mr_consumer_next(consumer, 60000, &message, &error) == MR_OK) {
 *         size_t size;
 *         const void *payload = mr_message_payload(message, &size);
 *         ... work with it ...
 *         mr_ack(message);
 *         mr_message_free(message);
 *     }
 *     mr_consumer_close(consumer, 1000, NULL);
 *
 * Terms
 *
 * - A mailbox holds messages. It is divided into partitions, 1 by default, and
 *   the messages of a partition are numbered by their offset.
 * - A subscription is a named read position. Each subscription gets all messages
 *   of the mailbox; the consumers of one subscription share them.
 * - A consumer settles each message: ack, nack (deliver it again) or reject. Until
 *   then it holds a lease on the message, and no other consumer gets it. If the
 *   lease ends first (the mailbox's ack-timeout), the message is delivered again.
 *
 * Conventions
 *
 * - Functions that can fail return MR_OK (0) or one of MR_E*. Their last argument,
 *   `mr_error *error`, may be NULL. It receives the details of a failure; on
 *   success it is set to MR_OK with an empty text.
 * - Durations are in milliseconds (_ms), points in time in microseconds since 1970
 *   (_us). Every call that waits has a timeout: MR_TIMEOUT_DEFAULT stands for the
 *   client's timeout_ms, and 0 means "do not wait". If a call times out while no node
 *   is reachable, its text says so, and why.
 * - Structs that you fill start with struct_size = sizeof the struct, so that later
 *   versions can add fields at the end. Set all other fields that you do not use
 *   to 0. The library copies what you pass: nothing has to live longer than the call.
 *   A field or flag that is set, and that the library is too old for, gives MR_EVERSION.
 * - NULL instead of an options struct means all defaults. Any other argument may be
 *   NULL only where the function says so; otherwise the call returns MR_EINVALID.
 * - Structs that the library returns are read-only. Free them with the function
 *   named beside them. Later versions may add fields at the end, but not to those that
 *   stand in arrays or that you can pass back: you may copy mr_settings and mr_user.
 * - Strings are UTF-8 and end with a NUL byte. Keys, header values and payloads are
 *   bytes with a size.
 *
 * Threads
 *
 * - Several threads may use the same handle at once. While one thread closes or
 *   frees a handle, no other may use it. A call of mr_consumer_next that is already
 *   waiting returns MR_ECANCELLED, but a later one would use freed memory. So to end
 *   threads that loop over it, call mr_consumer_stop, join them, and then close.
 * - A client has one thread of its own, and nng has some per process. All signals
 *   are blocked in them, except those of faults. The library installs no signal
 *   handler. nng's threads stay, so dlclose does not unload a library that was used.
 * - No call is a cancellation point: pthread_cancel takes effect after it has returned.
 * - Completion callbacks (mr_published, mr_settled) run on the client's thread. They
 *   must not block. They may publish and settle with the _async functions; a call
 *   that would wait returns MR_EUSAGE there.
 * - If memory runs out, or the library finds an error in itself, it ends the process.
 * - Fork before the first mr_client_open. A later child cannot use the library, even if
 *   all clients were closed: every call returns MR_EFORKED and frees nothing. The library's
 *   descriptors are closed in it; the parent is not affected. After exec, everything works again.
 *   (A child made by clone or _Fork, which run no fork handlers, is not recognised.)
 *
 * Lost connections
 *
 * The library reconnects by itself, also to other addresses of the cluster. If a
 * server is silent, the library pings it, and after one more second it closes the
 * connection. It pings after 0.5 s of silence while a reply is pending, after 5 s while
 * a consumer waits for messages, and after 20 s otherwise.
 *
 * Guarantees
 *
 * - When mr_publish returns MR_OK, the message is stored as durably as its mailbox
 *   promises. Until the deadline, the library retries through lost connections and
 *   failing nodes, and the message is still stored only once.
 * - Messages of one client to one partition are stored in the order in which they
 *   were published, except those that were reported as failed.
 * - Every message is delivered at least once, unless it expires, runs out of
 *   attempts, or is purged.
 */
#ifndef MAILROOM_H
#define MAILROOM_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define MR_API __attribute__((visibility("default")))
#else
#define MR_API
#endif

#define MR_VERSION "0.5.0"

/* The version of the library that is linked, "0.5.0". Static string. */
MR_API const char *mr_version(void);

/* ------------------------------------------------------------------ errors */

/* These numbers never change. A newer cluster may return others. */
enum {
    MR_OK = 0,
    MR_EINVALID = 1,      /* invalid argument or request; the text says which */
    MR_ENOTFOUND = 2,     /* mailbox, subscription or node not found */
    MR_EEXISTS = 3,       /* already exists with different settings */
    MR_EFULL = 4,         /* the mailbox is full (max-messages or max-bytes) */
    MR_ETOOLARGE = 5,     /* larger than allowed */
    MR_ETIMEOUT = 6,      /* timed out; nothing was applied */
    MR_EUNAVAILABLE = 7,  /* temporarily unavailable */
    MR_ENOTLEADER = 8,    /* (between nodes) */
    MR_EOUTOFORDER = 9,   /* (between library and broker) */
    MR_EFORGOTTEN = 10,   /* retried too late: the message may have been stored */
    MR_ETOOLATE = 11,     /* too late: the lease on this delivery has ended */
    MR_EBUSY = 12,        /* a buffer of the library or the broker is full */
    MR_EDISKFULL = 13,    /* the disk is nearly full */
    MR_EDAMAGED = 14,     /* the partition's data is damaged */
    MR_EQUARANTINED = 15, /* the partition was stopped after repeated crashes */
    MR_ECLOSED = 16,      /* connection closed */
    MR_EPROTOCOL = 17,    /* protocol error */
    MR_EDENIED = 18,      /* not allowed */
    MR_ENOMEMORY = 19,    /* memory limit reached */
    MR_EIO = 20,          /* input/output error */
    MR_EUNKNOWN = 21,     /* outcome unknown: it may have been applied */
    MR_EUSAGE = 22,       /* the call is not allowed here */
    MR_EFORKED = 23,      /* the library was used before fork() */
    MR_ESETTLED = 24,     /* already settled */
    MR_ESTALE = 25,       /* the cluster's metadata changed meanwhile */
    MR_ECANCELLED = 26,   /* the handle was closed meanwhile */
    MR_EUNSAFE = 27,      /* refused: would lose data or a majority */
    MR_EVERSION = 28,     /* too new for a node or for this library */
    MR_EUNTRUSTED = 29,   /* TLS: one side does not accept the other's certificate */
    MR_ELOGIN = 30,       /* unknown user or wrong credentials */
    MR_ENOROUTE = 31,     /* no binding of the exchange matches */
    MR_EINUSE = 32,       /* the subscription is in exclusive use */
    MR_ELIMIT = 33,       /* a limit of the virtual host is reached */
    MR_ESITE = 34         /* the node stands by, or is superseded: connect to the active site */
};

/* What you can do about an error. */
enum {
    MR_FATAL = 0,     /* the same request would fail again */
    MR_RETRYABLE = 1, /* nothing was applied; try again later */
    MR_MAYBE = 2      /* it may have been applied: repeat it only if twice is harmless */
};

enum { MR_ERROR_TEXT_BYTES = 256 };

typedef struct mr_error {
    int code;                       /* MR_OK or MR_E* */
    int advice;                     /* MR_FATAL, MR_RETRYABLE or MR_MAYBE */
    char text[MR_ERROR_TEXT_BYTES]; /* for people: what was wrong and what was expected */
} mr_error;

/* For any code: its name without prefix ("FULL"), a short text, and the advice.
 * Static strings. */
MR_API const char *mr_error_name(int code);
MR_API const char *mr_error_text(int code);
MR_API int mr_error_advice(int code);

/* ------------------------------------------------------------------ client */

#define MR_TIMEOUT_DEFAULT (-1)
#define MR_TIMEOUT_NEVER   INT64_MAX

typedef struct mr_client mr_client;

/* The end of an _async call: called exactly once, on the client's thread, within the call's
 * timeout. error NULL: success. If the call itself fails, it is not called. */
typedef void (*mr_done)(void *ctx, const mr_error *error);

enum {
    MR_NOTICE_CONNECTED = 1,       /* also after a move to another node */
    MR_NOTICE_DISCONNECTED = 2,    /* or cannot connect; the library keeps trying */
    MR_NOTICE_CONSUMER_ENDED = 3,  /* or a temporary mailbox, unless closed or stopped */
    MR_NOTICE_PUBLISH_FAILED = 4,  /* a message that has no callback */
    MR_NOTICE_SETTLE_TOO_LATE = 5, /* a message's lease had ended */
    MR_NOTICE_READER_OVERTAKEN = 6 /* messages were removed before a reader got them */
};

/* A completion callback for what no call reports. detail is never NULL; its text names the
 * node or mailbox, and the cause. Ignore kinds that you do not know.
 * MR_NOTICE_DISCONNECTED comes once with MR_ECLOSED, and again if a node then refuses the client, for
 * example with MR_ELOGIN. While 1,024 callbacks are queued, late settlements are only counted. */
typedef void (*mr_notice)(void *ctx, int kind, const mr_error *detail);

typedef struct mr_client_options {
    size_t struct_size;
    /* "HOST[:PORT][,HOST[:PORT]...]", also "[v6]:PORT" and "ipc://PATH"; the
     * default port is 7400. NULL: $MAILROOM_SERVER, else 127.0.0.1. The client
     * starts with a random one and tries the others if it fails, also those that
     * it learns from the cluster. From these, it returns to a listed one when that works again. */
    const char *servers;
    const char *name;    /* shown by `mailroom mailbox show`; NULL: "PROGRAM-PID" */
    int64_t timeout_ms;  /* the value of MR_TIMEOUT_DEFAULT; 0: 10,000 */
    size_t buffer_bytes; /* limit for messages without a receipt; 0: 64 MiB */
    /* The credentials file for a cluster that uses TLS, as `mailroom certificate
     * create` writes it: the cluster's authorities, and the user to log in as. The client
     * reads it again for each connection, so a new secret needs no restart. NULL:
     * $MAILROOM_CREDENTIALS; without either, it connects without TLS.
     * If the login is refused, all pending operations and new calls fail at once with
     * MR_ELOGIN; the client tries again every 30 s. */
    const char *credentials;
    uint64_t flags;   /* MR_CLIENT_* */
    mr_notice notice; /* may be NULL; never called after mr_client_close */
    void *ctx;        /* for notice */
    /* The content of a credentials file, instead of `credentials`. The library keeps only
     * the secret, and wipes it when the client is freed. It goes before $MAILROOM_CREDENTIALS.
     * A new text needs a new client. NULL: none. */
    const char *credentials_text;
    /* Of `servers`, use the nodes of this site, whether it is active or not. Another site is
     * used only if none of them has ever answered. NULL: the active site. */
    const char *site;
} mr_client_options;

enum {
    /* Store this client's messages even if their ids are known, as a restore must. The ids
     * are still remembered. It has no effect until all nodes run release 0.3. */
    MR_CLIENT_ANY_ID = 1,
    /* If the active site does not answer soon, use a node of the other one: for status, site and
     * node calls. Other calls fail there with MR_ESITE. */
    MR_CLIENT_ANY_SITE = 2
};

/* Open a client. It connects in the background: this call does not wait for it.
 *   MR_EINVALID  invalid option or credentials (host names are looked up later)
 *   MR_EDENIED   others can read the credentials
 *   MR_EFORKED   the library was used before fork()
 *   MR_EIO       the credentials cannot be read, or the system has too few threads,
 *                descriptors or random bytes left; you may try again */
MR_API int mr_client_open(const mr_client_options *options, mr_client **client, mr_error *error);

/* Wait until the client is connected.
 *   MR_ETIMEOUT  not connected yet; the text says why
 *   MR_ELOGIN    unknown user or wrong credentials */
MR_API int mr_client_wait(mr_client *client, int64_t timeout_ms, mr_error *error);

/* Close the client and its consumers. Waits up to timeout_ms until running `consume` callbacks
 * have returned, and everything that was published and settled is confirmed. Callbacks of what is still open then get
 * MR_ECANCELLED if it was never sent, otherwise MR_EUNKNOWN. Unsettled messages
 * are delivered again. The client and its mr_consumer handles are freed whatever
 * this returns (except MR_EUSAGE, MR_EFORKED); mr_message handles stay valid until
 * mr_message_free. NULL is allowed.
 *   MR_EUNKNOWN  not everything was confirmed
 *   MR_ENOTFOUND, MR_EFULL, ...   messages without a callback have failed; the first one's code
 *   MR_EUSAGE    called from a callback; nothing was closed */
MR_API int mr_client_close(mr_client *client, int64_t timeout_ms, mr_error *error);

/* The waiting part of mr_client_close, for event loops: the client accepts nothing new, and
 * its consumers leave. `done` gets the result. Afterwards, close it with a timeout of 0. */
MR_API int mr_client_drain_async(mr_client *client, int64_t timeout_ms, mr_done done, void *ctx,
                                 mr_error *error);

/* Wait until every message that was accepted before this call is stored or has failed, and
 * those that their callbacks publish. Failures do not change the result.
 *   MR_ETIMEOUT  not all are; the library continues with them */
MR_API int mr_client_flush(mr_client *client, int64_t timeout_ms, mr_error *error);
/* mr_client_flush without waiting: `done` gets the result. */
MR_API int mr_client_flush_async(mr_client *client, int64_t timeout_ms, mr_done done, void *ctx,
                                 mr_error *error);

typedef struct mr_client_counters {
    size_t struct_size;
    int connected;
    char server[128];        /* "": not connected */
    uint64_t reconnects;     /* connections after the first */
    uint64_t stored, failed; /* accepted messages, by their result */
    uint64_t buffered_bytes; /* of messages without a result; see buffer_bytes */
    uint64_t delivered;      /* messages that the program has received */
    uint64_t too_late;       /* settlements after the end of their lease */
} mr_client_counters;

/* Fill in the counters since mr_client_open. Set struct_size first. It does not wait. */
MR_API int mr_client_count(mr_client *client, mr_client_counters *counters, mr_error *error);

/* The largest message that the cluster accepts, in bytes; 0: not connected. */
MR_API size_t mr_client_message_limit(mr_client *client);

/* A program with an event loop can do the work of the client's thread itself. That
 * saves a switch of threads for each message and each reply.
 *
 * After mr_client_borrow_loop, call mr_client_turn once, then whenever *fd is readable,
 * and at the latest after the milliseconds that it has returned (-1: no limit). It never
 * waits, and it runs the completion callbacks. Nothing happens between turns, so on
 * the thread that makes them, a call that would wait returns MR_EUSAGE (MR_EBUSY for a
 * full buffer). Other threads may wait, and mr_client_close takes the loop back.
 * With a timeout of 0, mr_client_wait, mr_consumer_next, mr_settle, the flushes and the
 * closes work on any thread.
 *
 * Stop watching *fd before mr_client_return_loop or mr_client_close. The four
 * functions must not run at the same time, nor in a callback.
 *   MR_EUSAGE    the loop is borrowed already
 *   MR_ETIMEOUT  a callback blocks the client's thread, which keeps the loop */
MR_API int mr_client_borrow_loop(mr_client *client, int *fd, mr_error *error);
MR_API int mr_client_turn(mr_client *client);
MR_API void mr_client_return_loop(mr_client *client);

/* ----------------------------------------------------------------- publish */

/* A dead letter's history has one entry for each mailbox and reason. */
typedef struct mr_dead {
    const char *mailbox;
    const char *declared; /* the mailbox's name in AMQP 0-9-1; "": none */
    int64_t ttl_ms;       /* that the message had */
    const char *reason;  /* "rejected", "max-deliveries", "expired", "overflow" */
    uint64_t count;
    int64_t time_us;
    const char *exchange; /* through which it had come; "": none */
    const char *key;      /* and its routing key */
} mr_dead;

typedef struct mr_header {
    const char *name; /* 1 to 65,535 bytes */
    const void *value;
    size_t value_size; /* at most 65,535 */
} mr_header;

enum { MR_KEY_BYTES_MAX = 1024, MR_HEADERS_MAX = 64 };
#define MR_TTL_ZERO INT64_MIN /* deliver it only to a consumer that is waiting with credit */

typedef struct mr_publication {
    size_t struct_size;
    const void *payload; /* may be empty */
    size_t payload_size;
    const void *key; /* with route "key", it decides the partition; may be empty */
    size_t key_size; /* at most MR_KEY_BYTES_MAX */
    const mr_header *headers;
    size_t headers_count; /* at most MR_HEADERS_MAX */
    /* Attributes. Together they take the place of one header. Times are at most 10 years.
     * MR_EVERSION until all nodes run release 0.2. */
    int64_t delay_ms;  /* deliver it this long after it was stored, */
    int64_t at_us;     /* or at this time. Its receipt then has no offset */
    int64_t ttl_ms;    /* it expires this long after it was due; 0: never; or MR_TTL_ZERO */
    const char *id;    /* 1 to 255 bytes; stored once within the mailbox's dedup window; NULL: none */
    uint32_t priority; /* 0 to 255; the highest goes first if the mailbox has priorities */
    const mr_dead *deaths; /* a history to restore, latest first */
    size_t deaths_count;
    const char *const *more_keys; /* mr_exchange_publish routes by these keys too */
    size_t more_keys_count;
} mr_publication;

typedef struct mr_receipt {
    uint32_t partition;
    uint64_t offset; /* of the message in the partition; UINT64_MAX: no longer known (possible for a
                        duplicate) */
    int duplicate;   /* 1: an earlier attempt was already stored; the message is stored once.
                        2: its id is known, so nothing was stored */
} mr_receipt;

/* Publish a message and wait until it is stored. receipt may be NULL. Longer
 * timeouts than 600,000 ms count as 600,000.
 *   MR_ENOTFOUND   mailbox not found
 *   MR_EFULL, MR_EDISKFULL, MR_EQUARANTINED   refused; not stored
 *   MR_ETOOLARGE   larger than the cluster accepts
 *   MR_ETIMEOUT    timed out; not stored
 *   MR_EUNKNOWN, MR_EFORGOTTEN   sent, but not confirmed: it may be stored. Before the deadline, too, if
 *                                an attempt got no answer and the next one was refused */
MR_API int mr_publish(mr_client *client, const char *mailbox, const mr_publication *message,
                      int64_t timeout_ms, mr_receipt *receipt, mr_error *error);

/* Called exactly once for each accepted message, on the client's thread. On success
 * error is NULL, on failure receipt is NULL. Both are valid until it returns. */
typedef void (*mr_published)(void *ctx, const mr_receipt *receipt, const mr_error *error);

/* Accept a message for publishing and return. `published` (may be NULL) is called
 * with the result within timeout_ms. If the client's buffer is full, this call
 * waits for room, up to timeout_ms; with MR_NO_WAIT, or in a callback, it returns
 * MR_EBUSY instead. If it fails, the message was not accepted and `published` is
 * not called. timeout_ms is the time to store the message, so with 0 it times out.
 * Without `published`, a notice and mr_client_close report a failure. */
enum {
    MR_NO_WAIT = 1,
    MR_IF_SUPPORTED = 2 /* instead of MR_EVERSION, leave out priority, ttl and id */
};
MR_API int mr_publish_async(mr_client *client, const char *mailbox, const mr_publication *message,
                            int64_t timeout_ms, unsigned flags, mr_published published, void *ctx,
                            mr_error *error);

/* Called exactly once, on the client's thread. error NULL: the mailbox exists. */
typedef void (*mr_found)(void *ctx, const mr_error *error);

/* Look up a mailbox before publishing to it, and return at once: `found` is called within
 * timeout_ms. If this call fails, it is not called.
 *   MR_ENOTFOUND   mailbox not found
 *   MR_EDENIED     the user has no right on it */
MR_API int mr_mailbox_find_async(mr_client *client, const char *mailbox, int64_t timeout_ms, mr_found found,
                                 void *ctx, mr_error *error);

/* -------------------------------------------------- publish to an exchange */

/* Like mr_publish: store one copy in each mailbox that the exchange routes to, with the headers
 * "subject" (the key) and "mailroom-exchange". After an error, some copies may be stored. The
 * receipt has no offset. "amq.default" routes to the mailbox that the key names.
 *   MR_ENOROUTE   no mailbox matches
 *   MR_ENOTFOUND  exchange not found */
MR_API int mr_exchange_publish(mr_client *client, const char *exchange, const char *key,
                               const mr_publication *message, int64_t timeout_ms, mr_error *error);
/* mr_exchange_publish in the manner of mr_publish_async. Each error may come from this call or
 * through `published`. */
MR_API int mr_exchange_publish_async(mr_client *client, const char *exchange, const char *key,
                                     const mr_publication *message, int64_t timeout_ms, unsigned flags,
                                     mr_published published, void *ctx, mr_error *error);

/* ----------------------------------------------------------------- consume */

typedef struct mr_consumer mr_consumer;
typedef struct mr_message mr_message;
typedef struct mr_temporary mr_temporary;

enum {
    MR_CONSUMER_EXCLUSIVE = 1,  /* the subscription's only consumer: it, or others, get MR_EINUSE */
    MR_CONSUMER_PASSIVE = 2,    /* gets messages only by mr_consumer_fetch_async; not counted as a consumer */
    MR_CONSUMER_FREE_NACKS = 4, /* freeing an unsettled message is a nack, so it counts as an attempt */
    MR_CONSUMER_READER = 8 /* reads retained messages, without a subscription; settling only returns credit */
};

#define MR_CREDIT_NONE UINT32_MAX
#define MR_CREDIT_MAX  1000000 /* messages */
#define MR_THREADS_MAX 4096
#define MR_RENEW_NEVER (-1)

/* Handles one message, on a thread of the consumer. It may block, and call
 * everything except mr_consumer_close for this consumer. It has to settle and free
 * the message, now or later, on any thread. */
typedef void (*mr_consume)(void *ctx, mr_consumer *consumer, mr_message *message);

/* Called once, on a thread of the consumer, after the last mr_consume has returned. `why` is
 * MR_ECANCELLED after a stop or close, otherwise as for mr_consumer_next. */
typedef void (*mr_ended)(void *ctx, const mr_error *why);

typedef struct mr_consumer_options {
    size_t struct_size;
    const char *subscription; /* NULL: "default" */
    /* How many unsettled messages this consumer may hold, including those that wait
     * inside the library. 0: it adapts to how fast the consumer settles. A slow one
     * then holds few, so that others get the rest; a fast one holds up to 16,384
     * (32 MiB at most). It always covers the threads that wait for a message. Set it to 1
     * if no message may wait behind another, or to the number of messages that one thread
     * works on at the same time if that is more than 100.
     * MR_CREDIT_NONE: no messages until mr_consumer_credit. */
    uint32_t credit;
    mr_consume consume; /* called for each message; NULL: use mr_consumer_next */
    void *ctx;
    const char *name; /* shown by `mailroom mailbox show`; NULL: the client's */
    mr_temporary *owner; /* needed to consume from a temporary mailbox */
    const char *host;    /* for proxies: the address shown with the name; NULL: the client's */
    unsigned flags;      /* MR_CONSUMER_* */
    int32_t priority;    /* consumers with a lower one get messages only while this one has no credit */
    size_t buffer_bytes; /* deliveries pause while about so many bytes wait inside the library; 0: no limit */
    /* Makes it a worker: so many threads run `consume` (or call mr_consumer_next), the credit is at
     * least this, and leases are renewed. 0: one thread runs `consume`. */
    uint32_t threads;
    /* Renew the lease of each message for up to this long after the program got it, so that a job
     * that hangs is delivered again. 0: without a limit if `threads` is set, otherwise MR_RENEW_NEVER. */
    int64_t renew_ms;
    mr_ended ended; /* may be NULL; needs `consume` */
    /* With MR_CONSUMER_READER: where it starts. */
    int64_t from;        /* MR_FROM_* */
    uint64_t from_value; /* MR_FROM_OFFSET: the offset; MR_FROM_TIME: as for mr_subscription_create */
} mr_consumer_options;

/* Join a subscription as a consumer. Waits until the cluster has accepted it.
 * With MR_CONSUMER_READER, read a stream or another durable mailbox with retention instead. A reader gets
 * each message from its start on once, in the order of its partition, also through failures. Nothing is
 * delivered again, however it is settled. Offsets may have gaps. MR_FROM_OFFSET needs one partition, and
 * waits for a future offset. MR_FROM_LAST starts with the messages that were stored last.
 *   MR_ENOTFOUND   mailbox or subscription not found
 *   MR_ETIMEOUT    timed out; there is no consumer
 *   MR_EDENIED     not allowed */
MR_API int mr_consumer_open(mr_client *client, const char *mailbox, const mr_consumer_options *options,
                            int64_t timeout_ms, mr_consumer **consumer, mr_error *error);

/* Called exactly once, on the client's thread: with the consumer, or with NULL and the
 * error. */
typedef void (*mr_opened)(void *ctx, mr_consumer *consumer, const mr_error *error);

/* mr_consumer_open for programs with an event loop: it returns at once, and `opened` is called
 * with the result within timeout_ms. If this call fails, `opened` is not called. Then
 * wait for mr_consumer_fd, and call mr_consumer_next with a timeout of 0. */
MR_API int mr_consumer_open_async(mr_client *client, const char *mailbox, const mr_consumer_options *options,
                                  int64_t timeout_ms, mr_opened opened, void *ctx, mr_error *error);

/* Change the credit; the values are those of mr_consumer_options. If it is lower than
 * before, the messages above it that wait inside the library are returned to the cluster,
 * except where that would change their order (dispatch "key" and "exclusive"). */
MR_API int mr_consumer_credit(mr_consumer *consumer, uint32_t credit, mr_error *error);

/* Wait for the next message. Settle it and free it. If the connection breaks, the
 * library reconnects while this call waits.
 *   MR_ETIMEOUT    no message arrived in time
 *   MR_ECANCELLED  the consumer is stopped or closing
 *   MR_ENOTFOUND, MR_EDENIED, ...   the consumer has ended, for example because the
 *                  mailbox was deleted: close it */
MR_API int mr_consumer_next(mr_consumer *consumer, int64_t timeout_ms, mr_message **message, mr_error *error);

/* A descriptor for poll, epoll or an event loop. It is readable while
 * mr_consumer_next(consumer, 0, ...) has something to return. Do not read or close
 * it; it is closed with the consumer. -1: the system has none left. */
MR_API int mr_consumer_fd(mr_consumer *consumer);

/* MR_OK, or why the consumer has ended, as mr_consumer_next would say. It takes no message. */
MR_API int mr_consumer_error(mr_consumer *consumer, mr_error *error);

/* Wait until every settlement that was made before this call is confirmed.
 *   MR_ETIMEOUT  not all are; the library keeps retrying them */
MR_API int mr_consumer_flush(mr_consumer *consumer, int64_t timeout_ms, mr_error *error);

/* Hand out no more messages, and release those that wait inside the library. Running jobs keep
 * their leases and can settle. It returns at once and frees nothing. Any thread may call it, also in
 * a callback, but not a signal handler. NULL is allowed. */
MR_API void mr_consumer_stop(mr_consumer *consumer);

/* Close the consumer. Waits up to timeout_ms until its running callbacks have returned and all
 * settlements are confirmed.
 * Unsettled messages are released: others get them, and this does not count as an
 * attempt. The consumer is freed whatever this returns (except MR_EUSAGE,
 * MR_EFORKED); mr_message handles stay valid until mr_message_free. NULL is allowed.
 *   MR_EUNKNOWN  a callback still runs (until `ended`), or not every settlement was confirmed:
 *                messages may be delivered again
 *   MR_EUSAGE    called from a callback; nothing was closed */
MR_API int mr_consumer_close(mr_consumer *consumer, int64_t timeout_ms, mr_error *error);

/* mr_consumer_close without waiting: the handle is freed at once, and the library lets running
 * callbacks finish and confirms the settlements before it leaves the subscription. NULL is allowed. */
MR_API void mr_consumer_close_async(mr_consumer *consumer);

/* Called exactly once, on the client's thread. ready: how many messages are left. */
typedef void (*mr_fetched)(void *ctx, uint64_t ready, const mr_error *error);

/* Fetch up to `most` messages that are ready now, in addition to the credit. When `fetched`
 * is called, mr_consumer_next has them.
 *   MR_EBUSY     another fetch is in progress
 *   MR_EVERSION  a node still runs release 0.1 */
MR_API int mr_consumer_fetch_async(mr_consumer *consumer, uint32_t most, int64_t timeout_ms,
                                   mr_fetched fetched, void *ctx, mr_error *error);

/* Make the consumer MR_CONSUMER_PASSIVE. You can still settle the messages that you have;
 * those that wait inside the library are released, except by a reader. */
MR_API void mr_consumer_cancel(mr_consumer *consumer);

/* The fields of a message. Pointers are valid until mr_message_free. `size` may be NULL. */
MR_API uint32_t mr_message_priority(const mr_message *message);
MR_API const char *mr_message_id(const mr_message *message); /* NULL: none */
MR_API int64_t mr_message_due_us(const mr_message *message); /* 0: it had no delay */
MR_API const char *mr_message_mailbox(const mr_message *message);
MR_API uint32_t mr_message_partition(const mr_message *message);
MR_API uint64_t mr_message_offset(const mr_message *message);
MR_API const void *mr_message_key(const mr_message *message, size_t *size);
MR_API const void *mr_message_payload(const mr_message *message, size_t *size);
/* Entry i of a dead letter's history, latest first; NULL: there are no more. */
MR_API const mr_dead *mr_message_death(const mr_message *message, size_t i);
/* Which attempt this is, from 1. Released deliveries do not count. */
MR_API uint32_t mr_message_attempt(const mr_message *message);
/* Not 0 if a consumer may have seen the message before, even if that did not count as an attempt. */
MR_API int mr_message_redelivered(const mr_message *message);
/* When it was stored, by the cluster's clock, in microseconds since 1970. */
MR_API int64_t mr_message_time_us(const mr_message *message);
/* The number of its headers. */
MR_API size_t mr_message_headers(const mr_message *message);
/* Header i, from 0 to mr_message_headers - 1. The name is not NUL-terminated.
 * Pass NULL for what you do not need. Returns 0, or -1 if there is no such header. */
MR_API int mr_message_header(const mr_message *message, size_t i, const char **name, size_t *name_size,
                             const void **value, size_t *value_size);
/* The value of the first header with that name, or NULL. value_size may be NULL. */
MR_API const void *mr_message_header_get(const mr_message *message, const char *name, size_t *value_size);

/* How long the message's lease is known to last. 0: it has ended, was not renewed in time, or the
 * message is settled. Another consumer may have the message then, so a long job should stop. If a
 * lost connection has ended the lease early, this shows once the client is connected again. */
MR_API int64_t mr_message_lease_ms(const mr_message *message);

/* Free a message, on any thread. If it was not settled, it is released and delivered
 * again at once, to this or another consumer (but see MR_CONSUMER_FREE_NACKS). NULL is allowed. */
MR_API void mr_message_free(mr_message *message);

/* What to do with a delivered message. */
enum {
    MR_ACK = 0,    /* processed */
    MR_NACK = 1,   /* deliver it again, after delay_ms; counts as an attempt */
    MR_REJECT = 2, /* give up: it moves to the dead-letter mailbox, if there is one */
    MR_EXTEND = 3, /* extend the lease: it ends after delay_ms (0: the mailbox's ack-timeout) */
    MR_RELEASE = 4 /* return it; does not count as an attempt */
};

/* The result of a settlement. */
enum {
    MR_SETTLE_DONE = 0,
    MR_SETTLE_ALREADY = 1, /* it was settled before */
    MR_SETTLE_TOO_LATE = 2 /* the lease had ended: the message is delivered again */
};

/* Called exactly once, on the client's thread. result is MR_SETTLE_*, or -1 with
 * *error if the client or consumer was closed before the confirmation. */
typedef void (*mr_settled)(void *ctx, int result, const mr_error *error);

/* Settle a message and return at once. The library retries until the cluster confirms
 * it. `settled` may be NULL. A message can be settled once; MR_EXTEND does not count.
 *   MR_ESETTLED    already settled
 *   MR_ECANCELLED  its consumer is closed */
MR_API int mr_settle_async(mr_message *message, int kind, int64_t delay_ms, mr_settled settled, void *ctx,
                           mr_error *error);

/* Settle a message and wait for the confirmation.
 *   MR_ESETTLED    already settled
 *   MR_ETOOLATE    the lease had ended: the message is delivered again
 *   MR_EUNKNOWN    not confirmed yet; the library keeps retrying
 *   MR_ECANCELLED  its consumer is closed */
MR_API int mr_settle(mr_message *message, int kind, int64_t delay_ms, int64_t timeout_ms, mr_error *error);

/* Settle a message, or extend its lease, and return at once.
 * - mr_ack: the work is done.
 * - mr_nack: the attempt has failed. The message is delivered again after delay_ms; with 0, after the
 *   mailbox's retry back-off, if it has one. After max_deliveries attempts, it becomes a dead letter.
 * - mr_reject: give up. The message becomes a dead letter; without a dead-letter target, it is dropped.
 * - mr_extend: the lease ends after lease_ms (0: the mailbox's ack-timeout). Settle the message later.
 * - mr_release: the message is delivered again, and no attempt is counted.
 *
 * Any thread may call them, also in a callback. They do not free the message: call mr_message_free.
 *
 * MR_OK does not mean that the cluster has stored the settlement. Acks that follow each other closely are
 * sent together, up to 5 ms later; if the program dies before that, the messages are delivered again. If the
 * lease has ended, MR_NOTICE_SETTLE_TOO_LATE reports it. mr_settle and mr_consumer_flush wait for the
 * cluster.
 *   MR_ESETTLED    this handle is already settled
 *   MR_ECANCELLED  its consumer is closed
 *   MR_EINVALID    the message is NULL, or the time is negative
 *   MR_EBUSY       mr_extend: too many settlements wait to be sent */
MR_API int mr_ack(mr_message *message);
MR_API int mr_nack(mr_message *message, int64_t delay_ms);
MR_API int mr_reject(mr_message *message);
MR_API int mr_extend(mr_message *message, int64_t lease_ms);
MR_API int mr_release(mr_message *message);

/* ---------------------------------------------------------------- requests */

/* Publish a request to the mailbox `name`, or with that key to an exchange (may be NULL), and wait for
 * the first reply. Free the reply; it needs no ack. The request gets the headers "reply-to" and
 * "correlation-id", and expires with the timeout. It may be processed twice.
 *   MR_ETIMEOUT  no reply; the request may have been processed */
MR_API int mr_request(mr_client *client, const char *exchange, const char *name, const mr_publication *request,
                      int64_t timeout_ms, mr_message **reply, mr_error *error);
/* Called exactly once, on the client's thread: with the reply, which you free, or with the error. */
typedef void (*mr_replied)(void *ctx, mr_message *reply, const mr_error *error);
/* Like mr_request. It waits only for room in the buffer, as mr_publish_async does. */
MR_API int mr_request_async(mr_client *client, const char *exchange, const char *name,
                            const mr_publication *request, int64_t timeout_ms, mr_replied replied, void *ctx,
                            mr_error *error);
/* Publish the reply to a request. Also MR_OK if the requester has gone.
 *   MR_EINVALID  the request has no "reply-to" */
MR_API int mr_reply(mr_client *client, const mr_message *request, const mr_publication *reply,
                    int64_t timeout_ms, mr_error *error);
/* mr_reply in the manner of mr_publish_async. The request may be freed at once. */
MR_API int mr_reply_async(mr_client *client, const mr_message *request, const mr_publication *reply,
                          int64_t timeout_ms, unsigned flags, mr_published published, void *ctx,
                          mr_error *error);

/* ---------------------------------------------------------- administration */
/*
 * These calls wait for the reply; their _async forms pass the result to `done`. Each
 * is applied at most once, and cannot begin after its result. Besides the errors named below, they return
 *   MR_EINVALID  the text says what is invalid
 *   MR_ETIMEOUT  timed out; nothing was changed
 *   MR_EUNKNOWN  not confirmed in time: the change may have been made
 *
 * Free what they return with mr_info_free.
 *
 * Operations are changes that take time, such as moving data. Functions with an argument
 * `operation` start one and return its id there (it may be NULL). The cluster completes
 * it even if this program ends. mr_operation_show reports the progress.
 */

/* Free what a call of administration, also for users or exchanges, has returned. NULL is allowed. */
MR_API void mr_info_free(const void *info);

enum { MR_SYNCED = 0, MR_WRITTEN = 1, MR_NONE = 2 }; /* durability */
enum { MR_ROUTE_ROUND_ROBIN = 0, MR_ROUTE_LEAST_LOADED = 1, MR_ROUTE_KEY = 2 };
enum {
    MR_DISPATCH_ROUND_ROBIN = 0,
    MR_DISPATCH_LEAST_LOADED = 1,
    MR_DISPATCH_KEY = 2,      /* one consumer at a time for each key */
    MR_DISPATCH_EXCLUSIVE = 3 /* one consumer for the whole mailbox; the next one continues when it leaves */
};
enum { MR_OVERFLOW_REJECT = 0, MR_OVERFLOW_DROP_OLDEST = 1 };
enum { MR_DEAD_LETTER_ON_EXPIRED = 1, MR_DEAD_LETTER_ON_OVERFLOW = 2 };
enum { MR_NAME_BYTES_MAX = 128 };
/* As `no_default` of mr_settings: the mailbox is a stream. A stream has one partition, and keeps its messages
 * for ever unless retain_ms or retain_bytes is set. */
enum { MR_STREAM = 0x5354524d };

typedef struct mr_settings {
    size_t struct_size;
    uint32_t partitions;                     /* 1 to 1,024, fixed at creation */
    uint32_t replicas;                       /* wanted; fewer while the cluster has fewer nodes */
    int durability;                          /* MR_SYNCED, ... */
    int route;                               /* MR_ROUTE_* */
    int dispatch;                            /* MR_DISPATCH_* */
    int overflow;                            /* MR_OVERFLOW_* */
    int no_default;                          /* 1: create it without the subscription "default" */
    uint32_t max_deliveries;                 /* attempts, then the message is rejected; 0: no limit */
    uint64_t max_messages;                   /* unsettled messages in the whole mailbox; 0: no limit */
    uint64_t max_bytes;                      /* and their bytes; 0: no limit */
    int64_t ttl_ms;                          /* unsettled messages expire after this time; 0: never */
    int64_t ack_timeout_ms;                  /* the length of a lease */
    int64_t retain_ms;                       /* keep settled messages for this time; 0: do not keep them */
    uint64_t retain_bytes;                   /* or keep this many bytes of them; 0: do not keep them */
    char dead_letter[MR_NAME_BYTES_MAX + 1]; /* "": none */
    /* The following settings are off (0, "") by default. */
    int64_t retry_min_ms;    /* the pause after a first failed delivery; it doubles with each further one */
    int64_t retry_max_ms;    /* the longest such pause */
    int64_t dedup_window_ms; /* a message whose id was stored within this time is not stored again */
    int64_t expires_ms;      /* delete the mailbox after this time without a consumer */
    uint32_t priorities;     /* 2 to 32 levels, fixed at creation */
    uint32_t dead_letter_on; /* MR_DEAD_LETTER_ON_*, combined with | */
    int auto_delete;         /* 1: delete the mailbox when its last consumer has left */
    char dead_letter_exchange[MR_NAME_BYTES_MAX + 1]; /* route dead letters through it, not to dead_letter */
    char dead_letter_key[256]; /* their routing key; "": the header "subject", else the mailbox's name */
    char owner[33];            /* of a temporary mailbox; the library sets it */
    /* For queues that are declared over AMQP 0-9-1; fixed at creation. */
    char declared_name[256]; /* the queue's name */
    int limit_ready;         /* 1: limits count and drop only ready messages, and only their bodies */
    int ttl_zero;            /* 1: a message expires unless a consumer is waiting for it with credit */
    int quorum;              /* 1: declared as a quorum queue */
    int limit_zero;          /* 1: with limit_ready, no message may wait unless another limit is set */
} mr_settings;

/* Set the defaults and struct_size: 1 partition, 3 replicas, synced, round-robin for
 * route and dispatch, reject at the limit, ack-timeout 30 s, no limits. */
#define mr_settings_init(settings) mr_settings_default((settings), sizeof *(settings))
MR_API void mr_settings_default(mr_settings *settings, size_t struct_size);

/* Convert these numbers to the words of the command line (static strings) and back.
 * The parse functions return -1 for an unknown word. */
MR_API const char *mr_durability_name(int durability);
MR_API const char *mr_route_name(int route);
MR_API const char *mr_dispatch_name(int dispatch);
MR_API const char *mr_overflow_name(int overflow);
MR_API int mr_durability_parse(const char *word);
MR_API int mr_route_parse(const char *word);
MR_API int mr_dispatch_parse(const char *word);
MR_API int mr_overflow_parse(const char *word);

/* Create a mailbox. Also MR_OK if it already exists with the same settings; with others,
 * MR_EEXISTS. After MR_UPDATE_DISPATCH, round-robin and least-loaded count as the same, and the mode stays.
 * settings may be NULL for the defaults. */
MR_API int mr_mailbox_create(mr_client *client, const char *mailbox, const mr_settings *settings,
                             int64_t timeout_ms, mr_error *error);
MR_API int mr_mailbox_create_async(mr_client *client, const char *mailbox, const mr_settings *settings,
                                   int64_t timeout_ms, mr_done done, void *ctx, mr_error *error);

/* mr_mailbox_create, or mr_temporary_open if `owner` is not NULL, for a queue of AMQP. The cluster keeps
 * its `arguments` (may be NULL): a JSON object of up to 64 KiB. A queue whose arguments an earlier release
 * has not recorded takes these. */
MR_API int mr_mailbox_declare(mr_client *client, const char *mailbox, const mr_settings *settings,
                              const char *arguments, int64_t timeout_ms, mr_temporary **owner,
                              mr_error *error);

/* Change the settings that `fields` names; combine these with |. The others are not read. */
enum {
    MR_UPDATE_MAX_MESSAGES = 1,
    MR_UPDATE_MAX_BYTES = 2,
    MR_UPDATE_TTL = 4,
    MR_UPDATE_MAX_DELIVERIES = 8,
    MR_UPDATE_DEAD_LETTER = 16,
    MR_UPDATE_ACK_TIMEOUT = 32,
    MR_UPDATE_OVERFLOW = 64,
    MR_UPDATE_RETAIN = 128,
    MR_UPDATE_REPLICAS = 256, /* as mr_mailbox_resize does */
    MR_UPDATE_RETRY_BACKOFF = 512,
    MR_UPDATE_DEDUP_WINDOW = 1024,
    MR_UPDATE_DEAD_LETTER_ON = 2048,
    MR_UPDATE_DEAD_LETTER_EXCHANGE = 4096,
    MR_UPDATE_DEAD_LETTER_KEY = 8192,
    MR_UPDATE_EXPIRES = 16384,
    MR_UPDATE_DISPATCH = 32768 /* only between round-robin and least-loaded; consumers stay attached */
};
MR_API int mr_mailbox_update(mr_client *client, const char *mailbox, unsigned fields,
                             const mr_settings *settings, int64_t timeout_ms, mr_error *error);
/* Delete a mailbox with all its messages. MR_ENOTFOUND. */
MR_API int mr_mailbox_delete(mr_client *client, const char *mailbox, int64_t timeout_ms, mr_error *error);
/* Discard the unsettled messages that no consumer holds. purged may be NULL. */
MR_API int mr_mailbox_purge_ready(mr_client *client, const char *mailbox, int64_t timeout_ms,
                                  uint64_t *purged, mr_error *error);
/* Move one unsettled message of a subscription (NULL: "default") to the queue NAME.aside, which is created if it is
 * missing; `target` gets its mailbox, and may be NULL. The message is delivered no more, and is dying until it has
 * arrived. Each of its requests has the timeout. MR_EINVALID: the target could lose it. MR_ENOTFOUND, MR_EVERSION. */
MR_API int mr_mailbox_set_aside(mr_client *client, const char *mailbox, const char *subscription, uint32_t partition,
                                uint64_t offset, int64_t timeout_ms, char target[MR_NAME_BYTES_MAX + 1],
                                mr_error *error);
/* Move dead letters to the mailbox `to` (NULL: each to where it died), without their history:
 * at most `most` (0: no limit) of those that are ready now. It stops at the first one that it
 * cannot move. If the program dies meanwhile, a message may be in both mailboxes.
 * timeout_ms applies to each step. *moved (may be NULL) is also set after an error.
 * Without `to`, unverified messages (see mr_peeked) stay, and the result is MR_EINVALID.
 *   MR_EFULL    a target is full, also one that would drop its oldest message
 *   MR_EUNSAFE  a target keeps no message, or passes messages on to where they or others may be lost */
MR_API int mr_mailbox_redrive(mr_client *client, const char *from, const char *to, uint64_t most,
                              int64_t timeout_ms, uint64_t *moved, mr_error *error);
enum { MR_ORIGINS_MAX = 1000 };
typedef struct mr_origin {
    const char *mailbox;
    uint64_t messages;
} mr_origin;
typedef struct mr_origin_list {
    size_t count; /* at most MR_ORIGINS_MAX; further ones are left out */
    const mr_origin *const *origins;
} mr_origin_list;
/* The mailboxes in which unverified messages claim to have died: the first `most` (0: all) of
 * those that are ready. RabbitMQ's header x-death names a queue in the virtual host of `mailbox`.
 * Free the list with mr_info_free. */
MR_API int mr_mailbox_origins(mr_client *client, const char *mailbox, uint64_t most, int64_t timeout_ms,
                              const mr_origin_list **list, mr_error *error);
/* mr_mailbox_redrive without `to`; also moves the unverified messages that name one of `origins`. */
MR_API int mr_mailbox_redrive_trusting(mr_client *client, const char *from, const char *const *origins,
                                       size_t count, uint64_t most, int64_t timeout_ms, uint64_t *moved,
                                       mr_error *error);
typedef struct mr_redrive_options {
    size_t struct_size;
    const char *to;             /* as for mr_mailbox_redrive */
    const char *const *origins; /* without `to`: as for mr_mailbox_redrive_trusting */
    size_t origins_count;
    uint64_t most;
    uint64_t flags;
} mr_redrive_options;
enum { MR_REDRIVE_ALLOW_DROPS = 1 }; /* a target may drop messages, as it does for any publisher */
/* mr_mailbox_redrive with options, which may be NULL. */
MR_API int mr_mailbox_redrive_with(mr_client *client, const char *from, const mr_redrive_options *options,
                                   int64_t timeout_ms, uint64_t *moved, mr_error *error);
/* Discard all unsettled messages, including those that consumers hold. */
MR_API int mr_mailbox_purge(mr_client *client, const char *mailbox, int64_t timeout_ms, mr_error *error);
/* The last resort if a majority of the replicas is lost for good: continue with the
 * data of one node. Messages that only other nodes had are lost. */
MR_API int mr_mailbox_recover(mr_client *client, const char *mailbox, const char *node, int64_t timeout_ms,
                              mr_error *error);

/* Restart partitions that were quarantined because they crashed their shard repeatedly. */
MR_API int mr_mailbox_release(mr_client *client, const char *mailbox, int64_t timeout_ms, mr_error *error);

typedef struct mr_operation_info {
    uint64_t id;
    const char *state; /* "running", "done", "failed" */
    const char *text;  /* the progress, for people */
} mr_operation_info;

/* The state of an operation, such as a resize or a drain. */
MR_API int mr_operation_show(mr_client *client, uint64_t operation, int64_t timeout_ms,
                             const mr_operation_info **info, mr_error *error);

/* Change the number of replicas. */
MR_API int mr_mailbox_resize(mr_client *client, const char *mailbox, uint32_t replicas, int64_t timeout_ms,
                             uint64_t *operation, mr_error *error);
/* Move all replicas and leaders to other nodes; the node stays in the cluster. */
MR_API int mr_node_drain(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                         mr_error *error);
/* Cancel a drain, or a removal that is not finished. */
MR_API int mr_node_resume(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);
/* Drain a node and remove it from the cluster. It may be dead. */
MR_API int mr_node_remove(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);

typedef struct mr_consumer_info {
    const char *id; /* hexadecimal */
    const char *client;
    uint32_t credit; /* currently, for all partitions together */
    uint64_t leased; /* messages of this partition that it holds */
    uint64_t delivered;
    const char *host;       /* the address that it connects from */
    int64_t holds_since_us; /* when it received the oldest of them (or the partition's leader changed); 0: it
                               holds none */
    const char *user;       /* "": it has not logged in */
} mr_consumer_info;

/* Every message is in one of these states, so published is the sum of all others:
 *   ready    waits for a consumer              acked    processed
 *   leased   held by a consumer                dead     moved to the dead-letter mailbox
 *   delayed  waits after a nack with a delay   expired  not settled within its ttl
 *   dying    on its way to the dead-letter     dropped  removed by a limit, or rejected
 *            mailbox                                    without a dead-letter mailbox
 *                                              purged   removed by a purge */
typedef struct mr_subscription_state {
    const char *name;
    const char *reason; /* why messages are not delivered: "no-consumer", ...; "": they are */
    uint64_t published, ready, leased, delayed, dying, acked, dead, expired, dropped, purged;
    size_t consumers_count;
    const mr_consumer_info *const *consumers;
    uint64_t delivered, redelivered; /* since the partition's leader took over */
    int64_t oldest_us;               /* when the oldest unsettled message was stored; 0: there is none */
    int64_t delayed_until_us;        /* when the next delayed message is due; 0: there is none */
    const char *dying_reason;        /* why dead letters are not stored: "NOT_FOUND", ...; "": they are */
    int paused;
    uint64_t timed_out; /* messages whose lease has run out, each time; since the leader took over */
    uint64_t overdue;   /* unsettled messages to which that has happened more than once */
} mr_subscription_state;

typedef struct mr_replica_info {
    const char *node;
    const char *state; /* "leader", "follower", "learner" (being filled), "damaged", "unreachable" */
    int64_t lag;       /* committed entries that it has not stored; -1: not known */
} mr_replica_info;

typedef struct mr_partition_info {
    uint32_t partition;
    const char *leader; /* a node; "": none */
    const char *state;  /* "ok", "electing", "activating", "no-majority", "quarantined", "damaged" */
    uint64_t epoch, messages, bytes;
    size_t replicas_count;
    const char *const *replicas; /* nodes */
    size_t subscriptions_count;
    const mr_subscription_state *const *subscriptions;
    const char *reason; /* why publishes are refused: "disk-full", "mailbox-full"; "": they are not */
    size_t copies_count;
    const mr_replica_info *const *copies;
    int no_reply; /* 1: its leader did not reply in time, so data that only a leader has is missing */
    uint64_t scheduled;  /* messages whose delay is not over; not in `messages` */
    int64_t next_due_us; /* of the first of them; 0: there is none */
    uint64_t ids;        /* remembered for the dedup window */
    uint64_t memory_bytes; /* that its messages take on the leader; 0 also if that is not known */
    const mr_replica_info *standby; /* the copy at the standby site; NULL: none, or not known */
    uint64_t retained;              /* messages that only retention keeps; not in `messages` */
    size_t readers_count;
    uint64_t first_offset; /* of the oldest stored batch; 0 also if that is not known */
    uint64_t next_offset;
    uint64_t disk_bytes;      /* of one replica, with the retained messages */
    uint64_t uncounted_bytes; /* with limit_ready: the part of `bytes` that max_bytes leaves out; 0: not known */
} mr_partition_info;

/* Where the settings of a mailbox come from. */
typedef struct mr_declared {
    const mr_settings *own;                  /* without its policies; creating it again compares with these */
    const char *arguments;                   /* see mr_mailbox_declare; "": not known */
    const char *policy, *operator_policy;    /* "": none */
    unsigned policy_fields, operator_fields; /* MR_UPDATE_*: the settings that they decide */
    const mr_settings *ignored;              /* of a later AMQP declaration that had no effect; NULL: none */
} mr_declared;

/* These two take a pointer that the library has returned, not one to a copy. The first gives the settings
 * (MR_UPDATE_*) that an update has set to their default, which now goes before a policy; and
 * MR_UPDATE_DISPATCH after an update to either mode. */
MR_API unsigned mr_declared_chosen(const mr_declared *declared);
/* 0: the mailbox has no `arguments`, or an earlier release may have left some out. */
MR_API int mr_declared_complete(const mr_declared *declared);
/* As mr_mailbox_declare, to restore such a mailbox. A dead-letter strategy among the arguments has no effect
 * until the next declaration. */
MR_API int mr_mailbox_declare_incomplete(mr_client *client, const char *mailbox, const mr_settings *settings,
                                         const char *arguments, int64_t timeout_ms, mr_error *error);

typedef struct mr_mailbox_info {
    const char *name;
    const mr_settings *settings;
    size_t partitions_count; /* 0 in a mr_mailbox_list */
    const mr_partition_info *const *partitions;
    const mr_declared *declared;
    /* A mailbox that is created again has another id. 0 in a mr_mailbox_list, or if it is not known. */
    uint64_t id, cluster_id;
} mr_mailbox_info;

typedef struct mr_mailbox_list {
    size_t count;
    const mr_mailbox_info *const *mailboxes; /* sorted by name */
} mr_mailbox_list;

/* A mailbox's settings, partitions, subscriptions and consumers. MR_ENOTFOUND. */
MR_API int mr_mailbox_show(mr_client *client, const char *mailbox, int64_t timeout_ms,
                           const mr_mailbox_info **info, mr_error *error);
/* List the mailboxes with their settings. */
MR_API int mr_mailboxes(mr_client *client, int64_t timeout_ms, const mr_mailbox_list **list, mr_error *error);
/* Only those of one virtual host; NULL: all. A node of an earlier release than 0.4 lists all. */
MR_API int mr_mailboxes_in(mr_client *client, const char *vhost, int64_t timeout_ms, const mr_mailbox_list **list,
                           mr_error *error);

typedef struct mr_price {
    uint64_t removed;      /* stored messages; of several subscriptions, the one that loses most counts */
    uint64_t dead_letters; /* those of them that go to the dead-letter target */
    uint64_t sooner;       /* other messages, which would expire sooner than now, */
    int64_t sooner_in_ms;  /* the first of them after this time */
    uint64_t at_risk;      /* others that may go later: beyond a limit once ready, or expired without a target */
    int at_most;           /* 1: `removed` is only an upper bound */
    int incomplete;        /* 1: a leader did not reply, and its messages are not counted */
} mr_price;

enum { MR_PRICE_DROPS_UNROUTED = 1 }; /* the change also ends the dead-letter strategy at-least-once */

/* Count what would go if these settings were in force; with NULL, if the mailbox were deleted. Changes nothing. */
MR_API int mr_mailbox_price(mr_client *client, const char *mailbox, const mr_settings *settings, unsigned flags,
                            int64_t timeout_ms, const mr_price **price, mr_error *error);

enum {
    MR_POLICY_OPERATOR = 1,     /* it is chosen apart from the others, and applies in addition */
    MR_POLICY_ONLY_CLASSIC = 2, /* not for quorum queues */
    MR_POLICY_ONLY_QUORUM = 4
};

/* The targets of a policy. */
enum {
    MR_APPLY_TO_ALL,
    MR_APPLY_TO_CLASSIC,
    MR_APPLY_TO_QUORUM,
    MR_APPLY_TO_QUEUES,
    MR_APPLY_TO_EXCHANGES,
    MR_APPLY_TO_STREAMS
};

/* Settings for the mailboxes whose names match a pattern, also for later ones. Of several policies, the
 * one with the highest priority applies; among equals, the oldest. docs/policies.md says how it is
 * merged with a mailbox's own settings. */
typedef struct mr_policy {
    size_t struct_size;
    const char *name;
    const char *vhost;   /* NULL: "/" */
    const char *pattern; /* PCRE2, for the declared name without the virtual host */
    const mr_settings *settings;
    unsigned fields; /* MR_UPDATE_*: the settings that it has. The others are not read */
    unsigned flags;  /* MR_POLICY_* */
    int64_t priority;
} mr_policy;

typedef struct mr_policy_list {
    size_t count;
    const mr_policy *const *policies; /* highest priority first; then oldest first */
} mr_policy_list;

/* Create or replace a policy. Returns when all mailboxes have the result. These three calls give
 * MR_EVERSION until all nodes have release 0.3. */
MR_API int mr_policy_set(mr_client *client, const mr_policy *policy, int64_t timeout_ms, mr_error *error);
/* flags: MR_POLICY_OPERATOR or 0. MR_ENOTFOUND. */
MR_API int mr_policy_delete(mr_client *client, const char *vhost, const char *name, unsigned flags,
                            int64_t timeout_ms, mr_error *error);
/* Leaves out the policies that apply to no queues. */
MR_API int mr_policies(mr_client *client, int64_t timeout_ms, const mr_policy_list **list, mr_error *error);

/* The fields of mr_policy, and what else was said about the policy. */
typedef struct mr_full_policy {
    size_t struct_size;
    const char *name, *vhost, *pattern;
    const mr_settings *settings;
    unsigned fields, flags;
    int64_t priority;
    /* A JSON object with RabbitMQ's keys, such as "alternate-exchange"; may be NULL. It is kept as given, and
     * supplies the settings that `fields` does not name. */
    const char *definition;
    /* MR_APPLY_TO_*. In a list, `flags` has the types of queues that remain for the definition's keys; both
     * MR_POLICY_ONLY_* mean none. */
    int64_t apply_to;
    /* 1: as in release 0.3, the dead-letter target does not imply expired and overflowed messages. Has no
     * effect with a definition, or with a later MR_APPLY_TO_* than MR_APPLY_TO_QUORUM. */
    int64_t plain_target;
    uint64_t age_rank; /* in a list: 0 for its oldest policy, then 1, and so on. Ignored in a change */
} mr_full_policy;

typedef struct mr_full_policy_list {
    size_t count;
    const mr_full_policy *const *policies; /* ordered as in mr_policy_list */
    size_t total;                          /* of all virtual hosts */
    int keeps_definitions; /* 0: until all nodes have release 0.4, a definition or a later MR_APPLY_TO_* than
                              MR_APPLY_TO_QUORUM gives MR_EVERSION */
    int lengthens_streams; /* 0: until the upgrade to release 0.5 is finished, "max-age" and
                              "max-length-bytes" can only shorten a stream's retention */
} mr_full_policy_list;

/* As mr_policy_set, which keeps the keys of a definition that are no settings. This call replaces them too.
 */
MR_API int mr_full_policy_set(mr_client *client, const mr_full_policy *policy, int64_t timeout_ms,
                              mr_error *error);
/* The policies of one virtual host; NULL: of all. */
MR_API int mr_policies_in(mr_client *client, const char *vhost, int64_t timeout_ms,
                          const mr_full_policy_list **list, mr_error *error);

/* The limits of a virtual host; docs/tenants.md says what happens at each limit. */
enum {
    MR_VHOST_CONNECTIONS,
    MR_VHOST_QUEUES,
    MR_VHOST_BINDINGS,
    MR_VHOST_MESSAGES,
    MR_VHOST_BYTES,
    MR_VHOST_LIMITS_MAX = 12, /* with room for later ones */
    MR_VHOST_UNLIMITED = -1
};

enum {
    MR_VHOST_SET_DESCRIPTION = 1,
    MR_VHOST_SET_TAGS = 2,
    MR_VHOST_SET_QUEUE_TYPE = 4,
    MR_VHOST_SET_LIMIT = 256 /* for one limit: MR_VHOST_SET_LIMIT << MR_VHOST_QUEUES */
};

typedef struct mr_vhost {
    size_t struct_size;
    const char *name;
    const char *description;
    const char *tags;                    /* separated by commas */
    const char *default_queue_type;      /* "classic", "quorum", or "" for none */
    int64_t limits[MR_VHOST_LIMITS_MAX]; /* or MR_VHOST_UNLIMITED; 0 allows nothing */
    unsigned fields;                     /* MR_VHOST_SET_*: the parts that it has. The others are not read */
    /* Only in lists: */
    int deleting;
    const char *prefix; /* of the names of its mailboxes and exchanges */
    uint64_t usage[MR_VHOST_LIMITS_MAX]; /* for connections, see mr_vhosts_add_counts */
} mr_vhost;

typedef struct mr_vhost_list {
    size_t count;
    const mr_vhost *const *vhosts; /* by prefix */
    int has_records;               /* 0 until the upgrade to release 0.4 is finished: `fields` give MR_EVERSION */
} mr_vhost_list;

/* Changes need an administrator. MR_EEXISTS: the host exists, and one of `fields` is set to another value. */
MR_API int mr_vhost_create(mr_client *client, const mr_vhost *vhost, int64_t timeout_ms, mr_error *error);
/* MR_ENOTFOUND. */
MR_API int mr_vhost_update(mr_client *client, const mr_vhost *vhost, int64_t timeout_ms, mr_error *error);
/* Returns when its mailboxes, exchanges and policies are gone, and the rights that name only this host. A
 * deletion that has begun goes on after a timeout. MR_ENOTFOUND; MR_EINVALID for "/". */
MR_API int mr_vhost_delete(mr_client *client, const char *name, int64_t timeout_ms, mr_error *error);
/* The hosts that the user may see; with a name, that one or MR_ENOTFOUND. Free the list with mr_info_free. */
MR_API int mr_vhosts(mr_client *client, const char *name, int64_t timeout_ms, const mr_vhost_list **list,
                     mr_error *error);

/* An unsettled message, as it is stored. Long values are cut. */
typedef struct mr_peeked {
    uint32_t partition;
    uint64_t offset;
    int64_t time_us;   /* when it was stored */
    uint32_t attempts; /* that have failed */
    const char *state; /* "ready", "leased", "delayed", "dying" */
    const void *key;
    size_t key_size;
    const void *payload; /* its beginning */
    size_t payload_shown;
    uint64_t payload_size; /* of the whole */
    size_t headers_count;
    const mr_header *headers;
    uint32_t priority;
    const char *id;         /* NULL: none */
    int64_t due_us, ttl_ms; /* 0: none */
    size_t deaths_count;
    const mr_dead *deaths;
    /* Not 0: no broker vouches for its headers mailroom-dead-*. It was published or imported, or it
     * died before all nodes had release 0.3. Until then, this is always 0. */
    int unverified;
    /* When all stored messages are read: the subscriptions that have settled it, or began after it. */
    size_t settled_count;
    const char *const *settled;
} mr_peeked;

typedef struct mr_peeked_list {
    size_t count;
    const mr_peeked *const *messages; /* by partition and offset */
} mr_peeked_list;

/* The first unsettled messages of a subscription (NULL: "default"), at most `count`, without
 * consuming them: consumers do not notice. payload_bytes: how much of each to show, at most
 * 65,536. MR_ENOTFOUND. */
MR_API int mr_mailbox_peek(mr_client *client, const char *mailbox, const char *subscription, uint32_t count,
                           uint32_t payload_bytes, int64_t timeout_ms, const mr_peeked_list **list,
                           mr_error *error);

/* mr_mailbox_peek for the scheduled messages that are due next. */
MR_API int mr_mailbox_peek_scheduled(mr_client *client, const char *mailbox, uint32_t count,
                                     uint32_t payload_bytes, int64_t timeout_ms,
                                     const mr_peeked_list **list, mr_error *error);

/* Gets one whole message, which is valid until it returns. Not 0: stop with MR_ECANCELLED. */
typedef int (*mr_visit)(void *ctx, const mr_peeked *message);

/* Read the unsettled messages of a subscription (NULL: all stored ones) and the scheduled ones,
 * without changing anything. Later messages are left out, but some with a delay may be read.
 * timeout_ms applies to each step. MR_ENOTFOUND also if the mailbox was deleted meanwhile. */
MR_API int mr_mailbox_read(mr_client *client, const char *mailbox, const char *subscription, mr_visit visit,
                           void *ctx, int64_t timeout_ms, mr_error *error);

enum { MR_READ_SCHEDULED = 1 /* read the scheduled messages too, before the others */ };

/* Read all stored messages from these offsets on, one for each partition, and advance the offsets
 * to where the partitions end. So another call reads what has arrived since. MR_ENOTFOUND also if
 * the mailbox has another number of partitions. MR_EVERSION until all nodes run release 0.3. */
MR_API int mr_mailbox_read_from(mr_client *client, const char *mailbox, uint64_t *offsets, size_t partitions,
                                unsigned flags, mr_visit visit, void *ctx, int64_t timeout_ms,
                                mr_error *error);

/* A snapshot reads several mailboxes so that it misses no message that moves between them. Hold all of them,
 * then seal all, then read each once. It has what was stored at the hold and what arrived until the seal,
 * even if that is settled meanwhile. Needs an administrator. MR_ETOOLATE: a leader has lost its hold, so
 * start again. MR_ETOOLARGE: no room. MR_ENOTFOUND: deleted. MR_EVERSION: a node is older than 0.4. */
typedef struct mr_snapshot mr_snapshot;
typedef struct mr_held { /* valid until mr_snapshot_close */
    uint64_t id;         /* of the mailbox */
    uint64_t messages;   /* after the seal: at most so many */
    int untouched;       /* 1: none of its messages had ever been settled before the hold */
} mr_held;
MR_API int mr_snapshot_open(mr_client *client, mr_snapshot **snapshot, mr_error *error);
/* Tell each mailbox that is not temporary. MR_ETOOLATE, after telling: mailboxes came and went meanwhile, so
 * there may be no moment of which the list has all. */
typedef void (*mr_listed)(void *ctx, const char *mailbox, uint64_t id);
MR_API int mr_snapshot_list(mr_snapshot *snapshot, mr_listed listed, void *ctx, int64_t timeout_ms,
                            mr_error *error);
MR_API int mr_snapshot_hold(mr_snapshot *snapshot, const char *mailbox, int64_t timeout_ms,
                            const mr_held **held, mr_error *error);
MR_API int mr_snapshot_seal(mr_snapshot *snapshot, const mr_held *held, int64_t timeout_ms, mr_error *error);
MR_API int mr_snapshot_read(mr_snapshot *snapshot, const mr_held *held, mr_visit visit, void *ctx,
                            int64_t timeout_ms, mr_error *error);
/* Call it every few seconds: holds end after 20. It does not wait, and is the only call that another thread
 * may make meanwhile. */
MR_API void mr_snapshot_renew(mr_snapshot *snapshot);
MR_API void mr_snapshot_close(mr_snapshot *snapshot); /* before mr_client_close */

/* The id of the cluster to which the client has last connected; 0: none, or it had not formed yet. */
MR_API uint64_t mr_client_cluster_id(mr_client *client);

typedef struct mr_restore mr_restore;
enum { MR_BACKUP_ID_BYTES = 16 };

/* Begin to store the messages of a backup in a mailbox, whatever its limits. `backup` is random,
 * and the same for each attempt: one that adds the same messages in the same order stores only
 * those that earlier attempts have not. timeout_ms applies to each step. Use it from one thread,
 * and close it before the client. MR_ENOTFOUND. */
MR_API int mr_restore_open(mr_client *client, const char *mailbox, const uint8_t backup[MR_BACKUP_ID_BYTES],
                           int64_t timeout_ms, mr_restore **restore, mr_error *error);

/* Ask how many messages earlier attempts have stored in a partition. The next one that is added
 * to the partition follows those. */
MR_API int mr_restore_continue(mr_restore *restore, uint32_t partition, uint64_t *stored, mr_error *error);

/* Add the next message to a partition, modulo their number. The subscriptions in `settled` do not
 * get it. It may wait for earlier messages, and return their error; all later calls then return
 * that too. MR_EDENIED: only administrators may restore. MR_EVERSION until all nodes run release 0.3. */
MR_API int mr_restore_add(mr_restore *restore, uint32_t partition, const mr_publication *message,
                          const char *const *settled, size_t settled_count, mr_error *error);

/* For a stream: give the next message that is added this offset and time. If none follows, the stream
 * continues at this offset. Offsets must rise, and times must not fall. The restore fails with MR_EEXISTS
 * if the stream has had other messages. */
MR_API int mr_restore_place(mr_restore *restore, uint64_t offset, int64_t time_us, mr_error *error);

/* Wait until all added messages are stored, and free the restore. `known` may be NULL; it gets
 * about how many of them an earlier attempt had stored. */
MR_API int mr_restore_close(mr_restore *restore, uint64_t *known, mr_error *error);

/* The queue address ":NAME" or "vh.HOST.:NAME" stands for the mailbox that an AMQP 0-9-1 client
 * reaches by NAME. You can publish to it, consume from it and resolve it. */
typedef struct mr_resolved {
    const char *mailbox;
    const char *subscription;    /* "": the address names none */
    const mr_settings *settings; /* NULL: the mailbox does not exist; this is the name for it */
    const mr_declared *declared; /* NULL: the same */
    int default_quorum;          /* 1: the default queue type of its virtual host is quorum */
    int keeps_arguments;         /* 1: all nodes have release 0.4, so mr_declared_complete can be 1 */
    int switches_dispatch;       /* 1: the upgrade to release 0.5 is finished, so MR_UPDATE_DISPATCH works */
    int lacks_subscription;      /* 1: `subscription` does not exist. Nodes before release 0.5 give 0 */
} mr_resolved;

/* Find the mailbox for a queue address. */
MR_API int mr_mailbox_resolve(mr_client *client, const char *address, int64_t timeout_ms,
                              const mr_resolved **resolved, mr_error *error);

enum { MR_LEVEL_OK, MR_LEVEL_NOTE, MR_LEVEL_ATTENTION };
/* "ok", "note" or "attention". */
MR_API const char *mr_level_name(int level);

/* The state of a mailbox or subscription, as `mailroom explain`, `top`, the dashboard and the metrics show it. */
typedef struct mr_verdict {
    const char *state;        /* "moving", "no-consumer", "dead-letters", and more (docs/monitoring.md) */
    int level;                /* MR_LEVEL_* */
    int stuck;                /* 1: it needs attention because messages are not processed */
    const char *summary;      /* for people */
    const char *advice;       /* what to do; "": nothing */
    const char *subscription; /* the one that decides the state; "": none */
    uint64_t failing;         /* its messages that fail again and again; one of them is at: */
    uint32_t failing_partition;
    uint64_t failing_offset;
} mr_verdict;

/* One reason why messages wait, or publishes are refused. */
typedef struct mr_finding {
    const char *code;   /* "no-consumer", "no-credit", "key-blocked", "delayed", "in-progress", "dead-letter",
                           "no-subscription", "no-majority", "no-leader", "quarantined", "damaged", "disk-full",
                           "mailbox-full", and more (docs/monitoring.md); if nothing is wrong: "moving", "empty" */
    const char *text;   /* what is wrong, for people */
    const char *advice; /* what to do; "": nothing */
    const char *subscription; /* "": it concerns all */
    uint32_t partition;       /* the first partition that it concerns */
    uint32_t partitions;      /* and how many there are */
} mr_finding;

typedef struct mr_explanation {
    const char *mailbox;
    int moving; /* 0: messages are stuck, at least in one subscription or partition */
    size_t count; /* at least 1 */
    const mr_finding *const *findings;
    const mr_verdict *verdict;
} mr_explanation;

/* Why the messages of a mailbox are not delivered, and what to do. Watches it for a second if nothing
 * happens. */
MR_API int mr_mailbox_explain(mr_client *client, const char *mailbox, int64_t timeout_ms,
                              const mr_explanation **explanation, mr_error *error);

typedef struct mr_subscription_stats {
    const char *name;
    const char *reason; /* the words of mr_subscription_state */
    uint64_t published, ready, leased, delayed, dying, acked, dead, expired, dropped, purged;
    uint64_t delivered, redelivered; /* start at 0 when a partition changes its leader */
    uint32_t consumers;
    int64_t oldest_us; /* when the oldest unsettled message was stored; 0: there is none */
    int paused;
    uint64_t timed_out, overdue; /* as in mr_subscription_state */
    const mr_verdict *verdict;
    const char *active; /* exclusive dispatch: the id of the consumer that gets the messages; "": none */
} mr_subscription_stats;

typedef struct mr_mailbox_stats {
    const char *name;
    uint32_t partitions, without_leader;
    const char *state;  /* of the partition with the most serious problem */
    const char *reason; /* why publishes are refused: "disk-full", "mailbox-full"; "": they are not */
    uint64_t messages, bytes;
    size_t subscriptions_count;
    const mr_subscription_stats *const *subscriptions;
    uint64_t scheduled;
    const char *declared_name; /* as in mr_settings; "": none */
    const mr_verdict *verdict;
    const char *leader;    /* the node of partition 0; "": none, or not known */
    uint64_t memory_bytes; /* as in mr_partition_info */
    uint64_t retained;     /* likewise */
    size_t readers_count;
    int stream;
    uint32_t unanswered; /* partitions whose leader did not reply in time */
} mr_mailbox_stats;

typedef struct mr_stats {
    size_t count;
    const mr_mailbox_stats *const *mailboxes; /* sorted by name */
    int complete; /* 0: a leader did not reply in time, its counters are missing */
} mr_stats;

/* The counters of all mailboxes at once, each the sum over the partitions that have a leader.
 * Cheap, also with thousands of mailboxes. node: count only partitions that this node leads, so
 * that the counters of all nodes add up (but not the consumers, which every partition knows);
 * NULL: all. MR_ENOTFOUND: no such node. */
MR_API int mr_stats_get(mr_client *client, const char *node, int64_t timeout_ms, const mr_stats **stats,
                        mr_error *error);

/* Where a subscription starts: with new messages, with the first that is stored, or
 * at the offset or time in `value`. One in the future means: with new messages. */
enum {
    MR_FROM_NEW = 0,
    MR_FROM_FIRST = 1,
    MR_FROM_OFFSET = 2,
    MR_FROM_TIME = 3,
    MR_FROM_LAST = 4 /* readers */
};

typedef struct mr_subscription_info {
    const char *name;
    int from;       /* MR_FROM_* */
    uint64_t value; /* offset, or microseconds since 1970 */
    int paused;
} mr_subscription_info;

typedef struct mr_subscription_list {
    size_t count;
    const mr_subscription_info *const *subscriptions;
} mr_subscription_list;

/* Add a subscription to a mailbox. from: MR_FROM_*. */
MR_API int mr_subscription_create(mr_client *client, const char *mailbox, const char *subscription, int from,
                                  uint64_t value, int64_t timeout_ms, mr_error *error);
MR_API int mr_subscription_create_async(mr_client *client, const char *mailbox, const char *subscription,
                                        int from, uint64_t value, int64_t timeout_ms, mr_done done, void *ctx,
                                        mr_error *error);
/* Delete a subscription. */
MR_API int mr_subscription_delete(mr_client *client, const char *mailbox, const char *subscription,
                                  int64_t timeout_ms, mr_error *error);
/* Stop deliveries (paused 1) or resume them (0). All else goes on. */
MR_API int mr_subscription_pause(mr_client *client, const char *mailbox, const char *subscription, int paused,
                                 int64_t timeout_ms, mr_error *error);
/* List the subscriptions of a mailbox. */
MR_API int mr_subscriptions(mr_client *client, const char *mailbox, int64_t timeout_ms,
                            const mr_subscription_list **list, mr_error *error);

typedef struct mr_process_info {
    const char *role;  /* "shard/0" */
    const char *state; /* "starting", "ready", "not responding", "restarting", "stopped" */
    const char *version;
    int32_t pid;
    uint32_t restarts;
    uint64_t connections; /* of the roles "amqp" and "amqp-old/N" */
} mr_process_info;

typedef struct mr_node_info {
    const char *name;
    const char *state; /* "alive", "suspect", "dead", "draining", "drained", "left" */
    const char *address;
    uint32_t leaders, replicas;
    size_t processes_count;
    const mr_process_info *const *processes;
    int64_t certificate_s; /* seconds until its certificate expires; 0: no TLS, or not known */
    int insecure;          /* 1: programs on other hosts can connect without TLS */
    const char *zone;      /* "": none */
    uint64_t load;         /* the work of its partitions per second, smoothed */
    uint64_t disk_free_bytes, disk_used_bytes; /* free on its disk; used by its journals */
    uint64_t memory_bytes, memory_limit_bytes; /* a limit of 0: not known */
    int64_t clock_offset_us;                   /* how far its clock is ahead of the node that answers */
    int may_go;          /* 1: it may stop now, because the voters and all partitions keep a majority */
    const char *why_not; /* for people; "": it may go */
    int plain_ports;     /* 1: it has AMQP or HTTP ports that take logins without TLS */
    int64_t uptime_ms;   /* of its oldest process. This and the rest are 0 if they are not known */
    uint64_t descriptors, descriptors_limit; /* open files of the process that has the most */
    uint64_t disk_reserve_bytes;             /* with less free space, its disk counts as full */
    int disk_full, memory_full;              /* 1: it refuses publishes for this reason */
    int32_t pid;                             /* of its supervisor */
    uint32_t processors;                     /* that it may use */
    const char *site;                        /* "": none */
    int stands_by;                           /* 1: it keeps copies, and serves no clients */
} mr_node_info;

typedef struct mr_waiting_info {
    const char *name;   /* a node, or its address while the name is not known */
    const char *reason; /* "": it cannot be reached */
} mr_waiting_info;

typedef struct mr_warning {
    const char *kind;    /* "cut-off", "removed", "other-cluster", "clock", "rebuilding", "zone", ... */
    const char *subject; /* a node, zone, partition or virtual host; "": the cluster */
    const char *text;    /* for people */
} mr_warning;

typedef struct mr_site_info {
    const char *own; /* the site of the node that answers */
    const char *active;
    const char *standby; /* "": none */
    /* "none", "copying", "following", "behind", "incomplete", "switching", "superseded" */
    const char *state;
    uint32_t generation;   /* rises with each promotion */
    int64_t safe_point_us; /* since 1970: a promotion keeps all that was confirmed before; 0: none */
    int64_t safe_age_us;
    uint64_t behind_bytes; /* that the standby lacks */
    uint64_t incomplete;   /* partitions without a complete copy */
} mr_site_info;

typedef struct mr_cluster_info {
    const char *cluster;
    const char *controller; /* node */
    size_t nodes_count;
    const mr_node_info *const *nodes;
    uint64_t partitions, without_leader, under_replicated, quarantined;
    size_t operations_count; /* those that are running */
    const mr_operation_info *const *operations;
    size_t waiting_count; /* nodes that are still missing to form the cluster; 0: it has formed */
    const mr_waiting_info *const *waiting;
    const char *node;     /* that answers */
    int cut_off;          /* 1: that node reaches no majority, so all of this may be out of date */
    int balancing_paused; /* see mr_cluster_balancing_pause */
    uint64_t rebuilding;  /* partitions with a replica that is being filled */
    size_t warnings_count;
    const mr_warning *const *warnings;
    const char *trial;     /* of an upgrade, for people; "": none. See mr_cluster_finish_upgrade */
    int64_t trial_ends_us; /* since 1970: it does not end by itself before that; 0: no trial */
    const mr_site_info *sites; /* NULL: the cluster has none */
} mr_cluster_info;

/* The nodes of the cluster, its running operations, and warnings. */
MR_API int mr_cluster_status(mr_client *client, int64_t timeout_ms, const mr_cluster_info **info,
                             mr_error *error);

/* Stop (1) or resume (0) the moves that only balance the cluster. Failovers, repairs and drains go on. */
MR_API int mr_cluster_balancing_pause(mr_client *client, int paused, int64_t timeout_ms, mr_error *error);

/* End the trial of an upgrade: new features work, and no node can go back. MR_OK also without a trial.
 * MR_EVERSION: a node is down, or still runs an earlier release. */
MR_API int mr_cluster_finish_upgrade(mr_client *client, int64_t timeout_ms, mr_error *error);

/* Make the standby site the active one, without loss. The switch continues as *operation (see
 * mr_operation_show); 0: the site is active already. */
MR_API int mr_site_switch(mr_client *client, const char *site, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);

typedef struct mr_promotion {
    int promoted; /* 0: this is what a promotion would do */
    uint32_t generation;
    int64_t safe_point_us, safe_age_us; /* as in mr_site_info */
    uint64_t mailboxes;
    size_t affected_count; /* mailboxes for which the safe point does not hold */
    const char *const *affected;
    size_t empty_count; /* mailboxes of which a partition starts empty */
    const char *const *empty;
    size_t missing_count; /* nodes of the site that do not answer */
    const char *const *missing;
    size_t waiting_count; /* mailboxes of which a partition waits for such a node */
    const char *const *waiting;
    uint64_t unlisted; /* mailboxes for which the lists had no room */
} mr_promotion;

/* Make the standby site the active one after the loss of the other. What was confirmed after the
 * safe point may be lost. If accept_loss is 0, nothing changes, and *promotion tells what would
 * happen. Only a node of that site can answer: see mr_client_options.site. Free *promotion with
 * mr_info_free. */
MR_API int mr_site_promote(mr_client *client, const char *site, int accept_loss, int64_t timeout_ms,
                           const mr_promotion **promotion, mr_error *error);

/* How a process of a node died. Processes that were asked to stop are not listed. */
typedef struct mr_death {
    const char *role;       /* "shard/0" */
    const char *version;    /* of its binary */
    const char *how;        /* "signal 11 (Segmentation fault)", "exit code 1" */
    const char *cause;      /* "unexpected exit", "killed: event loop blocked", ... */
    const char *partition;  /* that it was working on: "orders/0"; "": none */
    const char *last_words; /* its last error in the log; "": none */
    const char *stack;      /* "f+0x12 < g+0x8 < ...", innermost first; "": it did not crash */
    int64_t at_us;          /* since 1970 */
    int64_t uptime_us;
    int32_t pid;
    int32_t signal;    /* 0: it exited */
    int32_t exit_code; /* when signal is 0 */
    uint32_t crashes;  /* how often in a row that partition crashed it */
} mr_death;

typedef struct mr_death_list {
    size_t count;
    const mr_death *const *deaths; /* oldest first */
} mr_death_list;

/* The last 64 deaths on that node. MR_ENOTFOUND. */
MR_API int mr_node_deaths(mr_client *client, const char *node, int64_t timeout_ms, const mr_death_list **list,
                          mr_error *error);

/* Something that happened to a node or the cluster. */
typedef struct mr_event {
    uint64_t number;     /* increases; the time when the node stored it, in microseconds since 1970 */
    int64_t at_us;       /* since 1970 */
    const char *level;   /* "info", "warn", "error" */
    const char *process; /* that reported it: "shard/0" */
    const char *kind;    /* "failover", "disk-full", ...; docs/monitoring.md lists them */
    const char *subject; /* what it is about, such as a node or "orders/0"; "": nothing in particular */
    const char *text;    /* for people */
    const char *object;  /* for kinds with subjects of several sorts: "mailbox", "exchange" or "other". "": another
                            kind, or an event of a release before 0.4.0 */
} mr_event;

typedef struct mr_event_list {
    const char *node;
    size_t count;
    const mr_event *const *events; /* oldest first */
} mr_event_list;

/* Read the events of a node, which stores its last 10,000. after: return only events after this number;
 * 0: the newest ones. most: 1 to 1,000. If there is no newer event, the call waits for one for up to
 * wait_ms (1,000 at most), then returns an empty list. Events of the whole cluster, such as a lost node, are
 * stored on one node only: the one whose controller was the leader. MR_ENOTFOUND. */
MR_API int mr_node_events(mr_client *client, const char *node, uint64_t after, uint32_t most, int64_t wait_ms,
                          int64_t timeout_ms, const mr_event_list **list, mr_error *error);

/* Reload the node's configuration, and replace the processes that a change concerns. An upgrade
 * replaces all with another binary (NULL: the file at the path of the running one). If the new
 * binary or configuration does not work, the node continues with the old one. AMQP connections
 * stay with their old process, unless mr_node_upgrade_closing closes them.
 * *operation: the id for mr_node_operation. MR_ENOTFOUND, MR_EDENIED (binary outside of the node's
 * upgrade_from), MR_EEXISTS (another operation is in progress). */
MR_API int mr_node_reload(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);
MR_API int mr_node_upgrade(mr_client *client, const char *node, const char *binary, int64_t timeout_ms,
                           uint64_t *operation, mr_error *error);
MR_API int mr_node_upgrade_closing(mr_client *client, const char *node, const char *binary,
                                   int64_t timeout_ms, uint64_t *operation, mr_error *error);

/* The progress of the node's last reload or upgrade. Waits up to a second until its text
 * differs from `seen` (NULL: does not wait). MR_ENOTFOUND: the last operation has another
 * id. */
MR_API int mr_node_operation(mr_client *client, const char *node, uint64_t operation, const char *seen,
                             int64_t timeout_ms, const mr_operation_info **info, mr_error *error);

/* A client's connection. */
typedef struct mr_connection {
    uint64_t id; /* on its node */
    const char *node;
    const char *protocol; /* "native", "amqp-0-9-1", "amqp-1.0" */
    const char *address;  /* "host:port" of the client */
    const char *name;     /* chosen by the client; "": none */
    const char *user;     /* "": none */
    const char *vhost;    /* "": native */
    const char *blocked;  /* why an AMQP client cannot publish; "": it can */
    int64_t since_us;
    uint32_t consumers;
    int tls;
    /* Not 0: it belongs to the node's own process "amqp" or "admin". Its consumers are those of AMQP
     * connections, which are listed too. */
    int internal;
    int of_node; /* 1: `user` is an administrator of the node, not the cluster's user of that name */
} mr_connection;

typedef struct mr_connection_list {
    size_t count;
    const mr_connection *const *connections; /* by node */
    int complete;                            /* 0: a node did not reply, its connections are missing */
} mr_connection_list;

/* The connections of a node (NULL: of all). Needs the right to observe. MR_ENOTFOUND: no such node. */
MR_API int mr_connections(mr_client *client, const char *node, int64_t timeout_ms,
                          const mr_connection_list **list, mr_error *error);

enum { MR_COUNT_USER_CONNECTIONS = 'u', MR_COUNT_USER_CHANNELS = 'c', MR_COUNT_VHOST_CONNECTIONS = 'v' };

typedef struct mr_connection_count {
    int kind;         /* MR_COUNT_* */
    const char *name; /* of the user or virtual host */
    uint64_t open;
    int64_t limit; /* negative: none */
} mr_connection_count;

typedef struct mr_connection_count_list {
    size_t count;
    const mr_connection_count *const *counts;
} mr_connection_count_list;

/* Count the cluster's connections and channels: those of a user, then those of a virtual host. If both are NULL,
 * all that are open or limited. Without the right to observe, only those of the caller and its virtual hosts. */
MR_API int mr_connection_counts(mr_client *client, const char *user, const char *vhost, int64_t timeout_ms,
                                const mr_connection_count_list **list, mr_error *error);
/* Enter these counts as the usage in a list from mr_vhosts, which does not ask every node. Both may be NULL. */
MR_API void mr_vhosts_add_counts(const mr_vhost_list *list, const mr_connection_count_list *counts);
/* Close a connection; its client may connect again. Needs an administrator. MR_ENOTFOUND. */
MR_API int mr_connection_close(mr_client *client, const char *node, uint64_t id, int64_t timeout_ms,
                               mr_error *error);

/* ------------------------------------------------------------------- users */
/* These calls are administration. They need an administrator, with TLS and a login. */

/* Rights on mailboxes; they can be added up. */
enum {
    MR_RIGHT_PUBLISH = 1,
    MR_RIGHT_CONSUME = 2,
    MR_RIGHT_MANAGE = 4 /* create, change, purge and delete mailboxes and subscriptions */
};

typedef struct mr_user_rule {
    uint32_t rights;
    /* Of mailbox names; '*' stands for any characters: "orders.*". After a leading '/', it matches only in the
     * default virtual host. */
    const char *pattern;
    /* With MR_RIGHT_MANAGE: how many mailboxes may match the pattern, whoever created them, and the sum of
     * their max_bytes, which each of them must then set. 0: no limit. */
    uint32_t mailboxes_max;
    uint64_t bytes_max;
} mr_user_rule;

typedef struct mr_user_key {
    const char *key;   /* the public key, "mrp1_..."; only the user has the secret */
    const char *label; /* a name, such as "laptop"; "": none */
    int64_t expires;   /* seconds since 1970; 0: never */
} mr_user_key;

/* The rights in one virtual host, as in RabbitMQ: regular expressions (PCRE2) for the declared names of queues and
 * exchanges. "" or NULL matches none. */
typedef struct mr_user_permission {
    const char *vhost;
    const char *configure, *write, *read;
} mr_user_permission;

enum {
    MR_USER_IMPORTED = 1,    /* from RabbitMQ: `admin` gives no right on mailboxes and exchanges */
    MR_USER_MANAGEMENT = 2,  /* an imported user may use the management API */
    MR_USER_IMPERSONATE = 4, /* may publish AMQP messages with the user id of others */
    MR_USER_LOCAL = 8        /* logs in only from a loopback address */
};

/* The tags and permissions of a user. */
typedef struct mr_access {
    uint64_t tags; /* MR_USER_* */
    size_t permissions_count;
    const mr_user_permission *permissions;
} mr_access;

/* A user logs in with one of its keys. The user "anonymous" has no keys: its rights apply to clients that do
 * not log in. */
typedef struct mr_user {
    size_t struct_size; /* sizeof(mr_user) */
    const char *name;
    int admin;   /* has all rights */
    int observe; /* may see the state of the cluster and of all mailboxes, but no messages */
    size_t keys_count, rules_count;
    const mr_user_key *keys;
    const mr_user_rule *rules;
    uint64_t version; /* as mr_users and mr_user_show return it; for mr_user_update */
} mr_user;

typedef struct mr_user_list {
    size_t count;
    const mr_user *const *users; /* by name */
} mr_user_list;

/* List the users, without the administrators that a node's own file `administrators` names. */
MR_API int mr_users(mr_client *client, int64_t timeout_ms, const mr_user_list **list, mr_error *error);
/* A user's keys and rights. MR_ENOTFOUND. */
MR_API int mr_user_show(mr_client *client, const char *name, int64_t timeout_ms, const mr_user **user,
                        mr_error *error);

/* Create a user. MR_EEXISTS: with other keys or rights. MR_EINVALID, MR_EFULL (too many users). */
MR_API int mr_user_create(mr_client *client, const mr_user *user, int64_t timeout_ms, mr_error *error);

/* Replace a user's keys and rights. The change also applies to open connections. MR_ENOTFOUND. MR_ESTALE: the
 * list of users has changed since `version`; read the user again. Version 0 replaces them in any case. */
MR_API int mr_user_update(mr_client *client, const mr_user *user, int64_t timeout_ms, mr_error *error);

/* The tags and permissions of a user that mr_users or mr_user_show has returned, not of a copy. */
MR_API const mr_access *mr_user_access(const mr_user *user);

/* Like mr_user_create and mr_user_update, with tags and permissions. Without `access`, a new user has none, and
 * an update keeps them. */
MR_API int mr_user_create_with(mr_client *client, const mr_user *user, const mr_access *access, int64_t timeout_ms,
                               mr_error *error);
MR_API int mr_user_update_with(mr_client *client, const mr_user *user, const mr_access *access, int64_t timeout_ms,
                               mr_error *error);

/* How many connections and AMQP channels a user may have in the whole cluster. Negative: no limit. */
typedef struct mr_user_limits {
    int64_t connections, channels;
} mr_user_limits;

/* The limits of a user that mr_users or mr_user_show has returned, not of a copy. */
MR_API const mr_user_limits *mr_user_limits_of(const mr_user *user);
/* 1: the password of such a user is known to be that of RabbitMQ's `password_hash`. */
MR_API int mr_user_has_hash(const mr_user *user, const char *password_hash);

/* Write back a user that was read, or create one if its version is 0. Without `access` or `limits`, these stay.
 * MR_ESTALE: this user may have changed since; read it again. MR_EEXISTS, MR_ENOTFOUND, MR_EFULL. */
MR_API int mr_user_store(mr_client *client, const mr_user *user, const mr_access *access,
                         const mr_user_limits *limits, int64_t timeout_ms, mr_error *error);
/* The same with RabbitMQ's tags as a tool gave them, separated by commas; NULL: they stay. They grant no right. */
MR_API int mr_user_store_tagged(mr_client *client, const mr_user *user, const mr_access *access,
                                const mr_user_limits *limits, const char *tag_names, int64_t timeout_ms,
                                mr_error *error);
/* Those tags, of a user that mr_users or mr_user_show has returned; "": none. */
MR_API const char *mr_user_tag_names(const mr_user *user);
/* Set a user's permission in one virtual host, or remove it if all three expressions are NULL. MR_ENOTFOUND. */
MR_API int mr_user_permit(mr_client *client, const char *name, const mr_user_permission *permission,
                          int64_t timeout_ms, mr_error *error);
/* The number of users, and the bytes of their keys and rights, without listing them. */
MR_API int mr_users_size(mr_client *client, int64_t timeout_ms, uint64_t *count, uint64_t *bytes, mr_error *error);

/* Delete a user. MR_ENOTFOUND. */
MR_API int mr_user_delete(mr_client *client, const char *name, int64_t timeout_ms, mr_error *error);

/* --------------------------------------------------------------- exchanges */
/*
 * An exchange routes a message to each mailbox or exchange whose binding matches:
 *
 *   direct   the binding's key is the routing key
 *   fanout   always
 *   topic    both consist of words with dots between them; in the binding, `*` stands for one word and
 *            `#` for any number of words
 *   headers  the message has all, or any, of the binding's headers
 *
 * Bindings end with their mailbox. Calls that list or change exchanges are administration.
 */

enum { MR_EXCHANGE_DIRECT = 0, MR_EXCHANGE_FANOUT = 1, MR_EXCHANGE_TOPIC = 2, MR_EXCHANGE_HEADERS = 3 };

/* The declaration of an exchange or a binding. It is stored for tools, and does not affect routing.
 * Bindings that differ only in their arguments are separate; options without a record mean all of them. */
typedef struct mr_as_declared {
    int recorded;          /* 0: in options, there is none; in a list, it is derived from the routing */
    int transient;         /* 1: the exchange was declared as not durable */
    const char *name;      /* of the exchange in its virtual host; may be NULL in options */
    const void *arguments; /* opaque: pass on those of a list, or none */
    size_t arguments_size;
    int implied; /* in a list, 1: the arguments say no more than the routing */
} mr_as_declared;

typedef struct mr_binding {
    const char *key;
    const char *mailbox;
    int to_exchange; /* 1: `mailbox` names an exchange */
    int match_any;
    size_t headers_count;
    const mr_header *headers;
    mr_as_declared declared;
} mr_binding;

typedef struct mr_exchange {
    const char *name;
    int type;        /* MR_EXCHANGE_* */
    int auto_delete; /* 1: it ends with its last binding */
    size_t bindings_count;
    const mr_binding *const *bindings; /* sorted by key */
    const char *alternate;             /* "": none */
    int internal, delayed;
    mr_as_declared declared;
    const char *policy_alternate; /* in force, if it has none of its own; "": none */
} mr_exchange;

typedef struct mr_exchange_list {
    uint64_t version; /* rises with each change */
    size_t count;
    const mr_exchange *const *exchanges; /* sorted by name */
    int records; /* 0: the cluster drops an mr_as_declared, because not all nodes have release 0.4 */
} mr_exchange_list;

/* List the exchanges with their bindings. version: of the list that you have; *list is NULL if it
 * is still the current one. 0: none. */
MR_API int mr_exchanges(mr_client *client, uint64_t version, int64_t timeout_ms,
                        const mr_exchange_list **list, mr_error *error);

typedef struct mr_traffic {
    const char *exchange;
    uint64_t published;         /* messages that publishers have sent to the exchange */
    uint64_t routed;            /* their copies for mailboxes */
    uint64_t returned, dropped; /* unroutable messages whose publisher was told, and was not */
    double published_per_s, routed_per_s, returned_per_s, dropped_per_s; /* in the last 5 s */
    const char *unroutable_key; /* the routing key of a recent unroutable message */
    int64_t unroutable_us;      /* its time, since 1970; 0: there was none */
} mr_traffic;

typedef struct mr_traffic_list {
    size_t count;
    const mr_traffic *const *exchanges; /* sorted by name */
} mr_traffic_list;

/* Count the messages of an exchange (NULL: of all that you may see) in the whole cluster, since the
 * start of the node that answers. Exchanges without messages are left out. */
MR_API int mr_exchange_traffic(mr_client *client, const char *exchange, int64_t timeout_ms,
                               const mr_traffic_list **list, mr_error *error);

/* Create an exchange. Also MR_OK if it exists with this type; with another one, MR_EEXISTS. */
MR_API int mr_exchange_create(mr_client *client, const char *exchange, int type, int auto_delete,
                              int64_t timeout_ms, mr_error *error);
/* Delete an exchange. MR_ENOTFOUND. */
MR_API int mr_exchange_delete(mr_client *client, const char *exchange, int64_t timeout_ms, mr_error *error);
/* Add or remove the binding of a mailbox. key: at most 255 bytes. MR_ENOTFOUND: exchange or mailbox. */
MR_API int mr_exchange_bind(mr_client *client, const char *exchange, const char *key, const char *mailbox,
                            int64_t timeout_ms, mr_error *error);
MR_API int mr_exchange_unbind(mr_client *client, const char *exchange, const char *key, const char *mailbox,
                              int64_t timeout_ms, mr_error *error);

typedef struct mr_exchange_options {
    size_t struct_size;
    const char *name;
    int type; /* MR_EXCHANGE_* */
    int auto_delete;
    const char *alternate; /* the exchange for messages that match no binding; NULL: none */
    int internal;          /* 1: only other exchanges may route to it */
    int delayed;           /* 1: the header "x-delay" delays a message, in milliseconds */
    int passive;           /* 1: only check that it exists, else MR_ENOTFOUND */
    mr_as_declared declared;
} mr_exchange_options;

/* Create an exchange with options. Also MR_OK if it exists like this; otherwise MR_EEXISTS. */
MR_API int mr_exchange_declare(mr_client *client, const mr_exchange_options *options, int64_t timeout_ms,
                               mr_error *error);
/* mr_exchange_declare without waiting; `passive` must be 0. */
MR_API int mr_exchange_declare_async(mr_client *client, const mr_exchange_options *options, int64_t timeout_ms,
                                     mr_done done, void *ctx, mr_error *error);
/* Delete an exchange. MR_EEXISTS: it has bindings, and stays. */
MR_API int mr_exchange_delete_unused(mr_client *client, const char *exchange, int64_t timeout_ms,
                                     mr_error *error);

typedef struct mr_binding_options {
    size_t struct_size;
    const char *exchange;
    const char *target; /* a mailbox, */
    int to_exchange;    /* or with 1 an exchange */
    int match_any;      /* 1: one of the headers is enough */
    const char *key;    /* NULL: "" */
    const mr_header *headers; /* 1 KiB in all; the value NULL matches any value */
    size_t headers_count;
    mr_as_declared declared;
} mr_binding_options;

/* Like mr_exchanges, but at a cost that does not depend on other bindings: the list has the exchange, and
 * its bindings with this key and target (NULL: none). Nodes of earlier releases list everything. */
MR_API int mr_binding_find(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                           const mr_exchange_list **list, mr_error *error);
/* Add or remove a binding. When these return, publishers on all nodes use the change. */
MR_API int mr_binding_add(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                          mr_error *error);
MR_API int mr_binding_remove(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                             mr_error *error);
MR_API int mr_binding_add_async(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                                mr_done done, void *ctx, mr_error *error);
MR_API int mr_binding_remove_async(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                                   mr_done done, void *ctx, mr_error *error);

/* ----------------------------------------------------- temporary mailboxes */

/* Create a temporary mailbox: only its owner may consume or peek. The cluster deletes it when the
 * owner closes it, or has been lost for 10 s. name NULL: "amq.gen.RANDOM". settings NULL: the
 * defaults with durability written. mr_client_close closes and frees the handle too.
 *   MR_EEXISTS  the name is in use */
MR_API int mr_temporary_open(mr_client *client, const char *name, const mr_settings *settings,
                             int64_t timeout_ms, mr_temporary **temporary, mr_error *error);
/* Like mr_done, with the handle or the error. */
typedef void (*mr_owned)(void *ctx, mr_temporary *temporary, const mr_error *error);
/* Like mr_temporary_open, without waiting. */
MR_API int mr_temporary_open_async(mr_client *client, const char *name, const mr_settings *settings,
                                   int64_t timeout_ms, mr_owned owned, void *ctx, mr_error *error);
/* The name of its mailbox. */
MR_API const char *mr_temporary_name(const mr_temporary *temporary);
/* MR_OK while the mailbox exists. */
MR_API int mr_temporary_error(mr_temporary *temporary, mr_error *error);
/* Free the handle, whatever this returns, and wait until the mailbox is deleted. With a timeout of 0,
 * or after an error, that happens in the background. NULL is allowed. */
MR_API int mr_temporary_close(mr_temporary *temporary, int64_t timeout_ms, mr_error *error);

/* ------------------------------------------------------------- for proxies */

/* MR_ENOMEMORY or MR_EDISKFULL if the cluster has refused a message of this client for that
 * reason within the last 2 s, otherwise MR_OK. */
MR_API int mr_client_blocked(mr_client *client);

/* For proxies whose client may come back: the consumer's later close counts as a lost connection,
 * so an auto-delete mailbox stays for 10 s. NULL is allowed. */
MR_API void mr_consumer_abandon(mr_consumer *consumer);

/* For proxies that have passed the message on: free its content. Afterwards, you may only
 * settle, extend and free it. */
MR_API void mr_message_trim(mr_message *message);

#ifdef __cplusplus
}
#endif
#endif
