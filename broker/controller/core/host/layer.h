// SPDX-License-Identifier: Apache-2.0
/* The parts that every layer of the controller needs: its log, its links, and the parts of messages. */
#ifndef MAILROOM_CONTROLLER_HOST_LAYER_H
#define MAILROOM_CONTROLLER_HOST_LAYER_H

#include "controller/core/host/state.h"

/* ---- messages.c ---- */
struct controller_link *controller_link_by_id(struct controller *c, uint64_t id); /* NULL: closed */
/* Allocates a zeroed part of a message that is about to be sent. controller_sent() frees all parts. */
void *controller_part(struct controller *c, size_t size);
/* The encoded bytes as such a part. Frees the encoder. */
ProtobufCBinaryData controller_bytes(struct controller *c, struct encoder *e);
void controller_sent(struct controller *c);
/* Sorts the ids and removes duplicates. Returns the number of ids left. */
size_t controller_unique(uint64_t *ids, size_t count);

/* Allocates a message as such a part; see NEW in wire/frames.h. */
#define PART(c, name, ...)                                                                                   \
    ((MESSAGE_TYPE(name) *)memcpy(controller_part((c), sizeof(MESSAGE_TYPE(name))), NEW(name, __VA_ARGS__),  \
                                  sizeof(MESSAGE_TYPE(name))))

/* Sends a response to a gateway, or to a controller inside PROPOSE_REPLY. Frees the message's parts. */
void controller_respond(struct controller_link *l, uint64_t number, Mr__Response *m);

#define RESPOND(l, number, CASE, ...)                                                                        \
    controller_respond((l), (number), NEW(response, .what_case = MR__RESPONSE__WHAT_##CASE, __VA_ARGS__))

void controller_refuse(struct controller_link *l, uint64_t number, enum err code, const char *text);

typedef void request_handler(struct controller_link *from, const Mr__Request *m);

/* ---- say.c; for the files of this folder ---- */
void controller_event(struct controller *c, enum log_level level, enum event_kind event, const char *subject,
                      const char *format, ...) __attribute__((format(printf, 5, 6)));

#define controller_say(c, level, ...) controller_event((c), (level), EVENT_NONE, "", __VA_ARGS__)

/* Logs the reason and ends the process. */
void controller_give_up(struct controller *c, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- pace.c ---- */
/* The node is alone and idle: nobody waits for its heartbeats, and no other shard could take over. */
bool controller_rests(const struct controller *c);
usec_t controller_beat_interval(const struct controller *c);
/* for the files of this folder */
/* Returns for how long a frame of the leader is relied on. */
usec_t controller_trust_time(const struct controller *c);

/* ---- site_roles.c; for the files of this folder ---- */
const char *sites_own(const struct controller *c); /* "": none */
bool sites_stands_by(const struct controller *c, const char *node);
/* The node is at the other site than this one. n may be NULL. */
bool sites_distant(const struct controller *c, const struct metadata_node *n);
/* The same, and no switch is in progress: neither needs frequent news of the other. */
bool sites_apart(const struct controller *c, const struct metadata_node *n);
/* For the leading controller: the site that should have the votes. In a switch, they move last. */
const char *sites_voting(const struct controller *c);

/* ---- pending.c; for the files of this folder ---- */
bool requests_include(const struct controller *c,
                      enum command_type type);                        /* a waiting request has the type */
bool requests_removing(const struct controller *c, const char *node); /* a waiting request removes the node */

#endif
