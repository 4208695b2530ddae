// SPDX-License-Identifier: Apache-2.0
#include "supervisor/node.h"
#include "supervisor/trial_file.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/level.h"
#include "supervisor/child.h"
#include "tests/world/story.h"

const char mailroom_release[] = "2.0.0";

static char folder[64];

static void make_folder(void) {
    snprintf(folder, sizeof folder, "/tmp/mr-node-XXXXXX");
    cr_assert_not_null(mkdtemp(folder));
}

static void remove_folder(void) {
    char command[96];
    snprintf(command, sizeof command, "rm -rf %s", folder);
    cr_assert_eq(system(command), 0);
}

static struct config config_with(unsigned shards) {
    struct config c;
    struct config_errors errors;
    char text[512], number[16];
    snprintf(number, sizeof number, "%u", shards);
    int n =
        snprintf(text, sizeof text,
                 "node: n1\ndata: %s/a/data\nshards: %s\ncluster: {name: c, initial: {n1: 127.0.0.1:7410}}\n",
                 folder, shards ? number : "auto");
    cr_assert_eq(config_parse("m", text, (size_t)n, &c, &errors), ERR_OK, "%s", errors.text);
    return c;
}

static const char *inside(const char *name) {
    static char path[128];
    snprintf(path, sizeof path, "%s/a/data/%s", folder, name);
    return path;
}

static void put_file(const char *name, const char *text) {
    FILE *f = fopen(inside(name), "w");
    fputs(text, f);
    fclose(f);
}

static enum err open_and_close(unsigned shards, unsigned *settled, struct err_detail *d) {
    struct config c = config_with(shards);
    int lock = -1;
    enum err e = node_open(&c, &lock, d);
    *settled = c.shards;
    cr_assert_eq(e == ERR_OK, lock >= 0);
    if (lock >= 0)
        close(lock);
    config_free(&c);
    return e;
}

#define STORY(suite, name) STORY_BETWEEN(make_folder, remove_folder, suite, name)

STORY(node, the_first_start_stores_the_number_of_shards) {
    struct err_detail d = {0};
    unsigned shards;
    cr_assert_eq(open_and_close(3, &shards, &d), ERR_OK, "%s", d.text);
    cr_assert_eq(open_and_close(0, &shards, &d), ERR_OK, "%s", d.text);
    cr_assert_eq(shards, 3, "auto means the stored number");
    cr_assert_eq(open_and_close(4, &shards, &d), ERR_INVALID);
    cr_assert_str_eq(d.text, "shards is 4, but the data folder was created with 3; set it to 3 or auto");
}

STORY(node, a_folder_belongs_to_one_node_of_one_cluster) {
    struct config c = config_with(1);
    struct err_detail d = {0};
    unsigned shards;
    int lock = -1;
    cr_assert_eq(open_and_close(1, &shards, &d), ERR_OK, "%s", d.text);
    strcpy(c.node, "n2");
    cr_assert_eq(node_open(&c, &lock, &d), ERR_INVALID);
    cr_assert_eq(lock, -1);
    cr_assert_not_null(strstr(d.text, "belongs to node n1 of cluster c"), "%s", d.text);
    cr_assert_not_null(strstr(d.text, "or an empty data folder"), "%s", d.text);
    cr_assert_eq(node_check(&c, &d), ERR_INVALID);
    strcpy(c.node, "n1");
    strcpy(c.cluster, "d");
    cr_assert_eq(node_check(&c, &d), ERR_INVALID);
    config_free(&c);
    put_file("owner", "n1\n");
    cr_assert_eq(open_and_close(1, &shards, &d), ERR_IO);
    cr_assert_not_null(strstr(d.text, "owner is damaged"), "%s", d.text);
}

STORY(node, the_trial_of_another_release_does_not_prevent_a_start) {
    struct config c = config_with(1);
    struct err_detail d = {0};
    int lock;
    cr_assert_eq(node_open(&c, &lock, &d), ERR_OK, "%s", d.text);
    close(lock);
    cr_expect_eq(node_note_level(&c, LEVEL_OLDEST - 1, &d), ERR_OK);
    trial_file_write(&c, &(struct trial_note){.level = LEVEL_OLDEST});
    cr_expect_eq(node_check(&c, &d), ERR_OK, "%s", d.text);
    trial_file_write(&c, &(struct trial_note){.level = RELEASE_LEVEL});
    cr_expect_eq(node_note_level(&c, LEVEL_OLDEST, &d), ERR_OK);
    cr_expect_eq(trial_file_read(&c).level, RELEASE_LEVEL, "the trial goes on at a level in between");
    cr_expect_eq(node_note_level(&c, RELEASE_LEVEL, &d), ERR_OK);
    cr_expect_eq(trial_file_read(&c).level, 0);
    config_free(&c);
}

STORY(node, an_earlier_release_cannot_start_after_the_cluster_is_upgraded) {
    struct config c = config_with(1);
    struct err_detail d = {0};
    int lock;
    mailroom_level = 2;
    cr_assert_eq(node_open(&c, &lock, &d), ERR_OK, "%s", d.text);
    close(lock);
    cr_expect_eq(node_level(&c), 0);
    cr_expect_eq(node_note_level(&c, 2, &d), ERR_OK);
    cr_expect_eq(node_level(&c), 2);
    cr_expect_eq(node_check(&c, &d), ERR_OK, "this release is new enough: %s", d.text);
    put_file("level", "3 of release 2.1.0\n");
    cr_expect_eq(node_note_level(&c, 2, &d), ERR_OK, "the stored level must not decrease");
    cr_expect_eq(node_check(&c, &d), ERR_INVALID);
    cr_expect_eq(node_take_over(&c, &c, &d), ERR_INVALID);
    cr_expect_eq(node_open(&c, &lock, &d), ERR_INVALID);
    cr_expect_not_null(strstr(d.text, "mailroomd 2.0.0 is too old"), "%s", d.text);
    cr_expect_not_null(strstr(d.text, "2.1.0"), "%s", d.text);
    put_file("level", "?");
    cr_expect_eq(node_open(&c, &lock, &d), ERR_IO);
    config_free(&c);
}

STORY(node, auto_means_the_number_of_cores_at_the_first_start) {
    struct err_detail d = {0};
    unsigned first, second;
    cr_assert_eq(open_and_close(0, &first, &d), ERR_OK, "%s", d.text);
    cr_assert(first >= 1 && first <= CONFIG_SHARDS_AUTO_MAX);
    cr_assert_eq(open_and_close(0, &second, &d), ERR_OK);
    cr_assert_eq(first, second);
}

STORY(node, a_damaged_shards_file_is_reported) {
    static const char *const texts[] = {"", "0\n", "65\n", "2", "two\n", "2\n3\n"};
    struct err_detail d = {0};
    unsigned shards;
    cr_assert_eq(open_and_close(2, &shards, &d), ERR_OK);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        put_file("shards", texts[i]);
        cr_assert_eq(open_and_close(0, &shards, &d), ERR_IO, "'%s'", texts[i]);
        cr_assert_not_null(strstr(d.text, "is damaged, expected a number from 1 to 64"), "%s", d.text);
    }
}

STORY(node, the_stored_number_of_shards_must_not_overlap_other_ports) {
    struct err_detail d = {0};
    unsigned shards;
    cr_assert_eq(open_and_close(2, &shards, &d), ERR_OK);
    put_file("shards", "64\n");
    struct config c = config_with(0);
    int lock = -1;
    c.listen_admin.port = 7470;
    cr_assert_eq(node_open(&c, &lock, &d), ERR_INVALID);
    cr_assert_not_null(strstr(d.text, "admin port 7470"), "%s", d.text);
    config_free(&c);
}

STORY(node, only_one_mailroomd_can_use_a_folder) {
    struct config c = config_with(1);
    struct err_detail d = {0};
    int lock = -1, second = -1;
    cr_assert_eq(node_open(&c, &lock, &d), ERR_OK);
    cr_assert_eq(node_open(&c, &second, &d), ERR_BUSY);
    cr_assert_eq(second, -1);
    cr_assert_not_null(strstr(d.text, "is in use by another mailroomd (pid "), "%s", d.text);
    close(lock);
    cr_assert_eq(node_open(&c, &lock, &d), ERR_OK, "the folder is free again");
    close(lock);
    config_free(&c);
}

STORY(node, sockets_of_earlier_processes_are_deleted) {
    struct err_detail d = {0};
    struct stat st;
    unsigned shards;
    cr_assert_eq(open_and_close(1, &shards, &d), ERR_OK);
    put_file("run/shard-0.7.sock", "");
    put_file("run/notes", "");
    cr_assert_eq(open_and_close(1, &shards, &d), ERR_OK);
    cr_assert_neq(stat(inside("run/shard-0.7.sock"), &st), 0);
    cr_assert_eq(stat(inside("run/notes"), &st), 0);
}

STORY(node, a_folder_that_cannot_be_created_is_reported) {
    struct err_detail d = {0};
    unsigned shards;
    char path[96];
    snprintf(path, sizeof path, "%s/a", folder);
    FILE *f = fopen(path, "w");
    fclose(f);
    cr_assert_eq(open_and_close(1, &shards, &d), ERR_IO);
    cr_assert_not_null(strstr(d.text, "cannot create folder"), "%s", d.text);
}

STORY(node, a_node_has_these_processes) {
    struct config c = config_with(2);
    struct child_spec s[TREE_CHILDREN_MAX];
    static const char *const order[] = {"controller", "gateway", "shard", "shard", "admin"};
    unsigned count = node_children(&c, s), fixed = 0;
    for (unsigned i = 0; i < count; i++) {
        if (s[i].spare)
            continue;
        cr_assert_lt(fixed, 5, "the rest are places for front processes");
        cr_assert_str_eq(s[i].role, order[fixed]);
        cr_assert_eq(s[i].index, fixed == 3 ? 1 : 0);
        cr_assert_eq(s[i].restart, RESTART_PERMANENT);
        cr_assert(fixed++ != 3 || s[i].rank == s[i - 1].rank, "shards must recover in parallel");
    }
    cr_assert_eq(fixed, 5);
    c.gateways = CONFIG_FRONTS_MAX;
    for (c.shards = 1; c.shards <= CONFIG_SHARDS_MAX; c.shards++) {
        cr_assert_leq(node_children(&c, s), TREE_CHILDREN_MAX);
        cr_assert_str_eq(s[node_gateways(&c)].role, "gateway");
        cr_assert_str_eq(s[node_gateways(&c) + c.shards + 2].role, "amqp");
    }
    config_free(&c);
}
