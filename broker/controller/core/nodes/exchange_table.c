// SPDX-License-Identifier: Apache-2.0
/* Sends the whole table of exchanges to a process of this node. */
#include "controller/core/nodes/layer.h"

void exchanges_send_news(struct controller_link *l, const struct exchange_news *news) {
    const struct metadata *m = l->controller->metadata;
    size_t at = 0;
    do {
        struct encoder piece = {0};
        at = exchange_news_piece(news, at, &piece);
        if (l->kind == LINK_GATEWAY)
            SEND(l->link, map, .cluster_id = metadata_cluster_id(m), .version = metadata_index(m),
                 .exchange_news = {piece.size, piece.data});
        else
            SEND(l->link, records, .exchange_news = {piece.size, piece.data});
        encoder_free(&piece);
    } while (at < news->bytes.size);
    l->table_version = news->to;
}

void exchanges_table(struct controller_link *l) {
    const struct exchanges *x = metadata_exchanges(l->controller->metadata);
    struct exchange_news table = {.whole = true, .to = x->version};
    exchanges_encode_at(x, link_level(l->link), &table.bytes);
    exchanges_send_news(l, &table);
    encoder_free(&table.bytes);
}
