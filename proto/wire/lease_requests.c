// The layouts are in docs/protocol.md. The node checks the ranges of the fields.

#include "proto/wire/lease_requests.h"

#include "proto/wire/envelope.h"

void unpack_take(struct unpack *unpack, struct request_take *take)
{
    envelope_unpack_after(unpack, &take->after);
    take->name = unpack_text(unpack, "name");
    take->holder = unpack_bin(unpack, "holder");
    take->events_max = (uint32_t)unpack_uint(unpack, UINT32_MAX, "number of events");
    take->wait_ms = (uint32_t)unpack_uint(unpack, UINT32_MAX, "wait");
    take->client = unpack_text(unpack, "the client");
    take->rights = unpack_bin(unpack, "the client's rights");
    take->is_named = unpack_bool(unpack, "named");
    take->per_key_max = 0;
    take->bytes_max = 0;
}

void unpack_settle(struct unpack *unpack, struct request_settle *settle)
{
    envelope_unpack_after(unpack, &settle->after);
    settle->name = unpack_text(unpack, "name");
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > SETTLE_PARK) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    settle->which = (enum settle_kind)which;
    settle->leases = unpack_bin(unpack, "leases");
    settle->delay_ms = (uint32_t)unpack_uint(unpack, UINT32_MAX, "delay");
    settle->reason = unpack_text(unpack, "reason");
    settle->rights = unpack_bin(unpack, "the client's rights");
}

void unpack_pending(struct unpack *unpack, struct request_pending *pending)
{
    envelope_unpack_after(unpack, &pending->after);
    pending->name = unpack_text(unpack, "name");
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > PENDING_DELETE_HOLDER) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    pending->which = (enum pending_kind)which;
    pending->holder = unpack_bin(unpack, "holder");
    pending->ids = unpack_bin(unpack, "ids");
    pending->first = envelope_unpack_pending_id(unpack, "first id");
    pending->last = envelope_unpack_pending_id(unpack, "last id");
    pending->events_max = (uint32_t)unpack_uint(unpack, UINT32_MAX, "number of events");
    pending->idle_min_ms = unpack_uint(unpack, UINT64_MAX, "idle time");
    pending->is_rows_only = unpack_bool(unpack, "rows only");
    pending->rights = unpack_bin(unpack, "the client's rights");
}
