// SPDX-License-Identifier: Apache-2.0
/* u8 parts, varint chosen, arguments, name and fields of each policy, then the settings that `parts` names.
 */
#include "model/declaration.h"

#include <string.h>

enum { PART_OWN = 1, PART_IGNORED = 2 };

static void part_encode(struct mailbox_settings s, struct encoder *e) {
    s.owner[0] = s.declared_name[0] = 0;
    settings_encode(&s, e);
}

static bool part_decode(struct decoder *d, const struct mailbox_settings *in_force,
                        struct mailbox_settings *out) {
    bool valid = settings_decode(d, out);
    memcpy(out->owner, in_force->owner, sizeof out->owner);
    memcpy(out->declared_name, in_force->declared_name, sizeof out->declared_name);
    return valid;
}

void declaration_encode(const struct declaration *d, const struct mailbox_settings *in_force,
                        struct encoder *e) {
    uint8_t parts = (settings_equal(&d->own, in_force) ? 0 : PART_OWN) | (d->has_ignored ? PART_IGNORED : 0);
    if (!parts && !d->chosen && !d->arguments[0] && !d->policies[POLICY_ORDINARY].name[0] &&
        !d->policies[POLICY_OF_OPERATOR].name[0])
        return;
    encode_u8(e, parts);
    encode_varint(e, d->chosen);
    encode_string(e, d->arguments);
    for (int i = 0; i < POLICY_LAYERS; i++) {
        encode_string(e, d->policies[i].name);
        encode_varint(e, d->policies[i].fields);
    }
    if (parts & PART_OWN)
        part_encode(d->own, e);
    if (parts & PART_IGNORED)
        part_encode(d->ignored, e);
}

bool declaration_decode(const void *data, size_t size, const struct mailbox_settings *in_force,
                        struct declaration *out) {
    struct decoder d = decoder_of(data, size);
    *out = (struct declaration){.own = *in_force};
    if (!size)
        return true;
    uint8_t parts = decode_u8(&d);
    out->chosen = (uint32_t)decode_varint(&d);
    decode_string(&d, out->arguments, sizeof out->arguments);
    for (int i = 0; i < POLICY_LAYERS; i++) {
        decode_string(&d, out->policies[i].name, sizeof out->policies[i].name);
        out->policies[i].fields = (uint32_t)decode_varint(&d);
    }
    out->has_ignored = parts & PART_IGNORED;
    if ((!(parts & PART_OWN) || part_decode(&d, in_force, &out->own)) &&
        (!out->has_ignored || part_decode(&d, in_force, &out->ignored)) && !d.failed)
        return true;
    *out = (struct declaration){.own = *in_force};
    return false;
}
