// Behind a balancer, an older node must not store an attempt that no repeat will ask it about. It
// ignores Weir-Tag, but refuses an unknown parameter, and an unknown header that begins with "If-".

#include "server/frontend/http/tag_header.h"

#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"

#define HEADER_TAG "Weir-Tag"

static bool parse_uuid(struct bytes text, struct uuid *uuid_out)
{
    char copy[UUID_TEXT_LENGTH + 1] = "";
    if (text.length == UUID_TEXT_LENGTH) {
        memcpy(copy, text.data, text.length);
    }
    return uuid_parse(copy, uuid_out) == 0;
}

// A lane is only compared, so its text need not be decoded.
static bool parse_attempt(struct bytes text, struct lane_attempt *attempt_out)
{
    enum { LANE_DIGITS = 32 };
    struct bytes lane;
    struct bytes first;
    if (!http_take_until(&text, '.', &lane) || lane.length != LANE_DIGITS ||
        !http_take_until(&text, '.', &first)) {
        return false;
    }
    attempt_out->lane = hash128(lane);
    return http_is_number(first, 1, SEQUENCE_MAX, &attempt_out->first) &&
           http_is_number(text, attempt_out->first, SEQUENCE_MAX, &attempt_out->number);
}

static bool parse_repeat(struct bytes text, struct produce_tag *tag)
{
    struct bytes part;
    uint64_t age_ms;
    bool has_more = http_take_until(&text, '.', &part);
    if (!http_is_number(part, 0, SEQUENCE_MAX, &age_ms)) {
        return false;
    }
    tag->age_ms = age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX;
    while (has_more) {
        has_more = http_take_until(&text, '.', &part);
        if (tag->nodes_count == REPEAT_NODES_MAX ||
            !parse_uuid(part, &tag->nodes[tag->nodes_count++])) {
            return false;
        }
    }
    return true;
}

int http_tag_read(struct http *http, struct http_request *request, struct produce_tag *tag_out)
{
    struct bytes value = http_header_find(&request->head, HEADER_TAG);
    const struct http_parameter *repeat = http_parameter_find(&request->target, "repeat");
    if (value.data != NULL && !parse_attempt(value, &tag_out->attempt)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "nothing was stored: " HEADER_TAG " must be LANE.FIRST.ATTEMPT: "
                                   "32 random hexadecimal digits, and two rising numbers from 1");
    }
    if ((repeat != NULL) != lane_attempt_is_repeat(&tag_out->attempt)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "repeat: give it exactly if the attempt in " HEADER_TAG
                                   " is above the first");
    }
    if (repeat != NULL && !parse_repeat(repeat->value, tag_out)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "repeat: it is the milliseconds since the first attempt, and up "
                                   "to %d uuids of nodes, each after a dot",
                                   REPEAT_NODES_MAX);
    }
    return 0;
}

int http_node_check(struct http *http, const struct http_request *request)
{
    static const struct http_problem wrong_node = {421, "wrong_node"};
    struct bytes named = http_header_find(&request->head, HTTP_IF_NODE);
    struct uuid wanted;
    struct bytes rest;
    if (named.data == NULL) {
        return 0;
    }
    bool is_valid = parse_uuid(named, &wanted);
    if (is_valid && uuid_equal(&wanted, service_node(http->config.service))) {
        return 0;
    }
    if (!http_route_find(request->head.verb, request->target.raw_path, &rest)) {
        return 0; // 404 and 405 come before a condition
    }
    if (!is_valid) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   HTTP_IF_NODE " must be the uuid of a node, as in the header "
                                                "Weir-Node of an answer");
    }
    http->is_unsubmitted_produce = false; // it is how a client finds a balancer, and not a refusal
    return http_answer_problem(http, &wrong_node,
                               "nothing was done: this is not the node that " HTTP_IF_NODE
                               " names. Behind a balancer, leave that header out");
}
