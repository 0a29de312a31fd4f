// Lists the keys in byte order, page by page, as a step of a command.
#pragma once

#include "server/frontend/resp/key_groups.h"

enum { KEY_PAGE_READY = KEY_GROUPS_READY };

// Zero-initialised, it begins with the first key. The caller may set the first members.
struct key_page {
    const char *pattern; // of fnmatch
    struct buffer after; // the page has the keys after this name; each page advances it
    uint32_t names_max;  // namespaces that a page looks at, and keys with groups
    uint64_t sought;     // if a name has this cursor, the page begins after it, and this becomes 0

    struct buffer keys; // of a finished page: see key_page_next
    bool is_last;

    enum { PAGE_NEW, PAGE_NAMESPACES, PAGE_GROUPS, PAGE_CHECKS } step;
    struct buffer last; // the end of the page's range
    struct key_groups groups;
    size_t checked_bytes; // of `keys`
};

// Submits the next request, and returns as resp_submit. After RESP_AGAIN, from this function or
// from key_page_take, call it again: it continues.
int key_page_start(struct key_page *page, struct resp_call *call) MUST_CHECK;

// Returns KEY_PAGE_READY when the page is finished. Any other result is the handler's.
int key_page_take(struct key_page *page, struct resp_call *call,
                  const struct session_item *item) MUST_CHECK;

// Takes a key off the front of *rest, which begins as the bytes of `keys`. Returns false at the
// end.
bool key_page_next(struct bytes *rest, struct bytes *key_out);

void key_page_deinit(struct key_page *page);
