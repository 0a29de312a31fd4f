// A read of a namespace's numbered events from the newest to the oldest.
#pragma once

#include "proto/model/events/block.h"
#include "proto/model/numbered/page_walk.h"

struct http;

struct http_backwards {
    struct request_page request; // for the next page; its name points into `name`
    bool has_pages;              // after the current page
    uint64_t left;               // events after the current page, until the limit is reached
    struct page_walk walk;       // through the current page
    uint8_t name[];
};

// Begins at the number `from`, or at the version if that is lower or `from` is 0. A `limit` of 0
// means all events. Copies the name. NULL: no memory.
struct http_backwards *http_backwards_new(struct bytes name, uint64_t from, uint64_t limit);
void http_backwards_free(struct http_backwards *backwards); // NULL is fine

// Submits `request`. If that fails, cuts the answer off.
void http_backwards_ask_page(const struct http_backwards *backwards, struct http *http);

// Takes the answer to `request`. Its block, which may be NULL, must stay during the walk.
// ERR_MEMORY.
int http_backwards_take_page(struct http_backwards *backwards, const struct number_page *page,
                             const struct block *block) MUST_CHECK;
