// A rebuild deletes the rows and keeps the tables, unless `setup` must run again. DELETE is the
// only way in PostgreSQL that blocks no reader, and leaves older snapshots their rows: TRUNCATE and
// DROP do neither. It also keeps the grants, indexes and views.
//
// If the tables must be replaced, the rebuild compares the catalog before and after `setup`, and
// asks before it loses anything that an earlier `setup` did not make. In PostgreSQL it then takes
// that trial back if shadows can stand in, and replaces the tables only at its end.
//
// weir_tables records which projection fills a table, since a rebuild may clear only its own.
#include "client-cli/connect/projection/projection_tables.h"

#include <stdio.h>

#include "client-cli/common/confirm.h"
#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_locks.h"
#include "client-cli/connect/projection/projection_objects.h"
#include "client-cli/connect/projection/projection_record.h"
#include "client-cli/connect/projection/projection_replicas.h"
#include "client-cli/connect/projection/projection_setup.h"
#include "client-cli/connect/projection/projection_shadow.h"

enum { DELETE_PASSES_MAX = 8 };

// A table as weir_tables spells it.
#define TABLE_NAME "lower(replace($1, '\"', ''))"

struct table {
    const char *name;
    char kind[WORD_SIZE];  // empty if it does not exist
    char reset[WORD_SIZE]; // the command, if it is a full-text index that DELETE cannot empty
    bool is_own;
};

// --- Checking ---

// Fails for the table of another projection.
static enum run_outcome find_table(struct projection *projection, size_t index, struct table *table)
{
    *table = (struct table){.name = projection->file.tables[index]};
    char has_owners[WORD_SIZE];
    char owner[WORD_SIZE] = "";
    enum run_outcome outcome = catalog_find_table(projection, table->name, table->kind);
    if (outcome == RUN_OK) {
        outcome = catalog_find_reset(projection, table->name, table->reset);
    }
    if (outcome == RUN_OK) {
        outcome = catalog_find_table(projection, "weir_tables", has_owners);
    }
    if (outcome == RUN_OK && has_owners[0]) {
        outcome = projection_query_word(
            projection, "SELECT name FROM weir_tables WHERE table_name = " TABLE_NAME,
            TEXTS(table->name), owner);
    }
    table->is_own = strcmp(owner, projection->options->name) == 0;
    if (outcome == RUN_OK && owner[0] && !table->is_own) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s belongs to the projection %s: use --name %s or another "
                        "table; if that projection has ended for good, delete its rows in "
                        "weir_tables",
                        table->name, owner, owner);
    }
    return outcome;
}

static bool shows_other_rows(const struct table *table)
{
    return strcmp(table->reset, "rebuild") == 0;
}

static enum run_outcome find_any_row(struct projection *projection, const struct table *table,
                                     bool *has_rows_out)
{
    LINES sql = {0};
    char found[WORD_SIZE] = "";
    enum run_outcome outcome =
        lines_add(projection->run, &sql, "SELECT 1 FROM %s LIMIT 1", table->name);
    if (outcome == RUN_OK) {
        outcome = projection_query_word(projection, lines_text(&sql), TEXTS(NULL), found);
    }
    *has_rows_out = found[0] != '\0';
    return outcome;
}

static enum run_outcome find_rows(struct projection *projection, const struct table *table,
                                  bool *has_rows_out)
{
    *has_rows_out = false;
    return catalog_has_own_rows(table->kind) && !shows_other_rows(table)
               ? find_any_row(projection, table, has_rows_out)
               : RUN_OK;
}

static enum run_outcome fail_missing(struct projection *projection, const struct table *table)
{
    return run_fail(projection->run, RUN_STOP,
                    "the table %s does not exist: create it first, or %s", table->name,
                    projection_has_setup(projection) ? "use --rebuild instead"
                                                     : "add 'setup' to the file");
}

// Checks that `setup` may create the table.
static enum run_outcome check_replaceable(struct projection *projection, const struct table *table)
{
    const char *name = projection->options->name;
    // A rebuild may take over a view of its tables, since that has no rows of its own.
    bool is_own_view = false;
    if (table->kind[0] && !catalog_has_own_rows(table->kind) && projection->run->starts_over) {
        enum run_outcome outcome = catalog_find_source(projection, table->name, &is_own_view);
        if (outcome != RUN_OK) {
            return outcome;
        }
    }
    if (table->kind[0] && !table->is_own && !is_own_view) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s exists, and the projection %s did not create it: use "
                        "another table, or drop it yourself%s",
                        table->name, name,
                        projection->options->file ? ". To fill it as it is, remove 'setup'" : "");
    }
    if (table->kind[0] && !projection->run->starts_over) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s exists, but weir_positions has no position for %s: use "
                        "another table, or --rebuild to fill it again",
                        table->name, name);
    }
    return RUN_OK;
}

// Checks a table that a migration tool has made.
static enum run_outcome check_fillable(struct projection *projection, const struct table *table)
{
    if (!table->kind[0]) {
        return fail_missing(projection, table);
    }
    bool has_rows = false;
    enum run_outcome outcome =
        projection->run->starts_over ? RUN_OK : find_rows(projection, table, &has_rows);
    if (outcome == RUN_OK && has_rows) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s has rows, but weir_positions has no position for %s: use "
                        "another table, or --rebuild to delete them and fill it again",
                        table->name, projection->options->name);
    }
    return outcome;
}

enum run_outcome projection_tables_check(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        struct table table;
        outcome = find_table(projection, i, &table);
        if (outcome == RUN_OK) {
            outcome = projection_has_setup(projection) ? check_replaceable(projection, &table)
                                                       : check_fillable(projection, &table);
        }
    }
    return outcome;
}

// ON DELETE would carry the deletion into the other table, also from SQLite's DROP.
static enum run_outcome check_referrers(struct projection *projection, const char *table)
{
    char referrer[WORD_SIZE];
    enum run_outcome outcome = catalog_find_referrer(projection, table, referrer);
    if (outcome == RUN_OK && referrer[0]) {
        return run_fail(projection->run, RUN_STOP,
                        "cannot rebuild %s, because %s has a foreign key to it: remove that key",
                        table, referrer);
    }
    return outcome;
}

// Each line of `harms` continues "the rebuild". No lock is held while the user thinks.
static enum run_outcome ask_about_harms(struct projection *projection, const struct buffer *harms,
                                        const char *advice)
{
    struct connect_run *run = projection->run;
    if (harms->length == 0 || run->is_confirmed) {
        return RUN_OK;
    }
    enum run_outcome outcome = projection->database->rollback(projection->database);
    if (outcome != RUN_OK) {
        return outcome;
    }
    struct bytes line;
    for (struct bytes rest = buffer_bytes(harms); lines_take(&rest, &line);) {
        run_say(run, "the rebuild %.*s", (int)line.length, (const char *)line.data);
    }
    if (!projection->options->is_sure && !confirm_can_ask()) {
        return run_fail(run, RUN_STOP, "nothing was changed: add --yes to go on%s", advice);
    }
    if (confirm(run->cli, "Continue?", projection->options->is_sure) != 0) {
        return run_fail(run, RUN_STOP, "nothing was changed%s", advice);
    }
    run->is_confirmed = true;
    return run_fail(run, RUN_CONFLICT, "the rebuild begins again");
}

static enum run_outcome claim_tables(struct projection *projection)
{
    const char *name = projection->options->name;
    enum run_outcome outcome = projection_query_word(
        projection, "DELETE FROM weir_tables WHERE name = $1", TEXTS(name), NULL);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        outcome = projection_query_word(projection,
                                        "INSERT INTO weir_tables VALUES (" TABLE_NAME
                                        ", $2) ON CONFLICT DO NOTHING",
                                        TEXTS(projection->file.tables[i], name), NULL);
    }
    return outcome;
}

static enum run_outcome run_step(struct projection *projection, const struct projection_step *step)
{
    return projection_locate_failure(projection, step,
                                     projection_execute(projection, "%s", step->statement.sql));
}

// Shadows only save time. Making them deletes rows, which a published table without a key refuses
// even if it is empty.
static enum run_outcome begin_shadows(struct projection *projection)
{
    if (projection->shadows_count == 0) {
        return RUN_OK;
    }
    enum run_outcome outcome = projection_execute(projection, "SAVEPOINT weir_shadows");
    if (outcome == RUN_OK && (outcome = shadows_copy_tables(projection)) == RUN_STOP) {
        run_say(projection->run,
                "cannot work in temporary copies, so thousands of updates of one row are slow: %s",
                projection->run->failure);
        shadows_forget(projection);
        outcome = projection_execute(projection, "ROLLBACK TO weir_shadows");
    }
    return outcome == RUN_OK ? projection_execute(projection, "RELEASE weir_shadows") : outcome;
}

// --- Replacing the tables ---

// The lines that a replacement collects. The first three describe the old tables.
struct replacement {
    struct buffer parts;
    struct buffer rights;
    struct replicas published;
    struct buffer objects; // that `setup` makes beside the tables
    struct buffer given;   // the grants that the new tables have from default privileges
    struct buffer harms;
};

static void replacement_deinit(struct replacement *replacement)
{
    buffer_deinit(&replacement->parts);
    buffer_deinit(&replacement->rights);
    replicas_deinit(&replacement->published);
    buffer_deinit(&replacement->objects);
    buffer_deinit(&replacement->given);
    buffer_deinit(&replacement->harms);
    *replacement = (struct replacement){0};
}

static enum run_outcome check_all_referrers(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        char kind[WORD_SIZE];
        outcome = catalog_find_table(projection, table, kind);
        if (outcome == RUN_OK && kind[0]) {
            outcome = check_referrers(projection, table);
        }
    }
    return outcome;
}

static enum run_outcome drop_table(struct projection *projection, size_t index)
{
    LINES views = {0};
    struct table table;
    enum run_outcome outcome = find_table(projection, index, &table);
    if (outcome != RUN_OK || !table.kind[0] ||
        (outcome = catalog_list_views(projection, table.name, &views)) != RUN_OK ||
        (outcome = projection_execute_lines(projection, "DROP ", &views)) != RUN_OK) {
        return outcome;
    }
    return projection_execute(projection, "DROP %s %s", table.kind, table.name);
}

static enum run_outcome drop_tables(struct projection *projection)
{
    enum run_outcome outcome = check_all_referrers(projection);
    if (outcome == RUN_OK) {
        outcome = replicas_truncate(projection);
    }
    for (size_t i = projection->file.tables_count; outcome == RUN_OK && i > 0; i--) {
        outcome = drop_table(projection, i - 1);
    }
    return outcome;
}

// ALTER DEFAULT PRIVILEGES must not give back a right that was revoked. A GRANT in `setup` comes
// later, and so takes effect.
static enum run_outcome revoke_new_rights(struct projection *projection, const char *name,
                                          struct replacement *old)
{
    LINES revokes = {0};
    enum run_outcome outcome = catalog_list_revokes(projection, name, &old->rights, &revokes);
    if (outcome == RUN_OK) {
        outcome = projection_execute_lines(projection, "", &revokes);
    }
    return outcome == RUN_OK ? catalog_list_grants(projection, name, &old->given) : outcome;
}

static enum run_outcome run_setup(struct projection *projection, struct replacement *old)
{
    enum run_outcome outcome = RUN_OK;
    if (projection->ready_setup) {
        outcome = projection_execute(projection, "%s", projection->ready_setup);
        return outcome == RUN_OK ? revoke_new_rights(projection, projection->ready_table, old)
                                 : outcome;
    }
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        const struct projection_step *step = &projection->file.setup.list[i];
        struct bytes table = step->statement.created;
        struct setup_object created = {0};
        if (table.length > 0) {
            snprintf(created.name, sizeof created.name, "%.*s", (int)table.length,
                     (const char *)table.data);
        }
        bool has_rights =
            table.length > 0 || (setup_step_find_object(step, &created) && created.is_sequence);
        outcome = run_step(projection, step);
        const char *clause = setup_step_missing_clause(step);
        if (outcome == RUN_STOP && clause && projection->run->is_rebuilding) {
            return run_fail(projection->run, RUN_STOP,
                            "%s. 'setup' runs again when tables are replaced, so write %s",
                            projection->run->failure, clause);
        }
        if (outcome == RUN_OK && has_rights) {
            outcome = revoke_new_rights(projection, created.name, old);
        }
    }
    return outcome;
}

static enum run_outcome create_tables(struct projection *projection, struct replacement *old)
{
    enum run_outcome outcome = run_setup(projection, old);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        char kind[WORD_SIZE];
        outcome = catalog_find_table(projection, table, kind);
        if (outcome == RUN_OK && !kind[0]) {
            return run_fail(projection->run, RUN_STOP,
                            "'setup' does not create the table %s: remove it from 'tables'", table);
        }
    }
    return outcome == RUN_OK ? claim_tables(projection) : outcome;
}

static enum run_outcome list_parts(struct projection *projection, struct buffer *lines)
{
    enum run_outcome outcome = catalog_list_columns(projection, lines);
    if (outcome == RUN_OK) {
        outcome = catalog_list_working_views(projection, lines);
    }
    return outcome == RUN_OK ? catalog_list_objects(projection, lines) : outcome;
}

static enum run_outcome check_harms(struct projection *projection, struct replacement *old)
{
    LINES after = {0};
    enum run_outcome outcome = list_parts(projection, &after);
    const char *advice = "";
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&old->parts);
         outcome == RUN_OK && lines_take(&rest, &line);) {
        if (!lines_have(&after, "", line) && !record_has_made(projection, line)) {
            advice = projection->ready_setup ? ""
                     : projection->can_keep  ? ". To keep these, add them to 'setup', or keep the "
                                               "tables as they are with --accept-changes --rebuild"
                                             : ". To keep these, add them to 'setup'";
            outcome = lines_add(projection->run, &old->harms, "removes %.*s", (int)line.length,
                                (const char *)line.data);
        }
    }
    if (outcome == RUN_OK && old->parts.length > 0) {
        outcome = replicas_check_changes(projection, &old->published, &old->harms);
    }
    return outcome == RUN_OK ? ask_about_harms(projection, &old->harms, advice) : outcome;
}

// Each try reads the catalog again, since the wait for a reader may have been long.
static enum run_outcome remove_old(struct projection *projection, void *context)
{
    struct replacement *old = context;
    replacement_deinit(old);
    enum run_outcome outcome = projection_tables_check(projection);
    if (outcome != RUN_OK || (outcome = list_parts(projection, &old->parts)) != RUN_OK ||
        (outcome = catalog_list_rights(projection, &old->rights)) != RUN_OK ||
        (outcome = objects_list_own(projection, &old->objects)) != RUN_OK ||
        (outcome = replicas_describe(projection, &old->published)) != RUN_OK ||
        (outcome = replicas_check_removal(projection, "TRUNCATE", &old->harms)) != RUN_OK ||
        (outcome = drop_tables(projection)) != RUN_OK) {
        return outcome;
    }
    return objects_drop(projection, &old->objects);
}

static enum run_outcome record_made(struct projection *projection, struct replacement *old)
{
    LINES all = {0};
    enum run_outcome outcome = catalog_list_objects(projection, &all);
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&all); outcome == RUN_OK && lines_take(&rest, &line);) {
        if (!lines_have(&old->given, "", line)) {
            outcome = lines_add(projection->run, &old->objects, "%.*s", (int)line.length,
                                (const char *)line.data);
        }
    }
    return outcome == RUN_OK ? record_store_created(projection, &old->objects) : outcome;
}

static enum run_outcome replace_tables(struct projection *projection)
{
    __attribute__((cleanup(replacement_deinit))) struct replacement old = {0};
    enum run_outcome outcome = locks_run_step(projection, remove_old, &old);
    if (outcome != RUN_OK || (outcome = objects_restart(projection, &old.objects)) != RUN_OK ||
        (outcome = create_tables(projection, &old)) != RUN_OK ||
        (outcome = check_harms(projection, &old)) != RUN_OK) {
        return outcome;
    }
    return record_made(projection, &old);
}

static enum run_outcome begin_replacing(struct projection *projection, bool has_tables)
{
    projection->tables = TABLES_CREATED;
    if (!projection->run->is_rebuilding || projection_is_sqlite(projection)) {
        return replace_tables(projection);
    }
    bool are_all = false;
    enum run_outcome outcome = projection_execute(projection, "SAVEPOINT weir_trial");
    if (outcome != RUN_OK || (outcome = replace_tables(projection)) != RUN_OK ||
        (outcome = shadows_plan(projection, &are_all)) != RUN_OK) {
        return outcome;
    }
    bool can_wait = has_tables && are_all && setup_is_plain(&projection->file.setup);
    if (has_tables) {
        run_say(projection->run,
                "'setup' must run, so the tables are replaced. Their readers wait %s, and a "
                "REPEATABLE READ transaction that began before its end finds them empty",
                can_wait ? "for the last step of the rebuild" : "for the whole rebuild");
    }
    outcome = projection_execute(projection, "%sRELEASE weir_trial",
                                 can_wait ? "ROLLBACK TO weir_trial; " : "");
    if (outcome != RUN_OK) {
        return outcome;
    }
    projection->tables = can_wait ? TABLES_REPLACED_AT_END : TABLES_CREATED;
    return can_wait ? shadows_run_setup(projection) : begin_shadows(projection);
}

// --- Keeping the tables ---

// Lists the tables that have rows, last first. `strange` gets those of other writers, or is NULL.
static enum run_outcome list_filled(struct projection *projection, struct buffer *filled,
                                    struct buffer *strange)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = projection->file.tables_count; outcome == RUN_OK && i > 0; i--) {
        struct table table;
        bool has_rows = false;
        if ((outcome = find_table(projection, i - 1, &table)) == RUN_OK) {
            outcome = find_rows(projection, &table, &has_rows);
        }
        if (outcome == RUN_OK && has_rows && !table.reset[0]) {
            outcome = lines_add(projection->run, filled, "%s", table.name);
        }
        if (outcome == RUN_OK && has_rows && strange && !table.is_own) {
            outcome = lines_add(projection->run, strange,
                                "removes the rows of %s, which this projection did not write",
                                table.name);
        }
    }
    return outcome;
}

// Foreign keys among the tables are checked only when all are empty.
static enum run_outcome delete_rows(struct projection *projection, const struct buffer *filled)
{
    bool is_sqlite = projection_is_sqlite(projection);
    LINES sql = {0};
    enum run_outcome outcome = RUN_OK;
    struct bytes name;
    for (struct bytes rest = buffer_bytes(filled); outcome == RUN_OK && lines_take(&rest, &name);) {
        outcome = is_sqlite ? lines_add(projection->run, &sql, "DELETE FROM %.*s;",
                                        (int)name.length, (const char *)name.data)
                            : lines_add(projection->run, &sql, "%sweir_%zu AS (DELETE FROM %.*s)",
                                        sql.length > 0 ? ", " : "", sql.length, (int)name.length,
                                        (const char *)name.data);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    return is_sqlite ? projection_execute(projection,
                                          "PRAGMA defer_foreign_keys = ON; %s "
                                          "PRAGMA defer_foreign_keys = OFF",
                                          lines_text(&sql))
                     : projection_execute(projection, "WITH %s SELECT", lines_text(&sql));
}

// Makes each full-text index fit the table from which it reads its text, or else empties it.
static enum run_outcome reset_indexes(struct projection *projection, bool are_rows_deleted)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        struct table table;
        outcome = find_table(projection, i, &table);
        if (outcome == RUN_OK && table.reset[0] && (are_rows_deleted || shows_other_rows(&table))) {
            outcome = projection_execute(projection, "INSERT INTO %s (%s) VALUES ('%s')",
                                         table.name, table.name, table.reset);
        }
    }
    return outcome;
}

// An index that shows rows although all tables are empty reads them from another table. A reset
// would index all of those, also the rows that no event has named.
static enum run_outcome check_contents(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        struct table table;
        bool has_rows = false;
        if ((outcome = find_table(projection, i, &table)) == RUN_OK && shows_other_rows(&table)) {
            outcome = find_any_row(projection, &table, &has_rows);
        }
        if (outcome == RUN_OK && has_rows) {
            return run_fail(projection->run, RUN_STOP,
                            "the full-text index %s would get all rows of its content table, "
                            "which is not in 'tables': add that table to 'tables' if the "
                            "projection fills it, or else create the index without 'content'",
                            table.name);
        }
    }
    return outcome;
}

// A trigger may fill one table while another is emptied.
static enum run_outcome delete_all_rows(struct projection *projection)
{
    for (int pass = 0;; pass++) {
        LINES filled = {0};
        enum run_outcome outcome = list_filled(projection, &filled, NULL);
        if (outcome != RUN_OK || filled.length == 0) {
            return outcome;
        }
        if (pass == DELETE_PASSES_MAX) {
            return run_fail(projection->run, RUN_STOP,
                            "%.*s still has rows after DELETE: stop its other writers, and check "
                            "its triggers and policies",
                            (int)strcspn(lines_text(&filled), "\n"), lines_text(&filled));
        }
        if ((outcome = delete_rows(projection, &filled)) != RUN_OK) {
            return outcome;
        }
    }
}

// A trigger may forbid DELETE, as in a ledger. RUN_CONFLICT: the next try replaces the tables.
static enum run_outcome delete_or_give_way(struct projection *projection)
{
    enum run_outcome outcome = delete_all_rows(projection);
    if (outcome == RUN_OK) {
        outcome = check_contents(projection);
    }
    if ((outcome != RUN_MISFIT && outcome != RUN_STOP) || !projection_has_setup(projection)) {
        return outcome;
    }
    run_say(projection->run, "cannot delete the old rows: %s", projection->run->failure);
    projection->must_replace = true;
    return run_fail(projection->run, RUN_CONFLICT, "the rebuild begins again");
}

static enum run_outcome run_seeds(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        const struct projection_step *step = &projection->file.setup.list[i];
        outcome = setup_step_is_seed(step) ? run_step(projection, step) : RUN_OK;
    }
    return outcome;
}

static enum run_outcome empty_tables(struct projection *projection)
{
    LINES restarts = {0};
    LINES slow_keys = {0};
    LINES objects = {0};
    enum run_outcome outcome = check_all_referrers(projection);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        outcome = catalog_list_slow_keys(projection, table, &slow_keys);
        if (outcome == RUN_OK && projection_has_setup(projection)) {
            outcome = catalog_list_restarts(projection, table, &restarts);
        }
    }
    struct bytes key;
    for (struct bytes rest = buffer_bytes(&slow_keys); lines_take(&rest, &key);) {
        run_say(projection->run,
                "the foreign key %.*s has no index, so deleting the old rows is slow",
                (int)key.length, (const char *)key.data);
    }
    // A trigger that removes a row from a full-text index fails unless the index has that row.
    if (outcome != RUN_OK || (outcome = reset_indexes(projection, false)) != RUN_OK ||
        (outcome = delete_or_give_way(projection)) != RUN_OK ||
        (outcome = reset_indexes(projection, true)) != RUN_OK ||
        (outcome = objects_list_own(projection, &objects)) != RUN_OK ||
        (outcome = objects_restart(projection, &objects)) != RUN_OK ||
        (outcome = projection_execute_lines(projection, "", &restarts)) != RUN_OK) {
        return outcome;
    }
    return run_seeds(projection);
}

static enum run_outcome begin_keeping(struct projection *projection)
{
    LINES filled = {0};
    LINES harms = {0};
    projection->tables = TABLES_EMPTIED;
    enum run_outcome outcome = projection_tables_check(projection);
    if (outcome != RUN_OK || (outcome = list_filled(projection, &filled, &harms)) != RUN_OK ||
        (filled.length > 0 &&
         (outcome = replicas_check_removal(projection, "DELETE", &harms)) != RUN_OK) ||
        (outcome = ask_about_harms(projection, &harms, "")) != RUN_OK ||
        (outcome = claim_tables(projection)) != RUN_OK ||
        (outcome = record_store(projection, RECORD_KEPT)) != RUN_OK ||
        !projection->run->is_rebuilding) {
        return outcome;
    }
    bool are_all;
    if ((outcome = empty_tables(projection)) != RUN_OK ||
        (outcome = shadows_plan(projection, &are_all)) != RUN_OK) {
        return outcome;
    }
    return begin_shadows(projection);
}

// --- Keeping the tables although `setup` has changed ---

static enum run_outcome list_definitions(struct projection *projection, struct buffer *lines)
{
    enum run_outcome outcome = catalog_list_columns(projection, lines);
    return outcome == RUN_OK ? catalog_list_defaults(projection, lines) : outcome;
}

// In PostgreSQL, temporary tables hide the real ones, so no reader waits. The caller rolls back.
static enum run_outcome try_setup(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    if (projection_is_sqlite(projection)) {
        outcome = drop_tables(projection);
    } else {
        outcome = projection_execute(projection, "SELECT set_config('search_path', 'pg_temp,' || "
                                                 "current_setting('search_path'), true)");
    }
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        const struct projection_step *step = &projection->file.setup.list[i];
        if (setup_step_is_table(step) && step->statement.created.length > 0) {
            outcome = projection_execute(projection, "%s", step->statement.sql);
        }
    }
    return outcome;
}

// Lists the columns and defaults that `setup` creates. If the trial fails, it lists none.
static enum run_outcome list_wanted(struct projection *projection, struct buffer *wanted)
{
    enum run_outcome outcome = projection_execute(projection, "SAVEPOINT weir_trial");
    if (outcome == RUN_OK && (outcome = try_setup(projection)) == RUN_OK) {
        outcome = list_definitions(projection, wanted);
    }
    if (outcome == RUN_STOP || outcome == RUN_MISFIT) {
        run_say(projection->run, "warning: cannot compare the columns with 'setup': %s",
                projection->run->failure);
    } else if (outcome != RUN_OK) {
        return outcome;
    }
    return projection_execute(projection, "ROLLBACK TO weir_trial; RELEASE weir_trial");
}

// A column of another type or default would silently change the rebuilt rows. ALTER in `setup` is
// not tried, and may be the reason for a difference, so --yes goes on.
static enum run_outcome check_accepted_setup(struct projection *projection)
{
    struct connect_run *run = projection->run;
    LINES present = {0};
    LINES wanted = {0};
    enum run_outcome outcome = list_definitions(projection, &present);
    if (outcome != RUN_OK || (outcome = list_wanted(projection, &wanted)) != RUN_OK) {
        return outcome;
    }
    bool differs = false;
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&wanted); lines_take(&rest, &line);) {
        if (!lines_have(&present, "", line)) {
            differs = true;
            run_say(run, "'setup' has %.*s, but the table does not", (int)line.length,
                    (const char *)line.data);
        }
    }
    if (differs && !projection->options->is_sure) {
        return run_fail(run, RUN_STOP,
                        "--accept-changes does not run 'setup', so alter the tables first, or "
                        "leave that option out to replace them. To fill them as they are, add "
                        "--yes");
    }
    if (record_has_other_setup(projection)) {
        run_say(run, "'setup' has changed, but was not run. The tables keep their own columns, "
                     "constraints and indexes");
    }
    return RUN_OK;
}

// --- Transactions ---

enum run_outcome projection_tables_start(struct projection *projection, bool is_same_file)
{
    size_t count = 0; // of the tables that exist
    enum run_outcome outcome = record_load(projection);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        struct table table;
        outcome = find_table(projection, i, &table);
        count += table.kind[0] != '\0';
    }
    bool are_current = is_same_file;
    if (outcome == RUN_OK && projection->record.length > 0) {
        outcome = record_check_tables(projection, &are_current);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    projection->can_keep = count == projection->file.tables_count && !projection->must_replace &&
                           setup_is_repeatable(&projection->file.setup);
    bool can_keep = projection->can_keep && (are_current || projection->run->accepts_changes);
    if (can_keep && !are_current && projection->file.setup.count > 0 &&
        ((outcome = projection_tables_check(projection)) != RUN_OK ||
         (outcome = check_accepted_setup(projection)) != RUN_OK)) {
        return outcome;
    }
    return can_keep || !projection_has_setup(projection) ? begin_keeping(projection)
                                                         : begin_replacing(projection, count > 0);
}

enum run_outcome projection_tables_finish(struct projection *projection)
{
    // A table with pending checks cannot be renamed or dropped.
    enum run_outcome outcome = projection->shadows_count > 0
                                   ? projection_execute(projection, "SET CONSTRAINTS ALL IMMEDIATE")
                                   : RUN_OK;
    if (outcome == RUN_OK && projection->tables == TABLES_REPLACED_AT_END &&
        (outcome = shadows_rename(projection)) == RUN_OK) {
        outcome = replace_tables(projection);
    }
    return outcome == RUN_OK ? shadows_finish(projection) : outcome;
}

enum run_outcome projection_tables_accept(struct projection *projection)
{
    LINES filled = {0};
    LINES strange = {0};
    enum run_outcome outcome = record_load(projection);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        struct table table;
        outcome = find_table(projection, i, &table);
        if (outcome == RUN_OK && !table.kind[0]) {
            return fail_missing(projection, &table);
        }
    }
    if (outcome != RUN_OK || (outcome = list_filled(projection, &filled, &strange)) != RUN_OK ||
        (outcome = claim_tables(projection)) != RUN_OK) {
        return outcome;
    }
    struct bytes line;
    for (struct bytes rest = buffer_bytes(&strange); lines_take(&rest, &line);) {
        run_say(projection->run,
                "warning: a rebuild will not ask before it %.*s. To keep them, take that "
                "table out of 'tables'",
                (int)line.length, (const char *)line.data);
    }
    return record_store(projection, RECORD_KEPT);
}
