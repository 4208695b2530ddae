// SPDX-License-Identifier: Apache-2.0
/*
 * Well-formed frames of AMQP 1.0 in any order, after a login, for the real engine and the installed
 * libqpid-proton. The input is a list of steps: a frame, an answer of the cluster, or a turn. Fields have
 * plausible values unless the input replaces them. Nothing may abort or leak, and the connection must end.
 */
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "amqp/server.h"
#include "amqp/v10/performative.h"
#include "amqp_cluster.h"
#include "base/log.h"
#include "fuzz.h"

enum step {
    OPEN,
    BEGIN,
    ATTACH,
    FLOW,
    TRANSFER,
    DISPOSITION,
    DETACH,
    END,
    CLOSE,
    TURN,
    ANSWER,
    DELIVER,
    SHUT,
    STEPS
};
enum { STEPS_MAX = 200, CHANNELS = 2, HANDLES = 4, DEPTH_MAX = 4, ODD = 0xe0 /* and above: any value */ };
enum { ERROR = 0x1d, RECEIVED = 0x23, SOURCE = 0x28, TARGET = 0x29, COORDINATOR = 0x30 };

static struct config config = {.memory_bytes_max = 64 * MIB, .message_bytes_max = KIB};
static struct server server = {.config = &config};

struct client {
    struct fuzz_input in;
    struct encoder out;
    int socket;
    unsigned channel;
    uint32_t deliveries[CHANNELS];
};

static unsigned choose(struct client *c, unsigned count) {
    return (unsigned)fuzz_take(&c->in, 1) % count;
}

/* ---- values ---- */

static uint8_t write_constructor(struct client *c, int depth) {
    static const uint8_t codes[] = {0x40, 0x41, 0x42, 0x43, 0x44, 0x45, 0x50, 0x52, 0x53, 0x56, 0x60, 0x70,
                                    0x73, 0x80, 0x82, 0x83, 0x94, 0x98, 0xa0, 0xa1, 0xa3, 0xd0, 0xd1, 0xf0};
    enum { COMPOUNDS = 3 };
    if (choose(c, 8) == 7)
        amqp_write_descriptor(&c->out, (uint8_t)choose(c, 256));
    uint8_t code = codes[choose(c, sizeof codes - (depth < DEPTH_MAX ? 0 : COMPOUNDS))];
    encode_u8(&c->out, code);
    return code;
}

static void write_contents(struct client *c, uint8_t code, int depth) {
    if (code < AMQP_LIST32) {
        unsigned size = code >= AMQP_BINARY8 ? choose(c, 256) : (1u << (code >> 4)) >> 5;
        if (code >= AMQP_BINARY8)
            encode_u8(&c->out, (uint8_t)size);
        for (unsigned i = 0; i < size; i++)
            encode_u8(&c->out, i < 8 ? (uint8_t)choose(c, 256) : 'x');
        return;
    }
    unsigned count = choose(c, 8);
    size_t begun = amqp_begin_element(&c->out);
    uint8_t element = code == AMQP_ARRAY32 ? write_constructor(c, depth + 1) : 0;
    for (unsigned i = 0; i < count; i++)
        write_contents(c, element ? element : write_constructor(c, depth + 1), depth + 1);
    amqp_end(&c->out, begun, count);
}

static void write_any(struct client *c, int depth) {
    write_contents(c, write_constructor(c, depth), depth);
}

static void write_list(struct client *c, unsigned code, const char *fields);

static void write_field(struct client *c, char kind) {
    static const char *const addresses[] = {"jobs", "/management", "/exchanges/x/k", "", "/wrong/"};
    static const char *const states[] = {"nn", "", "E", "", "bb*"};
    static const uint32_t numbers[] = {0, 1, 2, 5, 1000, INT32_MAX, INT32_MAX + 1u, UINT32_MAX};
    unsigned n = choose(c, 256);
    switch (n >= ODD ? '?' : kind) {
    case '?':
        write_any(c, 0);
        break;
    case 'a':
        amqp_write_string(&c->out, addresses[n % 5]);
        break;
    case 'b':
        amqp_write_bool(&c->out, n & 1);
        break;
    case 'h':
        amqp_write_uint(&c->out, n % HANDLES);
        break;
    case 'i': /* the next delivery-id, or the last one again */
        c->deliveries[c->channel] += !(n & 1);
        amqp_write_uint(&c->out, c->deliveries[c->channel] - 1);
        break;
    case 'm': /* a settle mode */
        encode_raw(&c->out, (uint8_t[]){AMQP_UBYTE, n % 4}, 2);
        break;
    case 'n':
        amqp_write_uint(&c->out, numbers[n % 8]);
        break;
    case 't':
        amqp_write_bytes(&c->out, AMQP_BINARY8, "tag", n % 4);
        break;
    case 'D':
        write_list(c, RECEIVED + n % 5, states[n % 5]);
        break;
    case 'E':
        write_list(c, ERROR, "*a*");
        break;
    case 'S':
        write_list(c, SOURCE, "an*nb******");
        break;
    case 'T':
        write_list(c, n % 8 == 7 ? COORDINATOR : TARGET, n % 8 == 7 ? "*" : "an*nb**");
        break;
    default:
        amqp_write_null(&c->out);
    }
}

/* fields: a letter for each, as in write_field. */
static void write_list(struct client *c, unsigned code, const char *fields) {
    amqp_write_descriptor(&c->out, (uint8_t)code);
    size_t begun = amqp_begin(&c->out, AMQP_LIST32);
    for (const char *kind = fields; *kind; kind++)
        write_field(c, *kind);
    amqp_end(&c->out, begun, (uint32_t)strlen(fields));
}

/* ---- steps ---- */

static void write_frame(struct client *c, enum step step) {
    static const char *const fields[] = {[OPEN] = "aan*n*****",
                                         [BEGIN] = "*nnn",
                                         [ATTACH] = "ahbmmST*bn****",
                                         [FLOW] = "nnnnhnnnbb",
                                         [TRANSFER] = "hitnbb*Dbb",
                                         [DISPOSITION] = "bnnbD",
                                         [DETACH] = "hbE",
                                         [END] = "E",
                                         [CLOSE] = "E"};
    static const char message[] = "\0Ss\xc0\x0e\x04\x44@\xa1\x04jobs\xa1\x03GET\0Su\xa0\x01x";
    size_t begun = c->out.size;
    encode_raw(&c->out, (uint8_t[]){0, 0, 0, 0, 2, 0, 0, (uint8_t)c->channel}, 8);
    write_list(c, PERFORMATIVE_OPEN + step, fields[step]);
    if (step == TRANSFER && choose(c, 2) == 0)
        encode_raw(&c->out, message, sizeof message - 1);
    put_u32(c->out.data + begun, __builtin_bswap32((uint32_t)(c->out.size - begun)));
}

static void turn(struct client *c, bool reads) {
    static char replies[CONNECTION_FRAME_BYTES];
    send(c->socket, c->out.data, c->out.size, MSG_NOSIGNAL);
    c->out.size = 0;
    do
        loop_turn(server.loop, 0);
    while (server.turns.light || server.turns.heavy);
    while (reads && recv(c->socket, replies, sizeof replies, 0) > 0) {
    }
}

static void take_step(struct client *c) {
    unsigned n = choose(c, 256), variant = n / STEPS;
    enum step step = n % STEPS;
    c->channel = variant % CHANNELS;
    if (step <= CLOSE)
        write_frame(c, step);
    else if (step == TURN)
        turn(c, variant % 4 < 3);
    else if (step == ANSWER)
        cluster_answer(server.loop, variant % 4 == 3);
    else if (step == DELIVER)
        cluster_deliver(3, variant == 1);
    else if (variant == 0 && server.connections)
        connection_shut(server.connections, "closed by the operator");
    else if (c->out.size) /* the gate's parser gets malformed frames too */
        c->out.data[c->out.size - 1 - choose(c, 256) % c->out.size] ^= (uint8_t)(1 << variant % 8);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const char login[] = "AMQP\3\1\0\0\0\0\0\x1b\2\1\0\0\0SA\xc0\x0e\2\xa3\5PLAIN\xa0\4\0u\0p"
                                "AMQP\0\1\0\0";
    int ends[2];
    if (!server.loop) {
        log_open("n1", "amqp", (struct log_settings){.level = LOG_ERROR});
        server.loop = loop_new(NULL);
    }
    bool lacks_memory = size % 4 == 0;
    hosts_set_spare(&server.hosts, lacks_memory ? 0 : (int64_t)config.memory_bytes_max, 0);
    EXPECT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
    struct client c = {.in = {data, size}, .socket = ends[0]};
    connection_accept(&server, ends[1], false);
    if (lacks_memory) /* leaves room for a few links */
        account_charge(&server.connections->memory[USE_OBJECTS], MEMORY_ASSURED_BYTES * 5 / 8);
    encode_raw(&c.out, login, sizeof login - 1);
    for (int i = 0; i < STEPS_MAX && c.in.size && server.connections; i++)
        take_step(&c);
    turn(&c, true);
    shutdown(c.socket, SHUT_WR);
    do
        turn(&c, true);
    while (cluster_answer(server.loop, false) || server.connections);
    EXPECT(server.hosts.root.account.used == 0 && server.unstored == 0);
    close(c.socket);
    encoder_free(&c.out);
    return 0;
}

/* A step, and a byte for each of its choices. */
#define STEP(choices, ...) encode_raw(&e, (uint8_t[(choices) + 1]){__VA_ARGS__}, (choices) + 1)

/* A sender and a receiver exchange messages, with each kind of address and outcome. */
void fuzz_seeds(void) {
    enum { SOURCE_ADDRESS = 7, TARGET_ADDRESS = 19, STATE = 8, ACCEPTED = 1, THOUSAND = 4 };
    static const uint8_t state_choices[] = {2, 0, 4, 0, 3};
    for (uint8_t n = 0; n < 30; n++) {
        struct encoder e = {0};
        STEP(10, OPEN);
        STEP(4, BEGIN);
        STEP(32, ATTACH, [TARGET_ADDRESS] = n % 4);
        STEP(32, ATTACH, 1, 1, true, n % 3, n / 15, [SOURCE_ADDRESS] = n % 4 == 1);
        STEP(2, TURN, ANSWER, TURN);
        STEP(10, FLOW, 0, THOUSAND, 0, THOUSAND, 1, 0, 3, 0, n % 7 == 0);
        STEP(11, TRANSFER, 0, 0, 1, 0, false, true, [STATE] = ACCEPTED);
        STEP(11, TRANSFER, 0, 1, [STATE] = ACCEPTED, [11] = 1);
        STEP(3, DELIVER + STEPS * (n % 6 == 0), TURN, ANSWER, TURN);
        encode_raw(&e, (uint8_t[10]){DISPOSITION, true, 0, 1, n < 15, n % 5}, 6 + state_choices[n % 5]);
        STEP(2, TURN, ANSWER, TURN);
        STEP(6, DETACH, n % 2, true);
        STEP(4, END);
        STEP(4, CLOSE);
        fuzz_finish(&e);
    }
}
