#include "server/frontend/http/cluster_header.h"

#include "proto/model/cluster/uuid.h"
#include "server/frontend/http/answer.h"

static bool is_restored_from(const struct reply_hello *node, const struct uuid *cluster)
{
    for (size_t at = 0; at < node->formers.length; at += sizeof cluster->bytes) {
        if (memcmp(node->formers.data + at, cluster->bytes, sizeof cluster->bytes) == 0) {
            return true;
        }
    }
    return false;
}

int http_cluster_check(struct http *http, const struct http_head *head)
{
    struct bytes named = http_header_find(head, HTTP_IF_CLUSTER);
    if (named.data == NULL) {
        return 0;
    }
    char text[UUID_TEXT_LENGTH + 1] = "";
    struct uuid wanted;
    if (named.length == UUID_TEXT_LENGTH) {
        memcpy(text, named.data, named.length);
    }
    if (uuid_parse(text, &wanted) != 0 || uuid_is_zero(&wanted)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   HTTP_IF_CLUSTER " must be the uuid of a cluster, as in the "
                                                   "header Weir-Cluster of an answer");
    }
    struct reply node;
    struct uuid own;
    service_describe(http->config.service, &node);
    memcpy(own.bytes, node.hello.cluster.data, sizeof own.bytes);
    if (uuid_equal(&own, &wanted)) {
        return 0;
    }
    if (uuid_is_zero(&own)) {
        http_answer_error(http, WIRE_NOT_MEMBER,
                          bytes_of_text("nothing was done: this node has not joined a cluster yet; "
                                        "try again, or use another node"));
        return HTTP_ANSWERED;
    }
    char own_text[UUID_TEXT_LENGTH + 1];
    uuid_format(&own, own_text);
    return http_answer_problem(
        http, &HTTP_WRONG_CLUSTER,
        "nothing was done: this node belongs to cluster %s, not to %s; %s", own_text, text,
        is_restored_from(&node.hello, &wanted)
            ? "it was restored from a backup of that cluster. To use it, restart the client"
            : "check the addresses");
}
