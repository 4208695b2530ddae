// SPDX-License-Identifier: Apache-2.0
#include "replica/window.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/minmax.h"
#include "base/xalloc.h"

enum {
    SIZE_MIN_BYTES = 4096,
    PINGS_PER_WINDOW = 8,
    LARGE_PIECE_BYTES = 1 << 20,
    LIVE_PART = 8,
    CREDIT_BYTES_MAX = 1 << 20,
    QUEUE_US = 40000,       /* the delay that copies may add, besides half a round trip */
    SMALL_QUEUE_US = 80000, /* see allowed_queue */
    OWN_PIECE_US = 300000,  /* on a slow link, one piece may take this much longer */
    PAUSE_US_MAX = 4000000,
    DISK_PAUSE_US = 20000,
    IDLE_US =
        1000000, /* a window that is hardly used for so long starts anew: the link may have less room now */
    STEADY_US = 2000,
    FIRST_ROUNDS = 16,
    FIRST_STEADY_ROUNDS = 3,
    STEADY_ROUNDS = 12, /* in a long copy, a few rounds are equal by chance */
    LATE_ROUNDS = 6,
    RAISED_BASE_US_MAX = 400000 /* a longer delay is taken for a queue, unless the link began with it */
};

void window_reset(struct window *w) {
    struct window fresh = {.size = WINDOW_PIECE_BYTES, .base_delay = USEC_NEVER, .seated = w->seated};
    memcpy(fresh.classes, w->classes, sizeof fresh.classes);
    free(w->pings);
    *w = fresh;
}

void window_free(struct window *w) {
    while (w->seated)
        window_leave(w->seated);
    window_reset(w);
}

/* ---- seats ---- */

static void fill_seats(struct window *w, enum traffic_class traffic) {
    while (w->classes[traffic].line &&
           w->classes[traffic].taken < WINDOW_SEATS_MIN + w->classes[traffic].extra_seats) {
        struct window_claim *claim = w->classes[traffic].line;
        DL_DELETE(w->classes[traffic].line, claim);
        DL_APPEND(w->seated, claim);
        claim->seated = true;
        w->classes[traffic].taken++;
    }
}

void window_join(struct window *w, struct window_claim *claim, enum traffic_class traffic, usec_t now) {
    if (now - w->used_at > IDLE_US + w->last_delay)
        w->size = MIN(w->size, WINDOW_PIECE_BYTES);
    if (!w->seated && now - w->pause_until > IDLE_US)
        w->rounds = w->arrived_bytes = 0;
    window_leave(claim);
    *claim = (struct window_claim){.window = w, .owner = claim->owner, .traffic = traffic};
    DL_APPEND(w->classes[traffic].line, claim);
    fill_seats(w, traffic);
}

void window_leave(struct window_claim *claim) {
    struct window *w = claim->window;
    if (!w)
        return;
    claim->window = NULL;
    if (!claim->seated) {
        DL_DELETE(w->classes[claim->traffic].line, claim);
        return;
    }
    DL_DELETE(w->seated, claim);
    w->classes[claim->traffic].taken--;
    /* Tiny copies spend their time waiting for reads and turns, so more of them are seated at once. */
    unsigned *extra = &w->classes[claim->traffic].extra_seats;
    if (claim->sent_bytes >= WINDOW_PIECE_BYTES || !w->classes[claim->traffic].line)
        *extra = 0;
    else if (claim->sent_bytes && WINDOW_SEATS_MIN + *extra < WINDOW_SEATS_MAX)
        ++*extra;
    fill_seats(w, claim->traffic);
}

/* The copies that have sent go behind the others. */
static void rotate(struct window *w) {
    struct window_claim *claim, *next, *served = NULL;
    DL_FOREACH_SAFE(w->seated, claim, next) {
        if (!claim->has_sent)
            continue;
        claim->has_sent = false;
        DL_DELETE(w->seated, claim);
        DL_APPEND(served, claim);
    }
    DL_CONCAT(w->seated, served);
}

/* ---- sending ---- */

static size_t usable_size(const struct window *w) {
    size_t size = MIN(w->size, w->size_max);
    return w->disk_busy ? MIN(size, WINDOW_PIECE_BYTES) : size;
}

/* A piece of whole entries is a little smaller than the usual size. That leaves no room for another one. */
static bool fills(const struct window *w, size_t size) {
    return w->in_flight >= size - MIN(size, WINDOW_PIECE_BYTES) / 2;
}

static bool has_room(const struct window *w, const struct window_claim *claim, usec_t now) {
    return !fills(w, usable_size(w)) && (now >= w->pause_until || claim->traffic == TRAFFIC_NEEDED);
}

size_t window_piece_bytes(const struct window *w) {
    return MAX(usable_size(w) / PINGS_PER_WINDOW, WINDOW_PIECE_BYTES);
}

bool window_admits(const struct window *w, const struct window_claim *claim, usec_t now) {
    if (!w->size_max || w->unpinged >= window_piece_bytes(w))
        return false;
    return has_room(w, claim, now) || w->credit >= WINDOW_PIECE_BYTES;
}

/* Returns the first copy that asks and is admitted, or NULL. */
static const struct window_claim *next_sender(const struct window *w, usec_t now) {
    const struct window_claim *claim = w->seated;
    while (claim && !(claim->asks && window_admits(w, claim, now)))
        claim = claim->next;
    return claim;
}

bool window_ask(struct window_claim *claim, usec_t now) {
    claim->asks = true;
    if (!claim->seated || next_sender(claim->window, now) != claim)
        return false;
    claim->asks = false;
    return true;
}

usec_t window_deadline(const struct window *w, usec_t now) {
    if (next_sender(w, now))
        return 0;
    return next_sender(w, w->pause_until) ? w->pause_until : USEC_NEVER;
}

static void count_sent(struct window *w, size_t bytes) {
    w->in_flight += bytes;
    w->unpinged += bytes;
    w->was_full |= fills(w, w->size);
    /* If turns are longer than round trips, the limit is one piece in a turn. */
    w->was_full |= w->unpinged >= window_piece_bytes(w) && w->unpinged < LARGE_PIECE_BYTES;
}

void window_sent(struct window_claim *claim, size_t bytes, usec_t now) {
    struct window *w = claim->window;
    if (w->credit > 0 && !has_room(w, claim, now))
        w->credit -= (int64_t)bytes;
    claim->sent_bytes += bytes;
    claim->has_sent = true;
    count_sent(w, bytes);
    if (w->in_flight >= w->size / 8)
        w->used_at = now;
}

bool window_express(struct window *w, size_t bytes) {
    if (!w->size_max || w->express_bytes + bytes > window_piece_bytes(w))
        return false;
    w->express_bytes += bytes;
    count_sent(w, bytes);
    return true;
}

void window_live(struct window *w, size_t bytes) {
    w->credit = w->seated ? MIN(w->credit + (int64_t)(bytes / LIVE_PART), CREDIT_BYTES_MAX) : 0;
}

/* ---- measuring ---- */

/* The ping after a single piece cannot tell a slow link from a queue. A ping before the piece can. */
bool window_wants_early_ping(const struct window *w) {
    return w->size <= WINDOW_PIECE_BYTES && !w->pings_count;
}

/* On a slow link, a whole piece may wait behind a short piece of the same copy. A round that began now would
 * mistake that wait for congestion. The whole piece fills the window, so an early ping begins the round. */
static bool follows_own_piece(const struct window *w) {
    if (!w->piece_is_slow || w->size > WINDOW_PIECE_BYTES)
        return false;
    size_t ahead = w->in_flight - w->unpinged;
    return ahead > 0 && ahead < WINDOW_PIECE_BYTES / 2 && w->unpinged >= WINDOW_PIECE_BYTES / 2;
}

static bool may_begin_round(const struct window *w) {
    if (w->in_round || w->draining_bytes || follows_own_piece(w))
        return false;
    return w->unpinged || w->seated;
}

void window_pinged(struct window *w) {
    bool ends_round = may_begin_round(w);
    xgrow(&w->pings, &w->pings_capacity, w->pings_count + 1, sizeof *w->pings);
    w->pings[w->pings_count++] = (struct window_ping){
        .bytes = w->unpinged, .alone = w->unpinged == w->in_flight, .ends_round = ends_round};
    w->in_round |= ends_round;
    w->unpinged = 0;
    rotate(w);
}

static void grow(struct window *w, bool quickly) {
    if (!w->was_full)
        return;
    bool may_be_slow = w->piece_is_slow || w->arrived_bytes < WINDOW_PIECE_BYTES / 2;
    bool stays_at_piece = may_be_slow && w->size <= WINDOW_PIECE_BYTES;
    w->size += quickly ? w->size : w->size / 16 + MIN(w->size / 4, SIZE_MIN_BYTES);
    w->size = MIN(w->size, stays_at_piece ? WINDOW_PIECE_BYTES : WINDOW_BYTES_MAX);
}

static void shrink(struct window *w, usec_t delay, usec_t target) {
    size_t fitting = (size_t)((usec_t)w->size * target / delay) / 8 * 7;
    size_t least =
        w->size > WINDOW_PIECE_BYTES ? WINDOW_PIECE_BYTES : SIZE_MIN_BYTES; /* first try without pauses */
    w->size = MAX(MAX(fitting, w->size / 4), least);
}

/* A delay that copies do not cause becomes the base, or they would starve. A longer route shows in a delay
 * that is steady. Other traffic shows in one that stays too long even with the smallest window. */
static void review_base(struct window *w, usec_t delay, usec_t target) {
    bool is_steady = llabs(delay - w->last_delay) <= STEADY_US;
    bool is_late = w->size == SIZE_MIN_BYTES && delay > target;
    w->steady_rounds = is_steady && w->size < WINDOW_PIECE_BYTES ? w->steady_rounds + 1 : 0;
    w->best_late_delay = w->late_rounds ? MIN(w->best_late_delay, delay) : delay;
    w->late_rounds = is_late ? w->late_rounds + 1 : 0;
    unsigned steady_enough = w->rounds++ < FIRST_ROUNDS ? FIRST_STEADY_ROUNDS : STEADY_ROUNDS;
    if (w->steady_rounds >= steady_enough || w->late_rounds >= LATE_ROUNDS)
        w->base_delay = MAX(w->base_delay, MIN(w->best_late_delay, RAISED_BASE_US_MAX));
}

/* A smaller window accepts a longer queue. So links that share a bottleneck arrive at equal windows. */
static usec_t allowed_queue(const struct window *w) {
    usec_t lacking = WINDOW_PIECE_BYTES - (usec_t)MIN(w->size, WINDOW_PIECE_BYTES);
    return QUEUE_US + w->base_delay / 2 + SMALL_QUEUE_US * lacking / WINDOW_PIECE_BYTES;
}

static void end_round(struct window *w, usec_t delay) {
    size_t size_before = w->size;
    review_base(w, delay, w->base_delay + allowed_queue(w));
    usec_t allowed = allowed_queue(w), target = w->base_delay + allowed;
    delay = MAX(delay, w->piece_delay - OWN_PIECE_US);
    if (delay <= target)
        grow(w, delay <= w->base_delay + allowed / 3);
    else if (delay > target + OWN_PIECE_US)
        shrink(w, delay, target);
    else if (w->last_delay > target) /* one late round may be a lost packet, or a busy processor */
        shrink(w, MIN(delay, w->last_delay), target);
    if (size_before > WINDOW_PIECE_BYTES && w->size == WINDOW_PIECE_BYTES)
        w->draining_bytes = w->in_flight;
    w->last_delay = delay;
    w->piece_delay = 0;
    w->express_bytes = 0;
    w->in_round = false;
    w->was_full = fills(w, w->size);
}

/* Returns the pause that keeps the bytes in flight at the window's size on average. Its length varies, so
 * that links which share a bottleneck do not send in step. */
static usec_t pause_after(const struct window *w, size_t bytes, usec_t delay, usec_t now) {
    usec_t percent = 50 + now % 101;
    size_t piece = MIN(bytes, WINDOW_PIECE_BYTES);
    usec_t pause = piece > w->size ? delay * (usec_t)(piece - w->size) / (usec_t)w->size : 0;
    return MIN(pause, PAUSE_US_MAX) * percent / 100 + (w->disk_busy ? DISK_PAUSE_US : 0);
}

void window_ponged(struct window *w, usec_t delay, usec_t now) {
    if (!w->pings_count)
        return;
    struct window_ping ping = w->pings[0];
    memmove(w->pings, w->pings + 1, --w->pings_count * sizeof *w->pings);
    w->in_flight -= ping.bytes;
    w->arrived_bytes += ping.bytes;
    w->draining_bytes -= MIN(w->draining_bytes, ping.bytes);
    w->base_delay = MIN(w->base_delay, delay);
    if (ping.bytes >= WINDOW_PIECE_BYTES / 2)
        w->piece_is_slow = delay > w->base_delay + allowed_queue(w);
    if (ping.ends_round)
        end_round(w, delay);
    else if (ping.bytes && ping.alone)
        w->piece_delay = delay;
    if (!ping.bytes)
        return;
    w->moved_at = now;
    w->pause_until = MAX(w->pause_until, now + pause_after(w, ping.bytes, delay, now));
}
