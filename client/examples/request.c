// SPDX-License-Identifier: Apache-2.0
/*
 * Sends each text as a request, and prints its reply. reply.c is the other side.
 *
 *     request MAILBOX TEXT...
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

int main(int argc, char **argv) {
    if (argc < 3)
        return fprintf(stderr, "usage: request MAILBOX TEXT...\n"), 2;
    mr_error error;
    mr_client_options notices = {.struct_size = sizeof notices, .notice = on_notice};
    mr_client *client;
    int code = mr_client_open(&notices, &client, &error);
    if (code == MR_OK)
        code = create_mailboxes(client, argv[1], &error);
    for (int i = 2; i < argc && code == MR_OK; i++) {
        mr_publication request = {
            .struct_size = sizeof request, .payload = argv[i], .payload_size = strlen(argv[i])};
        mr_message *reply;
        size_t size;
        code = mr_request(client, NULL, argv[1], &request, 30000, &reply, &error);
        if (code != MR_OK)
            break;
        const char *text = mr_message_payload(reply, &size);
        printf("%.*s\n", (int)size, text);
        mr_message_free(reply);
    }
    if (code != MR_OK)
        fprintf(stderr, "%s\n", error.text);
    mr_client_close(client, 5000, NULL); /* deletes the mailbox for replies */
    return code != MR_OK;
}
