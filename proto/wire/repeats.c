// SPDX-License-Identifier: Apache-2.0
#include "wire/repeats.h"

#include <stdlib.h>
#include <string.h>

#include "wire/shares.h"

static bool is_repeatable(size_t size) {
    return size >= REPEAT_BYTES_MIN && size <= REPEAT_BYTES_MAX;
}

/* Deliveries share their bytes. A batch is copied, because its leader writes into its header. */
static bool take(struct body **slot, size_t own, struct body **body) {
    struct body *whole = *slot;
    if (!whole || (*body ? (*body)->size : 0) != own)
        return false;
    if (own) {
        whole = body_copy(whole->data, whole->size);
        memcpy(whole->data, (*body)->data, own);
        body_drop(*slot);
    }
    body_drop(*body);
    *body = whole;
    *slot = NULL;
    return true;
}

bool repeats_restore(struct repeats *r, uint16_t type, uint16_t mark, struct body **body) {
    size_t own = shares_own_bytes(type), to = mark & 0xff, from = mark >> 8;
    if (own == SIZE_MAX || to > REPEAT_SLOTS || from > REPEAT_SLOTS)
        return false;
    if (from && !take(&r->kept[from - 1], own, body))
        return false;
    if (!to)
        return true;
    if (r->kept[to - 1] || !*body || !is_repeatable((*body)->size))
        return false;
    r->kept[to - 1] = body_keep(*body);
    return true;
}

void repeats_free(struct repeats *r) {
    for (size_t i = 0; r && i < REPEAT_SLOTS; i++)
        body_drop(r->kept[i]);
    free(r);
}
