// SPDX-License-Identifier: Apache-2.0
/*
 * The table of exchanges in one piece, as far as a user may see it: for `exchange list`, and for libraries of
 * earlier releases, which route by all of it. The copy for routing has every binding, but it names only the
 * mailboxes that the user can reach.
 */
#include <string.h>

#include "gateway/gateway_private.h"

enum { LIST_PIECE_BYTES = 2 << 20 }; /* a small table is never cut */

/* Libraries below LEVEL_SAFETY take a larger table for malformed. */
bool exchange_list_fits(const struct session *s) {
    return link_level(s->link) >= LEVEL_SAFETY || s->gateway->exchanges.bytes <= EXCHANGES_SMALL_BYTES_MAX;
}

/* ---- for libraries of release 0.2 ---- */

static bool open_further(const struct exchanges *x, const char *name, struct exchanges *open) {
    const struct exchange *e = exchanges_find(x, name);
    return e && !exchanges_find(open, name) && exchanges_put(open, e);
}

/* Collects the exchanges that the user may publish to, and those that they lead to. */
static void open_exchanges(const struct session *s, const struct exchanges *x, struct exchanges *open) {
    EXCHANGES_EACH(x, e) {
        if (rights_on_exchange(s, RIGHT_PUBLISH, e->name))
            exchanges_put(open, e);
    }
    for (bool again = true; again;) {
        again = false;
        EXCHANGES_EACH(open, e) {
            again |= open_further(x, e->alternate, open);
            BINDINGS_EACH(exchanges_find(x, e->name), b) {
                again |= b->to_exchange && open_further(x, b->mailbox, open);
            }
        }
    }
}

static void encode_for_user(const struct session *s, struct encoder *out) {
    const struct exchanges *x = &s->gateway->exchanges;
    struct exchanges copy = {.version = x->version}, open = {0};
    open_exchanges(s, x, &open);
    EXCHANGES_EACH(x, original) {
        struct exchange *e = exchanges_put(&copy, original);
        bool is_open = exchanges_find(&open, e->name);
        e->foreign = !rights_on_exchange(s, RIGHT_PUBLISH, e->name);
        BINDINGS_EACH(original, each) {
            struct binding b = *each;
            b.foreign = !b.to_exchange && !rights_by_rule(s, RIGHT_PUBLISH, b.mailbox);
            if (b.foreign && !is_open)
                b.mailbox = EXCHANGE_HIDDEN_MAILBOX;
            exchanges_put_binding(&copy, e, &b);
        }
    }
    exchanges_encode_at(&copy, LEVEL_JOBS, out);
    exchanges_free(&copy);
    exchanges_free(&open);
}

void exchange_list_for_routing(const struct session *s, struct encoder *out) {
    if (s->rights.all)
        exchanges_encode_at(&s->gateway->exchanges, LEVEL_JOBS, out);
    else
        encode_for_user(s, out);
}

/* ---- the list ---- */

/* Clients of release 0.1 route by the list, so they get all bindings of an exchange that they can use. */
static bool sees_whole(const struct session *s, const struct exchange *e) {
    bool whole = rights_on_exchange(s, RIGHTS_ALL, e->name);
    if (whole || link_level(s->link) >= LEVEL_JOBS)
        return whole;
    BINDINGS_EACH(e, b) {
        if (rights_by_rule(s, RIGHT_PUBLISH, b->mailbox))
            return true;
    }
    return false;
}

/* A name that was generated for another user is left out, unless the client routes by the list. */
static bool sees_binding(const struct session *s, const struct binding *b, bool whole) {
    bool routes = link_level(s->link) < LEVEL_JOBS;
    if (whole && (routes || b->to_exchange || !route_name_is_foreign(b->mailbox, s->user)))
        return true;
    return b->to_exchange ? rights_on_exchange(s, RIGHTS_ALL, b->mailbox)
                          : !rights_lack(s, RIGHTS_ALL, b->mailbox, NULL);
}

/* only NULL: with all bindings; otherwise with those that have its key and target. */
static void add_seen(const struct session *s, const struct exchange *e, const struct binding *only,
                     struct exchanges *seen) {
    bool whole = sees_whole(s, e);
    if (whole)
        exchanges_put(seen, e);
    for (const struct binding *b = only ? exchange_binding_from(e, only) : exchange_first_binding(e, ""); b;
         b = binding_next(b)) {
        if (only && (strcmp(b->key, only->key) != 0 || strcmp(b->mailbox, only->mailbox) != 0))
            break;
        if (sees_binding(s, b, whole))
            exchanges_put_binding(seen, exchanges_put(seen, e), b);
    }
}

static void encode_seen(const struct session *s, const struct exchanges *x, const Mr__ExchangeList *what,
                        struct encoder *out) {
    struct exchanges seen = {.version = x->version};
    const struct exchange *named = exchanges_find(x, what->exchange);
    bool all = s->rights.all && !what->exchange[0];
    if (named) {
        add_seen(s, named, &(struct binding){.key = what->key, .mailbox = what->target}, &seen);
    } else if (!all && !what->exchange[0]) {
        EXCHANGES_EACH(x, e) {
            add_seen(s, e, NULL, &seen);
        }
    }
    exchanges_encode_at(all ? x : &seen, link_level(s->link), out);
    exchanges_free(&seen);
}

static enum err send_pieces(const struct session *s, Mr__Response *m, const struct encoder *table) {
    size_t at = 0;
    if (table->size > LIST_PIECE_BYTES && link_queued_bytes(s->link) + table->size > RESPONSES_QUEUED_MAX)
        return ERR_TOO_LARGE;
    for (; table->size - at > LIST_PIECE_BYTES; at += LIST_PIECE_BYTES)
        SEND(s->link, response, .request = m->request, .more = true, .n_exchanges_start = 1,
             .exchanges_start = &(ProtobufCBinaryData){LIST_PIECE_BYTES, table->data + at});
    m->exchanges = (ProtobufCBinaryData){table->size - at, table->size ? table->data + at : NULL};
    return frame_send_response(s->link, m, NULL, 0);
}

/* A controller sends its changes before its response, which only says that the gateway's table is up to date. */
enum err exchange_list_send(const struct session *s, const Mr__ExchangeList *what, const Mr__Response *from) {
    struct gateway *g = s->gateway;
    struct encoder table = {0};
    Mr__Response m = *from;
    if (!exchange_list_fits(s)) {
        m.code = ERR_TOO_LARGE;
        m.text = (char *)TEXT_TABLE_TOO_LARGE;
    } else if (routes_may_poll(s)) { /* it must not route by a filtered list */
        m.code = ERR_UNAVAILABLE;
        m.text = (char *)TEXT_CATCHING_UP;
    } else if (!what->version || what->version != g->exchanges.version) {
        encode_seen(s, &g->exchanges, what, &table);
    }
    enum err e = send_pieces(s, &m, &table);
    encoder_free(&table);
    return e;
}
