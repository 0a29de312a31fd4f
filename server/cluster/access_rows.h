// The rows of the answers to ACCESS_LIST and ACCESS_LOGINS: events of access, each after its
// length.
#pragma once

#include "proto/model/access/access_fold.h"

struct node;

// Appends the tokens, without their hashes and keys. ERR_MEMORY.
int access_rows_of_tokens(const struct access_fold *fold, struct buffer *rows) MUST_CHECK;

// Appends the sources, the rules and the blocks. After each issuer comes a row with the keys that
// this node uses for it, which may be none. ERR_MEMORY.
int access_rows_of_logins(const struct access_fold *fold, const struct node *node,
                          struct buffer *rows) MUST_CHECK;
