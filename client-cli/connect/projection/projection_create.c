// --drop loses all that others have added to the tables, and the user has asked for that. It only
// refuses if the harm would reach further: to subscribers, to rows that a policy hides, or to
// objects outside `tables`. No DROP has CASCADE, so PostgreSQL protects all other dependents.
#include "client-cli/connect/projection/projection_create.h"

#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_locks.h"
#include "client-cli/connect/projection/projection_objects.h"
#include "client-cli/connect/projection/projection_record.h"
#include "client-cli/connect/projection/projection_setup.h"

#define MIGRATE_ADVICE                                                                             \
    "Nothing was changed: remove that cause, or alter the tables yourself and use "                \
    "--accept-changes instead of --drop"

static enum run_outcome check_droppable(struct projection *projection, const char *table)
{
    LINES reasons = {0};
    bool is_created;
    enum run_outcome outcome = record_find_created(projection, table, &is_created);
    if (outcome == RUN_OK) {
        outcome = is_created
                      ? catalog_list_obstacles(projection, table, &reasons)
                      : lines_add(projection->run, &reasons, "the projection did not create it");
    }
    if (outcome == RUN_OK && reasons.length > 0) {
        return run_fail(projection->run, RUN_STOP, "cannot drop %s, because %.*s. " MIGRATE_ADVICE,
                        table, (int)strcspn(lines_text(&reasons), "\n"), lines_text(&reasons));
    }
    return outcome == RUN_OK ? catalog_check_referrers(projection, table) : outcome;
}

static enum run_outcome check_all_droppable(struct projection *projection)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        const char *table = projection->file.tables[i];
        char kind[WORD_SIZE];
        if ((outcome = catalog_find_table(projection, table, kind)) == RUN_OK && kind[0]) {
            outcome = check_droppable(projection, table);
        }
    }
    return outcome;
}

static enum run_outcome drop_tables(struct projection *projection)
{
    LINES drops = {0};
    enum run_outcome outcome = catalog_list_drops(projection, &drops);
    if (outcome != RUN_OK || !projection_is_sqlite(projection)) {
        return outcome == RUN_OK ? projection_execute_lines(projection, "", &drops) : outcome;
    }
    // SQLite deletes the rows first, which the foreign keys among the tables must not prevent.
    return projection_execute(projection,
                              "PRAGMA defer_foreign_keys = ON; %s PRAGMA defer_foreign_keys = OFF",
                              lines_text(&drops));
}

// A migration may have committed while the rebuild waited for the locks, so it checks again.
static enum run_outcome lock_and_drop(struct projection *projection)
{
    LINES locks = {0};
    enum run_outcome outcome = catalog_list_locks(projection, &locks);
    if (outcome != RUN_OK ||
        (outcome = projection_execute_lines(projection, "", &locks)) != RUN_OK ||
        (outcome = check_all_droppable(projection)) != RUN_OK) {
        return outcome;
    }
    if ((outcome = drop_tables(projection)) == RUN_STOP) {
        return run_fail(projection->run, RUN_STOP, "%s. " MIGRATE_ADVICE, projection->run->failure);
    }
    return outcome;
}

static enum run_outcome drop_all(struct projection *projection, const struct buffer *objects)
{
    LINES tables = {0};
    enum run_outcome outcome = check_all_droppable(projection);
    if (outcome != RUN_OK || (outcome = catalog_list_tables(projection, &tables)) != RUN_OK ||
        (outcome = locks_run_step(projection, &tables, lock_and_drop)) != RUN_OK) {
        return outcome;
    }
    return objects_drop(projection, objects);
}

static enum run_outcome run_setup_step(struct projection *projection,
                                       const struct projection_step *step)
{
    struct connect_run *run = projection->run;
    enum run_outcome outcome = projection_locate_failure(
        projection, step, projection_execute(projection, "%s", step->statement.sql));
    if (outcome != RUN_STOP || !run->is_rebuilding) {
        return outcome;
    }
    const char *clause = setup_step_missing_clause(step);
    if (clause) {
        return run_fail(run, RUN_STOP, "%s. 'setup' must be able to run again, so write %s",
                        run->failure, clause);
    }
    struct setup_object object;
    if (!projection_is_dropping(projection) && setup_step_find_object(step, &object)) {
        return run_fail(run, RUN_STOP, "%s. If an earlier 'setup' made it, add --drop",
                        run->failure);
    }
    return outcome;
}

static enum run_outcome run_setup(struct projection *projection)
{
    const struct projection_file *file = &projection->file;
    enum run_outcome outcome = projection->ready_setup
                                   ? projection_execute(projection, "%s", projection->ready_setup)
                                   : RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < file->setup.count; i++) {
        outcome = run_setup_step(projection, &file->setup.list[i]);
    }
    for (size_t i = 0; outcome == RUN_OK && i < file->tables_count; i++) {
        char kind[WORD_SIZE];
        outcome = catalog_find_table(projection, file->tables[i], kind);
        if (outcome == RUN_OK && !kind[0]) {
            return run_fail(projection->run, RUN_STOP,
                            "'setup' does not create the table %s: remove it from 'tables'",
                            file->tables[i]);
        }
    }
    return outcome;
}

enum run_outcome projection_create_tables(struct projection *projection)
{
    LINES objects = {0};
    enum run_outcome outcome = objects_list_own(projection, &objects);
    if (outcome == RUN_OK && projection_is_dropping(projection)) {
        outcome = drop_all(projection, &objects);
    }
    if (outcome != RUN_OK || (outcome = objects_restart(projection, &objects)) != RUN_OK ||
        (outcome = run_setup(projection)) != RUN_OK) {
        return outcome;
    }
    return record_store_created(projection, &objects);
}
