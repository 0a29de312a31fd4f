#include "server/frontend/mqtt/subscribing.h"

#include <inttypes.h>

#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/reader_quota.h"
#include "server/frontend/mqtt/topic_filter.h"
#include "server/session/access/access.h"
#include "server/session/node_facts.h"

enum { ALLOWANCE_BYTES = 4096 }; // of filters, which a client has whatever the others use

// One packet's changes.
struct filter_change {
    struct device *device;
    struct version_vector end;
    struct event_id dot;
    uint64_t now_ms;
    uint32_t subscription_id;
    bool changes_tail;
    bool changes_filters;
    struct buffer codes;
    struct mqtt_refusal refusal; // the last
};

static void change_deinit(struct filter_change *change)
{
    version_vector_deinit(&change->end);
    buffer_deinit(&change->codes);
}

bool subscribing_exceeds_budget(const struct device *device)
{
    return device->filters.bytes > ALLOWANCE_BYTES &&
           device->broker->filters_bytes - device->filters.bytes >
               service_reader_bytes_max(device_service(device));
}

static void log_refusal(struct device *device, const char *why)
{
    uint64_t suppressed = 0;
    if (token_log_take_line(device_service(device), &device->broker->filters_log,
                            TOKEN_LOG_LINES_PER_MINUTE, &suppressed) == 0) {
        return;
    }
    struct reason text;
    reason_set(&text, 0, "%s (%" PRIu64 " earlier refusals were not logged)", why, suppressed);
    device_log(device, suppressed > 0 ? text.text : why);
}

static bool lacks_right(const struct device *device, const struct mqtt_filter *filter,
                        struct mqtt_refusal *refusal)
{
    return topic_filter_check(mqtt_filter_text(filter), session_rights(device->session), refusal) !=
           0;
}

int subscribing_check_rights(struct device *device)
{
    struct filter_set *set = &device->filters;
    struct mqtt_refusal refusal;
    __attribute__((cleanup(version_vector_deinit))) struct version_vector lowest = {0};
    bool resumes = false; // `lowest` is for all these filters, because each rewind visits the set
    for (struct mqtt_filter *filter = filter_set_next(set, NULL); filter;
         filter = filter_set_next(set, filter)) {
        int err = 0;
        if (lacks_right(device, filter, &refusal)) {
            err = filter_set_suspend(set, filter);
        } else if (filter->is_suspended) {
            err = resumes ? 0 : version_vector_copy(&lowest, &filter->start);
            version_vector_cut(&lowest, &filter->start);
            resumes = true;
        }
        if (err) {
            return err;
        }
    }
    if (resumes && filter_set_reach(set, &lowest) < 0) {
        return ERR_MEMORY;
    }
    for (struct mqtt_filter *filter = filter_set_next(set, NULL); filter && resumes;
         filter = filter_set_next(set, filter)) {
        if (filter->is_suspended && !lacks_right(device, filter, &refusal)) {
            filter_set_resume(set, filter);
        }
    }
    if (set->suspended_count > 0) {
        struct reason text;
        reason_set(&text, 0, "%u of the session's filters are suspended: %s", set->suspended_count,
                   refusal.why.text);
        log_refusal(device, text.text);
    }
    return 0;
}

// A tail that opens after a right has gone leaves its filter out, so the cursor would pass events.
void subscribing_watch_rights(struct device *device)
{
    const unsigned version = service_access_version(device_service(device));
    if (device->state != DEVICE_CONNECTED || device->access_version == version) {
        return;
    }
    device->access_version = version;
    struct mqtt_refusal refusal;
    for (const struct mqtt_filter *filter = filter_set_next(&device->filters, NULL); filter;
         filter = filter_set_next(&device->filters, filter)) {
        const bool is_refused = lacks_right(device, filter, &refusal);
        if (is_refused && !filter->is_suspended) {
            device_close(device, refusal.code, refusal.why.text);
        } else if (!is_refused && filter->is_suspended) {
            device_close(
                device, CODE_ADMINISTRATIVE_ACTION,
                "this client may read a suspended filter again: connect again to get its messages");
        }
    }
}

// A session that has moved from a node that is ahead can be beyond the end of this node's log.
static int reach_end(struct filter_change *change)
{
    struct device *device = change->device;
    __attribute__((cleanup(version_vector_deinit))) struct version_vector before = {0};
    if (version_vector_copy(&before, &device->filters.cursor)) {
        return ERR_MEMORY;
    }
    int outcome = filter_set_reach(&device->filters, &change->end);
    if (outcome == FILTER_SET_REWOUND) {
        delivery_rewind(device, &before);
    }
    return outcome < 0 ? outcome : 0;
}

// ERR_MEMORY, or ERR_INVALID with a refusal.
static int add_filter(struct filter_change *change, struct bytes text,
                      struct mqtt_filter **filter_out)
{
    struct device *device = change->device;
    if (!filter_set_has_room(&device->filters, text)) {
        return mqtt_refuse(&change->refusal, CODE_QUOTA_EXCEEDED,
                           "a session has at most %d filters of %d MiB, and %d with wildcards: use "
                           "wider filters",
                           FILTERS_MAX, FILTERS_BYTES_MAX >> 20, FILTERS_WITH_WILDCARDS_MAX);
    }
    if (subscribing_exceeds_budget(device)) {
        return mqtt_refuse(&change->refusal, CODE_QUOTA_EXCEEDED,
                           "this node has no memory for more filters: use wider filters, or raise "
                           "max_memory_mb");
    }
    if (!reader_quota_allows_filter(device, text.length)) {
        return mqtt_refuse(&change->refusal, CODE_QUOTA_EXCEEDED, TEXT_READER_QUOTA);
    }
    if (!change->changes_tail && reach_end(change)) {
        return ERR_MEMORY;
    }
    change->changes_tail = true;
    *filter_out = filter_set_add(&device->filters, text, &change->end);
    if (!*filter_out) {
        return ERR_MEMORY;
    }
    (*filter_out)->since_ms = change->now_ms;
    (*filter_out)->since_counter = service_clock(device_service(device));
    return 0;
}

// A filter that the session already has keeps its position. Returns the code, or ERR_MEMORY.
static int subscribe_filter(struct filter_change *change, const struct packet_filter *wanted)
{
    struct device *device = change->device;
    struct mqtt_filter *filter = filter_set_find(&device->filters, wanted->text);
    bool is_new = filter == NULL;
    int err = topic_filter_check(wanted->text, session_rights(device->session), &change->refusal);
    if (err == 0 && is_new) {
        err = add_filter(change, wanted->text, &filter);
    }
    if (err) {
        return err == ERR_INVALID ? (int)change->refusal.code : err;
    }
    bool wants_retained = wanted->retain_handling == RETAINED_ALWAYS ||
                          (wanted->retain_handling == RETAINED_IF_NEW && is_new);
    uint8_t options =
        (wanted->qos > 0 ? FILTER_QOS_1 : 0) |
        (wanted->is_no_local || device->is_bridge ? FILTER_NO_LOCAL : 0) |
        (wanted->keeps_retain_flag || device->is_bridge ? FILTER_KEEPS_RETAIN_FLAG : 0) |
        (wants_retained ? FILTER_WANTS_RETAINED : 0);
    change->changes_filters |= is_new || filter->subscription_id != change->subscription_id ||
                               ((filter->options ^ options) & ~FILTER_WANTS_RETAINED) != 0;
    filter_set_change(&device->filters, filter, options, change->subscription_id, change->dot);
    filter->is_renewed |= wants_retained;
    device->delivery.wants_retained |= wants_retained;
    return wanted->qos > 0 ? CODE_GRANTED_QOS_1 : CODE_SUCCESS;
}

static int unsubscribe_filter(struct filter_change *change, struct bytes text)
{
    struct mqtt_filter *filter = filter_set_find(&change->device->filters, text);
    if (!filter) {
        return CODE_NO_SUBSCRIPTION;
    }
    filter_set_remove(&change->device->filters, filter);
    change->changes_tail = change->changes_filters = true;
    return CODE_SUCCESS;
}

static int apply_packet(struct filter_change *change, const struct packet *packet)
{
    struct device *device = change->device;
    if (broker_copy_end(device->broker, &change->end) ||
        filter_set_make_dot(&device->filters, service_actor(device_service(device)),
                            service_clock(device_service(device)), &change->dot)) {
        return ERR_MEMORY;
    }
    struct bytes rest = packet->filters.filters;
    for (uint32_t i = 0; i < packet->filters.count; i++) {
        const struct packet_filter filter = packet_next_filter(packet->type, &rest);
        int code = packet->type == PACKET_SUBSCRIBE ? subscribe_filter(change, &filter)
                                                    : unsubscribe_filter(change, filter.text);
        if (code < 0 || buffer_append(&change->codes, bytes_of(&(uint8_t){(uint8_t)code}, 1))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// A persistent session's answer waits for its record, but a full node lets it repeat its filters.
// That needs all records, because the client may have unsubscribed at a node that is out of reach.
static void answer_packet(const struct filter_change *change, const struct packet *packet)
{
    struct device *device = change->device;
    bool is_persistent = device_is_persistent(device);
    const char *why = change->refusal.code != CODE_SUCCESS ? change->refusal.why.text : NULL;
    if (why) {
        log_refusal(device, why);
    }
    struct buffer *out = is_persistent ? &device->publishing.answers : &device->broker->packets;
    int err = packet_append_codes(
        out, &device->receiver, packet->type == PACKET_SUBSCRIBE ? PACKET_SUBACK : PACKET_UNSUBACK,
        packet->id, buffer_bytes(&change->codes), why);
    device->publishing.subacks_count += is_persistent;
    bool may_skip_record = !change->changes_filters && service_is_full(device_service(device)) &&
                           !session_may_lack_events(device->session);
    if (is_persistent && !may_skip_record) {
        device->records.need = RECORD_NEEDED;
    }
    device->answer_bytes += device->broker->packets.length;
    device_send_packets(device, err);
}

int subscribing_take(struct device *device, const struct packet *packet)
{
    // The client's earlier messages must be older than its new filters.
    if (publishing_has_messages(&device->publishing) || publishing_is_full(&device->publishing)) {
        return DEVICE_BUSY;
    }
    __attribute__((cleanup(change_deinit))) struct filter_change change = {
        .device = device,
        .now_ms = service_wall_ms(device_service(device)),
        .subscription_id = packet->filters.subscription_id,
    };
    device->has_subscribed = true;
    int err = apply_packet(&change, packet);
    if (change.changes_tail) {
        delivery_change_filters(device, &change.end);
    }
    if (err) {
        device_close_for_memory(device);
    } else {
        answer_packet(&change, packet);
    }
    return 0;
}
