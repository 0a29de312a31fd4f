// A resumable request waits for one round trip, in which the node says how much of it an earlier
// connection has brought. The rest is then queued at once. A node that refuses the question, for
// lack of room or because it is older, gets the request whole.

#include <assert.h>

#include "client/core/core_state.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "proto/wire/piece.h"

enum { PIECE_BYTES_MAX = 1024 }; // a cut loses at most so much

static struct bytes message_of(const struct resumable *resumable)
{
    const struct buffer *frame = &resumable->frame;
    return bytes_of(frame->data + FRAME_HEADER_LENGTH, frame->length - FRAME_HEADER_LENGTH);
}

static int ask_node(struct core *core, const struct pending_request *entry)
{
    struct bytes message = message_of(&core->resumable);
    const struct piece_message resume = {PIECE_RESUME, entry->id, .hash = hash128(message),
                                         .length = (uint32_t)message.length};
    size_t before = core->out.length;
    int err = piece_encode(&resume, &core->out);
    err = err ? err : pending_add(&core->produces, entry);
    if (err != 0) {
        core->out.length = before;
    }
    return err;
}

int core_produce_resumable(struct core *core, const struct request_numbered *numbered, uint64_t tag)
{
    assert(!core_is_resuming(core));
    if (numbered->events.length + numbered->steps.length <= PIECE_BYTES_MAX) {
        return core_produce_numbered(core, numbered, tag);
    }
    const struct request request = {.kind = REQUEST_NUMBERED, .id = 1, .numbered = *numbered};
    const struct pending_request entry = {.id = core->id_last + 1,
                                          .tag = tag,
                                          .kind = REQUEST_NUMBERED,
                                          .count = numbered->events_count};
    int err = core->err ? core->err : request_encode(&request, &core->resumable.frame);
    err = err ? err : ask_node(core, &entry);
    if (err != 0) {
        buffer_deinit(&core->resumable.frame);
        return err;
    }
    core->resumable.id = core->id_last = entry.id;
    return 0;
}

bool core_is_resuming(const struct core *core)
{
    return core->resumable.frame.length > 0;
}

uint64_t core_resumed_bytes(const struct core *core)
{
    return core->resumable.confirmed_bytes;
}

static int send_pieces(struct core *core, size_t offset)
{
    struct bytes message = message_of(&core->resumable);
    int err = offset < message.length
                  ? 0
                  : reason_set(&core->reason, ERR_INVALID, "the node holds more than was sent");
    for (; err == 0 && offset < message.length; offset += PIECE_BYTES_MAX) {
        size_t left = message.length - offset;
        const struct piece_message piece = {
            PIECE_BYTES, core->resumable.id,
            .bytes =
                bytes_of(message.data + offset, left < PIECE_BYTES_MAX ? left : PIECE_BYTES_MAX)};
        err = piece_encode(&piece, &core->out);
    }
    return err;
}

int core_take_held(struct core *core, struct bytes message)
{
    struct resumable *resumable = &core->resumable;
    struct piece_message held;
    struct reason ignored;
    if (piece_decode(message, &held, &ignored) != 0 || held.kind != PIECE_HELD) {
        return PIECE_OTHER_KIND;
    }
    if (held.id != resumable->id) {
        return 0;
    }
    int err = 0;
    if (core_is_resuming(core)) {
        err = send_pieces(core, held.length);
        buffer_deinit(&resumable->frame);
    } else if (held.length > resumable->held) {
        resumable->confirmed_bytes += held.length - resumable->held;
    }
    resumable->held = held.length;
    return err;
}

int core_send_whole(struct core *core)
{
    struct resumable *resumable = &core->resumable;
    int err = piece_encode_whole(message_of(resumable), resumable->id, &core->out);
    buffer_deinit(&resumable->frame);
    return err;
}
