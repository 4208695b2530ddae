// SPDX-License-Identifier: Apache-2.0
/* The sites in the metadata: see sites.h. */
#include <string.h>

#include "cluster/metadata/metadata_apply.h"

const struct metadata_sites *metadata_sites(const struct metadata *m) {
    return &m->sites;
}

bool metadata_stands_by(const struct metadata *m, const struct metadata_node *n) {
    return !m->sites.target[0] && metadata_is_away(m, n);
}

const char *metadata_home_site(const struct metadata *m) {
    return m->sites.target[0] ? m->sites.target : m->sites.active;
}

bool metadata_is_away(const struct metadata *m, const struct metadata_node *n) {
    return n && n->state != NODE_LEFT && m->sites.active[0] &&
           strcmp(n->info.site, metadata_home_site(m)) != 0;
}

const char *metadata_away_site(const struct metadata *m) {
    for (size_t i = 0; i < m->nodes_count; i++)
        if (metadata_is_away(m, &m->nodes[i]))
            return m->nodes[i].info.site;
    return "";
}

struct site_size metadata_site_size(const struct metadata *m, const char *site) {
    struct site_size size = {0};
    for (size_t i = 0; i < m->nodes_count; i++) {
        if (m->nodes[i].state == NODE_LEFT || (site[0] && strcmp(m->nodes[i].info.site, site) != 0))
            continue;
        size.nodes++;
        size.usable += m->nodes[i].state == NODE_ALIVE;
    }
    return size;
}

static bool member_is_away(const struct metadata *m, member_t member) {
    return metadata_is_away(m, metadata_node_of(m, member, NULL));
}

bool metadata_set_at_home(const struct metadata *m, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++)
        if (member_is_away(m, set->members[i]))
            return false;
    return true;
}

bool metadata_at_home(const struct metadata *m, const struct replica_record *r) {
    return !member_is_away(m, r->leader) && metadata_set_at_home(m, &r->current) &&
           metadata_set_at_home(m, &r->previous) && metadata_set_at_home(m, &r->learners);
}

size_t metadata_partitions_away(const struct metadata *m) {
    size_t count = 0;
    for (size_t i = 0; i < m->partitions_count; i++)
        count += !metadata_at_home(m, &m->partitions[i]->record);
    return count;
}

/* ---- nodes and names ---- */

/* Removed nodes count too: after a promotion, they return as the standby. */
static bool had_unnamed_site(const struct metadata *m) {
    for (size_t i = 0; i < m->nodes_count; i++)
        if (strcmp(m->nodes[i].info.site, SITE_UNNAMED) == 0)
            return true;
    return false;
}

enum err metadata_site_admits(const struct metadata *m, const struct node_info *info,
                              struct err_detail *detail) {
    const struct metadata_node *n = metadata_node_named(m, info->name);
    const char *site = info->site[0] ? info->site : SITE_UNNAMED, *away = metadata_away_site(m);
    if (n && n->state != NODE_LEFT) {
        if (n->info.controller == info->controller || !info->site[0] || !n->info.site[0] ||
            strcmp(n->info.site, site) == 0)
            return ERR_OK;
        return err_set(detail, ERR_INVALID,
                       "node %s belongs to site %s: correct 'site', or remove the node first", info->name,
                       n->info.site);
    }
    if (!name_valid(site))
        return err_set(detail, ERR_INVALID, TEXT_BAD_NAME, "site", site, NODE_NAME_BYTES_MAX);
    if (info->site[0] && !past_has_sites(m))
        return err_set(detail, ERR_VERSION, "'site' is set, but " TEXT_UNFINISHED);
    if (!info->site[0] && m->sites.active[0] && !had_unnamed_site(m))
        return err_set(detail, ERR_INVALID,
                       "the cluster has sites, so node %s needs 'site'; the active one is %s", info->name,
                       m->sites.active);
    if (away[0] && !metadata_site_size(m, site).nodes)
        return err_set(detail, ERR_INVALID, "site %s would be a third one: the cluster has %s and %s", site,
                       metadata_home_site(m), away);
    return ERR_OK;
}

static void rename_site(struct apply *a, const char *former, const char *name) {
    struct metadata *m = a->m;
    for (size_t i = 0; i < m->nodes_count; i++) {
        if (strcmp(m->nodes[i].info.site, former) != 0)
            continue;
        strcpy(m->nodes[i].info.site, name);
        metadata_changed_node(a->changes, m->nodes[i].id);
    }
    if (strcmp(m->sites.active, former) == 0)
        strcpy(m->sites.active, name);
    if (former[0] && strcmp(m->sites.target, former) == 0)
        strcpy(m->sites.target, name);
    a->changes->sites = true;
}

void sites_place_node(struct apply *a, struct node_info *info) {
    const struct metadata_node *n = metadata_node_named(a->m, info->name);
    if (n && n->state != NODE_LEFT)
        strcpy(info->site, n->info.site);
    else if (info->site[0] && !a->m->sites.active[0])
        rename_site(a, "", a->m->nodes_count ? SITE_UNNAMED : info->site);
    else if (!info->site[0] && a->m->sites.active[0])
        strcpy(info->site, SITE_UNNAMED);
}

/* Another command may have made this one pointless. */
void apply_site_name(struct apply *a, const struct command *c) {
    if (past_has_sites(a->m) && name_valid(c->site.name) && !metadata_site_size(a->m, c->site.name).nodes)
        rename_site(a, c->site.former, c->site.name);
}

/* ---- a switch ---- */

void apply_site_switch(struct apply *a, const struct command *c) {
    struct metadata_sites *s = &a->m->sites;
    struct site_size size = metadata_site_size(a->m, c->site.name);
    const char *away = metadata_away_site(a->m);
    if (!c->site.name[0] || !size.nodes) {
        refuse(a, ERR_NOT_FOUND, "site '%s' not found: %s%s", c->site.name,
               away[0] ? "the other site is " : "the cluster has no standby", away);
    } else if (!size.usable) {
        refuse(a, ERR_UNSAFE, "all nodes of site %s are drained or being removed", c->site.name);
    } else if (strcmp(c->site.name, away) == 0) {
        strcpy(s->target, c->site.name);
        a->result->operation = s->operation = operation_begins(a);
        a->changes->sites = true;
    } else {
        a->result->operation = s->operation;
    }
}

void apply_site_switched(struct apply *a, const struct command *c) {
    struct metadata_sites *s = &a->m->sites;
    if (!s->target[0] || s->operation != c->site.operation || metadata_partitions_away(a->m))
        return; /* the leading controller proposes it again when it is due */
    memcpy(s->active, s->target, sizeof s->active);
    s->target[0] = 0;
    a->changes->sites = true;
}

/* ---- copies ---- */

bool sites_may_copy(const struct metadata *m, const struct replica_set *replicas, member_t member) {
    int shard = -1;
    const struct metadata_node *n = metadata_node_of(m, member, &shard);
    for (uint32_t i = 0; n && i < replicas->count; i++) {
        const struct metadata_node *other = metadata_node_of(m, replicas->members[i], NULL);
        if (other && strcmp(other->info.site, n->info.site) == 0)
            return false;
    }
    return shard >= 0 && n->info.site[0];
}

/* The old leader has the longest log, and leaders are spread evenly. */
void sites_keep_copy(const struct metadata *m, const struct metadata_partition *p,
                     struct replica_record *next) {
    const struct replica_record *was = &p->record;
    if (!was->activating || next->activating || !m->sites.active[0] || metadata_volatile(m, p) ||
        sites_may_copy(m, &next->current, next->standby))
        return;
    next->standby = sites_may_copy(m, &next->current, was->leader) ? was->leader : 0;
    for (uint32_t i = 0; !next->standby && i < was->previous.count; i++)
        if (sites_may_copy(m, &next->current, was->previous.members[i]))
            next->standby = was->previous.members[i];
    next->standby_since = next->standby ? was->version + 1 : 0;
}

void apply_copies(struct apply *a, const struct command *c) {
    for (uint32_t i = 0; i < c->copies.count; i++) {
        const struct copy_change *change = &c->copies.items[i];
        struct metadata_partition *p = metadata_partition_mutable(a->m, change->partition);
        if (!p || p->record.standby != change->from || !metadata_at_home(a->m, &p->record) ||
            metadata_drop_find(a->m, p->id, change->to) ||
            (change->to && !sites_may_copy(a->m, &p->record.current, change->to)))
            continue;
        struct replica_record next = p->record;
        next.standby = change->to;
        next.standby_since = change->to ? next.version + 1 : 0;
        apply_new_record(a, p, &next);
    }
    a->m->sites.uneven &= !c->copies.even;
}

/* ---- checkpoints ---- */

void sites_encode(const struct metadata_sites *s, struct encoder *e) {
    encode_string(e, s->active);
    encode_string(e, s->target);
    encode_varint(e, s->operation);
    encode_varint(e, s->generation);
    encode_u8(e, s->uneven);
}

bool sites_decode(struct decoder *d, struct metadata_sites *out) {
    decode_string(d, out->active, sizeof out->active);
    decode_string(d, out->target, sizeof out->target);
    out->operation = decode_varint(d);
    out->generation = (uint32_t)decode_varint(d);
    out->uneven = decode_u8(d) != 0;
    return !d->failed;
}
