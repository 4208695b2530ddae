// SPDX-License-Identifier: Apache-2.0
/*
 * The file `trial` of the data folder: how long the node has run a release whose level the cluster does not
 * have yet. It counts running time, so no step of a clock ends a trial.
 */
#ifndef MAILROOM_SUPERVISOR_TRIAL_FILE_H
#define MAILROOM_SUPERVISOR_TRIAL_FILE_H

#include "config/config.h"

struct trial_note {
    uint64_t level; /* of the release on trial; 0: there is no note */
    uint64_t start; /* of the controller's journal. A gap shows that the last release ran meanwhile */
    usec_t ran, length;
};

struct trial_note trial_file_read(const struct config *config);
/* Neither syncs nor reports an error: without the note, the trial starts again. */
void trial_file_write(const struct config *config, const struct trial_note *note);
void trial_file_remove(const struct config *config);

#endif
