// SPDX-License-Identifier: Apache-2.0
/* Checkpoints of a partition, from a leader or a disk: the replica's part and the mailbox's part. */
#include <stdlib.h>

#include "base/body.h"
#include "base/codec.h"
#include "base/entry.h"
#include "base/xalloc.h"
#include "fuzz.h"
#include "mailbox/mailbox.h"
#include "proto/attributes.h"
#include "proto/batch.h"
#include "replica/replica.h"

static struct mailbox *fresh(bool jobs) {
    struct mailbox_options o = {.id = 5};
    settings_default(&o.settings);
    o.settings.priorities = jobs ? 3 : 0;
    o.settings.dedup_window = jobs ? USEC_S : 0;
    return mailbox_new(&o);
}

static void check_mailbox(struct fuzz_input *in) {
    struct mailbox *m = fresh(false);
    struct decoder d = decoder_of(in->data, in->size);
    if (mailbox_restore(m, &d)) {
        struct encoder first = {0}, second = {0};
        struct mailbox *copy = fresh(false);
        size_t count;
        mailbox_checkpoint(m, &first);
        d = decoder_of(first.data, first.size);
        EXPECT(mailbox_restore(copy, &d));
        mailbox_checkpoint(copy, &second);
        fuzz_expect_same(&first, &second);
        free(mailbox_live(m, &count));
        mailbox_free(copy);
    }
    mailbox_free(m);
}

static void check_saved(struct fuzz_input *in) {
    struct mailbox *m = fresh(false);
    struct saved_mailbox saved = {0};
    struct decoder d = decoder_of(in->data, in->size);
    if (saved_mailbox_add(&saved, &d) && mailbox_load(m, &saved)) {
        struct encoder e = {0};
        uint64_t after = 0;
        EXPECT(mailbox_save_batches(m, &after, SIZE_MAX, &e) && e.size <= in->size);
        encoder_free(&e);
    }
    saved_mailbox_free(&saved);
    mailbox_free(m);
}

static void check_replica(struct fuzz_input *in) {
    struct replica_state state = {0};
    struct decoder d = decoder_of(in->data, in->size);
    replica_decode(&d, &state);
    free((void *)(uintptr_t)state.epochs);
    struct body *body = body_copy(in->data, in->size);
    struct replica_set set;
    replica_config_decode(body, &set);
    body_drop(body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    uint64_t kind = fuzz_take(&in, 1);
    if (kind & 1)
        check_mailbox(&in);
    else if (kind & 2)
        check_saved(&in);
    else
        check_replica(&in);
    return 0;
}

/* ---- seeds: a mailbox with some batches ---- */

/* index NULL: the mailbox has durability none, and so no log. */
static void apply_effects(struct mailbox *m, struct mailbox_effects *fx, uint64_t *index) {
    for (size_t i = 0; i < fx->count; i++) {
        if (fx->items[i].type != MAILBOX_PROPOSE)
            continue;
        struct entry entry = {.index = index ? ++*index : 0,
                              .epoch = 1,
                              .type = fx->items[i].propose.type,
                              .body = body_keep(fx->items[i].propose.body)};
        struct mailbox_effects more = {0};
        if (!index)
            mailbox_commit(m, &fx->items[i], 1000, &more);
        else
            mailbox_apply(m, &entry, 1000, &more);
        body_drop(entry.body);
        mailbox_effects_free(&more);
    }
    mailbox_effects_clear(fx);
}

static void fill(struct mailbox *m, bool jobs, bool has_log) {
    struct mailbox_effects fx = {0};
    uint64_t last = 0, *index = has_log ? &last : NULL;
    struct producer_id id = {{7}};
    mailbox_lead(m, 1, NULL, 0, 1000, 1000, 1000, &fx);
    mailbox_allow(m, USEC_NEVER, 1000, &fx);
    apply_effects(m, &fx, index);
    for (uint64_t sequence = 1; sequence <= 4; sequence++) {
        struct batch_builder b = {0};
        struct batch_attributes a = {.delay = sequence == 4, .ttl = 9, .id = {"id", sequence == 1}};
        for (; a.priority < 3; a.priority++)
            batch_add_with(&b, jobs ? &a : NULL, "k", 1, NULL, 0, "text", 4);
        batch_finish(&b, &id, sequence, sequence - 1, 5, 0);
        struct body *body = body_copy(b.data, b.size);
        mailbox_publish(m, (struct mailbox_origin){0}, body, 1000, NULL, &fx);
        body_drop(body);
        batch_builder_free(&b);
        apply_effects(m, &fx, index);
    }
    mailbox_effects_free(&fx);
}

static void seed_saved(void) {
    struct mailbox_options o = {.id = 5};
    struct mailbox_effects fx = {0};
    struct encoder e = {0};
    uint64_t after = 0;
    settings_default(&o.settings);
    o.settings.durability = DURABILITY_NONE;
    struct mailbox *m = mailbox_new(&o);
    fill(m, false, false);
    encode_u8(&e, 2);
    mailbox_save_batches(m, &after, SIZE_MAX, &e);
    struct body *ledger = mailbox_save_ledger(m, 1000, &fx);
    mailbox_save_part(ledger->data, ledger->size, &e);
    fuzz_finish(&e);
    body_drop(ledger);
    mailbox_effects_free(&fx);
    mailbox_free(m);
}

void fuzz_seeds(void) {
    struct encoder e = {0};
    seed_saved();
    for (int jobs = 0; jobs < 2; jobs++) {
        struct mailbox *m = fresh(jobs);
        fill(m, jobs, true);
        encode_u8(&e, 1);
        mailbox_checkpoint(m, &e);
        fuzz_finish(&e);
        mailbox_free(m);
    }
    struct replica_options options = {.self = 1, .synced = true};
    struct replica_epoch_start start = {0};
    struct replica_state state = {
        .promise = 3, .base_index = 9, .base_epoch = 2, .epochs = &start, .epochs_count = 0};
    struct replica *r = replica_new(&options, &state);
    encode_u8(&e, 0);
    replica_encode(r, 9, &e);
    fuzz_finish(&e);
    replica_free(r);
}
