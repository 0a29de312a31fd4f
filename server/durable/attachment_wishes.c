// Whether a client may have what it asks of durable subscriptions: that it makes sense, and that it
// has the right to read all that the subscription wants.

#include "proto/model/rights.h"
#include "server/durable/attachments_state.h"
#include "server/session/access.h"

static bool may_have(const struct attachments *attachments, struct bytes rights,
                     const struct subscription_definition *definition)
{
    struct rights held;
    if (rights.length == 0) { // also from a member that does not know yet that tokens are needed
        return service_is_open(attachments->service);
    }
    return rights_decode(&rights, &held) == 0 &&
           (held.is_admin ||
            rights_cover_filter(&held.consume, definition->entries, definition->entries_count));
}

enum wire_error check_rights(const struct attachments *attachments, struct bytes rights,
                             const struct subscription_definition *definition,
                             struct reason *reason)
{
    if (may_have(attachments, rights, definition)) {
        return 0;
    }
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        if (namespace_is_parked(definition->entries[i].text)) {
            reason_set(reason, 0,
                       "only administrators may replay parked events, or use a durable "
                       "subscription to them: use a token that was made with --admin");
            return WIRE_DENIED;
        }
    }
    reason_set(reason, 0,
               "the subscription wants more than this token has a right to read: ask an "
               "administrator for it");
    return WIRE_DENIED;
}

static enum wire_error check_definition(const struct subscription_definition *definition,
                                        struct reason *reason)
{
    struct filter *filter;
    if (subscription_definition_check(definition, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        if (namespace_is_hidden(definition->entries[i].text)) {
            reason_set(reason, 0, "no subscription may have events of " ACCESS_NAMESPACE);
            return WIRE_DENIED;
        }
    }
    int err = filter_new(definition->entries, definition->entries_count, &filter, reason);
    if (err == 0) {
        filter_unref(filter);
    }
    return err == ERR_MEMORY ? WIRE_BUSY : err ? WIRE_INVALID_GLOB : 0;
}

enum wire_error check_request(const struct attachments *attachments, struct bytes name,
                              struct bytes rights, const struct subscription_definition *definition,
                              struct reason *reason)
{
    struct subscription_definition known;
    if (!subscription_name_is_valid(name, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    if (definition) {
        enum wire_error wrong = check_definition(definition, reason);
        return wrong ? wrong : check_rights(attachments, rights, definition, reason);
    }
    const struct durable *durable = durable_find(attachments->groups, name);
    if (!durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        return 0; // whoever looks for it will not find it
    }
    subscription_fold_definition(durable->fold, &known);
    return check_rights(attachments, rights, &known, reason);
}
