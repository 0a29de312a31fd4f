// Each read has a connection of its own, starts at a number and ends at the node's end or at a
// limit. Some reads follow for a while instead. A notice must name numbers of the read's range that
// never come, and every number that does not come must have been named before. A
// read whose cursor leaves its last numbers open is continued at another node.
//
// In runs with loads it mostly repeats a few reads at one node, so that they meet the cache of
// streams. Each event must be the one that was issued, and must not be removed.
#include "tests/simulation/clients/number_reader.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/removal/accounted.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/checks/removal_book.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { RANDOM_SALT = 0x4e52d, REQUEST_ID = 16, PAUSE_MS_MAX = 1500, LOAD_PAUSE_MS_MAX = 200 };

enum { SNAPSHOT_EVENTS = 20 };

struct told {
    struct number_range numbers;
    bool is_partly;
};

struct number_reader {
    struct plain_client client;
    struct random random;
    struct happening next;
    unsigned machine;
    uint64_t highest[NAMES_COUNT]; // the highest number that any read has seen

    // the current read
    int64_t asked_ns;
    uint8_t name;
    uint64_t expected;
    struct event_id last_id;
    uint64_t left;      // of the limit
    struct buffer told; // struct told
    bool has_loss;      // a notice of a lost range, which names no numbers
    uint64_t number_min;
    struct buffer cursor;       // of its end, if the next read is to continue it
    struct buffer accounted;    // belongs to that cursor
    uint32_t cluster;           // the world's `clusters` when it began
    struct open_tail continued; // of the cursor that it continues; or empty
};

// The numbers of lost events are issued again, so the notices of an earlier read are then void.
static bool continues_lost_history(const struct number_reader *reader)
{
    struct world *world = reader->client.world;
    const struct event_id at = reader->continued.at;
    if (event_id_is_none(at)) {
        return false;
    }
    const struct history_strand *strand = history_strand(&world->history, at.actor);
    // The only node needs no seal if it goes back to a backup from before its series.
    bool is_cut_off =
        strand->seals_count > 0 ? at.counter > strand->seal : world->machines_count == 1;
    return is_cut_off &&
           series_book_admits_loss(&world->series, world->machines[reader->client.machine], at);
}

static void violate(const struct number_reader *reader, const char *what, uint64_t number)
{
    if (number <= reader->continued.number && continues_lost_history(reader)) {
        exception_note(reader->client.world, EXCEPTION_MAJORITY_LOST);
        return;
    }
    world_violation(reader->client.world, "numbers", "a reader of %s at m%u %s number %" PRIu64,
                    HISTORY_NAMES[reader->name], reader->client.machine, what, number);
}

// With `is_surely`, a notice must say that this very number is gone.
static bool was_told(const struct number_reader *reader, uint64_t number, bool is_surely)
{
    for (size_t at = 0; at < reader->told.length; at += sizeof(struct told)) {
        struct told told;
        memcpy(&told, reader->told.data + at, sizeof told);
        bool is_inside = told.numbers.first <= number && number <= told.numbers.last;
        bool is_edge = number == told.numbers.first || number == told.numbers.last;
        if (is_inside && (!is_surely || !told.is_partly || is_edge)) {
            return true;
        }
    }
    return false;
}

static void check_missing(const struct number_reader *reader, uint64_t number)
{
    if (!reader->has_loss && !was_told(reader, number, false)) {
        violate(reader, "was not told of the missing", number);
    }
}

static void take_notice(struct number_reader *reader, const struct gone_notice *notice)
{
    const struct told told = {notice->numbers, (notice->flags & GONE_PARTLY) != 0};
    world_trace(reader->client.world, "told numbers", told.numbers.first, told.numbers.last,
                notice->flags);
    if (notice->flags & GONE_LOST) {
        reader->has_loss = true;
    } else if (notice->flags & GONE_MAYBE || told.numbers.first == 0) {
        violate(reader, "got an inexact notice at", reader->expected);
    } else if (told.numbers.last < reader->expected) {
        violate(reader, "was told of the passed", told.numbers.last);
    }
    memory_must(buffer_append(&reader->told, bytes_of(&told, sizeof told)));
}

static void check_loaded(const struct number_reader *reader, const struct received_event *event,
                         uint64_t number)
{
    struct world *world = reader->client.world;
    const struct history_event *issued = history_find(&world->history, event->id);
    if (!issued || !event_is_known(issued, event->timestamp_ms, &event->fields) ||
        issued->name != reader->name) {
        violate(reader, "got another event than was issued as", number);
        return;
    }
    if (event_id_compare(event->id, reader->last_id) <= 0) {
        violate(reader, "got out of order", number);
    }
    const struct serving serving = {.machine = reader->client.machine,
                                    .host = reader->client.machine,
                                    .asked_ns = reader->asked_ns,
                                    .is_held_up = true,
                                    .who = "a loader"};
    removal_book_check_served(world, &serving, event->id.actor, issued);
}

static void take_events(struct number_reader *reader, struct bytes slices)
{
    struct events events;
    struct received_event event;
    events_init(&events, slices, false, NULL, NULL);
    while (events_next(&events, &event) == 0) {
        causes_note_shown(reader->client.world, reader->client.machine, event.id, reader->asked_ns);
        struct event_number found = {0};
        (void)event_number_of(&event.fields, &found);
        uint64_t number = found.number;
        if (reader->client.world->options.loads) {
            check_loaded(reader, &event, number);
        }
        reader->last_id = event.id;
        for (; reader->expected < number; reader->expected++) {
            check_missing(reader, reader->expected);
        }
        if (was_told(reader, number, true)) {
            violate(reader, "was told of the existing", number);
        }
        reader->expected = number + 1;
        reader->left--;
        uint64_t *highest = &reader->highest[reader->name];
        *highest = number > *highest ? number : *highest;
    }
}

// Returns the open tail of the cursor, which is empty unless a node would take it.
static struct open_tail open_tail_of(struct bytes accounted, const struct version_vector *cursor)
{
    uint32_t filter_hash = accounted.length > 0 ? load_be32(accounted.data) : 0;
    struct open_tail tail = accounted_remarks_of(accounted, filter_hash).tail;
    struct event_id end = {0};
    for (uint32_t i = 0; i < cursor->count; i++) {
        const struct event_id id = {cursor->entries[i].counter, cursor->entries[i].actor};
        end = id.actor >= SERIES_ACTOR_MIN && event_id_compare(id, end) > 0 ? id : end;
    }
    return event_id_compare(tail.at, end) == 0 ? tail : (struct open_tail){0};
}

// Checks the numbers after the last event, as far as the cursor has passed them. Those above
// an open tail are left to the next read.
static void check_tail(struct number_reader *reader, const struct reply *end)
{
    struct version_vector cursor = {0};
    struct bytes encoded = end->cursor;
    memory_must(version_vector_decode(&encoded, &cursor));
    const struct open_tail tail = open_tail_of(end->accounted, &cursor);
    bool is_open = !event_id_is_none(tail.at);
    if (is_open && tail.is_exact && reader->left > 0 && !reader->has_loss) {
        memory_must(buffer_append(&reader->cursor, end->cursor));
        memory_must(buffer_append(&reader->accounted, end->accounted));
    }
    for (uint32_t i = 0; i < cursor.count; i++) {
        const struct version_entry entry = cursor.entries[i];
        const struct history_strand *strand =
            history_strand(&reader->client.world->history, entry.actor);
        uint32_t count = strand->is_series ? history_event_above(strand, entry.counter) : 0;
        for (const struct history_event *event = strand->events; count > 0; count--, event++) {
            uint64_t number = event->number.number;
            if (event->name == reader->name && number >= reader->expected &&
                !(is_open && number > tail.number && event->removed_ns > 0)) {
                check_missing(reader, number);
            }
        }
    }
    if (reader->cursor.length > 0 && !continues_lost_history(reader)) {
        reader->continued = tail;
    }
    version_vector_deinit(&cursor);
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct number_reader *reader = container_of(client, struct number_reader, client);
    if (reply->id != REQUEST_ID) {
        return;
    }
    if (reply->kind == DELIVERY_SLICES) {
        take_events(reader, reply->events);
    } else if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_GONE) {
        take_notice(reader, &reply->mark.gone);
    } else if (reply->kind == DELIVERY_END && reply->end.reason == END_REACHED) {
        check_tail(reader, reply);
        if (reader->left == 0 && was_told(reader, reader->expected, true)) {
            violate(reader, "has reached its limit, but was told of", reader->expected);
        }
    }
}

static void on_closed(struct plain_client *client)
{
    (void)client;
}

static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};

static void choose_read(struct number_reader *reader)
{
    struct random *random = &reader->random;
    reader->name = (uint8_t)(NAMES_PLAIN + random_below(random, NAMES_NUMBERED));
    reader->number_min = 1 + random_below(random, reader->highest[reader->name] + 2);
    if (reader->client.world->options.loads && random_below(random, 8) > 0) {
        // One load starts from a snapshot, which is renewed now and then.
        uint64_t snapshot = reader->highest[reader->name] / SNAPSHOT_EVENTS * SNAPSHOT_EVENTS;
        reader->number_min = random_below(random, 2) || snapshot == 0 ? 1 : snapshot;
    }
    reader->expected = reader->number_min;
    reader->has_loss = false;
    reader->continued = (struct open_tail){0};
    reader->cluster = reader->client.world->clusters;
    buffer_clear(&reader->told);
}

static void begin_read(struct number_reader *reader)
{
    struct random *random = &reader->random;
    bool continues = reader->cursor.length > 0 &&
                     reader->cluster == reader->client.world->clusters && random_below(random, 3);
    if (!continues) {
        choose_read(reader);
    }
    uint64_t limit = random_below(random, 2) ? 1 + random_below(random, 8) : 0;
    if (reader->client.world->options.loads) {
        limit = limit > 4 ? SNAPSHOT_EVENTS / 2 : 0;
    }
    reader->last_id = (struct event_id){0};
    reader->left = limit > 0 ? limit : UINT64_MAX;
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = REQUEST_ID};
    request.subscribe.entries[0] =
        (struct filter_entry){.text = bytes_of_text(HISTORY_NAMES[reader->name]), .is_exact = true};
    request.subscribe.entries_count = 1;
    request.subscribe.number_min = reader->number_min;
    if (continues) {
        request.subscribe.start = START_AT_CURSOR;
        request.subscribe.start_cursor = buffer_bytes(&reader->cursor);
        request.subscribe.accounted = buffer_bytes(&reader->accounted);
    }
    request.subscribe.limit = limit;
    request.subscribe.end = random_below(random, 3) ? END_NOW : END_NEVER;
    world_trace(reader->client.world, "reads by number", reader->client.machine, reader->name,
                reader->expected);
    reader->asked_ns = reader->client.world->schedule.now.ns;
    plain_client_send(&reader->client, &request);
    buffer_clear(&reader->cursor);
    buffer_clear(&reader->accounted);
}

static void on_next(struct happening *happening)
{
    struct number_reader *reader = container_of(happening, struct number_reader, next);
    struct world *world = reader->client.world;
    plain_client_close(&reader->client);
    if (!world->options.loads || random_below(&reader->random, 20) == 0) {
        reader->machine = (unsigned)random_below(&reader->random, world->machines_count);
    }
    if (world->options.loads) { // without marks, a read is checked for removals before it begins
        const uint32_t marks = random_below(&reader->random, 4) > 0 ? FEATURE_GONE : 0;
        reader->client.features = FEATURE_NUMBERS | FEATURE_ACCOUNTED | marks;
    }
    if (plain_client_connect(&reader->client, reader->machine)) {
        begin_read(reader);
    }
    int64_t pause_ms =
        1 + (int64_t)random_below(&reader->random,
                                  world->options.loads ? LOAD_PAUSE_MS_MAX : PAUSE_MS_MAX);
    schedule_set(&world->schedule, happening, world_after_ms(world, pause_ms));
}

struct number_reader *number_reader_new(struct world *world)
{
    struct number_reader *reader = memory_new(1, sizeof *reader);
    reader->next.happen = on_next;
    random_init(&reader->random, world->options.seed ^ RANDOM_SALT);
    plain_client_init(&reader->client, world, &OPS, "number reader");
    plain_client_allow_http(&reader->client, 0);
    reader->client.features = FEATURE_NUMBERS | FEATURE_GONE | FEATURE_ACCOUNTED;
    return reader;
}

void number_reader_free(struct number_reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    plain_client_deinit(&reader->client);
    buffer_deinit(&reader->told);
    buffer_deinit(&reader->cursor);
    buffer_deinit(&reader->accounted);
    free(reader);
}

void number_reader_start(struct number_reader *reader)
{
    struct world *world = reader->client.world;
    if ((world->options.forgets || world->options.loads) && world->numbered_count > 0) {
        schedule_set(&world->schedule, &reader->next, world_after_ms(world, PAUSE_MS_MAX));
    }
}

void number_reader_stop(struct number_reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    plain_client_close(&reader->client);
}
