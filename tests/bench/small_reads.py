"""The small reads that applications make all day, and what attributes cost in bulk writes.

A read's figure is the server's processor time. The same Python code asks all systems, one request
at a time over one connection, and checks each answer. weir is asked over HTTP, or as Redis.
PostgreSQL has an index and a prepared statement for each question; only its backend is counted.
"""

import contextlib
import http.client
import itertools
import json
import os
import random
import select
import socket
import struct
import sys
import tempfile
import time
import types
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import crowd
import peers
from bench_system import PAYLOAD_BYTES, RECORD, STREAMS

MATCHES = 20  # events of one customer
VERSIONS = 100  # events of a name whose newest event is read
BATCH_EVENTS = 1000
SINGLE_EVENTS, REQUESTS, LARGE_EVENTS, BULK_EVENTS = 300_000, 450_000, 30_000_000, 3_000_000
ROUND_SECONDS = 0.5
SCATTER = 0x9E3779B97F4A7C15  # as in sockets.h

Read = Callable[[int], None]  # asks the question with this number, and checks the answer


def require(holds: object, question: str, answer: object) -> None:
    if not holds:
        sys.exit(f"small reads: {question} has a wrong answer: {answer!r:.1000}")


def value_of(number: int) -> str:
    """Returns an attribute's value, as attributed.c makes it."""
    return f"{number * SCATTER % 2**64 >> 32:08x}"


def payload_of(first: int, second: int) -> str:
    return (RECORD % (first, second))[:PAYLOAD_BYTES]


def scaled(events: int, scale: float) -> int:
    return max(1, round(events * scale / BATCH_EVENTS)) * BATCH_EVENTS


def wait_until_quiet(system: Any) -> None:
    """Work in the background would count as the cost of the next reads."""
    for _ in range(600):
        before = system.processor_seconds()
        select.select([], [], [], 0.2)
        if system.processor_seconds() - before < 0.002:
            return
    sys.exit(f"small reads: {system.name} is still busy after two minutes")


class Http:
    """A connection to a node."""

    def __init__(self, node: Any) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=300)

    def ask(self, target: str, events: Iterable[dict[str, str]] | None = None) -> list[Any]:
        """Returns the lines of the answer. Posts the events, if there are any."""
        if events is None:
            self.connection.request("GET", target)
        else:
            body = "\n".join(map(json.dumps, events)).encode()
            self.connection.request("POST", target, body, {"Content-Type": "application/x-ndjson"})
        answer = self.connection.getresponse()
        text = answer.read()
        require(answer.status < 300, target, text)
        return [json.loads(line) for line in text.splitlines()]

    def read(self, target: str) -> list[Any]:
        lines = self.ask(target)
        require(lines[-1].get("mark") == "end", target, lines[-1])
        return [line for line in lines if "mark" not in line]

    def wait_for_index(self) -> int:
        """Returns the number of events. Unless a listing waits, the index is saved each second."""
        for _ in range(30_000):
            self.ask("/namespaces?namespace=/bench/0")
            [status] = self.ask("/status")
            if status["index_behind"] == 0:
                return int(status["events"])
            select.select([], [], [], 0.01)
        sys.exit("small reads: the index is still behind after five minutes")

    def find(self, key: str, number: int, count: int) -> None:
        """Checks that `count` different events have the value with this number."""
        target = f"/events?namespace=/bench/**&attr={key}={value_of(number)}"
        events = self.read(target)
        found = [(event["attributes"][key], len(event["data"])) for event in events]
        is_whole = found == [(value_of(number), PAYLOAD_BYTES)] * count
        require(is_whole and len({event["id"] for event in events}) == count, target, events)


class Resp:
    """A connection to Redis, or to a node."""

    def __init__(self, system: Any) -> None:
        self.socket = system.connect()
        self.replies = self.socket.makefile("rb")

    def ask(self, *commands: tuple[str, ...]) -> list[Any]:
        encoded = (crowd.Resp.command(*map(str.encode, words)) for words in commands)
        self.socket.sendall(b"".join(encoded))
        return [self.reply() for _ in commands]

    def reply(self) -> Any:
        line = self.replies.readline()
        if line[:1] == b"*":
            return [self.reply() for _ in range(int(line[1:]))]
        require(line[:1] == b"$", "a Redis command", line)
        return self.replies.read(int(line[1:]) + 2)[:-2].decode()


class Backend:
    """A connection to PostgreSQL, with as much of its protocol as prepared statements need."""

    def __init__(self, postgres: Any) -> None:
        self.name: str = postgres.name
        self.socket: socket.socket = postgres.connect()
        self.messages = self.socket.makefile("rb")
        self.send((b"", struct.pack(">I", 3 << 16) + b"user\0bench\0database\0postgres\0\0"))
        self.pid = int(self.prepare("SELECT pg_backend_pid()")()[0][0])

    def processor_seconds(self) -> float:
        return time.clock_gettime(~self.pid << 3 | 2)  # as clock_getcpuclockid does

    def send(self, *messages: tuple[bytes, bytes]) -> list[list[str]]:
        """Returns the rows that arrive until the server is ready again."""
        framed = (kind + struct.pack(">I", len(body) + 4) + body for kind, body in messages)
        self.socket.sendall(b"".join(framed))
        rows: list[list[str]] = []
        while True:
            kind, length = struct.unpack(">cI", self.messages.read(5))
            body = self.messages.read(length - 4)
            require(kind != b"E", "a statement", body)
            if kind == b"Z":
                return rows
            if kind == b"D":
                rows.append(list(self.columns(body[2:])))

    @staticmethod
    def columns(rest: bytes) -> Iterator[str]:
        while rest:
            end = 4 + int.from_bytes(rest[:4], "big")
            yield rest[4:end].decode()
            rest = rest[end:]

    def prepare(self, statement: str) -> Callable[..., list[list[str]]]:
        name, sync = b"%x\0" % abs(hash(statement)), (b"S", b"")
        self.send((b"P", name + statement.encode() + b"\0\0\0"), sync)

        def execute(*values: object) -> list[list[str]]:
            texts = [str(value).encode() for value in values]
            bind = b"\0" + name + struct.pack(">HH", 0, len(texts))
            bind += b"".join(struct.pack(">I", len(text)) + text for text in texts) + b"\0\0"
            return self.send((b"B", bind), (b"E", bytes(5)), sync)

        return execute


class Run:
    """`numbered` is the script of that name, which has the servers."""

    def __init__(self, numbered: Any, folder: str, rounds: int, scale: float) -> None:
        self.numbered, self.compare = numbered, numbered.compare
        self.folder, self.rounds, self.scale = folder, rounds, scale
        self.rows: dict[str, dict[str, list[float]]] = {}
        self.writer: str = numbered.build_client("attributed", folder)

    @contextlib.contextmanager
    def new_node(self, parent: str) -> Iterator[Any]:
        node = self.compare.Weir(tempfile.mkdtemp(dir=parent))
        try:
            node.start()
            self.numbered.wait_for_answer(node)
            yield node
        finally:
            node.discard()

    def write(self, node: Any, events: int, batch: int, **values: int) -> None:
        """Returns when the events are indexed. Each key has that many different values."""
        keys = (f"{key}={count}" for key, count in values.items())
        self.numbered.output_of(self.writer, f"127.0.0.1:{node.port}", events, batch, *keys)
        stored = Http(node).wait_for_index()
        require(stored >= events, "the count of events", stored)

    def reopen(self, node: Any) -> Http:
        """After a restart, no read comes from the write buffers."""
        self.compare.restart(node)
        self.numbered.wait_for_answer(node)
        connection = Http(node)
        connection.wait_for_index()
        return connection

    def measure(self, row: str, questions: int, reads: dict[Any, Read]) -> None:
        """Each system gets the questions in the same random order. A first round warms it up."""
        order = random.Random(0).sample(range(questions), min(questions, 100_000))
        numbers = {system: itertools.cycle(order) for system in reads}

        def cost_us(system: Any, least: int = 1) -> float:
            before, end, count = system.processor_seconds(), time.monotonic() + ROUND_SECONDS, 0
            while count < least or time.monotonic() < end:
                reads[system](next(numbers[system]))
                count += 1
            return float(system.processor_seconds() - before) / count * 1e6

        for system in reads:
            wait_until_quiet(system)
            cost_us(system, STREAMS if questions == STREAMS else 1)
        table = self.compare.Table(list(reads))
        table.measure([f"{row} [processor µs]"], self.rounds, cost_us)
        self.rows |= table.rows


def measure_attribute(run: Run, node: Any, postgres: Any) -> None:
    events = scaled(SINGLE_EVENTS, run.scale)
    customers = events // MATCHES
    run.write(node, events, 1, customer=customers)
    value = f"(n % {customers})::numeric * {SCATTER} % {2**64}"
    data = run.numbered.sql_payload("random(1000000, 9999999)", "random(10000, 99999)")
    postgres.run_sql(
        "CREATE TABLE events (id bigserial PRIMARY KEY, name text NOT NULL, customer text, "
        "parent bigint, data text NOT NULL)",
        f"INSERT INTO events (name, customer, data) SELECT '/bench/' || n % {STREAMS}, "
        f"lpad(to_hex(div({value}, {2**32})::bigint), 8, '0'), {data} "
        f"FROM generate_series(0, {events - 1}) n",
        "CREATE INDEX ON events (customer)",
        "VACUUM ANALYZE",
    )
    weir, backend = run.reopen(node), Backend(postgres)
    select_rows = backend.prepare(
        "SELECT id, name, customer, data FROM events WHERE customer = $1 ORDER BY id"
    )

    def find_rows(number: int) -> None:
        rows = select_rows(value_of(number))
        found = [(customer, len(data)) for _, _, customer, data in rows]
        require(found == [(value_of(number), PAYLOAD_BYTES)] * MATCHES, "a customer", rows)

    reads = {node: lambda number: weir.find("customer", number, MATCHES), backend: find_rows}
    run.measure(f"{MATCHES} events by attribute, among {events:,}", customers, reads)


def measure_large_log(run: Run) -> None:
    """PostgreSQL would need minutes to load these events."""
    events = scaled(LARGE_EVENTS, run.scale)
    with run.new_node(run.folder) as node:
        run.write(node, events, BATCH_EVENTS, customer=events // MATCHES)
        weir = run.reopen(node)
        reads: dict[Any, Read] = {node: lambda number: weir.find("customer", number, MATCHES)}
        run.measure(f"the same among {events:,} in batches", events // MATCHES, reads)


def store_requests(weir: Http, pairs: int) -> list[str]:
    """Stores batches of requests and of their replies in turn. Returns the requests' ids."""
    ids: list[str] = []
    for first in range(0, pairs, BATCH_EVENTS):
        numbers = range(first, first + BATCH_EVENTS)
        [stored] = weir.ask("/events/requests", ({"data": payload_of(n, 0)} for n in numbers))
        counter, actor = int(stored["id"][:20]), stored["id"][20:]
        ids += (f"{counter + index:020}{actor}" for index in range(BATCH_EVENTS))
        weir.ask("/events/replies", ({"parent": ids[n], "data": payload_of(n, 1)} for n in numbers))
    return ids


def measure_parent(run: Run, node: Any, postgres: Any) -> None:
    """Adds to the events of measure_attribute."""
    singles, pairs = scaled(SINGLE_EVENTS, run.scale), scaled(REQUESTS, run.scale)
    ids = store_requests(Http(node), pairs)
    digits = "lpad(n::text, 7, '0')"
    series = f"FROM generate_series(0, {pairs - 1}) n"
    request, reply = (run.numbered.sql_payload(digits, f"'0000{kind}'") for kind in (0, 1))
    postgres.run_sql(
        f"INSERT INTO events (name, data) SELECT '/requests', {request} {series}",
        f"INSERT INTO events (name, parent, data) SELECT '/replies', {singles + 1} + n, {reply} "
        + series,
        "CREATE INDEX ON events (parent)",
        "VACUUM ANALYZE",
    )
    weir, backend = run.reopen(node), Backend(postgres)
    select_rows = backend.prepare("SELECT id, name, parent, data FROM events WHERE parent = $1")

    def find_event(number: int) -> None:
        events = weir.read(f"/events?namespace=/**&parent={ids[number]}")
        require([event["data"] for event in events] == [payload_of(number, 1)], "a parent", events)

    def find_row(number: int) -> None:
        rows = select_rows(singles + 1 + number)
        require([row[-1] for row in rows] == [payload_of(number, 1)], "a parent", rows)

    row = f"a reply by its parent, among {singles + 2 * pairs:,}"
    run.measure(row, pairs, {node: find_event, backend: find_row})


def store_versions(run: Run, node: Any, postgres: Any, redis: Any) -> None:
    """Each name gets its older events in a batch, and later its newest event."""
    weir, streams = Http(node), [Resp(node), Resp(redis)]
    for versions, name in itertools.product((range(1, VERSIONS), [VERSIONS]), range(STREAMS)):
        payloads = [payload_of(name, version) for version in versions]
        for target in (f"/events/numbered/{name}?expect=any", f"/events/plain/{name}"):
            weir.ask(target, ({"data": data} for data in payloads))
        for stream in streams:
            stream.ask(*(("XADD", f"/stream/{name}", "*", "data", data) for data in payloads))
    data = run.numbered.sql_payload("lpad(s::text, 7, '0')", "lpad(v::text, 5, '0')")
    postgres.run_sql(
        "CREATE TABLE versions (stream bigint, version bigint, data text NOT NULL, "
        "PRIMARY KEY (stream, version))",
        f"INSERT INTO versions SELECT s, v, {data} "
        f"FROM generate_series(1, {VERSIONS}) v, generate_series(0, {STREAMS - 1}) s",
        "VACUUM ANALYZE versions",
    )


def measure_newest(run: Run, node: Any, postgres: Any, redis: Any) -> None:
    store_versions(run, node, postgres, redis)
    weir, backend = run.reopen(node), Backend(postgres)
    select_rows = backend.prepare(
        "SELECT version, data FROM versions WHERE stream = $1 ORDER BY version DESC LIMIT 1"
    )

    def checked(read: Callable[[int], list[str]]) -> Read:
        def check(name: int) -> None:
            found = read(name)
            require(found == [payload_of(name, VERSIONS)], "the newest event", found)

        return check

    def by_http(target: str) -> Read:
        return checked(lambda name: [event["data"] for event in weir.read(target % name)])

    def by_resp(system: Any) -> Read:
        stream = Resp(system)

        def read(name: int) -> list[str]:
            [entries] = stream.ask(("XREVRANGE", f"/stream/{name}", "+", "-", "COUNT", "1"))
            return [fields[1] for _, fields in entries]

        return checked(read)

    others = {
        backend: checked(lambda name: [row[-1] for row in select_rows(name)]),
        redis: by_resp(redis),
    }
    for row, read in {
        "newest numbered event, `last=1`": by_http("/events/numbered/%d?last=1"),
        "newest plain event, `latest`": by_http("/events/plain/%d?latest"),
        "newest entry, `XREVRANGE COUNT 1`": by_resp(node),
    }.items():
        run.measure(row, STREAMS, {node: read} | others)


def measure_reads(run: Run) -> None:
    """These servers keep their files in memory, where single events are written quickly."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir="/dev/shm") as memory:
        os.chmod(memory, 0o711)  # PostgreSQL may run as another user
        postgres = run.numbered.Postgres(memory)
        redis = run.compare.Redis(memory, peers.redis_server(), "always")
        with run.new_node(memory) as node, run.numbered.running(postgres, redis):
            measure_attribute(run, node, postgres)
            measure_large_log(run)
            measure_parent(run, node, postgres)
            measure_newest(run, node, postgres, redis)


def measure_bulk(run: Run) -> None:
    """Each round fills an empty node, and ends when the index has caught up."""
    events, plain = scaled(BULK_EVENTS, run.scale), "without attributes"
    loads = {
        plain: {},
        "repeated values": {"type": 10, "shop": 100, "customer": min(events, 10_000)},
        "unique values": dict.fromkeys(("order", "trace", "request"), events),
    }

    def fill(load: Any) -> tuple[float, float]:
        with run.new_node(run.folder) as node:
            used, begin = node.processor_seconds(), time.monotonic()
            run.write(node, events, BATCH_EVENTS, **load.values)
            took, used = time.monotonic() - begin, node.processor_seconds() - used
            for key, count in list(load.values.items())[-1:]:
                Http(node).find(key, count - 1, events // count)
        return events / took, used / events * 1e6

    table = run.compare.Table([types.SimpleNamespace(name=n, values=v) for n, v in loads.items()])
    rate = "by load [events/s]"  # the processor time is only printed
    table.measure([rate, "by load [processor µs/event]"], run.rounds, fill)
    found = table.rows[rate]
    for name in list(loads)[1:]:
        row = f"three attributes, {name} [events/s]"
        run.rows[row] = {"weir": found[name], plain: found[plain]}
