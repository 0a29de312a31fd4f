// EventflowDB's counts, SIZE, UPTIME and VERSION.

#include <inttypes.h>
#include <stdio.h>

#include "server/frontend/resp/eventflow_event.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/stream_list.h"

// --- Counts ------------------------------------------------------------------------------------

#define HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define STREAMS_PATTERN EVENTFLOW_PREFIX HEX4 HEX4 "-" HEX4 "-" HEX4 "-" HEX4 "-" HEX4 HEX4 HEX4

struct eventflow_counts {
    bool is_listing; // the node has no running count for this client
    struct stream_list list;
    struct stream_count total;
};

static int count_run(struct resp_call *call)
{
    const struct eventflow_counts *counts = call->state;
    return counts->is_listing ? stream_list_submit(&counts->list, call, EVENTFLOW_PATTERN)
                              : stream_count_submit(call, STREAMS_PATTERN);
}

// The row also counts plain events, and the version also counts removed events.
static int count_stream(struct resp_call *call, const struct namespace_row *row, uint64_t version)
{
    struct eventflow_counts *counts = call->state;
    struct uuid stream;
    if (eventflow_stream_of(row->name, &stream)) {
        counts->total.streams++;
        counts->total.events += row->events < version ? row->events : version;
    }
    return 0;
}

static int take_count(struct resp_call *call, const struct session_item *item,
                      const uint64_t *count)
{
    struct eventflow_counts *counts = call->state;
    if (counts->is_listing) {
        int result = stream_list_take(&counts->list, call, item, count_stream);
        if (result != STREAM_LIST_READY) {
            return result;
        }
    } else if (!stream_count_read(item, &counts->total)) {
        counts->is_listing = true;
        return count_run(call);
    }
    resp_write_integer(&call->reply, (int64_t)*count);
    return RESP_DONE;
}

static int event_count_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    const struct eventflow_counts *counts = call->state;
    return take_count(call, item, &counts->total.events);
}

static int stream_count_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    const struct eventflow_counts *counts = call->state;
    return take_count(call, item, &counts->total.streams);
}

static void count_end(struct resp_call *call)
{
    struct eventflow_counts *counts = call->state;
    stream_list_deinit(&counts->list);
}

const struct resp_handler RESP_EVENTFLOW_EVENTCOUNT = {
    .run = count_run,
    .take = event_count_take,
    .end = count_end,
    .state_size = sizeof(struct eventflow_counts),
};

const struct resp_handler RESP_EVENTFLOW_STREAMCOUNT = {
    .run = count_run,
    .take = stream_count_take,
    .end = count_end,
    .state_size = sizeof(struct eventflow_counts),
};

// --- The node's status -------------------------------------------------------------------------

static int status_run(struct resp_call *call)
{
    struct request request = {.kind = REQUEST_STATUS};
    return resp_submit(call, 0, &request);
}

// Writes "999 B" or "12.3 kB", in powers of 1000.
static void write_size_text(struct resp_reply *reply, uint64_t bytes)
{
    char text[32];
    uint64_t unit = 1000;
    const char *prefix = "kMGTPE";
    for (; bytes / unit >= 1000; unit *= 1000) {
        prefix++;
    }
    if (bytes < 1000) {
        (void)snprintf(text, sizeof text, "%" PRIu64 " B", bytes);
    } else {
        (void)snprintf(text, sizeof text, "%.1f %cB", (double)bytes / (double)unit, *prefix);
    }
    resp_write_text(reply, text);
}

static int size_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    }
    if (!session_may_monitor(call->resp->session)) {
        return resp_fail(call, "NOPERM SIZE needs the right to monitor: ask an administrator");
    }
    resp_write_array(&call->reply, 2);
    resp_write_integer(&call->reply, (int64_t)item->head.status.disk_used_bytes);
    write_size_text(&call->reply, item->head.status.disk_used_bytes);
    return RESP_DONE;
}

// Writes a form that Go's time.ParseDuration reads.
static int uptime_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    }
    uint64_t ms = item->head.status.uptime_ms;
    char text[48];
    (void)snprintf(text, sizeof text, "%" PRIu64 "h%" PRIu64 "m%" PRIu64 ".%03" PRIu64 "s",
                   ms / 3600000, ms / 60000 % 60, ms / 1000 % 60, ms % 1000);
    resp_write_text(&call->reply, text);
    return RESP_DONE;
}

static int version_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    }
    resp_write_simple(&call->reply, item->head.status.version);
    return RESP_DONE;
}

const struct resp_handler RESP_EVENTFLOW_SIZE = {.run = status_run, .take = size_take};
const struct resp_handler RESP_EVENTFLOW_UPTIME = {.run = status_run, .take = uptime_take};
const struct resp_handler RESP_EVENTFLOW_VERSION = {.run = status_run, .take = version_take};
