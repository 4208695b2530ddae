// SPDX-License-Identifier: Apache-2.0
/* Jobs whose requests overlap. Each job purges the mailbox with its number, and then releases it. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/admin/admin.h"
#include "tests/unit/client/fake.h"

enum { JOBS = 2000, FIRST_BAD = 700, SECOND_BAD = 701 };

static int purges[JOBS], releases[JOBS], codes[JOBS], reported;
static bool has_bad_jobs;
static uint64_t held;

static void respond(struct link *link, uint64_t request, enum err code, const char *text) {
    frame_send_response(link, NEW(response, .request = request, .code = code, .text = (char *)text), NULL, 0);
}

/* FIRST_BAD gets its reply only after SECOND_BAD, so the two must be in flight together. */
static void serve(struct fake *f, struct link *link, const Mr__Request *m) {
    int number = (int)strtol(m->mailbox_show->name, NULL, 10);
    bool is_purge = m->what_case == MR__REQUEST__WHAT_MAILBOX_PURGE;
    (is_purge ? purges : releases)[number]++;
    if (is_purge && number == FIRST_BAD) {
        held = m->request;
    } else if (is_purge && number == SECOND_BAD) {
        respond(link, m->request, has_bad_jobs ? ERR_DENIED : ERR_OK, "second");
        respond(link, held, has_bad_jobs ? ERR_NOT_FOUND : ERR_OK, "first");
    } else {
        respond(link, m->request, ERR_OK, "");
    }
}

static int run(mr_client *client, void *job, mr_error *error) {
    char name[16];
    snprintf(name, sizeof name, "%d", *(int *)job);
    int code = mr_mailbox_purge(client, name, MR_TIMEOUT_DEFAULT, error);
    return code == MR_OK ? mr_mailbox_release(client, name, MR_TIMEOUT_DEFAULT, error) : code;
}

static void done(void *job, const mr_error *error) {
    cr_assert_eq(*(int *)job, reported);
    codes[reported++] = error->code;
}

static int add_all(struct flight *flight) {
    int added = 0;
    while (added < JOBS && flight_add(flight, run, done, &added, sizeof added)) {
        added++;
        cr_assert_leq(added - reported, FLIGHT_JOBS_MAX);
    }
    return added;
}

STORY(flight, jobs_overlap_and_are_reported_in_order, f->on_request = serve) {
    struct flight flight = {client};
    cr_assert_eq(add_all(&flight), JOBS);
    cr_assert_eq(flight_finish(&flight), MR_OK);
    cr_assert_eq(reported, JOBS);
    for (int i = 0; i < JOBS; i++)
        cr_assert(purges[i] == 1 && releases[i] == 1 && codes[i] == MR_OK, "job %d", i);
}

STORY(flight, the_first_failure_is_named_and_started_jobs_finish, f->on_request = serve,
      has_bad_jobs = true) {
    struct flight flight = {client};
    int added = add_all(&flight);
    cr_assert_eq(flight_finish(&flight), MR_ENOTFOUND);
    cr_assert_str_eq(flight.error.text, "first");
    cr_assert_eq(reported, added);
    cr_assert_leq(added, FIRST_BAD + FLIGHT_JOBS_MAX);
    for (int i = 0; i < JOBS; i++) {
        int code = i == FIRST_BAD ? MR_ENOTFOUND : i == SECOND_BAD ? MR_EDENIED : MR_OK;
        cr_assert(codes[i] == code && purges[i] == (i < added) && releases[i] == (i < added && !code),
                  "job %d", i);
    }
}

/* The jobs FIRST_BAD and SECOND_BAD are roots, and the two after them are below the second. */
STORY(flight, jobs_below_a_failed_one_send_nothing, f->on_request = serve, has_bad_jobs = true) {
    struct flight flight = {client};
    for (int i = 0; i <= SECOND_BAD; i++)
        cr_assert(flight_add(&flight, run, done, &i, sizeof i));
    bool added = flight_add_below(&flight, 1, run, done, &(int){SECOND_BAD + 1}, sizeof(int));
    flight_add_below(&flight, 2, run, done, &(int){SECOND_BAD + 2}, sizeof(int));
    cr_assert_eq(flight_finish(&flight), MR_ENOTFOUND);
    cr_assert_eq(codes[SECOND_BAD + 1], added ? MR_ECANCELLED : MR_OK);
    cr_assert_eq(purges[SECOND_BAD + 1] + purges[SECOND_BAD + 2], 0);
}

Test(flight, a_silent_gateway_gets_one_job_until_its_deadline) {
    struct fake *f = fake_new();
    f->ignore_requests = true;
    struct flight flight = {fake_client(f, 200)};
    cr_assert_eq(mr_client_wait(flight.client, 5000, NULL), MR_OK);
    cr_assert_eq(add_all(&flight), 1);
    cr_assert_eq(flight_finish(&flight), MR_EUNKNOWN);
    mr_client_close(flight.client, 5000, NULL);
    fake_free(f);
}
