// A job can reach its worker through a node that has not stored it yet.

#include "tests/unit/server/durable/workers_fixture.h"

static void attach(struct worker *worker)
{
    submit(worker,
           &(struct request){REQUEST_ATTACH, .attach = {.name = bytes_of_text(GROUP_NAME)}});
}

static bool has_received_job(struct worker *worker)
{
    bool has_job = false;
    struct session_item item;
    while (session_take(worker->session, &item)) {
        has_job |= item.block != NULL;
        block_unref(item.block);
    }
    return has_job;
}

START_TEST(produce_on_another_connection_waits_for_the_job)
{
    begin(true);
    struct cluster_node *relay = &fixture.nodes[first.node];
    if (_i == 0) {
        attach(&first);
    } else {
        ask(&first, "worker", 1, 10000);
    }
    cluster_pass_ms(&fixture, 100);
    relay->is_store_frozen = true;
    cluster_produce(&fixture, coordinator, 1, 10);
    cluster_pass_ms(&fixture, 100);
    ck_assert(has_received_job(&first));
    cluster_produce(&fixture, first.node, 1, 10);
    cluster_pass_ms(&fixture, 100);
    ck_assert(session_waits_for_cluster(relay->session));
    relay->is_store_frozen = false;
    cluster_pass_ms(&fixture, 100);
    ck_assert_uint_eq(relay->produced, 1);
}
END_TEST

int main(void)
{
    const TTest *twice[] = {produce_on_another_connection_waits_for_the_job};
    return run_worker_tests("server/durable/relayed_jobs", prepare, twice, 1, NULL, 0);
}
