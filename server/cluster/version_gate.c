// Refuses the policies, tokens and options of subscriptions that a member of version 1.0.0 would
// understand only in part. Their encodings make such a member keep more events, allow less and use
// the earlier options, so the gate is not needed for safety. It tells the administrator, who would
// otherwise see the members behave differently.
//
// The features of queues are different: an older coordinator would deliver events that it must not.
// They need format 4, which keeps such a node out of the cluster. So does a token's limit of
// connections: an older member would ignore it, and not find the key that precedes it.

#include "proto/model/access_event.h"
#include "proto/model/rights.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/groups.h"

static bool grants_read(const struct request *request)
{
    struct bytes encoded = request->access.rights;
    struct rights rights;
    return (request->access.which == ACCESS_ADD || request->access.which == ACCESS_CHANGE) &&
           rights_decode(&encoded, &rights) == 0 && rights.read.count > 0;
}

static bool creates_backoff(const struct cluster *cluster, struct bytes name,
                            const struct subscription_definition *definition)
{
    return retry_backoff_is_set(definition->backoff) && !groups_has(cluster->groups, name);
}

struct gated_feature {
    const char *name; // NULL: the request uses none
    enum peer_ability ability;
};

static struct gated_feature feature_of(const struct cluster *cluster, const struct request *request)
{
    const struct request_subscriptions *about = &request->subscriptions;
    const struct request_attach *attach = &request->attach;
    if (request->kind == REQUEST_RETENTION && request->retention.policy.keep_after_done_ms != 0) {
        return (struct gated_feature){"--keep-after-done", PEER_KNOWS_SAFEGUARDS};
    }
    if (request->kind == REQUEST_ACCESS && grants_read(request)) {
        return (struct gated_feature){"--read", PEER_KNOWS_SAFEGUARDS};
    }
    if (request->kind == REQUEST_SUBSCRIPTIONS && about->which == SUBSCRIPTIONS_TUNE) {
        return (struct gated_feature){"changing a subscription", PEER_KNOWS_TUNING};
    }
    if ((request->kind == REQUEST_SUBSCRIPTIONS && about->which == SUBSCRIPTIONS_CREATE &&
         creates_backoff(cluster, about->name, &about->definition)) ||
        (request->kind == REQUEST_ATTACH && attach->create &&
         creates_backoff(cluster, attach->name, &attach->definition))) {
        return (struct gated_feature){"a subscription's retry delay", PEER_KNOWS_TUNING};
    }
    return (struct gated_feature){0};
}

static bool has_alternatives(const struct subscription_definition *definition)
{
    return attribute_matches_count_any(definition->attributes, definition->attributes_count) > 0;
}

// Returns NULL if the request uses none. The session itself refuses a NACK that parks.
static const char *format_4_feature_of(const struct request *request)
{
    const struct request_subscriptions *about = &request->subscriptions;
    bool is_about = request->kind == REQUEST_SUBSCRIPTIONS;
    if (request->kind == REQUEST_ACCESS &&
        access_grant_of(request->access.rights).connections_max > 0) {
        return "a limit of connections";
    }
    if (request->kind == REQUEST_SETTLE && request->settle.which == SETTLE_PARK) {
        return "parking at once";
    }
    if (is_about && about->which == SUBSCRIPTIONS_TUNE && tuning_has_more(&about->tuning)) {
        return "a pause or a rate limit";
    }
    if ((is_about && has_alternatives(&about->definition)) ||
        (request->kind == REQUEST_ATTACH && has_alternatives(&request->attach.definition))) {
        return "\"any of\" in a subscription";
    }
    return NULL;
}

bool version_gate_refuses(const struct cluster *cluster, const struct request *request,
                          struct reason *why)
{
    const char *format_4_feature = format_4_feature_of(request);
    if (format_4_feature && atomic_load(&cluster->node->view.format) < FORMAT_TIMERS) {
        reason_set(why, 0,
                   "nothing was changed: %s needs format 4; upgrade all members, and run `weir "
                   "cluster upgrade`",
                   format_4_feature);
        return true;
    }
    const struct gated_feature feature = feature_of(cluster, request);
    if (!feature.name) {
        return false;
    }
    // An absent member follows the earlier policy, but must not keep anybody from making a token or
    // a subscription.
    struct member_names unable = {0};
    struct replica_member member;
    while (member_names_next(&unable, cluster, &member)) {
        if (member.is_self || (member.abilities & feature.ability)) {
            continue;
        }
        if (member.abilities != 0) {
            member_names_add(&unable, &member, ": upgrade it");
        } else if (request->kind == REQUEST_RETENTION) {
            member_names_add(&unable, &member, ": its version is unknown, so start or retire it");
        }
    }
    if (unable.count > 0) {
        reason_set(why, 0, "nothing was changed: %s needs all members to be newer than 1.0.0: %.*s",
                   feature.name, (int)unable.text.length, (const char *)unable.text.data);
    }
    buffer_deinit(&unable.text);
    return unable.count > 0;
}
