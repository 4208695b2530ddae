// SPDX-License-Identifier: Apache-2.0
/* policy set, list and delete. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/expression.h"
#include "client/cli/price.h"
#include "client/definitions/document.h"
#include "client/json/policy.h"
#include "client/lib/admin/admin.h"
#include "model/mistakes.h"
#include "model/policies.h"

static bool priority_parse(void *out, const char *text) {
    return integer_parse(text, out);
}

static int name_check(const struct cli *cli, const char *name) {
    return name[0] && strlen(name) <= POLICY_NAME_BYTES_MAX
               ? EXIT_DONE
               : args_wrong(cli, "NAME", "expected 1 to %d bytes", POLICY_NAME_BYTES_MAX);
}

/* Fills an empty encoder with the options that are no settings. strategy -1: none. */
static struct arguments definition_of(const char *alternate, int strategy, struct encoder *out) {
    if (alternate)
        arguments_add_text(out, POLICY_KEY_ALTERNATE, alternate);
    if (strategy >= 0)
        arguments_add_text(out, POLICY_KEY_STRATEGY, policy_strategies[strategy]);
    return arguments_sort(out);
}

static int set(struct cli *cli, char **argv) {
    struct settings_args s;
    struct positionals p;
    int64_t priority = 0;
    bool of_operator = false;
    int target = POLICY_TO_ALL, strategy = -1;
    const char *alternate = NULL;
    char why[ERR_DETAIL_BYTES];
    struct consent consent = {0};
    enum { OWN_ARGS = 5 + CONSENT_ARGS_COUNT };
    struct arg args[OWN_ARGS + SETTINGS_ARGS + 1] = {
        {"--priority", ARG_CUSTOM, &priority, .expected = "an integer", .parse_custom = priority_parse},
        {"--apply-to", ARG_CHOICE, &target, .expected = POLICY_TARGETS_EXPECTED, .words = policy_targets},
        {"--alternate", ARG_TEXT, &alternate},
        {"--dead-letter-strategy", ARG_CHOICE, &strategy, .expected = POLICY_STRATEGIES_EXPECTED,
         .words = policy_strategies},
        {"--operator", ARG_FLAG, &of_operator},
        CONSENT_ARGS(consent)};
    struct settings_targets targets = {0};
    settings_args_init(&s);
    settings_args_table(&s, args + OWN_ARGS);
    settings_targets_table(&targets, args);
    int code = args_exactly(cli, args, argv, &p, 2, "NAME PATTERN");
    if (code == EXIT_DONE)
        code = name_check(cli, p.items[0]);
    if (code != EXIT_DONE)
        return code;
    settings_args_apply(&s);
    const struct setting *fixed = request_fixed(&s.request);
    if (fixed)
        return args_wrong(cli, fixed->option,
                          "is fixed when a mailbox is created, so a policy cannot set it");
    if (!expression_check(p.items[1], why, sizeof why))
        return args_wrong(cli, "PATTERN", "'%.200s' is not a valid regular expression: %s", p.items[1], why);
    if ((code = settings_connect(cli, &targets, &s.request.values)) != EXIT_DONE)
        return code;
    if (strlen(p.items[1]) > POLICY_PATTERN_BYTES_MAX)
        return cli_failed(cli, MR_EINVALID, "the pattern of a policy has at most %d bytes",
                          POLICY_PATTERN_BYTES_MAX);
    struct change c = {CHANGE_POLICY_SET};
    struct encoder definition = {0};
    policy_init(&c.policy, cli->vhost, p.items[0], of_operator);
    snprintf(c.policy.pattern, sizeof c.policy.pattern, "%s", p.items[1]);
    c.policy.priority = priority;
    c.policy.fields = request_fields(&s.request);
    c.policy.settings = s.request.values;
    c.policy.target = (enum policy_target)target;
    c.policy.definition = definition_of(alternate, strategy, &definition);
    const struct mistake mistake = policy_mistake(&c.policy);
    code = mistake.refuses ? args_wrong(cli, "refused", "%s", mistake.text)
                           : change_run(cli, &c, consent, "set", c.policy.name);
    encoder_free(&definition);
    return code;
}

static int delete_policy(struct cli *cli, char **argv) {
    bool of_operator = false;
    struct consent consent = {0};
    const struct arg args[] = {
        {"--operator", ARG_FLAG, &of_operator}, CONSENT_ARGS(consent), {.kind = ARG_END}};
    struct positionals p;
    int code = args_exactly(cli, args, argv, &p, 1, "NAME");
    if (code == EXIT_DONE)
        code = name_check(cli, p.items[0]);
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    struct change c = {CHANGE_POLICY_DELETE};
    policy_init(&c.policy, cli->vhost, p.items[0], of_operator);
    return change_run(cli, &c, consent, "deleted", c.policy.name);
}

static const char *reach_note(const struct policy *p) {
    if (p->target == POLICY_TO_STREAMS)
        return ", only for streams";
    if (p->target == POLICY_TO_EXCHANGES)
        return ", only for exchanges";
    if ((p->flags & POLICY_NO_QUEUES) == POLICY_NO_QUEUES)
        return policy_is_for_streams(p) ? ", only for streams" : ", for no queues";
    if (p->flags & POLICY_ONLY_CLASSIC)
        return ", not for quorum queues";
    return p->flags & POLICY_ONLY_QUORUM ? ", only for quorum queues" : "";
}

static void print_policy(const struct policy *p) {
    print_line(stdout, "%s%s: virtual host '%s', pattern '%s', priority %" PRId64 "%s", p->name,
               p->flags & POLICY_OPERATOR ? " (operator)" : "", p->vhost, p->pattern, p->priority,
               reach_note(p));
    SETTINGS_FOREACH(row) {
        if (row->update & p->fields && (row->update != SETTINGS_RETAIN || setting_is_on(row, &p->settings)))
            row += print_setting(row, &p->settings, "");
    }
    if (settings_limit_length(&p->settings) && !(p->fields & SETTINGS_OVERFLOW) && policy_is_for_queues(p))
        printf("  %-15s not set (by default, %s)\n", "overflow",
               p->rejects ? "the limits reject" : "AMQP queues drop their oldest; others reject");
    if (p->definition.size) {
        char *text = arguments_json_text(p->definition);
        print_line(stdout, "  %-15s %s", "definition", text);
        free(text);
    }
}

static int list(struct cli *cli, char **argv) {
    struct positionals p;
    const struct policy_list *all;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (internal_policies(cli->client, cli->vhost, MR_TIMEOUT_DEFAULT, &all, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json)
        code = json_print(json_policies(all, cli->vhost));
    for (size_t i = 0; !cli->json && i < all->count; i++)
        if (policy_in_vhost(all->policies[i], cli->vhost))
            print_policy(all->policies[i]);
    mr_info_free(all);
    return code;
}

#define HELP(type, field, name, help, ...) help
#define NO_HELP(...)

/* clang-format off */
const struct command command_policy_set = {
    "policy set", "NAME PATTERN [--priority N] [--apply-to TYPE] [--operator]" CONSENT_USAGE " [OPTION]...",
    "give settings to all mailboxes whose names match a pattern, also to later ones\n"
    "PATTERN is a regular expression (PCRE2) that may match anywhere in a declared name, in the\n"
    "virtual host / or that of --vhost. A policy of the same name is replaced. Of two limits, the\n"
    "lower one counts; otherwise a mailbox's own settings go first. Limits apply to stored messages too.\n"
    "  --priority N         only the matching policy with the highest one applies (default 0)\n"
    "  --apply-to TYPE      quorum: only queues declared as quorum queues; streams;\n"
    "                       classic: all others; queues: these three; exchanges; all (default)\n"
    "  --alternate X        the alternate of matching exchanges that have none of their own\n"
    "  --dead-letter-strategy at-least-once\n"
    "                       dead letters without a route wait; the policy is then for quorum queues\n"
    "  --operator           chosen apart from the other policies, and applied in addition\n"
    CONSENT_HELP
    SETTINGS_TABLE(NO_HELP, HELP),
    set};
/* clang-format on */
const struct command command_policy_list = {
    "policy list", "",
    "list the policies, highest priority first\nWith --vhost, only those of that virtual host.\n", list};
const struct command command_policy_delete = {
    "policy delete", "NAME [--operator]" CONSENT_USAGE,
    "delete a policy\nIts mailboxes get the next matching policy, or return to their own settings.\n"
    "  --operator           the operator policy of this name\n" CONSENT_HELP,
    delete_policy};
