// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps copies of the table of exchanges up to date.
 *
 * An edit adds or removes one exchange or one binding, and has no further effect: what a change causes, such
 * as the end of an auto-delete exchange, are edits of their own. So they also apply to a part of the table.
 * Applying a sequence again to a copy that has seen its start gives the same result.
 *
 * News are what a controller sends to its gateway and shards: the edits between two versions, or the whole
 * table, cut into pieces that fit into frames.
 */
#ifndef MAILROOM_MODEL_EXCHANGE_NEWS_H
#define MAILROOM_MODEL_EXCHANGE_NEWS_H

#include "model/exchanges.h"

enum {
    EXCHANGE_PIECE_BYTES = 1 << 19,
    EXCHANGES_ASKED_MAX = 16384 /* names that a client may have asked its gateway for */
};

/* In a client's copy, a name that begins with it stands for a mailbox that the user may not know. */
#define EXCHANGE_HIDDEN_MARK    '?'
#define EXCHANGE_HIDDEN_MAILBOX "-" /* what the client publishes to instead, to be denied */

/* A client may ask for an exchange's name after this mark. It then gets none of the exchange, but an update
 * whenever the exchange is created, changed or deleted. Changes of bindings cause no update. */
#define EXCHANGE_BARE_MARK "="

/* ---- edits ---- */

/* An edit is an exchange_change: see exchanges_edit. b NULL: an edit of the exchange itself. */
void exchange_edit_of(const struct exchange *e, const struct binding *b, bool added,
                      struct exchange_change *out);
void exchange_edit_encode(const struct exchange_change *edit, struct encoder *e);
/* False: there are no more, or d->failed. */
bool exchange_edit_next(struct decoder *d, struct exchange_change *out);
/* False: malformed; those before were applied. */
bool exchange_edits_apply(struct exchanges *x, struct decoder *d);

/* ---- news ---- */

struct exchange_news {
    bool whole;           /* the bytes are the table, not edits */
    uint64_t from, to;    /* versions of the table */
    struct encoder bytes; /* of the pieces so far */
};

/* Encodes the piece that begins at `offset`, and returns where the next one begins. */
size_t exchange_news_piece(const struct exchange_news *n, size_t offset, struct encoder *out);

enum news_state {
    NEWS_INCOMPLETE, /* more pieces follow */
    NEWS_KNOWN,      /* edits that the copy has already */
    NEWS_EDITS,
    NEWS_TABLE,
    NEWS_BROKEN /* malformed, or something was missed */
};

/* Adds a piece to *n, which is initially zeroed. `version` is that of the receiver's copy. Unless the news
 * are incomplete, free n->bytes after using them. */
enum news_state exchange_news_add(struct exchange_news *n, const void *piece, size_t size, uint64_t version);

#endif
