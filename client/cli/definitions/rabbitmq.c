// SPDX-License-Identifier: Apache-2.0
/*
 * Translates RabbitMQ's definitions.json. A queue becomes the mailbox that an AMQP client would get by
 * declaring it (base/queue_arguments.h), with its policy added to its arguments.
 */
#include <regex.h>
#include <stdlib.h>
#include <string.h>

#include "base/queue_arguments.h"
#include "base/xalloc.h"
#include "client/cli/definitions/definitions.h"

struct policy {
    json_t *source;
    bool of_operator, excludes;
    regex_t pattern, excluded;
};

struct translation {
    struct apply *apply;
    struct document *d;
    const char *vhost; /* of an export of one virtual host */
    struct policy *policies;
    size_t policies_count, policies_capacity;
    json_t *mailboxes, *exchanges; /* of the new document */
    json_t *queues;                /* their mailboxes, by address; null: left out */
    json_t *left_out;              /* exchanges, as a set */
};

/* Only mailroom's own files have mailboxes, and mappings from names. */
bool rabbitmq_recognises(json_t *root) {
    static const char *const signs[] = {"queues", "rabbit_version", "rabbitmq_version",
                                        "vhosts", "policies",       "bindings"};
    json_t *exchanges = json_object_get(root, "exchanges");
    bool found = json_object_get(json_array_get(exchanges, 0), "durable");
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++)
        found = found || json_object_get(root, signs[i]);
    return found && !document_get(root, "mailboxes") && !json_is_object(exchanges) &&
           !json_is_object(json_object_get(root, "queues"));
}

static void skip(struct translation *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void skip(struct translation *t, const char *format, ...) {
    char text[3 * DOCUMENT_TEXT_BYTES];
    size_t size = (size_t)snprintf(text, sizeof text, "%s: ", t->d->place);
    va_list args;
    va_start(args, format);
    vsnprintf(text + size, sizeof text - size, format, args);
    va_end(args);
    json_array_append_new(t->apply->skipped, json_name(text));
}

/* keys: all that RabbitMQ writes, up to NULL. */
static void skip_other_keys(struct translation *t, json_t *object, const char *const *keys) {
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value) {
        if (choice_parse(key, keys) < 0)
            skip(t, "%s, which is no key of RabbitMQ's definitions", key);
    }
}

/* Start with an object: returns its name, and sets the prefix of its virtual host. */
static const char *begin(struct translation *t, const char *kind, json_t *object, const char *key,
                         char prefix[ROUTE_PREFIX_BYTES]) {
    const char *name = document_text(t->d, object, key, NULL),
               *vhost = document_text(t->d, object, "vhost", t->vhost);
    snprintf(t->d->place, sizeof t->d->place,
             strcmp(vhost, "/") == 0 ? "%s %.255s" : "%s %.255s in vhost %.200s", kind,
             name ? name : "without a name", vhost);
    bool valid = name && strlen(name) < ROUTE_NAME_BYTES && strlen(vhost) < ROUTE_NAME_BYTES;
    if (!valid)
        document_invalid(t->d, object, key, "a name as in RabbitMQ's definitions, of at most 255 bytes");
    route_prefix(valid ? vhost : "/", prefix);
    return valid ? name : "";
}

static bool integer_parse(const char *text, int64_t *out) {
    uint64_t n;
    if (!text || !number_parse(text + (*text == '-'), &n) || n > INT64_MAX)
        return false;
    *out = *text == '-' ? -(int64_t)n : (int64_t)n;
    return true;
}

static int64_t integer_of(struct translation *t, json_t *object, const char *key, int64_t missing) {
    const char *text = document_text(t->d, object, key, NULL);
    int64_t n = missing;
    if (text && !integer_parse(text, &n))
        document_invalid(t->d, object, key, "a whole number");
    return n;
}

/* ---- policies ---- */

/* RabbitMQ has Perl's regular expressions. False: this one has no POSIX form. */
static bool compile(regex_t *out, const char *before, const char *perl, size_t size, const char *after) {
    char *posix = xmalloc(8 * size + 16), *end = stpcpy(posix, before);
    bool in_class = false, known = true;
    for (size_t i = 0; i < size; i++) {
        if (perl[i] == '\\' && i + 1 < size) {
            char c = perl[++i];
            const char *class = c == 'd' ? "0-9" : c == 'w' ? "[:alnum:]_" : c == 's' ? "[:space:]" : NULL;
            known = known && (class || strchr("\\.-_/:@#^$*+?()[]{}| ", c));
            end += class ? sprintf(end, in_class ? "%s" : "[%s]", class)
                         : sprintf(end, in_class ? "[.%c.]" : "\\%c", c);
            continue;
        }
        *end++ = perl[i];
        in_class = perl[i] == '[' || (in_class && perl[i] != ']');
        if (!in_class && strncmp(perl + i, "(?", 2) == 0) {
            known = known && perl[i + 2] == ':';
            i += 2;
        } else if (!in_class && strchr("*+}", perl[i]) && perl[i + 1] == '?') {
            i++; /* a lazy repetition matches the same names */
        }
    }
    memcpy(end, after, strlen(after) + 1);
    known = known && regcomp(out, posix, REG_EXTENDED | REG_NOSUB) == 0;
    free(posix);
    return known;
}

/* Also reads the common ^(?!EXCLUDED)REST. */
static bool policy_compile(struct policy *p, const char *pattern) {
    static const char start[] = "^(?!";
    p->excludes = strncmp(pattern, start, strlen(start)) == 0;
    if (!p->excludes)
        return compile(&p->pattern, "", pattern, strlen(pattern), "");
    const char *excluded = pattern + strlen(start), *rest = excluded + strcspn(excluded, "()");
    if (*rest != ')' || strchr(rest, '|') ||
        !compile(&p->excluded, "^(", excluded, (size_t)(rest - excluded), ")"))
        return false;
    if (compile(&p->pattern, "^", rest + 1, strlen(rest + 1), ""))
        return true;
    regfree(&p->excluded);
    return false;
}

static void add_policy(struct translation *t, json_t *source, bool of_operator) {
    xgrow(&t->policies, &t->policies_capacity, t->policies_count + 1, sizeof *t->policies);
    struct policy *p = &t->policies[t->policies_count];
    const char *pattern = document_text(t->d, source, "pattern", "");
    *p = (struct policy){.source = source, .of_operator = of_operator};
    if (policy_compile(p, pattern)) {
        t->policies_count++;
        skip(t, "it applies to the queues and exchanges of this file, but not to later ones");
    } else {
        skip(t, "its pattern %s is not supported", pattern);
    }
}

static void read_policy(struct translation *t, json_t *policy) {
    char prefix[ROUTE_PREFIX_BYTES];
    begin(t, "policy", policy, "name", prefix);
    add_policy(t, policy, false);
}

static void read_parameter(struct translation *t, json_t *parameter) {
    char prefix[ROUTE_PREFIX_BYTES];
    const char *component = document_text(t->d, parameter, "component", "parameter");
    json_t *value = json_object_get(parameter, "value");
    begin(t, component, parameter, "name", prefix);
    if (strcmp(component, "operator_policy") == 0 && json_is_object(value)) {
        json_object_set(value, "vhost", json_object_get(parameter, "vhost"));
        add_policy(t, value, true);
    } else {
        skip(t, "mailroom has no such parameter");
    }
}

/* The definition of the matching policy with the highest priority. kind: "exchanges", "quorum_queues", ... */
static json_t *policy_of(struct translation *t, json_t *object, const char *kind, bool of_operator) {
    const char *name = document_text(t->d, object, "name", "");
    json_t *best = NULL;
    for (size_t i = 0; i < t->policies_count; i++) {
        const struct policy *p = &t->policies[i];
        const char *to = document_text(t->d, p->source, "apply-to", "all");
        if (p->of_operator == of_operator && (strcmp(to, "all") == 0 || strstr(kind, to)) &&
            strcmp(document_text(t->d, p->source, "vhost", t->vhost),
                   document_text(t->d, object, "vhost", t->vhost)) == 0 &&
            regexec(&p->pattern, name, 0, NULL, 0) == 0 &&
            !(p->excludes && regexec(&p->excluded, name, 0, NULL, 0) == 0) &&
            (!best || integer_of(t, p->source, "priority", 0) > integer_of(t, best, "priority", 0)))
            best = p->source;
    }
    return json_object_get(best, "definition");
}

/* ---- arguments: each is removed when it is read, so the rest is what is not carried over ---- */

static json_t *arguments_of(struct translation *t, json_t *object) {
    json_t *copy = document_keep(t->d, json_object(), 0);
    json_object_update(copy, json_object_get(object, "arguments"));
    return copy;
}

/* Of two limits, the lower one counts. Otherwise the argument wins. */
static void add_policy_arguments(json_t *arguments, json_t *definition) {
    const char *key;
    json_t *value;
    json_object_foreach(definition, key, value) {
        char name[ROUTE_NAME_BYTES];
        snprintf(name, sizeof name, "x-%s", key);
        json_t *own = json_object_get(arguments, name);
        bool lower = json_is_integer(value) && json_integer_value(value) >= 0 &&
                     json_integer_value(value) < json_integer_value(own);
        if ((!own || lower) && strcmp(key, "alternate-exchange") != 0)
            json_object_set(arguments, name, value);
    }
}

static const char *take_text(struct translation *t, json_t *arguments, const char *key, const char *missing) {
    const char *text = document_text(t->d, arguments, key, missing);
    if (text && strlen(text) >= ROUTE_NAME_BYTES) {
        document_invalid(t->d, arguments, key, "at most 255 bytes");
        text = missing;
    }
    json_object_del(arguments, key);
    return text;
}

static void skip_rest(struct translation *t, json_t *arguments) {
    const char *key;
    json_t *value;
    json_object_foreach(arguments, key, value) {
        skip(t, "mailroom has no setting for %s", key);
    }
}

/* ---- queues ---- */

struct queue_arguments {
    struct document *d;
    json_t *all, *rest;
};

static bool argument_get(const void *arguments, const char *name, struct queue_argument *out) {
    const struct queue_arguments *a = arguments;
    const char *text = document_text(a->d, a->all, name, NULL);
    json_object_del(a->rest, name);
    flag_parse(text, &out->is_true);
    out->is_integer = integer_parse(text, &out->integer);
    out->is_text = text && snprintf(out->text, sizeof out->text, "%s", text) < (int)sizeof out->text;
    return text;
}

static void read_settings(struct translation *t, json_t *queue, const char *prefix, json_t *arguments,
                          struct mailbox_settings *s) {
    const struct queue_arguments a = {t->d, arguments, document_keep(t->d, json_copy(arguments), 0)};
    const struct queue_declaration q = {.prefix = prefix,
                                        .durable = document_flag(t->d, queue, "durable", true),
                                        .auto_delete = document_flag(t->d, queue, "auto_delete", false),
                                        .get = argument_get,
                                        .arguments = &a};
    struct wrong_argument wrong = queue_settings(&q, s);
    if (wrong.name) {
        document_invalid(t->d, arguments, wrong.name, wrong.expected);
        return;
    }
    if (strcmp(document_text(t->d, arguments, "x-overflow", ""), "reject-publish-dlx") == 0)
        skip(t, "x-overflow reject-publish-dlx acts as reject-publish");
    if (integer_of(t, arguments, "x-max-priority", 0) >= MAILBOX_PRIORITIES_MAX)
        skip(t, "x-max-priority: priorities from %d on are equal", MAILBOX_PRIORITIES_MAX - 1);
    json_object_del(a.rest, "x-dead-letter-strategy"); /* always at least once */
    json_object_del(a.rest, "x-delayed-retry-min");    /* these two are not read if retries are disabled */
    json_object_del(a.rest, "x-delayed-retry-max");
    skip_rest(t, a.rest);
}

static const char *default_type(struct translation *t, json_t *queue) {
    const char *vhost = document_text(t->d, queue, "vhost", t->vhost), *type = "classic";
    json_t *vhosts = document_list(t->d, t->d->root, "vhosts");
    for (size_t i = 0; i < json_array_size(vhosts); i++) {
        json_t *v = json_array_get(vhosts, i);
        if (strcmp(document_text(t->d, v, "name", ""), vhost) == 0)
            type = document_text(t->d, document_get(v, "metadata"), "default_queue_type",
                                 document_text(t->d, v, "default_queue_type", type));
    }
    return strcmp(type, "undefined") == 0 ? "classic" : type;
}

/* The gateway names the mailbox, but does not know the earlier queues of this file. NULL: left out. */
static const char *mailbox_of(struct translation *t, const char *prefix, const char *queue, bool left_out) {
    char address[ROUTE_ADDRESS_BYTES];
    const mr_resolved *resolved;
    struct queue_names names;
    route_address(prefix, queue, address);
    if (left_out)
        json_object_set_new(t->queues, address, json_null());
    if (!json_object_get(t->queues, address) && route_candidates(address, &names) &&
        mr_mailbox_resolve(t->apply->cli->client, address, MR_TIMEOUT_DEFAULT, &resolved, &t->apply->error) ==
            MR_OK) {
        bool taken = json_object_get(t->mailboxes, resolved->mailbox);
        json_object_set_new(t->queues, address, json_string(taken ? names.hashed : resolved->mailbox));
        mr_info_free(resolved);
    }
    return json_string_value(json_object_get(t->queues, address));
}

static void read_queue(struct translation *t, json_t *queue) {
    char prefix[ROUTE_PREFIX_BYTES];
    const char *name = begin(t, "queue", queue, "name", prefix);
    json_t *arguments = arguments_of(t, queue);
    const char *type = document_text(t->d, queue, "type", default_type(t, queue));
    type = take_text(t, arguments, "x-queue-type", type);
    bool quorum = strstr(type, "quorum"); /* also "rabbit_quorum_queue" */
    const char *mailbox = mailbox_of(t, prefix, name, !quorum && !strstr(type, "classic"));
    if (!name[0])
        skip(t, "it has no name");
    else if (!mailbox)
        skip(t, "queues of type %s are not supported; see 'mailroom mailbox create --retain'", type);
    if (!mailbox)
        return;
    skip_other_keys(
        t, queue,
        (const char *const[]){"name", "vhost", "type", "durable", "auto_delete", "arguments", NULL});
    json_object_set_new(arguments, "x-queue-type", json_string(quorum ? "quorum" : "classic"));
    for (int of_operator = 0; of_operator < 2; of_operator++)
        add_policy_arguments(arguments,
                             policy_of(t, queue, quorum ? "quorum_queues" : "classic_queues", of_operator));
    struct mailbox_settings s;
    read_settings(t, queue, prefix, arguments, &s);
    snprintf(s.declared_name, sizeof s.declared_name, "%s", name);
    if (mailboxes_find(t->apply->mailboxes, mailbox)) { /* it may be one that no AMQP client declared */
        s.declared_name[0] = 0;
        s.limit_ready = false;
    }
    json_object_set_new(t->mailboxes, mailbox, settings_export(&s));
}

/* ---- exchanges and bindings ---- */

static void read_exchange(struct translation *t, json_t *exchange) {
    char prefix[ROUTE_PREFIX_BYTES], name[NAME_BYTES_MAX + 1], alternate[NAME_BYTES_MAX + 1] = "";
    const char *declared = begin(t, "exchange", exchange, "name", prefix);
    const char *type = document_text(t->d, exchange, "type", "direct");
    json_t *arguments = arguments_of(t, exchange), *policy = policy_of(t, exchange, "exchanges", false);
    bool delayed = strcmp(type, "x-delayed-message") == 0;
    route_exchange_name(prefix, declared, name);
    if (exchange_is_built_in(name))
        return;
    if (delayed)
        type = take_text(t, arguments, "x-delayed-type", "direct");
    if (choice_parse(type, exchange_types) < 0 || strncmp(declared, "amq.", strlen("amq.")) == 0) {
        skip(t,
             choice_parse(type, exchange_types) < 0 ? "the type %s is not supported"
                                                    : "mailroom has no such built-in %s exchange",
             type);
        json_object_set_new(t->left_out, name, json_null());
        return;
    }
    const char *other = take_text(t, arguments, "alternate-exchange", NULL);
    const char *key;
    json_t *value;
    json_object_foreach(policy, key, value) {
        if (strstr(key, "federation") || (!other && strcmp(key, "alternate-exchange") == 0))
            json_object_set(arguments, key, value);
    }
    other = take_text(t, arguments, "alternate-exchange", other);
    if (other)
        route_exchange_name(prefix, other, alternate);
    skip_rest(t, arguments);
    skip_other_keys(t, exchange,
                    (const char *const[]){"name", "vhost", "type", "durable", "auto_delete", "internal",
                                          "arguments", NULL});
    json_object_set_new(t->exchanges, name,
                        json_pack("{s:s, s:s, s:b, s:b, s:b, s:[]}", "type", type, "alternate", alternate,
                                  "auto-delete", document_flag(t->d, exchange, "auto_delete", false),
                                  "internal", document_flag(t->d, exchange, "internal", false), "delayed",
                                  delayed, "bindings"));
}

/* Arguments that start with "x-" are headers only with all-with-x and any-with-x. False: not supported. */
static bool read_headers(struct translation *t, json_t *arguments, json_t *out) {
    const char *match = take_text(t, arguments, "x-match", "all"), *key;
    json_t *value;
    void *next;
    json_object_foreach_safe(arguments, next, key, value) {
        if (strncmp(key, "x-", 2) == 0 && !strstr(match, "-with-x"))
            json_object_del(arguments, key);
        else if (json_is_array(value) || json_is_object(value))
            return false;
    }
    json_object_set(out, "headers", arguments);
    json_object_set_new(out, "match", json_stringn(match, strcspn(match, "-")));
    return true;
}

static void read_binding(struct translation *t, json_t *binding) {
    char prefix[ROUTE_PREFIX_BYTES], source[NAME_BYTES_MAX + 1], exchange[NAME_BYTES_MAX + 1];
    const char *destination = begin(t, "binding to", binding, "destination", prefix);
    const char *declared = begin(t, "binding of exchange", binding, "source", prefix);
    bool to_exchange = strcmp(document_text(t->d, binding, "destination_type", "queue"), "exchange") == 0;
    if (!declared[0]) /* every queue has this one */
        return;
    route_exchange_name(prefix, declared, source);
    route_exchange_name(prefix, destination, exchange);
    const char *target = to_exchange ? exchange : mailbox_of(t, prefix, destination, false);
    if (!target || json_object_get(t->left_out, source) ||
        (to_exchange && json_object_get(t->left_out, target)) ||
        (strncmp(declared, "amq.", strlen("amq.")) == 0 && !exchange_is_built_in(source))) {
        skip(t, "to %s, because one of them is not carried over", destination);
        return;
    }
    skip_other_keys(t, binding,
                    (const char *const[]){"source", "vhost", "destination", "destination_type", "routing_key",
                                          "arguments", "properties_key", NULL});
    if (!json_object_get(t->exchanges, source))
        json_object_set_new(t->exchanges, source, json_pack("{s:[]}", "bindings"));
    json_t *out = json_pack("{s:s, s:s}", to_exchange ? "exchange" : "mailbox", target, "key",
                            document_text(t->d, binding, "routing_key", ""));
    if (read_headers(t, arguments_of(t, binding), out))
        json_array_append(json_object_get(json_object_get(t->exchanges, source), "bindings"), out);
    else
        skip(t, "to %s, because a header is a list or a table", destination);
    json_decref(out);
}

/* ---- the file ---- */

static void read_user(struct translation *t, json_t *user) {
    document_place(t->d, "user", document_text(t->d, user, "name", ""));
    skip(t, "its password hash cannot be used; see 'mailroom user create --password'");
}

static void read_permission(struct translation *t, json_t *permission) {
    char prefix[ROUTE_PREFIX_BYTES];
    begin(t, "permissions of", permission, "user", prefix);
    skip(t, "give rights on names like '%s*' with 'mailroom user create'", prefix);
}

void rabbitmq_translate(struct apply *a) {
    static const struct {
        const char *key;
        void (*read)(struct translation *t, json_t *item);
    } sections[] = {
        {"policies", read_policy}, {"parameters", read_parameter},   {"global_parameters", read_parameter},
        {"queues", read_queue},    {"exchanges", read_exchange},     {"bindings", read_binding},
        {"users", read_user},      {"permissions", read_permission}, {"topic_permissions", read_permission}};
    struct document *d = a->document;
    struct translation t = {.apply = a,
                            .d = d,
                            .vhost = document_text(d, d->root, "original_vhost_name", "/"),
                            .mailboxes = json_object(),
                            .exchanges = json_object(),
                            .queues = document_keep(d, json_object(), 0),
                            .left_out = document_keep(d, json_object(), 0)};
    for (size_t i = 0; i < sizeof sections / sizeof *sections; i++) {
        json_t *items = document_list(d, d->root, sections[i].key);
        for (size_t k = 0; k < json_array_size(items) && !a->error.code; k++)
            sections[i].read(&t, json_array_get(items, k));
    }
    for (size_t i = 0; i < t.policies_count; i++) {
        regfree(&t.policies[i].pattern);
        if (t.policies[i].excludes)
            regfree(&t.policies[i].excluded);
    }
    free(t.policies);
    d->root =
        document_keep(d, json_pack("{s:o, s:o}", "mailboxes", t.mailboxes, "exchanges", t.exchanges), 0);
}
