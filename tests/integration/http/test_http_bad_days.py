#!/usr/bin/env python3
"""HTTP clients that fall silent, never end, send nonsense, or do not read: they get a clear answer,
cost little, and delay nobody."""

import contextlib
import itertools
import json
import os
import random
import re
import resource
import signal
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

from harness.certificates import Authority
from harness.raw_http import answers_in, open_tails, read_to_end, request
from harness.weir_test import REDUCED, SLOWNESS, Server
from harness.weir_test import expect, expect_equal, main, test, test_seed, wait_until

MIB = 1 << 20
HEAD = b"Host: localhost\r\n"


def refusal(server, data, status):
    """The sentence of the only answer, after which the node ends the connection."""
    with server.connect() as connection:
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.sendall(data)
        answers = answers_in(read_to_end(connection))
    expect_equal([answer[0] for answer in answers], [status], "statuses")
    return json.loads(answers[0][1])["detail"]


def expect_unharmed(server):
    """The server works, and in good time."""
    connection = server.connect()
    connection.sendall(request("POST /events/well", "Connection: close", body=b"x"))
    expect(read_to_end(connection).startswith(b"HTTP/1.1 201 "), "events are not accepted")
    connection.close()


def grown_by(server, before):
    return (server.rss_bytes() - before) / MIB


@test
def silent_clients_are_told_and_closed(folder):
    server = Server(folder)
    body = request("POST /events/a", body=b"x" * 9)
    halves = [request("GET /livez")[:-2], b"POST /ev", body[:-1]]
    connections = [server.connect(50) for _ in range(30)]
    for number, connection in enumerate(connections):
        connection.sendall(halves[number % 3])
    expect_unharmed(server)
    for connection in connections:  # after 10 s, or 30 s where the head is complete
        answers = answers_in(read_to_end(connection))
        expect_equal([answer[0] for answer in answers], [408], "statuses")
        connection.close()
    expect_unharmed(server)


@test
def heads_without_end_are_refused(folder):
    server = Server(folder)
    begin = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n"
    for head, word in (
        (b"A: b\r\n" * 200 + b"\r\n", "100 headers"),
        (b"A: b\r\n" * 100000, "65536 bytes"),
        (b"A: " + b"b" * MIB, "65536 bytes"),
        (b"A" * MIB, "65536 bytes"),
    ):
        said = refusal(server, begin + head, 431)
        expect(word in said, f"{word} is not said", said)
    said = refusal(server, b"GET /" + b"a" * MIB, 431)
    expect("65536 bytes" in said, "the limit is not said", said)
    expect_unharmed(server)


@test
def ambiguous_requests_are_refused(folder):
    server = Server(folder)
    chunked = "Transfer-Encoding: chunked"
    smuggled = b"0\r\n\r\n" + request("POST /events/smuggled", body=b"x")
    for headers in (
        ["Content-Length: 5", chunked],
        [chunked, "Content-Length: 5"],
        ["Content-Length: 5", "Content-Length: 6"],
        ["Content-Length: 5, 6"],
        ["Content-Length: +5"],
        ["Content-Length: 99999999999999999999999"],
        ["Transfer-Encoding: chunked, gzip"],
        ["Transfer-Encoding: gzip"],
        ["Transfer-Encoding : chunked"],
        ["Host: other"],
        ["A: b", " Content-Length: 5"],
    ):
        refusal(server, request("POST /events/a", *headers) + smuggled, 400)
    expect_equal(server.status()["events"], 0, "events")
    expect_unharmed(server)


@test
def raw_utf8_and_bare_line_feeds_are_accepted(folder):
    server = Server(folder)
    server.produce("/Köln", "wanted", options=("--attr", "city=Köln"))
    server.produce("/Köln", "other")
    with server.connect() as connection:
        connection.sendall(
            "GET /events/Köln?attr=city=Köln HTTP/1.1\nHost: localhost\n"
            "Accept: application/json\n\nGET /livez HTTP/1.0\n\n".encode()
        )
        received = read_to_end(connection).decode()
    expect_equal(re.findall(r"HTTP/1.1 (\d+)", received), ["200", "200"], "statuses")
    expect_equal(re.findall(r'"data":"(\w+)"', received), ["wanted"], "events")


@test
def bodies_that_are_too_large_are_refused(folder):
    server = Server(folder)
    large = b"x" * (80 * MIB)
    asking = [f"Content-Length: {len(large)}", "Expect: 100-continue"]
    chunks = b"%x\r\n%s\r\n" % (MIB, large[:MIB]) * 3 + b"0\r\n\r\n"
    before = server.rss_bytes()
    for asked in (
        request("POST /events/a", body=large),
        request("POST /events/a", body=large[: MIB + 1]),
        request("POST /events/a", *asking),
        request("POST /events/a", "Transfer-Encoding: chunked") + chunks,
    ):
        with server.connect(30) as connection:
            connection.sendall(asked)  # everything, before it reads
            answer = connection.recv(1 << 16)
        expect(answer.startswith(b"HTTP/1.1 413 "), "no clear answer", answer)
        expect(b"the maximum is" in answer or b"longer than" in answer, "no limit", answer)
    with server.connect(30) as connection:
        head, body = request("POST /events/a", body=large).split(b"\r\n\r\n")
        connection.sendall(head + b"\r\n\r\n")
        answer = connection.recv(1 << 16)
        expect(answer.startswith(b"HTTP/1.1 413 "), "no answer before the body", answer)
        connection.sendall(body)  # as a client does that looks for an answer only afterwards
        expect_equal(connection.recv(1 << 16), b"", "what follows")
    expect(REDUCED or grown_by(server, before) < 32, "memory has grown", grown_by(server, before))
    expect_unharmed(server)


@test
def pipelined_requests_are_answered_in_order(folder):
    server = Server(folder)
    count = 500
    parts = []
    for number in range(count):
        parts.append(request(f"POST /events/a/{number}", body=str(number).encode()))
        parts.append(request(f"GET /events/a/{number}", "Accept: application/json"))
        parts.append(request("GET /nothing"))
    parts.append(request("GET /livez", "Connection: close"))
    with server.connect(60) as connection:
        connection.sendall(b"".join(parts))
        received = read_to_end(connection).decode()
    statuses = [int(status) for status in re.findall(r"HTTP/1.1 (\d+)", received)]
    expect_equal(statuses, [201, 200, 404] * count + [200], "statuses")
    data = re.findall(r'"data":"(\d+)"', received)
    expect_equal(data, [str(number) for number in range(count)], "what was read behind each")


@test
def random_bytes_break_nothing(folder):
    server = Server(folder)
    seed = test_seed(1)
    chance = random.Random(seed)
    good = [
        request("POST /events/a?attr=k=v", "Content-Type: text/plain", body=b"x" * 20),
        request("GET /events?namespace=/a&limit=1", "Accept: text/event-stream"),
        request("POST /events/a", "Transfer-Encoding: chunked") + b"3\r\nabc\r\n0\r\n\r\n",
    ]
    for _ in range(30 if REDUCED else 300):
        with server.connect() as connection, contextlib.suppress(BrokenPipeError):
            data = bytearray(b"".join(chance.choices(good, k=3)))
            for _ in range(chance.randrange(1, 4)):
                data[chance.randrange(len(data))] = chance.randrange(256)
            connection.sendall(data)
            connection.shutdown(socket.SHUT_WR)
            read_to_end(connection)
    expect(server.process.is_running(), f"the server ended; seed {seed}")
    expect_unharmed(server)


@test
def idle_tails_cost_little(folder):
    count = 200 if REDUCED else 4000
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    server = Server(folder, memory=1024)
    server.produce_lines("/a", map(str, range(100)))
    tails = open_tails(server, 50)  # what the first ones cost once
    for headers in ([], ["Accept: text/event-stream"]):
        before = server.rss_bytes()
        tails += open_tails(server, count, *headers)
        each = (server.rss_bytes() - before) / count
        expect(REDUCED or each <= 16 * 1024, f"a tail costs {each:.0f} bytes", headers)
    before = server.rss_bytes()
    server.produce_lines("/a", ["wake up"])
    for tail in tails:
        received = b""
        while b"wake up" not in received:
            received += tail.recv(1 << 16)
    each = (server.rss_bytes() - before) / len(tails)
    expect(REDUCED or each <= 1024, f"an event leaves {each:.0f} bytes at each tail")
    expect_unharmed(server)
    for tail in tails:
        tail.close()
    wait_until(lambda: server.status()["connections"] == 1, "the tails to be gone", 30)


@test
def clients_that_never_read_hold_nobody_up(folder):
    server = Server(folder)
    lines = ["x" * 1000] * (2000 if REDUCED else 20000)
    server.produce_lines("/a", lines)
    server.events("--last", "1")
    before = server.rss_bytes()
    silent = []
    for number in range(100):
        connection = server.connect()
        accept = ("application/x-ndjson", "application/json", "text/event-stream")[number % 3]
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.sendall(request("GET /events?from=beginning", f"Accept: {accept}"))
        silent.append(connection)
    flood = request("GET /events?last=1000") * 1000
    for _ in range(10):
        connection = server.connect()
        connection.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while connection.send(flood):
                pass
        silent.append(connection)
    expect_equal(len(server.produce_lines("/b", ["y"] * 100, seconds=10)), 100, "ids")
    expect_unharmed(server)
    grown = grown_by(server, before)
    expect(grown < 160 * (4 if REDUCED else 1), f"memory has grown by {grown:.0f} MiB")
    for connection in silent:
        connection.close()
    wait_until(lambda: server.status()["connections"] == 1, "them to be gone", 30 * SLOWNESS)


def expect_told_of_stop(received: bytes, who: str) -> None:
    answers = [(status, json.loads(body)["type"]) for status, body in answers_in(received)]
    expect_equal(answers, [(503, "urn:weir:shutting_down")], f"the answers to {who}")
    expect(b"Connection: close\r\n" in received, f"{who} is not told of the close", received)


def use_once(connection: socket.socket) -> socket.socket:
    connection.sendall(request("HEAD /livez"))
    expect(connection.recv(1 << 16).endswith(b"\r\n\r\n"), "the answer is not whole")
    return connection


@test
def a_stop_refuses_requests_that_cross_the_close(folder: str) -> None:
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "IP:127.0.0.1")[:2]
    server = Server(folder, "--tls-certificate", certificate, "--tls-key", key, "--io-threads=3")
    context = ssl.create_default_context(cafile=authority.file)
    late = request("POST /events/late", body=b"x")
    connections = {
        "idle": use_once(server.connect()),
        "fresh": server.connect(),
        "idle TLS": use_once(context.wrap_socket(server.connect(), server_hostname="127.0.0.1")),
        "fresh TLS": context.wrap_socket(server.connect(), server_hostname="127.0.0.1"),
        "half a head": server.connect(),
    }
    connections["half a head"].sendall(late[:20])
    redis = server.connect()
    redis.sendall(b"*1\r\n$4\r\nPING\r\n")
    expect_equal(redis.recv(100), b"+PONG\r\n")
    server.process.signal(signal.SIGTERM)
    expect_equal(read_to_end(redis), b"", "what another protocol gets")
    for name, connection in connections.items():
        first = connection.recv(1)
        with contextlib.suppress(OSError):
            connection.sendall(late[20:] if name == "half a head" else late)
        expect_told_of_stop(first + read_to_end(connection), name)
    expect_equal(server.process.wait(5), 0, "exit status")
    expect_equal(server.start().events("-n", "/late"), [], "the stored events")


@test
def a_stop_answers_a_request_that_ends_a_slow_handshake(folder: str) -> None:
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "IP:127.0.0.1")[:2]
    server = Server(folder, "--tls-certificate", certificate, "--tls-key", key, "--io-threads=1")
    context = ssl.create_default_context(cafile=authority.file)
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
    idle, slow = use_once(server.connect()), server.connect()
    while True:
        with contextlib.suppress(ssl.SSLWantReadError):
            tls.do_handshake()
            break
        slow.sendall(outgoing.read())
        incoming.write(slow.recv(1 << 16))
    tls.write(request("POST /events/late", body=b"x"))  # it waits with the last handshake message
    server.process.signal(signal.SIGTERM)
    expect_told_of_stop(read_to_end(idle), "idle")
    slow.sendall(outgoing.read())
    incoming.write(read_to_end(slow))
    received = b""
    with contextlib.suppress(ssl.SSLWantReadError):
        while piece := tls.read():
            received += piece
    expect_told_of_stop(received, "slow")
    expect_equal(server.process.wait(5), 0, "exit status")
    expect_equal(server.start().events("-n", "/late"), [], "the stored events")


@test
def a_stop_answers_connections_that_were_not_accepted_yet(folder: str) -> None:
    server = Server(folder, "--io-threads=3")
    server.process.signal(signal.SIGSTOP)
    connections = [server.connect() for _ in range(300)]
    for number, connection in enumerate(connections):
        connection.sendall(request("POST /events/a", "Connection: close", body=b"%d" % number))
    server.process.signal(signal.SIGTERM)
    server.process.signal(signal.SIGCONT)
    stored = []
    for number, connection in enumerate(connections):
        with connection:
            received = read_to_end(connection)
        if received.startswith(b"HTTP/1.1 201 "):
            stored.append(number)
        else:
            expect_told_of_stop(received, f"connection {number}")
    expect_equal(server.process.wait(5), 0, "exit status")
    expect_equal(sorted(int(each["data"]) for each in server.start().events("-n", "/a")), stored)


def produce_until_refused(server: Server, name: str, headers: list[str], stored: list[str]) -> None:
    """Fails if a request gets no answer. A connection that is refused has carried no request."""
    connection = None
    for number in itertools.count():
        try:
            connection = connection or server.connect()
        except ConnectionRefusedError:
            return
        connection.sendall(request(f"POST /events/{name}", *headers, body=b"%d" % number))
        received = b""
        while not received.endswith(b"}\n"):
            piece = connection.recv(1 << 16)
            expect(piece, f"request {number} of {name} got no answer", received)
            received += piece
        if received.startswith(b"HTTP/1.1 201 "):
            stored.append(str(number))
        else:
            expect_told_of_stop(received, name)
        if b"Connection: close\r\n" in received:
            connection.close()
            connection = None


@test
def a_stop_under_load_answers_every_request(folder: str) -> None:
    server = Server(folder, "--io-threads=3")
    for run in range(5):
        stored: dict[str, list[str]] = {f"{run}/{number}": [] for number in range(16)}
        headers = itertools.cycle([[], ["Connection: close"]])
        with ThreadPoolExecutor(len(stored)) as pool:
            calls = [
                pool.submit(produce_until_refused, server, name, next(headers), stored[name])
                for name in stored
            ]
            try:
                wait_until(lambda lists=stored: all(lists.values()), "each client has produced")
            finally:
                server.stop()
        for call in calls:
            call.result()
        events = server.start().events("-n", f"/{run}/*")
        for name, numbers in stored.items():
            found = [each["data"] for each in events if each["namespace"] == f"/{name}"]
            expect_equal(found, numbers, f"the events of {name}")


if __name__ == "__main__":
    main()
