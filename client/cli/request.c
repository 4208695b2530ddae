// SPDX-License-Identifier: Apache-2.0
/* Request and reply. */
#include <string.h>

#include "client/cli/cli.h"
#include "client/cli/input.h"

static bool lacks_consumers(struct cli *cli, const char *name) {
    enum { LOOK_MS = 1000 };
    const mr_mailbox_info *info;
    if (mr_mailbox_show(cli->client, name, LOOK_MS, &info, NULL) != MR_OK)
        return false;
    size_t subscriptions = 0, consumers = 0;
    for (size_t i = 0; i < info->partitions_count; i++)
        for (size_t k = 0; k < info->partitions[i]->subscriptions_count; k++) {
            subscriptions++;
            consumers += info->partitions[i]->subscriptions[k]->consumers_count;
        }
    mr_info_free(info);
    return subscriptions && !consumers;
}

static int ask(struct cli *cli, const char *exchange, const char *name, const mr_publication *request) {
    mr_message *reply;
    mr_error error;
    int code = mr_request(cli->client, exchange, name, request, MR_TIMEOUT_DEFAULT, &reply, &error);
    if (code == MR_ETIMEOUT && !exchange && lacks_consumers(cli, name))
        cli_warn(cli, "no consumer is connected to '%s': start the program that answers", name);
    if (code != MR_OK)
        return cli_fail(cli, &error);
    size_t size;
    const void *body = mr_message_payload(reply, &size);
    bool written = cli->json ? json_write(stdout, json_message(reply)) : print_body(body, size);
    mr_message_free(reply);
    return written ? EXIT_DONE : EXIT_FAILED;
}

static int run(struct cli *cli, char **argv) {
    const char *exchange = NULL;
    uint64_t priority = 0;
    struct headers_arg headers = {0};
    const struct arg args[] = {
        {"--exchange", ARG_EXCHANGE, &exchange},
        {"--priority", ARG_NUMBER, &priority, .expected = "0 to 255", .max = UINT8_MAX},
        {"--header", ARG_HEADER, &headers},
        {.kind = ARG_END}};
    struct positionals p;
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 2, "NAME [TEXT]");
    if (code == EXIT_DONE && !exchange)
        code = names_take(cli, "NAME", NAME_MAILBOX, (const char **)&p.items[0]);
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    struct input in = {.limit = cli_message_limit(cli)};
    enum input_result result = p.count == 2 ? INPUT_READ : input_next(&in);
    const mr_publication request = {.struct_size = sizeof request,
                                    .payload = p.count == 2 ? p.items[1] : in.data,
                                    .payload_size = p.count == 2 ? strlen(p.items[1]) : in.size,
                                    .headers = headers.items,
                                    .headers_count = headers.count,
                                    .priority = (uint32_t)priority};
    if (result == INPUT_READ)
        code = ask(cli, exchange, p.items[0], &request);
    else if (result == INPUT_TOO_LARGE)
        code = cli_failed(cli, MR_ETOOLARGE, TOO_LARGE_FORMAT, cli_message_limit(cli));
    else
        code = cli_failed(cli, MR_EIO, "standard input: %s", input_error(&in));
    input_close(&in);
    return code;
}

const struct command command_request = {
    "request", "NAME [TEXT] [--exchange X] [--priority N] [--header K=V]",
    "publish a request and print the reply\n"
    "Without TEXT, standard input is the request. It gets the headers reply-to and correlation-id,\n"
    "and expires after --timeout; the exit code is then 3. A request may be processed twice.\n"
    "'mailroom consume NAME --exec CMD --reply' answers requests.\n"
    "  --exchange X  publish to this exchange, with NAME as the routing key\n"
    "  --priority N  0 (default) to 255, for a mailbox with --priorities\n"
    "  --header K=V  add a header; may be repeated\n",
    run};
