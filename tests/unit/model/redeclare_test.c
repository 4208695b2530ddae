// SPDX-License-Identifier: Apache-2.0
/* Each cell of the table for a mailbox that exists already. */
#include <criterion/criterion.h>
#include <string.h>

#include "model/settings/redeclare.h"
#include "model/settings/setting_words.h"

/* `words` is a list such as "ttl=1h partitions=2". */
static struct settings_request request(const char *words) {
    char copy[200], *rest;
    struct settings_request r;
    request_init(&r);
    strcpy(copy, words);
    for (char *word = strtok_r(copy, " ", &rest); word; word = strtok_r(NULL, " ", &rest)) {
        char *value = strchr(word, '=');
        *value++ = 0;
        cr_assert(request_add(&r, option_named(word), value), "%s", word);
    }
    request_complete(&r);
    return r;
}

/* As an earlier release has created it. */
static struct declaration old_mailbox(const char *words) {
    return (struct declaration){.own = request(words).values, .knows_updates = true};
}

static struct declaration mailbox(const char *words) {
    struct settings_request r = request(words);
    request_take_defaults(&r);
    struct declaration d = {.own = r.values, .knows_updates = true};
    declaration_set_named(&d, r.named);
    return d;
}

static struct declaration updated(const char *words) {
    struct declaration d = mailbox(words);
    d.chosen = settings_fields_of(d.named);
    return d;
}

static struct declaration under_policy(uint32_t fields) {
    struct declaration d = mailbox("");
    d.policies[POLICY_ORDINARY].fields = fields;
    return d;
}

/* `expected` has a letter for create, ensure, AMQP and apply: accept, notice, update or refuse. */
static void expect(struct declaration d, struct settings_request asked, const char *option,
                   const char *expected) {
    char answers[REDECLARERS + 1] = "";
    for (enum redeclarer by = 0; by < REDECLARERS; by++)
        answers[by] = "anur"[redeclare_answer(&(struct redeclaration){by, &asked, &d}, option_named(option))];
    cr_expect_str_eq(answers, expected, "%s: %s, expected %s", option, answers, expected);
}

Test(redeclare, equal_values_are_accepted) {
    expect(mailbox("ttl=1h"), request("ttl=60m"), "ttl", "aaaa");
}

Test(redeclare, another_kind_is_refused_in_both_directions) {
    expect(mailbox(""), request("stream=true"), "stream", "rrrr");
    expect(mailbox("stream=true"), request(""), "stream", "rrrr");
}

Test(redeclare, a_promise_binds_only_the_mailbox) {
    expect(mailbox(""), request("ordered-keys=true"), "ordered-keys", "rrrr");
    expect(mailbox("ordered-keys=true"), request(""), "ordered-keys", "ranu");
}

Test(redeclare, a_decided_switch_locks_no_program_out) {
    expect(updated("dispatch=least-loaded"), request("dispatch=round-robin"), "dispatch", "aaau");
    expect(updated("isolate-retries=5s"), request(""), "isolate-retries", "aaau");
    expect(mailbox("dispatch=least-loaded"), request("dispatch=round-robin"), "dispatch", "rnnu");
    expect(updated("dispatch=least-loaded"), request("dispatch=key"), "dispatch", "rnnr");
}

Test(redeclare, an_update_or_a_policy_decides_a_setting) {
    expect(updated("ttl=1h"), request("ttl=2h"), "ttl", "raau");
    expect(under_policy(SETTINGS_TTL), request("ttl=2h"), "ttl", "raau");
}

Test(redeclare, only_apply_changes_a_setting_and_never_a_fixed_one) {
    expect(mailbox("ttl=1h"), request("ttl=2h"), "ttl", "rnnu");
    expect(mailbox("ttl=1h"), request("ttl=0s"), "ttl", "rnnu");
    expect(mailbox("partitions=2"), request("partitions=1"), "partitions", "rnnr");
}

Test(redeclare, ensure_may_leave_a_setting_out) {
    expect(mailbox("partitions=2"), request(""), "partitions", "ranu");
    expect(mailbox("dead-letter-on=expired,overflow"), request("dead-letter-on=expired"), "dead-letter-on",
           "ranu");
}

Test(redeclare, ensure_adds_only_a_target_that_nobody_has_chosen) {
    const struct settings_request asked = request("dead-letter=failed dead-letter-on=expired");
    expect(mailbox(""), asked, "dead-letter", "runu");
    expect(old_mailbox(""), asked, "dead-letter-on", "runu");
    expect(mailbox(""), request("dead-letter-on=expired"), "dead-letter-on", "rnnu");
    expect(mailbox("dead-letter="), asked, "dead-letter", "rnnu");
    expect(old_mailbox("dead-letter-exchange=x"), asked, "dead-letter", "rnnu");
    expect(under_policy(SETTINGS_DEAD_LETTER_EXCHANGE), asked, "dead-letter", "raau");
}

Test(redeclare, a_default_that_has_changed_is_not_compared) {
    struct settings_request of_today = request("");
    request_take_defaults(&of_today);
    cr_assert_eq(of_today.values.route, ROUTE_KEY);
    expect(old_mailbox(""), of_today, "route", "aaaa");
    expect(mailbox(""), request(""), "route", "aaaa");
    expect(mailbox("route=round-robin"), of_today, "route", "aaaa");
    expect(mailbox("route=least-loaded"), of_today, "route", "ranu");
    expect(mailbox(""), request("route=round-robin"), "route", "rnnr");
}

Test(redeclare, an_error_names_the_cause_and_not_what_follows) {
    const struct declaration d = old_mailbox("");
    const struct settings_request asked = request("ordered-keys=true partitions=2");
    cr_expect_eq(redeclare_refusal(&(struct redeclaration){BY_CREATE, &asked, &d}),
                 option_named("ordered-keys"));
}
