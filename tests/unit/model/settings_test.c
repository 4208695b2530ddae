// SPDX-License-Identifier: Apache-2.0
/* These tests walk the table, so they cover a new setting too. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/level.h"
#include "client/lib/core/settings_public.h"
#include "wire/settings_message.h"

/* The defaults, but for this row. */
static struct mailbox_settings changed(const struct setting *row) {
    struct mailbox_settings s;
    settings_default(&s);
    if (setting_is_text(row))
        cr_assert(setting_put_text(&s, row->place, "0123456789abcdef0123456789abcdef"));
    else
        setting_put(&s, row->place, row->type == SETTING_DURATION ? 7 * USEC_S : setting_max(row));
    cr_assert_eq(settings_check_values(&s, NULL), ERR_OK, "%s", row->name);
    return s;
}

Test(settings, each_survives_storage_frames_and_the_public_struct) {
    SETTINGS_FOREACH(row) {
        struct mailbox_settings s = changed(row), stored, sent, returned;
        struct encoder e = {0};
        s.no_default |= s.stream;
        settings_encode(&s, &e);
        cr_assert_eq(e.data[0], row->level ? 2 : 1, "%s: the oldest format that holds it", row->name);
        cr_assert_eq(settings_level(&s), row->level ? row->level : LEVEL_FIRST);
        for (size_t size = 0; size <= e.size; size++) {
            struct decoder d = decoder_of(e.data, size);
            cr_assert_eq(settings_decode(&d, &stored), size == e.size);
        }
        encoder_free(&e);
        Mr__Settings message;
        settings_fill_message(&stored, &message);
        cr_assert(settings_read_message(&message, &sent));
        cr_assert(settings_equal(&s, &sent), "%s", row->name);
        if (!setting_public(row).size && !s.stream)
            continue;
        mr_settings visible;
        settings_to_public(&sent, &visible);
        cr_assert_eq(settings_from_public(&visible, &returned, NULL), ERR_OK);
        cr_assert(settings_equal(&s, &returned), "%s", row->name);
    }
}

Test(settings, an_update_changes_only_the_settings_that_it_names) {
    SETTINGS_FOREACH(row) {
        struct mailbox_settings given = changed(row), s;
        settings_default(&s);
        settings_merge(&s, &given, ~row->update);
        cr_assert_eq(settings_differences(&s, &given), setting_bit(row));
        settings_merge(&s, &given, row->update);
        cr_assert_eq(settings_equal(&s, &given), row->update != 0, "%s", row->name);
    }
}

Test(settings, format_1_keeps_its_bytes_and_unknown_rows_are_refused) {
    uint8_t bytes[] = {1, 4, 5, 1, 2, 3, 1, 1, 10, 11, 12, 13, 1, 'd', 14, 15, 16, SETTINGS_COUNT, 1, 0};
    const struct mailbox_settings expected = {.partitions = 4,
                                              .replicas = 5,
                                              .durability = DURABILITY_WRITTEN,
                                              .route = ROUTE_KEY,
                                              .dispatch = DISPATCH_EXCLUSIVE,
                                              .overflow = OVERFLOW_DROP_OLDEST,
                                              .no_default = true,
                                              .max_messages = 10,
                                              .max_bytes = 11,
                                              .ttl = 12,
                                              .max_deliveries = 13,
                                              .dead_letter = "d",
                                              .ack_timeout = 14,
                                              .retain_time = 15,
                                              .retain_bytes = 16};
    struct encoder e = {0};
    settings_encode(&expected, &e);
    cr_assert(e.size == sizeof bytes - 3 && memcmp(e.data, bytes, e.size) == 0);
    encoder_free(&e);
    bytes[0] = 2;
    struct decoder d = decoder_of(bytes, sizeof bytes);
    cr_assert(!settings_decode(&d, &(struct mailbox_settings){0}));
}

Test(settings, derived_rows_keep_their_bytes) {
    const uint8_t tail[] = {30, 1, 127, 0x80, 1, 9, 0};
    const struct mailbox_settings s = {.stream = true, .keeps_unrouted = true, .stream_cap = 9};
    struct mailbox_settings back;
    struct encoder e = {0};
    settings_encode(&s, &e);
    cr_assert_arr_eq(e.data + e.size - sizeof tail, tail, sizeof tail);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(settings_decode(&d, &back) && back.keeps_unrouted && back.stream_cap == 9);
    encoder_free(&e);
    Mr__Settings message;
    settings_fill_message(&s, &message);
    cr_assert(settings_read_message(&message, &back) && back.keeps_unrouted && !back.stream_cap);
}

Test(settings, a_later_row_has_a_level_and_a_bit_of_its_own_and_is_off) {
    uint32_t taken = 0;
    SETTINGS_FOREACH(row) {
        if (!setting_public(row).size) {
            cr_assert(row->level >= row[-1].level, "%s needs the newest .level", row->name);
            cr_assert(!row->initial, "%s must be off by default", row->name);
            cr_assert(!(row->update & taken), "%s needs a free bit for .update", row->name);
        }
        taken |= row->update;
    }
    cr_assert_eq(settings_fields_at(STORED_ISOLATION_SETTING - 1), SETTINGS_STRUCT_FIELDS);
}

Test(settings, the_padding_of_the_first_public_struct_turns_nothing_on) {
    struct mailbox_settings s;
    mr_settings old;
    settings_default(&s);
    settings_to_public(&s, &old);
    size_t end = offsetof(mr_settings, dead_letter) + sizeof old.dead_letter;
    memset((char *)&old + end, 0xff, sizeof old - end);
    old.struct_size = end + 7;
    cr_assert_eq(settings_from_public(&old, &s, NULL), ERR_OK);
    cr_assert_eq(settings_level(&s), LEVEL_FIRST);
}

#define REFUSED(why, change)                                                                                 \
    do {                                                                                                     \
        struct mailbox_settings s;                                                                           \
        struct err_detail detail;                                                                            \
        settings_default(&s);                                                                                \
        (void)(change);                                                                                      \
        cr_assert_eq(settings_check(&s, &detail), ERR_INVALID, "%s", why);                                   \
        cr_assert(strstr(detail.text, why), "%s", detail.text);                                              \
    } while (0)

Test(settings, a_refusal_names_its_cause) {
    REFUSED("1 priorities, expected 2 to 32", s.priorities = 1);
    REFUSED("longer than 0", s.ack_timeout = 0);
    REFUSED("ttl is out of range", s.ttl = -1);
    REFUSED("dispatch by key", (s.priorities = 2, s.dispatch = DISPATCH_KEY));
    REFUSED("priorities cannot be combined with ordered-keys", (s.ordered_keys = true, s.priorities = 2));
    REFUSED("not key or exclusive", (s.ordered_keys = true, s.dispatch = DISPATCH_KEY));
    REFUSED("not key or exclusive", (s.ordered_keys = true, s.dispatch = DISPATCH_EXCLUSIVE));
    REFUSED("route least-loaded", (s.ordered_keys = true, s.route = ROUTE_LEAST_LOADED));
    REFUSED("a stream has no ordered-keys", s.ordered_keys = s.stream = s.no_default = true);
    REFUSED("at most MAX", (s.retry_min = 2, s.retry_max = 1));
    REFUSED("not both", s.dead_letter[0] = s.dead_letter_exchange[0] = 'a');
    REFUSED("at least 3 replicas", (s.auto_delete = true, s.replicas = 2));
}
