// SPDX-License-Identifier: Apache-2.0
/* Virtual hosts as JSON, and the forms of their tags and limits. */
#ifndef MAILROOM_JSON_VHOST_H
#define MAILROOM_JSON_VHOST_H

#include "client/json/json.h"
#include "model/vhosts.h"

extern const char *const vhost_type_words[VHOST_TYPES + 1]; /* as people type them; ends with NULL */
#define VHOST_TYPES_EXPECTED "classic, quorum or none"

json_t *json_vhost_record(const mr_vhost *v);
/* "a, b" as ["a","b"]. */
json_t *json_vhost_tags(const char *tags);
/* Takes a list of texts, or one text with commas, for mr_vhost.tags. False: another form, or too long. */
bool vhost_tags_read(const json_t *tags, char out[VHOST_TEXT_BYTES_MAX + 1]);
#define VHOST_TAGS_EXPECTED "a list of texts, of at most 4096 bytes in all"
/* "none" and, as in RabbitMQ, a negative number give MR_VHOST_UNLIMITED. */
bool vhost_limit_parse(enum vhost_limit limit, const char *text, int64_t *out);
const char *vhost_limit_expected(enum vhost_limit limit);

#endif
