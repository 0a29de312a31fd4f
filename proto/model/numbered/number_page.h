// The range that a page of numbered events covers, and the request for the next page.
#pragma once

#include "proto/model/numbered/number_range.h"
#include "proto/model/requests/request.h"

enum { PAGE_BYTES_MAX = 16 * 1024 * 1024 };

struct number_page {
    uint64_t version; // of the namespace
    // The page accounts for these numbers: it has their events, and the others are gone. No gap is
    // split between two pages.
    struct number_range covered;
    struct number_range rest; // the part of the request's range that is left to read
    uint32_t events_fitting;  // a good `events_max` for the next page
    bool is_forward;
};

// Describes the answer to `request`. It has `count` events in `bytes` bytes, and `reached` is the
// number of the last of them in the direction of reading.
struct number_page number_page_of(const struct request_page *request, uint64_t version,
                                  uint64_t reached, uint32_t count, size_t bytes);

// Makes `request` ask for the page after `page`, with at most `events_max` events. Returns false if
// the range is read, or if `events_max` is 0.
bool number_page_continue(const struct number_page *page, uint64_t events_max,
                          struct request_page *request);

// Takes the numbers up to and including `number` off the page's covered range, in the direction of
// reading. Returns the gap before that number. The number 0 takes the gap at the end of the page.
struct number_range number_page_pass(struct number_page *page, uint64_t number);
