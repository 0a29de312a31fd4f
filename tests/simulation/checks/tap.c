// Follows the frames (length, array, kind, id, fields) without decoding what is long.
#include "tests/simulation/checks/tap.h"

#include <assert.h>
#include <inttypes.h>

#include "proto/base/limits.h"
#include "proto/model/cluster/peer_message.h"
#include "proto/model/events/slice.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "proto/wire/peer_wire.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/narration.h"

enum { ARRAY_16 = 0xdc }; // a msgpack array whose count is in the next two bytes

// The offset of the kind in a frame. A hello has too many elements for an array of one byte.
static size_t kind_at(const struct tap_stream *stream)
{
    return FRAME_HEADER_LENGTH + (stream->front[FRAME_HEADER_LENGTH] == ARRAY_16 ? 3 : 1);
}

// A msgpack unsigned integer; *at moves behind it.
static uint64_t read_uint(const uint8_t *front, size_t *at)
{
    uint8_t head = front[(*at)++];
    unsigned length = head == 0xcc ? 1 : head == 0xcd ? 2 : head == 0xce ? 4 : 8;
    uint64_t value = 0;
    if (head < 0x80) {
        return head;
    }
    for (unsigned i = 0; i < length; i++) {
        value = value << 8 | front[(*at)++];
    }
    return value;
}

static uint64_t read_bin_length(const uint8_t *front, size_t at)
{
    return front[at] == 0xc4   ? front[at + 1]
           : front[at] == 0xc5 ? load_be16(front + at + 1)
                               : load_be32(front + at + 1);
}

// The check of formats needs to know when a slot was proposed, also if it has only a TERM.
static bool is_of_voting(const struct world *world, uint8_t kind)
{
    return (world->numbered_count > 0 || world->options.upgrades) &&
           (kind == PEER_VOTING || kind == PEER_PROMISES);
}

static bool may_have_removed(const struct world *world, uint8_t kind)
{
    return world->options.forgets && !world->options.is_dialogue &&
           (kind == PEER_CHUNKS || kind == PEER_ANSWER);
}

static bool is_watched(const struct world *world, uint8_t kind, bool is_sent)
{
    return kind == PEER_POLICIES || (!is_sent && kind == PEER_FORWARDED) ||
           (is_sent &&
            (world_is_told(world) || is_of_voting(world, kind) || may_have_removed(world, kind)));
}

static void check_sent_chunks(const struct tap *tap, struct world *world, struct bytes frame)
{
    const struct serving serving = {
        .machine = tap->machine, .host = tap->other, .asked_ns = tap->opened_ns, .who = "a peer"};
    struct peer_scratch scratch = {0};
    struct peer_message message;
    struct reason reason;
    struct chunk_header header;
    struct bytes chunk;
    if (tap->machine >= world->machines_count || tap->other >= world->machines_count) {
        return;
    }
    memory_must(peer_decode(frame, &scratch, &message, &reason));
    struct bytes rest = message.kind == PEER_CHUNKS ? message.chunks.chunks : message.answer.chunk;
    while (rest.length > 0 && chunk_next(&rest, &header, &chunk) == 0) {
        const struct history_strand *strand =
            branch_strand(world->machines[tap->machine], header.actor);
        uint32_t first = history_event_above(strand, header.first - 1);
        for (uint32_t i = 0; i < header.count && first + i < strand->events_count; i++) {
            if (!(header.gone >> i & 1)) {
                removal_book_check_served(world, &serving, header.actor,
                                          &strand->events[first + i]);
            }
        }
    }
    peer_scratch_deinit(&scratch);
}

static void note_policies(struct tap *tap, struct world *world, const struct tap_stream *stream)
{
    struct peer_scratch scratch = {0};
    struct peer_message message;
    struct reason reason;
    memory_must(peer_decode(buffer_bytes(&stream->message), &scratch, &message, &reason));
    if (stream == &tap->in && message.policies.serial != 0) {
        tap->policies_serial = message.policies.serial;
        buffer_clear(&tap->policies);
        memory_must(buffer_append(&tap->policies, message.policies.changes));
        removal_book_note_policies(&world->removals, tap->machine, message.policies.changes, false);
    } else if (stream == &tap->out && message.policies.receipt == tap->policies_serial) {
        removal_book_note_policies(&world->removals, tap->machine, buffer_bytes(&tap->policies),
                                   true);
    }
    peer_scratch_deinit(&scratch);
}

static void note_relayed_jobs(const struct tap *tap, struct world *world, struct bytes frame)
{
    struct peer_scratch scratch = {0};
    struct peer_message message;
    struct reply reply;
    struct reason reason;
    if (tap->machine < world->machines_count &&
        peer_decode(frame, &scratch, &message, &reason) == 0 &&
        reply_decode(message.forward.message, &reply, &reason) == 0) {
        struct bytes rest =
            reply.kind == DELIVERY_ASSIGNED ? reply.assigned.slices : reply_leased_slices(&reply);
        for (struct slice slice; rest.length > 0 && slice_next(&rest, &slice) == 0;) {
            causes_note_relayed(world->machines[tap->machine],
                                (struct event_id){slice.first + slice.count - 1, slice.actor});
        }
    }
    peer_scratch_deinit(&scratch);
}

static void take_frame(struct tap *tap, struct world *world, const struct tap_stream *stream)
{
    uint8_t kind = stream->front[kind_at(stream)];
    size_t at = kind_at(stream) + 2; // after the id, which has one byte in CREDIT and CHUNKS
    tap->has_received_hello |= stream == &tap->in && kind == PEER_HELLO;
    tap->has_received_proof |= stream == &tap->in && kind == PEER_PROOF;
    if (stream == &tap->out && kind == PEER_HELLO) {
        access_book_note_hello(world->access, tap->machine, tap->other);
    }
    if (stream == &tap->out && kind < MESSAGE_KINDS) {
        world->sent.messages[kind]++;
        world->sent.bytes[kind] += FRAME_HEADER_LENGTH + stream->length;
    }
    if (world_is_told(world) && stream == &tap->out) {
        narrate_message(world, tap->machine, tap->other, buffer_bytes(&stream->message));
    }
    if (stream == &tap->out && may_have_removed(world, kind)) {
        check_sent_chunks(tap, world, buffer_bytes(&stream->message));
    }
    if (stream == &tap->out && is_of_voting(world, kind)) {
        voting_watch_message(&world->voting, tap->machine, tap->other,
                             buffer_bytes(&stream->message));
    }
    if (kind == PEER_POLICIES) {
        note_policies(tap, world, stream);
    }
    if (stream == &tap->in && kind == PEER_FORWARDED) {
        note_relayed_jobs(tap, world, buffer_bytes(&stream->message));
    }
    if (stream == &tap->in && kind == PEER_CREDIT) {
        tap->granted += read_uint(stream->front, &at);
    }
    if (stream == &tap->out && kind == PEER_CHUNKS) {
        assert(tap->has_received_hello); // otherwise the tap has missed bytes, and perhaps credit
        if (tap->sent >= PEER_CREDIT_BYTES + tap->granted) {
            world_violation(world, "memory",
                            "a link sends chunks without credit: %" PRIu64
                            " bytes are sent, %" PRIu64 " were granted",
                            tap->sent, (uint64_t)PEER_CREDIT_BYTES + tap->granted);
        }
        read_uint(stream->front, &at);
        tap->sent += read_bin_length(stream->front, at);
    }
}

static void listen(struct tap *tap, struct world *world, struct tap_stream *stream,
                   struct bytes bytes)
{
    while (bytes.length > 0) {
        size_t want = stream->front_length < FRAME_HEADER_LENGTH
                          ? FRAME_HEADER_LENGTH - stream->front_length
                          : stream->left;
        size_t step = want < bytes.length ? want : bytes.length;
        size_t room = TAP_FRONT - stream->front_length;
        size_t kept = step < room ? step : room;
        memcpy(stream->front + stream->front_length, bytes.data, kept);
        bool is_in_head = stream->front_length < FRAME_HEADER_LENGTH;
        stream->front_length += kept;
        bool may_be_watched =
            stream->front_length <= kind_at(stream) ||
            is_watched(world, stream->front[kind_at(stream)], stream == &tap->out);
        if (may_be_watched && !is_in_head) {
            memory_must(buffer_append(&stream->message, bytes_of(bytes.data, step)));
        }
        bytes = bytes_of(bytes.data + step, bytes.length - step);
        if (is_in_head && stream->front_length == FRAME_HEADER_LENGTH) {
            stream->left = stream->length = load_be32(stream->front);
        } else if (!is_in_head) {
            stream->left -= step;
        }
        if (stream->front_length >= FRAME_HEADER_LENGTH && stream->left == 0) {
            take_frame(tap, world, stream);
            buffer_clear(&stream->message);
            *stream = (struct tap_stream){.message = stream->message};
        }
    }
}

void tap_deinit(struct tap *tap)
{
    buffer_deinit(&tap->policies);
    buffer_deinit(&tap->in.message);
    buffer_deinit(&tap->out.message);
}

void tap_sends(struct tap *tap, struct world *world, struct bytes bytes)
{
    tap->opened_ns = tap->opened_ns > 0 ? tap->opened_ns : world->schedule.now.ns;
    listen(tap, world, &tap->out, bytes);
}

void tap_receives(struct tap *tap, struct world *world, struct bytes bytes)
{
    listen(tap, world, &tap->in, bytes);
}
