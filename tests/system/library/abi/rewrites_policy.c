// SPDX-License-Identifier: Apache-2.0
/* usage: rewrites_policy NAME
 * Reads a policy, and sets it again with a time to live of 5 s. */
#include <mailroom.h>
#include <stdio.h>
#include <string.h>

enum { TIMEOUT_MS = 60000 };

int main(int argc, char **argv) {
    mr_client *client;
    mr_error error;
    const mr_full_policy_list *list;
    if (argc != 2 || mr_client_open(NULL, &client, NULL) != MR_OK)
        return 2;
    int code = mr_policies_in(client, "/", TIMEOUT_MS, &list, &error);
    for (size_t i = 0; code == MR_OK && i < list->count; i++) {
        mr_full_policy policy = *list->policies[i];
        mr_settings settings = *policy.settings;
        settings.ttl_ms = 5000;
        policy.settings = &settings;
        if (strcmp(policy.name, argv[1]) == 0)
            code = mr_full_policy_set(client, &policy, TIMEOUT_MS, &error);
    }
    if (code != MR_OK)
        fprintf(stderr, "%s\n", error.text);
    mr_info_free(list);
    mr_client_close(client, TIMEOUT_MS, NULL);
    return code != MR_OK;
}
