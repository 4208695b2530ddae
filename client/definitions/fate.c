// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/fate.h"

#include "base/xalloc.h"
#include "client/definitions/definitions.h"
#include "model/dead_letter_key.h"
#include "model/removal.h"

/* False: the table lacks the exchange. */
static bool follow(const struct exchanges *table, const struct mailbox_settings *s, struct routes *targets,
                   enum fate *out) {
    const struct route_message keyed = {.key = dead_letter_key_read(s->dead_letter_key)};
    bool has_key = s->dead_letter_key[0];
    if (!table || !route_targets(table, s->dead_letter_exchange, &keyed, targets))
        return false;
    *out = targets->count ? FATE_KEPT : FATE_DROPPED;
    if (targets->by_headers || (targets->by_key && !has_key)) {
        route_targets(table, s->dead_letter_exchange, NULL, targets);
        *out = targets->count || route_is_default(s->dead_letter_exchange) ? FATE_UNSURE : FATE_DROPPED;
    }
    return true;
}

static enum fate through_exchange(struct outlook *o, const struct mailbox_settings *s,
                                  struct routes *targets) {
    enum fate now = FATE_DROPPED, planned = FATE_DROPPED;
    if (!o->has_exchanges) {
        mr_error error = {0};
        exchanges_fetch(o->client, &o->exchanges, &error);
        o->has_exchanges = true;
        o->exchanges_hidden = error.code != MR_OK;
    }
    if (o->exchanges_hidden)
        return FATE_UNSURE;
    bool exists = follow(&o->exchanges, s, targets, &now);
    if (now != FATE_KEPT)
        exists |= follow(o->planned_exchanges, s, targets, &planned);
    if (!exists)
        return FATE_KEPT;
    return planned > now ? planned : now;
}

enum fate fate_of_dead_letters(struct outlook *o, const struct mailbox_settings *s, struct routes *targets) {
    struct routes unused = {0};
    enum fate fate = FATE_KEPT;
    if (!dead_letters_wanted(s))
        return FATE_DROPPED;
    if (s->dead_letter_exchange[0]) {
        fate = through_exchange(o, s, targets ? targets : &unused);
    } else if (targets) {
        xgrow(&targets->items, &targets->capacity, 1, sizeof *targets->items);
        targets->items[targets->count++] = (struct route_target){.mailbox = s->dead_letter};
    }
    routes_free(&unused);
    return s->keeps_unrouted ? FATE_KEPT : fate;
}
