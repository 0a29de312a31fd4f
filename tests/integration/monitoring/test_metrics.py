#!/usr/bin/env python3
"""GET /metrics: its numbers, its format, its manual, and the right to read it."""

import json
import os
import re
import socket
import subprocess
from http.client import HTTPConnection
from urllib.parse import quote

from harness.cluster import Cluster, secret_env
from harness.http_requests import ask, post
from harness.metrics import parse, scrape, scrape_text, wait_for
from harness.pages import Section, read_page
from harness.weir_test import SLOWNESS, Server, Skip, expect, expect_equal, main, test, wait_until

# Only the first loop accepts connections. If the socket $GATE exists, its next accept connects to
# that socket, and hangs until the test closes the connection.
STALLING_ACCEPT = r"""
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

int accept4(int fd, struct sockaddr *address, socklen_t *length, int flags)
{
    struct sockaddr_un gate = {.sun_family = AF_UNIX};
    strncpy(gate.sun_path, getenv("GATE"), sizeof gate.sun_path - 1);
    int waiting = socket(AF_UNIX, SOCK_STREAM, 0);
    if (connect(waiting, (struct sockaddr *)&gate, sizeof gate) == 0) {
        read(waiting, &gate, 1);
    }
    close(waiting);
    return syscall(SYS_accept4, fd, address, length, flags);
}
"""


def create(node, name, **options):
    ask(node, "PUT", "/subscriptions/" + quote(name), json.dumps(options), status=201)


def of(metric, name="s"):
    return f'weir_subscription_{metric}{{subscription="{name}"}}'


def check_with_promtool(text):
    command = ["promtool", "check", "metrics"]
    result = subprocess.run(command, input=text, text=True, capture_output=True, timeout=60)
    expect(result.returncode == 0, "promtool objects", result.stdout, result.stderr)


@test
def events_bytes_and_latency_are_counted_by_protocol_in_all_loops(folder):
    server = Server(folder, "--io-threads", "3")
    with server.connect() as idle:
        idle.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
        idle.recv(1000)
        server.produce_lines("/a", [str(i) for i in range(300)])
        before = scrape(server)
        post(server, "/events/b", b"x" * 50000)
        server.events()
        server.events("-n", "/b")
        ask(server, "GET", "/events/b")
        connections = {"native": 0, "http": 2, "peer": 0, "mqtt": 0}
        after = wait_for(
            server, {f'weir_connections{{protocol="{p}"}}': n for p, n in connections.items()}
        )
    expected = {
        'weir_events_received_total{protocol="native"}': 300,
        'weir_events_received_total{protocol="http"}': 1,
        'weir_events_sent_total{protocol="native"}': 302,
        'weir_events_sent_total{protocol="http"}': 1,
        "weir_stored_events": server.status()["events"],
        "weir_memory_budget_bytes": 64 << 20,
        "weir_ready": 1,
    }
    expect_equal({series: after[series] for series in expected}, expected)
    grown = {series: after[series] - value for series, value in before.items()}
    for direction in ("received", "sent"):
        series = f'weir_network_{direction}_bytes_total{{protocol="http"}}'
        expect(grown[series] > 50000, series, grown[series])
    expect(grown['weir_network_received_bytes_total{protocol="native"}'] < 5000, "mixed up", grown)
    expect_equal(grown['weir_produce_duration_seconds_count{kind="plain"}'], 1)
    expect_equal(grown['weir_produce_duration_seconds_bucket{kind="plain",le="+Inf"}'], 1)
    expect(grown['weir_produce_duration_seconds_sum{kind="plain"}'] > 0, "no duration", grown)
    expect(grown["weir_sync_duration_seconds_count"] >= 1, "no sync", grown)
    expect(after["process_resident_memory_bytes"] > 1 << 20, "no memory", after)


@test
def conflicts_are_counted_and_store_nothing(folder):
    server = Server(folder)
    arguments = ("produce", "-n", "/a", "-d", "x", "--expect", "0")
    server.weir(*arguments)
    expect(server.weir(*arguments, status=None).status != 0, "no conflict")
    expected = {
        "weir_conflicts_total": 1,
        'weir_events_received_total{protocol="native"}': 1,
        'weir_produce_duration_seconds_count{kind="numbered"}': 2,
        "weir_is_leader": 1,
    }
    wait_for(server, expected)


@test
def a_subscription_shows_its_lag_with_and_without_consumers(folder):
    server = Server(folder)
    server.produce("/a", "1", "2", "3")
    server.produce("/other", "4")
    create(server, "s", namespace="/a", attempts=1)
    idle = wait_for(server, {of("lag_events"): 3, of("lag_exact"): 1, of("consumers"): 0})
    expect(0 < idle[of("lag_seconds")] < 600, "the age of the oldest event", idle)
    worker = ("exec", "--subscription", "s", "--stop-when-empty", "--", "grep", "-qv", "2")
    server.weir(*worker, status=None)
    done = {of("lag_events"): 0, of("lag_seconds"): 0, of("in_flight_events"): 0}
    totals = {of("acked_events_total"): 2, of("parked_events_total"): 1}
    wait_for(server, done | totals)
    post(server, "/subscriptions/s/reset?from=beginning", status=200)
    wait_for(server, {of("lag_events"): 3} | totals)
    ask(server, "DELETE", "/subscriptions/s", status=204)
    expect(of("lag_events") not in scrape(server), "a deleted subscription is reported")


@test
def many_subscriptions_with_a_large_lag_cost_bounded_work(folder):
    server = Server(folder)
    connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
    for i in range(1003):
        body = json.dumps({"namespace": "/a" if i < 40 else "/none"})
        connection.request("PUT", f"/subscriptions/s{i:04}", body)
        connection.getresponse().read()
    connection.close()
    server.produce_lines("/a", ["x" * 10000] * 1000)
    seen = wait_for(server, {of("lag_exact", "s0999"): 1, "weir_subscriptions_omitted": 3}, 60)
    expect_equal(sum(series.startswith("weir_subscription_consumers") for series in seen), 1000)
    expect_equal((seen[of("lag_events", "s0000")], seen[of("lag_exact", "s0000")]), (1000, 1))
    expect_equal(seen[of("lag_exact", "s0039")], 0)
    expect(0 < seen[of("lag_events", "s0039")] < 1000, "not a lower bound", seen)
    expect(seen[of("lag_seconds", "s0039")] > 0, "no age", seen)


def create_bookmarks(server, namespaces):
    """Returns the name of the last one."""
    connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
    for i, namespace in enumerate(namespaces):
        name = f"link.s{i:04}"
        connection.request("PUT", f"/subscriptions/{name}", json.dumps({"namespace": namespace}))
        connection.getresponse().read()
    connection.close()
    return name


@test
def beyond_the_first_thousand_a_subscription_with_a_lag_is_reported(folder):
    server = Server(folder)
    last = create_bookmarks(server, ["/none"] * 1002 + ["/a"])
    server.produce("/a", "x")
    seen = wait_for(server, {of("lag_events", last): 1, "weir_subscriptions_omitted": 2}, 120)
    expect(seen[of("lag_seconds", last)] > 0, "no age", seen)


@test
def subscriptions_are_counted_in_turns_and_those_furthest_behind_are_reported(folder):
    """The last bookmark has the oldest event. It comes after a thousand that are less behind."""
    if not os.environ.get("WEIR_TEST_TIMED"):
        raise Skip("the pauses between the counts take minutes; set WEIR_TEST_TIMED")
    server = Server(folder)
    last = create_bookmarks(server, ["/none"] * 1000 + ["/new"] * 1002 + ["/old"])
    server.produce("/old", "x")
    wait_for(server, {of("lag_events", last): 1, "weir_subscriptions_omitted": 1002}, 300)

    server.produce("/new", "x")
    seen = wait_for(server, {"weir_subscriptions_omitted": 3}, 300)
    expect(seen[of("lag_seconds", last)] > 0, "no age", seen)
    expect_equal(seen[of("lag_events", "link.s0999")], 0)

    post(server, f"/subscriptions/{last}/reset?from=end", status=200)
    wait_until(lambda: of("consumers", last) not in scrape(server), "its place to be freed", 300)


@test
def names_stay_text_and_every_metric_is_explained(folder):
    server = Server(folder)
    create(server, 'a"} 1 \\n ä<b>')
    text = scrape_text(server)
    expect(of("consumers", 'a\\"} 1 \\\\n ä<b>') in parse(text), "the name is not escaped", text)
    check_with_promtool(text)
    types = dict(re.findall(r"^# TYPE (\w+) (\w+)$", text, re.MULTILINE))
    expect_equal(re.findall(r"^# HELP (\w+) .+\.$", text, re.MULTILINE), list(types))
    page = read_page("monitoring.md")
    listed = re.findall(r"^\| `([a-z_]+)(?:\{.*\})?` \| (\w+) \|", page, re.MULTILINE)
    expect(listed and set(listed) <= types.items(), "the manual has other types", listed)
    expect_equal(set(re.findall(r"\bweir_\w+", page)) - set(types), set(), "unknown metrics")
    with Section("monitoring.md", "Metrics", folder, {3000: server.port}) as section:
        section.run_examples()


@test
def a_cluster_name_that_is_not_utf8_is_escaped(folder):
    text = scrape_text(Server(folder, "--cluster-name", os.fsdecode(b"caf\xe9 \xc3\xa9")))
    expect('cluster="caf\\\\xe9 é"' in text, "the name is not escaped", text)
    check_with_promtool(text)


@test
def a_member_reports_its_links_and_only_the_coordinator_a_subscription(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].produce("/a", "1", "2")
        create(cluster[1], "s")
        cluster.wait_equal()
        seen = wait_for(cluster[2], {'weir_member_connected{member="1"}': 1})
        expect(seen['weir_events_received_total{protocol="peer"}'] >= 2, "none received", seen)
        text = scrape_text(cluster[1])
        check_with_promtool(text)
        expect(parse(text)['weir_events_sent_total{protocol="peer"}'] >= 2, "none sent", text)
        wait_until(
            lambda: sum(of("lag_events") in scrape(node) for node in cluster.running()) == 1,
            "one coordinator",
        )
        cluster[1].kill()
        wait_for(cluster[2], {'weir_member_connected{member="1"}': 0, of("lag_events"): 2})


@test
def a_node_that_only_reads_has_metrics_and_shows_its_alarm(folder):
    server = Server(folder)
    server.stop()
    server.arguments = lambda: [server.program, "--read-only", server.data, "--port", "0"]
    seen = scrape(server.start())
    expect_equal(seen['weir_alarms{code="read_only"}'], 1)
    expect_equal(seen['weir_alarms{code="disk_full"}'], 0)


@test
def a_node_whose_first_loop_is_stuck_answers_with_the_other_metrics(folder):
    library, path = os.path.join(folder, "stall.so"), os.path.join(folder, "gate")
    command = ["cc", "-shared", "-fPIC", "-w", "-xc", "-", "-o", library]
    subprocess.run(command, input=STALLING_ACCEPT, text=True, timeout=60, check=True)
    server = Server(folder, "--io-threads", "2", env={"LD_PRELOAD": library, "GATE": path})
    scraper = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)

    def scrape_again():
        scraper.request("GET", "/metrics")
        return parse(scraper.getresponse().read().decode())

    expect_equal(scrape_again()["weir_first_loop_responsive"], 1)
    with socket.socket(socket.AF_UNIX) as gate:
        gate.bind(path)
        gate.listen()
        gate.settimeout(30 * SLOWNESS)
        with server.connect(), gate.accept()[0]:
            os.unlink(path)
            seen = scrape_again()
    expect_equal(seen["weir_first_loop_responsive"], 0)
    expect("weir_disk_free_bytes" in seen and "weir_is_leader" not in seen, "wrong metrics", seen)
    expect_equal(scrape_again()["weir_first_loop_responsive"], 1)
    server.stop()


@test
def the_right_to_monitor_reads_metrics_and_status_but_no_events(folder):
    server = Server(folder, env=secret_env(folder))
    event = server.produce("/secret", "hidden")[0]
    create(server, "s")
    token = server.weir("access", "add", "m", "--monitor").stdout.strip()
    reader = server.weir("access", "add", "r", "--consume", "**").stdout.strip()
    listed = server.weir("access", "list", "--output", "json").json_lines()
    expect_equal({row["name"]: row.get("monitor") for row in listed}, {"m": True, "r": None})
    server.weir("access", "on")
    monitor, env = {"Authorization": f"Bearer {token}"}, {"WEIR_TOKEN": token}
    ask(server, "GET", "/metrics", status=401)
    for path in ("/metrics", "/cluster", "/retention"):
        refused = ask(server, "GET", path, None, {"Authorization": f"Bearer {reader}"}, 403)
        expect("--monitor" in refused.json()["detail"], "no remedy", refused)
        ask(server, "GET", path, None, monitor)
    expect(of("lag_events") in scrape(server, monitor), "no subscription")
    expect(ask(server, "GET", "/status", None, monitor).json()["events"] > 0, "no numbers")
    server.weir("cluster", "status", env=env)
    for path in ("/events", "/events/secret", "/namespaces", "/subscriptions/s"):
        ask(server, "GET", path, None, monitor, 403)
    ask(server, "GET", f"/event/{event}", None, monitor, 404)
    post(server, "/events/a", b"x", monitor, 403)
    for command in (("cluster", "upgrade", "--yes"), ("access", "list")):
        server.weir(*command, env=env, status=1)
    server.weir("access", "change", "m", "--produce", "/a")
    ask(server, "GET", "/metrics", None, monitor, 403)


if __name__ == "__main__":
    main()
