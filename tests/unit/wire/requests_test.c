// SPDX-License-Identifier: Apache-2.0
#include "wire/requests.h"

#include <criterion/criterion.h>

Test(requests, each_request_has_a_row) {
    unsigned count = 0;
    for (unsigned i = 0; i < mr__request__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &mr__request__descriptor.fields[i];
        if (!(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
            continue;
        const struct request_row *row = request_row(field->id);
        cr_expect_neq(row->server, SERVED_BY_NOBODY, "%s has no row", field->name);
        if (row->server == SERVED_BY_METADATA)
            cr_expect_neq(row->kind, REQUEST_READS, "%s changes the metadata", field->name);
        count++;
    }
    cr_assert_gt(count, 0);
}

Test(requests, nobody_serves_an_unknown_request) {
    cr_expect_eq(request_row(MR__REQUEST__WHAT__NOT_SET)->server, SERVED_BY_NOBODY);
    cr_expect_eq(request_row(100000)->server, SERVED_BY_NOBODY);
}
