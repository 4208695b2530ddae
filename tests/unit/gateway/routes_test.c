// SPDX-License-Identifier: Apache-2.0
/* The exchanges that the gateway sends to each client, and its confirmation of changes. */
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "base/rng.h"
#include "model/exchange_news.h"
#include "wire/hello.h"
#include "world.h"

static struct exchanges table; /* the controller's */
static struct exchange_news news;
static uint64_t confirm;

struct publisher {
    struct end *end;
    struct exchanges copy;
    uint64_t number, question;
    size_t frames, bytes; /* of the last update */
};

static void change(enum exchange_action action, const char *exchange, const char *target, const char *key) {
    struct exchange_change c = {.action = action, .auto_delete = exchange[0] == 'a'};
    name_copy(c.exchange, exchange);
    name_copy(action == EXCHANGE_CREATE ? c.alternate : c.binding.mailbox, target);
    c.binding.to_exchange = action != EXCHANGE_CREATE && target[0] != 'm';
    strcpy(c.binding.key, key);
    table.edits = &news.bytes;
    exchanges_change(&table, &c, NULL);
}

/* Beyond any limit of the table. */
static void bind_many(const char *exchange, unsigned count) {
    struct exchange_change c = {.action = EXCHANGE_BIND, .binding.mailbox = "m"};
    name_copy(c.exchange, exchange);
    for (unsigned i = 0; i < count; i++) {
        snprintf(c.binding.key, sizeof c.binding.key, "%0200u", i);
        exchanges_edit(&table, &c);
    }
    table.version++;
}

static void send_changes(struct world *w) {
    size_t at = 0;
    news.to = table.version;
    do {
        struct encoder piece = {0};
        at = exchange_news_piece(&news, at, &piece);
        SEND(w->controller.link, map, .version = 7, .exchange_news = {piece.size, piece.data});
        encoder_free(&piece);
    } while (at < news.bytes.size);
    encoder_free(&news.bytes);
    news.from = news.to;
    SEND(w->controller.link, map, .version = 7, .level = RELEASE_LEVEL, .confirm = ++confirm,
         .lease_until = loop_now(w->loop) + 3600 * USEC_S);
}

static void expect_confirmed(struct world *w) {
    while (((Mr__Applied *)end_expect(&w->controller, FRAME_APPLIED))->confirm != confirm) {
    }
}

static struct world *with_exchanges(void) {
    struct world *w = world_ready();
    change(EXCHANGE_CREATE, "front", "rest", "");
    change(EXCHANGE_CREATE, "inner", "", "");
    change(EXCHANGE_CREATE, "rest", "", "");
    change(EXCHANGE_CREATE, "other", "", "");
    change(EXCHANGE_BIND, "front", "inner", "k");
    change(EXCHANGE_BIND, "inner", "m", "k");
    send_changes(w);
    expect_confirmed(w);
    return w;
}

static void finish(struct publisher *p) {
    exchanges_free(&p->copy);
    exchanges_free(&table);
}

/* Reads an update, and answers all frames but the last. */
static void receive(struct publisher *p) {
    struct encoder edits = {0};
    Mr__Routes *m;
    for (p->frames = 1; (m = end_expect(p->end, FRAME_ROUTES))->more; p->frames++) {
        cr_assert_eq(m->lease_us, 0, "a lease on a part of an update");
        encode_raw(&edits, m->edits.data, m->edits.len);
        SEND(p->end->link, routes_seen, .number = m->number);
    }
    encode_raw(&edits, m->edits.data, m->edits.len);
    if (m->replaces)
        exchanges_free(&p->copy);
    struct decoder d = decoder_of(edits.data, edits.size);
    cr_assert(exchange_edits_apply(&p->copy, &d));
    p->number = m->number;
    p->bytes = edits.size;
    encoder_free(&edits);
}

static void answer(struct publisher *p, bool releases) {
    SEND(p->end->link, routes_seen, .number = p->number, .releases = releases);
}

static void ask(struct publisher *p, const char *exchange) {
    SEND(p->end->link, routes_seen, .exchanges = (char **)(uintptr_t)&exchange, .n_exchanges = 1,
         .question = ++p->question, .wants_lease = true);
    receive(p);
    cr_assert_gt(((Mr__Routes *)p->end->current)->lease_us, 0);
}

/* The copy has this exchange as the table has it, and those that it leads to. */
static void expect_current(const struct publisher *p, const char *name, unsigned depth) {
    const struct exchange *e = exchanges_find(&table, name), *copy = exchanges_find(&p->copy, name);
    cr_assert_eq(!e, !copy, "%s", name);
    if (!e || !depth)
        return;
    cr_assert(e->count == copy->count && strcmp(e->alternate, copy->alternate) == 0, "%s", name);
    const struct binding *same = exchange_first_binding(copy, "");
    BINDINGS_EACH(e, b) {
        cr_assert(strcmp(b->key, same->key) == 0 && strcmp(b->mailbox, same->mailbox) == 0, "%s", name);
        if (b->to_exchange)
            expect_current(p, b->mailbox, depth - 1);
        same = binding_next(same);
    }
    if (e->alternate[0])
        expect_current(p, e->alternate, depth - 1);
}

STORY(routes, a_client_gets_only_its_exchanges_and_their_changes, with_exchanges()) {
    struct publisher p = {.end = client(w, 0)};
    ask(&p, "front");
    answer(&p, false);
    expect_current(&p, "front", 3);
    cr_assert_eq(p.copy.count, 3);

    change(EXCHANGE_BIND, "other", "m", "k");
    send_changes(w);
    expect_confirmed(w);
    run_until_idle(w);
    cr_assert_str_eq(end_received(p.end), "");

    change(EXCHANGE_BIND, "inner", "m", "new");
    send_changes(w);
    receive(&p);
    expect_current(&p, "front", 3);
    cr_assert_lt(p.bytes, 32);
    run_until_idle(w);
    cr_assert_null(strstr(end_received(&w->controller), "APPLIED"), "confirmed before the client had it");
    answer(&p, false);
    expect_confirmed(w);
    finish(&p);
}

STORY(routes, a_client_without_a_lease_costs_nothing_and_catches_up_by_edits, with_exchanges()) {
    struct publisher p = {.end = client(w, 0)};
    bind_many("inner", 500);
    send_changes(w);
    expect_confirmed(w);
    ask(&p, "front");
    answer(&p, true);
    run_until_idle(w);
    for (char key[] = "a"; key[0] <= 'e'; key[0]++) {
        change(EXCHANGE_BIND, "inner", "m", key);
        send_changes(w);
        expect_confirmed(w);
    }
    cr_assert_str_eq(end_received(p.end), "");
    ask(&p, "front");
    expect_current(&p, "front", 3);
    cr_assert_lt(p.bytes, 5 * 32);
    finish(&p);
}

STORY(routes, an_exchange_that_is_larger_than_a_frame_comes_in_pieces, with_exchanges()) {
    struct publisher p = {.end = client(w, 0)};
    bind_many("inner", 25000);
    send_changes(w);
    expect_confirmed(w);
    ask(&p, "front");
    expect_current(&p, "front", 3);
    cr_assert_gt(p.bytes, FRAME_HEADER_BYTES_MAX);
    cr_assert_gt(p.frames, 1);
    finish(&p);
}

/* Exchanges whose names begin with "a" are auto-delete. Long pauses outlast the logs. */
STORY(routes, a_copy_follows_random_changes, with_exchanges()) {
    static const char *const names[] = {"front", "a1", "a2", "e1", "e2", "amq.direct", "m1", "m2", "m3"};
    struct publisher p = {.end = client(w, 0)};
    struct rng rng = {1};
    for (int round = 0; round < 150; round++) {
        for (uint64_t n = rng_below(&rng, round % 10 ? 20 : 5000); n > 0; n--) {
            const char *exchange = names[rng_below(&rng, 6)], *target = names[rng_below(&rng, 9)];
            uint64_t what = rng_below(&rng, 20);
            if (what == 0)
                exchanges_forget(&table, target);
            else if (what == 1)
                change(EXCHANGE_DELETE, exchange, "", "");
            else if (what < 6)
                change(EXCHANGE_CREATE, exchange, target[0] == 'm' ? "" : target, "");
            else
                change(what < 14 ? EXCHANGE_BIND : EXCHANGE_UNBIND, exchange, target, what % 2 ? "j" : "k");
        }
        send_changes(w);
        expect_confirmed(w);
        ask(&p, "front");
        expect_current(&p, "front", 3);
        answer(&p, true);
        link_send(p.end->link, FRAME_PING, NULL, NULL, 0);
        end_expect(p.end, FRAME_PONG);
    }
    finish(&p);
}

STORY(routes, after_a_gap_the_gateway_connects_again_and_confirms_nothing, with_exchanges()) {
    change(EXCHANGE_BIND, "inner", "m", "lost");
    encoder_free(&news.bytes);
    news.from = table.version;
    change(EXCHANGE_BIND, "inner", "m", "next");
    send_changes(w);
    UNTIL(w->loop, w->controller.connected == 2);
    cr_assert_null(strstr(end_received(&w->controller), "APPLIED"));
    exchanges_free(&table);
}
