// SPDX-License-Identifier: Apache-2.0
/* Sends a message through random topologies of real mailboxes, and compares its way with the forecast. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "base/xalloc.h"
#include "heads.h"
#include "model/dead_letter_key.h"
#include "model/forecast.h"
#include "world.h"

enum { TOPOLOGIES = 1000, BOXES = 5, EXCHANGES = 4, HORIZON_US = 50000 };

/* The last name of each list is missing in the topology. The mailboxes' names also serve as routing keys. */
static const char *const names[BOXES + 1] = {"a", "b", "c", "d", "e", "missing"};
static const char *const exchange_names[EXCHANGES + 1] = {"direct", "topic", "fanout", "headers", "missing"};
static const enum exchange_type exchange_types[EXCHANGES] = {EXCHANGE_DIRECT, EXCHANGE_TOPIC, EXCHANGE_FANOUT,
                                                             EXCHANGE_HEADERS};

struct box {
    struct forecast_mailbox mailbox; /* is first, so that a pointer to it points to the box */
    struct world *world;
    uint64_t expected, stored; /* copies of the message */
};

struct letter {
    struct world *source;
    struct box *target; /* NULL: missing */
    struct body *body;
    uint64_t intent;
    uint32_t copy;
};

struct topology {
    uint64_t seed;
    struct rng rng;
    struct rng of_amqp; /* draws history bindings, CC and reject-publish-dlx */
    struct box boxes[BOXES];
    struct exchanges exchanges;
    struct route_header headers[3];
    struct encoder head; /* the value of one of them */
    struct forecast_message message;
    struct letter *letters; /* on their way */
    size_t letters_count, letters_capacity;
    unsigned most_deaths;
};

/* ---- a random topology ---- */

static size_t pick(struct topology *t, size_t count) {
    return (size_t)rng_below(&t->rng, count);
}

static bool chance(struct topology *t, size_t percent) {
    return pick(t, 100) < percent;
}

static size_t pick_of_amqp(struct topology *t, size_t count) {
    return (size_t)rng_below(&t->of_amqp, count);
}

static struct route_header header(const char *name, const char *value) {
    return (struct route_header){name, strlen(name), value, strlen(value)};
}

static struct route_header random_colour(struct topology *t) {
    return header("colour", chance(t, 50) ? "red" : "blue");
}

static void add_binding(struct topology *t, size_t exchange) {
    struct exchange_change c = {.action = EXCHANGE_BIND, .binding.to_exchange = chance(t, 10)};
    struct route_header colour = random_colour(t);
    if (!pick_of_amqp(t, 20))
        colour = header("x-first-death-queue", names[pick_of_amqp(t, BOXES)]);
    name_copy(c.exchange, exchange_names[exchange]);
    name_copy(c.binding.mailbox,
              c.binding.to_exchange ? exchange_names[pick(t, EXCHANGES)] : names[pick(t, BOXES)]);
    if (exchange_types[exchange] == EXCHANGE_HEADERS)
        cr_assert(exchange_change_headers(&c, &colour, 1));
    else
        name_copy(c.binding.key, chance(t, 20) ? "#" : names[pick(t, BOXES)]);
    exchanges_change(&t->exchanges, &c, NULL); /* may refuse a duplicate */
}

static void add_exchanges(struct topology *t) {
    for (size_t i = 0; i < EXCHANGES; i++) {
        struct exchange_change c = {.action = EXCHANGE_CREATE, .type = exchange_types[i]};
        name_copy(c.exchange, exchange_names[i]);
        if (i + 1 < EXCHANGES && chance(t, 25))
            name_copy(c.alternate, exchange_names[i + 1]);
        cr_assert_eq(exchanges_change(&t->exchanges, &c, NULL), ERR_OK);
    }
    for (size_t i = 0; i < EXCHANGES; i++)
        for (size_t count = pick(t, 6); count > 0; count--)
            add_binding(t, i);
}

static void choose_target(struct topology *t, struct mailbox_settings *s) {
    s->dead_letter_on =
        chance(t, 85) ? DEAD_LETTER_ON_EXPIRED | DEAD_LETTER_ON_OVERFLOW : (uint32_t)pick(t, 3);
    if (chance(t, 35)) {
        name_copy(s->dead_letter, names[pick(t, BOXES + 1)]);
        return;
    }
    if (chance(t, 25))
        route_exchange_name("", "", s->dead_letter_exchange);
    else
        name_copy(s->dead_letter_exchange, exchange_names[chance(t, 2) ? EXCHANGES : pick(t, EXCHANGES)]);
    if (chance(t, 50))
        name_copy(s->dead_letter_key, chance(t, 10) ? DEAD_LETTER_KEY_EMPTY : names[pick(t, BOXES + 1)]);
    s->keeps_unrouted = chance(t, 25);
}

static struct mailbox_settings random_settings(struct topology *t, bool is_first) {
    const usec_t times[] = {0, FORECAST_AT_ONCE_US, FORECAST_AT_ONCE_US, HORIZON_US, 3600 * USEC_S};
    struct mailbox_settings s = world_settings();
    s.no_default = chance(t, 8);
    if (s.no_default) {
        s.stream = chance(t, 25);
        s.retain_time = chance(t, 25) ? 3600 * USEC_S : 0;
        return s;
    }
    s.ttl_zero = chance(t, 30);
    if (!s.ttl_zero)
        s.ttl = times[pick(t, sizeof times / sizeof *times)];
    s.limit_zero = s.limit_ready = chance(t, 20);
    if (is_first || chance(t, 75))
        s.overflow = OVERFLOW_DROP_OLDEST;
    else
        s.forwards_refused = pick_of_amqp(t, 3) > 0;
    if (chance(t, 92))
        choose_target(t, &s);
    return s;
}

static struct forecast_mailbox *find_mailbox(void *topology, const char *address) {
    struct topology *t = topology;
    if (route_is_address(address))
        address = strchr(address, ':') + 1;
    for (size_t i = 0; i < BOXES; i++)
        if (strcmp(names[i], address) == 0)
            return &t->boxes[i].mailbox;
    return NULL;
}

static void post_letter(struct world *w, const struct mailbox_effect *e) {
    struct topology *t = w->ctx;
    xgrow(&t->letters, &t->letters_capacity, t->letters_count + 1, sizeof *t->letters);
    t->letters[t->letters_count++] =
        (struct letter){.source = w,
                        .target = (struct box *)find_mailbox(t, e->dead_letter.target),
                        .body = body_keep(e->dead_letter.body),
                        .intent = e->dead_letter.intent,
                        .copy = e->dead_letter.copy};
}

static void add_box(struct topology *t, size_t i) {
    struct forecast_mailbox *m = &t->boxes[i].mailbox;
    *m = (struct forecast_mailbox){.name = names[i], .settings = random_settings(t, i == 0)};
    struct world *w = WORLD(.name = names[i], .id = i + 1, .settings = m->settings, .level = RELEASE_LEVEL,
                            .exchanges = &t->exchanges, .on_letter = post_letter, .ctx = t);
    t->boxes[i].world = w;
    world_turn(w);
    m->subscriptions = !m->settings.no_default;
    if (chance(t, 20)) {
        cr_assert(mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 0, &w->fx));
        m->subscriptions++;
    } else if (m->subscriptions && chance(t, 12)) {
        m->consumers = chance(t, 75) ? FORECAST_AWAITED : FORECAST_ATTENDED;
        world_attach(w, 'A', 0);
    }
    world_turn(w);
}

static void choose_message(struct topology *t) {
    size_t count = 0;
    t->headers[count++] = random_colour(t);
    if (chance(t, 60))
        t->headers[count++] = header(ROUTE_KEY_HEADER, names[pick(t, BOXES)]);
    if (chance(t, 20)) {
        t->headers[count++] = (struct route_header){PROPERTIES_HEADER, strlen(PROPERTIES_HEADER), "", 1};
    } else if (!pick_of_amqp(t, 3)) {
        const char *keys[] = {names[pick_of_amqp(t, BOXES)], names[pick_of_amqp(t, BOXES + 1)]};
        head_with_copy_keys(&t->head, "x", names[pick_of_amqp(t, BOXES)], keys, 2);
        t->headers[count++] = (struct route_header){PROPERTIES_HEADER, strlen(PROPERTIES_HEADER),
                                                    (const char *)t->head.data, t->head.size};
    }
    t->message = (struct forecast_message){.headers = t->headers, .headers_count = count};
    if (chance(t, 40))
        t->message.ttl = HORIZON_US / 2;
}

/* ---- the real way ---- */

/* Returns false if the mailbox refuses the batch. */
static bool store(struct box *b, const void *batch, size_t size) {
    struct batch_header h;
    batch_read_header(batch, &h);
    if (b->mailbox.consumers == FORECAST_AWAITED) /* a mailbox returns idle credit to the gateway */
        world_credit(b->world, 'A', h.count);
    world_clear_trace(b->world);
    world_publish_bytes(b->world, batch, size);
    world_turn(b->world);
    if (strstr(b->world->trace, "refused"))
        return false;
    b->stored += h.count;
    return true;
}

static void publish(struct topology *t) {
    const struct batch_attributes attributes = {.ttl = t->message.ttl};
    struct batch_field fields[sizeof t->headers / sizeof *t->headers];
    struct batch_builder b = {0};
    for (size_t i = 0; i < t->message.headers_count; i++) {
        const struct route_header *h = &t->headers[i];
        fields[i] = (struct batch_field){h->name, h->name_size, h->value, h->value_size};
    }
    cr_assert_eq(batch_add_with(&b, &attributes, NULL, 0, fields, t->message.headers_count, "x", 1), ERR_OK);
    batch_finish(&b, &(struct producer_id){{'p'}}, 1, 0, 0, 0);
    cr_assert(store(&t->boxes[0], b.data, b.size));
    batch_builder_free(&b);
}

static void carry_letters(struct topology *t) {
    for (size_t i = 0; i < t->letters_count; i++) {
        const struct letter l = t->letters[i];
        enum err code = ERR_NOT_FOUND;
        if (l.target && !l.target->mailbox.subscriptions && !settings_retain(&l.target->mailbox.settings))
            code = ERR_NO_ROUTE; /* as its shard would answer */
        else if (l.target)
            code = store(l.target, l.body->data, l.body->size) ? ERR_OK : ERR_FULL;
        mailbox_dead_lettered(l.source->leader, l.intent, l.copy, code, l.source->now, &l.source->fx);
        world_turn(l.source);
        body_drop(l.body);
    }
    t->letters_count = 0;
}

static bool has_copy(const struct topology *t) {
    for (size_t i = 0; i < BOXES; i++)
        if (mailbox_stored(t->boxes[i].world->leader).messages)
            return true;
    return false;
}

static void run(struct topology *t) {
    publish(t);
    for (size_t round = 0; round <= BOXES; round++) {
        for (size_t i = 0; i < BOXES; i++)
            world_wait(t->boxes[i].world, USEC_S);
        carry_letters(t);
    }
}

/* ---- the comparison ---- */

static const struct exchanges *find_exchanges(void *topology) {
    return &((struct topology *)topology)->exchanges;
}

static void expect_arrival(void *topology, const struct forecast_arrival *a) {
    struct topology *t = topology;
    ((struct box *)a->mailbox)->expected += (uint64_t)a->copies;
    if (a->deaths > t->most_deaths)
        t->most_deaths = a->deaths;
}

static struct forecast compare(struct topology *t, const struct forecast_message *m) {
    const struct forecast_options options = {.horizon = HORIZON_US,
                                             .ctx = t,
                                             .find = find_mailbox,
                                             .exchanges = find_exchanges,
                                             .arrive = expect_arrival};
    const struct forecast f = forecast_follow(&options, &t->boxes[0].mailbox, m);
    int seed = (int)t->seed;
    if (f.answer != FORECAST_UNKNOWN)
        cr_expect_eq(has_copy(t), f.answer == FORECAST_KEPT, "seed %d: the answer %d is wrong", seed,
                     f.answer);
    for (struct box *b = t->boxes; b < t->boxes + BOXES; b++) {
        if (!f.doubt.cause)
            cr_expect_eq(b->stored, b->expected, "seed %d: %s got %d copies, not %d", seed, b->mailbox.name,
                         (int)b->stored, (int)b->expected);
        else if (!m->is_any) /* through a default exchange, any message can go anywhere */
            cr_expect_leq(b->stored, b->expected, "seed %d: %s got unexpected copies", seed, b->mailbox.name);
        b->expected = 0;
    }
    return f;
}

Test(forecast, agrees_with_real_mailboxes) {
    unsigned answers[FORECAST_KEPT + 1] = {0}, causes[FORECAST_TOO_FAR + 1] = {0}, chains = 0;
    for (uint64_t seed = 1; seed <= TOPOLOGIES; seed++) {
        struct topology t = {.seed = seed, .rng = {seed}, .of_amqp = {~seed}};
        add_exchanges(&t);
        for (size_t i = 0; i < BOXES; i++)
            add_box(&t, i);
        choose_message(&t);
        run(&t);
        const struct forecast f = compare(&t, &t.message);
        answers[f.answer]++;
        causes[f.loss.cause]++;
        causes[f.doubt.cause]++;
        chains += t.most_deaths >= 2;
        compare(&t, &(struct forecast_message){.is_any = true, .ttl = t.message.ttl});
        for (size_t i = 0; i < BOXES; i++)
            world_close(t.boxes[i].world);
        exchanges_free(&t.exchanges);
        free(t.letters);
        encoder_free(&t.head);
    }
    cr_log_info("%u kept, %u lost, %u unknown; %u with several deaths", answers[FORECAST_KEPT],
                answers[FORECAST_LOST], answers[FORECAST_UNKNOWN], chains);
    cr_expect_gt(answers[FORECAST_KEPT], TOPOLOGIES / 4);
    cr_expect_gt(answers[FORECAST_LOST], TOPOLOGIES / 4);
    cr_expect_gt(answers[FORECAST_UNKNOWN], 0);
    cr_expect_lt(answers[FORECAST_UNKNOWN], TOPOLOGIES / 10);
    cr_expect_gt(chains, TOPOLOGIES / 10);
    for (int cause = FORECAST_NO_SUBSCRIPTION; cause <= FORECAST_BY_TIMING; cause++)
        cr_expect(causes[cause] || cause == FORECAST_HIDDEN, "no topology has the cause %d", cause);
}
