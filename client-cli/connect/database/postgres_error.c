// --on-misfit skip drops events, so an error is a misfit only if an event's content can cause it.
#include "client-cli/connect/database/postgres_error.h"

#include <string.h>

enum run_outcome postgres_classify_error(const char *state, const char *function)
{
    // The first matching prefix of the SQLSTATE decides.
    static const struct {
        const char *prefix;
        enum run_outcome outcome;
    } classes[] = {
        {"08", RUN_OUTAGE},    // connection
        {"21", RUN_MISFIT},    // cardinality
        {"2200H", RUN_STOP},   // an exhausted sequence would refuse every event
        {"22P04", RUN_STOP},   // so would a table with other columns than COPY sends
        {"22", RUN_MISFIT},    // data
        {"23", RUN_MISFIT},    // constraint
        {"25006", RUN_OUTAGE}, // read-only
        {"25P03", RUN_OUTAGE}, // idle in a transaction
        {"25P04", RUN_OUTAGE}, // transaction timeout
        {"40", RUN_OUTAGE},    // deadlock or serialization
        {"44", RUN_MISFIT},    // a view's check
        {"53", RUN_OUTAGE},    // disk or memory
        {"54", RUN_MISFIT},    // too large for an index, or nested too deeply
        {"55006", RUN_OUTAGE}, // object in use
        {"55P03", RUN_OUTAGE}, // lock timeout
        {"57", RUN_OUTAGE},    // shutdown or cancellation
        {"58", RUN_OUTAGE},    // I/O
        {"P0", RUN_MISFIT},    // PL/pgSQL
    };
    // The server calls it a protocol violation if binary data is too short for its parameter's
    // type.
    if (strcmp(state, "08P01") == 0 && strncmp(function, "pq_", 3) == 0 &&
        strstr(function, "msg")) {
        return RUN_MISFIT;
    }
    for (size_t i = 0; i < sizeof classes / sizeof *classes; i++) {
        if (strncmp(state, classes[i].prefix, strlen(classes[i].prefix)) == 0) {
            return classes[i].outcome;
        }
    }
    // RAISE may use any code.
    return strcmp(function, "exec_stmt_raise") == 0 ? RUN_MISFIT : RUN_STOP;
}

bool postgres_is_lock_error(const char *state)
{
    return strcmp(state, "55P03") == 0 || strcmp(state, "40P01") == 0;
}

// libpq has no code for a failed connection, but its verbose message includes the SQLSTATE. An
// unknown failure counts as an outage, which is reported too.
enum run_outcome postgres_classify_refusal(const char *message)
{
    static const char *const lasting[] = {
        ":  22023: ",
        ":  28000: ",
        ":  28P01: ",
        ":  3D000: ",
        ":  42501: ",
        ":  42704: ",
        "no password",
        "certificate ",
        "SSL was required",
        " value: \"",
        "invalid port",
        "invalid integer",
        "of service \"",
        "service file",
        "private key ",
        // PgBouncer has one code for all its refusals.
        "authentication failed",
        "no such database",
        "no such user",
    };
    for (size_t i = 0; i < sizeof lasting / sizeof *lasting; i++) {
        if (strstr(message, lasting[i])) {
            return RUN_STOP;
        }
    }
    return RUN_OUTAGE;
}
