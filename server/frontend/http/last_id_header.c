// The value is ID@CLUSTER. The id comes first and has a fixed length, so clients can find the later
// of two values by comparing strings.

#include "server/frontend/http/last_id_header.h"

#include "server/frontend/http/answer.h"

#define HEADER_LAST_ID "Weir-Last-Id"

static bool parse(struct bytes value, struct last_id *last_id_out)
{
    struct bytes id;
    if (!http_take_until(&value, '@', &id) || value.length != UUID_TEXT_LENGTH) {
        return false;
    }
    char cluster[UUID_TEXT_LENGTH + 1] = "";
    memcpy(cluster, value.data, value.length);
    struct reason ignored;
    return event_id_parse(id, &last_id_out->id, &ignored) == 0 &&
           uuid_parse(cluster, &last_id_out->cluster) == 0;
}

int http_last_id_read(struct http *http, const struct http_head *head, struct last_id *last_id_out)
{
    struct bytes value = http_header_find(head, HEADER_LAST_ID);
    if (value.length == 0 || parse(value, last_id_out)) {
        return 0;
    }
    return http_answer_problem(http, &HTTP_BAD_REQUEST,
                               "nothing was done: " HEADER_LAST_ID " must be ID@CLUSTER; copy it "
                               "from the answer to the previous write, or leave it out");
}

int http_last_id_await(struct http *http, const struct http_request *request)
{
    struct last_id last_id = {0};
    int err = http_last_id_read(http, &request->head, &last_id);
    return err != 0 ? err : session_await_last_id(http->session, &last_id, request->now);
}

void http_last_id_add(struct http *http, struct event_id first, uint32_t count)
{
    struct uuid cluster;
    if (event_id_is_none(first) || count == 0 ||
        !service_lasting_cluster(http->config.service, &cluster)) {
        return;
    }
    char value[EVENT_ID_TEXT_LENGTH + 1 + UUID_TEXT_LENGTH + 1];
    event_id_format((struct event_id){first.counter + count - 1, first.actor}, value);
    value[EVENT_ID_TEXT_LENGTH] = '@';
    uuid_format(&cluster, value + EVENT_ID_TEXT_LENGTH + 1);
    http_add_header(http, HEADER_LAST_ID, bytes_of(value, sizeof value - 1));
}
