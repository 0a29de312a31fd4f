// The service returns a page in ascending order. Pages begin small and grow as long as their events
// are small, because a client that stops reading keeps its page in memory.

#include "server/frontend/http/backwards.h"

#include <assert.h>
#include <stdlib.h>

enum { PAGE_EVENTS_MAX = 512, PAGE_BYTES_WANTED = 256 * 1024 };

struct http_backwards {
    uint64_t next;     // the highest number of the next page; 0: no page follows
    uint64_t expected; // the number of the next event, unless it is gone
    uint64_t left;     // events until the limit is reached
    uint32_t page_events;
    uint32_t count; // entries of `events` that are not taken yet
    struct slice events[PAGE_EVENTS_MAX];
    uint64_t numbers[PAGE_EVENTS_MAX];
    size_t name_length;
    uint8_t name[];
};

static uint64_t lesser_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

struct http_backwards *http_backwards_new(struct bytes name, uint64_t from, uint64_t limit)
{
    struct http_backwards *backwards = calloc(1, sizeof *backwards + name.length);
    if (backwards == NULL) {
        return NULL;
    }
    backwards->next = from > 0 ? from : UINT64_MAX;
    backwards->left = limit > 0 ? limit : UINT64_MAX;
    backwards->page_events = 1;
    backwards->name_length = name.length;
    memcpy(backwards->name, name.data, name.length);
    return backwards;
}

void http_backwards_free(struct http_backwards *backwards)
{
    free(backwards);
}

void http_backwards_set_version(struct http_backwards *backwards, uint64_t version)
{
    backwards->next = lesser_of(backwards->next, version);
    backwards->expected = backwards->next;
}

struct request_page http_backwards_request(const struct http_backwards *backwards)
{
    return (struct request_page){
        .name = http_backwards_name(backwards),
        .last = backwards->next,
        .events_max = (uint32_t)lesser_of(backwards->page_events, backwards->left),
    };
}

// Splits the slice into its events, and lowers *oldest to their numbers.
static int split_slice(struct http_backwards *backwards, struct slice slice, uint64_t *oldest)
{
    for (struct bytes rest = slice.events; rest.length > 0; slice.first++) {
        struct event event;
        if (event_next(&rest, &event) != 0 || backwards->count == PAGE_EVENTS_MAX) {
            return ERR_INVALID;
        }
        const struct event_id id = {.counter = slice.first, .actor = slice.actor};
        backwards->numbers[backwards->count] = event_number_or_0(id, &event);
        *oldest = lesser_of(*oldest, backwards->numbers[backwards->count]);
        slice.count = 1;
        slice.events = event.encoded;
        backwards->events[backwards->count++] = slice;
    }
    return 0;
}

int http_backwards_take_page(struct http_backwards *backwards, struct bytes slices)
{
    if (backwards->next == 0) {
        return 0; // the namespace had no numbers: the page only checked the client's rights
    }
    uint64_t asked = http_backwards_request(backwards).events_max;
    uint64_t oldest = UINT64_MAX;
    for (struct bytes rest = slices; rest.length > 0;) {
        struct slice slice;
        if (slice_next(&rest, &slice) != 0 || split_slice(backwards, slice, &oldest) != 0) {
            return ERR_INVALID;
        }
    }
    if (oldest == 0 || backwards->count > asked) {
        return ERR_INVALID;
    }
    // A page skips numbers that are gone, so it is empty only if no older event is left.
    bool is_empty = slices.length == 0;
    backwards->next = is_empty ? 0 : oldest - 1;
    backwards->left -= backwards->count;
    uint64_t fitting = is_empty ? asked : backwards->count * PAGE_BYTES_WANTED / slices.length;
    backwards->page_events =
        (uint32_t)lesser_of(lesser_of(fitting + 1, 4 * asked), PAGE_EVENTS_MAX);
    return 0;
}

struct number_gap http_backwards_gap(const struct http_backwards *backwards)
{
    if (backwards->count == 0 && (backwards->next > 0 || backwards->left == 0)) {
        return (struct number_gap){0};
    }
    uint64_t number = backwards->count > 0 ? backwards->numbers[backwards->count - 1] : 0;
    return number < backwards->expected ? (struct number_gap){number + 1, backwards->expected}
                                        : (struct number_gap){0};
}

void http_backwards_pass_gap(struct http_backwards *backwards)
{
    struct number_gap gap = http_backwards_gap(backwards);
    assert(gap.last > 0);
    backwards->expected = gap.first - 1;
}

struct bytes http_backwards_name(const struct http_backwards *backwards)
{
    return bytes_of(backwards->name, backwards->name_length);
}

bool http_backwards_next(struct http_backwards *backwards, struct slice *slice_out)
{
    if (backwards->count == 0 || http_backwards_gap(backwards).last > 0) {
        return false;
    }
    *slice_out = backwards->events[--backwards->count];
    backwards->expected = backwards->numbers[backwards->count] - 1;
    return true;
}

bool http_backwards_has_events(const struct http_backwards *backwards)
{
    return backwards->count > 0;
}

bool http_backwards_has_pages(const struct http_backwards *backwards)
{
    return backwards->next > 0 && backwards->left > 0;
}
