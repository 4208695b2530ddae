// SPDX-License-Identifier: Apache-2.0
/*
 * Whether a user could read the messages that go to a mailbox or exchange: there, or further along its
 * bindings, alternates and dead-letter targets.
 *
 * A user needs the right to consume at the source of each path that ends where the user reads. That source is
 * then such a place itself, so the order in which a user adds the steps of a path does not matter.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "gateway/requests/private.h"

/* A walk that exceeds one of these counts as having found a place to read. */
enum { PLACES_MAX = 256, STEPS_MAX = 4096 };

struct place {
    bool is_exchange;
    char name[NAME_BYTES_MAX + 1];
};

struct walk {
    const struct session *session;
    bool has_found;
    size_t steps, count;
    struct place places[PLACES_MAX];
};

static void add_place(struct walk *w, bool is_exchange, const char *name) {
    w->has_found |= ++w->steps > STEPS_MAX;
    for (const struct place *p = w->places; p < w->places + w->count; p++)
        if (p->is_exchange == is_exchange && strcmp(p->name, name) == 0)
            return;
    w->has_found |= w->count == PLACES_MAX;
    if (w->has_found)
        return;
    w->places[w->count].is_exchange = is_exchange;
    name_copy(w->places[w->count++].name, name);
}

/* A key for the default exchange names one mailbox. */
static void add_target(struct walk *w, const struct read_path *to) {
    char address[ROUTE_ADDRESS_BYTES];
    struct map_resolved resolved;
    if (to->mailbox && to->mailbox[0])
        add_place(w, false, to->mailbox);
    if (!to->exchange || !to->exchange[0])
        return;
    if (to->key && route_is_default(to->exchange) && route_default_target(to->exchange, to->key, address)) {
        map_resolve(&w->session->gateway->map, address, &resolved);
        add_place(w, false, resolved.mailbox);
    } else {
        add_place(w, true, to->exchange);
    }
}

/* A missing mailbox may later become an aside, which has the rights of its source. */
static void visit_mailbox(struct walk *w, const char *name) {
    const struct map_mailbox *box = map_find(&w->session->gateway->map, name);
    const struct user_object as_aside = {OBJECT_MAILBOX, name, .aside = true};
    w->has_found |= rights_on_mailbox(w->session, MAY_CONSUME, name, NULL);
    if (box)
        add_target(w, &READ_PATH_OF(&box->settings));
    else
        w->has_found |= rights_on(w->session, MAY_CONSUME, as_aside, NULL);
}

static void visit_exchange(struct walk *w, const char *name) {
    if (route_is_default(name)) {
        char prefix[ROUTE_PREFIX_BYTES] = "";
        memcpy(prefix, name, route_prefix_size(name));
        w->has_found |= user_may_somewhere(w->session->rights.user, MAY_CONSUME, prefix);
        return;
    }
    const struct exchange *e = exchanges_find(routes_table(w->session->gateway), name);
    w->has_found |= rights_on_exchange(w->session, MAY_CONSUME, name, NULL);
    if (!e)
        return;
    if (e->alternate[0])
        add_place(w, true, e->alternate);
    for (const struct binding *b = exchange_first_binding(e, ""); b && !w->has_found; b = binding_next(b))
        add_place(w, b->to_exchange, b->mailbox);
}

static bool reads_nothing(const struct user *u) {
    for (uint32_t i = 0; u && i < u->rules_count; i++)
        if (u->rules[i].rights & RIGHT_CONSUME)
            return false;
    return !u || !u->permissions_count;
}

static bool reaches_user(const struct session *s, const struct read_path *to) {
    if (reads_nothing(s->rights.user))
        return false;
    struct walk *w = xcalloc(1, sizeof *w);
    w->session = s;
    add_target(w, to);
    for (const struct place *p = w->places; p < w->places + w->count && !w->has_found; p++)
        if (p->is_exchange)
            visit_exchange(w, p->name);
        else
            visit_mailbox(w, p->name);
    bool has_found = w->has_found;
    free(w);
    return has_found;
}

bool read_path_allowed(const struct session *s, struct user_object from, const struct read_path *to,
                       char text[ERR_DETAIL_BYTES]) {
    if (rights_on(s, MAY_CONSUME, from, NULL) || !reaches_user(s, to))
        return true;
    return rights_deny(
        s, text,
        "lead messages to where it may be able to read them, without the right --consume on %s '%.128s'",
        from.kind == OBJECT_EXCHANGE ? "exchange" : "mailbox", from.stored);
}
