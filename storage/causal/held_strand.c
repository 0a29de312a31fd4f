// Only neighbours share a vector of causes, so a vector is freed with the last group of its row.

#include "storage/causal/held_strand.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

static size_t causes_bytes(const struct version_vector *causes)
{
    return sizeof *causes + causes->capacity * sizeof *causes->entries;
}

static void causes_free(struct held_strand *strand, struct version_vector *causes)
{
    if (causes) {
        strand->causes_bytes -= causes_bytes(causes);
        version_vector_deinit(causes);
        free(causes);
    }
}

// Returns NULL without memory.
static struct version_vector *causes_new(struct held_strand *strand,
                                         const struct version_vector *previous,
                                         const struct version_vector *added,
                                         const struct version_vector *shown)
{
    struct version_vector *causes = calloc(1, sizeof *causes);
    if (!causes) {
        return NULL;
    }
    bool has_failed =
        version_vector_copy(causes, added) || (previous && version_vector_merge(causes, previous));
    strand->causes_bytes += causes_bytes(causes);
    if (has_failed) {
        causes_free(strand, causes);
        return NULL;
    }
    version_vector_drop_covered(causes, shown);
    return causes;
}

int held_strand_push(struct held_strand *strand, struct held_group group,
                     const struct version_vector *causes, const struct version_vector *shown)
{
    assert(!group.causes && group.first <= group.last);
    if (buffer_reserve(&strand->groups, sizeof group)) {
        return ERR_MEMORY;
    }
    size_t count = held_strand_count(strand);
    group.causes = count > 0 ? held_strand_at(strand, count - 1)->causes : NULL;
    if (causes->count > 0 && !(group.causes && version_vector_includes(group.causes, causes))) {
        group.causes = causes_new(strand, group.causes, causes, shown);
        if (!group.causes) {
            return ERR_MEMORY;
        }
    }
    *held_strand_at(strand, count) = group;
    strand->groups.length += sizeof group;
    return 0;
}

void held_strand_remove(struct held_strand *strand, size_t begin, size_t end)
{
    size_t count = held_strand_count(strand);
    assert(begin <= end && end <= count && (begin == 0 || end == count));
    if (begin == end) {
        return;
    }
    struct held_group *groups = held_strand_at(strand, 0);
    for (size_t i = begin; i < end; i++) {
        bool is_shared = (i + 1 < count && groups[i + 1].causes == groups[i].causes) ||
                         (begin > 0 && groups[begin - 1].causes == groups[i].causes);
        if (!is_shared) {
            causes_free(strand, groups[i].causes);
        }
    }
    memmove(groups + begin, groups + end, (count - end) * sizeof *groups);
    strand->groups.length -= (end - begin) * sizeof *groups;
}

size_t held_strand_find(const struct held_strand *strand, uint64_t counter)
{
    size_t low = 0;
    size_t high = held_strand_count(strand);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (held_strand_at(strand, middle)->last <= counter) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

int held_strand_split(struct held_strand *strand, size_t i, uint64_t counter)
{
    assert(i < strand->committed_count);
    if (buffer_reserve(&strand->groups, sizeof(struct held_group))) {
        return ERR_MEMORY;
    }
    struct held_group *front = held_strand_at(strand, i);
    assert(front->arrival == 0 && front->first <= counter && counter < front->last);
    memmove(front + 1, front, (held_strand_count(strand) - i) * sizeof *front);
    strand->groups.length += sizeof *front;
    strand->committed_count++;
    front[0].last = counter;
    front[0].oldest_last = MIN(front[0].oldest_last, counter);
    front[0].newest_first = MIN(front[0].newest_first, counter);
    front[1].first = front[1].oldest_last = counter + 1;
    return 0;
}

void held_strand_merge(struct held_strand *strand, unsigned bits)
{
    size_t count = held_strand_count(strand);
    assert(bits < 64 && count > 0 && strand->committed_count == count);
    struct held_group *groups = held_strand_at(strand, 0);
    struct held_group *kept = groups;
    for (const struct held_group *next = groups + 1; next < groups + count; next++) {
        if (next->newest_first >> bits != kept->newest_first >> bits) {
            *++kept = *next;
            continue;
        }
        if (kept->causes != next->causes && (kept == groups || kept[-1].causes != kept->causes)) {
            causes_free(strand, kept->causes);
        }
        kept->causes = next->causes;
        kept->last = next->last;
        kept->newest_first = next->newest_first;
        kept->arrival = 0;
        kept->chunks = 1;
    }
    strand->committed_count = (size_t)(kept - groups) + 1;
    strand->groups.length = strand->committed_count * sizeof *groups;
}
