// A node must serve its devices unless it has a fault of its own. That it is cut off is no excuse.
#include "tests/simulation/checks/check_serving.h"

#include <assert.h>
#include <sys/param.h>

#include "server/session/node.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/check_devices.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/device_state.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world_run.h"

enum {
    ANSWER_MS = 5000,   // twice the cluster_timeout, and a pause for a second copy
    RECOVERY_MS = 1000, // after a fault of the node itself
    LATE_RECORD_MS = 5000,
    QUIET_MS = 1500 * KEEP_ALIVE_S_MAX + 1000 * WILL_DELAY_S_MAX + 1000, // all wills are due then
    REST_MS = 20000,
    POLL_MS = 250,
};

static struct machine *machine_of(const struct device_connection *connection)
{
    return connection->mqtt.world->machines[connection->mqtt.machine];
}

// Whether the node itself has had no fault since then. Its links to the others do not matter.
static bool is_node_well(const struct device_connection *connection, int64_t since_ns)
{
    const struct machine *machine = machine_of(connection);
    if (!mqtt_connection_has_node(&connection->mqtt) ||
        atomic_load(&machine->node->view.must_resign)) {
        return false;
    }
    const struct machine_health *health = health_of(machine->world, machine->index);
    int64_t fault_ns = MAX(MAX(health->sick_ns, health->stalled_ns), machine->full_until.ns);
    return fault_ns < since_ns - duration_ms(RECOVERY_MS).ns;
}

void serving_check_wait(const struct device_connection *connection)
{
    int64_t since_ns = device_waiting_since_ns(connection);
    if (since_ns < device_now_ns(connection->device) - duration_ms(ANSWER_MS).ns &&
        is_node_well(connection, since_ns)) {
        world_violation(connection->mqtt.world, "serving",
                        "m%u has no fault, and leaves a packet of device %u from %.6f s unanswered",
                        connection->mqtt.machine, connection->device->index,
                        (double)since_ns / 1e9);
    }
}

// A token may lack the right, and a read of the disk may fail.
void serving_check_refusal(const struct device_connection *connection, const char *what)
{
    const struct device *device = connection->device;
    int64_t since_ns = MIN(device_waiting_since_ns(connection), device_now_ns(device));
    const struct machine_health *health =
        health_of(connection->mqtt.world, connection->mqtt.machine);
    bool was_closed = health->closed_ns >= since_ns - duration_ms(RECOVERY_MS).ns;
    if (!device->is_guest && !was_closed && !machine_of(connection)->has_failed_read &&
        is_node_well(connection, since_ns - duration_ms(ANSWER_MS).ns)) {
        world_violation(connection->mqtt.world, "serving", "m%u has no fault, and %s device %u",
                        connection->mqtt.machine, what, device->index);
    }
}

// The record of another connection may end this one.
void serving_check_end(const struct device_connection *connection)
{
    int64_t since_ns = connection->began_ns - duration_ms(LATE_RECORD_MS).ns;
    if (mqtt_connection_has_node(&connection->mqtt) &&
        !device_book_has_late_record(device_book_of(connection->device), connection->device->index,
                                     machine_of(connection), since_ns)) {
        serving_check_refusal(connection, "disconnects");
    }
}

// The rights of a token are the same for a topic and for one of the history's names.
void serving_check_right(const struct device_connection *connection, uint8_t topic, bool is_write,
                         struct instant at)
{
    const struct device *device = connection->device;
    const char *name = topic < TOPICS_PLAIN         ? "/metrics/cpu"
                       : topic < TOPIC_STATUS_FIRST ? "/orders/us/1"
                                                    : "/users/1";
    unsigned bit = history_name_of(bytes_of_text(name)) + (is_write ? ACCESS_WRITES : 0U);
    if (device->is_guest && mqtt_connection_has_node(&connection->mqtt)) {
        access_book_check(connection->mqtt.world->access, machine_of(connection),
                          device->token ? device->token->hash : NULL, 1U << bit, at);
    }
}

// --- After healing -----------------------------------------------------------------------------

// Returns the name of the check that the device's state violates, or NULL.
static const char *find_unrest(struct device *device, struct reason *why_out)
{
    const struct device_book *book = device_book_of(device);
    const struct device_connection *connection = device->connection;
    if (device->stays_away) {
        (void)reason_set(why_out, 0, "the will of device %u, message %u, is not published",
                         device->index, device->due_will);
        return device->due_will != NO_MESSAGE && !device->is_guest &&
                       book->messages[device->due_will].stored_count == 0
                   ? "will"
                   : NULL;
    }
    if (!connection || !mqtt_connection_has_node(&connection->mqtt) ||
        device_waiting_since_ns(connection) != INT64_MAX) {
        (void)reason_set(why_out, 0, "device %u has no connection, or no answer", device->index);
        return "serving";
    }
    uint32_t status = device_book_newest(book, TOPIC_STATUS_FIRST + device->index);
    if (device->has_will &&
        (status == NO_MESSAGE || book->messages[status].role != MESSAGE_BIRTH)) {
        (void)reason_set(why_out, 0, "device %u is connected to m%u, but its status is message %d",
                         device->index, device->machine, (int)status);
        return "offline";
    }
    return session_view_find_lack(&device->view, why_out);
}

static bool is_at_rest(struct world *world)
{
    struct reason why;
    for (unsigned i = 0; i < DEVICES; i++) {
        if (find_unrest(&world->devices->devices[i], &why)) {
            return false;
        }
    }
    return check_is_converged(world) && !device_book_find_debt(world->device_book, &why);
}

// A subscription or a will is as safe as any event. If its record is lost, the device begins anew.
static void excuse_lost_record(struct device *device)
{
    struct reason why;
    if (device_book_has_lost_record(device_book_of(device), device->index)) {
        if (find_unrest(device, &why)) {
            exception_note(device->all->world, EXCEPTION_ALL_COPIES_LOST);
        }
        session_view_doubt_all(&device->view);
        device->due_will = NO_MESSAGE;
    }
}

bool serving_come_to_rest(struct world *world)
{
    struct devices *devices = world->devices;
    assert(devices->is_resting);
    if (!world_pass(world, QUIET_MS)) {
        return false;
    }
    for (unsigned i = 0; i < DEVICES; i++) {
        excuse_lost_record(&devices->devices[i]);
    }
    if (world_pass_until(world, is_at_rest, REST_MS, POLL_MS) >= 0) {
        check_retained_values(world);
        return !world->violation.check;
    }
    struct reason why;
    for (unsigned i = 0; i < DEVICES; i++) {
        const char *check = find_unrest(&devices->devices[i], &why);
        if (check) {
            world_violation(world, check, "%d ms after healing, %s", QUIET_MS + REST_MS, why.text);
        }
    }
    if (check_is_converged(world) && device_book_find_debt(world->device_book, &why)) {
        world_violation(world, "once", "%d ms after healing, %s", QUIET_MS + REST_MS, why.text);
    }
    check_convergence_failed(world, QUIET_MS + REST_MS);
    return false;
}
