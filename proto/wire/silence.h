// SPDX-License-Identifier: Apache-2.0
/*
 * Every link between the processes of a cluster has a deadline at both ends. TCP does not report a lost
 * host, a cut cable or a firewall that has forgotten the connection for many minutes, and never reports a
 * frozen peer. So an end that hears nothing ends the link (LINK_END_TIMEOUT), and its owner cleans up as
 * after any other end.
 *
 *   dialling end    waits for link_options.silent, and announces that time in HELLO. It sends PING unless it
 *                   has both sent and heard something lately. With link_options.reads_pongs, its owner
 *                   sends PING instead, at least twice in that time.
 *   accepting end   answers PING, and waits half as long again as the more patient of the two ends. So the
 *                   dialling end notices first, and nodes may have different timeouts.
 *
 * Any received byte counts, so a slow link is not silent. A process that wakes up late begins to wait
 * again. If the dialling end's owner says that the link is `unused`, one PING tells the other end, and the
 * link rests until either end sends a frame.
 *
 * A client may announce a deadline too. Both ends of its session then wait exactly that long, and the client
 * checks four times in that time whether to send PING.
 *
 * hello.c starts the watch between nodes, and the two owners of a session start theirs. The functions from
 * silence_init on are for the implementations of link.h.
 */
#ifndef MAILROOM_WIRE_SILENCE_H
#define MAILROOM_WIRE_SILENCE_H

#include "wire/link.h"
#include "wire/loop.h"

enum silence_end { SILENCE_UNWATCHED, SILENCE_GREETING, SILENCE_DIALLING, SILENCE_ACCEPTING };

struct silence {
    struct link *link;
    struct link_options *options; /* of the link */
    enum silence_end end;
    struct loop_timer timer;
    usec_t limit;
    usec_t since;    /* the start of the wait */
    unsigned pauses; /* of this process, since something arrived */
    bool rests;
    bool of_session;
    /* Only at the dialling end: */
    usec_t sent_at;    /* of the last frame */
    usec_t asked_at;   /* of the first PING after which nothing has arrived */
    usec_t answer_due; /* for that PING; 0: there is none */
};

/* Returns the time that the dialling end announces in HELLO, or 0 if the link has no deadline. */
usec_t silence_announced(struct link *link);
/* Ends the link if nothing arrives within `limit` after HELLO. silence_welcomed ends that wait. */
void silence_await_welcome(struct link *link, usec_t limit);
void silence_welcomed(struct link *link);
void silence_watch_dialled(struct link *link);
void silence_watch_accepted(struct link *link, usec_t announced);
/* For either end of a session, after WELCOME. `timeout` is what the client has announced. */
void silence_watch_session(struct link *link, enum silence_end end, usec_t timeout);
bool silence_is_watched(struct link *link);
/* Begins the wait again, because this end has not been reading (link_hold). */
void silence_excuse(struct link *link);

void silence_init(struct silence *s, struct link *link, struct link_options *options);
void silence_stop(struct silence *s);
/* Call this for each frame that is queued. */
void silence_note_sent(struct silence *s);
/* Call this for each frame that has arrived. True: the frame is handled, and is not for the link's owner. */
bool silence_takes_frame(struct silence *s, const struct frame *frame);

/* An implementation of link.h provides these two. */
struct silence *link_silence(struct link *link);
/* Discards the queue, and reports LINK_END_TIMEOUT at the end of the turn. */
void link_end_silent(struct link *link);

#endif
