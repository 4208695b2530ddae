// SPDX-License-Identifier: Apache-2.0
/*
 * Finds or removes the messages with one id or key, page by page. The walk follows the way of a message: the
 * schedule, the stored messages, the aside and the dead-letter queues. A redrive moves messages the other
 * way, so the walk then visits what the mailbox and its aside have stored meanwhile. It may meet a message
 * that moves twice, but does not miss it.
 */
#include "client/lib/tools/search.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

#include "attributes.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/core/abi.h"
#include "client/lib/session/session.h"
#include "model/aside.h"
#include "model/dead_letter_key.h"
#include "model/forecast.h"

enum { DEAD_LETTER_QUEUES_MAX = 16, MOVING_POLL_MS = 20, REVISITS_MAX = 8 };

struct search {
    struct cluster_view view;
    mr_filter filter;
    Mr__MailboxSearch what;
    uint8_t owner[16];
    mr_error error;
    struct info *info; /* of the result */
    mr_notes *notes;
    const char *origin;  /* not NULL: only the letters that have died in this mailbox match */
    bool is_moving;      /* a redrive holds a match of the pages so far */
    bool has_waited;     /* for a redrive */
    bool has_lost_track; /* a redrive has taken matches out of the mailbox itself */
    bool revisits;       /* the walk may meet the matches again */
    mr_removed *removed; /* NULL: the call is a search. The other fields are for searches */
    Mr__Response *kept;  /* belongs to `info`, and has the matches */
    size_t most, capacity;
    size_t first_scheduled, scheduled; /* the scheduled matches of the present partition, in `kept` */
    const char **mailboxes;            /* of each match */
};

void note_add(struct info *info, mr_notes *notes, const char *text) {
    const char **texts = info_piece(info, (notes->count + 1) * sizeof *texts);
    for (size_t i = 0; i < notes->count; i++)
        texts[i] = notes->texts[i];
    texts[notes->count++] = text;
    notes->texts = texts;
}

/* An aside has the rights of its mailbox, so a refusal means that there is none. */
const mr_mailbox_info *aside_find(struct cluster_view *v, const mr_mailbox_info *m, mr_error *error) {
    const struct mailbox_settings s = internal_in_force(m->declared);
    char queue[ROUTE_NAME_BYTES], address[ROUTE_ADDRESS_BYTES];
    if (s.aside || s.aside_taken)
        return NULL;
    if (!aside_name_is_claimed(&s, STORED_FOLLOWING_ASIDES) || !aside_name(m->name, address))
        route_aside(m->name, s.declared_name, queue, address);
    const struct view_mailbox *found = view_show(v, address, error);
    return found ? found->info : NULL;
}

/* ---- one page ---- */

static bool has_origin(const struct search *s, const Mr__PeekedMessage *m) {
    static const char name[] = DEAD_PREFIX "mailbox";
    for (size_t i = 0; s->origin && i < m->n_headers; i++) {
        const Mr__PeekedHeader *h = m->headers[i];
        if (h->name.len == strlen(name) && memcmp(h->name.data, name, h->name.len) == 0)
            return h->value.len == strlen(s->origin) && memcmp(h->value.data, s->origin, h->value.len) == 0;
    }
    return !s->origin;
}

/* Returns the earlier sighting of a job, or NULL. */
static Mr__PeekedMessage **sighting_of(const struct search *s, const Mr__PeekedMessage *m) {
    struct batch_attributes a;
    attributes_read((struct batch_string){(const char *)m->attributes.data, m->attributes.len}, &a);
    uint64_t number = s->what.scheduled ? m->offset : a.number;
    for (size_t i = 0; number && i < s->scheduled; i++) {
        Mr__PeekedMessage **earlier = &s->kept->peeked[s->first_scheduled + i];
        if ((*earlier)->due && (*earlier)->offset == number)
            return earlier;
    }
    for (size_t i = 0; s->revisits && i < s->kept->n_peeked; i++) {
        Mr__PeekedMessage **earlier = &s->kept->peeked[i];
        bool is_same = (*earlier)->offset == ((*earlier)->due ? number : m->offset);
        if (is_same && (*earlier)->partition == m->partition && strcmp(s->mailboxes[i], s->what.name) == 0)
            return earlier;
    }
    return NULL;
}

/* Takes the message. A job that is met again replaces its earlier sighting. */
static void keep(struct search *s, Mr__PeekedMessage *m) {
    Mr__PeekedMessage **earlier = sighting_of(s, m);
    if (earlier) {
        mr__peeked_message__free_unpacked(*earlier, NULL);
        *earlier = m;
        return;
    }
    xgrow(&s->kept->peeked, &s->capacity, s->kept->n_peeked + 1, sizeof(void *));
    s->mailboxes = xrealloc(s->mailboxes, s->capacity * sizeof *s->mailboxes);
    s->mailboxes[s->kept->n_peeked] = info_text(s->info, s->what.name);
    s->kept->peeked[s->kept->n_peeked++] = m;
    s->scheduled += s->what.scheduled;
}

static void take_page(struct search *s, Mr__Response *page, uint64_t *count) {
    for (size_t i = 0; i < page->n_peeked; i++) {
        bool matches = has_origin(s, page->peeked[i]);
        *count += matches;
        if (matches && s->kept)
            keep(s, page->peeked[i]);
        else
            mr__peeked_message__free_unpacked(page->peeked[i], NULL);
    }
    page->n_peeked = 0;
    if (!page->removed || !s->removed)
        return;
    *count += page->removed->messages;
    s->is_moving |= page->removed->moving && !s->what.dry_run;
    s->removed->uncertain |= page->removed->maybe_more;
    if (count == &s->removed->stored) {
        s->removed->running += page->removed->running;
        s->removed->dying += page->removed->dying;
    }
}

/* ---- the walk ---- */

static bool has_enough(const struct search *s) {
    return s->kept && s->kept->n_peeked > s->most;
}

/* Sends s->what until its last page, and adds the matches to *count. `first` may be NULL. */
static int walk_pages(struct search *s, Mr__Request__WhatCase request, Mr__SearchPlace *first,
                      uint64_t *count) {
    Mr__Response *last = NULL, *page;
    while (!has_enough(s) && (!last || last->rest)) {
        s->what.from = last ? last->rest : first;
        if (call_run(s->view.client, request, &s->what, s->view.timeout_ms, &page, &s->error) != MR_OK)
            break;
        take_page(s, page, count);
        mr__response__free_unpacked(last, NULL);
        last = page;
    }
    mr__response__free_unpacked(last, NULL);
    return s->error.code;
}

static Mr__Request__WhatCase request_of(const struct search *s) {
    return s->removed && !s->origin ? MR__REQUEST__WHAT_MAILBOX_REMOVE : MR__REQUEST__WHAT_MAILBOX_SEARCH;
}

/* A redrive publishes the copy of a message that it holds even after a removal, so this waits for its ack. */
static void walk_stored(struct search *s, Mr__SearchPlace *first, uint64_t *count) {
    usec_t deadline = 0;
    s->what.scheduled = s->is_moving = false;
    while (walk_pages(s, request_of(s), first, count) == MR_OK && s->is_moving) {
        if (!deadline)
            deadline_of(s->view.client, s->view.timeout_ms, &deadline, NULL);
        if (clock_now() >= deadline) {
            error_set(&s->error, MR_EBUSY,
                      "a redrive holds some of the messages in '%.60s', and may still deliver them: "
                      "try again when it has ended",
                      s->what.name);
            return;
        }
        s->is_moving = false;
        s->has_waited = true;
        poll(NULL, 0, MOVING_POLL_MS);
    }
}

static void turn_to(struct search *s, const mr_mailbox_info *m) {
    s->what.name = (char *)m->name;
    s->what.owner = (ProtobufCBinaryData){peek_owner(s->view.client, m->name, s->owner), s->owner};
}

static int walk_mailbox(struct search *s, const mr_mailbox_info *m, uint64_t *scheduled, uint64_t *stored) {
    turn_to(s, m);
    for (uint32_t i = 0; i < m->partitions_count && !s->error.code; i++) {
        s->what.partition = i;
        s->first_scheduled = s->kept ? s->kept->n_peeked : 0;
        s->scheduled = 0;
        s->what.scheduled = true;
        if (walk_pages(s, request_of(s), NULL, scheduled) == MR_OK && !(s->filter.flags & MR_ONLY_SCHEDULED))
            walk_stored(s, NULL, stored);
    }
    return s->error.code;
}

/* Visits the messages that the mailbox has stored since `before` was shown. */
static void walk_news(struct search *s, const mr_mailbox_info *before, uint64_t *count) {
    struct cluster_view fresh = {s->view.client, s->view.timeout_ms};
    const struct view_mailbox *shown = view_show(&fresh, before->name, &s->error);
    const mr_mailbox_info *now = shown ? shown->info : NULL;
    turn_to(s, before);
    for (uint32_t i = 0; now && i < MIN(now->partitions_count, before->partitions_count); i++) {
        Mr__SearchPlace news = MR__SEARCH_PLACE__INIT;
        news.next = internal_partition(before, i)->next_offset;
        news.end = internal_partition(now, i)->next_offset;
        bool is_known = news.end && news.end >= news.next; /* a partition without a leader shows 0 */
        s->what.partition = i;
        if (!s->error.code && (!is_known || news.next < news.end))
            walk_stored(s, is_known ? &news : NULL, count);
    }
    view_close(&fresh);
}

/* A job that a redrive has brought back may have failed again since, so the aside comes last. It may be NULL.
 */
static int revisit(struct search *s, const mr_mailbox_info *m, const mr_mailbox_info *aside,
                   mr_removed *counts) {
    s->origin = NULL;
    s->scheduled = 0;
    s->revisits = true;
    for (unsigned round = 0; round < REVISITS_MAX; round++) {
        walk_news(s, m, &counts->stored);
        s->has_waited = false;
        if (aside && !s->error.code)
            walk_news(s, aside, &counts->aside);
        if (s->error.code || !s->has_waited)
            return s->error.code;
    }
    return error_set(&s->error, MR_EBUSY,
                     "redrives keep moving some of the messages: try again when they have ended");
}

/* A failure in another mailbox is only a note. */
static void note_unsearched(struct search *s, const char *what, const char *name) {
    if (s->error.code)
        NOTE(s->info, s->notes, "could not search the %s '%s': %s", what, name, s->error.text);
    error_clear(&s->error);
}

static void search_letters(struct search *s, const mr_mailbox_info *origin, const mr_mailbox_info *queue) {
    uint64_t count = 0;
    s->origin = origin->name;
    walk_mailbox(s, queue, &count, &count);
    if (!s->removed || !count)
        return;
    s->removed->dead_letters += count;
    NOTE(s->info, s->notes,
         "the dead-letter queue '%s' still has %" PRIu64 " of them; purge it, and then this mailbox again",
         queue->name, count);
}

static void search_dead_letter_queues(struct search *s, const mr_mailbox_info *m,
                                      const mr_mailbox_info *aside) {
    const struct mailbox_settings in_force = internal_in_force(m->declared);
    const char *exchange = in_force.dead_letter_exchange;
    const struct exchanges *table = exchange[0] ? view_exchanges(&s->view, NULL) : NULL;
    struct routes targets = {0};
    enum forecast_cause cause =
        forecast_targets(table, &in_force, dead_letter_key_fixed(in_force.dead_letter_key), &targets);
    bool is_unknown = !targets.count && cause != FORECAST_NO_TARGET && cause != FORECAST_NO_ROUTE;
    if (is_unknown || targets.count > DEAD_LETTER_QUEUES_MAX)
        NOTE(s->info, s->notes, "could not search behind the dead-letter exchange '%s': %s", exchange,
             is_unknown ? "its queues are not known" : "it leads to too many queues");
    for (size_t i = 0; targets.count <= DEAD_LETTER_QUEUES_MAX && i < targets.count; i++) {
        const struct view_mailbox *queue = view_show(&s->view, targets.items[i].mailbox, &s->error);
        if (queue && queue->absence.code == MR_EDENIED)
            s->error = queue->absence;
        else if (queue && queue->info && queue->info != m && queue->info != aside)
            search_letters(s, m, queue->info);
        note_unsearched(s, "dead-letter queue", queue ? queue->name : targets.items[i].mailbox);
    }
    routes_free(&targets);
}

/* A removal clears only a real aside. A mailbox that merely has its name counts as a dead-letter queue. */
static int walk(struct search *s, const char *mailbox, mr_removed *counts) {
    const struct view_mailbox *shown = view_show(&s->view, mailbox, &s->error);
    if (shown)
        s->error = shown->absence;
    if (!shown || !shown->info || walk_mailbox(s, shown->info, &counts->scheduled, &counts->stored) != MR_OK)
        return s->error.code;
    if (s->filter.flags & MR_ONLY_SCHEDULED || has_enough(s))
        return MR_OK;
    s->has_lost_track = s->has_waited;
    const mr_mailbox_info *aside = aside_find(&s->view, shown->info, &s->error);
    bool is_real = aside && internal_in_force(aside->declared).aside;
    if (is_real)
        walk_mailbox(s, aside, &counts->aside, &counts->aside);
    else if (aside)
        search_letters(s, shown->info, aside);
    if (s->error.code && s->removed && !s->origin)
        return s->error.code;
    bool is_aside_unsearched = s->error.code;
    note_unsearched(s, "aside of", mailbox);
    search_dead_letter_queues(s, shown->info, aside);
    if (s->filter.flags & MR_DRY_RUN || has_enough(s)) /* a dry run would count the new messages twice */
        return MR_OK;
    if (revisit(s, shown->info, is_real && !is_aside_unsearched ? aside : NULL, counts) || !s->has_lost_track)
        return s->error.code;
    return error_set(&s->error, MR_EBUSY,
                     "a redrive has moved some of the messages out of '%.60s': purge their new mailbox too",
                     mailbox);
}

/* ---- the calls ---- */

static int search_begin(struct search *s, const char *mailbox, const mr_filter *filter, unsigned flags) {
    const mr_filter *f = &s->filter;
    if (name_check("mailbox", mailbox, &s->error) != MR_OK ||
        options_copy(&s->filter, sizeof s->filter, filter, "filter", &s->error) != MR_OK ||
        flags_check(f->flags, flags, "filter.flags", &s->error) != MR_OK)
        return s->error.code;
    if (!f->id == !f->key)
        return error_set(&s->error, MR_EINVALID, "expected either an id or a key");
    if (f->id ? !f->id[0] : !f->key_size)
        return error_set(&s->error, MR_EINVALID, "the %s is empty", f->id ? "id" : "key");
    if (f->id ? strlen(f->id) > ATTRIBUTE_ID_BYTES_MAX : f->key_size > MR_KEY_BYTES_MAX)
        return error_set(&s->error, MR_EINVALID, "an id has at most %d bytes, and a key %d",
                         ATTRIBUTE_ID_BYTES_MAX, MR_KEY_BYTES_MAX);
    mr__mailbox_search__init(&s->what);
    s->what.name = (char *)mailbox;
    s->what.id = (ProtobufCBinaryData){f->id ? strlen(f->id) : 0, (uint8_t *)f->id};
    s->what.key = (ProtobufCBinaryData){f->key ? f->key_size : 0, (uint8_t *)f->key};
    s->what.dry_run = f->flags & MR_DRY_RUN;
    return MR_OK;
}

/* Returns the result, or NULL after an error. */
static const void *search_end(struct search *s, mr_error *error) {
    view_close(&s->view);
    free(s->mailboxes);
    if (error)
        *error = s->error.code ? s->error : (mr_error){0};
    if (s->error.code)
        mr_info_free(info_public(s->info));
    return s->error.code ? NULL : info_public(s->info);
}

static void note_what_counts(struct search *s) {
    if (s->filter.id)
        note_add(
            s->info, s->notes,
            "an id comes from 'publish --id', mr_publication.id, or AMQP's x-deduplication-header. Without "
            "these, AMQP's message_id counts, but never correlation_id or the body");
    else
        note_add(
            s->info, s->notes,
            "a key comes from 'publish --key', mr_publication.key, or group-id in AMQP. AMQP's routing key "
            "does not count");
}

static void note_nothing_found(struct search *s, const char *mailbox) {
    NOTE(s->info, s->notes,
         "found no match in '%s'. A message that was acked or dropped is found only while --retain keeps it. "
         "The events report drops",
         mailbox);
    note_what_counts(s);
}

/* A dead letter, a redriven job and an AMQP message have their id in a header. NULL: there is none. */
static const char *id_in_headers(struct info *info, const mr_peeked *m) {
    static const char *const names[] = {DEAD_ID_HEADER, "message-id"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        for (const mr_header *h = m->headers; h < m->headers + m->headers_count; h++)
            if (h->value_size && strcmp(h->name, names[i]) == 0)
                return info_format(info, "%.*s", (int)h->value_size, (const char *)h->value);
    return NULL;
}

static void match_read(struct info *info, const Mr__PeekedMessage *in, mr_match *out) {
    mr_peeked *message = info_piece(info, sizeof *message);
    mr_match_state **states = info_list(info, in->n_states, sizeof **states);
    peeked_read(info, in, message);
    if (!message->id)
        message->id = id_in_headers(info, message);
    for (size_t i = 0; i < in->n_states; i++) {
        const Mr__MessageState *k = in->states[i];
        const char *holder =
            k->client[0] || k->host[0] ? info_format(info, "%s at %s", k->client, k->host) : "";
        *states[i] = (mr_match_state){k->subscription, k->state, k->attempts, holder};
    }
    out->message = message;
    out->states_count = in->n_states;
    out->states = (const mr_match_state *const *)states;
}

int mr_mailbox_search(mr_client *c, const char *mailbox, const mr_filter *filter, uint32_t count,
                      uint32_t payload_bytes, int64_t timeout_ms, const mr_match_list **list,
                      mr_error *error) {
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    struct search s = {{c, timeout_ms}, .kept = xmalloc(sizeof *s.kept), .most = count};
    mr__response__init(s.kept);
    s.info = info_new(s.kept, sizeof **list);
    mr_match_list *out = info_public(s.info);
    out->notes = s.notes = info_piece(s.info, sizeof *s.notes);
    if (search_begin(&s, mailbox, filter, MR_ONLY_SCHEDULED) == MR_OK) {
        s.what.bytes = payload_bytes;
        if (walk(&s, mailbox, &(mr_removed){0}) == MR_OK && !s.kept->n_peeked)
            note_nothing_found(&s, mailbox);
    }
    out->more = has_enough(&s);
    out->count = out->more ? count : s.kept->n_peeked;
    mr_match **matches = info_list(s.info, out->count, sizeof **matches);
    for (size_t i = 0; i < out->count; i++) {
        matches[i]->mailbox = s.mailboxes[i];
        match_read(s.info, s.kept->peeked[i], matches[i]);
    }
    out->matches = (const mr_match *const *)matches;
    *list = search_end(&s, error);
    return s.error.code;
}

int mr_mailbox_remove(mr_client *c, const char *mailbox, const mr_filter *filter, int64_t timeout_ms,
                      const mr_removed **removed, mr_error *error) {
    if (argument_check(removed, "removed", error) != MR_OK)
        return MR_EINVALID;
    struct search s = {{c, timeout_ms}, .info = info_new(NULL, sizeof **removed)};
    mr_removed *out = s.removed = info_public(s.info);
    out->notes = s.notes = info_piece(s.info, sizeof *s.notes);
    if (search_begin(&s, mailbox, filter, MR_ONLY_SCHEDULED | MR_DRY_RUN) == MR_OK) {
        if (s.filter.id && s.filter.flags == MR_ONLY_SCHEDULED) /* the leaders have an index for this case */
            walk_pages(&s, MR__REQUEST__WHAT_MAILBOX_CANCEL, NULL, &out->scheduled);
        else
            walk(&s, mailbox, out);
    }
    out->uncertain &= !(s.filter.flags & MR_DRY_RUN);
    if (out->dying)
        NOTE(s.info, s.notes, "%" PRIu64 " of them had already failed, and will still arrive as dead letters",
             out->dying);
    if (out->uncertain)
        note_add(s.info, s.notes, "all matches are removed, but a failover may have made the counts too low");
    else if (!out->scheduled && !out->stored && !out->aside && !out->running)
        note_what_counts(&s);
    *removed = search_end(&s, error);
    return s.error.code;
}

int mr_mailbox_cancel(mr_client *c, const char *mailbox, const char *id, int64_t timeout_ms,
                      uint64_t *cancelled, mr_error *error) {
    const mr_filter filter = {sizeof filter, id, .flags = MR_ONLY_SCHEDULED};
    const mr_removed *removed = NULL;
    int code = argument_check(id, "id", error);
    if (code == MR_OK)
        code = mr_mailbox_remove(c, mailbox, &filter, timeout_ms, &removed, error);
    if (removed && removed->uncertain && !removed->scheduled)
        code = error_set(error, MR_EUNKNOWN,
                         "no such job is scheduled now, but a failover has hidden whether this "
                         "call has cancelled one");
    if (cancelled)
        *cancelled = removed ? removed->scheduled : 0;
    mr_info_free(removed);
    return code;
}
