// SPDX-License-Identifier: Apache-2.0
/*
 * Exports the definitions of a cluster as a document, and applies a document to a cluster. The calls block.
 * They use only the public library, and never print or exit, so a server can make them too.
 */
#ifndef MAILROOM_DEFINITIONS_DEFINITIONS_H
#define MAILROOM_DEFINITIONS_DEFINITIONS_H

#include "client/definitions/document.h"
#include "client/definitions/price.h"
#include "client/include/mailroom.h"
#include "model/exchanges.h"
#include "model/users.h"

/* For a restore, which goes on beside mailboxes and exchanges that were made anew. */
struct restoring {
    /* True: `keeps` leaves out these settings, which have no room for the restored messages. */
    bool (*too_tight)(void *arg, const char *mailbox, const struct mailbox_settings *settings);
    void *arg;
    json_t *conflicts;  /* gets as keys the mailboxes that exist with other fixed settings */
    json_t *revived;    /* gets, by existing mailbox, a list of the subscriptions that it lacked */
    json_t *kept_users; /* gets a text for each user that is not restored */
};

/* The record of the users' entries (applied.c). */
struct applied {
    uint8_t salt[16];
    json_t *lines; /* as keys. With the line "all", every part counts as applied */
    json_t *next;  /* gets the lines for this document as values */
};

struct definitions_options {
    const struct applied *applied;     /* may be NULL */
    const struct restoring *restoring; /* may be NULL */
    const char *vhost;                 /* for the entries of a RabbitMQ file that name none; may be NULL */
    bool only_vhost;                   /* an entry outside `vhost` is an error */
    bool logged_in;                    /* false: the cluster has no users */
    const char *user;  /* who is logged in; may be NULL. A RabbitMQ file changes this user last */
    bool exact;        /* a user or policy of RabbitMQ that cannot be carried over is an error */
    bool revives_none; /* an exported login is an error if its user may have been deleted here */
    bool dry_run;
    /* If not NULL, a policy of RabbitMQ gets these fields and settings in place of its earlier own ones. */
    const struct policy *policy_settings;
    enum price_limit keeps;     /* changes with a higher price are left out */
    bool keeps_declared;        /* a RabbitMQ file leaves existing queues and exchanges alone */
    const char *keeps_password; /* of the user with this name, if that user exists; may be NULL */
    bool (*agrees)(void *arg, struct price *price); /* before the first change; NULL: always */
    void (*on_change)(void *arg, const char *text); /* after each change, in the file's order; may be NULL */
    void *arg;
};

struct definitions_result {
    /* Lists of texts */
    json_t *changes; /* that were made, or that a dry run would make */
    json_t *altered; /* of these, the changes to what exists */
    json_t *warnings;
    json_t *skipped;  /* what a file from RabbitMQ has and mailroom has not */
    json_t *errors;   /* with their places in the document */
    json_t *left_out; /* because of `keeps` or `keeps_declared` */
    struct price *price;
    const mr_mailbox_list *exported; /* the list from which an export was made */
    mr_error error;                  /* of the request that failed, or else the first error in the document */
    bool began;                      /* false: the cluster is unchanged, also after an error */
    size_t users_in_file;
};

/* Both calls fill *result; free it in any case. After an error, the export is partial or NULL. */
json_t *definitions_export(mr_client *client, const struct definitions_options *options,
                           struct definitions_result *result);
/* d: after document_parse, even if that has failed. Returns result->error.code. */
int definitions_apply(mr_client *client, struct document *d, const struct definitions_options *options,
                      struct definitions_result *result);
void definitions_result_free(struct definitions_result *result);

/* ---- in RabbitMQ's terms ---- */

/* A RabbitMQ file with this key comes from the management API. It leaves alone the passwords of existing
 * users, and the settings of existing users, policies and queues that RabbitMQ lacks. */
#define DEFINITIONS_OF_API "mailroom_version"
/* In such a file, this key marks a queue whose arguments only stand for the settings of an operator. */
#define DEFINITIONS_UNDECLARED "mailroom_undeclared"
/* In such a file, this key has a user's public keys, rules and flags. They count only for a new user. */
#define DEFINITIONS_LOGIN "mailroom_login"

extern const char *const user_limit_keys[]; /* by enum user_limit_kind */
/* The tags for these rights, as a list. names: as mr_user_tag_names. */
json_t *rabbitmq_tags(bool admin, bool observe, uint64_t flags, const char *names);
json_t *rabbitmq_user_export(const struct user *u);
json_t *rabbitmq_policy_export(const struct policy *p);
/* Returns a queue's "mailroom_settings": those that its exported arguments do not give. NULL: none. */
json_t *rabbitmq_queue_settings(const char *mailbox, const mr_declared *declared, json_t *arguments);

#endif
