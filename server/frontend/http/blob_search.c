// Pages of one event lead back from the namespace's version, over the last parts of unfinished
// copies. A subscription then reads the complete copy. The answer ends with the blob's last byte,
// so if that subscription ends first, bytes are missing, and the client's own request looks for
// them in the whole namespace. That request also serves whenever the search fails.

#include "server/frontend/http/blob_search.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "proto/model/numbered/page_walk.h"
#include "server/frontend/http/answer.h"

enum { STEPS_MAX = 64 }; // each reads a part, which may have a mebibyte

struct http_blob_search {
    enum { SEARCHING, READING_COPY, READING_ALL } stage;
    struct http_raw *raw;
    unsigned steps;
    uint64_t number;       // of the part that is asked for; 0: the version
    uint64_t upload_start; // of the last copy, if all are unfinished and of this cluster; or 0
    bool has_subscribed;   // the answer has seen a SUBSCRIBED
    struct request whole;  // the client's request
    uint8_t after[];       // its cursor
};

struct http_blob_search *http_blob_search_new(const struct request *request, struct http_raw *raw)
{
    const struct request_subscribe *asked = &request->subscribe;
    assert(asked->entries_count == 1 && asked->attributes_count == 0);
    assert(asked->start == START_BEGINNING && raw->blob[0] != '\0');
    const struct bytes after = asked->after.cursor;
    struct http_blob_search *search = calloc(1, sizeof *search + after.length);
    if (search == NULL) {
        return NULL;
    }
    search->stage = SEARCHING;
    search->raw = raw;
    search->whole = *request;
    search->whole.subscribe.entries[0].text = bytes_of_text(raw->blob);
    if (after.length > 0) {
        search->whole.subscribe.after.cursor.data = memcpy(search->after, after.data, after.length);
    }
    return search;
}

static int ask_part(const struct http_blob_search *search, struct http *http)
{
    const struct request request = {
        .kind = REQUEST_PAGE,
        .id = search->whole.id,
        .page = {.after = search->whole.subscribe.after,
                 .name = bytes_of_text(search->raw->blob),
                 .last = search->number,
                 .events_max = 1},
    };
    return session_submit(http->session, &request, service_now(http->config.service));
}

int http_blob_search_begin(const struct http_blob_search *search, struct http *http)
{
    return ask_part(search, http);
}

// Reads from the part with this number up to `end`. Without earlier parts and a size, reads all.
static void read_from(struct http_blob_search *search, struct http *http, uint64_t start,
                      enum end_kind end)
{
    struct request request = search->whole;
    search->stage = start > 1 || search->raw->has_size ? READING_COPY : READING_ALL;
    if (search->stage == READING_COPY) {
        request.subscribe.number_min = start;
        request.subscribe.end = end;
    }
    if (session_submit(http->session, &request, service_now(http->config.service)) != 0) {
        http_cut(http);
    }
}

static void read_all(struct http_blob_search *search, struct http *http)
{
    search->raw->has_size = false; // the copy that gave it was broken
    read_from(search, http, 1, search->whole.subscribe.end);
}

// Returns false if the event with this number is gone, or is not a part.
static bool find_part(const struct block *block, uint64_t number, struct blob_part *part_out,
                      bool *is_last_out)
{
    if (block == NULL) {
        return false;
    }
    struct bytes slices = block_bytes(block);
    struct slice slice;
    struct event event;
    if (slices_first_number(slices) != number || slice_next(&slices, &slice) != 0 ||
        event_next(&slice.events, &event) != 0 ||
        !blob_part_read(event.attributes, number, event.data.length, part_out)) {
        return false;
    }
    *is_last_out = part_out->offset + event.data.length == part_out->size;
    return true;
}

static void take_page(struct http_blob_search *search, struct http *http,
                      const struct session_item *item)
{
    const uint64_t number = search->number > 0 ? search->number : item->page->version;
    struct blob_part part;
    bool is_complete = false;
    const bool is_part = find_part(item->block, number, &part, &is_complete);
    block_unref(item->block);
    if (is_complete) {
        http_raw_expect_size(search->raw, part.size);
        read_from(search, http, part.start, END_NOW);
        return;
    }
    if (!is_part || part.is_foreign) {
        search->upload_start = 0; // the steps may miss a complete copy, so a follower reads all
    } else if (search->steps == 0) {
        search->upload_start = part.start;
    }
    search->number = is_part ? blob_step_back(number, part.start, part.is_foreign) : 0;
    if (search->number == 0 && search->whole.subscribe.end == END_NEVER) {
        read_from(search, http, search->upload_start, END_NEVER);
    } else if (search->number == 0 || ++search->steps == STEPS_MAX) {
        read_all(search, http);
    } else if (ask_part(search, http) != 0) {
        http_cut(http);
    }
}

bool http_blob_search_take(struct http_blob_search *search, struct http *http,
                           const struct session_item *item)
{
    const struct reply *head = &item->head;
    if (head->kind == REPLY_EVENTS) {
        take_page(search, http, item);
        return true;
    }
    if (head->kind == REPLY_SUBSCRIBED) {
        const bool is_repeat = search->has_subscribed;
        search->has_subscribed = true;
        return is_repeat;
    }
    if (search->stage == READING_ALL) {
        return false;
    }
    // Another request would wait for the cursor again, or be logged as a second denial.
    const bool may_retry = head->kind == REPLY_ERROR && head->error.code != WIRE_TIMEOUT &&
                           head->error.code != WIRE_DENIED;
    if (may_retry || (head->kind == DELIVERY_END && head->end.reason == END_REACHED)) {
        read_all(search, http);
        return true;
    }
    // The end of a complete copy is not yet the end of the namespace, which HEAD waits for.
    return head->kind == DELIVERY_MARK && search->raw->has_size;
}
