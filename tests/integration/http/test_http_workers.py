#!/usr/bin/env python3
"""HTTP: managing durable subscriptions, and working on their events with leases."""

import http.client
import json
import socket
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.http_subscriptions import create, data_of, settle, show, take
from harness.raw_http import request
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

DOCUMENT = {"Accept": "application/json"}


def lines(server, target):
    return [json.loads(line) for line in ask(server, "GET", target).body.splitlines()]


@test
def a_repeated_request_gets_its_notice_again(folder):
    server = Server(folder)
    create(server, "s", namespace="/a", ack_wait="5m")
    server.produce("/a", "removed")
    server.weir("rm", "--namespace", "/a", "--yes")
    server.produce("/a", "kept")
    first, other, repeated = (
        post(server, f"/subscriptions/s/next?request={text}", b"", status=200).json()
        for text in "aba"
    )
    expect("gone" not in other, "another request got the notice too")
    expect_equal(repeated.get("gone"), first["gone"], "notice")


@test
def returned_events_come_again_without_an_attempt(folder):
    with Cluster(folder, 2) as cluster:
        create(cluster[1], "s", namespace="/a", attempts=1, ack_wait="5m")
        cluster[1].produce("/a", "a", "b", "c")
        cluster.wait_equal()
        held = take(cluster[1], "limit=3&wait=20s&request=r")
        expect_equal(data_of(take(cluster[1], "limit=3&request=r")), ["a", "b", "c"], "repeated")
        returned = held[1:2]
        for node in cluster.running():  # one of them forwards to the coordinator
            settle(node, "return", returned)
            expect_equal(settle(node, "return", returned, 409)["failed"][0]["type"], "ended")
            returned = take(node, "limit=3&wait=20s")
            expect_equal([(each["data"], each["attempt"]) for each in returned], [("b", 1)])
        expect_equal(settle(node, "extend", held[::2])["settled"], 2, "leases that are still held")


@test
def subscriptions_are_managed_as_on_the_command_line(folder):
    server = Server(folder)
    server.produce("/orders/1", "a", "b", options=("--attr", "kind=paid"))
    options = {
        "namespace": ["/orders/**", "/b"],
        "attr": "kind=paid",
        "attempts": 0,
        "ack_wait": "2m",
        "group-key": "attribute:user",
        "transient": False,
    }
    made = create(server, "s", **options)
    expect_equal((made["ack_wait_ms"], made["attempts"], made["lag_events"]), (120000, 0, 2))
    expect_equal(create(server, "s", 200, **options)["generation"], made["generation"])
    expect_equal(create(server, "s", 409, attempts=3)["type"], "urn:weir:exists")
    printed = server.weir("subscriptions", "show", "s", "--output", "json").json_lines()[0]
    expect_equal((printed.pop("to_retry"), printed.pop("to_retry_bound")), (0, "exact"))
    varying = {"cursor": None, "lag_ms": None}
    expect_equal({**show(server), **varying}, {**printed, **varying})
    reset = post(server, "/subscriptions/s/reset?from=end", status=200).json()
    expect_equal(reset["lag_events"], 0)
    post(server, "/subscriptions/s/reset", status=400)
    ask(server, "DELETE", "/subscriptions/s", status=204)
    for method, path in (("GET", ""), ("DELETE", ""), ("POST", "/next"), ("POST", "/replay")):
        ask(server, method, f"/subscriptions/s{path}", status=404)


@test
def every_valid_name_works_over_http_and_on_the_command_line(folder):
    server = Server(folder)
    names = ["n" * 200, "ä" * 100, " a ", "%2F?#&+", "*", "[{,}]\\", "-x", "next", "a.replay", "@"]
    server.produce("/a", "job")
    for name in names:
        path = f"/subscriptions/{quote(name, safe='')}"
        server.weir("subscriptions", "create", "-n", "/a", "--attempts", "1", "--", name)
        shown = server.weir("subscriptions", "show", "--output", "json", "--", name).json_lines()
        expect_equal(shown[0]["name"], name)
        server.weir("subscriptions", "delete", "--yes", "--", name)
        made = create(server, quote(name, safe=""), namespace="/a", attempts=1)
        expect_equal(made["name"], name)
        lease = post(server, f"{path}/next", status=200).json()["events"][0]["lease"]
        post(server, f"{path}/nack?lease={lease}", status=200)
        wait_until(lambda at=path: ask(server, "GET", at).json()["parked"] == 1, "the parked job")
    parked = [event["namespace"] for event in server.events("-n", "/$weir/parked/*")]
    expect_equal(parked, [f"/$weir/parked/{name}" for name in names])


@test
def a_list_has_every_subscription_in_both_formats(folder):
    server = Server(folder)
    expect_equal(ask(server, "GET", "/subscriptions", None, DOCUMENT).json(), {"subscriptions": []})
    names = ['<b>"ä', "a b", "c"]
    for name in ("%3Cb%3E%22%C3%A4", "a%20b", "c"):
        create(server, name)
    expect_equal([row["name"] for row in lines(server, "/subscriptions")], names)
    listed = ask(server, "GET", "/subscriptions", None, DOCUMENT).json()["subscriptions"]
    expect_equal([row["name"] for row in listed], names)


@test
def a_list_of_very_large_definitions_is_complete(folder):
    server = Server(folder)
    names = [f"s{number:02}" for number in range(72)]
    for name in names:
        create(server, name, attr="a=" + "\x01" * 40000)  # six bytes each in JSON
    expect_equal([row["name"] for row in lines(server, "/subscriptions")], names)
    printed = server.weir("subscriptions", "list", "--output", "json").json_lines()
    expect_equal([row["name"] for row in printed], names)


@test
def a_list_does_not_claim_a_lag_that_it_has_not_counted(folder):
    server = Server(folder)
    server.produce("/a", "x")
    expect_equal(create(server, "s")["lag_events"], 1)
    expect_equal([row["lag_events"] for row in lines(server, "/subscriptions")], [None])


@test
def a_change_that_fails_is_not_answered_like_an_event_source(folder):
    server = Server(folder)
    stream = {"Accept": "text/event-stream"}
    for method in ("PUT", "DELETE"):
        ask(server, method, "/subscriptions/s?wait-for=@999.1&timeout=1ms", None, stream, 503)


@test
def wrong_options_create_nothing(folder):
    server = Server(folder)
    wrong = ['{"atempts":1}', '{"attempts":1.5}', '{"ack_wait":30}', '{"namespace":"/**x"}', "[]"]
    wrong += ['{"group_key":"x"}', '{"last":3}', '{"from":"end","from_number":1}', "{", '{"a":{}}']
    wrong += [json.dumps({"namespace": ["/a"] * 300}), json.dumps({"n" * 900: [1] * 200})]
    for body in wrong:
        ask(server, "PUT", "/subscriptions/s", body, status=400)
    ask(server, "PUT", "/subscriptions/s", " " * 300000, status=413)
    for name in ("", ".s", "a%2Fb", "%zz"):
        ask(server, "PUT", f"/subscriptions/{name}", status=400)
    expect_equal(ask(server, "GET", "/subscriptions/s/next", status=405).headers["allow"], "POST")
    ask(server, "POST", "/subscriptions/s/other", status=404)
    expect_equal(lines(server, "/subscriptions"), [])
    create(server, "s")
    for body in ("", '{"leases":[]}', '{"leases":["x"]}'):
        post(server, "/subscriptions/s/ack", body, status=400)


@test
def a_worker_takes_refuses_and_acknowledges(folder):
    server = Server(folder)
    create(server, "s", attempts=2)
    expect_equal(take(server), [])
    large = "é" * 30000
    server.produce("/a", "one", large, "three")
    events = take(server, "limit=10&request=r1")
    expect_equal(data_of(events), ["one", large, "three"])
    expect_equal(take(server, "limit=10&request=r1"), events, "the repeated answer")
    expect_equal(take(server), [], "events for another worker")
    expect_equal(settle(server, "extend", events)["settled"], 3)
    settle(server, "nack", events[:1], delay="0s")
    again = take(server, "wait=10s")
    expect_equal([(event["data"], event["attempt"]) for event in again], [("one", 2)])
    lost = settle(server, "ack", events, 409)
    expect_equal(lost["settled"], 2, "leases that still held")
    failed = [(one["lease"], one["type"]) for one in lost["failed"]]
    expect_equal(failed, [(events[0]["lease"], "taken_over")])
    settle(server, "ack", events[1:])
    settle(server, "nack", again, reason="no <carrier>")
    parked = wait_until(lambda: server.events("-n", "/$weir/parked/s"), "the parked event")
    expect_equal(parked[0]["attributes"]["reason"], "no <carrier>")


@test
def a_waiting_worker_gets_the_event_and_one_that_left_does_not(folder):
    server = Server(folder)
    create(server, "s")
    with socket.create_connection(("127.0.0.1", server.port)) as left:
        left.sendall(b"POST /subscriptions/s/next?wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n")
        wait_until(lambda: show(server)["consumers"] == 1, "the waiting worker")
    wait_until(lambda: show(server)["consumers"] == 0, "the end of its request")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(take, server, "wait=15s")
        wait_until(lambda: show(server)["consumers"] == 1, "the second worker")
        server.produce("/a", "x")
        expect_equal([(one["data"], one["attempt"]) for one in waiting.result()], [("x", 1)])


def events_after_the_end(connection):
    connection.shutdown(socket.SHUT_WR)
    with http.client.HTTPResponse(connection) as answer:
        answer.begin()
        expect_equal(answer.status, 200, "the status")
        return json.load(answer)["events"]


def expect_wait_ends_with_the_input(node):
    """A node cannot tell a closed connection from one that is closed only for sending."""
    waiting = request("POST /subscriptions/s/next?wait=60s")
    with node.connect() as left:
        left.sendall(waiting)
        wait_until(lambda: show(node)["consumers"] == 1, "the waiting worker")
        expect_equal(events_after_the_end(left), [], "the answer to a worker that has left")
    node.produce("/a", "x")
    with node.connect() as brief:
        brief.sendall(waiting)
        events = events_after_the_end(brief)
    expect_equal([(one["data"], one["attempt"]) for one in events], [("x", 1)], "a ready event")
    settle(node, "ack", events)
    wait_until(lambda: show(node)["consumers"] == 0, "the end of the lease")


@test
def a_worker_that_closes_its_connection_waits_no_longer(folder):
    server = Server(folder)
    create(server, "s")
    expect_wait_ends_with_the_input(server)


@test
def a_worker_that_leaves_with_a_pipelined_request_takes_no_job(folder):
    server = Server(folder)
    create(server, "s", attempts=1)
    with server.connect() as left:
        left.sendall(request("POST /subscriptions/s/next?wait=5m") + request("GET /livez"))
        wait_until(lambda: show(server)["consumers"] == 1, "the waiting worker")
    wait_until(lambda: show(server)["consumers"] == 0, "the end of the wait")
    server.produce("/a", "x")
    expect_equal([(one["data"], one["attempt"]) for one in take(server)], [("x", 1)])


@slow_test
def a_worker_that_closes_its_connection_waits_no_longer_at_any_member(folder):
    with Cluster(folder, 3) as cluster:
        create(cluster[1], "s")
        cluster.wait_equal()
        for actor in (1, 2, 3):
            expect_wait_ends_with_the_input(cluster[actor])


@test
def a_replay_puts_each_parked_event_back_once(folder):
    server = Server(folder)
    create(server, "s", attempts=1, namespace="/a")
    expect_equal(post(server, "/subscriptions/s/replay", status=200).json()["replayed"], 0)
    parent = server.produce("/p", "parent")[0]
    options = ("--attr", "from=me", "--parent", parent, "--ttl", "1h")
    server.produce("/a", "one", "two", "three", options=options)
    settle(server, "nack", take(server, "limit=3"))
    wait_until(lambda: len(server.events("-n", "/$weir/parked/s")) == 3, "parked events")
    answer = post(server, "/subscriptions/s/replay?limit=1", status=200).json()
    expect_equal(answer, {"replayed": 1, "skipped": 0})
    server.weir("subscriptions", "replay", "s", "--limit", "1")
    expect_equal(post(server, "/subscriptions/s/replay", status=200).json()["replayed"], 1)
    expect_equal(post(server, "/subscriptions/s/replay", status=200).json()["replayed"], 0)
    copies = server.events("-n", "/a")[3:]
    expect_equal(sorted(data_of(copies)), ["one", "three", "two"])
    for copy in copies:
        expect(copy["attributes"].pop("replay_of") < copy["id"], "it names no original", copy)
        expect_equal((copy["attributes"], copy["parent"]), ({"from": "me"}, parent))
        expect(0 < copy["ttl_ms"] < 3600000, "the time to live begins again", copy)


@test
def a_replay_does_not_succeed_while_another_one_holds_an_event(folder):
    server = Server(folder)
    create(server, "s", attempts=1)
    server.produce("/a", "one", "two", "three")
    settle(server, "nack", take(server, "limit=3"))
    wait_until(lambda: len(server.events("-n", "/$weir/parked/s")) == 3, "parked events")
    post(server, "/subscriptions/s/replay?limit=1", status=200)
    held = post(server, "/subscriptions/s.replay/next", status=200).json()["events"][0]
    expect_equal(post(server, "/subscriptions/s/replay", status=503).json()["replayed"], 1)
    post(server, f"/subscriptions/s.replay/nack?delay=0s&lease={held['lease']}", status=200)
    expect_equal(post(server, "/subscriptions/s/replay", status=200).json()["replayed"], 1)


@test
def a_replay_gives_a_refused_event_back_without_a_delay(folder):
    server = Server(folder)
    create(server, "s", attempts=1, namespace="/a")
    server.produce("/a", "job", options=[f"--attr=key{i}={i}" for i in range(62)])
    settle(server, "nack", take(server))
    wait_until(lambda: server.events("-n", "/$weir/parked/s"), "the parked event")
    for _ in range(2):
        detail = post(server, "/subscriptions/s/replay", status=None).json()["detail"]
        expect("without some of its attributes" in detail, "another cause", detail)


@test
def a_waiting_worker_learns_that_its_node_stops(folder):
    server = Server(folder)
    create(server, "s")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(post, server, "/subscriptions/s/next?wait=60s", status=503)
        wait_until(lambda: show(server)["consumers"] == 1, "the waiting worker")
        server.stop(20)
        expect("is stopping" in waiting.result().json()["detail"], "the cause", waiting.result())


@test
def tokens_have_the_rights_of_the_command_line(folder):
    server = Server(folder)

    def token(name, *rights):
        text = server.weir("access", "add", name, *rights).lines[0]
        return {"Authorization": f"Bearer {text}"}

    worker = token("worker", "--consume", "/a/**")
    other = token("other", "--consume", "/b/**")
    server.produce("/a/1", "x")
    server.weir("access", "on")
    create(server, "s", 401)
    create(server, "s", 403, worker, namespace="/b/**")
    create(server, "s", 201, worker, namespace="/a/**", attempts=1)
    post(server, "/subscriptions/s/next", b"", other, 403)
    body = json.dumps({"leases": [event["lease"] for event in take(server, "", worker)]})
    post(server, "/subscriptions/s/ack", body, other, 403)
    post(server, "/subscriptions/s/nack", body, worker, 200)
    parked = "/events/$weir/parked/s"
    wait_until(lambda: b'"x"' in ask(server, "GET", parked, None, worker).body, "the parked event")
    post(server, "/subscriptions/s/replay", b"", worker, 403)
    ask(server, "GET", "/retention", None, worker, 403)


@test
def leases_hold_at_every_node_and_nothing_is_lost_with_the_coordinator(folder):
    with Cluster(folder, 3) as cluster:
        create(cluster[1], "s", ack_wait="2s")
        wanted = [str(number) for number in range(30)]
        cluster[2].produce("/a", *wanted)
        cluster.wait_equal()
        done = []
        for number in (1, 2, 3):
            events = take(cluster[number], "limit=5")
            expect_equal(settle(cluster[number % 3 + 1], "ack", events)["settled"], 5)
            done += data_of(events)
        expect_equal(sorted(done), sorted(wanted[:15]))
        coordinator = show(cluster[1])["coordinator"]
        survivor = cluster[coordinator % 3 + 1]
        take(survivor, "limit=5")
        cluster[coordinator].kill()

        def work():
            events = take(survivor, "limit=5&wait=1s")
            if events:
                settle(survivor, "ack", events)
            done.extend(data_of(events))
            return set(done) == set(wanted)

        wait_until(work, "all events", 30)


@test
def a_node_that_was_away_hands_out_nothing_before_it_has_compared(folder):
    with Cluster(folder, 2, "--start-wait=5m") as cluster:
        create(cluster[1], "s")
        cluster[1].produce("/a", "x")
        cluster.wait_equal()
        cluster[2].stop()
        settle(cluster[1], "ack", take(cluster[1], "wait=5s"))
        cluster[1].stop()
        cluster[2].start()
        refusal = post(cluster[2], "/subscriptions/s/next", b"", status=503).json()
        expect("just started" in refusal["detail"], "the reason", refusal)
        cluster[1].start()
        cluster.wait_ready()
        cluster.wait_equal()
        expect_equal(take(cluster[2]), [])


@test
def namespaces_are_added_up_over_several_pages(folder):
    server = Server(folder)
    names = [f"/n/{i:04}" for i in range(2100)] + ["/n/0007", "/n/.dot", "/m", "/o"]
    body = "".join(json.dumps({"namespace": name, "data": "abc"}) + "\n" for name in names)
    post(server, "/events", body, {"Content-Type": "application/x-ndjson"})
    for query in ("", "namespace=/n/*", "after=/n/0006&limit=1000", "limit=1001"):
        rows = lines(server, f"/namespaces?{query}")
        wanted = {key: sum(row[key] for row in rows) for key in ("events", "bytes")}
        wanted["namespaces"] = len(rows)
        wanted["last_timestamp"] = max(row["last"]["timestamp"] for row in rows)
        expect_equal(lines(server, f"/namespaces/total?{query}"), [wanted], query)
    expect_equal(lines(server, "/namespaces/total?after=/m&before=/o")[0]["namespaces"], 2101)
    nothing = {"namespaces": 0, "events": 0, "bytes": 0}
    expect_equal(lines(server, "/namespaces/total?before=/m"), [nothing])
    ask(server, "GET", "/namespaces/total?namespace=/a**", status=400)


@test
def listings_refuse_bad_parameters(folder):
    """A refusal frees the route's state, and the address sanitizer reports any later use."""
    server = Server(folder)
    queries = (f"limit={2**63}", "limit=0", "limit=x", "timeout=x", "wait-for=x", "unknown=1")
    for path in ("/namespaces/total", "/subscriptions", "/followers", "/tokens", "/namespaces"):
        for query in queries:
            target = f"{path}?{query}"
            ask(server, "GET", target, status=400)
            expect_equal(ask(server, "HEAD", target, status=None).status, 400, f"HEAD {target}")
    ask(server, "GET", "/namespaces?linearizable&limit=0", status=400)
    expect_equal(lines(server, f"/namespaces?limit={2**63 - 1}"), [])


@test
def pages_parents_and_policies_can_be_read(folder):
    server = Server(folder)
    body = "".join(json.dumps({"namespace": f"/n/{i:03}", "data": ""}) + "\n" for i in range(150))
    post(server, "/events", body, {"Content-Type": "application/x-ndjson"})
    page = lines(server, "/namespaces?limit=70&after=/n/009")
    expect_equal([row["namespace"] for row in page], [f"/n/{i:03}" for i in range(10, 80)])
    page = ask(server, "GET", "/namespaces?limit=5&after=/n/147", None, DOCUMENT).json()
    expect_equal(len(page["namespaces"]), 2, "rows of the last page")
    for last in ("%FF", "%FF%FF"):  # the index ends its names with such a key
        expect_equal(lines(server, f"/namespaces?after={last}"), [])
    first, second = server.produce("/p", "1", "2")
    server.produce("/c", "of the first", options=("--parent", first))
    server.produce("/c", "of the second", options=("--parent", second))
    expect_equal(data_of(lines(server, f"/events?parent={first}")[:-1]), ["of the first"])
    ask(server, "GET", "/events?parent=x", status=400)
    for pattern in ("/m/**", "/z"):
        server.weir("retention", "set", pattern, "--age", "7d", "--yes")
    printed = server.weir("retention", "list", "--output", "json").json_lines()
    expect_equal(lines(server, "/retention"), printed)
    expect_equal(ask(server, "GET", "/retention", None, DOCUMENT).json(), {"policies": printed})


if __name__ == "__main__":
    main()
