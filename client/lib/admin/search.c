// SPDX-License-Identifier: Apache-2.0
/* Finds the messages with an id or a key. */
#include "client/lib/admin/admin.h"
