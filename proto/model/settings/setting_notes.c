// SPDX-License-Identifier: Apache-2.0
#include "model/settings/setting_notes.h"

#include <stdio.h>
#include <string.h>

#include "model/aside.h"
#include "model/policies.h"
#include "model/settings/dead_letter_causes.h"
#include "model/settings/setting_words.h"

enum {
    FIELDS_ROUTE = SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_ON,
    FIELDS_LENGTH = SETTINGS_MAX_MESSAGES | SETTINGS_MAX_BYTES | SETTINGS_OVERFLOW
};

struct note {
    const char *text;   /* NULL: there is none */
    uint32_t raised_by; /* A request that sets one of these fields gets the note as a caution. */
};

static struct note note_if(bool applies, const char *text, uint32_t raised_by) {
    return applies ? (struct note){text, raised_by} : (struct note){0};
}

static struct note overflow_note(const struct mailbox_settings *s, const struct declaration *d) {
    if (s->stream)
        return (struct note){"no effect: retention limits a stream"};
    if (settings_acting_overflow(d, s) != s->overflow)
        return (struct note){
            "no limit yet; a policy's max-length drops the oldest messages, mailroom's limits reject"};
    if (settings_forward_refused(s))
        return (struct note){"refused messages become dead letters"};
    if (s->overflow == OVERFLOW_REJECT)
        return note_if(s->forwards_refused, OVERFLOW_WITH_LETTERS ", but overflow makes no dead letters here",
                       0);
    if (!settings_limit_length(s))
        return (struct note){"no effect without max-messages or max-bytes"};
    if (causes_dropped(s) & DEAD_LETTER_ON_OVERFLOW)
        return (struct note){"dropped messages do not become dead letters; add overflow to dead-letter-on",
                             FIELDS_LENGTH | FIELDS_ROUTE};
    return note_if(s->overflow != d->own.overflow && !(settings_from_policies(d) & SETTINGS_OVERFLOW),
                   "as for any AMQP queue with RabbitMQ's limits", 0);
}

#define TEXT_POISON "without max-deliveries, a poison message stops its key "

static struct note note_of(const struct setting *row, const struct mailbox_settings *s,
                           const struct declaration *d) {
    if (row->update == SETTINGS_OVERFLOW)
        return overflow_note(s, d);
    if (row->update == SETTINGS_DEDUP_WINDOW)
        return note_if(s->drops_repeats, "the default: for 2m, only an exact repeat is left out", 0);
    if (!setting_is_on(row, s) && !(row->update == SETTINGS_TTL && s->ttl_zero))
        return (struct note){0};
    if (SETTING_IS(row, ordered_keys))
        return note_if(!s->max_deliveries,
                       s->ttl || s->ttl_zero ? TEXT_POISON "until it expires" : TEXT_POISON "for good",
                       SETTINGS_MAX_DELIVERIES);
    switch (row->update) {
    case SETTINGS_REPLICAS:
        return note_if(s->durability == DURABILITY_NONE, "only the leader has the messages", 0);
    case SETTINGS_DISPATCH:
        return note_if(s->dispatch == DISPATCH_KEY && s->partitions > 1 && s->route != ROUTE_KEY,
                       "without route key, a key keeps its order only within each partition", row->update);
    case SETTINGS_KEY_LIMIT:
        return note_if(s->key_limit == 1 && !s->max_deliveries && !s->ordered_keys,
                       "without max-deliveries, a poison message stops its key", 0);
    case SETTINGS_MAX_MESSAGES:
        return note_if(s->limit_ready, "counts only ready messages", 0);
    case SETTINGS_MAX_BYTES:
        return note_if(s->limit_ready, "counts only the bodies of ready messages", 0);
    case SETTINGS_TTL:
        return note_if(causes_dropped(s) & DEAD_LETTER_ON_EXPIRED,
                       "expired messages do not become dead letters; add expired to dead-letter-on",
                       row->update | FIELDS_ROUTE);
    case SETTINGS_MAX_DELIVERIES:
        return note_if(!dead_letters_wanted(s) && !aside_is_wanted(s),
                       "then dropped: there is no dead-letter target", 0);
    case SETTINGS_DEAD_LETTER_ON:
        return note_if(!dead_letters_wanted(s), "no effect without a dead-letter target", row->update);
    case SETTINGS_DEAD_LETTER_KEY:
        return note_if(!s->dead_letter_exchange[0], "no effect without dead-letter-exchange", row->update);
    default:
        return (struct note){0};
    }
}

const char *setting_note(const struct setting *row, const struct mailbox_settings *in_force,
                         const struct declaration *d) {
    return note_of(row, in_force, d).text;
}

/* Returns true, and writes the caution, if a policy replaces a value that the mailbox names. */
static bool is_replaced(const struct setting *row, const struct mailbox_settings *in_force,
                        const struct declaration *d, struct caution *out) {
    char own[OPTION_TEXT_BYTES], acting[OPTION_TEXT_BYTES];
    const struct setting_origin origin = setting_origin(row, d);
    if (!origin.kind || option_of(row) != row || !(row->update & settings_fields_of(declaration_named(d))))
        return false;
    option_format(row, &d->own, own);
    option_format(row, in_force, acting);
    out->row = row;
    snprintf(out->text, sizeof out->text, "%s: '%s' is stored, but %s '%s' goes before it",
             row->option + strlen("--"), own, origin.kind, origin.name);
    return strcmp(own, acting) != 0;
}

size_t settings_cautions(uint32_t fields, bool creates, const struct mailbox_settings *in_force,
                         const struct declaration *d, struct caution out[CAUTIONS_MAX]) {
    size_t count = 0;
    SETTINGS_FOREACH(row) {
        if (row->update & fields && is_replaced(row, in_force, d, &out[count]))
            count++;
        const struct note note = note_of(row, in_force, d);
        if (!(note.raised_by & fields) && !(note.raised_by && creates && !row->update))
            continue;
        struct caution *next = &out[count++];
        next->row = row;
        snprintf(next->text, sizeof next->text, "%s: %s", row->option + strlen("--"), note.text);
    }
    return count;
}

struct setting_origin setting_origin(const struct setting *row, const struct declaration *d) {
    if (d->policies[POLICY_OF_OPERATOR].fields & row->update)
        return (struct setting_origin){"operator policy", d->policies[POLICY_OF_OPERATOR].name};
    if (d->policies[POLICY_ORDINARY].fields & row->update)
        return (struct setting_origin){"policy", d->policies[POLICY_ORDINARY].name};
    return (struct setting_origin){0};
}
