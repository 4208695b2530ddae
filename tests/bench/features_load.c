// SPDX-License-Identifier: Apache-2.0
/*
 * The client of features/: one phase of a workload through the C library.
 *
 *   features_load publish|consume|reject-in-turn|create|delete NAME COUNT [OPTION=NUMBER]... <BODY
 *
 * A message is BODY with its number in the first 12 bytes. A consumer fails unless it gets these messages.
 */
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <mailroom.h>

enum { WAIT_MS = 120000, DIGITS = 12, BODY_MAX = 1 << 16, TEXT_MAX = 160, MANY_MAX = 64, WINDOW = 2000 };
enum { MAILBOXES_MAX = 500 };

static struct {
    long mailboxes;        /* NAME0, NAME1 and so on take turns */
    long routes;           /* NAME is an exchange with so many routing keys */
    long by_header;        /* with routes: two headers say the same as the routing key */
    long keys, priorities; /* so many different ones */
    long delay_ms;         /* at most */
    long ttl_ms, ids, headers;
    long consumers, credit;
    long subscription; /* sN instead of the default one */
    long rejects;      /* instead of acks */
    long fails;        /* the first attempt of one in so many messages */
    long nacks;        /* every delivery */
} option = {.consumers = 1};

static mr_client *client;
static mr_error error;
static const char *name;
static long count;
static char body[BODY_MAX];
static size_t body_size;
static sem_t room, finished;
static atomic_long settled, sum_of_numbers;

static void require(bool holds, const char *otherwise) {
    if (holds)
        return;
    fprintf(stderr, "features_load: %s\n", otherwise);
    _Exit(1);
}

static void succeed(int code) {
    require(code == MR_OK, error.text);
}

static const char *numbered(char text[static TEXT_MAX], const char *prefix, long number) {
    snprintf(text, TEXT_MAX, "%.128s%ld", prefix, number);
    return text;
}

static void on_receipt(void *ctx, const mr_receipt *receipt, const mr_error *failure) {
    if (failure)
        require(false, failure->text);
    sem_post(&room);
}

static void publish_one(mr_publication m, mr_header *headers, long number) {
    char key[TEXT_MAX], id[TEXT_MAX], target[TEXT_MAX];
    for (long i = DIGITS - 1, rest = number; i >= 0; i--, rest /= 10)
        body[i] = (char)('0' + rest % 10);
    if (option.keys) {
        m.key = numbered(key, "key", number % option.keys);
        m.key_size = strlen(key);
    }
    m.id = option.ids ? numbered(id, "job", number) : NULL;
    m.priority = option.priorities ? (uint32_t)(random() % option.priorities) : 0;
    m.delay_ms = option.delay_ms ? 1 + random() % option.delay_ms : 0;
    sem_wait(&room);
    if (!option.routes) {
        const char *mailbox = option.mailboxes ? numbered(target, name, number % option.mailboxes) : name;
        succeed(mr_publish_async(client, mailbox, &m, WAIT_MS, 0, on_receipt, NULL, &error));
        return;
    }
    numbered(target, "order.", random() % option.routes);
    if (option.by_header) {
        headers[0] = (mr_header){"kind", "order", strlen("order")};
        headers[1] = (mr_header){"route", target, strlen(target)};
        m.headers_count = 2;
    }
    succeed(mr_exchange_publish_async(client, name, target, &m, WAIT_MS, 0, on_receipt, NULL, &error));
}

static void publish(void) {
    static char names[MANY_MAX][TEXT_MAX];
    mr_header headers[MANY_MAX];
    for (long i = 0; i < option.headers; i++)
        headers[i] = (mr_header){numbered(names[i], "header-", i), "a short text", strlen("a short text")};
    const mr_publication m = {.struct_size = sizeof m,
                              .payload = body,
                              .payload_size = body_size,
                              .headers = headers,
                              .headers_count = (size_t)option.headers,
                              .ttl_ms = option.ttl_ms};
    for (long number = 0; number < count; number++)
        publish_one(m, headers, number);
}

/* With a BODY of only 12 bytes, the rest of a message is not compared. */
static long checked_number(const mr_message *m) {
    size_t size;
    const char *payload = mr_message_payload(m, &size);
    require(body_size == DIGITS ? size >= DIGITS : size == body_size, "a body has another size");
    require(memcmp(payload + DIGITS, body + DIGITS, body_size - DIGITS) == 0, "a body has changed");
    require(mr_message_headers(m) >= (size_t)option.headers, "headers are missing");
    long number = 0;
    for (int i = 0; i < DIGITS; i++)
        number = number * 10 + payload[i] - '0';
    return number;
}

static void on_message(void *ctx, mr_consumer *consumer, mr_message *m) {
    long number = checked_number(m);
    bool returns = option.fails && number % option.fails == 0 && mr_message_attempt(m) == 1;
    int kind = option.rejects ? MR_REJECT : MR_ACK;
    mr_settle_async(m, returns || option.nacks ? MR_NACK : kind, 0, NULL, NULL, NULL);
    mr_message_free(m);
    if (returns)
        return;
    sum_of_numbers += number;
    if (++settled == count)
        sem_post(&finished);
}

static void consume(void) {
    char text[TEXT_MAX];
    const char *subscription = option.subscription ? numbered(text, "s", option.subscription) : NULL;
    const mr_consumer_options options = {.struct_size = sizeof options,
                                         .consume = on_message,
                                         .credit = (uint32_t)option.credit,
                                         .subscription = subscription};
    mr_consumer *consumer;
    for (long i = 0; i < option.consumers; i++)
        succeed(mr_consumer_open(client, name, &options, WAIT_MS, &consumer, &error));
    sem_wait(&finished);
    require(sum_of_numbers == count * (count - 1) / 2, "a message has come twice, or not at all");
}

/* The flush after each turn mixes the origins of the dead letters. */
static void reject_in_turn(void) {
    mr_consumer *consumers[MAILBOXES_MAX];
    char text[TEXT_MAX];
    require(option.mailboxes > 0 && option.mailboxes <= MAILBOXES_MAX, "expected 1 to 500 mailboxes");
    for (long i = 0; i < option.mailboxes; i++)
        succeed(mr_consumer_open(client, numbered(text, name, i), NULL, WAIT_MS, &consumers[i], &error));
    for (long number = 0; number < count; number++) {
        mr_consumer *consumer = consumers[number % option.mailboxes];
        mr_message *m;
        succeed(mr_consumer_next(consumer, WAIT_MS, &m, &error));
        mr_reject(m);
        mr_message_free(m);
        if (option.mailboxes > 1 && (number + 1) % option.mailboxes == 0)
            succeed(mr_consumer_flush(consumer, WAIT_MS, &error));
    }
}

static void create_or_delete(bool creates) {
    char text[TEXT_MAX];
    for (long i = 0; i < count; i++)
        succeed(creates ? mr_mailbox_create(client, numbered(text, name, i), NULL, WAIT_MS, &error)
                        : mr_mailbox_delete(client, numbered(text, name, i), WAIT_MS, &error));
}

static void read_option(const char *word) {
#define OPTION(field) (sscanf(word, #field "=%ld", &option.field) == 1)
    require(OPTION(mailboxes) || OPTION(routes) || OPTION(by_header) || OPTION(keys) || OPTION(priorities) ||
                OPTION(delay_ms) || OPTION(ttl_ms) || OPTION(ids) || OPTION(headers) || OPTION(consumers) ||
                OPTION(credit) || OPTION(subscription) || OPTION(rejects) || OPTION(fails) || OPTION(nacks),
            word);
}

int main(int argc, char **argv) {
    require(argc >= 4, "expected a phase, a name and a count");
    const char *phase = argv[1];
    name = argv[2];
    count = atol(argv[3]);
    for (int i = 4; i < argc; i++)
        read_option(argv[i]);
    body_size = fread(body, 1, sizeof body, stdin);
    require(body_size >= DIGITS && option.headers <= MANY_MAX, "a short body, or more than 64 headers");
    sem_init(&room, 0, WINDOW);
    sem_init(&finished, 0, 0);
    succeed(mr_client_open(NULL, &client, &error));
    if (strcmp(phase, "publish") == 0)
        publish();
    else if (strcmp(phase, "consume") == 0)
        consume();
    else if (strcmp(phase, "reject-in-turn") == 0)
        reject_in_turn();
    else if (strcmp(phase, "create") == 0 || strcmp(phase, "delete") == 0)
        create_or_delete(phase[0] == 'c');
    else
        require(false, phase);
    succeed(mr_client_close(client, WAIT_MS, &error));
    return 0;
}
