// SPDX-License-Identifier: Apache-2.0
#include "base/avl.h"
#include "base/minmax.h"

struct avl_node *avl_find(struct avl_node *top, avl_compare *compare, const void *key) {
    while (top) {
        int order = compare(key, top);
        if (!order)
            break;
        top = top->child[order > 0];
    }
    return top;
}

struct avl_node *avl_from(struct avl_node *top, avl_compare *compare, const void *key) {
    struct avl_node *found = NULL;
    while (top) {
        int higher = compare(key, top) > 0;
        if (!higher)
            found = top;
        top = top->child[higher];
    }
    return found;
}

static struct avl_node *outermost(struct avl_node *node, int side) {
    while (node && node->child[side])
        node = node->child[side];
    return node;
}

struct avl_node *avl_next(const struct avl_node *node) {
    if (node->child[1])
        return outermost(node->child[1], 0);
    while (node->parent && node->parent->child[1] == node)
        node = node->parent;
    return node->parent;
}

static int height_of(const struct avl_node *node) {
    return node ? node->height : 0;
}

static void measure(struct avl_node *node) {
    int low = height_of(node->child[0]), high = height_of(node->child[1]);
    node->height = 1 + MAX(low, high);
}

static void attach(struct avl_node *parent, int side, struct avl_node *child) {
    parent->child[side] = child;
    if (child)
        child->parent = parent;
}

/* `heir`, which may be NULL, takes the place of `node` below its parent. */
static void replace(struct avl *tree, const struct avl_node *node, struct avl_node *heir) {
    if (heir)
        heir->parent = node->parent;
    *(node->parent ? &node->parent->child[node->parent->child[1] == node] : &tree->root) = heir;
}

/* Lifts the child on that side above the node, and returns it. */
static struct avl_node *rotate(struct avl *tree, struct avl_node *node, int side) {
    struct avl_node *child = node->child[side];
    replace(tree, node, child);
    attach(node, side, child->child[!side]);
    attach(child, !side, node);
    measure(node);
    measure(child);
    return child;
}

/* Goes up from the node until a subtree has kept its height. */
static void balance(struct avl *tree, struct avl_node *node) {
    for (; node; node = node->parent) {
        int before = node->height, side = height_of(node->child[1]) > height_of(node->child[0]);
        struct avl_node *taller = node->child[side];
        measure(node);
        if (taller && taller->height > height_of(node->child[!side]) + 1) {
            struct avl_node *inner = taller->child[!side];
            if (inner && inner->height > height_of(taller->child[side]))
                rotate(tree, taller, !side);
            node = rotate(tree, node, side);
        }
        if (node->height == before)
            return;
    }
}

void avl_insert(struct avl *tree, struct avl_node *node, struct avl_node *next) {
    struct avl_node *before = outermost(next ? next->child[0] : tree->root, 1);
    *node = (struct avl_node){.height = 1};
    if (before)
        attach(before, 1, node);
    else if (next)
        attach(next, 0, node);
    else
        tree->root = node;
    balance(tree, node->parent);
}

void avl_remove(struct avl *tree, struct avl_node *node) {
    if (!node->child[0] || !node->child[1]) {
        replace(tree, node, node->child[!node->child[0]]);
        balance(tree, node->parent);
        return;
    }
    struct avl_node *heir = avl_next(node), *shortened = heir->parent == node ? heir : heir->parent;
    replace(tree, heir, heir->child[1]);
    replace(tree, node, heir);
    attach(heir, 0, node->child[0]);
    attach(heir, 1, node->child[1]);
    heir->height = node->height;
    balance(tree, shortened);
}

void avl_clear(struct avl *tree, void (*release)(struct avl_node *node)) {
    while (tree->root) {
        struct avl_node *node = tree->root, *lower = node->child[0];
        tree->root = lower ? lower : node->child[1];
        if (lower) {
            node->child[0] = lower->child[1];
            lower->child[1] = node;
        } else {
            release(node);
        }
    }
}
