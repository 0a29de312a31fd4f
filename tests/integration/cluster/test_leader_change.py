#!/usr/bin/env python3
"""Clients of healthy nodes while the leader stops, leaves, crashes or fills its disk."""

import os
import signal
import socket
import subprocess
import threading

from harness import wire
from harness.cluster import Cluster
from harness.http_requests import ask
from harness.redis_cluster import add_when_possible, leader_and_followers
from harness.resp_client import Error, Resp
from harness.sick_node import cluster_on_small_disks, fill_disk
from harness.weir_test import REDUCED, Failure, Process, expect, expect_equal, main, test
from harness.weir_test import wait_until

HERE = os.path.dirname(os.path.abspath(__file__))
PIPELINE = os.path.join(HERE, "..", "redis", "redis_clients", "long_pipeline.py")
COUNT = 20000 if REDUCED else 100000
BARRIER, R_BARRIER = 21, 86


def stored_entries(node, key):
    """Returns (value of the field n, id) for each entry."""
    add_when_possible(node, "/last")
    wait_until(lambda: passes_barrier(node), "a barrier is answered", 60)
    entries, start = [], b"-"
    with Resp(node.port) as client:
        while page := client.call("XRANGE", key, start, "+", "COUNT", 10000):
            entries += [(int(fields[1]), entry_id.decode()) for entry_id, fields in page]
            start = b"(" + page[-1][0]
    return entries


def passes_barrier(node):
    with wire.Connection(node) as connection:
        return connection.ask(BARRIER)[0] == R_BARRIER


def errors_of_pipeline(cluster, disturb):
    """Calls disturb(leader) during a pipeline at a follower, and checks the replies."""
    leader, follower, _ = leader_and_followers(cluster)
    with Resp(leader.port, timeout=120) as watcher:
        watcher.send("XREAD", "COUNT", 1, "BLOCK", 0, "STREAMS", "/a", 0)
        # Debian's python3-redis is not visible to other builds of Python.
        client = Process(["/usr/bin/python3", PIPELINE, str(follower.port), "/a", str(COUNT)])
        watcher.read()
    disturb(leader)
    expect_equal(client.wait(120), 0, f"the client's exit status: {client.stderr.text()}")
    replies = client.stdout.lines()
    expect_equal(len(replies), COUNT, "replies")
    entries = stored_entries(follower, "/a")
    values = [value for value, _ in entries]
    expect(values == sorted(set(values)), "entries are doubled or out of order")
    ids = dict(entries)
    for value, reply in enumerate(replies):
        if not reply.startswith("-UNKNOWN "):
            expect_equal(ids.get(value), None if reply.startswith("-") else reply, reply)
    return {reply for reply in replies if reply.startswith("-")}


def expect_pipeline(make_cluster, disturb, allowed=()):
    """An overloaded machine can miss the deadlines of an election, so there are three attempts."""
    for attempt in range(3):
        with make_cluster(attempt) as cluster:
            errors = errors_of_pipeline(cluster, disturb)
        if all(error.startswith(allowed) for error in errors):
            return
        print(f"# attempt {attempt}: {errors}")
    raise Failure(f"the client got errors: {errors}")


def clusters_in(folder):
    return lambda attempt: Cluster(os.path.join(folder, str(attempt)), 3)


@test
def a_pipeline_does_not_notice_that_the_leader_stops(folder):
    def stop(leader):
        leader.process.signal(signal.SIGTERM)
        expect_equal(leader.process.wait(30), 0, "the leader's exit status")

    expect_pipeline(clusters_in(folder), stop)


@test
def a_pipeline_does_not_notice_that_the_leader_leaves(folder):
    def leave(leader):
        leader.weir("cluster", "leave", "--yes", seconds=90)

    expect_pipeline(clusters_in(folder), leave)


@test
def after_a_crash_only_writes_in_doubt_fail(folder):
    expect_pipeline(clusters_in(folder), lambda leader: leader.kill(), allowed="-UNKNOWN ")


@test
def a_write_in_doubt_leaves_the_connection_open(folder):
    with Cluster(folder, 3) as cluster:
        _, follower, _ = leader_and_followers(cluster)
        with Resp(follower.port) as client:

            def is_in_doubt():
                """The leader gets the write, and its answer is withheld."""
                leader = leader_and_followers(cluster)[0]
                for other in cluster.nodes.keys() - {leader.number}:
                    cluster.proxy.rule(leader.number, other, stopped=True)
                reply = client.call("XADD", "/a", "*", "n", 1)
                cluster.proxy.heal()
                return isinstance(reply, Error) and reply.startswith("UNKNOWN ")

            wait_until(is_in_doubt, "a write is answered with UNKNOWN", 90)
            add = ("XADD", "/a", "*", "n", 2)
            wait_until(lambda: isinstance(client.call(*add), bytes), "the next write", 60)


# --- Full disks ----------------------------------------------------------------------------------


@test
def clients_of_other_nodes_go_on_when_the_leaders_disk_fills(folder):
    with cluster_on_small_disks(os.path.join(folder, "disks")) as cluster:
        leader, follower, third = leader_and_followers(cluster)
        arguments = ("produce", "-n", "/p", "--producer", "p", "--expect", "any", "--lines", "-")
        stream = third.weir_start(*arguments, stdin=subprocess.PIPE)
        filling = threading.Thread(target=fill_disk, args=(leader,))
        lines = []
        with Resp(follower.port) as client:

            def write_and_look():
                """An idle leader would notice its full disk before the next write."""
                for _ in range(50):
                    lines.append(str(len(lines)))
                    stream.popen.stdin.write(f"{lines[-1]}\n".encode())
                    reply = client.call("XADD", "/a", "*", "n", 1)
                    expect(not str(reply).startswith("OOM"), "a write is refused", reply)
                    if len(lines) == 10:
                        filling.start()
                return follower.cluster_status()["leader"] not in (None, 0, leader.number)

            wait_until(write_and_look, "another node leads", 90)
        filling.join()
        stream.popen.stdin.close()
        expect_equal(stream.wait(60), 0, f"the producer's exit status: {stream.stderr.text()}")
        expect_equal([event["data"] for event in third.events("-n", "/p")], lines, "events")


@test
def a_full_follower_refuses_numbered_produces(folder):
    with Cluster(folder, 3) as cluster:
        _, full, healthy = leader_and_followers(cluster)
        full.env = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}  # more than any disk has
        full.restart()

        def has_started():
            with Resp(full.port) as client:
                return not str(client.call("XADD", "/a", "*", "n", 1)).startswith("TRYAGAIN ")

        wait_until(has_started, "the full node follows the leader", 60)
        with Resp(full.port) as client:
            for _ in range(2):
                reply = client.call("XADD", "/a", "*", "n", 1)
                expect(str(reply).startswith("OOM nothing was stored"), "not refused", reply)
        result = full.weir("produce", "-n", "/a", "--expect", "any", "-d", "x", status=1)
        expect("nothing was stored" in result.stderr, "not refused", result)
        ask(full, "POST", "/events/a?expect=any", b"x", status=507)
        expect_equal(stored_entries(healthy, "/a"), [], "entries")
        hosts = ("-H", f"127.0.0.1:{full.port},127.0.0.1:{healthy.port}")
        full.weir(*hosts, "produce", "-n", "/b", "--expect", "any", "--lines", "-", stdin="x\n")
        expect_equal([event["data"] for event in healthy.events("-n", "/b")], ["x"], "events")


# --- Producers -----------------------------------------------------------------------------------


def relay_until_barrier(listener, node):
    """Acts as a node that dies after it has answered a barrier."""
    with listener:
        client = listener.accept()[0]
    with client, wire.Connection(node, hello=False) as server, client.makefile("rb") as requests:
        reply = [None]
        while reply[0] != R_BARRIER:
            server.send_frame(requests.read(int.from_bytes(requests.read(4), "big")))
            reply = server.receive(30)
            frame = wire.pack(reply)
            client.sendall(len(frame).to_bytes(4, "big") + frame)


@test
def a_producer_that_moves_to_a_lagging_node_goes_on(folder):
    with Cluster(folder, 3) as cluster:
        leader, lagging, third = leader_and_followers(cluster)
        cluster.proxy.part([lagging.number], [leader.number, third.number])
        earlier_run = {"Producer-Id": "p", "Producer-Epoch": str(1 << 40), "Producer-Seq": "0"}
        ask(leader, "POST", "/events/p", b"1", earlier_run, status=201)
        listener = socket.create_server(("127.0.0.1", 0))
        listener.settimeout(60)
        hosts = f"127.0.0.1:{listener.getsockname()[1]},127.0.0.1:{lagging.port}"
        arguments = ("-H", hosts, "produce", "-n", "/p", "--producer", "p", "--lines", "-")
        run = lagging.weir_start(*arguments, "--connect-timeout", "120s", stdin=subprocess.PIPE)
        run.popen.stdin.write(b"2\n")
        run.popen.stdin.close()
        relay_until_barrier(listener, leader)
        run.stderr.wait_line("(not caught up|voters|leader).* again", 60)
        cluster.proxy.heal()
        expect_equal(run.wait(120), 0, f"the producer's exit status: {run.stderr.text()}")
        expect_equal([event["data"] for event in lagging.events("-n", "/p")], ["1", "2"], "events")


if __name__ == "__main__":
    main()
