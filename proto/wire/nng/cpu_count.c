// SPDX-License-Identifier: Apache-2.0
/*
 * nng starts up to three threads for each online CPU in every process, whatever share of them the node may
 * use: over 1,600 for a node on a host with 64. A loop needs hardly any, because it sends and receives on its
 * own thread. nng 1.5 has no setting for this, so mailroomd and the command line answer its question for the
 * number of CPUs. The node's real share is in config/machine.h.
 */
#include <unistd.h>

#ifdef __GLIBC__
long glibc_sysconf(int name) __asm__("__sysconf");

__attribute__((visibility("default"))) long sysconf(int name) {
    return name == _SC_NPROCESSORS_ONLN ? 1 : glibc_sysconf(name);
}
#endif
