// SPDX-License-Identifier: Apache-2.0
/*
 * The client's temporary mailboxes for replies: one that is stored, and one with durability none. The first
 * request that needs one creates it.
 *
 * The mailbox in memory is a spare: the stored one can take any reply. So a client that has the stored one
 * never waits for the other, and the cluster refuses the spare where it would use up a quota. If a
 * later quota has no room for the stored mailbox, the cluster gives it the spare's place.
 */
#include "base/minmax.h"
#include "client/lib/reply/reply_private.h"
#include "client/lib/session/session.h"
#include "wire/settings_message.h"

#define REFUSAL_PAUSE_USEC (10 * USEC_S) /* before the mailbox in memory is asked for again */

enum { REPLIES_CREDIT = 1024 };

static void refuse(struct reply_mailbox *box, int code, const char *text) {
    box->state = REPLIES_NONE;
    box->refused_at = clock_now();
    error_set(&box->refusal, code, "%s", text);
}

static void on_stored_created(mr_client *c, const struct waiter *result);
static void on_in_memory_created(mr_client *c, const struct waiter *result);

static void request_creation(mr_client *c, struct reply_mailbox *box) {
    Mr__Settings wire;
    Mr__MailboxCreate what = MR__MAILBOX_CREATE__INIT;
    settings_fill_message(&box->settings, &wire);
    what.name = box->name;
    what.settings = &wire;
    what.is_spare = box == &c->replies->in_memory;
    if (box->replaces_spare)
        what.replaces = c->replies->in_memory.name;
    box->state = REPLIES_CREATING;
    call_background(c, MR__REQUEST__WHAT_MAILBOX_CREATE, &what,
                    box == &c->replies->stored ? on_stored_created : on_in_memory_created);
}

static void on_created(mr_client *c, struct reply_mailbox *box, const mr_error *error) {
    bool unanswered = error->code == MR_ETIMEOUT || error->code == MR_EUNKNOWN;
    bool is_needed = c->replies->requests && !c->stopping;
    bool may_be_quota = error->code == MR_ELIMIT || error->code == MR_EFULL || error->code == MR_EINVALID;
    bool has_spare = c->replies->in_memory.state == REPLIES_OPEN;
    client_kick(c);                /* requests wait in the router */
    if (unanswered && is_needed) { /* requests have their own deadlines */
        request_creation(c, box);
    } else if (may_be_quota && is_needed && has_spare && !box->replaces_spare) {
        box->replaces_spare = true;
        request_creation(c, box);
    } else if (error->code) {
        refuse(box, unanswered ? MR_ETIMEOUT : error->code, error->text);
    } else if (c->stopping) {
        refuse(box, MR_ECANCELLED, TEXT_CLOSING);
    } else {
        box->state = REPLIES_OPEN;
        box->owner = temporary_attach(c, box->name, box->owner_id);
        box->consumer =
            reply_consumer_open(box->owner, REPLIES_CREDIT, box->consumer_id, box == &c->replies->in_memory);
    }
}

static void on_stored_created(mr_client *c, const struct waiter *result) {
    on_created(c, &c->replies->stored, &result->error);
}

static void on_in_memory_created(mr_client *c, const struct waiter *result) {
    on_created(c, &c->replies->in_memory, &result->error);
}

int reply_mailbox_name(mr_client *c, struct reply_mailbox *box, mr_error *error) {
    if (box->state != REPLIES_NONE)
        return MR_OK;
    settings_default(&box->settings);
    box->settings.durability = box == &c->replies->stored ? DURABILITY_WRITTEN : DURABILITY_NONE;
    if (temporary_draw(box->owner_id, &box->settings, box->name, error) != MR_OK ||
        consumer_draw_id(box->consumer_id, error) != MR_OK)
        return MR_EIO;
    route_name_tag(box->name, sizeof box->name, session_login_status(c).name);
    box->state = REPLIES_NAMED;
    return MR_OK;
}

static void create(mr_client *c, struct reply_mailbox *box) {
    mr_error error;
    if (box->state == REPLIES_CREATING)
        return;
    if (c->stopping) {
        refuse(box, MR_ECANCELLED, TEXT_CLOSING);
        return;
    }
    if (box->owner)
        reply_consumer_close(box->consumer, box->owner);
    box->owner = NULL;
    box->consumer = NULL;
    box->replaces_spare = false;
    if (reply_mailbox_name(c, box, &error) == MR_OK)
        request_creation(c, box);
    else
        refuse(box, error.code, error.text);
}

static bool refused_since(const struct reply_mailbox *box, usec_t time) {
    return box->refused_at && box->refused_at >= time;
}

static void create_if_missing(mr_client *c, struct reply_mailbox *box, usec_t unless_refused_since) {
    if (box->state != REPLIES_OPEN && !refused_since(box, unless_refused_since))
        create(c, box);
}

struct reply_mailbox *reply_mailbox_choose(mr_client *c, bool in_memory, usec_t since, mr_error *error) {
    struct reply_mailbox *spare = &c->replies->in_memory, *stored = &c->replies->stored;
    if (in_memory)
        create_if_missing(c, spare, MIN(since, clock_now() - REFUSAL_PAUSE_USEC));
    if (in_memory && spare->state == REPLIES_OPEN)
        return spare;
    if (stored->state == REPLIES_OPEN)
        return stored;
    if (in_memory && spare->state == REPLIES_CREATING)
        return NULL;
    create_if_missing(c, stored, since);
    if (refused_since(stored, since))
        *error = stored->refusal;
    return NULL;
}

struct reply_mailbox *reply_mailbox_ended(mr_client *c, const mr_consumer *k, const mr_error *why) {
    struct reply_mailbox *box =
        k == c->replies->stored.consumer ? &c->replies->stored : &c->replies->in_memory;
    box->state = REPLIES_NONE;
    if (why->code != MR_ENOTFOUND) /* a new mailbox would end for the same reason */
        refuse(box, why->code, why->text);
    client_kick(c);
    return box;
}
