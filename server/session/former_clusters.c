// Events arrive in any order, and several name the same cluster: the first one decides its place.

#include "server/session/former_clusters.h"

bool former_clusters_add(struct former_clusters *formers, const struct uuid *cluster,
                         uint64_t counter)
{
    uint32_t place = 0;
    for (uint32_t i = 0; i < formers->count; i++) {
        if (uuid_equal(&formers->clusters[i], cluster)) {
            bool is_first_event = formers->counters[i] == UINT64_MAX && counter != UINT64_MAX;
            if (is_first_event) {
                formers->counters[i] = counter;
            }
            return is_first_event;
        }
        place += formers->counters[i] > counter;
    }
    if (uuid_is_zero(cluster) || place == FORMER_CLUSTERS_MAX) {
        return false;
    }
    formers->count += formers->count < FORMER_CLUSTERS_MAX;
    for (uint32_t i = formers->count - 1; i > place; i--) {
        formers->clusters[i] = formers->clusters[i - 1];
        formers->counters[i] = formers->counters[i - 1];
    }
    formers->clusters[place] = *cluster;
    formers->counters[place] = counter;
    return true;
}
