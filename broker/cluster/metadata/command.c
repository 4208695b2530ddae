// SPDX-License-Identifier: Apache-2.0
#include "cluster/metadata/command.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata/past.h"

enum { TYPE_WITH_ID = 0x80 }; /* in the first byte: the id follows it */
enum { SHARDS_WITH_SITE = 0x80 }; /* in the number of shards: the name of the site follows it */
enum { PLACING_STANDBY = 0x7f };  /* instead of the size of a set: the copy follows, then the set */
enum { CREATE_REPLACES = 0xff };  /* instead of the format of the settings: a name follows, then those */
enum { CREATE_OWNER_RUN = 0xfe }; /* the same for a struct owner_run */
enum { CREATE_NAMES = 0xfd };     /* the same for the named rows */
enum {
    RECORD_ACTIVATING = 1,
    RECORD_WAIT_LEASE = 2,
    RECORD_STANDBY = 4,
    RECORD_PROMOTED = 8,
    RECORD_FLAGS = 15
};

/* ---- parts ---- */

static void set_encode(const struct replica_set *s, struct encoder *e) {
    encode_varint(e, s->count);
    for (uint32_t i = 0; i < s->count; i++)
        encode_u64(e, s->members[i]);
}

static bool set_decode(struct decoder *d, struct replica_set *out) {
    memset(out, 0, sizeof *out);
    uint64_t count = decode_varint(d);
    if (count > REPLICA_SET_MAX)
        return false;
    out->count = (uint32_t)count;
    for (uint32_t i = 0; i < out->count; i++)
        out->members[i] = decode_u64(d);
    return !d->failed;
}

void node_info_encode(const struct node_info *n, struct encoder *e) {
    encode_string(e, n->name);
    encode_string(e, n->zone);
    encode_string(e, n->cluster_address);
    encode_string(e, n->client_address);
    encode_string(e, n->admin_address);
    encode_u64(e, n->controller);
    encode_varint(e, n->starts);
    encode_varint(e, n->shards_count | (n->site[0] ? SHARDS_WITH_SITE : 0));
    if (n->site[0])
        encode_string(e, n->site);
    for (uint32_t i = 0; i < n->shards_count; i++)
        encode_u64(e, n->shards[i]);
}

bool node_info_decode(struct decoder *d, struct node_info *out) {
    memset(out, 0, sizeof *out);
    decode_string(d, out->name, sizeof out->name);
    decode_string(d, out->zone, sizeof out->zone);
    decode_string(d, out->cluster_address, sizeof out->cluster_address);
    decode_string(d, out->client_address, sizeof out->client_address);
    decode_string(d, out->admin_address, sizeof out->admin_address);
    out->controller = decode_u64(d);
    out->starts = decode_varint(d);
    uint64_t count = decode_varint(d);
    if (count & SHARDS_WITH_SITE)
        decode_string(d, out->site, sizeof out->site);
    count &= ~(uint64_t)SHARDS_WITH_SITE;
    if (count > NODE_SHARDS_MAX)
        return false;
    out->shards_count = (uint32_t)count;
    for (uint32_t i = 0; i < out->shards_count; i++)
        out->shards[i] = decode_u64(d);
    return !d->failed;
}

void replica_record_encode(const struct replica_record *r, struct encoder *e) {
    encode_varint(e, r->version);
    encode_varint(e, r->epoch);
    encode_u64(e, r->leader);
    encode_u8(e, (r->activating ? RECORD_ACTIVATING : 0) | (r->wait_lease ? RECORD_WAIT_LEASE : 0) |
                     (r->standby ? RECORD_STANDBY : 0) | (r->promoted_epoch ? RECORD_PROMOTED : 0));
    set_encode(&r->current, e);
    set_encode(&r->previous, e);
    set_encode(&r->learners, e);
    encode_varint(e, r->last_epoch);
    encode_varint(e, r->last_index);
    if (r->standby) {
        encode_u64(e, r->standby);
        encode_varint(e, r->standby_since);
    }
    if (r->promoted_epoch) {
        encode_varint(e, r->promoted_epoch);
        encode_varint(e, r->generation);
    }
}

bool replica_record_decode(struct decoder *d, struct replica_record *out) {
    memset(out, 0, sizeof *out);
    out->version = decode_varint(d);
    out->epoch = decode_varint(d);
    out->leader = decode_u64(d);
    uint8_t flags = decode_u8(d);
    out->activating = flags & RECORD_ACTIVATING;
    out->wait_lease = flags & RECORD_WAIT_LEASE;
    if (flags > RECORD_FLAGS || !set_decode(d, &out->current) || !set_decode(d, &out->previous) ||
        !set_decode(d, &out->learners))
        return false;
    out->last_epoch = decode_varint(d);
    out->last_index = decode_varint(d);
    if (flags & RECORD_STANDBY) {
        out->standby = decode_u64(d);
        out->standby_since = decode_varint(d);
    }
    if (flags & RECORD_PROMOTED) {
        out->promoted_epoch = decode_varint(d);
        out->generation = (uint32_t)decode_varint(d);
    }
    return !d->failed;
}

/* The length of an array, checked against the remaining bytes. */
static bool count_decode(struct decoder *d, size_t each_min, uint32_t max, uint32_t *out) {
    uint64_t count = decode_varint(d);
    if (d->failed || count > max || count * each_min > decoder_left(d))
        return false;
    *out = (uint32_t)count;
    return true;
}

static void choice_encode(const struct policy_choice *choice, struct encoder *e) {
    for (int i = 0; i < POLICY_LAYERS; i++)
        encode_varint(e, choice->numbers[i]);
}

static void choice_decode(struct decoder *d, struct policy_choice *out) {
    for (int i = 0; i < POLICY_LAYERS; i++)
        out->numbers[i] = (uint32_t)decode_varint(d);
}

/* ---- encode and decode, by command ---- */

static void encode_form(const struct command *c, struct encoder *e) {
    encode_string(e, c->form.cluster);
    encode_u64(e, c->form.cluster_id);
    encode_varint(e, c->form.count);
    for (uint32_t i = 0; i < c->form.count; i++)
        node_info_encode(&c->form.nodes[i], e);
    if (c->form.level > LEVEL_FIRST) /* the first release level does not read more */
        encode_varint(e, c->form.level);
}

static bool decode_form(struct decoder *d, struct command *c) {
    decode_string(d, c->form.cluster, sizeof c->form.cluster);
    c->form.cluster_id = decode_u64(d);
    uint32_t count;
    if (!count_decode(d, 8, CLUSTER_NODES_MAX, &count))
        return false;
    c->form.nodes = xcalloc(count + 1, sizeof *c->form.nodes);
    for (; c->form.count < count; c->form.count++) {
        if (!node_info_decode(d, &c->form.nodes[c->form.count]))
            return false;
    }
    c->form.level = decoder_left(d) ? (uint32_t)decode_varint(d) : LEVEL_FIRST;
    return true;
}

static void encode_node_set(const struct command *c, struct encoder *e) {
    node_info_encode(&c->node, e);
}

static bool decode_node_set(struct decoder *d, struct command *c) {
    return node_info_decode(d, &c->node);
}

static void encode_node_state(const struct command *c, struct encoder *e) {
    encode_string(e, c->node_state.name);
    encode_u8(e, (uint8_t)c->node_state.state);
}

static bool decode_node_state(struct decoder *d, struct command *c) {
    decode_string(d, c->node_state.name, sizeof c->node_state.name);
    uint8_t state = decode_u8(d);
    c->node_state.state = state;
    return state <= NODE_LEAVING;
}

void owner_run_encode(struct owner_run owner, struct encoder *e) {
    encode_varint(e, owner.node);
    if (owner.node)
        encode_u64(e, owner.run);
}

struct owner_run owner_run_decode(struct decoder *d) {
    struct owner_run owner = {.node = (uint32_t)decode_varint(d)};
    if (owner.node)
        owner.run = decode_u64(d);
    return owner;
}

static void encode_mailbox_create(const struct command *c, struct encoder *e) {
    encode_string(e, c->mailbox_create.name);
    if (c->mailbox_create.replaces[0]) {
        encode_u8(e, CREATE_REPLACES);
        encode_string(e, c->mailbox_create.replaces);
    }
    if (c->mailbox_create.owner_run.node) {
        encode_u8(e, CREATE_OWNER_RUN);
        owner_run_encode(c->mailbox_create.owner_run, e);
    }
    if (c->mailbox_create.has_names) {
        encoder_needs(e, STORED_NAMED_SETTINGS);
        encode_u8(e, CREATE_NAMES);
        encode_varint(e, c->mailbox_create.named);
    }
    settings_encode(&c->mailbox_create.settings, e);
    encode_varint(e, c->mailbox_create.count);
    for (uint32_t i = 0; i < c->mailbox_create.count; i++) {
        if (c->mailbox_create.placing[i].standby) {
            encode_u8(e, PLACING_STANDBY);
            encode_u64(e, c->mailbox_create.placing[i].standby);
        }
        set_encode(&c->mailbox_create.placing[i].set, e);
        encode_u64(e, c->mailbox_create.placing[i].leader);
    }
    bool has_declaration = c->mailbox_create.text[0] || c->mailbox_create.typed || c->policies_version;
    if (!has_declaration)
        return;
    encode_string(e, c->mailbox_create.text);
    encode_varint(e, c->policies_version);
    choice_encode(&c->choice, e);
    if (c->mailbox_create.typed)
        encode_bytes(e, c->mailbox_create.arguments.data, c->mailbox_create.arguments.size);
}

static bool decode_mailbox_create(struct decoder *d, struct command *c) {
    decode_string(d, c->mailbox_create.name, sizeof c->mailbox_create.name);
    struct decoder marked = *d;
    if (decode_u8(&marked) == CREATE_REPLACES) {
        *d = marked;
        decode_string(d, c->mailbox_create.replaces, sizeof c->mailbox_create.replaces);
        if (!c->mailbox_create.replaces[0])
            return false;
    }
    marked = *d;
    if (decode_u8(&marked) == CREATE_OWNER_RUN) {
        *d = marked;
        c->mailbox_create.owner_run = owner_run_decode(d);
        if (!c->mailbox_create.owner_run.node)
            return false;
    }
    marked = *d;
    c->mailbox_create.has_names = decode_u8(&marked) == CREATE_NAMES;
    if (c->mailbox_create.has_names) {
        *d = marked;
        c->mailbox_create.named = decode_varint(d);
    }
    if (!settings_decode(d, &c->mailbox_create.settings) ||
        !count_decode(d, 9, MAILBOX_PARTITIONS_MAX, &c->mailbox_create.count))
        return false;
    c->mailbox_create.placing = xcalloc(c->mailbox_create.count + 1, sizeof *c->mailbox_create.placing);
    for (uint32_t i = 0; i < c->mailbox_create.count; i++) {
        struct decoder ahead = *d;
        if (decode_u8(&ahead) == PLACING_STANDBY) {
            *d = ahead;
            c->mailbox_create.placing[i].standby = decode_u64(d);
        }
        if (!set_decode(d, &c->mailbox_create.placing[i].set))
            return false;
        c->mailbox_create.placing[i].leader = decode_u64(d);
    }
    if (!decoder_left(d))
        return true;
    decode_string(d, c->mailbox_create.text, sizeof c->mailbox_create.text);
    c->policies_version = decode_varint(d);
    choice_decode(d, &c->choice);
    c->mailbox_create.typed = decoder_left(d) > 0;
    if (c->mailbox_create.typed)
        c->mailbox_create.arguments = arguments_decode(d);
    return true;
}

static void encode_mailbox_update(const struct command *c, struct encoder *e) {
    encode_string(e, c->mailbox_update.name);
    encoder_needs(e, settings_fields_level(c->mailbox_update.fields));
    encode_varint(e, c->mailbox_update.fields);
    settings_encode(&c->mailbox_update.settings, e);
    if (c->mailbox_update.has_names) {
        encoder_needs(e, STORED_NAMED_SETTINGS);
        encode_varint(e, c->mailbox_update.cleared);
    }
}

static bool decode_mailbox_update(struct decoder *d, struct command *c) {
    decode_string(d, c->mailbox_update.name, sizeof c->mailbox_update.name);
    c->mailbox_update.fields = (uint32_t)decode_varint(d);
    if (!settings_decode(d, &c->mailbox_update.settings))
        return false;
    c->mailbox_update.has_names = decoder_left(d) > 0;
    if (c->mailbox_update.has_names)
        c->mailbox_update.cleared = (uint32_t)decode_varint(d);
    return true;
}

static void encode_policy(const struct command *c, struct encoder *e) {
    encode_u8(e, c->policy.removed);
    policy_encode(&c->policy.item, e);
}

static bool decode_policy(struct decoder *d, struct command *c) {
    c->policy.removed = decode_u8(d) != 0;
    return policy_decode(d, &c->policy.item);
}

static void encode_matched(const struct command *c, struct encoder *e) {
    encode_varint(e, c->matched.version);
    encode_varint(e, c->matched.first);
    encode_varint(e, c->matched.next);
    encode_varint(e, c->matched.count);
    for (uint32_t i = 0; i < c->matched.count; i++) {
        encode_varint(e, c->matched.items[i].mailbox);
        choice_encode(&c->matched.items[i].choice, e);
        if (!c->matched.items[i].mailbox)
            encode_string(e, c->matched.items[i].exchange);
    }
    if (c->matched.by_host) {
        encode_string(e, c->matched.prefix);
        encode_string(e, c->matched.first_exchange);
        encode_string(e, c->matched.next_exchange);
    }
}

static bool decode_matched(struct decoder *d, struct command *c) {
    c->matched.version = decode_varint(d);
    c->matched.first = decode_varint(d);
    c->matched.next = decode_varint(d);
    if (!count_decode(d, 1 + POLICY_LAYERS, COMMAND_MATCHES_MAX, &c->matched.count))
        return false;
    c->matched.items = xcalloc(c->matched.count + 1, sizeof *c->matched.items);
    for (uint32_t i = 0; i < c->matched.count; i++) {
        c->matched.items[i].mailbox = decode_varint(d);
        choice_decode(d, &c->matched.items[i].choice);
        if (!c->matched.items[i].mailbox)
            decode_string(d, c->matched.items[i].exchange, sizeof c->matched.items[i].exchange);
    }
    c->matched.by_host = decoder_left(d) > 0;
    if (c->matched.by_host) {
        decode_string(d, c->matched.prefix, sizeof c->matched.prefix);
        decode_string(d, c->matched.first_exchange, sizeof c->matched.first_exchange);
        decode_string(d, c->matched.next_exchange, sizeof c->matched.next_exchange);
    }
    return true;
}

static void encode_mailbox_name(const struct command *c, struct encoder *e) {
    encode_string(e, c->mailbox.name);
}

static bool decode_mailbox_name(struct decoder *d, struct command *c) {
    decode_string(d, c->mailbox.name, sizeof c->mailbox.name);
    return true;
}

static void encode_subscription(const struct command *c, struct encoder *e) {
    encode_string(e, c->subscription.mailbox);
    encode_string(e, c->subscription.name);
    encode_varint(e, c->subscription.from);
    encode_varint(e, c->subscription.value);
}

static bool decode_subscription(struct decoder *d, struct command *c) {
    decode_string(d, c->subscription.mailbox, sizeof c->subscription.mailbox);
    decode_string(d, c->subscription.name, sizeof c->subscription.name);
    c->subscription.from = (uint32_t)decode_varint(d);
    c->subscription.value = decode_varint(d);
    return true;
}

static void encode_records(const struct command *c, struct encoder *e) {
    encode_varint(e, c->records.count);
    for (uint32_t i = 0; i < c->records.count; i++) {
        const struct record_change *r = &c->records.changes[i];
        encode_varint(e, r->partition);
        encode_varint(e, r->base_version);
        encode_u8(e, r->lossy);
        replica_record_encode(&r->record, e);
    }
}

static bool decode_records(struct decoder *d, struct command *c) {
    if (!count_decode(d, 16, COMMAND_RECORDS_MAX, &c->records.count))
        return false;
    c->records.changes = xcalloc(c->records.count + 1, sizeof *c->records.changes);
    for (uint32_t i = 0; i < c->records.count; i++) {
        struct record_change *r = &c->records.changes[i];
        r->partition = decode_varint(d);
        r->base_version = decode_varint(d);
        r->lossy = decode_u8(d) != 0;
        if (!replica_record_decode(d, &r->record))
            return false;
    }
    return true;
}

static void encode_partition(const struct command *c, struct encoder *e) {
    encode_varint(e, c->partition.partition);
    encode_varint(e, c->partition.base_version);
    encode_varint(e, c->partition.epoch);
    set_encode(&c->partition.learners, e);
}

static bool decode_partition(struct decoder *d, struct command *c) {
    c->partition.partition = decode_varint(d);
    c->partition.base_version = decode_varint(d);
    c->partition.epoch = decode_varint(d);
    return set_decode(d, &c->partition.learners);
}

static void encode_crashes(const struct command *c, struct encoder *e) {
    encode_varint(e, c->crashes.partition);
    encode_varint(e, c->crashes.number);
    encode_varint(e, c->crashes.crashes);
}

static bool decode_crashes(struct decoder *d, struct command *c) {
    c->crashes.partition = decode_varint(d);
    c->crashes.number = decode_varint(d);
    c->crashes.crashes = (uint32_t)decode_varint(d);
    return true;
}

static void encode_dropped(const struct command *c, struct encoder *e) {
    encode_varint(e, c->dropped.count);
    for (uint32_t i = 0; i < c->dropped.count; i++) {
        encode_varint(e, c->dropped.done[i].partition);
        encode_u64(e, c->dropped.done[i].member);
    }
}

static bool decode_dropped(struct decoder *d, struct command *c) {
    if (!count_decode(d, 9, COMMAND_RECORDS_MAX, &c->dropped.count))
        return false;
    c->dropped.done = xcalloc(c->dropped.count + 1, sizeof *c->dropped.done);
    for (uint32_t i = 0; i < c->dropped.count; i++) {
        c->dropped.done[i].partition = decode_varint(d);
        c->dropped.done[i].member = decode_u64(d);
    }
    return true;
}

static void encode_copies(const struct command *c, struct encoder *e) {
    encode_u8(e, c->copies.even);
    encode_varint(e, c->copies.count);
    for (uint32_t i = 0; i < c->copies.count; i++) {
        encode_varint(e, c->copies.items[i].partition);
        encode_u64(e, c->copies.items[i].from);
        encode_u64(e, c->copies.items[i].to);
    }
}

static bool decode_copies(struct decoder *d, struct command *c) {
    c->copies.even = decode_u8(d) != 0;
    if (!count_decode(d, 17, COMMAND_RECORDS_MAX, &c->copies.count))
        return false;
    c->copies.items = xcalloc(c->copies.count + 1, sizeof *c->copies.items);
    for (uint32_t i = 0; i < c->copies.count; i++) {
        c->copies.items[i].partition = decode_varint(d);
        c->copies.items[i].from = decode_u64(d);
        c->copies.items[i].to = decode_u64(d);
    }
    return true;
}

static void encode_site(const struct command *c, struct encoder *e) {
    encode_string(e, c->site.name);
    encode_string(e, c->site.former);
    encode_varint(e, c->site.operation);
}

static bool decode_site(struct decoder *d, struct command *c) {
    decode_string(d, c->site.name, sizeof c->site.name);
    decode_string(d, c->site.former, sizeof c->site.former);
    c->site.operation = decode_varint(d);
    return true;
}

static void encode_level(const struct command *c, struct encoder *e) {
    encode_varint(e, c->level);
}

static bool decode_level(struct decoder *d, struct command *c) {
    c->level = (uint32_t)decode_varint(d);
    return true;
}

static void encode_user(const struct command *c, struct encoder *e) {
    user_change_encode(&c->user, e);
}

static bool decode_user(struct decoder *d, struct command *c) {
    size_t size = decoder_left(d);
    return user_change_decode(decode_raw(d, size), size, &c->user);
}

enum { EXCHANGE_WITH_CHOICE = 0xff }; /* no encoded change begins with this byte */

static void encode_exchange(const struct command *c, struct encoder *e) {
    if (c->policies_version) {
        encode_u8(e, EXCHANGE_WITH_CHOICE);
        encode_varint(e, c->policies_version);
        choice_encode(&c->choice, e);
    }
    exchange_change_encode(&c->exchange, e);
}

static bool decode_exchange(struct decoder *d, struct command *c) {
    if (decoder_left(d) && d->data[d->position] == EXCHANGE_WITH_CHOICE) {
        decode_u8(d);
        c->policies_version = decode_varint(d);
        choice_decode(d, &c->choice);
    }
    bool valid = exchange_change_decode(d, &c->exchange);
    c->exchange.owned = as_declared_keep(&c->exchange.declared);
    return valid;
}

static void encode_lifetime(const struct command *c, struct encoder *e) {
    encode_varint(e, c->lifetime.mailbox);
    encode_varint(e, c->lifetime.epoch);
    encode_string(e, c->lifetime.name);
}

static bool decode_lifetime(struct decoder *d, struct command *c) {
    c->lifetime.mailbox = decode_varint(d);
    c->lifetime.epoch = decode_varint(d);
    decode_string(d, c->lifetime.name, sizeof c->lifetime.name);
    return true;
}

static void encode_lingering(const struct command *c, struct encoder *e) {
    encoder_needs(e, STORED_LINGERING);
    encode_lifetime(c, e);
    encode_varint(e, c->lifetime.lingering);
}

static bool decode_lingering(struct decoder *d, struct command *c) {
    decode_lifetime(d, c);
    c->lifetime.lingering = decode_varint(d);
    return true;
}

static void encode_balancing(const struct command *c, struct encoder *e) {
    encode_u8(e, c->paused);
}

static bool decode_balancing(struct decoder *d, struct command *c) {
    c->paused = decode_u8(d) != 0;
    return true;
}

static void encode_vhost(const struct command *c, struct encoder *e) {
    encode_varint(e, c->vhost.fields);
    vhost_encode(c->vhost.item, e);
}

static bool decode_vhost(struct decoder *d, struct command *c) {
    c->vhost.fields = (uint32_t)decode_varint(d);
    c->vhost.item = vhost_decode(d);
    return c->vhost.item;
}

static const struct {
    void (*encode)(const struct command *c, struct encoder *e);
    bool (*decode)(struct decoder *d, struct command *c);
} codecs[] = {
    [COMMAND_FORM] = {encode_form, decode_form},
    [COMMAND_NODE_SET] = {encode_node_set, decode_node_set},
    [COMMAND_NODE_STATE] = {encode_node_state, decode_node_state},
    [COMMAND_MAILBOX_CREATE] = {encode_mailbox_create, decode_mailbox_create},
    [COMMAND_MAILBOX_UPDATE] = {encode_mailbox_update, decode_mailbox_update},
    [COMMAND_MAILBOX_IGNORED] = {encode_mailbox_update, decode_mailbox_update},
    [COMMAND_POLICY] = {encode_policy, decode_policy},
    [COMMAND_POLICIES_MATCHED] = {encode_matched, decode_matched},
    [COMMAND_MAILBOX_DELETE] = {encode_mailbox_name, decode_mailbox_name},
    [COMMAND_SUBSCRIPTION_CREATE] = {encode_subscription, decode_subscription},
    [COMMAND_SUBSCRIPTION_DELETE] = {encode_subscription, decode_subscription},
    [COMMAND_RECORDS] = {encode_records, decode_records},
    [COMMAND_ACTIVATED] = {encode_partition, decode_partition},
    [COMMAND_LEARNERS] = {encode_partition, decode_partition},
    [COMMAND_CRASHES] = {encode_crashes, decode_crashes},
    [COMMAND_RELEASE] = {encode_mailbox_name, decode_mailbox_name},
    [COMMAND_DROPPED] = {encode_dropped, decode_dropped},
    [COMMAND_LEVEL] = {encode_level, decode_level},
    [COMMAND_USER] = {encode_user, decode_user},
    [COMMAND_EXCHANGE] = {encode_exchange, decode_exchange},
    [COMMAND_SUBSCRIPTION_PAUSE] = {encode_subscription, decode_subscription},
    [COMMAND_MAILBOX_USED] = {encode_lifetime, decode_lifetime},
    [COMMAND_MAILBOX_END] = {encode_lifetime, decode_lifetime},
    [COMMAND_MAILBOX_LINGERING] = {encode_lingering, decode_lingering},
    [COMMAND_BALANCING] = {encode_balancing, decode_balancing},
    [COMMAND_VHOST_CREATE] = {encode_vhost, decode_vhost},
    [COMMAND_VHOST_UPDATE] = {encode_vhost, decode_vhost},
    [COMMAND_VHOST_DELETE] = {encode_vhost, decode_vhost},
    [COMMAND_VHOST_SWEEP] = {encode_vhost, decode_vhost},
    [COMMAND_COPIES] = {encode_copies, decode_copies},
    [COMMAND_SITE_NAME] = {encode_site, decode_site},
    [COMMAND_SITE_SWITCH] = {encode_site, decode_site},
    [COMMAND_SITE_SWITCHED] = {encode_site, decode_site},
};

void command_encode(const struct command *c, struct encoder *e) {
    encode_u8(e, (uint8_t)(c->type | (c->id ? TYPE_WITH_ID : 0)));
    if (c->id)
        encode_u64(e, c->id);
    codecs[c->type].encode(c, e);
}

uint32_t command_level(const struct command *c) {
    struct encoder e = {0};
    command_encode(c, &e);
    uint32_t level = e.level;
    encoder_free(&e);
    return level;
}

bool command_decode(const void *data, size_t size, struct command *out) {
    struct decoder d = decoder_of(data, size);
    memset(out, 0, sizeof *out);
    uint8_t type = decode_u8(&d);
    if (type & TYPE_WITH_ID && (out->id = decode_u64(&d)))
        type -= TYPE_WITH_ID;
    if (type < sizeof codecs / sizeof *codecs && codecs[type].decode) {
        out->type = type;
        if (codecs[type].decode(&d, out) && !d.failed && decoder_left(&d) == 0)
            return true;
    }
    command_free(out);
    return false;
}

void command_free(struct command *c) {
    encoder_free(&c->room);
    switch (c->type) {
    case COMMAND_FORM:
        free(c->form.nodes);
        break;
    case COMMAND_MAILBOX_CREATE:
        free(c->mailbox_create.placing);
        break;
    case COMMAND_POLICIES_MATCHED:
        free(c->matched.items);
        break;
    case COMMAND_RECORDS:
        free(c->records.changes);
        break;
    case COMMAND_COPIES:
        free(c->copies.items);
        break;
    case COMMAND_DROPPED:
        free(c->dropped.done);
        break;
    case COMMAND_EXCHANGE:
        free(c->exchange.owned);
        break;
    case COMMAND_VHOST_CREATE:
    case COMMAND_VHOST_UPDATE:
    case COMMAND_VHOST_DELETE:
    case COMMAND_VHOST_SWEEP:
        free(c->vhost.item);
        break;
    case COMMAND_USER:
        user_free(&c->user.user);
        break;
    default:
        break;
    }
    memset(c, 0, sizeof *c);
}
