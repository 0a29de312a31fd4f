#!/usr/bin/env python3
"""One client's writes keep their order when it changes nodes."""

import json
import subprocess
import uuid

from harness.cluster import Cluster
from harness.http_requests import ask, post, refused
from harness.metrics import scrape
from harness.weir_test import Server, expect, expect_equal, main, test

HEADER = "Weir-Last-Id"
SKIPPED = "weir_last_ids_skipped_total"
TRANSACTION = json.dumps([{"namespace": f"/{name}", "events": [{"data": "x"}]} for name in "ab"])
WRITES = {
    "plain": ("/events/plain?split=lines", "a\nb\n"),
    "numbered": ("/events/numbered?split=lines&expect=any", "a\nb\n"),
    "transaction": ("/transactions", TRANSACTION),
}


def write(node, kind, last=""):
    """Stores two events, and returns the header for the next write."""
    headers = {HEADER: last, "Content-Type": "application/json"}
    return post(node, *WRITES[kind], headers).headers[HEADER.lower()]


def run_ahead(node):
    """Raises the node's clock above those of the nodes that do not hear from it."""
    post(node, "/events/filler?split=lines", "x\n" * 5000)


@test
def each_answer_names_the_last_event_and_the_cluster(folder):
    server = Server(folder)
    for kind in WRITES:
        last = write(server, kind)
        cluster = server.status()["cluster"]["uuid"]
        expect_equal(last, f"{server.events()[-1]['id']}@{cluster}", f"after a {kind} write")


@test
def malformed_values_are_refused_and_implausible_ones_ignored(folder):
    server = Server(folder)
    last = write(server, "plain")
    event_id, cluster = last.split("@")
    for value in (event_id, "@" + cluster, last + "0", last[:-1] + "x", f"0.0@{cluster}"):
        for target, body in WRITES.values():
            detail = refused(server, target, body, {HEADER: value})
            expect("must be ID@CLUSTER" in detail, f"the refusal of {value}", detail)
    write(server, "plain", f"{2**62}.2@{cluster}")
    after = write(server, "plain", f"{int(last[:20]) + 1000}.2@{uuid.uuid4()}")
    expect_equal(int(after[:20]), int(last[:20]) + 4, "the counter")


@test
def a_tail_gets_the_writes_in_order_over_slow_links(folder):
    with Cluster(folder, 2, env={"WEIR_CLUSTER_TIMEOUT": "20s"}) as cluster:
        cluster.proxy.rule(1, 2, delay=0.05)
        tail = cluster[2].weir_start("consume", "-n", "/plain", "-t", "--output", "json")
        written = [""]
        for turn in range(20):
            written.append(write(cluster[1 + turn % 2], "plain", written[-1]))
        expect_equal(written, sorted(written), "the order in the log")
        tail.stdout.wait_count(40, 30)
        got = [json.loads(line)["id"] for line in tail.stdout.lines()[1::2]]
        expect_equal(got, [last[:25] for last in written[1:]], "the order at the tail")
        expect_equal(scrape(cluster[2])[SKIPPED], 0, "skipped ids")


@test
def all_kinds_of_writes_follow_a_write_at_a_node_that_is_cut_off(folder):
    with Cluster(folder, 3) as cluster:
        write(cluster[1], "numbered")
        cluster.wait_equal()
        leader = cluster[1].cluster_status()["leader"]
        follower, alone = sorted({1, 2, 3} - {leader})
        cluster.proxy.part([leader, follower], [alone])
        last = ""
        for number in (follower, leader):
            for kind in WRITES:
                run_ahead(cluster[alone])
                before = write(cluster[alone], "plain", last)
                after = write(cluster[number], kind, before)
                expect(last < before < after, f"{kind} at node {number}", (last, before, after))
                last = after
            expect_equal(scrape(cluster[number])[SKIPPED], len(WRITES), "skipped ids")
        cluster.proxy.heal()
        cluster.wait_equal()


@test
def the_command_keeps_its_order_when_its_node_dies(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        run_ahead(cluster[1])
        hosts = ",".join(f"127.0.0.1:{node.port}" for node in cluster.running())
        words = ("produce", "-H", hosts, "-n", "/lines", "--lines", "-")
        producer = cluster[1].weir_start(*words, stdin=subprocess.PIPE)
        producer.popen.stdin.write(b"first\n")
        producer.stdout.wait_count(1)
        cluster[1].kill()
        producer.stderr.wait_line("connected again", 30)  # or the next line is in doubt
        producer.popen.stdin.write(b"second\n")
        first, second = producer.stdout.wait_lines(2, 30)
        expect(first < second, "the ids are reversed", first, second)
        expect_equal(scrape(cluster[2])[SKIPPED], 1, "skipped ids")


READS = ("/events/plain", "/events/plain?latest", "/namespaces")


@test
def a_read_at_another_node_sees_the_write_of_its_client(folder):
    with Cluster(folder, 2, env={"WEIR_CLUSTER_TIMEOUT": "20s"}) as cluster:
        cluster.proxy.rule(1, 2, delay=0.05)
        for target in READS * 3:
            last = post(cluster[1], "/events/plain?replicas=1", "x").headers[HEADER.lower()]
            answer = ask(cluster[2], "GET", target, headers={HEADER: last})
            expect(last[:25].encode() in answer.body, f"{target} lacks {last}", answer)


@test
def a_read_goes_on_without_a_write_that_is_cut_off_and_raises_no_clock(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        run_ahead(cluster[1])
        last = write(cluster[1], "plain")
        far_ahead = f"{int(last[:20]) + 10**12:020}{last[20:]}"
        for value in (last, far_ahead):
            for target in READS:
                ask(cluster[2], "GET", target, headers={HEADER: value})
        expect(write(cluster[2], "plain") < far_ahead, "a read has raised the clock")


if __name__ == "__main__":
    main()
