// At most one read is in the store. Changes during that read are covered by the next one.

#include "server/session/stable_bound.h"

#include <assert.h>

#include "server/session/node.h"
#include "server/session/service_state.h"

void stable_bound_deinit(struct stable_bound *bound)
{
    assert(bound->readers_count == 0);
    version_vector_deinit(&bound->upper);
    read_deinit(&bound->read);
}

// Without a cluster everything that is held is stable.
uint64_t frontier_counter(const struct service *service)
{
    return atomic_load(&service->node->view.has_cluster)
               ? service->frontier
               : version_vector_highest(store_port_shown(service->port));
}

static void publish_bound(struct service *service, int result, const char *text)
{
    struct stable_bound *bound = &service->bound;
    bound->found = bound->asked;
    bound->result = result;
    if (result < 0) {
        reason_set(&bound->reason, result, "%s", text);
    }
    feed_remind(&service->feed, FEED_WAIT_BOUND);
}

static void ask_store(struct service *service)
{
    struct stable_bound *bound = &service->bound;
    if (bound->readers_count == 0 || stable_bound_is_coming(bound) ||
        bound->found.version == bound->version) {
        return;
    }
    bound->asked = (struct frontier_snapshot){
        .version = bound->version,
        .counter = frontier_counter(service),
        .seals = service->seals,
        .feed_ordinal = service->feed.head.ordinal,
        .tails_version = store_port_tails_version(service->port),
    };
    struct read *read = &bound->read;
    read_deinit(read);
    read_init(read, READ_START);
    read->start.kind = START_STABLE;
    read->start.id = (struct event_id){.counter = bound->asked.counter, .actor = ACTORS_MAX};
    read->start.stays_in_lower =
        service->feed.head.ordinal <= store_port_causal(service->port)->ordinal;
    if (version_vector_copy(&read->upper, store_port_served(service->port)) ||
        (read->start.stays_in_lower && feed_copy_passed(&service->feed, &read->lower))) {
        publish_bound(service, ERR_MEMORY, "out of memory");
    } else {
        service_read(service, read, READ_OF_STABLE_BOUND);
    }
}

void stable_bound_add_reader(struct service *service)
{
    struct stable_bound *bound = &service->bound;
    if (bound->readers_count++ == 0 || bound->result < 0) {
        bound->version++; // a failed read is repeated for each new subscription
    }
    ask_store(service);
}

void stable_bound_remove_reader(struct service *service)
{
    assert(service->bound.readers_count > 0);
    service->bound.readers_count--;
}

void frontier_adopt(struct service *service, bool has_chunks, bool has_new_tails)
{
    bool is_alone = !atomic_load(&service->node->view.has_cluster);
    if (!service->is_frontier_new && !has_new_tails && !(is_alone && has_chunks)) {
        return;
    }
    service->is_frontier_new = false;
    service->bound.version++;
    feed_remind(&service->feed, FEED_WAIT_CHUNKS);
}

void stable_bound_follow_feed(struct service *service)
{
    struct stable_bound *bound = &service->bound;
    if (bound->is_lowered && bound->found.version == bound->version &&
        bound->found.feed_ordinal != service->feed.head.ordinal) {
        bound->version++;
    }
    ask_store(service);
}

void stable_bound_read_completed(struct service *service)
{
    struct stable_bound *bound = &service->bound;
    version_vector_deinit(&bound->upper);
    bound->upper = bound->read.vector;
    bound->read.vector = (struct version_vector){0};
    const struct read_start *start = &bound->read.start;
    bound->is_lowered = start->stays_in_lower && start->id.counter < bound->asked.counter;
    bound->asked.counter = start->id.counter;
    publish_bound(service, bound->read.result, bound->read.reason.text);
}
