// SPDX-License-Identifier: Apache-2.0
#include "supervisor/trial_file.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/storage_wait.h"

enum { PATH_BYTES = CONFIG_PATH_BYTES_MAX + 8, FILE_MODE = 0600 };

static const char *path_of(const struct config *config, char path[PATH_BYTES]) {
    snprintf(path, PATH_BYTES, "%s/trial", config->data);
    return path;
}

/* The file has the note twice, so that damage cannot end a trial. */
struct trial_note trial_file_read(const struct config *config) {
    WAITS_FOR_STORAGE;
    char path[PATH_BYTES];
    struct trial_note copies[2];
    int fd = open(path_of(config, path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return (struct trial_note){0};
    bool whole = read(fd, copies, sizeof copies) == (ssize_t)sizeof copies &&
                 memcmp(&copies[0], &copies[1], sizeof *copies) == 0;
    close(fd);
    return whole ? copies[0] : (struct trial_note){0};
}

/* In place, which also works on a full disk. */
void trial_file_write(const struct config *config, const struct trial_note *note) {
    WAITS_FOR_STORAGE;
    char path[PATH_BYTES];
    const struct trial_note copies[] = {*note, *note};
    int fd = open(path_of(config, path), O_WRONLY | O_CREAT | O_CLOEXEC, FILE_MODE);
    if (fd < 0)
        return;
    if (write(fd, copies, sizeof copies) != (ssize_t)sizeof copies)
        unlink(path);
    close(fd);
}

void trial_file_remove(const struct config *config) {
    WAITS_FOR_STORAGE;
    char path[PATH_BYTES];
    unlink(path_of(config, path));
}
