// SPDX-License-Identifier: Apache-2.0
/* Collects the receipts and refusals of a turn, and sends each session its own in one frame. */
#include <stdlib.h>

#include <utlist.h>

#include "base/xalloc.h"
#include "gateway/publish/private.h"

struct publish_result *results_add(struct session *s, uint64_t request) {
    struct gateway *g = s->gateway;
    if (!s->publish->has_results) {
        s->publish->has_results = true;
        s->publish->next_with_results = g->publish->with_results;
        g->publish->with_results = s;
    }
    xgrow(&s->publish->results, &s->publish->result_capacity, s->publish->result_count + 1,
          sizeof *s->publish->results);
    struct publish_result *result = &s->publish->results[s->publish->result_count++];
    result->request = request;
    result->base_offset = result->last = 0;
    result->duplicate = result->maybe_refused = false;
    result->known = NULL;
    result->known_count = result->refused = 0;
    result->code = ERR_OK;
    result->text[0] = 0;
    return result;
}

static void clear_results(struct session *s) {
    while (s->publish->result_count)
        free(s->publish->results[--s->publish->result_count].known);
}

static void send_results(struct session *s) {
    Mr__Receipts m = MR__RECEIPTS__INIT;
    size_t n = s->publish->result_count;
    Mr__Receipt *receipts = xcalloc(n, sizeof *receipts);
    Mr__Refused *refused = xcalloc(n, sizeof *refused);
    m.receipts = xcalloc(n, sizeof *m.receipts);
    m.refused = xcalloc(n, sizeof *m.refused);
    for (size_t i = 0; i < n; i++) {
        struct publish_result *result = &s->publish->results[i];
        if (result->code == ERR_OK) {
            Mr__Receipt *receipt = &receipts[m.n_receipts];
            m.receipts[m.n_receipts++] = receipt;
            mr__receipt__init(receipt);
            receipt->request = result->request;
            receipt->base_offset = result->base_offset;
            receipt->duplicate = result->duplicate;
            receipt->known = result->known;
            receipt->n_known = result->known_count;
            receipt->spare_messages = result->spare_messages;
            receipt->spare_bytes = result->spare_bytes;
            receipt->refused = result->refused;
            receipt->maybe_refused = result->maybe_refused;
        } else {
            Mr__Refused *refusal = &refused[m.n_refused];
            m.refused[m.n_refused++] = refusal;
            mr__refused__init(refusal);
            refusal->request = result->request;
            refusal->code = result->code;
            refusal->text = result->text;
            refusal->last = result->last;
            refusal->reason = result->reason;
        }
    }
    frame_send_receipts(s->link, &m, NULL, 0);
    free(m.receipts);
    free(m.refused);
    free(receipts);
    free(refused);
    clear_results(s);
}

void publish_send_results(struct gateway *g) {
    while (g->publish->with_results) {
        struct session *s = g->publish->with_results;
        g->publish->with_results = s->publish->next_with_results;
        s->publish->has_results = false;
        send_results(s);
    }
}

void results_forget_session(struct session *s) {
    if (s->publish->has_results)
        LL_DELETE2(s->gateway->publish->with_results, s, publish->next_with_results);
    clear_results(s);
    free(s->publish->results);
}
