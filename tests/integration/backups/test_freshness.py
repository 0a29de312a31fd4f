#!/usr/bin/env python3
"""A backup or an export exits with 0 only if no other member had newer events."""

import os
import re

from harness.cluster import Cluster
from harness.load import Producer
from harness.weir_test import Server, expect, expect_equal, main, run_weir, test, wait_until

NOT_CURRENT = 9


def exported(path):
    with open(path, encoding="utf-8") as file:
        return sum(line.startswith('{"id"') for line in file)


def both_commands(folder):
    return [(command, os.path.join(folder, command)) for command in ("backup", "export")]


@test
def a_member_that_is_cut_off_saves_its_events_and_names_the_others(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].produce("/a", "old")
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        cluster[2].produce("/a", "new")
        backup, export = commands = both_commands(folder)
        for command in commands:
            result = cluster[1].weir("-q", *command, status=NOT_CURRENT)
            expect(re.search("actor 2 .*cannot be reached", result.stderr), "not named", result)
        run_weir("backup", "--verify", backup[1])
        expect_equal(exported(export[1]), 1, "events")
        cluster.proxy.rejoin()
        for command in commands:
            wait_until(lambda c=command: cluster[1].weir(*c, status=None).status == 0, "0", 30)
        expect_equal(exported(export[1]), 2, "events")
        cluster[2].kill()
        cluster[1].weir("cluster", "retire", "2", "--force", "--yes")
        for command in commands:
            cluster[1].weir(*command)


@test
def the_node_that_reaches_most_members_is_preferred(folder):
    with Cluster(folder, 3) as cluster:
        os.mkdir(os.path.join(folder, "stranger"))
        stranger = Server(os.path.join(folder, "stranger"))
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        cluster[2].produce("/a", "new")
        hosts = ",".join(f"127.0.0.1:{node.port}" for node in (cluster[1], stranger, cluster[2]))
        commands = both_commands(folder)
        for command in commands:
            result = run_weir("-H", hosts, *command, status=NOT_CURRENT, seconds=60)
            expect("actor 1 " in result.stderr, "the member is not named", result)
            expect("actor 2 " not in result.stderr, "the first node was used", result)
        expect_equal(exported(commands[1][1]), 1, "events")


@test
def a_member_that_is_far_behind_is_not_current(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster[1].stop()
        cluster[2].produce_lines("/a", [os.urandom(200).hex() for _ in range(10000)])
        for source, target in ((1, 2), (2, 1)):
            cluster.proxy.rule(source, target, bytes_per_second=50_000)
        cluster[1].start()
        wait_until(lambda: any(m["lag"] for m in cluster[1].cluster_status()["members"]), "lag")
        result = cluster[1].weir("backup", os.path.join(folder, "backup"), status=NOT_CURRENT)
        expect("have not reached this node" in result.stderr, "the lag is not named", result)


@test
def events_in_flight_are_waited_for(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster.proxy.rule(2, 1, delay=0.1)
        path = os.path.join(folder, "export")
        for count in range(1, 4):
            cluster[2].produce("/a", "x")
            cluster[1].weir("export", path)
            expect_equal(exported(path), count, "events")
        cluster.proxy.heal()
        producer = Producer(cluster[2], "p", "/p")
        producer.process.stdout.wait_count(100, 60)
        for _ in range(3):
            cluster[1].weir("backup", os.path.join(folder, "backup"))
        producer.finish()


@test
def numbered_events_in_flight_are_waited_for(folder: str) -> None:
    """The status has no row for their series, so it does not say how far the node is behind."""
    with Cluster(folder, 3) as cluster:
        cluster[1].produce("/a", "first", options=("--expect", "any", "--timeout", "60s"))
        leader = cluster[wait_until(lambda: cluster[1].cluster_status()["leader"], "a leader", 60)]
        node = cluster[leader.number % 3 + 1]
        cluster.proxy.rule(leader.number, node.number, delay=0.1)
        producer = Producer(leader, "p", "/b", options=("--expect", "any"), pace=100)
        for number in range(3):
            producer.process.stdout.wait_count(producer.fed + 10, 60)
            acknowledged, path = len(producer.acknowledged()), os.path.join(folder, f"e{number}")
            node.weir("export", path, seconds=60)
            expect(exported(path) > acknowledged, "the export lacks acknowledged events")
            node.weir("backup", os.path.join(folder, "backup"), seconds=60)
        producer.finish()


@test
def an_export_works_where_members_cannot_be_compared(folder):
    server, path = Server(folder), os.path.join(folder, "export")
    server.produce("/a", "x")
    token = server.weir("access", "add", "reader", "--consume", "/**").stdout.strip()
    server.weir("access", "on")
    result = server.weir("export", path, env={"WEIR_TOKEN": token})
    expect("token of an administrator" in result.stderr, "the limit is not named", result)
    server.weir("access", "off")
    server.stop()
    server.options = ["--read-only", server.data]
    server.start().weir("export", path + "2")
    expect_equal(exported(path + "2"), 1, "events")


if __name__ == "__main__":
    main()
