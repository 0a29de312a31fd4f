// A delivery is kept while it is written, a piece at a time, and then gives its credit back. The
// cursor is kept as clients of the native protocol keep theirs: past each event that was written,
// and what marks say; so whatever tells the client where it is, is true.

#include "server/frontend/http/stream.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/events/slice.h"
#include "proto/model/removal/kept_notice.h"
#include "proto/text/event_text.h"
#include "proto/text/final.h"
#include "proto/text/subscription_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/backwards.h"
#include "server/frontend/http/blob_search.h"
#include "server/frontend/http/cursor.h"
#include "server/frontend/http/event.h"
#include "server/frontend/http/final_start.h"
#include "server/frontend/http/raw.h"
#include "server/frontend/http/routes.h"

enum {
    DATA_BYTES = 8 * 1024, // of an event at a time: as text six times as many, at worst
    RAW_BYTES = 64 * 1024,
    CREDIT_BYTES = (int)SUBSCRIPTION_CREDIT_BYTES_DEFAULT / 2,
    // A stream that follows has a cursor line after this much. A time limit would not do: socket
    // buffers take a backlog at once, and the client may need minutes to work through it.
    CURSOR_PERIOD_EVENTS = 100,
    CURSOR_PERIOD_BYTES = 64 * 1024,
};

struct http_stream {
    struct http_stream_options options;
    uint32_t mark;                  // of the cluster, in cursors
    struct buffer end;              // of server-sent events that end: text of the cursor behind all
    struct version_vector cursor;   // all in it is written, or did not match
    struct buffer accounted;        // belongs to the cursor
    struct version_vector replayed; // as in SUBSCRIBED
    struct version_vector round;    // as in MARK
    struct event_id last_id;        // of the last event that was begun, or none
    uint64_t left;                  // events that may still come, of the limit
    uint64_t taken;                 // bytes whose credit was not given back
    struct instant tell_at;         // when lines between events, too, say where the client is
    uint64_t events_since_cursor;   // written since the last cursor line
    uint64_t bytes_since_cursor;
    bool has_events;
    bool has_skipped_plain; // known at the end
    struct http_raw raw;
    struct kept_notice gone;          // a JSON document tells all its notices as one, at its end
    struct http_backwards *backwards; // NULL: the events come from a subscription
    struct number_range gaps; // backwards, in a JSON document: from the lowest gap to the highest
    struct number_range missing; // the numbers that a failed subscription has named
    enum error_detail error_detail;
    struct http_final_start *final_start; // only for a fresh read with until-final
    struct http_blob_search *blob_search; // only for a raw read of a whole blob

    // What is being written.
    struct block *block; // NULL: nothing
    size_t length;       // that it costs
    struct bytes slices; // behind the one that follows
    struct slice slice;  // its events that are not begun, and the counter of the first of them
    struct event event;
    struct event_text text;
    bool is_within; // the event's data is not at its end
    bool is_final;  // the answer ends after this event
};

static bool has_written_final(const struct http_stream *stream)
{
    return stream->is_final && !stream->is_within;
}

static void put_off_telling(struct http *http)
{
    struct http_stream *stream = http->kept;
    stream->tell_at =
        instant_add(service_now(http->config.service), duration_ms(stream->options.heartbeat_ms));
}

int http_stream_new(struct http *http, const struct http_stream_options *options)
{
    struct http_stream *stream = http->kept = calloc(1, sizeof *stream);
    if (stream == NULL) {
        return ERR_MEMORY;
    }
    stream->options = *options;
    stream->text.embeds_json = options->embeds_json;
    stream->mark = http_cursor_mark(http);
    stream->left = options->limit;
    http_raw_init(&stream->raw, options->blob);
    put_off_telling(http);
    return buffer_append(&stream->end, options->end);
}

int http_stream_ask_backwards(struct http *http, struct bytes name, uint64_t from,
                              const struct request_after *after, struct instant now)
{
    struct http_stream *stream = http->kept;
    stream->backwards = http_backwards_new(name, from, stream->options.limit);
    if (stream->backwards == NULL) {
        return ERR_MEMORY;
    }
    struct request request = {
        .kind = REQUEST_PAGE, .id = http->request_id, .page = stream->backwards->request};
    request.page.after = *after;
    return session_submit(http->session, &request, now);
}

int http_stream_check_beginning(struct http *http, const struct request *request)
{
    struct http_stream *stream = http->kept;
    stream->final_start = http_final_start_new(request);
    return stream->final_start == NULL ? ERR_MEMORY : 0;
}

int http_stream_ask_blob(struct http *http, const struct request *request)
{
    struct http_stream *stream = http->kept;
    stream->blob_search = http_blob_search_new(request, &stream->raw);
    return stream->blob_search ? http_blob_search_begin(stream->blob_search, http) : ERR_MEMORY;
}

void http_stream_end(struct http *http)
{
    struct http_stream *stream = http->kept;
    http->kept = NULL;
    if (stream != NULL) {
        version_vector_deinit(&stream->cursor);
        version_vector_deinit(&stream->replayed);
        version_vector_deinit(&stream->round);
        buffer_deinit(&stream->accounted);
        buffer_deinit(&stream->end);
        block_unref(stream->block);
        kept_notice_deinit(&stream->gone);
        http_backwards_free(stream->backwards);
        free(stream->final_start);
        free(stream->blob_search);
        free(stream);
    }
}

// --- Where the client is -----------------------------------------------------------------------

static int merge_cursor(struct http_stream *stream, struct bytes encoded)
{
    struct version_vector vector = {0};
    int err = encoded.length > 0 ? version_vector_decode(&encoded, &vector) : 0;
    err = err != 0 ? err : version_vector_merge(&stream->cursor, &vector);
    version_vector_deinit(&vector);
    return err;
}

static int take_accounted(struct http_stream *stream, const struct reply *reply)
{
    return accounted_with_dots(reply->accounted, stream->options.dots,
                               stream->options.depends_on_dots, &stream->accounted);
}

// Takes the cursor of a reply. A JSON document tells its notices at its end, so the cursors of its
// events must not account for them.
static int take_position(struct http *http, const struct reply *reply)
{
    struct http_stream *stream = http->kept;
    int err = merge_cursor(stream, reply->cursor);
    bool has_untold_notice =
        stream->options.format == HTTP_JSON && reply->kind == DELIVERY_MARK &&
        (reply->mark.kind == MARK_GONE || stream->gone.notice.names.length > 0);
    return err != 0 || has_untold_notice ? err : take_accounted(stream, reply);
}

static void put_cursor(struct http_stream *stream, struct json_writer *to)
{
    if (to->err == 0 && !event_id_is_none(stream->last_id) &&
        (version_vector_merge_up_to(&stream->cursor, &stream->replayed,
                                    stream->last_id.counter - 1) ||
         version_vector_merge_before(&stream->cursor, &stream->round, stream->last_id))) {
        to->err = ERR_MEMORY;
    }
    if (to->err == 0) {
        to->err =
            cursor_format(stream->mark, &stream->cursor, buffer_bytes(&stream->accounted), to->out);
    }
}

// The last key of an object.
static void put_cursor_key(struct http_stream *stream, struct json_writer *to)
{
    json_write(to, "\"cursor\":\"");
    put_cursor(stream, to);
    json_write(to, "\"}\n");
}

// "id: CURSOR.3.END": 3 events may still come, and none behind the cursor END, which is what the
// first node had. A browser that connects again, perhaps to a node that is behind, sends the last
// id that it got.
//
// The id ends its message, together with the empty line. Some clients remember an id as soon as
// they read it, and would skip an event whose data had not arrived when the connection broke.
static void end_with_id(struct http_stream *stream, struct json_writer *to)
{
    json_write(to, "id: ");
    put_cursor(stream, to);
    if (stream->options.limit > 0 || stream->is_final) {
        json_write_format(to, ".%" PRIu64, stream->left);
    }
    if (stream->end.length > 0) {
        json_write(to, ".");
        to->err = to->err != 0 ? to->err : buffer_append(to->out, buffer_bytes(&stream->end));
    }
    json_write(to, "\n\n");
}

static void put_gone(struct http_stream *stream, const struct gone_notice *notice,
                     struct json_writer *to)
{
    if (to->err != 0) {
        return;
    }
    if (stream->options.format == HTTP_JSON) {
        to->err = kept_notice_merge(&stream->gone, notice);
        return;
    }
    bool is_sse = stream->options.format == HTTP_SSE;
    json_write(to, is_sse ? "event: gone\ndata: {" : "{\"mark\":\"gone\",");
    http_notice_write(stream->mark, notice, to);
    json_write(to, ",");
    put_cursor_key(stream, to);
    if (is_sse) {
        end_with_id(stream, to);
    }
}

enum place { PLACE_ON_THE_WAY, PLACE_CAUGHT_UP, PLACE_END, PLACE_SAFE };

static void put_mixed_keys(const struct http_stream *stream, struct json_writer *to)
{
    if (stream->has_skipped_plain) {
        json_write(to, "\"mixed\":true,\"remark\":\"the namespace has plain events, which a read "
                       "by number skips: they were stored without an expect\",");
    }
}

static void put_place(struct http *http, enum place place, struct json_writer *to)
{
    struct http_stream *stream = http->kept;
    static const char *const marks[] = {"heartbeat", "caught-up", "end", "safe"};
    stream->events_since_cursor = 0;
    stream->bytes_since_cursor = 0;
    if (stream->options.format == HTTP_NDJSON) {
        json_write(to, "{\"mark\":\"");
        json_write(to, marks[place]);
        json_write(to, "\",");
        if (place == PLACE_ON_THE_WAY && stream->options.is_followed) {
            http_reach_write(http, to);
        }
        put_mixed_keys(stream, to);
        put_cursor_key(stream, to);
    } else if (stream->options.format == HTTP_JSON) {
        json_write(to, place == PLACE_END ? "]," : "\n"); // white space means nothing there
        if (place == PLACE_END && stream->gone.notice.names.length > 0) {
            json_write(to, "\"gone\":{");
            http_notice_write(stream->mark, &stream->gone.notice, to);
            json_write(to, "},");
        }
        if (place == PLACE_END) {
            put_mixed_keys(stream, to);
            put_cursor_key(stream, to);
        }
    } else if (place == PLACE_END) {
        if (stream->is_final) { // an EventSource cannot tell the end from a failure
            json_write(to, "event: end\ndata: {");
            put_cursor_key(stream, to);
        }
        json_write(to, "id: ");
        put_cursor(stream, to);
        json_write(to, ".0\n\n"); // no more events
    } else {
        if (place == PLACE_CAUGHT_UP) {
            json_write(to, "event: caught-up\ndata: {");
            put_cursor_key(stream, to);
        }
        end_with_id(stream, to);
    }
}

// When an EventSource comes again: not all at the same moment after a crash.
static void put_retry(const struct http *http, struct json_writer *to)
{
    json_write_format(to, "retry: %u\n\n", http_retry_ms(http));
}

// --- Events ------------------------------------------------------------------------------------

// Moves on to the next event. False: all of the delivery is written.
static bool next_event(struct http_stream *stream, int *err)
{
    struct slice *slice = &stream->slice;
    if (stream->backwards != NULL) {
        struct page_walk *walk = &stream->backwards->walk;
        struct page_event next;
        if (page_walk_gap(walk).last > 0 || !page_walk_next(walk, &next)) {
            return false;
        }
        *slice = next.slice;
    } else if (slice->events.length == 0) {
        if (stream->slices.length == 0) {
            return false;
        }
        *err = slice_next(&stream->slices, slice);
    }
    *err = *err != 0 ? *err : event_next(&slice->events, &stream->event);
    stream->is_final =
        *err == 0 && stream->options.ends_at_final && final_is_among(stream->event.attributes);
    return *err == 0;
}

static void begin_event(struct http_stream *stream, struct json_writer *to)
{
    struct slice *slice = &stream->slice;
    const struct event_id id = {.counter = slice->first++, .actor = slice->actor};
    to->err = version_vector_raise(&stream->cursor, id.actor, id.counter);
    stream->last_id = id;
    stream->left -= stream->left > 0;
    if (stream->options.format == HTTP_SSE) {
        json_write(to, "data: ");
    } else if (stream->options.format == HTTP_JSON && stream->has_events) {
        json_write(to, ",");
    }
    stream->has_events = true;
    to->err = to->err != 0 ? to->err
                           : event_text_begin(&stream->text, id, slice->timestamp_ms, 0,
                                              &stream->event, to->out);
}

static void continue_event(struct http_stream *stream, struct json_writer *to)
{
    to->err = event_text_continue(&stream->text, stream->event.data, DATA_BYTES, to->out);
    if (to->err != 0) {
        return;
    }
    stream->events_since_cursor++;
    if (stream->options.has_cursors) {
        to->out->length -= strlen("}\n"); // reopens the object
        json_write(to, ",");
        put_cursor_key(stream, to);
    }
    if (stream->options.format == HTTP_SSE) {
        end_with_id(stream, to);
    }
}

// Server-sent events need no cursor lines: each has a cursor as its id.
static bool is_cursor_line_due(const struct http_stream *stream)
{
    return stream->options.format == HTTP_NDJSON && stream->options.is_followed &&
           !stream->is_within &&
           (stream->events_since_cursor >= CURSOR_PERIOD_EVENTS ||
            stream->bytes_since_cursor >= CURSOR_PERIOD_BYTES);
}

// Fills the output, but writes at least one piece of an event.
static void put_events(struct http *http, struct json_writer *to)
{
    struct http_stream *stream = http->kept;
    size_t full = to->out->length < HTTP_OUT_BYTES ? HTTP_OUT_BYTES : to->out->length + 1;
    while (to->err == 0 && to->out->length < full && !has_written_final(stream)) {
        size_t before = to->out->length;
        if (stream->is_within) {
            continue_event(stream, to);
        } else if (next_event(stream, &to->err)) {
            begin_event(stream, to);
        } else {
            return;
        }
        stream->is_within = to->err == EVENT_TEXT_MORE;
        to->err = stream->is_within ? 0 : to->err;
        stream->bytes_since_cursor += to->out->length - before;
        if (is_cursor_line_due(stream)) {
            put_place(http, PLACE_ON_THE_WAY, to);
        }
    }
}

// The delivery is written.
static int give_back(struct http *http)
{
    struct http_stream *stream = http->kept;
    block_unref(stream->block);
    stream->block = NULL;
    stream->taken += stream->length;
    if (stream->taken < CREDIT_BYTES) {
        return 0;
    }
    const struct request request = {
        .kind = REQUEST_CREDIT,
        .id = http->request_id,
        .credit.bytes = stream->taken,
    };
    stream->taken = 0;
    return session_submit(http->session, &request, service_now(http->config.service));
}

// Writes the detail code, and the keys of an error about removed events, each after a comma.
static void put_missing_keys(const struct http_stream *stream, struct json_writer *to)
{
    const struct number_range missing = stream->missing;
    http_write_detail_code(to, stream->error_detail);
    if (stream->error_detail == DETAIL_MAYBE_GONE) {
        json_write(to, ",\"maybe\":true");
    }
    gone_json_write_numbers(to, missing);
    if (missing.last > 0 && stream->backwards == NULL) {
        json_write_format(to, ",\"first_remaining_number\":%" PRIu64, missing.last + 1);
    }
}

static void end_badly(struct http *http, enum wire_error code, struct bytes text)
{
    struct http_stream *stream = http->kept;
    if (!http->has_begun) {
        http_answer_error(http, code, text);
        return;
    }
    struct json_writer to = http_piece(http);
    if (stream->options.format == HTTP_SSE) {
        put_retry(http, &to);
    } else if (stream->options.format == HTTP_NDJSON) {
        json_write_format(
            &to, "{\"mark\":\"error\",\"type\":\"%s\",\"detail\":", http_problem_of(code).type);
        json_write_string(&to, text);
        put_missing_keys(stream, &to);
        json_write(&to, stream->backwards == NULL ? "," : "}\n");
        if (stream->backwards == NULL) {
            put_cursor_key(stream, &to);
        }
    }
    http_piece_end(http, &to);
    if (stream->options.format == HTTP_SSE && !stream->options.ends_at_final) {
        http_end(http);
    } else {
        http_cut(http);
    }
}

// Answers 410, with the cursor that is past the removed events if there is one.
static void answer_gone(struct http *http, const struct reply *error)
{
    struct http_stream *stream = http->kept;
    struct buffer member = {0};
    struct json_writer to = {.out = &member, .err = take_accounted(stream, error)};
    struct http_problem problem = http_problem_of(WIRE_GONE);
    put_missing_keys(stream, &to);
    struct bytes accounted = buffer_bytes(&stream->accounted);
    struct bytes cursor = error->accounted.length > 0 ? error->error.resume_cursor : error->cursor;
    if (cursor.length > 0) {
        json_write(&to, ",\"cursor\":\"");
        to.err =
            to.err != 0 ? to.err : http_cursor_append_accounted(http, cursor, accounted, &member);
        json_write(&to, "\"");
    }
    if (to.err == 0 && buffer_append(&member, bytes_of("", 1)) == 0) {
        problem.members = (const char *)member.data;
    }
    bool offers_cursor = cursor.length > 0 && error->error.numbers.last == 0;
    http_answer_problem(
        http, &problem, "%.*s%s", (int)error->error.text.length,
        (const char *)error->error.text.data,
        offers_cursor ? ". This answer's `cursor`, as `from`, skips only removed events" : "");
    buffer_deinit(&member);
}

static void end_with_error(struct http *http, const struct reply *error)
{
    struct http_stream *stream = http->kept;
    stream->missing = error->error.numbers;
    stream->error_detail = error->error.detail;
    if (error->error.code == WIRE_GONE && !http->has_begun) {
        answer_gone(http, error);
    } else {
        end_badly(http, (enum wire_error)error->error.code, error->error.text);
    }
}

// Writes the keys of a notice about numbers, without braces.
static void put_gap_keys(const struct http_stream *stream, struct number_range gap,
                         struct json_writer *to)
{
    json_write_field(to, "\"names\":", stream->backwards->request.name);
    gone_json_write_numbers(to, gap);
}

static void put_gap(struct http_stream *stream, struct json_writer *to)
{
    struct number_range gap = page_walk_gap(&stream->backwards->walk);
    page_walk_pass_gap(&stream->backwards->walk);
    stream->gaps.first = gap.first;
    stream->gaps.last = stream->gaps.last > 0 ? stream->gaps.last : gap.last;
    if (stream->options.format == HTTP_NDJSON) {
        json_write(to, "{\"mark\":\"gone\",");
        put_gap_keys(stream, gap, to);
        json_write(to, "}\n");
    }
}

static void put_pages_end(const struct http_stream *stream, struct json_writer *to)
{
    if (stream->options.format == HTTP_JSON && stream->gaps.last > 0) {
        json_write(to, "],\"gone\":{");
        put_gap_keys(stream, stream->gaps, to);
        json_write(to, "}}\n");
    } else {
        json_write(to, stream->options.format == HTTP_JSON ? "]}\n" : "{\"mark\":\"end\"}\n");
    }
}

static bool is_at_gap(const struct http_stream *stream)
{
    return !stream->is_within && page_walk_gap(&stream->backwards->walk).last > 0;
}

static void fail_at_gap(struct http *http)
{
    const struct http_stream *stream = http->kept;
    struct number_range gap = page_walk_gap(&stream->backwards->walk);
    struct reason text;
    char numbers[NUMBER_RANGE_TEXT_SIZE];
    number_range_describe(gap, numbers);
    bool is_single = gap.first == gap.last;
    reason_set(&text, 0, "the %s %s %s gone: to read the remaining events, use on-gone=continue",
               is_single ? "event" : "events", numbers, is_single ? "is" : "are");
    const struct reply error = {
        .kind = REPLY_ERROR,
        .error = {.code = WIRE_GONE, .text = bytes_of_text(text.text), .numbers = gap},
    };
    end_with_error(http, &error);
}

// Writes a piece of the page. After its last event, asks for the next page or ends the answer.
static void continue_page(struct http *http)
{
    struct http_stream *stream = http->kept;
    struct json_writer to = http_piece(http);
    put_events(http, &to);
    if (is_at_gap(stream) && !stream->options.continues_on_gone) {
        http_piece_end(http, &to);
        fail_at_gap(http);
        return;
    }
    if (is_at_gap(stream)) {
        put_gap(stream, &to);
    }
    bool is_written = !stream->is_within && !stream->backwards->walk.has_next;
    bool is_last = is_written && !stream->backwards->has_pages;
    if (is_last) {
        put_pages_end(stream, &to);
    }
    http_piece_end(http, &to);
    if (is_last) {
        http_end(http);
    } else if (is_written) {
        block_unref(stream->block);
        stream->block = NULL;
        http_backwards_ask_page(stream->backwards, http);
    }
}

// The head of a raw answer waits for the first event, which has the content type.
static enum http_raw_state begin_raw_event(struct http *http)
{
    struct http_stream *stream = http->kept;
    const struct slice slice = stream->slice;
    const struct event_id id = {.counter = stream->slice.first++, .actor = slice.actor};
    enum http_raw_state state = http_raw_accept(&stream->raw, id, &stream->event);
    if (state != HTTP_RAW_WRITING || http->has_begun) {
        return state;
    }
    if (http->is_1_0 && stream->raw.blob[0] != '\0') { // without chunks, only this shows a cut
        http_add_number_header(http, "Content-Length", stream->raw.size);
    }
    if (http_begin_raw(http, 200, &slice, &stream->event) != 0) {
        http_cut(http);
    }
    return state;
}

// Begins the next event, or writes a piece of its data.
static void continue_raw(struct http *http)
{
    struct http_stream *stream = http->kept;
    enum http_raw_state state = HTTP_RAW_WAITING;
    int err = 0;
    if (stream->is_within) {
        struct bytes piece;
        struct json_writer to = http_piece(http);
        state = http_raw_write(&stream->raw, RAW_BYTES, &piece);
        to.err = to.err != 0 ? to.err : buffer_append(to.out, piece);
        http_piece_end(http, &to);
        err = to.err;
    } else if (next_event(stream, &err)) {
        state = begin_raw_event(http);
    } else if (err == 0) {
        err = give_back(http);
    }
    if (http->route == NULL) { // the answer to HEAD has ended
        return;
    }
    stream->is_within = state == HTTP_RAW_WRITING;
    if (err != 0 || state == HTTP_RAW_DAMAGED) {
        http_cut(http);
    } else if (state == HTTP_RAW_WHOLE || has_written_final(stream)) {
        http_end(http);
    }
}

bool http_stream_make_more(struct http *http)
{
    struct http_stream *stream = http->kept;
    if (stream == NULL || stream->block == NULL) {
        return false;
    }
    if (stream->backwards != NULL) {
        continue_page(http);
        return true;
    }
    if (stream->options.format == HTTP_RAW) {
        continue_raw(http);
        return true;
    }
    struct json_writer to = http_piece(http);
    put_events(http, &to);
    if (has_written_final(stream)) {
        put_place(http, PLACE_END, &to);
        http_piece_end(http, &to);
        http_end(http);
        return true;
    }
    if (to.err == 0 && !stream->is_within && stream->slice.events.length == 0 &&
        stream->slices.length == 0) {
        to.err = give_back(http);
        // Lines of events have no cursor, and a client that is cut off must not go back far.
        if (stream->options.format == HTTP_NDJSON && stream->events_since_cursor > 0 &&
            instant_reached(stream->tell_at, service_now(http->config.service))) {
            put_off_telling(http);
            put_place(http, PLACE_ON_THE_WAY, &to);
        }
    }
    http_piece_end(http, &to);
    return true;
}

// --- What is not an event ----------------------------------------------------------------------

static void take_start(struct http *http, const struct reply *reply)
{
    static const char *const types[] = {
        [HTTP_NDJSON] = "application/x-ndjson; charset=utf-8",
        [HTTP_SSE] = "text/event-stream; charset=utf-8",
        [HTTP_JSON] = "application/json",
    };
    struct http_stream *stream = http->kept;
    const struct http_stream_options *options = &stream->options;
    struct bytes replayed = reply->subscribed.replayed;
    int err = take_position(http, reply);
    if (err == 0 && replayed.length > 0) {
        err = version_vector_decode(&replayed, &stream->replayed);
    }
    if (err == 0 && options->format == HTTP_SSE && !options->is_followed &&
        stream->end.length == 0) {
        err = http_cursor_append(http, session_cursor(http->session), &stream->end);
    }
    http->is_endless = options->is_followed && options->limit == 0;
    http->keeps_alive = http->keeps_alive && !http->is_endless;      // a next request would be lost
    http_add_header(http, "X-Accel-Buffering", bytes_of_text("no")); // nginx would hold events back
    if (options->format == HTTP_RAW || !http_begin(http, 200, types[options->format])) {
        return;
    }
    struct json_writer to = http_piece(http);
    to.err = to.err != 0 ? to.err : err;
    if (options->format == HTTP_SSE) {
        json_write_format(&to, "retry: %u\n", http_retry_ms(http));
        end_with_id(stream, &to);
    } else if (options->format == HTTP_JSON) {
        json_write(&to, "{\"events\":[\n");
    }
    http_piece_end(http, &to);
}

static void take_mark(struct http *http, const struct reply *reply)
{
    struct http_stream *stream = http->kept;
    enum mark_kind kind = reply->mark.kind;
    if (stream->options.format == HTTP_RAW) {
        if (http->is_head && kind == MARK_CAUGHT_UP && stream->options.is_followed) {
            (void)http_begin(http, 200, "application/octet-stream"); // HEAD does not wait
        }
        return;
    }
    struct json_writer to = http_piece(http);
    to.err = to.err != 0 ? to.err : take_position(http, reply);
    struct bytes round = reply->mark.round;
    bool has_round = round.length > 0;
    if (to.err == 0 && has_round) {
        to.err = version_vector_decode(&round, &stream->round);
    }
    put_off_telling(http);
    if (kind == MARK_CAUGHT_UP && stream->options.is_followed) {
        put_place(http, PLACE_CAUGHT_UP, &to);
    } else if (kind == MARK_SAFE) {
        put_place(http, PLACE_SAFE, &to);
    } else if (kind == MARK_HEARTBEAT || (kind == MARK_PROGRESS && !has_round)) {
        put_place(http, PLACE_ON_THE_WAY, &to);
    } else if (kind == MARK_GONE && !IS_PLANTED(PLANTED_GONE_LINE_DROPPED)) {
        put_gone(stream, &reply->mark.gone, &to);
    }
    http_piece_end(http, &to);
}

// The answer for a whole blob ends with its last part, and does not get here.
static void end_raw(struct http *http)
{
    const struct http_stream *stream = http->kept;
    bool is_blob = stream->raw.blob[0] != '\0';
    if (!http->has_begun) {
        (void)http_answer_problem(http, &HTTP_NOT_FOUND, "this node has no %s",
                                  is_blob ? "such blob" : "event that matches");
    } else if (is_blob) {
        http_cut(http);
    } else {
        http_end(http);
    }
}

static void take_end(struct http *http, const struct reply *end)
{
    struct http_stream *stream = http->kept;
    int err = take_position(http, end);
    if (end->end.reason != END_REACHED) {
        end_badly(http, WIRE_SHUTTING_DOWN, bytes_of_text(TEXT_NODE_STOPPING));
        return;
    }
    if (stream->options.format == HTTP_RAW) {
        end_raw(http);
        return;
    }
    struct json_writer to = http_piece(http);
    to.err = to.err != 0 ? to.err : err;
    stream->has_skipped_plain = end->end.remarks & REMARK_MIXED;
    put_place(http, PLACE_END, &to);
    http_piece_end(http, &to);
    http_end(http);
}

static void take_page(struct http *http, const struct session_item *item)
{
    struct http_stream *stream = http->kept;
    stream->block = item->block;
    if (http_backwards_take_page(stream->backwards, item->page, item->block) != 0) {
        end_badly(http, WIRE_BUSY, bytes_of_text("out of memory"));
        return;
    }
    if (is_at_gap(stream) && !stream->options.continues_on_gone) {
        fail_at_gap(http);
        return;
    }
    if (!http->has_begun) {
        take_start(http, &(struct reply){0});
    }
    if (http->route != NULL) { // the answer to HEAD has already ended
        continue_page(http);
    }
}

void http_stream_take(struct http *http, struct session_item *item)
{
    struct http_stream *stream = http->kept;
    const struct reply *head = &item->head;
    if ((stream->final_start != NULL && http_final_start_take(stream->final_start, http, item)) ||
        (stream->blob_search != NULL && http_blob_search_take(stream->blob_search, http, item))) {
        return;
    }
    if (head->kind == DELIVERY_SLICES) {
        stream->block = item->block;
        stream->length = item->length;
        stream->slices = bytes_of(item->block->data + item->offset, item->length);
    } else if (head->kind == REPLY_SUBSCRIBED) {
        take_start(http, head);
    } else if (head->kind == REPLY_EVENTS) {
        take_page(http, item);
    } else if (head->kind == DELIVERY_MARK) {
        take_mark(http, head);
    } else if (head->kind == DELIVERY_END) {
        take_end(http, head);
    } else {
        end_with_error(http, head);
    }
}
