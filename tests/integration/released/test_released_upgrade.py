#!/usr/bin/env python3
"""Released programs before and after `weir cluster upgrade`."""

import os

from harness.cluster import Member, wait_for_one_cluster
from harness.released import Programs, each_format_1_version, each_format_2_version
from harness.resp_client import Resp
from harness.weir_test import SERVER, Process, expect, expect_equal, main, run_weir, slow_test
from harness.weir_test import wait_until

CANNOT_READ = r"the cluster has format 4, which weir 0\.[12]\.0 cannot read: upgrade that node"


def member(folder, name, program=SERVER):
    node = Member(os.path.join(folder, name))
    node.program = program
    return node


def run_as(node, program):
    node.stop()
    node.program = program
    return node.start()


def format_of(node):
    return node.cluster_status()["format"]


def expect_refused(*command):
    process = Process(command)
    expect(process.wait() != 0, "it has opened the directory")
    expect("start the version that wrote it" in process.stderr.text(), process.stderr.text())


@each_format_2_version
def format_3_waits_for_every_member(folder, version):
    old = Programs(version).server
    one, two = member(folder, "one", old), member(folder, "two", old)
    wait_until(one.start_with().may_produce, "a cluster is founded")
    wait_for_one_cluster(one, two.start_with(one))
    for node in (one, two):
        node.stop()
        node.set_first_format()
    one.program = SERVER
    wait_for_one_cluster(one.start(), two.start())
    said = one.weir("cluster", "upgrade", "--yes").stdout
    expect("now has format 2 (for a newer one, upgrade all members" in said, "the answer", said)
    wait_for_one_cluster(one, two)
    refused = one.weir("cluster", "upgrade", "--yes", status=1).stderr
    expect("format 3" in refused and "upgrade it" in refused, "no remedy", refused)
    for program in (SERVER, old, SERVER):
        wait_for_one_cluster(run_as(one, program), run_as(two, program))
    one.weir("cluster", "upgrade", "--yes")
    expect_equal([format_of(one), format_of(two)], [4, 4], "formats")
    one.stop()
    one.program = old
    expect_refused(*one.arguments())


@each_format_1_version
def the_way_back_is_open_until_the_upgrade(folder, version):
    old = Programs(version).server
    one, two = member(folder, "one", old), member(folder, "two", old)
    wait_until(one.start_with().may_produce, "a cluster is founded")
    wait_for_one_cluster(one, two.start_with(one))
    wait_for_one_cluster(run_as(one, SERVER), two)
    one.produce("/a", "x")
    refused = one.weir("cluster", "upgrade", "--yes", status=1).stderr
    expect("actor 2" in refused and "upgrade it" in refused, "actor 2 is not named", refused)
    refused = two.weir("cluster", "upgrade", "--yes", status=1).stderr
    expect("upgrade this node" in refused, "an old node's refusal has no remedy", refused)
    for program in (SERVER, old, SERVER):
        wait_for_one_cluster(run_as(one, program), run_as(two, program))
        two.produce("/a", "y")
    two.weir("cluster", "upgrade", "--yes")
    for node in (one, two):
        expect_equal((format_of(node), len(node.events())), (4, 4), "format and events")
    one.stop()
    one.program = old
    expect_refused(*one.arguments())
    if version != "6bf7308":
        expect_refused(old, "--read-only", one.data, "--port", str(one.port))


@each_format_1_version
def an_old_member_that_missed_the_upgrade_is_refused_until_it_is_upgraded(folder, version):
    new, late = member(folder, "new"), member(folder, "late")
    wait_until(new.start_with().may_produce, "a cluster is founded")
    wait_for_one_cluster(new, late.start_with(new))
    late.stop()
    late.set_first_format()
    late.program = Programs(version).server
    new.produce("/a", "x")
    late.start()
    for node in (new, late):
        node.process.stderr.wait_line(CANNOT_READ)
        wait_until(lambda n=node: n.has_alarm("version"), "an alarm")
    expect_equal(late.events(), [], "events at the old member")
    wait_for_one_cluster(new, run_as(late, SERVER))
    expect_equal(format_of(late), 4, "format")


@each_format_1_version
def a_cluster_of_format_2_admits_no_old_node(folder, version):
    new, old = member(folder, "new"), member(folder, "old", Programs(version).server)
    wait_until(new.start_with().may_produce, "a cluster is founded")
    old.start_with(new)
    for node in (new, old):
        node.process.stderr.wait_line(CANNOT_READ)
    expect_equal(len(new.cluster_status()["members"]), 1, "members")
    wait_for_one_cluster(new, run_as(old, SERVER))


@each_format_1_version
def an_unused_founder_gives_way_to_an_old_cluster(folder, version):
    new, old = member(folder, "new"), member(folder, "old", Programs(version).server)
    for node in (new, old):
        wait_until(node.start_with().may_produce, "a cluster is founded")
    old.produce("/a", "x")
    wait_for_one_cluster(old, new.start_with(old))
    expect_equal(format_of(new), 1, "format")
    wait_for_one_cluster(old, run_as(new, old.program))


@each_format_1_version
def old_and_new_nodes_found_a_cluster_of_format_1_together(folder, version):
    for new_actor in (1, 2):  # the lower actor founds the cluster
        new = member(folder, f"new{new_actor}")
        old = member(folder, f"old{new_actor}", Programs(version).server)
        new.start_with(old, options=[f"--actor-id={new_actor}"])
        old.start_with(new, options=[f"--actor-id={3 - new_actor}"])
        wait_for_one_cluster(new, old)
        expect_equal(format_of(new), 1, "format")


@slow_test
def version_0_2_restores_only_backups_of_format_1(folder):
    programs = Programs("b3eeece")
    with_server = {"PATH": os.path.dirname(programs.server)}
    node, restored = member(folder, "node", programs.server), member(folder, "restored")
    wait_until(node.start_with().may_produce, "a cluster is founded")
    node.produce("/a", "x")
    backup = os.path.join(folder, "backup")
    restore = ("restore", backup, "--data-dir")
    run_as(node, SERVER).weir("backup", backup)
    run_weir(*restore, restored.data, env=with_server, program=programs.weir)
    restored.program = programs.server
    expect_equal(restored.start_with().events(), node.events(), "restored events")

    wait_until(node.may_produce, "the node may produce")
    node.weir("cluster", "upgrade", "--yes")
    node.weir("backup", backup)
    refused = run_weir(*restore, backup + "2", env=with_server, program=programs.weir, status=1)
    expect("a newer version of weir has written this backup" in refused.stderr, refused)


@slow_test
def numbered_events_in_a_backup_by_version_0_2_are_restored_with_format_2(folder):
    programs = Programs("b3eeece")
    node, restored = member(folder, "node"), member(folder, "restored")
    wait_until(node.start_with().may_produce, "a cluster is founded")
    node.produce("/orders", "x", options=("--expect", "0"))
    backup = os.path.join(folder, "backup")
    node.weir("backup", backup, program=programs.weir)
    restore = ("restore", backup, "--data-dir")
    old_server = {"PATH": os.path.dirname(programs.server)}
    run_weir(*restore, backup + "2", env=old_server, program=programs.weir, status=1)
    run_weir(*restore, restored.data, env={"PATH": os.path.dirname(SERVER)})
    wait_until(restored.start_with().may_produce, "a cluster is founded")
    expect_equal(format_of(restored), 2, "format")
    restored.produce("/orders", "y", options=("--expect", "1"))


@slow_test
def stored_gaps_in_a_backup_by_version_0_3_are_restored_with_format_3(folder):
    node, restored = member(folder, "node"), member(folder, "restored")
    wait_until(node.start_with().may_produce, "a cluster is founded")
    with Resp(node.port) as client:
        ids = [client.call("XADD", "q", "*", "a", "x") for _ in range(401)]
        for entry in ids[1::2]:
            expect_equal(client.call("XDEL", "q", entry), 1, "deleted")
    backup = os.path.join(folder, "backup")
    node.weir("backup", backup, program=Programs("3ccab51").weir)
    run_weir("restore", backup, "--data-dir", restored.data, env={"PATH": os.path.dirname(SERVER)})
    wait_until(restored.start_with().may_produce, "a cluster is founded")
    expect_equal(format_of(restored), 3, "format")
    with Resp(restored.port) as client:
        expect_equal(client.call("XLEN", "q"), 201, "length")


if __name__ == "__main__":
    main()
