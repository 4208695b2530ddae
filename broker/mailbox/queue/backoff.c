// SPDX-License-Identifier: Apache-2.0
#include "mailbox/queue/backoff.h"

#include "base/minmax.h"
#include "model/settings/retry_defaults.h"

enum { LAST_BACKOFF_US = 10000 }; /* a message that is about to expire must not spin */
enum { PROMPT_RELEASES = 20 };

static bool has_default(const struct dispatcher *d) {
    return settings_back_off_by_default(&d->latest_settings);
}

bool backoff_is_on(const struct dispatcher *d) {
    return d->latest_settings.retry_min || has_default(d);
}

/* Returns how often a close has returned the first message. Shortens the range to those with that count. */
static uint64_t closes_of(const struct queue *q, struct range *r) {
    const struct range *closes = note_at(&q->closed, r);
    return closes ? closes->value.a : 0;
}

int64_t backoff_after_close(struct queue *q, struct range r) {
    if (!has_default(q->dispatcher) || MUTATED(close_backs_off))
        return 0;
    for (uint64_t end = r.end; r.first < end; r.first = r.end) {
        r.end = end;
        uint64_t closes = closes_of(q, &r) + 1;
        ranges_set(&q->closed, r.first, r.end, (struct range_value){closes, 0, 0});
    }
    return DUE_AT_ONCE;
}

/* A hash of the offset spreads the retries. */
static int64_t due_after(const struct dispatcher *d, usec_t delay, usec_t most, uint64_t doublings,
                         uint64_t offset) {
    for (; doublings > 0 && delay < most; doublings--)
        delay *= 2;
    delay = MIN(delay, most);
    usec_t spread = (usec_t)(batch_key_hash(&offset, sizeof offset) % (uint64_t)(delay / 10 + 1));
    return log_time(d) + delay + spread;
}

/* A message waits for at most half of its remaining life, so that it has further attempts before it expires.
 * Shortens the range to the messages that expire together. */
static int64_t due_of_run(const struct queue *q, struct range *run, int64_t due) {
    int64_t now = log_time(q->dispatcher);
    int64_t expiry = expiry_of_run(q, run);
    if (expiry == INT64_MAX || expiry <= now)
        return due;
    usec_t longest = MAX((expiry - now) / 2, LAST_BACKOFF_US);
    return MIN(due, now + longest);
}

/* Shortens the range to the messages that have the same result. */
static int64_t due_within_life(const struct queue *q, struct range *r, int64_t due) {
    struct range run = *r;
    int64_t result = due_of_run(q, &run, due);
    while (run.end < r->end) {
        run.first = run.end;
        run.end = r->end;
        if (due_of_run(q, &run, due) != result)
            r->end = run.first;
    }
    return result;
}

static int64_t due_by_settings(const struct queue *q, struct range *r, uint64_t doublings) {
    const struct dispatcher *d = q->dispatcher;
    const struct mailbox_settings *s = &d->latest_settings;
    if (s->retry_min)
        return due_after(d, s->retry_min, s->retry_max, doublings, r->first);
    int64_t due = due_after(d, DEFAULT_BACKOFF_MIN_US, DEFAULT_BACKOFF_MAX_US, doublings, r->first);
    return due_within_life(q, r, due);
}

int64_t backoff_after_refusal(const struct queue *q, struct range *r) {
    struct returned history;
    r->end = returned_run(q->subscription, r->first, r->end, &history);
    uint32_t returns = history.number - replay_numbers_skipped(r);
    if (!backoff_is_on(q->dispatcher) || returns < PROMPT_RELEASES || MUTATED(release_spins))
        return 0;
    return due_by_settings(q, r, returns - PROMPT_RELEASES);
}

int64_t backoff_due(const struct queue *q, struct range *r, uint32_t earlier_attempts) {
    const struct dispatcher *d = q->dispatcher;
    const struct mailbox_settings *s = &d->latest_settings;
    if (s->retry_min)
        return due_by_settings(q, r, earlier_attempts);
    if (!has_default(d) || MUTATED(failure_spins))
        return 0;
    if (s->quorum && s->max_deliveries &&
        !MUTATED(quorum_loses_place)) /* as in RabbitMQ; the limit ends the loop */
        return 0;
    uint64_t exempt = closes_of(q, r) + (MUTATED(first_retry_waits) ? 0 : settings_prompt_retries(s));
    return earlier_attempts < exempt ? 0 : due_by_settings(q, r, earlier_attempts - exempt);
}
