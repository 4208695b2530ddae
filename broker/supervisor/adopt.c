// SPDX-License-Identifier: Apache-2.0
/* Takes over the children that the previous binary has started (handover.h). */
#include <string.h>
#include <sys/mman.h>

#include "base/check.h"
#include "supervisor/supervisor_private.h"

static const struct handover_child *row_of(const struct supervisor *s, unsigned i, unsigned *row) {
    const struct handover *h = s->o->handover;
    for (*row = 0; *row < h->head.children_count; ++*row) {
        const struct handover_child *c = &h->children[*row];
        if (c->index == s->o->children[i].index && strcmp(c->role, s->o->children[i].role) == 0)
            return c;
    }
    return NULL;
}

static void adopt_process(struct process *p, const struct handover_child *c) {
    void *m = mmap(NULL, COUNTERS_SEGMENT_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, c->segment, 0);
    CHECK(m != MAP_FAILED);
    *p = (struct process){.pid = c->pid, .control = c->control, .segment_fd = c->segment, .segment = m};
}

/* The files may have changed since the previous binary has read them. */
static bool lacks_keys(const struct supervisor *s, const char *role) {
    const struct handover_head *h = &s->o->handover->head;
    bool stays = child_is_amqp(role) ? !h->closes : h->kept & config_role(role);
    return stays && keys_of(s->o->keys, role) >= 0 && s->o->keys->stamp != h->keys_stamp;
}

static void adopt_child(struct supervisor *s, unsigned i, struct tree_adopted *out) {
    unsigned row;
    const struct handover_child *c = row_of(s, i, &row);
    if (!c)
        return;
    out->restarts = c->restarts;
    for (unsigned n = 0; n < TREE_CRASHES_MAX; n++)
        out->crashes[n] = (struct crash_note){c->crashes[n].partition, c->crashes[n].count, supervisor_now()};
    if (!c->instance)
        return;
    struct process *p = &s->processes[i];
    adopt_process(p, c);
    p->keys_pending = lacks_keys(s, c->role);
    p->announced = c->ready ? c->instance : 0;
    /* Convert what it knows about its peers to this release's order of children. */
    for (unsigned k = 0; k < s->o->children_count; k++)
        if (row_of(s, k, &row))
            p->known_instances[k] = c->known_instances[row];
    out->instance = c->instance;
    out->ready = c->ready;
    out->started_at = c->started;
}

void adopt_children(struct supervisor *s, struct tree_adopted *out) {
    for (unsigned i = 0; i < s->o->children_count; i++)
        adopt_child(s, i, &out[i]);
}
