// A position is an event, which a full node refuses. The bookmark could then not move, and no
// policy could free the disk. A full node still changes subscriptions, so a marker takes the
// cursor.
//
// The bookmark itself cannot serve: a person or an unfinished --reset may have moved it past unsent
// events. The marker moves only after the broker's confirmation, and before the bookmark. Its owner
// is a hash of the stored position, so each newer position makes it void.

#include "client-cli/connect/deferred_position.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/follow/bookmark.h"
#include "proto/base/hash.h"
#include "proto/model/reading/resume_cursor.h"

#define MARKER_FORMAT PROCESSOR_BOOKMARK_PREFIX "%s" SENT_SUFFIX

enum { MARKER_SIZE = sizeof MARKER_FORMAT + LINK_NAME_BYTES_MAX };
enum { DEFINITION_UNKNOWN = 1 }; // in place of the hash of a definition that was never stored

// The result points into `name`.
static struct bookmark define_marker(const struct connect_run *run, const struct sink *sink,
                                     const struct connect_position *position,
                                     char name[MARKER_SIZE])
{
    snprintf(name, MARKER_SIZE, MARKER_FORMAT, run->options->name);
    uint64_t hash =
        hash64_keyed(bytes_of_text(position->cluster), position->definition + position->version);
    return (struct bookmark){
        .name = name,
        .owner = {.kind = BOOKMARK_PROCESSOR, .number = (uint32_t)hash, .dots = run->dots},
        .patterns = sink->patterns->texts,
        .patterns_count = sink->patterns->count};
}

static enum run_outcome read_marker(struct connect_run *run, const struct bookmark *marker,
                                    const struct weir_subscription_row **row_out)
{
    struct reason reason = {0};
    int result = bookmark_read(marker->name, run->node.weir, row_out, &reason);
    return run_check_node(run, link_end_take(&run->node, result, &reason));
}

// A user's own subscription may have the marker's name.
static bool is_marker(const struct weir_subscription_row *row)
{
    return row && bookmark_is_of_processor(row->definition);
}

static size_t bare_length(const char *cursor)
{
    return (size_t)(strchrnul(cursor, RESUME_CURSOR_SEPARATOR) - cursor);
}

static bool have_same_events(const char *a, const char *b)
{
    return bytes_equal(bytes_of(a, bare_length(a)), bytes_of(b, bare_length(b)));
}

bool deferred_position_matches(const struct connect_position *position, const char *cursor)
{
    assert(position->cursor && cursor);
    return position->is_deferred ? have_same_events(position->cursor, cursor)
                                 : strcmp(position->cursor, cursor) == 0;
}

enum run_outcome deferred_position_load(struct connect_run *run, const struct sink *sink,
                                        uint64_t definition, struct connect_position *position)
{
    enum run_outcome outcome = connect_position_load(run, position);
    if (outcome != RUN_OK) {
        return outcome;
    }
    // The first run may have found the node full already.
    struct connect_position base = {
        .definition = definition, .owner = sink->owner, .has_unique_ids = true};
    memcpy(base.cluster, run->node.cluster.id, sizeof base.cluster);
    base = position->cursor ? *position : base;
    char name[MARKER_SIZE];
    const struct bookmark marker = define_marker(run, sink, &base, name);
    const struct weir_subscription_row *row;
    outcome = read_marker(run, &marker, &row);
    if (outcome != RUN_OK) {
        return outcome;
    }
    const bool is_own = row && bookmark_is_own(&marker, row->definition);
    if (!is_own && position->version == 0 && is_marker(row)) {
        // No position has made it void, so a first run with another definition has left it.
        base.definition = DEFINITION_UNKNOWN;
    } else if (!is_own || base.version != position->version) {
        position->has_marker = is_marker(row);
        return RUN_OK;
    }
    const char *accounted = base.cursor ? base.cursor + bare_length(base.cursor) : "";
    if (asprintf(&base.cursor, "%s%s", row->cursor, accounted) < 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    free(position->cursor);
    *position = base;
    position->has_marker = position->is_deferred = true;
    return RUN_OK;
}

static enum run_outcome write_marker(struct connect_run *run, const struct bookmark *marker,
                                     const struct weir_subscription_row *row, const char *to)
{
    char *cursor = strndup(to, bare_length(to));
    if (!cursor) {
        return run_check_node(run, ERR_MEMORY);
    }
    struct reason reason = {0};
    int result = bookmark_replace(marker, run->node.weir, row, cursor, &reason);
    free(cursor);
    if (result != 0) {
        enum run_outcome outcome = run_check_node(run, link_end_take(&run->node, result, &reason));
        return run_fail(run, result == ERR_DENIED ? RUN_OUTAGE : outcome, // a rival has created it
                        "weir's disk is full, and %s cannot take the position: %s", marker->name,
                        run->failure);
    }
    // Without a report, `weir followers` would call the marker silent.
    const struct weir_result *answer;
    uint64_t ticket = 0;
    int err = weir_followers_report(run->node.weir, marker->name, NULL, true, 0, NULL, &ticket);
    (void)!link_end_result(&run->node, err, ticket, &answer);
    return RUN_OK;
}

// Replaces a void marker, but not one that another process has moved. `from` may be NULL.
static enum run_outcome move_marker(struct connect_run *run, const struct bookmark *marker,
                                    const char *from, const char *to)
{
    const struct weir_subscription_row *row;
    enum run_outcome outcome = read_marker(run, marker, &row);
    if (outcome != RUN_OK) {
        return outcome;
    }
    if (row && !is_marker(row)) {
        return run_fail(run, RUN_OUTAGE,
                        "weir's disk is full, and %s cannot take the position, because a consumer "
                        "has that name. Free some space, or delete that subscription",
                        marker->name);
    }
    if (row && bookmark_is_own(marker, row->definition)) {
        if (have_same_events(row->cursor, to)) {
            return RUN_OK;
        }
        if (!from || !have_same_events(row->cursor, from)) {
            return run_fail(run, RUN_CONFLICT, "another process has moved the position");
        }
    }
    return write_marker(run, marker, row, to);
}

// Returns whether the marker is gone. One that stays is void, and the next position tries again.
static bool delete_marker(struct connect_run *run, const char *name)
{
    const struct weir_result *answer;
    uint64_t ticket = 0;
    int err = bookmark_send_delete(name, run->node.weir, &ticket);
    int result = link_end_result(&run->node, err, ticket, &answer);
    return result == 0 || result == ERR_NOT_FOUND;
}

static bool moves_only_cursor(const struct connect_run *run,
                              const struct connect_position *previous,
                              const struct connect_position *next)
{
    if (!previous->cursor) {
        return previous->version == 0;
    }
    return !run->starts_over && previous->definition == next->definition &&
           strcmp(previous->cluster, next->cluster) == 0;
}

enum run_outcome deferred_position_store(struct connect_run *run, const struct sink *sink,
                                         const struct connect_position *previous,
                                         struct connect_position *next)
{
    assert(next->version == previous->version + 1 && next->cursor);
    bool may_defer = moves_only_cursor(run, previous, next);
    enum run_outcome outcome = may_defer && run->has_met_full_disk
                                   ? RUN_OK
                                   : connect_position_store(run, next, NULL, 0, NULL);
    bool defers = may_defer && run->has_met_full_disk;
    next->version -= defers;
    char name[MARKER_SIZE];
    const struct bookmark marker = define_marker(run, sink, next, name);
    if (!defers) {
        next->has_marker = outcome == RUN_OK && previous->has_marker && !delete_marker(run, name);
        run->has_announced_marker &= outcome != RUN_OK;
        return outcome;
    }
    next->has_marker = next->is_deferred = true;
    outcome = move_marker(run, &marker, previous->cursor, next->cursor);
    if (outcome == RUN_OK && !run->has_announced_marker) {
        run->has_announced_marker = true;
        run_say(run, "weir's disk is full, so the position is kept in %s until there is space",
                name);
    }
    return outcome;
}

bool deferred_position_needs_connection(const struct connect_run *run)
{
    return run->has_met_full_disk &&
           instant_reached(instant_add(run->opened_at, duration_ms(RUN_RECHECK_MS)), clock_now());
}
