// PostgreSQL cannot remove a row's old versions while the transaction that wrote them is open, and
// each update walks through all of them. A rebuild in one transaction would take quadratic time.
// Only TRUNCATE removes them, and that would lock readers out of a real table.
//
// So the statements fill temporary tables, which hide the real ones by having the same names. From
// time to time their rows are put aside, and return after a TRUNCATE. A statement that names the
// table's schema gets pg_temp instead. A table gets no shadow if the rows could differ: if a
// statement may reach it in yet another way, or if it has triggers, rules or policies.
#include "client-cli/connect/projection/projection_shadow.h"

#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_setup.h"
#include "client-cli/connect/projection/sql_names.h"

enum {
    NAME_SIZE = 272,      // two quoted identifiers
    PAUSE_PER_EFFORT = 4, // a table's compactions take at most a fifth of the time
    // Each dropped key holds five locks until the commit. All sessions share one table of locks,
    // which often has only a few thousand places.
    DROPPED_KEYS_MAX = 64,
};

enum place { REAL, SHADOW, SPARE, PLACES_COUNT };

struct shadow {
    char names[PLACES_COUNT][NAME_SIZE];
    char schema[WORD_SIZE]; // unquoted, as is the next
    char table[WORD_SIZE];
    char *columns; // owned: the list of those that are not generated
    bool has_keys; // foreign keys, from or to it
    size_t dropped_keys_count;
    struct instant due;
};

// $1 is the code of all events and seeds. Returns a reason if it may reach the tables indirectly. A
// shadow has other names for its constraints, and owns no sequence. A function of a row can also be
// called like a column.
static const char FIND_DETOUR[] =
    "WITH code AS (SELECT regexp_split_to_array(lower($1), '[^a-z0-9_]+') AS words, "
    "ARRAY(SELECT coalesce(m[1], m[2]) FROM regexp_matches(lower($1), "
    "'([a-z0-9_]+)\"?\\s*\\(|\\) \\. \"?([a-z0-9_]+)', 'g') m) AS calls), "
    "functions AS (SELECT p.* FROM pg_proc p JOIN pg_language l ON l.oid = prolang "
    "WHERE p.oid >= 16384 AND provolatile <> 'i' AND lanname NOT IN ('c', 'internal')), "
    "objects(name, place, is_visible, needs_call, reason) AS ("
    "SELECT proname, pronamespace, pg_function_is_visible(p.oid), "
    "NOT EXISTS (SELECT FROM pg_type t WHERE t.oid = proargtypes[0] AND typtype IN ('c', 'p')), "
    "'the statements call the function %I.%I, which may use the table' FROM functions p "
    "UNION ALL SELECT relname, relnamespace, pg_table_is_visible(c.oid), false, "
    "'a default or check of %I.%I calls a function, which may use the table' "
    "FROM functions p JOIN pg_depend ON refobjid = p.oid AND refclassid = 'pg_proc'::regclass "
    "LEFT JOIN pg_attrdef d ON d.oid = objid AND classid = 'pg_attrdef'::regclass "
    "LEFT JOIN pg_constraint k ON k.oid = objid AND classid = 'pg_constraint'::regclass "
    "JOIN pg_class c ON c.oid = coalesce(adrelid, conrelid) "
    "UNION ALL SELECT relname, relnamespace, pg_table_is_visible(c.oid), false, "
    "'the statements name %I.%I, which is a view or has triggers, rules or policies' "
    "FROM pg_class c WHERE c.oid >= 16384 AND (relhasrules OR relrowsecurity "
    "OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal))) "
    "SELECT format(reason, nspname, name) FROM code, objects JOIN pg_namespace n ON n.oid = place "
    "WHERE (is_visible OR lower(nspname) = ANY (words) OR nspname ~* '[^a-z0-9_]') "
    "AND (lower(name) = ANY (CASE WHEN needs_call THEN calls ELSE words END) "
    "OR (name ~* '[^a-z0-9_]' AND strpos(lower($1), lower(name)) > 0)) "
    "UNION ALL SELECT 'the statements use ' || m[1] FROM regexp_matches($1, "
    "'\\m(constraint|pg_get_serial_sequence|overriding user)\\M', 'i') m "
    "UNION ALL SELECT 'the role lacks the right TEMP' "
    "WHERE NOT has_database_privilege(current_database(), 'TEMP') "
    "UNION ALL SELECT 'search_path names pg_temp' WHERE current_setting('search_path') ~ 'pg_temp' "
    "LIMIT 1";

#define COLUMNS_OF_TABLE                                                                           \
    "FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped"
#define WORDS_OF(text) "regexp_replace(lower(' ' || " text " || ' '), '\\W+', ' ', 'g')"

// $1 is a table, and $2 has all tables. $3 has the file's strings, and $4 its bare words. The last
// value is the reason why the table cannot have a shadow, or NULL.
static const char FIND_SHADOW[] =
    "SELECT format('%I.%I', nspname, relname), format('pg_temp.%I', relname), nspname, relname, "
    "columns, EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid), "
    "CASE WHEN relkind <> 'r' OR columns IS NULL "
    "OR EXISTS (SELECT FROM pg_inherits WHERE c.oid IN (inhrelid, inhparent)) "
    "THEN 'it is partitioned, or otherwise not a plain table' "
    "WHEN relhasrules OR relrowsecurity "
    "OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal) "
    "THEN 'it has triggers, rules or policies' "
    "WHEN EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'f' "
    "AND NOT EXISTS (SELECT FROM unnest(string_to_array($2, chr(10))) own "
    "WHERE to_regclass(nullif(own, '')) = confrelid)) "
    "THEN 'it has a foreign key to a table outside the projection' "
    "WHEN EXISTS (SELECT " COLUMNS_OF_TABLE " AND attidentity <> '' AND NOT "
    "has_sequence_privilege(pg_get_serial_sequence($1, attname), 'USAGE, UPDATE')) "
    "THEN 'the role lacks the right USAGE for the sequence of its identity column' "
    "WHEN strpos(" WORDS_OF("$3") ", " WORDS_OF(
        "nspname || '.' || relname") ") > 0 "
                                     "THEN 'a string has its full name' "
                                     "WHEN (lower(relname) = ANY (bare) AND "
                                     "to_regclass(quote_ident(relname)) <> c.oid) "
                                     "OR (lower(nspname) = ANY (bare) AND EXISTS (SELECT FROM "
                                     "pg_attribute "
                                     "WHERE attname = relname AND attrelid >= 16384)) "
                                     "OR EXISTS (SELECT FROM pg_proc WHERE proname = relname AND "
                                     "pronamespace = n.oid) "
                                     "THEN 'a column, a function or another table has the same "
                                     "name' END "
                                     "FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace, "
                                     "string_to_array(lower($4), chr(10)) bare, "
                                     "LATERAL (SELECT string_agg(quote_ident(attname), ', ' ORDER "
                                     "BY attnum) AS columns " COLUMNS_OF_TABLE
                                     " AND attgenerated = '') stored WHERE c.oid = to_regclass($1)";

// An identity column draws from the real table's sequence, as a serial column does.
static const char LIST_ALTERATIONS[] =
    "SELECT format('ALTER TABLE %s ADD CONSTRAINT %I %s;', $2::text, conname, "
    "pg_get_constraintdef(oid)) "
    "FROM pg_constraint WHERE conrelid = to_regclass($1) AND contype = 'f' "
    "UNION ALL SELECT format('ALTER TABLE %s ALTER %I SET DEFAULT nextval(%L);', $2, attname, "
    "pg_get_serial_sequence($1, attname)) FROM pg_attribute "
    "WHERE attrelid = to_regclass($1) AND attidentity <> '' AND NOT attisdropped";

// TRUNCATE refuses a table that a foreign key refers to. The same rows return, so its keys need no
// new check.
#define KEYS_OF_SHADOW                                                                             \
    "FROM pg_constraint WHERE contype = 'f' AND to_regclass($1) IN (conrelid, confrelid)"
static const char DROP_KEYS[] =
    "SELECT format('%s DROP CONSTRAINT %I', conrelid::regclass, conname) " KEYS_OF_SHADOW;
static const char ADD_KEYS[] =
    "SELECT format('%s ADD CONSTRAINT %I %s %s', conrelid::regclass, conname, "
    "pg_get_constraintdef(oid), CASE WHEN convalidated THEN 'NOT VALID' END) " KEYS_OF_SHADOW;

// TRUNCATE resets these counts.
static const char HAS_OLD_VERSIONS[] =
    "SELECT 1 WHERE pg_stat_get_xact_tuples_updated(to_regclass($1)) "
    "+ pg_stat_get_xact_tuples_deleted(to_regclass($1)) >= 500 "
    "OR NOT current_setting('track_counts')::boolean";

// --- Planning ---

struct plan {
    struct projection *projection;
    struct buffer detour; // a line with the reason why no table can have a shadow, or empty
    bool lacks_any;
};

static void leave_out(struct plan *plan, const struct shadow *shadow, struct bytes reason)
{
    plan->lacks_any = true;
    run_say(plan->projection->run,
            "the rebuild cannot work in a copy of %s, because %.*s. It is slow if thousands of "
            "events update one row of that table",
            shadow->names[REAL], (int)reason.length, (const char *)reason.data);
}

static enum run_outcome keep_shadow(void *context, struct database_row row)
{
    struct plan *plan = context;
    struct projection *projection = plan->projection;
    struct shadow *shadow = &projection->shadows[projection->shadows_count];
    *shadow = (struct shadow){.has_keys = row.values[5].bytes.data[0] == 't'};
    projection_copy_value(&row.values[0], shadow->names[REAL], NAME_SIZE);
    projection_copy_value(&row.values[1], shadow->names[SHADOW], NAME_SIZE);
    projection_copy_value(&row.values[2], shadow->schema, WORD_SIZE);
    projection_copy_value(&row.values[3], shadow->table, WORD_SIZE);
    snprintf(shadow->names[SPARE], NAME_SIZE, "pg_temp.weir_spare_%zu", projection->shadows_count);
    struct bytes reason = row.values[6].bytes;
    if (reason.length == 0 && plan->detour.length > 0) {
        reason = bytes_of(plan->detour.data, plan->detour.length - 1);
    }
    for (const struct shadow *other = projection->shadows; other < shadow; other++) {
        if (strcmp(other->names[REAL], shadow->names[REAL]) == 0) {
            return RUN_OK; // `tables` has it twice
        }
        if (strcmp(other->table, shadow->table) == 0) {
            reason = bytes_of_text("another table has the same name");
        }
    }
    if (reason.length > 0) {
        leave_out(plan, shadow, reason);
        return RUN_OK;
    }
    shadow->columns = strndup((const char *)row.values[4].bytes.data, row.values[4].bytes.length);
    projection->shadows_count++;
    return run_check_node(projection->run, shadow->columns ? 0 : ERR_MEMORY);
}

static enum run_outcome list_names(struct projection *projection,
                                   const struct projection_steps *steps, struct sql_names *names)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < steps->count; i++) {
        const char *sql = steps->list[i].statement.sql;
        outcome = sql ? sql_names_add(projection->run, names, sql) : RUN_OK;
    }
    return outcome;
}

static enum run_outcome find_shadows(struct plan *plan, struct sql_names *names)
{
    struct projection *projection = plan->projection;
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    if (outcome == RUN_OK) {
        outcome = sql_names_add(projection->run, names, lines_text(&tables));
    }
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        struct database_value values[QUERY_PARAMETERS_MAX];
        char kind[WORD_SIZE];
        outcome = catalog_find_table(projection, table, kind);
        if (outcome == RUN_OK && catalog_has_own_rows(kind)) {
            struct database_row row =
                projection_row_of(TEXTS(table, lines_text(&tables), lines_text(&names->strings),
                                        lines_text(&names->bare)),
                                  values);
            outcome = projection->database->query(projection->database, FIND_SHADOW, row,
                                                  keep_shadow, plan);
        }
    }
    // A foreign key cannot join a shadow and a real table.
    for (size_t i = projection->shadows_count; plan->lacks_any && i-- > 0;) {
        struct shadow *shadow = &projection->shadows[i];
        if (shadow->has_keys) {
            leave_out(plan, shadow,
                      bytes_of_text("it has foreign keys, and another table has no copy"));
            free(shadow->columns);
            *shadow = projection->shadows[--projection->shadows_count];
        }
    }
    return outcome;
}

enum run_outcome shadows_plan(struct projection *projection)
{
    shadows_forget(projection);
    if (projection_is_sqlite(projection) || !projection->options->file) {
        return RUN_OK;
    }
    projection->shadows = calloc(projection->file.tables_count, sizeof *projection->shadows);
    if (!projection->shadows) {
        return run_check_node(projection->run, ERR_MEMORY);
    }
    struct plan plan = {.projection = projection};
    struct sql_names names = {0};
    enum run_outcome outcome = list_names(projection, &projection->file.events, &names);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        const struct projection_step *step = &projection->file.setup.list[i];
        if (projection->are_tables_kept && setup_step_is_seed(step)) {
            outcome = sql_names_add(projection->run, &names, step->statement.sql);
        }
    }
    if (outcome == RUN_OK) {
        outcome = projection_query_lines(projection, FIND_DETOUR, TEXTS(lines_text(&names.code)),
                                         &plan.detour);
    }
    if (outcome == RUN_OK &&
        (outcome = list_names(projection, &projection->file.setup, &names)) == RUN_OK) {
        outcome = find_shadows(&plan, &names);
    }
    sql_names_deinit(&names);
    buffer_deinit(&plan.detour);
    return outcome;
}

enum run_outcome shadows_list_tables(struct projection *projection, struct buffer *lines)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        outcome = lines_add(projection->run, lines, "%s", projection->shadows[i].names[REAL]);
    }
    return outcome;
}

void shadows_forget(struct projection *projection)
{
    while (projection->shadows_count > 0) {
        free(projection->shadows[--projection->shadows_count].columns);
    }
    free(projection->shadows);
    projection->shadows = NULL;
}

// --- Statements about all shadows ---

// The caller frees *sql_out, also after a failure.
static enum run_outcome redirect_sql(struct projection *projection, const char *sql, char **sql_out)
{
    *sql_out = strdup(sql);
    enum run_outcome outcome = run_check_node(projection->run, *sql_out ? 0 : ERR_MEMORY);
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        outcome = sql_names_redirect(projection->run, shadow->schema, shadow->table, sql_out);
    }
    return outcome;
}

enum run_outcome shadows_execute(struct projection *projection, const char *sql)
{
    char *redirected;
    enum run_outcome outcome = redirect_sql(projection, sql, &redirected);
    if (outcome == RUN_OK) {
        outcome = projection_execute(projection, "%s", redirected);
    }
    free(redirected);
    return outcome;
}

enum run_outcome shadows_prepare(struct projection *projection, struct projection_step *step)
{
    char *redirected;
    enum run_outcome outcome = redirect_sql(projection, step->statement.sql, &redirected);
    if (outcome == RUN_OK) {
        outcome = projection->database->prepare(projection->database, redirected, &step->prepared);
    }
    free(redirected);
    return outcome;
}

// Its arguments are the target, the columns twice, and the source.
#define COPY_FORMAT "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s"

static enum run_outcome copy_table(struct projection *projection, const struct shadow *shadow,
                                   enum place from, enum place to)
{
    return projection_execute(projection, COPY_FORMAT, shadow->names[to], shadow->columns,
                              shadow->columns, shadow->names[from]);
}

// One statement does it all, so that the order of foreign keys does not matter.
static enum run_outcome copy_rows(struct projection *projection, enum place from, enum place to)
{
    LINES parts = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        char deleted[WORD_SIZE];
        snprintf(deleted, sizeof deleted, "d%zu", i);
        if (from == REAL) {
            outcome = lines_add(projection->run, &parts, "%s%s AS (DELETE FROM %s RETURNING *)",
                                parts.length > 0 ? ", " : "", deleted, shadow->names[from]);
        }
        if (outcome == RUN_OK) {
            outcome = lines_add(projection->run, &parts, "%si%zu AS (" COPY_FORMAT ")",
                                parts.length > 0 ? ", " : "", i, shadow->names[to], shadow->columns,
                                shadow->columns, from == REAL ? deleted : shadow->names[from]);
        }
    }
    return outcome == RUN_OK && parts.length > 0
               ? projection_execute(projection, "WITH %s SELECT", lines_text(&parts))
               : outcome;
}

static enum run_outcome drop_all(struct projection *projection, enum place place)
{
    LINES names = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        outcome = lines_add(projection->run, &names, "%s%s", names.length > 0 ? ", " : "",
                            projection->shadows[i].names[place]);
    }
    return outcome == RUN_OK && names.length > 0
               ? projection_execute(projection, "DROP TABLE %s", lines_text(&names))
               : outcome;
}

// --- Their life ---

static enum run_outcome create_spares(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        outcome = projection_execute(projection, "CREATE TABLE %s AS SELECT %s FROM %s LIMIT 0",
                                     shadow->names[SPARE], shadow->columns, shadow->names[SHADOW]);
    }
    return outcome;
}

enum run_outcome shadows_create(struct projection *projection)
{
    // In PostgreSQL 18, a scan that reads far ahead pins all buffers for temporary tables, and
    // leaves none for writing. Every platform accepts 0.
    enum run_outcome outcome =
        projection_execute(projection, "SET LOCAL effective_io_concurrency = 0");
    // The keys are described first, while the bare names in them still mean the real tables.
    LINES alterations = {0};
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        outcome =
            projection_query_lines(projection, LIST_ALTERATIONS,
                                   TEXTS(shadow->names[REAL], shadow->names[SHADOW]), &alterations);
    }
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        outcome = projection_execute(projection,
                                     "CREATE TABLE %s (LIKE %s INCLUDING ALL EXCLUDING IDENTITY)",
                                     shadow->names[SHADOW], shadow->names[REAL]);
    }
    if (outcome == RUN_OK && alterations.length > 0) {
        outcome = shadows_execute(projection, lines_text(&alterations));
    }
    if (outcome != RUN_OK || (outcome = create_spares(projection)) != RUN_OK) {
        return outcome;
    }
    return projection->are_tables_kept ? RUN_OK : copy_rows(projection, REAL, SHADOW);
}

// Keeps the keys, but copies and checks the rows of all tables that have any.
static enum run_outcome compact_together(struct projection *projection)
{
    struct connect_run *run = projection->run;
    LINES names = {0};
    LINES spares = {0};
    LINES returns = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        const char *name = shadow->names[SHADOW];
        const char *spare = shadow->names[SPARE];
        const char *comma = names.length > 0 ? ", " : "";
        if (shadow->has_keys && (outcome = lines_add(run, &names, "%s%s", comma, name)) == RUN_OK &&
            (outcome = lines_add(run, &spares, "%s%s", comma, spare)) == RUN_OK &&
            (outcome = lines_add(run, &returns, "%si%zu AS (" COPY_FORMAT ")", comma, i, name,
                                 shadow->columns, shadow->columns, spare)) == RUN_OK) {
            outcome = copy_table(projection, shadow, SHADOW, SPARE);
        }
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    // The next TRUNCATE would refuse a table with pending checks.
    return projection_execute(projection,
                              "TRUNCATE %s; WITH %s SELECT; TRUNCATE %s; "
                              "SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED",
                              lines_text(&names), lines_text(&returns), lines_text(&spares));
}

// Counts the keys, one in each line, unless they are too many.
static bool reserve_drops(struct projection *projection, struct shadow *shadow,
                          const struct buffer *drops)
{
    size_t wanted = 0;
    struct bytes line;
    for (struct bytes rest = buffer_bytes(drops); lines_take(&rest, &line);) {
        wanted++;
    }
    size_t total = wanted;
    for (size_t i = 0; i < projection->shadows_count; i++) {
        total += projection->shadows[i].dropped_keys_count;
    }
    shadow->dropped_keys_count += total <= DROPPED_KEYS_MAX ? wanted : 0;
    return total <= DROPPED_KEYS_MAX;
}

static enum run_outcome compact_table(struct projection *projection, struct shadow *shadow)
{
    const char *name = shadow->names[SHADOW];
    const char *spare = shadow->names[SPARE];
    LINES drops = {0};
    LINES adds = {0};
    enum run_outcome outcome = RUN_OK;
    if (shadow->has_keys &&
        (outcome = projection_query_lines(projection, DROP_KEYS, TEXTS(name), &drops)) == RUN_OK) {
        outcome = projection_query_lines(projection, ADD_KEYS, TEXTS(name), &adds);
    }
    if (outcome == RUN_OK && !reserve_drops(projection, shadow, &drops)) {
        return compact_together(projection);
    }
    if (outcome != RUN_OK ||
        (outcome = projection_execute_lines(projection, "ALTER TABLE ", &drops)) != RUN_OK) {
        return outcome;
    }
    const char *columns = shadow->columns;
    outcome = projection_execute(
        projection, COPY_FORMAT "; TRUNCATE %s; " COPY_FORMAT "; TRUNCATE %s", spare, columns,
        columns, name, name, name, columns, columns, spare, spare);
    return outcome == RUN_OK ? projection_execute_lines(projection, "ALTER TABLE ", &adds)
                             : outcome;
}

enum run_outcome shadows_compact(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        struct shadow *shadow = &projection->shadows[i];
        char is_needed[WORD_SIZE] = "";
        if (instant_reached(shadow->due, clock_now())) {
            outcome = projection_query_word(projection, HAS_OLD_VERSIONS,
                                            TEXTS(shadow->names[SHADOW]), is_needed);
        }
        if (outcome == RUN_OK && is_needed[0]) {
            struct instant begin = clock_now();
            if ((outcome = projection_lift_timeout(projection)) == RUN_OK &&
                (outcome = compact_table(projection, shadow)) == RUN_OK) {
                outcome = projection_restore_timeout(projection);
            }
            shadow->due = clock_now();
            shadow->due.ns += PAUSE_PER_EFFORT * (shadow->due.ns - begin.ns);
        }
    }
    return outcome;
}

enum run_outcome shadows_finish(struct projection *projection)
{
    enum run_outcome outcome = copy_rows(projection, SHADOW, REAL);
    if (outcome != RUN_OK || (outcome = drop_all(projection, SHADOW)) != RUN_OK) {
        return outcome;
    }
    outcome = drop_all(projection, SPARE);
    projection->is_prepared &= projection->shadows_count == 0;
    shadows_forget(projection);
    return outcome;
}
