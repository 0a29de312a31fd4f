#!/usr/bin/env python3
"""Everything that a cluster of version 0.3.0 stored is still usable, and its removals still hold.

members.tar.xz holds three members (node3 was killed) and a backup. They have numbered events, a
time to live, a policy, removed namespaces, a blob, and a trimmed Redis stream with a group.
events.json has the events as that version printed them, except those of /ready and of the blob.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import subprocess

from harness.cluster import Cluster
from harness.released import extract
from harness.weir_test import SERVER, SLOWNESS, Server, expect, expect_equal, main, run_weir
from harness.weir_test import test, wait_until

VERSION = "3ccab51"
VERSIONS = {"/accounts/1": 501, "/accounts/2": 2, "/gone/1": 2}


def read(old, name):
    return pathlib.Path(old, name).read_text(encoding="utf-8")


def printed(old, name):
    return [json.loads(line) for line in read(old, name).splitlines()]


def redis(node, *command):
    command = ("redis-cli", "-p", str(node.port), *command)
    return subprocess.check_output(command, text=True, timeout=30 * SLOWNESS)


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


def check_contents(node, old):
    expected, blob = printed(old, "events.json"), read(old, "blob.hash").strip()
    unlisted = ("/ready", f"/blobs/{blob}")
    events = node.events()
    expect_equal([e for e in events if e["namespace"] not in unlisted], expected, "events")
    expect_equal(len(events), len(expected) + 6, "events, with three of each unlisted namespace")
    for name in {event["namespace"] for event in expected} - {"jobs"} | {"/users/42", "/gone/1"}:
        wanted = [event for event in expected if event["namespace"] == name]
        expect_equal(node.events("-n", name), wanted, f"events of {name}")
    policies = node.weir("retention", "list", "--output", "json").json_lines()
    expect(all(policy.pop("skips_leading_dots") for policy in policies), "the rule has changed")
    expect_equal(policies, printed(old, "policies.json"), "policies")
    content = node.weir("blob", "get", blob, binary=True).stdout
    expect_equal(hashlib.sha256(content).hexdigest(), read(old, "blob.sha256").split()[0], "blob")
    expect_equal(redis(node, "XRANGE", "jobs", "-", "+"), read(old, "jobs.txt"), "Redis stream")


def check_continuation(node):
    """Numbers, the policy and the Redis group continue where they were."""
    for name, version in VERSIONS.items():
        options = ("--expect", str(version), "--output", "json")
        [line] = node.produce(name, "next", options=options)
        expect_equal(json.loads(line)["number"], version + 1, f"next number of {name}")
    new = node.produce_lines("/metrics/cpu", map(str, range(10)))
    wait_until(lambda: [e["id"] for e in node.events("-n", "/metrics/cpu")] == new, "the policy")
    take = ("XREADGROUP", "GROUP", "g", "w", "COUNT", "1", "BLOCK", "20000", "STREAMS", "jobs", ">")
    expect_equal(redis(node, *take).split(), ["jobs", "1798278361995-8", "n", "8"], "next job")


@test
def all_members_have_everything_and_continue(folder):
    with old_cluster(folder) as (cluster, old):
        for node in cluster.nodes.values():
            check_contents(node, old)
        check_continuation(cluster[3])
        cluster.wait_equal()
        cluster.check_same_events()


@test
def a_rebuilt_index_finds_the_same(folder):
    with old_cluster(folder, keeps_index=False) as (cluster, old):
        for node in cluster.nodes.values():
            check_contents(node, old)
        check_continuation(cluster[1])


@test
def a_reader_is_told_of_the_old_removals(folder):
    with old_cluster(folder) as (cluster, _):
        for node in cluster.nodes.values():
            for name in ("/users/42", "/gone/1", "/metrics/cpu"):
                node.weir("consume", "-n", name, "--from", "@1.1", "--on-gone", "fail", status=12)


@test
def the_backup_is_restored(folder):
    old = extract(VERSION, os.path.join(folder, "old"), "members")
    backup, node = os.path.join(old, "backup"), Server(folder, start=False)
    run_weir("backup", "--verify", backup)
    run_weir("restore", backup, "--data-dir", node.data, env={"PATH": os.path.dirname(SERVER)})
    check_contents(node.start(), old)
    check_continuation(node)


if __name__ == "__main__":
    main()
