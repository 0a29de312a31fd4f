#!/usr/bin/env python3
"""HTTP: producing, single events, and what a node says of itself."""

import json
import threading
from http.client import HTTPConnection

from harness.cluster import Cluster
from harness.http_requests import LINES, Answer, ask, post, refused
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, test, wait_until

# --- Producing ------------------------------------------------------------------------------------


@test
def a_body_is_an_event(folder):
    server = Server(folder)
    form = {"Content-Type": "application/x-www-form-urlencoded"}  # of curl -d
    answer = post(server, "/events/food/eggs", "I made some eggs", form)
    produced = answer.json()
    expect_equal(answer.headers["location"], "/event/" + produced["id"], "location")
    post(server, "/events/food/%E2%82%AC%20%2525", b"\0\xff")
    post(server, "/events?namespace=/food/../a%2Fb", b"")
    eggs, euro, dots = server.events()
    expect_equal(eggs["id"], produced["id"], "id")
    expect_equal((eggs["data"], eggs["attributes"]), ("I made some eggs", None), "event")
    expect_equal((euro["namespace"], euro["data_base64"]), ("/food/€ %25", "AP8="), "bytes")
    expect_equal((dots["namespace"], dots["data"]), ("/food/../a/b", ""), "by parameter")
    again = ask(server, "GET", "/event/" + eggs["id"] + "?wait-for=" + produced["cursor"])
    expect_equal(again.json(), eggs, "the event")


@test
def parameters_and_headers_become_attributes(folder):
    server = Server(folder)
    first = post(server, "/events/a", "1").json()["id"]
    headers = {
        "Content-Type": "text/plain; charset=utf-8",
        "Ce-Type": "com.example.made",
        "ce-subject": '"Euro \\"%E2%82%AC" %F0%9F%98%80',
    }
    post(server, f"/events/a?parent={first}&attr=kind=green+tea&attr=kind=%3D", "2", headers)
    event = server.events()[1]
    expect_equal(event["parent"], first, "parent")
    attributes = {
        "kind": ["green tea", "="],
        "content-type": "text/plain; charset=utf-8",
        "ce-type": "com.example.made",
        "ce-subject": 'Euro "€ 😀',
    }
    expect_equal(event["attributes"], attributes, "attributes")


@test
def lines_are_stored_together_or_not_at_all(folder):
    server = Server(folder)
    lines = [
        {"namespace": "/a", "data": "1"},
        {"data": "2", "attributes": {"k": "v"}},
        {"mark": "caught-up", "cursor": "c1"},
        {"namespace": "/b", "data_base64": "/w=="},
    ]
    text = "\n".join(map(json.dumps, lines))
    answer = post(server, "/events?namespace=/c&attr=from=test", text + "\n\n", LINES).json()
    expect_equal(answer["count"], 3, "count")
    events = server.events()
    expect_equal(events[0]["id"], answer["id"], "id")
    expect_equal([event["namespace"] for event in events], ["/a", "/c", "/b"], "namespaces")
    kept = [{"from": "test"}, {"k": "v"}, {"from": "test"}]
    expect_equal([event["attributes"] for event in events], kept, "attributes")

    for text, words in (
        ('{"namespace": "/a"}\n{"namespace": "/a", "dat": ""}', ("line 2", "dat")),
        ('{"namespace": "/a"}\n{"data": "x"}', ("line 2", "missing namespace")),
        ('{"namespace": "/a"}\nhello', ("line 2", "not JSON")),
        ('{"namespace": "/a"}\n{"namespace": "/$a"}', ("event 2 of 2", "reserved")),
        ("", ("at least one event",)),
    ):
        said = refused(server, "/events", text, LINES)
        expect(all(word in said for word in words), "what is wrong is not said", words, said)
    refused(server, "/events?namespace=/a", "{}\n" * 65537, LINES, status=413)
    expect_equal(server.status()["events"], 3, "events")
    count = post(server, "/events?namespace=/a", "{}\n" * 65536, LINES).json()["count"]
    expect_equal(count, 65536, "count")


@test
def wrong_requests_store_nothing_and_say_why(folder):
    server = Server(folder)
    for target, word in (
        ("/events", "/events/NAMESPACE"),
        ("/events/", "/events/NAMESPACE"),
        ("/events/a//b", "?namespace="),
        ("/events/a%2Fb", "?namespace="),
        ("/events/a/..", "?namespace="),
        ("/events/a?namespace=/b", "once"),
        ("/events?namespace=/a&namespace=/b", "namespace is given twice"),
        ("/events?namespace=", "/events/NAMESPACE"),
        ("/events?namespace=/a%01", "control character"),
        ("/events/$weir", "reserved"),
        ("/events/a?atr=k%3Dv", "'atr'"),
        ("/events/a?attr=k", "attr=KEY=VALUE"),
        ("/events/a?attr=p=1.1", "parent=ID"),
        ("/events/a?parent=x", "parent"),
        ("/events/a?replicas=17", "replicas: '17'"),
        ("/events/a?replicas=2", "2 replicas"),
        ("/events/a?timeout=5", "timeout: '5'"),
        ("/events/a?wait-for=c123", "wait-for"),
        ("/events/a?%FF=1", "unknown parameter"),
    ):
        said = refused(server, target, "x")
        expect(word in said, f"{target}: {word} is not said", said)
    conditions = ("If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "If")
    for name in ("Producer-Name", "Content-Encoding", "If-Range", *conditions):
        said = refused(server, "/events/a", "x", {name: "*"}, status=501)
        expect(name in said, f"{name} is not named", said)
    refused(server, "/events/a", b"x" * (1024 * 1024 + 1), status=413)
    expect_equal(server.status()["events"], 0, "events")


@test
def replicas_are_waited_for(folder):
    with Cluster(folder, 2) as cluster:
        answer = post(cluster[1], "/events/a?replicas=2&timeout=30s", "x").json()
        expect_equal(answer["nodes"], 2, "nodes")
        target = f"/event/{answer['id']}?wait-for={answer['cursor']}&timeout=30s"
        expect_equal(ask(cluster[2], "GET", target).json()["data"], "x", "on the other node")
        cluster[2].kill()
        answer = post(cluster[1], "/events/a?replicas=2&timeout=10ms", "y", status=202).json()
        expect_equal(answer["nodes"], 1, "nodes")


@test
def many_connections_post_at_once(folder):
    server = Server(folder)
    ids = []

    def work(number):
        connection = HTTPConnection("127.0.0.1", server.port, timeout=60 * SLOWNESS)
        for i in range(20):
            connection.request("POST", f"/events/{number}", f"{i}")
            ids.append(Answer(connection.getresponse()).json()["id"])
        connection.close()

    threads = [threading.Thread(target=work, args=(number,)) for number in range(20)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    expect_equal(sorted(ids), [event["id"] for event in server.events()], "ids")


# --- Single events --------------------------------------------------------------------------------


@test
def an_event_is_its_json_or_its_bytes(folder):
    server = Server(folder, env={"WEIR_MAX_EVENT_BYTES": "5000000"})
    page = b"<script>alert(1)</script>"
    headers = {"Content-Type": "text/html", "ce-subject": "100%25 %E2%82%AC", "ce-id": "a b"}
    where = post(server, "/events/page?attr=ce-bad%0D%0A=x", page, headers).headers["location"]
    raw = ask(server, "GET", where + "?raw")
    expect_equal(raw.body, page, "body")
    for name, value in {
        "content-type": "text/html",
        "ce-subject": "100%25%20%E2%82%AC",
        "ce-id": "a%20b",
        "content-security-policy": "sandbox",
        "content-disposition": "attachment",
        "x-content-type-options": "nosniff",
    }.items():
        expect_equal(raw.headers.get(name), value, name)
    expect(not any(name.startswith("ce-bad") for name in raw.headers), "a broken header", raw)

    for body in (b"", b"x" * 8191, bytes(range(256)) * 19000, "€\n".encode() * 1000000):
        where = post(server, "/events/large", body).headers["location"]
        raw = ask(server, "GET", where + "?raw")
        expect(raw.body == body, f"{len(body)} bytes differ", len(raw.body))
        expect_equal(raw.headers["content-type"], "application/octet-stream", "type")
        event = json.dumps(ask(server, "GET", where).json())
        id_text = where.removeprefix("/event/")
        same = json.dumps(server.weir("get", id_text, "--output", "json").json_lines()[0])
        expect(event == same, f"the JSON of {len(body)} bytes differs", event[:300], same[:300])
        head = ask(server, "HEAD", where)
        expect_equal(head.body, b"", "body of HEAD")


@test
def events_that_are_not_there_are_not_found(folder):
    server = Server(folder)
    kind = ask(server, "GET", "/event/1.1", status=404).json()["type"]
    expect_equal(kind, "urn:weir:not_found", "type")
    for target, word in (
        ("/event/x", "COUNTER.ACTOR"),
        ("/event/", "COUNTER.ACTOR"),
        ("/event/1.1?raw=yes", "raw"),
        ("/event/1.1?limit=1", "limit"),
    ):
        said = ask(server, "GET", target, status=400).json()["detail"]
        expect(word in said, f"{target}: {word} is not said", said)


# --- What a node says of itself -------------------------------------------------------------------


def shape(value):
    """The keys of a JSON value, and the types behind them."""
    if isinstance(value, dict):
        return {key: shape(part) for key, part in value.items()}
    if isinstance(value, list):
        return [shape(part) for part in value]
    return type(value).__name__


@test
def status_and_cluster_have_the_keys_of_the_command_line(folder):
    with Cluster(folder, 2) as cluster:
        node = cluster[1]
        node.produce("/a", "x")

        def status_views():  # the index may count the namespaces between the two
            views = ask(node, "GET", "/status").json(), node.status()
            return views[0]["namespaces"] == views[1]["namespaces"] and views

        status, printed = wait_until(status_views, "the same number of namespaces", 30)
        expect_equal(shape(status), shape(printed), "status")
        for key in ("version", "cluster", "node", "events", "namespaces", "access"):
            expect_equal(status[key], printed[key], key)
        post(node, "/events/a?wait-for=" + status["cursor"], "y")

        def has_settled():  # a member that has just joined has an alarm for a moment
            return all(member["alarms"] == [] for member in node.cluster_status()["members"])

        wait_until(has_settled, "no member has an alarm", 30)

        def cluster_views():  # `waits_for` is null or a number, and can change between the two
            views = ask(node, "GET", "/cluster").json(), node.cluster_status()
            return shape(views[0]) == shape(views[1]) and views

        status, printed = wait_until(cluster_views, "the same keys and types", 30)
        for key in ("cluster", "node", "phase", "may_produce", "alarms"):
            expect_equal(status[key], printed[key], key)
        for member, printed_member in zip(status["members"], printed["members"]):
            for key in ("actor", "node", "state", "is_self", "address", "version"):
                expect_equal(member[key], printed_member[key], key)
        said = ask(node, "GET", "/cluster?limit=1", status=400).json()["detail"]
        expect("limit" in said, "the parameter is not named", said)


@test
def all_namespaces_are_listed(folder):
    server = Server(folder)
    expect_equal(ask(server, "GET", "/namespaces").body, b"", "of an empty node")
    as_array = {"Accept": "application/json, text/plain, */*"}
    expect_equal(ask(server, "GET", "/namespaces", headers=as_array).json(), {"namespaces": []}, "")
    lines = [json.dumps({"namespace": f"/{number % 2}/{number:04}"}) for number in range(300)]
    post(server, "/events", "\n".join(lines), LINES)
    for pattern in ((), ("/1/**",), ("/none",)):
        printed = server.weir("namespaces", "--output", "json", *pattern).stdout
        query = f"?namespace={pattern[0]}" if pattern else ""
        expect_equal(ask(server, "GET", "/namespaces" + query).body.decode(), printed, "lines")
        array = ask(server, "GET", "/namespaces" + query, headers=as_array).json()
        expect_equal(array["namespaces"], list(map(json.loads, printed.splitlines())), "array")
    said = ask(server, "GET", "/namespaces?namespace=/a**", status=400).json()["detail"]
    expect("whole component" in said, "what is wrong with the pattern is not said", said)


@test
def a_node_that_works_is_alive_and_ready(folder):
    server = Server(folder)
    for target in ("/livez", "/readyz"):
        answer = ask(server, "GET", target)
        expect_equal((answer.body, answer.headers["content-type"]), (b"ok\n", "text/plain"), target)


if __name__ == "__main__":
    main()
