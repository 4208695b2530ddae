// SPDX-License-Identifier: Apache-2.0
/* The properties of a message as JSON: what the management API accepts, it can show again. */
#include <string.h>

#include "admin/management/properties.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    json_t *given = json_loadb((const char *)data, size, JSON_ALLOW_NUL, NULL);
    amqp_bytes_t encoded;
    amqp_pool_t pool;
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    if (!properties_from_json(given, &pool, &encoded)) {
        json_t *shown = properties_json(encoded, &pool), *type = json_object_get(given, "type");
        EXPECT(shown && (!type || json_equal(type, json_object_get(shown, "type"))));
        json_decref(shown);
    }
    empty_amqp_pool(&pool);
    json_decref(given);
    return 0;
}

void fuzz_seeds(void) {
    static const char seed[] =
        "{\"type\":\"a\",\"priority\":3,\"timestamp\":9,\"headers\":{\"b\":[1.5,{\"c\":true}]}}";
    fuzz_seed(seed, strlen(seed));
}
