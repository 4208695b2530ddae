// SPDX-License-Identifier: Apache-2.0
/* The deadlines at the two ends of a link, in virtual time. This file stands in for the link and its loop. */
#include <criterion/criterion.h>

#include "wire/frames.h"
#include "wire/silence.h"

struct link {
    struct silence silence;
    struct link_options options;
    usec_t heard, ended_at;
    bool frozen, mute; /* its process does not run; its frames are lost */
    unsigned pings, frames_for_owner;
    uint16_t inbox[64];
    size_t inbox_count;
    Mr__Ping last_ping;
};

static struct link dialler, accepter;
static usec_t now = 1000 * USEC_S, late;
static bool unused;

usec_t loop_now(const struct loop *loop) {
    return now;
}
usec_t loop_late(const struct loop *loop) {
    return late;
}
void loop_timer_start(struct loop *loop, struct loop_timer *timer, usec_t at) {
    timer->at = at;
}
void loop_timer_stop(struct loop *loop, struct loop_timer *timer) {
    timer->at = 0;
}
struct loop *link_loop(const struct link *link) {
    return NULL;
}
struct silence *link_silence(struct link *link) {
    return &link->silence;
}
usec_t link_heard(const struct link *link) {
    return link->heard;
}
size_t link_partial_bytes(const struct link *link) {
    return 0;
}
bool link_is_open(const struct link *link) {
    return !link->ended_at;
}
void link_end_silent(struct link *link) {
    link->ended_at = now;
}
void *frame_read(struct link *link, const struct frame *frame) {
    return &link->last_ping;
}

enum err link_send(struct link *link, uint16_t type, const ProtobufCMessage *header,
                   struct body *const *bodies, size_t count) {
    struct link *to = link == &dialler ? &accepter : &dialler;
    silence_note_sent(&link->silence);
    link->pings += type == FRAME_PING;
    if (link->mute || to->ended_at)
        return ERR_OK;
    if (type == FRAME_PING)
        to->last_ping = *(const Mr__Ping *)header;
    cr_assert_lt(to->inbox_count, sizeof to->inbox / sizeof *to->inbox);
    to->inbox[to->inbox_count++] = type;
    return ERR_OK;
}

static void turn(struct link *link) {
    struct loop_timer *timer = &link->silence.timer;
    if (link->frozen || link->ended_at)
        return;
    for (size_t i = 0; i < link->inbox_count; i++) {
        link->heard = now;
        if (!silence_takes_frame(&link->silence, &(struct frame){.type = link->inbox[i]}))
            link->frames_for_owner++;
    }
    link->inbox_count = 0;
    if (!timer->at || timer->at > now)
        return;
    late = now - timer->at;
    timer->at = 0;
    timer->fire(timer);
}

static void pass(usec_t ms) {
    for (usec_t i = 0; i < ms; i++) {
        now += USEC_MS;
        turn(&accepter);
        turn(&dialler);
    }
}

static bool is_unused(void *ctx) {
    return unused;
}

static void open_link(struct link *link, usec_t silent) {
    static const struct link_handlers handlers = {.unused = is_unused};
    *link = (struct link){.options = {.handlers = &handlers, .silent = silent}, .heard = now};
    silence_init(&link->silence, link, &link->options);
}

static void connect_ends(usec_t dialler_silent, usec_t accepter_silent) {
    open_link(&dialler, dialler_silent);
    open_link(&accepter, accepter_silent);
    silence_watch_accepted(&accepter, silence_announced(&dialler));
    silence_watch_dialled(&dialler);
}

static void use(struct link *link) {
    link_send(link, FRAME_APPENDS, NULL, NULL, 0);
}

static bool is_whole(void) {
    return !dialler.ended_at && !accepter.ended_at;
}

Test(silence, both_ends_notice_a_cut_at_any_moment) {
    for (int ms = 0; ms < 3000; ms += 37) {
        connect_ends(0, 0);
        pass(ms);
        dialler.mute = accepter.mute = true;
        pass(2300);
        cr_assert_eq(dialler.ended_at - dialler.heard, 1500 * USEC_MS);
        cr_assert_eq(accepter.ended_at - accepter.heard, 2250 * USEC_MS);
    }
}

Test(silence, the_wait_for_welcome_has_a_deadline) {
    for (int welcomed = 0; welcomed < 2; welcomed++) {
        open_link(&dialler, 0);
        silence_await_welcome(&dialler, 5 * USEC_S);
        pass(4999);
        cr_assert(is_whole());
        if (welcomed)
            silence_welcomed(&dialler);
        pass(1);
        cr_assert_eq(is_whole(), welcomed);
        cr_assert_eq(dialler.pings, 0);
    }
}

Test(silence, an_idle_link_stays_and_its_owners_see_nothing) {
    connect_ends(0, 0);
    pass(60000);
    cr_assert(is_whole());
    cr_assert_leq(dialler.pings + accepter.pings, 80);
    cr_assert_eq(dialler.frames_for_owner + accepter.frames_for_owner, 0);
}

Test(silence, only_traffic_in_one_direction_needs_pings) {
    for (unsigned senders = 1; senders <= 3; senders++) {
        connect_ends(0, 0);
        for (int i = 0; i < 100; i++) {
            if (senders & 1)
                use(&dialler);
            if (senders & 2)
                use(&accepter);
            pass(100);
        }
        cr_assert(is_whole());
        cr_assert_eq(dialler.pings == 0, senders == 3);
    }
}

Test(silence, the_accepting_end_follows_the_longer_timeout) {
    for (int longer = 0; longer < 2; longer++) {
        connect_ends(longer ? 20 * USEC_S : 0, longer ? 0 : 20 * USEC_S);
        pass(100000);
        cr_assert(is_whole());
        dialler.frozen = true;
        pass(31000);
        cr_assert_eq(accepter.ended_at - accepter.heard, 30 * USEC_S);
    }
}

Test(silence, a_pause_of_both_processes_ends_nothing) {
    for (int ms = 0; ms < 1500; ms++) {
        connect_ends(0, 0);
        pass(ms);
        now += 60 * USEC_S;
        pass(3000);
        cr_assert(is_whole(), "after %d ms", ms);
    }
}

Test(silence, a_process_that_is_always_late_notices_a_cut) {
    connect_ends(0, 0);
    dialler.mute = accepter.mute = true;
    for (int i = 0; i < 6; i++) {
        now += 2 * USEC_S;
        pass(1);
    }
    cr_assert(dialler.ended_at && accepter.ended_at);
}

static void connect_session(usec_t timeout) {
    open_link(&dialler, 0);
    open_link(&accepter, 0);
    silence_watch_session(&accepter, SILENCE_ACCEPTING, timeout);
    silence_watch_session(&dialler, SILENCE_DIALLING, timeout);
}

Test(silence, both_ends_of_a_session_wait_for_the_announced_time) {
    for (int ms = 0; ms < 3000; ms += 37) {
        connect_session(3 * USEC_S);
        pass(ms);
        dialler.mute = accepter.mute = true;
        pass(3001);
        cr_assert_eq(dialler.ended_at - dialler.heard, 3 * USEC_S);
        cr_assert_eq(accepter.ended_at - accepter.heard, 3 * USEC_S);
    }
}

Test(silence, a_session_outlasts_a_pause_of_half_its_time_at_either_end) {
    struct link *ends[] = {&dialler, &accepter};
    for (int ms = 0; ms < 3000; ms += 37) {
        connect_session(3 * USEC_S);
        pass(ms);
        use(&dialler);
        pass(ms % 1000);
        ends[ms % 2]->frozen = true;
        pass(1500);
        ends[ms % 2]->frozen = false;
        pass(4000);
        cr_assert(is_whole(), "after %d ms", ms);
    }
}

Test(silence, a_pause_of_both_ends_of_a_session_ends_nothing) {
    for (int ms = 0; ms < 6000; ms += 7) {
        connect_session(3 * USEC_S);
        pass(ms % 1500);
        now += ms * USEC_MS;
        pass(4000);
        cr_assert(is_whole(), "after %d ms", ms);
    }
}

Test(silence, an_end_that_does_not_read_excuses_its_peer) {
    connect_session(3 * USEC_S);
    dialler.frozen = true;
    for (int i = 0; i < 100; i++) {
        pass(100);
        silence_excuse(&accepter);
    }
    pass(2999);
    cr_assert(is_whole());
    pass(1);
    cr_assert(accepter.ended_at);
}

Test(silence, a_client_can_neither_rest_nor_announce_a_moment) {
    unused = true;
    connect_session(1);
    pass(3000);
    cr_assert_eq(dialler.pings, 1);
    cr_assert_eq(accepter.ended_at - accepter.heard, 1 * USEC_S);
}

static void rest(void) {
    unused = true;
    connect_ends(0, 0);
    pass(60000);
    cr_assert(is_whole());
    cr_assert_eq(dialler.pings, 1);
}

Test(silence, a_resting_link_is_watched_from_its_next_use) {
    struct link *ends[] = {&dialler, &accepter};
    for (int i = 0; i < 2; i++) {
        rest();
        use(ends[i]);
        pass(60000);
        cr_assert_eq(dialler.pings, 2, "the link rests again");
        dialler.mute = accepter.mute = true;
        pass(60000);
        cr_assert(is_whole());
        use(ends[i]);
        pass(2250);
        cr_assert(ends[i]->ended_at);
    }
}

Test(silence, a_rest_ends_when_the_owner_needs_the_link) {
    rest();
    unused = false;
    pass(1000);
    dialler.mute = accepter.mute = true;
    pass(2300);
    cr_assert(dialler.ended_at && accepter.ended_at);
}

Test(silence, a_link_without_a_deadline_is_left_alone) {
    connect_ends(USEC_NEVER, 0);
    pass(60000);
    cr_assert(is_whole());
    cr_assert_eq(dialler.pings, 0);
}

Test(silence, a_link_whose_owner_pings_has_the_same_deadline) {
    for (int rounds = 1; rounds < 20; rounds++) {
        connect_ends(0, 0);
        dialler.options.reads_pongs = true;
        for (int i = 0; i < rounds; i++) {
            SEND(&dialler, ping, .sent_at = now);
            SEND(&accepter, pong, .sent_at = now);
            pass(610);
        }
        cr_assert(is_whole());
        pass(2000);
        cr_assert_eq(dialler.pings, (unsigned)rounds);
        cr_assert_eq(dialler.ended_at - dialler.heard, 1500 * USEC_MS);
    }
}

Test(silence, the_owners_get_their_own_pings_and_pongs) {
    connect_ends(0, 0);
    dialler.options.reads_pongs = true;
    SEND(&dialler, ping, .sent_at = now);
    SEND(&accepter, pong, .sent_at = now);
    pass(1);
    cr_assert_eq(accepter.frames_for_owner, 1);
    cr_assert_eq(dialler.frames_for_owner, 1);
}
