// SPDX-License-Identifier: Apache-2.0
/* Policies as JSON, and their words. */
#ifndef MAILROOM_JSON_POLICY_H
#define MAILROOM_JSON_POLICY_H

#include <string.h>

#include "client/json/json.h"
#include "client/lib/admin/admin.h"

/* The values of apply-to, by POLICY_TO_*; it ends with NULL. */
extern const char *const policy_targets[];
#define POLICY_TARGETS_EXPECTED "all, queues, classic, quorum or exchanges"
extern const char *const policy_strategies[];
#define POLICY_STRATEGIES_EXPECTED "at-most-once or at-least-once"

/* vhost NULL: any. */
static inline bool policy_in_vhost(const struct policy *p, const char *vhost) {
    return !vhost || strcmp(p->vhost, vhost) == 0;
}
/* list: of one virtual host, or NULL. NULL: there is no such policy. */
const struct policy *policy_find(const struct policy_list *list, const char *name, bool of_operator);
json_t *json_policies(const struct policy_list *list, const char *vhost);
/* The settings (SETTINGS_*) that the policy does not have from its definition. */
unsigned policy_own_fields(const struct policy *p);
/* The definition as given, with RabbitMQ's keys for the policy's own settings, where there are any. */
json_t *json_policy_definition(const struct policy *p);
/* Sets "arguments", "policy", "operator_policy", and "origins" for the settings that these decide. */
void json_set_origins(json_t *mailbox, const mr_declared *declared);
/* mailbox.c: the settings that `fields` (SETTINGS_*) names. */
json_t *json_settings(const struct mailbox_settings *s, unsigned fields);

#endif
