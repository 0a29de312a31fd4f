#include "server/session/access/token_usage.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/latency.h"

struct token_usage {
    atomic_uint references;
    atomic_uint holders;
    atomic_uint borrowers;
    atomic_uint loops_count; // set before `loops`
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

// Counts the connections that are not idle. Other loops may change the result at any moment.
static int64_t count_active(const struct token_usage *usage)
{
    const struct token_traffic *loops = atomic_load(&usage->loops);
    int64_t count = (int64_t)atomic_load(&usage->holders) + atomic_load(&usage->borrowers);
    for (uint32_t i = 0; loops && i < atomic_load(&usage->loops_count); i++) {
        count -= (int64_t)counter_read(&loops[i].idle);
    }
    return count;
}

static bool is_filled_by_borrowers(const struct token_usage *usage, uint32_t connections_max)
{
    return connections_max > 0 && atomic_load(&usage->borrowers) > 0 &&
           count_active(usage) >= connections_max;
}

static bool increment_below(atomic_uint *counter, uint32_t max)
{
    unsigned count = atomic_load(counter);
    while (max == 0 || count < max) {
        if (atomic_compare_exchange_weak(counter, &count, count + 1)) {
            return true;
        }
    }
    return false;
}

enum token_admission token_usage_connect(struct token_usage *usage, uint32_t connections_max)
{
    if (!is_filled_by_borrowers(usage, connections_max) &&
        increment_below(&usage->holders, connections_max)) {
        return TOKEN_HOLDS;
    }
    if (count_active(usage) < connections_max &&
        increment_below(&usage->borrowers, connections_max)) {
        return TOKEN_BORROWS;
    }
    atomic_fetch_add(&usage->refused, 1);
    return TOKEN_REFUSED;
}

void token_usage_disconnect(struct token_usage *usage, enum token_admission admission)
{
    assert(admission != TOKEN_REFUSED);
    unsigned count =
        atomic_fetch_sub(admission == TOKEN_HOLDS ? &usage->holders : &usage->borrowers, 1);
    assert(count > 0);
}

bool token_usage_resume(struct token_usage *usage, uint32_t connections_max)
{
    if (is_filled_by_borrowers(usage, connections_max)) {
        atomic_fetch_add(&usage->refused, 1);
        return false;
    }
    return true;
}

bool token_usage_exceeds(const struct token_usage *usage, enum token_admission admission,
                         uint32_t connections_max)
{
    assert(connections_max > 0);
    return admission == TOKEN_BORROWS ? count_active(usage) > connections_max
                                      : atomic_load(&usage->holders) > connections_max;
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
    atomic_store(&usage->loops_count, loops_count);
    if (atomic_compare_exchange_strong(&usage->loops, &loops, fresh)) {
        return &fresh[loop];
    }
    free(fresh); // another loop was faster
    return &loops[loop];
}

bool token_usage_read(const struct token_usage *usage, uint32_t loops_count, struct client_row *row)
{
    const struct token_traffic *loops = atomic_load(&usage->loops);
    row->connections = (uint64_t)atomic_load(&usage->holders) + atomic_load(&usage->borrowers);
    row->refused = atomic_load(&usage->refused);
    row->received_bytes = 0;
    row->sent_bytes = 0;
    row->devices = 0;
    for (uint32_t i = 0; loops && i < loops_count; i++) {
        row->received_bytes += counter_read(&loops[i].received_bytes);
        row->sent_bytes += counter_read(&loops[i].sent_bytes);
        row->devices += counter_read(&loops[i].devices);
    }
    return loops || row->connections > 0;
}
