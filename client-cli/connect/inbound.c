// The loop that stores a source's records in weir. Each batch is one transaction with the position
// after it, and expects the version of the position before it. So every record is stored once,
// whichever process or connection fails.
//
// A source can name only the position after all records that it has returned. To isolate a refused
// record, the loop therefore reads again from the stored position, in smaller batches.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/connect/position.h"
#include "client-cli/connect/source.h"
#include "proto/base/hash.h"

enum { IDLE_WAIT_MS = 1000 };

// The buffers move while they grow, so the pointers in them are set last, by link_drafts.
struct inbound_batch {
    struct buffer drafts;     // struct weir_draft
    struct buffer attributes; // struct weir_attribute
    struct buffer contents;   // of each draft: name, NUL, data, keys and values
    struct run_counts counts;
    size_t records;
    enum source_found last; // a misfit ends its batch
};

struct inbound {
    source_open *open;
    struct connect_run *run;
    struct source *source;
    struct connect_position position; // as stored
    bool has_resumed;                 // in an earlier attempt
    size_t records_max;               // of the next batch
    struct instant recheck_at;
    struct inbound_batch batch;
};

static void clear_batch(struct inbound_batch *batch)
{
    buffer_clear(&batch->drafts);
    buffer_clear(&batch->attributes);
    buffer_clear(&batch->contents);
    batch->counts = (struct run_counts){0};
    batch->records = 0;
    batch->last = SOURCE_NOTHING;
}

static int copy_draft(struct inbound_batch *batch, const struct weir_draft *draft)
{
    if (buffer_append(&batch->drafts, bytes_of(draft, sizeof *draft)) != 0 ||
        buffer_append(&batch->contents, bytes_of(draft->name, strlen(draft->name) + 1)) != 0 ||
        buffer_append(&batch->contents, bytes_from(draft->data)) != 0) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < draft->attributes_count; i++) {
        const struct weir_attribute *attribute = &draft->attributes[i];
        if (buffer_append(&batch->attributes, bytes_of(attribute, sizeof *attribute)) != 0 ||
            buffer_append(&batch->contents, bytes_from(attribute->key)) != 0 ||
            buffer_append(&batch->contents, bytes_from(attribute->value)) != 0) {
            return ERR_MEMORY;
        }
    }
    batch->counts.stored++;
    return 0;
}

static const struct weir_draft *link_drafts(struct inbound_batch *batch)
{
    struct weir_draft *drafts = (void *)batch->drafts.data;
    struct weir_attribute *attribute = (void *)batch->attributes.data;
    const char *at = (const char *)batch->contents.data;
    for (size_t i = 0; i < batch->counts.stored; i++) {
        struct weir_draft *draft = &drafts[i];
        draft->name = at;
        at += strlen(at) + 1;
        draft->data.data = at;
        at += draft->data.length;
        draft->attributes = attribute;
        for (size_t j = 0; j < draft->attributes_count; j++, attribute++) {
            attribute->key.data = at;
            at += attribute->key.length;
            attribute->value.data = at;
            at += attribute->value.length;
        }
    }
    return drafts;
}

static enum run_outcome check_namespace(struct connect_run *run, struct bytes name)
{
    struct reason reason;
    if (namespace_validate(name, &reason) != 0) {
        return run_fail(run, RUN_MISFIT, "%s", reason.text);
    }
    if (link_folder_has(name.data, name.length)) {
        return run_fail(run, RUN_MISFIT, LINK_FOLDER " is reserved for positions");
    }
    return RUN_OK;
}

static enum run_outcome collect_batch(struct inbound *inbound)
{
    struct inbound_batch *batch = &inbound->batch;
    clear_batch(batch);
    while (batch->last != SOURCE_MISFIT && batch->records < inbound->records_max &&
           batch->contents.length + batch->attributes.length < RUN_BATCH_BYTES) {
        struct source_record record = {0};
        uint32_t wait_ms = batch->records == 0 ? IDLE_WAIT_MS : 0;
        enum run_outcome outcome = inbound->source->next(inbound->source, wait_ms, &record);
        if (outcome != RUN_OK) {
            return outcome;
        }
        batch->last = record.found;
        switch (record.found) {
        case SOURCE_NOTHING:
        case SOURCE_CAUGHT_UP:
            return RUN_OK;
        case SOURCE_ECHO:
            batch->counts.ignored++;
            break;
        case SOURCE_MISFIT:
            break;
        case SOURCE_EVENT:
            if (check_namespace(inbound->run, bytes_of_text(record.draft.name)) != RUN_OK) {
                batch->last = SOURCE_MISFIT;
            } else if (copy_draft(batch, &record.draft) != 0) {
                return run_check_node(inbound->run, ERR_MEMORY);
            }
            break;
        }
        batch->records++;
    }
    return RUN_OK;
}

// Appends the cursor of the bookmark, with a NUL. The bookmark follows only the connector's own
// positions, and exists to put the connector on the list of followers.
static int format_held(const struct connect_run *run, struct buffer *out)
{
    int err = version_vector_format(&run->node.held, out);
    return err != 0 ? err : buffer_append(out, bytes_of("", 1));
}

static uint32_t bookmark_owner(const struct connect_run *run)
{
    return (uint32_t)hash64(bytes_of_text(run->options->name));
}

static enum run_outcome claim_bookmark(struct connect_run *run)
{
    char name[NAMESPACE_BYTES_MAX];
    snprintf(name, sizeof name, POSITION_FOLDER "/%s", run->options->name);
    const struct patterns patterns = {.texts = {name}, .count = 1};
    __attribute__((cleanup(buffer_deinit))) struct buffer cursor = {0};
    if (format_held(run, &cursor) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    return run_claim_bookmark(run, bookmark_owner(run), &patterns, (const char *)cursor.data);
}

static enum run_outcome advance_bookmark(struct connect_run *run, struct weir_id id)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer cursor = {0};
    if (version_vector_raise(&run->node.held, id.actor, id.counter) != 0 ||
        format_held(run, &cursor) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    return run_advance(run, (const char *)cursor.data);
}

static enum run_outcome store_position(struct inbound *inbound, const char *text,
                                       const struct weir_draft *drafts, size_t count,
                                       struct weir_id *id_out)
{
    struct connect_run *run = inbound->run;
    struct connect_position next = {.version = inbound->position.version + 1,
                                    .definition = inbound->source->definition,
                                    .owner = bookmark_owner(run),
                                    .cursor = strdup(text)};
    memcpy(next.cluster, run->node.cluster.id, sizeof next.cluster);
    enum run_outcome outcome = next.cursor
                                   ? connect_position_store(run, &next, drafts, count, id_out)
                                   : run_check_node(run, ERR_MEMORY);
    if (outcome != RUN_OK) {
        connect_position_deinit(&next);
        return outcome;
    }
    connect_position_deinit(&inbound->position);
    inbound->position = next;
    inbound->run->starts_over = false;
    inbound->recheck_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS));
    return RUN_OK;
}

// RUN_CONFLICT if the position has moved. If it was removed, this stores it again.
static enum run_outcome recheck_position(struct inbound *inbound)
{
    __attribute__((cleanup(connect_position_deinit))) struct connect_position newest = {0};
    enum run_outcome outcome = connect_position_load(inbound->run, &newest);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (newest.version != inbound->position.version) {
        return run_fail(inbound->run, RUN_CONFLICT, "another process has moved the position");
    }
    inbound->recheck_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS));
    if (newest.cursor || !inbound->position.cursor || inbound->run->starts_over) {
        return RUN_OK;
    }
    struct weir_id id = {0};
    outcome = store_position(inbound, inbound->position.cursor, NULL, 0, &id);
    return outcome != RUN_OK ? outcome : advance_bookmark(inbound->run, id);
}

static enum run_outcome tend_while_idle(struct inbound *inbound)
{
    bool is_due =
        instant_reached(inbound->recheck_at, clock_now()) || link_end_is_lost(&inbound->run->node);
    enum run_outcome outcome = is_due ? recheck_position(inbound) : RUN_OK;
    return outcome != RUN_OK ? outcome : run_advance(inbound->run, NULL);
}

// Gives the other process time to store these records. RUN_OK: it has not.
static enum run_outcome yield_to_rival(struct inbound *inbound)
{
    enum run_outcome outcome = run_pause(inbound->run, RUN_RECHECK_MS);
    return outcome != RUN_OK ? outcome : recheck_position(inbound);
}

// Stores the batch, unless the source's position is unchanged. If weir refuses an event, the batch
// can be changed and stored again.
static enum run_outcome store_batch(struct inbound *inbound)
{
    struct inbound_batch *batch = &inbound->batch;
    struct source *source = inbound->source;
    __attribute__((cleanup(buffer_deinit))) struct buffer position = {0};
    enum run_outcome outcome = source->position(source, &position);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (buffer_append(&position, bytes_of("", 1)) != 0) {
        return run_check_node(inbound->run, ERR_MEMORY);
    }
    const char *text = (const char *)position.data;
    bool is_first = inbound->run->starts_over || !inbound->position.cursor;
    if (!is_first && batch->records == 0 && strcmp(text, inbound->position.cursor) == 0) {
        return tend_while_idle(inbound);
    }
    outcome = !is_first && inbound->run->has_rival ? yield_to_rival(inbound) : RUN_OK;
    if (outcome != RUN_OK) {
        return outcome;
    }
    struct weir_id id = {0};
    outcome = store_position(inbound, text, link_drafts(batch), batch->counts.stored, &id);
    if (outcome != RUN_OK) {
        return outcome;
    }
    run_note_stored(inbound->run, batch->counts);
    size_t doubled = 2 * inbound->records_max;
    inbound->records_max = doubled < RUN_BATCH_EVENTS_MAX ? doubled : RUN_BATCH_EVENTS_MAX;
    outcome = source->stored ? source->stored(source) : RUN_OK;
    assert(outcome != RUN_MISFIT);
    return outcome != RUN_OK ? outcome : advance_bookmark(inbound->run, id);
}

static enum run_outcome read_again(struct inbound *inbound, size_t records_max)
{
    assert(records_max > 0);
    inbound->records_max = records_max;
    clear_batch(&inbound->batch);
    return inbound->source->resume(inbound->source, inbound->position.cursor);
}

// The batch's only record is refused, and run->failure says why.
static enum run_outcome meet_misfit(struct inbound *inbound)
{
    struct connect_run *run = inbound->run;
    struct reason record = {0};
    inbound->source->describe(inbound->source, &record);
    if (!run->options->skips_misfits) {
        return run_fail(run, RUN_MISFIT, "cannot store %s: %s. --on-misfit skip leaves it out",
                        record.text, run->failure);
    }
    // It is named first, because the transaction may succeed without an answer.
    run_say(run, "skipping %s: %s", record.text, run->failure);
    inbound->batch.counts = (struct run_counts){.misfits = 1};
    return store_batch(inbound);
}

static enum run_outcome copy_batch(struct inbound *inbound)
{
    enum run_outcome outcome = collect_batch(inbound);
    if (outcome != RUN_OK) {
        return outcome;
    }
    size_t records = inbound->batch.records;
    if (inbound->batch.last == SOURCE_MISFIT) {
        return records > 1 ? read_again(inbound, records - 1) : meet_misfit(inbound);
    }
    outcome = store_batch(inbound);
    if (outcome == RUN_MISFIT) {
        return records > 1 ? read_again(inbound, records / 2) : meet_misfit(inbound);
    }
    return outcome;
}

static enum run_outcome copy_records(struct inbound *inbound)
{
    const char *position = inbound->run->starts_over ? NULL : inbound->position.cursor;
    clear_batch(&inbound->batch);
    enum run_outcome outcome = inbound->source->resume(inbound->source, position);
    inbound->source->has_resumed |= outcome == RUN_OK;
    if (outcome == RUN_OK && inbound->position.version == 0) {
        // Only now, so that a first run that the source refuses leaves no follower behind.
        outcome = claim_bookmark(inbound->run);
    }
    if (outcome == RUN_OK && !position) {
        // The start is stored without events, so that repeating it causes no duplicates.
        outcome = store_batch(inbound);
    }
    while (outcome == RUN_OK) {
        outcome = copy_batch(inbound);
        if (outcome != RUN_OK ||
            (inbound->run->options->is_once && inbound->batch.last == SOURCE_CAUGHT_UP)) {
            break;
        }
        outcome = run_pause(inbound->run, 0); // notices a signal
    }
    return outcome;
}

static enum run_outcome load_position(struct inbound *inbound)
{
    struct connect_run *run = inbound->run;
    enum run_outcome outcome = connect_position_load(run, &inbound->position);
    if (outcome != RUN_OK || inbound->run->starts_over || inbound->position.version == 0) {
        return outcome;
    }
    if (!inbound->position.cursor) {
        return run_fail(run, RUN_STOP,
                        "the position in " POSITION_FOLDER
                        "/%s was removed. --reset makes a new one, and may cause duplicates",
                        run->options->name);
    }
    if (inbound->position.definition != inbound->source->definition) {
        return run_fail(run, RUN_STOP,
                        "the source or the namespaces of '%s' have changed since its last run. "
                        "Choose another name, or replace its position with --reset",
                        run->options->name);
    }
    return RUN_OK;
}

static enum run_outcome follow_source(struct inbound *inbound)
{
    enum run_outcome outcome = load_position(inbound);
    if (outcome == RUN_OK && inbound->position.version > 0) {
        outcome = claim_bookmark(inbound->run);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    outcome = copy_records(inbound);
    if (outcome != RUN_STOP && outcome != RUN_GONE) {
        return outcome;
    }
    // The source may have judged a position that another process has since replaced.
    char failure[RUN_FAILURE_SIZE];
    memcpy(failure, inbound->run->failure, sizeof failure);
    enum run_outcome check = recheck_position(inbound);
    return check != RUN_OK ? check : run_fail(inbound->run, outcome, "%s", failure);
}

static enum run_outcome attempt_copy(struct inbound *inbound)
{
    struct connect_run *run = inbound->run;
    enum run_outcome outcome = inbound->open(run, &inbound->source);
    if (outcome != RUN_OK) {
        return outcome;
    }
    inbound->source->has_resumed = inbound->has_resumed;
    outcome = follow_source(inbound);
    inbound->has_resumed = inbound->source->has_resumed;
    inbound->source->disconnect(inbound->source);
    inbound->source = NULL;
    return outcome;
}

int inbound_main(const struct cli *cli, const struct connect_options *options, source_open *open)
{
    struct connect_run run;
    struct inbound inbound = {.run = &run, .open = open, .records_max = RUN_BATCH_EVENTS_MAX};
    int status = run_open(&run, cli, options);
    if (status == 0) {
        while (run_begin_attempt(&run)) {
            run_end_attempt(&run, attempt_copy(&inbound));
        }
        status = run_close(&run);
    }
    connect_position_deinit(&inbound.position);
    buffer_deinit(&inbound.batch.drafts);
    buffer_deinit(&inbound.batch.attributes);
    buffer_deinit(&inbound.batch.contents);
    return status;
}
