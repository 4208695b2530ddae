// SPDX-License-Identifier: Apache-2.0
#include "base/marked_text.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#define BYTES(text) text, sizeof text - 1

Test(marked_text, a_text_may_be_cut_anywhere) {
    static const struct {
        const char *bytes;
        size_t size;
        const char *text;
    } cases[] = {{BYTES("\xef\xbb\xbfx"), "x"},
                 {BYTES("\xff\xfex\0\x3d\xd8\0\xde"), "x\U0001f600"},
                 {BYTES("\xfe\xff\x20\xac"), "\u20ac"},
                 {BYTES("\xff\xfe\0\0x\0\0\0"), "x"},
                 {BYTES("\xff\xfe"), ""},
                 {BYTES("\xef\xbb"), "\xef\xbb"},
                 {BYTES("x\xff\xfe"), "x\xff\xfe"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        for (size_t cut = 0; cut <= cases[i].size; cut++) {
            struct text_pieces pieces = {.more = true};
            size_t size = cut;
            char *first = marked_text_decode(cases[i].bytes, &size, &pieces);
            size_t used = cut - pieces.left, rest = cases[i].size - used;
            pieces.more = false;
            char *second = marked_text_decode(cases[i].bytes + used, &rest, &pieces);
            cr_assert(first && second && strncmp(first, cases[i].text, size) == 0, "%zu at %zu", i, cut);
            cr_assert_str_eq(second, cases[i].text + size);
            free(first);
            free(second);
        }
    }
}

Test(marked_text, half_a_character_is_refused) {
    cr_assert_null(marked_text_decode("\xff\xfex", &(size_t){3}, NULL));
    cr_assert_null(marked_text_decode("\xff\xfe\x3d\xd8x\0", &(size_t){6}, NULL));
}
