// A produce takes a copy of its missing causes when it arrives, so that later deliveries cannot
// prolong its wait. Each strand has its own deadline, and the waiter is set to the earliest.

#include "server/session/produce/cause_wait.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/cluster_timeout.h"
#include "proto/base/code_probe.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { REPORTS_POLL_MS = 250 }; // a last id's holder may leave, or reports prove a backlog

struct cause_wait {
    struct waiter waiter;
    struct instant since; // of the current wait; 0 before the first
    struct version_vector missing[CAUSE_SOURCES_COUNT];
};

// An invented id must not take memory from the produces that never wait.
static int add_last_id(struct queued_produce *queued, struct event_id id)
{
    struct service *service = queued->session->service;
    if (!queued->may_wait && node_is_loaded(service->node, true, queued->memory_bytes)) {
        missing_causes_skip_last_id(service, id);
        return 0;
    }
    queued->may_wait = true;
    return version_vector_set(&queued->causes->missing[CAUSE_LAST_ID], id.actor, id.counter);
}

int cause_wait_add(struct queued_produce *queued, const struct last_id *last_id,
                   void (*resolve)(struct waiter *waiter, int result))
{
    assert(!queued->causes);
    struct service *service = queued->session->service;
    bool is_last_id_missing = missing_causes_lack_last_id(service, last_id);
    if (!is_last_id_missing && !atomic_load(&service->node->causes.has_relayed)) {
        return 0;
    }
    queued->causes = calloc(1, sizeof *queued->causes);
    if (!queued->causes) {
        return ERR_MEMORY;
    }
    waiter_init(&queued->causes->waiter, queued->session);
    queued->causes->waiter.resolve = resolve;
    struct version_vector *missing = queued->causes->missing;
    int err = missing_causes_copy(service, CAUSE_RELAYED, &missing[CAUSE_RELAYED]);
    err = err ? err : missing_causes_copy(service, CAUSE_REPORTED, &missing[CAUSE_REPORTED]);
    if (err || !is_last_id_missing) {
        return err;
    }
    return add_last_id(queued, last_id->id);
}

// Whether a connected member holds events of the actor that are not visible here. Reports are late,
// so the last id may be among them even if they do not reach it. A full node gets none of them.
static bool is_on_its_way(const struct service *service, struct event_id id)
{
    uint64_t shown = version_vector_get(store_port_shown(service->port), id.actor);
    return shown < id.counter && shown < reported_end_get(&service->node->reported_end, id.actor) &&
           store_refusal(service->node->store, NULL) == 0;
}

// The wait for reported events can be cut short.
static struct event_id awaited_of(struct service *service, enum cause_source source,
                                  struct version_entry entry)
{
    uint64_t limit = source == CAUSE_REPORTED ? missing_causes_reported_up_to(service, entry.actor)
                                              : entry.counter;
    return (struct event_id){.counter = MIN(entry.counter, limit), .actor = entry.actor};
}

// Drops the causes that have arrived or are skipped now, and adds the others to the waiter.
// Fails as cause_wait_advance does.
static int await_source(struct queued_produce *queued, enum cause_source source)
{
    struct service *service = queued->session->service;
    struct waiter *waiter = &queued->causes->waiter;
    struct version_vector *missing = &queued->causes->missing[source];
    const struct instant poll_at = instant_add(service->now, duration_ms(REPORTS_POLL_MS));
    for (uint32_t i = missing->count; i > 0; i--) {
        const struct event_id id = awaited_of(service, source, missing->entries[i - 1]);
        if (source == CAUSE_LAST_ID && !queued->append && is_on_its_way(service, id)) {
            struct instant end = instant_add(
                queued->arrived, node_timeout(service->node, CLUSTER_TIMEOUT_MS_DEFAULT));
            if (instant_reached(end, service->now)) {
                return ERR_TIMEOUT;
            }
            waiter->deadline = instant_earlier(waiter->deadline, instant_earlier(end, poll_at));
            continue;
        }
        struct instant until = version_vector_covers(store_port_shown(service->port), id)
                                   ? service->now
                                   : missing_causes_await(service, source, id, queued->arrived);
        if (until.ns == INSTANT_NEVER.ns) {
            return ERR_FULL;
        }
        if (instant_reached(until, service->now)) {
            int err = version_vector_set(missing, id.actor, 0);
            assert(err == 0);
        } else {
            missing->entries[i - 1].counter = id.counter;
            until = source == CAUSE_REPORTED ? instant_earlier(until, poll_at) : until;
            waiter->deadline = instant_earlier(waiter->deadline, until);
        }
    }
    return version_vector_merge(&waiter->need, missing);
}

// A produce must not time out before an earlier one of its connection.
static void add_waited_time(struct queued_produce *queued)
{
    const struct session *session = queued->session;
    if (queued->causes->since.ns != 0 && session->numbered_launched == 0) {
        CODE_PROBE(!queued->append, "the wait for a cause counts towards a numbered timeout");
        queued->causes_waited.ns += session->service->now.ns - queued->causes->since.ns;
    }
}

int cause_wait_advance(struct queued_produce *queued)
{
    assert(queued->causes);
    struct waiter *waiter = &queued->causes->waiter;
    if (waiter_is_waiting(waiter)) {
        return CAUSE_WAITING;
    }
    add_waited_time(queued);
    version_vector_clear(&waiter->need);
    waiter->deadline = INSTANT_NEVER;
    for (unsigned source = 0; source < CAUSE_SOURCES_COUNT; source++) {
        int err = await_source(queued, source);
        if (err) {
            return err;
        }
    }
    if (waiter_is_covered(waiter)) {
        return 0;
    }
    if (queued->session->service->is_shutting_down) {
        return ERR_CLOSED;
    }
    queued->causes->since = queued->session->service->now;
    return waiter_begin(waiter) ? ERR_MEMORY : CAUSE_WAITING;
}

void cause_wait_remove(struct queued_produce *queued)
{
    struct cause_wait *wait = queued->causes;
    if (!wait) {
        return;
    }
    waiter_deinit(&wait->waiter);
    for (unsigned source = 0; source < CAUSE_SOURCES_COUNT; source++) {
        version_vector_deinit(&wait->missing[source]);
    }
    free(wait);
    queued->causes = NULL;
}
