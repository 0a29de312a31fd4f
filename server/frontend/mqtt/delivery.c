// The tail's entries may be wider than the filters, so each event is matched again here. A
// subscription cannot change, so a change of the filters replaces the tail at its cursor.

#include "server/frontend/mqtt/delivery.h"

#include <stdlib.h>

#include "proto/model/cluster/tick.h"
#include "server/frontend/mqtt/record_writing.h"
#include "server/frontend/mqtt/retained.h"
#include "server/frontend/mqtt/topic_filter.h"
#include "server/session/access/access.h"
#include "server/session/guarded_clock.h"
#include "server/session/member_clocks.h"
#include "server/session/node_facts.h"

enum {
    STALE_MS = 30000,
    OUTPUT_BYTES = 64 * 1024, // no further event is added then
    EVENT_WORK = 8,           // each filter with a wildcard adds 1
};

static void forget_tail(struct device *device)
{
    struct delivery *delivery = &device->delivery;
    mqtt_reader_close(&delivery->tail, device->session);
    version_vector_deinit(&delivery->mark);
    version_vector_deinit(&delivery->limit);
    delivery->is_stopping = false;
    delivery->has_caught_up = false;
    delivery->needs_tail = true;
}

static void find_wanted_values(struct device *device)
{
    for (const struct mqtt_filter *filter = filter_set_next(&device->filters, NULL); filter;
         filter = filter_set_next(&device->filters, filter)) {
        device->delivery.wants_retained |= (filter->options & FILTER_WANTS_RETAINED) != 0;
    }
}

// These events may hold newer values than the messages that the tail still brings.
static void note_delivered(struct device *device, const struct version_vector *events)
{
    uint64_t highest = version_vector_highest(events);
    if (highest > device->delivery.newest_counter) {
        device->delivery.newest_counter = highest;
    }
}

int delivery_begin(struct device *device)
{
    find_wanted_values(device);
    device->delivery.needs_tail = true;
    return broker_copy_end(device->broker, &device->delivery.offline);
}

void delivery_end(struct device *device)
{
    forget_tail(device);
    retained_deinit(device);
    version_vector_deinit(&device->delivery.offline);
}

// The END of an idle tail has a newer cursor than its last mark, which saves the next tail a read.
void delivery_change_filters(struct device *device, const struct version_vector *end)
{
    struct delivery *delivery = &device->delivery;
    if (delivery->is_stopping) {
        return;
    }
    if (!mqtt_reader_is_open(&delivery->tail) || delivery->tail.block ||
        version_vector_copy(&delivery->limit, end)) {
        forget_tail(device);
        return;
    }
    delivery->is_stopping = true;
    mqtt_reader_stop(&delivery->tail, device->session);
}

void delivery_rewind(struct device *device, const struct version_vector *before)
{
    forget_tail(device);
    find_wanted_values(device);
    note_delivered(device, before);
    if (version_vector_merge(&device->delivery.offline, before)) {
        device_close_for_memory(device);
    }
}

// Outcomes as session_submit. The reader stays closed if there is nothing to read.
static int open_tail(struct device *device)
{
    const struct filter_set *set = &device->filters;
    struct bytes *texts = calloc(set->table.count + 1, sizeof *texts);
    if (!texts) {
        return ERR_MEMORY;
    }
    size_t count = 0;
    note_delivered(device, &set->cursor);
    for (const struct mqtt_filter *filter = filter_set_next(set, NULL); filter;
         filter = filter_set_next(set, filter)) {
        texts[count++] = mqtt_filter_text(filter);
        note_delivered(device, &filter->start);
    }
    __attribute__((cleanup(topic_entries_deinit))) struct topic_entries entries = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer cursor = {0};
    int err =
        topic_entries_init(&entries, texts, count, session_rights(device->session), TOPICS_ALL);
    free(texts);
    if (err || entries.count == 0) {
        return err;
    }
    if (version_vector_encode(&set->cursor, &cursor)) {
        return ERR_MEMORY;
    }
    struct request request = {
        .kind = REQUEST_SUBSCRIBE,
        .id = ++device->last_request,
        .subscribe = {.entries_count = entries.count,
                      .start = START_AT_CURSOR,
                      .start_cursor = buffer_bytes(&cursor)},
    };
    memcpy(request.subscribe.entries, entries.entries, entries.count * sizeof *entries.entries);
    return mqtt_reader_open(&device->delivery.tail, device->session, &request);
}

// --- Items -------------------------------------------------------------------------------------

static void pass_mark(struct device *device)
{
    struct delivery *delivery = &device->delivery;
    if (delivery->tail.block || delivery->mark.count == 0) {
        return;
    }
    if (delivery->has_caught_up) {
        window_drop_inherited(&device->filters.window);
    }
    if (delivery->is_stopping) {
        version_vector_cut(&delivery->mark, &delivery->limit);
    }
    if (version_vector_merge(&device->filters.cursor, &delivery->mark)) {
        device_close_for_memory(device);
    }
    version_vector_clear(&delivery->mark);
}

static void take_tail_item(struct device *device, struct session_item *item)
{
    struct delivery *delivery = &device->delivery;
    const struct reply *head = &item->head;
    if (delivery->is_stopping && item->block) {
        forget_tail(device); // it was read for the earlier filters
        return;
    }
    mqtt_reader_take(&delivery->tail, item);
    if (head->kind == DELIVERY_MARK && head->mark.kind == MARK_GONE) {
        counter_add(&service_metrics(device_service(device))->mqtt_missed, 1);
    }
    delivery->has_caught_up |= head->kind == DELIVERY_MARK && head->mark.kind == MARK_CAUGHT_UP;
    struct bytes cursor = head->cursor;
    if ((head->kind == DELIVERY_MARK || head->kind == DELIVERY_END) && cursor.length > 0 &&
        version_vector_decode(&cursor, &delivery->mark)) {
        version_vector_clear(&delivery->mark);
    }
    pass_mark(device);
    if (head->kind == DELIVERY_END && delivery->is_stopping) {
        forget_tail(device);
    }
}

bool delivery_take_item(struct device *device, struct session_item *item)
{
    struct delivery *delivery = &device->delivery;
    const struct reply *head = &item->head;
    if (head->id != delivery->tail.id && head->id != delivery->retained.id) {
        return false;
    }
    if (head->kind == REPLY_ERROR) {
        device_close_for_error(device, head);
    } else if (head->id == delivery->tail.id) {
        take_tail_item(device, item);
    } else {
        retained_take_item(device, item);
    }
    return true;
}

void delivery_take_puback(struct device *device, uint16_t packet_id)
{
    if (window_finish(&device->filters.window, packet_id)) {
        record_note_progress(device);
    }
}

// --- Events ------------------------------------------------------------------------------------

// After a partition, old messages arrive as new ones. A persistent session still gets those of QoS
// 1, and no message counts as old while its writer's clock is unknown. Clocks may have been set, so
// a message of QoS 1 is older than a subscription only if the guarded clock and its id agree.
static bool is_stale(const struct device *device, const struct mqtt_sending *sending,
                     uint64_t now_ms)
{
    const struct service *service = device_service(device);
    const struct mqtt_event *read = &sending->read;
    const bool is_recent =
        tick_of(read->id.counter) + RECENT_TICKS >= tick_of(sending->since_counter);
    uint64_t stored_ms;
    if ((sending->is_queued && (device_is_persistent(device) || is_recent)) ||
        !member_clocks_translate(service, read->id.actor, read->timestamp_ms, &stored_ms)) {
        return false;
    }
    if (!sending->is_queued) {
        return stored_ms + STALE_MS < now_ms;
    }
    const uint64_t subscribed_ms = now_ms > sending->since_ms ? now_ms - sending->since_ms : 0;
    return guarded_clock_age_ms(service, read->id, read->timestamp_ms) > subscribed_ms + STALE_MS;
}

// Returns false if the event must wait.
static bool send_live(struct device *device, const struct mqtt_event *read, uint64_t now_ms)
{
    const struct filter_set *set = &device->filters;
    struct mqtt_sending sending;
    if (!sending_begin(&sending, device, &device->delivery.tail, read) ||
        (sending_is_copy(&sending) && retained_has_original(device, read->id))) {
        return true;
    }
    struct bytes topic = sending.message.topic;
    bool is_passed = false;
    for (const struct mqtt_filter *filter = filter_set_next_match(set, NULL, topic); filter;
         filter = filter_set_next_match(set, filter, topic)) {
        if (version_vector_covers(&filter->start, read->id)) {
            is_passed = true;
        } else {
            sending_add_filter(&sending, device, filter);
        }
    }
    if (!sending.has_filter) {
        if (is_passed && sending.message.is_retained && device->delivery.has_late_starts) {
            retained_note_message(device, &sending, false);
        }
        return true;
    }
    if (sending_is_copy(&sending)) {
        retained_note_message(device, &sending, false);
        return true;
    }
    bool was_offline =
        !sending.is_queued && version_vector_covers(&device->delivery.offline, read->id);
    bool is_skipped = was_offline || is_stale(device, &sending, now_ms);
    if (is_skipped && !was_offline) {
        sending_count_skipped(device);
    } else if (!is_skipped && !sending_finish(&sending, device, SEND_LIVE, now_ms)) {
        return false;
    }
    if (sending.is_queued) {
        record_note_progress(device);
    }
    if (sending.message.is_retained) {
        retained_note_message(device, &sending, !is_skipped);
    }
    return true;
}

static bool has_room(const struct device *device)
{
    return device->state == DEVICE_CONNECTED &&
           device->output->bytes + device->broker->packets.length < OUTPUT_BYTES;
}

static void send_events(struct device *device, struct mqtt_reader *reader, int64_t *work)
{
    bool is_tail = reader == &device->delivery.tail;
    struct version_vector *passed =
        is_tail ? &device->filters.cursor : &device->delivery.retained_passed;
    uint64_t now_ms = service_wall_ms(device_service(device));
    struct mqtt_event read;
    while (*work > 0 && has_room(device) && !(is_tail && retained_holds_tail(device)) &&
           mqtt_reader_peek(reader, &read)) {
        *work -= EVENT_WORK + device->filters.wildcards_count;
        if (!(is_tail ? send_live : retained_send)(device, &read, now_ms)) {
            break;
        }
        if (version_vector_raise(passed, read.id.actor, read.id.counter)) {
            device_close_for_memory(device);
        }
        mqtt_reader_pass(reader, device->session, &read);
    }
    device_send_packets(device, 0);
}

bool delivery_advance(struct device *device, int64_t *work)
{
    struct delivery *delivery = &device->delivery;
    const struct publishing *publishing = &device->publishing;
    const uint64_t last_request = device->last_request;
    struct mqtt_reader *reader =
        retained_holds_tail(device) ? &delivery->retained : &delivery->tail;
    bool has_passed_block = false;
    if (reader->block && publishing->subacks_count + publishing->open_subacks == 0) {
        send_events(device, reader, work);
        pass_mark(device);
        has_passed_block = !reader->block;
    }
    bool was_held = retained_holds_tail(device);
    retained_settle(device);
    retained_open(device);
    // A tail that must wait would only take memory, when thousands of clients subscribe at once.
    int outcome = 0;
    if (delivery->needs_tail && !retained_holds_tail(device)) {
        outcome = open_tail(device);
        delivery->needs_tail = outcome != 0;
    }
    if (outcome < 0) {
        device_close_for_memory(device);
    }
    return has_passed_block || (was_held && !retained_holds_tail(device)) ||
           (outcome == 0 && device->last_request != last_request);
}
