// SPDX-License-Identifier: Apache-2.0
/* Wakes whoever waits for a consumer's next message: threads, the descriptor of mr_consumer_fd, a proxy. */
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "client/lib/client.h"

static bool hands_out(const mr_consumer *k) {
    return !k->stopped && !k->leaving && k->state != CONSUMER_ENDED;
}

void consumer_update_fd(mr_consumer *k) {
    bool readable = k->queue || !hands_out(k);
    if (k->fd_set == readable)
        return;
    uint64_t n = 1;
    k->fd_set = readable;
    if (readable && k->readable)
        k->readable(k->readable_ctx);
    if (k->fd < 0)
        return;
    ssize_t rc = k->fd_set ? write(k->fd, &n, sizeof n) : read(k->fd, &n, sizeof n);
    CHECK(rc == sizeof n);
}

void consumer_notify(mr_consumer *k) {
    pthread_cond_broadcast(&k->changed);
    if (!hands_out(k))
        pthread_cond_broadcast(&k->available);
    else if (k->queue)
        pthread_cond_signal(&k->available);                     /* that thread wakes the next one */
    if (k->state == CONSUMER_ENDED && k->fd_set && k->readable) /* a proxy without room would not notice */
        k->readable(k->readable_ctx);
    consumer_update_fd(k);
}

int mr_consumer_fd(mr_consumer *k) {
    if (!k || client_check(k->client, NULL) != MR_OK)
        return -1;
    client_lock(k->client);
    if (k->fd < 0) {
        fork_hold();
        k->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        fork_closes(k->fd, true);
        fork_release();
        k->fd_set = false;
        consumer_update_fd(k);
    }
    int fd = k->fd;
    client_unlock(k->client);
    return fd;
}
