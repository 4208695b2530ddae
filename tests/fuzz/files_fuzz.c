// SPDX-License-Identifier: Apache-2.0
/* The command line's input files: lines in any encoding, exported messages, YAML, and permissions. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "client/cli/input.h"
#include "client/definitions/document.h"
#include "client/json/record.h"
#include "fuzz.h"

static void read_lines(const uint8_t *data, size_t size) {
    struct input in = {.fd = memfd_create("input", 0), .lines = true, .text = true, .limit = 1024};
    CHECK(pwrite(in.fd, data, size, 0) == (ssize_t)size);
    for (enum input_result result; (result = input_next(&in)) != INPUT_END && result != INPUT_FAILED;) {
        if (result == INPUT_TOO_LARGE) {
            input_skip(&in, UINT64_MAX);
            continue;
        }
        CHECK(in.size <= in.limit && !memchr(in.data, '\n', in.size));
        json_t *object = json_loadb(in.data, in.size, JSON_ALLOW_NUL, NULL),
               *text = json_text(in.data, in.size);
        struct record record;
        CHECK(text && (record_read(object, &record) || record.error[0]));
        record_free(&record);
        json_decref(object);
        json_decref(text);
    }
    input_close(&in);
}

/* Any bytes, as a key and as a value, read back as they were written. */
static void write_and_read(const char *data, size_t size) {
    struct document d = {.file = "written"};
    char *key = strndup(data, size), *text;
    json_t *value = json_stringn_nocheck(data, size), *table = json_pack("{s:[O]}", "list", value);
    json_object_set_new_nocheck(table, key, value);
    json_t *root = json_pack("{s:[{s:O, s:{s:[[o]], s:i, s:f}}]}", "list", "headers", table, "arguments",
                             "deep", table, "integer", 7, "real", 0.1);
    FILE *file = open_memstream(&text, &size);
    CHECK(yaml_write(file, root) && fclose(file) == 0);
    CHECK(document_parse(&d, text, size) && json_equal(d.root, root));
    document_free(&d);
    json_decref(root);
    free(text);
    free(key);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct document d = {.file = "input"};
    read_lines(data, size);
    write_and_read(size ? (const char *)data : "", size);
    if (document_parse(&d, (const char *)data, size)) {
        document_keys(&d, d.root, (const char *const[]){"mailboxes", NULL});
        CHECK(json_is_object(document_named(&d, d.root, "mailboxes")));
    }
    document_free(&d);
    return 0;
}

void fuzz_seeds(void) {
    static const char *const texts[] = {
        "{\"body_base64\":\"/w==\",\"headers\":[{\"name\":\"a\",\"value\":\"b\"}],\"crc\":1}\r\n",
        "{\"body\":\"\",\"deaths\":[{\"count\":1}]}",
        "\xef\xbb\xbf{\"body\":\"\",\"headers\":{\"a_base64\":\"AA==\"},\"due\":\"2026-01-31\"}\n",
        "mailboxes:\n  a: &x {ttl: 1h, key: !!binary /w==}\n  b: {<<: *x}\n",
        "<<",
        "a: [{arguments: {b: !!int 1, c: 1.5, '<<': !x y}}]\n",
        "mailboxes: [a, {name: b}]\n",
        "\xff\xfexy"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        fuzz_seed(texts[i], strlen(texts[i]));
}
