// GET /followers and POST /followers/NAME/report. A page lists the names of followers, and then
// asks about several at a time. It is sent when it is whole, so a failure gets a proper status.

#include <assert.h>
#include <stdlib.h>

#include "proto/model/subscriptions/follower_names.h"
#include "proto/text/follower_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/subscriptions.h"

enum { PAGE_ROWS_MAX = 100, OPEN_REQUESTS_MAX = 20 };

struct follower_page {
    uint64_t limit;
    uint32_t names_count;
    uint32_t asked_count; // of the names; 0 while they are listed
    uint32_t open_count;  // of those requests
    bool has_more;
    enum wire_error
        error; // it waits for the open requests, or the next route would get their replies
    struct reason reason;
    struct buffer rows[PAGE_ROWS_MAX]; // empty if the follower was deleted since it was listed
    struct http_subscription_name names[PAGE_ROWS_MAX];
};

static void write_row(struct json_writer *to, struct bytes encoded)
{
    struct follower_row row;
    if (follower_row_decode(encoded, &row)) {
        to->err = ERR_INVALID;
        return;
    }
    follower_json_write(to, &row);
}

// Frees the writer's buffer.
static void answer_json(struct http *http, struct json_writer *to)
{
    json_write(to, "\n");
    if (to->err == ERR_MEMORY) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    } else if (to->err != 0) {
        http_answer_error(http, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
    } else {
        http_answer(http, 200, "application/json", buffer_bytes(to->out));
    }
    buffer_deinit(to->out);
}

// --- The list ----------------------------------------------------------------------------------

int http_followers(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_SUBSCRIPTIONS,
                              .id = http->request_id,
                              .subscriptions.which = SUBSCRIPTIONS_FOLLOWER};
    uint64_t limit = PAGE_ROWS_MAX;
    int err = http_after_name_read(http, &asked->target, &request.subscriptions.after_name);
    if (err == 0) {
        err = http_number_read(http, &asked->target, "limit", 1, PAGE_ROWS_MAX, &limit);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err != 0) {
        return err;
    }
    struct follower_page *page = http->kept = calloc(1, sizeof *page);
    if (page == NULL) {
        return ERR_MEMORY;
    }
    page->limit = limit;
    return session_submit(http->session, &request, asked->now);
}

static int keep_names(struct follower_page *page, const struct reply *reply)
{
    struct bytes rows = reply->subscriptions.rows;
    while (rows.length > 0 && page->names_count < page->limit) {
        struct http_subscription_name *name = &page->names[page->names_count++];
        const char *text = follower_names_next(&rows);
        if (text == NULL || strlen(text) > sizeof name->bytes) {
            return ERR_INVALID;
        }
        name->length = strlen(text);
        memcpy(name->bytes, text, name->length);
    }
    page->has_more = page->names_count > 0 && (rows.length > 0 || reply->subscriptions.more);
    return 0;
}

static void fail_page(struct follower_page *page, enum wire_error error, struct bytes text)
{
    page->error = error;
    reason_set(&page->reason, 0, "%.*s", (int)text.length, (const char *)text.data);
}

// Replies come in any order. The id of a request tells its row.
static void keep_reply(struct http *http, const struct reply *reply)
{
    struct follower_page *page = http->kept;
    bool is_row = page->asked_count > 0;
    page->open_count -= is_row;
    if (reply->kind == REPLY_ERROR) {
        if (!is_row || reply->error.code != WIRE_NOT_FOUND) {
            fail_page(page, reply->error.code, reply->error.text);
        }
    } else if (is_row) {
        uint64_t index = reply->id - http->request_id;
        assert(index < page->asked_count);
        if (buffer_append(&page->rows[index], reply->subscriptions.rows)) {
            fail_page(page, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
        }
    } else if (keep_names(page, reply)) {
        fail_page(page, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
    }
}

// Only a request that is alone may wait for room in the session, or end the route.
static void ask_for_rows(struct http *http, struct follower_page *page)
{
    while (page->asked_count < page->names_count && page->open_count < OPEN_REQUESTS_MAX &&
           http->postponed.length == 0) {
        const struct request next = {
            .kind = REQUEST_SUBSCRIPTIONS,
            .id = http->request_id + page->asked_count,
            .subscriptions = {.which = SUBSCRIPTIONS_FOLLOWER,
                              .name = http_name_bytes(&page->names[page->asked_count])},
        };
        bool is_taken =
            page->open_count == 0
                ? http_submit_next(http, &next)
                : session_submit(http->session, &next, service_now(http->config.service)) == 0;
        if (!is_taken) {
            return;
        }
        page->asked_count++;
        page->open_count++;
    }
}

static void answer_page(struct http *http, const struct follower_page *page)
{
    if (page->error) {
        const struct reason reason = page->reason; // the answer frees the page
        http_answer_error(http, page->error, bytes_of_text(reason.text));
        return;
    }
    struct buffer json = {0};
    struct json_writer to = {.out = &json};
    json_write(&to, "{\"followers\":[");
    for (uint32_t i = 0, written = 0; i < page->names_count; i++) {
        if (page->rows[i].length > 0) {
            json_write(&to, written++ > 0 ? "," : "");
            write_row(&to, buffer_bytes(&page->rows[i]));
        }
    }
    if (page->has_more) {
        json_write_field(&to, "],\"next\":", http_name_bytes(&page->names[page->names_count - 1]));
    }
    json_write(&to, page->has_more ? "}" : "],\"next\":null}");
    answer_json(http, &to);
}

void http_followers_take(struct http *http, struct session_item *item)
{
    struct follower_page *page = http->kept;
    keep_reply(http, &item->head);
    if (!page->error && page->asked_count < page->names_count) {
        ask_for_rows(http, page);
    } else if (page->open_count == 0) {
        answer_page(http, page);
    }
}

void http_followers_end(struct http *http)
{
    struct follower_page *page = http->kept;
    if (page != NULL) {
        for (uint32_t i = 0; i < page->asked_count; i++) {
            buffer_deinit(&page->rows[i]);
        }
        free(page);
        http->kept = NULL;
    }
}

// --- Reports -----------------------------------------------------------------------------------

int http_follower_report(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_SUBSCRIPTIONS,
                              .id = http->request_id,
                              .subscriptions.which = SUBSCRIPTIONS_REPORT};
    struct request_subscriptions *report = &request.subscriptions;
    struct http_subscription_name name = {0};
    int err = http_subscription_name_read(http, asked, &name);
    if (err == 0) {
        err = http_body_parameters_read(http, asked, NULL, NULL);
    }
    if (err == 0) {
        err = http_flag_read(http, &asked->target, "ended", &report->has_ended);
    }
    if (err != 0) {
        return err;
    }
    const struct http_parameter *reason = http_parameter_find(&asked->target, "reason");
    report->name = http_name_bytes(&name);
    report->reason = reason != NULL ? reason->value : (struct bytes){0};
    err = http_parameters_end(http, &asked->target);
    return err != 0 ? err : session_submit(http->session, &request, asked->now);
}

void http_follower_report_take(struct http *http, struct session_item *item)
{
    struct buffer json = {0};
    struct json_writer to = {.out = &json};
    if (item->head.kind == REPLY_ERROR) {
        http_answer_error(http, item->head.error.code, item->head.error.text);
        return;
    }
    write_row(&to, item->head.subscriptions.rows);
    answer_json(http, &to);
}
