// Checks the arguments of a SUBSCRIBE, and makes its filter.

#include "server/session/access/access.h"
#include "server/session/query/number_lookup.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

const char *start_is_wrong(enum start_kind kind, struct event_id id)
{
    bool has_id = kind == START_AT_ID || kind == START_AT_AFTER_ID;
    bool is_wrong = has_id && (id.actor == 0 || id.counter == 0 || id.counter > COUNTER_MAX);
    return is_wrong ? "the start is not a valid event id: the counter must be from 1 to 2^63-1, "
                      "the actor from 1 to 65535"
                    : NULL;
}

const char *subscribe_is_wrong(const struct session *session,
                               const struct request_subscribe *subscribe, enum wire_error *code_out)
{
    if (session->subscriptions_count >= SESSION_SUBSCRIPTIONS_MAX) {
        *code_out = WIRE_BUSY;
        return "this connection already has 1024 subscriptions, the maximum: stop one first";
    }
    const char *wrong = start_is_wrong(subscribe->start, subscribe->start_id);
    if (wrong) {
        *code_out = WIRE_INVALID_ID;
        return wrong;
    }
    if (subscribe->start == START_AT_NUMBER) {
        *code_out = WIRE_INVALID_ARGUMENT;
        return "only a durable subscription starts at a number: ask for a lowest number instead";
    }
    if (subscribe->start == START_LAST && subscribe->start_last > LAST_EVENTS_MAX) {
        *code_out = WIRE_INVALID_ARGUMENT;
        return "a subscription can start with at most the last 65536 events";
    }
    bool has_before = !event_id_is_none(subscribe->before_id);
    if (has_before && start_is_wrong(START_AT_ID, subscribe->before_id)) {
        *code_out = WIRE_INVALID_ID;
        return "the id to stop before is not a valid event id";
    }
    *code_out = WIRE_INVALID_ARGUMENT;
    if (has_before && subscribe->end == END_NEVER) {
        return "a subscription that stops before an id needs an end";
    }
    if (subscribe->before_time_ms > 0 && subscribe->end == END_NEVER) {
        return "a subscription that stops before a time needs an end";
    }
    if (subscribe->is_latest && (subscribe->start == START_LAST || subscribe->is_stable_order)) {
        return "the latest events cannot be combined with the last N events or with stable order";
    }
    if (subscribe->is_latest && subscribe->safe_point_events > 0) {
        return "the latest events have no safe points, because they leave out parts of produces";
    }
    return NULL;
}

int subscribe_make_filter(const struct session *session, const struct request_subscribe *subscribe,
                          struct filter **filter_out, enum wire_error *code_out,
                          struct reason *reason)
{
    const struct filter_conditions conditions = {
        .attributes = subscribe->attributes,
        .attributes_count = subscribe->attributes_count,
        .timestamp_min_ms = subscribe->timestamp_min_ms,
        .number_min = subscribe->number_min,
    };
    *code_out = WIRE_INVALID_ARGUMENT;
    int err = attribute_matches_check(subscribe->attributes, subscribe->attributes_count, reason);
    if (err) {
        return err;
    }
    err = access_filter(session, subscribe->entries, subscribe->entries_count, &conditions,
                        filter_out, reason);
    *code_out = err == ERR_DENIED ? WIRE_DENIED : WIRE_INVALID_GLOB;
    struct bytes name;
    if (err == 0 && subscribe->number_min > 0 && !filter_only_name(*filter_out, &name)) {
        filter_unref(*filter_out);
        *code_out = WIRE_INVALID_ARGUMENT;
        return reason_set(reason, ERR_INVALID, TEXT_NUMBER_NEEDS_NAME);
    }
    return err;
}
