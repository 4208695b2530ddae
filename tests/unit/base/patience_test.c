// SPDX-License-Identifier: Apache-2.0
#include "base/patience.h"

#include <criterion/criterion.h>

#define SENT  (100 * USEC_S)
#define LEAST (500 * USEC_MS)

Test(patience, quick_replies_of_others_do_not_keep_a_stuck_batch) {
    struct patience p = {0};
    patience_note_reply(&p, SENT + LEAST - PATIENCE_LATE_USEC + 1, SENT + LEAST);
    cr_assert_eq(patience_end(&p, SENT, LEAST), SENT + LEAST);
}

Test(patience, a_late_reply_gives_the_next_batches_more_time) {
    struct patience p = {0};
    patience_note_reply(&p, SENT - USEC_S, SENT);
    patience_note_reply(&p, SENT - PATIENCE_LATE_USEC, SENT);
    cr_assert_eq(patience_end(&p, SENT, LEAST), SENT + 2 * USEC_S);
    cr_assert_eq(patience_end(&p, SENT + 2 * USEC_S, LEAST), SENT + 2 * USEC_S + LEAST);
}

Test(patience, late_replies_without_end_do_not_keep_a_stuck_batch) {
    struct patience p = {0};
    patience_note_reply(&p, 0, SENT + USEC_S);
    cr_assert_eq(patience_end(&p, SENT, LEAST), SENT + PATIENCE_USEC_MAX);
    usec_t later = SENT + USEC_S + PATIENCE_USEC_MAX;
    cr_assert_eq(patience_end(&p, later, LEAST), later + LEAST);
}
