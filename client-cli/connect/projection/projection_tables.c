// A rebuild deletes the rows and keeps the tables, with their grants, indexes, policies and views.
// DELETE is the only way in PostgreSQL that blocks no reader, and leaves older snapshots their
// rows: TRUNCATE and DROP do neither. If that would not give the rows of a first run, the rebuild
// refuses. `setup` runs only if none of the tables exists, or with --drop.
//
// weir_tables records which projection fills a table, since a rebuild may clear only its own.
#include "client-cli/connect/projection/projection_tables.h"

#include "client-cli/common/confirm.h"
#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_create.h"
#include "client-cli/connect/projection/projection_objects.h"
#include "client-cli/connect/projection/projection_record.h"
#include "client-cli/connect/projection/projection_replicas.h"
#include "client-cli/connect/projection/projection_setup.h"
#include "client-cli/connect/projection/projection_shadow.h"

enum { DELETE_PASSES_MAX = 8 };

#define DROP_ADVICE "add --drop, which creates them again and loses all that others have added"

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
                    projection_has_setup(projection) ? "use --rebuild --drop"
                                                     : "add 'setup' to the file");
}

// Checks a table that `setup` describes.
static enum run_outcome check_own(struct projection *projection, const struct table *table)
{
    const char *name = projection->options->name;
    if (projection->run->accepts_changes && projection->record.length > 0 &&
        projection->run->is_rebuilding && !projection_is_dropping(projection)) {
        return RUN_OK; // a migration may have added it, and the rebuild asks about its rows
    }
    if (table->kind[0] && !table->is_own) {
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
            outcome = projection_has_setup(projection) ? check_own(projection, &table)
                                                       : check_fillable(projection, &table);
        }
    }
    return outcome;
}

// Each line of `harms` continues "the rebuild". No lock is held while the user thinks.
static enum run_outcome ask_about_harms(struct projection *projection, const struct buffer *harms)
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
        return run_fail(run, RUN_STOP, "nothing was changed: add --yes to go on");
    }
    if (confirm(run->cli, "Continue?", projection->options->is_sure) != 0) {
        return run_fail(run, RUN_STOP, "nothing was changed");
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

// Shadows only save time, unless a table keeps its old rows until the end. Making them for new
// tables deletes rows, which a published table without a key refuses even if it is empty.
static enum run_outcome begin_shadows(struct projection *projection)
{
    if (projection->shadows_count == 0) {
        return RUN_OK;
    }
    enum run_outcome outcome = projection_execute(projection, "SAVEPOINT weir_shadows");
    if (outcome == RUN_OK && (outcome = shadows_create(projection)) == RUN_STOP &&
        projection->truncated.length == 0) {
        run_say(projection->run,
                "cannot work in temporary copies, so thousands of updates of one row are slow: %s",
                projection->run->failure);
        shadows_forget(projection);
        outcome = projection_execute(projection, "ROLLBACK TO weir_shadows");
    }
    return outcome == RUN_OK ? projection_execute(projection, "RELEASE weir_shadows") : outcome;
}

static enum run_outcome begin_creating(struct projection *projection, bool has_tables)
{
    enum run_outcome outcome = projection_create_tables(projection);
    if (outcome != RUN_OK || (outcome = claim_tables(projection)) != RUN_OK ||
        !projection->run->is_rebuilding) {
        return outcome;
    }
    LINES harms = {0};
    if (projection->record.length > 0 &&
        ((outcome = replicas_check_removal(projection, &harms)) != RUN_OK ||
         (outcome = ask_about_harms(projection, &harms)) != RUN_OK)) {
        return outcome;
    }
    if (has_tables && !projection_is_sqlite(projection)) {
        run_say(projection->run, "readers of the tables wait until the rebuild ends");
    }
    outcome = shadows_plan(projection);
    return outcome == RUN_OK ? begin_shadows(projection) : outcome;
}

// --- Keeping the tables ---

// Lists the tables with rows to delete, last first. `strange` gets those of other writers, or is
// NULL.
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
        bool is_truncated = false;
        if (outcome == RUN_OK && has_rows && !table.reset[0] &&
            (outcome = replicas_find_truncated(projection, table.name, &is_truncated)) == RUN_OK &&
            !is_truncated) {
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

// A trigger may forbid DELETE, as in a ledger.
static enum run_outcome delete_or_refuse(struct projection *projection)
{
    enum run_outcome outcome = delete_all_rows(projection);
    if (outcome == RUN_OK) {
        outcome = check_contents(projection);
    }
    if (outcome != RUN_MISFIT && outcome != RUN_STOP) {
        return outcome;
    }
    return run_fail(projection->run, RUN_STOP,
                    "the tables cannot be emptied, so they stay as they are: %s. Remove that "
                    "cause%s",
                    projection->run->failure,
                    projection_has_setup(projection) ? ", or " DROP_ADVICE : "");
}

static enum run_outcome run_seeds(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.setup.count; i++) {
        const struct projection_step *step = &projection->file.setup.list[i];
        if (setup_step_is_seed(step)) {
            outcome = projection_locate_failure(projection, step,
                                                shadows_execute(projection, step->statement.sql));
        }
    }
    return outcome;
}

static enum run_outcome empty_tables(struct projection *projection)
{
    LINES restarts = {0};
    LINES slow_keys = {0};
    LINES objects = {0};
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        if ((outcome = catalog_check_referrers(projection, table)) == RUN_OK) {
            outcome = catalog_list_slow_keys(projection, table, &slow_keys);
        }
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
        (outcome = delete_or_refuse(projection)) != RUN_OK ||
        (outcome = reset_indexes(projection, true)) != RUN_OK ||
        (outcome = objects_list_own(projection, &objects)) != RUN_OK ||
        (outcome = objects_restart(projection, &objects)) != RUN_OK) {
        return outcome;
    }
    return projection_execute_lines(projection, "", &restarts);
}

// Decides how the old rows go, and asks if that harms others.
static enum run_outcome plan_removal(struct projection *projection)
{
    LINES shadowed = {0};
    LINES filled = {0};
    LINES harms = {0};
    enum run_outcome outcome = shadows_plan(projection);
    if (outcome != RUN_OK || (outcome = shadows_list_tables(projection, &shadowed)) != RUN_OK ||
        (outcome = replicas_plan(projection, &shadowed)) != RUN_OK ||
        (outcome = list_filled(projection, &filled, &harms)) != RUN_OK ||
        (outcome = catalog_list_hidden(projection, &harms)) != RUN_OK ||
        (filled.length + projection->truncated.length > 0 &&
         (outcome = replicas_check_removal(projection, &harms)) != RUN_OK) ||
        (outcome = ask_about_harms(projection, &harms)) != RUN_OK) {
        return outcome;
    }
    struct bytes name;
    for (struct bytes rest = buffer_bytes(&projection->truncated); lines_take(&rest, &name);) {
        run_say(projection->run,
                "DELETE might not reach the subscribers, so the last step truncates %.*s. Its "
                "readers wait for that step, and an earlier REPEATABLE READ transaction finds it "
                "empty",
                (int)name.length, (const char *)name.data);
    }
    return RUN_OK;
}

static enum run_outcome begin_keeping(struct projection *projection)
{
    bool is_rebuilding = projection->run->is_rebuilding;
    enum run_outcome outcome = is_rebuilding ? plan_removal(projection) : RUN_OK;
    if (outcome != RUN_OK || (outcome = claim_tables(projection)) != RUN_OK ||
        (outcome = record_store(projection)) != RUN_OK || !is_rebuilding ||
        (outcome = empty_tables(projection)) != RUN_OK ||
        (outcome = begin_shadows(projection)) != RUN_OK) {
        return outcome;
    }
    return run_seeds(projection);
}

// --- Deciding whether the tables can be kept ---

// Returns what has changed since the record was stored, or NULL.
static const char *name_change(const struct projection *projection, bool is_same_file,
                               bool has_other_columns)
{
    if (!is_same_file && record_has_other_setup(projection)) {
        return has_other_columns ? "'setup' and the columns have changed" : "'setup' has changed";
    }
    if (!is_same_file && projection->record.length == 0) {
        return "'setup' may have changed, and weir_definitions has no record of the old one";
    }
    return has_other_columns ? "the columns have changed" : NULL;
}

// In version 1.3.0, --accept-changes could store the new file in the position, but not in the
// record.
static enum run_outcome check_keepable(struct projection *projection, bool is_same_file)
{
    struct connect_run *run = projection->run;
    const struct projection_step *step = setup_find_unrepeatable(&projection->file.setup);
    if (step) {
        return run_fail(run, RUN_STOP,
                        "%s:%d: the tables cannot be emptied and refilled without running this "
                        "part of 'setup', so they stay as they are: " DROP_ADVICE
                        ". If the rows need nothing of 'setup', remove it from the file instead",
                        projection->options->file, step->line);
    }
    bool has_other_columns;
    enum run_outcome outcome = record_find_other_columns(projection, &has_other_columns);
    const char *change = name_change(projection, is_same_file, has_other_columns);
    if (outcome == RUN_OK && change && !run->accepts_changes) {
        return run_fail(
            run, RUN_STOP,
            "%s, so the tables stay as they are. %s add --accept-changes; or " DROP_ADVICE, change,
            projection->options->file ? "Make them and 'setup' match, and"
                                      : "If the rows still fit,");
    }
    if (outcome == RUN_OK && record_has_other_setup(projection)) {
        run_say(run, "'setup' has changed, but was not run. The tables keep their own columns, "
                     "constraints and indexes");
    }
    return outcome;
}

// --- Transactions ---

enum run_outcome projection_tables_start(struct projection *projection, bool is_same_file)
{
    struct table missing = {0};
    bool has_tables = false;
    buffer_clear(&projection->truncated);
    enum run_outcome outcome = record_load(projection);
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        struct table table;
        outcome = find_table(projection, i, &table);
        has_tables |= table.kind[0] != '\0';
        missing = table.kind[0] ? missing : table;
    }
    if (outcome != RUN_OK || (outcome = projection_tables_check(projection)) != RUN_OK) {
        return outcome;
    }
    projection->are_tables_kept = has_tables && !projection_is_dropping(projection);
    if (!projection->are_tables_kept) {
        return begin_creating(projection, has_tables);
    }
    if (missing.name) {
        return fail_missing(projection, &missing);
    }
    outcome = projection_has_setup(projection) ? check_keepable(projection, is_same_file) : RUN_OK;
    return outcome == RUN_OK ? begin_keeping(projection) : outcome;
}

enum run_outcome projection_tables_finish(struct projection *projection)
{
    // A table with pending checks cannot be dropped.
    enum run_outcome outcome = projection->shadows_count > 0
                                   ? projection_execute(projection, "SET CONSTRAINTS ALL IMMEDIATE")
                                   : RUN_OK;
    if (outcome == RUN_OK) {
        outcome = replicas_truncate(projection);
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
    return record_store(projection);
}
