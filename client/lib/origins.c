// SPDX-License-Identifier: Apache-2.0
/* Where unverified dead letters claim to have died: what an operator reads before trusting them. */
#include <stdlib.h>
#include <string.h>

#include "client/lib/admin.h"

struct origins {
    struct info *info;
    mr_origin **list;
    size_t count;
    uint64_t left; /* messages to read */
};

bool origin_read(const void *value, size_t size, char out[NAME_BYTES_MAX + 1]) {
    out[0] = 0;
    if (!value || size > NAME_BYTES_MAX || memchr(value, 0, size))
        return false;
    memcpy(out, value, size);
    out[size] = 0;
    if (!name_valid(out))
        out[0] = 0;
    return out[0] != 0;
}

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
    char name[NAME_BYTES_MAX + 1];
    if (!m->unverified || strcmp(m->state, "ready") != 0)
        return 0;
    size_t i = 0;
    while (i < m->headers_count && strcmp(m->headers[i].name, ORIGIN_HEADER) != 0)
        i++;
    if (i < m->headers_count && origin_read(m->headers[i].value, m->headers[i].value_size, name))
        count_origin(o, name);
    return --o->left == 0;
}

int mr_mailbox_origins(mr_client *client, const char *mailbox, uint64_t most, int64_t timeout_ms,
                       const mr_origin_list **list, mr_error *error) {
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    struct origins o = {.info = info_new(NULL, sizeof **list), .left = most ? most : UINT64_MAX};
    mr_origin_list *out = info_public(o.info);
    o.list = info_piece(o.info, MR_ORIGINS_MAX * sizeof(mr_origin *));
    int code = mr_mailbox_read(client, mailbox, "default", visit, &o, timeout_ms, error);
    *out = (mr_origin_list){o.count, (const mr_origin *const *)o.list};
    *list = code == MR_OK || o.left == 0 ? out : NULL;
    if (!*list) {
        mr_info_free(out);
        return code;
    }
    error_clear(error);
    return MR_OK;
}
