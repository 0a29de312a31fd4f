// DROP is not replicated, and a subscriber finds its table by name. It would get the new rows on
// top of the old ones, so TRUNCATE, which is replicated, comes first.
#include "client-cli/connect/projection/projection_replicas.h"

#include "client-cli/connect/projection/projection_catalog.h"

// $1 has the tables.
#define WITH_PUBLISHED                                                                             \
    "WITH own AS (SELECT oid AS id, relname AS name FROM pg_class WHERE relkind IN ('r', 'p') "    \
    "AND oid IN (SELECT to_regclass(nullif(name, '')) "                                            \
    "FROM unnest(string_to_array($1, chr(10))) name)), "                                           \
    "published AS (SELECT id, name, p.* FROM pg_publication p JOIN pg_publication_tables t "       \
    "USING (pubname) JOIN pg_namespace n ON nspname = schemaname JOIN pg_class c "                 \
    "ON relnamespace = n.oid AND relname = tablename "                                             \
    "JOIN own ON id IN (c.oid, pg_partition_root(c.oid)) WHERE pubinsert "                         \
    "AND EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database())) "

static const char LIST_COLUMNS[] =
    WITH_PUBLISHED "SELECT DISTINCT format('%I.%I %s', name, attname, format_type(atttypid, "
                   "atttypmod)) FROM published JOIN pg_attribute ON attrelid = id AND attnum > 0 "
                   "AND NOT attisdropped AND attgenerated = ''";

#define LIST_PLACES                                                                                \
    WITH_PUBLISHED "SELECT DISTINCT format('%I at the subscribers of the publication %I', "        \
                   "name, pubname) FROM published"

static const char LIST_UNSENT[] = WITH_PUBLISHED
    "SELECT DISTINCT format('leaves the old rows of %I at the subscribers of the publication %I, "
    "which does not publish %s', name, pubname, $2::text) FROM published "
    "WHERE NOT CASE $2 WHEN 'DELETE' THEN pubdelete ELSE pubtruncate END";

// One statement takes all tables, because of the foreign keys among them.
static const char LIST_TRUNCATE[] =
    WITH_PUBLISHED "SELECT string_agg(id::regclass::text, ', ') FROM own "
                   "HAVING EXISTS (SELECT FROM published)";

static enum run_outcome list_published(struct projection *projection, const char *sql,
                                       const char *removal, struct buffer *lines)
{
    if (projection_is_sqlite(projection)) {
        return RUN_OK;
    }
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    if (outcome != RUN_OK) {
        return outcome;
    }
    return projection_query_lines(projection, sql, TEXTS(lines_text(&tables), removal), lines);
}

void replicas_deinit(struct replicas *replicas)
{
    buffer_deinit(&replicas->columns);
    buffer_deinit(&replicas->places);
    buffer_deinit(&replicas->emptied);
}

enum run_outcome replicas_describe(struct projection *projection, struct replicas *replicas)
{
    enum run_outcome outcome = list_published(projection, LIST_COLUMNS, NULL, &replicas->columns);
    if (outcome != RUN_OK ||
        (outcome = list_published(projection, LIST_PLACES, NULL, &replicas->places)) != RUN_OK) {
        return outcome;
    }
    return list_published(projection, LIST_PLACES " WHERE pubtruncate", NULL, &replicas->emptied);
}

enum run_outcome replicas_check_removal(struct projection *projection, const char *removal,
                                        struct buffer *harms)
{
    return list_published(projection, LIST_UNSENT, removal, harms);
}

// Appends a harm for each line that `others` lacks.
static enum run_outcome add_harms(struct connect_run *run, const struct buffer *lines,
                                  const struct buffer *others, const char *before,
                                  const char *after, struct buffer *harms)
{
    enum run_outcome outcome = RUN_OK;
    struct bytes line;
    for (struct bytes rest = buffer_bytes(lines); outcome == RUN_OK && lines_take(&rest, &line);) {
        if (!lines_have(others, "", line)) {
            outcome = lines_add(run, harms, "%s %.*s, %s", before, (int)line.length,
                                (const char *)line.data, after);
        }
    }
    return outcome;
}

enum run_outcome replicas_check_changes(struct projection *projection, const struct replicas *old,
                                        struct buffer *harms)
{
    struct connect_run *run = projection->run;
    __attribute__((cleanup(replicas_deinit))) struct replicas now = {0};
    enum run_outcome outcome = replicas_describe(projection, &now);
    if (outcome == RUN_OK) {
        outcome = add_harms(run, &old->emptied, &now.places, "empties",
                            "and sends them no new rows", harms);
    }
    if (outcome == RUN_OK) {
        outcome = add_harms(run, &now.places, &old->places, "begins to fill",
                            "where it must be empty and have all columns of 'setup'", harms);
    }
    if (outcome == RUN_OK && old->columns.length > 0) {
        outcome = add_harms(run, &now.columns, &old->columns,
                            "stops the replication to a subscriber that lacks the column",
                            "so add it there first", harms);
    }
    return outcome;
}

enum run_outcome replicas_truncate(struct projection *projection)
{
    LINES tables = {0};
    enum run_outcome outcome = list_published(projection, LIST_TRUNCATE, NULL, &tables);
    if (outcome == RUN_OK) {
        outcome = projection_execute_lines(projection, "TRUNCATE ", &tables);
    }
    if (outcome != RUN_MISFIT) {
        return outcome;
    }
    return run_fail(projection->run, RUN_STOP,
                    "%s. The tables are published, and their subscribers would keep the old rows: "
                    "allow TRUNCATE for the rebuild",
                    projection->run->failure);
}
