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

static void read_more(struct input *in) {
    ssize_t n = read(in->fd, in->raw + in->raw_size, sizeof in->raw - in->raw_size);
    if (n > 0)
        in->raw_size += (size_t)n;
    else if (n == 0)
        in->ended = true;
    else if (errno == EAGAIN)
        poll(&(struct pollfd){.fd = in->fd, .events = POLLIN}, 1, -1);
    else if (errno != EINTR)
        in->error = errno;
}

/* True: the buffer has bytes. */
static bool fill(struct input *in) {
    if (!in->text)
        in->pieces.encoding = "";
    while (in->at == in->end && !in->ended && !in->error) {
        read_more(in);
        free(in->buffer);
        in->pieces.more = !in->ended;
        in->end = in->raw_size;
        in->buffer = marked_text_decode(in->raw, &in->end, &in->pieces);
        in->at = in->buffer ? 0 : in->end;
        in->error = in->buffer ? in->error : EILSEQ;
        memmove(in->raw, in->raw + in->raw_size - in->pieces.left, in->pieces.left);
        in->raw_size = in->pieces.left;
    }
    return in->at < in->end;
}

/* After `cat a b`, the second file's byte order mark begins a line. */
static void drop_mark(struct input *in) {
    const size_t size = strlen(MARKED_TEXT_MARK);
    if (strncmp(in->data, MARKED_TEXT_MARK, size) != 0)
        return;
    in->size -= size;
    memmove(in->data, in->data + size, in->size + 1);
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
    if (in->text && in->lines)
        drop_mark(in);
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
    return in->error == EILSEQ ? MARKED_TEXT_INVALID : strerror(in->error);
}

void input_close(struct input *in) {
    if (in->fd > STDIN_FILENO)
        close(in->fd);
    free(in->buffer);
    free(in->data);
}
