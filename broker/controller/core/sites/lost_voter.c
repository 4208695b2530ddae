// SPDX-License-Identifier: Apache-2.0
/*
 * Of two nodes, one has the only vote. If that node is lost, no controller can commit its removal. So the
 * other node removes it by promoting itself (promotion.h), which also fences the lost node, should that
 * return.
 */
#include <stdio.h>
#include <string.h>

#include "controller/core/sites/layer.h"

static struct node_set only_self(const struct controller *c) {
    return (struct node_set){.count = 1, .controllers = {c->self}};
}

/* NULL unless the cluster consists of this node and one more at the same site. */
static const struct metadata_node *other_of_two(const struct controller *c, const struct metadata *m) {
    struct node_set all;
    promotion_nodes(m, NULL, &all);
    if (all.count != 2 || metadata_nodes_home(m) != 2 || !node_set_has(&all, c->self))
        return NULL;
    return metadata_node_of(m, all.controllers[all.controllers[0] == c->self], NULL);
}

const struct metadata_node *lost_voter_of_two(struct controller *c) {
    const struct metadata_node *other = other_of_two(c, c->metadata);
    struct node_set self = only_self(c);
    if (!other || controller_confirmed(c) || replica_set_has(replica_voters(c->replica), c->self))
        return NULL;
    bool is_silent = detector_node(c->detector, other->id) == DETECTOR_DEAD && !fence_hears(c, &self);
    return is_silent ? other : NULL;
}

enum err lost_voter_describe(const struct controller *c, const struct metadata_node *lost,
                             struct err_detail *out) {
    const struct metadata_partition *p = NULL;
    size_t only_there = 0;
    char loss[96] = "";
    while ((p = metadata_partition_next(c->metadata, p ? p->id : 0)))
        only_there +=
            p->record.current.count == 1 && metadata_node_of(c->metadata, p->record.leader, NULL) == lost;
    if (only_there)
        snprintf(loss, sizeof loss, ", and lose all messages of %zu partitions", only_there);
    return err_set(
        out, ERR_UNSAFE,
        "node %s is down or lacks its data, and two nodes need both: bring it back. Or run 'mailroom node "
        "remove %s --accept-loss'%s",
        lost->info.name, lost->info.name, loss);
}

enum err lost_voter_leave(struct controller *c, const struct command *request,
                          const struct request_terms *terms, struct err_detail *detail) {
    const struct metadata_node *lost = lost_voter_of_two(c);
    const char *name = request->node_state.name;
    if (!lost || strcmp(lost->info.name, name) != 0 || fence_frozen(c))
        return ERR_OK;
    if (request->node_state.state != NODE_LEAVING || !terms->accepts_loss)
        return lost_voter_describe(c, lost, detail);
    if (!fence_has_listened(c))
        return err_set(detail, ERR_UNAVAILABLE, "node %s has just started", c->config->node);
    struct node_set self = only_self(c);
    struct metadata *whole =
        promotion_metadata(c); /* the log may have a third node that is not applied yet */
    bool are_two = other_of_two(c, whole) != NULL;
    uint32_t generation = rescue_generation(whole, &self);
    metadata_free(whole);
    if (!are_two)
        return ERR_OK;
    fence_promise(c, generation, &self);
    c->promotion.removal = terms->id;
    /* The client repeats its request, and learns the result when this node leads. */
    return err_set(detail, ERR_TIMEOUT, "node %s is taking over", c->config->node);
}
