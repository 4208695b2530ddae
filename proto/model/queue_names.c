// SPDX-License-Identifier: Apache-2.0
#include "model/queue_names.h"

#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL /* so that base/ needs no further library */
#include <xxhash.h>

#include "base/check.h"
#include "base/minmax.h"
#include "model/users.h"

#define DEFAULT_EXCHANGE "amq.default"
#define MARK             "_-"   /* ends the name of an exchange that is escaped */
#define HASH_MARK        "_7f-" /* precedes a hash; no escape looks like it */
#define TAG_MARK         "-u"   /* precedes the hash of a user */

enum {
    WIDE = 0x7f, /* _7fXX stands for a byte that is not printable ASCII */
    HASH_BYTES = 4 + 24,
    RANDOM_DIGITS = 32,
    TAG_BYTES = 2 + 8,
    ESCAPED_BYTES = ROUTE_PREFIX_BYTES + 5 * ROUTE_NAME_BYTES
};

static int hex_digit(char c) {
    int lower = c | 0x20;
    return c >= '0' && c <= '9' ? c - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

/* -1: the text does not start with two hexadecimal digits. */
static int hex_byte(const char *text) {
    return hex_digit(text[0]) < 0 || hex_digit(text[1]) < 0 ? -1
                                                            : hex_digit(text[0]) * 16 + hex_digit(text[1]);
}

static void append(char out[ESCAPED_BYTES], const char *text) {
    size_t used = strlen(out);
    size_t size = MIN(strlen(text), ESCAPED_BYTES - used - 1);
    memcpy(out + used, text, size);
    out[used + size] = 0;
}

static void append_byte(char out[ESCAPED_BYTES], const char *lead, unsigned char c) {
    char text[8] = {(char)c};
    if (lead)
        snprintf(text, sizeof text, "%s%02x", lead, c);
    append(out, text);
}

/* Cuts the text so that it has at most `most` bytes with the hash of `name`. */
static void append_hash(char out[ESCAPED_BYTES], size_t most, const char *name) {
    char text[HASH_BYTES + 1];
    size_t size = strlen(name);
    snprintf(text, sizeof text, HASH_MARK "%016llx%08x", (unsigned long long)XXH64(name, size, 0),
             (unsigned)XXH64(name, size, 1));
    out[most - HASH_BYTES] = 0;
    append(out, text);
}

/* ---- virtual hosts and exchanges: an escape that can be reversed ---- */

static bool is_escape(const char *text) {
    int c = *text == '_' ? hex_byte(text + 1) : -1;
    return c >= ' ' && c <= WIDE && (c == '.' || c == '_' || !name_allows(c));
}

static void append_reversible(char out[ESCAPED_BYTES], const char *name, bool dots) {
    for (; *name; name++) {
        unsigned char c = (unsigned char)*name;
        bool plain = name_allows(c) && !is_escape(name) && !(dots && c == '.');
        append_byte(out, plain ? NULL : c < ' ' || c >= WIDE ? "_7f" : "_", c);
    }
}

static void reverse_escapes(const char *at, const char *end, char *out) {
    while (at < end) {
        size_t size = !is_escape(at) ? 1 : hex_byte(at + 1) == WIDE && hex_byte(at + 3) > 0 ? 5 : 3;
        *out++ = (char)(size == 1 ? *at : hex_byte(at + size - 2));
        at += size;
    }
    *out = 0;
}

void route_prefix(const char *vhost, char out[ROUTE_PREFIX_BYTES]) {
    char text[ESCAPED_BYTES] = "vh.";
    out[0] = 0;
    if (!vhost[0] || strcmp(vhost, "/") == 0)
        return;
    append_reversible(text, vhost, true);
    if (strlen(text) > ROUTE_PREFIX_BYTES - 2)
        append_hash(text, ROUTE_PREFIX_BYTES - 2, vhost);
    snprintf(out, ROUTE_PREFIX_BYTES, "%.*s.", ROUTE_PREFIX_BYTES - 2, text);
}

size_t route_prefix_size(const char *name) {
    const char *dot = strncmp(name, "vh.", 3) == 0 ? strchr(name + 3, '.') : NULL;
    size_t size = dot ? (size_t)(dot - name) + 1 : 0;
    return size > 4 && size < ROUTE_PREFIX_BYTES ? size : 0;
}

void route_vhost(const char *stored_name, char out[ROUTE_NAME_BYTES]) {
    char host[ROUTE_PREFIX_BYTES], again[ROUTE_PREFIX_BYTES];
    size_t size = route_prefix_size(stored_name);
    strcpy(out, "/");
    if (!size)
        return;
    snprintf(host, sizeof host, "%.*s", (int)size - 4, stored_name + 3);
    reverse_escapes(host, host + strlen(host), out);
    route_prefix(out, again);
    if (strstr(host, HASH_MARK) || strlen(again) != size || memcmp(again, stored_name, size) != 0)
        strcpy(out, host); /* shortened, or a prefix that no virtual host has */
}

bool route_vhost_is_shortened(const char *vhost) {
    size_t size = ROUTE_PREFIX_BYTES - sizeof "vh..";
    return strlen(vhost) == size && name_valid(vhost) && !strchr(vhost, '.') &&
           strncmp(vhost + size - HASH_BYTES, HASH_MARK, strlen(HASH_MARK)) == 0;
}

static bool is_marked(const char *name) {
    size_t size = strlen(name);
    return size >= strlen(MARK) && strcmp(name + size - strlen(MARK), MARK) == 0;
}

void route_exchange_name(const char *prefix, const char *name, char out[NAME_BYTES_MAX + 1]) {
    char text[ESCAPED_BYTES];
    bool other_host = !prefix[0] && route_prefix_size(name);
    if (!name[0]) { /* most publishes; a prefix needs no escape */
        strcpy(stpcpy(out, prefix), DEFAULT_EXCHANGE);
        return;
    }
    text[0] = 0;
    append(text, prefix);
    append(text, name);
    if (!name_valid(text) || is_marked(text) || other_host) {
        text[strlen(prefix)] = 0;
        append_reversible(text, name, other_host);
        if (strlen(text) > NAME_BYTES_MAX - strlen(MARK))
            append_hash(text, NAME_BYTES_MAX - strlen(MARK), name);
        append(text, MARK);
    }
    name_copy(out, text);
}

void route_exchange_declared(const char *exchange, char out[ROUTE_NAME_BYTES]) {
    const char *at = route_is_default(exchange) ? "" : exchange + route_prefix_size(exchange);
    name_copy(out, at);
    if (name_valid(at) && is_marked(at) && !strstr(at, HASH_MARK))
        reverse_escapes(at, at + strlen(at) - strlen(MARK), out);
}

bool route_is_default(const char *exchange) {
    return strcmp(exchange + route_prefix_size(exchange), DEFAULT_EXCHANGE) == 0;
}

/* ---- queues ---- */

bool route_is_for_replies(const char *mailbox) {
    return strncmp(mailbox + route_prefix_size(mailbox), QUEUE_REPLY_TO, strlen(QUEUE_REPLY_TO)) == 0;
}

bool route_reply_queue(char *name) {
    const size_t theirs = strlen(QUEUE_REPLY_ALIAS), ours = strlen(QUEUE_REPLY_TO);
    if (strncmp(name, QUEUE_REPLY_ALIAS, theirs) != 0)
        return false;
    memcpy(name, QUEUE_REPLY_TO, ours);
    memmove(name + ours, name + theirs, strlen(name + theirs) + 1);
    return true;
}

bool route_name_is_generated(const char *start, const char *name, size_t size) {
    size_t random_at = strlen(start), tag_at = random_at + RANDOM_DIGITS;
    if (size != tag_at + TAG_BYTES || memcmp(name, start, random_at) != 0)
        return false;
    for (size_t i = random_at; i < tag_at; i++)
        if (hex_digit(name[i]) < 0)
            return false;
    return memcmp(name + tag_at, TAG_MARK, strlen(TAG_MARK)) == 0;
}

void route_address(const char *prefix, const char *name, char out[ROUTE_ADDRESS_BYTES]) {
    snprintf(out, ROUTE_ADDRESS_BYTES, "%s:%s", prefix, name);
}

const char *route_queue_declared(const char *mailbox, const char *declared_name) {
    return declared_name && declared_name[0] ? declared_name : mailbox + route_prefix_size(mailbox);
}

const char *route_queue_note(const char *mailbox, const char *declared_name, char out[ROUTE_NOTE_BYTES]) {
    out[0] = 0;
    if (declared_name[0] && strcmp(declared_name, mailbox + route_prefix_size(mailbox)) != 0)
        snprintf(out, ROUTE_NOTE_BYTES, " (queue '%s')", declared_name);
    return out;
}

bool route_is_address(const char *text) {
    size_t prefix = route_prefix_size(text);
    for (size_t i = 0; i < prefix; i++)
        if (!name_allows(text[i]))
            return false;
    return text[prefix] == ':' && text[prefix + 1] && strlen(text + prefix + 1) < ROUTE_NAME_BYTES;
}

/* True: some other name may have been escaped to this one. */
static bool may_be_escaped(const char *name) {
    for (const char *at = strchr(name, '_'); at; at = strchr(at + 1, '_'))
        if (hex_byte(at + 1) > 0 && !name_allows(hex_byte(at + 1)))
            return true;
    return false;
}

bool route_default_target(const char *exchange, const char *key, char out[ROUTE_ADDRESS_BYTES]) {
    size_t prefix = route_prefix_size(exchange), size = strnlen(key, ROUTE_NAME_BYTES - 1);
    memcpy(out, exchange, prefix);
    if (!name_valid(key) || prefix + size > NAME_BYTES_MAX || may_be_escaped(key) || route_prefix_size(key))
        out[prefix++] = ':';
    memcpy(out + prefix, key, size);
    out[prefix + size] = 0;
    if (route_name_is_generated(QUEUE_REPLY_ALIAS, key, size))
        route_reply_queue(out + prefix);
    return size > 0;
}

void route_aside(const char *mailbox, const char *declared_name, char queue[ROUTE_NAME_BYTES],
                 char address[ROUTE_ADDRESS_BYTES]) {
    snprintf(queue, ROUTE_NAME_BYTES, "%.*s" QUEUE_ASIDE, (int)(ROUTE_NAME_BYTES - sizeof QUEUE_ASIDE),
             route_queue_declared(mailbox, declared_name));
    route_default_target(mailbox, queue, address);
}

bool route_is_aside(const char *mailbox, const char *declared_name) {
    const char *ending = strrchr(route_queue_declared(mailbox, declared_name), '.');
    return ending && strcmp(ending, QUEUE_ASIDE) == 0;
}

static void tag_of(const char *random, const char *user, char out[TAG_BYTES + 1]) {
    user = user[0] ? user : USER_ANONYMOUS;
    snprintf(out, TAG_BYTES + 1, TAG_MARK "%08x",
             (unsigned)XXH64(user, strlen(user), XXH64(random, RANDOM_DIGITS, 0)));
}

void route_name_tag(char *name, size_t size, const char *user) {
    size_t used = strlen(name);
    CHECK(used >= RANDOM_DIGITS && used + TAG_BYTES < size);
    tag_of(name + used - RANDOM_DIGITS, user, name + used);
}

/* The tag may be anywhere, because the hashed name of a queue starts with the queue's name. */
bool route_name_is_foreign(const char *name, const char *user) {
    static const char digits[] = "0123456789abcdef";
    char own[TAG_BYTES + 1];
    for (const char *dot = strchr(name, '.'); dot; dot = strchr(dot + 1, '.')) {
        const char *tag = dot + 1 + strspn(dot + 1, digits);
        if (tag - dot != RANDOM_DIGITS + 1 || strncmp(tag, TAG_MARK, strlen(TAG_MARK)) != 0 ||
            strspn(tag + strlen(TAG_MARK), digits) != TAG_BYTES - strlen(TAG_MARK))
            continue;
        tag_of(dot + 1, user, own);
        if (memcmp(tag, own, TAG_BYTES) != 0)
            return true;
    }
    return false;
}

/* Appends to `out`, up to `most` bytes. False: the text is empty or too long, or has a zero byte. */
static bool percent_decode(const char *text, size_t size, char *out, size_t most) {
    size_t n = strlen(out), i = 0;
    while (i < size && n < most) {
        int c = text[i] == '%' && i + 2 < size ? hex_byte(text + i + 1) : -1;
        out[n++] = (char)(c < 0 ? text[i] : c);
        i += c < 0 ? 1 : 3;
    }
    out[n] = 0;
    return size && i == size && strlen(out) == n;
}

static bool name_decode(const char *text, size_t size, char out[NAME_BYTES_MAX + 1]) {
    return percent_decode(text, size, out, NAME_BYTES_MAX) && name_valid(out);
}

/* The text after "/queues/"; NULL: the text starts otherwise. */
static const char *after_queues(const char *text) {
    static const char queues[] = "/queues/";
    return strncmp(text, queues, strlen(queues)) == 0 ? text + strlen(queues) : NULL;
}

bool route_queue_of_path(const char *path, char out[ROUTE_NAME_BYTES]) {
    const char *name = after_queues(path);
    out[0] = 0;
    return name && percent_decode(name, strlen(name), out, ROUTE_NAME_BYTES - 1);
}

/* Release 0.1 read "/queues/NAME", "MAILBOX/SUBSCRIPTION" and %XX. out->older has the prefix. */
static bool read_older(const char *name, struct queue_names *out) {
    const char *queue = after_queues(name);
    size_t size = strlen(name), first = strcspn(name, "/");
    if (queue)
        return name_decode(queue, strlen(queue), out->older);
    return name_decode(name, first, out->older) &&
           (first == size || name_decode(name + first + 1, size - first - 1, out->subscription));
}

bool route_candidates(const char *address, struct queue_names *out) {
    char text[ESCAPED_BYTES] = "";
    size_t prefix = route_prefix_size(address);
    if (!route_is_address(address))
        return false;
    *out = (struct queue_names){.declared = address + prefix + 1};
    memcpy(text, address, prefix);
    memcpy(out->older, address, prefix);
    for (const char *at = out->declared; *at; at++)
        append_byte(text, name_allows(*at) ? NULL : "_", (unsigned char)*at);
    if (strlen(text) <= NAME_BYTES_MAX)
        name_copy(out->escaped, text);
    if (!read_older(out->declared, out)) {
        name_copy(out->older, out->escaped);
        out->subscription[0] = 0;
    }
    if (route_prefix_size(text) != prefix) { /* a new mailbox must not be in another virtual host */
        out->escaped[0] = 0;
        text[2] = '_';
    }
    append_hash(text, NAME_BYTES_MAX, address);
    name_copy(out->hashed, text);
    return true;
}
