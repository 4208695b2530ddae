// SPDX-License-Identifier: Apache-2.0
/* `site promote`: refuses it, describes the loss, or promises a generation and waits until that has begun. */
#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "controller/core/requests/layer.h"

#define TEXT_NOT_JOINED "node %s has not joined a standby site: ask another node"

enum {
    REQUESTS_MAX = 64,
    DOUBT_US = 500000, /* an obstacle may come from an outdated heartbeat */
    TIMEOUT_US = 30000000
};

struct promotion_request {
    struct request_terms terms;
    bool accept_loss;
    usec_t refuse_at, deadline;
    uint32_t generation; /* a preview that has passed the checks; with its nodes */
    struct node_set nodes;
    struct promotion_request *next;
};

/* ---- replies ---- */

/* proposal: NULL if this node has missed the promotion. */
static void respond(struct controller_link *l, const struct promotion_request *r, const struct body *proposal,
                    bool promoted) {
    const struct controller *c = l->controller;
    Mr__SitePromotion *stored = NULL, *bare = NEW(site_promotion, .generation = c->fence.record.generation,
                                                  .mailboxes = metadata_mailboxes_count(c->metadata));
    if (proposal) {
        struct decoder d = decoder_of(proposal->data, proposal->size);
        size_t size;
        const uint8_t *packed = decode_bytes(&d, &size);
        stored = d.failed ? NULL : mr__site_promotion__unpack(NULL, size, packed);
    }
    Mr__SitePromotion *m = stored ? stored : bare;
    m->promoted = promoted;
    RESPOND(l, r->terms.number, SITE_PROMOTION, .site_promotion = m);
    mr__site_promotion__free_unpacked(stored, NULL);
}

static bool is_active(const struct controller *c, const struct metadata *m) {
    return !metadata_sites(m)->target[0] && strcmp(metadata_sites(m)->active, sites_own(c)) == 0;
}

/* The functions below return ERR_OK when they have replied, and ERR_BUSY when the request has to wait. */

static enum err answer_as_active(struct controller_link *l, const struct promotion_request *r,
                                 const struct metadata *m, struct err_detail *detail) {
    const struct controller *c = l->controller;
    if (!metadata_sites(m)->generation || metadata_sites(m)->operation)
        return err_set(detail, ERR_INVALID, "site %s is the active one already", sites_own(c));
    respond(l, r, c->fence.record.proposal, true);
    return ERR_OK;
}

static enum err preview(struct controller_link *l, const struct promotion_request *r,
                        struct err_detail *detail) {
    struct controller *c = l->controller;
    if (!inventory_take(c, &r->nodes))
        return err_set(detail, ERR_BUSY, "the shards of this site have not listed their logs yet");
    struct body *proposal = promotion_plan(c, r->generation, &r->nodes);
    if (!proposal)
        return err_set(detail, ERR_UNSAFE, "site %s has lost all its copies", sites_own(c));
    respond(l, r, proposal, false);
    body_drop(proposal);
    return ERR_OK;
}

/* ---- checks ---- */

/* True: see *detail. */
static bool has_obstacle(const struct controller *c, const struct promotion_survey *s, size_t nodes,
                         struct err_detail *detail) {
    if (s->heard)
        return err_set(
            detail, ERR_UNSAFE,
            "the active site still works: node %.40s hears node %.40s. Use 'mailroom site switch', or "
            "stop that site first",
            s->listener, s->heard);
    if (s->present * 2 <= nodes)
        return err_set(detail, ERR_UNSAFE,
                       "a promotion needs a majority of the nodes of site %.40s; missing: %s", sites_own(c),
                       s->missing);
    return false;
}

/* m: with the whole log, which a node that has restarted without a leader has not applied. */
static enum err begin(struct controller_link *l, struct promotion_request *r, const struct metadata *m,
                      struct err_detail *detail) {
    struct controller *c = l->controller;
    promotion_nodes(m, sites_own(c), &r->nodes);
    struct promotion_survey s = promotion_survey(c, m, &r->nodes);
    if (s.ahead && !s.heard && r->terms.from == FROM_GATEWAY) {
        Mr__SiteChange *change =
            NEW(site_change, .site = (char *)sites_own(c), .accept_loss = r->accept_loss);
        requests_to_node(l, &r->terms, s.ahead,
                         NEW(request, .request = r->terms.number, .deadline_us = r->terms.timeout,
                             .what_case = MR__REQUEST__WHAT_SITE_PROMOTE, .site_promote = change));
        return ERR_OK;
    }
    if (is_active(c, m))
        return answer_as_active(l, r, m, detail);
    if (!metadata_sites(m)->active[0] || !node_set_has(&r->nodes, c->self))
        return err_set(detail, ERR_UNSAFE, TEXT_NOT_JOINED, c->config->node);
    if (has_obstacle(c, &s, r->nodes.count, detail))
        return detail->code;
    if (!r->accept_loss) {
        r->generation = rescue_generation(m, &r->nodes);
        return preview(l, r, detail);
    }
    if (r->terms.expires && controller_now(c) >= r->terms.expires)
        return err_set(detail, ERR_UNAVAILABLE, TEXT_REQUEST_EXPIRED);
    fence_promise(c, rescue_generation(m, &r->nodes), &r->nodes);
    return err_set(detail, ERR_BUSY, "the promotion has begun");
}

static enum err advance(struct controller_link *l, struct promotion_request *r, struct err_detail *detail) {
    struct controller *c = l->controller;
    if (c->superseded[0])
        return err_set(detail, ERR_UNSAFE, "%s", controller_superseded_text(c));
    if (c->fence.record.stage == FENCE_SETTLED && fence_frozen(c)) /* it waits for a leader's metadata */
        return err_set(detail, controller_now(c) < r->refuse_at ? ERR_BUSY : ERR_UNSAFE, TEXT_NOT_JOINED,
                       c->config->node);
    if (c->fence.record.stage == FENCE_PROMISED || fence_frozen(c)) {
        r->generation = 0;
        promotion_describe(c, detail->text);
        return ERR_BUSY;
    }
    if (is_active(c, c->metadata) && controller_confirmed(c))
        return answer_as_active(l, r, c->metadata, detail);
    if (r->generation)
        return preview(l, r, detail);
    promotion_nodes(c->metadata, sites_own(c), &r->nodes);
    struct promotion_survey s = promotion_survey(c, c->metadata, &r->nodes);
    if (!s.have_listened && !s.heard)
        return err_set(detail, ERR_BUSY, "a node of this site has just started");
    if (has_obstacle(c, &s, r->nodes.count, detail) && controller_now(c) < r->refuse_at)
        return ERR_BUSY;
    struct metadata *m = promotion_metadata(c);
    enum err err = begin(l, r, m, detail);
    metadata_free(m);
    return err;
}

/* ---- the list ---- */

void promotion_requests_turn(struct controller *c) {
    struct promotion_request *r, *next;
    LL_FOREACH_SAFE(c->promotion.requests, r, next) {
        struct controller_link *l = controller_link_by_id(c, r->terms.link);
        struct err_detail detail = {0};
        enum err err = l ? advance(l, r, &detail) : ERR_OK;
        if (err == ERR_BUSY && controller_now(c) < r->deadline)
            continue;
        if (err != ERR_OK)
            controller_refuse(l, r->terms.number, err == ERR_BUSY ? ERR_TIMEOUT : err, detail.text);
        LL_DELETE(c->promotion.requests, r);
        free(r);
        if (!c->promotion.requests && !fence_frozen(c))
            inventory_end(c);
    }
}

void promotion_request(struct controller_link *l, const struct request_terms *terms,
                       const Mr__SiteChange *m) {
    struct controller *c = l->controller;
    struct err_detail detail = {0};
    struct promotion_request *r;
    size_t count;
    LL_COUNT(c->promotion.requests, r, count);
    if (!sites_own(c)[0])
        err_set(&detail, ERR_INVALID, "node %s has no 'site' in its configuration", c->config->node);
    else if (strcmp(m->site, sites_own(c)) != 0)
        err_set(&detail, ERR_INVALID, "node %.40s belongs to site %.40s: ask a node of site '%.64s'",
                c->config->node, sites_own(c), m->site);
    else if (count == REQUESTS_MAX)
        err_set(&detail, ERR_BUSY, "too many promotions are waiting; try again");
    if (detail.code) {
        controller_refuse(l, terms->number, detail.code, detail.text);
        return;
    }
    usec_t timeout = terms->timeout > 0 && terms->timeout < TIMEOUT_US ? terms->timeout : TIMEOUT_US;
    r = xmalloc(sizeof *r);
    *r = (struct promotion_request){*terms, m->accept_loss, controller_now(c) + DOUBT_US,
                                    controller_now(c) + timeout};
    LL_APPEND(c->promotion.requests, r);
}

void promotion_requests_free(struct controller *c) {
    struct promotion_request *r, *next;
    LL_FOREACH_SAFE(c->promotion.requests, r, next) {
        free(r);
    }
}
