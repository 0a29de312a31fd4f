#!/usr/bin/env python3
"""By default, a plain produce is acknowledged when two nodes have it."""

import json
import os
from subprocess import PIPE

from harness.cluster import Cluster
from harness.http_requests import post
from harness.metrics import scrape
from harness.narrow_lines import NarrowLines
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

ONE_COPY = "stored on one node only"
SINGLE = "weir_single_copies_total"


def copies(node, query=""):
    return post(node, "/events/a" + query, "x").json()["nodes"]


def remarks_on_one_copy(node, *options):
    return ONE_COPY in node.weir("produce", "-n", "/a", "-d", "x", *options).stderr


def wait_for_two_copies(node):
    wait_until(lambda: copies(node) >= 2, "an answer names two nodes", 30)


@test
def a_single_node_has_nothing_to_say(folder):
    server = Server(folder)
    expect_equal(copies(server), 1, "the copies")
    expect(not remarks_on_one_copy(server), "the command speaks of copies")
    expect_equal(scrape(server)[SINGLE], 0, "single copies")


@test
def a_silent_cut_refuses_nothing_and_the_answers_tell_of_it(folder):
    with Cluster(folder, 3) as cluster:
        wait_for_two_copies(cluster[1])
        for other in (2, 3):
            cluster.proxy.rule(1, other, stopped=True)
        before = scrape(cluster[1])[SINGLE]
        expect_equal([copies(cluster[1]) for _ in range(20)], [1] * 20, "the copies")
        expect_equal(scrape(cluster[1])[SINGLE] - before, 20, "single copies")
        lines = "x\n" * 20000
        said = cluster[1].weir("produce", "-n", "/a", "--lines", "-", stdin=lines).stderr
        expect_equal(said.count(ONE_COPY), 1, f"the remarks in {said!r}")
        expect(not remarks_on_one_copy(cluster[1], "--replicas", "1"), "a remark on what was asked")
        cluster.proxy.heal()
        wait_for_two_copies(cluster[1])


@test
def a_stream_tells_of_each_outage(folder):
    with Cluster(folder, 2) as cluster:
        stream = cluster[1].weir_start("produce", "-n", "/a", "--lines", "-", "-ojson", stdin=PIPE)

        def has_one_copy():
            count = len(stream.stdout.lines())
            stream.popen.stdin.write(b"x\n")
            stream.stdout.wait_lines(count + 1)
            return json.loads(stream.stdout.lines()[-1]).get("nodes") == 1

        def is_told_twice():
            wait_for_two_copies(cluster[1])
            wait_until(lambda: not has_one_copy(), "a line has two copies")
            cluster.proxy.rule(1, 2, stopped=True)
            wait_until(has_one_copy, "a line has one copy")
            cluster.proxy.heal()
            return stream.stderr.text().count(ONE_COPY) >= 2

        wait_until(is_told_twice, "the stream tells of a second outage", 60)


@test
def what_was_acknowledged_for_two_nodes_survives_the_first(folder):
    with Cluster(folder, 2, proxy=NarrowLines) as cluster:
        wait_for_two_copies(cluster[1])
        cluster.proxy.limit(1, 2, 32)
        before = scrape(cluster[1])[SINGLE]
        path = f"{folder}/lines"
        with open(path, "w", encoding="ascii") as lines:
            lines.writelines(os.urandom(100).hex() + "\n" for _ in range(60000))
        producer = cluster[1].weir_start("produce", "-n", "/b", "--lines", path)
        acknowledged = producer.stdout.wait_lines(20000, 60)[:20000]
        is_in_step = scrape(cluster[1])[SINGLE] == before
        cluster[1].kill()
        kept = {event["id"] for event in cluster[2].events("-n", "/b")}
        # A machine that stalls for a quarter of a second ends the wait, and the command says so.
        if is_in_step:
            expect(kept.issuperset(acknowledged), "events are lost", len(kept))
        else:
            producer.stderr.wait_line(ONE_COPY)


@test
def far_members_are_not_waited_for(folder):
    with Cluster(folder, 2, start=False) as cluster:
        cluster.proxy.rule(1, 2, delay=0.1)
        cluster.start()
        wait_until(lambda: {copies(cluster[1]) for _ in range(10)} == {1}, "one copy", 30)
        expect_equal(copies(cluster[1], "?replicas=2"), 2, "the copies that were asked for")


@test
def the_setting_opts_out(folder):
    with Cluster(folder, 2, env={"WEIR_DEFAULT_REPLICAS": "1"}) as cluster:
        expect_equal({copies(cluster[1]) for _ in range(20)}, {1}, "the copies")
        expect(not remarks_on_one_copy(cluster[1]), "the command speaks of copies")
        expect_equal(copies(cluster[1], "?replicas=2"), 2, "the copies that were asked for")


if __name__ == "__main__":
    main()
