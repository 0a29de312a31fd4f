// Functions that the retention code shares. They check whether the node may remove events, find the
// members that hold an event and the seals, and run the steps of a read.

#include <inttypes.h>

#include "proto/model/events/slice.h"
#include "proto/model/numbered/timer.h"
#include "replication/fitness.h"
#include "server/retention/retention_state.h"

void retention_read_step(struct retention *retention, struct retention_read *read)
{
    block_unref(read->read.block);
    read->read.block = NULL;
    service_read(retention->service, &read->read, READ_OF_RETENTION);
}

struct event retention_found_event(const struct read *read)
{
    assert(read->kind == READ_EVENT && read->result == 0);
    struct bytes rest = block_bytes(read->block);
    struct slice slice;
    struct event event;
    int err = slice_next(&rest, &slice);
    assert(err == 0);
    event_next_trusted(&slice.events, &event);
    return event;
}

enum wire_error retention_check_node(const struct retention *retention, struct reason *why_not)
{
    struct node *node = retention->service->node;
    if (retention->is_over) {
        reason_set(why_not, 0, TEXT_NODE_STOPPING);
        return WIRE_SHUTTING_DOWN;
    }
    if (!atomic_load(&node->view.may_produce)) {
        cluster_why_not(node, why_not);
        return WIRE_NOT_MEMBER;
    }
    return 0;
}

enum wire_error retention_check_removal(const struct retention *retention, struct reason *why_not)
{
    enum wire_error error = retention_check_node(retention, why_not);
    if (error || replica_own_branch(retention->replica).actor == 0) {
        return error;
    }
    reason_set(why_not, 0,
               "this node cannot remove events while it holds its forked branch, whose ids name "
               "other events on the other nodes: restart it after `weir cluster rescue` has ended");
    return WIRE_REFUSED; // a retry at another node could take another event with that id
}

enum wire_error retention_check_bound(const struct retention *retention, struct event_id bound,
                                      struct reason *why_not)
{
    bool is_known = event_id_is_none(bound) || service_knows_actor(retention->service, bound.actor);
    for (uint32_t i = 0; !is_known && i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        is_known = member.actor == bound.actor;
    }
    if (is_known) {
        return 0;
    }
    reason_set(why_not, 0,
               "nothing was removed: the bound is an id of actor %u, but this node knows no such "
               "actor. Copy the id of an event, or write a time like 2026-11-21T09:30:00Z",
               bound.actor);
    return WIRE_INVALID_ARGUMENT;
}

void retention_refuse(struct retention *retention, struct call *call, enum wire_error error,
                      const char *text)
{
    call_refuse(retention->service->node, call, error, text);
}

int retention_add_holders(const struct retention *retention, struct event_id id,
                          struct version_vector *actors)
{
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.holds && version_vector_covers(member.holds, id) &&
            version_vector_set(actors, member.actor, 1)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

uint16_t retention_next_unreached(const struct retention *retention, const struct spread *spread,
                                  uint32_t *next)
{
    while (*next < replica_members_count(retention->replica)) {
        struct replica_member member;
        replica_member_at(retention->replica, (*next)++, &member);
        if (!member.is_self && !member.is_series && member.state != MEMBER_GONE &&
            !spread_has_reached(spread, &member)) {
            return member.actor;
        }
    }
    return 0;
}

int retention_cut_at_seals(const struct retention *retention, struct version_vector *vector)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.state == MEMBER_GONE && version_vector_get(vector, member.actor) > member.seal) {
            err = version_vector_set(vector, member.actor, member.seal);
        }
    }
    return err;
}

int retention_find_held(const struct retention *retention, struct version_vector *vector)
{
    uint32_t count = replica_members_count(retention->replica);
    struct replica_member member;
    int err = version_vector_copy(vector, store_port_vector(retention->service->port));
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        replica_member_at(retention->replica, i, &member);
        err = member.holds ? version_vector_merge(vector, member.holds) : 0;
    }
    return err ? err : retention_cut_at_seals(retention, vector);
}

bool retention_is_behind_seal(const struct retention *retention, struct event_id id)
{
    const struct replica *replica = retention->replica;
    for (uint32_t i = 0; i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        if (member.actor == id.actor) {
            return member.sealed_at > 0 && member.seal < id.counter;
        }
    }
    return false;
}

static bool is_id_or_none(struct event_id id)
{
    return (id.counter == 0) == (id.actor == 0) && id.counter <= COUNTER_MAX;
}

// A root that ends in a slash may come from an empty variable, and would take nearly nothing.
static enum wire_error check_root(struct bytes root, struct reason *why_not)
{
    if (root.data[root.length - 1] == '/') {
        reason_set(why_not, 0,
                   "nothing was removed: name the root of the tree without a slash at its end, as "
                   "in /customers/42");
    } else if (namespace_is_system(root)) {
        reason_set(why_not, 0, "nothing was removed: trees of the system cannot be removed");
    } else if (root.length > TIMER_TARGET_BYTES_MAX) {
        reason_set(why_not, 0,
                   "nothing was removed: the root of a tree has at most %d bytes. Remove its "
                   "namespaces one by one",
                   TIMER_TARGET_BYTES_MAX);
    } else {
        return 0;
    }
    return WIRE_INVALID_NAMESPACE;
}

enum wire_error retention_check_remove_request(const struct request_remove *request,
                                               struct reason *why_not)
{
    const struct filter_entry names = {.text = request->name, .is_exact = true};
    unsigned bounds = !event_id_is_none(request->before_id) + (request->before_time_ms != 0);
    bool is_by_id = !event_id_is_none(request->event);
    if (!is_id_or_none(request->event) || !is_id_or_none(request->before_id)) {
        reason_set(why_not, 0, "an id needs a counter and an actor, both above 0");
        return WIRE_INVALID_ID;
    }
    if (is_by_id ? request->name.length > 0 || bounds > 0 : bounds > 1) {
        reason_set(why_not, 0,
                   "name either an event, or a namespace with at most one bound: an id or a time");
        return WIRE_INVALID_ARGUMENT;
    }
    if (request->is_tree && (is_by_id || bounds > 0)) {
        reason_set(why_not, 0,
                   "nothing was removed: a tree goes as a whole, so leave out the id or the bound. "
                   "For its older events, set a retention policy");
        return WIRE_INVALID_ARGUMENT;
    }
    if (!is_by_id && removal_names_check(&names, why_not)) {
        return WIRE_INVALID_NAMESPACE;
    }
    return request->is_tree ? check_root(request->name, why_not) : 0;
}

enum wire_error retention_check_clock(uint64_t clock_ms, uint64_t members_ms,
                                      struct reason *why_not)
{
    enum { CLOCK_LEAD_MS_MAX = 5000 };
    if (clock_ms <= members_ms || clock_ms - members_ms <= CLOCK_LEAD_MS_MAX) {
        return 0;
    }
    if (members_ms == 0) {
        reason_set(why_not, 0,
                   "nothing was removed: this node does not know the members' time yet. Try "
                   "again, or write the time as a date, like 2026-11-21T10:00:00Z");
        return WIRE_BUSY;
    }
    reason_set(why_not, 0,
               "nothing was removed: the time was derived from a clock that is %" PRIu64
               " s ahead of the slowest member's clock. Correct the wrong clock, or write the time "
               "as a date, like 2026-11-21T10:00:00Z",
               (clock_ms - members_ms) / 1000);
    return WIRE_INVALID_ARGUMENT;
}

int retention_list_unreached(const struct retention *retention, const struct spread *spread,
                             struct buffer *out)
{
    uint32_t next = 0;
    uint16_t actor;
    while ((actor = retention_next_unreached(retention, spread, &next))) {
        uint8_t bytes[2];
        store_be16(bytes, actor);
        if (buffer_append(out, bytes_of(bytes, sizeof bytes))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}
