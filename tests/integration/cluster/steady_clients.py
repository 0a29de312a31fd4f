"""One client of each kind. Each works in steps, in a thread, until it is stopped.

A step writes one new value and, if the client reads, waits until that value has come back. A client
repeats a request only after the errors for which the manual says so.
"""

import datetime
import itertools
import json
import subprocess
import threading
import time
import urllib.parse

from harness import wire
from harness.http_requests import ask, post
from harness.resp_client import Error, Resp
from harness.weir_test import SLOWNESS, expect, expect_equal, wait_until

PATIENCE = 60  # seconds for one step
PAUSE = 0.03  # between steps, so that the clients leave processor time to the nodes


def path_of(subscription):
    return "/subscriptions/" + urllib.parse.quote(subscription, safe="")


def coordinator_of(node, subscription):
    """None while nobody uses the subscription."""
    return ask(node, "GET", path_of(subscription)).json()["coordinator"]


def create_subscription(node, name, namespace):
    options = {"namespace": namespace, "ack_wait": "10m"}
    ask(node, "PUT", path_of(name), json.dumps(options), status=201)
    return name


def place_subscription(node, coordinator, create):
    """Calls create(0), create(1), ... until it returns a subscription that has this coordinator."""
    numbers = itertools.count()

    def placed():
        name = create(next(numbers))
        answer = post(node, f"{path_of(name)}/next?wait=0s", status=None)  # opens it
        if leases := [job["lease"] for job in answer.json().get("events", [])]:
            body = json.dumps({"leases": leases, "delay": "0s"})
            post(node, f"{path_of(name)}/nack", body, status=None)
        return coordinator_of(node, name) == coordinator.number and name

    return wait_until(placed, f"node {coordinator.number} coordinates", PATIENCE)


def expect_present(seconds):
    expect(abs(seconds - time.time()) < 3600, "an event has a wrong time", seconds)


class Client:
    """Works at `node`. `peer` is another healthy node."""

    kind = None
    subscription = None

    def __init__(self, node, peer, coordinator):
        self.node, self.peer, self.coordinator = node, peer, coordinator
        self.name = f"{self.kind}{node.number}"
        self.namespace = f"/{self.name}"
        self.acknowledged = []
        self.step_ends = []
        self.failure = None
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.open()

    def open(self):
        pass

    def step(self, value):
        raise NotImplementedError

    def run(self):
        try:
            while not self.stopping.wait(PAUSE):
                value = f"v{len(self.acknowledged)}"
                self.step(value)
                self.acknowledged.append(value)
                self.step_ends.append(time.monotonic())
        except Exception as failure:  # pylint: disable=broad-except
            self.failure = failure

    def expect_no_failure(self):
        expect(not self.failure, f"the client {self.name} has failed", self.failure)

    def stop(self):
        self.stopping.set()
        self.thread.join(2 * PATIENCE * SLOWNESS)
        expect(not self.thread.is_alive(), f"the client {self.name} hangs")
        self.expect_no_failure()

    def longest_pause(self, since):
        ends = [since] + [end for end in self.step_ends if end > since]
        return max(after - before for before, after in zip(ends, ends[1:]))

    def check(self):
        """Both healthy nodes have each acknowledged value once, and in order."""
        for node in (self.node, self.peer):
            wait_until(lambda: len(self.stored(node)) >= len(self.acknowledged), "all events", 30)
            expect_equal(self.stored(node), self.acknowledged, f"what {self.name} has stored")

    def stored(self, node):
        events = node.events("-n", self.namespace)
        for event in events:
            expect_present(datetime.datetime.fromisoformat(event["timestamp"]).timestamp())
        return [event["data"] for event in events]

    def subscribe(self, create=None):
        def create_named(number):
            name = f"{self.name}-{number}"
            return create(name) if create else create_subscription(self.node, name, self.namespace)

        self.subscription = place_subscription(self.node, self.coordinator, create_named)


class Plain(Client):
    kind = "plain"

    def open(self):
        self.connection = wire.Connection(self.node)

    def step(self, value):
        reply = self.connection.produce(wire.event(self.namespace, value.encode()))
        expect(reply[0] == wire.R_PRODUCED, "a plain produce has failed", reply)


class Numbered(Client):
    """Sends each request until it is answered, and then an old one once more at the peer."""

    kind = "numbered"

    def send(self, node, value):
        def answer():
            target, key = f"/events{self.namespace}?expect=any", {"Idempotency-Key": value}
            got = post(node, target, value, key, status=None)
            expect(got.status in (201, 503, 520), "a keyed produce has failed", got)
            return got.status == 201 and got.json()

        return wait_until(answer, "a keyed produce is answered", PATIENCE)

    def step(self, value):
        expect_equal(self.send(self.node, value)["number"], len(self.acknowledged) + 1, "number")
        expect_equal(self.send(self.peer, "v0")["number"], 1, "the number of a repeated request")


class Producer(Client):
    kind = "producer"

    def open(self):
        options = ("-n", self.namespace, "--producer", self.name, "--lines", "-")
        self.process = self.node.weir_start("produce", *options, stdin=subprocess.PIPE)

    def step(self, value):
        self.process.popen.stdin.write(f"{value}\n".encode())
        self.process.stdout.wait_count(len(self.acknowledged) + 1, PATIENCE)


class Redis(Client):
    """Adds an entry, and works on it in a group. It also creates and destroys other groups."""

    kind = "redis"

    def open(self):
        self.namespace = self.name
        self.connection = Resp(self.node.port, timeout=PATIENCE * SLOWNESS)
        self.ids = {}
        self.subscribe(self.create_group)

    def call(self, *words):
        """Returns None if the command may be repeated."""
        reply = self.connection.call(*words)
        if isinstance(reply, Error):
            expect(reply.startswith(("TRYAGAIN ", "UNKNOWN ")), f"{words} has failed", reply)
            return None
        return reply

    def insist(self, *words):
        return wait_until(lambda: self.call(*words), f"an answer to {words}", PATIENCE)

    def create_group(self, name):
        self.group = name
        self.insist("XGROUP", "CREATE", self.name, name, "0", "MKSTREAM")
        return f"{name}@{self.name}"

    def receives(self, wanted):
        options = ("GROUP", self.group, "worker", "BLOCK", 200, "STREAMS", self.name, ">")
        streams = self.call("XREADGROUP", *options)
        ids = [entry_id for entry_id, _ in streams[0][1]] if streams else []
        if ids:
            self.call("XACK", self.name, self.group, *ids)
        return wanted in ids

    def step(self, value):
        entry_id = self.insist("XADD", self.name, "*", "data", value)
        self.ids[entry_id] = value.encode()
        expect_present(int(entry_id.split(b"-")[0]) / 1000)
        self.insist("XGROUP", "CREATE", self.name, value, entry_id)
        self.insist("XGROUP", "DESTROY", self.name, value)
        wait_until(lambda: self.receives(entry_id), f"the entry {value} comes", PATIENCE)

    def check(self):
        """A write without a key may be stored twice after UNKNOWN."""
        for node in (self.node, self.peer):
            with Resp(node.port) as reader:

                def has_all():
                    entries = reader.call("XRANGE", self.name, "-", "+")
                    return self.ids.items() <= {(i, fields[1]) for i, fields in entries}

                wait_until(has_all, f"node {node.number} has all entries of {self.name}", 30)


class Worker(Client):
    """Takes jobs over HTTP."""

    kind = "worker"

    def open(self):
        self.subscribe()

    def take_jobs(self):
        path = path_of(self.subscription)
        answer = post(self.node, f"{path}/next?wait=200ms", status=None)
        expect(answer.status in (200, 503), "a request for jobs has failed", answer)
        jobs = answer.json().get("events", [])
        if jobs:
            leases = json.dumps({"leases": [job["lease"] for job in jobs]})
            answer = post(self.node, f"{path}/ack", leases, status=None)
            expect(answer.status in (200, 409, 503), "an acknowledgement has failed", answer)
        return [job["data"] for job in jobs]

    def receives(self, wanted):
        """A new coordinator repeats jobs. The worker does not pause between them."""
        return any(wanted in jobs for jobs in iter(self.take_jobs, []))

    def step(self, value):
        post(self.peer, f"/events{self.namespace}", value)
        wait_until(lambda: self.receives(value), f"the job {value} comes", PATIENCE)


class Consumer(Client):
    """A native consumer of a durable subscription."""

    kind = "consumer"

    def open(self):
        self.subscribe()
        options = ("--subscription", self.subscription, "--output", "raw")
        self.process = self.node.weir_start("consume", *options)

    def step(self, value):
        post(self.peer, f"/events{self.namespace}?replicas=2", value)
        self.process.stdout.wait_line(f"^{value}$", PATIENCE)


class Tail(Consumer):
    kind = "tail"

    def open(self):
        options = ("-n", self.namespace, "--tail", "--output", "raw")
        self.process = self.node.weir_start("consume", *options)

    def check(self):
        super().check()
        expect_equal(self.process.stdout.lines(), self.acknowledged, "what the tail has printed")


KINDS = (Plain, Numbered, Producer, Redis, Worker, Consumer, Tail)
