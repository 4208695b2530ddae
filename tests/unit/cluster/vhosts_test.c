// SPDX-License-Identifier: Apache-2.0
/* The records of virtual hosts in the metadata. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "fixture.h"

static enum err change(struct metadata *m, enum command_type type, struct vhost v) {
    return fixture_apply(m, &(struct command){.type = type, .vhost = {&v, vhost_fields(&v)}}, NULL).code;
}

static enum err declare(struct metadata *m, const char *prefix, int number) {
    char name[NAME_BYTES_MAX + 1];
    struct placing p = fixture_placing(1, (unsigned[]){1});
    snprintf(name, sizeof name, "%sq%d", prefix, number);
    return fixture_create(m, name, NULL, &p, 1).code;
}

static enum err exchange(struct metadata *m, struct exchange_change c) {
    return fixture_apply(m, &(struct command){.type = COMMAND_EXCHANGE, .exchange = c}, NULL).code;
}

/* Returns the format of the checkpoint. */
static int restart(struct metadata *m) {
    struct encoder e = {0};
    metadata_encode(m, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(metadata_restore(m, &d, &(struct metadata_changes){0}));
    int format = e.data[0];
    encoder_free(&e);
    return format;
}

static struct metadata *formed(uint32_t level) {
    struct metadata *m = metadata_new();
    fixture_form_at(m, 1, 1, level);
    return m;
}

Test(vhosts, limits_and_counts_survive_a_checkpoint) {
    struct metadata *m = formed(RELEASE_LEVEL);
    struct exchange_change bind = {EXCHANGE_BIND, "amq.topic", .binding.mailbox = "q0"};
    struct vhost v = vhost_named("/");
    v.limits[VHOST_QUEUES] = v.limits[VHOST_BINDINGS] = 1;
    cr_assert_eq(change(m, COMMAND_VHOST_UPDATE, v), ERR_OK);
    for (int round = 0; round < 2; round++) {
        cr_expect(!declare(m, "vh.other.", 0) && !declare(m, "", 0) && !exchange(m, bind));
        restart(m);
    }
    strcpy(bind.binding.key, "second");
    cr_expect(declare(m, "", 1) == ERR_LIMIT && exchange(m, bind) == ERR_LIMIT);
    fixture_delete(m, "q0");
    cr_expect(!metadata_vhost_queues(m, "") && !metadata_vhost_bindings(m, ""));
    cr_expect_eq(change(m, COMMAND_VHOST_DELETE, v), ERR_INVALID);
    metadata_free(m);
}

Test(vhosts, a_deletion_goes_on_in_slices_after_a_restart) {
    struct metadata *m = formed(RELEASE_LEVEL);
    int slices = 0;
    for (int i = 0; i < 400; i++)
        declare(m, i % 2 ? "vh.a." : "vh.ab.", i);
    cr_assert_eq(change(m, COMMAND_VHOST_DELETE, vhost_named("a")), ERR_OK);
    for (; metadata_vhost_deleting(m); slices++, restart(m)) {
        cr_expect_eq(declare(m, "vh.a.", 0), ERR_INVALID);
        cr_assert_eq(change(m, COMMAND_VHOST_SWEEP, vhost_named("a")), ERR_OK);
    }
    cr_expect(slices > 2 && !metadata_vhost(m, "vh.a.") && metadata_mailboxes_count(m) == 200);
    cr_expect_eq(declare(m, "vh.a.", 0), ERR_OK);
    cr_expect_eq(change(m, COMMAND_VHOST_SWEEP, vhost_named("a")), ERR_STALE,
                 "a late slice spares the new host");
    metadata_free(m);
}

Test(vhosts, records_replace_markers_when_the_level_rises) {
    struct metadata *m = formed(STORED_VHOST_RECORDS - 1);
    exchange(m, (struct exchange_change){.exchange = "vh.empty." VHOST_MARKER, .internal = true});
    declare(m, "vh.used.", 0);
    cr_expect(!metadata_vhosts(m)->count && restart(m) == 9);
    fixture_apply(m, &(struct command){.type = COMMAND_LEVEL, .level = STORED_VHOST_RECORDS}, NULL);
    exchange(m, (struct exchange_change){.exchange = "vh.restored." VHOST_MARKER, .internal = true});
    cr_expect(metadata_vhosts(m)->count == 4 && !metadata_exchanges(m)->count);
    metadata_free(m);
}

Test(vhosts, every_listed_name_finds_its_record) {
    struct metadata *m = formed(RELEASE_LEVEL);
    char name[ROUTE_NAME_BYTES] = "";
    struct vhost longest = vhost_named(memset(name, '.', sizeof name - 1));
    declare(m, longest.prefix, 0);
    declare(m, "vh.a_5fb.", 0);
    declare(m, "vh._2f.", 0);
    VHOSTS_EACH(metadata_vhosts(m), v) {
        cr_expect_eq(vhosts_named(metadata_vhosts(m), v->name), v, "%s", v->name);
    }
    cr_expect_eq(change(m, COMMAND_VHOST_CREATE, longest), ERR_OK);
    cr_expect_str_eq(metadata_vhost(m, longest.prefix)->name, name);
    metadata_free(m);
}
