// SPDX-License-Identifier: Apache-2.0
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "client/lib/core/core.h"
#include "model/settings/settings.h"

const char *mr_version(void) {
    return MR_VERSION;
}

const char *mr_error_name(int code) {
    return err_name(code);
}

const char *mr_error_text(int code) {
    return err_text(code);
}

int mr_error_advice(int code) {
    switch (err_advice(code)) {
    case ERR_ADVICE_RETRY:
        return MR_RETRYABLE;
    case ERR_ADVICE_MAYBE:
        return MR_MAYBE;
    default:
        return MR_FATAL;
    }
}

void error_clear(mr_error *error) {
    if (!error)
        return;
    error->code = MR_OK;
    error->advice = MR_FATAL;
    error->text[0] = 0;
}

int error_set(mr_error *error, int code, const char *format, ...) {
    if (!error)
        return code;
    error->code = code;
    error->advice = mr_error_advice(code);
    TEXT_FORMAT(error->text, sizeof error->text, format);
    return code;
}

int error_from(mr_error *error, const struct err_detail *detail) {
    return error_set(error, detail->code, "%s", detail->text);
}

int argument_check(const void *argument, const char *name, mr_error *error) {
    return argument ? MR_OK : error_set(error, MR_EINVALID, "%s is NULL", name);
}

int name_check(const char *what, const char *name, mr_error *error) {
    if (name && name_valid(name))
        return MR_OK;
    return error_set(error, MR_EINVALID, TEXT_BAD_NAME, what, name ? name : "", NAME_BYTES_MAX);
}

int address_check(const char *mailbox, mr_error *error) {
    return mailbox && route_is_address(mailbox) ? MR_OK : name_check("mailbox", mailbox, error);
}

int deadline_of(mr_client *c, int64_t timeout_ms, usec_t *deadline, mr_error *error) {
    if (timeout_ms < MR_TIMEOUT_DEFAULT)
        return error_set(error, MR_EINVALID, "timeout of %lld ms, expected 0 or more, or MR_TIMEOUT_DEFAULT",
                         (long long)timeout_ms);
    usec_t now = clock_now();
    usec_t most = USEC_NEVER / 2; /* callers add to a deadline */
    if (timeout_ms == MR_TIMEOUT_DEFAULT)
        timeout_ms = c->timeout_ms;
    *deadline = now + (timeout_ms > most / USEC_MS ? most : timeout_ms * USEC_MS);
    return MR_OK;
}

/* Temporary errors: nothing was applied and the cause goes away by itself, so the library retries
 * until the deadline. A full mailbox or a quarantined partition is reported at once. */
bool code_is_temporary(int code) {
    switch (code) {
    case ERR_TIMEOUT:
    case ERR_UNAVAILABLE:
    case ERR_NOT_LEADER:
    case ERR_BUSY:
    case ERR_DAMAGED:
    case ERR_CLOSED:
    case ERR_NO_MEMORY:
    case ERR_STALE:
        return true;
    default:
        return false;
    }
}
