// SPDX-License-Identifier: Apache-2.0
/* The setting dead_letter_key. An empty setting keeps each message's own key, so the empty key has a marker.
 */
#ifndef MAILROOM_MODEL_DEAD_LETTER_KEY_H
#define MAILROOM_MODEL_DEAD_LETTER_KEY_H

#include <stdbool.h>
#include <string.h>

#define DEAD_LETTER_KEY_EMPTY "\"\""

/* The routing key that the setting stands for. */
static inline const char *dead_letter_key_read(const char *setting) {
    return strcmp(setting, DEAD_LETTER_KEY_EMPTY) == 0 ? "" : setting;
}

/* Returns the routing key that the setting gives to all dead letters, or NULL if each keeps its own. */
static inline const char *dead_letter_key_fixed(const char *setting) {
    return setting[0] ? dead_letter_key_read(setting) : NULL;
}

/* Returns the routing key of a dead letter: the setting's, else the message's own, else its queue's name.
 * own_key is NULL if the message has none. */
static inline const char *dead_letter_key_choose(const char *setting, const char *own_key,
                                                 const char *declared_name, const char *mailbox) {
    if (setting[0])
        return dead_letter_key_read(setting);
    if (own_key)
        return own_key;
    return declared_name[0] ? declared_name : mailbox;
}

/* The properties of an AMQP 0-9-1 message. If they start with a zero byte, `subject` is not its routing key.
 */
#define PROPERTIES_HEADER "amqp-0-9-1"

/* True: the header `subject` is the message's own key. Otherwise, that key is the name of its queue. */
static inline bool subject_is_key(bool came_through_exchange, const char *properties, size_t size) {
    return came_through_exchange || !size || properties[0];
}

#endif
