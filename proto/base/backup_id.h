// SPDX-License-Identifier: Apache-2.0
/* The id of a backup is the producer of its restored messages. */
#ifndef MAILROOM_BASE_BACKUP_ID_H
#define MAILROOM_BASE_BACKUP_ID_H

/* No batch is stored under this id. Asked for its last sequence, a leader names how many messages the
 * partition has got from all backups. */
#define BACKUP_ID_OF_ALL "all the backups."

#endif
