// SPDX-License-Identifier: Apache-2.0
/*
 * Each exchange that is in some view has a log of its latest edits. A view remembers its position in that
 * log, so an edit costs nothing for views that are outdated already. A view that is further behind than the
 * log reaches gets the whole exchange, which is then not much longer than the edits would be.
 *
 * A user with limited rights gets every binding, because routing needs them all. But a mailbox is named only
 * if the user may publish to it, to the exchange, or to an exchange that leads there.
 *
 * An exchange in a virtual host where the user has no right is closed, unless an exchange to which the user
 * may publish leads there. The user gets only its bindings to mailboxes that the user may publish to. If
 * there are none, or if a message could match one of them and a withheld one too, the user gets none. Such
 * exchanges all look alike, also missing ones.
 *
 * With an exchange of a virtual host, a view watches that host's VHOST_ABSENCE (model/vhosts.h).
 */
#include "gateway/routes/views.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "gateway/routes/private.h"

enum {
    EDIT_BYTES = 48,            /* a typical one */
    LOG_BYTES_MIN = 1024,       /* kept for an exchange without bindings */
    SMALL_UPDATE_BYTES = 65536, /* such an update never waits for memory */
    LED_TO_SLACK = 1024         /* so many exchanges may stay in a view although nothing leads to them */
};

struct watched {
    struct watch *current; /* those that are not outdated */
    size_t watches;
    struct encoder log;
    uint64_t log_start; /* the position of its first byte; positions begin with 1 */
    UT_hash_handle hh;  /* in gateway.routes.watched */
    char name[];
};

struct watch {
    struct view *view;
    struct watched *of;
    uint64_t position; /* in the log; 0: the client lacks the exchange */
    bool asked;
    bool may_publish; /* as of its last update */
    bool open;        /* all its mailboxes are named */
    bool was_absent;  /* of a VHOST_ABSENCE, as of its last update */
    bool outdated;
    struct watch *prev, *next; /* in view.outdated, or else in watched.current */
    UT_hash_handle hh;         /* in view.watches */
};

static uint64_t log_end(const struct watched *of) {
    return of->log_start + of->log.size;
}

static size_t whole_bytes(const struct gateway *g, const struct watched *of) {
    const struct exchange *e = exchanges_find(&g->routes->exchanges, of->name);
    return e ? e->count * EDIT_BYTES : 0;
}

/* ---- watches ---- */

static void outdate(struct watch *w) {
    if (w->outdated)
        return;
    DL_DELETE(w->of->current, w);
    DL_APPEND(w->view->outdated, w);
    w->outdated = true;
}

static struct watched *watched_of(struct gateway *g, const char *name) {
    struct watched *of;
    size_t size = strlen(name);
    HASH_FIND(hh, g->routes->watched, name, size, of);
    if (!of) {
        of = xcalloc(1, sizeof *of + size + 1);
        memcpy(of->name, name, size + 1);
        of->log_start = 1;
        HASH_ADD_KEYPTR(hh, g->routes->watched, of->name, size, of);
    }
    return of;
}

static struct watch *watch_of(struct view *v, const char *name) {
    struct watched *of = watched_of(v->session->gateway, name);
    struct watch *w;
    HASH_FIND(hh, v->watches, &of, sizeof(void *), w);
    if (!w) {
        w = xmalloc(sizeof *w);
        *w = (struct watch){.view = v, .of = of, .outdated = true};
        HASH_ADD(hh, v->watches, of, sizeof(void *), w);
        DL_APPEND(v->outdated, w);
        of->watches++;
    }
    return w;
}

static void watch_free(struct view *v, struct watch *w) {
    struct watched *of = w->of;
    outdate(w);
    DL_DELETE(v->outdated, w);
    HASH_DEL(v->watches, w);
    free(w);
    if (--of->watches)
        return;
    HASH_DEL(v->session->gateway->routes->watched, of);
    encoder_free(&of->log);
    free(of);
}

bool view_ask(struct view *v, const char *exchange) {
    struct watch *w = watch_of(v, exchange);
    v->asked += !w->asked;
    w->asked = true;
    return v->asked <= EXCHANGES_ASKED_MAX;
}

void view_restart(struct view *v) {
    struct watch *w, *next;
    HASH_ITER(hh, v->watches, w, next) {
        outdate(w);
        w->position = 0;
        w->open = false;
        if (!w->asked)
            watch_free(v, w);
    }
    v->inherits = false;
    v->update.size = 0;
    v->replaces = true;
}

void view_forget(struct view *v) {
    for (struct watch *w = v->watches; w; w = w->hh.next)
        w->asked = false;
    v->asked = 0;
    view_restart(v);
}

void view_free(struct view *v) {
    view_forget(v);
    encoder_free(&v->rights);
    encoder_free(&v->update);
}

bool view_rights_changed(struct view *v) {
    const struct rights *r = &v->session->rights;
    struct encoder now = {0};
    encode_u8(&now, r->all);
    if (!r->all && r->user)
        encode_u64(&now, r->user->digest);
    bool changed = now.size != v->rights.size || memcmp(now.data, v->rights.data, now.size) != 0;
    encoder_free(&v->rights);
    v->rights = now;
    return changed;
}

static void outdate_all(struct watched *of, void (*outdated)(struct view *v)) {
    for (struct watch *w; of && (w = of->current);) {
        outdate(w);
        outdated(w->view);
    }
}

void views_edit(struct gateway *g, const struct exchange_change *edit, void (*outdated)(struct view *v)) {
    struct watched *of;
    if (edit->action == EXCHANGE_CREATE || edit->action == EXCHANGE_DELETE) {
        char bare[sizeof EXCHANGE_BARE_MARK + NAME_BYTES_MAX];
        snprintf(bare, sizeof bare, EXCHANGE_BARE_MARK "%s", edit->exchange);
        HASH_FIND_STR(g->routes->watched, bare, of);
        outdate_all(of, outdated);
    }
    HASH_FIND_STR(g->routes->watched, edit->exchange, of);
    if (!of)
        return;
    struct exchange_change routing = *edit;
    routing.declared = (struct as_declared){0};
    if (edit->action == EXCHANGE_UNBIND && exchanges_bound(&g->routes->exchanges, &routing))
        return; /* a twin keeps the route */
    size_t kept = LOG_BYTES_MIN + whole_bytes(g, of) / 2;
    if (of->log.size > 2 * kept) {
        struct encoder rest = {0};
        encode_raw(&rest, of->log.data + of->log.size - kept, kept);
        of->log_start += of->log.size - kept;
        encoder_free(&of->log);
        of->log = rest;
    }
    exchange_edit_encode(&routing, &of->log);
    if (edit->amends) { /* clients know no such edit; without the log, they get the whole exchange again */
        of->log_start = log_end(of);
        encoder_free(&of->log);
    }
    outdate_all(of, outdated);
}

void views_outdate_host(struct gateway *g, const char *prefix, void (*outdated)(struct view *v)) {
    char name[NAME_BYTES_MAX + 1];
    struct watched *of;
    vhost_absence(prefix, name);
    HASH_FIND_STR(g->routes->watched, name, of);
    outdate_all(of, outdated);
}

/* ---- updates ---- */

static void lead_to(const struct watch *from, const char *name) {
    struct watch *w = watch_of(from->view, name);
    if (!from->open || w->open)
        return;
    w->open = true;
    from->view->inherits |= !rights_on_exchange(from->view->session, MAY_PUBLISH, name, NULL);
    w->position = 0;
    outdate(w);
}

/* Different mailboxes keep different names, so that a later edit removes the right binding. */
static void hide(struct gateway *g, char mailbox[NAME_BYTES_MAX + 1]) {
    uint8_t hash[crypto_shorthash_BYTES];
    static_assert(sizeof g->routes->hiding_key == crypto_shorthash_KEYBYTES, "a key for this hash");
    if (sodium_is_zero(g->routes->hiding_key, sizeof g->routes->hiding_key))
        crypto_shorthash_keygen(g->routes->hiding_key);
    crypto_shorthash(hash, (const uint8_t *)mailbox, strlen(mailbox), g->routes->hiding_key);
    snprintf(mailbox, NAME_BYTES_MAX + 1, "%c%016" PRIx64, EXCHANGE_HIDDEN_MARK, get_u64(hash));
}

static void add_edit(const struct watch *w, struct exchange_change *edit) {
    struct view *v = w->view;
    char *target = edit->binding.mailbox;
    if (edit->action == EXCHANGE_CREATE) {
        edit->binding.foreign = !w->may_publish;
        if (edit->alternate[0])
            lead_to(w, edit->alternate);
    } else if (edit->action == EXCHANGE_BIND && edit->binding.to_exchange) {
        lead_to(w, target);
    } else if (edit->action != EXCHANGE_DELETE && !edit->binding.to_exchange) {
        edit->binding.foreign = !rights_on_mailbox(v->session, MAY_ROUTE, target, NULL);
        if (edit->binding.foreign && !w->open)
            hide(v->session->gateway, target);
    }
    edit->declared = (struct as_declared){0};
    exchange_edit_encode(edit, &v->update);
}

static void add_whole(const struct watch *w) {
    const struct exchange *e = exchanges_find(&w->view->session->gateway->routes->exchanges, w->of->name);
    struct exchange_change edit = {.action = EXCHANGE_DELETE};
    name_copy(edit.exchange, w->of->name);
    if (e)
        exchange_edit_of(e, NULL, true, &edit);
    add_edit(w, &edit);
    if (!e)
        return;
    BINDINGS_EACH(e, b) {
        exchange_edit_of(e, b, true, &edit);
        add_edit(w, &edit);
    }
}

/* False only if no key can match both. Patterns are compared up to the dot before their first wildcard. */
static bool may_overlap(enum exchange_type type, const char *a, const char *b) {
    if (type != EXCHANGE_DIRECT && type != EXCHANGE_TOPIC)
        return true;
    size_t literal = MIN(strcspn(a, "*#"), strcspn(b, "*#"));
    bool has_wildcard = type == EXCHANGE_TOPIC && (strpbrk(a, "*#") || strpbrk(b, "*#"));
    return has_wildcard ? strncmp(a, b, literal ? literal - 1 : 0) == 0 : strcmp(a, b) == 0;
}

static bool is_own(const struct session *s, const struct binding *b) {
    return !b->to_exchange && rights_on_mailbox(s, MAY_ROUTE, b->mailbox, NULL);
}

/* Whether the user has bindings here, and whatever matches one of them matches none of the others. */
static bool own_bindings_stand_apart(const struct session *s, const struct exchange *e) {
    enum { COMPARISONS_MAX = 1 << 20 };
    const struct binding **sorted = xcalloc(e->count + 1, sizeof(struct binding *)); /* own ones first */
    size_t own = 0, others = e->count;
    BINDINGS_EACH(e, b) {
        sorted[is_own(s, b) ? own++ : --others] = b;
    }
    bool are_apart = own > 0 && own * (e->count - own) <= COMPARISONS_MAX;
    for (size_t i = 0; are_apart && i < own; i++)
        for (size_t k = others; are_apart && k < e->count; k++)
            are_apart = !may_overlap(e->type, sorted[i]->key, sorted[k]->key);
    free(sorted);
    return are_apart;
}

static void add_closed(const struct watch *w) {
    const struct session *s = w->view->session;
    const struct exchange *e = exchanges_find(&s->gateway->routes->exchanges, w->of->name);
    struct exchange_change edit = {.action = EXCHANGE_CREATE, .type = EXCHANGE_FANOUT};
    if (e && !e->internal && own_bindings_stand_apart(s, e)) {
        exchange_edit_of(e, NULL, true, &edit);
        edit.alternate[0] = 0;
        add_edit(w, &edit);
        BINDINGS_EACH(e, b) {
            if (!is_own(s, b))
                continue;
            exchange_edit_of(e, b, true, &edit);
            add_edit(w, &edit);
        }
        return;
    }
    /* Every key leads to a hidden mailbox, so the gateway denies each publish. */
    name_copy(edit.exchange, w->of->name);
    add_edit(w, &edit);
    edit.action = EXCHANGE_BIND;
    add_edit(w, &edit);
}

/* False: the exchange may have ceased to lead to one whose mailboxes are named for that reason. */
static bool add_missing(const struct watch *w, uint64_t position) {
    const struct watched *of = w->of;
    bool passes_on = w->open && w->view->inherits;
    if (position < of->log_start) {
        if (position && passes_on)
            return false;
        add_whole(w);
        return true;
    }
    struct decoder d = decoder_of(of->log.data, of->log.size);
    d.position = position - of->log_start;
    for (struct exchange_change edit; exchange_edit_next(&d, &edit);) {
        if (passes_on && edit.action != EXCHANGE_BIND &&
            (edit.action != EXCHANGE_UNBIND || edit.binding.to_exchange))
            return false;
        add_edit(w, &edit);
    }
    return true;
}

static size_t missing_bytes(const struct watch *w) {
    return w->position < w->of->log_start ? whole_bytes(w->view->session->gateway, w->of)
                                          : log_end(w->of) - w->position;
}

/* Watches whether the exchange's host exists. True: this is that watch itself, and the update has its state.
 */
static bool add_absence(struct watch *w) {
    const struct session *s = w->view->session;
    struct exchange_change edit = {.type = EXCHANGE_FANOUT, .internal = true};
    if (!route_prefix_size(w->of->name))
        return false;
    vhost_absence(w->of->name, edit.exchange);
    if (watch_of(w->view, edit.exchange) != w)
        return false;
    bool is_absent = !gateway_has_host(s->gateway, edit.exchange) && rights_see_host_of(s, edit.exchange);
    edit.action = is_absent ? EXCHANGE_CREATE : EXCHANGE_DELETE;
    if (is_absent || w->was_absent)
        exchange_edit_encode(&edit, &w->view->update);
    w->was_absent = is_absent;
    return true;
}

bool view_update(struct view *v, bool only_small) {
    if (!v->replaces && HASH_COUNT(v->watches) - v->asked > 2 * v->led_to + LED_TO_SLACK)
        view_restart(v);
    for (struct watch *w; (w = v->outdated);) {
        uint64_t position = w->position;
        if (only_small && v->update.size + missing_bytes(w) > SMALL_UPDATE_BYTES)
            return false;
        bool is_bare = w->of->name[0] == EXCHANGE_BARE_MARK[0];
        w->may_publish = !is_bare && rights_on_exchange(v->session, MAY_PUBLISH, w->of->name, NULL);
        if (rights_pending(v->session))
            return false;
        w->open |= w->may_publish;
        DL_DELETE(v->outdated, w);
        DL_APPEND(w->of->current, w);
        w->outdated = false;
        w->position = log_end(w->of);
        if (is_bare || add_absence(w))
            continue;
        if (!w->open && !rights_see_host_of(v->session, w->of->name))
            add_closed(w);
        else if (!add_missing(w, position))
            view_restart(v);
    }
    if (v->replaces)
        v->led_to = HASH_COUNT(v->watches) - v->asked;
    return true;
}
