#!/usr/bin/env python3
"""What a node says about its state on the way from an empty directory to its stop."""

import os
import signal
from http.client import HTTPConnection, HTTPResponse

from harness import wire
from harness.cluster import Member, secret_env, wait_for_one_cluster
from harness.small_disk import small_disk
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, run_weir, test
from harness.weir_test import wait_until

READS = ("/events", "/events?follow", "/event/1.1", "/namespaces")


def connect(node):
    return HTTPConnection("127.0.0.1", node.port, timeout=20 * SLOWNESS)


def ask_on(connection, target, body=None, token=None):
    """The status and the body; a request with a body is a POST."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    connection.request("GET" if body is None else "POST", target, body, headers)
    response = connection.getresponse()
    is_endless = response.status == 200 and "follow" in target
    return response.status, "" if is_endless else response.read().decode()


def ask(node, target, body=None, token=None):
    connection = connect(node)
    try:
        return ask_on(connection, target, body, token)
    finally:
        connection.close()


def expect_answer(node, target, status, word="", **options):
    answer = ask(node, target, **options)
    expect(answer[0] == status and word in answer[1], f"{target}: {status} {word}", answer)


def wait_ready(node):
    wait_until(lambda: ask(node, "/readyz")[0] == 200, "/readyz is 200", 30)


def members(folder, count):
    env = secret_env(folder)
    return [Member(os.path.join(folder, f"node{i}"), env=env) for i in range(count)]


def addresses(*nodes):
    return ("-H", ",".join(f"127.0.0.1:{node.port}" for node in nodes))


@test
def an_empty_node_does_not_present_its_log_as_complete(folder):
    old, new = members(folder, 2)
    old.start_with().produce("/a", "one")
    old.stop()
    new.start_with(old)
    expect_answer(new, "/livez", 200)
    for target in ("/readyz", "/readyz?read", "/readyz?allow-full", *READS):
        expect_answer(new, target, 503, "caught up")
    expect(str(old.port) not in ask(new, "/readyz")[1], "/readyz shows the address of a peer")
    expect("caught up" in str(new.status()["alarms"]), "status has no alarm", new.status())
    with wire.Connection(new) as connection:
        connection.expect_error(connection.ask(wire.NAMESPACES, None, "", "", 10), wire.BUSY)
        connection.expect_alive()

    commands = (("consume",), ("get", "1.1"), ("namespaces",), ("subscriptions", "list"))
    for process in [new.weir_start(*command) for command in commands]:
        expect_equal(process.wait(30), 1, "exit status when the node stays empty")
        expect("caught up" in process.stderr.text(), "no reason", process.stderr.text())

    tail = new.weir_start("consume", "--tail", "-l", "1", "--output", "raw")
    worker = new.weir_start("consume", "--subscription", "s", "-n", "/a", "-l", "1")
    for process in (tail, worker):
        process.stderr.wait_line("caught up")
    old.start()
    for process in (tail, worker):
        expect_equal(process.wait(30), 0, "exit status when the node has joined")
        expect("one" in process.stdout.text(), "the event is missing", process.stdout.text())
    wait_ready(new)
    expect_answer(new, "/events", 200, "one")


@test
def clients_go_on_to_a_node_that_is_ready(folder):
    ready, new, absent = members(folder, 3)
    ready.start_with()
    new.start_with(absent)
    both = addresses(new, absent, ready)
    event = run_weir(*both, "produce", "-n", "/a", "-d", "one").lines[0]
    run_weir(*both, "subscriptions", "create", "s", "-n", "/a")
    for command, word in (
        (("get", event), "one"),
        (("last", "1"), "one"),
        (("consume",), "one"),
        (("consume", "--no-reconnect"), "one"),
        (("consume", "--subscription", "s", "-l", "1"), "one"),
        (("namespaces",), "/a"),
        (("subscriptions", "show", "s"), "/a"),
    ):
        result = run_weir(*both, *command)
        expect(word in result.stdout, f"{word} is missing", result)


@test
def a_token_is_not_called_invalid_by_a_node_that_cannot_know(folder):
    old, new = members(folder, 2)
    old.start_with().produce("/a", "one")
    first = old.weir("access", "add", "first", "--admin").lines[0]
    old.weir("access", "on", env={"WEIR_TOKEN": first})
    old.stop()
    new.start_with(old, options=["--start-wait=5m"])
    expect_answer(new, "/events", 503, token=first)
    expect_answer(new, "/events/a", 503, body="two", token=first)
    expect_answer(new, "/events", 503)
    old.start()
    wait_ready(new)
    expect_answer(new, "/events", 200, "one", token=first)
    expect_answer(new, "/events", 401)

    new.stop()
    second = old.weir("access", "add", "second", "--admin", env={"WEIR_TOKEN": first}).lines[0]
    old.stop()
    new.start()
    expect_answer(new, "/readyz", 503, "comparing")
    expect_answer(new, "/readyz?allow-full", 503, "comparing")
    expect_answer(new, "/readyz?read", 200)
    expect_answer(new, "/events", 200, "one", token=first)
    expect_answer(new, "/events", 503, token=second)
    old.start()
    wait_ready(new)
    expect_answer(new, "/events", 200, "one", token=second)
    expect_answer(new, "/events", 401, token="weir_" + "A" * 43)


@test
def a_member_is_ready_while_cut_off_and_not_when_retired(folder):
    a, b = members(folder, 2)
    a.start_with()
    b.start_with(a)
    wait_for_one_cluster(a, b)
    a.stop()
    expect_answer(b, "/readyz", 200)
    a.start()
    wait_for_one_cluster(a, b)
    b.weir("cluster", "leave", "--yes")
    expect_answer(b, "/readyz", 503, "retired")
    expect_answer(b, "/readyz?read", 503, "retired")


@test
def a_full_node_is_ready_only_to_read_and_a_refusal_does_not_outlast_its_cause(folder):
    with small_disk(folder, 64) as disk:
        node = Server(disk)
        filler = os.path.join(disk, "filler")
        space = os.statvfs(disk)
        with open(filler, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - (2 << 20))
        wait_until(lambda: ask(node, "/events/a", "x")[0] == 507, "the disk is full")
        expect_answer(node, "/readyz", 503, "full")
        expect_answer(node, "/readyz?read", 200)
        connection = connect(node)
        expect_equal(ask_on(connection, "/events/a", "x")[0], 507, "status on a full disk")
        os.unlink(filler)
        wait_ready(node)
        expect_equal(ask_on(connection, "/events/a", "x")[0], 201, "status on a ready node")


@test
def a_read_only_node_is_ready(folder):
    node = Server(folder)
    node.stop()
    node.arguments = lambda: [node.program, "--read-only", node.data, "--port", "0"]
    node.start()
    expect_answer(node, "/readyz", 200)
    expect_answer(node, "/readyz?read", 200)


def begin_upload(node):
    """A connection whose POST the node has begun to receive, and which lacks 3 bytes."""
    upload = node.connect()
    upload.sendall(
        b"POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n"
        b"Expect: 100-continue\r\n\r\n"
    )
    expect(upload.recv(100).startswith(b"HTTP/1.1 100"), "no 100 Continue")
    return upload


def status_of(upload):
    response = HTTPResponse(upload)
    response.begin()
    response.close()
    upload.close()
    return response.status


@test
def a_node_that_stops_fails_readyz_first_and_still_serves(folder):
    node = Server(folder, "--stop-delay=10m")
    upload = begin_upload(node)
    node.process.signal(signal.SIGTERM)
    node.process.stderr.wait_line("SIGTERM: stopping")
    expect_answer(node, "/readyz", 503, "stopping")
    expect_answer(node, "/readyz?read", 503, "stopping")
    expect_answer(node, "/livez", 200)
    expect_answer(node, "/events/a", 201, body="new")
    upload.sendall(b"old")
    expect_equal(status_of(upload), 201, "status of the upload under way")
    node.stop(status=1)  # a second signal ends it at once


@test
def an_upload_that_stalls_is_answered_before_the_node_stops(folder):
    node = Server(folder)
    upload = begin_upload(node)
    node.process.signal(signal.SIGTERM)
    expect_equal(status_of(upload), 503, "status of the stalled upload")
    expect_equal(node.process.wait(), 0, "exit status")


@test
def every_thread_of_a_new_node_serves_once_it_says_ready(folder):
    for run in range(3):
        home = os.path.join(folder, str(run))
        os.mkdir(home)
        server = Server(home, "--io-threads", "8")
        connections = [connect(server) for _ in range(8)]
        for connection in connections:
            connection.request("GET", "/namespaces")
        statuses = [connection.getresponse().status for connection in connections]
        expect_equal(statuses, [200] * 8, "the first answers")
        server.kill()


if __name__ == "__main__":
    main()
