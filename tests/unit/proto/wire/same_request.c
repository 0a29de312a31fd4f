// Field by field, so that a failure names the field. Fields that a kind does not use are ignored.

#include <check.h>

#include "tests/unit/proto/wire/same_values.h"
#include "tests/unit/proto/wire/sample_message.h"

static void assert_same_last_id(const struct last_id *a, const struct last_id *b)
{
    ck_assert_int_eq(event_id_compare(a->id, b->id), 0);
    ck_assert(uuid_equal(&a->cluster, &b->cluster));
}

static void assert_same_after(const struct request_after *a, const struct request_after *b)
{
    assert_same_bytes(a->cursor, b->cursor);
    if (a->cursor.length > 0) {
        ck_assert_uint_eq(a->timeout_ms, b->timeout_ms);
    }
}

static void assert_same_filter(const struct filter_entry *a, uint32_t a_count,
                               const struct filter_entry *b, uint32_t b_count)
{
    ck_assert_uint_eq(a_count, b_count);
    for (uint32_t i = 0; i < a_count; i++) {
        ck_assert_int_eq(a[i].is_exact, b[i].is_exact);
        ck_assert_int_eq(a[i].dots, b[i].dots);
        assert_same_bytes(a[i].text, b[i].text);
    }
}

static void assert_same_start(const struct request_start *a, const struct request_start *b)
{
    ck_assert_int_eq(a->kind, b->kind);
    switch (a->kind) {
    case START_BEGINNING:
    case START_END:
    case START_LAST:
        return;
    case START_AT_AFTER_ID:
    case START_AT_ID:
        assert_same_id(a->id, b->id);
        return;
    case START_AT_CURSOR:
        assert_same_bytes(a->cursor, b->cursor);
        return;
    case START_AT_NUMBER:
        ck_assert_uint_eq(a->number, b->number);
        return;
    case START_AT_TIME:
        ck_assert_uint_eq(a->time_ms, b->time_ms);
        return;
    }
}

static struct request_start start_of(const struct request_subscribe *subscribe)
{
    return (struct request_start){
        .kind = subscribe->start,
        .id = subscribe->start_id,
        .cursor = subscribe->start_cursor,
        .time_ms = subscribe->start_time_ms,
    };
}

static void assert_same_subscribe(const struct request_subscribe *a,
                                  const struct request_subscribe *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_filter(a->entries, a->entries_count, b->entries, b->entries_count);
    struct request_start a_start = start_of(a);
    struct request_start b_start = start_of(b);
    assert_same_start(&a_start, &b_start);
    if (a->start == START_LAST) {
        ck_assert_uint_eq(a->start_last, b->start_last);
    }
    ck_assert_int_eq(a->end, b->end);
    if (a->end == END_CURSOR) {
        assert_same_bytes(a->end_cursor, b->end_cursor);
    }
    ck_assert_uint_eq(a->limit, b->limit);
    ck_assert_uint_eq(a->credit_bytes, b->credit_bytes);
    ck_assert_uint_eq(a->heartbeat_ms, b->heartbeat_ms);
    ck_assert_int_eq(a->is_stable_order, b->is_stable_order);
    ck_assert_int_eq(a->wants_marks, b->wants_marks);
    ck_assert_uint_eq(a->safe_point_events, b->safe_point_events);
    ck_assert_uint_eq(a->attributes_count, b->attributes_count);
    for (uint32_t i = 0; i < a->attributes_count; i++) {
        assert_same_bytes(a->attributes[i].name, b->attributes[i].name);
        assert_same_bytes(a->attributes[i].value, b->attributes[i].value);
        ck_assert_int_eq(a->attributes[i].is_any, b->attributes[i].is_any);
    }
    ck_assert_uint_eq(a->timestamp_min_ms, b->timestamp_min_ms);
    ck_assert_uint_eq(a->number_min, b->number_min);
    ck_assert_int_eq(a->is_latest, b->is_latest);
    ck_assert_int_eq(event_id_compare(a->before_id, b->before_id), 0);
    ck_assert_uint_eq(a->before_time_ms, b->before_time_ms);
    assert_same_bytes(a->accounted, b->accounted);
}

static void assert_same_neighbor(const struct request_neighbor *a, const struct request_neighbor *b)
{
    assert_same_after(&a->after, &b->after);
    ck_assert_int_eq(a->which, b->which);
    if (a->which != NEIGHBOR_FIRST) {
        assert_same_id(a->event, b->event);
    }
    assert_same_filter(a->entries, a->entries_count, b->entries, b->entries_count);
}

static void assert_same_attach(const struct request_attach *a, const struct request_attach *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->name, b->name);
    ck_assert_uint_eq(a->in_flight, b->in_flight);
    ck_assert_uint_eq(a->credit_bytes, b->credit_bytes);
    ck_assert_uint_eq(a->heartbeat_ms, b->heartbeat_ms);
    ck_assert_int_eq(a->create, b->create);
    assert_same_bytes(a->client, b->client);
    assert_same_bytes(a->rights, b->rights);
    assert_same_start(&a->start, &b->start);
    ck_assert(subscription_definition_equal(&a->definition, &b->definition));
}

static void assert_same_ack(const struct request_ack *a, const struct request_ack *b)
{
    ck_assert_uint_eq(a->attachment, b->attachment);
    assert_same_id(a->up_to, b->up_to);
    assert_same_bytes(a->ranges, b->ranges);
}

static void assert_same_nack(const struct request_nack *a, const struct request_nack *b)
{
    ck_assert_int_eq(a->parks, b->parks);
    ck_assert_uint_eq(a->attachment, b->attachment);
    assert_same_bytes(a->ranges, b->ranges);
    ck_assert_uint_eq(a->delay_ms, b->delay_ms);
    assert_same_bytes(a->reason, b->reason);
}

static void assert_same_subscriptions(const struct request_subscriptions *a,
                                      const struct request_subscriptions *b)
{
    assert_same_after(&a->after, &b->after);
    ck_assert_int_eq(a->which, b->which);
    ck_assert_int_eq(a->mode, b->mode);
    assert_same_bytes(a->name, b->name);
    assert_same_bytes(a->after_name, b->after_name);
    assert_same_bytes(a->rights, b->rights);
    assert_same_bytes(a->reason, b->reason);
    ck_assert_int_eq(a->has_ended, b->has_ended);
    ck_assert(a->skips.is_given == b->skips.is_given && a->skips.total == b->skips.total);
    ck_assert(a->skips.in_row == b->skips.in_row && a->skips.age_ms == b->skips.age_ms);
    assert_same_bytes(a->skips.reason, b->skips.reason);
    ck_assert_int_eq(a->shows_backoff, b->shows_backoff);
    ck_assert_int_eq(a->shows_queue, b->shows_queue);
    ck_assert_mem_eq(&a->tuning, &b->tuning, sizeof a->tuning);
    assert_same_start(&a->start, &b->start);
    ck_assert(subscription_definition_equal(&a->definition, &b->definition));
}

static void assert_same_extend(const struct request_extend *a, const struct request_extend *b)
{
    ck_assert_uint_eq(a->attachment, b->attachment);
    assert_same_bytes(a->ranges, b->ranges);
    ck_assert_int_eq(a->is_leaving, b->is_leaving);
}

static void assert_same_hello_request(const struct request_hello *a, const struct request_hello *b)
{
    ck_assert_uint_eq(a->version_min, b->version_min);
    ck_assert_uint_eq(a->version_max, b->version_max);
    assert_same_bytes(a->client_name, b->client_name);
    ck_assert_uint_eq(a->features, b->features);
    assert_same_bytes(a->token, b->token);
}

static void assert_same_access_request(const struct request_access *a,
                                       const struct request_access *b)
{
    ck_assert_int_eq(a->which, b->which);
    assert_same_bytes(a->name, b->name);
    assert_same_bytes(a->rights, b->rights);
    ck_assert_uint_eq(a->expires_ms, b->expires_ms);
}

static void assert_same_namespaces(const struct request_namespaces *a,
                                   const struct request_namespaces *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->pattern, b->pattern);
    ck_assert_int_eq(a->dots, b->dots);
    assert_same_bytes(a->after_name, b->after_name);
    ck_assert_uint_eq(a->page_max, b->page_max);
}

static void assert_same_strand(const struct request_strand *a, const struct request_strand *b)
{
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->after, b->after);
}

void assert_same_conditions(const struct produce_conditions *a, const struct produce_conditions *b)
{
    ck_assert_int_eq(a->expect, b->expect);
    ck_assert_uint_eq(a->version, b->version);
    ck_assert_int_eq(a->producer_kind, b->producer_kind);
    assert_same_bytes(a->producer, b->producer);
    ck_assert_uint_eq(a->epoch, b->epoch);
    ck_assert_uint_eq(a->sequence, b->sequence);
}

static void assert_same_numbered(const struct request_numbered *a, const struct request_numbered *b)
{
    assert_same_after(&a->after, &b->after);
    ck_assert_uint_eq(a->events_count, b->events_count);
    assert_same_bytes(a->events, b->events);
    assert_same_conditions(&a->conditions, &b->conditions);
    assert_same_bytes(a->steps, b->steps);
    assert_same_last_id(&a->last_id, &b->last_id);
}

static void assert_same_page(const struct request_page *a, const struct request_page *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->name, b->name);
    ck_assert_uint_eq(a->last, b->last);
    ck_assert_uint_eq(a->events_max, b->events_max);
}

static void assert_same_version(const struct request_version *a, const struct request_version *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->name, b->name);
    assert_same_bytes(a->producer, b->producer);
}

static void assert_same_produce_request(const struct request *a, const struct request *b)
{
    assert_same_after(&a->produce.after, &b->produce.after);
    ck_assert_uint_eq(a->produce.events_count, b->produce.events_count);
    assert_same_bytes(a->produce.events, b->produce.events);
    ck_assert_uint_eq(a->produce.replicas, b->produce.replicas);
    ck_assert_uint_eq(a->produce.replicas_timeout_ms, b->produce.replicas_timeout_ms);
    assert_same_last_id(&a->produce.last_id, &b->produce.last_id);
    ck_assert(a->produce.is_separate == b->produce.is_separate);
    ck_assert_mem_eq(&a->produce.tag, &b->produce.tag, sizeof a->produce.tag);
    assert_same_bytes(a->produce.local_key, b->produce.local_key);
}

static void assert_same_cluster_request(const struct request *a, const struct request *b)
{
    ck_assert_int_eq(a->cluster.which, b->cluster.which);
    ck_assert_uint_eq(a->cluster.actor, b->cluster.actor);
    ck_assert_uint_eq(a->cluster.first, b->cluster.first);
    ck_assert_uint_eq(a->cluster.last, b->cluster.last);
    ck_assert_int_eq(a->cluster.is_forced, b->cluster.is_forced);
}

static void assert_same_last_request(const struct request *a, const struct request *b)
{
    assert_same_after(&a->last.after, &b->last.after);
    ck_assert_uint_eq(a->last.events_max, b->last.events_max);
    assert_same_filter(a->last.entries, a->last.entries_count, b->last.entries,
                       b->last.entries_count);
}

static void assert_same_get(const struct request_get *a, const struct request_get *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_id(a->event, b->event);
}

static void assert_same_remove(const struct request_remove *a, const struct request_remove *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_id(a->event, b->event);
    assert_same_bytes(a->name, b->name);
    assert_same_id(a->before_id, b->before_id);
    ck_assert_uint_eq(a->before_time_ms, b->before_time_ms);
    ck_assert_uint_eq(a->clock_ms, b->clock_ms);
    ck_assert_int_eq(a->is_now, b->is_now);
    ck_assert_int_eq(a->is_tree, b->is_tree);
    ck_assert_int_eq(a->is_dry_run, b->is_dry_run);
}

static void assert_same_retention(const struct request_retention *a,
                                  const struct request_retention *b)
{
    ck_assert_int_eq(a->which, b->which);
    assert_same_bytes(a->policy.glob, b->policy.glob);
    ck_assert_uint_eq(a->policy.age_ms, b->policy.age_ms);
    ck_assert_uint_eq(a->policy.events, b->policy.events);
    ck_assert_uint_eq(a->policy.bytes, b->policy.bytes);
    ck_assert_uint_eq(a->policy.last, b->policy.last);
    assert_same_bytes(a->policy.done_by, b->policy.done_by);
    ck_assert_uint_eq(a->policy.keep_ms, b->policy.keep_ms);
    ck_assert_uint_eq(a->policy.keep_after_done_ms, b->policy.keep_after_done_ms);
    ck_assert_int_eq(a->lists_after_done, b->lists_after_done);
    ck_assert_int_eq(a->lists_done_by, b->lists_done_by);
    ck_assert_int_eq(a->is_dry_run, b->is_dry_run);
}

static void assert_same_removing(const struct request *a, const struct request *b)
{
    if (a->kind == REQUEST_REMOVE) {
        assert_same_remove(&a->remove, &b->remove);
    } else if (a->kind == REQUEST_PARKED) {
        assert_same_after(&a->parked.after, &b->parked.after);
        ck_assert_int_eq(a->parked.which, b->parked.which);
        ck_assert(bytes_equal(a->parked.name, b->parked.name));
        ck_assert(bytes_equal(a->parked.ids, b->parked.ids));
    } else if (a->kind == REQUEST_ERASE) {
        ck_assert_int_eq(event_id_compare(a->erase.removal, b->erase.removal), 0);
        ck_assert_uint_eq(a->erase.timeout_ms, b->erase.timeout_ms);
    } else {
        assert_same_retention(&a->retention, &b->retention);
    }
}

static void assert_same_take(const struct request_take *a, const struct request_take *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->name, b->name);
    assert_same_bytes(a->holder, b->holder);
    ck_assert_uint_eq(a->events_max, b->events_max);
    ck_assert_uint_eq(a->wait_ms, b->wait_ms);
    ck_assert(a->is_named == b->is_named);
    ck_assert_uint_eq(a->per_key_max, b->per_key_max);
    ck_assert_uint_eq(a->bytes_max, b->bytes_max);
    assert_same_bytes(a->client, b->client);
    assert_same_bytes(a->rights, b->rights);
}

static void assert_same_pending(const struct request_pending *a, const struct request_pending *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->name, b->name);
    ck_assert_int_eq(a->which, b->which);
    assert_same_bytes(a->holder, b->holder);
    assert_same_bytes(a->ids, b->ids);
    ck_assert_int_eq(event_number_compare(a->first, b->first), 0);
    ck_assert_int_eq(event_number_compare(a->last, b->last), 0);
    ck_assert_uint_eq(a->events_max, b->events_max);
    ck_assert_uint_eq(a->idle_min_ms, b->idle_min_ms);
    ck_assert(a->is_rows_only == b->is_rows_only);
    assert_same_bytes(a->rights, b->rights);
}

static void assert_same_settle(const struct request_settle *a, const struct request_settle *b)
{
    assert_same_after(&a->after, &b->after);
    assert_same_bytes(a->name, b->name);
    ck_assert_int_eq(a->which, b->which);
    assert_same_bytes(a->leases, b->leases);
    ck_assert_uint_eq(a->delay_ms, b->delay_ms);
    assert_same_bytes(a->reason, b->reason);
    assert_same_bytes(a->rights, b->rights);
}

static void assert_same_timers(const struct request_timers *a, const struct request_timers *b)
{
    assert_same_after(&a->after, &b->after);
    ck_assert_int_eq(a->which, b->which);
    assert_same_filter(a->entries, a->entries_count, b->entries, b->entries_count);
    ck_assert_int_eq(event_id_compare(a->id, b->id), 0);
    assert_same_bytes(a->from, b->from);
    ck_assert_uint_eq(a->rows_max, b->rows_max);
}

static void assert_same_other(const struct request *a, const struct request *b)
{
    if (a->kind == REQUEST_TAKE) {
        assert_same_take(&a->take, &b->take);
    } else if (a->kind == REQUEST_TIMERS) {
        assert_same_timers(&a->timers, &b->timers);
    } else if (a->kind == REQUEST_CLUSTER) {
        assert_same_cluster_request(a, b);
    } else if (a->kind == REQUEST_STRAND) {
        assert_same_strand(&a->strand, &b->strand);
    } else if (a->kind == REQUEST_ACCESS) {
        assert_same_access_request(&a->access, &b->access);
    } else if (a->kind == REQUEST_PENDING) {
        assert_same_pending(&a->pending, &b->pending);
    } else if (a->kind == REQUEST_EXTEND) {
        assert_same_extend(&a->extend, &b->extend);
    } else if (a->kind == REQUEST_SETTLE) {
        assert_same_settle(&a->settle, &b->settle);
    } else {
        assert_same_removing(a, b);
    }
}

static void assert_same_fields(const struct request *a, const struct request *b)
{
    switch (a->kind) {
    case REQUEST_PING:
        assert_same_last_id(&a->ping.last_id, &b->ping.last_id);
        return;
    case REQUEST_BARRIER:
    case REQUEST_STOP:
    case REQUEST_STATUS:
        return;
    case REQUEST_HELLO:
        assert_same_hello_request(&a->hello, &b->hello);
        return;
    case REQUEST_PRODUCE:
        assert_same_produce_request(a, b);
        return;
    case REQUEST_SUBSCRIBE:
        assert_same_subscribe(&a->subscribe, &b->subscribe);
        return;
    case REQUEST_CREDIT:
        ck_assert_uint_eq(a->credit.bytes, b->credit.bytes);
        return;
    case REQUEST_GET:
        assert_same_get(&a->get, &b->get);
        return;
    case REQUEST_LAST:
        assert_same_last_request(a, b);
        return;
    case REQUEST_NEIGHBOR:
        assert_same_neighbor(&a->neighbor, &b->neighbor);
        return;
    case REQUEST_NAMESPACES:
        assert_same_namespaces(&a->namespaces, &b->namespaces);
        return;
    case REQUEST_ATTACH:
        assert_same_attach(&a->attach, &b->attach);
        return;
    case REQUEST_ACK:
        assert_same_ack(&a->ack, &b->ack);
        return;
    case REQUEST_NACK:
        assert_same_nack(&a->nack, &b->nack);
        return;
    case REQUEST_SUBSCRIPTIONS:
        assert_same_subscriptions(&a->subscriptions, &b->subscriptions);
        return;
    case REQUEST_NUMBERED:
        assert_same_numbered(&a->numbered, &b->numbered);
        return;
    case REQUEST_VERSION:
        assert_same_version(&a->version, &b->version);
        return;
    case REQUEST_PAGE:
        assert_same_page(&a->page, &b->page);
        return;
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
        assert_same_other(a, b);
        return;
    }
}

void assert_same_request(const struct request *a, const struct request *b)
{
    ck_assert_int_eq(a->kind, b->kind);
    ck_assert_uint_eq(a->id, b->id);
    assert_same_fields(a, b);
}
