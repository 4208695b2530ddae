// SPDX-License-Identifier: Apache-2.0
#include "base/marked_text.h"

#include <errno.h>
#include <iconv.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"

/* The first row that matches counts. */
static const struct mark {
    const char *bytes, *encoding;
    size_t size;
} marks[] = {{MARKED_TEXT_MARK, "", 3},   {"\xff\xfe\0\0", "UTF-32LE", 4}, {"\0\0\xfe\xff", "UTF-32BE", 4},
             {"\xff\xfe", "UTF-16LE", 2}, {"\xfe\xff", "UTF-16BE", 2},     {"", "", 0}};

char *marked_text_decode(const void *bytes, size_t *size, struct text_pieces *pieces) {
    struct text_pieces *p = pieces ? pieces : &(struct text_pieces){0};
    size_t room = *size + *size / 2;
    char *from = (char *)bytes, *text = xmalloc(room + 1), *to = text;
    bool valid = true;
    p->left = *size;
    for (const struct mark *m = marks; !p->encoding; m++) {
        if (memcmp(from, m->bytes, MIN(m->size, *size)) != 0 || (*size < m->size && !p->more))
            continue;
        if (*size < m->size)
            break; /* the next piece decides */
        p->encoding = m->encoding;
        from += m->size;
        p->left -= m->size;
    }
    if (p->encoding && p->encoding[0]) {
        iconv_t converter = iconv_open("UTF-8", p->encoding);
        valid = (intptr_t)converter != -1;
        if (valid) {
            valid =
                iconv(converter, &from, &p->left, &to, &room) != (size_t)-1 || (errno == EINVAL && p->more);
            iconv_close(converter);
        }
    } else if (p->encoding) {
        to = mempcpy(to, from, p->left);
        p->left = 0;
    }
    *to = 0;
    *size = (size_t)(to - text);
    if (valid)
        return text;
    explicit_bzero(text, *size); /* may be a secret */
    free(text);
    errno = EILSEQ;
    return NULL;
}
