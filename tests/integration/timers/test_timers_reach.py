#!/usr/bin/env python3
"""Where timers work and where they do not: other nodes, links, archives, Redis and old versions."""

import json
import os

from harness import archives, link_tools
from harness.cluster import Cluster, wait_for_one_cluster
from harness.http_requests import ask, post, refused
from harness.released import Programs
from harness.resp_client import Resp
from harness.weir_test import (
    SERVER,
    Process,
    Server,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    wait_until,
)
from timer_tools import (
    FAILED,
    NOT_STORED,
    await_events,
    cancel,
    expect_words,
    set_timer,
    transact,
    waiting,
)

RELEASED = "a123281b"  # 1.1.0
TIMER = {"namespace": "/a", "delay": "1ms", "events": [{"data": "x"}]}
CANCEL = {"namespace": "/a", "cancel": "1.1"}
PLAIN = {"namespace": "/a", "events": [{"data": "x"}]}


@test
def any_node_cancels_at_once_while_there_is_a_majority(folder):
    with Cluster(folder, 3) as cluster:
        (kept,) = (
            cluster[1]
            .weir("produce", "-n", "/a", "--delay", "1h", "--timeout", "60s", seconds=70)
            .lines
        )
        for number in range(12):
            setter, other = cluster[number % 3 + 1], cluster[(number + 1) % 3 + 1]
            timer = set_timer(setter, "/a")["id"]
            if number % 2:
                other.weir("timers", "cancel", timer)
            else:
                expect(cancel(other, timer), "a waiting timer is not cancelled", timer)
        expect_equal([t["id"] for t in waiting(cluster[3], "linearizable")], [kept])
        cluster[1].kill()
        cluster[2].kill()
        alone = cluster[3]
        wait_until(
            lambda: alone.weir("cluster", "status").stdout.count("  down  ") == 2,
            "the end of both links",
        )
        for timer in (kept, "999999.1"):
            ask(alone, "DELETE", f"/timers/{timer}", status=503)
        said = alone.weir("timers", "cancel", kept, status=None, seconds=60).stderr
        expect("nothing was cancelled" in said, "the outcome is not said", said)
        alone.weir("produce", "-n", "/a", "--delay", "1ms", status=NOT_STORED)
        expect_equal(([t["id"] for t in waiting(alone)], alone.events()), ([kept], []))


@test
def a_read_only_node_lists_timers_and_changes_none(folder):
    server = Server(folder)
    timer = set_timer(server, "/a")["id"]
    server.stop()
    server.arguments = lambda: [SERVER, "--read-only", server.data, "--port", str(server.port)]
    server.start()
    expect(post(server, "/events/a?delay=1h", "x", status=None).status >= 400, "it sets a timer")
    for each in (timer, "999999.1"):
        expect(ask(server, "DELETE", f"/timers/{each}", status=None).status >= 400, "it answers")
    server.weir("timers", "cancel", timer, status=FAILED)
    expect_equal([t["id"] for t in waiting(server)], [timer])


@test
def links_archives_and_redis_have_only_fired_events(folder):
    site, hub = link_tools.start(folder, "site"), link_tools.start(folder, "hub")
    link_tools.produce_numbered(site, "/first")
    set_timer(site, "/sales/a", "waits")
    cancel(site, set_timer(site, "/sales/a", "cancelled")["id"])
    fired = set_timer(site, "/sales/a", "fired", "delay=1ms&expect=any")["id"]
    await_events(site, "/sales/a", 1)
    process = link_tools.link(site, hub, *link_tools.SALES)
    (copy,) = await_events(hub, "/shop/**", 1)
    link_tools.end(process)
    expect_equal((copy["data"], copy["attributes"]["timer"], waiting(hub)), ("fired", fired, []))
    path = os.path.join(folder, "export.jsonl")
    site.weir("export", path, "-n", "/sales/**")
    with open(path, encoding="utf-8") as file:
        expect_equal([e["data"] for e in map(json.loads, file) if "data" in e], ["fired"])
    archive = os.path.join(folder, "archive")
    site.weir("export", f"{archive}/", "-n", "/sales/**", seconds=60)
    expect_equal([event["data"] for event in archives.events_of(archive)], ["fired"])
    with Resp(site.port) as client:
        expect_equal(client.call("XLEN", "/sales/a"), 1)
        expect(all(b"timers" not in key for key in client.call("KEYS", "*")), "a record is listed")


def format_of(node):
    return ask(node, "GET", "/cluster").json()["format"]


def expect_the_command_to_refuse(node, words):
    for options in ((), ("--key", "k"), ("--expect", "any"), ("--lines", "-")):
        arguments = ("produce", "-n", "/a", "--delay", "1ms", *options)
        expect_words(node.weir(*arguments, stdin="x\ny\n", status=FAILED).stderr, words)
    for parts in ([TIMER], [PLAIN, TIMER], [PLAIN, CANCEL]):
        expect_words(node.weir("transact", stdin=json.dumps(parts), status=FAILED).stderr, words)


def expect_no_timers_before_the_upgrade(node):
    expect_the_command_to_refuse(node, "weir cluster upgrade")
    expect_words(refused(node, "/events/a?delay=1ms", "x", status=501), "format 4")
    for parts in ([PLAIN, TIMER], [PLAIN, CANCEL]):
        expect_words(transact(node, parts, 501)["detail"], "weir cluster upgrade")
    expect_equal((node.events("--linearizable"), waiting(node)), ([], []))
    node.weir("cluster", "upgrade", "--yes")
    wait_until(lambda: format_of(node) == 4, "format 4")
    set_timer(node, "/a", query="delay=1ms")
    expect_equal(len(await_events(node, "/a", 1)), 1)


@test
def a_cluster_of_format_3_refuses_timers_until_it_is_upgraded(folder):
    server = Server(folder)
    expect_no_timers_before_the_upgrade(server.restart_with_third_format())


@slow_test
def a_released_node_refuses_timers_and_so_does_its_directory_at_first(folder):
    server = Server(folder, start=False)
    newest, server.program = server.program, Programs(RELEASED).server
    server.start()
    expect_the_command_to_refuse(server, "too old for timers")
    for arguments in (("list",), ("show", "1.1"), ("cancel", "1.1")):
        expect_words(server.weir("timers", *arguments, status=FAILED).stderr, "too old")
    for query in ("delay=1ms", "at=@0"):
        expect_words(refused(server, f"/events/a?{query}", "x"), "unknown parameter")
    for parts in ([TIMER], [PLAIN, CANCEL]):
        expect_words(transact(server, parts, 400)["detail"], "unknown key")
    ask(server, "DELETE", "/timers/1.1", status=404)
    server.stop()
    server.program = newest
    expect_equal(format_of(server.start()), 3)
    expect_no_timers_before_the_upgrade(server)


@slow_test
def a_released_member_holds_the_upgrade_back_and_never_gets_a_timer(folder):
    old = Programs(RELEASED)
    with Cluster(folder, 2, start=False) as cluster:
        newest, cluster[2].program = cluster[2].program, old.server
        cluster.start()
        expect_words(
            cluster[1].weir("cluster", "upgrade", "--yes", status=FAILED).stderr, "upgrade it"
        )
        refused(cluster[1], "/events/a?delay=1ms", "x", status=501)
        cluster[2].program = newest
        cluster[2].restart()
        wait_for_one_cluster(*cluster.running())
        cluster[1].weir("cluster", "upgrade", "--yes")
        options = ("--delay", "1ms", "--timeout", "60s")
        (timer,) = cluster[2].weir("produce", "-n", "/a", *options, seconds=70).lines
        (event,) = await_events(cluster[1], "/a", 1, program=old.weir)
        expect_equal(event["attributes"], {"timer": timer}, "what a released command reads")
        backup = ("backup", os.path.join(folder, "backup"))
        expect_words(cluster[1].weir(*backup, program=old.weir, status=FAILED).stderr, "upgrade")
        cluster[2].stop()
        cluster[2].program = old.server
        expect(Process(cluster[2].arguments()).wait() != 0, "it has opened the directory")


if __name__ == "__main__":
    main()
