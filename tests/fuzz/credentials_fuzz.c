// SPDX-License-Identifier: Apache-2.0
/* Credentials files. An accepted one names a cluster, and its texts lie in its own memory. */
#include <string.h>

#include "base/credentials_file.h"
#include "base/password.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct credentials_file f;
    struct err_detail why;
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
    fuzz_seed(file, sizeof file - 1);
}
