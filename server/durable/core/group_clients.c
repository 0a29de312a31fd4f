// What ended without a word goes to a client that has nothing, and that gets nothing else
// meanwhile. While no client has nothing, the one with the fewest events gets nothing more. Both
// have limits, for work may take hours, and some clients collect events before they do anything:
// each time that an event is handed out it is alone for twice as long.

#include <stdlib.h>

#include "server/durable/core/group_state.h"

static struct group_client *client_of(struct tree_node *by_number)
{
    return container_of(by_number, struct group_client, by_number);
}

static struct group_client *client_new(struct group *group, uint64_t is_shared, uint64_t number)
{
    struct group_client *client = calloc(1, sizeof *client);
    if (client) {
        list_init(&client->by_turn);
        list_init(&client->consumers);
        client->by_number.high = is_shared;
        client->by_number.low = number;
        client->spoke_at.ns = INT64_MIN;
        tree_insert(&group->clients, &client->by_number);
        list_append(&group->clients_by_turn, &client->by_turn);
    }
    return client;
}

int client_add(struct group *group, uint64_t number, struct consumer *consumer)
{
    uint64_t is_shared = number != 0;
    number = is_shared ? number : consumer->id;
    struct tree_node *node = tree_at_or_below(&group->clients, is_shared, number);
    bool is_there = node && node->high == is_shared && node->low == number;
    struct group_client *client = is_there ? client_of(node) : client_new(group, is_shared, number);
    if (!client) {
        return ERR_MEMORY;
    }
    consumer->client = client;
    list_init(&consumer->of_client);
    list_append(&client->consumers, &consumer->of_client);
    return 0;
}

static void client_free(struct group *group, struct group_client *client)
{
    tree_remove(&group->clients, &client->by_number);
    list_remove(&client->by_turn);
    free(client);
}

void client_remove(struct group *group, struct consumer *consumer)
{
    struct group_client *client = consumer->client;
    list_remove(&consumer->of_client);
    if (list_is_empty(&client->consumers)) {
        assert(client->in_flight == 0 && client->ready_count == 0 && !client->is_limited);
        client_free(group, client);
    }
}

void clients_free(struct group *group)
{
    while (group->clients.first) {
        client_free(group, client_of(group->clients.first));
    }
}

struct group_client *client_with_fewest(const struct group *group)
{
    struct group_client *fewest = NULL;
    LIST_FOR_EACH((struct list_node *)&group->clients_by_turn, link)
    {
        struct group_client *client = container_of(link, struct group_client, by_turn);
        if (client->ready_count > 0 && (!fewest || client->in_flight < fewest->in_flight)) {
            fewest = client;
        }
        if (fewest && fewest->in_flight == 0) {
            break;
        }
    }
    return fewest;
}

// --- Alone -------------------------------------------------------------------------------------

static void place_consumers(struct group *group, const struct group_client *client)
{
    LIST_FOR_EACH((struct list_node *)&client->consumers, link)
    {
        consumer_place(group, container_of(link, struct consumer, of_client));
    }
}

static void limit_alone(struct group *group, struct group_client *client, struct instant until)
{
    if (client->is_limited) {
        tree_remove(&group->alone, &client->alone);
    }
    client->is_limited = until.ns != INSTANT_NEVER.ns;
    client->alone_until = until;
    if (client->is_limited) {
        client->alone.high = instant_number(until);
        client->alone.low = container_of(client->consumers.next, struct consumer, of_client)->id;
        tree_insert(&group->alone, &client->alone);
    }
}

void client_ends_alone(struct group *group, struct group_client *client)
{
    if (client->is_alone) {
        client->is_alone = false;
        limit_alone(group, client, INSTANT_NEVER);
        place_consumers(group, client);
    }
}

// From the second time that the event is handed out, twice as long each time.
static struct instant alone_until(const struct group_client *client, const struct segment *segment,
                                  struct duration first, struct duration most)
{
    struct duration alone = first;
    for (uint32_t i = 2; i < segment->attempts && alone.ns < most.ns; i++) {
        alone.ns *= 2;
    }
    return instant_add(client->alone_at, alone.ns < most.ns ? alone : most);
}

void client_was_given(struct group *group, struct consumer *consumer, const struct segment *suspect,
                      struct instant now)
{
    struct group_client *client = consumer->client;
    list_remove(&client->by_turn);
    list_append(&group->clients_by_turn, &client->by_turn);
    if (suspect) {
        // So long that a client which collects events does not let it go silent.
        struct duration most = {.ns = consumer->ack_wait.ns / 2};
        client->is_alone = true;
        client->alone_at = now;
        limit_alone(group, client, alone_until(client, suspect, duration_ms(ALONE_MS), most));
        place_consumers(group, client);
    } else {
        consumer_changed(group, consumer);
    }
}

void client_works(struct group *group, struct group_client *client, const struct segment *segment)
{
    if (client->is_alone) {
        struct duration most = duration_ms(WORKS_ALONE_MAX_MS);
        limit_alone(group, client, alone_until(client, segment, segment->consumer->ack_wait, most));
    }
}

static struct group_client *alone_first(const struct group *group)
{
    return group->alone.first ? container_of(group->alone.first, struct group_client, alone) : NULL;
}

void clients_look(struct group *group, struct instant now)
{
    struct group_client *client;
    while ((client = alone_first(group)) != NULL && instant_reached(client->alone_until, now)) {
        client_ends_alone(group, client);
    }
}

struct instant clients_deadline(const struct group *group)
{
    const struct group_client *client = alone_first(group);
    return client ? client->alone_until : INSTANT_NEVER;
}
