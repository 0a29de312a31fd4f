// A subscriber keeps the last value that it got, but after a partition the last message need not be
// the newest. So a topic is doubted when one of its retained messages may have come after a newer
// one, or was skipped. The doubted topics are read together, and a current value is sent unless it
// was the last one sent, or the tail will still bring it.
//
// A message can expire before the tail gets to it, but its copy stays. So the tail also reads the
// copies, and a copy that comes without its original counts as a skipped message.

#include "server/frontend/mqtt/retained.h"

#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/hash.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/frontend/mqtt/record_writing.h"
#include "server/frontend/mqtt/topic_filter.h"
#include "server/session/access/access.h"

enum {
    DOUBTED_BYTES_MAX = 256 * 1024,
    CHECK_DELAY_MS = 100,
    PAUSE_AFTER_MS = 2000,
};

struct doubt {
    struct hash_node node;
    struct event_id last_sent; // may be none
    size_t length;
    uint8_t topic[];
};

static void free_doubt(struct hash_node *node)
{
    free(container_of(node, struct doubt, node));
}

static void drop_doubts(struct delivery *delivery)
{
    hash_table_deinit(&delivery->doubted, free_doubt);
    delivery->doubted_bytes = 0;
}

void retained_deinit(struct device *device)
{
    mqtt_reader_close(&device->delivery.retained, device->session);
    version_vector_deinit(&device->delivery.retained_passed);
    version_vector_deinit(&device->delivery.retained_end);
    drop_doubts(&device->delivery);
    version_vector_deinit(&device->delivery.originals);
}

bool retained_holds_tail(const struct device *device)
{
    const struct delivery *delivery = &device->delivery;
    return delivery->wants_retained || mqtt_reader_is_open(&delivery->retained) ||
           delivery->is_paused || delivery->doubted_bytes >= DOUBTED_BYTES_MAX;
}

// --- Doubts ------------------------------------------------------------------------------------

static struct doubt *find_doubt(const struct device *device, struct bytes topic)
{
    uint64_t hash = hash64_keyed(topic, device->filters.seed);
    for (struct hash_node *node = hash_table_find(&device->delivery.doubted, hash); node;
         node = hash_table_find_next(node)) {
        struct doubt *doubt = container_of(node, struct doubt, node);
        if (bytes_equal(bytes_of(doubt->topic, doubt->length), topic)) {
            return doubt;
        }
    }
    return NULL;
}

// If the connection ends before the check, the next one gets all values of these filters.
static struct doubt *add_doubt(struct device *device, struct bytes topic)
{
    struct delivery *delivery = &device->delivery;
    struct doubt *doubt = calloc(1, sizeof *doubt + topic.length);
    if (!doubt) {
        device_close_for_memory(device);
        return NULL;
    }
    doubt->length = topic.length;
    memcpy(doubt->topic, topic.data, topic.length);
    if (delivery->doubted.count == 0) {
        delivery->check_at =
            instant_add(service_now(device_service(device)), duration_ms(CHECK_DELAY_MS));
    }
    hash_table_insert(&delivery->doubted, &doubt->node, hash64_keyed(topic, device->filters.seed));
    delivery->doubted_bytes += sizeof *doubt + topic.length;
    for (struct mqtt_filter *filter = filter_set_next_match(&device->filters, NULL, topic); filter;
         filter = filter_set_next_match(&device->filters, filter, topic)) {
        filter->may_lack_retained = true;
    }
    delivery->may_lack_retained = true;
    return doubt;
}

// A message that was stored again has a new id, so it can be older than its topic's value.
static bool is_stored_again(const struct mqtt_sending *sending)
{
    struct bytes rest = sending->read.event.attributes;
    struct attribute attribute;
    size_t left = 0;
    bool has_others = !sending->message.is_plain && attributes_begin(&rest, &left) == 0;
    for (; has_others && left > 0 && attributes_next(&rest, &attribute) == 0; left--) {
        if (bytes_equal(attribute.key, bytes_of_text(PARKED_WAS)) && !attribute.value_is_text) {
            return true;
        }
    }
    return false;
}

bool retained_has_original(const struct device *device, struct event_id copy)
{
    return version_vector_get(&device->delivery.originals, copy.actor) + 1 == copy.counter;
}

void retained_note_message(struct device *device, const struct mqtt_sending *sending, bool is_sent)
{
    struct delivery *delivery = &device->delivery;
    const struct event_id id = sending->read.id;
    bool is_original = !sending_is_copy(sending) && !is_stored_again(sending);
    if (is_original && version_vector_set(&delivery->originals, id.actor, id.counter)) {
        device_close_for_memory(device);
    }
    struct doubt *doubt =
        delivery->doubted.count > 0 ? find_doubt(device, sending->message.topic) : NULL;
    if (!doubt && (!is_sent || !is_original || id.counter <= delivery->newest_counter)) {
        doubt = add_doubt(device, sending->message.topic);
    }
    if (doubt && is_sent) {
        doubt->last_sent = id;
    }
    delivery->newest_counter = MAX(delivery->newest_counter, id.counter);
}

// --- Reads -------------------------------------------------------------------------------------

// Both return the number of texts.
static size_t list_wanted(const struct device *device, struct bytes *texts)
{
    size_t count = 0;
    for (const struct mqtt_filter *filter = filter_set_next(&device->filters, NULL); filter;
         filter = filter_set_next(&device->filters, filter)) {
        if (device->delivery.is_paused ? filter->is_reading_retained
                                       : filter->options & FILTER_WANTS_RETAINED) {
            texts[count++] = mqtt_filter_text(filter);
        }
    }
    return count;
}

static size_t list_doubted(const struct device *device, struct bytes *texts)
{
    const struct hash_table *doubted = &device->delivery.doubted;
    size_t count = 0;
    for (struct hash_node *node = hash_table_walk(doubted, NULL); node;
         node = hash_table_walk(doubted, node)) {
        const struct doubt *doubt = container_of(node, struct doubt, node);
        texts[count++] = bytes_of(doubt->topic, doubt->length);
    }
    return count;
}

// Outcomes as session_submit. The tail brings the values that are stored after the first part.
static int submit_read(struct device *device, struct request *request)
{
    struct delivery *delivery = &device->delivery;
    __attribute__((cleanup(buffer_deinit))) struct buffer start = {0};
    __attribute__((cleanup(buffer_deinit))) struct buffer end = {0};
    if (delivery->is_paused) {
        if (version_vector_encode(&delivery->retained_passed, &start) ||
            version_vector_encode(&delivery->retained_end, &end)) {
            return ERR_MEMORY;
        }
        request->subscribe.start = START_AT_CURSOR;
        request->subscribe.start_cursor = buffer_bytes(&start);
        request->subscribe.end = END_CURSOR;
        request->subscribe.end_cursor = buffer_bytes(&end);
    } else if (broker_copy_end(device->broker, &delivery->retained_end)) {
        return ERR_MEMORY;
    }
    return mqtt_reader_open(&delivery->retained, device->session, request);
}

// Outcomes as session_submit. The reader stays closed if there is nothing to read.
static int open_read(struct device *device, bool is_check)
{
    size_t count_max = is_check ? device->delivery.doubted.count : device->filters.table.count;
    struct bytes *texts = calloc(count_max + 1, sizeof *texts);
    if (!texts) {
        return ERR_MEMORY;
    }
    size_t count = is_check ? list_doubted(device, texts) : list_wanted(device, texts);
    __attribute__((cleanup(topic_entries_deinit))) struct topic_entries entries = {0};
    int err = topic_entries_init(&entries, texts, count, session_rights(device->session),
                                 TOPICS_RETAINED);
    free(texts);
    if (err || entries.count == 0) {
        return err;
    }
    struct request request = {
        .kind = REQUEST_SUBSCRIBE,
        .id = ++device->last_request,
        .subscribe = {.entries_count = entries.count, .end = END_NOW, .is_latest = true},
    };
    memcpy(request.subscribe.entries, entries.entries, entries.count * sizeof *entries.entries);
    return submit_read(device, &request);
}

static void mark_reading(struct device *device)
{
    for (struct mqtt_filter *filter = filter_set_next(&device->filters, NULL); filter;
         filter = filter_set_next(&device->filters, filter)) {
        if (filter->is_suspended) {
            continue;
        }
        filter->is_reading_retained = filter->options & FILTER_WANTS_RETAINED;
        filter->may_lack_retained |= filter->is_reading_retained;
        filter->options &= (uint8_t)~FILTER_WANTS_RETAINED;
    }
    device->delivery.wants_retained = false;
    device->delivery.may_lack_retained = true;
}

static bool is_check_due(struct device *device)
{
    const struct delivery *delivery = &device->delivery;
    if (delivery->doubted.count == 0) {
        return false;
    }
    if (delivery->doubted_bytes >= DOUBTED_BYTES_MAX ||
        instant_reached(delivery->check_at, service_now(device_service(device)))) {
        return true;
    }
    device_wake_at(device, delivery->check_at);
    return false;
}

void retained_open(struct device *device)
{
    struct delivery *delivery = &device->delivery;
    bool is_check = delivery->is_paused ? delivery->is_checking : !delivery->wants_retained;
    if (mqtt_reader_is_open(&delivery->retained) || (is_check && !is_check_due(device))) {
        return;
    }
    if (!delivery->is_paused) {
        version_vector_deinit(&delivery->retained_passed);
    }
    int outcome = open_read(device, is_check);
    if (outcome < 0) {
        device_close_for_memory(device);
    } else if (outcome == 0 && delivery->is_paused) {
        delivery->is_paused = false;
    } else if (outcome == 0 && !is_check) {
        mark_reading(device);
    } else if (outcome == 0 && !mqtt_reader_is_open(&delivery->retained)) {
        drop_doubts(delivery);
    }
    delivery->is_checking = is_check;
}

void retained_take_item(struct device *device, struct session_item *item)
{
    if (item->block) {
        device->delivery.pause_at =
            instant_add(service_now(device_service(device)), duration_ms(PAUSE_AFTER_MS));
    }
    mqtt_reader_take(&device->delivery.retained, item);
}

struct instant retained_deadline(const struct device *device)
{
    const struct delivery *delivery = &device->delivery;
    bool may_pause =
        delivery->retained.block && !delivery->retained.has_ended && !delivery->is_paused;
    return may_pause ? delivery->pause_at : INSTANT_NEVER;
}

// An open read keeps a table of its topics, and all reads of the node share the memory for those.
void retained_pause_if_slow(struct device *device)
{
    if (instant_reached(retained_deadline(device), service_now(device_service(device)))) {
        device->delivery.is_paused = true;
        mqtt_reader_stop(&device->delivery.retained, device->session);
    }
}

static bool has_passed(const struct filter_set *set, const struct mqtt_filter *filter,
                       struct event_id id)
{
    return version_vector_covers(&set->cursor, id) || version_vector_covers(&filter->start, id);
}

static bool send_current(struct device *device, struct mqtt_sending *sending,
                         struct event_id original, uint64_t now_ms)
{
    const struct filter_set *set = &device->filters;
    struct bytes topic = sending->message.topic;
    const struct doubt *doubt = find_doubt(device, topic);
    if (!doubt || event_id_compare(doubt->last_sent, original) == 0) {
        return true;
    }
    for (const struct mqtt_filter *filter = filter_set_next_match(set, NULL, topic); filter;
         filter = filter_set_next_match(set, filter, topic)) {
        if (has_passed(set, filter, original)) {
            sending_add_filter(sending, device, filter);
        }
    }
    return !sending->has_filter || sending_finish(sending, device, SEND_CURRENT, now_ms);
}

bool retained_send(struct device *device, const struct mqtt_event *read, uint64_t now_ms)
{
    struct delivery *delivery = &device->delivery;
    const struct filter_set *set = &device->filters;
    struct mqtt_sending sending;
    if (!sending_begin(&sending, device, &delivery->retained, read)) {
        return true;
    }
    const struct event_id original = {read->id.counter - 1, read->id.actor};
    delivery->newest_counter = MAX(delivery->newest_counter, original.counter);
    if (delivery->is_checking) {
        return send_current(device, &sending, original, now_ms);
    }
    struct bytes topic = sending.message.topic;
    for (const struct mqtt_filter *filter = filter_set_next_match(set, NULL, topic); filter;
         filter = filter_set_next_match(set, filter, topic)) {
        // An earlier connection may have missed the values that the tail does not bring any more.
        if (filter->is_reading_retained &&
            (filter->is_renewed || has_passed(set, filter, original))) {
            sending_add_filter(&sending, device, filter);
        }
    }
    return !sending.has_filter || read->event.data.length == 0 ||
           sending_finish(&sending, device, SEND_RETAINED, now_ms);
}

void retained_settle(struct device *device)
{
    struct delivery *delivery = &device->delivery;
    if (mqtt_reader_is_done(&delivery->retained)) {
        mqtt_reader_close(&delivery->retained, device->session);
        if (delivery->is_checking && !delivery->is_paused) {
            drop_doubts(delivery);
        }
    }
    if (!delivery->may_lack_retained || mqtt_reader_is_open(&delivery->retained) ||
        delivery->is_paused || delivery->doubted.count > 0 ||
        device->filters.window.retained_count > 0) {
        return;
    }
    for (struct mqtt_filter *filter = filter_set_next(&device->filters, NULL); filter;
         filter = filter_set_next(&device->filters, filter)) {
        filter->may_lack_retained = false;
        filter->is_reading_retained = false;
    }
    delivery->may_lack_retained = false;
    record_note_progress(device);
}
