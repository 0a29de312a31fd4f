#!/usr/bin/env python3
"""Signals, log files, stopping under load, the disk reserve, the systemd units."""

import contextlib
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import time
from http.client import HTTPConnection

from harness import wire
from harness.load import Producer, by_namespace, check_producer
from harness.weir_test import ENVIRONMENT, REDUCED, ROOT, Process, Server, Skip, expect
from harness.weir_test import expect_equal, free_port, main, processes, test, wait_until

MIB = 1 << 20


@test
def sigterm_under_load_keeps_everything_and_exits_0_in_time(folder):
    server = Server(folder)
    for number, name in enumerate((signal.SIGTERM, signal.SIGINT)):
        producers = [Producer(server, f"p{n}", f"/load/{number}/{n}", size=200) for n in range(3)]
        tails = [server.weir_start("consume", "-t", "--no-reconnect") for _ in range(3)]
        for producer in producers:
            producer.process.stdout.wait_count(100)
        begin = time.monotonic()
        server.process.signal(name)
        expect_equal(server.process.wait(5), 0, "exit status")
        expect(REDUCED or time.monotonic() - begin < 5, "it took more than 5 s")
        acknowledged = [producer.broken_off() for producer in producers]
        for tail in tails:
            tail.wait()
        server.start()
        streams = by_namespace(server.events("-n", f"/load/{number}/*"))
        for producer, ids in zip(producers, acknowledged):
            check_producer(producer.name, ids, streams[producer.namespace], producer.line)
    server.stop()


@test
def subscribers_are_told_when_the_server_stops(folder):
    server = Server(folder)
    with wire.Connection(server) as connection:
        connection.ask(wire.SUBSCRIBE, None, {})
        server.process.signal(signal.SIGTERM)
        messages = connection.expect_closed()
        ends = [message for message in messages if message[0] == wire.D_END]
        expect(ends and ends[0][3] == 3, "no END with SHUTDOWN", messages)
    expect_equal(server.process.wait(5), 0, "exit status")


@test
def a_stop_does_not_wait_for_clients_that_hang(folder):
    server = Server(folder)
    server.produce_lines("/a", ["x" * 1000] * 5000)
    hanging = []
    for _ in range(3):
        connection = wire.Connection(server)
        connection.send(wire.SUBSCRIBE, None, {wire.CREDIT_BYTES: 1 << 29})
        hanging.append(connection)
    half = wire.Connection(server)
    half.send_bytes(b"\x00\x00\x10\x00half")
    begin = time.monotonic()
    server.process.signal(signal.SIGTERM)
    expect_equal(server.process.wait(5), 0, "exit status")
    expect(REDUCED or time.monotonic() - begin < 5, "it took more than 5 s")


@test
def sighup_opens_the_log_file_again(folder):
    path = os.path.join(folder, "weir.log")
    server = Server(folder, "-o", path, "-L", "debug")
    wait_until(lambda: os.path.exists(path) and os.path.getsize(path), "the log file")
    os.rename(path, path + ".1")
    server.process.signal(signal.SIGHUP)
    wait_until(lambda: os.path.exists(path), "the new log file")
    server.produce("/a", "x")
    server.stop()
    with open(path, encoding="utf-8") as file:
        expect(file.read().strip(), "nothing in the new log file")


@test
def closed_standard_files_are_not_taken_for_data(folder):
    """Otherwise what is logged could end up in the middle of the events."""
    server = Server(folder, start=False)
    server.port = free_port()
    closing = ("sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh")
    server.process = Process(server.arguments(), prefix=closing)
    wait_until(lambda: server.weir("ping", status=None).status == 0, "the server", 20)
    standard = [os.readlink(f"/proc/{server.process.pid}/fd/{fd}") for fd in range(3)]
    expect_equal(standard, ["/dev/null"] * 3, "standard files")
    server.stop()


@test
def a_configuration_that_cannot_be_printed_is_an_error(_):
    with open("/dev/full", "wb") as full:
        ended = subprocess.run(
            [Server.program, "--check-config"], env=ENVIRONMENT, stdin=subprocess.DEVNULL,
            stdout=full, stderr=subprocess.PIPE, text=True, timeout=60, check=False,
        )  # fmt: skip
    expect_equal(ended.returncode, 1, "exit status")
    expect("No space left" in ended.stderr, "it does not say why", ended)


@test
def a_node_keeps_its_identity_and_its_ids_go_on(folder):
    server = Server(folder)
    server.produce("/a", "x")
    before = server.status()
    server.restart()
    second = server.produce("/a", "y")[0]
    server.kill()
    server.start()
    after = server.status()
    expect_equal(after["node"], before["node"], "node")
    expect_equal(after["cluster"], before["cluster"], "cluster")
    third = server.produce("/a", "z")[0]
    expect(1 < int(second[:20]) < int(third[:20]), "an id that may have been used", second, third)
    expect_equal([e["data"] for e in server.events()], ["x", "y", "z"], "events")


def expect_alarm_everywhere(server, code):
    """Both status commands and both routes of HTTP list this alarm, and no other."""

    def get(path):
        with contextlib.closing(HTTPConnection("127.0.0.1", server.port, timeout=60)) as http:
            http.request("GET", path)
            return json.load(http.getresponse())

    cluster = json.loads(server.weir("cluster", "status", "--output", "json").stdout)
    for answer in (cluster, get("/cluster")):
        expect_equal([alarm["code"] for alarm in answer["alarms"]], [code], "codes of the cluster")
    for answer in (server.status(), get("/status")):
        expect_equal([line.split(": ")[0] for line in answer["alarms"]], [code], "codes")


@test
def the_disk_reserve_refuses_produce_and_nothing_else(folder):
    server = Server(folder)
    server.produce("/a", "before")
    server.stop()
    server.env = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}  # more than any disk has
    server.start()
    result = server.weir("produce", "-n", "/a", "-d", "refused", status=1)
    expect(re.search(r"disk|space", result.stderr), "the reason is not said", result)
    expect_equal([e["data"] for e in server.events()], ["before"], "events")
    expect_alarm_everywhere(server, "disk_full")
    server.stop()
    server.env = {}
    server.start()
    server.produce("/a", "after")
    expect_equal([e["data"] for e in server.events()], ["before", "after"], "events")


@test
def produce_resumes_when_there_is_space_again(folder):
    """A small disk of its own, filled and freed while the server runs."""
    if os.getuid() != 0:
        raise Skip("needs root, to mount")
    disk = os.path.join(folder, "disk")
    os.mkdir(disk)
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", disk],
        capture_output=True, timeout=30, check=False,
    )  # fmt: skip
    if mounted.returncode:
        raise Skip("cannot mount here")
    try:
        server = Server(disk, env={"WEIR_DISK_RESERVE_MB": "100"})
        server.produce("/a", "before")
        with open(os.path.join(disk, "filler"), "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, 330 * MIB)

        def produces(data):
            return server.weir("produce", "-n", "/a", "-d", data, status=None).status == 0

        wait_until(lambda: not produces("filling"), "a refusal")
        held = server.status()["events"]
        expect(not produces("refused"), "accepted again without space")
        expect_equal(server.status()["events"], held, "events while refusing")
        os.unlink(os.path.join(disk, "filler"))
        wait_until(lambda: produces("after"), "produce to go on")
        expect_equal(server.events()[-1]["data"], "after", "the last event")
        expect_equal(server.status()["alarms"], [], "alarms")
        server.stop()
    finally:
        for process in processes:
            process.kill()
        subprocess.run(["umount", "-l", disk], check=False, timeout=30)


@test
def a_node_whose_directory_is_removed_refuses_produce(folder):
    server = Server(folder, env={"WATCHDOG_USEC": "800000"})
    server.produce("/a", "before")

    def refusal():
        result = server.weir("produce", "-n", "/b", "-d", "x", status=None)
        return result.status == 1 and result.stderr

    for path in ("identity", "log/CURRENT"):
        path = os.path.join(server.data, path)
        os.rename(path, path + ".away")
        text = wait_until(refusal, "a refusal")  # it looks every few milliseconds
        expect("directory was removed" in text, "the reason is not said", text)
        server.process.stderr.wait_line("data directory was removed")
        os.rename(path + ".away", path)
        wait_until(lambda: not refusal(), "produce to go on")

    def removed():  # the server makes and renames files meanwhile
        shutil.rmtree(server.data, ignore_errors=True)
        return not os.path.exists(server.data)

    server.produce("/b", "in memory")
    wait_until(removed, "the directory to be gone")
    wait_until(refusal, "a refusal")
    for _ in range(50):  # what could not be written into a table does not end it
        expect(refusal(), "accepted", server.process.stderr.text())
    expect_alarm_everywhere(server, "data_dir_removed")
    cluster = json.loads(server.weir("cluster", "status", "--output", "json").stdout)
    expect(not cluster["may_produce"] and cluster["why_not"], "it may produce", cluster)
    expect_equal([e["data"] for e in server.events("-n", "/a")], ["before"], "events")
    server.kill()


@test
def the_systemd_units_are_valid_and_hardened(_):
    if not shutil.which("systemd-analyze"):
        raise Skip("systemd-analyze is not installed")
    units = sorted(glob.glob(os.path.join(ROOT, "deploy", "systemd", "*.service")))
    names = [os.path.basename(unit) for unit in units]
    expected = "backup@ connect@ export@ link@ prepare@ project@ server server@".split()
    expect_equal(names, [f"weir-{name}.service" for name in expected])
    for unit in units:
        result = subprocess.run(
            ["systemd-analyze", "security", "--offline=true", "--no-pager", unit],
            capture_output=True, text=True, timeout=60, check=False,
        )  # fmt: skip
        match = re.search(r"Overall exposure level for \S+: ([0-9.]+)", result.stdout)
        expect(match, "no exposure level", result.stdout[-500:], result.stderr[-500:])
        limit = 1.2 if unit.endswith("prepare@.service") else 1.1  # only root can add a user
        expect(float(match.group(1)) <= limit, f"exposure {match.group(1)}, at most {limit}", unit)


if __name__ == "__main__":
    main()
