// The descriptions of columns are stored in weir_definitions, so their wording must stay the same.
#include "client-cli/connect/projection/projection_catalog.h"

#include <strings.h>

// $1 is a table, unless noted. A query that is NULL has no rows.
struct catalog {
    const char *table;
    const char *full_name;
    const char *referrer;  // $2 has all tables
    const char *obstacles; // likewise
    const char *columns;
    const char *locks;    // $1 has all tables
    const char *drops;    // likewise
    const char *hidden;   // likewise
    const char *restarts; // $2 has all tables, $3 `setup`, and $4 the record
    const char *reset;
    const char *slow_keys;
};

#define BARE_NAME "trim($1, '\"`[]')"
#define IS_LISTED(name, parameter)                                                                 \
    "instr(char(10) || lower(replace(replace(replace(replace(" parameter ", '\"', ''), '`', ''), " \
    "'[', ''), ']', '')), char(10) || lower(" name ") || char(10))"

static const struct catalog sqlite_catalog = {
    .table = "SELECT type FROM sqlite_master WHERE type IN ('table', 'view') "
             "AND name = " BARE_NAME " COLLATE NOCASE",
    .full_name = "SELECT lower(" BARE_NAME ")",
    .referrer = "SELECT m.name FROM sqlite_master m, pragma_foreign_key_list(m.name) k "
                "WHERE m.type = 'table' AND lower(k.[table]) = lower(" BARE_NAME ") "
                "AND NOT " IS_LISTED("m.name", "$2"),
    // SQLite knows no dependencies, so each mention of the name counts.
    .obstacles = "SELECT printf('the %s %s names it, and is not in ''tables''', type, name) "
                 "FROM sqlite_master WHERE (type IN ('view', 'trigger') "
                 "OR sql LIKE 'CREATE VIRTUAL%') AND lower(sql) || ' ' "
                 "GLOB '*[^a-z0-9_]' || lower(" BARE_NAME ") || '[^a-z0-9_]*' "
                 "AND NOT " IS_LISTED("tbl_name", "$2"),
    .columns = "SELECT trim('the column ' || m.name || '.' || c.name || ' ' || lower(c.type)) "
               "FROM (SELECT name FROM sqlite_master WHERE type = 'table' "
               "AND name = " BARE_NAME " COLLATE NOCASE) m, pragma_table_xinfo(m.name) c "
               "ORDER BY c.cid",
    .drops = "SELECT printf('DROP %s \"%w\";', type, name) FROM sqlite_master "
             "WHERE type IN ('table', 'view') AND " IS_LISTED("name", "$1") " ORDER BY rowid DESC",
    .restarts = "SELECT 'DELETE FROM sqlite_sequence WHERE name = ' || quote(name) "
                "FROM sqlite_master WHERE name = " BARE_NAME " COLLATE NOCASE "
                "AND EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'sqlite_sequence')",
    .reset = "SELECT CASE WHEN text GLOB '*[(,]content=[,)]*' THEN 'delete-all' ELSE 'rebuild' END "
             "FROM (SELECT replace(replace(replace(replace(replace(replace(lower(sql), ' ', ''), "
             "char(9), ''), char(10), ''), char(13), ''), '''', ''), '\"', '') AS text "
             "FROM sqlite_master WHERE name = " BARE_NAME " COLLATE NOCASE) "
             "WHERE text GLOB 'createvirtual*usingfts[45](*' AND text GLOB '*[(,]content=*'",
};

// Selects $1 and its sequences from pg_class.
#define WITH_SEQUENCES                                                                             \
    "(oid = to_regclass($1) OR relkind = 'S' AND oid IN (SELECT objid FROM pg_depend "             \
    "WHERE refobjid = to_regclass($1) AND classid = 'pg_class'::regclass "                         \
    "AND refclassid = classid))"

#define PATTERN_OF(name) "regexp_replace(" name ", '\\W', '.', 'g')"
#define TABLE_PATTERN PATTERN_OF("t.relname")
#define COLUMN_PATTERN PATTERN_OF("attname")

// Whether the sequence s belongs to a serial or identity column that `setup` declares. If `setup`
// renames or copies columns, the record tells which are its own.
#define IS_OF_SETUP                                                                                \
    "EXISTS (SELECT FROM pg_depend JOIN pg_class t ON t.oid = refobjid JOIN pg_attribute "         \
    "ON attrelid = t.oid AND attnum = refobjsubid, regexp_replace($3, "                            \
    "'\\x27[^\\x27]*\\x27|\\$\\$([^$]|\\$[^$])*\\$\\$|"                                            \
    "--[^\\n]*|/\\*([^*]|\\*+[^*/])*\\*+/|\"', ' ', 'g') code "                                    \
    "WHERE objid = s.oid AND classid = 'pg_class'::regclass AND refclassid = classid "             \
    "AND (code ~* format('\\mtable\\s+(if\\s+(not\\s+)?exists\\s+)?(only\\s+)?"                    \
    "([^.;(]+\\.\\s*)?%s(?=[\\s(])[^;]*[\\s(,]%s\\s+((small|big)?serial[248]?\\M|"                 \
    "[^,;]*\\mas\\s+identity\\M)', " TABLE_PATTERN ", " COLUMN_PATTERN ") "                        \
    "AND (deptype = 'i' OR octet_length(s.relname) > 60 "                                          \
    "OR starts_with(s.relname, format('%s_%s_seq', t.relname, attname))) "                         \
    "OR code ~* '\\m(rename|including)\\M' AND s.relname ~ '_seq\\d*$' "                           \
    "AND attnotnull AND strpos($4, format('made the column %s.%I ', t.relname, attname)) > 0))"

// Pairs each view, ev_class, with the tables and views that it reads, refobjid.
#define VIEWS_AND_SOURCES                                                                          \
    "pg_rewrite r, pg_depend WHERE objid = r.oid AND classid = 'pg_rewrite'::regclass "            \
    "AND refclassid = 'pg_class'::regclass AND rulename = '_RETURN' AND refobjid <> ev_class"

#define LISTED_IDS CATALOG_IDS_OF("$1")

// One statement takes all tables, because of the foreign keys among them.
#define ALL_TABLES                                                                                 \
    "string_agg(oid::regclass::text, ', ') FROM pg_class "                                         \
    "WHERE relkind IN ('r', 'p') AND oid IN " LISTED_IDS " HAVING count(*) > 0"

static const struct catalog postgres_catalog = {
    .table = "SELECT CASE relkind WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' "
             "ELSE 'TABLE' END FROM pg_class WHERE oid = to_regclass($1)",
    .full_name = "SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class "
                 "WHERE oid = to_regclass($1)",
    .referrer = "SELECT conrelid::regclass FROM pg_constraint WHERE confrelid = to_regclass($1) "
                "AND conparentid = 0 AND conrelid NOT IN " CATALOG_IDS_OF("$2"),
    .obstacles = CATALOG_WITH_PUBLISHED
    "SELECT format('it is in the publication %I, whose subscribers would keep the old rows', "
    "pubname) FROM published "
    "UNION ALL SELECT 'it has row security, and a new table might show more rows' "
    "FROM pg_class c WHERE oid = to_regclass($1) "
    "AND (relrowsecurity OR EXISTS (SELECT FROM pg_policy WHERE polrelid = c.oid)) "
    "UNION ALL SELECT format('the %s %s depends on it, and is not in ''tables''', kind, "
    "id::regclass) FROM (SELECT 'table', inhrelid FROM pg_inherits "
    "WHERE inhparent = to_regclass($1) UNION SELECT 'table', inhparent FROM pg_inherits "
    "WHERE inhrelid = to_regclass($1) UNION SELECT 'view', ev_class FROM " VIEWS_AND_SOURCES
    " AND refobjid = to_regclass($1)) found(kind, id) WHERE id NOT IN " CATALOG_IDS_OF("$2"),
    .columns = "SELECT format('the column %s.%I %s', relname, attname, "
               "format_type(atttypid, atttypmod)) FROM pg_attribute JOIN pg_class c "
               "ON c.oid = attrelid WHERE attrelid = to_regclass($1) AND relkind IN ('r', 'p') "
               "AND attnum > 0 AND NOT attisdropped ORDER BY attnum",
    .locks = "SELECT 'LOCK TABLE ' || " ALL_TABLES,
    .drops = "WITH RECURSIVE v(id, depth) AS (SELECT id, 0 FROM " LISTED_IDS " own "
             "UNION SELECT ev_class, depth + 1 FROM v, " VIEWS_AND_SOURCES
             " AND refobjid = id AND depth < 100 AND ev_class IN " LISTED_IDS ") "
             "SELECT sql FROM (SELECT max(depth), format('DROP %s VIEW %s', CASE relkind WHEN 'm' "
             "THEN 'MATERIALIZED' END, id::regclass) FROM v JOIN pg_class ON oid = id "
             "WHERE relkind IN ('v', 'm') GROUP BY id, relkind UNION ALL "
             "SELECT -1, 'DROP TABLE ' || " ALL_TABLES ") drops(depth, sql) ORDER BY depth DESC",
    // If only the policy for DELETE is narrow, the remaining rows are visible, and cause a refusal.
    .hidden = "SELECT format('cannot remove the rows of %s that row security hides from the role "
              "%I, and would add them again: give that role a policy with USING (true)', "
              "id::regclass, current_user) FROM " LISTED_IDS " own WHERE row_security_active(id) "
              "AND (SELECT bool_or(polpermissive AND is_open) "
              "AND bool_and(polpermissive OR is_open) "
              "FROM pg_policy, texteq(pg_get_expr(polqual, polrelid), 'true') is_open "
              "WHERE polrelid = id AND polcmd IN ('*', 'r') AND EXISTS (SELECT FROM "
              "unnest(polroles) r WHERE r = 0 OR pg_has_role(r, 'USAGE'))) IS NOT TRUE",
    .restarts = "SELECT format('ALTER SEQUENCE %s RESTART', oid::regclass) FROM pg_class s "
                "WHERE relkind = 'S' AND " WITH_SEQUENCES " "
                "AND (oid = to_regclass($1) OR " IS_OF_SETUP ") "
                "AND NOT EXISTS (SELECT FROM pg_depend "
                "JOIN pg_attrdef d ON d.oid = objid AND classid = 'pg_attrdef'::regclass "
                "WHERE refobjid = s.oid AND NOT EXISTS (SELECT FROM "
                "unnest(string_to_array($2, chr(10))) own "
                "WHERE to_regclass(nullif(own, '')) IN (adrelid, pg_partition_root(adrelid))))",
    .slow_keys = "SELECT format('%I of %s', conname, conrelid::regclass) FROM pg_constraint "
                 "WHERE confrelid = to_regclass($1) AND pg_relation_size(conrelid) > 1 << 20 "
                 "AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = conrelid "
                 "AND indkey[0] = ANY (conkey))",
};

static const struct catalog *catalog_of(const struct projection *projection)
{
    return projection_is_sqlite(projection) ? &sqlite_catalog : &postgres_catalog;
}

static enum run_outcome list_for(struct projection *projection, const char *sql, const char *table,
                                 struct buffer *lines)
{
    return sql ? projection_query_lines(projection, sql, TEXTS(table), lines) : RUN_OK;
}

enum run_outcome catalog_find_table(struct projection *projection, const char *table,
                                    char kind_out[WORD_SIZE])
{
    kind_out[0] = '\0';
    return projection_query_word(projection, catalog_of(projection)->table, TEXTS(table), kind_out);
}

bool catalog_has_own_rows(const char *kind)
{
    return strcasecmp(kind, "table") == 0;
}

enum run_outcome catalog_find_reset(struct projection *projection, const char *table,
                                    char command_out[WORD_SIZE])
{
    const char *sql = catalog_of(projection)->reset;
    command_out[0] = '\0';
    return sql ? projection_query_word(projection, sql, TEXTS(table), command_out) : RUN_OK;
}

enum run_outcome catalog_list_tables(struct projection *projection, struct buffer *lines)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        outcome = lines_add(projection->run, lines, "%s", projection->file.tables[i]);
    }
    return outcome;
}

static enum run_outcome list_outside(struct projection *projection, const char *sql,
                                     const char *table, struct buffer *lines)
{
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    return outcome == RUN_OK
               ? projection_query_lines(projection, sql, TEXTS(table, lines_text(&tables)), lines)
               : outcome;
}

// ON DELETE would carry the deletion into the other table, also from SQLite's DROP.
enum run_outcome catalog_check_referrers(struct projection *projection, const char *table)
{
    LINES names = {0};
    enum run_outcome outcome =
        list_outside(projection, catalog_of(projection)->referrer, table, &names);
    if (outcome == RUN_OK && names.length > 0) {
        return run_fail(projection->run, RUN_STOP,
                        "cannot rebuild %s, because %.*s has a foreign key to it: remove that key",
                        table, (int)strcspn(lines_text(&names), "\n"), lines_text(&names));
    }
    return outcome;
}

enum run_outcome catalog_list_obstacles(struct projection *projection, const char *table,
                                        struct buffer *lines)
{
    return list_outside(projection, catalog_of(projection)->obstacles, table, lines);
}

enum run_outcome catalog_list_full_name(struct projection *projection, const char *table,
                                        struct buffer *lines)
{
    return list_for(projection, catalog_of(projection)->full_name, table, lines);
}

enum run_outcome catalog_list_columns_of(struct projection *projection, const char *table,
                                         struct buffer *lines)
{
    return list_for(projection, catalog_of(projection)->columns, table, lines);
}

enum run_outcome catalog_list_columns(struct projection *projection, struct buffer *lines)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        outcome = catalog_list_columns_of(projection, projection->file.tables[i], lines);
    }
    return outcome;
}

static enum run_outcome list_together(struct projection *projection, const char *sql,
                                      struct buffer *lines)
{
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    return outcome == RUN_OK ? list_for(projection, sql, lines_text(&tables), lines) : outcome;
}

enum run_outcome catalog_list_locks(struct projection *projection, struct buffer *lines)
{
    return list_together(projection, catalog_of(projection)->locks, lines);
}

enum run_outcome catalog_list_drops(struct projection *projection, struct buffer *lines)
{
    return list_together(projection, catalog_of(projection)->drops, lines);
}

enum run_outcome catalog_list_hidden(struct projection *projection, struct buffer *lines)
{
    return list_together(projection, catalog_of(projection)->hidden, lines);
}

enum run_outcome catalog_list_restarts(struct projection *projection, const char *table,
                                       struct buffer *lines)
{
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    LINES setup = {0};
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        // lines_add would remove the newline that ends a comment.
        const char *sql = projection->file.setup.list[i].statement.sql;
        outcome = run_check_node(projection->run, buffer_append(&setup, bytes_of_text(sql)));
        if (outcome == RUN_OK && (outcome = lines_add(projection->run, &setup, " ")) == RUN_OK) {
            outcome = lines_add(projection->run, &setup, ";");
        }
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    const char *code = projection->ready_setup ? projection->ready_setup : lines_text(&setup);
    return projection_query_lines(
        projection, catalog_of(projection)->restarts,
        TEXTS(table, lines_text(&tables), code, lines_text(&projection->record)), lines);
}

enum run_outcome catalog_list_slow_keys(struct projection *projection, const char *table,
                                        struct buffer *lines)
{
    return list_for(projection, catalog_of(projection)->slow_keys, table, lines);
}
