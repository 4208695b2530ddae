// SPDX-License-Identifier: Apache-2.0
/* The roles that a certificate allows, and the keys that a process accepts. */
#include "peering/security.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "pair.h"
#include "tunnel.h"

static const struct config config = {.node = "n1", .cluster = "demo"};

struct claim {
    const char *certificate, *cluster, *node, *role;
    bool fine;
};

static const struct claim claims[] = {
    {"cluster", "demo", "n2", "controller", true},  {"cluster", "demo", "n2", "shard", true},
    {"gateway", "demo", "n2", "gateway", true},     {"cluster", "demo", "n2", "gateway", false},
    {"gateway", "demo", "n2", "controller", false}, {"gateway", "demo", "n2", "shard", false},
    {"cluster", "demo", "n3", "controller", false}, {"cluster", "shop", "n2", "controller", false},
    {"admin", "demo", "n2", "shard", false},        {"cluster", "demo", "n2", "", false},
};

Test(security, a_certificate_allows_one_node_and_its_roles) {
    static const struct tls_expect peers = {.cluster = "demo", .role = "cluster"};
    for (size_t i = 0; i < sizeof claims / sizeof claims[0]; i++) {
        const struct claim *claim = &claims[i];
        struct link_security server = {.keys = tunnel_keys("n1", "cluster")};
        struct link_security client = {.keys = tunnel_keys("n2", claim->certificate), .peers = &peers};
        struct pair *p = pair_new("tcp", &(struct link_options){.security = &client},
                                  &(struct link_options){.security = &server});
        Mr__Identity who = MR__IDENTITY__INIT;
        who.cluster = (char *)(uintptr_t)claim->cluster;
        who.node = (char *)(uintptr_t)claim->node;
        who.role = (char *)(uintptr_t)claim->role;
        cr_assert_eq(security_vouches(p->server.link, &who), claim->fine, "%zu", i);
        if (!claim->fine) {
            UNTIL(p->loop, p->server.closed);
            cr_assert_eq(p->server.code, ERR_UNTRUSTED, "%s", p->server.text);
        }
        pair_free(p);
        tls_keys_drop(client.keys);
        tls_keys_drop(server.keys);
    }
}

static enum err check(const char *node, const char *role, int64_t until, struct err_detail *why) {
    struct certificate_pair own;
    struct certificate_subject subject = {.from = 1, .until = until};
    strcpy(subject.identity.cluster, "demo");
    strcpy(subject.identity.node, node);
    strcpy(subject.identity.role, role);
    cr_assert_eq(certificate_sign(tunnel_authority(), &subject, &own, NULL), ERR_OK);
    struct key_texts texts = {tunnel_authority()->certificate, own.certificate, own.key, "", ""};
    enum err e = security_check(&config, "cluster", &texts, why);
    certificate_pair_free(&own);
    return e;
}

Test(security, keys_of_other_nodes_and_expired_keys_are_refused) {
    struct err_detail why;
    int64_t now = time(NULL);
    cr_assert_eq(check("n1", "cluster", now + 1000, &why), ERR_OK);
    cr_assert_eq(check("n2", "cluster", now + 1000, &why), ERR_INVALID);
    cr_assert(strstr(why.text, "is for node n2 (cluster) of cluster demo, expected node n1 (cluster)"), "%s",
              why.text);
    cr_assert_eq(check("n1", "gateway", now + 1000, &why), ERR_INVALID);
    cr_assert_eq(check("n1", "cluster", now - 1000, &why), ERR_UNTRUSTED);
    cr_assert(strstr(why.text, "cluster.crt cannot be used: it expired on 20"), "%s", why.text);
}
