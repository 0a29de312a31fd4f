#!/usr/bin/env python3
"""Rebuilds, changes, erasures and restores of a projection, in SQLite and PostgreSQL."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable

from harness import link_tools
from harness.connectors import WAIT_SECONDS, Connector
from harness.projection_shop import (
    FAILED,
    FILE,
    GONE,
    SETUP,
    SKIPPED,
    TABLE,
    TOTAL,
    PostgresShop,
    Shop,
    servers,
)
from harness.terminal import answer_on_terminal
from harness.weir_test import expect, expect_equal, main, slow_test, test, wait_until

USAGE = 2
WITH_NAMES = FILE.replace("NOT NULL)", "NOT NULL, name text)") + (
    "  Named: UPDATE balances SET name = :data WHERE account = :namespace.2\n"
    "  Erased: DELETE FROM balances WHERE account = :namespace.2\n"
)


def in_both(check: Callable[[Shop], None]) -> None:
    """Registers the check as a quick test with SQLite, and a slow one with PostgreSQL."""
    for register, kind, name in (test, Shop, "sqlite"), (slow_test, PostgresShop, "postgresql"):

        def run(folder: str, kind: type[Shop] = kind) -> None:
            check(kind(folder))

        run.__name__ = f"{check.__name__}_in_{name}"
        register(run)


def deploy(shop: Shop) -> None:
    """The total is 100 from here on, and only the whole history adds up to it."""
    shop.move(ann=60)
    shop.emit("Moved", *((f"n{i // 2 % 9}", {"cents": 1 - i % 2 * 2}) for i in range(4000)))
    shop.move(bob=40)
    shop.project()
    shop.grant()
    shop.sql("CREATE INDEX rich ON balances (cents);\nCREATE VIEW total AS " + TOTAL)


@in_both
def a_year_of_a_projection(shop: Shop) -> None:
    def named() -> list[str]:
        return [row for row in shop.rows() if not row.startswith("n")]

    deploy(shop)
    backup = shop.path + ".weir-backup"
    with shop.watching("100"):
        follower = shop.follow()
        shop.emit("Named", ("ann", "Ann"))
        shop.wait_for(shop.move(ann=-5, eve=5))

        # A new column and two new types. The running process keeps the file that it has read.
        shop.write(WITH_NAMES)
        shop.node.restart()
        wait_until(shop.node.may_produce, "the node", WAIT_SECONDS)
        shop.wait_for(shop.move(eve=-5, ann=5))
        shop.sql("ALTER TABLE balances ADD COLUMN name text")
        shop.project("--accept-changes", says=("lack", "type Named"))
        shop.emit("Named", ("eve", "Eve"))
        follower.expect_exit(FAILED, "have changed")
        follower = shop.follow()
        shop.wait_for(shop.emit("Named", ("bob", "Bob")))
        expect_equal(named(), ["ann 60", "bob 40 Bob", "eve 0 Eve"])

        # An erasure, and a rebuild beside the running process.
        shop.wait_for(shop.emit("Erased", ("eve", "")))
        shop.node.weir("rm", "-n", "/accounts/eve", "--yes")
        expect_equal(named(), ["ann 60", "bob 40 Bob"])
        shop.project("--rebuild", says=("has erased",))
        shop.wait_for(shop.move(ann=-1, bob=1))
        expect_equal(named(), ["ann 59 Ann", "bob 41 Bob"])
        follower.stop()

        # A rebuild that fails at the last events.
        shop.write(WITH_NAMES.replace(":data.cents", "nullif(CAST(:data.cents AS bigint), 40)"))
        shop.project("--rebuild", status=FAILED, says=("/accounts/bob was refused",))
        shop.write(WITH_NAMES)

        # A restore loses a transfer.
        shop.node.weir("backup", backup)
        shop.move(ann=-9, bob=9)
        shop.project()
        link_tools.restore(shop.node, backup)
        shop.project(status=FAILED, says=("Use --rebuild", "counts an event twice"))
        follower = shop.follow("--rebuild")
        follower.wait_said("the tables are rebuilt")
        expect_equal(named(), ["ann 59 Ann", "bob 41 Bob"])
        shop.wait_for(shop.move(ann=-9, bob=9))
        follower.stop()
    expect_equal(named(), ["ann 50 Ann", "bob 50 Bob"])
    expect_equal(shop.sql("SELECT * FROM total;\nDROP INDEX rich"), [["100"]])


@in_both
def an_interrupted_rebuild_changes_nothing(shop: Shop) -> None:
    deploy(shop)
    shop.sql("DROP VIEW total;\nDROP INDEX rich")
    shop.emit("Refused", ("ann", ""))
    shop.emit("Gate", ("ann", ""))
    shop.project()
    before = shop.state()
    held = FILE.replace("/*", "/**") + "  Refused: INSERT INTO balances VALUES ('x', NULL)\n"
    held += f"  Gate: {shop.GATE}\n"
    changed = held.replace("NOT NULL)", "NOT NULL CHECK (cents < 999))")
    for text, options in (held, ("--rebuild",)), (changed, ("--rebuild", "--drop")):
        shop.write(text)
        shop.project(*options, status=FAILED, says=("stay as they are", "0 stored"))
        for end in Connector.stop, Connector.kill:
            with shop.gate():
                rebuild = shop.follow(*options, "--on-misfit", "skip")
                rebuild.wait_said("; skipped")
                if "--drop" in options and isinstance(shop, PostgresShop):
                    rebuild.wait_said("readers of the tables wait")
                else:
                    expect_equal(shop.state(), before, "during the rebuild")
                end(rebuild)
            expect_equal(shop.state(), before)
    shop.write(FILE)
    shop.project(says=("0 stored",))
    expect_equal(shop.node.weir("followers", "-o", "json").json_lines()[0]["skipped"], 0)


@in_both
def a_rebuild_skips_only_the_refused_events(shop: Shop) -> None:
    shop.write(
        FILE.replace("[balances]", "[balances, notes]").replace(
            "events:",
            "  CREATE TABLE notes (account text REFERENCES balances INITIALLY DEFERRED)\n"
            "events:\n  Noted: INSERT INTO notes VALUES (:namespace.2)",
        ).replace("INITIALLY", "DEFERRABLE INITIALLY")
    )  # fmt: skip
    shop.emit("Moved", *[("ann", {"cents": 1})] * 2500)
    refused = shop.move(ann=1, bob=None, eve=2)[1], shop.emit("Noted", ("x", ""), ("ann", ""))[0]
    shop.emit("Moved", *[("ann", {"cents": 1})] * 2500)
    for _ in range(2):
        shop.project("--rebuild", "--on-misfit", "skip", status=SKIPPED, says=refused)
        expect_equal(shop.rows(), ["ann 5001", "eve 2"])
        expect_equal(shop.sql("SELECT * FROM notes"), [["ann"]])
    expect_equal(shop.node.weir("followers", "-o", "json").json_lines()[0]["skipped"], 2)


@in_both
def a_rebuild_says_what_has_changed_and_only_drop_replaces_tables(shop: Shop) -> None:
    def expect_refusal(*options: str, says: tuple[str, ...]) -> None:
        before = shop.state()
        shop.project("--rebuild", "--yes", *options, status=FAILED, says=says)
        expect_equal(shop.state(), before)

    deploy(shop)
    shop.write(WITH_NAMES)
    expect_refusal(says=("'setup' has changed", "--accept-changes", "--drop"))
    shop.sql("ALTER TABLE balances ADD COLUMN note text")
    expect_refusal(says=("'setup' and the columns have changed",))
    shop.write(FILE)
    expect_refusal(says=("shop: the columns have changed",))
    shop.write(WITH_NAMES)
    expect_refusal("--drop", says=("because the view total",))
    view = f"  CREATE VIEW total AS {TOTAL}\nevents:"
    shop.write(WITH_NAMES.replace("[balances]", "[balances, total]").replace("events:", view))
    expect_refusal("--drop", says=("did not create it",))
    shop.sql("DROP VIEW total;\nCREATE TABLE notes (account text REFERENCES balances)")
    expect_refusal("--drop", says=("notes has a foreign key",))
    shop.sql("DROP TABLE notes")
    shop.project("--drop", status=USAGE, says=("--drop needs --rebuild",))
    for rebuild in [shop.follow("--rebuild", "--drop", "--once") for _ in range(2)]:
        rebuild.expect_exit(0)
    expect_equal(shop.sql(f"{TOTAL} WHERE name IS NULL UNION SELECT * FROM total"), [["100"]])
    shop.sql("ALTER TABLE balances ADD note text;\nCREATE INDEX rich ON balances (cents)")


@in_both
def a_table_of_a_migration_is_refilled_but_never_dropped(shop: Shop) -> None:
    shop.move(ann=5)
    shop.project()
    notes = "CREATE TABLE notes (note text)"
    text = FILE.replace("[balances]", "[balances, notes]").replace("events:", f"  {notes}\nevents:")
    shop.write(text)
    shop.project("--rebuild", "--accept-changes", status=FAILED, says=("notes does not exist",))
    shop.sql(f"{notes};\nINSERT INTO notes VALUES ('mine')")
    shop.project("--rebuild", "--drop", status=FAILED, says=("did not create it",))
    arguments = shop.arguments("--rebuild", "--accept-changes", "--once")
    for answer, status, rows in (b"n\n", FAILED, [["mine"]]), (b"y\n", 0, []):
        expect_equal(answer_on_terminal(shop.node.client_env(), answer, arguments)[0], status)
        expect_equal(shop.sql("SELECT * FROM notes"), rows)
    shop.project("--rebuild", "--drop", status=FAILED, says=("cannot drop notes",))
    shop.sql("DROP TABLE notes")
    shop.project("--rebuild", "--drop")
    expect_equal((shop.rows(), shop.sql("SELECT * FROM notes")), (["ann 5"], []))


@in_both
def an_accepted_view_of_a_migration_is_never_dropped(shop: Shop) -> None:
    shop.move(ann=5)
    shop.project()
    shop.sql(f"CREATE VIEW total AS {TOTAL} WHERE account <> 'ann'")
    view = f"  CREATE VIEW total AS {TOTAL}\nevents:"
    shop.write(FILE.replace("[balances]", "[balances, total]").replace("events:", view))
    shop.project("--accept-changes")
    shop.project("--rebuild", "--drop", status=FAILED, says=("cannot drop total",))


@in_both
def an_accepted_setup_needs_no_second_acceptance(shop: Shop) -> None:
    shop.move(ann=5)
    shop.project()
    index = "CREATE INDEX rich ON balances (cents)"
    shop.sql(index)
    indexed = FILE.replace("events:", f"  {index}\nevents:")
    shop.write(indexed)
    shop.project("--accept-changes")
    shop.write(indexed.replace(":data.cents", "2 * :data.cents"))
    shop.project("--rebuild")
    expect_equal(shop.rows(), ["ann 10"])


@in_both
def kept_tables_get_their_seeds_and_first_ids_again(shop: Shop) -> None:
    shop.write(f"""\
namespaces: /accounts/*
tables: [balances, entries]
setup: |
  {TABLE};
  CREATE TABLE entries (id {shop.SERIAL}, account text REFERENCES balances,
    CHECK (CAST(id AS text) <> ')'));
  INSERT INTO balances VALUES ('bank', 7)
events:
  Moved:
    - UPDATE balances SET cents = cents + :data.cents
    - INSERT INTO entries (account) VALUES ('bank')
""")
    shop.emit("Moved", *[("ann", {"cents": 1})] * 5000)
    shop.project()
    shop.sql("CREATE INDEX added ON entries (account)")
    shop.project("--rebuild")
    expect_equal(shop.rows(), ["bank 5007"])
    expect_equal(
        shop.sql("SELECT min(id), max(id) FROM entries;\nDROP INDEX added"), [["1", "5000"]]
    )


@in_both
def a_table_that_a_query_fills_needs_drop(shop: Shop) -> None:
    query = "  CREATE TABLE rates AS SELECT 7 AS rate\nevents:"
    shop.write(FILE.replace("[balances]", "[balances, rates]").replace("events:", query))
    for options, status in ((), 0), (("--rebuild",), FAILED), (("--rebuild", "--drop"), 0):
        shop.project(*options, status=status, says=("shop.yaml:", "--drop") if status else ())
        expect_equal(shop.sql("SELECT * FROM rates"), [["7"]])


@in_both
def tables_that_forbid_deleting_need_drop(shop: Shop) -> None:
    shop.write(FILE.replace("events:", f"  {shop.GUARD}\nevents:"))
    shop.move(ann=5)
    shop.project()
    shop.sql("UPDATE balances SET cents = 0")
    shop.project("--rebuild", "--yes", status=FAILED, says=("cannot be emptied", "add --drop"))
    expect_equal(shop.rows(), ["ann 0"])
    shop.project("--rebuild", "--drop")
    expect_equal(shop.rows(), ["ann 5"])


@in_both
def tables_of_version_1_1_0_are_kept_too(shop: Shop) -> None:
    deploy(shop)
    shop.sql("DROP TABLE weir_definitions")
    shop.project("--rebuild")
    shop.sql("DROP TABLE weir_definitions")
    shop.write(WITH_NAMES)
    shop.project("--rebuild", status=FAILED, says=("'setup' may have changed",))
    shop.write(FILE.replace(":data.cents", "2 * :data.cents"))
    shop.project("--rebuild", "--accept-changes")
    expect_equal(shop.sql("SELECT * FROM total;\nDROP INDEX rich"), [["200"]])


@in_both
def a_migration_tool_may_make_the_tables(shop: Shop) -> None:
    shop.write(FILE.replace(SETUP, ""))
    shop.move(ann=5)
    shop.project(status=FAILED, says=("balances does not exist",))
    shop.sql(f"{TABLE};\nINSERT INTO balances VALUES ('old', 1)")
    shop.project(status=FAILED, says=("balances has rows",))
    shop.project("--rebuild", status=FAILED, says=("the rows of balances", "--yes"))
    expect_equal((shop.rows(), shop.node.weir("followers", "-o", "json").lines), (["old 1"], []))
    shop.project("--rebuild", "--yes")
    shop.sql("CREATE INDEX added ON balances (cents);\nUPDATE balances SET cents = 0")
    shop.project("--rebuild")
    expect_equal(shop.rows(), ["ann 5"])

    shop.sql("CREATE TABLE notes (account text REFERENCES balances ON DELETE CASCADE)")
    shop.project("--rebuild", status=FAILED, says=("notes has a foreign key",))
    shop.sql("DELETE FROM weir_positions;\nDELETE FROM weir_tables;\nDELETE FROM balances")
    shop.project()
    expect_equal(shop.sql("SELECT * FROM balances;\nDROP INDEX added"), [["ann", "5"]])


@in_both
def accepted_changes_apply_to_later_events_and_are_named(shop: Shop) -> None:
    shop.move(ann=5)
    shop.node.produce("/cards/bob", '{"cents":1}', options=("--attr", "type=Moved"))
    shop.project()
    before = shop.state()
    changed = WITH_NAMES.replace(":data.cents", "10 * :data.cents").replace("*']", "*', /cards/*]")
    shop.write(changed)
    shop.project(status=FAILED, says=("--accept-changes",))
    shop.project("--accept-changes", status=FAILED, says=("alter the tables first",))
    expect_equal(shop.state(), before)
    shop.sql("ALTER TABLE balances ADD COLUMN name text")
    shop.node.produce("/cards/bob", '{"cents":2}', options=("--attr", "type=Moved"))
    lacks = (
        "keep what the old statements made of earlier events of the type Moved",
        "lack what the new statements would make of earlier events of the type Named",
        "'setup' has changed",
        "earlier events of /cards/* are left out",
    )
    shop.project("--accept-changes", says=lacks)
    expect("accepted" not in shop.project("--accept-changes"), "it accepted the same file twice")
    expect_equal(shop.rows(), ["ann 5", "bob 20"])
    shown = shop.node.weir("subscriptions", "show", "process.shop", "-o", "json").json_lines()
    expect_equal(sorted(shown[0]["patterns"]), ["/accounts/*", "/cards/*"])


@test
def erasures_pass_but_hide_no_other_loss(folder: str) -> None:
    shop = Shop(folder)
    shop.move(ann=1, **{f"c{i}": 5 for i in range(70)})  # a notice merges 64 losses
    for i in range(70):
        shop.node.weir("rm", "-n", f"/accounts/c{i}", "--yes")
    for options in (), ("--rebuild",):
        shop.project(*options, says=("has erased",))
        expect_equal(shop.rows(), ["ann 1"])
    shop.move(bob=2)
    shop.move(bob=3)
    shop.project()
    shop.node.weir("retention", "set", "/accounts/*", "--last", "1", "--yes")
    wait_until(lambda: len(shop.node.events("-n", "/accounts/bob")) == 1, "a removal", WAIT_SECONDS)
    shop.project("--rebuild", status=GONE, says=("the tables stay", "a policy"))
    expect_equal(shop.rows(), ["ann 1", "bob 5"])
    shop.url += ".new"
    shop.project("--name", "new", status=GONE)


@test
def a_refused_rebuild_names_the_loss_that_does_not_pass(folder: str) -> None:
    shop = Shop(folder)
    shop.move(ann=1, bob=2, eve=3)
    shop.move(bob=4)
    shop.node.weir("rm", "-n", "/accounts/ann", "--yes")
    shop.node.weir("retention", "set", "/accounts/bob", "--last", "1", "--yes")
    wait_until(lambda: len(shop.node.events("-n", "/accounts/bob")) == 1, "a removal", WAIT_SECONDS)
    shop.node.weir("rm", "-n", "/accounts/eve", "--yes")
    shop.project("--rebuild", status=GONE, says=("/accounts/bob",))


@test
def a_clean_up_is_no_erasure(folder: str) -> None:
    shop = Shop(folder)
    shop.move(eve=1, zoe=2, **{f"c{i}": 0 for i in range(70)})  # more than one page of names
    [newest] = shop.move(zoe=3)
    shop.project()
    shop.node.weir("rm", "-n", "/accounts/eve", "--yes")
    shop.node.weir("rm", "-n", "/accounts/zoe", "--before", newest, "--yes")
    shop.project("--rebuild", status=GONE, says=("/accounts/zoe", "the tables stay"))
    expect_equal(shop.sql(TOTAL), [["6"]])
    shop.project("--rebuild", "--on-gone", "continue")
    expect_equal(shop.sql(TOTAL), [["3"]])
    shop.url += ".new"
    for _ in range(2):
        shop.project("--name", "new", status=GONE, says=("/accounts/zoe",))
    shop.node.weir("rm", "-n", "/accounts/zoe", "--yes")
    shop.project("--name", "new", says=("has erased",))


@in_both
def a_rebuild_names_the_tables_that_it_would_fill_twice(shop: Shop) -> None:
    counting = FILE + "  Counted: UPDATE counts SET n = n + 1\n"
    shop.sql("CREATE TABLE counts AS SELECT 0 AS n;\nCREATE TABLE audit (cents bigint)")
    shop.write(counting)
    shop.emit("Counted", ("ann", ""))
    shop.move(ann=1)
    shop.project()
    body = "BEGIN INSERT INTO audit VALUES (1); END"
    if isinstance(shop, PostgresShop):
        body = body.replace("END", "RETURN NULL; END")
        shop.sql(f"CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS '{body}'")
        body = "EXECUTE FUNCTION note()"
    for action in "INSERT", "DELETE":
        shop.sql(f"CREATE TRIGGER on_{action} AFTER {action} ON balances FOR EACH ROW {body}")
    for text in counting, counting.replace(SETUP, ""):
        shop.write(text)
        shop.project("--rebuild", status=FAILED, says=("the table counts", "add it to 'tables'"))
        expect_equal(shop.sql("SELECT n FROM counts"), [["1"]])
    said = shop.project("--rebuild", "--yes", says=("the table counts", "the table audit"))
    expect_equal(said.count("warning"), 2, said)
    shop.write(FILE.replace(SETUP, ""))
    shop.project("--rebuild", says=("the table audit",))


@in_both
def a_rebuild_accepts_a_setup_without_running_it(shop: Shop) -> None:
    both = "--accept-changes", "--rebuild"
    shop.move(ann=1)
    shop.project()
    before = shop.state()
    shop.write(WITH_NAMES)
    shop.project(*both, status=FAILED, says=("alter the tables first",))
    expect_equal(shop.state(), before)
    shop.write(FILE.replace("NOT NULL)", "NOT NULL, name text DEFAULT 'x')"))
    shop.sql("ALTER TABLE balances ADD name text DEFAULT 'x';\nCREATE INDEX i ON balances (name)")
    shop.project(*both, says=("was not run",))
    expect_equal(shop.sql("SELECT * FROM balances;\nDROP INDEX i"), [["ann", "1", "x"]])


@test
def an_erasure_of_unread_events_advises_a_rebuild(folder: str) -> None:
    shop = Shop(folder)
    shop.write(WITH_NAMES)
    shop.move(ann=1, eve=2)
    shop.project()
    shop.emit("Erased", ("eve", ""))
    shop.node.weir("rm", "-n", "/accounts/eve", "--yes")
    shop.project(status=GONE, says=("use --rebuild",))
    shop.project("--rebuild")
    expect_equal(shop.rows(), ["ann 1"])


@test
def the_advice_about_a_refused_and_then_erased_event_works(folder: str) -> None:
    shop = Shop(folder)
    shop.move(ann=1)
    shop.project()
    [refused] = shop.move(ann=None)
    shop.move(ann=2)
    shop.project(status=FAILED, says=("--accept-changes", "--on-misfit skip"))
    shop.node.weir("rm", refused, "--yes")
    for options in (), ("--rebuild",):
        said = shop.project(*options, status=GONE, says=("--on-gone continue",))
        expect("use --rebuild" not in said, "it advises a rebuild that fails", said)
        shop.project(*options, "--on-gone", "continue")
        expect_equal(shop.rows(), ["ann 3"])


@test
def a_service_that_a_changed_file_ends_is_stuck_until_its_restart(folder: str) -> None:
    def state() -> str:
        return str(shop.node.weir("followers", "-o", "json").json_lines()[0]["state"])

    shop = Shop(folder)
    shop.project()
    service = shop.follow()
    shop.wait_for(shop.move(ann=1))
    shop.write(FILE.replace(":data.cents", "2 * :data.cents"))
    shop.project("--accept-changes")
    shop.move(ann=1)
    service.expect_exit(FAILED, "restart")
    expect_equal(state(), "stuck")
    shop.node.weir("followers", "--check", status=FAILED)
    service = shop.follow()
    wait_until(lambda: state() == "ok", "the state ok", WAIT_SECONDS)
    service.stop()


@test
def accepting_a_table_with_rows_gives_a_warning(folder: str) -> None:
    shop = Shop(folder)
    shop.move(ann=1)
    shop.project()
    shop.sql("CREATE TABLE users AS SELECT 'ann' AS name;\nCREATE TABLE notes (note text)")
    shop.write(FILE.replace(SETUP, "").replace("[balances]", "[balances, notes, users]"))
    said = shop.project("--accept-changes", says=("removes the rows of users",))
    expect_equal(said.count("removes"), 1, said)


@test
def a_rollback_in_a_statement_ends_a_rebuild(folder: str) -> None:
    shop = Shop(folder)
    shop.write(FILE.replace("INSERT", "INSERT OR ROLLBACK"))
    shop.move(ann=1, bob=None)
    shop.project("--on-misfit", "skip", status=SKIPPED)
    shop.project("--on-misfit", "skip", "--rebuild", status=FAILED, says=("write ABORT",))
    expect_equal(shop.rows(), ["ann 1"])


@slow_test
def an_older_snapshot_keeps_its_rows(folder: str) -> None:
    shop = PostgresShop(folder)
    deploy(shop)
    shop.write(FILE.replace(":data.cents", "2 * :data.cents"))
    begin = "BEGIN ISOLATION LEVEL REPEATABLE READ"
    with (
        shop.session(shop.reader_url, f"{begin}; SELECT 1") as untouched,
        shop.session(shop.reader_url, f"{begin}; {TOTAL}") as locking,
    ):
        shop.project("--rebuild")
        for run in untouched, locking:
            expect_equal((run(TOTAL), run(f"COMMIT; {TOTAL}")), ("100", "200"))


@slow_test
def an_erasure_during_a_rebuild_brings_no_rows_back(folder: str) -> None:
    shop = PostgresShop(folder)
    shop.write(WITH_NAMES + f"  Gate: {shop.GATE}\n")
    shop.move(ann=1, eve=2)
    shop.emit("Gate", ("ann", ""))
    for _ in range(24):  # more than the projection reads ahead
        shop.emit("Filler", ("ann", os.urandom(400_000).hex()))
    shop.emit("Erased", ("eve", ""))
    shop.project()
    with shop.gate():
        rebuild = shop.follow("--rebuild", "--once")
        waiting = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
        wait_until(lambda: shop.sql(waiting), "the gate", WAIT_SECONDS)
        shop.node.weir("rm", "-n", "/accounts/eve", "--yes")
    rebuild.expect_exit(0)
    expect_equal(shop.rows(), ["ann 1"])


@slow_test
def a_busy_process_holds_up_neither_a_change_nor_a_rebuild(folder: str) -> None:
    shop = PostgresShop(folder)
    busy = FILE + "  Slow: SELECT pg_sleep(0.001)\n"
    shop.move(ann=1)
    for option in "--accept-changes", "--rebuild":
        shop.write(busy)
        shop.project("--accept-changes")
        ids = [shop.emit("Slow", *[("ann", "")] * 1000)[-1] for _ in range(20)]
        follower = shop.follow()
        sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait_until(functools.partial(shop.sql, sleeping), "the backlog", WAIT_SECONDS)
        shop.write(FILE)
        expect("standing by" not in shop.project(option), "it has lost a race")
        follower.expect_exit(FAILED, "have changed")
        shop.wait_for(ids)
        expect_equal(shop.rows(), ["ann 1"])


@slow_test
def a_rebuild_gives_the_ids_of_the_first_run(folder: str) -> None:
    shop = PostgresShop(folder)
    shop.move(ann=1, bob=2)
    for more, first in ("", 1), ("ALTER SEQUENCE orders_id_seq RESTART WITH 50", 50):
        shop.write(f"""\
namespaces: /accounts/*
tables: [orders, items]
setup: |
  CREATE TABLE orders (id serial, account text);
  CREATE TABLE items (order_id int);
  {more}
events:
  Moved:
    - INSERT INTO orders (account) VALUES (:namespace.2)
    - INSERT INTO items VALUES (currval(pg_get_serial_sequence('orders', 'id')))
""")
        for _ in range(2):
            shop.project("--rebuild", *(["--drop"] if more else []))
            expect_equal(shop.sql("TABLE items ORDER BY 1"), [[str(first)], [str(first + 1)]])


if __name__ == "__main__":
    with servers:
        main()
