// SPDX-License-Identifier: Apache-2.0
/* AMQP 1.0 messages in a mailbox: conversion of properties to headers and back. */
#include <criterion/criterion.h>
#include <string.h>

#include "amqp/conversion.h"
#include "amqp/message.h"
#include "amqp/v10/terminus.h"
#include "amqp/value.h"
#include "unit/amqp/delivered.h"

#define HEADER     "\0Sp\xc0\x04\x02\x41\x50\x07"                    /* durable, priority 7 */
#define HOP        "\0Sq\xc1\x07\x02\xa3\x01x\xa1\x01y"              /* delivery annotation */
#define PROPERTIES "\0Ss\xc0\x0c\x04\x53\x07@@\xa1\x05order"         /* message-id 7, subject */
#define GROUP      "\0Ss\xc0\x0e\x0b@@@@@@@@@@\xa1\x01k"             /* group-id */
#define MORE       "\0St\xc1\x0b\x04\xa1\x01n\x54\xfb\xa1\x02ok\x41" /* n = -5, ok = true */
#define DATA       "\0Su\xa0\x03one"
/* headers of a first delivery */
#define DURABLE    "\0Sp\xd0\0\0\0\x0d\0\0\0\x05\x41@@\x41\x70\0\0\0\0"
#define PLAIN      "\0Sp\xd0\0\0\0\x0d\0\0\0\x05@@@\x41\x70\0\0\0\0"
#define URGENT     "\0Sp\xd0\0\0\0\x0e\0\0\0\x05\x41\x50\x07@\x41\x70\0\0\0\0"

static void expect_bytes(const mr_publication *p, uint32_t attempt, const char *expected, size_t size) {
    struct delivered d = {0};
    struct encoder head = {0};
    size_t payload_size;
    deliver(&d, p, attempt);
    const void *payload = mr_message_payload(&d.message, &payload_size);
    conversion_head(&d.message, 0, false, NULL, &head);
    encode_raw(&head, payload, payload_size);
    cr_assert_eq(head.size, size);
    cr_assert(size == 0 || memcmp(head.data, expected, size) == 0);
    encoder_free(&head);
    batch_builder_free(&d.batch);
}

static void expect_header(const mr_publication *p, const char *name, const char *value) {
    for (size_t i = 0; i < p->headers_count; i++)
        if (strcmp(p->headers[i].name, name) == 0) {
            cr_expect(p->headers[i].value_size == strlen(value) &&
                          memcmp(p->headers[i].value, value, strlen(value)) == 0,
                      "%s is %.*s", name, (int)p->headers[i].value_size, (const char *)p->headers[i].value);
            return;
        }
    cr_expect(!*value, "%s is missing", name);
}

#define PARSE(in, text)   cr_assert_null(incoming_parse(in, text, sizeof text - 1))
#define RETURNS(in, text) expect_bytes(&(in)->publication, 1, text, sizeof text - 1)

Test(message, a_data_section_becomes_the_payload) {
    struct incoming in = {0};
    PARSE(&in, DATA);
    cr_expect_eq(in.publication.payload_size, 3);
    cr_expect_eq(in.publication.headers_count, 0);
    RETURNS(&in, DURABLE DATA);
    incoming_free(&in);
}

Test(message, properties_become_headers_and_are_restored_exactly) {
    struct incoming in = {0};
    PARSE(&in, HEADER HOP PROPERTIES MORE DATA);
    expect_header(&in.publication, "message-id", "7");
    expect_header(&in.publication, "subject", "order");
    expect_header(&in.publication, "n", "-5");
    expect_header(&in.publication, "ok", "true");
    RETURNS(&in, URGENT PROPERTIES MORE DATA);
    PARSE(&in, GROUP DATA);
    cr_expect(in.publication.key_size == 1 && *(const char *)in.publication.key == 'k');
    RETURNS(&in, PLAIN GROUP DATA);
    incoming_free(&in);
}

Test(message, each_kind_of_body_is_restored_exactly) {
    static const struct {
        const char *bytes;
        size_t size, payload;
    } bodies[] = {
#define BODY(text, payload) {text, sizeof text - 1, payload}
        BODY("\0Sw\xa1\x02hi", 2),               /* a string */
        BODY("\0Sw\xb1\0\0\0\x02hi", 2),         /* with a long size */
        BODY("\0Su\xb0\0\0\0\x02hi", 2),         /* data with a long size */
        BODY("\0Sw\x54\x05", 5),                 /* a number */
        BODY("\0Sw@", 4),                        /* null */
        BODY("\0Su\xa0\x01x\0Su\xa0\x01y", 12),  /* two data sections */
        BODY("\0Su\xa0\x01x\0Sx\xc1\x01\0", 12), /* with a footer */
        BODY("", 0),                             /* none, as Qpid Proton writes null */
    };
    struct incoming in = {0};
    for (size_t i = 0; i < sizeof bodies / sizeof *bodies; i++) {
        cr_assert_null(incoming_parse(&in, bodies[i].bytes, bodies[i].size));
        cr_expect_eq(in.publication.payload_size, bodies[i].payload);
        char expected[64] = PLAIN;
        memcpy(expected + sizeof PLAIN - 1, bodies[i].bytes, bodies[i].size);
        expect_bytes(&in.publication, 1, expected, sizeof PLAIN - 1 + bodies[i].size);
    }
    incoming_free(&in);
}

Test(message, a_redelivery_shows_its_delivery_count) {
    struct incoming in = {0};
    PARSE(&in, HEADER PROPERTIES DATA);
    static const char counted[] =
        "\0Sp\xd0\0\0\0\x0e\0\0\0\x05\x41\x50\x07@\x42\x70\0\0\0\x02" PROPERTIES DATA;
    expect_bytes(&in.publication, 3, counted, sizeof counted - 1);
    incoming_free(&in);
}

Test(message, native_headers_become_sections) {
    mr_header headers[] = {{"subject", "tea", 3}, {"size", "\xff", 1}, {"amqp", "no sections", 11}};
    mr_publication p = {.payload = "one",
                        .payload_size = 3,
                        .key = "k",
                        .key_size = 1,
                        .headers = headers,
                        .headers_count = 2};
    static const char expected[] = DURABLE "\0Ss\xd0\0\0\0\x15\0\0\0\x0b@@@\xa1\x03tea@@@@@@\xa1\x01k"
                                   "\0St\xd1\0\0\0\x0d\0\0\0\x02\xa1\x04size\xa0\x01\xff" DATA;
    expect_bytes(&p, 1, expected, sizeof expected - 1);
    p.headers = &headers[2];
    p.headers_count = 1;
    p.key_size = 0;
    headers[2] = (mr_header){"amqp", "", 0}; /* valid header, but the payload has no sections */
    static const char other[] = DURABLE "\0St\xd1\0\0\0\x0c\0\0\0\x02\xa1\x04"
                                "amqp\xa1\0" DATA;
    expect_bytes(&p, 1, other, sizeof other - 1);
}

Test(message, malformed_messages_are_refused) {
    struct incoming in = {0};
    static const char *const wrong[] = {"hello", "\0Su\xa0\x01xx", "\0Su\xa0\x05one", "\0S\x10\xc0\x01",
                                        "\0Ss\xc0\xff\x01"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_expect(incoming_parse(&in, wrong[i], 1 + strlen(wrong[i] + 1)), "%zu", i);
    incoming_free(&in);
}

Test(message, descriptors_may_be_symbols_or_long_numbers) {
    struct incoming in = {0};
    PARSE(&in, "\0\xa3\020amqp:header:list\xc0\x04\x02\x41\x50\x07\0\xa3\020amqp:data:binary\xa0\x03one");
    cr_expect_eq(in.publication.priority, 7);
    cr_expect_eq(in.publication.payload_size, 3);
    RETURNS(&in, URGENT DATA);
    PARSE(&in, HEADER "\0\x80\0\0\0\0\0\0\0\x75\xa0\x03one");
    RETURNS(&in, URGENT DATA);
    incoming_free(&in);
}

Test(message, a_second_properties_section_cannot_hide_a_user_id) {
    struct incoming in = {0};
    static const char twice[] = "\0Ss\xc0\x05\x02@\xa0\x01x\0Ss\xc0\x05\x02@\xa0\x01y" DATA;
    cr_expect(strstr(incoming_parse(&in, twice, sizeof twice - 1), "twice"));
    incoming_free(&in);
}

Test(message, addresses) {
    static const char *const cases[][4] = {/* prefix, address, name (NULL: invalid), part */
                                           {"", "a_3ab/audit", "a_3ab", "audit"},
                                           {"", "/queues/a%2Fb", ":a/b", ""},
                                           {"", "vh.x.q", ":vh.x.q", ""},
                                           {"vh.x.", "q", "vh.x.q", ""},
                                           {"vh.x.", "/exchanges/e/a%20b/c", "vh.x.e", "a b/c"},
                                           {"", "/queues/"},
                                           {"", "/queues/a%00"},
                                           {"", "/exchanges//k"},
                                           {"", "/topics/k"},
                                           {"", "q/"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *const *c = cases[i];
        struct terminus t;
        cr_assert_eq(terminus_parse(c[0], c[1], strlen(c[1]), &t), c[2] != NULL, "%s", c[1]);
        cr_expect(!c[2] || (strcmp(t.name, c[2]) == 0 && strcmp(t.part, c[3]) == 0), "%s", c[1]);
    }
}

Test(value, a_boolean_has_the_form_that_rabbitmqs_clients_expect) {
    struct encoder e = {0};
    amqp_write_bool(&e, true);
    amqp_write_bool(&e, false);
    cr_assert_eq(e.size, 4);
    cr_expect_arr_eq(e.data, "\x56\1\x56\0", 4);
    encoder_free(&e);
}
