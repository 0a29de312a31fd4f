#!/usr/bin/env python3
"""Only a reader that has lost an event is told, and by default that fails its read.

test_gone_numbers.py has the reads by number.
"""

import base64
import contextlib
import json
import os
import pathlib
import random
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

from harness.backups import Relay, run_restore, without_points
from harness.cluster import Cluster, damage_tables
from harness.http_requests import ask, post
from readers import GONE, FileReader, LinesReader, Readers
from harness.weir_test import ROOT, Server, expect, expect_equal, main, slow_test, test, wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

from weir import LeaseLost, Weir


def remove(node, name, *options):
    node.weir("rm", "--yes", "--namespace", name, *options)


def texts(node, pattern):
    return [event["data"] for event in node.events("-n", pattern)]


def wait_left(nodes, pattern, expected):
    for node in nodes:
        wait_until(lambda: texts(node, pattern) == expected, f"{expected} in {pattern}", 30)


def expire(node, name):
    """Produces an event, and waits until it has expired."""
    [event_id] = node.produce(name, "expires", options=("--ttl", "1ms"))
    wait_until(lambda: node.weir("get", event_id, status=None).status != 0, "the expiry", 30)


def settle(cluster):
    wait_until(lambda: len({n.cursor() for n in cluster.running()}) == 1, "equal vectors", 30)


def write(cluster, number, name, *data):
    """Waits for the other nodes too, so that all nodes have the events in the same order."""
    cluster[number].produce(name, *data, options=("--replicas", str(len(cluster.running()))))


# --- Events of other namespaces ------------------------------------------------------------------


@test
def a_reader_is_told_only_if_an_event_of_its_own_namespace_expires(folder):
    server = Server(folder)
    readers = Readers("/sessions/A", folder)
    server.produce("/sessions/A", "1")
    readers.expect(server, ["1"])
    for step in (lambda: None, server.restart, lambda: remove(server, "/other", "--now")):
        server.produce("/sessions/A", "2", "3")
        server.produce("/other", "makes the node sweep")
        expire(server, "/sessions/B")
        step()
        readers.expect(server, ["2"], limit=1)
        readers.expect(server, ["3"])
    expire(server, "/sessions/A")
    server.produce("/sessions/A", "4")
    readers.expect(server, GONE)
    server.restart()
    readers.expect(server, GONE)
    readers.expect(server, [GONE, "4"], goes_on=True)


@test
def ten_thousand_namespaces_that_expire_together_do_not_concern_a_neighbour(folder):
    server = Server(folder)
    readers = Readers("/sessions/A", folder)
    server.produce("/sessions/A", "1")
    readers.expect(server, ["1"])
    events = [{"namespace": f"/sessions/{n:040}", "data": "x", "ttl_ms": 1} for n in range(10000)]
    body = "".join(json.dumps(event) + "\n" for event in events)
    post(server, "/events", body.encode(), {"Content-Type": "application/x-ndjson"})
    server.produce("/sessions/A", "2")
    wait_left([server], "/sessions/*", ["1", "2"])
    readers.expect(server, ["2"])


@test
def a_cursor_that_is_used_with_another_pattern_is_told(folder):
    server = Server(folder)
    readers = Readers("/top/a", folder)
    server.produce("/top/a", *"123")
    readers.expect(server, ["1"], limit=1)
    server.produce("/top/b", "removed")
    remove(server, "/top/b")
    readers.expect(server, ["2"], limit=1)
    for pattern in ("/top/b", "/top/*"):
        readers.use_pattern(pattern)
        readers.expect(server, GONE)
    readers.use_pattern("/top/a")
    readers.expect(server, ["3"])


# --- Removals from before the start of a read ----------------------------------------------------


@test
def pages_from_the_beginning_are_told_only_of_later_removals(folder):
    server = Server(folder)
    for text in "123456":
        server.produce("/shop/kept", text)
        server.produce(f"/shop/{text}", "removed")
        remove(server, f"/shop/{text}")
    expire(server, "/shop/lock")
    readers, late = Readers("/shop/*", folder), Readers("/shop/*", folder)
    late.expect(server, ["1"], limit=1)
    readers.expect(server, ["1", "2"], limit=2)
    readers.expect(server, ["3", "4"], limit=2)
    server.restart()
    readers.expect(server, ["5", "6"], limit=2)
    readers.expect(server, [], limit=2)
    server.weir("rm", "--yes", server.events("-n", "/shop/kept")[3]["id"])
    readers.expect(server, [])
    late.expect(server, GONE)


@test
def a_cursor_file_that_was_set_back_is_told(folder):
    server = Server(folder)
    reader = FileReader("/a/*", folder)
    file = pathlib.Path(reader.path)
    server.produce("/a/kept", "1")
    expect_equal(reader.read(server), ["1"])
    earlier = file.read_text()
    server.produce("/a/read", "2")
    server.produce("/a/kept", *"345")
    server.produce("/a/unread", "removed")
    expect_equal(reader.read(server, 2), ["2", "3"])
    remove(server, "/a/read")
    remove(server, "/a/unread")
    expect_equal(reader.read(server, 1, goes_on=True), [GONE, "4"])
    expect_equal(os.listdir(file.parent), [file.name], "the files")
    expect_equal(reader.read(server, 1), ["5"])
    server.weir("consume", "--from", file.read_text().strip())  # scripts read the file
    file.write_text(earlier)
    for _ in range(2):
        expect_equal(reader.read(server), GONE)


@test
def a_read_in_a_cluster_passes_a_removal_that_is_older_than_its_events(folder):
    with Cluster(folder, 3) as cluster:
        for number in (2, 3):
            write(cluster, number, "/a/old", "removed")
        remove(cluster[2], "/a/old")
        write(cluster, 1, "/a/new", *"1234")
        readers = Readers("/a/*", folder)
        for number, text in ((1, "1"), (2, "2"), (3, "3")):
            readers.expect(cluster[number], [text], limit=1)
        write(cluster, 3, "/a/unread", "removed")
        remove(cluster[2], "/a/unread")
        for node in cluster.running():
            readers.expect(node, GONE)


# --- Readers that were told, or that have read the events ----------------------------------------


@test
def a_reader_that_was_told_is_told_again_only_of_a_new_loss(folder):
    with Cluster(folder, 2) as cluster:
        readers = Readers("/a/*", folder)
        write(cluster, 1, "/a/kept", *"123456")
        readers.expect(cluster[1], ["1"], limit=1)
        write(cluster, 2, "/a/first", "removed")
        write(cluster, 2, "/a/second", "removed later")
        remove(cluster[1], "/a/first")
        readers.expect(cluster[1], GONE)
        readers.expect(cluster[1], [GONE, "2"], limit=1, goes_on=True)
        readers.expect(cluster[1], ["3"], limit=1)
        readers.expect(cluster[2], ["4"], limit=1, goes_on=True)
        cluster[2].restart()
        readers.expect(cluster[2], ["5"], limit=1)
        cluster.wait_ready()
        remove(cluster[1], "/a/second")
        readers.expect(cluster[1], GONE)


@test
def the_cursor_of_a_410_is_not_told_again(folder):
    server = Server(folder)
    reader = LinesReader("/a/*")
    server.produce("/a/kept", *"123")
    expect_equal(reader.read(server, 1), ["1"])
    expire(server, "/a/lock")
    target = f"/events?namespace=/a/*&from={reader.cursor}"
    reader.cursor = ask(server, "GET", target, status=410).json()["cursor"]
    expect_equal(reader.read(server, 1), ["2"])
    expire(server, "/a/lock")
    expect_equal(reader.read(server), GONE)


@test
def a_repeated_rm_tells_only_readers_that_were_not_told_of_the_first(folder):
    with Cluster(folder, 2) as cluster:
        untold, told, has_read, later = (Readers("/a/*", folder) for _ in range(4))
        write(cluster, 1, "/a/kept", *"1234")
        for readers in (untold, told):
            readers.expect(cluster[1], ["1"], limit=1)
        write(cluster, 2, "/a/user", "removed")
        has_read.expect(cluster[1], [*"1234", "removed"])
        remove(cluster[1], "/a/user")
        told.expect(cluster[1], [GONE, "2"], limit=1, goes_on=True)
        later.expect(cluster[1], ["1", "2"], limit=2)
        for number, text in ((1, "3"), (2, "4")):
            node = cluster[number]
            write(cluster, number, "/other", "unread")
            remove(node, "/a/user", "--now")
            has_read.expect(node, [])
            told.expect(node, [text], limit=1)
            later.expect(node, [text], limit=1)
            untold.expect(node, GONE)


@test
def a_subscription_is_told_only_of_later_removals_also_after_a_restart(folder):
    server = Server(folder)
    server.produce("/a/old", "removed")
    server.produce("/a/new", "1")
    server.weir("subscriptions", "create", "early", "-n", "/a/*", "--from", "beginning")
    server.weir("subscriptions", "create", "reset", "-n", "/a/*", "--from", "beginning")
    remove(server, "/a/old")
    server.weir("subscriptions", "reset", "reset", "--from", "beginning")
    for name in ("late", "idle"):
        server.weir("subscriptions", "create", name, "-n", "/a/*", "--from", "beginning")
    server.restart()
    for name in ("late", "reset"):
        expect_equal(ask(server, "GET", f"/subscriptions/{name}").json().get("gone"), None)
        expect_equal(take_jobs(server, name, 1), (["1"], []), f"jobs and notices of {name}")
    expect(take_jobs(server, "early", 1)[1], "a subscription that has lost an event is not told")
    remove(server, "/a/new")
    server.produce("/a/new", "2")
    expect(take_jobs(server.restart(), "idle", 1)[1], "a later removal gives no notice")


def check_policy(folder, *limit, keeps):
    """The policy keeps the last event of each of three namespaces, or no event."""

    def write_round(text):
        for number in cluster.nodes:
            write(cluster, number, f"/p/{(number + int(text)) % 3}", text)
            write(cluster, number, "/other", "unread")

    def enforce(left):
        cluster[1].weir("retention", "set", "/p/*", *limit, "--yes")
        wait_left(cluster.running(), "/p/*", left)
        cluster[1].weir("retention", "delete", "/p/*")
        settle(cluster)

    with Cluster(folder, 3) as cluster:
        readers, slow = Readers("/p/*", folder), Readers("/p/*", folder)
        write_round("0")
        slow.expect(cluster[1], ["0"] * 3)
        readers.expect(cluster[1], ["0"] * 3)
        for number in cluster.nodes:
            new = [str(number)] * 3
            if keeps:
                write_round(new[0])
            enforce(new if keeps else [])
            if not keeps:
                write_round(new[0])
            readers.expect(cluster[number], new)
        for node in cluster.running():
            slow.expect(node, GONE)


@test
def the_limit_last_does_not_tell_a_reader_that_has_read_the_events(folder):
    check_policy(folder, "--last", "1", keeps=True)


@test
def the_limit_events_does_not_tell_a_reader_that_has_read_the_events(folder):
    check_policy(folder, "--events", "3", keeps=True)


@test
def the_limit_age_does_not_tell_a_reader_that_has_read_the_events(folder):
    check_policy(folder, "--age", "1s", keeps=False)


# --- A node that catches up ----------------------------------------------------------------------


def produce_ballast(node, count):
    """Returns the ids of large events, which delay the later events of this node on a slow link."""
    data = base64.b64encode(random.Random(1).randbytes(250_000))
    return [post(node, "/events/ballast", data).json()["id"] for _ in range(count)]


def has_event(node, event_id):
    return node.weir("get", event_id, status=None).status == 0


def take_jobs(node, name, count):
    """Works until it has seen so many jobs. Returns their data, and the notices."""
    data, notices = set(), []
    with Weir(f"http://127.0.0.1:{node.port}", timeout=60) as weir:
        for job in weir.work(name, idle=60, on_gone=notices.append):
            data.add(job.text)
            with contextlib.suppress(LeaseLost):  # the subscription may move to this node
                job.ack()
            if len(data) == count:
                break
    return sorted(data), notices


def check_catching_up(folder, leave, come_back):
    """Node 3 gets the holes of expired events long before the removals that explain them."""
    with Cluster(folder, 3) as cluster, ThreadPoolExecutor(16) as pool:
        node, others = cluster[3], [cluster[1], cluster[2]]
        readers, losers = Readers("/app/jobs", folder), Readers("/app/sessions/*", folder)
        write(cluster, 1, "/app/jobs", "1")
        readers.expect(node, ["1"])
        losers.expect(node, [])
        names = [f"jobs{index}" for index in range(4)]  # so that node 3 coordinates one of them
        for name in names:
            node.weir("subscriptions", "create", name, "-n", "/app/jobs", "--from", "beginning")
        node.weir("subscriptions", "create", "losers", "-n", "/app/**", "--from", "beginning")
        settle(cluster)
        cluster.proxy.part([1, 2], [3])
        leave(node)
        for index in range(10):
            post(cluster[1], f"/events/app/sessions/{index}?ttl=1s", b"expires")
        [last] = cluster[1].produce("/app/jobs", "2")
        ballast = [produce_ballast(other, 4) for other in others]
        wait_left(others, "/app/sessions/*", [])
        for other in others:
            other.produce("/scratch", "makes the node sweep")
            other.weir("rm", "--yes", "--now", "--namespace", "/scratch", status=9)
            cluster.proxy.rule(other.number, 3, bytes_per_second=1_000_000)
        come_back(node)
        cluster.proxy.rejoin()
        wait_until(lambda: has_event(node, last), "the event after the holes", 30)
        reads = [pool.submit(reader.read, node) for reader in readers.all]
        lost = [pool.submit(reader.read, node) for reader in losers.all]
        workers = [pool.submit(take_jobs, node, name, 2) for name in names]
        wait_until(lambda: has_event(node, ballast[0][2]), "most of the ballast", 60)
        cluster.proxy.heal()
        expect_equal([read.result() for read in reads], [["2"]] * len(reads), "the readers' events")
        expect_equal([read.result() for read in lost], [GONE] * len(lost), "reads of sessions")
        for worker in workers:
            expect_equal(worker.result(), (["1", "2"], []), "jobs and notices")
        expect(take_jobs(node, "losers", 2)[1], "a worker that has lost events is not told")


@test
def readers_and_workers_go_on_at_a_node_that_catches_up_after_a_pause(folder):
    check_catching_up(folder, lambda node: node.freeze(), lambda node: node.thaw())


@test
def readers_and_workers_go_on_at_a_node_that_catches_up_after_a_restart(folder):
    check_catching_up(folder, lambda node: node.stop(), lambda node: node.start())


def cut_off_between_hole_and_removal(cluster):
    """Node 3 gets a hole in /a/user and the event "2" in /a/kept, but not the removal."""
    cluster.proxy.part([1, 2], [3])
    cluster[1].produce("/a/user", "removed")
    [last] = cluster[1].produce("/a/kept", "2", options=("--replicas", "2"))
    produce_ballast(cluster[2], 32)
    removing = ("rm", "--yes", "--now", "--namespace", "/a/user", "--output", "json")
    removal = cluster[2].weir(*removing, status=9).json_lines()[0]["removal"]
    cluster[1].weir("rm", "--wait", removal)
    for number in (1, 2):
        cluster.proxy.rule(number, 3, bytes_per_second=200_000)
    cluster.proxy.rejoin()
    wait_until(lambda: has_event(cluster[3], last), "the event after the hole", 30)
    cluster.proxy.part([1, 2], [3])


@slow_test
def a_node_that_is_cut_off_before_a_removal_arrives_answers_503(folder):
    with Cluster(folder, 3) as cluster:
        node = cluster[3]
        readers, losers = Readers("/a/kept", folder), Readers("/a/*", folder)
        write(cluster, 1, "/a/kept", "1")
        readers.expect(node, ["1"])
        losers.expect(node, ["1"])
        cut_off_between_hole_and_removal(cluster)
        target = f"/events?namespace=/a/kept&from={readers.all[0].cursor}"
        for step in (lambda: None, node.restart):
            step()
            problem = ask(node, "GET", target, status=503).json()
            expect("use another node" in problem["detail"], "no remedy", problem)
        lines = ask(node, "GET", target + "&on-gone=continue").body.splitlines()
        expect_equal([json.loads(lines[0])["maybe"], json.loads(lines[1])["data"]], [True, "2"])
        cluster.proxy.heal()
        settle(cluster)
        readers.expect(node, ["2"])
        losers.expect(node, GONE)


def restored_notices(folder, location, subscription):
    restored = Server(tempfile.mkdtemp(dir=folder), start=False)
    run_restore(location, restored.data)
    jobs, notices = take_jobs(restored.start(), subscription, 1)
    restored.stop()
    expect_equal(jobs, ["2"], "the jobs")
    return notices


@test
def workers_are_told_after_a_restore_that_ends_at_damage_before_the_removal(folder):
    node, backup = Server(folder, env={"WEIR_COMPRESSION": "none"}), os.path.join(folder, "backup")
    node.weir("subscriptions", "create", "losers", "-n", "/a/*", "--from", "beginning")
    node.produce("/a/user", "removed")
    node.produce("/a/kept", "2")
    produce_ballast(node, 8)
    remove(node, "/a/user", "--now")
    node.restart()
    node.stop()
    damage_tables(os.path.join(node.data, "log"))
    node.start().weir("backup", backup, status=1)
    expect(restored_notices(folder, backup, "losers"), "the worker is not told")


@slow_test
def workers_are_told_after_a_restore_that_has_a_hole_without_its_removal(folder):
    plain, points = without_points(folder, "plain"), os.path.join(folder, "points")
    with Cluster(folder, 3) as cluster:
        for name, pattern in (("losers", "/a/*"), ("others", "/a/kept")):
            cluster[1].weir("subscriptions", "create", name, "-n", pattern, "--from", "beginning")
        settle(cluster)
        cut_off_between_hole_and_removal(cluster)
        for arguments in ([plain], [points, "--keep", "1d"]):
            cluster[3].weir("backup", *arguments, status=9, seconds=60)
            expect(restored_notices(folder, arguments[0], "losers"), "the worker is not told")
        cluster.proxy.heal()
        settle(cluster)
        for location in (plain, points):
            wait_until(
                lambda: cluster[1].weir("backup", location, status=None).status == 0,
                "a run that reaches all members",
                60,
            )
            expect_equal(restored_notices(folder, location, "others"), [], "notices without a loss")


@slow_test
def workers_miss_nothing_unnoticed_after_a_backup_that_changed_nodes(folder):
    """Node 1 is lost after it has sent a hole, and node 2 lacks the removal."""
    plain, points = without_points(folder, "plain"), os.path.join(folder, "points")
    with Cluster(folder, 2) as cluster:
        cluster[1].weir("subscriptions", "create", "losers", "-n", "/a/*", "--from", "beginning")
        cluster[1].produce("/a/user", "removed")
        cluster[1].produce("/a/kept", "2")
        produce_ballast(cluster[1], 64)
        root = {"WEIR_TOKEN": cluster[1].weir("access", "add", "root", "--admin").stdout.strip()}
        settle(cluster)
        cluster.proxy.part([1], [2])
        cluster[1].weir("rm", "--yes", "--now", "--namespace", "/a/user", status=9)
        for arguments in ([plain], [points, "--keep", "1d"]):
            relay = Relay(cluster[1].port, 13 << 20, closes=True)
            cluster[1].weir("-H", relay.address, "backup", *arguments, env=root, status=None)
            expect(relay.is_silent.is_set(), "the first node was not lost")
            cluster[2].weir("backup", *arguments, status=9, seconds=60)
    for location in (plain, points):
        restored = Server(tempfile.mkdtemp(dir=folder), start=False)
        run_restore(location, restored.data)
        jobs, notices = take_jobs(restored.start(), "losers", 1)
        restored.stop()
        expect(jobs == ["removed"] or notices, "the worker is not told", location)


if __name__ == "__main__":
    main()
