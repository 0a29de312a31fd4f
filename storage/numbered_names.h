// The namespaces that have numbered events, as far as the node remembers them. Warnings about plain
// events use it, because a plain produce cannot wait for the index. It has a fixed size, and
// forgets names when it is full. Any thread may call these functions, and none of them waits.
#pragma once

#include <stdatomic.h>

#include "proto/base/bytes.h"

enum { PREFIX_HASH_BITS = 15, PREFIX_WORDS = (1 << PREFIX_HASH_BITS) / 64 };

// Its fields are visible only for numbered_names_may_have.
struct numbered_names {
    uint64_t seed;
    uint32_t buckets_count;
    // A bit for the hash of each name's first 4 bytes, and one for its first 16.
    _Atomic uint64_t short_prefixes[PREFIX_WORDS];
    _Atomic uint64_t long_prefixes[PREFIX_WORDS];
    _Atomic uint32_t slots[]; // 0: free
};

// Returns NULL if there is no memory. A name takes 4 bytes.
struct numbered_names *numbered_names_new(size_t bytes_max, uint64_t seed);
void numbered_names_free(struct numbered_names *names);

void numbered_names_add(struct numbered_names *names, struct bytes name);

// Notes that the namespace has got a plain event. Returns false if the name is unknown.
bool numbered_names_mark_mixed(struct numbered_names *names, struct bytes name);

// Takes valid encoded events. Adds the namespaces of the numbered events, and marks the known
// namespaces of the plain events as mixed.
void numbered_names_note_events(struct numbered_names *names, struct bytes events);

// The same for events that are all plain. Returns whether any of their namespaces is known.
bool numbered_names_note_plain(struct numbered_names *names, struct bytes events);

// Whether the namespace has got a plain event since it was added.
bool numbered_names_is_mixed(const struct numbered_names *names, struct bytes name);

#define PREFIX_MULTIPLIER UINT64_C(0x9e3779b97f4a7c15)

static inline uint64_t numbered_names_short_bit(struct bytes name)
{
    uint64_t word = name.length >= 4 ? load_be32(name.data) : 0;
    return word * PREFIX_MULTIPLIER >> (64 - PREFIX_HASH_BITS);
}

static inline uint64_t numbered_names_long_bit(struct bytes name)
{
    if (name.length < 8) {
        return 0;
    }
    uint64_t second = load_be64(name.data + (name.length < 16 ? name.length - 8 : 8));
    uint64_t word = load_be64(name.data) * PREFIX_MULTIPLIER + second;
    return word * PREFIX_MULTIPLIER >> (64 - PREFIX_HASH_BITS);
}

// A test by the name's beginning, which is cheap enough for each produced event. False means that
// the name is unknown.
static inline __attribute__((always_inline)) bool
numbered_names_may_have(const struct numbered_names *names, struct bytes name)
{
    uint64_t bit = numbered_names_short_bit(name);
    uint64_t word = atomic_load_explicit(&names->short_prefixes[bit / 64], memory_order_relaxed);
    if (!(word >> bit % 64 & 1)) {
        return false;
    }
    bit = numbered_names_long_bit(name);
    word = atomic_load_explicit(&names->long_prefixes[bit / 64], memory_order_relaxed);
    return word >> bit % 64 & 1;
}
