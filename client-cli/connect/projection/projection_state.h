// The state of `weir project` during an attempt, and the queries that its files share.
#pragma once

#include "client-cli/connect/projection/projection_file.h"
#include "client-cli/connect/sink.h"

enum {
    QUERY_PARAMETERS_MAX = 9,
    WORD_SIZE = 80, // for a name or a number
};

struct dialect;
struct shadow;

struct projection {
    struct sink sink;
    struct connect_run *run;
    const struct connect_options *options;
    const struct dialect *dialect;
    struct database *database;
    struct projection_file file; // without a file, it only lists the ready-made table
    char ready_table[WORD_SIZE]; // quoted
    char *ready_setup;           // owned: the SQL that creates the ready-made table
    bool is_prepared;
    size_t insert_event; // into the ready-made table
    size_t set_progress;
    struct parameter_values values;
    struct buffer record; // the lines of weir_definitions, as they were before this transaction

    // During a rebuild.
    bool are_tables_kept;
    struct buffer truncated; // lines with the full names of the tables that are emptied at the end
    struct shadow *shadows;
    size_t shadows_count;
};

static inline bool projection_is_sqlite(const struct projection *projection)
{
    return projection->database->dialect == DATABASE_SQLITE;
}

// Otherwise a migration tool makes the tables.
static inline bool projection_has_setup(const struct projection *projection)
{
    return projection->file.setup.count > 0 || projection->ready_setup;
}

static inline bool projection_is_dropping(const struct projection *projection)
{
    return projection->options->drops_tables && projection->run->starts_over;
}

#define TEXTS(...) ((const char *const[]){__VA_ARGS__, NULL})

// The row points to `values` and the texts.
struct database_row projection_row_of(const char *const *texts,
                                      struct database_value values[QUERY_PARAMETERS_MAX]);

// Cuts the value to the size, and ends it with a NUL.
void projection_copy_value(const struct database_value *value, char *out, size_t size);

// If the statement returns a row, its first value replaces `word`, which has WORD_SIZE or is NULL.
enum run_outcome projection_query_word(struct projection *projection, const char *sql,
                                       const char *const *texts, char *word);

// Appends the first value of each row to the lines.
enum run_outcome projection_query_lines(struct projection *projection, const char *sql,
                                        const char *const *texts, struct buffer *lines);

// Runs any number of statements. Nothing of an event may be among the arguments.
enum run_outcome projection_execute(struct projection *projection, const char *format, ...)
    PRINTF_LIKE(2, 3);

// Runs each line as a statement, after the prefix.
enum run_outcome projection_execute_lines(struct projection *projection, const char *prefix,
                                          const struct buffer *lines);

// A statement_timeout suits the statements of events, but not the steps of a rebuild that take all
// rows at once. Outside a rebuild in PostgreSQL, these do nothing.
enum run_outcome projection_lift_timeout(struct projection *projection);
enum run_outcome projection_restore_timeout(struct projection *projection);

// Adds the step's place in the file to a failure that its SQL has caused.
enum run_outcome projection_locate_failure(struct projection *projection,
                                           const struct projection_step *step,
                                           enum run_outcome outcome);

// --- Lines: a buffer in which each line ends with a newline, and a NUL follows the last ---

#define LINES __attribute__((cleanup(buffer_deinit))) struct buffer

enum run_outcome lines_add(struct connect_run *run, struct buffer *lines, const char *format, ...)
    PRINTF_LIKE(3, 4);

// Removes the first line from *rest, and returns it without its newline. False at the end.
bool lines_take(struct bytes *rest, struct bytes *line_out);

// Whether a line consists of the prefix and the text.
bool lines_have(const struct buffer *lines, const char *prefix, struct bytes text);

static inline const char *lines_text(const struct buffer *lines)
{
    return lines->length > 0 ? (const char *)lines->data : "";
}
