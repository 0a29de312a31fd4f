// An allocator for small objects that are freed in about the order of their allocation. They lie
// side by side, so the processor can prefetch them during a walk through their queue. A slab is
// freed with its last object, so a long-lived object keeps SLAB_BYTES in memory.
#pragma once

#include <stddef.h>

enum { SLAB_BYTES = 32 * 1024 };

// Belongs to one thread. Zero-initialised is valid.
struct slab_source {
    struct slab *slab;
    size_t used_bytes;
    size_t objects_count;
};

// Returns uninitialised memory, or NULL if there is no memory. A large object gets an allocation
// of its own, and so does every object if `source` is NULL.
void *slab_alloc(struct slab_source *source, size_t size);

// Any thread. Accepts NULL.
void slab_free(void *object);

// Gives up the unused rest of the current slab. The source stays usable.
void slab_source_release(struct slab_source *source);
