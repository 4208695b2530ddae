// SPDX-License-Identifier: Apache-2.0
/*
 * Creates a mailbox if it is missing. One that exists changes only as settings/redeclare.h says. The lookup
 * comes first, so that a user without the right to manage can start too. Of several creations at once, the
 * cluster applies one.
 *
 * The lookup also carries the settings to the gateway, so the report of ignored ones costs no request.
 */
#include "client/lib/admin/admin_private.h"
#include "model/settings/mismatch.h"
#include "model/settings/redeclare.h"

enum { ATTEMPTS = 16 }; /* a third one is needed only if others keep creating and deleting the mailbox */

/* Fails if the program could not use the mailbox for what its settings ask. */
static int check_fit(const char *mailbox, const struct redeclaration *r, mr_error *error) {
    const struct setting *refused = redeclare_refusal(r);
    const char *name = refused ? refused->option + strlen("--") : NULL;
    if (refused && refused->role == ROLE_KIND)
        return error_set(error, MR_EEXISTS, "mailbox %s already exists, and is %s %s", mailbox,
                         setting_is_on(refused, &r->existing->own) ? "a" : "not a", name);
    if (r->existing->own.owner[0])
        return error_set(error, MR_EEXISTS, "mailbox %s already exists, and is temporary", mailbox);
    if (refused)
        return error_set(error, MR_EEXISTS,
                         "mailbox %s already exists without %s, which is fixed when a mailbox is created",
                         mailbox, name);
    return MR_OK;
}

static void notice_ignored(mr_client *c, const char *mailbox, const struct mailbox_settings *wanted,
                           uint64_t rows) {
    mr_error detail;
    error_set(&detail, MR_EEXISTS, "mailbox '%.128s' exists, so these settings are not in force: ", mailbox);
    char *end = detail.text + strlen(detail.text);
    if (!mismatch_describe(wanted, rows, end, sizeof detail.text - (size_t)(end - detail.text)))
        return;
    client_lock(c);
    if (notices_have_room(c))
        notice_push(c, MR_NOTICE_SETTINGS_IGNORED, &detail);
    client_unlock(c);
}

static int compare(mr_client *c, const mr_resolved *found, const struct settings_request *wanted,
                   usec_t deadline, mr_error *error) {
    const struct declaration existing = internal_declaration(found->declared);
    const struct redeclaration r = {BY_ENSURE, wanted, &existing};
    int code = check_fit(found->mailbox, &r, error);
    if (code != MR_OK)
        return code;
    uint64_t ignored = redeclare_rows(&r, REDECLARE_REPORT);
    uint64_t added = redeclare_rows(&r, REDECLARE_UPDATE);
    /* The target stays unnamed, so that a program which creates the mailbox without it still starts. */
    const struct settings_request update = {wanted->values, .cleared = settings_fields_of(added)};
    mr_error why;
    if (!info_response(found)->resolved->allows_target)
        code = MR_EDENIED;
    else if (added)
        code = internal_mailbox_update(c, found->mailbox, &update, left_ms(deadline), &why);
    if (code == MR_EDENIED || code == MR_EINVALID) /* the program can still use the mailbox */
        ignored |= added;
    else if (code != MR_OK)
        return error_set(error, code, "%s", why.text);
    notice_ignored(c, found->mailbox, &wanted->values, ignored);
    return MR_OK;
}

/* Returns MR_ENOTFOUND if the mailbox is missing. If `wanted` is NULL, any kind will do. */
static int look_up(mr_client *c, const char *mailbox, const struct settings_request *wanted, usec_t deadline,
                   mr_error *error) {
    const mr_resolved *found;
    int code = mailbox_resolve(c, mailbox, wanted, left_ms(deadline), &found, error);
    if (code != MR_OK)
        return code;
    if (!found->declared)
        code = error_set(error, MR_ENOTFOUND, "mailbox '%.200s' not found", mailbox);
    else if (wanted)
        code = compare(c, found, wanted, deadline, error);
    mr_info_free(found);
    return code;
}

int mailbox_ensure(mr_client *c, const char *mailbox, const struct settings_request *request,
                   int64_t timeout_ms, mr_error *error) {
    struct settings_request wanted;
    struct err_detail detail;
    usec_t deadline;
    int code = client_wait_start(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    if (request)
        wanted = *request;
    else
        request_init(&wanted);
    request_complete(&wanted);
    if (settings_check(&wanted.values, &detail) != ERR_OK)
        return error_from(error, &detail);
    const struct mailbox_creation creation = {mailbox, &wanted};
    for (int i = 0; i < ATTEMPTS; i++) {
        code = look_up(c, mailbox, request ? &wanted : NULL, deadline, error);
        if (code != MR_ENOTFOUND)
            return code;
        if (!name_valid(mailbox)) /* a queue address only finds a mailbox */
            return code;
        code = internal_mailbox_create(c, &creation, left_ms(deadline), error);
        if (code == MR_OK && wanted.named)
            guard_settings(c, mailbox, request_fields(&wanted), true, left_ms(deadline));
        if (code != MR_EEXISTS)
            return code;
    }
    return error_set(error, MR_EUNAVAILABLE, "other clients keep creating and deleting mailbox %s", mailbox);
}

int mr_mailbox_ensure(mr_client *c, const char *mailbox, const mr_settings *settings, int64_t timeout_ms,
                      mr_error *error) {
    struct settings_request wanted;
    int code = settings_take_request(settings, &wanted, error);
    if (code != MR_OK)
        return code;
    return mailbox_ensure(c, mailbox, settings ? &wanted : NULL, timeout_ms, error);
}
