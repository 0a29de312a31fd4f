#include "server/session/access/token_place.h"

#include "server/session/access/token_table.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

bool token_place_move(struct token_place *place, const struct service *service,
                      const struct access_token *token, uint32_t connections_max)
{
    const struct node *node = service->node;
    struct token_usage *usage = token ? token->usage : node->tokenless;
    if (usage == place->usage) {
        return !place->is_idle || token_usage_resume(usage, connections_max);
    }
    enum token_admission admission = token_usage_connect(usage, connections_max);
    if (admission == TOKEN_REFUSED) {
        return false;
    }
    bool is_idle = place->is_idle;
    bool is_device = place->is_device;
    token_place_leave(place);
    uint32_t loop = (uint32_t)(service->counters - node->counters);
    place->usage = token_usage_ref(usage);
    place->traffic = token_usage_traffic(usage, loop, node->services_max);
    place->admission = admission;
    place->admitted_max = connections_max;
    token_place_set_idle(place, is_idle);
    token_place_set_device(place, is_device);
    return true;
}

void token_place_leave(struct token_place *place)
{
    if (place->usage) {
        token_place_set_idle(place, false);
        token_place_set_device(place, false);
        token_usage_disconnect(place->usage, place->admission);
        token_usage_unref(place->usage);
    }
    *place = (struct token_place){0};
}
