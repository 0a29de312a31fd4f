// A connection to SQLite or PostgreSQL. It knows no table: callers bring all SQL but BEGIN and
// COMMIT. Parameters are $1, $2 and so on in both dialects. Arguments need only last for the call.
//
// RUN_MISFIT: bad data, a violated constraint, or an error raised by a trigger; also from COMMIT.
// RUN_OUTAGE: no connection, a lock, a deadlock, a full disk, or a read-only standby.
// RUN_STOP: anything else, such as wrong SQL, a refused login or a missing right.
#pragma once

#include "client-cli/connect/run.h"

// PostgreSQL gets all but blobs as untyped text. SQLite gets a number as an integer if it is one
// and fits, otherwise as a real, and a boolean as 1 or 0.
struct database_value {
    enum { DATABASE_NULL, DATABASE_TEXT, DATABASE_NUMBER, DATABASE_BOOLEAN, DATABASE_BLOB } kind;
    struct bytes bytes; // without a final NUL; numbers and booleans are spelled as in JSON
};

struct database_row {
    const struct database_value *values;
    size_t count;
};

// Gets NULL, BLOB (decoded) and TEXT values, valid during the call. A failure ends the query.
typedef enum run_outcome database_row_found(void *context, struct database_row row);

// The first member of an adapter's own struct.
struct database {
    enum { DATABASE_SQLITE, DATABASE_POSTGRES } dialect;
    uint32_t identity; // hash of the real path, or of the host, port, database and schema
    bool was_blocked;  // PostgreSQL sets it at a lock timeout or deadlock; the caller clears it

    // Begins a transaction. In SQLite, it takes the write lock.
    enum run_outcome (*begin)(struct database *database);

    // Runs any number of statements without parameters, inside a transaction.
    enum run_outcome (*script)(struct database *database, const char *sql);

    // Runs one statement, and waits for its rows. `found` may be NULL. Outside a transaction, the
    // statement is a transaction of its own.
    enum run_outcome (*query)(struct database *database, const char *sql,
                              struct database_row parameters, database_row_found *found,
                              void *context);

    // Prepares exactly one statement, inside a transaction. It lasts until `disconnect`.
    enum run_outcome (*prepare)(struct database *database, const char *sql, size_t *statement_out);

    // Finds the tables and views that a statement writes, without running it. A row has a name, and
    // the trigger that writes there or NULL. `found` must not use the database. NULL in PostgreSQL.
    enum run_outcome (*list_targets)(struct database *database, const char *sql,
                                     database_row_found *found, void *context);

    // Prepares the fastest way to insert rows with all columns: COPY in PostgreSQL. `table` is a
    // quoted identifier. No other statement may be queued together with this one.
    enum run_outcome (*prepare_insert)(struct database *database, const char *table,
                                       size_t columns_count, size_t *statement_out);

    // Runs a statement inside a transaction, now or by `flush`, and discards its rows. It buffers
    // at most about 1 MiB. Only `queue`, `flush`, `rollback` and `disconnect` may follow.
    enum run_outcome (*queue)(struct database *database, size_t statement,
                              struct database_row parameters, size_t tag);
    enum run_outcome (*flush)(struct database *database);
    size_t refused_tag; // after RUN_MISFIT; SIZE_MAX: unknown

    enum run_outcome (*commit)(struct database *database);

    // Fails as a commit would for deferred constraints, but leaves the transaction open. NULL in
    // PostgreSQL, which has SET CONSTRAINTS.
    enum run_outcome (*check_deferred)(struct database *database);

    // Abandons the queue and the transaction, if any. On success run->failure is unchanged.
    enum run_outcome (*rollback)(struct database *database);

    void (*disconnect)(struct database *database);
};

// Opens or creates the file of run->options->url. Keeps `run`.
enum run_outcome sqlite_open(struct connect_run *run, struct database **database_out) MUST_CHECK;
