// Reads one page of a namespace's numbered events, forwards or backwards. Its owner submits the
// reads of the store that it prepares.
#pragma once

#include "proto/model/numbered/number_page.h"
#include "server/session/query/newest_slices.h"
#include "server/session/query/number_lookup.h"

// Zero-initialised, it may be begun or deinitialised.
struct page_read {
    struct request_page request; // its name points into `name`
    struct buffer name;
    uint64_t asked_last; // `request.last`, before it was lowered to the version
    struct number_lookup rows;
    struct number_range window;   // the numbers that are being read
    struct version_vector before; // the numbered events before the window
    struct newest_slices gathered;
    uint64_t gone_serial; // backwards: when the search for older events began
    uint64_t rows_serial; // of the last lookup of a window
    // If not 0, the page hides only the removals up to this serial, and its owner must not raise
    // the pinned serial of its reads.
    uint64_t fixed_serial;
    struct trimmed trimmed;  // looked up after an empty window
    struct gaps_window gaps; // the first gap that does not end before that window's far end
    unsigned gaps_skipped;

    // results
    struct number_page page;
    struct block *block;        // the slices, in ascending order; NULL for an empty page
    struct event_id version_id; // of the event that had the last number
};

// Prepares the first read. A page_read may be begun again. ERR_MEMORY.
int page_read_begin(struct page_read *page, struct read *read, const struct service *service,
                    const struct request_page *request) MUST_CHECK;
void page_read_deinit(struct page_read *page);

// Whether a finished page should have begun with the namespace's newest event, but is empty.
bool page_read_lacks_newest(const struct page_read *page);

// Prepares the first read again, and drops the results.
void page_read_restart(struct page_read *page, struct read *read, const struct service *service);

// Takes a read that has succeeded. Returns 0 if `read` must be submitted again, PAGE_READ_DONE if
// the results are set, or ERR_MEMORY.
enum { PAGE_READ_DONE = 1 };
int page_read_advance(struct page_read *page, struct read *read,
                      const struct service *service) MUST_CHECK;
