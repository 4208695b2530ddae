// SPDX-License-Identifier: Apache-2.0
/* A program of a later release: each struct has one more field, and each word of flags one more flag. */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>

enum { WAIT_MS = 60000, LATER_FLAG = 1 << 30 };

static mr_error error;

static void expect(int code, int expected, const char *call) {
    if (code == expected)
        return;
    fprintf(stderr, "%s: %s, expected %s: %s\n", call, mr_error_name(code), mr_error_name(expected),
            error.text);
    exit(1);
}

#define EXPECT(expected, call) expect(call, expected, #call)

/* `known` is the struct that this library knows. The call is refused only while the later field is set. */
#define LATER(type, name, ...)                                                                               \
    struct {                                                                                                 \
        type known;                                                                                          \
        uint64_t later;                                                                                      \
    } name = {{.struct_size = sizeof name, __VA_ARGS__}, 0}
#define TRY(name, expected, call)                                                                            \
    (name.later = 1ULL << 56, EXPECT(MR_EVERSION, call), name.later = 0, EXPECT(expected, call))

static void administer(mr_client *c) {
    mr_temporary *temporary;
    LATER(mr_settings, s);
    mr_settings_default(&s.known, sizeof s);
    TRY(s, MR_OK, mr_mailbox_create(c, "later", &s.known, WAIT_MS, &error));
    TRY(s, MR_OK, mr_mailbox_update(c, "later", MR_UPDATE_TTL, &s.known, WAIT_MS, &error));
    TRY(s, MR_OK, mr_temporary_open(c, NULL, &s.known, WAIT_MS, &temporary, &error));
    EXPECT(MR_EVERSION, mr_mailbox_update(c, "later", MR_UPDATE_TTL | LATER_FLAG, &s.known, WAIT_MS, &error));
    s.known.dead_letter_on = LATER_FLAG;
    EXPECT(MR_EINVALID, mr_mailbox_create(c, "other", &s.known, WAIT_MS, &error));

    LATER(mr_exchange_options, x, .name = "x");
    TRY(x, MR_OK, mr_exchange_declare(c, &x.known, WAIT_MS, &error));
    LATER(mr_binding_options, b, .exchange = "x", .target = "later", .key = "old");
    TRY(b, MR_OK, mr_binding_add(c, &b.known, WAIT_MS, &error));
    TRY(b, MR_OK, mr_binding_remove(c, &b.known, WAIT_MS, &error));
    EXPECT(MR_OK, mr_exchange_bind(c, "x", "key", "later", WAIT_MS, &error));

    mr_user_rule rule = {.rights = MR_RIGHT_PUBLISH | LATER_FLAG, .pattern = "*"};
    LATER(mr_user, u, .name = "anonymous", .rules = &rule, .rules_count = 1);
    TRY(u, MR_EINVALID, mr_user_create(c, &u.known, WAIT_MS, &error));
    TRY(u, MR_EINVALID, mr_user_update(c, &u.known, WAIT_MS, &error));
}

static void publish(mr_client *c) {
    mr_message *reply;
    LATER(mr_publication, p);
    TRY(p, MR_OK, mr_publish(c, "later", &p.known, WAIT_MS, NULL, &error));
    TRY(p, MR_OK, mr_exchange_publish(c, "x", "key", &p.known, WAIT_MS, &error));
    TRY(p, MR_ENOTFOUND, mr_request(c, NULL, "missing", &p.known, WAIT_MS, &reply, &error));
    EXPECT(MR_EVERSION, mr_publish_async(c, "later", &p.known, WAIT_MS, LATER_FLAG, NULL, NULL, &error));
    EXPECT(MR_EVERSION,
           mr_exchange_publish_async(c, "x", "key", &p.known, WAIT_MS, LATER_FLAG, NULL, NULL, &error));
    p.known.struct_size = SIZE_MAX;
    EXPECT(MR_EINVALID, mr_publish(c, "later", &p.known, WAIT_MS, NULL, &error));
}

int main(void) {
    mr_client *c, *refused;
    mr_consumer *consumer;
    LATER(mr_client_options, o);
    TRY(o, MR_OK, mr_client_open(&o.known, &c, &error));
    o.known.flags = 1ULL << 40;
    EXPECT(MR_EVERSION, mr_client_open(&o.known, &refused, &error));
    administer(c);
    publish(c);
    LATER(mr_consumer_options, k, .credit = MR_CREDIT_NONE);
    TRY(k, MR_OK, mr_consumer_open(c, "later", &k.known, WAIT_MS, &consumer, &error));
    k.known.flags = LATER_FLAG;
    EXPECT(MR_EVERSION, mr_consumer_open(c, "later", &k.known, WAIT_MS, &consumer, &error));
    return mr_client_close(c, WAIT_MS, NULL);
}
