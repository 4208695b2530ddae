// SPDX-License-Identifier: Apache-2.0
/* idle MAILBOX COUNT: opens clients that publish once, prints a line, and waits. */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(int argc, char **argv) {
    mr_publication one = {.struct_size = sizeof one};
    mr_client *client;
    mr_error error;
    if (argc != 3)
        return fprintf(stderr, "usage: idle MAILBOX COUNT\n"), 2;
    for (long left = strtol(argv[2], NULL, 10); left > 0; left--)
        if (mr_client_open(NULL, &client, &error) != MR_OK ||
            mr_publish(client, argv[1], &one, 60000, NULL, &error) != MR_OK)
            return fprintf(stderr, "%s\n", error.text), 1;
    printf("idle\n");
    fflush(stdout);
    return pause();
}
