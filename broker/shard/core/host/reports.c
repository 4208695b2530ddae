// SPDX-License-Identifier: Apache-2.0
/* Sends reports to the controllers. */
#include "shard/core/host/layer.h"

void controllers_send_report(struct shard_link *l, const Mr__Report *report) {
    Mr__Report *list = (Mr__Report *)(uintptr_t)report;
    Mr__Reports m = MR__REPORTS__INIT;
    m.reports = &list;
    m.n_reports = 1;
    outbox_add(&l->notices, FRAME_REPORTS, &m.base, NULL, 0);
}

Mr__Report controllers_report_of(const struct shard *s, uint64_t partition, enum control_report_kind kind,
                                 uint64_t epoch) {
    Mr__Report r = MR__REPORT__INIT;
    r.partition = partition;
    r.kind = (Mr__ReportKind)kind;
    r.from = s->self;
    r.epoch = epoch;
    return r;
}

void controllers_report(struct hosted_partition *h, enum control_report_kind kind, uint64_t epoch,
                        member_t peer) {
    bool known = controllers_leader_known(h->shard);
    Mr__Report r = controllers_report_of(h->shard, h->id, kind, epoch);
    r.peer = peer;
    r.crashes = kind == CONTROL_CRASHED ? h->crashes.own : 0;
    LINKS_EACH(h->shard, l)
    if (l->kind == LINK_CONTROLLER && (l->leads || !known))
        controllers_send_report(l, &r);
}

void controllers_report_all(struct shard *s, enum control_report_kind kind) {
    Mr__Report r = controllers_report_of(s, 0, kind, 0);
    LINKS_EACH(s, l)
    if (l->kind == LINK_CONTROLLER)
        controllers_send_report(l, &r);
}
