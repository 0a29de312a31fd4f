// The loop that follows a subscription, and writes its events and then its cursor to a sink.
//
// A batch has the events that arrived while the previous one was written. Only its end has a
// cursor. So if the sink refuses an event, the loop reads again from the stored position, in
// smaller batches, until that event is alone.
//
// A projection commits only at the subscription's safe points. If a batch is full before the next
// one, its transaction stays open for further batches, and any failure rolls all of them back. The
// search for a refused event then ends at the last safe point before it.
//
// The bookmark advances only just after the position was written or read. Otherwise an idle process
// could move it past events that a rebuild, or a restored database, needs again.

#include <assert.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/connect/deferred_position.h"
#include "client-cli/connect/outbound_start.h"
#include "client-cli/connect/partial_erasure.h"
#include "proto/base/hash.h"
#include "proto/model/reading/resume_cursor.h"

enum {
    IDLE_MS = 1000,
    STABLE_WAIT_MS = 10000,   // a longer wait for a member is reported
    PASSED_EVENTS_MAX = 4096, // so many events of other namespaces are worth a new position
};

// --- Collecting --------------------------------------------------------------------------------

static bool has_applied_nothing(const struct outbound *out)
{
    const char *cursor = out->position.cursor;
    return outbound_is_projection(out) && outbound_batch_total(&out->batch) == 0 &&
           (cursor[1] == '\0' || cursor[1] == RESUME_CURSOR_SEPARATOR);
}

#define GONE_ADVICE ". To go on without them, use --on-gone continue"

// Advises a rebuild only after the checks that the rebuild would make.
static enum run_outcome fail_erased(struct outbound *out, const struct weir_gone *gone)
{
    struct connect_run *run = out->run;
    enum run_outcome outcome = outbound_fail_gone(run, gone, ". `weir rm' has erased them");
    char loss[RUN_FAILURE_SIZE];
    memcpy(loss, run->failure, sizeof loss);
    if (outcome != RUN_GONE) {
        return outcome;
    }
    if ((outcome = outbound_check_history(out)) == RUN_OK) {
        outcome = partial_erasure_check(out, "");
    }
    if (outcome == RUN_OK) {
        return run_fail(run, RUN_GONE,
                        "%s: use --rebuild. With --on-gone continue, the tables keep what was made "
                        "of erased events",
                        loss);
    }
    return outcome != RUN_GONE
               ? outcome
               : run_fail(run, RUN_GONE,
                          "%s" GONE_ADVICE ". The tables then keep what was made of erased events, "
                          "unless you also add --rebuild, which uses only the remaining events",
                          loss);
}

// A rival may have stored the events before they were removed. An erasure passes only before the
// first event. Later it could leave a person's rows, but take the event that deletes them.
static enum run_outcome take_loss(struct outbound *out, const struct weir_gone *gone)
{
    struct connect_run *run = out->run;
    enum run_outcome outcome = outbound_confirm_position(out);
    if (outcome != RUN_OK) {
        return outcome;
    }
    bool is_erased = gone->is_erased && has_applied_nothing(out);
    if (gone->is_erased && !is_erased && run->is_rebuilding &&
        !run->options->continues_after_gone) {
        return run_fail(run, RUN_OUTAGE, "events were erased during the rebuild");
    }
    if (!is_erased && !run->options->continues_after_gone) {
        return gone->is_erased && outbound_is_projection(out)
                   ? fail_erased(out, gone)
                   : outbound_fail_gone(run, gone,
                                        run->is_rebuilding ? REBUILD_GONE_ADVICE : GONE_ADVICE);
    }
    if (!run->options->continues_after_gone && !out->are_erasures_whole) {
        outcome =
            partial_erasure_check(out, run->is_rebuilding ? REBUILD_GONE_ADVICE : GONE_ADVICE);
        out->are_erasures_whole = outcome == RUN_OK;
        return outcome == RUN_OK ? outbound_read_from_position(out) : outcome; // repeats the notice
    }
    outcome = outbound_fail_gone(
        run, gone,
        is_erased ? "; `weir rm' has erased them, so the tables are filled without them"
                  : "; going on");
    uint64_t hash = hash64(bytes_of_text(run->failure));
    if (outcome == RUN_GONE && hash != out->gone_hash) {
        out->gone_hash = hash;
        run_say(run, "%s", run->failure);
    }
    out->reading.needs_position = out->reading.needs_bookmark = true;
    return outcome == RUN_GONE ? RUN_OK : outcome;
}

static void take_mark(struct reading *reading, const struct weir_mark *mark)
{
    if (mark->kind == WEIR_MARK_CAUGHT_UP) {
        reading->has_caught_up = true;
        reading->recheck_at = clock_now();
    } else if (mark->kind == WEIR_MARK_SAFE) {
        reading->awaits_safe_point = false;
    } else if (mark->kind == WEIR_MARK_WAITING) {
        if (event_id_compare(id_from(mark->at), id_from(reading->awaited)) != 0) {
            reading->overdue_at = instant_add(clock_now(), duration_ms(STABLE_WAIT_MS));
        }
        reading->awaited = mark->at;
    } else if (mark->kind == WEIR_MARK_FRONTIER && mark->at.counter > reading->awaited.counter) {
        reading->awaited = (struct weir_id){0};
    }
    if (mark->passed >= reading->passed + PASSED_EVENTS_MAX) {
        reading->passed = mark->passed;
        reading->needs_position = reading->needs_bookmark = true;
    }
}

static enum run_outcome take_notice(struct outbound *out, const struct weir_notice *notice)
{
    struct reading *reading = &out->reading;
    if (notice->kind == WEIR_NOTICE_EVENT) {
        const struct weir_event *event = notice->event;
        reading->awaited = (struct weir_id){0};
        if (!link_folder_has(event->name.data, event->name.length)) {
            reading->awaits_safe_point = out->run->node.has_safe_points;
            return run_check_node(out->run, outbound_batch_add(&out->batch, event));
        }
        reading->needs_bookmark = true;
    } else if (outbound_tells_of_loss(notice)) {
        return take_loss(out, notice->mark->gone);
    } else if (notice->kind == WEIR_NOTICE_MARK) {
        take_mark(reading, notice->mark);
    } else if (notice->kind == WEIR_NOTICE_END) {
        reading->has_ended = true;
        reading->awaits_safe_point = false; // the goal was the end of a log, so it cuts no produce
    }
    return RUN_OK;
}

// To skip a single event, the search for it must cut its produce.
static bool may_commit(const struct outbound *out)
{
    return !out->reading.awaits_safe_point ||
           (out->run->options->skips_misfits && outbound_is_near_misfit(out) &&
            outbound_batch_total(&out->batch) >= out->limit);
}

static bool wants_more(const struct outbound *out)
{
    const struct outbound_batch *batch = &out->batch;
    if (out->reading.has_ended || (batch->earlier.count > 0 && may_commit(out))) {
        return false;
    }
    return batch->count < out->limit && batch->count < out->sink->events_max &&
           batch->arena.length < RUN_BATCH_BYTES;
}

// Waits for the first notice, and then takes only those that have arrived, up to a safe point.
static enum run_outcome collect_batch(struct outbound *out, const char **cursor_out)
{
    struct connect_run *run = out->run;
    const struct instant idle_at = instant_add(clock_now(), duration_ms(IDLE_MS));
    struct instant until = idle_at;
    for (size_t taken = 0; taken < RUN_BATCH_EVENTS_MAX && wants_more(out); taken++) {
        const struct weir_notice *notice;
        int result =
            *run->cli->signal ? WEIR_WOKEN : link_end_next_notice(&run->node, until, &notice);
        if (result == WEIR_LATE) {
            break;
        }
        enum run_outcome outcome =
            result == 0 ? take_notice(out, notice) : run_check_node(run, result);
        if (outcome != RUN_OK) {
            return outcome;
        }
        until = may_commit(out) ? (struct instant){0} : idle_at;
    }
    outbound_batch_seal(&out->batch);
    return run_check_node(run, link_end_read_cursor(&run->node, cursor_out));
}

// --- Writing -----------------------------------------------------------------------------------

static enum run_outcome keep_sink_alive(struct outbound *out)
{
    return out->sink->idle ? out->sink->idle(out->sink) : RUN_OK;
}

// Gives the rival time to store the batch. RUN_OK: it has not done so.
static enum run_outcome await_rival(struct outbound *out)
{
    for (int waited_ms = 0; waited_ms < RUN_RECHECK_MS; waited_ms += IDLE_MS) {
        enum run_outcome outcome = run_pause(out->run, IDLE_MS);
        if (outcome != RUN_OK || (outcome = keep_sink_alive(out)) != RUN_OK) {
            return outcome;
        }
    }
    return outbound_confirm_position(out);
}

static enum run_outcome finish_batch(struct outbound *out, struct run_counts counts)
{
    out->reading.needs_position = out->reading.awaits_safe_point = false;
    run_note_stored(out->run, counts);
    outbound_batch_clear(&out->batch);
    bool had_events = counts.stored + counts.ignored + counts.misfits > 0;
    return run_advance(out->run, had_events ? out->position.cursor : NULL);
}

// A transaction goes on beyond the limit to a safe point, so the limit must fall with each try.
static size_t limit_after_misfit(const struct outbound *out, size_t refused)
{
    const struct outbound_batch *batch = &out->batch;
    size_t fitting =
        refused < batch->count ? batch->earlier.count + refused : outbound_batch_total(batch) / 2;
    size_t limit = fitting < out->limit ? fitting : out->limit / 2;
    return limit > 0 ? limit : 1;
}

static const char *misfit_remedy(const struct outbound *out)
{
    if (!outbound_is_projection(out)) {
        return "Let the destination accept it";
    }
    return out->run->options->file
               ? "Correct the tables, or correct the statements and use --accept-changes"
               : "Correct the table";
}

static enum run_outcome handle_misfit(struct outbound *out, size_t refused, const char *cursor)
{
    struct connect_run *run = out->run;
    if (run->is_rebuilding && !run->options->skips_misfits) {
        outbound_batch_blame(&out->batch, refused, run);
        return run_fail(run, RUN_STOP,
                        "%s. So the tables stay as they are. Correct the statements or the tables, "
                        "or leave the event out with --on-misfit skip",
                        run->failure);
    }
    if (outbound_batch_total(&out->batch) > 1 && out->limit > 1) {
        out->limit = limit_after_misfit(out, refused);
        return outbound_read_from_position(out);
    }
    assert(outbound_batch_total(&out->batch) == 1 || !run->options->skips_misfits);
    out->limit = 1;
    bool is_single = out->batch.count == 1 && !may_commit(out); // so no commit has failed
    outbound_batch_blame(&out->batch, is_single ? 0 : refused, run);
    if (!run->options->skips_misfits) {
        return run_fail(run, RUN_MISFIT, "%s. %s, or leave the event out with --on-misfit skip",
                        run->failure, misfit_remedy(out));
    }
    run_say(run, "%s; skipped", run->failure);
    enum run_outcome outcome = outbound_store_position(out, cursor);
    return outcome == RUN_OK ? finish_batch(out, (struct run_counts){.misfits = 1}) : outcome;
}

// Writes the batch into a transaction that stays open.
static enum run_outcome stage_batch(struct outbound *out, struct sink_batch *batch)
{
    assert(outbound_is_projection(out));
    batch->stays_open = true;
    batch->previous = batch->next = &out->position;
    batch->refused = SIZE_MAX;
    return out->sink->write(out->sink, batch);
}

static enum run_outcome write_batch(struct outbound *out, const char *cursor)
{
    bool continues = out->batch.earlier.count > 0;
    enum run_outcome outcome = out->run->has_rival && !continues ? await_rival(out) : RUN_OK;
    if (outcome != RUN_OK) {
        return outcome;
    }
    struct sink_batch batch = {
        .events = out->batch.events, .count = out->batch.count, .continues = continues};
    outcome =
        may_commit(out) ? outbound_store_batch(out, &batch, cursor) : stage_batch(out, &batch);
    if (outcome == RUN_MISFIT) {
        return handle_misfit(out, batch.refused, cursor);
    }
    if (outcome == RUN_CONFLICT) {
        outcome = outbound_confirm_position(out); // tells a restored database from a rival
        return outcome == RUN_OK ? RUN_CONFLICT : outcome;
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    assert(batch.ignored <= batch.count);
    outbound_batch_carry(&out->batch, batch.ignored);
    if (batch.stays_open) {
        return RUN_OK;
    }
    if (outbound_is_near_misfit(out)) {
        out->limit = out->limit < RUN_BATCH_EVENTS_MAX / 2 ? out->limit * 2 : RUN_BATCH_EVENTS_MAX;
    }
    const struct uncommitted *all = &out->batch.earlier;
    return finish_batch(
        out, (struct run_counts){.stored = all->count - all->ignored, .ignored = all->ignored});
}

// --- Idling ------------------------------------------------------------------------------------

// libweir leaves such a node as soon as another one is better.
static void warn_if_cut_off(struct outbound *out)
{
    struct weir_reason why;
    bool is_cut_off = weir_is_cut_off(out->run->node.weir, &why);
    if (is_cut_off && !out->was_cut_off) {
        run_say(out->run,
                "the node may lack events of other members: %s. See `weir cluster status'",
                why.text);
    }
    out->was_cut_off = is_cut_off;
}

static enum run_outcome recheck_position(struct outbound *out, const char *cursor)
{
    struct reading *reading = &out->reading;
    enum run_outcome outcome = outbound_confirm_position(out);
    if (outcome == RUN_OK && outbound_is_projection(out) && !out->goal) {
        outcome = run_check_barrier(out->run); // reading a position in weir includes this
    }
    warn_if_cut_off(out);
    if (outcome == RUN_OK) {
        outcome = run_advance(out->run, reading->needs_bookmark ? cursor : NULL);
    }
    reading->needs_bookmark = false;
    reading->recheck_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS));
    return outcome;
}

// The position must also pass the events of other namespaces. If a policy with a wider pattern
// removed them first, the next subscription would be told that its own events may be gone.
static bool needs_refresh(const struct outbound *out, const char *cursor)
{
    bool is_due = out->reading.has_ended ? !out->run->has_rival
                                         : instant_reached(out->refresh_at, clock_now());
    return is_due && strcmp(cursor, out->position.cursor) != 0;
}

static enum run_outcome handle_idle(struct outbound *out, const char *cursor)
{
    const struct reading *reading = &out->reading;
    bool is_held = !id_is_none(reading->awaited) && !reading->has_ended;
    if (is_held && instant_reached(reading->overdue_at, clock_now())) {
        return run_fail(out->run, RUN_OUTAGE,
                        "stable order waits for actor %u. Start or retire that member",
                        reading->awaited.actor);
    }
    enum run_outcome outcome = keep_sink_alive(out);
    bool is_due = reading->has_ended || instant_reached(reading->recheck_at, clock_now());
    if (outcome != RUN_OK || is_held || !is_due) {
        return outcome;
    }
    if (reading->needs_position || needs_refresh(out, cursor)) {
        outcome = write_batch(out, cursor);
    } else if (out->position.has_marker && !out->run->has_rival &&
               (reading->has_caught_up || reading->has_ended)) {
        outcome = outbound_store_position(out, out->position.cursor); // there may be space again
    }
    return outcome == RUN_OK ? recheck_position(out, cursor) : outcome;
}

// --- The loop ----------------------------------------------------------------------------------

static enum run_outcome attempt_outbound(struct outbound *out)
{
    struct connect_run *run = out->run;
    enum run_outcome outcome = out->open(run, &out->sink);
    if (outcome != RUN_OK) {
        return outcome;
    }
    assert(out->sink->events_max > 0);
    outcome = outbound_start(out);
    warn_if_cut_off(out);
    while (outcome == RUN_OK && !out->reading.has_ended) {
        const char *cursor = "@";
        outcome = collect_batch(out, &cursor);
        if (outcome == RUN_OK) {
            bool is_idle = outbound_batch_total(&out->batch) == 0;
            outcome = is_idle ? handle_idle(out, cursor) : write_batch(out, cursor);
        }
        if (outcome == RUN_OK && out->reading.has_all_safe_points &&
            !outbound_is_near_misfit(out) && !out->reading.has_ended) {
            outcome = outbound_read_from_position(out);
        }
        if (outcome == RUN_OK && !out->reading.has_ended &&
            deferred_position_needs_connection(run)) {
            outcome = run_reconnect(run);
            outcome = outcome == RUN_OK ? outbound_read_from_position(out) : outcome;
        }
        if (outcome == RUN_OK && out->reading.has_ended && run->is_rebuilding) {
            outcome = outbound_finish_rebuild(out);
        }
    }
    out->sink->disconnect(out->sink);
    out->sink = NULL;
    if (run->is_rebuilding) {
        outbound_abandon_rebuild(out, outcome);
    }
    return outcome;
}

int outbound_main(const struct cli *cli, const struct connect_options *options, sink_open *open)
{
    struct connect_run run;
    struct outbound out = {
        .run = &run,
        .open = open,
        .refresh_at = instant_add(clock_now(), duration_ms(OUTBOUND_REFRESH_MS)),
        .limit = RUN_BATCH_EVENTS_MAX,
        .batch.events = calloc(RUN_BATCH_EVENTS_MAX, sizeof(struct weir_event)),
    };
    if (!out.batch.events) {
        cli_say("out of memory");
        return STATUS_NO_RESOURCES;
    }
    int status = run_open(&run, cli, options);
    if (status == 0) {
        if (options->starts_at_end) {
            first_end_init(&run.first_end);
        }
        while (run_begin_attempt(&run)) {
            run_end_attempt(&run, attempt_outbound(&out));
        }
        first_end_deinit(&run.first_end);
        status = run_close(&run);
    }
    connect_position_deinit(&out.position);
    buffer_deinit(&out.batch.arena);
    free(out.batch.events);
    free(out.goal);
    return status;
}
