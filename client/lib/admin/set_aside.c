// SPDX-License-Identifier: Apache-2.0
/* Sets one message aside. The library creates the target with the caller's rights; the leader moves the
 * message. */
#include <string.h>

#include "client/lib/admin/admin_private.h"
#include "model/queue_names.h"

struct aside {
    mr_client *client;
    int64_t timeout_ms;
    Mr__MailboxSetAside what;
    char target[NAME_BYTES_MAX + 1];
    mr_error error;
};

/* So that a mistyped number leaves no empty mailbox behind. */
static int check_message(struct aside *a) {
    Mr__MailboxSetAside asked = a->what;
    asked.only_checks = true;
    return call_run(a->client, MR__REQUEST__WHAT_MAILBOX_SET_ASIDE, &asked, a->timeout_ms, NULL, &a->error);
}

static int find_or_create_target(struct aside *a, const mr_mailbox_info *from) {
    char queue[ROUTE_NAME_BYTES], address[ROUTE_ADDRESS_BYTES];
    const mr_resolved *r;
    route_aside(from->name, from->settings->declared_name, queue, address);
    if (mr_mailbox_resolve(a->client, address, a->timeout_ms, &r, &a->error) != MR_OK)
        return a->error.code;
    bool exists = r->settings;
    name_copy(a->target, r->mailbox);
    mr_info_free(r);
    if (exists || check_message(a) != MR_OK)
        return a->error.code;
    mr_settings settings;
    mr_settings_init(&settings);
    if (strcmp(queue, a->target) != 0)
        memcpy(settings.declared_name, queue, strlen(queue) + 1);
    int code = mr_mailbox_create(a->client, a->target, &settings, a->timeout_ms, &a->error);
    if (code == MR_OK) /* only a chosen overflow goes before that of a policy */
        code =
            mr_mailbox_update(a->client, a->target, MR_UPDATE_OVERFLOW, &settings, a->timeout_ms, &a->error);
    return code == MR_EEXISTS ? MR_OK : code;
}

/* The setting by which the target would lose a message that its mailbox keeps; NULL: none. */
static const char *danger_of(const mr_settings *from, const mr_settings *to) {
    if (to->ttl_zero || (to->ttl_ms && (!from->ttl_ms || to->ttl_ms < from->ttl_ms)))
        return "ttl";
    if (to->expires_ms)
        return "expires";
    if (to->auto_delete || to->owner[0])
        return "auto-delete";
    if (to->durability == MR_NONE && from->durability != MR_NONE)
        return "durability";
    bool is_limited = to->max_messages || to->max_bytes || to->limit_zero;
    return is_limited && to->overflow != MR_OVERFLOW_REJECT ? "overflow" : NULL;
}

static int check_target(struct aside *a, const mr_mailbox_info *from) {
    const mr_mailbox_info *to;
    if (mr_mailbox_show(a->client, a->target, a->timeout_ms, &to, &a->error) != MR_OK)
        return a->error.code;
    const char *danger = danger_of(from->settings, to->settings);
    mr_info_free(to);
    if (!danger)
        return MR_OK;
    return error_set(
        &a->error, MR_EINVALID,
        "mailbox '%.80s' could lose the message by its setting %s: change that, or exempt the mailbox "
        "from its policy by an empty one of a higher priority",
        a->target, danger);
}

int mr_mailbox_set_aside(mr_client *client, const char *mailbox, const char *subscription, uint32_t partition,
                         uint64_t offset, int64_t timeout_ms, char target[MR_NAME_BYTES_MAX + 1],
                         mr_error *error) {
    struct aside a = {client, timeout_ms, MR__MAILBOX_SET_ASIDE__INIT};
    const mr_mailbox_info *from = NULL;
    a.what.name = (char *)mailbox;
    a.what.subscription = (char *)(subscription ? subscription : "default");
    a.what.partition = partition;
    a.what.offset = offset;
    int code = name_check("subscription", a.what.subscription, &a.error);
    if (code == MR_OK)
        code = mr_mailbox_show(client, mailbox, timeout_ms, &from, &a.error);
    if (code == MR_OK)
        code = find_or_create_target(&a, from);
    if (code == MR_OK)
        code = check_target(&a, from);
    if (code == MR_OK)
        code = call_run(client, MR__REQUEST__WHAT_MAILBOX_SET_ASIDE, &a.what, timeout_ms, NULL, &a.error);
    mr_info_free(from);
    if (target)
        name_copy(target, a.target);
    if (error)
        *error = code == MR_OK ? (mr_error){0} : a.error;
    return code;
}
