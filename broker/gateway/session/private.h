// SPDX-License-Identifier: Apache-2.0
/* The state of the sessions, and the calls between the files of this module. */
#ifndef MAILROOM_GATEWAY_SESSION_PRIVATE_H
#define MAILROOM_GATEWAY_SESSION_PRIVATE_H

#include "gateway/links/links.h"
#include "gateway/session/session.h"
#include "model/password.h"
#include "peering/connection_limits.h"
#include "peering/security.h"
#include "wire/listener.h"
#include "wire/local.h"
#include "wire/requests.h"
#include "wire/shares.h"

enum {
    GATEWAY_SESSIONS_MAX = 20000,
    SESSION_PARKED_ANY_SIZE = 256, /* frames that wait for the map; more only while memory allows */
    SESSION_PARKED_MAX = 16384,
    PARKED_BUCKETS = 1024,
    STRANGERS_MAX = 512,        /* connections without a WELCOME */
    STRANGERS_NETWORK_MAX = 32, /* strangers from one address (IPv6: /64) */
    LOGIN_FAILURES_MAX = 10,    /* per minute and address; then refusals are delayed longer */
    LOGIN_COUNTERS_BITS = 10
};

#define TEXT_PROVE_AGAIN "the password has to be checked again"

#define SESSION_PROOF_US (5 * USEC_S) /* how long a session lasts without the LOGIN_PROOF that it owes */

#define SESSION_MAP_WAIT_US (2 * USEC_S) /* how long a HELLO waits for the first map */

/* For a client that has announced no deadline (wire/silence.h), and for a frame that is held. */
#define SESSION_PING_US    (10 * USEC_S) /* of silence; then send a ping */
#define SESSION_SILENCE_US (30 * USEC_S) /* of silence; then end the session */

struct session_private {
    struct session *session;

    /* sessions.c */
    bool sent_away;   /* by session_goaway */
    bool held;        /* a large frame waits for memory */
    bool owes_answer; /* to a ping; the session is paused meanwhile */
    bool paused;
    usec_t pinged;
    size_t queued; /* bytes to be sent, at the last session_queue */

    /* greeting.c */
    bool of_node; /* an amqp or admin process of any node has opened the session */
    bool stranger;
    usec_t stranger_since;   /* when the TLS handshake was done */
    unsigned stranger_index; /* in sessions.strangers */
    uint64_t network;
    bool without_tls;                     /* although the node has certificates; counted */
    bool has_binding;                     /* the link has TLS or a local socket */
    uint8_t binding[LOGIN_BINDING_BYTES]; /* what the login must sign */
    bool has_salt;                        /* the client logs in with a password */
    uint8_t salt[PASSWORD_SALT_BYTES];    /* as told to that client */
    bool salt_unsure;                     /* the salt was told while the map was not confirmed */
    Mr__Hello *hello;                     /* waits for the first map, or for its refusal; NULL: none */
    struct loop_timer refusal;            /* delays the refusal of a wrong login */
    struct claim slot;                    /* among the user's connections */

    /* logins.c, rights.c */
    bool for_remote; /* the session serves clients on other machines */
    bool has_key;    /* false: the user is "anonymous" */
    uint8_t key[USER_KEY_BYTES];
    bool has_digest; /* the login had the password of the imported hash `digest` */
    uint8_t digest[USER_KEY_BYTES];
    uint8_t hash_salt[PASSWORD_SALT_BYTES]; /* of the last hash that was imported during the session */
    usec_t proof_due;                       /* the deadline for LOGIN_PROOF; 0: the session owes none */
    uint64_t hash_check;                    /* of the user, when the login was last found valid */
    bool rights_due;                        /* set by rights_check_later */
    uint64_t rights_told;                   /* the digest of the user that the client knows */
    const char *action;                     /* the request that is being denied; NULL: none */

    /* parked.c */
    struct parked *parked;
    struct parked *again; /* the frame that is being handled again; NULL: none */
    size_t parked_count, parked_bytes;

    /* redirects.c */
    bool carries_messages;   /* the client has published or subscribed */
    usec_t advised_at;       /* to leave this node; 0: never */
    usec_t leaderless_since; /* since when a partition that the client uses has no leader; 0: all have one */

    /* site.c */
    enum { VISIT_NONE, VISIT_CURRENT, VISIT_OUTDATED, VISIT_ENDING } visit;
};

/* The frames that wait for the map, and the rounds of catching up with the metadata. */
struct parked_frames {
    struct parked *all;                        /* oldest first */
    struct parked *by_awaited[PARKED_BUCKETS]; /* those that wait for a mailbox */
    struct parked *woken;                      /* their mailbox has changed */
    size_t bytes;                              /* of all bodies, plus extra_bytes */
    size_t extra_bytes;                        /* of the frames beyond SESSION_PARKED_ANY_SIZE */
    uint64_t rounds_started, rounds_done;
    usec_t next_round_at; /* the earliest start */
    bool failing;         /* the last reply was an error */
};

struct passwords {
    bool wanted;             /* some user has an imported hash */
    struct replacement *due; /* by user, oldest first */
    uint64_t request;        /* for the first replacement */
    struct loop_timer timer;
};

struct sessions {
    struct gateway *gateway;

    /* sessions.c */
    struct session *all; /* by number */
    struct listener *listener, *local_listener;
    char url[LINK_PEER_BYTES];
    size_t queued;                   /* bytes to be sent to all clients */
    size_t partial;                  /* bytes of incomplete frames, at the last scan */
    size_t partial_bytes;            /* the limit of `partial` */
    bool pacing;                     /* incomplete frames are above their limit */
    struct share_room client_shares; /* the shared messages that links keep */
    usec_t next_roll_call;
    struct loop_timer turn_timer; /* causes a turn after a session has drained */

    /* greeting.c */
    struct session *strangers[STRANGERS_MAX];
    unsigned strangers_count;
    unsigned failures[1 << LOGIN_COUNTERS_BITS]; /* wrong logins since failures_since, by network */
    usec_t failures_since;
    struct connection_limits connection_limits;

    /* logins.c, rights.c */
    struct users users;                   /* from the map */
    bool users_current;                   /* the node has reached a majority since its start */
    char *administrators;                 /* in the format of model/login.h; NULL: no TLS */
    uint8_t node_keys[2][USER_KEY_BYTES]; /* of the user "node", newest first */
    bool match_pending, match_limited;    /* since rights_begin */
    struct loop_timer rights_timer;       /* started by rights_check_later */

    /* redirects.c, site.c */
    usec_t next_redirect; /* the earliest time to send clients to other nodes again */
    bool cut_off;         /* from a leading shard, at the last scan */
    usec_t cut_off_since;
    usec_t sick_since;              /* 0: the node was well at the last scan */
    usec_t controller_missed_since; /* 0: the controller was connected at the last scan */
    usec_t unjoined_since;          /* 0: the node had met its cluster at the last scan, or had no map */
    bool unjoined_logged;           /* the log has a line about the advice to leave */
    bool site_changed;              /* some visits may be from before the latest change of the site's role */
    uint32_t members_crc;           /* of the addresses that the clients were told last */
    uint32_t level;                 /* of the cluster, as they were told last; 0: none yet */

    struct passwords passwords;
    struct parked_frames parked;
};

/* ---- sessions.c ---- */
void session_handle(struct session *s, const struct frame *frame);
void session_goaway(struct session *s, const char *why);
void sessions_scan(struct gateway *g);

/* ---- greeting.c ---- */
void greeting_begin(struct session *s);
void on_login_ask(void *ctx, struct link *link, const void *header, struct body *body);
void on_hello(void *ctx, struct link *link, const void *header, struct body *body);
/* Checks the login of the session's HELLO, and replies. */
void greeting_reply(struct session *s);
/* True if the client is an amqp or admin process, at the address of a node. */
bool greeting_is_of_a_node(const struct session *s);
/* The session has ended. */
void greeting_end(struct session *s);

/* ---- logins.c ---- */
/* Sets the session's user and rights. NULL: the client does not log in. ERR_LOGIN: refused;
 * ERR_UNAVAILABLE: refused, but this node may not know all users yet; ERR_STALE: the client has to ask for
 * the salt again. */
enum err rights_login(struct session *s, const Mr__Login *login);
/* Updates the session's rights from the table of users. False: the user or the key was removed. */
bool rights_update(struct session *s);
/* Sends the client its user, if that has changed. */
void rights_tell(struct session *s);
/* Closes the session if its key has expired, or if its LOGIN_PROOF is overdue. */
void rights_scan(struct session *s);

/* ---- passwords.c ---- */
/* Sets the session's `digest` if the password fits the user's imported hash. */
void passwords_check(struct session *s, ProtobufCBinaryData password);
/* The salt with which a new login of this user has to stretch its password. */
void passwords_salt(const struct gateway *g, const char *user, uint8_t salt[PASSWORD_SALT_BYTES]);
/* False: the response is to another request. */
bool passwords_answered(struct gateway *g, const Mr__Response *m);
void passwords_users_changed(struct gateway *g);
void passwords_free(struct gateway *g);

/* ---- parked.c ---- */
/* False: the response is to another request. */
bool parked_caught_up(struct gateway *g, const Mr__Response *m);
void parked_forget_session(struct session *s);

/* ---- redirects.c ---- */
bool redirects_under_way(const struct gateway *g);

/* ---- site.c ---- */
/* Fills in the addresses, for which m has room, and the site. */
void site_welcome(const struct session *s, Mr__Welcome *m, Mr__WelcomeSite *room);

#endif
