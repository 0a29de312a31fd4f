// `weir access derive`: signs a derived token. It needs no node.
#pragma once

#include "client-cli/common/command.h"
#include "proto/model/access/rights_text.h"

struct subtree_list {
    const char *texts[RIGHTS_ENTRIES_MAX];
    size_t count;
};

// A derived token's subtrees are given apart from its names, which may contain a visitor's id.
struct derive_subtrees {
    struct subtree_list produce, read, trim;
};

// Prints a token with the lists and the expiry of `action`, whose maker is the command's own token.
// Returns the exit status.
int access_derive(const struct cli *cli, const struct weir_access_action *action,
                  const struct derive_subtrees *subtrees, enum format format);
