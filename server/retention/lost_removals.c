// Stores a removal again after its event was given up as lost, so that the members that never got
// it remove the same events. Every node searches its own records after a new loss and after a
// start. Several nodes may store the same removal, which takes no further event.

#include "server/retention/retention_state.h"

enum { RETRY_MS = 1000 };

static void end_search(struct retention *retention, int err)
{
    struct lost_removals *lost = &retention->lost;
    struct service *service = retention->service;
    if (err && err != ERR_CLOSED && err != lost->error) {
        service_log(service, LOG_WARNING,
                    "cannot store the removals of a lost range again (%s): trying again",
                    err_text(err));
    }
    if (err) {
        lost->retry_at = instant_add(service->now, duration_ms(RETRY_MS));
    } else {
        lost->searched = lost->searching;
    }
    read_deinit(&lost->reading.read);
    lost->is_running = false;
    lost->error = err;
    service_wake(service);
}

static void go_on(struct retention *retention, int err)
{
    struct lost_removals *lost = &retention->lost;
    if (err || lost->reading.read.done || retention->is_over) {
        end_search(retention, err);
    } else {
        retention_read_step(retention, &lost->reading);
    }
}

static void removal_written(struct event_writer *writer, int err)
{
    go_on(container_of(writer, struct retention, lost.writer), err);
}

// The record of such an actor's removal may stem from a branch that was rescued. On the other
// members, the ids in it name other events.
static bool is_former_actor(const struct replica *replica, uint16_t actor)
{
    struct replica_member writer = {0};
    struct replica_member self = {0};
    for (uint32_t i = 0; i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        if (member.is_self) {
            self = member;
        } else if (member.actor == actor) {
            writer = member;
        }
    }
    return writer.actor != 0 && uuid_equal(&writer.node, &self.node);
}

static void step_done(struct retention_read *reading)
{
    assert(reading->read.kind == READ_LOST_REMOVALS);
    struct retention *retention = container_of(reading, struct retention, lost.reading);
    struct bytes data = buffer_bytes(&reading->read.lost_removals.data);
    struct reason ignored;
    if (reading->read.result != 0 || data.length == 0 ||
        is_former_actor(retention->replica, reading->read.lost_removals.id.actor)) {
        go_on(retention, reading->read.result);
    } else if (retention_check_removal(retention, &ignored)) {
        end_search(retention, ERR_CLOSED);
    } else if (event_writer_add(&retention->lost.writer, REMOVALS_NAMESPACE, data)) {
        end_search(retention, ERR_MEMORY);
    } else {
        event_writer_submit(&retention->lost.writer, retention->service);
    }
}

static void timer_expired(struct timer *timer)
{
    service_wake(container_of(timer, struct retention, lost.timer)->service);
}

void lost_removals_init(struct retention *retention)
{
    retention->lost = (struct lost_removals){
        .reading.done = step_done,
        .writer.done = removal_written,
        .timer.expired = timer_expired,
        .retry_at = retention->service->now,
    };
}

void lost_removals_deinit(struct retention *retention)
{
    assert(!retention->lost.is_running);
    timer_clear(&retention->service->timers, &retention->lost.timer);
    event_writer_deinit(&retention->lost.writer);
}

void lost_removals_turn(struct retention *retention)
{
    struct lost_removals *lost = &retention->lost;
    struct service *service = retention->service;
    struct reason ignored;
    uint64_t serial = store_port_gone_serial(service->port);
    if (serial != lost->serial) {
        lost->serial = serial;
        lost->losses = store_port_losses(service->port);
    }
    if (lost->losses == lost->searched || lost->is_running ||
        retention_check_removal(retention, &ignored)) {
        return;
    }
    if (instant_reached(lost->retry_at, service->now)) {
        lost->searching = lost->losses;
        lost->is_running = true;
        read_init(&lost->reading.read, READ_LOST_REMOVALS);
        retention_read_step(retention, &lost->reading);
    } else if (timer_set(&service->timers, &lost->timer, lost->retry_at)) {
        service_wake(service);
    }
}
