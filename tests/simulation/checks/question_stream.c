// Where a subscription begins is judged when the node says it, by what is wanted: it may not pass
// over anything, and repeats nothing that it held. From there on its events are judged one by one,
// and its end when it comes.
#include <inttypes.h>

#include "client/core/events.h"
#include "tests/simulation/checks/question.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

// --- The start ---------------------------------------------------------------------------------

static uint32_t next_wanted(const struct question *question, const struct history_strand *strand,
                            uint32_t index)
{
    while (index < strand->events_count &&
           (strand->events[index].removed_ns > 0 ||
            !wanted_has(&question->wanted, &strand->events[index]))) {
        index++;
    }
    return index;
}

static void complain_of_start(const struct question *question, uint64_t counter, uint16_t actor,
                              const char *what)
{
    world_violation(question->world, "start", "%s at m%u begins %s event %" PRIu64 ".%u",
                    question->who, question->machine->index, what, counter, actor);
}

// `low` is the first that may be left out of what comes, `high` the first that must not be passed.
static void judge_strand(const struct question *question, const struct history_strand *strand,
                         uint16_t actor, uint64_t start, uint32_t low, uint32_t high)
{
    uint32_t from = next_wanted(question, strand, history_event_above(strand, start));
    if (from > next_wanted(question, strand, high)) {
        complain_of_start(question, strand->events[next_wanted(question, strand, high)].counter,
                          actor, "behind");
    } else if (from < next_wanted(question, strand, low) &&
               strand->events[from].counter <= version_vector_get(&question->floor, actor)) {
        complain_of_start(question, strand->events[from].counter, actor, "too early, with");
    }
}

// How many events of a vector are wanted, behind another one.
static uint64_t count_wanted(const struct question *question, const struct version_vector *behind,
                             const struct version_vector *vector, bool counts_removed)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < vector->count; i++) {
        struct version_entry entry = vector->entries[i];
        const struct history_strand *strand = question->world->history.strands[entry.actor];
        uint64_t start = behind ? version_vector_get(behind, entry.actor) : 0;
        for (uint32_t k = history_event_above(strand, start);
             k < strand->events_count && strand->events[k].counter <= entry.counter; k++) {
            count += wanted_has(&question->wanted, &strand->events[k]) &&
                     (counts_removed || strand->events[k].removed_ns == 0);
        }
    }
    return count;
}

static void judge_last_start(const struct question *question, const struct version_vector *start,
                             const struct version_vector *now)
{
    uint64_t asked = question->request.subscribe.start_last;
    uint64_t all = count_wanted(question, NULL, &question->floor, false);
    uint64_t low = count_wanted(question, start, &question->floor, false);
    uint64_t high = count_wanted(question, start, now, true);
    if (low > asked || high < (all < asked ? all : asked)) {
        world_violation(question->world, "start",
                        "%s at m%u begins with the last %" PRIu64 " to %" PRIu64
                        " events, asked for %" PRIu64,
                        question->who, question->machine->index, low, high, asked);
    }
}

// An empty range has only its first timestamp, and a lost range has none. So if a clock went back,
// a node that received the range may begin at the next event that reaches the time.
static uint32_t first_due(const struct question *question, const struct request_start *asked,
                          uint16_t actor, uint64_t start, uint32_t first)
{
    const struct history_strand *strand = question->world->history.strands[actor];
    for (; asked->kind == START_AT_TIME && first < strand->events_count; first++) {
        const struct history_event *event = &strand->events[first];
        if (event->removed_ns > 0 || event->timestamp_ms < asked->time_ms) {
            continue;
        }
        // A read can use up a disk fault, so the disk is asked only if the verdict depends on it.
        bool has_passed_any =
            next_wanted(question, strand, first) < history_event_above(strand, start);
        if (!has_passed_any || start_sees_event(question->machine, question->life, actor, first)) {
            break;
        }
    }
    return first;
}

static void judge_start(const struct question *question, const struct version_vector *start,
                        const struct version_vector *now)
{
    const struct history *history = &question->world->history;
    const struct request_subscribe *subscribe = &question->request.subscribe;
    const struct request_start asked = {
        .kind = subscribe->start, .id = subscribe->start_id, .time_ms = subscribe->start_time_ms};
    if (asked.kind == START_LAST) {
        judge_last_start(question, start, now);
        return;
    }
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        if (strand && asked.kind == START_END) {
            judge_strand(question, strand, (uint16_t)actor,
                         version_vector_get(start, (uint16_t)actor),
                         history_event_above(strand, version_vector_get(&question->floor, actor)),
                         history_event_above(strand, version_vector_get(now, (uint16_t)actor)));
        } else if (strand) {
            uint32_t first = start_first(&asked, &question->start, strand, (uint16_t)actor);
            uint64_t counter = version_vector_get(start, (uint16_t)actor);
            judge_strand(question, strand, (uint16_t)actor, counter, first,
                         first_due(question, &asked, (uint16_t)actor, counter, first));
        }
    }
}

static void decode_cursor(struct bytes encoded, struct version_vector *out)
{
    if (encoded.length > 0) {
        memory_must(version_vector_decode(&encoded, out));
    }
}

static bool is_fresh(const struct question *question)
{
    enum start_kind kind = question->request.subscribe.start;
    return kind != START_AT_CURSOR && kind != START_AT_ID && kind != START_AT_AFTER_ID;
}

void question_judge_gone(struct question *question, const struct reply *reply)
{
    const struct history *history = &question->world->history;
    const struct request_subscribe *subscribe = &question->request.subscribe;
    const struct request_start asked = {
        .kind = subscribe->start, .id = subscribe->start_id, .time_ms = subscribe->start_time_ms};
    // The error may come in place of the answer that says where the subscription begins.
    for (uint16_t actor = 1; !question->has_begun && actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        uint32_t first = strand && !is_fresh(question)
                             ? start_first(&asked, &question->start, strand, actor)
                             : 0;
        if (first > 0) {
            uint64_t passed = strand->events[first - 1].counter;
            uint64_t held = version_vector_get(&question->floor, actor);
            memory_must(version_vector_raise(&question->stream.place.passed, actor,
                                             passed < held ? passed : held));
        }
    }
    if (!question->has_begun && asked.kind == START_AT_CURSOR) {
        stream_pass(&question->stream, &question->start);
    }
    if (!question->has_begun && is_fresh(question)) {
        notices_start_fresh(&question->stream);
    }
    notices_check_error(&question->stream, reply);
}

static void begin(struct question *question, const struct reply *reply)
{
    struct version_vector start = {0};
    struct version_vector now = {0};
    decode_cursor(reply->cursor, &start);
    question_most_held(question, &now);
    judge_start(question, &start, &now);
    stream_pass(&question->stream, &start);
    question->has_begun = true;
    enum start_kind kind = question->request.subscribe.start;
    if (is_fresh(question)) {
        question->stream.fresh_ns = question->world->schedule.now.ns;
        notices_start_fresh(&question->stream);
    }
    question->stream.may_begin_again =
        !question->takes_notices && (kind == START_BEGINNING || kind == START_AT_TIME);
    if (question->request.subscribe.end == END_NOW) {
        memory_must(version_vector_copy(&question->end, &now));
    }
    version_vector_deinit(&start);
    version_vector_deinit(&now);
}

// --- Events ------------------------------------------------------------------------------------

static void take_event(struct question *question, const struct received_event *event)
{
    const struct request_subscribe *subscribe = &question->request.subscribe;
    const char *what = NULL;
    if (question->stream.may_begin_again && subscribe->end == END_NOW &&
        question->world->options.forgets) {
        question_most_held(question, &question->end);
    }
    question->received++;
    stream_take(&question->stream, event);
    question_check_seal(question, event->id);
    if (!question->is_live && event_id_compare(event->id, question->last) <= 0) {
        what = "out of order";
    } else if (subscribe->limit > 0 && question->received > subscribe->limit) {
        what = "beyond its limit";
    } else if (subscribe->end != END_NEVER && !version_vector_covers(&question->end, event->id)) {
        what = "behind its end";
    }
    question->last = event->id;
    if (what) {
        world_violation(question->world, "reads", "%s at m%u gets event %" PRIu64 ".%u %s",
                        question->who, question->machine->index, event->id.counter, event->id.actor,
                        what);
    }
}

static void take_events(struct question *question, const struct reply *reply)
{
    struct events events;
    struct received_event event;
    struct buffer scratch = {0};
    events_init(&events, reply->events, reply->kind == DELIVERY_CHUNKS, &scratch, NULL);
    while (!question->world->violation.check && events_next(&events, &event) == 0) {
        take_event(question, &event);
    }
    if (events.err != 0) {
        world_violation(question->world, "reads", "%s at m%u gets events that cannot be read",
                        question->who, question->machine->index);
    }
    buffer_deinit(&scratch);
}

// --- The end -----------------------------------------------------------------------------------

static void judge_end(struct question *question, const struct reply *reply)
{
    const struct request_subscribe *subscribe = &question->request.subscribe;
    const struct version_vector *must =
        subscribe->end == END_NOW ? &question->floor : &question->end;
    struct event_id missing;
    bool is_full = subscribe->limit > 0 && question->received == subscribe->limit;
    bool is_complete =
        subscribe->end != END_NEVER && stream_has_all(&question->stream, must, &missing);
    if (reply->end.delivered != question->received) {
        world_violation(question->world, "reads",
                        "%s at m%u ends after %" PRIu64 " events, and is told %" PRIu64,
                        question->who, question->machine->index, question->received,
                        reply->end.delivered);
    } else if (reply->end.reason == END_REACHED && !is_full && !is_complete) {
        world_violation(question->world, "reads",
                        "%s at m%u ends after %" PRIu64 " events, before its end", question->who,
                        question->machine->index, question->received);
    } else if (reply->end.reason == END_STOPPED && !question->is_stopped) {
        world_violation(question->world, "reads", "%s at m%u is stopped, and did not ask for it",
                        question->who, question->machine->index);
    } else if (reply->end.reason == END_REACHED && !is_full && subscribe->end == END_NOW) {
        stream_check_end(&question->stream);
    }
}

bool question_judge_stream(struct question *question, const struct reply *reply)
{
    struct version_vector cursor = {0};
    switch (reply->kind) {
    case REPLY_SUBSCRIBED:
        begin(question, reply);
        return false;
    case DELIVERY_CHUNKS:
    case DELIVERY_SLICES:
        take_events(question, reply);
        return false;
    case DELIVERY_MARK:
    case DELIVERY_END:
        question->is_live |= reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_CAUGHT_UP;
        if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_GONE) {
            notices_check_mark(&question->stream, &reply->mark.gone);
            stream_take_notice(&question->stream, &reply->mark.gone);
        }
        decode_cursor(reply->cursor, &cursor);
        stream_check_cursor(&question->stream, &cursor);
        version_vector_deinit(&cursor);
        break;
    default:
        world_violation(question->world, "reads", "%s at m%u gets a message of kind %u",
                        question->who, question->machine->index, reply->kind);
        return true;
    }
    if (reply->kind == DELIVERY_END) {
        judge_end(question, reply);
    }
    return reply->kind == DELIVERY_END;
}
