// SPDX-License-Identifier: Apache-2.0
/* usage: ensures MAILBOX any|stream|30s|MAX_MESSAGES: prints the result of mr_mailbox_ensure. It connects
 * first, and makes the call at the end of its input. */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(int argc, char **argv) {
    mr_client *client;
    mr_settings settings;
    mr_error error;
    if (argc != 3 || mr_client_open(NULL, &client, NULL) != MR_OK)
        return 2;
    if (strcmp(argv[2], "stream") == 0)
        mr_settings_init_stream(&settings);
    else
        mr_settings_init(&settings);
    if (strcmp(argv[2], "30s") == 0)
        settings.ack_timeout_ms = 30000;
    else
        settings.max_messages = strtoull(argv[2], NULL, 10);
    mr_client_wait(client, 60000, NULL);
    puts("connected");
    fflush(stdout);
    getchar();
    int code = mr_mailbox_ensure(client, argv[1], strcmp(argv[2], "any") ? &settings : NULL, 60000, &error);
    printf("%s %s\n", mr_error_name(code), error.text);
    return mr_client_close(client, 1000, NULL);
}
