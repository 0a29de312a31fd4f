#!/usr/bin/env python3
"""Rebuilds that need a newer PostgreSQL than the distribution's."""

import functools
import pathlib

from harness import link_tools
from harness.connectors import WAIT_SECONDS, once
from harness.postgres_server import Postgres, postgres_18
from harness.projection_shop import servers
from harness.weir_test import expect_equal, main, slow_test, wait_until

SETTINGS = {"fsync": "off", "wal_level": "logical", "hot_standby_feedback": "on"}


@functools.cache
def programs() -> str:
    return servers.enter_context(postgres_18())


def write_file(folder: str, table: str, statement: str) -> str:
    path = pathlib.Path(folder, "log.yaml")
    text = f"namespaces: /log\ntables: log\nsetup: {table}\nevents:\n  '*': {statement}\n"
    path.write_text(text, encoding="utf-8")
    return str(path)


@slow_test
def a_subscriber_of_a_standby_gets_the_rebuilt_rows_once(folder: str) -> None:
    """The primary has no slot that would reveal the subscriber, and the table has no key."""
    node = link_tools.start(folder, "node")
    node.produce("/log", *map(str, range(100)))
    table = "CREATE TABLE log (body text)"
    file = write_file(folder, table, "INSERT INTO log VALUES (:data)")
    with Postgres(SETTINGS, programs()) as primary, Postgres(SETTINGS, programs()) as standby:
        url, replica = primary.create_database(), primary.create_database()
        once(node, "project", file, "--to", url)
        primary.sql(url, "CREATE PUBLICATION everything FOR ALL TABLES")
        primary.sql(replica, primary.run("pg_dump", "--schema-only", "--no-publications", url))
        primary.sql(replica, "INSERT INTO log SELECT generate_series(0, 99)")
        standby.follow(primary)
        source = standby.url(url.rpartition("/")[2])
        slot = standby.session(source)
        slot.popen.stdin.write(b"SELECT pg_create_logical_replication_slot('s', 'pgoutput');\n")

        def has_slot() -> bool:
            primary.sql(url, "SELECT pg_log_standby_snapshot()")
            return bool(slot.stdout.text())

        wait_until(has_slot, "the slot", WAIT_SECONDS)
        slot.kill()
        subscribe = f"CREATE SUBSCRIPTION s CONNECTION '{source}' PUBLICATION everything"
        primary.sql(replica, f"{subscribe} WITH (create_slot = false, copy_data = false)")

        once(node, "project", file, "--to", url, "--rebuild")
        primary.sql(url, "INSERT INTO log VALUES ('end')")
        has_end = functools.partial(primary.sql, replica, "SELECT 1 FROM log WHERE body = 'end'")
        wait_until(has_end, "the replica", WAIT_SECONDS)
        expect_equal(primary.sql(replica, "SELECT count(*) - 1 FROM log"), [["100"]])


@slow_test
def reading_ahead_leaves_buffers_for_the_copies(folder: str) -> None:
    """The table is larger than temp_buffers, and its updates make the rebuild compact its copy."""
    node = link_tools.start(folder, "node")
    node.produce("/log", "a", "b")
    table = "CREATE TABLE log (id int PRIMARY KEY, count int, body text)"
    statement = """INSERT INTO log SELECT generate_series(1, 30000), 1, repeat('x', 1000)
        ON CONFLICT (id) DO UPDATE SET count = log.count + 1"""
    file = write_file(folder, table, statement)
    with Postgres({"fsync": "off", "effective_io_concurrency": "200"}, programs()) as server:
        url = server.create_database()
        for options in (), ("--rebuild",), ("--rebuild", "--drop"):
            once(node, "project", file, "--to", url, *options)
            expect_equal(server.sql(url, "SELECT sum(count) FROM log"), [["60000"]])


if __name__ == "__main__":
    with servers:
        main()
