// All later readers of a table queue behind a request for its exclusive lock. So a request waits
// only briefly, and is not repeated until the transactions that were in its way have ended. The
// wait then doubles, since overlapping queries would otherwise never leave a gap.
#include "client-cli/connect/projection/projection_locks.h"

enum { WAIT_MS_MIN = 100, WAIT_MS_MAX = 6400, POLL_MS = 100, PAUSE_MS = 1000 };

// $1 has the tables. DROP also locks the tables that their foreign keys refer to.
#define HOLDERS                                                                                    \
    "FROM pg_locks WHERE granted AND pid IS DISTINCT FROM pg_backend_pid() "                       \
    "AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) "             \
    "AND relation IN (WITH own AS (SELECT to_regclass(nullif(name, ''))::oid AS id "               \
    "FROM unnest(string_to_array($1, chr(10))) name) TABLE own "                                   \
    "UNION SELECT confrelid FROM own JOIN pg_constraint ON conrelid = id)"

static const char LIST_HOLDERS[] = "SELECT DISTINCT virtualtransaction " HOLDERS;
static const char FIND_HOLDER[] =
    "SELECT coalesce('process ' || pid, 'a prepared "
    "transaction') " HOLDERS " AND virtualtransaction = ANY (string_to_array($2, chr(10)))";

static const char FIND_CYCLE[] = "WITH RECURSIVE waiting(pid) AS (SELECT pid " HOLDERS " "
                                 "UNION SELECT unnest(pg_blocking_pids(pid)) FROM waiting) "
                                 "SELECT 1 FROM waiting WHERE pid = pg_backend_pid()";

// PostgreSQL cannot see this deadlock, because polling requests no lock.
static enum run_outcome check_deadlock(struct projection *projection, const struct buffer *tables)
{
    char found[WORD_SIZE] = "";
    enum run_outcome outcome =
        projection_query_word(projection, FIND_CYCLE, TEXTS(lines_text(tables)), found);
    if (outcome == RUN_OK && found[0]) {
        return run_fail(projection->run, RUN_OUTAGE,
                        "a transaction that uses the tables is waiting for the rebuild, so the "
                        "rebuild gives way");
    }
    return outcome;
}

// Sets *were_found_out unless another lock was in the way, such as that of a materialized view.
static enum run_outcome await_holders(struct projection *projection, const struct buffer *tables,
                                      bool is_first, bool *were_found_out)
{
    struct connect_run *run = projection->run;
    LINES holders = {0};
    enum run_outcome outcome =
        projection_query_lines(projection, LIST_HOLDERS, TEXTS(lines_text(tables)), &holders);
    *were_found_out = holders.length > 0;
    if (outcome == RUN_OK && holders.length == 0) {
        if (is_first) {
            run_say(run, "waiting to lock the tables: %s", run->failure);
        }
        return run_pause(run, PAUSE_MS);
    }
    for (uint32_t polls = 0; outcome == RUN_OK; polls++) {
        char holder[WORD_SIZE] = "";
        outcome = projection_query_word(projection, FIND_HOLDER,
                                        TEXTS(lines_text(tables), lines_text(&holders)), holder);
        if (outcome != RUN_OK || !holder[0]) {
            return outcome;
        }
        if (polls == PAUSE_MS / POLL_MS) {
            run_say(run,
                    "waiting for the transaction of PostgreSQL's %s to end, so that the tables "
                    "can be locked. Other readers go on meanwhile",
                    holder);
        }
        if ((outcome = run_pause(run, POLL_MS)) == RUN_OK && polls % (PAUSE_MS / POLL_MS) == 0) {
            outcome = check_deadlock(projection, tables);
        }
    }
    return outcome;
}

static enum run_outcome set_timeout(struct projection *projection, const char *timeout)
{
    return projection_query_word(projection, "SELECT set_config('lock_timeout', $1, true)",
                                 TEXTS(timeout), NULL);
}

enum run_outcome locks_run_step(struct projection *projection, const struct buffer *tables,
                                locking_step *step)
{
    if (projection_is_sqlite(projection)) {
        return step(projection);
    }
    char usual[WORD_SIZE] = "";
    enum run_outcome outcome =
        projection_query_word(projection, "SHOW lock_timeout", TEXTS(NULL), usual);
    uint32_t wait_ms = WAIT_MS_MIN;
    for (bool is_first = true; outcome == RUN_OK; is_first = false) {
        outcome = projection_execute(projection,
                                     "SAVEPOINT weir_locks; SET LOCAL lock_timeout = %u", wait_ms);
        if (outcome != RUN_OK) {
            return outcome;
        }
        projection->database->was_blocked = false;
        outcome = step(projection);
        if (outcome != RUN_OUTAGE || !projection->database->was_blocked) {
            break;
        }
        // After a signal or without a connection, this fails too.
        outcome = projection_execute(projection, "ROLLBACK TO weir_locks; RELEASE weir_locks");
        bool were_found = false;
        if (outcome == RUN_OK) {
            outcome = await_holders(projection, tables, is_first, &were_found);
        }
        if (were_found && wait_ms < WAIT_MS_MAX) {
            wait_ms *= 2;
        }
    }
    if (outcome == RUN_OK) {
        outcome = projection_execute(projection, "RELEASE weir_locks");
    }
    return outcome == RUN_OK ? set_timeout(projection, usual) : outcome;
}
