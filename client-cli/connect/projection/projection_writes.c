// SQLite names the targets while it compiles a statement. PostgreSQL locks a statement's targets
// when it is prepared, and those of a trigger or function when that runs.
//
// A trigger also sees the deletes of a rebuild, and may keep its table right. So it gets a warning.
#include "client-cli/connect/projection/projection_writes.h"

#include "client-cli/connect/projection/projection_catalog.h"

// $1 has the projection's tables. Their partitions belong to them, as do the tables of weir.
static const char LIST_LOCKED[] =
    "WITH RECURSIVE own(id) AS (SELECT to_regclass(nullif(name, ''))::oid "
    "FROM unnest(string_to_array($1, chr(10))) name "
    "UNION SELECT inhrelid FROM own JOIN pg_inherits ON inhparent = id) "
    "SELECT c.oid::regclass::text FROM pg_locks JOIN pg_class c ON c.oid = relation "
    "WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock' AND c.oid >= 16384 "
    "AND relkind IN ('r', 'p', 'f') AND relpersistence <> 't' "
    "AND relname NOT IN ('weir_positions', 'weir_progress', 'weir_tables', 'weir_definitions') "
    "AND NOT EXISTS (SELECT FROM own WHERE id = c.oid) ORDER BY 1";

static const char IS_OUTSIDE[] =
    "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = $1 AND lower(name) NOT IN "
    "(SELECT trim(table_name, '`[]') FROM weir_tables WHERE name = $2)";

struct targets {
    struct connect_run *run;
    bool wants_indirect;
    struct buffer *lines;
};

static enum run_outcome keep_target(void *context, struct database_row row)
{
    const struct targets *targets = context;
    struct bytes name = row.values[0].bytes;
    bool is_wanted = targets->wants_indirect || row.values[1].kind == DATABASE_NULL;
    return is_wanted && !lines_have(targets->lines, "", name)
               ? lines_add(targets->run, targets->lines, "%.*s", (int)name.length,
                           (const char *)name.data)
               : RUN_OK;
}

static enum run_outcome list_compiled(struct projection *projection, bool wants_indirect,
                                      struct buffer *lines)
{
    struct database *database = projection->database;
    LINES all = {0};
    struct targets targets = {projection->run, wants_indirect, &all};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.events.count; i++) {
        const char *sql = projection->file.events.list[i].statement.sql;
        outcome = sql ? database->list_targets(database, sql, keep_target, &targets) : RUN_OK;
    }
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&all); outcome == RUN_OK && lines_take(&rest, &line);) {
        char *name = (char *)all.data + (line.data - all.data);
        name[line.length] = '\0';
        char is_outside[WORD_SIZE] = "";
        outcome = projection_query_word(projection, IS_OUTSIDE,
                                        TEXTS(name, projection->options->name), is_outside);
        if (outcome == RUN_OK && is_outside[0]) {
            outcome = lines_add(projection->run, lines, "%s", name);
        }
    }
    return outcome;
}

static enum run_outcome list_outside(struct projection *projection, bool wants_indirect,
                                     struct buffer *lines)
{
    if (projection_is_sqlite(projection)) {
        return list_compiled(projection, wants_indirect, lines);
    }
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    return outcome == RUN_OK
               ? projection_query_lines(projection, LIST_LOCKED, TEXTS(lines_text(&tables)), lines)
               : outcome;
}

static bool may_refuse(const struct projection *projection)
{
    return projection->run->is_rebuilding && !projection->options->is_sure;
}

enum run_outcome writes_list_earlier(struct projection *projection, struct buffer *earlier)
{
    return may_refuse(projection) && !projection_is_sqlite(projection)
               ? list_outside(projection, true, earlier)
               : RUN_OK;
}

enum run_outcome writes_check_statements(struct projection *projection,
                                         const struct buffer *earlier)
{
    LINES names = {0};
    enum run_outcome outcome =
        may_refuse(projection) ? list_outside(projection, false, &names) : RUN_OK;
    struct bytes name;
    for (struct bytes rest = buffer_bytes(&names); outcome == RUN_OK && lines_take(&rest, &name);) {
        if (!lines_have(earlier, "", name)) {
            return run_fail(projection->run, RUN_STOP,
                            "the statements write the table %.*s, which would get every event a "
                            "second time: add it to 'tables', so that the rebuild empties it. If "
                            "that repetition does no harm, add --yes instead",
                            (int)name.length, (const char *)name.data);
        }
    }
    return outcome;
}

enum run_outcome writes_warn(struct projection *projection)
{
    LINES names = {0};
    enum run_outcome outcome = list_outside(projection, true, &names);
    struct bytes name;
    for (struct bytes rest = buffer_bytes(&names); outcome == RUN_OK && lines_take(&rest, &name);) {
        run_say(projection->run,
                "warning: the statements or their triggers write the table %.*s, which the rebuild "
                "has not emptied. If it now counts events twice, add it to 'tables', and rebuild "
                "again",
                (int)name.length, (const char *)name.data);
    }
    return outcome;
}
