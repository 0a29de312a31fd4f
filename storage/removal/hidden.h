// Tells a reader of a chunk which of its events are removed.
#pragma once

#include "storage/removal/gone.h"
#include "storage/store_state.h"

// As gone_mask, but a body that cannot be decoded is listed as damage. The serial 0 hides only the
// events that the chunk lacks.
static inline MUST_CHECK int chunk_hidden(struct store *store, uint64_t serial,
                                          const struct chunk_header *header, struct bytes chunk,
                                          struct buffer *scratch, uint64_t *hidden_out,
                                          struct reason *reason)
{
    if (serial == 0) {
        *hidden_out = header->gone;
        return 0;
    }
    int err = gone_mask(store->gone, serial, header, chunk, scratch, hidden_out);
    return err == ERR_CORRUPT ? store_corrupt(store, header->actor, header->first, reason) : err;
}
