// The end of a read at a time, also in strands whose clock was set back.

#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { HOUR_MS = 3600 * 1000 };

static void produce_chunks(struct log_fixture *fixture, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        fixture_produce(fixture, 1 + (unsigned)random_below(&fixture->random, 2));
    }
}

// Checks the end for the timestamp of each event.
static void check_ends(struct log_fixture *fixture)
{
    for (size_t i = 0; i < fixture->events_count; i++) {
        struct read read;
        read_init(&read, READ_START);
        read.start.kind = START_END_TIME;
        read.start.time_ms = fixture->events[i].timestamp_ms;
        ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(fixture->port)), 0);
        fixture_read(fixture, &read);
        ck_assert_int_eq(read.result, 0);
        struct version_vector wanted = {0};
        for (size_t k = 0; k < fixture->events_count; k++) {
            const struct model_event *event = &fixture->events[k];
            if (event->timestamp_ms < read.start.time_ms) {
                ck_assert_int_eq(version_vector_raise(&wanted, event->id.actor, event->id.counter),
                                 0);
            }
        }
        ck_assert(version_vector_includes(&read.vector, &wanted));
        ck_assert(version_vector_includes(&wanted, &read.vector));
        version_vector_deinit(&wanted);
        read_deinit(&read);
    }
}

START_TEST(each_strand_ends_with_its_last_event_before_the_time)
{
    struct log_fixture fixture;
    fixture_init(&fixture, test_seed());
    fixture_open(&fixture);
    for (unsigned i = 0; i < 30; i++) {
        produce_chunks(&fixture, 2);
        fixture_replicate(&fixture, i % FIXTURE_PEERS, 2);
    }
    check_ends(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

START_TEST(events_after_a_clock_was_corrected_are_not_missed)
{
    struct log_fixture fixture;
    fixture_init(&fixture, test_seed());
    fixture_open(&fixture);
    produce_chunks(&fixture, 20);
    fixture.now_ms += HOUR_MS;
    produce_chunks(&fixture, 100);
    fixture.now_ms -= HOUR_MS;
    produce_chunks(&fixture, 40);
    check_ends(&fixture);
    fixture.now_ms += 2 * HOUR_MS; // the strand's end no longer shows the step
    produce_chunks(&fixture, 200);
    check_ends(&fixture);
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_end_time");
    suite_add(suite, each_strand_ends_with_its_last_event_before_the_time);
    suite_add(suite, events_after_a_clock_was_corrected_are_not_missed);
    return check_main(suite);
}
