// A table in PostgreSQL whose rows become events.
//
// Transactions commit out of order, so no highest id can be a position. Instead, weir's position
// lists the rows of its batch. These are retired (marked as sent) before further rows are selected.
// A process that has selected rows after an outdated position fails to store them.
//
// Each batch has a random token. Retiring a batch also writes its token to the outbox's record in
// weir_outboxes, so the record names weir's last batch or the one before, unless a side was
// restored. Batch numbers keep rising after weir is restored. So whichever backup is restored next,
// it has all the rows that are marked with at most its own number.
//
// The table is polled, because transactions that use NOTIFY commit one at a time.

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/connect/database/outbox_table.h"
#include "client-cli/connect/database/postgres.h"
#include "client-cli/connect/position.h"
#include "client-cli/connect/source.h"
#include "proto/base/hash.h"
#include "proto/text/json_members.h"
#include "proto/text/json_writer.h"
#include "proto/text/parse.h"

// In these statements, @ stands for the table's name, and # for that name in quotes.

// The planner's statistics lag behind a queue. Without these settings, it may read the whole
// backlog for each batch. A policy could hide rows, or keep them from being retired; with
// row_security off, it causes an error instead.
static const char SETTINGS[] =
    ", set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),"
    " set_config('jit', 'off', true), set_config('row_security', 'off', true)";

static const char LOCK_RECORD[] = "INSERT INTO weir_outboxes VALUES ('@', $1, $2, 0, 0, 0)"
                                  " ON CONFLICT (outbox) DO UPDATE SET batch = weir_outboxes.batch"
                                  " RETURNING name, cluster, batch, token, pruned_batch";

static const char WRITE_RECORD[] =
    "UPDATE weir_outboxes SET name = $1, cluster = $2, batch = $3, token = $4 WHERE outbox = '@'";

static const char RETIRE_ROWS[] =
    "UPDATE # SET sent_batch = $1, sent_at = now() WHERE id = ANY ($2::uuid[])";

static const char UNSEND_ROWS[] =
    "WITH unsent AS (UPDATE # SET sent_batch = NULL, sent_at = NULL WHERE sent_batch > $1"
    " RETURNING 1) SELECT count(*) FROM unsent";

// It deletes more rows than a batch has, so it keeps up. The test of sent_batch spares a row
// that another process has unsent meanwhile.
static const char PRUNE_ROWS[] =
    "WITH pruned AS (DELETE FROM # WHERE sent_batch IS NOT NULL AND id = ANY (ARRAY("
    "  SELECT id FROM # WHERE sent_at <= now() - $1 * interval '1 ms'"
    "  ORDER BY sent_at LIMIT 8000)) RETURNING sent_batch)"
    " UPDATE weir_outboxes SET pruned_batch = (SELECT max(sent_batch) FROM pruned)"
    " WHERE outbox = '@' AND pruned_batch < (SELECT max(sent_batch) FROM pruned)";

static const char SELECT_END[] = "SELECT max(sequence) FROM # WHERE sent_batch IS NULL";

// The record is compared in the same snapshot as the rows. If it differs, the result is empty.
// Without unsent rows, the result is one row of NULLs. The ids of 4,000 rows fit into a position.
// Each attribute's value, or each item of its list, becomes a string, so numbers keep their digits.
static const char SELECT_ROWS[] =
    "SELECT id, sequence, size, left(namespace, 2048), CASE WHEN size <= $5 THEN type END,"
    "  CASE WHEN size <= $5 THEN data END,"
    "  CASE WHEN size > $5 THEN NULL WHEN jsonb_typeof(attributes) = 'object' THEN ("
    "   SELECT jsonb_object_agg(key, array_remove(ARRAY("
    "    SELECT jsonb_array_elements_text('[]' || value)), NULL)) FROM jsonb_each(attributes)"
    "  ) ELSE attributes END"
    " FROM weir_outboxes LEFT JOIN ("
    "  SELECT *, sum(size) OVER (ORDER BY sequence ROWS UNBOUNDED PRECEDING) AS total FROM ("
    "   SELECT id, sequence, namespace, type, data, nullif(attributes, 'null') AS attributes,"
    "    octet_length(data)::bigint + octet_length(concat(namespace, type, attributes)) AS size"
    "   FROM # WHERE sent_batch IS NULL ORDER BY sequence LIMIT 4000) AS oldest"
    " ) AS summed ON total - size < $4"
    " WHERE outbox = '@' AND name = $1 AND cluster = $2 AND token = $3 ORDER BY sequence";

enum {
    POLL_MS_MIN = 5,
    POLL_MS_MAX = 250,
    POLL_SHARE = 10, // the pause before a selection is this fraction of the time without rows
    PRUNE_INTERVAL_MS = 2000,
    PARAMETERS_MAX = 5,
    NUMBER_SIZE = sizeof "18446744073709551615",
};

#define PARAMETERS(...) ((const char *const[PARAMETERS_MAX]){__VA_ARGS__})
#define NUMBER(number) format_number((char[NUMBER_SIZE]){0}, number)

// A position's text is "BATCH TOKEN PREVIOUS {ID,ID}".
#define FIRST_POSITION "0 0 0 {}"

struct outbox_batch {
    uint64_t number;
    uint64_t token;
    uint64_t previous_token;
    const char *ids; // as an array of PostgreSQL
};

struct outbox_record {
    const char *name;
    const char *cluster;
    uint64_t batch;
    uint64_t token;
    uint64_t pruned_batch; // the highest of a deleted row
};

// The values of all rows of a query, each with a NUL. NULL is an empty text.
struct answer {
    struct connect_run *run;
    struct buffer texts;
    size_t taken;
};

struct outbox {
    struct source source;
    struct connect_run *run;
    struct database *database;
    struct answer answer; // of all statements but SELECT_ROWS

    char *position; // as stored in weir
    char *proposed; // the position after `ids`
    uint64_t batch; // of the record
    uint64_t token; // of the record

    struct answer rows;
    struct buffer ids;      // of the rows returned since `position`, with commas between them
    const char *id;         // of the last returned row
    uint64_t sequence;      // of that row
    uint64_t end_sequence;  // of the last row that waited at the start
    bool is_empty;          // at the last selection
    struct instant busy_at; // when rows were last stored
    struct instant prune_at;

    // Of the last returned row.
    char name[NAMESPACE_BYTES_MAX + 1];
    struct weir_attribute attributes[ATTRIBUTES_MAX];
    size_t attributes_count;
    uint8_t attribute_bytes[ATTRIBUTES_BYTES_MAX];
    size_t attribute_bytes_used;
};

static const char *format_number(char out[NUMBER_SIZE], uint64_t number)
{
    snprintf(out, NUMBER_SIZE, "%" PRIu64, number);
    return out;
}

static enum run_outcome keep_row(void *context, struct database_row row)
{
    struct answer *answer = context;
    for (size_t i = 0; i < row.count; i++) {
        struct bytes text =
            row.values[i].kind == DATABASE_TEXT ? row.values[i].bytes : bytes_of_text("");
        if (row.values[i].kind == DATABASE_BLOB) {
            return run_fail(answer->run, RUN_STOP, "an outbox needs text in place of bytea");
        }
        if (buffer_append(&answer->texts, text) != 0 ||
            buffer_append(&answer->texts, bytes_of("", 1)) != 0) {
            return run_check_node(answer->run, ERR_MEMORY);
        }
    }
    return RUN_OK;
}

static bool has_more(const struct answer *answer)
{
    return answer->taken < answer->texts.length;
}

static void clear_answer(struct answer *answer)
{
    buffer_clear(&answer->texts);
    answer->taken = 0;
}

static const char *take_text(struct answer *answer)
{
    if (!has_more(answer)) {
        return "";
    }
    const char *text = (const char *)answer->texts.data + answer->taken;
    answer->taken += strlen(text) + 1;
    return text;
}

static uint64_t take_number(struct answer *answer)
{
    uint64_t number = 0;
    return parse_number(take_text(answer), 0, INT64_MAX, &number) ? number : 0;
}

static enum run_outcome execute_sql(struct outbox *outbox, const char *statement,
                                    const char *const parameters[PARAMETERS_MAX],
                                    struct answer *answer)
{
    struct database_value values[PARAMETERS_MAX];
    struct database_row row = {.values = values};
    for (; row.count < PARAMETERS_MAX && parameters[row.count]; row.count++) {
        values[row.count] =
            (struct database_value){DATABASE_TEXT, bytes_of_text(parameters[row.count])};
    }
    clear_answer(answer);
    return outbox_table_query(outbox->run, outbox->database, statement, row, keep_row, answer);
}

static enum run_outcome send_query(struct outbox *outbox, const char *statement,
                                   const char *const parameters[PARAMETERS_MAX])
{
    return execute_sql(outbox, statement, parameters, &outbox->answer);
}

static bool parse_batch(const char *text, struct outbox_batch *batch)
{
    uint64_t *const numbers[] = {&batch->number, &batch->token, &batch->previous_token};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        char *end;
        *numbers[i] = strtoull(text, &end, 10);
        if (end == text || *end != ' ' || *numbers[i] > INT64_MAX) {
            return false;
        }
        text = end + 1;
    }
    batch->ids = text;
    return *text == '{';
}

// Replaces *text.
static enum run_outcome format_batch(struct connect_run *run, struct outbox_batch batch,
                                     struct bytes ids, char **text)
{
    struct buffer out = {0};
    struct json_writer to = {.out = &out};
    json_write_format(&to, "%" PRIu64 " %" PRIu64 " %" PRIu64 " {", batch.number, batch.token,
                      batch.previous_token);
    if (to.err != 0 || buffer_append(&out, ids) != 0 ||
        buffer_append(&out, bytes_of("}", sizeof "}")) != 0) {
        buffer_deinit(&out);
        return run_check_node(run, ERR_MEMORY);
    }
    free(*text);
    *text = (char *)out.data;
    return RUN_OK;
}

// Begins a transaction, which `disconnect` rolls back after a failure. The record's texts are valid
// until the next query.
static enum run_outcome lock_record(struct outbox *outbox, struct outbox_record *record)
{
    struct connect_run *run = outbox->run;
    enum run_outcome outcome = outbox->database->begin(outbox->database);
    if (outcome == RUN_OK) {
        outcome =
            send_query(outbox, LOCK_RECORD, PARAMETERS(run->options->name, run->node.cluster.id));
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    record->name = take_text(&outbox->answer);
    record->cluster = take_text(&outbox->answer);
    record->batch = take_number(&outbox->answer);
    record->token = take_number(&outbox->answer);
    record->pruned_batch = take_number(&outbox->answer);
    return RUN_OK;
}

// Retires the batch unless the record has it already, and ends the transaction.
static enum run_outcome commit_batch(struct outbox *outbox, const struct outbox_record *record,
                                     const struct outbox_batch *batch)
{
    struct connect_run *run = outbox->run;
    outbox->batch = batch->number > record->batch ? batch->number : record->batch;
    outbox->token = batch->token;
    enum run_outcome outcome = send_query(outbox, WRITE_RECORD,
                                          PARAMETERS(run->options->name, run->node.cluster.id,
                                                     NUMBER(outbox->batch), NUMBER(outbox->token)));
    if (outcome == RUN_OK && record->token != batch->token) {
        outcome = send_query(outbox, RETIRE_ROWS, PARAMETERS(NUMBER(batch->number), batch->ids));
    }
    if (outcome == RUN_OK) {
        outcome = outbox->database->commit(outbox->database);
    }
    return outcome == RUN_MISFIT ? RUN_STOP : outcome; // skipping a row would not help
}

static bool is_in_step(const struct outbox_record *record, const struct outbox_batch *batch)
{
    return record->token == batch->token || record->token == batch->previous_token;
}

static bool is_of_this_cluster(const struct connect_run *run, const struct outbox_record *record)
{
    return strcmp(record->cluster, run->node.cluster.id) == 0;
}

#define REBUILD_ADVICE ". Then rebuild the projections that had them, or they count twice"

static enum run_outcome refuse_restore(struct connect_run *run, const struct outbox_record *record,
                                       const struct outbox_batch *batch)
{
    if (!is_of_this_cluster(run, record)) {
        return run_fail(run, RUN_STOP,
                        "the outbox %s feeds another cluster (%s). If this cluster was restored to "
                        "replace it, --on-restore continue takes the outbox over, and sends the "
                        "missing rows again" REBUILD_ADVICE,
                        run->options->table, record->cluster);
    }
    bool is_weir_behind = record->batch > batch->number;
    return run_fail(
        run, RUN_STOP,
        "weir's last batch (%" PRIu64 ") is not that of the outbox %s (%" PRIu64
        "): %s was restored or replaced. --on-restore continue %s",
        batch->number, run->options->table, record->batch, is_weir_behind ? "weir" : "the database",
        is_weir_behind ? "sends the missing rows again" REBUILD_ADVICE
                       : "goes on, but rows that waited at the backup may arrive twice");
}

// A rival's progress looks like a restore. The locked record cannot move, so weir's position tells
// the two apart.
static enum run_outcome reload_position(struct outbox *outbox, struct connect_position *newest)
{
    enum run_outcome outcome = connect_position_load(outbox->run, newest);
    if (outcome != RUN_OK || newest->version == 0) {
        return outcome;
    }
    if (!newest->cursor) {
        return run_fail(outbox->run, RUN_STOP, "the position was removed in weir; start again");
    }
    if (strcmp(newest->cursor, outbox->position) != 0) {
        return run_fail(outbox->run, RUN_CONFLICT, "another process has moved the position");
    }
    return RUN_OK;
}

static enum run_outcome recover_from_restore(struct outbox *outbox,
                                             const struct outbox_record *record,
                                             const struct outbox_batch *batch)
{
    struct connect_run *run = outbox->run;
    __attribute__((cleanup(connect_position_deinit))) struct connect_position newest = {0};
    enum run_outcome outcome = reload_position(outbox, &newest);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (record->pruned_batch > batch->number) {
        outcome =
            run_fail(run, RUN_GONE, "weir lacks rows that were deleted from %s after --keep-sent",
                     run->options->table);
        if (!run->options->continues_after_gone) {
            return run_fail(
                run, outcome,
                "%s. Restore a newer backup, or go on without them with --on-gone continue",
                run->failure);
        }
        run_say(run, "%s; going on without them", run->failure);
    }
    if (record->batch > batch->number) {
        if (newest.version > 0 && strcmp(newest.cluster, record->cluster) != 0) {
            run_say(run, "rows that were sent again after an earlier restore may arrive twice");
        }
        outcome = send_query(outbox, UNSEND_ROWS, PARAMETERS(NUMBER(batch->number)));
        if (outcome != RUN_OK) {
            return outcome;
        }
        run_say(run, "weir was restored; rows to send again: %s", take_text(&outbox->answer));
    } else if (!is_in_step(record, batch)) {
        run_say(run, "the database was restored: rows that waited at its backup may arrive twice");
    }
    // The replaced cluster may have stored one more batch than it has retired.
    struct outbox_record raised = *record;
    raised.batch++;
    return commit_batch(outbox, &raised, batch);
}

// Brings the table and its record to weir's position. A process that has had the outbox does not
// take it back from another cluster, which has replaced its own.
static enum run_outcome settle_position(struct outbox *outbox)
{
    struct connect_run *run = outbox->run;
    struct outbox_batch batch;
    if (!parse_batch(outbox->position, &batch)) {
        return run_fail(run, RUN_STOP,
                        "the position is not that of an outbox; --reset replaces it");
    }
    struct outbox_record record;
    enum run_outcome outcome = lock_record(outbox, &record);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (strcmp(record.name, run->options->name) != 0) {
        return run_fail(run, RUN_STOP,
                        "the outbox %s belongs to the connector '%s'. Use that name, or stop that "
                        "connector and take the outbox over with --reset",
                        run->options->table, record.name);
    }
    bool is_ours = is_of_this_cluster(run, &record);
    if (is_ours && is_in_step(&record, &batch)) {
        return commit_batch(outbox, &record, &batch);
    }
    return run->options->continues_after_restore && (is_ours || !outbox->source.has_resumed)
               ? recover_from_restore(outbox, &record, &batch)
               : refuse_restore(run, &record, &batch);
}

// For --reset: the record becomes the position. If the old position can still be read, its batch
// is retired first, so that it is not sent twice.
static enum run_outcome adopt_record(struct outbox *outbox)
{
    __attribute__((cleanup(connect_position_deinit))) struct connect_position old = {0};
    struct outbox_record record;
    enum run_outcome outcome = lock_record(outbox, &record);
    if (outcome == RUN_OK) {
        outcome = connect_position_load(outbox->run, &old);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    struct outbox_batch batch;
    if (!old.cursor || !parse_batch(old.cursor, &batch) || !is_in_step(&record, &batch)) {
        batch = (struct outbox_batch){.number = record.batch, .token = record.token};
        run_say(outbox->run, "going on with the unsent rows, without knowing which rows weir has");
    }
    outcome = commit_batch(outbox, &record, &batch);
    if (outcome != RUN_OK) {
        return outcome;
    }
    batch = (struct outbox_batch){
        .number = outbox->batch, .token = outbox->token, .previous_token = outbox->token};
    return format_batch(outbox->run, batch, bytes_of_text(""), &outbox->position);
}

static enum run_outcome outbox_resume(struct source *source, const char *position)
{
    struct outbox *outbox = (struct outbox *)source;
    bool is_starting = !outbox->position;
    clear_answer(&outbox->rows);
    buffer_clear(&outbox->ids);
    outbox->sequence = 0;
    free(outbox->position);
    outbox->position = strdup(position ? position : FIRST_POSITION);
    if (!outbox->position) {
        return run_check_node(outbox->run, ERR_MEMORY);
    }
    bool is_reset = !position && outbox->run->options->starts_over;
    enum run_outcome outcome = is_reset ? adopt_record(outbox) : settle_position(outbox);
    if (outcome != RUN_OK || !is_starting) {
        return outcome;
    }
    outcome =
        source->has_resumed ? RUN_OK : outbox_table_drop_trigger(outbox->run, outbox->database);
    if (outcome != RUN_OK) {
        return outcome;
    }
    outcome = send_query(outbox, SELECT_END, PARAMETERS(NULL));
    outbox->end_sequence = outcome == RUN_OK ? take_number(&outbox->answer) : 0;
    return outcome;
}

static enum run_outcome prune_rows(struct outbox *outbox)
{
    outbox->prune_at = clock_after_ms(PRUNE_INTERVAL_MS);
    return send_query(outbox, PRUNE_ROWS, PARAMETERS(NUMBER(outbox->run->options->keep_sent_ms)));
}

static uint32_t poll_pause_ms(const struct outbox *outbox, uint32_t wait_ms)
{
    int64_t ms = (clock_now().ns - outbox->busy_at.ns) / duration_ms(POLL_SHARE).ns;
    ms = ms < POLL_MS_MIN ? POLL_MS_MIN : ms > POLL_MS_MAX ? POLL_MS_MAX : ms;
    return ms < wait_ms ? (uint32_t)ms : wait_ms;
}

// Polls once, with a query that is cheaper to plan than SELECT_ROWS.
static enum run_outcome poll_table(struct outbox *outbox, uint32_t wait_ms)
{
    enum run_outcome outcome = run_pause(outbox->run, poll_pause_ms(outbox, wait_ms));
    if (outcome != RUN_OK) {
        return outcome;
    }
    outcome = send_query(outbox, SELECT_END, PARAMETERS(NULL));
    outbox->is_empty = take_text(&outbox->answer)[0] == '\0';
    return outcome;
}

// While the table is empty, the record is compared only before each pruning.
static enum run_outcome select_rows(struct outbox *outbox, uint32_t wait_ms)
{
    struct connect_run *run = outbox->run;
    enum run_outcome outcome = outbox->is_empty ? poll_table(outbox, wait_ms) : RUN_OK;
    bool is_due = instant_reached(outbox->prune_at, clock_now());
    if (outcome != RUN_OK || (outbox->is_empty && !is_due)) {
        return outcome;
    }
    outcome =
        execute_sql(outbox, SELECT_ROWS,
                    PARAMETERS(run->options->name, run->node.cluster.id, NUMBER(outbox->token),
                               NUMBER(RUN_BATCH_BYTES), NUMBER(OUTBOX_ROW_BYTES_MAX)),
                    &outbox->rows);
    if (outcome != RUN_OK) {
        return outcome;
    }
    outbox->is_empty = has_more(&outbox->rows) && outbox->rows.texts.data[0] == '\0';
    if (outbox->is_empty) {
        clear_answer(&outbox->rows);
        return is_due ? prune_rows(outbox) : RUN_OK;
    }
    return has_more(&outbox->rows) ? RUN_OK : settle_position(outbox);
}

static struct weir_bytes keep_attribute_bytes(struct outbox *outbox, struct bytes bytes)
{
    uint8_t *copy = outbox->attribute_bytes + outbox->attribute_bytes_used;
    memcpy(copy, bytes.data, bytes.length);
    outbox->attribute_bytes_used += bytes.length;
    return bytes_to(bytes_of(copy, bytes.length));
}

static int add_attribute(void *context, struct bytes key, struct bytes value)
{
    struct outbox *outbox = context;
    if (outbox->attributes_count == ATTRIBUTES_MAX ||
        key.length + value.length > ATTRIBUTES_BYTES_MAX - outbox->attribute_bytes_used) {
        return ERR_LIMIT;
    }
    struct weir_attribute *attribute = &outbox->attributes[outbox->attributes_count++];
    attribute->key = keep_attribute_bytes(outbox, key);
    attribute->value = keep_attribute_bytes(outbox, value);
    attribute->is_text = true;
    return 0;
}

static enum run_outcome set_attributes(struct outbox *outbox, const char *type, const char *json)
{
    outbox->attributes_count = outbox->attribute_bytes_used = 0;
    struct reason reason = {"an event has at most 64, with 64 KiB together"};
    int err = add_attribute(outbox, bytes_of_text("outbox-id"), bytes_of_text(outbox->id));
    if (err == 0 && type[0]) {
        err = add_attribute(outbox, bytes_of_text("type"), bytes_of_text(type));
    }
    if (err == 0 && json[0]) {
        err = json_members_read(bytes_of_text(json), add_attribute, outbox, &reason);
    }
    if (err == ERR_MEMORY) {
        return run_check_node(outbox->run, ERR_MEMORY);
    }
    return err == 0 ? RUN_OK : run_fail(outbox->run, RUN_MISFIT, "attributes: %s", reason.text);
}

static enum run_outcome take_row(struct outbox *outbox, struct weir_draft *draft_out)
{
    struct connect_run *run = outbox->run;
    outbox->id = take_text(&outbox->rows);
    outbox->sequence = take_number(&outbox->rows);
    uint64_t size = take_number(&outbox->rows);
    const char *name = take_text(&outbox->rows);
    const char *type = take_text(&outbox->rows);
    const char *data = take_text(&outbox->rows);
    const char *attributes = take_text(&outbox->rows);
    if (buffer_append(&outbox->ids, bytes_of_text(outbox->ids.length > 0 ? "," : "")) != 0 ||
        buffer_append(&outbox->ids, bytes_of_text(outbox->id)) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    if (size > OUTBOX_ROW_BYTES_MAX) {
        return run_fail(run, RUN_MISFIT, "it has %" PRIu64 " bytes, more than a transaction holds",
                        size);
    }
    const char *into = run->options->into;
    const char *slash = into[0] && name[0] && name[0] != '/' ? "/" : "";
    if (snprintf(outbox->name, sizeof outbox->name, "%s%s%s", into, slash, name) >
        NAMESPACE_BYTES_MAX) {
        return run_fail(run, RUN_MISFIT, "its namespace has more than %d bytes",
                        NAMESPACE_BYTES_MAX);
    }
    enum run_outcome outcome = set_attributes(outbox, type, attributes);
    *draft_out = (struct weir_draft){.size = sizeof *draft_out,
                                     .name = outbox->name,
                                     .data = weir_text(data),
                                     .attributes = outbox->attributes,
                                     .attributes_count = outbox->attributes_count};
    return outcome;
}

static enum run_outcome outbox_next(struct source *source, uint32_t wait_ms,
                                    struct source_record *record_out)
{
    struct outbox *outbox = (struct outbox *)source;
    // Until the returned rows are retired, a selection would find them again.
    bool may_select = !has_more(&outbox->rows) && outbox->ids.length == 0;
    enum run_outcome outcome = may_select ? select_rows(outbox, wait_ms) : RUN_OK;
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (!has_more(&outbox->rows)) {
        bool has_caught_up = outbox->is_empty || outbox->sequence >= outbox->end_sequence;
        record_out->found = has_caught_up ? SOURCE_CAUGHT_UP : SOURCE_NOTHING;
        return RUN_OK;
    }
    outcome = take_row(outbox, &record_out->draft);
    record_out->found = outcome == RUN_MISFIT ? SOURCE_MISFIT : SOURCE_EVENT;
    return outcome == RUN_MISFIT ? RUN_OK : outcome;
}

static void outbox_describe(const struct source *source, struct reason *text_out)
{
    const struct outbox *outbox = (const struct outbox *)source;
    assert(outbox->ids.length > 0);
    reason_set(text_out, 0, "row %s of %s", outbox->id, outbox->run->options->table);
}

static enum run_outcome outbox_position(struct source *source, struct buffer *out)
{
    struct outbox *outbox = (struct outbox *)source;
    const char *text = outbox->position;
    if (outbox->ids.length > 0) {
        struct outbox_batch batch = {.number = outbox->batch + 1, .previous_token = outbox->token};
        if (getrandom(&batch.token, sizeof batch.token, 0) != sizeof batch.token) {
            return run_fail(outbox->run, RUN_OUTAGE, "the system has no random numbers");
        }
        batch.token &= INT64_MAX;
        enum run_outcome outcome =
            format_batch(outbox->run, batch, buffer_bytes(&outbox->ids), &outbox->proposed);
        if (outcome != RUN_OK) {
            return outcome;
        }
        text = outbox->proposed;
    }
    return buffer_append(out, bytes_of_text(text)) == 0 ? RUN_OK
                                                        : run_check_node(outbox->run, ERR_MEMORY);
}

static enum run_outcome outbox_stored(struct source *source)
{
    struct outbox *outbox = (struct outbox *)source;
    if (outbox->ids.length == 0) {
        return RUN_OK;
    }
    assert(outbox->proposed);
    free(outbox->position);
    outbox->position = outbox->proposed;
    outbox->proposed = NULL;
    buffer_clear(&outbox->ids);
    outbox->busy_at = clock_now();
    enum run_outcome outcome = settle_position(outbox);
    return outcome != RUN_OK ? outcome : prune_rows(outbox);
}

static void outbox_close(struct source *source)
{
    struct outbox *outbox = (struct outbox *)source;
    if (outbox->database) {
        outbox->database->disconnect(outbox->database);
    }
    buffer_deinit(&outbox->answer.texts);
    buffer_deinit(&outbox->rows.texts);
    buffer_deinit(&outbox->ids);
    free(outbox->position);
    free(outbox->proposed);
    free(outbox);
}

enum run_outcome outbox_source_open(struct connect_run *run, struct source **source_out)
{
    const char *table = run->options->table;
    assert(strspn(table, "abcdefghijklmnopqrstuvwxyz0123456789_") == strlen(table));
    struct outbox *outbox = calloc(1, sizeof *outbox);
    if (!outbox) {
        return run_check_node(run, ERR_MEMORY);
    }
    outbox->run = outbox->answer.run = outbox->rows.run = run;
    outbox->source = (struct source){
        .definition = hash64_keyed(bytes_of_text(run->options->into), hash64(bytes_of_text(table))),
        .resume = outbox_resume,
        .next = outbox_next,
        .describe = outbox_describe,
        .position = outbox_position,
        .stored = outbox_stored,
        .disconnect = outbox_close,
    };
    enum run_outcome outcome = postgres_open(run, SETTINGS, &outbox->database);
    if (outcome == RUN_OK) {
        outcome = outbox_table_create(run, outbox->database);
    }
    if (outcome != RUN_OK) {
        outbox_close(&outbox->source);
        return outcome;
    }
    *source_out = &outbox->source;
    return RUN_OK;
}
