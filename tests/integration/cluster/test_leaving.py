#!/usr/bin/env python3
"""weir cluster leave checks first, names one node, and never strands a node for good."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Member, secret_env, wait_for_one_cluster
from harness.weir_test import expect, expect_equal, main, run_weir, test, wait_until

FAILED, CANNOT_CONNECT = 1, 3


def start_members(folder, count):
    env = secret_env(folder)
    nodes = [Member(os.path.join(folder, str(i)), env=env) for i in range(count)]
    for i, node in enumerate(nodes):
        node.start_with(*nodes[:i])
    wait_for_one_cluster(*nodes)
    return nodes


def actor_of(node):
    return node.status()["node"]["actor"]


def numbered(node, version):
    node.weir("produce", "-n", "/n", "-d", str(version), "--expect", str(version), seconds=60)


@test
def a_leave_beside_a_stopped_voter_is_refused_and_keeps_the_majority(folder):
    a, b, c = start_members(folder, 3)
    numbered(a, 0)
    missing = actor_of(c)
    c.stop()
    result = b.weir("cluster", "leave", "--yes", status=FAILED, seconds=90)
    expect(f"cannot reach actor {missing}" in result.stderr, "the missing member", result)
    expect(not b.has_alarm("fenced"), "an alarm", b.alarms())
    numbered(b, 1)
    a.stop()
    b.stop()


@test
def one_member_stays_with_all_events_if_all_leave_at_once(folder):
    nodes = start_members(folder, 3)
    for node in nodes:
        node.produce("/a", str(node.port))
    numbered(nodes[0], 0)

    def leave(node):
        result = node.weir("cluster", "leave", "--yes", status=None, seconds=90)
        if result.status == 0:
            node.stop()
        return result

    with ThreadPoolExecutor() as pool:
        results = list(pool.map(leave, nodes))
    expect_equal(sorted(r.status for r in results), [0, 0, FAILED], f"statuses of {results}")
    last = next(node for node, result in zip(nodes, results) if result.status != 0)
    last.produce("/a", "after")
    expect_equal(len(last.events("-n", "/a")), 4, "events")
    keyed = ("produce", "-n", "/n", "-d", "x", "--key", "k")
    wait_until(lambda: last.weir(*keyed, status=None).status == 0, "numbered events go on", 60)
    last.stop()


@test
def a_repeated_leave_never_reaches_the_second_address(folder):
    nodes = start_members(folder, 3)
    hosts = [f"127.0.0.1:{node.port}" for node in nodes]
    env = {"WEIR_HOST": ",".join(hosts)}
    result = run_weir("cluster", "leave", "--yes", env=env, seconds=60)
    expect(f"The node at {hosts[0]} " in result.stderr, "the node is not named", result)
    result = run_weir("cluster", "leave", "--yes", env=env, seconds=60)
    expect("retired already" in result.stdout, "the repeat", result)
    nodes[0].stop()
    for action in ("leave", "rescue"):
        run_weir("cluster", action, "--yes", env=env, status=CANNOT_CONNECT)
    for node in nodes[1:]:
        node.produce("/a", "still a member")
        node.stop()


@test
def a_copy_cannot_leave_in_the_name_of_its_original(folder):
    a, b = start_members(folder, 2)
    b.stop()
    copy = Member(os.path.join(folder, "copy"), env=b.env)
    shutil.copytree(b.data, copy.data, dirs_exist_ok=True)
    b.start_with(a)
    wait_for_one_cluster(a, b)
    copy.start_with(a)
    result = copy.weir("cluster", "leave", "--yes", status=FAILED, seconds=90)
    expect("original would be retired" in result.stderr, "the cause", result)
    b.produce("/a", "still a member")
    for actor, events in ((99, "1..5"), (actor_of(b), "900000000..900000005")):
        result = a.weir("cluster", "lost", str(actor), events, "--yes", status=FAILED)
        expect("no event in that range" in result.stderr, "a range that was never issued", result)
    for node in (a, b, copy):
        node.stop()


def strand_second_node(a, b, c):
    """The first node dies while it retires the second, and waits for the third."""
    a.start_with(b, c, options=["--cluster-timeout=20s"])
    wait_for_one_cluster(a, b, c)
    c.stop()
    a.weir_start("cluster", "retire", str(actor_of(b)), "--force", "--yes")
    wait_until(lambda: b.has_alarm("fenced"), "the second node is fenced", 30)
    a.kill()


def rescue_by_force(node):
    result = node.weir("cluster", "rescue", "--force", "--yes", status=None, seconds=60)
    expect(result.status == 0 or "not rescued yet" in result.stderr, "the rescue", result)
    return result.status == 0


@test
def a_stranded_node_continues_alone_and_the_others_return(folder):
    a, b, c = start_members(folder, 3)
    before = b.produce("/a", "before")
    numbered(b, 0)
    former = actor_of(b)
    strand_second_node(a, b, c)
    b.start_with(a, c, options=["--start-wait=100ms"])
    expect("weir cluster rescue" in str(b.alarms()), "the alarm after a restart", b.alarms())
    wait_until(lambda: rescue_by_force(b), "the node is rescued", 30)
    expect_equal(actor_of(b), former + 1000, "the new actor")
    after = b.produce("/a", "after")
    b.start_with(a, c, options=["--start-wait=100ms"])
    a.start_with(b, c)
    c.start_with(a, b)
    wait_for_one_cluster(a, b, c, seconds=60)
    expect_equal([event["id"] for event in c.events("-n", "/a")], before + after, "events")
    numbered(b, 1)
    for node in (a, b, c):
        node.stop()


@test
def an_empty_node_with_its_own_name_stays_out_of_a_cluster_that_dials_it(folder):
    a, b = start_members(folder, 2)
    a.produce("/a", "x")
    b.stop()
    shutil.rmtree(b.data)
    b.start_with(options=["--cluster-name=staging"])
    b.process.stderr.wait_line("link refused", 30)
    b.produce("/b", "y")
    expect_equal(b.cluster_status()["cluster"]["name"], "staging", "the cluster")
    expect_equal([event["data"] for event in b.events()], ["y"], "events")
    a.stop()
    b.stop()


if __name__ == "__main__":
    main()
