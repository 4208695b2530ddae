// SPDX-License-Identifier: Apache-2.0
/* Copies the settings of a mailbox and passes them back. It is compiled with the header of the last release.
 */
#include <mailroom.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static int pass_back(mr_client *client, const char *mailbox, const char *end, mr_settings *copy) {
    const mr_mailbox_info *info;
    mr_error error;
    char name[MR_NAME_BYTES_MAX + 1];
    snprintf(name, sizeof name, "%s.%s", mailbox, end);
    if (mr_mailbox_show(client, mailbox, 60000, &info, &error) != MR_OK)
        return fprintf(stderr, "%s\n", error.text), 1;
    *copy = *info->settings;
    mr_info_free(info);
    copy->ttl_ms = 60000;
    copy->priorities = 4;
    if (mr_mailbox_update(client, mailbox, MR_UPDATE_TTL, copy, 60000, &error) != MR_OK ||
        mr_mailbox_create(client, name, copy, 60000, &error) != MR_OK ||
        mr_mailbox_update(client, name, MR_UPDATE_TTL | MR_UPDATE_MAX_MESSAGES, copy, 60000, &error) != MR_OK)
        return fprintf(stderr, "%s: %s\n", name, error.text), 1;
    return 0;
}

int main(int argc, char **argv) {
    mr_client *client;
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *memory = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (argc != 2 || memory == MAP_FAILED || mprotect(memory + page, page, PROT_NONE) != 0 ||
        mr_client_open(NULL, &client, NULL) != MR_OK)
        return 2;
    /* Behind the copy there are zeros, other data, or no memory. */
    int failed = pass_back(client, argv[1], "zeros", (mr_settings *)memory);
    memset(memory, 0xff, page);
    failed |= pass_back(client, argv[1], "junk", (mr_settings *)memory);
    failed |= pass_back(client, argv[1], "edge", (mr_settings *)(memory + page) - 1);
    mr_client_close(client, 60000, NULL);
    return failed;
}
