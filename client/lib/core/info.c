// SPDX-License-Identifier: Apache-2.0
/* Allocates and frees the results of requests. */
#include <stddef.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "client/lib/core/info.h"

struct piece {
    struct piece *next;
    _Alignas(16) char bytes[];
};

struct info { /* directly before the public struct in memory */
    Mr__Response *response;
    struct piece *pieces;
    _Alignas(16) char bytes[];
};

struct info *info_new(Mr__Response *response, size_t size) {
    struct info *info = xcalloc(1, sizeof *info + size);
    info->response = response;
    return info;
}

void *info_piece(struct info *info, size_t size) {
    struct piece *p = xcalloc(1, sizeof *p + size);
    p->next = info->pieces;
    info->pieces = p;
    return p->bytes;
}

const char *info_format(struct info *info, const char *format, ...) {
    char text[INFO_TEXT_BYTES];
    TEXT_FORMAT(text, sizeof text, format);
    return info_text(info, text);
}

void *info_list(struct info *info, size_t count, size_t each) {
    size_t size = (each + 15) / 16 * 16;
    char **list = info_piece(info, count * sizeof *list);
    char *items = info_piece(info, count * size);
    for (size_t i = 0; i < count; i++)
        list[i] = items + i * size;
    return list;
}

void mr_info_free(const void *public) {
    if (!public)
        return;
    struct info *info = (struct info *)(void *)((char *)public - offsetof(struct info, bytes));
    struct piece *p = info->pieces, *next;
    for (; p; p = next) {
        next = p->next;
        free(p);
    }
    mr__response__free_unpacked(info->response, NULL);
    free(info);
}

const Mr__Response *info_response(const void *public) {
    return ((const struct info *)(const void *)((const char *)public - offsetof(struct info, bytes)))
        ->response;
}

void *info_public(struct info *info) {
    return info->bytes;
}
