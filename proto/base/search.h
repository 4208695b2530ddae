// SPDX-License-Identifier: Apache-2.0
/* Binary search. */
#ifndef MAILROOM_BASE_SEARCH_H
#define MAILROOM_BASE_SEARCH_H

#include <stdint.h>

/*
 * Returns the first position `i` in [begin, end) for which the expression `is_before` is false, or `end` if
 * there is none. All positions for which the expression is true must come first.
 *
 *     size_t at = LOWER_BOUND(i, 0, count, items[i].id < id);
 *
 * This is a macro so that the comparison is compiled into the loop.
 */
#define LOWER_BOUND(i, begin, end, is_before)                                                                \
    ({                                                                                                       \
        uint64_t search_low = (begin), search_high = (end);                                                  \
        while (search_low < search_high) {                                                                   \
            uint64_t i = search_low + (search_high - search_low) / 2;                                        \
            if (is_before)                                                                                   \
                search_low = i + 1;                                                                          \
            else                                                                                             \
                search_high = i;                                                                             \
        }                                                                                                    \
        search_low;                                                                                          \
    })

#endif
