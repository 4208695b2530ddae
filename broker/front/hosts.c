// SPDX-License-Identifier: Apache-2.0
#include "front/hosts.h"

#include <stdio.h>

#include "base/check.h"
#include "base/units.h"
#include "base/xalloc.h"

static void share_assured(struct hosts *all) {
    unsigned count = HASH_COUNT(all->by_prefix);
    all->root.least_room = all->assured / (count ? count : 1);
}

void hosts_set_spare(struct hosts *all, int64_t spare, int64_t assured) {
    all->root.limit = (int64_t)all->root.account.used + spare;
    all->assured = assured;
    share_assured(all);
}

struct host *hosts_acquire(struct hosts *all, const char *prefix) {
    struct host *host;
    size_t size = strlen(prefix);
    HASH_FIND(hh, all->by_prefix, prefix, size, host);
    if (!host) {
        host = xcalloc(1, sizeof *host + size + 1);
        memcpy(host->prefix, prefix, size + 1);
        host->account.parent = &all->root.account;
        for (enum use use = 0; use < USES; use++)
            host->uses[use].parent = &host->account;
        HASH_ADD_KEYPTR(hh, all->by_prefix, host->prefix, size, host);
        share_assured(all);
    }
    host->refs++;
    return host;
}

void hosts_release(struct hosts *all, struct host *host) {
    if (--host->refs)
        return;
    CHECK(host->account.used == 0);
    HASH_DEL(all->by_prefix, host);
    free(host);
    share_assured(all);
}

const char *host_holdings(const struct host *host, char out[HOST_TEXT_BYTES]) {
    static const char *const names[USES] = {[USE_FLOWING] = "arriving messages",
                                            [USE_HELD] = "held messages",
                                            [USE_TRANSACTIONS] = "open transactions",
                                            [USE_DELIVERIES] = "unsent deliveries",
                                            [USE_UNACKED] = "unacked deliveries",
                                            [USE_POOLS] = "AMQP 1.0 deliveries at their peak",
                                            [USE_OBJECTS] = "connections, channels, links and consumers"};
    size_t at = 0;
    snprintf(out, HOST_TEXT_BYTES, "nothing");
    for (enum use use = 0; use < USES && at < HOST_TEXT_BYTES; use++) {
        size_t used = host->uses[use].used;
        if (used && used >= host->account.used / USES)
            at += (size_t)snprintf(out + at, HOST_TEXT_BYTES - at, "%s%.1f MiB of %s", at ? ", " : "",
                                   (double)used / MIB, names[use]);
    }
    return out;
}
