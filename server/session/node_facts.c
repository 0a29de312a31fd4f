#include "server/session/node_facts.h"

#include "server/session/access/access.h"
#include "server/session/access/token_table.h"
#include "server/session/node.h"
#include "server/session/readiness.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "storage/mqtt_use.h"

uint16_t service_actor(const struct service *service)
{
    return node_actor(service->node);
}

uint32_t service_format(const struct service *service)
{
    return identity_format(node_identity(service->node));
}

uint64_t service_seed(const struct service *service)
{
    return service->node->seed;
}

uint64_t service_data_bytes_max(const struct service *service)
{
    return service->node->data_bytes_max;
}

size_t service_reader_bytes_max(const struct service *service)
{
    return service->node->step_budget.bytes_max / service->node->services_max;
}

bool service_is_full(const struct service *service)
{
    return store_refusal(service->node->store, NULL) == ERR_FULL;
}

uint64_t service_free_bytes(const struct service *service)
{
    return store_free_bytes(service->node->store) / service->node->services_max;
}

bool service_is_read_only(const struct service *service)
{
    return store_refusal(service->node->store, NULL) == ERR_DENIED;
}

bool service_has_mqtt(const struct service *service)
{
    return store_has_mqtt(service->node->store);
}

bool service_has_heard_members(const struct service *service)
{
    const struct cluster_view *view = &service->node->view;
    return readiness_has_caught_up(service) && atomic_load(&view->may_produce) &&
           !atomic_load(&view->is_comparing);
}

const struct version_vector *service_served(const struct service *service)
{
    return store_port_served(service->port);
}

uint64_t service_clock(const struct service *service)
{
    return store_clock(service->node->store);
}

uint64_t service_frontier(const struct service *service)
{
    return service->frontier;
}

bool service_knows_tokens(const struct service *service)
{
    return !access_is_closed(service->access);
}

unsigned service_access_version(const struct service *service)
{
    return service->access_version;
}

const struct access_token *service_find_token(const struct service *service, const uint8_t *hash)
{
    return service->access ? token_table_find(access_tokens(service->access), hash) : NULL;
}

const struct node_env *service_env(const struct service *service)
{
    return &service->env;
}

struct timers *service_timers(struct service *service)
{
    return &service->timers;
}

struct loop_metrics *service_metrics(struct service *service)
{
    return &service->counters->metrics;
}

struct service *session_service(const struct session *session)
{
    return session->service;
}

void session_wake(struct session *session)
{
    session_mark_ready(session);
}
