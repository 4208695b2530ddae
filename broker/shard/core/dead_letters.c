// SPDX-License-Identifier: Apache-2.0
/*
 * Forwards dead letters. The mailbox has committed the intent and packed the batch. This node's gateway
 * sends it to the target. If it is lost, the mailbox sends it again; producer and sequence prevent
 * duplicates.
 */
#include <stdlib.h>

#include <uthash.h>
#include <utlist.h>

#include "base/body.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "shard/core/core.h"

struct forward {
    uint64_t request;
    struct hosted_partition *partition;
    uint64_t gateway;
    uint64_t intent;
    uint32_t copy;
    struct forward *prev, *next;
    UT_hash_handle hh;
};

static void forward_free(struct forward *f) {
    HASH_DEL(f->partition->shard->forwards, f);
    DL_DELETE(f->partition->forwards, f);
    free(f);
}

static void finish(struct shard *s, struct forward *f, enum err code) {
    struct hosted_partition *h = f->partition;
    uint64_t intent = f->intent;
    uint32_t copy = f->copy;
    forward_free(f);
    if (!h->partition || !mailbox_leading(h->partition->mailbox))
        return;
    shard_touch(h);
    mailbox_dead_lettered(h->partition->mailbox, intent, copy, code, shard_now(s),
                          &h->partition->mailbox_effects);
    partition_run(h->partition, shard_now(s));
}

static struct shard_link *own_gateway(struct shard *s) {
    LINKS_EACH(s, l)
    if (l->kind == LINK_GATEWAY && l->own_node)
        return l;
    return NULL;
}

void dead_letters_forward(struct hosted_partition *h, const struct mailbox_effect *e) {
    struct shard *s = h->shard;
    struct shard_link *l = own_gateway(s);
    struct body *body = e->dead_letter.body;
    struct forward *f = xcalloc(1, sizeof *f);
    Mr__ForwardPublish out = MR__FORWARD_PUBLISH__INIT;
    *f = (struct forward){.request = s->next_request++,
                          .partition = h,
                          .gateway = l ? l->id : 0,
                          .intent = e->dead_letter.intent,
                          .copy = e->dead_letter.copy};
    HASH_ADD(hh, s->forwards, request, sizeof f->request, f);
    DL_APPEND(h->forwards, f);
    out.request = f->request;
    out.mailbox = e->dead_letter.target;
    out.partition = e->dead_letter.target_partition;
    out.only_moves = e->dead_letter.only_copy && stored_in_same_vhost(h, out.mailbox);
    if (!l || frame_send_forward_publish(shard_out(l), &out, &body, 1) != ERR_OK)
        finish(s, f, ERR_UNAVAILABLE);
}

void on_forward_reply(struct shard_link *l, struct hosted_partition *none, const void *message,
                      struct body *body) {
    const Mr__ForwardReply *m = message;
    struct forward *f;
    HASH_FIND(hh, l->shard->forwards, &m->request, sizeof m->request, f);
    if (f && m->dead_end && f->partition->partition)
        mailbox_dead_end_ahead(f->partition->partition->mailbox, m->dead_end);
    if (f)
        finish(l->shard, f, m->code);
}

/* The mailbox sends them again after a back-off. */
void dead_letters_gateway_down(struct hosted_partition *h, uint64_t gateway) {
    struct forward *f, *next;
    DL_FOREACH_SAFE(h->forwards, f, next) {
        if (f->gateway != gateway)
            continue;
        mailbox_dead_lettered(h->partition->mailbox, f->intent, f->copy, ERR_UNAVAILABLE, shard_now(h->shard),
                              &h->partition->mailbox_effects);
        forward_free(f);
    }
}

void dead_letters_forget(struct hosted_partition *h) {
    while (h->forwards)
        forward_free(h->forwards);
}
