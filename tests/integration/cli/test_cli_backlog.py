#!/usr/bin/env python3
"""Working off what a durable subscription has to do, and putting back what it has parked."""

import fcntl
import json
import os
import signal
import struct
import subprocess
import termios

from harness.cluster import Cluster
from harness.weir_test import CLI, ENVIRONMENT, Server, expect, expect_equal, free_port, main
from harness.weir_test import run_weir, test, wait_until

OK, FAILED, NOT_FOUND = 0, 1, 5


def show(server, name):
    return json.loads(server.weir("subscriptions", "show", name, "--output", "json").stdout)


def work_off(server, name, *options, **more):
    words = ("consume", "--subscription", name, "--output", "raw", "--stop-when-empty")
    is_new = server.weir("subscriptions", "show", name, status=None).status != 0
    options += ("-n**",) if is_new and "-n" not in options else ()
    return server.weir(*words, *options, **more)


# --- what is there, then the end -----------------------------------------------------------------


@test
def a_consumer_works_off_what_is_there(folder):
    server = Server(folder)
    expect_equal(work_off(server, "s").lines, [], "of an empty node")
    lines = [str(i) for i in range(3000)]
    server.produce_lines("/a", lines)
    server.produce("/b", "x")
    expect_equal(work_off(server, "t", "-n", "/a").lines, lines, "of what matches")
    expect_equal(work_off(server, "t").lines, [], "once more")
    server.produce("/a", "new")
    expect_equal(work_off(server, "t").lines, ["new"], "of what came since")
    expect_equal(work_off(server, "new", "--from", "end").lines, [], "from the end on")
    expect_equal(work_off(server, "s", "-l", "2").lines, lines[:2], "with a limit")
    server.stop()


@test
def commands_work_off_what_is_there_with_all_attempts(folder):
    """An event that fails is tried again before the end, and parked if it fails for good."""
    server = Server(folder)
    server.produce("/a", "good", "twice", "bad", "good")
    words = ("--attempts", "3", "--retry-delay", "10ms", "-j", "2", "--stop-when-empty")
    command = 'read -r x; echo "$x $WEIR_ATTEMPT"; [ $x = good ] || [ $x$WEIR_ATTEMPT = twice2 ]'
    run = server.weir("exec", "--subscription", "s", "-n**", *words, "--", "sh", "-c", command)
    expected = ["bad 1", "bad 2", "bad 3", "good 1", "good 1", "twice 1", "twice 2"]
    expect_equal(sorted(run.lines), expected, "commands")
    expect_equal(show(server, "s")["lag_events"], 0, "what is left")
    again = server.weir("exec", "--subscription", "s", "--stop-when-empty", "--", "cat")
    expect_equal(again.stdout, "", "once more")
    server.stop()


@test
def what_others_have_in_flight_is_waited_for(folder):
    server = Server(folder)
    server.produce("/a", "a")
    words = ("consume", "--subscription", "s", "-n**", "--output", "json", "--ack", "manual")
    other = server.weir_start(*words, stdin=subprocess.PIPE)
    event = json.loads(other.stdout.wait_lines(1)[0])["id"]
    process = server.weir_start("consume", "--subscription", "s", "--stop-when-empty")
    wait_until(lambda: show(server, "s")["consumers"] == 2, "both")
    server.produce("/b", "b")  # later than the start, or not: it may be printed
    wait_until(lambda: process.stdout.lines(), "the other event")
    expect(process.is_running(), "it has ended with an event in flight")
    other.popen.stdin.write(event.encode() + b"\n")
    expect_equal(process.wait(), OK, "exit status")
    server.stop()


@test
def any_member_works_off_what_any_other_took(folder):
    with Cluster(folder, 3) as cluster:
        lines = [f"{i:03}" for i in range(300)]
        cluster[1].produce_lines("/a", lines[:150])
        cluster[2].produce_lines("/a", lines[150:])
        cluster.wait_equal()
        for number in (1, 2, 3):
            name = f"s{number}"
            expect_equal(sorted(work_off(cluster[number], name).lines), lines, f"at {number}")
            expect_equal(work_off(cluster[number % 3 + 1], name).lines, [], "at the next one")


@test
def a_pattern_that_is_not_in_force_is_always_named(folder):
    """Also where nothing is left to do, and with -q: nothing that it asks for will come."""
    server = Server(folder)
    server.produce("/a", "x")
    server.weir("subscriptions", "create", "s", "-n", "none/*")
    for words in (("exec", "-q"), ("consume", "-q")):
        command = ("--", "cat") if words[0] == "exec" else ()
        for _ in range(10):
            options = ("--subscription", "s", "-n", "/a", "-n", "none/*", "--stop-when-empty")
            run = server.weir(*words, *options, *command, status=1)
            expect("with other patterns" in run.stderr, "it is not said", run)
    server.stop()


@test
def the_last_attempt_says_where_the_event_goes(folder):
    server = Server(folder)
    server.produce("/a", "x")
    words = ("--subscription=s", "-n**", "--attempts=2", "--retry-delay", "0s", "--stop-when-empty")
    first, last = server.weir("exec", "-q", *words, "false").stderr.splitlines()
    expect(first.endswith("attempt 1 of 2: exit status 1"), "the first attempt", first)
    expect("attempt 2 of 2: " in last and last.endswith("in /$weir/parked/s"), "the last", last)
    server.stop()


# --- a command that cannot be run ----------------------------------------------------------------


@test
def a_command_that_cannot_be_run_costs_no_attempt(folder):
    server = Server(folder)
    server.produce("/a", "x")
    scripts = {"plain": "#!/bin/sh\ncat\n", "windows": "#!/bin/sh\r\ncat\r\n", "text": "cat\n",
               "env": "#!/usr/bin/env sh\r\ncat\r\n", "lost": "#!/no/where\ncat\n"}  # fmt: skip
    for name, text in scripts.items():
        with open(os.path.join(folder, name), "w", encoding="ascii", newline="") as file:
            file.write(text)
        os.chmod(file.name, 0o644 if name == "plain" else 0o755)
    words = ("exec", "-q", "--subscription", "s", "-n**", "--attempts=1", "--stop-when-empty", "--")
    for command, why in (
        (f"{folder}/none", "No such file"),
        ("weir-no-such-command", "no such command in PATH"),
        (f"{folder}/plain", "not executable"),
        (folder, "Is a directory"),
        (f"{folder}/windows", "as on Windows"),
        (f"{folder}/env", "as on Windows"),
        (f"{folder}/lost", "/no/where"),
        (f"{folder}/text", "#!/bin/sh"),  # only the kernel knows: the event goes back
    ):
        run = server.weir(*words, command, status=FAILED)
        expect(why in run.stderr and command in run.stderr, f"it does not say '{why}'", run)
    os.chmod(os.path.join(folder, "plain"), 0o755)
    expect_equal(server.weir(*words, f"{folder}/plain").stdout, "x", "once it can be run")
    server.stop()


# --- replay --------------------------------------------------------------------------------------


@test
def a_command_produces_to_the_node_of_exec(folder):
    server = Server(folder)
    server.produce("/in", "x")
    unused = {"WEIR_HOST": "127.0.0.1", "WEIR_PORT": str(free_port())}
    ways = (("-p", str(server.port)), ("-H", f"127.0.0.1:{server.port}"))
    for number, way in enumerate((*ways, ("--socket", server.data + "/socket"))):
        options = ("--subscription", f"s{number}", "-n", "/in", "--limit", "1")
        run_weir(*way, "exec", *options, "--", CLI, "produce", "-n", "/out", "-d", "y", env=unused)
        expect_equal(len(server.events("-n", "/out")), number + 1, f"events after {way}")


@test
def the_cursor_file_is_current_while_a_slow_reader_holds_up_a_backlog(folder):
    server = Server(folder)
    lines = [f"{number:07}" for number in range(30_000)]
    server.produce_lines("/a", lines)
    path = os.path.join(folder, "cursor")
    consume = ("consume", "--cursor-file", path, "--output", "raw")
    env = {**ENVIRONMENT, **server.client_env()}

    def is_current():
        unread = struct.unpack("i", fcntl.ioctl(consumer.stdout, termios.FIONREAD, bytes(4)))[0]
        if unread < 32768 or not os.path.exists(path):
            return False
        with open(path, encoding="ascii") as file:
            following = server.events("--from", file.read().strip(), "-l", "1")
        return following[0]["data"] == lines[unread // 8]

    with subprocess.Popen([CLI, *consume], env=env, stdout=subprocess.PIPE) as consumer:
        try:
            wait_until(is_current, "a cursor after the last event in the pipe")
        finally:
            consumer.kill()
        consumer.wait()
        printed = consumer.stdout.read().decode()
    expect_equal(printed.splitlines() + server.weir(*consume).lines, lines, "events")


@test
def a_pipe_with_room_gets_large_writes_despite_a_cursor_file(folder):
    server = Server(folder)
    server.produce_lines("/a", ["x" * 999] * 40)
    consume = ("consume", "--cursor-file", os.path.join(folder, "cursor"), "--output", "raw")
    command = [CLI, *consume, "-l", "40"]
    env = {**ENVIRONMENT, **server.client_env()}
    reader, writer = os.pipe2(os.O_DIRECT)  # each write is read as packets of a page at most
    with open(reader, "rb", buffering=0) as packets:
        with open(writer, "wb", buffering=0) as output:
            output.write(b"unread")
            subprocess.run(command, env=env, stdout=output, timeout=60, check=True)
        sizes = [len(packet) for packet in iter(lambda: packets.read(65536), b"")]
    expect_equal(sum(sizes), 40_006, "bytes")
    expect(max(sizes) > 4000, "no write was larger than four events", sizes)


def park(server, name, *data, options=()):
    """Events of /a/NAME that the subscription has parked."""
    for text in data:
        server.weir("produce", "-n", f"/a/{name}", "-d", text, *options)
    words = ("exec", "--subscription", name, "-n", f"/a/{name}", "--attempts", "1")
    server.weir(*words, "--stop-when-empty", "--", "false")
    parked = server.events("-n", f"/$weir/parked/{name}")
    expect_equal([event["data"] for event in parked][-len(data) :], list(data), "what is parked")
    return parked


def same(event):
    return {key: event[key] for key in ("namespace", "data", "parent", "attributes")}


@test
def parked_events_go_back_as_they_were(folder):
    server = Server(folder)
    cause = server.produce("/cause", "x")[0]
    few = ("-P", cause, "--attr", "was=mine", "--attr", "from=me", "--attr", "left_out=no")
    many = [word for i in range(62) for word in ("--attr", f"key{i}={i}")]
    park(server, "s", "one", options=few)
    parked = park(server, "s", "two", options=many)
    expect("left_out" in parked[-1]["attributes"], "no attribute had to be left out", parked[-1])
    before = server.events("-n", "/a/s")
    dry = server.weir("subscriptions", "replay", "s", "--dry-run")
    listed = [f"{event['id']} to /a/s" for event in parked]
    expect_equal(dry.lines, [*listed, "would replay 2 events"], "a dry run")
    expect_equal(server.events("-n", "/a/s"), before, "what a dry run does")
    run = server.weir("subscriptions", "replay", "s")
    expect_equal((run.lines, run.stderr), (["replayed 2 events"], ""), "what it says")
    after = server.events("-n", "/a/s")
    marks = [event["attributes"].pop("replay_of") for event in after[2:]]
    expect_equal(marks, [event["id"] for event in before], "the originals that the copies name")
    expect_equal([same(event) for event in after[2:]], [same(event) for event in before], "events")
    server.stop()


@test
def a_replay_repeats_nothing(folder):
    server = Server(folder)
    park(server, "s", *"abcde")
    first = server.weir("subscriptions", "replay", "s", "--limit", "2", "--output", "json")
    expect_equal(json.loads(first.stdout), {"replayed": 2, "skipped": 0}, "with a limit")
    server.restart()
    for count in (3, 0):
        again = server.weir("subscriptions", "replay", "s")
        expect_equal(again.lines, [f"replayed {count} events"], "the rest, and nothing")
    data = [event["data"] for event in server.events("-n", "/a/s")]
    expect_equal(data, list("abcde") * 2, "events")
    park(server, "s", "f")
    expect_equal(server.weir("subscriptions", "replay", "s").lines, ["replayed 6 events"], "new")
    server.stop()


@test
def show_counts_the_parked_events_that_wait_for_a_replay(folder):
    server = Server(folder)

    def waiting():
        lines = server.weir("subscriptions", "show", "s").lines
        return [line.split(maxsplit=2)[2] for line in lines if "to retry" in line]

    park(server, "s", *"abc")
    expect_equal(waiting(), ["3 parked events"], "before a replay")
    for left in ("1 parked event", "0 parked events"):
        server.weir("subscriptions", "replay", "s", "--limit", "2")
        expect_equal(waiting(), [left], "after a replay")
    server.stop()


@test
def a_replay_that_is_stopped_goes_on_later(folder):
    server = Server(folder)
    lines = [str(i) for i in range(300)]
    server.produce_lines("/a", lines)
    words = ("exec", "--subscription", "s", "-n**", "--attempts=1", "-j", "8", "--stop-when-empty")
    server.weir(*words, "--", "false", seconds=60)
    for number in (signal.SIGTERM, signal.SIGKILL):
        before = len(server.events("-n", "/a"))
        process = server.weir_start("subscriptions", "replay", "s")
        wait_until(lambda n=before: len(server.events("-n", "/a")) > n + 20, "some are back")
        process.signal(number)
        process.wait()
    rest = server.weir("subscriptions", "replay", "s")
    back = [event["data"] for event in server.events("-n", "/a")][300:]
    expect_equal(sorted(set(back)), sorted(lines), "what is back")
    # What was stored and not acknowledged when it was killed.
    expect(len(back) <= 301, "events that are back twice", len(back), rest)
    server.stop()


@test
def a_replay_leaves_a_subscription_of_the_same_name_alone(folder):
    server = Server(folder)
    server.weir("subscriptions", "create", "s.replay", "-n", "/a/s")
    park(server, "s", "x")
    for options in ((), ("--dry-run",)):
        run = server.weir("subscriptions", "replay", "s", *options, status=FAILED)
        expect('"s.replay"' in run.stderr, "the name is not said", run)
    words = ("consume", "--subscription", "s.replay", "--stop-when-empty", "--output", "raw")
    expect_equal(server.weir(*words).lines, ["x"], "what it still gets")
    server.stop()


@test
def what_cannot_be_put_back_is_named(folder):
    server = Server(folder)
    park(server, "s", "x")
    words = ("exec", "--subscription", "t", "-n", "/$weir/parked/s", "--attempts", "1")
    server.weir(*words, "--stop-when-empty", "--", "false")
    run = server.weir("subscriptions", "replay", "t", status=FAILED)
    expect("skipped event" in run.stderr, "it is not said", run)
    expect_equal(run.lines, ["replayed 0 events"], "what it did")
    unknown = server.weir("subscriptions", "replay", "nobody", status=NOT_FOUND)
    expect('"nobody"' in unknown.stderr, "the name is not said", unknown)
    expect_equal(unknown.stdout, "", "stdout")
    rows = server.weir("subscriptions", "list", "--output", "json").json_lines()
    expect_equal([row["name"] for row in rows], ["s", "t", "t.replay"], "subscriptions")
    server.stop()


if __name__ == "__main__":
    main()
