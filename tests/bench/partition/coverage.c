// SPDX-License-Identifier: Apache-2.0
#include "coverage.h"

#include <stdio.h>
#include <sys/mman.h>

#include "base/check.h"

enum { FIELDS_MAX = 64 };

static const uint16_t frames_of_many_kinds[] = {FRAME_SHOW_PARTITION, FRAME_PURGE_PARTITION};
#define EACH_OF_MANY_KINDS(type)                                                                             \
    for (const uint16_t *type = frames_of_many_kinds; type < (&frames_of_many_kinds)[1]; type++)

static struct {
    bool frames[FRAME_TYPES], fields[FRAME_TYPES][FIELDS_MAX], settlements[SETTLE_KINDS];
    uint64_t settings;
} * sent;

void coverage_begin(void) {
    sent = mmap(NULL, sizeof *sent, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(sent != MAP_FAILED);
}

/* A field is set if the message is longer with it than an empty one. */
static bool is_set(const ProtobufCMessage *message, unsigned field) {
    ProtobufCMessageDescriptor only_field = *message->descriptor;
    only_field.fields += field;
    only_field.n_fields = 1;
    ProtobufCMessage *copy = message_copy(message);
    copy->descriptor = &only_field;
    bool has_bytes = protobuf_c_message_get_packed_size(copy) > 0;
    copy->descriptor = message->descriptor;
    protobuf_c_message_free_unpacked(copy, NULL);
    return has_bytes;
}

void coverage_note_frame(uint16_t type, const ProtobufCMessage *message) {
    sent->frames[type] = true;
    EACH_OF_MANY_KINDS(kind) {
        for (unsigned i = 0; *kind == type && i < message->descriptor->n_fields; i++)
            if (!sent->fields[type][i])
                sent->fields[type][i] = is_set(message, i);
    }
    if (type == FRAME_SHARD_SETTLE)
        sent->settlements[((const Mr__ShardSettle *)message)->items[0]->kind] = true;
}

void coverage_note_settings(const struct mailbox_settings *before, const struct mailbox_settings *after) {
    sent->settings |= settings_differences(before, after);
}

static unsigned report(bool is_missing, const char *kind, const char *name) {
    if (is_missing)
        fprintf(stderr, "tests/bench/partition/requests.c has no row for %s %s\n", kind, name);
    return is_missing;
}

bool coverage_is_complete(void) {
    unsigned missing = 0;
    for (int type = 0; type < FRAME_TYPES; type++) {
        bool is_known = from_gateways[type].call || from_controllers[type].call;
        missing += report(is_known && !sent->frames[type], "the frame", frame_name((uint16_t)type));
    }
    EACH_OF_MANY_KINDS(type) {
        const ProtobufCMessageDescriptor *d = frame_descriptor(*type);
        for (unsigned i = 0; i < d->n_fields; i++)
            missing += report(!sent->fields[*type][i], d->short_name, d->fields[i].name);
    }
    for (int kind = 0; kind < SETTLE_KINDS; kind++)
        missing += report(!sent->settlements[kind], "the settle_kind", (char[]){(char)('0' + kind), 0});
    SETTINGS_FOREACH(row) {
        missing += report(row->update && !(sent->settings & setting_bit(row)), "the setting", row->name);
    }
    return missing == 0;
}
