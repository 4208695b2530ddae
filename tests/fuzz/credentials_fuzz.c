// SPDX-License-Identifier: Apache-2.0
/* Credentials files, and password hashes. An accepted one names a cluster, and its texts lie in its own
 * memory. */
#include <stdlib.h>
#include <string.h>

#include "fuzz.h"
#include "model/credentials_file.h"
#include "model/password_hash.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct credentials_file f;
    struct err_detail why;
    struct password_hash hash;
    char *text = strndup(size ? (const char *)data : "", size);
    EXPECT(!password_hash_parse(text, &hash) || hash.size <= sizeof hash.bytes);
    EXPECT(!password_label_method(text) || strlen(password_label_method(text)) >= 3);
    free(text);
    if (credentials_file_parse(data, size, &f, &why) != ERR_OK)
        return 0;
    EXPECT(name_valid(f.cluster));
    EXPECT(!f.authorities || strlen(f.authorities) <= size + 1);
    EXPECT(!f.password || password_fault(f.password) || strlen(f.password) <= PASSWORD_BYTES_MAX);
    credentials_file_free(&f);
    return 0;
}

void fuzz_seeds(void) {
    static const char file[] =
        "# note\r\ncluster a\nservers b, c\nuser d\npassword long enough text\n-----BEGIN X\nAA";
    static const char forward[] = "cluster a\nuser b@c\nforward 2061";
    fuzz_seed(file, sizeof file - 1);
    fuzz_seed(forward, sizeof forward - 1);
}
