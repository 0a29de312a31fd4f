#!/usr/bin/env python3
"""Backups, archives, links and processors tell the cluster and systemd how they are."""

import os
import re
import signal
import time

from harness import backups
from harness import link_tools
from harness.cluster import Cluster
from harness.http_requests import ask
from harness.package_client import PACKAGES, Client, remove, scenario
from harness.s3_server import SECRET_KEY, S3Server
from harness.sick_node import adjustable_env, set_clock_offset
from harness.systemd_unit import Unit
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

SECONDS = 40
KINDS = ("backup", "archive", "processor")
IMPATIENT = ("--follower-timeout", "4s")
ARCHIVE = ("-n", "/in/*", "--bookmark", "export.in")
FOLLOW = ("--follow", "--every", "1s")
COPY = {"position": "/positions/für alle", "patterns": ["/in/*"], "into": "/out"}
PROCESSOR = "process.positions-f-r-alle.f8e6b26c"
RIGHTS = {"read": [], "consume": ["stuck"]}  # and the states that a failure leaves


def rows(node, env=None):
    headers = {"Authorization": f"Bearer {env['WEIR_TOKEN']}"} if env else None
    return ask(node, "GET", "/followers", headers=headers).json()["followers"]


def wait_row(node, kind, state, env=None, **more):
    wanted = {"kind": kind, "state": state, **more}

    def find():
        return next((row for row in rows(node, env) if wanted.items() <= row.items()), None)

    return wait_until(find, f"a follower with {wanted}", SECONDS)


def wait_at_rest(observe, seconds):
    """Waits until the observation has not changed for so long."""
    last, since = None, 0

    def is_at_rest():
        nonlocal last, since
        if (seen := observe()) != last:
            last, since = seen, time.monotonic()
        return time.monotonic() - since >= seconds

    wait_until(is_at_rest, "the followers have come to rest", SECONDS + 2 * seconds)


def token(node, name, *rights):
    return {"WEIR_TOKEN": node.weir("access", "add", name, *rights).stdout.strip()}


@test
def the_bookmarks_of_idle_followers_cause_no_points(folder):
    node = Server(folder, *IMPATIENT)
    followers = [backups.follow(node, f"{folder}/{name}") for name in ("one", "two")]
    node.weir_start("export", f"{folder}/archive/", *ARCHIVE, *FOLLOW)
    wait_until(lambda: len(rows(node)) == 3, "three bookmarks", SECONDS)
    node.produce("/in/a", "1", "2")
    Client("python", node).send("process", **COPY)

    def are_current():
        return [(row["state"], row["lag_events"]) for row in rows(node)] == [("ok", 0)] * 4

    wait_until(are_current, "four followers without a lag", SECONDS)
    wait_at_rest(lambda: [backups.points(follower) for follower in followers], 3)


@test
def directories_with_the_same_path_have_their_own_bookmarks(folder):
    node, path = Server(folder, *IMPATIENT), f"{folder}/backup"
    dead = backups.follow(node, path)
    name = wait_row(node, "backup", "ok")["name"]
    dead.kill()
    os.rename(path, f"{folder}/on-another-machine")
    pair = [backups.follow(node, path) for _ in range(2)]
    wait_row(node, "backup", "silent", name=name)
    wait_row(node, "backup", "ok")
    for follower in pair:
        follower.kill()
    os.rename(path, f"{folder}/second")
    os.rename(f"{folder}/on-another-machine", path)
    backups.follow(node, path)
    wait_row(node, "backup", "ok", name=name)
    expect_equal(len(rows(node)), 2, "bookmarks")


@test
def a_long_time_between_saves_is_not_behind(folder):
    env, hourly = adjustable_env(folder), ("--follow", "--every", "1h")
    node = Server(folder, env=env)
    backup = node.weir_start("backup", f"{folder}/backup", *hourly)
    export = node.weir_start("export", f"{folder}/archive/", *ARCHIVE, *hourly)
    for kind in "backup", "archive":
        wait_row(node, kind, "ok")
    wait_at_rest(lambda: node.status()["cursor"], 3)  # each move of a bookmark needs a new note
    for follower in backup, export:
        follower.kill()
    node.produce("/in/a", "1")
    node.restart()  # the notes must know it too
    for seconds, state in (3700, "unknown"), (7300, "behind"):
        set_clock_offset(env, seconds)
        expect_equal([row["state"] for row in rows(node)], [state] * 2)


@test
def a_backup_says_why_its_store_refuses_and_keeps_its_lag(folder):
    node, unit = Server(folder), Unit(f"{folder}/notify")
    with S3Server() as s3:
        backups.follow(node, s3.url("weir") + "/", env=s3.env() | unit.env)
        name = wait_row(node, "backup", "ok")["name"]
        expect(re.fullmatch(r"backup\.s3-.*-weir\.[0-9a-f]{8}", name), "another name", name)
        unit.wait("following")
        s3.inject(403, "PUT", times=None)
        node.produce("/in/a", "1", "2")
        reason = wait_row(node, "backup", "stuck", lag_events=2)["reason"]
        expect(s3.url("weir") in reason and SECRET_KEY not in reason, "another reason", reason)
        unit.wait("stuck: s3://.*")
        s3.heal()
        wait_row(node, "backup", "ok", lag_events=0, reason=None)
        unit.wait("following")


@test
def a_backup_is_stuck_while_its_store_hangs(folder):
    node = Server(folder, *IMPATIENT)
    with S3Server() as s3:
        env = s3.env(WEIR_S3_TIMEOUT_MS="500", AWS_MAX_ATTEMPTS="1000")
        backups.follow(node, s3.url("weir"), env=env)
        wait_row(node, "backup", "ok")
        s3.inject("hang", times=None)
        node.produce("/in/a", "1")
        reason = wait_row(node, "backup", "stuck")["reason"]
        expect(s3.url("weir") in reason, "another reason", reason)
        s3.heal()
        wait_row(node, "backup", "ok", lag_events=0, reason=None)


@test
def a_backup_that_is_refused_at_its_next_start_leaves_the_reason(folder):
    node, unit = Server(folder), Unit(f"@{folder}")
    with S3Server() as s3:
        follower = backups.follow(node, s3.url("weir"), env=s3.env())
        wait_row(node, "backup", "ok")
        follower.kill()
        env = s3.env(AWS_SECRET_ACCESS_KEY="wrong") | unit.env
        for prefix in ("typo", "weir/"):
            result = node.weir("backup", s3.url(prefix), "--follow", env=env, status=1)
    reason = result.stderr.removeprefix("weir: ").strip()
    expect_equal([(row["state"], row["reason"]) for row in rows(node)], [("stuck", reason)])
    expect_equal(unit.status(), f"STATUS=stuck: {reason}")


@test
def a_backup_without_a_token_reports_through_the_socket(folder):
    node = Server(folder)
    env = backups.administrator(node)
    backups.follow(node, f"{folder}/backup")
    name = wait_row(node, "backup", "ok", env)["name"]
    node.weir("subscriptions", "delete", name, "--yes", env=env)
    node.weir("produce", "-n", "/in/a", "-d", "1", env=env)
    wait_row(node, "backup", "ok", env, name=name, lag_events=0)


@test
def units_show_a_lost_node_and_reports_go_on_after_its_restart(folder):
    node = Server(folder)
    units = [Unit(f"{folder}/notify{number}") for number in range(2)]
    backups.follow(node, f"{folder}/backup", env=units[0].env)
    node.weir_start("export", f"{folder}/archive/", *FOLLOW, env=units[1].env)
    for change, status in (None, "following"), (node.kill, "stuck: .+"), (node.start, "following"):
        if change:
            change()
        for unit in units:
            unit.wait(status)
    node.produce("/in/a", "1")
    wait_row(node, "backup", "ok", lag_events=0)


@test
def runs_from_a_timer_leave_nothing_that_could_go_silent(folder):
    node = Server(folder)
    node.produce("/in/a", "1")
    backups.add_point(node, f"{folder}/points")
    node.weir("backup", backups.without_points(folder, "plain"))
    clients = [Client(package, node) for package in PACKAGES]
    for client in clients:
        client.send("process", **COPY | {"position": f"/{client.package}"}, idle=1.5)
    for client in clients:
        client.take("ok")
    node.weir("export", f"{folder}/archive/", *ARCHIVE)
    found = [(row["name"], row["state"], row["stalled"]) for row in rows(node)]
    expect_equal(found, [("export.in", "away", False)])


@test
def an_archive_reports_an_outage_and_the_error_that_ends_it(folder):
    node, unit = Server(folder), Unit(f"{folder}/notify")
    with S3Server() as s3:
        export = node.weir_start("export", s3.url("in"), *ARCHIVE, *FOLLOW, env=s3.env() | unit.env)
        wait_row(node, "archive", "ok")
        s3.inject(503, "PUT", times=None)
        node.produce("/in/a", "1")
        reason = wait_row(node, "archive", "stuck", lag_events=1)["reason"]
        expect("503" in reason, "another reason", reason)
        unit.wait("stuck: .*503.*")
        s3.heal()
        wait_row(node, "archive", "ok", lag_events=0)
        s3.inject(403, "PUT", times=None)
        node.produce("/in/a", "2")
        expect_equal(export.wait(SECONDS), 1, "exit status")
    expect("403" in rows(node)[0]["reason"], "another reason", rows(node))


@test
def an_export_does_not_report_for_the_bookmark_of_another_archive(folder):
    node = Server(folder)
    node.weir("export", f"{folder}/owner/", *ARCHIVE)
    node.weir("export", f"{folder}/old/", "-n", "/in/*")
    for other in "old", "new":
        node.weir("export", f"{folder}/{other}/", *ARCHIVE, *FOLLOW, status=1)
        expect_equal(rows(node)[0]["state"], "away", other)


@test
def each_direction_of_a_link_reports_at_its_source(folder):
    site, hub = (link_tools.start(folder, name) for name in ("site", "hub"))
    unit = Unit(f"{folder}/notify")
    options = (*link_tools.SALES, "--receive", "/prices/**")
    link = link_tools.link(site, hub, *options)
    for node in site, hub:
        wait_row(node, "link", "ok")
    link_tools.end(link)
    hub.kill()
    link_tools.link(site, hub, *options, env=unit.env)
    reason = wait_row(site, "link", "stuck")["reason"]
    expect(reason.startswith("link shop, send: remote cluster: "), "another reason", reason)
    unit.wait("stuck: link shop, send: .*; link shop, receive: .*")
    hub.start_with()
    for node in site, hub:
        wait_row(node, "link", "ok")
    unit.wait("following")


@test
def a_site_does_not_report_for_the_link_of_another_site(folder):
    site, other, hub = (link_tools.start(folder, name) for name in ("site", "other", "hub"))
    link = link_tools.link(site, hub, "--receive", "/prices/**")
    wait_row(hub, "link", "ok")
    link_tools.end(link)
    link_tools.expect_wait(link_tools.link(other, hub, "--receive", "/prices/**"), "belongs to")
    expect_equal(rows(hub)[0]["reason"], None, "reason")


@scenario
def a_processor_names_the_event_at_which_its_handler_fails(folder, package):
    node = Server(folder)
    client = Client(package, node).send("process", **COPY)
    wait_row(node, "processor", "ok", name=PROCESSOR)
    ids = node.produce("/in/a", "1", "fail", "3")
    client.take("error")
    row = rows(node)[0]
    expect_equal((row["state"], row["lag_events"]), ("stuck", 2))
    pattern = r"the handler has failed with \w+ at the event \S+"
    expect(re.fullmatch(pattern, row["reason"]), "another reason", row)
    expect_equal(node.weir("get", row["reason"].split()[-1], "--output", "raw").lines, ["fail"])
    remove(node, ids[1])
    client.send("process", **COPY, gone=True)
    wait_row(node, "processor", "ok", lag_events=0, reason=None)


@scenario
def a_processor_replaces_the_bookmark_of_a_first_attempt_with_other_patterns(folder, package):
    node = Server(folder)
    node.produce("/wrong", "fail")
    client = Client(package, node)
    client.fails("WeirError", "process", **COPY | {"patterns": ["/wrong"]})
    wait_row(node, "processor", "stuck", lag_events=1)
    node.produce("/in/a", "1", "fail", "3")
    client.fails("WeirError", "process", **COPY)
    expect_equal([(row["state"], row["lag_events"]) for row in rows(node)], [("stuck", 2)])


@scenario
def each_first_attempt_gives_the_bookmark_the_rule_of_its_start(folder, package):
    node = Server(folder)
    node.produce("/in/a", "fail")
    node.produce("/in/.b", "skipped")
    before_format_5 = "@~AAAAAAAAAACA"
    client = Client(package, node)
    for start, lag in (before_format_5, 1), ("beginning", 2), (before_format_5, 1):
        client.fails("WeirError", "process", **COPY, start=start)
        row = ask(node, "GET", f"/subscriptions/{PROCESSOR}").json()
        expect_equal(row["skips_leading_dots"], start == before_format_5, f"the rule from {start}")
        wait_row(node, "processor", "stuck", lag_events=lag)


@scenario
def a_processor_without_a_stored_position_has_finished_nothing(folder, package):
    node = Server(folder)
    node.produce("/in/a", "1")
    reader = token(node, "reader", "--consume", "/in/**", "--read", "/positions/**")
    env = backups.administrator(node)
    client = Client(package, node, token=reader["WEIR_TOKEN"])
    client.fails("Denied", "process", **COPY, start="end")
    expect_equal([(row["state"], row["lag_events"]) for row in rows(node, env)], [("stuck", 1)])


@scenario
def a_processor_needs_the_right_to_consume_only_for_its_bookmark(folder, package):
    node = Server(folder)
    node.produce("/in/a", "1", "fail")
    common = ("--produce", "/out", "--produce", "/positions/**", "--read", "/positions/**")
    tokens = {right: token(node, right, f"--{right}", "/in/**", *common) for right in RIGHTS}
    env = backups.administrator(node)
    for right, states in RIGHTS.items():
        client = Client(package, node, token=tokens[right]["WEIR_TOKEN"])
        client.fails("WeirError", "process", **COPY)
        expect_equal([row["state"] for row in rows(node, env)], states, right)
        expect_equal(link_tools.data(node, "/out", env=env), ["1"], "results")


@scenario
def a_processor_leaves_a_work_queue_with_its_name_alone(folder, package):
    node = Server(folder)
    node.weir("subscriptions", "create", PROCESSOR, "-n", "/in/*")
    node.produce("/in/a", "1", "fail")
    Client(package, node).fails("WeirError", "process", **COPY)
    expect_equal([(row["lag_events"], row["reason"]) for row in rows(node)], [(2, None)])


@test
def idle_followers_go_silent_only_when_they_are_stopped(folder):
    node, site = Server(folder, *IMPATIENT), link_tools.start(folder, "site")

    def start(name):
        archive = (f"{folder}/{name}-archive/", "-n", "/in/*", "--bookmark", f"export.{name}")
        yield node.weir_start("backup", f"{folder}/{name}", "--follow")
        yield node.weir_start("export", *archive, "--follow")
        remote = ("--remote", f"127.0.0.1:{node.port}", "--receive", f"/prices/{name}")
        yield site.weir_start("link", "run", name, *remote)
        for package in PACKAGES:
            position = {"position": f"/{name}/{package}"}
            yield Client(package, node).send("process", **COPY | position).process

    def names(state):
        return [row["name"] for row in rows(node) if row["state"] == state]

    count = len(list(start("kept")))
    wait_until(lambda: len(names("ok")) == count, "the first followers", SECONDS)
    kept, stopped = [row["name"] for row in rows(node)], list(start("stopped"))
    wait_until(lambda: len(names("ok")) == 2 * count, "all followers", SECONDS)
    for process in stopped:
        process.signal(signal.SIGTERM)
    wait_until(lambda: len(names("silent")) == count and names("ok") == kept, "silence", SECONDS)


@test
def after_a_restore_the_list_shows_who_goes_on_and_who_is_refused(folder):
    node, location = link_tools.start(folder, "node"), f"{folder}/backup"
    follower = backups.follow(node, location)
    client = Client("python", node).send("process", **COPY)
    for kind in "backup", "processor":
        wait_row(node, kind, "ok")
    node.produce("/in/a", "1")
    link_tools.wait_for(node, "/out", ["1"])
    client.process.kill()
    link_tools.end(follower)
    link_tools.restore(node, location)
    Client("javascript", node).send("process", **COPY)
    wait_row(node, "processor", "ok", lag_events=0)
    node.weir("backup", location, "--follow", status=1)
    reason = wait_row(node, "backup", "stuck")["reason"]
    expect(location in reason, "another reason", reason)
    node.weir("backup", location, "--take-over", "--yes")
    backups.follow(node, location)
    wait_row(node, "backup", "ok")
    expect_equal([row["kind"] for row in rows(node)], ["backup", "processor"])


@slow_test
def reports_and_moves_go_on_at_another_node(folder):
    with Cluster(folder, 3) as cluster:
        first, *others = nodes = list(cluster.nodes.values())
        hosts = ("-H", ",".join(f"127.0.0.1:{node.port}" for node in nodes))
        first.weir_start("backup", f"{folder}/backup", *FOLLOW, *hosts)
        first.weir_start("export", f"{folder}/archive/", *ARCHIVE, *FOLLOW, *hosts)
        Client("python", *nodes).send("process", **COPY)
        for kind in KINDS:
            wait_row(first, kind, "ok")
        cluster.wait_equal()
        first.kill()
        others[0].produce("/in/a", "1")
        for node in others:
            link_tools.wait_for(node, "/out", ["1"])
            for kind in KINDS:
                wait_row(node, kind, "ok", lag_events=0)


if __name__ == "__main__":
    main()
