// SPDX-License-Identifier: Apache-2.0
#include "client/lib/core/abi.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/crc.h"
#include "base/minmax.h"
#include "client/lib/core/core.h"
#include "client/lib/core/settings_public.h"

enum { STRUCT_BYTES_MAX = 65536 }; /* a larger struct_size is an uninitialised one */

/* `in` starts with struct_size. This release knows `known` bytes of it. */
static int size_check(const void *in, size_t known, const char *name, mr_error *error) {
    size_t given = *(const size_t *)in;
    if (given < sizeof given || given > STRUCT_BYTES_MAX)
        return error_set(error, MR_EINVALID, "%s: struct_size is %zu, expected the size of the struct", name,
                         given);
    for (size_t i = known; i < given; i++)
        if (((const uint8_t *)in)[i])
            return error_set(error, MR_EVERSION,
                             "%s: a field is set (byte %zu of %zu) that library " MR_VERSION " does not know",
                             name, i, given);
    return MR_OK;
}

int options_copy(void *out, size_t size, const void *in, const char *name, mr_error *error) {
    memset(out, 0, size);
    if (!in)
        return MR_OK;
    size_t given = *(const size_t *)in;
    int code = size_check(in, size, name, error);
    if (code == MR_OK)
        memcpy(out, in, MIN(given, size));
    return code;
}

int flags_check(uint64_t flags, uint64_t known, const char *name, mr_error *error) {
    if (flags & ~known)
        return error_set(error, MR_EVERSION, "%s: library " MR_VERSION " does not know the bits 0x%" PRIx64,
                         name, flags & ~known);
    return MR_OK;
}

/*
 * mr_settings grew in release 0.2.0. A program of 0.1.0 that copies returned settings gets only their first
 * part, with the struct_size of the whole. Its calls look exactly like those of a program of 0.2.0, but its
 * copy differs: returned settings have a mark in the padding of each part, and it has only the first one.
 */
#define END_OF(field) (offsetof(mr_settings, field) + sizeof((mr_settings *)0)->field)
enum {
    SETTINGS_BYTES_0_1 = offsetof(mr_settings, retry_min_ms),
    FIRST_MARK = END_OF(dead_letter),    /* the tag, then MARK_FILL up to the end of the first part */
    SECOND_MARK = END_OF(declared_name), /* the same tag */
    TAG_BYTES = 2,
    MARK_FILL = 0xb6
};
static_assert(FIRST_MARK + TAG_BYTES < SETTINGS_BYTES_0_1, "the first mark needs padding");
static_assert(SECOND_MARK + TAG_BYTES <= offsetof(mr_settings, limit_ready), "the second mark needs padding");

void mr_settings_default(mr_settings *out, size_t struct_size) {
    struct mailbox_settings d;
    settings_default(&d);
    mr_settings s;
    settings_to_public(&d, &s);
    memset(out, 0, struct_size);
    memcpy(out, &s, struct_size < sizeof s ? struct_size : sizeof s);
    out->struct_size = struct_size;
}

void settings_give(const struct mailbox_settings *in, mr_settings *out) {
    uint8_t *bytes = (uint8_t *)out;
    settings_to_public(in, out);
    /* Equal settings stay equal bytes, and what is left in memory of other settings does not match. The
     * tag's bytes are neither 0, nor 0xff, nor ASCII. */
    uint16_t tag = (crc32c(0, out, sizeof *out) & 0x3f3f) | 0x8080;
    memset(bytes + FIRST_MARK, MARK_FILL, SETTINGS_BYTES_0_1 - FIRST_MARK);
    memcpy(bytes + FIRST_MARK, &tag, TAG_BYTES);
    memcpy(bytes + SECOND_MARK, &tag, TAG_BYTES);
}

/* True if these are returned settings, copied by a program of 0.1.0. The place of the second mark may lie
 * outside of the program's memory, so the kernel fetches it. If it refuses, struct_size is believed. */
static bool is_short_copy(const mr_settings *in) {
    const uint8_t *bytes = (const uint8_t *)in;
    if (in->struct_size != sizeof *in)
        return false;
    for (size_t i = FIRST_MARK + TAG_BYTES; i < SETTINGS_BYTES_0_1; i++)
        if (bytes[i] != MARK_FILL)
            return false;
    uint8_t tag[TAG_BYTES] = {0};
    struct iovec to = {tag, sizeof tag}, from = {(void *)(bytes + SECOND_MARK), sizeof tag};
    if (syscall(SYS_process_vm_readv, gettid(), &to, 1UL, &from, 1UL, 0UL) < 0)
        return errno == EFAULT;
    return memcmp(tag, bytes + FIRST_MARK, sizeof tag) != 0;
}

/* Of an update, only the named settings are read. A program cannot name one that its struct lacks. */
static int named_copy(mr_settings *out, const mr_settings *in, unsigned fields, mr_error *error) {
    int code = flags_check(fields, SETTINGS_STRUCT_FIELDS, "fields", error);
    if (code != MR_OK)
        return code;
    SETTINGS_FOREACH(row) {
        struct setting_place place = setting_public(row);
        if (in && row->update & fields && place.offset + place.size <= in->struct_size)
            memcpy((uint8_t *)out + place.offset, (const uint8_t *)in + place.offset, place.size);
    }
    return MR_OK;
}

int settings_take(const mr_settings *in, const unsigned *fields, struct mailbox_settings *out,
                  mr_error *error) {
    struct err_detail detail;
    mr_settings given;
    if (in && in->struct_size < sizeof in->struct_size)
        return error_set(error, MR_EINVALID, "settings: struct_size is %zu, call mr_settings_init first",
                         in->struct_size);
    int code = in ? size_check(in, sizeof *in, "settings", error) : MR_OK;
    if (code != MR_OK)
        return code;
    if (fields) {
        mr_settings_init(&given);
        code = named_copy(&given, in, *fields, error);
        in = &given;
    } else if (in && is_short_copy(in)) {
        memcpy(&given, in, SETTINGS_BYTES_0_1);
        given.struct_size = SETTINGS_BYTES_0_1;
        in = &given;
    }
    if (code == MR_OK && settings_from_public(in, out, &detail) != ERR_OK)
        return error_from(error, &detail);
    return code;
}
