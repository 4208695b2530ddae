// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/exchange_metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/collector/mailbox_metrics.h"
#include "admin/metrics/metrics.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "front/access.h"
#include "model/queue_names.h"

#define FIRST_LABEL "{exchange=\"" /* the stored name, which needs no escapes */
#define PUBLISHED   "mailroom_exchange_published_total"
#define ROUTED      "mailroom_exchange_routed_total"
#define UNROUTABLE  "mailroom_exchange_unroutable_total"

static int by_rank(const void *one, const void *other) {
    const mr_traffic *a = one, *b = other;
    if (a->unroutable_us != b->unroutable_us)
        return a->unroutable_us > b->unroutable_us ? -1 : 1;
    if (a->published != b->published)
        return a->published > b->published ? -1 : 1;
    return strcmp(a->exchange, b->exchange);
}

static void add_series(struct text *out, const char *name, const mr_traffic *t, const char *more_labels,
                       uint64_t value) {
    char vhost[ROUTE_NAME_BYTES];
    route_vhost(t->exchange, vhost);
    text_add(out, "%s" FIRST_LABEL "%s\",", name, t->exchange);
    metrics_label(out, "vhost", vhost);
    text_add(out, "%s} %" PRIu64 "\n", more_labels, value);
}

void exchange_metrics_add(const mr_traffic_list *list, struct text *out) {
    mr_traffic *all = xcalloc(list->count + 1, sizeof *all);
    const mr_traffic *end = all + MIN(list->count, EXCHANGE_METRICS_MAX);
    for (size_t i = 0; i < list->count; i++)
        all[i] = *list->exchanges[i];
    qsort(all, list->count, sizeof *all, by_rank);
    metrics_head(out, PUBLISHED, "counter", "messages published to an exchange in the whole cluster");
    for (const mr_traffic *t = all; t < end; t++)
        add_series(out, PUBLISHED, t, "", t->published);
    metrics_head(out, ROUTED, "counter", "copies that an exchange has made for mailboxes");
    for (const mr_traffic *t = all; t < end; t++)
        add_series(out, ROUTED, t, "", t->routed);
    metrics_head(out, UNROUTABLE, "counter", "messages of an exchange that reached no mailbox");
    for (const mr_traffic *t = all; t < end; t++) {
        add_series(out, UNROUTABLE, t, ",outcome=\"dropped\"", t->dropped);
        add_series(out, UNROUTABLE, t, ",outcome=\"returned\"", t->returned);
    }
    free(all);
}

bool exchange_metrics_hidden(const char *labels, mr_client *reader) {
    char name[NAME_BYTES_MAX + 1];
    if (strncmp(labels, FIRST_LABEL, strlen(FIRST_LABEL)) != 0)
        return false;
    labels += strlen(FIRST_LABEL);
    snprintf(name, sizeof name, "%.*s", (int)strcspn(labels, "\""), labels);
    return access_on(reader, MAY_SEE, (struct user_object){OBJECT_EXCHANGE, name}) != ANSWER_YES;
}
