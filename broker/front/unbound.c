// SPDX-License-Identifier: Apache-2.0
#include "front/unbound.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/xalloc.h"

enum { UNBOUND_MAX = 1024, UNBOUND_BYTES_MAX = 256 << 10 }; /* of one connection; the oldest is forgotten */

struct unbound {
    char name[NAME_BYTES_MAX + 1];
    struct encoder creation; /* a struct exchange_change, which is much smaller when encoded */
    bool queue_created;
    struct unbound *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* declarations run on several threads */

void unbound_forget(struct unbound **list, const char *exchange) {
    size_t kept = 0, bytes = 0;
    pthread_mutex_lock(&lock);
    for (struct unbound **at = list, *u; at && (u = *at);) {
        if (exchange && strcmp(u->name, exchange) != 0 && ++kept < UNBOUND_MAX && bytes < UNBOUND_BYTES_MAX) {
            bytes += u->creation.size;
            at = &u->next;
        } else {
            *at = u->next;
            encoder_free(&u->creation);
            free(u);
        }
    }
    pthread_mutex_unlock(&lock);
}

void unbound_declared(struct unbound **list, const struct exchange_change *creation) {
    unbound_forget(list, creation->exchange);
    if (!list || !creation->auto_delete)
        return;
    struct unbound *u = xcalloc(1, sizeof *u);
    name_copy(u->name, creation->exchange);
    exchange_change_encode(creation, &u->creation);
    pthread_mutex_lock(&lock);
    LL_PREPEND(*list, u);
    pthread_mutex_unlock(&lock);
}

void unbound_queue_created(struct unbound **list) {
    pthread_mutex_lock(&lock);
    for (struct unbound *u = list ? *list : NULL; u; u = u->next)
        u->queue_created = true;
    pthread_mutex_unlock(&lock);
}

bool unbound_restore(struct unbound **list, mr_client *client, const char *exchange) {
    struct encoder copy = {0};
    struct exchange_change creation;
    pthread_mutex_lock(&lock);
    for (const struct unbound *u = list ? *list : NULL; u && !copy.size; u = u->next)
        if (u->queue_created && strcmp(u->name, exchange) == 0)
            encode_raw(&copy, u->creation.data, u->creation.size);
    pthread_mutex_unlock(&lock);
    struct decoder d = decoder_of(copy.data, copy.size);
    bool restored = false;
    if (copy.size && exchange_change_decode(&d, &creation))
        restored = internal_exchange_change(client, &creation, MR_TIMEOUT_DEFAULT, NULL) == MR_OK;
    encoder_free(&copy);
    return restored;
}
