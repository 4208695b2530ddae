// SPDX-License-Identifier: Apache-2.0
/* Requests that wait for a leader, for a commit, or until the nodes use their result. */
#ifndef MAILROOM_CONTROLLER_REQUESTS_LAYER_H
#define MAILROOM_CONTROLLER_REQUESTS_LAYER_H

#include "controller/core/status/layer.h"

/* ---- requests.c ---- */
controller_handler on_propose, on_propose_reply;
/* Starts a request to commit an encoded command; takes a reference. */
void requests_change(struct controller *c, const struct request_terms *terms, struct body *command);
/* for the files of this folder */
void requests_recover(struct controller *c, const struct request_terms *terms, const Mr__MailboxRecover *m);
void requests_compare(struct controller *c, const struct request_terms *terms, const char *mailbox);
void requests_catch_up(struct controller *c, const struct request_terms *terms);
/* Serves a request to this node, or forwards it to the node that it names. */
void requests_to_node(struct controller_link *l, const struct request_terms *terms, const char *node,
                      const Mr__Request *m);
/* A link was closed: forward its requests again. */
void requests_link_gone(struct controller *c, uint64_t link);
/* Process the waiting requests: there may be a leader now. */
void requests_go(struct controller *c);
bool requests_have_room(const struct controller *c); /* false: refuse new requests */
/* Commits a change of a node or the release level for this controller itself. False: already in progress. */
bool requests_own_change(struct controller *c, const struct command *command);
void requests_leadership_lost(struct controller *c); /* this node no longer leads */
void requests_tick(struct controller *c);
void requests_close(struct controller *c);

/* ---- request_proposal.c; for the files of this folder ---- */
void requests_turn(struct controller *c);

/* ---- request_results.c; for the files of this folder ---- */
void requests_applied(struct controller *c, uint64_t index, const struct metadata_result *result);
void requests_answer_visible(struct controller *c);

/* ---- audit.c; for the files of this folder ---- */
/* The mailbox, exchange or node that a request names; "": none. */
const char *audit_subject(const Mr__Request *m);
void audit_request(struct controller *c, const Mr__Request *m);

#endif
