// POST /subscriptions/NAME/next: leases events to a worker. The events stay in the block that they
// came in, and are written as the client reads.

#include <stdlib.h>

#include "proto/model/events/slice.h"
#include "proto/text/event_text.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cursor.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/read.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/subscriptions.h"

enum {
    LIMIT_MAX = 1000, // their leases fit into the body of one acknowledgement
    PIECE_BYTES = HTTP_OUT_BYTES / 2,
};

struct leasing {
    struct block *block;    // NULL until there are events to send
    struct bytes slices;    // those that are not begun
    struct buffer attempts; // of all slices
    size_t attempts_at;     // of the next slice
    struct slice slice;     // its events are those that are not begun
    uint32_t attempt;       // of the slice
    struct lease lease;     // of the event that is being written
    struct event event;
    struct event_text text;
    bool is_inside_event;
};

void http_next_end(struct http *http)
{
    struct leasing *leasing = http->kept;
    if (leasing != NULL) {
        block_unref(leasing->block);
        buffer_deinit(&leasing->attempts);
        free(leasing);
        http->kept = NULL;
    }
}

static int read_take(struct http *http, struct http_target *target, struct request_take *take)
{
    const struct http_parameter *holder = http_parameter_find(target, "request");
    uint64_t limit = 1;
    uint64_t per_key = 0;
    uint64_t wait_ms = 0;
    if (holder != NULL &&
        (holder->value.length == 0 || holder->value.length > LEASE_HOLDER_NAME_BYTES_MAX)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "request: it has 1 to %d bytes",
                                   LEASE_HOLDER_NAME_BYTES_MAX);
    }
    int err = http_number_read(http, target, "limit", 1, LIMIT_MAX, &limit);
    if (err == 0) {
        err = http_number_read(http, target, "per-key", 1, LIMIT_MAX, &per_key);
    }
    if (err == 0) {
        err = http_duration_read(http, target, "wait", 0, TAKE_WAIT_MS_MAX, &wait_ms);
    }
    take->holder = holder != NULL ? holder->value : bytes_of(NULL, 0);
    take->events_max = (uint32_t)limit;
    take->per_key_max = (uint32_t)per_key;
    take->wait_ms = (uint32_t)wait_ms;
    return err;
}

int http_next(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_TAKE, .id = http->request_id};
    struct http_subscription_name name = {0};
    struct buffer after = {0};
    struct leasing *leasing = http->kept = calloc(1, sizeof *leasing);
    int err = leasing == NULL ? ERR_MEMORY : http_subscription_name_read(http, asked, &name);
    if (err == 0) {
        err = http_body_parameters_read(http, asked, NULL, NULL);
    }
    if (err == 0) {
        err = read_take(http, &asked->target, &request.take);
    }
    if (err == 0) {
        err = http_read_data_form(http, &asked->target, &leasing->text.embeds_json);
    }
    if (err == 0) {
        err = http_after_read(http, &asked->target, &after, &request.take.after);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0) {
        request.take.name = http_name_bytes(&name);
        session_set_features(http->session, FEATURE_NUMBERS | FEATURE_GONE);
        err = session_submit(http->session, &request, asked->now);
    }
    buffer_deinit(&after);
    return err;
}

void http_next_take(struct http *http, struct session_item *item)
{
    struct leasing *leasing = http->kept;
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    const struct reply_taken *taken = &reply->taken;
    leasing->block = item->block;
    leasing->lease = (struct lease){.generation = taken->generation, .holder = taken->holder};
    (void)http_begin(http, 200, "application/json");
    struct json_writer to = http_piece(http);
    if (taken->gone.names.length > 0) {
        json_write(&to, "{\"gone\":{");
        http_notice_write(http_cursor_mark(http), &taken->gone, &to);
        json_write(&to, "},");
    } else {
        json_write(&to, "{");
    }
    http_reach_write(http, &to);
    if (item->block == NULL) {
        json_write(&to, "\"events\":[]}\n");
        http_piece_end(http, &to);
        http_end(http);
        return;
    }
    leasing->slices = bytes_of(item->block->data + item->offset, item->length);
    if (taken->retry_delay_ms != 0) {
        json_write_format(&to, "\"retry_delay_ms\":%u,", (unsigned)taken->retry_delay_ms);
    }
    json_write_format(&to, "\"ack_wait_ms\":%u,\"events\":[", (unsigned)taken->ack_wait_ms);
    to.err = to.err != 0 ? to.err : buffer_append(&leasing->attempts, taken->attempts);
    http_piece_end(http, &to);
}

static int begin_slice(struct leasing *leasing)
{
    if (leasing->attempts.length - leasing->attempts_at < sizeof(uint32_t)) {
        return ERR_INVALID;
    }
    leasing->attempt = load_be32(leasing->attempts.data + leasing->attempts_at);
    leasing->attempts_at += sizeof(uint32_t);
    return slice_next(&leasing->slices, &leasing->slice);
}

static int begin_event(struct leasing *leasing, struct buffer *out)
{
    int err = leasing->slice.events.length == 0 ? begin_slice(leasing) : 0;
    if (err == 0) {
        err = event_next(&leasing->slice.events, &leasing->event);
    }
    if (err != 0) {
        return err;
    }
    leasing->lease.event =
        (struct event_id){.counter = leasing->slice.first++, .actor = leasing->slice.actor};
    leasing->is_inside_event = true;
    int outcome =
        event_text_begin(&leasing->text, leasing->lease.event, leasing->slice.timestamp_ms,
                         leasing->attempt, &leasing->event, out);
    return outcome < 0 ? outcome : 0;
}

static bool has_more(const struct leasing *leasing)
{
    return leasing->is_inside_event || leasing->slice.events.length > 0 ||
           leasing->slices.length > 0;
}

// Writes a piece of one event. The correlation and the lease replace the end of its line.
static void write_event(struct leasing *leasing, struct json_writer *to)
{
    char lease[LEASE_TEXT_LENGTH + 1];
    to->err = leasing->is_inside_event ? 0 : begin_event(leasing, to->out);
    int outcome = to->err != 0 ? to->err
                               : event_text_continue(&leasing->text, leasing->event.data,
                                                     PIECE_BYTES, to->out);
    if (outcome != 0) {
        to->err = outcome < 0 ? outcome : 0;
        return;
    }
    leasing->is_inside_event = false;
    to->out->length -= strlen("}\n");
    json_write(to, ",\"correlation\":");
    if (to->err == 0) {
        to->err = event_text_append_correlation(leasing->lease.event, &leasing->event, to->out);
    }
    lease_format(&leasing->lease, lease);
    json_write(to, ",\"lease\":\"");
    json_write(to, lease);
    json_write(to, has_more(leasing) ? "\"}," : "\"}]}\n");
}

bool http_next_make_more(struct http *http)
{
    struct leasing *leasing = http->kept;
    if (leasing->block == NULL) {
        return false;
    }
    struct json_writer to = http_piece(http);
    do {
        if (to.err == 0) {
            write_event(leasing, &to);
        }
    } while (to.err == 0 && has_more(leasing) && to.out->length < HTTP_OUT_BYTES);
    http_piece_end(http, &to);
    if (to.err != 0) {
        http_cut(http);
    } else if (!has_more(leasing)) {
        http_end(http);
    }
    return true;
}
