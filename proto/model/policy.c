// Every node folds the same events into its policies, so the layout is fixed and the checks depend
// on nothing but the bytes.

#include "proto/model/policy.h"

#include <assert.h>

#include "proto/model/removal.h"

enum { POLICY_VERSION = 1, FIXED_LENGTH = 36 };

bool policy_has_limit(const struct policy *policy)
{
    return policy->age_ms != 0 || policy->events != 0 || policy->bytes != 0 || policy->last != 0;
}

int policy_check(const struct policy *policy, struct reason *reason)
{
    if (policy->last > POLICY_LAST_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "a policy can keep at most the last %d events of each namespace; "
                          "limit the events of all its namespaces instead",
                          POLICY_LAST_MAX);
    }
    return removal_names_check(&(struct filter_entry){.text = policy->glob}, reason);
}

int policy_encode(const struct policy *policy, struct buffer *out)
{
    assert(policy->glob.length <= UINT16_MAX);
    uint8_t fixed[FIXED_LENGTH] = {POLICY_VERSION};
    store_be16(fixed + 2, (uint16_t)policy->glob.length);
    store_be64(fixed + 4, policy->age_ms);
    store_be64(fixed + 12, policy->events);
    store_be64(fixed + 20, policy->bytes);
    store_be64(fixed + 28, policy->last);
    size_t before = out->length;
    if (buffer_append(out, bytes_of(fixed, sizeof fixed)) || buffer_append(out, policy->glob)) {
        out->length = before;
        return ERR_MEMORY;
    }
    return 0;
}

int policy_next(struct bytes *rest, struct policy *policy_out)
{
    const uint8_t *at = rest->data;
    if (rest->length > 0 && at[0] > POLICY_VERSION) {
        return ERR_VERSION;
    }
    if (rest->length < FIXED_LENGTH || at[0] != POLICY_VERSION ||
        load_be16(at + 2) > rest->length - FIXED_LENGTH) {
        return ERR_INVALID;
    }
    struct policy policy = {
        .glob = bytes_of(at + FIXED_LENGTH, load_be16(at + 2)),
        .age_ms = load_be64(at + 4),
        .events = load_be64(at + 12),
        .bytes = load_be64(at + 20),
        .last = load_be64(at + 28),
    };
    struct reason ignored;
    int err = policy_check(&policy, &ignored);
    if (err) {
        return err == ERR_MEMORY ? err : ERR_INVALID;
    }
    size_t used = FIXED_LENGTH + policy.glob.length;
    *rest = bytes_of(at + used, rest->length - used);
    *policy_out = policy;
    return 0;
}
