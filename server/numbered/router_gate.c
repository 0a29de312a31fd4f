// Keeps produces from the leader while this node has a backlog. A slot waits for the causes of its
// requests, and all later slots wait for it. So a produce whose causes a majority lacks would stall
// every member, whoever wrote them. And a node that lacks the events of the others could not answer
// in time. In both cases the produce waits unstored, so that its client can safely use another
// node.
//
// The causes of a request are a sample of what the node showed when it came. The series gets that
// sample, and nothing later. Every majority includes a well-connected member, so that member holds
// the causes of each slot, and the others get them from it over their fast lines.

#include <assert.h>
#include <sys/param.h>

#include "proto/base/cluster_timeout.h"
#include "replication/backlog_watch.h"
#include "server/numbered/router_state.h"
#include "server/session/node.h"

static const char SENDING[] =
    "this node is still sending earlier events to the other members; use another node, or wait. "
    "An import with --replicas 2, or 3 among five members, builds up no such backlog";
static const char SPREADING[] = "this node has events of another node that most members still "
                                "lack; use another node, or wait";
static const char FETCHING[] =
    "this node is still fetching events that the other members have; use another node, or wait";

// With ROUTER_TIMEOUT_MS, these are the 3 s within which a client gets its answer.
enum { REFUND_MS_MAX = 500 };

// --- Samples -----------------------------------------------------------------------------------

static struct gate_sample *sample_at(struct router_gate *gate, uint32_t i)
{
    assert(i < gate->count);
    return &gate->samples[(gate->first + i) % GATE_SAMPLES_MAX];
}

// Adds the events that this node shows, or has relayed. A series orders its own slots. ERR_MEMORY.
static int add_causes(const struct router *router, struct version_vector *causes)
{
    if (version_vector_merge(causes, store_port_served(router->service->port)) ||
        missing_causes_add_overtaken(router->service, causes)) {
        return ERR_MEMORY;
    }
    while (causes->count > 0 && causes->entries[causes->count - 1].actor >= SERIES_ACTOR_MIN) {
        causes->count--;
    }
    return 0;
}

// Without a free place, the requests of the newest sample get later causes. Without memory, the
// requests wait for the next attempt.
void router_gate_take_sample(struct router *router)
{
    struct router_gate *gate = &router->gate;
    if (gate->sampled_serial == router->serial) {
        return;
    }
    if (gate->count < GATE_SAMPLES_MAX) {
        gate->count++;
        version_vector_clear(&sample_at(gate, gate->count - 1)->causes);
        sample_at(gate, gate->count - 1)->serial = gate->sampled_serial;
    }
    struct gate_sample *sample = sample_at(gate, gate->count - 1);
    sample->is_renewed = false;
    if (add_causes(router, &sample->causes) == 0) {
        sample->serial = gate->sampled_serial = router->serial;
    }
}

// A majority has got the sample's events with the causes that this node showed when it sent them,
// which can be more than the sample. So those must be held too. They have lower counters, and a
// later event could bring a backlog of this node along. Returns as backlog_watch_find_unheld.
static uint16_t find_unheld(struct router *router, struct gate_sample *sample,
                            const struct backlog_watch *watch)
{
    uint16_t unheld = backlog_watch_find_unheld(watch, &sample->causes);
    if (unheld != 0 || sample->is_renewed) {
        return unheld;
    }
    const struct version_vector *shown = store_port_served(router->service->port);
    const uint64_t highest = version_vector_highest(&sample->causes);
    for (uint32_t i = 0; i < shown->count; i++) {
        const struct event_id id = {MIN(shown->entries[i].counter, highest),
                                    shown->entries[i].actor};
        if (id.actor != node_actor(router->service->node) && !backlog_watch_is_held(watch, id)) {
            unheld = id.actor;
            if (version_vector_raise(&sample->causes, id.actor, id.counter)) {
                return unheld;
            }
        }
    }
    sample->is_renewed = true;
    return unheld;
}

void router_gate_open(struct router *router, const struct router_backlog *backlog, bool has_leader)
{
    struct router_gate *gate = &router->gate;
    uint32_t passed = 0;
    gate->open_serial = gate->named_serial;
    gate->unheld = 0;
    for (; passed < gate->count; passed++) {
        struct gate_sample *sample = sample_at(gate, passed);
        gate->unheld = backlog->watch ? find_unheld(router, sample, backlog->watch) : 0;
        if (gate->unheld != 0 || backlog->lacks_relayed ||
            (has_leader && version_vector_merge(&gate->causes, &sample->causes))) {
            break;
        }
        gate->open_serial = sample->serial;
    }
    if (has_leader) {
        gate->named_serial = gate->open_serial;
        gate->first = (gate->first + passed) % GATE_SAMPLES_MAX;
        gate->count -= passed;
    }
}

const struct version_vector *router_causes(const struct router *router)
{
    return &router->gate.causes;
}

void router_gate_deinit(struct router_gate *gate)
{
    for (uint32_t i = 0; i < GATE_SAMPLES_MAX; i++) {
        version_vector_deinit(&gate->samples[i].causes);
    }
    version_vector_deinit(&gate->causes);
}

// --- Requests ----------------------------------------------------------------------------------

// A produce that passes late needs time for the leader, or its outcome would become unknown.
static void let_pass(struct router *router, struct numbered_request *request)
{
    if (request->gate == GATE_WAITING) {
        request->gate = GATE_PASSED;
        request->waiting_since.ns += MIN(router->service->now.ns - request->gated_at.ns,
                                         node_timeout(router->service->node, REFUND_MS_MAX).ns);
        router->backdated_serial = router->serial + 1;
    }
}

static bool has_waited_enough(const struct router *router, const struct numbered_request *request)
{
    const struct node *node = router->service->node;
    struct instant now = router->service->now;
    return instant_reached(
               instant_add(request->waiting_since, node_timeout(node, CLUSTER_TIMEOUT_MS_DEFAULT)),
               now) &&
           instant_reached(instant_add(request->gated_at, node_timeout(node, ROUTER_GRACE_MS)),
                           now);
}

// A node that fetches a backlog sends slowly too, so the backlog that has lasted is the cause.
static void refuse_if_useless(struct router *router, struct numbered_request *request,
                              const struct router_backlog *backlog)
{
    const struct router_gate *gate = &router->gate;
    uint16_t unheld = request->serial > gate->open_serial ? gate->unheld : 0;
    bool is_unheld_long = unheld != 0 && backlog_watch_is_unheld_long(backlog->watch, unheld);
    if (!is_unheld_long && !backlog->is_fetching_long && !has_waited_enough(router, request)) {
        return;
    }
    bool is_fetching =
        unheld == 0 || backlog->is_fetching_long || (backlog->is_fetching && !is_unheld_long);
    const char *sending = unheld == node_actor(router->service->node) ? SENDING : SPREADING;
    router_fail_because(router, request, WIRE_NO_LEADER, is_fetching ? FETCHING : sending);
}

static bool must_stop(struct router *router, struct numbered_request *request,
                      const struct router_backlog *backlog, bool may_refuse)
{
    if (request->serial <= router->gate.open_serial && !backlog->is_fetching) {
        let_pass(router, request);
        return false;
    }
    if (request->gate == GATE_NOT_MET) {
        request->gate = GATE_WAITING;
        request->gated_at = router->service->now;
    }
    if (may_refuse) {
        refuse_if_useless(router, request, backlog);
    }
    return true;
}

bool router_gate_stops(struct router *router, struct numbered_request *request,
                       const struct router_backlog *backlog, bool may_refuse)
{
    if (request->is_barrier) {
        return false;
    }
    if (must_stop(router, request, backlog, may_refuse)) {
        return true;
    }
    assert(request->serial <= router->gate.named_serial);
    return false;
}

bool router_wants_series(struct router *router, const struct router_backlog *backlog)
{
    bool is_wanted = false;
    router_gate_open(router, backlog, false);
    LIST_FOR_EACH(&router->waiting, link)
    {
        is_wanted |= !must_stop(router, numbered_request_of(link), backlog, true);
    }
    return is_wanted;
}
