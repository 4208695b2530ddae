// SPDX-License-Identifier: Apache-2.0
/*
 * A worker with retries. The cluster repeats a failed job with growing pauses, and keeps a rejected one in
 * MAILBOX.aside. Here, a job is the name of a file whose lines are counted. The worker ends after a minute
 * without one.
 *
 *     worker MAILBOX
 */
#include <mailroom.h>
#include <stdio.h>

/* Replace this with the work of your program. Returns how to settle the job. */
static int work(const mr_message *job) {
    char path[4096];
    size_t size;
    const char *payload = mr_message_payload(job, &size);
    if (size == 0 || size >= sizeof path)
        return MR_REJECT; /* another attempt would not help */
    snprintf(path, sizeof path, "%.*s", (int)size, payload);
    FILE *file = fopen(path, "r");
    if (!file)
        return MR_NACK;
    size_t lines = 0;
    for (int c = getc(file); c != EOF; c = getc(file))
        lines += c == '\n';
    fclose(file);
    printf("%s: %zu lines (attempt %u)\n", path, lines, mr_message_attempt(job));
    return fflush(stdout) == 0 ? MR_ACK : MR_NACK;
}

int main(int argc, char **argv) {
    if (argc != 2)
        return fprintf(stderr, "usage: worker MAILBOX\n"), 2;
    mr_consumer_options one_at_a_time = {.struct_size = sizeof one_at_a_time, .credit = 1, .threads = 1};
    mr_error error;
    mr_client *client;
    mr_consumer *jobs;
    mr_message *job;
    if (mr_client_open(NULL, &client, &error) == MR_OK &&
        mr_mailbox_ensure(client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &error) == MR_OK &&
        mr_consumer_open(client, argv[1], &one_at_a_time, MR_TIMEOUT_DEFAULT, &jobs, &error) == MR_OK) {
        while (mr_consumer_next(jobs, 60000, &job, &error) == MR_OK) {
            mr_settle_async(job, work(job), 0, NULL, NULL, NULL);
            mr_message_free(job);
        }
    }
    fprintf(stderr, "%s\n", error.text);
    mr_client_close(client, 5000, NULL);
    return 1;
}
