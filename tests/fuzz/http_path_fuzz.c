// SPDX-License-Identifier: Apache-2.0
/* Paths of the management API: the parts survive being escaped and parsed again. */
#include <stdlib.h>
#include <string.h>

#include "admin/management/inquiry.h"
#include "fuzz.h"
#include "supervisor/child.h"

const char mailroom_release[] = "fuzz";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct management_path first, second;
    struct text target = {0}, again = {0};
    text_add_bytes(&target, data, size);
    if (management_path_parse(target.data, &first)) {
        text_add(&again, MANAGEMENT_PREFIX);
        for (size_t i = 0; i < first.count; i++) {
            text_add_escaped(&again, first.parts[i]);
            text_add(&again, "/");
        }
        EXPECT(management_path_parse(again.data, &second) && first.count == second.count);
        EXPECT(memcmp(first.parts, second.parts, sizeof first.parts) == 0);
    }
    text_free(&target);
    text_free(&again);
    return 0;
}

void fuzz_seeds(void) {
    static const char *const seeds[] = {"/api/queues//?page=1", "/api/bindings/%2F/e/a%20b/q/c/k%257E~0a"};
    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++)
        fuzz_seed(seeds[i], strlen(seeds[i]));
}
