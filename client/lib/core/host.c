// SPDX-License-Identifier: Apache-2.0
/* Starts what a process needs once, and keeps the library's threads away from the program's signals. */
#include "client/lib/core/host.h"

#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "client/lib/core/core.h"
#include "wire/nng/trial.h"

enum { HOST_THREADS_OWN = 2 };       /* the client's, and one that looks up a name or stretches a password */
#define HOST_MEMORY_BYTES (16 * MIB) /* of address space, for a client to connect and work */

/* --- threads ---------------------------------------------------------------- */

static sigset_t signals_block(void) {
    sigset_t before;
    pthread_sigmask(SIG_BLOCK, NULL, &before);
    loop_block_signals();
    return before;
}

int thread_spawn_for_program(void *(*run)(void *), void *arg, pthread_t *thread) {
    NO_CANCEL;
    int rc = pthread_create(thread, NULL, run, arg);
    if (rc == 0)
        pthread_setname_np(*thread, "mailroom");
    return rc;
}

int thread_spawn(void *(*run)(void *), void *arg, pthread_t *thread) {
    sigset_t before = signals_block();
    int rc = thread_spawn_for_program(run, arg, thread);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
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

/* With signals blocked, because nng's threads inherit the mask. */
static int nng_start(mr_error *error) {
    size_t count = trial_nng_threads() + HOST_THREADS_OWN;
    void *memory;
    if (memory_reserve(&memory, error) != MR_OK)
        return MR_EIO;
    int rc = trial_run(count);
    munmap(memory, HOST_MEMORY_BYTES);
    if (rc != 0)
        return error_set(error, MR_EIO, "cannot start the %zu threads that the first client needs: %s", count,
                         strerror(rc));
    struct poller poller;
    if ((rc = poller_guess(&poller)) != 0)
        return error_set(error, MR_EIO, TEXT_NO_FD, strerror(rc));
    const char *failure = poller_start(&poller);
    if (failure)
        return error_set(error, MR_EIO, "cannot start nng: %s", failure);
    fork_closes_nng(poller);
    return MR_OK;
}

/* Threads outlive the last client, so dlclose must not unmap their code. This keeps the object that contains
 * the library, and with it nng: libmailroom.so, or a plugin that was linked with libmailroom.a. */
static void stay_loaded(void) {
#ifdef __GLIBC__ /* musl never unloads an object */
    Dl_info info;
    void *found = NULL;
    if (!dladdr1(&forked, &info, &found, RTLD_DL_LINKMAP))
        return;
    const struct link_map *object = found;
    if (object->l_name[0]) /* the program itself has no name */
        dlopen(object->l_name, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
#endif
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
