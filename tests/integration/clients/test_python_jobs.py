#!/usr/bin/env python3
"""The Python package's `handle`, time limits, replies, and warnings about timers and times."""

import asyncio
import contextlib
import functools
import http.server
import json
import logging
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from harness.weir_test import ROOT, Process, Server, expect, expect_equal, main, test, wait_until

PACKAGE = os.path.join(ROOT, "clients", "python")
sys.path.insert(0, PACKAGE)

import weir

ADMIN = "weir_" + "A" * 43
REASON = "the job has exceeded its time limit of 0.3 s"
logged: list[str] = []


class Recorder(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        logged.append(record.getMessage())


logging.getLogger("weir").addHandler(Recorder())


def count_logged(text: str) -> int:
    return sum(text in line for line in logged)


def start(folder: str, *jobs: str, **options: object) -> tuple[str, weir.Weir]:
    """Returns the URL of a node with the subscription `mail`, and a client."""
    logged.clear()
    url = f"http://127.0.0.1:{Server(folder).port}"
    client = weir.Weir(url)
    client.subscribe("mail", "/mail", **{"ack_wait": 300, "attempts": 1, **options})
    if jobs:
        client.produce_batch("/mail", jobs)
    return url, client


def parked(client: weir.Weir, count: int) -> list[tuple[str, object]]:
    def read() -> list[weir.Event]:
        return list(client.consume("/$weir/parked/mail"))

    wait_until(lambda: len(read()) >= count, "the parked jobs")
    return sorted((event.text, event.attributes["reason"]) for event in read())


def raised(kind: type[BaseException], call: Callable[[], object]) -> str:
    try:
        call()
    except kind as error:
        return str(error)
    raise AssertionError(f"{kind.__name__} was not raised")


def take(client: weir.Weir, act: Callable[[weir.Job], object]) -> weir.Job:
    with contextlib.closing(client.work("mail", idle=10)) as jobs:
        act(job := next(jobs))
        return job


def answer(job: weir.Job) -> None:
    job.reply("done")
    job.ack()


@test
def handle_runs_jobs_at_once_and_settles_each_by_its_outcome(folder: str) -> None:
    _, client = start(folder, "done", "fail", "park", "own")
    barrier, errors = threading.Barrier(4, timeout=20), []

    def handler(job: weir.Job) -> None:
        barrier.wait()
        if job.text == "fail":
            raise ValueError("down")
        if job.text == "park":
            raise weir.Park("hopeless")
        if job.text == "own":
            job.nack("by hand")

    def note(_: BaseException, job: weir.Job) -> None:
        errors.append(job.text)

    client.handle("mail", handler, concurrency=4, idle=0.5, on_error=note)
    wanted = [("fail", "ValueError: down"), ("own", "by hand"), ("park", "hopeless")]
    expect_equal((parked(client, 3), sorted(errors)), (wanted, ["fail", "park"]))
    wait_until(lambda: client.subscription("mail")["lag_events"] == 0, "all jobs are done")


@test
def handle_refuses_mistakes_and_ends_with_the_error_of_a_loop(folder: str) -> None:
    _, client = start(folder, "a")

    async def for_asyncio(_: weir.Job) -> None:
        pass

    raised(TypeError, lambda: client.handle("mail", for_asyncio))
    raised(ValueError, lambda: client.handle("mail", print, concurrency=0))
    for limit in 0, -1, float("nan"):
        raised(ValueError, functools.partial(client.handle, "mail", print, time_limit=limit))
        raised(ValueError, functools.partial(client.work, "mail", time_limit=limit))
    raised(weir.NotFound, lambda: client.handle("missing", print, concurrency=3))
    raised(SystemExit, lambda: client.handle("mail", lambda _: sys.exit(0), concurrency=2))
    expect_equal(take(client, weir.Job.ack).attempt, 1, "the attempt after an exit")


@test
def stop_finishes_the_running_job_and_gives_the_others_back(folder: str) -> None:
    _, client = start(folder, "a", "b")
    stop = threading.Event()
    client.handle("mail", lambda _: stop.set(), batch=2, stop=stop)
    job = take(client, weir.Job.ack)
    expect_equal((job.text, job.attempt), ("b", 1))


@test
def stop_also_ends_handle_while_the_node_is_down(folder: str) -> None:
    logged.clear()
    node, stop = Server(folder), threading.Event()
    node.stop()
    client = weir.Weir(f"http://127.0.0.1:{node.port}")
    worker = threading.Thread(target=lambda: client.handle("a", print, stop=stop), daemon=True)
    worker.start()
    wait_until(lambda: count_logged("has failed"), "a failed attempt")
    stop.set()
    wait_until(lambda: not worker.is_alive(), "the end of handle")


INTERRUPTED = """
import signal, sys, threading, weir
interrupted = threading.Event()
def interrupt(*_):
    interrupted.set()
    raise KeyboardInterrupt
def handler(job):
    print("working", flush=True)
    interrupted.wait()
    job.reply("done")
signal.signal(signal.SIGINT, interrupt)
weir.Weir(sys.argv[1]).handle("mail", handler, concurrency=3)
"""


@test
def ctrl_c_waits_for_the_running_job(folder: str) -> None:
    url, client = start(folder, "a")
    worker = Process([sys.executable, "-Bc", INTERRUPTED, url], env={"PYTHONPATH": PACKAGE})
    worker.stdout.wait_line("working")
    worker.signal(signal.SIGINT)
    worker.wait(20)
    worker.stderr.wait_line("KeyboardInterrupt")
    expect_equal(client.last("/mail/reply").text, "done")
    wait_until(lambda: client.subscription("mail")["lag_events"] == 0, "the job is done")


@test
def a_thread_that_hangs_fails_its_job_and_loses_its_place(folder: str) -> None:
    _, client = start(folder, "hang", "next", attempts=2, retry_delay=0.01)
    released, seen, late = threading.Event(), [], []

    def handler(job: weir.Job) -> None:
        seen.append((job.text, job.attempt))
        if job.text == "hang":
            released.wait()
            late.append((job.timed_out, raised(weir.LeaseLost, lambda: job.reply("late"))))

    client.handle("mail", handler, batch=2, time_limit=0.3, idle=1)
    expect_equal(sorted(seen), [("hang", 1), ("hang", 2), ("next", 1)])
    expect_equal(parked(client, 1), [("hang", REASON)])
    released.set()
    wait_until(lambda: len(late) == 2, "the ends of the handlers")
    expect_equal((late, client.last("/mail/reply")), ([(True, REASON)] * 2, None))
    expect_equal(count_logged(REASON), 2, "logged failures")


@test
def a_loop_that_hangs_fails_its_job_and_gives_its_batch_back(folder: str) -> None:
    _, client = start(folder, "quick", "hang", "next")
    with contextlib.closing(client.work("mail", batch=3, time_limit=0.3, idle=0.2)) as jobs:
        (quick := next(jobs)).ack()
        job = next(jobs)
        other = take(client, weir.Job.ack)
        expect_equal((other.text, other.attempt), ("next", 1))
        expect_equal(raised(weir.LeaseLost, job.ack), REASON)
        expect_equal((list(jobs), quick.timed_out), ([], False))
    expect_equal(parked(client, 1), [("hang", REASON)])


@test
def a_task_that_hangs_is_cancelled_and_loses_its_place_even_if_it_resists(folder: str) -> None:
    url, client = start(folder, "hang", "resist", "cancelled", "next")
    cancelled = []

    async def run() -> None:
        stop = asyncio.Event()

        async def handler(job: weir.AsyncJob) -> None:
            if job.text == "next":
                return stop.set()
            future = asyncio.get_running_loop().create_future()
            if job.text == "cancelled":
                future.cancel()
            try:
                await future
            finally:
                cancelled.append(job.text)
                if job.text == "resist":
                    await asyncio.Future()

        async with asyncio.timeout(30):
            await weir.AsyncWeir(url).handle("mail", handler, time_limit=0.3, stop=stop)
        expect_equal(cancelled, ["hang", "resist", "cancelled"])

    asyncio.run(run())
    wanted = [("cancelled", "CancelledError: "), ("hang", REASON), ("resist", REASON)]
    expect_equal(parked(client, 3), wanted)


@test
def cancelling_handle_gives_its_jobs_back(folder: str) -> None:
    url, client = start(folder, "a", "b")

    async def run() -> None:
        barrier = asyncio.Barrier(3)

        async def handler(_: weir.AsyncJob) -> None:
            await barrier.wait()
            await asyncio.Future()

        worker = asyncio.create_task(weir.AsyncWeir(url).handle("mail", handler, concurrency=3))
        await asyncio.wait_for(barrier.wait(), 20)
        worker.cancel()
        await asyncio.wait([worker], timeout=20)
        expect(worker.cancelled(), "handle has not ended as cancelled")

    asyncio.run(run())
    expect_equal([take(client, weir.Job.ack).attempt for _ in "ab"], [1, 1])


@test
def subscribe_takes_a_list_and_a_rate(folder: str) -> None:
    _, client = start(folder)
    row = client.subscribe("u", ["/a", "/b"], rate="5/s")
    expect_equal((row["patterns"] + row["names"], row["rate"]), (["/a", "/b"], "5/1s"))
    for rate, warnings in (None, 0), ("5/1000ms", 0), ("7/s", 1), ("7/s", 1):
        expect_equal(client.subscribe("u", "/a", "/b", rate=rate)["rate"], "5/1s")
        expect_equal(count_logged("keeps its rate"), warnings, "warnings")
    expect_equal(client.subscribe("u", ("/a", "/b"), rate="none", update=True)["rate"], None)
    raised(ValueError, lambda: client.subscribe("all", []))
    raised(weir.BadRequest, lambda: client.subscribe("u", "/a", "/b", rate="fast"))
    client.produce("/b", "x")
    expect_equal([event.text for event in client.consume(["/a", "/b"])], ["x"])


@test
def a_request_takes_only_its_child_and_a_retry_is_found_by_correlation(folder: str) -> None:
    url = f"http://127.0.0.1:{Server(folder, env={'WEIR_ADMIN_TOKEN': ADMIN}).port}"
    admin = weir.Weir(url, token=ADMIN)
    admin.subscribe("mail", "/mail")
    token = admin.add_token("caller", produce="/mail", consume="/mail/reply")["token"]
    caller = weir.Weir(url, token=token)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(caller.request, "/mail", "x", timeout=3)
        wanted = {"correlation": take(admin, weir.Job.park).id}
        step = admin.produce("/step", attributes=wanted)  # the caller may not read this parent
        admin.produce("/mail/reply", "step", attributes=wanted, parent=step.id)
        wait_until(lambda: admin.retry("mail"), "the retry")
        take(admin, answer)
        expect("parked" in raised(weir.NoReply, waiting.result), "no hint")
    replies = caller.consume("/mail/reply", attributes=wanted)
    expect_equal([reply.text for reply in replies], ["step", "done"])


@test
def a_datetime_needs_a_zone(folder: str) -> None:
    client = weir.Weir(f"http://127.0.0.1:{Server(folder).port}")
    naive = datetime.now(UTC).replace(tzinfo=None) + timedelta(minutes=30)
    for call in (
        lambda: client.produce("/a", at=naive),
        lambda: client.transact(weir.Append("/a", ["x"], at=naive)),
        lambda: client.consume("/a", since=naive),
        lambda: client.erase("/a", before=naive),
    ):
        expect("timezone.utc" in raised(ValueError, call), "no remedy")


@test
def the_text_of_a_time_needs_a_zone(folder: str) -> None:
    client = weir.Weir(f"http://127.0.0.1:{Server(folder).port}")
    client.produce("/a")
    for since in "10m", "now", "2020-01-31T10:00:00-05:00", "2020-01-31 10:00 UTC", "@1":
        list(client.consume("/a", since=since, until="1042.1"))
    for call in (
        lambda: client.consume("/a", since="10:00"),
        lambda: client.consume("/a", since=" 2020-01-31 10:00"),
        lambda: client.consume("/a", until="today"),
        lambda: client.subscribe("s", "/a", since="2020-01-31"),
        lambda: client.reset_subscription("s", since="yesterday"),
        lambda: client.erase("/a", before="2020-01-31T10:00"),
        lambda: client.set_token_expiry("a", "2100-01-31"),
    ):
        expect("10:00:00Z" in raised(ValueError, call), "no remedy")


@test
def a_guess_about_an_expiry_is_logged_once(folder: str) -> None:
    node = Server(folder, env={"WEIR_ADMIN_TOKEN": ADMIN})
    client = weir.Weir(f"http://127.0.0.1:{node.port}", token=ADMIN)
    logged.clear()
    client.add_token("a", read="/a", expires=3600)
    expect_equal(logged, [], "needless warnings")
    for _ in range(2):
        client.set_token_expiry("a", time.time() + 60)
    expect_equal(len(logged), 1, f"the warnings {logged}")


@contextlib.contextmanager
def mock_node(body: object, warnings: list[str]) -> Iterator[weir.Weir]:
    """Answers each POST with this body, and with the next of these warnings."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response_only(201)
            self.send_header("Weir-Cluster", "0" * 32)
            self.send_header("Weir-Warning", warnings.pop(0))
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield weir.Weir(f"http://127.0.0.1:{server.server_port}", timeout=5)
        finally:
            server.shutdown()


@test
def each_warning_of_a_node_is_logged_once(_: str) -> None:
    logged.clear()
    body = {"id": "1.1", "number": None, "cursor": "c", "repeated": False, "parts": []}
    with mock_node(body, ["It is Late", "It is Late", "100% doubt"]) as client:
        client.produce("/a", delay=1)
        client.produce("/a", delay=1)
        client.transact(weir.Append("/a", ["x"], delay=1))
    expect_equal(logged, ["It is Late", "100% doubt"])


@test
def a_repeat_tells_of_its_timers_and_warns_if_they_are_cancelled(folder: str) -> None:
    _, client = start(folder)
    first = client.produce("/a", delay=3600, key="k")
    expect_equal(client.produce("/a", delay=3600, key="k").cancelled, False)
    client.cancel_timer(first.timer)
    with contextlib.suppress(weir.Conflict):
        expect(False, "no conflict", client.produce("/a", delay=60, key="k"))
    parts = weir.Append("/a", ["x"]), weir.Append("/b", ["x"], delay=3600)
    timer = client.transact(*parts, key="t").parts[1].timer
    repeat = client.transact(*parts, key="t").parts[1]
    expect_equal((repeat.timer, bool(repeat.cancelled), logged), (timer, False, []))
    client.cancel_timer(timer)
    for _ in range(2):
        expect_equal(client.transact(*parts, key="t").parts[1].cancelled, True)
    expect_equal(count_logged("no timer was set in /b,"), 1)


if __name__ == "__main__":
    main()
