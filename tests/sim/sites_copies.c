// SPDX-License-Identifier: Apache-2.0
/* Episodes of the theme `sites` with a backlog that is large beside the link, or beside the standby's disks.
 */
#include "copies.h"
#include "sites.h"

enum {
    BACKLOG_MESSAGES = 96,
    BACKLOG_BYTES = BACKLOG_MESSAGES * SITE_BULK_BYTES,
    LINK_BYTES_PER_S = 400000,
    SEGMENT_BYTES_MAX = 65536, /* with larger ones, the backlog is small beside the reserve */
    BULK_US = 20000
};

static void publish_backlog(struct sim *s) {
    for (int i = 0; i < BACKLOG_MESSAGES; i++) {
        site_clients_publish_bulk(s);
        sim_until(s, s->now + BULK_US);
    }
}

/* The other mailboxes must not wait for the copies of the backlog (switched). */
static void switch_slowly(struct sim *s) {
    struct sim_path path = {.latency = s->sites->link.latency, .bytes_per_s = LINK_BYTES_PER_S};
    publish_backlog(s);
    sites_await_following(s);
    sites_pass(s, 550 * USEC_MS, USEC_S);
    sim_trace(s, "SITES: the link is slow");
    sites_shape(s, path);
    sites_maybe_noise(s);
    sites_switch(s);
    sites_await_following(s);
    sites_shape(s, s->sites->link);
    sim_count(s, SITE_switched_slowly);
}

static uint64_t received_at_standby(struct sim *s) {
    uint64_t bytes = 0;
    SITE_FOREACH(s, !s->sites->active, node) {
        bytes += s->nodes[node].received_bytes;
    }
    return bytes;
}

static bool has_unsettled_backlog(struct sim *s) {
    const struct box *b = clients_box(s, BOX_RESULTS);
    for (uint32_t i = 0; i < b->settings.partitions; i++) {
        const struct partition *led = checker_leading_copy(s, (uint64_t)b->first_partition + i);
        if (!led || mailbox_stored_bytes(led->mailbox) >= SITE_BULK_BYTES)
            return true;
    }
    return false;
}

static void enlarge_standby(struct sim *s) {
    SITE_FOREACH(s, !s->sites->active, node) {
        space_unlimit(s, node);
    }
}

/* Preferably just after a copy has emptied its log. The promotion must name that mailbox as affected (safe).
 */
static void lose_active_site(struct sim *s) {
    const uint64_t *emptied = &s->result.counts[RARE_logs_emptied];
    for (usec_t until = s->now + USEC_S; !*emptied && s->now < until;)
        sim_until(s, s->now + USEC_MS);
    if (*emptied)
        sim_count(s, SITE_lost_after_emptying);
    s->sites->copies_harmed = true;
    enlarge_standby(s);
    sites_disaster(s);
}

/* Once the backlog is consumed, the standby must follow again on the same disks, without getting the backlog.
 */
static void outgrow_standby(struct sim *s) {
    struct sites *t = s->sites;
    sim_trace(s, "SITES: a backlog outgrows the standby");
    t->may_be_incomplete = true;
    SITE_FOREACH(s, !t->active, node) {
        space_limit(s, node, 2 * space_reserve(s) + BACKLOG_BYTES / 8);
    }
    publish_backlog(s);
    sites_pass(s, USEC_S, 3 * USEC_S);
    site_clients_add(s, BOX_RESULTS);
    for (usec_t until = s->now + 30 * USEC_S; has_unsettled_backlog(s); sim_until(s, s->now + BULK_US))
        if (s->now > until)
            sim_violation(s, "live", "the backlog is not consumed");
    if (sim_chance(&s->story, 4000)) {
        lose_active_site(s);
        return;
    }
    uint64_t received = received_at_standby(s), committed = s->committed_bytes;
    sites_await_following(s);
    received = received_at_standby(s) - received;
    if (received > s->committed_bytes - committed + BACKLOG_BYTES / 4)
        sim_violation(s, "frugal", "the standby gets %llu bytes for mailboxes that are nearly empty",
                      (unsigned long long)received);
    enlarge_standby(s);
    sim_count(s, SITE_standby_outgrown);
}

void sites_backlog_episode(struct sim *s) {
    if (s->segment_bytes <= SEGMENT_BYTES_MAX)
        outgrow_standby(s);
    else
        switch_slowly(s);
}
