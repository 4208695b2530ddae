// SPDX-License-Identifier: Apache-2.0
/* The controller's log, and its end after a fault. */
#include "base/text.h"
#include "controller/core/host/layer.h"

enum { SAY_BYTES_MAX = 512 };

void controller_event(struct controller *c, enum log_level level, enum event_kind event, const char *subject,
                      const char *format, ...) {
    char text[SAY_BYTES_MAX];
    TEXT_FORMAT(text, sizeof text, format);
    c->calls->say(c->host, &(struct log_entry){level, event, subject, format, text});
}

void controller_give_up(struct controller *c, const char *format, ...) {
    char text[SAY_BYTES_MAX];
    TEXT_FORMAT(text, sizeof text, format);
    c->calls->give_up(c->host, text);
}
