// SPDX-License-Identifier: Apache-2.0
#include "supervisor/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/landlock.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/storage_wait.h"

static bool opens_files(const struct sandbox_rights *r) {
    return r->reads[0] || r->writes[0];
}

/* ---- system calls ---- */

/*
 * The lists below are complete only for these architectures. On others, the C library makes further calls,
 * such as mmap2 or socketcall. libseccomp skips a call that the architecture does not have.
 */
#if defined __x86_64__ || defined __aarch64__
static const bool has_lists = true;
#else
static const bool has_lists = false;
#endif

/* The filters test these first, which matters before Linux 5.11. Later kernels cache the answers. */
static const int frequent_calls[] = {SCMP_SYS(futex),       SCMP_SYS(read),       SCMP_SYS(write),
                                     SCMP_SYS(readv),       SCMP_SYS(writev),     SCMP_SYS(sendmsg),
                                     SCMP_SYS(recvmsg),     SCMP_SYS(sendto),     SCMP_SYS(recvfrom),
                                     SCMP_SYS(epoll_pwait), SCMP_SYS(epoll_wait), SCMP_SYS(epoll_ctl),
                                     SCMP_SYS(ppoll),       SCMP_SYS(poll),       SCMP_SYS(timerfd_settime)};

static const int other_calls[] = {
    /* connections */
    SCMP_SYS(bind), SCMP_SYS(listen), SCMP_SYS(accept), SCMP_SYS(accept4), SCMP_SYS(connect),
    SCMP_SYS(shutdown), SCMP_SYS(getsockname), SCMP_SYS(getpeername), SCMP_SYS(getsockopt),
    SCMP_SYS(setsockopt),
    /* descriptors */
    SCMP_SYS(close), SCMP_SYS(fstat), SCMP_SYS(newfstatat), SCMP_SYS(lseek), SCMP_SYS(pread64),
    SCMP_SYS(epoll_create1), SCMP_SYS(eventfd2), SCMP_SYS(pipe2), SCMP_SYS(timerfd_create),
    /* memory */
    SCMP_SYS(mmap), SCMP_SYS(munmap), SCMP_SYS(mremap), SCMP_SYS(mprotect), SCMP_SYS(madvise), SCMP_SYS(brk),
    /* threads and signals */
    SCMP_SYS(set_robust_list), SCMP_SYS(rseq), SCMP_SYS(sched_yield), SCMP_SYS(sched_getaffinity),
    SCMP_SYS(getcpu), SCMP_SYS(gettid), SCMP_SYS(getpid), SCMP_SYS(rt_sigprocmask), SCMP_SYS(rt_sigaction),
    SCMP_SYS(rt_sigreturn), SCMP_SYS(sigaltstack), SCMP_SYS(restart_syscall), SCMP_SYS(exit),
    SCMP_SYS(exit_group),
    /* the rest */
    SCMP_SYS(clock_gettime), SCMP_SYS(clock_getres), SCMP_SYS(clock_nanosleep), SCMP_SYS(nanosleep),
    SCMP_SYS(gettimeofday), SCMP_SYS(time), SCMP_SYS(getrandom), SCMP_SYS(getrusage), SCMP_SYS(sysinfo),
    SCMP_SYS(uname)};

/* Only for a process that opens files. */
static const int file_calls[] = {SCMP_SYS(readlinkat), SCMP_SYS(getdents64), SCMP_SYS(memfd_create),
                                 SCMP_SYS(fchmod), SCMP_SYS(ftruncate)};

/* Only for a process that writes files. */
static const int write_calls[] = {
    SCMP_SYS(rename),    SCMP_SYS(unlink),    SCMP_SYS(mkdir),   SCMP_SYS(chmod),     SCMP_SYS(renameat),
    SCMP_SYS(renameat2), SCMP_SYS(unlinkat),  SCMP_SYS(mkdirat), SCMP_SYS(fchmodat),  SCMP_SYS(pwrite64),
    SCMP_SYS(pwritev),   SCMP_SYS(fdatasync), SCMP_SYS(fsync),   SCMP_SYS(fallocate), SCMP_SYS(flock),
    SCMP_SYS(statfs),    SCMP_SYS(fstatfs),   SCMP_SYS(preadv2), SCMP_SYS(fadvise64), SCMP_SYS(openat)};

/* The calls that allow_arguments has rules for. */
static const int checked_calls[] = {SCMP_SYS(socket),  SCMP_SYS(tgkill), SCMP_SYS(fcntl),    SCMP_SYS(clone),
                                    SCMP_SYS(seccomp), SCMP_SYS(prctl),  SCMP_SYS(prlimit64)};

enum {
    SOCKET_TYPE_BITS = 0xf,
    FCNTL_HARMLESS = 7,  /* F_SETOWN and others make the kernel send signals to any process */
    API_WITH_THREADS = 2 /* seccomp_api_get(3): the call seccomp works, and can filter all threads */
};

#define COUNT(list) (sizeof(list) / sizeof(list)[0])
/* Conditions on an argument. They compare its lower half, because the kernel ignores the rest of an int. */
#define BITS_ARE(argument, bits, value)                                                                      \
    SCMP_CMP(argument, SCMP_CMP_MASKED_EQ, (uint32_t)(bits), (uint32_t)(value))
#define IS(argument, value) BITS_ARE(argument, UINT32_MAX, value)

/* The action applies to a call that meets all of the conditions. */
#define ADD_RULE(filter, action, call, ...)                                                                  \
    do {                                                                                                     \
        const struct scmp_arg_cmp conditions[] = {__VA_ARGS__};                                              \
        CHECK(seccomp_rule_add_array(filter, action, SCMP_SYS(call), COUNT(conditions), conditions) == 0);   \
    } while (0)
#define ALLOW_IF(filter, call, ...) ADD_RULE(filter, SCMP_ACT_ALLOW, call, __VA_ARGS__)

static void add_calls(scmp_filter_ctx filter, uint32_t action, const int *calls, size_t count) {
    for (size_t i = 0; i < count; i++)
        CHECK(seccomp_rule_add(filter, action, calls[i], 0) == 0);
}
#define ALLOW_ALL(filter, list) add_calls(filter, SCMP_ACT_ALLOW, list, COUNT(list))

static scmp_filter_ctx filter_open(uint32_t default_action) {
    scmp_filter_ctx filter = seccomp_init(default_action);
    CHECK(filter);
    CHECK(seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS)) == 0);
    CHECK(seccomp_attr_set(filter, SCMP_FLTATR_CTL_NNP, 0) == 0); /* sandbox_enter has set no_new_privs */
    return filter;
}

/* Frees the filter. Returns 0, or a negative errno. */
static int filter_load(scmp_filter_ctx filter) {
    int result = seccomp_load(filter);
    if (result == -ECANCELED) /* the kernel has refused the filter */
        result = -errno;
    seccomp_release(filter);
    return result;
}

static void allow_calls(scmp_filter_ctx filter, const struct sandbox_rights *r) {
    static const int lookup_calls[] = {SCMP_SYS(sendmmsg)};
    static const int alarm_calls[] = {SCMP_SYS(alarm), SCMP_SYS(setitimer)};
    for (size_t i = 0; i < COUNT(frequent_calls); i++)
        CHECK(seccomp_syscall_priority(filter, frequent_calls[i], (uint8_t)(UINT8_MAX - i)) == 0);
    ALLOW_ALL(filter, frequent_calls);
    ALLOW_ALL(filter, other_calls);
    if (opens_files(r))
        ALLOW_ALL(filter, file_calls);
    if (r->writes[0]) {
        ALLOW_ALL(filter, write_calls);
        ALLOW_IF(filter, ioctl, IS(1, FS_IOC_GETFLAGS));
        ALLOW_IF(filter, ioctl, IS(1, FS_IOC_SETFLAGS));
    } else if (r->reads[0]) {
        /* Landlock does not cover shared memory, which /proc/self/fd opens again. */
        ALLOW_IF(filter, openat, BITS_ARE(2, O_ACCMODE, O_RDONLY));
    }
    if (r->looks_up)
        ALLOW_ALL(filter, lookup_calls);
    if (r->sets_alarms)
        ALLOW_ALL(filter, alarm_calls);
}

static void allow_sockets(scmp_filter_ctx filter, bool with_datagrams) {
    static const int families[] = {AF_INET, AF_INET6, AF_UNIX};
    static const int types[] = {SOCK_STREAM, SOCK_DGRAM};
    static const int protocols[] = {0, IPPROTO_TCP, IPPROTO_UDP};
    size_t left_out = with_datagrams ? 0 : 1; /* the last type and the last protocol */
    for (size_t f = 0; f < COUNT(families); f++)
        for (size_t t = 0; t < COUNT(types) - left_out; t++)
            for (size_t p = 0; p < COUNT(protocols) - left_out; p++)
                ALLOW_IF(filter, socket, IS(0, families[f]), BITS_ARE(1, SOCKET_TYPE_BITS, types[t]),
                         IS(2, protocols[p]));
}

static void allow_arguments(scmp_filter_ctx filter, const struct sandbox_rights *r) {
    allow_sockets(filter, r->looks_up);
    ALLOW_IF(filter, tgkill, IS(0, getpid()));
    ALLOW_IF(filter, clone, BITS_ARE(0, CLONE_THREAD, CLONE_THREAD));
    ALLOW_IF(filter, prlimit64, IS(0, 0), SCMP_A2(SCMP_CMP_EQ, 0)); /* getrlimit: no pid, and no new limit */
    ALLOW_IF(filter, fcntl, BITS_ARE(1, ~FCNTL_HARMLESS, 0));
    ALLOW_IF(filter, fcntl, IS(1, F_DUPFD_CLOEXEC));
    if (r->writes[0]) {
        ALLOW_IF(filter, fcntl, IS(1, F_GET_RW_HINT));
        ALLOW_IF(filter, fcntl, IS(1, F_SET_RW_HINT));
    }
    ALLOW_IF(filter, prctl, IS(0, PR_SET_NAME));
    ALLOW_IF(filter, seccomp, BITS_ARE(1, ~SECCOMP_FILTER_FLAG_TSYNC, 0));
    if (seccomp_api_get() < API_WITH_THREADS) /* libseccomp then loads the second filter with prctl */
        ALLOW_IF(filter, prctl, IS(0, PR_SET_SECCOMP));
}

/*
 * libseccomp has no rule for "all other arguments of this call", so the two errors need two filters. The
 * first refuses with EPERM. The second refuses with ENOSYS, and lets the checked calls pass. If both refuse
 * a call, the kernel returns the error of the later one. Returns 0, or a negative errno.
 */
static int load_filters(const struct sandbox_rights *r) {
    if (seccomp_api_get() > API_WITH_THREADS) /* higher levels add flags that allow_arguments refuses */
        CHECK(seccomp_api_set(API_WITH_THREADS) == 0);
    scmp_filter_ctx arguments = filter_open(SCMP_ACT_ERRNO(EPERM));
    allow_calls(arguments, r);
    allow_arguments(arguments, r);
    /* Threads must start even if the kernel has no room for the second filter. */
    CHECK(seccomp_rule_add(arguments, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0) == 0);
    int result = filter_load(arguments);
    if (result != 0)
        return result;

    /* After ENOSYS, the C library tries an older call, such as clone for clone3. */
    scmp_filter_ctx calls = filter_open(SCMP_ACT_ERRNO(ENOSYS));
    allow_calls(calls, r);
    ALLOW_ALL(calls, checked_calls);
    if (!r->writes[0]) {
        ADD_RULE(calls, SCMP_ACT_ERRNO(EPERM), openat, BITS_ARE(2, O_WRONLY, O_WRONLY));
        ADD_RULE(calls, SCMP_ACT_ERRNO(EPERM), openat, BITS_ARE(2, O_RDWR, O_RDWR));
    }
    return filter_load(calls);
}

static bool filtered;

static bool restrict_calls(const struct sandbox_rights *r) {
    if (!has_lists) {
        log_warn("the sandbox cannot restrict system calls on this architecture");
        return false;
    }
    int result = load_filters(r);
    filtered = result == 0;
    if (!filtered)
        log_warn("the sandbox cannot restrict system calls: %s", strerror(-result));
    return filtered;
}

void sandbox_forbid_listening(void) {
    static const int forbidden[] = {SCMP_SYS(bind), SCMP_SYS(listen), SCMP_SYS(seccomp)};
    if (!filtered)
        return;
    scmp_filter_ctx filter = filter_open(SCMP_ACT_ALLOW);
    add_calls(filter, SCMP_ACT_ERRNO(EPERM), forbidden, COUNT(forbidden));
    int result = seccomp_attr_set(filter, SCMP_FLTATR_CTL_TSYNC, 1);
    if (result == 0)
        result = filter_load(filter);
    else
        seccomp_release(filter);
    if (result != 0)
        log_warn("the sandbox cannot forbid further ports: %s; allow the system call seccomp, and restart",
                 strerror(-result));
}

/* ---- files ---- */

#ifndef LANDLOCK_ACCESS_FS_TRUNCATE /* headers before Linux 6.2 */
#define LANDLOCK_ACCESS_FS_TRUNCATE (1ULL << 14)
#endif

enum { LANDLOCK_VERSION_REFER = 2, LANDLOCK_VERSION_TRUNCATE = 3 };

/* If the path does not exist, no exception is needed. */
static void except(int rules, const char *path, uint64_t rights) {
    WAITS_FOR_STORAGE;
    struct landlock_path_beneath_attr one = {.parent_fd = open(path, O_PATH | O_CLOEXEC)};
    struct stat st;
    if (one.parent_fd < 0)
        return;
    bool folder = fstat(one.parent_fd, &st) == 0 && S_ISDIR(st.st_mode);
    one.allowed_access = folder ? rights : rights & ~LANDLOCK_ACCESS_FS_READ_DIR;
    if (syscall(__NR_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &one, 0) != 0)
        log_warn("the sandbox cannot allow access to %s: %s", path, strerror(errno));
    close(one.parent_fd);
}

/* Files that the C library needs to resolve host names, and its libraries. */
static void except_names(int rules, uint64_t rights) {
    static const char *const folders[] = {"/etc", "/lib", "/lib64", "/usr/lib", "/usr/lib64"};
    char *servers =
        realpath("/etc/resolv.conf", NULL); /* often a link to a file that is replaced from time to time */
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++)
        except(rules, folders[i], rights);
    if (servers)
        except(rules, dirname(servers), rights);
    free(servers);
}

static bool restrict_files(const struct sandbox_rights *r) {
    const uint64_t reads = LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR;
    long version = syscall(__NR_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
    /* Everything that this version of Landlock can restrict. */
    struct landlock_ruleset_attr all = {.handled_access_fs = (LANDLOCK_ACCESS_FS_MAKE_SYM << 1) - 1};
    if (version >= LANDLOCK_VERSION_REFER)
        all.handled_access_fs |= LANDLOCK_ACCESS_FS_REFER;
    if (version >= LANDLOCK_VERSION_TRUNCATE)
        all.handled_access_fs |= LANDLOCK_ACCESS_FS_TRUNCATE;
    int rules = version < 0 ? -1 : (int)syscall(__NR_landlock_create_ruleset, &all, sizeof all, 0);
    for (size_t i = 0; rules >= 0 && i < SANDBOX_PATHS_MAX && r->reads[i]; i++)
        except(rules, r->reads[i], reads);
    for (size_t i = 0; rules >= 0 && i < SANDBOX_PATHS_MAX && r->writes[i]; i++)
        except(rules, r->writes[i], all.handled_access_fs & ~LANDLOCK_ACCESS_FS_EXECUTE);
    if (rules >= 0 && r->listens_in)
        except(rules, r->listens_in, LANDLOCK_ACCESS_FS_MAKE_SOCK);
    if (rules >= 0 && r->looks_up)
        except_names(rules, reads);
    bool done = rules >= 0 && syscall(__NR_landlock_restrict_self, rules, 0) == 0;
    if (!done)
        log_warn(
            "the sandbox cannot restrict access to files, expected Linux 5.13 or later with Landlock: %s%s",
            strerror(errno), errno == EPERM ? "; a container or unit may filter its system calls" : "");
    if (rules >= 0)
        close(rules);
    return done;
}

/* ---- the rest ---- */

/* A node run by root can still use ports below 1024 and a data folder of another user. */
static void drop_capabilities(bool opens_files) {
    const uint32_t kept = 1U << CAP_NET_BIND_SERVICE | (opens_files ? 1U << CAP_DAC_OVERRIDE : 0);
    struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct now[_LINUX_CAPABILITY_U32S_3] = {0}, next[_LINUX_CAPABILITY_U32S_3] = {0};
    CHECK(syscall(__NR_capget, &head, now) == 0);
    next[0].effective = now[0].effective & kept;
    next[0].permitted = now[0].permitted & kept;
    CHECK(syscall(__NR_capset, &head, next) == 0);
}

void sandbox_enter(const struct sandbox_rights *rights) {
    const struct rlimit none = {0, 0};
    CHECK(setrlimit(RLIMIT_CORE, &none) == 0);
    CHECK(prctl(PR_SET_DUMPABLE, 0) == 0); /* also prevents other processes from reading its memory */
    CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    bool complete = restrict_files(rights);
    drop_capabilities(opens_files(rights));
    complete = restrict_calls(rights) && complete;
    counters_set(COUNTER_sandboxed, complete);
}
