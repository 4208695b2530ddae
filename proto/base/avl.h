// SPDX-License-Identifier: Apache-2.0
/*
 * An ordered set as an AVL tree whose nodes are members of the items. It allocates nothing. Search, insertion
 * and removal take logarithmic time, whatever keys users choose.
 */
#ifndef MAILROOM_BASE_AVL_H
#define MAILROOM_BASE_AVL_H

#include <stddef.h>

struct avl_node {
    struct avl_node *child[2], *parent; /* child[0] has the lower keys */
    int height;
};

/* Initially zeroed. It may be moved by assignment. */
struct avl {
    struct avl_node *root;
};

#define AVL_ITEM(node, type, member) ((type *)(void *)((char *)(node)-offsetof(type, member)))

/* Below 0: the key is lower than the node's. */
typedef int avl_compare(const void *key, const struct avl_node *node);

/* The topmost node that equals the key, in the subtree of `top`. NULL: there is none. */
struct avl_node *avl_find(struct avl_node *top, avl_compare *compare, const void *key);
/* The first node that is not below the key, in the subtree of `top`. NULL: there is none. */
struct avl_node *avl_from(struct avl_node *top, avl_compare *compare, const void *key);
struct avl_node *avl_next(const struct avl_node *node);
/* Inserts the node before `next`; NULL: as the last one. */
void avl_insert(struct avl *tree, struct avl_node *node, struct avl_node *next);
void avl_remove(struct avl *tree, struct avl_node *node);
/* Empties the tree in linear time. */
void avl_clear(struct avl *tree, void (*release)(struct avl_node *node));

#endif
