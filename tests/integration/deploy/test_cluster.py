#!/usr/bin/env python3
"""deploy/local-cluster: up, down, status, logs, twice over and after a crash; parted and healed."""

import os
import re
import select
import shutil
import signal
import socket
import subprocess

from harness.cluster import free_base
from harness.terminal import answer_on_terminal
from harness.weir_test import BUILD, ENVIRONMENT, ROOT, expect, expect_equal, main, run_weir
from harness.weir_test import Skip, test, wait_until

SCRIPT = os.path.join(ROOT, "deploy", "local-cluster")
CLUSTER = os.path.join(BUILD, "cluster-of-tests")
PROBE = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
FOLDER = os.path.join(CLUSTER, "1")
SETTINGS = {"WEIR_CLUSTER_BUILD": os.path.relpath(BUILD, ROOT), "WEIR_CLUSTER_DIRECTORY": CLUSTER}


def cluster(*arguments, status=0):
    """Runs it over the build that is being tested, without building another one."""
    result = subprocess.run(
        [SCRIPT, *arguments],
        env={**ENVIRONMENT, **SETTINGS},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=170,
        check=False,
    )
    if status is not None:
        expect_equal(result.returncode, status, f"exit of {arguments}: {result}")
    return result


def pid():
    with open(os.path.join(FOLDER, "pid"), encoding="ascii") as file:
        return int(file.read())


def data_on(port, *options):
    return run_weir("consume", "--output", "raw", *options, env={"WEIR_PORT": str(port)}).lines


def produce(port, text):
    run_weir("produce", "-n", "/a", "-d", text, env={"WEIR_PORT": str(port)})


@test
def a_cluster_goes_up_and_down(_):
    if not BUILD.startswith(ROOT + os.sep):
        raise Skip("the build directory is not in the tree")
    base = free_base()
    try:
        cluster("down")
        shutil.rmtree(CLUSTER, ignore_errors=True)
        said = cluster("up", "-p", str(base))
        path = os.path.join(BUILD, "client-cli")
        first = next(line for line in said.stdout.splitlines() if line.startswith("    "))
        expect_equal(first.strip(), f'export PATH="{path}:$PATH"', "the first thing to try")
        produce(base, "kept")
        wait_until(lambda: "kept" in data_on(base + 2), "the event on the third node", 20)
        before = pid()

        cluster("up", "-p", str(base))
        expect_equal(pid(), before, "the node's pid after a second up")
        text = cluster("status").stdout
        expect(str(before) in text and str(base) in text, "status: not where it runs", text)
        expect("ready: native" in cluster("logs").stdout, "no log")

        os.kill(before, signal.SIGKILL)  # the pid file stays and lies
        cluster("up", "-p", str(base))
        expect(pid() != before, "no new node")
        expect("kept" in data_on(base, "-n", "/a"), "the data is gone")
        on = ("access", "on", "--socket", os.path.join(FOLDER, "socket"))
        wait_until(lambda: run_weir(*on, status=None).status == 0, "access is on", 60)
        run_weir("access", "off", "--socket", os.path.join(FOLDER, "socket"))

        cluster("down")
        expect(not os.path.exists(os.path.join(FOLDER, "pid")), "the pid file is left behind")
        cluster("status", status=1)
        cluster("down")
    finally:
        cluster("down", status=None)


def ask_relay(port):
    """Returns the connection, on which a request is under way."""
    connection = socket.create_connection(("127.0.0.1", port + 200), timeout=30)
    connection.sendall(PROBE)
    return connection


def is_answered(connection):
    answer = b""
    while not answer.endswith(b"ok\n") and (piece := connection.recv(4096)):
        answer += piece
    return answer.startswith(b"HTTP/1.1 200")


def cut_clients_off(base):
    """A connection that was silent is closed by `heal`, so it never gets an answer."""
    with ask_relay(base) as near, ask_relay(base + 2) as old:
        expect(is_answered(near) and is_answered(old), "no answer through the relay")
        cluster("partition", "clients,1", "2,3")
        with ask_relay(base + 1) as new:
            old.sendall(PROBE)
            near.sendall(PROBE)
            expect(is_answered(near), "no answer from the clients' own side")
            expect_equal(data_on(base + 200), data_on(base), "the events through the relay")
            expect_equal(select.select([old, new], [], [], 0)[0], [], "answered or closed")
            cluster("heal")
            expect(not is_answered(old) and not is_answered(new), "a request has passed the cut")
    with ask_relay(base + 2) as healed:
        expect(is_answered(healed), "no answer after the cut")


@test
def a_network_is_parted_and_healed(_):
    if not BUILD.startswith(ROOT + os.sep):
        raise Skip("the build directory is not in the tree")
    base = free_base()
    try:
        cluster("down")
        shutil.rmtree(CLUSTER, ignore_errors=True)
        cluster("up", "3", "-p", str(base))
        cluster("partition", "1,2", "3")
        produce(base, "left")
        produce(base + 2, "right")
        wait_until(lambda: "left" in data_on(base + 1), "the event on node 2", 20)
        expect_equal(data_on(base), ["left"], "node 1 while parted")
        expect_equal(data_on(base + 2), ["right"], "node 3 while parted")
        expect_equal(data_on(base + 202), ["right"], "node 3 through the relay")
        cluster("heal")
        for port in range(base, base + 3):
            wait_until(lambda at=port: len(data_on(at)) == 2, f"both events on {port}", 30)
        cut_clients_off(base)

        expect("majority" not in cluster("stop", "2").stderr, "a false warning")
        for words in (["stop", "3"], ["partition", "1", "2,3"]):
            status, question = answer_on_terminal(SETTINGS, b"n\n", words, SCRIPT)
            expect(status == 1 and "majority" in question, "it does not ask", question)
        expect("left" in data_on(base + 2), "node 3 was stopped")
        cluster("status", status=1)
        produce(base, "without 2")
        cluster("start", "2")
        wait_until(lambda: "without 2" in data_on(base + 1), "the event on node 2", 30)

        cluster("up", "4")
        wait_until(lambda: len(data_on(base + 3)) == 3, "all events on a node that joined", 30)
    finally:
        cluster("down", status=None)


@test
def a_pid_file_with_somebody_elses_number_harms_nobody(_):
    if not BUILD.startswith(ROOT + os.sep):
        raise Skip("the build directory is not in the tree")
    cluster("down")
    os.makedirs(FOLDER, exist_ok=True)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        with open(os.path.join(FOLDER, "pid"), "w", encoding="ascii") as file:
            file.write(f"{other.pid}\n")
        cluster("status", status=1)
        cluster("down")
        expect(other.poll() is None, "it was killed")
        other.stdin.close()


@test
def wrong_usage_exits_2(_):
    for arguments in (
        *((), ("sideways",), ("up", "-p", "x"), ("up", "-p", "70000"), ("up", "-p")),
        *(("up", "0"), ("up", "21"), ("up", "down"), ("stop",), ("start", "99"), ("1",)),
    ):
        result = cluster(*arguments, status=2)
        expect(re.search("usage|needs a port", result.stderr), "no word about it", result)
    cluster("--help")


if __name__ == "__main__":
    main()
