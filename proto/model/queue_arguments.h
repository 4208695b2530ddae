// SPDX-License-Identifier: Apache-2.0
/*
 * The meaning of RabbitMQ's queue flags and arguments, and of the keys of its policies, on every way in.
 * docs/amqp.md lists them. A new argument for an existing setting is one row in queue_arguments.c. Pure.
 */
#ifndef MAILROOM_MODEL_QUEUE_ARGUMENTS_H
#define MAILROOM_MODEL_QUEUE_ARGUMENTS_H

#include "model/arguments.h"
#include "model/queue_names.h"
#include "model/settings/settings_request.h"

#define ARGUMENT_TEXT_EXPECTED "a string of at most 255 bytes"
#define ARGUMENT_DISPATCH      "x-dispatch"
#define POLICY_KEY_DISPATCH    "dispatch"
#define OVERFLOW_WITH_LETTERS  "reject-publish-dlx"
#define ARGUMENT_ISOLATION     "x-isolate-retries"
#define POLICY_KEY_ISOLATION   "isolate-retries"
#define PROMISE_ONLY_RECORDED  "the queue was created without that setting, and only a new queue can get it"

/* A late argument, or its key in a policy, is one that an earlier release has stored without an effect. So it
 * never makes a declaration fail, and it acts only from the level of its setting on. */
struct late_argument {
    const char *name, *policy_key, *expected;
    uint32_t field;
};

enum { LATE_ARGUMENTS = 2, LATE_ARGUMENT_FIELDS = SETTINGS_DISPATCH | SETTINGS_ISOLATE_RETRIES };
extern const struct late_argument late_arguments[LATE_ARGUMENTS];
#define LATE_ARGUMENTS_EACH(late)                                                                            \
    for (const struct late_argument *late = late_arguments; late < late_arguments + LATE_ARGUMENTS; late++)

enum queue_type { QUEUE_CLASSIC = 1, QUEUE_QUORUM = 2, QUEUE_STREAM = 4 };

static inline const char *queue_type_name(bool stream, bool quorum) {
    return stream ? "stream" : quorum ? "quorum" : "classic";
}

struct queue_declaration {
    const char *prefix; /* of the virtual host */
    bool durable, exclusive, auto_delete;
    bool default_quorum; /* the default queue type of the virtual host */
    bool from_file;      /* numbers and strings stand for each other, and null for nothing */
    struct arguments arguments;
    const struct settings_request *beside; /* an operator's settings beside the arguments; may be NULL */
};

struct wrong_argument {
    const char *name; /* NULL: all arguments are valid */
    const char *expected;
};

/* Declared choices that the settings cannot tell from defaults. */
struct queue_choices {
    uint32_t fields; /* enum settings_field: those that were named */
    enum overflow overflow;
    bool has_strategy, at_least_once; /* for dead letters */
    enum leader_locator { LOCATOR_DEFAULT, LOCATOR_CLIENT_LOCAL, LOCATOR_BALANCED } locator;
};

/* Unknown arguments are ignored, as in RabbitMQ. */
struct wrong_argument queue_settings(const struct queue_declaration *q, struct mailbox_settings *out);
struct queue_choices queue_choices(struct arguments arguments);
/* Returns which of SETTINGS_RETRY_BACKOFF and SETTINGS_ISOLATE_RETRIES the arguments name, even as off. */
uint32_t queue_names_retries(struct arguments arguments, bool of_policy);
/* Whether x-dispatch names this mode. */
bool queue_asks_for_dispatch(struct arguments arguments, enum dispatch mode);
/* Returns the promises (setting_bit) that a queue's record asks for, but that the queue lacks. A release from
 * before a promise has recorded its argument without an effect. Only the setting counts. */
uint64_t queue_idle_promises(struct arguments recorded, const struct mailbox_settings *own);
/* Whether x-overflow, or the key `overflow` of a policy, is reject-publish-dlx. */
static inline bool queue_asks_to_forward_refused(struct arguments arguments, bool of_policy) {
    struct argument a;
    return arguments_find(arguments, of_policy ? "overflow" : "x-overflow", &a) &&
           argument_is(&a, OVERFLOW_WITH_LETTERS);
}
/* Both for the definition of a policy. Of *out, only choices->fields count. */
struct wrong_argument queue_policy_settings(const char *prefix, struct arguments definition,
                                            struct mailbox_settings *out, struct queue_choices *choices);
/* A key of the definition that RabbitMQ's queues of this type do not have; NULL: none. */
const char *queue_policy_unfit_key(struct arguments definition, enum queue_type type);

/* An age such as "7D": a positive number and one of Y M D h m s. Ages above 100 years count as that. */
bool queue_age_parse(const char *text, size_t size, usec_t *out);

/* Whether an argument, or a key of a policy, has an effect on queues. Only a->name is read. */
bool queue_argument_known(const struct argument *a, bool of_policy);
enum setting_role queue_argument_role(const struct argument *a);
/* Returns the name of the argument that gives a kind, a promise or a switch. */
const char *queue_argument_name(const struct setting *setting);
/* Whether an argument of a valid declaration has an effect with its value, on a stream or another queue. */
bool queue_argument_acts(const struct argument *a, struct arguments all, bool stream);
/* Whether the key of a policy gives a row of the table of settings. */
bool queue_policy_key_is_setting(const struct argument *a);
/* The settings that a key of a policy stands for, with those that only act together with them. False:
 * RabbitMQ has no such key for queues. */
bool queue_policy_key_fields(const char *key, uint32_t *fields);
/* Adds the keys of a policy that stand for the settings in `fields`, and returns the sorted table. */
struct arguments queue_policy_keys_of(const struct mailbox_settings *s, uint32_t fields, struct encoder *out);

/* Adds to *out the arguments that ask to reject at a limit, or to keep dead letters. */
void queue_arguments_against_loss(struct arguments all, struct encoder *out);
/* Adds the arguments that have an effect, and returns the sorted table. Controllers of earlier releases must
 * get the same table, so switches and promises are left out. */
struct arguments queue_arguments_known(struct arguments all, struct encoder *out);
/* The same with the arguments that stand for these settings. */
struct arguments queue_arguments_of(const struct mailbox_settings *s, struct encoder *out);
/* The same with a queue's record, but with the switches and promises that the queue has. A switch that is
 * off, and x-dispatch, are added only if `chosen` has them. */
struct arguments queue_arguments_acting(struct arguments recorded, const struct mailbox_settings *own,
                                        uint32_t chosen, struct encoder *out);

/* Returns in *out the settings that a queue has got from its recorded arguments. `own` gives the flags, the
 * type, the promises and its switches that are on. False: the arguments are not valid for that queue. */
bool queue_recorded_settings(const char *prefix, struct arguments recorded,
                             const struct mailbox_settings *own, struct mailbox_settings *out);
/* Gives a declaration the queue's values of the switches in `fields`. A fixed dispatch is no switch. */
void queue_keep_switches(struct mailbox_settings *declared, const struct mailbox_settings *own,
                         uint32_t fields);

/* A flag or argument in which a declaration differs from a mailbox. */
struct queue_difference {
    const char *name;
    uint32_t fields; /* SETTINGS_* that an update must change; 0: it is fixed at creation */
};

enum { QUEUE_DIFFERENCES_MAX = SETTINGS_COUNT };

/* Returns their number. A declaration is exclusive if it has an owner. */
size_t queue_differences(const struct mailbox_settings *declared, const struct mailbox_settings *existing,
                         struct queue_difference out[QUEUE_DIFFERENCES_MAX]);

#endif
