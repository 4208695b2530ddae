// SPDX-License-Identifier: Apache-2.0
#include "admin/router/router.h"

#include "base/text.h"
#include "client/json/json.h"

void error_of(mr_error *error, int code, const char *format, ...) {
    *error = (mr_error){.code = code, .advice = MR_FATAL};
    TEXT_FORMAT(error->text, sizeof error->text, format);
}

unsigned error_status(const mr_error *error) {
    switch (error->code) {
    case MR_OK:
        return 200;
    case MR_EINVALID:
    case MR_ELIMIT:
        return 400;
    case MR_ELOGIN:
        return 401;
    case MR_EDENIED:
        return 403;
    case MR_ENOTFOUND:
        return 404;
    case MR_EEXISTS:
    case MR_EFULL:
    case MR_EUNSAFE:
    case MR_EVERSION:
        return 409;
    case MR_ETOOLARGE:
        return 413;
    case MR_ETIMEOUT:
        return 504;
    default:
        return 503;
    }
}

char *error_json(const mr_error *error) {
    return json_line(json_pack("{s:o}", "error", json_error(error)));
}
