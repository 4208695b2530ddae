// SPDX-License-Identifier: Apache-2.0
/* Sends dead letters back. */
#include <inttypes.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/lib/tools/tools.h"

static volatile sig_atomic_t interrupted;

struct options {
    const char *from, *to;
    uint64_t most;
    bool unverified, dry_run, allow_drops;
    struct declared_names names;
    json_t *stayed; /* NULL: no message has stayed */
};

static void print_origins(const mr_origin_list *list, struct declared_names *names, FILE *out) {
    fputs(list->count ? "unverified messages name these targets:\n"
                      : "no unverified message names a target\n",
          out);
    for (size_t i = 0; i < list->count; i++) {
        const mr_origin *o = list->origins[i];
        char note[DECLARED_NOTE_BYTES];
        print_line(out, "  %s%s: %" PRIu64, o->mailbox,
                   declared_note("queue", o->mailbox, declared_queue(names, o->mailbox), note), o->messages);
    }
    fflush(out);
}

/* Only a person is asked. */
static bool agreed(const mr_origin_list *list) {
    char answer[8];
    if (!list->count || !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
        return true;
    fputs("Publishers may have forged them. Move the messages there? [y/N] ", stderr);
    return fgets(answer, sizeof answer, stdin) && (answer[0] == 'y' || answer[0] == 'Y');
}

static const char *hint(const struct options *o, const mr_error *error) {
    if (error->code == MR_EUNSAFE)
        return " (see --allow-drops, or --yes)";
    if (error->code == MR_EINVALID && !o->to && !o->unverified)
        return " (see --to and --unverified)";
    return "";
}

static void note_stayed(void *options, uint64_t messages, const mr_error *why) {
    struct options *o = options;
    print_line(stderr, "mailroom mailbox redrive: %" PRIu64 " stayed; %s%s", messages, why->text,
               hint(o, why));
    json_add_stayed(&o->stayed, messages, why);
}

static void on_interrupt(int number) {
    interrupted = number;
}

/* The first Ctrl-C lets the step under way finish, so that it leaves no duplicates. */
static void catch_interrupt(void) {
    const struct sigaction action = {.sa_handler = on_interrupt,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    if (signal(SIGINT, SIG_IGN) != SIG_IGN)
        sigaction(SIGINT, &action, NULL);
}

/* trusted: NULL without --unverified. */
static int move(struct cli *cli, struct options *o, const mr_origin_list *trusted) {
    const char *names[MR_ORIGINS_MAX];
    uint64_t moved = 0;
    mr_error error = {0};
    mr_redrive_options how = {.struct_size = sizeof how,
                              .to = o->to,
                              .origins = names,
                              .most = o->most,
                              .flags = o->allow_drops ? MR_REDRIVE_ALLOW_DROPS : 0,
                              .stayed = note_stayed,
                              .ctx = o};
    for (size_t i = 0; trusted && i < trusted->count; i++)
        names[how.origins_count++] = trusted->origins[i]->mailbox;
    if (!trusted || (!o->dry_run && agreed(trusted))) {
        catch_interrupt();
        internal_redrive(cli->client, o->from, &how, &interrupted, MR_TIMEOUT_DEFAULT, &moved, &error);
    }
    if (error.code && !o->stayed)
        print_line(stderr, "mailroom mailbox redrive: %s", error.text);
    if (cli->json)
        json_print(json_pack("{s:I, s:O*, s:o*, s:o*}", "moved", (json_int_t)moved, "stayed", o->stayed,
                             "origins", trusted ? json_origins(trusted, &o->names) : NULL, "error",
                             error.code ? json_error(&error) : NULL));
    else
        printf("moved %" PRIu64 " message%s\n", moved, moved == 1 ? "" : "s");
    return error.code ? exit_code_of(error.code) : EXIT_DONE;
}

static int run(struct cli *cli, char **argv) {
    struct options o = {0};
    const struct arg args[] = {{"--to", ARG_MAILBOX, &o.to},
                               {"--count", ARG_NUMBER, &o.most, .min = 1},
                               {"--unverified", ARG_FLAG, &o.unverified},
                               {"--dry-run", ARG_FLAG, &o.dry_run},
                               {"--allow-drops", ARG_FLAG, &o.allow_drops},
                               {"--yes", ARG_FLAG, &o.allow_drops},
                               {.kind = ARG_END}};
    const mr_origin_list *origins = NULL;
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, args, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    if (o.unverified && o.to)
        return args_wrong(cli, "--unverified", "cannot be combined with --to");
    if (o.dry_run && !o.unverified)
        return args_wrong(cli, "--dry-run", "needs --unverified");
    o.from = p.items[0];
    o.names = (struct declared_names){cli->client, MR_TIMEOUT_DEFAULT};
    if (o.unverified && mr_mailbox_origins(cli->client, o.from, o.most, MR_TIMEOUT_DEFAULT, &origins, &error))
        return cli_fail(cli, &error);
    if (origins)
        print_origins(origins, &o.names, o.dry_run && !cli->json ? stdout : stderr);
    code = move(cli, &o, origins);
    mr_info_free(origins);
    json_decref(o.stayed);
    declared_names_free(&o.names);
    if (interrupted && cli_flush(code) != EXIT_DONE)
        raise(interrupted); /* so that a calling shell stops too */
    return code;
}

const struct command command_mailbox_redrive = {
    "mailbox redrive", "NAME [--to MAILBOX | --unverified [--dry-run]] [--count N] [--yes]",
    "move dead letters back to the mailboxes and subscriptions in which they died\n"
    "Takes the messages that are ready now, and keeps their bodies, keys and headers. Each is\n"
    "removed only after its copy is stored. If the command is killed, some messages may be in both\n"
    "mailboxes. A message that cannot move stays, and the command says why. Messages whose origin no\n"
    "broker has recorded stay too: those that were published or imported here.\n"
    "  --to MAILBOX  move them to all subscriptions of this mailbox, also those that never died.\n"
    "                These keep their ids, and their deadlines\n"
    "  --unverified  also trust the header mailroom-dead-mailbox, or x-death of messages from RabbitMQ\n"
    "                (within their virtual host). Any publisher can set these, so it lists the\n"
    "                targets first; on a terminal, it asks before it moves anything\n"
    "  --dry-run     only list them\n"
    "  --count N     move at most N messages\n"
    "  --yes         (also: --accept-loss, --allow-drops)\n"
    "                go on even if a target would drop messages. A target drops its oldest ones\n"
    "                when it is full and has drop-oldest, or at the size limit of its retention.\n"
    "                The moved ones are lost if they die there at once, and no mailbox keeps\n"
    "                their dead letters\n",
    run};
