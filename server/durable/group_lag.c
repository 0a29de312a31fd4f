// How far a durable subscription is behind, in events. Counters have gaps, and most events may be
// of no interest to it: so what its position does not cover is read, by the store's reader threads
// in steps, and counted where it matches. Nothing is read where it has passed everything.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash_table.h"
#include "proto/model/subscriptions/checkpoint_tail.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/durable/groups_state.h"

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

static void count_block(struct lag_count *count, const struct block *block)
{
    struct bytes rest = block_bytes(block);
    while (rest.length > 0) {
        struct block_run run;
        block_run_next(block->kind, &rest, &run);
        uint64_t last = run.first + run.count - 1;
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
    if (durable) {
        durable_keep_report(durable, &count->read.gone);
    }
}

// Every retry copy in the log is open, whatever the position says. ERR_MEMORY.
static int begin_retries(struct lag_count *count)
{
    struct read *read = &count->read;
    struct copies_namespace room;
    const struct filter_entry entry =
        copies_namespace(RETRY_NAMESPACE, bytes_of(count->name, count->name_length), &room);
    count->has_retries = false;
    position_clear(&count->done);
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->bytes_max = BLOCK_BYTES_MAX;
    if (filter_new(&entry, 1, &read->filter, &read->reason) ||
        version_vector_copy(&read->lower, &count->retries_cursor) ||
        version_vector_copy(&read->upper, store_port_served(count->groups->service->port))) {
        return ERR_MEMORY;
    }
    return 0;
}

void groups_lag_read(struct read *read)
{
    struct lag_count *count = container_of(read, struct lag_count, read);
    int err = read->result;
    if (count->bounds) {
        size_t length = read->block ? read->block->length : 0;
        count->bounds->steps += length > LAG_STEP_BYTES ? (uint32_t)(length / LAG_STEP_BYTES) : 1;
    }
    if (err == 0 && read->block) {
        count_block(count, read->block);
    }
    if (read->gone.names.length > 0 && !list_is_empty(&count->link)) {
        keep_report(count);
    }
    block_unref(read->block);
    read->block = NULL;
    if (err == 0 && read->done && count->has_retries && !list_is_empty(&count->link)) {
        err = begin_retries(count);
    }
    if (count->bounds && count->bounds->steps >= count->bounds->steps_max && !read->done) {
        err = ERR_LIMIT;
    }
    if (err == 0 && !read->done && !list_is_empty(&count->link)) {
        service_read(count->groups->service, read, READ_OF_LAG_COUNT);
        return;
    }
    answer(count, err);
    count_free(count);
}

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
    count->read.view.mode = bounds ? VIEW_NEWEST : VIEW_REPORTS;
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
    if (err == 0 && !version_vector_includes(&count->read.lower, held)) {
        bool has_failed = version_vector_copy(&count->read.upper, held) ||
                          durable_begin_view(durable, &count->read.view) ||
                          position_merge(&count->read.view.finished, &count->done);
        err = has_failed ? ERR_MEMORY : 0;
        err = err ? err : make_filter(durable, &count->read.filter);
        if (err == 0) {
            service_read(groups->service, &count->read, READ_OF_LAG_COUNT);
            return;
        }
    }
    if (err == 0 && count->has_retries && (err = begin_retries(count)) == 0) {
        service_read(groups->service, &count->read, READ_OF_LAG_COUNT);
        return;
    }
    answer(count, err);
    count_free(count);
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
