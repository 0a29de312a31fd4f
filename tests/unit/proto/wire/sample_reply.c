// Random replies of every kind.

#include "proto/base/limits.h"
#include "proto/model/subscriptions/position.h"
#include "tests/unit/proto/model/sample_definition.h"
#include "tests/unit/proto/wire/sample_values.h"

static struct reply_hello reply_hello(struct sample *sample)
{
    bool may_lack_formers = number(sample, 2) == 1;
    return (struct reply_hello){
        .may_lack_formers = may_lack_formers,
        .restore_counter = number(sample, 64),
        .tells_seals = number(sample, 1) == 1,
        .seals = bytes_up_to(sample, 300),
        .formers = keep(sample, may_lack_formers ? 0 : 16 * number(sample, 2)),
        .version = number32(sample),
        .server_version = bytes_up_to(sample, 300),
        .features = number32(sample),
        .actor = (uint16_t)number(sample, 16),
        .cluster_name = bytes_up_to(sample, 300),
        .cluster = keep(sample, 16),
        .node = keep(sample, 16),
        .data_bytes_max = number(sample, 64),
        .lane_seed = keep(sample, 16 * number(sample, 1)),
    };
}

static struct reply_status reply_status(struct sample *sample)
{
    struct reply_status status = {
        .version = bytes_up_to(sample, 300),
        .uptime_ms = number(sample, 64),
        .cluster_name = bytes_up_to(sample, 300),
        .cluster = keep(sample, 16),
        .node = keep(sample, 16),
        .actor = (uint16_t)number(sample, 16),
        .events = number(sample, 64),
        .bytes = number(sample, 64),
        .namespaces = number(sample, 64),
        .connections = number(sample, 64),
        .subscriptions = number(sample, 64),
        .memory_bytes = number(sample, 64),
        .disk_used_bytes = number(sample, 64),
        .disk_free_bytes = number(sample, 64),
        .index_behind = number(sample, 64),
        .alarms = bytes_up_to(sample, 65536),
        .format = number32(sample) | 1,
        .log_bytes = toss(sample) ? number(sample, 64) : 0,
        .removals_pending = toss(sample) ? number(sample, 64) : 0,
        .compaction_bytes = toss(sample) ? number(sample, 64) : 0,
    };
    if (toss(sample)) {
        status.has_user_counts = true;
        status.user_events = number(sample, 64);
        status.user_namespaces = number(sample, 64);
        status.missing_removals = bytes_of_text(toss(sample) ? "@7.1,90412.2" : "");
        status.resident_bytes = toss(sample) ? number(sample, 64) : 0;
        status.has_traffic = toss(sample);
        status.events_received = status.has_traffic ? number(sample, 64) : 0;
        status.events_sent = status.has_traffic ? number(sample, 64) : 0;
        status.devices = status.has_traffic && toss(sample) ? number(sample, 64) : 0;
    }
    return status;
}

static struct reply_cluster reply_cluster(struct sample *sample)
{
    return (struct reply_cluster){
        .cluster_name = bytes_up_to(sample, 300),
        .cluster = keep(sample, 16),
        .node = keep(sample, 16),
        .actor = (uint16_t)number(sample, 16),
        .phase = bytes_up_to(sample, 32),
        .may_produce = toss(sample),
        .why_not = bytes_up_to(sample, 300),
        .frontier = number(sample, 64),
        .waits_for = (uint16_t)number(sample, 16),
        .events_applied = number(sample, 64),
        .events_duplicate = number(sample, 64),
        .damaged_chunks = number(sample, 64),
        .repaired_chunks = number(sample, 64),
        .scrub_checked = number(sample, 64),
        .scrub_total = number(sample, 64),
        .text = bytes_up_to(sample, 300),
        .members = bytes_up_to(sample, 65536),
        .alarms = bytes_up_to(sample, 300),
        .format = number32(sample) | 1,
        .leader = (uint16_t)number(sample, 16),
        .voters = {1, 2, 300, 4, (uint16_t)number(sample, 16)},
        .voters_count = (uint32_t)random_below(&sample->random, VOTERS_MAX + 1),
        .checksum = toss(sample) ? number(sample, 64) : 0,
        .member_alarms = bytes_up_to(sample, 300),
        .why_no_leader = bytes_up_to(sample, 300),
    };
}

static void sample_access_reply(struct sample *sample, struct reply_access *access)
{
    *access = (struct reply_access){
        .text = bytes_up_to(sample, 300),
        .token = toss(sample) ? keep(sample, TOKEN_LENGTH) : (struct bytes){0},
        .is_on = toss(sample),
        .rows = bytes_up_to(sample, 65536),
    };
}

static void sample_produced(struct sample *sample, struct reply_produced *produced)
{
    *produced = (struct reply_produced){
        .first = event_id(sample),
        .count = number32(sample),
        .nodes_durable = number32(sample),
        .remarks = number32(sample),
    };
}

void sample_verdict(struct sample *sample, struct produce_verdict *verdict)
{
    verdict->outcome =
        (enum produce_outcome)random_below(&sample->random, OUTCOME_SEQUENCE_GAP + 1);
    verdict->first = toss(sample) ? event_id(sample) : (struct event_id){0};
    verdict->count = number32(sample);
    verdict->number = number(sample, 64);
    verdict->time_ms = number(sample, 64);
    verdict->version = number(sample, 64);
    verdict->has_sequence = toss(sample);
    verdict->epoch = verdict->has_sequence ? number(sample, 64) : 0;
    verdict->sequence = verdict->has_sequence ? number(sample, 64) : 0;
}

static void sample_numbered_reply(struct sample *sample, struct reply_numbered *numbered)
{
    sample_verdict(sample, &numbered->verdict);
    numbered->results = bytes_up_to(sample, 300);
    numbered->remarks = number32(sample);
}

static void sample_version_reply(struct sample *sample, struct reply_version *version)
{
    version->version = number(sample, 64);
    version->has_producer = toss(sample);
    version->epoch = number(sample, 64);
    version->sequence = number(sample, 64);
}

static void sample_attached(struct sample *sample, struct reply_attached *attached)
{
    attached->generation = event_id(sample);
    attached->is_created = toss(sample);
    attached->remark = bytes_up_to(sample, 300);
    attached->coordinator = keep(sample, 16);
}

static struct gone_notice sample_gone(struct sample *sample)
{
    return (struct gone_notice){
        .names = keep(sample, 1 + random_below(&sample->random, 300)),
        .up_to = toss(sample) ? cursor(sample) : (struct bytes){0},
        .flags = number32(sample),
        .numbers = toss(sample) ? (struct number_range){number(sample, 64), number(sample, 64) | 1}
                                : (struct number_range){0},
    };
}

static struct removal_count removal_count(struct sample *sample)
{
    return (struct removal_count){number(sample, 64), number(sample, 64), toss(sample)};
}

static struct reply_removed reply_removed(struct sample *sample)
{
    return (struct reply_removed){removal_count(sample), bytes_up_to(sample, 300),
                                  bytes_up_to(sample, 300),
                                  toss(sample) ? event_id(sample) : (struct event_id){0},
                                  toss(sample) ? number32(sample) : 0};
}

static struct reply_retention reply_retention(struct sample *sample)
{
    return (struct reply_retention){removal_count(sample), bytes_up_to(sample, 300),
                                    bytes_up_to(sample, 65536), bytes_up_to(sample, 16)};
}

static void sample_namespaces_reply(struct sample *sample, struct reply *reply)
{
    reply->namespaces.rows = bytes_up_to(sample, 65536);
    reply->namespaces.more = toss(sample);
    reply->namespaces.versions = bytes_up_to(sample, 8000);
    reply->namespaces.flags = bytes_up_to(sample, 1000);
}

static void sample_subscriptions_reply(struct sample *sample, struct reply *reply)
{
    reply->subscriptions.text = bytes_up_to(sample, 300);
    reply->subscriptions.more = toss(sample);
    reply->subscriptions.rows = bytes_up_to(sample, 65536);
    reply->subscriptions.consumers = bytes_up_to(sample, 1000);
    reply->subscriptions.gone = toss(sample) ? sample_gone(sample) : (struct gone_notice){0};
}

static void sample_mark(struct sample *sample, struct reply *reply_out)
{
    reply_out->mark.kind = toss(sample) ? MARK_GONE : number32(sample);
    reply_out->mark.passed = number(sample, 64);
    reply_out->mark.at = toss(sample) ? event_id(sample) : (struct event_id){0};
    if (reply_out->mark.kind == MARK_GONE) {
        reply_out->mark.gone = sample_gone(sample);
    }
    reply_out->mark.round = toss(sample) ? cursor(sample) : (struct bytes){0};
}

static void sample_taken(struct sample *sample, struct reply_taken *taken)
{
    taken->generation = event_id(sample);
    taken->holder = number(sample, 64);
    taken->ack_wait_ms = number32(sample);
    taken->attempts = bytes_up_to(sample, 300);
    taken->gone = toss(sample) ? sample_gone(sample) : (struct gone_notice){0};
    taken->slices = bytes_up_to(sample, 65536);
}

static void sample_pending_reply(struct sample *sample, struct reply_pending *pending)
{
    pending->count = number(sample, 64);
    pending->first = pending_id(sample);
    pending->last = pending_id(sample);
    pending->delivered = pending_id(sample);
    pending->next = pending_id(sample);
    pending->rows = bytes_up_to(sample, 300);
    pending->slices = bytes_up_to(sample, 65536);
}

static void sample_other_reply(struct sample *sample, struct reply *reply_out)
{
    if (reply_out->kind == REPLY_REMOVED) {
        reply_out->removed = reply_removed(sample);
    } else if (reply_out->kind == REPLY_ACCESS) {
        sample_access_reply(sample, &reply_out->access);
    } else if (reply_out->kind == REPLY_TAKEN) {
        sample_taken(sample, &reply_out->taken);
    } else if (reply_out->kind == REPLY_PENDING) {
        sample_pending_reply(sample, &reply_out->pending);
    } else if (reply_out->kind == REPLY_TIMERS) {
        reply_out->timers.rows = bytes_up_to(sample, 65536);
        reply_out->timers.next = bytes_up_to(sample, 300);
    } else if (reply_out->kind == REPLY_ACKED) {
        reply_out->acked.count = number(sample, 64);
    } else if (reply_out->kind == REPLY_SETTLED) {
        reply_out->settled.outcomes = bytes_up_to(sample, 300);
    } else {
        reply_out->retention = reply_retention(sample);
    }
}

static void sample_error(struct sample *sample, struct reply *reply_out)
{
    reply_out->error.code = number32(sample);
    reply_out->error.text = bytes_up_to(sample, 300);
    reply_out->error.part = number32(sample);
    reply_out->error.has_part = reply_out->error.part != 0;
    reply_out->error.detail = number32(sample);
}

static void sample_reply_fields(struct sample *sample, enum reply_kind kind,
                                struct reply *reply_out)
{
    switch (kind) {
    case REPLY_PONG:
    case REPLY_BARRIER:
        return;
    case REPLY_NUMBERED:
        sample_numbered_reply(sample, &reply_out->numbered);
        return;
    case REPLY_VERSION:
        sample_version_reply(sample, &reply_out->version);
        return;
    case REPLY_SUBSCRIBED:
        reply_out->subscribed.entries = bytes_up_to(sample, 300);
        return;
    case REPLY_HELLO:
        reply_out->hello = reply_hello(sample);
        return;
    case REPLY_PRODUCED:
        sample_produced(sample, &reply_out->produced);
        return;
    case REPLY_EVENTS:
    case REPLY_STRAND:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
        reply_out->events = bytes_up_to(sample, 65536);
        return;
    case REPLY_NAMESPACES:
        sample_namespaces_reply(sample, reply_out);
        return;
    case REPLY_ACCESS:
    case REPLY_REMOVED:
    case REPLY_RETENTION:
    case REPLY_TAKEN:
    case REPLY_ACKED:
    case REPLY_SETTLED:
    case REPLY_PENDING:
    case REPLY_TIMERS:
        sample_other_reply(sample, reply_out);
        return;
    case REPLY_STATUS:
        reply_out->status = reply_status(sample);
        return;
    case REPLY_CLUSTER:
        reply_out->cluster_status = reply_cluster(sample);
        return;
    case REPLY_ATTACHED:
        sample_attached(sample, &reply_out->attached);
        return;
    case REPLY_SUBSCRIPTIONS:
        sample_subscriptions_reply(sample, reply_out);
        return;
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        reply_out->assigned.attempt = number32(sample);
        reply_out->assigned.slices = bytes_up_to(sample, 65536);
        return;
    case REPLY_ERROR:
        sample_error(sample, reply_out);
        return;
    case DELIVERY_MARK:
        sample_mark(sample, reply_out);
        return;
    case DELIVERY_END:
        reply_out->end.reason = number32(sample);
        reply_out->end.delivered = number(sample, 64);
        reply_out->end.remarks = number32(sample);
        return;
    }
}

void sample_reply(struct sample *sample, enum reply_kind kind, struct reply *reply_out)
{
    sample->used = 0;
    *reply_out = (struct reply){.kind = kind, .id = number(sample, 64)};
    reply_out->cursor = toss(sample) ? cursor(sample) : (struct bytes){0};
    sample_reply_fields(sample, kind, reply_out);
    if (kind == REPLY_PONG) {
        reply_out->reach.members = (uint32_t)number(sample, 9);
        reply_out->reach.reached = reply_out->reach.members / 2;
    }
    if (kind == REPLY_SUBSCRIBED || kind == DELIVERY_MARK || kind == DELIVERY_END) {
        reply_out->accounted = bytes_up_to(sample, 40);
    }
    if (kind == REPLY_SUBSCRIBED && toss(sample)) {
        reply_out->subscribed.replayed = cursor(sample);
    }
}
