// SCAN, KEYS and DBSIZE. A cursor of SCAN is a number that any node must accept, and a number
// cannot hold the name at which a step ended. So the node remembers that name (scan_cursors.h). A
// node that does not know a cursor ends the scan in one step: it lists all keys, and leaves out
// those up to the cursor's name if that still exists. Redis allows a scan to return a key twice.

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/key_page.h"
#include "server/frontend/resp/stream_list.h"

enum {
    MATCH_BYTES_MAX = NAMESPACE_BYTES_MAX,
    FIRST_STEP_NAMES = 3000, // as in Redis, a small collection comes at once
    STEP_NAMES_MIN = 100,
    STEP_BYTES_MAX = RESP_REPLY_BYTES_MAX / 4, // a step ends after the page that reaches this
};

struct key_scan {
    enum { ANSWER_SCAN, ANSWER_KEYS, ANSWER_COUNT } answer;
    char pattern[MATCH_BYTES_MAX + 1];
    struct key_page page;
    bool is_step;        // it may end before the last key
    bool is_seeking;     // for the name of an unknown cursor
    uint64_t names_left; // that the step may still look at
    uint64_t count;
};

static void insert_scan_head(struct resp_reply *reply, uint64_t cursor)
{
    struct buffer keys = reply->buffer;
    uint8_t digits[20];
    reply->buffer = (struct buffer){0};
    resp_write_array(reply, 2);
    resp_write_bulk(reply, bytes_of(digits, (size_t)(resp_put_decimal(digits, cursor) - digits)));
    resp_write_raw(reply, buffer_bytes(&keys));
    buffer_deinit(&keys);
}

static int answer_keys(struct resp_call *call, uint64_t cursor)
{
    const struct key_scan *scan = call->state;
    struct resp_reply *reply = &call->reply;
    if (scan->answer == ANSWER_COUNT) {
        resp_write_integer(reply, (int64_t)scan->count);
        return RESP_DONE;
    }
    resp_insert_array(reply, 0, scan->count);
    if (scan->answer == ANSWER_SCAN) {
        insert_scan_head(reply, cursor);
    }
    if (reply->failure != ERR_LIMIT) {
        return RESP_DONE;
    }
    return resp_fail(call,
                     "ERR the names of these keys exceed %d MiB: narrow the pattern, or send all "
                     "steps of a SCAN to one node",
                     RESP_REPLY_BYTES_MAX >> 20);
}

// Pages begin small, because a prefix may have few keys. Matching a name costs its length times the
// length of the pattern after the first star, so a long pattern gets short pages, and other
// connections have their turns.
static int start_page(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    const char *star = strchr(scan->pattern, '*');
    uint64_t most = NAMESPACES_PAGE_MAX / (1 + (star ? strlen(star) / 16 : 0));
    uint64_t names = scan->page.names_max > 0 ? 2 * scan->page.names_max : STEP_NAMES_MIN;
    names = names < most ? names : most;
    names = names < scan->names_left ? names : scan->names_left;
    scan->names_left -= names;
    scan->page.names_max = (uint32_t)names;
    return key_page_start(&scan->page, call);
}

static void add_keys(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    if (scan->is_seeking && scan->page.sought == 0) {
        scan->is_seeking = false;
        scan->count = 0;
        buffer_clear(&call->reply.buffer);
    }
    struct bytes key;
    for (struct bytes rest = buffer_bytes(&scan->page.keys); key_page_next(&rest, &key);) {
        scan->count++;
        if (scan->answer != ANSWER_COUNT) {
            resp_write_bulk(&call->reply, key);
        }
    }
}

static int take_scan(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct key_scan *scan = call->state;
    int outcome = key_page_take(&scan->page, call, item);
    if (outcome != KEY_PAGE_READY) {
        return outcome;
    }
    add_keys(call);
    if (scan->page.is_last || call->reply.failure != 0) {
        return answer_keys(call, 0);
    }
    if (scan->is_step && (scan->names_left == 0 || call->reply.buffer.length >= STEP_BYTES_MAX)) {
        struct bytes last = buffer_bytes(&scan->page.after);
        scan_cursors_put(&call->resp->settings->shared->cursors, last);
        return answer_keys(call, scan_cursor_of(last));
    }
    return start_page(call);
}

static int begin_scan(struct resp_call *call, struct bytes pattern)
{
    struct key_scan *scan = call->state;
    if (pattern.length > MATCH_BYTES_MAX) {
        return resp_fail(call, "ERR the pattern has more than %d bytes: shorten it",
                         MATCH_BYTES_MAX);
    }
    if (pattern.length == 0 || memchr(pattern.data, '\0', pattern.length)) {
        return answer_keys(call, 0); // no key has such a name
    }
    memcpy(scan->pattern, pattern.data, pattern.length);
    scan->page.pattern = scan->pattern;
    scan->names_left = scan->is_step ? scan->names_left : UINT64_MAX;
    return start_page(call);
}

// Sets where the step begins, and how many names it looks at. ERR_MEMORY.
static int place_step(struct resp_call *call, uint64_t cursor, uint64_t count)
{
    struct key_scan *scan = call->state;
    struct resp_shared *shared = call->resp->settings->shared;
    if (shared == NULL) {
        return 0;
    }
    int err = cursor == 0 ? 0 : scan_cursors_use(&shared->cursors, cursor, &scan->page.after);
    if (err == ERR_NOT_FOUND) {
        scan->is_seeking = true;
        scan->page.sought = cursor;
        return 0;
    }
    uint64_t least = cursor == 0 ? FIRST_STEP_NAMES : STEP_NAMES_MIN;
    scan->is_step = true;
    scan->names_left = count > least ? count : least;
    return err;
}

static int run_scan(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    if (scan->page.pattern != NULL) {
        return key_page_start(&scan->page, call);
    }
    struct bytes text = call->args[1];
    struct event_number cursor;
    if (text.length == 0 || memchr(text.data, '-', text.length) || !entry_id_parse(text, &cursor)) {
        return resp_fail(call, "ERR invalid cursor");
    }
    struct bytes pattern = bytes_of_text("*");
    bool wants_streams = true;
    int64_t count = 1;
    for (uint32_t i = 2; i < call->args_count; i += 2) {
        if (i + 1 == call->args_count) {
            return resp_fail_syntax(call);
        }
        bool is_count = resp_argument_is(call->args[i], "count");
        if (resp_argument_is(call->args[i], "match")) {
            pattern = call->args[i + 1];
        } else if (resp_argument_is(call->args[i], "type")) {
            wants_streams = resp_argument_is(call->args[i + 1], "stream");
        } else if (is_count && !resp_argument_integer(call->args[i + 1], &count)) {
            return resp_fail_integer(call);
        } else if (!is_count || count < 1) {
            return resp_fail_syntax(call);
        }
    }
    scan->answer = ANSWER_SCAN;
    if (!wants_streams) {
        return answer_keys(call, 0);
    }
    int err = place_step(call, cursor.time_ms, (uint64_t)count);
    return err ? err : begin_scan(call, pattern);
}

static int run_keys(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    scan->answer = ANSWER_KEYS;
    return scan->page.pattern ? key_page_start(&scan->page, call) : begin_scan(call, call->args[1]);
}

static int run_dbsize(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    scan->answer = ANSWER_COUNT;
    return scan->page.pattern ? key_page_start(&scan->page, call) : stream_count_submit(call, "");
}

static int take_dbsize(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    struct key_scan *scan = call->state;
    struct stream_count count;
    if (scan->page.pattern != NULL) {
        return take_scan(call, tag, item);
    }
    if (!stream_count_read(item, &count)) {
        return begin_scan(call, bytes_of_text("*"));
    }
    scan->count = count.streams;
    return answer_keys(call, 0);
}

static void end_scan(struct resp_call *call)
{
    struct key_scan *scan = call->state;
    key_page_deinit(&scan->page);
}

const struct resp_handler RESP_SCAN = {
    .run = run_scan,
    .take = take_scan,
    .end = end_scan,
    .checks_existence = true,
    .state_size = sizeof(struct key_scan),
};

const struct resp_handler RESP_KEYS = {
    .run = run_keys,
    .take = take_scan,
    .end = end_scan,
    .checks_existence = true,
    .state_size = sizeof(struct key_scan),
};

const struct resp_handler RESP_DBSIZE = {
    .run = run_dbsize,
    .take = take_dbsize,
    .end = end_scan,
    .checks_existence = true,
    .state_size = sizeof(struct key_scan),
};
