// Gives a group the tails of the checkpoints that it has not had yet, and attaches their holders.
// The last checkpoint of every writer counts, because in a partition each knows other events.

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/durable/handover.h"
#include "server/durable/holders.h"

enum {
    // A worker cannot extend its lease while there is no coordinator. So it gets this much time,
    LEASE_GRACE_MS = 3000,
    LEASE_FORGOTTEN_MS = 60000, // unless the lease has been over for so long
};

struct tail_reader {
    struct hosting *hosting;
    int64_t age_ms;
    struct bytes names[TAIL_NAMES_MAX];
    uint32_t names_count;
};

static bool is_all_done(struct group *group, const struct recorded_run *run)
{
    const uint64_t last = run->first.counter + run->count - 1;
    struct done_range range = {run->first.actor, run->first.counter, last};
    return !run->is_retry && group_lease(group, 0, &range) == GROUP_LEASE_DONE &&
           range.last == last;
}

// Returns 0 if the node has no room for the holder. Its events then wait for it without one.
static consumer_id restore_holder(struct tail_reader *reader, const struct recorded_run *run)
{
    struct holder *holder = NULL;
    if (run->holder_kind == TAIL_LEASE) {
        holder = holder_restore(reader->hosting, run->holder);
    } else if (run->holder_kind == TAIL_NEW_NAME) {
        holder = holder_restore_named(reader->hosting, run->name);
    } else if (run->holder < reader->names_count) {
        holder = holder_restore_named(reader->hosting, reader->names[run->holder]);
    }
    return holder ? holder->recipient.id : 0;
}

// A tail that arrives at a working group gets no grace. Two coordinators would otherwise prolong
// each other's leases for ever.
static int64_t lease_grace_ms(const struct hosting *hosting)
{
    if (hosting->handover.state != HANDOVER_AWAITING) {
        return 0;
    }
    return hosting->definition.ack_wait_ms < LEASE_GRACE_MS ? hosting->definition.ack_wait_ms
                                                            : LEASE_GRACE_MS;
}

static int inherit_run(struct tail_reader *reader, const struct recorded_run *run)
{
    struct hosting *hosting = reader->hosting;
    int64_t left_ms = (int64_t)run->wait_ms - reader->age_ms;
    struct group_record record = {
        .first = run->first,
        .count = run->count,
        .attempts = run->attempts,
        .failures = run->failures,
        .ending = run->ending,
        .is_retry = run->is_retry,
        .wait_ms = run->wait_ms,
    };
    bool is_leased = run->holder_kind != TAIL_NOBODY;
    bool is_reserved = run->wait_ms > 0 && (run->ending & ~TAIL_SUSPECT) == 0;
    if ((is_leased || is_reserved) && left_ms > -LEASE_FORGOTTEN_MS) {
        int64_t grace_ms = lease_grace_ms(hosting);
        record.holder = is_leased && left_ms > 0 ? restore_holder(reader, run) : 0;
        record.is_pending = is_leased && run->holder_kind != TAIL_LEASE;
        record.is_altered = grace_ms > 0 && left_ms < grace_ms;
        left_ms = left_ms < grace_ms ? grace_ms : left_ms;
    }
    if (is_leased) {
        record.ending = 0; // it was in flight, and its silence here is no failure
    }
    record.due = instant_add(hosting->groups->service->now, duration_ms(left_ms > 0 ? left_ms : 0));
    return group_inherit(hosting->group, &record);
}

static int inherit_tail(struct hosting *hosting, struct bytes tail)
{
    struct tail_head head;
    struct bytes runs;
    struct recorded_run run;
    if (!tail_open(tail, &head, &runs) || runs.length == 0) {
        return 0;
    }
    const struct service *service = hosting->groups->service;
    uint64_t now_ms = service_wall_ms(service);
    struct tail_reader reader = {
        .hosting = hosting,
        .age_ms = now_ms > head.written_ms ? (int64_t)(now_ms - head.written_ms) : 0,
    };
    hosting->handover.inherited_at = service->now;
    int err = 0;
    while (err == 0 && tail_next(&runs, &run)) {
        if (run.holder_kind == TAIL_NEW_NAME && reader.names_count < TAIL_NAMES_MAX) {
            reader.names[reader.names_count++] = run.name;
        }
        err = is_all_done(hosting->group, &run) ? 0 : inherit_run(&reader, &run);
    }
    return err;
}

int host_inherit(struct hosting *hosting)
{
    struct handover *handover = &hosting->handover;
    const uint16_t own = node_actor(hosting->groups->service->node);
    struct event_id id = {0};
    struct bytes tail;
    bool has_new = false; // the later tails are taken again then, because they win against it
    while (subscription_fold_next_tail(hosting->durable->fold, &id, &tail)) {
        if ((!has_new && version_vector_covers(&handover->inherited, id)) ||
            (id.actor == own && handover->tails_count > 0)) {
            continue;
        }
        has_new = true;
        if (worker_inherit(hosting, tail) || inherit_tail(hosting, tail) ||
            version_vector_set(&handover->inherited, id.actor, id.counter)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}
