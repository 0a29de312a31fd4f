#!/usr/bin/env python3
"""HTTP: a job comes with its correlation, and a subscription's own replies are refused."""

import json
from typing import Any
from urllib.parse import quote

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.http_subscriptions import create, settle, show, take
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

LINES = {"Content-Type": "application/x-ndjson"}


def expect_refused(
    server: Server, target: str, body: str = "x", headers: dict[str, str] | None = None
) -> str:
    problem = post(server, target, body, headers, 400).json()
    expect_equal(problem["type"], "urn:weir:invalid_argument", target)
    expect("would receive its own reply" in problem["detail"], target, problem)
    return str(problem["detail"])


def take_all(server: Server, count: int) -> list[dict[str, Any]]:
    jobs: list[dict[str, Any]] = []
    wait_until(lambda: jobs.extend(take(server, "limit=99&wait=1s")) or len(jobs) == count, "jobs")
    return jobs


@test
def a_job_has_the_id_that_its_producer_got_or_its_own_correlation(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/in", attempts=1, ack_wait="5m")
    cases = {
        "": None,
        "delay=1ms": None,
        "attr=timer=egg": None,
        f"attr=timer={'1' * 26}": None,
        "attr=correlation=order-7": "order-7",
        "attr=correlation=order-7&delay=1ms": "order-7",
        "attr=correlation=": "",
        "attr=correlation=%22%C3%A4%0A": '"ä\n',
        "attr=correlation=%FF%00": {"base64": "/wA="},
        "attr=correlation=a&attr=correlation=b": "a",
    }
    wanted = {}
    for query, own in cases.items():
        data = query or "long" * 50_000  # it is written in several pieces
        stored = post(server, f"/events/in?{query}", data).json()
        wanted[data] = stored["id"] if own is None else own
    for retries in range(3):
        jobs = take_all(server, len(cases))
        for job in jobs:
            expect_equal(job["correlation"], wanted[job["data"]], f"{job['data'][:50]}, {retries}")
        settle(server, "nack", jobs)
        wait_until(lambda: len(server.events("-n", "/$weir/parked/s")) == len(cases), "parking")
        server.weir("subscriptions", "retry", "s")


@test
def every_way_to_produce_refuses_an_own_reply_and_stores_another(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/in/**")
    key = {"Idempotency-Key": "k"}
    producer = {"Producer-Id": "p", "Producer-Epoch": "0", "Producer-Seq": "0"}
    ways = (
        ("", {}),
        ("", key),
        ("&local", key),
        ("", producer),
        ("&expect=any", {}),
        ("&delay=1h", {}),
        ("&at=2020-01-01T00:00:00Z", key),
        ("&split=lines", {}),
        ("&ttl=1h&replicas=1", {}),
    )
    for index, (query, headers) in enumerate(ways):
        detail = expect_refused(server, f"/events/in/7/reply?subscription=s{query}", "x", headers)
        expect_equal(
            detail,
            "subscription s would receive its own reply in /in/7/reply, and answer it for ever: "
            "narrow its patterns, or reply elsewhere",
        )
        post(server, f"/events/out/{index}?subscription=s{query}", "x", headers)
    expect_refused(server, "/events/in/7/reply?subscription=s&reply")
    lines = [json.dumps({"namespace": name, "data": "x"}) for name in ("/a", "/b", "/in/c")]
    detail = expect_refused(server, "/events?subscription=s", "\n".join(lines), LINES)
    expect("in /in/c," in detail, "the namespace is missing", detail)
    expect_equal(server.events("-n", "/in/**", "-n", "/a"), [], "stored")
    expect_equal(ask(server, "GET", "/timers?namespace=/in/**").json()["timers"], [], "timers")
    post(server, "/events?subscription=s", "\n".join(lines[:2]), LINES)
    post(server, "/events/in/7/reply", "x", key)  # the refusal has not used up the key
    post(server, "/events/in/7/reply?subscription=unknown")
    for name in "", "a/b", "x" * 300:
        problem = post(server, f"/events/out?subscription={name}", status=400).json()
        expect(problem["detail"].startswith("subscription: "), name, problem)


@test
def the_whole_filter_decides(folder: str) -> None:
    server = Server(folder)
    cases: tuple[tuple[dict[str, Any], list[str], list[str]], ...] = (
        ({}, ["a?", ".a/b?"], []),
        ({"namespace": "/in/*"}, ["in/7?", "in/.7?"], ["in/7/reply?", "in?"]),
        ({"namespace": ["/a", "/[0-9]/**/r?"]}, ["a?", "7/x/y/re?"], ["a/reply?", "x/re?"]),
        ({"namespace": "/a\\*"}, ["a%2A?"], ["ab?"]),
        (
            {"attr": ["kind=job", "size=2"]},
            ["a?attr=size=2&attr=kind=other&attr=kind=job"],
            ["a?", "a?attr=kind=job", "a?attr=kind=reply&attr=size=2"],
        ),
        (
            {"namespace": "/a", "attr_any": ["kind=x", "kind=y"]},
            ["a?attr=kind=x", "a?attr=kind=y"],
            ["a?attr=kind=z", "b?attr=kind=x"],
        ),
        ({"attr": "final=true"}, ["a?final"], ["a?"]),
        ({"since": "2020-01-01T00:00:00Z", "transient": True}, ["a?"], []),
    )
    for index, (options, own, others) in enumerate(cases):
        create(server, f"s{index}", **options)
        for target in own:
            expect_refused(server, f"/events/{target}&subscription=s{index}")
        for target in others:
            post(server, f"/events/{target}&subscription=s{index}")


@test
def a_redis_group_gets_only_numbered_replies(folder: str) -> None:
    server = Server(folder)
    with Resp(server.port) as redis:
        expect_equal(redis.call("XGROUP", "CREATE", "/jobs", "g", "$", "MKSTREAM"), "OK")
    target = "/events/jobs?subscription=" + quote("g@%2Fjobs")
    expect_refused(server, f"{target}&expect=any")
    expect_refused(server, f"{target}&expect=any&delay=1h")
    post(server, target, "x", {"Idempotency-Key": "k"})
    expect_equal(["number" in event for event in server.events("-n", "/jobs")], [False])


@test
def the_check_follows_the_life_of_a_subscription(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    create(server, "s", namespace="/a")
    server.weir("subscriptions", "set", "s", "--pause")
    server.weir("subscriptions", "reset", "s", "--from", "beginning", "--yes")
    for _ in range(6):  # new connections go to all loops
        expect_refused(server, "/events/a?subscription=s")
    server.weir("subscriptions", "delete", "s", "--yes")
    post(server, "/events/a?subscription=s")
    create(server, "s", namespace="/b")
    server.restart()
    expect_refused(server, "/events/b?subscription=s")
    post(server, "/events/a?subscription=s")


@test
def a_token_learns_nothing_of_a_subscription_that_it_may_not_consume(folder: str) -> None:
    server = Server(folder)

    def token(name: str, *rights: str) -> dict[str, str]:
        return {"Authorization": f"Bearer {server.weir('access', 'add', name, *rights).lines[0]}"}

    produce = ("--produce", "/in/**")
    tokens = {
        "admin": token("admin", "--admin"),
        "worker": token("worker", *produce, "--consume", "/in/**"),
        "producer": token("producer", *produce),
        "reader": token("reader", *produce, "--read", "/in/**"),
    }
    create(server, "s", namespace="/in/**")
    create(server, "wide", namespace=["/in/**", "/secret"])
    for name in "s", "wide":
        create(server, f"after-{name}", namespace=["/in/**", f"/$weir/parked/{name}"])
    create(server, "s.replay", namespace=["/in/**", "/$weir/parked/s"])
    create(server, "escaped", namespace=["/in/**", "/$weir/parked/\\s"])
    create(server, "all")
    server.weir("access", "on")
    for who, headers in tokens.items():
        for name in "s", "wide", "after-s", "after-wide", "s.replay", "escaped", "all":
            may_consume = who == "admin" or (who == "worker" and name in ("s", "after-s"))
            post(server, f"/subscriptions/{name}/next", b"", headers, 200 if may_consume else 403)
            target = f"/events/in/reply?subscription={name}"
            post(server, target, "x", headers, 400 if may_consume else 201)
    post(server, "/events/in/reply?subscription=s", status=401)
    post(server, "/events/out?subscription=s", "x", tokens["worker"], 403)


@test
def every_node_refuses_even_without_the_coordinator(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        create(cluster[1], "s", namespace="/in/**")
        cluster.wait_equal()
        target = "/events/in/reply?subscription=s"
        for node in cluster.running():
            show(node)
            expect_refused(node, target)
            expect_refused(node, target, "x", {"Idempotency-Key": "k"})
        coordinator = show(cluster[1])["coordinator"]
        last = next(n for n in cluster.running() if n.status()["node"]["actor"] != coordinator)
        for node in cluster.running():
            if node is not last:
                node.kill()
        expect_refused(last, target)
        post(last, "/events/out?subscription=s")


main()
