// EventflowDB's GET, GETALL, CHECKSUM and LISTSTREAMS. Each reads through a subscription that ends
// with the events that the node holds. All numbered events have one order, in which every node
// receives them, so a later page never has events that belong before an earlier one.

#include <assert.h>
#include <stdio.h>

#include "proto/base/hash.h"
#include "proto/text/calendar.h"
#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/eventflow_argument.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/stream_list.h"

enum {
    GETALL_LIMIT_DEFAULT = 100,
    LIST_LIMIT_DEFAULT = 25,
    LIST_LIMIT_MAX = 65536,
    SUBSCRIPTION_TAG = 1,
    READING_READY = STREAM_LIST_READY + 1,
};

struct eventflow_read {
    bool has_argument;
    struct eventflow_argument argument;
    bool is_subscribed;
    uint64_t count;     // of the answer's elements
    struct buffer json; // of the current event

    struct ulid last; // CHECKSUM
    uint64_t checksum;

    struct stream_list list; // LISTSTREAMS
    bool is_listed;
    struct buffer streams; // UUIDs, back to back
    size_t streams_read;
    size_t stream_offset;   // where the current stream begins in the reply
    uint64_t first_time_ms; // of that stream
};

// Returns 0 to go on, READING_READY to stop, or a negative error.
typedef int reading_visit(struct resp_call *call, const struct entry *entry);

// --- The subscription --------------------------------------------------------------------------

static int read_argument(struct resp_call *call, unsigned keys, struct reason *reason)
{
    struct eventflow_read *reading = call->state;
    if (reading->has_argument || call->args_count == 1) {
        return 0;
    }
    reading->has_argument = true;
    return eventflow_argument_read(&reading->argument, call->args[1], keys, reason);
}

static int submit_subscription(struct resp_call *call, struct request *request)
{
    struct eventflow_read *reading = call->state;
    request->kind = REQUEST_SUBSCRIBE;
    request->subscribe.entries_count = 1;
    request->subscribe.end = END_NOW;
    int result = resp_submit(call, SUBSCRIPTION_TAG, request);
    reading->is_subscribed = result == RESP_WAITING;
    return result;
}

static int subscribe_stream(struct resp_call *call, const struct uuid *stream, uint64_t version,
                            uint64_t limit)
{
    char name[EVENTFLOW_NAME_LENGTH + 1];
    struct request request = {
        .subscribe = {.entries = {{.text = eventflow_name(stream, name), .is_exact = true}},
                      .number_min = version + 1,
                      .limit = limit},
    };
    return submit_subscription(call, &request);
}

// A ULID that weir did not make stands for its time.
static int subscribe_all(struct resp_call *call, struct ulid offset, bool is_included)
{
    struct request request = {.subscribe.entries = {{.text = bytes_of_text(EVENTFLOW_PATTERN)}}};
    if (offset.id.actor >= SERIES_ACTOR_MIN && offset.id.counter > 0 &&
        offset.id.counter <= SEQUENCE_MAX) {
        request.subscribe.start = is_included ? START_AT_ID : START_AT_AFTER_ID;
        request.subscribe.start_id = offset.id;
    } else if (offset.time_ms > 0) {
        request.subscribe.start = START_AT_TIME;
        request.subscribe.start_time_ms = offset.time_ms;
    }
    return submit_subscription(call, &request);
}

static int visit_events(struct resp_call *call, const struct session_item *item,
                        reading_visit *visit)
{
    struct entry_walk walk = entry_walk_of(item);
    struct entry entry;
    while (entry_next(&walk, &entry)) {
        struct uuid stream;
        int result = eventflow_stream_of(entry.event.name, &stream) ? visit(call, &entry) : 0;
        if (call->reply.failure == ERR_LIMIT) {
            return resp_fail(call,
                             "ERR the answer would have more than %d MiB: ask for less with "
                             "\"limit\"",
                             RESP_REPLY_BYTES_MAX >> 20);
        }
        if (result != 0 || call->reply.failure != 0) {
            return result != 0 ? result : call->reply.failure;
        }
    }
    struct request credit = {.kind = REQUEST_CREDIT, .credit.bytes = item->length};
    return resp_submit(call, SUBSCRIPTION_TAG, &credit);
}

// Returns READING_READY after the last event. Any other result is the handler's.
static int take_events(struct resp_call *call, const struct session_item *item,
                       reading_visit *visit)
{
    struct eventflow_read *reading = call->state;
    const struct reply *head = &item->head;
    if (head->kind == DELIVERY_SLICES) {
        return visit_events(call, item, visit);
    }
    if (head->kind == REPLY_ERROR) {
        reading->is_subscribed = false;
        return resp_fail_with(call, head);
    }
    if (head->kind != DELIVERY_END) {
        return RESP_WAITING;
    }
    reading->is_subscribed = false;
    return head->end.reason == END_REACHED ? READING_READY
                                           : resp_fail(call, "TRYAGAIN " TEXT_NODE_STOPPING);
}

static void reading_end(struct resp_call *call)
{
    struct eventflow_read *reading = call->state;
    if (reading->is_subscribed) {
        struct request stop = {.kind = REQUEST_STOP};
        int result = resp_submit(call, SUBSCRIPTION_TAG, &stop);
        assert(result == RESP_WAITING);
    }
    eventflow_argument_deinit(&reading->argument);
    stream_list_deinit(&reading->list);
    buffer_deinit(&reading->json);
    buffer_deinit(&reading->streams);
}

// --- GET and GETALL ----------------------------------------------------------------------------

static int get_run(struct resp_call *call)
{
    const struct eventflow_argument *argument = &((struct eventflow_read *)call->state)->argument;
    struct reason reason;
    if (call->args[1].length == 0 || !memchr(call->args[1].data, '{', call->args[1].length)) {
        return resp_fail(call, "ERR weir stores only streams: read a key with XRANGE. GET takes "
                               "the JSON object of EventflowDB");
    }
    int err = read_argument(call, EVENTFLOW_STREAM | EVENTFLOW_LIMIT, &reason);
    if (err) {
        return err == ERR_INVALID ? resp_fail(call, "%s", reason.text) : err;
    }
    return subscribe_stream(call, &argument->stream, argument->version, argument->limit);
}

static int getall_run(struct resp_call *call)
{
    struct eventflow_argument *argument = &((struct eventflow_read *)call->state)->argument;
    struct reason reason;
    int err = read_argument(call, EVENTFLOW_OFFSET | EVENTFLOW_LIMIT, &reason);
    if (err) {
        return err == ERR_INVALID ? resp_fail(call, "%s", reason.text) : err;
    }
    if (argument->limit == 0) {
        argument->limit = GETALL_LIMIT_DEFAULT;
    }
    return subscribe_all(call, argument->offset, argument->is_offset_included);
}

static int write_event(struct resp_call *call, const struct entry *entry)
{
    struct eventflow_read *reading = call->state;
    int err = eventflow_event_format(&reading->json, &entry->event, entry->event_id, entry->id);
    if (err) {
        return err;
    }
    resp_write_bulk(&call->reply, buffer_bytes(&reading->json));
    buffer_clear(&reading->json);
    return ++reading->count == reading->argument.limit ? READING_READY : 0;
}

static int get_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    const struct eventflow_read *reading = call->state;
    int result = take_events(call, item, write_event);
    if (result != READING_READY) {
        return result;
    }
    resp_insert_array(&call->reply, 0, reading->count);
    return RESP_DONE;
}

// --- CHECKSUM ----------------------------------------------------------------------------------

static int checksum_run(struct resp_call *call)
{
    return subscribe_all(call, (struct ulid){0}, false);
}

// The encoded event has its number and its time.
static int hash_event(struct resp_call *call, const struct entry *entry)
{
    struct eventflow_read *reading = call->state;
    reading->checksum = hash64_keyed(entry->event.encoded, reading->checksum);
    reading->last = (struct ulid){.time_ms = entry->id.time_ms, .id = entry->event_id};
    return 0;
}

// Clients expect the base 32 of RFC 4648. Five bytes need no padding.
static int checksum_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    const struct eventflow_read *reading = call->state;
    int result = take_events(call, item, hash_event);
    if (result != READING_READY) {
        return result;
    }
    char last[ULID_TEXT_LENGTH + 1];
    ulid_format(reading->last, last);
    char digits[8];
    for (size_t i = 0; i < sizeof digits; i++) {
        digits[i] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[reading->checksum >> 5 * i & 31];
    }
    resp_write_array(&call->reply, 2);
    resp_write_text(&call->reply, last);
    resp_write_bulk(&call->reply, bytes_of(digits, sizeof digits));
    return RESP_DONE;
}

// --- LISTSTREAMS -------------------------------------------------------------------------------

static size_t streams_count(const struct eventflow_read *reading)
{
    return reading->streams.length / sizeof(struct uuid);
}

static uint64_t streams_wanted(const struct eventflow_read *reading)
{
    return reading->argument.limit > 0 ? reading->argument.limit : LIST_LIMIT_DEFAULT;
}

// First lists the streams of the page, and then reads them one after the other.
static int list_run(struct resp_call *call)
{
    struct eventflow_read *reading = call->state;
    struct reason reason;
    if (call->args_count > 2) {
        return resp_fail_arity(call, call->command->name);
    }
    int err = read_argument(call, EVENTFLOW_LIMIT, &reason);
    if (err) {
        return err == ERR_INVALID ? resp_fail(call, "%s", reason.text) : err;
    }
    if (reading->argument.limit > LIST_LIMIT_MAX) {
        return resp_fail(call, "ERR \"limit\" must be at most %d: page with \"skip\"",
                         LIST_LIMIT_MAX);
    }
    if (!reading->is_listed) {
        uint64_t wanted = streams_wanted(reading);
        uint64_t skip = reading->argument.skip;
        bool is_short = skip < NAMESPACES_PAGE_MAX && skip + wanted < NAMESPACES_PAGE_MAX;
        // A further page is a full one, because the names may be of plain events.
        bool is_first = reading->list.after_name.length == 0;
        reading->list.page_max = is_first && is_short ? (uint32_t)(skip + wanted) : 0;
        return stream_list_submit(&reading->list, call, EVENTFLOW_PATTERN);
    }
    if (reading->streams_read == streams_count(reading)) {
        resp_insert_array(&call->reply, 0, reading->count);
        return RESP_DONE;
    }
    struct uuid *stream = &reading->argument.stream;
    memcpy(stream, reading->streams.data + reading->streams_read * sizeof *stream, sizeof *stream);
    return subscribe_stream(call, stream, 0, 0);
}

static int collect_stream(struct resp_call *call, const struct namespace_row *row, uint64_t version)
{
    (void)version;
    struct eventflow_read *reading = call->state;
    struct eventflow_argument *argument = &reading->argument;
    struct uuid stream;
    if (!eventflow_stream_of(row->name, &stream)) {
        return 0;
    }
    if (argument->skip > 0) {
        argument->skip--;
        return 0;
    }
    if (buffer_append(&reading->streams, bytes_of(&stream, sizeof stream))) {
        return ERR_MEMORY;
    }
    return streams_count(reading) == streams_wanted(reading) ? STREAM_LIST_READY : 0;
}

// A stream may have very many ids, so they go straight into the reply, whose memory is bounded.
static int write_id(struct resp_call *call, const struct entry *entry)
{
    struct eventflow_read *reading = call->state;
    char id[ULID_TEXT_LENGTH + 1];
    ulid_format((struct ulid){.time_ms = entry->id.time_ms, .id = entry->event_id}, id);
    char text[128];
    if (call->reply.buffer.length == reading->stream_offset) {
        char stream[UUID_TEXT_LENGTH + 1];
        uuid_format(&reading->argument.stream, stream);
        (void)snprintf(text, sizeof text, "{\"id\":\"%s\",\"events\":[\"%s\"", stream, id);
        reading->first_time_ms = entry->id.time_ms;
    } else {
        (void)snprintf(text, sizeof text, ",\"%s\"", id);
    }
    resp_write_raw(&call->reply, bytes_of_text(text));
    return 0;
}

// Leaves out a stream whose events were all removed.
static void finish_stream(struct resp_call *call)
{
    struct eventflow_read *reading = call->state;
    reading->streams_read++;
    if (call->reply.buffer.length == reading->stream_offset) {
        return;
    }
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(reading->first_time_ms, time);
    char text[64];
    (void)snprintf(text, sizeof text, "],\"added_at\":\"%s\"}", time);
    resp_write_raw(&call->reply, bytes_of_text(text));
    resp_enclose_bulk(&call->reply, reading->stream_offset);
    reading->stream_offset = call->reply.buffer.length;
    reading->count++;
}

static int list_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct eventflow_read *reading = call->state;
    int result = tag == SUBSCRIPTION_TAG
                     ? take_events(call, item, write_id)
                     : stream_list_take(&reading->list, call, item, collect_stream);
    if (result == STREAM_LIST_READY) {
        reading->is_listed = true;
        return list_run(call);
    }
    if (result != READING_READY) {
        return result;
    }
    finish_stream(call);
    return list_run(call);
}

#define READING_HANDLER(run_function, take_function)                                               \
    {                                                                                              \
        .run = (run_function), .take = (take_function), .end = reading_end,                        \
        .state_size = sizeof(struct eventflow_read)                                                \
    }

const struct resp_handler RESP_EVENTFLOW_GET = READING_HANDLER(get_run, get_take);
const struct resp_handler RESP_EVENTFLOW_GETALL = READING_HANDLER(getall_run, get_take);
const struct resp_handler RESP_EVENTFLOW_CHECKSUM = READING_HANDLER(checksum_run, checksum_take);
const struct resp_handler RESP_EVENTFLOW_LISTSTREAMS = READING_HANDLER(list_run, list_take);
