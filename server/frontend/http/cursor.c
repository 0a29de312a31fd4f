#include "server/frontend/http/cursor.h"

#include "proto/base/base64.h"
#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "proto/model/accounted.h"
#include "proto/model/resume_cursor.h"
#include "proto/model/uuid.h"
#include "proto/text/subscription_json.h"
#include "server/frontend/http/answer.h"
#include "server/session/readiness.h"

enum {
    HEAD_BYTES = 5,        // mark and check
    NUMBER_BYTES_MAX = 10, // 64 bits, 7 a byte
    ENTRY_BYTES_MAX = 3 + NUMBER_BYTES_MAX,
    FILL_BYTES_MAX = 2,
};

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

static uint8_t *put_vector(uint8_t *at, const struct version_vector *vector)
{
    uint64_t highest = 0;
    uint16_t before = 0;
    for (uint32_t i = 0; i < vector->count; i++) {
        uint64_t counter = vector->entries[i].counter;
        highest = counter > highest ? counter : highest;
    }
    at = put_number(at, highest);
    at = put_number(at, vector->count);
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
    uint8_t *end = put_accounted(put_vector(head + HEAD_BYTES, vector), accounted);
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
    uint64_t actor = 0;
    if (!take_number(&rest, &highest) || !take_number(&rest, &count) || highest > COUNTER_MAX ||
        count > rest.length / 2) {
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
    return take_accounted(rest, accounted);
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
        return version_vector_parse(text, out, reason);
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
        reason_set(reason, err, "the cursor is of another cluster, and means nothing in this one");
    }
    return err;
}

// --- For routes --------------------------------------------------------------------------------

uint32_t http_cursor_mark(const struct http *http)
{
    struct reply node;
    service_describe(http->config.service, &node);
    return cursor_mark_of(node.hello.cluster);
}

bool http_cursor_may_account(const struct http *http)
{
    return service_members_read_accounted(http->config.service);
}

int http_cursor_append(const struct http *http, struct bytes encoded, struct buffer *out)
{
    return http_cursor_append_accounted(http, encoded, (struct bytes){0}, out);
}

int http_cursor_append_accounted(const struct http *http, struct bytes encoded,
                                 struct bytes accounted, struct buffer *out)
{
    struct version_vector vector = {0};
    int err = encoded.length > 0 ? version_vector_decode(&encoded, &vector) : 0;
    err = err != 0 ? err : cursor_format(http_cursor_mark(http), &vector, accounted, out);
    version_vector_deinit(&vector);
    return err;
}

void http_notice_write(uint32_t mark, const struct gone_notice *notice, struct json_writer *to)
{
    struct version_vector up_to = {0};
    struct bytes encoded = notice->up_to;
    struct buffer text = {0};
    if (to->err == 0) {
        to->err = version_vector_decode(&encoded, &up_to);
    }
    if (to->err == 0) {
        to->err = cursor_format(mark, &up_to, (struct bytes){0}, &text);
    }
    gone_json_write_keys(to, notice->names, buffer_bytes(&text), notice->flags);
    gone_json_write_numbers(to, notice->numbers);
    buffer_deinit(&text);
    version_vector_deinit(&up_to);
}

// A cursor in a request.
struct given_cursor {
    const char *parameter;
    struct bytes text;
    enum http_former_cursors accepted;
    struct version_vector vector;
    struct buffer *accounted; // NULL: it is not a reader's position
    struct reason reason;
};

// Parses it as the cursor of a former cluster, and gives that cluster's seals. The outcomes are
// those of cursor_parse, and ERR_BUSY if the node cannot tell yet.
static int parse_former(const struct http *http, struct given_cursor *cursor,
                        struct version_vector *seals_out)
{
    if (!readiness_has_caught_up(http->config.service)) {
        return ERR_BUSY;
    }
    struct reply node;
    service_describe(http->config.service, &node);
    struct bytes formers = node.hello.formers;
    struct bytes seals = node.hello.seals;
    for (size_t at = 0; at < formers.length; at += sizeof(struct uuid)) {
        version_vector_clear(seals_out);
        int err = seals.length > 0 ? version_vector_decode(&seals, seals_out) : ERR_BUSY;
        if (err != 0) {
            return err;
        }
        uint32_t mark = cursor_mark_of(bytes_of(formers.data + at, sizeof(struct uuid)));
        err = cursor_parse(mark, cursor->text, &cursor->vector, cursor->accounted, &cursor->reason);
        if (err != ERR_FOREIGN) {
            return err;
        }
    }
    return ERR_FOREIGN;
}

// Answers with the cursor, which is already cut, if it is a reader's position. Any other cursor
// would skip events as a start.
static int refuse_former(struct http *http, const struct given_cursor *cursor, bool was_covered)
{
    if (cursor->accounted == NULL) {
        return http_answer_problem(http, &HTTP_OTHER_CLUSTER, "%s: " RESUME_CURSOR_UNCOVERED,
                                   cursor->parameter);
    }
    struct bytes accounted = buffer_bytes(cursor->accounted);
    struct buffer member = {0};
    if (buffer_append(&member, bytes_of_text(",\"restored_cursor\":\"")) ||
        cursor_format(http_cursor_mark(http), &cursor->vector, accounted, &member) ||
        buffer_append(&member, bytes_of("\"", sizeof "\""))) {
        buffer_deinit(&member);
        return ERR_MEMORY;
    }
    struct http_problem problem = HTTP_OTHER_CLUSTER;
    problem.members = (const char *)member.data;
    int outcome = http_answer_problem(
        http, &problem, "%s: %s. To go on, use this answer's `restored_cursor`", cursor->parameter,
        was_covered ? "the cursor is of another cluster, from which this one was restored"
                    : RESUME_CURSOR_UNCOVERED);
    buffer_deinit(&member);
    return outcome;
}

static int cut_former(struct http *http, struct given_cursor *cursor,
                      const struct version_vector *seals)
{
    bool was_covered = version_vector_includes(seals, &cursor->vector);
    version_vector_cut(&cursor->vector, seals);
    int err = cursor->accounted ? accounted_cut(cursor->accounted, seals) : 0;
    if (err != 0) {
        return reason_set(&cursor->reason, err,
                          "the cursor is changed: use it as the node gave it");
    }
    bool is_accepted = cursor->accepted == HTTP_FORMER_ALL ||
                       (cursor->accepted == HTTP_FORMER_COVERED && was_covered);
    return is_accepted ? 0 : refuse_former(http, cursor, was_covered);
}

int http_cursor_read(struct http *http, const char *parameter, struct bytes text,
                     enum http_former_cursors accepted, struct buffer *encoded,
                     struct buffer *accounted)
{
    struct given_cursor cursor = {
        .parameter = parameter, .text = text, .accepted = accepted, .accounted = accounted};
    int err = cursor_parse(http_cursor_mark(http), text, &cursor.vector, accounted, &cursor.reason);
    if (err == ERR_FOREIGN) {
        struct version_vector seals = {0};
        err = parse_former(http, &cursor, &seals);
        if (err == 0) {
            err = cut_former(http, &cursor, &seals);
        }
        version_vector_deinit(&seals);
    }
    if (err == ERR_BUSY) {
        http_answer_error(http, WIRE_BUSY,
                          bytes_of_text("this node has not joined its cluster yet, so it cannot "
                                        "read the cursor: try again, or use another node"));
        err = HTTP_ANSWERED;
    } else if (err == ERR_INVALID || err == ERR_FOREIGN) {
        err = http_answer_problem(http,
                                  err == ERR_FOREIGN ? &HTTP_OTHER_CLUSTER : &HTTP_BAD_PARAMETER,
                                  "%s: %s", parameter, cursor.reason.text);
    } else if (err == 0) {
        err = version_vector_encode(&cursor.vector, encoded);
    }
    version_vector_deinit(&cursor.vector);
    return err;
}
