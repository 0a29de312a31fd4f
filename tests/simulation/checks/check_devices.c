// The client has no id and a clean session, and subscribes to all topics of the devices.
#include "tests/simulation/checks/check_devices.h"

#include "tests/simulation/checks/device_book.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world_run.h"

enum {
    SUBSCRIBED_MS = 3000,
    POLL_MS = 10,
    VALUES_MS = 100, // after SUBACK
    STREAM_MESSAGES = 400,
    STREAM_PAUSE_MS = 10,
    STREAM_S = STREAM_MESSAGES * STREAM_PAUSE_MS / 1000,
    DELAY_MS_MAX = 220,
    // The budget and its refill. A record of another node causes a commit too, which the waiting
    // messages join. Each device writes one a second, and its node then removes the previous one.
    COMMITS_MAX = 100 + (STREAM_S + 1) * (5 + 2 * DEVICES),
};

struct visitor {
    struct mqtt_connection mqtt;
    bool is_subscribed;
    uint32_t values[TOPICS_COUNT];
    uint32_t live_count;
};

static void take_delivery(struct visitor *visitor, const struct control_message *delivered)
{
    struct world *world = visitor->mqtt.world;
    uint8_t topic;
    uint32_t number;
    if (!device_book_identify(world->device_book, delivered, &topic, &number)) {
        return;
    }
    if (delivered->is_retained) {
        if (number == NO_MESSAGE || visitor->values[topic] != NO_MESSAGE) {
            world_violation(world, "retained", "m%u gives an empty or a second value of %s",
                            visitor->mqtt.machine, DEVICE_TOPICS[topic]);
        }
        visitor->values[topic] = number;
    } else if (number != NO_MESSAGE && world->device_book->messages[number].device == DEVICES) {
        int64_t ms = (world->schedule.now.ns - world->device_book->messages[number].sent_ns) /
                     duration_ms(1).ns;
        visitor->live_count++;
        if (ms > DELAY_MS_MAX) {
            world_violation(world, "patience", "message %u of QoS 0 waits %d ms at m%u", number,
                            (int)ms, visitor->mqtt.machine);
        }
    }
}

static void on_packet(struct mqtt_connection *mqtt, const struct control_packet *packet)
{
    struct visitor *visitor = container_of(mqtt, struct visitor, mqtt);
    if (packet->type == CONTROL_PUBLISH) {
        take_delivery(visitor, &packet->message);
    }
    visitor->is_subscribed |= packet->type == CONTROL_SUBACK && packet->code < CONTROL_FAILURE;
}

static void on_closed(struct mqtt_connection *mqtt, bool was_cut)
{
    world_violation(mqtt->world, "serving", "m%u closes the connection of a new subscriber",
                    mqtt->machine);
}

// Returns false after a violation. The caller releases the connection in either case.
static bool visit(struct visitor *visitor, struct world *world, unsigned machine)
{
    *visitor = (struct visitor){.mqtt = {.world = world,
                                         .is_version_5 = (world->options.seed + machine) % 2,
                                         .take = on_packet,
                                         .closed = on_closed}};
    for (unsigned topic = 0; topic < TOPICS_COUNT; topic++) {
        visitor->values[topic] = NO_MESSAGE;
    }
    mqtt_connection_open(&visitor->mqtt, machine, &(struct control_connect){.is_clean = true});
    mqtt_connection_subscribe(&visitor->mqtt, "+/d/#", 0, 1);
    for (int ms = 0; !visitor->is_subscribed && world_pass(world, POLL_MS); ms += POLL_MS) {
        if (ms >= SUBSCRIBED_MS) {
            world_violation(world, "serving", "m%u grants no subscription within %d ms", machine,
                            SUBSCRIBED_MS);
        }
    }
    return world_pass(world, VALUES_MS);
}

void check_retained_values(struct world *world)
{
    for (unsigned machine = 0; machine < world->machines_count; machine++) {
        struct visitor visitor;
        if (world->violation.check || !world->machines[machine]->is_up) {
            continue; // a failed read has stopped it since the machines converged
        }
        uint32_t before[TOPICS_COUNT]; // a will that nobody awaited may come during the visit
        for (uint8_t topic = 0; topic < TOPICS_COUNT; topic++) {
            before[topic] = device_book_newest(world->device_book, topic);
        }
        bool has_values = visit(&visitor, world, machine);
        for (uint8_t topic = 0; has_values && topic < TOPICS_COUNT; topic++) {
            uint32_t newest = device_book_newest(world->device_book, topic);
            if (visitor.values[topic] != newest && visitor.values[topic] != before[topic]) {
                world_violation(world, "retained",
                                "m%u gives message %d as the value of %s, but message %d is the "
                                "newest (-1: none)",
                                machine, (int)visitor.values[topic], DEVICE_TOPICS[topic],
                                (int)newest);
            }
        }
        mqtt_connection_deinit(&visitor.mqtt);
    }
}

// Counts the commits that wrote the machine's own events, which include its removals.
static unsigned count_commits(const struct machine *machine, int64_t since_ns)
{
    const struct history_strand *strand =
        history_strand(&machine->world->history, machine->identity.actor);
    unsigned count = 0;
    for (uint32_t i = 0; i < strand->chunks_count; i++) {
        count += strand->chunks[i].first_at.ns > since_ns;
        since_ns =
            strand->chunks[i].first_at.ns > since_ns ? strand->chunks[i].first_at.ns : since_ns;
    }
    return count;
}

static void send_stream(struct visitor *visitor)
{
    struct world *world = visitor->mqtt.world;
    for (unsigned i = 0; i < STREAM_MESSAGES && world_pass(world, STREAM_PAUSE_MS); i++) {
        const struct device_message message = {
            .device = DEVICES, .topic = i % 2 ? TOPICS_PLAIN : 0, .is_retained = i % 2};
        uint32_t number = device_book_add(world->device_book, message);
        struct control_message sent =
            device_book_send(world->device_book, number, visitor->mqtt.machine);
        mqtt_connection_publish(&visitor->mqtt, &sent, 0);
    }
    world_pass(world, DELAY_MS_MAX);
}

void check_commits_are_shared(struct world *world)
{
    const struct machine *machine = world->machines[world->options.seed % world->machines_count];
    struct visitor visitor;
    if (world->violation.check || !machine->is_up) {
        return;
    }
    if (visit(&visitor, world, machine->index)) {
        int64_t began_ns = world->schedule.now.ns;
        send_stream(&visitor);
        unsigned commits = count_commits(machine, began_ns);
        if (commits > COMMITS_MAX || visitor.live_count != STREAM_MESSAGES) {
            world_violation(world, "patience",
                            "m%u makes %u commits for %d messages of QoS 0 in %d s, and delivers "
                            "%u of them",
                            machine->index, commits, STREAM_MESSAGES, STREAM_S, visitor.live_count);
        }
    }
    mqtt_connection_deinit(&visitor.mqtt);
}
