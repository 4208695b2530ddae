// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for users, permissions, policies, limits and definitions. */
#ifndef MAILROOM_ADMIN_PROVISIONING_H
#define MAILROOM_ADMIN_PROVISIONING_H

#include "admin/management/inquiry.h"
#include "client/definitions/definitions.h"

#define inquiry_invalid(q, ...) declare_fail(&(q)->by, AMQP_PRECONDITION_FAILED, __VA_ARGS__)

/* import.c. With the argument dry-run, these two reply with the price and change nothing. */
/* Applies one entry of this section of RabbitMQ's definitions; takes ownership of the entry. */
bool inquiry_apply(struct inquiry *q, const char *section, json_t *entry);
bool inquiry_change(struct inquiry *q, const struct change *c);
management_route definitions_post;

/* export.c */
management_route definitions_get;

/* users.c */
management_route whoami_get, users_list, users_without_permissions, users_remove;
management_route user_get, user_put, user_remove, topic_permissions_of_user;
management_route permissions_list, permissions_of_user, permission_get, permission_put, permission_remove;
/* Visits the user with this name, which must exist; NULL: all users. visit may be NULL. */
bool inquiry_each_user(struct inquiry *q, const char *name,
                       void (*visit)(struct inquiry *q, const mr_user *u));

/* policies.c; the path tells the layer, except for the lists */
bool policy_path_is_of_operator(const struct inquiry *q);
management_route policies_list, operator_policies_list, policy_get, policy_put, policy_remove;

/* settings.c */
management_route queue_settings_post, queue_settings_put, policy_settings_put;
/* Returns the warnings about the request's policy, which the price includes. */
json_t *policy_settings_warnings(const struct inquiry *q, struct price *price);

/* limits.c */
json_t *user_limits_json(const mr_user *u);
json_t *vhost_limits_json(const mr_vhost *v);
management_route vhost_limits_list, vhost_limit_change, user_limits_list, user_limit_change;

#endif
