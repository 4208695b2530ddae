// SPDX-License-Identifier: Apache-2.0
/* Questions about the requests that wait. */
#include <string.h>

#include "controller/core/host/layer.h"
#include "controller/core/host/pending_request.h"

bool requests_include(const struct controller *c, enum command_type type) {
    for (const struct pending_request *r = c->requests; r; r = r->next)
        if (r->kind == PENDING_CHANGE && pending_command_type(r) == type)
            return true;
    return false;
}

bool requests_removing(const struct controller *c, const char *node) {
    bool found = false;
    for (const struct pending_request *r = c->requests; r && !found; r = r->next) {
        struct command command;
        if (!pending_decode(r, &command))
            continue;
        found = command.type == COMMAND_NODE_STATE && command.node_state.state == NODE_LEAVING &&
                strcmp(command.node_state.name, node) == 0;
        command_free(&command);
    }
    return found;
}
