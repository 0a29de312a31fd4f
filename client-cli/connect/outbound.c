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
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/views.h"
#include "client-cli/connect/outbound_batch.h"
#include "client-cli/connect/sink.h"
#include "client-cli/follow/link_scan.h"
#include "proto/base/hash.h"

enum {
    IDLE_MS = 1000,
    REFRESH_MS = 60000,       // of a position that no event moves
    STABLE_WAIT_MS = 10000,   // a longer wait for a member is reported
    PASSED_EVENTS_MAX = 4096, // so many events of other namespaces are worth a new position
    START_OVER_TRIES = 100,
    SAFE_POINTS_PER_BATCH = 4,
    DEFINITION_HALTED = 0, // replaces the hash in a position that was ahead of its cluster
};

// The state of one subscription.
struct reading {
    bool has_ended;
    bool awaits_safe_point;
    bool has_all_safe_points; // which is slower
    bool needs_position;      // even without events
    bool needs_bookmark;      // likewise: events of LINK_FOLDER, for example, count as its lag
    uint64_t passed;          // as in struct weir_mark, when that last called for a position
    struct instant recheck_at;
    struct weir_id awaited; // by stable order; zeros: nothing
    struct instant overdue_at;
};

struct outbound {
    struct connect_run *run;
    sink_open *open;
    struct connect_position position; // as it is stored
    char *goal;                       // the cursor at which --once ends
    size_t limit;                     // of a batch's events; lowered by a misfit
    uint64_t gone_hash;               // of the last notice that was printed
    bool was_cut_off;                 // the node, when it was last looked at
    struct instant refresh_at;
    struct outbound_batch batch;

    // During an attempt.
    struct sink *sink;
    uint64_t definition;
    struct reading reading;
};

static bool is_projection(const struct outbound *out)
{
    return out->sink->load != NULL;
}

static const char *start_over_advice(const struct outbound *out)
{
    return is_projection(out) ? "--rebuild fills the tables anew"
                              : "--reset starts over, and may send duplicates";
}

static bool is_near_misfit(const struct outbound *out)
{
    return out->limit < RUN_BATCH_EVENTS_MAX;
}

// --- The position ------------------------------------------------------------------------------

// A sum does not depend on the order of the patterns.
static uint64_t hash_definition(const struct sink *sink, enum weir_order order)
{
    uint64_t patterns = 0;
    for (size_t i = 0; i < sink->patterns->count; i++) {
        patterns += hash64(bytes_of_text(sink->patterns->texts[i]));
    }
    uint8_t parts[3][sizeof(uint64_t)];
    store_be64(parts[0], sink->definition);
    store_be64(parts[1], patterns);
    store_be64(parts[2], order);
    return hash64(bytes_of(parts, sizeof parts));
}

static uint32_t bookmark_owner(const struct outbound *out)
{
    return out->position.cursor ? out->position.owner : out->sink->owner;
}

static enum run_outcome claim_bookmark(struct outbound *out, const char *cursor)
{
    return run_claim_bookmark(out->run, bookmark_owner(out), out->sink->patterns, cursor);
}

static enum run_outcome load_position(struct outbound *out, struct connect_position *position)
{
    return is_projection(out) ? out->sink->load(out->sink, position)
                              : connect_position_load(out->run, position);
}

// Writes the batch, whose positions it fills in, and moves the position to the cursor.
static enum run_outcome store_batch(struct outbound *out, struct sink_batch *batch,
                                    const char *cursor)
{
    struct connect_position next = {
        .version = out->position.version + 1,
        .definition = out->definition,
        .owner = bookmark_owner(out),
        .cursor = strdup(cursor),
    };
    if (!next.cursor) {
        return run_check_node(out->run, ERR_MEMORY);
    }
    memcpy(next.cluster, out->run->node.cluster.id, sizeof next.cluster);
    batch->previous = &out->position;
    batch->next = &next;
    batch->refused = SIZE_MAX;
    enum run_outcome outcome = out->sink->write(out->sink, batch);
    batch->next = NULL;
    bool blames_event = outcome == RUN_MISFIT && (batch->count > 0 || batch->continues);
    if (outcome == RUN_OK && batch->receipt.length > 0) {
        next.receipt = strndup((const char *)batch->receipt.data, batch->receipt.length);
        outcome = run_check_node(out->run, next.receipt ? 0 : ERR_MEMORY);
    }
    if (outcome == RUN_OK && !is_projection(out)) {
        outcome = connect_position_store(out->run, &next, NULL, 0, NULL);
    }
    if (outcome != RUN_OK) {
        connect_position_deinit(&next);
        return outcome == RUN_MISFIT && !blames_event ? RUN_STOP : outcome;
    }
    connect_position_deinit(&out->position);
    out->position = next;
    out->refresh_at = instant_add(clock_now(), duration_ms(REFRESH_MS));
    return RUN_OK;
}

static enum run_outcome store_position(struct outbound *out, const char *cursor)
{
    return store_batch(out, &(struct sink_batch){0}, cursor);
}

static enum run_outcome compare_position(struct outbound *out, const struct connect_position *found)
{
    const struct connect_position *known = &out->position;
    if (found->version < known->version) {
        return run_fail(out->run, RUN_OUTAGE, "the position has gone back, as after a restore");
    }
    if (found->version > known->version ||
        (found->cursor && strcmp(found->cursor, known->cursor) != 0)) {
        return run_fail(out->run, RUN_CONFLICT, "another process has moved the position");
    }
    return found->cursor ? RUN_OK : store_position(out, known->cursor);
}

// Fails unless the stored position is still the known one. Stores it again if it was removed.
static enum run_outcome confirm_position(struct outbound *out)
{
    struct connect_position found = {0};
    enum run_outcome outcome = load_position(out, &found);
    if (outcome == RUN_OK) {
        outcome = compare_position(out, &found);
    }
    connect_position_deinit(&found);
    return outcome;
}

// --- Subscriptions -----------------------------------------------------------------------------

static struct weir_subscribe_options select_events(const struct outbound *out,
                                                   enum weir_start start)
{
    return (struct weir_subscribe_options){.patterns = out->sink->patterns->texts,
                                           .patterns_count = out->sink->patterns->count,
                                           .start = start};
}

// The caller frees the cursor.
static enum run_outcome find_cursor(struct outbound *out, struct weir_subscribe_options start,
                                    char **cursor_out)
{
    return run_check_node(out->run, link_scan_find_start(&out->run->node, start, cursor_out));
}

// Ends the previous subscription, if there is one.
static enum run_outcome replace_subscription(struct connect_run *run,
                                             struct weir_subscribe_options options)
{
    struct link_end *node = &run->node;
    if (node->subscription != 0 && weir_unsubscribe(node->weir, node->subscription) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    node->subscription = 0;
    return run_check_node(run, link_end_subscribe(node, options));
}

static enum run_outcome read_from_position(struct outbound *out)
{
    struct weir_subscribe_options options = select_events(out, WEIR_START_CURSOR);
    options.start_cursor = out->position.cursor;
    options.stop = out->goal ? WEIR_STOP_CURSOR : WEIR_STOP_NEVER;
    options.stop_cursor = out->goal;
    options.order = out->run->options->order;
    options.heartbeat_ms = RUN_RECHECK_MS;
    options.has_marks = options.order == WEIR_ORDER_STABLE;
    out->reading =
        (struct reading){.recheck_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS))};
    if (is_projection(out)) {
        out->reading.has_all_safe_points = is_near_misfit(out);
        options.safe_point_events =
            is_near_misfit(out) ? 1 : out->sink->events_max / SAFE_POINTS_PER_BATCH;
    }
    outbound_batch_clear(&out->batch);
    return replace_subscription(out->run, options);
}

static bool tells_of_loss(const struct weir_notice *notice)
{
    const struct weir_gone *gone = notice->kind == WEIR_NOTICE_MARK ? notice->mark->gone : NULL;
    return gone && (gone->has_others || !link_folder_has(gone->names.data, gone->names.length));
}

static enum run_outcome fail_gone(struct connect_run *run, const struct weir_gone *gone,
                                  const char *sequel)
{
    struct buffer text = {0};
    enum run_outcome outcome =
        gone_append_text(&text, gone) != 0
            ? run_check_node(run, ERR_MEMORY)
            : run_fail(run, RUN_GONE, "%.*s%s%s", (int)text.length, (const char *)text.data,
                       gone_likely_cause(gone), sequel);
    buffer_deinit(&text);
    return outcome;
}

// --- Starting ----------------------------------------------------------------------------------

// A rebuild at the wrong address would replace the tables with another cluster's events.
static enum run_outcome check_same_history(struct outbound *out)
{
    struct connect_run *run = out->run;
    const struct connect_position *position = &out->position;
    const char *carried;
    if (!position->cursor || strcmp(position->cluster, run->node.cluster.id) == 0 ||
        weir_cursor_carry(run->node.weir, position->cluster, position->cursor, &carried) !=
            ERR_FOREIGN ||
        carried) {
        return RUN_OK;
    }
    return run_fail(run, RUN_STOP,
                    "the tables were filled from another cluster (%s), so they stay as they are. "
                    "Check the node's address. If that cluster is gone, add --on-gone continue",
                    position->cluster);
}

// Fails if any event of the patterns was removed. The node ignores attributes when it judges
// removals, so no event needs to be sent.
static enum run_outcome check_history(struct outbound *out)
{
    struct connect_run *run = out->run;
    const struct weir_attribute unlikely = {weir_text("weir-rebuild-scan"), weir_text("none"),
                                            .is_text = true};
    struct weir_subscribe_options options = select_events(out, WEIR_START_CURSOR);
    options.start_cursor = "@";
    options.stop = WEIR_STOP_NOW;
    options.attributes = &unlikely;
    options.attributes_count = 1;
    enum run_outcome outcome = replace_subscription(run, options);
    while (outcome == RUN_OK) {
        const struct weir_notice *notice;
        int result = link_end_next_notice(&run->node, INSTANT_NEVER, &notice);
        if (result != 0 || notice->kind == WEIR_NOTICE_END) {
            return run_check_node(run, result);
        }
        if (tells_of_loss(notice)) {
            outcome = fail_gone(run, notice->mark->gone,
                                ". So the tables stay as they are. To rebuild them from the "
                                "remaining events, add --on-gone continue");
        }
    }
    return outcome;
}

// A position that is ahead is marked, because the node's ids will pass it, and the events below it
// would then be skipped unnoticed. Only a node that is cut off may be able to confirm the position.
// So after a lag the attempts go to each node in turn, and move to the best one after the check.
static enum run_outcome check_reached(struct outbound *out, const char *cursor)
{
    struct position_finding finding;
    struct link_end *node = &out->run->node;
    int result = link_end_check_position(node, cursor, &finding);
    if (result == 0 && finding.verdict == POSITION_REACHED && !node->avoids_cut_off) {
        node->avoids_cut_off = true;
        result = link_end_choose_best(node);
    }
    if (result != 0 || finding.verdict == POSITION_REACHED) {
        return run_check_node(out->run, result);
    }
    if (finding.verdict == POSITION_NODE_LAGS) {
        node->avoids_cut_off = false;
        return run_fail(out->run, RUN_OUTAGE, "%s", finding.cause.text);
    }
    out->definition = DEFINITION_HALTED;
    enum run_outcome outcome = store_position(out, cursor);
    if (outcome != RUN_OK) {
        return outcome;
    }
    return run_fail(out->run, RUN_STOP, "%s: the cluster may run on an older copy of its data. %s",
                    finding.cause.text, start_over_advice(out));
}

// A process with the old definition may still be moving the position.
static enum run_outcome replace_position(struct outbound *out, const char *cursor)
{
    enum run_outcome outcome = RUN_CONFLICT;
    for (int i = 0; i < START_OVER_TRIES && outcome == RUN_CONFLICT; i++) {
        outcome = load_position(out, &out->position);
        if (outcome == RUN_OK) {
            outcome = store_batch(out, &(struct sink_batch){.starts_over = true}, cursor);
        }
    }
    return outcome;
}

static enum run_outcome store_start(struct outbound *out, const char *cursor)
{
    if (!out->run->starts_over) {
        return store_batch(out, &(struct sink_batch){.starts_over = true}, cursor);
    }
    bool needs_history = is_projection(out) && !out->run->options->continues_after_gone;
    enum run_outcome outcome = needs_history ? check_same_history(out) : RUN_OK;
    if (needs_history && outcome == RUN_OK) {
        outcome = check_history(out);
    }
    return outcome == RUN_OK ? replace_position(out, cursor) : outcome;
}

// The bookmark moves first, so that no policy removes events after the history was checked.
static enum run_outcome start_at(struct outbound *out, const char *cursor)
{
    enum run_outcome outcome = run_save_bookmark(out->run);
    if (outcome != RUN_OK || (outcome = claim_bookmark(out, cursor)) != RUN_OK) {
        return outcome;
    }
    outcome = store_start(out, cursor);
    if (outcome == RUN_GONE || outcome == RUN_STOP) {
        run_restore_bookmark(out->run);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    out->run->starts_over = false;
    return claim_bookmark(out, cursor); // another process may have moved it meanwhile
}

// Tables need the whole history. Unlike WEIR_START_BEGINNING, the empty cursor is told of removals
// from before the first run.
static enum run_outcome start_afresh(struct outbound *out)
{
    if (is_projection(out)) {
        return start_at(out, "@");
    }
    struct weir_subscribe_options start = select_events(
        out, out->run->options->starts_at_end ? WEIR_START_END : WEIR_START_BEGINNING);
    first_end_apply(&out->run->first_end, &out->run->node, &start);
    char *cursor = NULL;
    enum run_outcome outcome = find_cursor(out, start, &cursor);
    if (outcome == RUN_OK) {
        outcome = start_at(out, cursor);
    }
    free(cursor);
    return outcome;
}

// Moves the position of a former cluster into the one that was restored from it. An idle position
// soon passes every backup, so only the last batch with events can be ahead.
static enum run_outcome carry_position(struct outbound *out)
{
    struct connect_run *run = out->run;
    struct weir *weir = run->node.weir;
    const char *cursor;
    const char *applied = out->position.applied;
    bool is_covered =
        applied && weir_cursor_carry(weir, out->position.cluster, applied, &cursor) == 0;
    int err = weir_cursor_carry(weir, out->position.cluster, out->position.cursor, &cursor);
    if (err != 0 && err != ERR_FOREIGN) {
        return run_check_node(run, link_end_fail(&run->node, err, weir_reason_text(weir)));
    }
    if (!cursor) {
        return run_fail(run, RUN_STOP, "%s. Check the node's address; otherwise %s",
                        weir_reason_text(weir), start_over_advice(out));
    }
    bool is_ahead = err != 0 && !is_covered;
    if (is_ahead && !run->options->continues_after_restore) {
        return run_fail(run, RUN_STOP,
                        "the cluster was restored from a backup that is older than the position, "
                        "so %s may have events that are lost. --on-restore continue keeps them; %s",
                        run->options->shown_url, start_over_advice(out));
    }
    run_say(run, "the cluster was restored from a backup of %s%s; going on", out->position.cluster,
            is_ahead ? " that is older than the position" : "");
    return store_position(out, cursor);
}

static enum run_outcome resume_position(struct outbound *out)
{
    struct connect_run *run = out->run;
    const struct connect_position *position = &out->position;
    if (!position->cursor) {
        return run_fail(run, RUN_STOP,
                        "the position was removed: keep policies and `weir rm' away "
                        "from " POSITION_FOLDER ". %s",
                        start_over_advice(out));
    }
    if (position->definition == DEFINITION_HALTED) {
        return run_fail(run, RUN_STOP,
                        "the position was ahead of the cluster, so it would skip events. %s",
                        start_over_advice(out));
    }
    if (position->definition != out->definition) {
        return run_fail(run, RUN_STOP,
                        "the %s, patterns or order have changed since the position was stored. "
                        "Change them back; otherwise %s",
                        is_projection(out) ? "statements" : "destination", start_over_advice(out));
    }
    bool is_outdated = false;
    enum run_outcome outcome =
        out->sink->resume ? out->sink->resume(out->sink, position->receipt, &is_outdated) : RUN_OK;
    if (outcome == RUN_OK && strcmp(position->cluster, run->node.cluster.id) != 0) {
        outcome = carry_position(out);
    } else if (outcome == RUN_OK && is_outdated) {
        outcome = store_position(out, position->cursor);
    }
    if (outcome == RUN_OK) {
        outcome = check_reached(out, position->cursor);
    }
    return outcome == RUN_OK ? claim_bookmark(out, position->cursor) : outcome;
}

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

// The goal outlasts the attempt, or --once would never end beside a busy rival.
static enum run_outcome start_reading(struct outbound *out)
{
    enum run_outcome outcome = load_position(out, &out->position);
    if (outcome == RUN_OK && out->run->options->is_once && !out->goal) {
        struct weir_subscribe_options end = select_events(out, WEIR_START_END);
        end.stop = WEIR_STOP_NOW; // the reported end of a tail may never reach this node
        outcome = find_cursor(out, end, &out->goal);
    }
    if (outcome == RUN_OK) {
        outcome = out->run->starts_over || out->position.version == 0 ? start_afresh(out)
                                                                      : resume_position(out);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    first_end_deinit(&out->run->first_end);
    return read_from_position(out);
}

// --- Collecting --------------------------------------------------------------------------------

// A rival may have stored the events before they were removed.
static enum run_outcome take_loss(struct outbound *out, const struct weir_gone *gone)
{
    struct connect_run *run = out->run;
    enum run_outcome outcome = confirm_position(out);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (!run->options->continues_after_gone) {
        return fail_gone(run, gone, ". To go on without them, use --on-gone continue");
    }
    outcome = fail_gone(run, gone, "; going on");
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
    } else if (tells_of_loss(notice)) {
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
           (out->run->options->skips_misfits && is_near_misfit(out) &&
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
    return confirm_position(out);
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

static enum run_outcome handle_misfit(struct outbound *out, size_t refused, const char *cursor)
{
    struct connect_run *run = out->run;
    if (outbound_batch_total(&out->batch) > 1 && out->limit > 1) {
        out->limit = limit_after_misfit(out, refused);
        return read_from_position(out);
    }
    assert(outbound_batch_total(&out->batch) == 1 || !run->options->skips_misfits);
    out->limit = 1;
    bool is_single = out->batch.count == 1 && !may_commit(out); // so no commit has failed
    outbound_batch_blame(&out->batch, is_single ? 0 : refused, run);
    if (!run->options->skips_misfits) {
        return run_fail(run, RUN_MISFIT, "%s. Remove the cause, or use --on-misfit skip",
                        run->failure);
    }
    run_say(run, "%s; skipped", run->failure);
    enum run_outcome outcome = store_position(out, cursor);
    return outcome == RUN_OK ? finish_batch(out, (struct run_counts){.misfits = 1}) : outcome;
}

// Writes the batch into a transaction that stays open.
static enum run_outcome stage_batch(struct outbound *out, struct sink_batch *batch)
{
    assert(is_projection(out));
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
    outcome = may_commit(out) ? store_batch(out, &batch, cursor) : stage_batch(out, &batch);
    if (outcome == RUN_MISFIT) {
        return handle_misfit(out, batch.refused, cursor);
    }
    if (outcome == RUN_CONFLICT) {
        outcome = confirm_position(out); // tells a restored database from a rival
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
    if (is_near_misfit(out)) {
        out->limit = out->limit < RUN_BATCH_EVENTS_MAX / 2 ? out->limit * 2 : RUN_BATCH_EVENTS_MAX;
    }
    const struct uncommitted *all = &out->batch.earlier;
    return finish_batch(
        out, (struct run_counts){.stored = all->count - all->ignored, .ignored = all->ignored});
}

// --- Idling ------------------------------------------------------------------------------------

static enum run_outcome recheck_position(struct outbound *out, const char *cursor)
{
    struct reading *reading = &out->reading;
    enum run_outcome outcome = confirm_position(out);
    if (outcome == RUN_OK && is_projection(out) && !out->goal) {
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
    out->definition = hash_definition(out->sink, run->options->order);
    outcome = start_reading(out);
    warn_if_cut_off(out);
    while (outcome == RUN_OK && !out->reading.has_ended) {
        const char *cursor = "@";
        outcome = collect_batch(out, &cursor);
        if (outcome == RUN_OK) {
            bool is_idle = outbound_batch_total(&out->batch) == 0;
            outcome = is_idle ? handle_idle(out, cursor) : write_batch(out, cursor);
        }
        if (outcome == RUN_OK && out->reading.has_all_safe_points && !is_near_misfit(out) &&
            !out->reading.has_ended) {
            outcome = read_from_position(out);
        }
    }
    out->sink->disconnect(out->sink);
    out->sink = NULL;
    return outcome;
}

int outbound_main(const struct cli *cli, const struct connect_options *options, sink_open *open)
{
    struct connect_run run;
    struct outbound out = {
        .run = &run,
        .open = open,
        .refresh_at = instant_add(clock_now(), duration_ms(REFRESH_MS)),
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
