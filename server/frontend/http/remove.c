// DELETE /event/ID and /events/PATH: removes one event, or events of one namespace.

#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

static int submit_removal(struct http *http, struct http_request *asked, struct request *request)
{
    struct request_remove *remove = &request->remove;
    struct buffer cursor = {0};
    int err = http_flag_read(http, &asked->target, "now", &remove->is_now);
    if (err == 0) {
        err = http_flag_read(http, &asked->target, "dry-run", &remove->is_dry_run);
    }
    if (err == 0) {
        err = http_after_read(http, &asked->target, &cursor, &remove->after);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0) {
        err = session_submit(http->session, request, asked->now);
    }
    buffer_deinit(&cursor);
    return err;
}

int http_remove_event(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_REMOVE, .id = http->request_id};
    struct reason reason;
    if (event_id_parse(asked->rest, &request.remove.event, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text);
    }
    return submit_removal(http, asked, &request);
}

// `before` is an id if it can be read as one, and otherwise a time.
static int read_bound(struct http *http, struct http_target *target, struct request_remove *remove)
{
    const struct http_parameter *before = http_parameter_find(target, "before");
    struct reason ignored;
    if (before == NULL || event_id_parse(before->value, &remove->before_id, &ignored) == 0) {
        return 0;
    }
    remove->before_id = (struct event_id){0};
    int err = http_moment_read(http, target, "before", &remove->before_time_ms);
    if (remove->before_time_ms == 0) {
        remove->before_time_ms = 1; // 0 would mean no bound
    }
    return err;
}

int http_remove_events(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_REMOVE, .id = http->request_id};
    struct buffer name = {0};
    int err = http_namespace_read(http, asked, &name);
    if (err == 0 && name.length == 0) {
        err = http_answer_problem(http, &HTTP_BAD_REQUEST,
                                  "nothing was removed: name one namespace, as in DELETE "
                                  "/events/users/42");
    }
    if (err == 0) {
        request.remove.name = buffer_bytes(&name);
        err = read_bound(http, &asked->target, &request.remove);
    }
    if (err == 0) {
        err = submit_removal(http, asked, &request);
    }
    buffer_deinit(&name);
    return err;
}

void http_remove_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind != REPLY_REMOVED) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    const struct reply_removed *removed = &reply->removed;
    if (!http_begin(http, 200, "application/json")) {
        return;
    }
    struct json_writer to = http_piece(http);
    json_write_format(&to, "{\"events\":%llu,\"bytes\":%llu,\"at_least\":%s,\"unreached\":[",
                      (unsigned long long)removed->count.events,
                      (unsigned long long)removed->count.bytes,
                      removed->count.is_at_least ? "true" : "false");
    for (size_t at = 0; at < removed->unreached.length; at += sizeof(uint16_t)) {
        json_write_format(&to, "%s%u", at > 0 ? "," : "", load_be16(removed->unreached.data + at));
    }
    json_write(&to, "]}\n");
    http_piece_end(http, &to);
    http_end(http);
}
