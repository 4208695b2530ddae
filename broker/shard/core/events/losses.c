// SPDX-License-Identifier: Apache-2.0
#include "shard/core/events/losses.h"

#include <stdlib.h>

#include "base/minmax.h"
#include "base/utf8.h"
#include "base/xalloc.h"
#include "shard/core/events/drop_events.h"
#include "shard/core/events/drop_sample.h"

#define RECENT_US (3600 * USEC_S)

struct loss {
    usec_t until;      /* 0: there is none */
    uint64_t messages; /* 0: their number is not known */
    char *sample;      /* may be NULL */
};

struct holding { /* durability none: the messages of a leader */
    uint64_t epoch, messages;
    char *sample; /* may be NULL */
};

struct partition_losses {
    struct heap_node end; /* first; in shard.losses */
    struct hosted_partition *partition;
    struct loss recent[LOSS_KINDS];
    struct holding held;                  /* as the latest leader has told; epoch 0: none has */
    uint64_t ended_epoch, ended_messages; /* the holding that this leader has counted as lost */
    bool untold;                          /* a follower may lack some of this */
    bool is_waived;                       /* followers are told that the leader holds nothing */
};

static struct partition_losses *losses_of(struct hosted_partition *h) {
    if (!h->losses) {
        h->losses = xcalloc(1, sizeof *h->losses);
        h->losses->partition = h;
    }
    return h->losses;
}

void losses_free(struct hosted_partition *h) {
    struct partition_losses *l = h->losses;
    if (!l)
        return;
    heap_remove(&h->shard->losses, &l->end);
    for (int kind = 0; kind < LOSS_KINDS; kind++)
        free(l->recent[kind].sample);
    free(l->held.sample);
    free(l);
    h->losses = NULL;
}

static void set_sample(char **sample, const char *text) {
    char cut[DROP_SAMPLE_BYTES];
    utf8_copy(cut, sizeof cut, text);
    free(*sample);
    *sample = cut[0] ? xstrdup(cut) : NULL;
}

static char *text_of(char *sample) {
    return sample ? sample : (char *)(uintptr_t) "";
}

static bool is_volatile(const struct hosted_partition *h) {
    return h->settings.durability == DURABILITY_NONE;
}

static bool serves(const struct hosted_partition *h) {
    return h->partition && mailbox_leading(h->partition->mailbox);
}

/* ---- recent losses ---- */

static void schedule_end(struct partition_losses *l) {
    struct heap *all = &l->partition->shard->losses;
    usec_t first = USEC_NEVER;
    for (int kind = 0; kind < LOSS_KINDS; kind++)
        if (l->recent[kind].until)
            first = MIN(first, l->recent[kind].until);
    if (first == USEC_NEVER)
        heap_remove(all, &l->end);
    else
        heap_put(all, &l->end, first);
}

bool losses_add(struct hosted_partition *h, enum loss_kind kind, uint64_t messages) {
    struct partition_losses *l = losses_of(h);
    l->recent[kind].messages += messages;
    l->recent[kind].until = shard_now(h->shard) + RECENT_US;
    l->untold = true;
    schedule_end(l);
    return l->recent[kind].sample != NULL;
}

void losses_describe(struct hosted_partition *h, enum loss_kind kind, const char *sample) {
    if (!h->losses || !h->losses->recent[kind].until)
        return;
    set_sample(&h->losses->recent[kind].sample, sample);
    h->losses->untold = true;
}

void losses_waive(struct hosted_partition *h) {
    struct partition_losses *l = losses_of(h);
    l->is_waived = true;
    free(l->recent[LOSS_EMPTIED].sample);
    l->recent[LOSS_EMPTIED] = (struct loss){0};
    schedule_end(l);
}

void losses_tick(struct shard *s) {
    usec_t now = shard_now(s);
    for (struct heap_node *n; (n = heap_first(&s->losses)) && n->key <= now;) {
        struct partition_losses *l = (struct partition_losses *)n;
        for (int kind = 0; kind < LOSS_KINDS; kind++) {
            if (l->recent[kind].until > now)
                continue;
            free(l->recent[kind].sample);
            l->recent[kind] = (struct loss){0};
        }
        schedule_end(l);
        changes_note(l->partition);
        if (!l->end.place && !is_volatile(l->partition))
            losses_free(l->partition);
    }
}

/* The caller frees the result. NULL: there is no such loss. */
static Mr__Loss *loss_message(const struct hosted_partition *h, enum loss_kind kind) {
    const struct loss *loss = &h->losses->recent[kind];
    if (!loss->until)
        return NULL;
    Mr__Loss *m = xmalloc(sizeof *m);
    *m = *NEW(loss, .messages = loss->messages, .sample = text_of(loss->sample),
              .age_us = (uint64_t)(shard_now(h->shard) + RECENT_US - loss->until));
    return m;
}

void losses_show(const struct hosted_partition *h, bool details, Mr__PartitionShow *show) {
    if (!h->losses)
        return;
    show->exhausted = h->losses->recent[LOSS_EXHAUSTED].messages;
    show->emptied = h->losses->recent[LOSS_EMPTIED].until != 0;
    if (!details)
        return;
    show->recent_exhausted = loss_message(h, LOSS_EXHAUSTED);
    show->recent_emptied = loss_message(h, LOSS_EMPTIED);
}

/* ---- the leader tells its followers ---- */

static void send_to(struct shard *s, member_t member, Mr__Holding *m) {
    const struct peer *p = peers_find(s, member);
    if (p && p->link && !p->paused)
        outbox_add(&p->link->notices, FRAME_HOLDINGS, &NEW(holdings, .n_holdings = 1, .holdings = &m)->base,
                   NULL, 0);
}

static void send_holding(struct hosted_partition *h) {
    const struct replica_record *r = &h->record;
    const struct holding *held = &h->losses->held;
    Mr__Holding *m =
        NEW(holding, .partition = h->id, .epoch = h->partition->epoch, .messages = held->messages,
            .sample = text_of(held->sample), .exhausted = loss_message(h, LOSS_EXHAUSTED),
            .emptied = loss_message(h, LOSS_EMPTIED));
    for (uint32_t i = 0; i < r->current.count; i++)
        send_to(h->shard, r->current.members[i], m);
    for (uint32_t i = 0; i < r->learners.count; i++)
        send_to(h->shard, r->learners.members[i], m);
    free(m->exhausted);
    free(m->emptied);
}

static uint64_t messages_at_risk(struct hosted_partition *h) {
    return losses_of(h)->is_waived ? 0 : mailbox_volatile_messages(h->partition->mailbox);
}

static void count_held(struct hosted_partition *h) {
    const struct mailbox *box = h->partition->mailbox;
    struct partition_losses *l = losses_of(h);
    uint64_t messages = messages_at_risk(h);
    char text[DROP_SAMPLE_BYTES] = "";
    if (messages) {
        struct drop_sample sample = mailbox_oldest_sample(box);
        drop_sample_text(h->name, h->number, &sample, sample.body, text);
    }
    bool is_same = l->held.epoch == h->partition->epoch && l->held.messages == messages;
    if (is_same && strcmp(text, text_of(l->held.sample)) == 0)
        return;
    l->held.epoch = h->partition->epoch;
    l->held.messages = messages;
    set_sample(&l->held.sample, text);
    l->untold = true;
}

void losses_tell(struct hosted_partition *h) {
    if (!serves(h))
        return;
    if (is_volatile(h))
        count_held(h);
    if (!h->losses || !h->losses->untold)
        return;
    h->losses->untold = false;
    send_holding(h);
}

/* Whether a queue is empty decides about an alert, so that news does not wait. The exception is a message
 * that a consumer is about to take: telling of each would double the frames of a request and its reply. */
void losses_turn(struct hosted_partition *h) {
    if (!is_volatile(h) || !serves(h))
        return;
    const struct mailbox *box = h->partition->mailbox;
    const struct holding *held = &losses_of(h)->held;
    bool has_messages = messages_at_risk(h) > 0;
    bool has_emptied = held->messages && !has_messages;
    bool has_filled = !held->messages && has_messages && !mailbox_consumers(box);
    if (has_emptied || has_filled || held->epoch != h->partition->epoch)
        losses_tell(h);
}

void losses_follower_replied(struct hosted_partition *h) {
    if (h->losses)
        h->losses->untold = true;
}

void losses_stop(struct hosted_partition *h) {
    losses_follower_replied(h);
    losses_tell(h);
}

/* ---- the next leader ---- */

static void add_emptied(struct hosted_partition *h, uint64_t messages, const char *sample) {
    losses_add(h, LOSS_EMPTIED, messages);
    if (!messages)
        return; /* the controller's event data-loss says all that is known */
    losses_describe(h, LOSS_EMPTIED, sample);
    drop_events_add_gone(h, DROPPED_EMPTIED, messages, sample);
}

void losses_lead(struct hosted_partition *h, uint64_t epoch) {
    if (!is_volatile(h))
        return;
    struct partition_losses *l = losses_of(h);
    l->ended_epoch = l->ended_messages = 0;
    if (h->partition->saving.complete || l->held.epoch >= epoch)
        return;
    l->ended_epoch = MAX(l->held.epoch, h->record.last_epoch);
    if (l->held.epoch < l->ended_epoch) {
        add_emptied(h, 0, "");
    } else if (l->held.messages) {
        l->ended_messages = l->held.messages;
        add_emptied(h, l->held.messages, text_of(l->held.sample));
    }
    l->held.messages = 0; /* they count once, even if this replica never serves */
}

static void adopt(struct partition_losses *l, enum loss_kind kind, const Mr__Loss *m) {
    if (!m || m->age_us >= RECENT_US)
        return;
    l->recent[kind].until = shard_now(l->partition->shard) + RECENT_US - (usec_t)m->age_us;
    l->recent[kind].messages = m->messages;
    set_sample(&l->recent[kind].sample, m->sample);
}

/* A leader that was paused or cut off tells its last count late. It may have taken more messages meanwhile.
 */
static void amend(struct hosted_partition *h, const Mr__Holding *m) {
    struct partition_losses *l = h->losses;
    if (m->epoch != l->ended_epoch || m->messages <= l->ended_messages)
        return;
    shard_touch(h);
    add_emptied(h, m->messages - l->ended_messages, m->sample);
    l->ended_messages = m->messages;
}

static void receive(struct hosted_partition *h, const Mr__Holding *m) {
    struct partition_losses *l = losses_of(h);
    if (m->epoch <= l->ended_epoch) {
        amend(h, m);
        return;
    }
    if (serves(h) || m->epoch < l->held.epoch)
        return;
    l->held.epoch = m->epoch;
    l->held.messages = m->messages;
    set_sample(&l->held.sample, m->sample);
    adopt(l, LOSS_EXHAUSTED, m->exhausted);
    adopt(l, LOSS_EMPTIED, m->emptied);
    schedule_end(l);
}

void on_holdings(struct shard_link *l, struct hosted_partition *none, const void *message,
                 struct body *body) {
    const Mr__Holdings *m = message;
    for (size_t i = 0; i < m->n_holdings; i++) {
        struct hosted_partition *h = shard_find(l->shard, m->holdings[i]->partition);
        if (h && h->partition)
            receive(h, m->holdings[i]);
    }
}
