// Reads the numbered events of a namespace from the newest to the oldest, a page at a time.
#pragma once

#include "proto/model/slice.h"
#include "server/frontend/http/http.h"

struct http_backwards;

// Begins at the number `from`, or at the version if that is lower or `from` is 0. A `limit` of 0
// means all events. Copies the name. NULL: no memory.
struct http_backwards *http_backwards_new(struct bytes name, uint64_t from, uint64_t limit);
void http_backwards_free(struct http_backwards *backwards); // NULL is fine

// Takes the namespace's version, which the caller asks for first.
void http_backwards_set_version(struct http_backwards *backwards, uint64_t version);

// Returns the request for the next page. It points into `backwards`.
struct request_page http_backwards_request(const struct http_backwards *backwards);

// Takes the slices of that page, which must stay until its last event was taken. ERR_INVALID.
int http_backwards_take_page(struct http_backwards *backwards, struct bytes slices) MUST_CHECK;

// Numbers whose events are removed or lost. `last` is 0 if there is no such number.
struct number_gap {
    uint64_t first;
    uint64_t last;
};

// Returns the numbers that are missing before the next event, or before the end.
struct number_gap http_backwards_gap(const struct http_backwards *backwards);
void http_backwards_pass_gap(struct http_backwards *backwards);

struct bytes http_backwards_name(const struct http_backwards *backwards);

// Takes the newest remaining event of the page, as a slice of its own. Returns false if no
// event remains, or if a gap comes first.
bool http_backwards_next(struct http_backwards *backwards, struct slice *slice_out);

bool http_backwards_has_events(const struct http_backwards *backwards); // in the current page
bool http_backwards_has_pages(const struct http_backwards *backwards);  // after the current page
