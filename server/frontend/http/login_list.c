// GET /logins: the sources of logins, then their rules, and then the blocks, each by name.

#include <stdlib.h>

#include "proto/model/access/access_rows.h"
#include "proto/text/access_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

int http_logins(struct http *http, struct http_request *asked)
{
    const struct request request = {
        .kind = REQUEST_ACCESS, .id = http->request_id, .access.which = ACCESS_LOGINS};
    int err = http_parameters_end(http, &asked->target);
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

static int compare_rows(const void *left, const void *right)
{
    const struct access_event *a = left;
    const struct access_event *b = right;
    const int order =
        a->kind != b->kind ? (int)a->kind - (int)b->kind : bytes_compare(a->name, b->name);
    return order != 0 ? order : bytes_compare(a->rights, b->rights);
}

// Fills `found` with a sorted array of struct access_event, which point into `rows`.
static int sort_rows(struct bytes rows, struct buffer *found)
{
    while (rows.length > 0) {
        struct access_event row;
        int err = access_rows_take(&rows, &row);
        if (err == 0 && row.kind != ACCESS_KEYS) {
            err = buffer_append(found, bytes_of(&row, sizeof row));
        }
        if (err != 0) {
            return err;
        }
    }
    if (found->length > 0) {
        qsort(found->data, found->length / sizeof(struct access_event), sizeof(struct access_event),
              compare_rows);
    }
    return 0;
}

void http_logins_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    __attribute__((cleanup(buffer_deinit))) struct buffer found = {0};
    int err = sort_rows(reply->access.rows, &found);
    if (err != 0) {
        http_answer_error(http, err == ERR_MEMORY ? WIRE_BUSY : WIRE_INTERNAL,
                          bytes_of_text(err_text(err)));
        return;
    }
    if (!http_begin(http, 200, "application/x-ndjson")) {
        return;
    }
    const struct access_event *rows = (const void *)found.data;
    for (size_t i = 0; i < found.length / sizeof *rows && http->failure == 0; i++) {
        struct json_writer to = http_piece(http);
        access_json_write(&to, &rows[i], access_rows_keys(reply->access.rows, &rows[i]));
        json_write(&to, "\n");
        http_piece_end(http, &to);
    }
    http_end(http);
}
