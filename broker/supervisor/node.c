// SPDX-License-Identifier: Apache-2.0
#include "supervisor/node.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/level.h"
#include "base/log.h"
#include "base/storage_wait.h"
#include "config/machine.h"
#include "supervisor/child.h"
#include "supervisor/trial_file.h"

enum {
    NODE_FOLDER_MODE = 0700,
    NODE_FILE_MODE = 0600,
    NODE_LOCK_RETRY_MS = 20,
    NODE_LOCK_ENDING_MS = 500 /* the owner may be ending */
};

#define FAILED(detail, what, path)                                                                           \
    err_set((detail), ERR_IO, "%s %.150s: %s%s", (what), (path), strerror(errno),                            \
            errno == EROFS && getenv("INVOCATION_ID") ? "; see the unit's ReadWritePaths" : "")

static enum err check_folder(const char *path, struct err_detail *detail) {
    struct stat st;
    if (stat(path, &st) != 0)
        return FAILED(detail, "cannot use folder", path);
    if (!S_ISDIR(st.st_mode))
        return err_set(detail, ERR_IO, "%.150s is not a folder", path);
    if (access(path, R_OK | W_OK | X_OK) != 0)
        return FAILED(detail, "cannot use folder", path);
    return ERR_OK;
}

/* mkdir -p */
static enum err make_folder(const char *path, struct err_detail *detail) {
    char part[CONFIG_PATH_BYTES_MAX + 1];
    snprintf(part, sizeof part, "%s", path);
    for (char *slash = strchr(part + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = 0;
        if (mkdir(part, NODE_FOLDER_MODE) != 0 && errno != EEXIST)
            return FAILED(detail, "cannot create folder", part);
        *slash = '/';
    }
    if (mkdir(part, NODE_FOLDER_MODE) != 0 && errno != EEXIST)
        return FAILED(detail, "cannot create folder", part);
    return check_folder(part, detail);
}

/* Whether make_folder would succeed; checks the deepest existing folder. */
static enum err check_makeable(const char *path, struct err_detail *detail) {
    char part[CONFIG_PATH_BYTES_MAX + 1];
    snprintf(part, sizeof part, "%s", path);
    while (access(part, F_OK) != 0 && errno == ENOENT) {
        char *slash = strrchr(part, '/');
        if (!slash)
            return check_folder(".", detail);
        slash[slash == part] = 0;
    }
    return check_folder(part, detail);
}

static enum err take_lock(const char *data, int *lock, struct err_detail *detail) {
    char path[CONFIG_PATH_BYTES_MAX + 8], text[32];
    snprintf(path, sizeof path, "%s/lock", data);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, NODE_FILE_MODE);
    if (fd < 0)
        return FAILED(detail, "cannot open", path);
    /* There is no event when another process ends, so check repeatedly for a limited time. */
    for (int waited = 0; flock(fd, LOCK_EX | LOCK_NB) != 0; waited += NODE_LOCK_RETRY_MS) {
        char number[32] = "";
        pid_t owner = pread(fd, number, sizeof number - 1, 0) > 0 ? (pid_t)strtol(number, NULL, 10) : 0;
        bool gone = owner > 0 && kill(owner, 0) != 0 && errno == ESRCH;
        if (waited >= (gone ? NODE_LOCK_WAIT_MS : NODE_LOCK_ENDING_MS)) {
            close(fd);
            return err_set(detail, ERR_BUSY, "data folder %.150s is in use by another mailroomd (pid %d)",
                           data, owner);
        }
        poll(NULL, 0, NODE_LOCK_RETRY_MS);
    }
    int n = snprintf(text, sizeof text, "%d\n", getpid());
    bool written = pwrite(fd, text, (size_t)n, 0) == n && ftruncate(fd, n) == 0;
    if (!written && errno != ENOSPC && errno != EDQUOT) { /* the lock holds without the number */
        enum err e = FAILED(detail, "cannot write", path);
        close(fd);
        return e;
    }
    *lock = fd;
    return ERR_OK;
}

/* Remove sockets of ended processes: the lock proves that none is alive. */
static void sweep_sockets(const char *run) {
    DIR *dir = opendir(run);
    if (!dir)
        return;
    for (struct dirent *entry; (entry = readdir(dir));) {
        const char *dot = strrchr(entry->d_name, '.');
        if (dot && strcmp(dot, ".sock") == 0)
            unlinkat(dirfd(dir), entry->d_name, 0);
    }
    closedir(dir);
}

/* ---- shards ---- */

static bool sync_folder(const char *folder) {
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool done = fsync(fd) == 0;
    close(fd);
    return done;
}

/* Write the whole file or nothing: to a temporary file, which is synced and renamed. */
static enum err write_file(const char *folder, const char *name, const char *text,
                           struct err_detail *detail) {
    WAITS_FOR_STORAGE;
    char path[CONFIG_PATH_BYTES_MAX + 8], beside[CONFIG_PATH_BYTES_MAX + 16];
    ssize_t size = (ssize_t)strlen(text);
    snprintf(path, sizeof path, "%s/%s", folder, name);
    snprintf(beside, sizeof beside, "%.*s.new", CONFIG_PATH_BYTES_MAX + 8, path);
    int fd = open(beside, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, NODE_FILE_MODE);
    if (fd < 0)
        return FAILED(detail, "cannot write", beside);
    bool done = write(fd, text, (size_t)size) == size && fsync(fd) == 0;
    close(fd);
    if (!done || rename(beside, path) != 0 || !sync_folder(folder))
        return FAILED(detail, "cannot write", path);
    return ERR_OK;
}

enum err node_write_file(const struct config *config, const char *name, const char *text,
                         struct err_detail *detail) {
    return write_file(config->data, name, text, detail);
}

static unsigned shards_by_cores(void) {
    unsigned cores = machine_share("").cores;
    return cores < CONFIG_SHARDS_AUTO_MAX ? cores : CONFIG_SHARDS_AUTO_MAX;
}

static void warn_of_few_shards(unsigned shards) {
    unsigned fitting = shards_by_cores();
    if (fitting >= 2 * shards)
        log_warn("this machine has cores for %u shards, but the data folder was created with %u: replace the node "
                 "to use them, or set 'shards: %u' to end this warning",
                 fitting, shards, shards);
}

/* The number in the data folder, else that of the configuration. *fresh: the data folder is new. */
static enum err choose_shards(struct config *config, bool *fresh, struct err_detail *detail) {
    char path[CONFIG_PATH_BYTES_MAX + 8], text[16] = "", *end;
    snprintf(path, sizeof path, "%s/shards", config->data);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    *fresh = fd < 0 && errno == ENOENT;
    if (fd < 0 && !*fresh)
        return FAILED(detail, "cannot read", path);
    if (*fresh && !config->shards) /* auto */
        config->shards = shards_by_cores();
    if (*fresh)
        return config_check_ports(config, config->shards, detail);
    ssize_t n = read(fd, text, sizeof text - 1);
    close(fd);
    long number = strtol(text, &end, 10);
    if (n <= 0 || number < 1 || number > CONFIG_SHARDS_MAX || strcmp(end, "\n") != 0)
        return err_set(detail, ERR_IO, "%.150s is damaged, expected a number from 1 to %d", path,
                       CONFIG_SHARDS_MAX);
    unsigned created = (unsigned)number;
    if (config->shards && config->shards != created)
        return err_set(detail, ERR_INVALID,
                       "shards is %u, but the data folder was created with %u; set it to %u or auto",
                       config->shards, created, created);
    config->shards = created;
    return config_check_ports(config, config->shards, detail);
}

/* ---- owner ---- */

/* Without the file, the folder is new or of an earlier release. */
static enum err check_owner_file(const struct config *config, struct err_detail *detail) {
    char path[CONFIG_PATH_BYTES_MAX + 8], node[CONFIG_NAME_BYTES_MAX + 1], cluster[CONFIG_NAME_BYTES_MAX + 1];
    snprintf(path, sizeof path, "%s/owner", config->data);
    FILE *f = fopen(path, "re");
    if (!f)
        return errno == ENOENT || errno == ENOTDIR ? ERR_OK : FAILED(detail, "cannot read", path);
    static_assert(CONFIG_NAME_BYTES_MAX == 64, "the widths below");
    int fields = fscanf(f, "node %64s of cluster %64s", node, cluster);
    fclose(f);
    if (fields != 2)
        return err_set(detail, ERR_IO, "%.150s is damaged, expected 'node NAME of cluster NAME'", path);
    if (strcmp(node, config->node) == 0 && strcmp(cluster, config->cluster) == 0)
        return ERR_OK;
    return err_set(detail, ERR_INVALID, TEXT_OTHER_FOLDER, config->data, node, cluster, config->node,
                   config->cluster);
}

/* ---- the account ---- */

/* A start as root leaves segments that the node's account cannot open. Restarts would not help. */
static enum err check_segments(const char *data, const char *journal, struct err_detail *detail) {
    char path[CONFIG_PATH_BYTES_MAX + 32];
    snprintf(path, sizeof path, "%s/%s", data, journal);
    DIR *dir = opendir(path);
    bool denied = !dir && errno == EACCES;
    for (struct dirent *entry; dir && !denied && (entry = readdir(dir));) {
        const char *dot = strrchr(entry->d_name, '.');
        denied = dot && strcmp(dot, ".seg") == 0 && faccessat(dirfd(dir), entry->d_name, R_OK, AT_EACCESS) != 0 &&
                 errno == EACCES;
    }
    if (dir)
        closedir(dir);
    if (!denied)
        return ERR_OK;
    return err_set(detail, ERR_INVALID,
                   "%.120s has files that this user cannot read, as after a start as root: run 'chown -R %u' on the "
                   "data folder",
                   path, geteuid());
}

static enum err check_journals(const struct config *config, struct err_detail *detail) {
    enum err e = check_segments(config->data, "controller", detail);
    for (unsigned i = 0; !e && i < config->shards; i++) {
        char name[24];
        snprintf(name, sizeof name, "shard-%u", i);
        e = check_segments(config->data, name, detail);
    }
    return e;
}

static void warn_of_root(const char *data) {
    struct stat st;
    if (geteuid() == 0 && stat(data, &st) == 0 && st.st_uid != 0)
        log_warn("this node runs as root in the folder of user %u: run 'chown -R %u' on %s before that user starts it",
                 st.st_uid, st.st_uid, data);
}

/* ---- the release level ---- */

/* *level: 0 without the file. */
static enum err read_level(const struct config *config, unsigned *level, char release[32],
                           struct err_detail *detail) {
    WAITS_FOR_STORAGE;
    char path[CONFIG_PATH_BYTES_MAX + 8];
    *level = 0;
    snprintf(path, sizeof path, "%s/level", config->data);
    FILE *f = fopen(path, "re");
    if (!f)
        return errno == ENOENT || errno == ENOTDIR ? ERR_OK : FAILED(detail, "cannot read", path);
    int fields = fscanf(f, "%u of release %31s", level, release);
    fclose(f);
    if (fields != 2)
        return err_set(detail, ERR_IO, "%.150s is damaged, expected 'NUMBER of release VERSION'", path);
    return ERR_OK;
}

enum err node_check_level(const struct config *config, struct err_detail *detail) {
    unsigned level;
    char release[32];
    enum err e = read_level(config, &level, release, detail);
    if (e || level <= mailroom_level)
        return e;
    return err_set(
        detail, ERR_INVALID,
        "mailroomd %.31s is too old for data folder %.100s: the whole cluster has been upgraded to "
        "%s, start that or a newer one",
        mailroom_release, config->data, release);
}

enum err node_note_level(const struct config *config, unsigned level, struct err_detail *detail) {
    char text[64], release[32];
    unsigned noted;
    if (read_level(config, &noted, release, detail) == ERR_OK && noted >= level)
        return ERR_OK;
    snprintf(text, sizeof text, "%u of release %.31s\n", level, mailroom_release);
    if (level == mailroom_level)
        trial_file_remove(config);
    return write_file(config->data, "level", text, detail);
}

unsigned node_level(const struct config *config) {
    unsigned level;
    char release[32];
    struct err_detail detail;
    return read_level(config, &level, release, &detail) == ERR_OK ? level : 0;
}

/* ---- a second cluster ---- */

enum err node_note_superseded(const struct config *config, const char *peer, struct err_detail *detail) {
    return write_file(config->data, "second-cluster", peer, detail);
}

void node_superseded(const struct config *config, char *peer, size_t size) {
    WAITS_FOR_STORAGE;
    char path[CONFIG_PATH_BYTES_MAX + 16];
    snprintf(path, sizeof path, "%s/second-cluster", config->data);
    FILE *f = fopen(path, "re");
    peer[0] = 0;
    if (!f)
        return;
    if (!fgets(peer, (int)size, f) || !peer[0])
        snprintf(peer, size, "?");
    fclose(f);
}

/* ---- opening ---- */

static bool has_file(const struct config *config, const char *name) {
    char path[CONFIG_PATH_BYTES_MAX + 16];
    snprintf(path, sizeof path, "%s/%s", config->data, name);
    return access(path, F_OK) == 0;
}

bool node_lacks_run_folder(const struct config *config) {
    struct err_detail detail;
    bool missing = access(config->run, F_OK) != 0 && errno == ENOENT;
    return missing && check_makeable(config->run, &detail) != ERR_OK;
}

enum err node_check(struct config *config, struct err_detail *detail) {
    bool fresh;
    enum err e = check_makeable(config->data, detail);
    if (!e && !node_lacks_run_folder(config))
        e = check_makeable(config->run, detail);
    if (!e)
        e = check_owner_file(config, detail);
    if (!e)
        e = node_check_level(config, detail);
    if (!e)
        e = choose_shards(config, &fresh, detail);
    if (!e)
        e = check_journals(config, detail);
    if (!e && !fresh && !has_file(config, "owner") && !has_file(config, "level"))
        e = err_set(
            detail, ERR_INVALID,
            "data folder %.120s is from a build before release 0.1.0, which this one cannot continue: "
            "start the node with an empty one",
            config->data);
    return e;
}

static enum err open_folders(struct config *config, bool with_run, int *lock, struct err_detail *detail) {
    enum err e = check_owner_file(config, detail);
    if (!e)
        e = node_check_level(config, detail);
    if (!e)
        e = make_folder(config->data, detail);
    if (!e && with_run)
        e = make_folder(config->run, detail);
    if (!e)
        e = take_lock(config->data, lock, detail);
    if (e)
        return e;
    bool fresh;
    e = choose_shards(config, &fresh, detail);
    if (!e)
        e = check_journals(config, detail);
    if (!e && fresh) { /* write the files that identify the data folder */
        char shards[16], owner[2 * CONFIG_NAME_BYTES_MAX + 32];
        snprintf(owner, sizeof owner, "node %s of cluster %s\n", config->node, config->cluster);
        snprintf(shards, sizeof shards, "%u\n", config->shards);
        e = write_file(config->data, "owner", owner, detail);
        if (!e)
            e = write_file(config->data, "shards", shards, detail);
    }
    if (e) {
        close(*lock);
        *lock = -1;
    }
    return e;
}

enum err node_open_data(struct config *config, int *lock, struct err_detail *detail) {
    return open_folders(config, false, lock, detail);
}

enum err node_open(struct config *config, int *lock, struct err_detail *detail) {
    bool auto_shards = config->shards == 0;
    enum err e = open_folders(config, true, lock, detail);
    if (e)
        return e;
    if (auto_shards)
        warn_of_few_shards(config->shards);
    warn_of_root(config->data);
    sweep_sockets(config->run);
    return ERR_OK;
}

enum err node_check_journal(const struct config *config, const char *role, unsigned index,
                            struct err_detail *detail) {
    WAITS_FOR_STORAGE;
    char path[CONFIG_PATH_BYTES_MAX + 32];
    if (strcmp(role, "shard") == 0)
        snprintf(path, sizeof path, "%s/shard-%u/identity", config->data, index);
    else if (strcmp(role, "controller") == 0)
        snprintf(path, sizeof path, "%s/controller/identity", config->data);
    else
        return ERR_OK;
    if (access(path, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR))
        return ERR_OK;
    return err_set(detail, ERR_IO,
                   "the data folder is gone or emptied, and the open files of %s/%u may be the only copy. "
                   "Put the folder back, or make a backup before the node stops",
                   role, index);
}

enum err node_take_over(const struct config *now, struct config *next, struct err_detail *detail) {
    const struct {
        const char *key, *now, *next, *needs;
    } fixed[] = {
        {"node", now->node, next->node, "a restart with a new data folder"},
        {"data", now->data, next->data, "a restart"},
        {"run", now->run, next->run, "a restart"},
        {"cluster.name", now->cluster, next->cluster, "a restart with a new data folder"},
    };
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++)
        if (strcmp(fixed[i].now, fixed[i].next) != 0)
            return err_set(detail, ERR_INVALID, "%s: %.80s, but the running node has %.80s: this needs %s",
                           fixed[i].key, fixed[i].next, fixed[i].now, fixed[i].needs);
    enum err e = node_check_level(next, detail);
    bool fresh;
    return e ? e : choose_shards(next, &fresh, detail);
}

/* ---- the tree ---- */

/* In start order. Controller and shards hand over their leaderships when they stop, so they get the
 * longest time. Without a controller, the node learns of no change in the cluster. */
static const struct child_spec kinds[] = {
    {"controller", 0, 0, RESTART_PERMANENT, 60 * USEC_S, 5 * USEC_S, .significant = true},
    {"gateway", 0, 1, RESTART_PERMANENT, 60 * USEC_S, 5 * USEC_S},
    {"shard", 0, 2, RESTART_PERMANENT, 60 * USEC_S, 10 * USEC_S, .stops_by_itself = true},
    {"admin", 0, 3, RESTART_PERMANENT, 60 * USEC_S, 2 * USEC_S, .expendable = true},
    {"amqp", 0, 4, RESTART_PERMANENT, 60 * USEC_S, 2 * USEC_S, .spare = true},
    {CHILD_ROLE_OLD, 0, 4, RESTART_TEMPORARY, 60 * USEC_S, 2 * USEC_S, .spare = true},
};

/* The children that fit beside the controller, the shards and admin. */
static unsigned front_places(const struct config *config) {
    return TREE_CHILDREN_MAX - 2 - config->shards;
}

/* Of each role, if all amqp processes can have their old generations. */
static unsigned fronts_max(const struct config *config) {
    unsigned fitting = front_places(config) / (2 + CHILD_GENERATIONS_MAX);
    return fitting < 1 ? 1 : fitting < CONFIG_FRONTS_MAX ? fitting : CONFIG_FRONTS_MAX;
}

/* The tree has all places that any setting needs, so that a reload can change their use (old.c). */
static unsigned places_for(const char *role, const struct config *config) {
    unsigned fronts = fronts_max(config), left = front_places(config) - 2 * fronts;
    if (strcmp(role, "gateway") == 0 || strcmp(role, "amqp") == 0)
        return fronts;
    if (strcmp(role, CHILD_ROLE_OLD) == 0)
        return left < CHILD_GENERATIONS_MAX * fronts ? left : CHILD_GENERATIONS_MAX * fronts;
    return strcmp(role, "shard") == 0 ? config->shards : 1;
}

/* configured 0: by the cores, as far as the memory has room for the largest messages in each process. */
static unsigned fronts_wanted(const struct config *config, unsigned configured) {
    enum { CORES_FOR_ONE = 4, MEMORY_FOR_ONE = 256 << 20 };
    uint64_t count = configured, by_memory = config->memory_bytes_max / MEMORY_FOR_ONE;
    if (!count) {
        count = (machine_share("").cores + CORES_FOR_ONE - 1) / CORES_FOR_ONE;
        count = count < by_memory ? count : by_memory;
    }
    return count < 1 ? 1 : count < fronts_max(config) ? (unsigned)count : fronts_max(config);
}

unsigned node_gateways(const struct config *config) {
    return fronts_wanted(config, config->gateways);
}

unsigned node_amqp_processes(const struct config *config) {
    bool has_port = config->listen_amqp.text[0] || config->listen_amqp_plain.text[0];
    return has_port ? fronts_wanted(config, config->amqp_processes) : 0;
}

unsigned node_children(const struct config *config, struct child_spec *out) {
    unsigned count = 0;
    for (size_t k = 0; k < sizeof kinds / sizeof kinds[0]; k++) {
        unsigned times = places_for(kinds[k].role, config);
        for (unsigned i = 0; i < times; i++) {
            out[count] = kinds[k];
            out[count].spare |= i > 0 && strcmp(kinds[k].role, "gateway") == 0;
            out[count++].index = i;
        }
    }
    return count;
}

/* Further front processes count like shards: in a bad upgrade, all of them die until it is undone. */
unsigned node_restarts_max(const struct config *config) {
    unsigned amqp = node_amqp_processes(config);
    unsigned shares = config->shards + node_gateways(config) - 1 + (amqp ? amqp - 1 : 0);
    return TREE_RESTARTS_BASE + TREE_RESTARTS_PER_SHARD * (shares < CONFIG_SHARDS_MAX ? shares : CONFIG_SHARDS_MAX);
}
