// SPDX-License-Identifier: Apache-2.0
/* An addition to uthash. */
#ifndef MAILROOM_BASE_HASH_H
#define MAILROOM_BASE_HASH_H

#include <uthash.h>

/* Empties the table `head`, whose items have the handle `hh`, and then calls `free_item` with each item. */
#define HASH_FREE_ALL(head, free_item)                                                                       \
    do {                                                                                                     \
        __typeof__(head) hash_item = (head);                                                                 \
        HASH_CLEAR(hh, head);                                                                                \
        while (hash_item) {                                                                                  \
            void *hash_next = hash_item->hh.next;                                                            \
            free_item(hash_item);                                                                            \
            hash_item = hash_next;                                                                           \
        }                                                                                                    \
    } while (0)

#endif
