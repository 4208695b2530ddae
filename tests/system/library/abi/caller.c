// SPDX-License-Identifier: Apache-2.0
/* Sends a request for each line "KIND MAILBOX TEXT" of its input, without waiting. Prints "TEXT: REPLY" or
 * "TEXT: ERROR ADVICE" for each. KIND is plain, id, ttl, delay, exchange, large or brief. */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BUFFER_BYTES = 1 << 20, LARGE_BYTES = 600000, PATIENT_MS = 120000, BRIEF_MS = 3000 };

static void on_replied(void *text, mr_message *reply, const mr_error *error) {
    size_t size = 0;
    const char *answer = reply ? mr_message_payload(reply, &size) : "";
    if (reply)
        printf("%s: %.*s\n", (char *)text, (int)size, answer);
    else
        printf("%s: %s %s\n", (char *)text, mr_error_name(error->code),
               error->advice == MR_MAYBE ? "maybe" : "not");
    mr_message_free(reply);
    free(text);
}

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    if (kind == MR_NOTICE_SETTLE_TOO_LATE)
        printf("notice: %s\n", detail->text);
}

static void ask(mr_client *client, const char *kind, const char *mailbox, const char *text) {
    static char body[LARGE_BYTES];
    mr_publication request = {.struct_size = sizeof request, .payload = body, .payload_size = strlen(text)};
    mr_error error;
    memcpy(body, text, strlen(text) + 1);
    if (strcmp(kind, "large") == 0)
        request.payload_size = sizeof body;
    request.id = strcmp(kind, "id") == 0 ? text : NULL;
    request.ttl_ms = strcmp(kind, "ttl") == 0 ? PATIENT_MS / 2 : 0;
    request.delay_ms = strcmp(kind, "delay") == 0;
    char *kept = strdup(text);
    if (mr_request_async(client, strcmp(kind, "exchange") == 0 ? "amq.default" : NULL, mailbox, &request,
                         strcmp(kind, "brief") == 0 ? BRIEF_MS : PATIENT_MS, on_replied, kept,
                         &error) != MR_OK)
        on_replied(kept, NULL, &error);
}

int main(void) {
    char kind[16], mailbox[256], text[64];
    mr_client_options options = {
        .struct_size = sizeof options, .buffer_bytes = BUFFER_BYTES, .notice = on_notice};
    mr_client *client;
    setlinebuf(stdout);
    if (mr_client_open(&options, &client, NULL) != MR_OK)
        return 1;
    while (scanf("%15s %255s %63s", kind, mailbox, text) == 3)
        ask(client, kind, mailbox, text);
    return mr_client_close(client, PATIENT_MS, NULL) != MR_OK;
}
