// SPDX-License-Identifier: Apache-2.0
/*
 * Connections that other processes open: over TCP from other nodes, over a local socket from this one. HELLO
 * shows whether the other side is a gateway, a controller or another shard.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/storage_wait.h"
#include "base/xalloc.h"
#include "shard/process.h"
#include "testing/mutation.h"
#include "wire/hello.h"
#include "wire/local.h"
#include "wire/refusal.h"

enum { IPC_MODE = 0600 };

struct link_options links_options(struct shard_process *p) {
    return (struct link_options){.security = security_of_nodes(&p->security),
                                 .frame_bytes = HELLO_BYTES_MAX,
                                 .header_bytes = FRAME_HEADER_BYTES_MAX,
                                 .queued_bytes = PROCESS_LINK_QUEUED_BYTES,
                                 .share_room = &p->link_shares,
                                 .silent = config_times(p->config).silent_link};
}

struct hello links_hello(void) {
    struct hello h = hello_of_nodes();
    h.frame_bytes_max = FRAME_BYTES_DEFAULT;
    return h;
}

void links_identity(struct shard_process *p, Mr__Identity *out) {
    mr__identity__init(out);
    out->cluster = (char *)(uintptr_t)p->config->cluster;
    out->node = (char *)(uintptr_t)p->config->node;
    out->role = (char *)"shard";
    out->index = child_index(p->child);
    out->instance = child_instance(p->child);
    out->member = p->shard.self;
    out->starts = p->shard.logs.starts;
    out->generation = p->shard.generation.number;
}

/* ---- generations (controller/core/nodes/fence.h) ---- */

bool links_admit(struct process_link *l, const Mr__Identity *who) {
    const struct shard_process *p = l->process;
    if ((l->local && strcmp(who->role, "controller") == 0) ||
        shard_admits(&p->shard, who, p->config->site[0]))
        return true;
    link_close(l->shard.link, ERR_STALE, TEXT_OTHER_GENERATION);
    return false;
}

static void close_other_generation(struct shard_process *p) {
    LINKS_EACH(&p->shard, l) {
        if (!((struct process_link *)l)->local || l->kind == LINK_GATEWAY)
            link_close(l->link, ERR_STALE, TEXT_OTHER_GENERATION);
    }
}

/* ---- the list ---- */

static void on_hello_late(struct loop_timer *timer) {
    struct process_link *l =
        (struct process_link *)((char *)timer - offsetof(struct process_link, hello_timer));
    link_close(l->shard.link, ERR_TIMEOUT, TEXT_NO_HELLO);
}

struct process_link *links_add(struct shard_process *p, struct link *link) {
    struct process_link *l = xcalloc(1, sizeof *l);
    *l = (struct process_link){.shard = {.link = link, .kind = LINK_NEW, .id = p->next_link_id++},
                               .process = p};
    l->hello_timer.fire = on_hello_late;
    shard_link_add(&p->shard, &l->shard);
    loop_timer_start(p->loop, &l->hello_timer, loop_now(p->loop) + HELLO_TIMEOUT_USEC);
    counters_add(COUNTER_links, 1);
    return l;
}

void links_remove(struct process_link *l) {
    if (l->shard.kind == LINK_GATEWAY)
        gateways_down(&l->shard);
    if (l->shard.kind == LINK_PEER)
        peers_down(&l->shard);
    loop_timer_stop(l->process->loop, &l->hello_timer);
    shard_link_remove(&l->shard);
    free(l);
    counters_sub(COUNTER_links, 1);
}

/* ---- accepted links ---- */

#define TEXT_FOREIGN "this shard belongs to another cluster with the same name"

static bool role_fits(struct process_link *l, const Mr__Identity *who) {
    bool own_node = strcmp(who->node, l->process->config->node) == 0;
    bool gateway = strcmp(who->role, "gateway") == 0, controller = strcmp(who->role, "controller") == 0;
    bool belongs_here = (gateway || controller) && own_node;
    if (!belongs_here && link_role(l->shard.link))
        link_refuse(l->shard.link, ERR_DENIED, "this socket accepts only the node's gateways and controller");
    else if (belongs_here && !l->local)
        link_refuse(l->shard.link, ERR_DENIED,
                    "the %s of node %s is accepted over the node's own socket only", who->role, who->node);
    else if (!gateway && !controller && (strcmp(who->role, "shard") != 0 || !who->member))
        link_refuse(l->shard.link, ERR_PROTOCOL,
                    "role '%s' cannot connect here, expected gateway, controller or shard", who->role);
    else
        return true;
    return false;
}

/* A recovery (controller/rescue.h) gives the cluster a new id. Nodes that return from before it must not seal
 * or overwrite this shard. */
static bool cluster_fits(struct process_link *l, const Mr__Identity *who) {
    char path[CONFIG_PATH_BYTES_MAX + 16];
    unsigned long long own = 0;
    if (l->local || !who->cluster_id)
        return true;
    snprintf(path, sizeof path, "%s/cluster-id", l->process->config->data);
    WAITS_FOR_STORAGE;
    FILE *f = fopen(path, "re");
    bool fits = f ? fscanf(f, "%16llx", &own) == 1 && own == who->cluster_id : errno == ENOENT;
    if (f)
        fclose(f);
    if (!fits && own)
        link_refuse(l->shard.link, ERR_DENIED, "node %s is from before this cluster's recovery", who->node);
    else if (!fits)
        link_refuse(l->shard.link, ERR_IO, "cannot read %.150s", path);
    return fits;
}

/* A node with a new disk may found a second cluster while the first still dials it. The link can be older than
 * that cluster, so each frame is checked. */
static bool is_foreign(const struct process_link *l) {
    uint64_t own = l->process->shard.cluster_id;
    return !l->local && own && l->cluster_id && l->cluster_id != own;
}

/* Such a caller only learns who has this address now. Its link must not replace one that works. */
static bool means_other_shard(const struct shard_process *p, const Mr__Identity *who) {
    return who->dials_shard && who->dials_shard != p->shard.self && !MUTATED(stray_shard_accepted);
}

static void on_hello(struct process_link *l, const struct frame *frame) {
    struct shard_process *p = l->process;
    Mr__Hello *m = frame_read_hello(l->shard.link, frame);
    if (!m)
        return;
    if (!m->identity || strcmp(m->identity->cluster, p->config->cluster) != 0) {
        link_refuse(l->shard.link, ERR_DENIED, TEXT_OTHER_CLUSTER, m->identity ? m->identity->cluster : "",
                    p->config->cluster);
        return;
    }
    if (!security_vouches(l->shard.link, m->identity))
        return;
    bool is_stray = means_other_shard(p, m->identity);
    if (!is_stray && !role_fits(l, m->identity))
        return;
    if (!cluster_fits(l, m->identity))
        return;
    l->cluster_id = m->identity->cluster_id;
    if (is_foreign(l)) {
        link_refuse(l->shard.link, ERR_DENIED, TEXT_FOREIGN);
        return;
    }
    if (!links_admit(l, m->identity))
        return;
    Mr__Welcome welcome = MR__WELCOME__INIT;
    Mr__Identity identity;
    struct hello_agreed agreed;
    struct hello offer = links_hello();
    links_identity(p, &identity);
    welcome.identity = &identity;
    if (hello_answer(l->shard.link, &offer, m, &welcome, &agreed) != ERR_OK)
        return;
    if (is_stray) {
        link_close(l->shard.link, ERR_STALE, TEXT_OTHER_SHARD);
        return;
    }
    loop_timer_stop(p->loop, &l->hello_timer);
    l->shard.own_node = strcmp(m->identity->node, p->config->node) == 0;
    if (strcmp(m->identity->role, "gateway") == 0)
        gateways_up(&l->shard);
    else if (strcmp(m->identity->role, "controller") == 0)
        l->shard.kind = LINK_CONTROLLER;
    else
        peer_link_up(l, m->identity->member);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct process_link *l = ctx;
    if (frame->type == FRAME_FAIL)
        return; /* the peer's reason for closing the link */
    if (l->shard.kind == LINK_NEW && frame->type == FRAME_HELLO) {
        on_hello(l, frame);
    } else if (l->shard.kind == LINK_NEW) {
        link_refuse(link, ERR_PROTOCOL, "unexpected frame %s, expected HELLO", frame_name(frame->type));
    } else if (is_foreign(l)) {
        link_refuse(link, ERR_DENIED, TEXT_FOREIGN);
    } else if (frame->type == FRAME_PING) {
        const Mr__Ping *m = frame_read_ping(link, frame);
        Mr__Pong pong = MR__PONG__INIT;
        if (!m)
            return;
        pong.sent_at = m->sent_at;
        link_send(link, FRAME_PONG, &pong.base, NULL, 0);
    } else if (frame->type == FRAME_MEMBERS && l->shard.kind == LINK_CONTROLLER) {
        Mr__Members *m = frame_read_members(link, frame);
        if (m)
            peer_links_members(l->process, m);
    } else {
        uint32_t generation = l->process->shard.generation.number;
        shard_receive(&l->shard, frame);
        if (generation != l->process->shard.generation.number)
            close_other_generation(l->process);
    }
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct process_link *l = ctx;
    refusal_report_node(link, end);
    links_remove(l);
}

static const struct link_handlers accepted_handlers = {
    .frame = on_frame, .closed = on_closed, .refusing = frame_say_why};

static void on_accepted(void *ctx, struct listener *listener, struct link *link) {
    struct shard_process *p = ctx;
    struct process_link *l = links_add(p, link);
    l->local = listener == p->ipc;
    link_attach(link, &accepted_handlers, l);
}

static void on_refused(void *ctx, struct link *link, const struct link_end *end) {
    refusal_report(link, end);
}

static const struct listener_handlers listener_calls = {
    .accepted = on_accepted, .refused = on_refused, .failed = refusal_report_accept};

bool links_open(struct shard_process *p, struct err_detail *detail) {
    char url[CONFIG_HOST_BYTES_MAX + 64];
    struct listener_options options = {.handlers = &listener_calls, .ctx = p, .link = links_options(p)};
    options.link.shows_progress = true;
    const char *bracket = strchr(p->config->listen_cluster.host, ':') ? "[" : "";
    snprintf(url, sizeof url, "tcp://%s%s%s:%u", bracket, p->config->listen_cluster.host, *bracket ? "]" : "",
             p->config->listen_cluster.port + 1 + child_index(p->child));
    p->tcp = listener_open(p->loop, url, &options, detail);
    if (!p->tcp)
        return false;
    snprintf(url, sizeof url, "ipc://%s", child_own_path(p->child));
    options.ipc_mode = IPC_MODE;
    options.link.silent = USEC_NEVER;
    p->ipc = listener_open(p->loop, url, &options, detail);
    return p->ipc != NULL;
}

void links_close(struct shard_process *p) {
    if (p->tcp)
        listener_close(p->tcp);
    if (p->ipc)
        listener_close(p->ipc);
    LINKS_EACH(&p->shard, l)
    link_close(l->link, ERR_CLOSED, TEXT_NODE_STOPS);
}
