// SPDX-License-Identifier: Apache-2.0
#include "front/declare_private.h"

static bool may_delete(struct declarer *d, const struct queue_request *r) {
    const struct queue_counts *n = &r->counts;
    const char *obstacle = NULL;
    if (r->if_empty && (n->messages || n->scheduled))
        obstacle = "not empty";
    else if (r->if_unused && n->consumers)
        obstacle = "in use";
    else if (r->if_empty && n->other_messages)
        obstacle = "not empty: it has messages of other subscriptions, retained messages or dead letters";
    else if (r->if_unused && n->other_consumers)
        obstacle = "in use by another subscription or a reader";
    else if ((r->if_empty || r->if_unused) && n->incomplete)
        obstacle = "has no leader that could count its messages and consumers";
    return !obstacle || declare_fail(d, AMQP_PRECONDITION_FAILED, "queue '%s' in vhost '%s' %s",
                                     r->queue.name, d->vhost, obstacle);
}

static void check_and_delete(struct declarer *d, struct queue_request *r) {
    struct queue_mailbox *q = &r->queue;
    if (!declare_permitted(d, MAY_MANAGE, "queue", q->name))
        return;
    if (!queue_resolve(d, q))
        return;
    if (!q->exists)
        return;
    if (!queue_unlocked(d, q))
        return;
    if (!queue_count(d, r))
        return;
    if (!may_delete(d, r))
        return;
    int code;
    if (q->subscription[0])
        code = mr_subscription_delete(d->client, q->mailbox, q->subscription, MR_TIMEOUT_DEFAULT, &d->error);
    else
        code = mr_mailbox_delete(d->client, q->mailbox, MR_TIMEOUT_DEFAULT, &d->error);
    r->deleted = code == MR_OK;
    r->counts.messages += r->counts.scheduled;
}

bool delete_queue(struct declarer *d, struct queue_request *r) {
    check_and_delete(d, r);
    if (r->deleted) /* an exchange that ends with this queue is meant to end */
        unbound_forget(d->unbound, NULL);
    if (d->error.code == MR_ENOTFOUND)
        d->error.code = MR_OK;
    return !d->error.code;
}

bool purge_queue(struct declarer *d, struct queue_request *r) {
    char address[ROUTE_ADDRESS_BYTES];
    route_address(d->prefix, r->queue.name, address);
    if (!declare_permitted(d, MAY_DRAIN, "queue", r->queue.name) || !queue_open(d, &r->queue))
        return false;
    if (r->queue.settings.stream && !r->queue.subscription[0])
        return declare_fail(d, AMQP_NOT_IMPLEMENTED,
                            "queue.purge not supported by stream queues queue '%s' in vhost '%s'",
                            r->queue.name, d->vhost);
    return mr_mailbox_purge_ready(d->client, address, MR_TIMEOUT_DEFAULT, &r->counts.messages, &d->error) ==
           MR_OK;
}
