// SPDX-License-Identifier: Apache-2.0
#include "front/unbound.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/xalloc.h"
#include "client/lib/exchanges_public.h"

enum { UNBOUND_MAX = 1024, UNBOUND_BYTES_MAX = 256 << 10 }; /* of one connection; the oldest is forgotten */

struct unbound {
    mr_exchange_options options; /* without its texts and arguments */
    char name[MR_NAME_BYTES_MAX + 1], alternate[MR_NAME_BYTES_MAX + 1];
    struct as_declared declared;
    void *owned; /* what `declared` points to */
    bool queue_created;
    struct unbound *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* declarations run on several threads */

void unbound_forget(struct unbound **list, const char *exchange) {
    size_t kept = 0, bytes = 0;
    pthread_mutex_lock(&lock);
    for (struct unbound **at = list, *u; at && (u = *at);) {
        if (exchange && strcmp(u->name, exchange) != 0 && ++kept < UNBOUND_MAX && bytes < UNBOUND_BYTES_MAX) {
            bytes += u->declared.arguments.size;
            at = &u->next;
        } else {
            *at = u->next;
            free(u->owned);
            free(u);
        }
    }
    pthread_mutex_unlock(&lock);
}

void unbound_declared(struct unbound **list, const mr_exchange_options *exchange) {
    unbound_forget(list, exchange->name);
    if (!list || !exchange->auto_delete)
        return;
    struct unbound *u = xcalloc(1, sizeof *u);
    u->options = *exchange;
    u->declared = declared_from_public(&exchange->declared);
    u->owned = as_declared_keep(&u->declared);
    u->options.name = u->options.alternate = NULL;
    snprintf(u->name, sizeof u->name, "%s", exchange->name);
    snprintf(u->alternate, sizeof u->alternate, "%s", exchange->alternate ? exchange->alternate : "");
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
    struct unbound found = {0};
    pthread_mutex_lock(&lock);
    for (const struct unbound *u = list ? *list : NULL; u; u = u->next)
        if (strcmp(u->name, exchange) == 0)
            found = *u;
    found.owned = as_declared_keep(&found.declared);
    pthread_mutex_unlock(&lock);
    found.options.name = found.name;
    found.options.alternate = found.alternate[0] ? found.alternate : NULL;
    found.options.declared = declared_to_public(&found.declared);
    bool restored =
        found.queue_created && mr_exchange_declare(client, &found.options, MR_TIMEOUT_DEFAULT, NULL) == MR_OK;
    free(found.owned);
    return restored;
}
