// REMOVE: finds the position of the events, counts them, and writes the removal. The answer waits
// until the parked copies are removed too, and until the linked members have the removal or a few
// seconds have passed. With `is_now` it also waits until the bytes have left this node's files.

#include <stdlib.h>
#include <string.h>

#include "proto/model/subscriptions/subscription_event.h"
#include "server/retention/behind_seals.h"
#include "server/retention/counted_events.h"
#include "server/retention/remove_retained.h"
#include "server/retention/remove_timers.h"
#include "server/retention/retention_state.h"
#include "storage/row_lookup.h"

enum {
    CATCH_UP_MS = 1000,
    TIME_CATCH_UP_MS = 3000, // a removal by time must see the events to judge them
    COUNTED_EVENTS_MAX = 1000000,
    TIME_RANGES_MAX = 1024,
    TIME_STEP_CHUNKS = 1024,
    TIME_STEP_BYTES = 256 * KIB,
};

enum remove_stage {
    REMOVE_IN_STORE,            // a read or the append is under way
    REMOVE_CATCHING_UP,         // the count waits for events that linked members hold
    REMOVE_AWAITING_TIMESTAMPS, // a removal by time waits for them, and for the members' clocks
    REMOVE_SPREADING,
    REMOVE_ERASING,
};

struct removing {
    struct list_node link;
    struct retention *retention;
    struct call *call;
    struct remove_role role;
    enum remove_stage stage;
    struct retention_read reading;
    struct event_writer writer;
    struct buffer name;
    struct removal removal;
    struct removal behind_seals;
    struct timers_removal timers;
    struct retained_removal retained;
    uint32_t seals_count;          // that the append repeats before the removal
    struct version_vector judged;  // by their timestamps: the next range begins after these events
    struct version_vector awaited; // by a removal by time: the events that linked members held
    struct version_vector passed;  // the events that the count has got through
    bool is_counted;               // the count has met all events
    struct counted_events counted;
    struct row_lookup name_lookup;
    struct spread spread;          // the removal, or a later one that may have replaced it
    struct version_vector reached; // the actors that held it before that
    uint64_t serial;               // of the store, once the removal is durable
    uint64_t earlier_searches;     // for parked copies; their failures do not count
    uint64_t ticket;               // of store_request_erasure
    struct timer timer;            // is set while the count or the answer waits for the members
};

static void removing_free(struct removing *removing)
{
    list_remove(&removing->link);
    removing->retention->removes_count--;
    timer_clear(&removing->retention->service->timers, &removing->timer);
    read_deinit(&removing->reading.read);
    event_writer_deinit(&removing->writer);
    buffer_deinit(&removing->name);
    removal_deinit(&removing->removal);
    removal_deinit(&removing->behind_seals);
    timers_removal_deinit(&removing->timers);
    position_deinit(&removing->retained.copies);
    version_vector_deinit(&removing->judged);
    version_vector_deinit(&removing->awaited);
    version_vector_deinit(&removing->passed);
    version_vector_deinit(&removing->reached);
    counted_events_deinit(&removing->counted);
    free(removing);
}

static void give_back(struct retention *retention, struct call *call, struct remove_role role)
{
    if (role.part_of) {
        tree_removal_take_part(role.part_of, call);
    } else {
        call_answer(retention->service->node, call);
    }
}

static void refuse_request(struct removing *removing, enum wire_error error, const char *text)
{
    call_set_error(removing->call, error, text);
    give_back(removing->retention, removing->call, removing->role);
    removing_free(removing);
}

static void refuse_without_memory(struct removing *removing)
{
    refuse_request(removing, WIRE_BUSY, TEXT_NO_MEMORY);
}

static void answer_request(struct removing *removing)
{
    struct call *call = removing->call;
    call->reply.removed.unreached = buffer_bytes(&call->rows);
    if (call->reply.removed.timers > 0 && call->rows.length > 0 &&
        event_id_is_none(call->request.remove.event)) {
        call->reply.removed.text = bytes_of_text(
            "a member that was not reached may still fire these timers, if it is the leader");
    }
    give_back(removing->retention, call, removing->role);
    removing_free(removing);
}

// --- After the removal is durable ----------------------------------------------------------------

static void fail_late(struct removing *removing, const char *what, const char *why)
{
    struct reason text;
    reason_set(&text, 0, "the events are removed, but %s: %s", what, why);
    refuse_request(removing, WIRE_INTERNAL, text.text);
}

static void answer_written(struct removing *removing)
{
    if (removing->role.is_partial) {
        refuse_request(removing, WIRE_TIMEOUT,
                       "only the older events that this node holds are removed: it lags behind a "
                       "member, or its disk is full. Run the command again when it has caught up, "
                       "or at another node");
    } else if (retention_list_unreached(removing->retention, &removing->spread,
                                        &removing->call->rows)) {
        fail_late(removing, "the members that lack the removal cannot be listed", "out of memory");
    } else {
        answer_request(removing);
    }
}

static void check_erasure(struct removing *removing)
{
    struct reason why;
    int result =
        store_erasure_result(removing->retention->service->node->store, removing->ticket, &why);
    if (result == 0) {
        answer_written(removing);
    } else if (result != STORE_ERASING) {
        fail_late(removing, "their bytes are still in this node's files", why.text);
    }
}

static void firing_checked(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    if (timers_removal_take_check(&removing->timers, &reading->read)) {
        struct service *service = removing->retention->service;
        (void)!timer_set(&service->timers, &removing->timer,
                         service_timeout_at(service, SPREAD_WAIT_MS));
    }
    read_park(&reading->read);
    removing->stage = REMOVE_SPREADING;
    removes_turn(removing->retention);
}

// Returns true if no timer can have fired past the removal. Otherwise `removing` may be freed.
static bool has_outrun_timers(struct removing *removing)
{
    struct retention *retention = removing->retention;
    enum firing_check next = timers_removal_check(
        &removing->timers, retention, timer_is_set(&removing->timer), &removing->reading.read);
    if (next == CHECK_READS) {
        removing->stage = REMOVE_IN_STORE;
        removing->reading.done = firing_checked;
        retention_read_step(retention, &removing->reading);
    } else if (next == CHECK_REPEATS) {
        struct call *call = removing->call;
        struct remove_role role = removing->role;
        role.is_repeat = role.is_name = true;
        removing_free(removing);
        removes_begin(retention, call, role);
    }
    return next == CHECK_PASSED;
}

static void check_spreading(struct removing *removing)
{
    struct retention *retention = removing->retention;
    struct service *service = retention->service;
    if (removing->role.part_of && !timers_removal_is_wanted(&removing->timers)) {
        answer_request(removing); // the root of the tree waits for all its parts
        return;
    }
    if (retention->parked.searched_serial < removing->serial) {
        if (retention->parked.failed_search > removing->earlier_searches) {
            fail_late(removing, "parked copies of them may remain", "see the server's log");
        }
        return;
    }
    if (timer_is_set(&removing->timer) &&
        !spread_is_complete(&removing->spread, retention->replica)) {
        return;
    }
    if (!removing->role.is_repeat && !has_outrun_timers(removing)) {
        return;
    }
    if (!removing->call->request.remove.is_now) {
        answer_written(removing);
        return;
    }
    if (replica_vote_copies_log(retention->replica)) {
        return;
    }
    if (replica_vote_has_events(retention->replica, &removing->removal.position) ||
        (timers_removal_is_wanted(&removing->timers) &&
         replica_vote_has_events(retention->replica, &removing->timers.removal.position))) {
        if (!timer_is_set(&removing->timer)) {
            fail_late(removing, "their bytes may still be in this node's files",
                      "it lags behind the leader. Run the command again when it has caught up");
        }
        return;
    }
    removing->stage = REMOVE_ERASING;
    removing->serial = store_port_gone_serial(service->port); // includes the parked copies
    removing->ticket = store_request_erasure(service->node->store, removing->serial);
    check_erasure(removing);
}

static void waited_enough(struct timer *timer)
{
    service_wake(container_of(timer, struct removing, timer)->retention->service);
}

// The sweep drops a removal that a later one covers, so a member that lags may get only its hole.
static void replace_earlier(const struct removing *later)
{
    LIST_FOR_EACH(&later->retention->removes, link)
    {
        struct removing *earlier = container_of(link, struct removing, link);
        if (earlier->spread.is_removal &&
            bytes_equal(earlier->removal.names.text, later->removal.names.text) &&
            (removal_covers(&later->removal, &earlier->removal) ||
             (position_spans_count(&earlier->behind_seals.position) > 0 &&
              removal_covers(&later->behind_seals, &earlier->behind_seals)))) {
            // Without memory, the answer may name too many members.
            (void)!retention_add_holders(later->retention, earlier->spread.id, &earlier->reached);
            earlier->spread.id = later->writer.last;
        }
    }
}

static void removal_written(struct event_writer *writer, int err)
{
    struct removing *removing = container_of(writer, struct removing, writer);
    struct retention *retention = removing->retention;
    struct service *service = retention->service;
    if (err) {
        struct reason text;
        reason_set(&text, 0, "the removal may not be stored (%s): run the command again",
                   err_text(err));
        refuse_request(removing, WIRE_UNKNOWN_OUTCOME, text.text);
        return;
    }
    removing->call->reply.removed.id = writer->first;
    removing->call->reply.removed.id.counter += removing->seals_count;
    replace_earlier(removing);
    // A full member may get room in time. Without the removal it serves the events, and is named.
    removing->spread = (struct spread){.id = writer->last,
                                       .is_removal = true,
                                       .earlier_holders = &removing->reached,
                                       .full_members = FULL_MEMBERS_AWAITED};
    removing->stage = REMOVE_SPREADING;
    removing->serial = store_port_gone_serial(service->port);
    if (retention->is_over) {
        removes_turn(retention);
        return;
    }
    removing->earlier_searches = retention->parked.searches_count;
    parked_copies_note_erasure(retention);
    // Without memory for the timer, the answer does not wait for the members, and names them.
    (void)!timer_set(&service->timers, &removing->timer,
                     service_timeout_at(service, SPREAD_WAIT_MS));
}

static int add_events(struct removing *removing)
{
    struct event_writer *writer = &removing->writer;
    const struct retention *retention = removing->retention;
    const struct removal *sealed = &removing->behind_seals;
    bool has_seals = position_spans_count(&sealed->position) > 0;
    bool needs_seals = has_seals || !event_id_is_none(removing->retained.value);
    int err = needs_seals ? repeated_seals_add(retention, writer) : 0;
    removing->seals_count = writer->count;
    err = err ? err : event_writer_add_removal(writer, &removing->removal);
    err = err ? err : timers_removal_write(&removing->timers, writer);
    err = err ? err : retained_removal_write(&removing->retained, retention, sealed, writer);
    return err || !has_seals ? err : event_writer_add_removal(writer, sealed);
}

static void write_removal(struct removing *removing)
{
    struct reason why_not;
    enum wire_error error = retention_check_removal(removing->retention, &why_not);
    if (error) {
        refuse_request(removing, error, why_not.text);
    } else if (removing->call->request.remove.is_dry_run) {
        answer_request(removing);
    } else if (add_events(removing)) {
        refuse_without_memory(removing);
    } else {
        event_writer_submit(&removing->writer, removing->retention->service);
    }
}

// --- Finding the events --------------------------------------------------------------------------

// Returns false after it has answered the request, because the read failed or the node stops.
static bool may_go_on(struct removing *removing)
{
    const struct read *read = &removing->reading.read;
    if (removing->retention->is_over) {
        refuse_request(removing, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return false;
    }
    if (read->result == STORE_NOT_FOUND) {
        refuse_request(removing, WIRE_NOT_FOUND, TEXT_NO_EVENT_TO_REMOVE);
        return false;
    }
    if (read->result != 0) {
        refuse_request(removing, read->result == ERR_CORRUPT ? WIRE_CORRUPT : WIRE_BUSY,
                       read->reason.text);
        return false;
    }
    return true;
}

static int set_name(struct removing *removing, struct bytes name)
{
    int err = buffer_append(&removing->name, name);
    removing->removal.names =
        (struct filter_entry){.text = buffer_bytes(&removing->name), .is_exact = true};
    removing->behind_seals.names = removing->removal.names;
    return err;
}

static void timer_found(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    struct reason why_not;
    if (!may_go_on(removing)) {
        return;
    }
    enum wire_error error =
        timers_removal_of_one(&removing->timers, &removing->name, &removing->removal, &why_not);
    if (error) {
        refuse_request(removing, error, why_not.text);
        return;
    }
    read_park(&reading->read);
    removing->call->reply.removed.timers = 1;
    write_removal(removing);
}

static void copy_found(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    if (retained_removal_of_event(&removing->retained, removing->retention, &removing->removal,
                                  &reading->read)) {
        refuse_without_memory(removing);
    } else if (reading->read.result == STORE_NOT_FOUND || may_go_on(removing)) {
        write_removal(removing);
    }
}

static void event_found(struct retention_read *reading)
{
    assert(reading->read.kind == READ_EVENT);
    struct removing *removing = container_of(reading, struct removing, reading);
    if (timers_removal_seeks_one(&removing->timers, removing->retention, &reading->read)) {
        reading->done = timer_found;
        retention_read_step(removing->retention, reading);
        return;
    }
    if (!may_go_on(removing)) {
        return;
    }
    struct event_id id = reading->read.event.id;
    const struct event event = retention_found_event(&reading->read);
    struct reason why_not;
    removing->call->reply.removed.count =
        (struct removal_count){.events = 1, .bytes = event.encoded.length};
    if (set_name(removing, event.name) ||
        counted_events_describe_one(&removing->counted, id, &removing->removal) ||
        behind_seals_add_earlier_ids(&removing->behind_seals, removing->retention, &event)) {
        refuse_without_memory(removing);
    } else if (removal_names_check(&removing->removal.names, &why_not)) {
        refuse_request(removing, WIRE_INVALID_ARGUMENT, why_not.text);
    } else if (retained_removal_seeks_copy(&event, &reading->read)) {
        reading->done = copy_found;
        retention_read_step(removing->retention, reading);
    } else {
        write_removal(removing);
    }
}

static void name_looked_up(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    if (!may_go_on(removing)) {
        return;
    }
    if (removing->name_lookup.is_known) {
        write_removal(removing);
        return;
    }
    // Not WIRE_NOT_FOUND, which a program may take for "removed already".
    refuse_request(removing, WIRE_INVALID_ARGUMENT,
                   "nothing was removed: a removal takes a name, not a pattern, and no namespace "
                   "has this name. Name the root of a tree (weir rm --tree /a, or ?tree), or list "
                   "the matches (weir namespaces PATTERN, or GET /namespaces) and remove each");
}

// A name may contain '*'. But if no event, not even a removed one, has that name, then a
// pattern was meant, and success would let the client believe that the matching events are gone.
// '?' and '[' are no such sign: they are common in real names, such as URLs.
static bool may_be_pattern(const struct removing *removing)
{
    const struct removal_count *count = &removing->call->reply.removed.count;
    struct bytes name = buffer_bytes(&removing->name);
    return memchr(name.data, '*', name.length) && count->events == 0 &&
           !removing->role.is_partial && removing->counted.repeated.count == 0 &&
           removing->timers.count == 0 && !removing->role.is_name;
}

// The count has not seen the events after a bound.
static void look_up_name(struct removing *removing)
{
    struct read *read = &removing->reading.read;
    removing->name_lookup =
        (struct row_lookup){.kind = ROW_VERSION, .name = buffer_bytes(&removing->name)};
    read_deinit(read);
    read_init(read, READ_ROWS);
    read->rows.lookups = &removing->name_lookup;
    read->rows.lookups_count = 1;
    read->rows.ordinal_min = store_port_ordinal(removing->retention->service->port);
    removing->reading.done = name_looked_up;
    retention_read_step(removing->retention, &removing->reading);
}

static void end_count(struct removing *removing)
{
    if (removing->is_counted && may_be_pattern(removing)) {
        look_up_name(removing);
    } else {
        write_removal(removing);
    }
}

static void timers_step_done(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    bool has_more = timers_removal_count(&removing->timers, &reading->read);
    if (has_more && removing->timers.count < COUNTED_EVENTS_MAX && !removing->retention->is_over) {
        retention_read_step(removing->retention, reading);
        return;
    }
    removing->call->reply.removed.count.is_at_least |= has_more || reading->read.result != 0;
    removing->call->reply.removed.timers += removing->timers.count;
    end_count(removing);
}

static void count_timers(struct removing *removing)
{
    removing->reading.done = timers_step_done;
    if (!timers_removal_is_wanted(&removing->timers) || removing->retention->is_over) {
        end_count(removing);
    } else if (timers_removal_begin_count(&removing->timers, removing->retention,
                                          &removing->reading.read)) {
        refuse_without_memory(removing);
    } else {
        retention_read_step(removing->retention, &removing->reading);
    }
}

// A damaged chunk ends the count, but must not prevent the removal.
static void count_step_done(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    struct removal_count *count = &removing->call->reply.removed.count;
    struct read *read = &reading->read;
    bool is_done = read->result == 0 && read->done;
    // A step that fails has raised `lower` too, but its events are dropped.
    if (counted_events_add(&removing->counted, read, count) ||
        (read->result == 0 && version_vector_copy(&removing->passed, &read->lower))) {
        refuse_without_memory(removing);
        return;
    }
    if (!is_done && read->result == 0 && count->events < COUNTED_EVENTS_MAX &&
        !removing->retention->is_over) {
        retention_read_step(removing->retention, reading);
        return;
    }
    count->is_at_least |=
        !is_done || !version_vector_includes(&read->upper, &removing->removal.position.vector);
    read_park(read); // its iterators would keep the erased bytes in the files
    if (counted_events_describe(&removing->counted, is_done ? &read->upper : &removing->passed,
                                &removing->removal)) {
        refuse_without_memory(removing);
    } else {
        removing->is_counted = is_done;
        count_timers(removing);
    }
}

static void count_events(struct removing *removing)
{
    const struct version_vector *held = store_port_vector(removing->retention->service->port);
    const struct version_vector *position = &removing->removal.position.vector;
    struct read *read = &removing->reading.read;
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->canonical.slices_only = true;
    read->view.mode = VIEW_REPORTS;
    read->view.holes = HOLES_REPORTED;
    removing->reading.done = count_step_done;
    int err = filter_new(&removing->removal.names, 1, &read->filter, &read->reason);
    for (uint32_t i = 0; err == 0 && i < position->count; i++) {
        const struct version_entry *entry = &position->entries[i];
        uint64_t last = version_vector_get(held, entry->actor);
        err = version_vector_set(&read->upper, entry->actor,
                                 entry->counter < last ? entry->counter : last);
    }
    if (err || retained_removal_of_position(&removing->retained, removing->retention,
                                            &removing->removal.position)) {
        refuse_without_memory(removing);
    } else {
        retention_read_step(removing->retention, &removing->reading);
    }
}

// Adds the matching events of a chunk to the position, if their timestamp is before the time.
static int judge_tally(struct removing *removing, const struct tally *tally)
{
    struct position *position = &removing->removal.position;
    uint64_t first = version_vector_get(&removing->judged, tally->actor) + 1;
    uint64_t last = tally->first + 63 - (unsigned)__builtin_clzll(tally->positions);
    if (version_vector_set(&removing->judged, tally->actor, last)) {
        return ERR_MEMORY;
    }
    if (tally->timestamp_ms >= removing->call->request.remove.before_time_ms) {
        return 0;
    }
    if (position_add(position, tally->actor, first, last)) {
        return ERR_MEMORY;
    }
    if (version_vector_get(&position->vector, tally->actor) < last) { // count_events omits ranges
        removing->call->reply.removed.count.events +=
            (unsigned)__builtin_popcountll(tally->positions);
        removing->call->reply.removed.count.bytes += tally->bytes;
    }
    return 0;
}

static void time_step_done(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    struct read *read = &reading->read;
    assert(read->kind == READ_TALLY);
    if (!may_go_on(removing)) {
        return;
    }
    int err = version_vector_copy(&read->lower, &read->vector);
    for (size_t at = 0; err == 0 && at < read->tally.tallies.length; at += sizeof(struct tally)) {
        struct tally tally;
        memcpy(&tally, read->tally.tallies.data + at, sizeof tally);
        err = judge_tally(removing, &tally);
    }
    if (err) {
        refuse_without_memory(removing);
    } else if (removing->removal.position.ranges_count > TIME_RANGES_MAX) {
        refuse_request(removing, WIRE_INVALID_ARGUMENT,
                       "nothing was removed: the timestamps of this namespace cross that time too "
                       "often, because a clock was wrong; name an id in place of the time");
    } else if (read->done) {
        count_events(removing);
    } else {
        retention_read_step(removing->retention, reading);
    }
}

// The read has found where each strand first reaches the time. Older timestamps follow if a clock
// was ahead, so the later events of the name are judged one chunk at a time. Only the holder of
// events behind a seal knows their timestamps, so that removal carries the time itself.
static void time_found(struct retention_read *reading)
{
    struct removing *removing = container_of(reading, struct removing, reading);
    struct retention *retention = removing->retention;
    struct read *read = &reading->read;
    if (!may_go_on(removing)) {
        return;
    }
    removing->behind_seals.due_ms = removing->call->request.remove.before_time_ms;
    if (version_vector_copy(&removing->judged, &read->vector) ||
        retention_cut_at_seals(retention, &removing->judged) ||
        position_cover(&removing->removal.position, &removing->judged) ||
        behind_seals_add(&removing->behind_seals, removing->retention, 0, 1, COUNTER_MAX)) {
        refuse_without_memory(removing);
        return;
    }
    read_deinit(read);
    read_init(read, READ_TALLY);
    read->tally.chunks_max = TIME_STEP_CHUNKS;
    read->bytes_max = TIME_STEP_BYTES;
    reading->done = time_step_done;
    if (filter_new(&removing->removal.names, 1, &read->filter, &read->reason) ||
        version_vector_copy(&read->lower, &removing->judged) ||
        version_vector_copy(&read->upper, store_port_vector(retention->service->port)) ||
        retention_cut_at_seals(retention, &read->upper)) {
        refuse_without_memory(removing);
    } else {
        retention_read_step(retention, reading);
    }
}

// Without the members' newest events, the position could not be narrowed, and consumers would be
// told that events may be gone. A node that refuses chunks would wait in vain.
static void count_when_caught_up(struct removing *removing)
{
    struct service *service = removing->retention->service;
    bool has_waited = removing->stage == REMOVE_CATCHING_UP && !timer_is_set(&removing->timer);
    bool waits = !has_waited && !removing->retention->is_over &&
                 !version_vector_includes(store_port_vector(service->port),
                                          &removing->removal.position.vector) &&
                 store_refusal(service->node->store, NULL) == 0;
    if (waits && (timer_is_set(&removing->timer) ||
                  timer_set(&service->timers, &removing->timer,
                            service_timeout_at(service, CATCH_UP_MS)) == 0)) {
        removing->stage = REMOVE_CATCHING_UP;
        return;
    }
    timer_clear(&service->timers, &removing->timer);
    removing->stage = REMOVE_IN_STORE;
    count_events(removing);
}

// Takes the events that are held anywhere and have an id below `before`, if that is set.
static int set_position(struct removing *removing, struct event_id before)
{
    struct version_vector held = {0};
    uint64_t below = event_id_is_none(before) ? COUNTER_MAX : before.counter - 1;
    int err = retention_find_held(removing->retention, &held);
    for (uint32_t i = 0; err == 0 && i < held.count; i++) {
        const struct version_entry *entry = &held.entries[i];
        uint64_t last = below + (entry->actor < before.actor);
        err = version_vector_set(&removing->removal.position.vector, entry->actor,
                                 entry->counter < last ? entry->counter : last);
    }
    version_vector_deinit(&held);
    err = err ? err : behind_seals_add(&removing->behind_seals, removing->retention, 0, 1, below);
    return err || !event_id_is_none(before)
               ? err
               : timers_removal_prepare(&removing->timers, removing->retention, &removing->removal,
                                        &removing->behind_seals,
                                        removing->call->request.remove.is_tree);
}

static void look_up(struct removing *removing, void (*done)(struct retention_read *read))
{
    struct retention *retention = removing->retention;
    removing->reading.done = done;
    if (version_vector_copy(&removing->reading.read.upper,
                            store_port_vector(retention->service->port))) {
        refuse_without_memory(removing);
    } else {
        retention_read_step(retention, &removing->reading);
    }
}

// Returns 0 if the time is not known yet. A node that doubts its own clock knows no better one.
static uint64_t members_time_ms(struct retention *retention)
{
    const struct service *service = retention->service;
    uint64_t now_ms = keeper_clock_now(retention);
    return retention->clock.trouble == CLOCK_JUMPED ? service->env.wall_ms(service->env.context)
                                                    : now_ms;
}

// A node that refuses chunks would wait in vain. It removes its own events, to free its disk.
static void find_time_when_caught_up(struct removing *removing)
{
    struct retention *retention = removing->retention;
    struct service *service = retention->service;
    const struct request_remove *request = &removing->call->request.remove;
    struct read *read = &removing->reading.read;
    uint64_t members_ms = members_time_ms(retention);
    bool lags = !version_vector_includes(store_port_vector(service->port), &removing->awaited);
    bool waits = (lags && store_refusal(service->node->store, NULL) == 0) ||
                 (request->clock_ms != 0 && members_ms == 0);
    if (waits && timer_is_set(&removing->timer) && !retention->is_over) {
        return;
    }
    timer_clear(&service->timers, &removing->timer);
    struct reason why_not;
    enum wire_error error = retention_check_clock(request->clock_ms, members_ms, &why_not);
    if (error) {
        refuse_request(removing, error, why_not.text);
        return;
    }
    removing->stage = REMOVE_IN_STORE;
    removing->role.is_partial = lags;
    removing->call->reply.removed.count.is_at_least = lags;
    read_init(read, READ_START);
    read->start = (struct read_start){.kind = START_TIME, .time_ms = request->before_time_ms};
    look_up(removing, time_found);
}

static void await_timestamps(struct removing *removing)
{
    struct service *service = removing->retention->service;
    if (retention_find_held(removing->retention, &removing->awaited) ||
        timer_set(&service->timers, &removing->timer,
                  service_timeout_at(service, TIME_CATCH_UP_MS))) {
        refuse_without_memory(removing);
        return;
    }
    removing->stage = REMOVE_AWAITING_TIMESTAMPS;
    find_time_when_caught_up(removing);
}

static void find_events(struct removing *removing)
{
    const struct request_remove *request = &removing->call->request.remove;
    struct read *read = &removing->reading.read;
    if (retention_is_behind_seal(removing->retention, request->event)) {
        refuse_request(
            removing, WIRE_INVALID_ARGUMENT,
            "nothing was removed: that id lies after the retirement of its actor, so the "
            "event may be stored again under a new id. Remove its namespace, or the copy "
            "that has the old id in its attribute \"was\"");
    } else if (!event_id_is_none(request->event)) {
        read_init(read, READ_EVENT);
        read->event.id = request->event;
        look_up(removing, event_found);
    } else if (set_name(removing, request->name) ||
               (request->before_time_ms == 0 && set_position(removing, request->before_id))) {
        refuse_without_memory(removing);
    } else if (request->before_time_ms != 0) {
        await_timestamps(removing);
    } else {
        count_when_caught_up(removing);
    }
}

// --- Requests ------------------------------------------------------------------------------------

void removes_turn(struct retention *retention)
{
    LIST_FOR_EACH(&retention->removes, link)
    {
        struct removing *removing = container_of(link, struct removing, link);
        if (removing->stage == REMOVE_IN_STORE) {
            continue;
        }
        if (removing->stage == REMOVE_CATCHING_UP) {
            count_when_caught_up(removing);
        } else if (removing->stage == REMOVE_AWAITING_TIMESTAMPS) {
            find_time_when_caught_up(removing);
        } else if (retention->is_over) {
            fail_late(removing, "this node is stopping", "it erases them after its next start");
        } else if (removing->stage == REMOVE_SPREADING) {
            check_spreading(removing);
        } else {
            check_erasure(removing);
        }
    }
}

void removes_begin(struct retention *retention, struct call *call, struct remove_role role)
{
    struct removing *removing = malloc(sizeof *removing);
    if (!removing) {
        call_set_error(call, WIRE_BUSY, TEXT_NO_MEMORY);
        give_back(retention, call, role);
        return;
    }
    *removing = (struct removing){
        .retention = retention,
        .call = call,
        .role = role,
        .writer.done = removal_written,
        .removal.is_erasure = true,
        .behind_seals = {.is_erasure = true, .is_behind_seals = true},
        .timer.expired = waited_enough,
    };
    list_init(&removing->link);
    list_append(&retention->removes, &removing->link);
    retention->removes_count++;
    find_events(removing);
}
