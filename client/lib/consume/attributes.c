// SPDX-License-Identifier: Apache-2.0
/* The attributes of a delivered message. */
#include "base/xalloc.h"
#include "client/lib/consume/consume_private.h"
#include "client/lib/core/details.h"
#include "model/route.h"

static struct batch_attributes attributes_of(const mr_message *m) {
    struct batch_attributes a;
    attributes_read(m->view.attributes, &a);
    return a;
}

/* A redriven job has its id in a header, so that no mailbox takes the job for a repeat. */
static struct batch_string redriven_id(const mr_message *m) {
    size_t size;
    const char *id = mr_message_header_get(m, DEAD_ID_HEADER, &size);
    bool is_valid = id && size <= ATTRIBUTE_ID_BYTES_MAX; /* a publisher may have written the header */
    return is_valid ? (struct batch_string){id, size} : (struct batch_string){0};
}

/* NULL: it has none. A dead letter shows no id: a program that publishes it again would make a repeat. */
static const struct details *details_of(const mr_message *message) {
    struct batch_attributes a = attributes_of(message);
    if (!a.id.size && !a.deaths.size)
        a.id = redriven_id(message);
    if (!a.id.size && !a.deaths.size)
        return NULL;
    mr_message *m = &message->run->messages[message->index];
    client_lock(m->run->consumer->client);
    if (!m->details)
        m->details = details_fill(&a, xcalloc(1, details_bytes(&a)));
    client_unlock(m->run->consumer->client);
    return m->details;
}

struct taken_job delivered_job(const mr_message *m) {
    const struct run *r = m->run;
    if (!r->copy_stamp)
        return (struct taken_job){0};
    struct taken_place place = {r->consumer->worker, r->mailbox_id, r->partition};
    struct taken_copy copy = {r->copy_stamp, mr_message_offset(m)};
    struct batch_string id = attributes_of(m).id;
    if (!id.size) {
        id = redriven_id(m);
        place.partition = TAKEN_ANY_PARTITION;
        copy.offset = r->partition;
    }
    return id.size ? taken_job_of(place, &m->view, id, copy) : (struct taken_job){0};
}

uint32_t mr_message_priority(const mr_message *message) {
    return attributes_of(message).priority;
}

int64_t mr_message_due_us(const mr_message *message) {
    return attributes_of(message).due;
}

const char *mr_message_id(const mr_message *message) {
    const struct details *d = details_of(message);
    return d ? d->id : NULL;
}

const mr_dead *mr_message_death(const mr_message *message, size_t i) {
    const struct details *d = details_of(message);
    return d && i < d->deaths_count ? &d->deaths[i] : NULL;
}
