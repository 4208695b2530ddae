// SPDX-License-Identifier: Apache-2.0
/* The reply to `mailbox list`. */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "gateway/requests/lists.h"

/* Lists the mailboxes of the map. The controller sends the map before its response, which only says that the
 * map is up to date. */
static enum err send_mailboxes(void *ctx, const struct session *s, Mr__Response *m,
                               const struct map_mailbox **boxes, size_t count) {
    size_t most = count + 1, bytes = 0;
    Mr__MailboxBrief *briefs = xcalloc(most, sizeof *briefs);
    Mr__Settings *settings = xcalloc(most, sizeof *settings);
    Mr__MailboxList list = MR__MAILBOX_LIST__INIT;
    list.mailboxes = xcalloc(most, sizeof *list.mailboxes);
    m->mailbox_list = &list;
    for (size_t i = 0; i < count; i++) {
        const struct map_mailbox *box = boxes[i];
        Mr__MailboxBrief *brief = &briefs[i];
        mr__mailbox_brief__init(brief);
        brief->id = box->id;
        brief->name = (char *)(uintptr_t)box->name;
        brief->settings = &settings[i];
        brief->declaration = (ProtobufCBinaryData){box->declaration_size, box->declaration};
        rewrite_settings(box, brief->settings);
        if (response_split(s, m, &bytes, mr__mailbox_brief__get_packed_size(brief)))
            list.n_mailboxes = 0;
        list.mailboxes[list.n_mailboxes++] = brief;
    }
    enum err e = frame_send_response(s->link, m, NULL, 0);
    free(list.mailboxes);
    free(settings);
    free(briefs);
    return e;
}

static bool is_in_host(void *prefix, const struct map_mailbox *box) {
    return !prefix || vhost_contains(prefix, box->name);
}

enum { NAMED_MAX = 1024 }; /* instead of more, all mailboxes are listed */

struct named {
    size_t count;
    uint64_t ids[];
};

static uint64_t *select_named(void *ctx, size_t *count) {
    const struct named *n = ctx;
    *count = n->count;
    return memcpy(xcalloc(n->count + 1, sizeof *n->ids), n->ids, n->count * sizeof *n->ids);
}

static void list_named(struct session *s, uint64_t request, usec_t deadline, const Mr__MailboxesGet *what) {
    static const struct list_kind kind = {.select = select_named, .send = send_mailboxes, .end = free};
    struct named *n = xcalloc(1, sizeof *n + what->n_only * sizeof *n->ids);
    for (size_t i = 0; i < what->n_only; i++) {
        const struct map_mailbox *box = map_find(&s->gateway->map, what->only[i]);
        if (box)
            n->ids[n->count++] = box->id;
    }
    lists_add(s, request, deadline, "", &kind, n);
}

void mailbox_list_begin(struct session *s, uint64_t request, usec_t deadline, const Mr__MailboxesGet *what) {
    static const struct list_kind kind = {
        .wants = is_in_host, .send = send_mailboxes, .end = free, .reports_gaps = true};
    const char *vhost = what->vhost;
    if (what->n_only && what->n_only <= NAMED_MAX && !vhost[0]) {
        list_named(s, request, deadline, what);
        return;
    }
    char *prefix = vhost[0] && strlen(vhost) < ROUTE_NAME_BYTES ? xmalloc(ROUTE_PREFIX_BYTES) : NULL;
    if (prefix)
        route_prefix(vhost, prefix);
    lists_add(s, request, deadline, "", &kind, prefix);
}
