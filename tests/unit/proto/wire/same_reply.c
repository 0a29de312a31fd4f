// Field by field, so that a failure names the field. Fields that a kind does not use are ignored.

#include <check.h>

#include "tests/unit/proto/wire/same_values.h"
#include "tests/unit/proto/wire/sample_message.h"

static void assert_same_hello(const struct reply_hello *a, const struct reply_hello *b)
{
    ck_assert_uint_eq(a->version, b->version);
    assert_same_bytes(a->server_version, b->server_version);
    ck_assert_uint_eq(a->features, b->features);
    ck_assert_uint_eq(a->actor, b->actor);
    assert_same_bytes(a->cluster_name, b->cluster_name);
    assert_same_bytes(a->cluster, b->cluster);
    assert_same_bytes(a->node, b->node);
    ck_assert_uint_eq(a->data_bytes_max, b->data_bytes_max);
    assert_same_bytes(a->lane_seed, b->lane_seed);
    assert_same_bytes(a->formers, b->formers);
    ck_assert(a->may_lack_formers == b->may_lack_formers);
    ck_assert(a->formers.length == 0 || a->restore_counter == b->restore_counter);
    ck_assert(a->formers.length == 0 || a->tells_seals == b->tells_seals);
    if (a->formers.length > 0 && a->tells_seals) {
        assert_same_bytes(a->seals, b->seals);
    }
}

static void assert_same_status(const struct reply_status *a, const struct reply_status *b)
{
    assert_same_bytes(a->version, b->version);
    ck_assert_uint_eq(a->uptime_ms, b->uptime_ms);
    assert_same_bytes(a->cluster_name, b->cluster_name);
    assert_same_bytes(a->cluster, b->cluster);
    assert_same_bytes(a->node, b->node);
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->events, b->events);
    ck_assert_uint_eq(a->bytes, b->bytes);
    ck_assert_uint_eq(a->namespaces, b->namespaces);
    ck_assert_uint_eq(a->connections, b->connections);
    ck_assert_uint_eq(a->subscriptions, b->subscriptions);
    ck_assert_uint_eq(a->memory_bytes, b->memory_bytes);
    ck_assert_uint_eq(a->disk_used_bytes, b->disk_used_bytes);
    ck_assert_uint_eq(a->disk_free_bytes, b->disk_free_bytes);
    ck_assert_uint_eq(a->index_behind, b->index_behind);
    ck_assert_uint_eq(a->log_bytes, b->log_bytes);
    ck_assert_uint_eq(a->removals_pending, b->removals_pending);
    ck_assert_uint_eq(a->compaction_bytes, b->compaction_bytes);
    ck_assert(a->has_user_counts == b->has_user_counts);
    ck_assert_uint_eq(a->user_events, b->user_events);
    ck_assert_uint_eq(a->user_namespaces, b->user_namespaces);
    ck_assert(bytes_equal(a->missing_removals, b->missing_removals));
    ck_assert_uint_eq(a->resident_bytes, b->resident_bytes);
    ck_assert_int_eq(a->has_traffic, b->has_traffic);
    ck_assert_uint_eq(a->events_received, b->events_received);
    ck_assert_uint_eq(a->events_sent, b->events_sent);
    ck_assert_uint_eq(a->devices, b->devices);
    ck_assert_uint_eq(a->format, b->format);
    assert_same_bytes(a->alarms, b->alarms);
}

static void assert_same_cluster(const struct reply_cluster *a, const struct reply_cluster *b)
{
    assert_same_bytes(a->cluster_name, b->cluster_name);
    assert_same_bytes(a->cluster, b->cluster);
    assert_same_bytes(a->node, b->node);
    ck_assert_uint_eq(a->actor, b->actor);
    assert_same_bytes(a->phase, b->phase);
    ck_assert_int_eq(a->may_produce, b->may_produce);
    assert_same_bytes(a->why_not, b->why_not);
    ck_assert_uint_eq(a->frontier, b->frontier);
    ck_assert_uint_eq(a->waits_for, b->waits_for);
    ck_assert_uint_eq(a->events_applied, b->events_applied);
    ck_assert_uint_eq(a->events_duplicate, b->events_duplicate);
    ck_assert_uint_eq(a->damaged_chunks, b->damaged_chunks);
    ck_assert_uint_eq(a->repaired_chunks, b->repaired_chunks);
    ck_assert_uint_eq(a->scrub_checked, b->scrub_checked);
    ck_assert_uint_eq(a->scrub_total, b->scrub_total);
    ck_assert_uint_eq(a->format, b->format);
    ck_assert_uint_eq(a->leader, b->leader);
    ck_assert_uint_eq(a->voters_count, b->voters_count);
    ck_assert_uint_eq(a->checksum, b->checksum);
    ck_assert(bytes_equal(a->member_alarms, b->member_alarms));
    ck_assert(bytes_equal(a->why_no_leader, b->why_no_leader));
    for (uint32_t i = 0; i < a->voters_count; i++) {
        ck_assert_uint_eq(a->voters[i], b->voters[i]);
    }
    assert_same_bytes(a->text, b->text);
    assert_same_bytes(a->members, b->members);
    assert_same_bytes(a->alarms, b->alarms);
}

static void assert_same_access(const struct reply_access *a, const struct reply_access *b)
{
    assert_same_bytes(a->text, b->text);
    assert_same_bytes(a->token, b->token);
    ck_assert_int_eq(a->is_on, b->is_on);
    assert_same_bytes(a->rows, b->rows);
}

static void assert_same_produced(const struct reply_produced *a, const struct reply_produced *b)
{
    assert_same_id(a->first, b->first);
    ck_assert_uint_eq(a->count, b->count);
    ck_assert_uint_eq(a->nodes_durable, b->nodes_durable);
    ck_assert_uint_eq(a->remarks, b->remarks);
}

void assert_same_verdict(const struct produce_verdict *a, const struct produce_verdict *b)
{
    ck_assert_int_eq(a->outcome, b->outcome);
    assert_same_id(a->first, b->first);
    ck_assert_uint_eq(a->count, b->count);
    ck_assert_uint_eq(a->number, b->number);
    ck_assert_uint_eq(a->time_ms, b->time_ms);
    ck_assert_uint_eq(a->version, b->version);
    ck_assert_int_eq(a->has_sequence, b->has_sequence);
    ck_assert_uint_eq(a->epoch, b->epoch);
    ck_assert_uint_eq(a->sequence, b->sequence);
}

static void assert_same_version_reply(const struct reply_version *a, const struct reply_version *b)
{
    ck_assert_uint_eq(a->version, b->version);
    ck_assert_int_eq(a->has_producer, b->has_producer);
    ck_assert_uint_eq(a->epoch, b->epoch);
    ck_assert_uint_eq(a->sequence, b->sequence);
}

static void assert_same_attached_reply(const struct reply *a, const struct reply *b)
{
    assert_same_id(a->attached.generation, b->attached.generation);
    ck_assert_int_eq(a->attached.is_created, b->attached.is_created);
    assert_same_bytes(a->attached.remark, b->attached.remark);
    assert_same_bytes(a->attached.coordinator, b->attached.coordinator);
}

static void assert_same_gone(const struct gone_notice *a, const struct gone_notice *b)
{
    assert_same_bytes(a->names, b->names);
    assert_same_bytes(a->up_to, b->up_to);
    ck_assert_uint_eq(a->numbers.first, b->numbers.first);
    ck_assert_uint_eq(a->numbers.last, b->numbers.last);
    ck_assert_uint_eq(a->flags, b->flags);
}

static void assert_same_count(const struct removal_count *a, const struct removal_count *b)
{
    ck_assert_uint_eq(a->events, b->events);
    ck_assert_uint_eq(a->bytes, b->bytes);
    ck_assert_int_eq(a->is_at_least, b->is_at_least);
}

static void assert_same_removed_reply(const struct reply *a, const struct reply *b)
{
    assert_same_count(&a->removed.count, &b->removed.count);
    assert_same_bytes(a->removed.text, b->removed.text);
    assert_same_bytes(a->removed.unreached, b->removed.unreached);
    ck_assert_int_eq(event_id_compare(a->removed.id, b->removed.id), 0);
    ck_assert_uint_eq(a->removed.timers, b->removed.timers);
}

static void assert_same_retention_reply(const struct reply *a, const struct reply *b)
{
    assert_same_count(&a->retention.count, &b->retention.count);
    assert_same_bytes(a->retention.text, b->retention.text);
    assert_same_bytes(a->retention.rows, b->retention.rows);
    assert_same_bytes(a->retention.unreached, b->retention.unreached);
}

static void assert_same_subscriptions_reply(const struct reply *a, const struct reply *b)
{
    assert_same_bytes(a->subscriptions.text, b->subscriptions.text);
    ck_assert_int_eq(a->subscriptions.more, b->subscriptions.more);
    assert_same_bytes(a->subscriptions.rows, b->subscriptions.rows);
    assert_same_bytes(a->subscriptions.consumers, b->subscriptions.consumers);
    assert_same_gone(&a->subscriptions.gone, &b->subscriptions.gone);
}

static void assert_same_mark_reply(const struct reply *a, const struct reply *b)
{
    ck_assert_uint_eq(a->mark.kind, b->mark.kind);
    ck_assert_uint_eq(a->mark.passed, b->mark.passed);
    assert_same_id(a->mark.at, b->mark.at);
    assert_same_gone(&a->mark.gone, &b->mark.gone);
    assert_same_bytes(a->mark.round, b->mark.round);
}

static void assert_same_namespaces_reply(const struct reply *a, const struct reply *b)
{
    assert_same_bytes(a->namespaces.rows, b->namespaces.rows);
    assert_same_bytes(a->namespaces.versions, b->namespaces.versions);
    assert_same_bytes(a->namespaces.flags, b->namespaces.flags);
    ck_assert_int_eq(a->namespaces.more, b->namespaces.more);
}

static void assert_same_taken(const struct reply_taken *a, const struct reply_taken *b)
{
    assert_same_id(a->generation, b->generation);
    ck_assert_uint_eq(a->holder, b->holder);
    ck_assert_uint_eq(a->ack_wait_ms, b->ack_wait_ms);
    assert_same_bytes(a->attempts, b->attempts);
    assert_same_gone(&a->gone, &b->gone);
    assert_same_bytes(a->slices, b->slices);
}

static void assert_same_pending_reply(const struct reply_pending *a, const struct reply_pending *b)
{
    ck_assert_uint_eq(a->count, b->count);
    ck_assert_int_eq(event_number_compare(a->first, b->first), 0);
    ck_assert_int_eq(event_number_compare(a->last, b->last), 0);
    ck_assert_int_eq(event_number_compare(a->delivered, b->delivered), 0);
    ck_assert_int_eq(event_number_compare(a->next, b->next), 0);
    assert_same_bytes(a->rows, b->rows);
    assert_same_bytes(a->slices, b->slices);
}

static void assert_same_other_reply(const struct reply *a, const struct reply *b)
{
    if (a->kind == REPLY_REMOVED) {
        assert_same_removed_reply(a, b);
    } else if (a->kind == REPLY_ACCESS) {
        assert_same_access(&a->access, &b->access);
    } else if (a->kind == REPLY_TAKEN) {
        assert_same_taken(&a->taken, &b->taken);
    } else if (a->kind == REPLY_PENDING) {
        assert_same_pending_reply(&a->pending, &b->pending);
    } else if (a->kind == REPLY_SUBSCRIPTIONS) {
        assert_same_subscriptions_reply(a, b);
    } else if (a->kind == REPLY_ACKED) {
        ck_assert_uint_eq(a->acked.count, b->acked.count);
    } else if (a->kind == REPLY_TIMERS) {
        assert_same_bytes(a->timers.rows, b->timers.rows);
        assert_same_bytes(a->timers.next, b->timers.next);
    } else if (a->kind == REPLY_SETTLED) {
        assert_same_bytes(a->settled.outcomes, b->settled.outcomes);
    } else {
        assert_same_retention_reply(a, b);
    }
}

static void assert_same_error_reply(const struct reply *a, const struct reply *b)
{
    ck_assert_uint_eq(a->error.code, b->error.code);
    assert_same_bytes(a->error.text, b->error.text);
    ck_assert(a->error.has_part == b->error.has_part && a->error.part == b->error.part);
    ck_assert_uint_eq(a->error.detail, b->error.detail);
}

static void assert_same_reply_fields(const struct reply *a, const struct reply *b)
{
    switch ((enum reply_kind)a->kind) {
    case REPLY_PONG:
    case REPLY_BARRIER:
        return;
    case REPLY_NUMBERED:
        assert_same_verdict(&a->numbered.verdict, &b->numbered.verdict);
        ck_assert_uint_eq(a->numbered.remarks, b->numbered.remarks);
        assert_same_bytes(a->numbered.results, b->numbered.results);
        return;
    case REPLY_VERSION:
        assert_same_version_reply(&a->version, &b->version);
        return;
    case REPLY_SUBSCRIBED:
        assert_same_bytes(a->subscribed.entries, b->subscribed.entries);
        return;
    case REPLY_HELLO:
        assert_same_hello(&a->hello, &b->hello);
        return;
    case REPLY_PRODUCED:
        assert_same_produced(&a->produced, &b->produced);
        return;
    case REPLY_EVENTS:
    case REPLY_STRAND:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
        assert_same_bytes(a->events, b->events);
        return;
    case REPLY_NAMESPACES:
        assert_same_namespaces_reply(a, b);
        return;
    case REPLY_STATUS:
        assert_same_status(&a->status, &b->status);
        return;
    case REPLY_CLUSTER:
        assert_same_cluster(&a->cluster_status, &b->cluster_status);
        return;
    case REPLY_ATTACHED:
        assert_same_attached_reply(a, b);
        return;
    case REPLY_ACCESS:
    case REPLY_REMOVED:
    case REPLY_RETENTION:
    case REPLY_TAKEN:
    case REPLY_ACKED:
    case REPLY_SETTLED:
    case REPLY_PENDING:
    case REPLY_TIMERS:
    case REPLY_SUBSCRIPTIONS:
        assert_same_other_reply(a, b);
        return;
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        ck_assert_uint_eq(a->assigned.attempt, b->assigned.attempt);
        assert_same_bytes(a->assigned.slices, b->assigned.slices);
        return;
    case REPLY_ERROR:
        assert_same_error_reply(a, b);
        return;
    case DELIVERY_MARK:
        assert_same_mark_reply(a, b);
        return;
    case DELIVERY_END:
        ck_assert_uint_eq(a->end.reason, b->end.reason);
        ck_assert_uint_eq(a->end.delivered, b->end.delivered);
        ck_assert_uint_eq(a->end.remarks, b->end.remarks);
        return;
    }
}

void assert_same_reply(const struct reply *a, const struct reply *b)
{
    ck_assert_uint_eq(a->kind, b->kind);
    ck_assert_uint_eq(a->id, b->id);
    assert_same_bytes(a->cursor, b->cursor);
    assert_same_bytes(a->accounted, b->accounted);
    assert_same_reply_fields(a, b);
    if (a->kind == REPLY_PONG) {
        ck_assert_mem_eq(&a->reach, &b->reach, sizeof a->reach);
    }
    if (a->kind == REPLY_SUBSCRIBED) {
        assert_same_bytes(a->subscribed.replayed, b->subscribed.replayed);
    }
}
