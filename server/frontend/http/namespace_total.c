// GET /namespaces/total: adds up the rows that GET /namespaces would list. The node still reads
// every row, a page at a time, but sends only the sums.

#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/reading/namespace_row.h"
#include "proto/text/calendar.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

struct total {
    struct buffer pattern; // empty: everything
    struct buffer before;  // empty: up to the last name
    uint64_t limit;
    uint64_t namespaces;
    uint64_t events;
    uint64_t bytes;
    uint64_t last_timestamp_ms;
    bool is_upper_bound;
};

void http_namespace_total_end(struct http *http)
{
    struct total *total = http->kept;
    if (total != NULL) {
        buffer_deinit(&total->pattern);
        buffer_deinit(&total->before);
        free(total);
        http->kept = NULL;
    }
}

static struct request page_after(const struct http *http, struct bytes name)
{
    const struct total *total = http->kept;
    return (struct request){
        .kind = REQUEST_NAMESPACES,
        .id = http->request_id,
        .namespaces = {.pattern = buffer_bytes(&total->pattern),
                       .dots = service_dots(http->config.service),
                       .after_name = name,
                       .last_name = buffer_bytes(&total->before), // only saves work
                       .page_max = NAMESPACES_PAGE_MAX},
    };
}

static struct bytes value_of(const struct http_parameter *parameter)
{
    return parameter != NULL ? parameter->value : bytes_of(NULL, 0);
}

int http_namespace_total(struct http *http, struct http_request *asked)
{
    struct http_target *target = &asked->target;
    struct total *total = http->kept = calloc(1, sizeof *total);
    if (total == NULL ||
        buffer_append(&total->pattern, value_of(http_parameter_find(target, "namespace"))) ||
        buffer_append(&total->before, value_of(http_parameter_find(target, "before")))) {
        return ERR_MEMORY;
    }
    total->limit = UINT64_MAX;
    struct request request = page_after(http, value_of(http_parameter_find(target, "after")));
    struct buffer cursor = {0};
    int err = http_number_read(http, target, "limit", 1, INT64_MAX, &total->limit);
    if (err == 0) {
        err = http_after_read(http, target, &cursor, &request.namespaces.after);
    }
    if (err == 0) {
        err = http_parameters_end(http, target);
    }
    if (err == 0) {
        err = session_submit(http->session, &request, asked->now);
    }
    buffer_deinit(&cursor);
    return err;
}

static void answer_total(struct http *http)
{
    if (!http_begin(http, 200, "application/json")) {
        return;
    }
    const struct total *total = http->kept;
    struct json_writer to = http_piece(http);
    json_write_format(&to, "{\"namespaces\":%" PRIu64 ",\"events\":%" PRIu64 ",\"bytes\":%" PRIu64,
                      total->namespaces, total->events, total->bytes);
    if (total->namespaces > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(total->last_timestamp_ms, time);
        json_write_format(&to, ",\"last_timestamp\":\"%s\"", time);
    }
    json_write(&to, total->is_upper_bound ? ",\"at_most\":true}\n" : "}\n");
    http_piece_end(http, &to);
    http_end(http);
}

// Returns false if the row is outside the range, as all later rows are.
static bool add_row(struct total *total, const struct namespace_row *row, uint8_t flags)
{
    if (total->before.length > 0 && bytes_compare(row->name, buffer_bytes(&total->before)) >= 0) {
        return false;
    }
    total->namespaces++;
    total->events += row->events;
    total->bytes += row->bytes;
    if (row->last_timestamp_ms > total->last_timestamp_ms) {
        total->last_timestamp_ms = row->last_timestamp_ms;
    }
    total->is_upper_bound |= (flags & NAMESPACE_AT_MOST) != 0;
    return total->namespaces < total->limit;
}

void http_namespace_total_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    struct namespace_row row = {0};
    struct bytes flags = reply->namespaces.flags;
    for (struct bytes rows = reply->namespaces.rows; rows.length > 0;) {
        if (namespace_row_next(&rows, &row) != 0) {
            http_answer_error(http, WIRE_INTERNAL, bytes_of_text("a namespace's row is malformed"));
            return;
        }
        if (!add_row(http->kept, &row, namespace_flags_next(&flags))) {
            answer_total(http);
            return;
        }
    }
    if (!reply->namespaces.more) {
        answer_total(http);
        return;
    }
    const struct request next = page_after(http, row.name);
    (void)http_submit_next(http, &next);
}
