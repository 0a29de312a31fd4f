#include "server/net/places.h"

#include <assert.h>

#include "server/net/net_state.h"

uint64_t places_max(const struct net *net, enum connection_place place)
{
    static const uint64_t BEYOND_LIMIT[PLACES] = {
        [PLACE_OWNER] = 16,  [PLACE_SPARE] = 64,  [PLACE_ADMIN] = 8,
        [PLACE_MONITOR] = 8, [PLACE_SCRAPE] = 16,
    };
    assert(place < PLACES);
    return place == PLACE_CLIENT ? net->config.connections_max : BEYOND_LIMIT[place];
}

static bool move_to_place(struct connection *connection, enum connection_place place)
{
    struct net *net = connection->loop->net;
    if (connection->place != PLACE_SPARE) {
        return connection->place == place; // a request that had to wait is admitted again
    }
    unsigned long long taken = atomic_load(&net->places_taken[place]);
    while (taken < places_max(net, place)) {
        if (atomic_compare_exchange_weak(&net->places_taken[place], &taken, taken + 1)) {
            atomic_fetch_sub(&net->places_taken[PLACE_SPARE], 1);
            connection->place = place;
            return true;
        }
    }
    return false;
}

bool places_take_reserved(void *owner, enum reserved_for client)
{
    if (client == RESERVED_FOR_SCRAPE) {
        return move_to_place(owner, PLACE_SCRAPE);
    }
    return (client == RESERVED_FOR_ADMIN && move_to_place(owner, PLACE_ADMIN)) ||
           move_to_place(owner, PLACE_MONITOR);
}
