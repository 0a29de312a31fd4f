#include "proto/model/removal/accounted.h"

#include <assert.h>

#include "proto/base/hash.h"

enum {
    HEAD_LENGTH = 8,
    SEALS_TAG = 1,
    SEALS_LENGTH = 1 + 4 + 8,
    TAIL_TAG = 2,
    EXACT_TAIL_TAG = 3,
    TAIL_LENGTH = 1 + 8 + EVENT_ID_KEY_LENGTH,
    DOTS_TAG = 4,
};

// No hash, no losses, and an empty vector.
static const uint8_t NOTHING[] = {0, 0, 0, 0, 0, 0, 0, 0, 0x80};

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

void known_seals_add(struct known_seals *seals, uint16_t actor, uint64_t sealed_at)
{
    if (sealed_at > 0) {
        uint8_t bytes[2];
        store_be16(bytes, actor);
        seals->digest += (uint32_t)hash64(bytes_of(bytes, sizeof bytes));
        seals->newest = sealed_at > seals->newest ? sealed_at : seals->newest;
    }
}

int accounted_append_remarks(const struct accounted_remarks *remarks, struct buffer *out)
{
    uint8_t bytes[SEALS_LENGTH + TAIL_LENGTH + 1];
    uint8_t *at = bytes;
    if (remarks->seals.newest > 0) {
        at[0] = SEALS_TAG;
        store_be32(at + 1, remarks->seals.digest);
        store_be64(at + 5, remarks->seals.newest);
        at += SEALS_LENGTH;
    }
    if (!event_id_is_none(remarks->tail.at)) {
        at[0] = remarks->tail.is_exact ? EXACT_TAIL_TAG : TAIL_TAG;
        store_be64(at + 1, remarks->tail.number);
        event_id_encode_key(remarks->tail.at, at + 9);
        at += TAIL_LENGTH;
    }
    if (remarks->matches_dots) {
        *at++ = DOTS_TAG;
    }
    return buffer_append(out, bytes_of(bytes, (size_t)(at - bytes)));
}

// Returns whether the bytes are well formed.
static bool read_remarks(struct bytes encoded, struct accounted_remarks *out)
{
    *out = (struct accounted_remarks){0};
    if (encoded.length <= HEAD_LENGTH) {
        return false;
    }
    struct bytes rest = bytes_of(encoded.data + HEAD_LENGTH, encoded.length - HEAD_LENGTH);
    if (version_vector_skip(&rest) != 0) {
        return false;
    }
    if (rest.length >= SEALS_LENGTH && rest.data[0] == SEALS_TAG) {
        out->seals = (struct known_seals){load_be32(rest.data + 1), load_be64(rest.data + 5)};
        rest = bytes_of(rest.data + SEALS_LENGTH, rest.length - SEALS_LENGTH);
    }
    if (rest.length >= TAIL_LENGTH &&
        (rest.data[0] == TAIL_TAG || rest.data[0] == EXACT_TAIL_TAG)) {
        out->tail = (struct open_tail){.number = load_be64(rest.data + 1),
                                       .at = event_id_decode_key(rest.data + 9),
                                       .is_exact = rest.data[0] == EXACT_TAIL_TAG};
        rest = bytes_of(rest.data + TAIL_LENGTH, rest.length - TAIL_LENGTH);
    }
    out->matches_dots = rest.length == 1 && rest.data[0] == DOTS_TAG;
    return (rest.length == 0 || out->matches_dots) && out->tail.number < UINT64_MAX;
}

bool accounted_is_well_formed(struct bytes encoded)
{
    struct accounted_remarks remarks;
    return read_remarks(encoded, &remarks);
}

struct accounted_remarks accounted_remarks_of(struct bytes encoded, uint32_t filter_hash)
{
    struct accounted_remarks remarks;
    if (!read_remarks(encoded, &remarks)) {
        return (struct accounted_remarks){0};
    }
    if (load_be32(encoded.data) != filter_hash) {
        remarks.tail = (struct open_tail){0};
    }
    return remarks;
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

int accounted_cut(struct buffer *encoded, const struct version_vector *seals)
{
    struct accounted_remarks remarks;
    if (!read_remarks(buffer_bytes(encoded), &remarks)) {
        return encoded->length == 0 ? 0 : ERR_INVALID;
    }
    if (remarks.seals.newest > version_vector_highest(seals)) {
        remarks.seals = (struct known_seals){0};
    }
    if (!version_vector_covers(seals, remarks.tail.at)) {
        remarks.tail = (struct open_tail){0};
    }
    uint32_t filter_hash = load_be32(encoded->data);
    struct accounted accounted = {0};
    int err = accounted_decode(buffer_bytes(encoded), filter_hash, &accounted);
    if (err == 0) {
        version_vector_cut(&accounted.removals, seals);
        buffer_clear(encoded);
        err = accounted_encode(&accounted, filter_hash, encoded);
    }
    accounted_deinit(&accounted);
    return err ? err : accounted_append_remarks(&remarks, encoded);
}

enum cursor_dots accounted_dots(struct bytes encoded)
{
    if (encoded.length == 0) {
        return CURSOR_DOTS_OPEN;
    }
    struct accounted_remarks remarks;
    return read_remarks(encoded, &remarks) && remarks.matches_dots ? CURSOR_DOTS_MATCHED
                                                                   : CURSOR_DOTS_SKIPPED;
}

int accounted_set_dots(struct buffer *encoded, enum dot_rule dots)
{
    assert(dots == DOTS_SKIPPED || dots == DOTS_MATCHED);
    if (accounted_dots(buffer_bytes(encoded)) == CURSOR_DOTS_MATCHED) {
        encoded->length--;
    }
    if (encoded->length == 0 && buffer_append(encoded, bytes_of(NOTHING, sizeof NOTHING))) {
        return ERR_MEMORY;
    }
    const struct accounted_remarks remarks = {.matches_dots = dots == DOTS_MATCHED};
    return accounted_append_remarks(&remarks, encoded);
}

int accounted_with_dots(struct bytes encoded, enum dot_rule dots, bool needs_rule,
                        struct buffer *out)
{
    buffer_clear(out);
    if (buffer_append(out, accounted_without_dots(encoded))) {
        return ERR_MEMORY;
    }
    return needs_rule || out->length > 0 ? accounted_set_dots(out, dots) : 0;
}

struct bytes accounted_without_dots(struct bytes encoded)
{
    if (accounted_dots(encoded) == CURSOR_DOTS_MATCHED) {
        encoded.length--;
    }
    return bytes_equal(encoded, bytes_of(NOTHING, sizeof NOTHING)) ? (struct bytes){0} : encoded;
}
