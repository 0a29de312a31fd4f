// PostgreSQL cannot remove a row's old versions while the transaction that wrote them is open, and
// each update walks through all of them. A rebuild in one transaction would take quadratic time.
// Only TRUNCATE removes them, and that would lock readers out of a real table.
//
// So the statements fill temporary tables, which hide the real ones by having the same names. From
// time to time their rows are put aside, and return after a TRUNCATE. A table gets no shadow if the
// rows could differ: if a statement may reach it in another way than by its bare name, or if it has
// triggers, rules, policies or generated values.
#include "client-cli/connect/projection_shadow.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/connect/projection_catalog.h"
#include "client-cli/connect/projection_setup.h"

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
    bool has_keys; // foreign keys, from or to it
    size_t dropped_keys_count;
    struct instant due;
};

// $1 is the SQL of all events. Returns a row if that SQL names its tables directly. A shadow
// has other names for its constraints, and owns no sequence.
static const char IS_DIRECT[] =
    "WITH words AS (SELECT regexp_split_to_array(lower($1), '[^a-z0-9_]+') AS list), "
    "indirect(name) AS (SELECT proname FROM pg_proc p JOIN pg_language l ON l.oid = prolang "
    "WHERE p.oid >= 16384 AND provolatile <> 'i' AND lanname NOT IN ('c', 'internal') "
    "UNION SELECT relname FROM pg_class c WHERE c.oid >= 16384 AND (relhasrules OR relrowsecurity "
    "OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal)) "
    "UNION VALUES ('constraint'), ('pg_get_serial_sequence')) "
    "SELECT 1 WHERE has_database_privilege(current_database(), 'TEMP') "
    "AND current_setting('search_path') !~ 'pg_temp' "
    "AND NOT EXISTS (SELECT FROM indirect, words WHERE lower(name) = ANY (list) "
    "OR (name ~* '[^a-z0-9_]' AND strpos(lower($1), lower(name)) > 0))";

// $1 is a table, $2 all SQL of the file, and $3 has all tables.
static const char FIND_SHADOW[] =
    "SELECT format('%I.%I', nspname, relname), format('pg_temp.%I', relname), "
    "EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid) "
    "FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1) "
    "AND relkind = 'r' AND pg_table_is_visible(c.oid) AND NOT (relhasrules OR relrowsecurity) "
    "AND strpos(lower(regexp_replace($2, '[\"[:space:]]', '', 'g')), "
    "lower(regexp_replace(nspname || '.' || relname, '[\"[:space:]]', '', 'g'))) = 0 "
    "AND NOT EXISTS (SELECT FROM pg_inherits WHERE c.oid IN (inhrelid, inhparent)) "
    "AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal) "
    "AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND NOT attisdropped "
    "AND (attidentity <> '' OR attgenerated <> '')) "
    "AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'f' "
    "AND NOT EXISTS (SELECT FROM unnest(string_to_array($3, chr(10))) own "
    "WHERE to_regclass(nullif(own, '')) = confrelid))";

static const char LIST_KEYS[] =
    "SELECT format('%s ADD CONSTRAINT %I %s', $2::text, conname, pg_get_constraintdef(oid)) "
    "FROM pg_constraint WHERE conrelid = to_regclass($1) AND contype = 'f'";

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

static enum run_outcome keep_shadow(void *context, struct database_row row)
{
    struct projection *projection = context;
    struct shadow *shadow = &projection->shadows[projection->shadows_count];
    *shadow = (struct shadow){.has_keys = row.values[2].bytes.data[0] == 't'};
    projection_copy_value(&row.values[0], shadow->names[REAL], NAME_SIZE);
    projection_copy_value(&row.values[1], shadow->names[SHADOW], NAME_SIZE);
    snprintf(shadow->names[SPARE], NAME_SIZE, "pg_temp.weir_spare_%zu", projection->shadows_count);
    for (const struct shadow *other = projection->shadows; other < shadow; other++) {
        if (strcmp(other->names[REAL], shadow->names[REAL]) == 0) {
            return RUN_OK; // `tables` has it twice
        }
    }
    projection->shadows_count++;
    return RUN_OK;
}

static enum run_outcome list_sql(struct projection *projection,
                                 const struct projection_steps *steps, struct buffer *lines)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < steps->count; i++) {
        const char *sql = steps->list[i].statement.sql;
        outcome = sql ? lines_add(projection->run, lines, "%s", sql) : RUN_OK;
    }
    return outcome;
}

static enum run_outcome find_shadows(struct projection *projection, const char *sql,
                                     bool *are_all_out)
{
    LINES tables = {0};
    enum run_outcome outcome = catalog_list_tables(projection, &tables);
    size_t wanted = 0;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        struct database_value values[QUERY_PARAMETERS_MAX];
        char kind[WORD_SIZE];
        outcome = catalog_find_table(projection, table, kind);
        if (outcome == RUN_OK && catalog_has_own_rows(kind)) {
            wanted++;
            outcome = projection->database->query(
                projection->database, FIND_SHADOW,
                projection_row_of(TEXTS(table, sql, lines_text(&tables)), values), keep_shadow,
                projection);
        }
    }
    *are_all_out = projection->shadows_count == wanted;
    // A foreign key cannot join a shadow and a real table.
    for (size_t i = projection->shadows_count; !*are_all_out && i-- > 0;) {
        if (projection->shadows[i].has_keys) {
            projection->shadows[i] = projection->shadows[--projection->shadows_count];
        }
    }
    return outcome;
}

enum run_outcome shadows_plan(struct projection *projection, bool *are_all_out)
{
    shadows_forget(projection);
    *are_all_out = false;
    if (projection_is_sqlite(projection) || !projection->options->file) {
        return RUN_OK;
    }
    LINES sql = {0};
    char is_direct[WORD_SIZE] = "";
    enum run_outcome outcome = list_sql(projection, &projection->file.events, &sql);
    if (outcome == RUN_OK) {
        outcome = projection_query_word(projection, IS_DIRECT, TEXTS(lines_text(&sql)), is_direct);
    }
    if (outcome != RUN_OK || !is_direct[0] ||
        (outcome = list_sql(projection, &projection->file.setup, &sql)) != RUN_OK) {
        return outcome;
    }
    projection->shadows = calloc(projection->file.tables_count, sizeof *projection->shadows);
    if (!projection->shadows) {
        return run_check_node(projection->run, ERR_MEMORY);
    }
    return find_shadows(projection, lines_text(&sql), are_all_out);
}

void shadows_forget(struct projection *projection)
{
    free(projection->shadows);
    projection->shadows = NULL;
    projection->shadows_count = 0;
}

// --- Statements about all shadows ---

// One statement does it all, so that the order of foreign keys does not matter.
static enum run_outcome copy_rows(struct projection *projection, enum place from, enum place to)
{
    LINES parts = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        const char *comma = parts.length > 0 ? ", " : "";
        if (from == REAL) {
            outcome = lines_add(projection->run, &parts,
                                "%sd%zu AS (DELETE FROM %s RETURNING *), "
                                "i%zu AS (INSERT INTO %s TABLE d%zu)",
                                comma, i, shadow->names[from], i, shadow->names[to], i);
        } else {
            outcome = lines_add(projection->run, &parts, "%si%zu AS (INSERT INTO %s TABLE %s)",
                                comma, i, shadow->names[to], shadow->names[from]);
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

static enum run_outcome create_like(struct projection *projection, enum place model,
                                    enum place place, const char *options)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        outcome = projection_execute(projection, "CREATE TABLE %s (LIKE %s %s)",
                                     shadow->names[place], shadow->names[model], options);
    }
    return outcome;
}

enum run_outcome shadows_copy_tables(struct projection *projection)
{
    // The keys are described first, while the bare names in them still mean the real tables.
    LINES keys = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        const struct shadow *shadow = &projection->shadows[i];
        outcome = projection_query_lines(projection, LIST_KEYS,
                                         TEXTS(shadow->names[REAL], shadow->names[SHADOW]), &keys);
    }
    if (outcome != RUN_OK ||
        (outcome = create_like(projection, REAL, SHADOW, "INCLUDING ALL")) != RUN_OK ||
        (outcome = projection_execute_lines(projection, "ALTER TABLE ", &keys)) != RUN_OK ||
        (outcome = create_like(projection, SHADOW, SPARE, "")) != RUN_OK) {
        return outcome;
    }
    return copy_rows(projection, REAL, SHADOW);
}

enum run_outcome shadows_run_setup(struct projection *projection)
{
    const struct projection_steps *setup = &projection->file.setup;
    assert(setup_is_plain(setup));
    enum run_outcome outcome = projection_execute(
        projection,
        "SELECT set_config('search_path', 'pg_temp,' || current_setting('search_path'), true)");
    for (size_t i = 0; outcome == RUN_OK && i < setup->count; i++) {
        const struct projection_step *step = &setup->list[i];
        if (setup_step_is_table(step)) {
            outcome = projection_locate_failure(
                projection, step, projection_execute(projection, "%s", step->statement.sql));
        }
    }
    if (outcome == RUN_OK) {
        outcome = projection_execute(projection, "SELECT set_config('search_path', substr("
                                                 "current_setting('search_path'), 9), true)");
    }
    return outcome == RUN_OK ? create_like(projection, SHADOW, SPARE, "") : outcome;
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
        const char *name = projection->shadows[i].names[SHADOW];
        const char *spare = projection->shadows[i].names[SPARE];
        const char *comma = names.length > 0 ? ", " : "";
        if (projection->shadows[i].has_keys &&
            (outcome = lines_add(run, &names, "%s%s", comma, name)) == RUN_OK &&
            (outcome = lines_add(run, &spares, "%s%s", comma, spare)) == RUN_OK &&
            (outcome = lines_add(run, &returns, "%si%zu AS (INSERT INTO %s TABLE %s)", comma, i,
                                 name, spare)) == RUN_OK) {
            outcome = projection_execute(projection, "INSERT INTO %s TABLE %s", spare, name);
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
    outcome = projection_execute(
        projection, "INSERT INTO %s TABLE %s; TRUNCATE %s; INSERT INTO %s TABLE %s; TRUNCATE %s",
        spare, name, name, name, spare, spare);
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
            outcome = compact_table(projection, shadow);
            shadow->due = clock_now();
            shadow->due.ns += PAUSE_PER_EFFORT * (shadow->due.ns - begin.ns);
        }
    }
    return outcome;
}

enum run_outcome shadows_rename(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->shadows_count; i++) {
        char *name = projection->shadows[i].names[SHADOW];
        outcome =
            projection_execute(projection, "ALTER TABLE %s RENAME TO weir_shadow_%zu", name, i);
        snprintf(name, NAME_SIZE, "pg_temp.weir_shadow_%zu", i);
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
    shadows_forget(projection);
    return outcome;
}
