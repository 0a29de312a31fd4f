// A client reads the namespaces of the numbered clients over the protocol, when all machines hold
// the same. This read and the answers that the clients got are all that is judged; the history is
// asked only whether the design admits a loss, and for the events that were removed.
#include <inttypes.h>
#include <stdlib.h>

#include "client/core/events.h"
#include "server/session/node.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/linearizable.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum { READING_MS = 10000, POLL_MS = 5, SUBSCRIPTION_ID = 2 };

struct reading {
    struct plain_client client;
    bool is_done;
    struct found_log log;
    struct found_event *events; // that leaders have stored for operations
    uint32_t events_count;
    uint32_t events_capacity;
    uint64_t times_ms[NAMES_COUNT]; // of the last numbered event
};

static void complain(struct world *world, uint32_t index, const char *what)
{
    struct reason text;
    operation_describe(&world->operations, index, &text);
    world_violation(world, "numbered", "%s %s", text.text, what);
}

// Whether a leader has stored the event for an operation.
static bool is_judged(const struct operations *operations, const struct history_event *event)
{
    return event->operation < operations->count &&
           operations->items[event->operation].kind == OPERATION_PRODUCE && event->was.actor == 0;
}

static void take_event(struct reading *reading, const struct found_event *event)
{
    struct world *world = reading->client.world;
    struct event_number number = event->known.number;
    uint32_t index = event->known.operation;
    struct finding *finding = &reading->log.findings[index];
    if (finding->count == 0) {
        finding->events = event;
        reading->log.order[reading->log.order_count++] = index;
    }
    uint32_t place = finding->count++;
    uint64_t *time_ms = &reading->times_ms[event->known.name];
    if (event != finding->events + place || event->known.place != place ||
        event->id.actor != finding->events[0].id.actor ||
        event->id.counter != finding->events[0].id.counter + place) {
        complain(world, index, "has events whose ids are not consecutive");
    } else if (number.number > 0 && number.time_ms < *time_ms) {
        complain(world, index, "has a time below that of the previous number");
    }
    *time_ms = number.number > 0 ? number.time_ms : *time_ms;
}

static void add_event(struct reading *reading, uint16_t actor, struct history_event event)
{
    struct world *world = reading->client.world;
    if (!is_judged(&world->operations, &event)) {
        if (event.number.number > 0) {
            world_violation(world, "numbered", "the plain event %" PRIu64 ".%u has a number",
                            event.counter, actor);
        }
        return;
    }
    reading->events = memory_grow(reading->events, &reading->events_capacity,
                                  reading->events_count + 1, sizeof *reading->events);
    reading->events[reading->events_count++] = (struct found_event){{event.counter, actor}, event};
}

static int compare_found(const void *a, const void *b)
{
    return event_id_compare(((const struct found_event *)a)->id,
                            ((const struct found_event *)b)->id);
}

// Adds the removed events whose places the machine holds. Some may have been read before their
// removal, and are then there twice.
static void add_removed(struct reading *reading, const struct machine *machine)
{
    const struct version_vector *held = &machine->store->published.vector;
    for (uint32_t k = 0; k < held->count; k++) {
        const struct history_strand *strand =
            machine->world->history.strands[held->entries[k].actor];
        uint64_t last = held->entries[k].counter;
        // A cluster that goes on from a backup may use the actor of a forgotten series again.
        uint64_t seal = history_seal_in(&machine->world->history, held->entries[k].actor, held);
        uint32_t count =
            history_event_above(strand, strand->is_sealed && seal < last ? seal : last);
        for (uint32_t i = 0; strand->is_series && i < count; i++) {
            if (strand->events[i].removed_ns > 0 && strand->events[i].name != NAME_SYSTEM) {
                add_event(reading, held->entries[k].actor, strand->events[i]);
            }
        }
    }
    if (reading->events_count > 0 && machine->world->options.forgets) {
        qsort(reading->events, reading->events_count, sizeof *reading->events, compare_found);
    }
}

static void take_events(struct reading *reading)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < reading->events_count; i++) {
        const struct found_event event = reading->events[i];
        const struct history_event *known = history_find(&reading->client.world->history, event.id);
        if (count == 0 || compare_found(&reading->events[count - 1], &event) != 0 || !known ||
            known->removed_ns == 0) {
            reading->events[count] = event;
            take_event(reading, &reading->events[count++]);
        }
    }
    reading->events_count = count;
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct reading *reading = container_of(client, struct reading, client);
    if (reply->kind == REPLY_ERROR) {
        world_violation(client->world, "numbered", "m%u refuses the final read: %.*s",
                        client->machine, (int)reply->error.text.length, reply->error.text.data);
    }
    reading->is_done |= reply->kind == DELIVERY_END;
    if (reply->kind != DELIVERY_SLICES) {
        return;
    }
    struct events events;
    struct received_event event;
    struct request credit = {.kind = REQUEST_CREDIT, .id = SUBSCRIPTION_ID};
    credit.credit.bytes = reply->events.length;
    events_init(&events, reply->events, false, NULL, NULL);
    while (events_next(&events, &event) == 0) {
        add_event(reading, event.id.actor, history_event_read(&event.fields, event.id.counter));
    }
    plain_client_send(client, &credit);
}

static void on_closed(struct plain_client *client)
{
}

static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};

static void read_all(struct reading *reading, unsigned machine)
{
    struct world *world = reading->client.world;
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = SUBSCRIPTION_ID};
    request.subscribe.end = END_NOW;
    for (unsigned name = 0; name < NAMES_UNTIMED; name++) {
        if (name >= NAMES_PLAIN || (PARTS_PLAIN_NAMES >> name & 1)) {
            request.subscribe.entries[request.subscribe.entries_count++] =
                (struct filter_entry){.text = bytes_of_text(HISTORY_NAMES[name]), .is_exact = true};
        }
    }
    reading->client.features = FEATURE_NUMBERS | FEATURE_GONE;
    memory_must(plain_client_connect(&reading->client, machine) ? 0 : ERR_CLOSED);
    plain_client_send(&reading->client, &request);
    for (int64_t ms = 0; !reading->is_done && world_pass(world, POLL_MS); ms += POLL_MS) {
        if (ms > READING_MS) {
            world_violation(world, "numbered", "the final read at m%u does not end", machine);
        }
    }
}

// Whether the leader would have stored events for the operation in any state.
static bool is_unconditional(const struct operation *operation)
{
    for (uint32_t i = 0; i < operation->parts.count; i++) {
        enum expect_kind expect = operation->parts.items[i].expect;
        if (expect == EXPECT_EXISTS || expect == EXPECT_VERSION) {
            return false;
        }
    }
    return operation->count > 0 && operation->intent.producer_kind == PRODUCER_NONE;
}

// Returns a bit for each name of which the final log has a numbered event from before `at`.
static uint32_t numbered_names(const struct world *world, const struct finding *findings,
                               struct instant at)
{
    uint32_t names = 0;
    for (uint32_t i = 0; i < world->operations.count; i++) {
        for (uint32_t k = 0; k < findings[i].count; k++) {
            const struct found_event *event = &findings[i].events[k];
            if (event->known.number.number > 0 &&
                history_stored_at(&world->history, event->id).ns < at.ns) {
                names |= 1U << event->known.name;
            }
        }
    }
    return names;
}

// Returns a bit for each name that had got a plain event by then.
static uint32_t plain_names(const struct history *history, struct instant by)
{
    uint32_t names = 0;
    for (uint32_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        for (uint32_t k = 0; strand && k < strand->events_count; k++) {
            const struct history_event *event = &strand->events[k];
            const struct event_id id = {.counter = event->counter, .actor = (uint16_t)actor};
            if (event->name_at_issue < NAMES_COUNT && event->number.number == 0 &&
                history_stored_at(history, id).ns <= by.ns) {
                names |= 1U << event->name_at_issue;
            }
        }
    }
    return names;
}

// Whether a namespace that the operation numbers had lost its number 1 by then, and may have had
// only plain events.
static bool may_be_refused(struct world *world, const struct finding *findings,
                           const struct operation *operation, struct instant by)
{
    uint32_t names = 0;
    if (world->series.losses_count == 0) {
        return false;
    }
    for (uint32_t i = 0; i < operation->parts.count; i++) {
        const struct part *part = &operation->parts.items[i];
        names |= part->kind == PART_PLAIN ? 0 : 1U << part->name;
    }
    names &= plain_names(&world->history, by);
    names &= ~numbered_names(world, findings, operation->sent_at);
    for (uint32_t i = 0; i < world->series.losses_count; i++) {
        const struct series_loss *loss = &world->series.losses[i];
        const struct history_strand *strand = history_strand(&world->history, loss->first.actor);
        uint32_t end = loss->is_admitted && loss->from.ns <= by.ns
                           ? history_event_above(strand, loss->last)
                           : 0;
        for (uint32_t k = history_event_above(strand, loss->first.counter - 1); k < end; k++) {
            if (strand->events[k].number.number == 1 &&
                (names >> strand->events[k].name_at_issue & 1)) {
                exception_note(world, EXCEPTION_MAJORITY_LOST);
                return true;
            }
        }
    }
    return false;
}

// The leader judges no produce after an earlier one of the same connection was not judged.
static void check_pipeline(struct world *world, const struct finding *findings, uint32_t index)
{
    const struct operation *operations = world->operations.items;
    struct instant judged_by =
        findings[index].count > 0 ? history_stored_at(&world->history, findings[index].events[0].id)
                                  : operations[index].answered_at;
    for (uint32_t i = operations[index].previous; i != NO_OPERATION; i = operations[i].previous) {
        const struct operation *earlier = &operations[i];
        if (findings[i].count > 0) {
            return; // its own predecessors were checked
        }
        // If it was stored and then lost, check_linearizable decides.
        bool is_skipped = is_unconditional(earlier) && earlier->error != WIRE_REFUSED &&
                          world->history.produces[earlier->produce].stored == 0;
        // The client may have left before it got the refusal.
        is_skipped = is_skipped && (operation_is_answered(earlier) ||
                                    !may_be_refused(world, findings, earlier, judged_by));
        if (operation_was_turned_away(earlier) || is_skipped) {
            complain(world, index, "was judged after an earlier produce of its connection failed");
        }
    }
}

static void note_transaction(struct world *world, const struct operation *stored)
{
    if (!operation_has_verdict(stored)) {
        world_note(world, RARE_TRANSACTION_UNANSWERED);
    }
    if (stored->count > 2 * CHUNK_EVENTS_MAX) {
        world_note(world, RARE_TRANSACTION_LARGE);
    }
}

static void check_operation(struct world *world, const struct finding *findings, uint32_t index)
{
    const struct operation *operation = &world->operations.items[index];
    uint32_t found = findings[index].count;
    bool is_denied = operation_has_verdict(operation)
                         ? operation->verdict.outcome != OUTCOME_STORED
                         : operation->error != 0 && operation->error != WIRE_UNKNOWN_OUTCOME;
    if (operation->error == WIRE_UNKNOWN_OUTCOME) {
        world_note(world, found > 0 ? RARE_UNKNOWN_STORED : RARE_UNKNOWN_NOT_STORED);
    }
    if (operation->is_transaction && found > 0) {
        note_transaction(world, operation);
    }
    if (found > 0 && found != operation->count) {
        complain(world, index, "is in the log in part");
    } else if (found > 0 && is_denied) {
        complain(world, index, "is in the log, although its answer says that it is not");
    } else if (operation->error == WIRE_REFUSED &&
               !may_be_refused(world, findings, operation, operation->answered_at)) {
        complain(world, index, "is refused, although its namespace began with a numbered event");
    } else if (!operation->is_redis && (found > 0 || operation_has_verdict(operation))) {
        check_pipeline(world, findings, index);
    }
}

static struct reading reading_new(struct world *world)
{
    uint32_t count = world->operations.count;
    return (struct reading){
        .client.world = world,
        .log.findings = memory_new(count, sizeof(struct finding)),
        .log.order = memory_new(count, sizeof(uint32_t)),
    };
}

static void reading_deinit(struct reading *reading)
{
    free(reading->log.findings);
    free(reading->log.order);
    free(reading->events);
}

// Returns the seal that the series had before the loss, or 0 if it had none. A cluster that goes on
// from a backup may use the same actor again, and seal it above the lost events.
static uint64_t seal_before_loss(const struct history_strand *strand,
                                 const struct series_loss *loss)
{
    uint64_t seal = 0;
    for (uint32_t i = 0; i < strand->seals_count; i++) {
        uint64_t known = strand->seals[i].seal;
        seal = known > seal && known <= loss->last ? known : seal;
    }
    return seal;
}

// Rebuilds the log as it was before the loss. Earlier series may have been lost along with it.
static struct reading read_lost_log(const struct reading *final, const struct series_loss *loss)
{
    struct world *world = final->client.world;
    struct reading reading = reading_new(world);
    for (uint32_t i = 0; i < final->events_count; i++) {
        const struct found_event *event = &final->events[i];
        if (history_stored_at(&world->history, event->id).ns <= loss->from.ns) {
            add_event(&reading, event->id.actor, event->known);
        }
    }
    for (uint32_t i = 0; i < world->series.losses_count; i++) {
        const struct series_loss *part = &world->series.losses[i];
        const struct history_strand *strand = history_strand(&world->history, part->first.actor);
        bool is_before = part->until.ns == loss->until.ns && part->from.ns < loss->from.ns;
        uint64_t last = part == loss ? loss->last : is_before ? seal_before_loss(strand, part) : 0;
        uint32_t end = history_event_above(strand, last);
        for (uint32_t k = history_event_above(strand, part->first.counter - 1); k < end; k++) {
            struct history_event event = strand->events[k];
            event.name = event.name_at_issue;
            if (event.name != NAME_SYSTEM) {
                add_event(&reading, part->first.actor, event);
            }
        }
    }
    if (reading.events_count > 0) {
        qsort(reading.events, reading.events_count, sizeof *reading.events, compare_found);
    }
    take_events(&reading);
    return reading;
}

static void check_with_lost_logs(const struct reading *final)
{
    struct world *world = final->client.world;
    uint32_t count = world->series.losses_count;
    struct reading *readings = memory_new(count + 1, sizeof *readings);
    struct found_log *logs = memory_new(count + 1, sizeof *logs);
    for (uint32_t i = 0; i < count; i++) {
        readings[i] = read_lost_log(final, &world->series.losses[i]);
        logs[i] = readings[i].log;
    }
    check_linearizable(world, &final->log, logs);
    for (uint32_t i = 0; i < count; i++) {
        reading_deinit(&readings[i]);
    }
    free(logs);
    free(readings);
}

void check_numbered(struct world *world)
{
    uint32_t count = world->operations.count;
    if (count == 0 || world->violation.check) {
        return;
    }
    struct reading reading = reading_new(world);
    plain_client_init(&reading.client, world, &OPS, "final read");
    read_all(&reading, (unsigned)(world->options.seed % world->machines_count));
    plain_client_deinit(&reading.client);
    add_removed(&reading, world->machines[reading.client.machine]);
    take_events(&reading);
    series_book_settle(&world->series, world->machines[reading.client.machine]);
    for (uint32_t i = 0; i < count && !world->violation.check; i++) {
        if (world->operations.items[i].kind == OPERATION_PRODUCE) {
            check_operation(world, reading.log.findings, i);
        }
    }
    if (!world->violation.check) {
        check_with_lost_logs(&reading);
    }
    reading_deinit(&reading);
}

// --- After healing -----------------------------------------------------------------------------

static bool is_probed(struct world *world)
{
    return !numbered_client_probe_trouble(world->numbered[0]);
}

void check_numbered_is_available_at(const struct machine *machine, int ms, const char *when)
{
    struct world *world = machine->world;
    if (world->numbered_count == 0 || world->violation.check) {
        return;
    }
    numbered_client_probe(world->numbered[0], machine->index);
    if (world_pass_until(world, is_probed, ms, POLL_MS) < 0) {
        world_violation(world, "availability", "m%u takes no numbered produce for %d ms, %s: %s",
                        machine->index, ms, when,
                        numbered_client_probe_trouble(world->numbered[0]));
    }
}

void check_numbered_is_available(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        // check_availability judges the others.
        if (machine->is_up && atomic_load(&machine->node->view.may_produce)) {
            check_numbered_is_available_at(machine, NUMBERED_AVAILABLE_MS, "after all was healed");
        }
    }
}
