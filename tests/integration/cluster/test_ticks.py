#!/usr/bin/env python3
"""Ids follow time across a partition, and a healthy cluster keeps dense counters."""

import time

from harness.cluster import Cluster, Node
from harness.ticks import TICK, counter_of
from harness.weir_test import expect, expect_equal, main, test, wait_until

APART_SECONDS = 3


def values(node: Node, *options: str) -> list[str]:
    return [event["data"] for event in node.events("-n", "/door", *options)]


def produce_for_a_while(*nodes: Node) -> list[int]:
    """Produces at the nodes in turn, each after it has all events. Returns the counters."""
    ids: list[str] = []
    end = time.monotonic() + APART_SECONDS

    def produce_in_turn() -> bool:
        node = nodes[len(ids) % len(nodes)]
        if not ids or [event["id"] for event in node.events("--last", "1")] == ids[-1:]:
            ids.extend(node.produce("/busy", "x"))
        return time.monotonic() > end and len(ids) > len(nodes)

    wait_until(produce_in_turn, "the produces", 30)
    return [counter_of(each) for each in ids]


@test
def the_newer_value_wins_against_a_busier_side(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        quiet, busy = cluster[1], cluster[2]
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        busy.produce_lines("/busy", map(str, range(5000)))
        busy.produce("/door", "open")
        produce_for_a_while(busy)
        quiet.produce("/door", "closed")
        cluster.proxy.heal()
        cluster.wait_equal()
        for node in cluster.running():
            expect_equal(values(node), ["open", "closed"], f"the order at node {node.number}")
            expect_equal(values(node, "--latest"), ["closed"], f"the value at node {node.number}")
        busy.weir("retention", "set", "/door", "--last", "1", "--yes")
        for node in cluster.running():
            wait_until(lambda node=node: len(values(node)) < 2, "the removal", 30)
            expect_equal(values(node), ["closed"], f"the kept value at node {node.number}")


@test
def a_healthy_cluster_keeps_dense_counters_also_after_a_partition(folder: str) -> None:
    with Cluster(folder, 3) as cluster:

        def are_dense() -> bool:
            counters = produce_for_a_while(*cluster.running())
            return counters == list(range(counters[0], counters[0] + len(counters)))

        # The members may still be meeting, and a busy machine can silence one for a second.
        wait_until(are_dense, "dense counters", 30)
        cluster.proxy.part([1], [2, 3])
        counters = produce_for_a_while(cluster[1])
        expect(counters[-1] - counters[0] >= TICK, "no tick in the partition", counters)
        cluster.proxy.heal()
        cluster.wait_equal()
        wait_until(are_dense, "dense counters after the partition", 30)


if __name__ == "__main__":
    main()
