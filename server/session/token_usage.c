#include "server/session/token_usage.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/latency.h"

struct token_usage {
    atomic_uint references;
    atomic_uint connections;
    atomic_uint_fast64_t refused;
    _Atomic(struct token_traffic *) loops; // NULL until the first connection
};

struct token_usage *token_usage_new(void)
{
    struct token_usage *usage = calloc(1, sizeof *usage);
    if (usage) {
        atomic_init(&usage->references, 1);
    }
    return usage;
}

struct token_usage *token_usage_ref(struct token_usage *usage)
{
    atomic_fetch_add_explicit(&usage->references, 1, memory_order_relaxed);
    return usage;
}

void token_usage_unref(struct token_usage *usage)
{
    if (usage && atomic_fetch_sub_explicit(&usage->references, 1, memory_order_acq_rel) == 1) {
        free(atomic_load(&usage->loops));
        free(usage);
    }
}

bool token_usage_connect(struct token_usage *usage, uint32_t connections_max)
{
    unsigned count = atomic_load(&usage->connections);
    while (connections_max == 0 || count < connections_max) {
        if (atomic_compare_exchange_weak(&usage->connections, &count, count + 1)) {
            return true;
        }
    }
    atomic_fetch_add(&usage->refused, 1);
    return false;
}

void token_usage_disconnect(struct token_usage *usage)
{
    unsigned count = atomic_fetch_sub(&usage->connections, 1);
    assert(count > 0);
}

struct token_traffic *token_usage_traffic(struct token_usage *usage, uint32_t loop,
                                          uint32_t loops_count)
{
    assert(loop < loops_count);
    struct token_traffic *loops = atomic_load(&usage->loops);
    if (loops) {
        return &loops[loop];
    }
    struct token_traffic *fresh = calloc(loops_count, sizeof *fresh);
    if (!fresh) {
        return NULL;
    }
    if (atomic_compare_exchange_strong(&usage->loops, &loops, fresh)) {
        return &fresh[loop];
    }
    free(fresh); // another loop was faster
    return &loops[loop];
}

bool token_usage_read(const struct token_usage *usage, uint32_t loops_count, struct client_row *row)
{
    const struct token_traffic *loops = atomic_load(&usage->loops);
    row->connections = atomic_load(&usage->connections);
    row->refused = atomic_load(&usage->refused);
    row->received_bytes = 0;
    row->sent_bytes = 0;
    for (uint32_t i = 0; loops && i < loops_count; i++) {
        row->received_bytes += counter_read(&loops[i].received_bytes);
        row->sent_bytes += counter_read(&loops[i].sent_bytes);
    }
    return loops || row->connections > 0;
}
