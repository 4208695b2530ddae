// SPDX-License-Identifier: Apache-2.0
#include "controller/rescue.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/lineage.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/metadata/past.h"
#include "controller/core/core.h"
#include "controller/spare.h"
#include "journal/patience.h"
#include "supervisor/node.h"

enum { SEGMENT_BYTES = 2 << 20, NAMED_MAX = 20 };

uint64_t rescue_random(void) {
    uint64_t random;
    CHECK(getrandom(&random, sizeof random, 0) == (ssize_t)sizeof random);
    return random;
}

static const char *folder_of(const struct config *config, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/controller", config->data);
    return out;
}

static void ignore_ticket(void *ctx, uint64_t ticket) {
}

static void wait_for_reads(void *ctx) {
    poll(NULL, 0, PATIENCE_PAUSE_MS);
}

static const struct journal_options no_hooks = {.completed = ignore_ticket, .wait_for_reads = wait_for_reads};

static enum err open_journal(const struct config *config, const struct journal_options *hooks,
                             struct journal **out, struct journal_recovered *recovered,
                             struct err_detail *detail) {
    char folder[PATH_MAX];
    struct journal_options o = *hooks;
    o.folder = folder_of(config, folder);
    o.segment_bytes = SEGMENT_BYTES;
    o.batch_type = UINT8_MAX;
    o.random = rescue_random() | 1;
    return journal_open(&o, out, recovered, detail);
}

/* ---- what the journal has ---- */

struct contents {
    struct journal *journal;
    struct metadata *m; /* with all entries that can be read, committed or not */
    uint64_t promise;
    bool whole;
    bool is_newer; /* this release cannot read the next command; that is no damage, and must not be cut off */
};

static enum err read_checkpoint(struct journal *j, struct metadata *m) {
    struct body *body;
    struct metadata_changes changes = {0};
    struct replica_state state = {0};
    enum err err = journal_read_checkpoint(j, GROUP_PARTITION, &body);
    if (err != ERR_OK)
        return err;
    struct decoder d = decoder_of(body->data, body->size);
    bool read = replica_decode(&d, &state) && metadata_restore(m, &d, &changes);
    metadata_changes_free(&changes);
    free((void *)state.epochs);
    body_drop(body);
    return read ? ERR_OK : ERR_DAMAGED;
}

/* A patient_attempt. */
static uint64_t read_journal(void *contents) {
    struct contents *c = contents;
    struct journal_partition jp = {0};
    metadata_free(c->m);
    c->m = metadata_new();
    journal_get(c->journal, GROUP_PARTITION, &jp);
    enum err err = jp.base_index ? read_checkpoint(c->journal, c->m) : ERR_OK;
    if (err == ERR_OK)
        err = group_apply_rest(c->journal, c->m);
    c->is_newer = err == ERR_VERSION;
    c->whole = err == ERR_OK && !jp.damaged;
    c->promise = jp.promise;
    return err == ERR_IO ? metadata_index(c->m) + 1 : 0;
}

struct spare_contents {
    const char *data;
    struct metadata *m; /* NULL: there is no usable copy */
    uint64_t epoch;
};

/* A patient_attempt. */
static uint64_t read_spare(void *contents) {
    struct spare_contents *s = contents;
    bool failed;
    metadata_free(s->m);
    s->m = spare_read(s->data, &s->epoch, &failed);
    uint64_t index = s->m ? metadata_index(s->m) : 0;
    return failed ? index + 1 : 0;
}

/* ERR_OK: whatever the attempt has left out is damaged. */
static enum err read_patiently(const struct config *config, const struct journal_options *hooks,
                               patient_attempt attempt, void *contents, struct err_detail *detail) {
    char folder[PATH_MAX];
    struct journal_options o = *hooks;
    o.folder = folder_of(config, folder);
    if (patience_read(&o, attempt, contents) == ERR_IO)
        return err_set(detail, ERR_IO, "cannot read the metadata in %.150s", config->data);
    return ERR_OK;
}

/* ---- a new journal from the spare copy ---- */

static enum err install(struct journal *j, member_t self, const struct metadata *m, uint64_t epoch) {
    struct encoder e = {0};
    group_encode_start(m, epoch, &(struct replica_set){.count = 1, .members = {self}}, &e);
    struct body *checkpoint = encoder_body(&e);
    enum err err = group_write_start(j, checkpoint);
    body_drop(checkpoint);
    journal_flush(j);
    return err;
}

/* aside: gets the new name of the old journal. */
static enum err replace_journal(const struct config *config, struct metadata *m, uint64_t epoch,
                                char aside[PATH_MAX], struct err_detail *detail) {
    char folder[PATH_MAX];
    struct journal *j;
    struct journal_recovered recovered;
    snprintf(aside, PATH_MAX, "%s/aside-controller-%08" PRIx32, config->data, (uint32_t)rescue_random());
    if (rename(folder_of(config, folder), aside) != 0 || !spare_sync_folder(config->data))
        return err_set(detail, ERR_IO, "cannot rename %.150s: %s", folder, strerror(errno));
    enum err err = open_journal(config, &no_hooks, &j, &recovered, detail);
    if (err != ERR_OK)
        return err;
    metadata_adopt(m, metadata_node_named(m, config->node)->id, recovered.identity);
    err = install(j, recovered.identity, m, epoch);
    journal_close(j);
    return err == ERR_OK ? ERR_OK : err_set(detail, err, "the metadata do not fit into a new journal");
}

/* The metadata for a new journal; NULL: the old journal stays. */
static struct metadata *replacement(const struct config *config, const struct contents *c,
                                    struct metadata *spare) {
    /* Damage to the last entries looks like an interrupted write: the journal is whole, but behind. */
    bool behind = metadata_index(c->m) < metadata_index(spare);
    /* If the readable part is ahead, the copy is outdated: a power failure or an earlier release has left it.
     */
    struct metadata *best = behind ? spare : c->m;
    bool is_damaged = !c->is_newer && (behind || !c->whole);
    return is_damaged && metadata_nodes_in(best) < 3 && metadata_node_named(best, config->node) ? best : NULL;
}

enum err rescue_open(const struct config *config, const struct journal_options *hooks, struct journal **out,
                     struct journal_recovered *recovered, struct err_detail *detail) {
    char aside[PATH_MAX];
    enum err err = open_journal(config, hooks, out, recovered, detail);
    if (err != ERR_OK)
        return err;
    struct spare_contents spare = {.data = config->data};
    struct contents c = {.journal = *out};
    err = read_patiently(config, hooks, read_spare, &spare, detail);
    if (err == ERR_OK && spare.m)
        err = read_patiently(config, hooks, read_journal, &c, detail);
    struct metadata *best = err == ERR_OK && spare.m ? replacement(config, &c, spare.m) : NULL;
    if (best || err != ERR_OK)
        journal_close(*out);
    if (best) {
        err = replace_journal(config, best, MAX(spare.epoch, c.promise), aside, detail);
        if (err == ERR_OK) {
            log_event(LOG_WARN, EVENT_DAMAGE, "metadata",
                      "metadata: the journal was damaged; repaired it from the spare copy. The old one is in "
                      "%.300s",
                      aside);
            err = open_journal(config, hooks, out, recovered, detail);
        }
    }
    metadata_free(c.m);
    metadata_free(spare.m);
    return err;
}

/* ---- mailroomd --recover-cluster ---- */

static enum err keep_node(const struct metadata *m, const char *name, struct node_set *kept,
                          struct err_detail *detail) {
    const struct metadata_node *n = metadata_node_named(m, name);
    if (!n || n->state == NODE_LEFT)
        return err_set(detail, ERR_NOT_FOUND,
                       n ? "node %.100s was removed from its cluster and has no replicas"
                         : "the data folder has no readable metadata of a cluster with node %.100s",
                       name);
    if (kept->count && strcmp(n->info.site, metadata_node_of(m, kept->controllers[0], NULL)->info.site) != 0)
        return err_set(detail, ERR_INVALID, "node %s belongs to another site", name);
    if (!node_set_has(kept, n->info.controller) && kept->count < CLUSTER_NODES_MAX)
        kept->controllers[kept->count++] = n->info.controller;
    return ERR_OK;
}

static enum err keep_others(const struct metadata *m, const char *names, struct node_set *kept,
                            struct err_detail *detail) {
    char *copy = xstrdup(names), *rest = copy;
    enum err err = ERR_OK;
    for (const char *name; !err && (name = strsep(&rest, ","));)
        err = name[0] ? keep_node(m, name, kept, detail)
                      : err_set(detail, ERR_INVALID, "--keep needs names of nodes, separated by commas");
    free(copy);
    if (!err && kept->count > 1 && !past_has_sites(m))
        return err_set(detail, ERR_VERSION,
                       "--keep needs the data formats of 0.4.0 or later: recover this node without it");
    return err;
}

static void print_nodes(const struct metadata *m, const struct node_set *set, bool inside, FILE *out) {
    for (size_t i = 0; i < metadata_nodes_count(m); i++) {
        const struct metadata_node *n = metadata_node_at(m, i);
        if (n->state != NODE_LEFT && node_set_has(set, n->info.controller) == inside)
            fprintf(out, " %s", n->info.name);
    }
}

static void describe(const struct contents *c, const struct rescue *r, FILE *out) {
    const struct metadata_partition *p = NULL;
    bool alone = r->kept->count == 1;
    size_t missing = 0;
    fprintf(out, "Recovery makes");
    print_nodes(c->m, r->kept, true, out);
    fprintf(out, " the only node%s of cluster %s. It removes:", alone ? "" : "s", metadata_cluster(c->m));
    print_nodes(c->m, r->kept, false, out);
    fprintf(out, "%s\n", metadata_nodes_in(c->m) > r->kept->count ? "" : " no node");
    while ((p = metadata_partition_next(c->m, p ? p->id : 0)))
        if (!rescue_heir_of(r, p).holds && missing++ < NAMED_MAX)
            fprintf(out, "  %s/%u has no replica %s\n", metadata_mailbox(c->m, p->mailbox)->name, p->number,
                    alone ? "here" : "on these nodes");
    fprintf(out,
            "Partitions that continue with %s replica: %zu. Partitions that start empty: %zu.\n"
            "Messages, acks and changes that had not reached %s are lost.\n%s",
            alone ? "this node's" : "their longest", metadata_partitions_count(c->m) - missing, missing,
            alone ? "this node" : "these nodes",
            c->whole || !alone
                ? ""
                : "This node's metadata are damaged: changes after the damage are lost too.\n");
    fflush(out);
}

static bool write_cluster_id(const struct config *config, uint64_t id) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/cluster-id", config->data);
    FILE *f = fopen(path, "we");
    bool written = f && fprintf(f, "%016" PRIx64 "\n", id) > 0 && fflush(f) == 0 && spare_sync_file(path);
    return f && fclose(f) == 0 && written;
}

static enum err continue_alone(const struct config *config, const struct contents *c, struct rescue *r,
                               FILE *out, struct err_detail *detail) {
    struct spare spare = {0};
    char aside[PATH_MAX];
    r->cluster_id = lineage_next(metadata_cluster_id(c->m), (uint32_t)rescue_random());
    if (metadata_sites(c->m)->active[0]) /* the node may have standby copies */
        r->generation = rescue_generation(c->m, r->kept);
    metadata_keep_only(c->m, r);
    bool written = spare_write(&spare, config->data, c->m, c->promise, true) &&
                   write_cluster_id(config, metadata_cluster_id(c->m));
    enum err err = written
                       ? replace_journal(config, c->m, c->promise, aside, detail)
                       : err_set(detail, ERR_IO, "cannot write to %.150s: %s", config->data, strerror(errno));
    spare_close(&spare);
    if (err == ERR_OK)
        fprintf(out, "Done. Start this node, then the other nodes with empty data folders.\n");
    return err;
}

/* This node promises a generation. The rest is a promotion, which the nodes carry out when they run. */
static enum err continue_together(const struct config *config, const struct metadata *m,
                                  const struct node_set *kept, FILE *out, struct err_detail *detail) {
    struct fence_record earlier, promise = {FENCE_PROMISED, rescue_generation(m, kept), .nodes = *kept};
    struct journal *j;
    struct journal_recovered recovered;
    enum err err = open_journal(config, &no_hooks, &j, &recovered, detail);
    if (err != ERR_OK)
        return err;
    fence_read(j, &earlier);
    promise.ballot.round = earlier.ballot.round;
    if (earlier.stage == FENCE_SUPERSEDED)
        err = err_set(detail, ERR_UNSAFE,
                      "this node is superseded: it can only be recovered alone, without --keep");
    else if (earlier.ballot.accepted)
        err = err_set(detail, ERR_UNSAFE, "an earlier recovery is nearly complete: start its nodes");
    else
        fence_write(j, &promise);
    body_drop(earlier.proposal);
    journal_close(j);
    if (err == ERR_OK)
        fprintf(out,
                "Done. Start this node. The cluster continues when all nodes that it keeps are running.\n");
    return err;
}

static enum err recover(const struct config *config, const struct contents *c, const char *keep,
                        bool accept_loss, FILE *out, struct err_detail *detail) {
    struct node_set kept = {0};
    if (c->is_newer)
        return err_set(detail, ERR_VERSION, TEXT_UNREADABLE_COMMAND,
                       (unsigned long long)metadata_index(c->m) + 1);
    if (keep_node(c->m, config->node, &kept, detail) || (keep && keep_others(c->m, keep, &kept, detail)))
        return detail->code;
    struct rescue r = {.kept = &kept, .shards = xcalloc(kept.count * NODE_SHARDS_MAX, sizeof *r.shards)};
    for (size_t i = 0; i < kept.count; i++) {
        const struct node_info *n = &metadata_node_of(c->m, kept.controllers[i], NULL)->info;
        for (uint32_t k = 0; k < n->shards_count; k++)
            r.shards[r.shards_count++].member = n->shards[k];
    }
    describe(c, &r, out);
    enum err err;
    if (!accept_loss)
        err = err_set(detail, ERR_UNSAFE,
                      "nothing was changed. If the other nodes are lost for good, add --accept-loss");
    else if (kept.count == 1)
        err = continue_alone(config, c, &r, out, detail);
    else
        err = continue_together(config, c->m, &kept, out, detail);
    free(r.shards);
    return err;
}

enum err rescue_cluster(struct config *config, const char *keep, bool accept_loss, FILE *out,
                        struct err_detail *detail) {
    char folder[PATH_MAX];
    struct stat status;
    struct journal *j;
    struct journal_recovered recovered;
    int lock;
    if (stat(folder_of(config, folder), &status) != 0)
        return err_set(detail, ERR_NOT_FOUND, "no metadata in %.150s: %s", folder, strerror(errno));
    if (status.st_uid != geteuid()) /* the node could not read the new files */
        return err_set(detail, ERR_DENIED, "run this as the owner of %.150s (user %u)", config->data,
                       status.st_uid);
    enum err err = node_open_data(config, &lock, detail);
    if (err != ERR_OK)
        return err;
    err = rescue_open(config, &no_hooks, &j, &recovered, detail);
    if (err == ERR_OK) {
        struct contents c = {.journal = j};
        err = read_patiently(config, &no_hooks, read_journal, &c, detail);
        journal_close(j);
        if (err == ERR_OK)
            err = recover(config, &c, keep, accept_loss, out, detail);
        metadata_free(c.m);
    }
    close(lock);
    return err;
}
