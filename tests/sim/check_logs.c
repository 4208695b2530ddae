// SPDX-License-Identifier: Apache-2.0
/* Finds, allocates and frees the checker's record of each log. */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "check.h"
#include "cluster/metadata/sites.h"

struct lineage { /* two generations continue a log differently */
    struct lineage *next;
    uint64_t partition;
    uint32_t generation;
    struct log log;
};

struct log *check_log(struct sim *s, uint64_t partition) {
    CHECK(partition <= s->partitions_max);
    return &s->checker->logs[partition];
}

static uint32_t generation_at(struct process *p, uint64_t partition) {
    if (p->kind == PROCESS_CONTROLLER)
        return metadata_sites(controller_metadata(p))->generation;
    const struct replica_record *record = shard_record(p, partition);
    return record ? record->generation : 0;
}

struct log *check_log_at(struct process *p, uint64_t partition) {
    struct checker *c = p->sim->checker;
    if (!p->sim->sites)
        return check_log(p->sim, partition);
    uint32_t generation = generation_at(p, partition);
    for (struct lineage *l = c->lineages; l; l = l->next)
        if (l->partition == partition && l->generation == generation)
            return &l->log;
    struct lineage *l = xcalloc(1, sizeof *l);
    *l = (struct lineage){c->lineages, partition, generation, {.inherited = generation > 0}};
    c->lineages = l;
    return &l->log;
}

struct log *check_lineage(struct sim *s, uint64_t partition, size_t i) {
    for (struct lineage *l = s->checker->lineages; l; l = l->next)
        if (l->partition == partition && i-- == 0)
            return &l->log;
    return NULL;
}

struct checker *checker_new(struct sim *s) {
    struct checker *c = xcalloc(1, sizeof *c);
    c->sim = s;
    c->logs = xcalloc(s->partitions_max + 1, sizeof *c->logs);
    return c;
}

static void free_log(struct log *l) {
    for (size_t k = 0; k < l->slots_capacity; k++)
        free(l->slots[k].written);
    for (int k = 0; l->sequences && k < SIM_PUBLISHERS_MAX * GENERATIONS_MAX; k++) {
        free(l->sequences[k].base);
        free(l->sequences[k].ever);
    }
    free(l->starts);
    free(l->losses);
    free(l->jobs.scheduled);
    free(l->sequences);
    for (int k = 0; k < SIM_SUBSCRIPTIONS_MAX; k++)
        free(l->histories[k]);
    free(l->slots);
    free(l->offsets);
    free(l->leaders);
    free(l->dead_letters);
    free(l->letter_sizes);
}

void checker_free(struct checker *c) {
    for (uint64_t i = 0; i <= c->sim->partitions_max; i++)
        free_log(&c->logs[i]);
    for (struct lineage *l = c->lineages, *next; l; l = next) {
        next = l->next;
        free_log(&l->log);
        free(l);
    }
    free(c->logs);
    free(c);
}
