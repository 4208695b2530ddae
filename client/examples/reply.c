// SPDX-License-Identifier: Apache-2.0
/*
 * Answers each request with the number of its bytes, until none has come for a minute. request.c is the other
 * side. Start several to share the work.
 *
 *     reply MAILBOX
 */
#include <mailroom.h>
#include <stdio.h>
#include <string.h>

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    (void)ctx;
    if (kind == MR_NOTICE_SETTINGS_IGNORED)
        fprintf(stderr, "%s\n", detail->text);
}

/* A mailbox that exists keeps its settings. So all programs of a mailbox ask for the same ones, and may start
 * in any order. */
static int create_mailboxes(mr_client *client, const char *requests, mr_error *error) {
    const mr_setting settings[] = {
        {"retry-backoff", "100ms..1m"},
        {"max-deliveries", "4"},
        {"dead-letter", "failed"},
        {"isolate-retries", "10s"}, /* a request that crashes the server takes no others with it */
    };
    size_t count = sizeof settings / sizeof *settings;
    int code = mr_mailbox_ensure(client, "failed", NULL, MR_TIMEOUT_DEFAULT, error);
    if (code != MR_OK)
        return code;
    return mr_mailbox_ensure_with(client, requests, settings, count, MR_TIMEOUT_DEFAULT, error);
}

/* Ack only after the reply is stored: if this program dies in between, another one answers again. */
static void on_replied(void *request, const mr_receipt *receipt, const mr_error *error) {
    (void)receipt;
    if (!error)
        mr_ack(request);
    else if (error->advice == MR_FATAL)
        mr_reject(request);
    else
        mr_nack(request, 1000);
    mr_message_free(request);
}

/* Does not wait for the reply's receipt, so one commit stores the replies to many requests. */
static void answer(mr_client *client, mr_message *request) {
    char text[32];
    size_t size;
    mr_error error;
    mr_message_payload(request, &size);
    snprintf(text, sizeof text, "%zu bytes", size);
    mr_publication reply = {.struct_size = sizeof reply, .payload = text, .payload_size = strlen(text)};
    if (mr_reply_async(client, request, &reply, MR_TIMEOUT_DEFAULT, 0, on_replied, request, &error) != MR_OK)
        on_replied(request, NULL, &error);
}

int main(int argc, char **argv) {
    if (argc != 2)
        return fprintf(stderr, "usage: reply MAILBOX\n"), 2;
    mr_error error;
    mr_client_options notices = {.struct_size = sizeof notices, .notice = on_notice};
    mr_client *client;
    mr_consumer *requests;
    mr_message *request;
    if (mr_client_open(&notices, &client, &error) == MR_OK &&
        create_mailboxes(client, argv[1], &error) == MR_OK &&
        mr_consumer_open(client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &requests, &error) == MR_OK)
        while (mr_consumer_next(requests, 60000, &request, &error) == MR_OK)
            answer(client, request);
    fprintf(stderr, "%s\n", error.text);
    mr_client_close(client, 5000, NULL);
    return 1;
}
