// Splits SQL into just enough tokens to tell parameters and semicolons from quotes and comments.
// The database checks the rest. Each occurrence of a parameter gets its own number, so that
// PostgreSQL infers a type for each.
#include "client-cli/connect/projection/statement.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "proto/base/hash.h"
#include "proto/text/json_writer.h"

static bool is_letter(char c)
{
    return (uint8_t)c >= 0x80 || isalpha((uint8_t)c) || c == '_';
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool begins_with(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

static const char *end_of_word(const char *at, bool allows_dollar)
{
    while (is_letter(*at) || is_digit(*at) || (allows_dollar && *at == '$')) {
        at++;
    }
    return at;
}

// Returns whether the text begins with one of the keywords, which are separated by spaces.
static bool is_keyword(const char *text, const char *keywords)
{
    size_t length = (size_t)(end_of_word(text, true) - text);
    for (const char *at = keywords; *at; at += strspn(at, " ")) {
        size_t keyword_length = strcspn(at, " ");
        if (keyword_length == length && strncasecmp(text, at, length) == 0) {
            return true;
        }
        at += keyword_length;
    }
    return false;
}

static const char *end_of_quote(const char *at, char quote, bool has_escapes)
{
    for (at++; *at; at++) {
        if (*at == quote && at[1] != quote) {
            return at + 1;
        }
        at += *at == quote || (has_escapes && *at == '\\' && at[1]);
    }
    return NULL;
}

static const char *end_of_comment(const char *at, bool can_nest)
{
    size_t depth = 1;
    for (at += 2; *at && depth > 0; at++) {
        if (begins_with(at, "*/")) {
            depth--;
            at++;
        } else if (can_nest && begins_with(at, "/*")) {
            depth++;
            at++;
        }
    }
    return depth == 0 ? at : NULL;
}

// Returns NULL if a quote or a comment is not closed.
static const char *end_of_token(const char *at, bool is_sqlite)
{
    if (begins_with(at, "--")) {
        return at + strcspn(at, "\n");
    }
    if (begins_with(at, "/*")) {
        return end_of_comment(at, !is_sqlite);
    }
    if (*at == '\'' || *at == '"' || (is_sqlite && *at == '`')) {
        return end_of_quote(at, *at, false);
    }
    if (is_sqlite && *at == '[') {
        return end_of_quote(at, ']', false);
    }
    if (!is_sqlite && begins_with(at, "E'")) {
        return end_of_quote(at + 1, '\'', true);
    }
    if (!is_sqlite && *at == '$' && *end_of_word(at + 1, false) == '$') {
        size_t length = (size_t)(end_of_word(at + 1, false) + 1 - at);
        const char *closing = memmem(at + length, strlen(at + length), at, length);
        return closing ? closing + length : NULL;
    }
    if (is_letter(*at) || is_digit(*at)) {
        return end_of_word(at, true);
    }
    return at + (begins_with(at, "::") ? 2 : 1);
}

size_t statement_token_length(const char *sql)
{
    const char *end = *sql ? end_of_token(sql, false) : sql;
    return end ? (size_t)(end - sql) : strlen(sql);
}

size_t statement_name_length(const struct statement_text *text)
{
    const char *at = text->rest;
    while (is_letter(*at) || *at == '"' || (text->is_sqlite && (*at == '`' || *at == '['))) {
        at = end_of_token(at, text->is_sqlite);
        if (!at || *at != '.') {
            return at ? (size_t)(at - text->rest) : 0;
        }
        at++;
    }
    return 0;
}

enum { GROUPS_MAX = 32 }; // deeper parentheses share the last entry

// A pair of parentheses, or the whole statement.
struct group {
    size_t first;     // the index of its first parameter
    bool is_compared; // it follows a comparison, or has the arguments of min or max
    bool is_query;    // its parameters are not operands of a comparison around it
};

struct scan {
    struct statement_text *text;
    struct reason *reason;
    enum {
        SCAN_START,
        SCAN_CREATE,       // before the kind of object
        SCAN_NAME,         // before the name of a new table or view
        SCAN_ROUTINE,      // in a trigger or function, before BEGIN
        SCAN_BODY,         // after that BEGIN, where semicolons do not end the statement
        SCAN_BODY_BETWEEN, // after such a semicolon
        SCAN_REST,
    } state;
    struct buffer sql;
    struct buffer parameters;
    struct bytes created;
    uint64_t hash;

    const char *previous[2]; // the last tokens that were not blank, newest first
    struct group groups[GROUPS_MAX];
    size_t depth;
    size_t operand;   // the parameters from this index on are in the operand that has just ended
    bool is_compared; // the next operand
    bool is_in_range; // between BETWEEN and its AND
};

// Moves the state over the next token, which is not blank.
static void advance_state(struct scan *scan)
{
    const char *token = scan->text->rest;
    switch (scan->state) {
    case SCAN_START:
        scan->state = is_keyword(token, "CREATE") ? SCAN_CREATE : SCAN_REST;
        break;
    case SCAN_CREATE:
        if (is_keyword(token, "TABLE VIEW")) {
            scan->state = SCAN_NAME;
        } else if (!is_keyword(token, "OR REPLACE UNLOGGED VIRTUAL MATERIALIZED RECURSIVE")) {
            scan->state =
                is_keyword(token, "TRIGGER FUNCTION PROCEDURE") ? SCAN_ROUTINE : SCAN_REST;
        }
        break;
    case SCAN_NAME:
        if (!is_keyword(token, "IF NOT EXISTS")) {
            scan->created = bytes_of(token, statement_name_length(scan->text));
            scan->state = SCAN_REST;
        }
        break;
    case SCAN_ROUTINE:
        scan->state = is_keyword(token, "BEGIN") ? SCAN_BODY : SCAN_ROUTINE;
        break;
    case SCAN_BODY:
        scan->state = *token == ';' ? SCAN_BODY_BETWEEN : SCAN_BODY;
        break;
    case SCAN_BODY_BETWEEN:
        scan->state = is_keyword(token, "END") ? SCAN_REST : SCAN_BODY;
        break;
    case SCAN_REST:
        break;
    }
}

// Returns why the next token is not allowed, or NULL.
static const char *find_fault(const struct scan *scan)
{
    const char *token = scan->text->rest;
    if (scan->text->is_folded && begins_with(token, "--")) {
        return "YAML joins these lines, so -- would hide all SQL after it: begin the text with |, "
               "or use /* */";
    }
    if (scan->state == SCAN_START &&
        is_keyword(token, "BEGIN START COMMIT END ROLLBACK ABORT SAVEPOINT RELEASE PREPARE")) {
        return "weir begins and ends the transactions itself: remove this statement";
    }
    bool is_sqlite = scan->text->is_sqlite;
    if ((*token == (is_sqlite ? ':' : '$') && is_digit(token[1])) ||
        (is_sqlite && strchr("?@$", *token))) {
        return "write parameters with a colon and a name, such as :id or :data.KEY";
    }
    return NULL;
}

static size_t count_parameters(const struct scan *scan)
{
    return scan->parameters.length / sizeof(struct parameter);
}

static struct group *open_group(struct scan *scan)
{
    return &scan->groups[scan->depth < GROUPS_MAX ? scan->depth : GROUPS_MAX - 1];
}

// Leaves out <> and the arrows of JSON.
static bool compares_size(const char *token, const char *previous)
{
    return (*token == '<' && token[1] != '>') ||
           (*token == '>' && !(previous + 1 == token && strchr("<->", *previous))) ||
           is_keyword(token, "BETWEEN");
}

// For SQLite, any text is greater than any number. So a parameter whose size is compared must stay
// a number, even if that rounds it. Takes each token that is not blank, before it is consumed.
static void follow_comparisons(struct scan *scan, const char *token)
{
    struct parameter *parameters = (void *)scan->parameters.data;
    size_t count = count_parameters(scan);
    size_t operand = count;
    if (compares_size(token, scan->previous[0])) {
        for (size_t i = scan->operand; i < count; i++) {
            parameters[i].keeps_digits = false;
        }
        scan->is_compared = true;
        scan->is_in_range |= is_letter(*token);
    } else if (*token == '(') {
        bool is_compared = scan->is_compared || open_group(scan)->is_compared ||
                           is_keyword(scan->previous[0], "MIN MAX");
        scan->depth++;
        *open_group(scan) = (struct group){.first = count, .is_compared = is_compared};
    } else if (*token == ')' && scan->depth > 0) {
        operand = open_group(scan)->is_query ? count : open_group(scan)->first;
        scan->depth--;
        scan->is_compared = false;
    } else if (*token == ',' || is_keyword(token, "AND OR WHEN THEN ELSE END SELECT FROM WHERE "
                                                  "SET ON RETURNING")) {
        scan->is_compared = scan->is_in_range && is_keyword(token, "AND");
        scan->is_in_range &= !scan->is_compared;
        if (is_keyword(token, "SELECT")) {
            *open_group(scan) = (struct group){.is_query = true};
        }
    } else if (is_keyword(token, "NOT")) {
        operand = scan->operand;
    }
    scan->operand = operand;
}

// Whether the parameter that has just been taken is cast to JSON, or given to a function for JSON.
static bool is_parsed_as_json(const struct scan *scan)
{
    const char *next = scan->text->rest + strspn(scan->text->rest, " \t\r\n");
    if (begins_with(next, "::") || is_keyword(next, "AS")) {
        return is_keyword(next + 2 + strspn(next + 2, " \t\r\n"), "JSON JSONB");
    }
    return begins_with(next, "->") ||
           (*scan->previous[0] == '(' && begins_with(scan->previous[1], "json") &&
            !is_keyword(scan->previous[1], "JSON_ARRAY JSON_QUOTE JSON_VALID"));
}

static int take_parameter(struct scan *scan)
{
    struct parameter parameter;
    int err = parameter_take(&scan->text->rest, &parameter, scan->reason);
    if (err != 0) {
        return err;
    }
    parameter.keeps_digits =
        scan->text->is_sqlite && !scan->is_compared && !open_group(scan)->is_compared;
    parameter.is_json = is_parsed_as_json(scan);
    struct json_writer sql = {.out = &scan->sql};
    sql.err = buffer_append(&scan->parameters, bytes_of(&parameter, sizeof parameter));
    json_write_format(&sql, " $%zu ", count_parameters(scan));
    return sql.err;
}

static int take_token(struct scan *scan)
{
    struct statement_text *text = scan->text;
    const char *token = text->rest;
    const char *end = end_of_token(token, text->is_sqlite);
    const char *fault = end ? find_fault(scan) : "a quote or a comment in the SQL is not closed";
    if (fault) {
        return reason_set(scan->reason, ERR_INVALID, "%s", fault);
    }
    bool is_blank =
        isspace((uint8_t)*token) || begins_with(token, "--") || begins_with(token, "/*");
    if (!is_blank) {
        advance_state(scan);
        follow_comparisons(scan, token);
    }
    int err;
    if (*token == ':' && is_letter(token[1])) {
        err = take_parameter(scan);
    } else {
        err = buffer_append(&scan->sql, bytes_of(token, (size_t)(end - token)));
        text->rest = end;
    }
    if (!is_blank) {
        scan->hash = hash64_keyed(bytes_of(token, (size_t)(text->rest - token)), scan->hash);
        scan->previous[1] = scan->previous[0];
        scan->previous[0] = token;
    }
    return err;
}

int statement_take(struct statement_text *text, struct statement *statement_out,
                   struct reason *reason)
{
    struct scan scan = {.text = text, .reason = reason, .previous = {"", ""}};
    int result = 0;
    while (result == 0 && *text->rest) {
        if (*text->rest != ';' || scan.state == SCAN_BODY) {
            result = take_token(&scan);
        } else if (scan.state == SCAN_START) {
            text->rest++;
        } else {
            break;
        }
    }
    if (result == 0) {
        result =
            scan.state == SCAN_START ? STATEMENT_NONE : buffer_append(&scan.sql, bytes_of("", 1));
    }
    if (result != 0) {
        buffer_deinit(&scan.sql);
        buffer_deinit(&scan.parameters);
        return result;
    }
    *statement_out = (struct statement){
        .sql = (char *)scan.sql.data,
        .parameters = (void *)scan.parameters.data,
        .parameters_count = count_parameters(&scan),
        .created = scan.created,
        .hash = scan.hash,
    };
    return 0;
}

void statement_deinit(struct statement *statement)
{
    free(statement->sql);
    free(statement->parameters);
    *statement = (struct statement){0};
}
