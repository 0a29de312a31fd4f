// The positions are read when somebody asks, so copying pays nothing for them, and a removed
// position takes its link out of the list. A table is used again for a multiple of the time that
// its read took. Any holder of a link's token can write a position, so all its members are checked.
//
// Without an index the read scans the whole log, and it can fail at damage. That must not hide the
// other followers, so one row stands for all links until a read has succeeded.

#include "server/durable/incoming_links.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/bookmark_name.h"
#include "proto/model/subscriptions/follower_names.h"
#include "proto/text/json_members.h"
#include "proto/text/parse.h"
#include "server/durable/groups_state.h"

enum {
    TABLE_MAX = 16384,
    STEP_BYTES = 64 * 1024, // parsed in one turn of the loop
    CHEAP_STEPS_MAX = 4,
    PAUSE_FACTOR = 50,
    PAUSE_FACTOR_MIN = 4, // for a read that is so slow that the interval of reports is no limit
    WAIT_MS = 5000,
    HEARTBEATS_MISSED = 3,
};

#define ALL_LINKS_NAME LINK_BOOKMARK_PREFIX "*" INCOMING_SUFFIX

#define TEXT_INVALID                                                                               \
    "its newest event in " LINK_FOLDER " is not a position: reset the link, or remove that "       \
    "namespace"
#define TEXT_UNREAD                                                                                \
    "this node has not been able to read the positions in " LINK_FOLDER " yet: try again, or ask " \
    "another node"

struct incoming_read {
    struct groups *groups;
    struct read read;
    struct buffer table;
    uint32_t omitted_count;
    uint64_t steps;
    struct instant begun;
    bool may_lack_events;
};

// --- The table ---------------------------------------------------------------------------------

static size_t count_of(const struct buffer *table)
{
    return table->length / sizeof(struct incoming_link);
}

static int compare_links(const void *a, const void *b)
{
    return bytes_compare(incoming_link_name(a), incoming_link_name(b));
}

static int compare_name(const void *name, const void *link)
{
    return bytes_compare(*(const struct bytes *)name, incoming_link_name(link));
}

const struct incoming_link *incoming_links_at(const struct incoming_links *links, size_t index)
{
    const struct incoming_link *first = (const void *)links->table.data;
    return index < count_of(&links->table) ? first + index : NULL;
}

const struct incoming_link *incoming_links_find(const struct incoming_links *links,
                                                struct bytes name)
{
    size_t count = count_of(&links->table);
    return count > 0 ? bsearch(&name, links->table.data, count, sizeof(struct incoming_link),
                               compare_name)
                     : NULL;
}

bool incoming_links_own_name(struct groups *groups, struct bytes name)
{
    const struct bytes suffix = bytes_of_text(INCOMING_SUFFIX);
    if (!name_is_link_bookmark(name) || name.length >= INCOMING_NAME_SIZE ||
        !bytes_equal(bytes_of(name.data + name.length - suffix.length, suffix.length), suffix)) {
        return false;
    }
    const struct durable *durable = durable_find(groups, name);
    return !durable || durable->follower.kind == FOLLOWER_NONE;
}

struct bytes incoming_link_namespace(const struct incoming_link *link,
                                     char room[INCOMING_NAMESPACE_SIZE])
{
    size_t length = strlen(link->name) - strlen(LINK_BOOKMARK_PREFIX INCOMING_SUFFIX);
    (void)snprintf(room, INCOMING_NAMESPACE_SIZE, LINK_FOLDER "/%.*s", (int)length,
                   link->name + strlen(LINK_BOOKMARK_PREFIX));
    return bytes_of_text(room);
}

// --- Positions ---------------------------------------------------------------------------------

struct position_reader {
    struct incoming_link *link;
    bool has_source;
    bool has_cursor;
};

static void keep_remark(struct incoming_link *link, enum incoming_remark remark, struct bytes text)
{
    if (text.length > 0 && remark > link->remark) {
        link->remark = remark;
        link->text_length = (uint32_t)follower_clean_reason(text, link->text).length;
    }
}

static int read_number(struct bytes value, uint64_t max, uint64_t *number_out)
{
    char text[sizeof "18446744073709551615"] = "";
    if (value.length == 0 || value.length >= sizeof text) {
        return ERR_INVALID;
    }
    memcpy(text, value.data, value.length);
    return parse_number(text, 0, max, number_out) ? 0 : ERR_INVALID;
}

// client-cli/link/link_position.c writes the members.
static int read_member(void *context, struct bytes name, struct bytes value)
{
    struct position_reader *reader = context;
    struct incoming_link *link = reader->link;
    reader->has_source |= bytes_equal(name, bytes_of_text("source"));
    reader->has_cursor |= bytes_equal(name, bytes_of_text("cursor"));
    if (bytes_equal(name, bytes_of_text("stuck"))) {
        keep_remark(link, INCOMING_STUCK, value);
    } else if (bytes_equal(name, bytes_of_text("skip_reason"))) {
        keep_remark(link, INCOMING_SKIPPING, value);
    } else if (bytes_equal(name, bytes_of_text("partial"))) {
        keep_remark(link, INCOMING_PARTIAL, value);
    } else if (bytes_equal(name, bytes_of_text("skipped"))) {
        return read_number(value, INT64_MAX, &link->skipped);
    } else if (bytes_equal(name, bytes_of_text("skipped_in_row"))) {
        return read_number(value, INT64_MAX, &link->skipped_in_row);
    } else if (bytes_equal(name, bytes_of_text("skipping_ms"))) {
        return read_number(value, INT64_MAX, &link->skipping_ms);
    } else if (bytes_equal(name, bytes_of_text("heartbeat_ms"))) {
        return read_number(value, INT64_MAX / HEARTBEATS_MISSED, &link->heartbeat_ms);
    }
    return 0;
}

// Leaves out a namespace whose name no link can have. ERR_MEMORY.
static int add_position(struct incoming_read *reading, const struct event *event, uint64_t time_ms)
{
    struct incoming_link link = {.written_ms = time_ms, .heartbeat_ms = LINK_HEARTBEAT_MS_DEFAULT};
    struct position_reader reader = {.link = &link};
    struct reason ignored;
    assert(link_folder_has(event->name.data, event->name.length));
    size_t length = event->name.length - sizeof LINK_FOLDER;
    if (length > LINK_NAME_BYTES_MAX) {
        return 0;
    }
    (void)snprintf(link.name, sizeof link.name, LINK_BOOKMARK_PREFIX "%.*s" INCOMING_SUFFIX,
                   (int)length, (const char *)event->name.data + sizeof LINK_FOLDER);
    if (!name_is_link_bookmark(incoming_link_name(&link))) {
        return 0;
    }
    if (count_of(&reading->table) == TABLE_MAX) {
        reading->omitted_count++;
        return 0;
    }
    int err = json_members_read(event->data, read_member, &reader, &ignored);
    if (err == ERR_MEMORY) {
        return err;
    }
    if (err || !reader.has_source || !reader.has_cursor) {
        keep_remark(&link, INCOMING_STUCK, bytes_of_text(TEXT_INVALID));
    }
    return buffer_append(&reading->table, bytes_of(&link, sizeof link));
}

static int add_positions(struct incoming_read *reading, const struct block *block)
{
    int err = 0;
    for (struct bytes rest = block_bytes(block); err == 0 && rest.length > 0;) {
        struct slice slice;
        err = slice_next(&rest, &slice);
        while (err == 0 && slice.events.length > 0) {
            struct event event;
            event_next_trusted(&slice.events, &event);
            err = add_position(reading, &event, slice.timestamp_ms);
        }
    }
    return err;
}

// --- Reading -----------------------------------------------------------------------------------

// Returns false if only a successful read can answer the call, or if there is no memory.
static bool stand_in_for_links(struct incoming_links *links, const struct request *request)
{
    const struct incoming_link all = {.name = ALL_LINKS_NAME};
    assert(links->read_ms == 0);
    if (!request_lists_followers(request) &&
        !bytes_equal(request->subscriptions.name, incoming_link_name(&all))) {
        return false;
    }
    return links->table.length > 0 || buffer_append(&links->table, bytes_of(&all, sizeof all)) == 0;
}

static void answer_calls(struct groups *groups)
{
    struct incoming_links *links = &groups->incoming;
    struct list_node *node;
    timer_clear(&groups->service->timers, &links->timer);
    while ((node = list_first(&links->calls)) != NULL) {
        struct call *call = container_of(node, struct call, letter.link);
        list_remove(node);
        if (groups->is_over) {
            call_set_error(call, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        } else if (links->read_ms == 0 && !stand_in_for_links(links, &call->request)) {
            call_set_error(call, WIRE_BUSY, TEXT_UNREAD);
        }
        links->ready(call);
    }
}

static void reading_free(struct incoming_read *reading)
{
    struct latest *latest = reading->read.latest.table;
    read_deinit(&reading->read);
    latest_free(latest);
    buffer_deinit(&reading->table);
    free(reading);
}

static void take_table(struct incoming_read *reading)
{
    struct groups *groups = reading->groups;
    struct incoming_links *links = &groups->incoming;
    if (reading->table.length > 0) {
        qsort(reading->table.data, count_of(&reading->table), sizeof(struct incoming_link),
              compare_links);
    }
    buffer_deinit(&links->table);
    links->table = reading->table;
    reading->table = (struct buffer){0};
    links->omitted_count = reading->omitted_count;
    links->read_ms = followers_wall_ms(groups, reading->begun);
    links->may_lack_events = reading->may_lack_events;
}

// Returns when the next read may begin, also if this one has failed.
static struct instant end_of_pause(const struct incoming_read *reading)
{
    const struct groups *groups = reading->groups;
    const struct instant now = groups->service->now;
    const int64_t took_ns = now.ns - reading->begun.ns;
    if (groups->incoming.table.length == 0 && reading->steps <= CHEAP_STEPS_MAX) {
        return now; // an empty table would hide a link that has just begun
    }
    int64_t pause_ns = duration_ms(followers_interval_ms(groups)).ns;
    pause_ns = pause_ns < took_ns * PAUSE_FACTOR ? pause_ns : took_ns * PAUSE_FACTOR;
    if (reading->steps > CHEAP_STEPS_MAX && pause_ns < took_ns * PAUSE_FACTOR_MIN) {
        pause_ns = took_ns * PAUSE_FACTOR_MIN;
    }
    return instant_add(now, (struct duration){pause_ns});
}

void groups_incoming_read(struct read *read)
{
    assert(read->kind == READ_LATEST);
    struct incoming_read *reading = container_of(read, struct incoming_read, read);
    struct groups *groups = reading->groups;
    int err = groups->is_over ? ERR_CLOSED : read->result;
    reading->steps++;
    if (err == 0 && read->block) {
        err = add_positions(reading, read->block);
    }
    block_unref(read->block);
    read->block = NULL;
    if (err == 0 && !read->done) {
        service_read(groups->service, read, READ_OF_INCOMING);
        return;
    }
    if (err == 0) {
        take_table(reading);
    }
    groups->incoming.valid_until = end_of_pause(reading);
    reading_free(reading);
    groups->incoming.reading = NULL;
    answer_calls(groups);
    survey_answer_if_ready(groups);
}

// Without memory the table stays as it is.
void incoming_links_refresh(struct groups *groups)
{
    struct service *service = groups->service;
    struct incoming_links *links = &groups->incoming;
    const struct filter_entry entry = {.text = bytes_of_text(LINK_FOLDER "/*")};
    if (links->reading || !instant_reached(links->valid_until, service->now) || groups->is_over) {
        return;
    }
    struct incoming_read *reading = calloc(1, sizeof *reading);
    if (!reading) {
        return;
    }
    struct read *read = &reading->read;
    reading->groups = groups;
    reading->begun = service->now;
    reading->may_lack_events = atomic_load(&service->node->view.may_lack_events);
    read_init(read, READ_LATEST);
    read->bytes_max = STEP_BYTES;
    read->latest.table = latest_new(service->node->store);
    if (!read->latest.table || filter_new(&entry, 1, &read->filter, &read->reason) ||
        version_vector_copy(&read->upper, store_port_served(service->port))) {
        reading_free(reading);
        return;
    }
    links->reading = reading;
    service_read(service, read, READ_OF_INCOMING);
}

static void wait_expired(struct timer *timer)
{
    answer_calls(container_of(timer, struct groups, incoming.timer));
}

void incoming_links_await(struct groups *groups, struct call *call, incoming_links_ready *ready)
{
    struct service *service = groups->service;
    struct incoming_links *links = &groups->incoming;
    assert(!links->ready || links->ready == ready);
    links->ready = ready;
    links->timer.expired = wait_expired;
    list_append(&links->calls, &call->letter.link);
    incoming_links_refresh(groups);
    const struct instant until =
        links->reading ? instant_add(links->reading->begun, node_timeout(service->node, WAIT_MS))
                       : service->now;
    if (instant_reached(until, service->now) || timer_set(&service->timers, &links->timer, until)) {
        answer_calls(groups);
    }
}

void incoming_links_close(struct groups *groups)
{
    assert(groups->is_over);
    answer_calls(groups);
    survey_answer_if_ready(groups);
}

void incoming_links_deinit(struct incoming_links *links)
{
    assert(!links->reading && list_is_empty(&links->calls));
    buffer_deinit(&links->table);
}

// --- Judging -----------------------------------------------------------------------------------

static uint64_t silence_ms_of(const struct groups *groups, const struct incoming_link *link)
{
    uint64_t timeout_ms = FOLLOWER_LINK_TIMEOUTS * (uint64_t)followers_timeout_ms(groups);
    uint64_t heartbeats_ms = HEARTBEATS_MISSED * link->heartbeat_ms;
    return timeout_ms > heartbeats_ms ? timeout_ms : heartbeats_ms;
}

static bool may_be_cut_off(const struct groups *groups, const struct incoming_link *link)
{
    uint64_t silence_ms = silence_ms_of(groups, link);
    struct instant written_at = followers_instant(groups, link->written_ms);
    const struct quiet_follower quiet = {
        written_at, written_at,
        duration_ms(silence_ms < UINT32_MAX ? (int64_t)silence_ms : UINT32_MAX)};
    return absences_may_hide(&groups->followers.absences, quiet, groups->service->now);
}

// A link needs time to find a node that has just started, and a node that lacks events may lack
// newer positions. So may an old table.
static enum follower_phase phase_of(const struct groups *groups, const struct incoming_link *link)
{
    const struct incoming_links *links = &groups->incoming;
    uint64_t timeout_ms = FOLLOWER_LINK_TIMEOUTS * (uint64_t)followers_timeout_ms(groups);
    uint64_t due_ms = link->written_ms + silence_ms_of(groups, link);
    if (links->read_ms <= due_ms) {
        return service_wall_ms(groups->service) <= due_ms ? FOLLOWER_RUNNING : FOLLOWER_UNHEARD;
    }
    bool is_new = links->read_ms < followers_wall_ms(groups, groups->started_at) + timeout_ms;
    return is_new || links->may_lack_events || may_be_cut_off(groups, link) ? FOLLOWER_UNHEARD
                                                                            : FOLLOWER_SILENT;
}

struct follower_row incoming_link_describe(const struct groups *groups,
                                           const struct incoming_link *link)
{
    const uint64_t now_ms = service_wall_ms(groups->service);
    const struct bytes text = bytes_of(link->text, link->text_length);
    struct follower_row row = {
        .name = incoming_link_name(link),
        .kind = bytes_of_text(INCOMING_KIND),
        .reason = link->remark == INCOMING_STUCK ? text : (struct bytes){0},
        .lag_events = FOLLOWER_UNKNOWN,
        .lag_ms = FOLLOWER_UNKNOWN,
        .heard_ago_ms = now_ms > link->written_ms ? now_ms - link->written_ms : 0,
        .skipped = link->skipped,
        .report_every_ms =
            link->heartbeat_ms < UINT32_MAX ? (uint32_t)link->heartbeat_ms : UINT32_MAX,
    };
    if (groups->incoming.read_ms == 0) {
        follower_row_judge(&row, FOLLOWER_UNHEARD, (struct bytes){0}, false);
        row.reason = bytes_of_text(TEXT_UNREAD);
        row.heard_ago_ms = FOLLOWER_UNKNOWN;
        return row;
    }
    const struct follower_failures failures = {
        .count = link->remark == INCOMING_SKIPPING ? link->skipped_in_row : 0,
        .first_ms = link->written_ms > link->skipping_ms ? link->written_ms - link->skipping_ms : 0,
    };
    bool is_failing = follower_is_failing(&failures, now_ms, followers_timeout_ms(groups));
    enum follower_phase phase = phase_of(groups, link);
    follower_row_judge(&row, phase, is_failing ? text : (struct bytes){0}, false);
    if (phase == FOLLOWER_RUNNING && link->remark == INCOMING_PARTIAL) {
        row.state = bytes_of_text("partial");
        row.reason = text;
    }
    if (phase == FOLLOWER_UNHEARD && row.reason.length == 0 && may_be_cut_off(groups, link)) {
        row.reason = bytes_of_text(TEXT_MAY_BE_CUT_OFF);
    }
    return row;
}
