// A query is one read of the store, or a few in sequence, and one reply. Few of a session run at
// once, by weight, and none is started while the session has much to send: so what they hold in
// memory is bounded however many are asked for.
//
// The last N are found from the end, then read forward from the first of them. Where they are more
// than a reply holds, the oldest are left out. A page of numbers is read the same way, but the
// index's rows say where it begins and ends.

#include "server/session/query.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/chunk.h"
#include "proto/model/request_type.h"
#include "proto/model/slice.h"
#include "server/session/access.h"
#include "server/session/node.h"
#include "server/session/number_lookup.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/stripping.h"
#include "server/session/version_lookup.h"
#include "server/session/waiter.h"

enum {
    LAST_BYTES_MAX = 16 * MIB, // of the reply to LAST, or one larger event
    LAST_RESTARTS_MAX = 3,     // after removals; then the reply may have fewer events
    // A page is read without the index if its ids span at most so many counters for each number.
    PAGE_DENSE_COUNTERS = 32,
    STRAND_BYTES = 1 * MIB, // about, of a reply to STRAND, or one larger produce
};

struct query {
    struct session *session;
    struct list_node link;       // of the session's queries
    struct list_node queue_link; // of those not started
    uint64_t id;
    enum request_kind kind;
    uint32_t weight;
    bool is_running;
    struct waiter waiter;
    struct read read;
    struct filter *filter;        // NULL for GET, STRAND and VERSION
    struct buffer gathered;       // LAST: slices
    size_t gathered_start;        // LAST: what is before it was left out
    uint64_t gone_serial;         // when the bounds were set
    uint32_t events_max;          // LAST
    uint32_t restarts;            // LAST
    struct version_vector before; // PAGE: everything before its first number
    struct buffer name;           // PAGE: the namespace
    union {
        struct version_lookup version;
        struct {
            struct number_lookup first;
            uint64_t from; // 0: the page has the last numbers up to `last`
            uint64_t last; // 0: not known yet
            uint32_t events_max;
            bool has_skipped; // it looks beyond its numbers, because they are all gone
        } page;
    };
};

// --- Life --------------------------------------------------------------------------------------

static void query_free(struct query *query)
{
    waiter_deinit(&query->waiter);
    read_deinit(&query->read);
    filter_unref(query->filter);
    buffer_deinit(&query->gathered);
    version_vector_deinit(&query->before);
    buffer_deinit(&query->name);
    if (query->kind == REQUEST_VERSION) {
        version_lookup_deinit(&query->version);
    }
    free(query);
}

static void query_end(struct query *query)
{
    struct session *session = query->session;
    list_remove(&query->link);
    list_remove(&query->queue_link);
    session->queries_count--;
    if (query->is_running) {
        session->queries_weight -= query->weight;
    }
    query_free(query);
    session_relieve(session);
}

static void query_refuse(struct query *query, enum wire_error code, const char *text)
{
    session_answer_error(query->session, query->id, code, "%s", text);
    query_end(query);
}

void queries_close(struct session *session)
{
    if (session->holds_stubs) {
        store_release_stubs(session->service->node->store);
        session->holds_stubs = false;
    }
    LIST_FOR_EACH(&session->queries, link)
    {
        struct query *query = container_of(link, struct query, link);
        if (!query->is_running) {
            query_end(query);
        }
    }
}

// --- Running -----------------------------------------------------------------------------------

static void query_launch(struct query *query)
{
    session_launched(query->session);
    service_read(query->session->service, &query->read, READ_OF_QUERY);
}

// What is visible at this moment bounds the whole query. ERR_MEMORY.
static int query_prepare(struct query *query)
{
    const struct service *service = query->session->service;
    query->read.filter = query->filter ? filter_ref(query->filter) : NULL;
    query->read.ordinal_end = service->ordinal;
    query->gone_serial = store_port_gone_serial(service->port);
    query->read.slices_only = true;
    query->read.tells_versions = query->kind == REQUEST_NAMESPACES &&
                                 session_takes_numbers(query->session) &&
                                 service_may_hold_numbers(service);
    return version_vector_copy(&query->read.upper, store_port_vector(service->port));
}

void queries_start(struct session *session)
{
    struct list_node *link;
    while (session->answer_bytes < SESSION_OUT_BYTES_MAX &&
           (link = list_first(&session->queries_queued)) != NULL) {
        struct query *query = container_of(link, struct query, queue_link);
        if (session->queries_weight + query->weight > SESSION_QUERIES_WEIGHT) {
            return;
        }
        if (query_prepare(query)) {
            query_refuse(query, WIRE_BUSY, "out of memory");
            continue;
        }
        list_remove(&query->queue_link);
        query->is_running = true;
        session->queries_weight += query->weight;
        query_launch(query);
    }
}

static void query_resolved(struct waiter *waiter, int result)
{
    struct query *query = container_of(waiter, struct query, waiter);
    struct session *session = query->session;
    if (result == ERR_CLOSED) {
        query_refuse(query, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if (result == ERR_TIMEOUT) {
        query_refuse(query, WIRE_TIMEOUT, TEXT_AFTER_LATE);
    } else {
        list_append(&session->queries_queued, &query->queue_link);
        queries_start(session);
    }
}

// --- Results -----------------------------------------------------------------------------------

static void answer_events(struct query *query, struct block *block)
{
    struct answer answer = {
        .id = query->id, .kind = request_type_of(query->kind)->reply, .block = block};
    session_answer(query->session, &answer);
    query_end(query);
}

static void answer_version(struct query *query)
{
    struct reply_version *version = calloc(1, sizeof *version);
    if (!version) {
        query_refuse(query, WIRE_BUSY, "out of memory");
        return;
    }
    version_lookup_answer(&query->version, version);
    struct answer answer = {.id = query->id, .kind = REPLY_VERSION, .version = version};
    session_answer(query->session, &answer);
    query_end(query);
}

static void answer_namespaces(struct query *query)
{
    if (buffer_append(&query->read.names, buffer_bytes(&query->read.versions)) ||
        buffer_append(&query->read.names, buffer_bytes(&query->read.flags))) {
        query_refuse(query, WIRE_BUSY, "out of memory");
        return;
    }
    struct answer answer = {
        .id = query->id,
        .kind = REPLY_NAMESPACES,
        .code = !query->read.done,
        .versions_length = (uint32_t)query->read.versions.length,
        .flags_length = (uint32_t)query->read.flags.length,
        .rows = query->read.names,
    };
    query->read.names = (struct buffer){0};
    session_answer(query->session, &answer);
    query_end(query);
}

static void answer_not_found(struct query *query)
{
    const struct event_id *id = &query->read.position;
    if (query->kind == REQUEST_GET) {
        session_answer_error(query->session, query->id, WIRE_NOT_FOUND,
                             "this node has no event %" PRIu64 ".%u", id->counter, id->actor);
        query_end(query);
    } else if (query->kind == REQUEST_STRAND) {
        session_answer_error(query->session, query->id, WIRE_NOT_FOUND,
                             "this node has no chunk that ends with %" PRIu64 ".%u", id->counter,
                             id->actor);
        query_end(query);
    } else {
        query_refuse(query, WIRE_NOT_FOUND, "this node has no matching event");
    }
}

// The first of the last N is known: read on from there. ERR_MEMORY.
static int last_begin_reading(struct query *query, struct event_id found)
{
    struct version_vector upper = query->read.upper;
    query->read.upper = (struct version_vector){0};
    read_deinit(&query->read);
    if (event_id_is_none(found)) {
        read_init(&query->read, READ_CANONICAL);
    } else {
        read_init(&query->read, READ_START);
        query->read.start = IS_PLANTED(PLANTED_LAST_ONE_SHORT) ? START_AFTER_ID : START_FROM_ID;
        query->read.position = found;
    }
    query->read.upper = upper;
    query->read.filter = filter_ref(query->filter);
    query->read.slices_only = true;
    return 0;
}

static uint64_t page_first_number(const struct query *query)
{
    if (query->page.from > 0) {
        return query->page.from;
    }
    uint64_t last = query->page.last;
    return last > query->page.events_max ? last - query->page.events_max + 1 : 1;
}

static uint64_t page_end_number(const struct query *query)
{
    uint64_t last = query->page.last > 0 ? query->page.last : UINT64_MAX;
    uint64_t first = page_first_number(query);
    bool is_cut = query->page.from > 0 && !query->page.has_skipped && first <= last &&
                  last - first >= query->page.events_max;
    return is_cut ? first + query->page.events_max - 1 : last;
}

static void page_prepare_lookup(struct query *query)
{
    number_lookup_prepare(&query->page.first, &query->read, query->session->service,
                          buffer_bytes(&query->name), page_first_number(query));
    number_lookup_add_end(&query->page.first, &query->read, page_end_number(query));
}

// Makes the filter select the numbers from `first` to the page's last. ERR_MEMORY.
static int page_set_filter(struct query *query, uint64_t first)
{
    const struct filter_entry entry = {.text = buffer_bytes(&query->name), .is_exact = true};
    const struct filter_conditions numbers = {.number_min = first, .number_max = query->page.last};
    struct filter *filter;
    struct reason reason;
    int err = filter_new_with(&entry, 1, &numbers, &filter, &reason);
    if (err) {
        return err;
    }
    filter_unref(query->filter);
    query->filter = filter;
    return 0;
}

// All numbers of the page are gone, so it takes the last events before them. ERR_MEMORY.
static int page_skip_gone(struct query *query)
{
    int err = page_set_filter(query, 1);
    if (err) {
        return err;
    }
    query->page.has_skipped = true;
    read_deinit(&query->read);
    read_init(&query->read, READ_LAST);
    query->read.filter = filter_ref(query->filter);
    query->read.events_max = query->page.events_max;
    return version_vector_copy(&query->read.upper, &query->before);
}

// Sets `out` to the series' events in `held` up to an id, which need not exist. ERR_MEMORY.
static int vector_through(const struct version_vector *held, struct event_id id,
                          struct version_vector *out)
{
    version_vector_clear(out);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < held->count; i++) {
        struct version_entry entry = held->entries[i];
        uint64_t counter = id.counter - (entry.actor > id.actor);
        counter = counter < entry.counter ? counter : entry.counter;
        err = entry.actor >= SERIES_ACTOR_MIN ? version_vector_set(out, entry.actor, counter) : 0;
    }
    return err;
}

// The rows have answered. Positive: the page is empty. ERR_MEMORY.
static int page_begin_reading(struct query *query)
{
    uint64_t version = number_lookup_version(&query->page.first);
    bool is_lowered = query->page.last == 0 || query->page.last > version;
    query->page.last = is_lowered ? version : query->page.last;
    if (page_first_number(query) > query->page.last) {
        return 1;
    }
    if (is_lowered && query->page.from == 0) {
        page_prepare_lookup(query);
        return 0;
    }
    const struct version_vector *held = store_port_vector(query->session->service->port);
    struct event_id before = number_lookup_id(&query->page.first);
    before.actor--;
    struct event_id end = number_lookup_end_id(&query->page.first);
    struct read *read = &query->read;
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    if (page_set_filter(query, page_first_number(query)) ||
        vector_through(held, before, &query->before) ||
        version_vector_copy(&read->lower, &query->before) ||
        vector_through(held, end, &read->upper)) {
        return ERR_MEMORY;
    }
    uint64_t numbers = page_end_number(query) - page_first_number(query) + 1;
    read->skips_index = numbers <= query->page.events_max &&
                        end.counter - before.counter <= numbers * PAGE_DENSE_COUNTERS;
    read->events_max = query->page.events_max;
    read->filter = filter_ref(query->filter);
    read->slices_only = true;
    return 0;
}

static bool is_forward_page(const struct query *query)
{
    return query->kind == REQUEST_PAGE && query->page.from > 0;
}

// All numbers of a forward page are gone, so it takes the first events after them. Returns 1 if the
// range has no further numbers.
static int page_look_further(struct query *query)
{
    uint64_t end = page_end_number(query);
    if (end == query->page.last) {
        return 1;
    }
    query->page.from = end + 1;
    query->page.has_skipped = true;
    page_prepare_lookup(query);
    return 0;
}

static int last_begin_gathering(struct query *query)
{
    struct version_vector upper = query->read.upper;
    struct version_vector lower = query->read.vector;
    query->read.upper = (struct version_vector){0};
    query->read.vector = (struct version_vector){0};
    read_deinit(&query->read);
    read_init(&query->read, READ_CANONICAL);
    query->read.upper = upper;
    query->read.lower = lower;
    if (query->kind == REQUEST_PAGE) {
        query->read.events_max = query->page.events_max;
    }
    query->read.filter = filter_ref(query->filter);
    query->read.slices_only = true;
    return 0;
}

// Leaves out the oldest slices while there is too much; the newest stays, however large.
static void last_trim(struct query *query)
{
    if (query->gathered.data == NULL) {
        return;
    }
    struct bytes rest = bytes_of(query->gathered.data + query->gathered_start,
                                 query->gathered.length - query->gathered_start);
    while (rest.length > LAST_BYTES_MAX) {
        struct bytes behind = rest;
        struct slice slice;
        int err = slice_next(&behind, &slice);
        assert(err == 0);
        if (behind.length == 0) {
            break;
        }
        rest = behind;
    }
    query->gathered_start = query->gathered.length - rest.length;
    if (query->gathered_start > LAST_BYTES_MAX) {
        buffer_consume(&query->gathered, query->gathered_start);
        query->gathered_start = 0;
    }
}

static int last_gather(struct query *query)
{
    struct block *block = query->read.block;
    if (!block) {
        return 0;
    }
    assert(block->kind == BLOCK_SLICES);
    int err = buffer_append(&query->gathered, block_bytes(block));
    block_unref(block);
    query->read.block = NULL;
    return err;
}

// A removal between the steps may have taken events that the search had counted.
static bool last_may_be_short(const struct query *query)
{
    if (query->kind != REQUEST_LAST || query->restarts == LAST_RESTARTS_MAX ||
        query->gone_serial == store_port_gone_serial(query->session->service->port)) {
        return false;
    }
    struct bytes rest = buffer_bytes(&query->gathered);
    struct slice slice;
    uint64_t events = 0;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        events += slice.count;
    }
    return events < query->events_max;
}

static int last_restart(struct query *query)
{
    query->restarts++;
    query->gathered_start = 0;
    buffer_clear(&query->gathered);
    read_deinit(&query->read);
    read_init(&query->read, READ_LAST);
    query->read.events_max = query->events_max;
    return query_prepare(query);
}

// Positive: the reply is complete.
static int last_advance(struct query *query)
{
    if (query->read.kind == READ_LAST) {
        return query->read.done ? last_begin_reading(query, query->read.found) : 0;
    }
    if (query->read.kind == READ_ROWS) {
        return page_begin_reading(query);
    }
    if (query->read.kind == READ_START) {
        return last_begin_gathering(query);
    }
    assert(query->read.kind == READ_CANONICAL);
    int err = last_gather(query);
    if (err) {
        return err;
    }
    last_trim(query);
    if (!query->read.done) {
        return 0;
    }
    if (is_forward_page(query)) {
        return page_look_further(query);
    }
    if (last_may_be_short(query)) {
        return last_restart(query);
    }
    bool is_all_gone = query->kind == REQUEST_PAGE && query->gathered.length == 0 &&
                       !query->page.has_skipped && page_first_number(query) > 1;
    return is_all_gone ? page_skip_gone(query) : 1;
}

static void last_completed(struct query *query)
{
    int outcome = last_advance(query);
    if (outcome == 0) {
        query_launch(query);
        return;
    }
    size_t length = query->gathered.length - query->gathered_start;
    struct block *block = outcome > 0 && length > 0 ? block_new(BLOCK_SLICES, length) : NULL;
    if (outcome < 0 || (length > 0 && !block)) {
        query_refuse(query, WIRE_BUSY, "out of memory: ask for fewer events");
        return;
    }
    if (block) {
        memcpy(block->data, query->gathered.data + query->gathered_start, length);
        block->length = length;
    }
    answer_events(query, block);
}

static bool has_thin_chunk(const struct block *block)
{
    struct chunk_header header = {0};
    for (size_t at = 0; block && at < block->length && header.gone == 0;) {
        chunk_header_load(block->data + at, &header);
        at += CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    }
    return header.gone != 0;
}

static void query_succeeded(struct query *query)
{
    struct block *block = query->read.block;
    // A forward page is the first block of its read.
    bool is_page_read = is_forward_page(query) && block;
    if (query->kind == REQUEST_LAST || (query->kind == REQUEST_PAGE && !is_page_read)) {
        last_completed(query);
    } else if (query->kind == REQUEST_VERSION) {
        answer_version(query);
    } else if (query->kind == REQUEST_NEIGHBOR && !query->read.done) {
        query_launch(query); // a long way without a match
    } else if (query->kind == REQUEST_STRAND && !(query->session->features & FEATURE_GONE) &&
               has_thin_chunk(block)) {
        query_refuse(query, WIRE_GONE,
                     "events were removed from this log, and this client cannot read chunks with "
                     "holes: use weir backup of version " WEIR_VERSION " or later");
    } else if (query->kind != REQUEST_NAMESPACES) {
        query->read.block = NULL;
        answer_events(query, block);
    } else if (!query->read.done && query->read.names.length == 0) {
        query_launch(query); // a long stretch of names that do not match
    } else {
        answer_namespaces(query);
    }
}

// What its session may read may have changed meanwhile.
static bool is_allowed(const struct query *query)
{
    if (query->kind == REQUEST_VERSION) {
        return version_lookup_is_allowed(&query->version, query->session);
    }
    return !query->session->rights || !query->filter ||
           access_covers(query->session, query->filter);
}

// Of GET, whose event has come without a filter.
static bool is_shown(const struct query *query)
{
    struct bytes rest = query->read.block ? block_bytes(query->read.block) : (struct bytes){0};
    struct slice slice;
    struct event event;
    return query->kind != REQUEST_GET || slice_next(&rest, &slice) ||
           event_next(&slice.events, &event) || access_shows(query->session, &event);
}

void query_completed(struct read *read)
{
    struct query *query = container_of(read, struct query, read);
    struct session *session = query->session;
    int result = query->read.result;
    if (session->is_closed) {
        query_end(query);
    } else if (!is_allowed(query)) {
        query_refuse(query, WIRE_DENIED, "this token has no right to read that any more");
    } else if (result == STORE_NOT_FOUND || (result == 0 && !is_shown(query))) {
        answer_not_found(query);
    } else if (result < 0) {
        query_refuse(query, wire_error_of(result), query->read.reason.text);
    } else {
        query_succeeded(query);
    }
    if (!session->is_closed) {
        queries_start(session);
    }
    session_landed(session);
}

// --- Requests ----------------------------------------------------------------------------------

static int read_of_neighbor(struct read *read, const struct request_neighbor *neighbor)
{
    read->direction = neighbor->which == NEIGHBOR_PREVIOUS ? -1 : 1;
    if (neighbor->which != NEIGHBOR_FIRST) {
        read->position = neighbor->event;
    }
    return 0;
}

static int read_of_namespaces(struct read *read, const struct request_namespaces *namespaces)
{
    read->page_max = namespaces->page_max > 0 && namespaces->page_max < NAMESPACES_PAGE_MAX
                         ? namespaces->page_max
                         : NAMESPACES_PAGE_MAX;
    return buffer_append(&read->after_name, namespaces->after_name);
}

static struct event_id strand_position(const struct request_strand *strand)
{
    return (struct event_id){.counter = strand->after, .actor = strand->actor};
}

static int fill_page(struct query *query, const struct request_page *page, struct reason *reason)
{
    const struct filter_entry entry = {.text = page->name, .is_exact = true};
    int err = access_filter(query->session, &entry, 1, NULL, &query->filter, reason);
    if (err) {
        return err;
    }
    if (buffer_append(&query->name, page->name)) {
        return ERR_MEMORY;
    }
    query->page.from = page->first;
    query->page.last = page->last;
    query->page.events_max = page->events_max;
    page_prepare_lookup(query);
    return 0;
}

// Fills the filter and the read of a request of that kind. ERR_INVALID, ERR_LIMIT: the filter is
// none, with a reason; ERR_DENIED, too; ERR_MEMORY.
static int query_fill(struct query *query, const struct request *request, struct reason *reason)
{
    const struct session *session = query->session;
    const struct filter_conditions all = {0};
    if (request->kind == REQUEST_GET) {
        read_init(&query->read, READ_EVENT);
        query->read.position = request->get.event;
        return 0;
    }
    if (request->kind == REQUEST_LAST) {
        read_init(&query->read, READ_LAST);
        query->read.events_max = query->events_max = request->last.events_max;
        return access_filter(session, request->last.entries, request->last.entries_count, &all,
                             &query->filter, reason);
    }
    if (request->kind == REQUEST_NEIGHBOR) {
        read_init(&query->read, READ_NEIGHBOR);
        int err = read_of_neighbor(&query->read, &request->neighbor);
        return err ? err
                   : access_filter(session, request->neighbor.entries,
                                   request->neighbor.entries_count, &all, &query->filter, reason);
    }
    if (request->kind == REQUEST_NAMESPACES) {
        const struct filter_entry pattern = {.text = request->namespaces.pattern};
        read_init(&query->read, READ_NAMESPACES);
        int err = read_of_namespaces(&query->read, &request->namespaces);
        return err ? err
                   : access_filter(session, &pattern, pattern.text.length > 0, NULL, &query->filter,
                                   reason);
    }
    if (request->kind == REQUEST_VERSION) {
        return version_lookup_prepare(&query->version, &query->read, session, &request->version,
                                      reason);
    }
    if (request->kind == REQUEST_PAGE) {
        return fill_page(query, &request->page, reason);
    }
    assert(request->kind == REQUEST_STRAND);
    if (!query->session->holds_stubs) {
        // A backup reads strand after strand, and could miss both a stub and its successor.
        store_hold_stubs(session->service->node->store);
        query->session->holds_stubs = true;
    }
    read_init(&query->read, READ_STRAND);
    query->read.position = strand_position(&request->strand);
    query->read.bytes_max = STRAND_BYTES;
    query->read.takes_halves = true;
    return 0;
}

// What is wrong with the arguments, or NULL.
static const char *arguments_are_wrong(const struct request *request, enum wire_error *code_out)
{
    *code_out = WIRE_INVALID_ARGUMENT;
    uint32_t events_max = request->kind == REQUEST_LAST   ? request->last.events_max
                          : request->kind == REQUEST_PAGE ? request->page.events_max
                                                          : 1;
    if (events_max == 0 || events_max > LAST_EVENTS_MAX) {
        return "the number of last events must be from 1 to 65536";
    }
    if (request->kind == REQUEST_VERSION && request->version.producer.length > PRODUCER_BYTES_MAX) {
        return "a producer's name has at most 255 bytes";
    }
    if (request->kind == REQUEST_NAMESPACES &&
        (request->namespaces.page_max > NAMESPACES_PAGE_MAX ||
         request->namespaces.after_name.length > NAMESPACE_BYTES_MAX)) {
        return "a page has at most 1000 namespaces, and starts after a name of at most 1024 bytes";
    }
    struct event_id id = {.counter = 1, .actor = 1};
    if (request->kind == REQUEST_GET) {
        id = request->get.event;
    } else if (request->kind == REQUEST_NEIGHBOR && request->neighbor.which != NEIGHBOR_FIRST) {
        id = request->neighbor.event;
    } else if (request->kind == REQUEST_STRAND) {
        id = strand_position(&request->strand);
        id.counter += id.counter == 0; // from the first
    }
    *code_out = WIRE_INVALID_ID;
    bool is_id = id.actor > 0 && id.counter > 0 && id.counter <= COUNTER_MAX;
    return is_id ? NULL : "an event id has a counter from 1 to 2^63-1 and an actor from 1 to 65535";
}

static struct query *query_new(struct session *session, const struct request *request)
{
    struct query *query = calloc(1, sizeof *query);
    if (!query) {
        return NULL;
    }
    query->session = session;
    query->id = request->id;
    query->kind = request->kind;
    bool is_small = request->kind == REQUEST_GET || request->kind == REQUEST_NEIGHBOR ||
                    request->kind == REQUEST_VERSION;
    query->weight = is_small                          ? 1
                    : request->kind == REQUEST_STRAND ? SESSION_QUERIES_WEIGHT / 2
                                                      : SESSION_QUERIES_WEIGHT;
    waiter_init(&query->waiter, session, query_resolved);
    list_init(&query->link);
    list_init(&query->queue_link);
    list_append(&session->queries, &query->link);
    session->queries_count++;
    return query;
}

void query_submit(struct session *session, const struct request *request)
{
    enum wire_error code;
    const char *wrong = arguments_are_wrong(request, &code);
    if (wrong) {
        session_answer_error(session, request->id, code, "%s", wrong);
        return;
    }
    struct query *query = query_new(session, request);
    if (!query) {
        session_answer_error(session, request->id, WIRE_BUSY, "out of memory");
        return;
    }
    struct reason reason;
    int err = query_fill(query, request, &reason);
    if (err) {
        bool has_name = request->kind == REQUEST_VERSION || request->kind == REQUEST_PAGE;
        query_refuse(query,
                     err == ERR_MEMORY   ? WIRE_BUSY
                     : err == ERR_DENIED ? WIRE_DENIED
                     : has_name          ? WIRE_INVALID_NAMESPACE
                                         : WIRE_INVALID_GLOB,
                     err == ERR_MEMORY ? "out of memory" : reason.text);
        return;
    }
    const struct request_after after = request_after_of(request);
    err = waiter_take_after(&query->waiter, &after);
    if (err == ERR_INVALID) {
        query_refuse(query, WIRE_INVALID_CURSOR, TEXT_AFTER_INVALID);
    } else if (err == 0 && waiter_is_covered(&query->waiter)) {
        query_resolved(&query->waiter, 0);
    } else if (err || waiter_begin(&query->waiter)) {
        query_refuse(query, WIRE_BUSY, "out of memory");
    }
}
