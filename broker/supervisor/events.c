// SPDX-License-Identifier: Apache-2.0
#include "supervisor/events.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/now.h"
#include "config/config.h"

static size_t put(struct event_bytes *out, size_t at, const char *text) {
    size_t size = strlen(text), room = sizeof out->texts - at - 1;
    if (size > room)
        for (size = room; size && ((unsigned char)text[size] & 0xc0) == 0x80;)
            size--; /* do not cut a character */
    memcpy(out->texts + at, text, size);
    out->texts[at + size] = 0;
    return at + size + 1;
}

/* The file contains these numbers. */
enum object { OBJECT_UNTOLD, OBJECT_OTHER, OBJECT_MAILBOX, OBJECT_EXCHANGE, OBJECTS };
static const char *const object_words[OBJECTS] = {"", "other", "mailbox", "exchange"};

static enum object object_of(enum event_kind kind) {
    switch (kind) {
    case EVENT_ADMINISTRATION:
        return OBJECT_OTHER;
    case EVENT_MAILBOX_ADMINISTRATION:
    case EVENT_DECLARE_MISMATCH:
    case EVENT_MESSAGES_REMOVED:
    case EVENT_MESSAGES_DROPPED:
        return OBJECT_MAILBOX;
    case EVENT_EXCHANGE_ADMINISTRATION:
        return OBJECT_EXCHANGE;
    default:
        return OBJECT_UNTOLD;
    }
}

size_t event_pack(int64_t at, const char *process, const struct log_entry *e, struct event_bytes *out) {
    const char *const texts[] = {process, event_name(e->event), e->subject, e->text};
    enum { TEXTS = sizeof texts / sizeof texts[0] };
    size_t n = 0;
    *out = (struct event_bytes){.at = at, .level = e->level, .object = object_of(e->event)};
    for (size_t i = 0; i < TEXTS && n < sizeof out->texts; i++)
        n = put(out, n, texts[i]);
    return offsetof(struct event_bytes, texts) + n;
}

bool events_open(struct ring *r, const char *folder, bool writes) {
    char path[CONFIG_PATH_BYTES_MAX + 16];
    snprintf(path, sizeof path, "%s/events", folder);
    return ring_open(r, path, EVENTS_MAX, EVENTS_SLOT_BYTES, writes);
}

bool events_add(struct ring *r, const struct event_bytes *bytes, size_t size) {
    return ring_add(r, (uint64_t)wall_us(), bytes, size);
}

static const char *next_text(const struct event_bytes *b, size_t *at) {
    const char *text = b->texts + *at;
    *at += strlen(text);
    if (*at < sizeof b->texts - 1)
        ++*at;
    return text;
}

bool events_read(const struct ring *r, unsigned i, struct event *out) {
    struct event_bytes *b = &out->bytes;
    size_t at = 0;
    out->number = ring_read(r, i, b, sizeof *b);
    b->texts[sizeof b->texts - 1] = 0;
    out->at = b->at;
    out->level = log_level_name(b->level <= LOG_ERROR ? (enum log_level)b->level : LOG_ERROR);
    out->object = object_words[b->object < OBJECTS ? b->object : OBJECT_OTHER];
    out->process = next_text(b, &at);
    out->kind = next_text(b, &at);
    out->subject = next_text(b, &at);
    out->text = next_text(b, &at);
    return out->number != 0;
}
