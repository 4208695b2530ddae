// SPDX-License-Identifier: Apache-2.0
#include "peering/roster.h"

#include <stdlib.h>

#include "base/xalloc.h"

enum { PAGE_CONNECTIONS = 256 };

struct roster_page {
    uint64_t from, next;
    size_t count;
    Mr__Connection items[PAGE_CONNECTIONS], *list[PAGE_CONNECTIONS];
};

void roster_add(struct roster_page *page, const Mr__Connection *connection) {
    if (connection->id < page->from || page->next)
        return;
    if (page->count == PAGE_CONNECTIONS) {
        page->next = connection->id;
        return;
    }
    page->list[page->count] = &page->items[page->count];
    page->items[page->count++] = *connection;
}

void roster_answer(const struct roster *roster, void *ctx, struct link *link, const Mr__Request *m) {
    if (m->what_case == MR__REQUEST__WHAT_CONNECTION_LIST) {
        struct roster_page *page = xcalloc(1, sizeof *page);
        page->from = m->connection_list->from;
        roster->list(ctx, page);
        SEND(link, response, .request = m->request, .what_case = MR__RESPONSE__WHAT_CONNECTIONS,
             .connections =
                 NEW(connections, .items = page->list, .n_items = page->count, .next = page->next));
        free(page);
    } else {
        bool found =
            m->what_case == MR__REQUEST__WHAT_CONNECTION_CLOSE && roster->close(ctx, m->connection_close->id);
        SEND(link, response, .request = m->request, .code = found ? ERR_OK : ERR_NOT_FOUND,
             .text = found ? NULL : (char *)"connection not found");
    }
}
