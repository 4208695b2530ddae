// SPDX-License-Identifier: Apache-2.0
/* usage: single cancel MAILBOX ID, or single wrong MAILBOX
 * `cancel` connects, waits for the end of its input, and prints the result and the count. `wrong` prints the
 * results of calls with invalid arguments. */
#include <mailroom.h>
#include <stdio.h>
#include <string.h>

enum { TIMEOUT_MS = 60000 };

static void try_filter(mr_client *client, const char *mailbox, const mr_filter *filter) {
    const mr_removed *removed;
    const mr_match_list *list;
    puts(mr_error_name(mr_mailbox_remove(client, mailbox, filter, TIMEOUT_MS, &removed, NULL)));
    puts(mr_error_name(mr_mailbox_search(client, mailbox, filter, 1, 0, TIMEOUT_MS, &list, NULL)));
    mr_info_free(removed);
    mr_info_free(list);
}

static void try_wrong(mr_client *client, const char *mailbox) {
    const size_t size = sizeof(mr_filter);
    const mr_filter filters[] = {
        {size}, {size, ""}, {size, NULL, "k"}, {size, NULL, NULL, 1}, {size, "1", "k", 1}, {0, "1"}};
    const mr_rewound *rewound;
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++)
        try_filter(client, mailbox, &filters[i]);
    try_filter(client, mailbox, NULL);
    try_filter(client, NULL, &(mr_filter){size, "1"});
    try_filter(NULL, mailbox, &(mr_filter){size, "1"});
    puts(mr_error_name(mr_mailbox_cancel(client, mailbox, NULL, TIMEOUT_MS, NULL, NULL)));
    puts(mr_error_name(mr_mailbox_cancel(client, mailbox, "", TIMEOUT_MS, NULL, NULL)));
    puts(mr_error_name(
        mr_subscription_rewind(client, mailbox, "default", 99, 0, 0, TIMEOUT_MS, &rewound, NULL)));
}

int main(int argc, char **argv) {
    mr_client *client;
    uint64_t cancelled = UINT64_MAX;
    if (argc < 3 || mr_client_open(NULL, &client, NULL) || mr_client_wait(client, TIMEOUT_MS, NULL))
        return 2;
    if (strcmp(argv[1], "wrong") == 0) {
        try_wrong(client, argv[2]);
    } else {
        fputs("connected\n", stderr);
        while (getchar() != EOF) {
        }
        int code = mr_mailbox_cancel(client, argv[2], argv[3], TIMEOUT_MS, &cancelled, NULL);
        printf("%s %llu\n", mr_error_name(code), (unsigned long long)cancelled);
    }
    return mr_client_close(client, TIMEOUT_MS, NULL);
}
