#!/usr/bin/env python3
"""A link makes progress on a line that is cut long before it has carried a whole produce."""

import contextlib
import json
import pathlib
import random
import socket
from http.client import HTTPConnection

from harness.cluster import Cluster, Member
from harness.fault_proxy import FaultProxy, Flow, Pair
from harness.link_tools import (
    SECONDS,
    data,
    link,
    produce_numbered,
    start,
    wait_for,
    wait_for_state,
)
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until
from harness.wire import R_PRODUCED, Connection, event


class ShortLine(FaultProxy):
    """Like 64 kbit/s that drop every few seconds, but faster. A cut ends all connections."""

    def __init__(self, bytes_per_cut: int, *nodes: Server) -> None:
        self.bytes_per_cut = bytes_per_cut
        self.left = bytes_per_cut
        self.cuts = 0
        super().__init__()
        for number, node in enumerate(nodes):
            self.add(number)
            self.set_target(number, node.port)
            self.rule(None, number, bytes_per_second=200_000)
            self.rule(number, None, bytes_per_second=200_000)

    def _move_flow(self, pair: Pair, flow: Flow, now: float) -> float | None:
        before = flow.size
        due = super()._move_flow(pair, flow, now)
        self.left -= before - flow.size
        if self.left <= 0:
            self.left = self.bytes_per_cut
            self.cuts += 1
            self.cut_all()
        return due


def texts(count: int, prefix: str = "") -> list[str]:
    chance = random.Random(prefix)
    return [f"{prefix}{n} {chance.randbytes(20).hex()}" for n in range(count)]


def produce_together(node: Server, namespace: str, lines: list[str]) -> None:
    with Connection(node) as client:
        events = [event(namespace, line.encode()) for line in lines]
        expect_equal(client.produce(*events)[0], R_PRODUCED)


def transact(node: Server, namespace: str, lines: list[str]) -> None:
    part = {"namespace": namespace, "expect": "any", "events": [{"data": x} for x in lines]}
    node.weir("transact", "-", "--timeout", f"{SECONDS}s", stdin=json.dumps(part))


def safe_points(node: Server, pattern: str) -> list[int]:
    """The number of events that a reader has at each place where it may commit."""
    found, count = set(), 0
    with contextlib.closing(HTTPConnection("127.0.0.1", node.port, timeout=SECONDS)) as http:
        path = f"/events?namespace={pattern}&safe-points=1"
        http.request("GET", path, headers={"Accept": "application/x-ndjson"})
        for line in map(json.loads, http.getresponse()):
            count += "id" in line
            if line.get("mark") in ("safe", "end"):
                found.add(count)
    return sorted(found)


@test
def lines_are_separate_produces_and_are_copied_bit_by_bit(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    lines = texts(1500)
    site.produce_lines("/sales/a", lines)
    points = safe_points(site, "/sales/a")
    expect(all(b - a <= 64 for a, b in zip([0, *points], points)), "lines wait", points)
    site.weir("produce", "-n", "/one", *(f"-d{n}" for n in range(200)))
    expect_equal(safe_points(site, "/one"), [200])
    with contextlib.closing(ShortLine(30_000, hub)) as line:
        link(site, [line.ports[0]], "--send", "/sales/**")
        wait_for(hub, "/sales/a", lines)
        expect(len(safe_points(hub, "/sales/a")) > 5, "too few transactions")


@test
def old_events_with_a_time_to_live_cross_although_the_link_asks_for_their_age(folder: str) -> None:
    site, hub = start(folder, "site"), Member(folder, env=adjustable_env(folder))
    set_clock_offset(hub.env, -3600)
    wait_until(hub.start_with().may_produce, "the hub", SECONDS)
    lines = texts(1500)
    hub.weir("produce", "-n", "/prices/a", "--ttl", "3h", "--lines", "-", stdin="\n".join(lines))
    with contextlib.closing(ShortLine(30_000, hub)) as line:
        link(site, [line.ports[0]], "--receive", "/prices/**")
        wait_for(site, "/prices/a", lines)
        expect(line.cuts > 1, "the line was hardly cut", line.cuts)
    expect_equal({round(copy["ttl_ms"] / 3600_000) for copy in site.events("-n", "/prices/a")}, {2})


@test
def a_large_produce_and_a_transaction_cross_whole_in_both_directions(folder: str) -> None:
    """Without a prefix, the first run compares samples, and the copies come back as echoes."""
    site, hub = start(folder, "site"), start(folder, "hub")
    sold, priced = texts(1000, "sold"), texts(1500, "priced")
    produce_together(site, "/x/sold", sold)
    transact(hub, "/x/priced", priced)
    with contextlib.closing(ShortLine(20_000, hub)) as line:
        link(site, [line.ports[0]], "--send", "/x/*", "--receive", "/x/*", "--heartbeat", "5m")
        wait_for(hub, "/x/sold", sold)
        wait_for(site, "/x/priced", priced)
        hub.produce("/x/last", "after the echoes")
        wait_for(site, "/x/last", ["after the echoes"])
        expect(line.cuts > 15, "the line was hardly cut", line.cuts)
    for node in site, hub:
        expect_equal((safe_points(node, "/x/sold"), data(node, "/x/sold")), ([1000], sold))
        expect_equal((safe_points(node, "/x/priced"), data(node, "/x/priced")), ([1500], priced))


@test
def whole_chunks_of_a_cut_delivery_count(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    lines = texts(3000)
    produce_together(hub, "/a", lines)
    with contextlib.closing(ShortLine(20_000, hub)) as line:
        link(site, [line.ports[0]], "--receive", "**", "--receive-into", "/hub")
        wait_for(site, "/hub/a", lines)
    expect_equal(safe_points(site, "/hub/a"), [3000])


@test
def an_upload_outlasts_the_death_of_its_node_and_of_its_link(folder: str) -> None:
    with Cluster(folder, 3) as hub:
        site = start(folder, "site")
        produce_numbered(hub[1], "/voters")
        token = pathlib.Path(folder, "token")
        rights = ("--link", "shop", "--produce", "/shop/**")
        token.write_text(hub[1].weir("access", "add", "shop", *rights).stdout, "ascii")
        options = ("--send", "/a", "--send-into", "/shop", "--remote-token-file", str(token))
        lines = texts(1500)
        transact(site, "/a", lines)
        with contextlib.closing(ShortLine(30_000, *hub.nodes.values())) as line:
            ports = list(line.ports.values())
            process = link(site, ports, *options)
            wait_until(lambda: line.cuts >= 4, "some pieces", SECONDS)
            process.kill()
            link(site, ports, *options)
            wait_until(lambda: line.cuts >= 8, "further pieces", SECONDS)
            pair = wait_until(lambda: list(line.pairs), "a connection", SECONDS)[0]
            hub[pair.node + 1].kill()
            node = hub.running()[0]
            wait_for(node, "/shop/a", lines)
        expect_equal(safe_points(node, "/shop/a"), [1500])


def resume(length: int) -> bytes:
    """Announces a request with the id 9, and with a hash that fits no bytes."""
    return b"\x94\xcc\x82\x09\xce" + length.to_bytes(4, "big") + b"\xc4\x10" + bytes(16)


def send(client: socket.socket, *messages: bytes) -> None:
    client.sendall(b"".join(len(each).to_bytes(4, "big") + each for each in messages))


def receive_until(client: socket.socket, words: bytes) -> None:
    received = b""
    while words not in received:
        more = client.recv(4096)
        expect(more, f"the node has not said {words!r}", received)
        received += more


HELLO = b"\x96\x01\x01\x01\x01\xa0\x00"
PIECE = b"\x93\xcc\x84\x09\xc4\x02ab"


@test
def bad_pieces_end_only_their_connection(folder: str) -> None:
    node = start(folder, "node")
    for messages, words in (
        ([PIECE], b"belongs to no request"),
        ([resume(0)], b"belongs to no request"),
        ([resume(1), PIECE], b"belongs to no request"),
        ([resume(2), PIECE], b"not the numbered request"),
        ([resume(2**31)], b"piece: the length"),
    ):
        with node.connect() as client:
            send(client, HELLO, *messages)
            receive_until(client, words)
    node.produce("/a", "still served")


@test
def a_node_without_room_for_pieces_gets_whole_transactions(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    with hub.connect() as client:
        send(client, HELLO, resume(16 << 20), resume(1))
        receive_until(client, b"no room for pieces")
    lines = texts(500)
    produce_together(site, "/a", lines)
    with contextlib.closing(ShortLine(10_000, hub)) as line:
        link(site, [line.ports[0]], "--send", "/a", "--send-into", "/shop")
        wait_for_state(hub, "stuck", "copying keeps failing")
        line.bytes_per_cut = 10**9
        wait_for(hub, "/shop/a", lines)


if __name__ == "__main__":
    main()
