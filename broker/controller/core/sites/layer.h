// SPDX-License-Identifier: Apache-2.0
/* Standby sites, promotions, and the trial of an upgrade. */
#ifndef MAILROOM_CONTROLLER_SITES_LAYER_H
#define MAILROOM_CONTROLLER_SITES_LAYER_H

#include "controller/core/nodes/layer.h"

/* ---- sites.c; for the files of this folder ---- */
bool sites_switch_is_new(const struct controller *c);

/* ---- promotion.c; for the files of this folder ---- */
size_t promotion_checkpoint_offset(const struct body *proposal);

/* ---- trial.c; for the files of this folder ---- */
uint32_t trial_level(struct controller *c); /* to which the cluster may rise without an operator */
/* Whether the release levels allow the command. *wait: ask again at a later tick, whatever the result. */
enum err trial_check(struct controller *c, const struct command *command, bool by_operator, bool *wait,
                     struct err_detail *detail);
void trial_add(struct controller *c, Mr__ClusterStatus *status);
void trial_tick(struct controller *c);

/* ---- promotion_survey.c; for the files of this folder ---- */
enum { SURVEY_NAMES_BYTES = 100 };

/* A summary of the heartbeats of some nodes. */
struct promotion_survey {
    size_t present;
    char missing[SURVEY_NAMES_BYTES];
    const char *listener, *heard; /* a node that hears a working cluster, and whom it hears */
    const char *ahead;            /* the node with the longest log, if that is not this one */
    bool have_listened;
};

/* Names the nodes that a promise waits for. */
void promotion_describe(struct controller *c, char text[ERR_DETAIL_BYTES]);
struct promotion_survey promotion_survey(struct controller *c, const struct metadata *m,
                                         const struct node_set *nodes);

#endif
