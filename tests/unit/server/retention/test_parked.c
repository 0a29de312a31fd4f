// Erasures find every parked copy, and requests read few of the copies that they do not concern.

#include "proto/model/removal/removal.h"
#include "proto/model/subscriptions/parked_event.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/groups.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

#define PARKED_JOBS PARKED_NAMESPACE "jobs"

enum { MANY = 1500, FEW = 100 };

static const struct disk_ops *memory_ops;
static struct disk_ops counting_ops;
static uint64_t reads_count;

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    reads_count++;
    return memory_ops->get(disk, family, key, value);
}

static struct bytes count_key(const struct disk_iterator *iterator)
{
    reads_count++;
    return memory_ops->iterator_key(iterator);
}

static void open_counting(void)
{
    keeper_cluster_open(1);
    memory_ops = cluster.nodes[0].log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    counting_ops.iterator_key = count_key;
    cluster.nodes[0].log->ops = &counting_ops;
}

// Returns the reads since the last call, including those of the background work that is due.
static uint64_t take_reads(void)
{
    cluster_pass_ms(&cluster, 1500);
    uint64_t count = reads_count;
    reads_count = 0;
    return count;
}

static void ignore_wake(void *context)
{
}

static struct event_id append_system(unsigned index, const char *name, struct bytes data,
                                     struct bytes attributes)
{
    struct buffer event = {0};
    struct store_port *port;
    ck_assert_int_eq(event_append(&event, bytes_of_text(name), data, attributes), 0);
    struct append append = {
        .kind = APPEND_SYSTEM,
        .bytes = buffer_bytes(&event),
        .runs = &(struct append_run){.length = (uint32_t)event.length, .count = 1},
        .runs_count = 1,
        .events = 1,
    };
    ck_assert_int_eq(store_port_open(cluster.nodes[index].store, ignore_wake, NULL, &port), 0);
    store_append(port, &append);
    store_port_flush(port);
    cluster_settle(&cluster);
    store_port_refresh(port);
    ck_assert_ptr_eq(store_port_take_append(port), &append);
    ck_assert_int_eq(append.result, 0);
    store_port_close(port);
    buffer_deinit(&event);
    return (struct event_id){.counter = append.first, .actor = append.actor};
}

// Stores a copy of the event `was` of the namespace `from`, and returns the copy's id.
static struct event_id park_copy(unsigned index, const char *name, const char *from,
                                 struct event_id was)
{
    static const uint8_t data[1000];
    struct buffer attributes = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(was, key);
    const struct attribute added[] = {
        {.key = bytes_of_text(PARKED_WAS), .value = bytes_of(key, sizeof key)},
        {.key = bytes_of_text(PARKED_FROM), .value = bytes_of_text(from)},
        {.key = bytes_of_text("attempts"), .value = bytes_of_text("1")},
        {.key = bytes_of_text("reason"), .value = bytes_of_text("refused")},
    };
    ck_assert_int_eq(attributes_append(&attributes, added, 4, (struct event_id){0}), 0);
    struct event_id id =
        append_system(index, name, bytes_of(data, sizeof data), buffer_bytes(&attributes));
    buffer_deinit(&attributes);
    return id;
}

static struct event_id produce_job(unsigned index, const char *name)
{
    produce_to(index, name, 1, 1);
    return remains_of(index, name).newest;
}

static struct event_id id_after(struct event_id id, uint64_t counters)
{
    id.counter += counters;
    return id;
}

// Produces the jobs and then parks them. Returns the id of the first job.
static struct event_id park_jobs(unsigned count)
{
    produce_to(0, "/jobs", 1, count);
    struct event_id first = remains_of(0, "/jobs").oldest;
    for (unsigned i = 0; i < count; i++) {
        (void)park_copy(0, PARKED_JOBS, "/jobs", id_after(first, i));
    }
    return first;
}

// --- Erasures ------------------------------------------------------------------------------------

START_TEST(an_erasure_of_another_namespace_reads_no_copies)
{
    open_counting();
    (void)park_jobs(MANY);
    remove_event(0, produce_job(0, "/first"));
    struct event_id other = produce_job(0, "/other");
    (void)take_reads();
    remove_event(0, other);
    ck_assert_uint_lt(take_reads(), MANY / 4);
    ck_assert_uint_eq(count_of(0, PARKED_JOBS), MANY);
    keeper_cluster_close();
}
END_TEST

START_TEST(copies_share_the_reading_of_earlier_erasures)
{
    open_counting();
    struct event_id first = park_jobs(4 * FEW);
    for (unsigned i = 0; i < FEW; i++) {
        (void)take_reads();
        remove_event(0, id_after(first, 3 * (uint64_t)i));
    }
    ck_assert_uint_lt(take_reads(), 30 * (uint64_t)FEW);
    ck_assert_uint_eq(count_of(0, PARKED_JOBS), 3 * (uint64_t)FEW);
    ck_assert_uint_eq(count_of(0, "/jobs"), 3 * (uint64_t)FEW);
    keeper_cluster_close();
}
END_TEST

START_TEST(an_erasure_takes_copies_that_were_checked_before)
{
    keeper_cluster_open(2);
    struct event_id jobs[6];
    for (unsigned i = 0; i < 6; i++) {
        const char *name = i % 3 == 0 ? "/b" : "/a";
        jobs[i] = produce_job(i % 2, name);
        struct event_id copy = park_copy(0, PARKED_JOBS, name, jobs[i]);
        (void)park_copy(1, PARKED_NAMESPACE "second", PARKED_JOBS, copy);
    }
    remove_event(0, produce_job(0, "/other"));
    remove_event(1, produce_job(1, "/other"));
    ck_assert_uint_eq(count_of(0, PARKED_NAMESPACE "*"), 12);
    remove_event(0, jobs[1]);
    ck_assert_uint_eq(count_of(0, PARKED_NAMESPACE "*"), 10);
    remove_namespace(1, "/b");
    ck_assert_uint_eq(count_of(1, PARKED_NAMESPACE "*"), 6);
    (void)park_copy(0, PARKED_JOBS, "/b", jobs[0]); // by a member that had not heard of the erasure
    cluster_pass_ms(&cluster, 1500);
    ck_assert_uint_eq(count_of(0, PARKED_NAMESPACE "*"), 6);
    keeper_cluster_close();
}
END_TEST

// The node cannot search while its reader is slow, so the erasures pile up.
START_TEST(an_erasure_among_very_many_takes_its_copy)
{
    keeper_cluster_open(1);
    struct event_id job = park_jobs(2);
    struct event_id other = produce_job(0, "/other");
    remove_event(0, other);
    cluster.nodes[0].read_ms = 1000;
    for (unsigned i = 0; i < MANY; i++) {
        struct buffer data = {0};
        struct removal removal = {.names = {bytes_of_text(i == 9 ? "/jobs" : "/other"), true},
                                  .is_erasure = true};
        struct event_id id = i == 9 ? job : other;
        ck_assert_int_eq(position_add(&removal.position, id.actor, id.counter, id.counter), 0);
        ck_assert_int_eq(removal_encode(&removal, &data), 0);
        (void)append_system(0, REMOVALS_NAMESPACE, buffer_bytes(&data), bytes_of(NULL, 0));
        removal_deinit(&removal);
        buffer_deinit(&data);
    }
    cluster.nodes[0].read_ms = 0;
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(count_of(0, PARKED_JOBS), 1);
    keeper_cluster_close();
}
END_TEST

// --- Discards ------------------------------------------------------------------------------------

static void note_done(void *context, int err, const char *text)
{
    ck_assert_int_eq(err, 0);
}

static void create_subscription(void)
{
    struct subscription_definition definition;
    subscription_definition_init(&definition);
    groups_change(cluster.nodes[0].service->cluster->groups, SUBSCRIPTION_CREATED,
                  bytes_of_text("jobs"), &definition,
                  &(struct request_start){.kind = START_BEGINNING}, note_done, NULL);
    cluster_settle(&cluster);
}

// Returns the number of discarded events. The two ids may be the same.
static uint64_t discard_ids(struct event_id first, struct event_id second)
{
    uint8_t keys[2 * EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, keys);
    event_id_encode_key(second, keys + EVENT_ID_KEY_LENGTH);
    const struct request request = {
        .kind = REQUEST_PARKED,
        .parked = {.which = PARKED_DISCARD,
                   .name = bytes_of_text("jobs"),
                   .ids = bytes_of(keys, sizeof keys)},
    };
    struct retention_answer answer = ask(0, request);
    ck_assert_uint_eq(answer.error, 0);
    return answer.count.events;
}

START_TEST(a_discard_of_one_copy_reads_few_others)
{
    open_counting();
    create_subscription();
    (void)park_jobs(MANY);
    struct event_id first = remains_of(0, PARKED_JOBS).oldest;
    ck_assert_uint_eq(discard_ids(first, first), 1);
    (void)take_reads();
    ck_assert_uint_eq(discard_ids(id_after(first, MANY / 2), id_after(first, MANY / 2)), 1);
    ck_assert_uint_lt(take_reads(), MANY / 4);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_discard_finds_all_copies_that_it_names)
{
    keeper_cluster_open(1);
    create_subscription();
    struct event_id job = park_jobs(3 * FEW);
    struct remains copies = remains_of(0, PARKED_JOBS);
    (void)park_copy(0, PARKED_JOBS, "/jobs", id_after(job, 1));
    ck_assert_uint_eq(discard_ids(id_after(job, 1), copies.oldest), 3);
    ck_assert_uint_eq(discard_ids(copies.newest, id_after(copies.oldest, 2)), 2);
    ck_assert_uint_eq(discard_ids((struct event_id){0}, id_after(copies.oldest, 3)), 1);
    const struct event_id beyond = {.counter = UINT64_MAX, .actor = UINT16_MAX};
    ck_assert_uint_eq(discard_ids(beyond, beyond), 0);
    ck_assert_uint_eq(count_of(0, PARKED_JOBS), 3 * (uint64_t)FEW - 5);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_sweep_of_a_discard_reads_no_earlier_discards)
{
    open_counting();
    create_subscription();
    (void)park_jobs(6 * FEW);
    struct event_id first = remains_of(0, PARKED_JOBS).oldest;
    uint64_t reads[2] = {0};
    for (uint64_t i = 0; i < 4 * (uint64_t)FEW; i++) {
        reads_count = 0;
        ck_assert_uint_eq(discard_ids(id_after(first, i), id_after(first, i)), 1);
        reads[i >= 2 * (uint64_t)FEW] += take_reads();
    }
    ck_assert_uint_lt(reads[1], reads[0] + reads[0] / 4);
    ck_assert_uint_eq(count_of(0, PARKED_JOBS), 2 * (uint64_t)FEW);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("parked");
    suite_add(suite, an_erasure_of_another_namespace_reads_no_copies);
    suite_add(suite, copies_share_the_reading_of_earlier_erasures);
    suite_add(suite, an_erasure_takes_copies_that_were_checked_before);
    suite_add(suite, an_erasure_among_very_many_takes_its_copy);
    suite_add(suite, a_discard_of_one_copy_reads_few_others);
    suite_add(suite, a_discard_finds_all_copies_that_it_names);
    suite_add(suite, the_sweep_of_a_discard_reads_no_earlier_discards);
    return check_main(suite);
}
