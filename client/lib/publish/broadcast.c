// SPDX-License-Identifier: Apache-2.0
/*
 * A broadcast is a routed message whose copies are too many or too large to be made and sent at once.
 *
 * Its copies enter their batch queues in slices, while there is room. Later messages of its publisher wait in
 * the router until the last copy is in its batch queue. The copies of a large message share their bytes, so a
 * target that is stuck costs little memory. pacing.c decides when each copy is sent.
 *
 * A batch for each copy is slow in bulk. So medium messages that follow each other to the same few targets
 * form a pack: they are copied into batches of their own. These are equal for all targets, and batch_encode.c
 * lets them share their bytes.
 */
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "client/lib/publish/router.h"

#define AT_ONCE_BYTES_MAX (1 * MIB)  /* of all copies of a message that is no broadcast */
#define PACKED_BYTES_MAX  (64 * KIB) /* of a message */
#define ROOM_BYTES        (8 * MIB)  /* for the copies of all broadcasts of a client */
#define STUCK_USEC        (1 * USEC_S)

enum {
    AT_ONCE_COPIES_MAX = 256,
    SLICE_COPIES = 1024,
    ROOM_BATCHES = CLIENT_MAILBOXES_MAX / 2,
    OWN_COPIES = 32, /* that each publisher may have although others have used up the room, */
    CROWDED_BATCHES = CLIENT_MAILBOXES_MAX / 4 * 3 /* unless the client has so many batches */
};

enum { TARGET_FOREIGN = 1, TARGET_DELAYED = 2 };

/* An account, or the whole client, while it has broadcasts without a result. */
struct publisher {
    struct proxy_account *account;
    UT_hash_handle hh; /* in router.publishers, in the order of their turns */
    struct pacing_line line;
    struct broadcast *spreading; /* some of its copies are not made yet */
    size_t open;                 /* copies without a result */
    uint64_t naming;             /* of its last broadcast */
    uint32_t targets_crc;        /* likewise; 0: that one was not fit for a pack */
    usec_t progress_at;
};

struct broadcast {
    struct copies copies; /* first: its end frees the broadcast */
    struct publisher *publisher;
    char exchange[NAME_BYTES_MAX + 1];
    struct body *targets; /* for each, a byte of flags and the name with its NUL */
    size_t at, left;      /* in `targets`; copies to be made */
    size_t reserved;      /* in publishing.buffered, for each of these */
    size_t room_bytes;    /* in router.broadcast_bytes, for each copy without a result */
    uint32_t pack;
    bool has_twins;
    struct shared_message plain, delayed;
};

/* Whether links and journals share the bytes. Smaller copies are worth packing into batches with others. */
static bool is_worth_sharing(const struct router *r, const struct outgoing *o) {
    return r->routes.count >= SHARED_COPIES_MIN && outgoing_bytes(o) >= SHARED_BYTES_MIN;
}

bool broadcast_needed(const mr_client *c, const struct outgoing *o) {
    size_t count = c->publishing->router->routes.count;
    if (is_worth_sharing(c->publishing->router, o))
        return true;
    return count > 1 && (count > AT_ONCE_COPIES_MAX || count * outgoing_bytes(o) > AT_ONCE_BYTES_MAX ||
                         c->publishing->batches_count >= CROWDED_BATCHES);
}

/* --- order ----------------------------------------------------------------------- */

static struct publisher *publisher_find(const mr_client *c, const struct proxy_account *account) {
    struct publisher *p = NULL;
    if (c->publishing->router)
        HASH_FIND_PTR(c->publishing->router->publishers, &account, p);
    return p;
}

/* Messages with the same naming use the same batch queues for a mailbox: see mailbox.alias. */
static uint64_t naming_of(const mr_client *c, const char *exchange, const char *mailbox) {
    enum { BY_NAME, BY_ADDRESS };
    const struct routes *routes = &c->publishing->router->routes;
    if (!exchange)
        return name_valid(mailbox) ? BY_NAME : BY_ADDRESS;
    bool has_addresses = route_is_default(exchange);
    for (size_t i = 0; i < routes->count; i++) {
        if (routes->items[i].foreign)
            return batch_key_hash(exchange, strlen(exchange));
        if (has_addresses && !name_valid(routes->items[i].mailbox))
            return BY_ADDRESS;
    }
    return BY_NAME;
}

bool broadcast_spreads(const mr_client *c, const struct proxy_account *account) {
    const struct publisher *p = publisher_find(c, account);
    return p && p->spreading;
}

bool broadcast_goes_first(const mr_client *c, const struct proxy_account *account, const char *exchange,
                          const char *mailbox) {
    const struct publisher *p = publisher_find(c, account);
    if (!p || !p->open || p->naming == naming_of(c, exchange, mailbox))
        return false;
    return p->line.batches || clock_now() - p->progress_at < STUCK_USEC;
}

bool broadcast_would_overtake(const mr_client *c, struct proxy_account *account) {
    if (!account->by_address)
        return false;
    for (const struct batch *b = c->publishing->batches; b; b = b->all_next) {
        const struct mailbox *m = b->mailbox;
        bool under_way = m->alias && !m->stalled && !m->refusal.code;
        for (uint32_t i = 0; under_way && i < b->built.count; i++)
            if (b->entries[i].account == account)
                return true;
    }
    account->by_address = false;
    return false;
}

/* --- making copies --------------------------------------------------------------- */

static void on_copy(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct broadcast *b = ctx;
    struct publisher *p = b->publisher;
    mr_client *c = b->copies.client;
    client_lock(c);
    p->progress_at = loop_now(c->loop);
    if (p->account) {
        p->account->copied -= b->copies.bytes;
        p->account->progress_at = p->progress_at;
    }
    c->publishing->router->broadcast_bytes -= b->room_bytes;
    if (!--p->open)
        c->publishing->router->next_pass = 0;
    bool last = !--b->copies.waiting && !b->left;
    client_kick(c);
    client_unlock(c);
    copies_note(&b->copies, receipt, error);
    if (last)
        copies_end(&b->copies, error);
}

/* Counts one more copy, and returns its entry. */
static struct entry copy_open(struct broadcast *b) {
    struct entry e = b->copies.entry;
    e.inner = true;
    e.pack = b->pack;
    e.has_twins = b->has_twins;
    e.published = on_copy;
    e.ctx = b;
    b->copies.waiting++;
    b->copies.client->publishing->router->broadcast_bytes += b->room_bytes;
    b->publisher->open++;
    if (e.account)
        e.account->copied += b->copies.bytes;
    return e;
}

static void spreading_end(mr_client *c, struct broadcast *b) {
    c->publishing->buffered -= b->left * b->reserved;
    b->left = 0;
    body_drop(b->targets);
    body_drop(b->plain.body);
    body_drop(b->delayed.body);
    b->publisher->spreading = NULL;
    if (b->publisher->account)
        b->publisher->account->unrouted--;
    c->publishing->held_back--;
    c->publishing->router->next_pass = 0;
}

static bool has_room(const mr_client *c, const struct publisher *p) {
    if (c->publishing->batches_count < ROOM_BATCHES && c->publishing->router->broadcast_bytes < ROOM_BYTES)
        return true;
    return p->open < (c->publishing->batches_count < CROWDED_BATCHES ? OWN_COPIES : 1);
}

/* Returns the number of copies that were made. */
static size_t spread(mr_client *c, struct broadcast *b) {
    size_t made = 0;
    for (; b->left && made < SLICE_COPIES && has_room(c, b->publisher); b->left--, made++) {
        uint8_t flags = b->targets->data[b->at];
        const char *target = (const char *)b->targets->data + b->at + 1;
        struct entry e = copy_open(b);
        mr_error error;
        b->at += strlen(target) + 2;
        c->publishing->buffered -= b->reserved;
        struct mailbox *m = mailbox_for(c, flags & TARGET_FOREIGN ? b->exchange : "", target, &e, &error);
        if (m)
            shared_accept(m, flags & TARGET_DELAYED ? &b->delayed : &b->plain, &e, &b->publisher->line);
        else
            entry_fail(c, &e, "mailbox", target, &error);
    }
    if (!b->left)
        spreading_end(c, b);
    if (made)
        client_kick(c);
    return made;
}

/* Many connections may publish to one exchange at the same time, so equal lists are kept once. */
static struct body *targets_of(const struct router *r) {
    struct encoder list = {0};
    for (size_t i = 0; i < r->routes.count; i++) {
        const struct route_target *t = &r->routes.items[i];
        encode_u8(&list, (t->foreign ? TARGET_FOREIGN : 0) | (t->delayed && r->delay ? TARGET_DELAYED : 0));
        encode_raw(&list, t->mailbox, strlen(t->mailbox) + 1);
    }
    for (const struct publisher *p = r->publishers; p; p = p->hh.next) {
        struct body *other = p->spreading ? p->spreading->targets : NULL;
        if (other && list.data && other->size == list.size &&
            memcmp(other->data, list.data, list.size) == 0) {
            encoder_free(&list);
            return body_keep(other);
        }
    }
    return encoder_body(&list);
}

static bool is_fit_for_pack(const mr_client *c, const struct outgoing *o) {
    size_t bytes = outgoing_bytes(o), all = bytes * c->publishing->router->routes.count;
    if (!is_worth_sharing(c->publishing->router, o) || attributes_timed(&o->attributes))
        return false;
    if (o->entry.account &&
        c->publishing->buffered + all > c->buffer_max / 2) /* other callers have waited for room */
        return false;
    return bytes <= PACKED_BYTES_MAX && all <= AT_ONCE_BYTES_MAX;
}

/* 0: the message stays alone. */
static uint32_t choose_pack(mr_client *c, struct publisher *p, const struct outgoing *o,
                            const struct body *targets) {
    uint32_t crc = is_fit_for_pack(c, o) ? body_crc(0, targets, 0) : 0;
    bool follows = crc && crc == p->targets_crc && p->open;
    p->targets_crc = crc;
    if (!follows)
        p->line.pack = 0;
    else if (!p->line.pack)
        p->line.pack = ++c->publishing->pacing.last_pack;
    return p->line.pack;
}

void broadcast_start(mr_client *c, const char *exchange, struct outgoing *o) {
    struct router *r = c->publishing->router;
    struct publisher *p = publisher_find(c, o->entry.account);
    if (!p) {
        p = xcalloc(1, sizeof *p);
        p->account = o->entry.account;
        HASH_ADD_PTR(r->publishers, account, p);
    }
    size_t bytes = outgoing_bytes(o);
    struct body *targets = targets_of(r);
    uint32_t pack = choose_pack(c, p, o, targets);
    bool large = bytes >= SHARED_BYTES_MIN, by_reference = large && !pack;
    struct broadcast *b = xmalloc(sizeof *b);
    *b = (struct broadcast){
        .copies = {.client = c, .entry = o->entry, .bytes = sizeof o->entry + (by_reference ? 0 : bytes)},
        .room_bytes = sizeof o->entry + (large ? 0 : bytes),
        .pack = pack,
        .has_twins = r->routes.count >= SHARED_COPIES_MIN,
        .publisher = p,
        .targets = targets,
        .left = r->routes.count,
        .reserved = p->account ? 0 : bytes};
    name_copy(b->exchange, exchange);
    if (r->delay) {
        shared_encode(o, by_reference, &b->delayed);
        o->attributes.delay = 0;
    }
    shared_encode(o, by_reference, &b->plain);
    if (by_reference && b->has_twins && !b->plain.built.timed)
        b->plain.body = body_share(b->plain.body);
    p->spreading = b;
    p->naming = naming_of(c, exchange, NULL);
    p->progress_at = clock_now();
    if (p->account)
        p->account->unrouted++;
    c->publishing->held_back++;
    c->publishing->buffered += b->left * b->reserved;
    client_wake(c, o->entry.deadline);
    spread(c, b);
}

/* --- each turn ------------------------------------------------------------------- */

void broadcasts_pump(mr_client *c) {
    struct router *r = c->publishing->router;
    struct publisher *p = r->publishers;
    for (size_t left = HASH_COUNT(r->publishers), made = 0; p && left && made < SLICE_COPIES; left--) {
        struct publisher *next = p->hh.next;
        size_t own = p->spreading ? spread(c, p->spreading) : 0;
        bool idle = !p->spreading && !p->open;
        if (own || idle)
            HASH_DEL(r->publishers, p);
        if (idle)
            free(p);
        else if (own)
            HASH_ADD_PTR(r->publishers, account, p);
        made += own;
        p = next;
    }
}

void broadcasts_fail(mr_client *c, usec_t deadline, int code, const char *text) {
    for (const struct publisher *p = c->publishing->router->publishers; p; p = p->hh.next) {
        struct broadcast *b = p->spreading;
        if (b && b->copies.entry.deadline <= deadline) {
            struct entry rest = copy_open(b);
            mr_error error;
            error_set(&error, code, "%s", text);
            entry_fail(c, &rest, "exchange", b->exchange, &error);
            spreading_end(c, b);
        } else if (b) {
            client_wake(c, b->copies.entry.deadline);
        }
    }
}

void broadcasts_free(struct router *r) {
    HASH_FREE_ALL(r->publishers, free);
}
