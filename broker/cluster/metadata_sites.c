// SPDX-License-Identifier: Apache-2.0
/* The sites in the metadata: see sites.h. */
#include <string.h>

#include "cluster/metadata_private.h"

const struct metadata_sites *metadata_sites(const struct metadata *m) {
    return &m->sites;
}

bool metadata_stands_by(const struct metadata *m, const struct metadata_node *n) {
    return n && n->state != NODE_LEFT && m->sites.active[0] && !m->sites.target[0] &&
           strcmp(n->info.site, m->sites.active) != 0;
}

void sites_encode(const struct metadata_sites *s, struct encoder *e) {
    encode_string(e, s->active);
    encode_string(e, s->target);
    encode_varint(e, s->operation);
    encode_varint(e, s->generation);
}

bool sites_decode(struct decoder *d, struct metadata_sites *out) {
    decode_string(d, out->active, sizeof out->active);
    decode_string(d, out->target, sizeof out->target);
    out->operation = decode_varint(d);
    out->generation = (uint32_t)decode_varint(d);
    return !d->failed;
}
