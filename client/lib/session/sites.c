// SPDX-License-Identifier: Apache-2.0
#include "client/lib/session/sites.h"

#include <stdio.h>
#include <string.h>

#include "client/lib/session/session_private.h"

bool sites_keep_to_own;

static uint32_t generation_of(const Mr__Welcome *m) {
    return m->identity ? m->identity->generation : 0;
}

static bool is_same_cluster(const mr_client *c, const Mr__Welcome *m) {
    return c->sessions->cluster_id && m->identity && m->identity->cluster_id == c->sessions->cluster_id;
}

bool sites_want(const struct sites *s, const Mr__WelcomeSite *site) {
    return !site || (s->wanted[0] ? strcmp(s->wanted, site->name) == 0 : !site->refusal[0]);
}

/* A client that has been served waits for a switch or a promotion, and so does one with an address that does
 * not answer, because the active site may be there. */
static bool has_no_better_choice(const mr_client *c) {
    const struct sites *s = &c->sessions->sites;
    const struct connector *k = &c->sessions->connector;
    if (k->returning)
        return false;
    bool all_tried = k->rounds || k->tried + 1 >= k->count;
    if (s->wanted[0])
        return !s->found && all_tried;
    if (s->any)
        return all_tried || k->met_silence;
    return !s->found && s->declined_in_round + 1 >= k->count && connector_at_last(k);
}

static void note_serving(mr_client *c, const Mr__Welcome *m) {
    bool counts = m->site && !c->sessions->sites.wanted[0] && m->site->serving <= m->n_addresses;
    connector_note_serving(&c->sessions->connector, m->addresses, counts ? m->site->serving : 0);
}

const char *sites_decline(mr_client *c, const Mr__Welcome *m) {
    struct sites *s = &c->sessions->sites;
    struct connector *k = &c->sessions->connector;
    if (is_same_cluster(c, m) && generation_of(m) < s->generation)
        return "the node has missed the promotion of a site";
    k->two_sites |= m->site != NULL;
    if (sites_keep_to_own && m->site && k->at < k->configured)
        snprintf(s->wanted, sizeof s->wanted, "%s", m->site->name);
    if (s->round != k->rounds)
        s->declined_in_round = 0;
    s->round = k->rounds;
    if (sites_want(s, m->site) || has_no_better_choice(c))
        return NULL;
    if (s->wanted[0] || k->returning)
        return "the node belongs to another site";
    if (!s->declined++)
        note_serving(c, m);
    s->declined_in_round += (!k->serving || k->rounds) && connector_at_last(k);
    snprintf(s->declined_for, sizeof s->declined_for, "%s", m->site->refusal);
    return s->declined_for;
}

void sites_enter(mr_client *c, const Mr__Welcome *m) {
    struct sites *s = &c->sessions->sites;
    if (is_same_cluster(c, m) && generation_of(m) > s->generation)
        c->handlers->site_promoted(c);
    if (m->identity && m->identity->cluster_id) {
        c->sessions->cluster_id = m->identity->cluster_id;
        s->generation = generation_of(m);
    }
    note_serving(c, m);
    s->makeshift = !sites_want(s, m->site);
    s->found |= !s->makeshift;
    s->declined = s->declined_in_round = 0;
    snprintf(s->refusal, sizeof s->refusal, "%s", m->site ? m->site->refusal : "");
}

bool sites_refuse(mr_client *c) {
    if (!c->sessions->sites.refusal[0] || !session_is_open(c))
        return false;
    if (!c->sessions->open->goaway) {
        c->handlers->fail_publishes(c, MR_ESITE, c->sessions->sites.refusal);
        c->handlers->fail_consumers(c, MR_ESITE, c->sessions->sites.refusal);
    }
    return true;
}
