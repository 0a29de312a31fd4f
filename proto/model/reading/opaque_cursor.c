#include "proto/model/reading/opaque_cursor.h"

#include <assert.h>
#include <string.h>

#include "proto/base/base64.h"
#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/reading/resume_cursor.h"

enum {
    HEAD_BYTES = 5,        // mark and check
    NUMBER_BYTES_MAX = 10, // 64 bits, 7 a byte
    ENTRY_BYTES_MAX = 3 + NUMBER_BYTES_MAX,
    FILL_BYTES_MAX = 2,
    MARK_DIGITS = 4,
    TEXT_LENGTH_MIN = 12,
};

static const uint8_t ZERO_GROUPS[] = {
    [CURSOR_DOTS_SKIPPED] = 0, [CURSOR_DOTS_OPEN] = 1, [CURSOR_DOTS_MATCHED] = 2};

static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

uint32_t cursor_mark_of(struct bytes cluster_uuid)
{
    return (uint32_t)(hash64(cluster_uuid) >> 40);
}

static uint16_t check_of(uint32_t mark, struct bytes numbers)
{
    return (uint16_t)hash64_keyed(numbers, mark);
}

// --- Writing -----------------------------------------------------------------------------------

static uint8_t *put_number(uint8_t *at, uint64_t number)
{
    while (number >= 0x80) {
        *at++ = (uint8_t)(number | 0x80);
        number >>= 7;
    }
    *at++ = (uint8_t)number;
    return at;
}

static uint8_t *put_count(uint8_t *at, uint32_t count, enum cursor_dots dots)
{
    at = put_number(at, count);
    for (unsigned i = 0; i < ZERO_GROUPS[dots]; i++) {
        at[-1] |= 0x80;
        *at++ = 0;
    }
    return at;
}

static uint8_t *put_vector(uint8_t *at, const struct version_vector *vector, enum cursor_dots dots)
{
    uint64_t highest = 0;
    uint16_t before = 0;
    for (uint32_t i = 0; i < vector->count; i++) {
        uint64_t counter = vector->entries[i].counter;
        highest = counter > highest ? counter : highest;
    }
    at = put_number(at, highest);
    at = put_count(at, vector->count, dots);
    for (uint32_t i = 0; i < vector->count; i++) {
        at = put_number(at, vector->entries[i].actor - before);
        at = put_number(at, highest - vector->entries[i].counter);
        before = vector->entries[i].actor;
    }
    return at;
}

static uint8_t *put_accounted(uint8_t *at, struct bytes accounted)
{
    if (accounted.length == 0) {
        return at;
    }
    at = put_number(at, accounted.length);
    memcpy(at, accounted.data, accounted.length);
    return at + accounted.length;
}

int cursor_format(uint32_t mark, const struct version_vector *vector, struct bytes accounted,
                  struct buffer *out)
{
    // The bytes are made behind the room for their text.
    size_t bytes_max = HEAD_BYTES + 3 * NUMBER_BYTES_MAX + (size_t)vector->count * ENTRY_BYTES_MAX +
                       accounted.length + FILL_BYTES_MAX;
    size_t text_max = 1 + (bytes_max + 2) / 3 * 4;
    int err = buffer_reserve(out, text_max + bytes_max);
    if (err != 0) {
        return err;
    }
    uint8_t *text = out->data + out->length;
    uint8_t *head = text + text_max;
    uint8_t *end = put_vector(head + HEAD_BYTES, vector, accounted_dots(accounted));
    end = put_accounted(end, accounted_without_dots(accounted));
    memset(end, 0, FILL_BYTES_MAX);
    size_t length = ((size_t)(end - head) + FILL_BYTES_MAX) / 3 * 3;
    uint16_t check = check_of(mark, bytes_of(head + HEAD_BYTES, length - HEAD_BYTES));
    store_be32(head, mark << 8 | check >> 8);
    head[4] = (uint8_t)check;
    *text++ = 'c';
    text = base64_put(BASE64_URL, bytes_of(head, length), text);
    out->length = (size_t)(text - out->data);
    return 0;
}

// --- Reading -----------------------------------------------------------------------------------

static bool take_number(struct bytes *rest, uint64_t *number_out)
{
    uint64_t number = 0;
    for (unsigned shift = 0; rest->length > 0 && shift < 64; shift += 7) {
        uint8_t byte = *rest->data;
        *rest = bytes_of(rest->data + 1, rest->length - 1);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            *number_out = number;
            return true;
        }
    }
    return false;
}

static bool take_count(struct bytes *rest, uint64_t *count_out, enum cursor_dots *dots_out)
{
    const uint8_t *first = rest->data;
    if (!take_number(rest, count_out)) {
        return false;
    }
    uint8_t shortest[NUMBER_BYTES_MAX];
    ptrdiff_t zero_groups = (rest->data - first) - (put_number(shortest, *count_out) - shortest);
    for (size_t dots = 0; dots < sizeof ZERO_GROUPS; dots++) {
        if (ZERO_GROUPS[dots] == zero_groups) {
            *dots_out = (enum cursor_dots)dots;
            return true;
        }
    }
    return false;
}

static int take_accounted(struct bytes rest, struct buffer *accounted)
{
    uint64_t length;
    if (rest.length <= FILL_BYTES_MAX) {
        return 0;
    }
    if (!take_number(&rest, &length) || length == 0 || length > rest.length ||
        rest.length - length > FILL_BYTES_MAX) {
        return ERR_INVALID;
    }
    return accounted != NULL ? buffer_append(accounted, bytes_of(rest.data, length)) : 0;
}

static int take_vector(struct bytes rest, struct version_vector *out, struct buffer *accounted)
{
    uint64_t highest;
    uint64_t count;
    enum cursor_dots dots;
    uint64_t actor = 0;
    if (!take_number(&rest, &highest) || !take_count(&rest, &count, &dots) ||
        highest > COUNTER_MAX || count > rest.length / 2) {
        return ERR_INVALID;
    }
    for (; count > 0; count--) {
        uint64_t step;
        uint64_t below;
        if (!take_number(&rest, &step) || !take_number(&rest, &below) || step == 0 ||
            step > ACTORS_MAX - actor || below >= highest) {
            return ERR_INVALID;
        }
        actor += step;
        int err = version_vector_set(out, (uint16_t)actor, highest - below);
        if (err != 0) {
            return err;
        }
    }
    int err = take_accounted(rest, accounted);
    if (err != 0 || accounted == NULL || dots == CURSOR_DOTS_OPEN) {
        return err;
    }
    return accounted_set_dots(accounted, cursor_dots_rule(dots, DOTS_SKIPPED));
}

static int take_cursor(uint32_t mark, struct bytes bytes, struct version_vector *out,
                       struct buffer *accounted)
{
    if (bytes.length < HEAD_BYTES) {
        return ERR_INVALID;
    }
    uint32_t front = load_be32(bytes.data);
    struct bytes numbers = bytes_of(bytes.data + HEAD_BYTES, bytes.length - HEAD_BYTES);
    if ((uint16_t)(front << 8 | bytes.data[4]) != check_of(front >> 8, numbers)) {
        return ERR_INVALID;
    }
    return front >> 8 == mark ? take_vector(numbers, out, accounted) : ERR_FOREIGN;
}

int cursor_parse(uint32_t mark, struct bytes text, struct version_vector *out,
                 struct buffer *accounted, struct reason *reason)
{
    struct buffer bytes = {0};
    version_vector_clear(out);
    if (accounted != NULL) {
        buffer_clear(accounted);
    }
    if (text.length > 0 && *text.data == '@') {
        return resume_cursor_parse(text, out, accounted, reason);
    }
    if (text.length == 0 || *text.data != 'c') {
        return reason_set(reason, ERR_INVALID, "a cursor begins with 'c' or '@'");
    }
    struct bytes digits = bytes_of(text.data + 1, text.length - 1); // always whole groups of four
    int err = digits.length % 4 == 0 ? base64_decode(BASE64_URL, digits, &bytes) : ERR_INVALID;
    err = err != 0 ? err : take_cursor(mark, buffer_bytes(&bytes), out, accounted);
    buffer_deinit(&bytes);
    if (err == ERR_INVALID) {
        reason_set(reason, err, "the cursor is cut off or changed: use it as the node gave it");
    } else if (err == ERR_FOREIGN) {
        reason_set(reason, err, RESUME_CURSOR_FOREIGN);
    }
    return err;
}

bool cursor_is_opaque(const char *text)
{
    size_t length = strlen(text);
    for (size_t i = 0; i < length; i++) {
        if (strchr(DIGITS, text[i]) == NULL) {
            return false;
        }
    }
    struct uuid uuid; // has only such digits too
    return text[0] == 'c' && length >= TEXT_LENGTH_MIN && uuid_parse(text, &uuid) != 0;
}

static uint32_t mark_in(struct bytes text)
{
    assert(text.length > MARK_DIGITS);
    uint32_t mark = 0;
    for (size_t i = 1; i <= MARK_DIGITS; i++) {
        mark = mark << 6 | (uint32_t)(strchr(DIGITS, text.data[i]) - DIGITS);
    }
    return mark;
}

int cursor_parse_any(const char *text, struct version_vector *out, struct buffer *accounted,
                     struct reason *reason)
{
    uint32_t mark = cursor_is_opaque(text) ? mark_in(bytes_of_text(text)) : 0;
    int err = cursor_parse(mark, bytes_of_text(text), out, accounted, reason);
    return err == ERR_FOREIGN ? ERR_INVALID : err;
}

enum cursor_dots cursor_dots_of(const char *text)
{
    struct version_vector vector = {0};
    struct buffer accounted = {0};
    int err = cursor_parse_any(text, &vector, &accounted, NULL);
    enum cursor_dots dots = err == 0 ? accounted_dots(buffer_bytes(&accounted)) : CURSOR_DOTS_OPEN;
    buffer_deinit(&accounted);
    version_vector_deinit(&vector);
    return dots;
}

bool cursor_names_cluster(const char *name, const char *uuid_text)
{
    if (!cursor_is_opaque(name)) {
        return strcmp(name, uuid_text) == 0;
    }
    struct uuid uuid;
    return uuid_parse(uuid_text, &uuid) == 0 &&
           cursor_mark_of(bytes_of(uuid.bytes, sizeof uuid.bytes)) == mark_in(bytes_of_text(name));
}

// --- Converting --------------------------------------------------------------------------------

// Without a cluster, the result is the text of libweir.
static int convert(const char *text, const struct uuid *cluster, struct buffer *out,
                   struct reason *reason)
{
    struct version_vector vector = {0};
    struct buffer accounted = {0};
    int err = cursor_parse_any(text, &vector, &accounted, reason);
    buffer_clear(out);
    if (err == 0) {
        err = cluster ? cursor_format(cursor_mark_of(bytes_of(cluster, sizeof *cluster)), &vector,
                                      buffer_bytes(&accounted), out)
                      : resume_cursor_format(&vector, buffer_bytes(&accounted), out);
    }
    if (err == 0 && (err = buffer_reserve(out, 1)) == 0) {
        out->data[out->length] = '\0';
    }
    buffer_deinit(&accounted);
    version_vector_deinit(&vector);
    if (err == ERR_MEMORY) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    return err != 0 ? ERR_INVALID : 0;
}

int cursor_to_opaque(const char *text, const char *uuid_text, struct buffer *out)
{
    struct uuid cluster;
    bool is_known = uuid_parse(uuid_text, &cluster) == 0 && !uuid_is_zero(&cluster);
    return convert(text, is_known ? &cluster : NULL, out, NULL);
}

int cursor_to_bare(const char *text, struct buffer *out, struct reason *reason)
{
    return convert(text, NULL, out, reason);
}
