// SPDX-License-Identifier: Apache-2.0
/*
 * The price of changes, before they are made: which settings in force they alter in which mailboxes, and how
 * many stored messages that removes. The settings are derived as the cluster derives them; the leaders count
 * the messages. The calls block, and change nothing in the cluster.
 */
#ifndef MAILROOM_DEFINITIONS_PRICE_H
#define MAILROOM_DEFINITIONS_PRICE_H

#include <jansson.h>

#include "client/lib/admin/admin.h"

struct exchanges;
struct change_plan;
struct change_plan_mailbox;
struct price;

enum price_limit {
    PRICE_ANY,
    PRICE_KEEPS_MESSAGES, /* none goes now or within REMOVAL_SOON_MS, or is put at risk */
    PRICE_KEEPS_LIVES     /* none goes sooner than before */
};

enum change_kind { CHANGE_POLICY_SET, CHANGE_POLICY_DELETE, CHANGE_MAILBOX_UPDATE, CHANGE_VHOST_DELETE };

struct change {
    enum change_kind kind;
    struct policy policy;            /* as for internal_policy_set */
    bool more_follow;                /* likewise */
    const char *name;                /* of the mailbox or virtual host */
    struct settings_request request; /* of the update */
    bool is_new_policy;              /* for the order within a document */
};

struct price *price_new(mr_client *client);
void price_free(struct price *p); /* p may be NULL */

/* Adds a change after the earlier ones. False: it is not added, because of an error or the limit. */
bool price_add(struct price *p, const struct change *c, enum price_limit limit, mr_error *error);
/* After the limit has refused a change: "in mailbox orders, it would remove 490 stored messages". */
const char *price_refusal(const struct price *p);
/* Notes a mailbox that will be created, for price_settings and its cautions. */
void price_create(struct price *p, const struct mailbox_creation *creation);
/* The exchanges and bindings that will exist beside the cluster's; NULL: none. The caller keeps the table. */
void price_plan_exchanges(struct price *p, const struct exchanges *table);
/* Counts again. True: the losses have grown by more than a tenth. */
bool price_has_risen(struct price *p);
/* The settings in force after all changes. */
bool price_settings(struct price *p, const char *mailbox, struct mailbox_settings *out, mr_error *error);
/* The mailboxes and policies after all changes. */
struct change_plan *price_plan(struct price *p);
/* True: between two changes, the stream would lose messages that its final retention keeps. */
bool price_is_transient(struct price *p, const struct change_plan_mailbox *stream, mr_error *error);

bool price_concerns_messages(const struct price *p); /* some go, may go, or go sooner */
/* A new value; docs/reference/definitions.md has the fields. */
json_t *price_json(const struct price *p);

#define PRICE_NOT_CONFIRMED "not confirmed: to lose these messages, add --yes"

/* For a mailbox of price_json: "would remove 95 stored messages"; "": it loses none. */
const char *price_text(const json_t *mailbox, bool made, char out[PRICE_TEXT_BYTES]);

int change_make(mr_client *client, const struct change *c, mr_error *error);

#endif
