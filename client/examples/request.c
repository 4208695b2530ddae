// SPDX-License-Identifier: Apache-2.0
/*
 * Sends each text as a request, and prints its reply. reply.c is the other side.
 *
 *     request MAILBOX TEXT...
 */
#include <mailroom.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv) {
    if (argc < 3)
        return fprintf(stderr, "usage: request MAILBOX TEXT...\n"), 2;
    mr_error error;
    mr_client *client;
    int code = mr_client_open(NULL, &client, &error);
    if (code == MR_OK)
        code = mr_mailbox_ensure(client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &error);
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
