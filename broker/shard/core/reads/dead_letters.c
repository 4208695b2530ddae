// SPDX-License-Identifier: Apache-2.0
/*
 * Forwards dead letters. The mailbox has committed the intent and packed the batch. This node's gateway
 * sends it to the target. If it is lost, the mailbox sends it again; producer and sequence prevent
 * duplicates.
 *
 * A gateway that reaches no leader of the target returns the batch. The next attempts then take a detour: the
 * gateways of the other nodes, in turn. So a broken path between two nodes moves no leader.
 */
#include <stdlib.h>
#include <string.h>

#include <uthash.h>
#include <utlist.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "shard/core/reads/layer.h"
#include "testing/mutation.h"

#define DETOUR_US (60 * USEC_S) /* then this node's gateway is tried again */

struct detour {
    uint64_t target; /* a hash of its name and partition */
    uint64_t gateway;
    usec_t until;
    UT_hash_handle hh;
};

struct forward {
    uint64_t request;
    struct hosted_partition *partition;
    uint64_t target, gateway;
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

static void detour_free(struct shard *s, struct detour *d) {
    HASH_DEL(s->detours, d);
    free(d);
}

static struct detour *detour_of(struct shard *s, uint64_t target) {
    struct detour *d;
    while (s->detours && s->detours->until <= shard_now(s))
        detour_free(s, s->detours);
    HASH_FIND(hh, s->detours, &target, sizeof target, d);
    return d;
}

/* NULL: none is connected. */
static struct shard_link *gateway_for(struct shard *s, uint64_t target) {
    const struct detour *d = detour_of(s, target);
    struct shard_link *l = d ? gateways_find(s, d->gateway) : NULL;
    return l ? l : own_gateway(s);
}

/* Another node's gateway, in the order of the links' ids; NULL: `failed` was the last. */
static const struct shard_link *next_gateway(struct shard *s, const struct shard_link *failed) {
    const struct shard_link *next = NULL;
    uint64_t after = failed->own_node ? 0 : failed->id;
    LINKS_EACH(s, l) {
        bool may_relay = l->kind == LINK_GATEWAY && !l->own_node;
        if (may_relay && l->id > after && (!next || l->id < next->id))
            next = l;
    }
    return next;
}

static void avoid_gateway(const struct shard_link *failed, uint64_t target) {
    struct shard *s = failed->shard;
    if (failed != gateway_for(s, target) || MUTATED(no_detour))
        return; /* an earlier reply has changed the way */
    struct detour *d = detour_of(s, target);
    if (d)
        detour_free(s, d);
    const struct shard_link *next = next_gateway(s, failed);
    if (!next)
        return;
    d = xmalloc(sizeof *d);
    *d = (struct detour){.target = target, .gateway = next->id, .until = shard_now(s) + DETOUR_US};
    HASH_ADD(hh, s->detours, target, sizeof d->target, d);
}

void dead_letters_forward(struct hosted_partition *h, const struct mailbox_effect *e) {
    struct shard *s = h->shard;
    const char *name = e->dead_letter.target;
    uint64_t target = batch_key_hash(name, strlen(name)) + e->dead_letter.target_partition;
    struct shard_link *l = gateway_for(s, target);
    struct body *body = e->dead_letter.body;
    struct forward *f = xcalloc(1, sizeof *f);
    Mr__ForwardPublish out = MR__FORWARD_PUBLISH__INIT;
    *f = (struct forward){.request = s->next_request++,
                          .partition = h,
                          .target = target,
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
    if (f && m->code == ERR_UNAVAILABLE)
        avoid_gateway(l, f->target);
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

void dead_letters_end_detours(struct shard *s) {
    while (s->detours)
        detour_free(s, s->detours);
}
