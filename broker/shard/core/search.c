// SPDX-License-Identifier: Apache-2.0
/* A peek with a filter. */
#include "shard/core/core.h"
