// SPDX-License-Identifier: Apache-2.0
/*
 * Publishes to partition 0 with one batch for each message, as many slow publishers would, but with hundreds
 * in flight. The library would pack them together, so this program writes the frames itself.
 * A body begins with its number in 12 digits, counted from FIRST. After a refusal, the program tries again
 * each second, until it has stored nothing for PATIENCE_S. Both default to 0.
 *
 *   singles PORT MAILBOX COUNT BYTES MIN_DELAY_MS MAX_DELAY_MS PRIORITIES TTL_MS [FIRST PATIENCE_S]
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/level.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "client.pb-c.h"
#include "common.pb-c.h"
#include "proto/attributes.h"
#include "proto/frames.h"

enum { IN_FLIGHT = 1024, BUFFER_BYTES = 1 << 20 };
enum { NUMBER_DIGITS = 12, REFUSAL_BYTES = 256 };

static FILE *in, *out;

static void require(bool ok, const char *otherwise) {
    if (ok)
        return;
    fprintf(stderr, "singles: %s\n", otherwise);
    exit(1);
}

static void put(uint16_t type, const ProtobufCMessage *header, const void *body, size_t body_size) {
    uint8_t head[512] = {0};
    require(protobuf_c_message_get_packed_size(header) <= sizeof head - FRAME_PREFIX_BYTES, "name too long");
    size_t size = protobuf_c_message_pack(header, head + FRAME_PREFIX_BYTES);
    put_u32(head, (uint32_t)(FRAME_PREFIX_BYTES - 4 + size + body_size));
    put_u16(head + 4, type);
    put_u32(head + 8, (uint32_t)size);
    fwrite(head, 1, FRAME_PREFIX_BYTES + size, out);
    fwrite(body, 1, body_size, out);
}

/* The header of the next frame of this type. */
static void *await(uint16_t type, const ProtobufCMessageDescriptor *descriptor) {
    static uint8_t rest[BUFFER_BYTES];
    uint8_t prefix[FRAME_PREFIX_BYTES];
    require(fflush(out) == 0, "cannot send");
    do {
        require(fread(prefix, sizeof prefix, 1, in) == 1, "the connection has ended");
        size_t size = get_u32(prefix) - (FRAME_PREFIX_BYTES - 4);
        require(size <= sizeof rest && fread(rest, 1, size, in) == size, "cannot read a frame");
        if (get_u16(prefix + 4) == FRAME_FAIL)
            require(false, mr__fail__unpack(NULL, size, rest)->text);
    } while (get_u16(prefix + 4) != type);
    return protobuf_c_message_unpack(descriptor, NULL, get_u32(prefix + 8), rest);
}

/* Returns the mailbox's id. */
static uint64_t open_mailbox(uint16_t port, char *mailbox) {
    static char buffer[BUFFER_BYTES];
    struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
    Mr__Hello hello = MR__HELLO__INIT;
    Mr__Lookup lookup = MR__LOOKUP__INIT;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    require(connect(fd, (struct sockaddr *)&address, sizeof address) == 0, "cannot connect");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    in = fdopen(fd, "r");
    out = fdopen(dup(fd), "w");
    setvbuf(out, buffer, _IOFBF, sizeof buffer);
    hello.version_min = LEVEL_OLDEST;
    hello.version_max = RELEASE_LEVEL;
    hello.frame_bytes_max = BUFFER_BYTES;
    put(FRAME_HELLO, &hello.base, "", 0);
    mr__welcome__free_unpacked(await(FRAME_WELCOME, &mr__welcome__descriptor), NULL);
    lookup.request = 1;
    lookup.mailbox = mailbox;
    put(FRAME_LOOKUP, &lookup.base, "", 0);
    Mr__MailboxInfo *info = await(FRAME_MAILBOX_INFO, &mr__mailbox_info__descriptor);
    uint64_t id = info->mailbox_id;
    mr__mailbox_info__free_unpacked(info, NULL);
    return id;
}

struct series {
    uint64_t first, bytes;
    long low_ms, high_ms, priorities, ttl_ms;
    struct producer_id producer;
    char *payload;
};

/* The request is also the batch's sequence. */
static void publish(const struct series *s, const Mr__Publish *m) {
    struct batch_attributes a = {.delay = 1000 * (s->low_ms + random() % (s->high_ms - s->low_ms + 1)),
                                 .priority = (uint8_t)(random() % s->priorities),
                                 .ttl = 1000 * s->ttl_ms};
    struct batch_builder b = {0};
    uint64_t number = s->first + m->request - 1;
    for (int i = NUMBER_DIGITS - 1; i >= 0; i--, number /= 10)
        s->payload[i] = (char)('0' + number % 10);
    batch_add_with(&b, &a, NULL, 0, NULL, 0, s->payload, s->bytes);
    batch_finish(&b, &s->producer, m->request, m->request - 1, 0, 0);
    put(FRAME_PUBLISH, &m->base, b.data, b.size);
    batch_builder_free(&b);
}

/* Publishes the messages after *stored, until all are stored or one is refused. Keeps the refusal's text. */
static void publish_rest(const struct series *s, Mr__Publish *m, uint64_t count, uint64_t *stored,
                         char refusal[REFUSAL_BYTES]) {
    size_t unanswered = 0;
    m->request = *stored;
    refusal[0] = 0;
    do {
        for (; !refusal[0] && m->request < count && unanswered < IN_FLIGHT; unanswered++) {
            m->request++;
            publish(s, m);
        }
        Mr__Receipts *r = await(FRAME_RECEIPTS, &mr__receipts__descriptor);
        for (size_t i = 0; i < r->n_receipts; i++)
            *stored = MAX(*stored, r->receipts[i]->request);
        if (r->n_refused && !refusal[0])
            snprintf(refusal, REFUSAL_BYTES, "refused: %s", r->refused[0]->text);
        unanswered -= r->n_receipts + r->n_refused;
        mr__receipts__free_unpacked(r, NULL);
    } while (unanswered || (!refusal[0] && m->request < count));
}

int main(int argc, char **argv) {
    require(argc == 9 || argc == 11, "usage: singles PORT MAILBOX COUNT BYTES MIN_DELAY_MS MAX_DELAY_MS "
                                     "PRIORITIES TTL_MS [FIRST PATIENCE_S]");
    uint64_t count = strtoull(argv[3], NULL, 10);
    uint64_t patience_s = argc > 9 ? strtoull(argv[10], NULL, 10) : 0;
    struct series s = {.first = argc > 9 ? strtoull(argv[9], NULL, 10) : 0,
                       .bytes = strtoull(argv[4], NULL, 10),
                       .low_ms = strtol(argv[5], NULL, 10),
                       .high_ms = strtol(argv[6], NULL, 10),
                       .priorities = strtol(argv[7], NULL, 10),
                       .ttl_ms = strtol(argv[8], NULL, 10)};
    Mr__Publish m = MR__PUBLISH__INIT;
    s.payload = xcalloc(1, s.bytes + NUMBER_DIGITS);
    require(getentropy(&s.producer, sizeof s.producer) == 0, "no random numbers");
    srandom(get_u32(s.producer.bytes));
    m.mailbox_id = open_mailbox((uint16_t)strtol(argv[1], NULL, 10), argv[2]);
    char refusal[REFUSAL_BYTES];
    for (uint64_t stored = 0, vain_tries = 0; stored < count;) {
        uint64_t before = stored;
        publish_rest(&s, &m, count, &stored, refusal);
        vain_tries = stored == before ? vain_tries + 1 : 0;
        if (stored < count) {
            require(vain_tries < patience_s, refusal);
            fprintf(stderr, "singles: %s; trying again\n", refusal);
            sleep(1);
        }
    }
    free(s.payload);
    return 0;
}
