#include "server/session/produce/mixed_events.h"

#include <assert.h>

#include "proto/model/events/event.h"
#include "proto/model/numbered/step.h"
#include "server/session/node.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/service_state.h"
#include "storage/numbered_names.h"

uint32_t mixed_events_remark(struct service *service, struct bytes events)
{
    struct numbered_names *names = store_numbered_names(service->node->store);
    return numbered_names_note_plain(names, events) ? REMARK_MIXED : 0;
}

static bool is_plain(const struct step *step)
{
    return step->kind == PART_PLAIN ||
           (step->kind == PART_TIMER && step->expect == EXPECT_NO_NUMBER);
}

// Returns whether any step has plain events.
static bool add_appended_names(struct numbered_names *names, const struct numbered_request *request)
{
    const struct bytes results = bytes_of(request->results, numbered_results_length(request));
    struct bytes steps = request->steps;
    bool has_plain = false;
    for (size_t i = 0; steps.length > 0; i++) {
        struct step step;
        int err = step_next(&steps, &step);
        assert(err == 0);
        has_plain |= is_plain(&step);
        if (step.kind == PART_APPEND ||
            (step.kind == STEP_APPEND && step_result_at(results, i).outcome == STEP_DONE)) {
            numbered_names_add(names, step.name);
        }
    }
    return has_plain;
}

static uint32_t remark_on_parts(struct service *service, struct bytes steps, struct bytes events)
{
    uint32_t remarks = 0;
    while (steps.length > 0) {
        struct step part;
        int err = step_next(&steps, &part);
        assert(err == 0);
        struct bytes own = events;
        for (uint64_t i = 0; i < part.count; i++) {
            struct event event;
            event_next_trusted(&events, &event);
        }
        own.length -= events.length;
        remarks |= is_plain(&part) ? mixed_events_remark(service, own) : 0;
    }
    return remarks;
}

uint32_t mixed_events_remark_on_verdict(struct service *service,
                                        const struct numbered_request *request)
{
    struct numbered_names *names = store_numbered_names(service->node->store);
    const struct produce_verdict *verdict = &request->verdict;
    if (verdict->outcome != OUTCOME_STORED && verdict->outcome != OUTCOME_REPEATED) {
        return 0;
    }
    if (request->steps.length > 0) {
        bool has_plain = add_appended_names(names, request);
        return has_plain ? remark_on_parts(service, request->steps, request->events) : 0;
    }
    if (verdict->number > 0) {
        numbered_names_add(names, request->name);
        return 0;
    }
    bool has_plain = request->conditions.expect == EXPECT_NO_NUMBER;
    return has_plain ? mixed_events_remark(service, request->events) : 0;
}
