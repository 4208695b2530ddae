// SPDX-License-Identifier: Apache-2.0
#include "client/json/events.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/now.h"
#include "base/text.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "client/json/json.h"
#include "client/lib/admin/admin.h"
#include "model/status/states.h"

enum { EVENTS_NODE_MS = 2000 }; /* if several nodes are asked, slower ones are skipped */

struct events_source {
    char node[MR_NAME_BYTES_MAX + 1];
    uint64_t last; /* number of its last event that was returned; 0: none */
};

static int read_node(struct events_reader *r, mr_client *client, const char *node, uint32_t most,
                     int64_t wait_ms, int64_t timeout_ms, struct events *out, mr_error *error) {
    size_t at = 0;
    while (at < r->count && strcmp(r->sources[at].node, node) != 0)
        at++;
    if (at == r->count) {
        r->sources = xrealloc(r->sources, (r->count + 1) * sizeof *r->sources);
        r->sources[r->count] = (struct events_source){0};
        snprintf(r->sources[r->count++].node, sizeof r->sources->node, "%s", node);
    }
    struct events_source *s = &r->sources[at];
    const mr_event_list *list;
    int code =
        mr_node_events(client, node, s->last ? s->last : r->began, most, wait_ms, timeout_ms, &list, error);
    if (code != MR_OK)
        return code;
    out->lists = xrealloc(out->lists, (out->lists_count + 1) * sizeof *out->lists);
    out->lists[out->lists_count++] = list;
    out->items = xrealloc(out->items, (out->count + list->count + 1) * sizeof *out->items);
    for (size_t i = 0; i < list->count; i++)
        out->items[out->count++] = (struct node_event){list->node, list->events[i]};
    if (list->count)
        s->last = list->events[list->count - 1]->number;
    return MR_OK;
}

static int read_all(struct events_reader *r, mr_client *client, uint32_t most, int64_t wait_ms,
                    struct events *out, mr_error *error) {
    const mr_cluster_info *cluster;
    int code = mr_cluster_status(client, MR_TIMEOUT_DEFAULT, &cluster, error);
    if (code != MR_OK)
        return code;
    for (size_t i = 0; i < cluster->nodes_count; i++) {
        const mr_node_info *n = cluster->nodes[i];
        if (!site_lists_node(cluster, n))
            continue;
        if (state_is(n->state, STATE_DEAD) ||
            read_node(r, client, n->name, most, wait_ms / (int64_t)cluster->nodes_count, EVENTS_NODE_MS, out,
                      NULL) != MR_OK)
            text_append(out->missing, sizeof out->missing, "%s%s", out->missing[0] ? ", " : "", n->name);
    }
    mr_info_free(cluster);
    return MR_OK;
}

static int by_time(const void *a, const void *b) {
    const struct node_event *x = a, *y = b;
    if (x->event->at_us != y->event->at_us)
        return x->event->at_us < y->event->at_us ? -1 : 1;
    int order = strcmp(x->node, y->node);
    return order ? order : x->event->number < y->event->number ? -1 : 1;
}

int events_next(struct events_reader *r, mr_client *client, const char *node, uint32_t most, int64_t wait_ms,
                struct events *out, mr_error *error) {
    uint64_t now = (uint64_t)wall_us(); /* numbers of events are times: see mr_event */
    *out = (struct events){0};
    int code = node ? read_node(r, client, node, most, wait_ms, MR_TIMEOUT_DEFAULT, out, error)
                    : read_all(r, client, most, wait_ms, out, error);
    if (out->count)
        qsort(out->items, out->count, sizeof *out->items, by_time);
    if (!r->began && out->count > most) { /* each node returned up to `most` events */
        memmove(out->items, out->items + out->count - most, most * sizeof *out->items);
        out->count = most;
    }
    if (code == MR_OK && !r->began)
        r->began = now;
    return code;
}

void events_free(struct events *e) {
    for (size_t i = 0; i < e->lists_count; i++)
        mr_info_free(e->lists[i]);
    free(e->lists);
    free(e->items);
}

void events_reader_free(struct events_reader *r) {
    free(r->sources);
}

static bool starts(const char *text, const char *start) {
    return text && strncmp(text, start, strlen(start)) == 0;
}

/* The reader for stored events of releases before 0.4.0, which have their object only in the text. */
static enum event_object object_of_earlier(const mr_event *e) {
    if (strcmp(e->kind, "administration") == 0) { /* "user ann: mailbox create a" */
        const char *action = strstr(e->text, ": ");
        if (starts(action, ": exchange "))
            return ABOUT_EXCHANGE;
        return starts(action, ": mailbox ") || starts(action, ": subscription ") ||
                       starts(action, ": a declaration of mailbox ")
                   ? ABOUT_MAILBOX
                   : ABOUT_OTHER;
    }
    if (strcmp(e->kind, "declare-mismatch") == 0)
        return starts(strstr(e->text, " declared "), " declared exchange ") ? ABOUT_EXCHANGE : ABOUT_MAILBOX;
    return ABOUT_OTHER;
}

enum event_object event_object(const mr_event *e, char name[NAME_BYTES_MAX + 1]) {
    static const char *const of_mailboxes[] = {
        "mailbox-full",  "mailbox-ended", "dead-letter-dropped", "ack-timeout", "consumer-replaced",
        "annotations-dropped", "reader-overtaken",
        "name-mismatch", "no-progress",   "data-loss",           "quarantine",  NULL};
    static const char *const objects[] = {[ABOUT_OTHER] = "other", [ABOUT_MAILBOX] = "mailbox", [ABOUT_EXCHANGE] = "exchange", NULL};
    size_t size = strcspn(e->subject, "/"); /* "orders/0" */
    snprintf(name, NAME_BYTES_MAX + 1, "%.*s", (int)size, e->subject);
    if (!name_valid(name))
        return ABOUT_OTHER;
    int recorded = choice_parse(e->object, objects);
    if (recorded >= 0)
        return (enum event_object)recorded;
    if (strcmp(e->kind, "leader-moved") == 0 || strcmp(e->kind, "replicas-moved") == 0)
        return e->subject[size] ? ABOUT_MAILBOX : ABOUT_OTHER;
    return choice_parse(e->kind, of_mailboxes) >= 0 ? ABOUT_MAILBOX : object_of_earlier(e);
}

json_t *json_event(const struct node_event *e, struct declared_names *names) {
    char at[TIME_TEXT_BYTES], name[NAME_BYTES_MAX + 1];
    json_t *json = json_pack("{s:s, s:s, s:s, s:s, s:s, s:o}", "time", time_text(e->event->at_us, 3, at),
                             "node", e->node, "process", e->event->process, "level", e->event->level, "kind",
                             e->event->kind, "subject", json_name(e->event->subject));
    json_set_bytes(json, "text", e->event->text, strlen(e->event->text));
    enum event_object object = event_object(e->event, name);
    if (object == ABOUT_MAILBOX) {
        json_set_queue(json, name, declared_queue(names, name));
    } else if (object == ABOUT_EXCHANGE) {
        json_object_set_new(json, "vhost", json_vhost(name));
        json_object_set_new(json, "exchange", json_exchange_name(name));
    }
    return json;
}
