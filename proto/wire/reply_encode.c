// Replies to bytes, in the order of docs/protocol.md. Sixty to a hundred bytes are the rule, half a
// million times a second, so a reply is one straight run of packs into a buffer that is kept.

#include <assert.h>

#include "proto/model/cluster/format.h"
#include "proto/wire/envelope.h"
#include "proto/wire/message.h"
#include "proto/wire/numbered_fields.h"

enum { UUID_LENGTH = 16 };

// Kind, id and cursor, with `more` elements to come.
static void pack_front(struct pack *pack, const struct reply *reply, uint32_t more,
                       struct buffer *out)
{
    envelope_pack(pack, out, 3 + more, reply->kind, reply->id);
    if (reply->cursor.length == 0) {
        pack_nil(pack);
    } else {
        pack_raw(pack, reply->cursor);
    }
}

static void pack_uuid(struct pack *pack, struct bytes uuid)
{
    assert(uuid.length == UUID_LENGTH);
    pack_bin(pack, uuid);
}

static void pack_hello(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    const struct reply_hello *hello = &reply->hello;
    assert(hello->formers.length % UUID_LENGTH == 0);
    uint32_t formers_elements = hello->formers.length == 0 ? 0 : hello->tells_seals ? 3 : 2;
    uint32_t more = hello->may_lack_formers ? 1 : formers_elements;
    more = hello->lane_seed.length > 0 ? 4 : more;
    pack_front(pack, reply, 8 + more, out);
    pack_uint(pack, hello->version);
    pack_text(pack, hello->server_version);
    pack_uint(pack, hello->features);
    pack_uint(pack, hello->actor);
    pack_text(pack, hello->cluster_name);
    pack_uuid(pack, hello->cluster);
    pack_uuid(pack, hello->node);
    pack_uint(pack, hello->data_bytes_max);
    if (hello->may_lack_formers) {
        pack_nil(pack);
    } else if (more >= 1) {
        pack_bin(pack, hello->formers);
    }
    if (more >= 2) {
        pack_uint(pack, hello->restore_counter);
    }
    if (more >= 3 && hello->tells_seals) {
        pack_bin(pack, hello->seals);
    } else if (more >= 3) {
        pack_nil(pack);
    }
    if (more >= 4) {
        pack_bin(pack, hello->lane_seed);
    }
}

static void pack_pong(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool is_cut_off = reply->reach.members > 0;
    pack_front(pack, reply, is_cut_off ? 2 : 0, out);
    if (is_cut_off) {
        pack_uint(pack, reply->reach.reached);
        pack_uint(pack, reply->reach.members);
    }
}

static void pack_produced(struct pack *pack, const struct reply_produced *produced)
{
    envelope_pack_event_id(pack, produced->first);
    pack_uint(pack, produced->count);
    pack_uint(pack, produced->nodes_durable);
    pack_uint(pack, produced->remarks);
}

static void pack_numbered(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_results = reply->numbered.results.length > 0;
    pack_front(pack, reply, VERDICT_ELEMENTS + 1 + has_results, out);
    pack_verdict(pack, &reply->numbered.verdict);
    pack_uint(pack, reply->numbered.remarks);
    if (has_results) {
        pack_bin(pack, reply->numbered.results);
    }
}

static void pack_version(struct pack *pack, const struct reply_version *version)
{
    pack_uint(pack, version->version);
    pack_bool(pack, version->has_producer);
    pack_uint(pack, version->epoch);
    pack_uint(pack, version->sequence);
}

// The array ends with its last element that has something to say.
static unsigned status_tail_count(const struct reply_status *status)
{
    if (!status->has_user_counts) {
        return 3;
    }
    if (status->has_traffic) {
        return status->devices > 0 ? 11 : 10;
    }
    if (status->resident_bytes > 0) {
        return 8;
    }
    if (status->missing_removals.length > 0) {
        return 7;
    }
    return 6;
}

static void pack_status_tail(struct pack *pack, const struct reply_status *status)
{
    unsigned count = status_tail_count(status);
    pack_array(pack, count);
    pack_uint(pack, status->log_bytes);
    pack_uint(pack, status->removals_pending);
    pack_uint(pack, status->compaction_bytes);
    if (count >= 6) {
        pack_uint(pack, status->user_events);
        pack_uint(pack, status->user_namespaces);
        pack_uint(pack, status->format);
    }
    if (count >= 7) {
        pack_text(pack, status->missing_removals);
    }
    if (count >= 8) {
        pack_uint(pack, status->resident_bytes);
    }
    if (count >= 10) {
        pack_uint(pack, status->events_received);
        pack_uint(pack, status->events_sent);
    }
    if (count >= 11) {
        pack_uint(pack, status->devices);
    }
}

static void pack_status(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    const struct reply_status *status = &reply->status;
    bool has_log = status->has_user_counts ||
                   (status->log_bytes | status->removals_pending | status->compaction_bytes) != 0;
    bool has_format = has_log || status->format != 0;
    pack_front(pack, reply, 16 + has_format + has_log, out);
    pack_text(pack, status->version);
    pack_uint(pack, status->uptime_ms);
    pack_text(pack, status->cluster_name);
    pack_uuid(pack, status->cluster);
    pack_uuid(pack, status->node);
    pack_uint(pack, status->actor);
    pack_uint(pack, status->events);
    pack_uint(pack, status->bytes);
    pack_uint(pack, status->namespaces);
    pack_uint(pack, status->connections);
    pack_uint(pack, status->subscriptions);
    pack_uint(pack, status->memory_bytes);
    pack_uint(pack, status->disk_used_bytes);
    pack_uint(pack, status->disk_free_bytes);
    pack_uint(pack, status->index_behind);
    pack_text(pack, status->alarms);
    if (has_format) {
        pack_uint(pack, status->format);
    }
    if (has_log) {
        pack_status_tail(pack, status);
    }
}

static void pack_cluster(struct pack *pack, const struct reply_cluster *cluster)
{
    pack_text(pack, cluster->cluster_name);
    pack_uuid(pack, cluster->cluster);
    pack_uuid(pack, cluster->node);
    pack_uint(pack, cluster->actor);
    pack_text(pack, cluster->phase);
    pack_bool(pack, cluster->may_produce);
    pack_text(pack, cluster->why_not);
    pack_uint(pack, cluster->frontier);
    pack_uint(pack, cluster->waits_for);
    pack_uint(pack, cluster->events_applied);
    pack_uint(pack, cluster->events_duplicate);
    pack_uint(pack, cluster->damaged_chunks);
    pack_uint(pack, cluster->repaired_chunks);
    pack_uint(pack, cluster->scrub_checked);
    pack_uint(pack, cluster->scrub_total);
    pack_text(pack, cluster->text);
    pack_bin(pack, cluster->members);
    pack_text(pack, cluster->alarms);
    if (cluster->format == 0) {
        return;
    }
    assert(cluster->voters_count <= VOTERS_MAX);
    bool has_health = cluster->member_alarms.length > 0 || cluster->why_no_leader.length > 0;
    pack_array(pack, has_health ? 6 : 3U + (cluster->checksum != 0));
    pack_uint(pack, cluster->format);
    pack_uint(pack, cluster->leader);
    pack_array(pack, cluster->voters_count);
    for (uint32_t i = 0; i < cluster->voters_count; i++) {
        pack_uint(pack, cluster->voters[i]);
    }
    if (has_health || cluster->checksum != 0) {
        pack_uint(pack, cluster->checksum);
    }
    if (has_health) {
        pack_bin(pack, cluster->member_alarms);
        pack_text(pack, cluster->why_no_leader);
    }
}

static void pack_gone(struct pack *pack, const struct gone_notice *gone)
{
    pack_array(pack, gone->numbers.last > 0 ? 5 : 3);
    pack_text(pack, gone->names);
    if (gone->up_to.length == 0) {
        pack_nil(pack);
    } else {
        pack_raw(pack, gone->up_to);
    }
    pack_uint(pack, gone->flags);
    if (gone->numbers.last > 0) {
        pack_uint(pack, gone->numbers.first);
        pack_uint(pack, gone->numbers.last);
    }
}

static void pack_mark(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_round = reply->mark.round.length > 0;
    bool has_accounted = has_round || reply->accounted.length > 0;
    bool has_gone = has_accounted || reply->mark.kind == MARK_GONE;
    bool has_id = has_gone || !event_id_is_none(reply->mark.at);
    pack_front(pack, reply, 2 + has_id + has_gone + has_accounted + has_round, out);
    pack_uint(pack, reply->mark.kind);
    pack_uint(pack, reply->mark.passed);
    if (has_id) {
        envelope_pack_event_id(pack, reply->mark.at);
    }
    if (reply->mark.kind == MARK_GONE) {
        pack_gone(pack, &reply->mark.gone);
    } else if (has_gone) {
        pack_nil(pack);
    }
    if (has_accounted) {
        pack_bin(pack, reply->accounted);
    }
    if (has_round) {
        pack_raw(pack, reply->mark.round);
    }
}

static void pack_error(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_detail = reply->error.detail != DETAIL_NONE;
    pack_front(pack, reply, has_detail ? 4 : reply->error.has_part ? 3 : 2, out);
    pack_uint(pack, reply->error.code);
    pack_text(pack, reply->error.text);
    if (reply->error.has_part) {
        pack_uint(pack, reply->error.part);
    } else if (has_detail) {
        pack_nil(pack);
    }
    if (has_detail) {
        pack_uint(pack, reply->error.detail);
    }
}

static void pack_subscribed(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_replayed = reply->subscribed.replayed.length > 0;
    bool has_accounted = has_replayed || reply->accounted.length > 0;
    bool has_entries = has_accounted || reply->subscribed.entries.length > 0;
    pack_front(pack, reply, has_entries + has_accounted + has_replayed, out);
    if (has_entries) {
        pack_text(pack, reply->subscribed.entries);
    }
    if (has_accounted) {
        pack_bin(pack, reply->accounted);
    }
    if (has_replayed) {
        pack_raw(pack, reply->subscribed.replayed);
    }
}

static void pack_subscription_end(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_remarks = reply->end.remarks != 0;
    bool has_accounted = has_remarks || reply->accounted.length > 0;
    pack_front(pack, reply, 2 + has_accounted + has_remarks, out);
    pack_uint(pack, reply->end.reason);
    pack_uint(pack, reply->end.delivered);
    if (has_accounted) {
        pack_bin(pack, reply->accounted);
    }
    if (has_remarks) {
        pack_uint(pack, reply->end.remarks);
    }
}

static void pack_attached(struct pack *pack, const struct reply_attached *attached)
{
    envelope_pack_event_id(pack, attached->generation);
    pack_bool(pack, attached->is_created);
    pack_text(pack, attached->remark);
    pack_uuid(pack, attached->coordinator);
}

static void pack_access(struct pack *pack, const struct reply_access *access)
{
    pack_text(pack, access->text);
    pack_bin(pack, access->token);
    pack_bool(pack, access->is_on);
    pack_bin(pack, access->rows);
}

static void pack_taken_head(struct pack *pack, const struct reply *reply, size_t events_length,
                            struct buffer *out)
{
    const struct reply_taken *taken = &reply->taken;
    pack_front(pack, reply, 6, out);
    envelope_pack_event_id(pack, taken->generation);
    pack_uint(pack, taken->holder);
    pack_uint(pack, taken->ack_wait_ms);
    pack_bin(pack, taken->attempts);
    if (taken->gone.names.length == 0) {
        pack_nil(pack);
    } else {
        pack_gone(pack, &taken->gone);
    }
    pack_bin_head(pack, events_length);
}

static void pack_pending_head(struct pack *pack, const struct reply *reply, size_t events_length,
                              struct buffer *out)
{
    const struct reply_pending *pending = &reply->pending;
    pack_front(pack, reply, 7, out);
    pack_uint(pack, pending->count);
    envelope_pack_pending_id(pack, pending->first);
    envelope_pack_pending_id(pack, pending->last);
    envelope_pack_pending_id(pack, pending->delivered);
    envelope_pack_pending_id(pack, pending->next);
    pack_bin(pack, pending->rows);
    pack_bin_head(pack, events_length);
}

static void pack_events_head(struct pack *pack, const struct reply *reply, size_t events_length,
                             struct buffer *out)
{
    if (reply->kind == REPLY_TAKEN) {
        pack_taken_head(pack, reply, events_length, out);
        return;
    }
    if (reply->kind == REPLY_PENDING) {
        pack_pending_head(pack, reply, events_length, out);
        return;
    }
    bool is_assigned = reply->kind == DELIVERY_ASSIGNED || reply->kind == DELIVERY_ASSIGNED_CHUNKS;
    pack_front(pack, reply, is_assigned ? 2 : 1, out);
    if (is_assigned) {
        pack_uint(pack, reply->assigned.attempt);
    }
    pack_bin_head(pack, events_length);
}

static void pack_events(struct pack *pack, const struct reply *reply, struct bytes events,
                        struct buffer *out)
{
    pack_events_head(pack, reply, events.length, out);
    pack_raw(pack, events);
}

static void pack_small(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    switch ((enum reply_kind)reply->kind) {
    case REPLY_PONG:
        pack_pong(pack, reply, out);
        return;
    case REPLY_BARRIER:
        pack_front(pack, reply, 0, out);
        return;
    case REPLY_NUMBERED:
        pack_numbered(pack, reply, out);
        return;
    case REPLY_VERSION:
        pack_front(pack, reply, 4, out);
        pack_version(pack, &reply->version);
        return;
    case REPLY_SUBSCRIBED:
        pack_subscribed(pack, reply, out);
        return;
    case REPLY_ERROR:
        pack_error(pack, reply, out);
        return;
    case DELIVERY_MARK:
        pack_mark(pack, reply, out);
        return;
    case DELIVERY_END:
        pack_subscription_end(pack, reply, out);
        return;
    case REPLY_ACKED:
        pack_front(pack, reply, 1, out);
        pack_uint(pack, reply->acked.count);
        return;
    case REPLY_SETTLED:
        pack_front(pack, reply, 1, out);
        pack_bin(pack, reply->settled.outcomes);
        return;
    case REPLY_TIMERS:
        pack_front(pack, reply, 2, out);
        pack_bin(pack, reply->timers.rows);
        pack_bin(pack, reply->timers.next);
        return;
    case REPLY_PENDING:
    case REPLY_TAKEN:
    case REPLY_HELLO:
    case REPLY_PRODUCED:
    case REPLY_EVENTS:
    case REPLY_NAMESPACES:
    case REPLY_STATUS:
    case REPLY_CLUSTER:
    case REPLY_ATTACHED:
    case REPLY_SUBSCRIPTIONS:
    case REPLY_ACCESS:
    case REPLY_STRAND:
    case REPLY_REMOVED:
    case REPLY_RETENTION:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        break;
    }
    assert(!"a kind of reply");
}

static void pack_namespaces(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_flags = reply->namespaces.flags.length > 0;
    bool has_versions = has_flags || reply->namespaces.versions.length > 0;
    pack_front(pack, reply, 2 + has_versions + has_flags, out);
    pack_bool(pack, reply->namespaces.more);
    pack_bin(pack, reply->namespaces.rows);
    if (has_versions) {
        pack_bin(pack, reply->namespaces.versions);
    }
    if (has_flags) {
        pack_bin(pack, reply->namespaces.flags);
    }
}

static void pack_subscriptions(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    bool has_gone = reply->subscriptions.gone.names.length > 0;
    bool has_consumers = has_gone || reply->subscriptions.consumers.length > 0;
    pack_front(pack, reply, 3 + has_consumers + has_gone, out);
    pack_text(pack, reply->subscriptions.text);
    pack_bool(pack, reply->subscriptions.more);
    pack_bin(pack, reply->subscriptions.rows);
    if (has_consumers) {
        pack_bin(pack, reply->subscriptions.consumers);
    }
    if (has_gone) {
        pack_gone(pack, &reply->subscriptions.gone);
    }
}

static void pack_counted(struct pack *pack, const struct removal_count *count, struct bytes text,
                         struct bytes rows)
{
    pack_uint(pack, count->events);
    pack_uint(pack, count->bytes);
    pack_bool(pack, count->is_at_least);
    pack_text(pack, text);
    pack_bin(pack, rows);
}

static void pack_removed(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    const struct reply_removed *removed = &reply->removed;
    bool has_timers = removed->timers > 0;
    bool has_id = has_timers || !event_id_is_none(removed->id);
    pack_front(pack, reply, 5U + has_id + has_timers, out);
    pack_counted(pack, &removed->count, removed->text, removed->unreached);
    if (has_id) {
        envelope_pack_event_id(pack, removed->id);
    }
    if (has_timers) {
        pack_uint(pack, removed->timers);
    }
}

static void pack_retention(struct pack *pack, const struct reply *reply, struct buffer *out)
{
    const struct reply_retention *retention = &reply->retention;
    bool has_unreached = retention->unreached.length > 0;
    pack_front(pack, reply, has_unreached ? 6 : 5, out);
    pack_counted(pack, &retention->count, retention->text, retention->rows);
    if (has_unreached) {
        pack_bin(pack, retention->unreached);
    }
}

int reply_encode(const struct reply *reply, struct buffer *out)
{
    struct pack pack;
    switch ((enum reply_kind)reply->kind) {
    case REPLY_HELLO:
        pack_hello(&pack, reply, out);
        break;
    case REPLY_PRODUCED:
        pack_front(&pack, reply, 4, out);
        pack_produced(&pack, &reply->produced);
        break;
    case REPLY_EVENTS:
    case REPLY_STRAND:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
        pack_events(&pack, reply, reply->events, out);
        break;
    case REPLY_NAMESPACES:
        pack_namespaces(&pack, reply, out);
        break;
    case REPLY_STATUS:
        pack_status(&pack, reply, out);
        break;
    case REPLY_CLUSTER:
        pack_front(&pack, reply, reply->cluster_status.format != 0 ? 19 : 18, out);
        pack_cluster(&pack, &reply->cluster_status);
        break;
    case REPLY_ATTACHED:
        pack_front(&pack, reply, 4, out);
        pack_attached(&pack, &reply->attached);
        break;
    case REPLY_ACCESS:
        pack_front(&pack, reply, 4, out);
        pack_access(&pack, &reply->access);
        break;
    case REPLY_SUBSCRIPTIONS:
        pack_subscriptions(&pack, reply, out);
        break;
    case REPLY_REMOVED:
        pack_removed(&pack, reply, out);
        break;
    case REPLY_RETENTION:
        pack_retention(&pack, reply, out);
        break;
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        pack_events(&pack, reply, reply->assigned.slices, out);
        break;
    case REPLY_PENDING:
    case REPLY_TAKEN:
        pack_events(&pack, reply, reply_leased_slices(reply), out);
        break;
    case REPLY_SETTLED:
    case REPLY_TIMERS:
    case REPLY_PONG:
    case REPLY_NUMBERED:
    case REPLY_BARRIER:
    case REPLY_VERSION:
    case REPLY_SUBSCRIBED:
    case REPLY_ACKED:
    case REPLY_ERROR:
    case DELIVERY_MARK:
    case DELIVERY_END:
        pack_small(&pack, reply, out);
        break;
    }
    return envelope_finish(&pack, 0);
}

int reply_encode_head(const struct reply *reply, size_t events_length, struct buffer *out)
{
    assert(reply->kind == REPLY_EVENTS || reply->kind == REPLY_STRAND ||
           reply->kind == DELIVERY_CHUNKS || reply->kind == DELIVERY_SLICES ||
           reply->kind == DELIVERY_ASSIGNED || reply->kind == DELIVERY_ASSIGNED_CHUNKS ||
           reply->kind == REPLY_TAKEN || reply->kind == REPLY_PENDING);
    struct pack pack;
    pack_events_head(&pack, reply, events_length, out);
    return envelope_finish(&pack, events_length);
}
