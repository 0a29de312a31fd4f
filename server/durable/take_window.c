// A TAKE that waits long returns its share of the budget, so that idle workers leave the memory to
// busy ones. Each of its nodes does so by its own timer, which needs no message.

#include "server/durable/take_window.h"

enum { SHRINK_AFTER_MS = 1000 };

static void shrink_window(struct timer *timer)
{
    struct take_window *window = container_of(timer, struct take_window, end);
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
    if (bytes == WINDOW_BYTES_MIN || take->wait_ms <= SHRINK_AFTER_MS) {
        return 0;
    }
    return timer_set(&service->timers, &window->end,
                     instant_add(service->now, duration_ms(SHRINK_AFTER_MS)));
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
