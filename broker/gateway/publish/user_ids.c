// SPDX-License-Identifier: Apache-2.0
/*
 * AMQP consumers trust a message's user id. They get it from the headers that keep an AMQP publisher's own
 * bytes (amqp/message.h, amqp/v091/content.h), and any client can write such headers. Without them, a header
 * "user-id" is an ordinary one.
 */
#include "amqp/sections.h"
#include "amqp/v091/table_check.h"
#include "gateway/publish/private.h"
#include "proto/batch_body.h"

static bool equals(struct batch_string s, const char *text) {
    return s.size == strlen(text) && memcmp(s.data, text, s.size) == 0;
}

static bool sections_name_other(struct batch_string head, const char *user) {
    struct amqp_cursor c = {(const uint8_t *)head.data, (const uint8_t *)head.data + head.size};
    struct amqp_value v, id;
    for (enum section section; section_read(&c, &section, &v) && section < DATA;) {
        if (section != PROPERTIES)
            continue;
        if (!section_read_user(&v, &id) || (id.size && !amqp_text_equals(id.data, id.size, user)))
            return true;
    }
    return false;
}

/* scratch: for joining the parts of an AMQP 0-9-1 head. */
static bool names_other(const struct batch_message *m, const char *user, struct encoder *scratch) {
    const uint8_t *at = m->headers_start;
    bool has_sections = false, has_other_header = false;
    scratch->size = 0;
    for (unsigned i = 0; i < m->headers; i++) {
        struct batch_string name, value;
        batch_header_next(&at, &name, &value);
        if (equals(name, "amqp-0-9-1"))
            encode_raw(scratch, value.data, value.size);
        has_other_header |= equals(name, "user-id") && !equals(value, user);
        has_sections |= equals(name, "amqp");
        if (equals(name, "amqp") && sections_name_other(value, user))
            return true;
    }
    if (has_sections && has_other_header)
        return true;
    return scratch->size && table_check_names_other((amqp_bytes_t){scratch->size, scratch->data}, user);
}

enum err rights_user_ids(const struct session *s, const struct body *batch, char text[ERR_DETAIL_BYTES]) {
    bool is_checked = s->internal && !s->of_admin; /* by the amqp process */
    if (is_checked || rights_allow(s, MAY_ADMINISTER, "") || rights_allow(s, MAY_IMPERSONATE, ""))
        return ERR_OK;
    struct batch_cursor cursor = batch_body_messages(batch);
    struct encoder scratch = {0};
    bool is_forged = false;
    for (struct batch_message m; !is_forged && batch_next(&cursor, &m);)
        is_forged = m.headers && names_other(&m, s->user, &scratch);
    encoder_free(&scratch);
    if (!is_forged)
        return ERR_OK;
    rights_deny(s, text, "publish with the user id of another: the right 'impersonate' is required");
    return ERR_DENIED;
}
