#!/usr/bin/env python3
"""The format of a cluster, and `weir cluster upgrade`. test_released_formats.py has older data."""

import os

from harness.cluster import Cluster, Member
from harness.weir_test import SERVER, Process, expect, expect_equal, main, run_weir, test
from harness.weir_test import wait_until


def formats(*nodes):
    return [node.cluster_status()["format"] for node in nodes]


def upgrade(node):
    return node.weir("cluster", "upgrade", "--yes").stdout


def stopped_member(folder):
    """It has one event."""
    node = Member(folder).start_with()
    wait_until(node.may_produce, "a cluster is founded")
    node.produce("/a", "x")
    node.stop()
    return node


@test
def a_new_cluster_has_format_5_at_every_member(folder):
    with Cluster(folder, 3) as cluster:
        expect_equal(formats(*cluster.running()), [5, 5, 5], "formats")
        expect("Format:    5\n" in cluster[2].weir("cluster", "status").stdout, "no format shown")
        expect(cluster[1].weir("cluster", "upgrade", status=None).status != 0, "nobody was asked")
        expect("already has format 5" in upgrade(cluster[3]), "the upgrade did something")
        cluster[2].stop()
        expect("already has format 5" in upgrade(cluster[3]), "the upgrade needs every member")


@test
def all_members_name_the_same_leader_and_voters(folder):
    with Cluster(folder, 3) as cluster:
        for node in reversed(cluster.running()):
            node.weir("produce", "-n", "/orders", "-d", "x", "--expect", "any")

        def agree():
            said = [node.cluster_status() for node in cluster.running()]
            leaders = {status["leader"] for status in said}
            return leaders in ({1}, {2}, {3}) and all(s["voters"] == [1, 2, 3] for s in said)

        wait_until(agree, "all name the same leader and three voters")


@test
def a_node_that_cannot_write_the_raised_format_does_not_start(folder):
    node = stopped_member(folder)
    node.set_format(1)
    obstacle = os.path.join(node.data, "identity.new")
    os.mkdir(obstacle)
    process = Process(node.arguments())
    expect(process.wait() != 0, "it has started")
    said = process.stderr.text()
    expect(node.data in said and "raised" not in said, "a wrong log", said)
    os.rmdir(obstacle)
    node.start().process.stderr.wait_line("raised the cluster's format from 1 to 4")
    expect_equal((formats(node), len(node.events())), ([4], 1), "the format and the events")


@test
def a_directory_with_a_later_format_is_refused(folder):
    node = stopped_member(folder)
    node.set_format(99)
    for command in node.arguments(), [SERVER, "--read-only", node.data, "--port", str(node.port)]:
        process = Process(command)
        expect(process.wait() != 0, "it has opened the directory", command)
        expect("start the version that wrote it" in process.stderr.text(), process.stderr.text())


@test
def exported_events_begin_a_cluster_of_format_5(folder):
    node, new = stopped_member(os.path.join(folder, "node")).start(), Member(folder)
    export = os.path.join(folder, "export")
    node.weir("export", export)
    run_weir("import", export, "--data-dir", new.data, env={"PATH": os.path.dirname(SERVER)})
    wait_until(new.start_with().may_produce, "a cluster is founded")
    expect_equal(formats(new), [5], "format")


if __name__ == "__main__":
    main()
