#!/usr/bin/env python3
"""What released versions have left, and what was written against them, keeps working.

tests/data/released has a folder for each release, with data that it has stored. The last release
also has a session of scripted commands with its answers, and its programs are built from git.
"""

import json
import os
import shutil

import session
from harness.cursors import bare
from harness.released import DATA, PREVIOUS, RECORDED, Programs, each_recording, extract
from harness.weir_test import CLI, SERVER, Server, event_key, expect, expect_equal, main
from harness.weir_test import slow_test, test


def read_lines(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def open_data(folder, version, name, *options):
    """A node over what the version has left, and the events that it printed of them."""
    extract(version, folder)
    server = Server(folder, *options, start=False)
    os.rename(os.path.join(folder, name), server.data)
    return server.start(), read_lines(os.path.join(folder, f"{name}.json"))


def check_events(server, expected):
    """All of them, in order, by the log and by the index."""
    expect_equal(server.events(), expected, "events")
    by_name = {}
    for event in expected:
        by_name.setdefault(event["namespace"], []).append(event)
    for name, events in by_name.items():
        expect_equal(server.events("-n", name), events, f"events of {name}")
    rows = server.weir("namespaces", "--output", "json").json_lines()
    counts = {row["namespace"]: row["events"] for row in rows}
    expect_equal(counts, {name: len(events) for name, events in by_name.items()}, "namespaces")


def check_data(folder, version, name):
    server, expected = open_data(folder, version, name)
    check_events(server, expected)
    new = server.produce("/new", "one", "two")
    last = event_key(expected[-1]["id"])
    expect(event_key(new[0]) > last, "an id that is not above all others", new[0], last)
    server.restart()
    expect_equal([event["id"] for event in server.events("-n", "/new")], new, "new events")
    check_events(server, expected + server.events("-n", "/new"))
    server.stop()
    shutil.rmtree(os.path.join(server.data, "index"))
    server.start()
    check_events(server, expected + server.events("-n", "/new"))


@test
def every_recorded_version_is_tested(_):
    folders = [entry.name for entry in os.scandir(DATA) if entry.is_dir()]
    expect_equal(sorted(RECORDED), sorted(folders), "RECORDED in released.py")


@each_recording
def a_node_that_was_stopped_opens_whole(folder, version):
    check_data(folder, version, "clean")


@each_recording
def a_node_that_was_killed_opens_whole(folder, version):
    check_data(folder, version, "killed")


@each_recording
def a_subscription_goes_on_behind_what_was_done(folder, version):
    server, expected = open_data(folder, version, "clean")
    [before] = read_lines(os.path.join(folder, "clean.s1.json"))
    shown = server.weir("subscriptions", "show", "s1", "--output", "json").json_lines()[0]
    shown["cursor"] = bare(shown["cursor"])
    what = ("generation", "patterns", "attributes", "order", "group_key", "attempts", "cursor")
    for key in (*what, "ack_wait_ms", "concurrency", "queue", "transient"):
        expect_equal(shown[key], before[key], key)
    wanted = [event["id"] for event in expected if event["namespace"] in before["patterns"]]
    left = wanted[before["acknowledged"] :]
    options = ("--subscription", "s1", "--no-create", "-l", str(len(left)), "--output", "json")
    got = [event["id"] for event in server.weir("consume", *options).json_lines()]
    expect_equal(got, left, "events that were left")


def expect_conflict_for_cancelled_key(recorded, weir):
    """The changelog's break: these two steps used to be repeats."""
    by_command, by_curl = (
        step for step in recorded if "never -o json" in step["run"] or "Key: never" in step["run"]
    )
    by_command.update(status=10 if weir == CLI else 1, stdout=[])
    by_curl.update(text="lines", stdout=["409 application/problem+json"])


def check_session(folder, weir, program, founder=None):
    recorded = session.load(os.path.join(DATA, PREVIOUS, "session.json"))
    if weir == CLI:  # the changelog's upgrade step
        for step in recorded:
            step["run"] = step["run"].replace("weir serve -n", "weir serve --expire never -n")
    if program == SERVER and not founder:  # a new cluster's policies match leading dots
        for step in recorded:
            step["stdout"] = [s.replace('_dots":true', '_dots":false') for s in step["stdout"]]
    if program == SERVER:
        expect_conflict_for_cancelled_key(recorded, weir)
    server = Server(folder, start=False)
    if founder:
        recorded = [step for step in recorded if step["run"] != "weir cluster upgrade --yes"]
        server.program = founder
        server.start()
        server.weir("consume", "-n", "/a")  # it waits until a cluster is founded
        server.stop()
    server.program = program
    server.start()
    session.expect_same(recorded, session.play(recorded, server.port, weir, program, folder))


@test
def scripts_get_the_same_answers(folder):
    check_session(folder, CLI, SERVER)


@slow_test
def the_old_command_gets_the_same_answers_from_a_new_server(folder):
    """The cluster keeps the old format, because the old command cannot back up the next one."""
    check_session(folder, Programs().weir, SERVER, founder=Programs().server)


@slow_test
def the_new_command_gets_the_same_answers_from_an_old_server(folder):
    check_session(folder, CLI, Programs().server)


if __name__ == "__main__":
    main()
