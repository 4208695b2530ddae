# SPDX-License-Identifier: Apache-2.0
# Prints the values in an Erlang term, each as a line ".PATH VALUE". Fails if the term is malformed.
#
#   [{a, [{b, [1, {"h", 2}]}, {c, []}]}].    gives    ".a.b 1", ".a.b h:2" and ".a.c none"
#
# With -v arguments=1, the input is a command line of erl, and "-a b TERM" has the path .a.b.

function peek() {
    while (match(text, /^([ \t\r\n]+|%[^\n]*|<<|(\/utf8)?>>)/))
        text = substr(text, RLENGTH + 1)
    match(text, /^("([^"\\]|\\.)*"|'[^']*'|#?[{]|[][},]|=>|[^][{},"'%<>= \t\r\n]+|.)/)
    return substr(text, 1, RLENGTH)
}

function take(    token) {
    token = peek()
    if (token == "")
        exit 1
    text = substr(text, length(token) + 1)
    return token
}

function scalar(token,    plain) {
    if (token ~ /^[]},"']$/)
        exit 1
    if (token ~ /^[0-9_]+$/)
        gsub(/_/, "", token)
    if (token ~ /^["']/)
        token = substr(token, 2, length(token) - 2)
    for (plain = ""; match(token, /\\./); token = substr(token, RSTART + 2))
        plain = plain substr(token, 1, RSTART - 1) substr(token, RSTART + 1, 1)
    plain = plain token
    gsub(/\n/, " ", plain)
    return plain
}

# After an element. True: another one follows.
function continues(closing,    token) {
    token = take()
    if (token != closing && token != "," && token != "=>")
        exit 1
    return token != closing
}

function show(path, value) {
    if (value != SHOWN)
        print path, value
}

# Returns the value, or SHOWN if the term has printed its values.
function term(path,    token, closing, value) {
    token = take()
    if (token != "[" && token != "{" && token != "#{")
        return scalar(token)
    closing = token == "[" ? "]" : "}"
    if (peek() == closing) {
        take()
        return "none"
    }
    if (token == "{" && peek() !~ /^[a-z']/) {
        for (value = term(path); continues(closing);)
            value = value ":" term(path)
        return value
    }
    if (token == "{")
        path = path "." scalar(take())
    else
        show(path, term(path))
    while (continues(closing))
        show(path, term(path))
    return SHOWN
}

{ text = text $0 "\n" }

END {
    SHOWN = "\001"
    if (!arguments && peek() != "") {
        show(".", term(""))
        exit take() != "." || peek() != ""
    }
    while (peek() != "") {
        word = take()
        if (word ~ /^[-+]/)
            application = word ~ /^-(rabbit.*|mnesia|ra)$/ ? "." substr(word, 2) : ""
        else if (application != "")
            show(application "." word, term(application "." word))
    }
}
