// SPDX-License-Identifier: Apache-2.0
#include "config/first_end.h"

#include <string.h>

#include "base/certificate.h"

static struct first_end end_of(const char *file, const char *chain, const struct key_texts *texts) {
    struct path_end end = certificate_path_end(chain ? chain : "", texts->authorities);
    return (struct first_end){end.until, end.is_in_authorities ? "ca.crt" : file};
}

struct first_end first_end_earlier(struct first_end a, struct first_end b) {
    return b.until && (!a.until || b.until < a.until) ? b : a;
}

struct first_ends first_ends_of(const char *set, const struct key_texts *texts) {
    const struct {
        const char *set, *file, *chain;
    } paths[] = {{"cluster", "cluster.crt", texts->of_cluster},
                 {"gateway", "gateway.crt", texts->of_gateway},
                 {"admin", "admin.crt", texts->of_admin}};
    struct first_ends ends = {{.file = ""},
                              end_of(FIRST_END_CLIENTS_FILE, texts->clients_certificate, texts)};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        const char *chain = strcmp(paths[i].set, set) == 0 ? texts->certificate : paths[i].chain;
        ends.own = first_end_earlier(ends.own, end_of(paths[i].file, chain, texts));
    }
    if (strcmp(ends.clients.file, FIRST_END_CLIENTS_FILE) != 0) { /* its authority in ca.crt ends first */
        ends.own = first_end_earlier(ends.own, ends.clients);
        ends.clients.until = 0;
    }
    return ends;
}
