// SPDX-License-Identifier: Apache-2.0
/* Whether a session may publish to a mailbox, directly or through an exchange. */
#include <stdio.h>

#include "gateway/publish/private.h"
#include "gateway/routes/routes.h"

enum err rights_publish(const struct session *s, const char *exchange, const char *mailbox,
                        char text[ERR_DETAIL_BYTES]) {
    if (s->gateway->map.superseded) {
        if (text)
            snprintf(text, ERR_DETAIL_BYTES, TEXT_SUPERSEDED);
        return ERR_DENIED;
    }
    if (!exchange[0])
        return rights_on_mailbox(s, MAY_PUBLISH, mailbox, text) ? ERR_OK : rights_refusal(s);
    if (!rights_on_exchange(s, MAY_PUBLISH, exchange, text))
        return rights_refusal(s);
    const struct exchange *e = exchanges_find(routes_table(s->gateway), exchange);
    if (e && e->internal) {
        rights_deny(s, text, "publish to internal exchange '%s'", exchange);
        return ERR_DENIED;
    }
    bool bound = route_reaches(routes_table(s->gateway), exchange, mailbox);
    if (!bound && text)
        snprintf(text, ERR_DETAIL_BYTES, "the mailbox is not bound to exchange '%.100s'", exchange);
    return bound ? ERR_OK : map_lacks(&s->gateway->map);
}

/* The other subscriptions miss the messages, as if the user had acked them there. The right to consume from a
 * stream does not cover its subscriptions. */
enum err rights_direct(const struct session *s, const struct map_mailbox *box, char text[ERR_DETAIL_BYTES]) {
    enum user_action needed = box->settings.stream ? MAY_MANAGE : MAY_CONSUME;
    return rights_on_mailbox(s, needed, box->name, text) ? ERR_OK : rights_refusal(s);
}
