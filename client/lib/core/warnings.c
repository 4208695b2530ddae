// SPDX-License-Identifier: Apache-2.0
#include "client/lib/core/warnings.h"

#include <stdio.h>

#include "client/lib/core/core.h"

static _Thread_local struct warning_sink sink;

struct warning_sink warnings_direct(void (*take)(void *ctx, const char *text), void *ctx) {
    const struct warning_sink previous = sink;
    sink = (struct warning_sink){take, ctx};
    return previous;
}

bool warnings_have_sink(void) {
    return sink.take;
}

bool warnings_wanted(mr_client *c) {
    if (sink.take)
        return true;
    client_lock(c);
    bool has_room = notices_have_room(c);
    client_unlock(c);
    return has_room;
}

void warning_give(mr_client *c, const char *kind, const char *name, const char *text) {
    mr_error detail = {.code = MR_EINVALID};
    if (!text[0])
        return;
    if (sink.take) {
        sink.take(sink.ctx, text);
        return;
    }
    error_set(&detail, MR_EINVALID, "%s %.64s: %s", kind, name, text);
    client_lock(c);
    if (notices_have_room(c))
        notice_push(c, MR_NOTICE_WARNING, &detail);
    client_unlock(c);
}
