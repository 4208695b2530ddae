// SPDX-License-Identifier: Apache-2.0
/* Opens and closes the journal, and posts its completions into the event loop. */
#include <errno.h>

#include "base/log.h"
#include "controller/process.h"
#include "controller/rescue.h"
#include "journal/patience.h"

static void on_synced_thread(void *ctx, uint64_t ticket) {
    loop_ticket_post(&((struct controller_process *)ctx)->synced, ticket);
}

static void on_synced(struct loop_ticket *t, uint64_t ticket) {
    struct controller_process *p =
        (struct controller_process *)((char *)t - offsetof(struct controller_process, synced));
    rlogs_synced(&p->controller.logs, ticket, loop_now(p->loop));
}

static void wait_for_reads(void *ctx) {
    child_await_reads(((struct controller_process *)ctx)->child, PATIENCE_PAUSE_MS);
}

static bool wait_for_space(void *ctx) {
    child_await_space(((struct controller_process *)ctx)->child);
    return true;
}

/* From three nodes on, there will be more voters. */
static void keep_spare(void *host, const struct body *command) {
    struct controller_process *p = host;
    const struct controller *c = &p->controller;
    if (metadata_nodes_in(c->metadata) >= 3 || replica_voters(c->replica)->count != 1 ||
        !election_voter(c->election))
        spare_remove(&p->spare, p->config->data);
    else if (!c->leads) /* it applies old entries again */
        spare_close(&p->spare);
    else if (metadata_cluster_id(c->metadata) &&
             !spare_add(&p->spare, p->config->data, c->metadata, replica_epoch(c->replica), command))
        log_warn("metadata: cannot write the spare copy: %s", strerror(errno));
}

bool controller_disk_open(struct controller_process *p, struct err_detail *detail) {
    struct journal_recovered recovered = {0};
    struct journal *journal;
    struct journal_options hooks = {
        .completed = on_synced_thread, .wait_for_space = wait_for_space, .wait_for_reads = wait_for_reads, .ctx = p};
    p->synced = (struct loop_ticket){.loop = p->loop, .fire = on_synced};
    if (rescue_open(p->config, &hooks, &journal, &recovered, detail) != ERR_OK)
        return false;
    p->controller.rng.state = rescue_random();
    p->controller.control_seed = rescue_random();
    p->controller.applied = keep_spare;
    controller_open(&p->controller, journal, recovered.identity, recovered.start);
    return true;
}

void controller_disk_close(struct controller_process *p) {
    spare_close(&p->spare);
    journal_flush(p->controller.logs.journal);
    journal_close(p->controller.logs.journal);
}
