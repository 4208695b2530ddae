// SPDX-License-Identifier: Apache-2.0
/* The table of exchanges in one piece, for libraries of release 0.2. Their copy has every binding, but names
 * only the mailboxes that the user can reach. */
#include "gateway/routes/private.h"

/* Libraries below LEVEL_SAFETY take a larger table for malformed. */
bool routes_table_fits(const struct session *s) {
    return link_level(s->link) >= LEVEL_SAFETY ||
           s->gateway->routes->exchanges.bytes <= EXCHANGES_SMALL_BYTES_MAX;
}

static bool open_further(const struct exchanges *x, const char *name, struct exchanges *open) {
    const struct exchange *e = exchanges_find(x, name);
    return e && !exchanges_find(open, name) && exchanges_put(open, e);
}

/* Collects the exchanges that the user may publish to, and those that they lead to. */
static void open_exchanges(const struct session *s, const struct exchanges *x, struct exchanges *open) {
    EXCHANGES_EACH(x, e) {
        if (rights_on_exchange(s, MAY_PUBLISH, e->name, NULL))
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
    const struct exchanges *x = &s->gateway->routes->exchanges;
    struct exchanges copy = {.version = x->version}, open = {0};
    open_exchanges(s, x, &open);
    EXCHANGES_EACH(x, original) {
        struct exchange *e = exchanges_put(&copy, original);
        bool is_open = exchanges_find(&open, e->name);
        e->foreign = !rights_on_exchange(s, MAY_PUBLISH, e->name, NULL);
        BINDINGS_EACH(original, each) {
            struct binding b = *each;
            b.foreign = !b.to_exchange && !rights_on_mailbox(s, MAY_ROUTE, b.mailbox, NULL);
            if (b.foreign && !is_open)
                b.mailbox = EXCHANGE_HIDDEN_MAILBOX;
            exchanges_put_binding(&copy, e, &b);
        }
    }
    exchanges_encode_at(&copy, LEVEL_JOBS, out);
    exchanges_free(&copy);
    exchanges_free(&open);
}

void whole_table_encode(const struct session *s, struct encoder *out) {
    if (s->rights.all)
        exchanges_encode_at(&s->gateway->routes->exchanges, LEVEL_JOBS, out);
    else
        encode_for_user(s, out);
}
