// SPDX-License-Identifier: Apache-2.0
/*
 * Of two nodes, one has the only vote. If that node is lost, no controller can commit its removal. So the other
 * node removes it by promoting itself (promotion.h), which also fences the lost node, should that return.
 */
#include <string.h>

#include "controller/core/core.h"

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

enum err lost_voter_leave(struct controller *c, const struct command *request, enum loss_consent consent,
                          struct err_detail *detail) {
    const struct metadata_node *lost = lost_voter_of_two(c);
    const char *name = request->node_state.name;
    if (!lost || strcmp(lost->info.name, name) != 0 || fence_frozen(c))
        return ERR_OK;
    if (request->node_state.state != NODE_LEAVING || consent != LOSS_ACCEPTED)
        return err_set(detail, ERR_UNSAFE, TEXT_LOST_VOTER, name, name);
    if (!fence_has_listened(c))
        return err_set(detail, ERR_UNAVAILABLE, "node %s has just started", c->config->node);
    struct node_set self = only_self(c);
    struct metadata *whole = promotion_metadata(c); /* the log may have a third node that is not applied yet */
    bool are_two = other_of_two(c, whole) != NULL;
    if (are_two)
        fence_promise(c, rescue_generation(whole, &self), &self);
    metadata_free(whole);
    /* After a timeout, the client repeats its request, and takes a missing node for success. */
    return are_two ? err_set(detail, ERR_TIMEOUT, "node %s is taking over", c->config->node) : ERR_OK;
}
