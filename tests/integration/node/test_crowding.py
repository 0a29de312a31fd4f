#!/usr/bin/env python3
"""Clients compete for memory and connections: none delays or locks out another, and a client that
is refused is told why."""

import contextlib
import json
import resource
import select
import signal
import ssl

from harness import wire
from harness.certificates import Authority
from harness.raw_http import answers_in, open_tails, read_to_end, request
from harness.resp_client import encode
from harness.weir_test import REDUCED, Server, Skip
from harness.weir_test import expect, expect_equal, main, run_weir, test, wait_until

MIB = 1 << 20
LINE = json.dumps({"data": "x" * 9987}).encode() + b"\n"  # 10,000 bytes


def post_lines(count, query=""):
    line = f"POST /events/a{query}"
    return request(line, "Content-Type: application/x-ndjson", body=LINE * count)


def produce_frame(number, count):
    events = wire.event("/a", b"x" * 10000) * count
    message = wire.pack([wire.PRODUCE, number, None, count, events])
    return len(message).to_bytes(4, "big") + message


def begin(connection, data):
    """Sends the beginning of a request, and waits until the node has read it."""
    connection.sendall(data)
    ends = {f"{connection.getsockname()[1]:04X}", f"{connection.getpeername()[1]:04X}"}

    def is_read():
        with open("/proc/net/tcp", encoding="ascii") as table:
            rows = [line.split() for line in table]
        ours = [row for row in rows if {row[1][-4:], row[2][-4:]} == ends]
        return all(int(row[4].replace(":", ""), 16) == 0 for row in ours)

    wait_until(is_read, "the node to read")
    return connection


def status_of(connection):
    return int(connection.recv(1 << 16).split()[1])


def ask(server, data):
    with server.connect() as connection:
        connection.sendall(data)
        return status_of(connection)


def expect_produced(server, count):
    with wire.Connection(server) as connection:
        connection.send_bytes(produce_frame(7, count))
        expect_equal(connection.receive()[0], wire.R_PRODUCED, "the answer to a produce")


@test
def announced_bytes_cost_nothing(folder):
    server = Server(folder)
    post, frame = post_lines(1500), produce_frame(7, 1500)
    posts = [begin(server.connect(), post[:200]) for _ in range(20)]
    natives = [wire.Connection(server) for _ in range(20)]
    for native in natives:
        begin(native.socket, frame[:20])
    for count in (10, 100, 900):
        expect_equal(ask(server, post_lines(count)), 201, "status")
        expect_produced(server, count)
    posts[0].sendall(post[200:])
    expect_equal(status_of(posts[0]), 201, "the status of a request that had paused")
    natives[0].send_bytes(frame[20:])
    expect_equal(natives[0].receive()[0], wire.R_PRODUCED, "the answer to one that had paused")


@test
def a_slow_upload_beyond_the_budget_and_ordinary_ones_all_succeed(folder):
    server = Server(folder)
    post = post_lines(900)
    slow = begin(server.connect(), post[: 8 * MIB])
    for count in (10, 100):
        expect_equal(ask(server, post_lines(count)), 201, "status")
        expect_produced(server, count)
    slow.sendall(post[8 * MIB :])
    expect_equal(status_of(slow), 201, "the status of the slow upload")


@test
def the_slowest_upload_gets_503_when_memory_runs_out(folder):
    server = Server(folder)
    post = post_lines(900)
    slow = begin(server.connect(), post[: 8 * MIB])
    expect_equal(ask(server, post), 201, "the status of the fast upload")
    slow.sendall(post[8 * MIB :])  # as a client does that reads only afterwards
    [(status, body)] = answers_in(read_to_end(slow))
    expect_equal((status, json.loads(body)["type"]), (503, "urn:weir:busy"), "the answer")
    expect(b"slowest" in body, "the cause is not named", body)
    expect_equal(server.status()["events"], 900, "events")


@test
def the_slowest_produce_gets_busy_and_none_overtakes_it(folder):
    server = Server(folder)
    frame = produce_frame(8, 900)
    slow = wire.Connection(server)
    slow.produce(wire.event("/a"))
    begin(slow.socket, frame[: 8 * MIB])
    expect_produced(server, 900)
    refusal = slow.expect_error(slow.receive(), wire.BUSY)
    expect_equal(refusal[1], 8, "the id of the refused request")
    with contextlib.suppress(wire.Closed):
        slow.send_bytes(frame[8 * MIB :] + produce_frame(9, 1))
    expect_equal([reply[1] for reply in slow.expect_closed()], [0], "ids of later answers")
    expect_equal(server.status()["events"], 901, "events")


@test
def a_fast_upload_does_not_wait_for_a_queue_of_slow_ones(folder):
    server = Server(folder)
    post = post_lines(100)
    slow = [begin(server.connect(), post[:200]) for _ in range(60)]
    for connection in slow:
        connection.send(post[200:300000])
    expect_equal(ask(server, post), 201, "the status of the fast upload")
    refused = select.select(slow, [], [], 0)[0]
    # The budget holds about 14 of them, and those are refused together.
    expect(len(refused) < 40, "it waited until the slow ones were refused", len(refused))


@test
def a_fast_upload_passes_a_queue_of_uploads_that_will_pause(folder):
    if REDUCED:
        raise Skip("a node under a sanitizer is too slow to tell fast senders from slow ones")
    server = Server(folder)
    post = post_lines(100)
    queue = [server.connect() for _ in range(100)]
    for connection in queue:
        connection.send(post[:600000])
    for count in (20, 100):
        expect_equal(ask(server, post_lines(count)), 201, "the status of the fast upload")


@test
def a_fast_upload_in_the_middle_of_uploads_that_will_pause_is_answered(folder):
    if REDUCED:
        raise Skip("a node under a sanitizer is too slow to tell fast senders from slow ones")
    server = Server(folder, env={"WEIR_IO_THREADS": "1"})
    post = post_lines(100)
    server.process.signal(signal.SIGSTOP)  # so that it cannot tell which one is the newest
    queue = [server.connect() for _ in range(100)]
    for connection in queue:
        connection.send(post_lines(50) if connection is queue[50] else post[:600000])
    server.process.signal(signal.SIGCONT)
    expect_equal(status_of(queue[50]), 201, "the status of the fast upload")


@test
def paused_uploads_are_refused_together(folder):
    server = Server(folder, env={"WEIR_IO_THREADS": "1"})
    post = post_lines(100)
    paused = [begin(server.connect(), post[:600000]) for _ in range(14)]  # they fill the budget
    for _ in range(16):
        paused.append(server.connect())
        paused[-1].sendall(post[:600000])
    expect_equal(ask(server, post_lines(20)), 201, "the status of the fast upload")
    refused = select.select(paused[:14], [], [], 0)[0]
    expect_equal([status_of(each) for each in refused], [503] * 14, "answers to the paused ones")


@test
def an_upload_behind_produces_that_wait_for_a_cursor_holds_up_no_others(folder):
    server = Server(folder)
    post = post_lines(900, "?wait-for=@999.7&timeout=10m")
    accepted = begin(server.connect(), post)
    queued = begin(server.connect(), post)
    expect_equal(ask(server, post_lines(900)), 201, "the status of an upload that needs no cursor")
    [(status, body)] = answers_in(read_to_end(queued))
    expect_equal((status, json.loads(body)["type"]), (503, "urn:weir:busy"), "the answer")

    native = wire.Connection(server)
    events = wire.event("/a", b"x" * 10000) * 900
    number = native.send(wire.PRODUCE, [{7: 999}, 600000], 900, events)
    begin(native.socket, b"")
    expect_produced(server, 900)
    expect_equal(native.expect_error(native.receive(), wire.BUSY)[1], number, "the refused id")
    expect_equal(server.status()["events"], 1800, "events")
    accepted.close()


@test
def produces_that_wait_for_a_parent_hold_up_no_others(folder):
    server = Server(folder)
    post = post_lines(120, "?parent=999.7&timeout=10m")
    orphans = [begin(server.connect(), post) for _ in range(5)]
    expect_equal(ask(server, post_lines(100)), 201, "the status of a produce without a parent")
    expect_equal(server.status()["events"], 100, "events")
    for orphan in orphans:
        orphan.close()


def expect_full(server, *options):
    for probe in ("GET /livez", "GET /readyz"):
        with server.connect() as connection:
            connection.sendall(request(probe))
            expect_equal(answers_in(read_to_end(connection)), [(200, b"ok\n")], probe)
    with server.connect() as connection:
        connection.sendall(request("POST /events/a", body=b"x"))
        [(status, body)] = answers_in(read_to_end(connection))
    expect(status == 503 and b"connections_max" in body, "HTTP is not told why", status, body)
    result = server.weir(*options, "produce", "-n", "/a", "-d", "x", status=3)
    expect("connections_max" in result.stderr, "the command does not say why", result)
    result = run_weir("--socket", f"{server.data}/socket", "status", "--output", "json")
    expect_equal(json.loads(result.stdout)["events"], 0, "events")


@test
def a_full_node_says_so_and_serves_probes_and_its_socket(folder):
    server = Server(folder, env={"WEIR_CONNECTIONS_MAX": "5"})
    tails = open_tails(server, 5)
    expect_full(server)
    with server.connect() as connection:
        connection.sendall(request("GET /events?follow", "Accept: text/event-stream"))
        [(status, body)] = answers_in(read_to_end(connection))
    expect(status == 200 and body.startswith(b"retry:"), "an EventSource would give up", body)
    silent = [server.connect() for _ in range(200)]  # more than there are spare places
    expect_full(server)
    for connection in tails + silent:
        connection.close()
    wait_until(lambda: ask(server, request("GET /status")) == 200, "a free place")


@test
def a_full_node_says_so_with_tls(folder):
    authority = Authority(f"{folder}/authority")
    certificate, key = authority.sign("node", "IP:127.0.0.1")
    options = ("--tls-certificate", certificate, "--tls-key", key)
    server = Server(folder, *options, env={"WEIR_CONNECTIONS_MAX": "5"})
    trusted, plain = ssl.create_default_context(cafile=authority.file), server.connect
    server.connect = lambda: trusted.wrap_socket(plain(), server_hostname="127.0.0.1")
    tails = open_tails(server, 5)
    expect_full(server, "--ca", authority.file)
    for tail in tails:
        tail.close()


def is_pong(connection):
    connection.sendall(encode("PING"))
    return connection.recv(100) == b"+PONG\r\n"


@test
def silent_connections_stay_until_new_clients_need_their_places(folder):
    authority = Authority(f"{folder}/authority")
    certificate, key = authority.sign("node", "IP:127.0.0.1")
    options = ("--tls-certificate", certificate, "--tls-key", key, "--io-threads", "3")
    server = Server(folder, *options, env={"WEIR_CONNECTIONS_MAX": "7"})
    trusted = ssl.create_default_context(cafile=authority.file)
    talking = server.connect()
    expect(is_pong(talking), "no answer")
    pool = []
    for number in range(5):
        pool.append(server.connect())
        if number % 2:
            pool[-1] = trusted.wrap_socket(pool[-1], server_hostname="127.0.0.1")
            select.select(pool[-1:], [], [], 10)  # its ticket: the node has finished the handshake
    with server.connect(30) as half:  # it is closed after 10 s, which the pool must outlast
        half.sendall(b"\0")
        expect_equal(half.recv(1), b"", "the answer to half a greeting")
    newcomers = [server.connect() for _ in range(4)]
    expect(all(is_pong(each) for each in newcomers), "a new client was refused")
    for connection in pool[:3]:
        with contextlib.suppress(ssl.SSLEOFError):
            expect_equal(connection.recv(1), b"", "the end of an old connection")
    expect(all(is_pong(each) for each in (*pool[3:], talking)), "another one was closed")
    expect(not is_pong(server.connect()), "the limit was exceeded")


@test
def ten_thousand_tails_fit_by_default(folder):
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if REDUCED or files_max < 12000:
        raise Skip("needs 12,000 open files and a build without sanitizers")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    server = Server(folder, memory=512)
    tails = []
    for _ in range(20):
        batch = [server.connect() for _ in range(500)]
        for tail in batch:
            tail.sendall(request("GET /events?follow&from=end"))
        expect_equal({status_of(tail) for tail in batch}, {200}, "statuses")
        tails += batch
    server.produce("/a", "wake up")
    for tail in tails:
        received = b""
        while b"wake up" not in received:
            piece = tail.recv(1 << 16)
            expect(piece, "a tail was closed")
            received += piece
        tail.close()


if __name__ == "__main__":
    main()
