#!/usr/bin/env python3
"""weir produce with --expect, --key and --producer, imports of numbers, and the requests below."""

import json
import os
import signal
import subprocess

from harness.cluster import Cluster
from harness.weir_test import SERVER, Server, expect, expect_equal, main, run_weir, test
from harness.weir_test import ENVIRONMENT, wait_until
from harness.wire import INVALID_EVENT, NUMBERED, Connection, event

R_NUMBERED = 79
STORED, CONFLICT = 0, 2
USAGE, NOT_STORED, WRONG_VERSION, FENCED = 2, 7, 10, 11


def produce(server, name, *options, **how):
    return server.weir("produce", "-n", name, *options, **how)


def numbers(result):
    return [int(line.split()[1]) for line in result.lines]


def stored(server, name):
    return [(each.get("number"), each["data"]) for each in server.events("-n", name)]


def numbered_from_1(lines):
    return list(enumerate(lines, 1))


def text_of(lines):
    return "".join(f"{line}\n" for line in lines)


def start_stream(server, *options):
    arguments = ("produce", "-n", "/web", "--lines", "-", *options)
    return server.weir_start(*arguments, stdin=subprocess.PIPE)


def send(process, lines):
    process.popen.stdin.write(text_of(lines).encode())


def json_lines_to(*names, data="x"):
    return [json.dumps({"namespace": name, "data": data}) for name in names]


def unread_bytes(server):
    """Returns how many bytes wait in the server's TCP connections."""
    with open("/proc/net/tcp", encoding="ascii") as table:
        rows = [line.split() for line in table]
    own = [row for row in rows if row[1].endswith(f":{server.port:04X}")]
    return sum(int(row[4].split(":")[1], 16) for row in own)


@test
def events_get_numbers_if_the_version_is_as_expected(folder):
    server = Server(folder)
    name = "/accounts/7"
    expect_equal(numbers(produce(server, name, "-d", "opened", "--expect", "none")), [1])
    second = produce(server, name, "-d", "+100", "-d", "-30", "--expect", "1")
    expect_equal(numbers(second), [2, 3])
    expect("now at version 3" in second.stderr, "no version", second)
    for version, word in (("1", "low"), ("5", "high")):
        refused = produce(server, name, "-d", "-90", "--expect", version, status=WRONG_VERSION)
        text = f"/accounts/7 is at version 3, not {version}: the expected version is too {word}"
        expect_equal((refused.stdout, refused.stderr), ("", f"weir: {text}\n"))
    answer = produce(server, name, "-d", "+5", "--expect", "3", "--output", "json").json_lines()[0]
    last = server.events()[-1]
    expect_equal((answer["id"], answer["number"], answer["repeated"]), (last["id"], 4, False))
    expect(answer["timestamp"].endswith("Z"), "no time", answer)
    expect_equal(stored(server, name), numbered_from_1(["opened", "+100", "-30", "+5"]))


@test
def each_expectation_meets_absent_and_existing_namespaces(folder):
    server = Server(folder)
    accepted = {"any": (0, 1), "none": (0,), "exists": (1,), "0": (0,), "1": (1,), "2": ()}
    for word, versions in accepted.items():
        for version in (0, 1):
            name = f"/{word}/{version}"
            if version == 1:
                produce(server, name, "-d", "old", "--expect", "any")
            status = 0 if version in versions else WRONG_VERSION
            result = produce(server, name, "-d", "new", "--expect", word, status=status)
            expect_equal(numbers(result), [version + 1] if status == 0 else [], name)


@test
def a_request_is_stored_whole_or_not_at_all(folder):
    server = Server(folder)

    def ask(version, events):
        with Connection(server) as connection:
            return connection.ask(NUMBERED, None, [3, version], None, len(events), b"".join(events))

    def outcome(reply):
        expect_equal(reply[0], R_NUMBERED, repr(reply))
        return {"outcome": reply[3], "count": reply[5], "number": reply[6], "version": reply[8]}

    two, many = [event("/s", b"x")] * 2, [event("/s", b"y" * 500)] * 1500
    expect_equal(outcome(ask(0, two)), {"outcome": STORED, "count": 2, "number": 1, "version": 0})
    for version in (1, 5):
        refused = outcome(ask(version, many))
        expect_equal((refused["outcome"], refused["version"]), (CONFLICT, 2))
    expect_equal(ask(2, [*many, event("/s", b"", ["$n", b"forged"])])[3], INVALID_EVENT)
    expect_equal(len(stored(server, "/s")), 2)
    expect_equal(outcome(ask(2, many))["number"], 3)
    expect_equal([number for number, _ in stored(server, "/s")], list(range(1, 1503)))


@test
def a_key_stores_the_first_produce_only(folder):
    server = Server(folder)
    first = produce(server, "/mail", "-d", "hello", "-d", "world", "--key", "order-42")
    server.restart()
    again = produce(server, "/mail", "-d", "other", "--key", "order-42")
    expect_equal(again.lines, first.lines)
    expect("nothing was stored again" in again.stderr, "not told", again)
    expect_equal(stored(server, "/mail"), [(None, "hello"), (None, "world")])
    options = ("-d", "x", "--key", "order-42", "--expect", "none")
    expect_equal(produce(server, "/a", *options).lines, produce(server, "/a", *options).lines)
    expect_equal(stored(server, "/a"), [(1, "x")])


@test
def a_plain_produce_to_a_numbered_namespace_is_warned_of(folder):
    server = Server(folder)
    produce(server, "/a", "-d", "x", "--expect", "none")
    # The command does not wait long for the version, so a busy machine may miss the warning.
    wait_until(lambda: "version stays 1" in produce(server, "/a", "-d", "y").stderr, "a warning")
    expect_equal(produce(server, "/a", "-d", "y", "--quiet").stderr, "")
    expect_equal(numbers(produce(server, "/a", "-d", "z", "--expect", "1")), [2])
    token = server.weir("access", "add", "shop", "--produce", "/plain").stdout.strip()
    server.weir("access", "on")
    said = produce(server, "/plain", "-d", "x", env={"WEIR_TOKEN": token}).stderr
    expect_equal(said, "Successfully produced 1 event to /plain\n")


@test
def a_namespace_that_has_just_got_plain_events_gets_no_numbers(folder):
    server = Server(folder)
    produce(server, "/a", "-d", "x", "--expect", "none")
    for name in ("/b", "/c"):
        produce(server, name, "-d", "plain")
        refused = produce(server, name, "-d", "x", "--expect", "any", status=1)
        expect("use a new namespace" in refused.stderr, "no remedy", refused)


@test
def options_that_do_not_go_together_are_refused(_):
    for options in (
        ("--expect", "some"),
        ("--expect", str(2**53)),
        ("--expect", "any", "--replicas", "2"),
        ("--key", ""),
        ("--key", "k" * 256),
        ("--key", "k", "--producer", "p"),
        ("--key", "k", "--lines", "-"),
    ):
        run_weir("--socket", "./no-socket", "produce", "-n", "/a", *options, status=USAGE)


@test
def no_line_is_stored_after_a_conflict(folder):
    server = Server(folder)
    lines = [str(i) for i in range(20)]
    options = ("--lines", "-", "--in-flight", "4")  # a request for each line
    result = produce(server, "/a", *options, "--expect", "none", stdin=text_of(lines[:2]))
    expect_equal(numbers(result), [1, 2])
    # The third line would find the version that it expects.
    late = text_of("abcd")
    refused = produce(server, "/a", *options, "--expect", "0", stdin=late, status=WRONG_VERSION)
    expect_equal(len(refused.stderr.splitlines()), 1, refused.stderr)
    produce(server, "/a", *options, "--expect", "2", stdin=text_of(lines[2:]))
    expect_equal(stored(server, "/a"), numbered_from_1(lines))


@test
def lines_that_were_stored_after_a_conflict_are_not_said_to_come_before_it(folder):
    server = Server(folder)
    produce(server, "/taken", "-d", "x", "--expect", "none")
    lines = text_of(json_lines_to("/a", "/taken", "/b", "/b"))
    options = ("produce", "--json", "-", "--expect", "none")
    said = server.weir(*options, stdin=lines, status=WRONG_VERSION).stderr
    expect("1 event was produced before that, and 2 from later lines" in said, "miscounted", said)


@test
def a_conflict_of_a_retry_settles_the_later_lines_too(folder):
    server = Server(folder)
    options = ("-H", f"127.0.0.1:{server.port}", "--json", "-", "--expect", "none")
    stream = server.weir_start("produce", *options, stdin=subprocess.PIPE)
    send(stream, json_lines_to("/a"))
    stream.stdout.wait_lines(1)
    produce(server, "/a", "-d", "other", "--expect", "1")
    server.process.signal(signal.SIGSTOP)
    send(stream, json_lines_to("/a", "/a", "/a", data="y" * 1000))
    wait_until(lambda: unread_bytes(server) > 3000, "the first attempts")
    server.kill()
    server.start()
    expect_equal(stream.wait(30), WRONG_VERSION, stream.stderr.text())
    expect("may or may not" not in stream.stderr.text(), "doubts in vain", stream.stderr.text())
    expect_equal(stored(server, "/a"), numbered_from_1(["x", "other"]))


@test
def a_stream_with_an_unanswered_line_does_not_exit_as_not_stored(folder):
    server = Server(folder)
    options = ("--json", "-", "--producer", "p", "--timeout", "2s")
    stream = server.weir_start("produce", *options, stdin=subprocess.PIPE)
    send(stream, json_lines_to("/a"))
    stream.stdout.wait_lines(1)
    server.process.signal(signal.SIGSTOP)
    send(stream, json_lines_to("/a", "/b"))  # the second line gets no epoch, and is never sent
    status = stream.wait(30)
    server.kill()
    expect("may or may not" in stream.stderr.text(), "not told", stream.stderr.text())
    expect_equal(status, 1, stream.stderr.text())


@test
def a_producer_stores_no_line_twice_when_its_node_is_killed(folder):
    server = Server(folder)
    stream = start_stream(server, "--producer", "web1", "--in-flight", "64")
    lines = [str(i) for i in range(6000)]
    for start in range(0, len(lines), 2000):
        send(stream, lines[start : start + 2000])
        stream.stdout.wait_count(start + 1, seconds=30)
        server.kill()
        server.start()
    stream.popen.stdin.close()
    expect_equal(stream.wait(60), 0, stream.stderr.text())
    events = server.events()
    expect_equal([each["data"] for each in events], lines)
    expect("twice" not in stream.stderr.text(), "warns in vain", stream.stderr.text())


@test
def a_new_run_of_a_producer_takes_over(folder):
    server = Server(folder)
    old = start_stream(server, "--producer", "web1")
    send(old, ["first"])
    old.stdout.wait_lines(1)
    produce(server, "/web", "--lines", "-", "--producer", "web1", stdin="second\n")
    send(old, ["late"])
    expect_equal(old.wait(), FENCED, old.stderr.text())
    expect_equal(stored(server, "/web"), [(None, "first"), (None, "second")])


@test
def without_a_majority_a_produce_says_that_it_is_not_stored(folder):
    with Cluster(folder, 3) as cluster:
        options = ("-d", "x", "--key", "k", "--expect", "none", "--timeout", "20s")
        first = produce(cluster[1], "/a", *options, seconds=40)
        expect_equal(produce(cluster[2], "/a", *options, seconds=40).lines, first.lines)
        cluster[1].kill()
        cluster[2].kill()
        wait_until(
            lambda: cluster[3].weir("cluster", "status").stdout.count("  down  ") == 2,
            "the end of both links",
        )
        streams = [
            start_stream(cluster[3], *condition, "--connect-timeout", patience)
            for condition in (("--expect", "any"), ("--producer", "p"))
            for patience in ("0s", "1s")
        ]
        for stream in streams:
            send(stream, ["y"])
        refused = produce(cluster[3], "/a", "-d", "y", "--expect", "1", status=NOT_STORED)
        expect("nothing was stored" in refused.stderr, "not told", refused)
        statuses = [stream.wait(20) for stream in streams]
        expect_equal(statuses, [NOT_STORED] * 4, [stream.stderr.text() for stream in streams])
        produce(cluster[3], "/b", "-d", "plain")


@test
def an_import_keeps_numbers_and_can_be_repeated(folder):
    source, target, other = (os.path.join(folder, name) for name in ("source", "target", "other"))
    for path in (source, target, other):
        os.mkdir(path)
    source, target, other = Server(source), Server(target), Server(other)
    path = os.path.join(folder, "export.json")
    for round_ in range(2):
        for name in ("/a", "/b"):
            produce(source, name, "-d", f"{round_}x", "-d", f"{round_}y", "--expect", "any")
        produce(source, "/a", "-d", "plain")
        source.weir("export", path)
        target.weir("import", path)
    expect("0 events imported" in target.weir("import", path).stderr, "imported again")
    for name in ("/a", "/b"):
        expect_equal(stored(target, name), stored(source, name))

    produce(other, "/a", "-d", "own", "--expect", "none")
    other.weir("import", path, status=WRONG_VERSION)
    expect_equal([each for each in stored(other, "/a") if each[0]], [(1, "own")])

    line = json.dumps({**source.events()[0], "namespace": "/copy"})
    other.weir("produce", "--json", "-", stdin=line)
    expect_equal(stored(other, "/copy"), [(None, "0x")])

    with_server = {"PATH": f"{os.path.dirname(SERVER)}:{ENVIRONMENT['PATH']}"}
    new = os.path.join(folder, "new")
    refused = run_weir("import", path, "--data-dir", new, env=with_server, status=1)
    expect("restore a backup" in refused.stderr, "no remedy", refused)


@test
def the_benchmark_produces_numbered_events(folder):
    server = Server(folder)
    options = ("--namespaces", "2", "--connections", "1", "--in-flight", "4", "--batch", "2")
    result = server.weir("bench", "produce", "--expect", "any", "--duration", "1", *options)
    last = [stored(server, f"/numbered/{i}")[-1][0] for i in range(2)]
    expect_equal(sum(last), result.json_lines()[0]["events"])


if __name__ == "__main__":
    main()
