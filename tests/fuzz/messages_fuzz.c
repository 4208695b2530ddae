// SPDX-License-Identifier: Apache-2.0
/* What the admin process parses to show a message: its place, and the properties of AMQP 0-9-1. */
#include <stdlib.h>
#include <string.h>

#include "admin/api/messages.h"
#include "client/json/json.h"
#include "fuzz.h"
#include "supervisor/child.h"

const char mailroom_release[] = "fuzz";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct text text = {0};
    struct proxy_place place;
    text_add_bytes(&text, data, size);
    if (messages_place_parse(text.data, &place))
        EXPECT(place.due_us >= 0);
    text_free(&text);
    json_t *json = messages_head_json(&(mr_header){.value = data, .value_size = size < 4096 ? size : 4096});
    char *line = json ? json_line(json) : NULL;
    EXPECT(!json || line);
    free(line);
    return 0;
}

void fuzz_seeds(void) {
    static const char place[] = "3-42-1700000000000000", head[] = "\1x\1k\x20\0\0\0\0\x09\1aA\0\0\0\2t\1";
    fuzz_seed(place, sizeof place - 1);
    fuzz_seed(head, sizeof head - 1);
}
