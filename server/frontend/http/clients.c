// GET /clients: this node's connections and bytes by token.

#include <assert.h>
#include <inttypes.h>

#include "proto/model/access/client_row.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

int http_clients(struct http *http, struct http_request *asked)
{
    const struct request request = {
        .kind = REQUEST_ACCESS, .id = http->request_id, .access.which = ACCESS_CLIENTS};
    int err = http_parameters_end(http, &asked->target);
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

static void write_client(struct json_writer *to, const struct client_row *row)
{
    json_write_field(to, "{\"token\":", row->token);
    json_write_format(to, ",\"connections\":%" PRIu64 ",\"connections_max\":", row->connections);
    if (row->connections_max > 0) {
        json_write_format(to, "%" PRIu64, row->connections_max);
    } else {
        json_write(to, "null");
    }
    json_write_format(to, ",\"received_bytes\":%" PRIu64, row->received_bytes);
    json_write_format(to, ",\"sent_bytes\":%" PRIu64, row->sent_bytes);
    json_write_format(to, ",\"refused\":%" PRIu64, row->refused);
    json_write_format(to, ",\"devices\":%" PRIu64 "}", row->devices);
}

void http_clients_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (!http_begin(http, 200, "application/json")) {
        return;
    }
    struct bytes rows = reply->access.rows;
    uint64_t omitted = 0;
    int err = client_rows_begin(&rows, &omitted);
    assert(err == 0);
    struct json_writer to = http_piece(http);
    json_write(&to, "{\"clients\":[");
    while (rows.length > 0) {
        struct client_row row;
        err = client_row_next(&rows, &row);
        assert(err == 0);
        write_client(&to, &row);
        json_write(&to, rows.length > 0 ? "," : "");
    }
    json_write_format(&to, "],\"omitted\":%" PRIu64 "}\n", omitted);
    http_piece_end(http, &to);
    http_end(http);
}
