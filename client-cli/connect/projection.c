// The sink of `weir project`. Each transaction first updates the projection's row in weir_positions
// by compare-and-set. That locks out other processes, and applies each event exactly once. If a
// transaction has several batches, the first only locks the row, and the last moves it. A rebuild
// is such a transaction too, so a mistake in the new SQL destroys nothing.
//
// weir_progress repeats the cursor in a form that SQL can compare with an id. weir_tables records
// which projection fills a table, since a rebuild may drop only its own tables.
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "client-cli/common/pattern_hint.h"
#include "client-cli/connect/postgres.h"
#include "client-cli/connect/projection_file.h"
#include "client-cli/connect/sink.h"
#include "proto/base/hash.h"
#include "proto/model/resume_cursor.h"

enum {
    // Each update of a row gets slower with the number of its updates in the same transaction.
    POSTGRES_EVENTS_MAX = 1000,
    QUERY_PARAMETERS_MAX = 9,
    WORD_SIZE = 80, // for a name or a number
    ID_COUNTER_DIGITS = 20,
};

struct dialect {
    const char *exclude;       // other projections that create tables; NULL: `begin` does that
    const char *find_table;    // returns the word that follows DROP
    const char *find_referrer; // NULL: DROP itself refuses a table that a foreign key refers to
    const char *id_type;
    const char *time_type;
    const char *json_type;
    const char *blob_type;
};

static const struct dialect sqlite_dialect = {
    .find_table = "SELECT type FROM sqlite_master WHERE type IN ('table', 'view') "
                  "AND name = trim($1, '\"`[]') COLLATE NOCASE",
    .find_referrer = "SELECT m.name FROM sqlite_master m, pragma_foreign_key_list(m.name) k "
                     "WHERE m.type = 'table' AND lower(k.[table]) = lower(trim($1, '\"`[]')) "
                     "AND lower(m.name) NOT IN "
                     "(SELECT trim(table_name, '`[]') FROM weir_tables WHERE name = $2)",
    .id_type = "text",
    .time_type = "text",
    .json_type = "text",
    .blob_type = "blob",
};

static const struct dialect postgres_dialect = {
    .exclude = "SELECT pg_advisory_xact_lock(hashtext('weir_positions'))",
    .find_table = "SELECT CASE relkind WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' "
                  "ELSE 'TABLE' END FROM pg_class WHERE oid = to_regclass($1)",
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

struct projection {
    struct sink sink;
    struct connect_run *run;
    const struct connect_options *options;
    const struct dialect *dialect;
    struct database *database;
    struct projection_file file; // without a file, it only lists the ready-made table
    char ready_table[WORD_SIZE]; // quoted
    bool is_prepared;
    size_t insert_event; // into the ready-made table
    size_t set_progress;
    struct parameter_values values;
};

// --- Queries ---

#define TEXTS(...) ((const char *const[]){__VA_ARGS__, NULL})

static struct database_row row_of(const char *const *texts,
                                  struct database_value values[QUERY_PARAMETERS_MAX])
{
    size_t count = 0;
    for (; count < QUERY_PARAMETERS_MAX && texts[count]; count++) {
        values[count] = (struct database_value){DATABASE_TEXT, bytes_of_text(texts[count])};
    }
    return (struct database_row){values, count};
}

static void copy_value(const struct database_value *value, char *out, size_t size)
{
    int length = (int)value->bytes.length;
    snprintf(out, size, "%.*s", length, length > 0 ? (const char *)value->bytes.data : "");
}

static enum run_outcome keep_word(void *word, struct database_row row)
{
    copy_value(&row.values[0], word, WORD_SIZE);
    return RUN_OK;
}

// If the statement returns a row, its first value replaces `word`, which has WORD_SIZE or is NULL.
static enum run_outcome query_word(struct projection *projection, const char *sql,
                                   const char *const *texts, char *word)
{
    struct database_value values[QUERY_PARAMETERS_MAX];
    return projection->database->query(projection->database, sql, row_of(texts, values),
                                       word ? keep_word : NULL, word);
}

// Nothing of an event may be among the arguments.
PRINTF_LIKE(2, 3)
static enum run_outcome execute_script(struct projection *projection, const char *format, ...)
{
    char *sql;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&sql, format, arguments);
    va_end(arguments);
    if (length < 0) {
        return run_fail(projection->run, RUN_NO_MEMORY, "out of memory");
    }
    enum run_outcome outcome = projection->database->script(projection->database, sql);
    free(sql);
    return outcome;
}

static enum run_outcome find_table(struct projection *projection, const char *table,
                                   char kind_out[WORD_SIZE])
{
    kind_out[0] = '\0';
    return query_word(projection, projection->dialect->find_table, TEXTS(table), kind_out);
}

// --- Tables ---

static enum run_outcome create_own_tables(struct projection *projection)
{
    return execute_script(projection,
                          "CREATE TABLE IF NOT EXISTS weir_positions (name text PRIMARY KEY, "
                          "version bigint NOT NULL, definition text NOT NULL, owner text NOT NULL, "
                          "cluster text NOT NULL, cursor text NOT NULL, applied text NOT NULL); "
                          "CREATE TABLE IF NOT EXISTS weir_progress (name text, actor text, "
                          "id %s NOT NULL, PRIMARY KEY (name, actor)); "
                          "CREATE TABLE IF NOT EXISTS weir_tables (table_name text PRIMARY KEY, "
                          "name text NOT NULL)",
                          projection->dialect->id_type);
}

// A table as weir_tables spells it.
#define TABLE_NAME "lower(replace($1, '\"', ''))"

static enum run_outcome find_owner(struct projection *projection, const char *table,
                                   char name_out[WORD_SIZE])
{
    char kind[WORD_SIZE];
    name_out[0] = '\0';
    enum run_outcome outcome = find_table(projection, "weir_tables", kind);
    if (outcome != RUN_OK || !kind[0]) {
        return outcome;
    }
    return query_word(projection, "SELECT name FROM weir_tables WHERE table_name = " TABLE_NAME,
                      TEXTS(table), name_out);
}

// Checks that the table is ours to create. Sets the kind of an existing one that must be dropped.
static enum run_outcome check_table(struct projection *projection, const char *table,
                                    char kind_out[WORD_SIZE])
{
    const char *name = projection->options->name;
    char owner[WORD_SIZE];
    enum run_outcome outcome = find_table(projection, table, kind_out);
    if (outcome != RUN_OK || (outcome = find_owner(projection, table, owner)) != RUN_OK) {
        return outcome;
    }
    if (owner[0] && strcmp(owner, name) != 0) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s belongs to the projection %s: use --name %s or another "
                        "table; if that projection has ended for good, delete its rows in "
                        "weir_tables",
                        table, owner, owner);
    }
    if (kind_out[0] && !owner[0]) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s exists, and the projection %s did not create it: use "
                        "another table, or drop it yourself",
                        table, name);
    }
    if (kind_out[0] && !projection->run->starts_over) {
        return run_fail(projection->run, RUN_STOP,
                        "the table %s exists, but weir_positions has no position for %s: use "
                        "another table, or --rebuild to drop it and fill it again",
                        table, name);
    }
    return RUN_OK;
}

// SQLite's DROP first deletes the rows, and ON DELETE would carry that into other tables.
static enum run_outcome drop_table(struct projection *projection, const char *kind,
                                   const char *table)
{
    const char *sql = projection->dialect->find_referrer;
    char referrer[WORD_SIZE] = "";
    enum run_outcome outcome =
        sql ? query_word(projection, sql, TEXTS(table, projection->options->name), referrer)
            : RUN_OK;
    if (outcome == RUN_OK && referrer[0]) {
        return run_fail(projection->run, RUN_STOP,
                        "cannot drop %s, because %s has a foreign key to it: remove that key",
                        table, referrer);
    }
    return outcome == RUN_OK ? execute_script(projection, "DROP %s %s", kind, table) : outcome;
}

static enum run_outcome drop_tables(struct projection *projection)
{
    for (size_t i = projection->file.tables_count; i > 0; i--) {
        const char *table = projection->file.tables[i - 1];
        char kind[WORD_SIZE];
        enum run_outcome outcome = check_table(projection, table, kind);
        if (outcome == RUN_OK && kind[0]) {
            outcome = drop_table(projection, kind, table);
        }
        if (outcome != RUN_OK) {
            return outcome;
        }
    }
    return query_word(projection, "DELETE FROM weir_tables WHERE name = $1",
                      TEXTS(projection->options->name), NULL);
}

static enum run_outcome claim_table(struct projection *projection, const char *table)
{
    char kind[WORD_SIZE];
    enum run_outcome outcome = find_table(projection, table, kind);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (!kind[0]) {
        return run_fail(projection->run, RUN_STOP,
                        "'setup' does not create the table %s: remove it from 'tables'", table);
    }
    return query_word(projection,
                      "INSERT INTO weir_tables VALUES (" TABLE_NAME ", $2) ON CONFLICT DO NOTHING",
                      TEXTS(table, projection->options->name), NULL);
}

// Adds the step's place in the file to a failure that its SQL has caused.
static enum run_outcome locate_failure(struct projection *projection,
                                       const struct projection_step *step, enum run_outcome outcome)
{
    if (outcome != RUN_STOP && outcome != RUN_MISFIT) {
        return outcome;
    }
    return run_fail(projection->run, RUN_STOP, "%s:%d: %s", projection->options->file, step->line,
                    projection->run->failure);
}

static enum run_outcome replace_tables(struct projection *projection)
{
    const struct projection_file *file = &projection->file;
    const struct dialect *dialect = projection->dialect;
    projection->is_prepared = false;
    if (projection->options->file) {
        pattern_hint(projection->run->cli, file->patterns.texts, file->patterns.count);
    }
    enum run_outcome outcome = drop_tables(projection);
    if (outcome == RUN_OK && !projection->options->file) {
        outcome =
            execute_script(projection,
                           "CREATE TABLE %s (id %s PRIMARY KEY, namespace text, number bigint, "
                           "time %s, type text, parent %s, attributes %s, data text, bytes %s)",
                           projection->ready_table, dialect->id_type, dialect->time_type,
                           dialect->id_type, dialect->json_type, dialect->blob_type);
    }
    for (size_t i = 0; outcome == RUN_OK && i < file->setup.count; i++) {
        const struct projection_step *step = &file->setup.list[i];
        outcome =
            locate_failure(projection, step, execute_script(projection, "%s", step->statement.sql));
    }
    for (size_t i = 0; outcome == RUN_OK && i < file->tables_count; i++) {
        outcome = claim_table(projection, file->tables[i]);
    }
    return outcome;
}

// --- The position ---

static uint64_t number_of(const struct database_value *value, int base)
{
    char text[WORD_SIZE];
    copy_value(value, text, sizeof text);
    return strtoull(text, NULL, base);
}

static enum run_outcome keep_position(void *context, struct database_row row)
{
    struct connect_position *position = context;
    position->version = number_of(&row.values[0], 10);
    position->definition = number_of(&row.values[1], 16);
    position->owner = (uint32_t)number_of(&row.values[2], 16);
    copy_value(&row.values[3], position->cluster, sizeof position->cluster);
    position->cursor = strndup((const char *)row.values[4].bytes.data, row.values[4].bytes.length);
    position->applied = strndup((const char *)row.values[5].bytes.data, row.values[5].bytes.length);
    return RUN_OK;
}

static enum run_outcome read_position(struct projection *projection,
                                      struct connect_position *position)
{
    char kind[WORD_SIZE];
    enum run_outcome outcome = find_table(projection, "weir_positions", kind);
    if (outcome != RUN_OK || !kind[0]) {
        return outcome;
    }
    struct database_value values[QUERY_PARAMETERS_MAX];
    outcome = projection->database->query(
        projection->database,
        "SELECT version, definition, owner, cluster, cursor, applied "
        "FROM weir_positions WHERE name = $1",
        row_of(TEXTS(projection->options->name), values), keep_position, position);
    if (position->version > 0 && (!position->cursor || !position->applied)) {
        return run_fail(projection->run, RUN_NO_MEMORY, "out of memory");
    }
    return outcome;
}

// Refuses a first run before it leaves a bookmark in weir.
static enum run_outcome check_first_run(struct projection *projection,
                                        struct connect_position *position)
{
    enum run_outcome outcome = RUN_OK;
    for (size_t i = 0; outcome == RUN_OK && i < projection->file.tables_count; i++) {
        char kind[WORD_SIZE];
        outcome = check_table(projection, projection->file.tables[i], kind);
    }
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
        outcome =
            query_word(projection,
                       "INSERT INTO weir_positions VALUES ($1, $2, $3, $4, $5, $6, $6) "
                       "ON CONFLICT DO NOTHING RETURNING name",
                       TEXTS(name, version, definition, owner, next->cluster, next->cursor), moved);
    } else {
        bool is_idle = batch->count == 0 && !batch->continues && !begins_anew(batch);
        outcome =
            query_word(projection,
                       "UPDATE weir_positions "
                       "SET version = $2, definition = $3, owner = $4, cluster = $5, cursor = $6, "
                       "applied = CASE WHEN $9 = 'idle' THEN applied ELSE $6 END "
                       "WHERE name = $1 AND version = $7 AND cursor = $8 RETURNING name",
                       TEXTS(name, version, definition, owner, next->cluster, next->cursor,
                             previous, batch->previous->cursor, is_idle ? "idle" : ""),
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
        outcome =
            query_word(projection, "DELETE FROM weir_progress WHERE name = $1", TEXTS(name), NULL);
    }
    for (size_t i = 0; outcome == RUN_OK && i < cursor.count; i++) {
        char id[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format((struct event_id){cursor.entries[i].counter, cursor.entries[i].actor}, id);
        struct database_value values[QUERY_PARAMETERS_MAX];
        outcome =
            database->queue(database, projection->set_progress,
                            row_of(TEXTS(name, id + ID_COUNTER_DIGITS, id), values), SIZE_MAX);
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
                locate_failure(projection, step,
                               database->prepare(database, step->statement.sql, &step->prepared));
        }
    }
    projection->is_prepared = outcome == RUN_OK;
    return outcome;
}

// Does all that precedes the events in the transaction.
static enum run_outcome begin_batch(struct projection *projection, const struct sink_batch *batch)
{
    const struct dialect *dialect = projection->dialect;
    if (batch->continues && batch->stays_open) {
        return RUN_OK;
    }
    struct database *database = projection->database;
    enum run_outcome outcome = batch->continues ? RUN_OK : database->begin(database);
    if (outcome == RUN_OK && batch->starts_over && dialect->exclude) {
        outcome = database->script(database, dialect->exclude);
    }
    if (outcome == RUN_OK && batch->starts_over) {
        outcome = create_own_tables(projection);
    }
    if (outcome == RUN_OK) {
        outcome = move_position(projection, batch);
    }
    if (outcome == RUN_OK && batch->starts_over) {
        outcome = replace_tables(projection);
    }
    if (outcome == RUN_OK && !projection->is_prepared) {
        outcome = prepare_statements(projection);
        if (outcome == RUN_STOP && !batch->starts_over) {
            return run_fail(projection->run, RUN_STOP,
                            "%s; if the tables were changed, --rebuild makes them again",
                            projection->run->failure);
        }
    }
    if (outcome == RUN_OK && !batch->stays_open) {
        outcome = store_progress(projection, batch);
    }
    return outcome == RUN_MISFIT ? RUN_STOP : outcome; // no event is to blame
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
    if (outcome == RUN_MISFIT && batch->refused == SIZE_MAX) {
        batch->refused = database->refused_tag;
    }
    if (outcome == RUN_OK && !batch->stays_open) {
        outcome = database->commit(database);
    }
    if (outcome == RUN_MISFIT && batch->count == 0 && !batch->continues) {
        return RUN_STOP; // the setup has violated a deferred constraint
    }
    if (outcome != RUN_MISFIT && outcome != RUN_CONFLICT) {
        return outcome; // after other failures, closing the sink rolls back
    }
    enum run_outcome rolled_back = database->rollback(database);
    return rolled_back == RUN_OK ? outcome : rolled_back;
}

// --- Opening ---

static void projection_close(struct sink *sink)
{
    struct projection *projection = (struct projection *)sink;
    if (projection->database) {
        projection->database->disconnect(projection->database);
    }
    projection_file_deinit(&projection->file);
    parameter_values_deinit(&projection->values);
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
        .write = projection_write,
        .disconnect = projection_close,
    };
    *sink_out = &projection->sink;
    return RUN_OK;
}
