// SPDX-License-Identifier: Apache-2.0
/* The verdicts that depend on time. tests/system/cli/verdict_test.py has the others. */
#include "client/lib/verdict/verdict.h"

#include <criterion/criterion.h>

#define NOW        (1000000 * USEC_S)
#define IDLE(s)    .idle_us = (s)*USEC_S + 1
#define AGE(s)     .oldest = NOW - (s)*USEC_S
#define BUSY(why)  .reason = why, .ready = 5, .leased = 1, .consumer_count = 1
#define HANDOVER   BUSY(""), .wait = "handover"
#define UNATTENDED .reason = "no-consumer", .ready = 1
#define LINE       .key_waiting = 4, .key_partition = 2, .key_offset = 17
#define ORDERED    BUSY("key-blocked"), .wait = "key-blocked", LINE
#define POISON     .failing = 1, .failing_partition = 2, .failing_returns = 10

static const struct row {
    const char *state;
    int level;
    Mr__SubscriptionShow subscription;
    Mr__MailboxStats mailbox;
    const char *says; /* a part of the summary or advice */
} rows[] = {
    {"moving", MR_LEVEL_OK, {.leased = 1, IDLE(0)}},
    {"in-progress", MR_LEVEL_OK, {.leased = 1, IDLE(59)}},
    {"in-progress", MR_LEVEL_ATTENTION, {.leased = 1, IDLE(180)}},
    {"in-progress", MR_LEVEL_OK, {.leased = 1, IDLE(180)}, {.ack_timeout_us = 600 * USEC_S}},
    {"moving", MR_LEVEL_OK, {BUSY("no-credit"), IDLE(0)}},
    {"moving", MR_LEVEL_OK, {BUSY("no-credit")}}, /* a node of an earlier release */
    {"no-credit", MR_LEVEL_OK, {BUSY("no-credit"), IDLE(9)}},
    {"no-credit", MR_LEVEL_ATTENTION, {BUSY("no-credit"), IDLE(10)}},
    {"no-credit", MR_LEVEL_OK, {BUSY("no-credit"), IDLE(900), .oldest = NOW - 2 * USEC_S}},
    {"key-blocked", MR_LEVEL_ATTENTION, {BUSY("key-blocked"), IDLE(10)}},
    {"delayed",
     MR_LEVEL_OK,
     {.reason = "key-blocked", .ready = 1, .delayed = 1, .consumer_count = 1, IDLE(90)}},
    {"delayed", MR_LEVEL_OK, {.delayed = 1, IDLE(900)}},
    {"no-consumer", MR_LEVEL_ATTENTION, {UNATTENDED, IDLE(0)}},
    {"moving", MR_LEVEL_OK, {UNATTENDED, .fetched = true, IDLE(5)}},
    {"no-consumer", MR_LEVEL_ATTENTION, {UNATTENDED, .fetched = true, IDLE(10)}},
    {"no-consumer", MR_LEVEL_ATTENTION, {UNATTENDED}, {.delays = true}},
    {"expiring", MR_LEVEL_OK, {UNATTENDED, .expires = NOW - USEC_S}, {.delays = true, .collects = true}},
    {"expiry-overdue", MR_LEVEL_ATTENTION, {UNATTENDED, .expires = NOW - 61 * USEC_S}, {.delays = true}},
    {"dead-letters", MR_LEVEL_NOTE, {UNATTENDED}, {.collects = true}},
    {"mailbox-full", MR_LEVEL_ATTENTION, {UNATTENDED}, {.collects = true, .reason = "mailbox-full"}},
    {"no-credit", MR_LEVEL_ATTENTION, {BUSY("no-credit"), IDLE(10)}, {.collects = true}},
    {"moving", MR_LEVEL_OK, {.dying = 3, IDLE(900)}},
    {"dead-letter", MR_LEVEL_ATTENTION, {.dying = 3, .dying_reason = "FULL"}},
    {"no-leader", MR_LEVEL_ATTENTION, {.ready = 1, IDLE(10)}},
    {"no-leader", MR_LEVEL_ATTENTION, {.ready = 0}, {.unanswered = 1}},
    {"moving", MR_LEVEL_OK, {HANDOVER, IDLE(0)}},
    {"handover", MR_LEVEL_OK, {HANDOVER, IDLE(59)}, .says = "previous active consumer"},
    {"handover", MR_LEVEL_ATTENTION, {HANDOVER, IDLE(60)}, {.ack_timeout_us = 600 * USEC_S}, "has cancelled"},
    {"in-progress",
     MR_LEVEL_OK,
     {BUSY(""), IDLE(60)},
     {.ack_timeout_us = 600 * USEC_S}}, /* only the coarser reason */
    {"in-progress", MR_LEVEL_OK, {BUSY(""), .wait = "retry-order", .delayed = 1, IDLE(59)}, .says = "retry"},
    {"delayed", MR_LEVEL_OK, {.wait = "retry-order", .ready = 1, .delayed = 1, IDLE(900)}},
    {"no-credit", MR_LEVEL_OK, {BUSY("no-credit"), .wait = "active-busy", IDLE(9)}},
    {"no-credit",
     MR_LEVEL_ATTENTION,
     {BUSY("no-credit"), .wait = "active-busy", IDLE(10)},
     .says = "prefetch"},
    {"no-credit", MR_LEVEL_ATTENTION, {BUSY("no-credit"), .wait = "only-hung", IDLE(10)}, .says = "hang"},
    {"no-credit",
     MR_LEVEL_ATTENTION,
     {BUSY("no-credit"), .wait = "a-later-word", IDLE(10)},
     .says = "start more"},
    {"recovering",
     MR_LEVEL_OK,
     {.wait = "recovering", .leased = 3, IDLE(5)},
     .says = "3 messages wait; a new"},
    {"no-leader",
     MR_LEVEL_ATTENTION,
     {.wait = "unreadable", .ready = 1, .delayed = 1, IDLE(10)},
     .says = "disk"},
    {"no-leader",
     MR_LEVEL_ATTENTION,
     {BUSY("no-consumer"), .wait = "leader-unconfirmed", IDLE(10)},
     .says = "majority"},
    {"moving", MR_LEVEL_OK, {ORDERED, IDLE(0)}, .says = "message 2/17 holds up 4 messages with the same key"},
    {"key-blocked", MR_LEVEL_OK, {ORDERED, .key_returns = 1, IDLE(9)}, .says = "has come back 1 time"},
    {"key-blocked", MR_LEVEL_ATTENTION, {ORDERED, IDLE(10)}, .says = "set-aside q --partition 2 --offset 17"},
    {"delayed",
     MR_LEVEL_OK,
     {.reason = "key-blocked", .ready = 4, .delayed = 1, .consumer_count = 1, LINE, IDLE(90)},
     .says = "set-aside q --partition 2 --offset 17"},
    {"failing", MR_LEVEL_ATTENTION, {ORDERED, POISON, .failing_offset = 17}, .says = "holds up 4 messages"},
};

static const mr_verdict *verdict_of_row(struct info *info, const struct row *r) {
    Mr__SubscriptionShow s = r->subscription, *list = &s;
    Mr__MailboxStats m = r->mailbox;
    s.name = m.name = "q";
    s.reason = s.reason ? s.reason : "";
    s.wait = s.wait ? s.wait : "";
    s.dying_reason = s.dying_reason ? s.dying_reason : "";
    s.oldest = s.oldest ? s.oldest : 1;
    m.state = "ok";
    m.reason = m.reason ? m.reason : "";
    m.subscriptions = &list;
    m.n_subscriptions = 1;
    return verdict_of_mailbox(info, &m, NOW);
}

Test(verdict, follows_from_one_reading) {
    struct info *info = info_new(NULL, 1);
    for (const struct row *r = rows; r < rows + sizeof rows / sizeof *rows; r++) {
        const mr_verdict *v = verdict_of_row(info, r);
        cr_expect(strcmp(v->state, r->state) == 0 && v->level == r->level, "row %td: %s at level %d",
                  r - rows, v->state, v->level);
        if (r->says)
            cr_expect(strstr(v->summary, r->says) || strstr(v->advice, r->says), "row %td: %s", r - rows,
                      v->summary);
    }
    mr_info_free(info_public(info));
}

Test(verdict, only_an_old_backlog_before_busy_consumers_gets_advice) {
    static const struct row backlogs[] = {
        {"moving", .subscription = {BUSY("no-credit"), AGE(10)}, .says = "start more workers"},
        {"no-credit", .subscription = {BUSY("no-credit"), AGE(90), IDLE(5)}, .says = "start more workers"},
        {"moving", .subscription = {BUSY("no-credit"), .wait = "active-busy", AGE(90)},
         .says = "do not help"},
        {"moving", .subscription = {BUSY("no-credit"), AGE(9)}},                     /* a burst */
        {"moving", .subscription = {.leased = 5, .consumer_count = 1, AGE(90)}},     /* a long job */
        {"moving", .subscription = {BUSY(""), .wait = "dispatching", AGE(90)}},      /* they have credit */
        {"moving", .subscription = {ORDERED, AGE(90)}},                              /* keys hold it up */
        {"moving", .subscription = {UNATTENDED, .fetched = true, AGE(90), IDLE(0)}}, /* polled */
    };
    struct info *info = info_new(NULL, 1);
    for (const struct row *r = backlogs; r < backlogs + sizeof backlogs / sizeof *backlogs; r++) {
        const mr_verdict *v = verdict_of_row(info, r);
        cr_expect(strcmp(v->state, r->state) == 0 && v->level == MR_LEVEL_OK && !v->stuck, "row %td: %s",
                  r - backlogs, v->state);
        cr_expect_eq(verdict_is_backlog(v), r->says != NULL, "row %td: %s", r - backlogs, v->summary);
        cr_expect(r->says ? strstr(v->advice, r->says) != NULL : !v->advice[0], "row %td: %s", r - backlogs,
                  v->advice);
    }
    mr_info_free(info_public(info));
}
