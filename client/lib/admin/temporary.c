// SPDX-License-Identifier: Apache-2.0
/* Creates temporary mailboxes. consume/temporary.c then keeps them alive. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/consume/consume.h"
#include "model/queue_names.h"
#include "wire/settings_message.h"

struct creation { /* of a temporary mailbox */
    char name[NAME_BYTES_MAX + 1];
    uint8_t id[16];
    struct mailbox_settings settings;
    Mr__Settings wire;
    Mr__MailboxCreate request;
    struct callback callback; /* of mr_temporary_open_async */
};

static int creation_prepare(mr_client *c, const char *name, const struct settings_request *settings,
                            struct creation *out, mr_error *error) {
    struct err_detail detail;
    int code = MR_OK;
    if (settings) {
        out->settings = settings_to_send(&settings->values);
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
    route_name_tag(out->name, sizeof out->name, session_login_status(c).name);
    client_unlock(c);
    if (name)
        name_copy(out->name, name);
    settings_fill_message(&out->settings, &out->wire);
    mr__mailbox_create__init(&out->request);
    out->request.name = out->name;
    out->request.settings = &out->wire;
    out->request.named = settings ? settings->named & SETTING_BIT(ack_timeout) : 0;
    if (session_node) {
        out->request.owner_node = (char *)session_node;
        out->request.owner_run = session_token;
    }
    return MR_OK;
}

int temporary_open(mr_client *client, const char *name, const struct settings_request *settings,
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
    code = temporary_wait_open(opened, deadline, error);
    client_unlock(client);
    if (code == MR_OK)
        *temporary = opened;
    else
        mr_temporary_close(opened, 0, NULL);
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
    if (b->error.code)
        callback_push(c, b);
    else
        temporary_when_open(temporary_attach(c, creation->name, creation->id), b);
    free(creation);
}

int mr_temporary_open_async(mr_client *client, const char *name, const mr_settings *settings,
                            int64_t timeout_ms, mr_owned owned, void *ctx, mr_error *error) {
    struct settings_request s;
    struct creation *creation = xmalloc(sizeof *creation);
    creation->callback = (struct callback){.owned = owned, .ctx = ctx};
    int code = client_async_start(client, timeout_ms, &creation->callback, error);
    if (code == MR_OK)
        code = settings_take_request(settings, &s, error);
    if (code == MR_OK)
        code = creation_prepare(client, name, settings ? &s : NULL, creation, error);
    if (code == MR_OK)
        code = call_async(client, MR__REQUEST__WHAT_MAILBOX_CREATE, &creation->request,
                          creation->callback.until, on_created, creation, error);
    if (code != MR_OK)
        free(creation);
    return code;
}
