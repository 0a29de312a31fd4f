// A node refuses a late attempt only while it remembers the lane. So the attempts for a machine
// that may have forgotten its lanes are dropped.
#include "tests/simulation/clients/stragglers.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "server/session/node.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    STRAGGLERS_MAX = 4,
    DELAY_MS_MAX = 1500,
    HELD_MS_MAX = 5000, // it waits so long for a machine that takes no produces
    POLL_MS = 5,
    RESTART_PERCENT = 30,
};

struct straggler {
    struct plain_client client;
    struct happening arrival; // set while it is held
    struct buffer frames;
    unsigned machine;
    unsigned unanswered;
    struct instant held_at;
    bool restarts_machine;
};

struct stragglers {
    struct straggler all[STRAGGLERS_MAX];
    struct straggler *newest;
};

// Its client has gone, but the answer must still be true.
static void take_reply(struct plain_client *client, const struct reply *reply)
{
    struct straggler *straggler = container_of(client, struct straggler, client);
    struct world *world = client->world;
    if (reply->id < PRODUCE_REQUEST_ID_FIRST) {
        return;
    }
    uint32_t number = (uint32_t)(reply->id - PRODUCE_REQUEST_ID_FIRST);
    const struct history_produce *produce = &world->history.produces[number];
    bool is_stored = reply->kind == REPLY_PRODUCED;
    world_trace(world, "late answer", client->machine, number, is_stored ? 0 : reply->error.code);
    if (is_stored && produce->local_key != 0 && (reply->produced.remarks & REMARK_REPEATED)) {
        (void)once_check_key_answer(world, number, &reply->produced);
    } else if (is_stored && event_id_compare(reply->produced.first, produce->first) != 0) {
        world_violation(world, "tags", "a late attempt of produce %u gets the id %" PRIu64 ".%u",
                        number, reply->produced.first.counter, reply->produced.first.actor);
    }
    if (--straggler->unanswered == 0) {
        plain_client_close(client);
    }
}

static void on_closed(struct plain_client *client)
{
    (void)client;
}

static void deliver(struct straggler *straggler)
{
    struct bytes rest = buffer_bytes(&straggler->frames);
    struct bytes message;
    size_t needed;
    if (!plain_client_connect(&straggler->client, straggler->machine)) {
        return;
    }
    for (straggler->unanswered = 0; frame_next(&rest, FRAME_BYTES_MAX, &message, &needed) == 0;
         straggler->unanswered++) {
        struct request request;
        struct reason reason;
        memory_must(request_decode(message, &request, &reason));
        world_trace(straggler->client.world, "late attempt", straggler->machine,
                    request.id - PRODUCE_REQUEST_ID_FIRST, request.produce.tag.attempt.number);
        plain_client_send(&straggler->client, &request);
    }
}

static void on_arrival(struct happening *happening)
{
    struct straggler *straggler = container_of(happening, struct straggler, arrival);
    struct world *world = straggler->client.world;
    struct machine *machine = world->machines[straggler->machine];
    if (health_of(world, machine->index)->may_forget || straggler->frames.length == 0 ||
        instant_reached(instant_add(straggler->held_at, duration_ms(HELD_MS_MAX)),
                        world->schedule.now)) {
        return;
    }
    if (straggler->restarts_machine && machine->is_up && !world->is_calm &&
        !happening_is_set(&machine->crash) && !happening_is_set(&machine->start)) {
        machine_plan_crash(machine, world->schedule.now, duration_ms(1).ns);
    } else if (machine->is_up && atomic_load(&machine->node->view.may_produce)) {
        deliver(straggler);
        return;
    }
    straggler->restarts_machine = false;
    schedule_set(&world->schedule, happening, world_after_ms(world, POLL_MS));
}

struct stragglers *stragglers_new(struct world *world, unsigned index)
{
    static const struct plain_client_ops OPS = {.take = take_reply, .closed = on_closed};
    struct stragglers *stragglers = memory_new(1, sizeof *stragglers);
    for (unsigned i = 0; i < STRAGGLERS_MAX; i++) {
        plain_client_init(&stragglers->all[i].client, world, &OPS, "straggler");
        plain_client_allow_http(&stragglers->all[i].client, index);
        stragglers->all[i].arrival.happen = on_arrival;
    }
    return stragglers;
}

void stragglers_drop(struct stragglers *stragglers)
{
    for (unsigned i = 0; stragglers && i < STRAGGLERS_MAX; i++) {
        struct straggler *straggler = &stragglers->all[i];
        schedule_clear(&straggler->client.world->schedule, &straggler->arrival);
        plain_client_close(&straggler->client);
    }
}

void stragglers_free(struct stragglers *stragglers)
{
    stragglers_drop(stragglers);
    for (unsigned i = 0; stragglers && i < STRAGGLERS_MAX; i++) {
        plain_client_deinit(&stragglers->all[i].client);
        buffer_deinit(&stragglers->all[i].frames);
    }
    free(stragglers);
}

bool stragglers_begin(struct stragglers *stragglers, unsigned machine)
{
    struct straggler *straggler = stragglers->all;
    struct world *world = straggler->client.world;
    const struct options *options = &world->options;
    while (happening_is_set(&straggler->arrival) || plain_client_is_connected(&straggler->client)) {
        if (++straggler == stragglers->all + STRAGGLERS_MAX) {
            return false;
        }
    }
    buffer_clear(&straggler->frames);
    straggler->machine = machine;
    straggler->held_at = world->schedule.now;
    straggler->restarts_machine = options->crashes && options->scenario == SCENARIO_NONE &&
                                  world_chance(world, RESTART_PERCENT);
    // Short delays race with the repeat and its questions.
    int64_t delay_ns = duration_ms(DELAY_MS_MAX).ns >> world_between(world, 0, 12);
    schedule_set(&world->schedule, &straggler->arrival,
                 world_after(world, world_between(world, delay_ns / 2, delay_ns)));
    stragglers->newest = straggler;
    return true;
}

bool stragglers_add(struct stragglers *stragglers, struct bytes frame)
{
    bool is_held = happening_is_set(&stragglers->newest->arrival);
    if (is_held) {
        memory_must(buffer_append(&stragglers->newest->frames, frame));
    }
    return is_held;
}
