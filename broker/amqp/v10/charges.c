// SPDX-License-Identifier: Apache-2.0
/* Charges the memory of an AMQP 1.0 connection to its accounts (../memory.h), and decides what has room. */
#include "amqp/v10/engine.h"

enum {
    PROTON_BYTES = 28 << 10, /* libqpid-proton's connection and transport, as measured */
    SCRATCH_BYTES_KEPT = 2048,
    /* These need no room, so that a connection's consumers cannot stop its publishers. */
    ASSURED_PUBLICATIONS = 2 * ENGINE_SETTLED_MAX
};

/* ---- sessions and links ---- */

void charges_count_objects(struct engine *e) {
    account_recharge(&e->connection->memory[USE_OBJECTS], &e->charged_objects, e->gate.kept);
}

bool charges_object_fits(const struct engine *e) {
    return connection_has_room(e->connection, USE_OBJECTS, 0);
}

bool charges_refusals_fit(const struct engine *e) {
    const struct account *objects = &e->connection->host->uses[USE_OBJECTS];
    return e->gate.refused_bytes <= MEMORY_ASSURED_BYTES || account_room(objects) > 0;
}

/* ---- transfers ---- */

static bool delivery_must_wait(const struct engine *e) {
    if (e->pool.in.used < ASSURED_PUBLICATIONS || pool_has_spare(&e->pool.in))
        return false;
    bool some_will_end = e->publications || e->pool.in.settled;
    return some_will_end && !connection_has_room(e->connection, USE_POOLS, POOL_DELIVERY_BYTES);
}

bool charges_admit_transfer(void *engine, const struct gate_transfer *transfer) {
    struct engine *e = engine;
    if (transfer->first && delivery_must_wait(e))
        return false;
    if (!connection_may_receive(e->connection, transfer->payload_size))
        return false;
    if (transfer->first)
        pool_take(&e->pool, &e->pool.in);
    return true;
}

/* ---- buffers ---- */

static size_t scratch_bytes(const struct engine *e) {
    return e->head.capacity + e->incoming.head.capacity + e->incoming.texts.capacity;
}

/* An idle connection keeps no large buffer. */
static void free_buffers(struct engine *e) {
    if (!e->outlet.frames.size)
        encoder_free(&e->outlet.frames);
    if (e->passed == e->in.size) {
        encoder_free(&e->in);
        e->passed = 0;
    }
    if (scratch_bytes(e) > SCRATCH_BYTES_KEPT) {
        encoder_free(&e->head);
        incoming_free(&e->incoming);
    }
}

static void review_supply(struct engine *e) {
    size_t unsent = e->outlet.frames.capacity;
    bool full = e->congested, behind = false;
    for (const struct consumer *k = e->due_consumers; k; k = k->next_due) {
        unsent += consumer_unsent_bytes(k);
        full |= consumer_awaits_window(k);
        behind |= consumer_can_send(k);
    }
    connection_review_supply(e->connection, unsent, full, behind);
}

void charges_review(struct engine *e) {
    free_buffers(e);
    connection_count_input(e->connection, e->in.capacity);
    size_t own = sizeof *e + scratch_bytes(e);
    size_t proton =
        PROTON_BYTES + e->largest_push + 2 * e->outlet.largest_batch; /* its buffers never shrink */
    account_recharge(&e->connection->memory[USE_OBJECTS], &e->charged_buffers, own + proton);
    review_supply(e);
}

void charges_end(struct engine *e) {
    account_release(&e->connection->memory[USE_OBJECTS], e->charged_objects + e->charged_buffers);
    pool_end(&e->pool);
}
