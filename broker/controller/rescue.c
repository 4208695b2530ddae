// SPDX-License-Identifier: Apache-2.0
#include "controller/rescue.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/lineage.h"
#include "base/log.h"
#include "controller/core/core.h"
#include "controller/spare.h"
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

static const struct journal_options no_hooks = {.completed = ignore_ticket};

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
    struct metadata *m; /* with all entries that can be read, committed or not */
    uint64_t promise;
    bool whole;
};

static bool read_checkpoint(struct journal *j, struct metadata *m, struct metadata_changes *changes) {
    struct body *body;
    struct replica_state state = {0};
    if (journal_read_checkpoint(j, GROUP_PARTITION, &body) != ERR_OK)
        return false;
    struct decoder d = decoder_of(body->data, body->size);
    bool read = replica_decode(&d, &state) && metadata_restore(m, &d, changes);
    free((void *)state.epochs);
    body_drop(body);
    return read;
}

static struct contents read_journal(struct journal *j) {
    struct contents c = {.m = metadata_new()};
    struct metadata_changes changes = {0};
    struct metadata_result result;
    struct journal_partition jp = {0};
    c.whole = journal_get(j, GROUP_PARTITION, &jp) && (!jp.base_index || read_checkpoint(j, c.m, &changes));
    for (uint64_t i = metadata_index(c.m) + 1; c.whole && i <= jp.last_index; i++) {
        struct journal_location at;
        struct body *body = NULL;
        c.whole =
            journal_locate(j, GROUP_PARTITION, i, &at) == ERR_OK && journal_read(j, &at, &body) == ERR_OK;
        if (c.whole && at.type == ENTRY_COMMAND)
            metadata_apply(c.m, i, body->data, body->size, &result, &changes);
        else if (c.whole)
            metadata_skip(c.m, i);
        body_drop(body);
    }
    metadata_changes_free(&changes);
    c.whole = c.whole && !jp.damaged;
    c.promise = jp.promise;
    return c;
}

/* ---- a new journal from the spare copy ---- */

static enum err install(struct journal *j, member_t self, const struct metadata *m, uint64_t epoch) {
    uint64_t index = metadata_index(m);
    struct replica_epoch_start start = {.epoch = epoch, .first_index = index};
    struct replica_state state = {.promise = epoch,
                                  .base_index = index,
                                  .base_epoch = epoch,
                                  .epochs = &start,
                                  .epochs_count = 1,
                                  .config = {.count = 1, .members = {self}}};
    struct replica *r = replica_new(&(struct replica_options){.self = self, .config_in_log = true}, &state);
    struct encoder e = {0};
    replica_encode(r, index, &e);
    replica_free(r);
    metadata_encode(m, &e);
    struct journal_checkpoint checkpoint = {
        .base_index = index, .base_epoch = epoch, .body = encoder_body(&e), .install = true};
    journal_write_promise(j, GROUP_PARTITION, epoch, 0);
    enum err err = journal_write_checkpoint(j, GROUP_PARTITION, &checkpoint);
    body_drop(checkpoint.body);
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
    err = install(j, recovered.identity, m, epoch + METADATA_RESCUE_GAP);
    journal_close(j);
    return err == ERR_OK ? ERR_OK : err_set(detail, err, "the metadata do not fit into a new journal");
}

enum err rescue_open(const struct config *config, const struct journal_options *hooks, struct journal **out,
                     struct journal_recovered *recovered, struct err_detail *detail) {
    char aside[PATH_MAX];
    uint64_t epoch = 0;
    enum err err = open_journal(config, hooks, out, recovered, detail);
    struct metadata *spare = err == ERR_OK ? spare_read(config->data, &epoch) : NULL;
    if (!spare)
        return err;
    struct contents c = read_journal(*out);
    /* Damage to the last entries looks like an interrupted write: the journal is whole, but behind. */
    bool behind = metadata_index(c.m) < metadata_index(spare);
    /* If the readable part is ahead, the copy is outdated: a power failure or an earlier release has left it.
     */
    struct metadata *best = behind ? spare : c.m;
    if ((behind || !c.whole) && metadata_nodes_in(best) < 3 && metadata_node_named(best, config->node)) {
        journal_close(*out);
        err = replace_journal(config, best, epoch > c.promise ? epoch : c.promise, aside, detail);
        if (err == ERR_OK) {
            log_event(LOG_WARN, EVENT_DAMAGE, "metadata",
                      "metadata: the journal was damaged; repaired it from the spare copy. The old one is in "
                      "%.300s",
                      aside);
            err = open_journal(config, hooks, out, recovered, detail);
        }
    }
    metadata_free(c.m);
    metadata_free(spare);
    return err;
}

/* ---- mailroomd --recover-cluster ---- */

static void describe(const struct contents *c, const struct metadata_node *own, FILE *out) {
    const struct metadata_partition *p = NULL;
    size_t missing = 0;
    fprintf(out, "Recovery makes %s the only node of cluster %s. It removes:", own->info.name,
            metadata_cluster(c->m));
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        if (n != own && n->state != NODE_LEFT)
            fprintf(out, " %s", n->info.name);
    }
    fprintf(out, "%s\n", metadata_nodes_in(c->m) > 1 ? "" : " no node");
    while ((p = metadata_partition_next(c->m, p ? p->id : 0)))
        if (!metadata_replica_on(c->m, p, own->id) && missing++ < NAMED_MAX)
            fprintf(out, "  %s/%u has no replica here\n", metadata_mailbox(c->m, p->mailbox)->name,
                    p->number);
    fprintf(out,
            "Partitions that continue with this node's replica: %zu. Partitions that start empty: %zu.\n"
            "Messages, acks and changes that had not reached this node are lost.\n%s",
            metadata_partitions_count(c->m) - missing, missing,
            c->whole ? "" : "This node's metadata are damaged: changes after the damage are lost too.\n");
}

static bool write_cluster_id(const struct config *config, uint64_t id) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/cluster-id", config->data);
    FILE *f = fopen(path, "we");
    bool written = f && fprintf(f, "%016" PRIx64 "\n", id) > 0 && fflush(f) == 0 && spare_sync_file(path);
    return f && fclose(f) == 0 && written;
}

static enum err continue_alone(const struct config *config, const struct contents *c, bool accept_loss,
                               FILE *out, struct err_detail *detail) {
    const struct metadata_node *own = metadata_node_named(c->m, config->node);
    struct spare spare = {0};
    char aside[PATH_MAX];
    if (!own || own->state == NODE_LEFT)
        return err_set(detail, ERR_NOT_FOUND,
                       own ? "node %s was removed from its cluster and has no replicas"
                           : "the data folder has no readable metadata of a cluster with node %s",
                       config->node);
    describe(c, own, out);
    fflush(out);
    if (!accept_loss)
        return err_set(detail, ERR_UNSAFE,
                       "nothing was changed. If the other nodes are lost for good, add --accept-loss");
    metadata_keep_only(c->m, own->id, lineage_next(metadata_cluster_id(c->m), (uint32_t)rescue_random()));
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

enum err rescue_cluster(struct config *config, bool accept_loss, FILE *out, struct err_detail *detail) {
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
    enum err err = node_open(config, &lock, detail);
    if (err != ERR_OK)
        return err;
    err = rescue_open(config, &no_hooks, &j, &recovered, detail);
    if (err == ERR_OK) {
        struct contents c = read_journal(j);
        journal_close(j);
        err = continue_alone(config, &c, accept_loss, out, detail);
        metadata_free(c.m);
    }
    close(lock);
    return err;
}
