// SPDX-License-Identifier: Apache-2.0
/*
 * Temporary mailboxes. The owner is a consumer without credit whose id is in the mailbox's settings. It
 * reconnects like any consumer; if it stays away, the cluster deletes the mailbox.
 */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "model/queue_names.h"
#include "wire/settings_message.h"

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

const mr_consumer *temporary_owner(const mr_client *c, const char *mailbox) {
    for (const mr_consumer *k = c->consumers; k; k = k->hh.next)
        if (k->role == ROLE_OWNER && k->state != CONSUMER_ENDED && strcmp(k->mailbox, mailbox) == 0)
            return k;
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
    if (what.id && HASH_COUNT(owner->client->calls) < CLIENT_CALLS_MAX / 8)
        call_background(owner->client, MR__REQUEST__WHAT_MAILBOX_DELETE, &what, NULL);
}

struct creation { /* of a temporary mailbox */
    char name[NAME_BYTES_MAX + 1];
    uint8_t id[16];
    struct mailbox_settings settings;
    Mr__Settings wire;
    Mr__MailboxCreate request;
    struct callback callback; /* of mr_temporary_open_async */
};

static int creation_prepare(mr_client *c, const char *name, const struct mailbox_settings *settings,
                            struct creation *out, mr_error *error) {
    struct err_detail detail;
    int code = MR_OK;
    if (settings) {
        out->settings = settings_to_send(settings);
    } else {
        settings_default(&out->settings);
        out->settings.durability = DURABILITY_WRITTEN;
    }
    if (out->settings.no_default)
        code = error_set(error, MR_EINVALID, "a temporary mailbox needs the subscription 'default'");
    if (code == MR_OK && name)
        code = name_check("mailbox", name, error);
    if (code == MR_OK)
        code = temporary_draw(out->id, &out->settings, out->name, error);
    if (code != MR_OK)
        return code;
    if (settings_check_values(&out->settings, &detail) != ERR_OK)
        return error_set(error, MR_EINVALID, "%s", detail.text);
    client_lock(c);
    route_name_tag(out->name, sizeof out->name, c->credentials.user);
    client_unlock(c);
    if (name)
        name_copy(out->name, name);
    settings_fill_message(&out->settings, &out->wire);
    mr__mailbox_create__init(&out->request);
    out->request.name = out->name;
    out->request.settings = &out->wire;
    return MR_OK;
}

int temporary_open(mr_client *client, const char *name, const struct mailbox_settings *settings,
                   const char *arguments, int64_t timeout_ms, mr_temporary **temporary, mr_error *error) {
    struct creation creation;
    usec_t deadline;
    *temporary = NULL;
    int code = client_wait_start(client, timeout_ms, &deadline, error);
    if (code == MR_OK)
        code = creation_prepare(client, name, settings, &creation, error);
    creation.request.arguments = (char *)arguments;
    if (code == MR_OK)
        code = call_run(client, MR__REQUEST__WHAT_MAILBOX_CREATE, &creation.request, timeout_ms, NULL, error);
    if (code != MR_OK)
        return code;
    client_lock(client);
    mr_temporary *opened = temporary_attach(client, creation.name, creation.id);
    code = consumer_wait_open(&opened->consumer, deadline, error);
    client_unlock(client);
    if (code == MR_OK)
        *temporary = opened;
    else
        mr_consumer_close_async(&opened->consumer);
    return code;
}

int mr_temporary_open(mr_client *client, const char *name, const mr_settings *settings, int64_t timeout_ms,
                      mr_temporary **temporary, mr_error *error) {
    if (!temporary)
        return argument_check(temporary, "temporary", error);
    return mr_mailbox_declare(client, name, settings, "", timeout_ms, temporary, error);
}

static void on_created(mr_client *c, const struct waiter *result) {
    struct creation *creation = result->ctx;
    struct callback *b = callback_copy(&creation->callback);
    b->error = result->error;
    if (!b->error.code && c->stopping)
        error_set(&b->error, MR_ECANCELLED, TEXT_CLOSING);
    if (b->error.code) {
        callback_push(c, b);
    } else {
        mr_consumer *owner = &temporary_attach(c, creation->name, creation->id)->consumer;
        owner->opening = b;
        consumer_wake(owner, b->until);
    }
    free(creation);
}

int mr_temporary_open_async(mr_client *client, const char *name, const mr_settings *settings,
                            int64_t timeout_ms, mr_owned owned, void *ctx, mr_error *error) {
    struct mailbox_settings s;
    struct creation *creation = xmalloc(sizeof *creation);
    creation->callback = (struct callback){.owned = owned, .ctx = ctx};
    int code = client_async_start(client, timeout_ms, &creation->callback, error);
    if (code == MR_OK)
        code = settings_take(settings, NULL, &s, error);
    if (code == MR_OK)
        code = creation_prepare(client, name, settings ? &s : NULL, creation, error);
    if (code == MR_OK)
        code = call_async(client, MR__REQUEST__WHAT_MAILBOX_CREATE, &creation->request,
                          creation->callback.until, on_created, creation, error);
    if (code != MR_OK)
        free(creation);
    return code;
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
