// SPDX-License-Identifier: Apache-2.0
/* Empties the virtual hosts that are being deleted, one slice at a time. The metadata name these hosts, so a
 * new controller continues the work. */
#include "cluster/control/control_private.h"

/* The host's connections are being closed. Their last declarations must still find the record, which refuses
 * them: afterwards, they would create the host again. */
enum { CLOSING_US = 200000 };

void control_sweep_vhosts(struct control *c, usec_t now, struct control_effects *fx) {
    const struct vhost *v = now >= c->vhost_sweep_at ? metadata_vhost_deleting(c->m) : NULL;
    if (!v)
        return;
    if (v->made > c->vhosts_closed) {
        c->vhosts_closed = metadata_index(c->m);
        c->vhost_sweep_at = now + control_wait(c, CLOSING_US);
        return;
    }
    struct command command = {.type = COMMAND_VHOST_SWEEP, .vhost.item = vhost_copy(v)};
    c->vhost_sweep_at = now + control_wait(c, CONTROL_PROPOSE_US);
    c->vhost_sweep_tag = control_propose(c, &command, fx);
    command_free(&command);
}
