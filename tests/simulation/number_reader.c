// Each read has a connection of its own, starts at a number and ends at the node's end or at a
// limit. Some reads follow for a while instead. A notice must name numbers of the read's range that
// never come, and every number that does not come must have been named before.
#include "tests/simulation/number_reader.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/exceptions.h"
#include "tests/simulation/machine.h"
#include "tests/simulation/memory.h"
#include "tests/simulation/plain_client.h"

enum { RANDOM_SALT = 0x4e52d, REQUEST_ID = 16, PAUSE_MS_MAX = 1500 };

struct told {
    struct number_range numbers;
    bool is_partly;
};

struct number_reader {
    struct plain_client client;
    struct random random;
    struct happening next;
    uint64_t highest[NAMES_COUNT]; // the highest number that any read has seen

    // the current read
    uint8_t name;
    uint64_t expected;
    uint64_t left;      // of the limit
    struct buffer told; // struct told
    bool has_loss;      // a notice of a lost range, which names no numbers
};

static void violate(const struct number_reader *reader, const char *what, uint64_t number)
{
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

static void take_events(struct number_reader *reader, struct bytes slices)
{
    struct events events;
    struct received_event event;
    events_init(&events, slices, false, NULL, NULL);
    while (events_next(&events, &event) == 0) {
        struct event_number found = {0};
        (void)event_number_of(&event.fields, &found);
        uint64_t number = found.number;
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

// Whether the node has neither the event nor its stub. A node that has ended cannot be asked.
static bool is_bare_hole(const struct number_reader *reader, struct event_id id)
{
    struct machine *machine = reader->client.world->machines[reader->client.machine];
    if (!machine->is_up) {
        return true;
    }
    struct chunk_place place;
    struct buffer chunk = {0};
    struct chunk_header header = {0};
    int err = ERR_IO;
    for (unsigned i = 0; i < 2 && err == ERR_IO; i++) { // a fault is meant for the machine
        buffer_clear(&chunk);
        err = strand_place_of(machine->store, id.actor, id.counter, &place);
        err =
            err ? err : check_read_chunk(machine, (struct event_id){place.first, id.actor}, &chunk);
    }
    if (err == 0) {
        chunk_header_load(chunk.data, &header);
    }
    buffer_deinit(&chunk);
    return err == 0 && (chunk_is_empty(&header) ||
                        ((header.gone & ~header.stubs) >> (id.counter - header.first) & 1));
}

// Whether the node cannot know of this number: the cursor passes only bare holes from it on, and
// the namespace goes on beyond the cursor.
static bool is_above_version(const struct number_reader *reader,
                             const struct version_vector *cursor, uint64_t number)
{
    const struct history *history = &reader->client.world->history;
    bool goes_on = false;
    for (uint16_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t i = 0; strand && strand->is_series && i < strand->events_count; i++) {
            const struct history_event *event = &strand->events[i];
            const struct event_id id = {.counter = event->counter, .actor = actor};
            if (event->name != reader->name || event->number.number < number) {
                continue;
            }
            if (!version_vector_covers(cursor, id)) {
                goes_on = true;
            } else if (event->removed_ns == 0 || !is_bare_hole(reader, id)) {
                return false;
            }
        }
    }
    return goes_on;
}

// Checks the numbers after the last event, as far as the cursor has passed them.
static void check_tail(const struct number_reader *reader, struct bytes encoded)
{
    struct version_vector cursor = {0};
    memory_must(version_vector_decode(&encoded, &cursor));
    for (uint32_t i = 0; i < cursor.count; i++) {
        const struct version_entry entry = cursor.entries[i];
        const struct history_strand *strand =
            history_strand(&reader->client.world->history, entry.actor);
        uint32_t count = strand->is_series ? history_event_above(strand, entry.counter) : 0;
        for (const struct history_event *event = strand->events; count > 0; count--, event++) {
            uint64_t number = event->number.number;
            if (event->name != reader->name || number < reader->expected || reader->has_loss ||
                was_told(reader, number, false)) {
                continue;
            }
            if (is_above_version(reader, &cursor, number)) {
                exception_note(reader->client.world, EXCEPTION_VERSION_BEHIND);
            } else {
                check_missing(reader, number);
            }
        }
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
        check_tail(reader, reply->cursor);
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

static void begin_read(struct number_reader *reader)
{
    struct random *random = &reader->random;
    reader->name = (uint8_t)(NAMES_PLAIN + random_below(random, NAMES_NUMBERED));
    reader->expected = 1 + random_below(random, reader->highest[reader->name] + 2);
    uint64_t limit = random_below(random, 2) ? 1 + random_below(random, 8) : 0;
    reader->left = limit > 0 ? limit : UINT64_MAX;
    reader->has_loss = false;
    buffer_clear(&reader->told);
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = REQUEST_ID};
    request.subscribe.entries[0] =
        (struct filter_entry){.text = bytes_of_text(HISTORY_NAMES[reader->name]), .is_exact = true};
    request.subscribe.entries_count = 1;
    request.subscribe.number_min = reader->expected;
    request.subscribe.limit = limit;
    request.subscribe.end = random_below(random, 3) ? END_NOW : END_NEVER;
    world_trace(reader->client.world, "reads by number", reader->client.machine, reader->name,
                reader->expected);
    plain_client_send(&reader->client, &request);
}

static void on_next(struct happening *happening)
{
    struct number_reader *reader = container_of(happening, struct number_reader, next);
    struct world *world = reader->client.world;
    plain_client_close(&reader->client);
    if (plain_client_connect(&reader->client,
                             (unsigned)random_below(&reader->random, world->machines_count))) {
        begin_read(reader);
    }
    int64_t pause_ms = 1 + (int64_t)random_below(&reader->random, PAUSE_MS_MAX);
    schedule_set(&world->schedule, happening, world_after_ms(world, pause_ms));
}

struct number_reader *number_reader_new(struct world *world)
{
    struct number_reader *reader = memory_new(1, sizeof *reader);
    reader->next.happen = on_next;
    random_init(&reader->random, world->options.seed ^ RANDOM_SALT);
    plain_client_init(&reader->client, world, &OPS, "number reader");
    plain_client_allow_http(&reader->client, 0);
    reader->client.features = FEATURE_NUMBERS | FEATURE_GONE;
    return reader;
}

void number_reader_free(struct number_reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    plain_client_deinit(&reader->client);
    buffer_deinit(&reader->told);
    free(reader);
}

void number_reader_start(struct number_reader *reader)
{
    struct world *world = reader->client.world;
    if (world->options.forgets && world->numbered_count > 0) {
        schedule_set(&world->schedule, &reader->next, world_after_ms(world, PAUSE_MS_MAX));
    }
}

void number_reader_stop(struct number_reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    plain_client_close(&reader->client);
}
