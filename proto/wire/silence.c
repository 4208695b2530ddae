// SPDX-License-Identifier: Apache-2.0
#include "wire/silence.h"

#include "base/minmax.h"
#include "wire/frames.h"
#include "wire/loop_private.h"

/* These divide link_options.silent. */
enum {
    QUIET_PART = 5,  /* after this part without a frame, a check sends PING */
    ANSWER_PART = 4, /* a PING has at least this part for its answer */
    PAUSE_PART = 6,  /* a turn that is later than this part follows a pause */
    SESSION_PART = 4 /* the ends of a session check after each such part */
};

enum { PAUSES_MAX = 3 }; /* so that a process that is always late still notices a dead peer */

#define ANNOUNCED_USEC_MAX (7200 * USEC_S) /* above what the longest failure timeout gives */
#define SESSION_USEC_MIN   (1 * USEC_S)    /* so that no client can make its gateway check all the time */

static usec_t now_of(const struct silence *s) {
    return loop_now(link_loop(s->link));
}

/* Between nodes, about half of the limit. With the default timeouts, this is a multiple of the controllers'
 * period for pings. */
static usec_t check_period(const struct silence *s) {
    return s->of_session ? s->limit / SESSION_PART : s->options->silent * 8 / 15;
}

/* The links of a process are checked at the same times, so that their pings and the answers share few
 * wake-ups. */
static void schedule_check(struct silence *s, usec_t latest) {
    usec_t next = loop_grid(now_of(s), check_period(s));
    loop_timer_start(link_loop(s->link), &s->timer, MIN(next, latest));
}

/* ---- the dialling end ---- */

static void ping_if_needed(struct silence *s) {
    const struct link_handlers *owner = s->options->handlers;
    bool unused = owner->unused && owner->unused(s->options->ctx);
    if (link_partial_bytes(s->link))
        unused = false;
    if (unused && s->rests)
        return;
    usec_t now = now_of(s);
    usec_t quiet_since = MIN(s->sent_at, link_heard(s->link));
    if (now - quiet_since <= s->limit / QUIET_PART)
        return;
    Mr__Ping ping = MR__PING__INIT;
    ping.rests = unused;
    frame_send_ping(s->link, &ping, NULL, 0);
    s->rests = unused;
    if (s->answer_due)
        return;
    s->asked_at = now;
    s->answer_due = now + s->limit / ANSWER_PART;
}

/* Returns when the link ends unless something arrives. */
static usec_t check_dialled(struct silence *s) {
    if (link_heard(s->link) >= s->asked_at)
        s->answer_due = 0;
    ping_if_needed(s);
    return s->answer_due ? MAX(s->answer_due, s->since + s->limit) : USEC_NEVER;
}

/* ---- the accepting end ---- */

/* While pings arrive in time, the timer never wakes the process. */
static void skip_next_check(struct silence *s) {
    usec_t next = loop_grid(now_of(s), check_period(s)) + check_period(s);
    loop_timer_start(link_loop(s->link), &s->timer, MIN(next, now_of(s) + s->limit));
}

/* False: the PING has a time, so the peer's owner has sent it to this link's owner. */
static bool answer_ping(struct silence *s, const struct frame *frame) {
    const Mr__Ping *ping = frame_read_ping(s->link, frame);
    if (!ping)
        return true; /* the link is refused */
    skip_next_check(s);
    if (ping->sent_at)
        return false;
    link_send(s->link, FRAME_PONG, NULL, NULL, 0);
    s->rests = ping->rests && !s->of_session;
    if (s->rests)
        silence_stop(s);
    return true;
}

/* ---- both ends ---- */

/* After a pause of this process, the wait begins again: the peer may have been paused too. */
static void update_since(struct silence *s) {
    if (link_heard(s->link) >= s->since) {
        s->since = link_heard(s->link);
        s->pauses = 0;
    }
    bool was_paused = loop_late(link_loop(s->link)) > s->options->silent / PAUSE_PART;
    if (was_paused && s->pauses < PAUSES_MAX) {
        s->since = now_of(s);
        s->pauses++;
    }
}

/* The turn has handled everything that arrived before this timer. */
static void on_check(struct loop_timer *timer) {
    struct silence *s = container_of(timer, struct silence, timer);
    if (!link_is_open(s->link))
        return; /* closing has its own deadline */
    update_since(s);
    bool pings = s->end == SILENCE_DIALLING && !s->options->reads_pongs;
    usec_t deadline = pings ? check_dialled(s) : s->since + s->limit;
    if (now_of(s) >= deadline)
        link_end_silent(s->link);
    else
        schedule_check(s, deadline);
}

static void begin_waiting(struct silence *s) {
    s->since = now_of(s);
    schedule_check(s, USEC_NEVER);
}

static void end_rest(struct silence *s) {
    if (s->rests && s->end == SILENCE_ACCEPTING)
        begin_waiting(s);
    s->rests = false;
}

void silence_note_sent(struct silence *s) {
    if (s->end == SILENCE_UNWATCHED)
        return;
    s->sent_at = now_of(s);
    end_rest(s);
}

bool silence_takes_frame(struct silence *s, const struct frame *frame) {
    if (s->end == SILENCE_DIALLING && frame->type == FRAME_PONG) {
        if (s->options->reads_pongs)
            skip_next_check(s);
        else if (s->timer.at > now_of(s)) /* the deadline of the answer needs no wake-up any more */
            schedule_check(s, USEC_NEVER);
        return !s->options->reads_pongs;
    }
    end_rest(s);
    return s->end == SILENCE_ACCEPTING && frame->type == FRAME_PING && answer_ping(s, frame);
}

usec_t silence_announced(struct link *link) {
    usec_t silent = link_silence(link)->options->silent;
    return silent == USEC_NEVER ? 0 : silent;
}

void silence_await_welcome(struct link *link, usec_t limit) {
    struct silence *s = link_silence(link);
    if (s->options->silent == USEC_NEVER)
        return;
    s->end = SILENCE_GREETING;
    s->limit = limit;
    begin_waiting(s);
}

void silence_welcomed(struct link *link) {
    struct silence *s = link_silence(link);
    s->end = SILENCE_UNWATCHED;
    silence_stop(s);
}

void silence_watch_dialled(struct link *link) {
    struct silence *s = link_silence(link);
    if (s->options->silent == USEC_NEVER)
        return;
    s->end = SILENCE_DIALLING;
    s->limit = s->options->silent;
    begin_waiting(s);
}

void silence_watch_accepted(struct link *link, usec_t announced) {
    struct silence *s = link_silence(link);
    if (announced <= 0 || s->options->silent == USEC_NEVER)
        return;
    announced = MIN(announced, ANNOUNCED_USEC_MAX);
    s->end = SILENCE_ACCEPTING;
    s->limit = MAX(announced, s->options->silent) * 3 / 2;
    s->options->shows_progress = true;
    begin_waiting(s);
}

void silence_watch_session(struct link *link, enum silence_end end, usec_t timeout) {
    struct silence *s = link_silence(link);
    timeout = MAX(timeout, SESSION_USEC_MIN);
    s->end = end;
    s->of_session = true;
    s->limit = s->options->silent = MIN(timeout, ANNOUNCED_USEC_MAX);
    begin_waiting(s);
}

bool silence_is_watched(struct link *link) {
    return link_silence(link)->end != SILENCE_UNWATCHED;
}

void silence_excuse(struct link *link) {
    struct silence *s = link_silence(link);
    s->since = now_of(s);
}

void silence_init(struct silence *s, struct link *link, struct link_options *options) {
    *s = (struct silence){.link = link, .options = options, .timer.fire = on_check};
    if (!options->silent)
        options->silent = LINK_SILENT_USEC_DEFAULT;
}

void silence_stop(struct silence *s) {
    loop_timer_stop(link_loop(s->link), &s->timer);
}
