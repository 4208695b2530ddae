// SPDX-License-Identifier: Apache-2.0
/* Keeps the changes of the second pass in flight, and reports each after its reply, in the document's order.
 */
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "client/definitions/apply.h"

static void end(struct apply *a, struct write *w, bool succeeded) {
    bool counts = !w->end || w->end(a, w);
    if (succeeded && counts) {
        json_array_append_new(a->result->changes, json_name(w->text));
        if (w->alters)
            json_array_append_new(a->result->altered, json_name(w->text));
        if (a->writes && a->options->on_change)
            a->options->on_change(a->options->arg, w->text);
    }
}

/* The hook `end` sees the place of its own change. It may make further changes, which then travel alone. */
static void on_reply(void *job, const mr_error *error) {
    struct write *w = job;
    struct apply *a = w->apply;
    struct writes *all = &a->sent;
    const mr_error present_error = a->error;
    char present_place[sizeof a->document->place];
    memcpy(present_place, a->document->place, sizeof present_place);
    snprintf(a->document->place, sizeof present_place, "%s", w->place);
    a->error = *error;
    all->is_reporting = true;
    end(a, w, error->code == MR_OK);
    all->is_reporting = false;
    if (a->error.code && !all->failed_place[0]) {
        all->flight.error = a->error;
        snprintf(all->failed_place, sizeof all->failed_place, "%s", w->place);
    } else {
        all->unknown += a->error.code == MR_EUNKNOWN;
    }
    a->error = present_error;
    memcpy(a->document->place, present_place, sizeof present_place);
    free(w->text);
    free(w->place);
}

void apply_await(struct apply *a) {
    if (a->sent.is_reporting || flight_finish(&a->sent.flight) == MR_OK)
        return;
    a->error = a->sent.flight.error;
    memcpy(a->document->place, a->sent.failed_place, sizeof a->sent.failed_place);
}

void apply_write(struct apply *a, struct write *w, const char *verb, const char *format, ...) {
    char details[DOCUMENT_TEXT_BYTES], text[3 * DOCUMENT_TEXT_BYTES];
    TEXT_FORMAT(details, sizeof details, format);
    snprintf(text, sizeof text, "%s %s%s", verb, a->document->place, details);
    w->alters = strcmp(verb, "create") != 0 && strcmp(verb, "bind") != 0;
    if (a->writes && !a->error.code && !w->alone && !a->sent.is_reporting) {
        w->apply = a;
        w->text = xstrdup(text);
        w->place = xstrdup(a->document->place);
        if (flight_add_below(&a->sent.flight, w->depth, w->run, on_reply, w, w->size))
            return;
        free(w->text);
        free(w->place);
    }
    apply_await(a);
    if (a->writes && !a->error.code)
        a->error.code = w->run(a->client, w, &a->error);
    w->text = text;
    end(a, w, a->error.code == MR_OK);
    w->text = NULL;
}
