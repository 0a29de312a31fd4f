#include "server/frontend/mqtt/broker.h"

#include "proto/base/hash.h"
#include "server/session/node_facts.h"

enum { STEP_MS = 1000 }; // a smaller step of the wall clock is ignored

int broker_open_session(struct broker *broker, void *owner, struct session **session_out)
{
    int err = session_open_resident(broker->service, owner, session_out);
    if (err == 0) {
        session_set_protocol(*session_out, PROTOCOL_MQTT);
        session_set_features(*session_out, MQTT_FEATURES);
        session_ignore_gaps(*session_out);
    }
    return err;
}

void broker_plan_recovery(struct broker *broker, uint64_t due_ms)
{
    if (due_ms < broker->recovery.next_ms) {
        broker->recovery.next_ms = due_ms;
        session_wake(broker->session);
    }
}

uint64_t broker_look_at_clock(struct broker *broker)
{
    const uint64_t now_ms = service_wall_ms(broker->service);
    const struct instant now = service_now(broker->service);
    const uint64_t expected_ms =
        broker->course.wall_ms + (uint64_t)(now.ns - broker->course.at.ns) / 1000000;
    if (now_ms > expected_ms + STEP_MS || now_ms + STEP_MS < expected_ms) {
        broker->course.wall_ms = now_ms;
        broker->course.at = now;
        broker_plan_recovery(broker, RECOVER_ALL);
    }
    return now_ms;
}

uint64_t broker_steady_since_ms(const struct broker *broker, uint64_t reading_ms, uint64_t now_ms)
{
    bool is_of_course = reading_ms >= broker->course.wall_ms && reading_ms <= now_ms + 2 * STEP_MS;
    return is_of_course ? reading_ms : broker->course.wall_ms;
}

uint64_t broker_draw(struct broker *broker)
{
    uint64_t number;
    if (!service_random(broker->service, (uint8_t *)&number, sizeof number)) {
        const uint64_t parts[] = {service_wall_ms(broker->service), ++broker->last_request};
        number = hash64_keyed(bytes_of(parts, sizeof parts), service_seed(broker->service));
    }
    return number;
}

int broker_copy_end(const struct broker *broker, struct version_vector *out)
{
    return version_vector_copy(out, service_served(broker->service));
}

static void timer_expired(struct timer *timer)
{
    session_wake(container_of(timer, struct broker, timer)->session);
}

bool broker_is_time(struct broker *broker, struct instant at)
{
    if (instant_reached(at, service_now(broker->service))) {
        return true;
    }
    broker->timer.expired = timer_expired;
    if ((!timer_is_set(&broker->timer) || at.ns < broker->timer.at.ns) &&
        timer_set(service_timers(broker->service), &broker->timer, at)) {
        session_wake(broker->session);
    }
    return false;
}

void broker_postpone(struct broker *broker, struct instant *at, int64_t ms)
{
    *at = instant_add(service_now(broker->service), duration_ms(ms));
    (void)broker_is_time(broker, *at);
}

struct request broker_subscribe_to(struct broker *broker, struct bytes pattern)
{
    return (struct request){
        .kind = REQUEST_SUBSCRIBE,
        .id = ++broker->last_request,
        .subscribe = {.entries = {{pattern, .dots = DOTS_MATCHED}}, .entries_count = 1},
    };
}
