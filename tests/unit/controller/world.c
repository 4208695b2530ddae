// SPDX-License-Identifier: Apache-2.0
#include "world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/body.h"
#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "wire/loop_private.h"
#include "tests/disk/executor.h"

struct mail {
    int from, to;
    struct frame frame; /* the header is malloc'ed */
};

static bool linked(const struct world *w, int a, int b) {
    return a != b && w->hosts[a].up && w->hosts[b].up && !w->cut[a] && !w->cut[b];
}

/* ---- wire/link.h ---- */

static struct loop loop; /* shared by all; owns the memory of decoded headers */

enum err link_send_raw(struct link *link, uint16_t type, const void *header, size_t size,
                       struct body *const *bodies, size_t count) {
    struct world *w = link->from->world;
    if (size > FRAME_HEADER_BYTES_MAX)
        return ERR_TOO_LARGE;
    link->from->sent[type]++;
    if (link->to < 0)
        return ERR_OK;
    CHECK(w->last - w->first < MAILS_MAX);
    struct mail *m = &w->mails[w->last++ % MAILS_MAX];
    uint8_t *copy = xmalloc(size + 1);
    memcpy(copy, header, size);
    *m = (struct mail){link->from->index, link->to, {.type = type, .header = copy, .header_size = size}};
    struct encoder all = {0};
    for (size_t i = 0; i < count; i++)
        if (bodies[i])
            encode_raw(&all, bodies[i]->data, bodies[i]->size);
    m->frame.body = encoder_body(&all);
    return ERR_OK;
}

enum err link_send(struct link *link, uint16_t type, const ProtobufCMessage *header,
                   struct body *const *bodies, size_t count) {
    struct host *h = link->from;
    if (type == FRAME_RESPONSE) {
        const Mr__Response *m = (const Mr__Response *)header;
        CHECK(h->answers_count < ANSWERS_MAX);
        struct answer *a = &h->answers[h->answers_count++];
        *a = (struct answer){.number = m->request, .code = m->code};
        snprintf(a->text, sizeof a->text, "%s", m->text);
    } else if (type == FRAME_LEVEL) {
        h->sent_level = ((const Mr__Level *)header)->level;
    } else if (type == FRAME_MAP) {
        h->mailboxes_sent += ((const Mr__Map *)header)->n_mailboxes;
    }
    size_t size = protobuf_c_message_get_packed_size(header);
    uint8_t *packed = xmalloc(size + 1);
    protobuf_c_message_pack(header, packed);
    enum err err = link_send_raw(link, type, packed, size, bodies, count);
    free(packed);
    return err;
}

void link_refuse(struct link *link, enum err code, const char *format, ...) {
    CHECK(!"a frame is refused");
}
void link_close(struct link *link, enum err code, const char *text) {
    link->closed = true;
}
struct loop *link_loop(const struct link *link) {
    return &loop;
}
const struct identity *link_identity(const struct link *link) {
    return NULL;
}
static uint32_t level_of(const struct host *h) {
    return h->level ? h->level : RELEASE_LEVEL;
}
uint32_t link_level(const struct link *link) {
    uint32_t other = link->to < 0 ? RELEASE_LEVEL : level_of(&link->from->world->hosts[link->to]);
    return MIN(level_of(link->from), other);
}
const char *link_peer(const struct link *link) {
    return "";
}

/* ---- calls of the core to its host ---- */

static usec_t now(void *host) {
    return ((struct host *)host)->world->now;
}

static usec_t wall(void *host) {
    return now(host) + ((struct host *)host)->clock_ahead;
}

static void say(void *host, const struct log_entry *e) {
}

static void give_up(void *host, const char *why) {
    struct host *h = host;
    snprintf(h->failure, sizeof h->failure, "%s", why);
}

static void level(void *host, uint32_t level) {
}

static void dial(void *host, struct peer *p) {
}

static void dial_shard(void *host, struct shard_peer *s) {
}

static void processes(void *host, Mr__Heartbeat *m) {
}

static const struct controller_calls calls = {.now = now,
                                              .wall = wall,
                                              .say = say,
                                              .give_up = give_up,
                                              .level = level,
                                              .dial = dial,
                                              .dial_shard = dial_shard,
                                              .processes = processes};

/* ---- delivery ---- */

static void mail_clear(struct mail *m) {
    free((void *)(uintptr_t)m->frame.header);
    body_drop(m->frame.body);
}

static void settle(struct world *w) {
    for (bool any = true; any;) {
        any = false;
        for (int i = 0; i < w->count; i++) {
            struct host *h = &w->hosts[i];
            if (!h->up)
                continue;
            controller_turn(&h->core);
            if (h->ticket > h->core.logs.synced)
                rlogs_synced(&h->core.logs, h->ticket, w->now);
            replica_verify(h->core.replica);
            rlog_verify(h->core.log);
        }
        while (w->first < w->last) {
            struct mail m = w->mails[w->first++ % MAILS_MAX];
            if (linked(w, m.from, m.to) && (!w->lets_pass || w->lets_pass(w, m.from, m.to)))
                controller_receive(&w->hosts[m.to].links[m.from], &m.frame);
            arena_reset(&loop.arena);
            mail_clear(&m);
            any = true;
        }
    }
}

static void hear_shard(struct host *h, struct shard_peer *s) {
    if (h->world->shard_answers) {
        if (s->pings.answered == s->pings.sent_at || !h->world->shard_answers(h, s->member))
            return;
        on_pong(&s->link, NEW(pong, .sent_at = s->pings.sent_at), NULL);
    }
    shards_heard(&h->core, s);
}

static void clock_host(struct host *h) {
    SHARDS_EACH(&h->core, s)
    if (s->link.link)
        hear_shard(h, s);
    if (h->world->now >= h->beat_at) {
        controller_beat(&h->core);
        h->beat_at = USEC_NEVER;
    }
    if (h->world->now >= h->tick_at) {
        controller_on_timer(&h->core);
        h->tick_at = USEC_NEVER;
    }
    h->beat_at = MIN(h->beat_at, loop_grid(h->world->now, controller_beat_interval(&h->core)));
    h->tick_at = MIN(h->tick_at, controller_deadline(&h->core));
}

void world_run(struct world *w, usec_t how_long) {
    settle(w);
    for (usec_t until = w->now + how_long; w->now < until;) {
        w->now += WORLD_STEP_US;
        for (int i = 0; i < w->count; i++)
            if (w->hosts[i].up)
                clock_host(&w->hosts[i]);
        settle(w);
    }
}

/* ---- life ---- */

static void execute(void *executor, struct journal_job *job) {
    (void)executor;
    journal_run(job);
}

static void completed(void *ctx, uint64_t ticket) {
    struct host *h = ctx;
    h->ticket = ticket;
}

static void configure(struct world *w, struct host *h) {
    h->config = (struct config){.cluster = "test",
                                .shards = 1,
                                .initial = h->initial,
                                .initial_count = (size_t)w->count,
                                .heartbeat = 100 * USEC_MS,
                                .timeout = 500 * USEC_MS,
                                .avoid_sick_nodes = true,
                                .replace_after = 2 * USEC_S,
                                .rebuild_grace = 2 * USEC_S};
    snprintf(h->config.node, sizeof h->config.node, "n%d", h->index + 1);
    snprintf(h->config.advertise_cluster.text, sizeof h->config.advertise_cluster.text, "n%d:7410",
             h->index + 1);
    for (int i = 0; i < w->count; i++) {
        snprintf(h->initial[i].name, sizeof h->initial[i].name, "n%d", i + 1);
        snprintf(h->initial[i].address.text, sizeof h->initial[i].address.text, "n%d:7410", i + 1);
    }
}

struct world *world_new(int count) {
    struct world *w = xcalloc(1, sizeof *w);
    w->now = USEC_S;
    w->count = count;
    w->mails = xcalloc(MAILS_MAX, sizeof *w->mails);
    for (int i = 0; i < count; i++) {
        struct host *h = &w->hosts[i];
        h->world = w;
        h->index = i;
        h->disk = mem_disk_new();
        configure(w, h);
    }
    return w;
}

void world_link(struct world *w, int host, int other, member_t member) {
    struct host *h = &w->hosts[host];
    Mr__Identity who = MR__IDENTITY__INIT;
    who.node = w->hosts[other].config.node;
    who.member = member;
    who.instance = 1;
    h->wires[other] = (struct link){.from = h, .to = other};
    h->links[other] = (struct controller_link){.link = &h->wires[other]};
    controller_link_add(&h->core, &h->links[other]);
    controllers_up(&h->links[other], &who);
}

void world_start(struct world *w, int host) {
    struct host *h = &w->hosts[host];
    struct journal_recovered recovered;
    struct err_detail detail;
    h->ticket = 0;
    CHECK(journal_open(&(struct journal_options){.disk = mem_disk_disk(h->disk),
                                                 .folder = "j",
                                                 .segment_bytes = MIB,
                                                 .batch_type = UINT8_MAX,
                                                 .random = 100 + (uint64_t)host,
                                                 .completed = completed,
                                                 .ctx = h,
                                                 .execute = execute},
                       &h->journal, &recovered, &detail) == ERR_OK);
    h->core = (struct controller){.calls = &calls,
                                  .host = h,
                                  .config = &h->config,
                                  .level = level_of(h),
                                  .instance = 1,
                                  .checkpoint_entries = 1000,
                                  .rng = {7 + (uint64_t)host},
                                  .control_seed = 70 + (uint64_t)host};
    h->sink = (struct link){.from = h, .to = -1};
    h->gateway = (struct controller_link){.link = &h->sink, .kind = LINK_GATEWAY};
    controller_open(&h->core, h->journal, recovered.identity, recovered.start);
    controller_link_add(&h->core, &h->gateway);
    h->up = true;
    h->beat_at = h->tick_at = w->now;
    for (int i = 0; i < w->count; i++) {
        if (!linked(w, host, i))
            continue;
        world_link(w, host, i, w->hosts[i].core.self);
        world_link(w, i, host, h->core.self);
    }
    settle(w);
}

void world_shard(struct world *w, int host, member_t member) {
    const struct host *h = &w->hosts[host];
    uint32_t level = h->shard_level ? h->shard_level : level_of(h);
    for (int i = 0; i < w->count; i++) {
        struct controller *c = &w->hosts[i].core;
        if (!w->hosts[i].up)
            continue;
        const struct metadata_node *n = metadata_node_named(c->metadata, h->config.node);
        if (i == host)
            shards_own_up(c, 0, "ipc://shard");
        struct shard_peer *s = shards_find(c, i == host || !n ? 0 : n->id, 0, i == host);
        if (s)
            shards_up(s, &w->hosts[i].sink, member, level);
    }
    settle(w);
}

static void close_host(struct host *h) {
    h->up = false;
    journal_abandon(h->journal);
    controller_free(&h->core);
}

void world_kill(struct world *w, int host) {
    settle(w);
    close_host(&w->hosts[host]);
    for (int i = 0; i < w->count; i++) {
        struct controller *c = &w->hosts[i].core;
        struct peer *p = w->hosts[i].up ? controllers_named(c, w->hosts[host].config.node) : NULL;
        if (!p || !p->link)
            continue;
        controller_link_remove(p->link);
        controllers_refused(p, p->address);
        const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
        struct shard_peer *s = n ? shards_find(c, n->id, 0, false) : NULL;
        if (s) {
            shards_down(s);
            shards_refused(s);
        }
    }
    settle(w);
}

void world_confirm(struct controller_link *l) {
    on_applied(l, NEW(applied, .confirm = l->exchanges_sent), NULL);
}

void world_form(struct world *w) {
    for (int i = 0; i < w->count; i++)
        world_start(w, i);
    for (int i = 0; i < w->count; i++)
        world_shard(w, i, 1001 + (member_t)i);
    for (int tries = 0; tries < 200 && !world_formed(&w->hosts[w->count - 1]); tries++)
        world_run(w, 10 * USEC_MS);
    for (int i = 0; i < w->count; i++)
        world_shard(w, i, 1001 + (member_t)i);
    world_run(w, USEC_S + 50 * USEC_MS); /* ends between two renewals of the leases */
    for (struct host *h = w->hosts; h < w->hosts + w->count; h++) { /* they have their first table */
        world_confirm(&h->gateway);
        SHARDS_EACH(&h->core, s) {
            world_confirm(&s->link);
        }
    }
    world_run(w, 0);
}

void world_free(struct world *w) {
    for (int i = 0; i < w->count; i++)
        if (w->hosts[i].up)
            close_host(&w->hosts[i]);
    while (w->first < w->last)
        mail_clear(&w->mails[w->first++ % MAILS_MAX]);
    for (int i = 0; i < w->count; i++)
        mem_disk_free(w->hosts[i].disk);
    free(w->mails);
    free(w);
}

struct host *world_leader(struct world *w) {
    for (int i = 0; i < w->count; i++)
        if (w->hosts[i].up && w->hosts[i].core.leads)
            return &w->hosts[i];
    return NULL;
}

bool world_formed(const struct host *h) {
    return h->up && metadata_cluster_id(h->core.metadata) != 0;
}

void world_request(struct host *h, uint64_t number, const struct command *command, usec_t deadline) {
    struct encoder e = {0};
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    requests_change(&h->core, &(struct request_terms){FROM_GATEWAY, h->gateway.id, number, deadline}, body);
    body_drop(body);
    settle(h->world);
}
