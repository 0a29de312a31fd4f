#!/usr/bin/env python3
"""The loop of outgoing connectors, through SQLite: misfits, removals, restores, rivals, kills."""

import os
import pathlib
import random
import shutil
import sqlite3
from contextlib import closing
from typing import Any

from harness.cluster import Cluster
from harness.connectors import WAIT_SECONDS, Connector, once, sqlite_rows
from harness.data_files import copy_data
from harness.link_tools import restore, start
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, test_seed
from harness.weir_test import wait_until

FAILED, CANNOT_CONNECT, SKIPPED, GONE = 1, 3, 8, 12

# The table has no key, so an event that is applied twice shows.
FILE = """
namespaces: ['{pattern}']
tables: [seen]
setup: CREATE TABLE seen (data text CHECK (data <> 'bad'))
events:
  '*': INSERT INTO seen VALUES (:data)
"""


class Projection:
    """Appends the data of each event to a table."""

    def __init__(self, folder: str, node: Server, database: str = "seen.db") -> None:
        self.node = node
        self.file = pathlib.Path(folder, "seen.yaml")
        self.path = os.path.join(folder, database)
        self.arguments = ("project", str(self.file), "--to", f"sqlite:{self.path}")
        self.define()

    def define(self, pattern: str = "/a/**") -> None:
        self.file.write_text(FILE.format(pattern=pattern), encoding="ascii")

    def once(self, *options: str, says: str = "", **more: Any) -> str:
        result = once(self.node, *self.arguments, *options, **more)
        expect(says in result.stderr, f"{says!r} is not said", result)
        return result.stderr

    def follow(self, *options: str) -> Connector:
        return Connector(self.node, *self.arguments, *options)

    def rows(self) -> list[str]:
        return [row[0] for row in sqlite_rows(self.path, "SELECT data FROM seen ORDER BY rowid")]

    def wait_for(self, *expected: str) -> None:
        wait_until(lambda: len(self.rows()) >= len(expected), "the rows", WAIT_SECONDS)
        expect_equal(self.rows(), list(expected))

    def follower(self) -> dict[str, Any]:
        (row,) = self.node.weir("followers", "--output", "json", status=None).json_lines()
        return row

    def lag(self) -> int:
        shown = self.node.weir("subscriptions", "show", "process.seen", "--output", "json")
        return shown.json_lines()[0]["lag_events"]

    def wait_state(self, state: str) -> None:
        wait_until(lambda: self.follower()["state"] == state, f"the state {state}", WAIT_SECONDS)


def projected(folder: str, node: Server) -> Projection:
    """A projection that has stored the event "one"."""
    projection = Projection(folder, node)
    node.produce("/a/1", "one")
    projection.once(says="1 stored, 0 ignored, 0 skipped")
    return projection


@test
def it_continues_with_a_token_and_leaves_positions_out(folder: str) -> None:
    node = Server(folder)
    projection = Projection(folder, node)
    projection.define("/**")
    node.produce("/.links/removed", "position")
    node.weir("rm", "-n", "/.links/removed", "--yes")
    node.produce("/a/1", "one")
    projection.once()
    node.produce("/.links/other", "position")
    projection.once(says="0 stored")
    expect_equal(projection.lag(), 0)

    node.produce("/a/1", "two")
    right, wrong = (
        {"WEIR_TOKEN": node.weir("access", "add", name, "--consume", pattern).lines[0]}
        for name, pattern in (("right", "/**"), ("wrong", "/b"))
    )
    node.weir("access", "on")
    projection.once(status=FAILED, says="token")
    projection.once(env=wrong, status=FAILED)
    projection.once(env=right)
    expect_equal(projection.rows(), ["one", "two"])


@test
def a_name_belongs_to_one_database(folder: str) -> None:
    node = Server(folder)
    first = projected(folder, node)
    second = Projection(folder, node, "other.db")
    second.once(status=FAILED, says="--name")
    expect_equal((first.follower()["state"], first.lag()), ("away", 0))
    second.once("--name", "other", says="1 stored")
    os.remove(first.path)
    first.once(says="1 stored")


@test
def a_misfit_is_named_and_skipped_only_on_request(folder: str) -> None:
    node = Server(folder)
    projection = Projection(folder, node)
    lines = ["bad" if i in (100, 101, 200, 299) else str(i) for i in range(300)]
    ids = node.produce_lines("/a/1", lines[:100]) + node.produce_lines("/a/1", lines[100:])
    projection.once(status=FAILED, says=f"event {ids[100]} of /a/1 was refused")
    expect_equal(projection.rows(), lines[:100])
    expect_equal((projection.follower()["state"], projection.lag()), ("stuck", 200))
    said = projection.once("--on-misfit", "skip", status=SKIPPED, says="196 stored, 0 ignored, 4")
    expect_equal([said.count(text) for text in ids], [int(line == "bad") for line in lines])
    projection.once(says="0 stored")
    expect_equal(projection.rows(), [line for line in lines if line != "bad"])


@test
def removed_events_stop_it_unless_it_fills_the_tables_anew(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    node.produce("/b", "other")
    node.weir("rm", "-n", "/a/1", "--yes")
    projection.once()  # it has missed nothing
    node.produce("/a/2", "two")
    projection.once()
    expect_equal((projection.rows(), projection.lag()), (["one", "two"], 0))

    node.produce("/a/3", "three")
    node.weir("rm", "-n", "/a/3", "--yes")
    for _ in range(2):
        projection.once(status=GONE, says="--on-gone continue")
    projection.once("--on-gone", "continue", says="gone; going on")
    projection.once()
    projection.once("--rebuild", says="has erased")
    expect_equal((projection.rows(), projection.lag()), (["two"], 0))

    node.produce("/a/4", "brief", options=("--ttl", "1s"))
    projection.once("--on-gone", "continue")
    rows = projection.rows()
    wait_until(lambda: not node.events("-n", "/a/4"), "the expiry", WAIT_SECONDS)
    projection.once("--rebuild", status=GONE, says="the tables stay")
    expect_equal((projection.rows(), projection.lag()), (rows, 0))
    Projection(folder, node, "late.db").once("--name", "late", status=GONE)
    projection.once("--rebuild", "--on-gone", "continue")
    expect_equal(projection.rows(), ["two"])


@test
def a_refused_start_leaves_the_bookmark_as_it_was(folder: str) -> None:
    node = Server(folder)
    projection = Projection(folder, node)
    wrong = FILE.format(pattern="/b").replace("CHECK", "CHEQUE")
    projection.file.write_text(wrong, encoding="ascii")
    for options in (), ("--rebuild",):
        projection.once(*options, status=FAILED, says="syntax error")
        expect_equal(node.weir("followers", "--output", "json", status=None).json_lines(), [])

    projection = projected(folder, node)
    node.produce("/a/1", "two", "three")
    projection.file.write_text(wrong, encoding="ascii")
    projection.once("--rebuild", "--drop", status=FAILED, says="syntax error")
    expect_equal(projection.lag(), 2)


@test
def a_failure_at_a_restart_shows_among_the_followers(folder: str) -> None:
    projection = projected(folder, Server(folder))
    projection.define("/b")
    projection.once(status=FAILED)
    expect("have changed" in str(projection.follower()), "no reason", projection.follower())


@test
def a_rebuild_stops_the_process_with_the_old_patterns(folder: str) -> None:
    node = Server(folder)
    old = projected(folder, node)
    old.once("--order", "stable", status=FAILED, says="--rebuild")
    running = old.follow()
    node.produce("/a/2", "two")
    old.wait_for("one", "two")
    os.mkdir(os.path.join(folder, "new"))
    new = Projection(os.path.join(folder, "new"), node, old.path)
    new.define("/a/2")
    new.once(status=FAILED, says="--rebuild")
    new.once("--rebuild")
    node.produce("/a/1", "three")
    running.expect_exit(FAILED, "have changed")
    expect_equal(new.rows(), ["two"])


@test
def a_restore_stops_it_only_if_it_is_ahead(folder: str) -> None:
    node = start(folder, "node")
    ahead = projected(folder, node)
    covered = Projection(folder, node, "covered.db")
    covered.once("--name", "covered")
    backup = os.path.join(folder, "backup")
    node.weir("backup", backup)
    node.produce("/b", "lost, but not among its events")
    covered.once("--name", "covered")
    running = ahead.follow()
    node.produce("/a/1", "lost")
    ahead.wait_for("one", "lost")
    restore(node, backup)
    running.expect_exit(FAILED, "another cluster")
    node.produce("/a/1", "new")

    covered.once("--name", "covered")
    expect_equal(covered.rows(), ["one", "new"])
    ahead.once(status=FAILED, says="--on-restore continue")
    ahead.once("--on-restore", "continue")
    ahead.once()
    expect_equal(ahead.rows(), ["one", "lost", "new"])

    ahead.node = start(folder, "foreign")
    ahead.once("--on-restore", "continue", status=FAILED, says="--rebuild")
    ahead.node.produce("/a/1", "foreign")
    ahead.once("--rebuild", status=FAILED, says="another cluster")
    expect_equal(ahead.rows(), ["one", "lost", "new"])
    ahead.once("--rebuild", "--on-gone", "continue")
    expect_equal(ahead.rows(), ["foreign"])


@test
def a_position_from_a_clone_stops_it_also_after_a_restart(folder: str) -> None:
    image = Server(folder)
    image.produce("/b", "image")
    image.stop(WAIT_SECONDS)
    low, high = (Server(os.path.join(folder, name), start=False) for name in ("low", "high"))
    for node in low, high:
        copy_data(image.data, node.data)
        node.start()
    projection = projected(folder, high)
    projection.node = low
    low.produce("/a/1", "low")
    projection.once(status=FAILED, says="--rebuild")
    low.restart()  # its ids are now above the position
    projection.once(status=FAILED, says="was ahead")
    projection.once("--rebuild")
    expect_equal(projection.rows(), ["low"])


@test
def only_a_follower_waits_for_the_node(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    node.kill()
    running = projection.follow()
    projection.once(status=CANNOT_CONNECT)
    running.wait_said("trying again")
    node.start()
    node.produce("/a/1", "two")
    projection.wait_for("one", "two")
    running.stop()
    expect_equal(running.stderr.text().count("refused"), 1, running.stderr.text())


@slow_test
def a_follower_is_stuck_at_a_misfit_until_it_fits(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    sqlite_rows(projection.path, "CREATE UNIQUE INDEX single ON seen (data)")
    ids = node.produce("/a/1", "two", "one", "three")
    running = projection.follow()
    projection.wait_state("stuck")
    expect(ids[1] in projection.follower()["reason"], "no id", projection.follower())
    sqlite_rows(projection.path, "DROP INDEX single")
    projection.wait_for("one", "two", "one", "three")
    projection.wait_state("ok")
    expect_equal(running.stderr.text().count(ids[1]), 1, running.stderr.text())


@slow_test
def a_wider_policy_stops_it_only_for_events_that_it_has_not_passed(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    node.produce("/b", "other")
    projection.once(says="0 stored")
    node.weir("retention", "set", "/**", "--age", "1s", "--yes")
    wait_until(lambda: not node.events(), "the removal", WAIT_SECONDS)
    projection.once(says="0 stored")

    node.produce("/b", "removed while it is stopped")  # the policy records only its pattern
    wait_until(lambda: not node.events(), "the removal", WAIT_SECONDS)
    projection.once(status=GONE, says="may be gone. Likely cause: a policy")


@slow_test
def removed_positions_and_other_namespaces_are_not_a_loss(folder: str) -> None:
    node = Server(folder)
    projection = Projection(folder, node)
    projection.define("/**")
    projection.once()
    for name in "/.links/site", "/.links/connect/a", "/.links/connect/b":
        node.produce(name, "position", options=("--expect", "0"))
        node.weir("rm", "-n", name, "--yes")
    node.produce("/a/1", "one")
    for options in (), ("--rebuild",):
        projection.once(*options, says="1 stored")

    projection.define()
    projection.once("--rebuild")
    for name in "/b", "/c":
        node.produce(name, "brief", options=("--ttl", "1s"))
    node.produce("/a/1", "two")
    wait_until(lambda: len(node.events()) == 2, "the expiry", WAIT_SECONDS)
    projection.once(says="1 stored")
    projection.once("--rebuild", says="2 stored")


@slow_test
def an_outage_at_a_restart_shows_among_the_followers(folder: str) -> None:
    projection = projected(folder, Server(folder))
    with closing(sqlite3.connect(projection.path)) as other:
        other.executescript("PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE")
        running = projection.follow()
        projection.wait_state("stuck")
        expect("locked" in projection.follower()["reason"], "no reason", projection.follower())
    projection.wait_state("ok")
    running.stop()


@slow_test
def done_by_removes_only_stored_events(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    backup = shutil.copy(projection.path, os.path.join(folder, "backup.db"))
    node.weir("retention", "set", "/a/**", "--done-by", "process.seen", "--yes")
    node.produce("/b", "other")
    node.produce("/a/1", "two")
    node.produce("/a/1", "bad", "three")
    projection.once(status=FAILED)
    wait_until(lambda: len(node.events("-n", "/a/**")) <= 2, "the removal", WAIT_SECONDS)
    running = projection.follow("--on-misfit", "skip")
    projection.wait_for("one", "two", "three")
    wait_until(lambda: not node.events("-n", "/a/**"), "the removal", WAIT_SECONDS)
    running.stop()
    projection.once(says="0 stored")
    shutil.copy(backup, projection.path)
    projection.once(status=GONE)


@slow_test
def an_idle_follower_refills_a_restored_database(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    backup = shutil.copy(projection.path, os.path.join(folder, "backup.db"))
    running = projection.follow()
    node.produce("/a/1", "two")
    projection.wait_for("one", "two")
    with closing(sqlite3.connect(backup)) as old, closing(sqlite3.connect(projection.path)) as live:
        old.backup(live)
    running.wait_said("has gone back")
    projection.wait_for("one", "two")


@slow_test
def a_standby_takes_over(folder: str) -> None:
    node = Server(folder)
    projection = projected(folder, node)
    rivals = [projection.follow(), projection.follow()]
    lines = ["one"]

    def find_standby() -> Connector | None:
        lines.append(str(len(lines)))
        node.produce("/a/1", lines[-1])
        return next((rival for rival in rivals if "standing by" in rival.stderr.text()), None)

    standby = wait_until(find_standby, "a standby", WAIT_SECONDS)
    rivals.remove(standby)
    rivals[0].kill()
    node.produce("/a/1", "last")
    projection.wait_for(*lines, "last")
    standby.wait_said("taking over")
    projection.once(says="0 stored")


@slow_test
def each_event_counts_once_despite_kills(folder: str) -> None:
    chance = random.Random(test_seed(1))
    node = Server(folder)
    projection = Projection(folder, node)
    rivals = [projection.follow(), projection.follow()]
    lines: list[str] = []
    for turn in range(30):
        more = [f"{turn}.{i}" for i in range(chance.randrange(1, 3000))]
        node.produce_lines(f"/a/{turn}", more)
        if turn % 10 == 5:
            node.kill()
            node.start()
        victim = chance.randrange(2)
        expect(rivals[victim].is_running(), "it has ended", rivals[victim].stderr.text())
        rivals[victim] = rivals[victim].again()
        if chance.randrange(2):
            wait_until(lambda: len(projection.rows()) > len(lines), "progress", WAIT_SECONDS)
        lines += more
    projection.once()
    expect(projection.rows() == lines, "the rows differ", len(projection.rows()), len(lines))


@slow_test
def it_goes_on_while_the_node_is_full(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node = Server(disk)
        projection = projected(folder, node)
        node.produce("/a/1", "two")
        fill_with_file(node, disk)
        projection.once()
        expect_equal((projection.rows(), projection.lag()), (["one", "two"], 0))


@slow_test
def it_changes_nodes_and_says_what_holds_it_back(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        hosts = ",".join(f"127.0.0.1:{cluster[number].port}" for number in (1, 2))
        arrival = Projection(folder, cluster[1])
        stable = Projection(folder, cluster[2], "stable.db")
        moving = arrival.follow("--host", hosts)
        waiting = stable.follow("--name", "stable", "--order", "stable")
        cluster[3].produce("/a/1", "one")
        for projection in arrival, stable:
            projection.wait_for("one")
        cluster[1].kill()
        cluster[2].produce("/a/1", "two")
        arrival.wait_for("one", "two")
        waiting.wait_said("stable order waits for actor 1")
        cluster[3].kill()
        moving.wait_said("may lack events")
        cluster[2].produce("/a/1", "three")
        arrival.wait_for("one", "two", "three")
        cluster[1].start()
        cluster[3].start()
        stable.wait_for("one", "two", "three")


if __name__ == "__main__":
    main()
