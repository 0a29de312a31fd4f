// Stored again: what only this node has of a strand. See scripted_replica.h.

#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/event.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/series_event.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/subscriptions/parked_event.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/cluster/cluster_state.h"
#include "storage/removal/due_list.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static void begin(struct cluster_fixture *fixture)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(fixture, 2, 1);
    for (unsigned i = 0; i < 2; i++) {
        cluster_node_open(fixture, i, (uint16_t)(i + 1), "a secret");
    }
}

// Counts the clients' events, and so no receipts.
static uint64_t events_of(const struct cluster_fixture *fixture, unsigned index)
{
    struct disk_iterator *chunks;
    uint64_t count = 0;
    ck_assert_int_eq(
        disk_iterator_open(fixture->nodes[index].store->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks),
        0);
    for (disk_iterator_seek(chunks, bytes_of(NULL, 0)); disk_iterator_is_valid(chunks);
         disk_iterator_next(chunks)) {
        struct chunk_header header;
        ck_assert_int_eq(chunk_header_parse(disk_iterator_value(chunks), &header), 0);
        count += header.flags & CHUNK_HAS_SYSTEM ? 0 : chunk_events(&header);
    }
    disk_iterator_close(chunks);
    return count;
}

START_TEST(events_of_a_branch_are_stored_again)
{
    static struct cluster_fixture fixture;
    begin(&fixture);
    cluster_produce(&fixture, 0, 100, 3000);
    cluster_settle(&fixture);
    const struct replica_action action = {
        .kind = REPLICA_REISSUE,
        .reissue = {.actor = 1, .above = cluster_held(&fixture, 0, 1)},
    };
    cluster_produce(&fixture, 0, 300, 3000);
    cluster_produce(&fixture, 0, 1, MIB);
    cluster_settle(&fixture);
    cluster_cut(&fixture, 0, 1); // so that there is a step
    scripted_do(0, &action, 1);
    fixture.nodes[0].is_woken = true;
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(scripted.reissued, 1);
    ck_assert_uint_eq(events_of(&fixture, 0), 100 + 2 * 301);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(the_copy_is_due_together_with_its_original)
{
    static struct cluster_fixture fixture;
    struct buffer attributes = {0};
    struct buffer events = {0};
    begin(&fixture);
    struct cluster_node *node = &fixture.nodes[0];
    ck_assert_int_eq(attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, 60000), 0);
    ck_assert_int_eq(
        event_append(&events, bytes_of_text("/a"), bytes_of("x", 1), buffer_bytes(&attributes)), 0);
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++node->request_id,
        .produce = {.events = buffer_bytes(&events), .events_count = 1}};
    ck_assert_int_eq(session_submit(node->session, &request, fixture.now), 0);
    node->is_woken = true;
    cluster_pass_ms(&fixture, 2000);
    const struct replica_action action = {.kind = REPLICA_REISSUE, .reissue = {.actor = 1}};
    cluster_cut(&fixture, 0, 1); // so that there is a step
    scripted_do(0, &action, 1);
    node->is_woken = true;
    cluster_pass_ms(&fixture, 300);
    struct due_entry entries[3];
    size_t count;
    ck_assert_int_eq(
        due_list_read(node->store->log, DUE_TTL, (struct due_entry){0}, 3, entries, &count), 0);
    ck_assert_uint_eq(count, 2);
    ck_assert_uint_le(entries[1].time_ms - entries[0].time_ms, 300);
    buffer_deinit(&attributes);
    buffer_deinit(&events);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// So little is one event that one read brings more of them than one produce may hold.
START_TEST(many_small_events_of_a_branch_are_stored_again)
{
    static struct cluster_fixture fixture;
    enum { PRODUCES = 50, EVENTS = 4000 };
    begin(&fixture);
    for (unsigned i = 0; i < PRODUCES; i++) {
        cluster_produce(&fixture, 0, EVENTS, 0);
        cluster_settle(&fixture);
    }
    ck_assert_uint_eq(fixture.nodes[0].produced, PRODUCES);
    const struct replica_action action = {.kind = REPLICA_REISSUE, .reissue = {.actor = 1}};
    cluster_cut(&fixture, 0, 1); // so that there is a step
    scripted_do(0, &action, 1);
    fixture.nodes[0].is_woken = true;
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(scripted.reissued, 1);
    ck_assert_uint_eq(events_of(&fixture, 0), 2 * PRODUCES * EVENTS);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

// One event whose attributes are as long as they may be.
static void produce_full_attributes(struct cluster_fixture *fixture)
{
    struct cluster_node *node = &fixture->nodes[0];
    struct buffer events = {0};
    struct buffer attributes = {0};
    uint8_t *value = calloc(1, ATTRIBUTES_BYTES_MAX);
    const struct attribute attribute = {
        .key = bytes_of_text("k"),
        .value = bytes_of(value, ATTRIBUTES_BYTES_MAX - 6), // behind the heads of array and pair
    };
    struct event_id none = {0};
    ck_assert_int_eq(attributes_append(&attributes, &attribute, 1, none), 0);
    ck_assert_uint_eq(attributes.length, ATTRIBUTES_BYTES_MAX);
    ck_assert_int_eq(event_append(&events, bytes_of_text("/some/name"), bytes_of("x", 1),
                                  buffer_bytes(&attributes)),
                     0);
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++node->request_id,
        .produce = {.events = buffer_bytes(&events), .events_count = 1},
    };
    ck_assert_int_eq(session_submit(node->session, &request, fixture->now), 0);
    node->is_woken = true;
    buffer_deinit(&events);
    buffer_deinit(&attributes);
    free(value);
}

// Stored again with one more attribute no member would take it, and nothing behind it.
START_TEST(an_event_without_room_for_its_old_id_is_stored_again)
{
    static struct cluster_fixture fixture;
    begin(&fixture);
    cluster_pass_ms(&fixture, 10);
    produce_full_attributes(&fixture);
    cluster_settle(&fixture);
    ck_assert_uint_eq(fixture.nodes[0].produced, 1);
    const struct replica_action action = {.kind = REPLICA_REISSUE, .reissue = {.actor = 1}};
    cluster_cut(&fixture, 0, 1); // so that there is a step
    scripted_do(0, &action, 1);
    fixture.nodes[0].is_woken = true;
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(scripted.reissued, 1);
    ck_assert_uint_eq(events_of(&fixture, 0), 2);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

// By this node before a crash, or by another one.
START_TEST(what_was_stored_again_before_is_left_out)
{
    static struct cluster_fixture fixture;
    static const struct {
        uint16_t actor;
        bool is_shared;
        unsigned events;
    } steps[] = {{2, false, 400}, {2, false, 400}, {1, true, 400}, {1, false, 600}};
    begin(&fixture);
    cluster_produce(&fixture, 0, 200, 10);
    cluster_settle(&fixture);
    for (unsigned i = 0; i < sizeof steps / sizeof *steps; i++) {
        const struct replica_action action = {
            .kind = REPLICA_REISSUE,
            .reissue = {.actor = 1, .is_shared = steps[i].is_shared},
        };
        cluster_cut(&fixture, 0, 1); // so that there is a step
        scripted_do(steps[i].actor, &action, 1);
        fixture.nodes[steps[i].actor - 1].is_woken = true;
        cluster_pass_ms(&fixture, 300);
        ck_assert_uint_eq(scripted.reissued, i + 1);
        ck_assert_uint_eq(events_of(&fixture, 0), steps[i].events);
        ck_assert(cluster_is_equal(&fixture));
    }
    cluster_fixture_deinit(&fixture);
}
END_TEST

// Returns how many events of the first node the second one stores again.
static uint64_t reissue_at_second(struct cluster_fixture *fixture, bool is_shared)
{
    const struct replica_action action = {.kind = REPLICA_REISSUE,
                                          .reissue = {.actor = 1, .is_shared = is_shared}};
    unsigned before = scripted.reissued;
    cluster_cut(fixture, 0, 1); // so that there is a step
    scripted_do(2, &action, 1);
    fixture->nodes[1].is_woken = true;
    cluster_pass_ms(fixture, 300);
    ck_assert_uint_eq(scripted.reissued, before + 1);
    return fixture->nodes[1].service->cluster->reissue.events_count;
}

START_TEST(a_repeated_rescue_does_not_bring_back_removed_copies)
{
    static struct cluster_fixture fixture;
    begin(&fixture);
    cluster_produce(&fixture, 0, 200, 10);
    cluster_settle(&fixture);
    ck_assert_uint_eq(reissue_at_second(&fixture, false), 200);
    cluster_remove(&fixture, 1, 2, 1, cluster_held(&fixture, 1, 2));
    ck_assert_uint_eq(reissue_at_second(&fixture, false), 0);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_parked_job_is_stored_again_only_once)
{
    static struct cluster_fixture fixture;
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        begin(&fixture);
        cluster_append_system(&fixture, 0, PARKED_NAMESPACE "jobs", bytes_of_text("job"));
        ck_assert_uint_eq(reissue_at_second(&fixture, is_shared), 1);
        ck_assert_uint_eq(reissue_at_second(&fixture, is_shared), 0);
        cluster_fixture_deinit(&fixture);
    }
}
END_TEST

static void ignore_wake(void *context)
{
    (void)context;
}

// Stores a parked copy or a retry copy of the first node's event with this counter.
static void append_copy_of_job(struct cluster_fixture *fixture, uint64_t counter, bool is_retry)
{
    const struct original_event job = {.id = {counter, 1}, .name = bytes_of_text("/some/name")};
    struct buffer data = {0};
    struct buffer attributes = {0};
    struct buffer event = {0};
    struct store_port *port;
    ck_assert_int_eq(retry_copy_encode(&job, 0, &data, &attributes), 0);
    if (!is_retry) {
        uint8_t key[EVENT_ID_KEY_LENGTH];
        event_id_encode_key(job.id, key);
        const struct attribute added[] = {
            {.key = bytes_of_text(PARKED_WAS), .value = bytes_of(key, sizeof key)},
            {.key = bytes_of_text(PARKED_FROM), .value = job.name},
            {.key = bytes_of_text("attempts"), .value = bytes_of_text("1")},
            {.key = bytes_of_text("reason"), .value = bytes_of_text("refused")},
        };
        buffer_clear(&attributes);
        ck_assert_int_eq(attributes_append(&attributes, added, 4, (struct event_id){0}), 0);
    }
    const char *name = is_retry ? RETRY_NAMESPACE "jobs" : PARKED_NAMESPACE "jobs";
    ck_assert_int_eq(
        event_append(&event, bytes_of_text(name), buffer_bytes(&data), buffer_bytes(&attributes)),
        0);
    struct append append = {
        .kind = APPEND_SYSTEM,
        .bytes = buffer_bytes(&event),
        .runs = &(struct append_run){.length = (uint32_t)event.length, .count = 1},
        .runs_count = 1,
        .events = 1,
    };
    ck_assert_int_eq(store_port_open(fixture->nodes[0].store, ignore_wake, NULL, &port), 0);
    store_append(port, &append);
    store_port_flush(port);
    cluster_settle(fixture);
    store_port_refresh(port);
    ck_assert_ptr_eq(store_port_take_append(port), &append);
    ck_assert_int_eq(append.result, 0);
    store_port_close(port);
    buffer_deinit(&data);
    buffer_deinit(&attributes);
    buffer_deinit(&event);
}

START_TEST(a_job_that_is_stored_again_does_not_stay_parked_or_retried)
{
    static struct cluster_fixture fixture;
    for (int variant = 0; variant < 8; variant++) {
        bool is_shared = variant & 1;
        bool is_removed = variant & 2;
        begin(&fixture);
        cluster_produce(&fixture, 0, 2, 10);
        cluster_settle(&fixture);
        uint64_t job = cluster_held(&fixture, 0, 1);
        append_copy_of_job(&fixture, job, variant & 4);
        if (is_removed) {
            cluster_remove(&fixture, 1, 1, job, job);
        }
        // The first event, and either the job or its copy.
        ck_assert_uint_eq(reissue_at_second(&fixture, is_shared), 2);
        ck_assert_uint_eq(reissue_at_second(&fixture, is_shared), 0);
        cluster_fixture_deinit(&fixture);
    }
}
END_TEST

START_TEST(a_removal_of_a_newer_version_after_a_seal_is_stored_again)
{
    static struct cluster_fixture fixture;
    const uint8_t newer[2][32] = {{2}, {2, 0, 0xff, 0xff}}; // the second has another layout
    for (unsigned i = 0; i < 4; i++) {
        bool is_shared = i < 2;
        begin(&fixture);
        cluster_append_system(&fixture, 0, REMOVALS_NAMESPACE,
                              bytes_of(newer[i % 2], sizeof *newer));
        ck_assert_uint_eq(reissue_at_second(&fixture, is_shared), is_shared);
        cluster_fixture_deinit(&fixture);
    }
}
END_TEST

START_TEST(a_second_holder_does_not_bring_back_removed_copies)
{
    static struct cluster_fixture fixture;
    const struct replica_action action = {.kind = REPLICA_REISSUE,
                                          .reissue = {.actor = 1, .is_shared = true}};
    begin(&fixture);
    cluster_produce(&fixture, 0, 200, 10);
    cluster_settle(&fixture);
    cluster_cut(&fixture, 0, 1); // so that there is a step
    scripted_do(2, &action, 1);
    fixture.nodes[1].is_woken = true;
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(events_of(&fixture, 0), 2 * 200);
    cluster_remove(&fixture, 1, 2, 1, cluster_held(&fixture, 1, 2));
    cluster_settle(&fixture);
    cluster_produce(&fixture, 0, 10, 10); // only the second holder stores these
    cluster_settle(&fixture);
    uint64_t before = cluster_held(&fixture, 0, 1);
    cluster_cut(&fixture, 0, 1);
    scripted_do(1, &action, 1);
    fixture.nodes[0].is_woken = true;
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(scripted.reissued, 2);
    ck_assert_uint_eq(cluster_held(&fixture, 0, 1), before + 10 + 1);
    cluster_fixture_deinit(&fixture);
}
END_TEST

// The removal must reach the nodes that never get the branch, but their ids name other events.
START_TEST(a_removal_of_a_branch_is_stored_again_without_the_ids_of_the_branch)
{
    static struct cluster_fixture fixture;
    begin(&fixture);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    uint64_t common = cluster_held(&fixture, 0, 1);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    cluster_remove(&fixture, 0, 1, common, common + 4);
    uint64_t before = cluster_held(&fixture, 0, 1);
    const struct replica_action action = {.kind = REPLICA_REISSUE,
                                          .reissue = {.actor = 1, .above = common}};
    cluster_cut(&fixture, 0, 1); // so that there is a step
    scripted_do(0, &action, 1);
    fixture.nodes[0].is_woken = true;
    cluster_pass_ms(&fixture, 300);
    ck_assert_uint_eq(cluster_held(&fixture, 0, 1), before + 6 + 2); // a receipt, the removal
    const struct gone *gone = fixture.nodes[0].store->gone;
    ck_assert_uint_eq(gone->pending_count, 2);
    const struct position *position =
        &container_of(gone->pending.previous, struct pending_removal, link)->removal.position;
    ck_assert(position_is_done(position, (struct event_id){.counter = common, .actor = 1}));
    ck_assert(!position_is_done(position, (struct event_id){.counter = common + 1, .actor = 1}));
    cluster_fixture_deinit(&fixture);
}
END_TEST

// A slot of a series with one TERM and one numbered event.
static struct block *numbered_block(void)
{
    struct buffer body = {0};
    struct buffer chunks = {0};
    struct chunk_header header = {
        .flags = CHUNK_HAS_SYSTEM, .actor = SERIES_ACTOR_MIN, .count = 1, .first = 1, .open = 1};
    ck_assert_int_eq(event_append_plain(&body, bytes_of_text(TERMS_NAMESPACE), bytes_of("t", 1)),
                     0);
    ck_assert_int_eq(chunk_append(&chunks, &header, buffer_bytes(&body), NULL), 0);
    const struct event event = {.name = bytes_of_text("/a"), .data = bytes_of("x", 1)};
    const struct event_number number = {.number = 1};
    const struct event_origin origin = {PRODUCER_NAMED, bytes_of_text("web"), .count = 1};
    header = (struct chunk_header){.actor = SERIES_ACTOR_MIN, .count = 1, .first = 2, .prev = 1};
    buffer_clear(&body);
    ck_assert_int_eq(event_append_numbered(&body, &event, &number, &origin), 0);
    ck_assert_int_eq(chunk_append(&chunks, &header, buffer_bytes(&body), NULL), 0);
    struct block *block = block_new(BLOCK_CHUNKS, chunks.length);
    ck_assert_ptr_nonnull(block);
    memcpy(block->data, chunks.data, chunks.length);
    block->length = chunks.length;
    buffer_deinit(&body);
    buffer_deinit(&chunks);
    return block;
}

START_TEST(copies_of_a_series_are_plain_and_have_no_terms)
{
    struct reissue reissue = {.actor = SERIES_ACTOR_MIN, .block = numbered_block()};
    ck_assert_int_eq(reissue_build_piece(&reissue), 0);
    struct bytes rest = buffer_bytes(&reissue.events);
    struct event copy;
    struct reason reason;
    ck_assert_int_eq(event_next(&rest, &copy), 0);
    ck_assert_uint_eq(rest.length, 0);
    ck_assert_msg(event_validate(&copy, 1, false, &reason) == 0, "%s", reason.text);
    block_unref(reissue.block);
    reissue_pieces_deinit(&reissue);
}
END_TEST

START_TEST(dropped_timers_and_cancels_are_counted_once)
{
    struct buffer body = {0};
    struct buffer chunk = {0};
    const struct event event = {.name = bytes_of_text("/a"), .data = bytes_of("x", 1)};
    const struct timer_place place = {1, {1, SERIES_ACTOR_MIN}};
    const struct timer_note notes[] = {{TIMER_CANCEL, place, event.name},
                                       {.kind = TIMER_FIRED, .place = place}};
    struct chunk_header header = {
        .flags = CHUNK_HAS_SYSTEM, .actor = SERIES_ACTOR_MIN, .count = 4, .first = 1};
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(timer_set_append(&body, &event, 1, false, NULL), 0);
        ck_assert_int_eq(timer_note_append(&body, &notes[i]), 0);
    }
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(&body), NULL), 0);
    struct reissue reissue = {.actor = SERIES_ACTOR_MIN,
                              .block = block_new(BLOCK_CHUNKS, chunk.length)};
    ck_assert_ptr_nonnull(reissue.block);
    memcpy(reissue.block->data, chunk.data, chunk.length);
    reissue.block->length = chunk.length;
    for (int round = 0; round < 2; round++) {
        ck_assert_int_eq(reissue_build_piece(&reissue), 0);
        ck_assert_uint_eq(reissue.events.length, 0);
        ck_assert_uint_eq(reissue.timers_dropped, 2);
        ck_assert_uint_eq(reissue.cancels_dropped, 1);
    }
    block_unref(reissue.block);
    reissue_pieces_deinit(&reissue);
    buffer_deinit(&body);
    buffer_deinit(&chunk);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("reissue");
    suite_add(suite, events_of_a_branch_are_stored_again);
    suite_add(suite, dropped_timers_and_cancels_are_counted_once);
    suite_add(suite, the_copy_is_due_together_with_its_original);
    suite_add(suite, many_small_events_of_a_branch_are_stored_again);
    suite_add(suite, an_event_without_room_for_its_old_id_is_stored_again);
    suite_add(suite, what_was_stored_again_before_is_left_out);
    suite_add(suite, a_repeated_rescue_does_not_bring_back_removed_copies);
    suite_add(suite, a_parked_job_is_stored_again_only_once);
    suite_add(suite, a_job_that_is_stored_again_does_not_stay_parked_or_retried);
    suite_add(suite, a_removal_of_a_newer_version_after_a_seal_is_stored_again);
    suite_add(suite, a_second_holder_does_not_bring_back_removed_copies);
    suite_add(suite, a_removal_of_a_branch_is_stored_again_without_the_ids_of_the_branch);
    suite_add(suite, copies_of_a_series_are_plain_and_have_no_terms);
    return check_main(suite);
}
