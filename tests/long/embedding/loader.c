// SPDX-License-Identifier: Apache-2.0
/* usage: loader PLUGIN. Loads, runs and unloads it several times. Later rounds must leave no more threads. */
#include <dlfcn.h>

#include "process.h"

int main(int argc, char **argv) {
    int threads = 0;
    REQUIRE(argc == 2, "usage: loader PLUGIN");
    for (int round = 0; round < 4; round++) {
        void *plugin = dlopen(argv[1], RTLD_NOW);
        REQUIRE(plugin, "%s", dlerror());
        ((void (*)(void))dlsym(plugin, "plugin_run"))();
        const void *code = dlsym(plugin, "mr_client_open");
        dlclose(plugin);
        REQUIRE(dladdr(code, &(Dl_info){0}), "the library's code is gone, but its threads still run");
        if (round == 0)
            threads = threads_now();
        UNTIL(threads_now() <= threads);
    }
    return 0;
}
