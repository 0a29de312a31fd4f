// GET /followers and POST /followers/NAME/report. A page lists the names of followers, and then
// asks about one after the other. It is sent when it is whole, so a failure gets a proper status.

#include <stdlib.h>

#include "proto/model/follower_names.h"
#include "proto/text/follower_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/subscriptions.h"

enum { PAGE_ROWS_MAX = 100 };

struct follower_page {
    uint64_t limit;
    uint32_t names_count;
    uint32_t asked_count; // of the names; 0 while they are listed
    uint32_t rows_count;
    bool has_more;
    struct buffer json;
    struct http_subscription_name names[PAGE_ROWS_MAX];
};

static void write_row(struct json_writer *to, const struct reply *reply)
{
    struct follower_row row;
    if (follower_row_decode(reply->subscriptions.rows, &row)) {
        to->err = ERR_INVALID;
        return;
    }
    follower_json_write(to, &row);
}

// Frees the writer's buffer, which may be a part of the page.
static void answer_json(struct http *http, struct json_writer *to)
{
    json_write(to, "\n");
    struct buffer json = *to->out;
    *to->out = (struct buffer){0};
    if (to->err == ERR_MEMORY) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    } else if (to->err != 0) {
        http_answer_error(http, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
    } else {
        http_answer(http, 200, "application/json", buffer_bytes(&json));
    }
    buffer_deinit(&json);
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

// A follower may have been deleted since it was listed.
static bool is_skipped(const struct follower_page *page, enum wire_error error)
{
    return page->asked_count > 0 && error == WIRE_NOT_FOUND;
}

void http_followers_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    struct follower_page *page = http->kept;
    struct json_writer to = {.out = &page->json};
    if (reply->kind == REPLY_ERROR && !is_skipped(page, reply->error.code)) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (page->asked_count == 0) {
        to.err = keep_names(page, reply);
        json_write(&to, "{\"followers\":[");
    } else if (reply->kind != REPLY_ERROR) {
        json_write(&to, page->rows_count++ > 0 ? "," : "");
        write_row(&to, reply);
    }
    if (to.err == 0 && page->asked_count < page->names_count) {
        const struct request next = {
            .kind = REQUEST_SUBSCRIPTIONS,
            .id = http->request_id,
            .subscriptions = {.which = SUBSCRIPTIONS_FOLLOWER,
                              .name = http_name_bytes(&page->names[page->asked_count++])},
        };
        (void)http_submit_next(http, &next);
        return;
    }
    if (page->has_more) {
        json_write_field(&to, "],\"next\":", http_name_bytes(&page->names[page->names_count - 1]));
    }
    json_write(&to, page->has_more ? "}" : "],\"next\":null}");
    answer_json(http, &to);
}

void http_followers_end(struct http *http)
{
    struct follower_page *page = http->kept;
    if (page != NULL) {
        buffer_deinit(&page->json);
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
    write_row(&to, &item->head);
    answer_json(http, &to);
}
