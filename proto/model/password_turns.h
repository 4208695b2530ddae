// SPDX-License-Identifier: Apache-2.0
/*
 * Several threads of a process may stretch passwords at once, but wrong passwords are tried no faster than if
 * one thread did all the work.
 *
 * For that, results are released one at a time. After a release, the next result waits for as long as its own
 * computation took, or until the released password has proved right. Nothing here depends on the user.
 *
 * Threads take turns in their order of arrival, so one that hashes many passwords keeps no login waiting.
 */
#ifndef MAILROOM_MODEL_PASSWORD_TURNS_H
#define MAILROOM_MODEL_PASSWORD_TURNS_H

#include <stdint.h>

/* So many threads may compute beside the first one; at the start, none. */
void password_turns_allow(unsigned further);
/* Also take turns with the other processes that have this file open for writing. Call it before any turn. */
void password_turns_share(int file);

/* Waits until the caller may compute. Returns the number of its turn, from 1. */
uint64_t password_turn_begin(void);
/* Waits until the caller may use its result. */
void password_turn_end(uint64_t turn, int64_t took_ms);
/* The password of this turn was right. 0 is ignored. */
void password_turn_proved(uint64_t turn);

#endif
