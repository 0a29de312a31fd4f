"""Thousands of readers in one process, for tests/bench/readers, in four protocols.

The data of each event ends with a serial number. A reader knows the numbers that it must get, and
searches the received bytes for them, so one check serves all protocols.
"""

import dataclasses
import re
import select
import socket
import struct
import urllib.parse
from collections.abc import Iterable, Sequence
from typing import Any

SERIAL = re.compile(rb"~(\d{9})!")
SERIAL_BYTES = 11
PAYLOAD_BYTES = 100


class Failure(Exception):
    """A server gave a wrong answer, or none in time."""


@dataclasses.dataclass
class Event:
    name: str
    serial: int
    size: int = PAYLOAD_BYTES
    user: str = ""  # the value of the attribute `user`
    ttl_ms: int = 0

    def data(self) -> bytes:
        return (b"~%09d!" % self.serial).rjust(self.size, b"x")


@dataclasses.dataclass
class Query:
    """The options of a read."""

    patterns: Sequence[str]
    user: str = ""
    start: bytes = b""  # the id of the first event; empty: only new events
    is_stable: bool = False
    is_latest: bool = False
    durable: str = ""  # the name of a durable subscription


def pack(value: Any) -> bytes:
    """Encodes a value as MessagePack. Arrays and maps must have fewer than 16 elements."""
    if value is None or value is True:
        return b"\xc3" if value else b"\xc0"
    if isinstance(value, int):
        return bytes([value]) if value < 128 else struct.pack(">BI", 0xCE, value)
    if isinstance(value, str):
        return (bytes([0xA0 + len(value)]) if len(value) < 32 else
                bytes([0xD9, len(value)])) + value.encode()  # fmt: skip
    if isinstance(value, bytes):
        return (bytes([0xC4, len(value)]) if len(value) < 256 else
                struct.pack(">BI", 0xC6, len(value))) + value  # fmt: skip
    if isinstance(value, dict):
        return bytes([0x80 + len(value)]) + b"".join(pack(k) + pack(v) for k, v in value.items())
    return bytes([0x90 + len(value)]) + b"".join(map(pack, value))


def receive_until(connection: socket.socket, end: bytes, count: int = 1) -> bytes:
    """Receives until the regular expression has matched `count` times."""
    received = b""
    while len(re.findall(end, received, re.DOTALL)) < count:
        piece = connection.recv(1 << 18)
        if not piece:
            raise Failure(f"the server closed a connection after {received[-200:]!r}")
        received += piece
    return received


class Protocol:
    """The bytes that readers and the producer send. `server` has `connect()` and `token`."""

    name = ""
    subscribed = b""  # a regular expression for the confirmation of a read

    def __init__(self, server: Any) -> None:
        self.server = server
        self.producer: Any = None

    def subscribe(self, query: Query) -> bytes:
        raise NotImplementedError

    def respond(self, query: Query, received: bytes) -> bytes:
        """Returns the bytes that a reader sends after it has received an event."""
        return b""

    def produce(self, events: Sequence[Event]) -> bytes:
        """Sends the events at once, and returns the acknowledgements."""
        raise NotImplementedError


class Native(Protocol):
    name = "native"
    subscribed = rb"\0\0\0.[\x93-\x97][\x44\x4a]\x02"  # SUBSCRIBED or ATTACHED
    FEATURES = 8 | 16 | 32  # NUMBERS, GONE, ACCOUNTED: without LZ4, serial numbers are visible

    @staticmethod
    def frame(*elements: Any) -> bytes:
        message = pack(elements)
        return struct.pack(">I", len(message)) + message

    def hello(self) -> bytes:
        token = [self.server.token_bytes()] if self.server.token else []
        return self.frame(1, 1, 1, 1, "readers", self.FEATURES, *token)

    def subscribe(self, query: Query) -> bytes:
        options: dict[int, Any] = {
            1: [[0, pattern] for pattern in query.patterns],
            2: [3, query.start] if query.start else [1],
            7: int(query.is_stable),
        }
        if query.is_latest:
            options |= {2: [0], 23: True}
        if query.user:
            options[11] = [["user", query.user.encode()]]
        if query.durable:
            return self.hello() + self.frame(13, 2, None, query.durable, {**options, 10: True})
        return self.hello() + self.frame(4, 2, None, options)

    def respond(self, query: Query, received: bytes) -> bytes:
        if not query.durable:
            return b""
        slices = re.findall(rb"\x95\x54\x02\xc0.\xc4.(..).{6}(.{8})", received, re.DOTALL)
        ids = (counter + actor for actor, counter in slices)
        return b"".join(self.frame(14, 3, None, 2, event_id, b"") for event_id in ids)  # ACK

    def encode(self, events: Sequence[Event]) -> bytes:
        def encode_one(event: Event) -> bytes:
            attributes: list[Any] = ["user", event.user] if event.user else []
            attributes += ["$ttl", struct.pack(">Q", event.ttl_ms)] if event.ttl_ms else []
            return pack([event.name, event.data(), *([attributes] if attributes else [])])

        return self.frame(3, 2, None, len(events), b"".join(map(encode_one, events)))

    def send(self, request: bytes) -> bytes:
        """Sends a PRODUCE, and returns the id of its first event."""
        if not self.producer:
            self.producer = self.server.connect()
            self.producer.sendall(self.hello() + self.frame(2, 9))
            receive_until(self.producer, rb"\x93\x42\x09")  # PONG
        self.producer.sendall(request)
        answer = receive_until(self.producer, rb"[\x95-\x97][\x43\x48]\x02")  # PRODUCED or ERROR
        if not (produced := re.search(rb"\x97\x43\x02.*\xc4\x0a(.{10})", answer, re.DOTALL)):
            raise Failure(f"a produce was answered with {answer!r}")
        return produced[1]

    def produce(self, events: Sequence[Event]) -> bytes:
        return self.send(self.encode(events))


class EventStream(Native):
    """Reads server-sent events, and produces with the native protocol."""

    name = "event streams"
    subscribed = rb"HTTP/1.1 200 "

    def subscribe(self, query: Query) -> bytes:
        start = "%d.%d" % struct.unpack(">QH", query.start) if query.start else "end"
        query = urllib.parse.urlencode(
            {"namespace": query.patterns, "from": start, "on-gone": "continue"}, doseq=True
        )
        token = f"Authorization: Bearer {self.server.token}\r\n" if self.server.token else ""
        return (f"GET /events?follow&{query} HTTP/1.1\r\nHost: localhost\r\n{token}"
                "Accept: text/event-stream\r\n\r\n").encode()  # fmt: skip


class Resp(Protocol):
    """Blocked XREADs. The patterns must be the names of keys that are still empty."""

    name = "`XREAD`"
    subscribed = rb"\+PONG"

    @staticmethod
    def command(*words: bytes) -> bytes:
        return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)

    def greet(self) -> bytes:
        token = self.server.token.encode()
        return (self.command(b"AUTH", token) if token else b"") + self.command(b"PING")

    def read_after(self, query: Query, entry: bytes) -> bytes:
        keys = [pattern.encode() for pattern in query.patterns]
        return self.command(b"XREAD", b"BLOCK", b"0", b"STREAMS", *keys, *[entry] * len(keys))

    def subscribe(self, query: Query) -> bytes:
        return self.greet() + self.read_after(query, b"0")

    def respond(self, query: Query, received: bytes) -> bytes:
        entries = re.findall(rb"\r\n(\d+-\d+)\r\n", received)  # a large entry has none at its end
        return self.read_after(query, entries[-1] if entries else b"$")

    def produce(self, events: Sequence[Event]) -> bytes:
        if not self.producer:
            self.producer = self.server.connect()
            self.producer.sendall(self.greet())
            receive_until(self.producer, self.subscribed)
        adds = (self.command(b"XADD", e.name.encode(), b"*", b"d", e.data()) for e in events)
        self.producer.sendall(b"".join(adds))
        return receive_until(self.producer, rb"\d-\d+\r\n", len(events))


class Nats(Protocol):
    """Core subscriptions, and pipelined publishes that a stream acknowledges."""

    name = "core subscriptions"
    subscribed = rb"PONG"

    @staticmethod
    def subject(pattern: str) -> bytes:
        return pattern[1:].replace("/", ".").replace("**", ">").encode()

    def subscribe(self, query: Query) -> bytes:
        subjects = enumerate(map(self.subject, query.patterns))
        return b"".join(b"SUB %s %d\r\n" % (subject, n) for n, subject in subjects) + b"PING\r\n"

    def produce(self, events: Sequence[Event]) -> bytes:
        if not self.producer:
            self.producer = self.server.connect()
            self.producer.sendall(b"SUB stored 1\r\n")
        publish = b"PUB %s stored %d\r\n%s\r\n"
        self.producer.sendall(
            b"".join(publish % (self.subject(e.name), e.size, e.data()) for e in events)
        )
        return receive_until(self.producer, rb'"seq":', len(events))


@dataclasses.dataclass
class Reader:
    protocol: Protocol
    query: Query
    connection: socket.socket
    leaves: bool  # it closes its connection when it has the expected events; others may follow
    expected: list[bytes] = dataclasses.field(default_factory=list)
    last: bytes = b""  # the end of the received bytes


class Crowd:
    """Readers, each with a connection. They read only during calls of this class."""

    def __init__(self) -> None:
        self.readers: dict[int, Reader] = {}  # by file descriptor
        self.poller = select.epoll()
        self.missing = 0  # events, of all readers

    def add(self, protocol: Protocol, query: Query, leaves: bool = False) -> Reader:
        reader = Reader(protocol, query, protocol.server.connect(), leaves)
        reader.connection.sendall(protocol.subscribe(query))
        self.readers[reader.connection.fileno()] = reader
        self.poller.register(reader.connection, select.EPOLLIN)
        return reader

    def add_tails(self, tails: Iterable[tuple[Protocol, Query]]) -> list[Reader]:
        """Adds readers of new events, and waits until the servers have confirmed all of them."""
        readers = [self.add(protocol, query) for protocol, query in tails]
        for reader in readers:
            receive_until(reader.connection, reader.protocol.subscribed)
        return readers

    def expect(self, reader: Reader, serials: list[bytes]) -> None:
        reader.expected += serials
        self.missing += len(serials)

    def receive(self, reader: Reader) -> None:
        piece = reader.connection.recv(1 << 18)
        if not piece:
            raise Failure(f"the server closed {reader.query} after {reader.last!r}")
        received = reader.last[1 - SERIAL_BYTES :] + piece
        reader.last = received[-200:]
        serials = SERIAL.findall(received)[: len(reader.expected) if reader.leaves else None]
        if not serials:
            return
        if serials != reader.expected[: len(serials)]:
            raise Failure(f"{reader.query} got {serials[:3]}..., not {reader.expected[:3]}...")
        del reader.expected[: len(serials)]
        self.missing -= len(serials)
        if reader.leaves and not reader.expected:
            del self.readers[reader.connection.fileno()]
            reader.connection.close()
        elif response := reader.protocol.respond(reader.query, received):
            reader.connection.sendall(response)

    def poll(self, seconds: float) -> bool:
        ready = self.poller.poll(seconds)
        for descriptor, _ in ready:
            self.receive(self.readers[descriptor])
        return bool(ready)

    def wait(self) -> None:
        """Reads until each reader has its expected events."""
        while self.missing > 0:
            self.poll(1)

    def check_silence(self) -> None:
        """Fails if a reader has been sent a further event."""
        while self.poll(0):
            pass


def serials_of(numbers: Iterable[int]) -> list[bytes]:
    return [b"%09d" % number for number in numbers]
