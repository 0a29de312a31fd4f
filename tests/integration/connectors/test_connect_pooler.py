#!/usr/bin/env python3
"""Projections and outboxes share PgBouncer's only session with each other and the application."""

import contextlib
import functools
import json
import pathlib

from harness import link_tools
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.pgbouncer_server import PgBouncer
from harness.postgres_server import Postgres
from harness.weir_test import expect, expect_equal, main, slow_test, wait_until

PROJECTION = """
namespaces: ['/{name}/*']
tables: [{name}]
setup: CREATE TABLE {name} (account text PRIMARY KEY, cents bigint NOT NULL CHECK (cents >= 0))
events:
  Doubled: UPDATE {name} SET cents = 2 * cents WHERE account = :namespace.2
  '*': >
    INSERT INTO {name} VALUES (:namespace.2, :data.cents)
    ON CONFLICT (account) DO UPDATE SET cents = {name}.cents + excluded.cents
"""
# Everything that a client can leave in a session. A PgBouncer that tracks statements has its own.
SESSION = """
SELECT name, setting FROM pg_settings WHERE name NOT LIKE 'plpgsql.%';
SELECT name FROM pg_prepared_statements WHERE name NOT LIKE 'PGBOUNCER%';
SELECT pg_listening_channels();
SELECT relname FROM pg_class WHERE relnamespace = pg_my_temp_schema();
SELECT proname FROM pg_proc WHERE pronamespace = pg_my_temp_schema();
SELECT objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid();
"""

servers = contextlib.ExitStack()


@functools.cache
def pooler() -> PgBouncer:
    postgres = servers.enter_context(Postgres({"default_transaction_isolation": "serializable"}))
    return servers.enter_context(PgBouncer(postgres))


class Shop:
    def __init__(self, folder: str) -> None:
        self.folder = pathlib.Path(folder)
        self.node = link_tools.start(folder, "node")
        self.direct_url = pooler().postgres.create_database()
        self.url = pooler().url(self.direct_url)
        self.session = self.sql(SESSION)
        self.outbox = ("connect", "shop", "--from", self.url)

    def sql(self, text: str) -> list[list[str]]:
        return pooler().postgres.sql(self.url + "?application_name=", text)

    def wait_rows(self, text: str, rows: list[list[str]]) -> None:
        sql = functools.partial(pooler().postgres.sql, self.direct_url)
        wait_until(lambda: sql(text) == rows, f"{text} gives {rows}", WAIT_SECONDS)

    def project(self, name: str) -> tuple[str, ...]:
        file = self.folder / f"{name}.yaml"
        file.write_text(PROJECTION.format(name=name))
        return ("project", str(file), "--to", self.url)

    def deposit(self, name: str, *amounts: object) -> None:
        self.node.produce_lines(f"/{name}/a", [json.dumps({"cents": each}) for each in amounts])

    def double(self, name: str) -> None:
        self.node.produce(f"/{name}/a", "{}", options=("--attr", "type=Doubled"))

    def insert(self, first: int, last: int) -> None:
        rows = f"SELECT '/orders', generate_series({first}, {last})"
        self.sql(f"INSERT INTO weir_outbox (namespace, data) {rows}")

    def expect_clean_session(self) -> None:
        expect_equal([row for row in self.sql(SESSION) if row not in self.session], [])


@slow_test
def connectors_and_their_copies_leave_nothing_in_the_session(folder: str) -> None:
    shop = Shop(folder)
    backend = shop.sql("SELECT pg_backend_pid()")
    table = ("project", "-n", "/small/*", "--to", shop.url)
    commands = [shop.project("small"), shop.project("large"), table, shop.outbox]
    for command in commands:
        once(shop.node, *command)
        shop.expect_clean_session()
    connectors = [Connector(shop.node, *command) for command in commands * 2]
    small = 0
    for turn in range(1, 4):
        shop.deposit("small", 1, 10)
        shop.deposit("large", *[7] * 1500)
        shop.double("small")
        shop.insert(100 * turn - 99, 100 * turn)
        small = 2 * (small + 11)
        shop.wait_rows(
            "SELECT small.cents, large.cents, (SELECT count(*) FROM weir_events) FROM small, large",
            [[str(small), str(10500 * turn), str(3 * turn)]],
        )
        shop.expect_clean_session()
    shop.wait_rows("SELECT 1 FROM weir_outbox WHERE sent_at IS NULL", [])
    expect_equal(link_tools.data(shop.node, "/orders"), [str(each) for each in range(1, 301)])
    expect_equal(shop.sql("SELECT pg_backend_pid()"), backend)
    for connector in connectors:
        connector.stop()
        expect("PostgreSQL" not in connector.stderr.text(), "a failure", connector.stderr.text())


@slow_test
def rebuilds_leave_nothing_in_the_session(folder: str) -> None:
    shop = Shop(folder)
    command = shop.project("small")
    shop.deposit("small", *[1] * 2500, -9999, 1)
    file = pathlib.Path(command[1])
    for bound, drop in ("0", ()), ("0", ()), ("-1", ("--drop",)):  # created, kept and replaced
        file.write_text(PROJECTION.format(name="small").replace(">= 0", f">= {bound}"))
        once(shop.node, *command, "--rebuild", *drop, status=1)
        shop.expect_clean_session()
        once(shop.node, *command, "--rebuild", *drop, "--on-misfit", "skip", status=8)
        shop.expect_clean_session()
        expect_equal(shop.sql("SELECT cents FROM small"), [["2501"]])
        expect_equal(shop.sql("SELECT relname FROM pg_class WHERE relpersistence = 't'"), [])


@slow_test
def refused_events_and_commits_leave_nothing_in_the_session(folder: str) -> None:
    shop = Shop(folder)
    table = ("project", "-n", "/small/*", "--to", shop.url)
    for command in (shop.project("small"), table):
        once(shop.node, *command)
    shop.sql("""
        ALTER TABLE weir_events ADD CHECK (data NOT LIKE '%ten%');
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no'; END$$;
        CREATE CONSTRAINT TRIGGER refuse AFTER UPDATE ON small INITIALLY DEFERRED
            FOR EACH ROW WHEN (new.cents > 1000) EXECUTE FUNCTION refuse()""")
    backend = shop.sql("SELECT pg_backend_pid()")
    shop.deposit("small", 1, "ten")
    shop.double("small")  # its statement is first sent after the failure
    shop.deposit("small", 5000, "1\0", 1)
    for command in (shop.project("small"), table):
        once(shop.node, *command, "--on-misfit", "skip", status=8)
        shop.expect_clean_session()
    expect_equal(
        shop.sql("SELECT cents, (SELECT count(*) FROM weir_events) FROM small"), [["3", "5"]]
    )
    expect_equal(shop.sql("SELECT pg_backend_pid()"), backend)

    shop.sql("ALTER TABLE small RENAME cents TO euros; CREATE TABLE mine (id int)")
    shop.deposit("small", 1)
    for command in (shop.project("small"), (*shop.outbox, "--table", "mine")):
        once(shop.node, *command, status=1)
        shop.expect_clean_session()


@slow_test
def a_kill_in_a_transaction_leaves_nothing_in_the_session(folder: str) -> None:
    shop = Shop(folder)
    waiting = "SELECT 1 FROM pg_locks WHERE NOT granted"
    for command, table in ((shop.project("small"), "small"), (shop.outbox, "weir_outboxes")):
        once(shop.node, *command)
        shop.deposit("small", 1)
        holder = pooler().postgres.session(shop.direct_url)
        holder.popen.stdin.write(f"BEGIN; LOCK {table} IN SHARE MODE; SELECT 'held';\n".encode())
        holder.stdout.wait_line("held", WAIT_SECONDS)
        connector = Connector(shop.node, *command)
        shop.wait_rows(waiting, [["1"]])
        connector.kill()
        holder.kill()
        shop.expect_clean_session()
    shop.insert(1, 1)
    for command in (shop.project("small"), shop.outbox):
        once(shop.node, *command)
    expect_equal(shop.sql("SELECT cents FROM small"), [["2"]])
    expect_equal(link_tools.data(shop.node, "/orders"), ["1"])


@slow_test
def a_rebuild_gets_the_new_types_of_its_columns(folder: str) -> None:
    shop = Shop(folder)
    command = shop.project("small")
    shop.deposit("small", 1)
    once(shop.node, *command)
    shop.deposit("small", 0.5)
    file = pathlib.Path(command[1])
    file.write_text(file.read_text().replace("bigint", "numeric"))
    once(shop.node, *command, "--rebuild", "--drop")
    expect_equal(shop.sql("SELECT cents FROM small"), [["1.5"]])
    shop.expect_clean_session()
    shop.deposit("small", "ten")
    once(shop.node, *command, "--rebuild", status=1)
    expect_equal(shop.sql("SELECT cents FROM small"), [["1.5"]])
    shop.expect_clean_session()


@slow_test
def a_login_that_the_pooler_refuses_is_not_repeated(folder: str) -> None:
    shop = Shop(folder)
    for url, words in (
        (shop.url.replace("weir@", "nobody@"), "authentication failed"),
        (shop.url + "?options=-cwork_mem%3D1MB", "ALTER ROLE"),
    ):
        said = once(shop.node, *shop.outbox[:-1], url, status=1).stderr
        expect(words in said, f"it did not say {words!r}", said)


@slow_test
def a_projection_is_stuck_while_the_pooler_has_no_server(folder: str) -> None:
    """PgBouncer keeps the connection, and lets a query wait for two minutes."""

    def wait_state(state: str) -> None:
        def has_state() -> bool:
            return any(row["state"] == state for row in shop.node.weir(*followers).json_lines())

        wait_until(has_state, f"the state {state}", WAIT_SECONDS)

    shop, followers = Shop(folder), ("followers", "-o", "json")
    once(shop.node, *shop.project("small"))
    connector = Connector(shop.node, *shop.project("small"))
    shop.deposit("small", 1)
    shop.wait_rows("SELECT cents FROM small", [["1"]])
    with contextlib.ExitStack() as outage:
        pooler().postgres.stop()
        outage.callback(pooler().postgres.start)
        shop.deposit("small", 5)
        wait_state("stuck")
    shop.wait_rows("SELECT cents FROM small", [["6"]])
    wait_state("ok")
    connector.stop()


if __name__ == "__main__":
    with servers:
        main()
