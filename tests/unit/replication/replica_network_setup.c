// Creates and frees a network of replicas.
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "tests/unit/replication/replica_network.h"
#include "tests/unit/replication/replica_network_queue.h"

struct network *network_new(int count, uint64_t seed, bool are_members)
{
    assert(count <= NETWORK_NODES_MAX);
    // A test touches few of these pages. Under MALLOC_PERTURB_, calloc would write to all of them.
    struct network *network =
        mmap(NULL, sizeof *network, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert(network != MAP_FAILED);
    network->connections = calloc(NETWORK_CONNECTIONS_MAX, sizeof *network->connections);
    assert(network->connections);
    network->count = count;
    network->now.ns = 1000000000;
    network->latency_ms = 1;
    random_init(&network->random, seed);
    for (int i = 0; i < count; i++) {
        struct network_node *node = &network->nodes[i];
        random_bytes(&network->random, node->node.bytes, sizeof node->node.bytes);
        if (are_members) {
            memset(node->cluster.bytes, 7, sizeof node->cluster.bytes);
            node->actor = (uint16_t)(i + 1);
        }
    }
    for (int i = 1; are_members && i < count; i++) {
        char address[32];
        snprintf(address, sizeof address, "node:%d", i);
        struct member_event event = {
            .kind = MEMBER_ADMITTED,
            .actor = (uint16_t)(i + 1),
            .node = network->nodes[i].node,
            .by = network->nodes[0].node,
            .address = bytes_of_text(address),
        };
        network_produce(network, 0, &event);
    }
    for (int i = 1; are_members && i < count; i++) {
        network->nodes[i].held[1] = network->strands[1].length;
        network->nodes[i].clock = network->nodes[0].clock;
    }
    return network;
}

void network_free(struct network *network)
{
    for (int i = 0; i < network->count; i++) {
        replica_free(network->nodes[i].replica);
        for (uint32_t k = 0; k < network->nodes[i].records_count; k++) {
            free(network->nodes[i].records[k].value);
        }
    }
    for (int actor = 0; actor <= NETWORK_NODES_MAX; actor++) {
        for (uint32_t i = 0; i < network->strands[actor].length; i++) {
            free((void *)network->strands[actor].events[i].address.data);
        }
    }
    for (uint32_t i = 0; i < network->queue_count; i++) {
        network_item_free(&network->queue[i]);
    }
    free(network->queue);
    free(network->connections);
    munmap(network, sizeof *network);
}
