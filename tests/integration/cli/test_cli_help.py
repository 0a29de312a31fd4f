#!/usr/bin/env python3
"""The help of each command and action, and the spellings that a newcomer would guess."""

import os
import re
import shlex
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from harness.http_requests import ask
from harness.weir_test import CLI, ENVIRONMENT, SERVER, Process, Server
from harness.weir_test import expect, expect_equal, main, run_weir, test, wait_until

USAGE = 2


def section(text: str, title: str) -> list[str]:
    lines = text.partition(f"\n{title}:\n")[2].split("\n\n")[0].splitlines()
    return [line.strip() for line in lines]


def commands() -> list[str]:
    return re.findall(r"(?m)^  weir (\w+) ", run_weir("--help").stdout)


def pages() -> Iterator[tuple[str, ...]]:
    yield ()
    for command in commands():
        yield (command,)
        for line in section(run_weir(command, "-h").stdout, "Actions"):
            yield command, line.split()[0]


def await_remark(process: Process, words: str) -> None:
    wait_until(lambda: words in process.stderr.text(), words)


def options_in(*arguments: str) -> set[str]:
    return set(re.findall(r"(?m)^  (?:-.,|   ) (--[a-z-]+)", run_weir(*arguments).stdout))


@test
def each_brief_help_is_one_screen_with_examples(_: str) -> None:
    faults = []
    for page in pages():
        text = run_weir(*page, "-h").stdout
        faults += [line for line in text.splitlines() if len(line) > 80]
        if text.count("\n") > 23 or not section(text, "Examples"):
            faults.append(text)
    expect(not faults, "too wide, too long or without examples", "\n".join(faults))


@test
def the_commands_come_first_in_groups(_: str) -> None:
    text = run_weir("--help").stdout
    expect(text.index("Read events:\n  weir consume") < text.index("--host"), "the order", text)


@test
def the_help_of_an_action_has_only_its_options(_: str) -> None:
    own = options_in("subscriptions", "retry", "--help") - options_in("--help")
    expect_equal(own, {"--output", "--after", "--after-timeout"})
    text = run_weir("help", "subscriptions", "create").stdout
    expect_equal(run_weir("subscriptions", "-n", "list", "--help", "create").stdout, text)
    expect("--attempts=N" in text and "--limit" not in text, "the options of create", text)


@test
def a_host_after_h_is_refused(_: str) -> None:
    for line in ("-h node1 status", "ping -h node1", "ping -hnode1", "cluster status -h node1"):
        expect("-H HOST" in run_weir(*line.split(), status=USAGE).stderr, line)
    expect_equal(run_weir("-h", program=SERVER).stdout, run_weir("--help", program=SERVER).stdout)


@test
def each_example_is_valid_usage(folder: str) -> None:
    """The missing token file stops a command before it connects."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        port = held.getsockname()[1]
        env = {**ENVIRONMENT, "WEIR_HOST": f"127.0.0.1:{port}"}
        for command in commands():
            text = "\n".join(section(run_weir(command, "--help").stdout, "Examples"))
            text = re.sub(r"(--(?:to|from) \w+://)[^/\s]*", rf"\g<1>127.0.0.1:{port}", text)
            text = re.sub(r"(-H|--remote|--to) (?!\w+:\D)\S+", rf"\1 127.0.0.1:{port}", text)
            text = re.sub(r"(?:s3:/|/backup|/var|/tmp)/\S+", "place/", text)
            text = text.replace("$hash", "sha256-" + "0" * 64)
            for line in re.findall(r"(?<![\w/])weir ([^|>)&#\n]+)", text):
                words = [CLI, "--token-file", "missing", *shlex.split(line)]
                ended = subprocess.run(
                    words, cwd=folder, env=env, input="", capture_output=True, text=True, timeout=30
                )
                expect(ended.returncode >= 0 and "--usage" not in ended.stderr, line, ended.stderr)


@test
def the_first_examples_work_at_a_node(folder: str) -> None:
    server = Server(folder)
    env = {**ENVIRONMENT, **server.client_env(None)}
    env["PATH"] = os.path.dirname(os.path.abspath(CLI)) + ":" + os.environ["PATH"]
    Path(folder, "video.mp4").write_text("film", encoding="utf-8")
    for page in (
        "produce,consume,last,namespaces,transact,blob put,subscriptions create,"
        "subscriptions list,subscriptions reset,subscriptions retry,subscriptions replay,status,"
        "clients,followers,ping,cluster status,cluster verify,retention list,export,access add,"
        "access change,access list,access remove,help,version,completion"
    ).split(","):
        line = section(run_weir(*page.split(), "-h").stdout, "Examples")[0]
        ended = subprocess.run(
            ["bash", "-c", line], cwd=folder, env=env, input=b"", capture_output=True, timeout=60
        )
        expect(ended.returncode == 0, line, ended.stderr)


@test
def a_verb_is_a_destination_only_if_it_exists(folder: str) -> None:
    env = {**ENVIRONMENT, **Server(folder).client_env(None)}
    for command, verb in ("backup", "verify"), ("backup", "ls"), ("export", "list"):
        for path, status in (verb, USAGE), (f"./{verb}", 0), (verb, 0):
            ended = subprocess.run(
                [CLI, command, path], cwd=folder, env=env, capture_output=True, timeout=60
            )
            expect_equal(ended.returncode, status, f"{command} {path}")
            expect_equal(Path(folder, verb).exists(), status == 0, "whether it has written")
            expect(status == 0 or f"./{verb}".encode() in ended.stderr, "no remedy", ended.stderr)


@test
def guessed_spellings_work(folder: str) -> None:
    server = Server(folder)
    expect_equal(run_weir("version").stdout, run_weir("--version").stdout)
    follower = server.weir_start("consume", "--follow", "-l", "1", "-o", "raw", "-n", "/a")
    await_remark(follower, "waiting for new events")
    server.produce("/a", "x")
    expect_equal(follower.wait(20), 0)
    expect_equal(server.weir("last", "-o", "json").lines, server.weir("last", "--out=json").lines)
    for zone in ("+01", " +01:00"):
        expect_equal(len(server.events("--since", "2020-01-01 10:00:00" + zone)), 1, zone)
    server.weir("consume", "--since", "2020-01-01 10:00+01:", status=USAGE)


@test
def a_foreign_pattern_gets_a_hint_unless_it_matches(folder: str) -> None:
    server = Server(folder)
    server.produce("/tags/#", "x")
    hints = {"/sales/#": "use **", "/sales/>": "use **", "/+/a": "use *,", "/{a,b}/**": "braces"}
    for command in (("consume", "-n"), ("last", "-n"), ("namespaces",)):
        for pattern, hint in hints.items():
            expect(hint in server.weir(*command, pattern).stderr, f"{command} {pattern}")
        for pattern in ("/tags/#", "/c++"):
            expect_equal(server.weir(*command, pattern).stderr, "")
    await_remark(server.weir_start("consume", "--follow", "-n", "/a/#"), "use **")
    await_remark(server.weir_start("consume", "--subscription", "s", "-n", "/a/#"), "use **")
    await_remark(server.weir_start("exec", "--subscription", "e", "-n", "/a/#", "true"), "use **")
    archive = server.weir("export", folder + "/archive/", "-n", "/a/#")
    expect_equal(archive.stderr.count("use **"), 1, archive.stderr)


@test
def links_and_policies_get_the_hint_at_once(folder: str) -> None:
    server, other = Server(folder), second_server(folder)
    for pattern, count in (("/a/#", 1), ("/a/**", 0)):
        policy = server.weir("retention", "set", pattern, "--age", "1d", "--yes")
        expect_equal(policy.stderr.count("use **"), count, pattern)
    link = ("link", "run", "l", "--remote", f"127.0.0.1:{other.port}", "--send", "/a/#")
    await_remark(server.weir_start(*link), "use **")


def http_cursor(server: Server) -> str:
    return ask(server, "GET", "/events/a", None, {"Accept": "application/json"}).json()["cursor"]


def second_server(folder: str, start: bool = True) -> Server:
    os.mkdir(folder + "/second")
    return Server(folder + "/second", start=start)


@test
def a_cursor_from_http_works_only_in_its_cluster(folder: str) -> None:
    server, other = Server(folder), second_server(folder)
    server.weir("rm", server.produce("/a", "old", "removed")[1], "--yes")
    cursor = http_cursor(server)
    server.produce("/a", "new")
    for line in (
        "consume -o raw --from {}",
        "consume -o raw -s {0} --after {0} --linearizable",
        "last 1 -o raw --after {}",
        "consume -o raw --subscription c -n** -l 1 --from {}",
        "exec --subscription e -n** -l 1 --from {} -- cat",
    ):
        words = line.format(cursor).split()
        expect_equal(server.weir(*words).stdout.strip(), "new", line)
        expect("another cluster" in other.weir(*words, status=1).stderr, line)
    expect("cut off" in server.weir("consume", "-s", cursor[:-1] + "_", status=USAGE).stderr, "cut")
    link = ("link", "run", "l", "--remote", f"127.0.0.1:{server.port}", "--from", cursor)
    wrong_source = other.weir_start(*link, "--send", "/a")
    wrong_source.stderr.wait_line("another cluster")
    wrong_source.close()
    other.weir_start(*link, "--receive", "/a")
    expect_equal(other.weir("consume", "-n", "/a", "-t", "-l", "1", "-o", "raw").stdout, "new\n")


@test
def a_cursor_from_http_works_after_a_restore_that_covers_it(folder: str) -> None:
    server, restored = Server(folder), second_server(folder, start=False)
    server.produce("/a", "read")
    covered = http_cursor(server)
    server.produce("/a", "saved")
    server.weir("backup", folder + "/backup")
    server.produce("/a", "lost")
    path = {"PATH": os.path.dirname(SERVER)}
    run_weir("restore", folder + "/backup", "--data-dir", restored.data, env=path)
    restored.start()
    expect_equal(restored.weir("consume", "--from", covered, "-o", "raw").stdout, "saved\n")
    refusal = restored.weir("consume", "--from", http_cursor(server), status=1).stderr
    expect("ahead of the backup" in refusal, "the reason", refusal)


if __name__ == "__main__":
    main()
