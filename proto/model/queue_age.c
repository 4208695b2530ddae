// SPDX-License-Identifier: Apache-2.0
/* Ages as RabbitMQ writes them. */
#include <string.h>

#include "base/minmax.h"
#include "model/queue_arguments.h"

bool queue_age_parse(const char *text, size_t size, usec_t *out) {
    enum { DAY = 86400, YEAR = 365 * DAY };
    static const char units[] = {'Y', 'M', 'D', 'h', 'm', 's'};
    static const int64_t seconds[] = {YEAR, 30LL * DAY, DAY, 3600, 60, 1}, most = 100LL * YEAR;
    const char *unit = size ? memchr(units, text[size - 1], sizeof units) : NULL;
    int64_t sum = 0;
    for (size_t i = 0; unit && i + 1 < size; i++) {
        if (text[i] < '0' || text[i] > '9')
            return false;
        sum = sum * 10 + (text[i] - '0') * seconds[unit - units];
        sum = MIN(sum, most);
    }
    *out = sum * USEC_S;
    return sum > 0;
}
