// Lists the MQTT sessions, or deletes one. Both requests walk the names of the records, among which
// those of one session are adjacent, and read the last record of each name. So a request holds one
// page of names, one page of rows and two records, however many sessions exist.
//
// A deletion is one more record, which begins a connection that has already ended. It outlives the
// other records, so none of them becomes the newest again.

#include <stdlib.h>

#include "proto/model/cluster/format.h"
#include "proto/model/events/slice.h"
#include "proto/model/mqtt/session_record.h"
#include "proto/model/mqtt/session_row.h"
#include "proto/model/reading/namespace_row.h"
#include "server/retention/retention_state.h"
#include "server/session/record_age.h"
#include "server/session/session.h"

enum { SESSION_WALKS_MAX = 64 };

// No node has this actor. In this node's own namespace, a record that the client's connection
// writes before it learns of the deletion would replace the deletion.
enum { DELETIONS_ACTOR = 0 };

// A member that is cut off may hold a record that this node lacks.
#define DELETION_KEEP_MS ((SESSION_EXPIRY_S_MAX + UINT64_C(2) * 24 * 3600) * 1000)

// The records of one session that have been read so far.
struct found_session {
    struct session_key key;
    struct block *block; // that `newest` points into; NULL: no record
    struct session_record newest;
    uint64_t keep_until_ms; // the highest of all records
};

struct session_walk {
    struct list_node link;
    struct retention *retention;
    struct call *call;
    struct retention_read names;
    struct bytes names_left; // rows of that read
    struct retention_read record;
    struct bytes name; // of the record that is being read
    bool has_session;
    struct found_session session;
    bool has_passed_session;
    struct session_key passed; // the last session whose records have all been read
    struct event_writer writer;
    bool is_spreading;  // the deletion is stored
    struct timer timer; // ends the wait for the members
};

static bool is_deletion(const struct call *call)
{
    return call->request.access.which == ACCESS_DELETE_SESSION;
}

static void walk_free(struct session_walk *walk)
{
    list_remove(&walk->link);
    walk->retention->session_walks_count--;
    timer_clear(&walk->retention->service->timers, &walk->timer);
    read_deinit(&walk->names.read);
    read_deinit(&walk->record.read);
    block_unref(walk->session.block);
    event_writer_deinit(&walk->writer);
    free(walk);
}

static void fail_walk(struct session_walk *walk, enum wire_error error, const char *why)
{
    retention_refuse(walk->retention, walk->call, error, why);
    walk_free(walk);
}

static void answer_walk(struct session_walk *walk, const char *text)
{
    struct call *call = walk->call;
    call->reply.access.text = call_keep_text(call, text);
    call->reply.access.is_on = !service_is_open(walk->retention->service);
    call->reply.access.rows = buffer_bytes(&call->rows);
    call_answer(walk->retention->service->node, call);
    walk_free(walk);
}

static bool session_exists(const struct session_walk *walk)
{
    return walk->session.block &&
           record_age_is_alive(walk->retention->service, &walk->session.newest);
}

// --- Deleting ------------------------------------------------------------------------------------

static void answer_deletion(struct session_walk *walk, const struct spread *spread)
{
    uint16_t actor;
    for (uint32_t next = 0; (actor = retention_next_unreached(walk->retention, spread, &next));) {
        uint8_t row[sizeof actor];
        store_be16(row, actor);
        if (buffer_append(&walk->call->rows, bytes_of(row, sizeof row))) {
            fail_walk(walk, WIRE_UNKNOWN_OUTCOME, "the session is deleted, perhaps only here");
            return;
        }
    }
    answer_walk(walk, "deleted the session");
}

void mqtt_sessions_turn(struct retention *retention)
{
    LIST_FOR_EACH(&retention->session_walks, link)
    {
        struct session_walk *walk = container_of(link, struct session_walk, link);
        const struct spread spread = {.id = walk->writer.last};
        if (walk->is_spreading && (retention->is_over || !timer_is_set(&walk->timer) ||
                                   spread_is_complete(&spread, retention->replica))) {
            answer_deletion(walk, &spread);
        }
    }
}

static void waited_enough(struct timer *timer)
{
    service_wake(container_of(timer, struct session_walk, timer)->retention->service);
}

static void deletion_written(struct event_writer *writer, int err)
{
    struct session_walk *walk = container_of(writer, struct session_walk, writer);
    struct service *service = walk->retention->service;
    if (err) {
        struct reason why;
        reason_set(&why, 0, "the deletion could not be stored: %s", err_text(err));
        fail_walk(walk, wire_error_of(err), why.text);
        return;
    }
    walk->is_spreading = true;
    if (walk->retention->is_over ||
        timer_set(&service->timers, &walk->timer, service_timeout_at(service, SPREAD_WAIT_MS))) {
        answer_deletion(walk, &(struct spread){.id = writer->last});
    }
}

static int add_deletion(struct session_walk *walk)
{
    const uint64_t now_ms = service_wall_ms(walk->retention->service);
    const uint64_t keep_until_ms = walk->session.keep_until_ms;
    const struct session_record deletion = {
        .client_id = walk->call->request.access.name,
        .state = RECORD_DELETED,
        .is_clean_start = true,
        .ended_ms = now_ms,
        .keep_until_ms =
            keep_until_ms > now_ms + DELETION_KEEP_MS ? keep_until_ms : now_ms + DELETION_KEEP_MS,
    };
    struct buffer *encoded = &walk->writer.data;
    int err =
        session_record_append(encoded, &deletion, &walk->session.key, DELETIONS_ACTOR, now_ms);
    if (err) {
        return err;
    }
    struct bytes rest = buffer_bytes(encoded);
    struct event event;
    event_next_trusted(&rest, &event);
    return event_writer_add_event(&walk->writer, event.name, event.data, event.attributes);
}

static void delete_session(struct session_walk *walk)
{
    struct reason why_not;
    enum wire_error error = retention_check_node(walk->retention, &why_not);
    if (error) {
        fail_walk(walk, error, why_not.text);
    } else if (!session_exists(walk)) {
        fail_walk(walk, WIRE_NOT_FOUND,
                  "there is no MQTT session with that client id: `weir mqtt sessions` lists them");
    } else if (add_deletion(walk)) {
        fail_walk(walk, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        event_writer_submit(&walk->writer, walk->retention->service);
    }
}

// --- Listing -------------------------------------------------------------------------------------

static int append_row(const struct session_record *record, struct buffer *rows)
{
    const bool is_connected = record->state == RECORD_CONNECTED;
    const struct session_row row = {
        .client_id = record->client_id,
        .token = record->login.name,
        .address = record->address,
        .is_connected = is_connected,
        .actor = record->connection.actor,
        .since_ms = is_connected ? record->connected_ms : record->ended_ms,
        .expires_ms = is_connected ? 0 : record->ended_ms + record->expiry_s * UINT64_C(1000),
        .filters_count = record->filters_count,
    };
    return session_row_append(rows, &row);
}

// All records of the session have been read. ERR_MEMORY.
static int pass_session(struct session_walk *walk)
{
    int err = session_exists(walk) ? append_row(&walk->session.newest, &walk->call->rows) : 0;
    walk->has_passed_session = walk->has_session;
    walk->passed = walk->session.key;
    block_unref(walk->session.block);
    walk->session = (struct found_session){0};
    return err;
}

// The last session of a page of names may have further names, so the next request begins with it.
static void end_names(struct session_walk *walk)
{
    char next[SESSION_KEY_LENGTH + 1] = "";
    if (!walk->names.read.done && !walk->has_passed_session) {
        retention_read_step(walk->retention, &walk->names);
    } else if (!walk->names.read.done) {
        memcpy(next, walk->passed.text, SESSION_KEY_LENGTH);
        answer_walk(walk, next);
    } else if (is_deletion(walk->call)) {
        delete_session(walk);
    } else if (pass_session(walk)) {
        fail_walk(walk, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        answer_walk(walk, next);
    }
}

// --- Reading -------------------------------------------------------------------------------------

// The read sees events that are held back too, because a removal may have taken their predecessors.
static int reset_record_read(struct session_walk *walk, enum read_kind kind)
{
    struct read *read = &walk->record.read;
    read_deinit(read);
    read_init(read, kind);
    return version_vector_copy(&read->upper, store_port_vector(walk->retention->service->port));
}

static void read_next_name(struct session_walk *walk)
{
    struct namespace_row row;
    struct session_key key;
    do {
        if (walk->names_left.length == 0) {
            end_names(walk);
            return;
        }
        int err = namespace_row_next(&walk->names_left, &row);
        assert(err == 0);
    } while (!session_key_of_name(row.name, &key));
    bool is_next = walk->has_session && memcmp(&key, &walk->session.key, sizeof key) != 0;
    if ((is_next && pass_session(walk)) || reset_record_read(walk, READ_EVENT)) {
        fail_walk(walk, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    walk->has_session = true;
    walk->session.key = key;
    walk->name = row.name;
    walk->record.read.event.id = row.last;
    retention_read_step(walk->retention, &walk->record);
}

// The record that the index has named is gone. A later one may have replaced it.
static void search_record(struct session_walk *walk)
{
    struct read *read = &walk->record.read;
    const struct filter_entry name = {.text = walk->name, .is_exact = true};
    if (reset_record_read(walk, READ_NEIGHBOR) ||
        filter_new(&name, 1, &read->filter, &read->reason)) {
        fail_walk(walk, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    read->neighbor.position = (struct event_id){COUNTER_MAX, UINT16_MAX};
    read->neighbor.direction = -1;
    gone_view_pin(&read->view, store_port_gone_serial(walk->retention->service->port));
    retention_read_step(walk->retention, &walk->record);
}

// Like the front end, it ignores a record that is not sound.
static void take_record(struct session_walk *walk, struct block *block)
{
    struct found_session *session = &walk->session;
    struct bytes rest = block_bytes(block);
    struct slice slice;
    struct event event;
    struct session_record record;
    if (slice_next(&rest, &slice) || event_next(&slice.events, &event) ||
        session_record_decode(&event, (struct event_id){slice.first, slice.actor},
                              slice.timestamp_ms, &record)) {
        return;
    }
    const uint64_t kept_until_ms = record_age_kept_until_ms(walk->retention->service, &record);
    if (kept_until_ms > session->keep_until_ms) {
        session->keep_until_ms = kept_until_ms;
    }
    if (!session->block || session_record_is_newer(&record, &session->newest)) {
        block_unref(session->block);
        session->block = block_ref(block);
        session->newest = record;
    }
}

// Returns false after it has answered the request.
static bool may_go_on(struct session_walk *walk, const struct read *read)
{
    if (walk->retention->is_over) {
        fail_walk(walk, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return false;
    }
    if (read->result < 0) {
        fail_walk(walk, wire_error_of(read->result), read->reason.text);
        return false;
    }
    return true;
}

static void record_read(struct retention_read *reading)
{
    struct session_walk *walk = container_of(reading, struct session_walk, record);
    const struct read *read = &reading->read;
    if (!may_go_on(walk, read)) {
        return;
    }
    if (read->result == STORE_NOT_FOUND && read->kind == READ_EVENT) {
        search_record(walk);
    } else if (read->result == STORE_NOT_FOUND) {
        read_next_name(walk);
    } else if (read->block) {
        take_record(walk, read->block);
        read_next_name(walk);
    } else {
        retention_read_step(walk->retention, reading);
    }
}

static void names_read(struct retention_read *reading)
{
    struct session_walk *walk = container_of(reading, struct session_walk, names);
    if (may_go_on(walk, &reading->read)) {
        walk->names_left = buffer_bytes(&reading->read.namespaces.rows);
        read_next_name(walk);
    }
}

// --- Requests ------------------------------------------------------------------------------------

// The index may lag behind a removal, so it also lists the names that seem empty. ERR_MEMORY.
static int prepare_names(struct read *read, const struct call *call)
{
    const struct bytes name = call->request.access.name;
    struct filter_entry pattern = {.text = bytes_of_text(SESSIONS_PREFIX "**")};
    char room[SESSION_NAME_BYTES_MAX];
    read->namespaces.page_max = NAMESPACES_PAGE_MAX;
    read->namespaces.lists_removed = true;
    if (is_deletion(call)) {
        struct session_key key;
        if (session_key_init(&key, name)) {
            return ERR_MEMORY;
        }
        pattern.text = session_key_pattern(&key, room);
    } else if (name.length > 0) { // '0' follows '/', and so all names of that session
        struct buffer *after = &read->namespaces.after_name;
        if (buffer_append(after, bytes_of_text(SESSIONS_PREFIX)) || buffer_append(after, name) ||
            buffer_append(after, bytes_of_text("0"))) {
            return ERR_MEMORY;
        }
    }
    return filter_new(&pattern, 1, &read->filter, &read->reason);
}

static enum wire_error check_request(const struct retention *retention, const struct call *call,
                                     struct reason *why_not)
{
    const size_t length = call->request.access.name.length;
    if (identity_format(node_identity(retention->service->node)) < FORMAT_MQTT) {
        reason_set(why_not, 0,
                   "MQTT needs format %d. Once all members run this version: weir cluster upgrade",
                   FORMAT_MQTT);
        return WIRE_NEEDS_UPGRADE;
    }
    if (is_deletion(call) && (length == 0 || length > CLIENT_ID_BYTES_MAX)) {
        reason_set(why_not, 0, "a client id has 1 to %d bytes", CLIENT_ID_BYTES_MAX);
        return WIRE_INVALID_ARGUMENT;
    }
    if (!is_deletion(call) && length != 0 && length != SESSION_KEY_LENGTH) {
        reason_set(why_not, 0, "a list of sessions can only continue with its last page's text");
        return WIRE_INVALID_ARGUMENT;
    }
    if (retention->session_walks_count == SESSION_WALKS_MAX) {
        reason_set(why_not, 0, "too many requests about MQTT sessions are under way: try again");
        return WIRE_BUSY;
    }
    return 0;
}

void mqtt_sessions_take_request(struct retention *retention, struct call *call)
{
    struct reason why_not;
    enum wire_error error = check_request(retention, call, &why_not);
    struct session_walk *walk = error ? NULL : calloc(1, sizeof *walk);
    if (!walk) {
        retention_refuse(retention, call, error ? error : WIRE_BUSY,
                         error ? why_not.text : TEXT_NO_MEMORY);
        return;
    }
    walk->retention = retention;
    walk->call = call;
    walk->names.done = names_read;
    walk->record.done = record_read;
    walk->writer.done = deletion_written;
    walk->timer.expired = waited_enough;
    list_init(&walk->link);
    list_append(&retention->session_walks, &walk->link);
    retention->session_walks_count++;
    read_init(&walk->names.read, READ_NAMESPACES);
    if (prepare_names(&walk->names.read, call)) {
        fail_walk(walk, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        retention_read_step(retention, &walk->names);
    }
}
