// GET /tokens. The service answers with all tokens in no useful order, so they are sorted and cut
// into a page here.

#include <stdlib.h>

#include "proto/model/access/access_rows.h"
#include "proto/text/access_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

struct token_listing {
    struct buffer after; // a name
    uint64_t limit;
    bool has_expired; // it shows expired tokens too
    bool is_document; // one JSON document, not one object per line
};

void http_tokens_end(struct http *http)
{
    struct token_listing *listing = http->kept;
    if (listing != NULL) {
        buffer_deinit(&listing->after);
        free(listing);
        http->kept = NULL;
    }
}

int http_tokens(struct http *http, struct http_request *asked)
{
    const struct request request = {
        .kind = REQUEST_ACCESS, .id = http->request_id, .access.which = ACCESS_LIST};
    const struct http_parameter *after = http_parameter_find(&asked->target, "after");
    struct token_listing *listing = http->kept = calloc(1, sizeof *listing);
    if (listing == NULL || (after != NULL && buffer_append(&listing->after, after->value) != 0)) {
        return ERR_MEMORY;
    }
    listing->limit = UINT64_MAX;
    listing->is_document = http_accepts(&asked->head, "application/json");
    int err = http_number_read(http, &asked->target, "limit", 1, INT64_MAX, &listing->limit);
    if (err == 0) {
        err = http_flag_read(http, &asked->target, "all", &listing->has_expired);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(((const struct access_event *)a)->name,
                         ((const struct access_event *)b)->name);
}

// Fills `found` with an array of struct access_event, which point into `rows`.
static int find_tokens(const struct http *http, struct bytes rows, struct buffer *found)
{
    const struct token_listing *listing = http->kept;
    uint64_t now_ms = service_wall_ms(http->config.service);
    while (rows.length > 0) {
        struct access_event token;
        int err = access_rows_take(&rows, &token);
        if (err != 0) {
            return err;
        }
        bool is_shown = listing->has_expired || token.expires_ms == 0 || token.expires_ms > now_ms;
        if (is_shown && bytes_compare(token.name, buffer_bytes(&listing->after)) > 0 &&
            buffer_append(found, bytes_of(&token, sizeof token)) != 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static void send_text(struct http *http, const char *text)
{
    struct json_writer to = http_piece(http);
    json_write(&to, text);
    http_piece_end(http, &to);
}

// Nodes that were cut off may have given one name to several tokens. A page has all of these, even
// beyond its limit, because the next page begins after that name.
static void send_page(struct http *http, const struct access_event *tokens, size_t count)
{
    const struct token_listing *listing = http->kept;
    bool is_document = listing->is_document;
    if (!http_begin(http, 200, is_document ? "application/json" : "application/x-ndjson")) {
        return;
    }
    send_text(http, is_document ? "{\"tokens\":[" : "");
    for (size_t i = 0; i < count && http->failure == 0; i++) {
        if (i >= listing->limit && !bytes_equal(tokens[i].name, tokens[i - 1].name)) {
            break;
        }
        struct json_writer to = http_piece(http);
        json_write(&to, is_document && i > 0 ? "," : "");
        access_json_write(&to, &tokens[i], (struct bytes){0});
        json_write(&to, is_document ? "" : "\n");
        http_piece_end(http, &to);
    }
    send_text(http, is_document ? "]}\n" : "");
    http_end(http);
}

void http_tokens_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    struct buffer found = {0};
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    int err = find_tokens(http, reply->access.rows, &found);
    size_t count = found.length / sizeof(struct access_event);
    if (count > 1) {
        qsort(found.data, count, sizeof(struct access_event), compare_names);
    }
    if (err != 0) {
        http_answer_error(http, err == ERR_MEMORY ? WIRE_BUSY : WIRE_INTERNAL,
                          bytes_of_text(err_text(err)));
    } else {
        send_page(http, (const void *)found.data, count);
    }
    buffer_deinit(&found);
}
