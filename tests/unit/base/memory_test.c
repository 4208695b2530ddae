// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/memory.h"
#include "base/units.h"

enum { PIECES = 1024, PIECE_BYTES = 64 << 10 }; /* 64 MiB */

static size_t resident(void) {
    char line[128];
    unsigned long kib = 0;
    FILE *f = fopen("/proc/self/status", "r");
    while (fgets(line, sizeof line, f) && sscanf(line, "RssAnon: %lu", &kib) != 1) {
    }
    fclose(f);
    return kib * KIB;
}

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define OWN_ALLOCATOR .disabled = true /* the allocator of the sanitizer */
#else
#define OWN_ALLOCATOR .disabled = false
#endif

/* Allocates and frees 64 MiB, except for one piece at the end of the heap. */
static char *peak(void) {
    static char *pieces[PIECES];
    for (int i = 0; i < PIECES; i++)
        memset(pieces[i] = malloc(PIECE_BYTES), 1, PIECE_BYTES);
    char *last = malloc(PIECE_BYTES); /* a smaller piece could be placed further down */
    for (int i = 0; i < PIECES; i++)
        free(pieces[i]);
    return last;
}

static void tick(void) {
    for (int i = 0; i < MEMORY_TICKS_A_LOOK; i++)
        memory_tick(false);
}

Test(memory, memory_of_a_peak_is_returned_to_the_system, OWN_ALLOCATOR) {
    memory_keep(8 * MIB);
    size_t before = resident();
    char *volatile last = peak(); /* volatile: compilers may omit a malloc() whose memory is only freed */
    cr_assert_gt(resident(), before + 60 * MIB, "the last piece prevents that the heap shrinks");
    tick();
    cr_assert_lt(resident(), before + 8 * MIB);
    free(last);
}

Test(memory, memory_below_the_limit_is_not_returned_to_the_system, OWN_ALLOCATOR) {
    memory_keep(128 * MIB);
    size_t before = resident();
    free(peak());
    tick();
    cr_assert_gt(resident(), before + 60 * MIB);
}
