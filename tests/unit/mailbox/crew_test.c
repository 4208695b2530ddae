// SPDX-License-Identifier: Apache-2.0
/* A healthy job finishes promptly while one healthy worker exists, whatever other jobs and workers do. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "crew.h"
#include "mailbox/dispatcher.h"

#define MS          USEC_MS
#define JOB(d, ms)  ((struct conduct){d, (ms)*MS})
#define COUNT(list) (sizeof(list) / sizeof *(list))

static const struct mailbox_settings modes[] = {{0},
                                                {.dispatch = DISPATCH_LEAST_LOADED},
                                                {.dispatch = DISPATCH_KEY},
                                                {.ordered_keys = true},
                                                {.key_limit = 4},
                                                {.priorities = 3},
                                                {.dispatch = DISPATCH_EXCLUSIVE}};
enum { UNORDERED_MODES = COUNT(modes) - 1 };

static struct crew *crew_with(struct mailbox_settings s, uint32_t max_deliveries) {
    s.max_deliveries = max_deliveries;
    s.ack_timeout = 1800 * USEC_S;
    s.aside = true; /* which drops what dies */
    return crew_open(WORLD(.level = RELEASE_LEVEL, .settings = s));
}

static uint64_t given_up(const struct crew *c) {
    return world_stats(c->w).dropped;
}

/* ---- bad workers ---- */

Test(crew, a_worker_that_fails_everything_harms_only_its_first_jobs) {
    for (size_t mode = 0; mode < COUNT(modes); mode++) {
        for (enum deed deed = NACKS; deed <= CRASHES; deed++) {
            struct crew *c = crew_with(modes[mode], 3);
            const struct worker *broken = HIRE(c, .prefetch = 20, .threads = 20, .fault = JOB(deed, 0));
            HIRE(c, .threads = 4);
            crew_publish(c, 100, 0, JOB(ACKS, 100));
            crew_finishes(c, 6 * USEC_S);
            cr_expect(eq(u64, c->good_done + given_up(c), 100), "mode %zu, deed %d", mode, deed);
            cr_expect(le(u64, given_up(c), deed == REJECTS ? 3 : 0), "mode %zu, deed %d", mode, deed);
            cr_expect(lt(uint, broken->failed, deed == RELEASES ? 130 : 70), "mode %zu, deed %d", mode, deed);
            crew_close(c);
        }
    }
}

Test(crew, a_broken_worker_does_not_use_all_attempts_of_one_job) {
    for (size_t mode = 0; mode < COUNT(modes); mode++) {
        for (uint32_t attempts = 2; attempts <= 3; attempts++) {
            struct crew *c = crew_with(modes[mode], attempts);
            HIRE(c, .fault = JOB(NACKS, 0));
            HIRE(c, 0);
            crew_publish(c, 2, 0, JOB(ACKS, 1000));
            cr_expect(crew_finishes(c, 3 * USEC_S), "mode %zu, %u attempts", mode, attempts);
            crew_close(c);
        }
    }
}

Test(crew, a_mended_worker_returns_within_6_s_also_if_it_needs_a_batch) {
    for (size_t mode = 0; mode < UNORDERED_MODES; mode++) {
        for (unsigned batch = 0; batch <= 10; batch += 10) {
            struct crew *c = crew_with(modes[mode], 0);
            struct worker *broken = HIRE(c, .threads = 10, .batch = batch, .fault = JOB(NACKS, 0));
            HIRE(c, 0);
            crew_publish(c, 100, 0, JOB(ACKS, 500));
            crew_work(c, 11 * USEC_S);
            broken->fault.deed = ACKS;
            crew_work(c, 6 * USEC_S);
            cr_expect(gt(uint, broken->done, 0), "mode %zu, batch %u", mode, batch);
            crew_close(c);
        }
    }
}

Test(crew, a_worker_that_fails_slowly_gets_one_probe_at_a_time) {
    struct crew *c = crew_with(modes[0], 0);
    struct worker *broken = HIRE(c, .prefetch = 4, .fault = JOB(NACKS, 3000));
    HIRE(c, 0);
    crew_publish(c, 100, 0, JOB(ACKS, 1000));
    crew_work(c, 20 * USEC_S);
    for (int i = 0; i < 20; i++) {
        crew_work(c, USEC_S);
        cr_assert(le(uint, broken->held_count, 1));
    }
    crew_close(c);
}

/* The healthy worker meets so many bad jobs that it counts as failing too. */
Test(crew, bad_jobs_hide_no_broken_worker) {
    for (size_t mode = 0; mode < UNORDERED_MODES; mode++) {
        for (enum deed deed = NACKS; deed <= REJECTS; deed++) {
            struct crew *c = crew_with(modes[mode], 2);
            HIRE(c, .threads = 10, .fault = JOB(deed, 0));
            HIRE(c, .threads = 2);
            crew_publish(c, 20, 0, JOB(NACKS, 20));
            crew_publish(c, 100, 0, JOB(ACKS, 200));
            crew_work(c, 13 * USEC_S);
            cr_expect(ge(uint, c->good_done, 90), "mode %zu, deed %d", mode, deed);
            cr_expect(eq(u64, c->good_done + given_up(c), 120), "mode %zu, deed %d", mode, deed);
            crew_close(c);
        }
    }
}

Test(crew, a_hung_worker_holds_up_no_worker_that_has_met_bad_jobs) {
    for (size_t mode = 0; mode < COUNT(modes); mode++) {
        struct mailbox_settings s = modes[mode];
        s.max_deliveries = 3;
        s.ack_timeout = 2 * USEC_S;
        s.aside = true;
        struct crew *c = crew_open(WORLD(.level = RELEASE_LEVEL, .settings = s));
        HIRE(c, .fault = JOB(NACKS, 1000000));
        HIRE(c, .threads = 2);
        crew_publish(c, 40, 0, JOB(NACKS, 50));
        crew_work(c, 10 * USEC_S);
        cr_expect(eq(u64, given_up(c), 40), "mode %zu", mode);
        crew_publish(c, 20, 0, JOB(ACKS, 10));
        cr_expect(crew_finishes(c, s.ack_timeout + USEC_S), "mode %zu", mode);
        crew_close(c);
    }
}

Test(crew, jobs_that_fail_everywhere_are_given_up) {
    for (size_t mode = 0; mode < COUNT(modes); mode++) {
        for (enum deed deed = NACKS; deed <= REJECTS; deed++) {
            struct crew *c = crew_with(modes[mode], 2);
            for (int i = 0; i < 3; i++)
                HIRE(c, .threads = 30);
            crew_publish(c, 100, 0, JOB(deed, 0));
            crew_work(c, 2 * USEC_S);
            cr_expect(eq(u64, given_up(c), 100), "mode %zu, deed %d", mode, deed);
            for (unsigned i = 0; i < 100; i++)
                cr_assert(le(uint, c->runs[i], deed == NACKS ? 6 : 4), "mode %zu, deed %d", mode, deed);
            crew_close(c);
        }
    }
}

Test(crew, a_busy_colleague_does_not_slow_the_way_through_bad_jobs) {
    for (size_t mode = 0; mode < UNORDERED_MODES; mode++) {
        struct crew *c = crew_with(modes[mode], 2);
        HIRE(c, 0);
        crew_publish(c, 1, 0, JOB(NACKS, 100000));
        HIRE(c, 0);
        crew_publish(c, 300, 0, JOB(NACKS, 0));
        crew_publish(c, 20, 0, JOB(ACKS, 0));
        cr_expect(crew_finishes(c, 12 * USEC_S), "mode %zu", mode);
        crew_close(c);
    }
}

Test(crew, a_colleague_in_a_long_job_holds_up_no_key_behind_rejects) {
    const struct mailbox_settings keyed[] = {
        {.ordered_keys = true}, {.key_limit = 4}, {.dispatch = DISPATCH_KEY}};
    for (size_t mode = 0; mode < COUNT(keyed); mode++) {
        struct crew *c = crew_with(keyed[mode], 0);
        HIRE(c, 0);
        crew_publish(c, 1, NO_KEY, JOB(NACKS, 100000));
        HIRE(c, 0);
        crew_publish(c, 10, 1, JOB(REJECTS, 0));
        crew_publish(c, 20, 1, JOB(ACKS, 0));
        cr_expect(crew_finishes(c, 7 * USEC_S), "mode %zu", mode);
        crew_close(c);
    }
}

Test(crew, a_broken_worker_beside_a_slow_one_gives_up_few_jobs_and_none_by_nacks) {
    for (enum deed deed = NACKS; deed <= REJECTS; deed++) {
        struct crew *c = crew_with(modes[0], 3);
        HIRE(c, .threads = 50, .fault = JOB(deed, 0));
        HIRE(c, 0);
        crew_publish(c, 200, 0, JOB(ACKS, 8000));
        crew_work(c, 30 * USEC_S);
        cr_expect(le(u64, given_up(c), deed == NACKS ? 0 : 19));
        crew_close(c);
    }
}

Test(crew, rejects_stand_if_their_worker_overtakes_them) {
    for (enum dispatch mode = DISPATCH_KEY; mode <= DISPATCH_EXCLUSIVE; mode++) {
        struct crew *c = crew_with((struct mailbox_settings){.dispatch = mode}, 0);
        HIRE(c, .prefetch = 20);
        crew_publish(c, 6, 1, JOB(REJECTS, 20));
        crew_publish(c, 9, 1, JOB(ACKS, 20));
        const struct worker *other = HIRE(c, .prefetch = 20);
        crew_work(c, USEC_S);
        cr_expect(eq(u64, given_up(c), 6));
        cr_expect(eq(uint, other->failed, 0));
        crew_close(c);
    }
}

Test(crew, an_outage_hides_no_worker_that_breaks_later) {
    struct crew *c = crew_with(modes[0], 0);
    for (int i = 0; i < 3; i++)
        HIRE(c, .threads = 10, .fault = JOB(NACKS, 0));
    crew_publish(c, 30, 0, JOB(ACKS, 10));
    crew_work(c, 2 * USEC_S);
    for (int i = 0; i < 3; i++)
        c->workers[i].fault.deed = ACKS;
    cr_assert(crew_finishes(c, 5 * USEC_S));
    HIRE(c, .threads = 50, .fault = JOB(REJECTS, 0));
    crew_publish(c, 200, 0, JOB(ACKS, 100));
    crew_work(c, 2 * USEC_S);
    cr_expect(le(u64, given_up(c), 6));
    crew_close(c);
}

Test(crew, a_proven_outlier_stays_one_while_its_only_colleague_restarts) {
    struct crew *c = crew_with(modes[0], 3);
    HIRE(c, .threads = 10, .fault = JOB(NACKS, 0));
    struct worker *healthy = HIRE(c, .threads = 4);
    crew_publish(c, 100, 0, JOB(ACKS, 200));
    crew_work(c, USEC_S);
    crew_kill(c, healthy);
    healthy->starts_at += 3 * USEC_S;
    cr_expect(crew_finishes(c, 10 * USEC_S));
    crew_close(c);
}

/* ---- bad jobs ---- */

Test(crew, the_jobs_of_one_key_keep_their_share_beside_slow_retries) {
    struct crew *c = crew_with((struct mailbox_settings){.ordered_keys = true}, 0);
    HIRE(c, .threads = 4, .prefetch = 8);
    crew_publish(c, 1, 0, JOB(ACKS, 0)); /* it has the key of the later good jobs */
    crew_publish(c, 60, 0, JOB(NACKS, 2000));
    crew_work(c, 40 * USEC_S);
    crew_publish(c, 100, 1, JOB(ACKS, 0));
    cr_expect(crew_finishes(c, 20 * USEC_S), "%u done", c->good_done);
    crew_close(c);
}

Test(crew, slowly_released_jobs_in_a_prefetch_let_others_run) {
    struct crew *c = crew_with(modes[0], 0);
    HIRE(c, .prefetch = 10);
    crew_publish(c, 9, 0, JOB(RELEASES, 300));
    crew_publish(c, 200, 0, JOB(ACKS, 10));
    cr_expect(crew_finishes(c, 20 * USEC_S), "%u done", c->good_done);
    crew_close(c);
}

Test(crew, slow_retries_get_about_half_of_the_time) {
    const struct worker plans[] = {{.threads = 4}, {.threads = 4, .prefetch = 12}, {.prefetch = 5}, {0}};
    for (size_t mode = 0; mode < UNORDERED_MODES; mode++) {
        for (size_t plan = 0; plan < (mode ? 1 : COUNT(plans)); plan++) {
            struct crew *c = crew_with(modes[mode], 0);
            const struct worker *k = crew_hire(c, &plans[plan]);
            crew_publish(c, 100, 0, JOB(NACKS, 0));
            crew_work(c, 2 * USEC_S);
            for (unsigned i = 0; i < 100; i++)
                c->jobs[i].takes = 2000 * MS;
            crew_work(c, 2 * USEC_S);
            crew_publish(c, 200, 0, JOB(ACKS, 20 * k->threads));
            cr_expect(crew_finishes(c, 22 * USEC_S), "mode %zu, plan %zu: %u", mode, plan, c->good_done);
            crew_close(c);
        }
    }
}

Test(crew, jobs_without_a_key_pass_retries_too) {
    struct crew *c = crew_with((struct mailbox_settings){.ordered_keys = true}, 0);
    HIRE(c, .threads = 4);
    crew_publish(c, 100, NO_KEY, JOB(NACKS, 2000));
    crew_work(c, 70 * USEC_S);
    crew_publish(c, 200, NO_KEY, JOB(ACKS, 20));
    cr_expect(crew_finishes(c, 45 * USEC_S), "%u done", c->good_done);
    crew_close(c);
}

Test(crew, neither_a_backlog_nor_other_retries_starve_a_retry) {
    for (size_t mode = 0; mode < UNORDERED_MODES; mode++) {
        struct crew *c = crew_with(modes[mode], 0);
        HIRE(c, .threads = 4);
        crew_publish(c, 40, 0, JOB(NACKS, 500));
        crew_publish(c, 400, 0, JOB(ACKS, 500));
        crew_work(c, 60 * USEC_S);
        cr_expect(lt(uint, c->good_done, 400));
        for (unsigned i = 0; i < 40; i++)
            cr_assert(ge(uint, c->runs[i], 3), "mode %zu, job %u", mode, i);
        crew_close(c);
    }
}

Test(crew, released_jobs_let_others_run_and_back_off) {
    struct crew *c = crew_with(modes[0], 3);
    HIRE(c, 0);
    crew_publish(c, 3, 0, JOB(RELEASES, 100));
    crew_publish(c, 20, 0, JOB(ACKS, 10));
    cr_expect(crew_finishes(c, 2 * USEC_S));
    crew_work(c, 30 * USEC_S);
    cr_expect(lt(uint, c->runs[0], 32));
    cr_expect(eq(u64, given_up(c), 0));
    crew_close(c);
}

Test(crew, poison_jobs_block_no_tenant_but_an_outage_tries_few_jobs) {
    for (usec_t fails_after_ms = 0; fails_after_ms <= 700; fails_after_ms += 700) {
        struct mailbox_settings s = {.key_limit = 4, .retry_min = 100 * MS, .retry_max = 100 * MS};
        struct crew *c = crew_with(fails_after_ms ? s : (struct mailbox_settings){.key_limit = 4}, 0);
        HIRE(c, .threads = 8);
        crew_publish(c, 5, 1, JOB(NACKS, fails_after_ms));
        crew_publish(c, 20, 1, JOB(ACKS, 10));
        cr_expect(crew_finishes(c, 30 * USEC_S), "%u done, failures take %d ms", c->good_done,
                  (int)fails_after_ms);
        crew_publish(c, 100, 1, JOB(NACKS, fails_after_ms));
        crew_work(c, 60 * USEC_S);
        unsigned tried = 0;
        for (unsigned i = 25; i < c->jobs_count; i++)
            tried += c->runs[i] > 0;
        cr_expect(le(uint, tried, 16));
        crew_close(c);
    }
}

/* ---- crashes ---- */

Test(crew, jobs_of_two_crashes_soon_run_side_by_side_and_survive_further_kills) {
    for (int kills = 2; kills <= 3; kills++) {
        struct crew *c = crew_with(modes[0], 3);
        struct worker *k = HIRE(c, .threads = 25, .prefetch = 100);
        crew_publish(c, 100, 0, JOB(ACKS, 1000));
        for (int i = 0; i < kills; i++) {
            crew_work(c, (i < 2 ? 500 : 2500) * MS);
            crew_kill(c, k);
            crew_work(c, 1100 * MS);
        }
        cr_expect(crew_finishes(c, (kills == 2 ? 6500 : 9000) * MS), "%u done", c->good_done);
        crew_close(c);
    }
}

Test(crew, only_the_jobs_that_crash_are_given_up) {
    const struct worker plans[] = {{.threads = 100}, {.prefetch = 100}, {.threads = 8}};
    for (size_t mode = 0; mode < COUNT(modes); mode++) {
        for (size_t plan = 0; plan < (mode ? 1 : COUNT(plans)); plan++) {
            struct crew *c = crew_with(modes[mode], 2);
            for (int i = 0; i < 3; i++) {
                crew_publish(c, 25, 0, JOB(ACKS, 50));
                crew_publish(c, 1, 0, JOB(CRASHES, 0));
            }
            crew_publish(c, 20, 0, JOB(ACKS, 50));
            const struct worker *k = crew_hire(c, &plans[plan]);
            cr_expect(crew_finishes(c, 40 * USEC_S), "mode %zu, plan %zu: %u", mode, plan, c->good_done);
            crew_work(c, 10 * USEC_S);
            cr_expect(eq(u64, given_up(c), 3), "mode %zu, plan %zu", mode, plan);
            cr_expect(le(uint, k->crashes, 20), "mode %zu, plan %zu", mode, plan);
            crew_close(c);
        }
    }
}

Test(crew, a_job_that_never_runs_alone_is_still_given_up) {
    struct crew *c = crew_with(modes[0], 2);
    const struct worker *k = HIRE(c, .threads = 2, .batch = 2);
    crew_publish(c, 2, 0, JOB(CRASHES, 0));
    crew_work(c, 60 * USEC_S);
    cr_expect(eq(u64, given_up(c), 2));
    cr_expect(eq(uint, k->crashes, 5));
    crew_close(c);
}
