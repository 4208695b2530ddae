// SPDX-License-Identifier: Apache-2.0
/* `mailbox peek` and `mailbox purge` with --id or --key. */
#include <inttypes.h>
#include <string.h>

#include "client/cli/cli.h"
#include "model/status/states.h"

enum { MATCH_BODY_BYTES = 65536 };

void cli_notes(const struct cli *cli, const mr_notes *notes) {
    fflush(stdout);
    for (size_t i = 0; i < notes->count; i++)
        cli_warn(cli, "%s", notes->texts[i]);
}

bool filter_parse(void *text, const char *value) {
    const char **out = text;
    if (*out)
        return false;
    *out = value;
    return true;
}

static int filter_connect(struct cli *cli, struct filter_args f, mr_filter *out) {
    *out = (mr_filter){sizeof *out, f.id, f.key, f.key ? strlen(f.key) : 0,
                       (f.scheduled ? MR_ONLY_SCHEDULED : 0) | (f.dry_run ? MR_DRY_RUN : 0)};
    if (f.id && f.key)
        return args_wrong(cli, "--id", "cannot be combined with --key");
    if (!*(f.id ? f.id : f.key))
        return args_wrong(cli, f.id ? "--id" : "--key", "is empty");
    return cli_client(cli, 0);
}

static void print_match(const mr_match *match) {
    const mr_peeked *m = match->message;
    char time[TIME_TEXT_BYTES], place[TIME_TEXT_BYTES + 32];
    if (state_is(m->state, STATE_SCHEDULED))
        snprintf(place, sizeof place, "scheduled for %s", time_text(m->due_us, 3, time));
    else
        snprintf(place, sizeof place, "offset %" PRIu64, m->offset);
    print_line(stdout, "%s, partition %u, %s: published %s%s%s%s%.*s", match->mailbox, m->partition, place,
               time_text(m->time_us, 3, time), m->id ? ", id " : "", m->id ? m->id : "",
               m->key_size ? ", key " : "", (int)m->key_size, m->key_size ? (const char *)m->key : "");
    for (const mr_dead *d = m->deaths; d < m->deaths + m->deaths_count; d++)
        print_line(stdout, "  died in %s: %s", d->mailbox, d->reason);
    for (size_t i = 0; i < match->states_count; i++) {
        const mr_match_state *s = match->states[i];
        if (strcmp(s->state, "settled") == 0) /* the broker keeps neither the outcome nor the attempts */
            print_line(stdout, "  %s: settled (acked, given up, expired or dropped)", s->subscription);
        else
            print_line(stdout, "  %s: %s, %u failed attempt%s%s%s", s->subscription, s->state, s->attempts,
                       s->attempts == 1 ? "" : "s", s->holder[0] ? ", held by " : "", s->holder);
    }
    fputs("  body: ", stdout);
    print_escaped(stdout, m->payload, m->payload_shown, "");
    putchar('\n');
}

int matches_peek(struct cli *cli, const char *mailbox, struct filter_args f, uint32_t count,
                 enum format format) {
    const mr_match_list *list;
    mr_filter filter;
    mr_error error;
    int code = filter_connect(cli, f, &filter);
    if (code != EXIT_DONE)
        return code;
    if (mr_mailbox_search(cli->client, mailbox, &filter, count, MATCH_BODY_BYTES, MR_TIMEOUT_DEFAULT, &list,
                          &error))
        return cli_fail(cli, &error);
    for (size_t i = 0; code == EXIT_DONE && i < list->count; i++) {
        const mr_peeked *m = list->matches[i]->message;
        if (format == FORMAT_JSON)
            code = json_print(json_match(list->matches[i]));
        else if (format == FORMAT_DESCRIBED)
            print_match(list->matches[i]);
        else if (!print_body(m->payload, m->payload_shown))
            code = EXIT_FAILED;
        if (format != FORMAT_JSON && m->payload_shown < m->payload_size)
            cli_warn(cli, "a body of %" PRIu64 " bytes is cut after %zu", m->payload_size, m->payload_shown);
    }
    cli_notes(cli, list->notes);
    if (list->more)
        cli_warn(cli, "more than %u messages match; see --count", count);
    mr_info_free(list);
    return code;
}

int matches_purge(struct cli *cli, const char *mailbox, struct filter_args f) {
    const mr_removed *r;
    mr_filter filter;
    mr_error error;
    int code = filter_connect(cli, f, &filter);
    if (code != EXIT_DONE)
        return code;
    if (mr_mailbox_remove(cli->client, mailbox, &filter, MR_TIMEOUT_DEFAULT, &r, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json) {
        code = json_print(json_removed(r));
    } else {
        printf("%s %" PRIu64 " scheduled and %" PRIu64 " stored messages",
               f.dry_run ? "would remove" : "removed", r->scheduled, r->stored);
        if (r->aside)
            printf(", and %" PRIu64 " from the aside", r->aside);
        if (r->running)
            printf("; %" PRIu64 " running, which may finish but will not be retried", r->running);
        putchar('\n');
    }
    cli_notes(cli, r->notes);
    mr_info_free(r);
    return code;
}
