// SPDX-License-Identifier: Apache-2.0
/*
 * usage: guest CASE. Programs that have signals, limits, children and threads of their own, and use the
 * library. tests/system/library/embedding_test.py runs each case with a node that needs a login.
 */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <mailroom.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "process.h"

static mr_error error;
#define OK(call) REQUIRE((call) == MR_OK, "%s", error.text)

static const mr_publication job = {.struct_size = sizeof job, .payload = "job", .payload_size = 3};

/* --- functions of other libraries that the cases watch or restrict ---------------- */

#define REPLACES   __attribute__((visibility("default")))
#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static atomic_int threads_max;     /* 0: no limit */
static atomic_int open_to_signals; /* threads that were started without a mask */
static atomic_bool names_unknown, sockets_full;
static atomic_int stretches, turns, sends_refused;

REPLACES int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *arg) {
    sigset_t mask;
    pthread_sigmask(SIG_BLOCK, NULL, &mask);
    open_to_signals += !sigismember(&mask, SIGTERM);
    if (threads_max && threads_now() >= threads_max)
        return EAGAIN;
    return REAL(pthread_create)(thread, attr, run, arg);
}

REPLACES int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                         struct addrinfo **found) {
    return names_unknown ? EAI_AGAIN : REAL(getaddrinfo)(name, service, hints, found);
}

REPLACES ssize_t sendmsg(int fd, const struct msghdr *message, int flags) {
    if (!sockets_full)
        return REAL(sendmsg)(fd, message, flags);
    sends_refused++;
    errno = EAGAIN;
    return -1;
}

/* libsodium's; here it lasts until the program has made another turn */
int crypto_pwhash(unsigned char *out, unsigned long long out_size, const char *text, unsigned long long size,
                  const unsigned char *salt, unsigned long long passes, size_t memory, int algorithm);
REPLACES int crypto_pwhash(unsigned char *out, unsigned long long out_size, const char *text,
                           unsigned long long size, const unsigned char *salt, unsigned long long passes,
                           size_t memory, int algorithm) {
    int before = turns;
    REQUIRE(gettid() != getpid(), "a turn stretches the password");
    stretches++;
    UNTIL(turns > before);
    return REAL(crypto_pwhash)(out, out_size, text, size, salt, passes, memory, algorithm);
}

/* --- helpers -------------------------------------------------------------------- */

static mr_client *client_with(mr_client_options options) {
    mr_client *c;
    options.struct_size = sizeof options;
    OK(mr_client_open(&options, &c, &error));
    return c;
}

static mr_client *client(void) {
    return client_with((mr_client_options){0});
}

static mr_consumer *consumer(mr_client *c, const char *mailbox) {
    mr_consumer *k;
    OK(mr_mailbox_create(c, mailbox, NULL, PATIENCE_MS, &error));
    OK(mr_consumer_open(c, mailbox, NULL, PATIENCE_MS, &k, &error));
    return k;
}

/* A client that cannot dial before names_unknown is cleared. */
static mr_client *client_held(const char *credentials) {
    char server[64];
    snprintf(server, sizeof server, "localhost%s", strchr(getenv("MAILROOM_SERVER"), ':'));
    names_unknown = true;
    return client_with((mr_client_options){.servers = server, .credentials = credentials});
}

static bool turn_connects(mr_client *c) {
    mr_client_turn(c);
    turns++;
    return mr_client_message_limit(c) > 0;
}

static void connect_in_turns(const char *credentials) {
    mr_client *c = client_held(credentials);
    int fd;
    UNTIL(mr_client_borrow_loop(c, &fd, &error) == MR_OK);
    names_unknown = false;
    UNTIL(turn_connects(c));
    OK(mr_client_close(c, PATIENCE_MS, &error));
}

/* Returns the exit code of a child that runs `run`; 128 and more: a signal has ended it. */
static int in_child(int (*run)(long), long arg) {
    int status;
    pid_t pid = fork();
    if (pid == 0) {
        alarm(PATIENCE_MS / 1000);
        _exit(run(arg));
    }
    REQUIRE(waitpid(pid, &status, 0) == pid, "%s", strerror(errno));
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* --- dialling and credentials ------------------------------------------------------ */

static void credentials_absent(void) {
    mr_client *c = client_held("absent.credentials");
    REQUIRE(rename("absent.credentials", "away") == 0, "%s", strerror(errno));
    names_unknown = false;
    OK(mr_client_wait(c, PATIENCE_MS, &error));
}

static void changed_folder(void) {
    mr_client *c = client_held("secure/admin.credentials");
    REQUIRE(chdir("/") == 0, "%s", strerror(errno));
    names_unknown = false;
    OK(mr_client_wait(c, PATIENCE_MS, &error));
}

static void changed_folder_ipc(void) {
    const struct sockaddr_un address = {AF_UNIX, "late.socket"};
    int server = socket(AF_UNIX, SOCK_STREAM, 0);
    unlink(address.sun_path);
    REQUIRE(bind(server, (const void *)&address, sizeof address) == 0, "%s", strerror(errno));
    client_with((mr_client_options){.servers = "ipc://late.socket"});
    REQUIRE(chdir("/") == 0 && listen(server, 8) == 0, "%s", strerror(errno));
    REQUIRE(poll(&(struct pollfd){server, POLLIN, 0}, 1, PATIENCE_MS) == 1, "a connection");
}

static void credentials_text(void) {
    static char text[8192];
    mr_client *c;
    int fd = open(getenv("MAILROOM_CREDENTIALS"), O_RDONLY);
    REQUIRE(read(fd, text, sizeof text - 1) > 0, "%s", strerror(errno));
    mr_client_options o = {.struct_size = sizeof o, .credentials = "file", .credentials_text = text};
    REQUIRE(mr_client_open(&o, &c, &error) == MR_EINVALID && strstr(error.text, "one of them"),
            "both are set");
    o = (mr_client_options){.struct_size = sizeof o, .credentials_text = "cluster test\nnonsense\n"};
    REQUIRE(mr_client_open(&o, &c, &error) == MR_EINVALID && strstr(error.text, "line 2"), "%s", error.text);
    setenv("MAILROOM_CREDENTIALS", "absent", 1);
    c = client_with((mr_client_options){.credentials_text = text});
    memset(text, 0, sizeof text);
    OK(mr_mailbox_create(c, "text", NULL, PATIENCE_MS, &error));
}

static void password_in_turn(void) {
    connect_in_turns("password.credentials");
    REQUIRE(stretches == 1, "%d", stretches);
}

/* --- signals, cancellation and arguments ------------------------------------------- */

static void signals(void) {
    sigset_t mask;
    connect_in_turns(NULL);
    REQUIRE(open_to_signals == 0, "%d threads", open_to_signals);
    pthread_sigmask(SIG_BLOCK, NULL, &mask);
    REQUIRE(!sigismember(&mask, SIGTERM), "the program's mask has changed");
}

static atomic_bool call_returned;

static void *cancelled_next(void *k) {
    mr_message *m;
    pthread_cancel(pthread_self());
    call_returned = mr_consumer_next(k, 20, &m, NULL) == MR_ETIMEOUT;
    pthread_testcancel();
    return NULL;
}

static void cancel(void) {
    mr_client *c = client();
    pthread_t thread;
    void *result;
    pthread_create(&thread, NULL, cancelled_next, consumer(c, "cancel"));
    pthread_join(thread, &result);
    REQUIRE(call_returned && result == PTHREAD_CANCELED, "the thread ends after the call");
    OK(mr_client_close(c, PATIENCE_MS, &error));
}

static void null_sizes(void) {
    mr_client *c = client();
    mr_consumer *k = consumer(c, "sizes");
    mr_publication p = job;
    mr_message *m;
    p.headers = &(mr_header){"name", "value", 5};
    p.headers_count = 1;
    OK(mr_publish(c, "sizes", &p, PATIENCE_MS, NULL, &error));
    OK(mr_consumer_next(k, PATIENCE_MS, &m, &error));
    mr_message_key(m, NULL);
    REQUIRE(memcmp(mr_message_payload(m, NULL), "job", 3) == 0, "the payload");
    REQUIRE(memcmp(mr_message_header_get(m, "name", NULL), "value", 5) == 0, "the header");
    REQUIRE(mr_message_header(m, 0, NULL, NULL, NULL, NULL) == 0, "a first header");
}

/* --- limits -------------------------------------------------------------------- */

enum { OPENED = 10, REFUSED = 11 };

/* Open a client under a limit. Once `lift` has removed it, the program must be able to connect. */
static int open_limited(void (*lift)(void)) {
    mr_client *c;
    int code = mr_client_open(NULL, &c, &error);
    REQUIRE(code == MR_OK || code == MR_EIO, "%s", error.text);
    if (code == MR_OK)
        mr_client_wait(c, 50, NULL);
    lift();
    OK(mr_client_wait(code == MR_OK ? c : client(), PATIENCE_MS, &error));
    return code == MR_OK ? OPENED : REFUSED;
}

static void limit_set(int resource, rlim_t value) {
    struct rlimit limit;
    getrlimit(resource, &limit);
    limit.rlim_cur = value < limit.rlim_max ? value : limit.rlim_max;
    REQUIRE(setrlimit(resource, &limit) == 0, "%s", strerror(errno));
}

static void limits_lift(void) {
    threads_max = 0;
    limit_set(RLIMIT_AS, RLIM_INFINITY);
    limit_set(RLIMIT_NOFILE, 1024);
}

static int with_threads(long more) {
    threads_max = threads_now() + (int)more;
    return open_limited(limits_lift);
}

static int with_descriptors(long more) {
    limit_set(RLIMIT_NOFILE, (rlim_t)(descriptors_now() + more));
    return open_limited(limits_lift);
}

/* With small stacks, the threads may fit although little is left for the heap. */
static int with_stacks(long more) {
    char pages[64] = "";
    const size_t stack = (size_t)256 * 1024;
    pthread_attr_t attr;
    pthread_attr_init(&attr);
    pthread_attr_setstacksize(&attr, stack);
    pthread_setattr_default_np(&attr);
    int fd = open("/proc/self/statm", O_RDONLY);
    REQUIRE(read(fd, pages, sizeof pages - 1) > 0, "%s", strerror(errno));
    limit_set(RLIMIT_AS, strtoul(pages, NULL, 10) * (rlim_t)getpagesize() + (rlim_t)more * stack);
    return open_limited(limits_lift);
}

/* Raise the limit from nothing until a client has opened three times. */
static void sweep(int (*with)(long)) {
    int opened = 0;
    for (long more = 0; opened < 3; more++) {
        int result = in_child(with, more);
        REQUIRE(result == REFUSED || (result == OPENED && more > 0), "exit code %d with %ld", result, more);
        REQUIRE(more < 1000, "no client opens");
        opened += result == OPENED;
    }
}

static void few_threads(void) {
    sweep(with_threads);
}

static void few_descriptors(void) {
    sweep(with_descriptors);
}

static void little_address_space(void) {
    sweep(with_stacks);
}

/* mr_client_close does not wait for a connection with unsent data. */
static void slow_close(void) {
    OK(mr_client_close(client(), PATIENCE_MS, &error)); /* nng's threads and descriptors stay */
    int threads = threads_now(), descriptors = descriptors_now();
    mr_client *c = client();
    OK(mr_client_wait(c, PATIENCE_MS, &error));
    sockets_full = true;
    OK(mr_publish_async(c, "slow", &job, PATIENCE_MS, 0, NULL, NULL, &error));
    UNTIL(sends_refused > 0);
    mr_client_close(c, 0, NULL);
    sockets_full = false;
    UNTIL(descriptors_now() <= descriptors && threads_now() <= threads);
}

/* --- fork ---------------------------------------------------------------------- */

static int holds(long descriptors) {
    mr_client *c;
    REQUIRE(descriptors_now() == descriptors, "%d instead of %ld", descriptors_now(), descriptors);
    REQUIRE(mr_client_open(NULL, &c, &error) == MR_EFORKED, "%s", error.text);
    return 0;
}

static int holds_with_own_child(long descriptors) {
    enum { MORE = 20 }; /* they get the numbers that the library had */
    holds(descriptors);
    for (int i = 0; i < MORE; i++)
        eventfd(0, 0);
    return in_child(holds, descriptors + MORE);
}

static void fork_connected(void) {
    int before = descriptors_now();
    mr_client *closed = client(), *c = client();
    mr_consumer *k = consumer(c, "fork"), *gone = consumer(closed, "fork");
    mr_message *m;
    REQUIRE(mr_consumer_fd(k) >= 0 && mr_consumer_fd(gone) >= 0, "%s", strerror(errno));
    OK(mr_client_close(closed, PATIENCE_MS, &error));
    /* The program's own get the numbers of the closed client. One is connected to the same node. */
    struct sockaddr_in node = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    node.sin_port = htons((uint16_t)strtol(strchr(getenv("MAILROOM_SERVER"), ':') + 1, NULL, 10));
    REQUIRE(connect(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), (void *)&node, sizeof node) == 0, "node");
    REQUIRE(eventfd(0, 0) >= 0 && epoll_create1(0) >= 0 && eventfd(0, 0) >= 0, "%s", strerror(errno));
    REQUIRE(in_child(holds_with_own_child, before + 4) == 0, "the child has only the program's descriptors");
    REQUIRE(mr_client_message_limit(c) > 0, "the parent is still connected");
    OK(mr_publish(c, "fork", &job, PATIENCE_MS, NULL, &error));
    REQUIRE(poll(&(struct pollfd){mr_consumer_fd(k), POLLIN, 0}, 1, PATIENCE_MS) == 1, "a message");
    OK(mr_consumer_next(k, 0, &m, &error));
}

/* The server accepts the connection, but does not answer the TLS handshake. */
static void fork_connecting(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int silent = socket(AF_INET, SOCK_STREAM, 0), before = descriptors_now();
    char server[32];
    REQUIRE(bind(silent, (void *)&address, size) == 0 && listen(silent, 8) == 0, "%s", strerror(errno));
    getsockname(silent, (void *)&address, &size);
    snprintf(server, sizeof server, "127.0.0.1:%u", ntohs(address.sin_port));
    client_with((mr_client_options){.servers = server});
    REQUIRE(poll(&(struct pollfd){silent, POLLIN, 0}, 1, PATIENCE_MS) == 1, "a connection");
    REQUIRE(in_child(holds, before) == 0, "the child has only the program's descriptors");
}

static mr_client *handled;

static void handled_close(void) {
    OK(mr_client_close(handled, PATIENCE_MS, &error));
}

static void handled_open(void) {
    handled = client();
    OK(mr_client_wait(handled, PATIENCE_MS, &error));
}

static void fork_handlers(void) {
    int before = descriptors_now();
    alarm(2 * PATIENCE_MS / 1000);
    pthread_atfork(handled_close, handled_open, NULL);
    handled_open();
    REQUIRE(in_child(holds, before) == 0, "the child has only the program's descriptors");
}

int main(int argc, char **argv) {
#define CASE(name)                                                                                           \
    { #name, name }
    static const struct {
        const char *name;
        void (*run)(void);
    } cases[] = {CASE(credentials_absent),
                 CASE(changed_folder),
                 CASE(password_in_turn),
                 CASE(signals),
                 CASE(cancel),
                 CASE(few_threads),
                 CASE(few_descriptors),
                 CASE(little_address_space),
                 CASE(fork_connected),
                 CASE(fork_connecting),
                 CASE(credentials_text),
                 CASE(null_sizes),
                 CASE(slow_close),
                 CASE(changed_folder_ipc),
                 CASE(fork_handlers)};
    for (size_t i = 0; argc == 2 && i < sizeof cases / sizeof *cases; i++)
        if (strcmp(argv[1], cases[i].name) == 0) {
            cases[i].run();
            _exit(0);
        }
    fputs("usage: guest CASE\n", stderr);
    return 2;
}
