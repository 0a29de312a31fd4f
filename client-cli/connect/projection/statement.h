// One SQL statement of a projection's file, with $1, $2 and so on in place of its parameters.
#pragma once

#include "client-cli/connect/projection/parameters.h"

struct statement {
    char *sql;
    struct parameter *parameters;
    size_t parameters_count;
    struct bytes created; // the name after CREATE TABLE or CREATE VIEW, as written; else empty
    uint64_t hash;        // ignores whitespace and comments; stored, so it must stay the same
};

struct statement_text {
    const char *rest;
    bool is_sqlite;
    bool is_folded; // YAML has joined its lines, so a -- comment would hide the following ones
};

enum { STATEMENT_NONE = 1 };

// Removes the next statement from the text, which must outlive it. STATEMENT_NONE at the end.
// ERR_INVALID with a reason, also if it would begin or end a transaction; ERR_MEMORY.
int statement_take(struct statement_text *text, struct statement *statement_out,
                   struct reason *reason) MUST_CHECK;

void statement_deinit(struct statement *statement);

// Returns the length of the first token of PostgreSQL's SQL: a word, a quote, a comment or a sign.
size_t statement_token_length(const char *sql);

// Returns the length of the name at the front of the text: balances, shop."Order". 0: none.
size_t statement_name_length(const struct statement_text *text);
