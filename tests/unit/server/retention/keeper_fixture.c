// Requests go through a session of their own, and reads through a port of their own.

#include "tests/unit/server/retention/keeper_fixture.h"

#include <stdio.h>

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "tests/unit/check_main.h"

struct cluster_fixture cluster;

void keeper_node_open(unsigned index)
{
    cluster.nodes[index].reserve_bytes = 1 << 20;
    cluster_node_open(&cluster, index, 0, "a secret that all members know");
}

void keeper_cluster_open(unsigned nodes)
{
    cluster_fixture_init(&cluster, nodes, test_seed());
    cluster.sweeps = true;
    for (unsigned i = 0; i < nodes; i++) {
        cluster.nodes[i].clock_ahead_ms = 50 * YEAR_MS; // so that tests can set it back
        keeper_node_open(i);
    }
    for (unsigned i = 0; i < nodes; i++) {
        for (unsigned waited = 0; !atomic_load(&cluster.nodes[i].node->view.may_produce);
             waited++) {
            ck_assert_uint_lt(waited, 200);
            cluster_pass_ms(&cluster, 100);
        }
    }
    cluster_pass_ms(&cluster, 3000);
}

void keeper_cluster_close(void)
{
    cluster_fixture_deinit(&cluster);
}

static void copy_policies(const struct reply_retention *reply, struct retention_answer *answer)
{
    struct bytes rows = reply->rows;
    answer->count = reply->count;
    if (reply->text.length > 0) {
        memcpy(answer->text, reply->text.data, reply->text.length);
    }
    while (rows.length > 0) {
        struct policy policy;
        size_t used = strlen(answer->globs);
        ck_assert_int_eq(policy_next(&rows, &policy), 0);
        snprintf(answer->globs + used, sizeof answer->globs - used, "%.*s ",
                 (int)policy.glob.length, (const char *)policy.glob.data);
    }
}

struct retention_answer ask(unsigned index, struct request request)
{
    struct cluster_node *node = &cluster.nodes[index];
    struct retention_answer answer = {0};
    struct session *session;
    struct session_item item;
    request.id = 1;
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    session_set_administrator(session);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    node->is_woken = true;
    cluster_settle(&cluster);
    for (unsigned waited = 0; !session_take(session, &item); waited++) {
        ck_assert_uint_lt(waited, 500);
        cluster_pass_ms(&cluster, 10);
    }
    if (item.head.kind == REPLY_ERROR) {
        answer.error = item.head.error.code;
    } else if (item.head.kind == REPLY_RETENTION) {
        copy_policies(&item.head.retention, &answer);
    } else if (item.head.kind == REPLY_REMOVED) {
        answer.count = item.head.removed.count;
        answer.unreached = (unsigned)(item.head.removed.unreached.length / sizeof(uint16_t));
    }
    block_unref(item.block);
    session_close(session);
    return answer;
}

struct retention_answer ask_retention(unsigned index, enum retention_request_kind which,
                                      const char *glob, struct policy limits, bool is_dry_run)
{
    limits.glob = bytes_of_text(glob);
    return ask(index, (struct request){.kind = REQUEST_RETENTION,
                                       .retention = {which, limits, is_dry_run}});
}

void set_policy(unsigned index, const char *glob, struct policy limits)
{
    ck_assert_uint_eq(ask_retention(index, RETENTION_SET, glob, limits, false).error, 0);
}

void remove_event(unsigned index, struct event_id id)
{
    const struct request request = {.kind = REQUEST_REMOVE, .remove.event = id};
    ck_assert_uint_eq(ask(index, request).error, 0);
}

void remove_namespace(unsigned index, const char *name)
{
    const struct request request = {.kind = REQUEST_REMOVE, .remove.name = bytes_of_text(name)};
    ck_assert_uint_eq(ask(index, request).error, 0);
}

void produce_to(unsigned index, const char *name, unsigned names, unsigned each)
{
    enum { PRODUCE_EVENTS = 2000, ENCODING_BYTES = 6 };
    static const uint8_t data[KEPT_EVENT_BYTES - ENCODING_BYTES];
    struct buffer events = {0};
    struct request request = {.kind = REQUEST_PRODUCE};
    for (unsigned i = 0; i < names * each; i++) {
        char text[1100];
        snprintf(text, sizeof text, names > 1 ? "%s%u" : "%s", name, i % names);
        ck_assert_int_eq(
            event_append_plain(&events, bytes_of_text(text), bytes_of(data, sizeof data)), 0);
        if (++request.produce.events_count == PRODUCE_EVENTS || i + 1 == names * each) {
            request.produce.events = buffer_bytes(&events);
            ck_assert_uint_eq(ask(index, request).error, 0);
            request.produce.events_count = 0;
            buffer_clear(&events);
        }
    }
    buffer_deinit(&events);
}

static void ignore_wake(void *context)
{
}

static void add_slices(struct remains *remains, struct bytes rest)
{
    while (rest.length > 0) {
        struct slice slice;
        ck_assert_int_eq(slice_next(&rest, &slice), 0);
        if (remains->count == 0) {
            remains->oldest = (struct event_id){.counter = slice.first, .actor = slice.actor};
        }
        remains->newest =
            (struct event_id){.counter = slice.first + slice.count - 1, .actor = slice.actor};
        remains->count += slice.count;
    }
}

struct remains remains_of(unsigned index, const char *pattern)
{
    const struct filter_entry entry = {.text = bytes_of_text(pattern)};
    struct remains remains = {0};
    struct store_port *port;
    struct read read;
    ck_assert_int_eq(store_port_open(cluster.nodes[index].store, ignore_wake, NULL, &port), 0);
    store_port_refresh(port);
    read_init(&read, READ_CANONICAL);
    read.canonical.slices_only = true;
    ck_assert_int_eq(filter_new(&entry, 1, &read.filter, &read.reason), 0);
    ck_assert_int_eq(version_vector_copy(&read.upper, store_port_vector(port)), 0);
    while (!read.done) {
        store_read(port, &read);
        while (store_step_read(cluster.nodes[index].store)) {
        }
        store_port_refresh(port);
        ck_assert_ptr_eq(store_port_take_read(port), &read);
        ck_assert_int_eq(read.result, 0);
        add_slices(&remains, read.block ? block_bytes(read.block) : bytes_of(NULL, 0));
        block_unref(read.block);
        read.block = NULL;
    }
    read_deinit(&read);
    store_port_close(port);
    return remains;
}

uint64_t count_of(unsigned index, const char *pattern)
{
    return remains_of(index, pattern).count;
}

uint64_t removals_of(unsigned index)
{
    struct store_port *port;
    ck_assert_int_eq(store_port_open(cluster.nodes[index].store, ignore_wake, NULL, &port), 0);
    store_port_refresh(port);
    uint64_t serial = store_port_gone_serial(port);
    store_port_close(port);
    return serial;
}

bool has_clock_alarm(unsigned index)
{
    const struct buffer *alarms = &cluster.nodes[index].node->cluster_alarms;
    return alarms->length > 0 && memmem(alarms->data, alarms->length, "clock_jump", 10);
}

void skip_ms(int64_t ms)
{
    cluster.now = instant_add(cluster.now, duration_ms(ms));
    cluster.wall_ms += (uint64_t)ms;
    cluster_pass_ms(&cluster, 1);
}
