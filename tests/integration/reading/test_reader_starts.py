#!/usr/bin/env python3
"""Where readers start at a node that lacks events, and at positions that the cluster never had."""

import re
import time
from pathlib import Path

from harness.cluster import Cluster, Node
from harness.connectors import once, sqlite_rows
from harness.cursors import bare
from harness.http_requests import ask, post
from harness.link_tools import start
from harness.raw_http import open_tails
from harness.redis_cluster import add_when_possible
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

USAGE = 2
SECONDS = 60
CHUNKS = 104  # the kind of message, after the head of its array
MAIL = ("-n", "/mail")
READ_GROUP = ("XREADGROUP", "GROUP", "g", "w", "STREAMS", "jobs", ">")
UNCHECKED = "cannot check that the start is a position of this cluster"


def withhold_events(cluster: Cluster) -> None:
    """Node 3 gets the notes of the others, but none of their events."""
    cluster.proxy.drops = lambda receiver, message: receiver == 3 and message[1] == CHUNKS


def release_events(cluster: Cluster) -> None:
    cluster.proxy.drops = lambda receiver, message: False
    cluster.proxy.cut_all()


def return_with_backlog(cluster: Cluster) -> Node:
    cluster[3].stop()
    cluster[1].produce_lines("/mail", ["old"] * 300)
    withhold_events(cluster)
    return cluster[3].start()


def drain(node: Server, name: str) -> list[str]:
    words = ("consume", "--subscription", name, "--stop-when-empty", "--output", "raw")
    return node.weir(*words, seconds=SECONDS).lines


@test
def a_tail_from_the_end_gets_the_backlog_that_a_read_after_it_lacks(folder: str) -> None:
    with Cluster(folder, 3, "--cluster-timeout", "4s") as cluster:
        node = return_with_backlog(cluster)
        [http_tail] = open_tails(node, 1)
        words = ("consume", *MAIL, "--tail", "--from", "end", "-v", "--output", "raw")
        tails = [node.weir_start(*words, "--order", order) for order in ("arrival", "stable")]
        for tail in tails:
            tail.stderr.wait_line("subscribed", SECONDS)
        cluster.wait_ready()
        node.weir("subscriptions", "create", "cli", *MAIL, "--from", "end")
        expect_equal(node.events(*MAIL, "--from", "end"), [], "a bounded read")
        expect_equal(node.events(*MAIL), [], "a read after the start of the tails")
        cluster[1].produce("/mail", "new")
        release_events(cluster)
        cluster.wait_equal()

        expect_equal(drain(node, "cli"), ["new"])
        for tail in tails:
            tail.stdout.wait_line("new", SECONDS)
            expect_equal(tail.stdout.lines(), ["old"] * 300 + ["new"])
        with http_tail:
            received = b""
            while b'"new"' not in received:
                piece = http_tail.recv(1 << 16)
                expect(piece, "the tail was closed", received)
                received = re.sub(rb"\r\n[0-9a-f]+\r\n", b"", received + piece)  # chunk sizes
        expect_equal(received.count(b'"old"'), 300, "the backlog in the HTTP tail")


@test
def a_start_at_the_end_waits_for_peers_that_answer_late(folder: str) -> None:
    with Cluster(folder, 3, "--start-wait", "10m", "--cluster-timeout", "20s") as cluster:
        cluster[3].stop()
        cluster[1].produce_lines("/mail", ["old"] * 300)
        cluster.proxy.part([1, 2], [3])
        node = cluster[3].start()
        create = node.weir_start("subscriptions", "create", "mail", *MAIL, "--from", "end")
        wait_until(lambda: node.status()["connections"] >= 2, "the creation waits", SECONDS)
        cluster.proxy.rejoin()
        expect(create.wait(SECONDS) == 0, "the creation has failed", create.stderr.text())
        cluster[1].produce("/mail", "new")
        cluster.wait_equal()
        expect_equal(drain(node, "mail"), ["new"])


@test
def a_read_after_a_start_at_the_end_has_the_skipped_events(folder: str) -> None:
    with Cluster(folder, 3, "--cluster-timeout", "4s") as cluster:
        node = return_with_backlog(cluster)
        cluster.wait_ready()
        began = time.monotonic()
        words = ("consume", *MAIL, "--tail", "--from", "end", "-v", "--output", "raw")
        tail = node.weir_start(*words)
        wait_until(lambda: node.status()["subscriptions"] == 1, "the tail has arrived", SECONDS)
        cluster[1].produce("/mail", "new")
        tail.stderr.wait_line("subscribed", SECONDS)
        expect(time.monotonic() - began >= 4, "the tail did not wait for the backlog")
        began = time.monotonic()
        node.weir("subscriptions", "create", "mail", *MAIL, "--from", "end")
        expect(time.monotonic() - began >= 2, "the creation did not wait for the backlog")

        began = time.monotonic()
        second = node.weir_start(*words)
        wait_until(lambda: node.status()["subscriptions"] >= 2, "the second has arrived", SECONDS)
        release_events(cluster)
        second.stderr.wait_line("subscribed", SECONDS)
        has_given_up = time.monotonic() - began >= 4  # only on an overloaded machine
        expect(has_given_up or len(node.events(*MAIL)) >= 300, "the read lacks the backlog")
        cluster[1].produce("/mail", "last")
        second.stdout.wait_line("last", SECONDS)
        expect(has_given_up or "old" not in second.stdout.lines(), "a backlog that came in time")
        tail.stdout.wait_line("last", SECONDS)
        expect_equal(tail.stdout.lines(), ["old"] * 300 + ["new", "last"])


@test
def a_single_run_of_a_projection_ends_with_the_events_of_its_node(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        cluster[3].produce("/mail", "held")
        node = return_with_backlog(cluster)
        cluster.wait_ready()
        file, database = Path(folder, "mail.yaml"), Path(folder, "mail.db")
        file.write_text(
            "namespaces: /mail\ntables: seen\nsetup: CREATE TABLE seen (name)\n"
            "events:\n  '*': INSERT INTO seen VALUES (:namespace)\n"
        )
        once(node, "project", str(file), "--to", f"sqlite:{database}")
        expect_equal(sqlite_rows(database, "SELECT * FROM seen"), [("/mail",)])


@slow_test
def a_policy_removes_no_backlog_without_a_question(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        cluster[1].weir("subscriptions", "create", "mail", *MAIL)
        cluster[1].weir("retention", "set", "/mail", "--done-by", "mail", "--yes")
        cluster.wait_equal()
        node = return_with_backlog(cluster)
        cluster.wait_ready()
        said = node.weir("subscriptions", "reset", "mail", "--from", "end", status=USAGE)
        expect("at least" in said.stderr and "--yes" in said.stderr, "the question", said)
        release_events(cluster)
        expect_equal(drain(cluster[1], "mail"), ["old"] * 300)


@test
def only_the_dollar_of_redis_skips_the_backlog(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        add_when_possible(cluster[1], "first")
        cluster.wait_equal()
        cluster[3].stop()
        for _ in range(3):
            add_when_possible(cluster[1], "mail")
        withhold_events(cluster)
        node = cluster[3].start()
        cluster.wait_ready()
        with Resp(node.port) as new, Resp(node.port) as every, Resp(cluster[1].port) as writer:
            new.send("XREAD", "BLOCK", "0", "STREAMS", "mail", "$")
            every.send("XREAD", "COUNT", "1", "BLOCK", "0", "STREAMS", "mail", "0")
            wait_until(lambda: node.status()["subscriptions"] >= 2, "both reads wait", SECONDS)
            add_when_possible(cluster[1], "mail")
            entries = writer.call("XRANGE", "mail", "-", "+")
            release_events(cluster)
            expect_equal(new.read()[0][1][0], entries[3])
            expect_equal(every.read()[0][1], entries[:1])


def return_with_second_entry(cluster: Cluster) -> Node:
    """Node 3 has the first entry of `mail`, and knows that it lacks later events."""
    add_when_possible(cluster[1], "mail")
    cluster.wait_equal()
    cluster[3].stop()
    add_when_possible(cluster[1], "mail")
    withhold_events(cluster)
    node = cluster[3].start()
    cluster.wait_ready()
    return node


@test
def a_loop_of_redis_reads_skips_the_backlog_only_with_a_dollar(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        node = return_with_second_entry(cluster)
        with Resp(node.port) as new, Resp(node.port) as every, Resp(cluster[1].port) as writer:
            first = writer.call("XRANGE", "mail", "-", "+")[0][0]
            for reader, after in ((new, first), (every, "$")):
                expect_equal(reader.call("XREAD", "BLOCK", "1", "STREAMS", "mail", after), None)
            new.send("XREAD", "BLOCK", "0", "STREAMS", "mail", "$")
            every.send("XREAD", "COUNT", "1", "BLOCK", "0", "STREAMS", "mail", first)
            wait_until(lambda: node.status()["subscriptions"] >= 2, "both reads wait", SECONDS)
            add_when_possible(cluster[1], "mail")
            entries = writer.call("XRANGE", "mail", "-", "+")
            release_events(cluster)
            expect_equal(new.read()[0][1][0], entries[2])
            expect_equal(every.read()[0][1], entries[1:2])


@test
def a_redis_reader_can_go_back_to_the_backlog_that_its_dollar_has_skipped(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        node = return_with_second_entry(cluster)
        with Resp(node.port) as reader, Resp(cluster[1].port) as writer:
            entries = writer.call("XRANGE", "mail", "-", "+")
            reader.send("XREAD", "BLOCK", "0", "STREAMS", "mail", "other", "$", "$")
            wait_until(lambda: node.status()["subscriptions"] >= 2, "the read waits", SECONDS)
            release_events(cluster)
            cluster.wait_equal()
            add_when_possible(cluster[1], "other")
            expect_equal(reader.read()[0][0], b"other")
            reply = reader.call("XREAD", "BLOCK", "1", "STREAMS", "mail", entries[0][0])
            expect_equal(reply, [[b"mail", entries[1:]]])


@slow_test
def workers_wait_until_the_peers_have_answered(folder: str) -> None:
    with Cluster(folder, 3, "--start-wait", "10m") as cluster:
        cluster[1].weir("subscriptions", "create", "mail", *MAIL)
        cluster[1].produce_lines("/mail", ["done"] * 200)
        add_when_possible(cluster[1], "jobs")
        with Resp(cluster[1].port) as redis:
            redis.call("XGROUP", "CREATE", "jobs", "g", "0")
            cluster.wait_equal()
            cluster[3].stop()
            expect_equal(len(drain(cluster[1], "mail")), 200)
            [[_, [[entry, _]]]] = redis.call(*READ_GROUP)
            expect_equal(redis.call("XACK", "jobs", "g", entry), 1)
        cluster[1].produce("/mail", "new")
        cluster.proxy.part([1, 2], [3])
        node = cluster[3].start()

        worker = node.weir_start("exec", "--subscription", "mail", "--", "xargs", "echo")
        post(node, "/subscriptions/mail/next", status=503)
        wait_until(
            lambda: worker.stdout.text() or "has just started" in worker.stderr.text(),
            "the worker says why it waits",
            SECONDS,
        )
        expect_equal(worker.stdout.lines(), [])
        with Resp(node.port) as reader, Resp(node.port) as claimer:
            reader.send(*READ_GROUP)
            claimer.send("XAUTOCLAIM", "jobs", "g", "other", "0", "0")
            cluster.proxy.rejoin()
            expect_equal((reader.read(), claimer.read()[1]), (None, []))
        worker.stdout.wait_line("new", SECONDS)
        expect_equal(worker.stdout.lines(), ["new"])


def expect_refusal(node: Server, words: str, *arguments: str) -> None:
    said = node.weir("subscriptions", *arguments, status=None, seconds=SECONDS)
    expect(said.status != 0 and words in said.stderr, f"no refusal with {words!r}", said)


@test
def a_start_that_the_cluster_has_not_reached_is_refused(folder: str) -> None:
    node, other = start(folder, "own"), start(folder, "other")
    foreign_id = other.produce_lines("/mail", ["x"] * 50)[-1]
    foreign = other.status()["cursor"]
    node.weir("subscriptions", "create", "mail", *MAIL)
    [own_id] = node.produce("/mail", "one")
    for where, words in (
        (foreign, "another cluster"),
        (bare(foreign), "that actor has only reached"),
        (foreign_id, "the highest counter in this cluster is"),
        ("@1.7", "actor 7"),
        ("1.7", "actor 7"),
    ):
        expect_refusal(node, words, "create", "new", *MAIL, "--from", where)
        expect_refusal(node, words, "reset", "mail", "--from", where, "--yes")
    refusal = post(node, f"/subscriptions/mail/reset?from={foreign_id}", status=400)
    expect("another cluster" in refusal.json()["detail"], "the cause", refusal)
    said = node.weir("exec", "--subscription=new", *MAIL, "--from", foreign, "true", status=None)
    expect(said.status != 0 and "another cluster" in said.stderr, "a worker created it", said)
    ask(node, "GET", "/subscriptions/new", status=404)

    node.weir("subscriptions", "create", "by-id", *MAIL, "--start-after", own_id)
    node.weir("subscriptions", "create", "by-cursor", *MAIL, "--from", node.status()["cursor"])
    node.produce("/mail", "two")
    jobs = [drain(node, name) for name in ("mail", "by-id", "by-cursor")]
    expect_equal(jobs, [["one", "two"], ["two"], ["two"]])


@slow_test
def only_a_connected_member_can_refute_a_start(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        node = cluster[3]
        withhold_events(cluster)
        cluster[1].produce("/mail", "old")
        words = ("subscriptions", "create", "lagging", *MAIL, "--from", cluster[1].cursor())
        expect_equal(node.weir(*words).stderr, "", "remarks on a start that a member has reached")
        release_events(cluster)
        cluster.wait_equal()
        ahead = ("--from", "@9000000000.1")
        expect_refusal(node, "only reached", "create", "mail", *MAIL, *ahead)
        cluster[1].stop()
        said = node.weir("subscriptions", "create", "mail", *MAIL, *ahead, seconds=SECONDS)
        expect(UNCHECKED in said.stderr, "the warning", said)
        answer = post(node, "/subscriptions/mail/reset?from=9000000000.1", status=200)
        expect(UNCHECKED.encode() in answer.body, "the warning over HTTP", answer)


if __name__ == "__main__":
    main()
