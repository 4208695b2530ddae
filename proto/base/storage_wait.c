// SPDX-License-Identifier: Apache-2.0
#include "base/storage_wait.h"

#include <pthread.h>

#include "base/minmax.h"
#include "base/now.h"

#define COUNTS_AS_WORK USEC_MS

static struct storage_clock *shown;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for the variables below */
static unsigned calls;                                   /* that have not returned yet */
static usec_t sum;                                       /* of the waits that have ended */

void storage_wait_measure(struct storage_clock *clock) {
    shown = clock;
}

usec_t storage_waited(const struct storage_clock *clock, usec_t now) {
    usec_t word = __atomic_load_n(&clock->word, __ATOMIC_RELAXED);
    return word < 0 ? word + now : word;
}

bool storage_wait_begin(void) {
    if (!shown)
        return false;
    pthread_mutex_lock(&lock);
    if (calls++ == 0) {
        usec_t start = clock_usec(CLOCK_BOOTTIME) + COUNTS_AS_WORK;
        __atomic_store_n(&shown->word, sum - start, __ATOMIC_RELAXED);
    }
    pthread_mutex_unlock(&lock);
    return true;
}

void storage_wait_end(const bool *measured) {
    if (!*measured)
        return;
    pthread_mutex_lock(&lock);
    if (--calls == 0) {
        usec_t waited = storage_waited(shown, clock_usec(CLOCK_BOOTTIME));
        sum = MAX(sum, waited);
        __atomic_store_n(&shown->word, sum, __ATOMIC_RELAXED);
    }
    pthread_mutex_unlock(&lock);
}
