// SPDX-License-Identifier: Apache-2.0
/* Rewinds a subscription, and says what its user must know about a replay. */
#include <inttypes.h>

#include "client/lib/core/abi.h"
#include "client/lib/session/session.h"
#include "client/lib/tools/search.h"
#include "client/lib/tools/tools.h"
#include "model/mistakes.h"

/* The rewind is done, so a lookup that fails only costs its note. */
static void note_effects(struct info *info, mr_notes *notes, struct cluster_view *view, const char *mailbox) {
    mr_error ignored;
    const struct view_mailbox *shown = view_show(view, mailbox, &ignored);
    note_add(info, notes, "jobs that were given up or had expired are replayed too");
    if (!shown || !shown->info)
        return;
    const mr_mailbox_info *aside = aside_find(view, shown->info, &ignored);
    uint64_t letters = 0;
    for (size_t i = 0; aside && i < aside->partitions_count; i++)
        letters += internal_partition(aside, i)->aside_letters;
    if (letters)
        NOTE(info, notes,
             "the aside '%s' holds %" PRIu64 " given-up job%s; after the replay, a redrive may repeat %s",
             aside->name, letters, letters == 1 ? "" : "s", letters == 1 ? "it" : "them");
    const struct mailbox_settings s = internal_in_force(shown->info->declared);
    bool is_by_key = s.ordered_keys || s.key_limit || s.dispatch == DISPATCH_KEY;
    bool goes_first = is_by_key || s.dispatch == DISPATCH_EXCLUSIVE;
    if (goes_first && (s.max_messages || s.max_bytes))
        NOTE(info, notes,
             "the replay goes first%s, so live messages wait and can fill the mailbox's limit; %s",
             is_by_key ? " within each key" : "",
             settings_drop_oldest(&s) ? "the oldest of them are then dropped"
                                      : "publishers are then refused");
    if (goes_first && s.ttl)
        note_add(info, notes, "live messages wait behind the replay, and can expire meanwhile");
}

int mr_subscription_rewind(mr_client *c, const char *mailbox, const char *subscription, int from,
                           uint64_t value, unsigned flags, int64_t timeout_ms, const mr_rewound **rewound,
                           mr_error *error) {
    Mr__SubscriptionRewind *what =
        NEW(subscription_rewind, .mailbox = (char *)mailbox, .name = (char *)subscription,
            .from = (uint32_t)from, .value = value, .dry_run = flags & MR_DRY_RUN);
    Mr__Response *response;
    char time[32];
    if (argument_check(rewound, "rewound", error) != MR_OK)
        return MR_EINVALID;
    *rewound = NULL;
    int code = subscription_start_check(mailbox, subscription, from, error);
    if (code == MR_OK)
        code = flags_check(flags, MR_DRY_RUN, "flags", error);
    if (code == MR_OK)
        code = call_run(c, MR__REQUEST__WHAT_SUBSCRIPTION_REWIND, what, timeout_ms, &response, error);
    if (code != MR_OK)
        return code;
    const Mr__Rewound in = response->rewound ? *response->rewound : (Mr__Rewound){0};
    struct info *info = info_new(response, sizeof **rewound);
    mr_rewound *out = info_public(info);
    mr_notes *notes = info_piece(info, sizeof *notes);
    struct cluster_view view = {c, timeout_ms};
    *out = (mr_rewound){in.messages, in.starts, !in.incomplete, in.ended, notes};
    if (from == MR_FROM_OFFSET && offset_mistake(value).text[0])
        NOTE(info, notes, "%s", offset_mistake(value).text);
    if (in.incomplete)
        NOTE(info, notes, "the replay is incomplete: retention has already deleted %s%s",
             in.starts ? "messages before " : "the messages",
             in.starts ? instant_format(in.starts, time) : "");
    if (in.messages)
        note_effects(info, notes, &view, mailbox);
    view_close(&view);
    *rewound = out;
    return MR_OK;
}
