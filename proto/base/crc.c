// SPDX-License-Identifier: Apache-2.0
#include "base/crc.h"

#include <isa-l/crc.h>
#include <limits.h>

#include "base/check.h"

uint32_t crc32c(uint32_t crc, const void *data, size_t size) {
    CHECK(size <= INT_MAX);
    /* crc32_iscsi expects the value without the final inversion */
    return ~crc32_iscsi((unsigned char *)(uintptr_t)data, (int)size, ~crc);
}

/* Polynomials modulo that of CRC-32C. The highest bit is the constant term. */
#define POLYNOMIAL 0x82f63b78u
#define ONE        0x80000000u

static uint32_t multiply(uint32_t a, uint32_t b) {
    uint32_t product = 0;
    for (; a; a <<= 1, b = b >> 1 ^ (b & 1 ? POLYNOMIAL : 0))
        product ^= a & ONE ? b : 0;
    return product;
}

/* The factor that moves a checksum past `size` bytes. The copies of a fan-out ask for the same size in a row. */
static uint32_t shift_by(size_t size) {
    static _Thread_local size_t last_size;
    static _Thread_local uint32_t shift = ONE;
    if (size == last_size)
        return shift;
    last_size = size;
    shift = ONE;
    for (uint32_t power = ONE >> CHAR_BIT; size; size >>= 1, power = multiply(power, power))
        if (size & 1)
            shift = multiply(shift, power);
    return shift;
}

uint32_t crc32c_join(uint32_t crc, uint32_t of_bytes, size_t size) {
    return crc ? multiply(shift_by(size), crc) ^ of_bytes : of_bytes;
}
