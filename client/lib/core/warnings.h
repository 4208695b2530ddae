// SPDX-License-Identifier: Apache-2.0
/*
 * The warnings of blocking calls. A program gets them as MR_NOTICE_WARNING. The command line and the JSON API
 * need them before the call returns, and so take them on the calling thread. No function here needs the lock.
 */
#ifndef MAILROOM_CLIENT_WARNINGS_H
#define MAILROOM_CLIENT_WARNINGS_H

#include <stdbool.h>

#include "client/include/mailroom.h"

struct warning_sink {
    void (*take)(void *ctx, const char *text); /* NULL: warnings become notices */
    void *ctx;
};

/* Sets the sink of this thread, for all clients. Returns the previous one. */
struct warning_sink warnings_direct(void (*take)(void *ctx, const char *text), void *ctx);
bool warnings_have_sink(void);
/* False if nobody would get a warning, so that the requests which find one can be saved. */
bool warnings_wanted(mr_client *c);
/* Does nothing if the text is "". A notice begins with the kind and the name of what the call concerns. */
void warning_give(mr_client *c, const char *kind, const char *name, const char *text);

#endif
