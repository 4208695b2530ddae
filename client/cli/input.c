// SPDX-License-Identifier: Apache-2.0
#include "client/cli/input.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/xalloc.h"

bool input_open(struct input *in, const char *file) {
    in->fd = !file || strcmp(file, "-") == 0 ? STDIN_FILENO : open(file, O_RDONLY | O_CLOEXEC);
    in->error = in->fd < 0 ? errno : 0;
    return in->fd >= 0;
}

/* False: the end of the file, or an error. */
static bool read_more(struct input *in) {
    while (!in->ended && !in->error) {
        ssize_t n = read(in->fd, in->raw + in->raw_size, sizeof in->raw - in->raw_size);
        if (n > 0) {
            in->raw_size += (size_t)n;
            return true;
        }
        if (n == 0)
            in->ended = true;
        else if (errno == EAGAIN)
            poll(&(struct pollfd){.fd = in->fd, .events = POLLIN}, 1, -1);
        else if (errno != EINTR)
            in->error = errno;
    }
    return false;
}

/* Waits for more bytes only while the first ones could be a mark. */
static void read_mark(struct input *in) {
    static const char *const marks[][2] = {
        {"\xef\xbb\xbf", "UTF-8"}, {"\xff\xfe", "UTF-16LE"}, {"\xfe\xff", "UTF-16BE"}};
    in->started = true;
    for (size_t i = 0; i < sizeof marks / sizeof *marks && !in->mark; i++) {
        size_t size = strlen(marks[i][0]);
        while (in->raw_size < size && memcmp(in->raw, marks[i][0], in->raw_size) == 0 && read_more(in)) {
        }
        if (in->raw_size < size || memcmp(in->raw, marks[i][0], size) != 0)
            continue;
        in->mark = marks[i][1];
        if (!in->text)
            return;
        in->raw_size -= size;
        memmove(in->raw, in->raw + size, in->raw_size);
        iconv_t converter = i ? iconv_open("UTF-8", in->mark) : NULL;
        if ((intptr_t)converter == -1)
            in->error = errno;
        else
            in->converter = converter;
    }
}

static void convert(struct input *in) {
    char *from = in->raw, *to = in->buffer;
    size_t room = sizeof in->buffer;
    if (!in->converter) {
        to = mempcpy(to, from, in->raw_size);
        in->raw_size = 0;
    } else if (iconv(in->converter, &from, &in->raw_size, &to, &room) == (size_t)-1 && errno == EILSEQ) {
        in->error = EILSEQ;
    }
    memmove(in->raw, from, in->raw_size);
    in->at = 0;
    in->end = (size_t)(to - in->buffer);
}

/* True: the buffer has bytes. */
static bool fill(struct input *in) {
    if (!in->started)
        read_mark(in);
    while (in->at == in->end && !in->error) {
        convert(in);
        if (in->end || read_more(in))
            continue;
        if (in->raw_size && !in->error) /* half a character */
            in->error = EILSEQ;
        break;
    }
    return in->at < in->end;
}

enum input_result input_next(struct input *in) {
    const char *newline = NULL;
    if (!in->partial) {
        in->size = 0;
        in->line++;
    }
    xgrow(&in->data, &in->capacity, 1, 1);
    while (!newline && fill(in)) {
        const char *from = in->buffer + in->at;
        newline = in->lines ? memchr(from, '\n', in->end - in->at) : NULL;
        size_t size = newline ? (size_t)(newline - from) : in->end - in->at;
        bool dropped = in->text && in->lines && (!size || from[size - 1] == '\r');
        in->partial = in->size + size > in->limit + dropped;
        if (in->partial)
            return INPUT_TOO_LARGE;
        xgrow(&in->data, &in->capacity, in->size + size + 1, 1);
        memcpy(in->data + in->size, from, size);
        in->size += size;
        in->at += size + (newline != NULL);
    }
    if (!newline && in->error)
        return INPUT_FAILED;
    if (!newline && !in->size && (in->lines || in->line > 1))
        return INPUT_END;
    if (in->text && in->lines && in->size && in->data[in->size - 1] == '\r')
        in->size--;
    in->data[in->size] = 0;
    return INPUT_READ;
}

bool input_skip(struct input *in, uint64_t most) {
    in->partial = false;
    for (uint64_t skipped = 0; fill(in); in->at = in->end) {
        const char *newline = memchr(in->buffer + in->at, '\n', in->end - in->at);
        if (newline) {
            in->at = (size_t)(newline + 1 - in->buffer);
            break;
        }
        skipped += in->end - in->at;
        if (skipped > most)
            return false;
    }
    return true;
}

const char *input_error(const struct input *in) {
    return in->error == EILSEQ ? "starts as UTF-16, but is not valid UTF-16" : strerror(in->error);
}

void input_close(struct input *in) {
    if (in->fd > STDIN_FILENO)
        close(in->fd);
    if (in->converter)
        iconv_close(in->converter);
    free(in->data);
}
