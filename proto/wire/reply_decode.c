// Bytes to replies. As request_decode.c: one straight run per kind, checked once. Numbers whose
// meanings may grow (error codes, marks, reasons of an end) are passed on as they are.

#include "proto/wire/envelope.h"
#include "proto/wire/message.h"
#include "proto/wire/numbered_fields.h"

enum { UUID_LENGTH = 16 };

static struct bytes unpack_uuid(struct unpack *unpack, const char *field)
{
    const uint8_t *uuid = unpack_bin_exact(unpack, UUID_LENGTH, field);
    return uuid ? bytes_of(uuid, UUID_LENGTH) : (struct bytes){0};
}

static uint64_t unpack_u64(struct unpack *unpack, const char *field)
{
    return unpack_uint(unpack, UINT64_MAX, field);
}

static uint32_t unpack_u32(struct unpack *unpack, const char *field)
{
    return (uint32_t)unpack_uint(unpack, UINT32_MAX, field);
}

static uint16_t unpack_u16(struct unpack *unpack, const char *field)
{
    return (uint16_t)unpack_uint(unpack, UINT16_MAX, field);
}

static void unpack_hello(struct unpack *unpack, struct reply_hello *hello)
{
    hello->version = unpack_u32(unpack, "version");
    hello->server_version = unpack_text(unpack, "server's version");
    hello->features = unpack_u32(unpack, "features");
    hello->actor = unpack_u16(unpack, "actor");
    hello->cluster_name = unpack_text(unpack, "cluster's name");
    hello->cluster = unpack_uuid(unpack, "cluster's uuid");
    hello->node = unpack_uuid(unpack, "node's uuid");
    hello->data_bytes_max = unpack_u64(unpack, "largest data");
    hello->formers = bytes_of(NULL, 0);
    hello->may_lack_formers = false;
    hello->restore_counter = 0;
    hello->tells_seals = false;
    hello->seals = bytes_of(NULL, 0);
    hello->lane_seed = bytes_of(NULL, 0);
}

static void unpack_formers(struct unpack *unpack, struct reply_hello *hello)
{
    hello->may_lack_formers = unpack_take_nil(unpack);
    if (!hello->may_lack_formers) {
        hello->formers = unpack_bin(unpack, "former clusters");
    }
    if (hello->formers.length % UUID_LENGTH != 0) {
        unpack_fail(unpack, ERR_INVALID, "former clusters", "is not a list of uuids");
    }
}

static void unpack_produced(struct unpack *unpack, struct reply_produced *produced)
{
    produced->first = envelope_unpack_event_id(unpack, "first id");
    produced->count = unpack_u32(unpack, "count");
    produced->nodes_durable = unpack_u32(unpack, "durable nodes");
    produced->remarks = unpack_u32(unpack, "remarks");
}

static void unpack_numbered(struct unpack *unpack, struct reply_numbered *numbered)
{
    unpack_verdict(unpack, &numbered->verdict);
    numbered->remarks = unpack_u32(unpack, "remarks");
    numbered->results = bytes_of(NULL, 0);
}

static void unpack_version(struct unpack *unpack, struct reply_version *version)
{
    *version = (struct reply_version){.version = unpack_u64(unpack, "version")};
    version->has_producer = unpack_bool(unpack, "whether the producer is known");
    version->epoch = unpack_u64(unpack, "epoch");
    version->sequence = unpack_u64(unpack, "sequence");
}

static void unpack_subscriptions(struct unpack *unpack, struct reply *reply)
{
    reply->subscriptions.text = unpack_text(unpack, "text");
    reply->subscriptions.more = unpack_bool(unpack, "more");
    reply->subscriptions.rows = unpack_bin(unpack, "rows");
    reply->subscriptions.consumers = (struct bytes){0};
    reply->subscriptions.gone = (struct gone_notice){0};
}

static void unpack_status(struct unpack *unpack, struct reply_status *status)
{
    status->version = unpack_text(unpack, "version");
    status->uptime_ms = unpack_u64(unpack, "uptime");
    status->cluster_name = unpack_text(unpack, "cluster's name");
    status->cluster = unpack_uuid(unpack, "cluster's uuid");
    status->node = unpack_uuid(unpack, "node's uuid");
    status->actor = unpack_u16(unpack, "actor");
    status->events = unpack_u64(unpack, "events");
    status->bytes = unpack_u64(unpack, "bytes");
    status->namespaces = unpack_u64(unpack, "namespaces");
    status->connections = unpack_u64(unpack, "connections");
    status->subscriptions = unpack_u64(unpack, "subscriptions");
    status->memory_bytes = unpack_u64(unpack, "memory");
    status->disk_used_bytes = unpack_u64(unpack, "disk used");
    status->disk_free_bytes = unpack_u64(unpack, "disk free");
    status->index_behind = unpack_u64(unpack, "index behind");
    status->alarms = unpack_text(unpack, "alarms");
    status->format = 0;
    status->log_bytes = 0;
    status->removals_pending = 0;
    status->compaction_bytes = 0;
    status->has_user_counts = false;
    status->user_events = 0;
    status->user_namespaces = 0;
    status->missing_removals = (struct bytes){0};
    status->resident_bytes = 0;
    status->has_traffic = false;
    status->events_received = 0;
    status->events_sent = 0;
    status->devices = 0;
}

static void unpack_status_tail(struct unpack *unpack, struct reply_status *status)
{
    uint32_t more = unpack_array_of(unpack, 3, "the log's state");
    status->log_bytes = unpack_u64(unpack, "bytes of the log");
    status->removals_pending = unpack_u64(unpack, "pending removals");
    status->compaction_bytes = unpack_u64(unpack, "bytes to compact");
    if (more >= 2) {
        status->has_user_counts = true;
        status->user_events = unpack_u64(unpack, "users' events");
        status->user_namespaces = unpack_u64(unpack, "users' namespaces");
        more -= 2;
        if (more >= 1) {
            status->format = unpack_u32(unpack, "format");
            more--;
        }
        if (more >= 1) {
            status->missing_removals = unpack_text(unpack, "missing removals");
            more--;
        }
        if (more >= 1) {
            status->resident_bytes = unpack_u64(unpack, "resident memory");
            more--;
        }
        if (more >= 2) {
            status->has_traffic = true;
            status->events_received = unpack_u64(unpack, "events received");
            status->events_sent = unpack_u64(unpack, "events sent");
            more -= 2;
        }
        if (status->has_traffic && more >= 1) {
            status->devices = unpack_u64(unpack, "devices");
            more--;
        }
    }
    unpack_skip(unpack, more, "the log's state");
}

static void unpack_cluster(struct unpack *unpack, struct reply_cluster *cluster)
{
    cluster->cluster_name = unpack_text(unpack, "cluster's name");
    cluster->cluster = unpack_uuid(unpack, "cluster's uuid");
    cluster->node = unpack_uuid(unpack, "node's uuid");
    cluster->actor = unpack_u16(unpack, "actor");
    cluster->phase = unpack_text(unpack, "phase");
    cluster->may_produce = unpack_bool(unpack, "may produce");
    cluster->why_not = unpack_text(unpack, "why it may not");
    cluster->frontier = unpack_u64(unpack, "frontier");
    cluster->waits_for = unpack_u16(unpack, "whom it waits for");
    cluster->events_applied = unpack_u64(unpack, "events applied");
    cluster->events_duplicate = unpack_u64(unpack, "duplicate events");
    cluster->damaged_chunks = unpack_u64(unpack, "damaged chunks");
    cluster->repaired_chunks = unpack_u64(unpack, "repaired chunks");
    cluster->scrub_checked = unpack_u64(unpack, "chunks checked");
    cluster->scrub_total = unpack_u64(unpack, "chunks to check");
    cluster->text = unpack_text(unpack, "text");
    cluster->members = unpack_bin(unpack, "members");
    cluster->alarms = unpack_text(unpack, "alarms");
    cluster->format = 0;
    cluster->leader = 0;
    cluster->voters_count = 0;
    cluster->checksum = 0;
    cluster->member_alarms = bytes_of(NULL, 0);
    cluster->why_no_leader = bytes_of(NULL, 0);
}

static void unpack_cluster_tail(struct unpack *unpack, struct reply_cluster *cluster)
{
    uint32_t more = unpack_array_of(unpack, 3, "format and voters");
    cluster->format = unpack_u32(unpack, "format");
    cluster->leader = unpack_u16(unpack, "leader");
    uint32_t count = unpack_array(unpack, "voters");
    if (count > VOTERS_MAX) {
        unpack_fail(unpack, ERR_LIMIT, "voters", "has more than 5 entries");
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        cluster->voters[i] = unpack_u16(unpack, "a voter");
    }
    cluster->voters_count = count;
    if (more > 0) {
        cluster->checksum = unpack_u64(unpack, "checksum");
        more--;
    }
    if (more >= 2) {
        cluster->member_alarms = unpack_bin(unpack, "alarms of members");
        cluster->why_no_leader = unpack_text(unpack, "why there is no leader");
        more -= 2;
    }
    unpack_skip(unpack, more, "format and voters");
}

static void unpack_attached(struct unpack *unpack, struct reply_attached *attached)
{
    attached->generation = envelope_unpack_event_id(unpack, "generation");
    attached->is_created = unpack_bool(unpack, "created");
    attached->remark = unpack_text(unpack, "remark");
    attached->coordinator = unpack_uuid(unpack, "coordinator's uuid");
}

static void unpack_access(struct unpack *unpack, struct reply_access *access)
{
    access->text = unpack_text(unpack, "text");
    access->token = unpack_bin(unpack, "token");
    access->is_on = unpack_bool(unpack, "on");
    access->rows = unpack_bin(unpack, "rows");
}

static void unpack_count(struct unpack *unpack, struct removal_count *count)
{
    count->events = unpack_u64(unpack, "events");
    count->bytes = unpack_u64(unpack, "bytes");
    count->is_at_least = unpack_bool(unpack, "at least");
}

static void unpack_removed(struct unpack *unpack, struct reply_removed *removed)
{
    unpack_count(unpack, &removed->count);
    removed->text = unpack_text(unpack, "text");
    removed->unreached = unpack_bin(unpack, "unreached members");
    removed->id = (struct event_id){0};
    removed->timers = 0;
}

static void unpack_retention(struct unpack *unpack, struct reply_retention *retention)
{
    unpack_count(unpack, &retention->count);
    retention->text = unpack_text(unpack, "text");
    retention->rows = unpack_bin(unpack, "rows");
    retention->unreached = bytes_of(NULL, 0);
}

static void unpack_gone(struct unpack *unpack, struct gone_notice *gone)
{
    uint32_t more = unpack_array_of(unpack, 3, "gone");
    gone->names = unpack_text(unpack, "names that are gone");
    if (!unpack_take_nil(unpack)) {
        gone->up_to = unpack_map_encoded(unpack, "cursor of the removal");
    }
    gone->flags = unpack_u32(unpack, "flags of the removal");
    gone->numbers = (struct number_range){0};
    if (more >= 2) {
        gone->numbers.first = unpack_u64(unpack, "first number");
        gone->numbers.last = unpack_u64(unpack, "last number");
        more -= 2;
    }
    unpack_skip(unpack, more, "gone");
}

static void unpack_taken(struct unpack *unpack, struct reply_taken *taken)
{
    taken->generation = envelope_unpack_event_id(unpack, "generation");
    taken->holder = unpack_u64(unpack, "holder");
    taken->ack_wait_ms = unpack_u32(unpack, "ack wait");
    taken->attempts = unpack_bin(unpack, "attempts");
    taken->gone = (struct gone_notice){0};
    if (!unpack_take_nil(unpack)) {
        unpack_gone(unpack, &taken->gone);
    }
    taken->slices = unpack_bin(unpack, "events");
}

static void unpack_pending(struct unpack *unpack, struct reply_pending *pending)
{
    pending->count = unpack_u64(unpack, "count");
    pending->first = envelope_unpack_pending_id(unpack, "first id");
    pending->last = envelope_unpack_pending_id(unpack, "last id");
    pending->delivered = envelope_unpack_pending_id(unpack, "delivered id");
    pending->next = envelope_unpack_pending_id(unpack, "next id");
    pending->rows = unpack_bin(unpack, "rows");
    pending->slices = unpack_bin(unpack, "events");
}

static void unpack_namespaces(struct unpack *unpack, struct reply *reply)
{
    reply->namespaces.more = unpack_bool(unpack, "more");
    reply->namespaces.rows = unpack_bin(unpack, "rows");
    reply->namespaces.versions = (struct bytes){0};
    reply->namespaces.flags = (struct bytes){0};
}

static void unpack_error(struct unpack *unpack, struct reply *reply)
{
    reply->error.code = unpack_u32(unpack, "code");
    reply->error.text = unpack_text(unpack, "text");
    reply->error.numbers = (struct number_range){0};
    reply->error.resume_cursor = (struct bytes){0};
    reply->error.detail = DETAIL_NONE;
    reply->error.has_part = false;
    reply->error.part = 0;
}

static void unpack_mark(struct unpack *unpack, struct reply *reply)
{
    reply->mark.kind = unpack_u32(unpack, "kind of mark");
    reply->mark.passed = unpack_u64(unpack, "passed");
    reply->mark.at = (struct event_id){0};
    reply->mark.gone = (struct gone_notice){0};
    reply->mark.round = (struct bytes){0};
}

static void unpack_subscription_end(struct unpack *unpack, struct reply *reply)
{
    reply->end.reason = unpack_u32(unpack, "reason");
    reply->end.delivered = unpack_u64(unpack, "delivered");
    reply->end.remarks = 0;
}

// The kind's name and how many elements it has behind kind and id; NULL: unknown.
static const char *describe(uint64_t kind, uint32_t *elements_out)
{
    static const struct {
        const char *name;
        uint32_t elements;
    } KINDS[] = {
        [REPLY_HELLO] = {"hello", 9},          [REPLY_PONG] = {"pong", 1},
        [REPLY_PRODUCED] = {"produced", 5},    [REPLY_SUBSCRIBED] = {"subscribed", 1},
        [REPLY_EVENTS] = {"events", 2},        [REPLY_NAMESPACES] = {"namespaces", 3},
        [REPLY_STATUS] = {"status", 17},       [REPLY_ERROR] = {"error", 3},
        [DELIVERY_CHUNKS] = {"chunks", 2},     [DELIVERY_SLICES] = {"slices", 2},
        [DELIVERY_MARK] = {"mark", 3},         [DELIVERY_END] = {"end", 3},
        [REPLY_CLUSTER] = {"cluster", 19},     [REPLY_ATTACHED] = {"attached", 5},
        [REPLY_ACKED] = {"acked", 2},          [REPLY_SUBSCRIPTIONS] = {"subscriptions", 4},
        [DELIVERY_ASSIGNED] = {"assigned", 3}, [DELIVERY_ASSIGNED_CHUNKS] = {"assigned chunks", 3},
        [REPLY_ACCESS] = {"access", 5},        [REPLY_STRAND] = {"strand", 2},
        [REPLY_NUMBERED] = {"numbered", 9},    [REPLY_BARRIER] = {"barrier", 1},
        [REPLY_VERSION] = {"version", 5},      [REPLY_REMOVED] = {"removed", 6},
        [REPLY_RETENTION] = {"retention", 6},  [REPLY_TAKEN] = {"taken", 7},
        [REPLY_SETTLED] = {"settled", 2},      [REPLY_PENDING] = {"pending", 8},
        [REPLY_TIMERS] = {"timers", 3},
    };
    if (kind >= sizeof KINDS / sizeof KINDS[0]) {
        return NULL;
    }
    *elements_out = KINDS[kind].elements;
    return KINDS[kind].name;
}

static void unpack_other(struct unpack *unpack, struct reply *reply)
{
    if (reply->kind == REPLY_REMOVED) {
        unpack_removed(unpack, &reply->removed);
    } else if (reply->kind == REPLY_ACCESS) {
        unpack_access(unpack, &reply->access);
    } else if (reply->kind == REPLY_TAKEN) {
        unpack_taken(unpack, &reply->taken);
    } else if (reply->kind == REPLY_PENDING) {
        unpack_pending(unpack, &reply->pending);
    } else if (reply->kind == REPLY_ACKED) {
        reply->acked.count = unpack_u64(unpack, "count");
    } else if (reply->kind == REPLY_SETTLED) {
        reply->settled.outcomes = unpack_bin(unpack, "outcomes");
    } else if (reply->kind == REPLY_TIMERS) {
        reply->timers.rows = unpack_bin(unpack, "rows");
        reply->timers.next = unpack_bin(unpack, "the continuation");
    } else {
        unpack_retention(unpack, &reply->retention);
    }
}

static void unpack_elements(struct unpack *unpack, struct reply *reply)
{
    switch ((enum reply_kind)reply->kind) {
    case REPLY_HELLO:
        unpack_hello(unpack, &reply->hello);
        return;
    case REPLY_PONG:
    case REPLY_BARRIER:
        reply->reach = (struct reach){0};
        return;
    case REPLY_NUMBERED:
        unpack_numbered(unpack, &reply->numbered);
        return;
    case REPLY_VERSION:
        unpack_version(unpack, &reply->version);
        return;
    case REPLY_SUBSCRIBED:
        reply->subscribed.entries = (struct bytes){0};
        reply->subscribed.replayed = (struct bytes){0};
        return;
    case REPLY_PRODUCED:
        unpack_produced(unpack, &reply->produced);
        return;
    case REPLY_EVENTS:
    case REPLY_STRAND:
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
        reply->events = unpack_bin(unpack, "events");
        return;
    case REPLY_NAMESPACES:
        unpack_namespaces(unpack, reply);
        return;
    case REPLY_STATUS:
        unpack_status(unpack, &reply->status);
        return;
    case REPLY_CLUSTER:
        unpack_cluster(unpack, &reply->cluster_status);
        return;
    case REPLY_ATTACHED:
        unpack_attached(unpack, &reply->attached);
        return;
    case REPLY_ACCESS:
    case REPLY_REMOVED:
    case REPLY_RETENTION:
    case REPLY_TAKEN:
    case REPLY_SETTLED:
    case REPLY_PENDING:
    case REPLY_TIMERS:
    case REPLY_ACKED:
        unpack_other(unpack, reply);
        return;
    case REPLY_SUBSCRIPTIONS:
        unpack_subscriptions(unpack, reply);
        return;
    case DELIVERY_ASSIGNED:
    case DELIVERY_ASSIGNED_CHUNKS:
        reply->assigned.attempt = unpack_u32(unpack, "attempt");
        reply->assigned.slices = unpack_bin(unpack, "events");
        return;
    case REPLY_ERROR:
        unpack_error(unpack, reply);
        return;
    case DELIVERY_MARK:
        unpack_mark(unpack, reply);
        return;
    case DELIVERY_END:
        unpack_subscription_end(unpack, reply);
        return;
    }
}

// The element that came later and may be missing; returns 0 if the kind has none.
static uint32_t unpack_tail(struct unpack *unpack, struct reply *reply)
{
    if (reply->kind == REPLY_NUMBERED) {
        reply->numbered.results = unpack_bin(unpack, "results");
        return 1;
    }
    if (reply->kind == DELIVERY_MARK) {
        reply->mark.at = envelope_unpack_event_id(unpack, "the mark's id");
    } else if (reply->kind == REPLY_HELLO) {
        unpack_formers(unpack, &reply->hello);
    } else if (reply->kind == REPLY_SUBSCRIPTIONS) {
        reply->subscriptions.consumers = unpack_bin(unpack, "consumers");
    } else if (reply->kind == REPLY_NAMESPACES) {
        reply->namespaces.versions = unpack_bin(unpack, "versions");
    } else if (reply->kind == REPLY_STATUS) {
        reply->status.format = unpack_u32(unpack, "format");
    } else if (reply->kind == REPLY_CLUSTER) {
        unpack_cluster_tail(unpack, &reply->cluster_status);
    } else if (reply->kind == REPLY_REMOVED) {
        reply->removed.id = envelope_unpack_event_id(unpack, "the removal's id");
    } else if (reply->kind == REPLY_RETENTION) {
        reply->retention.unreached = unpack_bin(unpack, "unreached members");
    } else if (reply->kind == REPLY_SUBSCRIBED) {
        reply->subscribed.entries = unpack_text(unpack, "what the token may read");
    } else if (reply->kind == REPLY_ERROR) {
        reply->error.has_part = !unpack_take_nil(unpack);
        reply->error.part = reply->error.has_part ? unpack_u32(unpack, "part") : 0;
    } else if (reply->kind == DELIVERY_END) {
        reply->accounted = unpack_bin(unpack, "accounted");
    } else if (reply->kind == REPLY_PONG) {
        reply->reach.reached = unpack_u32(unpack, "reached members");
    } else {
        return 0;
    }
    return 1;
}

// Takes the optional element that follows that of unpack_tail. Returns 0 if the kind has none.
static uint32_t unpack_second_tail(struct unpack *unpack, struct reply *reply)
{
    if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_GONE) {
        unpack_gone(unpack, &reply->mark.gone);
    } else if (reply->kind == DELIVERY_MARK) {
        struct gone_notice ignored = {0}; // it only holds the place for the next element
        if (!unpack_take_nil(unpack)) {
            unpack_gone(unpack, &ignored);
        }
    } else if (reply->kind == REPLY_SUBSCRIBED) {
        reply->accounted = unpack_bin(unpack, "accounted");
    } else if (reply->kind == REPLY_SUBSCRIPTIONS) {
        unpack_gone(unpack, &reply->subscriptions.gone);
    } else if (reply->kind == REPLY_NAMESPACES) {
        reply->namespaces.flags = unpack_bin(unpack, "flags");
    } else if (reply->kind == REPLY_REMOVED) {
        reply->removed.timers = unpack_u64(unpack, "timers");
    } else if (reply->kind == DELIVERY_END) {
        reply->end.remarks = unpack_u32(unpack, "remarks");
    } else if (reply->kind == REPLY_STATUS) {
        unpack_status_tail(unpack, &reply->status);
    } else if (reply->kind == REPLY_HELLO) {
        reply->hello.restore_counter = unpack_u64(unpack, "the restore's counter");
    } else if (reply->kind == REPLY_PONG) {
        reply->reach.members = unpack_u32(unpack, "members");
    } else if (reply->kind == REPLY_ERROR) {
        reply->error.detail = unpack_u32(unpack, "detail");
    } else {
        return 0;
    }
    return 1;
}

// The same for the element after that of unpack_second_tail.
static uint32_t unpack_third_tail(struct unpack *unpack, struct reply *reply)
{
    if (reply->kind == DELIVERY_MARK) {
        reply->accounted = unpack_bin(unpack, "accounted");
    } else if (reply->kind == REPLY_SUBSCRIBED) {
        reply->subscribed.replayed = unpack_map_encoded(unpack, "the end of the replay");
    } else if (reply->kind == REPLY_HELLO) {
        reply->hello.tells_seals = !unpack_take_nil(unpack);
        if (reply->hello.tells_seals) {
            reply->hello.seals = unpack_bin(unpack, "seals");
        }
    } else {
        return 0;
    }
    return 1;
}

int reply_decode(struct bytes message, struct reply *reply_out, struct reason *reason)
{
    struct envelope envelope;
    envelope_unpack(&envelope, message);
    reply_out->id = envelope.id;
    if (envelope.unpack.err) {
        return envelope_close(&envelope, 0, "message", reason);
    }
    uint32_t elements;
    const char *name = describe(envelope.kind, &elements);
    if (!name) {
        int err = envelope_close(&envelope, 0, "message", reason);
        return err ? err
                   : reason_set(reason, MESSAGE_UNKNOWN_KIND, "unknown kind of reply: %llu",
                                (unsigned long long)envelope.kind);
    }
    reply_out->kind = (uint32_t)envelope.kind;
    envelope_require(&envelope, elements);
    reply_out->cursor = (struct bytes){0};
    reply_out->accounted = (struct bytes){0};
    if (!unpack_take_nil(&envelope.unpack)) {
        reply_out->cursor = unpack_map_encoded(&envelope.unpack, "cursor");
    }
    unpack_elements(&envelope.unpack, reply_out);
    if (!envelope.unpack.err && envelope.elements > elements) {
        elements += unpack_tail(&envelope.unpack, reply_out);
    }
    if (!envelope.unpack.err && envelope.elements > elements) {
        elements += unpack_second_tail(&envelope.unpack, reply_out);
    }
    if (!envelope.unpack.err && envelope.elements > elements) {
        elements += unpack_third_tail(&envelope.unpack, reply_out);
    }
    if (!envelope.unpack.err && envelope.elements > elements && reply_out->kind == DELIVERY_MARK) {
        reply_out->mark.round = unpack_map_encoded(&envelope.unpack, "the end of the round");
        elements++;
    }
    if (!envelope.unpack.err && envelope.elements > elements && reply_out->kind == REPLY_HELLO) {
        reply_out->hello.lane_seed = unpack_bin(&envelope.unpack, "the seed of lanes");
        elements++;
    }
    return envelope_close(&envelope, elements, name, reason);
}
