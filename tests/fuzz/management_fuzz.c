// SPDX-License-Identifier: Apache-2.0
/* Addresses of AMQP 1.0, and requests to /management: "METHOD PATH BODY". No address leaves its virtual host.
 */
#include <string.h>

#include "amqp/v10/topology.h"
#include "fuzz.h"

static amqp_bytes_t word(amqp_bytes_t *rest) {
    char *at = rest->bytes, *space = memchr(at, ' ', rest->len);
    size_t size = space ? (size_t)(space - at) : rest->len, taken = size + (space != NULL);
    *rest = (amqp_bytes_t){rest->len - taken, at + taken};
    return (amqp_bytes_t){size, at};
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    amqp_bytes_t body = {size, (void *)data}, method = word(&body), path = word(&body);
    struct topology_request r;
    struct terminus t;
    for (int i = 0; i < 2; i++) {
        const char *prefix = i ? "vh.x." : "";
        if (terminus_parse(prefix, path.bytes, path.len, &t) && t.kind != TERMINUS_MANAGEMENT)
            EXPECT(route_prefix_size(t.name) == strlen(prefix) &&
                   strncmp(t.name, prefix, strlen(prefix)) == 0);
    }
    topology_read(&r, "/", method, path, body);
    EXPECT(!r.run == (r.by.error.code != MR_OK));
    topology_free(&r);
    return 0;
}

void fuzz_seeds(void) {
    static const char *const seeds[] = {
        "PUT /queues/a%2Fb \xc1\x14\x02\xa1\011arguments\xc1\x06\x02\xa1\x01n\x54\x05",
        "DELETE /bindings/src=x;dstq=q;key=k;args= @", "PUT /exchanges/vh.y.x @"};
    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++)
        fuzz_seed(seeds[i], strlen(seeds[i]));
}
