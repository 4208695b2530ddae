// SPDX-License-Identifier: Apache-2.0
/* The release levels (base/level.h) from which stored data have these parts of the model. They stay for
 * ever, because old metadata are read, replayed and written again at their own level. */
#ifndef MAILROOM_MODEL_PAST_H
#define MAILROOM_MODEL_PAST_H

enum {
    STORED_EXTENDED_EXCHANGES = 4, /* headers, alternates, delays, and bindings to exchanges */
    STORED_JOB_SETTINGS = 4,
    STORED_USER_AGE = 4, /* user.before_jobs */
    STORED_LARGE_EXCHANGE_TABLE = 5,
    STORED_EXCHANGE_RECORDS = 6, /* struct as_declared */
    STORED_TYPED_POLICIES = 6,
    STORED_USER_LIMITS = 6, /* also the check of a password's hash, and the names of tags */
    STORED_STREAM_SETTINGS = 6,
    STORED_UNROUTED_SETTING = 6,
    STORED_STREAM_CAP_SETTING = 7,
    STORED_ISOLATION_SETTING = 8,
    STORED_FORWARDING_SETTING = 8,
    STORED_ORDER_SETTING = 9,
    STORED_REJECTING_POLICIES = 10,
    STORED_NAMED_SETTINGS = 10, /* the rows that a creation or an update names */
    STORED_SAFE_DEFAULTS = 10,
    STORED_KEY_LIMIT_SETTING = 10,
    /* AMQP queues have asides. An aside follows its source, and has an allowance once the source is gone. */
    STORED_FOLLOWING_ASIDES = 11,
    STORED_GUARDED_EXCHANGES = 11 /* exchange_change.guarded counts */
};

#endif
