// SPDX-License-Identifier: Apache-2.0
/*
 * Starts what a process needs once, and keeps the library's threads away from the program's signals.
 *
 * nng starts its threads at its first use and keeps them until the process ends. If one of them cannot be
 * started, nng crashes or hangs while it cleans up. So the library first tries whether there is room.
 */
#include "client/lib/host.h"

#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <nng/nng.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/lib/client.h"

enum {
    NNG_THREADS_FIXED = 7, /* poller, reaper, timer and four resolvers */
    NNG_THREADS_TASKS_MAX = 16,
    NNG_THREADS_EXPIRY_MAX = NNG_MAJOR_VERSION == 1 && NNG_MINOR_VERSION < 6 ? 256 : 8,
    HOST_THREADS_OWN = 2 /* the client's, and one that looks up a name or stretches a password */
};
#define HOST_MEMORY_BYTES (16 * MIB)   /* of address space, for a client to connect and work */
#define HOST_REAPED_USEC  (1 * USEC_S) /* under a debugger, a thread that has ended may stay for longer */

/* --- threads ---------------------------------------------------------------- */

static sigset_t signals_block(void) {
    sigset_t before;
    pthread_sigmask(SIG_BLOCK, NULL, &before);
    loop_block_signals();
    return before;
}

int thread_spawn(void *(*run)(void *), void *arg, pthread_t *thread) {
    NO_CANCEL;
    sigset_t before = signals_block();
    int rc = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc == 0)
        pthread_setname_np(*thread, "mailroom");
    return rc;
}

static _Thread_local struct {
    unsigned depth;
    int before;
} cancellation;

int cancel_hold(void) {
    if (cancellation.depth++ == 0)
        pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancellation.before);
    return 0;
}

void cancel_release(const int *unused) {
    if (--cancellation.depth == 0)
        pthread_setcancelstate(cancellation.before, NULL);
}

/* --- starting nng ------------------------------------------------------------- */

static int memory_reserve(void **memory, mr_error *error) {
    *memory = mmap(NULL, HOST_MEMORY_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (*memory != MAP_FAILED)
        return MR_OK;
    return error_set(error, MR_EIO, "a client needs %d MiB of address space: %s",
                     (int)(HOST_MEMORY_BYTES / MIB), strerror(errno));
}

int host_check_memory(mr_error *error) {
    void *memory;
    int code = memory_reserve(&memory, error);
    if (code == MR_OK)
        munmap(memory, HOST_MEMORY_BYTES);
    return code;
}

static long at_most(long value, long most) {
    return value < most ? value : most;
}

static size_t threads_needed(void) {
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    return (size_t)(NNG_THREADS_FIXED + at_most(2 * cores, NNG_THREADS_TASKS_MAX) +
                    at_most(cores, NNG_THREADS_EXPIRY_MAX) + HOST_THREADS_OWN);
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

/* Run `count` threads at the same time, and end them. Returns 0 or an errno value. */
static int threads_try(size_t count) {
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
    usec_t deadline = clock_now() + HOST_REAPED_USEC;
    for (size_t i = 0; i < started; i++)
        while (tgkill(getpid(), probes[i].id, 0) == 0 && clock_now() < deadline)
            sched_yield();
    free(probes);
    pthread_mutex_destroy(&gate);
    return rc;
}

/* With signals blocked, because nng's threads inherit the mask. */
static int nng_start(mr_error *error) {
    size_t count = threads_needed();
    void *memory;
    if (memory_reserve(&memory, error) != MR_OK)
        return MR_EIO;
    int rc = threads_try(count);
    munmap(memory, HOST_MEMORY_BYTES);
    if (rc != 0)
        return error_set(error, MR_EIO, "cannot start the %zu threads that the first client needs: %s", count,
                         strerror(rc));
    /* nng's poller opens two descriptors, which get the lowest free numbers. */
    int first = eventfd(0, EFD_CLOEXEC), second = first < 0 ? -1 : eventfd(0, EFD_CLOEXEC);
    int cause = errno;
    if (first >= 0)
        close(first);
    if (second < 0)
        return error_set(error, MR_EIO, TEXT_NO_FD, strerror(cause));
    close(second);
    nng_aio *aio;
    rc = nng_aio_alloc(&aio, NULL, NULL);
    if (rc != 0)
        return error_set(error, MR_EIO, "cannot start nng: %s", nng_strerror(rc));
    nng_aio_free(aio);
    fork_closes_nng(first, second);
    return MR_OK;
}

/* Threads outlive the last client, so dlclose must not unmap their code. This keeps the object that contains
 * the library, and with it nng: libmailroom.so, or a plugin that was linked with libmailroom.a. */
static void stay_loaded(void) {
    Dl_info info;
    void *found = NULL;
    if (!dladdr1(&forked, &info, &found, RTLD_DL_LINKMAP))
        return;
    const struct link_map *object = found;
    if (object->l_name[0]) /* the program itself has no name */
        dlopen(object->l_name, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
}

int host_start(mr_error *error) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static atomic_bool started;
    if (atomic_load(&started))
        return MR_OK;
    stay_loaded(); /* without our lock: a constructor that opens a client holds the loader's */
    fork_watch();
    pthread_mutex_lock(&lock);
    sigset_t before = signals_block();
    int code = atomic_load(&started) ? MR_OK : nng_start(error);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    atomic_store(&started, code == MR_OK);
    pthread_mutex_unlock(&lock);
    return code;
}

/* --- paths ------------------------------------------------------------------ */

char *path_absolute(const char *path) {
    char *folder = path[0] == '/' ? NULL : getcwd(NULL, 0);
    if (!folder)
        return xstrdup(path);
    char *whole = xmalloc(strlen(folder) + strlen(path) + 2);
    stpcpy(stpcpy(stpcpy(whole, folder), folder[1] ? "/" : ""), path);
    free(folder);
    return whole;
}
