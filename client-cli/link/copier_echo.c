// A copy at the source may have come from the target, and its `copied-from` then names the
// original.
//
// If the other direction of this link has made it, it is left out. But if it names another cluster
// than the present target, that was restored or wiped, and may have lost the original. The copy is
// then returned like any other, in one transaction with the position, and so exactly once. That
// needs the operator's consent, because the old event becomes the newest at the target. An event
// that the backup had reached counts as removed, not as lost. But a link that was stopped over two
// restores takes any missing event from before the first for lost.
//
// If another link has made it, copying it would be an echo. Clusters on cloned disks share their
// uuid, so at a local target only the original itself proves that. A remote token may lack the
// right to read the original, so there the uuid must do.
//
// Any event may have reached the target on another route, and a copy may have begun there. Looking
// that up is slow, so the link does it for the first event of each route, and again after a
// heartbeat. The source's own events count as several routes, by their namespaces.

#include <assert.h>
#include <inttypes.h>

#include "client-cli/common/views.h"
#include "client-cli/link/copier_state.h"
#include "proto/base/hash.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/model/events/version_vector.h"

enum { OWN_ROUTES = 16 };

// Whether the backup of a restored target had reached the original. If the target lacks that event,
// it has removed it. The new cluster may use an actor again that the backup did not know.
static bool was_in_backup(const struct link_cluster *target, const struct link_origin *origin)
{
    if (!target->held || strncmp(origin->cluster, target->former[0], LINK_CLUSTER_DIGITS) != 0) {
        return false;
    }
    uint64_t head = version_vector_get(target->held, origin->id.actor);
    return origin->id.counter <= head && head < target->restore_counter;
}

static bool is_doubtful(const struct copier *copier, const struct weir_event *event,
                        struct link_origin *origin_out)
{
    if (!link_copy_read_origin(&copier->config.rules, event, origin_out)) {
        return false;
    }
    bool names_target = strncmp(origin_out->cluster, copier->target.id, LINK_CLUSTER_DIGITS) == 0;
    return origin_out->kind == LINK_ORIGIN_OWN
               ? !names_target && !was_in_backup(&copier->target, origin_out)
               : names_target;
}

bool copier_needs_original(const struct copier *copier, const struct weir_event *event,
                           struct weir_id *id_out)
{
    struct link_origin origin;
    if (!is_doubtful(copier, event, &origin)) {
        return false;
    }
    *id_out = origin.id;
    // Only a restore gives a cluster the events of another one.
    return origin.kind == LINK_ORIGIN_OWN ? copier->target.former_count > 0
                                          : !copier->config.is_target_remote;
}

bool copier_is_echo(const struct copier *copier, const struct weir_event *event)
{
    struct link_origin origin;
    return is_doubtful(copier, event, &origin) && origin.kind == LINK_ORIGIN_OTHER_LINK;
}

static size_t route_slot(const struct weir_event *event)
{
    struct weir_bytes route = link_copy_route(event);
    return route.length == 0
               ? hash64(bytes_from(event->name)) % OWN_ROUTES
               : OWN_ROUTES + hash64(bytes_from(route)) % (COPIER_ROUTES_MAX - OWN_ROUTES);
}

void copier_echo_forget_routes(struct copier *copier)
{
    memset(copier->checked_routes, 0, sizeof copier->checked_routes);
    copier->routes_expire_at = INSTANT_NEVER;
}

bool copier_needs_twin_check(const struct copier *copier, const struct weir_event *event,
                             struct link_lineage *copy_out)
{
    if (copier->config.rules.into[0]) {
        return false;
    }
    return !copier->checked_routes[route_slot(event)] &&
           link_copy_read_lineage(&copier->config.rules, event, copy_out) &&
           !copier_is_echo(copier, event) &&
           !link_coverage_has(&copier->next.earlier, event->name, event->id);
}

void copier_echo_describe_twins(const struct link_lineage *copy, struct weir_id id,
                                char out[LINK_STUCK_SIZE])
{
    message_format(out, LINK_STUCK_SIZE,
                   "the target already has event %" PRIu64 ".%u of %s, through other links (%s). "
                   "Links that form a circle store events twice: retire one of them, or use "
                   "patterns that do not overlap. If this link replaces those, start it after "
                   "their last event",
                   id.counter, id.actor, copy->name, copy->route);
    utf8_clean(out);
}

void copier_on_twin_checked(struct copier *copier, const struct weir_event *event,
                            const struct link_lineage *copy, bool has_twin, struct instant now)
{
    assert(!copier->obstacle.text[0]);
    if (has_twin) {
        copier_echo_describe_twins(copy, event->id, copier->obstacle.text);
    } else {
        copier->checked_routes[route_slot(event)] = true;
        copier->routes_expire_at = instant_add(now, copier->config.heartbeat);
    }
}

// Returns whether the event goes back to the target.
static bool meet_lost(struct copier *copier, struct weir_id id)
{
    enum copier_on_lost action = copier->config.on_lost;
    struct copier_obstacle *obstacle = &copier->obstacle;
    if (copier->target.may_lack_former) {
        message_format(obstacle->text, sizeof obstacle->text,
                       "the target's node is catching up, and cannot tell yet whether its cluster "
                       "has lost events");
        return false;
    }
    if (action == COPIER_LOST_WAIT) {
        message_format(
            obstacle->text, sizeof obstacle->text,
            "the target was restored or wiped, and has lost events that it had produced. "
            "The source has their copies, from event %" PRIu64 ".%u on. Run the link "
            "with --on-lost return to copy them back, or with --on-lost skip to go on "
            "without them",
            id.counter, id.actor);
        return false;
    }
    if (!copier->has_told_loss) {
        copier_say(copier, COPIER_WARNING,
                   "the target has lost events that it had produced; %s, from event %" PRIu64
                   ".%u of the source on",
                   action == COPIER_LOST_RETURN ? "--on-lost return copies them back"
                                                : "--on-lost skip leaves them out",
                   id.counter, id.actor);
    }
    copier->has_told_loss = true;
    copier->skipped += action == COPIER_LOST_SKIP;
    return action == COPIER_LOST_RETURN;
}

int copier_echo_make_copy(struct copier *copier, const struct weir_event *event,
                          const struct weir_event *original, uint64_t utc_ms,
                          struct link_copy *copy_out, struct reason *reason)
{
    assert(!copier->obstacle.text[0]);
    const struct link_copy_rules *rules = &copier->config.rules;
    if (link_coverage_has(&copier->next.earlier, event->name, event->id)) {
        return LINK_COPY_LEFT_OUT;
    }
    struct link_origin origin;
    if (is_doubtful(copier, event, &origin)) {
        bool is_at_target = original && original->timestamp_ms == origin.timestamp_ms;
        if (origin.kind == LINK_ORIGIN_OTHER_LINK &&
            (is_at_target || copier->config.is_target_remote)) {
            return reason_set(reason, LINK_COPY_MISFIT,
                              "another link has copied it from the target, so it would echo. Use "
                              "one link with both --send and --receive, or patterns that do not "
                              "overlap");
        }
        if (origin.kind == LINK_ORIGIN_OWN && !is_at_target && meet_lost(copier, event->id)) {
            return link_copy_init_returned(copy_out, rules, event, utc_ms, reason);
        }
    }
    return link_copy_init(copy_out, rules, event, utc_ms, reason);
}
