// The removal does not depend on the count: a timer that has fired or was cancelled keeps its data
// until the sweep comes, and a node that lags does not know all timers.

#include "server/retention/remove_timers.h"

#include "proto/model/cluster/format.h"
#include "server/retention/retention_state.h"

enum { STEP_TIMERS = 4096, STEP_BYTES = 256 * KIB };

void timers_removal_deinit(struct timers_removal *timers)
{
    buffer_deinit(&timers->name);
    removal_deinit(&timers->removal);
    removal_deinit(&timers->behind_seals);
    buffer_deinit(&timers->query.from);
    buffer_deinit(&timers->query.rows);
}

static int copy_series(struct position *to, const struct position *from)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < position_spans_count(from); i++) {
        const struct done_range span = position_span(from, i);
        if (span.actor >= SERIES_ACTOR_MIN) {
            err = position_add(to, span.actor, span.first, span.last);
        }
    }
    return err;
}

int timers_removal_prepare(struct timers_removal *timers, const struct retention *retention,
                           const struct removal *events, const struct removal *behind_seals,
                           bool is_root)
{
    const struct service *service = retention->service;
    const struct bytes target = events->names.text;
    if (namespace_is_system(target) || target.length > TIMER_TARGET_BYTES_MAX) {
        return 0;
    }
    if (copy_series(&timers->removal.position, &events->position) ||
        (is_root && position_cover(&timers->removal.position, &events->position.vector)) ||
        copy_series(&timers->behind_seals.position, &behind_seals->position)) {
        return ERR_MEMORY;
    }
    bool may_lack_timers = !version_vector_includes(store_port_vector(service->port),
                                                    &timers->removal.position.vector);
    if (!is_root && !may_lack_timers && !store_has_timers(service->node->store)) {
        return 0;
    }
    if (buffer_append(&timers->name, bytes_of_text(TIMER_PREFIX)) ||
        buffer_append(&timers->name, target)) {
        return ERR_MEMORY;
    }
    const struct filter_entry names = {.text = buffer_bytes(&timers->name), .is_exact = true};
    timers->removal.names = timers->behind_seals.names = names;
    timers->removal.is_erasure = timers->behind_seals.is_erasure = true;
    timers->behind_seals.is_behind_seals = true;
    return 0;
}

int timers_removal_begin_count(struct timers_removal *timers, const struct retention *retention,
                               struct read *read)
{
    const struct filter_entry target = {.text = timer_target_of(buffer_bytes(&timers->name)),
                                        .is_exact = true};
    timers->query = (struct timers_query){
        .kind = TIMERS_PAGE, .rows_max = STEP_TIMERS, .bytes_max = STEP_BYTES};
    read_deinit(read);
    read_init(read, READ_ROWS);
    read->rows.timers = &timers->query;
    read->rows.ordinal_min = store_port_ordinal(retention->service->port);
    return filter_new(&target, 1, &read->filter, &read->reason) ? ERR_MEMORY : 0;
}

bool timers_removal_count(struct timers_removal *timers, const struct read *read)
{
    if (read->result != 0) {
        return false;
    }
    struct timer_row row;
    for (struct bytes rest = buffer_bytes(&timers->query.rows); timer_row_next(&rest, &row) == 0;) {
        timers->count += position_is_done(&timers->removal.position, row.place.id);
    }
    return timers->query.has_more;
}

int timers_removal_write(const struct timers_removal *timers, struct event_writer *writer)
{
    if (!timers_removal_is_wanted(timers)) {
        return 0;
    }
    int err = event_writer_add_removal(writer, &timers->removal);
    if (err == 0 && position_spans_count(&timers->behind_seals.position) > 0) {
        err = event_writer_add_removal(writer, &timers->behind_seals);
    }
    return err;
}

// The first read starts at the position of timers that the removal has seen, and later ones at the
// newest position. The calendar still has the places of erased timers.
enum firing_check timers_removal_check(struct timers_removal *timers,
                                       const struct retention *retention, bool may_wait,
                                       struct read *read)
{
    struct service *service = retention->service;
    const uint64_t ordinal = store_port_ordinal(service->port);
    if (!timers_removal_is_wanted(timers)) {
        return CHECK_PASSED;
    }
    if (timers->check == CHECK_WAITS && !may_wait) {
        return CHECK_REPEATS;
    }
    if (timers->check != CHECK_READS &&
        (timers->check != CHECK_WAITS || ordinal == timers->checked_ordinal)) {
        return timers->check;
    }
    buffer_deinit(&timers->query.from);
    buffer_deinit(&timers->query.rows);
    if (timers_removal_begin_count(timers, retention, read)) {
        return CHECK_REPEATS;
    }
    timers->query.rows_max = 0;
    if (timers->spread_ms == 0) {
        timers->spread_ms = service_wall_ms(service);
        timers->query.inside = &timers->removal.position.vector;
    } else {
        timers->checked_ordinal = ordinal;
    }
    return CHECK_READS;
}

bool timers_removal_take_check(struct timers_removal *timers, const struct read *read)
{
    bool is_first = timers->query.inside != NULL;
    if (read->result != 0) {
        timers->check = CHECK_REPEATS;
    } else if (timers->query.next_due_ms <= timers->spread_ms) {
        timers->check = CHECK_WAITS;
    } else {
        timers->check = is_first ? CHECK_PASSED : CHECK_REPEATS;
    }
    return is_first && timers->check == CHECK_WAITS;
}

// The sweep may have dropped the SET of a cancelled timer, while its bytes are still in the files.
bool timers_removal_seeks_one(struct timers_removal *timers, const struct retention *retention,
                              struct read *read)
{
    assert(read->kind == READ_EVENT);
    const struct service *service = retention->service;
    const struct event_id id = read->event.id;
    if (retention->is_over || id.actor < SERIES_ACTOR_MIN) {
        return false;
    }
    timers->has_set = read->result == 0 && namespace_is_timer(retention_found_event(read).name);
    bool may_be_swept = read->result == STORE_NOT_FOUND && store_has_timers(service->node->store);
    if (!timers->has_set && !may_be_swept) {
        return false;
    }
    timers->query =
        (struct timers_query){.kind = TIMERS_ONE, .id = id, .rows_max = 1, .bytes_max = STEP_BYTES};
    read_deinit(read);
    read_init(read, READ_ROWS);
    read->rows.timers = &timers->query;
    read->rows.ordinal_min = store_port_ordinal(service->port);
    return true;
}

enum wire_error timers_removal_of_one(const struct timers_removal *timers, struct buffer *name,
                                      struct removal *removal, struct reason *why_not)
{
    assert(timers->query.kind == TIMERS_ONE);
    const struct event_id id = timers->query.id;
    struct bytes rows = buffer_bytes(&timers->query.rows);
    struct timer_row timer;
    if (rows.length == 0 && !timers->has_set) {
        reason_set(why_not, 0,
                   TEXT_NO_EVENT_TO_REMOVE ". If a timer with that id has fired, remove its event");
        return WIRE_NOT_FOUND;
    }
    if (rows.length == 0) {
        reason_set(why_not, 0,
                   "nothing was removed: that timer has fired. Remove its event, which has this id "
                   "in its attribute \"timer\"; that erases the timer too");
        return WIRE_INVALID_ARGUMENT;
    }
    int err = timer_row_next(&rows, &timer);
    assert(err == 0);
    if (!timer.is_cancelled) {
        reason_set(why_not, 0,
                   "nothing was removed: that is the id of a waiting timer. Cancel it first (weir "
                   "timers cancel ID), or remove its whole namespace");
        return WIRE_INVALID_ARGUMENT;
    }
    if (buffer_append(name, bytes_of_text(TIMER_PREFIX)) || buffer_append(name, timer.event.name) ||
        position_add(&removal->position, id.actor, id.counter, id.counter)) {
        reason_set(why_not, 0, TEXT_NO_MEMORY);
        return WIRE_BUSY;
    }
    removal->names = (struct filter_entry){.text = buffer_bytes(name), .is_exact = true};
    return 0;
}
