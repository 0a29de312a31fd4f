#!/usr/bin/env python3
"""The format of a cluster, and `weir cluster upgrade`. test_released_upgrade.py has old nodes."""

import os
import shutil

from harness.cluster import Cluster, Member, wait_for_one_cluster
from harness.weir_test import SERVER, expect, expect_equal, main, run_weir, test, wait_until

WITH_SERVER = {"PATH": os.path.dirname(SERVER)}


def formats(*nodes):
    return [node.cluster_status()["format"] for node in nodes]


def upgrade(node, status=0):
    return node.weir("cluster", "upgrade", "--yes", status=status)


def member_of_first_format(folder):
    """A running node with one event."""
    node = Member(folder).start_with()
    wait_until(node.may_produce, "a cluster is founded")
    node.produce("/a", "x")
    node.stop()
    node.set_first_format()
    return node.start()


@test
def a_new_cluster_has_format_2_at_every_member(folder):
    with Cluster(folder, 3) as cluster:
        expect_equal(formats(*cluster.running()), [4, 4, 4], "formats")
        expect("Format:    4\n" in cluster[2].weir("cluster", "status").stdout, "no format shown")
        expect("already has format 4" in upgrade(cluster[3]).stdout, "the upgrade did something")


@test
def the_upgrade_needs_every_member_and_returns_when_all_have_followed(folder):
    with Cluster(folder, 3) as cluster:
        cluster.restart_with_first_format()
        shown = cluster[1].weir("cluster", "status").stdout
        expect("weir cluster upgrade" in shown, "status does not name the command", shown)
        expect(cluster[1].weir("cluster", "upgrade", status=None).status != 0, "nobody was asked")
        cluster[3].stop()
        refused = upgrade(cluster[1], status=1).stderr
        expect("actor 3" in refused and "actor 2" not in refused, "wrong members named", refused)
        expect_equal(formats(cluster[1], cluster[2]), [1, 1], "formats after the refusal")
        cluster[3].start()
        wait_for_one_cluster(*cluster.running())
        said = upgrade(cluster[1]).stdout
        expect_equal(said, "the cluster now has format 4; all 3 members know it\n", "the answer")
        for node in cluster.running():
            node.kill()
        for node in cluster.nodes.values():
            expect_equal(formats(node.start()), [4], f"format of node {node.number} alone")
            node.kill()


@test
def numbered_events_work_at_every_member_right_after_the_upgrade(folder):
    numbered = ("produce", "-n", "/orders", "-d", "x", "--expect", "any")
    with Cluster(folder, 3) as cluster:
        cluster.restart_with_first_format()
        refused = cluster[2].weir(*numbered, status=1).stderr
        expect("weir cluster upgrade" in refused, "the remedy is not named", refused)
        status = cluster[2].cluster_status()
        expect_equal((status["leader"], status["voters"]), (None, []), "leader and voters")
        wait_for_one_cluster(*cluster.running())
        upgrade(cluster[1])
        for node in reversed(cluster.running()):
            node.weir(*numbered)

        def agree():
            said = [node.cluster_status() for node in cluster.running()]
            leaders = {status["leader"] for status in said}
            return leaders in ({1}, {2}, {3}) and all(s["voters"] == [1, 2, 3] for s in said)

        wait_until(agree, "all name the same leader and three voters")


@test
def a_member_that_missed_the_upgrade_follows_when_it_returns(folder):
    with Cluster(folder, 2) as cluster:
        cluster[2].stop()
        cluster[2].set_first_format()
        cluster[1].produce("/a", "x")
        wait_until(lambda: "actor 2" in upgrade(cluster[1]).stdout, "actor 2 is named")
        cluster[2].start()
        wait_until(cluster[2].events, "the event has come")
        expect_equal(formats(cluster[2]), [4], "format")


@test
def a_member_that_cannot_write_the_format_takes_no_events(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].produce("/a", "x")
        for node in cluster.nodes.values():
            node.stop()
        cluster[2].set_first_format()
        cluster[2].start()
        obstacle = os.path.join(cluster[2].data, "identity.new")
        os.mkdir(obstacle)
        before = cluster[2].events()
        cluster[1].options.append("--start-wait=100ms")
        wait_until(cluster[1].start().may_produce, "node 1 may produce")
        cluster[1].produce("/a", "y")
        cluster[2].process.stderr.wait_line("cannot write format 4")
        expect_equal((formats(cluster[2]), cluster[2].events()), ([1], before), "node 2")
        os.rmdir(obstacle)
        cluster.wait_equal()
        expect_equal(formats(cluster[2]), [4], "format")


@test
def new_nodes_and_unused_founders_take_the_format_of_the_cluster_that_they_join(folder):
    old = member_of_first_format(os.path.join(folder, "old"))
    founder = Member(os.path.join(folder, "founder")).start_with()
    wait_until(founder.may_produce, "a cluster is founded")
    expect_equal(formats(founder), [4], "format of the unused founder")
    fresh = Member(os.path.join(folder, "fresh")).start_with(old)
    wait_for_one_cluster(old, fresh)
    founder.start_with(old)
    wait_for_one_cluster(old, fresh, founder)
    expect_equal(formats(old, fresh, founder.restart()), [1, 1, 1], "formats")


@test
def upgrading_a_copy_of_a_member_leaves_the_cluster_alone(folder):
    node = member_of_first_format(os.path.join(folder, "node"))
    copy = Member(os.path.join(folder, "copy"))
    node.stop()
    shutil.copytree(node.data, copy.data)
    wait_until(copy.start_with(options=["--last-member"]).may_produce, "the copy may produce")
    upgrade(copy)
    other = Member(os.path.join(folder, "other")).start_with(node.start().restart())
    wait_for_one_cluster(node, other)
    copy.start_with(other)
    wait_until(lambda: copy.alarms() or other.alarms(), "the copy is noticed")
    expect_equal(formats(node, other), [1, 1], "formats")


def restored_format(folder, backup):
    node = Member(folder)
    run_weir("restore", backup, "--data-dir", node.data, env=WITH_SERVER)
    wait_until(node.start_with().may_produce, "a cluster is founded")
    return formats(node)[0]


@test
def a_backup_keeps_the_format(folder):
    node = member_of_first_format(os.path.join(folder, "node"))
    backup = os.path.join(folder, "backup")
    node.weir("backup", backup)
    expect_equal(restored_format(os.path.join(folder, "first"), backup), 1, "before the upgrade")
    upgrade(node)
    node.weir("backup", backup)
    expect_equal(restored_format(os.path.join(folder, "second"), backup), 4, "after the upgrade")


@test
def exported_events_begin_a_cluster_of_format_2(folder):
    node, new = member_of_first_format(os.path.join(folder, "node")), Member(folder)
    export = os.path.join(folder, "export")
    node.weir("export", export)
    run_weir("import", export, "--data-dir", new.data, env=WITH_SERVER)
    wait_until(new.start_with().may_produce, "a cluster is founded")
    expect_equal(formats(new), [4], "format")


if __name__ == "__main__":
    main()
