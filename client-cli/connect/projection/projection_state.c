#include "client-cli/connect/projection/projection_state.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum run_outcome lines_add(struct connect_run *run, struct buffer *lines, const char *format, ...)
{
    char *line;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&line, format, arguments);
    va_end(arguments);
    if (length < 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    int err = buffer_reserve(lines, (size_t)length + sizeof "\n");
    if (err == 0) {
        // Some lines are run as SQL, so a name from the catalog must not split its line.
        for (char *at = line; (at = strchr(at, '\n'));) {
            *at = ' ';
        }
        memcpy(mempcpy(lines->data + lines->length, line, (size_t)length), "\n", sizeof "\n");
        lines->length += (size_t)length + 1;
    }
    free(line);
    return run_check_node(run, err);
}

bool lines_take(struct bytes *rest, struct bytes *line_out)
{
    if (rest->length == 0) {
        return false;
    }
    const uint8_t *end = memchr(rest->data, '\n', rest->length);
    assert(end);
    *line_out = bytes_of(rest->data, (size_t)(end - rest->data));
    *rest = bytes_of(end + 1, rest->length - line_out->length - 1);
    return true;
}

bool lines_have(const struct buffer *lines, const char *prefix, struct bytes text)
{
    size_t length = strlen(prefix);
    struct bytes line;
    for (struct bytes rest = buffer_bytes(lines); lines_take(&rest, &line);) {
        if (line.length >= length && memcmp(line.data, prefix, length) == 0 &&
            bytes_equal(bytes_of(line.data + length, line.length - length), text)) {
            return true;
        }
    }
    return false;
}

struct database_row projection_row_of(const char *const *texts,
                                      struct database_value values[QUERY_PARAMETERS_MAX])
{
    size_t count = 0;
    for (; count < QUERY_PARAMETERS_MAX && texts[count]; count++) {
        values[count] = (struct database_value){DATABASE_TEXT, bytes_of_text(texts[count])};
    }
    return (struct database_row){values, count};
}

void projection_copy_value(const struct database_value *value, char *out, size_t size)
{
    int length = (int)value->bytes.length;
    snprintf(out, size, "%.*s", length, length > 0 ? (const char *)value->bytes.data : "");
}

static enum run_outcome keep_word(void *word, struct database_row row)
{
    projection_copy_value(&row.values[0], word, WORD_SIZE);
    return RUN_OK;
}

enum run_outcome projection_query_word(struct projection *projection, const char *sql,
                                       const char *const *texts, char *word)
{
    struct database_value values[QUERY_PARAMETERS_MAX];
    return projection->database->query(projection->database, sql, projection_row_of(texts, values),
                                       word ? keep_word : NULL, word);
}

struct line_keeper {
    struct connect_run *run;
    struct buffer *lines;
};

static enum run_outcome keep_line(void *context, struct database_row row)
{
    const struct line_keeper *keeper = context;
    struct bytes text = row.values[0].bytes;
    return lines_add(keeper->run, keeper->lines, "%.*s", (int)text.length, (const char *)text.data);
}

enum run_outcome projection_query_lines(struct projection *projection, const char *sql,
                                        const char *const *texts, struct buffer *lines)
{
    struct database_value values[QUERY_PARAMETERS_MAX];
    return projection->database->query(projection->database, sql, projection_row_of(texts, values),
                                       keep_line, &(struct line_keeper){projection->run, lines});
}

enum run_outcome projection_execute(struct projection *projection, const char *format, ...)
{
    char *sql;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&sql, format, arguments);
    va_end(arguments);
    if (length < 0) {
        return run_fail(projection->run, RUN_NO_MEMORY, "out of memory");
    }
    enum run_outcome outcome = projection->database->script(projection->database, sql);
    free(sql);
    return outcome;
}

enum run_outcome projection_execute_lines(struct projection *projection, const char *prefix,
                                          const struct buffer *lines)
{
    struct bytes line;
    enum run_outcome outcome = RUN_OK;
    for (struct bytes rest = buffer_bytes(lines); outcome == RUN_OK && lines_take(&rest, &line);) {
        outcome = projection_execute(projection, "%s%.*s", prefix, (int)line.length,
                                     (const char *)line.data);
    }
    return outcome;
}

static enum run_outcome set_timeout(struct projection *projection, const char *value)
{
    return projection->run->is_rebuilding && !projection_is_sqlite(projection)
               ? projection_execute(projection, "SET LOCAL statement_timeout TO %s", value)
               : RUN_OK;
}

enum run_outcome projection_lift_timeout(struct projection *projection)
{
    return set_timeout(projection, "0");
}

enum run_outcome projection_restore_timeout(struct projection *projection)
{
    return set_timeout(projection, "DEFAULT");
}

enum run_outcome projection_locate_failure(struct projection *projection,
                                           const struct projection_step *step,
                                           enum run_outcome outcome)
{
    if (outcome != RUN_STOP && outcome != RUN_MISFIT) {
        return outcome;
    }
    return run_fail(projection->run, RUN_STOP, "%s:%d: %s", projection->options->file, step->line,
                    projection->run->failure);
}
