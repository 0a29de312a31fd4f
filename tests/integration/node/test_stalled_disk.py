#!/usr/bin/env python3
"""The disk stalls or fails during a commit that an I/O loop runs itself, or during the sweep."""

import resource
import socket
import subprocess
import urllib.request

from harness.cluster import Member, wait_for_one_cluster
from harness.stalling_disk import COUNT, stall, stalling_disk
from harness.weir_test import SLOWNESS, Server, event_key, expect, expect_equal, main, test
from harness.weir_test import wait_until


def probe(node, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{node.port}{path}", timeout=10 * SLOWNESS) as answer:
        return answer.status


def has_heard_of(node, event):
    counter, actor = event_key(event)
    members = node.cluster_status()["members"]
    return any(row["actor"] == actor and row["claimed"] >= counter for row in members)


@test
def reads_probes_and_links_go_on_and_no_event_is_lost(folder):
    node, other = Member(f"{folder}/1", env=stalling_disk(folder)), Member(f"{folder}/2")
    node.start_with(other, options=["--io-threads=1"])
    other.start_with(node)
    wait_for_one_cluster(node, other)
    before = node.produce("/before", "x")
    for namespace in ("/first", "/second", "/third"):  # the two threads change places each time
        producer, held = stall(node, namespace)
        with held:
            expect_equal(probe(node, "/livez"), 200, "/livez")
            expect_equal([event["id"] for event in node.events("-n", "/before")], before, "events")
            [new] = other.produce("/elsewhere", "x")
            wait_until(lambda: has_heard_of(node, new), "word of the other member's event")
            waiting = node.weir_start("produce", "-n", "/meanwhile", "-d", "x")
            wait_until(lambda: node.status()["connections"] >= 3, "a second producer")
            expect(producer.is_running() and waiting.is_running(), "acknowledged without a sync")
        expect_equal((producer.wait(60), waiting.wait(60)), (0, 0), "exit statuses")
        stored = [event["data"] for event in node.events("-n", namespace)]
        expect_equal(stored, [str(i) for i in range(COUNT)], "events")
    wait_for_one_cluster(node, other)
    node.stop()


@test
def reads_go_on_while_the_sweep_waits_for_a_sync(folder):
    node = Server(folder, env=stalling_disk(folder, "weir-mend"))
    kept = node.produce("/kept", "x")
    node.produce_lines("/gone", [str(i) for i in range(64_000)])  # for many steps of the sweep
    node.restart()  # so that reads need the log
    with socket.socket(socket.AF_UNIX) as gate:
        gate.bind(node.env["GATE"])
        gate.listen()
        gate.settimeout(30 * SLOWNESS)
        removal = node.weir_start("rm", "-n", "/gone", "--yes")
        for _ in range(3):
            with gate.accept()[0]:
                expect_equal([event["id"] for event in node.events("-n", "/kept")], kept, "events")
    expect_equal(removal.wait(60), 0, "exit status of rm")
    node.stop()


@test
def the_node_stops_although_the_disk_never_answers(folder):
    node = Server(folder, env=stalling_disk(folder))
    producer, held = stall(node, "/a")
    with held:
        node.stop(20)
    expect("without closing the store" in node.process.stderr.text(), "the stall is not named")
    producer.kill()
    acknowledged = producer.stdout.lines()
    stored = [event["id"] for event in node.start().events()]
    expect_equal(stored[: len(acknowledged)], acknowledged, "acknowledged events")


@test
def a_limit_on_the_size_of_files_ends_the_node_with_a_message(folder):
    node = Server(folder, env=stalling_disk(folder))
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (100_000, 100_000))
    options = ("-n", "/a", "--lines", "-", "--in-flight", "1")
    producer = node.weir_start("produce", *options, stdin=subprocess.PIPE)
    producer.popen.stdin.write(b"x\n" * COUNT)
    producer.popen.stdin.close()
    expect_equal(node.process.wait(60), 1, "exit status")
    producer.kill()
    acknowledged = producer.stdout.lines()
    expect(len(acknowledged) > 100, "it ended before the log had reached the limit", acknowledged)
    stored = [event["id"] for event in node.start().events()]
    expect_equal(stored[: len(acknowledged)], acknowledged, "acknowledged events")


if __name__ == "__main__":
    main()
