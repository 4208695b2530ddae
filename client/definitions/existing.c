// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/definitions/apply.h"
#include "client/lib/exchanges_public.h"

enum {
    SMALL_ENTRIES_MAX = 300, /* mailboxes, exchanges and bindings of a document */
    SHOW_MS = 2000
};

struct asked_mailbox {
    char name[NAME_BYTES_MAX + 1];
    const mr_mailbox_info *info;
};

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
    a->existing.by_name = count_entries(a->document->root) <= SMALL_ENTRIES_MAX;
    if (a->existing.by_name)
        mr_client_wait(a->client, MR_TIMEOUT_DEFAULT, &a->error);
    else
        mr_mailboxes(a->client, MR_TIMEOUT_DEFAULT, &a->existing.mailboxes, &a->error);
}

void existing_free(struct existing *e) {
    for (size_t i = 0; i < e->asked_count; i++)
        mr_info_free(e->asked[i].info);
    free(e->asked);
    mr_info_free(e->mailboxes);
}

/* ---- mailboxes ---- */

/* Showing a mailbox waits for its leaders. The list does not, so it takes over if they are slow. */
static void ask_for(struct apply *a, const char *name) {
    struct existing *e = &a->existing;
    struct asked_mailbox asked = {0};
    int64_t began = wall_us();
    int code = mr_mailbox_show(a->client, name, SHOW_MS, &asked.info, NULL);
    bool known = code == MR_OK || code == MR_ENOTFOUND;
    if (known) {
        name_copy(asked.name, name);
        xgrow(&e->asked, &e->asked_capacity, e->asked_count + 1, sizeof *e->asked);
        e->asked[e->asked_count++] = asked;
    }
    if (!known || wall_us() - began > SHOW_MS * USEC_MS / 4)
        mr_mailboxes(a->client, MR_TIMEOUT_DEFAULT, &e->mailboxes, &a->error);
}

static const struct asked_mailbox *find_asked(const struct existing *e, const char *name) {
    for (size_t i = 0; i < e->asked_count; i++)
        if (strcmp(e->asked[i].name, name) == 0)
            return &e->asked[i];
    return NULL;
}

static int by_name(const void *name, const void *item) {
    return strcmp(name, (*(const mr_mailbox_info *const *)item)->name);
}

const mr_declared *existing_mailbox(struct apply *a, const char *name) {
    const struct existing *e = &a->existing;
    if (!e->mailboxes && !a->error.code && !find_asked(e, name))
        ask_for(a, name);
    const struct asked_mailbox *asked = find_asked(e, name);
    if (asked)
        return asked->info ? asked->info->declared : NULL;
    if (!e->mailboxes)
        return NULL;
    const mr_mailbox_info *const *found =
        bsearch(name, e->mailboxes->mailboxes, e->mailboxes->count, sizeof(void *), by_name);
    return found ? (*found)->declared : NULL;
}

/* ---- exchanges ---- */

bool exchanges_fetch(mr_client *client, struct exchanges *table, mr_error *error) {
    const mr_exchange_list *list = NULL;
    mr_exchanges(client, 0, MR_TIMEOUT_DEFAULT, &list, error);
    bool by_headers = exchanges_from_public(list, table);
    mr_info_free(list);
    return by_headers;
}

static void fetch_part(struct apply *a, const char *exchange, const char *key, const char *target) {
    const mr_binding_options o = {
        .struct_size = sizeof o, .exchange = exchange, .key = key, .target = target};
    const mr_exchange_list *list;
    if (!a->existing.by_name || a->error.code)
        return;
    mr_binding_find(a->client, &o, MR_TIMEOUT_DEFAULT, &list, &a->error);
    exchanges_from_public(list, &a->exchanges);
    mr_info_free(list);
}

const struct exchange *existing_exchange(struct apply *a, const char *name) {
    if (!exchanges_find(&a->exchanges, name))
        fetch_part(a, name, NULL, NULL);
    return exchanges_find(&a->exchanges, name);
}

void existing_bindings(struct apply *a, const struct exchange_change *like) {
    if (like->binding.to_exchange)
        existing_exchange(a, like->binding.mailbox);
    fetch_part(a, like->exchange, like->binding.key, like->binding.mailbox);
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
            count += !bsearch(name, list->mailboxes, list->count, sizeof(void *), by_name);
    }
    mr_info_free(list);
    return count;
}

/* The bindings of the document and the cluster together, less those of the cluster. */
size_t existing_lacks_bindings(struct apply *a, const mr_vhost *host) {
    const mr_exchange_list *list;
    size_t together = 0, has = 0;
    if (mr_exchanges(a->client, 0, MR_TIMEOUT_DEFAULT, &list, NULL) != MR_OK)
        return SIZE_MAX;
    exchanges_from_public(list, &a->exchanges);
    EXCHANGES_EACH(&a->exchanges, e) {
        together += is_in_host(e->name, host) ? e->count : 0;
    }
    for (size_t i = 0; i < list->count; i++)
        has += is_in_host(list->exchanges[i]->name, host) ? list->exchanges[i]->bindings_count : 0;
    mr_info_free(list);
    return together >= has ? together - has : SIZE_MAX;
}
