// SPDX-License-Identifier: Apache-2.0
/* The parts of search.c that rewinds use too. */
#ifndef MAILROOM_LIB_SEARCH_H
#define MAILROOM_LIB_SEARCH_H

#include "client/lib/core/info.h"
#include "client/lib/tools/view.h"

/* Adds a sentence to the notes of a result. */
void note_add(struct info *info, mr_notes *notes, const char *text);
#define NOTE(info, notes, ...) note_add(info, notes, info_format(info, __VA_ARGS__))

/* Returns the mailbox to which `m` sets messages aside. Returns NULL if there is none, and after an error. */
const mr_mailbox_info *aside_find(struct cluster_view *v, const mr_mailbox_info *m, mr_error *error);

#endif
