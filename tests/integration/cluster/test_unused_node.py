#!/usr/bin/env python3
"""The node that a package starts gives way to what is set up next, unless it has been used."""

import os

from harness.cluster import Member, wait_for_one_cluster
from harness.weir_test import SERVER, Process, expect, expect_equal, main, run_weir, test


def installed(folder, name):
    """A node that has run once with the defaults."""
    node = Member(os.path.join(folder, name)).start()
    node.stop()
    return node


def back_up(folder):
    source = Member(os.path.join(folder, "source")).start()
    source.produce("/a", "saved")
    path = os.path.join(folder, "backup")
    source.weir("backup", path)
    source.stop()
    return path


def restore(backup, path, status=0):
    env = {"PATH": os.path.dirname(SERVER)}
    return run_weir("restore", backup, "--data-dir", path, env=env, status=status)


def refuses_another_actor(node):
    process = Process([*node.arguments(), "-A", "7"])
    expect_equal(process.wait(20), 1, "exit")
    expect("belongs to actor 1" in process.stderr.text(), "reason", process.stderr.text())


@test
def installed_nodes_take_their_actors_and_make_a_cluster(folder):
    nodes = [installed(folder, name) for name in "abc"]
    nodes[2].start().kill()
    for actor, node in reversed(list(enumerate(nodes, 1))):
        node.start_with(*nodes, options=("--actor-id", str(actor)))
    wait_for_one_cluster(*nodes)
    actors = [int(node.produce("/a", "x")[0][20:]) for node in nodes]
    expect_equal(actors, [1, 2, 3], "actors")
    nodes[1].process.stderr.wait_line("replacing it with a new node")


@test
def installed_nodes_join_a_cluster_that_has_events(folder):
    first = Member(os.path.join(folder, "first")).start_with()
    first.produce("/a", "x")
    named, unnamed = installed(folder, "named"), installed(folder, "unnamed")
    named.start_with(first, options=("--actor-id", "5"))
    wait_for_one_cluster(first, named)
    unnamed.start_with(first)
    wait_for_one_cluster(first, named, unnamed)
    expect_equal([event["data"] for event in named.events()], ["x"], "events")


@test
def an_installed_node_takes_the_name_of_its_cluster(folder):
    node = installed(folder, "a").start_with(options=("--cluster-name", "shop"))
    expect_equal(node.cluster_status()["cluster"]["name"], "shop", "name")


@test
def a_backup_is_restored_over_an_installed_node_once_it_is_stopped(folder):
    backup, node = back_up(folder), installed(folder, "a").start()
    refused = restore(backup, node.data, status=1)
    expect("is in use" in refused.stderr, "reason", refused)
    node.stop()
    restore(backup, node.data)
    expect_equal([event["data"] for event in node.start().events()], ["saved"], "events")
    expect_equal(node.alarms(), [], "alarms")


@test
def a_node_with_only_a_token_or_with_lost_events_is_kept(folder):
    backup = back_up(folder)
    token, lost = installed(folder, "token").start(), installed(folder, "lost").start()
    token.weir("access", "add", "shop", "--admin")
    lost.produce("/a", "x")
    token.kill()
    lost.kill()
    refuses_another_actor(token)
    log = os.path.join(lost.data, "log")
    os.remove(os.path.join(log, max(name for name in os.listdir(log) if name.endswith(".log"))))
    for node in (token, lost):
        refused = restore(backup, node.data, status=1)
        expect("has the events of a node" in refused.stderr, "reason", refused)
    expect("shop" in token.start().weir("access", "list").stdout, "the token is gone")


@test
def a_replacement_that_was_interrupted_is_finished(folder):
    node = installed(folder, "a")
    run = lambda *words: expect_equal(Process(words, cwd=node.data).wait(), 0, "exit")
    run("rm", "-r", "index")
    run("mv", "log", "log.unused")
    node.start_with(options=("-A", "2"))
    expect_equal(node.produce("/a", "x")[0][20:], "00002", "actor")
    expect("log.unused" not in os.listdir(node.data), "the old log is left")


if __name__ == "__main__":
    main()
