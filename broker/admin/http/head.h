// SPDX-License-Identifier: Apache-2.0
/* Reads a request's headers: the login, and whether a page of another web site may be the sender. */
#ifndef MAILROOM_ADMIN_HTTP_HEAD_H
#define MAILROOM_ADMIN_HTTP_HEAD_H

#include <microhttpd.h>

#include "admin/http/http.h"

const char *head_value(struct MHD_Connection *connection, const char *name); /* NULL: missing */
/* The user of HTTP Basic, to be freed; *password points into the same allocation. NULL: there is no login. */
char *head_login(struct MHD_Connection *connection, char **password);
/* Another site can let its own name point to our address (DNS rebinding). The browser then allows that site's
 * pages to read our replies for the name. This is not possible with an address. */
bool head_host_is_listed(struct MHD_Connection *connection, const struct http_options *options);
bool head_is_same_site(struct MHD_Connection *connection, bool changes);
/* Whether the Content-Type of a change shows that no form of another site has sent the request. */
bool head_type_is_safe(struct MHD_Connection *connection, bool is_post);

#endif
