// SPDX-License-Identifier: Apache-2.0
/*
 * mailroom user: who may connect, and what each user may do. Secrets are created here and written to a
 * credentials file; the cluster only gets the public key.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/certificate.h"
#include "base/text.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "client/cli/input.h"
#include "client/cli/user.h"
#include "model/credentials_file.h"
#include "model/monitoring_tag.h"
#include "model/password_hash.h"
#include "model/removal.h"

enum { PATH_BYTES_MAX = 4096 };

#define FIRST_LABEL "first" /* label of the key that `user create` makes */

/* ---- arguments ---- */

int args_user(const struct cli *cli, const char *name) {
    return user_name_valid(name)
               ? EXIT_DONE
               : args_wrong(cli, "NAME", "'%.200s' is not a valid name, expected " USER_NAME_EXPECTED, name);
}

int user_parse(struct cli *cli, const struct arg *args, char **argv, struct positionals *p) {
    int code = args_exactly(cli, args, argv, p, 1, "NAME");
    return code == EXIT_DONE ? args_user(cli, p->items[0]) : code;
}

/* A login for the user without logins is wrong usage. */
static int store_failed(const struct cli *cli, const char *name, const mr_error *error) {
    return strcmp(name, USER_ANONYMOUS) == 0 ? cli_fail_guarded(cli, error) : cli_fail(cli, error);
}

struct patterns {
    const char *items[USER_RULES_MAX];
    size_t count;
    bool given;
};

struct limit_arg {
    bool given;
    int64_t most;
};

#define QUOTA_KEPT UINT64_MAX /* the option is not given */

struct rights_args {
    struct limit_arg connections, channels;
    struct patterns patterns[RIGHTS];
    uint64_t mailboxes_max, bytes_max; /* the quota of the `manage` patterns; 0: none; or QUOTA_KEPT */
    bool admin, observe, no_admin, no_observe;
    bool impersonate, local, no_impersonate, no_local;
    bool password; /* read one into `typed` */
    struct password typed;
};

enum { RIGHTS_ARGS = 16 };

static bool parse_limit(void *out, const char *value) {
    char *end;
    unsigned long long most = strtoull(value, &end, 10);
    bool none = strcmp(value, "none") == 0;
    *(struct limit_arg *)out = (struct limit_arg){true, none ? -1 : (int64_t)most};
    return none || (end != value && !*end && most <= INT32_MAX);
}

/* '' removes the right. */
static bool parse_pattern(void *out, const char *value) {
    struct patterns *p = out;
    p->given = true;
    if (p->count == USER_RULES_MAX)
        return false;
    if (*value)
        p->items[p->count++] = value;
    return true;
}

/* Asked twice on a terminal; otherwise the first line of standard input. NULL, or what is wrong. */
static const char *type_password(struct password *out) {
    struct input in = {.lines = true, .text = true, .limit = INPUT_BUFFER_BYTES};
    bool terminal = isatty(STDIN_FILENO);
    char *text = terminal ? getpass("Password: ") : input_next(&in) == INPUT_READ ? in.data : NULL;
    if (!text) {
        input_close(&in);
        return in.error ? input_error(&in) : "expected the password in one line on standard input";
    }
    bool has_nul = strlen(text) < in.size;
    text[strcspn(text, "\r\n")] = 0;
    const char *wrong =
        has_nul ? "the password contains a zero byte; save it as UTF-8" : password_fault(text);
    snprintf(out->text, sizeof out->text, "%.*s", PASSWORD_BYTES_MAX, text);
    if (!wrong && terminal && (!(text = getpass("Again: ")) || strcmp(text, out->text) != 0))
        wrong = "the two passwords differ";
    if (text)
        explicit_bzero(text, strlen(text));
    input_close(&in);
    return wrong;
}

static int read_password(const struct cli *cli, struct rights_args *r) {
    const char *wrong = type_password(&r->typed);
    return wrong ? args_wrong(cli, "--password", "%s", wrong) : EXIT_DONE;
}

/* With --vhost, a new user gets no right outside that virtual host. */
static int rights_check_host(const struct cli *cli, const struct rights_args *r) {
    char prefix[ROUTE_PREFIX_BYTES];
    route_prefix(cli->vhost, prefix);
    const char *start = prefix[0] ? prefix : "/";
    if (r->admin || r->observe || r->impersonate)
        return args_wrong(cli, "--vhost", "--admin, --observe and --impersonate hold in all virtual hosts: "
                                          "leave them or this option out");
    for (int k = 0; k < RIGHTS; k++)
        for (size_t i = 0; i < r->patterns[k].count; i++)
            if (strncmp(r->patterns[k].items[i], start, strlen(start)) != 0)
                return args_wrong(cli, "--vhost", "does not narrow a pattern: write --%s '%s%.128s'",
                                  right_names[k], start, r->patterns[k].items[i]);
    return EXIT_DONE;
}

static int rights_check(const struct cli *cli, struct rights_args *r) {
    bool names_bytes = r->bytes_max != QUOTA_KEPT;
    if ((r->mailboxes_max != QUOTA_KEPT || names_bytes) && !r->patterns[MANAGE].count)
        return args_wrong(cli, names_bytes ? "--max-bytes" : "--max-mailboxes", "expected --manage too");
    return r->password ? read_password(cli, r) : EXIT_DONE;
}

static void rights_table(struct rights_args *r, struct arg *out) {
    static const char expected[] = "a pattern like 'orders.*', at most 64 times";
    const struct arg rows[RIGHTS_ARGS] = {
        {"--publish", ARG_CUSTOM, &r->patterns[0], .expected = expected, .parse_custom = parse_pattern},
        {"--consume", ARG_CUSTOM, &r->patterns[1], .expected = expected, .parse_custom = parse_pattern},
        {"--manage", ARG_CUSTOM, &r->patterns[2], .expected = expected, .parse_custom = parse_pattern},
        {"--max-mailboxes", ARG_NUMBER, &r->mailboxes_max, .max = UINT32_MAX},
        {"--max-bytes", ARG_SIZE, &r->bytes_max},
        {"--max-connections", ARG_CUSTOM, &r->connections, .expected = "a number, or none", .parse_custom = parse_limit},
        {"--max-channels", ARG_CUSTOM, &r->channels, .expected = "a number, or none", .parse_custom = parse_limit},
        {"--password", ARG_FLAG, &r->password},
        {"--admin", ARG_FLAG, &r->admin},
        {"--observe", ARG_FLAG, &r->observe},
        {"--impersonate", ARG_FLAG, &r->impersonate},
        {"--local", ARG_FLAG, &r->local},
        {"--no-impersonate", ARG_FLAG, &r->no_impersonate},
        {"--no-local", ARG_FLAG, &r->no_local},
        {"--no-admin", ARG_FLAG, &r->no_admin},
        {"--no-observe", ARG_FLAG, &r->no_observe}};
    memcpy(out, rows, sizeof rows);
    r->mailboxes_max = r->bytes_max = QUOTA_KEPT;
}

/* ---- editing a user ---- */

struct draft {
    mr_user user; /* its arrays are below */
    mr_access access;
    mr_user_limits limits;
    char tag_names[USER_TAG_NAMES_BYTES_MAX + 1];
    mr_user_key keys[USER_KEYS_MAX + 1];
    mr_user_rule rules[RIGHTS * USER_RULES_MAX + USER_RULES_MAX];
    char password_key[LOGIN_TEXT_BYTES], password_label[NAME_BYTES_MAX + 1]; /* for one of `keys` */
};

static void draft_init(struct draft *d, const mr_user *from) {
    d->user = *from;
    d->limits = (mr_user_limits){-1, -1};
    if (from->keys_count)
        memcpy(d->keys, from->keys, from->keys_count * sizeof *d->keys);
    if (from->rules_count)
        memcpy(d->rules, from->rules, from->rules_count * sizeof *d->rules);
    d->user.struct_size = sizeof d->user;
    d->user.keys = d->keys;
    d->user.rules = d->rules;
}

static void rule_add(struct draft *d, uint32_t right, const char *pattern) {
    size_t i = 0;
    while (i < d->user.rules_count && strcmp(d->rules[i].pattern, pattern) != 0)
        i++;
    if (i == d->user.rules_count)
        d->rules[d->user.rules_count++] = (mr_user_rule){.pattern = pattern};
    d->rules[i].rights |= right;
}

/* The new password replaces the old one. */
static int password_apply(const struct cli *cli, struct draft *d, struct password *typed) {
    struct user_key key = {0};
    size_t i = 0;
    while (i < d->user.keys_count && !password_label_parse(d->keys[i].label, NULL))
        i++;
    if (i < d->user.keys_count && login_key_parse(d->keys[i].key, key.key))
        name_copy(key.label, d->keys[i].label);
    if (!password_set(typed, &key))
        return cli_failed(cli, MR_ENOMEMORY, "a password needs 64 MiB of memory");
    login_key_text(key.key, d->password_key);
    name_copy(d->password_label, key.label);
    d->keys[i] = (mr_user_key){d->password_key, d->password_label, 0};
    d->user.keys_count += i == d->user.keys_count;
    return EXIT_DONE;
}

/* Returns the rule whose quota a `manage` pattern keeps: its own, or else the tightest of all. */
static mr_user_rule earlier_quota(const mr_user *before, const char *pattern) {
    mr_user_rule tightest = {0};
    for (const mr_user_rule *rule = before->rules; rule < before->rules + before->rules_count; rule++) {
        if (!(rule->rights & MR_RIGHT_MANAGE))
            continue;
        if (strcmp(rule->pattern, pattern) == 0)
            return *rule;
        if (limit_is_lower(tightest.mailboxes_max, rule->mailboxes_max))
            tightest.mailboxes_max = rule->mailboxes_max;
        if (limit_is_lower(tightest.bytes_max, rule->bytes_max))
            tightest.bytes_max = rule->bytes_max;
    }
    return tightest;
}

static void quota_apply(mr_user_rule *rule, const mr_user *before, const struct rights_args *r) {
    const mr_user_rule earlier = earlier_quota(before, rule->pattern);
    rule->mailboxes_max = r->mailboxes_max == QUOTA_KEPT ? earlier.mailboxes_max : (uint32_t)r->mailboxes_max;
    rule->bytes_max = r->bytes_max == QUOTA_KEPT ? earlier.bytes_max : r->bytes_max;
}

/* New patterns for a right replace all earlier ones. */
static int rights_apply(const struct cli *cli, struct draft *d, struct rights_args *r) {
    mr_user_rule earlier[USER_RULES_MAX];
    const mr_user before = {.rules = earlier, .rules_count = d->user.rules_count};
    size_t kept = 0;
    memcpy(earlier, d->rules, before.rules_count * sizeof *earlier);
    for (size_t i = 0; i < d->user.rules_count; i++) {
        for (int k = 0; k < RIGHTS; k++)
            if (r->patterns[k].given)
                d->rules[i].rights &= ~(1u << k);
        if (r->patterns[MANAGE].given)
            d->rules[i].mailboxes_max = d->rules[i].bytes_max = 0;
        if (d->rules[i].rights)
            d->rules[kept++] = d->rules[i];
    }
    d->user.rules_count = kept;
    for (int k = 0; k < RIGHTS; k++)
        for (size_t i = 0; i < r->patterns[k].count; i++)
            rule_add(d, 1u << k, r->patterns[k].items[i]);
    for (size_t i = 0; i < d->user.rules_count && r->patterns[MANAGE].given; i++)
        if (d->rules[i].rights & MR_RIGHT_MANAGE)
            quota_apply(&d->rules[i], &before, r);
    d->user.admin = (d->user.admin || r->admin) && !r->no_admin;
    d->user.observe = (d->user.observe || r->observe) && !r->no_observe;
    if (r->observe || r->no_observe)
        monitoring_tag_remove(d->tag_names);
    d->access.tags |= (r->impersonate ? MR_USER_IMPERSONATE : 0) | (r->local ? MR_USER_LOCAL : 0);
    d->access.tags &= ~((r->no_impersonate ? MR_USER_IMPERSONATE : 0u) | (r->no_local ? MR_USER_LOCAL : 0u));
    if (r->connections.given)
        d->limits.connections = r->connections.most;
    if (r->channels.given)
        d->limits.channels = r->channels.most;
    return r->password ? password_apply(cli, d, &r->typed) : EXIT_DONE;
}

/* ---- credentials files ---- */

/* The file of a new key. It gets its final name when the cluster has accepted the key, so an
 * interrupted attempt does not block the next one. */
struct key_file {
    const char *user, *path;
    char beside[PATH_BYTES_MAX]; /* temporary name */
    char key[LOGIN_TEXT_BYTES];  /* public */
};

/* Open the client. The new file gets the cluster, servers and authorities of the caller's own credentials,
 * so they are read twice. */
static int open_client(struct cli *cli) {
    const char *path = cli->credentials ? cli->credentials : getenv("MAILROOM_CREDENTIALS");
    if (!path || !*path)
        return args_wrong(
            cli, "no credentials",
            "users need TLS. Name your own file before the command: 'mailroom --credentials FILE %s', "
            "or in $MAILROOM_CREDENTIALS",
            cli->command->name);
    cli->credentials = credentials_file_lasting(path);
    return cli_client(cli, 0);
}

/* Uses the servers of this command. */
static void print_credentials(const struct cli *cli, FILE *to, const struct credentials_file *own,
                              const char *user, const struct login_secret *secret) {
    const char *servers = cli->server ? cli->server : getenv("MAILROOM_SERVER");
    char text[LOGIN_TEXT_BYTES];
    login_secret_text(secret, text);
    fprintf(to, "# for 'mailroom --credentials FILE'. Keep it secret.\nuser %s\nsecret %s\n", user, text);
    explicit_bzero(text, sizeof text);
    if (!servers || !*servers)
        servers = own->servers;
    if (servers)
        fprintf(to, "servers %s\n", servers);
    fprintf(to, "cluster %s\n%s", own->cluster, own->authorities ? own->authorities : "");
}

static int write_key(const struct cli *cli, struct key_file *k, const struct credentials_file *own) {
    struct login_secret secret;
    uint8_t public[USER_KEY_BYTES];
    unlink(k->beside);
    int fd = open(k->beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *f = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (!f)
        return cli_failed(cli, MR_EIO, "cannot create %.200s: %s", k->beside, strerror(errno));
    login_secret_create(&secret);
    login_public(&secret, public);
    login_key_text(public, k->key);
    print_credentials(cli, f, own, k->user, &secret);
    login_secret_wipe(&secret);
    bool written = fflush(f) == 0 && !ferror(f) && fsync(fileno(f)) == 0;
    if (fclose(f) == 0 && written)
        return EXIT_DONE;
    int code = cli_failed(cli, MR_EIO, "cannot write %.200s: %s", k->beside, strerror(errno));
    unlink(k->beside);
    return code;
}

static int create_key(const struct cli *cli, struct key_file *k) {
    struct credentials_file own;
    struct err_detail detail;
    if (snprintf(k->beside, sizeof k->beside, "%s.new", k->path) >= (int)sizeof k->beside)
        return args_wrong(cli, "--credentials", "the name is too long");
    if (access(k->path, F_OK) == 0)
        return cli_failed(
            cli, MR_EEXISTS,
            "%.150s exists already. Here, --credentials names a new file; your own credentials go "
            "before the command",
            k->path);
    if (credentials_file_read(cli->credentials, &own, &detail) != ERR_OK)
        return cli_failed(cli, detail.code, "%s", detail.text);
    int code = write_key(cli, k, &own);
    credentials_file_free(&own);
    return code;
}

/* After the key was sent. If the cluster refused it, the file is deleted. */
static int key_done(const struct cli *cli, const struct key_file *k, const mr_error *error) {
    bool unknown = error->code == MR_EUNKNOWN;
    if (error->code != MR_OK && !unknown) {
        unlink(k->beside);
        return store_failed(cli, k->user, error);
    }
    int failure = rename_durably(k->beside, k->path);
    if (failure)
        return cli_failed(cli, MR_EIO, "the credentials are in %.200s, which cannot be renamed: %s",
                          k->beside, strerror(failure));
    if (unknown) {
        fprintf(stderr, "mailroom %s: 'mailroom user show %s' shows whether the key in %s was added\n",
                cli->command->name, k->user, k->path);
        return cli_fail(cli, error);
    }
    if (cli->json)
        return json_print(
            json_pack("{s:s, s:s, s:s}", "user", k->user, "credentials", k->path, "key", k->key));
    printf("%s is the credentials file of user %s. The secret is stored only there.\n", k->path, k->user);
    return EXIT_DONE;
}

/* A user's name must not choose the folder. */
static void without_slashes(char *file) {
    while ((file = strchr(file, '/')))
        *file = '_';
}

/* ---- create, update, delete ---- */

static int create_with_key(struct cli *cli, struct draft *d, const char *path) {
    char usual[PATH_BYTES_MAX];
    struct key_file k = {.user = d->user.name, .path = path ? path : usual};
    mr_error error;
    snprintf(usual, sizeof usual, "%s.credentials", k.user);
    without_slashes(usual);
    int code = create_key(cli, &k);
    if (code != EXIT_DONE)
        return code;
    d->keys[d->user.keys_count++] = (mr_user_key){k.key, FIRST_LABEL, 0};
    mr_user_store(cli->client, &d->user, &d->access, &d->limits, MR_TIMEOUT_DEFAULT, &error);
    code = key_done(cli, &k, &error);
    if (code == EXIT_DONE && !cli->json && !d->user.rules_count && !d->user.admin && !d->user.observe)
        printf("The user has no rights yet: see 'mailroom user update --help'.\n");
    return code;
}

static int create(struct cli *cli, char **argv) {
    struct rights_args rights = {0};
    struct arg args[RIGHTS_ARGS + 2] = {0};
    struct positionals p;
    const char *path = NULL;
    static struct draft d;
    rights_table(&rights, args);
    args[RIGHTS_ARGS] = (struct arg){"--credentials", ARG_TEXT, &path, .expected = "the name of a new file"};
    int code = user_parse(cli, args, argv, &p);
    if (code == EXIT_DONE && cli->vhost)
        code = rights_check_host(cli, &rights);
    if (code == EXIT_DONE)
        code = rights_check(cli, &rights);
    bool anonymous = code == EXIT_DONE && strcmp(p.items[0], USER_ANONYMOUS) == 0;
    if (code == EXIT_DONE)
        code = anonymous && !path ? cli_client(cli, 0) : open_client(cli);
    if (code != EXIT_DONE)
        return code;
    draft_init(&d, &(mr_user){.name = p.items[0]});
    code = rights_apply(cli, &d, &rights);
    explicit_bzero(&rights.typed, sizeof rights.typed);
    if (code != EXIT_DONE)
        return code;
    if (path || !(anonymous || rights.password))
        return create_with_key(cli, &d, path);
    mr_error error;
    if (mr_user_store(cli->client, &d.user, &d.access, &d.limits, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return store_failed(cli, p.items[0], &error);
    return cli_done(cli, "user", p.items[0]);
}

/* Change the current state of a user; `edit` returns an exit code. */
static int change(struct cli *cli, const char *name, int (*edit)(struct cli *cli, struct draft *d, void *ctx),
                  void *ctx, mr_error *error) {
    static struct draft d;
    const mr_user *user;
    int code = EXIT_DONE;
    for (int64_t end = now_ms() + cli->timeout_ms; code == EXIT_DONE;) {
        if (mr_user_show(cli->client, name, MR_TIMEOUT_DEFAULT, &user, error) != MR_OK)
            break;
        draft_init(&d, user);
        d.access = *mr_user_access(user);
        d.limits = *mr_user_limits_of(user);
        snprintf(d.tag_names, sizeof d.tag_names, "%s", mr_user_tag_names(user));
        code = edit(cli, &d, ctx);
        if (code == EXIT_DONE)
            mr_user_store_tagged(cli->client, &d.user, &d.access, &d.limits, d.tag_names, MR_TIMEOUT_DEFAULT, error);
        mr_info_free(user);
        if (error->code != MR_ESTALE || now_ms() >= end)
            break;
    }
    return code;
}

struct rights_edit {
    struct rights_args *rights;
    char lost[1024]; /* the patterns that new ones replace, as options; cut if they are many */
};

/* A leading slash narrows a pattern, which the text of another pattern does not show. */
static bool covers(const char *wider, const char *pattern) {
    return wider[0] == '/' ? strcmp(wider, pattern) == 0 : user_pattern_matches(wider, pattern);
}

static bool is_replaced(const struct rights_args *r, int right, const char *pattern) {
    for (size_t i = 0; i < r->patterns[right].count; i++)
        if (covers(r->patterns[right].items[i], pattern))
            return false;
    return r->patterns[right].count > 0;
}

static int edit_rights(struct cli *cli, struct draft *d, void *ctx) {
    struct rights_edit *e = ctx;
    e->lost[0] = 0;
    for (size_t i = 0; i < d->user.rules_count; i++)
        for (int k = 0; k < RIGHTS; k++) {
            const mr_user_rule *rule = &d->rules[i];
            if (rule->rights & 1u << k && is_replaced(e->rights, k, rule->pattern))
                text_append(e->lost, sizeof e->lost, " --%s '%s'", right_names[k], rule->pattern);
        }
    return rights_apply(cli, d, e->rights);
}

static int update(struct cli *cli, char **argv) {
    static struct rights_args rights;
    struct arg args[RIGHTS_ARGS + 1] = {0};
    struct positionals p;
    rights_table(&rights, args);
    int code = user_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = rights_check(cli, &rights);
    bool any = rights.password || rights.admin || rights.observe || rights.no_admin || rights.no_observe;
    any |= rights.impersonate || rights.local || rights.no_impersonate || rights.no_local;
    any |= rights.connections.given || rights.channels.given;
    for (int i = 0; i < RIGHTS; i++)
        any |= rights.patterns[i].given;
    if (code == EXIT_DONE && !any)
        code = args_wrong(cli, "missing options", "expected at least one right to change");
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    mr_error error;
    struct rights_edit edit = {.rights = &rights};
    if (code == EXIT_DONE)
        code = change(cli, p.items[0], edit_rights, &edit, &error);
    explicit_bzero(&rights.typed, sizeof rights.typed);
    if (code != EXIT_DONE)
        return code;
    if (error.code == MR_OK && edit.lost[0] && !cli->json)
        print_line(stdout, "the new patterns have replaced%s; name a pattern again to keep it", edit.lost);
    return error.code == MR_OK ? cli_done(cli, "updated", p.items[0]) : store_failed(cli, p.items[0], &error);
}

static int delete (struct cli *cli, char **argv) {
    struct positionals p;
    mr_error error;
    int code = user_parse(cli, NULL, argv, &p);
    if (code != EXIT_DONE || (code = cli_client(cli, 0)) != EXIT_DONE)
        return code;
    return mr_user_delete(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &error) == MR_OK
               ? cli_done(cli, "deleted", p.items[0])
               : cli_fail(cli, &error);
}

/* ---- keys ---- */

struct key_edit {
    const char *label, *key; /* key NULL: remove it */
    int64_t expires;
};

static int edit_keys(struct cli *cli, struct draft *d, void *ctx) {
    const struct key_edit *e = ctx;
    size_t i = 0;
    while (i < d->user.keys_count && strcmp(label_of(&d->keys[i]), e->label) != 0 &&
           strcmp(d->keys[i].label, e->label) != 0)
        i++;
    bool found = i < d->user.keys_count;
    if (found == (e->key != NULL))
        return cli_failed(cli, found ? MR_EEXISTS : MR_ENOTFOUND, "user '%s' %s key '%s'", d->user.name,
                          found ? "already has a" : "has no", e->label);
    if (e->key)
        d->keys[d->user.keys_count++] = (mr_user_key){e->key, e->label, e->expires};
    else
        d->keys[i] = d->keys[--d->user.keys_count];
    return EXIT_DONE;
}

/* A duration from now, or a time. */
static bool parse_expires(void *out, const char *value) {
    int64_t *seconds = out, now = time(NULL);
    usec_t span;
    if (duration_parse(value, &span))
        *seconds = now + span / USEC_S;
    else
        *seconds = instant_parse(value, &span) ? span / USEC_S : 0;
    return *seconds > now;
}

static int key_add(struct cli *cli, char **argv) {
    struct key_file k = {0};
    struct key_edit edit = {.key = k.key};
    struct positionals p;
    char usual[PATH_BYTES_MAX];
    const struct arg args[] = {
        {"--label", ARG_TEXT, &edit.label, .expected = "a name for the key"},
        {"--expires", ARG_CUSTOM, &edit.expires, .parse_custom = parse_expires,
         .expected = "a duration, like 90d, or a future time with Z or an offset, like 2030-01-31T12:00Z"},
        {"--credentials", ARG_TEXT, &k.path, .expected = "the name of a new file"},
        {.kind = ARG_END}};
    int code = user_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = edit.label ? args_name(cli, "--label", edit.label)
                          : args_wrong(cli, "--label", "required, expected a name for the key");
    if (code == EXIT_DONE)
        code = open_client(cli);
    if (code != EXIT_DONE)
        return code;
    k.user = p.items[0];
    snprintf(usual, sizeof usual, "%s-%s.credentials", k.user, edit.label);
    without_slashes(usual);
    if (!k.path)
        k.path = usual;
    mr_error error;
    code = create_key(cli, &k);
    if (code != EXIT_DONE)
        return code;
    code = change(cli, k.user, edit_keys, &edit, &error);
    if (code == EXIT_DONE)
        return key_done(cli, &k, &error);
    unlink(k.beside);
    return code;
}

static int key_remove(struct cli *cli, char **argv) {
    struct positionals p;
    int code = args_exactly(cli, NULL, argv, &p, 2, "NAME LABEL");
    if (code == EXIT_DONE)
        code = args_user(cli, p.items[0]);
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    mr_error error;
    if (code == EXIT_DONE)
        code = change(cli, p.items[0], edit_keys, &(struct key_edit){.label = p.items[1]}, &error);
    if (code != EXIT_DONE)
        return code;
    return error.code == MR_OK ? cli_done(cli, "removed", p.items[1]) : cli_fail(cli, &error);
}

/* ---- the table ---- */

#define RIGHTS_HELP                                                                                          \
    "  --publish PATTERN   publish to mailboxes whose names match: 'orders.*', or '*' for all.\n"            \
    "                      After a '/', only in the default virtual host: '/*'\n"                            \
    "  --consume PATTERN   consume from them\n"                                                              \
    "  --manage PATTERN    create, change, purge and delete them and their subscriptions\n"                  \
    "  --max-mailboxes N   with --manage: at most N mailboxes may match each of its patterns\n"              \
    "  --max-bytes SIZE    with --manage: the max-bytes of these mailboxes add up to at most SIZE\n"         \
    "  --max-connections N at most N connections in the cluster; 'none': no limit\n"                         \
    "  --max-channels N    the same for AMQP channels and sessions\n"                                        \
    "  --observe           see the state of the cluster and of all mailboxes, but no messages\n"             \
    "  --admin             everything, also users and nodes\n"                                               \
    "  --impersonate       publish, redrive and import messages with the AMQP user id of others\n"            \
    "  --local             log in only from a loopback address\n"                                             \
    "  --password          set a password of at least 12 characters: typed, or from standard input\n"
#define CREDENTIALS_HELP                                                                                     \
    "                      Your own credentials go before the command, or into $MAILROOM_CREDENTIALS.\n"

const struct command command_user_create = {
    "user create",
    "NAME [--publish PATTERN] ... [--consume PATTERN] ... [--manage PATTERN] ...\n"
    "         [--observe] [--admin] [--impersonate] [--local] [--password] [--credentials FILE]",
    "create a user, and a file with which its programs connect\n" RIGHTS_HELP
    "  --credentials FILE  the new user's file (default NAME.credentials). It holds the user's secret,\n"
    "                      which the cluster does not know.\n" CREDENTIALS_HELP
    "With --password, a file is written only if --credentials names one.\n"
    "The user 'anonymous' has no credentials: its rights apply to clients that do not log in.\n",
    create};
const struct command command_user_update = {
    "user update",
    "NAME [--publish PATTERN] ... [--consume PATTERN] ... [--manage PATTERN] ...\n"
    "         [--observe | --no-observe] [--admin | --no-admin] [--password]\n"
    "         [--impersonate | --no-impersonate] [--local | --no-local]",
    "change the rights or the password of a user\n" RIGHTS_HELP
    "Patterns replace the old patterns of the same right; '' removes them. Other rights stay.\n"
    "A quota of --manage stays too, unless you name another; 0 lifts it.\n"
    "The change also applies to open connections.\n",
    update};
const struct command command_user_delete = {"user delete", "NAME", "delete a user and end its connections\n",
                                            delete};
const struct command command_user_key_add = {
    "user key add", "NAME --label LABEL [--expires TIME] [--credentials FILE]",
    "add a key to a user, for another machine or to replace an old key\n"
    "  --label LABEL       a name for the key\n"
    "  --expires TIME      when it expires: a duration, like 90d, or a time, like\n"
    "                      2030-01-31T12:00:00Z (default: never)\n"
    "  --credentials FILE  the new file (default NAME-LABEL.credentials)\n" CREDENTIALS_HELP
    "To replace a key: add one, put its file in place of the old one, then remove the old key.\n"
    "Programs read their file again when they connect, so they need no restart.\n",
    key_add};
const struct command command_user_key_remove = {"user key remove", "NAME LABEL",
                                                "remove a key of a user and end connections that use it\n"
                                                "The key that 'user create' makes has the label '" FIRST_LABEL
                                                "',\na password has the label '" PASSWORD_LABEL "'.\n",
                                                key_remove};
