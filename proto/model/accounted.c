#include "proto/model/accounted.h"

#include <assert.h>

enum { HEAD_LENGTH = 8 };

void accounted_deinit(struct accounted *accounted)
{
    version_vector_deinit(&accounted->removals);
    *accounted = (struct accounted){0};
}

int accounted_copy(struct accounted *to, const struct accounted *from)
{
    if (version_vector_copy(&to->removals, &from->removals)) {
        return ERR_MEMORY;
    }
    to->losses = from->losses;
    return 0;
}

int accounted_encode(const struct accounted *accounted, uint32_t filter_hash, struct buffer *out)
{
    uint8_t head[HEAD_LENGTH];
    store_be32(head, filter_hash);
    store_be32(head + 4, accounted->losses);
    if (buffer_append(out, bytes_of(head, sizeof head))) {
        return ERR_MEMORY;
    }
    return version_vector_encode(&accounted->removals, out);
}

bool accounted_is_well_formed(struct bytes encoded)
{
    if (encoded.length <= HEAD_LENGTH) {
        return false;
    }
    struct bytes rest = bytes_of(encoded.data + HEAD_LENGTH, encoded.length - HEAD_LENGTH);
    return version_vector_skip(&rest) == 0 && rest.length == 0;
}

int accounted_decode(struct bytes encoded, uint32_t filter_hash, struct accounted *out)
{
    assert(accounted_is_empty(out));
    if (encoded.length == 0) {
        return 0;
    }
    if (!accounted_is_well_formed(encoded)) {
        return ERR_INVALID;
    }
    if (load_be32(encoded.data) != filter_hash) {
        return 0;
    }
    struct bytes rest = bytes_of(encoded.data + HEAD_LENGTH, encoded.length - HEAD_LENGTH);
    out->losses = load_be32(encoded.data + 4);
    return version_vector_decode(&rest, &out->removals);
}

static bool decode_any(struct bytes encoded, struct accounted *out)
{
    return accounted_is_well_formed(encoded) &&
           accounted_decode(encoded, load_be32(encoded.data), out) == 0;
}

bool accounted_includes(struct bytes encoded, struct bytes other)
{
    struct accounted all = {0};
    struct accounted part = {0};
    bool includes = decode_any(encoded, &all) && (other.length == 0 || decode_any(other, &part)) &&
                    version_vector_includes(&all.removals, &part.removals);
    accounted_deinit(&all);
    accounted_deinit(&part);
    return includes;
}
