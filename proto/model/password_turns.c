// SPDX-License-Identifier: Apache-2.0
#include "model/password_turns.h"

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
    return turn;
}

void password_turn_end(uint64_t turn, int64_t took_ms) {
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
