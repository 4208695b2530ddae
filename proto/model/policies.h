// SPDX-License-Identifier: Apache-2.0
/*
 * A policy: settings for the mailboxes of a virtual host whose declared names match a pattern, or an
 * alternate for such exchanges. The model never runs a pattern: cluster/control/control_policies.c does.
 * Pure.
 */
#ifndef MAILROOM_MODEL_POLICIES_H
#define MAILROOM_MODEL_POLICIES_H

#include "model/queue_names.h"
#include "model/removal.h"
#include "model/settings/declaration.h"

enum { POLICY_PATTERN_BYTES_MAX = 2048, POLICY_LIMITS = SETTINGS_MAX_MESSAGES | SETTINGS_MAX_BYTES };
#define POLICY_FIELDS settings_fields_at(UINT32_MAX)

#define POLICY_KEY_ALTERNATE "alternate-exchange"
#define POLICY_KEY_STRATEGY  "dead-letter-strategy"
#define POLICY_KEY_AGE       "max-age"
#define POLICY_KEY_SIZE      "max-length-bytes"

/* For a stream with `lowest_counts`. The first text takes the names of the stream and its policy. */
#define TEXT_LOWEST_COUNTS "stream %.80s keeps its own retention, although policy '%.64s' gives a longer one"
#define TEXT_RENEW_POLICY  "save the policy again (dashboard, HTTP or RabbitMQ's definitions)"

/* The declared target of a policy. These numbers are stored. */
enum policy_target {
    POLICY_TO_ALL,
    POLICY_TO_CLASSIC,
    POLICY_TO_QUORUM,
    POLICY_TO_QUEUES,
    POLICY_TO_EXCHANGES,
    POLICY_TO_STREAMS,
    POLICY_TARGETS
};

/* MR_POLICY_* in mailroom.h */
enum { POLICY_OPERATOR = 1, POLICY_ONLY_CLASSIC = 2, POLICY_ONLY_QUORUM = 4, POLICY_FLAGS = 7 };
enum { POLICY_NO_QUEUES = POLICY_ONLY_CLASSIC | POLICY_ONLY_QUORUM };

/* Virtual host, layer and name identify it. */
struct policy {
    char name[POLICY_NAME_BYTES_MAX + 1];
    char vhost[ROUTE_NAME_BYTES];
    char prefix[ROUTE_PREFIX_BYTES]; /* of vhost; not encoded */
    char pattern[POLICY_PATTERN_BYTES_MAX + 1];
    int64_t priority;
    uint32_t flags;
    uint32_t fields; /* enum settings_field: the settings that it has */
    struct mailbox_settings settings;

    bool rejects;    /* its limits reject in AMQP queues too: see policy_decide_rejects */
    bool pins_drops; /* only in a request: the policy is to be stored without `rejects` */

    bool typed; /* it was set at STORED_TYPED_POLICIES, which keeps the next two */
    enum policy_target target;
    struct arguments definition;        /* with RabbitMQ's keys, also unknown ones */
    struct queue_choices said;          /* these three follow from the definition */
    char alternate[NAME_BYTES_MAX + 1]; /* "": none */
    struct retention replacing;         /* the limits that replace those of a stream */
};

static inline enum policy_layer policy_layer(const struct policy *p) {
    return p->flags & POLICY_OPERATOR ? POLICY_OF_OPERATOR : POLICY_ORDINARY;
}

static inline bool policy_is_for_queues(const struct policy *p) {
    return (p->flags & POLICY_NO_QUEUES) != POLICY_NO_QUEUES;
}

/* Begins a policy without settings, for all targets. `vhost` NULL or "" means "/". The caller has checked the
 * lengths of both names. */
void policy_init(struct policy *p, const char *vhost, const char *name, bool of_operator);
/* A policy that is not typed has its target in its flags. */
uint32_t policy_flags_of(enum policy_target target);
/* Makes the policy typed. The definition gives the settings that the policy does not have yet. As in
 * RabbitMQ, the policy is not for a type of queue that lacks one of its keys. */
struct wrong_argument policy_define(struct policy *p, enum policy_target target, struct arguments definition);
/* policy_define leaves out the keys of late arguments. This adds those that a cluster of this level allows.
 */
void policy_use_late_keys(struct policy *p, unsigned level);
/* Whether the policy limits queues with mailroom's own settings alone, and names no overflow. */
bool policy_has_own_limits(const struct policy *p);
/* Own limits reject, but those of `old` (NULL: none) keep their meaning until they change. Call this after
 * policy_define. keys_unseen: the client was not shown which limits of `old` are RabbitMQ's keys. */
void policy_decide_rejects(struct policy *p, const struct policy *old, bool keys_unseen, unsigned level);
/* ERR_INVALID. It does not check the pattern. */
enum err policy_check(const struct policy *p, struct err_detail *detail);
void policy_encode(const struct policy *p, struct encoder *e);
/* Leaves out what that release level cannot express. */
void policy_encode_at(const struct policy *p, unsigned level, struct encoder *e);
/* The definition points into the decoder's bytes. */
bool policy_decode(struct decoder *d, struct policy *out);
bool policy_is_for_streams(const struct policy *p);
/* Whether it applies to this mailbox if its pattern matches. */
bool policy_aims_at(const struct policy *p, const char *mailbox, const struct mailbox_settings *s);
bool policy_aims_at_exchanges(const struct policy *p);

/* d->own for people: with the ack timeout that the mailbox would have without policies. */
struct mailbox_settings settings_own_shown(const struct declaration *d);
/* The settings in force for a mailbox with these policies (NULL: none of that layer). They are valid if
 * d->own is. Sets d->policies, and clears d->lowest_counts unless it shortens the retention.
 * docs/policies.md has the rules. */
void settings_in_force(const struct policy *const policies[POLICY_LAYERS], const char *mailbox,
                       struct declaration *d, struct mailbox_settings *out);
/* Returns the size to which an operator policy limits streams; 0 if it gives no size, or `p` is NULL. */
uint64_t policy_stream_cap(const struct policy *p);
/* Returns the setting forwards_refused, given all others that are in force. */
bool settings_ask_to_forward_refused(const struct policy *const policies[POLICY_LAYERS],
                                     const struct declaration *d, const struct mailbox_settings *in_force);
/* Returns what the mailbox does at its limit. Without one, returns what it would do at a policy's limit. */
enum overflow settings_acting_overflow(const struct declaration *d, const struct mailbox_settings *in_force);
/* Returns the settings (enum settings_field) that the policies of both layers decide. */
uint32_t settings_from_policies(const struct declaration *d);
/* The part of declaration_choices that d->own cannot tell. */
uint32_t settings_chosen_defaults(const struct declaration *d);

#endif
