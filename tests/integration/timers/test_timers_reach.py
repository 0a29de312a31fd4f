#!/usr/bin/env python3
"""Where timers work and where they do not: other nodes, links, archives and Redis."""

import json
import os

from harness import archives, link_tools
from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.resp_client import Resp
from harness.weir_test import (
    SERVER,
    Server,
    expect,
    expect_equal,
    main,
    test,
    wait_until,
)
from timer_tools import (
    FAILED,
    NOT_STORED,
    await_events,
    cancel,
    set_timer,
    waiting,
)


@test
def any_node_refuses_an_event_under_the_key_of_a_cancelled_timer(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        command = ("produce", "-n", "/a", "-d", "x", "--key", "k", "--timeout", "60s")
        (timer,) = cluster[1].weir(*command, "--delay", "1h", seconds=70).lines
        cluster[2].weir("timers", "cancel", timer)
        for node in cluster.nodes.values():
            said = node.weir(*command, status=10).stderr
            expect(timer in said, "the cancelled timer is not named", said)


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


if __name__ == "__main__":
    main()
