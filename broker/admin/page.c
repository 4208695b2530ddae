// SPDX-License-Identifier: Apache-2.0
#include "admin/page.h"

#include <string.h>

/* NULL: there is no such file. */
static const struct page_file *page_find(const char *path) {
    for (const struct page_file *f = page_files; f->path; f++)
        if (strcmp(f->path, path) == 0)
            return f;
    return NULL;
}

bool page_answer(const char *path, struct http_answer *out) {
    const struct page_file *file = page_find(path);
    if (!file)
        return false;
    out->type = file->type;
    out->etag = file->etag;
    text_add_bytes(&out->body, file->data, file->size);
    return true;
}
