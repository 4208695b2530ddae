// SPDX-License-Identifier: Apache-2.0
/* The reader of RabbitMQ's header x-death: a name that it finds is a part of the input. */
#include <string.h>

#include "fuzz.h"
#include "model/death_headers.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char queue[ROUTE_NAME_BYTES];
    bool found = death_queue_of_head(data, size, queue);
    EXPECT(found == (queue[0] != 0));
    EXPECT(!found || memmem(data, size, queue, strlen(queue)));
    found = death_queue_of_text(data, size, queue);
    EXPECT(strlen(queue) == (found ? size : 0));
    return 0;
}

void fuzz_seeds(void) {
    static const char head[] = "\1x\1k\xa0\0\4text" /* exchange, key, flags, content type */
                               "\0\0\0\x37\1nI\0\0\0\5\7x-deathA\0\0\0\x23"
                               "F\0\0\0\x1e\5countl\0\0\0\0\0\0\0\1\5queueS\0\0\0\4work";
    char queue[ROUTE_NAME_BYTES];
    EXPECT(death_queue_of_head(head, sizeof head - 1, queue) && strcmp(queue, "work") == 0);
    fuzz_seed(head, sizeof head - 1);
}
