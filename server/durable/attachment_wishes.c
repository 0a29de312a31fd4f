// Whether a client may have what it asks of durable subscriptions: that it makes sense, and that it
// has the right to read all that the subscription wants.

#include "proto/model/subscriptions/subscription_rights.h"
#include "server/durable/attachments_state.h"
#include "server/session/access/access.h"

static bool find_definition(void *groups, struct bytes name,
                            struct subscription_definition *definition_out)
{
    const struct durable *durable = durable_find(groups, name);
    if (!durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        return false;
    }
    subscription_fold_definition(durable->fold, definition_out);
    return true;
}

static bool may_have(const struct attachments *attachments, struct bytes name, struct bytes rights,
                     const struct subscription_definition *definition)
{
    struct rights held;
    if (rights.length == 0) { // also from a member that does not know yet that tokens are needed
        return service_is_open(attachments->service);
    }
    if (rights_decode(&rights, &held)) {
        return false;
    }
    const struct subscription_finder others = {find_definition, attachments->groups};
    return held.is_admin || subscription_rights_cover(&held.consume, name, definition, others);
}

enum wire_error check_rights(const struct attachments *attachments, struct bytes name,
                             struct bytes rights, const struct subscription_definition *definition,
                             struct reason *reason)
{
    if (may_have(attachments, name, rights, definition)) {
        return 0;
    }
    struct rights held;
    if (rights_decode(&rights, &held) == 0 && held.read.count > 0) {
        reason_set(reason, 0,
                   "a durable subscription needs the right --consume for all its events, and "
                   "--read is not enough: use another token, or read without a subscription");
        return WIRE_DENIED;
    }
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        if (namespace_is_parked(definition->entries[i].text)) {
            reason_set(reason, 0, "%s",
                       subscription_name_is_replay(name)
                           ? "only administrators may replay parked events: use a token that was "
                             "made with --admin"
                           : "a token may subscribe to " PARKED_NAMESPACE
                             "NAME only if it may use the subscription NAME: name such a "
                             "subscription, or use a token that was made with --admin");
            return WIRE_DENIED;
        }
    }
    reason_set(reason, 0,
               "the subscription wants more than this token has a right to read: ask an "
               "administrator for it");
    return WIRE_DENIED;
}

// Looks at the compiled patterns, because an escape can disguise a name in their text.
static bool names_hidden(const struct filter *filter)
{
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        bool is_exact;
        struct bytes prefix = glob_prefix(filter_glob(filter, i), &is_exact);
        if ((is_exact && namespace_is_hidden(prefix)) || namespace_is_timer(prefix) ||
            namespace_is_session(prefix)) {
            return true;
        }
    }
    return false;
}

static enum wire_error check_definition(const struct subscription_definition *definition,
                                        struct reason *reason)
{
    struct filter *filter;
    if (subscription_definition_check(definition, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    int err = filter_new(definition->entries, definition->entries_count, &filter, reason);
    if (err) {
        return err == ERR_MEMORY ? WIRE_BUSY : WIRE_INVALID_GLOB;
    }
    bool is_hidden = names_hidden(filter);
    filter_unref(filter);
    if (is_hidden) {
        reason_set(reason, 0,
                   "no subscription may have events of " ACCESS_NAMESPACE
                   ", or the records of timers");
        return WIRE_DENIED;
    }
    return 0;
}

enum wire_error check_request(const struct attachments *attachments, struct bytes name,
                              struct bytes rights, const struct subscription_definition *definition,
                              struct reason *reason)
{
    struct subscription_definition known;
    if (!subscription_name_is_valid(name, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    enum wire_error wrong = definition ? check_definition(definition, reason) : 0;
    if (definition && !wrong) {
        wrong = check_rights(attachments, name, rights, definition, reason);
    }
    const struct durable *durable = durable_find(attachments->groups, name);
    if (wrong || !durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        return wrong; // 0 for an unknown subscription: the later lookup reports that
    }
    if (rights.length == 0 && service_is_open(attachments->service)) {
        return 0; // spares each request the decoding of the definition
    }
    subscription_fold_definition(durable->fold, &known);
    wrong = check_rights(attachments, name, rights, &known, reason);
    if (wrong && definition) {
        reason_set(reason, 0,
                   "that name is taken by a subscription whose events this token has no right to "
                   "read: choose another name, or ask an administrator for that right");
    }
    return wrong;
}

bool rights_are_for_url(struct bytes rights)
{
    struct rights held;
    return rights.length > 0 && rights_decode(&rights, &held) == 0 && held.is_for_url;
}

enum wire_error check_move(const struct attachments *attachments, struct bytes name,
                           struct bytes rights, struct reason *reason)
{
    struct filter_entry patterns[PATTERNS_MAX];
    if (!rights_are_for_url(rights) ||
        groups_find_policies(attachments->groups, name, NULL, patterns) == 0) {
        return 0;
    }
    reason_set(reason, 0,
               "a policy removes the events that this subscription has finished, and others may "
               "see a token for URLs: use a token that was made without --url");
    return WIRE_DENIED;
}

static bool is_bookmark(const struct attachments *attachments, struct bytes name)
{
    const struct durable *durable = durable_find(attachments->groups, name);
    return name_is_link_bookmark(name) ||
           (durable && follower_has_bookmark(durable->follower.kind));
}

enum wire_error check_consumer(const struct attachments *attachments, struct bytes name,
                               struct bytes rights, struct reason *reason)
{
    struct filter_entry patterns[PATTERNS_MAX];
    if (!is_bookmark(attachments, name) ||
        groups_find_policies(attachments->groups, name, NULL, patterns) == 0) {
        return check_move(attachments, name, rights, reason);
    }
    reason_set(reason, 0,
               "this is the bookmark of a link or another follower, and a policy would remove "
               "consumed events undelivered. To see the backlog, get the position from `weir "
               "subscriptions show', and run `weir consume -n PATTERN --from POSITION'");
    return WIRE_INVALID_ARGUMENT; // WIRE_DENIED would ask for a token
}

enum wire_error check_tuning(const struct attachments *attachments, struct bytes name,
                             const struct tuning *tuning, struct reason *reason)
{
    if (tuning_check(tuning, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    if (!groups_has(attachments->groups, name)) {
        return 0; // the later lookup reports that
    }
    bool is_redis = durable_is_numbered(durable_find(attachments->groups, name));
    if (is_redis ? (tuning->given & TUNING_FIRST) == 0 : !is_bookmark(attachments, name)) {
        return 0;
    }
    reason_set(reason, 0, "nothing was changed: these options do not apply to %s",
               is_redis ? "a Redis group, whose workers retry with XAUTOCLAIM; it can only be "
                          "paused or get a rate limit"
                        : "the bookmark of a link or another follower, which has no workers");
    return WIRE_INVALID_ARGUMENT;
}
