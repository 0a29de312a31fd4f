// Buckets follow the canonical order, which is the same on every node. So the removals of keepers
// that hold different events never add up to take the newest ones. A full bucket is split when an
// event lies above all that it has counted. Events that arrive late can only make it larger, and it
// is counted again if the cut comes to lie in it.

#include "server/retention/histogram.h"

#include <assert.h>

#include "proto/base/limits.h"

enum {
    BUCKETS_PER_LIMIT = 200,
    CUTS_PER_LIMIT = 100,
    COARSE_BUCKETS_PER_LIMIT = 50,
};

void histogram_init(struct histogram *histogram, struct amount limit)
{
    assert(limit.events != 0 || limit.bytes != 0);
    histogram->limit = limit;
    histogram->count = 1;
    histogram->buckets[0] = (struct histogram_bucket){.first = 1};
}

static bool is_share(uint64_t value, uint64_t limit, uint64_t parts)
{
    return limit != 0 && value != 0 && value >= limit / parts;
}

// Whether the amount is at least one of `parts` equal parts of a limit.
static bool has_share(const struct histogram *histogram, struct amount amount, uint64_t parts)
{
    return is_share(amount.events, histogram->limit.events, parts) ||
           is_share(amount.bytes, histogram->limit.bytes, parts);
}

static struct amount sum_of(const struct histogram *histogram, uint32_t begin, uint32_t end)
{
    struct amount sum = {0};
    for (uint32_t i = begin; i < end; i++) {
        sum.events += histogram->buckets[i].amount.events;
        sum.bytes += histogram->buckets[i].amount.bytes;
    }
    return sum;
}

// Returns the index of the oldest bucket that must be kept.
static uint32_t oldest_kept(const struct histogram *histogram)
{
    struct amount kept = {0};
    uint32_t index = histogram->count;
    while (index > 0 && !has_share(histogram, kept, 1)) {
        index--;
        kept.events += histogram->buckets[index].amount.events;
        kept.bytes += histogram->buckets[index].amount.bytes;
    }
    return index;
}

static uint32_t index_of(const struct histogram *histogram, uint64_t counter)
{
    uint32_t low = 0;
    uint32_t high = histogram->count - 1;
    if (histogram->buckets[high].first <= counter) {
        return high;
    }
    while (low < high) {
        uint32_t middle = (low + high + 1) / 2;
        if (histogram->buckets[middle].first <= counter) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return low;
}

static void merge_buckets(struct histogram *histogram, uint32_t begin, uint32_t end)
{
    struct histogram_bucket *buckets = histogram->buckets;
    buckets[begin].amount = sum_of(histogram, begin, end);
    buckets[begin].is_mixed = true;
    for (uint32_t i = begin + 1; i < end; i++) {
        buckets[begin].is_stale |= buckets[i].is_stale;
        if (buckets[i].top != 0) {
            buckets[begin].top = buckets[i].top;
            buckets[begin].top_actor = buckets[i].top_actor;
        }
    }
    memmove(buckets + begin + 1, buckets + end, (histogram->count - end) * sizeof *buckets);
    histogram->count -= end - begin - 1;
}

// Merges the buckets that can go anyway, or else the two neighbours with the fewest events.
static void make_room(struct histogram *histogram)
{
    uint32_t kept = oldest_kept(histogram);
    if (kept >= 2) {
        merge_buckets(histogram, 0, kept);
        return;
    }
    uint32_t smallest = 0;
    for (uint32_t i = 1; i + 1 < histogram->count; i++) {
        if (sum_of(histogram, i, i + 2).events < sum_of(histogram, smallest, smallest + 2).events) {
            smallest = i;
        }
    }
    merge_buckets(histogram, smallest, smallest + 2);
}

// Returns the bucket that takes the counter. Only the first event of a tally brings bytes, so the
// others do not leave a bucket because it is full of bytes.
static struct histogram_bucket *find_room(struct histogram *histogram, uint64_t counter,
                                          bool is_first, bool is_recount)
{
    if (histogram->count == HISTOGRAM_BUCKETS_MAX) {
        make_room(histogram);
    }
    uint32_t index = index_of(histogram, counter);
    struct histogram_bucket *bucket = &histogram->buckets[index];
    struct amount amount = {bucket->amount.events, is_first ? bucket->amount.bytes : 0};
    if (!has_share(histogram, amount, BUCKETS_PER_LIMIT)) {
        return bucket;
    }
    if (counter <= bucket->top) {
        bucket->is_mixed |= !is_recount;
        return bucket;
    }
    memmove(bucket + 2, bucket + 1, (histogram->count - index - 1) * sizeof *bucket);
    histogram->count++;
    bucket[1] = (struct histogram_bucket){.first = counter};
    return bucket + 1;
}

void histogram_add(struct histogram *histogram, const struct tally *tally, bool is_recount)
{
    for (uint64_t left = tally->positions; left != 0; left &= left - 1) {
        uint64_t counter = tally->first + (unsigned)__builtin_ctzll(left);
        bool is_first = left == tally->positions;
        struct histogram_bucket *bucket = find_room(histogram, counter, is_first, is_recount);
        bucket->amount.events++;
        bucket->amount.bytes += is_first ? tally->bytes : 0;
        if (counter > bucket->top) {
            bucket->top = counter;
            bucket->top_actor = tally->actor;
        }
    }
}

void histogram_mark_stale(struct histogram *histogram, uint64_t first, uint64_t last)
{
    // The bytes of an event may be counted with an earlier event of its chunk.
    uint64_t reach = histogram->limit.bytes != 0 ? CHUNK_EVENTS_MAX - 1 : 0;
    uint32_t end = index_of(histogram, last) + 1;
    for (uint32_t i = index_of(histogram, first > reach ? first - reach : 1); i < end; i++) {
        histogram->buckets[i].is_stale |= histogram->buckets[i].amount.events > 0;
    }
}

static uint64_t excess_of(uint64_t value, uint64_t limit)
{
    return value > limit ? value - limit : 0;
}

bool histogram_prepare_cut(struct histogram *histogram)
{
    struct amount total = sum_of(histogram, 0, histogram->count);
    struct amount excess = {excess_of(total.events, histogram->limit.events),
                            excess_of(total.bytes, histogram->limit.bytes)};
    if (!has_share(histogram, excess, CUTS_PER_LIMIT)) {
        return false;
    }
    struct histogram_bucket *kept = &histogram->buckets[oldest_kept(histogram)];
    kept->is_stale |=
        kept->is_mixed && has_share(histogram, kept->amount, COARSE_BUCKETS_PER_LIMIT);
    return true;
}

bool histogram_take_stale(struct histogram *histogram, uint64_t *first, uint64_t *last_out)
{
    struct histogram_bucket *buckets = histogram->buckets;
    uint32_t begin = 0;
    while (begin < histogram->count &&
           (buckets[begin].first < *first || !buckets[begin].is_stale)) {
        begin++;
    }
    if (begin == histogram->count) {
        return false;
    }
    uint32_t end = begin + 1;
    while (end < histogram->count && buckets[end].is_stale) {
        end++;
    }
    *first = buckets[begin].first;
    *last_out = end < histogram->count ? buckets[end].first - 1 : COUNTER_MAX;
    merge_buckets(histogram, begin, end);
    buckets[begin] = (struct histogram_bucket){.first = *first};
    return true;
}

bool histogram_has_stale(const struct histogram *histogram)
{
    for (uint32_t i = 0; i < histogram->count; i++) {
        if (histogram->buckets[i].is_stale) {
            return true;
        }
    }
    return false;
}

uint64_t histogram_find_cut(const struct histogram *histogram)
{
    uint32_t kept = oldest_kept(histogram);
    bool is_enough = has_share(histogram, sum_of(histogram, 0, kept), CUTS_PER_LIMIT);
    return is_enough ? histogram->buckets[kept].first - 1 : 0;
}

struct event_id histogram_newest_up_to(const struct histogram *histogram, uint64_t cut)
{
    uint32_t at = index_of(histogram, cut);
    while (at > 0 && histogram->buckets[at].top == 0) {
        at--;
    }
    const struct histogram_bucket *bucket = &histogram->buckets[at];
    assert(bucket->top != 0 && bucket->top <= cut);
    return (struct event_id){.counter = bucket->top, .actor = bucket->top_actor};
}
