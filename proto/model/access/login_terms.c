// A node that ignored an unknown part of a rule could give rights to too many logins, so it refuses
// the whole terms.

#include "proto/model/access/login_terms.h"

#include <assert.h>
#include <stddef.h>

enum { HEAD_LENGTH = 1 + 4, SOURCE_ID_TAG = 'S', CLAIM_TAG = 'c', ANYONE_TAG = 'y' };

static const struct text_part {
    uint8_t tag;
    size_t offset;
} TEXT_PARTS[] = {
    {'i', offsetof(struct login_terms, issuer)},    {'a', offsetof(struct login_terms, audience)},
    {'C', offsetof(struct login_terms, issuer_ca)}, {'k', offsetof(struct login_terms, keys)},
    {'A', offsetof(struct login_terms, authority)}, {'s', offsetof(struct login_terms, source)},
    {'n', offsetof(struct login_terms, subject)},
};
enum { TEXT_PARTS_COUNT = sizeof TEXT_PARTS / sizeof *TEXT_PARTS };

static int append_part(struct buffer *out, uint8_t tag, struct bytes value)
{
    uint8_t head[HEAD_LENGTH] = {tag};
    assert(value.length <= UINT32_MAX);
    store_be32(head + 1, (uint32_t)value.length);
    return buffer_append(out, bytes_of(head, sizeof head)) ? ERR_MEMORY : buffer_append(out, value);
}

int login_terms_encode(const struct login_terms *terms, struct buffer *out)
{
    assert(terms->claims_count <= LOGIN_CLAIMS_MAX);
    for (size_t i = 0; i < TEXT_PARTS_COUNT; i++) {
        const struct bytes *text = (const void *)((const char *)terms + TEXT_PARTS[i].offset);
        if (text->length > 0 && append_part(out, TEXT_PARTS[i].tag, *text)) {
            return ERR_MEMORY;
        }
    }
    if (!uuid_is_zero(&terms->source_id) &&
        append_part(out, SOURCE_ID_TAG, bytes_of(&terms->source_id, sizeof terms->source_id))) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < terms->claims_count; i++) {
        if (append_part(out, CLAIM_TAG, terms->claims[i])) {
            return ERR_MEMORY;
        }
    }
    return terms->is_for_anyone ? append_part(out, ANYONE_TAG, bytes_of(NULL, 0)) : 0;
}

// Returns false if the part is not valid.
static bool take_part(struct login_terms *terms, uint8_t tag, struct bytes value)
{
    struct bytes ignored;
    for (size_t i = 0; i < TEXT_PARTS_COUNT; i++) {
        struct bytes *text = (void *)((char *)terms + TEXT_PARTS[i].offset);
        if (TEXT_PARTS[i].tag == tag && text->length == 0) {
            *text = value;
            return true;
        }
    }
    if (tag == SOURCE_ID_TAG && value.length == sizeof terms->source_id &&
        uuid_is_zero(&terms->source_id)) {
        memcpy(&terms->source_id, value.data, value.length);
    } else if (tag == CLAIM_TAG && terms->claims_count < LOGIN_CLAIMS_MAX &&
               login_claim_split(value, &ignored, &ignored)) {
        terms->claims[terms->claims_count++] = value;
    } else if (tag == ANYONE_TAG && value.length == 0 && !terms->is_for_anyone) {
        terms->is_for_anyone = true;
    } else {
        return false;
    }
    return true;
}

int login_terms_decode(struct bytes encoded, struct login_terms *terms_out)
{
    struct login_terms terms = {0};
    while (encoded.length > 0) {
        if (encoded.length < HEAD_LENGTH) {
            return ERR_INVALID;
        }
        const size_t left = encoded.length - HEAD_LENGTH;
        const struct bytes value =
            bytes_of(encoded.data + HEAD_LENGTH, load_be32(encoded.data + 1));
        if (value.length > left || !take_part(&terms, encoded.data[0], value)) {
            return ERR_INVALID;
        }
        encoded = bytes_of(value.data + value.length, left - value.length);
    }
    *terms_out = terms;
    return 0;
}

bool login_claim_split(struct bytes claim, struct bytes *name_out, struct bytes *value_out)
{
    const uint8_t *sign = claim.length > 0 ? memchr(claim.data, '=', claim.length) : NULL;
    if (!sign || sign == claim.data) {
        return false;
    }
    const size_t name_length = (size_t)(sign - claim.data);
    *name_out = bytes_of(claim.data, name_length);
    *value_out = bytes_of(sign + 1, claim.length - name_length - 1);
    return true;
}
