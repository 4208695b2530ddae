// SPDX-License-Identifier: Apache-2.0
/* The owners of temporary mailboxes, and the ids of consumers, by which an owner is known. */
#include <assert.h>
#include <sodium.h>
#include <string.h>

#include "base/check.h"
#include "gateway/consume/private.h"

/* `mailbox show` prints consumer ids, and a client that sends such an id takes over the consumer. So the
 * same id means another consumer for another user. */
void consumer_id_for_shards(const struct session *s, const uint8_t id[CONSUMER_ID_BYTES],
                            uint8_t out[CONSUMER_ID_BYTES]) {
    static_assert(CONSUMER_ID_BYTES >= crypto_generichash_BYTES_MIN, "a hash as long as an id");
    uint8_t both[CONSUMER_ID_BYTES + NAME_BYTES_MAX];
    size_t name = strlen(s->user);
    memcpy(out, id, CONSUMER_ID_BYTES);
    if (!name)
        return;
    memcpy(both, id, CONSUMER_ID_BYTES);
    memcpy(both + CONSUMER_ID_BYTES, s->user, name);
    CHECK(crypto_generichash(out, CONSUMER_ID_BYTES, both, CONSUMER_ID_BYTES + name, NULL, 0) == 0);
}

static bool id_parse(const char *hex, uint8_t out[CONSUMER_ID_BYTES]) {
    size_t size = strlen(hex);
    return size == 2 * CONSUMER_ID_BYTES &&
           sodium_hex2bin(out, CONSUMER_ID_BYTES, hex, size, NULL, NULL, NULL) == 0;
}

ProtobufCBinaryData owner_id(const struct map_mailbox *box, uint8_t out[CONSUMER_ID_BYTES]) {
    return (ProtobufCBinaryData){id_parse(box->settings.owner, out) ? CONSUMER_ID_BYTES : 0, out};
}

void owner_hash(const struct session *s, char *hex) {
    uint8_t id[CONSUMER_ID_BYTES], hashed[CONSUMER_ID_BYTES];
    if (!id_parse(hex, id))
        return;
    consumer_id_for_shards(s, id, hashed);
    sodium_bin2hex(hex, 2 * sizeof id + 1, hashed, sizeof hashed);
}

bool owner_is_mute(const struct session *s, const struct map_mailbox *box) {
    bool has_permissions = s->rights.user && s->rights.user->permissions_count;
    return has_permissions && box && box->settings.owner[0] &&
           !rights_on_mailbox(s, MAY_CONSUME, box->name, NULL) &&
           rights_on_mailbox(s, MAY_MANAGE, box->name, NULL) && !rights_pending(s);
}

bool owner_lets_read(const struct session *s, const struct map_mailbox *box, ProtobufCBinaryData owner,
                     char text[ERR_DETAIL_BYTES]) {
    uint8_t wanted[CONSUMER_ID_BYTES], given[CONSUMER_ID_BYTES];
    if (!owner_id(box, wanted).len)
        return true;
    if (owner.len == sizeof given) {
        consumer_id_for_shards(s, owner.data, given);
        if (sodium_memcmp(wanted, given, sizeof given) == 0)
            return true;
    }
    return rights_deny(s, text, "read mailbox '%s': it belongs to another connection", box->name);
}

/* Others could read its messages by replacing it, or through its dead letters. */
bool owner_lets_change(const struct session *s, const char *mailbox, char text[ERR_DETAIL_BYTES]) {
    const struct gateway *g = s->gateway;
    const struct map_mailbox *box = map_find(&g->map, mailbox);
    uint8_t id[CONSUMER_ID_BYTES];
    if (s->rights.all || !box || !owner_id(box, id).len)
        return true;
    const struct group *group = consumers_group(&g->consume->consumers, box->id, "default");
    const struct consumer *owner = group ? consumers_find(&g->consume->consumers, group, id) : NULL;
    if (owner && owner->session == s->number)
        return true;
    return rights_deny(s, text, "change mailbox '%s': it belongs to another connection", box->name);
}
