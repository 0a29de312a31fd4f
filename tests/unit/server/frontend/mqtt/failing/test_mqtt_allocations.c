// Every allocation of the MQTT front end fails once, one at a time. The client then gets the right
// packets or the end of the connection, and its next connection misses no acknowledged message.

#include "server/frontend/frontend.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"

static bool is_in_frontend;

#define ALLOCATIONS_ARE_COUNTED is_in_frontend
#include "tests/unit/client/failing/failing_allocations.h"

#define BYTES(text)                                                                                \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }

struct step {
    struct bytes sent;
    struct bytes expected; // a part of the answer
};

// MQTT 3.1.1: the persistent session "d" has a will, and gets its own messages.
enum { CONNECT, SUBSCRIBE, PUBLISH };
static const struct step STEPS[] = {
    [CONNECT] = {BYTES("\x10\x13\0\4MQTT\4\x04\0\0\0\1d\0\1w\0\1-"), BYTES("\x20\2")},
    [SUBSCRIBE] = {BYTES("\x82\x0c\0\1\0\3a/+\1\0\1b\0"), BYTES("\x90\4\0\1\1\0")},
    [PUBLISH] = {BYTES("\x33\x0c\0\3a/1\0\2first"), BYTES("\x40\2\0\2")},
    {BYTES("\x34\x0b\0\1b\0\3second"), BYTES("\x50\2\0\3")},
    {BYTES("\x62\2\0\3"), BYTES("\x70\2\0\3")},
    {BYTES("\x82\x06\0\4\0\1#\0"), BYTES("\x31\x0a\0\3a/1first")},
    {BYTES("\x30\x08\0\1cthird"), BYTES("\x30\x08\0\1cthird")},
    {BYTES("\xa2\x05\0\5\0\1#"), BYTES("\xb0\2\0\5")},
    {BYTES("\xc0\0"), BYTES("\xd0\0")},
};
enum { STEPS_COUNT = sizeof STEPS / sizeof *STEPS };

static struct cluster_fixture cluster;

struct client {
    struct frontend *frontend;
    struct buffer received;
    bool has_ended;
};

static void run_round(struct client *client, struct bytes *unfed)
{
    struct iovec piece;
    size_t taken = 0;
    size_t wanted;
    is_in_frontend = true;
    if (unfed->length > 0 && !client->has_ended) {
        ck_assert_int_eq(FRONTEND_MQTT.feed(client->frontend, *unfed, cluster.now, &taken, &wanted),
                         0);
        *unfed = bytes_of(unfed->data + taken, unfed->length - taken);
    }
    while (FRONTEND_MQTT.peek(client->frontend, &piece, 1) > 0) {
        is_in_frontend = false;
        ck_assert_int_eq(buffer_append(&client->received, bytes_of(piece.iov_base, piece.iov_len)),
                         0);
        is_in_frontend = true;
        FRONTEND_MQTT.sent(client->frontend, piece.iov_len);
    }
    if (instant_reached(FRONTEND_MQTT.deadline(client->frontend), cluster.now)) {
        client->has_ended = FRONTEND_MQTT.tick(client->frontend, cluster.now) < 0;
    }
    is_in_frontend = false;
    cluster.nodes[0].is_woken = true;
    cluster_pass_ms(&cluster, 20);
}

// Returns false if the connection has ended without that answer.
static bool take_step(struct client *client, const struct step *step)
{
    struct bytes unfed = step->sent;
    buffer_clear(&client->received);
    for (unsigned round = 0; !client->has_ended; round++) {
        ck_assert_msg(round < 200, "allocation %" PRIu64 ": no answer to the packet %#x", failing,
                      step->sent.data[0]);
        run_round(client, &unfed);
        if (client->received.length > 0 && memmem(client->received.data, client->received.length,
                                                  step->expected.data, step->expected.length)) {
            return true;
        }
    }
    return false;
}

// Returns the number of steps that were answered.
static size_t converse(const struct step *steps, size_t count)
{
    struct client client = {0};
    const struct frontend_config config = {.service = cluster.nodes[0].service,
                                           .peer_name = "test",
                                           .owner = &client,
                                           .is_local = true};
    ck_assert_int_eq(FRONTEND_MQTT.open(&config, &client.frontend), 0);
    size_t done = 0;
    while (done < count && take_step(&client, &steps[done])) {
        done++;
    }
    FRONTEND_MQTT.close(client.frontend);
    buffer_deinit(&client.received);
    cluster.nodes[0].is_woken = true;
    cluster_pass_ms(&cluster, 300);
    return done;
}

// Returns the number of allocations.
static uint64_t try_with(uint64_t failing_allocation)
{
    cluster_fixture_init(&cluster, 1, 1);
    cluster_node_open(&cluster, 0, 0, NULL);
    cluster_pass_ms(&cluster, 100);
    allocations = 0;
    failing = failing_allocation;
    size_t done = converse(STEPS, STEPS_COUNT);
    uint64_t count = allocations;
    ck_assert(done == STEPS_COUNT || failing != 0);
    if (done > PUBLISH) {
        const struct step resume = {STEPS[CONNECT].sent, BYTES("first")};
        ck_assert_msg(converse(&resume, 1) == 1 || count < failing,
                      "allocation %" PRIu64 ": the session is lost", failing);
    }
    cluster_fixture_deinit(&cluster);
    return count;
}

START_TEST(each_allocation_may_fail)
{
    uint64_t count = try_with(0);
    ck_assert_uint_gt(count, 50);
    for (uint64_t allocation = 1; allocation <= count; allocation++) {
        (void)try_with(allocation);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/mqtt_allocations");
    suite_add(suite, each_allocation_may_fail);
    return check_main(suite);
}
