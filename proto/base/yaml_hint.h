// SPDX-License-Identifier: Apache-2.0
/* The likely cause of a syntax error in a YAML file that a person wrote. */
#ifndef MAILROOM_BASE_YAML_HINT_H
#define MAILROOM_BASE_YAML_HINT_H

#include <string.h>

/* To append to the parser's text; "": none is known. */
static inline const char *yaml_hint(const void *text, size_t size) {
    static const char *const hints[][2] = {
        {"\n\t", "; indent with spaces, not tabs"},
        {"\xc2\xa0", "; the file has a no-break space, as text from a web page often does"},
        {"```", "; remove the lines with ```"},
        {"${", "; between { } or [ ], a value with ${NAME} needs quotes"},
        {": [::", "; an IPv6 address needs quotes"},
        {": *", "; a value that starts with * needs quotes"}};
    for (size_t i = 0; i < sizeof hints / sizeof *hints; i++)
        if (memmem(text, size, hints[i][0], strlen(hints[i][0])))
            return hints[i][1];
    return "";
}

#endif
