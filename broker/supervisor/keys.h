// SPDX-License-Identifier: Apache-2.0
/*
 * The files of tls.folder. The supervisor reads them and passes each child those of its role in a
 * sealed memfd. It does not parse them (peering/security.h does).
 *
 *   ca.crt                    the authorities that must have signed certificates
 *   cluster.crt, cluster.key  certificate and private key of controller and shards
 *   gateway.crt, gateway.key  the same for the gateway
 *   admin.crt, admin.key      the same for the admin and amqp processes
 *   administrators            users that may do everything on this node (model/login.h)
 *
 * With tls.clients, gateway, amqp and admin show another certificate to clients.
 *
 * The admin process logs in to its gateway with a secret. It is derived from the gateway's key, which
 * the admin process does not get. An amqp process gets neither.
 */
#ifndef MAILROOM_SUPERVISOR_KEYS_H
#define MAILROOM_SUPERVISOR_KEYS_H

#include <stddef.h>

#include "config/config.h"
#include "base/err.h"
#include "config/key_texts.h"

enum { KEYS_FILE_BYTES_MAX = 256 * 1024 };

enum keys_set { KEYS_CLUSTER, KEYS_GATEWAY, KEYS_ADMIN, KEYS_AMQP, KEYS_SETS };
extern const char *const keys_sets[KEYS_SETS]; /* names of the files */

/* Each memfd contains the texts of struct key_texts in their order, each with its NUL. */
struct keys {
    int sets[KEYS_SETS]; /* -1: none */
    uint64_t stamp;      /* keys_stamp, before they were read */
    uint64_t clients_stamp; /* the same, only of the files of tls.clients */
};

/* The error for a file of the configuration that could not be read, by its errno. ERR_IO: the storage or the system
 * has failed, so a later start may work. ERR_INVALID: the configuration is wrong. */
enum err keys_read_error(int number);

/* A number that changes when one of the files is written or replaced. */
uint64_t keys_stamp(const struct config *config);

/* Without tls.folder, this reads nothing. ERR_INVALID: a file is missing or too large, or others can
 * read a key; the text says what to do, and *out is empty. */
enum err keys_read(const struct config *config, struct keys *out, struct err_detail *detail);
void keys_close(struct keys *keys);
/* The descriptor for a child of this role; -1: none. keys may be NULL. */
int keys_of(const struct keys *keys, const char *role);
/* Read such a memfd; free *memory. False: it is damaged. */
bool keys_texts(int fd, struct key_texts *out, char **memory);

#endif
