// A reader carries the keeper's last time forward with the monotonic clock. So a jump of the wall
// clock counts only after the keeper has judged it, and then together with its misdatings.

#include "server/session/guarded_clock.h"

#include <sys/param.h>

#include "server/session/node.h"
#include "server/session/service.h"
#include "server/session/service_state.h"

static struct bytes bytes_of_misdatings(struct misdatings misdatings)
{
    return bytes_of(misdatings.items, misdatings.count * sizeof *misdatings.items);
}

bool guarded_clock_has(const struct node *node, struct misdatings misdatings)
{
    return bytes_equal(buffer_bytes(&node->guarded_clock.misdatings),
                       bytes_of_misdatings(misdatings));
}

void guarded_clock_set(const struct service *service, uint64_t wall_ms,
                       struct misdatings misdatings)
{
    struct guarded_clock *clock = &service->node->guarded_clock;
    pthread_mutex_lock(&service->node->why_lock);
    buffer_clear(&clock->misdatings);
    if (buffer_append(&clock->misdatings, bytes_of_misdatings(misdatings))) {
        clock->wall_ms = 0;
    } else if (wall_ms != 0) {
        clock->wall_ms = wall_ms;
        clock->at = service_now(service);
    }
    pthread_mutex_unlock(&service->node->why_lock);
}

struct judgement {
    uint64_t now_ms;    // 0: not known
    uint64_t stored_ms; // as from misdatings_correct
};

static struct judgement judge_time(const struct service *service, struct event_id id,
                                   uint64_t written_ms)
{
    const struct guarded_clock *clock = &service->node->guarded_clock;
    pthread_mutex_lock(&service->node->why_lock);
    const struct misdatings misdatings = {
        (const void *)clock->misdatings.data,
        (uint32_t)(clock->misdatings.length / sizeof(struct misdating))};
    const uint64_t elapsed_ms = (uint64_t)MAX(service_now(service).ns - clock->at.ns, 0) / 1000000;
    const struct judgement judgement = {clock->wall_ms != 0 ? clock->wall_ms + elapsed_ms : 0,
                                        misdatings_correct(misdatings, id, written_ms)};
    pthread_mutex_unlock(&service->node->why_lock);
    return judgement;
}

static uint64_t time_between(uint64_t from_ms, uint64_t until_ms)
{
    return until_ms > from_ms ? until_ms - from_ms : 0;
}

// The writer's own clock must agree, because the keeper forgets a slow member that has left.
uint64_t guarded_clock_age_ms(const struct service *service, struct event_id id,
                              uint64_t written_ms)
{
    const struct judgement judgement = judge_time(service, id, written_ms);
    uint64_t translated_ms;
    (void)member_clocks_translate(service, id.actor, written_ms, &translated_ms);
    const uint64_t writer_age_ms = time_between(translated_ms, service_wall_ms(service));
    return MIN(time_between(judgement.stored_ms, judgement.now_ms), writer_age_ms);
}

uint64_t guarded_clock_stored_ms(const struct service *service, struct event_id id,
                                 uint64_t timestamp_ms)
{
    const uint64_t stored_ms = judge_time(service, id, timestamp_ms).stored_ms;
    return stored_ms != UINT64_MAX ? stored_ms : MAX(timestamp_ms, service_wall_ms(service));
}
