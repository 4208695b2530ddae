// SPDX-License-Identifier: Apache-2.0
#include "client/lib/proxy/proxy.h"

#include <string.h>

#include "client/lib/admin/admin.h"
#include "client/lib/consume/consume.h"
#include "client/lib/publish/publish.h"
#include "client/lib/session/session.h"
#include "model/exchange_news.h"
#include "model/password_turns.h"
#include "wire/settings_message.h"

#define DEADLINE_STEP_USEC (250 * USEC_MS) /* only patient messages with equal deadlines share a batch */

_Static_assert((int)PROXY_CONSUMER_AUTOMATIC == (int)SUBSCRIBE_AUTOMATIC, "the flag is passed on");

int proxy_publish(mr_client *client, struct proxy_account *account, const char *exchange, const char *name,
                  const mr_publication *message, int64_t deadline, mr_published published, void *ctx,
                  bool *stalled, mr_error *error) {
    struct outgoing o;
    int code = outgoing_read(client, message, MR_TIMEOUT_DEFAULT, PUBLISH_LONG_KEY, &o, error);
    *stalled = false;
    if (code == MR_OK) {
        o.entry.published = published;
        o.entry.ctx = ctx;
        o.entry.account = account;
        o.entry.drops_unroutable = account && account->drops_unroutable;
        o.entry.is_unconfirmed = account && account->is_unconfirmed;
        o.entry.deadline =
            deadline == USEC_NEVER ? deadline : (deadline / DEADLINE_STEP_USEC + 1) * DEADLINE_STEP_USEC;
        client_lock(client);
        code = router_publish_patient(client, exchange, name, &o, stalled, error);
        client_unlock(client);
    }
    encoder_free(&o.deaths);
    return code;
}

void proxy_route_annotations(void) {
    router_reads_annotations = true;
}

void proxy_keep_to_site(void) {
    sites_keep_to_own = true;
}

void proxy_set_node(const char *node) {
    session_node = node;
}

void proxy_set_token(uint64_t token) {
    session_token = token;
}

int proxy_peek(mr_client *client, const char *mailbox, const char *subscription, struct proxy_place from,
               uint32_t count, uint32_t payload_bytes, int64_t timeout_ms, const mr_peeked_list **list,
               mr_error *error) {
    return peek_from(client, mailbox, subscription, !subscription, from, count, payload_bytes, NULL,
                     timeout_ms, list, error);
}

int proxy_peek_one(mr_client *client, const char *mailbox, const char *subscription, struct proxy_place at,
                   uint64_t body_from, int64_t timeout_ms, const mr_peeked_list **list, mr_error *error) {
    return peek_one(client, mailbox, subscription, at, body_from, timeout_ms, list, error);
}

void proxy_stay_home(mr_client *client) {
    client_lock(client);
    session_stay_home(client);
    client_unlock(client);
}

void proxy_password_proved(mr_client *client) {
    client_lock(client);
    uint64_t turn = session_login_status(client).password_turn;
    client_unlock(client);
    password_turn_proved(turn);
}

void proxy_await_verdict(mr_client *client, int64_t ms) {
    client_lock(client);
    session_extend_first_login(client, ms * USEC_MS);
    client_unlock(client);
}

int proxy_await_user(mr_client *client, int64_t timeout_ms, mr_error *error) {
    usec_t deadline = clock_now() + timeout_ms * USEC_MS;
    bool told;
    client_lock(client);
    do
        told = session_login_status(client).user != NULL;
    while (!told && steady_wait(&client->changed, &client->lock, deadline));
    client_unlock(client);
    return told ? MR_OK
                : error_set(error, MR_ETIMEOUT, "the gateway has not named the user's rights in time");
}

const struct user *proxy_user_lock(mr_client *client, bool *logs_in) {
    client_lock(client);
    struct login_status login = session_login_status(client);
    *logs_in = login.name[0];
    return login.user;
}

bool proxy_user_is_stored(const mr_client *client) {
    return session_login_status(client).user_is_stored;
}

bool proxy_user_is_of_node(const mr_client *client) {
    return session_login_status(client).user_is_of_node;
}

bool proxy_is_expelled(mr_client *client) {
    client_lock(client);
    bool expelled = session_login_status(client).expelled;
    client_unlock(client);
    return expelled;
}

bool proxy_is_doubted(mr_client *client) {
    client_lock(client);
    bool doubted = session_login_status(client).doubted;
    client_unlock(client);
    return doubted;
}

bool proxy_probe_gateway(mr_client *client) {
    client_lock(client);
    bool succeeded = session_probe_gateway(client);
    client_unlock(client);
    return succeeded;
}

void proxy_user_unlock(mr_client *client) {
    client_unlock(client);
}

int proxy_stats_watch(mr_client *client, const struct proxy_stats_query *query, int64_t timeout_ms,
                      struct proxy_stats *out) {
    *out = (struct proxy_stats){0};
    int code = stats_watch(client, query->only_changes, query->also, query->also_count, timeout_ms,
                           &out->stats, query->error);
    if (code != MR_OK)
        return code;
    const Mr__Response *response = info_response(out->stats);
    out->only_changes = response->only_changes;
    out->deleted = response->deleted;
    out->deleted_count = response->n_deleted;
    return MR_OK;
}

int proxy_vhosts_known(mr_client *client, const char *name, int64_t timeout_ms, const mr_vhost_list **list,
                       mr_error *error) {
    return vhosts_get_known(client, name, timeout_ms, list, error);
}

void proxy_watch_vhosts(void (*ended)(void *ctx, mr_client *client, const char *prefix), void *ctx) {
    vhosts_set_watcher(ended, ctx);
}

void proxy_prefer_gateway(mr_client *client, unsigned number) {
    client_lock(client);
    session_prefer_gateway(client, number);
    client_unlock(client);
}

struct loop *proxy_borrow_loop(mr_client *client) {
    static _Thread_local bool holds_cancellation;
    int fd;
    if (!holds_cancellation) /* nobody cancels the host's thread, so its locks need not switch that off and on
                              */
        cancel_hold();
    holds_cancellation = true;
    return mr_client_borrow_loop(client, &fd, NULL) == MR_OK ? client->loop : NULL;
}

void proxy_watch(mr_consumer *consumer, void (*readable)(void *ctx), void *ctx) {
    client_lock(consumer_client(consumer));
    consumer_set_readable(consumer, readable, ctx);
    client_unlock(consumer_client(consumer));
}

int proxy_settle(mr_message *m, int kind, int64_t delay_ms, struct body *annotations, mr_settled settled,
                 void *ctx, mr_error *error) {
    return settle_strictly(m, kind, delay_ms * USEC_MS, annotations, settled, ctx, error);
}

struct proxy_memory proxy_memory_of(mr_consumer *consumer) {
    client_lock(consumer_client(consumer));
    struct proxy_memory bytes = {.waiting = runs_queued_bytes(consumer), .taken = runs_taken_bytes(consumer)};
    client_unlock(consumer_client(consumer));
    return bytes;
}

size_t proxy_payload_bytes(const struct body *payload) {
    return delivered_share(payload->owner);
}

void proxy_limit_supply(mr_consumer *consumer, struct proxy_supply supply) {
    client_lock(consumer_client(consumer));
    consumer_limit_supply(consumer, supply.withheld, supply.buffer_bytes, supply.message_bytes);
    client_unlock(consumer_client(consumer));
}

void proxy_ack_lazily(mr_consumer *consumer) {
    client_lock(consumer_client(consumer));
    consumer_ack_lazily(consumer);
    client_unlock(consumer_client(consumer));
}

void proxy_note_lost(mr_message *m, bool orderly) {
    delivered_note_lost(m, orderly);
}

int proxy_next(mr_consumer *consumer, struct proxy_account *account, mr_message **message, mr_error *error) {
    static _Atomic uint64_t workers;
    if (!account->worker)
        account->worker = ++workers;
    consumer_set_worker(consumer, account->worker);
    return mr_consumer_next(consumer, 0, message, error);
}

bool proxy_has_returned(mr_consumer *consumer) {
    client_lock(consumer_client(consumer));
    bool paused = consumer_has_returned(consumer);
    client_unlock(consumer_client(consumer));
    return paused;
}

bool proxy_consumes_stream(mr_consumer *consumer) {
    client_lock(consumer_client(consumer));
    bool stream = consumer_is_of_stream(consumer);
    client_unlock(consumer_client(consumer));
    return stream;
}

uint32_t proxy_returns(const mr_message *message) {
    return delivered_returns(message);
}

struct body *proxy_payload(const mr_message *message) {
    return delivered_payload(message);
}

bool proxy_would_wait(mr_client *client, const char *exchange, const char *name) {
    client_lock(client);
    bool waits = !session_is_open(client) || router_would_wait(client, exchange, name);
    client_unlock(client);
    return waits;
}

size_t proxy_trace(mr_client *client, const char *exchange, const char *key, const mr_publication *message,
                   struct encoder *targets) {
    struct route_header headers[MR_HEADERS_MAX];
    struct route_message m = {key, message->more_keys, message->more_keys_count, headers,
                              message->headers_count};
    struct routes routes = {0};
    for (size_t i = 0; i < message->headers_count; i++) {
        const mr_header *h = &message->headers[i];
        headers[i] = (struct route_header){h->name, strlen(h->name), h->value, h->value_size};
    }
    client_lock(client);
    size_t count = route_targets(router_exchanges(client), exchange, &m, &routes) ? routes.count : 0;
    for (size_t i = 0; i < count; i++)
        if (routes.items[i].mailbox[0] != EXCHANGE_HIDDEN_MARK)
            encode_raw(targets, routes.items[i].mailbox, strlen(routes.items[i].mailbox) + 1);
    client_unlock(client);
    routes_free(&routes);
    return count;
}

bool proxy_recall_declaration(mr_client *client, const char *exchange, uint64_t digest, uint64_t *version) {
    struct declaration_key key = {.digest = digest};
    client_lock(client);
    bool is_known = router_recall(client, exchange, &key);
    client_unlock(client);
    *version = key.version;
    return is_known;
}

void proxy_remember_declaration(mr_client *client, const char *exchange, uint64_t digest, uint64_t version) {
    client_lock(client);
    router_remember(client, exchange, (struct declaration_key){digest, version});
    client_unlock(client);
}

bool proxy_is_internal(mr_client *client, const char *exchange) {
    client_lock(client);
    const struct exchange *e = exchanges_find(router_exchanges(client), exchange);
    bool internal = e && e->internal;
    client_unlock(client);
    return internal;
}

bool proxy_is_at_limit(mr_client *client, const char *prefix) {
    client_lock(client);
    bool at_limit = at_limit_in(client, prefix);
    client_unlock(client);
    return at_limit;
}

bool proxy_is_stalled(mr_client *client) {
    client_lock(client);
    bool stalled = !session_is_open(client) || publisher_is_stalled(client);
    client_unlock(client);
    return stalled;
}

int proxy_note_ignored(mr_client *client, const char *mailbox, const struct mailbox_settings *declared,
                       int64_t timeout_ms) {
    const struct mailbox_settings s = settings_to_send(declared);
    Mr__Settings wire;
    Mr__MailboxCreate what = MR__MAILBOX_CREATE__INIT;
    mr_error error;
    settings_fill_message(&s, &wire);
    what.name = (char *)mailbox;
    what.settings = &wire;
    return call_run(client, MR__REQUEST__WHAT_MAILBOX_IGNORED, &what, timeout_ms, NULL, &error);
}

void proxy_note_progress(mr_consumer *consumer, const mr_message *settled) {
    client_lock(consumer_client(consumer));
    leases_note_progress(consumer, settled, clock_now());
    client_unlock(consumer_client(consumer));
}

void proxy_extend(mr_consumer *consumer) {
    client_lock(consumer_client(consumer));
    leases_extend(consumer, clock_now());
    client_unlock(consumer_client(consumer));
}
