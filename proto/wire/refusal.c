// SPDX-License-Identifier: Apache-2.0
#include "wire/refusal.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"

const char *refusal_host(const struct link *link, char out[LINK_PEER_BYTES]) {
    const char *peer = link_peer(link), *colon = strrchr(peer, ':');
    snprintf(out, LINK_PEER_BYTES, "%.*s", colon ? (int)(colon - peer) : LINK_PEER_BYTES - 1, peer);
    return out;
}

bool refusal_report(const struct link *link, const struct link_end *end) {
    char host[LINK_PEER_BYTES];
    if (end->cause == LINK_END_PROTOCOL || end->cause == LINK_END_UNTRUSTED)
        log_event(LOG_WARN, EVENT_CONNECTION_REFUSED, refusal_host(link, host),
                  "refused the connection from %s: %s", link_peer(link), end->text);
    else if (end->cause == LINK_END_OVERFLOW)
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, refusal_host(link, host),
                  "closed the connection from %s: %s", link_peer(link), end->text);
    else
        return false;
    return true;
}

void refusal_report_node(const struct link *link, const struct link_end *end) {
    if (end->cause == LINK_END_TIMEOUT)
        log_info("closed the connection from %s: %s", link_peer(link), end->text);
    else
        refusal_report(link, end);
}

void refusal_report_dial(const char *url, const struct link_end *end, bool was_up) {
    if (end->cause == LINK_END_UNTRUSTED || (end->cause == LINK_END_PROTOCOL && !was_up))
        log_event(LOG_WARN, EVENT_CONNECTION_REFUSED, url, "no connection with %s: %s", url, end->text);
    else if (was_up && (end->cause == LINK_END_TIMEOUT || end->cause == LINK_END_OVERFLOW))
        log_info("closed the connection to %s: %s", url, end->text);
}

void refusal_report_accept(void *ctx, const char *url, const char *why) {
    log_event(LOG_WARN, EVENT_LIMIT_REACHED, url, "cannot accept connections on %s: %s; see 'ulimit -Hn'", url,
              why);
}
