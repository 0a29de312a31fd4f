#!/usr/bin/env python3
"""Shared requests of the Python package among cancellations, Ctrl-C, forks and event loops.

test_package_conditions.py has the scenarios that hold for all packages.
"""

import asyncio
import contextlib
import gc
import io
import os
import pathlib
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from harness.http_front import HttpFront
from harness.package_client import texts
from harness.weir_test import ROOT, SLOWNESS, Server, expect, expect_equal, main, test, wait_until

sys.path.insert(0, str(pathlib.Path(ROOT, "clients", "python")))

import weir
from weir import _sharing


def url_of(node: Server | HttpFront) -> str:
    return f"http://127.0.0.1:{node.port}"


@contextlib.contextmanager
def always_sharing() -> Iterator[None]:
    with mock.patch.object(_sharing.Queue, "is_crowded", return_value=True):
        yield


async def until_held(front: HttpFront, count: int) -> None:
    await asyncio.to_thread(wait_until, lambda: front.in_flight == count, "held produces", 45)


@test
def a_lone_caller_sends_its_own_requests(folder: str) -> None:
    with HttpFront(Server(folder)) as front:
        client = weir.Weir(url_of(front))
        for number in range(10):
            client.produce("/a", number)
        expect_equal([each.is_shared for each in front.produces()], [False] * 10)


@test
def a_cancelled_task_withdraws_its_event_and_leaves_the_others(folder: str) -> None:
    async def check(front: HttpFront) -> None:
        client = weir.AsyncWeir(url_of(front), max_connections=1)
        front.hold()
        sent = [asyncio.create_task(client.produce("/a", text)) for text in "ab"]
        await until_held(front, 1)
        waiting = [asyncio.create_task(client.produce("/a", text)) for text in "cd"]
        await asyncio.sleep(0)
        sent[0].cancel()
        waiting[0].cancel()
        front.release_after(1)
        for task, text in (sent[1], "b"), (waiting[1], "d"):
            expect_equal((await client.get((await task).id)).text, text)

    with HttpFront(node := Server(folder)) as front, always_sharing():
        asyncio.run(check(front))
        expect_equal(len(front.produces()), 2, "requests")
    expect_equal(texts(node, "/a"), list("abd"))


@test
def a_request_ends_with_its_last_caller(folder: str) -> None:
    async def check(front: HttpFront) -> None:
        client = weir.AsyncWeir(url_of(front), max_connections=1, timeout=600)
        front.hold()
        sent = [asyncio.create_task(client.produce("/a", text)) for text in "ab"]
        await until_held(front, 1)
        for task in sent:
            task.cancel()
        later = asyncio.create_task(client.produce("/a", "c"))
        await asyncio.to_thread(front.release_after, 2)
        expect_equal((await client.get((await later).id)).text, "c")

    with HttpFront(Server(folder)) as front, always_sharing():
        asyncio.run(check(front))


@test
def the_outcome_is_unknown_if_the_sender_is_cancelled(folder: str) -> None:
    async def check(front: HttpFront) -> None:
        front.hold()
        caller = asyncio.create_task(weir.AsyncWeir(url_of(front)).produce("/a", "x"))
        await until_held(front, 1)
        for task in asyncio.all_tasks() - {caller, asyncio.current_task()}:
            task.cancel()
        [error] = await asyncio.gather(caller, return_exceptions=True)
        expect(isinstance(error, weir.UnknownOutcome), "a wrong outcome", error)

    with HttpFront(Server(folder)) as front, always_sharing():
        asyncio.run(check(front))


@test
def after_a_timeout_only_the_events_that_were_sent_are_in_doubt(folder: str) -> None:
    async def check(front: HttpFront) -> list[object]:
        client = weir.AsyncWeir(url_of(front), timeout=SLOWNESS)
        front.hold()
        calls = (client.produce("/a") for _ in range(9))
        errors = await asyncio.gather(*calls, return_exceptions=True)
        with contextlib.ExitStack() as places:
            for _ in range(client._cluster.current.pool.size):
                places.enter_context(client._cluster.current.pool.queue())
            calls = (client.produce("/b") for _ in range(9))
            return [*errors, *await asyncio.gather(*calls, return_exceptions=True)]

    with HttpFront(node := Server(folder)) as front:
        kinds = list(map(type, asyncio.run(check(front))))
    expect_equal(kinds, [weir.UnknownOutcome] * 9 + [weir.Unavailable] * 9)
    expect_equal(texts(node, "/b"), [])


@test
def a_large_crowd_is_split_into_requests_in_each_event_loop(folder: str) -> None:
    events = [("/a", str(number)) for number in range(2500)] + [("/a", "x" * 60_000)] * 40
    events.append(("/a", "y" * 100_000))

    async def check(client: weir.AsyncWeir) -> None:
        calls = (client.produce(*event) for event in [*events, ("/a\udcff", "not UTF-8")])
        *results, error = await asyncio.gather(*calls, return_exceptions=True)
        expect(isinstance(error, weir.BadRequest), "a wrong outcome", error)
        found = {each.id: (each.namespace, each.text) async for each in client.consume()}
        expect([found[each.id] for each in results] == events, "other events were stored")

    with HttpFront(Server(folder)) as front:
        client = weir.AsyncWeir(url_of(front))
        for _ in range(2):
            asyncio.run(check(client))
        sizes = [int(each.headers["content-length"]) for each in front.produces()]
    expect(len(sizes) < 40 and max(sizes) <= _sharing.BYTES_MAX, "wrong requests", sizes)


@test
def a_child_process_does_not_send_the_events_of_its_parent(folder: str) -> None:
    node = Server(folder)
    client = weir.Weir(url_of(node), max_connections=1)
    with always_sharing(), ThreadPoolExecutor(1) as threads:
        with client._inner._cluster.current.pool.queue():
            produced = threads.submit(client.produce, "/a", "parent")
            wait_until(lambda: client._inner._sharing.queue().waiters, "a waiting event")
            if (child := os.fork()) == 0:
                try:
                    client.produce("/a", "child")
                finally:
                    os._exit(0)
            os.waitpid(child, 0)
        produced.result()
    expect_equal(texts(node, "/a"), ["child", "parent"])


@test
def a_lane_is_dropped_after_a_fork_and_after_a_pause_by_the_wall_clock(folder: str) -> None:
    with HttpFront(node := Server(folder)) as front:
        client = weir.Weir(url_of(front))
        for seconds in 100, 109, 120, 119:
            with mock.patch("time.time", return_value=seconds):
                client.produce("/a", "x")
        client.produce("/a", "x")
        if (child := os.fork()) == 0:
            try:
                client.produce("/a", "x")
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        client.produce("/a", "x")
        lanes = [each.headers["weir-tag"].split(".")[0] for each in front.produces()]
    expect_equal([lanes.index(lane) for lane in lanes], [0, 0, 2, 3, 4, 5, 4], "lanes")
    expect_equal(texts(node, "/a"), ["x"] * 7)


@test
def nothing_is_stored_twice_wherever_ctrl_c_strikes(folder: str) -> None:
    node = Server(folder)
    client = weir.Weir(url_of(node), timeout=10 * SLOWNESS)
    steps = 0

    def interrupt(frame: object, event: str, _argument: object) -> None:
        nonlocal steps
        is_ours = frame.f_globals["__name__"].startswith("weir.")
        steps -= is_ours and event in ("call", "c_return")  # there Python handles signals
        if steps == 0:
            raise KeyboardInterrupt  # this also ends the profiling

    with always_sharing(), contextlib.redirect_stderr(io.StringIO()):
        for first in range(1, 10_000):
            steps = first
            with contextlib.suppress(KeyboardInterrupt):
                sys.setprofile(interrupt)
                client.produce("/a", f"interrupted {first}")
                sys.setprofile(None)
            if steps > 0:
                break
            gc.collect(0)
            expect_equal(client.get(client.produce("/a", first).id).json(), first)
    stored = texts(node, "/a")
    expect(first > 10 and len(set(stored)) == len(stored), "wrong events", stored)


main()
