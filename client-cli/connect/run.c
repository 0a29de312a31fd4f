// A failure is printed once, however often the attempts repeat it, and lasts until a loop stores a
// batch or finds that there is nothing to do. Each move of the bookmark writes an event, so the
// bookmark trails the position by a few seconds.

#include "client-cli/connect/run.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/progress.h"
#include "client-cli/follow/attempts.h"
#include "client-cli/follow/bookmark.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/model/reading/resume_cursor.h"

enum {
    ONCE_OUTAGES_MAX = 5,
    DOUBLINGS_MAX = 5,
    DOUBLINGS_LAST_MS = 3600 * 1000,
    MOVE_INTERVAL_MS = RUN_RECHECK_MS - 1000, // an idle wait may add a second
    LAST_MOVE_SECONDS = 2,
};

struct run_bookmark {
    char *patterns[PATTERNS_MAX];
    size_t patterns_count;
    enum dot_rule dots;
    char *cursor;     // without accounted removals
    bool is_behind;   // it has yet to move to `cursor`
    bool was_written; // by this process
    struct instant due;
};

struct run_state {
    char cluster[WEIR_UUID_TEXT_SIZE];                                 // of the first connection
    char name[sizeof PROCESSOR_BOOKMARK_PREFIX + LINK_NAME_BYTES_MAX]; // of the bookmark
    struct bookmark_owner owner; // BOOKMARK_UNOWNED until the first claim
    struct run_bookmark bookmark;
    struct run_bookmark saved; // has no cursor if there was no bookmark
    struct attempts attempts;
    uint32_t outages;   // since the connector last worked
    unsigned doublings; // of all timeouts
    struct instant doublings_end_at;
    struct unit_status unit;
    struct run_counts counts;
    struct skip_series skipping;
    struct progress progress;
    uint64_t attempt_events;  // handled in this attempt
    uint64_t advanced_events; // the same, at the last run_advance
    bool has_worked;
    bool has_ended;
    int status; // once it has ended
};

// --- Failures ----------------------------------------------------------------------------------

enum run_outcome run_fail(struct connect_run *run, enum run_outcome outcome, const char *format,
                          ...)
{
    assert(outcome != RUN_OK);
    char text[RUN_FAILURE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    utf8_clean(text);
    memcpy(run->failure, text, strlen(text) + 1);
    return outcome;
}

void run_say(struct connect_run *run, const char *format, ...)
{
    char text[2 * RUN_FAILURE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    progress_clear(&run->state->progress);
    cli_say("%s: %s", run->options->name, text);
}

enum run_outcome run_pause(struct connect_run *run, uint32_t ms)
{
    bool is_over = clock_sleep_until(clock_after_ms(ms), run->cli->wake_fd);
    return run_check_node(run, is_over ? 0 : WEIR_WOKEN);
}

static unsigned count_doublings(const struct run_state *state)
{
    return instant_reached(state->doublings_end_at, clock_now()) ? 0 : state->doublings;
}

uint32_t run_timeout_ms(const struct connect_run *run, uint32_t usual_ms)
{
    assert(usual_ms <= RUN_TIMEOUT_MS_MAX);
    uint32_t ms = usual_ms << count_doublings(run->state);
    return ms < RUN_TIMEOUT_MS_MAX ? ms : RUN_TIMEOUT_MS_MAX;
}

void run_note_timeout(struct connect_run *run)
{
    struct run_state *state = run->state;
    unsigned doublings = count_doublings(state);
    state->doublings = doublings < DOUBLINGS_MAX ? doublings + 1 : DOUBLINGS_MAX;
    state->doublings_end_at = clock_after_ms(DOUBLINGS_LAST_MS);
}

enum run_outcome run_check_node(struct connect_run *run, int result)
{
    const char *text = run->node.failure;
    switch (result) {
    case 0:
        return RUN_OK;
    case WEIR_WOKEN:
        return run_fail(run, RUN_OUTAGE, "interrupted");
    case WEIR_ERR_MEMORY:
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    case WEIR_ERR_CONFLICT:
        return run_fail(run, RUN_CONFLICT, "%s", text);
    case WEIR_ERR_GONE:
        return run_fail(run, RUN_GONE, "%s", text);
    case WEIR_ERR_DENIED: {
        // A token that has worked may be being replaced, or this node may be leaving its cluster.
        bool may_pass = run->state->has_worked && !run->options->is_once;
        return run_fail(run, may_pass ? RUN_OUTAGE : RUN_STOP, "%s", text);
    }
    case WEIR_ERR_INVALID:
    case WEIR_ERR_LIMIT:
    case WEIR_ERR_VERSION:
    case WEIR_ERR_FOREIGN:
    case WEIR_ERR_UNSUPPORTED:
        return run_fail(run, RUN_STOP, "%s", text);
    default:
        return run_fail(run, RUN_OUTAGE, "%s", text);
    }
}

// The nodes of a large minority do not say that they are cut off, but refuse a barrier. Other
// refusals say nothing about the peers: the cluster's format may be too low for barriers.
enum run_outcome run_check_barrier(struct connect_run *run)
{
    const struct weir_request_options options = {.size = sizeof options, .never_moves = true};
    const struct weir_result *result;
    uint64_t ticket = 0;
    if (weir_is_cut_off(run->node.weir, NULL)) {
        return RUN_OK;
    }
    int err = weir_barrier(run->node.weir, &options, &ticket);
    if (link_end_result(&run->node, err, ticket, &result) != ERR_BUSY ||
        weir_is_cut_off(run->node.weir, NULL)) {
        return RUN_OK;
    }
    return run_fail(run, RUN_OUTAGE, "the node may lack events of other members: %s",
                    run->node.failure);
}

void run_attach_reports(struct connect_run *run)
{
    reporter_attach(run->state->attempts.reporter, run->state->cluster, "");
}

static void report_failures_by_name(struct connect_run *run)
{
    // The owner is unknown while the other side is down, so the name must suffice.
    if (run->state->cluster[0] && run->state->owner.kind == BOOKMARK_UNOWNED) {
        run_attach_reports(run);
    }
}

void run_note_stuck(struct connect_run *run, const char *cause)
{
    struct run_state *state = run->state;
    report_failures_by_name(run);
    reporter_set_failure(state->attempts.reporter, cause);
    progress_clear(&state->progress);
    attempts_say(&state->attempts, "%s: %s; still waiting", run->options->name, cause);
}

static void end_trouble(struct connect_run *run)
{
    struct run_state *state = run->state;
    if (attempts_recover(&state->attempts)) {
        progress_clear(&state->progress);
        cli_remark(run->cli, "%s: working again", run->options->name);
    }
    state->outages = 0;
}

// --- The bookmark ------------------------------------------------------------------------------

void run_set_dots(struct connect_run *run, enum dot_rule dots)
{
    run->dots = dots;
    weir_set_dots(run->node.weir, dots_to(dots));
}

static void clear_bookmark(struct run_bookmark *bookmark)
{
    while (bookmark->patterns_count > 0) {
        free(bookmark->patterns[--bookmark->patterns_count]);
    }
    free(bookmark->cursor);
    bookmark->cursor = NULL;
    bookmark->dots = DOTS_SKIPPED;
    bookmark->is_behind = false;
}

static int aim_bookmark(struct run_bookmark *bookmark, const char *cursor)
{
    char *bare = strndup(cursor, (size_t)(strchrnul(cursor, RESUME_CURSOR_SEPARATOR) - cursor));
    if (!bare) {
        return ERR_MEMORY;
    }
    bookmark->is_behind |= !bookmark->cursor || strcmp(bookmark->cursor, bare) != 0;
    free(bookmark->cursor);
    bookmark->cursor = bare;
    return 0;
}

static int define_bookmark(struct run_bookmark *bookmark, const char *const *patterns, size_t count,
                           enum dot_rule dots, const char *cursor)
{
    assert(count <= PATTERNS_MAX);
    clear_bookmark(bookmark);
    bookmark->dots = dots;
    for (size_t i = 0; i < count; i++) {
        bookmark->patterns[i] = strdup(patterns[i]);
        if (!bookmark->patterns[i]) {
            return ERR_MEMORY;
        }
        bookmark->patterns_count++;
    }
    return aim_bookmark(bookmark, cursor);
}

// Has the results of link_end. ERR_LOCKED: the subscription has another owner.
static int write_bookmark(const struct run_state *state, const struct run_bookmark *wanted,
                          struct link_end *node)
{
    const struct bookmark bookmark = {
        .name = state->name,
        .owner = {.kind = state->owner.kind, .number = state->owner.number, .dots = wanted->dots},
        .patterns = (const char *const *)wanted->patterns,
        .patterns_count = wanted->patterns_count,
        // A full node gets no changes from others, so a coordinator's cursor may not be its own.
        .skips_same_cursor = wanted->was_written && !wanted->is_behind,
    };
    struct reason reason = {0};
    return link_end_take(node, bookmark_write(&bookmark, node->weir, wanted->cursor, &reason),
                         &reason);
}

static enum run_outcome move_bookmark(struct connect_run *run)
{
    struct run_state *state = run->state;
    struct run_bookmark *bookmark = &state->bookmark;
    int result = write_bookmark(state, bookmark, &run->node);
    if (result == ERR_LOCKED) {
        reporter_detach(state->attempts.reporter);
        return run_fail(run, RUN_STOP,
                        "the bookmark %s belongs to another database, connector or processor. "
                        "Choose another name (--name for a projection), or if it is no longer "
                        "needed, run `weir subscriptions delete %s'",
                        state->name, state->name);
    }
    if (result != 0) {
        enum run_outcome outcome = run_check_node(run, result);
        return run_fail(run, outcome, "cannot move the bookmark %s: %s", state->name, run->failure);
    }
    bookmark->is_behind = false;
    bookmark->was_written = true;
    run_attach_reports(run);
    reporter_report_now(state->attempts.reporter);
    return RUN_OK;
}

// A signal ends every wait of the attempt's connection, so this move has its own, with a timer.
// If it fails, the bookmark holds events back until the next run.
static void move_bookmark_at_exit(const struct connect_run *run)
{
    int timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (timer_fd < 0) {
        return;
    }
    const struct itimerspec limit = {.it_value.tv_sec = LAST_MOVE_SECONDS};
    struct link_end node = {
        .options = run->node.options, .wake_fd = timer_fd, .first = run->node.first};
    if (timerfd_settime(timer_fd, 0, &limit, NULL) == 0 && link_end_open(&node) == 0 &&
        strcmp(node.cluster.id, run->state->cluster) == 0) {
        (void)write_bookmark(run->state, &run->state->bookmark, &node);
    }
    link_end_close(&node);
    close(timer_fd);
}

static enum run_outcome claim_bookmark(struct connect_run *run, uint32_t owner,
                                       const struct patterns *patterns, enum dot_rule dots,
                                       const char *cursor)
{
    assert(run->node.weir && patterns->count > 0 && cursor);
    struct run_bookmark *bookmark = &run->state->bookmark;
    run->state->owner = (struct bookmark_owner){.kind = BOOKMARK_PROCESSOR, .number = owner};
    if (define_bookmark(bookmark, patterns->texts, patterns->count, dots, cursor) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    bookmark->is_behind = false; // a claim that fails is not made up for at the exit
    return move_bookmark(run);
}

enum run_outcome run_claim_bookmark(struct connect_run *run, uint32_t owner,
                                    const struct patterns *patterns, const char *cursor)
{
    return claim_bookmark(run, owner, patterns, run->dots, cursor);
}

enum run_outcome run_save_bookmark(struct connect_run *run)
{
    struct run_state *state = run->state;
    const struct weir_subscription_row *row;
    clear_bookmark(&state->saved);
    struct reason reason = {0};
    int result = bookmark_read(state->name, run->node.weir, &row, &reason);
    result = link_end_take(&run->node, result, &reason);
    // A subscription with more patterns has another owner, so the claim will fail.
    if (result == 0 && row && row->definition->patterns_count <= PATTERNS_MAX) {
        result = define_bookmark(&state->saved, row->definition->patterns,
                                 row->definition->patterns_count, bookmark_dots(row->definition),
                                 row->cursor);
    }
    return run_check_node(run, result);
}

void run_saved_patterns(const struct connect_run *run, struct patterns *patterns_out)
{
    const struct run_bookmark *saved = &run->state->saved;
    *patterns_out = (struct patterns){.count = saved->patterns_count};
    for (size_t i = 0; i < saved->patterns_count; i++) {
        patterns_out->texts[i] = saved->patterns[i];
    }
}

enum dot_rule run_saved_dots(const struct connect_run *run)
{
    return run->state->saved.dots;
}

enum run_outcome run_hold_bookmark(struct connect_run *run, uint32_t owner,
                                   const struct patterns *patterns, bool *is_new_out)
{
    enum run_outcome outcome = run_save_bookmark(run);
    if (outcome != RUN_OK) {
        return outcome;
    }
    struct patterns saved;
    run_saved_patterns(run, &saved);
    *is_new_out = saved.count == 0; // or it has another owner
    if (*is_new_out) {
        return run_claim_bookmark(run, owner, patterns, "@");
    }
    run->state->bookmark.was_written = true; // so that the same cursor is not written again
    return claim_bookmark(run, owner, &saved, run_saved_dots(run), run->state->saved.cursor);
}

void run_restore_bookmark(struct connect_run *run)
{
    const struct run_state *state = run->state;
    assert(state->bookmark.was_written && !state->bookmark.is_behind);
    int result;
    if (state->saved.cursor) {
        result = write_bookmark(state, &state->saved, &run->node);
    } else {
        const struct weir_result *answer;
        uint64_t ticket = 0;
        int err = bookmark_send_delete(state->name, run->node.weir, &ticket);
        result = link_end_result(&run->node, err, ticket, &answer);
    }
    if (result < 0) {
        run_say(run, "cannot put the bookmark %s back: %s", state->name, run->node.failure);
    }
}

// --- Progress ----------------------------------------------------------------------------------

static void note_skips(struct connect_run *run, struct run_counts counts)
{
    struct run_state *state = run->state;
    assert(counts.misfits <= 1);
    if (counts.misfits > 0) {
        char reason[SKIP_REASON_SIZE];
        message_format(reason, sizeof reason, "skipped: %s", run->failure);
        skip_series_add(&state->skipping, reason, clock_now());
    } else if (counts.stored > 0) {
        state->skipping.count = 0;
    }
    // A new start also clears the count.
    if (!run->is_rebuilding && (state->counts.misfits > 0 || run->options->starts_over)) {
        reporter_set_skips(state->attempts.reporter, state->counts.misfits, &state->skipping);
    }
}

void run_note_stored(struct connect_run *run, struct run_counts counts)
{
    struct run_state *state = run->state;
    if (!run->is_rebuilding) {
        end_trouble(run);
    }
    if (run->has_rival) {
        run->has_rival = false;
        cli_remark(run->cli, "%s: taking over", run->options->name);
    }
    state->counts.stored += counts.stored;
    state->counts.ignored += counts.ignored;
    state->counts.misfits += counts.misfits;
    note_skips(run, counts);
    state->attempt_events += counts.stored + counts.ignored + counts.misfits;
    progress_update(&state->progress, state->attempt_events, clock_now());
}

void run_forget_rebuild(struct connect_run *run)
{
    run->is_rebuilding = false;
    run->state->counts = (struct run_counts){0};
    run->state->skipping.count = 0;
}

enum run_outcome run_advance(struct connect_run *run, const char *cursor)
{
    struct run_state *state = run->state;
    struct run_bookmark *bookmark = &state->bookmark;
    assert(bookmark->cursor);
    if (run->is_rebuilding) {
        return RUN_OK;
    }
    end_trouble(run);
    state->has_worked = true;
    bool has_caught_up =
        state->attempt_events > 0 && state->attempt_events == state->advanced_events;
    if (has_caught_up) {
        progress_clear(&state->progress);
        state->progress.is_wanted = false;
    }
    state->advanced_events = state->attempt_events;

    if (cursor && aim_bookmark(bookmark, cursor) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    if (!bookmark->is_behind || !instant_reached(bookmark->due, clock_now())) {
        return RUN_OK;
    }
    bookmark->due = clock_after_ms(MOVE_INTERVAL_MS);
    return move_bookmark(run);
}

// --- Attempts ----------------------------------------------------------------------------------

static enum run_outcome open_node(struct connect_run *run)
{
    char *cluster = run->state->cluster;
    run->has_met_full_disk = false;
    run->opened_at = clock_now();
    run->node.connect_timeout_ms = run_timeout_ms(run, LINK_END_CONNECT_TIMEOUT_MS);
    struct instant late_at = clock_after_ms(run->node.connect_timeout_ms);
    int result = link_end_open(&run->node);
    if (result < 0 && instant_reached(late_at, clock_now())) {
        run_note_timeout(run);
    }
    if (result == 0) {
        const struct patterns *patterns = &run->options->patterns;
        result = first_end_take(&run->first_end, &run->node, patterns->texts, patterns->count);
    }
    if (result != 0) {
        first_end_miss(&run->first_end);
        return run_check_node(run, result);
    }
    if (cluster[0] && strcmp(cluster, run->node.cluster.id) != 0) {
        return run_fail(run, RUN_STOP,
                        "%s belongs to another cluster than before (%s, not %s). Check the "
                        "addresses; if the cluster was restored, start this command again",
                        weir_address(run->node.weir), run->node.cluster.id, cluster);
    }
    memcpy(cluster, run->node.cluster.id, WEIR_UUID_TEXT_SIZE);
    run_set_dots(run, run->dots);
    return RUN_OK;
}

enum run_outcome run_reconnect(struct connect_run *run)
{
    assert(run->node.weir);
    link_end_close(&run->node);
    return open_node(run);
}

static enum run_outcome close_node(struct connect_run *run, enum run_outcome outcome)
{
    struct run_state *state = run->state;
    if (outcome == RUN_OK && state->bookmark.is_behind) {
        outcome = move_bookmark(run);
    }
    if (outcome != RUN_OK) {
        report_failures_by_name(run);
    }
    link_end_close(&run->node);
    progress_clear(&state->progress);
    return outcome;
}

// The rival may have started over, so this process's cursor no longer says what is stored.
static void stand_by(struct connect_run *run)
{
    clear_bookmark(&run->state->bookmark);
    reporter_detach(run->state->attempts.reporter);
    end_trouble(run);
    attempts_fail(&run->state->attempts, NULL);
    if (!run->has_rival) {
        run->has_rival = true;
        cli_remark(run->cli, "%s: another process has moved the position; standing by",
                   run->options->name);
    }
}

// Returns the exit status for a failure, or 0 if another attempt follows.
static int judge_failure(const struct connect_run *run, enum run_outcome outcome)
{
    bool is_once = run->options->is_once;
    switch (outcome) {
    case RUN_OK:
    case RUN_CONFLICT:
        break;
    case RUN_OUTAGE:
        return is_once && run->state->outages >= ONCE_OUTAGES_MAX ? STATUS_CANNOT_CONNECT : 0;
    case RUN_MISFIT:
        return is_once ? STATUS_FAILURE : 0;
    case RUN_STOP:
        return STATUS_FAILURE;
    case RUN_GONE:
        return STATUS_GONE;
    case RUN_NO_MEMORY:
        return STATUS_NO_RESOURCES;
    }
    return 0;
}

static void end_run(struct run_state *state, int status)
{
    state->has_ended = true;
    state->status = status;
}

void run_end_attempt(struct connect_run *run, enum run_outcome outcome)
{
    struct run_state *state = run->state;
    outcome = close_node(run, outcome);
    state->outages += outcome == RUN_OUTAGE;
    int status = judge_failure(run, outcome);
    if (*run->cli->signal) {
        end_run(state, cli_status_of_signal(run->cli));
    } else if (outcome == RUN_OK) {
        end_run(state, state->counts.misfits > 0 ? STATUS_SKIPPED : STATUS_OK);
    } else if (status != 0) {
        (void)last_error_take(); // the last report has only the final failure
        run_say(run, "%s", run->failure);
        end_run(state, status);
    } else if (outcome == RUN_CONFLICT) {
        stand_by(run);
    } else {
        attempts_fail(&state->attempts, run->failure);
        attempts_say(&state->attempts, "%s: %s; trying again", run->options->name, run->failure);
    }
}

bool run_begin_attempt(struct connect_run *run)
{
    struct run_state *state = run->state;
    while (!state->has_ended && attempts_next(&state->attempts)) {
        progress_init(&state->progress, run->cli->connection.is_quiet, clock_now());
        state->attempt_events = state->advanced_events = 0;
        enum run_outcome outcome = open_node(run);
        if (outcome == RUN_OK) {
            return true;
        }
        run_end_attempt(run, outcome);
    }
    if (!state->has_ended) {
        end_run(state, cli_status_of_signal(run->cli));
    }
    return false;
}

static enum reporter_ending ending_of(int status)
{
    if (status > STATUS_SIGNAL) {
        return REPORTER_STOPPED;
    }
    return status == STATUS_OK || status == STATUS_SKIPPED ? REPORTER_FINISHED : REPORTER_FAILED;
}

int run_open(struct connect_run *run, const struct cli *cli, const struct connect_options *options)
{
    assert(strlen(options->name) <= LINK_NAME_BYTES_MAX);
    *run = (struct connect_run){
        .cli = cli,
        .options = options,
        .node = {.options = &cli->connection,
                 .silence_ms = RUN_SILENCE_MS,
                 .wake_fd = cli->wake_fd,
                 .avoids_cut_off = true},
        .starts_over = options->starts_over,
        .accepts_changes = options->accepts_changes,
    };
    if (link_end_check_files(&run->node) != 0) {
        cli_say("%s: %s", options->name, run->node.failure);
        return STATUS_FAILURE;
    }
    struct run_state *state = run->state = malloc(sizeof *state);
    if (!state) {
        cli_say("out of memory");
        return STATUS_NO_RESOURCES;
    }
    *state = (struct run_state){.unit = UNIT_STATUS_INIT,
                                .attempts = {.wake_fd = cli->wake_fd, .node = &run->node.first}};
    snprintf(state->name, sizeof state->name, PROCESSOR_BOOKMARK_PREFIX "%s", options->name);
    const struct reporter_config config = {.connection = &cli->connection,
                                           .bookmark = state->name,
                                           .unit = &state->unit,
                                           .pace_ms = RUN_RECHECK_MS,
                                           .adds_skips = !options->starts_over};
    state->attempts.reporter = reporter_open(&config);
    return 0;
}

int run_close(struct connect_run *run)
{
    struct run_state *state = run->state;
    assert(state->has_ended);
    int status = state->status;
    if (state->bookmark.is_behind) {
        move_bookmark_at_exit(run);
    }
    reporter_close(state->attempts.reporter, ending_of(status));
    clear_bookmark(&state->bookmark);
    clear_bookmark(&state->saved);
    cli_remark(run->cli, "%s: %" PRIu64 " stored, %" PRIu64 " ignored, %" PRIu64 " skipped",
               run->options->name, state->counts.stored, state->counts.ignored,
               state->counts.misfits);
    free(run->absent_parameters);
    free(state);
    run->state = NULL;
    return status;
}
