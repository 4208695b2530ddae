// SPDX-License-Identifier: Apache-2.0
#include "base/level.h"

unsigned mailroom_level = RELEASE_LEVEL;
