// Several misdatings may cover an event. Each gives an upper bound under its own assumptions, so
// the latest time is the safe one.

#include "proto/model/removal/misdating.h"

enum { MISDATING_VERSION = 1 };

void misdating_encode(const struct misdating *misdating, uint8_t out[MISDATING_LENGTH])
{
    out[0] = MISDATING_VERSION;
    store_be16(out + 1, misdating->owner);
    store_be16(out + 3, misdating->actor);
    store_be64(out + 5, misdating->after);
    store_be64(out + 13, misdating->behind_ms);
    store_be64(out + 21, misdating->began_ms);
    store_be64(out + 29, misdating->newest_ms);
    store_be64(out + 37, misdating->until_ms);
    store_be64(out + 45, misdating->shift_ms);
    store_be64(out + 53, misdating->cap_ms);
}

bool misdating_decode(struct bytes data, struct misdating *misdating_out)
{
    if (data.length < MISDATING_LENGTH || data.data[0] != MISDATING_VERSION) {
        return false;
    }
    *misdating_out = (struct misdating){
        .owner = load_be16(data.data + 1),
        .actor = load_be16(data.data + 3),
        .after = load_be64(data.data + 5),
        .behind_ms = load_be64(data.data + 13),
        .began_ms = load_be64(data.data + 21),
        .newest_ms = load_be64(data.data + 29),
        .until_ms = load_be64(data.data + 37),
        .shift_ms = load_be64(data.data + 45),
        .cap_ms = load_be64(data.data + 53),
    };
    return true;
}

uint64_t misdatings_correct(struct misdatings misdatings, struct event_id id, uint64_t timestamp_ms)
{
    uint64_t latest_ms = timestamp_ms;
    for (uint32_t i = 0; i < misdatings.count; i++) {
        const struct misdating *each = &misdatings.items[i];
        if (each->actor != id.actor || id.counter <= each->after) {
            continue;
        }
        if (each->is_held) {
            return UINT64_MAX;
        }
        if (timestamp_ms <= each->until_ms && timestamp_ms < each->cap_ms) {
            bool is_capped = each->shift_ms > each->cap_ms - timestamp_ms;
            uint64_t stored_ms = is_capped ? each->cap_ms : timestamp_ms + each->shift_ms;
            latest_ms = stored_ms > latest_ms ? stored_ms : latest_ms;
        }
    }
    return latest_ms;
}
