// SPDX-License-Identifier: Apache-2.0
/* Commands for a cluster with a standby site: status, switch, promote. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "client/cli/cli.h"
#include "model/status/states.h"

enum { NAMES_SHOWN_MAX = 50 };

static void print_safe_point(int64_t at_us, int64_t age_us) {
    char at[TIME_TEXT_BYTES], age[32];
    if (at_us)
        printf("safe point: %s, %s ago\n", time_text(at_us, 3, at), duration_about(age_us, age));
    else
        puts("safe point: none");
}

void print_sites(const mr_site_info *s) {
    if (state_is(s->state, STATE_SUPERSEDED)) {
        print_line(stdout, "site %s is superseded by a promotion: it only keeps its messages for an export",
                   s->own);
        return;
    }
    print_line(stdout, "active site: %s, generation %u", s->active, s->generation);
    if (!s->standby[0]) {
        puts("standby site: none");
        return;
    }
    print_line(stdout, "standby site: %s, %s, %" PRIu64 " bytes behind", s->standby, s->state,
               s->behind_bytes);
    print_safe_point(s->safe_point_us, s->safe_age_us);
    if (s->incomplete)
        printf("partitions without a complete copy: %" PRIu64 "\n", s->incomplete);
}

static int status(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_cluster_info *info;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_cluster_status(cli->client, MR_TIMEOUT_DEFAULT, &info, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (!info->sites && !info->nodes_count) {
        code = cli_failed(cli, MR_EUNAVAILABLE,
                          "this node is not part of a cluster yet: see 'mailroom cluster status'");
    } else if (!info->sites) {
        code =
            cli_failed(cli, MR_ENOTFOUND, "this cluster has no sites: see the setting 'site' of its nodes");
    } else if (cli->json) {
        code = json_print(json_sites(info->sites));
    } else {
        print_sites(info->sites);
        for (size_t i = 0; i < info->warnings_count; i++)
            if (strcmp(info->warnings[i]->kind, "no-room") == 0)
                print_line(stdout, "warning: %s", info->warnings[i]->text);
        if (info->cut_off)
            print_line(
                stdout,
                "warning: node %s of site %s answers, and has no contact with the cluster's controller",
                info->node, info->sites->own);
    }
    mr_info_free(info);
    return code;
}

const struct command command_site_status = {
    "site status", "",
    "show the active site, the standby and its recovery point (RPO)\n"
    "A promotion keeps everything that was confirmed before the recovery point ('safe point'). The states:\n"
    "  none        no site stands by\n"
    "  copying     the standby is getting its first copies\n"
    "  following   the recovery point is recent\n"
    "  behind      the recovery point stands still, or is old\n"
    "  incomplete  the recovery point does not hold for some partitions\n"
    "  switching   'site switch' is running\n"
    "  superseded  another site was promoted in place of the one that answers\n",
    status};

static int switch_site(struct cli *cli, char **argv) {
    struct positionals p;
    uint64_t operation;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "SITE");
    if (code != EXIT_DONE)
        return code;
    if (mr_site_switch(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &operation, &error) != MR_OK)
        return cli_fail(cli, &error);
    return operation ? cli_operation(cli, NULL, operation)
                     : cli_progress(cli, 0, state_word(STATE_DONE), "nothing to do");
}

const struct command command_site_switch = {
    "site switch", "SITE",
    "make the standby site the active one, without loss\n"
    "Both sites must be up. They both serve clients until the switch is done; then the other\n"
    "one stands by. Prints the progress like 'node drain'. If this command is interrupted,\n"
    "the cluster continues. A switch to the other site cancels it.\n",
    switch_site};

static void print_names(const char *title, const char *const *names, size_t count) {
    if (count)
        printf("%s:\n", title);
    for (size_t i = 0; i < count && i < NAMES_SHOWN_MAX; i++)
        print_line(stdout, "  %s", names[i]);
    if (count > NAMES_SHOWN_MAX)
        printf("  and %zu more, which --json lists\n", count - NAMES_SHOWN_MAX);
}

static void print_promotion(const char *site, const mr_promotion *p) {
    printf("site %s %s: generation %u, mailboxes %" PRIu64 "\n", site,
           p->promoted ? "is active" : "would become active", p->generation, p->mailboxes);
    print_safe_point(p->safe_point_us, p->safe_age_us);
    if (p->safe_point_us)
        puts("Later messages and definitions may be lost, and later acks may be undone.");
    print_names("mailboxes that may also lack earlier messages", p->affected, p->affected_count);
    print_names("mailboxes of which a partition starts empty", p->empty, p->empty_count);
    print_names("nodes that do not answer", p->missing, p->missing_count);
    print_names("mailboxes that wait until these nodes return ('node remove' gives up their copies)",
                p->waiting, p->waiting_count);
    if (p->unlisted)
        printf("mailboxes that do not fit into these lists: %" PRIu64 "\n", p->unlisted);
    puts("If the old site still runs, it goes on confirming and delivering until the sites meet.\n"
         "Stop it, or keep its clients away from it.");
    if (!p->promoted)
        printf("Nothing was changed. To go on: mailroom site promote %s --accept-loss\n", site);
}

static int promote(struct cli *cli, char **argv) {
    bool accepts = false;
    const struct arg args[] = {{"--accept-loss", ARG_FLAG, &accepts}, {.kind = ARG_END}};
    struct positionals p;
    const mr_promotion *promotion;
    mr_error error;
    int code = args_names(cli, args, argv, &p, "SITE");
    if (code != EXIT_DONE)
        return code;
    cli->site = p.items[0];
    if ((code = cli_client(cli, 0)) != EXIT_DONE)
        return code;
    /* the search among the lost site's addresses must not use up the time for the promotion */
    if (mr_client_wait(cli->client, MR_TIMEOUT_DEFAULT, &error) != MR_OK ||
        mr_site_promote(cli->client, cli->site, accepts, MR_TIMEOUT_DEFAULT, &promotion, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json)
        code = json_print(json_promotion(cli->site, promotion));
    else
        print_promotion(cli->site, promotion);
    mr_info_free(promotion);
    return code;
}

const struct command command_site_promote = {
    "site promote", "SITE [--accept-loss]",
    "make the standby site the active one, after the loss of the other\n"
    "  --accept-loss  promote it. Without this, the command only shows what would be lost\n"
    "\n"
    "--server must name a node of SITE, and a majority of its nodes must be up. Refused while\n"
    "they hear the active site. An old site that still runs goes on confirming and delivering\n"
    "until the sites meet. If this command is interrupted, run it again.\n",
    promote};
