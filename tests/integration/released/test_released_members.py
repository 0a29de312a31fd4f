#!/usr/bin/env python3
"""Everything that a cluster of version 0.2.0 stored is still usable.

members.tar.xz holds three members with access on (node3 was killed), their secret and tokens, a
subscription s1 that has done 700 events, parked events, cursors, a backup, an export, and the
events as that version printed them.
"""

import contextlib
import json
import os
import shutil
import urllib.request

from harness.cluster import Cluster
from harness.released import extract
from harness.weir_test import SERVER, Server, event_key, expect, expect_equal, main, run_weir, test

VERSION = "b3eeece"
DONE = 700
WITH_SERVER = {"PATH": os.path.dirname(SERVER)}


def read(folder, name):
    with open(os.path.join(folder, name), encoding="utf-8") as file:
        return file.read().strip()


def printed(folder, name="events.json"):
    return [json.loads(line) for line in read(folder, name).splitlines()]


def of_namespace(events, name):
    return [event for event in events if event["namespace"] == name]


def with_token(node, folder, name="admin.token"):
    """From now on, commands against the node use this token."""
    token = read(folder, name)
    node.client_env = lambda env=None: Server.client_env(node, {"WEIR_TOKEN": token, **(env or {})})
    return node


@contextlib.contextmanager
def old_cluster(folder):
    """The three members, running today's server. Yields the cluster and the unpacked folder."""
    old = extract(VERSION, os.path.join(folder, "old"), "members")
    env = {"WEIR_CLUSTER_SECRET_FILE": os.path.join(old, "secret")}
    with Cluster(folder, 3, "--start-wait=500ms", start=False, env=env) as cluster:
        for number, node in cluster.nodes.items():
            os.rename(os.path.join(old, f"node{number}"), node.data)
            with_token(node, old)
        cluster.start()
        cluster.wait_equal()
        yield cluster, old


@test
def all_members_have_every_event_and_accept_new_ones(folder):
    with old_cluster(folder) as (cluster, old):
        events = printed(old)
        for node in cluster.nodes.values():
            expect_equal(node.events(), events, f"events of node {node.number}")
            for name in ("/orders/2", "/talk", "/binary"):
                expect_equal(node.events("-n", name), of_namespace(events, name), name)
            parked = node.events("-n", "/$weir/parked/failing")
            expect_equal(parked, printed(old, "parked.json"), "parked events")
        for node in cluster.nodes.values():
            [new] = node.produce("/new", "x")
            expect(event_key(new) > event_key(events[-1]["id"]), "an id below older ones", new)
        cluster.wait_equal()
        expect_equal(len(cluster.check_same_events()), len(events) + 3, "events")


@test
def tokens_keep_their_rights(folder):
    with old_cluster(folder) as (cluster, old):
        for node in cluster.nodes.values():
            refused = run_weir("consume", env=Server.client_env(node), status=1)
            expect("needs a token" in refused.stderr, "access is not on", refused)
            with_token(node, old, "shop.token")
            node.produce("/orders/new", "x")
            refused = node.weir("produce", "-n", "/talk", "-d", "x", status=1)
            expect("no right" in refused.stderr, "the token may do more than before", refused)


@test
def readers_continue_where_they_were(folder):
    with old_cluster(folder) as (cluster, old):
        events, node = printed(old), cluster[3]
        cursor_file = os.path.join(old, "orders2.cursor")
        rest = node.events("-n", "/orders/2", "--cursor-file", cursor_file)
        orders = of_namespace(events, "/orders/2")
        expect_equal(rest, [e for e in orders if event_key(e["id"]) > (1402, 2)], "by cursor file")

        cursor = read(old, "orders3.http-cursor")
        url = f"http://127.0.0.1:{node.port}/events/orders/3?from={cursor}"
        headers = {"Authorization": "Bearer " + read(old, "admin.token")}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(url, headers=headers), timeout=30) as answer:
            *rest, end = map(json.loads, answer)
        expect_equal(end["mark"], "end", "the last line")
        expect_equal(rest, of_namespace(events, "/orders/3")[250:], "by HTTP cursor")

        left = of_namespace(events, "/orders/1")[DONE:]
        options = ("--subscription", "s1", "--no-create", "-l", str(len(left)), "--output", "json")
        got = [event["id"] for event in node.weir("consume", *options).json_lines()]
        expect_equal(got, [event["id"] for event in left], "by durable subscription")


@test
def the_backup_and_the_export_are_continued(folder):
    with old_cluster(folder) as (cluster, old):
        backup, export = os.path.join(old, "backup"), os.path.join(old, "export.json")
        cluster[1].produce("/new", "x")
        cluster.wait_equal()
        cluster[2].weir("backup", backup)
        cluster[2].weir("export", export)
        events = cluster[2].events()
    expect_equal(len(events), len(printed(old)) + 1, "events")
    expect_equal([line for line in printed(old, "export.json") if "id" in line], events, "export")
    check_restore(folder, old, events)


def check_restore(folder, old, events):
    run_weir("backup", "--verify", os.path.join(old, "backup"))
    node = with_token(Server(folder, start=False), old)
    run_weir("restore", os.path.join(old, "backup"), "--data-dir", node.data, env=WITH_SERVER)
    expect_equal(node.start().events(), events, "restored events")


@test
def the_backup_is_restored(folder):
    old = extract(VERSION, os.path.join(folder, "old"), "members")
    check_restore(folder, old, printed(old))


@test
def the_export_is_imported(folder):
    old = extract(VERSION, os.path.join(folder, "old"), "members")
    events, export = printed(old), os.path.join(old, "export.json")
    node = Server(folder, start=False)
    run_weir("import", export, "--data-dir", node.data, env=WITH_SERVER)
    expect_equal(node.start().events(), events, "events with their own ids")
    node.stop()
    shutil.rmtree(node.data)
    node.start().weir("import", export)
    copies = [copy["attributes"]["original-id"] for copy in node.events()]
    expect_equal(copies, [event["id"] for event in events], "copies")


if __name__ == "__main__":
    main()
