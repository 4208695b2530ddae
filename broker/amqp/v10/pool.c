// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/pool.h"
#include "base/minmax.h"

/* Each response may have enlarged the buffer of another delivery. */
static void recharge(struct pool *p, size_t deliveries) {
    p->size = MAX(p->size, deliveries);
    size_t buffers = MIN(p->response_bytes, p->size * p->largest_response);
    account_recharge(p->account, &p->charged, p->size * POOL_DELIVERY_BYTES + buffers);
}

void pool_take(struct pool *p, struct pool_side *side) {
    side->used++;
    side->most_used = MAX(side->most_used, side->used);
    if (p->in.used + p->out.used > p->size)
        recharge(p, p->in.used + p->out.used);
}

bool pool_has_spare(const struct pool_side *side) {
    return side->used < side->most_used;
}

void pool_add_response(struct pool *p, size_t bytes, size_t waiting) {
    size_t buffer = 2 * bytes; /* it grows by doubling */
    p->response_bytes += buffer;
    p->largest_response = MAX(p->largest_response, buffer);
    recharge(p, p->in.used + p->out.used + waiting + 1);
}

/* The library may read a malformed transfer otherwise than the gate, and settle more than was counted. */
static void reclaim(struct pool_side *side) {
    side->used -= MIN(side->settled, side->used);
    side->settled = 0;
}

void pool_reclaim(struct pool *p) {
    reclaim(&p->in);
    reclaim(&p->out);
}

void pool_end(struct pool *p) {
    account_recharge(p->account, &p->charged, 0);
}
