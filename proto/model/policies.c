// SPDX-License-Identifier: Apache-2.0
#include "model/policies.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"

enum {
    FIELDS_LAST = SETTINGS_EXPIRES,
    FIELDS_ALL = 2 * FIELDS_LAST - 1,
    FIELDS_LENGTH = SETTINGS_MAX_MESSAGES | SETTINGS_MAX_BYTES,
    FIELDS_LIMIT = FIELDS_LENGTH | SETTINGS_TTL | SETTINGS_MAX_DELIVERIES | SETTINGS_EXPIRES,
    FIELDS_TARGET = SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE
};

/* ---- one policy ---- */

enum err policy_check(const struct policy *p, struct err_detail *detail) {
    struct mailbox_settings s;
    settings_default(&s);
    settings_merge(&s, &p->settings, p->fields);
    if (!p->name[0])
        return err_set(detail, ERR_INVALID, "a policy needs a name");
    if (p->fields & ~(uint32_t)FIELDS_ALL || p->flags & ~(uint32_t)POLICY_FLAGS)
        return err_set(detail, ERR_INVALID, "the policy has an unknown setting or flag");
    if (p->flags & POLICY_ONLY_CLASSIC && p->flags & POLICY_ONLY_QUORUM)
        return err_set(detail, ERR_INVALID, "a policy cannot be for only classic and only quorum queues");
    return settings_check(&s, detail);
}

void policy_encode(const struct policy *p, struct encoder *e) {
    encode_string(e, p->name);
    encode_string(e, p->vhost);
    encode_string(e, p->pattern);
    encode_u64(e, (uint64_t)p->priority);
    encode_varint(e, p->flags);
    encode_varint(e, p->fields);
    settings_encode(&p->settings, e);
}

bool policy_decode(struct decoder *d, struct policy *out) {
    decode_string(d, out->name, sizeof out->name);
    decode_string(d, out->vhost, sizeof out->vhost);
    decode_string(d, out->pattern, sizeof out->pattern);
    out->priority = (int64_t)decode_u64(d);
    out->flags = (uint32_t)decode_varint(d);
    out->fields = (uint32_t)decode_varint(d);
    route_prefix(out->vhost, out->prefix);
    return settings_decode(d, &out->settings);
}

static bool is_in_host(const struct policy *p, const char *mailbox) {
    size_t size = route_prefix_size(mailbox);
    return strncmp(p->prefix, mailbox, size) == 0 && !p->prefix[size];
}

/* The mailboxes of direct reply-to are no queues to their users. */
bool policy_aims_at(const struct policy *p, const char *mailbox, const struct mailbox_settings *s) {
    static const char replies[] = "amq.gen.reply-to.";
    return is_in_host(p, mailbox) && !(p->flags & (s->quorum ? POLICY_ONLY_CLASSIC : POLICY_ONLY_QUORUM)) &&
           strncmp(mailbox + strlen(p->prefix), replies, strlen(replies)) != 0;
}

/* ---- the table ---- */

const struct policy *policies_find(const struct policies *all, const char *mailbox, enum policy_layer layer,
                                   const char *name) {
    for (size_t i = 0; name[0] && i < all->count; i++) {
        const struct policy *p = &all->items[i];
        if (policy_layer(p) == layer && strcmp(p->name, name) == 0 && is_in_host(p, mailbox))
            return p;
    }
    return NULL;
}

static bool has_room(const struct policies *all, const struct policy *p, const struct policy *old) {
    struct encoder e = {0};
    policy_encode(p, &e);
    for (size_t i = 0; i < all->count; i++)
        if (&all->items[i] != old)
            policy_encode(&all->items[i], &e);
    bool fits = e.size <= POLICIES_BYTES_MAX && (old || all->count < POLICIES_MAX);
    encoder_free(&e);
    return fits;
}

enum err policies_put(struct policies *all, const struct policy *p, struct err_detail *detail) {
    const struct policy *old = policies_find(all, p->prefix, policy_layer(p), p->name);
    size_t at = old ? (size_t)(old - all->items) : all->count;
    if (policy_check(p, detail) != ERR_OK)
        return ERR_INVALID;
    if (!has_room(all, p, old))
        return err_set(detail, ERR_FULL, "too many policies: a cluster has at most %d, of %d KiB in total",
                       POLICIES_MAX, POLICIES_BYTES_MAX >> 10);
    if (!old)
        xgrow(&all->items, &all->capacity, ++all->count, sizeof *all->items);
    all->items[at] = *p;
    return ERR_OK;
}

enum err policies_remove(struct policies *all, const struct policy *p, struct err_detail *detail) {
    const struct policy *old = policies_find(all, p->prefix, policy_layer(p), p->name);
    if (!old)
        return err_set(detail, ERR_NOT_FOUND, "%spolicy '%.100s' does not exist in virtual host '%.80s'",
                       p->flags & POLICY_OPERATOR ? "operator " : "", p->name, p->vhost);
    size_t at = (size_t)(old - all->items);
    memmove(all->items + at, old + 1, (--all->count - at) * sizeof *old);
    return ERR_OK;
}

void policies_encode(const struct policies *all, struct encoder *e) {
    encode_varint(e, all->count);
    for (size_t i = 0; i < all->count; i++)
        policy_encode(&all->items[i], e);
}

bool policies_decode(struct decoder *d, struct policies *out) {
    uint64_t count = decode_varint(d);
    for (; count && count <= POLICIES_MAX; count--) {
        xgrow(&out->items, &out->capacity, out->count + 1, sizeof *out->items);
        if (!policy_decode(d, &out->items[out->count++]))
            return false;
    }
    return !count && !d->failed;
}

void policies_free(struct policies *all) {
    free(all->items);
    *all = (struct policies){0};
}

/* ---- the effect on a mailbox ---- */

static bool is_default(const struct mailbox_settings *s, uint32_t fields) {
    SETTINGS_FOREACH(row) {
        if (row->update & fields &&
            (setting_is_text(row) ? setting_is_on(row, s) : setting_get(s, row->place) != row->initial))
            return false;
    }
    return true;
}

/* field: of one number, where 0 means no limit. */
static bool is_lower(const struct mailbox_settings *a, const struct mailbox_settings *b, uint32_t field) {
    const struct setting *row = settings_table;
    while (row->update != field)
        row++;
    uint64_t x = setting_get(a, row->place), y = setting_get(b, row->place);
    return x && (!y || x < y);
}

static bool has_length_limit(const struct mailbox_settings *s) {
    return s->max_messages || s->max_bytes || s->limit_zero;
}

/* s: the settings so far. */
static bool policy_wins(const struct mailbox_settings *policy, uint32_t field, const char *mailbox,
                        const struct declaration *d, const struct mailbox_settings *s) {
    uint32_t decided = d->policies[POLICY_ORDINARY].fields | d->policies[POLICY_OF_OPERATOR].fields;
    bool open = !((d->chosen | decided) & field);
    if ((field & FIELDS_LENGTH && s->limit_zero && is_default(s, FIELDS_LENGTH)) ||
        (field == SETTINGS_TTL && s->ttl_zero))
        return false; /* nothing is lower */
    if (field & FIELDS_LIMIT)
        return is_lower(policy, s, field);
    if (field == SETTINGS_ACK_TIMEOUT)
        return is_lower(policy, s, field) ||
               (open && !strstr(d->arguments, "\"x-consumer-timeout\":") &&
                s->ack_timeout == (s->limit_ready ? QUEUE_ACK_TIMEOUT_US : ACK_TIMEOUT_DEFAULT_US));
    if (field & FIELDS_TARGET)
        return !is_default(policy, field) && is_default(s, FIELDS_TARGET) &&
               strcmp(policy->dead_letter, mailbox) != 0;
    /* With the default exchange, a key of its own would let the mailbox's user publish to any queue. */
    if (field == SETTINGS_DEAD_LETTER_KEY)
        return s->dead_letter_exchange[0] &&
               (!s->dead_letter_key[0] ||
                (decided & SETTINGS_DEAD_LETTER_EXCHANGE && route_is_default(s->dead_letter_exchange)));
    return field != SETTINGS_OVERFLOW && !(decided & field) && is_default(s, field) &&
           (field != SETTINGS_REPLICAS || open);
}

/* False: the mailbox has not chosen, and *out is its default. A queue without a limit has the setting
 * `reject` whatever it has declared, so only its arguments can tell. */
static bool own_overflow(const struct declaration *d, enum overflow *out) {
    static const char key[] = "\"x-overflow\":\"";
    const char *argument = strstr(d->arguments, key);
    *out = d->own.overflow;
    if (d->chosen & SETTINGS_OVERFLOW)
        return true;
    if (!d->own.limit_ready)
        return *out != OVERFLOW_REJECT;
    if (!has_length_limit(&d->own))
        *out = argument && strncmp(argument + strlen(key), "reject", strlen("reject")) == 0
                   ? OVERFLOW_REJECT
                   : OVERFLOW_DROP_OLDEST;
    return argument || *out == OVERFLOW_REJECT;
}

static void settle_overflow(const struct policy *const policies[POLICY_LAYERS], struct declaration *d,
                            struct mailbox_settings *s) {
    enum overflow own;
    bool chosen = own_overflow(d, &own);
    for (int i = POLICY_LAYERS; i-- > 0 && (!chosen || s->quorum);) {
        if (policies[i] && policies[i]->fields & SETTINGS_OVERFLOW) {
            s->overflow = policies[i]->settings.overflow;
            d->policies[i].fields |= SETTINGS_OVERFLOW;
            return;
        }
    }
    if (has_length_limit(s))
        s->overflow = own;
}

void policies_settle(const struct policy *const policies[POLICY_LAYERS], const char *mailbox,
                     struct declaration *d, struct mailbox_settings *out) {
    struct err_detail unused;
    *out = d->own;
    memset(d->policies, 0, sizeof d->policies);
    for (int i = 0; i < POLICY_LAYERS; i++) {
        const struct policy *p = policies[i];
        if (!p)
            continue;
        strcpy(d->policies[i].name, p->name);
        for (uint32_t field = 1; field <= FIELDS_LAST; field *= 2) {
            if (!(p->fields & field) || !policy_wins(&p->settings, field, mailbox, d, out))
                continue;
            struct mailbox_settings next = *out;
            settings_merge(&next, &p->settings, field);
            if (settings_check(&next, &unused) != ERR_OK)
                continue;
            *out = next;
            d->policies[POLICY_ORDINARY].fields &= ~field;
            d->policies[i].fields |= field;
        }
    }
    settle_overflow(policies, d, out);
}
