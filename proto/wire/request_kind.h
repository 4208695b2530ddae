// SPDX-License-Identifier: Apache-2.0
/*
 * Which administration requests change something. A call that has returned must have no later effect, so each
 * copy of such a request has a time after which nobody may begin it (Request.expires). Its sender neither
 * repeats the request nor gives it up while a copy without a reply has not expired.
 */
#ifndef MAILROOM_WIRE_REQUEST_KIND_H
#define MAILROOM_WIRE_REQUEST_KIND_H

#include "base/units.h"
#include "wire/frames.h"

/* The life of one copy. A client leaves a silent gateway after the same time, so it can go on at once. */
#define REQUEST_COPY_US (1500 * USEC_MS)

enum request_kind {
    REQUEST_READS,
    REQUEST_CHANGES, /* may be repeated: it has an id, or a second copy changes nothing */
    REQUEST_ONCE     /* never repeated, so its only copy lasts until the call's deadline */
};

static inline enum request_kind request_kind(Mr__Request__WhatCase what) {
    switch (what) {
    case MR__REQUEST__WHAT_MAILBOX_PURGE:
    case MR__REQUEST__WHAT_MAILBOX_PURGE_READY:
    case MR__REQUEST__WHAT_MAILBOX_RECOVER:
        return REQUEST_ONCE;
    case MR__REQUEST__WHAT_MAILBOX_CREATE:
    case MR__REQUEST__WHAT_MAILBOX_UPDATE:
    case MR__REQUEST__WHAT_MAILBOX_DELETE:
    case MR__REQUEST__WHAT_MAILBOX_RELEASE:
    case MR__REQUEST__WHAT_MAILBOX_IGNORED:
    case MR__REQUEST__WHAT_POLICY_CHANGE:
    case MR__REQUEST__WHAT_SUBSCRIPTION_CREATE:
    case MR__REQUEST__WHAT_SUBSCRIPTION_DELETE:
    case MR__REQUEST__WHAT_SUBSCRIPTION_PAUSE:
    case MR__REQUEST__WHAT_EXCHANGE_CHANGE:
    case MR__REQUEST__WHAT_USER_CHANGE:
    case MR__REQUEST__WHAT_PASSWORD_REPLACE:
    case MR__REQUEST__WHAT_BALANCING_PAUSE:
    case MR__REQUEST__WHAT_CONNECTION_CLOSE:
    case MR__REQUEST__WHAT_NODE_DRAIN:
    case MR__REQUEST__WHAT_NODE_RESUME:
    case MR__REQUEST__WHAT_NODE_REMOVE:
    case MR__REQUEST__WHAT_NODE_RELOAD:
    case MR__REQUEST__WHAT_NODE_UPGRADE:
        return REQUEST_CHANGES;
    default:
        return REQUEST_READS;
    }
}

#define TEXT_REQUEST_EXPIRED "the request arrived too late and was not carried out"

#endif
