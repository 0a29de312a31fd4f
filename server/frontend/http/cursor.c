#include "server/frontend/http/cursor.h"

#include "proto/model/cluster/uuid.h"
#include "proto/model/reading/resume_cursor.h"
#include "proto/model/removal/accounted.h"
#include "proto/text/subscription_json.h"
#include "server/frontend/http/answer.h"
#include "server/session/readiness.h"

uint32_t http_cursor_mark(const struct http *http)
{
    struct reply node;
    service_describe(http->config.service, &node);
    return cursor_mark_of(node.hello.cluster);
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
