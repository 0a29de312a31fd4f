#!/usr/bin/env python3
"""A rebuild gives the rows of a first run, and keeps all else unless it has --drop."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
import pathlib
import re
import sqlite3

from harness import link_tools
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.postgres_server import Postgres
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

CANNOT_CONNECT = 3
servers = contextlib.ExitStack()


@functools.cache
def postgres() -> Postgres:
    server = servers.enter_context(Postgres({"fsync": "off", "wal_level": "logical"}))
    server.sql(server.url("postgres"), "CREATE ROLE anon; CREATE ROLE staff")
    return server


@dataclasses.dataclass
class Schema:
    """The rows are rebuilt with the same file, with --drop, and with a column for /*more*/."""

    name: str
    setup: str = ""
    before: str = ""  # a migration before the first run
    after: str = ""  # and one after it
    tables: str = "notes"
    event: str = "INSERT INTO notes (body) VALUES (:data)"
    rows: str = "SELECT body FROM notes ORDER BY 1"
    others: str = "SELECT 1"  # a query for what must stay as it is
    refusal: str = ""  # of --drop
    added: str = "SELECT 1 WHERE false"  # a query with a row for each thing that only --drop loses


PLAIN = "CREATE TABLE notes (body text PRIMARY KEY /*more*/)"
SERIAL = "CREATE TABLE notes (id bigserial PRIMARY KEY, body text /*more*/)"
NUMBERED = "CREATE TABLE notes (id bigint DEFAULT nextval('numbers'), body text /*more*/)"
IDS = "SELECT id, body FROM notes ORDER BY 1"
NUMBER = "SELECT last_value >= 500 FROM numbers"
SUPABASE = """ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, staff;
    ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO anon, staff"""
GRANTS = """SELECT relname, grantee::regrole::text, privilege_type
    FROM pg_class, aclexplode(relacl) WHERE relname ~ '^n' AND grantee <> relowner
    ORDER BY 1, 2, 3"""
FTS = "CREATE VIRTUAL TABLE search USING fts5(body, content = 'notes', content_rowid = 'id')"
NOTES = "CREATE TABLE notes (id integer PRIMARY KEY AUTOINCREMENT, body text /*more*/)"
TRIGGERS = """CREATE TRIGGER added AFTER INSERT ON notes BEGIN
      INSERT INTO search (rowid, body) VALUES (new.id, new.body); END;
    CREATE TRIGGER removed AFTER DELETE ON notes BEGIN
      INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body); END"""
INDEXED = f"{Schema.event}; INSERT INTO search (rowid, body) VALUES (last_insert_rowid(), :data)"
FOUND = "SELECT count(*) FROM search('ann OR bob')"
FAMILY = f"{PLAIN}; CREATE TABLE replies (body text REFERENCES notes ON DELETE RESTRICT)"
REPLIED = f"{Schema.event}; INSERT INTO replies VALUES (:data)"
REPLIES = "SELECT body FROM replies ORDER BY 1"

IN_SQLITE = [
    Schema(
        "Django",
        before=f"""CREATE TABLE auth_user (id integer PRIMARY KEY); {NOTES};
            ALTER TABLE notes ADD user_id integer REFERENCES auth_user
              DEFERRABLE INITIALLY DEFERRED;
            INSERT INTO sqlite_sequence VALUES ('notes', 500)""",
        others="SELECT min(id) > 500 FROM notes",
    ),
    Schema("ids of setup", NOTES, rows=IDS),
    Schema(
        "an added index and trigger",
        PLAIN,
        after="""CREATE INDEX i ON notes (body);
            CREATE TRIGGER t AFTER UPDATE ON notes BEGIN DELETE FROM notes; END""",
        added="SELECT name FROM sqlite_master WHERE name IN ('i', 't')",
    ),
    Schema(
        "a trigger of another table",
        PLAIN,
        after="""CREATE TABLE users (name);
            CREATE TRIGGER tidy AFTER DELETE ON users BEGIN DELETE FROM "Notes"; END""",
        refusal="the trigger tidy names it",
    ),
    Schema("an added full-text index", NOTES, after=FTS, refusal="the table search names it"),
    Schema("children first", FAMILY, tables="replies, Notes", event=REPLIED, rows=REPLIES),
    Schema(
        "FTS5 over a view",
        before=f"{NOTES}; CREATE VIEW seen AS SELECT * FROM notes; {FTS.replace('notes', 'seen')}",
        tables="notes, search",
        event=INDEXED,
        rows=FOUND,
    ),
    Schema("FTS5 of setup", f"{NOTES}; {FTS}; {TRIGGERS}", tables="notes, search", rows=FOUND),
    *(
        Schema(f"{name}, in {tables}", before=sql, tables=tables, event=event, rows=FOUND)
        for tables in ("notes, search", "search, notes")
        for name, sql, event in (
            ("FTS5 with triggers", f"{NOTES}; {FTS}; {TRIGGERS}", Schema.event),
            ("FTS5 with statements", f"{NOTES}; {FTS}", INDEXED),
            ("FTS5 without content", f"{NOTES}; {FTS.replace('notes', '')}", INDEXED),
            ("FTS5 of Rails", f"{NOTES}; CREATE VIRTUAL TABLE search USING fts5(body)", INDEXED),
        )
    ),
]

IN_POSTGRES = [
    Schema(
        "Django",
        before="""CREATE TABLE auth_user (id int PRIMARY KEY); INSERT INTO auth_user VALUES (1);
            CREATE TABLE notes (id bigint PRIMARY KEY GENERATED BY DEFAULT AS IDENTITY, body text,
              user_id int DEFAULT 1 REFERENCES auth_user DEFERRABLE INITIALLY DEFERRED);
            CREATE INDEX notes_like ON notes (body text_pattern_ops);
            SELECT setval('notes_id_seq', 500)""",
        others="SELECT min(id) > 500 FROM notes; TABLE auth_user",
    ),
    Schema(
        "Rails",
        before=f"""CREATE TYPE mood AS ENUM ('good'); {SERIAL};
            ALTER TABLE notes ADD mood mood DEFAULT 'good',
              ADD size int GENERATED ALWAYS AS (length(body)) STORED;
            CREATE MATERIALIZED VIEW report AS SELECT count(*) FROM notes""",
        rows="SELECT body, mood, size FROM notes ORDER BY 1",
        others="TABLE report",
    ),
    Schema(
        "EF Core",
        before="""CREATE SCHEMA "Shop"; CREATE SEQUENCE numbers INCREMENT 10;
            CREATE TABLE "Shop"."Notes" ("Id" int DEFAULT nextval('numbers'), "Body" text,
              CONSTRAINT "PK_Notes" PRIMARY KEY ("Id"))""",
        after="SELECT setval('numbers', 500)",
        tables="""'"Shop"."Notes"'""",
        event='INSERT INTO "Shop"."Notes" ("Body") VALUES (:data)',
        rows='SELECT "Body" FROM "Shop"."Notes" ORDER BY 1',
        others=NUMBER,
    ),
    Schema(
        "Supabase, with rights taken away",
        f"{SERIAL}; CREATE VIEW names AS SELECT body FROM notes",
        before=SUPABASE,
        after="""REVOKE ALL ON notes, names, notes_id_seq FROM anon;
            REVOKE DELETE ON notes FROM staff""",
        tables="notes, names",
        rows=IDS,
        added="SELECT 1 WHERE NOT has_table_privilege('anon', 'names', 'SELECT')",
    ),
    Schema("children first", FAMILY, tables="replies, Notes", event=REPLIED, rows=REPLIES),
    Schema(
        "views of views",
        f"{PLAIN}; CREATE VIEW a AS SELECT body FROM notes; CREATE VIEW b AS TABLE a",
        tables="b, a, notes",
        rows="TABLE b ORDER BY 1",
    ),
    Schema(
        "an added view of a view",
        f"{PLAIN}; CREATE VIEW a AS SELECT body FROM notes",
        after="CREATE MATERIALIZED VIEW report AS TABLE a",
        tables="notes, a",
        others="TABLE report",
        refusal="the view report depends on it",
    ),
    Schema(
        "an added function",
        PLAIN,
        after="CREATE FUNCTION size() RETURNS int RETURN (SELECT count(*) FROM notes)",
        others="SELECT size()",
        refusal="function size() depends on",
    ),
    Schema(
        "a policy that a migration has narrowed",
        f"""{PLAIN}; ALTER TABLE notes ENABLE ROW LEVEL SECURITY; GRANT SELECT ON notes TO anon;
            CREATE POLICY own ON notes USING (true)""",
        after="ALTER POLICY own ON notes USING (body = 'ann')",
        others="SET ROLE anon; SELECT body FROM notes",
        refusal="it has row security",
    ),
    Schema(
        "a setup that cleans up itself",
        f"""DROP TYPE IF EXISTS mood CASCADE; CREATE TYPE mood AS ENUM ('good'); {PLAIN};
            CREATE FUNCTION best() RETURNS mood RETURN 'good'::mood""",
    ),
    Schema(
        "Supabase, with rights in setup",
        f"{PLAIN}; REVOKE ALL ON notes FROM anon; GRANT SELECT ON notes TO anon",
        before=SUPABASE,
        others=GRANTS,
    ),
    Schema(
        "Supabase, with policies and Realtime",
        SERIAL,
        after="""ALTER TABLE notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY,
              REPLICA IDENTITY FULL;
            CREATE POLICY own ON notes USING (true); GRANT USAGE ON notes_id_seq TO anon;
            COMMENT ON COLUMN notes.body IS '@graphql({"name": "text"})';
            CREATE PUBLICATION supabase_realtime FOR TABLE notes""",
        rows=IDS,
        others=GRANTS,
        refusal="the publication supabase_realtime",
    ),
    Schema(
        "settings of a migration",
        SERIAL,
        after="""ALTER TABLE notes ALTER body SET DEFAULT 'x', ALTER body SET NOT NULL,
            SET (fillfactor = 70)""",
        added="SELECT reloptions FROM pg_class WHERE relname = 'notes' AND reloptions NOTNULL",
    ),
    Schema(
        "a published table without a key",
        "CREATE TABLE notes (id serial, body text /*more*/)",
        before="CREATE PUBLICATION p FOR ALL TABLES",
        rows=IDS,
        refusal="the publication p",
    ),
    Schema(
        "a published partition",
        f"{PLAIN} PARTITION BY LIST (body); CREATE TABLE rest PARTITION OF notes DEFAULT",
        after="CREATE PUBLICATION p FOR TABLE notes WITH (publish_via_partition_root)",
        tables="rest, notes",
        refusal="cannot drop rest, because it is in the publication p",
    ),
    Schema(
        "types and a sequence of setup",
        f"""CREATE TYPE mood AS ENUM ('good'); CREATE DOMAIN moods AS mood[];
            CREATE SEQUENCE numbers START 7; {NUMBERED}; ALTER TABLE notes ADD moods moods""",
        rows=IDS,
    ),
    Schema(
        "types that a migration has changed",
        f"CREATE TYPE mood AS ENUM ('good'); CREATE DOMAIN word AS text; {PLAIN}",
        after="ALTER TYPE mood ADD VALUE 'bad'; ALTER DOMAIN word ADD CHECK (VALUE <> '')",
        added="SELECT 1 FROM pg_enum WHERE enumlabel = 'bad'",
    ),
    Schema(
        "a default that reads its table",
        before="""CREATE TABLE notes (id int GENERATED ALWAYS AS IDENTITY, body text, place int);
            CREATE FUNCTION next_place() RETURNS int RETURN (SELECT count(*) FROM notes);
            ALTER TABLE notes ALTER place SET DEFAULT next_place()""",
        rows="SELECT body, place FROM notes ORDER BY 1",
    ),
    Schema(
        "a check that reads its table",
        before="""CREATE TABLE notes (body text);
            CREATE FUNCTION has_ann() RETURNS boolean RETURN EXISTS (TABLE notes);
            ALTER TABLE notes ADD CHECK (body = 'ann' OR has_ann())""",
    ),
    Schema("a new sequence", f"CREATE SEQUENCE IF NOT EXISTS numbers; {NUMBERED}", rows=IDS),
    Schema(
        "a sequence that a migration made first",
        f"CREATE SEQUENCE IF NOT EXISTS numbers; {NUMBERED}",
        before="CREATE SEQUENCE numbers; SELECT setval('numbers', 500)",
        others=NUMBER,
    ),
    Schema(
        "a sequence that a migration shares",
        f"CREATE SEQUENCE IF NOT EXISTS numbers; {NUMBERED}",
        after="""CREATE TABLE mine (id int DEFAULT nextval('numbers'));
            SELECT setval('numbers', 500)""",
        others=NUMBER,
    ),
    Schema(
        "a migration's sequence that a column owns",
        """COMMENT ON SCHEMA public IS $$it's$$;
            CREATE TABLE notes (id bigint GENERATED ALWAYS AS IDENTITY (START WITH 100), -- first
            body text, "No" /* a, b */ serial, c text DEFAULT ';' /*more*/)""",
        after="""CREATE SEQUENCE notes_c_seq OWNED BY notes.c; SELECT setval('notes_c_seq', 500);
            CREATE SEQUENCE numbers OWNED BY notes."No"; SELECT setval('numbers', 500)""",
        rows='SELECT id, "No", body FROM notes ORDER BY 1',
        added="SELECT sequencename FROM pg_sequences WHERE last_value >= 500",
    ),
    Schema("a renamed id", f"{SERIAL.replace('id', 'n')}; ALTER TABLE notes RENAME n TO id",
           rows=IDS),
    Schema(
        "partitions",
        f"{PLAIN} PARTITION BY LIST (body); CREATE TABLE rest PARTITION OF notes DEFAULT",
        after="CREATE TABLE ada PARTITION OF notes FOR VALUES IN ('ada')",
        tables="notes, rest",
        refusal="the table ada depends on it",
    ),
    Schema(
        "a table that a migration has made a child",
        PLAIN,
        after="CREATE TABLE texts (body text); ALTER TABLE notes INHERIT texts",
        others="TABLE texts ORDER BY 1",
        refusal="the table texts depends on it",
    ),
]  # fmt: skip


class Project:
    def __init__(self, node: Server, schema: Schema, url: str) -> None:
        self.node, self.schema, self.url = node, schema, url
        name = "p" + url.rpartition("/")[2]
        self.file = pathlib.Path(node.folder, f"{name}.yaml")
        self.arguments = ("project", str(self.file), "--to", url)
        self.migrate(schema.before)
        self.write("")

    def write(self, more: str) -> None:
        setup = self.schema.setup.replace("/*more*/", more)
        text = f"namespaces: /notes\ntables: [{self.schema.tables}]\n"
        text += f"setup: {json.dumps(setup)}\n" if setup else ""
        text += f"events:\n  '*': {json.dumps(self.schema.event)}\n"
        self.file.write_text(text, encoding="utf-8")

    def sql(self, text: str) -> list[list[str]]:
        if not self.url.startswith("sqlite:"):
            return postgres().sql(self.url, text)
        with contextlib.closing(sqlite3.connect(self.url[7:])) as database:
            return [[str(value) for value in row] for row in database.execute(text)]

    def migrate(self, text: str) -> None:
        if self.url.startswith("sqlite:"):
            with contextlib.closing(sqlite3.connect(self.url[7:])) as database:
                database.executescript(text)
        elif text:
            self.sql(text)

    def run(self, *options: str, refusal: str = "") -> None:
        ended = once(self.node, *self.arguments, *options, status=None)
        said = ended.stderr
        expect_equal(ended.status, 1 if refusal else 0, f"{self.schema.name}: {said}")
        expect(refusal in said, f"{self.schema.name}: it did not say {refusal!r}", said)
        expect("warning" not in said, self.schema.name, said)


def start(folder: str) -> Server:
    node = link_tools.start(folder, "node")
    node.produce("/notes", "ann", "bob")
    return node


def check_rule(project: Project) -> None:
    schema = project.schema
    project.run()
    project.migrate(schema.after)
    first = [project.sql(query) for query in (schema.rows, schema.others, schema.added)]
    expect(first[0] not in ([], [["0"]]), f"{schema.name}: no rows")
    expect_equal(bool(first[2]), schema.added != Schema.added, f"{schema.name}: what was added")

    def rebuild(*options: str, refusal: str = "") -> None:
        project.run("--rebuild", *options, refusal=refusal)
        now = [project.sql(query) for query in (schema.rows, schema.others, schema.added)]
        expect_equal(now, first, schema.name)

    rebuild()
    if not schema.setup:
        rebuild("--drop", refusal="--drop needs 'setup'")
        return
    project.write(", more text")
    rebuild("--yes", refusal="'setup' has changed")
    project.migrate("ALTER TABLE notes ADD more text")
    rebuild("--accept-changes")
    first[2] = first[2] if schema.refusal else []
    rebuild("--drop", "--yes", refusal=schema.refusal)


@test
def the_rule_holds_in_sqlite(folder: str) -> None:
    node = start(folder)
    for number, schema in enumerate(IN_SQLITE):
        check_rule(Project(node, schema, f"sqlite:{folder}/{number}"))


@slow_test
def the_rule_holds_in_postgresql(folder: str) -> None:
    node = start(folder)
    for schema in IN_POSTGRES:
        check_rule(Project(node, schema, postgres().create_database()))


@test
def a_rebuild_fills_a_new_full_text_index(folder: str) -> None:
    schema = Schema("a new index", before=NOTES)
    project = Project(start(folder), schema, f"sqlite:{folder}/0")
    project.run()
    project.migrate(f"{FTS}; {TRIGGERS}")
    schema.tables = "notes, search"
    project.write("")
    project.run("--rebuild")
    expect_equal(project.sql(FOUND), [["2"]])


@test
def a_rebuild_indexes_no_rows_of_a_table_that_it_does_not_fill(folder: str) -> None:
    """It refuses, unless --drop can create the index again."""
    node = start(folder)
    notes = f"{NOTES}; INSERT INTO notes (body) VALUES ('ann'), ('bob'), ('bob')"
    event = """INSERT INTO search (rowid, body)
        SELECT min(id), body FROM notes WHERE body = :data"""
    schema = Schema("a migration's index", "", f"{notes}; {FTS}", "", "search", event, FOUND)
    project = Project(node, schema, f"sqlite:{folder}/0")
    project.run()
    said = once(node, *project.arguments, "--rebuild", "--yes", status=1).stderr
    expect("content table" in said and "add that table to 'tables'" in said, "no advice", said)
    project.run()
    expect_equal(project.sql(FOUND), [["2"]])
    schema = dataclasses.replace(schema, name="an index of setup", setup=FTS, before=notes)
    project = Project(node, schema, f"sqlite:{folder}/1")
    project.run()
    project.run("--rebuild", refusal="add --drop")
    project.run("--rebuild", "--drop")
    expect_equal(project.sql(FOUND), [["2"]])


@slow_test
def a_setup_that_cannot_run_twice_is_told_how(folder: str) -> None:
    schema = Schema("a function", f"{PLAIN}; CREATE FUNCTION one() RETURNS int RETURN 1")
    project = Project(start(folder), schema, postgres().create_database())
    project.run()
    project.run("--rebuild", "--drop", refusal="write CREATE OR REPLACE")


@slow_test
def a_type_outlives_a_table_that_was_dropped_by_hand(folder: str) -> None:
    schema = Schema("a type", f"CREATE TYPE mood AS ENUM ('good'); {PLAIN}")
    project = Project(start(folder), schema, postgres().create_database())
    project.run()
    project.migrate("DROP TABLE notes")
    project.run("--rebuild", refusal="add --drop")
    project.run("--rebuild", "--drop")
    expect_equal(project.sql(schema.rows), [["ann"], ["bob"]])


@slow_test
def drop_spares_a_table_of_the_same_name_in_another_schema(folder: str) -> None:
    project = Project(start(folder), Schema("twins", PLAIN), postgres().create_database())
    project.run()
    database = project.url.rpartition("/")[2]
    project.migrate(f"""CREATE SCHEMA mine; CREATE TABLE mine.notes AS SELECT 'kept' AS body;
        ALTER DATABASE {database} SET search_path = mine, public""")
    project.run("--rebuild", "--drop", refusal="did not create it")
    expect_equal(project.sql("TABLE mine.notes"), [["kept"]])


@slow_test
def an_accepted_sequence_of_a_migration_is_neither_restarted_nor_dropped(folder: str) -> None:
    project = Project(start(folder), Schema("accepted", PLAIN), postgres().create_database())
    project.run()
    project.migrate("CREATE SEQUENCE numbers; SELECT setval('numbers', 500)")
    project.schema.setup += "; CREATE SEQUENCE numbers"
    project.write("")
    for options in ("--accept-changes",), ():
        project.run("--rebuild", *options)
    project.run("--rebuild", "--drop", refusal="already exists")
    expect_equal(project.sql(NUMBER), [["t"]])


@slow_test
def an_added_serial_column_restarts_only_if_setup_has_it(folder: str) -> None:
    project = Project(start(folder), Schema("serial", SERIAL), postgres().create_database())
    project.run()
    project.migrate("ALTER TABLE notes ADD s serial; SELECT setval('notes_s_seq', 5000)")
    project.run("--rebuild", refusal="the columns have changed")
    for more, first in ("", "5001"), (", s serial", "1"):
        project.write(more)
        project.run("--rebuild", "--accept-changes")
        expect_equal(project.sql("SELECT min(id), min(s) FROM notes"), [["1", first]])


@slow_test
def a_rebuild_asks_if_row_security_may_hide_old_rows(folder: str) -> None:
    """DELETE would pass over the hidden rows, and the table would then have them twice."""
    before = "GRANT ALL ON SCHEMA public TO staff"
    schema = Schema("hidden", "CREATE TABLE notes (body text)", before)
    project = Project(start(folder), schema, postgres().create_database())
    project.arguments = (*project.arguments[:-1], f"{project.url}?options=-crole%3Dstaff")
    project.run()
    project.migrate("""ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
        CREATE POLICY visitors ON notes TO anon USING (true);
        CREATE POLICY own ON notes USING (body = 'ann') WITH CHECK (true)""")
    for migration, refusal in (
        ("", ""),  # the owner is exempt
        ("ALTER TABLE notes FORCE ROW LEVEL SECURITY", "row security hides"),
        ("CREATE POLICY whole ON notes TO staff USING (true)", ""),
        ("CREATE POLICY few ON notes AS RESTRICTIVE FOR SELECT USING (false)", "security hides"),
    ):
        project.migrate(migration)
        project.run("--rebuild", refusal=refusal)
        expect_equal(project.sql(schema.rows), [["ann"], ["bob"]], migration)


@slow_test
def a_subscriber_gets_the_rebuilt_rows_once(folder: str) -> None:
    """The table `log` has no key, so PostgreSQL refuses to publish a DELETE. With REPLICA IDENTITY
    FULL it publishes one, but the subscriber stops, because it cannot compare json."""
    server, node = postgres(), start(folder)
    setup = f"""{PLAIN}; CREATE TABLE log (body text, details json DEFAULT '1');
        INSERT INTO log VALUES ('seed')"""
    event = f"{Schema.event}; INSERT INTO log VALUES (:data)"
    schema = Schema("published", setup, tables="notes, log", event=event)
    project = Project(node, schema, server.create_database())
    project.run()
    replica = server.create_database()
    server.sql(replica, server.run("pg_dump", "--schema-only", project.url))
    project.sql("""CREATE PUBLICATION everything FOR TABLE notes, log;
        SELECT pg_create_logical_replication_slot('replica', 'pgoutput')""")
    subscribe = f"CREATE SUBSCRIPTION replica CONNECTION '{project.url}' PUBLICATION everything"
    server.sql(replica, f"{subscribe} WITH (create_slot = false, copy_data = false)")

    def expect_replicated() -> None:
        node.produce("/notes", f"mark {project.sql('SELECT count(*) FROM notes')}")
        project.run()
        rows = "SELECT body FROM notes UNION ALL SELECT body FROM log ORDER BY 1"
        wait_until(lambda: server.sql(replica, rows) == project.sql(rows), "the replica", 20)

    for identity, actions, truncated in (
        ("FULL", "delete, truncate", ["log"]),
        ("DEFAULT", "delete, truncate", ["log"]),
        ("DEFAULT", "truncate", ["log", "notes"]),
    ):
        for table in "notes", "log":
            project.sql(f"ALTER TABLE {table} REPLICA IDENTITY {identity}")
        project.sql(f"ALTER PUBLICATION everything SET (publish = 'insert, {actions}')")
        said = once(node, *project.arguments, "--rebuild").stderr
        expect_equal(re.findall(r"truncates public.(\w+)", said), truncated, said)
        expect_replicated()
    expect_equal(project.sql("SELECT count(*) FROM log WHERE body = 'seed'"), [["1"]])
    project.sql("ALTER PUBLICATION everything SET (publish = 'insert')")
    project.run("--rebuild", refusal="publication everything, which does not publish DELETE")

    # With a rule, the table can have no copy, so it would be truncated for the whole rebuild.
    project.sql("""ALTER PUBLICATION everything SET (publish = 'insert, delete, truncate');
        CREATE RULE quiet AS ON UPDATE TO log DO INSTEAD NOTHING""")
    project.run("--rebuild", refusal="REPLICA IDENTITY")
    for url in project.url, replica:
        server.sql(url, "ALTER TABLE log REPLICA IDENTITY FULL, DROP details")
    project.run("--rebuild", "--accept-changes")
    expect_replicated()
    server.sql(replica, "DROP SUBSCRIPTION replica")


@slow_test
def a_rebuild_asks_before_it_publishes_a_dropped_table_again(folder: str) -> None:
    """DROP is not replicated, so a subscriber would get the new rows on top of the old ones."""
    schema = Schema("dropped by hand", PLAIN, "CREATE PUBLICATION p FOR ALL TABLES")
    project = Project(start(folder), schema, postgres().create_database())
    project.run("--rebuild")
    project.migrate("DROP TABLE notes")
    project.run("--rebuild", refusal="subscribers of the publication p")
    expect_equal(project.sql("SELECT to_regclass('notes') IS NULL"), [["t"]])
    project.run("--rebuild", "--yes")
    expect_equal(project.sql(schema.rows), [["ann"], ["bob"]])


@slow_test
def a_long_reader_delays_only_the_last_step(folder: str) -> None:
    """The published table has a key, but is truncated together with its child, which has none."""
    event = f"SELECT pg_advisory_xact_lock_shared(1), nextval('runs'); {REPLIED}"
    before = "CREATE SEQUENCE runs; CREATE PUBLICATION p FOR ALL TABLES"
    schema = Schema("read", FAMILY, before, tables="notes, replies", event=event)
    project = Project(start(folder), schema, postgres().create_database())
    project.run()
    reader = postgres().session(project.url)
    reader.popen.stdin.write(b"SELECT 'closed' FROM pg_advisory_lock(1);\n")
    reader.stdout.wait_line("closed", WAIT_SECONDS)
    rebuild = Connector(project.node, *project.arguments, "--rebuild", "--once")
    waiting = "SELECT 1 FROM pg_locks WHERE NOT granted"
    wait_until(lambda: project.sql(waiting), "the first event", WAIT_SECONDS)
    reader.popen.stdin.write(b"BEGIN; TABLE notes; SELECT pg_advisory_unlock(1);\n")
    rebuild.wait_said(r"waiting for .* process \d+")
    for _ in range(10):
        expect_equal(project.sql("BEGIN; LOCK notes IN ACCESS SHARE MODE NOWAIT; TABLE notes"),
                     [["ann"], ["bob"]])  # fmt: skip
    reader.kill()
    rebuild.expect_exit(0)
    expect_equal(project.sql("SELECT count(*), max(last_value) FROM notes, runs"), [["2", "4"]])


@slow_test
def a_rebuild_gives_way_to_a_reader_that_waits_for_it(folder: str) -> None:
    """PostgreSQL cannot see this deadlock, since the rebuild waits without requesting a lock."""
    event = f"SELECT pg_advisory_xact_lock_shared(1); SELECT FROM prices; {Schema.event}"
    before = "CREATE TABLE prices (); CREATE PUBLICATION p FOR ALL TABLES"
    schema = Schema("a migration", "CREATE TABLE notes (body text)", before, event=event)
    project = Project(start(folder), schema, postgres().create_database())
    project.run()
    migration = postgres().session(project.url)
    migration.popen.stdin.write(b"SELECT 'closed' FROM pg_advisory_lock(1);\n")
    migration.stdout.wait_line("closed", WAIT_SECONDS)
    rebuild = Connector(project.node, *project.arguments, "--rebuild", "--once")
    waiting = "SELECT 1 FROM pg_locks WHERE NOT granted"
    wait_until(lambda: project.sql(waiting), "the first event", WAIT_SECONDS)
    migration.popen.stdin.write(b"BEGIN; TABLE notes; SELECT pg_advisory_unlock(1);\n")
    rebuild.wait_said(r"waiting for .* process \d+")
    migration.popen.stdin.write(b"ALTER TABLE prices ADD cents int; COMMIT;\n")
    rebuild.expect_exit(0)
    expect_equal(project.sql("SELECT count(*) FROM notes"), [["2"]])
    expect_equal(project.sql("SELECT count(cents) FROM prices"), [["0"]])
    migration.kill()


@slow_test
def dropping_waits_for_a_migration_and_then_sees_its_policy(folder: str) -> None:
    project = Project(start(folder), Schema("secured", PLAIN), postgres().create_database())
    project.run()
    migration = postgres().session(project.url)
    migration.popen.stdin.write(b"BEGIN; SELECT 'read' FROM notes LIMIT 1;\n")
    migration.stdout.wait_line("read", WAIT_SECONDS)
    rebuild = Connector(project.node, *project.arguments, "--rebuild", "--drop", "--once")
    rebuild.wait_said(r"waiting for .* process \d+")
    expect_equal(project.sql("BEGIN; LOCK notes IN ACCESS SHARE MODE NOWAIT; TABLE notes"),
                 [["ann"], ["bob"]])  # fmt: skip
    migration.popen.stdin.write(b"ALTER TABLE notes ENABLE ROW LEVEL SECURITY; COMMIT;\n")
    rebuild.expect_exit(1, "it has row security")
    migration.kill()


@slow_test
def only_a_lock_makes_a_rebuild_repeat_its_step(folder: str) -> None:
    """An event trigger fails each DROP: first as a deadlock does, and then as a full disk does."""
    project = Project(start(folder), Schema("failing", PLAIN), postgres().create_database())
    project.run()
    project.write(", more text")
    project.migrate("""CREATE SEQUENCE tries;
        CREATE FUNCTION fail() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
          IF nextval('tries') = 1 THEN RAISE deadlock_detected; END IF; RAISE disk_full; END $$;
        CREATE EVENT TRIGGER fail ON sql_drop EXECUTE FUNCTION fail()""")
    rebuild = Connector(project.node, *project.arguments, "--rebuild", "--drop", "--once")
    rebuild.wait_said("waiting to lock the tables: PostgreSQL: deadlock_detected")
    rebuild.wait_said("disk_full; trying again")
    rebuild.expect_exit(CANNOT_CONNECT)
    expect_equal(project.sql("TABLE notes"), [["ann"], ["bob"]])


if __name__ == "__main__":
    with servers:
        main()
