// A node has learnt of a commit a moment after it: so the reader looks what a machine holds, waits
// that moment, and asks then. A process that stands still in between has perhaps not learnt of it.
#include "tests/simulation/clients/reader.h"

#include <stdlib.h>

#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/question.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    QUESTIONS_MAX = 12, // at a time
    ASK_MAX = 5,        // at once
    LEARNT_MS = 1,
    THINK_MS = 900,
    RANDOM_SALT = 0x4eade4,
};

struct reader {
    struct plain_client client;
    struct random random; // its own: nothing else depends on what happens here
    struct happening next;
    struct question questions[QUESTIONS_MAX];
    uint64_t id;
    struct version_vector held; // and shown by the machine, at `looked_at`
    struct instant looked_at;
    bool has_looked;
};

static uint64_t below(struct reader *reader, uint64_t bound)
{
    return random_below(&reader->random, bound);
}

static void forget(struct reader *reader)
{
    for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
        question_end(&reader->questions[i]);
    }
    reader->has_looked = false;
}

static void on_closed(struct plain_client *client)
{
    forget(container_of(client, struct reader, client));
}

static void grant_credit(struct reader *reader, struct question *question)
{
    if (question->id != 0 && question->credit_owed > 0) {
        struct request credit = {.kind = REQUEST_CREDIT, .id = question->id};
        credit.credit.bytes = question->credit_owed;
        question->credit_owed = 0;
        plain_client_send(&reader->client, &credit);
    }
}

static void owe_credit(struct reader *reader, struct question *question, const struct reply *reply)
{
    if (reply->kind == DELIVERY_CHUNKS || reply->kind == DELIVERY_SLICES) {
        question->credit_owed += reply->events.length;
    }
    if (!question->is_slow) {
        grant_credit(reader, question);
    }
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    struct reader *reader = container_of(client, struct reader, client);
    const struct machine *machine = client->world->machines[client->machine];
    if (!machine->is_up && (machine->is_restored || machine->identity.actor == 0)) {
        // The reply is about disks that have been replaced since. Later replies build on it.
        plain_client_close(client);
        forget(reader);
        return;
    }
    for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
        struct question *question = &reader->questions[i];
        if (question->id != 0 && question->id == reply->id) {
            if (question_take(question, reply)) {
                question_end(question);
            } else {
                owe_credit(reader, question, reply);
            }
            return;
        }
    }
    if (reply->kind != REPLY_HELLO) {
        world_violation(client->world, "reads", "m%u answers what the reader did not ask: id %llu",
                        client->machine, (unsigned long long)reply->id);
    }
}

static const struct plain_client_ops READER_OPS = {.take = on_reply, .closed = on_closed};

// A strand that forked, or is to be given up, has events that count on one node alone.
static bool is_judged(const struct machine *machine)
{
    return machine->is_up && !machine->is_given_up && !machine->may_fork && !machine->branch &&
           !machine->is_poisoned;
}

static void connect_somewhere(struct reader *reader)
{
    struct world *world = reader->client.world;
    unsigned machine = (unsigned)below(reader, world->machines_count);
    static const uint32_t FEATURES[] = {0, FEATURE_CHUNKS, FEATURE_CHUNKS | FEATURE_LZ4};
    reader->client.features = FEATURES[below(reader, 3)];
    if (world->options.forgets && below(reader, 4) > 0) {
        reader->client.features |= FEATURE_GONE;
    }
    if (is_judged(world->machines[machine])) {
        plain_client_connect(&reader->client, machine);
    }
}

static void look(struct reader *reader)
{
    struct world *world = reader->client.world;
    causes_visible(world->machines[reader->client.machine], &reader->held);
    reader->looked_at = world->schedule.now;
    reader->has_looked = true;
}

static void ask(struct reader *reader)
{
    struct world *world = reader->client.world;
    struct machine *machine = world->machines[reader->client.machine];
    uint64_t left = 1 + below(reader, ASK_MAX);
    for (unsigned i = 0; i < QUESTIONS_MAX && left > 0; i++) {
        struct question *question = &reader->questions[i];
        if (question->id == 0) {
            question_choose(question, world, machine, ++reader->id, &reader->held, &reader->random);
            question->takes_notices = reader->client.features & FEATURE_GONE;
            world_trace(world, "ask", machine->index, question->id, question->request.kind);
            plain_client_send(&reader->client, &question->request);
            left--;
        }
    }
}

static void stop_some(struct reader *reader)
{
    for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
        struct question *question = &reader->questions[i];
        if (question->id != 0 && question->has_begun && !question->is_stopped &&
            below(reader, 3) == 0) {
            struct request stop = {.kind = REQUEST_STOP, .id = question->id};
            question->is_stopped = true;
            question->asked_at = reader->client.world->schedule.now;
            plain_client_send(&reader->client, &stop);
        }
    }
}

// Returns whether the connection stays.
static bool go_on(struct reader *reader)
{
    const struct world *world = reader->client.world;
    const struct machine *machine = world->machines[reader->client.machine];
    for (unsigned i = 0; i < QUESTIONS_MAX && world->is_calm; i++) {
        question_check_patience(&reader->questions[i]);
    }
    return is_judged(machine) && machine->life == reader->client.life && below(reader, 8) > 0;
}

static void on_next(struct happening *happening)
{
    struct reader *reader = container_of(happening, struct reader, next);
    struct world *world = reader->client.world;
    int64_t ms = LEARNT_MS;
    if (!plain_client_is_connected(&reader->client)) {
        connect_somewhere(reader);
        ms = 1 + (int64_t)below(reader, THINK_MS / 4);
    } else if (!reader->has_looked) {
        if (go_on(reader)) {
            look(reader);
        } else {
            plain_client_close(&reader->client);
            forget(reader);
        }
    } else {
        const struct machine *machine = world->machines[reader->client.machine];
        reader->has_looked = false;
        ms = 1 + (int64_t)below(reader, THINK_MS);
        if (machine->frozen_until.ns <= reader->looked_at.ns && is_judged(machine)) {
            for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
                grant_credit(reader, &reader->questions[i]);
            }
            stop_some(reader);
            ask(reader);
        }
    }
    schedule_set(&world->schedule, happening, world_after_ms(world, ms));
}

struct reader *reader_new(struct world *world)
{
    struct reader *reader = memory_new(1, sizeof *reader);
    reader->next.happen = on_next;
    reader->id = 1; // hello's
    random_init(&reader->random, world->options.seed ^ RANDOM_SALT);
    plain_client_init(&reader->client, world, &READER_OPS, "reader");
    return reader;
}

void reader_free(struct reader *reader)
{
    schedule_clear(&reader->client.world->schedule, &reader->next);
    forget(reader);
    plain_client_deinit(&reader->client);
    version_vector_deinit(&reader->held);
    free(reader);
}

void reader_start(struct reader *reader)
{
    struct world *world = reader->client.world;
    schedule_set(&world->schedule, &reader->next,
                 world_after_ms(world, 500 + (int64_t)below(reader, 1000)));
}
