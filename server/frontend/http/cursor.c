#include "server/frontend/http/cursor.h"

#include <stdlib.h>
#include <string.h>

#include "proto/model/reading/position_resume.h"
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
    struct version_vector vector;
    struct buffer *accounted; // NULL: it is not a reader's position
    struct reason reason;
};

// Answers with the cursor, which is already cut, if it is a reader's position. Any other cursor
// would skip events as a start.
static int refuse_former(struct http *http, const struct given_cursor *cursor, const char *cause)
{
    if (cursor->accounted == NULL) {
        return http_answer_problem(http, &HTTP_OTHER_CLUSTER, "%s: %s", cursor->parameter, cause);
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
    int outcome =
        http_answer_problem(http, &problem, "%s: %s. To go on, use this answer's `restored_cursor`",
                            cursor->parameter, cause);
    buffer_deinit(&member);
    return outcome;
}

// Cuts the cursor if this cluster was restored from the cursor's. The outcomes are those of
// cursor_parse, and ERR_BUSY if the node cannot tell yet.
static int resume_former(const struct http *http, struct given_cursor *cursor,
                         struct resumption *found)
{
    bool has_caught_up = readiness_has_caught_up(http->config.service);
    struct reply node;
    service_describe(http->config.service, &node);
    struct lineage_texts texts = {0};
    struct lineage lineage =
        lineage_decode(node.hello.cluster, node.hello.formers, node.hello.seals, &texts);
    lineage.is_incomplete = !has_caught_up || (node.hello.tells_seals && !lineage.seals[0]);
    struct buffer next = {0};
    char *text = strndup((const char *)cursor->text.data, cursor->text.length);
    int err =
        text ? position_resume(&lineage, (struct saved_position){text}, &next, found) : ERR_MEMORY;
    if (err != 0) {
        reason_set(&cursor->reason, err, "the cursor is changed: use it as the node gave it");
    } else if (next.length > 0) {
        err = cursor_parse(0, buffer_bytes(&next), &cursor->vector, cursor->accounted, NULL);
    } else {
        err = found->verdict == RESUME_FOREIGN ? ERR_FOREIGN : ERR_BUSY;
    }
    free(text);
    buffer_deinit(&next);
    buffer_deinit(&texts.seals);
    return err;
}

int http_cursor_read(struct http *http, const char *parameter, struct bytes text,
                     enum http_former_cursors accepted, struct buffer *encoded,
                     struct buffer *accounted)
{
    // A program may pass the whole of a cursor file.
    while (text.length > 0 && memchr("\r\n", text.data[text.length - 1], 2)) {
        text.length--;
    }
    struct given_cursor cursor = {.parameter = parameter, .text = text, .accounted = accounted};
    int err = cursor_parse(http_cursor_mark(http), text, &cursor.vector, accounted, &cursor.reason);
    if (err == ERR_FOREIGN) {
        struct resumption found = {0};
        err = resume_former(http, &cursor, &found);
        bool is_accepted = accepted == HTTP_FORMER_ALL ||
                           (accepted == HTTP_FORMER_COVERED && found.verdict == RESUME_RESTORED);
        if (err == 0 && !is_accepted) {
            err = refuse_former(http, &cursor, found.cause);
        }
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
