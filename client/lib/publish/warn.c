// SPDX-License-Identifier: Apache-2.0
/* Warns of an id or a priority that the message's mailbox ignores. */
#include "base/minmax.h"
#include "client/lib/core/abi.h"
#include "client/lib/core/warnings.h"
#include "client/lib/publish/publish_private.h"
#include "model/mistakes.h"
#include "wire/settings_message.h"

void attributes_warn(mr_client *c, const char *mailbox, bool has_id, bool has_priority, int64_t timeout_ms) {
    Mr__MailboxName *what = NEW(mailbox_name, .name = (char *)mailbox);
    Mr__Response *m;
    struct mailbox_settings in_force;
    if (!has_id && !has_priority)
        return;
    if (call_run(c, MR__REQUEST__WHAT_MAILBOX_RESOLVE, what, timeout_ms, &m, NULL) != MR_OK)
        return;
    const Mr__Settings *settings = m->what_case == MR__RESPONSE__WHAT_RESOLVED ? m->resolved->settings : NULL;
    bool is_known = settings && settings_read_message(settings, &in_force);
    if (is_known && has_id)
        warning_give(c, "mailbox", mailbox, id_mistake(mailbox, &in_force).text);
    if (is_known && has_priority)
        warning_give(c, "mailbox", mailbox, priority_mistake(mailbox, &in_force).text);
    mr__response__free_unpacked(m, NULL);
}

/* A lookup for each message would slow a program down. A sink belongs to one request of a person. */
void attributes_warn_once(mr_client *c, const char *mailbox, const mr_publication *message, usec_t deadline) {
    mr_publication p;
    options_copy(&p, sizeof p, message, "message", NULL);
    bool has_id = p.id != NULL, has_priority = p.priority != 0;
    if ((!has_id && !has_priority) || !warnings_wanted(c))
        return;
    client_lock(c);
    struct mailbox *m = warnings_have_sink() ? NULL : mailbox_find(c, "", mailbox, NULL);
    if (m) {
        has_id &= !m->warned_of_id;
        has_priority &= !m->warned_of_priority;
        m->warned_of_id |= has_id;
        m->warned_of_priority |= has_priority;
    }
    client_unlock(c);
    int64_t left_ms = MAX(deadline - clock_now(), 0) / USEC_MS;
    attributes_warn(c, mailbox, has_id, has_priority, left_ms);
}
