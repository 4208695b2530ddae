// SPDX-License-Identifier: Apache-2.0
#include "model/password_turns.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/now.h"

enum { HASH_MS = 30, HOUR_MS = 3600000, THREADS = 8 };

TestSuite(password_turns, .timeout = 30);

static void *prove_first(void *unused) {
    password_turn_proved(1);
    return NULL;
}

Test(password_turns, right_passwords_do_not_wait_for_each_other) {
    pthread_t thread;
    password_turns_allow(1);
    cr_assert_eq(password_turn_begin(), 1);
    cr_assert_eq(password_turn_begin(), 2);
    password_turn_end(1, HOUR_MS);
    pthread_create(&thread, NULL, prove_first, NULL);
    password_turn_end(2, HOUR_MS);
    pthread_join(thread, NULL);
}

Test(password_turns, a_right_password_does_not_excuse_a_wrong_one) {
    password_turns_allow(2);
    uint64_t right = password_turn_begin(), wrong = password_turn_begin(), next = password_turn_begin();
    password_turn_end(right, HASH_MS);
    password_turn_proved(right);
    int64_t began_ms = now_ms();
    password_turn_end(wrong, HASH_MS);
    password_turn_proved(right);
    password_turn_proved(0);
    password_turn_end(next, HASH_MS);
    cr_assert_geq(now_ms() - began_ms, HASH_MS);
}

static atomic_int_fast64_t last_began_ms;

static void *try_wrong(void *unused) {
    uint64_t turn = password_turn_begin();
    if (turn == THREADS)
        last_began_ms = now_ms();
    password_turn_end(turn, HASH_MS);
    return NULL;
}

Test(password_turns, wrong_passwords_take_as_long_as_on_one_core_and_keep_their_places) {
    enum { PLACES = 3 };
    pthread_t threads[THREADS];
    int64_t began_ms = now_ms();
    password_turns_allow(PLACES - 1);
    for (int i = 0; i < THREADS; i++)
        pthread_create(&threads[i], NULL, try_wrong, NULL);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    cr_assert_geq(now_ms() - began_ms, (int64_t)(THREADS - 1) * HASH_MS);
    cr_assert_geq(last_began_ms - began_ms, (int64_t)(THREADS - PLACES - 1) * HASH_MS);
}
