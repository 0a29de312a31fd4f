#!/usr/bin/env python3
"""libweir-server runs nodes inside an application, and leaves the rest of its process alone."""

import contextlib
import json
import os
import re
import resource
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from harness.cluster import Member, wait_for_one_cluster
from harness.stalling_disk import stall, stalling_disk
from harness.weir_test import (
    BUILD,
    SLOWNESS,
    Process,
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

TOOL = os.path.join(BUILD, "tests", "integration", "embed_tool")


class Application(Process):
    """embed_tool, with `folder` as its working directory."""

    def __init__(self, folder: str, env: dict[str, str] | None = None) -> None:
        super().__init__([TOOL], env=env, stdin=subprocess.PIPE, cwd=folder)
        self.proc = Path(f"/proc/{self.pid}")
        self.do("chdir .")

    def ask(self, command: str) -> str:
        count = len(self.stdout.lines()) + 1
        self.popen.stdin.write(command.encode() + b"\n")
        return self.stdout.wait_lines(count, 60)[-1]

    def do(self, command: str) -> list[str]:
        result, *words = self.ask(command).split()
        expect(result == "ok", command, " ".join(words))
        return words

    def open(self, slot: int, settings: str) -> list[str]:
        """Returns the socket and the addresses."""
        return self.do(f"open {slot} max_memory_mb=64 {settings}")

    def expect_error(self, command: str, pattern: str) -> None:
        answer = self.ask(command)
        expect(re.match("error " + pattern, answer), command, answer)

    def end(self) -> None:
        self.popen.stdin.close()
        expect(self.wait(30) == 0, "the application failed", self.stderr.text())

    def read_all(self, pattern: str) -> Iterator[tuple[Path, str]]:
        for path in self.proc.glob(pattern):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                yield path, path.read_text()

    def descriptors(self) -> set[str]:
        return set(os.listdir(self.proc / "fd"))

    def node_threads(self) -> list[str]:
        return [name for _, name in self.read_all("task/*/comm") if name.startswith("weir")]


def produce(path: str, data: str) -> None:
    run_weir("--socket", path, "produce", "-n", "/a", "-d", data)


def consume(path: str) -> list[str]:
    return run_weir("--socket", path, "consume", "-n", "/a", "--output", "raw").lines


def field(text: str, name: str, base: int) -> int:
    return int(re.findall(rf"^{name}:\s*(\w+)", text, re.MULTILINE)[0], base)


@test
def the_example_stores_events_that_the_server_reads(folder: str) -> None:
    server = Server(folder, start=False)
    example = os.path.join(BUILD, "examples", "embed")
    [first] = run_weir(server.data, "one", program=example).lines
    closed = Process(["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", example, server.data, "two"])
    expect_equal(closed.wait(30), 0, "exit status without standard files")
    events = server.start().events("-n", "/notes")
    expect_equal([event["data"] for event in events], ["one", "two"])
    expect_equal(events[0]["id"], first)


@test
def a_node_stores_its_starts_and_stops(folder: str) -> None:
    app = Application(folder)
    for expected in (["started"], ["started", "stopping", "started"]):
        [path] = app.open(1, "data_dir=a lifecycle_events=/nodes")
        read = ("consume", "-n", "/nodes", "--tail", "-l", str(len(expected)), "--output", "raw")
        expect_equal(run_weir("--socket", path, *read).lines, expected)
        app.do("close 1 60000")
    app.end()


@test
def only_the_public_names_are_exported(_folder: str) -> None:
    library = os.path.join(BUILD, "server", "embed", "libweir-server.so")
    lines = run_weir("-D", "--defined-only", library, program="nm").lines
    names = [f"weir_server_{name}" for name in ("address", "close", "open", "socket")]
    expect_equal([line.split()[-1] for line in lines], names)


@test
def nodes_are_separate_and_survive_a_change_of_directory(folder: str) -> None:
    long = "b" * 120  # too long for the path of a socket
    app = Application(folder)
    [first], [second] = app.open(1, "data_dir=a socket=extra"), app.open(2, f"data_dir={long}")
    app.expect_error("open 3 data_dir=a", "busy: .* is in use")
    os.mkdir(f"{folder}/elsewhere")
    app.do("chdir elsewhere")
    produce(first, "one")
    produce(second, "two")
    app.do("close 1 -1")
    expect(not os.path.exists(f"{folder}/extra"), "a socket is left")
    expect_equal(consume(second), ["two"])
    expect_equal(consume(app.open(1, "data_dir=../a")[0]), ["one"])
    app.do("close 1 60000")
    app.do("close 2 60000")
    app.end()
    expect_equal(app.stderr.lines().count("log 2 server: stopped"), 3, "stops in the log")
    expect_equal(os.listdir(f"{folder}/elsewhere"), [], "misplaced files")


@test
def the_process_stays_as_it_was(folder: str) -> None:
    def state() -> list[object]:
        status = (app.proc / "status").read_text()
        ordinary = (1 << 31) - 1  # glibc takes a higher signal when the first thread starts
        masks = [field(status, name, 16) & ordinary for name in ("SigBlk", "SigIgn", "SigCgt")]
        return [masks, field(status, "Umask", 8), (app.proc / "limits").read_text()]

    app = Application(folder, {"WEIR_PORT": "wrong", "WEIR_CONFIG": "missing"})
    before, descriptors = state(), app.descriptors()
    threads = os.listdir(app.proc / "task")
    [path] = app.open(0, "data_dir=data")
    produce(path, "x")
    expect_equal(state(), before, "signals, umask and limits")
    expect(app.node_threads(), "the node has no threads")
    wanted = sum(1 << number - 1 for number in (signal.SIGINT, signal.SIGTERM, signal.SIGUSR1))
    for file, status in app.read_all("task/*/status"):
        if file.parent.name not in threads:
            expect(field(status, "SigBlk", 16) & wanted == wanted, "signals are open", status)
    for file, info in app.read_all("fdinfo/*"):
        if file.name not in descriptors:
            expect(field(info, "flags", 8) & os.O_CLOEXEC, "a child would inherit", file, info)
    app.do("close 0 -1")
    app.end()
    expect_equal(app.stderr.text(), "", "standard error")
    for file in (Path(folder, "data"), *Path(folder, "data").iterdir()):
        expect_equal(file.stat().st_mode & 0o077, 0, f"others' rights to {file}")


@test
def a_child_cannot_inherit_the_private_key_while_it_is_read(folder: str) -> None:
    request = "req -x509 -newkey ed25519 -nodes -subj /CN=weir -keyout /dev/null -out"
    run_weir(*request.split(), f"{folder}/certificate", program="openssl")
    key = Path(folder, "key")
    os.mkfifo(key)
    app = Application(folder)

    def key_flags() -> list[int]:
        for file, info in app.read_all("fdinfo/*"):
            if key.samefile(app.proc / "fd" / file.name):
                return [field(info, "flags", 8)]
        return []

    app.popen.stdin.write(b"open 0 tls_certificate_file=certificate tls_key_file=key\n")
    with key.open("wb"):  # returns when the node opens it too
        wait_until(key_flags, "the descriptor of the key")
        expect(key_flags()[0] & os.O_CLOEXEC, "a child would inherit the key")
    app.stdout.wait_line("error invalid: tls_key_file")
    app.end()


@test
def closed_nodes_and_failed_starts_leave_nothing(folder: str) -> None:
    app = Application(folder)
    descriptors = app.descriptors()
    for _ in range(5):
        app.open(0, "data_dir=data port=0 log.dest=node.log")
        app.do("close 0 -1")
    expect_equal(Path(folder, "node.log").read_text("utf-8").count("server: stopped"), 5, "stops")
    Path(folder, "bad.yaml").write_text("port: [\n", "utf-8")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        for setting, error in (
            ("data-dir=x", "invalid: .*did you mean data_dir"),
            ("temporary=true", "invalid: unknown setting"),
            ("port=x", "invalid: port"),
            ("missing.yaml", "invalid: .*missing.yaml"),
            ("bad.yaml", "invalid: .*bad.yaml"),
            ("admin_token_file=missing", "invalid: admin_token_file"),
            ("log.dest=missing/log", ".*cannot open the log file"),
            (f"port={taken.getsockname()[1]}", "busy"),
        ):
            app.expect_error(f"open 0 data_dir=data {setting}", error)
    Path(folder, "data/log/CURRENT").write_text("damaged", "utf-8")
    app.expect_error("open 0 data_dir=data", "corrupt")
    os.mkdir(f"{folder}/data/socket")
    app.expect_error("open 0 data_dir=data", ".*data/socket")
    expect_equal(app.descriptors(), descriptors, "descriptors")
    wait_until(lambda: not app.node_threads(), "the end of the threads")
    app.end()
    expect_equal(app.stderr.text(), "", "standard error")


@test
def root_is_refused_the_directory_of_another_user(folder: str) -> None:
    if os.geteuid() != 0:
        raise Skip("needs root")
    os.mkdir(f"{folder}/theirs")
    os.chown(f"{folder}/theirs", 1234, 1234)
    app = Application(folder)
    for key in ("data_dir", "socket", "log.dest"):
        app.expect_error(f"open 1 {key}=theirs/new", "denied: .*another user")
    expect_equal(os.listdir(f"{folder}/theirs"), [], "files")
    app.end()


@test
def a_node_joins_a_cluster_and_settings_override_the_file(folder: str) -> None:
    inside, outside = Member(f"{folder}/1"), Member(f"{folder}/2")
    text = f"data_dir: unused\nport: {inside.port}\npeers: ['127.0.0.1:{outside.port}']\n"
    Path(folder, "weir.yaml").write_text(text, "utf-8")
    app = Application(folder)
    path, address = app.open(1, "weir.yaml data_dir=1/data")
    expect_equal(address, f"127.0.0.1:{inside.port}")
    expect(not os.path.exists(f"{folder}/unused"), "the file has won")
    outside.start_with(inside)
    wait_for_one_cluster(inside, outside)
    produce(path, "x")
    wait_until(lambda: outside.events("-n", "/a"), "the event at the other member")
    app.do("close 1 -1")
    app.end()


@test
def a_close_is_stored_as_a_clean_stop(folder: str) -> None:
    app = Application(folder)
    for count in ("1", "3"):
        [path] = app.open(1, "data_dir=data lifecycle_events=/life")
        produce(path, "x")  # an empty node holds its start back
        run_weir("--socket", path, "consume", "-n", "/life", "--tail", "--limit", count)
        app.do("close 1 -1")
    app.end()
    events = [event["attributes"] for event in Server(folder).events("-n", "/life")]
    expect_equal([event["type"] for event in events], ["started", "stopping"] * 2)
    expect_equal(events[2]["last_stop"], "clean")


@test
def json_ignores_the_locale_of_the_application(folder: str) -> None:
    characters = "".join(f"<U{code:04X}> \\x{code:02x}\n" for code in range(128))
    Path(folder, "map").write_text(f"CHARMAP\n{characters}END CHARMAP\n", "utf-8")
    source = 'LC_NUMERIC\ndecimal_point ","\nthousands_sep ""\ngrouping -1\nEND LC_NUMERIC\n'
    command = ("-c", "-f", f"{folder}/map", f"{folder}/comma")
    run_weir(*command, program="localedef", stdin=source, status=None)
    env = {"LOCPATH": folder, "LANG": "C", "LC_ALL": "", "LC_NUMERIC": "comma"}
    expect_equal(run_weir("decimal_point", program="locale", env=env).lines, [","])
    _, address = Application(folder, env).open(1, "port=0")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{address}/cluster", timeout=10 * SLOWNESS) as answer:
        expect("copies_per_event" in json.load(answer), "the answer has no fraction")


@test
def a_disk_that_stalls_in_a_commit_makes_close_fail(folder: str) -> None:
    node = Server(folder, start=False, env=stalling_disk(folder))
    app = Application(folder, node.env)
    app.open(1, f"data_dir=data port={node.port}")
    _, held = stall(node, "/a")
    with held:
        app.expect_error("close 1 -1", "timeout: .*lock")
        app.expect_error("open 1 data_dir=data", "busy")
    produce(app.open(2, "data_dir=other")[0], "the application goes on")


@test
def a_close_that_timed_out_ends_silently_when_the_disk_returns(folder: str) -> None:
    env = stalling_disk(folder, "weir-node")
    app = Application(folder, env)
    descriptors = app.descriptors()
    produce(app.open(1, "data_dir=data")[0], "x")
    with socket.socket(socket.AF_UNIX) as gate:
        gate.bind(env["GATE"])
        gate.listen()
        app.expect_error("close 1 300", "timeout")
        gate.settimeout(30 * SLOWNESS)
        gate.accept()[0].close()
    wait_until(lambda: app.descriptors() == descriptors, "the end of the node", 30)
    expect_equal(consume(app.open(0, "data_dir=data")[0]), ["x"])
    app.do("close 0 -1")
    app.end()
    expect("server: stopped" not in app.stderr.text(), "the callback was called after close")


@test
def close_times_out_while_the_callback_is_blocked(folder: str) -> None:
    app = Application(folder)
    descriptors = app.descriptors()
    app.open(1, "data_dir=data")
    app.do("log block")
    app.expect_error("close 1 300", "timeout")
    app.do("log unblock")
    wait_until(lambda: app.descriptors() == descriptors, "the end of the node", 30)
    app.end()
    expect("server: stopped" not in app.stderr.text(), "the callback was called after close")


@test
def a_lack_of_descriptors_is_an_error(folder: str) -> None:
    app = Application(folder)
    descriptors = app.descriptors()
    limits = resource.prlimit(app.pid, resource.RLIMIT_NOFILE)
    for spare in range(16):
        resource.prlimit(app.pid, resource.RLIMIT_NOFILE, (len(descriptors) + spare, limits[1]))
        app.expect_error("open 0 data_dir=data io_threads=4", ".*open files")
        expect_equal(app.descriptors(), descriptors, "descriptors")
    resource.prlimit(app.pid, resource.RLIMIT_NOFILE, limits)
    produce(app.open(0, "data_dir=data")[0], "x")
    app.do("close 0 -1")
    app.end()


@test
def a_failed_write_ends_the_process_with_a_message(folder: str) -> None:
    node = Server(folder, start=False)
    app = Application(folder, stalling_disk(folder))
    app.open(1, f"data_dir=data port={node.port}")
    resource.prlimit(app.pid, resource.RLIMIT_FSIZE, (1, 1))
    node.weir_start("produce", "-n", "/a", "-d", "x")
    expect_equal(app.wait(60), 1, "exit status")
    app.stderr.wait_line("log 0 server: the outcome of the last commit is unknown")


if __name__ == "__main__":
    main()
