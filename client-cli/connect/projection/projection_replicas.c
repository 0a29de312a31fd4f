// A subscriber must lose the old rows, or it gets the new ones on top. DELETE usually does that,
// and blocks no reader. TRUNCATE would also remove the subscriber's rows from other publishers, and
// stops a subscriber that has a foreign key to the table. But a publication may leave DELETE out,
// and DELETE needs a key: with REPLICA IDENTITY FULL alone, the subscriber scans for each row, and
// stops at a type such as json. Such a table is truncated, just before its new rows arrive.
//
// Every publication counts as read, since a subscriber's slot may be on a standby.
#include "client-cli/connect/projection/projection_replicas.h"

#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_locks.h"

// Tables that foreign keys join can only be emptied together.
static const char LIST_TRUNCATED[] = CATALOG_WITH_PUBLISHED
    ", due(id) AS (SELECT id FROM published WHERE pubtruncate AND (pubinsert AND NOT pubdelete "
    "OR pg_get_replica_identity_index(id) IS NULL AND NOT (relreplident = 'f' AND EXISTS "
    "(SELECT FROM pg_index WHERE indrelid = id AND indisprimary AND indimmediate))) "
    "AND has_table_privilege(id, 'TRUNCATE') "
    "UNION SELECT CASE id WHEN conrelid THEN confrelid ELSE conrelid END FROM due "
    "JOIN pg_constraint ON contype = 'f' AND id IN (conrelid, confrelid)) "
    "SELECT format('%s.%I', relnamespace::regnamespace, relname) "
    "FROM due JOIN pg_class ON oid = id ORDER BY 1";

#define TRUNCATED_IDS CATALOG_IDS_OF("$2")

static const char LIST_UNSENT[] = CATALOG_WITH_PUBLISHED
    "SELECT DISTINCT format('leaves the old rows of %I at the subscribers of the publication %I, "
    "which does not publish %s', name, pubname, removal) FROM published, "
    "concat(CASE WHEN id IN " TRUNCATED_IDS " THEN 'TRUNCATE' ELSE 'DELETE' END) removal "
    "WHERE pubinsert AND NOT CASE removal WHEN 'DELETE' THEN pubdelete ELSE pubtruncate END";

static const char LIST_UNDROPPED[] = CATALOG_WITH_PUBLISHED
    "SELECT DISTINCT format('creates %I, but cannot remove old rows at the subscribers of the "
    "publication %I, so empty the table there first', name, pubname) FROM published "
    "WHERE pubinsert";

enum run_outcome replicas_plan(struct projection *projection, const struct buffer *candidates)
{
    buffer_clear(&projection->truncated);
    return candidates->length == 0
               ? RUN_OK
               : projection_query_lines(projection, LIST_TRUNCATED, TEXTS(lines_text(candidates)),
                                        &projection->truncated);
}

enum run_outcome replicas_find_truncated(struct projection *projection, const char *table,
                                         bool *is_found_out)
{
    char found[WORD_SIZE] = "";
    enum run_outcome outcome = RUN_OK;
    if (projection->truncated.length > 0) {
        outcome =
            projection_query_word(projection, "SELECT 1 WHERE to_regclass($1) IN " TRUNCATED_IDS,
                                  TEXTS(table, lines_text(&projection->truncated)), found);
    }
    *is_found_out = found[0] != '\0';
    return outcome;
}

enum run_outcome replicas_check_removal(struct projection *projection, struct buffer *harms)
{
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    if (outcome != RUN_OK || projection_is_sqlite(projection)) {
        return outcome;
    }
    if (!projection->are_tables_kept) {
        return projection_query_lines(projection, LIST_UNDROPPED, TEXTS(lines_text(&tables)),
                                      harms);
    }
    return projection_query_lines(projection, LIST_UNSENT,
                                  TEXTS(lines_text(&tables), lines_text(&projection->truncated)),
                                  harms);
}

static enum run_outcome truncate_all(struct projection *projection)
{
    LINES names = {0};
    enum run_outcome outcome = RUN_OK;
    struct bytes name;
    for (struct bytes rest = buffer_bytes(&projection->truncated);
         outcome == RUN_OK && lines_take(&rest, &name);) {
        outcome = lines_add(projection->run, &names, "%s%.*s", names.length > 0 ? ", " : "",
                            (int)name.length, (const char *)name.data);
    }
    return outcome == RUN_OK ? projection_execute(projection, "TRUNCATE %s", lines_text(&names))
                             : outcome;
}

enum run_outcome replicas_truncate(struct projection *projection)
{
    return projection->truncated.length == 0
               ? RUN_OK
               : locks_run_step(projection, &projection->truncated, truncate_all);
}
