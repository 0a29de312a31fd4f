#!/usr/bin/env python3
"""Reading numbered events: by number, backwards, linearizably, and as plain events."""

import json
import os
import subprocess

from harness import wire
from harness.cluster import Cluster
from harness.fewer_features import CHUNKS, EXTEND, LZ4, only_features
from harness.weir_test import CLI, ENVIRONMENT, Server, expect, expect_equal, main, test, wait_until

NAME = "/accounts/7"
JSON = ("--output", "json")
PLAIN = LZ4 | CHUNKS | EXTEND  # the features of a client that knows no numbers


def append(node, count, *options, name=NAME):
    """Appends numbered events and returns their ids."""
    data = [word for _ in range(count) for word in ("-d", "x")]
    produced = node.weir("produce", "-n", name, "--expect", "any", *data, *options)
    return [line.split()[0] for line in produced.lines]


def append_lines(node, lines):
    text = "".join(line + "\n" for line in lines)
    node.weir("produce", "-n", NAME, "--expect", "any", "--lines", "-", stdin=text, seconds=60)


def numbers_in(lines):
    return [json.loads(line).get("number") for line in lines]


def numbers(node, *options):
    return [event.get("number") for event in node.events("-n", NAME, *options)]


def drain(node, *options, **more):
    arguments = ("consume", "--subscription", "s", "--stop-when-empty", *JSON, *options)
    return node.weir(*arguments, **more).json_lines()


@test
def events_show_numbers_and_namespaces_show_versions(folder):
    server = Server(folder)
    ids = append(server, 2, "--key", "k", "--attr", "type=paid")
    server.produce(NAME, "plain")
    server.produce("/plain", "plain")
    events = server.events("-n", NAME)
    expect_equal([event.get("number") for event in events], [1, 2, None])
    expect_equal([event["attributes"] for event in events], [{"type": "paid"}] * 2 + [None])
    expect_equal(numbers(server, "--attr", "type=paid"), [1, 2])
    shown = server.weir("get", ids[1], "--linearizable").stdout
    expect(f"EventId: {ids[1]}, Number: 2\n" in shown, "the number", shown)
    expect("Attributes: type=paid\n" in shown, "only the user's attributes", shown)
    rows = server.weir("namespaces", "--linearizable", *JSON).json_lines()
    expect_equal([row.get("version") for row in rows], [2, None])
    lines = server.weir("namespaces").lines
    expect(lines[1].endswith(f"  {NAME}  (version 2)") and lines[2].endswith("  /plain"), lines)


@test
def reads_from_a_number_forwards_and_backwards(folder):
    server = Server(folder)
    expect_equal(numbers(server, "--from-number", "1", "--linearizable"), [])
    expect_equal(numbers(server, "--backwards"), [])
    append_lines(server, map(str, range(1, 301)))
    server.produce(NAME, "plain")
    append(server, 3, name="/other")
    append_lines(server, map(str, range(301, 1001)))
    expect_equal(numbers(server, "--from-number", "1"), list(range(1, 1001)))
    expect_equal(numbers(server, "--from-number", "299", "--limit", "3"), [299, 300, 301])
    expect_equal(numbers(server, "--from-number", "1001"), [])
    expect_equal(numbers(server, "--backwards"), list(range(1000, 0, -1)))
    expect_equal(numbers(server, "--backwards", "--from-number", "301", "-l", "3"), [301, 300, 299])
    expect_equal(numbers(server, "--backwards", "--from-number", "5000", "-l", "1"), [1000])

    resumed = ("--from-number", "298", "--cursor-file", os.path.join(folder, "cursor"), "-l", "3")
    expect_equal(numbers(server, *resumed), [298, 299, 300])
    expect_equal(numbers(server, *resumed), [301, 302, 303])


@test
def a_read_by_number_of_plain_events_gets_a_remark(folder):
    server = Server(folder)
    server.produce("/plain", "x")
    append(server, 1)
    for options in (("--from-number", "2"), ("--backwards",)):
        read = server.weir("consume", "-n", "/plain", *options, *JSON)
        expect("has only plain events" in read.stderr and not read.stdout, "no remark", read)
        for other in (("/plain", "--quiet"), ("/absent",), (NAME,)):
            expect_equal(server.weir("consume", "-n", *other, *options).stderr, "")
    tail = server.weir_start("consume", "-n", "/plain", "--from-number", "1", "--tail")
    tail.stderr.wait_line("has only plain events")


@test
def backwards_misses_nothing_when_a_page_is_too_large(folder):
    server = Server(folder)
    append_lines(server, ["z" * 900000] * 20)
    expect_equal(numbers(server, "--backwards"), list(range(20, 0, -1)))


@test
def options_that_contradict_numbers_are_refused(folder):
    server = Server(folder, start=False)
    for options, words in (
        (("--from-number", "1"), "exactly one -n"),
        (("--backwards", "-n", "/a/*"), "exactly one -n"),
        (("--from-number", "1", "-n", "/a", "-n", "/b"), "exactly one -n"),
        (("--from-number", "0", "-n", "/a"), "--from-number"),
        (("--from-number", "1", "--last", "1", "-n", "/a"), "both say where to start"),
        (("--backwards", "--tail", "-n", "/a"), "--tail cannot be combined"),
        (("--backwards", "--since", "1h", "-n", "/a"), "--since cannot be combined"),
        (("--linearizable", "--subscription", "s"), "--linearizable cannot be combined"),
    ):
        result = server.weir("consume", *options, status=2)
        expect(words in result.stderr, f"the message has '{words}'", result)


@test
def a_durable_subscription_starts_and_is_reset_at_a_number(folder):
    server = Server(folder)
    append(server, 5)
    created = drain(server, "-n", NAME, "--from-number", "4")
    expect_equal([event["number"] for event in created], [4, 5])
    again = ("--subscription", "s", "-n", NAME, "--from-number", "2", "--stop-when-empty")
    for arguments in (("consume", *again), ("exec", *again, "--", "cat")):
        kept = server.weir(*arguments)
        expect(not kept.stdout and "--from-number is ignored" in kept.stderr, "not told", kept)
    server.weir("subscriptions", "reset", "s", "--from-number", "2")
    command = ("sh", "-c", 'echo "$WEIR_NUMBER"')
    ran = server.weir("exec", "--subscription", "s", "--stop-when-empty", "--", *command)
    expect_equal(ran.lines, ["2", "3", "4", "5"])

    refused = server.weir("subscriptions", "reset", "s", "--from-number", "7", status=1)
    expect("at version 5" in refused.stderr, "the message tells the version", refused)
    server.weir("subscriptions", "reset", "s", "--from-number", "6")
    append(server, 1)
    expect_equal([event["number"] for event in drain(server)], [6])
    many = ("subscriptions", "create", "t", "-n", "/accounts/*", "--from-number", "1")
    expect("exactly one namespace" in server.weir(*many, status=1).stderr, "the refusal")


@test
def parked_and_replayed_copies_are_plain(folder):
    server = Server(folder)
    append(server, 1, "--key", "k", "--attr", "type=paid")
    failing = ("-n", NAME, "--attempts", "1", "--stop-when-empty", "--", "false")
    server.weir("exec", "--subscription", "s", *failing, status=None)
    [parked] = server.events("-n", "/$weir/parked/s")
    with wire.Connection(server) as connection:  # the command line would hide the attributes
        stored = connection.ask(wire.GET, None, wire.id_key(parked["id"]))[3]
    expect(b"paid" in stored and b"$n" not in stored and b"$by" not in stored, "the copy", stored)
    server.weir("subscriptions", "replay", "s")
    events = server.events("-n", NAME)
    expect_equal(events[1]["attributes"].pop("replay_of"), events[0]["id"], "the mark")
    expect_equal([(e.get("number"), e["attributes"]) for e in events],
                 [(1, {"type": "paid"}), (None, {"type": "paid"})])  # fmt: skip


def hosts(*nodes):
    return ("-H", ",".join(f"127.0.0.1:{node.port}" for node in nodes))


def append_when_led(node, count, key):
    """Repeats the produce with its key until the cluster has a leader."""
    data = [word for _ in range(count) for word in ("-d", "x")]
    arguments = ("produce", "-n", NAME, "--expect", "any", "--key", key, *data)
    wait_until(lambda: node.weir(*arguments, status=None).status == 0, "a leader", 30)


@test
def a_tail_waits_for_its_number_and_continues_on_another_node(folder):
    with Cluster(folder, 3) as cluster:
        append_when_led(cluster[1], 2, "a")
        options = ("-n", NAME, "--from-number", "5", "--tail", "--linearizable", *JSON)
        tail = cluster[3].weir_start("consume", *hosts(cluster[3], cluster[2]), *options)
        tail.stderr.wait_line("with a number from 5 on yet")
        append_when_led(cluster[1], 4, "b")
        tail.stdout.wait_lines(2)
        cluster[3].kill()
        cluster[1].produce(NAME, "plain")
        append_when_led(cluster[1], 2, "c")
        tail.stdout.wait_lines(4)
        expect_equal(numbers_in(tail.stdout.lines()), [5, 6, 7, 8])


@test
def a_linearizable_read_fails_rather_than_lag(folder):
    with Cluster(folder, 3) as cluster:
        append_when_led(cluster[1], 1, "a")
        expect_equal(numbers(cluster[3], "--linearizable"), [1])
        cluster[1].kill()
        cluster[2].kill()
        expect_equal(numbers(cluster[3]), [1])
        for command in (("last",), ("consume", "-n", NAME, "--backwards", "--no-reconnect")):
            result = cluster[3].weir(*command, "--linearizable", status=None, seconds=30)
            expect(result.status != 0 and not result.stdout, "a read without a majority", result)


@test
def a_read_that_changes_nodes_never_settles_for_one_that_lags(folder):
    with Cluster(folder, 3) as cluster:
        append_when_led(cluster[1], 1, "a")
        cluster.wait_equal()
        cluster.proxy.part([1, 2], [3])
        append_when_led(cluster[1], 1, "b")
        append_lines(cluster[1], ["x"] * 19998)
        lagging_first = hosts(cluster[3], cluster[1])
        last = cluster[3].weir("last", "1", "--linearizable", *lagging_first, *JSON)
        expect_equal(numbers_in(last.lines), [20000])

        # The full pipe holds the command up until its node is gone.
        options = (*hosts(cluster[1], cluster[3]), "-n", NAME, "--backwards", *JSON)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with subprocess.Popen([CLI, "consume", *options], env=ENVIRONMENT, **pipes) as reader:
            first = reader.stdout.readline()
            cluster[1].kill()
            printed = numbers_in([first, *reader.stdout])
            expect_equal(reader.wait(30), 7, reader.stderr.read())
        expect_equal(printed, list(range(20000, 20000 - len(printed), -1)))


def without_numbers(events):
    return [{key: value for key, value in event.items() if key != "number"} for event in events]


@test
def a_client_without_the_feature_reads_numbered_events_as_plain_ones(folder):
    with Cluster(folder, 3) as cluster, only_features(cluster[1], PLAIN) as env:
        node = cluster[1]
        append_when_led(node, 1, "a")
        append(node, 2, "--key", "k", "--attr", "type=paid")
        cursor_file = ("--cursor-file", os.path.join(folder, "cursor"))
        first = node.weir("consume", *JSON, *cursor_file, env=env)
        append_lines(node, map(str, range(3000)))
        rest = node.weir("consume", *JSON, *cursor_file, env=env)
        wanted = without_numbers(node.events())
        expect_equal(first.json_lines() + rest.json_lines(), wanted)
        expect_equal(node.weir("last", "2", *JSON, env=env).json_lines(), wanted[-2:])
        expect_equal(node.weir("get", wanted[2]["id"], *JSON, env=env).json_lines(), [wanted[2]])
        expect_equal(len(node.weir("namespaces", *JSON, env=env).lines), 1)

        # The window is far smaller than the events, so credit that leaks would stall the consumer.
        # At least two of the nodes forward to the coordinator.
        cluster.wait_equal()
        node.weir("subscriptions", "create", "s")
        for each in cluster.running():
            each.weir("subscriptions", "reset", "s", "--from", "beginning", "--after",
                      node.cursor())  # fmt: skip
            cluster.wait_equal()
            with only_features(each, PLAIN) as own_env:
                got = drain(each, "--batch", "4", env=own_env)
            expect_equal([{k: v for k, v in e.items() if k != "attempt"} for e in got], wanted)


@test
def a_consumer_without_the_feature_from_before_the_series_is_sent_no_numbers(folder):
    """It takes whole chunks, which the reset makes the node read, decompress and strip."""
    server = Server(folder)
    with only_features(server, PLAIN) as env:
        options = ("consume", "--subscription", "s", "-n**", "--batch", "4", *JSON)
        consumer = server.weir_start(*options, env=env)
        server.produce("/plain", "first")
        consumer.stdout.wait_lines(1)
        append_lines(server, ["z" * 100] * 1000)
        consumer.stdout.wait_lines(1001)
        server.weir("subscriptions", "reset", "s", "--from", "beginning")
        consumer.stdout.wait_lines(2002)
    events = [json.loads(line) for line in consumer.stdout.lines()]
    expect_equal({(event["attributes"], event.get("number")) for event in events}, {(None, None)})


if __name__ == "__main__":
    main()
