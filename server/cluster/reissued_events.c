// What becomes of events that are stored again.

#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "proto/model/access/access_event.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/event.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/parked_event.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/cluster/cluster_state.h"

// The event's attributes and one more; the parent has a place of its own. An event that has no room
// for one more is stored without: beyond the limits no member would take it. The system's
// attributes are left out, so the copy of a numbered event is a plain event. It gets the time to
// live that the event has left.
static int attributes_with_was(struct reissue *reissue, const struct event *event,
                               struct event_id id, uint64_t timestamp_ms, bool keeps_key)
{
    uint64_t stored_ms = misdatings_correct(reissue->misdatings, id, timestamp_ms);
    uint64_t ttl_ms = ttl_left_ms(event_ttl_ms(event), stored_ms, reissue->now_ms);
    struct attribute attributes[ATTRIBUTES_MAX];
    uint8_t key[EVENT_ID_KEY_LENGTH];
    size_t count = 0;
    size_t left = 0;
    struct bytes rest = event->attributes;
    int err = rest.length > 0 ? attributes_begin(&rest, &left) : 0;
    for (; err == 0 && left > 0 && count < ATTRIBUTES_MAX; left--) {
        err = attributes_next(&rest, &attributes[count]);
        struct bytes name = attributes[count].key;
        count +=
            !attribute_key_is_system(name) && !bytes_equal(name, bytes_of_text(ATTRIBUTE_PARENT));
    }
    bool has_parent = !event_id_is_none(event_parent(event));
    if (err == 0 && count + has_parent + (ttl_ms != 0) + keeps_key < ATTRIBUTES_MAX &&
        event->attributes.length + REISSUED_WAS_BYTES_MAX <= ATTRIBUTES_BYTES_MAX) {
        event_id_encode_key(id, key);
        attributes[count++] = (struct attribute){
            .key = bytes_of_text(ATTRIBUTE_WAS),
            .value = bytes_of(key, sizeof key),
        };
    }
    buffer_clear(&reissue->attributes);
    return err ? err
               : attributes_append_ttl(&reissue->attributes, attributes, count, event_parent(event),
                                       ttl_ms);
}

static int run_for(struct reissue *reissue, size_t length, struct append_run **run_out)
{
    struct append_run *last =
        reissue->runs_count > 0 ? &reissue->runs[reissue->runs_count - 1] : NULL;
    if (last && last->count < CHUNK_EVENTS_MAX && last->length + length <= CHUNK_BODY_BYTES_CLOSE) {
        *run_out = last;
        return 0;
    }
    if (reissue->runs_count == reissue->runs_capacity) {
        uint32_t capacity = reissue->runs_capacity > 0 ? 2 * reissue->runs_capacity : 64;
        struct append_run *runs = realloc(reissue->runs, capacity * sizeof *runs);
        if (!runs) {
            return ERR_MEMORY;
        }
        reissue->runs = runs;
        reissue->runs_capacity = capacity;
    }
    *run_out = &reissue->runs[reissue->runs_count++];
    **run_out = (struct append_run){0};
    return 0;
}

// The event from `before` on.
static int count_event(struct reissue *reissue, size_t before)
{
    size_t length = reissue->events.length - before;
    struct append_run *run;
    int err = run_for(reissue, length, &run);
    if (err == 0) {
        run->count++;
        run->length += (uint32_t)length;
    }
    return err;
}

static int add_event(struct reissue *reissue, const struct event *event, struct event_id id,
                     uint64_t timestamp_ms)
{
    size_t before = reissue->events.length;
    if (reissued_before_has(reissue, id.counter, event) ||
        reissued_before_has_newer(reissue, id, event)) {
        return 0;
    }
    struct event_origin origin;
    bool has_local_key = id.actor < SERIES_ACTOR_MIN && event_origin_of(event, &origin);
    int err = attributes_with_was(reissue, event, id, timestamp_ms, has_local_key);
    const struct event copy = {
        .name = event->name, .data = event->data, .attributes = buffer_bytes(&reissue->attributes)};
    origin.count = 1; // the copies of the produce's other events need not be its neighbours
    if (err == 0) {
        err = has_local_key ? event_append_numbered(&reissue->events, &copy, NULL, &origin)
                            : event_append(&reissue->events, copy.name, copy.data, copy.attributes);
    }
    return err ? err : count_event(reissue, before);
}

// Names the original in the details, which end the data, so that no reader is told of a loss twice.
static int copy_sealed_removal(const struct removal *removal, struct bytes original,
                               struct event_id id, struct buffer *out)
{
    const struct detail detail = {DETAIL_ORIGINAL, {id.actor, id.counter, id.counter}};
    bool has_room = removal->details.length > 0 && !removal_has_list(removal) &&
                    original.length + DETAIL_HEAD_LENGTH <= EVENT_DATA_BYTES_CEILING;
    CODE_PROBE(true, "a removal after a seal or a lost range is stored again");
    int err = buffer_append(out, original);
    return err == 0 && has_room ? details_add(out, &detail) : err;
}

static int append_removal(struct reissue *reissue, const struct event *event, struct event_id id)
{
    struct removal removal;
    struct buffer data = {0};
    int err = removal_decode(event->data, &removal);
    if (err == ERR_MEMORY) {
        return err;
    }
    // A newer member may understand the removal. A branch's removal would need its ids cut first.
    if (err) {
        return reissue->is_shared ? event_append_plain(&reissue->events, event->name, event->data)
                                  : 0;
    }
    if (reissue->is_shared) {
        err = copy_sealed_removal(&removal, event->data, id, &data);
    } else {
        // On the other nodes the ids of a branch name other events, so the copy must not keep them.
        (void)removal_cut(&removal, (struct event_id){reissue->above, reissue->actor});
        err = removal_encode(&removal, &data);
    }
    if (err == 0) {
        err = event_append_plain(&reissue->events, event->name, buffer_bytes(&data));
    }
    buffer_deinit(&data);
    removal_deinit(&removal);
    return err;
}

static bool is_removal(const struct event *event)
{
    return bytes_equal(event->name, bytes_of_text(REMOVALS_NAMESPACE));
}

// The removals that are stored again may take every other copy of such a job.
static bool is_copy_of_job(const struct event *event)
{
    return namespace_is_retry(event->name) || namespace_is_parked(event->name);
}

// A job that has a new id is pending again, so a parked or retry copy would be a second job.
static bool is_job_pending_again(const struct reissue *reissue, const struct event *copy)
{
    struct original_event original;
    struct event wrapped;
    int err = namespace_is_parked(copy->name) ? parked_event_decode(copy, &original)
                                              : retry_copy_decode(copy, &wrapped, &original.id);
    return err == 0 && position_is_done(&reissue->copied, original.id);
}

static bool is_kept_system_event(const struct event *event)
{
    return is_removal(event) || is_copy_of_job(event) ||
           bytes_equal(event->name, bytes_of_text(ACCESS_NAMESPACE));
}

// These events get no `was`, because a second copy of them changes nothing.
static int add_system_event(struct reissue *reissue, const struct event *event, struct event_id id)
{
    size_t before = reissue->events.length;
    if (!is_kept_system_event(event)) {
        return 0;
    }
    int err = is_removal(event) ? append_removal(reissue, event, id)
                                : event_append_plain(&reissue->events, event->name, event->data);
    return err || reissue->events.length == before ? err : count_event(reissue, before);
}

static void count_timer_record(struct reissue *reissue, const struct event *event,
                               struct event_id id)
{
    struct timer_row timer;
    struct timer_note note;
    if (id.actor != reissue->counted.actor || id.counter > reissue->counted.counter) {
        reissue->counted = id;
        reissue->timers_dropped += timer_set_decode(event, id, &timer);
        reissue->cancels_dropped += timer_note_decode(event, &note) && note.kind == TIMER_CANCEL;
    }
}

static int add_chunk(struct reissue *reissue, const struct chunk_header *header, struct bytes chunk,
                     struct buffer *scratch)
{
    struct bytes body;
    bool is_system = (header->flags & CHUNK_HAS_SYSTEM) != 0;
    // The old actor's system events are not stored again, except that a retained copy follows its
    // original. A session's record with a new id would pass for that of a new connection.
    bool takes_only_retained = is_system && !reissue->is_system && header->actor < SERIES_ACTOR_MIN;
    bool has_receipt = reissued_before_has_chunk(reissue, chunk);
    bool needs_receipt = !is_system;
    int err = chunk_body(header, chunk, scratch, &body);
    for (uint16_t i = 0; i < header->count && err == 0; i++) {
        struct event event;
        struct event_id id = {.counter = header->first + i, .actor = header->actor};
        err = event_next(&body, &event);
        if (err || header->gone >> i & 1 ||
            (takes_only_retained && !namespace_is_retained(event.name))) {
            continue;
        }
        if (is_system && !is_copy_of_job(&event) && !namespace_is_retained(event.name)) {
            count_timer_record(reissue, &event, id);
            err = add_system_event(reissue, &event, id);
            continue;
        }
        err = position_add(&reissue->copied, id.actor, id.counter, id.counter);
        if (err == 0 && !has_receipt && !(is_system && is_job_pending_again(reissue, &event))) {
            needs_receipt = true;
            err = add_event(reissue, &event, id, header->timestamp_ms);
        }
    }
    return err == 0 && needs_receipt && !has_receipt ? reissued_receipt_add(reissue, chunk) : err;
}

// A whole produce of the strand.
struct reissued_produce {
    struct bytes chunks;
    uint32_t events;
    uint64_t length; // with the ids that are added
    bool is_system;
};

// Sets *is_system if the chunk has an event of the system that is stored again.
static int find_kept_system_event(const struct chunk_header *header, struct bytes chunk,
                                  struct buffer *scratch, bool *is_system)
{
    struct bytes body;
    if (!(header->flags & CHUNK_HAS_SYSTEM)) {
        return 0;
    }
    int err = chunk_body(header, chunk, scratch, &body);
    for (unsigned i = 0; err == 0 && i < header->count; i++) {
        struct event event;
        err = event_next(&body, &event);
        *is_system |= err == 0 && is_kept_system_event(&event);
    }
    return err;
}

static int produce_next(struct bytes *rest, struct buffer *scratch, struct reissued_produce *out)
{
    struct chunk_header header = {.open = 1};
    struct bytes chunk;
    *out = (struct reissued_produce){.chunks = {.data = rest->data}};
    while (rest->length > 0 && header.open > 0) {
        int err = chunk_next(rest, &header, &chunk);
        err = err ? err : find_kept_system_event(&header, chunk, scratch, &out->is_system);
        if (err) {
            return err;
        }
        out->chunks.length += chunk.length;
        out->events += header.count;
        out->length += header.plain_length + (uint64_t)header.count * REISSUED_WAS_BYTES_MAX;
    }
    return 0;
}

static int add_produce(struct reissue *reissue, const struct reissued_produce *produce,
                       struct buffer *scratch)
{
    struct bytes rest = produce->chunks;
    int err = 0;
    while (rest.length > 0 && err == 0) {
        struct chunk_header header;
        struct bytes chunk;
        err = chunk_next(&rest, &header, &chunk);
        err = err ? err : add_chunk(reissue, &header, chunk, scratch);
    }
    return err;
}

// As many produces of the block as may be one, and at least one.
int reissue_build_piece(struct reissue *reissue)
{
    struct bytes rest = block_bytes(reissue->block);
    struct buffer scratch = {0};
    uint32_t events = 0;
    uint64_t length = 0;
    int err = 0;
    rest = bytes_of(rest.data + reissue->offset, rest.length - reissue->offset);
    buffer_clear(&reissue->events);
    buffer_clear(&reissue->chunk_hashes);
    reissue->runs_count = 0;
    reissue->is_system = false;
    while (rest.length > 0 && err == 0) {
        struct reissued_produce produce;
        err = produce_next(&rest, &scratch, &produce);
        events += produce.events;
        length += produce.length;
        bool is_first = events == produce.events;
        bool is_full = events > PRODUCE_EVENTS_MAX || length > PRODUCE_BYTES_MAX ||
                       produce.is_system || reissue->is_system;
        if (err || (!is_first && is_full)) {
            break;
        }
        reissue->is_system = produce.is_system;
        err = add_produce(reissue, &produce, &scratch);
        reissue->piece_end = (size_t)(rest.data - reissue->block->data);
    }
    buffer_deinit(&scratch);
    return err ? err : reissued_receipt_finish(reissue);
}

void reissue_pieces_deinit(struct reissue *reissue)
{
    buffer_deinit(&reissue->events);
    buffer_deinit(&reissue->attributes);
    buffer_deinit(&reissue->chunk_hashes);
    buffer_deinit(&reissue->receipt);
    buffer_deinit(&reissue->retained);
    position_deinit(&reissue->copied);
    free(reissue->runs);
}

void reissue_prepare_append(struct reissue *reissue)
{
    uint32_t events = 0;
    for (uint32_t i = 0; i < reissue->runs_count; i++) {
        events += reissue->runs[i].count;
    }
    reissue->is_piece_due = false;
    reissue->append = (struct append){
        .kind = reissue->is_system ? APPEND_SYSTEM : APPEND_PRODUCE,
        .bytes = buffer_bytes(&reissue->events),
        .runs = reissue->runs,
        .system_event = buffer_bytes(&reissue->receipt),
        .runs_count = reissue->runs_count,
        .events = events,
        .has_ttl = true, // the commit looks for itself
        .has_mqtt = !reissue->is_system,
    };
}
