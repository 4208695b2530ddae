// SPDX-License-Identifier: Apache-2.0
/* Calls the functions with which the core's modules verify their own state. A breach fails a CHECK. */
#include "contracts.h"

#include "controller/process.h"
#include "shard/core/partition/partition.h"
#include "tests/world/mailbox_contract.h"

static void check_log_contracts(const struct rlog *log) {
    replica_verify(log->replica);
    rlog_verify(log);
}

void contracts_check_partition(const struct process *shard, const struct partition *partition) {
    check_log_contracts(partition->log);
    mailbox_contract_check(partition->mailbox, sim_world()->pumps);
}

void contracts_check_controller(const struct process *controller) {
    enum { PARTITIONS_MAX = 1000 }; /* control_verify visits them all, which is too slow for --large */
    check_log_contracts(controller->controller->controller.log);
    if (metadata_partitions_count(controller_metadata(controller)) <= PARTITIONS_MAX)
        control_verify(controller->controller->controller.control);
}
