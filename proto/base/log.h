// SPDX-License-Identifier: Apache-2.0
/*
 * The log, and the events of a node. One call writes the line and stores the event:
 *
 *     log_warn("cannot read %s", path);                       a line
 *     log_event(LOG_WARN, EVENT_DISK_FULL, "", "%s free", n); a line and an event
 *
 * Lines go to standard error, as `2026-01-31T12:00:00.123Z n1 shard/0 warn text` or as JSON. Each line
 * is a single write(2), so lines of several processes do not mix. Control characters are escaped, so a
 * text from outside cannot forge a line. Never log message bodies or secrets.
 *
 * Events are stored even if the log's level hides their line (supervisor/events.h).
 *
 * Repeated lines (the same event and subject, or the same format) are limited: after some lines in a
 * period, the others are only counted. The last one is written with their number.
 *
 * Pure folders do not log. They return a struct log_entry (events.h), and their host writes it.
 *
 * In a node, logging never blocks (supervisor/log_writer.h). A line that standard error refuses is dropped,
 * and a later line reports how many were. Any thread may log. Call log_open, log_redirect, log_last_words
 * and log_keep_events before starting other threads.
 */
#ifndef MAILROOM_BASE_LOG_H
#define MAILROOM_BASE_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/events.h"

enum log_format { LOG_TEXT, LOG_JSON };

/* Roles that can have a level of their own: the first part of "shard/0". */
#define LOG_ROLES(X) X(supervisor) X(controller) X(gateway) X(shard) X(admin) X(amqp)

enum log_role {
#define X(name) LOG_ROLE_##name,
    LOG_ROLES(X) LOG_ROLES_COUNT
#undef X
};

struct log_settings {
    enum log_level level; /* less important lines are not written */
    enum log_format format;
    uint8_t levels[LOG_ROLES_COUNT]; /* 1 + level for one role; 0: use `level` */
};

/* Node and process in each line, such as "n1" and "shard/0". Copied. */
void log_open(const char *node, const char *role, struct log_settings settings);
/* Makes fd the standard error of this process and its later children. Lines for systemd's journal keep their
 * priorities. */
void log_redirect(int fd);
/* From now on, use the settings in `shared` (see log_shared), which another process may change. */
void log_follow(const uint32_t *shared);
uint32_t log_shared(struct log_settings settings);
/* Also copy the text of the last error to buffer, for an obituary (cut, always terminated). The buffer
 * must live as long as the process. NULL: stop. */
void log_last_words(char *buffer, size_t size);
/* Stores an event. at: usec since 1970. Called on any thread, one call at a time. */
typedef void (*log_keeper)(void *ctx, int64_t at, const char *process, const struct log_entry *e);
void log_keep_events(log_keeper keeper, void *ctx);

/* "debug", "info", "warn" or "error"; "text" or "json". False: unknown word. */
bool log_level_parse(const char *word, enum log_level *out);
bool log_format_parse(const char *word, enum log_format *out);
const char *log_level_name(enum log_level level);
const char *event_name(enum event_kind kind);

void log_put(const struct log_entry *e);
void log_event(enum log_level level, enum event_kind event, const char *subject, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Call this often: it writes the last of the repeated lines when their period is over, and the number
 * of dropped lines. all: at the end of a process, write all of them. */
void log_tick(bool all);

#define log_write(level, ...) log_event((level), EVENT_NONE, "", __VA_ARGS__)
#define log_debug(...)        log_write(LOG_DEBUG, __VA_ARGS__)
#define log_info(...)         log_write(LOG_INFO, __VA_ARGS__)
#define log_warn(...)         log_write(LOG_WARN, __VA_ARGS__)
#define log_error(...)        log_write(LOG_ERROR, __VA_ARGS__)

#endif
