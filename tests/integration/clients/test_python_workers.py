#!/usr/bin/env python3
"""Workers of the Python package back off after a failure, and give their jobs back when stopped."""

import asyncio
import concurrent.futures
import contextlib
import json
import os
import signal
import sys
from datetime import timedelta
from unittest import mock

from harness.weir_test import ROOT, Process, Server, expect, expect_equal, main, test, wait_until

PACKAGE = os.path.join(ROOT, "clients", "python")
sys.path.insert(0, PACKAGE)

import weir
from weir._cluster import Attempts
from weir._http import Request


def start(folder, *jobs, **options):
    """Returns the URL of a node with the subscription `mail`, and a client."""
    url = f"http://127.0.0.1:{Server(folder).port}"
    client = weir.Weir(url)
    client.subscribe("mail", "/mail", **{"ack_wait": 300, **options})
    client.produce_batch("/mail", jobs)
    return url, client


@contextlib.contextmanager
def changed_requests(change):
    """Passes the requests about leases through a function."""
    call = Attempts.call

    def changing(attempts: Attempts, request: Request) -> object:
        is_about_leases = request.is_for_worker and not request.path.endswith("/next")
        return call(attempts, change(request) if is_about_leases else request)

    with mock.patch.object(Attempts, "call", changing):
        yield


@contextlib.contextmanager
def recorded_delays():
    """Yields the delays of all nacks in seconds. The node gets none of them."""
    delays = []

    def change(request):
        body = json.loads(request.body)
        delays.append(int(body.pop("delay").removesuffix("ms")) / 1000)
        body["delay"] = "0s"
        return type(request)("POST", "/subscriptions/mail/nack", body=json.dumps(body).encode())

    with changed_requests(change):
        yield delays


def expect_delays(delays, expected):
    expect_equal(len(delays), len(expected), "the number of delays")
    expect(all(e <= d <= 1.25 * e for d, e in zip(delays, expected)), "delays", delays, expected)


def expect_untried(client, texts):
    found = []
    for job in client.work("mail", idle=10):
        found.append((job.text, job.attempt))
        job.ack()
        if len(found) == len(texts):
            break
    expect_equal(found, [(text, 1) for text in texts], "jobs and their attempts")


@test
def every_failure_backs_off_from_the_attempt_of_its_job(folder):
    _, client = start(folder, "a", attempts=0)
    with recorded_delays() as delays:
        for job in client.work("mail", idle=10, retry_delay=1):
            if job.attempt == 11:
                break
            if job.attempt % 2:
                job.nack("down")
        expected = [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]
        expect_delays(delays, expected)
        expect(len({d / e for d, e in zip(delays, expected)}) > 3, "no jitter", delays)

        delays.clear()
        jobs = client.work("mail", retry_delay=0.01, retry_delay_max=timedelta(seconds=30))
        with contextlib.closing(jobs):
            next(jobs).nack()
            next(jobs).nack()
            next(jobs).nack(delay=0)
        expect_delays(delays, [20.48, 30, 0])
    next(iter(client.work("mail", retry_delay=60)))
    expect_equal(list(client.work("mail", idle=0.2)), [], "jobs during the delay")
    for delay in (-1, float("nan"), float("inf")):
        with contextlib.suppress(ValueError):
            client.work("mail", retry_delay=delay)
            expect(False, "a delay was accepted", delay)


BLOCKING = """
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
for job in weir.Weir(sys.argv[1]).work("mail", batch=2):
    print("working", flush=True)
    threading.Event().wait()
"""
ASYNCIO = """
async def main():
    async with contextlib.aclosing(weir.AsyncWeir(sys.argv[1]).work("mail", batch=2)) as jobs:
        async for job in jobs:
            print("working", flush=True)
            await asyncio.Future()
asyncio.run(main())
"""
PRELUDE = """
import asyncio, contextlib, signal, sys, threading, weir
signal.signal(signal.SIGINT, signal.default_int_handler)
"""


@test
def a_signal_is_not_an_attempt(folder):
    url, client = start(folder, "a", "b", attempts=1)
    runs = (BLOCKING, signal.SIGINT), (BLOCKING, signal.SIGTERM), (ASYNCIO, signal.SIGINT)
    for program, number in runs:
        command = [sys.executable, "-B", "-c", PRELUDE + program, url]
        worker = Process(command, env={"PYTHONPATH": PACKAGE})
        worker.stdout.wait_line("working")
        worker.signal(number)
        worker.wait(20)
    expect_untried(client, "ab")


@test
def an_exit_or_a_cancellation_is_not_an_attempt(folder):
    url, client = start(folder, "a", attempts=1)
    with contextlib.suppress(SystemExit), contextlib.closing(client.work("mail", idle=10)) as jobs:
        for _ in jobs:
            sys.exit(0)

    async def work(is_working):
        async for _ in weir.AsyncWeir(url).work("mail", idle=10):
            is_working.set()
            await asyncio.Future()

    async def cancel_and_exit():
        worker = asyncio.create_task(work(is_working := asyncio.Event()))
        await asyncio.wait_for(is_working.wait(), 10)
        worker.cancel()
        with contextlib.suppress(SystemExit):
            async with contextlib.aclosing(weir.AsyncWeir(url).work("mail", idle=10)) as jobs:
                async for _ in jobs:
                    sys.exit(0)

    asyncio.run(cancel_and_exit())
    expect_untried(client, "a")


@test
def a_failure_in_a_task_group_is_an_attempt(folder):
    url, client = start(folder, "a", attempts=1)

    async def fail():
        raise ValueError

    async def work():
        async with contextlib.aclosing(weir.AsyncWeir(url).work("mail", idle=10)) as jobs:
            async for _ in jobs:
                async with asyncio.TaskGroup() as group:
                    group.create_task(fail())

    with contextlib.suppress(ExceptionGroup):
        asyncio.run(work())
    wait_until(lambda: list(client.consume("/$weir/parked/mail")), "the job is parked")


@test
def loops_leave_the_signal_handlers_as_they_were(folder):
    _, client = start(folder, "a", "b", "c")
    before = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    loops = [client.work("mail") for _ in range(3)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(lambda: next(loops[0]).ack()).result()
    for jobs in loops[1:]:
        next(jobs).ack()
    for jobs in loops:
        jobs.close()
    expect_equal([signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)], before)


@test
def after_a_failed_return_the_lease_ends_by_itself(folder):
    _, client = start(folder, "a", attempts=1, ack_wait=1)

    def change(request):
        return type(request)("POST", "/subscriptions/mail/unknown", body=request.body)

    with changed_requests(change), contextlib.suppress(KeyboardInterrupt):
        with contextlib.closing(client.work("mail")) as jobs:
            next(jobs)
            raise KeyboardInterrupt
    expect_equal(next(client.work("mail", idle=10)).text, "a", "the job")


@test
def the_backoff_of_a_subscription_replaces_only_the_default(folder):
    _, client = start(folder, *"abcdef", retry_delay=0.001, retry_delay_max=0.002)
    shown = client.subscription("mail")
    expect_equal((shown["retry_delay_ms"], shown["retry_delay_max_ms"]), (1, 2))
    bodies = []
    with changed_requests(lambda request: bodies.append(json.loads(request.body)) or request):
        with contextlib.closing(client.work("mail")) as jobs:
            next(jobs).nack()
            next(jobs).nack(delay=0)
            next(jobs)
            next(jobs)
    expect_equal([body.get("delay") for body in bodies], [None, "0ms", None, None])
    for own, seconds in ({"retry_delay": 0}, 0), ({"retry_delay_max": 1}, 1):
        with recorded_delays() as delays, contextlib.closing(client.work("mail", **own)) as jobs:
            next(jobs).nack()
        expect_delays(delays, [seconds])


@test
def a_running_worker_follows_a_changed_subscription(folder):
    _, client = start(folder, "a", "b", "c", ack_wait=3000)
    with contextlib.closing(client.work("mail")) as jobs:
        held = next(jobs)
        shown = client.set_subscription("mail", attempts=0, concurrency=7)
        expect_equal([shown[key] for key in ("attempts", "concurrency")], [0, 7])
        held.ack()
        client.set_subscription("mail", ack_wait=timedelta(seconds=2))
        paths = []
        with changed_requests(lambda request: paths.append(request.path) or request):
            next(jobs)
            wait_until(lambda: "/subscriptions/mail/extend" in paths, "an extension")


if __name__ == "__main__":
    main()
