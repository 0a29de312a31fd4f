// A pass first finds the position that `events`, `bytes`, `done_by` and `age` take, and writes one
// removal of the glob. That position only grows, so each such removal covers the one before, which
// the sweep can then drop. `last` follows, with removals of single namespaces.

#include "server/retention/enforcement.h"

#include <stdlib.h>

#include "server/retention/retention_state.h"

// A scan of the glob ends after this time. A part of the log never shows too much excess, so the
// keeper removes what it has found, lets the other policies have their turn, and goes on later.
enum { KEEPER_SCAN_MS = 2000, DRY_RUN_SCAN_MS = 7000 };

static void set_deadline(struct enforcement *enforcement)
{
    struct duration limit = duration_ms(enforcement->is_dry_run ? DRY_RUN_SCAN_MS : KEEPER_SCAN_MS);
    enforcement->scan.deadline = instant_add(enforcement->retention->service->now, limit);
}

int enforcement_new(struct retention *retention, const struct policy *policy, bool is_dry_run,
                    struct enforcement **enforcement_out)
{
    assert(policy_has_limit(policy));
    struct enforcement *enforcement =
        calloc(1, sizeof *enforcement + policy->glob.length + policy->done_by.length);
    struct reason ignored;
    if (!enforcement ||
        glob_compile_with(policy->glob, policy->dots, &enforcement->glob, &ignored)) {
        free(enforcement);
        return ERR_MEMORY;
    }
    list_init(&enforcement->link);
    enforcement->retention = retention;
    enforcement->scan.retention = retention;
    enforcement->policy = *policy;
    memcpy(enforcement->texts, policy->glob.data, policy->glob.length);
    enforcement->policy.glob = bytes_of(enforcement->texts, policy->glob.length);
    if (policy->done_by.length > 0) {
        uint8_t *names = enforcement->texts + policy->glob.length;
        memcpy(names, policy->done_by.data, policy->done_by.length);
        enforcement->policy.done_by.data = names;
    }
    enforcement->policy.obstacle = bytes_of(NULL, 0);
    enforcement->is_dry_run = is_dry_run;
    last_limit_init(enforcement);
    *enforcement_out = enforcement;
    return 0;
}

void enforcement_reset(struct enforcement *enforcement)
{
    tally_scan_end(&enforcement->scan);
    size_limit_deinit(&enforcement->size);
    done_limit_deinit(&enforcement->done);
    age_limit_deinit(&enforcement->age);
    last_limit_deinit(&enforcement->last);
    last_limit_init(enforcement);
    enforcement->stage = STAGE_SIZE;
    enforcement->is_removal_due = false;
    position_clear(&enforcement->taken);
}

static void free_returned(struct tally_scan *scan)
{
    struct enforcement *enforcement = container_of(scan, struct enforcement, scan);
    enforcement_reset(enforcement);
    position_deinit(&enforcement->taken);
    position_deinit(&enforcement->removed);
    version_vector_deinit(&enforcement->counted);
    glob_free(enforcement->glob);
    free(enforcement);
}

void enforcement_free(struct enforcement *enforcement)
{
    if (!enforcement) {
        return;
    }
    list_remove(&enforcement->link);
    if (enforcement->scan.state == SCAN_IN_STORE) {
        enforcement->scan.abandoned = free_returned;
    } else {
        free_returned(&enforcement->scan);
    }
}

int enforcement_begin_scan(struct enforcement *enforcement, bool tells_events,
                           struct version_vector *lower)
{
    const struct filter_entry names = policy_names(&enforcement->policy);
    int err = tally_scan_begin(&enforcement->scan, &names, tells_events, lower,
                               enforcement->retention->heard);
    if (err == 0) {
        // The events after a seal would count twice, because they are stored again.
        store_port_cut_tails(enforcement->retention->service->port,
                             &enforcement->scan.reading.read.upper);
    }
    set_deadline(enforcement);
    return err;
}

uint64_t enforcement_stored_ms(const struct enforcement *enforcement, const struct tally *tally)
{
    const struct event_id first = {.counter = tally->first, .actor = tally->actor};
    return misdatings_correct(retention_misdatings(enforcement->retention), first,
                              tally->timestamp_ms);
}

// --- A pass --------------------------------------------------------------------------------------

// Each part of the position ends at an event.
static int write_details(const struct enforcement *enforcement, struct buffer *out)
{
    const struct position *taken = &enforcement->taken;
    if (details_begin(out, DETAILS_COMPLETE) ||
        details_add_vector(out, DETAIL_TAKEN, &taken->vector)) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < taken->ranges_count; i++) {
        if (details_add(out, &(struct detail){.kind = DETAIL_TAKEN, .range = taken->ranges[i]})) {
            return ERR_MEMORY;
        }
    }
    return done_limit_add_details(enforcement, out);
}

static int add_removal(struct enforcement *enforcement, struct event_writer *writer)
{
    struct buffer details = {0};
    int err = write_details(enforcement, &details);
    const struct removal removal = {.names = policy_names(&enforcement->policy),
                                    .position = enforcement->taken,
                                    .details = buffer_bytes(&details)};
    enforcement->is_removal_due = false;
    if (err == 0) {
        err = event_writer_add_removal(writer, &removal);
    }
    buffer_deinit(&details);
    return err ? err : ENFORCEMENT_AGAIN;
}

// Counts the events inside `taken`. The scan ends at its bound, where it counts bytes exactly.
static int count_taken(struct enforcement *enforcement)
{
    const struct removal removal = {.names = policy_names(&enforcement->policy),
                                    .position = enforcement->taken};
    struct tally tally;
    struct bytes name;
    int result = 0;
    if (enforcement->scan.state == SCAN_IDLE) {
        struct version_vector bound = {0};
        result = removal_raise_bound(&removal, &bound);
        if (result == 0) {
            result = tally_scan_begin(&enforcement->scan, &removal.names, false,
                                      &enforcement->counted, &bound);
        }
        version_vector_deinit(&bound);
        set_deadline(enforcement);
    }
    while (result == 0 && (result = tally_scan_next(&enforcement->scan, &tally, &name)) == 0) {
        struct event_id first = {.counter = tally.first, .actor = tally.actor};
        uint64_t inside = tally.positions & removal_positions(&removal, first, CHUNK_EVENTS_MAX);
        enforcement->count.events += (unsigned)__builtin_popcountll(inside);
        enforcement->count.bytes += inside == tally.positions ? tally.bytes : 0;
    }
    return result == SCAN_END ? 0 : result;
}

static int step_per_namespace(struct enforcement *enforcement, struct event_writer *writer)
{
    if (!enforcement->is_dry_run) {
        return enforcement->policy.last != 0 ? last_limit_step(enforcement, writer) : 0;
    }
    return enforcement->policy.last != 0 ? last_limit_count(enforcement) : count_taken(enforcement);
}

static int step_stages(struct enforcement *enforcement, struct event_writer *writer)
{
    const struct policy *policy = &enforcement->policy;
    if (enforcement->stage == STAGE_SIZE) {
        int result = policy->events != 0 || policy->bytes != 0 ? size_limit_step(enforcement) : 0;
        if (result != 0) {
            return result;
        }
        enforcement->stage = STAGE_DONE_BY;
    }
    if (enforcement->stage == STAGE_DONE_BY) {
        int result = policy->done_by.length > 0 ? done_limit_step(enforcement) : 0;
        if (result != 0) {
            return result;
        }
        enforcement->stage = STAGE_AGE;
    }
    if (enforcement->stage == STAGE_AGE) {
        int result = policy->age_ms != 0 ? age_limit_step(enforcement) : 0;
        if (result != 0) {
            return result;
        }
        enforcement->stage = STAGE_PER_NAMESPACE;
        if (enforcement->is_removal_due && !enforcement->is_dry_run) {
            return add_removal(enforcement, writer);
        }
    }
    return step_per_namespace(enforcement, writer);
}

int enforcement_step(struct enforcement *enforcement, struct event_writer *writer)
{
    assert((writer == NULL) == enforcement->is_dry_run);
    int result = step_stages(enforcement, writer);
    if (result == 0) {
        enforcement->stage = STAGE_SIZE;
        enforcement->is_behind |= enforcement->scan.was_cut_short;
        enforcement->scan.was_cut_short &= enforcement->is_dry_run;
    } else if (result == ERR_MEMORY) {
        enforcement_reset(enforcement); // a step may be counted in part
    }
    return result;
}

// --- Other removals ------------------------------------------------------------------------------

static bool may_overlap(const struct glob *a, const struct glob *b)
{
    bool is_exact;
    struct bytes first = glob_prefix(a, &is_exact);
    struct bytes second = glob_prefix(b, &is_exact);
    size_t length = first.length < second.length ? first.length : second.length;
    return namespace_is_system(first) == namespace_is_system(second) &&
           (length == 0 || memcmp(first.data, second.data, length) == 0);
}

void enforcement_note_removal(struct enforcement *enforcement, const struct removal *removal,
                              const struct glob *glob, const struct position *known)
{
    if (glob ? !may_overlap(glob, enforcement->glob)
             : !glob_matches(enforcement->glob, removal->names.text)) {
        return;
    }
    size_limit_note_removal(&enforcement->size, &removal->position, known);
    last_limit_note_removal(enforcement, removal, glob);
}
