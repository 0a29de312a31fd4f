// A store that gets the slots of a series, beside a model: a list of the requests that were stored.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "storage/row_lookup.h"
#include "tests/unit/storage/disk/disk_fixture.h"
#include "tests/unit/storage/log_fixture.h"

enum { SPACES = 5, PRODUCERS = 3, REQUESTS_MAX = 6000 };

extern const char *const SPACE_NAMES[SPACES];

struct stored_request {
    unsigned space;
    bool has_numbers;
    enum producer_kind kind;
    unsigned producer;
    uint8_t hash[KEY_HASH_LENGTH];
    struct row row;   // of its last event
    uint64_t ordinal; // of the last chunk of its slot
};

struct world {
    struct log_fixture log;
    struct disk_fixture rocksdb; // holds the index if its kind is DISK_KIND_INDEX
    struct chunk_header head;    // actor, prev and prev_hash of the series' next chunk
    uint64_t clock;              // the last counter of any series
    struct stored_request *requests;
    size_t count;
    size_t committed;
    struct buffer events; // of the slot that is being built
    uint32_t events_count;
    uint64_t time_ms;
    unsigned rebuilds;
};

void world_init(struct world *world, uint64_t seed, enum disk_kind kind);
void world_open(struct world *world);
void world_deinit(struct world *world);
unsigned draw(struct world *world, uint64_t bound);

// The newest of the first `count` requests that answers the lookup; NULL if none does.
const struct stored_request *model_find(const struct world *world, size_t count,
                                        const struct row_lookup *lookup);

uint64_t model_version(const struct world *world, unsigned space);
struct row_lookup version_lookup(const char *name);
struct row_lookup producer_lookup(const struct stored_request *request);

// Adds a request to the slot. Its numbers, id, key and sequence follow from the earlier requests.
struct stored_request *add_request(struct world *world, struct stored_request request);

// Cuts the slot into chunks of `chunk_events` and appends them. One counter is skipped before it.
void commit_slot(struct world *world, uint32_t chunk_events);

void commit_random_slot(struct world *world);

// A slot of one request with numbers and a key in the first namespace.
struct stored_request *commit_keyed(struct world *world, uint32_t count);

// Returns the result of the read, or the ordinal that its answers cover.
int64_t look_up(struct world *world, struct row_lookup *lookups, uint32_t count, bool waits);

uint64_t version_of(struct world *world, bool waits);
