// SPDX-License-Identifier: Apache-2.0
#include "base/log.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/counters.h"

#include "base/crc.h"
#include "base/now.h"
#include "base/text.h"
#include "base/units.h"
#include "base/utf8.h"

enum {
    LOG_LINE_BYTES_MAX = 4096, /* a pipe accepts this much at once */
    LOG_TEXT_BYTES_MAX = 1700, /* fits even if every character must be escaped */
    LOG_HELD_BYTES_MAX = 512,
    LOG_NAME_BYTES_MAX = 64,
    LOG_SUBJECT_BYTES_MAX = 160,
    LOG_CAUSES_MAX = 64 /* counted at the same time */
};

static char log_node[LOG_NAME_BYTES_MAX] = "-";
static char log_role[LOG_NAME_BYTES_MAX] = "-";
static int own_role = -1;                    /* enum log_role; -1: none of these */
static uint32_t own_settings = 1 + LOG_INFO; /* log_shared */
static const uint32_t *shared_settings;
static bool to_journal;
static char *last_words;
static size_t last_words_size;
static log_keeper keeper;
static void *keeper_ctx;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* everything below, and the order of lines */
static unsigned dropped;                                 /* atomic: lines since the last written one */

static const char *const level_names[] = {"debug", "info", "warn", "error", NULL};
static const char *const level_priorities[] = {"<7>", "<6>", "<4>", "<3>"}; /* sd-daemon(3) */
static const char *const format_names[] = {"text", "json", NULL};
#define X(name) #name,
static const char *const role_names[] = {LOG_ROLES(X)};
#undef X
static const struct {
    const char *word;
    unsigned lines, period_s;
} events[] = {{"", LOG_LINES, LOG_PERIOD_S},
#define X(name, word, lines, period) {word, lines, period},
              EVENTS(X)
#undef X
};

/* ---- settings ---- */

static int index_of(const char *word, size_t size, const char *const *names, int count) {
    int i = 0;
    while (i < count && (strncmp(word, names[i], size) != 0 || names[i][size]))
        i++;
    return i < count ? i : -1;
}

static const char *name_of_stderr(char name[LOG_NAME_BYTES_MAX]) {
    struct stat st = {0};
    fstat(STDERR_FILENO, &st);
    snprintf(name, LOG_NAME_BYTES_MAX, "%llu:%llu", (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
    return name;
}

/* The variable may be inherited from a service whose standard error was another one (systemd.exec(5)). */
static bool stderr_is_journal(void) {
    char name[LOG_NAME_BYTES_MAX];
    const char *stream = getenv("JOURNAL_STREAM");
    return stream && strcmp(stream, name_of_stderr(name)) == 0;
}

void log_redirect(int fd) {
    char name[LOG_NAME_BYTES_MAX];
    to_journal = stderr_is_journal();
    dup2(fd, STDERR_FILENO);
    if (to_journal)
        setenv("JOURNAL_STREAM", name_of_stderr(name), 1);
}

void log_open(const char *node, const char *role, struct log_settings settings) {
    to_journal = stderr_is_journal();
    snprintf(log_node, sizeof log_node, "%s", node);
    snprintf(log_role, sizeof log_role, "%s", role);
    own_role = index_of(role, strcspn(role, "/"), role_names, LOG_ROLES_COUNT);
    own_settings = log_shared(settings);
}

/* Packed into one number: 1 + level, format, and LOG_ROLE_BITS for each role. 0: not set. */
enum { LOG_ROLES_AT = 12, LOG_ROLE_BITS = 3 };
_Static_assert(LOG_ROLES_AT + LOG_ROLES_COUNT * LOG_ROLE_BITS <= 32, "all roles fit");

uint32_t log_shared(struct log_settings settings) {
    uint32_t shared = 1 + (uint32_t)settings.level + ((uint32_t)settings.format << 8);
    for (int i = 0; i < LOG_ROLES_COUNT; i++)
        shared |= (uint32_t)settings.levels[i] << (LOG_ROLES_AT + i * LOG_ROLE_BITS);
    return shared;
}

void log_follow(const uint32_t *shared) {
    shared_settings = shared;
}

/* The settings of this process; `levels` is not filled in. */
static struct log_settings settings_now(void) {
    uint32_t s = shared_settings ? __atomic_load_n(shared_settings, __ATOMIC_RELAXED) : 0;
    s = s ? s : own_settings;
    uint32_t level = own_role < 0 ? 0 : s >> (LOG_ROLES_AT + own_role * LOG_ROLE_BITS) & 7;
    return (struct log_settings){(enum log_level)((level ? level : s & 0xff) - 1),
                                 (enum log_format)(s >> 8 & 0xf)};
}

void log_last_words(char *buffer, size_t size) {
    last_words = buffer;
    last_words_size = size;
}

void log_keep_events(log_keeper keep, void *ctx) {
    pthread_mutex_lock(&lock);
    keeper = keep;
    keeper_ctx = ctx;
    pthread_mutex_unlock(&lock);
}

bool log_level_parse(const char *word, enum log_level *out) {
    int i = choice_equal(word, "warning") ? LOG_WARN : choice_parse(word, level_names);
    if (i >= 0)
        *out = (enum log_level)i;
    return i >= 0;
}

bool log_format_parse(const char *word, enum log_format *out) {
    int i = choice_parse(word, format_names);
    if (i >= 0)
        *out = (enum log_format)i;
    return i >= 0;
}

const char *log_level_name(enum log_level level) {
    return level_names[level];
}

const char *event_name(enum event_kind kind) {
    return events[kind].word;
}

/* ---- a line ---- */

struct line {
    size_t size;
    char bytes[LOG_LINE_BYTES_MAX];
};

enum { LINE_END_BYTES = 4 /* for the end of a JSON line and the newline; always reserved */ };

static void put(struct line *l, const char *bytes, size_t size) {
    if (size > sizeof l->bytes - LINE_END_BYTES - l->size)
        return;
    memcpy(l->bytes + l->size, bytes, size);
    l->size += size;
}

static void put_word(struct line *l, const char *word) {
    put(l, word, strlen(word));
}

static void put_time(struct line *l, int64_t at) {
    char text[40];
    struct tm utc;
    time_t seconds = (time_t)(at / 1000000);
    gmtime_r(&seconds, &utc);
    size_t n = strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &utc);
    put(l, text, n + (size_t)snprintf(text + n, sizeof text - n, ".%03dZ", (int)(at / 1000 % 1000)));
}

static void put_member(struct line *l, const char *name, const char *value) {
    put_word(l, "\",\"");
    put_word(l, name);
    put_word(l, "\":\"");
    for (size_t plain; *value; value += plain + 1) {
        plain = strcspn(value, "\"\\");
        put(l, value, plain);
        if (!value[plain])
            return;
        put(l, (char[]){'\\', value[plain]}, 2);
    }
}

static bool write_line(int64_t at, const struct log_entry *e, enum log_format format) {
    struct line l = {0};
    if (to_journal)
        put_word(&l, level_priorities[e->level]);
    if (format == LOG_JSON) {
        put_word(&l, "{\"time\":\"");
        put_time(&l, at);
        put_member(&l, "node", log_node);
        put_member(&l, "process", log_role);
        put_member(&l, "level", level_names[e->level]);
        if (e->event)
            put_member(&l, "kind", events[e->event].word);
        if (e->event && e->subject[0])
            put_member(&l, "subject", e->subject);
        put_member(&l, "text", e->text);
        memcpy(l.bytes + l.size, "\"}\n", 3);
        l.size += 3;
    } else {
        const char *const words[] = {log_node, log_role, level_names[e->level], e->text};
        put_time(&l, at);
        for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
            put_word(&l, " ");
            put_word(&l, words[i]);
        }
        if (e->event) {
            put_word(&l, " [");
            put_word(&l, events[e->event].word);
            put_word(&l, "]");
        }
        l.bytes[l.size++] = '\n';
    }
    return write(STDERR_FILENO, l.bytes, l.size) >= 0;
}

/* False: there is still no room. */
static bool report_dropped(int64_t at, enum log_format format) {
    char text[96];
    if (!dropped)
        return true;
    snprintf(text, sizeof text, "%u log lines dropped: standard error was not read in time", dropped);
    if (write_line(at, &(struct log_entry){.level = LOG_WARN, .text = text}, format))
        __atomic_store_n(&dropped, 0, __ATOMIC_RELAXED);
    return !dropped;
}

static void print(int64_t at, const struct log_entry *e, enum log_format format) {
    if (!report_dropped(at, format) || !write_line(at, e, format))
        __atomic_add_fetch(&dropped, 1, __ATOMIC_RELAXED);
}

/* Write it to the log, the events, or both. */
static void emit(const struct log_entry *e) {
    struct log_settings s = settings_now();
    int64_t at = clock_usec(CLOCK_REALTIME);
    if (e->level >= s.level)
        print(at, e, s.format);
    if (e->event && e->level > LOG_DEBUG && keeper)
        keeper(keeper_ctx, at, log_role, e);
}

/* ---- repeated lines ---- */

static struct cause {
    uint64_t key; /* 0: free */
    int64_t since;
    unsigned period_s;
    unsigned lines;        /* lines written in this period */
    unsigned held;         /* lines only counted */
    struct log_entry last; /* the last one of those */
    char subject[LOG_SUBJECT_BYTES_MAX], text[LOG_HELD_BYTES_MAX];
} causes[LOG_CAUSES_MAX];
static unsigned held_causes; /* atomic: causes with held lines */

static uint64_t key_of(const struct log_entry *e, const char *subject) {
    uint64_t key = e->event ? e->event : (uint64_t)(uintptr_t)e->cause;
    key ^= (uint64_t)crc32c(0, subject, strlen(subject)) << 32;
    return key ? key : 1;
}

/* The period of this cause has ended. */
static void summarise(struct cause *c, int64_t now) {
    char text[LOG_HELD_BYTES_MAX + 64];
    struct log_entry e = c->last;
    snprintf(text, sizeof text, "%s ... and %u more like this in the last %lld s", c->text, c->held - 1,
             (long long)((now - c->since) / 1000000 + 1));
    e.subject = c->subject;
    e.text = c->held > 1 ? text : c->text;
    if (c->held) {
        __atomic_sub_fetch(&held_causes, 1, __ATOMIC_RELAXED);
        emit(&e);
    }
    c->key = 0;
}

static void summarise_due(int64_t now, bool all) {
    for (struct cause *c = causes; c < causes + LOG_CAUSES_MAX; c++)
        if (c->key && (all || now - c->since >= c->period_s * INT64_C(1000000)))
            summarise(c, now);
}

static struct cause *find(uint64_t key) {
    struct cause *c = causes;
    while (c < causes + LOG_CAUSES_MAX && c->key != key)
        c++;
    return c < causes + LOG_CAUSES_MAX ? c : NULL;
}

/* If there are too many subjects, they share one cause. */
static struct cause *cause_of(const struct log_entry *e, int64_t now) {
    uint64_t key = key_of(e, e->subject);
    struct cause *c = find(key), *oldest = causes;
    if (!c && !find(0))
        c = find(key = key_of(e, ""));
    if (c)
        return c;
    for (c = causes; oldest->key && c < causes + LOG_CAUSES_MAX; c++)
        if (!c->key || c->since < oldest->since)
            oldest = c;
    if (oldest->key)
        summarise(oldest, now);
    *oldest = (struct cause){.key = key, .since = now, .period_s = events[e->event].period_s};
    return oldest;
}

void log_tick(bool all) {
    if (!__atomic_load_n(&held_causes, __ATOMIC_RELAXED) && !__atomic_load_n(&dropped, __ATOMIC_RELAXED))
        return;
    pthread_mutex_lock(&lock);
    report_dropped(clock_usec(CLOCK_REALTIME), settings_now().format);
    summarise_due(clock_usec(CLOCK_MONOTONIC), all);
    pthread_mutex_unlock(&lock);
}

/* ---- writing ---- */

/* Size of the UTF-8 character at p; 0: not UTF-8, or a control character. */
static size_t character_size(const unsigned char *p) {
    uint32_t code;
    size_t size = utf8_decode(p, UTF8_CHARACTER_BYTES_MAX, &code);
    return utf8_is_control(code) ? 0 : size;
}

/* Escape everything that could start a new line or control a terminal as \xNN. The result is UTF-8,
 * cut to the available space. */
static const char *cleaned(const char *text, char *out, size_t size) {
    size_t n = 0;
    for (const unsigned char *p = (const unsigned char *)text; *p;) {
        size_t whole = character_size(p);
        if (n + (whole ? whole : 4) >= size)
            break;
        if (whole)
            memcpy(out + n, p, whole);
        else
            snprintf(out + n, size - n, "\\x%02x", *p);
        n += whole ? whole : 4;
        p += whole ? whole : 1;
    }
    out[n] = 0;
    return out;
}

/* Whether the line or the event is wanted. */
static bool is_enabled(enum log_level level, enum event_kind event) {
    return level >= settings_now().level || (event && level > LOG_DEBUG);
}

void log_put(const struct log_entry *entry) {
    char subject[LOG_SUBJECT_BYTES_MAX], text[LOG_TEXT_BYTES_MAX];
    struct log_entry e = *entry;
    counters_add(COUNTER_logged_errors, e.level == LOG_ERROR);
    if (!is_enabled(e.level, e.event))
        return;
    e.subject = cleaned(e.event ? e.subject : "", subject, sizeof subject);
    e.text = cleaned(e.text, text, sizeof text);
    pthread_mutex_lock(&lock);
    int64_t now = clock_usec(CLOCK_MONOTONIC);
    summarise_due(now, false);
    struct cause *c = e.level == LOG_DEBUG || !events[e.event].lines ? NULL : cause_of(&e, now);
    if (e.level == LOG_ERROR && last_words)
        snprintf(last_words, last_words_size, "%s", e.text);
    if (c && c->lines++ >= events[e.event].lines) { /* only count it, and remember the last one */
        if (c->held++ == 0)
            __atomic_add_fetch(&held_causes, 1, __ATOMIC_RELAXED);
        c->last = e;
        snprintf(c->subject, sizeof c->subject, "%s", e.subject);
        snprintf(c->text, sizeof c->text, "%s", e.text);
    } else {
        emit(&e);
    }
    pthread_mutex_unlock(&lock);
}

void log_event(enum log_level level, enum event_kind event, const char *subject, const char *format, ...) {
    char text[LOG_TEXT_BYTES_MAX];
    if (!is_enabled(level, event))
        return;
    TEXT_FORMAT(text, sizeof text, format);
    log_put(&(struct log_entry){level, event, subject, format, text});
}
