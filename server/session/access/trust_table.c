// Tokens change far more often than logins, so most changes of access keep the table. A new table
// shares the unchanged sources with the previous one, because parsing keys and certificates is
// slow.

#include "server/session/access/trust_table.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "proto/login/authority.h"
#include "proto/login/key_set.h"
#include "server/session/access/fetched_keys.h"

struct login_block {
    struct bytes source;
    struct bytes subject;
};

// --- Sources -----------------------------------------------------------------------------------

static void source_unref(struct trusted_source *source)
{
    if (atomic_fetch_sub_explicit(&source->references, 1, memory_order_acq_rel) == 1) {
        key_set_free(source->keys);
        authority_free(source->authority);
        free(source);
    }
}

// A source whose keys or certificates cannot be read accepts no login. ERR_MEMORY.
static int source_new(const struct access_entry *entry, struct bytes keys,
                      const uint8_t digest[HMAC_LENGTH], struct trusted_source **source_out)
{
    struct trusted_source *source = calloc(1, sizeof *source + entry->data.length);
    if (!source) {
        return ERR_MEMORY;
    }
    atomic_init(&source->references, 1);
    memcpy(source->digest, digest, sizeof source->digest);
    memcpy(source->data, entry->data.data, entry->data.length);
    struct access_event event = {0};
    int err = access_event_decode(bytes_of(source->data, entry->data.length), &event);
    assert(err == 0);
    err = access_terms_of(event.rights, &source->terms);
    assert(err == 0);
    source->id = entry->id;
    source->name = event.name;
    if (source->terms.authority.length > 0) {
        err = authority_new(source->terms.authority, &source->authority, NULL);
    } else if (keys.length > 0) {
        err = key_set_new(keys, &source->keys, NULL);
    }
    if (err == ERR_MEMORY) {
        source_unref(source);
        return err;
    }
    *source_out = source;
    return 0;
}

static void hash_both(struct bytes first, struct bytes second, uint8_t digest_out[HMAC_LENGTH])
{
    struct sha256 state;
    uint8_t length[8];
    store_be64(length, first.length);
    sha256_begin(&state);
    sha256_add(&state, bytes_of(length, sizeof length));
    sha256_add(&state, first);
    sha256_add(&state, second);
    sha256_end(&state, digest_out);
}

static struct trusted_source *ref_equal_source(const struct trust_list *list,
                                               const uint8_t digest[HMAC_LENGTH])
{
    for (uint32_t i = 0; list && i < list->count; i++) {
        if (memcmp(list->items[i]->digest, digest, HMAC_LENGTH) == 0) {
            atomic_fetch_add_explicit(&list->items[i]->references, 1, memory_order_relaxed);
            return list->items[i];
        }
    }
    return NULL;
}

static int add_source(struct trust_table *table, const struct trust_table *before,
                      const struct access_entry *entry, const struct login_terms *terms,
                      struct bytes keys)
{
    const bool is_issuer = terms->authority.length == 0;
    struct trust_list *list = is_issuer ? &table->issuers : &table->authorities;
    if (list->count == TRUST_LIST_MAX) {
        return 0;
    }
    uint8_t digest[HMAC_LENGTH];
    hash_both(buffer_bytes(&entry->data), keys, digest);
    struct trusted_source *source =
        before ? ref_equal_source(is_issuer ? &before->issuers : &before->authorities, digest)
               : NULL;
    if (!source && source_new(entry, keys, digest, &source)) {
        return ERR_MEMORY;
    }
    list->items[list->count++] = source;
    hash_both(bytes_of(list->digest, HMAC_LENGTH), bytes_of(digest, HMAC_LENGTH), list->digest);
    return source->authority
               ? buffer_append(&table->authority_names, authority_names(source->authority))
               : 0;
}

// --- Rules and blocks --------------------------------------------------------------------------

static int compare_rules(const void *left, const void *right)
{
    const struct login_rule *a = left;
    const struct login_rule *b = right;
    const int order = bytes_compare(a->name, b->name);
    return order != 0 ? order : uuid_compare(&a->id, &b->id);
}

static int compare_blocks(const void *left, const void *right)
{
    const struct login_block *a = left;
    const struct login_block *b = right;
    const int order = bytes_compare(a->subject, b->subject);
    return order != 0 ? order : bytes_compare(a->source, b->source);
}

// ERR_MEMORY.
static int reserve_room(struct trust_table *table, const struct access_fold *fold)
{
    size_t rules_count = 0;
    size_t blocks_count = 0;
    size_t length = 0;
    for (uint32_t i = 0; i < fold->count; i++) {
        const struct access_entry *entry = &fold->entries[i];
        rules_count += entry->kind == ACCESS_RULED;
        blocks_count += entry->kind == ACCESS_BLOCKED;
        length +=
            entry->kind == ACCESS_RULED || entry->kind == ACCESS_BLOCKED ? entry->data.length : 0;
    }
    table->rules = calloc(rules_count + 1, sizeof *table->rules);
    table->blocks = calloc(blocks_count + 1, sizeof *table->blocks);
    return table->rules && table->blocks ? buffer_reserve(&table->events, length) : ERR_MEMORY;
}

// Returns a copy, for which `events` has room.
static struct bytes keep_event(struct trust_table *table, const struct access_entry *entry)
{
    const size_t at = table->events.length;
    assert(entry->data.length <= table->events.capacity - at);
    int err = buffer_append(&table->events, buffer_bytes(&entry->data));
    assert(err == 0);
    return bytes_of(table->events.data + at, entry->data.length);
}

// ERR_MEMORY.
static int add_entry(struct trust_table *table, const struct trust_table *before,
                     const struct node *node, const struct access_entry *entry)
{
    const uint64_t expires_ms = entry->expires_ms != 0 ? entry->expires_ms : UINT64_MAX;
    if (!access_kind_is_of_logins(entry->kind) || entry->kind == ACCESS_KEYS ||
        expires_ms <= table->made_ms) {
        return 0;
    }
    const struct bytes data =
        entry->kind == ACCESS_TRUSTED ? buffer_bytes(&entry->data) : keep_event(table, entry);
    struct access_event event;
    struct login_terms terms;
    if (access_event_decode(data, &event) || access_terms_of(event.rights, &terms)) {
        return 0;
    }
    table->until_ms = expires_ms < table->until_ms ? expires_ms : table->until_ms;
    if (entry->kind == ACCESS_TRUSTED) {
        return add_source(table, before, entry, &terms,
                          fetched_keys_in_use(node, table->fold, &entry->id, &terms));
    }
    if (entry->kind == ACCESS_RULED) {
        table->rules[table->rules_count++] = (struct login_rule){entry->id, event.name, terms};
    } else {
        table->blocks[table->blocks_count++] = (struct login_block){event.name, terms.subject};
    }
    return 0;
}

// --- Tables ------------------------------------------------------------------------------------

static bool still_holds(const struct trust_table *table, const struct access_fold *fold,
                        uint64_t now_ms)
{
    return table && table->fold == fold && table->logins_version == fold->logins_version &&
           table->made_ms <= now_ms && now_ms < table->until_ms;
}

int trust_table_renew(struct trust_table *before, const struct node *node,
                      const struct access_fold *fold, uint64_t now_ms,
                      struct trust_table **table_out)
{
    if (still_holds(before, fold, now_ms)) {
        atomic_fetch_add_explicit(&before->references, 1, memory_order_relaxed);
        *table_out = before;
        return 0;
    }
    struct trust_table *table = malloc(sizeof *table);
    if (!table) {
        return ERR_MEMORY;
    }
    *table = (struct trust_table){.references = 1,
                                  .serial = before ? before->serial + 1 : 1,
                                  .fold = fold,
                                  .logins_version = fold->logins_version,
                                  .made_ms = now_ms,
                                  .until_ms = UINT64_MAX};
    int err = reserve_room(table, fold);
    for (uint32_t i = 0; err == 0 && i < fold->count; i++) {
        err = add_entry(table, before, node, &fold->entries[i]);
    }
    if (err) {
        trust_table_unref(table);
        return err;
    }
    qsort(table->rules, table->rules_count, sizeof *table->rules, compare_rules);
    qsort(table->blocks, table->blocks_count, sizeof *table->blocks, compare_blocks);
    *table_out = table;
    return 0;
}

void trust_table_unref(struct trust_table *table)
{
    if (!table || atomic_fetch_sub_explicit(&table->references, 1, memory_order_acq_rel) > 1) {
        return;
    }
    for (uint32_t i = 0; i < table->issuers.count; i++) {
        source_unref(table->issuers.items[i]);
    }
    for (uint32_t i = 0; i < table->authorities.count; i++) {
        source_unref(table->authorities.items[i]);
    }
    buffer_deinit(&table->authority_names);
    buffer_deinit(&table->events);
    free(table->rules);
    free(table->blocks);
    free(table);
}

static bool list_has_id(const struct trust_list *list, const struct uuid *id)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (uuid_equal(&list->items[i]->id, id)) {
            return true;
        }
    }
    return false;
}

// A rule outlives its source if it was added while another node removed that source.
bool trust_table_has_rules(const struct trust_table *table, struct bytes source)
{
    for (size_t i = 0; i < table->rules_count; i++) {
        const struct login_terms *rule = &table->rules[i].terms;
        if (bytes_equal(rule->source, source) &&
            (list_has_id(&table->issuers, &rule->source_id) ||
             list_has_id(&table->authorities, &rule->source_id))) {
            return true;
        }
    }
    return false;
}

bool trust_table_blocks(const struct trust_table *table, struct bytes source, struct bytes subject)
{
    const struct login_block wanted = {source, subject};
    return bsearch(&wanted, table->blocks, table->blocks_count, sizeof wanted, compare_blocks) !=
           NULL;
}
