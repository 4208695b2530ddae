// SPDX-License-Identifier: Apache-2.0
/*
 * Old amqp processes. One that is replaced moves to a spare place of the tree, where it is watched and gets
 * keys like any child. It accepts no more connections, and ends by itself after its last one.
 *
 * The supervisor keeps the AMQP port's socket and passes it to each new amqp process. So the connections that
 * wait in its queue outlast an upgrade or a crash.
 */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "supervisor/supervisor_private.h"

/* ---- the port ---- */

void old_open(struct supervisor *s, const struct handover *h) {
    if (!h || !h->head.listener)
        return;
    s->listener = h->head.listener;
    if (strcmp(h->head.address, s->o->config->listen_amqp.text) != 0)
        old_close_listener(s);
}

/* The process may still have the previous configuration. */
void old_keep_listener(struct supervisor *s, const struct config_address *address, int fd) {
    if (s->listener < 0 && fd >= 0 &&
        strncmp(address->text, s->o->config->listen_amqp.text, sizeof address->text) == 0)
        s->listener = fcntl(fd, F_DUPFD_CLOEXEC, CONTROL_FD);
}

void old_close_listener(struct supervisor *s) {
    if (s->listener >= 0)
        close(s->listener);
    s->listener = -1;
}

/* ---- what the processes share ---- */

/* NULL: child i is no running amqp process. */
static const struct process_block *block_of(const struct supervisor *s, unsigned i) {
    const struct process *p = &s->processes[i];
    return p->pid && p->segment && child_is_amqp(s->o->children[i].role) ? process_block_of(p->segment)
                                                                         : NULL;
}

static bool seat_is_taken(const struct supervisor *s, unsigned seat) {
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (block_of(s, i) && block_of(s, i)->seat == seat)
            return true;
    return false;
}

unsigned old_free_seat(const struct supervisor *s) {
    unsigned seat = 0;
    while (seat_is_taken(s, seat))
        seat++;
    return seat;
}

struct child_terms old_terms(const struct supervisor *s, unsigned i) {
    const struct config *c = s->o->config;
    struct child_terms terms = {.message_bytes = c->message_bytes_max,
                                .watchdog = c->watchdog,
                                .grace = c->upgrade_grace,
                                .old = s->o->children[i].spare};
    unsigned sharers = 1;
    for (unsigned k = s->o->children_count; k-- > 0 && s->o->children[k].spare;) {
        const struct process_block *b = block_of(s, k);
        sharers += b != NULL;
        if (b && (!terms.old_level || b->level < terms.old_level))
            terms.old_level = b->level;
    }
    terms.memory_bytes = c->memory_bytes_max / sharers;
    return terms;
}

/* ---- replacing ---- */

/* A free spare place, or else that of the oldest process; children_count: there is no spare place. */
static unsigned best_place(const struct supervisor *s) {
    unsigned count = s->o->children_count, best = count;
    for (unsigned k = 0; k < count; k++) {
        if (!s->o->children[k].spare)
            continue;
        if (!tree_alive(&s->tree, k))
            return k;
        if (best == count || s->tree.children[k].instance < s->tree.children[best].instance)
            best = k;
    }
    return best;
}

bool old_replace(struct supervisor *s, unsigned i) {
    const struct process_block *b = block_of(s, i);
    unsigned place = best_place(s);
    if (!b || !b->level || s->upgrade.closes || s->tree.children[i].state != CHILD_READY ||
        place == s->o->children_count) {
        tree_replace(&s->tree, i, supervisor_now());
        return true;
    }
    if (!tree_alive(&s->tree, place)) {
        tree_move(&s->tree, i, place, supervisor_now());
        return true;
    }
    if (s->tree.children[place].state == CHILD_READY)
        log_event(LOG_WARN, EVENT_UPGRADE, s->o->config->node,
                  "closing the connections of the oldest amqp process, to make room for another old one");
    tree_replace(&s->tree, place, supervisor_now());
    return false;
}

bool old_stop(struct supervisor *s) {
    bool none = true;
    for (unsigned k = 0; k < s->o->children_count; k++)
        if (s->o->children[k].spare && tree_alive(&s->tree, k)) {
            tree_replace(&s->tree, k, supervisor_now());
            none = false;
        }
    return none;
}
