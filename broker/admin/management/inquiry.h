// SPDX-License-Identifier: Apache-2.0
/* A request to the management API while it is answered, and the routes. Only for this folder. */
#ifndef MAILROOM_ADMIN_MANAGEMENT_INQUIRY_H
#define MAILROOM_ADMIN_MANAGEMENT_INQUIRY_H

#include <jansson.h>

#include "admin/budget/budget.h"
#include "admin/http/http.h"
#include "admin/management/management.h"
#include "admin/router/router.h"
#include "front/access.h"
#include "front/declare.h"
#include "front/logins.h"
#include "model/vhosts.h"

enum { MANAGEMENT_CALL_MS = 2000 };

struct management {
    const struct config *config;
    mr_client *client;     /* the node's own, which may observe */
    struct logins *logins; /* NULL: nobody has to log in */
    struct rates *rates;
    struct mirror *mirror;
};

/* A reply that is a list. Items are kept as text, because a json_t takes several times as much. */
struct listing {
    struct listed *items;
    size_t count, capacity;
    size_t total;           /* with those that the filter has removed */
    size_t bytes;           /* of the items */
    bool has_key;           /* a reserved item has the field that the list is sorted by */
    bool knows_page;        /* the order of the reserved items is final */
    char *unmatched;        /* the wanted name, if its match is put off */
    usec_t looked_at;       /* whether the client still waits */
    const char *error_word; /* RabbitMQ's for a wrong page; NULL: the status decides */
    /* If set, it is shown each item, and the route writes the body itself. */
    void (*divert)(void *arg, json_t *item);
    void *divert_arg;
};

struct policy;

struct inquiry {
    struct declarer by; /* has the error */
    struct management *all;
    struct http_request *request;
    struct management_path path;
    const char *vhost; /* NULL: the path names none */
    char prefix[ROUTE_PREFIX_BYTES];
    bool dry_run, if_empty, if_unused;
    json_t *input;          /* of a change */
    amqp_table_t arguments; /* of the input */
    amqp_pool_t pool;
    struct http_answer answer;
    json_t *object; /* the reply, unless it is a list or has no body */
    struct listing list;
    const struct policy *policy_settings; /* of a form; passed on in struct definitions_options */
    json_t *policies;                     /* their definitions, for queues; NULL: not read */
};

/* Returns false if there is an error. Sets `object`, or a status other than 200, or adds to the list or body.
 */
typedef bool management_route(struct inquiry *q);

/* listing.c: with the arguments name, use_regex, sort, sort_reverse, columns, page and page_size */
bool listing_check(struct inquiry *q);
bool listing_goes_on(struct inquiry *q); /* false: the request has failed, or its client has left */
/* Counts an item; name NULL: it has none. False: the filter removes it, or the request has failed. */
bool listing_wants(struct inquiry *q, const char *name);
void listing_keep(struct inquiry *q, json_t *item); /* a wanted one; takes ownership */
void listing_add(struct inquiry *q, json_t *item);  /* both */
/* These four spare a route the description of items on other pages. It first reserves each wanted item.
 * `numbers` (may be NULL) has those of the item's fields that are cheap to get for all items. */
void listing_reserve(struct inquiry *q, const char *vhost, const char *name, json_t *numbers);
bool listing_needs_numbers(const struct inquiry *q); /* false: they would not help to find the page */
/* By position among the reserved items: whether the reply may need the item. The caller frees the result. */
bool *listing_needs(struct inquiry *q);
void listing_fill(struct inquiry *q, size_t position, json_t *item); /* takes ownership */
bool listing_write(struct inquiry *q);                               /* or the object; frees both */

/* management.c */
bool inquiry_flag(const struct inquiry *q, const char *argument);
bool inquiry_not_found(struct inquiry *q);
/* Charges the list and the reply so far, and `more` bytes. Without room, the request fails. */
bool inquiry_has_room(struct inquiry *q, size_t more);
/* Does the stored name belong to the virtual host of the path, if that has one? */
bool inquiry_covers(const struct inquiry *q, const char *stored);
json_t *inquiry_vhost(const struct inquiry *q, const char *stored);
/* For a change that stores the name of the path's virtual host. A shortened name would make another host. */
bool inquiry_has_full_host(struct inquiry *q);
void text_add_escaped(struct text *t, const char *name); /* for a URL */

/* safeguards.c */
bool safeguards_read(struct inquiry *q, management_route *route); /* sets dry_run, if_empty and if_unused */

/* queues.c */
struct totals {
    struct queue_counts counts;
    struct rate rate;
    uint64_t queues, redelivered;
};
void totals_add(struct totals *t, struct management *m, const struct mailbox_status *stats);
void set_count_and_rate(json_t *object, const char *name, uint64_t count, double per_s);
void totals_set_messages(json_t *object, const struct totals *t);
json_t *totals_message_stats(const struct totals *t);
bool stats_get(struct inquiry *q, const struct status_list **stats); /* fails if they are not complete */
void stats_free(struct inquiry *q, const struct status_list *stats);
bool is_listed_queue(const char *mailbox, const char *declared_name);
/* Writes STREAM/NAME. False: that name is too long, or means an ordinary queue among `all`. */
bool subscription_queue_name(const mr_mailbox_list *all, const char *stream, const char *subscription,
                             char name[ROUTE_NAME_BYTES]);
management_route queues_list, queues_detailed, queue_get, queue_put, queue_remove, queue_empty;

/* exchanges.c */
bool exchanges_count(struct inquiry *q, const json_t *vhosts, size_t *count);
management_route exchanges_list, exchange_get, exchange_put, exchange_remove;
management_route bindings_list, bindings_of_queue, bindings_of_exchange, bindings_between;
management_route binding_get, binding_post, binding_remove;

/* messages.c */
management_route exchange_publish, queue_fetch;
size_t queue_fetch_reserve(const struct management *m);

/* vhosts.c */
/* Those that the user may use, as the keys of an object; NULL: error. */
json_t *vhosts_known(struct inquiry *q);
bool vhost_exists(struct inquiry *q); /* that of the path; false: error */
management_route vhosts_list, vhost_get, vhost_put, vhost_remove;

/* cluster.c */
management_route overview_get, nodes_list, node_get, node_memory, aliveness_get;
management_route cluster_name_get, feature_flags_list, feature_flag_enable;

/* connections.c */
bool connections_count(struct inquiry *q, size_t *connections, size_t *channels);
management_route connections_list, connections_of_user, connections_remove, connection_get, connection_remove;
management_route channels_list, channels_of_connection, channel_get, consumers_list;

/* health.c */
/* The ports of this node; with its status, only those that a ready process serves. */
json_t *listeners_of(const struct management *m, const mr_node_info *node);
management_route health_alarms, health_local_alarms, health_service, health_node, health_quorum;
management_route health_port, health_protocol, health_certificates;

#endif
