// SPDX-License-Identifier: Apache-2.0
/* The shard's log. */
#include "base/text.h"
#include "shard/core/host/layer.h"

void shard_event(struct shard *s, enum log_level level, enum event_kind event, const char *subject,
                 const char *format, ...) {
    char text[SAY_BYTES_MAX];
    TEXT_FORMAT(text, sizeof text, format);
    s->calls->say(s->host, &(struct log_entry){level, event, subject, format, text});
}
