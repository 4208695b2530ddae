// SPDX-License-Identifier: Apache-2.0
/* A controller's own duties: applying the log, letting nodes join, and carrying out promotions. */
#ifndef MAILROOM_CONTROLLER_DUTIES_LAYER_H
#define MAILROOM_CONTROLLER_DUTIES_LAYER_H

#include "controller/core/requests/layer.h"

/* ---- group_machine.c; for the files of this folder ---- */
void group_open(struct controller *c);
void group_close(struct controller *c);
void group_restart(struct controller *c, struct body *checkpoint); /* see group_encode_start */
void group_form(struct controller *c); /* founder of a new cluster: start an election as the only voter */

/* ---- joining.c ---- */
controller_handler on_introduce;
void forming_introduced(struct controller *c, struct peer *p, const struct introduction *in);
/* for the files of this folder */
void forming_check(struct controller *c);

/* ---- site_changes.c; for the files of this folder ---- */
void sites_tick(struct controller *c);

/* ---- promotion_steps.c; for the files of this folder ---- */
void promotion_turn(struct controller *c);
void promotion_free(struct controller *c);
void on_inventory(struct controller_link *l, const void *message, struct body *body);

#endif
