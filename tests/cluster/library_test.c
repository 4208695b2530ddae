// SPDX-License-Identifier: Apache-2.0
/* The calls of the C library that the command line does not reach, with a real node. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

#define WAIT                  CLUSTER_WAIT_MS
#define MESSAGE(...)          (&(mr_publication){sizeof(mr_publication), __VA_ARGS__})
#define CONSUMER(...)         (&(mr_consumer_options){sizeof(mr_consumer_options), __VA_ARGS__})
#define GIVES(expected, call) cr_assert((call) == (expected), "%s: %s", mr_error_name(error.code), error.text)

static mr_error error;
static atomic_llong done;

static mr_consumer *consumer_of(const char *mailbox, const mr_consumer_options *options) {
    mr_consumer *k;
    GIVES(MR_OK, mr_consumer_open(client, mailbox, options, WAIT, &k, &error));
    return k;
}

static void on_fetched(void *ctx, uint64_t ready, const mr_error *failure) {
    done = failure ? INT64_MAX : (long long)ready;
}

static void expect_fetch(mr_consumer *k, uint32_t most, int messages, int left) {
    mr_message *m;
    done = -1;
    GIVES(MR_OK, mr_consumer_fetch_async(k, most, WAIT, on_fetched, NULL, &error));
    UNTIL(c, done >= 0);
    for (; mr_consumer_next(k, 0, &m, NULL) == MR_OK; messages--) {
        mr_ack(m);
        mr_message_free(m);
    }
    cr_assert(messages == 0 && done == left, "%d messages too few, %lld left", messages, (long long)done);
}

STORY_WITH_CLIENT(library, a_fetch_takes_what_is_ready_in_any_partition, .nodes = 1) {
    static const char large[1 << 20];
    SHELL(c, 0, "mailroom mailbox create q --partitions 3");
    mr_consumer *k = consumer_of("q", CONSUMER(.flags = MR_CONSUMER_PASSIVE));
    expect_fetch(k, 1, 0, 0);
    for (int i = 0; i < 20; i++)
        GIVES(MR_OK, mr_publish(client, "q", MESSAGE(large, sizeof large), WAIT, NULL, &error));
    expect_fetch(k, 0, 0, 20);
    expect_fetch(k, 1, 1, 19);
    expect_fetch(k, 5000, 19, 0);
}

STORY_WITH_CLIENT(library, a_cancelled_consumer_settles_but_no_longer_excludes_others, .nodes = 1) {
    mr_consumer *other;
    mr_message *m;
    uint64_t purged;
    SHELL(c, 0, "mailroom mailbox create q && mailroom publish q a b c");
    mr_consumer *sole = consumer_of("q", CONSUMER(.credit = 1, .flags = MR_CONSUMER_EXCLUSIVE));
    GIVES(MR_EINUSE, mr_consumer_open(client, "q", NULL, WAIT, &other, &error));
    GIVES(MR_OK, mr_consumer_next(sole, WAIT, &m, &error));
    mr_consumer_cancel(sole);
    GIVES(MR_OK, mr_mailbox_purge_ready(client, "q", WAIT, &purged, &error));
    cr_assert_eq(purged, 2);
    consumer_of("q", NULL);
    GIVES(MR_OK, mr_settle(m, MR_ACK, 0, WAIT, &error));
    mr_message_free(m);
}

STORY_WITH_CLIENT(library, credit_that_is_taken_away_brings_no_message, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create q");
    mr_consumer *k = consumer_of("q", CONSUMER(.credit = 10));
    GIVES(MR_OK, mr_consumer_credit(k, MR_CREDIT_NONE, &error));
    GIVES(MR_OK, mr_mailbox_purge(client, "q", WAIT, &error)); /* reaches the leader after the credit */
    SHELL(c, 0, "mailroom publish q a b c");
    expect_fetch(k, 0, 0, 3);
}

STORY_WITH_CLIENT(library, only_the_owner_reads_a_temporary_mailbox, .nodes = 1) {
    const mr_peeked_list *peeked;
    mr_temporary *mine, *second;
    mr_consumer *k;
    GIVES(MR_OK, mr_temporary_open(client, "mine", NULL, WAIT, &mine, &error));
    GIVES(MR_EEXISTS, mr_temporary_open(client, "mine", NULL, WAIT, &second, &error));
    GIVES(MR_OK, mr_temporary_open(client, NULL, NULL, WAIT, &second, &error));
    SHELL(c, 0, "mailroom publish mine secret");
    SHELL(c, 1, "mailroom mailbox peek mine");
    EXPECT_ERROR("belongs to another connection");
    GIVES(MR_EDENIED, mr_consumer_open(client, "mine", NULL, WAIT, &k, &error));
    GIVES(MR_EDENIED, mr_consumer_open(client, "mine", CONSUMER(.owner = second), WAIT, &k, &error));
    GIVES(MR_OK, mr_mailbox_peek(client, "mine", NULL, 5, 100, WAIT, &peeked, &error));
    cr_assert_eq(peeked->count, 1);
    mr_info_free(peeked);
    expect_fetch(consumer_of("mine", CONSUMER(.owner = mine, .flags = MR_CONSUMER_PASSIVE)), 1, 1, 0);
    SHELL(c, 0, "mailroom mailbox delete mine && mailroom mailbox create mine");
    GIVES(MR_OK, mr_temporary_close(mine, WAIT, &error));
    GIVES(MR_OK, mr_temporary_close(second, WAIT, &error));
    SHELL(c, 0, "mailroom mailbox show mine && ! mailroom mailbox list | grep amq.gen");
}

STORY_WITH_CLIENT(library, an_abandoned_consumer_can_come_back_to_an_auto_delete_mailbox, .nodes = 1) {
    mr_message *m;
    SHELL(c, 0, "mailroom mailbox create q --auto-delete && mailroom publish q kept");
    mr_consumer *k = consumer_of("q", NULL);
    mr_consumer_abandon(k);
    GIVES(MR_OK, mr_consumer_close(k, WAIT, &error));
    k = consumer_of("q", NULL);
    GIVES(MR_OK, mr_consumer_next(k, WAIT, &m, &error));
    mr_message_free(m);
    GIVES(MR_OK, mr_consumer_close(k, WAIT, &error));
    UNTIL(c, shell(c, "mailroom mailbox show q") == 1);
}

static void on_receipt(void *ctx, const mr_receipt *receipt, const mr_error *failure) {
    *(mr_receipt *)ctx = receipt ? *receipt : (mr_receipt){.duplicate = -1};
}

STORY_WITH_CLIENT(library, known_ids_take_no_offset, .nodes = 1) {
    mr_receipt receipts[60];
    char id[16];
    SHELL(c, 0, "mailroom mailbox create q --partitions 4 --dedup-window 1h");
    for (int i = 0; i < 60; i++) {
        snprintf(id, sizeof id, "%d", i / 2);
        GIVES(MR_OK,
              mr_publish_async(client, "q", MESSAGE(.id = id), WAIT, 0, on_receipt, &receipts[i], &error));
    }
    GIVES(MR_OK, mr_client_flush(client, WAIT, &error));
    mr_consumer *k = consumer_of("q", NULL);
    for (int i = 0; i < 30; i++) {
        mr_message *m;
        GIVES(MR_OK, mr_consumer_next(k, WAIT, &m, &error));
        const mr_receipt *r = &receipts[2 * strtol(mr_message_id(m), NULL, 10)];
        cr_assert(r->offset == mr_message_offset(m) && r->partition == mr_message_partition(m));
        cr_assert(r[0].duplicate == 0 && r[1].duplicate == 2);
        mr_ack(m);
        mr_message_free(m);
    }
    GIVES(MR_EINVALID, mr_publish(client, "q", MESSAGE(.id = ""), WAIT, NULL, &error));
    GIVES(MR_EINVALID, mr_publish(client, "q", MESSAGE(.priority = 256), WAIT, NULL, &error));
    GIVES(MR_EINVALID, mr_publish(client, "q", MESSAGE(.ttl_ms = -1), WAIT, NULL, &error));
    GIVES(MR_EINVALID, mr_publish(client, "q", MESSAGE(.delay_ms = INT64_MAX), WAIT, NULL, &error));
    GIVES(MR_EINVALID, mr_publish(client, "q", MESSAGE(.at_us = INT64_MAX), WAIT, NULL, &error));
}

static void echo_twice(void *ctx, mr_consumer *k, mr_message *request) {
    size_t size;
    const void *payload = mr_message_payload(request, &size);
    for (int i = 0; i < 2; i++)
        mr_reply(client, request, MESSAGE(payload, size), WAIT, NULL);
    mr_ack(request);
    mr_message_free(request);
}

static void on_echo(void *ctx, mr_message *reply, const mr_error *failure) {
    size_t size;
    done += reply && memcmp(mr_message_payload(reply, &size), ctx, sizeof(int)) == 0;
    mr_message_free(reply);
}

STORY_WITH_CLIENT(library, each_request_gets_its_own_first_reply, .nodes = 1) {
    int numbers[100];
    mr_message *reply;
    SHELL(c, 0, "mailroom mailbox create echo && mailroom mailbox create mute");
    mr_consumer *server = consumer_of("echo", CONSUMER(.consume = echo_twice));
    for (int i = 0; i < 100; i++) {
        numbers[i] = i;
        GIVES(MR_OK, mr_request_async(client, NULL, "echo", MESSAGE(&i, sizeof i), WAIT, on_echo, &numbers[i],
                                      &error));
    }
    UNTIL(c, done >= 100);
    GIVES(MR_ENOTFOUND, mr_request(client, NULL, "nobody", MESSAGE(""), WAIT, &reply, &error));
    GIVES(MR_ENOROUTE, mr_request(client, "amq.direct", "k", MESSAGE(""), WAIT, &reply, &error));
    cr_assert(mr_request(client, NULL, "mute", MESSAGE(""), 200, &reply, &error) != MR_OK && !reply);
    SHELL(c, 0, "mailroom mailbox delete $(mailroom mailbox list | grep -o 'amq.gen[^ ]*')");
    UNTIL(c, mr_request(client, NULL, "echo", MESSAGE(""), WAIT, &reply, &error) == MR_OK);
    mr_message_free(reply);
    GIVES(MR_OK, mr_consumer_close(server, WAIT, &error));
    cr_assert_eq(done, 100);
}
