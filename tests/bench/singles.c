// SPDX-License-Identifier: Apache-2.0
/*
 * Publishes to partition 0 with one batch for each message, as many slow publishers would, but with hundreds
 * in flight. The library would pack them together, so this program writes the frames itself.
 *
 *   singles PORT MAILBOX COUNT BYTES MIN_DELAY_MS MAX_DELAY_MS PRIORITIES TTL_MS
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/level.h"
#include "base/xalloc.h"
#include "client.pb-c.h"
#include "common.pb-c.h"
#include "proto/attributes.h"
#include "proto/frames.h"

enum { IN_FLIGHT = 1024, BUFFER_BYTES = 1 << 20 };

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
    hello.version_min = LEVEL_PARTITIONS;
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

int main(int argc, char **argv) {
    require(argc == 9, "usage: singles PORT MAILBOX COUNT BYTES MIN_DELAY_MS MAX_DELAY_MS PRIORITIES TTL_MS");
    uint64_t count = strtoull(argv[3], NULL, 10), bytes = strtoull(argv[4], NULL, 10);
    long low = strtol(argv[5], NULL, 10), high = strtol(argv[6], NULL, 10);
    long priorities = strtol(argv[7], NULL, 10), ttl = strtol(argv[8], NULL, 10);
    char *payload = xcalloc(1, bytes + 1);
    struct producer_id producer;
    Mr__Publish m = MR__PUBLISH__INIT;
    require(getentropy(&producer, sizeof producer) == 0, "no random numbers");
    srandom(get_u32(producer.bytes));
    m.mailbox_id = open_mailbox((uint16_t)strtol(argv[1], NULL, 10), argv[2]);
    for (uint64_t stored = 0; stored < count;) {
        while (m.request < count && m.request < stored + IN_FLIGHT) {
            struct batch_attributes a = {.delay = 1000 * (low + random() % (high - low + 1)),
                                         .priority = (uint8_t)(random() % priorities),
                                         .ttl = 1000 * ttl};
            struct batch_builder b = {0};
            batch_add_with(&b, &a, NULL, 0, NULL, 0, payload, bytes);
            m.request++;
            batch_finish(&b, &producer, m.request, m.request - 1, 0, 0);
            put(FRAME_PUBLISH, &m.base, b.data, b.size);
            batch_builder_free(&b);
        }
        Mr__Receipts *r = await(FRAME_RECEIPTS, &mr__receipts__descriptor);
        if (r->n_refused)
            require(false, r->refused[0]->text);
        stored += r->n_receipts;
        mr__receipts__free_unpacked(r, NULL);
    }
    free(payload);
    return 0;
}
