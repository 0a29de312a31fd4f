// Tells the replica which strands have grown, and the events that change who is a member. Those are
// looked for in every chunk that is marked to hold some, by ordinal, so that none is missed: in the
// cache of recent blocks mostly, on the disk where the cache has lost it.

#include <stdlib.h>

#include "proto/model/events/chunk.h"
#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "proto/model/removal/removal.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/folded_events.h"
#include "server/durable/groups.h"
#include "server/retention/retention.h"

enum { SCAN_READ_BYTES = 256 * 1024 };

// --- Events of members -------------------------------------------------------------------------

static int tell_term(struct cluster *cluster, struct event_id id, struct bytes data)
{
    struct replica_event event = {.kind = REPLICA_TERM_EVENT};
    if (term_event_decode(data, &event.term)) {
        cluster_fail(cluster, "its log has a TERM that this version cannot read");
        return 0;
    }
    event.term.id = id;
    return cluster_tell(cluster, &event);
}

// An event of members is the replica's, one of access that part's, one of subscriptions the
// groups'.
static int tell_event(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    struct cluster *cluster = context;
    struct replica_event event = {.kind = REPLICA_MEMBER_EVENT};
    if (bytes_equal(space, bytes_of_text(ACCESS_NAMESPACE))) {
        return cluster_access_take_event(&cluster->access, space, id, data);
    }
    if (bytes_equal(space, bytes_of_text(TERMS_NAMESPACE))) {
        return tell_term(cluster, id, data);
    }
    if (!bytes_equal(space, bytes_of_text(MEMBERS_NAMESPACE))) {
        return cluster_fold_event(cluster, space, id, data);
    }
    int err = cluster_read_member_event(cluster, id, data, &event.member);
    if (err == MEMBER_EVENT_IGNORED) {
        return 0;
    }
    // The store must get a new seal before the frontier moves past the events after it.
    cluster->members_due = cluster->service->now;
    return err ? err : cluster_tell(cluster, &event);
}

static int tell_only_loss(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    struct member_event event;
    bool is_loss = member_event_decode(data, &event) == 0 && event.kind == MEMBER_LOST;
    return is_loss ? tell_event(context, space, id, data) : 0;
}

typedef int event_teller(void *context, struct bytes space, struct event_id id, struct bytes data);

static int tell_events(struct cluster *cluster, event_teller *tell, struct event_id id,
                       struct bytes events)
{
    int err = 0;
    for (; err == 0 && events.length > 0; id.counter++) {
        struct event event;
        event_next_trusted(&events, &event); // checked when it came in
        err = tell(cluster, event.name, id, event.data);
    }
    return err;
}

int cluster_tell_chunk(struct cluster *cluster, struct bytes chunk)
{
    struct chunk_header header;
    struct bytes body;
    chunk_header_load(chunk.data, &header);
    if (!(header.flags & CHUNK_HAS_SYSTEM)) {
        return 0;
    }
    int err = chunk_body(&header, chunk, &cluster->scan.body, &body);
    struct event_id first = {.counter = header.first, .actor = header.actor};
    return err ? err : tell_events(cluster, tell_event, first, body);
}

static int tell_slices(struct cluster *cluster, event_teller *tell, const struct block *block)
{
    struct bytes rest = block_bytes(block);
    while (rest.length > 0) {
        struct slice slice;
        int err = slice_next(&rest, &slice);
        struct event_id first = {.counter = slice.first, .actor = slice.actor};
        err = err ? err : tell_events(cluster, tell, first, slice.events);
        if (err) {
            return err;
        }
    }
    return 0;
}

static void scan_step(struct cluster *cluster)
{
    cluster->scan.is_reading = true;
    service_read(cluster->service, &cluster->scan.read, READ_OF_NEWS);
}

// The scan waits at a damaged chunk, but the event that gives this chunk up comes after it.
static void look_ahead(struct cluster *cluster)
{
    struct member_scan *scan = &cluster->scan;
    const struct filter_entry members = {.text = bytes_of_text(MEMBERS_NAMESPACE),
                                         .is_exact = true};
    uint64_t passed = scan->ahead_ordinal > scan->ordinal ? scan->ahead_ordinal : scan->ordinal;
    struct reason reason;
    read_init(&scan->read, READ_ARRIVAL);
    scan->read.arrival.ordinal = passed + 1;
    scan->read.arrival.ordinal_end = store_port_ordinal(cluster->service->port);
    scan->read.bytes_max = 1; // a step that fails would drop the events that it has collected
    scan->read.arrival.slices_only = true;
    if (passed >= scan->read.arrival.ordinal_end || cluster->is_over ||
        filter_new(&members, 1, &scan->read.filter, &reason)) {
        read_deinit(&scan->read);
        return;
    }
    scan->is_looking_ahead = true;
    scan_step(cluster);
}

void cluster_news_read(struct cluster *cluster)
{
    assert(cluster->scan.read.kind == READ_ARRIVAL);
    struct member_scan *scan = &cluster->scan;
    scan->is_reading = false;
    int err = scan->read.result;
    if (err == 0 && scan->read.block) {
        err = tell_slices(cluster, scan->is_looking_ahead ? tell_only_loss : tell_event,
                          scan->read.block);
    }
    block_unref(scan->read.block);
    scan->read.block = NULL;
    uint64_t passed =
        scan->read.done ? scan->read.arrival.ordinal_end : scan->read.arrival.ordinal - 1;
    if (scan->is_looking_ahead) {
        if (err == 0 || err == ERR_CORRUPT) {
            scan->ahead_ordinal = err ? scan->read.arrival.ordinal : passed;
        }
        scan->is_looking_ahead = false;
        read_deinit(&scan->read);
        return;
    }
    err = err ? err : version_vector_merge(&scan->seen, &scan->read.vector);
    if (err == 0) {
        scan->ordinal = passed;
    }
    if (err || scan->read.done || cluster->is_over) {
        // After an error it is begun again, with the next news.
        read_deinit(&scan->read);
        if (err == ERR_CORRUPT) {
            look_ahead(cluster);
        }
        return;
    }
    scan_step(cluster);
}

static void scan_begin(struct cluster *cluster, uint64_t ordinal)
{
    struct member_scan *scan = &cluster->scan;
    const struct filter_entry entries[] = {
        {.text = bytes_of_text(MEMBERS_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(ACCESS_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(TERMS_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(REMOVALS_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(RETENTION_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(CLOCKS_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(SUBSCRIPTIONS_NAMESPACE "*")},
        {.text = bytes_of_text(PARKED_NAMESPACE "*")},
        {.text = bytes_of_text(RETRY_NAMESPACE "*")},
    };
    struct reason reason;
    read_init(&scan->read, READ_ARRIVAL);
    if (filter_new(entries, sizeof entries / sizeof *entries, &scan->read.filter, &reason) ||
        version_vector_copy(&scan->read.lower, &scan->seen) ||
        version_vector_copy(&scan->read.upper, store_port_vector(cluster->service->port))) {
        read_deinit(&scan->read);
        return;
    }
    scan->read.arrival.ordinal = scan->ordinal + 1;
    scan->read.arrival.ordinal_end = ordinal;
    scan->read.bytes_max = SCAN_READ_BYTES;
    scan->read.arrival.slices_only = true;
    scan_step(cluster);
}

void cluster_scan(struct cluster *cluster)
{
    struct member_scan *scan = &cluster->scan;
    uint64_t end = store_port_ordinal(cluster->service->port);
    int err = 0;
    while (err == 0 && !scan->is_reading && scan->ordinal < end && !cluster->is_over) {
        struct block *block = store_news(cluster->service->port, scan->ordinal + 1);
        if (!block) {
            scan_begin(cluster, end);
            return;
        }
        struct bytes rest = block_bytes(block);
        for (uint64_t at = block->ordinal_first; err == 0 && rest.length > 0; at++) {
            struct chunk_header header;
            chunk_header_load(rest.data, &header);
            size_t length = CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
            if (at > scan->ordinal) {
                err = version_vector_raise(&scan->seen, header.actor, chunk_last(&header));
                err = err ? err : cluster_tell_chunk(cluster, bytes_of(rest.data, length));
                scan->ordinal = err ? scan->ordinal : at;
            }
            rest = bytes_of(rest.data + length, rest.length - length);
        }
        block_unref(block);
    }
    if (err) {
        service_wake(cluster->service); // again in the next turn
    }
}

// --- Heads -------------------------------------------------------------------------------------

static int reserve_ends(struct cluster *cluster, uint32_t count)
{
    if (count <= cluster->ends_capacity) {
        return 0;
    }
    uint32_t capacity = 2 * count;
    struct strand_end *ends = realloc(cluster->ends, capacity * sizeof *ends);
    if (!ends) {
        return ERR_MEMORY;
    }
    cluster->ends = ends;
    struct strand_head *moved = realloc(cluster->moved, capacity * sizeof *moved);
    if (!moved) {
        return ERR_MEMORY;
    }
    cluster->moved = moved;
    cluster->ends_capacity = capacity;
    return 0;
}

static bool is_same_end(const struct strand_end *a, const struct strand_end *b)
{
    return a->actor == b->actor && a->last == b->last && hash128_equal(&a->hash, &b->hash);
}

// Both are sorted by actor.
static uint32_t collect_moved(struct cluster *cluster, const struct strand_end *ends,
                              uint32_t count)
{
    uint32_t moved = 0;
    uint32_t known = 0;
    for (uint32_t i = 0; i < count; i++) {
        while (known < cluster->ends_count && cluster->ends[known].actor < ends[i].actor) {
            known++;
        }
        if (known < cluster->ends_count && is_same_end(&cluster->ends[known], &ends[i])) {
            continue;
        }
        cluster->moved[moved++] = (struct strand_head){
            .actor = ends[i].actor,
            .last = ends[i].last,
            .hash = ends[i].hash,
        };
    }
    return moved;
}

static void tell_heads(struct cluster *cluster)
{
    uint32_t count;
    const struct strand_end *ends = store_port_ends(cluster->service->port, &count);
    cluster->are_ends_stale = true;
    if (reserve_ends(cluster, count)) {
        return;
    }
    struct replica_event event = {
        .kind = REPLICA_COMMITTED,
        .committed =
            {
                .heads = cluster->moved,
                .count = collect_moved(cluster, ends, count),
                .clock = store_clock(cluster->node->store),
            },
    };
    if (event.committed.count > 0 && cluster_tell(cluster, &event)) {
        return; // told in the next turn
    }
    if (count > 0) {
        memcpy(cluster->ends, ends, count * sizeof *ends);
    }
    cluster->ends_count = count;
    cluster->are_ends_stale = false;
}

void cluster_take_heads(struct cluster *cluster)
{
    uint64_t ordinal = store_port_ordinal(cluster->service->port);
    if (ordinal == cluster->ends_ordinal && !cluster->are_ends_stale) {
        return;
    }
    cluster->ends_ordinal = ordinal;
    tell_heads(cluster);
    LIST_FOR_EACH(&cluster->peers, link)
    {
        peer_has_news(container_of(link, struct peer, link));
    }
}

bool cluster_has_all_news(const struct cluster *cluster)
{
    return cluster->scan.ordinal >= store_port_ordinal(cluster->service->port);
}

void cluster_news_deinit(struct cluster *cluster)
{
    if (cluster->scan.is_reading) {
        read_deinit(&cluster->scan.read);
    }
    buffer_deinit(&cluster->scan.body);
    version_vector_deinit(&cluster->scan.seen);
    free(cluster->ends);
    free(cluster->moved);
}

// --- At the start ------------------------------------------------------------------------------

static int record_found(void *context, struct bytes key, struct bytes value)
{
    struct replica_event event = {
        .kind = REPLICA_RECORD_FOUND,
        .record = {.key = key, .value = value},
    };
    if (bytes_equal(key, bytes_of_text(UNLOGGED_POLICIES_RECORD))) {
        return cluster_take_saved_policies(context, value);
    }
    return cluster_tell(context, &event);
}

int cluster_read_log(struct cluster *cluster, struct reason *reason)
{
    struct store *store = cluster->node->store;
    int err = store_records(store, record_found, cluster);
    if (err == 0) {
        err = folded_events_read(store, tell_event, cluster);
    }
    if (err) {
        return reason_set(reason, err, "cannot read the cluster's events from the log: %s",
                          err_text(err));
    }
    cluster->scan.ordinal = store_port_ordinal(cluster->service->port);
    return version_vector_copy(&cluster->scan.seen, store_port_vector(cluster->service->port));
}
