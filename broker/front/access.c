// SPDX-License-Identifier: Apache-2.0
#include "front/access.h"

#include "client/lib/admin/admin.h"
#include "client/lib/proxy/proxy.h"
#include "model/aside.h"

enum { RESOLVE_MS = 1000 };

struct access access_of(mr_client *client) {
    bool logs_in;
    const struct user *u = proxy_user_lock(client, &logs_in);
    struct access a = {0};
    if (u)
        a = (struct access){.rights = u->digest,
                            .of_node = proxy_user_is_of_node(client),
                            .imported = u->tags & USER_IMPORTED,
                            .stored = proxy_user_is_stored(client)};
    proxy_user_unlock(client);
    return a;
}

/* A node's administrator may have the name of a user, so it gets the tag of a name that is not valid. */
void access_tag_name(mr_client *client, const char *user, char *name, size_t size) {
    route_name_tag(name, size, access_of(client).of_node ? "(node)" : user);
}

static enum user_answer decide(mr_client *client, enum user_action action, struct user_object object) {
    bool logs_in;
    const struct user *u = proxy_user_lock(client, &logs_in);
    enum user_answer answer = user_allows(u || logs_in ? u : user_unrestricted, action, object);
    proxy_user_unlock(client);
    return answer;
}

/* The gateway is asked whether a mailbox is an aside only if the answer depends on that. */
enum user_answer access_on(mr_client *client, enum user_action action, struct user_object object) {
    enum user_answer answer = decide(client, action, object);
    char source[ROUTE_NAME_BYTES];
    const mr_resolved *found;
    if (object.kind != OBJECT_MAILBOX || object.aside || !aside_source(object.stored, source))
        return answer;
    object.aside = true;
    enum user_answer as_aside = decide(client, action, object);
    if (as_aside == answer)
        return answer;
    if (mr_mailbox_resolve(client, object.stored, RESOLVE_MS, &found, NULL) != MR_OK)
        return ANSWER_NO;
    bool is_aside = found->settings && internal_in_force(found->declared).aside;
    mr_info_free(found);
    return is_aside ? as_aside : answer;
}

bool access_allows(mr_client *client, enum user_action action, const char *prefix) {
    return access_on(client, action, (struct user_object){OBJECT_HOST, prefix}) == ANSWER_YES;
}

bool access_sees(mr_client *client, const char *mailbox) {
    return access_on(client, MAY_SEE, (struct user_object){OBJECT_MAILBOX, mailbox}) == ANSWER_YES;
}

enum user_answer access_on_name(mr_client *client, enum user_action action, const char *prefix,
                                const char *declared_name) {
    return access_on(client, action, (struct user_object){OBJECT_DECLARED, prefix, declared_name});
}

bool access_somewhere(mr_client *client, enum user_action action, const char *prefix) {
    bool logs_in;
    const struct user *u = proxy_user_lock(client, &logs_in);
    bool may = u ? user_may_somewhere(u, action, prefix) : !logs_in;
    proxy_user_unlock(client);
    return may;
}
