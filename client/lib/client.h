// SPDX-License-Identifier: Apache-2.0
/*
 * Types and functions shared by the library's files. README.md describes the life of a message.
 *
 * Locking: one mutex per client guards everything here. The loop's handlers hold it (session.c locks
 * it on entry), and so do calling threads while they copy data. Nobody holds it while waiting or while
 * the program's callbacks run. Only the client's thread uses links and timers.
 */
#ifndef MAILROOM_CLIENT_CLIENT_H
#define MAILROOM_CLIENT_CLIENT_H

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>
#include <utlist.h>

#include "base/body.h"
#include "base/err.h"
#include "base/heap.h"
#include "base/level.h"
#include "base/patience.h"
#include "base/remote_clock.h"
#include "base/rng.h"
#include "base/shared.h"
#include "base/units.h"
#include "client/include/mailroom.h"
#include "client/lib/consume/consume_state.h"
#include "client/lib/core/abi.h"
#include "client/lib/core/backlog.h"
#include "client/lib/core/host.h"
#include "client/lib/core/waiter.h"
#include "client/lib/publish/publish_state.h"
#include "client/lib/session/connect.h"
#include "client/lib/session/credentials.h"
#include "client/lib/session/sites.h"
#include "model/login.h"
#include "model/password.h"
#include "model/route.h"
#include "model/settings.h"
#include "proto/attributes.h"
#include "proto/batch.h"
#include "wire/frames.h"
#include "wire/link.h"
#include "wire/loop.h"
#include "wire/tls.h"

enum {
    CLIENT_TIMEOUT_MS_DEFAULT = 10000,
    CLIENT_PUBLISH_MS_MAX = 600000,      /* less than the broker remembers a producer */
    CLIENT_MAILBOXES_MAX = 16384,        /* that one client remembers */
    CLIENT_CALLS_MAX = 1024,             /* administration requests in progress */
    CLIENT_ANSWER_BYTES_MAX = 268435456, /* of one response, over all its frames */
    CLIENT_NAME_BYTES_MAX = 128,
    CLIENT_ADDRESSES_MAX = 64, /* configured ones and those that the cluster named */
    TROUBLE_BYTES = 160
};
#define CLIENT_PORT_DEFAULT         "7400"
#define CLIENT_BUFFER_BYTES_DEFAULT (64 * MIB)
/* How long past its deadline a call waits for the client's thread, which may be blocked in a callback
 * or stopped. */
#define CLIENT_GRACE_USEC (1 * USEC_S)

/* ---- errors (error.c) ---- */

void error_clear(mr_error *error);
/* Fills *error (may be NULL) and returns code. */
int error_set(mr_error *error, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
int error_from(mr_error *error, const struct err_detail *detail);
/* MR_EINVALID "NAME is NULL", or MR_OK. */
int argument_check(const void *argument, const char *name, mr_error *error);
/* now + timeout_ms, or the client's timeout for MR_TIMEOUT_DEFAULT. MR_EINVALID if negative. */
int deadline_of(mr_client *c, int64_t timeout_ms, usec_t *deadline, mr_error *error);
/* Why a request has no result yet, for the error text at its deadline: there is no session, or the last
 * attempt was refused. */
const char *waiting_for(const mr_client *c, const struct err_detail *refusal /* may be NULL */);
/* For the end of such a text: "; no node is reachable: CAUSE", or "". Both need the lock, and their results
 * last until the thread's next call of either. */
const char *while_unreachable(const mr_client *c);
/* MR_EINVALID unless the name is valid; what: "mailbox", "subscription", ... */
int name_check(const char *what, const char *name, mr_error *error);
int address_check(const char *mailbox, mr_error *error); /* a mailbox's name, or a queue address */

/* Texts used by several calls. */
#define TEXT_CLOSING   "the client is closing"
#define TEXT_CLOSED    "the client was closed"
#define TEXT_TIMED_OUT "timed out: %s"
#define TEXT_NO_REPLY  "no reply from the cluster"
#define TEXT_BLOCKED   "the client's thread is blocked in a callback, or its borrowed loop gets no turns"
#define TEXT_NO_RANDOM "cannot get random bytes: %s"
#define TEXT_NO_THREAD "cannot start a thread: %s"
#define TEXT_NO_FD     "cannot open a descriptor: %s"
#define TEXT_UPGRADE   "%s: " TEXT_UNFINISHED

/* ---- callbacks ---- */

struct callback { /* a pending callback; it runs without the lock */
    struct callback *next;
    mr_settled settled; /* one of these */
    mr_opened opened;
    mr_owned owned;
    mr_done done;
    mr_fetched fetched;
    int notice;   /* MR_NOTICE_* */
    char *target; /* of `entry`, which has failed */
    struct entry entry;
    mr_replied replied;
    mr_message *reply;
    uint64_t ready;        /* fetched */
    bool asked;            /* of a look-up: as in struct batch */
    usec_t until;          /* deadline */
    mr_consumer *consumer; /* a reference */
    void *ctx;
    int result;
    mr_error error;
};

/* ---- administration ---- */

/* The end of a request that the library has made for itself; with the lock. */
typedef void (*call_done)(mr_client *c, const struct waiter *result);

struct call {
    UT_hash_handle hh; /* in client.calls */
    uint64_t request;
    uint8_t *packed; /* the Request without number and deadline */
    size_t packed_size;
    Mr__Request__WhatCase what_case;
    bool resent; /* it was sent before, and the reply was lost */
    bool in_flight;
    bool applied;   /* it succeeds at its deadline */
    usec_t expires; /* the copy in flight may begin until then (wire/requests.h); 0: no such limit */
    usec_t deadline;
    usec_t retry_at;
    usec_t backoff;
    struct err_detail refusal;
    struct waiter *waiter;
    call_done done; /* may be NULL */
    unsigned level; /* that the gateway needs */
};

/* ---- session ---- */

enum session_state { SESSION_DIALING, SESSION_HELLO, SESSION_OPEN };

struct session { /* one connection; there are two while the client moves to another gateway */
    mr_client *client;
    struct link *link;
    enum session_state state;
    usec_t since; /* when it was dialled, or opened */
    usec_t pinged;
    bool pending; /* a reply is pending */
    usec_t pending_since;
    bool goaway; /* GOAWAY received */
    bool was_sound; /* by WELCOME */
    bool probe_due, probe_succeeded; /* see proxy_probe_gateway */
    usec_t stretch_since; /* not 0: HELLO waits until the password is stretched with `salt` */
    uint8_t salt[PASSWORD_SALT_BYTES];
    bool has_hashes; /* of LOGIN_TERMS */
    struct remote_clock clock; /* of the gateway */
    char address[ADDRESS_BYTES_MAX];
    size_t window;        /* bytes that may wait for receipts */
    size_t message_bytes; /* largest message */
    size_t batch_bytes;   /* largest batch of several messages */
};

struct mr_client {
    atomic_int refs; /* handle, thread, runs, consumers */
    pthread_mutex_t lock;
    pthread_t thread;
    struct loop *loop;
    char name[CLIENT_NAME_BYTES_MAX];
    int64_t timeout_ms;
    size_t buffer_max;
    struct producer_id producer;
    pthread_cond_t changed; /* when there is room, or all is flushed, or connected, or stopped */
    bool stopping;          /* closing: accepts nothing new */
    bool stopped;           /* the thread has ended */
    bool lingers;           /* except that it still waits for links to close */
    bool ever_open;
    usec_t verdict_usec; /* see proxy_await_verdict */
    uint64_t cluster_id;    /* of the latest session that told one */
    bool closed;            /* the thread is to end */
    bool borrowed;          /* the program runs the turns: see turns.c */
    bool parked;            /* the thread waits for `returned` */
    pthread_cond_t returned;
    _Atomic uint64_t runner; /* the thread of the last borrowed turn, or else the borrower; 0: not borrowed */
    _Atomic enum { RUNNERS_NONE, RUNNERS_ONE, RUNNERS_SEVERAL } runners; /* threads that made those turns */

    mr_notice notice; /* NULL: none, or the client is closed */
    void *notice_ctx;
    int disconnected; /* the code of the notice that told so; 0: none since the last session */
    struct {
        _Atomic uint64_t stored, failed;
        uint64_t sessions, delivered, too_late;
    } counts;
    uint64_t unseen; /* messages without a callback that have failed */
    mr_error first_unseen;
    bool unseen_maybe; /* one of them may be stored */
    struct backlog backlog; /* of messages */
    struct completions completions;
    uint32_t flushes;          /* of mr_client_flush_async */
    struct callback *draining; /* of mr_client_drain_async */
    bool drained;              /* that has left nothing to wait for */

    struct loop_event kick;
    bool kicked;
    struct loop_timer timer;
    usec_t wake_at; /* next time at which client_tick has something to do */
    struct heap timers; /* of mailboxes and consumers, so that a tick visits only those that are due */
    usec_t sweep_at;    /* no message of `batches` has an earlier deadline */

    struct credentials credentials;
    struct connector connector;
    struct sites sites;
    struct session *session;     /* the open one */
    struct session *next;        /* being opened */
    char trouble[TROUBLE_BYTES]; /* why there is no session */
    struct err_detail refused;   /* why the last login was refused; code 0: it was not */

    uint64_t request;  /* last number used */
    uint64_t sequence; /* the same, for batches of all mailboxes: leaders remember it longer than we do */

    struct mailbox *mailboxes; /* oldest first */
    struct mailbox *mailboxes_by_id;
    struct mailbox *aliases_by_id; /* the first alias with each id */
    struct mailbox *lookups;
    struct mailbox *dirty;
    struct batch *batches;  /* without those in `done` */
    size_t batches_count;
    struct pacing pacing;
    struct recent_checksums recent_batches; /* of the messages of batches with copies */
    struct batch *requests; /* those sent, by request */
    struct batch *done;     /* completed, callbacks not yet called */
    size_t buffered;        /* sent in this session, no receipt yet */
    struct window_tally unreceipted; /* the batches in flight in this session */
    uint32_t completing;    /* batches in done, or whose callbacks are running */
    bool ended;             /* the loop is ending: turns do nothing */

    mr_consumer *consumers;
    mr_consumer *consumers_dirty;
    mr_consumer *consumers_asking; /* those that are subscribing or unsubscribing, by request */
    uint32_t consumers_live;       /* those that have not ended */
    uint32_t fetches;              /* in progress */
    struct settle_frame *settles;
    usec_t acks_at; /* acks that are not urgent gather until then */
    usec_t lazy_acks_at; /* the same for consumers with `lazy_acks` */
    uint32_t handles;
    uint32_t workers; /* threads that run `consume`, of all consumers */
    bool finishing;   /* closing: it waits for these threads */
    struct callback *callbacks, *callbacks_last;
    uint64_t callbacks_pushed, callbacks_done; /* since the start */

    struct call *calls;

    struct router *router;   /* NULL: no exchange was used yet */
    struct replies *replies; /* NULL: no request was made yet */
    bool any_id;             /* MR_CLIENT_ANY_ID */
    uint32_t held_back;      /* messages that wait in the router */
    int blocked;             /* for mr_client_blocked, */
    usec_t blocked_until;    /* until then */
    usec_t probe_at;         /* the next time that is free for a batch of a stalled partition */
    usec_t stalled_until;    /* for proxy_is_stalled */
    bool joined_stalled;     /* set when a message is accepted for a stalled partition */

    struct limit_mark *limit_marks; /* by the prefix of a virtual host */
    size_t at_limit_bytes;          /* of the batches in flight that were sent to partitions at a limit */
};

/* client.c */
int client_check(mr_client *c, mr_error *error);      /* MR_EFORKED, MR_EINVALID (NULL) */
int client_check_wait(mr_client *c, mr_error *error); /* and MR_EUSAGE on a thread that runs the loop */
/* The same for a call that does not block with a timeout of 0. Then only callbacks may not use it. */
int client_check_poll(mr_client *c, int64_t timeout_ms, mr_error *error);
/* The start of a call that blocks: clear *error, check the client, compute the deadline. */
int client_wait_start(mr_client *c, int64_t timeout_ms, usec_t *deadline, mr_error *error);
int client_poll_start(mr_client *c, int64_t timeout_ms, usec_t *deadline, mr_error *error);
/* The start of a call that ends with b->done or b->owned. It sets b->until. */
int client_async_start(mr_client *c, int64_t timeout_ms, struct callback *b, mr_error *error);
void client_keep(mr_client *c);
void client_drop(mr_client *c);
void client_lock(mr_client *c);
void client_unlock(mr_client *c);
/* Wake the client's thread for a turn. */
void client_kick(mr_client *c);
/* Run client_tick at `at` or earlier. */
void client_wake(mr_client *c, usec_t at);
/* Run mailbox_tick or consumer_tick at `at` or earlier. Each tick asks for its next one. */
enum { TIMER_OF_MAILBOX, TIMER_OF_CONSUMER };
void mailbox_wake(struct mailbox *m, usec_t at);
void consumer_wake(mr_consumer *k, usec_t at);
uint64_t client_request(mr_client *c);
/* The callback will run at the end of this turn. */
void callback_push(mr_client *c, struct callback *callback);
struct callback *callback_copy(const struct callback *callback);
/* Exponential backoff: a random time to wait, which doubles with each call from `least` to `most`. */
usec_t backoff_next(mr_client *c, usec_t *backoff, usec_t least, usec_t most);
/* Temporary errors: the library retries until the deadline. */
bool code_is_temporary(int code);

/* notices.c */
void notice_connected(mr_client *c);
/* Tells of client.trouble, once for each time without a session, and again for a new refusal. */
void notice_disconnected(mr_client *c, int code);
void notice_consumer_ended(const mr_consumer *k);
void notice_too_late(const struct settlement *item);
void notice_overtaken(const struct run *r, uint64_t skipped);
/* These two call the program: on the client's thread, without the lock. */
void notice_publish_failed(mr_client *c, const char *target, const mr_error *error);
void notice_run(mr_client *c, int kind, const mr_error *detail);

/* drain.c */
int drain_wait(mr_client *c, usec_t deadline, mr_error *error); /* the result of mr_client_close */
void drain_check(mr_client *c, usec_t now);

/* flush.c */
void flushes_check(mr_client *c, usec_t now); /* end those of mr_client_flush_async that are done or late */

/* session.c */
void session_tick(mr_client *c, usec_t now);
void session_turn(mr_client *c, usec_t now); /* after everything of the turn was sent */
void session_end(mr_client *c);              /* closing: end all links */
bool session_is_open(const mr_client *c);
bool session_is_older(const mr_client *c); /* it is open, and its gateway is below LEVEL_JOBS */
/* No gateway accepts this client now: fail everything that waits for one. */
void session_fail_all(mr_client *c, int code, const char *text);
/* The peer violated the protocol: end the link and reconnect. */
void session_refuse(struct session *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* connect.c */
/* The host name of the address that connector_next returned last. */
void connector_host(const struct connector *k, char out[ADDRESS_BYTES_MAX]);
int connector_init(struct connector *k, const char *servers, mr_error *error);
void connector_free(struct connector *k);
void connector_forget(struct connector *k); /* cancel the lookup in progress */
void connector_learn(struct connector *k, char *const *addresses, size_t count);
/* The url to dial now; NULL: none yet (pause, or name lookup in progress). */
const char *connector_next(mr_client *c, usec_t now);
/* While a session is open. True: dial a configured address now. */
bool connector_returns(mr_client *c, usec_t now);
void connector_failed(mr_client *c, usec_t now);
void connector_refused(mr_client *c, usec_t now); /* the login was refused */
void connector_goaway(struct connector *k);       /* the gateway sent GOAWAY */
/* The addresses of the active site. If the client has one of them, its round begins anew. */
void connector_note_serving(struct connector *k, char *const *addresses, size_t count);
void connector_opened(struct connector *k);
void connector_lost(mr_client *c, bool lasted, usec_t now);

/* publish.c: accepting and completing messages */
void batch_sweep(mr_client *c, usec_t now); /* fail messages whose deadline has passed */
void batch_free_done(mr_client *c);         /* runs the callbacks, without the lock */
/* Counts the message and runs its callback, without the lock. completions_end follows, with the lock. */
void entry_complete(mr_client *c, const struct entry *e, const mr_receipt *receipt, const mr_error *error,
                    const char *target);
void completions_end(mr_client *c);
void publish_fail_all(mr_client *c, int code, const char *text);

/* mailboxes.c: what the client knows of the mailboxes that it publishes to */
/* The program has deleted this mailbox, so forget its ids: a new one with the same name has others. Any
 * thread, without the lock. */
void mailbox_deleted(mr_client *c, const char *name);
void mailboxes_vhost_ended(mr_client *c, const char *prefix);
void mailbox_set_producer(struct mailbox *m);
void mailbox_free(struct mailbox *m);
void mailboxes_leave(mr_client *c); /* closing: the leaders may forget this producer */
void on_mailbox_info(struct session *s, const Mr__MailboxInfo *info);
void on_loads(struct session *s, const Mr__Loads *loads);
bool lookup_failed(mr_client *c, uint64_t request, int code, const char *text);

/* sender.c: from lanes over partitions to the link; receipts and refusals */
void sender_pump(mr_client *c, usec_t now);
void mailbox_tick(struct mailbox *m, usec_t now);
void sender_start_anew(struct mailbox *m); /* with another producer id */
void sender_lost(mr_client *c);
void on_receipts(struct session *s, const Mr__Receipts *receipts);

/* router.c: publishing through exchanges */
void router_pump(mr_client *c, usec_t now);
void router_tick(mr_client *c, usec_t now);
void router_lost(mr_client *c);
void router_report(mr_client *c, usec_t now); /* sends the counts of exchanges, if they are due */
void router_free(mr_client *c);
void on_routes(struct session *s, const Mr__Routes *m);

/* reply.c: requests that wait for a reply */
void replies_take(mr_consumer *k);
void replies_tick(mr_client *c, usec_t now);
void replies_ended(mr_consumer *k); /* the consumer of the replies */
const mr_consumer *replies_owner(const mr_client *c); /* of their mailbox; NULL: none */
void replies_fail_all(mr_client *c, int code, const char *text);

/* temporary.c; with the lock */
/* Draws the owner's id into *settings, and a name. */
int temporary_draw(uint8_t id[16], struct mailbox_settings *settings, char name[NAME_BYTES_MAX + 1],
                   mr_error *error);
mr_temporary *temporary_attach(mr_client *c, const char *mailbox, const uint8_t id[16]);
void temporary_delete(const mr_consumer *owner);
const mr_consumer *temporary_owner(const mr_client *c, const char *mailbox); /* NULL: not this client */

/* fetch.c */
void fetch_pump(mr_consumer *k);
void fetch_tick(mr_consumer *k, usec_t now);
void fetch_done(mr_consumer *k, uint64_t ready, int code, const char *text);
void on_fetched(struct session *s, const Mr__Fetched *m);

/* consumer.c */
int consumer_draw_id(uint8_t id[16], mr_error *error);
/* With the lock. The caller has the handle: consumer_abandon and consumer_drop give it up. */
mr_consumer *consumer_new(mr_client *c, const char *mailbox, const mr_consumer_options *o,
                          const uint8_t id[16]);
int consumer_wait_open(mr_consumer *k, usec_t deadline, mr_error *error);
void consumer_abandon(mr_consumer *k);
void consumer_send_credit(mr_consumer *k, uint32_t fetch);
/* mr_consumer_open, without the lock. own_flags: SUBSCRIBE_* that programs cannot set. */
int consumer_open_with(mr_client *c, const char *mailbox, const mr_consumer_options *options,
                       unsigned own_flags, int64_t timeout_ms, mr_consumer **consumer, mr_error *error);
void consumer_dirty(mr_consumer *k);
void consumers_pump(mr_client *c, usec_t now);
void consumers_forget(mr_client *c); /* empty the list of dirty ones */
void consumer_tick(mr_consumer *k, usec_t now);
void consumers_lost(mr_client *c);
bool consumers_ended(const mr_client *c);
void consumers_leave(mr_client *c); /* closing the client: close them all properly */
void consumers_abort(mr_client *c, int code, const char *text); /* end them now */
void consumers_close(mr_client *c);                             /* and drop the program's handles */
void consumer_drop(mr_consumer *k);
void on_subscribed(struct session *s, const Mr__Subscribed *m);
void on_consumer_end(struct session *s, const Mr__ConsumerEnd *m);
bool subscribe_failed(mr_client *c, uint64_t request, int code, const char *text);

/* A `consume` callback may be running, and its settlement is still awaited. */
bool consumer_works(const mr_consumer *k);

/* worker.c; with the lock */
int worker_options_check(const mr_consumer_options *o, mr_error *error);
usec_t worker_renewal(const mr_consumer_options *o); /* for mr_consumer.renew */
void workers_stop(mr_client *c); /* they take no further message */
bool worker_is_caller(const mr_consumer *k);         /* this thread runs its `consume` or `ended` */
int workers_start(mr_consumer *k, mr_error *error);
void consumer_stop(mr_consumer *k);
/* Closing: stop the consumers that have threads, and wait for those. False: a callback is still running. */
bool workers_finish(mr_client *c, usec_t deadline);

/* lease.c */
void lease_delivered(struct run *r);
void lease_handed(mr_message *m, usec_t now);
usec_t lease_asked(mr_message *m, usec_t length); /* the program extends it; returns the length to send */
void lease_answered(const struct settlement *extension, int result);
void leases_extend(mr_consumer *k, usec_t now); /* keep the handed out messages for another ack timeout */
void leases_resume(mr_consumer *k); /* it has subscribed again: find out which leases have lasted */
void leases_set_timeout(mr_consumer *k, usec_t timeout); /* the mailbox's ack timeout, which may have changed */
void leases_drop_ended(mr_consumer *k, usec_t now); /* release the next waiting messages if their lease is over */
void leases_tick(mr_consumer *k, usec_t now);

/* credit.c */
int credit_valid(uint32_t credit, mr_error *error); /* MR_EINVALID */
void credit_init(mr_consumer *k, uint32_t credit);  /* as in mr_consumer_options */
uint32_t credit_max(const mr_consumer *k);          /* how many messages the cluster may send */
void credit_delivered(mr_consumer *k, uint32_t count, size_t bytes);
void credit_taken(mr_consumer *k, usec_t now); /* the program took a message */
void credit_settled(mr_consumer *k);           /* the program settled a message */
void credit_used_up(mr_consumer *k);           /* the program wants a message and there is none */
void credit_check(mr_consumer *k, usec_t now); /* reduce it if the program has become slow */

/* readable.c */
void consumer_notify(mr_consumer *k);
void consumer_update_fd(mr_consumer *k);

/* surplus.c */
void surplus_check(mr_consumer *k, usec_t now);
void surplus_credit_changed(mr_consumer *k, uint32_t before);
void surplus_resume(mr_consumer *k); /* the program wants a message and there is none */

/* delivery.c: runs and messages */
void on_delivery(struct session *s, const Mr__Delivery *m, struct body *body);
mr_message *run_pop(mr_consumer *k, usec_t now); /* NULL: none */
/* Drop one use of the run. True: it was the last one; call run_free on the client's thread or without
 * the lock. */
bool run_unuse(struct run *r);
bool message_settled(mr_message *m);
size_t runs_queued_bytes(const mr_consumer *k); /* see struct proxy_memory */
/* Release the messages that wait to be handed out, except the oldest `keep`. */
void runs_release(mr_consumer *k, uint32_t keep);
void run_release(struct run *r); /* its waiting messages */
void run_free(struct run *r);
uint64_t consumer_bytes_until(const mr_consumer *k); /* Credit.bytes_until */
bool consumer_bytes_due(const mr_consumer *k);       /* it has risen enough to be sent */
bool runs_handed(const mr_consumer *k); /* the program has a message that it has not settled */
void runs_outdate(mr_consumer *k);      /* a site was promoted */
void runs_detach(mr_consumer *k); /* the consumer has ended, so nothing can be settled */
/* The unsettled messages, for Subscribe; the oldest ones if there are too many ranges. Free the result with
 * one free(). */
Mr__Held **runs_held(mr_consumer *k, size_t *count);
/* The bytes of a delivered body, divided by the number of its users. */
size_t delivered_share(const struct body *body);

/* at_limit.c */
void at_limit_free(mr_client *c);

/* settle.c */
int settle_add(mr_message *m, int kind, usec_t delay, mr_settled settled, void *ctx, mr_error *error);
void settle_renew(mr_message *m, usec_t length);
void settle_hurry(mr_consumer *k); /* the program waits for the pending settlements */
void settle_pump(mr_consumer *k, usec_t now);
void settle_lost(mr_consumer *k);
bool settle_idle(const mr_consumer *k);
void settle_cancel(mr_consumer *k, int code, const char *text);
void on_settled(struct session *s, const Mr__Settled *m);
bool settle_failed(mr_client *c, uint64_t request);

/* admin.c */
void calls_pump(mr_client *c, usec_t now);
void calls_tick(mr_client *c, usec_t now);
void calls_lost(mr_client *c);
bool calls_undecided(const mr_client *c); /* a change was sent and has no reply yet */
bool calls_unrepeatable(const mr_client *c); /* one would end with UNKNOWN if the session changed now */
void calls_fail_all(mr_client *c, int code, const char *text);
void on_response(struct session *s, const Mr__Response *m);

/* turns.c; without the lock */
void turns_run(mr_client *c);            /* on the client's thread, until the client is closed */
bool client_in_turn(const mr_client *c); /* the caller is a handler or a callback */
int client_check_loop(mr_client *c, mr_error *error); /* MR_EUSAGE if client_runs_loop */
/* The caller makes the turns of a borrowed loop. With the lock, which it may release for a moment. */
bool client_runs_loop(mr_client *c);

extern uint64_t session_token; /* see proxy_set_token */

#endif
