// SPDX-License-Identifier: Apache-2.0
/* Policies, and where the settings of a mailbox come from. */
#include <assert.h>
#include <stdlib.h>

#include "base/level.h"
#include "client/lib/admin.h"
#include "client/lib/settings_public.h"
#include "model/policy_table.h"

static_assert((int)MR_POLICY_OPERATOR == POLICY_OPERATOR &&
                  (int)MR_POLICY_ONLY_CLASSIC == POLICY_ONLY_CLASSIC &&
                  (int)MR_POLICY_ONLY_QUORUM == POLICY_ONLY_QUORUM,
              "the flags are passed on as they are");
static_assert((int)MR_APPLY_TO_STREAMS == POLICY_TO_STREAMS, "so are the targets");
static_assert(offsetof(mr_full_policy, definition) == sizeof(mr_policy),
              "a full policy begins with a policy");

#define NO_DEFINITION "{}"

static const mr_settings *settings_piece(struct info *info, const struct mailbox_settings *in) {
    mr_settings *out = info_piece(info, sizeof *out);
    settings_give(in, out);
    return out;
}

static const char *text_piece(struct info *info, const char *text) {
    return text[0] ? info_text(info, text) : "";
}

static const char *json_piece(struct info *info, struct arguments table) {
    if (!arguments_valid(table))
        return "";
    char *text = arguments_json_text(table);
    const char *piece = info_text(info, text);
    free(text);
    return piece;
}

/* The public struct keeps the size that it has in release 0.3. */
struct declared {
    mr_declared public;
    unsigned chosen;
    bool complete;
};

unsigned mr_declared_chosen(const mr_declared *declared) {
    return declared ? ((const struct declared *)declared)->chosen : 0;
}

int mr_declared_complete(const mr_declared *declared) {
    return declared && ((const struct declared *)declared)->complete;
}

const mr_declared *declared_read(struct info *info, ProtobufCBinaryData bytes, const mr_settings *in_force) {
    struct declared *all = info_piece(info, sizeof *all);
    mr_declared *out = &all->public;
    struct mailbox_settings s;
    struct declaration d;
    *all = (struct declared){{.own = in_force, .arguments = "", .policy = "", .operator_policy = ""}};
    if (!bytes.len || settings_from_public(in_force, &s, NULL) != ERR_OK ||
        !declaration_decode(bytes.data, bytes.len, &s, &d))
        return out;
    all->chosen = settings_chosen_defaults(&d);
    all->complete = d.typed;
    *out = (mr_declared){.own = settings_equal(&d.own, &s) ? in_force : settings_piece(info, &d.own),
                         .arguments = d.typed ? json_piece(info, d.arguments) : text_piece(info, d.text),
                         .policy = text_piece(info, d.policies[POLICY_ORDINARY].name),
                         .operator_policy = text_piece(info, d.policies[POLICY_OF_OPERATOR].name),
                         .policy_fields = d.policies[POLICY_ORDINARY].fields,
                         .operator_fields = d.policies[POLICY_OF_OPERATOR].fields,
                         .ignored = d.has_ignored ? settings_piece(info, &d.ignored) : NULL};
    return out;
}

static int text_take(char *out, size_t size, const char *text, const char *what, mr_error *error) {
    if (!text)
        return argument_check(text, what, error);
    if (strlen(text) >= size)
        return error_set(error, MR_EINVALID, "the %s of a policy has at most %zu bytes", what, size - 1);
    memcpy(out, text, strlen(text) + 1);
    return MR_OK;
}

static int change(mr_client *c, const mr_full_policy *in, bool removed, int64_t timeout_ms, mr_error *error) {
    struct policy p = {.priority = in->priority, .flags = in->flags, .fields = in->fields};
    struct err_detail detail;
    int code = flags_check(in->flags, POLICY_FLAGS, "flags", error);
    if (code == MR_OK)
        code = text_take(p.name, sizeof p.name, in->name, "name", error);
    if (code == MR_OK)
        code = text_take(p.vhost, sizeof p.vhost, in->vhost && in->vhost[0] ? in->vhost : "/", "virtual host",
                         error);
    if (code == MR_OK)
        code = text_take(p.pattern, sizeof p.pattern, in->pattern, "pattern", error);
    if (code == MR_OK)
        code = settings_take(in->settings, &in->fields, &p.settings, error);
    if (code != MR_OK)
        return code;
    if (in->apply_to < 0 || in->apply_to >= POLICY_TARGETS)
        return error_set(error, MR_EINVALID, "apply_to is not one of MR_APPLY_TO_*");
    if (in->definition && strlen(in->definition) > ARGUMENTS_TEXT_BYTES_MAX)
        return error_set(error, MR_EINVALID, "the definition is too large, expected " ARGUMENTS_EXPECTED);
    bool has_keys = in->definition && strlen(in->definition) > strlen(NO_DEFINITION);
    if (removed || in->apply_to || (has_keys && !policy_is_for_queues(&p)))
        p.flags = (p.flags & POLICY_OPERATOR) | policy_flags_of((enum policy_target)in->apply_to);
    if (policy_check(&p, &detail) != ERR_OK)
        return error_from(error, &detail);
    struct encoder e = {0};
    policy_encode(&p, &e);
    Mr__PolicyChange what = MR__POLICY_CHANGE__INIT;
    what.name = p.name;
    what.policy = (ProtobufCBinaryData){e.size, e.data};
    what.removed = removed;
    what.knows_dispatch = true;
    what.plain_target = in->plain_target != 0;
    what.target = in->apply_to > POLICY_TO_QUORUM ? (uint32_t)in->apply_to : 0;
    what.definition = (char *)(in->definition ? in->definition : "");
    code = call_run(c, MR__REQUEST__WHAT_POLICY_CHANGE, &what, timeout_ms, NULL, error);
    encoder_free(&e);
    return code;
}

int mr_full_policy_set(mr_client *c, const mr_full_policy *policy, int64_t timeout_ms, mr_error *error) {
    mr_full_policy given;
    int code = argument_check(policy, "policy", error);
    if (code == MR_OK)
        code = options_copy(&given, sizeof given, policy, "policy", error);
    if (code == MR_OK && !given.definition)
        given.definition = NO_DEFINITION;
    return code == MR_OK ? change(c, &given, false, timeout_ms, error) : code;
}

int mr_policy_set(mr_client *c, const mr_policy *policy, int64_t timeout_ms, mr_error *error) {
    mr_full_policy given = {0};
    int code = argument_check(policy, "policy", error);
    if (code == MR_OK)
        code = options_copy(&given, sizeof *policy, policy, "policy", error);
    return code == MR_OK ? change(c, &given, false, timeout_ms, error) : code;
}

int mr_policy_delete(mr_client *c, const char *vhost, const char *name, unsigned flags, int64_t timeout_ms,
                     mr_error *error) {
    return change(c, &(mr_full_policy){.name = name, .vhost = vhost, .pattern = "", .flags = flags}, true,
                  timeout_ms, error);
}

static int by_priority(const void *a, const void *b) {
    const mr_full_policy *x = *(const mr_full_policy *const *)a, *y = *(const mr_full_policy *const *)b;
    if (x->priority != y->priority)
        return x->priority > y->priority ? -1 : 1;
    return x->age_rank < y->age_rank ? -1 : x->age_rank > y->age_rank;
}

static const mr_full_policy_list *list_new(const struct policy_scope *all, size_t item_size, size_t total,
                                           const Mr__Response *m) {
    struct info *info = info_new(NULL, sizeof(mr_full_policy_list));
    mr_full_policy **items = info_list(info, all->count, sizeof **items);
    mr_full_policy_list *list = info_public(info);
    for (size_t i = 0; i < all->count; i++) {
        const struct policy *p = all->items[i];
        *items[i] = (mr_full_policy){.struct_size = item_size,
                                     .name = info_text(info, p->name),
                                     .vhost = info_text(info, p->vhost),
                                     .pattern = info_text(info, p->pattern),
                                     .settings = settings_piece(info, &p->settings),
                                     .fields = p->fields,
                                     .flags = p->flags,
                                     .priority = p->priority,
                                     .definition = json_piece(info, p->definition),
                                     .apply_to = p->target,
                                     .plain_target = !p->typed,
                                     .age_rank = i};
    }
    qsort(items, all->count, sizeof *items, by_priority);
    *list = (mr_full_policy_list){all->count, (const mr_full_policy *const *)items, total, m->policies_typed,
                                  m->policies_lengthen};
    return list;
}

/* level: of the release whose struct the caller knows. A program may copy an item and pass the copy on. */
static int list_at(mr_client *c, unsigned level, const char *vhost, int64_t timeout_ms,
                   const mr_full_policy_list **list, mr_error *error) {
    Mr__PolicyList what = MR__POLICY_LIST__INIT;
    char name[ROUTE_NAME_BYTES], prefix[ROUTE_PREFIX_BYTES];
    Mr__Response *m;
    struct policies all = {0};
    if (!list)
        return argument_check(list, "list", error);
    *list = NULL;
    if (text_take(name, sizeof name, vhost ? vhost : "", "virtual host", error) != MR_OK)
        return MR_EINVALID;
    route_prefix(name[0] ? name : "/", prefix);
    size_t item_size = level < LEVEL_TENANTS ? sizeof(mr_policy) : sizeof(mr_full_policy);
    what.level = level;
    what.knows_dispatch = true;
    what.vhost = name;
    int code = call_run(c, MR__REQUEST__WHAT_POLICY_LIST, &what, timeout_ms, &m, error);
    if (code != MR_OK)
        return code;
    struct decoder d = decoder_of(m->policies.data, m->policies.len);
    if (policies_decode(&d, &all)) /* a node of release 0.3 sends those of all hosts */
        *list = list_new(vhost ? policies_of_host(&all, prefix) : &all.all, item_size,
                         m->policies_total ? m->policies_total : all.all.count, m);
    else
        code = error_set(error, MR_EPROTOCOL, "the response does not match the request");
    policies_free(&all);
    mr__response__free_unpacked(m, NULL);
    return code;
}

int mr_policies(mr_client *c, int64_t timeout_ms, const mr_policy_list **list, mr_error *error) {
    const mr_full_policy_list *full = NULL;
    if (!list)
        return argument_check(list, "list", error);
    int code = list_at(c, LEVEL_SAFETY, NULL, timeout_ms, &full, error);
    *list = (const mr_policy_list *)full;
    return code;
}

int mr_policies_in(mr_client *c, const char *vhost, int64_t timeout_ms, const mr_full_policy_list **list,
                   mr_error *error) {
    return list_at(c, LEVEL_TENANTS, vhost, timeout_ms, list, error);
}
