// SPDX-License-Identifier: Apache-2.0
#include "supervisor/default_port.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/now.h"
#include "supervisor/node.h"
#include "supervisor/ports.h"

#define FILE_NAME "port-%u"

enum { BOOT_S = 90 /* by then, the host's other services listen */, BOOT_RETRY_MS = 200 };

enum decision { UNDECIDED, DECIDED_ON, DECIDED_OFF };

static enum err read_decision(const struct config *c, enum decision *out, struct err_detail *detail) {
    char path[CONFIG_PATH_BYTES_MAX + 32], word[8], extra;
    *out = UNDECIDED;
    snprintf(path, sizeof path, "%s/" FILE_NAME, c->data, c->amqp_default_port);
    FILE *f = fopen(path, "re");
    if (!f && errno == ENOENT)
        return ERR_OK;
    if (!f)
        return err_set(detail, ERR_IO, "cannot read %.150s: %s", path, strerror(errno));
    bool is_one_word = fscanf(f, "%7s %c", word, &extra) == 1;
    fclose(f);
    if (is_one_word && strcmp(word, "on") == 0)
        *out = DECIDED_ON;
    else if (is_one_word && strcmp(word, "off") == 0)
        *out = DECIDED_OFF;
    else
        return err_set(detail, ERR_INVALID, "%.150s is damaged, expected 'on' or 'off'", path);
    return ERR_OK;
}

enum err default_port_check(const struct config *config, struct err_detail *detail) {
    enum decision decision;
    return config->amqp_default_port ? read_decision(config, &decision, detail) : ERR_OK;
}

static void turn_off(struct config *c) {
    c->listen_amqp = (struct config_address){0};
}

static long boot_seconds_left(void) {
    return BOOT_S - clock_usec(CLOCK_BOOTTIME) / USEC_S;
}

/* The folder of an earlier release does not tell whether the node ran beside another broker. While the host
 * boots, a free port does not tell either. */
static void await_other_broker(const struct config *c) {
    if (boot_seconds_left() <= 0)
        return;
    log_warn(
        "the host is booting: waiting up to %ld s, this once, to see whether another broker uses port %u",
        boot_seconds_left(), c->amqp_default_port);
    while (boot_seconds_left() > 0 && !ports_has_listener(&c->listen_amqp))
        poll(NULL, 0, BOOT_RETRY_MS);
}

static void log_decision(const struct config *c) {
    unsigned port = c->amqp_default_port;
    if (c->listen_amqp.text[0])
        log_info(
            "AMQP needs port %u at every start. To leave that port to another broker, set 'listen.amqp', "
            "or write 'off' into %s/" FILE_NAME " and restart",
            port, c->data, port);
    else
        log_warn("AMQP stays off, to leave port %u to another broker. To serve AMQP, set 'listen.amqp', "
                 "or write 'on' into %s/" FILE_NAME " and restart",
                 port, c->data, port);
}

enum err default_port_choose(struct config *config, struct err_detail *detail) {
    enum decision decision;
    if (!config->amqp_default_port)
        return ERR_OK;
    enum err e = read_decision(config, &decision, detail);
    if (e)
        return e;
    if (decision == UNDECIDED) {
        bool has_run_before = node_level(config) != 0;
        if (has_run_before)
            await_other_broker(config);
        ports_drop_amqp(config);
        return ERR_OK;
    }
    if (decision == DECIDED_OFF)
        turn_off(config);
    log_decision(config);
    return ERR_OK;
}

enum err default_port_follow(struct config *now, struct config *next, bool serves,
                             struct err_detail *detail) {
    unsigned port = next->amqp_default_port;
    if (now && now->amqp_default_port && !serves)
        turn_off(now);
    if (!port)
        return ERR_OK;
    enum decision decision;
    enum err e = read_decision(next, &decision, detail);
    if (e)
        return e;
    bool is_unchanged = now && now->amqp_default_port == port;
    bool on = serves;
    if (!is_unchanged && decision != UNDECIDED)
        on = decision == DECIDED_ON;
    else if (!is_unchanged && now)
        on = now->listen_amqp.port == port || !ports_has_listener(&next->listen_amqp);
    if (!on)
        turn_off(next);
    return ERR_OK;
}

void default_port_remember(const struct config *config) {
    enum decision stored, decision = config->listen_amqp.text[0] ? DECIDED_ON : DECIDED_OFF;
    struct err_detail detail;
    char name[16];
    if (!config->amqp_default_port || read_decision(config, &stored, &detail) != ERR_OK)
        return;
    if (stored != UNDECIDED)
        return;
    snprintf(name, sizeof name, FILE_NAME, config->amqp_default_port);
    if (node_write_file(config, name, decision == DECIDED_ON ? "on\n" : "off\n", &detail) == ERR_OK)
        log_decision(config);
    else
        log_error("the next start may decide differently about the AMQP port: %s", detail.text);
}
