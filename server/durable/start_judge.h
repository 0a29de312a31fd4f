// How the durable subscriptions ask the cluster whether a start is one of its positions.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/requests/request.h"

struct groups;

// In the order of increasing certainty that the start would skip future events.
enum start_verdict {
    START_REACHED,
    START_UNCHECKED,  // a member that would know is not connected
    START_UNREPORTED, // those members are connected, but a newer report may be on its way
    START_FOREIGN,    // this node itself knows that the cluster has not reached it
};

struct start_claim {
    enum start_kind kind; // START_AT_CURSOR, START_AT_ID or START_AT_AFTER_ID
    const struct version_vector *cursor;
    struct event_id id;
    const struct version_vector *known; // see reported_end_copy
};

// From START_UNREPORTED on, `why` continues the words "the start".
typedef enum start_verdict start_judge(void *context, const struct start_claim *claim,
                                       struct reason *why);

// Without a judge, every start counts as reached.
void groups_set_start_judge(struct groups *groups, start_judge *judge, void *context);
