// Each index is a trie of fixed depth over the first bits of its random keys. Nodes are counted
// references. A new table begins with the roots of the previous one, and copies each shared node
// before it changes that node, so other threads never see a change.

#include "server/session/access/token_table.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/session/access/token_usage.h"

enum { CHILDREN_COUNT = 16, LEAF_DEPTH = 4 }; // 65,536 leaves

struct token_node {
    atomic_uint references;
    uint32_t count;      // of items; CHILDREN_COUNT above the leaves
    uint64_t expires_ms; // the earliest of its tokens
    union token_item {
        struct token_node *child;   // NULL if it would have no tokens
        struct access_token *token; // in a leaf
    } items[];
};

// --- Tokens ------------------------------------------------------------------------------------

// Sets *token_out to NULL if the rights are of a newer version. `earlier` is the token before a
// change, or NULL. ERR_MEMORY.
static int token_new(const struct access_entry *entry, const struct access_token *earlier,
                     struct access_token **token_out)
{
    struct access_event event = {0};
    struct access_token *token = malloc(sizeof *token + entry->data.length);
    *token_out = NULL;
    if (!token) {
        return ERR_MEMORY;
    }
    token->data =
        bytes_of(memcpy(token + 1, entry->data.data, entry->data.length), entry->data.length);
    int err = access_event_decode(token->data, &event);
    struct bytes rights = err == 0 ? event.rights : (struct bytes){0};
    if (rights_decode(&rights, &token->rights) != 0) {
        free(token);
        return 0;
    }
    token->usage = earlier ? token_usage_ref(earlier->usage) : token_usage_new();
    if (!token->usage) {
        free(token);
        return ERR_MEMORY;
    }
    struct access_grant grant = access_grant_of(event.rights);
    atomic_init(&token->references, 1);
    token->id = entry->id;
    token->expires_ms = entry->expires_ms != 0 ? entry->expires_ms : UINT64_MAX;
    token->name = event.name;
    token->is_rule = entry->kind == ACCESS_RULED;
    token->key = token->rights.may_delegate && !token->is_rule ? grant.key : NULL;
    token->connections_max = grant.connections_max;
    memcpy(token->hash, event.hash, sizeof token->hash);
    *token_out = token;
    return 0;
}

static void add_reference(atomic_uint *references)
{
    atomic_fetch_add_explicit(references, 1, memory_order_relaxed);
}

// Returns whether that was the last reference.
static bool drop_reference(atomic_uint *references)
{
    return atomic_fetch_sub_explicit(references, 1, memory_order_acq_rel) == 1;
}

static void token_unref(struct access_token *token)
{
    if (drop_reference(&token->references)) {
        token_usage_unref(token->usage);
        free(token);
    }
}

// Empty if the token does not belong into this index.
static struct bytes key_of(const struct access_token *token, enum token_index index)
{
    if (index == TOKENS_BY_ID) {
        return bytes_of(token->id.bytes, sizeof token->id.bytes);
    }
    if (index == TOKENS_BY_HASH) {
        return bytes_of(token->hash, token->is_rule ? 0 : sizeof token->hash);
    }
    return bytes_of(token->key, token->key ? DERIVED_TOKEN_MAKER_LENGTH : 0);
}

// --- Tries -------------------------------------------------------------------------------------

static unsigned digit_of(const uint8_t *key, unsigned depth)
{
    return depth % 2 == 0 ? key[depth / 2] / CHILDREN_COUNT : key[depth / 2] % CHILDREN_COUNT;
}

static void node_unref(struct token_node *node, unsigned depth)
{
    if (!node || !drop_reference(&node->references)) {
        return;
    }
    for (uint32_t i = 0; i < node->count; i++) {
        if (depth == LEAF_DEPTH) {
            token_unref(node->items[i].token);
        } else {
            node_unref(node->items[i].child, depth + 1);
        }
    }
    free(node);
}

// Makes *slot a node that no other table has. A leaf gets room for one more token. ERR_MEMORY.
static int node_unshare(struct token_node **slot, unsigned depth)
{
    struct token_node *old = *slot;
    bool is_leaf = depth == LEAF_DEPTH;
    if (old && !is_leaf && atomic_load(&old->references) == 1) {
        return 0;
    }
    uint32_t count = old ? old->count : is_leaf ? 0 : CHILDREN_COUNT;
    struct token_node *node = calloc(1, sizeof *node + (count + is_leaf) * sizeof *node->items);
    if (!node) {
        return ERR_MEMORY;
    }
    atomic_init(&node->references, 1);
    node->count = count;
    node->expires_ms = old ? old->expires_ms : UINT64_MAX;
    for (uint32_t i = 0; old && i < count; i++) {
        union token_item item = node->items[i] = old->items[i];
        if (is_leaf) {
            add_reference(&item.token->references);
        } else if (item.child) {
            add_reference(&item.child->references);
        }
    }
    node_unref(old, depth);
    *slot = node;
    return 0;
}

// Unshares the nodes from the root to the key's leaf, and stores their slots. ERR_MEMORY.
static int unshare_path(struct token_node **root, const uint8_t *key,
                        struct token_node **path[LEAF_DEPTH + 1])
{
    for (unsigned depth = 0; depth <= LEAF_DEPTH; depth++) {
        path[depth] =
            depth == 0 ? root : &(*path[depth - 1])->items[digit_of(key, depth - 1)].child;
        if (node_unshare(path[depth], depth)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int trie_add(struct token_node **root, const uint8_t *key, struct access_token *token)
{
    struct token_node **path[LEAF_DEPTH + 1];
    if (unshare_path(root, key, path)) {
        return ERR_MEMORY;
    }
    struct token_node *leaf = *path[LEAF_DEPTH];
    add_reference(&token->references);
    leaf->items[leaf->count++].token = token;
    for (unsigned depth = 0; depth <= LEAF_DEPTH; depth++) {
        if (token->expires_ms < (*path[depth])->expires_ms) {
            (*path[depth])->expires_ms = token->expires_ms;
        }
    }
    return 0;
}

// Returns the item that expires first, or NULL if the node has no tokens.
static const union token_item *find_earliest(const struct token_node *node, unsigned depth,
                                             uint64_t *expires_ms_out)
{
    const union token_item *earliest = NULL;
    for (uint32_t i = 0; i < node->count; i++) {
        const union token_item *item = &node->items[i];
        if (depth < LEAF_DEPTH && !item->child) {
            continue;
        }
        uint64_t ms = depth == LEAF_DEPTH ? item->token->expires_ms : item->child->expires_ms;
        if (!earliest || ms < *expires_ms_out) {
            earliest = item;
            *expires_ms_out = ms;
        }
    }
    return earliest;
}

// The trie must have the token.
static int trie_remove(struct token_node **root, const uint8_t *key, struct access_token *token)
{
    struct token_node **path[LEAF_DEPTH + 1];
    if (unshare_path(root, key, path)) {
        return ERR_MEMORY;
    }
    struct token_node *leaf = *path[LEAF_DEPTH];
    uint32_t at = 0;
    while (at < leaf->count && leaf->items[at].token != token) {
        at++;
    }
    assert(at < leaf->count);
    leaf->items[at] = leaf->items[--leaf->count];
    token_unref(token);
    for (unsigned depth = LEAF_DEPTH + 1; depth-- > 0;) {
        struct token_node *node = *path[depth];
        if (!find_earliest(node, depth, &node->expires_ms)) {
            node_unref(node, depth);
            *path[depth] = NULL;
        }
    }
    return 0;
}

// If several tokens have this key, every member must choose the token with the highest id.
static struct access_token *find_token(const struct token_table *table, enum token_index index,
                                       const uint8_t *key)
{
    const struct token_node *node = table->roots[index];
    for (unsigned depth = 0; node && depth < LEAF_DEPTH; depth++) {
        node = node->items[digit_of(key, depth)].child;
    }
    struct access_token *found = NULL;
    for (uint32_t i = 0; node && i < node->count; i++) {
        struct access_token *token = node->items[i].token;
        struct bytes own = key_of(token, index);
        if (memcmp(own.data, key, own.length) == 0 &&
            (!found || uuid_compare(&token->id, &found->id) > 0)) {
            found = token;
        }
    }
    return found;
}

// --- Tables ------------------------------------------------------------------------------------
// After ERR_MEMORY these functions leave a table that can only be released.

static bool is_valid(const struct access_entry *entry, uint64_t now_ms)
{
    return entry && (entry->kind == ACCESS_GRANTED || entry->kind == ACCESS_RULED) &&
           (entry->expires_ms == 0 || entry->expires_ms > now_ms);
}

static void note_if_expired(struct token_table *table, const struct access_entry *entry)
{
    struct access_event event;
    if (entry && entry->kind == ACCESS_GRANTED &&
        access_event_decode(buffer_bytes(&entry->data), &event) == 0) {
        expired_tokens_add(&table->expired, &entry->id, event.hash, event.name, entry->expires_ms);
    }
}

// A decoded token is large, so it is taken from `before` if that has it unchanged.
static int add_if_valid(struct token_table *table, const struct token_table *before,
                        const struct access_entry *entry)
{
    if (!is_valid(entry, table->now_ms)) {
        note_if_expired(table, entry);
        return 0;
    }
    struct access_token *token = before ? find_token(before, TOKENS_BY_ID, entry->id.bytes) : NULL;
    int err = 0;
    if (token && bytes_equal(token->data, buffer_bytes(&entry->data))) {
        add_reference(&token->references);
    } else {
        err = token_new(entry, token, &token);
    }
    if (!token) {
        return err;
    }
    for (enum token_index index = 0; err == 0 && index < TOKEN_INDEXES_COUNT; index++) {
        struct bytes key = key_of(token, index);
        err = key.length > 0 ? trie_add(&table->roots[index], key.data, token) : 0;
    }
    token_unref(token);
    return err;
}

static int remove_token(struct token_table *table, struct access_token *token)
{
    int err = 0;
    add_reference(&token->references);
    for (enum token_index index = 0; err == 0 && index < TOKEN_INDEXES_COUNT; index++) {
        struct bytes key = key_of(token, index);
        err = key.length > 0 ? trie_remove(&table->roots[index], key.data, token) : 0;
    }
    token_unref(token);
    return err;
}

static int remove_first_to_expire(struct token_table *table)
{
    uint64_t expires_ms = 0;
    union token_item item = {.child = table->roots[TOKENS_BY_ID]};
    for (unsigned depth = 0; depth <= LEAF_DEPTH; depth++) {
        const union token_item *earliest = find_earliest(item.child, depth, &expires_ms);
        assert(earliest);
        item = *earliest;
    }
    const struct access_token *token = item.token;
    expired_tokens_add(&table->expired, &token->id, token->hash, token->name, token->expires_ms);
    return remove_token(table, item.token);
}

static int apply_changes(struct token_table *table, const struct token_table *before,
                         const struct access_fold *fold)
{
    for (enum token_index index = 0; index < TOKEN_INDEXES_COUNT; index++) {
        table->roots[index] = before->roots[index];
        if (table->roots[index]) {
            add_reference(&table->roots[index]->references);
        }
    }
    table->expired = before->expired;
    const struct uuid *ids = (const void *)fold->changed_ids.data;
    for (size_t i = 0; i < fold->changed_ids.length / sizeof *ids; i++) {
        struct access_token *old = find_token(table, TOKENS_BY_ID, ids[i].bytes);
        expired_tokens_remove(&table->expired, &ids[i]);
        if ((old && remove_token(table, old)) ||
            add_if_valid(table, before, access_fold_find(fold, &ids[i]))) {
            return ERR_MEMORY;
        }
    }
    while (token_table_expiry_ms(table) <= table->now_ms) {
        if (remove_first_to_expire(table)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int add_all(struct token_table *table, const struct token_table *before,
                   const struct access_fold *fold)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < fold->count; i++) {
        err = add_if_valid(table, before, &fold->entries[i]);
    }
    return err;
}

// Asserts that each token below the node is valid, and matches its entry in the fold.
static void check_node(const struct token_table *table, const struct token_node *node,
                       unsigned depth, const struct access_fold *fold)
{
    for (uint32_t i = 0; node && i < node->count; i++) {
        if (depth < LEAF_DEPTH) {
            check_node(table, node->items[i].child, depth + 1, fold);
            continue;
        }
        const struct access_token *token = node->items[i].token;
        const struct access_entry *entry = access_fold_find(fold, &token->id);
        assert(is_valid(entry, table->now_ms));
        assert(bytes_equal(token->data, buffer_bytes(&entry->data)));
    }
}

int token_table_init(struct token_table *table, const struct token_table *before,
                     struct access_fold *fold, uint64_t now_ms)
{
    assert(now_ms < UINT64_MAX);
    *table = (struct token_table){.fold = fold, .now_ms = now_ms};
    // If the clock was set back, tokens that `before` lacks may be valid again.
    bool can_update =
        before && before->fold == fold && fold->knows_changes && before->now_ms <= now_ms;
    int err = can_update ? apply_changes(table, before, fold) : add_all(table, before, fold);
    if (err) {
        token_table_deinit(table);
        return err;
    }
    for (enum token_index index = 0; IS_CHECKED && index < TOKEN_INDEXES_COUNT; index++) {
        check_node(table, table->roots[index], 0, fold);
    }
    access_fold_forget_changes(fold);
    return 0;
}

void token_table_deinit(struct token_table *table)
{
    for (enum token_index index = 0; index < TOKEN_INDEXES_COUNT; index++) {
        node_unref(table->roots[index], 0);
    }
    *table = (struct token_table){0};
}

const struct access_token *token_table_find(const struct token_table *table,
                                            const uint8_t hash[HMAC_LENGTH])
{
    return find_token(table, TOKENS_BY_HASH, hash);
}

const struct access_token *token_table_find_id(const struct token_table *table,
                                               const struct uuid *id)
{
    return find_token(table, TOKENS_BY_ID, id->bytes);
}

const struct access_token *token_table_find_maker(const struct token_table *table,
                                                  const uint8_t maker[DERIVED_TOKEN_MAKER_LENGTH])
{
    return find_token(table, TOKENS_BY_KEY, maker);
}

uint64_t token_table_expiry_ms(const struct token_table *table)
{
    const struct token_node *root = table->roots[TOKENS_BY_ID];
    return root ? root->expires_ms : UINT64_MAX;
}

static void visit_node(const struct token_node *node, unsigned depth,
                       void (*visit)(void *context, const struct access_token *token),
                       void *context)
{
    for (uint32_t i = 0; node && i < node->count; i++) {
        if (depth == LEAF_DEPTH) {
            visit(context, node->items[i].token);
        } else {
            visit_node(node->items[i].child, depth + 1, visit, context);
        }
    }
}

void token_table_each(const struct token_table *table,
                      void (*visit)(void *context, const struct access_token *token), void *context)
{
    visit_node(table->roots[TOKENS_BY_ID], 0, visit, context);
}
