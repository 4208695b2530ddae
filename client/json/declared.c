// SPDX-License-Identifier: Apache-2.0
#include "client/json/declared.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "client/json/json.h"
#include "client/lib/admin/admin.h"
#include "model/vhosts.h"

/* ---- finding what a user has typed ---- */

void declared_prefix(const char *vhost, char out[ROUTE_PREFIX_BYTES]) {
    const struct vhost host = vhost_named(vhost ? vhost : "/");
    memcpy(out, host.prefix, ROUTE_PREFIX_BYTES);
}

bool declared_is_stored(const char *vhost, const char *typed) {
    return !vhost && name_valid(typed);
}

/* "vh.shop.orders" for the virtual host "shop". */
static bool has_own_prefix(const char *vhost, const char *typed) {
    return vhost && name_valid(typed) && route_prefix_size(typed) && declared_in_vhost(vhost, typed);
}

void declared_find_exchange(const char *vhost, const char *typed, char out[NAME_BYTES_MAX + 1]) {
    char prefix[ROUTE_PREFIX_BYTES];
    declared_prefix(vhost, prefix);
    if (declared_is_stored(vhost, typed) || has_own_prefix(vhost, typed))
        name_copy(out, typed);
    else
        route_exchange_name(prefix, typed, out);
}

__attribute__((format(printf, 3, 4))) static int fail(mr_error *error, int code, const char *format, ...) {
    *error = (mr_error){.code = code, .advice = MR_FATAL};
    TEXT_FORMAT(error->text, sizeof error->text, format);
    return code;
}

/* The usual case. Unlike mr_mailbox_resolve, it does not count as a use, which would put off `expires`. */
static int find_escaped(mr_client *client, const struct queue_names *names, int64_t timeout_ms,
                        struct found_mailbox *out, mr_error *error) {
    const mr_mailbox_info *info = NULL;
    int code = names->escaped[0] ? mr_mailbox_show(client, names->escaped, timeout_ms, &info, error) : MR_OK;
    const char *declared = info ? info->settings->declared_name : "";
    if (info && strcmp(route_queue_declared(info->name, declared), names->declared) == 0) {
        name_copy(out->name, info->name);
        strcpy(out->declared, declared);
    }
    mr_info_free(info);
    return code == MR_ENOTFOUND || code == MR_EDENIED ? MR_OK : code;
}

static bool lacks_vhost(mr_client *client, const char *vhost, int64_t timeout_ms) {
    const mr_vhost_list *list = NULL;
    int code = mr_vhosts(client, vhost, timeout_ms, &list, NULL);
    mr_info_free(list);
    return code == MR_ENOTFOUND;
}

int declared_find_mailbox(mr_client *client, const char *vhost, const char *typed, bool may_be_missing,
                          int64_t timeout_ms, struct found_mailbox *out, mr_error *error) {
    char prefix[ROUTE_PREFIX_BYTES], address[ROUTE_ADDRESS_BYTES];
    struct queue_names names;
    const mr_resolved *r;
    *out = (struct found_mailbox){0};
    vhost = vhost ? vhost : "/";
    declared_prefix(vhost, prefix);
    route_address(prefix, typed, address);
    if (strlen(typed) >= ROUTE_NAME_BYTES || !route_candidates(address, &names))
        return fail(error, MR_EINVALID, "the name of a queue has 1 to %d bytes", ROUTE_NAME_BYTES - 1);
    int code = find_escaped(client, &names, timeout_ms, out, error);
    if (code != MR_OK || out->name[0])
        return code;
    code = mr_mailbox_resolve(client, address, timeout_ms, &r, error);
    if (has_own_prefix(vhost, typed) && (code == MR_EDENIED || (code == MR_OK && !r->settings))) {
        mr_info_free(code == MR_OK ? r : NULL);
        name_copy(out->name, typed);
        return MR_OK;
    }
    if (code != MR_OK)
        return code;
    name_copy(out->name, r->mailbox);
    if (r->settings || strcmp(r->mailbox, typed) != 0)
        strcpy(out->declared, r->settings ? r->settings->declared_name : typed);
    if (r->subscription[0]) /* a command would act on all subscriptions */
        code =
            fail(error, MR_EINVALID,
                 "this name stands for a subscription: use --subscription to read it, the dashboard to purge "
                 "it, or 'mailroom subscription delete %s %s'",
                 r->mailbox, r->subscription);
    else if (!declared_in_vhost(vhost, r->mailbox))
        code = fail(error, MR_EINVALID, "mailbox '%s' is not in virtual host '%.60s'", r->mailbox, vhost);
    else if (!r->settings && !may_be_missing)
        code = fail(error, MR_ENOTFOUND, "queue '%.110s' does not exist in virtual host '%.70s'%s", typed,
                    vhost, lacks_vhost(client, vhost, timeout_ms) ? ", which does not exist" : "");
    mr_info_free(r);
    return code;
}

/* ---- showing stored names ---- */

bool declared_in_vhost(const char *vhost, const char *stored) {
    char prefix[ROUTE_PREFIX_BYTES];
    if (!vhost)
        return true;
    declared_prefix(vhost, prefix);
    return route_prefix_size(stored) == strlen(prefix) && strncmp(stored, prefix, strlen(prefix)) == 0;
}

json_t *json_vhost(const char *stored) {
    char vhost[ROUTE_NAME_BYTES];
    route_vhost(stored, vhost);
    return json_name(vhost);
}

json_t *json_name_or_null(const char *name) {
    return name[0] ? json_name(name) : json_null();
}

json_t *json_exchange_name(const char *stored) {
    char name[ROUTE_NAME_BYTES];
    route_exchange_declared(stored, name);
    return json_name(name);
}

void json_set_queue(json_t *object, const char *mailbox, const char *queue) {
    json_object_set_new(object, "vhost", json_vhost(mailbox));
    json_object_set_new(object, "queue", json_name_or_null(queue));
}

const char *declared_note(const char *kind, const char *stored, const char *name,
                          char out[DECLARED_NOTE_BYTES]) {
    char vhost[ROUTE_NAME_BYTES];
    route_vhost(stored, vhost);
    out[0] = 0;
    if (name[0] && strcmp(stored, name) != 0)
        snprintf(out, DECLARED_NOTE_BYTES, " (%s '%s' in virtual host '%s')", kind, name, vhost);
    else if (route_prefix_size(stored))
        snprintf(out, DECLARED_NOTE_BYTES, " (in virtual host '%s')", vhost);
    return out;
}

const char *declared_exchange_note(const char *stored, char out[DECLARED_NOTE_BYTES]) {
    char name[ROUTE_NAME_BYTES];
    route_exchange_declared(stored, name);
    return declared_note("exchange", stored, name, out);
}

static bool may_have_escape(const char *name) {
    while ((name = strchr(name, '_')))
        if (strspn(++name, "0123456789abcdef") >= 2)
            return true;
    return false;
}

const char *declared_queue(struct declared_names *names, const char *mailbox) {
    if (!may_have_escape(mailbox + route_prefix_size(mailbox)))
        return mailbox + route_prefix_size(mailbox);
    if (!names->fetched)
        mr_mailboxes(names->client, names->timeout_ms, &names->list, NULL);
    names->fetched = true;
    const mr_mailbox_info *found = internal_mailbox_in(names->list, mailbox);
    return found ? route_queue_declared(found->name, found->settings->declared_name) : "";
}

void declared_names_free(struct declared_names *names) {
    mr_info_free(names->list);
}
