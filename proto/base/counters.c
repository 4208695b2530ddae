// SPDX-License-Identifier: Apache-2.0
#include "base/counters.h"

#include <ctype.h>
#include <string.h>

enum { COUNTERS_MAGIC = 0x3143524d, VERSION_WITH_UNITS = 1 };

struct header {
    uint32_t magic;
    uint32_t version;
    uint32_t rows;
    uint32_t row_bytes;
    uint32_t rows_at;
};

_Static_assert(sizeof(struct header) <= COUNTERS_BLOCK_AT, "the header ends before the process's block");
_Static_assert(COUNTERS_BLOCK_AT + COUNTERS_BLOCK_BYTES <= COUNTERS_ROWS_AT,
               "the block ends before the rows");
_Static_assert(COUNTERS_ROWS_AT + sizeof(struct counters) <= COUNTERS_SEGMENT_BYTES,
               "all counters fit the segment");
#define FITS(name, help)                                                                                     \
    _Static_assert(sizeof #name <= COUNTERS_NAME_BYTES && sizeof help <= COUNTERS_HELP_BYTES,                \
                   "the texts of " #name " fit a row");
#define X(name, type, roles, help) FITS(name, help)
COUNTERS(X)
#undef X
#define X(name, roles, help) FITS(name, help)
HISTOGRAMS(X)
#undef X
#define X(name, number, advice, text)                                                                        \
    _Static_assert(sizeof #name <= COUNTERS_REASON_BYTES, "the name of error " #name " fits a row");
ERR_LIST(X)
#undef X

#define REFUSED_HELP "messages whose publishers got an error"

static struct counters own = {.rows =
                                  {
#define X(name, type, roles, help) {0, COUNTER_TYPE_##type, 0, #name, "", help},
                                      COUNTERS(X)
#undef X
                                  },
                              .refused =
                                  {
#define X(name, number, advice, text) {0, COUNTER_TYPE_COUNTER, 0, "refused_messages", #name, REFUSED_HELP},
                                      ERR_LIST(X)
#undef X
                                  },
                              .histogram_rows = {
#define X(name, roles, help) {0, COUNTER_TYPE_HISTOGRAM, 0, #name, "", help},
                                  HISTOGRAMS(X)
#undef X
                              }};

static const char *const counter_roles[] = {
#define X(name, type, roles, help) roles,
    COUNTERS(X)
#undef X
};
static const char *const histogram_roles[] = {
#define X(name, roles, help) roles,
    HISTOGRAMS(X)
#undef X
};

struct counters *counters = &own;

static void limit_to_roles(struct counters_row *row, const char *roles, const char *role) {
    if (*roles && !strstr(roles, role))
        row->type = 0;
}

void counters_open(void *segment, const char *role) {
    struct header *h = segment;
    struct counters *c = (struct counters *)(void *)((char *)segment + COUNTERS_ROWS_AT);
    memcpy(c, counters, sizeof *c);
    for (size_t i = 0; i < COUNTERS_COUNT; i++)
        limit_to_roles(&c->rows[i], counter_roles[i], role);
    for (size_t i = 0; i < ERR_COUNT; i++) {
        limit_to_roles(&c->refused[i], "gateway", role);
        /* "DISK_FULL" -> "disk-full", the form used by the command line */
        for (char *at = c->refused[i].reason; *at; at++)
            *at = *at == '_' ? '-' : (char)tolower(*at);
    }
    for (size_t i = 0; i < HISTOGRAMS_COUNT; i++) {
        limit_to_roles(&c->histogram_rows[i], histogram_roles[i], role);
        c->histogram_rows[i].histogram_at = (uint32_t)((char *)&c->histograms[i] - (char *)segment);
    }
    h->version = COUNTERS_VERSION;
    h->rows = COUNTERS_COUNT + ERR_COUNT + HISTOGRAMS_COUNT;
    h->row_bytes = sizeof *c->rows;
    h->rows_at = COUNTERS_ROWS_AT;
    counters = c;
    __atomic_store_n(&h->magic, COUNTERS_MAGIC, __ATOMIC_RELEASE);
}

static void copy_text(char *out, const char *in, size_t size) {
    memcpy(out, in, size);
    out[size - 1] = 0;
}

/* A copy of the header, because its writer may change it at any time. */
static bool read_header(const void *segment, size_t size, struct header *h) {
    const uint32_t *magic = segment;
    if (size < sizeof *h || __atomic_load_n(magic, __ATOMIC_ACQUIRE) != COUNTERS_MAGIC)
        return false;
    memcpy(h, segment, sizeof *h);
    uint64_t end = h->rows_at + (uint64_t)h->rows * h->row_bytes;
    return (h->version == COUNTERS_VERSION || h->version == VERSION_WITH_UNITS) &&
           h->row_bytes >= sizeof(struct counters_row) && h->row_bytes % 8 == 0 && h->rows_at % 8 == 0 &&
           end <= size;
}

bool counters_next(const void *segment, size_t size, size_t *position, struct counters_sample *out) {
    struct header h;
    if (!read_header(segment, size, &h))
        return false;
    while (*position < h.rows) {
        const char *at = (const char *)segment + h.rows_at + (*position)++ * h.row_bytes;
        const struct counters_row *row = (const struct counters_row *)(const void *)at;
        *out = (struct counters_sample){.type = row->type};
        if (out->type == COUNTER_TYPE_HISTOGRAM) {
            uint32_t place = row->histogram_at;
            if (place % 8 || place > size || size - place < sizeof *out->histogram)
                continue;
            out->histogram = (const struct counters_histogram *)(const void *)((const char *)segment + place);
        } else if (out->type != COUNTER_TYPE_COUNTER && out->type != COUNTER_TYPE_GAUGE) {
            continue; /* of another role, or of a newer release */
        }
        out->value = __atomic_load_n(&row->value, __ATOMIC_RELAXED);
        copy_text(out->name, row->name, sizeof out->name);
        copy_text(out->help, row->help, sizeof out->help);
        if (h.version != VERSION_WITH_UNITS)
            copy_text(out->reason, row->reason, sizeof out->reason);
        return true;
    }
    return false;
}

uint64_t counters_read(const void *segment, enum counter counter) {
    const char *name = counters->rows[counter].name;
    struct counters_sample s;
    size_t at = counter; /* another release may have the row elsewhere */
    if (segment && counters_next(segment, COUNTERS_SEGMENT_BYTES, &at, &s) && strcmp(s.name, name) == 0)
        return s.value;
    return counters_find(segment, name);
}

uint64_t counters_find(const void *segment, const char *name) {
    struct counters_sample s;
    for (size_t at = 0; segment && counters_next(segment, COUNTERS_SEGMENT_BYTES, &at, &s);)
        if (strcmp(s.name, name) == 0)
            return s.value;
    return 0;
}
