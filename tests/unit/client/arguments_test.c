// SPDX-License-Identifier: Apache-2.0
/* Wrong arguments are refused with their cause before anything is sent, and short forms do what they say. */
#include <criterion/criterion.h>
#include <string.h>

#include "fake.h"

enum { WAIT_MS = 30000 };

static mr_error error;
static char large[UINT16_MAX + 2];

static void refused(int code, int expected, const char *cause) {
    cr_expect(code == expected && error.code == expected && strstr(error.text, cause),
              "%d '%s', expected %d '%s'", code, error.text, expected, cause);
}

static const char *letters(size_t count) {
    memset(large, 'x', count);
    large[count] = 0;
    return large;
}

#define PUBLISH(...)                                                                                         \
    mr_publish(client, "orders", &(mr_publication){sizeof(mr_publication), __VA_ARGS__}, WAIT_MS, NULL,      \
               &error)
#define ROUTE(...)                                                                                           \
    mr_exchange_publish(client, "e", "k", &(mr_publication){sizeof(mr_publication), __VA_ARGS__}, WAIT_MS,   \
                        &error)
#define DECLARE(...)                                                                                         \
    mr_exchange_declare(client, &(mr_exchange_options){sizeof(mr_exchange_options), __VA_ARGS__}, WAIT_MS,   \
                        &error)
#define BIND(...)                                                                                            \
    mr_binding_add(client, &(mr_binding_options){sizeof(mr_binding_options), "e", "orders", __VA_ARGS__},    \
                   WAIT_MS, &error)

STORY(arguments, of_a_publication) {
    mr_header many[MR_HEADERS_MAX + 1], nameless = {"", "v", 1}, long_value = {"h", large, UINT16_MAX + 1};
    for (size_t i = 0; i <= MR_HEADERS_MAX; i++)
        many[i] = (mr_header){"h", "v", 1};
    refused(PUBLISH(.key = large, .key_size = MR_KEY_BYTES_MAX + 1), MR_ETOOLARGE, "key of 1025 bytes");
    refused(PUBLISH(.headers = many, .headers_count = MR_HEADERS_MAX + 1), MR_ETOOLARGE, "65 headers");
    refused(PUBLISH(.headers = many, .headers_count = MR_HEADERS_MAX, .priority = 1), MR_ETOOLARGE,
            "attributes");
    refused(PUBLISH(.headers = &nameless, .headers_count = 1), MR_EINVALID, "name of 0 bytes");
    refused(PUBLISH(.headers = &long_value, .headers_count = 1), MR_ETOOLARGE, "value of 65536 bytes");
    refused(PUBLISH(.deaths_count = 1), MR_EINVALID, "deaths is NULL");
    refused(PUBLISH(.deaths = &(mr_dead){.mailbox = "q", .reason = "boredom"}, .deaths_count = 1),
            MR_EINVALID, "expected the reason");
    refused(ROUTE(.more_keys_count = 1), MR_EINVALID, "more_keys is NULL");
    refused(ROUTE(.more_keys = (const char *[1025]){0}, .more_keys_count = 1025), MR_EINVALID,
            "the message has more than 1024 keys");
    refused(ROUTE(.more_keys = (const char *[]){letters(256)}, .more_keys_count = 1), MR_EINVALID,
            "256 bytes");
    refused(mr_publish(client, "orders", &(mr_publication){sizeof(mr_publication)}, -7, NULL, &error),
            MR_EINVALID, "timeout of -7 ms");
    SCRIPT(f, cr_expect_eq(f->published_count, 0));
}

STORY(arguments, of_exchanges_and_policies) {
    mr_header nameless = {NULL, "v", 1}, long_value = {"h", large, 2000};
    refused(DECLARE("e", .type = 99), MR_EINVALID, "exchange type 99");
    refused(mr_exchange_create(client, "e", -1, 0, WAIT_MS, &error), MR_EINVALID, "exchange type -1");
    refused(BIND(.key = letters(256)), MR_EINVALID, "256 bytes");
    refused(BIND(.headers = &nameless, .headers_count = 1), MR_EINVALID, "has no name");
    refused(BIND(.headers = &long_value, .headers_count = 1), MR_ETOOLARGE, "1024 bytes in all");
    refused(mr_exchange_unbind(client, "e", NULL, "orders", WAIT_MS, &error), MR_EINVALID, "key");
    refused(
        mr_policy_set(client, &(mr_policy){sizeof(mr_policy), letters(256), .pattern = "x"}, WAIT_MS, &error),
        MR_EINVALID, "at most 255 bytes");
    SCRIPT(f, cr_expect_eq(f->requests, 0));
}

Test(arguments, words_of_settings) {
    cr_expect_eq(mr_durability_parse("synced"), MR_SYNCED);
    cr_expect_eq(mr_overflow_parse("drop-oldest"), MR_OVERFLOW_DROP_OLDEST);
    cr_expect(mr_durability_parse("eternal") == -1 && mr_durability_parse(NULL) == -1);
    cr_expect(mr_overflow_parse("") == -1 && mr_overflow_parse(NULL) == -1);
}

static mr_consumer *open_consumer(mr_client *client) {
    mr_consumer *k;
    cr_assert_eq(mr_consumer_open(client, "orders",
                                  &(mr_consumer_options){sizeof(mr_consumer_options), .credit = 9}, WAIT_MS,
                                  &k, NULL),
                 MR_OK);
    return k;
}

STORY(arguments, of_settlements) {
    mr_consumer *k = open_consumer(client);
    mr_message *m[3];
    fake_deliver(f, &(struct fake_delivery){.count = 3});
    for (int i = 0; i < 3; i++)
        cr_assert_eq(mr_consumer_next(k, WAIT_MS, &m[i], NULL), MR_OK);
    refused(mr_settle(m[0], 99, 0, WAIT_MS, &error), MR_EINVALID, "kind is 99");
    refused(mr_settle(m[0], MR_NACK, -5, WAIT_MS, &error), MR_EINVALID, "delay of -5 ms");
    cr_assert(mr_nack(m[0], 7) == MR_OK && mr_reject(m[1]) == MR_OK && mr_release(m[2]) == MR_OK);
    FAKE_WAIT(f, f->settles_count == 3);
    for (const struct fake_settle *s = f->settles; s < f->settles + 3; s++) {
        cr_expect_eq(s->kind, ((int[]){MR_NACK, MR_REJECT, MR_RELEASE})[s->first_offset]);
        cr_expect_eq(s->delay_us, s->kind == MR_NACK ? 7000 : 0);
        mr_message_free(m[s->first_offset]);
    }
    cr_assert_eq(mr_consumer_close(k, WAIT_MS, NULL), MR_OK);
}

STORY(arguments, a_fetch_needs_a_callback) {
    mr_consumer *k = open_consumer(client);
    cr_expect_eq(mr_consumer_fetch_async(k, 1, WAIT_MS, NULL, NULL, NULL), MR_EINVALID);
    cr_assert_eq(mr_consumer_close(k, WAIT_MS, NULL), MR_OK);
}
