// Erases the parked and retry copies of erased events. Every node searches its own log: all parked
// events after a start and after an erasure in the namespace of one of their originals, and
// otherwise only the new ones. So a copy is found even if a member parked it before the erasure
// reached that member.

#include "proto/base/planted.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/retention/erased_copies.h"
#include "server/retention/retention_state.h"

enum {
    PARKING_PAUSE_MS = 1000, // events that are parked meanwhile share one search
    RETRY_MS = 5000,
};

static const char PARKED_PATTERN[] = PARKED_NAMESPACE "*";
static const char RETRY_PATTERN[] = RETRY_NAMESPACE "*";

static void schedule_search(struct retention *retention, uint32_t delay_ms)
{
    struct parked_copies *parked = &retention->parked;
    parked->due =
        instant_earlier(parked->due, instant_add(retention->service->now, duration_ms(delay_ms)));
    service_wake(retention->service);
}

static void end_search(struct retention *retention, int err)
{
    struct parked_copies *parked = &retention->parked;
    if (err && err != parked->error) {
        const char *why = parked->reading.read.reason.text;
        service_log(retention->service, LOG_WARNING,
                    "cannot erase the parked copies of erased events (%s): trying again",
                    why[0] != '\0' ? why : err_text(err));
    }
    if (err) {
        schedule_search(retention, RETRY_MS);
    } else if (parked->reading.read.done) {
        parked->searched_serial = parked->searching_serial;
    }
    read_deinit(&parked->reading.read);
    parked->is_running = false;
    parked->failed_search = err ? parked->searches_count : 0;
    parked->error = err;
}

// The events up to the read's vector are checked, and their copies are removed.
static void go_on(struct retention *retention)
{
    struct parked_copies *parked = &retention->parked;
    int err = version_vector_merge(&parked->checked, &parked->reading.read.vector);
    if (err == 0 && parked->reading.read.done) {
        err = version_vector_merge(&parked->checked, &parked->reading.read.upper);
    }
    if (err || parked->reading.read.done || retention->is_over) {
        end_search(retention, err);
    } else {
        retention_read_step(retention, &parked->reading);
    }
}

static void removal_written(struct event_writer *writer, int err)
{
    struct retention *retention = container_of(writer, struct retention, parked.writer);
    if (err) {
        end_search(retention, err);
        return;
    }
    // These copies may have been parked again, so only a later search can be the last one.
    retention->parked.searching_serial = retention->parked.searched_serial;
    parked_copies_note_erasure(retention);
    go_on(retention);
}

static void step_done(struct retention_read *reading)
{
    assert(reading->read.kind == READ_ERASED_COPIES);
    struct retention *retention = container_of(reading, struct retention, parked.reading);
    struct bytes ranges = buffer_bytes(&reading->read.erased_copies.ids);
    int err = reading->read.result;
    if (err == 0 && (ranges.length == 0 || IS_PLANTED(PLANTED_PARKED_COPY_STAYS))) {
        go_on(retention);
        return;
    }
    struct reason ignored;
    if (err == 0) {
        err = retention_check_removal(retention, &ignored)
                  ? ERR_CLOSED
                  : erased_copies_add_removals(&retention->parked.writer, &reading->read);
    }
    if (err) {
        end_search(retention, err);
    } else {
        event_writer_submit(&retention->parked.writer, retention->service);
    }
}

static void begin_search(struct retention *retention)
{
    struct parked_copies *parked = &retention->parked;
    struct read *read = &parked->reading.read;
    const struct filter_entry entries[] = {{.text = bytes_of_text(PARKED_PATTERN)},
                                           {.text = bytes_of_text(RETRY_PATTERN)}};
    struct store_port *port = retention->service->port;
    if (store_port_may_have_erased(port, &parked->originals, parked->checked_serial)) {
        version_vector_clear(&parked->checked);
        memset(&parked->originals, 0, sizeof parked->originals);
    }
    parked->checked_serial = store_port_gone_serial(port);
    if (parked->has_new_erasure) {
        parked->searching_serial = parked->checked_serial;
    }
    parked->has_new_erasure = false;
    parked->due = INSTANT_NEVER;
    parked->is_running = true;
    parked->searches_count++;
    read_init(read, READ_ERASED_COPIES);
    read->erased_copies.originals = &parked->originals;
    if (filter_new(entries, sizeof entries / sizeof *entries, &read->filter, &read->reason) ||
        version_vector_copy(&read->lower, &parked->checked) ||
        version_vector_copy(&read->upper, store_port_vector(port))) {
        end_search(retention, ERR_MEMORY);
    } else {
        retention_read_step(retention, &parked->reading);
    }
}

static void timer_expired(struct timer *timer)
{
    service_wake(container_of(timer, struct retention, parked.timer)->service);
}

void parked_copies_init(struct retention *retention)
{
    bool has_removals = store_port_gone_serial(retention->service->port) > 0;
    retention->parked = (struct parked_copies){
        .reading.done = step_done,
        .writer.done = removal_written,
        .timer.expired = timer_expired,
        .due = has_removals ? retention->service->now : INSTANT_NEVER,
    };
}

void parked_copies_deinit(struct retention *retention)
{
    assert(!retention->parked.is_running);
    timer_clear(&retention->service->timers, &retention->parked.timer);
    event_writer_deinit(&retention->parked.writer);
    version_vector_deinit(&retention->parked.checked);
}

void parked_copies_note_erasure(struct retention *retention)
{
    retention->parked.has_new_erasure = true;
    schedule_search(retention, 0);
}

void parked_copies_note_parking(struct retention *retention)
{
    if (store_port_gone_serial(retention->service->port) > 0) {
        schedule_search(retention, PARKING_PAUSE_MS);
    }
}

void parked_copies_turn(struct retention *retention)
{
    struct parked_copies *parked = &retention->parked;
    struct service *service = retention->service;
    struct reason ignored;
    if (parked->due.ns == INSTANT_NEVER.ns || parked->is_running ||
        retention_check_removal(retention, &ignored)) {
        return;
    }
    if (instant_reached(parked->due, service->now)) {
        begin_search(retention);
    } else if (timer_set(&service->timers, &parked->timer, parked->due)) {
        service_wake(service);
    }
}
