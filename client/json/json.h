// SPDX-License-Identifier: Apache-2.0
/*
 * The structs of mailroom.h as JSON, for the command line (--json) and the HTTP API. Every function
 * returns a new reference. To add a field, add it here and in the manual of the command that prints
 * it.
 */
#ifndef MAILROOM_JSON_JSON_H
#define MAILROOM_JSON_JSON_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/include/mailroom.h"
#include "model/status/status.h"

struct declared_names;

/* One line without its newline; free it. Takes ownership of value. NULL: it cannot be encoded. */
char *json_line(json_t *value);

json_t *json_error(const mr_error *error); /* {"code","text","retryable"} */
json_t *json_cluster(const mr_cluster_info *cluster);
json_t *json_sites(const mr_site_info *sites); /* null for NULL */
json_t *json_promotion(const char *site, const mr_promotion *promotion);
json_t *json_mailboxes(const mr_mailbox_list *list, const char *vhost); /* NULL: of all virtual hosts */
struct long_keys;
json_t *json_mailbox(const mr_mailbox_info *mailbox, const struct long_keys *keys);
json_t *json_readers(const struct partition_status *partition);
json_t *json_mailbox_stats(const struct mailbox_status *mailbox);
/* As json_line. It converts one binding at a time, because each takes 1 KiB as a json_t. */
char *json_exchanges_line(const mr_exchange_list *list, const mr_traffic_list *traffic, const char *vhost,
                          struct declared_names *names);
json_t *json_connections(const mr_connection_list *list);
json_t *json_users(const mr_user_list *list);
json_t *json_user(const mr_user *user);
json_t *json_explanation(const mr_explanation *explanation, struct declared_names *names);
json_t *json_origins(const mr_origin_list *list, struct declared_names *names);
/* For mr_redrive_options.stayed. `list` points to a json_t *, which stays NULL until there is a cause. */
void json_add_stayed(void *list, uint64_t messages, const mr_error *why);
json_t *json_deaths(const char *node, const mr_death_list *list);
json_t *json_message(const mr_message *message);
json_t *json_peeked(const char *mailbox,
                    const mr_peeked *message); /* as json_message, and body_size, state */
/* As json_peeked, without mailbox, body_size, attempt and state. Takes ownership of headers. */
json_t *json_stored(const mr_peeked *message, json_t *headers);
/* As json_peeked, and "subscriptions": {NAME: {"state","attempts","holder"}}. "holder" may be null. */
json_t *json_match(const mr_match *match);
json_t *json_notes(const mr_notes *notes); /* an array of texts; NULL if there are none */
/* {"scheduled","stored","running"}; unless 0 or empty: "dying", "aside", "dead_letters", "uncertain", "notes" */
json_t *json_removed(const mr_removed *removed);
/* {"messages","starts_us","complete"}; unless 0 or empty: "ended", "notes" */
json_t *json_rewound(const mr_rewound *rewound);

/* Microseconds since 1970 as text; null for 0. */
json_t *json_time(int64_t us);
/* Bytes as UTF-8 text under `name`, or base64 under `name`_base64. */
void json_set_bytes(json_t *object, const char *name, const void *data, size_t size);
/* A name that a program has chosen, or text that contains one. Bytes that are not UTF-8 become \xNN. */
json_t *json_name(const char *name);
/* Appends json_name of the text. It fits warnings_direct. */
void json_append_text(void *array, const char *text);
json_t *json_text(const char *text, size_t size);

/* "n1/42", as json_connections writes it. */
bool connection_id_parse(const char *text, char node[MR_NAME_BYTES_MAX + 1], uint64_t *id);

/* By match_any; ends with NULL. */
extern const char *const binding_matches[];
/* As declared, and with an alternate or delay that was given in another way. */
json_t *json_exchange_arguments(const mr_exchange *x);
const char *exchange_type_word(int type);

enum { TIME_TEXT_BYTES = 64 };
/* Microseconds since 1970 as "2026-01-31T12:00:00.123Z", with 1 to 6 digits after the point. Returns out. */
const char *time_text(int64_t us, int digits, char out[TIME_TEXT_BYTES]);

/* The number of keys and values in a JSON text, at most, without parsing it. */
size_t json_count(const char *text, size_t size);

#endif
