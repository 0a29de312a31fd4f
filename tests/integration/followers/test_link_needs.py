#!/usr/bin/env python3
"""What a link between clusters needs of them: rights, bookmarks, slow lines, exports, its unit."""

import contextlib
import json
import os
import re
import shlex
import subprocess

from harness.cluster import Cluster, secret_env
from harness.fault_proxy import FaultProxy
from harness.http_requests import post
from harness.metrics import scrape, wait_for
from harness.small_disk import fill_until_refused, fill_with_file, small_disk
from harness.weir_test import ROOT, Server, expect, expect_equal, main, run_weir, test, wait_until

USAGE, NOT_FOUND = 2, 5
POSITION = "/.links/shop"
BOOKMARK = "link.shop"
SECONDS = 90


def data(node, pattern, *options, **more):
    return node.weir("consume", "-n", pattern, "--output", "raw", *options, **more).lines


def store_batch(node, version, *copies, position=POSITION, **more):
    """A transaction like that of a link."""
    parts = [{"namespace": position, "expect": version, "events": [{"data": f"at {version + 1}"}]}]
    parts += [{"namespace": "/shops/7/sales", "events": [{"data": copy}]} for copy in copies]
    parts += [{"namespace": position, "trim": {"keep": 1}}]
    return node.weir("transact", "--timeout", "30s", stdin=json.dumps(parts), seconds=40, **more)


def create_bookmark(node, *patterns, **more):
    options = [word for pattern in patterns for word in ("-n", pattern)]
    return node.weir("subscriptions", "create", BOOKMARK, *options, "--from", "beginning", **more)


def move_bookmark(node, where="end", **more):
    return node.weir("subscriptions", "reset", BOOKMARK, "--from", where, "--yes", **more)


def wait_for_status(node, command, is_expected, what, **more):
    wait_until(lambda: is_expected(node.weir(*command, status=None, **more).status), what, SECONDS)


def wait_without_bookmark(node, env):
    show = ("subscriptions", "show", BOOKMARK)
    wait_for_status(node, show, lambda status: status == NOT_FOUND, "the deletion", env=env)


@test
def the_token_of_a_link_may_do_its_work_at_every_member_and_no_more(folder):
    with Cluster(folder, 3, env=secret_env(folder)) as cluster:
        admin = ("--socket", os.path.join(cluster[1].data, "socket"))
        rights = ("--link", "shop", "--produce", "/shops/7/**", "--consume", "/prices/**")
        env = {"WEIR_TOKEN": run_weir(*admin, "access", "add", "shop", *rights).stdout.strip()}
        (token,) = run_weir(*admin, "access", "list", "--output", "json").json_lines()
        expect_equal(
            [token["produce"], token["consume"], token["trim"]],
            [[POSITION, "/shops/7/**"], [POSITION, "/prices/**"], [POSITION]],
        )
        run_weir(*admin, "access", "on")
        for version, node in enumerate(cluster.running()):
            wait_for_status(node, ("last", "1"), lambda status: status != 0, "access is on")
            store_batch(node, version, "sold", env=env)
            read = ("-n", POSITION, "--linearizable", "--output", "json")
            (event,) = wait_until(
                lambda: node.weir("last", "1", *read, env=env, status=None).json_lines(),
                "a linearizable read",
                SECONDS,
            )
            expect_equal((event["number"], event["data"]), (version + 1, f"at {version + 1}"))
            create_bookmark(node, "/prices/**", env=env)
            move_bookmark(node, env=env)
            node.weir("subscriptions", "show", BOOKMARK, env=env)
            node.weir("subscriptions", "delete", BOOKMARK, "--yes", env=env)
            for other in cluster.running():
                wait_without_bookmark(other, env)
        refused = store_batch(cluster[1], 0, position="/.links/other", env=env, status=None)
        expect(refused.status != 0 and "right" in refused.stderr, "another position", refused)


@test
def the_name_of_a_link_is_checked(folder):
    server = Server(folder)
    for name in ("", "-a", "_a", "a/b", "a.b", "*", "a b", "é", "a" * 65):
        result = server.weir("access", "add", "t", f"--link={name}", status=USAGE)
        expect("not the name of a link" in result.stderr, "no reason", result)
    server.weir("access", "add", "t", "--link", "7_a-B", "--link", "a" * 64)
    server.weir("access", "list", "--link", "a", status=USAGE)


# --- Bookmarks -----------------------------------------------------------------------------------


@test
def done_by_follows_a_bookmark_that_is_only_reset(folder):
    server = Server(folder)
    ids = server.produce("/sales/1", "1", "2", "3")
    server.produce("/stock/1", "kept")
    create_bookmark(server, "/stock/**", "/sales/**")
    server.weir("retention", "set", "/sales/**", "--done-by", BOOKMARK, "--yes")
    lag = f'weir_subscription_lag_events{{subscription="{BOOKMARK}"}}'
    wait_for(server, {lag: 4})
    age = lag.replace("events", "seconds")
    wait_until(lambda: scrape(server).get(age, 0) > 0, "the age that the alert uses", SECONDS)
    move_bookmark(server, ids[2])
    wait_until(lambda: data(server, "/sales/**") == ["3"], "the removal of two events", SECONDS)
    server.stop(SECONDS)
    server.start(SECONDS)
    move_bookmark(server)
    wait_until(lambda: data(server, "/sales/**") == [], "the removal of the last event", SECONDS)
    expect_equal(data(server, "/stock/**"), ["kept"])
    wait_for(server, {lag: 0, age: 0, "weir_unfinished_events_removed_total": 0})


@test
def a_bookmark_frees_a_full_disk(folder):
    with small_disk(folder, 64) as disk:
        server = Server(disk, memory=512)
        fill_until_refused(server, 64)
        fill_with_file(server, disk)
        create_bookmark(server, "/a")
        server.weir("retention", "set", "/a", "--done-by", BOOKMARK, "--yes", seconds=60)
        expect(server.weir("produce", "-n", "/b", status=None).status != 0, "the disk is not full")
        move_bookmark(server)
        wait_until(lambda: server.weir("produce", "-n", "/b", status=None).status == 0, "space", 90)
        expect_equal(data(server, "/a"), [])
        server.stop(SECONDS)


@test
def superseded_resets_are_swept(folder):
    server = Server(folder)
    create_bookmark(server, "/sales/**")
    for _ in range(1500):
        post(server, f"/subscriptions/{BOOKMARK}/reset", '{"from":"end"}', status=200)

    def stored():
        return len(server.events("-n", f"/$weir/subscriptions/{BOOKMARK}"))

    wait_until(lambda: stored() < 200, "the sweep", 60)
    server.stop(SECONDS)
    server.start(SECONDS)
    server.weir("subscriptions", "show", BOOKMARK)


# --- Exports -------------------------------------------------------------------------------------


@test
def an_export_leaves_out_the_positions_of_links(folder):
    os.mkdir(os.path.join(folder, "other"))
    server, other = Server(folder), Server(os.path.join(folder, "other"))
    path = os.path.join(folder, "export.json")
    server.produce("/.linksys", "no position")
    for version in (0, 2):
        store_batch(server, version, f"sold {version}")
        store_batch(server, version + 1)
        result = server.weir("export", path)
        expect("gone" not in result.stderr, "a notice of trimmed positions", result)
    other.weir("import", path)
    expect_equal([event["data"] for event in other.events()], ["no position", "sold 0", "sold 2"])
    expect(POSITION not in server.weir("export", "-", "-n", "**").stdout, "'**' takes them")
    expect("at 4" in server.weir("export", "-", "-n", "/.links/*").stdout, "they were asked for")


# --- Slow lines ----------------------------------------------------------------------------------


@contextlib.contextmanager
def slow_line(server, bytes_per_second):
    """Yields a port that leads to the server."""
    with contextlib.closing(FaultProxy()) as proxy:
        port = proxy.add("node")
        proxy.set_target("node", server.port)
        proxy.rule(None, "node", bytes_per_second=bytes_per_second)
        proxy.rule("node", None, bytes_per_second=bytes_per_second)
        yield str(port)


@test
def a_large_event_passes_a_slow_line_in_both_directions(folder):
    """With WEIR_TEST_TIMED at 64 kbit/s, for 131 s each way: longer than all limits of silence."""
    speed = 8000 if os.environ.get("WEIR_TEST_TIMED") else 400_000
    server = Server(folder)
    text = os.urandom(1 << 19).hex()
    path = os.path.join(folder, "event")
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    with slow_line(server, speed) as port:
        server.weir("produce", "-p", port, "-n", "/large", "--file", path, seconds=200)
        received = data(server, "/large", "-p", port, "--no-reconnect", seconds=200)
    expect(received == [text], "the event differs")


# --- The unit ------------------------------------------------------------------------------------


def command_of_unit(folder, options, **tokens):
    """Does the part of systemd. Returns the arguments that `weir` gets."""
    with open(os.path.join(ROOT, "deploy/systemd/weir-link@.service"), encoding="utf-8") as file:
        unit = file.read()
    for name, default in re.findall(r"(?m)^SetCredential=(.*):(.*)$", unit):
        with open(os.path.join(folder, name), "w", encoding="ascii") as file:
            file.write(tokens.get(name.removesuffix("-token"), default))
    line = re.search(r"(?m)^ExecStart=(.*)$", unit)[1]
    line = line.replace("/usr/share/weir", shlex.quote(os.path.join(ROOT, "deploy/systemd")))
    line = line.replace("/usr/bin/weir", "echo").replace("%i", "shop").replace("$OPTIONS", options)
    env = {"CREDENTIALS_DIRECTORY": folder, "PATH": os.environ["PATH"]}
    return subprocess.check_output(shlex.split(line), env=env, text=True, timeout=30).strip()


@test
def the_unit_passes_the_certificates_that_a_drop_in_loads(folder):
    for name in "remote-certificate", "local-certificate":
        with open(os.path.join(folder, name), "w", encoding="ascii") as file:
            file.write("PEM")
    given = f"--cert {folder}/local-certificate --remote-cert {folder}/remote-certificate"
    expect_equal(command_of_unit(folder, "--remote hub"), f"link run shop {given} --remote hub")


@test
def the_unit_passes_the_tokens_that_exist_as_files(folder):
    options = "--remote hub --send /*"
    remote = f"--remote-token-file {folder}/remote-token"
    local = f"--token-file {folder}/local-token"
    for tokens, expected in (
        ({}, options),
        ({"remote": "weir_a\n"}, f"{remote} {options}"),
        ({"remote": "weir_a\n", "local": "weir_b\n"}, f"{local} {remote} {options}"),
    ):
        expect_equal(command_of_unit(folder, options, **tokens), f"link run shop {expected}")


if __name__ == "__main__":
    main()
