#!/usr/bin/env python3
"""Safe points: a reader of a projection's table never sees half a transfer."""

from __future__ import annotations

import contextlib
import json
import pathlib
import signal
import sqlite3
from http.client import HTTPConnection

from harness.backups import Relay
from harness.cluster import Cluster
from harness.connectors import WAIT_SECONDS, Connector, once, sqlite_rows
from harness.postgres_server import Postgres
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until
from harness.wire import R_PRODUCED, Connection, event

LEDGER = """\
namespaces: /accounts/*
tables: ledger
setup: CREATE TABLE ledger (cents bigint NOT NULL)
events:
  '*': INSERT INTO ledger VALUES (:data.cents)
"""
TOTALS = "count(*), coalesce(sum(cents), 0) FROM ledger"


def transfer(node: Server, size: int, times: int = 1, misfit: int | None = None) -> None:
    """Each produce has `size` entries, whose sum is 0 only if none is missing."""
    amounts = [None if i == misfit else 1 if i else 1 - size for i in range(size)]
    events = [event("/accounts/a", json.dumps({"cents": cents}).encode()) for cents in amounts]
    with Connection(node) as client:
        for _ in range(times):
            expect_equal(client.produce(*events, event("/receipts"))[0], R_PRODUCED)


class Ledger:
    """A projection into SQLite, which records the totals that each commit has left."""

    def __init__(self, folder: str, node: Server, text: str = LEDGER) -> None:
        file = pathlib.Path(folder, "ledger.yaml")
        file.write_text(text, encoding="utf-8")
        self.path = pathlib.Path(folder, "ledger.db")
        self.command = ("project", str(file), "--to", f"sqlite:{self.path}")
        once(node, *self.command)
        sqlite_rows(self.path, "CREATE TABLE commits (version PRIMARY KEY, entries, total)")
        # A transaction updates the position before any other row.
        sqlite_rows(
            self.path,
            "CREATE TRIGGER watch BEFORE UPDATE ON weir_positions BEGIN"
            f" INSERT OR IGNORE INTO commits SELECT old.version, {TOTALS}; END",
        )

    def count(self) -> int:
        [(count, total)] = sqlite_rows(self.path, f"SELECT {TOTALS}")
        expect_equal(total, 0, f"the sum of {count} entries")
        return int(count)

    def expect_whole(self, count: int, commits_min: int = 1) -> None:
        wait_until(lambda: self.count() == count, f"{count} entries", WAIT_SECONDS)
        commits = sqlite_rows(self.path, "SELECT DISTINCT entries, total FROM commits")
        expect(not any(total for _, total in commits), "a commit has half a transfer", commits)
        expect(len(commits) >= commits_min, "too few commits", commits)

    def is_locked(self) -> bool:
        with contextlib.closing(sqlite3.connect(self.path, 0)) as database:
            try:
                database.execute("BEGIN IMMEDIATE")
            except sqlite3.OperationalError:
                return True
        return False


@test
def a_backlog_is_committed_in_whole_transfers(folder: str) -> None:
    node = Server(folder)
    ledger = Ledger(folder, node)
    transfer(node, 701, 100)
    transfer(node, 40000)  # more than two batches
    expect("110100 stored" in once(node, *ledger.command).stderr.replace(",", ""), "a wrong count")
    ledger.expect_whole(110100, 4)


@test
def new_transactions_are_committed_whole(folder: str) -> None:
    node = Server(folder)
    ledger = Ledger(folder, node)
    follower = Connector(node, *ledger.command)
    transfer(node, 2)
    ledger.expect_whole(2)
    parts = "\n".join(
        json.dumps({"namespace": name, "expect": "any", "events": [{"data": data}] * 9000})
        for name, data in (("/accounts/b", '{"cents":-1}'), ("/accounts/c", '{"cents":1}'))
    )
    node.weir("transact", "-", stdin=parts)
    ledger.expect_whole(18002)
    follower.signal(signal.SIGSTOP)
    transfer(node, 3001, 60)  # more than its credit
    follower.signal(signal.SIGCONT)
    ledger.expect_whole(198062, 10)
    follower.stop()


@test
def a_stop_inside_a_transfer_leaves_none_of_it(folder: str) -> None:
    node = Server(folder)
    ledger = Ledger(folder, node)
    transfer(node, 60000)
    relay = Relay(node.port, 1 << 20, closes=False)
    follower = Connector(node, *ledger.command, "--host", relay.address)
    wait_until(lambda: relay.is_silent.is_set() and ledger.is_locked(), "an open transaction")
    follower.stop()
    expect_equal(ledger.count(), 0)
    once(node, *ledger.command)
    ledger.expect_whole(60000)


@test
def overlapping_transfers_stay_whole_over_a_change_of_node(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        ledger = Ledger(folder, cluster[1])
        for _ in range(2):
            cluster.proxy.part([1], [2], [3])
            for number, size in (1, 701), (2, 1009), (3, 1290):
                transfer(cluster[number], size, 10)
            cluster.proxy.heal()
            cluster.wait_equal()
        relay = Relay(cluster[1].port, 1 << 20, closes=True)
        hosts = f"{relay.address},127.0.0.1:{cluster[2].port}"
        follower = Connector(cluster[1], *ledger.command, "--host", hosts)
        ledger.expect_whole(60000, 2)
        expect(relay.is_silent.is_set(), "the connection was not cut")
        follower.stop()


@test
def a_refused_event_takes_back_only_its_own_transfer(folder: str) -> None:
    node = Server(folder)
    ledger = Ledger(folder, node)
    transfer(node, 101, 30)
    transfer(node, 20000, misfit=17000)
    transfer(node, 2)
    refused = node.events("-n", "/accounts/a")[3030 + 17000]["id"]
    said = once(node, *ledger.command, status=1).stderr
    expect(f"event {refused} of /accounts/a was refused" in said, "it is not named", said)
    ledger.expect_whole(3030)
    once(node, *ledger.command, "--on-misfit", "skip", status=8)
    expect_equal(sqlite_rows(ledger.path, f"SELECT {TOTALS}"), [(23031, -1)])


@test
def a_refused_commit_names_its_events(folder: str) -> None:
    node = Server(folder)
    text = LEDGER.replace("tables: ledger", "tables: [known, ledger]").replace(
        "NOT NULL)",
        "REFERENCES known DEFERRABLE INITIALLY DEFERRED);"
        " CREATE TABLE known (n PRIMARY KEY); INSERT INTO known VALUES (1), (-1)",
    )
    ledger = Ledger(folder, node, text)
    for size in 2, 2, 3, 2:
        transfer(node, size)
    ids = [entry["id"] for entry in node.events("-n", "/accounts/a")]
    said = once(node, *ledger.command, status=1).stderr
    expect(f"3 events from {ids[4]} to {ids[6]}" in said, "they are not named", said)
    ledger.expect_whole(4)


@test
def http_has_safe_marks_on_request(folder: str) -> None:
    node = Server(folder)
    transfer(node, 100, 3)

    def read(query: str, accept: str = "application/x-ndjson") -> tuple[int, list[int]]:
        with contextlib.closing(HTTPConnection("127.0.0.1", node.port, timeout=30)) as http:
            http.request("GET", f"/events/accounts/a{query}", headers={"Accept": accept})
            answer = http.getresponse()
            return answer.status, [i for i, line in enumerate(answer) if b'"mark":"safe"' in line]

    expect_equal(read(""), (200, []))
    expect_equal(read("?safe-points=1"), (200, [100, 201]))
    expect_equal(read("?safe-points=101"), (200, [200]))
    for other in "latest", "backwards":
        expect_equal(read(f"?safe-points=1&{other}"), (400, []))
    expect_equal(read("?safe-points=1", "text/event-stream"), (400, []))


@slow_test
def postgresql_commits_whole_transfers(folder: str) -> None:
    node = Server(folder)
    file = pathlib.Path(folder, "ledger.yaml")
    file.write_text(LEDGER, encoding="utf-8")
    transfer(node, 71, 100)
    transfer(node, 3500)
    transfer(node, 1500, misfit=1200)
    with Postgres() as postgres:
        url = postgres.create_database()
        once(node, "project", str(file), "--to", url, status=1)
        commits = postgres.sql(url, f"SELECT {TOTALS} GROUP BY xmin::text")
    expect(len(commits) > 5 and all(total == "0" for _, total in commits), "halves", commits)
    expect_equal(sum(int(count) for count, _ in commits), 10600)


if __name__ == "__main__":
    main()
