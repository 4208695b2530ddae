// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/vhost_metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/collector/mailbox_metrics.h"
#include "admin/metrics/metrics.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "front/access.h"
#include "model/vhosts.h"

struct ranked {
    const mr_vhost *vhost;
    double share; /* of the limit that it is nearest to; -1: it has none */
};

static struct ranked rank(const mr_vhost *v) {
    struct ranked r = {v, -1};
    for (int i = 0; i < VHOST_LIMITS; i++) {
        double share = v->limits[i] > 0 ? (double)v->usage[i] / (double)v->limits[i] : 0;
        if (v->limits[i] >= 0 && share > r.share)
            r.share = share;
    }
    return r;
}

static int by_rank(const void *one, const void *other) {
    const struct ranked *a = one, *b = other;
    if (a->share != b->share)
        return a->share > b->share ? -1 : 1;
    if (a->vhost->usage[VHOST_BYTES] != b->vhost->usage[VHOST_BYTES])
        return a->vhost->usage[VHOST_BYTES] > b->vhost->usage[VHOST_BYTES] ? -1 : 1;
    return strcmp(a->vhost->prefix, b->vhost->prefix);
}

static void add_series(struct text *out, const char *name, const mr_vhost *v, int limit, uint64_t value) {
    text_add(out, "%s{", name);
    metrics_label(out, "vhost", v->name);
    text_add(out, ",resource=\"%s\"} %" PRIu64 "\n", vhost_limits[limit].counts, value);
}

bool vhost_metrics_hidden(const char *labels, mr_client *reader) {
    static const char label[] = "{vhost=\"";
    char name[ROUTE_NAME_BYTES];
    if (strncmp(labels, label, strlen(label)) != 0)
        return false;
    labels += strlen(label);
    snprintf(name, sizeof name, "%.*s", (int)strcspn(labels, "\""), labels);
    struct vhost v = vhost_named(name);
    return strchr(name, '\\') || !access_allows(reader, MAY_SEE_HOST, v.prefix);
}

void vhost_metrics_add(const mr_vhost_list *list, struct text *out) {
    struct ranked *all = xcalloc(list->count + 1, sizeof *all);
    const struct ranked *end = all + MIN(list->count, VHOST_METRICS_MAX);
    for (size_t i = 0; i < list->count; i++)
        all[i] = rank(list->vhosts[i]);
    qsort(all, list->count, sizeof *all, by_rank);
    metrics_head(out, "mailroom_vhost_usage", "gauge", "what a virtual host has in the whole cluster");
    for (const struct ranked *r = all; r < end; r++)
        for (int i = 0; i < VHOST_LIMITS; i++)
            add_series(out, "mailroom_vhost_usage", r->vhost, i, r->vhost->usage[i]);
    metrics_head(out, "mailroom_vhost_limit", "gauge",
                 "what a virtual host may have; absent without a limit");
    for (const struct ranked *r = all; r < end; r++)
        for (int i = 0; i < VHOST_LIMITS; i++)
            if (r->vhost->limits[i] >= 0)
                add_series(out, "mailroom_vhost_limit", r->vhost, i, (uint64_t)r->vhost->limits[i]);
    free(all);
}
