// Decides whether a token that is not an administrator's may use a durable subscription.
#pragma once

#include "proto/model/access/rights.h"
#include "proto/model/subscriptions/subscription_definition.h"

// Gives the definitions of other subscriptions. `find` returns false for an unknown name.
struct subscription_finder {
    bool (*find)(void *context, struct bytes name, struct subscription_definition *definition_out);
    void *context;
};

// `weir subscriptions replay NAME` keeps its progress in the subscription NAME.replay.
bool subscription_name_is_replay(struct bytes name);

// Whether the right to consume covers every entry of the definition. It covers the parked events of
// another subscription if it covers that one, except for a replay. False without memory.
bool subscription_rights_cover(const struct rights_list *consume, struct bytes name,
                               const struct subscription_definition *definition,
                               struct subscription_finder others);
