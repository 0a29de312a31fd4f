// Requests to bytes, in the order of docs/protocol.md. What has its default value is left out or
// nil, so that every request has exactly one encoding.

#include <assert.h>

#include "proto/model/requests/request_type.h"
#include "proto/wire/envelope.h"
#include "proto/wire/filter_fields.h"
#include "proto/wire/message.h"
#include "proto/wire/numbered_fields.h"
#include "proto/wire/produce_tail.h"
#include "proto/wire/removal_requests.h"
#include "proto/wire/report_skips.h"
#include "proto/wire/timers_request.h"

static const uint8_t EMPTY_MAP[] = {0x80};

static void pack_cursor(struct pack *pack, struct bytes cursor)
{
    pack_raw(pack, cursor.length > 0 ? cursor : bytes_of(EMPTY_MAP, sizeof EMPTY_MAP));
}

// Begins a request that has `optional` elements after the required ones.
static void pack_envelope(struct pack *pack, const struct request *request, struct buffer *out,
                          uint32_t optional)
{
    uint32_t count = 2 + request_type_of(request->kind)->elements + optional;
    uint32_t kind = request->kind;
    if (kind == REQUEST_NACK && request->nack.parks) {
        kind = WIRE_KIND_PARK;
    } else if (kind == REQUEST_NAMESPACES && request->namespaces.dots == DOTS_MATCHED) {
        kind = WIRE_KIND_DOT_NAMESPACES;
    }
    envelope_pack(pack, out, count, kind, request->id);
}

static void pack_after(struct pack *pack, const struct request_after *after)
{
    if (after->cursor.length == 0) {
        pack_nil(pack);
        return;
    }
    pack_array(pack, 2);
    pack_raw(pack, after->cursor);
    pack_uint(pack, after->timeout_ms);
}

static void pack_start(struct pack *pack, const struct request_start *start, uint64_t last)
{
    bool is_alone = start->kind == START_BEGINNING || start->kind == START_END;
    pack_array(pack, is_alone ? 1 : 2);
    pack_uint(pack, start->kind);
    switch (start->kind) {
    case START_BEGINNING:
    case START_END:
        break;
    case START_AT_AFTER_ID:
    case START_AT_ID:
        envelope_pack_event_id(pack, start->id);
        break;
    case START_AT_CURSOR:
        pack_cursor(pack, start->cursor);
        break;
    case START_AT_TIME:
        pack_uint(pack, start->time_ms);
        break;
    case START_LAST:
        pack_uint(pack, last);
        break;
    case START_AT_NUMBER:
        pack_uint(pack, start->number);
        break;
    }
}

static void pack_subscribe_start(struct pack *pack, const struct request_subscribe *subscribe)
{
    struct request_start start = {
        .kind = subscribe->start,
        .id = subscribe->start_id,
        .cursor = subscribe->start_cursor,
        .time_ms = subscribe->start_time_ms,
    };
    pack_start(pack, &start, subscribe->start_last);
}

static void pack_end(struct pack *pack, const struct request_subscribe *subscribe)
{
    pack_array(pack, subscribe->end == END_CURSOR ? 2 : 1);
    pack_uint(pack, subscribe->end);
    if (subscribe->end == END_CURSOR) {
        pack_cursor(pack, subscribe->end_cursor);
    }
}

static void pack_number_option(struct pack *pack, enum subscribe_option option, uint64_t value)
{
    if (value > 0) {
        pack_uint(pack, option);
        pack_uint(pack, value);
    }
}

static void pack_options(struct pack *pack, const struct request_subscribe *subscribe)
{
    uint32_t any_count =
        attribute_matches_count_any(subscribe->attributes, subscribe->attributes_count);
    uint32_t count = (subscribe->entries_count > 0) + (subscribe->start != START_BEGINNING) +
                     (subscribe->end != END_NEVER) + (subscribe->limit > 0) +
                     (subscribe->credit_bytes > 0) + (subscribe->heartbeat_ms > 0) +
                     subscribe->is_stable_order + subscribe->wants_marks +
                     (subscribe->attributes_count > any_count) + (any_count > 0) +
                     (subscribe->timestamp_min_ms > 0) + (subscribe->number_min > 0) +
                     subscribe->is_latest + !event_id_is_none(subscribe->before_id) +
                     (subscribe->safe_point_events > 0) + (subscribe->before_time_ms > 0);
    pack_map(pack, count);
    if (subscribe->entries_count > 0) {
        pack_uint(pack, OPTION_FILTER);
        pack_filter(pack, subscribe->entries, subscribe->entries_count);
    }
    if (subscribe->start != START_BEGINNING) {
        pack_uint(pack, OPTION_START);
        pack_subscribe_start(pack, subscribe);
    }
    if (subscribe->end != END_NEVER) {
        pack_uint(pack, OPTION_END);
        pack_end(pack, subscribe);
    }
    pack_number_option(pack, OPTION_LIMIT, subscribe->limit);
    pack_number_option(pack, OPTION_CREDIT_BYTES, subscribe->credit_bytes);
    pack_number_option(pack, OPTION_HEARTBEAT_MS, subscribe->heartbeat_ms);
    pack_number_option(pack, OPTION_ORDER, subscribe->is_stable_order ? ORDER_STABLE : 0);
    if (subscribe->wants_marks) {
        pack_uint(pack, OPTION_MARKS);
        pack_bool(pack, true);
    }
    if (subscribe->attributes_count > any_count) {
        pack_uint(pack, OPTION_ATTRIBUTES);
        pack_attributes(pack, subscribe->attributes, subscribe->attributes_count, false);
    }
    pack_number_option(pack, OPTION_TIME_MIN, subscribe->timestamp_min_ms);
    pack_number_option(pack, OPTION_NUMBER_MIN, subscribe->number_min);
    if (subscribe->is_latest) {
        pack_uint(pack, OPTION_LATEST);
        pack_bool(pack, true);
    }
    if (!event_id_is_none(subscribe->before_id)) {
        pack_uint(pack, OPTION_BEFORE);
        envelope_pack_event_id(pack, subscribe->before_id);
    }
    pack_number_option(pack, OPTION_SAFE_POINTS, subscribe->safe_point_events);
    if (any_count > 0) {
        pack_uint(pack, OPTION_ATTRIBUTES_ANY);
        pack_attributes(pack, subscribe->attributes, subscribe->attributes_count, true);
    }
    pack_number_option(pack, OPTION_BEFORE_TIME, subscribe->before_time_ms);
}

static void pack_produce_head(struct pack *pack, const struct request *request, struct buffer *out,
                              size_t events_length)
{
    pack_envelope(pack, request, out, produce_tail_elements(&request->produce));
    pack_after(pack, &request->produce.after);
    pack_uint(pack, request->produce.events_count);
    pack_bin_head(pack, events_length);
}

static void pack_produce(struct pack *pack, const struct request *request, struct buffer *out)
{
    pack_produce_head(pack, request, out, request->produce.events.length);
    pack_raw(pack, request->produce.events);
    pack_produce_tail(pack, &request->produce);
}

static void pack_credit(struct pack *pack, const struct request *request, struct buffer *out)
{
    pack_envelope(pack, request, out, 0);
    pack_uint(pack, request->credit.bytes);
}

static void pack_numbered(struct pack *pack, const struct request *request, struct buffer *out)
{
    bool has_last_id = !event_id_is_none(request->numbered.last_id.id);
    bool has_steps = has_last_id || request->numbered.steps.length > 0;
    pack_envelope(pack, request, out, has_last_id ? 2 : has_steps);
    pack_after(pack, &request->numbered.after);
    pack_conditions(pack, &request->numbered.conditions);
    pack_uint(pack, request->numbered.events_count);
    pack_bin(pack, request->numbered.events);
    if (has_steps) {
        pack_bin(pack, request->numbered.steps);
    }
    if (has_last_id) {
        pack_last_id(pack, &request->numbered.last_id);
    }
}

static void pack_version(struct pack *pack, const struct request *request, struct buffer *out)
{
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &request->version.after);
    pack_text(pack, request->version.name);
    pack_bin(pack, request->version.producer);
}

static void pack_page(struct pack *pack, const struct request *request, struct buffer *out)
{
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &request->page.after);
    pack_text(pack, request->page.name);
    pack_uint(pack, request->page.last);
    pack_uint(pack, request->page.events_max);
}

static void pack_subscribe(struct pack *pack, const struct request *request, struct buffer *out)
{
    bool has_accounted = request->subscribe.accounted.length > 0;
    pack_envelope(pack, request, out, has_accounted);
    pack_after(pack, &request->subscribe.after);
    pack_options(pack, &request->subscribe);
    if (has_accounted) {
        pack_bin(pack, request->subscribe.accounted);
    }
}

static void pack_hello(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_hello *hello = &request->hello;
    pack_envelope(pack, request, out, hello->token.length > 0);
    pack_uint(pack, hello->version_min);
    pack_uint(pack, hello->version_max);
    pack_text(pack, hello->client_name);
    pack_uint(pack, hello->features);
    if (hello->token.length > 0) {
        pack_bin(pack, hello->token);
    }
}

static void pack_ping(struct pack *pack, const struct request *request, struct buffer *out)
{
    bool has_last_id = !event_id_is_none(request->ping.last_id.id);
    pack_envelope(pack, request, out, has_last_id);
    if (has_last_id) {
        pack_last_id(pack, &request->ping.last_id);
    }
}

static void pack_get(struct pack *pack, const struct request *request, struct buffer *out)
{
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &request->get.after);
    envelope_pack_event_id(pack, request->get.event);
}

static void pack_last(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_last *last = &request->last;
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &last->after);
    pack_uint(pack, last->events_max);
    pack_filter(pack, last->entries, last->entries_count);
}

static void pack_neighbor(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_neighbor *neighbor = &request->neighbor;
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &neighbor->after);
    pack_uint(pack, neighbor->which);
    if (neighbor->which == NEIGHBOR_FIRST) {
        pack_nil(pack);
    } else {
        envelope_pack_event_id(pack, neighbor->event);
    }
    pack_filter(pack, neighbor->entries, neighbor->entries_count);
}

static void pack_namespaces(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_namespaces *namespaces = &request->namespaces;
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &namespaces->after);
    pack_text(pack, namespaces->pattern);
    pack_text(pack, namespaces->after_name);
    pack_uint(pack, namespaces->page_max);
}

static void pack_cluster(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_cluster *cluster = &request->cluster;
    pack_envelope(pack, request, out, 0);
    pack_uint(pack, cluster->which);
    pack_uint(pack, cluster->actor);
    pack_uint(pack, cluster->first);
    pack_uint(pack, cluster->last);
    pack_bool(pack, cluster->is_forced);
}

// --- Durable subscriptions ---------------------------------------------------------------------

// The options are gone through twice: to count them, without a pack, and to write them.
struct options {
    struct pack *pack;
    uint32_t count;
};

// Writes the key of an option if it is there; true: its value is to be written.
static bool option_begins(struct options *options, enum subscribe_option option, bool is_there)
{
    options->count += is_there;
    if (!is_there || !options->pack) {
        return false;
    }
    pack_uint(options->pack, option);
    return true;
}

static void number_option(struct options *options, enum subscribe_option option, uint64_t value,
                          uint64_t default_value)
{
    if (option_begins(options, option, value > 0 && value != default_value)) {
        pack_uint(options->pack, value);
    }
}

static void pack_key(struct pack *pack, const struct subscription_definition *definition)
{
    bool is_alone = definition->key == GROUP_KEY_NONE || definition->key == GROUP_KEY_NAMESPACE;
    pack_array(pack, is_alone ? 1 : 2);
    pack_uint(pack, definition->key);
    if (definition->key == GROUP_KEY_COMPONENTS) {
        pack_uint(pack, definition->key_components);
    } else if (definition->key == GROUP_KEY_ATTRIBUTE) {
        pack_text(pack, definition->key_attribute);
    }
}

static void filter_options(struct options *options,
                           const struct subscription_definition *definition,
                           const struct request_start *start)
{
    if (option_begins(options, OPTION_FILTER, definition->entries_count > 0)) {
        pack_filter(options->pack, definition->entries, definition->entries_count);
    }
    if (option_begins(options, OPTION_START, start->kind != START_BEGINNING)) {
        pack_start(options->pack, start, 0);
    }
}

static void consumer_options(struct options *options, const struct request_attach *attach)
{
    number_option(options, OPTION_CREDIT_BYTES, attach->credit_bytes, 0);
    number_option(options, OPTION_HEARTBEAT_MS, attach->heartbeat_ms, 0);
    number_option(options, OPTION_IN_FLIGHT, attach->in_flight, 0);
    if (option_begins(options, OPTION_CREATE, attach->create)) {
        pack_bool(options->pack, true);
    }
}

static void group_options(struct options *options, const struct subscription_definition *definition)
{
    struct subscription_definition defaults;
    subscription_definition_init(&defaults);
    number_option(options, OPTION_ORDER, definition->is_stable_order ? ORDER_STABLE : 0, 0);
    uint32_t count = definition->attributes_count;
    uint32_t any_count = attribute_matches_count_any(definition->attributes, count);
    if (option_begins(options, OPTION_ATTRIBUTES, count > any_count)) {
        pack_attributes(options->pack, definition->attributes, count, false);
    }
    number_option(options, OPTION_TIME_MIN, definition->timestamp_min_ms, 0);
    if (option_begins(options, OPTION_KEY, definition->key != GROUP_KEY_NONE)) {
        pack_key(options->pack, definition);
    }
    number_option(options, OPTION_CONCURRENCY, definition->concurrency, defaults.concurrency);
    if (option_begins(options, OPTION_ATTEMPTS, definition->attempts != defaults.attempts)) {
        pack_uint(options->pack, definition->attempts); // 0 is a value, too
    }
    number_option(options, OPTION_ACK_WAIT_MS, definition->ack_wait_ms, defaults.ack_wait_ms);
    number_option(options, OPTION_CHECKPOINT_EVERY, definition->checkpoint_every,
                  defaults.checkpoint_every);
    number_option(options, OPTION_CHECKPOINT_AFTER_MS, definition->checkpoint_after_ms,
                  defaults.checkpoint_after_ms);
    number_option(options, OPTION_QUEUE, definition->queue, defaults.queue);
    if (option_begins(options, OPTION_TRANSIENT, definition->is_transient)) {
        pack_bool(options->pack, true);
    }
    if (option_begins(options, OPTION_NUMBERED, definition->is_numbered)) {
        pack_bool(options->pack, true);
    }
    if (option_begins(options, OPTION_RETRY_DELAY_MS,
                      definition->backoff.delay_ms > 0 || definition->backoff.is_none)) {
        pack_uint(options->pack, definition->backoff.delay_ms);
    }
    number_option(options, OPTION_RETRY_DELAY_MAX_MS, definition->backoff.max_ms, 0);
    if (option_begins(options, OPTION_ATTRIBUTES_ANY, any_count > 0)) {
        pack_attributes(options->pack, definition->attributes, count, true);
    }
}

static void pack_attach(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_attach *attach = &request->attach;
    struct options options = {0};
    bool has_rights = attach->rights.length > 0;
    bool has_client = has_rights || attach->client.length > 0;
    pack_envelope(pack, request, out, has_client + has_rights);
    pack_after(pack, &attach->after);
    pack_text(pack, attach->name);
    for (int pass = 0; pass < 2; pass++) {
        filter_options(&options, &attach->definition, &attach->start);
        consumer_options(&options, attach);
        group_options(&options, &attach->definition);
        if (pass == 0) {
            pack_map(pack, options.count);
            options.pack = pack;
        }
    }
    if (has_client) {
        pack_text(pack, attach->client);
    }
    if (has_rights) {
        pack_bin(pack, attach->rights);
    }
}

static uint32_t elements_after_rights(const struct request_subscriptions *subscriptions)
{
    if (subscriptions->which == SUBSCRIPTIONS_REPORT) {
        return subscriptions->skips.is_given ? 3 : 2;
    }
    if (subscriptions->which == SUBSCRIPTIONS_TUNE) {
        return tuning_has_more(&subscriptions->tuning) ? 2 : 1;
    }
    return subscriptions->shows_queue ? 2 : subscriptions->shows_backoff;
}

static void pack_subscriptions(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_subscriptions *subscriptions = &request->subscriptions;
    struct options options = {0};
    bool is_report = subscriptions->which == SUBSCRIPTIONS_REPORT;
    bool is_tuning = subscriptions->which == SUBSCRIPTIONS_TUNE;
    uint32_t after_rights = elements_after_rights(subscriptions);
    bool has_rights = after_rights > 0 || subscriptions->rights.length > 0;
    pack_envelope(pack, request, out, has_rights + after_rights);
    pack_after(pack, &subscriptions->after);
    pack_uint(pack, is_tuning && after_rights > 1
                        ? WIRE_TUNE_MORE
                        : subscriptions->mode * CHANGE_MODE_FACTOR + subscriptions->which);
    pack_text(pack, subscriptions->name);
    pack_text(pack, subscriptions->after_name);
    for (int pass = 0; pass < 2; pass++) {
        filter_options(&options, &subscriptions->definition, &subscriptions->start);
        group_options(&options, &subscriptions->definition);
        if (pass == 0) {
            pack_map(pack, options.count);
            options.pack = pack;
        }
    }
    if (has_rights) {
        pack_bin(pack, subscriptions->rights);
    }
    if (is_report) {
        pack_text(pack, subscriptions->reason);
        pack_bool(pack, subscriptions->has_ended);
        pack_skips(pack, &subscriptions->skips);
    } else if (is_tuning) {
        uint8_t tuning[TUNING_LENGTH];
        tuning_encode(&subscriptions->tuning, tuning);
        pack_bin(pack, bytes_of(tuning, sizeof tuning));
        if (after_rights > 1) {
            tuning_encode_more(&subscriptions->tuning, tuning);
            pack_bin(pack, bytes_of(tuning, TUNING_MORE_LENGTH));
        }
    } else if (after_rights > 0) {
        pack_bool(pack, subscriptions->shows_backoff);
        if (subscriptions->shows_queue) {
            pack_bool(pack, true);
        }
    }
}

static void pack_id_or_nil(struct pack *pack, struct event_id id)
{
    if (event_id_is_none(id)) {
        pack_nil(pack);
    } else {
        envelope_pack_event_id(pack, id);
    }
}

static void pack_ack(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_ack *ack = &request->ack;
    pack_envelope(pack, request, out, 0);
    pack_nil(pack);
    pack_uint(pack, ack->attachment);
    pack_id_or_nil(pack, ack->up_to);
    pack_bin(pack, ack->ranges);
}

static void pack_nack(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_nack *nack = &request->nack;
    pack_envelope(pack, request, out, 0);
    pack_nil(pack);
    pack_uint(pack, nack->attachment);
    pack_bin(pack, nack->ranges);
    pack_uint(pack, nack->delay_ms);
    pack_text(pack, nack->reason);
}

static void pack_extend(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_extend *extend = &request->extend;
    pack_envelope(pack, request, out, 0);
    pack_nil(pack);
    pack_uint(pack, extend->attachment);
    pack_bin(pack, extend->ranges);
    pack_bool(pack, extend->is_leaving);
}

static void pack_take(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_take *take = &request->take;
    uint32_t optional = take->bytes_max > 0 ? 2 : take->per_key_max > 0;
    pack_envelope(pack, request, out, optional);
    pack_after(pack, &take->after);
    pack_text(pack, take->name);
    pack_bin(pack, take->holder);
    pack_uint(pack, take->events_max);
    pack_uint(pack, take->wait_ms);
    pack_text(pack, take->client);
    pack_bin(pack, take->rights);
    pack_bool(pack, take->is_named);
    if (optional >= 1) {
        pack_uint(pack, take->per_key_max);
    }
    if (optional >= 2) {
        pack_uint(pack, take->bytes_max);
    }
}

static void pack_settle(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_settle *settle = &request->settle;
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &settle->after);
    pack_text(pack, settle->name);
    pack_uint(pack, settle->which);
    pack_bin(pack, settle->leases);
    pack_uint(pack, settle->delay_ms);
    pack_text(pack, settle->reason);
    pack_bin(pack, settle->rights);
}

static void pack_pending(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_pending *pending = &request->pending;
    pack_envelope(pack, request, out, 0);
    pack_after(pack, &pending->after);
    pack_text(pack, pending->name);
    pack_uint(pack, pending->which);
    pack_bin(pack, pending->holder);
    pack_bin(pack, pending->ids);
    envelope_pack_pending_id(pack, pending->first);
    envelope_pack_pending_id(pack, pending->last);
    pack_uint(pack, pending->events_max);
    pack_uint(pack, pending->idle_min_ms);
    pack_bool(pack, pending->is_rows_only);
    pack_bin(pack, pending->rights);
}

static void pack_access(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_access *access = &request->access;
    pack_envelope(pack, request, out, 0);
    pack_uint(pack, access->which);
    pack_text(pack, access->name);
    pack_bin(pack, access->rights);
    pack_uint(pack, access->expires_ms);
}

static void pack_strand(struct pack *pack, const struct request *request, struct buffer *out)
{
    pack_envelope(pack, request, out, 0);
    pack_uint(pack, request->strand.actor);
    pack_uint(pack, request->strand.after);
}

static void pack_remove(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_remove *remove = &request->remove;
    pack_envelope(pack, request, out, remove->is_tree ? 2 : remove->clock_ms != 0);
    pack_after(pack, &remove->after);
    pack_id_or_nil(pack, remove->event);
    pack_text(pack, remove->name);
    pack_id_or_nil(pack, remove->before_id);
    pack_uint(pack, remove->before_time_ms);
    pack_bool(pack, remove->is_now);
    pack_bool(pack, remove->is_dry_run);
    if (remove->clock_ms != 0 || remove->is_tree) {
        pack_uint(pack, remove->clock_ms);
    }
    if (remove->is_tree) {
        pack_bool(pack, true);
    }
}

static void pack_retention(struct pack *pack, const struct request *request, struct buffer *out)
{
    const struct request_retention *retention = &request->retention;
    bool has_done_by = retention->which == RETENTION_SET && retention->policy.done_by.length > 0;
    bool lists_done_by = retention->which == RETENTION_LIST && retention->lists_done_by;
    bool has_after_done = has_done_by && retention->policy.keep_after_done_ms != 0;
    bool lists_after_done = lists_done_by && retention->lists_after_done;
    pack_envelope(pack, request, out,
                  has_done_by ? (uint32_t)DONE_BY_ELEMENTS + has_after_done
                              : (uint32_t)lists_done_by + lists_after_done);
    pack_uint(pack, has_done_by ? RETENTION_SET_DONE_BY : (unsigned)retention->which);
    pack_text(pack, retention->policy.glob);
    pack_uint(pack, retention->policy.age_ms);
    pack_uint(pack, retention->policy.events);
    pack_uint(pack, retention->policy.bytes);
    pack_uint(pack, retention->policy.last);
    pack_bool(pack, retention->is_dry_run);
    if (has_done_by) {
        pack_text(pack, retention->policy.done_by);
        pack_uint(pack, retention->policy.keep_ms);
    } else if (lists_done_by) {
        pack_bool(pack, true);
    }
    if (has_after_done) {
        pack_uint(pack, retention->policy.keep_after_done_ms);
    } else if (lists_after_done) {
        pack_bool(pack, true);
    }
}

// --- All of them -------------------------------------------------------------------------------

static void pack_other(struct pack *pack, const struct request *request, struct buffer *out)
{
    if (request->kind == REQUEST_REMOVE) {
        pack_remove(pack, request, out);
    } else if (request->kind == REQUEST_PARKED) {
        pack_envelope(pack, request, out, 0);
        pack_after(pack, &request->parked.after);
        pack_uint(pack, request->parked.which);
        pack_text(pack, request->parked.name);
        pack_bin(pack, request->parked.ids);
    } else if (request->kind == REQUEST_ERASE) {
        pack_envelope(pack, request, out, 0);
        envelope_pack_event_id(pack, request->erase.removal);
        pack_uint(pack, request->erase.timeout_ms);
    } else if (request->kind == REQUEST_CLUSTER) {
        pack_cluster(pack, request, out);
    } else if (request->kind == REQUEST_STRAND) {
        pack_strand(pack, request, out);
    } else if (request->kind == REQUEST_ACCESS) {
        pack_access(pack, request, out);
    } else if (request->kind == REQUEST_TAKE) {
        pack_take(pack, request, out);
    } else if (request->kind == REQUEST_EXTEND) {
        pack_extend(pack, request, out);
    } else if (request->kind == REQUEST_SETTLE) {
        pack_settle(pack, request, out);
    } else if (request->kind == REQUEST_PENDING) {
        pack_pending(pack, request, out);
    } else if (request->kind == REQUEST_TIMERS) {
        pack_envelope(pack, request, out, 0);
        pack_after(pack, &request->timers.after);
        pack_timers(pack, &request->timers);
    } else {
        pack_retention(pack, request, out);
    }
}

static void pack_request(struct pack *pack, const struct request *request, struct buffer *out)
{
    switch (request->kind) {
    case REQUEST_HELLO:
        pack_hello(pack, request, out);
        break;
    case REQUEST_PING:
        pack_ping(pack, request, out);
        break;
    case REQUEST_STOP:
    case REQUEST_STATUS:
    case REQUEST_BARRIER:
        pack_envelope(pack, request, out, 0);
        break;
    case REQUEST_PRODUCE:
        pack_produce(pack, request, out);
        break;
    case REQUEST_NUMBERED:
        pack_numbered(pack, request, out);
        break;
    case REQUEST_VERSION:
        pack_version(pack, request, out);
        break;
    case REQUEST_PAGE:
        pack_page(pack, request, out);
        break;
    case REQUEST_SUBSCRIBE:
        pack_subscribe(pack, request, out);
        break;
    case REQUEST_CREDIT:
        pack_credit(pack, request, out);
        break;
    case REQUEST_GET:
        pack_get(pack, request, out);
        break;
    case REQUEST_LAST:
        pack_last(pack, request, out);
        break;
    case REQUEST_NEIGHBOR:
        pack_neighbor(pack, request, out);
        break;
    case REQUEST_NAMESPACES:
        pack_namespaces(pack, request, out);
        break;
    case REQUEST_ATTACH:
        pack_attach(pack, request, out);
        break;
    case REQUEST_ACK:
        pack_ack(pack, request, out);
        break;
    case REQUEST_NACK:
        pack_nack(pack, request, out);
        break;
    case REQUEST_SUBSCRIPTIONS:
        pack_subscriptions(pack, request, out);
        break;
    case REQUEST_CLUSTER:
    case REQUEST_STRAND:
    case REQUEST_ACCESS:
    case REQUEST_REMOVE:
    case REQUEST_PARKED:
    case REQUEST_ERASE:
    case REQUEST_RETENTION:
    case REQUEST_TAKE:
    case REQUEST_EXTEND:
    case REQUEST_SETTLE:
    case REQUEST_PENDING:
    case REQUEST_TIMERS:
        pack_other(pack, request, out);
    }
}

int request_encode(const struct request *request, struct buffer *out)
{
    assert(request->id != 0);
    struct pack pack;
    pack_request(&pack, request, out);
    return envelope_finish(&pack, 0);
}

int request_encode_head(const struct request *request, size_t events_length, struct buffer *out)
{
    assert(request->id != 0 && request->kind == REQUEST_PRODUCE);
    struct pack pack;
    pack_produce_head(&pack, request, out, events_length);
    return envelope_finish(&pack, events_length + produce_tail_length(&request->produce));
}

int request_encode_tail(const struct request *request, struct buffer *out)
{
    assert(request->kind == REQUEST_PRODUCE);
    struct pack pack;
    pack_init(&pack, out);
    pack_produce_tail(&pack, &request->produce);
    return pack_finish(&pack);
}
