// Counts the events that the policies are about to remove although a durable subscription has not
// finished them. Only the keeper can do that: afterwards no read finds the events, and a removal
// does not say whose they were. So it also works for a subscription without consumers.
//
// A subscription whose position covers a removal costs no read. For each other one, a scan counts
// the events that it wants between its position and the end of the removal. The count must not hold
// up the removals, so it has a deadline, and errors only make it too low.

#include <stdlib.h>

#include "proto/model/reading/glob.h"
#include "proto/model/removal/policy.h"
#include "proto/model/subscriptions/follower.h"
#include "server/durable/progress.h"
#include "server/retention/retention_state.h"
#include "server/retention/tally_scan.h"

enum { LOOKS_MAX = 4096 }; // at subscriptions, for all removals of one append

// The names of subscriptions are kept as in the `done_by` of a policy.
struct unfinished {
    struct retention *retention;
    struct instant deadline;
    uint32_t looks_left;
    struct buffer events; // a copy, because the writer is cleared when its policy ends
    struct bytes events_left;
    struct position known; // see unfinished_new
    struct removal removal;
    struct glob *glob;   // of the removal; NULL for an exact name
    struct buffer names; // of the subscriptions that the removal may concern
    struct bytes names_left;
    struct loss {
        struct bytes pattern; // in `events`
        uint64_t count;
        bool is_at_least;
        uint8_t name_length;
        char name[SUBSCRIPTION_NAME_BYTES_MAX];
    } loss;               // the one that is being counted
    struct position done; // by its subscription, or `known`
    struct version_vector walked;
    struct tally_scan scan;
    struct buffer losses; // struct loss
};

struct unfinished *unfinished_new(struct retention *retention, struct bytes events,
                                  const struct position *known, struct instant deadline)
{
    struct unfinished *unfinished = calloc(1, sizeof *unfinished);
    if (!unfinished || buffer_append(&unfinished->events, events) ||
        position_merge(&unfinished->known, known)) {
        unfinished_free(unfinished);
        return NULL;
    }
    unfinished->retention = retention;
    unfinished->scan.retention = retention;
    unfinished->deadline = deadline;
    unfinished->looks_left = LOOKS_MAX;
    unfinished->events_left = buffer_bytes(&unfinished->events);
    return unfinished;
}

static void drop_removal(struct unfinished *unfinished)
{
    removal_deinit(&unfinished->removal);
    unfinished->removal = (struct removal){0};
    glob_free(unfinished->glob);
    unfinished->glob = NULL;
    buffer_clear(&unfinished->names);
}

void unfinished_free(struct unfinished *unfinished)
{
    if (!unfinished) {
        return;
    }
    tally_scan_end(&unfinished->scan);
    drop_removal(unfinished);
    buffer_deinit(&unfinished->events);
    buffer_deinit(&unfinished->names);
    buffer_deinit(&unfinished->losses);
    position_deinit(&unfinished->done);
    version_vector_deinit(&unfinished->walked);
    position_deinit(&unfinished->known);
    free(unfinished);
}

static bool add_name(void *context, struct bytes name)
{
    struct unfinished *unfinished = context;
    struct reason ignored;
    return policy_append_name(&unfinished->names, name, &ignored) == 0 &&
           --unfinished->looks_left > 0;
}

static void take_removal(struct unfinished *unfinished)
{
    const struct filter_entry *names = &unfinished->removal.names;
    struct event event;
    struct reason ignored;
    drop_removal(unfinished);
    event_next_trusted(&unfinished->events_left, &event);
    if (removal_decode(event.data, &unfinished->removal) ||
        (!names->is_exact && filter_entry_compile(names, &unfinished->glob, &ignored))) {
        return;
    }
    bool is_exact = true;
    struct bytes prefix = names->is_exact ? names->text : glob_prefix(unfinished->glob, &is_exact);
    groups_visit_by_prefix(unfinished->retention->groups, prefix, is_exact, add_name, unfinished);
    unfinished->names_left = buffer_bytes(&unfinished->names);
}

// Sets the bounds to the first and the last event of each actor that is removed and not done.
static int find_bounds(struct unfinished *unfinished, struct version_vector *upper)
{
    const struct position *removed = &unfinished->removal.position;
    version_vector_clear(&unfinished->walked);
    for (uint32_t i = 0; i < position_spans_count(removed); i++) {
        struct done_range span = position_span(removed, i);
        while (span.first <= span.last) {
            bool is_done;
            uint64_t count =
                position_run(&unfinished->done, span.actor, span.first, span.last, &is_done);
            bool is_first = version_vector_get(upper, span.actor) == 0;
            if (!is_done && ((is_first && version_vector_set(&unfinished->walked, span.actor,
                                                             span.first - 1)) ||
                             version_vector_set(upper, span.actor, span.first + count - 1))) {
                return ERR_MEMORY;
            }
            span.first += count;
        }
    }
    return 0;
}

// Makes the filter of the scan: the subscription's, but only for the removal's names if it wants
// all of them. Leaves it NULL if the subscription wants none.
static int make_filter(const struct unfinished *unfinished,
                       const struct subscription_definition *definition, struct filter **filter_out)
{
    const struct filter_entry *names = &unfinished->removal.names;
    struct filter *wanted;
    struct reason ignored;
    if (filter_new(definition->entries, definition->entries_count, &wanted, &ignored)) {
        return ERR_MEMORY;
    }
    bool wants_all = names->is_exact && filter_matches(wanted, names->text);
    bool wants_some = wants_all;
    for (size_t i = 0; !names->is_exact && i < filter_globs_count(wanted); i++) {
        wants_all |= glob_covers(filter_glob(wanted, i), unfinished->glob);
        wants_some |= glob_may_overlap(filter_glob(wanted, i), unfinished->glob);
    }
    filter_unref(wanted);
    const struct filter_conditions conditions = {
        .attributes = definition->attributes,
        .attributes_count = definition->attributes_count,
        .timestamp_min_ms = definition->timestamp_min_ms,
        .number_min = definition->is_numbered ? 1 : 0,
    };
    if (!wants_some) {
        return 0;
    }
    return filter_new_with(wants_all ? names : definition->entries,
                           wants_all ? 1 : definition->entries_count, &conditions, filter_out,
                           &ignored);
}

// Begins a scan, unless the subscription certainly loses nothing.
static void take_subscription(struct unfinished *unfinished, struct bytes name)
{
    struct progress progress;
    struct version_vector upper = {0};
    struct filter *filter = NULL;
    if (groups_live_progress(unfinished->retention->groups, name, &progress)) {
        return;
    }
    position_deinit(&unfinished->done);
    unfinished->done = progress.done;
    if (follower_only_shows_progress(follower_kind_of(name, &progress.definition))) {
        return;
    }
    unfinished->loss = (struct loss){.pattern = unfinished->removal.names.text,
                                     .name_length = (uint8_t)name.length};
    memcpy(unfinished->loss.name, name.data, name.length);
    if (position_merge(&unfinished->done, &unfinished->known) == 0 &&
        find_bounds(unfinished, &upper) == 0 && upper.count > 0 &&
        make_filter(unfinished, &progress.definition, &filter) == 0 && filter &&
        tally_scan_begin_with(&unfinished->scan, filter, true, &unfinished->walked, &upper) == 0) {
        unfinished->scan.deadline = unfinished->deadline;
    }
    version_vector_deinit(&upper);
}

// Returns false while the scan waits.
static bool go_on_scanning(struct unfinished *unfinished)
{
    struct loss *loss = &unfinished->loss;
    struct tally tally;
    struct bytes name;
    int result;
    while ((result = tally_scan_next(&unfinished->scan, &tally, &name)) == 0) {
        const struct event_id id = {.counter = tally.first, .actor = tally.actor};
        loss->count += position_is_done(&unfinished->removal.position, id) &&
                       !position_is_done(&unfinished->done, id) &&
                       removal_matches_name(&unfinished->removal, unfinished->glob, name);
    }
    if (result == SCAN_WAITS) {
        return false;
    }
    loss->is_at_least = result != SCAN_END || unfinished->scan.is_cut_short;
    tally_scan_end(&unfinished->scan);
    if (loss->count > 0) {
        (void)!buffer_append(&unfinished->losses, bytes_of(loss, sizeof *loss));
    }
    return true;
}

bool unfinished_step(struct unfinished *unfinished)
{
    for (;;) {
        struct bytes name;
        if (unfinished->scan.state != SCAN_IDLE && !go_on_scanning(unfinished)) {
            return false;
        }
        if (instant_reached(unfinished->deadline, unfinished->retention->service->now)) {
            return true;
        }
        if (policy_next_name(&unfinished->names_left, &name)) {
            take_subscription(unfinished, name);
        } else if (unfinished->events_left.length > 0 && unfinished->looks_left > 0) {
            take_removal(unfinished);
        } else {
            return true;
        }
    }
}

void unfinished_report(const struct unfinished *unfinished)
{
    for (size_t at = 0; at < unfinished->losses.length; at += sizeof(struct loss)) {
        struct loss loss;
        memcpy(&loss, unfinished->losses.data + at, sizeof loss);
        groups_note_removed(unfinished->retention->groups, bytes_of(loss.name, loss.name_length),
                            loss.pattern, loss.count, loss.is_at_least);
    }
}
