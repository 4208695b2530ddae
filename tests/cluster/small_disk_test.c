// SPDX-License-Identifier: Apache-2.0
/* A node on a disk of 300 MB: a tmpfs that exists only for this test and its nodes. Where mounting is not
 * permitted, tests/unit/journal/store_test.c tests the same rules on a disk in memory. */
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cluster_story.h"
#include "shell.h"

#define DISK "/mnt"

static bool write_text(const char *file, const char *text) {
    int fd = open(file, O_WRONLY | O_CLOEXEC);
    bool good = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    close(fd);
    return good;
}

/* Without root, mounting needs a user namespace, which some machines forbid. */
static bool own_mounts(void) {
    char map[64];
    if (unshare(CLONE_NEWNS) == 0)
        return true;
    snprintf(map, sizeof map, "0 %d 1", getuid());
    return unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0 && write_text("/proc/self/uid_map", map);
}

static void begin(void) {
    if (!own_mounts() || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", DISK, "tmpfs", 0, "size=300m") != 0)
        cr_skip_test("mounting is not permitted here");
    setenv("TMPDIR", DISK, 1);
    c = cluster_start(&(struct cluster_options){.nodes = 1, .shards = 2});
}

/* According to the mailbox and to the node. */
static bool is_full(bool full) {
    const char *page = node_page(c, 0, "/readyz");
    if (!page) /* the admin process starts after the gateway */
        return false;
    bool ready = strncmp(page, "HTTP/1.1 200", 12) == 0;
    SHELL(c, 0, "mailroom --json mailbox show a");
    return ready != full && (strcmp(output_text("partitions.0.reason"), "disk-full") == 0) == full;
}

/* All space but that of the segments in use and the next ones is free again. */
static bool is_reclaimed(void) {
    struct statvfs s;
    return is_full(false) && statvfs(DISK, &s) == 0 && s.f_bavail * s.f_frsize > 270u << 20;
}

static void consume_all(void) {
    UNTIL(c, shell(c, "mailroom consume a --wait 1s > /dev/null") == 0 &&
                 subscription_number(c, "a", "ready") == 0);
}

Test(small_disk, a_full_disk_accepts_messages_again_after_consumption) {
    begin();
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a first");
    UNTIL(c, is_full(false));
    SHELL(c, 1, "mailroom --timeout 500ms bench publish a --size 65536 --count 4400 --window 100");
    cr_assert_gt(subscription_number(c, "a", "ready"), 3000, "200 of 300 MB");
    UNTIL(c, is_full(true));
    SHELL(c, 1, "mailroom --timeout 2s --json publish a more");
    cr_assert_str_eq(output_text("error.code"), "DISK_FULL");
    consume_all();
    UNTIL(c, is_reclaimed());
    for (int i = 0; i < 3; i++) {
        SHELL(c, 0, "mailroom bench publish a --size 65536 --count 2500 --window 100");
        SHELL(c, 0, "mailroom consume a --count 2500 > /dev/null");
        UNTIL(c, is_reclaimed());
    }
    cluster_end(c);
}

Test(small_disk, a_node_survives_another_program_that_fills_the_disk) {
    begin();
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a 1 2 3");
    /* leaves a little space, which the test itself needs */
    SHELL(c, 0, "cat /dev/zero > " DISK "/others 2> /dev/null; truncate -s -256K " DISK "/others");
    UNTIL(c, is_full(true));
    expect_reason(c, "a", "disk-full");
    UNTIL(c, page_has(c, 0, "/api/v1/mailboxes", "\"trouble\":\"disk-full\""));
    SHELL(c, 0, "mailroom consume a --count 3");
    EXPECT_OUTPUT("1\n2\n3\n");
    SHELL(c, 0, "rm " DISK "/others");
    UNTIL(c, is_full(false));
    expect_event(c, "disk-full");
    expect_event(c, "disk-free");
    SHELL(c, 0, "mailroom publish a 4 && mailroom consume a --count 1");
    EXPECT_OUTPUT("4\n");
    SHELL(c, 0, "mailroom --json cluster status");
    cr_assert_eq(output_number("nodes.0.processes.2.restarts"), 0, "%s", shell_output());
    cluster_end(c);
}

static uint64_t free_bytes(const char *folder) {
    struct statvfs s;
    cr_assert_eq(statvfs(folder, &s), 0);
    return s.f_bavail * s.f_frsize;
}

static int publish_much(void) {
    return shell(c, "mailroom bench publish a --size 65536 --count 4400 --window 100");
}

/* The leader has enough space, but a follower does not. */
Test(small_disk, a_follower_does_not_fill_its_disk) {
    if (!own_mounts())
        cr_skip_test("mounting is not permitted here");
    c = cluster_start(&(struct cluster_options){0});
    const char *data = c->nodes[1].data;
    node_kill(c, 1, SIGTERM);
    node_wipe(c, 1);
    cr_assert_eq(mkdir(data, 0700), 0);
    if (mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", data, "tmpfs", 0, "size=200m") != 0)
        cr_skip_test("mounting is not permitted here");
    node_start(c, 1);
    cluster_wait_alive(c);
    client = cluster_client(c, -1);
    do {
        SHELL(c, 0, "mailroom mailbox delete a; mailroom mailbox create a");
    } while (leader_of(c, client, "a") == 1);
    UNTIL(c, all_have_replicas(client, 3));
    cr_expect_eq(publish_much(), 0);
    UNTIL(c, shell(c, "mailroom explain a | grep 'node n2 waits for room'") == 0);
    cr_expect_gt(free_bytes(data), 1u << 20); /* usually 7 to 12 MiB, and less on a busy machine */
    cluster_allow(c, "n2 a/0 erased"); /* the follower may need the room of its outdated copy */
    consume_all();
    UNTIL(c, free_bytes(data) > 100u << 20);
    UNTIL(c, shell(c, "mailroom --timeout 1s publish a more") == 0);
    mr_client_close(client, CLUSTER_WAIT_MS, NULL);
    node_kill(c, 1, SIGTERM);
    cr_expect_eq(umount(data), 0);
    cluster_end(c);
}
