// Ports: the two-way street between a loop and the store's threads. What a loop submits stays in
// its own list until the flush, which takes one lock for all of it; what is completed waits under
// the published lock until the loop's refresh adopts it together with the vector that covers it.
#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "storage/read/readers.h"
#include "storage/store_state.h"

// So much is handed over before the flush, so that the commit of the first of it begins while the
// loop still validates the rest.
enum { FLUSH_BYTES = 64 * KIB };

// Adopts the published vector and all that depends on it. The caller holds published.lock.
static int adopt_vector_locked(struct store_port *port)
{
    const struct store *store = port->store;
    struct sealed_tails tails = {0};
    if (sealed_tails_find_locked(store, &tails) ||
        causal_view_copy(&port->next_causal, &store->published.causal) ||
        strand_ends_copy(&port->ends, &store->published.ends) ||
        version_vector_copy(&port->vector, &store->published.vector)) {
        sealed_tails_deinit(&tails);
        return ERR_MEMORY;
    }
    const struct causal_view previous = port->causal;
    port->causal = port->next_causal;
    port->next_causal = previous;
    port->tails_version += tails.counters != port->tails.counters ||
                           !version_vector_equal(&tails.firsts, &port->tails.firsts);
    sealed_tails_deinit(&port->tails);
    port->tails = tails;
    port->seals_version = store->published.seals_version;
    port->ordinal = store->published.ordinal;
    return 0;
}

int store_port_open(struct store *store, store_wake *wake, void *context,
                    struct store_port **port_out)
{
    struct store_port *port = calloc(1, sizeof *port);
    if (port == NULL) {
        return ERR_MEMORY;
    }
    port->store = store;
    port->wake = wake;
    port->context = context;
    append_list_init(&port->submitted);
    port->deferred_until = INSTANT_NEVER;
    append_list_init(&port->taken);
    append_list_init(&port->appends_done);
    read_list_init(&port->reads_taken);
    read_list_init(&port->reads_done);
    pthread_mutex_lock(&store->published.lock);
    int result = adopt_vector_locked(port);
    if (result == 0) {
        port->gone_serial = store->published.gone_serial;
        port->fatal = store->published.fatal;
        port->next = store->published.ports;
        store->published.ports = port;
    }
    pthread_mutex_unlock(&store->published.lock);
    if (result != 0) {
        version_vector_deinit(&port->vector);
        strand_ends_deinit(&port->ends);
        causal_view_deinit(&port->next_causal);
        free(port);
        return result;
    }
    *port_out = port;
    return 0;
}

void store_port_close(struct store_port *port)
{
    if (port == NULL) {
        return;
    }
    struct store *store = port->store;
    pthread_mutex_lock(&store->published.lock);
    struct store_port **link = &store->published.ports;
    while (*link != port) {
        assert(*link != NULL);
        link = &(*link)->next;
    }
    *link = port->next;
    pthread_mutex_unlock(&store->published.lock);
    assert(port->submitted.first == NULL && port->taken.first == NULL &&
           port->appends_done.first == NULL && port->reads_done.first == NULL);
    version_vector_deinit(&port->vector);
    strand_ends_deinit(&port->ends);
    causal_view_deinit(&port->causal);
    causal_view_deinit(&port->next_causal);
    sealed_tails_deinit(&port->tails);
    free(port);
}

void store_port_refresh(struct store_port *port)
{
    struct store *store = port->store;
    pthread_mutex_lock(&store->published.lock);
    append_list_move(&port->taken, &port->appends_done);
    struct read *read;
    while ((read = read_list_take(&port->reads_done)) != NULL) {
        read_list_add(&port->reads_taken, read);
    }
    port->gone_serial = store->published.gone_serial;
    port->fatal = store->published.fatal;
    bool is_outdated = port->causal.version != store->published.causal.version ||
                       port->seals_version != store->published.seals_version;
    if (is_outdated && adopt_vector_locked(port)) {
        port->wake(port->context); // no memory now: once more
    }
    pthread_mutex_unlock(&store->published.lock);
}

const struct version_vector *store_port_vector(const struct store_port *port)
{
    return &port->vector;
}

const struct strand_end *store_port_ends(const struct store_port *port, uint32_t *count_out)
{
    *count_out = port->ends.count;
    return port->ends.entries;
}

const struct strand_end *store_port_end(const struct store_port *port, uint16_t actor)
{
    uint32_t count;
    const struct strand_end *ends = store_port_ends(port, &count);
    uint32_t low = 0;
    while (low < count) {
        uint32_t middle = low + (count - low) / 2;
        if (ends[middle].actor == actor) {
            return &ends[middle];
        }
        if (ends[middle].actor < actor) {
            low = middle + 1;
        } else {
            count = middle;
        }
    }
    return NULL;
}

uint64_t store_port_ordinal(const struct store_port *port)
{
    return port->ordinal;
}

const struct causal_view *store_port_causal(const struct store_port *port)
{
    return &port->causal;
}

uint64_t store_port_gone_serial(const struct store_port *port)
{
    return port->gone_serial;
}

int store_port_fatal(const struct store_port *port)
{
    return port->fatal;
}

void store_append(struct store_port *port, struct append *append)
{
    append->port = port;
    append->result = 0;
    bool takes_first = append->kind == APPEND_ACTOR || append->kind == APPEND_HOLLOW ||
                       append->kind == APPEND_REPAIR || append->kind == APPEND_SKIP_CAUSE ||
                       append->kind == APPEND_FOUND;
    append->first = takes_first ? append->first : 0;
    append->head = 0;
    append_list_add(&port->submitted, append);
    port->submitted_bytes += append->bytes.length;
    if (port->submitted_bytes >= FLUSH_BYTES) {
        store_port_flush(port);
    }
}

struct append *store_port_take_append(struct store_port *port)
{
    return append_list_take(&port->taken);
}

void store_clock_raise(struct store *store, uint64_t counter)
{
    uint64_t clock = atomic_load(&store->clock);
    uint64_t seen = atomic_load(&store->clock_seen);
    if (counter > COUNTER_MAX || (counter > clock && counter - clock > COUNTER_JUMP_MAX)) {
        return;
    }
    while (counter > seen && !atomic_compare_exchange_weak(&store->clock_seen, &seen, counter)) {
    }
}

uint64_t store_clock(const struct store *store)
{
    return atomic_load(&store->clock);
}

struct block *store_recent(struct store_port *port, uint64_t ordinal)
{
    return ordinal > port->ordinal ? NULL : recent_find(&port->store->recent, ordinal);
}

struct block *store_news(struct store_port *port, uint64_t ordinal)
{
    struct block *block = store_recent(port, ordinal);
    return block || ordinal > port->ordinal ? block : recent_find(&port->store->news, ordinal);
}

static size_t skip_chunks(const struct block *block, size_t offset, uint64_t count)
{
    for (; count > 0; count--) {
        struct chunk_header header;
        assert(offset < block->length);
        chunk_header_load(block->data + offset, &header);
        offset += CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    }
    return offset;
}

bool store_find_shown(struct store_port *port, uint64_t ordinal, struct shown_chunks *chunks_out)
{
    struct delivery_run run;
    if (ordinal > port->causal.ordinal ||
        !delivery_map_find(&port->store->delivery_map, ordinal, &run)) {
        return false;
    }
    uint64_t arrival = run.arrival + (ordinal - run.ordinal);
    struct block *cached = store_recent(port, arrival);
    struct block *block = cached ? cached : store_news(port, arrival);
    if (!block) {
        return false;
    }
    size_t offset = run.arrival >= block->ordinal_first
                        ? skip_chunks(block, run.offset, arrival - run.arrival)
                        : skip_chunks(block, 0, arrival - block->ordinal_first);
    uint64_t run_last = run.ordinal + run.count - 1;
    uint64_t count =
        (run_last < port->causal.ordinal ? run_last : port->causal.ordinal) + 1 - ordinal;
    bool takes_rest = arrival + count >= block->ordinal_first + block->chunks;
    *chunks_out = (struct shown_chunks){
        .block = block,
        .offset = offset,
        .end = takes_rest ? block->length : skip_chunks(block, offset, count),
        .arrival = arrival,
        .is_stale = !cached,
    };
    return true;
}

// The owner of a read may cut hidden tails off its bound between two steps.
static void note_upper_ordinal(const struct store_port *port, struct read *read)
{
    if (port->tails.firsts.count > 0) {
        read->upper_ordinal = 0;
    } else if (read->steps_count == 0) {
        read->upper_ordinal = version_vector_equal(&read->upper, &port->vector) ? port->ordinal : 0;
    }
}

void store_read(struct store_port *port, struct read *read)
{
    struct store *store = port->store;
    read->port = port;
    read->result = 0;
    if (read->kind == READ_NAMESPACES) {
        read->namespaces.ordinal_min = IS_PLANTED(PLANTED_NAMESPACES_BEHIND) ? 0 : port->ordinal;
    }
    if (read->kind == READ_LAST || read->kind == READ_LATEST) {
        note_upper_ordinal(port, read);
    }
    readers_add(store->readers, read);
}

struct read *store_port_take_read(struct store_port *port)
{
    return read_list_take(&port->reads_taken);
}

// A read may have met a trim whose slot is not published yet. Its owner may then read again, and
// must find the events that replaced the trimmed ones. So the read waits for that commit.
void store_complete_read(struct store *store, struct read *read)
{
    pthread_mutex_lock(&store->publishing);
    pthread_mutex_unlock(&store->publishing);
    store_return_read(store, read);
}

void store_return_read(struct store *store, struct read *read)
{
    struct store_port *port = read->port;
    pthread_mutex_lock(&store->published.lock);
    read_list_add(&port->reads_done, read);
    port->wake(port->context);
    pthread_mutex_unlock(&store->published.lock);
}

void store_wake_ports(struct store *store)
{
    for (struct store_port *port = store->published.ports; port != NULL; port = port->next) {
        port->wake(port->context);
    }
}
