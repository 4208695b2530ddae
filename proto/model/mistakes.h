// SPDX-License-Identifier: Apache-2.0
/*
 * Finds requests that are valid, but would not do what their sender means. Each rule and its text are only
 * here. mailroom's own ways in ask these functions; AMQP clients and RabbitMQ's tools keep RabbitMQ's
 * answers. README.md lists all guards. Pure.
 */
#ifndef MAILROOM_MODEL_MISTAKES_H
#define MAILROOM_MODEL_MISTAKES_H

#include "model/exchanges.h"
#include "model/policies.h"
#include "model/settings/settings_request.h"
#include "model/users.h"

struct mistake {
    bool refuses;                /* otherwise the text is a warning */
    char text[ERR_DETAIL_BYTES]; /* "": there is no mistake */
};

/* False if no table of exchanges can make the change a mistake. */
bool exchange_may_be_mistake(const struct exchange_change *c);
/* A creation or a binding whose exchange would ignore a part of it. To repeat what exists is no mistake. The
 * table needs only the change's exchange, and its bindings with the change's key and target. The cluster's
 * replicas decide by the refusals, so a further one needs a new release level. */
struct mistake exchange_mistake(const struct exchanges *x, const struct exchange_change *c);

/* A key or setting that the policy's targets lack. */
struct mistake policy_mistake(const struct policy *p);

/* A new mailbox whose name leaves no room for that of its aside. */
struct mistake name_mistake(const char *mailbox, const struct mailbox_settings *s);
/* An update that names no setting, or a fixed one. */
struct mistake update_mistake(const struct settings_request *update);
/* An update that lifts a limit of retention without naming that limit. has: the mailbox's own settings. */
struct mistake retention_mistake(const struct settings_request *update, const struct mailbox_settings *has);

/* A login that cannot work, or a pattern that is meant as a regular expression. had: the user before the
 * change, whose mistakes are not reported again; may be NULL. */
struct mistake user_mistake(const struct user *u, const struct user *had);
/* For a user who gets a password. */
struct mistake login_name_mistake(const char *name);

/* An offset that looks like a date, or like seconds since 1970. */
struct mistake offset_mistake(uint64_t offset);

/* A time of delivery that was probably given in a larger unit. 0 means none. */
struct mistake due_mistake(usec_t due);
/* These two are for a message with an id, or with a priority. */
struct mistake id_mistake(const char *mailbox, const struct mailbox_settings *in_force);
struct mistake priority_mistake(const char *mailbox, const struct mailbox_settings *in_force);

#endif
