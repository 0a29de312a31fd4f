#!/usr/bin/env python3
"""Numbered produces in clusters of real nodes, while nodes fail, join and leave."""

import itertools
import json
import os
import shutil
import signal
import time

from harness import wire
from harness.cluster import Cluster, Member, wait_for_one_cluster
from harness.data_files import copy_data, files, revert
from harness.sick_node import adjustable_env, set_clock_offset, set_sync_ms
from harness.weir_test import (
    CLI, ROOT, SERVER, Process, expect, expect_equal, main, run_weir, slow_test, test,
    wait_until,
)  # fmt: skip

NUMBERED, BARRIER, VERSION = 20, 21, 22
R_NUMBERED, R_BARRIER = 79, 86
NO_LEADER = 46
STORED, REPEATED, CONFLICT = range(3)
ANY, AT_VERSION = 1, 3
RETRIED = (NO_LEADER, wire.UNKNOWN_OUTCOME, wire.NOT_MEMBER)


def send(connection, data, version=None, key=None):
    """Sends a numbered produce of one event to /a."""
    expectation = [ANY] if version is None else [AT_VERSION, version]
    producer = [1, key.encode()] if key else None
    return connection.send(NUMBERED, None, expectation, producer, 1, wire.event("/a", data))


def ask(node, data, **conditions):
    with wire.Connection(node) as connection:
        send(connection, data, **conditions)
        return connection.receive(30)


def outcome_and_number(reply):
    expect(reply[0] == R_NUMBERED, "not a verdict", reply)
    return reply[3], reply[6]


def append(node, number, seconds=30):
    """Stores event `number`, and repeats the request with its key as a client does."""

    def verdict():
        reply = ask(node, str(number).encode(), version=number - 1, key=f"key {number}")
        return None if reply[0] == wire.R_ERROR and reply[3] in RETRIED else reply

    outcome, stored = outcome_and_number(wait_until(verdict, f"event {number} is stored", seconds))
    expect(outcome in (STORED, REPEATED), "the produce was not stored", outcome)
    expect_equal(stored, number, "number")


def expect_numbers(node, count):
    """After a barrier the node has the events 1 to `count`, each once."""

    def passes_barrier():
        with wire.Connection(node) as connection:
            return connection.ask(BARRIER)[0] == R_BARRIER

    wait_until(passes_barrier, "a barrier is answered", 30)
    found = [(event["number"], event["data"]) for event in node.events("-n", "/a")]
    expect_equal(found, [(n, str(n)) for n in range(1, count + 1)], "numbered events")


def leader_of(*nodes):
    """Waits until all of them are the voters."""

    def leader():
        statuses = [node.cluster_status() for node in nodes]
        actors = [status["node"]["actor"] for status in statuses]
        if any(sorted(status["voters"]) != sorted(actors) for status in statuses):
            return None
        return dict(zip(actors, nodes)).get(statuses[0]["leader"])

    return wait_until(leader, f"{len(nodes)} voters with a leader", 30)


def start_members(folder, count, **options):
    nodes = [Member(os.path.join(folder, str(i)), **options) for i in range(count)]
    for node in nodes:
        node.start_with(*(other for other in nodes if other is not node))
    wait_for_one_cluster(*nodes)
    append(nodes[-1], 1)
    leader = leader_of(*nodes)
    return [leader] + [node for node in nodes if node is not leader]


@test
def any_node_accepts_and_shows_its_own_writes(folder):
    nodes = start_members(folder, 3)
    for number, node in enumerate(nodes, 2):
        with wire.Connection(node) as connection:
            send(connection, str(number).encode(), version=number - 1, key="at " + str(number))
            expect_equal(outcome_and_number(connection.receive()), (STORED, number), "verdict")
            expect_equal(connection.ask(VERSION, None, "/a", b"")[3], number, "version")
    for node in nodes:
        expect_equal(outcome_and_number(ask(node, b"x", key="at 3")), (REPEATED, 3), "a retry")
        expect_equal(outcome_and_number(ask(node, b"x", version=1))[0], CONFLICT, "outcome")
        expect_numbers(node, 4)


@test
def a_slot_crosses_each_slow_line_once(folder: str) -> None:
    data = os.urandom(400_000)
    with Cluster(folder, 3, env={"WEIR_CLUSTER_TIMEOUT": "20s"}) as cluster:
        nodes = cluster.running()
        append(nodes[0], 1)
        leader = leader_of(*nodes)
        for node in nodes:
            expect_numbers(node, 1)
        for source, target in itertools.permutations(cluster.nodes, 2):
            cluster.proxy.rule(source, target, bytes_per_second=250_000)
        cluster.proxy.seen = bytearray()
        expect_equal(outcome_and_number(ask(leader, data)), (STORED, 2), "verdict")
        append(leader, 3)
        cluster.wait_equal()
        # A busy machine can make a voter pull the slot as well.
        copies = len(cluster.proxy.seen) / len(data)
        expect(copies < 4.5, "the slot was repeated", copies)


@test
def members_of_an_old_cluster_follow_one_that_started_as_the_last(folder: str) -> None:
    env = adjustable_env(folder)
    with Cluster(folder, 3, "--start-wait=200ms", env=env) as cluster:
        last, *others = nodes = cluster.running()
        append(last, 1)
        leader_of(*nodes)
        for node in nodes:
            node.stop()
        set_clock_offset(env, 200 * 24 * 3600)
        last.options.append("--last-member")
        last.start()
        wait_until(last.may_produce, "the last member accepts events")
        last.produce("/b", "after the jump")
        for node in others:
            node.start()
        cluster.wait_ready()
        append(others[0], 2)
        cluster.wait_equal()
        for node in nodes:
            alarms = [alarm for alarm in node.alarms() if alarm["code"].startswith("counter_")]
            expect_equal(alarms, [], "alarms about counters")


@test
def members_wait_for_a_silent_leader_as_long_as_their_cluster_timeout_says(folder):
    leader, first, second = start_members(folder, 3, env={"WEIR_CLUSTER_TIMEOUT": "8s"})
    second.start_with(leader, first, options=["--cluster-timeout=7s"])
    append(second, 2)
    leader = leader_of(leader, first, second)
    follower = first if leader is second else second
    began = time.monotonic()
    leader.process.signal(signal.SIGSTOP)
    try:
        append(follower, 3)
        expect(time.monotonic() - began > 3, "the leader was replaced too early")
        timeout_ms = 7000 if follower is second else 8000
        follower.process.stderr.wait_line(f"nothing arrived for {timeout_ms} ms")
    finally:
        leader.process.signal(signal.SIGCONT)
    expect_numbers(leader, 3)


@test
def pipeline_keeps_its_order_through_a_follower(folder):
    leader, follower = start_members(folder, 2)
    count = 3000
    with wire.Connection(follower) as connection:
        for number in range(2, count + 1):
            send(connection, str(number).encode(), version=number - 1)
        verdicts = sorted(outcome_and_number(connection.receive()) for _ in range(count - 1))
    expect_equal(verdicts, [(STORED, n) for n in range(2, count + 1)], "verdicts")
    expect_numbers(leader, count)


@slow_test
def largest_requests_pass_through_a_follower(folder):
    nodes = start_members(folder, 3)
    names = (f"/large/{n}" for n in itertools.count())

    # A busy machine can keep the leader silent for a second over so many bytes, and the outcome is
    # then unknown. Such an attempt does not count: one must pass without any error.
    def attempt():
        leader = leader_of(*nodes)
        name = next(names)
        events = b"".join(wire.event(name, os.urandom(1000 * 1000)) for _ in range(14))
        with wire.Connection(next(node for node in nodes if node is not leader)) as connection:
            for _ in range(2):
                connection.send(NUMBERED, None, [ANY], None, 14, events)
            replies = [connection.receive(60) for _ in range(2)]
        if any(reply[0] == wire.R_ERROR and reply[3] in RETRIED for reply in replies):
            print(f"# {replies}")
            return None
        return [outcome_and_number(reply) for reply in replies]

    verdicts = wait_until(attempt, "two requests pass under one leader", 90)
    expect_equal(verdicts, [(STORED, 1), (STORED, 15)], "verdicts")


@test
def numbers_continue_after_the_leader_is_killed(folder):
    leader, second, third = start_members(folder, 3)
    append(leader, 2)
    leader.kill()
    append(second, 3)
    append(third, 4)
    leader.start()
    expect_numbers(leader, 4)
    append(leader, 5)


@test
def minority_refuses_and_still_takes_plain_produces(folder):
    with Cluster(folder, 3) as cluster:
        nodes = cluster.running()
        append(nodes[0], 1)
        leader = leader_of(*nodes)
        others = [node for node in nodes if node is not leader]
        for node in others:
            node.freeze()
        with wire.Connection(leader) as connection:
            send(connection, b"2", version=1, key="key 2")
            connection.expect_error(connection.receive(), wire.UNKNOWN_OUTCOME, NO_LEADER)
            send(connection, b"never")
            connection.expect_error(connection.receive(), NO_LEADER)
        with wire.Connection(leader) as connection:
            connection.send(BARRIER)
            send(connection, b"never")
            for _ in range(2):
                connection.expect_error(connection.receive(), NO_LEADER)
        leader.produce("/plain", "x")
        for node in others:
            node.thaw()
        append(others[0], 2)
        expect_numbers(leader, 2)


@test
def one_node_grows_to_three_that_survive_its_loss(folder):
    first, second, third = (Member(os.path.join(folder, name)) for name in "123")
    first.start_with()
    append(first, 1)
    for number, node in enumerate((second, third), 2):
        node.start_with(first)
        wait_until(node.may_produce, "the new node has joined", 30)
        append(node, number)
    leader_of(first, second, third)
    first.kill()
    append(second, 4)
    expect_numbers(third, 4)


@test
def two_nodes_need_both_until_the_dead_one_is_retired(folder):
    dead, survivor = start_members(folder, 2)
    append(dead, 2)
    actor = str(dead.status()["node"]["actor"])
    dead.kill()
    reply = ask(survivor, b"3", version=2, key="key 3")
    expect(reply[0] == wire.R_ERROR and reply[3] in RETRIED, "one of two has answered", reply)
    survivor.weir("cluster", "retire", actor, "--yes", seconds=60)
    append(survivor, 3)
    expect_numbers(survivor, 3)


@test
def leaders_leave_until_one_node_is_left(folder):
    nodes = start_members(folder, 3)
    for number in (2, 3):
        leader = leader_of(*nodes)
        leader.weir("cluster", "leave", "--yes", seconds=60)
        leader.kill()
        nodes.remove(leader)
        append(nodes[0], number)
    expect_numbers(nodes[0], 3)


@slow_test
def voters_with_slow_disks_elect_a_leader_and_keep_it(folder):
    env = adjustable_env(folder)
    nodes = start_members(folder, 3, env=env)
    set_sync_ms(env, 2000)
    old_leader = leader_of(*nodes)
    old_leader.kill()
    others = [node for node in nodes if node is not old_leader]
    append(others[0], 2, seconds=60)
    old_leader.start(120)
    wait_until(old_leader.may_produce, "the third voter is back", 120)
    leader = leader_of(*nodes)
    ended_terms = leader.process.stderr.text().count("no longer leads")
    for number, node in enumerate(nodes, 3):
        append(node, number, seconds=60)
    reply = ask(nodes[nodes.index(leader) - 1], b"6", version=5)
    expect(reply[0] != wire.R_ERROR, "a produce needed a retry under a stable leader", reply)
    expect_equal(leader.process.stderr.text().count("no longer leads"), ended_terms, "ended terms")
    set_sync_ms(env, 0)
    expect_numbers(leader, 6)


def actor_of(node):
    return node.status()["node"]["actor"]


def exported(node, folder):
    path = os.path.join(folder, f"{node.port}.json")
    node.weir("export", path, status=9)  # the other history is missing
    with open(path, encoding="utf-8") as file:
        lines = [json.loads(line) for line in file]
    return [(line["number"], line["data"]) for line in lines if "number" in line]


def count_diverged(node):
    return node.weir("cluster", "verify", status=None).stdout.count("DIVERGED")


def fork_series(folder, reverted_files):
    """Returns a node with the event "old" as number 2, and two nodes with "2" and "3"."""
    first, reverted, absent = start_members(folder, 3)
    wait_for_one_cluster(first, reverted, absent)
    absent.stop()
    reverted.stop()
    snapshot = os.path.join(folder, "snapshot")
    copy_data(reverted.data, snapshot)
    for node in (reverted, absent):
        node.options.append("--start-wait=100ms")
    reverted.start()
    wait_until(lambda: ask(first, b"old", key="old")[0] == R_NUMBERED, "the old event", 30)
    first.kill()
    reverted.kill()
    revert(reverted, snapshot, *reverted_files)
    reverted.start()
    absent.start()
    append(absent, 2)
    append(absent, 3)  # heads that are equally long would be compared by the notes alone
    expect_numbers(reverted, 3)
    expect_numbers(absent, 3)
    return first.start(), reverted, absent


def recover_from_fork(kept, given_up):
    """The steps of docs/recovery.md."""
    for node in kept:
        if any("this data directory is a copy" in alarm["text"] for alarm in node.alarms()):
            node.weir("cluster", "rescue", "--yes", seconds=60)
    actors = [str(actor_of(node)) for node in given_up]
    for node in given_up:
        node.stop()
    for actor in [*actors, "60001"]:
        force = [] if actor == "60001" else ["--force"]
        kept[0].weir("cluster", "retire", actor, "--yes", *force, seconds=60)
    for node in kept:
        wait_until(
            lambda: "DIVERGED" not in node.weir("cluster", "status").stdout,
            "the status has forgotten the other history",
            30,
        )
    for node in given_up:
        shutil.rmtree(node.data)
        node.start()
    wait_for_one_cluster(*kept, *given_up)


def produce_discarded_events(folder, kept, given_up):
    """Runs the commands of the last step of docs/recovery.md."""
    for node, name in ((kept, "kept.json"), (given_up, "other.json")):
        os.rename(os.path.join(folder, f"{node.port}.json"), os.path.join(folder, name))
    refused = kept.weir("import", os.path.join(folder, "other.json"), status=1)
    expect("weir produce --json" in refused.stderr, "import names no remedy", refused)
    with open(os.path.join(ROOT, "docs", "recovery.md"), encoding="utf-8") as file:
        [script] = [block for block in file.read().split("```") if "kept.json other.json" in block]
    env = kept.client_env({"PATH": os.path.dirname(CLI) + os.pathsep + os.environ["PATH"]})
    shell = Process(["sh", "-ec", script.removeprefix("sh")], env=env, cwd=folder)
    expect_equal(shell.wait(60), 0, f"exit status ({shell.stderr.text()})")


def check_fork(folder, reverted_files, keeps_old):
    nodes = fork_series(folder, reverted_files)
    for node in nodes:
        wait_until(lambda: node.has_alarm("forked_strand"), "the fork is found", 30)
    old, new = ["1", "old"], ["1", "2", "3"]
    for node, history in zip(nodes, (old, new, new)):
        others = 2 if history is old else 1
        wait_until(lambda: count_diverged(node) == others, "verify names the other history", 30)
        expect_equal(exported(node, folder), list(enumerate(history, 1)), "exported events")
    expect("forked" in ask(nodes[2], b"never")[4], "the refusal does not name the fork")
    refused = nodes[0].weir("cluster", "retire", "60001", "--yes", status=None)
    expect("another history" in refused.stderr, "a seal has chosen a history", refused)
    kept, given_up = (nodes[:1], nodes[1:]) if keeps_old else (nodes[1:], nodes[:1])
    recover_from_fork(kept, given_up)
    history = old if keeps_old else new
    append(given_up[0], len(history) + 1)
    produce_discarded_events(folder, kept[0], given_up[0])
    discarded = (new if keeps_old else old)[1:]
    wait_for_one_cluster(*nodes)
    for node in nodes:
        found = [(event["number"], event["data"]) for event in node.events("-n", "/a")]
        expected = [*history, str(len(history) + 1), *discarded]
        expect_equal(found, list(enumerate(expected, 1)), "events")


@slow_test
def forked_series_is_found_and_the_old_history_is_kept(folder):
    check_fork(folder, ["log"], keeps_old=True)  # as if it had run during the snapshot


@slow_test
def forked_series_is_found_and_the_new_history_is_kept(folder):
    check_fork(folder, ["log", "identity"], keeps_old=False)  # the node turns out to be a copy


@slow_test
def copied_directory_votes_only_after_its_rescue(folder):
    leader, second, copied = start_members(folder, 3)
    copy = os.path.join(folder, "copy")
    copied.stop()
    shutil.copytree(copied.data, copy)
    copied.start()
    append(copied, 2)
    copied.stop()
    shutil.rmtree(copied.data)
    shutil.copytree(copy, copied.data)
    append(second, 3)
    copied.start()
    wait_until(lambda: copied.has_alarm("copy"), "the copy is noticed", 30)
    expect_equal(ask(copied, b"never")[3], wire.NOT_MEMBER, "error at the copy")
    for node in (leader, second, copied):
        wait_until(
            lambda: all(row["alarms"] is not None for row in node.cluster_status()["members"]),
            "the health of all members is known",
            30,
        )
    verdicts = leader.weir("cluster", "verify", status=6).stdout
    expect(f"actor {actor_of(copied)}: not compared: it runs from a copy" in verdicts, verdicts)
    second.stop()
    expect(ask(leader, b"4", key="key 4")[0] == wire.R_ERROR, "the copy has voted")
    second.start()
    append(second, 4)
    copied.weir("cluster", "rescue", "--yes", seconds=60)
    append(copied, 5)
    leader_of(leader, second, copied)
    leader.kill()
    append(copied, 6)
    expect_numbers(second, 6)


@test
def cluster_founded_from_a_backup_continues_the_numbers(folder):
    nodes = start_members(folder, 2)
    append(nodes[0], 2)
    backup = os.path.join(folder, "backup")
    nodes[0].weir("backup", backup)
    for node in nodes:
        node.stop()
    restored = Member(os.path.join(folder, "restored"))
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("restore", backup, "--data-dir", restored.data, env={"PATH": path})
    restored.start_with()
    append(restored, 3)
    expect_equal(outcome_and_number(ask(restored, b"x", key="key 2")), (REPEATED, 2), "a retry")
    expect_numbers(restored, 3)


@test
def dropped_log_ends_the_voter_although_that_start_fails(folder):
    node = Member(folder)
    node.start_with()
    append(node, 1)
    other_actor = str(node.status()["node"]["actor"] + 1)
    node.kill()
    with open(files(folder, "log", ".log")[-1], "ab") as file:
        file.write(b"\1" * 100_000)
    failed = Process([*node.arguments(), "--drop-torn-log", "-A", other_actor])
    expect_equal(failed.wait(), 1, "exit status")
    failed.stderr.wait_line("dropped the write-ahead log")
    node.start()
    append(node, 2)
    node.process.stderr.wait_line("sealing series")


if __name__ == "__main__":
    main()
