// SPDX-License-Identifier: Apache-2.0
#include "admin/http/head.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/base64.h"
#include "base/xalloc.h"
#include "config/address.h"

const char *head_value(struct MHD_Connection *connection, const char *name) {
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

/* libmicrohttpd 0.9.75 knows only one spelling of the scheme. */
char *head_login(struct MHD_Connection *connection, char **password) {
    static const char scheme[] = "Basic ";
    const char *value = head_value(connection, MHD_HTTP_HEADER_AUTHORIZATION);
    if (!value || strncasecmp(value, scheme, strlen(scheme)) != 0)
        return NULL;
    value += strlen(scheme);
    size_t size = strlen(value);
    char *user = xcalloc(size + 1, 1);
    bool decoded = base64_decode(value, size, sodium_base64_VARIANT_ORIGINAL, " ", user, size, &size);
    char *colon = decoded && strlen(user) == size ? strchr(user, ':') : NULL;
    if (!colon) {
        free(user);
        return NULL;
    }
    *colon = 0;
    *password = colon + 1;
    return user;
}

bool head_host_is_listed(struct MHD_Connection *connection, const struct http_options *options) {
    char name[CONFIG_HOST_BYTES_MAX + 1];
    const char *host = head_value(connection, MHD_HTTP_HEADER_HOST);
    if (!host)
        return true;
    bool v6 = host[0] == '[';
    size_t size = strcspn(host + v6, v6 ? "]" : ":"); /* without the port */
    snprintf(name, sizeof name, "%.*s", (int)size, host + v6);
    return size < sizeof name && (address_is_numeric(name) || strcasecmp(name, "localhost") == 0 ||
                                  options->is_ours(options->ctx, name));
}

bool head_is_same_site(struct MHD_Connection *connection, bool changes) {
    const char *host = head_value(connection, MHD_HTTP_HEADER_HOST);
    const char *origin = head_value(connection, MHD_HTTP_HEADER_ORIGIN);
    const char *site = origin ? strstr(origin, "://") : NULL;
    const char *relation = head_value(connection, "Sec-Fetch-Site");
    if (changes && relation && strcmp(relation, "same-origin") != 0)
        return false;
    return !origin || (site && host && strcasecmp(site + 3, host) == 0);
}

static bool type_is(const char *type, const char *wanted) {
    return strncasecmp(type, wanted, strlen(wanted)) == 0 && strchr("; ", type[strlen(wanted)]) &&
           !strchr(type, ',');
}

/* A browser sends its saved login also with the requests of other pages. But a form can only POST, always
 * names a type, and never JSON. A script's request always has an Origin. curl labels any body as a form's by
 * default. */
bool head_type_is_safe(struct MHD_Connection *connection, bool is_post) {
    const char *type = head_value(connection, MHD_HTTP_HEADER_CONTENT_TYPE);
    return !type || type_is(type, "application/json") ||
           (!is_post && type_is(type, "application/x-www-form-urlencoded"));
}
