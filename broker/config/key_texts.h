// SPDX-License-Identifier: Apache-2.0
/* The keys and certificates that a process of a node needs for TLS and logins, as PEM texts. */
#ifndef MAILROOM_BASE_KEY_TEXTS_H
#define MAILROOM_BASE_KEY_TEXTS_H

struct key_texts {
    const char *authorities, *certificate, *key;
    const char *clients_certificate, *clients_key; /* of tls.clients; "" without */
    const char *administrators;                    /* model/login.h */
    const char *node_secret;                       /* the admin process logs in with it; "" in others */
    const char *of_cluster, *of_gateway, *of_admin; /* all certificates of the node */
};

#endif
