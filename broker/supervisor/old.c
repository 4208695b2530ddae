// SPDX-License-Identifier: Apache-2.0
/*
 * The front processes: how many gateways and amqp processes run, and the old ones of amqp.
 *
 * An amqp process that is replaced moves to a vacant place of the tree, where it is watched and gets keys
 * like any child. It accepts no more connections, and ends by itself after its last one.
 *
 * The first amqp process opens the ports. The supervisor keeps their sockets and passes them to each further
 * one. So all accept from the same queues, and the connections in these outlast an upgrade or a crash.
 */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "supervisor/supervisor_private.h"

static bool has_role(const struct supervisor *s, unsigned i, const char *role) {
    return strcmp(s->o->children[i].role, role) == 0;
}

/* ---- the ports ---- */

void old_open(struct supervisor *s, const struct handover *h) {
    for (unsigned port = 0; h && port < AMQP_PORTS; port++) {
        const struct handover_listener *l = &h->head.listeners[port];
        if (l->fd) {
            old_keep_listener(s, l->address, l->fd);
            close(l->fd);
        }
    }
}

/* The socket may come from the previous configuration, in which its address belonged to the other port. */
void old_keep_listener(struct supervisor *s, const char *address, int fd) {
    for (unsigned port = 0; port < AMQP_PORTS && fd >= 0; port++) {
        const struct config_address *own = config_amqp_port(s->o->config, port);
        if (own && s->listeners[port] < 0 && strncmp(address, own->text, sizeof own->text) == 0)
            s->listeners[port] = fcntl(fd, F_DUPFD_CLOEXEC, CONTROL_FD);
    }
}

void old_close_listeners(struct supervisor *s) {
    for (unsigned port = 0; port < AMQP_PORTS; port++) {
        if (s->listeners[port] >= 0)
            close(s->listeners[port]);
        s->listeners[port] = -1;
    }
}

static bool has_listeners(const struct supervisor *s) {
    for (unsigned port = 0; port < AMQP_PORTS; port++)
        if (config_amqp_port(s->o->config, port) && s->listeners[port] < 0)
            return false;
    return true;
}

/* ---- the number of front processes ---- */

/* Until the first gateway runs with this configuration, it may have the port to itself. */
static bool gateways_share(const struct supervisor *s) {
    unsigned first = 0;
    while (!has_role(s, first, "gateway"))
        first++;
    return s->tree.children[first].state == CHILD_READY &&
           !(s->upgrade.running && upgrade_concerns(s, first));
}

static bool is_front(const struct supervisor *s, unsigned i) {
    return s->o->children[i].spare && !has_role(s, i, CHILD_ROLE_OLD);
}

static bool is_wanted(const struct supervisor *s, unsigned i) {
    unsigned index = s->o->children[i].index;
    if (has_role(s, i, "gateway"))
        return index < s->o->gateways && gateways_share(s);
    return index < s->o->amqp_processes && (index == 0 || has_listeners(s));
}

void old_turn(struct supervisor *s) {
    for (unsigned i = 0; i < s->o->children_count && s->tree.phase == TREE_RUNNING; i++)
        if (s->tree.children[i].vacant && is_front(s, i) && !tree_alive(&s->tree, i) && is_wanted(s, i))
            tree_set_vacant(&s->tree, i, false, supervisor_now());
}

void old_replace_child(struct supervisor *s, unsigned i) {
    if (is_front(s, i) && s->o->children[i].index >= s->o->gateways)
        tree_set_vacant(&s->tree, i, true, supervisor_now());
    tree_replace(&s->tree, i, supervisor_now());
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

/* Returns amqp.close_when_cut_off, but at least the time that an election may take. */
static uint32_t cut_off_ms(const struct config *c) {
    if (!c->close_when_cut_off)
        return 0;
    int64_t ms = c->close_when_cut_off / USEC_MS, least = config_times(c).failover / USEC_MS;
    if (ms < least)
        ms = least;
    return ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

struct child_terms old_terms(const struct supervisor *s, unsigned i) {
    const struct config *c = s->o->config;
    struct child_terms terms = {.message_bytes = c->message_bytes_max,
                                .watchdog = c->watchdog,
                                .grace = c->upgrade_grace,
                                .cut_off_ms = cut_off_ms(c),
                                .old = has_role(s, i, CHILD_ROLE_OLD),
                                .lacks_plain = !config_amqp_port(c, AMQP_PORT_PLAIN)};
    unsigned sharers = 0;
    for (unsigned k = s->o->children_count; k-- > 0 && s->o->children[k].spare;) {
        const struct process_block *b = block_of(s, k);
        sharers += b || !s->tree.children[k].vacant;
        if (b && has_role(s, k, CHILD_ROLE_OLD) && (!terms.old_level || b->level < terms.old_level))
            terms.old_level = b->level;
    }
    terms.memory_bytes = c->memory_bytes_max / (sharers ? sharers : 1);
    terms.node_memory_bytes = c->memory_bytes_max;
    if (has_role(s, i, "controller"))
        strcpy(terms.start_obstacle, s->next_start.obstacle);
    return terms;
}

/* ---- replacing ---- */

static bool is_replaced(const struct supervisor *s, unsigned i) {
    return has_role(s, i, "amqp") && upgrade_concerns(s, i);
}

static bool may_stay(const struct supervisor *s, unsigned i) {
    return block_of(s, i) && !s->upgrade.closes && s->tree.children[i].state == CHILD_READY;
}

/* 0: child i is no running old process. */
static uint64_t generation_of(const struct supervisor *s, unsigned i) {
    return has_role(s, i, CHILD_ROLE_OLD) && block_of(s, i) ? block_of(s, i)->generation : 0;
}

/* The first generation after this one; 0: none. */
static uint64_t next_generation(const struct supervisor *s, uint64_t after) {
    uint64_t next = 0;
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (generation_of(s, i) > after && (!next || generation_of(s, i) < next))
            next = generation_of(s, i);
    return next;
}

static bool is_free_place(const struct supervisor *s, unsigned i) {
    return has_role(s, i, CHILD_ROLE_OLD) && !tree_alive(&s->tree, i);
}

/* False: the oldest generation has to end first. */
static bool make_room(struct supervisor *s) {
    unsigned staying = 0, places = 0, generations = 0;
    uint64_t oldest = next_generation(s, 0);
    for (unsigned i = 0; i < s->o->children_count; i++) {
        staying += is_replaced(s, i) && may_stay(s, i);
        places += is_free_place(s, i);
    }
    for (uint64_t g = oldest; g; g = next_generation(s, g))
        generations += g != s->upgrade.op.id;
    if (!staying || !oldest || (staying <= places && generations < CHILD_GENERATIONS_MAX))
        return true;
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (generation_of(s, i) == oldest && s->tree.children[i].state == CHILD_READY) {
            log_event(LOG_WARN, EVENT_UPGRADE, s->o->config->node,
                      "closing the connections of " CHILD_ROLE_OLD
                      "/%u, to make room for later old processes",
                      s->o->children[i].index);
            tree_replace(&s->tree, i, supervisor_now());
        }
    return false;
}

/* All at once, because a new address of the port may overlap with the one that they use. */
bool old_replace(struct supervisor *s) {
    unsigned count = s->o->children_count, place = 0;
    if (!make_room(s))
        return false;
    for (unsigned i = 0; i < count; i++) {
        if (!is_replaced(s, i))
            continue;
        while (place < count && !is_free_place(s, place))
            place++;
        bool stays = place < count && may_stay(s, i);
        if (!is_wanted(s, i))
            tree_set_vacant(&s->tree, i, true, supervisor_now());
        if (stays) {
            process_block_of(s->processes[i].segment)->generation = s->upgrade.op.id;
            tree_move(&s->tree, i, place, supervisor_now());
        } else {
            tree_replace(&s->tree, i, supervisor_now());
        }
    }
    return true;
}

bool old_stop(struct supervisor *s) {
    bool none = true;
    for (unsigned i = 0; i < s->o->children_count; i++)
        if (s->tree.children[i].vacant && tree_alive(&s->tree, i)) {
            tree_replace(&s->tree, i, supervisor_now());
            none = false;
        }
    return none;
}
