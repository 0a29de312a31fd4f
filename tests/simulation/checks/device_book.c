// A message's payload is its number.
#include "tests/simulation/checks/device_book.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/model/cluster/tick.h"
#include "proto/model/events/event.h"
#include "proto/model/mqtt/session_record.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { MINUTE_MS = 60000, DAY_MS = 24 * 60 * MINUTE_MS, CLEARED_DAYS = 30 };

// The rights of tokens cover the first levels, and no native client uses the second.
const char *const DEVICE_TOPICS[TOPICS_COUNT] = {
    "metrics/d/0",      "metrics/d/.1",     "metrics/d/2/",     "orders/d/0",
    "orders/d/1/a*",    "orders/d",         "users/d/0/status", "users/d/1/status",
    "users/d/2/status", "users/d/3/status", "users/d/4/status", "users/d/5/status",
};
const char *const DEVICE_IDS[DEVICES] = {"device-0", "device-1", "device-2",
                                         "device-3", "device-4", "device-5"};

struct device_book *device_book_new(struct world *world)
{
    struct device_book *book = memory_new(1, sizeof *book);
    book->world = world;
    return book;
}

void device_book_free(struct device_book *book)
{
    for (uint32_t i = 0; i < book->names_count; i++) {
        free(book->names[i]);
    }
    free(book->names);
    free(book->messages);
    free(book->stored);
    free(book->records);
    free(book->repeats);
    free(book);
}

// --- What devices send and get -----------------------------------------------------------------

uint32_t device_book_add(struct device_book *book, struct device_message message)
{
    assert(message.device <= DEVICES && message.topic < TOPICS_COUNT && message.qos <= 2);
    store_be32(message.payload, book->messages_count);
    message.rounds = 1;
    message.moves = book->moves[message.device];
    message.sent_ns = book->world->schedule.now.ns;
    book->messages = memory_grow(book->messages, &book->messages_capacity, book->messages_count + 1,
                                 sizeof message);
    book->messages[book->messages_count] = message;
    return book->messages_count++;
}

void device_book_renew(struct device_book *book, uint32_t number)
{
    assert(number < book->messages_count && book->messages[number].qos == 2);
    book->messages[number].rounds++;
    book->messages[number].is_in_round = false;
}

// The receipt is in the same produce as the message. Nobody can read it while it is held back.
void device_book_carry(struct device_book *book, uint32_t number, const struct machine *machine)
{
    assert(number < book->messages_count && machine->is_up);
    struct device_message *message = &book->messages[number];
    message->was_missed |= message->stored_count < message->rounds ||
                           !version_vector_covers(&machine->store->published.causal.shown,
                                                  book->stored[message->last_stored].id);
}

struct control_message device_book_send(struct device_book *book, uint32_t number, unsigned machine)
{
    assert(number < book->messages_count);
    struct device_message *message = &book->messages[number];
    const bool is_repeat = message->is_in_round;
    message->is_in_round = true;
    message->attempts++;
    message->machines |= 1U << machine;
    world_trace(book->world, message->role == MESSAGE_WILL ? "will" : "publish", number,
                message->topic, message->qos + 10U * message->is_retained);
    return (struct control_message){
        .topic = bytes_of_text(DEVICE_TOPICS[message->topic]),
        .payload = bytes_of(message->payload, sizeof message->payload),
        .qos = message->qos,
        .is_retained = message->is_retained,
        .is_repeat = is_repeat,
    };
}

// A repeat of QoS 2 is acknowledged for the event of an earlier attempt.
static const struct stored_message *find_acknowledged(const struct device_book *book,
                                                      uint32_t number, unsigned machine)
{
    for (uint32_t i = book->messages[number].last_stored + 1; i-- > 0;) {
        const struct stored_message *stored = &book->stored[i];
        if (stored->message == number &&
            book->world->history.produces[stored->produce].machine == machine) {
            return stored;
        }
    }
    return &book->stored[book->messages[number].last_stored];
}

// MQTT does not tell the number of copies. Without faults, it must be two. A node that fails to
// read the events for its peer sends them later.
static void acknowledge(struct device_book *book, uint32_t number, unsigned machine)
{
    struct world *world = book->world;
    const struct stored_message *stored = find_acknowledged(book, number, machine);
    struct history_produce *produce = &world->history.produces[stored->produce];
    const struct history_strand *strand = world->history.strands[stored->id.actor];
    uint32_t index = history_event_above(strand, stored->id.counter - 1);
    bool is_sound = world->machines_count > 1 &&
                    !world->machines[produce->machine]->has_failed_read &&
                    health_are_all_sound(world, machine, book->messages[number].sent_ns);
    if (is_sound && history_chunk_of(strand, index)->machines < 2) {
        world_violation(world, "copies",
                        "m%u acknowledges message %u, event %" PRIu64
                        ".%u, with one copy and without any fault",
                        machine, number, stored->id.counter, stored->id.actor);
    }
    produce->state = PRODUCE_ACKED;
    produce->told = stored->id;
    produce->nodes_durable = is_sound ? 2 : 1;
    world->history.acked++;
}

void device_book_answer(struct device_book *book, uint32_t number, unsigned machine, uint8_t code)
{
    assert(number < book->messages_count);
    struct device_message *message = &book->messages[number];
    if (code >= CONTROL_FAILURE) {
        message->state = message->attempts == 1 ? PRODUCE_REFUSED : PRODUCE_UNKNOWN;
    } else {
        message->state = PRODUCE_ACKED;
        message->acked_rounds++;
    }
    if (message->state == PRODUCE_ACKED && message->stored_count > 0) {
        acknowledge(book, number, machine);
    } else if (message->state == PRODUCE_ACKED) {
        world_violation(book->world, "durability", "m%u acknowledges message %u, which no disk has",
                        machine, number);
    } else if (message->state == PRODUCE_REFUSED && message->stored_count > 0) {
        world_violation(book->world, "durability", "m%u refuses message %u, which is stored",
                        machine, number);
    }
}

// Returns TOPICS_COUNT if no device uses it.
static uint8_t find_topic(struct bytes text)
{
    uint8_t topic = 0;
    while (topic < TOPICS_COUNT && !bytes_equal(text, bytes_of_text(DEVICE_TOPICS[topic]))) {
        topic++;
    }
    return topic;
}

bool device_book_identify(const struct device_book *book, const struct control_message *delivered,
                          uint8_t *topic_out, uint32_t *number_out)
{
    uint8_t topic = find_topic(delivered->topic);
    uint32_t number = delivered->payload.length == 4 ? load_be32(delivered->payload.data) : 0;
    bool is_known = delivered->payload.length == 0
                        ? topic >= TOPICS_PLAIN && topic < TOPIC_STATUS_FIRST
                        : delivered->payload.length == 4 && number < book->messages_count &&
                              book->messages[number].topic == topic;
    if (!is_known) {
        world_violation(book->world, "identity", "nobody has published these %zu bytes to %.*s",
                        delivered->payload.length, (int)delivered->topic.length,
                        (const char *)delivered->topic.data);
        return false;
    }
    *topic_out = topic;
    *number_out = delivered->payload.length == 0 ? NO_MESSAGE : number;
    return true;
}

// --- What nodes store --------------------------------------------------------------------------

static bool take_prefix(struct bytes *name, const char *prefix)
{
    size_t length = strlen(prefix);
    if (name->length < length || memcmp(name->data, prefix, length) != 0) {
        return false;
    }
    *name = bytes_of(name->data + length, name->length - length);
    return true;
}

static const char *intern_name(struct device_book *book, struct bytes name)
{
    for (uint32_t i = 0; i < book->names_count; i++) {
        if (bytes_equal(name, bytes_of_text(book->names[i]))) {
            return book->names[i];
        }
    }
    book->names =
        memory_grow(book->names, &book->names_capacity, book->names_count + 1, sizeof *book->names);
    book->names[book->names_count] = memcpy(memory_new(name.length + 1, 1), name.data, name.length);
    return book->names[book->names_count++];
}

static void check_lifetime(const struct device_book *book, struct event_id id,
                           const struct history_event *added, uint64_t expected_ms)
{
    struct world *world = book->world;
    uint64_t lifetime_ms = added->due_ms == 0 ? 0 : added->due_ms - added->timestamp_ms;
    bool was_any_full = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        was_any_full |= world->machines[i]->was_full;
    }
    if (lifetime_ms != expected_ms &&
        !(expected_ms == DAY_MS && lifetime_ms == MINUTE_MS && was_any_full)) {
        world_violation(world, "expiry",
                        "event %" PRIu64 ".%u of %s has a time to live of %" PRIu64
                        " ms, not %" PRIu64,
                        id.counter, id.actor, added->device_name, lifetime_ms, expected_ms);
    }
}

static bool has_repeat(const struct device_book *book, uint32_t number)
{
    for (uint32_t i = 0; i < book->repeats_count; i++) {
        if (book->repeats[i].message == number) {
            return true;
        }
    }
    return false;
}

// Without a fault, a node has the receipts of all other nodes before it accepts a device.
static bool may_lack_receipt(const struct device_book *book, const struct device_message *message,
                             const struct machine *writer)
{
    struct world *world = book->world;
    const struct history_produce *earlier =
        &world->history.produces[book->stored[message->last_stored].produce];
    // A node that has stood still may serve an abandoned CONNECT, which is like a move.
    bool has_moved = book->moves[message->device] != message->moves ||
                     (writer->is_up &&
                      device_book_has_late_record(book, message->device, writer, message->sent_ns));
    const bool was_kept = has_repeat(book, (uint32_t)(message - book->messages));
    return message->was_discarded || (message->was_misordered && was_kept) ||
           (earlier->machine == writer->index && writer->disk_life != earlier->disk_life) ||
           ((message->was_missed || book->has_forgotten[message->device]) && has_moved &&
            !health_are_all_sound(world, writer->index, message->sent_ns));
}

static void check_stored(struct device_book *book, const struct machine *writer, struct event_id id,
                         uint32_t number)
{
    const struct device_message *message = &book->messages[number];
    bool is_too_often = message->role != MESSAGE_WILL && message->stored_count >= message->attempts;
    if (message->state == PRODUCE_REFUSED) {
        world_violation(book->world, "durability",
                        "message %u was refused, and is stored as %" PRIu64 ".%u", number,
                        id.counter, id.actor);
    } else if (message->role != MESSAGE_WILL && message->qos == 2 &&
               message->stored_count >= message->rounds) {
        is_too_often |= !may_lack_receipt(book, message, writer);
        exception_note(book->world, EXCEPTION_RECEIPT_UNKNOWN);
    }
    if (is_too_often) {
        struct event_id earlier = book->stored[message->last_stored].id;
        world_violation(book->world, "once",
                        "message %u of QoS %u, sent %u times, is stored as %" PRIu64
                        ".%u and again as %" PRIu64 ".%u",
                        number, message->qos, message->attempts, earlier.counter, earlier.actor,
                        id.counter, id.actor);
    }
}

static void take_message(struct device_book *book, const struct machine *writer,
                         struct stored_message stored, struct history_event *added)
{
    struct history *history = &book->world->history;
    struct device_message *message =
        stored.message == NO_MESSAGE ? NULL : &book->messages[stored.message];
    world_trace(book->world, "message", stored.message, stored.id.counter, stored.id.actor);
    if (message && message->is_retained && !stored.is_retained) {
        message->has_plain_copy = true;
        if (message->stored_count == 0) {
            world_violation(book->world, "retained", "message %u loses its retain flag",
                            stored.message);
        }
    }
    stored.produce = history_new_produce(history, writer->index, writer->life, NAME_SYSTEM, 1);
    history->produces[stored.produce].first = stored.id;
    history->produces[stored.produce].stored = 1;
    added->device_produce = stored.produce;
    check_lifetime(book, stored.id, added, message && message->qos == 0 ? DAY_MS : 0);
    if (message) {
        check_stored(book, writer, stored.id, stored.message);
        message->was_misordered |=
            message->device < DEVICES && book->is_misordered[message->device];
        message->stored_count++;
        message->last_stored = book->stored_count;
    }
    book->stored =
        memory_grow(book->stored, &book->stored_capacity, book->stored_count + 1, sizeof stored);
    book->stored[book->stored_count++] = stored;
}

static void take_decision(struct device_book *book, const char *name, struct event_id id)
{
    for (uint32_t i = 0; i < book->repeats_count; i++) {
        book->repeats[i].decision = book->repeats[i].name == name ? id : book->repeats[i].decision;
    }
}

static void take_state(struct device_book *book, const struct machine *writer, uint8_t device,
                       const struct session_record *record)
{
    world_trace(book->world, "record", device, record->id.counter, record->id.actor);
    book->records = memory_grow(book->records, &book->records_capacity, book->records_count + 1,
                                sizeof *book->records);
    book->records[book->records_count++] =
        (struct stored_record){record->id, device, record->clean_start};
    book->has_forgotten[device] |= !event_id_is_none(record->forgotten);
    // An abandoned CONNECT that is served late hides the receipts that its node lacks. If it asks
    // for a clean start, the node must discard them all.
    bool is_first = event_id_compare(record->connection, record->id) == 0;
    bool is_stray = is_first && writer->index != book->machines[device];
    bool is_clean = event_id_compare(record->clean_start, record->id) == 0;
    for (uint32_t i = 0; is_first && i < book->messages_count; i++) {
        struct device_message *message = &book->messages[i];
        bool is_open = message->device == device && message->acked_rounds < message->rounds;
        message->was_missed |= is_open && is_stray;
        message->was_discarded |= is_open && is_clean;
    }
    // A later connection beyond a cut can get a lower id, so the nodes take the two in the wrong
    // order. The other connection then seems to have ended this one's exchanges.
    if (is_first) {
        book->is_misordered[device] = event_id_compare(record->id, book->connections[device]) < 0;
        book->connections[device] =
            book->is_misordered[device] ? book->connections[device] : record->id;
    }
    for (uint32_t i = 0; is_first && i < book->repeats_count; i++) {
        struct device_message *message = &book->messages[book->repeats[i].message];
        message->was_missed |=
            message->device == device && event_id_compare(record->id, book->repeats[i].id) < 0;
    }
}

static void take_record(struct device_book *book, const struct machine *writer, struct event_id id,
                        const char *name, const struct event *event)
{
    struct session_record record;
    if (session_record_decode(event, id, 0, &record)) {
        world_violation(book->world, "identity", "the record %s is not sound", name);
        return;
    }
    if (record.state == RECORD_REPEAT) {
        struct event kept;
        event_next_trusted(&record.will, &kept);
        const uint32_t number = load_be32(kept.data.data);
        world_trace(book->world, "undecided", number, id.counter, id.actor);
        book->repeats = memory_grow(book->repeats, &book->repeats_capacity, book->repeats_count + 1,
                                    sizeof *book->repeats);
        book->repeats[book->repeats_count++] =
            (struct stored_repeat){.id = id, .name = name, .message = number};
        return;
    }
    if (record.state == RECORD_ENDED && record.ended_ms == 0) {
        take_decision(book, name, id);
        return;
    }
    for (uint8_t device = 0; device < DEVICES; device++) {
        if (bytes_equal(record.client_id, bytes_of_text(DEVICE_IDS[device]))) {
            take_state(book, writer, device, &record);
        }
    }
}

void device_book_take(struct device_book *book, const struct machine *writer, struct event_id id,
                      struct history_event *added, const struct event *event)
{
    struct control_message read = {.topic = event->name, .payload = event->data};
    struct stored_message stored = {.id = id};
    if (take_prefix(&read.topic, "/$weir/sessions/")) {
        added->kind = KIND_RECORD;
    } else if (take_prefix(&read.topic, "/$weir/retained/")) {
        added->kind = KIND_RETAINED;
    } else if (take_prefix(&read.topic, "/") && find_topic(read.topic) < TOPICS_COUNT) {
        added->kind = KIND_MESSAGE;
    } else {
        return;
    }
    added->device_name = intern_name(book, event->name);
    if (added->kind == KIND_RECORD) {
        take_record(book, writer, id, added->device_name, event);
    } else if (!device_book_identify(book, &read, &stored.topic, &stored.message)) {
        return;
    } else if (added->kind == KIND_MESSAGE) {
        const struct bytes key = bytes_of_text("mqtt-retain");
        stored.is_retained =
            event->attributes.length > 0 &&
            memmem(event->attributes.data, event->attributes.length, key.data, key.length);
        take_message(book, writer, stored, added);
    } else {
        check_lifetime(book, id, added,
                       stored.message == NO_MESSAGE ? (uint64_t)CLEARED_DAYS * DAY_MS : 0);
    }
}

bool device_book_is_kept(const struct device_book *book, struct event_id id)
{
    return id.counter <= machines_hold(book->world, id.actor);
}

uint32_t device_book_newest(const struct device_book *book, uint8_t topic)
{
    struct stored_message newest = {.message = NO_MESSAGE};
    for (uint32_t i = 0; i < book->stored_count; i++) {
        const struct stored_message *stored = &book->stored[i];
        if (stored->topic == topic && stored->is_retained &&
            event_id_compare(stored->id, newest.id) > 0 && device_book_is_kept(book, stored->id)) {
            newest = *stored;
        }
    }
    return newest.message;
}

// The repeats and the records of a lost disk can take a message with them.
bool device_book_find_debt(const struct device_book *book, struct reason *why_out)
{
    bool has_lost_repeat = false;
    for (uint32_t i = 0; i < book->repeats_count; i++) {
        const struct stored_repeat *repeat = &book->repeats[i];
        if (!device_book_is_kept(book, repeat->id)) {
            has_lost_repeat = true;
        } else if (event_id_is_none(repeat->decision)) {
            (void)reason_set(why_out, 0, "the repeat %" PRIu64 ".%u is not decided",
                             repeat->id.counter, repeat->id.actor);
            return true;
        }
    }
    for (uint32_t i = 0; i < book->messages_count && !has_lost_repeat; i++) {
        const struct device_message *message = &book->messages[i];
        if (message->stored_count < message->acked_rounds &&
            !device_book_has_lost_record(book, message->device)) {
            (void)reason_set(why_out, 0,
                             "%u equal messages %u were acknowledged, but %u are stored",
                             message->acked_rounds, i, message->stored_count);
            return true;
        }
    }
    return false;
}

bool device_book_has_lost_record(const struct device_book *book, unsigned device)
{
    for (uint32_t i = 0; i < book->records_count; i++) {
        if (book->records[i].device == device && !device_book_is_kept(book, book->records[i].id)) {
            return true;
        }
    }
    return false;
}

bool device_book_has_late_record(const struct device_book *book, unsigned device,
                                 const struct machine *machine, int64_t since_ns)
{
    assert(machine->is_up);
    for (uint32_t i = 0; i < book->records_count; i++) {
        struct event_id id = book->records[i].id;
        if (book->records[i].device != device || id.actor == machine->identity.actor ||
            !version_vector_covers(&machine->store->published.vector, id)) {
            continue;
        }
        const struct history_strand *strand = book->world->history.strands[id.actor];
        uint32_t index = history_event_above(strand, id.counter - 1);
        if (history_chunk_of(strand, index)->last_at.ns >= since_ns) {
            return true;
        }
    }
    return false;
}

bool device_book_has_record_ahead(const struct device_book *book, unsigned device,
                                  const struct machine *machine)
{
    enum { TICKS_APART_MAX = 13 }; // with right clocks
    bool has_wrong_clock = false;
    for (unsigned i = 0; i < book->world->machines_count; i++) {
        const struct sweeping *sweeping = &book->world->machines[i]->sweeping;
        has_wrong_clock |= sweeping->ahead_ms > 0 || sweeping->behind_ms > 0;
    }
    for (uint32_t i = 0; has_wrong_clock && machine->store && i < book->records_count; i++) {
        if (book->records[i].device == device &&
            tick_of(book->records[i].clean_start.counter) >
                tick_of(store_clock(machine->store)) + TICKS_APART_MAX) {
            return true;
        }
    }
    return false;
}
