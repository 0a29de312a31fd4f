// The types of queries: for each, its first read, the reads that follow, and its answer.

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/events/chunk.h"
#include "proto/model/events/slice.h"
#include "proto/model/requests/request_type.h"
#include "server/session/access/access.h"
#include "server/session/node.h"
#include "server/session/query/namespaces_read.h"
#include "server/session/query/query_state.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { STRAND_BYTES = 1 * MIB }; // about, of a reply to STRAND, or one larger produce

static void answer_error(struct query *query, enum wire_error code, const char *text)
{
    session_answer_error(query->session, query->id, code, "%s", text);
}

// Takes over the block, which may be NULL.
static void answer_events(struct query *query, enum request_kind kind, struct block *block)
{
    session_answer(
        query->session,
        &(struct answer){.id = query->id, .kind = request_type_of(kind)->reply, .block = block});
}

static struct block *steal_block(struct read *read)
{
    struct block *block = read->block;
    read->block = NULL;
    return block;
}

// --- GET ---------------------------------------------------------------------------------------

static int get_fill(struct query *query, const struct request *request, struct reason *reason)
{
    read_init(&query->read, READ_EVENT);
    query->read.event.id = request->get.event;
    return 0;
}

// The event is read without a filter, so the session's rights are checked here.
static bool get_is_shown(const struct query *query)
{
    struct bytes rest = query->read.block ? block_bytes(query->read.block) : (struct bytes){0};
    struct slice slice;
    struct event event;
    return slice_next(&rest, &slice) || event_next(&slice.events, &event) ||
           access_shows(query->session, &event);
}

static void get_answer(struct query *query)
{
    const struct event_id id = query->read.event.id;
    if (query->read.result == STORE_NOT_FOUND || !get_is_shown(query)) {
        session_answer_error(query->session, query->id, WIRE_NOT_FOUND,
                             "this node has no event %" PRIu64 ".%u", id.counter, id.actor);
    } else {
        answer_events(query, REQUEST_GET, steal_block(&query->read));
    }
}

// --- LAST --------------------------------------------------------------------------------------

static int last_fill(struct query *query, const struct request *request, struct reason *reason)
{
    last_read_begin(&query->last, &query->read, request->last.events_max);
    return access_filter(query->session, request->last.entries, request->last.entries_count,
                         &(struct filter_conditions){0}, &query->filter, reason);
}

static void last_deinit(struct query *query)
{
    last_read_deinit(&query->last);
}

static int last_advance(struct query *query)
{
    int outcome = last_read_advance(&query->last, &query->read);
    return outcome == LAST_READ_DONE ? QUERY_READ_DONE : outcome;
}

static enum read_result last_result(const struct query *query)
{
    uint64_t count = newest_slices_count(&query->last.gathered);
    if (count == 0) {
        return READ_EMPTY;
    }
    return count < query->last.events_max ? READ_SHORT : READ_FULL;
}

static void last_restart(struct query *query)
{
    read_deinit(&query->read);
    last_read_begin(&query->last, &query->read, query->last.events_max);
}

static void last_answer(struct query *query)
{
    struct block *block;
    if (newest_slices_copy(&query->last.gathered, &block)) {
        answer_error(query, WIRE_BUSY, TEXT_TOO_MANY_EVENTS);
    } else {
        answer_events(query, REQUEST_LAST, block);
    }
}

// --- NEIGHBOR ----------------------------------------------------------------------------------

static void neighbor_begin(struct query *query, int direction)
{
    read_init(&query->read, READ_NEIGHBOR);
    query->read.neighbor.direction = direction;
    query->read.neighbor.position = query->neighbor;
}

static int neighbor_fill(struct query *query, const struct request *request, struct reason *reason)
{
    const struct request_neighbor *neighbor = &request->neighbor;
    query->neighbor = neighbor->which == NEIGHBOR_FIRST ? (struct event_id){0} : neighbor->event;
    neighbor_begin(query, neighbor->which == NEIGHBOR_PREVIOUS ? -1 : 1);
    return access_filter(query->session, neighbor->entries, neighbor->entries_count,
                         &(struct filter_conditions){0}, &query->filter, reason);
}

// A step may pass many events without a match.
static int neighbor_advance(struct query *query)
{
    return query->read.done ? QUERY_READ_DONE : 0;
}

// A trim replaces events only by later ones.
static enum read_result neighbor_result(const struct query *query)
{
    bool is_missing = query->read.result == STORE_NOT_FOUND && query->read.neighbor.direction > 0;
    return is_missing ? READ_EMPTY : READ_FULL;
}

static void neighbor_restart(struct query *query)
{
    int direction = query->read.neighbor.direction;
    read_deinit(&query->read);
    neighbor_begin(query, direction);
}

static void neighbor_answer(struct query *query)
{
    if (query->read.result == STORE_NOT_FOUND) {
        answer_error(query, WIRE_NOT_FOUND, "this node has no matching event");
    } else {
        answer_events(query, REQUEST_NEIGHBOR, steal_block(&query->read));
    }
}

// --- NAMESPACES --------------------------------------------------------------------------------

static int namespaces_fill(struct query *query, const struct request *request,
                           struct reason *reason)
{
    return namespaces_read_prepare(&query->read, &query->filter, query->session,
                                   &request->namespaces, reason);
}

// A step may pass many names that do not match.
static int namespaces_advance(struct query *query)
{
    return query->read.done || query->read.namespaces.rows.length > 0 ? QUERY_READ_DONE : 0;
}

static void namespaces_answer(struct query *query)
{
    assert(query->read.kind == READ_NAMESPACES);
    struct read_namespaces *page = &query->read.namespaces;
    if (buffer_append(&page->rows, buffer_bytes(&page->versions)) ||
        buffer_append(&page->rows, buffer_bytes(&page->flags))) {
        answer_error(query, WIRE_BUSY, "out of memory");
        return;
    }
    struct answer answer = {
        .id = query->id,
        .kind = REPLY_NAMESPACES,
        .code = !query->read.done,
        .versions_length = (uint32_t)page->versions.length,
        .flags_length = (uint32_t)page->flags.length,
        .rows = page->rows,
    };
    page->rows = (struct buffer){0};
    session_answer(query->session, &answer);
}

// --- VERSION -----------------------------------------------------------------------------------

static int version_fill(struct query *query, const struct request *request, struct reason *reason)
{
    return version_lookup_prepare(&query->version, &query->read, query->session, &request->version,
                                  reason);
}

static void version_deinit(struct query *query)
{
    version_lookup_deinit(&query->version);
}

static bool version_is_allowed(const struct query *query)
{
    return version_lookup_is_allowed(&query->version, query->session);
}

static void version_answer(struct query *query)
{
    struct reply_version *version = calloc(1, sizeof *version);
    if (!version) {
        answer_error(query, WIRE_BUSY, "out of memory");
        return;
    }
    version_lookup_answer(&query->version, version);
    version->gone_serial = query->read.view.hides_by;
    struct answer answer = {.id = query->id, .kind = REPLY_VERSION, .version = version};
    session_answer(query->session, &answer);
}

// --- PAGE --------------------------------------------------------------------------------------

static int page_fill(struct query *query, const struct request *request, struct reason *reason)
{
    const struct filter_entry entry = {.text = request->page.name, .is_exact = true};
    int err = access_filter(query->session, &entry, 1, NULL, &query->filter, reason);
    if (err) {
        return err;
    }
    query->as_of_serial = request->page.gone_serial;
    return page_read_begin(&query->page, &query->read, query->session->service, &request->page);
}

static void page_deinit(struct query *query)
{
    page_read_deinit(&query->page);
}

// Unless its view is fixed, a page takes a new one from each lookup of rows.
static bool page_takes_view(const struct query *query)
{
    return query->read.kind == READ_ROWS && query->page.fixed_serial == 0;
}

static int page_advance(struct query *query)
{
    if (page_takes_view(query)) {
        query->as_of_serial = query->read.view.hides_by;
    }
    int outcome = page_read_advance(&query->page, &query->read, query->session->service);
    if (outcome == 0 && page_takes_view(query)) {
        read_age_renew_view(&query->age, query->session);
    }
    return outcome == PAGE_READ_DONE ? QUERY_READ_DONE : outcome;
}

static enum read_result page_result(const struct query *query)
{
    return page_read_lacks_newest(&query->page) ? READ_EMPTY : READ_FULL;
}

static void page_restart(struct query *query)
{
    page_read_restart(&query->page, &query->read, query->session->service);
}

static void page_answer(struct query *query)
{
    struct number_page *page = malloc(sizeof *page);
    if (!page) {
        answer_error(query, WIRE_BUSY, TEXT_TOO_MANY_EVENTS);
        return;
    }
    *page = query->page.page;
    struct answer answer = {
        .id = query->id, .kind = REPLY_EVENTS, .block = query->page.block, .page = page};
    query->page.block = NULL;
    session_answer(query->session, &answer);
}

// --- TIMERS ------------------------------------------------------------------------------------

static int timers_fill(struct query *query, const struct request *request, struct reason *reason)
{
    return timers_read_prepare(&query->timers, &query->read, &query->filter, query->session,
                               &request->timers, reason);
}

static void timers_deinit_query(struct query *query)
{
    timers_read_deinit(&query->timers);
}

static int timers_advance(struct query *query)
{
    return timers_read_continues(&query->timers) ? 0 : QUERY_READ_DONE;
}

static void timers_answer(struct query *query)
{
    timers_read_answer(&query->timers, query->session, query->id);
}

// --- STRAND ------------------------------------------------------------------------------------

static int strand_fill(struct query *query, const struct request *request, struct reason *reason)
{
    if (!query->session->holds_stubs) {
        // A backup reads strand after strand, and could miss both a stub and its successor.
        store_hold_stubs(query->session->service->node->store);
        query->session->holds_stubs = true;
    }
    read_init(&query->read, READ_STRAND);
    query->read.strand.position = (struct event_id){request->strand.after, request->strand.actor};
    query->read.bytes_max = STRAND_BYTES;
    query->read.strand.takes_halves = true;
    return 0;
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

static void strand_answer(struct query *query)
{
    const struct event_id id = query->read.strand.position;
    if (query->read.result == STORE_NOT_FOUND) {
        session_answer_error(query->session, query->id, WIRE_NOT_FOUND,
                             "this node has no chunk that ends with %" PRIu64 ".%u", id.counter,
                             id.actor);
    } else if (!(query->session->features & FEATURE_GONE) && has_thin_chunk(query->read.block)) {
        answer_error(
            query, WIRE_GONE,
            "events were removed from this log, or old checkpoints of subscriptions, and this "
            "client cannot read chunks with holes: use weir backup of this node's version");
    } else {
        answer_events(query, REQUEST_STRAND, steal_block(&query->read));
    }
}

// --- The table ---------------------------------------------------------------------------------

static const struct query_type TYPES[] = {
    [REQUEST_GET] = {.weight = 1, .fill = get_fill, .answer = get_answer},
    [REQUEST_LAST] =
        {
            .weight = SESSION_QUERIES_WEIGHT,
            .awaits_trims = true,
            .fill = last_fill,
            .deinit = last_deinit,
            .advance = last_advance,
            .result = last_result,
            .restart = last_restart,
            .answer = last_answer,
        },
    [REQUEST_NEIGHBOR] =
        {
            .weight = 1,
            .awaits_trims = true,
            .may_end_empty = true,
            .fill = neighbor_fill,
            .advance = neighbor_advance,
            .result = neighbor_result,
            .restart = neighbor_restart,
            .answer = neighbor_answer,
        },
    [REQUEST_NAMESPACES] =
        {
            .weight = SESSION_QUERIES_WEIGHT,
            .fill = namespaces_fill,
            .advance = namespaces_advance,
            .answer = namespaces_answer,
        },
    [REQUEST_VERSION] =
        {
            .weight = 1,
            .has_name = true,
            .fill = version_fill,
            .deinit = version_deinit,
            .is_allowed = version_is_allowed,
            .answer = version_answer,
        },
    [REQUEST_PAGE] =
        {
            .weight = SESSION_QUERIES_WEIGHT,
            .has_name = true,
            .fill = page_fill,
            .deinit = page_deinit,
            .advance = page_advance,
            .result = page_result,
            .restart = page_restart,
            .answer = page_answer,
        },
    [REQUEST_TIMERS] =
        {
            .weight = SESSION_QUERIES_WEIGHT,
            .fill = timers_fill,
            .deinit = timers_deinit_query,
            .advance = timers_advance,
            .answer = timers_answer,
        },
    [REQUEST_STRAND] =
        {
            .weight = SESSION_QUERIES_WEIGHT / 2,
            // A backup gets the events after a seal too, because they may not be stored again yet.
            .reads_stored = true,
            .fill = strand_fill,
            .answer = strand_answer,
        },
};

const struct query_type *query_type_of(enum request_kind kind)
{
    assert(kind < sizeof TYPES / sizeof *TYPES && TYPES[kind].fill);
    return &TYPES[kind];
}
