// SPDX-License-Identifier: Apache-2.0
#include "mailbox/leader/caches.h"

#include "base/minmax.h"

/* Each round leaves to the larger claims what the smaller ones do not want. */
uint64_t caches_level(const uint64_t *claims, size_t count, uint64_t room) {
    for (uint64_t level = 0;;) {
        uint64_t left = room, larger = 0;
        for (size_t i = 0; i < count; i++) {
            if (claims[i] > level)
                larger++;
            else
                left -= claims[i];
        }
        if (!larger)
            return 0;
        if (left / larger <= level)
            return MAX(level, 1);
        level = left / larger;
    }
}
