// The sources of logins, their rules and the blocks, as of one moment. A table never changes, so
// any thread may read it. The rules' rights are in the token table of the same moment.
#pragma once

#include "proto/model/access/access_fold.h"

struct authority;
struct key_set;
struct node;

// Parts of a cluster may each have added LOGIN_SOURCES_MAX. Sources beyond this accept no login.
enum { TRUST_LIST_MAX = 64 };

struct trusted_source {
    _Atomic unsigned references;
    struct uuid id;
    struct bytes name;
    struct login_terms terms;
    struct key_set *keys;        // NULL: the node has none
    struct authority *authority; // NULL for an issuer
    uint8_t digest[HMAC_LENGTH]; // of its event and its keys
    uint8_t data[];
};

struct trust_list {
    uint8_t digest[HMAC_LENGTH]; // equal lists accept the same logins, at the same places
    uint32_t count;
    struct trusted_source *items[TRUST_LIST_MAX];
};

struct login_rule {
    struct uuid id;
    struct bytes name;
    struct login_terms terms;
};

struct trust_table {
    _Atomic unsigned references;
    uint64_t serial; // above that of the table that it was made from
    struct trust_list issuers;
    struct trust_list authorities;
    struct buffer authority_names; // see authority_names
    struct login_rule *rules;      // sorted by name
    size_t rules_count;
    struct login_block *blocks;
    size_t blocks_count;
    struct buffer events; // that the rules and blocks point into

    const struct access_fold *fold; // only compared, never read
    uint64_t logins_version;
    uint64_t made_ms;
    uint64_t until_ms; // when the first rule or block expires, or UINT64_MAX
};

// Returns a reference to the table for that time, which is `before` if that still holds. `before`
// may be NULL. The first loop's thread. ERR_MEMORY.
int trust_table_renew(struct trust_table *before, const struct node *node,
                      const struct access_fold *fold, uint64_t now_ms,
                      struct trust_table **table_out) MUST_CHECK;
void trust_table_unref(struct trust_table *table); // any thread

// Whether any rule is for a source with this name.
bool trust_table_has_rules(const struct trust_table *table, struct bytes source);

bool trust_table_blocks(const struct trust_table *table, struct bytes source, struct bytes subject);
