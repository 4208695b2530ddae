// SPDX-License-Identifier: Apache-2.0
#include "client/lib/tools/view.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/admin/admin.h"
#include "client/lib/session/session.h"
#include "model/queue_names.h"

enum { QUICK_LOOKUP_MS = 500, SLOW_LOOKUP_MS_MAX = 2000 };

struct view_entry {
    struct avl_node node;
    struct view_mailbox mailbox;
    struct view_entry *resolved; /* the mailbox that an address stands for */
    char name[];
};

static int entry_compare(const void *name, const struct avl_node *node) {
    return strcmp(name, AVL_ITEM(node, struct view_entry, node)->name);
}

static struct view_entry *entry_find(const struct cluster_view *v, const char *name) {
    struct avl_node *node = avl_find(v->entries.root, entry_compare, name);
    return node ? AVL_ITEM(node, struct view_entry, node) : NULL;
}

static struct view_entry *entry_for(struct cluster_view *v, const char *name) {
    struct view_entry *e = entry_find(v, name);
    if (e)
        return e;
    size_t size = strlen(name) + 1;
    e = xcalloc(1, sizeof *e + size);
    e->mailbox.name = memcpy(e->name, name, size);
    avl_insert(&v->entries, &e->node, avl_from(v->entries.root, entry_compare, name));
    return e;
}

static void entry_free(struct avl_node *node) {
    struct view_entry *e = AVL_ITEM(node, struct view_entry, node);
    mr_info_free(e->mailbox.info);
    free(e);
}

/* ---- single mailboxes ---- */

static bool is_answered(const struct view_mailbox *m) {
    return m->info || m->absence.code;
}

/* Returns false if the request has failed without saying anything about the mailbox. */
static bool note_outcome(struct view_mailbox *m, const mr_error *outcome, mr_error *error) {
    if (outcome->code != MR_OK && outcome->code != MR_ENOTFOUND && outcome->code != MR_EDENIED) {
        *error = *outcome;
        return false;
    }
    m->absence = *outcome;
    return true;
}

static bool look_up(struct cluster_view *v, struct view_mailbox *m, int64_t timeout_ms, mr_error *error) {
    mr_error outcome = {0};
    mr_info_free(m->info);
    m->info = NULL;
    mr_mailbox_show(v->client, m->name, timeout_ms, &m->info, &outcome);
    return note_outcome(m, &outcome, error);
}

bool view_refresh(struct cluster_view *v, struct view_mailbox *m, mr_error *error) {
    return look_up(v, m, v->timeout_ms, error);
}

/* An address that the user may not resolve stands for itself. */
static struct view_mailbox *resolve(struct cluster_view *v, const char *address, mr_error *error) {
    struct view_entry *e = entry_for(v, address);
    const mr_resolved *queue = NULL;
    mr_error outcome = {0};
    if (!route_is_address(address))
        return &e->mailbox;
    if (e->resolved)
        return &e->resolved->mailbox;
    mr_mailbox_resolve(v->client, address, v->timeout_ms, &queue, &outcome);
    if (!note_outcome(&e->mailbox, &outcome, error))
        return NULL;
    e->resolved = queue ? entry_for(v, queue->mailbox) : e;
    mr_info_free(queue);
    return &e->resolved->mailbox;
}

const char *view_resolve(struct cluster_view *v, const char *address, mr_error *error) {
    const struct view_mailbox *m = resolve(v, address, error);
    return m ? m->name : NULL;
}

struct view_mailbox *view_show(struct cluster_view *v, const char *address, mr_error *error) {
    struct view_mailbox *m = resolve(v, address, error);
    if (!m || is_answered(m))
        return m;
    return view_refresh(v, m, error) ? m : NULL;
}

/* ---- lists ---- */

const mr_mailbox_list *view_list(struct cluster_view *v, const char *vhost, mr_error *error) {
    const mr_mailbox_list *list;
    if (mr_mailboxes_in(v->client, vhost, v->timeout_ms, &list, error) != MR_OK)
        return NULL;
    xgrow(&v->replies, &v->replies_capacity, v->replies_count + 1, sizeof *v->replies);
    v->replies[v->replies_count++] = list;
    if (!vhost)
        v->all = list;
    return list;
}

/* A lookup waits for the mailbox's leaders. The list does not, but its cost depends on all other tenants. */
static void look_up_or_list(struct cluster_view *v, struct view_mailbox *m, mr_error *error) {
    if (v->lookups++ >= v->lookups_max) {
        view_list(v, NULL, error);
    } else if (v->lists_when_slow) {
        usec_t quick_until = clock_now() + QUICK_LOOKUP_MS * USEC_MS;
        look_up(v, m, SLOW_LOOKUP_MS_MAX, &(mr_error){0});
        if (m->absence.code == MR_EDENIED)
            m->absence.code = MR_OK;
        if (!is_answered(m) || clock_now() > quick_until)
            view_list(v, NULL, error);
    } else {
        view_refresh(v, m, error);
    }
}

struct lookup {
    const struct cluster_view *view;
    struct view_mailbox *mailbox;
    const mr_mailbox_info *info;
    mr_error outcome;
    usec_t quick_until;
};

static int lookup_run(mr_client *client, void *job, mr_error *error) {
    struct lookup *l = job;
    bool may_list = l->view->lists_when_slow;
    int code = mr_mailbox_show(client, l->mailbox->name, may_list ? SLOW_LOOKUP_MS_MAX : l->view->timeout_ms,
                               &l->info, &l->outcome);
    if (may_list && clock_now() > l->quick_until)
        return MR_ETIMEOUT;
    return code == MR_ENOTFOUND || (code == MR_EDENIED && !may_list) ? MR_OK : code;
}

static void lookup_done(void *job, const mr_error *error) {
    struct lookup *l = job;
    if (error->code || is_answered(l->mailbox)) {
        mr_info_free(l->info);
        return;
    }
    l->mailbox->info = l->info;
    l->mailbox->absence = l->outcome;
}

bool view_prefetch(struct cluster_view *v, const char *const *names, size_t count) {
    struct flight flight = {v->client};
    for (size_t i = 0; i < count; i++) {
        const struct lookup l = {v, &entry_for(v, names[i])->mailbox,
                                 .quick_until = clock_now() + QUICK_LOOKUP_MS * USEC_MS};
        if (!is_answered(l.mailbox) && !flight_add(&flight, lookup_run, lookup_done, &l, sizeof l))
            break;
    }
    if (flight_finish(&flight) != MR_OK && v->lists_when_slow)
        view_list(v, NULL, NULL);
    return !flight.error.code;
}

const mr_mailbox_info *view_find(struct cluster_view *v, const char *name, mr_error *error) {
    struct view_entry *e = v->all ? entry_find(v, name) : entry_for(v, name);
    if (!v->all && !is_answered(&e->mailbox) && !error->code)
        look_up_or_list(v, &e->mailbox, error);
    if (e && is_answered(&e->mailbox))
        return e->mailbox.info;
    return internal_mailbox_in(v->all, name);
}

/* ---- exchanges ---- */

const struct exchanges *view_exchanges(struct cluster_view *v, mr_error *error) {
    if (!v->has_exchanges) {
        v->has_exchanges = true;
        v->exchanges_error = (mr_error){0};
        exchanges_refresh(v->client, v->timeout_ms, &v->exchanges, &v->exchanges_error);
    }
    if (!v->exchanges_error.code)
        return &v->exchanges;
    if (error)
        *error = v->exchanges_error;
    return NULL;
}

/* ---- the end ---- */

void view_clear(struct cluster_view *v) {
    avl_clear(&v->entries, entry_free);
    while (v->replies_count)
        mr_info_free(v->replies[--v->replies_count]);
    v->all = NULL;
    v->lookups = 0;
    v->has_exchanges = false;
}

void view_close(struct cluster_view *v) {
    view_clear(v);
    free(v->replies);
    exchanges_free(&v->exchanges);
}
