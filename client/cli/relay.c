// SPDX-License-Identifier: Apache-2.0
/*
 * A relay starts a command with a pipe or socket as its output, and the command's children inherit that. So
 * the output is relayed if all ancestors up to the relay have the same one. A container's exec is outside the
 * PID namespace, and shows as the parent 0 of a process other than the first.
 */
#include "client/cli/relay.h"

#include <glob.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct process {
    char name[64];
    long parent;
};

static bool process_read(long pid, struct process *out) {
    char path[64], line[256] = "";
    snprintf(path, sizeof path, "/proc/%ld/stat", pid);
    FILE *file = fopen(path, "re");
    if (!file)
        return false;
    size_t size = fread(line, 1, sizeof line - 1, file); /* PID (NAME) STATE PARENT ... */
    fclose(file);
    const char *open = strchr(line, '('), *close = strrchr(line, ')');
    if (!open || !close || close + strlen(") S ") >= line + size)
        return false;
    snprintf(out->name, sizeof out->name, "%.*s", (int)(close - open - 1), open + 1);
    out->parent = strtol(close + strlen(") S "), NULL, 10);
    return true;
}

static bool is_same_file(const char *path, const struct stat *output) {
    struct stat other;
    return stat(path, &other) == 0 && other.st_dev == output->st_dev && other.st_ino == output->st_ino;
}

/* The programs that change the user pass their output on, but hide their descriptors. */
static bool shares_output(long pid, const char *name, const struct stat *output) {
    char path[64];
    snprintf(path, sizeof path, "/proc/%ld/fd/1", pid);
    if (access(path, F_OK) == 0)
        return is_same_file(path, output);
    return strcmp(name, "sudo") == 0 || strcmp(name, "su") == 0 || strcmp(name, "runuser") == 0;
}

/* The relay's own command may have redirected its output, as with `exec > >(sort)`. */
static bool is_local_input(const struct stat *pipe) {
    glob_t inputs = {0};
    bool found = false;
    glob("/proc/[0-9]*/fd/0", GLOB_NOSORT, NULL, &inputs);
    for (size_t i = 0; i < inputs.gl_pathc && !found; i++)
        found = is_same_file(inputs.gl_pathv[i], pipe);
    globfree(&inputs);
    return found;
}

static const char *relay_above(const struct stat *output) {
    struct process p;
    for (long pid = getpid(); process_read(pid, &p); pid = p.parent) {
        if (strcmp(p.name, "sshd") == 0 || strcmp(p.name, "sshd-session") == 0)
            return "sshd";
        if (pid == 1 || !shares_output(pid, p.name, output))
            return NULL;
        if (p.parent == 0)
            return "the container's exec";
    }
    return NULL;
}

const char *relay_of_output(void) {
    struct stat output;
    if (fstat(STDOUT_FILENO, &output) != 0 || !(S_ISFIFO(output.st_mode) || S_ISSOCK(output.st_mode)))
        return NULL;
    const char *relay = relay_above(&output);
    return relay && S_ISFIFO(output.st_mode) && is_local_input(&output) ? NULL : relay;
}
