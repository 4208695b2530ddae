// SPDX-License-Identifier: Apache-2.0
#include "front/access.h"

#include "client/lib/proxy.h"
#include "model/permissions.h"

static bool may_do_all(const struct user *u) {
    return u->admin && !(u->tags & USER_IMPORTED);
}

struct access access_of(mr_client *client, const char *prefix) {
    bool logs_in;
    const struct user *u = proxy_user_lock(client, &logs_in);
    struct access a = {!logs_in, !logs_in, true, !logs_in};
    if (u) {
        a = (struct access){.admin = u->admin,
                            .observe = u->admin || u->observe,
                            .impersonate = u->tags & USER_IMPERSONATE,
                            .imported = u->tags & USER_IMPORTED,
                            .local = u->tags & USER_LOCAL,
                            .confined = user_is_confined(u),
                            .stored = proxy_user_is_stored(client)};
        a.management = a.observe || !a.imported || u->tags & USER_MANAGEMENT;
        a.enters =
            (a.observe && !a.imported) || permission_find(u, prefix) || permission_rules_reach(u, prefix);
    }
    proxy_user_unlock(client);
    return a;
}

enum expression_result access_permits(mr_client *client, const char *prefix, unsigned permits,
                                      const char *declared_name) {
    bool logs_in;
    const struct user *u = proxy_user_lock(client, &logs_in);
    bool permitted = !u || !(u->permissions_count || u->tags & USER_IMPORTED) || may_do_all(u) ||
                     permission_rules_reach(u, prefix);
    enum expression_result result =
        permitted ? EXPRESSION_YES : permission_match(permission_find(u, prefix), permits, declared_name);
    proxy_user_unlock(client);
    return result;
}
