// SPDX-License-Identifier: Apache-2.0
/*
 * The guards that must ask the cluster before they can apply a rule of model/. The public calls pass them.
 * The calls named internal_* do not, because AMQP and RabbitMQ's tools use those too. All functions block,
 * and give their warnings to core/warnings.h. A lookup that fails costs only its warning.
 */
#ifndef MAILROOM_CLIENT_GUARDS_H
#define MAILROOM_CLIENT_GUARDS_H

#include "client/lib/core/warnings.h"
#include "model/mistakes.h"
#include "model/settings/setting_notes.h"
#include "model/settings/settings_request.h"

/* internal_exchange_change behind exchange_mistake. */
int guarded_exchange_change(mr_client *c, const struct exchange_change *change, int64_t timeout_ms,
                            mr_error *error);

/* Before an update: update_mistake and retention_mistake. */
int guard_update(mr_client *c, const char *mailbox, const struct settings_request *update, int64_t timeout_ms,
                 mr_error *error);
/* Before an update that needs no consent: the warning of the messages that it removes, for when it is made.
 */
struct mistake guard_removal(mr_client *c, const char *mailbox, const struct settings_request *update,
                             int64_t timeout_ms);
/* After a creation or an update that has set `fields`: the cautions of settings/setting_notes.h, and missing
 * dead-letter targets. */
void guard_settings(mr_client *c, const char *mailbox, uint32_t fields, bool creates, int64_t timeout_ms);
#define TEXT_MISSING_TARGET "%s: '%s' does not exist; dead letters wait for it"
/* These two are false for "", and after an error. */
bool guard_lacks_mailbox(mr_client *c, const char *name, int64_t timeout_ms);
bool guard_lacks_exchange(mr_client *c, const char *name, int64_t timeout_ms);

/* Warns if a new subscription or reader with this start misses deleted messages. */
void guard_replay(mr_client *c, const char *mailbox, int from, uint64_t value, int64_t timeout_ms);
/* After messages with an id or a priority were stored: warns if the mailbox ignores these. */
void guard_published(mr_client *c, const char *mailbox, bool has_id, bool has_priority, int64_t timeout_ms);

#endif
