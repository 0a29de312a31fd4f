// Numbers are drawn by their length in bits, so that every msgpack form of an integer turns up;
// texts and bins by lengths around the limits of their forms. Optional parts are there half of the
// time.

#include "tests/unit/proto/wire/sample_message.h"

#include <check.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/subscriptions/position.h"
#include "tests/unit/proto/model/sample_definition.h"
#include "tests/unit/proto/wire/sample_values.h"

const enum request_kind REQUEST_KINDS[] = {
    REQUEST_HELLO,         REQUEST_PING,    REQUEST_PRODUCE, REQUEST_SUBSCRIBE, REQUEST_CREDIT,
    REQUEST_STOP,          REQUEST_GET,     REQUEST_LAST,    REQUEST_NEIGHBOR,  REQUEST_NAMESPACES,
    REQUEST_STATUS,        REQUEST_CLUSTER, REQUEST_ATTACH,  REQUEST_ACK,       REQUEST_NACK,
    REQUEST_SUBSCRIPTIONS, REQUEST_EXTEND,  REQUEST_ACCESS,  REQUEST_STRAND,    REQUEST_NUMBERED,
    REQUEST_BARRIER,       REQUEST_VERSION, REQUEST_PAGE,    REQUEST_REMOVE,    REQUEST_RETENTION,
    REQUEST_TAKE,          REQUEST_SETTLE,  REQUEST_PENDING, REQUEST_PARKED,    REQUEST_ERASE,
    REQUEST_TIMERS,
};
const size_t REQUEST_KINDS_COUNT = sizeof REQUEST_KINDS / sizeof REQUEST_KINDS[0];

const enum reply_kind REPLY_KINDS[] = {
    REPLY_HELLO,         REPLY_PONG,        REPLY_PRODUCED,
    REPLY_SUBSCRIBED,    REPLY_EVENTS,      REPLY_NAMESPACES,
    REPLY_STATUS,        REPLY_ERROR,       DELIVERY_CHUNKS,
    DELIVERY_SLICES,     DELIVERY_MARK,     DELIVERY_END,
    REPLY_CLUSTER,       REPLY_ATTACHED,    REPLY_ACKED,
    REPLY_SUBSCRIPTIONS, DELIVERY_ASSIGNED, DELIVERY_ASSIGNED_CHUNKS,
    REPLY_ACCESS,        REPLY_STRAND,      REPLY_NUMBERED,
    REPLY_BARRIER,       REPLY_VERSION,     REPLY_REMOVED,
    REPLY_RETENTION,     REPLY_TAKEN,       REPLY_SETTLED,
    REPLY_PENDING,       REPLY_TIMERS,
};
const size_t REPLY_KINDS_COUNT = sizeof REPLY_KINDS / sizeof REPLY_KINDS[0];

void sample_init(struct sample *sample, uint64_t seed)
{
    *sample = (struct sample){.arena = malloc(SAMPLE_ARENA_BYTES)};
    ck_assert_ptr_nonnull(sample->arena);
    random_init(&sample->random, seed);
}

void sample_deinit(struct sample *sample)
{
    free(sample->arena);
}

static struct request_after after(struct sample *sample)
{
    if (toss(sample)) {
        return (struct request_after){0};
    }
    return (struct request_after){.cursor = cursor(sample), .timeout_ms = number32(sample)};
}

static uint32_t filter(struct sample *sample, struct filter_entry *entries)
{
    uint32_t count = (uint32_t)random_below(&sample->random, 4);
    if (random_below(&sample->random, 16) == 0) {
        count = PATTERNS_TOTAL_MAX;
    }
    for (uint32_t i = 0; i < count; i++) {
        size_t length = random_below(&sample->random, 300);
        entries[i] = (struct filter_entry){.text = keep(sample, length), .is_exact = toss(sample)};
        entries[i].dots = !entries[i].is_exact && toss(sample) ? DOTS_MATCHED : DOTS_SKIPPED;
    }
    return count;
}

static void sample_subscribe(struct sample *sample, struct request_subscribe *subscribe)
{
    subscribe->after = after(sample);
    subscribe->entries_count = filter(sample, subscribe->entries);
    subscribe->start = (enum start_kind)random_below(&sample->random, START_LAST + 1);
    subscribe->start_id = event_id(sample);
    subscribe->start_cursor = cursor(sample);
    subscribe->start_time_ms = number(sample, 64);
    subscribe->start_last = number(sample, 64);
    subscribe->end = (enum end_kind)random_below(&sample->random, END_CURSOR + 1);
    subscribe->end_cursor = cursor(sample);
    subscribe->limit = number(sample, 64);
    subscribe->credit_bytes = number(sample, 64);
    subscribe->heartbeat_ms = number32(sample);
    subscribe->is_stable_order = toss(sample);
    subscribe->wants_marks = toss(sample);
    subscribe->safe_point_events = toss(sample) ? 1000 : 0;
    subscribe->attributes_count = (uint32_t)random_below(&sample->random, 4);
    if (random_below(&sample->random, 16) == 0) {
        subscribe->attributes_count = ATTRIBUTE_MATCHES_MAX;
    }
    for (uint32_t i = 0; i < subscribe->attributes_count; i++) {
        subscribe->attributes[i].name = keep(sample, random_below(&sample->random, 300));
        subscribe->attributes[i].value = keep(sample, random_below(&sample->random, 300));
        subscribe->attributes[i].is_any = i >= 2;
    }
    subscribe->timestamp_min_ms = number(sample, 64);
    subscribe->number_min = number(sample, 64);
    subscribe->before_time_ms = number(sample, 64);
    subscribe->is_latest = toss(sample);
    subscribe->accounted = bytes_up_to(sample, 40);
    subscribe->before_id = toss(sample)
                               ? (struct event_id){.counter = number(sample, 62) + 1, .actor = 7}
                               : (struct event_id){0};
}

static struct request_start start(struct sample *sample)
{
    if (random_below(&sample->random, START_AT_NUMBER) == 0) {
        return (struct request_start){.kind = START_AT_NUMBER, .number = number(sample, 64)};
    }
    return (struct request_start){
        .kind = (enum start_kind)random_below(&sample->random, START_AT_TIME + 1),
        .id = event_id(sample),
        .cursor = cursor(sample),
        .time_ms = number(sample, 64),
    };
}

static void sample_attach(struct sample *sample, struct request_attach *attach)
{
    attach->after = after(sample);
    attach->name = bytes_up_to(sample, 256);
    attach->in_flight = (uint32_t)number(sample, 14);
    attach->credit_bytes = number(sample, 64);
    attach->heartbeat_ms = number32(sample);
    attach->create = toss(sample);
    attach->client = bytes_up_to(sample, 300);
    attach->rights = bytes_up_to(sample, 300);
    attach->start = start(sample);
    sample_definition(&sample->random, &attach->definition);
}

static void sample_subscriptions(struct sample *sample, struct request_subscriptions *subscriptions)
{
    subscriptions->after = after(sample);
    subscriptions->which =
        (enum subscriptions_request_kind)random_below(&sample->random, SUBSCRIPTIONS_TUNE + 1);
    bool is_tuning = subscriptions->which == SUBSCRIPTIONS_TUNE;
    subscriptions->tuning = (struct tuning){0};
    if (is_tuning) {
        tuning_set(&subscriptions->tuning,
                   (enum tuning_option)random_below(&sample->random, TUNING_OPTIONS), 7);
    }
    subscriptions->shows_backoff = subscriptions->which <= SUBSCRIPTIONS_SHOW && toss(sample);
    subscriptions->shows_queue = subscriptions->which <= SUBSCRIPTIONS_SHOW && toss(sample);
    subscriptions->mode =
        is_tuning || !subscriptions_is_change(subscriptions->which)
            ? CHANGE_PLAIN
            : (enum change_mode)random_below(&sample->random, CHANGE_HARMLESS + 1);
    subscriptions->name = bytes_up_to(sample, 256);
    subscriptions->after_name = bytes_up_to(sample, 256);
    subscriptions->rights = toss(sample) ? bytes_up_to(sample, 300) : (struct bytes){0};
    bool is_report = subscriptions->which == SUBSCRIPTIONS_REPORT;
    subscriptions->reason = is_report ? bytes_up_to(sample, 300) : (struct bytes){0};
    subscriptions->has_ended = is_report && toss(sample);
    subscriptions->skips = (struct request_skips){0};
    if (is_report && toss(sample)) {
        subscriptions->skips.is_given = true;
        subscriptions->skips.total = random_below(&sample->random, UINT64_MAX);
        subscriptions->skips.in_row = random_below(&sample->random, UINT32_MAX);
        subscriptions->skips.age_ms = random_below(&sample->random, UINT32_MAX);
        subscriptions->skips.reason = bytes_up_to(sample, 300);
    }
    subscriptions->start = start(sample);
    sample_definition(&sample->random, &subscriptions->definition);
}

static struct bytes ranges(struct sample *sample)
{
    struct buffer encoded = {0};
    for (uint64_t left = random_below(&sample->random, 4); left > 0; left--) {
        struct done_range range = {.actor = (uint16_t)(1 + number(sample, 16) % ACTORS_MAX)};
        range.first = 1 + number(sample, 60);
        range.last = range.first + number(sample, 60);
        ck_assert_int_eq(done_range_append(&encoded, &range), 0);
    }
    struct bytes kept = keep(sample, encoded.length);
    if (encoded.length > 0) {
        memcpy(sample->arena + sample->used - encoded.length, encoded.data, encoded.length);
    }
    buffer_deinit(&encoded);
    return kept;
}

static void sample_cluster(struct sample *sample, struct request_cluster *cluster)
{
    *cluster = (struct request_cluster){
        .which = (enum cluster_request_kind)random_below(&sample->random, CLUSTER_UPGRADE + 1),
        .actor = (uint16_t)number(sample, 16),
        .first = number(sample, 63),
        .last = number(sample, 63),
        .is_forced = toss(sample),
    };
}

static void sample_ack(struct sample *sample, struct request_ack *ack)
{
    ack->attachment = number(sample, 64);
    ack->up_to = toss(sample) ? event_id(sample) : (struct event_id){0};
    ack->ranges = ranges(sample);
}

static void sample_nack(struct sample *sample, struct request_nack *nack)
{
    nack->attachment = number(sample, 64);
    nack->ranges = ranges(sample);
    nack->delay_ms = number32(sample);
    nack->reason = bytes_up_to(sample, 300);
    nack->parks = toss(sample);
}

static void sample_last(struct sample *sample, struct request_last *last)
{
    last->after = after(sample);
    last->entries_count = filter(sample, last->entries);
    last->events_max = number32(sample);
}

static void sample_extend(struct sample *sample, struct request_extend *extend)
{
    struct request_nack nack;
    sample_nack(sample, &nack);
    *extend = (struct request_extend){
        .attachment = nack.attachment,
        .ranges = nack.ranges,
        .is_leaving = random_below(&sample->random, 2) == 0,
    };
}

static void sample_neighbor(struct sample *sample, struct request_neighbor *neighbor)
{
    neighbor->after = after(sample);
    neighbor->which = (enum neighbor_kind)random_below(&sample->random, 3);
    neighbor->event = event_id(sample);
    neighbor->entries_count = filter(sample, neighbor->entries);
}

static struct last_id last_id(struct sample *sample)
{
    struct last_id last = {0};
    if (toss(sample)) {
        last.id = (struct event_id){.counter = number32(sample), .actor = 7};
        for (size_t i = 0; i < sizeof last.cluster.bytes; i++) {
            last.cluster.bytes[i] = (uint8_t)number32(sample);
        }
    }
    return last;
}

struct lane_attempt sample_attempt(struct sample *sample)
{
    struct lane_attempt attempt = {.first = 1 + number(sample, 62)};
    attempt.number = attempt.first + (toss(sample) ? number(sample, 62) : 0);
    store_be64(attempt.lane.bytes, number(sample, 64));
    store_be64(attempt.lane.bytes + 8, number(sample, 64));
    return attempt;
}

static struct produce_tag tag(struct sample *sample)
{
    struct produce_tag result = {.attempt = sample_attempt(sample)};
    if (lane_attempt_is_repeat(&result.attempt)) {
        result.age_ms = number32(sample);
        result.nodes_count = (uint32_t)random_below(&sample->random, REPEAT_NODES_MAX + 1);
    }
    for (uint32_t i = 0; i < result.nodes_count; i++) {
        store_be64(result.nodes[i].bytes + 8, number(sample, 64));
    }
    return result;
}

static void sample_produce(struct sample *sample, struct request_produce *produce)
{
    *produce = (struct request_produce){
        .after = after(sample),
        .events_count = number32(sample),
        .events = bytes_up_to(sample, 65536),
        .replicas = toss(sample) ? number32(sample) : 0,
        .replicas_timeout_ms = toss(sample) ? number32(sample) : 0,
        .last_id = last_id(sample),
        .is_separate = toss(sample),
        .tag = toss(sample) ? tag(sample) : (struct produce_tag){0},
        .local_key = toss(sample) ? bytes_up_to(sample, 255) : (struct bytes){0},
    };
}

static void sample_access(struct sample *sample, struct request_access *access)
{
    *access = (struct request_access){
        .which = (enum access_request_kind)random_below(&sample->random, ACCESS_DELETE_SESSION + 1),
        .name = bytes_up_to(sample, 64),
        .rights = bytes_up_to(sample, 300),
        .expires_ms = number(sample, 64),
    };
}

static void sample_namespaces(struct sample *sample, struct request_namespaces *namespaces)
{
    *namespaces = (struct request_namespaces){
        .after = after(sample),
        .pattern = bytes_up_to(sample, PATTERN_BYTES_MAX),
        .dots = toss(sample) ? DOTS_MATCHED : DOTS_SKIPPED,
        .after_name = bytes_up_to(sample, NAMESPACE_BYTES_MAX),
        .page_max = number32(sample),
    };
}

void sample_conditions(struct sample *sample, struct produce_conditions *conditions)
{
    *conditions = (struct produce_conditions){0};
    conditions->expect = (enum expect_kind)random_below(&sample->random, EXPECT_VERSION + 1);
    if (conditions->expect == EXPECT_VERSION) {
        conditions->version = number(sample, 64);
    }
    conditions->producer_kind =
        (enum producer_kind)random_below(&sample->random, PRODUCER_NAMED + 1);
    if (conditions->producer_kind != PRODUCER_NONE) {
        conditions->producer = bytes_up_to(sample, 300);
    }
    if (conditions->producer_kind == PRODUCER_NAMED) {
        conditions->epoch = number(sample, 64);
        conditions->sequence = number(sample, 64);
    }
}

static void sample_numbered(struct sample *sample, struct request_numbered *numbered)
{
    numbered->after = after(sample);
    numbered->events_count = number32(sample);
    numbered->events = bytes_up_to(sample, 65536);
    sample_conditions(sample, &numbered->conditions);
    numbered->steps = bytes_up_to(sample, 300);
    numbered->last_id = last_id(sample);
}

static void sample_page(struct sample *sample, struct request_page *page)
{
    page->after = after(sample);
    page->name = bytes_up_to(sample, 300);
    page->last = number(sample, 64);
    page->events_max = number32(sample);
}

static void sample_version(struct sample *sample, struct request_version *version)
{
    version->after = after(sample);
    version->name = bytes_up_to(sample, 300);
    version->producer = bytes_up_to(sample, 300);
}

static void sample_hello(struct sample *sample, struct request *request_out)
{
    request_out->hello = (struct request_hello){
        .version_min = number32(sample),
        .version_max = number32(sample),
        .client_name = bytes_up_to(sample, NAME_BYTES_MAX),
        .features = number32(sample),
        .token = toss(sample) ? keep(sample, TOKEN_LENGTH) : (struct bytes){0},
    };
}

static void sample_strand(struct sample *sample, struct request *request_out)
{
    request_out->strand.actor = (uint16_t)number(sample, 16);
    request_out->strand.after = number(sample, 64);
}

static void sample_remove(struct sample *sample, struct request_remove *remove)
{
    remove->after = after(sample);
    remove->event = toss(sample) ? event_id(sample) : (struct event_id){0};
    remove->name = bytes_up_to(sample, 300);
    remove->before_id = toss(sample) ? event_id(sample) : (struct event_id){0};
    remove->before_time_ms = number(sample, 64);
    remove->clock_ms = toss(sample) ? number(sample, 64) : 0;
    remove->is_now = toss(sample);
    remove->is_tree = toss(sample);
    remove->is_dry_run = toss(sample);
}

static void sample_retention(struct sample *sample, struct request_retention *retention)
{
    retention->which =
        (enum retention_request_kind)random_below(&sample->random, RETENTION_DELETE + 1);
    retention->policy.glob = bytes_up_to(sample, 300);
    retention->policy.age_ms = number(sample, 64);
    retention->policy.events = number(sample, 64);
    retention->policy.bytes = number(sample, 64);
    retention->policy.last = number(sample, 64);
    retention->is_dry_run = toss(sample);
    bool has_done_by = retention->which == RETENTION_SET && toss(sample);
    retention->policy.done_by = bytes_of_text(has_done_by ? "mail/audit" : "");
    retention->policy.keep_ms = has_done_by ? number(sample, 64) : 0;
    retention->lists_done_by = retention->which == RETENTION_LIST && toss(sample);
    retention->policy.keep_after_done_ms = has_done_by && toss(sample) ? number(sample, 64) : 0;
    retention->lists_after_done = retention->lists_done_by && toss(sample);
}

static void sample_take(struct sample *sample, struct request_take *take)
{
    take->after = after(sample);
    take->name = bytes_up_to(sample, 300);
    take->holder = bytes_up_to(sample, 300);
    take->events_max = number32(sample);
    take->wait_ms = number32(sample);
    take->client = bytes_up_to(sample, 300);
    take->rights = bytes_up_to(sample, 300);
    take->is_named = toss(sample);
    take->per_key_max = toss(sample) ? take->events_max : 0;
    take->bytes_max = toss(sample) ? take->wait_ms : 0;
}

static void sample_pending(struct sample *sample, struct request_pending *pending)
{
    pending->after = after(sample);
    pending->name = bytes_up_to(sample, 300);
    pending->which = (enum pending_kind)random_below(&sample->random, PENDING_DELETE_HOLDER + 1);
    pending->holder = bytes_up_to(sample, 300);
    pending->ids = bytes_up_to(sample, 65536);
    pending->first = pending_id(sample);
    pending->last = pending_id(sample);
    pending->events_max = number32(sample);
    pending->idle_min_ms = number(sample, 64);
    pending->is_rows_only = toss(sample);
    pending->rights = bytes_up_to(sample, 300);
}

static void sample_settle(struct sample *sample, struct request_settle *settle)
{
    settle->after = after(sample);
    settle->name = bytes_up_to(sample, 300);
    settle->which = (enum settle_kind)random_below(&sample->random, SETTLE_PARK + 1);
    settle->leases = bytes_up_to(sample, 65536);
    settle->delay_ms = number32(sample);
    settle->reason = bytes_up_to(sample, 300);
    settle->rights = bytes_up_to(sample, 300);
}

static void sample_timers(struct sample *sample, struct request_timers *timers)
{
    timers->after = after(sample);
    timers->which = toss(sample) ? TIMERS_LIST : TIMERS_SHOW;
    timers->entries_count = filter(sample, timers->entries);
    timers->id = toss(sample) ? event_id(sample) : (struct event_id){0};
    timers->from = bytes_up_to(sample, 300);
    timers->rows_max = number32(sample);
}

static void sample_other(struct sample *sample, struct request *request_out)
{
    if (request_out->kind == REQUEST_REMOVE) {
        sample_remove(sample, &request_out->remove);
    } else if (request_out->kind == REQUEST_PARKED) {
        request_out->parked = (struct request_parked){
            .which = (enum parked_request_kind)random_below(&sample->random, PARKED_DISCARD + 1),
            .name = bytes_of_text("mail"),
            .ids = ranges(sample), // the codec takes any bytes
        };
    } else if (request_out->kind == REQUEST_PAGE) {
        sample_page(sample, &request_out->page);
    } else if (request_out->kind == REQUEST_ERASE) {
        request_out->erase = (struct request_erase){event_id(sample), number32(sample)};
    } else if (request_out->kind == REQUEST_TIMERS) {
        sample_timers(sample, &request_out->timers);
    } else if (request_out->kind == REQUEST_STRAND) {
        sample_strand(sample, request_out);
    } else if (request_out->kind == REQUEST_ACCESS) {
        sample_access(sample, &request_out->access);
    } else if (request_out->kind == REQUEST_TAKE) {
        sample_take(sample, &request_out->take);
    } else if (request_out->kind == REQUEST_EXTEND) {
        sample_extend(sample, &request_out->extend);
    } else if (request_out->kind == REQUEST_SETTLE) {
        sample_settle(sample, &request_out->settle);
    } else if (request_out->kind == REQUEST_PENDING) {
        sample_pending(sample, &request_out->pending);
    } else {
        sample_retention(sample, &request_out->retention);
    }
}

static void sample_fields(struct sample *sample, struct request *request_out)
{
    switch (request_out->kind) {
    case REQUEST_PING:
        request_out->ping.last_id = last_id(sample);
        return;
    case REQUEST_BARRIER:
    case REQUEST_STOP:
    case REQUEST_STATUS:
        return;
    case REQUEST_HELLO:
        sample_hello(sample, request_out);
        return;
    case REQUEST_PRODUCE:
        sample_produce(sample, &request_out->produce);
        return;
    case REQUEST_CLUSTER:
        sample_cluster(sample, &request_out->cluster);
        return;
    case REQUEST_SUBSCRIBE:
        sample_subscribe(sample, &request_out->subscribe);
        return;
    case REQUEST_CREDIT:
        request_out->credit.bytes = number(sample, 64);
        return;
    case REQUEST_GET:
        request_out->get = (struct request_get){.after = after(sample), .event = event_id(sample)};
        return;
    case REQUEST_LAST:
        sample_last(sample, &request_out->last);
        return;
    case REQUEST_NEIGHBOR:
        sample_neighbor(sample, &request_out->neighbor);
        return;
    case REQUEST_NAMESPACES:
        sample_namespaces(sample, &request_out->namespaces);
        return;
    case REQUEST_ATTACH:
        sample_attach(sample, &request_out->attach);
        return;
    case REQUEST_ACK:
        sample_ack(sample, &request_out->ack);
        return;
    case REQUEST_NACK:
        sample_nack(sample, &request_out->nack);
        return;
    case REQUEST_SUBSCRIPTIONS:
        sample_subscriptions(sample, &request_out->subscriptions);
        return;
    case REQUEST_NUMBERED:
        sample_numbered(sample, &request_out->numbered);
        return;
    case REQUEST_VERSION:
        sample_version(sample, &request_out->version);
        return;
    case REQUEST_PAGE:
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
        sample_other(sample, request_out);
        return;
    }
}

void sample_request(struct sample *sample, enum request_kind kind, struct request *request_out)
{
    sample->used = 0;
    memset(request_out, 0, sizeof *request_out);
    request_out->kind = kind;
    request_out->id = number(sample, 64) | 1;
    sample_fields(sample, request_out);
}
