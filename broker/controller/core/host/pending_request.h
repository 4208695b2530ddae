// SPDX-License-Identifier: Apache-2.0
/* An administration request without a reply yet. Its kind never changes; its stage says what it awaits. */
#ifndef MAILROOM_CONTROLLER_PENDING_REQUEST_H
#define MAILROOM_CONTROLLER_PENDING_REQUEST_H

#include "base/check.h"
#include "controller/core/requests/recovery.h"

enum pending_kind {
    PENDING_CHANGE,   /* commits a command */
    PENDING_CATCH_UP, /* ends when this node has all that was committed at the request's arrival */
    PENDING_RECOVERY, /* `mailbox recover` */
    PENDING_PREVIEW,  /* only compares the copies of a mailbox; always STAGE_WAITING */
    PENDING_TO_NODE,  /* is answered by the node that it names; STAGE_FORWARDED from its arrival on */
};

/* A request begins as STAGE_WAITING. A reply ends the request in any stage. */
enum pending_stage {
    STAGE_WAITING,    /* for a leader, for the request's turn, or for a search or comparison */
    STAGE_FORWARDED,  /* another controller has the request */
    STAGE_DECIDED,    /* the leader has replied, and this node has yet to apply as much */
    STAGE_PROPOSED,   /* this leader has the change in its log */
    STAGE_CONFIRMING, /* to catch up, this leader waits until a majority confirms its lead */
    STAGE_WALKING,    /* applied; slices of the policy or of the virtual host's deletion remain */
    STAGE_SPREADING,  /* applied; the nodes have yet to use the result */
    STAGE_COUNT
};

/* [from][to]. A request waits again if its leader is lost before the result is known. */
static const bool STAGE_TRANSITIONS[STAGE_COUNT][STAGE_COUNT] = {
    [STAGE_WAITING] = {[STAGE_FORWARDED] = true,
                       [STAGE_PROPOSED] = true,
                       [STAGE_CONFIRMING] = true,
                       /* An earlier copy of the request was applied. */
                       [STAGE_WALKING] = true,
                       [STAGE_SPREADING] = true},
    [STAGE_FORWARDED] = {[STAGE_WAITING] = true, [STAGE_DECIDED] = true},
    [STAGE_PROPOSED] = {[STAGE_WAITING] = true, [STAGE_WALKING] = true, [STAGE_SPREADING] = true},
    [STAGE_CONFIRMING] = {[STAGE_WAITING] = true, [STAGE_SPREADING] = true},
    [STAGE_WALKING] = {[STAGE_SPREADING] = true},
};

struct pending_request {
    enum pending_kind kind;
    enum pending_stage stage;
    struct request_terms terms;
    usec_t deadline;
    bool passed_on; /* The request was proposed or forwarded at some time, so it may have been applied. */
    union {
        struct {
            struct body *command;        /* encoded */
            struct policy_search search; /* for a new mailbox or exchange */
            bool search_paused;
            bool serial;    /* Such changes enter the log one at a time. */
            uint64_t index; /* in the log, from STAGE_PROPOSED on */
        } change;
        struct {
            usec_t arrived_at;
        } catch_up;
        struct recovery_order recovery; /* also of a preview */
    };
    struct {
        uint64_t link, number; /* the link's id, and the request's number on that link */
        member_t leader;
    } forwarded;

    /* In STAGE_DECIDED, STAGE_WALKING and STAGE_SPREADING: the reply, and what the reply waits for. */
    struct metadata_result result;
    usec_t applied_at;
    uint64_t visible_index; /* The live nodes have applied this index, or visible_by has passed. */
    usec_t visible_by;
    uint64_t mailbox;      /* The leaders of this mailbox have the change; 0: none. */
    uint64_t leases_index; /* No lease is older than this index (leases.c); 0: any lease will do. */
    struct pending_request *next;
};

/* The only writer of the stage. The check runs in production, so a caller must have tested the stage. */
static inline void pending_enter(struct pending_request *r, enum pending_stage stage) {
    CHECK(STAGE_TRANSITIONS[r->stage][stage]);
    r->stage = stage;
}

/* 0: the request is no change. */
static inline enum command_type pending_command_type(const struct pending_request *r) {
    return r->kind == PENDING_CHANGE ? r->change.command->data[0] : 0;
}

/* False: the request is no change, or this release cannot read the command. */
static inline bool pending_decode(const struct pending_request *r, struct command *out) {
    return r->kind == PENDING_CHANGE && command_decode(r->change.command->data, r->change.command->size, out);
}

static inline bool pending_compares(const struct pending_request *r) {
    return r->kind == PENDING_RECOVERY || r->kind == PENDING_PREVIEW;
}

/* requests.c: replies, and frees the request. */
void pending_answer(struct controller *c, struct pending_request *r, enum err code, const char *text);
/* request_proposal.c: the leader's step for a request in STAGE_WAITING. May free the request. */
void pending_propose(struct controller *c, struct pending_request *r);
/* request_results.c: r->result is known, in STAGE_WAITING or STAGE_PROPOSED. */
void pending_applied(struct controller *c, struct pending_request *r, uint64_t index);
/* request_results.c: the leader has replied, in STAGE_FORWARDED. May free any request. */
void pending_decided(struct controller *c, struct pending_request *r, const Mr__ProposeReply *m);

#endif
