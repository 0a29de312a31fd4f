// The sink of `weir project`. Each transaction first updates the projection's row in weir_positions
// by compare-and-set. That locks out other processes, and applies each event exactly once. If a
// transaction has several batches, the first only locks the row, and the last moves it.
//
// A rebuild is one transaction, so readers keep the old rows and a failure changes nothing. Where
// the loop would commit, the rebuild only checks deferred constraints. If events may be skipped, a
// savepoint stands in for each of the loop's transactions.
//
// weir_progress repeats the cursor in a form that SQL can compare with an id.
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "client-cli/common/pattern_hint.h"
#include "client-cli/connect/database/postgres.h"
#include "client-cli/connect/projection/absent_parameters.h"
#include "client-cli/connect/projection/projection_catalog.h"
#include "client-cli/connect/projection/projection_record.h"
#include "client-cli/connect/projection/projection_shadow.h"
#include "client-cli/connect/projection/projection_tables.h"
#include "client-cli/connect/projection/projection_writes.h"
#include "proto/base/hash.h"
#include "proto/model/reading/resume_cursor.h"

enum {
    // Each update of a row gets slower with the number of its updates in the same transaction.
    POSTGRES_EVENTS_MAX = 1000,
    ID_COUNTER_DIGITS = 20,
};

struct dialect {
    const char *exclude; // other projections that create tables; NULL: `begin` does that
    const char *id_type;
    const char *time_type;
    const char *json_type;
    const char *blob_type;
};

static const struct dialect sqlite_dialect = {
    .id_type = "text",
    .time_type = "text",
    .json_type = "text",
    .blob_type = "blob",
};

static const struct dialect postgres_dialect = {
    .exclude = "SELECT pg_advisory_xact_lock(hashtext('weir_positions'))",
    .id_type = "text COLLATE \"C\"",
    .time_type = "timestamptz",
    .json_type = "jsonb",
    .blob_type = "bytea",
};

static const struct parameter ready_columns[] = {
    {.kind = PARAMETER_ID},
    {.kind = PARAMETER_NAMESPACE},
    {.kind = PARAMETER_NUMBER},
    {.kind = PARAMETER_TIME},
    {.kind = PARAMETER_TYPE},
    {.kind = PARAMETER_PARENT},
    {.kind = PARAMETER_ATTRIBUTES},
    {.kind = PARAMETER_DATA_IF_TEXT},
    {.kind = PARAMETER_DATA_IF_BINARY},
};
enum { READY_COLUMNS_COUNT = sizeof ready_columns / sizeof *ready_columns };

// --- weir's own tables ---

// Existing tables are not created again, since that would need the right to create them.
static enum run_outcome create_own_tables(struct projection *projection)
{
    char progress[2 * WORD_SIZE];
    snprintf(progress, sizeof progress,
             "name text, actor text, id %s NOT NULL, PRIMARY KEY (name, actor)",
             projection->dialect->id_type);
    const char *const tables[][2] = {
        {"weir_positions", "name text PRIMARY KEY, version bigint NOT NULL, "
                           "definition text NOT NULL, owner text NOT NULL, cluster text NOT NULL, "
                           "cursor text NOT NULL, applied text NOT NULL"},
        {"weir_progress", progress},
        {"weir_tables", "table_name text PRIMARY KEY, name text NOT NULL"},
        {"weir_definitions",
         "name text, place integer, line text NOT NULL, PRIMARY KEY (name, place)"},
    };
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < sizeof tables / sizeof *tables; i++) {
        char kind[WORD_SIZE];
        outcome = catalog_find_table(projection, tables[i][0], kind);
        if (outcome == RUN_OK && !kind[0]) {
            outcome = projection_execute(projection, "CREATE TABLE IF NOT EXISTS %s (%s)",
                                         tables[i][0], tables[i][1]);
        }
    }
    return outcome;
}

// Begins a transaction in which no other projection creates tables.
static enum run_outcome begin_alone(struct projection *projection)
{
    struct database *database = projection->database;
    enum run_outcome outcome = database->begin(database);
    if (outcome == RUN_OK && projection->dialect->exclude) {
        outcome = database->script(database, projection->dialect->exclude);
    }
    return outcome == RUN_OK ? create_own_tables(projection) : outcome;
}

// --- The position ---

static uint64_t number_of(const struct database_value *value, int base)
{
    char text[WORD_SIZE];
    projection_copy_value(value, text, sizeof text);
    return strtoull(text, NULL, base);
}

static enum run_outcome keep_position(void *context, struct database_row row)
{
    struct connect_position *position = context;
    position->version = number_of(&row.values[0], 10);
    position->definition = number_of(&row.values[1], 16);
    position->owner = (uint32_t)number_of(&row.values[2], 16);
    projection_copy_value(&row.values[3], position->cluster, sizeof position->cluster);
    position->cursor = strndup((const char *)row.values[4].bytes.data, row.values[4].bytes.length);
    position->applied = strndup((const char *)row.values[5].bytes.data, row.values[5].bytes.length);
    return RUN_OK;
}

static enum run_outcome read_position(struct projection *projection,
                                      struct connect_position *position)
{
    char kind[WORD_SIZE];
    enum run_outcome outcome = catalog_find_table(projection, "weir_positions", kind);
    if (outcome != RUN_OK || !kind[0]) {
        return outcome;
    }
    struct database_value values[QUERY_PARAMETERS_MAX];
    outcome = projection->database->query(
        projection->database,
        "SELECT version, definition, owner, cluster, cursor, applied "
        "FROM weir_positions WHERE name = $1",
        projection_row_of(TEXTS(projection->options->name), values), keep_position, position);
    if (position->version > 0 && (!position->cursor || !position->applied)) {
        return run_fail(projection->run, RUN_NO_MEMORY, "out of memory");
    }
    return outcome;
}

// Refuses a first run before it leaves a bookmark in weir.
static enum run_outcome check_first_run(struct projection *projection,
                                        struct connect_position *position)
{
    enum run_outcome outcome = projection_tables_check(projection);
    if (outcome != RUN_STOP) {
        return outcome;
    }
    // Another process may have just created the tables, together with the position.
    outcome = read_position(projection, position);
    return outcome == RUN_OK && position->version == 0 ? RUN_STOP : outcome;
}

static enum run_outcome projection_load(struct sink *sink, struct connect_position *position)
{
    struct projection *projection = (struct projection *)sink;
    struct connect_position stored = {0};
    enum run_outcome outcome = read_position(projection, &stored);
    if (outcome == RUN_OK && stored.version == 0) {
        outcome = check_first_run(projection, &stored);
    }
    if (outcome != RUN_OK) {
        connect_position_deinit(&stored);
        return outcome;
    }
    connect_position_deinit(position);
    *position = stored;
    return RUN_OK;
}

// Only then can the cursor go back, or lose an actor.
static bool begins_anew(const struct sink_batch *batch)
{
    return batch->starts_over || strcmp(batch->previous->cluster, batch->next->cluster) != 0;
}

static enum run_outcome move_position(struct projection *projection, const struct sink_batch *batch)
{
    const struct connect_position *next = batch->next;
    const char *name = projection->options->name;
    char previous[WORD_SIZE];
    char version[WORD_SIZE];
    char definition[WORD_SIZE];
    char owner[WORD_SIZE];
    snprintf(previous, sizeof previous, "%" PRIu64, batch->previous->version);
    snprintf(version, sizeof version, "%" PRIu64, next->version);
    snprintf(definition, sizeof definition, "%016" PRIx64, next->definition);
    snprintf(owner, sizeof owner, "%08" PRIx32, next->owner);
    char moved[WORD_SIZE] = "";
    enum run_outcome outcome;
    if (batch->previous->version == 0) {
        outcome = projection_query_word(
            projection,
            "INSERT INTO weir_positions VALUES ($1, $2, $3, $4, $5, $6, $6) "
            "ON CONFLICT DO NOTHING RETURNING name",
            TEXTS(name, version, definition, owner, next->cluster, next->cursor), moved);
    } else {
        bool is_idle = batch->count == 0 && !batch->continues && !begins_anew(batch);
        outcome = projection_query_word(
            projection,
            "UPDATE weir_positions "
            "SET version = $2, definition = $3, owner = $4, cluster = $5, cursor = $6, "
            "applied = CASE WHEN $9 = 'idle' THEN applied ELSE $6 END "
            "WHERE name = $1 AND version = $7 AND cursor = $8 RETURNING name",
            TEXTS(name, version, definition, owner, next->cluster, next->cursor, previous,
                  batch->previous->cursor, is_idle ? "idle" : ""),
            moved);
    }
    if (outcome == RUN_OK && !moved[0]) {
        return run_fail(projection->run, RUN_CONFLICT, "another process has moved the position");
    }
    return outcome;
}

static enum run_outcome store_progress(struct projection *projection,
                                       const struct sink_batch *batch)
{
    struct database *database = projection->database;
    const char *name = projection->options->name;
    struct version_vector cursor = {0};
    enum run_outcome outcome = RUN_OK;
    int err = resume_cursor_parse(bytes_of_text(batch->next->cursor), &cursor, NULL, NULL);
    if (err != 0) {
        outcome = run_fail(projection->run, err == ERR_MEMORY ? RUN_NO_MEMORY : RUN_STOP,
                           "cannot read the cursor: %s", err_text(err));
    } else if (begins_anew(batch)) {
        outcome = projection_query_word(projection, "DELETE FROM weir_progress WHERE name = $1",
                                        TEXTS(name), NULL);
    }
    for (size_t i = 0; outcome == RUN_OK && i < cursor.count; i++) {
        char id[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format((struct event_id){cursor.entries[i].counter, cursor.entries[i].actor}, id);
        struct database_value values[QUERY_PARAMETERS_MAX];
        outcome = database->queue(
            database, projection->set_progress,
            projection_row_of(TEXTS(name, id + ID_COUNTER_DIGITS, id), values), SIZE_MAX);
    }
    version_vector_deinit(&cursor);
    return outcome == RUN_OK ? database->flush(database) : outcome;
}

// --- Batches ---

static enum run_outcome prepare_statements(struct projection *projection)
{
    struct database *database = projection->database;
    enum run_outcome outcome =
        database->prepare(database,
                          "INSERT INTO weir_progress VALUES ($1, $2, $3) "
                          "ON CONFLICT (name, actor) DO UPDATE SET id = excluded.id",
                          &projection->set_progress);
    if (outcome == RUN_OK && !projection->options->file) {
        outcome = database->prepare_insert(database, projection->ready_table, READY_COLUMNS_COUNT,
                                           &projection->insert_event);
    }
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.events.count; i++) {
        struct projection_step *step = &projection->file.events.list[i];
        if (step->statement.sql) {
            outcome =
                projection_locate_failure(projection, step, shadows_prepare(projection, step));
        }
    }
    projection->is_prepared = outcome == RUN_OK;
    return outcome;
}

static bool has_savepoint(const struct projection *projection, const struct sink_batch *batch)
{
    return projection->run->is_rebuilding && projection->options->skips_misfits &&
           !batch->starts_over;
}

// A rebuild takes long, so it must not keep other projections from creating tables.
static enum run_outcome projection_lock(struct sink *sink)
{
    struct projection *projection = (struct projection *)sink;
    struct database *database = projection->database;
    enum run_outcome outcome = begin_alone(projection);
    if (outcome != RUN_OK || (outcome = database->commit(database)) != RUN_OK ||
        (outcome = database->begin(database)) != RUN_OK) {
        return outcome;
    }
    return projection_query_word(projection,
                                 "UPDATE weir_positions SET version = version WHERE name = $1",
                                 TEXTS(projection->options->name), NULL);
}

static enum run_outcome begin_transaction(struct projection *projection,
                                          const struct sink_batch *batch)
{
    struct database *database = projection->database;
    if (has_savepoint(projection, batch)) {
        return database->script(database, "SAVEPOINT weir_batch");
    }
    if (projection->run->is_rebuilding || batch->accepts_changes) {
        return RUN_OK; // projection_lock has begun it
    }
    return batch->starts_over ? begin_alone(projection) : database->begin(database);
}

static enum run_outcome ready_tables(struct projection *projection, const struct sink_batch *batch)
{
    if (!batch->starts_over && !batch->accepts_changes) {
        return RUN_OK;
    }
    const struct patterns *patterns = &projection->file.patterns;
    if (projection->options->file) {
        pattern_hint(projection->run->cli, patterns->texts, patterns->count);
    }
    projection->is_prepared = false;
    if (!batch->starts_over) {
        return projection_tables_accept(projection);
    }
    enum run_outcome outcome = projection_lift_timeout(projection);
    if (outcome == RUN_OK) {
        outcome = projection_tables_start(projection,
                                          batch->previous->definition == batch->next->definition);
    }
    return outcome == RUN_OK ? projection_restore_timeout(projection) : outcome;
}

// Returns the advice for statements that do not fit the tables.
static const char *mismatch_advice(const struct projection *projection,
                                   const struct sink_batch *batch)
{
    if (!projection_has_setup(projection)) {
        return "";
    }
    if (batch->starts_over && !projection->are_tables_kept) {
        return ""; // `setup` has just run
    }
    return projection->run->accepts_changes
               ? "; --accept-changes does not run 'setup', so alter the tables first"
               : "; if the tables were changed, --rebuild --drop makes them again";
}

// Does all that precedes the events in the transaction.
static enum run_outcome begin_batch(struct projection *projection, const struct sink_batch *batch)
{
    if (batch->continues && batch->stays_open) {
        return RUN_OK;
    }
    enum run_outcome outcome = batch->continues ? RUN_OK : begin_transaction(projection, batch);
    if (outcome == RUN_OK) {
        outcome = move_position(projection, batch);
    }
    if (outcome == RUN_OK) {
        outcome = ready_tables(projection, batch);
    }
    LINES written = {0};
    if (outcome == RUN_OK && !projection->is_prepared &&
        (outcome = writes_list_earlier(projection, &written)) == RUN_OK) {
        outcome = prepare_statements(projection);
        if (outcome == RUN_STOP) {
            return run_fail(projection->run, RUN_STOP, "%s%s", projection->run->failure,
                            mismatch_advice(projection, batch));
        }
        if (outcome == RUN_OK) {
            outcome = writes_check_statements(projection, &written);
        }
    }
    if (outcome == RUN_OK && !batch->stays_open) {
        outcome = store_progress(projection, batch);
    }
    return outcome == RUN_MISFIT ? RUN_STOP : outcome; // no event is to blame
}

static enum run_outcome end_transaction(struct projection *projection,
                                        const struct sink_batch *batch)
{
    struct database *database = projection->database;
    if (!projection->run->is_rebuilding) {
        return database->commit(database);
    }
    enum run_outcome outcome =
        database->check_deferred
            ? database->check_deferred(database)
            : database->script(database,
                               "SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED");
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (has_savepoint(projection, batch)) {
        outcome = database->script(database, "RELEASE weir_batch");
    }
    if (outcome == RUN_OK) {
        outcome = shadows_compact(projection);
    }
    return outcome == RUN_MISFIT ? RUN_STOP : outcome;
}

// On success run->failure is unchanged.
static enum run_outcome undo_transaction(struct projection *projection,
                                         const struct sink_batch *batch)
{
    struct connect_run *run = projection->run;
    struct database *database = projection->database;
    if (!has_savepoint(projection, batch)) {
        return database->rollback(database);
    }
    char failure[RUN_FAILURE_SIZE];
    memcpy(failure, run->failure, sizeof failure);
    enum run_outcome outcome = database->flush(database);
    if (outcome == RUN_OK || outcome == RUN_MISFIT) {
        outcome = database->script(database, "ROLLBACK TO weir_batch; RELEASE weir_batch");
    }
    if (outcome == RUN_STOP && projection_is_sqlite(projection)) {
        return run_fail(run, RUN_STOP,
                        "%s. The statement has rolled the whole rebuild back, so the event cannot "
                        "be skipped: write ABORT instead of ROLLBACK",
                        failure);
    }
    if (outcome == RUN_OK) {
        memcpy(run->failure, failure, sizeof failure);
    }
    return outcome;
}

static enum run_outcome queue_statement(struct projection *projection, size_t prepared,
                                        const struct parameter *parameters, size_t count,
                                        struct sink_batch *batch, size_t index)
{
    struct database *database = projection->database;
    struct database_row row;
    struct reason reason;
    reason_clear(&reason);
    int err = parameter_values_fill(&projection->values, parameters, count, &batch->events[index],
                                    &row, &reason);
    if (err == 0) {
        return database->queue(database, prepared, row, index);
    }
    if (err == ERR_MEMORY) {
        return run_fail(projection->run, RUN_NO_MEMORY, "out of memory");
    }
    enum run_outcome outcome = database->flush(database); // an earlier event may be refused too
    if (outcome != RUN_OK) {
        return outcome;
    }
    batch->refused = index;
    return run_fail(projection->run, RUN_MISFIT, "%s", reason.text);
}

// Returns the steps of a type, which are adjacent.
static struct projection_steps steps_of(const struct projection_steps *all, struct bytes type)
{
    struct projection_steps found = {0};
    for (size_t i = 0; i < all->count; i++) {
        if (bytes_equal(all->list[i].type, type) && found.count++ == 0) {
            found.list = &all->list[i];
        }
    }
    return found;
}

static enum run_outcome queue_event(struct projection *projection, struct sink_batch *batch,
                                    size_t index)
{
    if (!projection->options->file) {
        return queue_statement(projection, projection->insert_event, ready_columns,
                               READY_COLUMNS_COUNT, batch, index);
    }
    const struct projection_steps *all = &projection->file.events;
    struct projection_steps steps = steps_of(all, parameter_type_of(&batch->events[index]));
    if (!steps.list) {
        steps = steps_of(all, bytes_of_text(PROJECTION_OTHER_TYPES));
    }
    if (!steps.list || !steps.list[0].statement.sql) {
        batch->ignored++;
        return RUN_OK;
    }
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < steps.count; i++) {
        const struct projection_step *step = &steps.list[i];
        absent_parameters_note(&step->statement, &batch->events[index]);
        outcome = queue_statement(projection, step->prepared, step->statement.parameters,
                                  step->statement.parameters_count, batch, index);
    }
    return outcome;
}

static enum run_outcome projection_write(struct sink *sink, struct sink_batch *batch)
{
    struct projection *projection = (struct projection *)sink;
    struct database *database = projection->database;
    enum run_outcome outcome = begin_batch(projection, batch);
    for (size_t i = 0; outcome == RUN_OK && i < batch->count; i++) {
        outcome = queue_event(projection, batch, i);
    }
    if (outcome == RUN_OK) {
        outcome = database->flush(database);
    }
    absent_parameters_end_batch(&projection->file, projection->run, batch);
    if (outcome == RUN_MISFIT && batch->refused == SIZE_MAX) {
        batch->refused = database->refused_tag;
    }
    if (outcome == RUN_OK && !batch->stays_open) {
        outcome = end_transaction(projection, batch);
    }
    if (outcome == RUN_OK && batch->accepts_changes && projection->options->file) {
        record_say_changes(projection);
    }
    if (outcome == RUN_MISFIT && batch->count == 0 && !batch->continues) {
        return RUN_STOP; // the setup has violated a deferred constraint
    }
    if (outcome != RUN_MISFIT && outcome != RUN_CONFLICT) {
        return outcome; // after other failures, closing the sink rolls back
    }
    enum run_outcome rolled_back = undo_transaction(projection, batch);
    return rolled_back == RUN_OK ? outcome : rolled_back;
}

static enum run_outcome projection_commit_rebuild(struct sink *sink)
{
    struct projection *projection = (struct projection *)sink;
    struct database *database = projection->database;
    assert(projection->run->is_rebuilding);
    enum run_outcome outcome = projection_lift_timeout(projection);
    if (outcome == RUN_OK && (outcome = projection_tables_finish(projection)) == RUN_OK &&
        (outcome = writes_warn(projection)) == RUN_OK) {
        outcome = database->commit(database);
    }
    return outcome == RUN_MISFIT ? RUN_STOP : outcome;
}

static enum run_outcome projection_idle(struct sink *sink)
{
    struct projection *projection = (struct projection *)sink;
    if (projection->run->is_rebuilding) {
        // A flush keeps PostgreSQL from ending the transaction as idle.
        return projection->database->flush(projection->database);
    }
    absent_parameters_report(&projection->file, projection->run);
    return RUN_OK;
}

// --- Opening ---

static void projection_close(struct sink *sink)
{
    struct projection *projection = (struct projection *)sink;
    if (projection->database && projection->options->is_once) {
        absent_parameters_report(&projection->file, projection->run);
    }
    if (projection->database) {
        projection->database->disconnect(projection->database);
    }
    projection_file_deinit(&projection->file);
    parameter_values_deinit(&projection->values);
    buffer_deinit(&projection->record);
    buffer_deinit(&projection->truncated);
    shadows_forget(projection);
    free(projection->ready_setup);
    free(projection);
}

static enum run_outcome read_definition(struct projection *projection, bool is_sqlite)
{
    const struct connect_options *options = projection->options;
    struct projection_file *file = &projection->file;
    if (options->file) {
        return projection_file_read(file, projection->run, is_sqlite);
    }
    snprintf(projection->ready_table, sizeof projection->ready_table, "\"%s\"", options->table);
    file->tables[file->tables_count++] = projection->ready_table;
    file->patterns = options->patterns;
    file->hash = hash64(bytes_of_text(options->table));
    const struct dialect *dialect = projection->dialect;
    if (asprintf(&projection->ready_setup,
                 "CREATE TABLE %s (id %s PRIMARY KEY, namespace text, number bigint, time %s, "
                 "type text, parent %s, attributes %s, data text, bytes %s)",
                 projection->ready_table, dialect->id_type, dialect->time_type, dialect->id_type,
                 dialect->json_type, dialect->blob_type) < 0) {
        projection->ready_setup = NULL;
        return run_check_node(projection->run, ERR_MEMORY);
    }
    return RUN_OK;
}

enum run_outcome projection_sink_open(struct connect_run *run, struct sink **sink_out)
{
    struct projection *projection = calloc(1, sizeof *projection);
    if (!projection) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    bool is_sqlite = strncasecmp(run->options->url, "sqlite:", strlen("sqlite:")) == 0;
    projection->run = run;
    projection->options = run->options;
    projection->dialect = is_sqlite ? &sqlite_dialect : &postgres_dialect;
    enum run_outcome outcome = read_definition(projection, is_sqlite);
    if (outcome == RUN_OK && run->options->drops_tables && !projection_has_setup(projection)) {
        outcome = run_fail(run, RUN_STOP,
                           "--drop needs 'setup' in the file, to create the tables again. Leave "
                           "--drop out to empty and refill them");
    }
    if (outcome == RUN_OK) {
        outcome = absent_parameters_attach(&projection->file, run);
    }
    if (outcome == RUN_OK) {
        outcome = is_sqlite ? sqlite_open(run, &projection->database)
                            : postgres_open(run, "", &projection->database);
    }
    if (outcome != RUN_OK) {
        projection_close(&projection->sink);
        return outcome;
    }
    projection->sink = (struct sink){
        .patterns = &projection->file.patterns,
        .definition = projection->file.hash,
        .owner = projection->database->identity,
        .events_max = run->options->file && !is_sqlite ? POSTGRES_EVENTS_MAX : RUN_BATCH_EVENTS_MAX,
        .load = projection_load,
        .lock = projection_lock,
        .write = projection_write,
        .commit_rebuild = projection_commit_rebuild,
        .idle = projection_idle,
        .disconnect = projection_close,
    };
    *sink_out = &projection->sink;
    return RUN_OK;
}
