// SPDX-License-Identifier: Apache-2.0
#include "peering/security.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/counters.h"
#include "base/log.h"
#include "wire/local.h"

enum { DAY_S = 86400 };

/* --- keys ------------------------------------------------------------------- */

static struct tls_keys *load_own(const struct config *c, const char *set, const struct key_texts *texts,
                                 struct err_detail *detail) {
    struct tls_texts pem = {texts->authorities, texts->certificate, texts->key};
    struct err_detail why;
    struct tls_keys *keys = tls_keys_new(&pem, &why);
    if (!keys) {
        err_set(detail, ERR_INVALID, "%s.crt, %s.key: %.200s", set, set, why.text);
        return NULL;
    }
    const struct identity *who = &tls_keys_certificate(keys)->identity;
    if (strcmp(who->cluster, c->cluster) == 0 && strcmp(who->node, c->node) == 0 &&
        strcmp(who->role, set) == 0)
        return keys;
    if (!who->node[0])
        err_set(detail, ERR_INVALID,
                "%s.crt names no node: 'mailroom certificate create' makes the certificates of a cluster",
                set);
    else
        err_set(detail, ERR_INVALID,
                "%s.crt is for node %.40s (%s) of cluster %.40s, expected node %.40s (%s) of cluster %.40s",
                set, who->node, who->role, who->cluster, c->node, set, c->cluster);
    tls_keys_drop(keys);
    return NULL;
}

/* The certificate for clients may come from a public authority, and then names no node. Only clients
 * that know the server by its host name accept it. Others, such as the node's admin process, get the
 * node's own certificate. */
static struct tls_keys *load_clients(struct tls_keys *own, const struct key_texts *texts, bool allows_1_2,
                                     struct err_detail *detail) {
    struct tls_texts pem = {texts->authorities, texts->clients_certificate, texts->clients_key, allows_1_2};
    struct err_detail why;
    if (!texts->clients_key[0])
        return tls_keys_keep(own);
    struct tls_keys *keys = tls_keys_new(&pem, &why);
    if (keys)
        tls_keys_unnamed(keys, tls_keys_keep(own));
    else
        err_set(detail, ERR_INVALID, "tls.clients: %.200s", why.text);
    return keys;
}

struct tls_keys *security_amqp_keys(const struct config *config, const struct key_texts *texts,
                                    struct err_detail *detail) {
    struct tls_texts pem = {texts->authorities, texts->certificate, texts->key, config->tls_allow_1_2};
    if (config->tls_always && texts->clients_key[0]) {
        pem.certificate = texts->clients_certificate;
        pem.key = texts->clients_key;
    }
    struct tls_keys *own = tls_keys_new(&pem, detail);
    struct tls_keys *keys = own ? load_clients(own, texts, config->tls_allow_1_2, detail) : NULL;
    tls_keys_drop(own);
    return keys;
}

enum err security_load(struct security *s, const struct config *config, const char *set,
                       const struct key_texts *texts, struct err_detail *detail) {
    struct tls_keys *own = texts ? load_own(config, set, texts, detail) : NULL;
    struct tls_keys *clients = own ? load_clients(own, texts, false, detail) : NULL;
    if (texts && !clients) {
        tls_keys_drop(own);
        return ERR_INVALID;
    }
    security_close(s);
    s->peers = (struct tls_expect){.cluster = config->cluster, .role = "cluster"};
    s->nodes.keys = own;
    s->nodes.peers = &s->peers;
    s->nodes.dials_plain = config->tls_mode == TLS_ALLOW;
    s->nodes.accepts_plain = s->clients.accepts_plain = config->tls_mode != TLS_REQUIRE;
    s->clients.keys = clients;
    s->clients.for_all = true;
    s->ends = own ? first_ends_of(set, texts) : (struct first_ends){.own.file = ""};
    s->end = first_end_earlier(s->ends.own, s->ends.clients);
    s->warn_at = 0;
    return ERR_OK;
}

void security_renew(struct security *s, const struct config *config, const char *set,
                    const struct key_texts *texts) {
    struct err_detail why;
    if (security_load(s, config, set, texts, &why) != ERR_OK)
        log_error("new certificates refused, the old ones stay in use: %s", why.text);
}

enum err security_check(const struct config *config, const char *set, const struct key_texts *texts,
                        struct err_detail *detail) {
    struct security s = {0};
    struct err_detail why;
    enum err e = security_load(&s, config, set, texts, detail);
    if (e)
        return e;
    e = tls_keys_check(s.nodes.keys, &why);
    if (e)
        err_set(detail, e, "%s.crt cannot be used: %.200s", set, why.text);
    security_close(&s);
    return e;
}

enum err security_check_clients(const struct key_texts *texts, struct err_detail *detail) {
    char date[CERTIFICATE_DATE_BYTES];
    struct certificate clients;
    gnutls_x509_crt_t crt = certificate_of_text(texts->clients_certificate);
    if (!crt)
        return ERR_OK;
    certificate_read(crt, &clients);
    gnutls_x509_crt_deinit(crt);
    if (clients.until > time(NULL))
        return ERR_OK;
    return err_set(detail, ERR_UNTRUSTED, "tls.clients: the certificate expired on %s",
                   certificate_date(clients.until, date));
}

void security_close(struct security *s) {
    tls_keys_drop(s->nodes.keys);
    tls_keys_drop(s->clients.keys);
    s->nodes.keys = s->clients.keys = NULL;
}

const struct link_security *security_of_nodes(const struct security *s) {
    return s->nodes.keys ? &s->nodes : NULL;
}

const struct link_security *security_of_clients(const struct security *s) {
    return s->clients.keys ? &s->clients : NULL;
}

/* --- expiry ------------------------------------------------------------------- */

bool security_ends_soon(struct first_end end) {
    return end.until && end.until - time(NULL) <= SECURITY_WARN_DAYS * DAY_S;
}

static const char *tense_of(struct first_end end) {
    return end.until > time(NULL) ? "expires" : "expired";
}

void security_remind(struct security *s) {
    if (!s->nodes.keys)
        return;
    int64_t now = time(NULL), until = s->end.until;
    struct first_end own = s->ends.own, clients = s->ends.clients;
    char date[CERTIFICATE_DATE_BYTES];
    counters_set(COUNTER_certificate_expires_seconds, until > now ? (uint64_t)(until - now) : 1);
    if (now < s->warn_at || !security_ends_soon(s->end))
        return;
    s->warn_at = now + DAY_S;
    if (security_ends_soon(clients))
        log_warn("the certificate of tls.clients %s on %s: replace its files", tense_of(clients),
                 certificate_date(clients.until, date));
    if (security_ends_soon(own))
        log_warn("a certificate in %s %s on %s, and no new connection is possible from then on: renew it "
                 "('mailroom certificate renew')",
                 own.file, tense_of(own), certificate_date(own.until, date));
}

/* --- what a certificate allows ------------------------------------------------ */

static bool allows(const struct identity *certificate, const Mr__Identity *who) {
    if (!who || strcmp(certificate->cluster, who->cluster) != 0 || strcmp(certificate->node, who->node) != 0)
        return false;
    if (strcmp(certificate->role, "cluster") == 0)
        return strcmp(who->role, "controller") == 0 || strcmp(who->role, "shard") == 0;
    return strcmp(certificate->role, "gateway") == 0 && strcmp(who->role, "gateway") == 0;
}

bool security_vouches(struct link *link, const Mr__Identity *who) {
    const struct identity *certificate = link_identity(link);
    const char *given = link_role(link), *claimed = who ? who->role : "";
    if (given && (!given[0] || strcmp(given, claimed) != 0)) {
        link_refuse(link, ERR_DENIED, "the process claims the role '%.20s', but the supervisor gave it %s",
                    claimed, given[0] ? given : "none");
        return false;
    }
    if (!certificate || allows(certificate, who))
        return true;
    link_refuse(
        link, ERR_UNTRUSTED,
        "the certificate of node %.40s (%s) of cluster %.40s is not valid for the %.20s of node %.40s",
        certificate->node, certificate->role, certificate->cluster, claimed, who ? who->node : "");
    return false;
}
