// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/saved.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/cli/backup/parsed.h"

enum { DAMAGES_PRINTED_MAX = 100, LONG_LINE_BYTES = 64 << 10 };

struct pass {
    struct saved *saved;
    struct reader reader;
    bool surveys;
    uint64_t damages;
    uint32_t *seen; /* with skips_damage: each sound line's checksum, made odd, at its number */
    size_t seen_count;
    uint64_t end; /* the offset after the latest sound line */
};

static void note_damage(struct pass *p, int code, const char *text) {
    struct saved *s = p->saved;
    char line[32] = "";
    if (!p->surveys)
        return;
    s->damage = code;
    if (p->reader.input.line)
        snprintf(line, sizeof line, ", line %" PRIu64, p->reader.input.line);
    if (p->damages++ < DAMAGES_PRINTED_MAX)
        print_line(stderr, "mailroom restore: mailbox %s: %s%s: %s", s->name, s->path, line, text);
}

static struct pass *pass_open(struct saved *s, bool surveys) {
    struct pass *p = xcalloc(1, sizeof *p);
    struct stat file;
    if (s->skips_damage && stat(s->path, &file) == 0) { /* the size is a bound if the index is wrong */
        p->seen_count = 1 + (s->messages < (uint64_t)file.st_size ? s->messages : (size_t)file.st_size);
        p->seen = xcalloc(p->seen_count, sizeof *p->seen);
    }
    p->saved = s;
    p->surveys = surveys;
    p->reader.allows_gaps = s->skips_damage;
    bool has_file = s->messages || !s->is_stream;
    p->reader.ended = !has_file || !reader_open(&p->reader, s->path);
    if (p->reader.ended && has_file)
        note_damage(p, MR_EIO, input_error(&p->reader.input));
    return p;
}

static void pass_close(struct pass *p) {
    reader_close(&p->reader);
    free(p->seen);
    free(p);
}

/* False: the same line has come before. */
static bool note_seen(struct pass *p) {
    uint64_t number = (uint64_t)json_integer_value(json_object_get(p->reader.object, "n"));
    uint32_t crc = (uint32_t)json_integer_value(json_object_get(p->reader.object, "crc")) | 1;
    if (!number || number >= p->seen_count)
        return true;
    bool is_new = p->seen[number] != crc;
    p->seen[number] = crc;
    return is_new;
}

static const char *check_line(struct pass *p) {
    const struct record *line = &p->reader.record;
    if (line->unknown)
        return "damaged: it has an unknown field";
    if (line->misplaced || line->partition >= p->saved->partitions_count)
        return "damaged: its partition, offset or time is wrong";
    if (p->saved->is_stream && line->has_offset) {
        if (line->offset < p->end || line->offset >= p->saved->next_offset || line->time_us <= 0)
            return "damaged: its offset or time does not fit into the stream";
        p->end = line->offset + 1;
    }
    return note_seen(p) ? NULL : "it repeats an earlier line";
}

/* The next sound line; NULL: the end. */
static const struct record *pass_next(struct pass *p, size_t message_limit) {
    struct reader *in = &p->reader;
    while (!in->ended) {
        in->error.code = MR_OK;
        bool parsed = reader_next(in, message_limit);
        const char *flaw = parsed ? check_line(p) : NULL;
        if (parsed && !flaw) {
            if (in->after_gap && !p->damages)
                note_damage(p, MR_EINVALID, "lines before it are missing");
            if (in->record.has_offset) /* whatever this machine's clock says */
                in->record.message.at_us = 0;
            return &in->record;
        }
        if (parsed)
            note_damage(p, MR_EINVALID, flaw);
        else if (in->error.code)
            note_damage(p, in->error.code, in->error.text);
        in->ended |= !p->saved->skips_damage;
    }
    return NULL;
}

static void count_line(struct saved *s, const struct record *line) {
    struct saved_partition *p = &s->partitions[line->partition];
    s->lines++;
    s->scheduled_lines += !line->has_offset;
    p->lines++;
    p->early_lines += !s->damage;
    if (line->has_offset && line->offset >= p->end) {
        p->end = line->offset + 1;
        p->last_time_us = line->time_us;
    }
    s->ttl_ms = ttl_shorter(s->ttl_ms, line->message.ttl_ms);
    s->settled_most = MAX(s->settled_most, line->settled_count);
}

void saved_survey(struct saved *s, size_t *room, struct progress *progress) {
    size_t limit = cli_message_limit(s->cli);
    int64_t began = now_ms();
    struct pass *p = pass_open(s, true);
    bool fits = true;
    s->partitions = xcalloc(s->partitions_count, sizeof *s->partitions);
    for (const struct record *line; (line = pass_next(p, limit));) {
        count_line(s, line);
        s->has_long_line |= p->reader.input.size > LONG_LINE_BYTES;
        fits = fits && !s->has_long_line;
        if (fits)
            parsed_add(&s->parsed, line);
        fits = fits && s->parsed.size <= *room;
        if (!fits)
            encoder_free(&s->parsed);
        progress->messages++;
        progress->bytes += line->message.payload_size;
        progress_show(progress);
    }
    if (!s->damage && s->lines != s->messages)
        note_damage(p, MR_EINVALID, "damaged: it has not as many messages as the index says");
    pass_close(p);
    if (s->parsed.size) {
        s->parsed.data = xrealloc(s->parsed.data, s->parsed.size);
        s->parsed.capacity = s->parsed.size;
    }
    *room -= s->parsed.size;
    s->read_ms = now_ms() - began;
}

static bool read_parsed(const struct saved *s, saved_visit visit, void *ctx) {
    struct decoder lines = decoder_of(s->parsed.data, s->parsed.size);
    struct record line = {0};
    while (parsed_next(&lines, &line))
        if (!visit(ctx, &line))
            return false;
    return true;
}

bool saved_read(struct saved *s, saved_visit visit, void *ctx) {
    if (s->parsed.size)
        return read_parsed(s, visit, ctx);
    size_t limit = cli_message_limit(s->cli);
    struct pass *p = pass_open(s, false);
    uint64_t count = 0;
    for (const struct record *line; (line = pass_next(p, limit)) && visit(ctx, line);)
        count++;
    pass_close(p);
    return count == s->lines;
}

void saved_free(struct saved *s) {
    free(s->path);
    free(s->partitions);
    encoder_free(&s->parsed);
}
