#!/usr/bin/env python3
"""HTTP: expected versions, keys, producers, and reading by number."""

import json
import os
import subprocess
from http.client import HTTPConnection

from harness.cluster import Cluster
from harness.http_requests import LINES, Answer, ask, post, refused
from harness.raw_http import read_to_end, request
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, test, wait_until

SSE = {"Accept": "text/event-stream"}


def lines_of(*data):
    return "".join(json.dumps({"data": text}) + "\n" for text in data)


def read(server, target):
    return [json.loads(line) for line in ask(server, "GET", target).body.splitlines()]


def numbers(server, target):
    *events, last = read(server, target)
    expect_equal(last["mark"], "end", f"last line of {target}")
    return [event["number"] for event in events]


def send(server, method, target, body=None, headers=None):
    connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
    connection.request(method, target, body, headers or {})
    return connection.getresponse()


def post_until_answered(server, target, key):
    """Repeats a request with a key while the cluster has no leader."""

    def attempt():
        answer = Answer(send(server, "POST", target, "x", {"Idempotency-Key": key}))
        expect(answer.status in (201, 503, 520), "unexpected status", answer)
        return answer.status == 201 and answer.json()

    return wait_until(attempt, f"an answer to {target}", 30)


def curl(server, target, *options):
    command = ["curl", "-s", "--noproxy", "*", "-w", "%{http_code}"]
    command += [f"127.0.0.1:{server.port}{target}", *options]
    ended = subprocess.run(command, capture_output=True, check=True, timeout=20 * SLOWNESS)
    body, status = ended.stdout.splitlines()
    return int(status), json.loads(body)


@test
def an_account_is_appended_to_at_its_version(folder):
    server = Server(folder)
    account = "/events/accounts/7"
    absent = post(server, account + "?expect=exists", status=412).json()
    expect_equal((absent["version"], absent["expectation"]), (0, "too_high"), "conflict")
    opened = post(server, account + "?expect=none", "opened", {"ce-type": "opened"}).json()
    both = post(server, account + "?expect=1", lines_of("+100", "-30"), LINES).json()
    expect_equal((opened["number"], both["number"], both["count"]), (1, 2, 2), "numbers")

    example = (account + "?expect=3", "-H", "Idempotency-Key: k1", "-d", "+5")
    status, first = curl(server, *example)
    expect_equal((status, first["number"], first["repeated"]), (201, 4, False), "first answer")
    status, again = curl(server, *example)
    expect_equal((status, again), (201, {**first, "repeated": True, "cursor": again["cursor"]}))
    status, late = curl(server, account + "?expect=3", "-d", "-90")
    expect_equal((status, late["type"]), (412, "urn:weir:version_conflict"), "conflict")
    expect_equal((late["version"], late["expectation"]), (4, "too_low"), "conflict")
    expect("/accounts/7 is at version 4, not 3" in late["detail"], "wrong detail", late)

    expect_equal(numbers(server, account), [1, 2, 3, 4], "numbers")
    event = ask(server, "GET", f"/event/{opened['id']}?linearizable").json()
    expect_equal((event["number"], event["attributes"]), (1, {"ce-type": "opened"}), "event")
    raw = ask(server, "GET", f"/event/{first['id']}?raw")
    expect_equal((raw.headers["weir-number"], raw.body), ("4", b"+5"), "raw event")
    plain = post(server, "/events/a").headers["location"]
    expect("weir-number" not in ask(server, "GET", plain + "?raw").headers, "a number")
    versions = [row.get("version") for row in read(server, "/namespaces?linearizable")]
    expect_equal(versions, [None, 4], "versions")
    refused(server, "/events/a?expect=any", status=409)


@test
def a_key_stores_once_unless_it_is_ignored(folder):
    server = Server(folder)
    first = post(server, "/events/mail", "a", {"Idempotency-Key": '"order-42"'}).json()
    again = post(server, "/events/mail", "b", {"Idempotency-Key": "order-42"}).json()
    expect_equal((again["id"], again["repeated"]), (first["id"], True), "repeat")
    expect("number" not in first, "a key alone gave a number", first)
    two = '{"namespace":"/a","data":""}\n{"namespace":"/b","data":""}\n'
    for target, body, headers, status in (
        ("/events/mail?", "c", {"Idempotency-Key": "k" * 256}, 400),
        ("/events/mail?replicas=1&", "d", {"Idempotency-Key": "order-42"}, 400),
        ("/events?", two, {"Idempotency-Key": "k", **LINES}, 400),
        ("/events/big?", lines_of(*["x" * 1000000] * 15), {"Idempotency-Key": "k", **LINES}, 413),
    ):
        said = refused(server, target, body, headers, status)
        expect("?once=no" in said, f"{target}: the remedy is not named", said)
        post(server, target + "once=no", body, headers)
    expect_equal([line.get("data") for line in read(server, "/events/mail")], [*"acd", None])


@test
def a_producer_counts_its_requests(folder):
    server = Server(folder)
    for epoch, sequence, status, header, value in (
        (0, 0, 201, "producer-seq", "0"),
        (0, 1, 201, "producer-seq", "1"),
        (0, 0, 201, "producer-seq", "1"),
        (0, 3, 409, "producer-expected-seq", "2"),
        (5, 1, 400, "producer-expected-seq", "0"),
        (5, 0, 201, "producer-epoch", "5"),
        (0, 2, 403, "producer-epoch", "5"),
    ):
        headers = {"Producer-Id": "web", "Producer-Epoch": epoch, "Producer-Seq": sequence}
        answer = post(server, "/events/log", f"{epoch}.{sequence}", headers, status)
        expect_equal(answer.headers[header], value, f"{header} after {epoch}.{sequence}")
    expect_equal([event["data"] for event in server.events()], ["0.0", "0.1", "5.0"], "events")


@test
def events_are_read_by_number_in_both_directions(folder):
    server = Server(folder)
    data = ["x" * 300000 if number % 400 == 0 else str(number) for number in range(1, 1501)]
    post(server, "/events/a?expect=none", lines_of(*data[:700]), LINES)
    post(server, "/events/a", "plain")
    post(server, "/events/a?expect=700", lines_of(*data[700:]), LINES)
    for query, expected in (
        ("from-number=699&limit=3", [699, 700, 701]),
        ("from-number=1501", []),
        ("backwards&from-number=702&limit=7&linearizable", [*range(702, 695, -1)]),
        ("backwards&from-number=9999&limit=1", [1500]),
        ("backwards&from-number=2", [2, 1]),
    ):
        expect_equal(numbers(server, "/events/a?" + query), expected, query)
    forwards = read(server, "/events/a?from-number=1")[:-1]
    expect_equal([event["data"] for event in forwards], data, "data")
    document = {"Accept": "application/json"}
    whole = ask(server, "GET", "/events?namespace=/a&backwards", None, document)
    expect(whole.json() == {"events": forwards[::-1]}, "backwards is not the reverse of forwards")
    expect_equal(read(server, "/events/none?backwards"), [{"mark": "end"}], "no events")
    cursor = read(server, "/events/a?from-number=699&limit=2")[-1]["cursor"]
    expect_equal(numbers(server, f"/events/a?from-number=699&limit=1&from={cursor}"), [701])

    with server.connect() as connection:
        connection.sendall(
            request("HEAD /events/a?backwards&linearizable")
            + request("GET /events/a?backwards&limit=1&linearizable", "Connection: close")
        )
        received = read_to_end(connection)
    expect_equal((received.count(b" 200 OK"), received.count(b'"number"')), (2, 1), "pipelined")


def next_server_sent_event(response):
    """The id and the number of the next event."""
    event = None
    for line in response:
        if line.startswith(b'data: {"id"'):
            event = json.loads(line[6:])
        elif line.startswith(b"id: ") and event:
            return line[4:].strip(), event.get("number")
    return None


@test
def a_tail_waits_for_its_number_and_resumes(folder):
    server = Server(folder)
    target = "/events/a?from-number=3&follow&linearizable"
    with send(server, "GET", target, None, SSE) as tail:
        post(server, "/events/a?expect=none", lines_of(*"123"), LINES)
        last_id, number = next_server_sent_event(tail)
    expect_equal(number, 3, "first number")
    post(server, "/events/a", "plain")
    post(server, "/events/a?expect=3", "4")
    with send(server, "GET", target, None, {**SSE, "Last-Event-ID": last_id}) as tail:
        expect_equal(next_server_sent_event(tail)[1], 4, "number after resuming")


@test
def a_page_may_send_and_read_the_headers(folder):
    origin = {"Origin": "https://shop.example"}
    path = os.path.join(folder, "weir.yaml")
    with open(path, "w", encoding="ascii") as file:
        file.write("http_origins: [https://shop.example]\n")
    server = Server(folder, "--config", path)
    allowed = ask(server, "OPTIONS", "/events/a", None, origin, 204).headers
    expect("*" in allowed["access-control-allow-headers"], "headers are not allowed", allowed)
    for target, status in (("/events/a?expect=1", 412), ("/events/a?linearizable", 200)):
        answer = ask(server, "GET" if status == 200 else "POST", target, None, origin, status)
        expect_equal(answer.headers["access-control-expose-headers"], "*", "exposed headers")


@test
def any_node_answers_as_long_as_there_is_a_majority(folder):
    with Cluster(folder, 3) as cluster:
        first = post_until_answered(cluster[1], "/events/a?expect=none", "k")
        for node in (cluster[2], cluster[3]):
            again = post_until_answered(node, "/events/a?expect=none", "k")
            expect_equal((again["id"], again["repeated"]), (first["id"], True), "repeat")
        post_until_answered(cluster[2], "/events/a?expect=1", "l")
        expect_equal(numbers(cluster[3], "/events/a?backwards&linearizable"), [2, 1], "numbers")
        cluster[1].kill()
        cluster[2].kill()
        failed = ask(cluster[3], "GET", "/events/a?linearizable", status=503)
        expect_equal(failed.json()["type"], "urn:weir:no_leader", "type")
        expect_equal(numbers(cluster[3], "/events/a"), [1, 2], "numbers without a majority")
        post(cluster[3], "/events/a?once=no", "x", {"Idempotency-Key": "m"})


if __name__ == "__main__":
    main()
