// Pending events of a group against a model that has one row for each event.

#include "proto/base/random.h"
#include "proto/model/subscriptions/pending.h"
#include "tests/unit/server/durable/core/group_fixture.h"

enum { EVENTS = 300, COLLECTOR = 1, NAMED_FIRST = 2, NAMED_COUNT = 3, STEPS = 1500 };

// Event n has the number n. The first half belongs to an actor that sorts after that of the second.
static struct {
    uint64_t time_ms;
    consumer_id holder;
    uint32_t attempts;
    int64_t since_ns;
    bool is_done;
} model[EVENTS + 1];

static struct group_fixture fixture;
static struct random dice;
static uint64_t offered;

static uint16_t actor_of(uint64_t number)
{
    return number <= EVENTS / 2 ? 2 : 1;
}

static struct event_number id_of(uint64_t number)
{
    return (struct event_number){.number = number, .time_ms = model[number].time_ms};
}

static void setup(void)
{
    group_fixture_init(&fixture);
    fixture.definition.concurrency = 1;
    fixture.definition.ack_wait_ms = UINT32_MAX;
    group_begin(&fixture, "");
    random_init(&dice, test_seed());
    for (consumer_id id = NAMED_FIRST; id < NAMED_FIRST + NAMED_COUNT; id++) {
        const struct group_consumer named = {id, 1, .is_holder = true, .is_passive = true};
        ck_assert_int_eq(group_join(fixture.group, &named, fixture.now), 0);
        group_credit(fixture.group, id, MIB);
    }
}

static void teardown(void)
{
    group_fixture_deinit(&fixture);
}

static void offer_run(void)
{
    uint64_t first = offered + 1;
    uint64_t room = (first <= EVENTS / 2 ? EVENTS / 2 : EVENTS) - offered;
    uint64_t count = 1 + random_below(&dice, room < 6 ? room : 6);
    uint64_t time_ms = model[offered].time_ms + random_below(&dice, 2);
    for (; offered < first + count - 1; offered++) {
        model[offered + 1].time_ms = time_ms;
    }
    const struct group_run run = {actor_of(first), first, (uint32_t)count, .bytes = 10 * count,
                                  .id = id_of(first)};
    ck_assert_int_eq(group_offer(fixture.group, &run), 0);
}

static void note_delivery(uint64_t number, consumer_id to, bool is_delivery)
{
    model[number].holder = to;
    model[number].attempts += is_delivery;
    model[number].since_ns = fixture.now.ns;
}

static void take_some(consumer_id to)
{
    uint32_t left = 1 + (uint32_t)random_below(&dice, 4);
    join(&fixture, COLLECTOR, left);
    (void)group_does(&fixture);
    group_move_all(fixture.group, COLLECTOR, to, fixture.now);
    group_leave(fixture.group, COLLECTOR, GROUP_MOVED, fixture.now);
    for (uint64_t number = 1; number <= offered && left > 0; number++) {
        if (!model[number].is_done && model[number].holder == 0) {
            note_delivery(number, to, true);
            left--;
        }
    }
}

static void claim_some(uint64_t number, consumer_id to)
{
    struct group_numbered found;
    bool is_delivery = random_below(&dice, 2);
    if (!group_next_pending(fixture.group, id_of(number), &found)) {
        return;
    }
    group_run_shorten(&found.run, 2);
    ck_assert_int_eq(group_move(fixture.group, &found.run, to, is_delivery, fixture.now), 0);
    for (uint32_t i = 0; i < found.run.count; i++) {
        note_delivery(found.run.id.number + i, to, is_delivery);
    }
}

static void merge_checkpoint(uint64_t number)
{
    struct position done = {0};
    ck_assert_int_eq(position_add(&done, actor_of(number), number, number), 0);
    ck_assert_int_eq(group_merge(fixture.group, &done, fixture.now), 0);
    position_deinit(&done);
    model[number].is_done = true;
}

static void compare_event(uint64_t number, uint64_t next_pending)
{
    struct group_numbered found;
    ck_assert(group_next_pending(fixture.group, id_of(number), &found) == (next_pending > 0));
    ck_assert(next_pending == 0 || event_number_compare(found.run.id, id_of(next_pending)) == 0);
    ck_assert(group_find_numbered(fixture.group, id_of(number), &found) == !model[number].is_done);
    if (!model[number].is_done) {
        ck_assert(found.run.actor == actor_of(number) && found.run.first == number &&
                  found.run.count == 1 && found.holder == model[number].holder &&
                  found.attempts == model[number].attempts &&
                  found.since.ns == model[number].since_ns);
    }
}

static void compare_all(void)
{
    uint64_t next_pending = 0;
    uint64_t last_pending = 0;
    uint64_t next_waiting = 0;
    group_check(fixture.group);
    for (uint64_t number = offered; number > 0; number--) {
        if (!model[number].is_done) {
            *(model[number].holder ? &next_pending : &next_waiting) = number;
        }
        last_pending = last_pending > 0 ? last_pending : next_pending;
        compare_event(number, next_pending);
    }
    ck_assert_uint_eq(group_last_pending(fixture.group).number, last_pending);
    ck_assert_uint_eq(group_next_to_deliver(fixture.group).number, next_waiting);
}

START_TEST(the_group_and_the_model_agree)
{
    offer_run();
    for (int step = 0; step < STEPS; step++) {
        uint64_t kind = random_below(&dice, 10);
        uint64_t number = 1 + random_below(&dice, offered);
        consumer_id holder = NAMED_FIRST + random_below(&dice, NAMED_COUNT);
        wait_ms(&fixture, 1);
        if (kind == 0 && offered < EVENTS) {
            offer_run();
        } else if (kind == 1) {
            take_some(holder);
        } else if (kind == 2) {
            ack(&fixture, 0, actor_of(number), number, number);
            model[number].is_done = true;
        } else if (kind == 3) {
            merge_checkpoint(number);
        } else {
            claim_some(number, holder);
        }
        if (step % 10 == 0) {
            compare_all();
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group pending");
    suite_add_story(suite, the_group_and_the_model_agree, setup, teardown);
    return check_main(suite);
}
