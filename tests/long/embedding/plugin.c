// SPDX-License-Identifier: Apache-2.0
/* A plugin that uses the library, for loader.c. */
#include <mailroom.h>

#include "process.h"

__attribute__((visibility("default"))) void plugin_run(void);

void plugin_run(void) {
    mr_client *c;
    mr_error error;
    REQUIRE(mr_client_open(NULL, &c, &error) == MR_OK, "%s", error.text);
    REQUIRE(mr_mailbox_create(c, "plugin", NULL, PATIENCE_MS, &error) == MR_OK, "%s", error.text);
    REQUIRE(mr_client_close(c, PATIENCE_MS, &error) == MR_OK, "%s", error.text);
}
