// The steps from the log run at once, so both answers are of the same moment. A miss fills the
// cache as a reader thread would. Other checkers compare the clients' answers with the history.
#include "tests/simulation/checks/check_newest.h"

#include <inttypes.h>
#include <stdio.h>

#include "storage/read/read_newest.h"
#include "storage/read/steps.h"
#include "tests/simulation/checks/history.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { LOOKUPS_COUNT = 3, CHECKED_PERCENT = 10, DESCRIPTION_BYTES = 256 };

static void prepare_read(const struct store_port *port, enum read_kind kind, struct read *read)
{
    read_init(read, kind);
    read->view.hides_by = store_port_gone_serial(port);
    read->view.began_serial = read->view.hides_by;
    memory_must(version_vector_copy(&read->upper, store_port_served(port)));
    if (version_vector_equal(&read->upper, store_port_vector(port))) {
        read->upper_ordinal = store_port_ordinal(port);
    }
}

// --- The last event ----------------------------------------------------------------------------

static void prepare_last(const struct store_port *port, const char *name, struct read *read)
{
    const struct filter_entry entry = {.text = bytes_of_text(name), .is_exact = true};
    prepare_read(port, READ_LAST, read);
    read->last.count = 1;
    memory_must(filter_new(&entry, 1, &read->filter, NULL));
}

static void check_last(struct machine *machine, struct store_port *port, const char *name)
{
    struct read cached;
    struct read logged;
    prepare_last(port, name, &cached);
    prepare_last(port, name, &logged);
    const bool is_hit = store_read_at_once(port, &cached);
    int err = 0;
    while (err == 0 && !logged.done) {
        err = read_step_last(machine->store, &logged);
    }
    const struct event_id got = cached.last.first;
    const struct event_id due = logged.last.first;
    if (err == 0 && !is_hit) {
        read_note_newest(machine->store, &logged);
    } else if (err == 0 && event_id_compare(got, due) != 0) {
        world_violation(machine->world, "newest",
                        "the cache of m%u ends %s at %" PRIu64 ".%u, its log at %" PRIu64 ".%u",
                        machine->index, name, got.counter, got.actor, due.counter, due.actor);
    }
    read_deinit(&cached);
    read_deinit(&logged);
}

// --- Version and length ------------------------------------------------------------------------

struct key_rows {
    struct read read;
    struct row_lookup lookups[LOOKUPS_COUNT];
    struct trimmed trimmed;
};

// As for XREVRANGE of a whole stream.
static void prepare_rows(const struct store_port *port, const char *name, struct key_rows *rows)
{
    const struct bytes text = bytes_of_text(name);
    *rows = (struct key_rows){.lookups = {
                                  {ROW_VERSION, text, .trimmed = &rows->trimmed,
                                   .tells_plain = true, .counts_removals = true},
                                  {ROW_FROM_TIME, text},
                                  {ROW_FROM_TIME, text, .from = {UINT64_MAX, UINT64_MAX}},
                              }};
    prepare_read(port, READ_ROWS, &rows->read);
    rows->read.rows = (struct read_rows){
        .lookups = rows->lookups,
        .lookups_count = LOOKUPS_COUNT,
        .may_be_cached = true,
        .ordinal_min = store_port_ordinal(port),
    };
}

// A rebuilt index lacks the rows of swept events, so the first row may differ below the floor.
static uint64_t first_number(const struct key_rows *rows)
{
    const uint64_t number = rows->lookups[1].row.number;
    return number > rows->trimmed.floor ? number : rows->trimmed.floor + 1;
}

static bool are_gaps_equal(const struct buffer *a, const struct buffer *b)
{
    bool is_equal = gaps_count(a) == gaps_count(b);
    for (size_t i = 0; is_equal && i < gaps_count(a); i++) {
        is_equal = gaps_items(a)[i].first == gaps_items(b)[i].first &&
                   gaps_items(a)[i].last == gaps_items(b)[i].last;
    }
    return is_equal;
}

static bool is_in_gap(const struct trimmed *trimmed, uint64_t number)
{
    for (size_t i = 0; i < gaps_count(&trimmed->gaps); i++) {
        const struct gap gap = gaps_items(&trimmed->gaps)[i];
        if (gap.first <= number && number <= gap.last) {
            return true;
        }
    }
    return false;
}

static bool is_swept(struct machine *machine, const struct store_port *port, struct bytes name,
                     uint64_t number)
{
    struct row_lookup lookup = {ROW_NUMBER, name, .number = number};
    struct read read;
    prepare_read(port, READ_ROWS, &read);
    read.rows = (struct read_rows){.lookups = &lookup, .lookups_count = 1};
    const bool is_read = read_step_rows(machine->store, &read) == 0;
    read_deinit(&read);
    return is_read && (!lookup.is_found || lookup.row.number > number);
}

// A length may count an event that was removed singly. The rows stop doing so when the sweep has
// dropped it at the start of the stream, and the cache only at the next removal.
static bool has_sweep_raised_floor(struct machine *machine, const struct store_port *port,
                                   const struct key_rows *cached, const struct key_rows *logged)
{
    const struct trimmed *before = &cached->trimmed;
    const struct trimmed *now = &logged->trimmed;
    bool is_so = before->floor < now->floor;
    for (uint64_t number = before->floor + 1; is_so && number <= now->version; number++) {
        is_so = number > now->floor ? is_in_gap(before, number) == is_in_gap(now, number)
                                    : is_in_gap(before, number) ||
                                          is_swept(machine, port, cached->lookups[0].name, number);
    }
    return is_so;
}

static bool are_removals_equal(const struct trimmed *a, const struct trimmed *b)
{
    return a->floor == b->floor && a->gap_numbers == b->gap_numbers &&
           are_gaps_equal(&a->gaps, &b->gaps);
}

static bool are_rows_equal(const struct key_rows *a, const struct key_rows *b)
{
    const struct row *last = &a->lookups[0].row;
    const struct row *other = &b->lookups[0].row;
    return last->number == other->number && last->time_ms == other->time_ms &&
           event_id_compare(last->id, other->id) == 0 &&
           a->lookups[0].is_known == b->lookups[0].is_known &&
           a->lookups[2].is_found == b->lookups[2].is_found && first_number(a) <= first_number(b) &&
           a->trimmed.version == b->trimmed.version && a->trimmed.time_ms == b->trimmed.time_ms;
}

static const char *describe_rows(const struct key_rows *rows, char text[static DESCRIPTION_BYTES])
{
    const struct row *last = &rows->lookups[0].row;
    const struct trimmed *trimmed = &rows->trimmed;
    snprintf(text, DESCRIPTION_BYTES,
             "the numbers %" PRIu64 " to %" PRIu64 " (%" PRIu64 ".%u at %" PRIu64
             "), the floor %" PRIu64 " and %" PRIu64 " in gaps up to %" PRIu64 " at %" PRIu64,
             first_number(rows), last->number, last->id.counter, last->id.actor, last->time_ms,
             trimmed->floor, trimmed->gap_numbers, trimmed->version, trimmed->time_ms);
    return text;
}

// The rows may lag behind the port, or be ahead of it. Then nothing is compared.
static void check_rows(struct machine *machine, struct store_port *port, const char *name)
{
    struct key_rows cached;
    struct key_rows logged;
    prepare_rows(port, name, &cached);
    prepare_rows(port, name, &logged);
    const bool is_hit = store_read_at_once(port, &cached.read);
    const bool is_read = read_step_rows(machine->store, &logged.read) == 0;
    if (is_read && !is_hit) {
        read_note_newest(machine->store, &logged.read);
    } else if (is_read && logged.read.rows.ordinal == cached.read.rows.ordinal &&
               !(are_rows_equal(&cached, &logged) &&
                 (are_removals_equal(&cached.trimmed, &logged.trimmed) ||
                  has_sweep_raised_floor(machine, port, &cached, &logged)))) {
        char texts[2][DESCRIPTION_BYTES];
        world_violation(machine->world, "newest", "the cache of m%u gives %s %s; its rows give %s",
                        machine->index, name, describe_rows(&cached, texts[0]),
                        describe_rows(&logged, texts[1]));
    }
    trimmed_deinit(&cached.trimmed);
    trimmed_deinit(&logged.trimmed);
    read_deinit(&cached.read);
    read_deinit(&logged.read);
}

void newest_observe_turn(struct machine *machine, struct store_port *port)
{
    struct world *world = machine->world;
    if (!world->options.loads || !world_chance(world, CHECKED_PERCENT)) {
        return;
    }
    check_last(machine, port, HISTORY_NAMES[world_between(world, 0, NAMES_COUNT - 1)]);
    check_rows(machine, port, HISTORY_NAMES[world_between(world, NAMES_PLAIN, NAMES_COUNT - 1)]);
}
