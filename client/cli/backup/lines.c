// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/lines.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "base/crc.h"

enum {
    PROGRESS_TERMINAL_MS = 200,
    PROGRESS_LINES_MS = 10000,
    JSON_BYTES_PER_BYTE = 6, /* \u0000 */
    LINE_VALUES_MAX = 100000 /* each takes memory, however short it is */
};
#define HEADERS_BYTES_MAX (8 * MIB)

static void progress_print(struct progress *p, const char *end) {
    fprintf(stderr, "%s%s %" PRIu64 " messages, %.1f MiB", p->kind == PROGRESS_TERMINAL ? "\r" : "", p->verb,
            p->messages, (double)p->bytes / MIB);
    if (p->mailboxes)
        fprintf(stderr, ", mailbox %zu of %zu", p->mailbox, p->mailboxes);
    fputs(end, stderr);
    p->printed_ms = now_ms();
}

void progress_show(struct progress *p) {
    if (p->kind == PROGRESS_LINES && !p->printed_ms)
        p->printed_ms = now_ms();
    if (p->kind == PROGRESS_LINES && now_ms() - p->printed_ms >= PROGRESS_LINES_MS)
        progress_print(p, "\n");
    if (p->kind == PROGRESS_TERMINAL && now_ms() - p->printed_ms >= PROGRESS_TERMINAL_MS)
        progress_print(p, "");
}

void progress_end(struct progress *p) {
    if (p->kind == PROGRESS_TERMINAL && p->printed_ms)
        progress_print(p, "\n");
    p->printed_ms = 0;
}

const char *counted(int64_t count, const char *noun, char out[COUNTED_BYTES]) {
    const char *ending = noun[strlen(noun) - 1] == 'x' ? "es" : "s";
    snprintf(out, COUNTED_BYTES, "%" PRId64 " %s%s", count, noun, count == 1 ? "" : ending);
    return out;
}

/* ---- writing ---- */

static bool write_summed(struct writer *w) {
    w->line.data[w->line.size - 1] = '\n';
    w->crc = crc32c(w->crc, w->line.data, w->line.size);
    return fwrite(w->line.data, w->line.size, 1, w->to) == 1;
}

static void write_held(struct writer *w) {
    if (!w->held)
        return;
    const char *line = json_message_line(w->held, &w->line);
    w->held = NULL;
    if (!line)
        w->error = EILSEQ;
    else if (w->checks_place ? !write_summed(w) : !json_write_text(w->to, line))
        w->error = errno;
}

/* Reads the values as a restore will. The file's checksum then spares a backup the parsing of its lines. */
static void check_held(struct writer *w) {
    struct record back;
    if (!record_read(w->held, &back))
        snprintf(w->flaw, sizeof w->flaw, "%s", back.error);
    else if (back.changed || back.unknown)
        snprintf(w->flaw, sizeof w->flaw, "it reads back changed");
    record_free(&back);
}

bool writer_add(struct writer *w, const mr_peeked *message) {
    write_held(w);
    w->held = record_write(message, w->checks_place);
    json_object_set_new(w->held, "n", json_integer((json_int_t)++w->count));
    if (w->checks_place)
        check_held(w);
    w->progress->messages++;
    w->progress->bytes += message->payload_shown;
    progress_show(w->progress);
    return !w->error && !w->flaw[0];
}

/* An empty export gets a line too, so that an empty file is never a complete one. */
void writer_end(struct writer *w, bool complete) {
    if (complete && !w->held)
        w->held = json_pack("{s:i}", "n", 0);
    if (complete)
        json_object_set_new(w->held, "last", json_true());
    write_held(w);
    encoder_free(&w->line);
}

/* ---- reading ---- */

__attribute__((format(printf, 3, 4))) static bool fail(struct reader *r, int code, const char *format, ...) {
    va_list args;
    r->error = (mr_error){.code = code, .advice = mr_error_advice(code)};
    va_start(args, format);
    vsnprintf(r->error.text, sizeof r->error.text, format, args);
    va_end(args);
    return false;
}

static void forget(struct reader *r) {
    record_free(&r->record);
    r->record.decoded = NULL;
    json_decref(r->object);
    r->object = NULL;
}

/* False: an error, or the line of an empty export. */
static bool parse_line(struct reader *r) {
    const struct input *in = &r->input;
    bool resumes = r->skip && !r->any;
    json_error_t error;
    r->any = true;
    if (in->size > LINE_VALUES_MAX && json_count(in->data, in->size) > LINE_VALUES_MAX)
        return fail(r, MR_ETOOLARGE, "more than %d values, but a message has at most %d headers",
                    LINE_VALUES_MAX, MR_HEADERS_MAX);
    r->object = json_loadb(in->data, in->size, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
    if (in->data[strspn(in->data, " \t")] == '[' || strcmp(in->data, "{") == 0)
        return fail(r, MR_EINVALID, "expected one JSON object in each line; convert the file with: jq -c %s",
                    strchr(in->data, '[') ? "'.[]'" : ".");
    if (!r->object && strstr(in->data, "}\r"))
        return fail(r, MR_EINVALID, "%s", INPUT_ONLY_CR);
    if (!r->object)
        return fail(r, MR_EINVALID, "%s, expected one JSON object in each line: %s",
                    (size_t)error.position < in->size ? "not JSON, or damaged" : "truncated or damaged",
                    error.text);
    json_t *n = json_object_get(r->object, "n"), *last = json_object_get(r->object, "last");
    json_int_t number = json_integer_value(n), previous = r->previous;
    if (!number && json_object_size(r->object) == 2 && n && last)
        return false;
    if (number)
        r->previous = json_is_true(last) ? 0 : number;
    if (!record_read(r->object, &r->record))
        return fail(r, MR_EINVALID, "%s", r->record.error);
    const char *advice = r->offers_edited ? "; if you changed the file, use --edited" : "";
    if (!r->edited && r->record.changed)
        return fail(r, MR_EINVALID, "damaged: the checksum does not match%s", advice);
    r->after_gap = !resumes && number && number != previous + 1;
    if (!r->edited && r->after_gap && !r->allows_gaps)
        return fail(r, MR_EINVALID, "lines before it are missing or repeated%s", advice);
    return true;
}

bool reader_open(struct reader *r, const char *file) {
    r->input.lines = r->input.text = true;
    return input_open(&r->input, file);
}

bool reader_next(struct reader *r, size_t message_limit) {
    struct input *in = &r->input;
    enum input_result result;
    in->limit = JSON_BYTES_PER_BYTE * message_limit + HEADERS_BYTES_MAX;
    while ((result = input_next(in)) == INPUT_READ) {
        forget(r);
        if (in->line > r->skip && strspn(in->data, " \t\r") < in->size && (parse_line(r) || r->error.code))
            return !r->error.code;
    }
    r->ended = true;
    if (result == INPUT_TOO_LARGE)
        return fail(r, MR_ETOOLARGE, "too long for a message that the cluster accepts");
    if (result == INPUT_FAILED)
        return fail(r, MR_EIO, "%s", input_error(in));
    if (r->previous && !r->edited)
        return fail(r, MR_EINVALID, "truncated: the file ends before the last message of its export");
    if (!r->any && !r->edited)
        return fail(r, MR_EINVALID, "truncated: the file %s",
                    r->skip ? "has no more lines than --skip"
                            : "is empty, and every export has at least one line");
    return false;
}

void reader_close(struct reader *r) {
    forget(r);
    input_close(&r->input);
}
