// SPDX-License-Identifier: Apache-2.0
/* The findings of mr_mailbox_explain() about recent drops that nobody has asked for. They leave the verdict
 * as it is, because nothing is stuck. */
#include "base/minmax.h"
#include "base/units.h"
#include "client/lib/diagnose/explain.h"
#include "model/status/status.h"

struct losses { /* of one kind, over all partitions */
    struct sum where;
    uint64_t messages, age_us;
    const char *sample; /* of the latest */
};

static void add_loss(struct losses *all, uint32_t partition, const Mr__Loss *loss) {
    if (!loss)
        return;
    bool is_first = all->where.partitions++ == 0;
    if (is_first)
        all->where.partition = partition;
    if (loss->sample[0] && (!all->sample[0] || loss->age_us < all->age_us))
        all->sample = loss->sample;
    all->age_us = is_first ? loss->age_us : MIN(all->age_us, loss->age_us);
    all->messages += loss->messages;
}

static const char *with_sample(struct explain *x, const char *text, const struct losses *all) {
    char age[32];
    return fmt(x, "%s, most recently %s ago%s%s", text,
               duration_about((usec_t)MIN(all->age_us, INT64_MAX), age), all->sample[0] ? "; sample: " : "",
               all->sample);
}

static void explain_exhausted(struct explain *x, const struct losses *all) {
    const mr_settings *settings = x->mailbox->settings;
    const char *advice = "Its dead letters need a target that takes them: check the bindings of the exchange";
    char number[40];
    if (settings->dead_letter[0])
        advice = "";
    else if (!settings->dead_letter_exchange[0])
        advice = fmt(x, "Keep the next ones with 'mailroom mailbox update %s'",
                     info_arguments(x->info, x->mailbox->name, " --dead-letter MAILBOX"));
    const char *text = fmt(x, "%s %s dropped after the last attempt (max-deliveries)",
                           messages_text(all->messages, "", number), all->messages == 1 ? "was" : "were");
    add_finding(x, FINDING_EXHAUSTED, with_sample(x, text, all), advice, &all->where);
}

static void explain_emptied(struct explain *x, const struct losses *all) {
    char number[40];
    const char *lost = "any messages that it held";
    if (all->messages)
        lost = fmt(x, "about %s", messages_text(all->messages, "", number));
    const char *text = fmt(
        x, "a failover or crash has emptied the mailbox, which has durability none, and dropped %s", lost);
    add_finding(
        x, FINDING_EMPTIED, with_sample(x, text, all),
        "Messages that must outlast a failure need another durability; in AMQP, declare the queue as durable",
        &all->where);
}

void explain_losses(struct explain *x) {
    const Mr__MailboxShow *reply = info_response(x->mailbox)->mailbox_show;
    struct losses exhausted = {.where.name = "", .sample = ""}, emptied = exhausted;
    for (size_t i = 0; i < reply->n_partitions; i++) {
        const Mr__PartitionShow *p = reply->partitions[i];
        add_loss(&exhausted, p->partition, p->recent_exhausted);
        add_loss(&emptied, p->partition, p->recent_emptied);
    }
    if (exhausted.where.partitions)
        explain_exhausted(x, &exhausted);
    if (emptied.where.partitions)
        explain_emptied(x, &emptied);
}
