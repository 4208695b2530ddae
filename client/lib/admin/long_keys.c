// SPDX-License-Identifier: Apache-2.0
#include "client/lib/admin/long_keys.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/minmax.h"
#include "client/lib/admin/admin_private.h"

enum { PEEK_MS = 1000, LABEL_KEY_BYTES = 80 };

static bool goes_before(const struct long_key *a, const struct long_key *b, enum key_ranking ranking) {
    return ranking == KEYS_STALLED ? a->stalled_since_us < b->stalled_since_us : a->waiting > b->waiting;
}

static void rank(struct long_keys *all, const char *subscription, const Mr__KeyLine *in,
                 enum key_ranking by) {
    const struct long_key key = {subscription, in->partition,     in->under_way, in->offset,
                                 in->waiting,  in->stalled_since, in->may_read};
    size_t at = all->count;
    all->count = MIN(at + 1, (size_t)SHOWN_KEYS_MAX);
    for (; at && goes_before(&key, &all->keys[at - 1], by); at--)
        if (at < SHOWN_KEYS_MAX)
            all->keys[at] = all->keys[at - 1];
    if (at < SHOWN_KEYS_MAX)
        all->keys[at] = key;
}

/* False: the leader has not replied in time. */
static bool read_text(mr_client *client, const char *mailbox, struct long_key *key) {
    const struct proxy_place at = {.partition = key->partition, .offset = key->offset};
    const mr_peeked_list *list = NULL;
    int code = peek_from(client, mailbox, key->subscription, false, at, 1, 0, NULL, PEEK_MS, &list, NULL);
    const mr_peeked *m = code == MR_OK && list->count ? list->messages[0] : NULL;
    key->has_text = m && m->partition == at.partition && m->offset == at.offset;
    size_t used = 0;
    for (size_t i = 0; key->has_text && i < m->key_size && used < sizeof key->text; i++) {
        char c = ((const char *)m->key)[i];
        used += (size_t)snprintf(key->text + used, sizeof key->text - used, c ? "%c" : "\\x%02x", c);
    }
    mr_info_free(list);
    return code != MR_ETIMEOUT;
}

void long_keys_find(mr_client *client, const mr_mailbox_info *mailbox, enum key_ranking ranking,
                    struct long_keys *out) {
    const Mr__MailboxShow *reply = info_response(mailbox)->mailbox_show;
    out->count = 0;
    for (size_t p = 0; p < reply->n_partitions; p++) {
        for (size_t i = 0; i < reply->partitions[p]->n_subscriptions; i++) {
            const Mr__SubscriptionShow *s = reply->partitions[p]->subscriptions[i];
            if (ranking == KEYS_STALLED && s->stalled_key)
                rank(out, s->name, s->stalled_key, ranking);
            for (size_t k = 0; ranking == KEYS_LONGEST && k < s->n_longest_keys; k++)
                rank(out, s->name, s->longest_keys[k], ranking);
        }
    }
    for (size_t i = 0; i < out->count; i++)
        if (out->keys[i].may_read && !read_text(client, mailbox->name, &out->keys[i]))
            return;
}

const char *long_key_label(const struct long_key *key, char out[KEY_LABEL_BYTES]) {
    if (!key->has_text)
        snprintf(out, KEY_LABEL_BYTES, "the key of message %u/%" PRIu64, key->partition, key->offset);
    else
        snprintf(out, KEY_LABEL_BYTES, key->text[0] ? "key '%.*s'" : "no key", LABEL_KEY_BYTES, key->text);
    return out;
}
