// What all parts of a node in one loop share: its port to the log, its cursor, its limits.

#include "server/session/service.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>

#include "proto/base/compress.h"
#include "proto/base/message.h"
#include "server/session/access/access.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

static void store_has_news(void *context)
{
    struct service *service = context;
    service_wake(service);
}

static void service_init(struct service *service, struct node *node, const struct node_env *env)
{
    service->node = node;
    service->env = *env;
    service->now = env->now(env->context);
    service->is_cursor_stale = true;
    service->is_retired = atomic_load(&node->view.is_retired);
    list_init(&service->waiters);
    list_init(&service->sessions);
    list_init(&service->ready);
    list_init(&service->ready_inside);
    list_init(&service->ready_resident);
    list_init(&service->patient);
    list_init(&service->congested);
    list_init(&service->peers_ready);
    list_init(&service->letters);
    list_init(&service->calls_outbox);
    list_init(&service->numbered_outbox);
    list_init(&service->numbered_returned);
    list_init(&service->replica_waits);
}

// The loops share the node's memory for readers equally.
static void init_delivery(struct service *service)
{
    enum { PLACE_BYTES = 1024 * 1024 }; // about what an open read holds
    struct node *node = service->node;
    size_t bytes = node->step_budget.bytes_max / node->services_max;
    feed_init(&service->feed, service->port, &node->step_budget, bytes / 2, node->seed);
    read_places_init(&service->places, (uint32_t)(bytes / PLACE_BYTES));
}

int service_new(struct node *node, const struct node_env *env, struct service **service_out)
{
    struct service *service = calloc(1, sizeof *service);
    if (!service) {
        return ERR_MEMORY;
    }
    service_init(service, node, env);
    if (node->compress && !(service->compress_state = malloc(compress_state_bytes()))) {
        free(service);
        return ERR_MEMORY;
    }
    service->counters = node_take_counters(node);
    if (!service->counters) {
        free(service->compress_state);
        free(service);
        return ERR_LIMIT;
    }
    int err = store_port_open(node->store, store_has_news, service, &service->port);
    if (err) {
        node_return_counters(service->counters);
        free(service->compress_state);
        free(service);
        return err;
    }
    service->ordinal = store_port_causal(service->port)->ordinal;
    service->tails_version = store_port_tails_version(service->port);
    init_delivery(service);
    access_unref(service_take_access(service));
    node_add_service(node, service);
    *service_out = service;
    return 0;
}

struct bytes service_cursor(struct service *service)
{
    if (service->is_cursor_stale) {
        buffer_clear(&service->cursor);
        service->is_cursor_stale =
            version_vector_encode(store_port_served(service->port), &service->cursor) != 0;
    }
    return buffer_bytes(&service->cursor);
}

bool service_knows_actor(const struct service *service, uint16_t actor)
{
    return version_vector_get(store_port_vector(service->port), actor) > 0;
}

uint64_t service_wall_ms(const struct service *service)
{
    return service->env.wall_ms(service->env.context);
}

const struct uuid *service_node(const struct service *service)
{
    return &node_identity(service->node)->node;
}

bool service_random(struct service *service, uint8_t *out, size_t length)
{
    if (service->env.random) {
        service->env.random(service->env.context, out, length);
    }
    return service->env.random != NULL;
}

uint64_t service_uptime_ms(const struct service *service)
{
    int64_t ns = service->now.ns - service->node->started.ns;
    return ns > 0 ? (uint64_t)(ns / duration_ms(1).ns) : 0;
}

bool service_has_other_members(const struct service *service)
{
    const struct cluster_view *view = &service->node->view;
    return atomic_load(&view->has_cluster) && atomic_load(&view->members) > 1;
}

bool service_can_ask_majority(const struct service *service)
{
    return service_has_other_members(service) && atomic_load(&service->node->view.has_majority);
}

void service_describe(struct service *service, struct reply *hello_out)
{
    const struct identity *identity = node_identity(service->node);
    // Read before the list, which is complete by the time that the node has caught up.
    bool may_lack_formers =
        atomic_load(&service->node->view.is_catching_up) && !uuid_is_zero(&identity->cluster);
    const struct node_identity *lineage = node_lineage(service->node);
    const struct former_clusters *formers = &lineage->formers;
    size_t formers_length = may_lack_formers ? 0 : formers->count * sizeof formers->clusters[0];
    *hello_out = (struct reply){.kind = REPLY_HELLO};
    hello_out->hello = (struct reply_hello){
        .server_version = bytes_of_text("weir " WEIR_VERSION),
        .actor = identity->actor,
        .cluster_name = bytes_of_text(identity->cluster_name),
        .cluster = bytes_of(identity->cluster.bytes, sizeof identity->cluster.bytes),
        .node = bytes_of(identity->node.bytes, sizeof identity->node.bytes),
        .data_bytes_max = service->node->data_bytes_max,
        .formers = bytes_of(formers->clusters, formers_length),
        .may_lack_formers = may_lack_formers,
        .restore_counter = formers->counters[0] == UINT64_MAX ? 0 : formers->counters[0],
        .tells_seals = formers_length > 0,
        .seals = buffer_bytes(&lineage->seals),
    };
}

bool service_lasting_cluster(struct service *service, struct uuid *cluster_out)
{
    const struct uuid *cluster = &node_identity(service->node)->cluster;
    if (uuid_is_zero(cluster) || store_port_vector(service->port)->count == 0) {
        return false;
    }
    *cluster_out = *cluster;
    return true;
}

// A client keeps the answer from its hello. One that connects before the cluster is founded must
// not get the old rule.
enum dot_rule service_dots(const struct service *service)
{
    bool has_cluster = !uuid_is_zero(&node_identity(service->node)->cluster);
    return !has_cluster || node_has_dots(service->node) ? DOTS_MATCHED : DOTS_SKIPPED;
}

struct instant service_now(const struct service *service)
{
    return service->env.now(service->env.context);
}

bool service_is_idle(const struct service *service)
{
    return service->in_flight == 0;
}

bool service_is_fatal(const struct service *service, struct reason *fatal_out)
{
    int fatal = store_port_fatal(service->port);
    if (fatal == 0) {
        return false;
    }
    reason_set(fatal_out, fatal,
               "the log can no longer be written (%s): events in flight may or may not be stored; "
               "restart this node",
               err_text(fatal));
    return true;
}

void service_append(struct service *service, struct append *append, enum append_owner owner)
{
    append->owner = owner;
    append->uptime_ms = service_uptime_ms(service);
    service->in_flight++;
    store_append(service->port, append);
    service_wake(service); // a turn hands it over
}

void service_append_events(struct service *service, struct append *append, struct append_run *run,
                           struct bytes events, uint32_t count, enum append_owner owner)
{
    *run = (struct append_run){.length = (uint32_t)events.length, .count = count};
    *append = (struct append){
        .kind = APPEND_SYSTEM,
        .bytes = events,
        .runs = run,
        .runs_count = 1,
        .events = count,
    };
    service_append(service, append, owner);
}

void service_read(struct service *service, struct read *read, enum read_owner owner)
{
    read->owner = owner;
    service->in_flight++;
    if (!store_try_read(service->port, read)) {
        store_read(service->port, read);
    }
}

void service_read_rows(struct service *service, struct read *read, enum read_owner owner)
{
    assert(read->kind == READ_ROWS);
    if (service->held_read) {
        service_read(service, read, owner);
        return;
    }
    read->owner = owner;
    service->in_flight++;
    service->held_read = read;
}

void service_log(struct service *service, enum log_level level, const char *format, ...)
{
    struct reason text;
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text.text, sizeof text.text, format, arguments);
    va_end(arguments);
    service->env.log(service->env.context, level, "cluster", "%s", text.text);
}

struct instant service_timeout_at(const struct service *service, int64_t default_ms)
{
    return instant_add(service->now, node_timeout(service->node, default_ms));
}
