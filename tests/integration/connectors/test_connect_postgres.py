#!/usr/bin/env python3
"""Projections into a real PostgreSQL: values, misfits, logins, crashes, rivals and restores."""

import contextlib
import functools
import itertools
import json
import os
import pathlib
import shutil
import socket
import subprocess
from collections.abc import Iterator

from harness import link_tools
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.postgres_server import Postgres
from harness.weir_test import expect, expect_equal, free_port, main, slow_test, wait_until

BALANCES = """
namespaces: ['/accounts/*']
tables: [balances]
setup: CREATE TABLE balances (account text PRIMARY KEY, cents bigint NOT NULL CHECK (cents >= 0))
events:
  '*': >
    INSERT INTO balances VALUES (:namespace.2, :data.cents)
    ON CONFLICT (account) DO UPDATE SET cents = balances.cents + excluded.cents
"""
# Holds a transaction at a chosen step while a test has the advisory lock.
GATE = """
CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0
    AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END'
"""
ODD_TEXTS = [b"", b"\\N", b"\\.", b"a\tb\r\n\\.\n", b"'); DROP TABLE t; --", "é😀".encode()]
BINARY = [b"a\0b", b"\xff\\"]

servers = contextlib.ExitStack()


@functools.cache
def postgres() -> Postgres:
    return servers.enter_context(Postgres())


class Shop:
    """A node, a database, and a projection between them."""

    def __init__(self, folder: str, text: str = BALANCES) -> None:
        self.url = postgres().create_database()
        self.node = link_tools.start(folder, "node")
        self.file = pathlib.Path(folder, "balances.yaml")
        self.file.write_text(text, encoding="utf-8")
        self.project = ("project", str(self.file), "--to", self.url)
        self.copy = ("project", "-n", "/accounts/*", "--to", self.url)

    def sql(self, text: str) -> list[list[str]]:
        return postgres().sql(self.url, text)

    def wait_rows(self, text: str) -> None:
        wait_until(lambda: self.sql(text), text, WAIT_SECONDS)

    def deposit(self, *amounts: object, account: str = "a") -> list[str]:
        lines = [json.dumps({"cents": cents}) for cents in amounts]
        return self.node.produce_lines(f"/accounts/{account}", lines)

    def produce_bytes(self, data: bytes, *options: str) -> str:
        path = self.file.with_name("data")
        path.write_bytes(data)
        return self.node.produce("/accounts/a", options=("--file", str(path), *options))[0]

    def total(self) -> int:
        return int(self.sql("SELECT coalesce(sum(cents), 0) FROM balances")[0][0])

    def wait_applied(self, ids: list[str], name: str = "balances") -> None:
        self.wait_rows("SELECT 1 FROM pg_tables WHERE tablename = 'weir_progress'")
        self.wait_rows(
            f"SELECT 1 FROM weir_progress WHERE name = '{name}'"
            f" AND actor = substr('{ids[-1]}', 21) AND id >= '{ids[-1]}'"
        )

    def wait_blocked(self, count: int = 1) -> None:
        self.wait_rows(
            "SELECT 1 FROM pg_stat_activity WHERE datname = current_database()"
            f" AND wait_event_type = 'Lock' HAVING count(*) >= {count}"
        )

    @contextlib.contextmanager
    def holding(self, statement: str) -> Iterator[None]:
        session = postgres().session(self.url)
        session.popen.stdin.write(f"BEGIN; {statement}; SELECT 'held';\n".encode())
        session.stdout.wait_line("held", WAIT_SECONDS)
        yield
        session.kill()

    def expect_stop(self, words: str, *options: str) -> None:
        expect_words(once(self.node, *self.project, *options, status=1).stderr, words)


def expect_words(said: str, *all_words: str) -> None:
    for words in all_words:
        expect(words in said, f"it did not say {words!r}", said)


@slow_test
def the_ready_made_table_keeps_every_byte(folder: str) -> None:
    shop = Shop(folder)
    texts, note = [*ODD_TEXTS, b"\\\n" * 400_000], 'a\t"b"\\'
    ids = [shop.produce_bytes(data, "--attr", f"type={note}") for data in texts + BINARY]
    for _ in range(2):
        once(shop.node, *shop.copy, env={"PGCLIENTENCODING": "LATIN1"})
    rows = shop.sql(
        "SELECT convert_to(data, 'UTF8'), bytes, id, type, attributes ->> 'type'"
        " FROM weir_events WHERE time > now() - interval '1 hour' ORDER BY id"
    )
    expected = [[f"\\x{data.hex()}", ""] for data in texts]
    expected += [["", f"\\x{data.hex()}"] for data in BINARY]
    expect_equal(rows, [[*row, each, note, note] for row, each in zip(expected, ids)])


@slow_test
def parameters_keep_every_byte_and_digit(folder: str) -> None:
    text = """
    namespaces: ['/accounts/*']
    tables: [t]
    setup: CREATE TABLE t (id text, data text, bytes bytea, n numeric, b boolean, o jsonb)
    events:
      text: INSERT INTO t VALUES (:id, :data, :bytes)
      binary: INSERT INTO t VALUES (:id, NULL, :bytes)
      json: INSERT INTO t VALUES (:id, $$:id$$, :data.no, :data.n::numeric, :data.b, :data.o)
    """
    shop, digits = Shop(folder, text), "12345678901234567890.10"
    document = f'{{"n": {digits}, "b": true, "o": [1]}}'.encode()
    for kind, values in (("text", ODD_TEXTS), ("binary", BINARY), ("json", [document])):
        for data in values:
            shop.produce_bytes(data, "--attr", f"type={kind}")
    once(shop.node, *shop.project)
    expected = [[f"\\x{data.hex()}"] * 2 for data in ODD_TEXTS]
    expected += [["", f"\\x{data.hex()}"] for data in BINARY]
    rows = shop.sql("SELECT convert_to(data, 'UTF8'), bytes FROM t WHERE n IS NULL ORDER BY id")
    expect_equal(rows, expected)
    rows = shop.sql("SELECT data, n, o FROM t WHERE b AND bytes IS NULL")
    expect_equal(rows, [[":id", digits, "[1]"]])


@slow_test
def statements_with_large_answers_do_not_stall_the_pipeline(folder: str) -> None:
    shop = Shop(folder, BALANCES + "    RETURNING repeat(:data, 10)\n")
    shop.node.produce_lines("/accounts/a", [json.dumps({"cents": 1, "x": "x" * 4000})] * 1500)
    once(shop.node, *shop.project)
    expect_equal(shop.total(), 1500)


@slow_test
def misfits_are_named_and_skipped_only_on_request(folder: str) -> None:
    shop = Shop(folder)
    once(shop.node, *shop.project)
    shop.sql("""
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql
            AS $$BEGIN RAISE 'closed account' USING ERRCODE = 'ZZ001'; END$$;
        CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON balances INITIALLY DEFERRED
            FOR EACH ROW WHEN (new.account = 'closed') EXECUTE FUNCTION refuse()""")
    ids = shop.deposit(1) + shop.deposit("ten", 1, -1, 1, "1\0", 1, None)
    misfits = ids[1::2] + shop.deposit(100, account="closed")
    shop.deposit(1)
    expect_words(once(shop.node, *shop.project, status=1).stderr, misfits[0], '"ten"')
    expect_equal(shop.total(), 1)
    said = once(shop.node, *shop.project, "--on-misfit", "skip", status=8).stderr
    expect_words(said, *misfits, "check constraint", "NUL", "closed account", "5 skipped")
    expect_equal(shop.total(), 5)


@slow_test
def a_binary_attribute_in_place_of_a_number_is_a_misfit(folder: str) -> None:
    shop = Shop(folder, BALANCES.replace(":data.cents", ":attribute.cents"))
    for cents in {"base64": "/w=="}, "5":
        event = {"namespace": "/accounts/a", "data": "", "attributes": {"cents": cents}}
        shop.node.weir("produce", "--json", "-", stdin=json.dumps(event))
    once(shop.node, *shop.project, "--on-misfit", "skip", status=8)
    expect_equal(shop.total(), 5)


@slow_test
def a_row_that_copy_refuses_is_found_and_waited_for(folder: str) -> None:
    shop = Shop(folder)
    once(shop.node, *shop.copy)
    shop.sql("ALTER TABLE weir_events ADD CONSTRAINT lucky CHECK (data NOT LIKE '% 13}')")
    ids = shop.deposit(*range(10)) + shop.deposit(*range(10, 3000))
    follower = Connector(shop.node, *shop.copy)
    follower.wait_said(f"{ids[13]}.*lucky")
    expect_equal(shop.sql("SELECT count(*) FROM weir_events"), [["10"]])
    shop.sql("ALTER TABLE weir_events DROP CONSTRAINT lucky")
    shop.wait_applied(ids, "weir_events")
    expect_equal(shop.sql("SELECT count(*) FROM weir_events"), [["3000"]])
    follower.stop()


@slow_test
def a_fault_of_the_table_is_never_skipped(folder: str) -> None:
    shop = Shop(folder)
    once(shop.node, *shop.copy)
    shop.deposit(1)
    for change, words in (("DROP COLUMN bytes", "column"), ("RENAME TO other", "weir_events")):
        shop.sql(f"ALTER TABLE weir_events {change}")
        expect_words(once(shop.node, *shop.copy, "--on-misfit", "skip", status=1).stderr, words)


@slow_test
def a_rebuild_with_wrong_sql_destroys_nothing(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(1, 2)
    once(shop.node, *shop.project)
    for old, new, words in (
        ("excluded.cents", "excluded.cent", "does not exist"),
        (":data.cents", "'ten'", "invalid input"),
        (":namespace.2", "concat(:namespace.2)", "CAST"),
        (">= 0))", ">= 0)); COPY balances FROM STDIN", "COPY"),
    ):
        shop.file.write_text(BALANCES.replace(old, new))
        shop.expect_stop(words, "--rebuild", "--drop")
        expect_equal(shop.total(), 3)
    shop.file.write_text(BALANCES.replace(":data.cents", "10 * :data.cents"))
    shop.expect_stop("--rebuild")
    once(shop.node, *shop.project, "--rebuild")
    expect_equal(shop.total(), 30)


@slow_test
def each_event_counts_once_whichever_process_dies_at_whichever_step(folder: str) -> None:
    shop, total = Shop(folder), 0
    commands = (shop.project, shop.copy)
    for command in commands:
        once(shop.node, *command)
    shop.sql(GATE)
    steps = (
        (["weir_positions"], "IMMEDIATE"),
        (["balances", "weir_events"], "IMMEDIATE"),
        (["weir_positions"], "DEFERRED"),  # during COMMIT
    )
    followers = [Connector(shop.node, *command) for command in commands]
    for (tables, moment), victim in itertools.product(steps, (None, shop.node, postgres())):
        for table in tables:
            shop.sql(
                f"CREATE CONSTRAINT TRIGGER gate AFTER INSERT OR UPDATE ON {table}"
                f" INITIALLY {moment} FOR EACH ROW EXECUTE FUNCTION gate()"
            )
        with shop.holding("SELECT pg_advisory_lock(1)"):
            shop.deposit(*[1] * 49)
            shop.wait_blocked(2)
            if victim:
                victim.kill()
                victim.start()
            else:
                followers = [follower.again() for follower in followers]
        wait_until(shop.node.may_produce, "the node", WAIT_SECONDS)
        ids, total = shop.deposit(1), total + 50
        for name in ("balances", "weir_events"):
            shop.wait_applied(ids, name)
        expect_equal(shop.total(), total)
        expect_equal(shop.sql("SELECT count(*) FROM weir_events"), [[str(total)]])
        shop.sql("".join(f"DROP TRIGGER gate ON {table};" for table in tables))
    for follower in followers:
        follower.stop()


@slow_test
def a_second_process_stands_by_and_takes_over(folder: str) -> None:
    shop = Shop(folder)
    ids = shop.deposit(*[1] * 1500)
    with shop.holding("SELECT pg_advisory_lock(hashtext('weir_positions'))"):
        rivals = [Connector(shop.node, *shop.project) for _ in range(2)]
        shop.wait_blocked(2)
    standby = wait_until(
        lambda: [each for each in rivals if "standing by" in each.stderr.text()],
        "a process that stands by",
        WAIT_SECONDS,
    )[0]
    shop.wait_applied(ids)
    rivals.remove(standby)
    rivals[0].kill()
    shop.wait_applied(shop.deposit(1))
    expect_equal(shop.total(), 1501)
    standby.stop()


@slow_test
def a_restored_database_catches_up_and_a_restored_node_needs_a_rebuild(folder: str) -> None:
    shop, node_backup = Shop(folder), os.path.join(folder, "backup")
    follower = Connector(shop.node, *shop.project)
    shop.wait_applied(shop.deposit(1))
    database_backup = postgres().backup(shop.url)
    shop.node.weir("backup", node_backup)
    ids = shop.deposit(10)
    shop.wait_applied(ids)
    postgres().restore(shop.url, database_backup)
    shop.wait_applied(ids)
    expect_equal(shop.total(), 11)
    follower.stop()

    link_tools.restore(shop.node, node_backup)
    shop.expect_stop("--rebuild")
    once(shop.node, *shop.project, "--rebuild")
    expect_equal(shop.total(), 1)


@slow_test
def it_holds_events_for_a_policy_with_only_the_right_to_consume(folder: str) -> None:
    shop = Shop(folder)
    node = shop.node
    admin = {"WEIR_TOKEN": node.weir("access", "add", "admin", "--admin").lines[0]}
    reader = {"WEIR_TOKEN": node.weir("access", "add", "a", "--consume", "/accounts/**").lines[0]}
    once(node, *shop.project)
    backup = postgres().backup(shop.url)
    node.weir("retention", "set", "/accounts/*", "--done-by", "process.balances", "--yes")
    shop.deposit(1, 2)
    node.weir("access", "on", env=admin)
    once(node, *shop.project, env=reader)
    expect_equal(shop.total(), 3)
    expect_words(node.weir("followers", env=admin).stdout, "balances")
    wait_until(lambda: not link_tools.data(node, "/accounts/*", env=admin), "removal", WAIT_SECONDS)
    once(node, *shop.project, "--rebuild", env=reader, status=link_tools.GONE)
    expect_equal(shop.total(), 3)
    postgres().restore(shop.url, backup)
    once(node, *shop.project, env=reader, status=link_tools.GONE)


@slow_test
def a_lock_is_reported_and_a_signal_ends_each_wait(folder: str) -> None:
    shop = Shop(folder)
    once(shop.node, *shop.project)
    ids = shop.deposit(1)
    with shop.holding("LOCK balances"):
        patient = Connector(shop.node, *shop.project, env={"PGOPTIONS": "-c lock_timeout=1h"})
        shop.wait_blocked()
        patient.stop()
        follower = Connector(shop.node, *shop.project, env={"PGOPTIONS": "-c lock_timeout=50"})
        follower.wait_said("lock timeout")
    shop.wait_applied(ids)
    expect_equal(shop.total(), 1)
    follower.stop()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"postgresql://127.0.0.1:{silent.getsockname()[1]}/a?connect_timeout=1"
        follower = Connector(shop.node, *shop.project[:-1], url)
        follower.wait_said("did not answer")
        follower.stop()


@slow_test
def the_next_host_is_tried_and_commits_are_durable(folder: str) -> None:
    shop = Shop(folder, BALANCES.replace(":namespace.2", "current_setting('synchronous_commit')"))
    shop.deposit(1)
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full:
        with socket.create_connection(full.getsockname()):  # further ones get no answer
            hosts = f"@127.0.0.1:{free_port()},127.0.0.1:{full.getsockname()[1]},"
            env = {"PGOPTIONS": "-c synchronous_commit=off", "PGCONNECT_TIMEOUT": "3"}
            once(shop.node, *shop.project[:-1], shop.url.replace("@", hosts), env=env)
    expect_equal(shop.sql("SELECT account FROM balances"), [["on"]])


@slow_test
def a_host_that_accepts_the_connection_and_says_nothing_is_passed_over(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(1)
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        ports = (frozen.getsockname()[1], free_port(), postgres().port)
        hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
        url = shop.url.replace(f"127.0.0.1:{postgres().port}", hosts) + "?connect_timeout=2"
        once(shop.node, *shop.project[:-1], url)
        expect_equal(shop.total(), 1)

        shop.deposit(1)
        url = shop.url.replace(f"127.0.0.1:{postgres().port}", "")
        env = {"PGHOST": "127.0.0.1,localhost", "PGPORT": f"{ports[0]},{ports[2]}"}
        env |= {"PGHOSTADDR": "127.0.0.1,127.0.0.1", "PGCONNECT_TIMEOUT": "2"}
        once(shop.node, *shop.project[:-1], url, env=env)
        expect_equal(shop.total(), 2)
        said = once(shop.node, *shop.project[:-1], url + "x", env=env, status=1).stderr
        expect_words(said, f"port {ports[0]} did not answer", "does not exist")


@slow_test
def a_refused_login_stops_it_without_showing_the_password(folder: str) -> None:
    shop, file = Shop(folder), pathlib.Path(folder, "url")
    shop.sql("CREATE USER clerk PASSWORD 'sesame'; REVOKE CREATE ON SCHEMA public FROM PUBLIC")
    shop.deposit(1)
    file.touch(0o600)
    for login, suffix, words in (
        ("clerk", "", "no password"),
        ("clerk:sesame2", "", "authentication failed"),
        ("clerk:sesame%zz", "", "%25"),
        ("clerk:sesame", "x", "does not exist"),
        ("clerk:sesame", "?sslmode=maybe", "sslmode"),
        ("clerk:sesame", "", "permission denied"),
    ):
        file.write_text(shop.url.replace("weir@", f"{login}@") + suffix)
        said = once(shop.node, *shop.project[:-1], f"@{file}", status=1).stderr
        expect(words in said and "sesame" not in said, f"not just {words!r}", said)
    shop.sql("GRANT CREATE ON SCHEMA public TO clerk")
    once(shop.node, *shop.project[:-1], f"@{file}")
    expect_equal(shop.total(), 1)


@slow_test
def tls_checks_the_certificate(folder: str) -> None:
    shop, server = Shop(folder), postgres()
    shop.deposit(*range(5000))
    own, other = f"{server.data}/server", f"{folder}/other"
    for path in (own, other):
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
             "-nodes", "-subj", "/CN=127.0.0.1", "-keyout", f"{path}.key", "-out", f"{path}.crt"],
            check=True, capture_output=True,
        )  # fmt: skip
        for suffix in ("key", "crt"):
            shutil.chown(f"{path}.{suffix}", os.stat(server.data).st_uid)

    def copy(authority: str, status: int) -> str:
        url = f"{shop.url}?sslmode=verify-full&sslrootcert={authority}.crt"
        return once(shop.node, *shop.copy[:-1], url, status=status).stderr

    expect_words(copy(own, 1), "does not support SSL")
    server.stop()
    server.settings["ssl"] = "on"
    server.start()
    expect_words(copy(other, 1), "certificate verify failed")
    copy(own, 0)
    expect_equal(shop.sql("SELECT count(*) FROM weir_events"), [["5000"]])


if __name__ == "__main__":
    with servers:
        main()
