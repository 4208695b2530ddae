// SPDX-License-Identifier: Apache-2.0
/* Replies about mailboxes. status.c reads them into the model's structs, from which status_public.c derives
 * the public ones. All results belong to `info`. */
#ifndef MAILROOM_CLIENT_STATUS_H
#define MAILROOM_CLIENT_STATUS_H

#include "client/lib/admin/admin_private.h"
#include "model/status/status.h"

/* These two move the times in the reply to this machine's clock. */
void status_read_partition(struct info *info, Mr__PartitionShow *in, struct partition_status *out);
void status_read_list(struct info *info, const Mr__Response *response, struct status_list *out);

mr_partition_info status_public_partition(struct info *info, const struct partition_status *in);
mr_stats status_public_list(struct info *info, const struct status_list *in);

#endif
