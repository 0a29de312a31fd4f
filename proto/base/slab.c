// A slab begins with more references than it can have objects, and its source returns the unused
// references at the end. So only freeing needs an atomic operation.

#include "proto/base/slab.h"

#include <assert.h>
#include <stdalign.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#include "proto/base/prefetch.h"

#ifdef __has_feature
#if __has_feature(address_sanitizer)
#include <sanitizer/asan_interface.h>
#endif
#endif
#ifndef ASAN_POISON_MEMORY_REGION
#define ASAN_POISON_MEMORY_REGION(address, size) ((void)0)
#endif

enum { OBJECT_BYTES_MAX = SLAB_BYTES / 16 };

struct slab {
    alignas(max_align_t) atomic_size_t references;
};

struct object_header {
    alignas(max_align_t) struct slab *slab; // NULL if the object has its own allocation
    size_t size;
};

static void slab_unref(struct slab *slab, size_t count)
{
    size_t before = atomic_fetch_sub_explicit(&slab->references, count, memory_order_acq_rel);
    assert(before >= count);
    if (before == count) {
        free(slab);
    }
}

void slab_source_release(struct slab_source *source)
{
    if (source->slab) {
        slab_unref(source->slab, SLAB_BYTES - source->objects_count);
        *source = (struct slab_source){0};
    }
}

static struct object_header *take_from_slab(struct slab_source *source, size_t bytes)
{
    if (!source->slab || source->used_bytes + bytes > SLAB_BYTES) {
        slab_source_release(source);
        source->slab = malloc(SLAB_BYTES);
        if (!source->slab) {
            return NULL;
        }
        atomic_init(&source->slab->references, SLAB_BYTES);
        source->used_bytes = sizeof *source->slab;
    }
    char *object = (char *)source->slab + source->used_bytes;
    source->used_bytes += bytes;
    source->objects_count++;
    if (source->used_bytes + bytes <= SLAB_BYTES) {
        prefetch_bytes(object + bytes, bytes);
    }
    return (void *)object;
}

void *slab_alloc(struct slab_source *source, size_t size)
{
    const size_t unit = sizeof(struct object_header);
    assert(size <= SIZE_MAX / 2);
    bool is_shared = source && size <= OBJECT_BYTES_MAX;
    struct object_header *header =
        is_shared ? take_from_slab(source, unit + (size + unit - 1) / unit * unit)
                  : malloc(unit + size);
    if (!header) {
        return NULL;
    }
    *header = (struct object_header){.slab = is_shared ? source->slab : NULL, .size = size};
    return header + 1;
}

void slab_free(void *object)
{
    if (!object) {
        return;
    }
    struct object_header *header = (struct object_header *)object - 1;
    struct slab *slab = header->slab;
    if (!slab) {
        free(header);
        return;
    }
    ASAN_POISON_MEMORY_REGION(header, sizeof *header + header->size);
    slab_unref(slab, 1);
}
