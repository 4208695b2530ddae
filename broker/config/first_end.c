// SPDX-License-Identifier: Apache-2.0
#include "config/first_end.h"

#include <string.h>

#include "base/certificate.h"

struct first_end first_end_of(const char *set, const struct key_texts *texts) {
    const struct {
        const char *set, *file, *chain;
    } paths[] = {{"cluster", "cluster.crt", texts->of_cluster},
                 {"gateway", "gateway.crt", texts->of_gateway},
                 {"admin", "admin.crt", texts->of_admin},
                 {"", FIRST_END_CLIENTS_FILE, texts->clients_certificate}};
    struct first_end first = {.file = ""};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        const char *chain = strcmp(paths[i].set, set) == 0 ? texts->certificate : paths[i].chain;
        struct path_end end = certificate_path_end(chain ? chain : "", texts->authorities);
        if (end.until && (!first.until || end.until < first.until))
            first = (struct first_end){end.until, end.is_in_authorities ? "ca.crt" : paths[i].file};
    }
    return first;
}
