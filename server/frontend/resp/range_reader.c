#include "server/frontend/resp/range_reader.h"

#include "proto/model/numbered/number_page.h"
#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/key_state.h"

// The service reads all of a backward page, even if only its newest events fit into the answer.
enum { BACKWARD_PAGE_EVENTS = 1024 };

static uint64_t smaller_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

// Returns how many events the next page may have. Pages double until they reach the range.
static uint64_t events_wanted(const struct range_reader *reader)
{
    const struct range_query *query = &reader->query;
    uint64_t left = query->count - reader->count;
    return smaller_of(reader->count == 0 && left < reader->beyond_end ? reader->beyond_end : left,
                      query->is_reverse ? BACKWARD_PAGE_EVENTS : LAST_EVENTS_MAX);
}

int range_reader_submit(struct range_reader *reader, struct resp_call *call)
{
    const struct range_query *query = &reader->query;
    if (!reader->has_state) {
        return key_state_submit(call, 0, query->key, query->start, query->end);
    }
    struct request request = {.kind = REQUEST_PAGE, .page = reader->page};
    request.page.name = query->key;
    request.page.gone_serial = reader->state.gone_serial;
    return resp_submit(call, 0, &request);
}

static bool is_full(const struct range_reader *reader, const struct resp_reply *reply)
{
    const struct range_query *query = &reader->query;
    return reader->count == query->count || reply->failure != 0 ||
           ((reader->left_out > 0 || reader->beyond_end > 0) && !query->is_reverse) ||
           (query->bytes_max > 0 && reader->bytes >= query->bytes_max);
}

static void write_entry(struct range_reader *reader, struct resp_reply *reply,
                        const struct entry *entry)
{
    if (event_number_compare(entry->id, reader->query.end) > 0) {
        reader->beyond_end++;
        return;
    }
    uint64_t counter_end = reader->query.counter_end;
    if (counter_end > 0 && entry->event_id.counter >= counter_end) {
        reader->left_out = entry->id.number;
        return;
    }
    size_t before = resp_reply_length(reply);
    entry_write(reply, entry);
    reader->bytes += resp_reply_length(reply) - before;
    if (reader->count++ == 0) {
        reader->first_id = entry->id;
    }
}

static int write_backward(struct range_reader *reader, struct resp_reply *reply,
                          struct entry_walk walk)
{
    struct buffer entries = {0};
    struct entry entry;
    int err = 0;
    while (err == 0 && entry_next(&walk, &entry)) {
        err = buffer_append(&entries, bytes_of(&entry, sizeof entry));
    }
    while (err == 0 && entries.length > 0 && !is_full(reader, reply)) {
        entries.length -= sizeof entry;
        memcpy(&entry, entries.data + entries.length, sizeof entry);
        write_entry(reader, reply, &entry);
    }
    buffer_deinit(&entries);
    return err;
}

// Redis clients are not told of gaps, so the cheaper entry_walk does instead of a page_walk.
static int write_page(struct range_reader *reader, struct resp_reply *reply,
                      const struct session_item *item)
{
    struct entry_walk walk = entry_walk_of(item);
    struct entry entry;
    if (reader->query.is_reverse && write_backward(reader, reply, walk)) {
        return ERR_MEMORY;
    }
    while (!reader->query.is_reverse && !is_full(reader, reply) && entry_next(&walk, &entry)) {
        write_entry(reader, reply, &entry);
    }
    reader->has_pages = number_page_continue(item->page, events_wanted(reader), &reader->page);
    return 0;
}

// Whether the range begins at or before the stream's newest id, and ends at or after it.
static bool includes_newest(const struct range_reader *reader)
{
    const struct reply_version *state = &reader->state;
    const struct event_number newest = {.time_ms = state->time_ms, .number = state->version};
    return state->length > 0 && state->from_number < state->until_number &&
           event_number_compare(reader->query.end, newest) >= 0;
}

static void set_state(struct range_reader *reader, const struct reply_version *state)
{
    reader->is_unchanged = reader->guard.repeats > 0 && state->version == reader->state.version &&
                           state->until_number == reader->state.until_number &&
                           state->until_number > state->version;
    reader->has_grown |= reader->guard.repeats > 0 && state->version > reader->state.version;
    reader->has_state = true;
    reader->beyond_end = 0;
    reader->state = *state;
    reader->page = (struct request_page){
        .first = state->from_number > state->first ? state->from_number : state->first,
        .last = state->length > 0 ? state->last_number : 0,
        .events_max = (uint32_t)events_wanted(reader),
        .is_forward = !reader->query.is_reverse,
    };
    reader->has_pages = reader->page.first <= reader->page.last && reader->page.last > 0;
}

// XADD with MAXLEN may have replaced all entries of the range since its numbers were looked up, and
// the sweep may have taken them. The stream was never empty then, so the answer must not be either.
static bool may_be_replaced(const struct range_reader *reader)
{
    return reader->count == 0 && reader->left_out == 0 && reader->query.count > 0 &&
           includes_newest(reader) && !reader->is_unchanged;
}

static struct read_facts facts_of(const struct range_reader *reader)
{
    if (!may_be_replaced(reader)) {
        return (struct read_facts){.result = READ_FULL};
    }
    // A range that begins inside the stream may be empty because XDEL follows each XADD.
    bool may_be_empty = !reader->has_grown || reader->state.from_number > reader->state.first;
    return (struct read_facts){.result = may_be_empty ? READ_SHORT : READ_EMPTY,
                               .has_met_removal = true};
}

int range_reader_take(struct range_reader *reader, struct resp_call *call,
                      const struct session_item *item)
{
    if (!reader->has_state) {
        const struct reply_version *state = key_state_take(call, item);
        if (!state) {
            return RESP_DONE;
        }
        set_state(reader, state);
    } else if (item->head.kind == REPLY_ERROR) {
        return resp_fail_with(call, &item->head);
    } else if (write_page(reader, &call->reply, item)) {
        return ERR_MEMORY;
    }
    if (call->reply.failure != 0) {
        return call->reply.failure;
    }
    if (reader->has_pages && !is_full(reader, &call->reply)) {
        return range_reader_submit(reader, call);
    }
    switch (read_guard_judge(&reader->guard, facts_of(reader))) {
    case READ_SEND:
        return RANGE_READY;
    case READ_WAIT: // the session's queries do the waiting, so no trim is held back here
    case READ_REPEAT:
        reader->has_state = false;
        return range_reader_submit(reader, call);
    case READ_FAIL:
        break;
    }
    return resp_fail(call, "TRYAGAIN the entries are trimmed faster than they can be read: try "
                           "again, or keep more of them");
}

static bool has_met_removal(const struct read_age *age, struct resp_call *call, struct bytes key)
{
    const struct filter_entry entry = {.text = key, .is_exact = true};
    struct filter *filter = NULL;
    struct reason reason;
    bool has_filter = filter_new(&entry, 1, &filter, &reason) == 0;
    bool has_met = read_age_has_met_removal(age, call->resp->session, has_filter ? filter : NULL);
    filter_unref(filter);
    return has_met;
}

int ranges_judge(struct ranges_guard *ranges, struct resp_call *call, enum read_result result,
                 const struct bytes *keys, uint32_t keys_count)
{
    // A short result is repeated anyway, so its age does not matter.
    struct read_facts facts = {
        .result = result,
        .has_waited_too_long =
            result == READ_FULL && read_age_is_over_limit(&ranges->age, call->resp->session),
        .has_met_removal = result == READ_SHORT,
    };
    for (uint32_t i = 0; facts.has_waited_too_long && !facts.has_met_removal && i < keys_count;
         i++) {
        facts.has_met_removal = has_met_removal(&ranges->age, call, keys[i]);
    }
    enum read_verdict verdict = read_guard_judge(&ranges->guard, facts);
    if (verdict == READ_SEND) {
        return RANGE_READY;
    }
    resp_reply_clear(&call->reply);
    return verdict == READ_REPEAT ? RANGE_REPEAT : resp_fail(call, "TRYAGAIN %s", TEXT_HELD_BACK);
}
