// SPDX-License-Identifier: Apache-2.0
/* Asks the leaders of a mailbox what a change would remove. */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/core/abi.h"

static void add_partition(mr_price *sum, const Mr__PartitionShow *show) {
    const Mr__Price *p = show->price;
    sum->incomplete |= show->no_reply;
    if (!p) { /* the partition has no leader that could count */
        sum->removed += show->messages + show->scheduled;
        sum->at_most = 1;
        return;
    }
    int64_t in = p->sooner_in_us / USEC_MS;
    if (p->sooner && (!sum->sooner || in < sum->sooner_in_ms))
        sum->sooner_in_ms = in;
    sum->removed += p->removed;
    sum->dead_letters += p->dead_letters;
    sum->sooner += p->sooner;
    sum->at_risk += p->at_risk;
    sum->at_most |= p->at_most;
}

int internal_mailbox_price(mr_client *c, const char *mailbox, const struct mailbox_settings *settings,
                           bool drops_unrouted, int64_t timeout_ms, const mr_price **price, mr_error *error) {
    struct encoder e = {0};
    Mr__Response *m;
    *price = NULL;
    int code = name_check("mailbox", mailbox, error);
    if (code != MR_OK)
        return code;
    if (settings) {
        const struct mailbox_settings s = settings_to_send(settings);
        settings_encode(&s, &e);
    }
    Mr__PriceAsk *ask = NEW(price_ask, .settings = {e.size, e.data}, .drops_unrouted = drops_unrouted);
    code = call_run(c, MR__REQUEST__WHAT_MAILBOX_SHOW,
                    NEW(mailbox_name, .name = (char *)mailbox, .price = ask), timeout_ms, &m, error);
    encoder_free(&e);
    if (code != MR_OK)
        return code;
    mr_price *sum = info_public(info_new(m, sizeof *sum));
    *sum = (mr_price){.incomplete = !m->mailbox_show};
    for (size_t i = 0; m->mailbox_show && i < m->mailbox_show->n_partitions; i++)
        add_partition(sum, m->mailbox_show->partitions[i]);
    *price = sum;
    return MR_OK;
}

int mr_mailbox_price(mr_client *c, const char *mailbox, const mr_settings *settings, unsigned flags,
                     int64_t timeout_ms, const mr_price **price, mr_error *error) {
    struct mailbox_settings s;
    if (!price)
        return argument_check(price, "price", error);
    *price = NULL;
    int code = flags_check(flags, MR_PRICE_DROPS_UNROUTED, "flags", error);
    if (code == MR_OK)
        code = settings_take(settings, NULL, &s, error);
    if (code != MR_OK)
        return code;
    return internal_mailbox_price(c, mailbox, settings ? &s : NULL, flags != 0, timeout_ms, price, error);
}

__attribute__((format(printf, 2, 3))) static void add_clause(char out[PRICE_TEXT_BYTES], const char *format,
                                                             ...) {
    text_append(out, PRICE_TEXT_BYTES, "%s", out[0] ? ", " : "");
    size_t size = strlen(out);
    TEXT_FORMAT(out + size, PRICE_TEXT_BYTES - size, format);
}

static const char *plural(uint64_t count) {
    return count == 1 ? "" : "s";
}

const char *price_describe(const mr_price *p, const char *crowded, bool made, char out[PRICE_TEXT_BYTES]) {
    const char *verb = made ? "removes" : "would remove", *rest = p->removed ? "other" : "stored";
    int64_t seconds = (p->sooner_in_ms + 999) / 1000;
    char duration[32];
    out[0] = 0;
    if (p->at_most)
        verb = "may remove up to";
    if (p->removed)
        add_clause(out, "%s %" PRIu64 " stored message%s", verb, p->removed, plural(p->removed));
    if (p->dead_letters)
        add_clause(out, "%" PRIu64 " of them as dead letters", p->dead_letters);
    if (p->dead_letters && crowded[0])
        add_clause(out, "for which %s may drop its oldest", crowded);
    if (p->at_risk)
        add_clause(out, "may remove %" PRIu64 " %s message%s later", p->at_risk, rest, plural(p->at_risk));
    if (p->sooner)
        add_clause(out, "%s %" PRIu64 " %s message%s expire sooner (the first in %s)",
                   made ? "lets" : "would let", p->sooner, rest, plural(p->sooner),
                   duration_format(seconds * USEC_S, duration));
    if (p->incomplete)
        add_clause(out, "may remove messages that cannot be counted now");
    return out;
}
