// MeiliES's PUBLISH, LAST-EVENT-NUMBER and STREAM-NAMES. Its numbers are weir's minus one.

#include "server/frontend/resp/meilies.h"

#include <assert.h>

#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/stream_list.h"
#include "server/frontend/resp/typed_event.h"
#include "server/frontend/resp/write_batch.h"

// --- PUBLISH -----------------------------------------------------------------------------------

// Subscribers get the event's name as a simple string.
static const char *event_name_error(struct bytes name)
{
    if (name.length == 0) {
        return MEILIES_INVALID "Event name is empty";
    }
    if (!utf8_is_valid(name) || memchr(name.data, '\r', name.length) ||
        memchr(name.data, '\n', name.length)) {
        return MEILIES_INVALID "the event name must be one line of UTF-8";
    }
    return NULL;
}

static int encode_event(const struct resp_call *call, struct buffer *out)
{
    const struct attribute type = {bytes_of_text(ATTRIBUTE_TYPE), call->args[2], true};
    struct buffer attributes = {0};
    int err = attributes_append(&attributes, &type, 1, (struct event_id){0});
    if (err == 0) {
        err = event_append(out, call->args[1], call->args[3], buffer_bytes(&attributes));
    }
    buffer_deinit(&attributes);
    return err;
}

static int publish_run(struct resp_call *call)
{
    if (call->args_count != 4) {
        return resp_fail(call, "ERR weir has no pub/sub: use XADD, or PUBLISH STREAM EVENT-NAME "
                               "DATA as in MeiliES");
    }
    const char *error = meilies_name_error(call->args[1]);
    if (!error) {
        error = event_name_error(call->args[2]);
    }
    if (error) {
        return resp_fail(call, "%s", error);
    }
    struct buffer event = {0};
    int result = encode_event(call, &event);
    if (result == 0) {
        struct request request = {
            .kind = REQUEST_NUMBERED,
            .numbered = {.events_count = 1,
                         .events = buffer_bytes(&event),
                         .conditions.expect = EXPECT_ANY},
        };
        result = resp_submit(call, 0, &request);
    }
    buffer_deinit(&event);
    return result;
}

static int publish_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    if (item->head.kind == REPLY_ERROR) {
        return write_fail_with(call, item);
    }
    assert(item->head.numbered.verdict.outcome == OUTCOME_STORED);
    resp_write_ok(&call->reply);
    return write_finish(call);
}

const struct resp_handler RESP_MEILIES_PUBLISH = {.run = publish_run, .take = publish_take};

// --- LAST-EVENT-NUMBER -------------------------------------------------------------------------

static int last_number_run(struct resp_call *call)
{
    const char *error = meilies_name_error(call->args[1]);
    if (error) {
        return resp_fail(call, "%s", error);
    }
    struct request request = {.kind = REQUEST_VERSION, .version.name = call->args[1]};
    return resp_submit(call, 0, &request);
}

static int last_number_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    }
    resp_write_array(&call->reply, 3);
    resp_write_simple(&call->reply, bytes_of_text("last-event-number"));
    resp_write_simple(&call->reply, call->args[1]);
    if (item->head.version.version == 0) {
        resp_write_null(&call->reply);
    } else {
        resp_write_integer(&call->reply, (int64_t)item->head.version.version - 1);
    }
    return RESP_DONE;
}

const struct resp_handler RESP_MEILIES_LAST_NUMBER = {
    .run = last_number_run,
    .take = last_number_take,
};

// --- STREAM-NAMES ------------------------------------------------------------------------------

struct stream_names {
    struct stream_list list;
    uint64_t count; // of the answer's elements
};

static int names_run(struct resp_call *call)
{
    struct stream_names *names = call->state;
    if (names->count == 0) {
        resp_write_simple(&call->reply, bytes_of_text("stream-names"));
        names->count++;
    }
    return stream_list_submit(&names->list, call, "");
}

static int write_name(struct resp_call *call, const struct namespace_row *row, uint64_t version)
{
    (void)version;
    struct stream_names *names = call->state;
    if (!meilies_name_error(row->name)) {
        resp_write_simple(&call->reply, row->name);
        names->count++;
    }
    return call->reply.failure;
}

static int names_take(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    (void)tag;
    struct stream_names *names = call->state;
    int result = stream_list_take(&names->list, call, item, write_name);
    if (result == ERR_LIMIT) {
        return resp_fail(call, "ERR the names have more than %d MiB: list them with SCAN",
                         RESP_REPLY_BYTES_MAX >> 20);
    }
    if (result != STREAM_LIST_READY) {
        return result;
    }
    resp_insert_array(&call->reply, 0, names->count);
    return RESP_DONE;
}

static void names_end(struct resp_call *call)
{
    struct stream_names *names = call->state;
    stream_list_deinit(&names->list);
}

const struct resp_handler RESP_MEILIES_STREAM_NAMES = {
    .run = names_run,
    .take = names_take,
    .end = names_end,
    .state_size = sizeof(struct stream_names),
};
