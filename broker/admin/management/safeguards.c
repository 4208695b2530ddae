// SPDX-License-Identifier: Apache-2.0
/* The arguments that hold a change back: dry-run, if-empty and if-unused. A request with a safeguard that is
 * misspelt, or that its route lacks, is refused instead of running without the safeguard. Requests that
 * remove no messages ignore conditions, as in RabbitMQ, and an exchange is always empty. A filter that
 * a purge or deletion would ignore is refused too. */
#include <ctype.h>
#include <string.h>

#include "admin/management/inquiry.h"
#include "admin/management/provisioning.h"

struct reading {
    struct inquiry *inquiry;
    management_route *route;
};

/* if-empty, if_empty and ifEmpty all spell "ifempty". */
static bool spells(const char *name, const char *letters) {
    for (; *name; name++)
        if (!strchr("-_", *name) && tolower((unsigned char)*name) != *letters++)
            return false;
    return !*letters;
}

static bool is_off(const char *value) {
    static const char *const words[] = {"", "false", "0", "no", "off", "none", "null", "undefined"};
    for (size_t i = 0; value && i < sizeof words / sizeof *words; i++)
        if (strcasecmp(value, words[i]) == 0)
            return true;
    return false;
}

static bool read_dry_run(const struct reading *r, const char *name, const char *value) {
    bool has_price = r->route == policy_put || r->route == policy_remove || r->route == vhost_remove ||
                     r->route == definitions_post || r->route == policy_settings_put ||
                     r->route == queue_settings_put || r->route == queue_settings_post;
    bool is_exact = value && strcmp(name, "dry-run") == 0;
    if (is_exact && strcmp(value, "false") == 0)
        return true;
    if (!has_price)
        return inquiry_invalid(r->inquiry, "this request has no dry-run");
    r->inquiry->dry_run = true;
    return (is_exact && strcmp(value, "true") == 0) ||
           inquiry_invalid(r->inquiry, "expected dry-run=true or dry-run=false");
}

static bool read_condition(const struct reading *r, const char *name, const char *value) {
    struct inquiry *q = r->inquiry;
    if (r->route == queue_empty || r->route == vhost_remove || r->route == policy_remove)
        return inquiry_invalid(q, "only the deletion of a queue or exchange has conditions");
    if (r->route != queue_remove && r->route != exchange_remove)
        return true;
    if (value && strchr(value, '='))
        return inquiry_invalid(q, "expected & between conditions");
    if (spells(name, "ifempty"))
        q->if_empty = true;
    else if (spells(name, "ifunused"))
        q->if_unused = true;
    else
        return inquiry_invalid(q, "unknown condition: expected if-empty=true or if-unused=true");
    return true;
}

bool safeguard_is_dry_run(const char *name) {
    size_t size = strlen(name), tail = strlen("run");
    return strcasestr(name, "dry") || (size > tail && strcasecmp(name + size - tail, "run") == 0);
}

static bool is_condition(const char *name) {
    return strncasecmp(name, "if", strlen("if")) == 0 || strcasestr(name, "empty") ||
           strcasestr(name, "unused");
}

static bool check_no_filter(const struct reading *r, const char *name) {
    static const char *const filters[] = {"id", "messageid", "key", "routingkey", "scheduled"};
    bool removes_all = r->route == queue_empty || r->route == queue_remove;
    for (size_t i = 0; removes_all && i < sizeof filters / sizeof *filters; i++)
        if (spells(name, filters[i]))
            return inquiry_invalid(r->inquiry,
                                   "this request has no filter: use /api/v1/mailboxes/NAME/purge");
    return true;
}

static bool read_argument(void *reading, const char *name, const char *value) {
    const struct reading *r = reading;
    if (safeguard_is_dry_run(name))
        return read_dry_run(r, name, value);
    if (is_condition(name) && !is_off(value))
        return read_condition(r, name, value);
    return check_no_filter(r, name);
}

bool safeguards_read(struct inquiry *q, management_route *route) {
    struct reading r = {q, route};
    const char *name;
    json_t *value;
    json_object_foreach(q->input, name, value) {
        if (!check_no_filter(&r, name))
            return false;
    }
    return http_arguments(q->request, read_argument, &r);
}
