// A rebuild is one transaction that ends at a goal, which is at least the old position. So the
// tables never go back in time. The bookmark stays where it is until the commit, because the old
// tables remain after a failure. If a policy removes events before the rebuild has read them, the
// rebuild is told and fails.
#include "client-cli/connect/outbound_start.h"

#include <assert.h>
#include <stdlib.h>

#include "client-cli/connect/pattern_changes.h"
#include "proto/base/hash.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/model/reading/resume_cursor.h"

enum {
    START_OVER_TRIES = 100,
    SUCCESSOR_PAUSE_MS = 3000, // longer than the last report of a run can take
    DEFINITION_HALTED = 0,     // replaces the hash in a position that was ahead of its cluster
};

static const char *start_over_advice(const struct outbound *out)
{
    return outbound_is_projection(out) ? "--rebuild fills the tables anew"
                                       : "--reset starts over, and may send duplicates";
}

// A sum does not depend on the order of the patterns. DOTS_SKIPPED adds nothing, so only then
// does an older program find its own hash.
static uint64_t hash_definition(const struct outbound *out, const struct patterns *list,
                                enum weir_order order)
{
    uint64_t patterns = out->run->dots;
    for (size_t i = 0; i < list->count; i++) {
        patterns += hash64(bytes_of_text(list->texts[i]));
    }
    uint8_t parts[3][sizeof(uint64_t)];
    store_be64(parts[0], out->sink->definition);
    store_be64(parts[1], patterns);
    store_be64(parts[2], order);
    return hash64(bytes_of(parts, sizeof parts));
}

// A rebuild at the wrong address would replace the tables with another cluster's events.
static enum run_outcome check_same_history(struct outbound *out)
{
    struct connect_run *run = out->run;
    const struct connect_position *position = &out->position;
    struct resumption found = link_cluster_relate(&run->node.cluster, position->cluster);
    if (!position->cursor || found.verdict >= RESUME_RESTORED) {
        return RUN_OK;
    }
    if (found.verdict == RESUME_WAIT) {
        return run_fail(run, RUN_OUTAGE, "%s", found.cause);
    }
    return run_fail(run, RUN_STOP,
                    "the tables were filled from another cluster (%s), so they stay as they are. "
                    "Check the node's address. If that cluster is gone, add --on-gone continue",
                    position->cluster);
}

// The node ignores attributes when it judges removals, so no event needs to be sent.
enum run_outcome outbound_check_history(struct outbound *out)
{
    struct connect_run *run = out->run;
    const struct weir_attribute unlikely = {weir_text("weir-rebuild-scan"), weir_text("none"),
                                            .is_text = true};
    struct weir_subscribe_options options = outbound_select_events(out, WEIR_START_CURSOR);
    options.start_cursor = "@";
    options.stop = WEIR_STOP_NOW;
    options.attributes = &unlikely;
    options.attributes_count = 1;
    enum run_outcome outcome = outbound_replace_subscription(run, options);
    while (outcome == RUN_OK) {
        const struct weir_notice *notice;
        int result = link_end_next_notice(&run->node, INSTANT_NEVER, &notice);
        if (result != 0 || notice->kind == WEIR_NOTICE_END) {
            run->node.subscription = 0;
            return run_check_node(run, result);
        }
        if (outbound_tells_of_loss(notice) && !notice->mark->gone->is_erased) {
            outcome = outbound_fail_gone(run, notice->mark->gone,
                                         ". Only the erasure of a whole namespace passes, not a "
                                         "policy, trim, time to live or loss" REBUILD_GONE_ADVICE);
        }
    }
    return outcome;
}

// Fails with RUN_OUTAGE while the node lags. Only a node that is cut off may be able to confirm the
// position. So after a lag the attempts go to each node in turn, and move to the best one after the
// check.
static enum run_outcome await_position(struct outbound *out, const char *cursor,
                                       struct position_finding *finding)
{
    struct link_end *node = &out->run->node;
    int result = link_end_check_position(node, cursor, finding);
    if (result == 0 && finding->verdict == POSITION_REACHED && !node->avoids_cut_off) {
        node->avoids_cut_off = true;
        result = link_end_choose_best(node);
    }
    if (result != 0 || finding->verdict == POSITION_REACHED) {
        return run_check_node(out->run, result);
    }
    if (finding->verdict == POSITION_NODE_LAGS) {
        node->avoids_cut_off = false;
        return run_fail(out->run, RUN_OUTAGE, "%s", finding->cause.text);
    }
    return RUN_OK;
}

// A position that is ahead is marked, because the node's ids will pass it, and the events below it
// would then be skipped unnoticed.
static enum run_outcome check_reached(struct outbound *out, const char *cursor)
{
    struct position_finding finding;
    enum run_outcome outcome = await_position(out, cursor, &finding);
    if (outcome != RUN_OK || finding.verdict == POSITION_REACHED) {
        return outcome;
    }
    out->definition = DEFINITION_HALTED;
    outcome = outbound_store_position(out, cursor);
    if (outcome != RUN_OK) {
        return outcome;
    }
    return run_fail(out->run, RUN_STOP, "%s: the cluster may run on an older copy of its data. %s",
                    finding.cause.text, start_over_advice(out));
}

static enum run_outcome lock_and_load(struct outbound *out)
{
    enum run_outcome outcome = out->sink->lock ? out->sink->lock(out->sink) : RUN_OK;
    return outcome == RUN_OK ? outbound_load_position(out, &out->position) : outcome;
}

// A process with the old definition may still be moving the position. *old_out gets the replaced
// cursor if it is one of this cluster, and the caller frees it.
static enum run_outcome replace_position(struct outbound *out, const char *cursor, char **old_out)
{
    const struct connect_position *old = &out->position;
    enum run_outcome outcome = RUN_CONFLICT;
    for (int i = 0; i < START_OVER_TRIES && outcome == RUN_CONFLICT; i++) {
        free(*old_out);
        *old_out = NULL;
        outcome = lock_and_load(out);
        if (outcome == RUN_OK && old->cursor && old->definition != DEFINITION_HALTED &&
            strcmp(old->cluster, out->run->node.cluster.id) == 0) {
            *old_out = strdup(old->cursor);
            outcome = run_check_node(out->run, *old_out ? 0 : ERR_MEMORY);
        }
        if (outcome == RUN_OK) {
            outcome = outbound_store_batch(out, &(struct sink_batch){.starts_over = true}, cursor);
        }
    }
    return outcome;
}

static enum run_outcome store_start(struct outbound *out, const char *cursor)
{
    if (!out->run->starts_over) {
        return outbound_store_batch(out, &(struct sink_batch){.starts_over = true}, cursor);
    }
    char *old = NULL;
    enum run_outcome outcome = replace_position(out, cursor, &old);
    free(old);
    return outcome;
}

static enum run_outcome find_goal(struct outbound *out)
{
    struct weir_subscribe_options end = outbound_select_events(out, WEIR_START_END);
    end.stop = WEIR_STOP_NOW; // a tail would wait for the reported end
    free(out->goal);
    out->goal = NULL;
    return outbound_find_cursor(out, end, &out->goal);
}

static enum run_outcome begin_rebuild(struct outbound *out)
{
    struct connect_run *run = out->run;
    bool needs_history = !run->options->continues_after_gone;
    enum run_outcome outcome = run_hold_bookmark(run, outbound_bookmark_owner(out),
                                                 out->sink->patterns, &out->has_new_bookmark);
    if (outcome != RUN_OK) {
        return outcome;
    }
    run->is_rebuilding = true;
    if (needs_history && (outcome = check_same_history(out)) == RUN_OK) {
        outcome = outbound_check_history(out);
    }
    char *old = NULL;
    if (outcome == RUN_OK) {
        outcome = replace_position(out, "@", &old);
    }
    if (outcome == RUN_OK && old && needs_history) {
        struct position_finding finding;
        outcome = await_position(out, old, &finding);
    }
    free(old);
    return outcome == RUN_OK ? find_goal(out) : outcome;
}

enum run_outcome outbound_finish_rebuild(struct outbound *out)
{
    struct connect_run *run = out->run;
    assert(run->is_rebuilding && out->reading.has_ended);
    enum run_outcome outcome = out->sink->commit_rebuild(out->sink);
    if (outcome != RUN_OK) {
        return outcome;
    }
    run->is_rebuilding = run->starts_over = run->accepts_changes = false;
    run_note_stored(run, (struct run_counts){0});
    if (!run->options->is_once) {
        run_say(run, "the tables are rebuilt");
        free(out->goal);
        out->goal = NULL;
    }
    outcome = outbound_claim_bookmark(out, out->position.cursor);
    return outcome == RUN_OK && !run->options->is_once ? outbound_read_from_position(out) : outcome;
}

void outbound_abandon_rebuild(struct outbound *out, enum run_outcome outcome)
{
    assert(out->run->is_rebuilding && outcome != RUN_OK);
    if (out->has_new_bookmark && (outcome == RUN_GONE || outcome == RUN_STOP)) {
        run_restore_bookmark(out->run);
    }
    if (!out->run->options->is_once) {
        free(out->goal);
        out->goal = NULL;
    }
    run_forget_rebuild(out->run);
}

static enum run_outcome start_at(struct outbound *out, const char *cursor)
{
    enum run_outcome outcome = run_save_bookmark(out->run);
    if (outcome != RUN_OK || (outcome = outbound_claim_bookmark(out, cursor)) != RUN_OK) {
        return outcome;
    }
    outcome = store_start(out, cursor);
    if (outcome == RUN_GONE || outcome == RUN_STOP) {
        run_restore_bookmark(out->run);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    out->run->starts_over = out->run->accepts_changes = false;
    return outbound_claim_bookmark(out, cursor); // another process may have moved it meanwhile
}

// Tables need the whole history. Unlike WEIR_START_BEGINNING, the empty cursor is told of removals
// from before the first run.
static enum run_outcome start_afresh(struct outbound *out)
{
    if (outbound_is_projection(out)) {
        return out->run->starts_over ? begin_rebuild(out) : start_at(out, "@");
    }
    struct weir_subscribe_options start = outbound_select_events(
        out, out->run->options->starts_at_end ? WEIR_START_END : WEIR_START_BEGINNING);
    first_end_apply(&out->run->first_end, &out->run->node, &start);
    char *cursor = NULL;
    enum run_outcome outcome = outbound_find_cursor(out, start, &cursor);
    if (outcome == RUN_OK) {
        outcome = start_at(out, cursor);
    }
    free(cursor);
    return outcome;
}

#define COUNTS_TWICE "counts an event twice if an outbox, link or producer sends it again"

// An idle position soon passes every backup, so only the last batch with events can be ahead.
static int judge_position(const struct outbound *out, struct buffer *next, struct resumption *found)
{
    const struct connect_position *position = &out->position;
    const struct lineage node = link_cluster_lineage(&out->run->node.cluster);
    struct saved_position saved = {position->applied, position->cluster};
    bool is_covered = saved.cursor && position_resume(&node, saved, next, found) == 0 &&
                      found->verdict == RESUME_RESTORED;
    saved.cursor = position->cursor;
    int err = position_resume(&node, saved, next, found);
    if (err == 0 && is_covered) {
        found->verdict = RESUME_RESTORED;
    }
    return err;
}

// Moves the position of a former cluster into the one that was restored from it.
static enum run_outcome carry_position(struct outbound *out, struct buffer *next)
{
    struct connect_run *run = out->run;
    struct resumption found;
    int err = judge_position(out, next, &found);
    if (err != 0) {
        return run_check_node(run, link_end_fail(&run->node, err, "cannot read the position"));
    }
    if (found.verdict == RESUME_WAIT) {
        return run_fail(run, RUN_OUTAGE, "%s", found.cause);
    }
    if (found.verdict < RESUME_RESTORED_WITH_LOSS) {
        return run_fail(run, RUN_STOP, "%s. Check the node's address; otherwise %s", found.cause,
                        outbound_is_projection(out)
                            ? "--rebuild with --on-gone continue fills the tables anew"
                            : start_over_advice(out));
    }
    bool is_ahead = found.verdict == RESUME_RESTORED_WITH_LOSS;
    if (is_ahead && !run->options->continues_after_restore) {
        return run_fail(run, RUN_STOP,
                        "the cluster was restored from a backup that is older than the position, "
                        "so %s may have events that are lost. %s",
                        run->options->shown_url,
                        outbound_is_projection(out)
                            ? "Use --rebuild, after outboxes and links have sent them again. "
                              "--on-restore continue keeps the rows instead, and " COUNTS_TWICE
                            : "--on-restore continue keeps them; --reset starts over, and may "
                              "send duplicates");
    }
    run_say(run, "the cluster was restored from a backup of %s%s; going on%s",
            out->position.cluster, is_ahead ? " that is older than the position" : "",
            is_ahead && outbound_is_projection(out)
                ? ". Until a --rebuild, the projection " COUNTS_TWICE
                : "");
    return outbound_store_position(out, (const char *)next->data);
}

static void say_changes(struct outbound *out, uint64_t old_definition)
{
    struct connect_run *run = out->run;
    struct patterns old;
    run_saved_patterns(run, &old);
    pattern_changes_say(run->options->name, old.texts, old.count, out->sink->patterns);
    bool has_same_sink = hash_definition(out, &old, WEIR_ORDER_ARRIVAL) == old_definition ||
                         hash_definition(out, &old, WEIR_ORDER_STABLE) == old_definition;
    if (!has_same_sink && (!outbound_is_projection(out) || !run->options->file)) {
        run_say(run, "a new topic, exchange or table gets none of the earlier events");
    }
}

// The subscription shows whether the token may read the new patterns, before anything changes.
static enum run_outcome accept_changes(struct outbound *out)
{
    uint64_t old_definition = out->position.definition;
    char *end = NULL;
    struct weir_subscribe_options trial = outbound_select_events(out, WEIR_START_END);
    trial.stop = WEIR_STOP_NOW;
    enum run_outcome outcome = outbound_find_cursor(out, trial, &end);
    free(end);
    if (outcome != RUN_OK || (outcome = run_save_bookmark(out->run)) != RUN_OK) {
        return outcome;
    }
    outcome = RUN_CONFLICT;
    for (int i = 0; i < START_OVER_TRIES && outcome == RUN_CONFLICT; i++) {
        if ((outcome = lock_and_load(out)) != RUN_OK) {
            return outcome;
        }
        if (!out->position.cursor || out->position.definition != old_definition) {
            return run_fail(out->run, RUN_CONFLICT, "another process has replaced the position");
        }
        outcome = outbound_store_batch(out, &(struct sink_batch){.accepts_changes = true},
                                       out->position.cursor);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    out->run->accepts_changes = false;
    say_changes(out, old_definition);
    return check_reached(out, out->position.cursor); // the old process may have moved it
}

static bool has_reached(const char *cursor, const char *goal)
{
    struct version_vector at = {0};
    struct version_vector end = {0};
    bool is_short = cursor && resume_cursor_parse(bytes_of_text(cursor), &at, NULL, NULL) == 0 &&
                    resume_cursor_parse(bytes_of_text(goal), &end, NULL, NULL) == 0 &&
                    !version_vector_includes(&at, &end);
    version_vector_deinit(&at);
    version_vector_deinit(&end);
    return !is_short;
}

// The other process may run with --once, and then its last report would hide this failure. So the
// failure waits until that process has stopped moving the position, or has passed the present end.
static enum run_outcome fail_outdated(struct outbound *out)
{
    const struct connect_position *position = &out->position;
    enum run_outcome outcome = find_goal(out);
    for (bool is_moving = true; outcome == RUN_OK && is_moving;) {
        uint64_t version = position->version;
        bool is_done = has_reached(position->cursor, out->goal);
        if ((outcome = run_pause(out->run, SUCCESSOR_PAUSE_MS)) == RUN_OK) {
            outcome = outbound_load_position(out, &out->position);
        }
        is_moving = !is_done && position->version != version;
    }
    free(out->goal);
    out->goal = NULL;
    if (outcome != RUN_OK) {
        return outcome;
    }
    run_attach_reports(out->run);
    return run_fail(out->run, RUN_STOP,
                    "the %s, patterns or order have changed in another process. If that one does "
                    "not keep running, restart this one with the same changes",
                    outbound_is_projection(out) ? "statements" : "destination");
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
    const uint64_t wanted = out->definition;
    if (position->definition != wanted && out->has_started && !run->options->is_once) {
        return fail_outdated(out);
    }
    if (position->definition != wanted && !run->accepts_changes) {
        return run_fail(run, RUN_STOP,
                        "the %s, patterns or order have changed since the position was stored. "
                        "Change them back, or use --accept-changes to go on from there; %s",
                        outbound_is_projection(out) ? "statements" : "destination",
                        start_over_advice(out));
    }
    out->definition = position->definition; // until the position has passed all checks
    bool is_outdated = false;
    enum run_outcome outcome =
        out->sink->resume ? out->sink->resume(out->sink, position->receipt, &is_outdated) : RUN_OK;
    if (outcome == RUN_OK && strcmp(position->cluster, run->node.cluster.id) != 0) {
        struct buffer next = {0};
        outcome = carry_position(out, &next);
        buffer_deinit(&next);
    } else if (outcome == RUN_OK && is_outdated) {
        outcome = outbound_store_position(out, position->cursor);
    }
    if (outcome == RUN_OK) {
        outcome = check_reached(out, position->cursor);
    }
    out->definition = wanted;
    if (outcome == RUN_OK && position->definition != wanted) {
        outcome = accept_changes(out);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    run->accepts_changes = false; // or two processes would undo each other's changes for ever
    return outbound_claim_bookmark(out, position->cursor);
}

static void set_dots(struct outbound *out, enum dot_rule dots)
{
    run_set_dots(out->run, dots);
    out->definition = hash_definition(out, out->sink->patterns, out->run->options->order);
}

static bool has_other_definition(const struct outbound *out)
{
    return !out->run->starts_over && out->position.cursor &&
           out->position.definition != out->definition;
}

// A new start takes the node's rule for dots. Otherwise the position's hash tells the rule, or, if
// the definition has changed, the bookmark or the cursor does.
static enum run_outcome load_with_dots(struct outbound *out)
{
    struct connect_run *run = out->run;
    set_dots(out, run->node.cluster.dots);
    enum run_outcome outcome = outbound_load_position(out, &out->position);
    if (outcome != RUN_OK || !has_other_definition(out)) {
        return outcome;
    }
    set_dots(out, run->dots == DOTS_SKIPPED ? DOTS_MATCHED : DOTS_SKIPPED);
    if (out->position.version == 0 && has_other_definition(out)) {
        connect_position_deinit(&out->position); // only its own hash finds a first run's marker
        outcome = outbound_load_position(out, &out->position);
    }
    if (outcome != RUN_OK || !has_other_definition(out)) {
        return outcome;
    }
    outcome = run_save_bookmark(run);
    bool is_matched = cursor_dots_of(out->position.cursor) == CURSOR_DOTS_MATCHED;
    set_dots(out, is_matched ? DOTS_MATCHED : run_saved_dots(run));
    return outcome;
}

// The goal outlasts the attempt, or --once would never end beside a busy rival.
enum run_outcome outbound_start(struct outbound *out)
{
    out->are_erasures_whole = false;
    enum run_outcome outcome = load_with_dots(out);
    if (outcome == RUN_OK && out->run->options->is_once && !out->goal) {
        outcome = find_goal(out);
    }
    if (outcome == RUN_OK) {
        bool is_first_run = out->position.version == 0 && !out->position.is_deferred;
        outcome = out->run->starts_over || is_first_run ? start_afresh(out) : resume_position(out);
    }
    if (outcome != RUN_OK) {
        return outcome;
    }
    out->has_started = true;
    first_end_deinit(&out->run->first_end);
    return outbound_read_from_position(out);
}
