// SPDX-License-Identifier: Apache-2.0
#include "wire/nng/trial.h"

#include <nng/nng.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "wire/loop.h"

enum {
    NNG_THREADS_FIXED = 7, /* poller, reaper, timer and four resolvers */
    NNG_THREADS_TASKS_MAX = 16,
    NNG_THREADS_EXPIRY_MAX = NNG_MAJOR_VERSION == 1 && NNG_MINOR_VERSION < 6 ? 256 : 8
};
#define REAPED_USEC (1 * USEC_S) /* under a debugger, a thread that has ended may stay for longer */

size_t trial_nng_threads(void) {
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    return (size_t)(NNG_THREADS_FIXED + MIN(2 * cores, NNG_THREADS_TASKS_MAX) +
                    MIN(cores, NNG_THREADS_EXPIRY_MAX));
}

struct probe {
    pthread_t thread;
    pid_t id;
    pthread_mutex_t *gate;
};

static void *probe_run(void *arg) {
    struct probe *p = arg;
    p->id = gettid();
    pthread_mutex_lock(p->gate);
    pthread_mutex_unlock(p->gate);
    return NULL;
}

int trial_run(size_t count) {
    pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;
    struct probe *probes = xcalloc(count, sizeof *probes);
    size_t started = 0;
    int rc = 0;
    pthread_mutex_lock(&gate);
    while (rc == 0 && started < count) {
        probes[started].gate = &gate;
        rc = pthread_create(&probes[started].thread, NULL, probe_run, &probes[started]);
        started += rc == 0;
    }
    pthread_mutex_unlock(&gate);
    for (size_t i = 0; i < started; i++)
        pthread_join(probes[i].thread, NULL);
    /* The kernel counts a thread against the limits for a moment after it was joined. */
    usec_t deadline = clock_now() + REAPED_USEC;
    for (size_t i = 0; i < started; i++)
        while (syscall(SYS_tgkill, getpid(), probes[i].id, 0) == 0 && clock_now() < deadline)
            sched_yield();
    free(probes);
    pthread_mutex_destroy(&gate);
    return rc;
}
