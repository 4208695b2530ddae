// SPDX-License-Identifier: Apache-2.0
#include "base/matcher.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>
#include <xxhash.h>

#include "base/check.h"
#include "base/now.h"
#include "base/xalloc.h"

#define PERIOD_US    (20 * USEC_MS)
#define SHARE_US     (10 * USEC_MS) /* of each period, for matcher_ask */
#define TRY_US       (2 * USEC_MS)  /* for one match, */
#define TRY_SPENT_US 20             /* and once the share is used up */
#define TRIVIAL_US   3              /* a quicker result is not remembered */
#define WANTED_US    (1 * USEC_S)

enum {
    THREADS_MAX = 4, /* each works for another expression */
    JOBS_MAX = 4096,
    QUEUE_JOBS_MAX = 256,
    SETS = 32768, /* of remembered results; 4 MiB when all are in use */
    WAYS = 8,
    KEY_BYTES = 15
};

/* An expression with a subject. Users choose subjects, so the hash has a secret key. */
struct memo {
    uint8_t key[KEY_BYTES];
    uint8_t result; /* 1 + enum expression_result; 0: unused */
};

struct job {
    struct memo memo;
    usec_t asked_at;
    UT_hash_handle hh;
    char subject[];
};

/* The jobs of one expression. Expressions take turns. */
struct queue {
    struct job *jobs; /* by key; oldest first, and that one may be running */
    struct queue *prev, *next;
    UT_hash_handle hh;
    char text[];
};

static struct {
    struct memo (*memos)[WAYS]; /* NULL: not started */
    uint64_t seed;
    pthread_mutex_t lock; /* for the memos and the fields below */
    pthread_cond_t ended; /* a slow match */
    struct queue *queues; /* by text */
    struct queue *ready;  /* those without a thread */
    unsigned jobs, threads;
    usec_t period_end, spent;
} all = {.lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

void matcher_start(void) {
    CHECK(sodium_init() >= 0);
    randombytes_buf(&all.seed, sizeof all.seed);
    all.memos = xcalloc(SETS, sizeof *all.memos);
}

/* ---- remembered results ---- */

static struct memo memo_of(const char *text, const char *subject) {
    uint64_t key[] = {all.seed, XXH64(text, strlen(text), all.seed)};
    uint8_t hash[crypto_shorthash_siphashx24_BYTES];
    struct memo m = {0};
    crypto_shorthash_siphashx24(hash, (const uint8_t *)subject, strlen(subject), (const uint8_t *)key);
    memcpy(m.key, hash, sizeof m.key);
    return m;
}

static struct memo *set_of(const struct memo *m) {
    return all.memos[(m->key[0] << 8 | m->key[1]) % SETS];
}

static enum expression_result recall(const struct memo *m) {
    const struct memo *set = set_of(m);
    for (int i = 0; i < WAYS && set[i].result; i++)
        if (memcmp(set[i].key, m->key, KEY_BYTES) == 0)
            return set[i].result - 1;
    return EXPRESSION_PENDING;
}

static void remember(const struct memo *m, enum expression_result result) {
    struct memo *set = set_of(m);
    memmove(set + 1, set, (WAYS - 1) * sizeof *set);
    set[0] = *m;
    set[0].result = (uint8_t)(result + 1);
}

/* ---- slow matches ---- */

/* With the lock, which is released during the match. */
static void run_oldest(struct queue *q) {
    struct job *job = q->jobs;
    if (monotonic_us() - job->asked_at < WANTED_US) {
        pthread_mutex_unlock(&all.lock);
        enum expression_result result = expression_match(q->text, job->subject);
        pthread_mutex_lock(&all.lock);
        remember(&job->memo, result);
        pthread_cond_broadcast(&all.ended);
    }
    HASH_DEL(q->jobs, job);
    all.jobs--;
    free(job);
}

static void *work(void *unused) {
    pthread_mutex_lock(&all.lock);
    for (struct queue *q; (q = all.ready);) {
        DL_DELETE(all.ready, q);
        run_oldest(q);
        if (q->jobs) {
            DL_APPEND(all.ready, q);
        } else {
            HASH_DEL(all.queues, q);
            free(q);
        }
    }
    all.threads--;
    pthread_mutex_unlock(&all.lock);
    return NULL;
}

/* If the system has no thread left, the next question tries again. */
static void add_thread(void) {
    pthread_t thread;
    if (all.ready && all.threads < THREADS_MAX && pthread_create(&thread, NULL, work, NULL) == 0) {
        pthread_detach(thread);
        all.threads++;
    }
}

/* False: there is no such job. */
static bool renew_job(const char *text, const struct memo *m, usec_t now) {
    struct queue *q;
    struct job *job = NULL;
    HASH_FIND_STR(all.queues, text, q);
    if (q)
        HASH_FIND(hh, q->jobs, m->key, KEY_BYTES, job);
    if (job)
        job->asked_at = now;
    return job;
}

/* At a limit, a later question adds the job. */
static void add_job(const char *text, const char *subject, const struct memo *m, usec_t now) {
    struct queue *q;
    HASH_FIND_STR(all.queues, text, q);
    if (all.jobs >= JOBS_MAX || (q && HASH_COUNT(q->jobs) >= QUEUE_JOBS_MAX))
        return;
    if (!q) {
        q = xcalloc(1, sizeof *q + strlen(text) + 1);
        memcpy(q->text, text, strlen(text) + 1);
        HASH_ADD_KEYPTR(hh, all.queues, q->text, strlen(text), q);
        DL_APPEND(all.ready, q);
    }
    struct job *job = xcalloc(1, sizeof *job + strlen(subject) + 1);
    memcpy(job->subject, subject, strlen(subject) + 1);
    job->memo = *m;
    job->asked_at = now;
    HASH_ADD(hh, q->jobs, memo.key, KEY_BYTES, job);
    all.jobs++;
}

/* ---- questions ---- */

static bool is_spent(usec_t now) {
    if (now >= all.period_end) {
        all.period_end = now + PERIOD_US;
        all.spent = 0;
    }
    return all.spent >= SHARE_US;
}

void matcher_wait(void) {
    usec_t until = monotonic_us() + MATCHER_AGAIN_US;
    struct timespec at = {until / USEC_S, until % USEC_S * 1000};
    pthread_mutex_lock(&all.lock);
    pthread_cond_clockwait(&all.ended, &all.lock, CLOCK_MONOTONIC, &at);
    pthread_mutex_unlock(&all.lock);
}

bool matcher_is_spent(void) {
    pthread_mutex_lock(&all.lock);
    bool spent = all.memos && is_spent(monotonic_us());
    pthread_mutex_unlock(&all.lock);
    return spent;
}

enum expression_result matcher_ask(const char *text, const char *subject) {
    if (expression_begins_differently(text, subject))
        return EXPRESSION_NO;
    if (!all.memos)
        return expression_match(text, subject);
    usec_t began = monotonic_us();
    struct memo m = memo_of(text, subject);
    pthread_mutex_lock(&all.lock);
    usec_t allowed = is_spent(began) ? TRY_SPENT_US : TRY_US;
    enum expression_result result = recall(&m);
    bool is_new = result == EXPRESSION_PENDING && !renew_job(text, &m, began);
    if (is_new)
        result = expression_try(text, subject, allowed);
    usec_t now = monotonic_us();
    all.spent += now - began;
    if (is_new && result == EXPRESSION_PENDING)
        add_job(text, subject, &m, now);
    else if (is_new && now - began > TRIVIAL_US)
        remember(&m, result);
    if (result == EXPRESSION_PENDING)
        add_thread();
    pthread_mutex_unlock(&all.lock);
    return result;
}
