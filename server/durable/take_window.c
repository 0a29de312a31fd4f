// A TAKE that waits returns its share of the budget, so that idle workers leave the memory to busy
// ones. That must happen early in the wait, because many workers poll several times a second. Each
// node does so by its own timer, which needs no message. Only the coordinator knows whether events
// are still being read, and it then keeps the window for longer.

#include "server/durable/take_window.h"

enum {
    IDLE_AFTER_MS = 10,
    BUSY_MS_MAX = 1000,
};

// Returns false if the job has had its time, or without memory.
static bool postpone_shrinking(struct take_window *window)
{
    struct service *service = window->service;
    struct duration waited = {.ns = service->now.ns - window->job->since.ns};
    struct duration pause = {.ns = waited.ns / 4 + duration_ms(IDLE_AFTER_MS).ns};
    return waited.ns < duration_ms(BUSY_MS_MAX).ns &&
           timer_set(&service->timers, &window->end, instant_add(service->now, pause)) == 0;
}

static void shrink_window(struct timer *timer)
{
    struct take_window *window = container_of(timer, struct take_window, end);
    if (holders_may_have_events(window->job) && postpone_shrinking(window)) {
        return;
    }
    window_release(&window->window, &window->service->node->window_budget);
    holders_shrink_take(window->job, WINDOW_BYTES_MIN);
}

int take_window_open(struct take_window *window, struct service *service, struct lease_job *job)
{
    assert(!window->service && job->call->request.kind == REQUEST_TAKE);
    struct request_take *take = &job->call->request.take;
    size_t wanted = take->is_named ? TAKEN_BYTES_MAX : TAKE_BYTES;
    wanted = take->bytes_max > 0 && take->bytes_max < wanted ? take->bytes_max : wanted;
    *window = (struct take_window){.service = service, .job = job, .end.expired = shrink_window};
    if (take->events_max > 1) { // any window allows one event
        window_resize(&window->window, &service->node->window_budget, wanted);
    }
    size_t bytes = window_bytes(window->window);
    take->bytes_max = (uint32_t)(bytes < wanted ? bytes : wanted);
    if (bytes == WINDOW_BYTES_MIN || take->wait_ms <= IDLE_AFTER_MS) {
        return 0;
    }
    return timer_set(&service->timers, &window->end,
                     instant_add(service->now, duration_ms(IDLE_AFTER_MS)));
}

void take_window_close(struct take_window *window)
{
    if (!window->service) {
        return;
    }
    struct window_budget *budget = &window->service->node->window_budget;
    timer_clear(&window->service->timers, &window->end);
    if (window->job->call->letter.block) {
        block_charge(window->job->call->letter.block, &budget->bytes);
    }
    window_release(&window->window, budget);
}
