// Every node folds the same events into its policies, so the layout is fixed and the checks depend
// on nothing but the bytes.

#include "proto/model/removal/policy.h"

#include <assert.h>

#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/subscription_event.h"

enum {
    POLICY_VERSION = 1,
    FIXED_LENGTH = 36,
    TAIL_LENGTH = 12,
    FLAG_DONE_BY = 1 << 0,
    // Replaces the flag of `done_by`, which such a policy has too.
    FLAG_AFTER_DONE = 1 << 1,
    FLAG_DOTS = 1 << 2, // DOTS_MATCHED_BUT_LINKS
};

bool policy_has_limit(const struct policy *policy)
{
    return policy->age_ms != 0 || policy->events != 0 || policy->bytes != 0 || policy->last != 0 ||
           policy->done_by.length > 0;
}

bool policy_next_name(struct bytes *rest, struct bytes *name_out)
{
    if (rest->length == 0) {
        return false;
    }
    const uint8_t *end = memchr(rest->data, POLICY_NAME_SEPARATOR[0], rest->length);
    *name_out = bytes_of(rest->data, end ? (size_t)(end - rest->data) : rest->length);
    size_t used = name_out->length + (end != NULL);
    *rest = bytes_of(rest->data + used, rest->length - used);
    return true;
}

bool policy_names_include(struct bytes done_by, struct bytes name)
{
    struct bytes listed;
    while (policy_next_name(&done_by, &listed)) {
        if (bytes_equal(listed, name)) {
            return true;
        }
    }
    return false;
}

int policy_append_name(struct buffer *names, struct bytes name, struct reason *reason)
{
    if (!subscription_name_is_valid(name, reason)) {
        return ERR_INVALID;
    }
    if (names->length > 0 && buffer_append(names, bytes_of_text(POLICY_NAME_SEPARATOR))) {
        return ERR_MEMORY;
    }
    return buffer_append(names, name);
}

static int check_done_by(const struct policy *policy, struct reason *reason)
{
    struct bytes rest = policy->done_by;
    struct bytes name;
    if (rest.length == 0) {
        return policy->keep_ms == 0 && policy->keep_after_done_ms == 0
                   ? 0
                   : reason_set(reason, ERR_INVALID,
                                "%s only delays done-by: name the subscriptions, or use an age",
                                policy->keep_ms != 0 ? "keep" : "keep-after-done");
    }
    if (namespace_is_system(policy->glob)) {
        return reason_set(reason, ERR_INVALID,
                          "done-by never takes parked copies or other events of /$weir: give them "
                          "an age instead");
    }
    if (rest.data[rest.length - 1] == POLICY_NAME_SEPARATOR[0]) {
        return reason_set(reason, ERR_INVALID, "the last name of done-by is empty");
    }
    for (unsigned count = 1; policy_next_name(&rest, &name); count++) {
        if (!subscription_name_is_valid(name, reason)) {
            return ERR_INVALID;
        }
        if (count > POLICY_DONE_BY_MAX) {
            return reason_set(reason, ERR_LIMIT, "done-by can name at most %d subscriptions",
                              POLICY_DONE_BY_MAX);
        }
    }
    return 0;
}

int policy_check(const struct policy *policy, struct reason *reason)
{
    if (policy->last > POLICY_LAST_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "a policy can keep at most the last %d events of each namespace; "
                          "limit the events of all its namespaces instead",
                          POLICY_LAST_MAX);
    }
    int err = check_done_by(policy, reason);
    return err ? err : removal_names_check(&(struct filter_entry){.text = policy->glob}, reason);
}

static int encode_done_by(const struct policy *policy, struct buffer *out)
{
    assert(policy->done_by.length <= UINT16_MAX && policy->obstacle.length <= UINT16_MAX);
    uint8_t tail[TAIL_LENGTH];
    uint8_t after_done[sizeof(uint64_t)];
    store_be64(after_done, policy->keep_after_done_ms);
    store_be64(tail, policy->keep_ms);
    store_be16(tail + 8, (uint16_t)policy->done_by.length);
    store_be16(tail + 10, (uint16_t)policy->obstacle.length);
    bool has_failed = buffer_append(out, bytes_of(tail, sizeof tail)) ||
                      buffer_append(out, policy->done_by) || buffer_append(out, policy->obstacle) ||
                      (policy->keep_after_done_ms != 0 &&
                       buffer_append(out, bytes_of(after_done, sizeof after_done)));
    return has_failed ? ERR_MEMORY : 0;
}

// Takes the part after the glob off the front of *rest. Returns false if it is cut.
static bool take_done_by(struct bytes *rest, bool has_after_done, struct policy *policy)
{
    if (rest->length < TAIL_LENGTH) {
        return false;
    }
    size_t names_length = load_be16(rest->data + 8);
    size_t obstacle_length = load_be16(rest->data + 10);
    size_t used =
        TAIL_LENGTH + names_length + obstacle_length + (has_after_done ? sizeof(uint64_t) : 0);
    if (used > rest->length) {
        return false;
    }
    policy->keep_ms = load_be64(rest->data);
    policy->done_by = bytes_of(rest->data + TAIL_LENGTH, names_length);
    policy->obstacle = bytes_of(rest->data + TAIL_LENGTH + names_length, obstacle_length);
    if (has_after_done) {
        policy->keep_after_done_ms = load_be64(rest->data + used - sizeof(uint64_t));
    }
    *rest = bytes_of(rest->data + used, rest->length - used);
    return true;
}

int policy_encode(const struct policy *policy, struct buffer *out)
{
    assert(policy->glob.length <= UINT16_MAX && policy->dots != DOTS_MATCHED);
    bool has_done_by = policy->done_by.length > 0;
    uint8_t flag = policy->keep_after_done_ms != 0 ? FLAG_AFTER_DONE : FLAG_DONE_BY;
    uint8_t fixed[FIXED_LENGTH] = {
        POLICY_VERSION, (has_done_by ? flag : 0) | (policy->dots != DOTS_SKIPPED ? FLAG_DOTS : 0)};
    store_be16(fixed + 2, (uint16_t)policy->glob.length);
    store_be64(fixed + 4, policy->age_ms);
    store_be64(fixed + 12, policy->events);
    store_be64(fixed + 20, policy->bytes);
    store_be64(fixed + 28, policy->last);
    size_t before = out->length;
    if (buffer_append(out, bytes_of(fixed, sizeof fixed)) || buffer_append(out, policy->glob) ||
        (has_done_by && encode_done_by(policy, out))) {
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
        .dots = at[1] & FLAG_DOTS ? DOTS_MATCHED_BUT_LINKS : DOTS_SKIPPED,
        .age_ms = load_be64(at + 4),
        .events = load_be64(at + 12),
        .bytes = load_be64(at + 20),
        .last = load_be64(at + 28),
    };
    size_t used = FIXED_LENGTH + policy.glob.length;
    struct bytes left = bytes_of(at + used, rest->length - used);
    if ((at[1] & (FLAG_DONE_BY | FLAG_AFTER_DONE)) &&
        !take_done_by(&left, at[1] & FLAG_AFTER_DONE, &policy)) {
        return ERR_INVALID;
    }
    struct reason ignored;
    int err = policy_check(&policy, &ignored);
    if (err) {
        return err == ERR_MEMORY ? err : ERR_INVALID;
    }
    *rest = left;
    *policy_out = policy;
    return 0;
}

int policy_encode_change(struct event_id id, const struct policy *policy, struct buffer *out)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(id, key);
    return buffer_append(out, bytes_of(key, sizeof key)) ? ERR_MEMORY : policy_encode(policy, out);
}

int policy_next_change(struct bytes *rest, struct event_id *id_out, struct policy *policy_out)
{
    if (rest->length < EVENT_ID_KEY_LENGTH) {
        return ERR_INVALID;
    }
    *id_out = event_id_decode_key(rest->data);
    *rest = bytes_of(rest->data + EVENT_ID_KEY_LENGTH, rest->length - EVENT_ID_KEY_LENGTH);
    if (id_out->actor == 0 || id_out->counter == 0 || id_out->counter > COUNTER_MAX) {
        return ERR_INVALID;
    }
    return policy_next(rest, policy_out);
}
