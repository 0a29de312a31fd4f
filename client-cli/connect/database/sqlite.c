// SQLite runs each statement at once, so nothing is ever queued. The write-ahead log lets programs
// read while a batch is written. Each commit is synced, because the bookmark then lets weir remove
// the events.
#include <assert.h>
#include <errno.h>
#include <sqlite3.h>
#include <stdlib.h>

#include "client-cli/connect/database/database.h"
#include "proto/base/hash.h"
#include "proto/os/library.h"
#include "proto/text/json_writer.h"

#define FUNCTIONS(X)                                                                               \
    X(sqlite3_bind_blob64)                                                                         \
    X(sqlite3_bind_double)                                                                         \
    X(sqlite3_bind_int64)                                                                          \
    X(sqlite3_bind_null)                                                                           \
    X(sqlite3_bind_parameter_count)                                                                \
    X(sqlite3_bind_parameter_name)                                                                 \
    X(sqlite3_bind_text64)                                                                         \
    X(sqlite3_busy_handler)                                                                        \
    X(sqlite3_close)                                                                               \
    X(sqlite3_column_blob)                                                                         \
    X(sqlite3_column_bytes)                                                                        \
    X(sqlite3_column_count)                                                                        \
    X(sqlite3_column_type)                                                                         \
    X(sqlite3_db_filename)                                                                         \
    X(sqlite3_db_status)                                                                           \
    X(sqlite3_errmsg)                                                                              \
    X(sqlite3_exec)                                                                                \
    X(sqlite3_file_control)                                                                        \
    X(sqlite3_finalize)                                                                            \
    X(sqlite3_get_autocommit)                                                                      \
    X(sqlite3_libversion_number)                                                                   \
    X(sqlite3_open_v2)                                                                             \
    X(sqlite3_prepare_v2)                                                                          \
    X(sqlite3_progress_handler)                                                                    \
    X(sqlite3_reset)                                                                               \
    X(sqlite3_set_authorizer)                                                                      \
    X(sqlite3_sql)                                                                                 \
    X(sqlite3_step)                                                                                \
    X(sqlite3_system_errno)
static struct {
    FUNCTIONS(LIBRARY_POINTER)
} api;
#define SYMBOL(name) {#name, &api.name},
static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};

enum {
    VERSION_MIN = 3035000, // for RETURNING
    LOCK_PAUSE_MS = 10,
    STEPS_PER_SIGNAL_CHECK = 100000,
    COLUMNS_MAX = 16, // of a query
};

struct sqlite {
    struct database database;
    struct connect_run *run;
    const char *path;
    sqlite3 *handle;
    bool is_open; // a failure to open leaves a handle too
    sqlite3_stmt **statements;
    size_t statements_count;
    struct buffer number; // with a NUL, for strtod
};

static struct sqlite *sqlite_of(struct database *database)
{
    assert(database->dialect == DATABASE_SQLITE);
    return (struct sqlite *)database;
}

static enum run_outcome check_code(struct sqlite *sqlite, int code)
{
    enum run_outcome outcome = RUN_STOP;
    switch (code) {
    case SQLITE_OK:
    case SQLITE_DONE:
        return RUN_OK;
    case SQLITE_NOMEM:
        return run_fail(sqlite->run, RUN_NO_MEMORY, "out of memory");
    case SQLITE_CANTOPEN:
        return run_fail(sqlite->run, RUN_STOP, "cannot open %s: %s", sqlite->path,
                        strerror(api.sqlite3_system_errno(sqlite->handle)));
    case SQLITE_CONSTRAINT:
    case SQLITE_MISMATCH:
    case SQLITE_TOOBIG:
        outcome = RUN_MISFIT;
        break;
    case SQLITE_BUSY:
    case SQLITE_FULL:
    case SQLITE_INTERRUPT:
    case SQLITE_IOERR:
    case SQLITE_PROTOCOL:
        outcome = RUN_OUTAGE;
        break;
    default:
        break;
    }
    sqlite->database.refused_tag = SIZE_MAX;
    return run_fail(sqlite->run, outcome, "%s: %s", sqlite->path,
                    api.sqlite3_errmsg(sqlite->handle));
}

static int bind_number(struct sqlite *sqlite, sqlite3_stmt *statement, int index,
                       struct bytes digits)
{
    buffer_clear(&sqlite->number);
    if (buffer_append(&sqlite->number, digits) != 0 ||
        buffer_append(&sqlite->number, bytes_of("", 1)) != 0) {
        return SQLITE_NOMEM;
    }
    const char *text = (const char *)sqlite->number.data;
    char *end;
    errno = 0;
    long long integer = strtoll(text, &end, 10);
    return errno == 0 && *end == '\0'
               ? api.sqlite3_bind_int64(statement, index, integer)
               : api.sqlite3_bind_double(statement, index, strtod(text, NULL));
}

static int bind_value(struct sqlite *sqlite, sqlite3_stmt *statement, int index,
                      const struct database_value *value)
{
    size_t length = value->bytes.length;
    const char *data = length > 0 ? (const char *)value->bytes.data : "";
    switch (value->kind) {
    case DATABASE_TEXT:
        return api.sqlite3_bind_text64(statement, index, data, length, SQLITE_STATIC, SQLITE_UTF8);
    case DATABASE_NUMBER:
        return bind_number(sqlite, statement, index, value->bytes);
    case DATABASE_BOOLEAN:
        return api.sqlite3_bind_int64(statement, index, data[0] == 't');
    case DATABASE_BLOB:
        return api.sqlite3_bind_blob64(statement, index, data, length, SQLITE_STATIC);
    case DATABASE_NULL:
        break;
    }
    return api.sqlite3_bind_null(statement, index);
}

// For SQLite, $2 is a name. It numbers the names in the order in which they appear.
static enum run_outcome bind_row(struct sqlite *sqlite, sqlite3_stmt *statement,
                                 struct database_row row)
{
    int code = SQLITE_OK;
    for (int i = api.sqlite3_bind_parameter_count(statement); code == SQLITE_OK && i > 0; i--) {
        const char *name = api.sqlite3_bind_parameter_name(statement, i);
        size_t number = name && name[0] == '$' ? strtoul(name + 1, NULL, 10) : 0;
        if (number == 0 || number > row.count) {
            return run_fail(sqlite->run, RUN_STOP, "unknown parameter %s", name ? name : "?");
        }
        code = bind_value(sqlite, statement, i, &row.values[number - 1]);
    }
    return check_code(sqlite, code);
}

static enum run_outcome report_row(sqlite3_stmt *statement, database_row_found *found,
                                   void *context)
{
    struct database_value values[COLUMNS_MAX];
    int count = api.sqlite3_column_count(statement);
    assert(count <= COLUMNS_MAX);
    for (int i = 0; i < count; i++) {
        int type = api.sqlite3_column_type(statement, i);
        const void *data = api.sqlite3_column_blob(statement, i);
        values[i].kind = type == SQLITE_NULL   ? DATABASE_NULL
                         : type == SQLITE_BLOB ? DATABASE_BLOB
                                               : DATABASE_TEXT;
        values[i].bytes = data ? bytes_of(data, (size_t)api.sqlite3_column_bytes(statement, i))
                               : bytes_of_text("");
    }
    return found(context, (struct database_row){values, (size_t)count});
}

// SQLITE_ERROR stands both for bad data, such as malformed JSON, and for a table that was dropped
// meanwhile. Only bad data may be skipped, and only then does the statement still compile.
static enum run_outcome check_step(struct sqlite *sqlite, sqlite3_stmt *statement, int code)
{
    enum run_outcome outcome = check_code(sqlite, code);
    if (code != SQLITE_ERROR) {
        return outcome;
    }
    sqlite3_stmt *copy = NULL;
    code = api.sqlite3_prepare_v2(sqlite->handle, api.sqlite3_sql(statement), -1, &copy, NULL);
    api.sqlite3_finalize(copy);
    return code == SQLITE_OK ? RUN_MISFIT : outcome;
}

static enum run_outcome execute_statement(struct sqlite *sqlite, sqlite3_stmt *statement,
                                          struct database_row parameters, database_row_found *found,
                                          void *context)
{
    enum run_outcome outcome = bind_row(sqlite, statement, parameters);
    for (int code = SQLITE_ROW; outcome == RUN_OK && code == SQLITE_ROW;) {
        code = api.sqlite3_step(statement);
        if (code != SQLITE_ROW) {
            outcome = check_step(sqlite, statement, code);
        } else if (found) {
            outcome = report_row(statement, found, context);
        }
    }
    api.sqlite3_reset(statement);
    return outcome;
}

static enum run_outcome sqlite_script(struct database *database, const char *sql)
{
    struct sqlite *sqlite = sqlite_of(database);
    return check_code(sqlite, api.sqlite3_exec(sqlite->handle, sql, NULL, NULL, NULL));
}

static bool has_moved(const struct sqlite *sqlite)
{
    int answer = 0;
    api.sqlite3_file_control(sqlite->handle, "main", SQLITE_FCNTL_HAS_MOVED, &answer);
    return answer != 0;
}

static enum run_outcome sqlite_query(struct database *database, const char *sql,
                                     struct database_row parameters, database_row_found *found,
                                     void *context)
{
    struct sqlite *sqlite = sqlite_of(database);
    // With a write-ahead log, SQLite would go on writing to a file that nobody can read.
    if (has_moved(sqlite)) {
        return run_fail(sqlite->run, RUN_OUTAGE, "%s was removed or replaced", sqlite->path);
    }
    sqlite3_stmt *statement = NULL;
    int code = api.sqlite3_prepare_v2(sqlite->handle, sql, -1, &statement, NULL);
    enum run_outcome outcome =
        code == SQLITE_OK ? execute_statement(sqlite, statement, parameters, found, context)
                          : check_code(sqlite, code);
    api.sqlite3_finalize(statement);
    return outcome;
}

static enum run_outcome sqlite_prepare(struct database *database, const char *sql,
                                       size_t *statement_out)
{
    struct sqlite *sqlite = sqlite_of(database);
    size_t count = sqlite->statements_count;
    sqlite3_stmt **statements = reallocarray(sqlite->statements, count + 1, sizeof(sqlite3_stmt *));
    if (!statements) {
        return check_code(sqlite, SQLITE_NOMEM);
    }
    sqlite->statements = statements;
    int code = api.sqlite3_prepare_v2(sqlite->handle, sql, -1, &statements[count], NULL);
    if (code == SQLITE_OK) {
        *statement_out = sqlite->statements_count++;
    }
    return check_code(sqlite, code);
}

struct target_search {
    database_row_found *found;
    void *context;
    enum run_outcome outcome;
};

static int report_target(void *context, int action, const char *table, const char *column,
                         const char *schema, const char *trigger)
{
    (void)column;
    (void)schema;
    struct target_search *search = context;
    bool is_write = action == SQLITE_INSERT || action == SQLITE_UPDATE || action == SQLITE_DELETE;
    if (is_write && search->outcome == RUN_OK) {
        const struct database_value values[] = {
            {DATABASE_TEXT, bytes_of_text(table)},
            {trigger ? DATABASE_TEXT : DATABASE_NULL, bytes_of_text(trigger ? trigger : "")}};
        search->outcome = search->found(search->context, (struct database_row){values, 2});
    }
    return SQLITE_OK;
}

static enum run_outcome sqlite_list_targets(struct database *database, const char *sql,
                                            database_row_found *found, void *context)
{
    struct sqlite *sqlite = sqlite_of(database);
    struct target_search search = {found, context, RUN_OK};
    sqlite3_stmt *statement = NULL;
    api.sqlite3_set_authorizer(sqlite->handle, report_target, &search);
    enum run_outcome outcome =
        check_code(sqlite, api.sqlite3_prepare_v2(sqlite->handle, sql, -1, &statement, NULL));
    api.sqlite3_finalize(statement);
    api.sqlite3_set_authorizer(sqlite->handle, NULL, NULL);
    return outcome == RUN_OK ? search.outcome : outcome;
}

static enum run_outcome sqlite_prepare_insert(struct database *database, const char *table,
                                              size_t columns_count, size_t *statement_out)
{
    struct buffer sql = {0};
    struct json_writer to = {.out = &sql};
    json_write_format(&to, "INSERT INTO %s VALUES ($1", table);
    for (size_t number = 2; number <= columns_count; number++) {
        json_write_format(&to, ", $%zu", number);
    }
    enum run_outcome outcome = to.err == 0 && buffer_append(&sql, bytes_of(")", sizeof ")")) == 0
                                   ? sqlite_prepare(database, (const char *)sql.data, statement_out)
                                   : check_code(sqlite_of(database), SQLITE_NOMEM);
    buffer_deinit(&sql);
    return outcome;
}

static enum run_outcome sqlite_queue(struct database *database, size_t statement,
                                     struct database_row parameters, size_t tag)
{
    struct sqlite *sqlite = sqlite_of(database);
    assert(statement < sqlite->statements_count && !api.sqlite3_get_autocommit(sqlite->handle));
    enum run_outcome outcome =
        execute_statement(sqlite, sqlite->statements[statement], parameters, NULL, NULL);
    database->refused_tag = outcome == RUN_MISFIT ? tag : SIZE_MAX;
    return outcome;
}

static enum run_outcome sqlite_flush(struct database *database)
{
    (void)database;
    return RUN_OK;
}

static enum run_outcome sqlite_begin(struct database *database)
{
    return sqlite_script(database, "BEGIN IMMEDIATE");
}

static enum run_outcome sqlite_commit(struct database *database)
{
    return sqlite_script(database, "COMMIT");
}

static enum run_outcome sqlite_check_deferred(struct database *database)
{
    struct sqlite *sqlite = sqlite_of(database);
    int violations = 0;
    int highest = 0;
    api.sqlite3_db_status(sqlite->handle, SQLITE_DBSTATUS_DEFERRED_FKS, &violations, &highest, 0);
    return violations == 0 ? RUN_OK
                           : run_fail(sqlite->run, RUN_MISFIT, "%s: FOREIGN KEY constraint failed",
                                      sqlite->path);
}

static enum run_outcome sqlite_rollback(struct database *database)
{
    bool has_ended = api.sqlite3_get_autocommit(sqlite_of(database)->handle);
    return has_ended ? RUN_OK : sqlite_script(database, "ROLLBACK");
}

static void sqlite_close(struct database *database)
{
    struct sqlite *sqlite = sqlite_of(database);
    for (size_t i = 0; i < sqlite->statements_count; i++) {
        api.sqlite3_finalize(sqlite->statements[i]);
    }
    if (sqlite->is_open && has_moved(sqlite)) {
        // SQLite would leave the log behind, and apply its pages to the next file of that name.
        api.sqlite3_exec(sqlite->handle, "ROLLBACK", NULL, NULL, NULL);
        api.sqlite3_exec(sqlite->handle, "PRAGMA wal_checkpoint(TRUNCATE)", NULL, NULL, NULL);
    }
    api.sqlite3_close(sqlite->handle);
    buffer_deinit(&sqlite->number);
    free(sqlite->statements);
    free(sqlite);
}

static int awaits_lock(void *run, int pauses)
{
    return pauses < RUN_RECHECK_MS / LOCK_PAUSE_MS && run_pause(run, LOCK_PAUSE_MS) == RUN_OK;
}

static int has_signal(void *context)
{
    const struct connect_run *run = context;
    return *run->cli->signal != 0;
}

static enum run_outcome open_file(struct sqlite *sqlite)
{
    struct connect_run *run = sqlite->run;
    int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
    int code = api.sqlite3_open_v2(sqlite->path, &sqlite->handle, flags, NULL);
    if (code != SQLITE_OK) {
        return check_code(sqlite, code);
    }
    const char *real_path = api.sqlite3_db_filename(sqlite->handle, "main");
    if (!real_path || !real_path[0]) {
        return run_fail(run, RUN_STOP, "the database needs a file, such as sqlite:shop.db");
    }
    sqlite->database.identity = (uint32_t)hash64(bytes_of_text(real_path));
    api.sqlite3_busy_handler(sqlite->handle, awaits_lock, run);
    api.sqlite3_progress_handler(sqlite->handle, STEPS_PER_SIGNAL_CHECK, has_signal, run);
    return sqlite_script(&sqlite->database,
                         "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; "
                         "PRAGMA foreign_keys = ON; PRAGMA cache_size = -16384" /* KiB */);
}

enum run_outcome sqlite_open(struct connect_run *run, struct database **database_out)
{
    struct reason reason = {0};
    if (library_load("libsqlite3.so.0", "libsqlite3-0", symbols, &reason) != 0) {
        return run_fail(run, RUN_STOP, "%s", reason.text);
    }
    if (api.sqlite3_libversion_number() < VERSION_MIN) {
        return run_fail(run, RUN_STOP, "this system's SQLite is too old: install 3.35 or later");
    }
    struct sqlite *sqlite = calloc(1, sizeof *sqlite);
    if (!sqlite) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    sqlite->run = run;
    sqlite->path = run->options->url + strlen("sqlite:");
    sqlite->database = (struct database){
        .dialect = DATABASE_SQLITE,
        .begin = sqlite_begin,
        .script = sqlite_script,
        .query = sqlite_query,
        .prepare = sqlite_prepare,
        .list_targets = sqlite_list_targets,
        .prepare_insert = sqlite_prepare_insert,
        .queue = sqlite_queue,
        .flush = sqlite_flush,
        .commit = sqlite_commit,
        .check_deferred = sqlite_check_deferred,
        .rollback = sqlite_rollback,
        .disconnect = sqlite_close,
    };
    enum run_outcome outcome = open_file(sqlite);
    if (outcome != RUN_OK) {
        sqlite_close(&sqlite->database);
        return outcome;
    }
    sqlite->is_open = true;
    *database_out = &sqlite->database;
    return RUN_OK;
}
