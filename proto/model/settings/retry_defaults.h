// SPDX-License-Identifier: Apache-2.0
/*
 * The back-off and the isolation of a mailbox that names none.
 *
 * A classic AMQP queue gets no back-off, because its programs rely on a requeued message keeping its place.
 */
#ifndef MAILROOM_MODEL_RETRY_DEFAULTS_H
#define MAILROOM_MODEL_RETRY_DEFAULTS_H

#include "model/settings/settings.h"

enum {
    DEFAULT_BACKOFF_MIN_US = 100000,
    DEFAULT_BACKOFF_MAX_US = 30000000,
    DEFAULT_ISOLATION_US = 10000000,
    QUORUM_PROMPT_RETRIES = 20 /* RabbitMQ gives a message up after so many returns */
};

static inline bool settings_are_classic(const struct mailbox_settings *s) {
    return s->limit_ready && !s->quorum;
}

static inline bool settings_back_off_by_default(const struct mailbox_settings *s) {
    return !s->retry_min && !s->no_backoff && !settings_are_classic(s);
}

/* So many failures of a message are retried at once, before the default back-off begins. */
static inline uint32_t settings_prompt_retries(const struct mailbox_settings *s) {
    return s->quorum ? QUORUM_PROMPT_RETRIES : 1;
}

static inline bool settings_isolate_by_default(const struct mailbox_settings *s) {
    bool is_exempt = settings_are_classic(s) && !s->max_deliveries;
    return !s->isolate_retries && !s->no_isolation && !is_exempt;
}

#endif
