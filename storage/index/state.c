// The state is one value under one key, written last in a flush, so it is either the old one or the
// new one. Format (4, big-endian) and numbers in front, then sheets and vector, and a hash over all
// of it at the end: what fails it is damaged, and the index is built again.
//
// The format rises with the first place of several windows. Until then the last release can go on
// with the index; afterwards it builds its own.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "storage/index/varint.h"

enum {
    STATE_FORMAT = 4,
    STATE_FORMAT_NARROW_PLACES = 3,
    STATE_FORMAT_SINGLE_ROWS = 2, // of 0.3.0; see row_format.h
    STATE_FIXED_LENGTH = 44,
    STATE_CHECK_LENGTH = 8,
    INTENT_LENGTH = 28,
};

const struct bytes INDEX_STATE_KEY = {.data = (const uint8_t *)"state", .length = 5};
const struct bytes INDEX_NOTE_KEY = {.data = (const uint8_t *)"note", .length = 4};
const struct bytes INDEX_INTENT_KEY = {.data = (const uint8_t *)"intent", .length = 6};

void index_state_deinit(struct index_state *state)
{
    free(state->sheets);
    version_vector_deinit(&state->vector);
    *state = (struct index_state){0};
}

static int sheets_reserve(struct index_state *state, uint32_t count)
{
    if (count <= state->sheets_capacity) {
        return 0;
    }
    uint32_t capacity = count < 32 ? 32 : 2 * count;
    struct sheet_bounds *sheets = realloc(state->sheets, capacity * sizeof *sheets);
    if (!sheets) {
        return ERR_MEMORY;
    }
    state->sheets = sheets;
    state->sheets_capacity = capacity;
    return 0;
}

int index_state_copy(struct index_state *to, const struct index_state *from)
{
    int err = sheets_reserve(to, from->sheets_count);
    err = err ? err : version_vector_copy(&to->vector, &from->vector);
    if (err) {
        return err;
    }
    struct sheet_bounds *sheets = to->sheets;
    uint32_t capacity = to->sheets_capacity;
    struct version_vector vector = to->vector;
    *to = *from;
    to->sheets = sheets;
    to->sheets_capacity = capacity;
    to->vector = vector;
    if (from->sheets_count > 0) {
        memcpy(sheets, from->sheets, from->sheets_count * sizeof *sheets);
    }
    return 0;
}

int index_state_add_sheet(struct index_state *state, const struct sheet_bounds *bounds)
{
    int err = sheets_reserve(state, state->sheets_count + 1);
    if (!err) {
        state->sheets[state->sheets_count++] = *bounds;
    }
    return err;
}

static void fixed_put(const struct index_state *state, uint8_t *out)
{
    store_be32(out, state->has_wide_places ? STATE_FORMAT : STATE_FORMAT_NARROW_PLACES);
    store_be32(out + 4, state->parts);
    store_be64(out + 8, state->ordinal);
    store_be64(out + 16, state->events);
    store_be64(out + 24, state->chunks);
    store_be32(out + 32, state->names);
    store_be32(out + 36, state->fold_group);
    store_be32(out + 40, state->places_count);
}

int index_state_encode(const struct index_state *state, struct buffer *out)
{
    size_t begin = out->length;
    size_t bound = STATE_FIXED_LENGTH + VARINT_LENGTH_MAX +
                   (size_t)state->sheets_count * 4 * VARINT_LENGTH_MAX + STATE_CHECK_LENGTH;
    int err = buffer_reserve(out, bound);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + begin;
    fixed_put(state, at);
    at = varint_put(at + STATE_FIXED_LENGTH, state->sheets_count);
    for (uint32_t i = 0; i < state->sheets_count; i++) {
        const struct sheet_bounds *sheet = &state->sheets[i];
        at = varint_put(at, sheet->window_first);
        at = varint_put(at, sheet->window_last - sheet->window_first);
        at = varint_put(at, sheet->part_last);
        at = varint_put(at, sheet->groups);
    }
    out->length = (size_t)(at - out->data);
    err = version_vector_encode(&state->vector, out);
    if (err) {
        return err;
    }
    uint8_t check[STATE_CHECK_LENGTH];
    store_be64(check, hash64(bytes_of(out->data + begin, out->length - begin)));
    return buffer_append(out, bytes_of(check, sizeof check));
}

static int sheets_decode(struct index_state *state, const uint8_t **at, const uint8_t *end)
{
    uint64_t count;
    if (!varint_take(at, end, &count) || count > (uint64_t)(end - *at)) {
        return ERR_CORRUPT;
    }
    int err = sheets_reserve(state, (uint32_t)count);
    if (err) {
        return err;
    }
    for (uint64_t i = 0; i < count; i++) {
        uint64_t first;
        uint64_t span;
        uint64_t part;
        uint64_t groups;
        if (!varint_take(at, end, &first) || !varint_take(at, end, &span) ||
            !varint_take(at, end, &part) || !varint_take(at, end, &groups) ||
            first > POSTING_WINDOW_MAX || span > POSTING_WINDOW_MAX - first || part > UINT32_MAX ||
            groups > UINT32_MAX) {
            return ERR_CORRUPT;
        }
        state->sheets[i] = (struct sheet_bounds){.window_first = first,
                                                 .window_last = first + span,
                                                 .part_last = (uint32_t)part,
                                                 .groups = (uint32_t)groups};
    }
    state->sheets_count = (uint32_t)count;
    return 0;
}

bool index_state_is_older(struct bytes bytes)
{
    return bytes.length >= 4 && load_be32(bytes.data) == STATE_FORMAT_SINGLE_ROWS;
}

int index_state_decode(struct bytes bytes, struct index_state *state)
{
    if (bytes.length < 4) {
        return ERR_CORRUPT;
    }
    const uint32_t format = load_be32(bytes.data);
    if (format < STATE_FORMAT_SINGLE_ROWS || format > STATE_FORMAT) {
        return ERR_VERSION;
    }
    if (bytes.length < STATE_FIXED_LENGTH + STATE_CHECK_LENGTH) {
        return ERR_CORRUPT;
    }
    struct bytes body = bytes_of(bytes.data, bytes.length - STATE_CHECK_LENGTH);
    if (load_be64(body.data + body.length) != hash64(body)) {
        return ERR_CORRUPT;
    }
    state->has_wide_places = format > STATE_FORMAT_NARROW_PLACES;
    state->parts = load_be32(body.data + 4);
    state->ordinal = load_be64(body.data + 8);
    state->events = load_be64(body.data + 16);
    state->chunks = load_be64(body.data + 24);
    state->names = load_be32(body.data + 32);
    state->fold_group = load_be32(body.data + 36);
    state->places_count = load_be32(body.data + 40);
    const uint8_t *at = body.data + STATE_FIXED_LENGTH;
    const uint8_t *end = body.data + body.length;
    if (state->places_count > SHEET_PLACES) {
        return ERR_CORRUPT;
    }
    int err = sheets_decode(state, &at, end);
    if (err) {
        return err;
    }
    struct bytes rest = bytes_of(at, (size_t)(end - at));
    err = version_vector_decode(&rest, &state->vector);
    if (err == ERR_MEMORY) {
        return err;
    }
    return err || rest.length > 0 ? ERR_CORRUPT : 0;
}

// Part (4), unused (16), hash (8). Released versions filled the unused bytes.
int index_intent_encode(uint32_t part, struct buffer *out)
{
    uint8_t bytes[INTENT_LENGTH] = {0};
    store_be32(bytes, part);
    store_be64(bytes + 20, hash64(bytes_of(bytes, 20)));
    return buffer_append(out, bytes_of(bytes, sizeof bytes));
}

int index_intent_decode(struct bytes bytes, uint32_t *part_out)
{
    if (bytes.length != INTENT_LENGTH ||
        load_be64(bytes.data + 20) != hash64(bytes_of(bytes.data, 20))) {
        return ERR_CORRUPT;
    }
    *part_out = load_be32(bytes.data);
    return 0;
}
