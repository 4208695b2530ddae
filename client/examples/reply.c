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
    mr_client *client;
    mr_consumer *requests;
    mr_message *request;
    if (mr_client_open(NULL, &client, &error) == MR_OK &&
        mr_mailbox_ensure(client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &error) == MR_OK &&
        mr_consumer_open(client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &requests, &error) == MR_OK)
        while (mr_consumer_next(requests, 60000, &request, &error) == MR_OK)
            answer(client, request);
    fprintf(stderr, "%s\n", error.text);
    mr_client_close(client, 5000, NULL);
    return 1;
}
