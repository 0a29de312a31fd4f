#!/usr/bin/env python3
"""A projection's file, its parameters and its tables."""

from __future__ import annotations

import contextlib
import datetime
import json
import pathlib
import sqlite3
from typing import Any

from harness.connectors import WAIT_SECONDS, Connector, once, sqlite_rows
from harness.postgres_server import Postgres
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

BALANCES = """\
namespaces: ['/accounts/*']
tables: [balances]
setup: CREATE TABLE balances (account text PRIMARY KEY, cents bigint NOT NULL)
events:
  Deposited: >
    INSERT INTO balances VALUES (:namespace.2, :data.cents)
    ON CONFLICT (account) DO UPDATE SET cents = balances.cents + excluded.cents
  Closed: DELETE FROM balances WHERE account = :namespace.2
"""


class Shop:
    """A node, a projection's file and its database."""

    def __init__(self, folder: str, text: str = BALANCES) -> None:
        self.node = Server(folder)
        self.file = pathlib.Path(folder, "shop.yaml")
        self.database = pathlib.Path(folder, "shop.db")
        self.target = ("--to", f"sqlite:{self.database}")
        self.write(text)

    def write(self, text: str) -> None:
        self.file.write_bytes(text.encode(errors="surrogateescape"))

    def produce(self, *events: dict[str, Any]) -> list[str]:
        lines = "\n".join(json.dumps({"namespace": "/accounts/a", **event}) for event in events)
        return self.node.weir("produce", "--json", "-", stdin=lines).lines

    def deposit(self, cents: int) -> str:
        return self.produce({"data": {"cents": cents}, "attributes": {"type": "Deposited"}})[0]

    def project(self, *options: str, status: int = 0, says: str = "") -> str:
        said = once(self.node, "project", str(self.file), *self.target, *options, status=status)
        expect(says in said.stderr, f"it did not say {says!r}", said)
        return said.stderr

    def follow(self, *options: str) -> Connector:
        return Connector(self.node, "project", str(self.file), *self.target, *options)

    def rows(self, sql: str = "SELECT * FROM balances") -> list[tuple[Any, ...]]:
        return sqlite_rows(self.database, sql)

    def has(self, event_id: str) -> bool:
        where = f"name = 'shop' AND actor = substr('{event_id}', 21) AND id >= '{event_id}'"
        return bool(self.rows(f"SELECT 1 FROM weir_progress WHERE {where}"))

    def wait_for(self, event_id: str) -> None:
        wait_until(lambda: self.has(event_id), "the write is in the tables", WAIT_SECONDS)


def inserting(*expressions: str) -> str:
    """A file that inserts a row into `seen` for each event."""
    columns = ", ".join(f"c{i}" for i in range(len(expressions)))
    return (
        f"namespaces: /accounts/*\ntables: seen\nsetup: CREATE TABLE seen ({columns})\n"
        f"events:\n  '*': |\n    INSERT INTO seen VALUES ({', '.join(expressions)})\n"
    )


@test
def the_ready_made_table_takes_any_event(folder: str) -> None:
    shop = Shop(folder)
    [first] = shop.produce({"data": "é'", "attributes": {"type": "T", "nul": "\0"}})
    options = ("--parent", first, "--attr", "a=1", "--attr", "b=", "--attr", "a=2")
    shop.node.produce("/accounts/a", "", options=options)
    shop.produce({"data_base64": "/w=="}, {"data": "a\0"})
    shop.node.produce("/accounts/b", "x", options=("--expect", "0"))
    once(shop.node, "project", "-n", "/accounts/*", "--table", "order", *shop.target)
    expect_equal(
        shop.rows('SELECT number, type, parent, attributes, data, bytes FROM "order" ORDER BY id'),
        [
            (None, "T", None, '{"type":"T","nul":{"base64":"AA=="}}', "é'", None),
            (None, None, first, '{"a":["1","2"],"b":""}', "", None),
            (None, None, None, None, None, b"\xff"),
            (None, None, None, None, None, b"a\0"),
            (1, None, None, None, "x", None),
        ],
    )
    expect_equal(
        shop.rows('SELECT id, namespace, time FROM "order" ORDER BY id'),
        [(e["id"], e["namespace"], e["timestamp"]) for e in shop.node.events("-n", "/accounts/*")],
    )


@test
def parameters_have_the_values_of_the_event(folder: str) -> None:
    shop = Shop(folder)
    data = (
        '{"big":9007199254740993,"real":-1.5e2,"yes":true,"no":false,"none":null,"empty":"",'
        '"list":[1.10,{"odd.key":"it\'s; :id\\n"}],"gr\\u00f6\\u00dfe":1,"0":2,"two":1,"two":2}'
    )
    attributes = {"type": "T", "a-b": "c", "raw": {"base64": "/w=="}}
    [event_id] = shop.produce({"data": data, "attributes": attributes})
    time = shop.node.events("-n", "/accounts/*")[0]["timestamp"]
    seconds = datetime.datetime.fromisoformat(time.replace("Z", "+00:00")).timestamp()
    values = {
        ":id": event_id,
        ":parent": None,
        ":time": time,
        ":time_ms": round(seconds * 1000),
        ":type": "T",
        ":namespace.1": "accounts",
        ":namespace.2": "a",
        ":namespace.3": None,
        ":data": data,
        ":bytes": data.encode(),
        ":data.big": 9007199254740993,
        ":data.real": -150.0,
        ":data.yes": 1,
        ":data.no": 0,
        ":data.none": None,
        ":data.empty": "",
        ":data.list": '[1.10,{"odd.key":"it\'s; :id\\n"}]',
        ':data.list.1."odd.key"': "it's; :id\n",
        ":data.list.2": None,
        ":data.list.key": None,
        ":data.big.deeper": None,
        ":data.größe": 1,
        ":data.0": 2,
        ":data.two-1": 1,
        ':attribute."a-b"': "c",
        ":attribute.raw": b"\xff",
        ":attribute.absent": None,
        "'it''s :id; -- ?'": "it's :id; -- ?",
        "/* :no; ' */ 7 -- :no; '\n    ": 7,
        '(SELECT [:a] + `:b` FROM (SELECT 1 AS ":a", 2 AS ":b"))': 3,
    }
    shop.write(inserting(*values))
    shop.project()
    expect_equal(dict(zip(values, shop.rows("SELECT * FROM seen")[0])), values)


@test
def types_choose_statements_and_a_rebuild_resets_all_objects(folder: str) -> None:
    text = """\
namespaces: ['/accounts/*']
tables: [steps, '"Order"', total]
setup: |
  CREATE TABLE IF NOT EXISTS steps (step);
  CREATE TABLE "Order" (weight);
  CREATE VIEW total AS SELECT sum(weight) FROM "Order";
  CREATE TRIGGER weigh AFTER INSERT ON steps BEGIN
    INSERT INTO "Order" SELECT CASE new.step WHEN 1 THEN 100 ELSE 1 END;
  END;
events:
  '*': INSERT INTO steps VALUES (:type)
  List: &both
    - INSERT INTO steps VALUES (1); INSERT INTO steps VALUES (2);
    - INSERT INTO steps VALUES (3)
  Alias: *both
  Ignored: []
"""
    shop = Shop(folder, text)
    types = ("List", "Ignored", "Other", "Alias")
    shop.produce(*({"data": "", "attributes": {"type": name}} for name in types), {"data": ""})
    for options in (), ("--rebuild",), ("--rebuild", "--drop"):
        shop.project(*options, says="4 stored, 1 ignored")
        steps = [step for step, in shop.rows("SELECT * FROM steps")]
        expect_equal(steps, [1, 2, 3, "Other", 1, 2, 3, None])
        expect_equal(shop.rows("SELECT * FROM total"), [(206,)])


@test
def only_a_change_of_meaning_needs_a_rebuild(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(5)
    shop.produce({"data": "not JSON, and without a type"})
    shop.project(says="1 stored, 1 ignored")
    # Later versions must compute the same, or every projection would need a rebuild.
    # This is the hash with the rule for dots of format 5. The recorded releases have the other.
    expect_equal(shop.rows("SELECT definition FROM weir_positions"), [("62a7a04d4dc4fb1b",)])
    lines = BALANCES.replace(">", "|").replace(".cents)", ".cents ) -- why").splitlines()
    shop.write("\ufeff" + "\r\n".join(lines[:4] + lines[7:] + lines[4:7]))
    shop.project(says="0 stored")
    for old, new in ("Closed", "Ended"), ("bigint", "int"), ("/*", "/**"), (":data", "-:data"):
        shop.write(BALANCES.replace(old, new))
        shop.project(status=1, says="--rebuild")
    shop.project("--rebuild")
    expect_equal(shop.rows(), [("a", -5)])
    shop.write(BALANCES.replace("/*", "/+"))
    shop.project("--rebuild", says="+ is not a wildcard")


@test
def a_mistake_in_the_file_is_named_and_destroys_nothing(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(5)
    shop.project()
    for old, new, words in (
        (BALANCES, "", ":1: expected the keys"),
        ("['/accounts/*']", "/a/*, /b/*", ":1: write the patterns as a list"),
        ("tables:", "table:", ":2: unknown key 'table'"),
        ("tables: [balances]", "", "'tables' is missing"),
        ("[balances]", "a, b", ":2: 'a, b' is not the name"),
        ("[balances]", "[other]", ":3: add 'balances' to 'tables'"),
        ("[balances]", "[balances, other]", "does not create the table other"),
        ("NOT NULL", "DEFAULT :id", ":3: 'setup' runs without an event"),
        ("NOT NULL", "NOT NIL", "shop.yaml:3: "),
        ("Closed", "Deposited", ":8: not valid YAML"),
        ("Closed", "Closed:\n  Ended", ":8: 'Closed' needs a text"),
        ("Closed", "Closed\xa0", ":8: this line has a no-break space"),
        ("Closed", "Ferm\udce9", ":8: this line is not UTF-8"),
        ("  Closed", "---\n  Closed", "second YAML document"),
        ("DELETE FROM balances WHERE account = :namespace.2", "*absent", "not valid YAML"),
        (".cents)", ".cents) -- why", "would hide all SQL after it"),
        ("DELETE", "SELECT 1; /**/ commit; DELETE", ":8: weir begins and ends"),
        ("= :namespace.2", "= :namespace.0", ":8: unknown parameter :namespace.0"),
        ("= :namespace.2", "= $1", ":8: write parameters with a colon"),
        ("= :namespace.2", "= :1", ":8: write parameters with a colon"),
        ("= :namespace.2", "= 'a", ":8: a quote or a comment"),
        ("WHERE account", "WHERE acount", "no such column: acount"),
    ):
        shop.write(BALANCES.replace(old, new))
        shop.project("--rebuild", "--drop", status=1, says=words)
    shop.write(BALANCES)
    shop.project(says="0 stored")
    expect_equal(shop.rows(), [("a", 5)])


@test
def tables_of_others_are_left_alone(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(5)
    shop.project()
    shop.project("--name", "other", "--rebuild", status=1, says="belongs to the projection shop")
    expect("other" not in shop.node.weir("followers").stdout, "it left a bookmark")
    shop.rows("DELETE FROM weir_positions")
    shop.project(status=1, says="the table balances exists")
    shop.project("--rebuild")
    expect_equal(shop.rows(), [("a", 5)])


@test
def a_rebuild_drops_no_table_of_the_application(folder: str) -> None:
    shop = Shop(folder)
    shop.project()
    shop.rows("CREATE TABLE users AS SELECT 'ann'")
    shop.write(BALANCES.replace("balances", "users"))
    for options in (), ("--drop",):
        shop.project("--rebuild", *options, status=1, says="did not create")
    expect_equal(shop.rows("SELECT * FROM users"), [("ann",)])


@test
def a_rebuild_deletes_no_rows_through_a_foreign_key(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(5)
    shop.project()
    shop.rows("CREATE TABLE notes (account REFERENCES Balances ON DELETE CASCADE)")
    shop.rows("INSERT INTO notes VALUES ('a')")
    shop.project("--rebuild", status=1, says="notes has a foreign key")
    expect_equal(shop.rows("SELECT * FROM notes"), [("a",)])


@test
def a_process_rebuilds_only_once(folder: str) -> None:
    shop = Shop(folder)
    follower = shop.follow("--rebuild")
    shop.wait_for(shop.deposit(5))
    shop.node.weir("rm", "-n", "/accounts/a", "--yes")
    shop.rows("DELETE FROM weir_positions")
    shop.deposit(1)
    follower.expect_exit(1, "the table balances exists")
    expect_equal(shop.rows(), [("a", 5)])


@test
def a_skipped_event_leaves_none_of_its_statements(folder: str) -> None:
    text = """\
namespaces: /accounts/*
tables: [known, seen]
setup:
  - CREATE TABLE known (n PRIMARY KEY); INSERT INTO known VALUES (1), (2)
  - CREATE TABLE seen (n NOT NULL REFERENCES known DEFERRABLE INITIALLY DEFERRED)
events:
  '*':
    - INSERT INTO seen SELECT 1 WHERE :data NOT NULL
    - INSERT OR ROLLBACK INTO seen VALUES (json(:data.n) + 0)
"""
    shop = Shop(folder, text)
    misfits = {
        "not JSON": {"data": '{"n":2} x'},
        "is not JSON": {"data": " "},
        "not UTF-8": {"data_base64": "/w=="},
        "surrogate": {"data": '{"n":"\\ud800"}'},
        "NOT NULL": {"data": "{}"},
        "malformed JSON": {"data": {"n": "{"}},
        "FOREIGN KEY": {"data": {"n": 3}},
    }
    ids = shop.produce({"data": {"n": 2}}, *misfits.values(), {"data": {"n": 2}})
    said = shop.project("--on-misfit", "skip", status=8, says="2 stored, 0 ignored, 7 skipped")
    for event_id, words in zip(ids[1:], misfits):
        expect(any(event_id in line and words in line for line in said.splitlines()), words, said)
    expect_equal(shop.rows("SELECT * FROM seen"), [(1,), (2,), (1,), (2,)])


@test
def a_dropped_table_is_not_a_reason_to_skip_events(folder: str) -> None:
    shop = Shop(folder)
    follower = shop.follow("--on-misfit", "skip")
    shop.wait_for(shop.deposit(5))
    shop.rows("DROP TABLE balances")
    event_id = shop.deposit(1)
    follower.expect_exit(1, "no such table")
    expect(not shop.has(event_id), "the position has passed the event")
    shop.project(status=1, says="--rebuild")


@test
def a_removed_file_is_made_again(folder: str) -> None:
    shop = Shop(folder)
    follower = shop.follow()
    shop.wait_for(shop.deposit(5))
    shop.database.unlink()
    shop.wait_for(shop.deposit(1))
    expect_equal(shop.rows(), [("a", 6)])
    follower.stop()


@test
def a_replaced_file_gets_no_pages_of_the_old_one(folder: str) -> None:
    shop = Shop(folder)
    shop.deposit(5)
    shop.project()
    backup = shop.database.with_name("backup.db")
    backup.write_bytes(shop.database.read_bytes())
    sqlite_rows(backup, "INSERT INTO balances VALUES ('backup', 0)")
    follower = shop.follow()
    shop.wait_for(shop.deposit(1))
    backup.replace(shop.database)
    event_id = shop.deposit(1)
    follower.wait_said("removed or replaced")
    shop.wait_for(event_id)
    expect_equal(shop.rows(), [("a", 7), ("backup", 0)])
    follower.stop()


@test
def an_unusable_database_is_refused(folder: str) -> None:
    shop = Shop(folder)
    for path, words in (
        (f"{folder}/absent/shop.db", "No such file"),
        (shop.file, "not a database"),
        (":memory:", "needs a file"),
    ):
        shop.target = ("--to", f"sqlite:{path}")
        shop.project(status=1, says=words)


@slow_test
def it_waits_for_a_writer_but_not_for_a_reader(folder: str) -> None:
    shop = Shop(folder)
    shop.project()
    follower = shop.follow()
    with contextlib.closing(sqlite3.connect(shop.database, WAIT_SECONDS)) as other:
        other.executescript("BEGIN; SELECT * FROM balances")
        shop.wait_for(shop.deposit(5))
        other.rollback()
        other.execute("BEGIN IMMEDIATE")
        event_id = shop.deposit(1)
        follower.wait_said("database is locked")
    shop.wait_for(event_id)
    expect_equal(shop.rows(), [("a", 6)])
    follower.stop()


@slow_test
def the_syntax_of_postgresql_is_left_alone(folder: str) -> None:
    text = r"""
namespaces: /accounts/*
tables: [shop."Seen", latest, frozen]
setup: |
  CREATE SCHEMA IF NOT EXISTS shop;
  CREATE TABLE shop."Seen" (a text, b text, c int[], d boolean, e numeric);
  CREATE OR REPLACE VIEW latest AS TABLE shop."Seen";
  CREATE MATERIALIZED VIEW frozen AS TABLE latest;
  CREATE OR REPLACE FUNCTION one() RETURNS int BEGIN ATOMIC SELECT 1; END;
  DO $$ BEGIN PERFORM ':no'; END $$
events:
  Deposited: |
    INSERT INTO shop."Seen" VALUES (E'\':no;', $a$ $$:no $1$a$, /* /* :no */ :no */
      (ARRAY[one(), :time_ms::bigint * 0, 3])[1:2], :data::jsonb ? 'cents', :data.cents)
"""
    with Postgres() as postgres:
        shop = Shop(folder, text)
        shop.deposit(10**30 + 1)
        url = postgres.create_database()
        shop.target = ("--to", url)
        for options in (), ("--rebuild", "--drop"):
            shop.project(*options)
            row = ["':no;", " $$:no $1", "{1,0}", "t", str(10**30 + 1)]
            expect_equal(postgres.sql(url, "TABLE latest"), [row])


@test
def skipped_events_are_counted_across_runs_until_a_rebuild(folder: str) -> None:
    shop, skip = Shop(folder), ("--on-misfit", "skip")
    shop.node.options = ["--follower-timeout=1s"]

    def row() -> dict[str, Any]:
        found: dict[str, Any] = shop.node.weir("followers", "-o", "json").json_lines()[0]
        return found

    for skipped in 2, 4:
        shop.produce(*[{"data": {}, "attributes": {"type": "Deposited"}}] * 2)
        shop.project(*skip, status=8)
        shop.node.restart()
        wait_until(lambda: row()["state"] == "failing", "the state failing", WAIT_SECONDS)
        expect_equal(row()["skipped"], skipped)
    shop.deposit(1)
    shop.project(*skip)
    expect_equal((row()["state"], row()["skipped"]), ("away", 4))
    expect("  skipped 4 events" in shop.node.weir("followers").lines, "no count for people")
    shop.write(BALANCES.replace(":data.cents", "1"))
    shop.project("--rebuild")
    expect_equal(row()["skipped"], 0)


if __name__ == "__main__":
    main()
