// How far a durable subscription is behind, in events. Counters have gaps, and most events may be
// of no interest to it: so what its position does not cover is read, by the store's reader threads
// in steps, and counted where it matches. Nothing is read where it has passed everything.
//
// Each step leaves a segment with its number of events (lag_segments.h). The next count reads only
// the events outside these segments, and the segments that are partly done or may have lost events
// to a removal. Reports of removals, for a notice and for the segments, precede the events.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash_table.h"
#include "proto/model/subscriptions/checkpoint_tail.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/durable/groups_state.h"

enum {
    SEGMENTS_MAX = 256,            // of one subscription
    SEGMENTS_BYTES_MAX = 16 * MIB, // of all, unless that leaves fewer than two for each
};

// The kinds of read, in their order.
enum lag_phase { PHASE_NOTICE, PHASE_REMOVALS, PHASE_SEGMENTS, PHASE_PLAIN };

struct lag_count {
    struct list_node link; // of the groups'; alone: it is answered
    struct groups *groups;
    struct position done;
    struct position delayed;        // by a nack, as the checkpoints say
    uint64_t delay_end_ms;          // the first end of those delays
    struct hash_table delayed_keys; // of the delayed events that were read
    uint64_t events;
    bool lacks_events;         // its bound lies beyond this node's log
    struct lag_bounds *bounds; // NULL without a limit, or after the answer
    groups_counted *counted;
    void *context;
    struct read read;
    enum lag_phase phase;
    struct filter *filter;       // the subscription's
    struct version_vector upper; // the events to count
    struct lag_segments old;     // of the last count
    uint32_t old_next;           // the first of these that this count has not passed
    struct position removed;     // includes the events of `old` that are removed by now
    struct lag_segments counts;  // of this count, which has got to their end
    uint32_t segments_max;
    bool has_retries;                     // their copies are counted after the other events
    struct version_vector retries_cursor; // the copies up to here are counted already
    uint32_t name_length;
    char name[SUBSCRIPTION_NAME_BYTES_MAX];
};

static void answer(struct lag_count *count, int err)
{
    if (!list_is_empty(&count->link)) {
        list_remove(&count->link);
        count->bounds = NULL;
        count->counted(count->context, err == 0 && count->lacks_events ? ERR_LIMIT : err,
                       count->events);
    }
}

static void key_free(struct hash_node *node)
{
    free(node);
}

static void count_free(struct lag_count *count)
{
    read_deinit(&count->read);
    filter_unref(count->filter);
    version_vector_deinit(&count->upper);
    lag_segments_deinit(&count->old);
    position_deinit(&count->removed);
    lag_segments_deinit(&count->counts);
    position_deinit(&count->done);
    position_deinit(&count->delayed);
    hash_table_deinit(&count->delayed_keys, key_free);
    version_vector_deinit(&count->retries_cursor);
    free(count);
}

static uint64_t earlier_ms(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

// A delayed event holds back the later events of its key.
static bool is_key_delayed(struct lag_count *count, struct event_id id, uint64_t key)
{
    if (hash_table_find(&count->delayed_keys, key)) {
        return true;
    }
    struct hash_node *node = position_is_done(&count->delayed, id) ? malloc(sizeof *node) : NULL;
    if (node) {
        hash_table_insert(&count->delayed_keys, node, key);
    }
    return node != NULL;
}

// Whether all these events of the run wait for the end of a delay. False without memory.
static bool are_delayed(struct lag_count *count, enum block_kind kind, const struct block_run *run,
                        uint64_t first, uint64_t last)
{
    const struct durable *durable =
        durable_find(count->groups, bytes_of(count->name, count->name_length));
    if (!durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        return false;
    }
    struct subscription_definition definition;
    bool is_delayed;
    subscription_fold_definition(durable->fold, &definition);
    if (definition.key == GROUP_KEY_NONE) {
        return position_run(&count->delayed, run->actor, first, last, &is_delayed) > last - first &&
               is_delayed;
    }
    const struct group_key key = {definition.key, definition.key_components,
                                  definition.key_attribute};
    struct buffer scratch = {0};
    struct slice slice;
    is_delayed = block_run_slice(kind, run, &scratch, &slice) == 0;
    for (uint64_t at = run->first; is_delayed && at <= last; at++) {
        const struct event_id id = {.counter = at, .actor = run->actor};
        struct event event;
        event_next_trusted(&slice.events, &event);
        is_delayed = at < first ||
                     is_key_delayed(count, id, group_key_hash(key, event.name, event.attributes));
    }
    buffer_deinit(&scratch);
    return is_delayed;
}

static void note_age(struct lag_count *count, enum block_kind kind, const struct block_run *run,
                     uint64_t first, uint64_t last)
{
    struct lag_bounds *bounds = count->bounds;
    uint64_t ms = run->timestamp_ms;
    bounds->oldest_ms = earlier_ms(bounds->oldest_ms, ms);
    if (ms < bounds->ready_ms && position_spans_count(&count->delayed) > 0 &&
        are_delayed(count, kind, run, first, last)) {
        ms = count->delay_end_ms;
    }
    bounds->ready_ms = earlier_ms(bounds->ready_ms, ms);
}

// All events of a step, done or not.
struct step_total {
    uint64_t events;
    uint64_t oldest_ms;
    struct event_id last;
};

static void count_block(struct lag_count *count, const struct block *block,
                        struct step_total *total)
{
    struct bytes rest = block_bytes(block);
    while (rest.length > 0) {
        struct block_run run;
        block_run_next(block->kind, &rest, &run);
        uint64_t last = run.first + run.count - 1;
        total->events += run.count;
        total->oldest_ms = earlier_ms(total->oldest_ms, run.timestamp_ms);
        total->last = (struct event_id){.counter = last, .actor = run.actor};
        for (uint64_t at = run.first; at <= last;) {
            bool is_done;
            uint64_t alike = position_run(&count->done, run.actor, at, last, &is_done);
            count->events += is_done ? 0 : alike;
            if (!is_done && count->bounds) {
                note_age(count, block->kind, &run, at, at + alike - 1);
            }
            at += alike;
        }
    }
}

// A subscription without consumers has no reader, so `subscriptions show` gets its notice here.
static void keep_report(struct lag_count *count)
{
    struct durable *durable =
        durable_find(count->groups, bytes_of(count->name, count->name_length));
    if (durable && count->read.gone.names.length > 0) {
        durable_keep_report(durable, &count->read.gone);
    }
}

// --- Reads -------------------------------------------------------------------------------------

// The functions that begin a read return 0, this, or ERR_MEMORY.
enum { NOTHING_TO_READ = 1 };

static const struct version_vector *counted_end(const struct lag_count *count)
{
    return lag_segments_bound(&count->counts, count->counts.count);
}

// Takes the reference to the filter.
static int begin_read(struct lag_count *count, enum lag_phase phase, struct filter *filter,
                      const struct version_vector *lower, const struct version_vector *upper)
{
    struct read *read = &count->read;
    count->phase = phase;
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->bytes_max = BLOCK_BYTES_MAX;
    read->filter = filter;
    int err = version_vector_copy(&read->lower, lower);
    return err ? err : version_vector_copy(&read->upper, upper);
}

static int begin_own_read(struct lag_count *count, enum lag_phase phase,
                          const struct version_vector *upper)
{
    return begin_read(count, phase, filter_ref(count->filter), counted_end(count), upper);
}

// Every retry copy in the log is open, whatever the position says.
static int begin_retries(struct lag_count *count)
{
    if (!count->has_retries) {
        return NOTHING_TO_READ;
    }
    struct copies_namespace room;
    const struct filter_entry entry =
        copies_namespace(RETRY_NAMESPACE, bytes_of(count->name, count->name_length), &room);
    struct filter *filter;
    position_clear(&count->done);
    if (filter_new(&entry, 1, &filter, &count->read.reason)) {
        return ERR_MEMORY;
    }
    return begin_read(count, PHASE_PLAIN, filter, &count->retries_cursor,
                      store_port_served(count->groups->service->port));
}

// Adds a segment that includes `end`. ERR_MEMORY.
static int add_segment(struct lag_count *count, const struct version_vector *end, uint64_t events,
                       uint64_t oldest_ms)
{
    struct version_vector merged = {0};
    bool has_failed =
        version_vector_copy(&merged, counted_end(count)) || version_vector_merge(&merged, end) ||
        lag_segments_append(&count->counts, &merged, events, oldest_ms, count->segments_max);
    version_vector_deinit(&merged);
    return has_failed ? ERR_MEMORY : 0;
}

// Takes the count of an old segment, if that is enough. The count must have reached its beginning.
static int reuse_segment(struct lag_count *count, uint32_t i)
{
    const struct lag_segment *segment = &count->old.items[i];
    const struct position passed = {.vector = *counted_end(count)};
    enum segment_overlap done = lag_segments_overlap(&count->old, i, &count->done);
    if (segment->events > 0 &&
        (done == OVERLAP_PARTIAL || lag_segments_overlap(&count->old, i, &passed) != OVERLAP_NONE ||
         lag_segments_overlap(&count->old, i, &count->removed) != OVERLAP_NONE)) {
        return 0;
    }
    struct lag_bounds *bounds = count->bounds;
    if (bounds && done == OVERLAP_NONE) {
        if (segment->oldest_ms < bounds->ready_ms && position_spans_count(&count->delayed) > 0) {
            return 0; // only its events tell which of them are delayed
        }
        bounds->oldest_ms = earlier_ms(bounds->oldest_ms, segment->oldest_ms);
        bounds->ready_ms = earlier_ms(bounds->ready_ms, segment->oldest_ms);
    }
    count->events += done == OVERLAP_NONE ? segment->events : 0;
    return add_segment(count, &segment->end, segment->events, segment->oldest_ms);
}

// Passes old segments up to the next events that must be read.
static int begin_segment(struct lag_count *count)
{
    for (; count->old_next < count->old.count; count->old_next++) {
        const struct version_vector *begin = lag_segments_bound(&count->old, count->old_next);
        if (!version_vector_includes(counted_end(count), begin)) {
            return begin_own_read(count, PHASE_SEGMENTS, begin);
        }
        if (reuse_segment(count, count->old_next)) {
            return ERR_MEMORY;
        }
    }
    if (version_vector_includes(counted_end(count), &count->upper)) {
        return begin_retries(count);
    }
    return begin_own_read(count, PHASE_SEGMENTS, &count->upper);
}

// Asks for a report of the removals and new holes since the last count.
static int begin_removals(struct lag_count *count)
{
    const struct lag_segments *old = &count->old;
    if (old->count == 0 || old->gone_serial == count->counts.gone_serial) {
        return begin_segment(count);
    }
    int err = begin_own_read(count, PHASE_REMOVALS, lag_segments_bound(old, old->count));
    count->read.view = (struct gone_view){.mode = VIEW_REPORTS_ONLY,
                                          .told_serial = old->gone_serial,
                                          .holes_before = HOLES_REPORTED,
                                          .holes_serial = old->gone_serial};
    return err;
}

static int begin_notice(struct lag_count *count, const struct durable *durable)
{
    if (count->bounds || count->counts.gone_serial == 0) {
        return begin_removals(count);
    }
    struct gone_view *view = &count->read.view;
    if (begin_own_read(count, PHASE_NOTICE, &count->upper) || durable_begin_view(durable, view)) {
        return ERR_MEMORY;
    }
    view->mode = VIEW_REPORTS_ONLY;
    return position_merge(&view->finished, &count->done);
}

// A read need not move a strand that has no matching events, but it has passed all before its last
// event. ERR_MEMORY.
static int end_segment(struct lag_count *count, const struct step_total *total)
{
    const struct read *read = &count->read;
    struct version_vector end = {0};
    int err = version_vector_copy(&end, read->done ? &read->upper : &read->lower);
    if (err == 0 && total->events > 0) {
        err = version_vector_merge_before(&end, &read->upper, total->last);
    }
    err = err ? err : add_segment(count, &end, total->events, total->oldest_ms);
    version_vector_deinit(&end);
    return err;
}

// Takes the results of a step, and prepares the next step or read.
static int take_step(struct lag_count *count)
{
    struct read *read = &count->read;
    struct step_total total = {.oldest_ms = UINT64_MAX};
    if (read->block) {
        count_block(count, read->block, &total);
        block_unref(read->block);
        read->block = NULL;
    }
    switch (count->phase) {
    case PHASE_NOTICE:
        keep_report(count);
        return begin_removals(count);
    case PHASE_REMOVALS:
        return position_cover(&count->removed, &read->gone.up_to) ? ERR_MEMORY
                                                                  : begin_segment(count);
    case PHASE_SEGMENTS:
        if (end_segment(count, &total)) {
            return ERR_MEMORY;
        }
        return read->done ? begin_segment(count) : 0;
    case PHASE_PLAIN:
        break;
    }
    return read->done ? NOTHING_TO_READ : 0;
}

// A count that was cut short leaves its segments too, unless the old segments reach further. The
// sweep drops superseded events of the system without a removal, so their counts are not kept.
static void keep_segments(struct lag_count *count)
{
    struct durable *durable =
        durable_find(count->groups, bytes_of(count->name, count->name_length));
    if (!durable || !count->filter || filter_wants_system(count->filter) ||
        !version_vector_includes(counted_end(count),
                                 lag_segments_bound(&count->old, count->old.count))) {
        return;
    }
    lag_segments_deinit(&durable->lag_segments);
    durable->lag_segments = count->counts;
    count->counts = (struct lag_segments){0};
}

// Submits the read that was begun, or ends the count.
static void go_on(struct lag_count *count, int result)
{
    if (result == 0) {
        service_read(count->groups->service, &count->read, READ_OF_LAG_COUNT);
        return;
    }
    keep_segments(count);
    answer(count, result == NOTHING_TO_READ ? 0 : result);
    count_free(count);
}

void groups_lag_read(struct read *read)
{
    struct lag_count *count = container_of(read, struct lag_count, read);
    if (list_is_empty(&count->link)) {
        count_free(count);
        return;
    }
    struct lag_bounds *bounds = count->bounds;
    if (bounds) {
        size_t length = read->block ? read->block->length : 0;
        bounds->steps += length > LAG_STEP_BYTES ? (uint32_t)(length / LAG_STEP_BYTES) : 1;
    }
    assert(read->result <= 0);
    int result = read->result ? read->result : take_step(count);
    if (result == 0 && bounds && bounds->steps >= bounds->steps_max) {
        result = ERR_LIMIT;
    }
    go_on(count, result);
}

// --- Beginning a count -------------------------------------------------------------------------

static int make_filter(const struct durable *durable, struct filter **filter_out)
{
    struct subscription_definition definition;
    struct reason ignored;
    subscription_fold_definition(durable->fold, &definition);
    const struct filter_conditions conditions = {
        .attributes = definition.attributes,
        .attributes_count = definition.attributes_count,
        .timestamp_min_ms = definition.timestamp_min_ms,
        .number_min = definition.is_numbered ? 1 : 0,
    };
    return filter_new_with(definition.entries, definition.entries_count, &conditions, filter_out,
                           &ignored);
}

// What is done, and from where on it is to be looked for what is not. What waits or is in flight is
// known, unless the reader stands in the middle of what it has brought.
static int prepare(struct lag_count *count, const struct durable *durable)
{
    const struct hosting *hosting = durable->hosting;
    struct read *read = &count->read;
    if (!hosting) {
        int err = subscription_fold_position(durable->fold, &count->done);
        return err ? err : version_vector_copy(&read->lower, &count->done.vector);
    }
    host_watch_gone(durable->hosting);
    reader_note(durable->hosting);
    bool has_read_all = !hosting->offering.held &&
                        version_vector_includes(group_read(hosting->group),
                                                store_port_served(durable->groups->service->port));
    int err = has_read_all ? 0 : group_position(hosting->group, &count->done);
    if (err || hosting->offering.held) {
        count->events = group_open_retries(hosting->group);
        return err ? err : version_vector_copy(&read->lower, &count->done.vector);
    }
    struct group_counts counts = group_counts(hosting->group);
    count->events = counts.waiting + counts.in_flight + counts.again;
    return version_vector_copy(&read->lower, group_read(hosting->group));
}

// A group without consumers is closed, and then only its checkpoints know the delays. ERR_MEMORY.
static int find_delays(struct lag_count *count, const struct durable *durable)
{
    enum { NACKED = TAIL_REFUSED | TAIL_FAILED };
    struct event_id id = {0};
    struct bytes tail;
    count->delay_end_ms = UINT64_MAX;
    while (subscription_fold_next_tail(durable->fold, &id, &tail)) {
        struct tail_head head;
        struct bytes runs;
        struct recorded_run run;
        bool is_open = tail_open(tail, &head, &runs);
        while (is_open && tail_next(&runs, &run)) {
            if ((run.ending & NACKED) != NACKED || run.holder_kind != TAIL_NOBODY ||
                run.wait_ms == 0 || (!run.is_retry && position_is_done(&count->done, run.first))) {
                continue;
            }
            if (position_add(&count->delayed, run.first.actor, run.first.counter,
                             run.first.counter + run.count - 1)) {
                return ERR_MEMORY;
            }
            count->delay_end_ms = earlier_ms(count->delay_end_ms, head.written_ms + run.wait_ms);
        }
    }
    return 0;
}

// Returns NULL if it has answered with an error.
static struct lag_count *count_new(struct groups *groups, struct lag_bounds *bounds,
                                   groups_counted *counted, void *context)
{
    struct lag_count *count = groups->is_over ? NULL : calloc(1, sizeof *count);
    if (!count) {
        counted(context, groups->is_over ? ERR_CLOSED : ERR_MEMORY, 0);
        return NULL;
    }
    count->groups = groups;
    count->bounds = bounds;
    count->counted = counted;
    count->context = context;
    count->phase = PHASE_PLAIN;
    list_init(&count->link);
    list_append(&groups->lag_counts, &count->link);
    read_init(&count->read, READ_CANONICAL);
    count->read.bytes_max = BLOCK_BYTES_MAX;
    return count;
}

void durable_count_parked(struct durable *durable, const struct position *skipped,
                          struct lag_bounds *bounds, groups_counted *counted, void *context)
{
    struct service *service = durable->groups->service;
    struct lag_count *count = count_new(durable->groups, bounds, counted, context);
    if (!count) {
        return;
    }
    enum { PREFIX_LENGTH = sizeof PARKED_NAMESPACE - 1 };
    char name[PREFIX_LENGTH + SUBSCRIPTION_NAME_BYTES_MAX] = PARKED_NAMESPACE;
    memcpy(name + PREFIX_LENGTH, durable->name, durable->name_length);
    const struct filter_entry entry = {.text = bytes_of(name, PREFIX_LENGTH + durable->name_length),
                                       .is_exact = true};
    if (filter_new(&entry, 1, &count->read.filter, &count->read.reason) ||
        position_merge(&count->done, skipped) ||
        version_vector_copy(&count->read.lower, &skipped->vector) ||
        version_vector_copy(&count->read.upper, store_port_served(service->port))) {
        answer(count, ERR_MEMORY);
        count_free(count);
        return;
    }
    service_read(service, &count->read, READ_OF_LAG_COUNT);
}

static uint32_t segments_max(const struct groups *groups, const struct version_vector *held)
{
    enum { SEGMENT_OVERHEAD_BYTES = 128 };
    size_t bytes = SEGMENT_OVERHEAD_BYTES + held->count * sizeof *held->entries;
    size_t share = SEGMENTS_BYTES_MAX / bytes / groups->durables_count;
    return share < 2 ? 2 : share > SEGMENTS_MAX ? SEGMENTS_MAX : (uint32_t)share;
}

// The count begins at the lower bound of its first read. ERR_MEMORY.
static int prepare_segments(struct lag_count *count, const struct durable *durable)
{
    const struct store_port *port = count->groups->service->port;
    const struct version_vector *held = store_port_served(port);
    const struct lag_segments *old = &durable->lag_segments;
    count->segments_max = segments_max(count->groups, held);
    count->counts.generation = subscription_fold_generation(durable->fold);
    count->counts.gone_serial = store_port_gone_serial(port);
    // A seal may have hidden events that were counted.
    bool is_valid = event_id_compare(old->generation, count->counts.generation) == 0 &&
                    version_vector_includes(held, lag_segments_bound(old, old->count));
    if ((is_valid && lag_segments_copy(&count->old, old)) ||
        version_vector_copy(&count->upper, held) ||
        version_vector_copy(&count->counts.begin, &count->read.lower)) {
        return ERR_MEMORY;
    }
    version_vector_cut(&count->counts.begin, held);
    return make_filter(durable, &count->filter);
}

void durable_count_lag(struct durable *durable, struct lag_bounds *bounds, groups_counted *counted,
                       void *context)
{
    struct groups *groups = durable->groups;
    const struct version_vector *held = store_port_served(groups->service->port);
    if (bounds) {
        bounds->ready_ms = UINT64_MAX;
    }
    struct lag_count *count = count_new(groups, bounds, counted, context);
    if (!count) {
        return;
    }
    count->name_length = durable->name_length;
    memcpy(count->name, durable->name, durable->name_length);
    int err = prepare(count, durable);
    if (err == 0 && bounds) {
        err = find_delays(count, durable);
    }
    count->has_retries = durable_retry_arrivals(durable) > 0;
    if (err == 0 && count->has_retries) {
        err = retries_copy_cursor(durable->hosting, &count->retries_cursor);
    }
    if (err) {
        go_on(count, err);
    } else if (version_vector_includes(&count->read.lower, held)) {
        lag_segments_deinit(&durable->lag_segments);
        go_on(count, begin_retries(count));
    } else {
        err = prepare_segments(count, durable);
        go_on(count, err ? err : begin_notice(count, durable));
    }
}

static int prepare_unfinished(struct lag_count *count, const struct unfinished_query *query)
{
    const struct store_port *port = count->groups->service->port;
    struct read *read = &count->read;
    struct progress progress = {0};
    int err = groups_live_progress(count->groups, query->name, &progress);
    if (err && (err != ERR_NOT_FOUND || query->patterns_count == 0)) {
        return err;
    }
    count->done = progress.done;
    if (version_vector_copy(&read->lower, &count->done.vector) ||
        version_vector_copy(&read->upper, store_port_served(port)) ||
        position_merge(&read->view.finished, &count->done)) {
        return ERR_MEMORY;
    }
    for (uint32_t i = read->upper.count; query->upper && i-- > 0;) {
        const struct version_entry held = read->upper.entries[i];
        uint64_t bound = version_vector_get(query->upper, held.actor);
        if (bound < held.counter && version_vector_set(&read->upper, held.actor, bound)) {
            return ERR_MEMORY;
        }
    }
    for (uint32_t i = 0; query->upper && i < query->upper->count; i++) {
        const struct version_entry *bound = &query->upper->entries[i];
        count->lacks_events |=
            bound->counter > version_vector_get(&read->lower, bound->actor) &&
            bound->counter > version_vector_get(store_port_shown(port), bound->actor);
    }
    return query->patterns_count > 0
               ? filter_new(query->patterns, query->patterns_count, &read->filter, &read->reason)
               : make_filter(durable_find(count->groups, query->name), &read->filter);
}

void groups_count_unfinished(struct groups *groups, const struct unfinished_query *query,
                             struct lag_bounds *bounds, groups_counted *counted, void *context)
{
    struct lag_count *count = count_new(groups, bounds, counted, context);
    if (!count) {
        return;
    }
    int err = prepare_unfinished(count, query);
    if (err == 0 && !version_vector_includes(&count->read.lower, &count->read.upper)) {
        service_read(groups->service, &count->read, READ_OF_LAG_COUNT);
        return;
    }
    answer(count, err);
    count_free(count);
}

void groups_count_lag(struct groups *groups, struct bytes name, groups_counted *counted,
                      void *context)
{
    struct durable *durable = durable_find(groups, name);
    if (!durable) {
        counted(context, ERR_NOT_FOUND, 0);
        return;
    }
    durable_count_lag(durable, NULL, counted, context);
}

void lag_counts_close(struct groups *groups)
{
    struct list_node *link;
    while ((link = list_first(&groups->lag_counts)) != NULL) {
        answer(container_of(link, struct lag_count, link), ERR_CLOSED);
    }
}
