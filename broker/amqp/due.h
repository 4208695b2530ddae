// SPDX-License-Identifier: Apache-2.0
/* Lists of what a turn has to visit. For the list NAME, an item has the fields prev_NAME and next_NAME, which
 * start as NULL. Adding an item twice, or removing one that is not there, does nothing. */
#ifndef MAILROOM_AMQP_DUE_H
#define MAILROOM_AMQP_DUE_H

#include <utlist.h>

#define DUE_ADD(list, item, name)                                                                            \
    do {                                                                                                     \
        if (!(item)->prev_##name)                                                                            \
            DL_APPEND2(list, item, prev_##name, next_##name);                                                \
    } while (0)

#define DUE_REMOVE(list, item, name)                                                                         \
    do {                                                                                                     \
        if ((item)->prev_##name)                                                                             \
            DL_DELETE2(list, item, prev_##name, next_##name);                                                \
        (item)->prev_##name = NULL;                                                                          \
    } while (0)

#endif
