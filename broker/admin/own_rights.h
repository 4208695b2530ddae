// SPDX-License-Identifier: Apache-2.0
/* What the caller may do. The dashboard offers only that; the gateway still decides each change. */
#ifndef MAILROOM_ADMIN_OWN_RIGHTS_H
#define MAILROOM_ADMIN_OWN_RIGHTS_H

#include "admin/call.h"

json_t *own_rights(const struct call *c, mr_error *error);

#endif
