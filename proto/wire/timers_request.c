// The layout is in docs/protocol.md. The session checks the ranges of the fields.

#include "proto/wire/timers_request.h"

#include "proto/wire/envelope.h"
#include "proto/wire/filter_fields.h"

void pack_timers(struct pack *pack, const struct request_timers *timers)
{
    pack_uint(pack, timers->which);
    pack_filter(pack, timers->entries, timers->entries_count);
    if (event_id_is_none(timers->id)) {
        pack_nil(pack);
    } else {
        envelope_pack_event_id(pack, timers->id);
    }
    pack_bin(pack, timers->from);
    pack_uint(pack, timers->rows_max);
}

void unpack_timers(struct unpack *unpack, struct request_timers *timers)
{
    envelope_unpack_after(unpack, &timers->after);
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > TIMERS_SHOW) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    timers->which = (enum timers_request_kind)which;
    timers->entries_count = unpack_filter(unpack, timers->entries);
    timers->id = (struct event_id){0};
    if (!unpack_take_nil(unpack)) {
        timers->id = envelope_unpack_event_id(unpack, "the timer's id");
    }
    timers->from = unpack_bin(unpack, "the continuation");
    timers->rows_max = (uint32_t)unpack_uint(unpack, UINT32_MAX, "the page's length");
}
