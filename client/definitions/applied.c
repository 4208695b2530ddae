// SPDX-License-Identifier: Apache-2.0
/*
 * Leaves out the parts of a user's entry that an earlier run has applied, so that later changes and deletions
 * last. A part is one value, or one item of a list. The record has a line "DIGEST USER" for each part.
 */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "client/definitions/apply.h"
#include "model/password.h"

/* Notes the part for the next run. A guess against a password's digest costs as much as one against the
 * user's key. */
static bool is_applied(struct apply *a, const char *name, const char *key, json_t *value) {
    const struct applied *record = a->options->applied;
    bool is_password = choice_equal(key, "password");
    size_t memory = choice_equal(key, "password-hash") ? 8 * MIB : crypto_pwhash_MEMLIMIT_MIN;
    uint8_t digest[crypto_pwhash_BYTES_MIN];
    char hex[2 * sizeof digest + 1];
    json_t *part = document_keep(a->document, json_pack("[s, s, O?]", name, key, value), 0);
    char *text = json_dumps(part, JSON_SORT_KEYS | JSON_COMPACT);
    if (!json_object_get(record->next, text)) {
        CHECK(sodium_init() >= 0);
        CHECK(crypto_pwhash(digest, sizeof digest, text, strlen(text), record->salt, is_password ? 3 : 1,
                            is_password ? PASSWORD_MEMORY_BYTES : memory, crypto_pwhash_ALG_ARGON2ID13) == 0);
        sodium_bin2hex(hex, sizeof hex, digest, sizeof digest);
        json_object_set_new(record->next, text, json_sprintf("%s %s", hex, name));
    }
    const char *line = json_string_value(json_object_get(record->next, text));
    free(text);
    return json_object_get(record->lines, line) || json_object_get(record->lines, "all");
}

json_t *applied_leave_out(struct apply *a, const char *name, json_t *user, bool exists) {
    const char *key, *kept = a->options->keeps_password;
    json_t *value, *item, *news = document_keep(a->document, json_object(), 0);
    bool is_kept = kept && strcmp(kept, name) == 0;
    bool is_new = !is_applied(a, name, "", NULL);
    bool follows_again = !is_kept && !is_applied(a, name, "the password follows", NULL);
    size_t i;
    json_object_foreach(user, key, value) {
        json_t *items = document_keep(a->document, json_array(), 0);
        json_array_foreach(value, i, item) {
            if (!is_applied(a, name, key, item))
                json_array_append(items, item);
        }
        bool is_password = strncasecmp(key, "password", strlen("password")) == 0;
        bool differs = json_is_array(value) ? json_array_size(items) > 0 : !is_applied(a, name, key, value);
        if (differs || (is_password && follows_again))
            json_object_set(news, key, json_is_array(value) ? items : value);
        is_new |= differs && !is_kept && (is_password || choice_equal(key, "keys"));
    }
    if (exists || is_new)
        return exists && json_is_object(user) ? news : user;
    apply_warn(a, "the user %s stays deleted; give it another password in the file to create it again", name);
    return NULL;
}
