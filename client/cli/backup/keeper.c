// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/keeper.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/xalloc.h"

enum { TICK_MS = 25, USES_PER_EXPIRY = 4 };

struct keeper {
    mr_client *client;
    json_t *expiring;
    pthread_t thread;
    bool runs;
    atomic_bool ends;
};

/* False: the mailbox is gone. */
static bool use(const struct keeper *k, const char *name, mr_error *error) {
    const mr_resolved *found = NULL;
    mr_mailbox_resolve(k->client, name, MR_TIMEOUT_DEFAULT, &found, error);
    bool gone = found && !found->settings;
    mr_info_free(found);
    return !gone;
}

static void *keep(void *keeper) {
    struct keeper *k = keeper;
    const char *name;
    json_t *expires;
    for (int64_t before = 0, now = now_ms(); !k->ends; before = now, now = now_ms()) {
        json_object_foreach(k->expiring, name, expires) {
            int64_t period = json_integer_value(expires) / USES_PER_EXPIRY + 1;
            bool due = !before || now / period != before / period;
            if (due && !k->ends)
                use(k, name, NULL);
        }
        poll(NULL, 0, TICK_MS);
    }
    return NULL;
}

struct keeper *keeper_start(mr_client *client, json_t *expiring) {
    struct keeper *k = xcalloc(1, sizeof *k);
    k->client = client;
    k->expiring = expiring;
    k->runs = json_object_size(expiring) && pthread_create(&k->thread, NULL, keep, k) == 0;
    return k;
}

json_t *keeper_end(struct keeper *k, mr_error *error) {
    json_t *gone = json_object(), *expires;
    const char *name;
    k->ends = true;
    if (k->runs)
        pthread_join(k->thread, NULL);
    json_object_foreach(k->expiring, name, expires) {
        if (!error->code && !use(k, name, error))
            json_object_set_new(gone, name, json_true());
    }
    json_decref(k->expiring);
    free(k);
    return gone;
}
