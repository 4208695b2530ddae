// SPDX-License-Identifier: Apache-2.0
#include "peering/roster.h"

#include <stdlib.h>

#include "base/xalloc.h"

enum { PAGE_CONNECTIONS = 256, PAGE_PARTS = 1024, PAGE_BYTES = 256 << 10 };

struct roster_page {
    const Mr__ConnectionsGet *asked;
    uint64_t next, next_part;
    size_t count, parts, bytes;
    Mr__Connection items[PAGE_CONNECTIONS], *list[PAGE_CONNECTIONS];
    Mr__ConnectionChannel channels[PAGE_PARTS], *channel_list[PAGE_PARTS];
    Mr__ConnectionConsumer consumers[PAGE_PARTS], *consumer_list[PAGE_PARTS];
};

const Mr__ConnectionsGet *roster_asked(const struct roster_page *page) {
    return page->asked;
}

bool roster_wants(const struct roster_page *page, uint64_t id) {
    return !page->next && id >= page->asked->from && (!page->asked->only || id == page->asked->only);
}

Mr__Connection *roster_add(struct roster_page *page, const Mr__Connection *connection) {
    if (!roster_wants(page, connection->id))
        return NULL;
    if (page->count == PAGE_CONNECTIONS || page->bytes >= PAGE_BYTES) {
        page->next = connection->id;
        return NULL;
    }
    Mr__Connection *copy = &page->items[page->count];
    *copy = *connection;
    copy->channel_list = page->channel_list + page->parts;
    copy->consumer_list = page->consumer_list + page->parts;
    page->bytes += mr__connection__get_packed_size(copy);
    page->list[page->count++] = copy;
    return copy;
}

bool roster_wants_part(const struct roster_page *page, uint64_t place) {
    bool resumed = page->items[page->count - 1].id == page->asked->from;
    return !page->next && (!resumed || place >= page->asked->from_part);
}

/* False: the page is full, and the next one starts with this part. */
static bool takes_part(struct roster_page *page, uint64_t place, const ProtobufCMessage *part) {
    if (page->parts == PAGE_PARTS || page->bytes >= PAGE_BYTES) {
        page->next = page->items[page->count - 1].id;
        page->next_part = place;
    }
    page->bytes += protobuf_c_message_get_packed_size(part);
    return !page->next;
}

void roster_add_channel(struct roster_page *page, uint64_t place, const Mr__ConnectionChannel *channel) {
    Mr__Connection *c = &page->items[page->count - 1];
    if (!takes_part(page, place, &channel->base))
        return;
    page->channels[page->parts] = *channel;
    c->channel_list[c->n_channel_list++] = &page->channels[page->parts++];
}

void roster_add_consumer(struct roster_page *page, uint64_t place, const Mr__ConnectionConsumer *consumer) {
    Mr__Connection *c = &page->items[page->count - 1];
    if (!takes_part(page, place, &consumer->base))
        return;
    page->consumers[page->parts] = *consumer;
    page->consumers[page->parts].queue = xstrdup(consumer->queue);
    c->consumer_list[c->n_consumer_list++] = &page->consumers[page->parts++];
}

void roster_answer(const struct roster *roster, void *ctx, struct link *link, const Mr__Request *m) {
    if (m->what_case == MR__REQUEST__WHAT_CONNECTION_LIST) {
        struct roster_page *page = xcalloc(1, sizeof *page);
        page->asked = m->connection_list;
        roster->list(ctx, page);
        SEND(link, response, .request = m->request, .what_case = MR__RESPONSE__WHAT_CONNECTIONS,
             .connections = NEW(connections, .items = page->list, .n_items = page->count, .next = page->next,
                                .next_part = page->next_part));
        for (size_t i = 0; i < page->parts; i++)
            free(page->consumers[i].queue);
        free(page);
    } else {
        bool closes =
            m->what_case == MR__REQUEST__WHAT_CONNECTION_CLOSE ||
            (m->what_case == MR__REQUEST__WHAT_CONNECTION_CLOSE_OWN && m->connection_close->owner[0]);
        bool found = closes && roster->close(ctx, m->connection_close);
        SEND(link, response, .request = m->request, .code = found ? ERR_OK : ERR_NOT_FOUND,
             .text = found ? NULL : (char *)"connection not found");
    }
}
