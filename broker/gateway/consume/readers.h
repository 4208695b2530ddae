// SPDX-License-Identifier: Apache-2.0
/* What consume.c does differently for a reader: a consumer whose Subscribe has starts. */
#ifndef MAILROOM_GATEWAY_READERS_H
#define MAILROOM_GATEWAY_READERS_H

#include "gateway/consume/private.h"
#include "gateway/core/positions.h"

/* Why the mailbox cannot have this reader; or ERR_OK. name: what its address has resolved to. */
enum err reader_refusal(const struct map *map, const struct map_mailbox *box, const struct map_resolved *name,
                        const Mr__Subscribe *m, char text[ERR_DETAIL_BYTES]);
void reader_set_starts(struct consumer *c, const Mr__Subscribe *m);
/* Adds the start to the Attach, which then points to *start. */
void reader_fill_attach(const struct consumer *c, uint32_t partition, Mr__Attach *m, Mr__ReaderStart *start);
void reader_fill_subscribed(const struct consumer *c, Mr__Subscribed *m); /* the caller frees m->positions */
/* Tells the leaders soon what a reader has settled, for statistics. Does nothing for other consumers. */
void reader_report_later(struct gateway *g, struct consumer *c);
/* Sends that report now, if one is due. */
void reader_report(struct gateway *g, struct consumer *c);
/* Frees the credit, and replies. */
void reader_settle(struct session *s, const Mr__Settle *m, struct consumer *c,
                   const struct settlement *items);

#endif
