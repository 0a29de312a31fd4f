// Loads memory into the processor's cache ahead of its use.
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { CACHE_LINE_BYTES = 64 };

static inline void prefetch_bytes(const void *data, size_t length)
{
    for (size_t offset = 0; offset < length; offset += CACHE_LINE_BYTES) {
        __builtin_prefetch((const void *)((uintptr_t)data + offset));
    }
    __asm__ volatile(""); // GCC would drop the call of a function that only prefetches
}

// For a walk through objects that usually lie at equal distances, as in a slab: prefetches the
// object that is probably a few steps after `next`. A wrong guess does no harm.
static inline void prefetch_ahead(const void *object, const void *next, size_t length)
{
    enum { STEPS = 3 };
    uintptr_t guess = (uintptr_t)next + STEPS * ((uintptr_t)next - (uintptr_t)object);
    prefetch_bytes((const void *)guess, length);
}
