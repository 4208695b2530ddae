// SPDX-License-Identifier: Apache-2.0
#include "controller/core/status/vhosts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"

enum { PAGE_RECORDS = 1024, PAGE_BYTES = 48 << 10, CHANGES_SENT_SINGLY = 64 };

static ProtobufCBinaryData record_of(struct controller *c, const struct vhost *v) {
    struct encoder e = {0};
    vhost_encode(v, &e);
    return controller_bytes(c, &e);
}

/* ---- lists ---- */

static Mr__VhostInfo *info_of(struct controller *c, const struct vhost *v) {
    struct stored_sum stored = stored_in_vhost(c, v->prefix);
    const uint64_t usage[VHOST_LIMITS] = {[VHOST_QUEUES] = metadata_vhost_queues(c->metadata, v->prefix),
                                          [VHOST_BINDINGS] = metadata_vhost_bindings(c->metadata, v->prefix),
                                          [VHOST_MESSAGES] = (uint64_t)stored.messages,
                                          [VHOST_BYTES] = (uint64_t)stored.bytes};
    return PART(c, vhost_info, .prefix = (char *)v->prefix, .record = record_of(c, v),
                .n_usage = VHOST_LIMITS,
                .usage = memcpy(controller_part(c, sizeof usage), usage, sizeof usage));
}

/* One page. The gateway asks for the next. */
void on_vhost_list(struct controller_link *l, const Mr__Request *m) {
    struct controller *c = l->controller;
    const Mr__VhostList *asked = m->vhost_list;
    bool is_behind = !c->caught_up && m->what_case == MR__REQUEST__WHAT_VHOST_LIST;
    if (is_behind || metadata_awaits_migration(c->metadata)) {
        controller_refuse(l, m->request, ERR_UNAVAILABLE, TEXT_CATCHING_UP);
        return;
    }
    const struct vhosts *all = metadata_vhosts(c->metadata);
    const struct vhost *v = asked->name[0] ? vhosts_named(all, asked->name) : vhosts_from(all, asked->from);
    Mr__VhostInfo *items[PAGE_RECORDS];
    size_t count = 0;
    for (size_t bytes = 0; v && count < PAGE_RECORDS && bytes < PAGE_BYTES; count++) {
        items[count] = info_of(c, v);
        bytes += mr__vhost_info__get_packed_size(items[count]);
        v = asked->name[0] ? NULL : vhost_next(v);
    }
    controller_respond(
        l, m->request,
        NEW(response, .vhosts = items, .n_vhosts = count, .vhosts_next = (char *)(v ? v->prefix : "")));
}

/* ---- changes ---- */

bool vhosts_command_of(const Mr__Request *m, struct command *out, struct err_detail *detail) {
    const Mr__VhostChange *change = m->vhost_create; /* all three requests have this type */
    struct decoder d = decoder_of(change->record.data, change->record.len);
    struct vhost *v = vhost_decode(&d);
    enum command_type type = COMMAND_VHOST_DELETE;
    if (m->what_case != MR__REQUEST__WHAT_VHOST_DELETE)
        type = m->what_case == MR__REQUEST__WHAT_VHOST_CREATE ? COMMAND_VHOST_CREATE : COMMAND_VHOST_UPDATE;
    if (!v || strcmp(v->name, change->name) != 0) {
        err_set(detail, ERR_INVALID, "malformed virtual host");
    } else if (change->fields & ~(uint32_t)VHOST_SET_ALL) {
        err_set(detail, ERR_VERSION, TEXT_NEWER_REQUEST);
    } else {
        out->type = type;
        out->vhost.item = v;
        out->vhost.fields = change->fields;
        return true;
    }
    free(v);
    return false;
}

bool vhosts_still_deleting(const struct controller *c, const struct body *command) {
    struct command deletion;
    if (!command_decode(command->data, command->size, &deletion))
        return false;
    const struct vhost *v = vhosts_named(metadata_vhosts(c->metadata), deletion.vhost.item->name);
    command_free(&deletion);
    return v && v->deleting;
}

/* ---- the gateway's copy ---- */

/* Sends the records from this prefix on, at most `most`. Returns the first one that it has not sent. */
static const struct vhost *send_range(struct controller_link *l, const char *from, size_t most) {
    struct controller *c = l->controller;
    const struct vhost *v = vhosts_from(metadata_vhosts(c->metadata), from);
    struct encoder e = {0};
    for (; v && most && e.size < PAGE_BYTES; most--, v = vhost_next(v))
        vhost_encode(v, &e);
    SEND(l->link, map, .cluster_id = metadata_cluster_id(c->metadata), .version = metadata_index(c->metadata),
         .vhosts = NEW(map_vhosts, .from = (char *)from, .before = (char *)(v ? v->prefix : ""),
                       .records = {e.size, e.data}));
    encoder_free(&e);
    return v;
}

void vhosts_send(struct controller_link *l, const struct metadata_changes *changes) {
    if (changes && changes->vhosts_count <= CHANGES_SENT_SINGLY) {
        for (size_t i = 0; i < changes->vhosts_count; i++)
            send_range(l, changes->vhosts[i], 1);
        return;
    }
    const struct vhost *next = send_range(l, "", PAGE_RECORDS);
    while (next)
        next = send_range(l, next->prefix, PAGE_RECORDS);
}
