#!/usr/bin/env python3
"""Reading over HTTP: what the command line prints, wherever it starts, however often it is cut."""

import http.client
import json
import os
import random
import re
import socket
import urllib.parse

from harness.http_requests import ask
from harness.weir_test import REDUCED, SLOWNESS, Server, expect, expect_equal, main, test, test_seed

COUNT = 200 if REDUCED else 2000
SSE = "text/event-stream"


class Answer:
    """The answer to a GET: status, and the body as it comes."""

    def __init__(self, server, target, accept=None, last_id=None, headers=()):
        self.connection = http.client.HTTPConnection(
            "127.0.0.1", server.port, timeout=20 * SLOWNESS
        )
        headers = dict(headers)
        if accept:
            headers["Accept"] = accept
        if last_id:
            headers["Last-Event-ID"] = last_id
        self.connection.request("GET", target, headers=headers)
        self.response = self.connection.getresponse()
        self.status = self.response.status

    def text(self):
        """All of it."""
        text = self.response.read().decode()
        self.close()
        return text

    def line(self):
        return self.response.readline().decode()

    def until(self, pattern):
        """The match of the first line in which the pattern is found."""
        while line := self.line():
            if match := re.search(pattern, line):
                return match
        return expect(False, f"the answer ended without {pattern}")

    def close(self):
        # The response keeps the socket open on its own.
        self.response.close()
        self.connection.close()


def target_of(path="/events", **parameters):
    words = []
    for name, value in parameters.items():
        name = name.replace("_", "-")
        for one in value if isinstance(value, list) else [value]:
            words.append(name if one is True else f"{name}={urllib.parse.quote(str(one))}")
    return path + ("?" + "&".join(words) if words else "")


def read_lines(server, target):
    """The events of a bounded read, as text, and its cursor."""
    answer = Answer(server, target)
    text = answer.text()
    expect_equal(answer.status, 200, f"status of {target}: {text}")
    *events, last = text.split("\n")[:-1]
    mark = json.loads(last)
    expect_equal((mark.pop("mark"), list(mark)), ("end", ["cursor"]), "last line")
    return events, mark["cursor"]


def fill(server, count=COUNT):
    """Events in namespaces of all kinds, with attributes, text, and data that is not text."""
    text = ""
    for number in range(count):
        event = {"namespace": f"/food/{number % 7}/ä b", "data": f"event {number} \" \\ \u2028\t"}
        if number % 3 == 0:
            event["attributes"] = {"kind": str(number % 4), "b&=": "x y"}
        if number % 50 == 0:
            event["data_base64"] = "AP/+"
            del event["data"]
        text += json.dumps(event) + "\n"
    server.weir("produce", "--json", "-", "--quiet", stdin=text, seconds=60)


@test
def every_parameter_means_what_it_does_on_the_command_line(folder):
    server = Server(folder)
    fill(server)
    middle = json.loads(read_lines(server, "/events")[0][COUNT // 2])
    cursor = f"@{int(middle['id'][:20])}.1"
    missing = middle["id"][:20] + "00077"
    same = (
        ({}, ()),
        ({"namespace": "/food/3/*"}, ("-n", "/food/3/*")),
        ({"namespace": ["/food/3/*", "/food/4/**"]}, ("-n", "/food/3/*", "-n", "/food/4/**")),
        ({"from": "beginning", "limit": 5}, ("--from", "beginning", "-l", "5")),
        ({"from": "end"}, ("--from", "end")),
        ({"from": middle["id"]}, ("--from", middle["id"])),
        ({"from": missing}, ("--from", missing)),  # the next one, and nothing is said
        ({"from": cursor}, ("--from", cursor)),
        ({"last": 12, "namespace": "/food/1/**"}, ("--last", "12", "-n", "/food/1/**")),
        ({"since": "1h"}, ("--since", "1h")),
        ({"since": "2199-01-01"}, ("--since", "2199-01-01")),
        ({"not_before": middle["timestamp"]}, ("--not-before", middle["timestamp"])),
        ({"order": "stable"}, ("--order", "stable")),
        ({"order": "arrival"}, ("--order", "arrival")),
        ({"attr": "kind=2"}, ("--attr", "kind=2")),
        ({"attr": ["kind=0", "b&==x y"]}, ("--attr", "kind=0", "--attr", "b&==x y")),
        ({"wait_for": cursor, "timeout": "5s"}, ("--after", cursor, "--after-timeout", "5s")),
    )
    for parameters, options in same:
        lines, _ = read_lines(server, target_of(**parameters))
        arguments = ("consume", "--no-reconnect", "--output", "json", *options)
        expect_equal(lines, server.weir(*arguments).stdout.split("\n")[:-1], f"{parameters}")
    lines, _ = read_lines(server, "/events/food/2/%C3%A4%20b")
    expect_equal(len(lines), len(range(2, COUNT, 7)), "events of one namespace")


@test
def what_is_wrong_is_refused_by_name(folder):
    server = Server(folder)
    fill(server, 1)
    wrong = {
        "colour=red": "colour",
        "cursors=some": "cursors",
        "limit=1&limit=2": "limit",
        "limit=0": "limit",
        "limit=x": "limit",
        "last=65537": "last",
        "from=": "from",
        "from=yesterday": "from",
        "from=cAAAAAAAA": "from",
        "from=%00": "from",
        "since=soon": "since",
        "since=1h%00": "since",
        "since=1h&last=2": "since",
        "not-before=": "not-before",
        "order=random": "order",
        "attr=kind": "attr",
        "wait-for=x": "wait-for",
        "timeout=long": "timeout",
        "namespace=food/[": "pattern",
        "&".join(["namespace=/a"] * 65): "namespace",
        "&".join(["attr=a=b"] * 17): "attr",
    }
    for query, name in wrong.items():
        answer = Answer(server, "/events?" + query)
        problem = json.loads(answer.text())
        expect_equal((answer.status, problem["status"]), (400, 400), f"status of {query}")
        expect(name in problem["detail"], f"{query}: the answer does not name {name}", problem)
    for path in ("/events/food/../x", "/events/food//x", "/events/", "/events/a%2Fb"):
        expect_equal(Answer(server, path).status, 400, f"status of {path}")
    expect_equal(Answer(server, "/events/food?namespace=/food").status, 400, "two names")
    answer = Answer(server, "/events?follow", accept="application/json")
    expect_equal(answer.status, 400, "status of a JSON document without an end")


@test
def a_cursor_continues_after_a_restart_and_in_its_own_cluster_alone(folder):
    for name in ("here", "there"):
        os.mkdir(os.path.join(folder, name))
    server = Server(os.path.join(folder, "here"))
    fill(server, 100)
    first, cursor = read_lines(server, "/events?limit=60")
    server.restart()
    rest, end = read_lines(server, "/events?from=" + cursor)
    expect_equal(first + rest, read_lines(server, "/events")[0], "events before and after")
    expect_equal(read_lines(server, "/events?from=" + end)[0], [], "events behind the end")
    document = json.loads(Answer(server, "/events?limit=60", accept="application/json").text())
    expect_equal(document, {"events": [json.loads(line) for line in first], "cursor": cursor})
    other = Server(os.path.join(folder, "there"))
    for name in ("from", "wait-for"):
        answer = Answer(other, f"/events?{name}={cursor}")
        problem = json.loads(answer.text())
        expect_equal(answer.status, 400, "status for a cursor of another cluster")
        expect(problem["type"].endswith("other_cluster"), "another type", problem)


@test
def following_from_an_id_that_is_ahead_gives_no_earlier_events(folder):
    server = Server(folder)
    server.produce("/a", "1")
    follow = "/events?follow&limit=1&from="
    answer = Answer(server, follow + "99999.1&timeout=50ms")
    expect_equal(answer.status, 503, "status")
    problem = json.loads(answer.text())
    expect("from" in problem["detail"] and "timeout" in problem["type"], "no cause", problem)
    expect_equal(read_lines(server, "/events?from=99999.1")[0], [], "events without follow")

    # The id need not exist: actor 9 does not, and neither does the next id.
    waits = {"2.1&timeout=1ms": "2", "4.1&timeout=1m": "4", "4.9&timeout=2s": "5"}
    connections = {start: server.connect() for start in waits}
    for start, connection in connections.items():
        connection.sendall(f"GET {follow}{start} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    ask(server, "GET", "/status")
    server.produce("/a", "2", "3", "4", "5")
    for start, connection in connections.items():
        with connection, http.client.HTTPResponse(connection) as response:
            response.begin()
            found = [json.loads(line).get("data") for line in response]
        expect_equal([data for data in found if data], [waits[start]], f"events from {start}")


@test
def a_backlog_has_a_cursor_line_every_100_events_or_64_kib(folder):
    server = Server(folder)
    ids = server.produce_lines("/a", ["x"] * 350 + ["y" * 30_000] * 10 + ["z" * 200_000, "x"])
    answer = Answer(server, "/events?follow")
    seen, count, size = 0, 0, 0  # the last two: since the last cursor line
    while (line := json.loads(text := answer.line())).get("mark") != "caught-up":
        if "id" in line:
            expect(count < 100 and size < 65536, "no cursor line", seen, count, size)
            seen, count, size = seen + 1, count + 1, size + len(text)
            continue
        count, size = 0, 0
        rest, _ = read_lines(server, "/events?limit=1&from=" + line["cursor"])
        expect_equal([json.loads(one)["id"] for one in rest], ids[seen : seen + 1], "next event")
    expect_equal(seen, len(ids), "events")
    answer.close()


@test
def each_event_has_a_cursor_on_request(folder):
    server = Server(folder)
    fill(server, 20)
    server.produce("/large", "x" * 100_000)
    plain, _ = read_lines(server, "/events")
    lines, _ = read_lines(server, "/events?cursors")
    events = [json.loads(line) for line in lines]
    expect_equal(len(events), 21, "events")
    for number, event in enumerate(events):
        expect_equal(event, {**json.loads(plain[number]), "cursor": event["cursor"]}, "event")
        rest, _ = read_lines(server, "/events?from=" + event["cursor"])
        expect_equal(rest, plain[number + 1 :], "events after its cursor")
    document = json.loads(Answer(server, "/events?cursors", accept="application/json").text())
    expect_equal(document["events"], events, "events in a document")
    stream = Answer(server, "/events?cursors", accept=SSE).text()
    found = re.findall(r"^data: (.*)\nid: .*\n\n", stream, re.M)
    expect_equal([json.loads(data) for data in found], events, "server-sent events")
    copied = server.weir("produce", "--json", "-", stdin="\n".join(lines))
    expect_equal(len(copied.lines), len(events), "events that produce --json takes")


@test
def a_condition_is_satisfied_or_refused(folder):
    server = Server(folder)
    event = server.produce("/a", "x")[0]
    date = "Sat, 21 Nov 2026 01:56:39 GMT"
    statuses = (
        ("If-Match", "*", 200),
        ("If-Match", '"tag"', 501),
        ("If-None-Match", "*", 501),
        ("If-None-Match", '"tag"', 200),
        ("If-Modified-Since", date, 200),
        ("if-unmodified-since", date, 501),
        ("If-Range", '"tag"', 200),
        ("If", '(["tag"])', 501),
    )
    for name, value, status in statuses:
        for target in ("/events/a", f"/event/{event}", "/namespaces", "/status"):
            answer = Answer(server, target, headers={name: value})
            text = answer.text()
            expect_equal(answer.status, status, f"status of {target} with {name}: {value}")
            expect(status == 200 or name in text, "the header is not named", text)
    expect_equal(Answer(server, "/none", headers={"If-Match": '"tag"'}).status, 404, "status")


class Browser:
    """An EventSource: it comes again with the last id that it got, until it is told not to."""

    def __init__(self, server, target):
        self.server, self.target = server, target
        self.id = None
        self.events = []
        self.kinds = []
        self.status = None
        self.retry = None

    def connect(self, events_max):
        """Takes so many events, or until the answer ends."""
        answer = Answer(self.server, self.target, accept=SSE, last_id=self.id)
        self.status = answer.status
        fields = {}
        taken = 0
        while self.status == 200 and taken < events_max and (line := answer.line()):
            name, _, value = line.rstrip("\n").partition(": ")
            if name:
                fields[name] = value
                continue
            self.id = fields.get("id", self.id)
            self.retry = fields.get("retry", self.retry)
            if "data" in fields:
                kind = fields.get("event", "message")
                self.kinds.append(kind)
                taken += kind == "message"
                if kind == "message":
                    self.events.append(json.loads(fields["data"])["id"])
            fields = {}
        answer.close()


@test
def a_browser_misses_nothing_while_the_node_restarts(folder):
    seed = test_seed(1)
    print(f"# WEIR_TEST_SEED={seed}")
    rng = random.Random(seed)
    server = Server(folder)
    browser = Browser(server, "/events?namespace=/food/**&follow")
    expected = []
    for _ in range(6):
        expected += server.produce_lines("/food/a", map(str, range(rng.randrange(50, 300))))
        server.produce("/other", "not for it")
        while len(browser.events) < len(expected):
            left = len(expected) - len(browser.events)
            browser.connect(rng.randrange(1, left + 1))
        if rng.random() < 0.5:
            server.kill()
            server.start()
        else:
            server.restart()
    expect_equal(browser.events, expected, "events")
    expect(1000 <= int(browser.retry) <= 5000, "it is not told when to come again", browser.retry)


@test
def a_read_that_is_over_is_not_repeated(folder):
    server = Server(folder)
    ids = server.produce_lines("/a", map(str, range(50)))
    for target, count in (("/events", 50), ("/events?limit=20", 20), ("/events?limit=9&follow", 9)):
        browser = Browser(server, target)
        while browser.status != 204:
            browser.connect(7)
        expect_equal(browser.events, ids[:count], f"events of {target}")


@test
def tails_are_told_that_the_node_stops(folder):
    server = Server(folder)
    server.produce("/a", "x")
    lines = Answer(server, "/events?follow")
    cursor = lines.until('"caught-up","cursor":"(c[^"]+)"').group(1)
    events = Answer(server, "/events?follow", accept=SSE)
    events.until("event: caught-up")
    server.stop()
    mark = json.loads(lines.line())
    expect_equal((mark["mark"], mark["type"]), ("error", "shutting_down"), "the last mark")
    expect_equal(mark["cursor"], cursor, "its cursor")
    try:
        rest = lines.text()
        expect(False, "the answer ended as if it were whole", rest)
    except (http.client.IncompleteRead, ConnectionError):
        pass
    retry = int(events.until(r"^retry: (\d+)$").group(1))
    expect(1000 <= retry <= 5000, "another time to come again", retry)
    expect_equal(events.text(), "\n", "what follows")


@test
def a_late_cursor_is_named_as_http_names_it(folder):
    server = Server(folder)
    for method, path in (
        ("GET", "/events"),
        ("GET", "/event/1.1"),
        ("GET", "/subscriptions"),
        ("POST", "/events/a"),
    ):
        answer = ask(server, method, f"{path}?wait-for=@999999.1&timeout=1ms", status=503)
        expect("cursor in wait-for" in answer.json()["detail"], f"{method} {path}", answer.body)


@test
def what_takes_long_can_be_given_up(folder):
    server = Server(folder)
    server.produce("/a", "x")
    target = "/events?wait-for=@999999.1&timeout=50ms"
    answer = Answer(server, target)
    expect_equal(answer.status, 503, "status")
    expect("timed out" in json.loads(answer.text())["detail"], "another reason")
    answer = Answer(server, target, accept=SSE)
    expect_equal(answer.status, 200, "status for a browser, which gives up after any other")
    expect(answer.text().startswith("retry: "), "it is not told when to come again")


def ask_raw(server, target, version="1.1"):
    connection = server.connect()
    connection.sendall(f"GET {target} HTTP/{version}\r\nHost: localhost\r\n\r\n".encode())
    return connection


def receive_all(connection):
    text = b""
    while piece := connection.recv(1 << 16):
        text += piece
    connection.close()
    return text


@test
def clients_that_do_not_read_cost_little(folder):
    server = Server(folder, memory=128, env={"WEIR_HTTP": "open"})  # HTTP/1.0 may be a proxy
    big = "x" * 500_000
    server.weir("produce", "-n", "/big", "--lines", "-", stdin=(big + "\n") * 60, seconds=60)
    ids = server.produce("/small", "y")
    asleep = [ask_raw(server, "/events/big", "1.0") for _ in range(50)]
    for connection in asleep:
        expect(connection.recv(100), "no answer")
    expect(server.rss_bytes() < 400 << 20, "too much memory", server.rss_bytes())
    small, _ = read_lines(server, "/events/small")
    expect_equal([json.loads(line)["id"] for line in small], ids, "events for others")
    text = receive_all(asleep[0])
    expect_equal(text.count(big.encode()), 60, "events for one that wakes up")
    for connection in asleep[1:]:
        connection.close()


@test
def clients_may_say_that_they_ask_nothing_more(folder):
    server = Server(folder)
    ids = server.produce_lines("/a", map(str, range(1000)))
    connection = ask_raw(server, "/events")
    connection.shutdown(socket.SHUT_WR)
    text = receive_all(connection).decode()
    expect_equal(text.count('"namespace":"/a"'), len(ids), "events")
    expect(text.endswith("0\r\n\r\n"), "the answer has no end", text[-200:])


if __name__ == "__main__":
    main()
