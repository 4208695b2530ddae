// SPDX-License-Identifier: Apache-2.0
/*
 * Histograms with buckets that grow with the value: each power of two has 2^bits buckets, so the
 * relative error is at most 2^-bits.
 */
#ifndef MAILROOM_BASE_BUCKETS_H
#define MAILROOM_BASE_BUCKETS_H

#include <stddef.h>
#include <stdint.h>

/* Values below 2^bits have a bucket each; above, the highest bits + 1 bits choose it. */
static inline size_t bucket_of(uint64_t value, unsigned bits) {
    if (value >> bits == 0)
        return value;
    unsigned shift = 63 - (unsigned)__builtin_clzll(value) - bits;
    return ((size_t)shift << bits) + (size_t)(value >> shift);
}

/* The largest value of a bucket. */
static inline uint64_t bucket_end(size_t bucket, unsigned bits) {
    if (bucket >> bits == 0)
        return bucket;
    size_t shift = (bucket >> bits) - 1;
    return ((uint64_t)(bucket - (shift << bits) + 1) << shift) - 1;
}

/* `share` (0 to 1) of all values are at most the returned one; 0 if there are none. */
uint64_t buckets_quantile(const uint64_t *buckets, size_t count, unsigned bits, double share);

#endif
