// SPDX-License-Identifier: Apache-2.0
/* Messages without a key or id go to a partition that can take them: once, and in order. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <string.h>

#include "base/rng.h"
#include "fake.h"

enum { MESSAGES = 1500, SEEDS = 24, PAYLOAD_BYTES_MAX = 3000, TIMEOUT_MS = 30000, PENDING = -1 };

static atomic_int codes[MESSAGES];

static void on_outcome(void *code, const mr_receipt *receipt, const mr_error *error) {
    *(atomic_int *)code = error ? error->code : MR_OK;
}

static void publish(mr_client *client, int number, size_t padding, bool has_key) {
    char payload[sizeof number + PAYLOAD_BYTES_MAX] = {0};
    memcpy(payload, &number, sizeof number);
    mr_publication p = {.struct_size = sizeof p, .payload = payload, .payload_size = sizeof number + padding};
    p.key = &number;
    p.key_size = has_key ? sizeof number : 0;
    codes[number] = PENDING;
    cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, on_outcome, &codes[number], NULL),
                 MR_OK);
}

/* Compares what the partitions have stored with what the client has reported. */
static void check_stored(struct fake *f, uint64_t seed) {
    int copies[MESSAGES] = {0}, next[FAKE_PARTITIONS_MAX] = {0}, number;
    fake_lock(f);
    for (const struct fake_publish *p = f->published; p < f->published + f->published_count; p++) {
        struct batch_cursor cursor = batch_messages(p->body->data, p->body->size);
        for (struct batch_message m; p->stored && batch_next(&cursor, &m);) {
            memcpy(&number, m.payload.data, sizeof number);
            if (copies[number]++ || number < next[p->partition])
                cr_assert_fail("seed %d: message %d is stored twice or out of order", (int)seed, number);
            if (m.key.size && batch_key_hash(m.key.data, m.key.size) % f->partitions != p->partition)
                cr_assert_fail("seed %d: message %d has left the partition of its key", (int)seed, number);
            next[p->partition] = number + 1;
        }
    }
    fake_unlock(f);
    for (int i = 0; i < MESSAGES; i++)
        if (codes[i] != MR_EUNKNOWN && codes[i] != (copies[i] ? MR_OK : MR_EFULL))
            cr_assert_fail("seed %d: message %d has code %d and %d copies", (int)seed, i, codes[i],
                           copies[i]);
}

/* A mailbox whose partitions have unequal room, for `total` messages in all. */
static struct fake *draw_mailbox(struct rng *rng, uint64_t total) {
    struct fake *f = fake_new();
    f->limited = true;
    f->partitions = 2 + (uint32_t)rng_below(rng, 7);
    f->route = rng_below(rng, 2) ? MR_ROUTE_ROUND_ROBIN : MR_ROUTE_LEAST_LOADED;
    for (uint64_t part; total; total -= part) {
        part = 1 + rng_below(rng, total);
        f->capacity[rng_below(rng, f->partitions)] += part;
    }
    return f;
}

Test(reroute, nothing_is_refused_until_every_partition_is_full) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng = {seed};
        int total = MESSAGES - (int)rng_below(&rng, MESSAGES / 2);
        struct fake *f = draw_mailbox(&rng, (uint64_t)total);
        mr_client *client = fake_client(f, TIMEOUT_MS);
        uint64_t padding = 1 + rng_below(&rng, PAYLOAD_BYTES_MAX);
        for (int i = 0; i < MESSAGES; i++) {
            publish(client, i, rng_below(&rng, padding), false);
            if (!rng_below(&rng, 300))
                cr_assert_eq(mr_client_flush(client, TIMEOUT_MS, NULL), MR_OK);
        }
        cr_assert_eq(mr_client_close(client, TIMEOUT_MS, NULL), MR_OK);
        check_stored(f, seed);
        for (int i = 0; i < total; i++)
            if (codes[i] != MR_OK)
                cr_assert_fail("seed %d: message %d of %d has code %d", (int)seed, i, total, codes[i]);
        fake_free(f);
    }
}

static void disturb(struct fake *f, struct rng *rng) {
    uint64_t partition = rng_below(rng, f->partitions);
    switch (rng_below(rng, 4)) {
    case 0:
        SCRIPT(f, f->capacity[partition] += rng_below(rng, 100));
        break;
    case 1:
        SCRIPT(f, f->down[partition] = !f->down[partition]);
        break;
    case 2:
        SCRIPT(f, f->crash_code = rng_below(rng, 2) ? ERR_UNKNOWN : ERR_BUSY);
        break;
    default:
        SCRIPT(f, f->refuse_code = ERR_BUSY, f->refuse_times = 1);
    }
}

/* Lets the client send a few more batches, so that it acts on the faults, and then ends them. */
static void recover(struct fake *f, int last) {
    size_t seen;
    usec_t until = clock_now() + 10 * USEC_MS;
    SCRIPT(f, seen = f->published_count);
    FAKE_WAIT(f, codes[last] != PENDING || f->published_count > seen + 8 || clock_now() > until);
    SCRIPT(f, f->crash_code = 0, memset(f->down, 0, sizeof f->down));
    fake_send_loads(f);
}

Test(reroute, faults_cause_no_duplicate_and_no_disorder) {
    enum { BURST = 300 };
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng = {seed};
        struct fake *f =
            draw_mailbox(&rng, MESSAGES / 2 + rng_below(&rng, 10 * (uint64_t)MESSAGES) * (seed % 2));
        if (seed % 3 == 0)
            f->route = MR_ROUTE_KEY;
        mr_client *client = fake_client(f, TIMEOUT_MS);
        for (int i = 0; i < MESSAGES; i++) {
            if (!rng_below(&rng, 60))
                disturb(f, &rng);
            publish(client, i, rng_below(&rng, PAYLOAD_BYTES_MAX),
                    f->route == MR_ROUTE_KEY && !rng_below(&rng, 200));
            if ((i + 1) % BURST == 0)
                recover(f, i);
        }
        cr_assert_eq(mr_client_close(client, TIMEOUT_MS, NULL), MR_OK);
        check_stored(f, seed);
        fake_free(f);
    }
}

/* The partitions that store some messages, one bit for each. */
static unsigned partitions_used(mr_client *client, const char *address) {
    mr_publication p = text("x");
    mr_receipt receipt;
    unsigned used = 0;
    for (int i = 0; i < 6; i++) {
        cr_assert_eq(mr_publish(client, address, &p, TIMEOUT_MS, &receipt, NULL), MR_OK);
        used |= 1U << receipt.partition;
    }
    return used;
}

STORY(reroute, a_partition_is_skipped_while_it_is_down, f->partitions = 3, f->down[0] = true) {
    cr_assert_eq(partitions_used(client, "orders"), 6);
    FAKE_WAIT(f, f->published_count == 6);
    SCRIPT(f, f->down[1] = true); /* the client learns this from a refusal */
    cr_assert_eq(partitions_used(client, "orders"), 4);
    SCRIPT(f, f->down[0] = f->down[1] = false);
    fake_send_loads(f);
    cr_assert_eq(partitions_used(client, "orders"), 7);
}

STORY(reroute, new_room_is_found_at_once, f->partitions = 4, f->limited = true) {
    mr_publication p = text("x");
    cr_assert_eq(mr_publish(client, "orders", &p, TIMEOUT_MS, NULL, NULL), MR_EFULL);
    FAKE_WAIT(f, f->published_count == 4);
    for (unsigned i = 0; i < 4; i++) {
        SCRIPT(f, f->capacity[i] = 6);
        cr_assert_eq(partitions_used(client, "orders"), 1U << i);
        cr_assert_eq(mr_publish(client, "orders", &p, TIMEOUT_MS, NULL, NULL), MR_EFULL);
    }
}

static void publish_all(void *client, const mr_receipt *receipt, const mr_error *error) {
    for (int i = 0; i < MESSAGES; i++)
        publish(client, i, 100, false);
}

/* A callback publishes the burst, so that its messages form one batch. */
STORY(reroute, a_full_mailbox_refuses_a_burst_after_few_attempts, f->partitions = 16, f->limited = true) {
    mr_publication p = text("x");
    cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, publish_all, client, NULL), MR_OK);
    FAKE_WAIT(f, codes[MESSAGES - 1] == MR_EFULL);
    FAKE_WAIT(f, f->published_count <= 4 * (size_t)f->partitions);
}

STORY(reroute, a_batch_of_a_lost_session_stays, f->partitions = 2, f->ignore_publishes = true) {
    publish(client, 0, 0, false);
    FAKE_WAIT(f, f->published_count == 1);
    SCRIPT(f, f->ignore_publishes = false, f->refuse_code = ERR_FULL, f->refuse_times = 1);
    fake_disconnect(f);
    FAKE_WAIT(f, codes[0] != PENDING);
    cr_assert_eq(codes[0], MR_EUNKNOWN);
}

STORY(reroute, messages_behind_a_waiting_key_find_room, f->partitions = 4, f->route = MR_ROUTE_KEY,
      f->limited = true) {
    uint64_t of_key = batch_key_hash(&(int){0}, sizeof(int)) % 4, with_room = (of_key + 1) % 4;
    SCRIPT(f, f->down[of_key] = true, f->capacity[of_key] = f->capacity[with_room] = 10);
    publish(client, 0, 0, true);
    cr_assert_eq(partitions_used(client, "orders"), 1U << with_room);
    SCRIPT(f, f->down[of_key] = false);
    FAKE_WAIT(f, codes[0] == MR_OK);
}
