// Numbered events, named holders and PENDING for the workers of workers_fixture.h.
#pragma once

#include "proto/model/numbered/step.h"
#include "server/durable/holders.h"
#include "tests/unit/server/durable/workers_fixture.h"

enum { NUMBERS_MAX = GROUP_OPEN_MAX + 100 };

static const struct event_number HIGHEST = {UINT64_MAX, UINT64_MAX};
static uint64_t times[NUMBERS_MAX]; // by number
static struct reply_pending got;    // the last answer, without its views
static uint64_t got_idle_ms;        // of its last row
static uint32_t got_events;
static size_t got_notice_length; // of the names in the last answer to a TAKE

static inline void prepare_numbered(void)
{
    prepare();
    definition.entries[0].is_exact = true;
    definition.is_numbered = true;
    definition.attempts = 0;
    definition.ack_wait_ms = UINT32_MAX;
}

static inline struct event_number id_of(uint64_t number)
{
    return (struct event_number){.number = number, .time_ms = times[number]};
}

// Submits the request to the leader, and returns its verdict.
static inline struct produce_verdict judge(struct request_numbered numbered)
{
    struct worker writer;
    struct session_item item;
    worker_open(&writer, coordinator);
    submit(&writer, &(struct request){REQUEST_NUMBERED, .numbered = numbered});
    cluster_settle(&fixture);
    for (unsigned waited = 0; !session_take(writer.session, &item); waited++) {
        ck_assert_uint_lt(waited, 1000);
        cluster_pass_ms(&fixture, 10);
    }
    ck_assert_msg(item.head.kind == REPLY_NUMBERED, "%s", item.head.error.text.data);
    worker_close(&writer);
    cluster_pass_ms(&fixture, 2);
    return item.head.numbered.verdict;
}

// The events of one call share their time.
static inline void add_sized(uint32_t count, size_t length)
{
    static const uint8_t DATA[60000];
    struct buffer events = {0};
    for (uint32_t i = 0; i < count; i++) {
        ck_assert(
            !event_append_plain(&events, bytes_of_text(EVENTS_SPACE), bytes_of(DATA, length)));
    }
    struct produce_verdict verdict = judge((struct request_numbered){
        .events_count = count, .events = buffer_bytes(&events), .conditions.expect = EXPECT_ANY});
    for (uint32_t i = 0; i < count; i++) {
        times[verdict.number + i] = verdict.time_ms;
    }
    buffer_deinit(&events);
}

static inline void add_events(uint32_t count)
{
    add_sized(count, 1);
}

static inline void remove_events(enum step_kind kind, uint64_t number)
{
    struct buffer steps = {0};
    const struct step step = {kind, bytes_of_text(EVENTS_SPACE), .number = number,
                              .time_ms = times[number]};
    ck_assert_int_eq(step_append(&steps, &step), 0);
    judge(
        (struct request_numbered){.steps = buffer_bytes(&steps), .conditions.expect = EXPECT_ANY});
    buffer_deinit(&steps);
}

static inline void delete_event(uint64_t number)
{
    remove_events(STEP_DELETE, number);
}

static inline void begin_named(bool is_forwarded, uint32_t count)
{
    begin(is_forwarded);
    session_set_features(first.session, FEATURE_NUMBERS);
    session_set_features(second.session, FEATURE_NUMBERS);
    if (count > 0) {
        add_events(count);
    }
}

static inline void note_numbers(struct worker *worker, const struct session_item *item)
{
    struct bytes rest = item->block ? block_bytes(item->block) : bytes_of(NULL, 0);
    struct slice slice;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        for (uint32_t i = 0; i < slice.count; i++, got_events++) {
            struct event event;
            struct event_number id;
            size_t length = strlen(worker->text);
            event_next_trusted(&slice.events, &event);
            ck_assert(event_number_of(&event, &id));
            snprintf(worker->text + length, sizeof worker->text - length, "%u ",
                     (unsigned)id.number);
        }
    }
}

static inline void note_rows(struct worker *worker, struct bytes rest)
{
    while (rest.length > 0) {
        struct pending_row row;
        size_t length = strlen(worker->text);
        ck_assert_int_eq(pending_row_next(&rest, &row), 0);
        ck_assert_uint_eq(row.id.time_ms, times[row.id.number]);
        snprintf(worker->text + length, sizeof worker->text - length, "%u%.*s#%u ",
                 (unsigned)row.id.number, (int)row.holder.length, (const char *)row.holder.data,
                 row.count);
        got_idle_ms = row.idle_ms;
    }
}

// Returns "1 2 " for events, "1a#2 " for rows (number, holder, count), an error's name, or "open".
static inline const char *named_answer(struct worker *worker)
{
    struct session_item item;
    cluster_settle(&fixture);
    if (!session_take(worker->session, &item)) {
        return "open";
    }
    if (item.head.kind == REPLY_ERROR) {
        return wire_error_name(item.head.error.code);
    }
    memset(worker->text, 0, sizeof worker->text);
    got_events = 0;
    note_numbers(worker, &item);
    if (item.head.kind == REPLY_PENDING) {
        got = item.head.pending;
        note_rows(worker, got.rows);
    } else if (item.head.kind == REPLY_TAKEN) {
        got_notice_length = item.head.taken.gone.names.length;
    }
    block_unref(item.block);
    return worker->text;
}

static inline void ask_named(struct worker *worker, const char *holder, uint32_t events_max,
                             uint32_t wait_ms)
{
    submit(worker, &(struct request){REQUEST_TAKE, .take = {.name = bytes_of_text(GROUP_NAME),
                                                            .holder = bytes_of_text(holder),
                                                            .events_max = events_max,
                                                            .wait_ms = wait_ms,
                                                            .is_named = true}});
}

static inline const char *take_named(const char *holder, uint32_t events_max)
{
    ask_named(&first, holder, events_max, 0);
    return named_answer(&first);
}

// Without `last` and `events_max`, the range is open and has at most 100 events.
static inline const char *pending(enum pending_kind which, const char *holder,
                                  struct request_pending request)
{
    request.name = bytes_of_text(GROUP_NAME);
    request.which = which;
    request.holder = bytes_of_text(holder);
    request.last = request.last.time_ms > 0 ? request.last : HIGHEST;
    request.events_max = request.events_max > 0 ? request.events_max : 100;
    submit(&first, &(struct request){REQUEST_PENDING, .pending = request});
    return named_answer(&first);
}

#define PENDING(which, holder, ...) pending(which, holder, (struct request_pending){__VA_ARGS__})
#define LIST() PENDING(PENDING_LIST, "", .idle_min_ms = 0)
#define SUMMARY() PENDING(PENDING_SUMMARY, "", .idle_min_ms = 0)

// Encodes the ids of events whose numbers are these digits. Valid until the next call.
static inline struct bytes ids_of(const char *digits)
{
    static uint8_t encoded[16 * PENDING_ID_LENGTH];
    for (size_t i = 0; digits[i]; i++) {
        pending_id_encode(id_of((uint64_t)(digits[i] - '0')), encoded + i * PENDING_ID_LENGTH);
    }
    return bytes_of(encoded, strlen(digits) * PENDING_ID_LENGTH);
}

static inline uint64_t ack_digits(const char *digits)
{
    EXPECT(PENDING(PENDING_ACK, "", .ids = ids_of(digits)), "");
    return got.count;
}
