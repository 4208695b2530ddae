// SPDX-License-Identifier: Apache-2.0
/* A controller that leads a cluster of one node. Its gateway (with requests of clients), its shard
 * or another controller sends arbitrary frames. */
#include "controller/controller.h"

#include "base/codec.h"
#include "model/settings/settings.h"
#include "role.h"
#include "supervisor/node.h"

enum { GATEWAY, CONTROLLER, SHARD, SHARD_MEMBER = 2, OTHER = 3 };

static struct role controller = {
    .name = "controller",
    .main = controller_main,
    .ends_with_request = true,
    .ends_count = 3,
    .ends = {{.role = "gateway", .node = "n1"},
             {.role = "controller", .node = "n2", .member = OTHER, .url = "tcp://127.0.0.1:7410"},
             {.role = "shard", .node = "n1", .member = SHARD_MEMBER, .listens = true}},
};

/* role.c replaces supervisor/node.c. Only --recover-cluster calls this. */
enum err node_open_data(struct config *config, int *lock, struct err_detail *detail) {
    return ERR_INVALID;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    role_input(&controller, data, size);
    return 0;
}

/* ---- seeds ---- */

/* The arguments are the value of what_case and the field that it selects. */
#define REQUEST(e, ...)                                                                                      \
    ROLE_PUT((e), GATEWAY, request, .request = 1, .deadline_us = 100000, .what_case = __VA_ARGS__)

static void seed_requests(void) {
    struct encoder e = {0};
    Mr__MailboxName *orders = NEW(mailbox_name, .name = "orders");
    REQUEST(&e, MR__REQUEST__WHAT_MAILBOX_CREATE,
            .mailbox_create =
                NEW(mailbox_create, .name = "orders",
                    .settings = NEW(settings, .partitions = 2, .replicas = 3, .ack_timeout_us = 30000000)));
    REQUEST(&e, MR__REQUEST__WHAT_SUBSCRIPTION_CREATE,
            .subscription_create = NEW(subscription_create, .mailbox = "orders", .name = "audit"));
    REQUEST(&e, MR__REQUEST__WHAT_MAILBOX_SHOW, .mailbox_show = orders);
    REQUEST(&e, MR__REQUEST__WHAT_SUBSCRIPTION_LIST, .subscription_list = orders);
    REQUEST(&e, MR__REQUEST__WHAT_CLUSTER_STATUS, .cluster_status = NEW(cluster_status_get));
    fuzz_finish(&e);
    REQUEST(&e, MR__REQUEST__WHAT_MAILBOX_RECOVER,
            .mailbox_recover = NEW(mailbox_recover, .name = "orders", .node = "n1"));
    REQUEST(&e, MR__REQUEST__WHAT_MAILBOX_PURGE, .mailbox_purge = orders);
    REQUEST(&e, MR__REQUEST__WHAT_MAILBOX_DELETE, .mailbox_delete = orders);
    fuzz_finish(&e);
}

static void seed_shard(void) {
    struct encoder e = {0};
    ROLE_PUT(&e, SHARD, seal_replies, .n_seal_replies = 1,
             .seal_replies =
                 ONE(seal_reply, .partition = 1, .from = SHARD_MEMBER, .epoch = 1, .granted = true));
    ROLE_PUT(&e, SHARD, reports, .n_reports = 1,
             .reports = ONE(report, .partition = 1, .from = SHARD_MEMBER, .epoch = 1));
    ROLE_PUT(&e, SHARD, shard_load);
    fuzz_finish(&e);
}

static void seed_controller(void) {
    struct encoder e = {0};
    ROLE_PUT(&e, CONTROLLER, heartbeat);
    ROLE_PUT(&e, CONTROLLER, introduce);
    encode_u8(&e, CONTROLLER);
    fuzz_put(&e, &NEW(propose)->base, "command", 7);
    fuzz_finish(&e);
    ROLE_PUT(&e, CONTROLLER, pre_vote);
    ROLE_PUT(&e, CONTROLLER, vote);
    ROLE_PUT(&e, CONTROLLER, vote_reply);
    ROLE_PUT(&e, CONTROLLER, timeout_now);
    ROLE_PUT(&e, CONTROLLER, appends, .appends = ONE(append, .from = OTHER, .to = ROLE_SELF, .epoch = 1),
             .n_appends = 1);
    fuzz_finish(&e);
}

static void seed_promotion(void) {
    struct encoder e = {0};
    REQUEST(&e, MR__REQUEST__WHAT_SITE_PROMOTE, .site_promote = NEW(site_change, .site = "west"));
    ROLE_PUT(
        &e, CONTROLLER, heartbeat, .ballot = NEW(ballot, .promised = true, .round = 1, .candidate = OTHER),
        .successor = NEW(generation, .number = 1, .controllers = (uint64_t[]){OTHER}, .n_controllers = 1));
    ROLE_PUT(&e, CONTROLLER, proposal, .round = 1, .last = true);
    ROLE_PUT(&e, SHARD, inventory, .request = 1, .logs = ONE(inventory_log, .partition = 1), .n_logs = 1);
    fuzz_finish(&e);
}

void fuzz_seeds(void) {
    seed_requests();
    seed_shard();
    seed_controller();
    seed_promotion();
}
