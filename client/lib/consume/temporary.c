// SPDX-License-Identifier: Apache-2.0
/*
 * Temporary mailboxes. The owner is a consumer without credit whose id is in the mailbox's settings. It
 * reconnects like any consumer; if it stays away, the cluster deletes the mailbox.
 */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/consume/consume_private.h"

#define NAME_PREFIX "amq.gen."

int temporary_draw(uint8_t id[16], struct mailbox_settings *settings, char name[NAME_BYTES_MAX + 1],
                   mr_error *error) {
    uint8_t random[16]; /* the name is public, the id is not */
    if (consumer_draw_id(id, error) != MR_OK || consumer_draw_id(random, error) != MR_OK)
        return MR_EIO;
    sodium_bin2hex(settings->owner, sizeof settings->owner, id, sizeof random);
    name_copy(name, NAME_PREFIX);
    sodium_bin2hex(name + strlen(NAME_PREFIX), 2 * sizeof random + 1, random, sizeof random);
    return MR_OK;
}

mr_temporary *temporary_attach(mr_client *c, const char *mailbox, const uint8_t id[16]) {
    mr_consumer *k = consumer_new(c, mailbox, &(mr_consumer_options){.credit = MR_CREDIT_NONE}, id);
    k->role = ROLE_OWNER;
    k->has_owner = true;
    memcpy(k->owner, id, sizeof k->owner);
    return (mr_temporary *)k;
}

int temporary_wait_open(mr_temporary *t, usec_t deadline, mr_error *error) {
    return consumer_wait_open(&t->consumer, deadline, error);
}

void temporary_when_open(mr_temporary *t, struct callback *b) {
    t->consumer.opening = b;
    consumer_tick_by(&t->consumer, b->until);
}

const uint8_t *temporary_owner_id(const mr_client *c, const char *mailbox) {
    for (const mr_consumer *k = c->consuming->consumers; k; k = k->hh.next)
        if (k->role == ROLE_OWNER && k->state != CONSUMER_ENDED && strcmp(k->mailbox, mailbox) == 0)
            return k->id;
    return NULL;
}

/* With the id, so that a later mailbox of this name stays. */
static Mr__MailboxName deletion_of(const mr_consumer *owner) {
    Mr__MailboxName what = MR__MAILBOX_NAME__INIT;
    what.name = owner->mailbox;
    what.id = owner->mailbox_id;
    return what;
}

void temporary_delete(const mr_consumer *owner) {
    Mr__MailboxName what = deletion_of(owner);
    /* If many close at once, their leaders report it soon enough. */
    if (what.id && calls_count(owner->client) < CLIENT_CALLS_MAX / 8)
        call_background(owner->client, MR__REQUEST__WHAT_MAILBOX_DELETE, &what, NULL);
}

const char *mr_temporary_name(const mr_temporary *temporary) {
    return temporary->consumer.mailbox;
}

int mr_temporary_error(mr_temporary *temporary, mr_error *error) {
    return mr_consumer_error(temporary ? &temporary->consumer : NULL, error);
}

int mr_temporary_close(mr_temporary *temporary, int64_t timeout_ms, mr_error *error) {
    error_clear(error);
    if (!temporary)
        return MR_OK;
    mr_consumer *k = &temporary->consumer;
    int code = client_check(k->client, error);
    if (code == MR_OK && timeout_ms && mr_consumer_error(k, NULL) == MR_OK) {
        client_lock(k->client);
        Mr__MailboxName what = deletion_of(k);
        k->stopped = true; /* its end is no news */
        client_unlock(k->client);
        code = call_run(k->client, MR__REQUEST__WHAT_MAILBOX_DELETE, &what, timeout_ms, NULL, error);
    }
    mr_consumer_close_async(k);
    if (code == MR_ENOTFOUND)
        error_clear(error);
    return code == MR_ENOTFOUND ? MR_OK : code;
}
