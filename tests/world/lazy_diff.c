// SPDX-License-Identifier: Apache-2.0
/*
 * Criterion starts libgit2 in the process of each case, but uses libgit2 only to show the difference after a
 * failed comparison. Debian's libgit2 reads all certificate authorities of the machine when it starts, which
 * takes longer than most cases. These functions take the place of libgit2's, and delay the start until a
 * difference is needed.
 */
#include <dlfcn.h>
#include <stddef.h>

#pragma GCC visibility push(default)
int git_libgit2_init(void);
int git_libgit2_shutdown(void);
int git_diff_buffers(const void *before, size_t before_size, const char *before_name, const void *after,
                     size_t after_size, const char *after_name, const void *options, void *on_file,
                     void *on_binary, void *on_hunk, void *on_line, void *context);
#pragma GCC visibility pop

int git_libgit2_init(void) {
    return 1; /* the number of starts so far */
}

int git_libgit2_shutdown(void) {
    return 0;
}

int git_diff_buffers(const void *before, size_t before_size, const char *before_name, const void *after,
                     size_t after_size, const char *after_name, const void *options, void *on_file,
                     void *on_binary, void *on_hunk, void *on_line, void *context) {
    __typeof__(git_libgit2_init) *start = dlsym(RTLD_NEXT, "git_libgit2_init");
    __typeof__(git_diff_buffers) *diff = dlsym(RTLD_NEXT, "git_diff_buffers");
    start();
    return diff(before, before_size, before_name, after, after_size, after_name, options, on_file, on_binary,
                on_hunk, on_line, context);
}
