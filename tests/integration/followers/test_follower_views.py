#!/usr/bin/env python3
"""`weir followers`, `weir top`, and the parked jobs in `weir subscriptions list`."""

import contextlib
import json
import os
import re
import signal
import subprocess
import termios
from collections.abc import Iterator

from harness.cluster import Member, wait_for_one_cluster
from harness.http_requests import ask, post
from harness.weir_test import (
    CLI,
    ENVIRONMENT,
    SERVER,
    SLOWNESS,
    Output,
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
)

LEAVES_SCREEN = "\x1b[?1049l"


def park_a_job(server: Server) -> None:
    server.produce("/jobs", "x")
    options = ("-n", "/jobs", "--attempts", "1", "--stop-when-empty")
    server.weir("exec", "--subscription", "mail", *options, "--", "false")


def stall_a_link(server: Server, reason: str) -> None:
    ask(server, "PUT", "/subscriptions/link.shop?namespace=/jobs", status=201)
    post(server, "/followers/link.shop/report", json.dumps({"reason": reason}), status=200)


class Top:
    """`weir top` in a terminal of 24 rows."""

    def __init__(self, server: Server) -> None:
        self.keyboard, self.terminal = os.openpty()
        termios.tcsetwinsize(self.terminal, (24, 80))
        self.mode = termios.tcgetattr(self.terminal)
        self.process = subprocess.Popen(
            [CLI, "top", "--every", "100ms"],
            stdin=self.terminal,
            stdout=self.terminal,
            env={**ENVIRONMENT, **server.client_env(), "TERM": "xterm", "NO_COLOR": "1"},
        )
        self.output = Output(os.fdopen(self.keyboard, "rb"))

    def pages(self) -> list[str]:
        pages = self.output.text().split("\x1b[1;1H\x1b[K")[1:]
        return [re.sub(r"\x1b\[\d+;1H\x1b\[K", "\n", page) for page in pages]

    @contextlib.contextmanager
    def showing(self, pattern: str) -> Iterator[None]:
        """Waits for a matching page that was drawn during the block or after it."""
        seen = len(self.pages())
        yield
        self.output.wait(
            lambda: any(re.search(pattern, page, re.M) for page in self.pages()[seen:]), pattern, 40
        )

    def wait_for(self, pattern: str) -> None:
        with self.showing(pattern):
            pass

    def expect_end(self, status: int) -> None:
        expect_equal(self.process.wait(10 * SLOWNESS), status, "exit status")
        self.output.wait(lambda: self.output.text().endswith(LEAVES_SCREEN), "the normal screen")
        expect_equal(termios.tcgetattr(self.terminal), self.mode, "the terminal's mode")

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.terminal)


@test
def the_list_begins_with_trouble_and_the_check_fails_for_it(folder: str) -> None:
    server = Server(folder)
    server.weir("followers", "--check", status=5)
    idle = [f"a{number:04}" for number in range(1010)]  # more than one page
    for name in idle:
        ask(server, "PUT", f"/subscriptions/{name}?namespace=/other", status=201)
    park_a_job(server)
    server.weir("followers", "--check")
    stall_a_link(server, "no route \x1b[2J\u202e")
    lines = server.weir("followers", "--check", status=1).lines
    expect_equal(lines[1].split()[:3], ["link", "stuck", "1"], "the first row")
    expect(lines[2].startswith("  no route") and lines[2].isprintable(), "the reason", lines[2])
    expect_equal(lines[3].split()[-2:], ["1", "mail"], "the second row")
    rows = server.weir("followers", "--output", "json").json_lines()
    expect_equal([row["name"] for row in rows], ["link.shop", "mail", *idle], "names")
    over_http = ask(server, "GET", "/followers?after=b").json()["followers"]
    times = {"lag_ms": 0, "heard_ago_ms": 0}
    expect_equal([row | times for row in rows[:2]], [row | times for row in over_http], "rows")


@test
def parked_jobs_are_listed_after_their_worker_has_gone(folder: str) -> None:
    server = Server(folder)
    park_a_job(server)
    server.restart()
    expect_equal(server.weir("subscriptions", "list").lines[1].split()[-2:], ["1", "mail"])
    server.weir("subscriptions", "replay", "mail")
    expect_equal(server.weir("subscriptions", "list").lines[1].split()[-2:], ["0", "mail"])
    expect_equal(len(server.weir("followers").lines), 2, "lines, without the replay's progress")


@test
def top_prints_one_page_for_a_monitor_or_the_nodes_user(folder: str) -> None:
    server = Server(folder)
    stall_a_link(server, "no route")
    monitor = server.weir("access", "add", "m", "--monitor").lines[0]
    reader = server.weir("access", "add", "r", "--read", "/jobs", "-q").stdout.strip()
    server.weir("access", "on")
    for env in ({}, {"WEIR_TOKEN": monitor}):
        page = server.weir("top", "--every", "100ms", env=env).stdout
        expect(re.search(r"^\* +1 +up +\d+ +\d+ ", page, re.M), "no rates", page)
        expect("1 stalled" in page and "\n  no route\n" in page and "\x1b" not in page, page)
    refused = server.weir("top", env={"WEIR_TOKEN": reader}, status=1)
    expect("monitor" in refused.stderr, "no remedy", refused)


@test
def top_says_what_to_do_after_a_restore(folder: str) -> None:
    old, new = (Member(os.path.join(folder, name)) for name in ("old", "new"))
    old.start_with().produce("/a", "1")
    old.weir("backup", f"{folder}/backup", "--socket", f"{old.data}/socket")
    path = {"PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"]}
    run_weir("restore", f"{folder}/backup", "--data-dir", new.data, env=path, seconds=60)
    with contextlib.closing(Top(old)) as top:
        top.wait_for(r" 1 +up ")
        old.kill()
        new.port = old.port
        new.start_with()
        top.wait_for(r"(?s)restart\s+the\s+client.*restored")


@test
def top_follows_rates_and_outages(folder: str) -> None:
    first, second = (Member(os.path.join(folder, name)) for name in "ab")
    first.start_with()
    second.start_with(first)
    wait_for_one_cluster(first, second)
    with contextlib.closing(Top(first)) as top:
        top.wait_for(r"^ +2 +up +0 ")
        with top.showing(r"^ +2 +up +[1-9]\d+ "):
            second.produce_lines("/a", ["x"] * 2000)
        second.kill()
        top.wait_for(r"^ +2 +missing +- +- ")
        first.stop()
        top.wait_for("^OUT OF DATE")
        first.start()
        top.wait_for(r"\ACluster")
        first.process.signal(signal.SIGSTOP)
        os.write(top.keyboard, b"q")
        top.expect_end(0)
        first.kill()


@test
def top_fits_the_window_and_restores_it_after_a_signal(folder: str) -> None:
    server = Server(folder)
    stall_a_link(server, "word " * 20 + "end")
    with contextlib.closing(Top(server)) as top:
        top.wait_for("^  (word ){5}end")
        width = len(server.weir("followers").lines[1])
        for columns, ending in (width - 1, rf"\x1b\[\d+;{width - 1}H>\n"), (width, r"\n"):
            termios.tcsetwinsize(top.terminal, (24, columns))
            top.wait_for(rf"link\.shop{ending}")
        termios.tcsetwinsize(top.terminal, (5, 80))
        top.wait_for(r"\A(.*\n){4}q: quit +\(\d+ more lines")
        top.process.terminate()
        top.expect_end(128 + signal.SIGTERM)


if __name__ == "__main__":
    main()
