// Connections are ordered by the ids of their first records. A device cannot judge the records of
// others before it knows its own id, so it holds the newest of each node until then.

#include "server/frontend/mqtt/records.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/cluster/tick.h"
#include "server/frontend/mqtt/budget.h"
#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/login.h"
#include "server/frontend/mqtt/record_writing.h"
#include "server/frontend/mqtt/subscribing.h"
#include "server/frontend/mqtt/witnesses.h"
#include "server/session/node_facts.h"
#include "server/session/record_age.h"

enum { READS_MAX = 4 };

static struct held_record *held_of(struct list_node *link)
{
    return container_of(link, struct held_record, link);
}

struct held_record *held_record_new(const struct mqtt_event *read)
{
    struct bytes encoded = read->event.encoded;
    struct held_record *held = malloc(sizeof *held + encoded.length);
    if (!held) {
        return NULL;
    }
    held->length = encoded.length;
    memcpy(held->event, encoded.data, encoded.length);
    encoded.data = held->event;
    struct event copy;
    event_next_trusted(&encoded, &copy);
    int err = session_record_decode(&copy, read->id, read->timestamp_ms, &held->record);
    assert(err == 0);
    list_init(&held->link);
    return held;
}

static void drop_held(struct records *records)
{
    LIST_FOR_EACH(&records->held, link)
    {
        free(held_of(link));
    }
    list_init(&records->held);
}

void records_deinit(struct device *device)
{
    mqtt_reader_close(&device->records.reader, device->session);
    version_vector_deinit(&device->records.loaded);
    version_vector_deinit(&device->records.discarded);
    buffer_deinit(&device->records.witnesses);
    free(device->records.repeat);
    drop_held(&device->records);
}

const struct session_record *records_next_held(const struct device *device,
                                               const struct session_record *record)
{
    const struct list_node *head = &device->records.held;
    struct list_node *link =
        record ? ((const struct held_record *)(const void *)((const char *)record -
                                                             offsetof(struct held_record, record)))
                     ->link.next
               : head->next;
    return link == head ? NULL : &held_of(link)->record;
}

static bool precedes_clean_start(const struct session_record *record,
                                 const struct session_record *other)
{
    return event_id_compare(other->clean_start, other->connection) == 0 &&
           event_id_compare(record->connection, other->connection) < 0;
}

// A deletion also ends the records of other nodes, so only another deletion replaces it. A late
// record of the connection before a clean start does not replace the record of that start.
static bool replaces_held(const struct session_record *record, const struct session_record *other)
{
    return record->id.actor == other->id.actor && record->id.counter >= other->id.counter &&
           (record->state == RECORD_DELETED ||
            (other->state != RECORD_DELETED && !precedes_clean_start(record, other)));
}

// Takes the record, which replaces an earlier one of its node. The list has the newest first.
static void hold_record(struct records *records, struct held_record *held)
{
    LIST_FOR_EACH(&records->held, link)
    {
        if (replaces_held(&held_of(link)->record, &held->record)) {
            free(held);
            return;
        }
        if (replaces_held(&held->record, &held_of(link)->record)) {
            list_remove(link);
            free(held_of(link));
        }
    }
    struct list_node *position = records->held.next;
    while (position != &records->held &&
           session_record_is_newer(&held_of(position)->record, &held->record)) {
        position = position->next;
    }
    list_insert_before(position, &held->link);
}

void records_take(struct device *device, const struct mqtt_event *read)
{
    struct records *records = &device->records;
    struct session_record record;
    if (version_vector_covers(&records->loaded, read->id) ||
        session_record_decode(&read->event, read->id, read->timestamp_ms, &record) ||
        record.nonce == records->nonce) {
        return;
    }
    bool is_allowed = budget_allows(device, BUDGET_RECORDS, read->event.encoded.length);
    struct held_record *held = is_allowed ? held_record_new(read) : NULL;
    if (!held) {
        device_close_for_memory(device);
        return;
    }
    hold_record(records, held);
    budget_count(device);
}

// --- Loading -----------------------------------------------------------------------------------

bool records_load(struct device *device)
{
    struct records *records = &device->records;
    if (mqtt_reader_is_done(&records->reader)) {
        mqtt_reader_close(&records->reader, device->session);
        if (!records->is_read_outdated || records->reads_count >= READS_MAX) {
            records->reads_count = 0;
            return true;
        }
    }
    if (mqtt_reader_is_open(&records->reader)) {
        return false;
    }
    char room[SESSION_NAME_BYTES_MAX];
    struct request request = {
        .kind = REQUEST_SUBSCRIBE,
        .id = ++device->last_request,
        .subscribe = {.entries = {{session_key_pattern(&records->key, room), .dots = DOTS_MATCHED}},
                      .entries_count = 1,
                      .end = END_NOW,
                      .is_latest = true},
    };
    records->reads_count++;
    records->is_read_outdated = false;
    if (mqtt_reader_open(&records->reader, device->session, &request) != 0) {
        device_close_for_memory(device); // a session without other requests is not saturated
    }
    return false;
}

bool records_take_item(struct device *device, struct session_item *item)
{
    struct records *records = &device->records;
    const struct reply *head = &item->head;
    if (head->id != records->reader.id) {
        return false;
    }
    if (head->kind == REPLY_ERROR) {
        device_close_for_error(device, head);
        return true;
    }
    mqtt_reader_take(&records->reader, item);
    records->is_read_outdated |= head->kind == DELIVERY_MARK && head->mark.kind == MARK_GONE;
    struct mqtt_event read;
    while (mqtt_reader_peek(&records->reader, &read)) {
        records_take(device, &read);
        mqtt_reader_pass(&records->reader, device->session, &read);
    }
    struct bytes cursor = head->cursor;
    if (head->kind == DELIVERY_END && head->end.reason != END_REACHED) {
        device_close(device, CODE_UNAVAILABLE, TEXT_NODE_STOPPING);
    } else if (head->kind == DELIVERY_END && version_vector_decode(&cursor, &records->loaded)) {
        device_close_for_memory(device);
    }
    return true;
}

// --- Merging -----------------------------------------------------------------------------------

// Takes an encoded vector of dots. ERR_MEMORY.
static int note_discarded(struct records *records, struct bytes dots)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector decoded = {0};
    int err = version_vector_decode(&dots, &decoded);
    return err ? err : version_vector_merge(&records->discarded, &decoded);
}

// ERR_MEMORY.
static int note_lineage(struct device *device, const struct session_record *record)
{
    struct records *records = &device->records;
    const uint64_t kept_until_ms = record_age_kept_until_ms(device_service(device), record);
    records->keep_until_ms = MAX(records->keep_until_ms, kept_until_ms);
    if (!login_may_take_over(&device->login, &record->login)) {
        return 0;
    }
    if (event_id_compare(record->clean_start, records->clean_start) > 0) {
        records->clean_start = record->clean_start;
    }
    return note_discarded(records, record->discarded);
}

// Beyond a cut, a SUBSCRIBE can follow a clean start although its connection has a lower id. So a
// filter stays unless the clean start has known it, or is clearly later. ERR_MEMORY.
static int keep_undiscarded(const struct records *records, struct session_record *record,
                            struct buffer *room)
{
    struct bytes rest = record->filters;
    record->filters_count = 0;
    while (rest.length > 0) {
        const struct record_filter filter = record_filter_next(&rest);
        if (version_vector_covers(&records->discarded, filter.dot) ||
            tick_of(filter.dot.counter) + RECENT_TICKS < tick_of(records->clean_start.counter)) {
            continue;
        }
        if (record_filter_append(room, &filter)) {
            return ERR_MEMORY;
        }
        record->filters_count++;
    }
    record->filters = buffer_bytes(room);
    return 0;
}

// Outcomes as filter_set_merge.
static int merge_record(struct device *device, const struct session_record *record)
{
    const struct service *service = device_service(device);
    if (record->expiry_s == 0 || !login_may_take_over(&device->login, &record->login)) {
        return 0;
    }
    __attribute__((cleanup(buffer_deinit))) struct buffer room = {0};
    struct session_record kept = *record;
    if (event_id_compare(record->connection, device->records.clean_start) < 0) {
        if (keep_undiscarded(&device->records, &kept, &room)) {
            return ERR_MEMORY;
        }
        if (kept.filters_count == 0 || !device_is_persistent(device) ||
            !record_age_allows_resuming(service, record)) {
            return 0;
        }
    }
    return filter_set_merge(&device->filters, &kept, service_actor(service),
                            service_clock(service));
}

// Merges this node's record, or those of the others. ERR_MEMORY.
static int merge_held(struct device *device, bool is_own)
{
    const uint16_t actor = service_actor(device_service(device));
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        if ((record->id.actor == actor) == is_own && merge_record(device, record) < 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// A session that has ended here may have gone on beyond a cut, so only its known connections count
// as over. Those before its own clean start may still have filters that stay. ERR_MEMORY.
static int pass_over_held(struct device *device)
{
    struct records *records = &device->records;
    const struct event_id clean_start = records->clean_start;
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        if (!login_may_take_over(&device->login, &record->login) ||
            (!device->is_clean && event_id_compare(record->connection, clean_start) < 0)) {
            continue;
        }
        if (event_id_compare(record->connection, records->clean_start) >= 0) {
            records->clean_start = event_id_successor(record->connection);
        }
        if (note_discarded(records, record->seen) ||
            (device->is_clean && filter_set_discard(&device->filters, record))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// A deletion does not name the dots that it ends, so they are taken from the older records.
// ERR_MEMORY.
static int note_held(struct device *device)
{
    const uint16_t actor = service_actor(device_service(device));
    const struct session_record *own = NULL; // this node may also have stored a deletion before it
    bool is_deleted = false;
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        is_deleted |= record->state == RECORD_DELETED;
        if (note_lineage(device, record) ||
            (is_deleted && note_discarded(&device->records, record->seen))) {
            return ERR_MEMORY;
        }
        if (record->id.actor == actor && (!own || record->id.counter > own->id.counter)) {
            own = record;
        }
    }
    return own ? witnesses_take_over(&device->records, own) : 0;
}

int records_absorb(struct device *device, bool resumes)
{
    // A client that gets no session forgets its open exchanges.
    device->publishing.receipts.has_ended_earlier |= !resumes && device_is_persistent(device);
    bool has_failed = note_held(device) || (!resumes && pass_over_held(device)) ||
                      merge_held(device, true) || merge_held(device, false) ||
                      filter_set_catch_up(&device->filters);
    drop_held(&device->records);
    return has_failed ? ERR_MEMORY : 0;
}

// The record of an open connection does not know all packet ids in use. A late PUBACK could then
// fit another message, so the new ids begin far away.
int records_inherit_window(struct device *device, const struct session_record *record)
{
    struct mqtt_window *window = &device->filters.window;
    if (record->state != RECORD_CONNECTED) {
        return window_inherit(window, record);
    }
    window->first_packet_id = (uint16_t)(record->first_packet_id + UINT16_MAX / 3);
    return 0;
}

// The session has changed at a node from which this one had not heard when the client connected.
static void merge_late(struct device *device, const struct session_record *record)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector before = {0};
    int outcome = version_vector_copy(&before, &device->filters.cursor);
    outcome = outcome ? outcome : merge_record(device, record);
    device->delivery.has_late_starts = true;
    if (outcome < 0 || (outcome == FILTER_SET_MERGED && subscribing_check_rights(device))) {
        device->has_broken_filters = true;
        device_close_for_memory(device);
    } else if (outcome == FILTER_SET_MERGED) {
        delivery_rewind(device, &before);
        record_note_progress(device);
    }
}

// --- Other connections -------------------------------------------------------------------------

// A deletion has no successor that would publish the will, so the device does that itself.
static void yield_to(struct device *device, const struct session_record *record)
{
    if (record->state == RECORD_DELETED) {
        device->expiry_s = 0;
        device_close(device, CODE_ADMINISTRATIVE_ACTION, "an operator has deleted this session");
        return;
    }
    device->is_superseded = true;
    device_close_for_takeover(device);
}

// Subscribers may get that will after the messages of this connection.
static bool has_late_will(const struct device *device, const struct session_record *record)
{
    return record->state == RECORD_WILL_SENT &&
           (event_id_compare(record->id, device->records.connection) > 0 ||
            !version_vector_covers(&device->delivery.offline, record->id));
}

static void follow_earlier(struct device *device, const struct session_record *record)
{
    struct records *records = &device->records;
    bool is_own_node = record->id.actor == records->connection.actor;
    if (is_own_node && event_id_compare(record->id, records->connection) > 0) {
        records->need = RECORD_NEEDED; // it has replaced the device's own record
    }
    if (!login_may_take_over(&device->login, &record->login)) {
        return;
    }
    if (note_lineage(device, record)) {
        device_close_for_memory(device);
        return;
    }
    if (!is_own_node || !device->has_subscribed) { // two connections of a node would mix their dots
        merge_late(device, record);
    }
    if (has_late_will(device, record)) {
        device_close(device, CODE_UNSPECIFIED,
                     "the will of this client's previous connection was published late: connect "
                     "again");
    }
}

// A device that could not store its first record is later than the connections that it has loaded.
static bool is_earlier(const struct device *device, const struct session_record *record)
{
    const struct records *records = &device->records;
    return event_id_is_none(records->connection)
               ? version_vector_covers(&records->loaded, record->connection)
               : event_id_compare(record->connection, records->connection) < 0;
}

// The loaded record of that connection is outdated. ERR_MEMORY.
static int take_last_receipts(struct device *device, const struct session_record *record)
{
    struct receipts *receipts = &device->publishing.receipts;
    receipts_deinit(receipts);
    buffer_clear(&device->records.witnesses);
    device->records.need = RECORD_NEEDED;
    return witnesses_take_over(&device->records, record)
               ? ERR_MEMORY
               : receipts_inherit(receipts, record->receipts);
}

bool records_catch_up(struct device *device)
{
    const struct records *records = &device->records;
    if (event_id_is_none(records->connection) ||
        (records->follows_open &&
         !version_vector_covers(&device->broker->watched, records->connection))) {
        return false;
    }
    for (const struct session_record *record = records_next_held(device, NULL);
         record && records->follows_open; record = records_next_held(device, record)) {
        if (record->id.actor == records->connection.actor && is_earlier(device, record) &&
            login_may_take_over(&device->login, &record->login) &&
            take_last_receipts(device, record)) {
            device_close_for_memory(device);
            return false;
        }
    }
    return true;
}

bool records_can_judge(const struct device *device)
{
    return !list_is_empty(&device->records.held) && device->state != DEVICE_REGISTERING &&
           (!event_id_is_none(device->records.connection) ||
            (device->state == DEVICE_CONNECTED && device->records.need != RECORD_NEEDED &&
             device->publishing.open_count == 0));
}

void records_judge(struct device *device)
{
    if (!records_can_judge(device)) {
        return;
    }
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        bool is_before = is_earlier(device, record);
        if (is_before && device->state == DEVICE_CONNECTED) {
            follow_earlier(device, record);
        } else if (!is_before && login_may_take_over(&record->login, &device->login)) {
            yield_to(device, record);
        }
    }
    drop_held(&device->records);
}
