// libpq runs without blocking, so every wait is a poll that a signal ends. Queued statements travel
// in a pipeline, and inserted rows in a COPY: the server works while further ones are formatted.
// Answers are read while sending, since otherwise both sides could wait with full buffers.
#include "client-cli/connect/postgres.h"

#include <assert.h>
#include <errno.h>
#include <libpq-fe.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "client-cli/common/library.h"
#include "client-cli/connect/postgres_error.h"
#include "proto/base/hash.h"

// clang-format off
#define FUNCTIONS(X)                                                                               \
    X(PQclear) X(PQconnectPoll) X(PQconnectStartParams) X(PQconninfo) X(PQconninfoFree)            \
    X(PQconninfoParse) X(PQconsumeInput) X(PQenterPipelineMode) X(PQerrorMessage)                  \
    X(PQexitPipelineMode) X(PQfinish) X(PQflush) X(PQfreemem) X(PQftype) X(PQgetResult)            \
    X(PQgetisnull) X(PQgetvalue) X(PQhost) X(PQisBusy) X(PQnfields) X(PQnotifies) X(PQntuples)     \
    X(PQpipelineSync) X(PQport) X(PQputCopyData) X(PQputCopyEnd) X(PQresultErrorField)             \
    X(PQresultStatus) X(PQsendPrepare) X(PQsendQuery) X(PQsendQueryParams) X(PQsendQueryPrepared)  \
    X(PQsetErrorVerbosity) X(PQsetNoticeProcessor) X(PQsetnonblocking) X(PQsocket) X(PQstatus)     \
    X(PQtransactionStatus) X(PQunescapeBytea)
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
    STATEMENT_NAME_SIZE = 32,
    BYTEA_OID = 17,
};

struct postgres {
    struct database database;
    struct connect_run *run;
    PGconn *connection;
    enum run_outcome broken; // the failure after which the connection is unusable
    bool is_notified;
    struct buffer is_copy; // a byte for each prepared statement

    enum { QUEUE_EMPTY, QUEUE_PIPELINE, QUEUE_COPY } queue;
    struct buffer unsent_rows; // of the COPY
    struct {
        size_t tags[PIPELINE_STATEMENTS_MAX];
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

// Reports libpq's message, which has a line for each address that it tried, as one line.
static enum run_outcome fail_connection(struct postgres *postgres, enum run_outcome outcome)
{
    struct connect_run *run = postgres->run;
    const char *separator = ":";
    postgres->broken = run_fail(run, outcome, "PostgreSQL");
    for (const char *line = api.PQerrorMessage(postgres->connection); *line;) {
        size_t length = strcspn(line, "\n");
        if (*line != '\t' && strncmp(line, "LOCATION:", strlen("LOCATION:")) != 0) {
            run_fail(run, outcome, "%s%s %.*s", run->failure, separator, (int)length, line);
            separator = ";";
        }
        line += length + strspn(line + length, "\n");
    }
    return outcome;
}

// For the functions of libpq that return 1 on success.
static enum run_outcome check_call(struct postgres *postgres, int result)
{
    return result == 1 ? RUN_OK : fail_connection(postgres, RUN_OUTAGE);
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
        return fail_connection(postgres, RUN_OUTAGE);
    }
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

static enum run_outcome poll_socket(struct postgres *postgres, short events, int wait_ms,
                                    bool *is_ready_out)
{
    struct pollfd fds[] = {
        {.fd = api.PQsocket(postgres->connection), .events = events},
        {.fd = postgres->run->cli->wake_fd, .events = POLLIN},
    };
    if (fds[0].fd < 0) {
        return fail_connection(postgres, RUN_OUTAGE);
    }
    int count;
    do {
        count = poll(fds, 2, wait_ms);
    } while (count < 0 && errno == EINTR);
    if (count < 0 || fds[1].revents) {
        postgres->broken = run_fail(postgres->run, RUN_OUTAGE, "waiting for PostgreSQL: %s",
                                    strerror(count < 0 ? errno : EINTR));
        return postgres->broken;
    }
    *is_ready_out = count > 0;
    return RUN_OK;
}

// Waits for the socket, and reads from it. There is no time limit, since a user's statement may
// take long. TCP's keepalives end a dead connection.
static enum run_outcome await_socket(struct postgres *postgres, short events)
{
    bool is_ready = false;
    enum run_outcome outcome = poll_socket(postgres, events, RUN_SILENCE_MS, &is_ready);
    if (!outcome && !is_ready) {
        run_say(postgres->run, "PostgreSQL has not answered for %d s; still waiting",
                RUN_SILENCE_MS / 1000);
        outcome = poll_socket(postgres, events, -1, &is_ready);
    }
    return outcome ? outcome : check_call(postgres, api.PQconsumeInput(postgres->connection));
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

static void collect_notifications(struct postgres *postgres)
{
    for (PGnotify *each; (each = api.PQnotifies(postgres->connection));) {
        postgres->is_notified = true;
        api.PQfreemem(each);
    }
}

enum run_outcome postgres_await_notification(struct database *database, uint32_t wait_ms)
{
    struct postgres *postgres = postgres_of(database);
    assert(postgres->queue == QUEUE_EMPTY && wait_ms <= INT32_MAX);
    bool is_ready = false;
    enum run_outcome outcome =
        poll_socket(postgres, POLLIN, postgres->is_notified ? 0 : (int)wait_ms, &is_ready);
    if (is_ready) {
        outcome = check_call(postgres, api.PQconsumeInput(postgres->connection));
        collect_notifications(postgres);
    }
    postgres->is_notified = false;
    return outcome;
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
    collect_notifications(postgres); // they would pile up in a process that never idles
    return postgres->broken ? postgres->broken : outcome;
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

static enum run_outcome postgres_script(struct database *database, const char *sql)
{
    struct postgres *postgres = begin_command(database);
    int sent = api.PQsendQuery(postgres->connection, sql);
    return finish_command(postgres, check_call(postgres, sent), NULL, NULL);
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
    int sent = api.PQsendQueryParams(postgres->connection, sql, (int)parameters.count, NULL,
                                     postgres->bound.values, postgres->bound.lengths,
                                     postgres->bound.formats, 0);
    return finish_command(postgres, check_call(postgres, sent), found, context);
}

static const char *name_statement(size_t statement, char name[STATEMENT_NAME_SIZE])
{
    snprintf(name, STATEMENT_NAME_SIZE, "weir%zu", statement);
    return name;
}

static enum run_outcome postgres_prepare(struct database *database, const char *sql,
                                         size_t *statement_out)
{
    struct postgres *postgres = begin_command(database);
    size_t statement = postgres->is_copy.length;
    if (buffer_append(&postgres->is_copy, bytes_of(&(uint8_t){false}, 1))) {
        return fail_memory(postgres);
    }
    char name[STATEMENT_NAME_SIZE];
    int sent =
        api.PQsendPrepare(postgres->connection, name_statement(statement, name), sql, 0, NULL);
    enum run_outcome outcome = finish_command(postgres, check_call(postgres, sent), NULL, NULL);
    if (outcome) {
        return outcome == RUN_MISFIT ? RUN_STOP : outcome; // no event has caused this error
    }
    *statement_out = statement;
    return RUN_OK;
}

static enum run_outcome send_prepared(struct postgres *postgres, size_t statement,
                                      size_t parameters_count)
{
    char name[STATEMENT_NAME_SIZE];
    int sent = api.PQsendQueryPrepared(postgres->connection, name_statement(statement, name),
                                       (int)parameters_count, postgres->bound.values,
                                       postgres->bound.lengths, postgres->bound.formats, 0);
    return check_call(postgres, sent);
}

// --- COPY ---

static enum run_outcome postgres_prepare_insert(struct database *database, const char *table,
                                                size_t columns_count, size_t *statement_out)
{
    char sql[256];
    int length = snprintf(sql, sizeof sql, "COPY %s FROM STDIN", table);
    assert(columns_count > 0 && (size_t)length < sizeof sql);
    enum run_outcome outcome = postgres_prepare(database, sql, statement_out);
    if (!outcome) {
        postgres_of(database)->is_copy.data[*statement_out] = true;
    }
    return outcome;
}

static enum run_outcome copy_begin(struct postgres *postgres, size_t statement)
{
    PGresult *result = send_prepared(postgres, statement, 0) ? NULL : next_result(postgres);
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

// Writes COPY's text format: at most three bytes, and two more for each byte of the value.
static uint8_t *copy_format(uint8_t *out, struct database_value value)
{
    static const uint8_t escapes[256] = {['\\'] = '\\', ['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r'};
    static const uint8_t digits[] = "0123456789abcdef";
    if (value.kind == DATABASE_NULL) {
        return mempcpy(out, "\\N", 2);
    }
    if (value.kind == DATABASE_BLOB) {
        out = mempcpy(out, "\\\\x", 3);
    }
    for (size_t i = 0; i < value.bytes.length; i++) {
        uint8_t byte = value.bytes.data[i];
        if (value.kind == DATABASE_BLOB) {
            *out++ = digits[byte >> 4];
            *out++ = digits[byte & 15];
        } else if (escapes[byte]) {
            *out++ = '\\';
            *out++ = escapes[byte];
        } else {
            *out++ = byte;
        }
    }
    return out;
}

static enum run_outcome copy_send(struct postgres *postgres)
{
    struct buffer *rows = &postgres->unsent_rows;
    int sent = api.PQputCopyData(postgres->connection, (const char *)rows->data, (int)rows->length);
    buffer_clear(rows);
    return sent == 1 ? send_buffered(postgres) : fail_connection(postgres, RUN_OUTAGE);
}

static enum run_outcome copy_add(struct postgres *postgres, size_t statement,
                                 struct database_row row, size_t bytes)
{
    assert(postgres->queue != QUEUE_PIPELINE && row.count > 0);
    if (postgres->queue == QUEUE_EMPTY) {
        enum run_outcome outcome = copy_begin(postgres, statement);
        if (outcome) {
            return outcome;
        }
    }
    struct buffer *rows = &postgres->unsent_rows;
    if (buffer_reserve(rows, 2 * bytes + 4 * row.count)) {
        return fail_memory(postgres);
    }
    uint8_t *out = rows->data + rows->length;
    for (size_t i = 0; i < row.count; i++) {
        out = copy_format(out, row.values[i]);
        *out++ = i + 1 < row.count ? '\t' : '\n';
    }
    rows->length = (size_t)(out - rows->data);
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
        if (outcome && !has_failed) {
            postgres->database.refused_tag = postgres->pipeline.tags[i];
        }
    }
    PGresult *result = next_result(postgres);
    bool is_synced = api.PQresultStatus(result) == PGRES_PIPELINE_SYNC;
    api.PQclear(result);
    if (postgres->broken) {
        return postgres->broken;
    }
    if (!is_synced || !api.PQexitPipelineMode(postgres->connection)) {
        return fail_connection(postgres, RUN_OUTAGE);
    }
    return outcome;
}

static enum run_outcome pipeline_add(struct postgres *postgres, size_t statement,
                                     struct database_row row, size_t bytes, size_t tag)
{
    assert(postgres->queue != QUEUE_COPY);
    if (postgres->queue == QUEUE_EMPTY) {
        if (!api.PQenterPipelineMode(postgres->connection)) {
            return fail_connection(postgres, RUN_OUTAGE);
        }
        postgres->queue = QUEUE_PIPELINE;
        postgres->pipeline.count = postgres->pipeline.bytes = 0;
    }
    enum run_outcome outcome = bind_row(postgres, row, bytes);
    if (!outcome) {
        outcome = send_prepared(postgres, statement, row.count);
    }
    if (outcome) {
        return outcome;
    }
    postgres->pipeline.tags[postgres->pipeline.count++] = tag;
    postgres->pipeline.bytes += bytes + row.count * sizeof(uint32_t);
    bool is_full = postgres->pipeline.count == PIPELINE_STATEMENTS_MAX ||
                   postgres->pipeline.bytes >= PIPELINE_BYTES;
    return is_full ? pipeline_end(postgres) : RUN_OK;
}

// --- The queue ---

static enum run_outcome postgres_queue(struct database *database, size_t statement,
                                       struct database_row parameters, size_t tag)
{
    struct postgres *postgres = postgres_of(database);
    assert(statement < postgres->is_copy.length);
    size_t bytes = 0;
    enum run_outcome outcome = check_row(postgres, parameters, &bytes);
    database->refused_tag = outcome ? tag : SIZE_MAX;
    if (outcome) {
        return outcome;
    }
    return postgres->is_copy.data[statement]
               ? copy_add(postgres, statement, parameters, bytes)
               : pipeline_add(postgres, statement, parameters, bytes, tag);
}

static enum run_outcome postgres_flush(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    if (postgres->broken || postgres->queue == QUEUE_EMPTY) {
        return postgres->broken;
    }
    return postgres->queue == QUEUE_COPY ? copy_end(postgres) : pipeline_end(postgres);
}

static enum run_outcome postgres_rollback(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    size_t refused_tag = database->refused_tag;
    char failure[RUN_FAILURE_SIZE];
    memcpy(failure, postgres->run->failure, sizeof failure);

    postgres_flush(database); // the errors of abandoned statements do not matter
    enum run_outcome outcome = postgres->broken;
    if (!outcome && api.PQtransactionStatus(postgres->connection) != PQTRANS_IDLE) {
        outcome = postgres_script(database, "ROLLBACK");
    }
    if (!outcome) {
        memcpy(postgres->run->failure, failure, sizeof failure);
        database->refused_tag = refused_tag;
    }
    return outcome;
}

// --- Connecting ---

// libpq's errors would quote a malformed URL, or take a part of its password for the host.
static bool is_valid_url(const char *url)
{
    const char *rest = url + strcspn(url, "/");
    rest += strspn(rest, "/");
    rest += strcspn(rest, "@/");
    if (*rest && memchr(rest + 1, '@', strcspn(rest + 1, "?"))) {
        return false;
    }
    PQconninfoOption *options = api.PQconninfoParse(url, NULL);
    bool is_valid = options != NULL;
    api.PQconninfoFree(options);
    return is_valid;
}

// libpq applies connect_timeout only when it blocks.
static int connect_timeout_ms(PGconn *connection)
{
    long seconds = 0;
    PQconninfoOption *options = api.PQconninfo(connection);
    for (const PQconninfoOption *each = options; each && each->keyword; each++) {
        if (each->val && strcmp(each->keyword, "connect_timeout") == 0) {
            seconds = strtol(each->val, NULL, 10);
        }
    }
    api.PQconninfoFree(options);
    return seconds > 0 && seconds < INT32_MAX / 1000 ? (int)seconds * 1000 : RUN_SILENCE_MS;
}

static enum run_outcome await_login(struct postgres *postgres)
{
    PGconn *connection = postgres->connection;
    int timeout_ms = connect_timeout_ms(connection);
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    for (; status != PGRES_POLLING_OK; status = api.PQconnectPoll(connection)) {
        if (status == PGRES_POLLING_FAILED || api.PQstatus(connection) == CONNECTION_BAD) {
            return fail_connection(postgres,
                                   postgres_classify_refusal(api.PQerrorMessage(connection)));
        }
        bool is_ready = false;
        short events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT;
        enum run_outcome outcome = poll_socket(postgres, events, timeout_ms, &is_ready);
        if (outcome) {
            return outcome;
        }
        if (is_ready) {
            continue;
        }
        if (api.PQstatus(connection) != CONNECTION_STARTED) {
            return run_fail(postgres->run, RUN_OUTAGE, "PostgreSQL at %s did not answer in %d s",
                            api.PQhost(connection), timeout_ms / 1000);
        }
        shutdown(api.PQsocket(connection), SHUT_RDWR); // makes libpq try the next address
    }
    return check_call(postgres, api.PQsetnonblocking(connection, 1) == 0);
}

static void ignore_notice(void *context, const char *message)
{
    (void)context;
    (void)message;
}

static_assert(RUN_SILENCE_MS == 30000, "the settings below add up to this time");

static enum run_outcome connect_to_server(struct postgres *postgres)
{
    // The URL overrides the settings before it.
    const char *const settings[][2] = {
        {"fallback_application_name", "weir"},
        {"target_session_attrs", "read-write"},
        {"keepalives_idle", "15"},
        {"keepalives_interval", "5"},
        {"keepalives_count", "3"},
        {"tcp_user_timeout", "30000"},
        {"dbname", postgres->run->options->url},
        {"client_encoding", "UTF8"},
    };
    enum { COUNT = sizeof settings / sizeof *settings };
    const char *keys[COUNT + 1] = {0};
    const char *values[COUNT + 1] = {0};
    for (size_t i = 0; i < COUNT; i++) {
        keys[i] = settings[i][0];
        values[i] = settings[i][1];
    }
    postgres->connection = api.PQconnectStartParams(keys, values, true);
    if (!postgres->connection) {
        return fail_memory(postgres);
    }
    api.PQsetNoticeProcessor(postgres->connection, ignore_notice, NULL);
    api.PQsetErrorVerbosity(postgres->connection, PQERRORS_VERBOSE);
    return await_login(postgres);
}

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

// The lock timeout turns a silent wait into a reported outage. The user's own timeout stays, as
// does any durable kind of commit.
static enum run_outcome set_up_session(struct database *database)
{
    enum run_outcome outcome =
        postgres_script(database, "SET client_min_messages = error;"
                                  "SET standard_conforming_strings = on;"
                                  "SET default_transaction_isolation = 'read committed';"
                                  "SET idle_in_transaction_session_timeout = '30s';"
                                  "SET tcp_keepalives_idle = 15;"
                                  "SET tcp_keepalives_interval = 5;"
                                  "SET tcp_keepalives_count = 3;"
                                  "SET tcp_user_timeout = '30s';"
                                  "SELECT set_config('lock_timeout', '10s', false)"
                                  " WHERE current_setting('lock_timeout') = '0';"
                                  "SELECT set_config('synchronous_commit', 'on', false)"
                                  " WHERE current_setting('synchronous_commit') = 'off'");
    if (outcome) {
        return outcome;
    }
    return postgres_query(database, "SELECT current_database(), current_schema()",
                          (struct database_row){0}, hash_identity, database);
}

static void postgres_close(struct database *database)
{
    struct postgres *postgres = postgres_of(database);
    api.PQfinish(postgres->connection);
    buffer_deinit(&postgres->is_copy);
    buffer_deinit(&postgres->unsent_rows);
    buffer_deinit(&postgres->bound.storage);
    free(postgres);
}

enum run_outcome postgres_open(struct connect_run *run, struct database **database_out)
{
    struct reason reason = {0};
    if (library_load("libpq.so.5", "libpq5", symbols, &reason)) {
        return run_fail(run, RUN_STOP, "%s", reason.text);
    }
    if (!is_valid_url(run->options->url)) {
        return run_fail(run, RUN_STOP,
                        "the URL of PostgreSQL is not valid; check its parameters, and write "
                        "@, / and %% in a name or password as %%40, %%2F and %%25");
    }
    struct postgres *postgres = calloc(1, sizeof *postgres);
    if (!postgres) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    postgres->run = run;
    postgres->database = (struct database){
        .dialect = DATABASE_POSTGRES,
        .script = postgres_script,
        .query = postgres_query,
        .prepare = postgres_prepare,
        .prepare_insert = postgres_prepare_insert,
        .queue = postgres_queue,
        .flush = postgres_flush,
        .rollback = postgres_rollback,
        .disconnect = postgres_close,
    };
    enum run_outcome outcome = connect_to_server(postgres);
    if (!outcome) {
        outcome = set_up_session(&postgres->database);
    }
    if (outcome) {
        postgres_close(&postgres->database);
        return outcome;
    }
    *database_out = &postgres->database;
    return RUN_OK;
}
