#!/usr/bin/env python3
"""An application may exit and fork around its embedded node, and produce right after an open."""

import os
import socket
import subprocess
from collections.abc import Iterator

from harness.cluster import Member, wait_for_one_cluster
from harness.weir_test import (
    BUILD,
    SLOWNESS,
    Process,
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
)

LINKED, LOADING = (f"{BUILD}/tests/integration/exit_tool{end}" for end in ("", "_loading"))
LIBRARY = f"{BUILD}/server/embed/libweir-server.so"
MAIN_STATUS = 3
PING = b"*1\r\n$4\r\nPING\r\n"


def start(folder: str, steps: str, tool: str = LINKED) -> Process:
    """Runs the steps of exit_tool.c, with the directory that Server(folder) uses."""
    words = [f"load:{LIBRARY}" if step == "load" else step for step in steps.split()]
    arguments = [tool, "data_dir=data", "lifecycle_events=/life", *words]
    return Process(arguments, stdin=subprocess.PIPE, cwd=folder)


def finish(app: Process) -> list[str]:
    app.popen.stdin.close()
    status = app.wait(120)
    expect(status == MAIN_STATUS, f"exit status {status}", app.stdout.text(), app.stderr.text())
    expect_equal(app.stderr.text(), "", "standard error")
    return app.stdout.lines()


def run(folder: str, steps: str, tool: str = LINKED) -> list[str]:
    return finish(start(folder, steps, tool))


def each_tool(folder: str) -> Iterator[tuple[str, str]]:
    """Yields a new folder with each tool."""
    for tool in (LINKED, LOADING):
        own = os.path.join(folder, os.path.basename(tool))
        os.makedirs(own)
        yield own, tool


def ok(steps: str) -> list[str]:
    return [f"{step} ok" for step in steps.split()]


def expect_clean_stop(folder: str, events_count: int) -> None:
    server = Server(folder)
    expect_equal(len(server.events("-n", "/a")), events_count, "events")
    types = [event["attributes"]["type"] for event in server.events("-n", "/life")]
    expect_equal(types[-1:], ["stopping"], "the last lifecycle event")
    server.stop()


@test
def a_handler_from_before_the_open_can_produce_and_close(folder: str) -> None:
    for own, tool in each_tool(folder):
        lines = run(own, "load atexit:close atexit:produce open produce", tool)
        expect_equal(lines, ok("open produce produce close"))
        expect_clean_stop(own, 2)


@test
def a_destructor_can_close(folder: str) -> None:
    for own, tool in each_tool(folder):
        lines = run(own, "load destructor:close open produce", tool)
        expect_equal(lines, ok("open produce close"))
        expect_clean_stop(own, 1)


@test
def a_destructor_of_a_linked_program_can_produce(folder: str) -> None:
    expect_equal(run(folder, "load destructor:produce open produce"), ok("open produce produce"))
    expect_clean_stop(folder, 2)


@test
def a_handler_from_before_dlopen_can_close_but_not_open(folder: str) -> None:
    lines = run(folder, "atexit:open atexit:close atexit:socket load open produce", LOADING)
    expect_equal(lines[:-1], [*ok("open produce"), f"{folder}/data/socket", "close ok"])
    expect(lines[-1].startswith("open closed: this process is exiting"), lines[-1])
    expect_clean_stop(folder, 1)


@test
def an_exit_stops_a_node_that_is_open_or_still_closing(folder: str) -> None:
    for last in ("", "abandon"):
        for own, tool in each_tool(f"{folder}/{last}"):
            expect_equal(run(own, f"load open produce {last}", tool), ok("open produce"))
            expect_clean_stop(own, 1)


@test
def a_node_serves_tls_during_the_exit(folder: str) -> None:
    request = "req -x509 -newkey ed25519 -nodes -subj /CN=weir -addext subjectAltName=IP:127.0.0.1"
    files = ("-keyout", f"{folder}/key", "-out", f"{folder}/certificate")
    run_weir(*request.split(), *files, program="openssl")
    tls = f"tls_certificate_file={folder}/certificate tls_key_file={folder}/key"
    for own, tool in each_tool(folder):
        port = Server(own, start=False).port
        app = start(own, f"load atexit:wait atexit:produce port={port} {tls} open", tool)
        app.stdout.wait_line("produce ok")
        client = ("--host", "127.0.0.1", "--port", str(port), "--ca", files[-1])
        run_weir(*client, "produce", "-n", "/a", "-d", "x")
        finish(app)
        expect_clean_stop(own, 2)


@test
def a_child_exits_as_usual_and_leaves_the_node_alone(folder: str) -> None:
    for own, tool in each_tool(folder):
        steps = "atexit:say:first load atexit:close open produce child:say:hello produce"
        in_child = ["hello", "close ok", "first", "child 7"]
        expected = [*ok("open produce"), *in_child, *ok("produce close"), "first"]
        expect_equal(run(own, steps, tool), expected)
        expect_clean_stop(own, 2)


@test
def a_child_exits_while_the_node_is_open_and_after_its_close(folder: str) -> None:
    for own, tool in each_tool(folder):
        lines = run(own, "load open child:say:a produce close child:say:b", tool)
        expect_equal(lines, ["open ok", "a", "child 7", *ok("produce close"), "b", "child 7"])


@test
def a_child_can_open_a_node_only_if_its_parent_never_has(folder: str) -> None:
    lines = run(folder, "load child:open open close child:open")
    expect_equal(lines[:4], ["open ok", "child 7", *ok("open close")])
    expect(lines[4].startswith("open unsupported: this process was forked"), lines[4])
    expect_equal(lines[5:], ["child 7"])


@test
def a_child_keeps_no_lock_port_or_connection_of_a_closed_node(folder: str) -> None:
    port = Server(folder, start=False).port
    app = start(folder, f"load port={port} open close open wait idler close open wait")
    app.stdout.wait_lines(3, 60)
    with socket.create_connection(("127.0.0.1", port), 30 * SLOWNESS) as client:
        client.sendall(PING)
        expect_equal(client.recv(100), b"+PONG\r\n")
        app.popen.stdin.write(b"\n")
        expect_equal(app.stdout.wait_lines(5, 60), ok("open close open close open"))
        while client.recv(100):
            pass
    finish(app)


@test
def a_child_keeps_no_connection_that_the_node_has_ended(folder: str) -> None:
    port = Server(folder, start=False).port
    app = start(folder, f"load port={port} open wait idler produce wait")
    app.stdout.wait_line("open ok")
    with socket.create_connection(("127.0.0.1", port), 30 * SLOWNESS) as client:
        client.sendall(PING)
        expect_equal(client.recv(100), b"+PONG\r\n")
        app.popen.stdin.write(b"\n")
        app.stdout.wait_line("produce ok")
        client.shutdown(socket.SHUT_WR)
        expect_equal(client.recv(100), b"")
    finish(app)


@test
def opens_succeed_beside_a_thread_that_starts_children(folder: str) -> None:
    port = Server(folder, start=False).port
    steps = "open produce close " * 20
    expect_equal(run(folder, f"load port={port} forker {steps}"), ok(steps))
    expect_clean_stop(folder, 20)


@test
def the_first_produce_of_a_member_waits(folder: str) -> None:
    inside, outside = Member(f"{folder}/1"), Member(f"{folder}/2")
    inside.start_with(outside)
    outside.start_with(inside)
    wait_for_one_cluster(inside, outside)
    inside.stop()
    settings = f"load port={inside.port} peers=127.0.0.1:{outside.port}"
    steps = "open produce close "
    expect_equal(run(f"{folder}/1", f"{settings} {steps * 3}"), ok(steps * 3))
    outside.stop()  # so the member waits for all of start_wait_ms
    expect_equal(run(f"{folder}/1", f"{settings} {steps}"), ok(steps))
    expect_equal(len(inside.start_with(outside).events("-n", "/a")), 4, "events")


@test
def a_produce_that_is_told_not_to_wait_does_not_try_again(folder: str) -> None:
    node = Member(f"{folder}/1")
    node.start_with(Member(f"{folder}/2"))
    hosts = f"127.0.0.1:{node.port},127.0.0.1:{node.port}"
    said = run_weir("--host", hosts, "produce", "-n/a", "-dx", "--connect-timeout=0s", status=1)
    expect("not a member" in said.stderr and "trying again" not in said.stderr, said.stderr)


@test
def other_changes_wait_at_an_ordinary_member_that_has_just_started(folder: str) -> None:
    node, other = Member(f"{folder}/1"), Member(f"{folder}/2")
    node.start_with(other)
    other.start_with(node)
    wait_for_one_cluster(node, other)
    node.stop()
    other.stop()
    node.start_with(other, options=["--start-wait=6s"])  # longer than the node holds two requests
    commands = (
        "produce -n /a -d x --connect-timeout 60s",
        "subscriptions create jobs -n /a",
        "retention set /b --age 1d --yes",
        "access add reader --consume /a",
    )
    for process in [node.weir_start(*command.split()) for command in commands]:
        expect(process.wait(60) == 0, "a command failed", process.stderr.text())


if __name__ == "__main__":
    main()
