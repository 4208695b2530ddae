// SPDX-License-Identifier: Apache-2.0
/* Sums up what the heartbeats say about the nodes of a promotion. */
#include <stdio.h>

#include "base/text.h"
#include "controller/core/sites/layer.h"

struct promotion_survey promotion_survey(struct controller *c, const struct metadata *m,
                                         const struct node_set *nodes) {
    struct promotion_survey s = {
        .listener = c->config->node, .heard = fence_hears(c, nodes), .have_listened = fence_has_listened(c)};
    const Mr__Ballot *best = NULL;
    for (size_t i = 0; i < nodes->count; i++) {
        const struct metadata_node *n = metadata_node_of(m, nodes->controllers[i], NULL);
        const Mr__Ballot *b = promotion_ballot_of(c, nodes->controllers[i]);
        if (b || nodes->controllers[i] == c->self)
            s.present++;
        else if (n)
            text_append(s.missing, sizeof s.missing, "%s%s", s.missing[0] ? ", " : "", n->info.name);
        if (!b || !n)
            continue;
        s.have_listened &= b->has_listened;
        if (!s.heard && b->hears[0]) {
            s.listener = n->info.name;
            s.heard = b->hears;
        }
        if (promotion_compare(c, b) > 0 && (!best || b->last_index > best->last_index)) {
            best = b;
            s.ahead = n->info.name;
        }
    }
    return s;
}

void promotion_describe(struct controller *c, char text[ERR_DETAIL_BYTES]) {
    struct promotion_survey s = promotion_survey(c, c->metadata, &c->fence.record.nodes);
    snprintf(text, ERR_DETAIL_BYTES, "the %s has begun, and continues by itself%s%s",
             sites_own(c)[0] ? "promotion" : "recovery", s.missing[0] ? "; waiting for " : "", s.missing);
}
