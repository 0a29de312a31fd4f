#!/usr/bin/env python3
"""Repeated reads of a stream or of its newest event, which the cache answers, follow the log."""

import contextlib
import json
import os
import pathlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

NAME = "/account/1"
NOT_EVERYWHERE = 9  # the exit status of an `rm` that has not reached a member


class Stream:
    """The model of a stream. Only streams whose events lie apart are cached."""

    def __init__(self, writer: Server) -> None:
        self.writer = writer
        self.version = 0
        self.ids: dict[int, str] = {}  # of the remaining numbers

    def append(self, count: int = 1, query: str = "") -> None:
        for _ in range(count):
            self.version += 1
            target = f"/events{NAME}?expect=any{query}"
            self.ids[self.version] = post(self.writer, target, b"%d" % self.version).json()["id"]
            others = ("-n", "/account/2", "--expect", "any", *("-d", "x") * 10)
            self.writer.weir("produce", *others)

    def check(self, node: Server) -> None:
        """The second load meets the entry that the first one has stored."""
        expected = [(number, event_id, str(number)) for number, event_id in self.ids.items()]
        for _ in range(2):
            answer = ask(node, "GET", f"/events{NAME}?from-number=1&on-gone=continue")
            lines = [json.loads(line) for line in answer.body.splitlines()]
            events = [line for line in lines if "number" in line]
            loaded = [(event["number"], event["id"], str(event["data"])) for event in events]
            expect_equal(loaded, expected, "the loaded events")
            self.check_newest(node)

    def check_newest(self, node: Server) -> None:
        newest = max(self.ids)
        for query in ("last=1", "latest"):
            answer = ask(node, "GET", f"/events{NAME}?{query}&on-gone=continue")
            lines = [json.loads(line) for line in answer.body.splitlines()]
            ids = [line["id"] for line in lines if "number" in line]
            expect_equal(ids, [self.ids[newest]], query)
        with Resp(node.port) as client:
            ((entry_id, _),) = client.call("XREVRANGE", NAME, "+", "-", "COUNT", 1)
            expect_equal(int(entry_id.split(b"-")[1]), newest, "the newest entry")

    def check_cycles(self, node: Server) -> None:
        self.check(node)
        for count in (1, 2, 1):
            self.append(count)
            self.await_last(node)
            self.check(node)

    def await_last(self, node: Server) -> None:
        wait_until(lambda: has_event(node, self.ids[self.version]), "the last event", 30)


def has_event(node: Server, event_id: str) -> bool:
    return bool(node.weir("get", event_id, status=None).status == 0)


def can_append(node: Server) -> bool:
    produce = ("produce", "-n", "/probe", "-d", "x", "--expect", "any")
    return bool(node.weir(*produce, status=None).status == 0)


def loaded_stream(node: Server) -> Stream:
    stream = Stream(node)
    stream.append(8)
    stream.check_cycles(node)
    return stream


@test
def loads_follow_removals_and_a_restart(folder: str) -> None:
    server = Server(folder)
    stream = loaded_stream(server)
    server.weir("rm", "--yes", "--now", stream.ids.pop(3))
    stream.check_cycles(server)
    stream.append(3)  # no load has seen these
    server.weir("rm", "--yes", stream.ids.pop(stream.version - 1))
    stream.check_cycles(server)
    stream.append()
    server.weir("rm", "--yes", "--now", "-n", "/account/2")
    stream.check_cycles(server)
    stream.append()
    server.restart()
    stream.check_cycles(server)


@test
def loads_follow_trims_and_expiry(folder: str) -> None:
    server = Server(folder)
    stream = loaded_stream(server)
    stream.append(2)
    with Resp(server.port) as client:
        expect_equal(client.call("XTRIM", NAME, "MAXLEN", stream.version - 2), 2)
    del stream.ids[1], stream.ids[2]
    stream.check_cycles(server)
    stream.append(query="&ttl=1s")
    expiring = stream.ids.pop(stream.version)
    ask(server, "GET", f"/events{NAME}?from-number=1&on-gone=continue")  # may cache it
    stream.append()
    wait_until(lambda: not has_event(server, expiring), "the expiry", 30)
    stream.check_cycles(server)


@test
def loads_at_a_member_follow_its_catching_up(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        wait_until(lambda: can_append(cluster[1]), "a leader", 30)
        leader = cluster[1].cluster_status()["leader"]
        expect(leader in cluster.nodes, "no leader", leader)
        follower = cluster[leader % 3 + 1]
        stream = loaded_stream(cluster[leader])
        stream.await_last(follower)
        stream.check_cycles(follower)
        for removes in (False, True):
            follower.freeze()
            stream.append(3)
            if removes:
                removed = stream.ids.pop(stream.version - 1)
                cluster[leader].weir("rm", "--yes", removed, status=NOT_EVERYWHERE)
            follower.thaw()
            cluster.wait_equal()
            wait_until(lambda: can_append(stream.writer), "a leader", 30)
            stream.check_cycles(follower)


class BusyStream:
    """One thread appends and removes, while others load. The lists only grow."""

    def __init__(self, server: Server, name: str) -> None:
        self.server = server
        self.name = name
        self.stored: list[dict[str, str]] = []  # the answers to the appends
        self.doomed: list[int] = []  # the numbers whose removal has begun
        self.removed: list[int] = []

    def write(self, count: int, removes_from: int) -> None:
        with Resp(self.server.port) as client:
            for number in range(1, count + 1):
                data = f"{self.name} {number}".encode()
                answer = post(self.server, f"/events{self.name}?expect={number - 1}", data)
                self.stored.append(answer.json())
                client.pipeline([("XADD", "/other", "*", "data", "x")] * 8)
                if number >= removes_from and number % 10 == 0:
                    doomed = number if number % 20 == 0 else number // 2 - 1
                    self.doomed.append(doomed)
                    self.server.weir("rm", "--yes", "--now", self.stored[doomed - 1]["id"])
                    self.removed.append(doomed)

    def check(self) -> None:
        version, removed = len(self.stored), set(self.removed)
        target = f"/events{self.name}?from-number=1&on-gone=continue"
        answer = ask(self.server, "GET", target)
        doomed = set(self.doomed)
        lines = [json.loads(line) for line in answer.body.splitlines()]
        events = [line for line in lines if "number" in line]
        numbers = [event["number"] for event in events]
        expect_equal(numbers, sorted(set(numbers) - removed), "the loaded numbers")
        lacking = set(range(1, max([version, *numbers]) + 1)) - set(numbers)
        expect(lacking <= doomed, "the load lacks events", lacking - doomed, version)
        expect_equal([event["data"] for event in events], [f"{self.name} {n}" for n in numbers])
        has_notice = any(line.get("mark") == "gone" for line in lines)
        expect(has_notice or not lacking, "no notice of removed events", lacking, lines)
        expect(doomed or not has_notice, "a notice without a removal", lines)


@contextlib.contextmanager
def second_loop_last(server: Server) -> Iterator[None]:
    """This test and the node share one core, on which the second loop gives way to all others."""
    cores = os.sched_getaffinity(0)
    slowed = 0
    for task in pathlib.Path(f"/proc/{server.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.sched_setaffinity(int(task.name), {min(cores)})
            if (task / "comm").read_text().strip() == "weir-io-01":
                os.sched_setscheduler(int(task.name), os.SCHED_IDLE, os.sched_param(0))
                slowed += 1
    expect(slowed > 0, "the second loop has no thread")
    os.sched_setaffinity(0, {min(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


@test
def a_read_in_another_loop_sees_each_acknowledged_append(folder: str) -> None:
    server = Server(folder, "--io-threads", "2")
    with Resp(server.port) as reader, Resp(server.port) as writer:
        reader.pipeline([("PING",)])  # the first client gets the second loop
        writer.pipeline([("XADD", "/account", "*", "number", "0")])
        with second_loop_last(server):
            for number in range(1, 31):
                (stored,) = writer.pipeline([("XADD", "/account", "*", "number", str(number))])
                reads = [
                    ("XRANGE", "/account", stored, "+"),
                    ("XREVRANGE", "/account", "+", "-", "COUNT", 1),
                ]
                (found,) = reader.pipeline([reads[number % 2]])
                expect_equal([entry[0] for entry in found], [stored], f"read {number}")
    server.stop()


@test
def the_reads_of_a_pipeline_keep_their_order_against_its_writes(folder: str) -> None:
    keys = [f"/key/{i}" for i in range(20)]
    with Resp(Server(folder).port) as client:
        for length, trim in ((1, ()), (2, ()), (3, ()), (2, ("MAXLEN", 2)), (3, ())):
            writes = [("XADD", key, *trim, "*", "a", "b") for key in keys]
            lengths = [("XLEN", key) for key in keys]
            newest = [("XREVRANGE", key, "+", "-", "COUNT", 1) for key in keys]
            replies = client.pipeline([*lengths, *writes, *lengths, *newest, *lengths])
            _, ids, after, entries, again = (replies[at : at + 20] for at in range(0, 100, 20))
            expect_equal(after + again, [length] * 40, "the lengths")
            expect_equal([found[0][0] for found in entries], ids, "the newest entries")


@test
def no_read_of_a_pipeline_shows_an_older_log_than_the_one_before(folder: str) -> None:
    """The keys grow together. Trims keep one out of the cache, so the other's reads run ahead."""
    server = Server(folder, "--io-threads", "2")

    def write() -> None:
        with Resp(server.port) as writer:
            for first in range(1, 2000, 20):
                commands: list[tuple[object, ...]] = []
                for length in range(first, first + 20):
                    commands += [("MULTI",), ("XADD", "/trimmed", "*", "a", "b")]
                    commands += [("XADD", "/trimmed", "MAXLEN", length, "*", "a", "b")]
                    commands += [("XADD", "/whole", "*", "a", "b"), ("EXEC",)]
                writer.pipeline(commands)

    with Resp(server.port) as reader, ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        while not writing.done():
            lengths = reader.pipeline([("XLEN", "/trimmed"), ("XLEN", "/whole")] * 16)
            expect_equal(lengths, sorted(lengths), "the lengths")
        writing.result()


@test
def loads_in_several_loops_follow_appends_and_removals(folder: str) -> None:
    count = 120
    server = Server(folder, "--io-threads", "3")
    streams = {BusyStream(server, f"/account/{first}"): first for first in (10, 80, count + 1)}
    with ThreadPoolExecutor(2 * len(streams)) as pool:
        writers = [pool.submit(stream.write, count, first) for stream, first in streams.items()]

        def load() -> None:
            is_last = False
            while not is_last:
                is_last = all(writer.done() for writer in writers)
                for stream in streams:
                    stream.check()

        for task in writers + [pool.submit(load) for _ in streams]:
            task.result()
    server.stop()


if __name__ == "__main__":
    main()
