// SPDX-License-Identifier: Apache-2.0
/* Login with PLAIN and ANONYMOUS. The engine has no server side for PLAIN. */
#include <proton/sasl.h>
#include <proton/sasl_plugin.h>
#include <string.h>

#include "amqp/v10/engine.h"

static void ignore(pn_transport_t *t) {
    (void)t;
}

/* Without logins, names and passwords are accepted and ignored, because many clients always send some. */
static const char *list_mechanisms(pn_transport_t *t) {
    const struct engine *e = pnx_sasl_get_context(t);
    return e->connection->plain ? "PLAIN" : "PLAIN ANONYMOUS";
}

static bool init_server(pn_transport_t *t) {
    pnx_sasl_set_desired_state(t, SASL_POSTED_MECHANISMS);
    return true;
}

static void on_checked(struct connection *c, const mr_error *error) {
    struct engine *e = c->state;
    pn_transport_t *t = e->driver.transport;
    e->checking = false;
    if (!error)
        pnx_sasl_set_succeeded(t, "user", "user");
    else if (error->code == MR_ELOGIN)
        pnx_sasl_set_failed(t);
    else
        pn_sasl_done(pn_sasl(t), PN_SASL_TEMP);
    pnx_sasl_set_desired_state(t, SASL_POSTED_OUTCOME);
    connection_dirty(c);
}

static void process_init(pn_transport_t *t, const char *mechanism, const pn_bytes_t *initial) {
    struct engine *e = pnx_sasl_get_context(t);
    e->checking = true;
    if (connection_login_sasl(e->connection, mechanism, initial->start, initial->size, on_checked))
        return;
    e->checking = false;
    pnx_sasl_set_failed(t);
    pnx_sasl_set_desired_state(t, SASL_POSTED_OUTCOME);
}

static void process_response(pn_transport_t *t, const pn_bytes_t *response) {
    (void)response;
    pnx_sasl_set_failed(t);
    pnx_sasl_set_desired_state(t, SASL_POSTED_OUTCOME);
}

static bool can_encrypt(pn_transport_t *t) {
    (void)t;
    return false;
}

void sasl_open(struct engine *e) {
    static const pnx_sasl_implementation implementation = {.free = ignore,
                                                           .list_mechanisms = list_mechanisms,
                                                           .init_server = init_server,
                                                           .prepare_write = ignore,
                                                           .process_init = process_init,
                                                           .process_response = process_response,
                                                           .can_encrypt = can_encrypt};
    pn_sasl(e->driver.transport);
    pnx_sasl_set_implementation(e->driver.transport, &implementation, e);
}
