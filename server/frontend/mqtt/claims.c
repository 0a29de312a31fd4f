// The claims are in a ring, so a loop that falls behind by all of it misses some.

#include "server/frontend/mqtt/claims.h"

#include <assert.h>

#include "server/frontend/mqtt/login.h"
#include "server/session/node_facts.h"

void claims_admit(struct device *device, bool has_record)
{
    struct mqtt_shared *shared = device->broker->shared;
    if (has_record || device->is_id_assigned) {
        device->claims_count = atomic_load(&shared->claims_count);
        return;
    }
    struct mqtt_claim claim = {.key = device->records.key, .login = device->login};
    assert(device->login.name.length <= sizeof claim.name);
    memcpy(claim.name, device->login.name.data, device->login.name.length);
    pthread_mutex_lock(&shared->claims_lock);
    device->claims_count = atomic_fetch_add(&shared->claims_count, 1) + 1;
    shared->claims[(device->claims_count - 1) % MQTT_CLAIMS_MAX] = claim;
    pthread_mutex_unlock(&shared->claims_lock);
    service_alert_residents(device_service(device));
}

// Returns false if the loop has taken all claims.
static bool take_next(struct broker *broker, struct mqtt_claim *claim_out)
{
    struct mqtt_shared *shared = broker->shared;
    pthread_mutex_lock(&shared->claims_lock);
    const uint64_t count = atomic_load(&shared->claims_count);
    if (count - broker->claims_count > MQTT_CLAIMS_MAX) {
        broker->claims_count = count - MQTT_CLAIMS_MAX;
    }
    const bool has_next = broker->claims_count < count;
    if (has_next) {
        *claim_out = shared->claims[broker->claims_count++ % MQTT_CLAIMS_MAX];
        claim_out->login.name.data = claim_out->name;
    }
    pthread_mutex_unlock(&shared->claims_lock);
    return has_next;
}

// No record supersedes the closed device, so it ends as usual, with its will.
void claims_take(struct broker *broker)
{
    struct mqtt_claim claim;
    while (take_next(broker, &claim)) {
        for (struct device *device = device_next_with_key(broker, NULL, &claim.key); device;
             device = device_next_with_key(broker, device, &claim.key)) {
            if (device->state >= DEVICE_REGISTERING &&
                device->claims_count < broker->claims_count &&
                login_may_take_over(&claim.login, &device->login)) {
                device_close_for_takeover(device);
            }
        }
    }
}
