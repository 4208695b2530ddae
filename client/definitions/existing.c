// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "client/definitions/apply.h"
#include "model/exchange_news.h"

enum { SMALL_ENTRIES_MAX = 300 }; /* mailboxes, exchanges and bindings of a document */

static size_t size_of(json_t *object, const char *key) {
    json_t *value = document_get(object, key);
    return json_array_size(value) + json_object_size(value);
}

/* In mailroom's format or RabbitMQ's. */
static size_t count_entries(json_t *root) {
    json_t *exchanges = document_get(root, "exchanges"), *one;
    const char *name;
    size_t count = size_of(root, "mailboxes") + size_of(root, "queues") + size_of(root, "exchanges") +
                   size_of(root, "bindings");
    json_object_foreach(exchanges, name, one) {
        count += size_of(one, "bindings");
    }
    for (size_t i = 0; i < json_array_size(exchanges); i++)
        count += size_of(json_array_get(exchanges, i), "bindings");
    return count;
}

void existing_begin(struct apply *a) {
    a->existing.view = (struct cluster_view){.client = a->client,
                                             .timeout_ms = MR_TIMEOUT_DEFAULT,
                                             .lookups_max = SIZE_MAX,
                                             .lists_when_slow = true};
    a->existing.by_name = count_entries(a->document->root) <= SMALL_ENTRIES_MAX;
    if (a->existing.by_name)
        mr_client_wait(a->client, MR_TIMEOUT_DEFAULT, &a->error);
    else
        view_list(&a->existing.view, NULL, &a->error);
}

void existing_free(struct existing *e) {
    view_close(&e->view);
}

const mr_declared *existing_mailbox(struct apply *a, const char *name) {
    const mr_mailbox_info *info = view_find(&a->existing.view, name, &a->error);
    return info ? info->declared : NULL;
}

void existing_prefetch_mailboxes(struct apply *a) {
    const char *names[SMALL_ENTRIES_MAX], *name;
    json_t *unused;
    size_t count = 0;
    json_object_foreach(a->defined, name, unused) {
        if (count < SMALL_ENTRIES_MAX)
            names[count++] = name;
    }
    if (count > 1 && !a->existing.view.all && !a->error.code)
        view_prefetch(&a->existing.view, names, count);
}

/* ---- exchanges ---- */

static void add_binding(struct exchanges *table, const struct exchange *e, const struct binding *b) {
    struct exchange_change change;
    exchange_edit_of(e, b, true, &change);
    exchanges_change(table, &change, NULL);
}

/* The exchanges come first, because bindings may lead to them. */
static void add_exchanges(struct exchanges *table, const struct exchanges *more) {
    EXCHANGES_EACH(more, e) {
        exchanges_put(table, e);
    }
    EXCHANGES_EACH(more, e) {
        BINDINGS_EACH(e, b) {
            add_binding(table, e, b);
        }
    }
}

struct part {
    struct apply *apply;
    struct exchange_change like;
    struct exchanges table;
};

enum { PART_ID_BYTES = 2 * (NAME_BYTES_MAX + 1) + EXCHANGE_KEY_BYTES_MAX + 1 };

static const char *part_id(const struct exchange_change *like, char out[PART_ID_BYTES]) {
    snprintf(out, PART_ID_BYTES, "%s %s %s", like->exchange, like->binding.mailbox, like->binding.key);
    return out;
}

static int part_run(mr_client *client, void *job, mr_error *error) {
    struct part *p = job;
    return internal_exchanges(client, &p->like, MR_TIMEOUT_DEFAULT, &p->table, error);
}

static void part_done(void *job, const mr_error *error) {
    struct part *p = job;
    char id[PART_ID_BYTES];
    add_exchanges(&p->apply->exchanges, &p->table);
    exchanges_free(&p->table);
    if (!error->code)
        json_object_set_new_nocheck(p->apply->existing.fetched, part_id(&p->like, id), json_true());
}

static void fetch_part(struct apply *a, const struct exchange_change *like) {
    char id[PART_ID_BYTES];
    if (!a->existing.by_name || a->error.code || json_object_get(a->existing.fetched, part_id(like, id)))
        return;
    struct part p = {a, *like};
    part_run(a->client, &p, &a->error);
    part_done(&p, &a->error);
}

static void prefetch_part(struct apply *a, struct flight *flight, const char *exchange, json_t *binding) {
    const char *key = json_string_value(document_get(binding, "key"));
    const char *mailbox = json_string_value(document_get(binding, "mailbox"));
    struct part p = {a};
    if (binding && !(mailbox && name_valid(mailbox)))
        return;
    name_copy(p.like.exchange, exchange);
    name_copy(p.like.binding.mailbox, mailbox ? mailbox : "");
    snprintf(p.like.binding.key, sizeof p.like.binding.key, "%s", key ? key : "");
    flight_add(flight, part_run, part_done, &p, sizeof p);
}

void existing_prefetch_exchanges(struct apply *a, json_t *exchanges) {
    struct flight flight = {a->client};
    const char *name;
    json_t *exchange, *binding;
    size_t i;
    a->existing.fetched = document_keep(a->document, json_object(), 0);
    if (!a->existing.by_name || a->error.code)
        return;
    json_object_foreach(exchanges, name, exchange) {
        prefetch_part(a, &flight, name, NULL);
        json_array_foreach(document_get(exchange, "bindings"), i, binding) {
            prefetch_part(a, &flight, name, binding);
        }
    }
    flight_finish(&flight);
}

const struct exchange *existing_exchange(struct apply *a, const char *name) {
    if (!exchanges_find(&a->exchanges, name)) {
        struct exchange_change like = {0};
        snprintf(like.exchange, sizeof like.exchange, "%s", name);
        fetch_part(a, &like);
    }
    return exchanges_find(&a->exchanges, name);
}

void existing_bindings(struct apply *a, const struct exchange_change *like) {
    if (like->binding.to_exchange)
        existing_exchange(a, like->binding.mailbox);
    fetch_part(a, like);
}

/* ---- asking again ---- */

static bool is_in_host(const char *stored_name, const mr_vhost *host) {
    size_t size = strlen(host->prefix);
    return route_prefix_size(stored_name) == size && strncmp(stored_name, host->prefix, size) == 0;
}

size_t existing_lacks_mailboxes(struct apply *a, const mr_vhost *host) {
    const mr_mailbox_list *list;
    const char *name;
    json_t *unused;
    size_t count = 0;
    if (mr_mailboxes_in(a->client, host->name, MR_TIMEOUT_DEFAULT, &list, NULL) != MR_OK)
        return SIZE_MAX;
    json_object_foreach(a->defined, name, unused) {
        if (is_in_host(name, host))
            count += !internal_mailbox_in(list, name);
    }
    mr_info_free(list);
    return count;
}

static size_t count_bindings(const struct exchanges *table, const mr_vhost *host) {
    size_t count = 0;
    EXCHANGES_EACH(table, e) {
        count += is_in_host(e->name, host) ? e->count : 0;
    }
    return count;
}

/* The bindings of the document and the cluster together, less those of the cluster. */
size_t existing_lacks_bindings(struct apply *a, const mr_vhost *host) {
    struct exchanges now = {0};
    if (internal_exchanges(a->client, NULL, MR_TIMEOUT_DEFAULT, &now, NULL) != MR_OK)
        return SIZE_MAX;
    add_exchanges(&a->exchanges, &now);
    size_t together = count_bindings(&a->exchanges, host), has = count_bindings(&now, host);
    exchanges_free(&now);
    return together >= has ? together - has : SIZE_MAX;
}
