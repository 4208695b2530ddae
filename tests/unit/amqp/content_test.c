// SPDX-License-Identifier: Apache-2.0
/* AMQP 0-9-1 messages in a mailbox: conversion of properties to headers and back. */
#include "amqp/v091/content.h"

#include <criterion/criterion.h>
#include <string.h>

#include "unit/amqp/delivered.h"

/* The flags, then content-type, headers {n: 5, group-id: "k"}, delivery-mode, correlation-id. */
#define PROPERTIES                                                                                           \
    "\xb4\0\x04text\0\0\0\x16\x01nI\0\0\0\x05\x08group-idS\0\0\0\x01k\x02\x02"                               \
    "c1"

static amqp_pool_t pool;

static const char *parse(struct incoming *in, const char *exchange, const char *key, const char *properties,
                         size_t size) {
    struct content_source from = {exchange, key, "", {size, (void *)(uintptr_t)properties}};
    amqp_bytes_t user_id;
    return content_parse(in, &pool, &from, &user_id);
}

static bool is_text(amqp_bytes_t b, const char *text) {
    return b.len == strlen(text) && (b.len == 0 || memcmp(b.bytes, text, b.len) == 0);
}

static void expect_content(const mr_publication *p, const char *exchange, const char *key,
                           const char *properties, size_t size) {
    struct delivered d = {0};
    struct encoder scratch = {0};
    struct content c;
    deliver(&d, p, 1);
    content_of(&d.message, &(struct content_reader){.queue = "orders", .frame_max = 4096}, &pool, &scratch,
               &c);
    cr_expect(is_text(c.exchange, exchange));
    cr_expect(is_text(c.key, key));
    cr_expect_eq(c.size, size);
    cr_expect(memcmp(c.properties, properties, size) == 0);
    encoder_free(&scratch);
    batch_builder_free(&d.batch);
}

static const mr_header *header(const struct incoming *in, const char *name) {
    for (size_t i = 0; i < in->publication.headers_count; i++)
        if (strcmp(in->headers[i].name, name) == 0)
            return &in->headers[i];
    return NULL;
}

Test(content, a_number_in_group_id_is_the_key_and_stays_a_header) {
    static const char properties[] = "\x20\0\0\0\0\x0e\x08group-idI\0\0\0\x12";
    struct incoming in = {0};
    init_amqp_pool(&pool, 4096);
    cr_assert_null(parse(&in, "", "orders", properties, sizeof properties - 1));
    cr_expect(in.publication.key_size == 2 && memcmp(in.publication.key, "18", 2) == 0);
    cr_expect_not_null(header(&in, "group-id"));
    incoming_free(&in);
    empty_amqp_pool(&pool);
}

Test(content, properties_become_headers_and_are_restored_exactly) {
    struct incoming in = {0};
    init_amqp_pool(&pool, 4096);
    cr_assert_null(parse(&in, "news", "eu.de", PROPERTIES, sizeof PROPERTIES - 1));
    cr_expect(memcmp(header(&in, "content-type")->value, "text", 4) == 0);
    cr_expect(memcmp(header(&in, "correlation-id")->value, "c1", 2) == 0);
    cr_expect(header(&in, "n")->value_size == 1 && *(const char *)header(&in, "n")->value == '5');
    cr_expect(in.publication.key_size == 1 && *(const char *)in.publication.key == 'k');
    expect_content(&in.publication, "news", "eu.de", PROPERTIES, sizeof PROPERTIES - 1);
    incoming_free(&in);
    empty_amqp_pool(&pool);
}

Test(content, no_properties_stay_none) {
    struct incoming in = {0};
    init_amqp_pool(&pool, 4096);
    cr_assert_null(parse(&in, "", "orders", "\0", 2));
    expect_content(&in.publication, "", "orders", "\0", 2);
    incoming_free(&in);
    empty_amqp_pool(&pool);
}

Test(content, large_properties_span_several_headers) {
    static char text[FRAMING_FRAME_BYTES_MAX], encoded[FRAMING_FRAME_BYTES_MAX + 100];
    struct incoming in = {0};
    init_amqp_pool(&pool, 4096);
    for (size_t edge = MESSAGE_HEAD_BYTES_MAX; edge < sizeof text; edge += MESSAGE_HEAD_BYTES_MAX)
        for (size_t length = edge - 24; length < edge - 10; length++) {
            amqp_table_entry_t entry = {bytes_text("h"), field_of_text((amqp_bytes_t){length, text})};
            amqp_basic_properties_t p = {._flags = AMQP_BASIC_HEADERS_FLAG, .headers = {1, &entry}};
            int size = amqp_encode_properties(AMQP_BASIC_CLASS, &p, (amqp_bytes_t){sizeof encoded, encoded});
            cr_assert_null(parse(&in, "x", "k", encoded, (size_t)size));
            expect_content(&in.publication, "x", "k", encoded, (size_t)size);
        }
    incoming_free(&in);
    empty_amqp_pool(&pool);
}

/* Neither of the last two headers is the head of this message. */
Test(content, native_headers_become_properties) {
    mr_header headers[] = {
        {"reply-to", "back", 4}, {"size", "\xff", 1}, {"amqp", "\0Su\xa0\x04", 5}, {"amqp-0-9-1", "x", 1}};
    mr_publication p = {.payload = "one", .payload_size = 3, .headers = headers, .headers_count = 4};
    init_amqp_pool(&pool, 4096);
    expect_content(&p, "", "orders",
                   "\x32\0\0\0\0\x0b\x04sizex\0\0\0\x01\xff\x02\x04"
                   "back",
                   23);
    empty_amqp_pool(&pool);
}

Test(content, malformed_properties_are_refused) {
    struct incoming in = {0};
    init_amqp_pool(&pool, 4096);
    for (size_t cut = 0; cut < sizeof PROPERTIES - 1; cut++)
        cr_expect_not_null(parse(&in, "", "orders", PROPERTIES, cut), "%zu", cut);
    incoming_free(&in);
    empty_amqp_pool(&pool);
}
