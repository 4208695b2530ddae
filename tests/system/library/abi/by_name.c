// SPDX-License-Identifier: Apache-2.0
/* usage: by_name ensure|update MAILBOX [NAME VALUE]... or by_name read MAILBOX NAME [SIZE]
 * Prints the result, and then the value or the error's text. Notices of ignored settings go to standard
 * error. $REPEAT repeats an ensure. */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SETTINGS_MAX = 64, TIMEOUT_MS = 60000 };

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    if (kind == MR_NOTICE_SETTINGS_IGNORED)
        fprintf(stderr, "%s\n", detail->text);
}

int main(int argc, char **argv) {
    mr_client_options options = {.struct_size = sizeof options, .notice = on_notice};
    mr_client *client;
    mr_error error;
    mr_setting settings[SETTINGS_MAX];
    char value[MR_SETTING_BYTES] = "";
    size_t count = 0;
    if (argc < 3 || mr_client_open(&options, &client, NULL) != MR_OK)
        return 2;
    for (int i = 3; i < argc && count < SETTINGS_MAX; i += 2)
        settings[count++] = (mr_setting){argv[i], argv[i + 1]};
    int code;
    if (strcmp(argv[1], "ensure") == 0) {
        long left = getenv("REPEAT") ? strtol(getenv("REPEAT"), NULL, 10) : 1;
        do
            code = mr_mailbox_ensure_with(client, argv[2], settings, count, TIMEOUT_MS, &error);
        while (code == MR_OK && --left > 0);
    } else if (strcmp(argv[1], "update") == 0) {
        code = mr_mailbox_update_with(client, argv[2], settings, count, TIMEOUT_MS, &error);
    } else {
        size_t size = argc > 4 ? strtoul(argv[4], NULL, 10) : sizeof value;
        code = mr_mailbox_setting(client, argv[2], argv[3], value, size, TIMEOUT_MS, &error);
    }
    printf("%s %s\n", mr_error_name(code), code == MR_OK ? value : error.text);
    return mr_client_close(client, TIMEOUT_MS, NULL);
}
