// SPDX-License-Identifier: Apache-2.0
/*
 * In a mailbox without settings, some messages are bad: their first deliveries fail, each message in its own
 * way. After each such failure, the leader's state must follow the default back-off and isolation.
 */
#include "retries.h"

#include "check.h"
#include "retry_state.h"
#include "shard/core/partition/partition.h"

enum {
    PLAIN_OF_10000 = 2000,
    BAD_EVERY = 23, /* of the offsets */
    BAD_DELIVERIES = 3
};

void retries_draw_box(struct sim *s, struct box *b, int i) {
    struct rng dice = {(s->seed * SIM_MAILBOXES_MAX + (uint64_t)i) ^ UINT64_C(0xdefa)};
    enum theme theme = s->swarm.theme;
    bool fits = theme == THEME_mixed || theme == THEME_processes || theme == THEME_clients;
    if (!fits || b->is_dead_letter_box || !sim_chance(&dice, PLAIN_OF_10000))
        return;
    settings_default(&b->settings);
    b->is_plain = b->exact = true;
    b->ack_timeout_min = b->settings.ack_timeout;
}

enum nack_cause retries_failure(const struct sim *s, const struct box *b, const struct held *h) {
    if (!b->is_plain || s->faults_over || h->offset % BAD_EVERY || h->number >= BAD_DELIVERIES)
        return NACK_NONE;
    return (enum nack_cause)(NACK_PLAIN + h->offset / BAD_EVERY % NACK_KINDS);
}

static void fail(struct sim *s, const char *invariant, const struct held *h, const char *what) {
    sim_violation(s, invariant, "p%d offset %llu %s after delivery %u", (int)h->partition,
                  (unsigned long long)h->offset, what, h->number);
}

static void check_pace(struct sim *s, const struct held *h, const struct retry_state *state) {
    bool is_prompt = h->failure == NACK_CLOSE || state->attempts == 1;
    if (is_prompt && state->backs_off)
        fail(s, "paced", h, "backs off");
    if (!is_prompt && !state->backs_off)
        fail(s, "paced", h, "does not back off");
    if (state->backs_off)
        sim_count(s, RARE_backed_off);
}

static void check_isolation(struct sim *s, const struct box *b, const struct held *h,
                            const struct retry_state *state) {
    bool must_be_alone = h->failure == NACK_CRASH && state->attempts >= 2;
    bool may_have_limit = !b->exact; /* from an update; then a single loss can leave one attempt */
    bool may_be_alone = must_be_alone || (h->failure == NACK_CRASH && may_have_limit);
    if (must_be_alone && !state->is_isolated)
        fail(s, "alone", h, "has lost two consumers, but is not isolated");
    if (!may_be_alone && state->is_isolated)
        fail(s, "alone", h, "is isolated");
    if (state->is_isolated)
        sim_count(s, RARE_isolated_message);
}

/* Judges only a message whose attempts have all failed in its own way, under one leader. */
void retries_failed(struct sim *s, const struct consumer *c, const struct held *h) {
    const struct box *b = clients_box(s, c->box);
    struct history *history = check_history(check_log(s, h->partition), c->subscription, h->offset);
    if (history->failures_epoch != h->epoch)
        history->failures = 0;
    history->failures_epoch = h->epoch;
    history->failures++;
    struct process *leader = checker_leader(s, h->partition, h->epoch);
    const struct partition *at = leader && leader->up ? shard_partition(leader, h->partition) : NULL;
    struct retry_state state;
    if (!at || check_log(s, h->partition)->recreated[c->subscription])
        return;
    if (!retry_state_read(at->mailbox, h->epoch, b->subscriptions[c->subscription], h->offset, &state))
        return;
    if (state.next_delivery != h->number + 1 || state.attempts != history->failures)
        return;
    check_pace(s, h, &state);
    check_isolation(s, b, h, &state);
}
