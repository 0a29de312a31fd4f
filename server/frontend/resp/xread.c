// XREAD makes one pass over its keys, and reads the entries that each of them has. With BLOCK it
// first subscribes to every key at the end of the log, so no entry can fall between the pass and
// the wait. An entry that arrives after an empty pass is answered straight from its delivery. All
// readers of a key have the same filter, so the service selects a new entry only once for them. If
// the delivery may have only a part of a transaction, another pass reads all of it.
//
// A pass over several keys leaves out the entries that arrive after its beginning, so it never has
// a transaction's entry of one key without that of another.
//
// The session keeps the subscriptions for the next call, each with the newest id of its key. A pass
// skips a key if the client is at that id and the subscription has nothing to deliver. So a client
// that keeps up with its streams causes no reads.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/call.h"
#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/entry_id.h"
#include "server/frontend/resp/handlers.h"
#include "server/frontend/resp/range_reader.h"
#include "server/frontend/resp/read_options.h"
#include "server/session/subscription/kept.h"

enum {
    // A client continues after the last entry that it got, so a reply may end early. The keys share
    // these bytes equally.
    REPLY_BYTES = 16 * MIB,
    // The subscriptions of the previous call may still count against the session's limit.
    BLOCKING_KEYS_MAX = SESSION_SUBSCRIPTIONS_MAX / 2,
};

struct wanted {
    struct event_number start; // inclusive
    bool is_new_only;          // "$": it has no start until its subscription delivers an entry
    bool is_last;              // "+": the pass reads only the last entry; otherwise as "$"
    bool is_skipped;           // by this pass
    bool may_skip_backlog;     // its subscription may begin after entries that the node lacks

    // The subscription has yet to deliver every entry above this id. Zero: the key may have no
    // entries, or the id is unknown.
    struct event_number newest;
};

// The subscription of a key has the tag 1 + the key's index.
struct xread {
    struct read_options options;
    struct wanted *wanted; // for each key
    uint32_t subscribed_count;
    uint32_t key;               // the pass is at this key
    size_t key_offset;          // in the reply, of that key's part
    size_t entries_offset;      // and of its entries
    uint32_t answered_count;    // keys in the reply
    bool has_missed;            // a wanted entry was delivered during the pass
    bool has_had_turn;          // see await_turn
    uint64_t counter_end;       // of the pass, as in range_query
    struct ranges_guard ranges; // of the pass
    struct range_reader reader;
};

// --- The reply ---------------------------------------------------------------------------------

static void begin_key(struct resp_call *call, uint32_t key)
{
    struct xread *xread = call->state;
    xread->key_offset = call->reply.buffer.length;
    if (call->reply.protocol == 2) {
        resp_write_array(&call->reply, 2);
    }
    resp_write_bulk(&call->reply, xread->options.keys[key]);
    xread->entries_offset = call->reply.buffer.length;
}

static void end_key(struct resp_call *call, uint64_t entries_count)
{
    struct xread *xread = call->state;
    if (entries_count == 0) {
        call->reply.buffer.length = xread->key_offset;
        return;
    }
    resp_insert_array(&call->reply, xread->entries_offset, entries_count);
    xread->answered_count++;
}

static int answer_keys(struct resp_call *call)
{
    const struct xread *xread = call->state;
    entry_finish_keys(&call->reply, xread->answered_count);
    return RESP_DONE;
}

// --- The pass ----------------------------------------------------------------------------------

static void note_entry(struct wanted *wanted, struct event_number id)
{
    if (event_number_compare(id, wanted->newest) > 0) {
        wanted->newest = id;
    }
}

// A key without entries is always looked up, also with "$", because it may have got plain events.
static bool has_no_news(struct resp_call *call, uint32_t key)
{
    const struct xread *xread = call->state;
    const struct wanted *wanted = &xread->wanted[key];
    return xread->options.blocks && wanted->newest.number > 0 && !wanted->is_last &&
           (wanted->is_new_only || event_number_compare(wanted->start, wanted->newest) > 0) &&
           session_subscription_is_quiet(call->resp->session, call_request_id(call, 1 + key));
}

// Returns the first key from `key` on that the pass reads, or the number of keys.
static uint32_t next_to_read(const struct xread *xread, uint32_t key)
{
    while (key < xread->options.keys_count && xread->wanted[key].is_skipped) {
        key++;
    }
    return key;
}

static int begin_reading(struct resp_call *call, uint32_t key)
{
    struct xread *xread = call->state;
    const struct wanted *wanted = &xread->wanted[key];
    struct range_query query = {
        .key = xread->options.keys[key],
        .start = wanted->is_new_only ? ENTRY_ID_MAX : wanted->start,
        .end = ENTRY_ID_MAX,
        .count = xread->options.count,
        .bytes_max = REPLY_BYTES / xread->options.keys_count + 1,
        .counter_end = xread->counter_end,
    };
    if (wanted->is_last) {
        query.start = (struct event_number){0};
        query.count = 1;
        query.is_reverse = true;
    }
    xread->key = key;
    xread->reader = (struct range_reader){.query = query};
    begin_key(call, key);
    return range_reader_submit(&xread->reader, call);
}

static int begin_waiting(struct resp_call *call)
{
    const struct xread *xread = call->state;
    call->is_blocked = true;
    call->deadline = xread->options.deadline;
    return RESP_WAITING;
}

// Another loop may have acknowledged entries that this loop learns of in its next turn. The reply
// must have those of all keys, but a delivery answers with one key. So the pass is repeated after
// that turn, which comes before the answer to a PING.
static int await_turn(struct resp_call *call)
{
    return resp_submit(call, 0, &(struct request){.kind = REQUEST_PING});
}

static int begin_pass(struct resp_call *call)
{
    struct xread *xread = call->state;
    const uint32_t keys_count = xread->options.keys_count;
    resp_reply_clear(&call->reply);
    xread->answered_count = 0;
    xread->has_missed = false;
    for (uint32_t key = 0; key < keys_count; key++) {
        xread->wanted[key].is_skipped = has_no_news(call, key);
    }
    uint32_t first = next_to_read(xread, 0);
    if (first == keys_count) {
        return keys_count == 1 || xread->has_had_turn ? begin_waiting(call) : await_turn(call);
    }
    read_age_begin(&xread->ranges.age, call->resp->session);
    xread->counter_end = 0;
    // The last pass leaves nothing out, so no trim can make it short.
    if (keys_count > 1 && xread->ranges.guard.repeats < READ_REPEATS_MAX / 2) {
        struct bytes cursor = session_cursor(call->resp->session);
        struct version_vector held = {0};
        int err = version_vector_decode(&cursor, &held);
        xread->counter_end = 1;
        for (uint32_t i = 0; err == 0 && i < held.count; i++) {
            const struct version_entry entry = held.entries[i];
            if (entry.actor >= SERIES_ACTOR_MIN && entry.counter >= xread->counter_end) {
                xread->counter_end = entry.counter + 1;
            }
        }
        version_vector_deinit(&held);
        if (err) {
            return ERR_MEMORY; // the cursor is the node's own, so it is only cut if memory is short
        }
    }
    return begin_reading(call, first);
}

// Whether a trim may have replaced the key's wanted entries by ones that the pass leaves out.
static bool may_be_replaced(const struct range_reader *reader)
{
    return reader->count == 0 && reader->left_out > 1 &&
           reader->left_out > reader->query.start.number;
}

static int take_of_pass(struct resp_call *call, const struct session_item *item)
{
    struct xread *xread = call->state;
    if (item->head.kind == REPLY_PONG) {
        xread->has_had_turn = true;
        return begin_pass(call);
    }
    int outcome = range_reader_take(&xread->reader, call, item);
    if (outcome != RANGE_READY) {
        return outcome;
    }
    struct wanted *wanted = &xread->wanted[xread->key];
    const struct reply_version *state = &xread->reader.state;
    if (!wanted->may_skip_backlog) {
        note_entry(wanted,
                   (struct event_number){.time_ms = state->time_ms, .number = state->version});
    }
    if (may_be_replaced(&xread->reader)) {
        outcome = ranges_judge(&xread->ranges, call, READ_SHORT, NULL, 0);
        assert(outcome == RANGE_REPEAT);
        return begin_pass(call);
    }
    end_key(call, xread->reader.count);
    uint32_t next = next_to_read(xread, xread->key + 1);
    if (next < xread->options.keys_count && resp_reply_length(&call->reply) < 2 * REPLY_BYTES) {
        return begin_reading(call, next);
    }
    if (xread->answered_count > 0) {
        outcome =
            ranges_judge(&xread->ranges, call, READ_FULL, xread->options.keys, xread->key + 1);
    }
    if (outcome != RANGE_READY) {
        return outcome == RANGE_REPEAT ? begin_pass(call) : outcome;
    }
    if (xread->answered_count > 0 || !xread->options.blocks) {
        return answer_keys(call);
    }
    return xread->has_missed ? begin_pass(call) : begin_waiting(call);
}

// --- Waiting -----------------------------------------------------------------------------------

// Only "$" skips the entries that this node has yet to fetch. Other ids go on from the pass, so
// they start after the last event that the node has. XREAD has no confirmation that could wait for
// the skipped entries, and such a wait would use up a short block time.
static int subscribe_to_key(struct resp_call *call, uint32_t key)
{
    const struct xread *xread = call->state;
    struct wanted *wanted = &xread->wanted[key];
    struct request request = {
        .kind = REQUEST_SUBSCRIBE,
        .id = call_request_id(call, 1 + key),
        .subscribe = {.entries = {{.text = xread->options.keys[key], .is_exact = true}},
                      .entries_count = 1,
                      .start = wanted->is_new_only && !wanted->is_last ? START_END : START_LAST,
                      .after.timeout_ms = 1,
                      .number_min = 1},
    };
    if (session_resume_subscription(call->resp->session, &request, &wanted->newest)) {
        return RESP_WAITING;
    }
    wanted->may_skip_backlog = request.subscribe.start == START_END;
    session_skip_backlog(call->resp->session);
    return resp_submit(call, 1 + key, &request);
}

// The client may ask for an id that this node has not reached, and then earlier entries are
// skipped.
static bool find_wanted(struct wanted *wanted, struct entry_walk *walk, struct entry *entry_out)
{
    while (entry_next(walk, entry_out)) {
        if (wanted->is_new_only) {
            wanted->start = entry_out->id;
            wanted->is_new_only = false;
        }
        if (event_number_compare(entry_out->id, wanted->start) >= 0 &&
            !(IS_PLANTED(PLANTED_XREAD_SKIPS) && entry_out->id.number == wanted->start.number)) {
            return true;
        }
    }
    return false;
}

static int take_delivery(struct resp_call *call, uint32_t key, const struct session_item *item)
{
    struct xread *xread = call->state;
    struct entry_walk walk = entry_walk_of(item);
    struct entry entry;
    for (struct entry_walk all = walk; entry_next(&all, &entry);) {
        note_entry(&xread->wanted[key], entry.id);
    }
    struct request credit = {.kind = REQUEST_CREDIT, .credit.bytes = item->length};
    int outcome = resp_submit(call, 1 + key, &credit);
    assert(outcome == RESP_WAITING); // a session always takes flow control
    bool is_wanted = find_wanted(&xread->wanted[key], &walk, &entry);
    if (!is_wanted || !call->is_blocked) {
        xread->has_missed |= is_wanted;
        return RESP_WAITING;
    }
    if (!item->ends_slot) {
        xread->wanted[key].is_last = false;
        call->is_blocked = false;
        call->deadline = INSTANT_NEVER;
        return begin_pass(call);
    }
    uint64_t count = 0;
    begin_key(call, key);
    do {
        entry_write(&call->reply, &entry);
    } while (++count < xread->options.count && entry_next(&walk, &entry));
    end_key(call, count);
    return answer_keys(call);
}

// --- The handler -------------------------------------------------------------------------------

// Returns RESP_WAITING if the arguments are valid.
static int parse_xread(struct resp_call *call)
{
    struct xread *xread = call->state;
    struct read_options *options = &xread->options;
    if (!read_options_parse(call, false, options)) {
        return RESP_DONE;
    }
    if (options->blocks && options->keys_count > BLOCKING_KEYS_MAX) {
        return resp_fail(call, "ERR XREAD can block on at most %d keys: use several connections",
                         BLOCKING_KEYS_MAX);
    }
    xread->wanted = calloc(options->keys_count, sizeof *xread->wanted);
    if (!xread->wanted) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < options->keys_count; i++) {
        struct wanted *wanted = &xread->wanted[i];
        if (resp_argument_is(options->ids[i], ">")) {
            return resp_fail(call, "ERR The > ID can be specified only when calling XREADGROUP "
                                   "using the GROUP <group> <consumer> option.");
        }
        wanted->is_last = resp_argument_is(options->ids[i], "+");
        wanted->is_new_only = wanted->is_last || resp_argument_is(options->ids[i], "$");
        if (!wanted->is_new_only && !entry_id_parse(options->ids[i], &wanted->start)) {
            return resp_fail_entry_id(call);
        }
        entry_id_next(&wanted->start); // no entry has the highest id
    }
    return RESP_WAITING;
}

static int run_xread(struct resp_call *call)
{
    struct xread *xread = call->state;
    int outcome = xread->wanted ? RESP_WAITING : parse_xread(call);
    while (outcome == RESP_WAITING && xread->options.blocks &&
           xread->subscribed_count < xread->options.keys_count) {
        outcome = subscribe_to_key(call, xread->subscribed_count);
        xread->subscribed_count += outcome == RESP_WAITING;
    }
    if (outcome != RESP_WAITING) {
        return outcome;
    }
    if (xread->options.blocks) {
        session_drop_kept_subscriptions(call->resp->session); // those of other keys
    }
    return begin_pass(call);
}

// When the node stops, the connection ends without an error: libraries reconnect after that, while
// they hand an error to the program.
static int take_xread(struct resp_call *call, uint32_t tag, const struct session_item *item)
{
    const struct reply *head = &item->head;
    if (head->kind == DELIVERY_END ||
        (head->kind == REPLY_ERROR && head->error.code == WIRE_SHUTTING_DOWN)) {
        resp_reply_clear(&call->reply);
        return RESP_CLOSE;
    }
    if (tag == 0) {
        return take_of_pass(call, item);
    }
    if (head->kind == REPLY_ERROR) {
        return resp_fail_with(call, head);
    }
    return head->kind == DELIVERY_SLICES ? take_delivery(call, tag - 1, item) : RESP_WAITING;
}

static void end_xread(struct resp_call *call)
{
    struct xread *xread = call->state;
    for (uint32_t key = 0; key < xread->subscribed_count; key++) {
        session_keep_subscription(call->resp->session, call_request_id(call, 1 + key),
                                  xread->wanted[key].newest);
    }
    free(xread->wanted);
}

const struct resp_handler RESP_XREAD = {
    .run = run_xread,
    .take = take_xread,
    .expire = answer_keys,
    .end = end_xread,
    .state_size = sizeof(struct xread),
};
