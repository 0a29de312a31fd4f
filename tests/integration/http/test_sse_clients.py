#!/usr/bin/env python3
"""Client libraries for server-sent events resume after a restart of the node, and miss nothing."""

import json
import os
import signal
import subprocess
import urllib.request

from harness.weir_test import Process, Server, Skip, expect, expect_equal, main, test, wait_until

CLIENTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "sse_clients")
BATCH = 200


def start_clients(server, names):
    """Returns a process for each library."""
    is_installed = os.path.isdir(os.path.join(CLIENTS, "node_modules"))
    expect(is_installed, "the libraries of npm are missing: run deploy/install-deps --tests")
    url = f"http://127.0.0.1:{server.port}/events/a?follow&from=end&data=json"
    program = os.path.join(CLIENTS, "follow.mjs")
    env = {"NODE_PATH": "/usr/share/nodejs"}
    return {name: Process(["node", program, name, url], env=env) for name in names}


def wait_for_all(clients, line, count=1):
    for name, client in clients.items():
        wait_until(lambda: client.stdout.lines().count(line) >= count, f"{name}: {line}", 30)


def produce(server, first):
    numbers = range(first, first + BATCH)
    server.produce_lines("/a", (json.dumps({"n": n, "text": "ä" * 100}) for n in numbers))


def start_and_produce_unseen(server, clients, first):
    """The clients cannot reconnect before the events are stored, so they have to resume."""
    for client in clients.values():
        client.signal(signal.SIGSTOP)
    server.start()
    produce(server, first)
    for client in clients.values():
        client.signal(signal.SIGCONT)


def check_resuming(folder: str, names: set[str]) -> None:
    server = Server(folder)
    clients = start_clients(server, names)
    wait_for_all(clients, "caught-up")
    server.stop()  # before the first event
    wait_for_all(clients, "refused")
    start_and_produce_unseen(server, clients, 0)
    wait_for_all(clients, "caught-up", 2)
    produce(server, BATCH)
    server.kill()
    start_and_produce_unseen(server, clients, 2 * BATCH)
    wait_for_all(clients, f"event {3 * BATCH - 1}")
    for name, client in clients.items():
        seen = [int(line[6:]) for line in client.stdout.lines() if line.startswith("event ")]
        expect_equal(seen, list(range(3 * BATCH)), f"the events of {name}")


@test
def the_libraries_resume_after_a_stop_and_after_a_crash(folder: str) -> None:
    with open(os.path.join(CLIENTS, "package.json"), encoding="utf-8") as file:
        names = {*json.load(file)["dependencies"], "node-eventsource"}  # the last is Debian's
    check_resuming(folder, names - {"undici"})


@test
def undici_resumes_after_a_stop_and_after_a_crash(folder: str) -> None:
    if int(subprocess.check_output(["node", "--print", "parseInt(process.versions.node)"])) < 20:
        raise Skip("undici 7 needs Node.js 20")
    check_resuming(folder, {"undici"})


@test
def the_id_is_the_last_line_of_each_message(folder):
    """A client that remembers an id at once must have all data of that message by then."""
    server = Server(folder)
    server.produce("/a", "small", "large" * 20000)
    url = f"http://127.0.0.1:{server.port}/events/a?follow&limit=3"
    request = urllib.request.Request(url, None, {"Accept": "text/event-stream"})
    with urllib.request.urlopen(request, timeout=30) as body:
        server.produce("/a", "live")
        messages = body.read().decode().split("\n\n")[:-1]
    expect_equal(sum(message.startswith("data: ") for message in messages), 3, "events")
    for message in messages:
        ids = [line.startswith("id: ") for line in message.split("\n")]
        expect_equal(ids, [False] * (len(ids) - 1) + [True], f"ids in {message[:200]!r}")


@test
def the_header_wins_over_the_parameter(folder):
    server = Server(folder)
    server.produce("/a", "1", "2", "3")

    def read(query, headers):
        url = f"http://127.0.0.1:{server.port}/events/a?cursors{query}"
        with urllib.request.urlopen(urllib.request.Request(url, None, headers), timeout=30) as body:
            return [event for event in map(json.loads, body) if "id" in event]

    events = read("", {})
    query = "&lastEventId=" + events[0]["cursor"]
    expect_equal(read(query, {}), events[1:], "events after the parameter")
    header = {"Last-Event-ID": events[1]["cursor"]}
    expect_equal(read(query, header), events[2:], "events after the header")


if __name__ == "__main__":
    main()
