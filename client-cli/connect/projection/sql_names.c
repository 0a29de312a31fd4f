#include "client-cli/connect/projection/sql_names.h"

#include <ctype.h>
#include <stdlib.h>

#include "client-cli/connect/projection/statement.h"

static const char *skip_blanks(const char *at)
{
    while (isspace((uint8_t)*at) || strncmp(at, "--", 2) == 0 || strncmp(at, "/*", 2) == 0) {
        at += statement_token_length(at);
    }
    return at;
}

static const char *next_token(const char *at)
{
    return skip_blanks(at + statement_token_length(at));
}

static bool is_string(struct bytes token)
{
    uint8_t last = token.data[token.length - 1];
    return last == '\'' || (token.length > 1 && token.data[0] == '$');
}

enum run_outcome sql_names_add(struct connect_run *run, struct sql_names *names, const char *sql)
{
    LINES code = {0};
    enum run_outcome outcome = RUN_OK;
    bool follows_dot = false;
    for (const char *at = skip_blanks(sql); outcome == RUN_OK && *at; at = next_token(at)) {
        struct bytes token = bytes_of(at, statement_token_length(at));
        int quotes = *at == '"' && token.length > 1;
        if (buffer_append(&code, token) != 0 || buffer_append(&code, bytes_of(" ", 1)) != 0) {
            return run_check_node(run, ERR_MEMORY);
        }
        if (is_string(token)) {
            outcome = lines_add(run, &names->strings, "%.*s", (int)token.length, at);
        } else if (!follows_dot && *next_token(at) != '.') {
            outcome =
                lines_add(run, &names->bare, "%.*s", (int)token.length - 2 * quotes, at + quotes);
        }
        follows_dot = *at == '.';
    }
    return outcome == RUN_OK
               ? lines_add(run, &names->code, "%.*s", (int)code.length, lines_text(&code))
               : outcome;
}

void sql_names_deinit(struct sql_names *names)
{
    buffer_deinit(&names->code);
    buffer_deinit(&names->strings);
    buffer_deinit(&names->bare);
}

static bool is_name(const char *token, const char *name)
{
    bool is_quoted = *token == '"';
    const char *end = token + statement_token_length(token) - is_quoted;
    for (const char *at = token + is_quoted; at < end; at += *at == '"' ? 2 : 1) {
        if ((is_quoted ? (uint8_t)*at : tolower((uint8_t)*at)) != (uint8_t)*name++) {
            return false;
        }
    }
    return *name == '\0';
}

enum run_outcome sql_names_redirect(struct connect_run *run, const char *schema, const char *table,
                                    char **sql)
{
    struct buffer out = {0};
    int err = 0;
    for (const char *at = *sql; err == 0 && *at; at += statement_token_length(at)) {
        bool is_schema = is_name(at, schema) && *next_token(at) == '.' &&
                         is_name(next_token(next_token(at)), table);
        // A quoted name needs no blank before it.
        err = buffer_append(&out, is_schema ? bytes_of_text(" pg_temp")
                                            : bytes_of(at, statement_token_length(at)));
    }
    if (err != 0 || buffer_append(&out, bytes_of("", 1)) != 0) {
        buffer_deinit(&out);
        return run_check_node(run, ERR_MEMORY);
    }
    free(*sql);
    *sql = (char *)out.data;
    return RUN_OK;
}
