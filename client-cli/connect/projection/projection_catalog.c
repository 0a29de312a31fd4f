// Each query takes a table as $1. The descriptions are stored in weir_definitions, so their wording
// must stay the same.
#include "client-cli/connect/projection/projection_catalog.h"

#include <strings.h>

#include "client-cli/connect/projection/projection_setup.h"

// A query that is NULL has no rows.
struct catalog {
    const char *table;
    const char *referrer; // $2 is the projection's name in SQLite, and its tables in PostgreSQL
    const char *columns;
    const char *defaults;
    const char *objects;
    const char *type_parts; // $1 is a type
    const char *reader;     // $2 is a view
    const char *views;
    const char *restarts; // $2 has all tables, $3 `setup`, and $4 the record
    const char *reset;
    const char *grants;
    const char *rights;
    const char *revokes; // $2 has the earlier rights
    const char *slow_keys;
};

#define BARE_NAME "trim($1, '\"`[]')"

static const struct catalog sqlite_catalog = {
    .table = "SELECT type FROM sqlite_master WHERE type IN ('table', 'view') "
             "AND name = " BARE_NAME " COLLATE NOCASE",
    .referrer = "SELECT m.name FROM sqlite_master m, pragma_foreign_key_list(m.name) k "
                "WHERE m.type = 'table' AND lower(k.[table]) = lower(" BARE_NAME ") "
                "AND lower(m.name) NOT IN "
                "(SELECT trim(table_name, '`[]') FROM weir_tables WHERE name = $2)",
    .columns = "SELECT trim('the column ' || m.name || '.' || c.name || ' ' || lower(c.type)) "
               "FROM (SELECT name FROM sqlite_master WHERE type = 'table' "
               "AND name = " BARE_NAME " COLLATE NOCASE) m, pragma_table_xinfo(m.name) c "
               "ORDER BY c.cid",
    .defaults = "SELECT 'the default ' || c.dflt_value || ' of ' || m.name || '.' || c.name "
                "FROM (SELECT name FROM sqlite_master WHERE type = 'table' "
                "AND name = " BARE_NAME " COLLATE NOCASE) m, pragma_table_xinfo(m.name) c "
                "WHERE c.dflt_value IS NOT NULL",
    .reader = "SELECT 1 FROM sqlite_master WHERE type = 'view' "
              "AND name = trim($2, '\"`[]') COLLATE NOCASE AND lower(sql) || ' ' "
              "GLOB '*[^a-z0-9_]' || lower(" BARE_NAME ") || '[^a-z0-9_]*'",
    .objects = "SELECT 'the ' || type || ' ' || name FROM sqlite_master "
               "WHERE type IN ('index', 'trigger') AND sql IS NOT NULL "
               "AND tbl_name = " BARE_NAME " COLLATE NOCASE",
    .restarts = "SELECT 'DELETE FROM sqlite_sequence WHERE name = ' || quote(name) "
                "FROM sqlite_master WHERE name = " BARE_NAME " COLLATE NOCASE "
                "AND EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'sqlite_sequence')",
    .reset = "SELECT CASE WHEN text GLOB '*[(,]content=[,)]*' THEN 'delete-all' ELSE 'rebuild' END "
             "FROM (SELECT replace(replace(replace(replace(replace(replace(lower(sql), ' ', ''), "
             "char(9), ''), char(10), ''), char(13), ''), '''', ''), '\"', '') AS text "
             "FROM sqlite_master WHERE name = " BARE_NAME " COLLATE NOCASE) "
             "WHERE text GLOB 'createvirtual*usingfts[45](*' AND text GLOB '*[(,]content=*'",
};

#define GRANTEE "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END"

// Selects $1 and its sequences from pg_class.
#define WITH_SEQUENCES                                                                             \
    "(oid = to_regclass($1) OR relkind = 'S' AND oid IN (SELECT objid FROM pg_depend "             \
    "WHERE refobjid = to_regclass($1) AND classid = 'pg_class'::regclass "                         \
    "AND refclassid = classid))"

#define LIST_GRANTS                                                                                \
    "SELECT format('the grant of %s on %s to %s', privilege_type, relname, " GRANTEE ") "          \
    "FROM pg_class, aclexplode(relacl) WHERE grantee <> relowner AND " WITH_SEQUENCES

#define RIGHT "format('%s ON %s FROM %s', privilege_type, oid::regclass, " GRANTEE ")"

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

static const struct catalog postgres_catalog = {
    .table = "SELECT CASE relkind WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' "
             "ELSE 'TABLE' END FROM pg_class WHERE oid = to_regclass($1)",
    .referrer = "SELECT conrelid::regclass FROM pg_constraint WHERE confrelid = to_regclass($1) "
                "AND conparentid = 0 AND NOT EXISTS (SELECT FROM "
                "unnest(string_to_array($2, chr(10))) own "
                "WHERE to_regclass(nullif(own, '')) = conrelid)",
    .columns = "SELECT format('the column %s.%I %s', relname, attname, "
               "format_type(atttypid, atttypmod)) FROM pg_attribute JOIN pg_class c "
               "ON c.oid = attrelid WHERE attrelid = to_regclass($1) AND relkind IN ('r', 'p') "
               "AND attnum > 0 AND NOT attisdropped ORDER BY attnum",
    .defaults = "SELECT format('the default %s of %s.%I', value, relname, attname) "
                "FROM pg_attrdef JOIN pg_class c ON c.oid = adrelid JOIN pg_attribute "
                "ON attrelid = adrelid AND attnum = adnum, pg_get_expr(adbin, adrelid) value "
                "WHERE adrelid = to_regclass($1) AND value NOT LIKE 'nextval(%'",
    .reader = "SELECT 1 FROM pg_rewrite r JOIN pg_depend ON objid = r.oid "
              "AND classid = 'pg_rewrite'::regclass AND refclassid = 'pg_class'::regclass "
              "WHERE ev_class = to_regclass($2) AND rulename = '_RETURN' "
              "AND refobjid = to_regclass($1) AND refobjid <> ev_class",
    .objects =
        "WITH t AS (SELECT oid AS id, relname AS name, relacl, relowner, relrowsecurity, "
        "relforcerowsecurity, relreplident, relkind, reloptions "
        "FROM pg_class WHERE oid = to_regclass($1)) " LIST_GRANTS " "
        "UNION SELECT format('the grant of %s on %s.%I to %s', privilege_type, name, "
        "attname, " GRANTEE ") FROM t JOIN pg_attribute ON attrelid = id AND NOT attisdropped, "
        "aclexplode(attacl) "
        "UNION SELECT format('the ownership of %s by %s', name, relowner::regrole) FROM t "
        "WHERE pg_get_userbyid(relowner) <> current_user "
        "UNION SELECT format('the index %I', c.relname) FROM t JOIN pg_index ON indrelid = id "
        "JOIN pg_class c ON c.oid = indexrelid "
        "UNION SELECT format('the constraint %I of %s', conname, name) FROM t "
        "JOIN pg_constraint ON conrelid = id AND contype IN ('c', 'f') "
        "UNION SELECT format('the trigger %I of %s', tgname, name) FROM t "
        "JOIN pg_trigger ON tgrelid = id AND NOT tgisinternal "
        "UNION SELECT format('the rule %I of %s', rulename, name) FROM t "
        "JOIN pg_rewrite ON ev_class = id AND rulename <> '_RETURN' "
        "UNION SELECT format('the row security of %s', name) FROM t WHERE relrowsecurity "
        "UNION SELECT format('the forced row security of %s', name) FROM t "
        "WHERE relforcerowsecurity "
        "UNION SELECT format('the replica identity of %s', name) FROM t "
        "WHERE relkind = 'r' AND relreplident IN ('f', 'i') "
        "UNION SELECT format('the comment on %s', concat_ws('.', name, attname)) FROM t "
        "JOIN pg_description ON objoid = id AND classoid = 'pg_class'::regclass "
        "LEFT JOIN pg_attribute ON attrelid = id AND attnum = objsubid "
        "UNION SELECT format('the setting DEFAULT %s of %s.%I', value, name, attname) FROM t "
        "JOIN pg_attrdef ON adrelid = id JOIN pg_attribute ON attrelid = id AND attnum = adnum, "
        "pg_get_expr(adbin, adrelid) value "
        "UNION SELECT format('the setting NOT NULL of %s.%I', name, attname) FROM t "
        "JOIN pg_attribute ON attrelid = id AND attnum > 0 AND attnotnull AND NOT attisdropped "
        "UNION SELECT format('the setting %s of %s', unnest(reloptions), name) FROM t "
        "UNION SELECT format('the sequence %I', s.relname) FROM t JOIN pg_depend "
        "ON refobjid = id AND classid = 'pg_class'::regclass AND refclassid = classid "
        "JOIN pg_class s ON s.oid = objid AND s.relkind = 'S' WHERE deptype = 'a' AND NOT EXISTS "
        "(SELECT FROM pg_depend WHERE refobjid = s.oid AND classid = 'pg_attrdef'::regclass) "
        "UNION SELECT format('the statistics %I', stxname) FROM t "
        "JOIN pg_statistic_ext ON stxrelid = id "
        "UNION SELECT format('the policy %I of %s', polname, name) FROM t "
        "JOIN pg_policy ON polrelid = id "
        "UNION SELECT format('the partition %s', inhrelid::regclass) FROM t "
        "JOIN pg_inherits ON inhparent = id "
        "UNION SELECT format('the place of %s in the publication %I', name, pubname) FROM t "
        "JOIN pg_publication_rel ON prrelid = id JOIN pg_publication p ON p.oid = prpubid "
        "ORDER BY 1",
    .type_parts =
        "SELECT format('the setting VALUE %L of the type %s', enumlabel, enumtypid::regtype) "
        "FROM pg_enum WHERE enumtypid = to_regtype($1) "
        "UNION ALL SELECT format('the setting CONSTRAINT %I of the type %s', conname, "
        "contypid::regtype) "
        "FROM pg_constraint WHERE contypid = to_regtype($1)",
    .views = "WITH RECURSIVE v(id, depth) AS (SELECT to_regclass($1)::oid, 0 "
             "UNION SELECT ev_class, depth + 1 FROM v JOIN pg_depend ON refobjid = id "
             "AND refclassid = 'pg_class'::regclass AND classid = 'pg_rewrite'::regclass "
             "JOIN pg_rewrite r ON r.oid = objid AND ev_class <> id AND rulename = '_RETURN' "
             "WHERE depth < 100) "
             "SELECT CASE relkind WHEN 'm' THEN 'materialized view ' ELSE 'view ' END "
             "|| id::regclass FROM v JOIN pg_class ON oid = id WHERE depth > 0 "
             "GROUP BY id, relkind ORDER BY max(depth) DESC",
    .restarts = "SELECT format('ALTER SEQUENCE %s RESTART', oid::regclass) FROM pg_class s "
                "WHERE relkind = 'S' AND " WITH_SEQUENCES " "
                "AND (oid = to_regclass($1) OR " IS_OF_SETUP ") "
                "AND NOT EXISTS (SELECT FROM pg_depend "
                "JOIN pg_attrdef d ON d.oid = objid AND classid = 'pg_attrdef'::regclass "
                "WHERE refobjid = s.oid AND NOT EXISTS (SELECT FROM "
                "unnest(string_to_array($2, chr(10))) own "
                "WHERE to_regclass(nullif(own, '')) IN (adrelid, pg_partition_root(adrelid))))",
    .grants = LIST_GRANTS,
    .rights = "SELECT oid::regclass::text FROM pg_class WHERE " WITH_SEQUENCES " "
              "UNION SELECT " RIGHT " FROM pg_class, aclexplode(relacl) WHERE " WITH_SEQUENCES,
    .revokes = "SELECT 'REVOKE ' || " RIGHT " FROM pg_class, aclexplode(relacl), "
               "string_to_array($2, chr(10)) earlier WHERE " WITH_SEQUENCES " "
               "AND grantee <> relowner AND oid::regclass::text = ANY (earlier) "
               "AND " RIGHT " <> ALL (earlier)",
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

static enum run_outcome list_all(struct projection *projection, const char *sql,
                                 struct buffer *lines)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        outcome = list_for(projection, sql, projection->file.tables[i], lines);
    }
    return outcome;
}

// Also asks about the sequences that `setup` creates, and with `type_sql` about its types.
static enum run_outcome list_all_created(struct projection *projection, const char *sql,
                                         const char *type_sql, struct buffer *lines)
{
    enum run_outcome outcome = list_all(projection, sql, lines);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        struct setup_object object;
        if (setup_step_find_object(&projection->file.setup.list[i], &object)) {
            outcome = list_for(projection, object.is_sequence ? sql : type_sql, object.name, lines);
        }
    }
    return outcome;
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

enum run_outcome catalog_find_referrer(struct projection *projection, const char *table,
                                       char name_out[WORD_SIZE])
{
    LINES tables = {0};
    name_out[0] = '\0';
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    if (outcome != RUN_OK) {
        return outcome;
    }
    const char *own =
        projection_is_sqlite(projection) ? projection->options->name : lines_text(&tables);
    return projection_query_word(projection, catalog_of(projection)->referrer, TEXTS(table, own),
                                 name_out);
}

enum run_outcome catalog_list_columns(struct projection *projection, struct buffer *lines)
{
    return list_all(projection, catalog_of(projection)->columns, lines);
}

enum run_outcome catalog_list_defaults(struct projection *projection, struct buffer *lines)
{
    return list_all(projection, catalog_of(projection)->defaults, lines);
}

enum run_outcome catalog_find_source(struct projection *projection, const char *view,
                                     bool *is_found_out)
{
    char found[WORD_SIZE] = "";
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        if (strcasecmp(table, view) != 0) {
            outcome = projection_query_word(projection, catalog_of(projection)->reader,
                                            TEXTS(table, view), found);
        }
    }
    *is_found_out = found[0] != '\0';
    return outcome;
}

enum run_outcome catalog_list_working_views(struct projection *projection, struct buffer *lines)
{
    LINES views = {0};
    enum run_outcome outcome = RUN_OK;
    if (projection_is_sqlite(projection)) {
        outcome = projection_query_lines(
            projection, "SELECT printf('\"%w\"', name) FROM sqlite_master WHERE type = 'view'",
            TEXTS(NULL), &views);
    }
    struct bytes view;
    for (struct bytes rest = buffer_bytes(&views); outcome == RUN_OK && lines_take(&rest, &view);) {
        const char *name = (const char *)view.data;
        outcome =
            projection_execute(projection, "SELECT * FROM %.*s LIMIT 0", (int)view.length, name);
        if (outcome == RUN_OK) {
            outcome = lines_add(projection->run, lines, "a column that the view %.*s needs",
                                (int)view.length, name);
        } else if (outcome == RUN_STOP) {
            outcome = RUN_OK;
        }
    }
    return outcome;
}

enum run_outcome catalog_list_objects(struct projection *projection, struct buffer *lines)
{
    LINES views = {0};
    enum run_outcome outcome = list_all_created(projection, catalog_of(projection)->objects,
                                                catalog_of(projection)->type_parts, lines);
    if (outcome == RUN_OK) {
        outcome = list_all(projection, catalog_of(projection)->views, &views);
    }
    struct bytes view;
    for (struct bytes rest = buffer_bytes(&views); outcome == RUN_OK && lines_take(&rest, &view);) {
        if (!lines_have(lines, "the ", view)) {
            outcome = lines_add(projection->run, lines, "the %.*s", (int)view.length,
                                (const char *)view.data);
        }
    }
    return outcome;
}

enum run_outcome catalog_list_grants(struct projection *projection, const char *name,
                                     struct buffer *lines)
{
    return list_for(projection, catalog_of(projection)->grants, name, lines);
}

enum run_outcome catalog_list_rights(struct projection *projection, struct buffer *lines)
{
    return list_all_created(projection, catalog_of(projection)->rights, NULL, lines);
}

enum run_outcome catalog_list_revokes(struct projection *projection, const char *name,
                                      const struct buffer *rights, struct buffer *lines)
{
    return rights->length == 0 ? RUN_OK
                               : projection_query_lines(projection, catalog_of(projection)->revokes,
                                                        TEXTS(name, lines_text(rights)), lines);
}

enum run_outcome catalog_list_views(struct projection *projection, const char *table,
                                    struct buffer *lines)
{
    return list_for(projection, catalog_of(projection)->views, table, lines);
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
