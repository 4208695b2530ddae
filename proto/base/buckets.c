// SPDX-License-Identifier: Apache-2.0
#include "base/buckets.h"

uint64_t buckets_quantile(const uint64_t *buckets, size_t count, unsigned bits, double share) {
    uint64_t all = 0, seen = 0;
    for (size_t i = 0; i < count; i++)
        all += buckets[i];
    uint64_t rank = (uint64_t)(share * (double)all);
    if (rank >= all && all)
        rank = all - 1;
    for (size_t i = 0; i < count; i++) {
        seen += buckets[i];
        if (seen > rank)
            return bucket_end(i, bits);
    }
    return 0;
}
