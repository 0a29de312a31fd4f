#!/usr/bin/env python3
"""Everything that a cluster of version 1.0.0 and its clients stored is still usable.

members.tar.xz holds three members of format 3 (node3 was killed), a site whose link has sent 300
of its 400 events, a backup with three points, and an archive of 2,000 of 2,100 clicks. A policy has
removed the archived clicks. There are also a transaction, a parked event, and a Redis stream with
gaps and pending entries. events.json has the events, except those of /ready and /.links.

released_application.py describes application.tar.xz, which later versions have too.
"""

import contextlib
import json
import os
import pathlib
import shutil
import time

from harness.cluster import Cluster, Member
from harness.http_requests import ask
from harness.released import each_recording_since, extract
from released_application import ACCOUNT, load_balance, write_notices
from harness.resp_client import Resp
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import SERVER, Server, expect_equal, main, run_weir, test, wait_until

VERSION = "c074c96"
WITH_SERVER = {"PATH": os.path.dirname(SERVER)}


def read(old, name):
    return pathlib.Path(old, name).read_text(encoding="utf-8")


def numbers(node, *options):
    return [int(event["data"]) for event in node.events(*options)]


@contextlib.contextmanager
def old_cluster(folder, keeps_index=True):
    """The three members, running today's server. Yields the cluster and the unpacked folder."""
    old = extract(VERSION, os.path.join(folder, "old"), "members")
    with Cluster(folder, 3, "--start-wait=500ms", start=False) as cluster:
        for number, node in cluster.nodes.items():
            os.rename(os.path.join(old, f"node{number}"), node.data)
            if not keeps_index:
                shutil.rmtree(os.path.join(node.data, "index"))
        cluster.start()
        cluster.wait_equal()
        yield cluster, old


def restore(folder, backup, *options):
    node = Member(os.path.join(folder, "restored"))
    run_weir("backup", "--verify", backup)
    run_weir("restore", backup, "--data-dir", node.data, *options, env=WITH_SERVER)
    wait_until(node.start().may_produce, "a cluster is founded")
    return node


def check_contents(node, old):
    expected = [json.loads(line) for line in read(old, "events.json").splitlines()]
    events, unlisted = node.events("-n", "**"), ("/ready", "/.links/shop")
    expect_equal([e for e in events if e["namespace"] not in unlisted], expected, "events")
    expect_equal(len(events), len(expected) + 5, "events, with the unlisted ones")
    for name in {event["namespace"] for event in expected}:
        wanted = [event for event in expected if event["namespace"] == name]
        expect_equal(node.events("-n", name), wanted, f"events of {name}")
    expect_equal(node.cluster_status()["format"], 4, "format")
    node.weir("consume", "-n", "/clicks/a", "--from", "@1.1", "--on-gone", "fail", status=12)
    with Resp(node.port) as client:
        entries = client.call("XRANGE", "jobs", "-", "+")
    words = [word.decode() for entry, fields in entries for word in (entry, *fields)]
    expect_equal(words, read(old, "jobs.txt").split(), "Redis stream")


def check_continuation(node):
    """Numbers, the parked event and the Redis group continue where they were."""
    parts = [
        json.dumps({"namespace": name, "expect": version, "events": [{"data": "0"}]})
        for name, version in (("/accounts/1", 2), ("/accounts/2", 1), ("jobs", 200))
    ]
    node.weir("transact", stdin="\n".join(parts))
    node.weir("subscriptions", "retry", "mail")
    take = ("consume", "--subscription", "mail", "--no-create", "-l", "1", "--output", "json")
    [job], [original] = node.weir(*take).json_lines(), node.events("-n", "/mail/a")
    marks = {"retry_of": original["id"], "correlation": original["id"]}
    expect_equal(job["attributes"], marks, "the retried job")
    with Resp(node.port) as client:
        for start, wanted in (("0", [1, 2, 3]), (">", [4])):
            options = ("COUNT", str(len(wanted)), "BLOCK", "20000", "STREAMS", "jobs", start)
            [[_, entries]] = client.call("XREADGROUP", "GROUP", "g", "w", *options)
            expect_equal([int(fields[1]) for _, fields in entries], wanted, f"jobs from {start}")


def check_link(folder, hub, old):
    """The site's bookmark is at the beginning, so only the hub's position prevents duplicates."""
    site = Member(os.path.join(folder, "site"))
    os.rename(os.path.join(old, "site"), site.data)
    remote = f"127.0.0.1:{hub.port}"
    site.start().weir_start("link", "run", "shop", "--remote", remote, "--send", "/sales/**")
    site.produce("/sales/x", "401")
    wait_until(lambda: 401 in numbers(hub, "-n", "/sales/x"), "the link has caught up", 30)
    expect_equal(numbers(hub, "-n", "/sales/x"), list(range(1, 402)), "copies")


@test
def all_members_have_everything_and_continue_with_their_site(folder):
    with old_cluster(folder) as (cluster, old):
        for node in cluster.nodes.values():
            check_contents(node, old)
        check_continuation(cluster[3])
        check_link(folder, cluster[2], old)
        cluster.wait_equal()
        cluster.check_same_events()


@test
def a_rebuilt_index_finds_the_same(folder):
    with old_cluster(folder, keeps_index=False) as (cluster, old):
        for node in cluster.nodes.values():
            check_contents(node, old)
        check_continuation(cluster[1])


@test
def the_backup_is_restored_and_the_site_continues(folder):
    old = extract(VERSION, os.path.join(folder, "old"), "members")
    node = restore(folder, os.path.join(old, "backup"))
    check_contents(node, old)
    check_continuation(node)
    check_link(folder, node, old)


@test
def the_backup_gets_another_point(folder):
    with old_cluster(folder) as (cluster, old):
        backup = os.path.join(old, "backup")
        cluster[1].produce("/new", "x")
        cluster[1].weir("backup", backup, "--renew", "5200w")
        events = cluster[1].events()
    listed = run_weir("backup", "--list", backup, "--output", "json").json_lines()
    expect_equal([(row["generation"], row["objects"]) for row in listed], [(1, 4)], "generations")
    expect_equal(restore(folder, backup).events(), events, "restored events")


@test
def the_archive_is_replayed_continued_and_imported(folder):
    clicks = list(range(1, 2101))
    with old_cluster(folder) as (cluster, old):
        archive, node = os.path.join(old, "archive/"), cluster[2]
        expect_equal(numbers(node, "--archive", archive), clicks, "archived and live clicks")
        node.weir("export", archive, "-n", "/clicks/**", "--bookmark", "export.clicks")
        wait_until(lambda: not node.events("-n", "/clicks/a"), "the policy removes them", 30)
    node = Server(folder, start=False)
    run_weir("import", archive, "--data-dir", node.data, env=WITH_SERVER)
    expect_equal(numbers(node.start()), clicks, "imported clicks")


@each_recording_since(VERSION)
def an_earlier_point_is_restored(folder, version):
    backup = os.path.join(extract(version, folder, "application"), "backup")
    [generation] = run_weir("backup", "--list", backup, "--output", "json").json_lines()
    node = restore(folder, backup, "--until", generation["first_point"])
    expect_equal(numbers(node, "-n", ACCOUNT), [1, 2, 3], "amounts")


@each_recording_since(VERSION)
def the_snapshot_is_used_and_the_processor_continues(folder, version):
    server = Server(extract(version, folder, "application"))
    expect_equal(load_balance(server), (10, [4]), "the balance and the amounts that were read")
    expect_equal(numbers(server, "-n", "/notices"), [1, 2, 3], "recorded notices")
    wait_until(lambda: 4 in write_notices(server), "the processor has caught up", 30)
    expect_equal(numbers(server, "-n", "/notices"), [1, 2, 3, 4], "notices")


@each_recording_since(VERSION)
def a_derived_token_keeps_its_rights_and_its_maker_signs_more(folder, version):
    """Derived tokens expire, so the clock is set to a minute after the recording."""
    tokens = json.loads(read(extract(version, folder, "application"), "tokens.json"))
    env = adjustable_env(folder)
    set_clock_offset(env, tokens["made_seconds"] + 60 - int(time.time()))
    server = Server(folder, env=env)
    derive = ("access", "derive", "--consume", ACCOUNT)
    [new] = run_weir(*derive, env={**env, "WEIR_TOKEN": tokens["maker"]}).lines
    for token in (tokens["derived"], new):
        headers = {"Authorization": f"Bearer {token}"}
        ask(server, "GET", f"/events{ACCOUNT}", None, headers, 200)
        ask(server, "GET", "/events/accounts/2", None, headers, 403)


if __name__ == "__main__":
    main()
