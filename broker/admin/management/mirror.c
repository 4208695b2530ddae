// SPDX-License-Identifier: Apache-2.0
#include "admin/management/mirror.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "admin/budget/budget.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin.h"

struct mirror {
    pthread_mutex_t lock; /* held from mirror_get to mirror_release */
    const mr_client_options *options;
    bool stays_home;
    mr_client *client;
    struct mailbox_status **mailboxes; /* by name; each is one allocation */
    size_t count, capacity;
    struct status_list list; /* `complete`: the next reply may have only the changes */
};

/* ---- copying a mailbox ---- */

/* Without `start`, a copy only measures its size. */
struct block {
    char *start;
    size_t size;
};

static void *put(struct block *b, const void *data, size_t size) {
    void *at = b->start && size ? memcpy(b->start + b->size, data, size) : NULL;
    b->size += (size + sizeof(uint64_t) - 1) / sizeof(uint64_t) * sizeof(uint64_t);
    return at;
}

static const char *put_text(struct block *b, const char *text) {
    return *text ? put(b, text, strlen(text) + 1) : "";
}

static const struct subscription_status *put_subscription(struct block *b, struct subscription_status s) {
    s.name = put_text(b, s.name);
    s.wait = put_text(b, s.wait);
    s.reason = put_text(b, s.reason);
    s.dying_reason = put_text(b, s.dying_reason);
    s.active = put_text(b, s.active);
    s.listed_consumers = 0;
    s.consumer_list = NULL;
    s.verdict = NULL;
    return put(b, &s, sizeof s);
}

static struct mailbox_status *put_mailbox(struct block *b, const struct mailbox_status *in) {
    struct mailbox_status unused, *out = put(b, in, sizeof *in);
    const struct subscription_status **subscriptions =
        put(b, in->subscriptions, in->subscriptions_count * sizeof(void *));
    const char **members = put(b, in->members, in->members_count * sizeof *members);
    for (size_t i = 0; i < in->subscriptions_count; i++) {
        const struct subscription_status *s = put_subscription(b, *in->subscriptions[i]);
        if (subscriptions)
            subscriptions[i] = s;
    }
    for (size_t i = 0; i < in->members_count; i++) {
        const char *node = put_text(b, in->members[i]);
        if (members)
            members[i] = node;
    }
    struct mailbox_status *m = out ? out : &unused;
    m->name = put_text(b, in->name);
    m->declared_name = put_text(b, in->declared_name);
    m->leader = put_text(b, in->leader);
    m->state = put_text(b, in->state);
    m->reason = put_text(b, in->reason);
    m->subscriptions = subscriptions;
    m->members = members;
    m->verdict = NULL;
    return out;
}

static struct mailbox_status *mailbox_copy(const struct mailbox_status *in) {
    struct block measured = {0};
    put_mailbox(&measured, in);
    return put_mailbox(&(struct block){xmalloc(measured.size)}, in);
}

/* ---- following the changes ---- */

/* status NULL: removes the mailbox. */
static void set_mailbox(struct mirror *m, const char *name, const struct mailbox_status *status) {
    size_t at = LOWER_BOUND(i, 0, m->count, strcmp(m->mailboxes[i]->name, name) < 0);
    size_t old = at < m->count && strcmp(m->mailboxes[at]->name, name) == 0, new = status != NULL;
    xgrow(&m->mailboxes, &m->capacity, m->count + 1, sizeof(void *));
    if (old)
        free(m->mailboxes[at]);
    if (old != new)
        memmove(m->mailboxes + at + new, m->mailboxes + at + old, (m->count - at - old) * sizeof(void *));
    if (new)
        m->mailboxes[at] = mailbox_copy(status);
    m->count = m->count + new - old;
}

static void clear(struct mirror *m) {
    while (m->count)
        free(m->mailboxes[--m->count]);
    m->list.complete = false;
}

static int update(struct mirror *m, int64_t timeout_ms, mr_error *error) {
    struct proxy_stats news;
    struct proxy_stats_query query = {.only_changes = m->list.complete, .error = error};
    int code = proxy_stats_watch(m->client, &query, timeout_ms, &news);
    if (!news.only_changes)
        clear(m);
    if (code != MR_OK)
        return code;
    for (size_t i = 0; i < news.stats->count; i++)
        set_mailbox(m, news.stats->mailboxes[i]->name, news.stats->mailboxes[i]);
    for (size_t i = 0; i < news.deleted_count; i++)
        set_mailbox(m, news.deleted[i], NULL);
    m->list = (struct status_list){m->count, (const void *)m->mailboxes, news.stats->complete};
    mr_info_free(news.stats);
    return MR_OK;
}

static bool has_client(struct mirror *m) {
    if (!m->client && mr_client_open(m->options, &m->client, NULL) == MR_OK && m->stays_home)
        proxy_stay_home(m->client);
    return m->client;
}

struct mirror *mirror_new(const mr_client_options *options, bool stays_home) {
    struct mirror *m = xmalloc(sizeof *m);
    *m = (struct mirror){.options = options, .stays_home = stays_home};
    pthread_mutex_init(&m->lock, NULL);
    return m;
}

int mirror_get(struct mirror *m, mr_client *client, int64_t timeout_ms, const struct status_list **stats,
               mr_error *error) {
    if (pthread_mutex_trylock(&m->lock) != 0)
        return internal_status(client, timeout_ms, stats, error);
    if (list_budget_is_tight() || !has_client(m)) {
        clear(m);
        pthread_mutex_unlock(&m->lock);
        return internal_status(client, timeout_ms, stats, error);
    }
    int code = update(m, timeout_ms, error);
    *stats = code == MR_OK ? &m->list : NULL;
    if (code != MR_OK)
        pthread_mutex_unlock(&m->lock);
    return code;
}

void mirror_release(struct mirror *m, const struct status_list *stats) {
    if (stats == &m->list)
        pthread_mutex_unlock(&m->lock);
    else
        mr_info_free(stats);
}
