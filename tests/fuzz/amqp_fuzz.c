// SPDX-License-Identifier: Apache-2.0
/* Messages of AMQP 1.0, or frames of AMQP 0-9-1. Accepted messages must be delivered unchanged. */
#include <stdlib.h>
#include <string.h>

#include "amqp/reading.h"
#include "amqp/sections.h"
#include "amqp/v091/content.h"
#include "amqp/v091/table_check.h"
#include "amqp/v10/terminus.h"
#include "base/minmax.h"
#include "front/arguments.h"
#include "fuzz.h"
#include "model/death_headers.h"
#include "model/exchange_arguments.h"
#include "unit/amqp/delivered.h"

#define WALL (1800000000 * USEC_S)

enum { FRAME_MAX = 65536 };

static struct incoming in;
static amqp_pool_t pool;

/* A client of AMQP 0-9-1 must be able to read a converted message, and to publish it again. */
static void check_converted_content(const mr_message *m) {
    struct content_reader reader = {.queue = "orders", .frame_max = FRAME_MAX};
    struct encoder scratch = {0}, body = {0};
    struct content c;
    recycle_amqp_pool(&pool);
    content_of(m, &reader, &pool, &scratch, &c);
    amqp_bytes_t properties = {c.size, (void *)(uintptr_t)c.properties};
    EXPECT(table_check_properties(properties) && properties_decode(&pool, properties));
    if (c.has_sections)
        conversion_join_body(m, &body);
    encoder_free(&scratch);
    encoder_free(&body);
}

static void check_converted_head(const mr_message *m) {
    struct encoder head = {0};
    enum section section = 0;
    struct amqp_value v;
    EXPECT(conversion_head(m, 0, false, "orders", &head));
    struct amqp_cursor c = {head.data, head.data + head.size};
    while (c.at < c.end && section != DATA)
        EXPECT(section_read(&c, &section, &v));
    encoder_free(&head);
}

/* Exchanges read the header "amqp", which a native publisher may have written too. */
static void check_routed_head(const uint8_t *head, size_t size) {
    struct annotations all = {0};
    struct copy_keys keys;
    char room[ANNOTATION_NUMBER_BYTES];
    size_t text_size;
    annotations_read_head(&all, head, size);
    for (size_t i = 0; i < all.count; i++) {
        EXPECT(all.items[i].value >= head && all.items[i].value + all.items[i].value_size <= head + size);
        annotation_text(&all.items[i], room, &text_size);
    }
    copy_keys_read_annotation(head, size, &keys);
    for (size_t i = 0; i < keys.count; i++)
        EXPECT(strlen(keys.items[i]) < ROUTE_NAME_BYTES);
    copy_keys_free(&keys);
}

static void check_address(const uint8_t *data, size_t size) {
    struct terminus t;
    char text[ERR_DETAIL_BYTES], shown[64];
    snprintf(text, sizeof text, "%.*s", (int)MIN(size, sizeof text), (const char *)data);
    bool is_valid = terminus_parse("vh.a.", (const char *)data, size, &t);
    terminus_show_names("vh.a.", is_valid ? t.name : "", text, shown, sizeof shown);
    EXPECT(strlen(shown) < sizeof shown);
}

static void check_message(const uint8_t *data, size_t size) {
    struct delivered d = {0};
    struct encoder head = {0};
    check_routed_head(data, size);
    check_address(data, size);
    if (incoming_parse(&in, data, size))
        return;
    deliver(&d, &in.publication, 2);
    check_converted_content(&d.message);
    conversion_head(&d.message, 0, size % 2, "orders", &head);
    encoder_free(&head);
    batch_builder_free(&d.batch);
}

/* A native publisher may have written any bytes into the header. */
static void check_annotations(const uint8_t *data, size_t size) {
    mr_header header = {.name = ANNOTATIONS_HEADER, .value = data, .value_size = size};
    struct content_reader reader = {.queue = "orders", .frame_max = FRAME_MAX};
    struct delivered d = {0};
    struct encoder out = {0};
    struct content c;
    deliver(&d, &(mr_publication){.headers = &header, .headers_count = 1}, 1);
    conversion_head(&d.message, 0, size % 2, "orders", &out);
    EXPECT(!incoming_parse(&in, out.data, out.size));
    recycle_amqp_pool(&pool);
    content_of(&d.message, &reader, &pool, &out, &c);
    encoder_free(&out);
    batch_builder_free(&d.batch);
}

static void check_content(const uint8_t *properties, size_t size) {
    struct delivered d = {0};
    struct encoder scratch = {0};
    struct content c;
    struct content_source from = {"news", "eu.de", "replies", {size, (void *)(uintptr_t)properties}};
    struct content_reader reader = {.queue = "orders", .counts_deliveries = true, .frame_max = FRAME_MAX};
    amqp_bytes_t user_id;
    if (content_parse(&in, &pool, &from, &user_id))
        return;
    deliver(&d, &in.publication, 1);
    content_of(&d.message, &reader, &pool, &scratch, &c);
    EXPECT(c.key.len == 5 && memcmp(c.key.bytes, "eu.de", 5) == 0);
    EXPECT((c.size == size && memcmp(c.properties, properties, size) == 0) ||
           memmem(properties, size, "BCC", 3) || memmem(properties, size, "reply-to", 8) ||
           memmem(properties, size, "mailroom-", 9));
    reader.of_stream = true;
    content_of(&d.message, &reader, &pool, &scratch, &c);
    EXPECT(size > FRAME_MAX - 64 || memmem(c.properties, c.size, STREAM_OFFSET, strlen(STREAM_OFFSET)));
    outgoing_head(NULL, 0, &d.message, 0, false, "orders", &scratch);
    check_converted_head(&d.message);
    d.run.attempt = 2; /* the properties are written anew */
    content_of(&d.message, &reader, &pool, &scratch, &c);
    encoder_free(&scratch);
    batch_builder_free(&d.batch);
}

/* The filters of a link, and then the header "amqp" of a message. */
static void check_filters(const uint8_t *data, size_t size) {
    struct amqp_cursor c = {data, data + size};
    struct amqp_value filters;
    struct reading reading = {0};
    bool unknown;
    if (size <= UINT16_MAX && amqp_read(&c, &filters) &&
        !reading_of_filters(&reading, &filters, WALL, &unknown)) {
        mr_header head = {.name = MESSAGE_AMQP_HEADER, .value = c.at, .value_size = (size_t)(c.end - c.at)};
        struct delivered d = {0};
        struct encoder scratch = {0};
        deliver(&d, &(mr_publication){.headers = &head, .headers_count = 1}, 1);
        EXPECT(reading_selects(&reading, &d.message, &scratch) || filters.count);
        EXPECT(reading.start.value <= INT64_MAX);
        check_converted_content(&d.message);
        encoder_free(&scratch);
        batch_builder_free(&d.batch);
    }
    reading_free(&reading);
}

static void check_reading(const amqp_table_t *arguments) {
    struct reading reading = {0};
    bool given;
    if (!reading_of_arguments(&reading, arguments, WALL, &given))
        EXPECT(given ? reading.start.value <= INT64_MAX : reading.start.from == MR_FROM_NEW);
    reading_free(&reading);
}

static void check_routing(const amqp_table_t *table) {
    struct encoder e = {0};
    if (arguments_from_table(table, &e)) {
        struct exchange_change c = {.exchange = "vh.a.x", .declared.arguments = arguments_in(&e)};
        EXPECT(exchange_arguments_read(EXCHANGE_DELAYED, &c).name || !exchange_contradiction(&c));
        binding_arguments_read(arguments_in(&e), EXCHANGE_HEADERS, &c);
    }
    encoder_free(&e);
}

static void check_method(amqp_method_number_t method, amqp_bytes_t encoded) {
    struct mailbox_settings settings;
    void *fields;
    if (!table_check_method(method, encoded) || amqp_decode_method(method, &pool, encoded, &fields) < 0)
        return;
    if (method == AMQP_QUEUE_DECLARE_METHOD &&
        !arguments_settings(arguments_read(fields, &pool), "", &settings).name)
        EXPECT(settings.ttl >= 0 && !arguments_mismatch(&settings, &settings));
    if (method == AMQP_QUEUE_DECLARE_METHOD)
        EXPECT(arguments_valid(arguments_read(fields, &pool).arguments));
    else if (method == AMQP_EXCHANGE_DECLARE_METHOD)
        check_routing(&((amqp_exchange_declare_t *)fields)->arguments);
    else if (method == AMQP_BASIC_CONSUME_METHOD)
        check_reading(&((amqp_basic_consume_t *)fields)->arguments);
    else if (method == AMQP_QUEUE_BIND_METHOD)
        check_routing(&((amqp_queue_bind_t *)fields)->arguments);
}

static void check_frames(const uint8_t *data, size_t size) {
    struct framed f;
    for (int n; (n = framing_read(data, size, FRAME_MAX, &f)) > 0; data += n, size -= (size_t)n) {
        recycle_amqp_pool(&pool);
        if (f.type == AMQP_FRAME_METHOD && f.size >= 4)
            check_method(framing_u32(f.payload),
                         (amqp_bytes_t){f.size - 4, (void *)(uintptr_t)(f.payload + 4)});
        else if (f.type == AMQP_FRAME_HEADER && f.size >= FRAMING_CONTENT_BYTES)
            check_content(f.payload + FRAMING_CONTENT_BYTES, f.size - FRAMING_CONTENT_BYTES);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    if (!pool.pagesize)
        init_amqp_pool(&pool, 4096);
    if (data[0] & 1)
        check_frames(data + 1, size - 1);
    else if (data[0] & 2)
        check_annotations(data + 1, size - 1);
    else if (data[0] & 4)
        check_filters(data + 1, size - 1);
    else
        check_message(data + 1, size - 1);
    return 0;
}

static void seed_filter(const char *name, const char *value, const char *head, size_t size) {
    struct encoder e = {0};
    encode_u8(&e, 4);
    size_t map = amqp_begin(&e, AMQP_MAP32);
    amqp_write_symbol(&e, "f");
    encode_u8(&e, AMQP_DESCRIBED);
    amqp_write_symbol(&e, name);
    encode_raw(&e, value, strlen(value));
    amqp_end(&e, map, 2);
    encode_raw(&e, head, size);
    fuzz_finish(&e);
}

void fuzz_seeds(void) {
    static const char message[] =
        "\0\0Ss\xc0\x0c\x04\x53\x07@@"
        "\xa1\x05order\0St\xc1\x0b\x04\xa1\x01n\x54\xfb\xa1\x02ok\x41\0Su\xa0\x03one";
    static const char properties[] = "\xb6\0\x04text\0\0\0\x08\x01nI\0\0\0\x05\x02\x02"
                                     "c1\x15" CONTENT_REPLY_TO;
    struct encoder e = {0};
    amqp_table_entry_t arguments[] = {
        {bytes_text("x-message-ttl"), field_of_integer(5)},
        {bytes_text("x-dead-letter-exchange"), field_of_text(bytes_text("a:b"))}};
    amqp_queue_declare_t declare = {.queue = bytes_text("orders"), .durable = 1, .arguments = {2, arguments}};
    static const char annotated[] = "\0\0Sr\xc1\x1e\x04\xa3\x04x-cc\xc0\x04\x01\xa1\x01k"
                                    "\xa3\x03x-a\xe0\x0a\x02\x71\0\0\0\x01\0\0\0\x02\0Sw\xa1\x03one";
    static const char address[] = "\0/exchange/a%2Fb/'vh.a.c'";
    fuzz_seed(message, sizeof message - 1);
    fuzz_seed(annotated, sizeof annotated - 1);
    fuzz_seed(address, sizeof address - 1);
    const size_t head = sizeof message - sizeof "\0\0Su\xa0\x03one";
    seed_filter("rabbitmq:stream-offset-spec", "\xa1\0027D", message + 1, head);
    seed_filter("rabbitmq:stream-filter", "\xc0\x04\x01\xa1\x01v", message + 1, head);
    seed_filter("amqp:properties-filter", "\xc1\x10\x02\xa3\x07subject\xa1\x04&s:r", message + 1, head);
    seed_filter("amqp:application-properties-filter", "\xc1\x06\x02\xa1\x01n\x54\xfb", message + 1, head);
    amqp_table_entry_t reading[] = {{bytes_text(STREAM_OFFSET), field_of_text(bytes_text("7D"))},
                                    {bytes_text("x-stream-filter"), field_of_text(bytes_text("v"))}};
    encode_u8(&e, 1);
    framing_method(&e, 1, AMQP_BASIC_CONSUME_METHOD, &(amqp_basic_consume_t){.arguments = {2, reading}});
    framing_method(&e, 1, AMQP_QUEUE_DECLARE_METHOD, &declare);
    framing_content(&e, 1, FRAME_MAX, properties, sizeof properties - 1, "hello", 5);
    fuzz_finish(&e);
}
