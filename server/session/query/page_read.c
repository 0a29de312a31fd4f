// The index's rows give the version, and the ids at both ends of a window of `events_max` numbers.
// The log is then read between these ids. Rows may outlive their events, so only the log says which
// numbers exist. If the whole window is gone and ends in trimmed numbers, the next window begins
// after them. Otherwise the read searches the log for the next events of the range. A page is
// therefore empty only if its range has no events.

#include "server/session/query/page_read.h"

#include <assert.h>

#include "proto/model/numbered/page_walk.h"
#include "server/session/service_state.h"

// A window is read without the index if its ids span at most so many counters for each number.
enum { DENSE_COUNTERS = 32 };
// Skipping a gap costs three reads of the store. Across many small gaps, one search is cheaper.
enum { GAPS_SKIPPED_MAX = 4 };

void page_read_deinit(struct page_read *page)
{
    buffer_deinit(&page->name);
    version_vector_deinit(&page->before);
    newest_slices_deinit(&page->gathered);
    trimmed_deinit(&page->trimmed);
    buffer_deinit(&page->gaps.gaps);
    block_unref(page->block);
    *page = (struct page_read){0};
}

// Returns the first `events_max` numbers of the range, in the direction of reading.
static struct number_range first_window(const struct request_page *request)
{
    struct number_range window = {request->first, request->last};
    if (window.first > window.last || window.last - window.first < request->events_max) {
        return window;
    }
    if (request->is_forward) {
        window.last = window.first + request->events_max - 1;
    } else {
        window.first = window.last - request->events_max + 1;
    }
    return window;
}

static void look_up(struct page_read *page, struct read *read, const struct service *service,
                    struct number_range window)
{
    page->window = window;
    number_lookup_prepare(&page->rows, read, service, page->request.name, window.first);
    number_lookup_add_end(&page->rows, read, window.last);
}

int page_read_begin(struct page_read *page, struct read *read, const struct service *service,
                    const struct request_page *request)
{
    assert(request->events_max > 0 && request->bytes_max <= PAGE_BYTES_MAX);
    page_read_deinit(page);
    if (buffer_append(&page->name, request->name)) {
        return ERR_MEMORY;
    }
    page->request = (struct request_page){
        .name = buffer_bytes(&page->name),
        .first = request->first > 0 ? request->first : 1,
        .last = request->last > 0 ? request->last : UINT64_MAX,
        .events_max = request->events_max,
        .bytes_max = request->bytes_max > 0 ? request->bytes_max : PAGE_BYTES_MAX,
        .is_forward = request->is_forward,
    };
    page->asked_last = page->request.last;
    page->fixed_serial = request->gone_serial;
    look_up(page, read, service, first_window(&page->request));
    return 0;
}

bool page_read_lacks_newest(const struct page_read *page)
{
    return !page->block && !page->request.is_forward && page->asked_last > page->page.version;
}

void page_read_restart(struct page_read *page, struct read *read, const struct service *service)
{
    block_unref(page->block);
    page->block = NULL;
    newest_slices_deinit(&page->gathered);
    page->request.last = page->asked_last;
    page->gone_serial = 0;
    page->fixed_serial = 0;
    page->gaps_skipped = 0;
    look_up(page, read, service, first_window(&page->request));
}

// Takes over the block, which may be NULL.
static int finish(struct page_read *page, struct block *block)
{
    const struct request_page *request = &page->request;
    uint64_t version = page->page.version;
    page->block = block;
    if (!block) {
        page->page = number_page_of(request, version, 0, 0, 0);
        return PAGE_READ_DONE;
    }
    struct bytes slices = block_bytes(block);
    uint64_t reached =
        request->is_forward ? slices_last_number(slices) : slices_first_number(slices);
    page->page = number_page_of(request, version, reached, block->events, block->length);
    return PAGE_READ_DONE;
}

// Makes `read` a read of that kind for the numbers from `first` to the end of the range.
static int prepare_read(const struct page_read *page, struct read *read, enum read_kind kind,
                        uint64_t first)
{
    const struct request_page *request = &page->request;
    const struct filter_entry entry = {.text = request->name, .is_exact = true};
    const struct filter_conditions numbers = {.number_min = first, .number_max = request->last};
    struct reason reason;
    read_deinit(read);
    read_init(read, kind);
    read->bytes_max = request->bytes_max < read->bytes_max ? request->bytes_max : read->bytes_max;
    if (kind == READ_LAST) {
        read->last.count = request->events_max;
    } else {
        assert(kind == READ_CANONICAL);
        read->canonical.events_max = request->events_max;
        read->canonical.slices_only = true;
    }
    return filter_new_with(&entry, 1, &numbers, &read->filter, &reason);
}

// Sets `out` to the series' events up to an id, which need not exist. Like the rows, it includes
// held-back events, so a caller that shows the page must wait for the rows' ids. ERR_MEMORY.
static int vector_through(const struct store_port *port, struct event_id id,
                          struct version_vector *out)
{
    const struct version_vector *held = store_port_vector(port);
    version_vector_clear(out);
    for (uint32_t i = 0; i < held->count; i++) {
        struct version_entry entry = held->entries[i];
        uint64_t counter = id.counter - (entry.actor > id.actor);
        counter = counter < entry.counter ? counter : entry.counter;
        if (entry.actor >= SERIES_ACTOR_MIN && version_vector_set(out, entry.actor, counter)) {
            return ERR_MEMORY;
        }
    }
    store_port_cut_tails(port, out);
    return 0;
}

// Makes the read begin at this id.
static int start_at(struct page_read *page, struct read *read, const struct service *service,
                    struct event_id id)
{
    id.actor--;
    if (vector_through(service->port, id, &page->before)) {
        return ERR_MEMORY;
    }
    return version_vector_copy(&read->lower, &page->before);
}

static int take_rows(struct page_read *page, struct read *read, const struct service *service)
{
    struct request_page *request = &page->request;
    struct number_range *window = &page->window;
    uint64_t version = number_lookup_version(&page->rows);
    request->last = request->last < version ? request->last : version;
    // A backward page keeps the version that it began with, even after it has passed a gap.
    if (request->is_forward || window->last >= request->last) {
        page->page.version = version;
        page->version_id = number_lookup_last_id(&page->rows);
    }
    page->rows_serial = read->view.hides_by;
    if (window->last > version && !request->is_forward && request->first <= version) {
        look_up(page, read, service, first_window(request));
        return 0;
    }
    window->last = window->last < version ? window->last : version;
    if (window->first > window->last) {
        return finish(page, NULL);
    }
    struct event_id begin = number_lookup_id(&page->rows);
    struct event_id end = number_lookup_end_id(&page->rows);
    if (prepare_read(page, read, READ_CANONICAL, window->first) ||
        start_at(page, read, service, begin) || vector_through(service->port, end, &read->upper)) {
        return ERR_MEMORY;
    }
    uint64_t numbers = window->last - window->first + 1;
    read->canonical.skips_index =
        numbers <= request->events_max && end.counter - begin.counter <= numbers * DENSE_COUNTERS;
    return 0;
}

// Prepares the lookup of the gap at the far end of an empty window.
static void look_up_gap(struct page_read *page, struct read *read, const struct service *service)
{
    page->gaps.first = page->request.is_forward ? page->window.last : page->window.first;
    number_lookup_prepare(&page->rows, read, service, page->request.name, page->gaps.first);
    number_lookup_add_gap(&page->rows, &page->trimmed, &page->gaps);
}

// A forward page is the first block of its read.
static int take_forward(struct page_read *page, struct read *read, const struct service *service)
{
    struct block *block = read->block;
    read->block = NULL;
    if (block || (read->done && page->window.last == page->request.last)) {
        return finish(page, block);
    }
    if (read->done) {
        look_up_gap(page, read, service);
    }
    return 0;
}

// The search has no lower bound, so that it ends after `events_max` events.
static int search_older(struct page_read *page, struct read *read, const struct service *service)
{
    page->window.first = page->request.first;
    page->gone_serial = store_port_gone_serial(service->port);
    if (prepare_read(page, read, READ_LAST, 1)) {
        return ERR_MEMORY;
    }
    return version_vector_copy(&read->upper, &page->before);
}

// Returns the trimmed numbers around the far end of the window, or a zeroed range. A trim that is
// newer than the page does not count, because it may have events that the page must still show.
static struct number_range trimmed_range(const struct page_read *page)
{
    if (page->fixed_serial != 0 && number_lookup_trim_serial(&page->rows) > page->fixed_serial) {
        return (struct number_range){0};
    }
    if (page->gaps.first <= page->trimmed.floor) {
        return (struct number_range){1, page->trimmed.floor};
    }
    const struct gap *gap = gaps_find(&page->gaps.gaps, page->gaps.first);
    return gap ? (struct number_range){gap->first, gap->last} : (struct number_range){0};
}

static int take_gap(struct page_read *page, struct read *read, const struct service *service)
{
    struct request_page rest = page->request;
    const struct number_range gap = trimmed_range(page);
    const bool skips = gap.last != 0 && page->gaps_skipped < GAPS_SKIPPED_MAX;
    if (!skips && !rest.is_forward) {
        return search_older(page, read, service);
    }
    if (!skips) {
        look_up(page, read, service, (struct number_range){page->window.last + 1, rest.last});
        return 0;
    }
    page->gaps_skipped++;
    if (rest.is_forward) {
        rest.first = gap.last + 1;
    } else {
        rest.last = gap.first - 1;
    }
    if (rest.first > rest.last) {
        return finish(page, NULL);
    }
    look_up(page, read, service, first_window(&rest));
    return 0;
}

static int take_search(struct page_read *page, struct read *read, const struct service *service)
{
    assert(read->kind == READ_LAST);
    struct event_id found = read->last.first;
    if (!read->done) {
        return 0;
    }
    if (prepare_read(page, read, READ_CANONICAL, page->request.first) ||
        version_vector_copy(&read->upper, &page->before)) {
        return ERR_MEMORY;
    }
    version_vector_clear(&page->before);
    return event_id_is_none(found) ? 0 : start_at(page, read, service, found);
}

static int take_backward(struct page_read *page, struct read *read, const struct service *service)
{
    size_t bytes_max = page->request.bytes_max;
    struct block *block = read->block;
    read->block = NULL;
    if (read->done && block && page->gathered.buffer.length == 0 && block->length <= bytes_max) {
        return finish(page, block);
    }
    if (newest_slices_take(&page->gathered, block, bytes_max)) {
        return ERR_MEMORY;
    }
    if (!read->done) {
        return 0;
    }
    if (newest_slices_copy(&page->gathered, &block)) {
        return ERR_MEMORY;
    }
    // A new removal may have taken the events that the search had found.
    bool is_outdated = page->gone_serial > 0 && page->before.count > 0 &&
                       page->gone_serial != store_port_gone_serial(service->port);
    if (!block && page->window.first > page->request.first) {
        // A later trim may replace the newest event by one above the page's version.
        page->fixed_serial = page->fixed_serial != 0 ? page->fixed_serial : page->rows_serial;
        look_up_gap(page, read, service);
        return 0;
    }
    return !block && is_outdated ? search_older(page, read, service) : finish(page, block);
}

int page_read_advance(struct page_read *page, struct read *read, const struct service *service)
{
    assert(read->result == 0);
    if (read->kind == READ_ROWS) {
        return number_lookup_has_gap(&page->rows) ? take_gap(page, read, service)
                                                  : take_rows(page, read, service);
    }
    if (read->kind == READ_LAST) {
        return take_search(page, read, service);
    }
    assert(read->kind == READ_CANONICAL);
    return page->request.is_forward ? take_forward(page, read, service)
                                    : take_backward(page, read, service);
}
