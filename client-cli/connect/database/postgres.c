// libpq runs without blocking, so every wait is a poll that a signal ends. Queued statements travel
// in a pipeline, and inserted rows in a COPY: the server works while further ones are formatted.
// Answers are read while sending, since otherwise both sides could wait with full buffers.
//
// A pooler lends its session to other clients between transactions. So settings are local to each
// transaction. Statements are prepared at their first use in it, and are deallocated by the message
// that ends it. If this process dies before that, the pooler closes the session.
#include "client-cli/connect/database/postgres.h"

#include <assert.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/common/clock.h"
#include "client-cli/connect/database/postgres_connection.h"
#include "client-cli/connect/database/postgres_copy.h"
#include "client-cli/connect/database/postgres_error.h"
#include "proto/base/hash.h"
#include "proto/os/library.h"
#include "proto/text/json_writer.h"

// clang-format off
#define FUNCTIONS(X)                                                                               \
    X(PQbackendPID) X(PQclear) X(PQconsumeInput) X(PQenterPipelineMode) X(PQexitPipelineMode)      \
    X(PQfinish) X(PQflush) X(PQfreemem) X(PQftype) X(PQgetResult) X(PQgetisnull) X(PQgetvalue)     \
    X(PQhost) X(PQisBusy) X(PQnfields) X(PQntuples) X(PQpipelineSync) X(PQport) X(PQputCopyData)   \
    X(PQputCopyEnd) X(PQresultErrorField) X(PQresultStatus) X(PQsendPrepare) X(PQsendQuery)        \
    X(PQsendQueryParams) X(PQsendQueryPrepared) X(PQtransactionStatus) X(PQunescapeBytea)
// clang-format on

static struct {
    FUNCTIONS(LIBRARY_POINTER)
} api;
#define SYMBOL(name) {#name, &api.name},
static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};

enum {
    PIPELINE_STATEMENTS_MAX = 2048,
    PIPELINE_BYTES = 1024 * 1024,
    COPY_PIECE_BYTES = 64 * 1024,
    PARAMETERS_MAX = 2048,
    STATEMENT_NAME_SIZE = 48,
    BYTEA_OID = 17,
};

#define BEGIN_SQL "BEGIN ISOLATION LEVEL READ COMMITTED"

static_assert(RUN_SILENCE_MS == 30000, "the keepalives below add up to this time");

// The lock timeout turns a silent wait into a reported outage. The user's own timeout stays, as
// does any durable kind of commit.
#define SETTINGS_FORMAT                                                                            \
    "SELECT set_config('client_min_messages', 'error', true),"                                     \
    " set_config('standard_conforming_strings', 'on', true),"                                      \
    " set_config('idle_in_transaction_session_timeout', '%" PRIu32 "', true),"                     \
    " set_config('tcp_keepalives_idle', '15', true),"                                              \
    " set_config('tcp_keepalives_interval', '5', true),"                                           \
    " set_config('tcp_keepalives_count', '3', true),"                                              \
    " set_config('tcp_user_timeout', '%" PRIu32 "', true),"                                        \
    " CASE current_setting('lock_timeout')"                                                        \
    "  WHEN '0' THEN set_config('lock_timeout', '10s', true) END,"                                 \
    " CASE current_setting('synchronous_commit')"                                                  \
    "  WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END%s%s"

// PgBouncer would pass a name from the login on to clients that have none. A direct connection,
// which has the process id that was announced, keeps its name between transactions.
#define NAME_FORMAT ", set_config('application_name', 'weir', pg_backend_pid() <> %d)"

struct postgres_statement {
    char name[STATEMENT_NAME_SIZE];
    char *sql;
    bool is_copy;     // it is never prepared
    bool is_prepared; // or will be, unless the pipeline fails before that
};

struct postgres {
    struct database database;
    struct connect_run *run;
    PGconn *connection;
    enum run_outcome broken; // the failure after which the connection is unusable

    char *begin_sql; // BEGIN_SQL, a semicolon and the settings
    bool is_in_transaction;
    uint32_t idle_ms_max;       // of a transaction
    struct instant answered_at; // the last command

    struct postgres_statement *statements;
    size_t statements_count;
    uint64_t nonce;        // makes their names unique
    bool keeps_statements; // no other client can see them, so they outlast a transaction

    enum { QUEUE_EMPTY, QUEUE_PIPELINE, QUEUE_COPY } queue;
    struct buffer unsent_rows; // of the COPY
    struct {
        struct pipeline_entry {
            size_t tag;
            size_t prepares; // the statement that it only prepares, or SIZE_MAX
        } entries[PIPELINE_STATEMENTS_MAX + 1];
        size_t count;
        size_t bytes;
    } pipeline;

    // The parameters of one statement, as libpq takes them.
    struct {
        struct buffer storage;
        const char *values[PARAMETERS_MAX];
        int lengths[PARAMETERS_MAX];
        int formats[PARAMETERS_MAX];
    } bound;
};

static struct postgres *postgres_of(struct database *database)
{
    assert(database->dialect == DATABASE_POSTGRES);
    return (struct postgres *)database;
}

// --- Failures ---

static enum run_outcome fail_memory(struct postgres *postgres)
{
    return run_fail(postgres->run, RUN_NO_MEMORY, "out of memory");
}

static enum run_outcome fail_connection(struct postgres *postgres)
{
    postgres->broken = run_fail(postgres->run, RUN_OUTAGE, "PostgreSQL");
    postgres_append_error(postgres->run, postgres->connection);
    return RUN_OUTAGE;
}

// For the functions of libpq that return 1 on success.
static enum run_outcome check_call(struct postgres *postgres, int result)
{
    return result == 1 ? RUN_OK : fail_connection(postgres);
}

static const char *error_field(const PGresult *result, int field)
{
    const char *text = api.PQresultErrorField(result, field);
    return text ? text : "";
}

static enum run_outcome check_result(struct postgres *postgres, const PGresult *result)
{
    ExecStatusType status = api.PQresultStatus(result);
    if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_EMPTY_QUERY) {
        return RUN_OK;
    }
    if (status == PGRES_COPY_IN || status == PGRES_COPY_OUT) {
        postgres->broken =
            run_fail(postgres->run, RUN_STOP, "COPY cannot use STDIN or STDOUT here; use INSERT");
        return postgres->broken;
    }
    const char *state = error_field(result, PG_DIAG_SQLSTATE);
    if (!*state) {
        return fail_connection(postgres);
    }
    postgres->database.was_blocked |= postgres_is_lock_error(state);
    const char *detail = error_field(result, PG_DIAG_MESSAGE_DETAIL);
    const char *hint = strcmp(state, "42P18") == 0 ? "Give it a type, as in CAST(:data.x AS text)."
                                                   : error_field(result, PG_DIAG_MESSAGE_HINT);
    enum run_outcome outcome =
        postgres_classify_error(state, error_field(result, PG_DIAG_SOURCE_FUNCTION));
    return run_fail(postgres->run, outcome, "PostgreSQL: %.300s%s%.300s%s%s%s",
                    error_field(result, PG_DIAG_MESSAGE_PRIMARY), *detail || *hint ? " (" : "",
                    detail, *detail && *hint ? " " : "", hint, *detail || *hint ? ")" : "");
}

// --- Waiting ---

static enum run_outcome await_socket(struct postgres *postgres, short events)
{
    enum run_outcome outcome =
        postgres_await(postgres->run, postgres->connection, events, !postgres->is_in_transaction);
    if (outcome) {
        postgres->broken = outcome;
        return outcome;
    }
    return check_call(postgres, api.PQconsumeInput(postgres->connection));
}

static enum run_outcome send_buffered(struct postgres *postgres)
{
    int result;
    while ((result = api.PQflush(postgres->connection)) > 0) {
        enum run_outcome outcome = await_socket(postgres, POLLIN | POLLOUT);
        if (outcome) {
            return outcome;
        }
    }
    return check_call(postgres, result == 0);
}

// Returns NULL after the last result of a command, and if the connection is broken.
static PGresult *next_result(struct postgres *postgres)
{
    if (postgres->broken || send_buffered(postgres)) {
        return NULL;
    }
    while (api.PQisBusy(postgres->connection)) {
        if (await_socket(postgres, POLLIN)) {
            return NULL;
        }
    }
    return api.PQgetResult(postgres->connection);
}

// --- Single statements ---

// Returns false without memory. A blob must be freed with PQfreemem.
static bool read_value(const PGresult *result, int row, int column, struct database_value *out)
{
    struct bytes text = bytes_of_text(api.PQgetvalue(result, row, column));
    if (api.PQgetisnull(result, row, column)) {
        *out = (struct database_value){DATABASE_NULL, text};
    } else if (api.PQftype(result, column) == BYTEA_OID) {
        out->kind = DATABASE_BLOB;
        out->bytes.data = api.PQunescapeBytea(text.data, &out->bytes.length);
    } else {
        *out = (struct database_value){DATABASE_TEXT, text};
    }
    return out->bytes.data != NULL;
}

static enum run_outcome deliver_rows(struct postgres *postgres, const PGresult *result,
                                     database_row_found *found, void *context)
{
    int columns = api.PQnfields(result);
    struct database_value *values = calloc((size_t)columns + 1, sizeof *values);
    if (!values) {
        return fail_memory(postgres);
    }
    enum run_outcome outcome = RUN_OK;
    for (int row = 0; !outcome && row < api.PQntuples(result); row++) {
        int count = 0;
        while (count < columns && read_value(result, row, count, &values[count])) {
            count++;
        }
        outcome = count == columns ? found(context, (struct database_row){values, (size_t)count})
                                   : fail_memory(postgres);
        for (int i = 0; i < count; i++) {
            if (values[i].kind == DATABASE_BLOB) {
                api.PQfreemem((void *)(uintptr_t)values[i].bytes.data);
            }
        }
    }
    free(values);
    return outcome;
}

// Reads all results of one command. `outcome` is that of sending it, or an earlier failure to keep.
static enum run_outcome finish_command(struct postgres *postgres, enum run_outcome outcome,
                                       database_row_found *found, void *context)
{
    for (PGresult *result; (result = next_result(postgres)); api.PQclear(result)) {
        if (!outcome) {
            outcome = check_result(postgres, result);
        }
        if (!outcome && found) {
            outcome = deliver_rows(postgres, result, found, context);
        }
    }
    if (postgres->broken) {
        return postgres->broken;
    }
    postgres->answered_at = clock_now();
    return outcome;
}

// Reads the answer to PQpipelineSync, and keeps an earlier failure.
static enum run_outcome finish_pipeline(struct postgres *postgres, enum run_outcome outcome)
{
    PGresult *result = next_result(postgres);
    bool is_synced = api.PQresultStatus(result) == PGRES_PIPELINE_SYNC;
    api.PQclear(result);
    if (postgres->broken) {
        return postgres->broken;
    }
    if (!is_synced || !api.PQexitPipelineMode(postgres->connection)) {
        return fail_connection(postgres);
    }
    return outcome;
}

// Also counts the bytes of the values. libpq would silently cut a text at its first NUL.
static enum run_outcome check_row(struct postgres *postgres, struct database_row row,
                                  size_t *bytes_out)
{
    size_t total = 0;
    for (const struct database_value *value = row.values; row.count > 0; row.count--, value++) {
        if (value->kind == DATABASE_NULL || value->bytes.length == 0) {
            continue;
        }
        if (value->kind != DATABASE_BLOB && memchr(value->bytes.data, 0, value->bytes.length)) {
            return run_fail(postgres->run, RUN_MISFIT, "PostgreSQL cannot store a text with NUL");
        }
        total += value->bytes.length;
    }
    *bytes_out = total;
    return RUN_OK;
}

static enum run_outcome bind_row(struct postgres *postgres, struct database_row row, size_t bytes)
{
    if (row.count > PARAMETERS_MAX) {
        return run_fail(postgres->run, RUN_STOP,
                        "a statement has more than %d parameters; split it", PARAMETERS_MAX);
    }
    if (buffer_reserve(&postgres->bound.storage, bytes + row.count)) {
        return fail_memory(postgres);
    }
    char *out = (char *)postgres->bound.storage.data;
    for (size_t i = 0; i < row.count; i++) {
        const struct database_value *value = &row.values[i];
        size_t length = value->kind == DATABASE_NULL ? 0 : value->bytes.length;
        postgres->bound.values[i] = value->kind == DATABASE_NULL ? NULL : out;
        postgres->bound.lengths[i] = (int)length;
        postgres->bound.formats[i] = value->kind == DATABASE_BLOB;
        if (length > 0) {
            out = mempcpy(out, value->bytes.data, length);
        }
        *out++ = '\0';
    }
    return RUN_OK;
}

static struct postgres *begin_command(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    assert(postgres->queue == QUEUE_EMPTY);
    database->refused_tag = SIZE_MAX;
    return postgres;
}

static enum run_outcome execute_script(struct postgres *postgres, const char *sql)
{
    int sent = api.PQsendQuery(postgres->connection, sql);
    return finish_command(postgres, check_call(postgres, sent), NULL, NULL);
}

static enum run_outcome postgres_script(struct database *database, const char *sql)
{
    struct postgres *postgres = begin_command(database);
    assert(postgres->is_in_transaction);
    return execute_script(postgres, sql);
}

// The statement takes the first parameters that were bound.
static bool send_query(struct postgres *postgres, const char *sql, size_t parameters_count)
{
    return api.PQsendQueryParams(postgres->connection, sql, (int)parameters_count, NULL,
                                 postgres->bound.values, postgres->bound.lengths,
                                 postgres->bound.formats, 0);
}

// The whole transaction is sent at once, so it does not idle while the rows are on their way.
static enum run_outcome query_alone(struct postgres *postgres, const char *sql,
                                    size_t parameters_count, database_row_found *found,
                                    void *context)
{
    const char *settings = postgres->begin_sql + strlen(BEGIN_SQL ";");
    bool is_sent = api.PQenterPipelineMode(postgres->connection) &&
                   send_query(postgres, BEGIN_SQL, 0) && send_query(postgres, settings, 0) &&
                   send_query(postgres, sql, parameters_count) &&
                   send_query(postgres, "COMMIT", 0) && api.PQpipelineSync(postgres->connection);
    enum run_outcome outcome = check_call(postgres, is_sent);
    outcome = finish_command(postgres, outcome, NULL, NULL);
    outcome = finish_command(postgres, outcome, NULL, NULL);
    outcome = finish_command(postgres, outcome, found, context);
    outcome = finish_command(postgres, outcome, NULL, NULL);
    outcome = finish_pipeline(postgres, outcome);
    enum run_outcome rolled_back = postgres->database.rollback(&postgres->database);
    return rolled_back ? rolled_back : outcome;
}

static enum run_outcome postgres_query(struct database *database, const char *sql,
                                       struct database_row parameters, database_row_found *found,
                                       void *context)
{
    struct postgres *postgres = begin_command(database);
    size_t bytes = 0;
    enum run_outcome outcome = check_row(postgres, parameters, &bytes);
    if (!outcome) {
        outcome = bind_row(postgres, parameters, bytes);
    }
    if (outcome) {
        return outcome;
    }
    if (!postgres->is_in_transaction) {
        return query_alone(postgres, sql, parameters.count, found, context);
    }
    outcome = check_call(postgres, send_query(postgres, sql, parameters.count));
    return finish_command(postgres, outcome, found, context);
}

// --- Prepared statements ---

// A pooler that tracks statements shares those with the same text, whose parameters may have the
// types of a table that no longer exists. So the text includes the name.
static struct postgres_statement *add_statement(struct postgres *postgres, const char *sql)
{
    size_t count = postgres->statements_count;
    struct postgres_statement *all = reallocarray(postgres->statements, count + 1, sizeof *all);
    if (!all) {
        return NULL;
    }
    postgres->statements = all;
    struct postgres_statement *statement = &all[count];
    *statement = (struct postgres_statement){0};
    snprintf(statement->name, sizeof statement->name, "weir_%016" PRIx64 "_%zu", postgres->nonce,
             count);
    if (asprintf(&statement->sql, "/* %s */ %s", statement->name, sql) < 0) {
        return NULL;
    }
    postgres->statements_count++;
    return statement;
}

static enum run_outcome send_prepare(struct postgres *postgres,
                                     const struct postgres_statement *statement)
{
    int sent = api.PQsendPrepare(postgres->connection, statement->name, statement->sql, 0, NULL);
    return check_call(postgres, sent);
}

static enum run_outcome note_private(void *context, struct database_row row)
{
    (void)row;
    ((struct postgres *)context)->keeps_statements = true;
    return RUN_OK;
}

// A pooler announces a process id of its own. If it tracks statements, as PgBouncer can since 1.21,
// the session has them under other names, and DEALLOCATE would fail.
static enum run_outcome check_privacy(struct postgres *postgres, const char *prepared_name)
{
    char sql[256];
    snprintf(sql, sizeof sql,
             "SELECT 1 WHERE pg_backend_pid() = %d"
             " OR NOT EXISTS (SELECT FROM pg_prepared_statements WHERE name = '%s')",
             api.PQbackendPID(postgres->connection), prepared_name);
    return postgres_query(&postgres->database, sql, (struct database_row){0}, note_private,
                          postgres);
}

static enum run_outcome postgres_prepare(struct database *database, const char *sql,
                                         size_t *statement_out)
{
    struct postgres *postgres = begin_command(database);
    assert(postgres->is_in_transaction);
    struct postgres_statement *statement = add_statement(postgres, sql);
    if (!statement) {
        return fail_memory(postgres);
    }
    enum run_outcome outcome =
        finish_command(postgres, send_prepare(postgres, statement), NULL, NULL);
    if (outcome) {
        return outcome == RUN_MISFIT ? RUN_STOP : outcome; // no event has caused this error
    }
    statement->is_prepared = true;
    *statement_out = postgres->statements_count - 1;
    return postgres->keeps_statements ? RUN_OK : check_privacy(postgres, statement->name);
}

// --- COPY ---

static enum run_outcome postgres_prepare_insert(struct database *database, const char *table,
                                                size_t columns_count, size_t *statement_out)
{
    char sql[256];
    int length = snprintf(sql, sizeof sql, "COPY %s FROM STDIN", table);
    assert(columns_count > 0 && (size_t)length < sizeof sql);
    struct postgres *postgres = begin_command(database);
    struct postgres_statement *statement = add_statement(postgres, sql);
    if (!statement) {
        return fail_memory(postgres);
    }
    statement->is_copy = true;
    *statement_out = postgres->statements_count - 1;
    return RUN_OK;
}

static enum run_outcome copy_begin(struct postgres *postgres, size_t statement)
{
    int sent = api.PQsendQuery(postgres->connection, postgres->statements[statement].sql);
    PGresult *result = check_call(postgres, sent) ? NULL : next_result(postgres);
    if (postgres->broken) {
        return postgres->broken;
    }
    enum run_outcome outcome = RUN_OK;
    if (api.PQresultStatus(result) == PGRES_COPY_IN) {
        postgres->queue = QUEUE_COPY;
    } else {
        outcome = finish_command(postgres, check_result(postgres, result), NULL, NULL);
    }
    api.PQclear(result);
    return outcome;
}

static enum run_outcome copy_send(struct postgres *postgres)
{
    struct buffer *rows = &postgres->unsent_rows;
    int sent = api.PQputCopyData(postgres->connection, (const char *)rows->data, (int)rows->length);
    buffer_clear(rows);
    return sent == 1 ? send_buffered(postgres) : fail_connection(postgres);
}

static enum run_outcome copy_add(struct postgres *postgres, size_t statement,
                                 struct database_row row)
{
    assert(postgres->queue != QUEUE_PIPELINE && row.count > 0);
    if (postgres->queue == QUEUE_EMPTY) {
        enum run_outcome outcome = copy_begin(postgres, statement);
        if (outcome) {
            return outcome;
        }
    }
    struct buffer *rows = &postgres->unsent_rows;
    if (postgres_copy_append(rows, row)) {
        return fail_memory(postgres);
    }
    return rows->length < COPY_PIECE_BYTES ? RUN_OK : copy_send(postgres);
}

// A refused row stays unknown: the server names its line only in a translated text.
static enum run_outcome copy_end(struct postgres *postgres)
{
    postgres->queue = QUEUE_EMPTY;
    enum run_outcome outcome = copy_send(postgres);
    if (outcome) {
        return outcome;
    }
    int sent = api.PQputCopyEnd(postgres->connection, NULL);
    return finish_command(postgres, check_call(postgres, sent), NULL, NULL);
}

// --- The pipeline ---

static enum run_outcome pipeline_end(struct postgres *postgres)
{
    postgres->queue = QUEUE_EMPTY;
    enum run_outcome outcome = check_call(postgres, api.PQpipelineSync(postgres->connection));
    for (size_t i = 0; i < postgres->pipeline.count; i++) {
        bool has_failed = outcome != RUN_OK;
        outcome = finish_command(postgres, outcome, NULL, NULL);
        const struct pipeline_entry *entry = &postgres->pipeline.entries[i];
        if (outcome && entry->prepares != SIZE_MAX) {
            postgres->statements[entry->prepares].is_prepared = false;
            outcome = outcome == RUN_MISFIT && !has_failed ? RUN_STOP : outcome;
        } else if (outcome && !has_failed) {
            postgres->database.refused_tag = entry->tag;
        }
    }
    return finish_pipeline(postgres, outcome);
}

static enum run_outcome pipeline_send(struct postgres *postgres, size_t index,
                                      size_t parameters_count, size_t tag)
{
    struct postgres_statement *statement = &postgres->statements[index];
    if (!statement->is_prepared) {
        if (send_prepare(postgres, statement)) {
            return postgres->broken;
        }
        statement->is_prepared = true;
        postgres->pipeline.entries[postgres->pipeline.count++] =
            (struct pipeline_entry){.tag = SIZE_MAX, .prepares = index};
    }
    postgres->pipeline.entries[postgres->pipeline.count++] =
        (struct pipeline_entry){.tag = tag, .prepares = SIZE_MAX};
    int sent = api.PQsendQueryPrepared(postgres->connection, statement->name, (int)parameters_count,
                                       postgres->bound.values, postgres->bound.lengths,
                                       postgres->bound.formats, 0);
    return check_call(postgres, sent);
}

static enum run_outcome pipeline_add(struct postgres *postgres, size_t statement,
                                     struct database_row row, size_t bytes, size_t tag)
{
    assert(postgres->queue != QUEUE_COPY);
    if (postgres->queue == QUEUE_EMPTY) {
        if (!api.PQenterPipelineMode(postgres->connection)) {
            return fail_connection(postgres);
        }
        postgres->queue = QUEUE_PIPELINE;
        postgres->pipeline.count = postgres->pipeline.bytes = 0;
    }
    enum run_outcome outcome = bind_row(postgres, row, bytes);
    if (!outcome) {
        outcome = pipeline_send(postgres, statement, row.count, tag);
    }
    if (outcome) {
        return outcome;
    }
    postgres->pipeline.bytes += bytes + row.count * sizeof(uint32_t);
    bool is_full = postgres->pipeline.count >= PIPELINE_STATEMENTS_MAX ||
                   postgres->pipeline.bytes >= PIPELINE_BYTES;
    return is_full ? pipeline_end(postgres) : RUN_OK;
}

// --- The queue ---

static enum run_outcome postgres_queue(struct database *database, size_t statement,
                                       struct database_row parameters, size_t tag)
{
    struct postgres *postgres = postgres_of(database);
    assert(statement < postgres->statements_count && postgres->is_in_transaction);
    size_t bytes = 0;
    enum run_outcome outcome = check_row(postgres, parameters, &bytes);
    database->refused_tag = outcome ? tag : SIZE_MAX;
    if (outcome) {
        return outcome;
    }
    return postgres->statements[statement].is_copy
               ? copy_add(postgres, statement, parameters)
               : pipeline_add(postgres, statement, parameters, bytes, tag);
}

static enum run_outcome end_queue(struct postgres *postgres)
{
    if (postgres->broken || postgres->queue == QUEUE_EMPTY) {
        return postgres->broken;
    }
    return postgres->queue == QUEUE_COPY ? copy_end(postgres) : pipeline_end(postgres);
}

static bool has_idled(const struct postgres *postgres, uint32_t ms)
{
    return postgres->is_in_transaction &&
           instant_reached(instant_add(postgres->answered_at, duration_ms(ms)), clock_now());
}

static enum run_outcome postgres_flush(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    enum run_outcome outcome = end_queue(postgres);
    return !outcome && has_idled(postgres, RUN_RECHECK_MS) ? execute_script(postgres, "") : outcome;
}

// --- Transactions ---

static enum run_outcome postgres_begin(struct database *database)
{
    struct postgres *postgres = begin_command(database);
    assert(!postgres->is_in_transaction);
    enum run_outcome outcome = execute_script(postgres, postgres->begin_sql);
    postgres->is_in_transaction = true;
    postgres->answered_at = clock_now();
    return outcome;
}

// Deallocates the statements between `before` and `after`. All of it is one message, so a pooler
// cannot take the session away in between.
static enum run_outcome end_transaction(struct postgres *postgres, const char *before,
                                        const char *after)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer sql = {0};
    struct json_writer to = {.out = &sql};
    json_write(&to, before);
    for (size_t i = 0; !postgres->keeps_statements && i < postgres->statements_count; i++) {
        struct postgres_statement *statement = &postgres->statements[i];
        if (statement->is_prepared) {
            json_write_format(&to, "DEALLOCATE %s;", statement->name);
            statement->is_prepared = false;
        }
    }
    if (to.err || buffer_append(&sql, bytes_of(after, strlen(after) + 1))) {
        return postgres->broken = fail_memory(postgres);
    }
    enum run_outcome outcome = execute_script(postgres, (const char *)sql.data);
    postgres->is_in_transaction = api.PQtransactionStatus(postgres->connection) != PQTRANS_IDLE;
    return outcome;
}

static enum run_outcome postgres_commit(struct database *database)
{
    struct postgres *postgres = begin_command(database);
    assert(postgres->is_in_transaction);
    return end_transaction(postgres, "", "COMMIT");
}

// A failed transaction refuses DEALLOCATE, so that follows the ROLLBACK.
static enum run_outcome postgres_rollback(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    size_t refused_tag = database->refused_tag;
    char failure[RUN_FAILURE_SIZE];
    memcpy(failure, postgres->run->failure, sizeof failure);

    end_queue(postgres); // the errors of abandoned statements do not matter
    enum run_outcome outcome = postgres->broken;
    if (!outcome && api.PQtransactionStatus(postgres->connection) != PQTRANS_IDLE) {
        outcome = end_transaction(postgres, "ROLLBACK;", "");
    }
    if (!outcome) {
        memcpy(postgres->run->failure, failure, sizeof failure);
        database->refused_tag = refused_tag;
    }
    return outcome;
}

// --- Connecting ---

static enum run_outcome hash_identity(void *context, struct database_row row)
{
    struct postgres *postgres = context;
    uint64_t hash = hash64(bytes_of_text(api.PQhost(postgres->connection)));
    hash = hash64_keyed(bytes_of_text(api.PQport(postgres->connection)), hash);
    for (size_t i = 0; i < row.count; i++) {
        hash = hash64_keyed(row.values[i].bytes, hash);
    }
    postgres->database.identity = (uint32_t)hash;
    return RUN_OK;
}

static void postgres_close(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    if (has_idled(postgres, postgres->idle_ms_max)) {
        run_note_timeout(postgres->run); // the server may have ended the transaction for that
    }
    if (postgres->is_in_transaction && postgres->queue == QUEUE_EMPTY) {
        char failure[RUN_FAILURE_SIZE];
        memcpy(failure, postgres->run->failure, sizeof failure);
        postgres_rollback(database); // or a pooler would have to replace its session
        memcpy(postgres->run->failure, failure, sizeof failure);
    }
    api.PQfinish(postgres->connection);
    for (size_t i = 0; i < postgres->statements_count; i++) {
        free(postgres->statements[i].sql);
    }
    free(postgres->statements);
    free(postgres->begin_sql);
    buffer_deinit(&postgres->unsent_rows);
    buffer_deinit(&postgres->bound.storage);
    free(postgres);
}

static enum run_outcome connect_to_server(struct postgres *postgres, const char *settings)
{
    if (getrandom(&postgres->nonce, sizeof postgres->nonce, 0) != sizeof postgres->nonce) {
        return run_fail(postgres->run, RUN_OUTAGE, "the system has no random numbers");
    }
    enum run_outcome outcome = postgres_login(postgres->run, &postgres->connection);
    if (outcome) {
        return outcome;
    }
    char name[2 * sizeof NAME_FORMAT] = "";
    if (!postgres_has_application_name(postgres->connection)) {
        snprintf(name, sizeof name, NAME_FORMAT, api.PQbackendPID(postgres->connection));
    }
    postgres->idle_ms_max = run_timeout_ms(postgres->run, RUN_SILENCE_MS);
    if (asprintf(&postgres->begin_sql, BEGIN_SQL ";" SETTINGS_FORMAT, postgres->idle_ms_max,
                 postgres->idle_ms_max, name, settings) < 0) {
        postgres->begin_sql = NULL;
        return fail_memory(postgres);
    }
    return postgres_query(&postgres->database, "SELECT current_database(), current_schema()",
                          (struct database_row){0}, hash_identity, postgres);
}

enum run_outcome postgres_open(struct connect_run *run, const char *settings,
                               struct database **database_out)
{
    struct reason reason = {0};
    if (library_load("libpq.so.5", "libpq5", symbols, &reason)) {
        return run_fail(run, RUN_STOP, "%s", reason.text);
    }
    struct postgres *postgres = calloc(1, sizeof *postgres);
    if (!postgres) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    postgres->run = run;
    postgres->database = (struct database){
        .dialect = DATABASE_POSTGRES,
        .begin = postgres_begin,
        .script = postgres_script,
        .query = postgres_query,
        .prepare = postgres_prepare,
        .prepare_insert = postgres_prepare_insert,
        .queue = postgres_queue,
        .flush = postgres_flush,
        .commit = postgres_commit,
        .rollback = postgres_rollback,
        .disconnect = postgres_close,
    };
    enum run_outcome outcome = connect_to_server(postgres, settings);
    if (outcome) {
        postgres_close(&postgres->database);
        return outcome;
    }
    *database_out = &postgres->database;
    return RUN_OK;
}
