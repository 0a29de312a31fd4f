"""Runs `weir project` and `weir connect` in tests."""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
import signal
import sqlite3
from typing import Any

from harness.pages import Section
from harness.weir_test import CLI, Process, Result, Server, expect

WAIT_SECONDS = 60


class Connector(Process):
    """A started connector. Its arguments begin with "project" or "connect"."""

    def __init__(self, node: Server, *arguments: str, env: dict[str, str] | None = None) -> None:
        super().__init__([CLI, *arguments], env=node.client_env(env))
        self.node = node
        self.env = env

    def wait_said(self, pattern: str) -> re.Match[str]:
        return self.stderr.wait_line(pattern, WAIT_SECONDS)

    def expect_exit(self, status: int, words: str = "") -> None:
        actual = self.wait(WAIT_SECONDS)
        said = self.stderr.text()
        expect(actual == status, f"exit {actual} instead of {status}", said)
        expect(words in said, f"it did not say {words!r}", said)

    def stop(self) -> None:
        self.signal(signal.SIGTERM)
        self.expect_exit(128 + signal.SIGTERM)

    def again(self) -> Connector:
        """Kills this process, and starts another with the same arguments."""
        self.kill()
        return Connector(self.node, *self.arguments[1:], env=self.env)

    def peak_rss_bytes(self) -> int:
        status = pathlib.Path(f"/proc/{self.pid}/status").read_text(encoding="ascii")
        return int(status.partition("VmHWM:")[2].split()[0]) * 1024


def once(
    node: Server, *arguments: str, status: int | None = 0, env: dict[str, str] | None = None
) -> Result:
    """Runs a connector until it has caught up."""
    return node.weir(*arguments, "--once", status=status, env=env, seconds=WAIT_SECONDS)


def sqlite_rows(path: str | os.PathLike[str], sql: str) -> list[tuple[Any, ...]]:
    """Runs and commits a statement. There are no rows while the file or the table is missing."""
    if not os.path.exists(path):
        return []
    with contextlib.closing(sqlite3.connect(path, WAIT_SECONDS, isolation_level=None)) as database:
        try:
            return database.execute(sql).fetchall()
        except sqlite3.OperationalError as error:
            if "no such table" not in str(error):
                raise
            return []


def manual_section(
    heading: str, node: Server, places: dict[str, str], page: str = "connectors.md"
) -> Section:
    """A section of the manual, in whose commands the keys of `places` are replaced."""
    section = Section(page, heading, node.folder, {3000: node.port})
    for shown, actual in places.items():
        section.examples = [(line.replace(shown, actual), out) for line, out in section.examples]
    for line, _ in section.examples:
        hosts = set(re.findall(r"://(?:\w+@)?([\w.]*)", line))
        expect(hosts <= {"127.0.0.1"}, "the example names a host that is not the test's", line)
    return section
