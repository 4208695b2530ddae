// SPDX-License-Identifier: Apache-2.0
/* Where unverified dead letters claim to have died: what an operator reads before trusting them. */
#include "client/lib/tools/origins.h"

#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/xalloc.h"
#include "model/death_headers.h"
#include "model/status/states.h"

#define HEAD_HEADER "amqp-0-9-1" /* the properties of an AMQP 0-9-1 message, perhaps in several parts */

static bool is_named(const struct batch_field *header, const char *name) {
    return header->name_size == strlen(name) && memcmp(header->name, name, header->name_size) == 0;
}

static bool text_read(const struct batch_field *headers, size_t count, const char *name,
                      char out[ROUTE_NAME_BYTES]) {
    for (size_t i = 0; i < count; i++)
        if (is_named(&headers[i], name))
            return death_queue_of_text(headers[i].value, headers[i].value_size, out);
    return false;
}

bool origin_read(const struct batch_field *headers, size_t count, struct origin *out) {
    char name[ROUTE_NAME_BYTES];
    struct encoder head = {0};
    out->mailbox[0] = out->subscription[0] = out->queue[0] = 0;
    if (text_read(headers, count, ORIGIN_HEADER, name) && name_valid(name)) {
        name_copy(out->mailbox, name);
        if (text_read(headers, count, DEAD_PREFIX "subscription", name) && name_valid(name))
            name_copy(out->subscription, name);
        return true;
    }
    for (size_t i = 0; i < count; i++)
        if (is_named(&headers[i], HEAD_HEADER))
            encode_raw(&head, headers[i].value, headers[i].value_size);
    bool found = death_queue_of_head(head.data, head.size, out->queue) ||
                 text_read(headers, count, LAST_DEATH_HEADER, out->queue);
    encoder_free(&head);
    return found;
}

int origin_resolve(struct origin_finder *f, struct origin *o, mr_error *error) {
    char prefix[ROUTE_PREFIX_BYTES], address[ROUTE_ADDRESS_BYTES];
    const mr_resolved *resolved = NULL;
    mr_error why;
    for (size_t i = 0; i < f->count; i++)
        if (strcmp(f->known[i].queue, o->queue) == 0) {
            *o = f->known[i];
            return MR_OK;
        }
    if (f->count == MR_ORIGINS_MAX)
        return MR_OK;
    snprintf(prefix, sizeof prefix, "%.*s", (int)route_prefix_size(f->holder), f->holder);
    route_address(prefix, o->queue, address);
    if (mr_mailbox_resolve(f->client, address, f->timeout_ms, &resolved, &why) && why.code != MR_EDENIED) {
        *error = why;
        return why.code;
    }
    /* in the default virtual host, the name "vh.HOST.NAME" may reach another one */
    if (resolved && resolved->settings && route_prefix_size(resolved->mailbox) == strlen(prefix))
        name_copy(o->mailbox, resolved->mailbox);
    mr_info_free(resolved);
    xgrow(&f->known, &f->capacity, f->count + 1, sizeof *f->known);
    f->known[f->count++] = *o;
    return MR_OK;
}

/* ---- the list ---- */

struct origins {
    struct info *info;
    mr_origin **list;
    size_t count;
    uint64_t left; /* messages to read */
    struct origin_finder finder;
    mr_error error; /* of the finder */
};

static void count_origin(struct origins *o, const char *name) {
    size_t i = 0;
    while (i < o->count && strcmp(o->list[i]->mailbox, name) != 0)
        i++;
    if (i == MR_ORIGINS_MAX)
        return;
    if (i == o->count) {
        o->list[o->count++] = info_piece(o->info, sizeof **o->list);
        o->list[i]->mailbox = strcpy(info_piece(o->info, strlen(name) + 1), name);
    }
    o->list[i]->messages++;
}

static int visit(void *ctx, const mr_peeked *m) {
    struct origins *o = ctx;
    struct batch_field headers[BATCH_HEADERS_MAX];
    struct origin origin;
    size_t count = 0;
    if (!state_is(m->state, STATE_READY))
        return 0;
    for (const mr_header *h = m->headers; count < m->headers_count && count < BATCH_HEADERS_MAX; h++)
        headers[count++] = (struct batch_field){
            .name = h->name, .name_size = strlen(h->name), .value = h->value, .value_size = h->value_size};
    origin_read(headers, count, &origin);
    if (!m->unverified && !origin.queue[0])
        return 0;
    if (origin.queue[0] && origin_resolve(&o->finder, &origin, &o->error) != MR_OK)
        return 1;
    if (origin.mailbox[0])
        count_origin(o, origin.mailbox);
    return --o->left == 0;
}

int mr_mailbox_origins(mr_client *client, const char *mailbox, uint64_t most, int64_t timeout_ms,
                       const mr_origin_list **list, mr_error *error) {
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    struct origins o = {.info = info_new(NULL, sizeof **list),
                        .left = most ? most : UINT64_MAX,
                        .finder = {.client = client, .holder = mailbox, .timeout_ms = timeout_ms}};
    mr_origin_list *out = info_public(o.info);
    o.list = info_piece(o.info, MR_ORIGINS_MAX * sizeof(mr_origin *));
    int code = mr_mailbox_read(client, mailbox, "default", visit, &o, timeout_ms, error);
    free(o.finder.known);
    if (o.error.code)
        code = error_set(error, o.error.code, "%s", o.error.text);
    *out = (mr_origin_list){o.count, (const mr_origin *const *)o.list};
    *list = code == MR_OK || o.left == 0 ? out : NULL;
    if (!*list) {
        mr_info_free(out);
        return code;
    }
    error_clear(error);
    return MR_OK;
}
