// The log can only be read forwards, so a backward page is read whole and then cut to its byte
// limit. The number of events to ask for therefore follows the size of the events seen so far.

#include "proto/model/numbered/number_page.h"

#include <assert.h>

enum { GROWTH_MAX = 4 };

static struct number_range range_of(uint64_t first, uint64_t last)
{
    return first <= last ? (struct number_range){first, last} : (struct number_range){0};
}

static uint32_t events_fitting(const struct request_page *request, uint32_t count, size_t bytes)
{
    uint64_t most = (uint64_t)GROWTH_MAX * request->events_max;
    most = most < LAST_EVENTS_MAX ? most : LAST_EVENTS_MAX;
    if (request->is_forward || bytes == 0) {
        return (uint32_t)most;
    }
    uint64_t bytes_max = request->bytes_max > 0 ? request->bytes_max : PAGE_BYTES_MAX;
    uint64_t fitting = count * (bytes_max / 4 * 3) / bytes;
    return (uint32_t)(fitting < 1 ? 1 : fitting < most ? fitting : most);
}

struct number_page number_page_of(const struct request_page *request, uint64_t version,
                                  uint64_t reached, uint32_t count, size_t bytes)
{
    uint64_t first = request->first > 0 ? request->first : 1;
    uint64_t last = request->last > 0 && request->last < version ? request->last : version;
    struct number_page page = {
        .version = version,
        .covered = range_of(first, last),
        .events_fitting = events_fitting(request, count, bytes),
        .is_forward = request->is_forward,
    };
    if (count == 0) {
        return page;
    }
    assert(first <= reached && reached <= last);
    if (request->is_forward) {
        page.covered.last = reached;
        page.rest = range_of(reached + 1, last);
    } else {
        page.covered.first = reached;
        page.rest = range_of(first, reached - 1);
    }
    return page;
}

bool number_page_continue(const struct number_page *page, uint64_t events_max,
                          struct request_page *request)
{
    if (page->rest.last == 0 || events_max == 0) {
        return false;
    }
    request->first = page->rest.first;
    request->last = page->rest.last;
    request->events_max =
        events_max < page->events_fitting ? (uint32_t)events_max : page->events_fitting;
    return true;
}

struct number_range number_page_pass(struct number_page *page, uint64_t number)
{
    const struct number_range covered = page->covered;
    if (number == 0) {
        page->covered = (struct number_range){0};
        return covered;
    }
    if (number < covered.first || number > covered.last) {
        return (struct number_range){0};
    }
    const struct number_range below = range_of(covered.first, number - 1);
    const struct number_range above = range_of(number + 1, covered.last);
    page->covered = page->is_forward ? above : below;
    return page->is_forward ? below : above;
}
