#include "server/frontend/mqtt/admission.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "server/frontend/mqtt/budget.h"
#include "server/frontend/mqtt/claims.h"
#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/login.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/reader_quota.h"
#include "server/frontend/mqtt/record_writing.h"
#include "server/frontend/mqtt/records.h"
#include "server/frontend/mqtt/subscribing.h"
#include "server/frontend/mqtt/topic_filter.h"
#include "server/session/access/access.h"
#include "server/session/node_facts.h"
#include "server/session/record_age.h"

enum {
    HEAD_BYTES_MAX = ATTRIBUTES_BYTES_MAX + NAMESPACE_BYTES_MAX,
};

uint32_t admission_packet_bytes_max(const struct service *service)
{
    return (uint32_t)(service_data_bytes_max(service) + HEAD_BYTES_MAX);
}

static int take_identity(struct device *device, struct bytes client_id, const char *address)
{
    char assigned[32];
    device->is_id_assigned = client_id.length == 0;
    if (device->is_id_assigned) {
        snprintf(assigned, sizeof assigned, "weir%016" PRIx64, broker_draw(device->broker));
        client_id = bytes_of_text(assigned);
    }
    struct session_login login;
    if (login_of_session(device->session, &login) ||
        device_set_identity(device, client_id, bytes_of_text(address), &login)) {
        return ERR_MEMORY;
    }
    if (device->is_administrator) {
        login_mark_administrator(&device->login);
    }
    return session_key_init(&device->records.key, client_id);
}

static void take_will(struct device *device, const struct packet_connect *connect)
{
    struct mqtt_refusal refusal;
    int count = publishing_translate(device, &connect->will, &device->will, &refusal);
    if (count == ERR_INVALID) {
        device_close(device, refusal.code, refusal.why.text);
        return;
    }
    if (count < 0) {
        device_close_for_memory(device);
        return;
    }
    if (!budget_allows(device, BUDGET_WILLS, device->will.length)) {
        device_close(device, CODE_BUSY,
                     "this node has no memory for more large wills: use a smaller will, or raise "
                     "max_memory_mb");
        return;
    }
    budget_count(device);
    if (count > 0) {
        login_note_will(&device->login, device->session, buffer_bytes(&device->will));
    }
    device->will_events = (uint32_t)count;
    device->will_delay_s = connect->will_delay_s;
}

void admission_take_connect(struct device *device, const struct packet_connect *connect,
                            const char *address)
{
    assert(connect->client_id.length <= CLIENT_ID_BYTES_MAX);
    device->connected_ms = service_wall_ms(device_service(device));
    device->receive_max = connect->receive_max;
    device->is_clean = connect->is_clean;
    device->is_bridge = connect->is_bridge;
    device->expiry_s = MIN(connect->session_expiry_s, SESSION_EXPIRY_S_MAX);
    device->is_expiry_cut = device->expiry_s < connect->session_expiry_s;
    if (take_identity(device, connect->client_id, address)) {
        device_close_for_memory(device);
        return;
    }
    if (connect->has_will) {
        take_will(device, connect);
    }
    device->records.is_kept =
        !device->is_id_assigned || device->will_events > 0 || device_is_persistent(device);
}

// --- The earlier connection --------------------------------------------------------------------

static bool is_resumable(const struct device *device, const struct session_record *record)
{
    return record_age_allows_resuming(device_service(device), record);
}

static bool is_in_use(const struct device *device, const struct session_record *record)
{
    return record && login_is_valid(device_service(device), &record->login) &&
           record_age_is_alive(device_service(device), record);
}

// A session that was made without a token belongs to a client that may read all its filters.
static bool may_read_filters(const struct device *device, const struct session_record *record)
{
    const struct rights *rights = session_rights(device->session);
    struct bytes rest = record->filters;
    struct mqtt_refusal refusal;
    for (uint32_t i = 0; rights && i < record->filters_count; i++) {
        if (topic_filter_check(record_filter_next(&rest).text, rights, &refusal)) {
            return false;
        }
    }
    return true;
}

// Returns the newest record that the client may continue, or NULL. Closes the device if the client
// id is another login's. Two logins can have it after a partition; neither may replace the other's
// record then.
static const struct session_record *find_predecessor(struct device *device)
{
    const struct session_record *own = NULL;
    const struct session_record *foreign = NULL;
    for (const struct session_record *record = records_next_held(device, NULL); record;
         record = records_next_held(device, record)) {
        if (login_may_take_over(&device->login, &record->login)) {
            own = own ? own : record;
        } else if (!foreign && !(own && login_may_take_over(&own->login, &record->login))) {
            foreign = record;
        }
        if (record->state == RECORD_DELETED) {
            break;
        }
    }
    uint16_t actor = service_actor(device_service(device));
    if (foreign && is_in_use(device, foreign) &&
        (foreign->id.actor == actor || !is_in_use(device, own))) {
        device_close(device, CODE_NOT_AUTHORIZED,
                     "another login, or a token with other rights, has a session with this client "
                     "id: use another "
                     "id, or ask an administrator to delete that session");
    }
    if (own && own->login.name.length == 0 && is_resumable(device, own) &&
        !may_read_filters(device, own)) {
        device_close(
            device, CODE_NOT_AUTHORIZED,
            "the session of this client id has filters that this token may not read: ask an "
            "administrator for those rights, or to delete the session");
    }
    return own;
}

static bool is_will_due(const struct device *device, const struct session_record *earlier)
{
    const struct service *service = device_service(device);
    bool is_delayed =
        record_age_offline_ms(service, earlier) < (uint64_t)earlier->will_delay_s * 1000;
    return earlier->will_events > 0 && !(is_delayed && device->has_session) &&
           login_may_publish(service, &earlier->login, earlier->will) &&
           session_may_publish(device->session, earlier->will);
}

// A connection with a lower id may really be the later one, if their nodes were apart. A match of
// its receipts only makes the node keep the message as a repeat, and the witnesses decide.
static int inherit_receipts(struct device *device, const struct session_record *newest)
{
    struct receipts *receipts = &device->publishing.receipts;
    const struct session_record *other = newest;
    while (service_has_other_members(device_service(device)) &&
           (other = records_next_held(device, other)) != NULL) {
        if (event_id_compare(other->connection, newest->clean_start) >= 0 &&
            login_may_take_over(&device->login, &other->login) &&
            receipts_inherit(receipts, other->receipts)) {
            return ERR_MEMORY;
        }
    }
    return receipts_inherit(receipts, newest->receipts);
}

// The will is stored before the first record, so "offline" comes before the device's "online".
static int succeed_connection(struct device *device, const struct session_record *earlier)
{
    bool was_resumable = is_resumable(device, earlier);
    device->has_session = was_resumable && !device->is_clean;
    device->is_casual &= !was_resumable && earlier->will_events == 0;
    if (is_will_due(device, earlier) && !service_is_full(device_service(device))) {
        counter_add(&service_metrics(device_service(device))->mqtt_wills, 1);
        if (publishing_add_will(device, earlier->will, earlier->will_events)) {
            return ERR_MEMORY;
        }
    }
    device->records.follows_open = device->has_session && earlier->state == RECORD_CONNECTED &&
                                   earlier->id.actor == service_actor(device_service(device));
    if (device->has_session && records_inherit_window(device, earlier)) {
        return ERR_MEMORY;
    }
    return device->has_session ? inherit_receipts(device, earlier) : 0;
}

bool admission_expects_ending(const struct device *device)
{
    const struct session_record *newest = records_next_held(device, NULL);
    return newest && newest->state == RECORD_CONNECTED &&
           (newest->will_events > 0 || newest->expiry_s > 0);
}

void admission_register(struct device *device)
{
    const struct session_record *earlier = find_predecessor(device);
    if (!reader_quota_admits(device)) {
        device_close(device, CODE_QUOTA_EXCEEDED, TEXT_READER_QUOTA);
    }
    if (device->state == DEVICE_CLOSING) {
        return;
    }
    device->is_casual = !device_is_persistent(device) && device->will_events == 0;
    // A full node could neither keep a will nor discard a session, so it refuses such a client.
    bool needs_record =
        device->will_events > 0 || (device->is_clean && earlier && is_resumable(device, earlier));
    if ((earlier && succeed_connection(device, earlier)) ||
        records_absorb(device, device->has_session) || subscribing_check_rights(device)) {
        device_close_for_memory(device);
        return;
    }
    if (subscribing_exceeds_budget(device)) {
        device_close(device, CODE_BUSY,
                     "this node has no memory for the session's filters: use another node, or "
                     "raise max_memory_mb");
        return;
    }
    device->state = DEVICE_REGISTERING;
    device->records.need = RECORD_NEEDED;
    const bool has_record = needs_record || !service_is_full(device_service(device));
    claims_admit(device, has_record);
    if (!has_record) { // it still gets its messages
        record_postpone(device);
        admission_welcome(device);
    }
}

void admission_welcome(struct device *device)
{
    const struct packet_connack connack = {
        .has_session = device->has_session,
        .assigned_id = device->is_id_assigned ? device->client_id : bytes_of(NULL, 0),
        .has_session_expiry = device->is_expiry_cut,
        .session_expiry_s = device->expiry_s,
        .receive_max = RECEIVE_MAX,
        .packet_bytes_max = admission_packet_bytes_max(device_service(device)),
    };
    if (delivery_begin(device)) {
        device_close_for_memory(device);
        return;
    }
    device->state = DEVICE_CONNECTED;
    device->has_connack = true;
    device_send_packets(
        device, packet_append_connack(&device->broker->packets, &device->receiver, &connack));
}
