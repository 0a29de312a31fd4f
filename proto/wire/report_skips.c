// The element is an array, so later versions may add numbers.

#include "proto/wire/report_skips.h"

void pack_skips(struct pack *pack, const struct request_skips *skips)
{
    if (skips->is_given) {
        pack_array(pack, 4);
        pack_uint(pack, skips->total);
        pack_uint(pack, skips->in_row);
        pack_uint(pack, skips->age_ms);
        pack_text(pack, skips->reason);
    }
}

void unpack_skips(struct unpack *unpack, struct request_skips *skips)
{
    uint32_t more = unpack_array_of(unpack, 4, "skips");
    skips->is_given = true;
    skips->total = unpack_uint(unpack, UINT64_MAX, "skipped events");
    skips->in_row = unpack_uint(unpack, UINT64_MAX, "skipped events in a row");
    skips->age_ms = unpack_uint(unpack, UINT64_MAX, "age of the first skip");
    skips->reason = unpack_text(unpack, "reason of the last skip");
    unpack_skip(unpack, more, "skips");
}
