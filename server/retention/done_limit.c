// The limit `done_by` (docs/internals/groups.md, "Removing finished events"). A pass takes the
// events that the stored positions of all its subscriptions have in common, leaves out those that
// earlier passes have examined, and scans the rest. So it reads each event once, however long an
// unfinished one stays below. The scan finds the events that are too young, and the last event of
// each range, at which a removal must end. A pass that finds no event writes nothing.

#include "proto/base/hash.h"
#include "proto/base/planted.h"
#include "server/durable/progress.h"
#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

enum {
    RANGES_MAX = 1024, // of `examined`; finished events above more gaps than this wait
    FUTURE_MS = 60000, // as in age_limit.c
    PASS_MS = 2000,
    DRY_RUN_MS = 7000,
    REST_MS_MIN = 1000, // after a pass that has found events
    REST_MS_MAX = 60000,
    PASSES_PER_KEEP = 100,
};

static void end_walk(struct done_limit *done)
{
    position_deinit(&done->due);
    version_vector_clear(&done->passed);
    done->is_running = false;
}

void done_limit_deinit(struct done_limit *done)
{
    position_deinit(&done->examined);
    position_deinit(&done->due);
    version_vector_deinit(&done->passed);
    version_vector_deinit(&done->walked);
    version_vector_deinit(&done->joined);
    version_vector_deinit(&done->upper);
    *done = (struct done_limit){0};
}

// --- The subscriptions ---------------------------------------------------------------------------

static bool is_only_name(struct bytes pattern, struct bytes name)
{
    struct glob *glob;
    struct reason ignored;
    bool is_exact;
    if (glob_compile(pattern, &glob, &ignored)) {
        return false;
    }
    bool is_same = bytes_equal(glob_prefix(glob, &is_exact), name) && is_exact;
    glob_free(glob);
    return is_same;
}

static bool has_pattern(const struct subscription_definition *definition, struct bytes pattern)
{
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        const struct filter_entry *entry = &definition->entries[i];
        if (entry->is_exact ? is_only_name(pattern, entry->text)
                            : bytes_equal(entry->text, pattern) ||
                                  bytes_equal(entry->text, bytes_of_text("**"))) {
            return true;
        }
    }
    return definition->entries_count == 0;
}

// Whether a subscription with the policy's pattern misses names of the policy because of its rule.
// Without memory it says so too, which only delays the removal.
static bool misses_dots(const struct subscription_definition *definition,
                        const struct policy *policy)
{
    if (policy->dots == DOTS_SKIPPED || !subscription_definition_skips_dots(definition)) {
        return false;
    }
    struct glob *glob = NULL;
    struct filter *wanted = NULL;
    bool is_covered = false;
    if (glob_compile_with(policy->glob, policy->dots, &glob, NULL) == 0 &&
        filter_new(definition->entries, definition->entries_count, &wanted, NULL) == 0) {
        for (size_t i = 0; i < filter_globs_count(wanted); i++) {
            is_covered |= glob_covers(filter_glob(wanted, i), glob);
        }
    }
    filter_unref(wanted);
    glob_free(glob);
    return !is_covered;
}

// A position also passes the events that the subscription does not want. Returns why it does not
// prove that an event of the pattern is finished, or NULL if it does.
static const char *find_misfit(const struct subscription_definition *definition,
                               const struct policy *policy)
{
    if (definition->is_transient) {
        return "is transient, so its position is not stored";
    }
    if (definition->is_numbered) {
        return "is a Redis group, which skips plain events";
    }
    if (definition->attributes_count > 0 || definition->timestamp_min_ms != 0) {
        return "skips events by attribute or time";
    }
    if (!has_pattern(definition, policy->glob)) {
        return "has neither the policy's pattern nor '**'";
    }
    return misses_dots(definition, policy)
               ? "skips leading dots (delete the policy and set it again, to give it that rule)"
               : NULL;
}

// Fails with ERR_INVALID and the obstacle, or with ERR_MEMORY. Then there is nothing to free.
static int find_progress(const struct retention *retention, const struct policy *policy,
                         struct bytes name, struct progress *progress, struct reason *obstacle)
{
    if (!groups_are_folded(retention->groups)) {
        return reason_set(obstacle, ERR_INVALID, "this node is reading its subscriptions again");
    }
    int err = groups_stored_progress(retention->groups, name, progress);
    if (err == ERR_MEMORY) {
        return err;
    }
    const char *misfit = err ? "does not exist" : find_misfit(&progress->definition, policy);
    if (!misfit) {
        return 0;
    }
    if (err == 0) {
        position_deinit(&progress->done);
    }
    // The name comes last, because a long one may be cut.
    return reason_set(obstacle, ERR_INVALID, "a subscription %s: %.*s", misfit, (int)name.length,
                      (const char *)name.data);
}

// In the simulator's bug, all events below a finished one count as finished.
static int close_gaps(struct position *done)
{
    while (done->ranges_count > 0) {
        if (position_add(done, done->ranges[0].actor, 1, done->ranges[0].last)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Narrows `events`, which may be NULL, to those that all subscriptions have finished. Errors as
// find_progress.
static int keep_finished(const struct retention *retention, const struct policy *policy,
                         struct position *events, uint64_t *generations_out,
                         struct reason *obstacle)
{
    uint64_t generations = 0;
    struct bytes name;
    for (struct bytes rest = policy->done_by; policy_next_name(&rest, &name);) {
        struct progress progress;
        uint8_t key[EVENT_ID_KEY_LENGTH];
        int err = find_progress(retention, policy, name, &progress, obstacle);
        if (err) {
            return err;
        }
        event_id_encode_key(progress.generation, key);
        generations = hash64_keyed(bytes_of(key, sizeof key), generations);
        err = IS_PLANTED(PLANTED_DONE_BY_SKIPS_GAPS) ? close_gaps(&progress.done) : 0;
        if (err == 0 && events) {
            err = position_keep(events, &progress.done, true);
        }
        position_deinit(&progress.done);
        if (err) {
            return err;
        }
    }
    *generations_out = generations;
    return 0;
}

bool done_limit_has_obstacle(const struct retention *retention, const struct policy *policy,
                             struct reason *obstacle)
{
    uint64_t generations;
    return keep_finished(retention, policy, NULL, &generations, obstacle) == ERR_INVALID;
}

bool done_limit_fits(const struct policy *policy, const struct subscription_definition *definition)
{
    return find_misfit(definition, policy) == NULL;
}

int done_limit_needs_skipped_dots(const struct retention *retention, const struct policy *policy,
                                  bool *is_needed_out)
{
    assert(groups_are_folded(retention->groups));
    bool is_needed = false;
    struct bytes name;
    for (struct bytes rest = policy->done_by; policy_next_name(&rest, &name);) {
        struct progress progress;
        int err = groups_stored_progress(retention->groups, name, &progress);
        if (err == ERR_MEMORY) {
            return err;
        }
        if (err == 0) {
            is_needed |= has_pattern(&progress.definition, policy->glob) &&
                         misses_dots(&progress.definition, policy);
            position_deinit(&progress.done);
        }
    }
    *is_needed_out = is_needed;
    return 0;
}

bool done_limit_confirm(struct enforcement *enforcement)
{
    struct done_limit *done = &enforcement->done;
    struct reason ignored;
    uint64_t generations;
    if (!done->has_found) {
        return true;
    }
    done->has_found = false;
    // A member with a lower clock may have linked meanwhile.
    if (done->now_ms != 0 &&
        keeper_clock_now(enforcement->retention) + CLOCK_JITTER_MS < done->now_ms) {
        return false;
    }
    return keep_finished(enforcement->retention, &enforcement->policy, NULL, &generations,
                         &ignored) == 0 &&
           generations == done->generations;
}

int done_limit_add_details(const struct enforcement *enforcement, struct buffer *details)
{
    const struct policy *policy = &enforcement->policy;
    struct bytes name;
    for (struct bytes rest = policy->done_by; policy_next_name(&rest, &name);) {
        struct progress progress;
        struct reason ignored;
        int err = find_progress(enforcement->retention, policy, name, &progress, &ignored);
        if (err == ERR_INVALID) {
            continue; // another limit has caused the removal
        }
        if (err) {
            return err;
        }
        const struct event_id id = progress.generation;
        const struct detail detail = {DETAIL_FINISHED_BY, {id.actor, id.counter, id.counter}};
        bool has_finished = position_includes(&progress.done, &enforcement->taken);
        position_deinit(&progress.done);
        if (has_finished && details_add(details, &detail)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// --- A pass --------------------------------------------------------------------------------------

// Finds the events whose ids mean the same here as in every position. A start may lie in the
// future. The events after a seal get new ids. And a node that started alone may have reused ids,
// until another member has stored its new events.
static int find_held(const struct retention *retention, struct position *held)
{
    struct store_port *port = retention->service->port;
    struct version_vector *vector = &held->vector;
    if (version_vector_copy(vector, retention->heard)) {
        return ERR_MEMORY;
    }
    store_port_cut_tails(port, vector);
    store_port_cut_at_seals(port, vector);
    for (uint32_t i = vector->count; i-- > 0;) {
        struct version_entry entry = vector->entries[i];
        const struct version_vector strand = {.entries = &entry, .count = 1};
        if (store_port_reaches_branch(port, &strand) &&
            version_vector_set(vector, entry.actor, 0)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// A log that lacks the policy's event may also lack an earlier reset of its subscriptions.
static bool is_policy_unlogged(const struct enforcement *enforcement)
{
    struct policy_change change = {0};
    while (policies_next_change(enforcement->retention, &change)) {
        if (event_id_compare(change.id, enforcement->id) == 0) {
            return !change.is_logged;
        }
    }
    return false;
}

// No pass runs afterwards if there is an obstacle, or no time for `keep_ms`.
static int begin_pass(struct enforcement *enforcement)
{
    struct retention *retention = enforcement->retention;
    struct done_limit *done = &enforcement->done;
    struct reason ignored;
    done->now_ms = enforcement->policy.keep_ms != 0 ? keeper_clock_now(retention) : 0;
    if ((enforcement->policy.keep_ms != 0 && done->now_ms == 0) ||
        is_policy_unlogged(enforcement)) {
        enforcement->count.is_at_least = true;
        return 0;
    }
    int err = find_held(retention, &done->due);
    if (err == 0) {
        err = keep_finished(retention, &enforcement->policy, &done->due, &done->generations,
                            &ignored);
    }
    if (err == 0 && enforcement->policy.keep_after_done_ms != 0) {
        err = done_history_delay(enforcement, &done->due);
    }
    if (err == 0) {
        err = position_keep(&done->due, &done->examined, false);
    }
    if (err) {
        end_walk(done);
        return err == ERR_INVALID ? 0 : err;
    }
    done->is_running = true;
    done->deadline = instant_add(retention->service->now,
                                 duration_ms(enforcement->is_dry_run ? DRY_RUN_MS : PASS_MS));
    return 0;
}

static bool has_room(const struct done_limit *done, struct done_range span)
{
    const struct event_id before = {.counter = span.first - 1, .actor = span.actor};
    const struct event_id after = {.counter = span.last + 1, .actor = span.actor};
    return done->examined.ranges_count < RANGES_MAX || span.first == 1 ||
           position_is_done(&done->examined, before) || position_is_done(&done->examined, after);
}

// Sets the bounds of the next scan: for each actor, the lowest span that the pass has not passed.
static int choose_spans(struct done_limit *done)
{
    version_vector_clear(&done->walked);
    version_vector_clear(&done->upper);
    for (uint32_t i = 0; i < position_spans_count(&done->due);) {
        const struct done_range span = position_span(&done->due, i++);
        uint64_t passed = version_vector_get(&done->passed, span.actor);
        bool is_chosen = version_vector_get(&done->upper, span.actor) != 0;
        if (!is_chosen && span.last > passed && has_room(done, span)) {
            if (version_vector_set(&done->walked, span.actor, span.first - 1) ||
                version_vector_set(&done->upper, span.actor, span.last) ||
                version_vector_set(&done->passed, span.actor, span.last)) {
                return ERR_MEMORY;
            }
        } else if (i > done->due.vector.count && (is_chosen || span.last <= passed)) {
            uint32_t next =
                position_range_from(&done->due, span.actor,
                                    is_chosen || passed == COUNTER_MAX ? UINT64_MAX : passed + 1);
            i = done->due.vector.count + next;
        }
    }
    done->has_spans = done->upper.count > 0;
    return version_vector_copy(&done->joined, &done->walked);
}

static int note_examined(struct done_limit *done, uint16_t actor, uint64_t last)
{
    uint64_t joined = version_vector_get(&done->joined, actor);
    if (last <= joined) {
        return 0;
    }
    int err = position_add(&done->examined, actor, joined + 1, last);
    return err ? err : version_vector_set(&done->joined, actor, last);
}

// A chunk that is too young ends the pass for its strand. One from the future is skipped instead.
static int take_young_chunk(struct enforcement *enforcement, const struct tally *tally,
                            struct done_range events)
{
    struct done_limit *done = &enforcement->done;
    if (note_examined(done, events.actor, events.first - 1)) {
        return ERR_MEMORY;
    }
    uint64_t stored_ms = enforcement_stored_ms(enforcement, tally);
    if (stored_ms != UINT64_MAX && stored_ms > done->now_ms + FUTURE_MS &&
        done->examined.ranges_count < RANGES_MAX) {
        return version_vector_set(&done->joined, events.actor, events.last);
    }
    if (version_vector_set(&done->upper, events.actor, events.first - 1) ||
        version_vector_set(&done->passed, events.actor, COUNTER_MAX)) {
        return ERR_MEMORY;
    }
    return tally_scan_stop_actor(&enforcement->scan, events.actor, events.first - 1);
}

static int take_chunk(struct enforcement *enforcement, const struct tally *tally)
{
    struct done_limit *done = &enforcement->done;
    uint64_t keep_ms = enforcement->policy.keep_ms;
    const struct done_range events = {
        .actor = tally->actor,
        .first = tally->first + (unsigned)__builtin_ctzll(tally->positions),
        .last = tally->first + 63 - (unsigned)__builtin_clzll(tally->positions),
    };
    assert(events.first > version_vector_get(&done->joined, events.actor));
    assert(events.last <= version_vector_get(&done->upper, events.actor));
    uint64_t stored_ms = enforcement_stored_ms(enforcement, tally);
    if (keep_ms != 0 && (stored_ms > done->now_ms || done->now_ms - stored_ms < keep_ms)) {
        return take_young_chunk(enforcement, tally, events);
    }
    uint64_t joined = version_vector_get(&done->joined, events.actor);
    done->has_found = true;
    enforcement->is_removal_due = true;
    int err = position_add(&enforcement->taken, events.actor, joined + 1, events.last);
    return err ? err : note_examined(done, events.actor, events.last);
}

static int begin_scan(struct enforcement *enforcement)
{
    struct done_limit *done = &enforcement->done;
    const struct filter_entry names = policy_names(&enforcement->policy);
    if (choose_spans(done) ||
        tally_scan_begin(&enforcement->scan, &names, false, &done->walked, &done->upper)) {
        return ERR_MEMORY;
    }
    enforcement->scan.deadline = done->deadline;
    return 0;
}

static int end_scan(struct done_limit *done)
{
    for (uint32_t i = 0; i < done->upper.count; i++) {
        const struct version_entry *upper = &done->upper.entries[i];
        uint64_t walked = version_vector_get(&done->walked, upper->actor);
        if (note_examined(done, upper->actor, walked < upper->counter ? walked : upper->counter)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Lets each range of `taken` begin where its span of `examined` does. The events in between are
// gone or do not match, and would keep the ranges apart for ever.
static int join_taken(struct enforcement *enforcement)
{
    const struct position *examined = &enforcement->done.examined;
    struct position *taken = &enforcement->taken;
    for (uint32_t i = 0; i < position_spans_count(examined); i++) {
        const struct done_range span = position_span(examined, i);
        uint32_t above = position_range_from(taken, span.actor, span.last + 1);
        if (above < taken->ranges_count && taken->ranges[above].actor == span.actor &&
            taken->ranges[above].first <= span.last) {
            above++;
        }
        const struct done_range *last = above > 0 ? &taken->ranges[above - 1] : NULL;
        if (last && last->actor == span.actor && last->first > span.first &&
            position_add(taken, span.actor, span.first, last->last)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int end_pass(struct enforcement *enforcement)
{
    struct done_limit *done = &enforcement->done;
    uint64_t rest_ms = enforcement->policy.keep_ms / PASSES_PER_KEEP;
    rest_ms = rest_ms < REST_MS_MAX ? rest_ms : REST_MS_MAX;
    rest_ms = done->has_found && rest_ms < REST_MS_MIN ? REST_MS_MIN : rest_ms;
    done->next = instant_add(enforcement->retention->service->now,
                             duration_ms(enforcement->scan.is_cut_short ? 0 : (int64_t)rest_ms));
    end_walk(done);
    return join_taken(enforcement);
}

int done_limit_step(struct enforcement *enforcement)
{
    struct done_limit *done = &enforcement->done;
    struct tally_scan *scan = &enforcement->scan;
    if (!done->is_running) {
        bool rests = done->next.ns != 0 &&
                     !instant_reached(done->next, enforcement->retention->service->now);
        int err = rests ? 0 : begin_pass(enforcement);
        if (err || !done->is_running) {
            return err;
        }
    }
    do {
        struct tally tally;
        struct bytes name;
        int result = scan->state == SCAN_IDLE ? begin_scan(enforcement) : 0;
        while (result == 0 && (result = tally_scan_next(scan, &tally, &name)) == 0) {
            result = take_chunk(enforcement, &tally);
        }
        if (result != SCAN_END) {
            return result;
        }
        if (end_scan(done)) {
            return ERR_MEMORY;
        }
    } while (!scan->is_cut_short && done->has_spans);
    return end_pass(enforcement);
}
