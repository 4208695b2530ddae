// SPDX-License-Identifier: Apache-2.0
#include "model/password_turns.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>

#include "base/now.h"

static struct {
    pthread_mutex_t lock;
    pthread_cond_t moved;
    unsigned further;
    uint64_t arrived, released;
    int64_t released_ms;
    bool in_doubt; /* the last released password may be wrong */
} turns = {PTHREAD_MUTEX_INITIALIZER};

static void turns_init(void) {
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&turns.moved, &monotonic);
    pthread_condattr_destroy(&monotonic);
}

static void turns_lock(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, turns_init);
    pthread_mutex_lock(&turns.lock);
}

/* Bytes of the shared file. The next process holds the door, so that a busy one cannot overtake it. */
enum { BYTE_DOOR, BYTE_TURN, BYTE_UNUSED };
enum { RETRY_MS = 2, WAIT_MS_MAX = 5000 /* for a process that hangs */ };

static int shared_file = -1;

/* False: another process holds the byte. */
static bool set_lock(int file, short action, off_t byte) {
    struct flock lock = {.l_type = action, .l_start = byte, .l_len = 1};
    return file < 0 || fcntl(file, F_SETLK, &lock) == 0 || (errno != EAGAIN && errno != EACCES);
}

void password_turns_share(int file) {
    /* On a network file system, a lock by flock covers all bytes. */
    shared_file = set_lock(file, F_RDLCK, BYTE_UNUSED) ? file : -1;
}

static void await_other_processes(void) {
    int64_t end_ms = now_ms() + WAIT_MS_MAX;
    for (off_t byte = BYTE_DOOR; byte <= BYTE_TURN; byte++)
        while (!set_lock(shared_file, F_WRLCK, byte) && now_ms() < end_ms)
            poll(NULL, 0, RETRY_MS);
    set_lock(shared_file, F_UNLCK, BYTE_DOOR);
}

void password_turns_allow(unsigned further) {
    turns_lock();
    if (further > turns.further)
        pthread_cond_broadcast(&turns.moved);
    turns.further = further;
    pthread_mutex_unlock(&turns.lock);
}

uint64_t password_turn_begin(void) {
    turns_lock();
    uint64_t turn = ++turns.arrived;
    while (turn > turns.released + 1 + turns.further)
        pthread_cond_wait(&turns.moved, &turns.lock);
    pthread_mutex_unlock(&turns.lock);
    await_other_processes();
    return turn;
}

void password_turn_end(uint64_t turn, int64_t took_ms) {
    set_lock(shared_file, F_UNLCK, BYTE_TURN);
    turns_lock();
    while (turn != turns.released + 1)
        pthread_cond_wait(&turns.moved, &turns.lock);
    int64_t due_ms = turns.released_ms + took_ms;
    struct timespec due = {.tv_sec = due_ms / 1000, .tv_nsec = due_ms % 1000 * 1000000};
    while (turns.in_doubt && now_ms() < due_ms)
        pthread_cond_timedwait(&turns.moved, &turns.lock, &due);
    turns.released = turn;
    turns.released_ms = now_ms();
    turns.in_doubt = true;
    pthread_cond_broadcast(&turns.moved);
    pthread_mutex_unlock(&turns.lock);
}

void password_turn_proved(uint64_t turn) {
    turns_lock();
    if (turn == turns.released) {
        turns.in_doubt = false;
        pthread_cond_broadcast(&turns.moved);
    }
    pthread_mutex_unlock(&turns.lock);
}
