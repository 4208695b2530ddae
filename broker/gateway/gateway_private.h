// SPDX-License-Identifier: Apache-2.0
/* Shared by the files of the gateway. One loop, one thread. */
#ifndef MAILROOM_GATEWAY_GATEWAY_PRIVATE_H
#define MAILROOM_GATEWAY_GATEWAY_PRIVATE_H

#include <uthash.h>

#include "base/level.h"
#include "base/patience.h"
#include "base/remote_clock.h"
#include "gateway/core/consumers.h"
#include "gateway/core/inflight_publishes.h"
#include "gateway/core/map.h"
#include "gateway/core/pending_acks.h"
#include "gateway/gateway.h"
#include "gateway/session/site.h"
#include "model/exchange_news.h"
#include "model/password.h"
#include "model/route.h"
#include "model/users.h"
#include "model/vhosts.h"
#include "peering/connection_limits.h"
#include "peering/security.h"
#include "wire/dialer.h"
#include "wire/frames.h"
#include "wire/hello.h"
#include "wire/link.h"
#include "wire/listener.h"
#include "wire/local.h"
#include "wire/loop.h"
#include "wire/requests.h"
#include "wire/settings_message.h"
#include "wire/shares.h"
#include "wire/traffic.h"

enum {
    GATEWAY_SESSIONS_MAX = 20000,
    GATEWAY_MEMORY_SHARE = 4,            /* the gateways use 1/4 of the node's memory */
    GATEWAY_WINDOW_SHARE = 8,            /* a session may use 1/8 of the memory for publishes */
    GATEWAY_FRAME_SLACK_BYTES = 131072,  /* what a frame may have in addition to its largest message */
    GATEWAY_QUEUE_PAUSE_BYTES = 4194304, /* if a session has more to send, its credit is not lent */
    GATEWAY_QUEUE_SMALL_BYTES = 65536,   /* the same, while all sessions together have too much to send */
    GATEWAY_LENT_BYTES_MAX = 67108864,   /* of all lent credit: 1/4 of a shard's send queue */
    SESSION_HEADER_BYTES_MAX = 1048576,
    SESSION_SETTLE_ITEMS_MAX = 65536, /* in one frame */
    SESSION_LOOKUPS_MAX = 1024,       /* mailboxes whose loads are sent to a session */
    SESSION_CONSUMERS_MAX = 16384,    /* the amqp process has one session for all connections of a user */
    SESSION_REQUESTS_MAX = 1024,      /* administration in progress; the library sends no more */
    SHARD_PEEKS_MAX = 8,              /* without a reply: for each, a shard copies 1 MiB within one turn */
    RESPONSE_FRAME_BYTES = 1048576,   /* lists that are longer than this continue in the next frame */
    RESPONSES_QUEUED_MAX = 50331648,  /* bytes; 3/4 of the session's send queue. Longer lists are refused */
    SESSION_PARKED_ANY_SIZE = 256,    /* frames that wait for the map; more only while memory allows */
    SESSION_PARKED_MAX = 16384,
    PARKED_BUCKETS = 1024,
    STRANGERS_MAX = 512,              /* connections without a WELCOME */
    STRANGERS_NETWORK_MAX = 32,       /* the same from one address (IPv6: /64) */
    LOGIN_FAILURES_MAX = 10,          /* per minute and address; then refusals are delayed longer */
    LOGIN_COUNTERS_BITS = 10
};

#define GATEWAY_TICK_US         (20 * USEC_MS)
#define GATEWAY_RETRY_US        (200 * USEC_MS) /* retry Attach and settlements */
#define GATEWAY_SCAN_US         (1 * USEC_S)    /* look for silent sessions and connections */
#define GATEWAY_UNREACHABLE_US  (500 * USEC_MS) /* if a leader is unreachable for longer, redirect clients */
#define GATEWAY_ORPHANED_US     (10 * USEC_S)   /* without the node's controller: longer than its restart takes */
#define GATEWAY_REDIRECT_US     (5 * USEC_S)    /* the longest pause between two redirects */
#define GATEWAY_STOP_US         (800 * USEC_MS) /* for clients to leave after GOAWAY; a node stops within 2 s */
#define SESSION_MAP_WAIT_US     (2 * USEC_S)    /* how long a HELLO waits for the first map */
#define SESSION_CONFIRM_US      (1 * USEC_S)    /* how long a frame waits until the map is confirmed */
#define SESSION_CATCH_UP_US     (2 * USEC_S)    /* the same, if the controller can say when the map is current */
#define SESSION_OVERLOAD_US     (10 * USEC_S)   /* the same, while that reply is only late */
#define SESSION_PING_US         (10 * USEC_S)   /* of silence; then send a ping */
#define SESSION_SILENCE_US      (30 * USEC_S)   /* of silence; then end the session */
#define REQUEST_DEADLINE_US     (10 * USEC_S)   /* for requests without a deadline */
#define REQUEST_DEADLINE_MAX_US (600 * USEC_S)
#define SHOW_TIMEOUT_US         (1 * USEC_S) /* for partitions that do not reply */


struct gateway;

/* The frames that wait for the map, and the rounds of catching up with the metadata: parked.c */
struct parked_frames {
    struct parked *all;                          /* oldest first */
    struct parked *by_awaited[PARKED_BUCKETS];   /* those that wait for a mailbox */
    struct parked *woken;                        /* their mailbox has changed */
    size_t extra_bytes;                          /* of those beyond SESSION_PARKED_ANY_SIZE */
    uint64_t rounds_started, rounds_done;
    usec_t next_round_at;                        /* it starts no earlier */
    bool failing;                                /* the last reply was an error */
};

struct publish_result {
    uint64_t request;
    uint64_t base_offset;
    uint64_t last;
    bool duplicate;
    uint32_t *known; /* owned; see Receipt */
    size_t known_count;
    uint32_t spare_messages, spare_bytes;
    enum err code; /* ERR_OK: a receipt */
    uint32_t reason;
    char text[ERR_DETAIL_BYTES];
};

/* The rights of a session. */
struct rights {
    const struct user *user;   /* in gateway.users, or one of model/rights.h; NULL: no rights */
    bool all;                  /* its answer to MAY_DO_ALL, for shortcuts */
    bool of_cluster;           /* the user is in gateway.users, and not a node's own login with that name */
    const struct user *stored; /* instead of all the others, until gateway.users_current: only for /metrics */
};

/* passwords.c */
struct passwords {
    bool wanted;             /* some user has an imported hash */
    struct replacement *due; /* by user, oldest first */
    uint64_t request;        /* for the first of them */
    struct loop_timer timer;
};

/* A client's connection. */
struct session {
    struct gateway *gateway;
    struct link *link;
    uint64_t number; /* never reused */
    bool greeted;
    bool sent_away; /* by sessions_goaway */
    enum { VISIT_NONE, VISIT_CURRENT, VISIT_OUTDATED, VISIT_ENDING } visit; /* site.h */
    bool held;        /* its large frame waits for memory */
    bool owes_answer; /* to a ping; its consumers get nothing meanwhile */
    bool internal;    /* of the node's own amqp or admin process */
    bool of_admin;    /* the admin process has opened it for one of its users */
    bool for_remote;  /* see Hello */
    bool without_tls; /* although the node has certificates; counted */
    /* the user: logins.c */
    char user[NAME_BYTES_MAX + 1]; /* "": no login is required */
    bool has_key;                  /* false: `user` is "anonymous" */
    uint8_t key[USER_KEY_BYTES];
    uint8_t salt[PASSWORD_SALT_BYTES]; /* as it was told, if it has a password */
    bool has_digest; /* it has logged in with the password of this imported hash: */
    uint8_t digest[USER_KEY_BYTES];
    struct rights rights;
    struct claim slot;    /* among its user's connections */
    bool rights_due;      /* see rights_check_later */
    uint64_t rights_told; /* user.digest */
    const char *action; /* the request that is being denied; NULL: none */
    /* before WELCOME: greeting.c */
    bool stranger;
    bool salt_unsure;        /* it got the salt of its password while the map was not confirmed */
    usec_t stranger_since;   /* when its TLS handshake was done */
    unsigned stranger_index; /* in gateway.strangers */
    uint64_t network;
    bool has_binding;                     /* it has TLS or a local socket, */
    uint8_t binding[LOGIN_BINDING_BYTES]; /* and its login must sign this */
    Mr__Hello *hello;          /* waits for the first map, or for its refusal; NULL: none */
    struct loop_timer refusal; /* delays the refusal of a wrong login */
    struct parked *again;      /* the parked frame that is being handled again; NULL: none */
    struct route_client *router; /* NULL: it does not route */
    const struct frame *frame; /* being handled */
    char name[CONSUMER_CLIENT_BYTES + 1];
    usec_t opened;
    usec_t pinged;
    uint64_t published, published_bytes, delivered; /* for the list of connections */
    uint64_t last_target;                           /* the id of the mailbox of the last publish */
    struct gate gate;           /* closed while it has too much to send */
    size_t queued;              /* bytes to be sent, at the last session_queue */
    struct consumer *consumers; /* by handle */
    uint64_t lent_bytes;        /* see gateway/core/consumers.h */
    size_t settle_items;
    size_t requests;
    struct parked *parked;
    size_t parked_count;
    size_t parked_bytes;
    struct lookup *lookups;         /* by mailbox id: lookups.c */
    struct publish_result *results; /* of this turn */
    size_t result_count, result_capacity;
    bool has_results;
    struct session *next_with_results;
    UT_hash_handle hh;
};

/* A connection to a shard of this node or another. */
struct shard_link {
    struct gateway *gateway;
    char node[CONFIG_NAME_BYTES_MAX + 1];
    unsigned index;
    struct dialer *dialer;
    struct link *link; /* NULL: no WELCOME yet */
    usec_t down_since; /* since when `link` is NULL */
    usec_t up_since;   /* of the latest WELCOME */
    uint64_t instance; /* of the process that sent that WELCOME */
    usec_t runs_since; /* since when any node reaches the shard; USEC_NEVER: none does */
    unsigned silences; /* links in a row that have ended by silence, all but the first after a short time */
    uint64_t member;
    uint32_t generation;
    uint64_t owner;        /* number of this connection, for the publishes of its dead letters */
    uint64_t show_request; /* the ShowLed that the shard is replying to; 0: none */
    usec_t show_sent_at;   /* of that ShowLed */
    unsigned peeks;        /* without a reply */
    usec_t gave_up_at;     /* see shards_give_up */
    struct patience patience;
    struct remote_clock clock;
    UT_hash_handle hh;     /* by member, while `link` is set */
    struct shard_link *next, *prev;
};

/* The time until which a change may begin (wire/requests.h). */
struct start_deadline {
    enum request_kind kind;
    usec_t until;  /* 0: not known yet */
    usec_t pinged; /* when a client that names no such time was asked whether it is still there */
};

/* A request that the controller handles. */
struct request {
    uint64_t number;  /* the gateway's request number */
    uint64_t session; /* its number */
    uint64_t client_request;
    usec_t deadline;
    struct start_deadline start;
    Mr__Request *message; /* owned */
    bool sent;
    bool sent_before; /* on an earlier connection: it may have been applied */
    bool too_new;     /* for the controller: the next tick refuses the request */
    UT_hash_handle hh;
};

/* How far a question to a partition or a shard is. */
enum query_state { QUERY_WAITING, QUERY_SENT, QUERY_DONE };

/* A change that the controller confirms when the sessions that route have its table. */
struct confirmation {
    uint64_t confirm; /* 0: none */
    uint64_t routes;
    usec_t deadline;
};

/* State for sending the table of exchanges to clients (routes.c and views.c). */
struct routing {
    uint64_t changes;             /* rises when the table or the users change */
    struct exchange_news news;    /* from the controller, while incomplete */
    struct watched *watched;      /* the exchanges that are in views */
    struct route_client *older;   /* of release 0.2 */
    struct route_client *behind;  /* they have a lease, and lack a change */
    struct route_client *waiting; /* for room in `updates_bytes` */
    size_t updates_bytes;         /* being sent */
    uint8_t hiding_key[16];
};

struct gateway {
    struct gateway_options options;
    struct security no_security; /* used if the options have none */
    struct loop *loop;
    const struct config *config;
    struct listener *listener, *local_listener;
    char url[LINK_PEER_BYTES];

    size_t message_bytes_max;
    size_t batch_bytes_max;
    size_t window_bytes; /* for each session */
    usec_t next_roll_call; /* sessions.c */
    /* limits, as parts of the gateway's memory */
    size_t publish_bytes; /* bodies without a receipt, and parked ones */
    size_t queue_bytes;   /* frames to be sent to clients */
    size_t partial_bytes; /* incomplete frames */
    size_t queued;        /* sum over all sessions */
    size_t partial;       /* likewise, at the last sessions_scan */
    struct share_room client_shares, shard_shares; /* the shared messages that links keep */
    bool pacing;          /* incomplete frames are above their limit */
    size_t parked_bytes;

    struct map map;
    struct site site;
    struct inflight_publishes inflight;
    struct consumers consumers;
    struct pending_acks pending_acks;

    struct exchanges exchanges; /* from the map */
    struct routing routes;
    struct traffic_report traffic;
    struct passwords passwords;
    struct connection_limits connection_limits;
    unsigned count;             /* of the node's gateways, which share its limits equally */
    bool routes_current;        /* the map was confirmed at least once */
    usec_t lease_until;         /* of the table */
    struct loop_timer lease_timer; /* runs while the lease lasts */
    struct confirmation oldest_change, newest_change;

    struct vhosts vhosts;                 /* from the map */
    struct users users;                   /* from the map */
    bool users_current;                   /* the node has reached a majority since its start */
    char *administrators;                 /* model/login.h; NULL: no TLS */
    uint8_t node_keys[2][USER_KEY_BYTES]; /* of the user "node", newest first */
    struct list_party *list_parties; /* lists.c; the one whose turn is next is first */
    struct loop_timer list_timer;
    bool match_pending, match_limited; /* since rights_begin */
    struct loop_timer rights_timer;    /* see rights_check_later */
    struct reader_reports {            /* see reader_report_later */
        struct loop_timer timer;
        uint64_t *consumers; /* their numbers */
        size_t count, capacity;
    } reader_reports;
    struct session *strangers[STRANGERS_MAX];
    unsigned strangers_count;
    unsigned failures[1 << LOGIN_COUNTERS_BITS]; /* wrong logins since failures_since, by network */
    usec_t failures_since;

    uint64_t last_number; /* given to sessions, shard connections, requests and queries */
    struct session *sessions;
    struct session *with_results;
    struct parked_frames parked;
    struct shard_link *shards;
    struct shard_link *by_member;

    struct dialer *controller;
    struct link *controller_link; /* NULL: no WELCOME yet */
    usec_t controller_hello_at;
    usec_t controller_missed_since; /* 0: it was there at the last scan */
    uint64_t cluster_id; /* 0: unknown */
    struct request *requests;
    struct partition_query *queries;
    struct stats_request *stats;
    struct stats_watch *watches;

    struct loop_timer turn_timer; /* causes a turn for the consumers of a session that has drained */
    struct loop_timer tick_timer, retry_timer, stop_timer;
    usec_t next_retry, next_scan;
    usec_t next_redirect; /* earliest time to send clients to other nodes again */
    bool cut_off; /* from a leading shard, at the last scan */
    usec_t cut_off_since;
    bool stopping;
    bool stopped;
};

struct gateway_process { /* main.c */
    struct child *child;
    struct loop *loop;
    struct gateway *gateway;
    struct security security;
    struct loop_watch watch;
    struct loop_timer beat;
};

/* Handlers of frames; ctx: the struct session or the struct shard_link. proto/README.md names their files. */
#define X(name, number, message, lower)                                                                      \
    void on_##lower(void *ctx, struct link *link, const void *header, struct body *body);
FRAMES_FROM_CLIENT(X)
FRAMES_FROM_SHARD(X)
#undef X

/* ---- gateway.c ---- */
uint64_t gateway_next_number(struct gateway *g);
/* This gateway's identity for Welcome; points into g. */
void gateway_identity(const struct gateway *g, Mr__Identity *out);
/* To a shard or the controller. */
void gateway_send_hello(const struct gateway *g, struct link *link);
/* Replies to a Ping; for any connection. */
void on_ping(void *ctx, struct link *link, const void *header, struct body *body);
/* A copy of any protobuf message; free it with mr__..._free_unpacked. NULL: no memory. */
void *message_copy(const void *message);
/* A partition's leader, or the connection to it, is lost or found. */
void gateway_leader_lost(struct gateway *g, struct map_partition *p);
void gateway_leader_found(struct gateway *g, struct map_partition *p);
/* The map no longer has the mailbox. */
void gateway_mailbox_removed(struct gateway *g, struct map_mailbox *box);

/* ---- permit.c ---- */
struct start_deadline start_deadline_begin(const struct session *s, const Mr__Request *m);
/* The client has answered the ping that was sent at this time. */
void start_deadline_ponged(struct start_deadline *p, usec_t sent_at);

/* ---- sessions.c ---- */
bool sessions_open(struct gateway *g, const char *url, struct err_detail *detail);
void sessions_stop_listening(struct gateway *g);
void sessions_close(struct gateway *g);
void session_goaway(struct session *s, const char *why);
void sessions_goaway(struct gateway *g, const char *why);
struct session *sessions_find(const struct gateway *g, uint64_t number);
/* The first map has arrived: reply to all HELLOs that waited for it. */
void sessions_map_known(struct gateway *g);
/* Sends a Fail with the reason, and closes the connection. */
void session_end(struct session *s, enum err code, const char *text);
void sessions_scan(struct gateway *g);
/* Adds the result of a publish. All results of a turn are sent in one frame. */
struct publish_result *session_add_result(struct session *s, uint64_t request);
void sessions_send_results(struct gateway *g);
/* Call this when bytes were queued or all are sent. It pauses or resumes the session's consumers. */
void session_queue(struct session *s);
void session_handle(struct session *s, const struct frame *frame);
unsigned sessions_limit(const struct gateway *g);

/* ---- lookups.c ---- */
/* The mailbox to which a session publishes by this id. NULL: it is not in the map. */
struct map_mailbox *session_mailbox(const struct session *s, uint64_t id);
/* Sends the session the loads of the mailbox, if it needs and lacks them. */
void lookups_published(struct session *s, struct map_mailbox *box);
/* True: the partition can store nothing now, and the session has been told so. */
bool lookups_report_down(struct session *s, const struct map_partition *p);
void lookups_tick(struct gateway *g);
void lookups_mailbox_removed(struct map_mailbox *box);
void lookups_forget_session(struct session *s);

/* ---- parked.c ---- */
enum { PARKED_ROUND = 0 }; /* as `awaited`: no mailbox, only the end of a round */
uint64_t parked_name(const char *mailbox);
/* Parks the current frame, which names something that is missing. It is handled again when the gateway has caught
 * up, or when the `awaited` mailbox changes: its id, or parked_name().
 * False: reply now with *code and text. ERR_NOT_FOUND becomes ERR_UNAVAILABLE unless it is certain. */
bool session_park(struct session *s, uint64_t awaited, struct body *body, enum err *code,
                  char text[ERR_DETAIL_BYTES]);
/* The next parked_retry handles the frames that wait for it. */
void parked_mailbox_changed(struct gateway *g, const struct map_mailbox *box);
/* Handles the frames whose wait has ended. */
void parked_retry(struct gateway *g);
void parked_turn(struct gateway *g);
/* False: it is the response to something else. */
bool parked_caught_up(struct gateway *g, const Mr__Response *m);
void parked_forget_session(struct session *s);

/* ---- connections.c: a request from the controller ---- */
void on_connections_request(void *ctx, struct link *link, const void *header, struct body *body);

/* ---- greeting.c ---- */
void on_client_ping(void *ctx, struct link *link, const void *header, struct body *body);
void on_login_ask(void *ctx, struct link *link, const void *header, struct body *body);
void greeting_begin(struct session *s);
void on_hello(void *ctx, struct link *link, const void *header, struct body *body);
/* Checks the login of the session's HELLO, and replies. */
void greeting_reply(struct session *s);
/* The session has ended. */
void greeting_end(struct session *s);

/* ---- logins.c ---- */
/* Sets the session's user and rights. NULL: the client does not log in. ERR_LOGIN: refused;
 * ERR_UNAVAILABLE: refused, but this node may not know all users yet. */
enum err rights_login(struct session *s, const Mr__Login *login);
/* Updates the session's rights from the table of users. False: the user or the key was removed. */
bool rights_update(struct session *s);
/* Sends the client its user, unless it has that. */
void rights_tell(struct session *s);
/* The table of users in the map has changed. */
void rights_set_users(struct gateway *g, const void *table, size_t size);
void rights_change_user(struct gateway *g, const void *change, size_t size);
void rights_users_current(struct gateway *g);
/* Closes the session if its key has expired. */
void rights_scan(struct session *s);
/* Checks the session's consumers and routes again soon, because a match was pending. */
void rights_check_later(struct session *s);
/* A slow expression grants nothing until its match has ended (base/matcher.h). rights_pending: a check since
 * rights_begin has met such a match, so its answer is not final. Each frame starts with rights_begin. */
void rights_begin(const struct session *s);
bool rights_pending(const struct session *s);
enum err rights_refusal(const struct session *s); /* ERR_DENIED; if pending, a code that makes the client retry */

/* ---- passwords.c ---- */
/* The user's imported hash, if the login has its password; otherwise NULL. */
const struct user_key *passwords_check(struct gateway *g, const Mr__Login *login);
bool passwords_answered(struct gateway *g, const Mr__Response *m); /* false: the response is for another file */
void passwords_users_changed(struct gateway *g);
void passwords_free(struct gateway *g);

/* ---- rights.c. With `text`, a refusal has its reason there and leaves an event; with NULL, it is a question. ---- */
/* An action on the cluster, or on the virtual host with this prefix. */
bool rights_allow(const struct session *s, enum user_action action, const char *prefix);
bool rights_on(const struct session *s, enum user_action action, struct user_object o, char text[ERR_DETAIL_BYTES]);
/* declared: the name that the client has asked for, or NULL. It counts while there is no such mailbox. */
struct user_object rights_mailbox(const struct session *s, const char *name, const char *declared);
bool rights_on_mailbox(const struct session *s, enum user_action action, const char *name,
                       char text[ERR_DETAIL_BYTES]);
/* A permission on a mailbox that is no stream also covers its subscriptions. */
bool rights_cover_subscriptions(const struct session *s, enum user_action action, struct user_object mailbox);
bool rights_on_subscription(const struct session *s, enum user_action action, const char *mailbox,
                            const char *subscription, char text[ERR_DETAIL_BYTES]);
/* For the mailbox or subscription that an address has led to. */
bool rights_on_address(const struct session *s, enum user_action action, const char *address,
                       const struct map_resolved *name, char text[ERR_DETAIL_BYTES]);
bool rights_on_exchange(const struct session *s, enum user_action action, const char *name,
                        char text[ERR_DETAIL_BYTES]);
/* For publishing through an exchange ("": none). ERR_NOT_FOUND: the mailbox is not bound to it. */
enum err rights_publish(const struct session *s, const char *exchange, const char *mailbox,
                        char text[ERR_DETAIL_BYTES]);
/* Completes "user 'NAME' may not ", and returns false. */
bool rights_deny(const struct session *s, char text[ERR_DETAIL_BYTES], const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- request_rights.c ---- */
enum { DEAD_LETTER_FIELDS = SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY };
bool rights_allow_request(struct session *s, const Mr__Request *m, char text[ERR_DETAIL_BYTES]);

/* ---- owners.c ---- */
/* The consumer id for shards: a hash of the client's id and the user. */
void rights_consumer_id(const struct session *s, const uint8_t id[CONSUMER_ID_BYTES],
                        uint8_t out[CONSUMER_ID_BYTES]);
void owner_hash(const struct session *s, char *hex); /* the same in place, for the setting `owner` */
/* The owner of a temporary mailbox, for shards; empty: it has none. */
ProtobufCBinaryData rights_owner(const struct map_mailbox *box, uint8_t out[CONSUMER_ID_BYTES]);
/* True: a permission lets the session keep this temporary mailbox alive, but not read it. */
bool owner_is_mute(const struct session *s, const struct map_mailbox *box);
/* False: the mailbox belongs to another connection. owner: as the client has sent it. */
bool owner_lets_read(const struct session *s, const struct map_mailbox *box, ProtobufCBinaryData owner,
                     char text[ERR_DETAIL_BYTES]);
bool owner_lets_change(const struct session *s, const char *mailbox, char text[ERR_DETAIL_BYTES]);

/* ---- rewrite.c ---- */
/* Completes the settings of a request in place. False: it needs a missing mailbox. */
bool rewrite_request(const struct session *s, const Mr__Request *m, struct declaration *scratch);
/* The settings for clients, without the owner's id. Strings point into the map. */
void rewrite_settings(const struct map_mailbox *box, Mr__Settings *out);
/* Removes what the session may not see from the controller's response, except from a list of mailboxes. */
void rewrite_response(const struct session *s, Mr__Response *m);

/* ---- routes.c: the table of exchanges ---- */
void routes_supersede(struct gateway *g, bool superseded);
/* older_map: the controller is behind this gateway. */
void routes_follow_news(struct gateway *g, struct link *link, const Mr__Map *m, bool older_map);
void routes_follow_map(struct gateway *g, const Mr__Map *m);
void routes_confirm(struct gateway *g, uint64_t confirm); /* Map.confirm; 0: only check the waiting ones */
/* The time until which the table may be used. */
usec_t routes_lease(const struct gateway *g);
void on_lease_end(struct loop_timer *timer);
bool routes_may_poll(const struct session *s);
void routes_retry(struct session *s); /* after a pending match */
void routes_forget_session(struct session *s);

/* ---- exchange_list.c ---- */
#define TEXT_TABLE_TOO_LARGE                                                                                 \
    "the cluster has more than 1 MiB of exchanges and bindings: upgrade this client's library to 0.3"
bool exchange_list_fits(const struct session *s); /* its library can read the whole table */
void exchange_list_for_routing(const struct session *s, struct encoder *out);

/* ---- traffic.c ---- */
void traffic_hide_others(const struct session *s, Mr__Response *response);

/* ---- fetch.c ---- */
void fetch_begin(struct session *s, struct consumer *c, uint32_t most);
void fetch_continue(struct gateway *g, struct consumer *c);
void fetch_drained(struct gateway *g, struct consumer *c, uint32_t partition, uint64_t ready);

/* ---- settle.c ---- */
void settle_leader_found(struct gateway *g, const struct map_partition *p);
void settle_mailbox_removed(struct gateway *g, const struct map_mailbox *box);
void settle_retry(struct gateway *g);

/* ---- publish.c ---- */
void publish_turn(struct gateway *g);
void publish_tick(struct gateway *g);
void publish_refuse_all(struct gateway *g, const struct map_partition *p, enum err code, const char *text);
/* Refuses the partition's publishes: it has no leader until an operator releases it. */
void publish_quarantined(struct gateway *g, const struct map_partition *p);
/* Refuses the partition's unsent publishes with DISK_FULL. The others may be stored, so they wait. */
void publish_without_room(struct gateway *g, const struct map_partition *p);
void on_publish_retry(struct loop_timer *timer);

/* ---- consume.c ---- */
/* The consumer that a leader's frame names. NULL: it is unknown, or the shard does not lead the partition. */
struct consumer *find_named(const struct shard_link *l, const struct map_partition *p,
                            const ProtobufCBinaryData *id, const char *subscription);
void send_subscribed(struct gateway *g, struct consumer *c, const struct map_mailbox *box, uint64_t request);
struct consumer *session_consumer(const struct session *s, uint32_t handle);
bool leads(const struct shard_link *l, const struct map_partition *p);
/* Attaches all consumers that are not attached, and sends the waiting settlements. */
void consume_leader_found(struct gateway *g, struct map_partition *p);
void consume_leader_lost(struct gateway *g, struct map_partition *p);
void consume_retry(struct gateway *g);
/* Removes the session's consumers. They did not unsubscribe. */
void consume_session_ended(struct session *s);
/* Ends consumers of mailboxes that the session may no longer consume. */
void consume_check_rights(struct session *s);
void consume_mailbox_removed(struct gateway *g, const struct map_mailbox *box);
/* Ends consumers whose subscription was deleted. */
void consume_check_subscriptions(struct gateway *g, const struct map_mailbox *box);

/* ---- consumer_share.c ---- */
/* May the mailbox get a new consumer? If not, an event is logged, and `text` has the reason. */
bool consumer_share_has_room(const struct gateway *g, const struct map_mailbox *box, char text[ERR_DETAIL_BYTES]);

/* ---- lending.c ---- */
/* Completes the frame and sends it. False: the partition has no leader. */
bool consume_lend(struct gateway *g, const struct part *part, Mr__Lend *m);
void consume_turn(struct gateway *g);
/* Opens or closes the session's gate. */
void consume_pause(struct session *s, bool paused);
void lending_send_credit(struct gateway *g, struct consumer *c);
Mr__Workload workload_message(const struct gateway *g, const struct part *part);

/* ---- shards.c ---- */
void shards_local_up(struct gateway *g, unsigned index, const char *path);
void shards_local_down(struct gateway *g, unsigned index, const char *path);
/* Connects to the shards in the map, and disconnects from those that were removed. */
void shards_follow_map(struct gateway *g);
void shards_scan(struct gateway *g);
void shards_close(struct gateway *g);
/* The connection to a partition's leader. NULL: no leader is known, or it is not connected. */
struct shard_link *shards_leader(const struct gateway *g, const struct map_partition *p);
struct shard_link *shards_connected(const struct gateway *g, uint64_t member); /* NULL: not connected */
struct shard_link *shards_owner(const struct gateway *g, uint64_t owner);
/* Whether to stop waiting for a reply: after `least`, or later if the shard is slow (base/patience.h). */
bool shards_give_up(struct shard_link *l, usec_t sent_at, usec_t least);
void shards_unawaited_reply(struct shard_link *l); /* soon after giving up, a sign that the shard is slow */

/* ---- controller.c ---- */
void controller_up(struct gateway *g, const char *path);
void controller_down(struct gateway *g, const char *path);
void controller_scan(struct gateway *g);
void controller_close(struct gateway *g);
/* Copies the message. */
void controller_forward(struct session *s, const Mr__Request *message, usec_t deadline);
void controller_ponged(const struct session *s, usec_t sent_at);
void controller_tick(struct gateway *g);
/* Replies to a change by which the session has ended its own login. The map comes before the response. */
void controller_confirm_own_change(const struct session *s);
void controller_forget_session(struct gateway *g, const struct session *s);

/* ---- partition_queries.c: show, purge and peek ---- */
void partition_queries_leader_found(struct gateway *g, const struct map_partition *p);
void partition_queries_leader_lost(struct gateway *g, const struct map_partition *p);
void partition_queries_ponged(const struct session *s, usec_t sent_at);
void partition_queries_tick(struct gateway *g);
void partition_queries_forget_session(struct gateway *g, const struct session *s);

/* ---- query_show.c ---- */
/* Whether the map's state is more accurate than the state that the leader has reported. */
bool partition_state_differs(const char *known, const char *reported);
Mr__PartitionShow *partition_show_copy(const Mr__PartitionShow *show);

/* ---- requests.c ---- */
/* Replies to a client's Request. The session may have ended. */
void request_reply(struct gateway *g, uint64_t session, uint64_t request, enum err code, const char *text);
/* Divides a response with a long list into several frames, which the client joins. Call this before an item
 * of that size is added to the list. True: the frame is full and was sent, so start an empty list. *bytes is
 * 0 at first. The caller sends the last frame. Earlier releases get one frame, or ERR_TOO_LARGE. */
bool response_split(const struct session *s, Mr__Response *m, size_t *bytes, size_t item);

/* ---- stats.c: counters of all mailboxes ---- */
void stats_begin(struct session *s, const Mr__Request *m, usec_t deadline);
void stats_tick(struct gateway *g);
void stats_forget_session(struct gateway *g, const struct session *s);

#endif
