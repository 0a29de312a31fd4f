// PARKED: retries or discards the events that a subscription has parked. The request reads them in
// steps. Each step stores its retry copies, and after them the removal of their parked copies, in
// one append. So no member has the removal without the copies, wherever the request is interrupted.
// Requests about one subscription take turns, so that a repeated one finds the events gone.

#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/cluster/format.h"
#include "proto/model/events/slice.h"
#include "proto/model/subscriptions/job_reply.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/retention/retention_state.h"

enum { UNPARKS_MAX = 64, STEP_BYTES = 64 * KIB };

enum unpark_stage {
    UNPARK_WAITING, // for an earlier request about this subscription
    UNPARK_IN_STORE,
    UNPARK_SPREADING,
};

struct unparking {
    struct list_node link;
    struct retention *retention;
    struct call *call;
    enum unpark_stage stage;
    struct buffer ids;             // sorted, distinct keys; empty means all events
    bool is_found[PARKED_IDS_MAX]; // for each of `ids`
    size_t copies_found;           // those of `ids` that name a parked copy and not its original
    struct filter *wanted;         // the subscription's names and attributes; NULL for a discard
    struct position replayed;      // these events are only retried by id
    struct copies_namespace parked_room;
    struct removal removal; // of this step
    struct retention_read reading;
    struct bytes rest;  // the slices of this step that follow `slice`
    struct slice slice; // begins with the next event
    struct retention_read lookup;
    struct event_writer writer;
    struct event_id last_written;
    struct removal_count step;
    struct removal_count count;
    uint64_t replayed_count;
    uint64_t unwanted_count;
    struct timer timer; // is set while the answer waits for the members
};

static const struct request_parked *request_of(const struct unparking *unparking)
{
    return &unparking->call->request.parked;
}

static void unparking_free(struct unparking *unparking)
{
    list_remove(&unparking->link);
    unparking->retention->unparks_count--;
    timer_clear(&unparking->retention->service->timers, &unparking->timer);
    buffer_deinit(&unparking->ids);
    filter_unref(unparking->wanted);
    position_deinit(&unparking->replayed);
    removal_deinit(&unparking->removal);
    read_deinit(&unparking->reading.read);
    read_deinit(&unparking->lookup.read);
    event_writer_deinit(&unparking->writer);
    service_wake(unparking->retention->service); // another request may wait for this one
    free(unparking);
}

static void fail_request(struct unparking *unparking, enum wire_error error, const char *why)
{
    struct reason text;
    uint64_t count = unparking->count.events;
    if (count == 0) {
        reason_set(&text, 0, "%s", why);
    } else {
        reason_set(&text, 0, "%s %" PRIu64 " event%s, but %s",
                   unparking->wanted ? "retried" : "discarded", count, count == 1 ? "" : "s", why);
    }
    retention_refuse(unparking->retention, unparking->call, error, text.text);
    unparking_free(unparking);
}

// Leaves the remark empty if every id has named a parked event.
static void remark_on_ids(const struct unparking *unparking, struct reason *remark)
{
    char first[EVENT_ID_TEXT_LENGTH + 1];
    size_t missing = 0;
    for (size_t i = 0; i < unparking->ids.length / EVENT_ID_KEY_LENGTH; i++) {
        if (!unparking->is_found[i] && missing++ == 0) {
            event_id_format(event_id_decode_key(unparking->ids.data + i * EVENT_ID_KEY_LENGTH),
                            first);
        }
    }
    if (missing == 1) {
        reason_set(remark, 0, "%s is not parked; it may be retried or discarded already", first);
    } else if (missing > 1) {
        reason_set(remark, 0,
                   "%s and %zu more are not parked; they may be retried or discarded already",
                   first, missing - 1);
    }
}

static void answer_request(struct unparking *unparking)
{
    struct call *call = unparking->call;
    if (unparking->unwanted_count > 0) {
        struct reason why;
        reason_set(&why, 0,
                   "%" PRIu64 " cannot be retried: an earlier subscription of this name has parked "
                   "events that this one does not want, or they are near 64 MiB. They stay parked: "
                   "replay or discard them",
                   unparking->unwanted_count);
        fail_request(unparking, WIRE_REFUSED, why.text);
        return;
    }
    struct reason remark = {0};
    remark_on_ids(unparking, &remark);
    if (unparking->replayed_count > 0) {
        reason_set(&remark, 0,
                   "left out %" PRIu64 " that a replay has put back already; discard drops them",
                   unparking->replayed_count);
    }
    call->reply.removed.count = unparking->count;
    call->reply.removed.text = call_keep_text(call, remark.text);
    call_answer(unparking->retention->service->node, call);
    unparking_free(unparking);
}

// --- One event -----------------------------------------------------------------------------------

static int compare_keys(const void *a, const void *b)
{
    return memcmp(a, b, EVENT_ID_KEY_LENGTH);
}

static void sort_ids(struct buffer *ids)
{
    size_t kept = EVENT_ID_KEY_LENGTH;
    qsort(ids->data, ids->length / EVENT_ID_KEY_LENGTH, EVENT_ID_KEY_LENGTH, compare_keys);
    for (size_t at = kept; at < ids->length; at += EVENT_ID_KEY_LENGTH) {
        if (compare_keys(ids->data + at, ids->data + kept - EVENT_ID_KEY_LENGTH) != 0) {
            memmove(ids->data + kept, ids->data + at, EVENT_ID_KEY_LENGTH);
            kept += EVENT_ID_KEY_LENGTH;
        }
    }
    ids->length = kept;
}

// Returns whether the request names this id, and notes that it was found.
static bool find_id(struct unparking *unparking, struct event_id id)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(id, key);
    const uint8_t *found = bsearch(key, unparking->ids.data, unparking->ids.length / sizeof key,
                                   sizeof key, compare_keys);
    if (found) {
        unparking->is_found[(size_t)(found - unparking->ids.data) / sizeof key] = true;
    }
    return found != NULL;
}

// The job is delivered under the id of its copy, but its replies are to have the id that its
// producer got. For a job from a timer, that id is in its attributes already.
static void mark_retry(struct original_event *original, bool has_ttl,
                       char id[EVENT_ID_TEXT_LENGTH + 1])
{
    original_event_mark(original, RETRY_ATTRIBUTE, has_ttl, id);
    if (!job_reply_correlation(original->attributes, original->attributes_count)) {
        original_event_mark(original, JOB_REPLY_CORRELATION, has_ttl, id);
    }
}

// ERR_MEMORY, or ERR_LIMIT or ERR_DENIED if the event cannot be retried.
static int add_copy(struct unparking *unparking, struct original_event *original, uint64_t ttl_ms)
{
    struct buffer data = {0};
    struct buffer attributes = {0};
    struct copies_namespace room;
    char id[EVENT_ID_TEXT_LENGTH + 1];
    mark_retry(original, ttl_ms != 0, id);
    int err = retry_copy_encode(original, ttl_ms, &data, &attributes);
    if (err == 0 && (!filter_matches(unparking->wanted, original->name) ||
                     filter_narrow(unparking->wanted, buffer_bytes(&data), 1, 1) == 0)) {
        err = ERR_DENIED;
    }
    if (err == 0) {
        struct bytes name =
            copies_namespace(RETRY_NAMESPACE, request_of(unparking)->name, &room).text;
        err = event_writer_add_event(&unparking->writer, name, buffer_bytes(&data),
                                     buffer_bytes(&attributes));
    }
    buffer_deinit(&data);
    buffer_deinit(&attributes);
    return err;
}

// If the original is removed, the event goes with the attributes that its parked copy has.
static int take_found_attributes(const struct read *lookup, struct original_event *original)
{
    struct bytes rest = lookup->block ? block_bytes(lookup->block) : bytes_of(NULL, 0);
    struct slice slice;
    struct event event;
    if (rest.length == 0 || slice_next(&rest, &slice)) {
        return 0;
    }
    event_next_trusted(&slice.events, &event);
    bool is_same =
        bytes_equal(event.name, original->name) && bytes_equal(event.data, original->data);
    return is_same ? original_event_take_attributes(original, &event) : 0;
}

static int begin_lookup(struct unparking *unparking, struct event_id id)
{
    struct read *read = &unparking->lookup.read;
    assert(read->kind == READ_EVENT);
    read->event.id = id;
    if (version_vector_copy(&read->upper, store_port_served(unparking->retention->service->port))) {
        return ERR_MEMORY;
    }
    retention_read_step(unparking->retention, &unparking->lookup);
    return 0;
}

enum { LOOKS_UP = 1 };

// Returns 0, an error, or LOOKS_UP: the event is to be taken again when its original is read.
static int take_event(struct unparking *unparking, struct event_id id, const struct event *parked,
                      bool has_looked_up)
{
    const struct node_env *env = &unparking->retention->service->env;
    struct original_event original;
    bool is_copy = parked_event_decode(parked, &original) == 0;
    bool is_all = unparking->ids.length == 0;
    bool names_copy = !is_all && find_id(unparking, id);
    bool names_original = !is_all && is_copy && find_id(unparking, original.id);
    if (!is_all && !names_copy && !names_original) {
        return 0;
    }
    // A subscription that reads parked events may have parked this copy again.
    bool may_be_original = is_copy && namespace_is_parked(original.name);
    unparking->copies_found += names_copy && !may_be_original && !has_looked_up;
    if (unparking->wanted && is_all && position_is_done(&unparking->replayed, id)) {
        unparking->replayed_count++;
        return 0;
    }
    if (unparking->wanted && is_copy && original.may_lack_attributes && !has_looked_up) {
        return begin_lookup(unparking, original.id) ? ERR_MEMORY : LOOKS_UP;
    }
    if (unparking->wanted) {
        uint64_t stored_ms = misdatings_correct(retention_misdatings(unparking->retention), id,
                                                unparking->slice.timestamp_ms);
        uint64_t ttl_ms = ttl_left_ms(event_ttl_ms(parked), stored_ms, env->wall_ms(env->context));
        int err = !is_copy || take_found_attributes(&unparking->lookup.read, &original)
                      ? ERR_INVALID
                      : add_copy(unparking, &original, ttl_ms);
        if (err) {
            unparking->unwanted_count++;
            return err == ERR_MEMORY ? err : 0;
        }
    }
    unparking->step.events++;
    unparking->step.bytes += parked->encoded.length;
    // While no event is left out, each removal covers the earlier ones.
    bool takes_all = is_all && unparking->replayed_count + unparking->unwanted_count == 0;
    return position_add(&unparking->removal.position, id.actor, takes_all ? 1 : id.counter,
                        id.counter);
}

// --- Steps ---------------------------------------------------------------------------------------

// Returns false after it has answered the request.
static bool may_write(struct unparking *unparking)
{
    struct reason why_not;
    enum wire_error error = retention_check_removal(unparking->retention, &why_not);
    if (!error && unparking->wanted &&
        store_refusal(unparking->retention->service->node->store, &why_not)) {
        error = WIRE_DISK_FULL;
    }
    if (error) {
        fail_request(unparking, error, why_not.text);
    }
    return !error;
}

// An original may be parked more than once, so only the ids of copies can end the reading early.
static bool has_read_enough(const struct unparking *unparking)
{
    size_t count = unparking->ids.length / EVENT_ID_KEY_LENGTH;
    return unparking->reading.read.done || (count > 0 && unparking->copies_found == count);
}

static void end_step(struct unparking *unparking)
{
    struct retention *retention = unparking->retention;
    struct service *service = retention->service;
    if (!has_read_enough(unparking) && retention->is_over) {
        fail_request(unparking, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    if (!has_read_enough(unparking)) {
        retention_read_step(retention, &unparking->reading);
        return;
    }
    read_park(&unparking->reading.read);
    unparking->stage = UNPARK_SPREADING;
    if (unparking->count.events == 0 || retention->is_over ||
        timer_set(&service->timers, &unparking->timer,
                  service_timeout_at(service, SPREAD_WAIT_MS))) {
        answer_request(unparking);
    }
}

static void step_written(struct event_writer *writer, int err)
{
    struct unparking *unparking = container_of(writer, struct unparking, writer);
    if (err) {
        struct reason why;
        reason_set(&why, 0, "the node could not write (%s): run the command again", err_text(err));
        fail_request(unparking, WIRE_UNKNOWN_OUTCOME, why.text);
        return;
    }
    unparking->last_written = writer->last;
    unparking->count.events += unparking->step.events;
    unparking->count.bytes += unparking->step.bytes;
    unparking->step = (struct removal_count){0};
    position_clear(&unparking->removal.position);
    end_step(unparking);
}

static void write_step(struct unparking *unparking)
{
    if (!may_write(unparking)) {
        return;
    }
    event_writer_end_chunk(&unparking->writer); // the sweep can then drop whole chunks of copies
    if (event_writer_add_removal(&unparking->writer, &unparking->removal)) {
        fail_request(unparking, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        event_writer_submit(&unparking->writer, unparking->retention->service);
    }
}

static void take_events(struct unparking *unparking, bool has_looked_up)
{
    struct slice *slice = &unparking->slice;
    while (slice->events.length > 0 ||
           (unparking->rest.length > 0 && slice_next(&unparking->rest, slice) == 0)) {
        struct bytes rest = slice->events;
        struct event parked;
        event_next_trusted(&rest, &parked);
        const struct event_id id = {.counter = slice->first, .actor = slice->actor};
        int result = take_event(unparking, id, &parked, has_looked_up);
        if (result == LOOKS_UP) {
            return;
        }
        if (result != 0) {
            fail_request(unparking, WIRE_BUSY, TEXT_NO_MEMORY);
            return;
        }
        if (has_looked_up) {
            read_deinit(&unparking->lookup.read);
            read_init(&unparking->lookup.read, READ_EVENT);
            has_looked_up = false;
        }
        slice->events = rest;
        slice->first++;
    }
    if (unparking->step.events > 0) {
        write_step(unparking);
    } else {
        end_step(unparking);
    }
}

// Returns false after it has answered the request.
static bool is_read(struct unparking *unparking, const struct read *read)
{
    if (unparking->retention->is_over) {
        fail_request(unparking, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return false;
    }
    if (read->result < 0) {
        fail_request(unparking, read->result == ERR_CORRUPT ? WIRE_CORRUPT : WIRE_BUSY,
                     read->reason.text);
        return false;
    }
    return true;
}

static void original_read(struct retention_read *lookup)
{
    struct unparking *unparking = container_of(lookup, struct unparking, lookup);
    if (is_read(unparking, &lookup->read)) {
        take_events(unparking, true);
    }
}

static void step_read(struct retention_read *reading)
{
    struct unparking *unparking = container_of(reading, struct unparking, reading);
    struct read *read = &reading->read;
    if (is_read(unparking, read)) {
        unparking->rest = read->block ? block_bytes(read->block) : bytes_of(NULL, 0);
        take_events(unparking, false);
    }
}

// A copy has a higher counter than its original, so no event before the lowest id is wanted.
static int skip_to_ids(struct unparking *unparking)
{
    struct read *read = &unparking->reading.read;
    uint64_t lowest =
        unparking->ids.length > 0 ? event_id_decode_key(unparking->ids.data).counter : 0;
    return lowest > 0 ? version_vector_merge_up_to(&read->lower, &read->upper, lowest - 1) : 0;
}

// Events that are parked later, such as those that fail again, are left for the next request.
static void begin_reading(struct unparking *unparking)
{
    struct retention *retention = unparking->retention;
    struct read *read = &unparking->reading.read;
    assert(read->kind == READ_CANONICAL);
    read->canonical.slices_only = true;
    read->bytes_max = STEP_BYTES;
    if (filter_new(&unparking->removal.names, 1, &read->filter, &read->reason) ||
        version_vector_copy(&read->upper, store_port_served(retention->service->port)) ||
        skip_to_ids(unparking)) {
        fail_request(unparking, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    unparking->stage = UNPARK_IN_STORE;
    retention_read_step(retention, &unparking->reading);
}

// --- Requests ------------------------------------------------------------------------------------

static bool has_turn(const struct unparking *unparking)
{
    for (const struct list_node *link = unparking->retention->unparks.next;
         link != &unparking->link; link = link->next) {
        const struct unparking *earlier = container_of(link, struct unparking, link);
        if (bytes_equal(request_of(earlier)->name, request_of(unparking)->name)) {
            return false;
        }
    }
    return true;
}

void retention_turn_parked(struct retention *retention)
{
    LIST_FOR_EACH(&retention->unparks, link)
    {
        struct unparking *unparking = container_of(link, struct unparking, link);
        const struct spread written = {.id = unparking->last_written,
                                       .is_removal = true,
                                       .full_members = FULL_MEMBERS_AWAITED};
        if (unparking->stage == UNPARK_WAITING && retention->is_over) {
            fail_request(unparking, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        } else if (unparking->stage == UNPARK_WAITING && has_turn(unparking)) {
            begin_reading(unparking);
        } else if (unparking->stage == UNPARK_SPREADING &&
                   (retention->is_over || !timer_is_set(&unparking->timer) ||
                    spread_is_complete(&written, retention->replica))) {
            answer_request(unparking);
        }
    }
}

static void waited_enough(struct timer *timer)
{
    service_wake(container_of(timer, struct unparking, timer)->retention->service);
}

static enum wire_error check_request(const struct retention *retention,
                                     const struct request_parked *request, struct reason *why_not)
{
    if (!subscription_name_is_valid(request->name, why_not)) {
        return WIRE_INVALID_ARGUMENT;
    }
    if (request->ids.length % EVENT_ID_KEY_LENGTH != 0 ||
        request->ids.length / EVENT_ID_KEY_LENGTH > PARKED_IDS_MAX) {
        reason_set(why_not, 0, "name at most %d ids in one request", PARKED_IDS_MAX);
        return WIRE_INVALID_ARGUMENT;
    }
    if (retention->unparks_count == UNPARKS_MAX) {
        reason_set(why_not, 0,
                   "too many retries and discards are under way at this node: try again");
        return WIRE_BUSY;
    }
    return retention_check_removal(retention, why_not);
}

// Returns false after it has answered the request.
static bool take_subscription(struct unparking *unparking,
                              const struct subscription_definition *definition,
                              const struct position *replayed)
{
    struct bytes name = request_of(unparking)->name;
    struct reason why;
    if (!definition) {
        enum { REPEATED_BYTES_MAX = 64 }; // a longer name would cut the command short
        struct bytes part = name.length <= REPEATED_BYTES_MAX ? name : bytes_of_text("NAME");
        reason_set(&why, 0,
                   "there is no subscription %.*s; if it was deleted, drop its parked events with "
                   "`weir rm --namespace '" PARKED_NAMESPACE "%.*s'`",
                   (int)name.length, (const char *)name.data, (int)part.length,
                   (const char *)part.data);
        fail_request(unparking, WIRE_NOT_FOUND, why.text);
        return false;
    }
    if (request_of(unparking)->which == PARKED_DISCARD) {
        return true;
    }
    const struct filter_conditions conditions = {.attributes = definition->attributes,
                                                 .attributes_count = definition->attributes_count};
    if (filter_new_with(definition->entries, definition->entries_count, &conditions,
                        &unparking->wanted, &why) ||
        position_merge(&unparking->replayed, replayed)) {
        fail_request(unparking, WIRE_BUSY, TEXT_NO_MEMORY);
        return false;
    }
    if (!subscription_takes_retries(name, definition, unparking->wanted)) {
        fail_request(unparking, WIRE_REFUSED,
                     "a Redis group, or a subscription that reads its own " RETRY_NAMESPACE
                     "NAME, cannot be given retries: replay or discard its parked events");
        return false;
    }
    return true;
}

void retention_take_parked(struct retention *retention, struct call *call,
                           const struct subscription_definition *definition,
                           const struct position *replayed)
{
    const struct request_parked *request = &call->request.parked;
    struct reason why_not;
    enum wire_error error = check_request(retention, request, &why_not);
    struct unparking *unparking = error ? NULL : calloc(1, sizeof *unparking);
    if (!unparking) {
        retention_refuse(retention, call, error ? error : WIRE_BUSY,
                         error ? why_not.text : TEXT_NO_MEMORY);
        return;
    }
    unparking->retention = retention;
    unparking->call = call;
    unparking->reading.done = step_read;
    unparking->lookup.done = original_read;
    unparking->writer.done = step_written;
    unparking->timer.expired = waited_enough;
    unparking->removal.names =
        copies_namespace(PARKED_NAMESPACE, request->name, &unparking->parked_room);
    read_init(&unparking->reading.read, READ_CANONICAL);
    read_init(&unparking->lookup.read, READ_EVENT);
    list_init(&unparking->link);
    list_append(&retention->unparks, &unparking->link);
    retention->unparks_count++;
    if (buffer_append(&unparking->ids, request->ids)) {
        fail_request(unparking, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    if (request->ids.length > 0) {
        sort_ids(&unparking->ids);
    }
    if (take_subscription(unparking, definition, replayed) && has_turn(unparking)) {
        begin_reading(unparking);
    }
}
