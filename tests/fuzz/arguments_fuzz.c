// SPDX-License-Identifier: Apache-2.0
/* Typed tables, from their encoding or from JSON: a valid one has one encoding, and survives JSON unchanged.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "client/json/arguments.h"
#include "fuzz.h"
#include "model/policies.h"

static void check_table(struct arguments table) {
    struct encoder sorted = {0}, parsed = {0};
    char *text = arguments_json_text(table);
    encode_raw(&sorted, table.data, table.size);
    CHECK(arguments_equal(arguments_sort(&sorted), table));
    CHECK(arguments_from_text(text, &parsed) && arguments_equal(arguments_in(&parsed), table));
    declaration_set_arguments(&(struct declaration){0}, table);
    policy_define(&(struct policy){.vhost = "shop"}, POLICY_TO_ALL, table);
    encoder_free(&sorted);
    encoder_free(&parsed);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct arguments table = {data, size};
    char *text = strndup((const char *)data, size);
    struct encoder parsed = {0};
    queue_choices(table);
    if (arguments_valid(table))
        check_table(table);
    if (arguments_from_text(text, &parsed))
        check_table(arguments_in(&parsed));
    encoder_free(&parsed);
    free(text);
    return 0;
}

void fuzz_seeds(void) {
    static const char text[] = "{\"x-overflow\":\"drop-head\",\"max-length\":5,\"alternate-exchange\":\"a\","
                               "\"list\":[true,null,0.1,1e99,{\"a\":\"\\u0000\"},{\"$typed\":\"000401ff\"}]}";
    struct encoder e = {0};
    CHECK(arguments_from_text(text, &e));
    fuzz_seed(text, strlen(text));
    fuzz_seed(e.data, e.size);
    encoder_free(&e);
}
