// SPDX-License-Identifier: Apache-2.0
/* Makes the state of session/ from a client's options, and takes a proxy's further choices. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/session/session_private.h"

enum { OVERDUE_PART = 12 }; /* of the heartbeat timeout: by so much, a borrowed loop may delay a heartbeat */

static int take_heartbeat_timeout(mr_client *c, int64_t ms, mr_error *error) {
    if (ms && (ms < MR_HEARTBEAT_TIMEOUT_MS_MIN || ms > MR_HEARTBEAT_TIMEOUT_MS_MAX))
        return error_set(error, MR_EINVALID, "heartbeat_timeout_ms is %lld, expected 0, or %d to %d",
                         (long long)ms, MR_HEARTBEAT_TIMEOUT_MS_MIN, MR_HEARTBEAT_TIMEOUT_MS_MAX);
    c->sessions->heartbeat_timeout = ms * USEC_MS;
    turns_stand_in_after(c, c->sessions->heartbeat_timeout / OVERDUE_PART);
    return MR_OK;
}

int client_sessions_new(mr_client *c, const mr_client_options *o, mr_error *error) {
    c->sessions = xcalloc(1, sizeof *c->sessions);
    snprintf(c->sessions->trouble, sizeof c->sessions->trouble, "not connected yet");
    c->sessions->sites.any = o->flags & MR_CLIENT_ANY_SITE;
    if (take_heartbeat_timeout(c, o->heartbeat_timeout_ms, error) != MR_OK)
        return MR_EINVALID;
    if (o->site && name_check("site", o->site, error) != MR_OK)
        return MR_EINVALID;
    name_copy(c->sessions->sites.wanted, o->site ? o->site : "");
    const char *servers = o->servers ? o->servers : getenv("MAILROOM_SERVER");
    char *named = NULL;
    int code = credentials_open(c, o->credentials, o->credentials_text, &named, error);
    if (code != MR_OK)
        return code;
    if (!servers || !*servers)
        servers = named ? named : "127.0.0.1";
    code = connector_init(&c->sessions->connector, servers, error);
    free(named);
    return code;
}

void client_sessions_free(mr_client *c) {
    if (!c->sessions)
        return;
    connector_free(&c->sessions->connector);
    credentials_free(&c->sessions->credentials);
    free(c->sessions);
}

void session_stay_home(mr_client *c) {
    c->sessions->connector.stays_home = true;
}

void session_prefer_gateway(mr_client *c, unsigned number) {
    c->sessions->connector.seat = number + 1;
    client_wake(c, 0);
}

void session_extend_first_login(mr_client *c, usec_t longer) {
    c->sessions->verdict_usec = longer;
}
