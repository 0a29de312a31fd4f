// A projection's SQL, a NUL, and an event's data. Each statement uses up some text, stays the same
// when it is split again, and gets a value for each parameter or a reason.

#include "client-cli/connect/projection/statement.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/events/namespace.h"
#include "tests/fuzz/fuzz_target.h"

static void check_values(const struct statement *statement, struct bytes data)
{
    const struct weir_event event = {.name = weir_text("/a/b"), .data = {data.data, data.length}};
    struct parameter_values values = {0};
    struct database_row row = {0};
    struct reason reason = {0};
    int err = parameter_values_fill(&values, statement->parameters, statement->parameters_count,
                                    &event, &row, &reason);
    assert(err == 0 ? row.count == statement->parameters_count : reason.text[0] != '\0');
    for (size_t i = 0; i < row.count; i++) {
        assert(row.values[i].kind == DATABASE_BLOB || utf8_is_valid(row.values[i].bytes));
    }
    parameter_values_deinit(&values);
}

static void check_alone(const struct statement *statement, struct statement_text text,
                        const char *end)
{
    char *sql = strndup(text.rest, (size_t)(end - text.rest));
    assert(sql);
    text.rest = sql;
    struct statement again;
    struct reason reason = {0};
    int result = statement_take(&text, &again, &reason);
    assert(result == 0 && *text.rest == '\0');
    assert(again.hash == statement->hash && strcmp(again.sql, statement->sql) == 0);
    statement_deinit(&again);
    free(sql);
}

static void check_text(struct statement_text text, struct bytes data)
{
    assert(statement_name_length(&text) <= strlen(text.rest));
    struct statement_text before = text;
    struct statement statement;
    struct reason reason = {0};
    int result;
    while ((result = statement_take(&text, &statement, &reason)) == 0) {
        assert(text.rest > before.rest);
        check_alone(&statement, before, text.rest);
        check_values(&statement, data);
        statement_deinit(&statement);
        before = text;
    }
    assert(result == STATEMENT_NONE ? *text.rest == '\0' : reason.text[0] != '\0');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    if (length == 0) {
        return 0;
    }
    char *sql = strndup((const char *)data, length);
    assert(sql);
    size_t split = strlen(sql) < length ? strlen(sql) + 1 : length;
    struct bytes rest = bytes_of(data + split, length - split);
    check_text((struct statement_text){.rest = sql, .is_sqlite = true}, rest);
    check_text((struct statement_text){.rest = sql}, rest);
    free(sql);
    return 0;
}
