// SPDX-License-Identifier: Apache-2.0
/* The first messages of a mailbox: partition after partition, batch after batch, until there are enough. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/consume/consume.h"
#include "client/lib/core/details.h"
#include "model/status/states.h"

enum { READ_PAGE_MESSAGES = 4096, PEEK_WHOLE = -1 };

struct peek {
    mr_client *client;
    Mr__MailboxPeek what; /* messages: how many are still missing */
    int64_t timeout_ms;
    uint8_t *packed; /* concatenated responses, which decode as one with all messages */
    size_t size;
    mr_visit visit; /* gets each message instead */
    void *ctx;
    uint64_t end; /* visit: the first offset to leave out */
    uint64_t reached; /* visit: the offset after the last stored message that was read */
    bool only_due;    /* visit: leave out stored messages that have never been scheduled */
    uint8_t owner[16];
    struct proxy_place start;
    const Mr__HoldState *held; /* NULL, or the hold from which each page must come */
    uint64_t visited;          /* messages */
    struct gaps *gaps;         /* NULL: wait for the repair of unreadable messages */
    Mr__Unreadable gap;        /* the sum for the partition that is being read */
};

static int by_due(const void *one, const void *other) {
    const Mr__PeekedMessage *a = *(Mr__PeekedMessage *const *)one, *b = *(Mr__PeekedMessage *const *)other;
    if (a->due == b->due && a->offset == b->offset)
        return (a->partition > b->partition) - (a->partition < b->partition);
    return a->due != b->due ? (a->due > b->due) - (a->due < b->due) : (a->offset > b->offset) - (a->offset < b->offset);
}

static void widen_gap(Mr__Unreadable *sum, const Mr__Unreadable *gap) {
    if (!sum->messages)
        sum->first_offset = gap->first_offset;
    sum->last_offset = gap->last_offset;
    sum->messages += gap->messages;
    sum->scheduled = MAX(sum->scheduled, gap->scheduled);
}

static void name_gap(struct gaps *all, uint32_t partition, const Mr__Unreadable *gap) {
    char which[64] = "scheduled";
    size_t used = strlen(all->where), room = sizeof all->where - used;
    all->messages += gap->messages + gap->scheduled;
    if (gap->messages == 1)
        snprintf(which, sizeof which, "offset %" PRIu64, gap->first_offset);
    else if (gap->messages)
        snprintf(which, sizeof which, "within offsets %" PRIu64 " to %" PRIu64, gap->first_offset, gap->last_offset);
    int size = snprintf(all->where + used, room, "%spartition %" PRIu32 ", %s", used ? "; " : "", partition, which);
    if ((size_t)size >= room)
        memcpy(all->where + sizeof all->where - sizeof "...", "...", sizeof "...");
}

static bool has_gap(const struct peek *p) {
    return p->gaps && (p->gap.messages || p->gap.scheduled);
}

static int fetch_page(struct peek *p, Mr__MailboxPeek *what, Mr__Response **page, mr_error *error) {
    what->names_gaps = p->gaps != NULL;
    int code = call_run(p->client, MR__REQUEST__WHAT_MAILBOX_PEEK, what, p->timeout_ms, page, error);
    if (p->held && code == MR_ETOOLARGE)
        return error_set(error, code, "the leader lacked the disk space or memory to hold the messages");
    if (p->held && code == MR_ETOOLATE)
        return held_check(p->held, NULL, error);
    if (p->held && code == MR_OK && (code = held_check(p->held, (*page)->held, error)) != MR_OK)
        mr__response__free_unpacked(*page, NULL);
    if (code == MR_OK && (*page)->gap)
        widen_gap(&p->gap, (*page)->gap);
    return code;
}

/* These two take the response. */
static int visit_page(struct peek *p, Mr__Response *response, mr_error *error) {
    const mr_peeked_list *page = NULL;
    int code = info_read(MR__REQUEST__WHAT_MAILBOX_PEEK, response, &page, error);
    for (size_t i = 0; code == MR_OK && i < page->count; i++) {
        const mr_peeked *m = page->messages[i];
        if (!p->what.scheduled && m->offset >= p->end)
            continue;
        p->reached = m->offset + 1;
        p->visited++;
        if ((m->due_us || !p->only_due) && p->visit(p->ctx, m))
            code = error_set(error, MR_ECANCELLED, "reading was stopped");
    }
    mr_info_free(page);
    return code;
}

static int keep_page(struct peek *p, Mr__Response *response) {
    size_t size = mr__response__get_packed_size(response);
    p->packed = xrealloc(p->packed, p->size + size + 1);
    mr__response__pack(response, p->packed + p->size);
    p->size += size;
    p->what.messages -= response->n_peeked < p->what.messages ? (uint32_t)response->n_peeked : p->what.messages;
    mr__response__free_unpacked(response, NULL);
    return MR_OK;
}

/* A large body comes in pieces, and is the last of its page. If the message is consumed meanwhile, it is left
 * out. */
static int complete_last(struct peek *p, Mr__Response *page, mr_error *error) {
    Mr__PeekedMessage *last = page->peeked[page->n_peeked - 1];
    Mr__MailboxPeek rest = p->what;
    rest.from = last->offset;
    rest.messages = 1;
    while (last && last->body.len < last->body_size) {
        Mr__Response *response;
        rest.body_from = last->body.len;
        int code = fetch_page(p, &rest, &response, error);
        if (code != MR_OK)
            return code;
        const Mr__PeekedMessage *piece = response->n_peeked ? response->peeked[0] : NULL;
        if (piece && piece->offset == last->offset && piece->body.len) {
            last->body.data = xrealloc(last->body.data, last->body.len + piece->body.len);
            memcpy(last->body.data + last->body.len, piece->body.data, piece->body.len);
            last->body.len += piece->body.len;
        } else {
            mr__peeked_message__free_unpacked(page->peeked[--page->n_peeked], NULL);
            last = NULL;
        }
        mr__response__free_unpacked(response, NULL);
    }
    return MR_OK;
}

/* The seal has told the most messages that the hold has. */
static bool hold_is_read(const struct peek *p) {
    return p->held && p->visited == p->held->messages;
}

static int peek_partition(struct peek *p, uint32_t partition, mr_error *error) {
    int code;
    p->what.partition = partition;
    p->what.from = p->what.scheduled                 ? p->start.offset + (partition < p->start.partition)
                   : partition == p->start.partition ? p->start.offset
                                                     : 0;
    p->what.from_due = p->start.due_us;
    mr__unreadable__init(&p->gap);
    const uint64_t first = p->what.from;
    do {
        Mr__Response *response;
        code = fetch_page(p, &p->what, &response, error);
        if (code != MR_OK)
            return code;
        if (p->what.from == first && response->end > p->end) /* the end came from a leader that had been replaced */
            p->end = response->end;
        p->what.from = response->next;
        if (response->n_peeked)
            p->what.from_due = response->peeked[response->n_peeked - 1]->due;
        if (response->n_peeked && p->what.whole)
            code = complete_last(p, response, error);
        if (code == MR_OK && has_gap(p) && p->gaps->refused)
            code = error_set(error, MR_EDAMAGED, "no running replica can read some messages");
        if (code != MR_OK)
            mr__response__free_unpacked(response, NULL);
        else
            code = p->visit ? visit_page(p, response, error) : keep_page(p, response);
    } while (code == MR_OK && p->what.from && p->what.from < p->end && p->what.messages && !hold_is_read(p));
    if (has_gap(p))
        name_gap(p->gaps, partition, &p->gap);
    return code;
}

static bool has_messages(const mr_partition_info *p, const char *subscription) {
    for (size_t i = 0; i < p->subscriptions_count; i++) {
        const mr_subscription_state *s = p->subscriptions[i];
        if (strcmp(s->name, subscription) == 0)
            return s->ready + s->leased + s->delayed + s->dying > 0;
    }
    return false;
}

size_t peek_owner(mr_client *c, const char *mailbox, uint8_t out[16]) {
    client_lock(c);
    const uint8_t *owner = temporary_owner_id(c, mailbox);
    if (owner)
        memcpy(out, owner, 16);
    client_unlock(c);
    return owner ? 16 : 0;
}

static int peek_begin(struct peek *p, const char *mailbox, const char *subscription,
                      const mr_mailbox_info **info, mr_error *error) {
    int code = mr_mailbox_show(p->client, mailbox, p->timeout_ms, info, error);
    if (code != MR_OK)
        return code;
    mr__mailbox_peek__init(&p->what);
    p->what.name = (char *)(uintptr_t)mailbox;
    p->what.subscription = (char *)(uintptr_t)(subscription ? subscription : "default");
    p->end = UINT64_MAX;
    p->what.owner = (ProtobufCBinaryData){peek_owner(p->client, mailbox, p->owner), p->owner};
    return MR_OK;
}

/* In a stream, "default" stands for all messages, unless a subscription has that name. */
static bool means_history(const mr_mailbox_info *m, const char *subscription) {
    if (!internal_is_stream(m->declared) || strcmp(subscription, "default") != 0)
        return false;
    for (size_t i = 0; m->partitions_count && i < m->partitions[0]->subscriptions_count; i++)
        if (strcmp(m->partitions[0]->subscriptions[i]->name, subscription) == 0)
            return false;
    return true;
}

/* A `payload_bytes` of PEEK_WHOLE cuts nothing. */
static int peek_list(struct peek p, const char *mailbox, const char *subscription, bool scheduled, uint32_t count,
                     int64_t payload_bytes, const mr_peeked_list **list, mr_error *error) {
    uint32_t first = scheduled ? 0 : p.start.partition;
    const mr_mailbox_info *info;
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    int code = peek_begin(&p, mailbox, subscription, &info, error);
    p.what.scheduled = scheduled;
    p.what.stored = code == MR_OK && !scheduled && means_history(info, p.what.subscription);
    p.what.messages = count;
    p.what.whole = payload_bytes == PEEK_WHOLE;
    p.what.bytes = p.what.whole ? 0 : (uint32_t)payload_bytes;
    /* always ask the first one: it reports an unknown subscription */
    for (uint32_t i = first; code == MR_OK && p.what.messages && i < info->partitions_count; i++) {
        if (i == first || scheduled || has_messages(info->partitions[i], p.what.subscription))
            code = peek_partition(&p, i, error);
        if (scheduled) /* any partition may have the earliest ones */
            p.what.messages = count;
    }
    if (code == MR_OK) {
        Mr__Response *all = mr__response__unpack(NULL, p.size, p.packed);
        if (all && all->n_peeked && scheduled)
            qsort(all->peeked, all->n_peeked, sizeof *all->peeked, by_due);
        while (all && all->n_peeked > count)
            mr__peeked_message__free_unpacked(all->peeked[--all->n_peeked], NULL);
        code = all ? info_read(MR__REQUEST__WHAT_MAILBOX_PEEK, all, list, error)
                   : error_set(error, MR_EPROTOCOL, "malformed response");
    }
    free(p.packed);
    mr_info_free(info);
    return code;
}

int peek_from(mr_client *c, const char *mailbox, const char *subscription, bool scheduled, struct proxy_place from,
              uint32_t count, uint32_t payload_bytes, struct gaps *gaps, int64_t timeout_ms,
              const mr_peeked_list **list, mr_error *error) {
    struct peek p = {.client = c, .timeout_ms = timeout_ms, .start = from, .gaps = gaps};
    return peek_list(p, mailbox, subscription, scheduled, count, payload_bytes, list, error);
}

int peek_whole(mr_client *c, const char *mailbox, const char *subscription, bool scheduled, const mr_peeked *from,
               struct gaps *gaps, int64_t timeout_ms, const mr_peeked_list **list, mr_error *error) {
    struct peek p = {.client = c, .timeout_ms = timeout_ms, .gaps = gaps};
    p.start = (struct proxy_place){from->partition, from->offset, from->due_us};
    return peek_list(p, mailbox, subscription, scheduled, 1, PEEK_WHOLE, list, error);
}

int mr_mailbox_peek(mr_client *c, const char *mailbox, const char *subscription, uint32_t count,
                    uint32_t payload_bytes, int64_t timeout_ms, const mr_peeked_list **list,
                    mr_error *error) {
    return peek_from(c, mailbox, subscription, false, (struct proxy_place){0}, count, payload_bytes, NULL, timeout_ms,
                     list, error);
}

int mr_mailbox_peek_scheduled(mr_client *c, const char *mailbox, uint32_t count, uint32_t payload_bytes,
                              int64_t timeout_ms, const mr_peeked_list **list, mr_error *error) {
    return peek_from(c, mailbox, NULL, true, (struct proxy_place){0}, count, payload_bytes, NULL, timeout_ms, list,
                     error);
}

/* Reads each partition from its offset up to where it ends now, and advances the offsets. */
static int read_stored(struct peek *p, uint64_t *offsets, size_t partitions, mr_error *error) {
    Mr__Response *response = NULL;
    Mr__MailboxName what = MR__MAILBOX_NAME__INIT;
    what.name = p->what.name;
    int code = call_run(p->client, MR__REQUEST__WHAT_MAILBOX_SHOW, &what, p->timeout_ms, &response, error);
    const Mr__MailboxShow *show = response ? response->mailbox_show : NULL;
    for (uint32_t i = 0; code == MR_OK && show && i < show->n_partitions && i < partitions; i++) {
        const Mr__PartitionShow *part = show->partitions[i];
        p->end = part->no_reply || !state_is(part->state, STATE_OK) ? UINT64_MAX : part->next_offset;
        p->start = (struct proxy_place){.partition = i, .offset = offsets[i]};
        p->reached = offsets[i];
        code = peek_partition(p, i, error);
        offsets[i] = p->reached;
    }
    mr__response__free_unpacked(response, NULL);
    return code;
}

/* Scheduled messages are asked for by their due times, so a step of the clock could hide some. */
static bool clock_was_set(const Mr__MailboxShow *before, const Mr__MailboxShow *now) {
    for (size_t i = 0; i < before->n_partitions && i < now->n_partitions; i++)
        if (before->partitions[i]->scheduled && before->partitions[i]->skew != now->partitions[i]->skew)
            return true;
    return false;
}

/* Pages are asked for by name, so they end early if the name has passed to a new mailbox. */
static int check_same_mailbox(const struct peek *p, const mr_mailbox_info *before, bool scheduled, mr_error *error) {
    const mr_mailbox_info *now = NULL;
    int code = mr_mailbox_show(p->client, p->what.name, p->timeout_ms, &now, error);
    if (code == MR_OK && now->id != before->id)
        code = error_set(error, MR_ENOTFOUND, "mailbox '%s' was deleted while it was being read", p->what.name);
    if (code == MR_OK && scheduled &&
        clock_was_set(info_response(before)->mailbox_show, info_response(now)->mailbox_show))
        code = error_set(error, MR_EUNAVAILABLE,
                         "a node's clock was set while the delayed messages of '%s' were being read: try again",
                         p->what.name);
    mr_info_free(now);
    return code;
}

/* The caller reads the stored messages afterwards: one that becomes due meanwhile is then read twice, rather
 * than never. */
static int read_scheduled(const struct peek *p, size_t partitions, mr_visit visit, mr_error *error) {
    struct peek own = {.client = p->client, .what = p->what, .timeout_ms = p->timeout_ms, .visit = visit,
                       .ctx = p->ctx, .end = UINT64_MAX, .gaps = p->gaps};
    int code = MR_OK;
    own.what.scheduled = true;
    own.what.stored = false;
    for (uint32_t i = 0; code == MR_OK && i < partitions; i++)
        code = peek_partition(&own, i, error);
    return code;
}

static int stop_at_first(void *ctx, const mr_peeked *message) {
    return 1;
}

/* In the order of delivery: a scheduled message that is due by the time of an import must not pass older ones. */
static int read_all(struct peek *p, size_t partitions, mr_error *error) {
    uint64_t *offsets = xcalloc(partitions + 1, sizeof *offsets);
    int code = read_scheduled(p, partitions, stop_at_first, error);
    if (code == MR_ECANCELLED) { /* some messages are scheduled */
        code = read_stored(p, offsets, partitions, error);
        if (code == MR_OK)
            code = read_scheduled(p, partitions, p->visit, error);
        p->only_due = true;
    }
    if (code == MR_OK)
        code = read_stored(p, offsets, partitions, error);
    free(offsets);
    return code;
}

int peek_held(mr_client *c, Mr__MailboxPeek what, const Mr__HoldState *held, mr_visit visit, void *ctx,
              struct gaps *gaps, int64_t timeout_ms, mr_error *error) {
    struct peek p = {.client = c, .what = what, .timeout_ms = timeout_ms, .visit = visit, .ctx = ctx, .held = held};
    p.end = UINT64_MAX;
    p.gaps = gaps;
    p.what.messages = READ_PAGE_MESSAGES;
    p.what.whole = true;
    int code = peek_partition(&p, what.partition, error);
    p.what.scheduled = true; /* last, as in read_all */
    return code == MR_OK && !hold_is_read(&p) ? peek_partition(&p, what.partition, error) : code;
}

int mr_mailbox_read(mr_client *c, const char *mailbox, const char *subscription, mr_visit visit, void *ctx,
                    int64_t timeout_ms, mr_error *error) {
    NO_CANCEL;
    struct peek p = {.client = c, .timeout_ms = timeout_ms, .visit = visit, .ctx = ctx};
    const mr_mailbox_info *info;
    if (!visit)
        return argument_check(NULL, "visit", error);
    int code = peek_begin(&p, mailbox, subscription, &info, error);
    p.what.messages = READ_PAGE_MESSAGES;
    p.what.whole = true;
    p.what.stored = !subscription;
    if (code == MR_OK)
        code = read_all(&p, info->partitions_count, error);
    if (code == MR_OK)
        code = check_same_mailbox(&p, info, true, error);
    mr_info_free(info);
    return code;
}

int mr_mailbox_read_from(mr_client *c, const char *mailbox, uint64_t *offsets, size_t partitions, unsigned flags,
                         mr_visit visit, void *ctx, int64_t timeout_ms, mr_error *error) {
    return internal_mailbox_read_from(c, mailbox, offsets, partitions, flags, visit, ctx, NULL, timeout_ms, error);
}

int internal_mailbox_read_from(mr_client *c, const char *mailbox, uint64_t *offsets, size_t partitions, unsigned flags,
                               mr_visit visit, void *ctx, struct gaps *gaps, int64_t timeout_ms, mr_error *error) {
    NO_CANCEL;
    struct peek p = {.client = c, .timeout_ms = timeout_ms, .visit = visit, .ctx = ctx, .gaps = gaps};
    const mr_mailbox_info *info;
    if (!visit || !offsets)
        return argument_check(NULL, visit ? "offsets" : "visit", error);
    if (flags_check(flags, MR_READ_SCHEDULED, "flags", error) != MR_OK)
        return MR_EINVALID;
    int code = peek_begin(&p, mailbox, NULL, &info, error);
    p.what.messages = READ_PAGE_MESSAGES;
    p.what.whole = p.what.for_backup = true;
    if (code == MR_OK && info->partitions_count != partitions)
        code = error_set(error, MR_ENOTFOUND, "mailbox '%s' has %zu partitions, not %zu", mailbox,
                         info->partitions_count, partitions);
    if (code == MR_OK && flags & MR_READ_SCHEDULED)
        code = read_scheduled(&p, partitions, visit, error);
    p.what.stored = true;
    for (uint32_t i = 0; code == MR_OK && i < partitions; i++) {
        p.start = (struct proxy_place){.partition = i, .offset = offsets[i]};
        p.end = 0; /* the first reply has it */
        code = peek_partition(&p, i, error);
        offsets[i] = code == MR_OK ? p.end : offsets[i];
    }
    if (code == MR_OK)
        code = check_same_mailbox(&p, info, flags & MR_READ_SCHEDULED, error);
    mr_info_free(info);
    return code;
}

void peeked_attributes(struct info *info, const Mr__PeekedMessage *in, mr_peeked *out) {
    struct batch_attributes a;
    attributes_read((struct batch_string){(const char *)in->attributes.data, in->attributes.len}, &a);
    out->priority = a.priority;
    out->due_us = in->due ? in->due : a.due;
    out->ttl_ms = ttl_ms_of(a.ttl);
    if (!a.id.size && !a.deaths.size)
        return;
    const struct details *d = details_fill(&a, info_piece(info, details_bytes(&a)));
    out->id = d->id;
    out->deaths = d->deaths;
    out->deaths_count = d->deaths_count;
}

int peek_one(mr_client *client, const char *mailbox, const char *subscription, struct proxy_place at,
             uint64_t body_from, int64_t timeout_ms, const mr_peeked_list **list, mr_error *error) {
    Mr__Response *response;
    Mr__MailboxPeek *what = NEW(mailbox_peek, .name = (char *)mailbox,
                                .subscription = (char *)(subscription ? subscription : "default"),
                                .scheduled = !subscription, .partition = at.partition, .from = at.offset,
                                .from_due = at.due_us, .messages = 1, .whole = true, .body_from = body_from);
    *list = NULL;
    int code = name_check("mailbox", mailbox, error);
    if (code == MR_OK)
        code = call_run(client, MR__REQUEST__WHAT_MAILBOX_PEEK, what, timeout_ms, &response, error);
    if (code != MR_OK)
        return code;
    if (response->n_peeked && response->peeked[0]->offset == at.offset)
        return info_read(MR__REQUEST__WHAT_MAILBOX_PEEK, response, list, error);
    mr__response__free_unpacked(response, NULL);
    return error_set(error, MR_ENOTFOUND, "the message is not there any more");
}
