"""An application that uses versions and retention together, on three nodes that restart in turn.

All its namespaces are in one top folder: 1,000 accounts that change by `update`, sessions that
expire, logs under a policy, and jobs for a worker. It uses the Python package with default options,
and must see no error and no notice. Two outcomes belong to any restart, and are only counted: a
lost answer to a produce without a key, and a lease that ended with its coordinator.
"""

import collections
import itertools
import logging
import os
import random
import sys
import threading
import time
import traceback
from collections.abc import Callable, Sequence

from harness.cluster import Cluster
from harness.weir_test import ROOT, Failure, expect, expect_equal, wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

from weir import Event, LeaseLost, UnknownOutcome, Weir

ACCOUNTS = 1000
TELLERS = 4
LOG_EVENTS = 200
SESSION_SECONDS = 1
DOWN_SECONDS = 3  # long enough for sessions to expire while the node is away
UP_SECONDS = 2
STEPS_PER_CLIENT = 20
REPORT_SECONDS = 30

Log = Callable[[str], None]
Step = Callable[[Weir, random.Random], None]
Histories = dict[str, list[dict[str, int]]]


def account_name(index: int) -> str:
    return f"/app/accounts/{index}"


def add_to(histories: Histories, event: Event) -> None:
    history = histories.setdefault(event.namespace, [])
    history.append(event.json())
    expect_equal(event.number, len(history), f"the next number of {event.namespace}")


class NoticeHandler(logging.Handler):
    """A worker reports removed jobs only to the logger."""

    def __init__(self, errors: list[str]) -> None:
        super().__init__()
        self.errors = errors

    def emit(self, record: logging.LogRecord) -> None:
        if "removed events" in record.getMessage():
            self.errors.append(record.getMessage())


class Application:
    """The application's threads, and their records of acknowledged and received events."""

    def __init__(self, urls: list[str], seed: int) -> None:
        self.urls, self.seed = urls, seed
        self.errors: list[str] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self.lock = threading.Lock()
        self.stops_writing, self.stops_reading = threading.Event(), threading.Event()
        self.writers: list[threading.Thread] = []
        self.readers: list[threading.Thread] = []
        self.serials = itertools.count()
        self.deposits: dict[str, dict[int, int]] = {account_name(i): {} for i in range(ACCOUNTS)}
        self.jobs_sent: set[int] = set()
        self.jobs_done: set[int] = set()
        self.followed: Histories = {}
        self.paged: Histories = {}
        self.page_cursor = "beginning"
        self.visits_sent, self.visits_read = 0, 0
        self.visit_cursor = "beginning"

    def count(self, name: str) -> None:
        with self.lock:
            self.counts[name] += 1

    def deposit(self, weir: Weir, chance: random.Random) -> None:
        """Opens each account once, and then picks accounts at random, often the first few."""
        serial, amount = next(self.serials), chance.randrange(1, 100)
        index = serial if serial < ACCOUNTS else chance.randrange(chance.choice((5, ACCOUNTS)))

        def decide(history: Sequence[Event]) -> list[dict[str, int]]:
            balance = sum(event.json()["amount"] for event in history) + amount
            return [{"serial": serial, "amount": amount, "balance": balance}]

        weir.update(account_name(index), decide)
        self.deposits[account_name(index)][serial] = amount
        self.count("updates")

    def browse(self, weir: Weir, chance: random.Random) -> None:
        try:
            weir.produce(f"/app/sessions/{chance.randrange(200)}", "token", ttl=SESSION_SECONDS)
            self.count("sessions")
            weir.produce(f"/app/logs/{chance.randrange(5)}", "a line")
            self.count("log lines")
        except UnknownOutcome:
            self.count("lost answers without a key")
        weir.last(f"/app/sessions/{chance.randrange(200)}")
        list(weir.consume("/app/logs/*", last=5))

    def order(self, weir: Weir, _: random.Random) -> None:
        job = len(self.jobs_sent)
        weir.produce(f"/app/jobs/{job % 10}", job, key=f"job-{job}")
        self.jobs_sent.add(job)
        weir.produce("/app/sessions/lasting", self.visits_sent, expect=self.visits_sent)
        self.visits_sent += 1
        self.count("jobs")

    def work(self, weir: Weir, _: random.Random) -> None:
        for done, job in enumerate(weir.work("jobs", idle=0.2)):
            self.jobs_done.add(job.json())
            try:
                job.ack()
            except LeaseLost:
                self.count("lost leases")
            if done == STEPS_PER_CLIENT:
                return

    def page(self, weir: Weir, _: random.Random) -> None:
        """Resumes a projection, and the reader of a session that does not expire."""
        events = weir.consume("/app/accounts/*", start=self.page_cursor, limit=100)
        for event in events:
            add_to(self.paged, event)
        self.page_cursor = events.cursor
        events = weir.consume("/app/sessions/lasting", start=self.visit_cursor)
        for event in events:
            expect_equal(event.json(), self.visits_read, "the next event of the lasting session")
            self.visits_read += 1
        self.visit_cursor = events.cursor

    def follow(self) -> None:
        with Weir(*self.urls) as weir:
            for event in weir.consume("/app/accounts/*", "/app/end", follow=True):
                if event.namespace == "/app/end":
                    return
                add_to(self.followed, event)

    def repeat(self, step: Step, stop: threading.Event, seed: str) -> None:
        """A client stays with its node, so new clients are needed to meet a node that is back."""
        chance = random.Random(seed)
        while not stop.is_set():
            with Weir(*chance.sample(self.urls, len(self.urls))) as weir:
                for _ in range(STEPS_PER_CLIENT):
                    if stop.wait(0.02):
                        return
                    step(weir, chance)

    def spawn(self, function: Callable[..., None], *arguments: object) -> threading.Thread:
        def run() -> None:
            try:
                function(*arguments)
            except Exception:  # pylint: disable=broad-except
                self.errors.append(traceback.format_exc())

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def start(self) -> None:
        for index, step in enumerate([self.deposit] * TELLERS + [self.browse] * 2 + [self.order]):
            seed = f"{self.seed} {index}"
            self.writers.append(self.spawn(self.repeat, step, self.stops_writing, seed))
        for step in (self.work, self.page):
            seed = f"{self.seed} {step.__name__}"
            self.readers.append(self.spawn(self.repeat, step, self.stops_reading, seed))
        self.readers.append(self.spawn(self.follow))

    def wait(self, condition: Callable[[], object], what: str, seconds: float = 90) -> None:
        """Fails at the application's first error."""
        wait_until(lambda: self.errors or condition(), what, seconds)
        if self.errors:
            raise Failure(f"the application has seen an error: {self.errors[0]}")

    def run_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.wait(lambda: time.monotonic() >= end, "the time to pass", seconds + 60)

    def finish(self) -> None:
        """Stops the writers, and waits until the readers and the worker have everything."""
        self.wait(lambda: all(self.deposits.values()), "an event in every account", 180)
        self.stops_writing.set()
        self.wait(lambda: not any(t.is_alive() for t in self.writers), "the end of the writers")
        with Weir(*self.urls) as weir:
            weir.produce("/app/end", expect=0)
        updates = self.counts["updates"]
        self.wait(lambda: self.jobs_done == self.jobs_sent, "every job at the worker")
        self.wait(lambda: self.visits_read == self.visits_sent, "every event of the session")
        self.wait(lambda: sum(map(len, list(self.paged.values()))) >= updates, "the last page")
        self.stops_reading.set()
        self.wait(lambda: not any(t.is_alive() for t in self.readers), "the end of the readers")

    def check_accounts(self, histories: Histories, source: str) -> None:
        """Each acknowledged deposit is there once, and was decided on the whole history."""
        expect_equal(len(histories), ACCOUNTS, f"the number of accounts {source}")
        for name, deposits in self.deposits.items():
            history = histories[name]
            stored = sorted((event["serial"], event["amount"]) for event in history)
            expect_equal(stored, sorted(deposits.items()), f"the deposits of {name} {source}")
            sums = list(itertools.accumulate(event["amount"] for event in history))
            expect_equal([e["balance"] for e in history], sums, f"the balances of {name} {source}")

    def check_node(self, url: str) -> None:
        with Weir(url) as weir:
            histories: Histories = {}
            for name in self.deposits:
                for event in weir.consume(name, from_number=1):
                    add_to(histories, event)
            self.check_accounts(histories, f"at {url}")

            def left(pattern: str) -> int:
                return len(list(weir.consume(pattern, on_gone=lambda _: None)))

            self.wait(lambda: left("/app/sessions/*") == self.visits_sent, "the sessions to expire")
            self.wait(lambda: left("/app/logs/*") <= LOG_EVENTS * 1.1, "the policy on the logs")

    def summary(self) -> str:
        with self.lock:
            return ", ".join(f"{name}: {count}" for name, count in sorted(self.counts.items()))


def restart_in_turn(
    cluster: Cluster, application: Application, seconds: int, kills: bool, say: Log
) -> None:
    """Restarts every node at least once."""
    start, reports = time.monotonic(), 0
    for restarts, node in enumerate(itertools.cycle(cluster.nodes.values())):
        elapsed = time.monotonic() - start
        if elapsed >= seconds and restarts >= len(cluster.nodes):
            return
        if elapsed // REPORT_SECONDS > reports:
            reports += 1
            say(f"{elapsed:.0f} s: {application.summary()}")
        application.run_for(UP_SECONDS)
        if kills:
            node.kill()
        else:
            node.stop(seconds=30)
        application.run_for(DOWN_SECONDS)
        node.start()
        application.wait(node.may_produce, f"node {node.number} to be ready")
        application.count("restarts")


def run_application(folder: str, seed: int, seconds: int, say: Log, kills: bool = False) -> None:
    """Raises Failure at the first error, notice or wrong state."""
    with Cluster(folder, 3) as cluster:
        application = Application([f"http://127.0.0.1:{n.port}" for n in cluster.running()], seed)
        cluster[1].weir("retention", "set", "/app/logs/**", "--events", str(LOG_EVENTS), "--yes")
        with Weir(*application.urls) as weir:
            weir.subscribe("jobs", "/app/jobs/*")
            weir.produce("/app/start", expect=0)
        cluster.wait_equal()
        handler = NoticeHandler(application.errors)
        logging.getLogger("weir").addHandler(handler)
        try:
            application.start()
            restart_in_turn(cluster, application, seconds, kills, say)
            application.finish()
        finally:
            application.stops_writing.set()
            application.stops_reading.set()
        say(f"in all: {application.summary()}")
        expect(application.counts["log lines"] > LOG_EVENTS * 1.1, "the policy had nothing to do")
        application.check_accounts(application.followed, "of the follower")
        application.check_accounts(application.paged, "of the paged projection")
        cluster.wait_equal()
        for url in application.urls:
            application.check_node(url)
