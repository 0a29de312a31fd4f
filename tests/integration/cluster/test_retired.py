#!/usr/bin/env python3
"""A retired node that still runs sends its clients away, and keeps its events readable."""

import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Member, secret_env, wait_for_one_cluster
from harness.http_requests import ask
from harness.metrics import scrape_text
from harness.resp_client import Error, Resp
from harness.weir_test import ROOT, SERVER, SLOWNESS, expect, expect_equal, main, run_weir, test
from harness.weir_test import wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))
from weir import Weir  # noqa: E402


def start_members(folder, count):
    env = secret_env(folder)
    nodes = [Member(os.path.join(folder, str(i)), env=env) for i in range(count)]
    for i, node in enumerate(nodes):
        node.start_with(*nodes[:i])
    wait_for_one_cluster(*nodes)
    return nodes


def retire(node, other):
    other.weir("cluster", "retire", str(node.status()["node"]["actor"]), "--yes", seconds=60)


def leave(node, _):
    node.weir("cluster", "leave", "--yes", seconds=60)


def wait_until_retired(node):
    wait_until(lambda: node.has_alarm("retired"), "the node knows that it is retired", 30)


def retired_alarm(node):
    wait_until_retired(node)
    return next(alarm["text"] for alarm in node.alarms() if alarm["code"] == "retired")


def check_followers_move(folder, remove):
    staying, retired = start_members(folder, 2)
    hosts = [f"127.0.0.1:{node.port}" for node in (retired, staying)]
    staying.weir("subscriptions", "create", "s", "-n", "/a")
    staying.produce("/a", "before")
    wait_for_one_cluster(staying, retired)
    consume = ("-H", ",".join(hosts), "consume", "--output", "raw")
    consumers = [
        retired.weir_start(*consume, "--tail", "-n", "/a"),
        retired.weir_start(*consume, "--tail", "-n", "/a", "--order", "stable"),
        retired.weir_start(*consume, "--subscription", "s"),
    ]
    for consumer in consumers:
        consumer.stdout.wait_line("before", 30)
    client = Weir(*(f"http://{host}" for host in hosts))
    events = iter(client.consume("/a", follow=True))
    expect_equal(next(events).text, "before", "the first event in Python")
    with Resp(retired.port) as redis, ThreadPoolExecutor() as pool:
        redis.send("XREAD", "BLOCK", 0, "STREAMS", "k", "$")
        second = pool.submit(next, events)
        try:
            remove(retired, staying)
            for reply in (redis.read(), redis.call("XREAD", "BLOCK", 0, "STREAMS", "k", "$")):
                expect(isinstance(reply, Error) and reply.startswith("TRYAGAIN"), "XREAD", reply)
                expect("retired" in reply, "the cause is missing", reply)
            staying.produce("/a", "after")
            expect_equal(second.result(30 * SLOWNESS).text, "after", "the next event in Python")
            for consumer in consumers:
                consumer.stdout.wait_line("after", 30)
        except BaseException:
            retired.kill()  # frees the thread
            staying.produce("/a", "after")
            raise


@test
def followers_move_away_from_a_retired_node(folder):
    check_followers_move(folder, retire)


@test
def followers_move_away_from_a_node_that_has_left(folder):
    check_followers_move(folder, leave)


@test
def a_retired_node_serves_only_what_it_has(folder):
    staying, retired = start_members(folder, 2)
    staying.weir("subscriptions", "create", "s", "-n", "/late")
    staying.produce("/a", "before")
    wait_for_one_cluster(staying, retired)
    leave(retired, staying)
    wait_until_retired(retired)
    retired.restart()
    staying.produce("/late", "after")
    ask(retired, "GET", "/events?follow", status=503)
    expect_equal([event["data"] for event in retired.events("-n", "/a")], ["before"], "events")
    path = os.path.join(folder, "export.json")
    expect(retired.weir("export", path, status=None).status in (0, 9), "the export has failed")
    with open(path, encoding="utf-8") as file:
        expect('"before"' in file.read(), "the export lacks the event")
    [row] = retired.weir("subscriptions", "show", "s", "--output", "json").json_lines()
    expect_equal(row["lag_events"], None, "lag")
    exact = [line for line in scrape_text(retired).splitlines() if "_lag_exact{" in line]
    expect(not any(line.endswith(" 1") for line in exact), "the lag is called exact", exact)
    hosts = ("-H", f"127.0.0.1:{retired.port},127.0.0.1:{staying.port}")
    options = ("--subscription", "s", "--stop-when-empty", "--output", "raw")
    expect_equal(run_weir(*hosts, "consume", *options, seconds=60).lines, ["after"], "events")
    headers = {"Accept": "text/event-stream"}
    stream = ask(staying, "GET", "/events", headers=headers).body.decode()
    headers["Last-Event-ID"] = re.search(r"^id: ?(.+)$", stream, re.MULTILINE)[1]
    resumed = ask(retired, "GET", "/events", headers=headers).body.decode()
    expect('"after"' in stream and '"after"' not in resumed, "the read must end early", resumed)


@test
def an_administrator_with_a_token_moves_on_from_a_retired_node(folder):
    staying, retired = start_members(folder, 2)
    env = {"WEIR_TOKEN": staying.weir("access", "add", "admin", "--admin").lines[0]}
    staying.weir("access", "on")
    retired.weir("cluster", "leave", "--yes")
    wait_until(
        lambda: "is retired" in retired.weir("cluster", "status", env=env, status=None).stderr,
        "the retired node refuses the token",
        30,
    )
    hosts = ("-H", f"127.0.0.1:{retired.port},127.0.0.1:{staying.port}")
    for words in ("cluster", "status"), ("retention", "list"), ("access", "list"):
        said = run_weir(*hosts, *words, env=env)
        expect("trying the next address" in said.stderr, "the remark", said)


@test
def verify_at_a_retired_node_counts_all_members(folder):
    first, _, retired = start_members(folder, 3)
    retire(retired, first)
    expect("members keep its events" in retired_alarm(retired), "the alarm", retired.alarms())
    result = retired.weir("cluster", "verify", status=None)
    expect(" of 2 other members answered" in result.stdout, "the count is wrong", result)


@test
def a_retired_node_says_if_it_has_the_only_copy_of_events(folder):
    staying, away = start_members(folder, 2)
    actor = str(away.status()["node"]["actor"])
    staying.stop()
    away.produce("/a", "alone")
    away.kill()
    staying.start_with(options=["--start-wait=500ms"])
    wait_until(staying.may_produce, "the other member accepts events", 30)
    staying.weir("cluster", "retire", actor, "--yes", seconds=60)
    away.start()
    expect("Keep its data directory" in retired_alarm(away), "the alarm", away.alarms())
    refusal = away.process.stderr.wait_line(f"refused the link: actor {actor} is retired.*", 30)
    expect("keep its data directory" in refusal[0], "the other member's advice", refusal[0])

    backup = os.path.join(folder, "backup")
    saved = away.weir("backup", backup, status=None, seconds=60)
    expect(saved.status in (0, 9), "the backup has failed", saved)
    away.stop()
    os.rename(away.data, os.path.join(folder, "retired"))
    programs = {"PATH": os.path.dirname(SERVER)}
    run_weir("restore", backup, "--join", "--data-dir", away.data, env=programs)
    away.start()
    wait_until(lambda: away.has_alarm("stored_again"), "the event is stored again", 30)
    away.restart()
    wait_for_one_cluster(staying, away)
    expect_equal(staying.weir("consume", "-n", "/a", "--output", "raw").lines, ["alone"], "events")


@test
def a_retired_node_accepts_no_tokens(folder):
    staying, retired = start_members(folder, 2)
    socket = ("--socket", os.path.join(retired.data, "socket"))
    staying.produce("/a", "before")
    env = {"WEIR_TOKEN": staying.weir("access", "add", "admin", "--admin").lines[0]}
    staying.weir("access", "on")
    wait_until(lambda: retired.weir("status", env=env, status=None).status == 0, "the token")
    retired.weir("cluster", "leave", "--yes", env=env, seconds=60)

    def refuses_token():
        result = retired.weir("status", env=env, status=None)
        return result.status != 0 and "retired" in result.stderr

    wait_until(refuses_token, "the token is refused", 30)
    retired.restart()
    headers = {"Authorization": f"Bearer {env['WEIR_TOKEN']}"}
    ask(retired, "GET", "/events", headers=headers, status=503)
    result = run_weir(*socket, "consume", "-n", "/a", "--output", "raw")
    expect_equal(result.lines, ["before"], "events through the socket")


if __name__ == "__main__":
    main()
