#!/usr/bin/env python3
"""`weir connect --from postgresql://`: each row of an outbox becomes exactly one event."""

import contextlib
import functools
import json
import os
import random
import signal

from harness.cluster import Cluster, Member
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.link_tools import FAILURE, GONE, data, restore, start, wait_for
from harness.postgres_server import Postgres
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Result, expect, expect_equal, main, slow_test, test_seed, wait_until

SKIPPED = 8
POSITION = "/.links/connect/shop"
CONTINUE = ("--on-restore", "continue")
SERVERS = contextlib.ExitStack()
OUTBOX_OF_1_1_0 = """
CREATE TABLE weir_outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    sequence bigint GENERATED ALWAYS AS IDENTITY, namespace text NOT NULL, type text,
    data text NOT NULL, attributes jsonb, sent_batch bigint, sent_at timestamptz,
    CONSTRAINT attributes_are_an_object CHECK (jsonb_typeof(attributes) IN ('object', 'null')));
CREATE INDEX ON weir_outbox (sequence) WHERE sent_batch IS NULL;
CREATE INDEX ON weir_outbox (sent_at) WHERE sent_at IS NOT NULL;
"""
TRIGGER_OF_1_1_0 = """
CREATE FUNCTION weir_notify_weir_outbox() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN NOTIFY "weir_outbox"; RETURN NULL; END';
CREATE TRIGGER weir_notify AFTER INSERT ON weir_outbox EXECUTE FUNCTION weir_notify_weir_outbox();
"""


@functools.cache
def postgres() -> Postgres:
    return SERVERS.enter_context(Postgres())


def expect_said(result: Result, *phrases: str) -> None:
    for phrase in phrases:
        expect(phrase in result.stderr, f"it did not say {phrase!r}", result.stderr)


class Shop:
    """A node, and a database with an empty outbox. The data of its rows counts from 1."""

    def __init__(self, folder: str, node: Member | None = None, is_old: bool = False) -> None:
        self.url = postgres().create_database()
        if is_old:
            self.sql(OUTBOX_OF_1_1_0 + TRIGGER_OF_1_1_0)
        self.folder = folder
        self.node = node or start(folder, "node")
        self.arguments = ("connect", "shop", "--from", self.url)
        self.count = 0
        self.once()

    def sql(self, text: str) -> list[list[str]]:
        return postgres().sql(self.url, text)

    def once(self, *options: str, status: int = 0, env: dict[str, str] | None = None) -> Result:
        return once(self.node, *self.arguments, *options, status=status, env=env)

    def follow(self, *options: str) -> Connector:
        return Connector(self.node, *self.arguments, *options)

    def insert(self, count: int) -> None:
        rows = f"SELECT '/orders', generate_series({self.count + 1}, {self.count + count})"
        self.sql(f"INSERT INTO weir_outbox (namespace, data) {rows}")
        self.count += count

    def insert_row(self, values: str) -> str:
        columns = "namespace, data, attributes"
        return self.sql(f"INSERT INTO weir_outbox ({columns}) VALUES ({values}) RETURNING id")[0][0]

    def send(self, count: int, *options: str) -> Result:
        self.insert(count)
        return self.once(*options)

    def send_without_retiring(self, count: int) -> None:
        """Leaves both sides as a kill between their two transactions would."""
        self.insert(count)
        self.sql("ALTER TABLE weir_outbox ADD CONSTRAINT stop CHECK (sent_at IS NULL) NOT VALID")
        self.once(status=FAILURE)
        self.sql("ALTER TABLE weir_outbox DROP CONSTRAINT stop")
        expect_equal((self.rows("sent_at IS NULL"), len(self.stored())), (count, self.count))

    def rows(self, condition: str = "true") -> int:
        return int(self.sql(f"SELECT count(*) FROM weir_outbox WHERE {condition}")[0][0])

    def stored(self) -> list[int]:
        return [int(line) for line in data(self.node, "/orders")]

    def begin_backlog(self) -> None:
        """Inserts three batches, and waits until the first is sent."""
        first = f"data = '{self.count + 1}' AND sent_at IS NOT NULL"
        self.insert(9000)
        wait_until(lambda: self.rows(first), "a batch is sent", WAIT_SECONDS)

    def wait_sent(self) -> None:
        wait_until(lambda: self.rows("sent_at IS NULL") == 0, "all rows are sent", WAIT_SECONDS)

    def expect_each_once(self) -> None:
        self.wait_sent()
        expect_equal(self.stored(), list(range(1, self.count + 1)))

    def back_up_weir(self) -> str:
        path = os.path.join(self.folder, f"backup{self.count}")
        self.node.weir("backup", path, seconds=WAIT_SECONDS)
        return path


@slow_test
def a_row_keeps_its_namespace_type_data_and_attributes(folder: str) -> None:
    shop = Shop(folder)
    arguments = ("connect", "other", "--from", shop.url, "--table", "order", "--into", "/shop")
    once(shop.node, *arguments)
    ids = shop.sql("""INSERT INTO "order" (namespace, type, data, attributes) VALUES
        ('/a', 'Paid', E'it''s\\n€ #@', '{"by": "é", "n": 7, "none": null}'),
        ('b', NULL, '', 'null') RETURNING id""")
    expect_said(once(shop.node, *arguments), "2 stored, 0 ignored, 0 skipped")
    expect_said(once(shop.node, *arguments), "0 stored")
    first = {"outbox-id": ids[0][0], "type": "Paid", "by": "é", "n": "7"}
    events = shop.node.events("-n", "/shop/**")
    expect_equal(
        [(each["namespace"], each["data"], dict(each["attributes"])) for each in events],
        [("/shop/a", "it's\n€ #@", first), ("/shop/b", "", {"outbox-id": ids[1][0]})],
    )
    shop.sql("CREATE TABLE mine (id int)")
    expect_said(shop.once("--table", "mine", status=FAILURE), "mine is not an outbox")


@slow_test
def any_attribute_value_becomes_text_and_only_objects_can_be_inserted(folder: str) -> None:
    shop = Shop(folder)
    values = f'"a": 1.50, "b": {{"c": [1]}}, "d": {10**20}, "e": [null, 0.5], "f": [], "g": true'
    row = shop.insert_row(f"'/orders', '1', '{{{values}}}'")
    shop.insert_row("'/orders', '2', '{}'")
    shop.once()
    texts = {"a": "1.50", "b": '{"c": [1]}', "d": str(10**20), "e": "0.5", "g": "true"}
    expect_equal(shop.node.events("-n", "/orders")[0]["attributes"], {"outbox-id": row, **texts})
    shop.sql("""DO $$ BEGIN
        INSERT INTO weir_outbox (namespace, data, attributes) VALUES ('/orders', '3', '"{}"');
        EXCEPTION WHEN check_violation THEN END $$""")
    expect_equal((shop.stored(), shop.rows()), ([1, 2], 2))


@slow_test
def a_new_outbox_takes_only_rows_that_weir_takes(folder: str) -> None:
    shop = Shop(folder)

    def is_taken(table: str = "weir_outbox", **row: object) -> bool:
        text = json.dumps({"namespace": "/a", "data": "", **row})
        columns = "namespace, type, data, attributes"
        return bool(
            shop.sql(f"""DO $$ BEGIN
                INSERT INTO {table} ({columns})
                    SELECT {columns} FROM jsonb_populate_record(NULL::{table}, '{text}');
                CREATE TEMP TABLE taken ();
                EXCEPTION WHEN check_violation THEN END $$;
                SELECT 1 WHERE to_regclass('taken') IS NOT NULL""")
        )

    rows = [  # one at each limit, and then those beyond it
        [{"namespace": each} for each in ("é" * 512, "é" * 512 + "a", "")],
        [{"namespace": each} for each in ("/a/$/.links/", "/$weir/a", POSITION)],
        [{"namespace": each} for each in ("/ \xa0€", "/a\n", "/\x7f", "/\x9f")],
        [{"data": "x" * size} for size in (1 << 20, (1 << 20) + 1)],
        [{"attributes": {key: "1"}} for key in ("p$", "p", "$ttl", "")],
        [{"attributes": {key: "1"}} for key in ("k" * 255, "k" * 256, "😀" * 64, "\n" * 256)],
        [{"attributes": {"a": [[1, 2]] * count, "b": None}} for count in (63, 64)],
        [{"type": "t", "attributes": dict.fromkeys(range(count), 1)} for count in (62, 63)],
        [{"attributes": {"a": "x" * size}} for size in (64900, 65536)],
        [{"attributes": {"k" * 255: ["x" * size] * 63}} for size in (750, 790)],
        [{"type": "x" * size} for size in (65000, 65536)],
    ]
    for group in rows:
        expected = [True] + [False] * (len(group) - 1)
        expect([is_taken(**row) for row in group] == expected, "wrong checks", str(group)[:300])
    expect_said(shop.once(), f"{len(rows)} stored")

    arguments = ("connect", "other", "--from", shop.url, "--table", "other", "--into", "/shop")
    once(shop.node, *arguments)
    names = ("", "/$a", "a" * 1018, "a" * 1019)
    expect_equal([is_taken("other", namespace=each) for each in names], [True, True, True, False])
    expect_said(once(shop.node, *arguments), "3 stored")


@slow_test
def the_trigger_of_1_1_0_goes_as_far_as_rights_and_locks_allow(folder: str) -> None:
    shop = Shop(folder)
    remains = """SELECT 'trigger' FROM pg_trigger WHERE tgname = 'weir_notify';
                 SELECT 'function' FROM pg_proc WHERE proname LIKE 'weir%'"""

    def notifies() -> bool:
        shop.count += 1
        insert = f"INSERT INTO weir_outbox (namespace, data) VALUES ('/orders', {shop.count})"
        return "notification" in str(shop.sql(f"LISTEN weir_outbox; {insert}"))

    expect_equal((shop.sql(remains), notifies()), ([], False))
    shop.sql(f"""{TRIGGER_OF_1_1_0} CREATE ROLE guest LOGIN PASSWORD 'secret';
                 GRANT ALL ON weir_outbox, weir_outboxes TO guest""")
    as_guest = (*shop.arguments[:-1], shop.url.replace("weir@", "guest@"))
    result = once(shop.node, *as_guest, env={"PGPASSWORD": "secret"})
    expect_said(result, "DROP FUNCTION weir_notify_weir_outbox() CASCADE", "1 stored")
    expect(notifies(), "a role without rights has changed the trigger")

    session = postgres().session(shop.url)
    session.popen.stdin.write(b"BEGIN; LOCK weir_outbox IN ROW EXCLUSIVE MODE; SELECT 'held';\n")
    session.stdout.wait_line("held", WAIT_SECONDS)
    expect("trigger" not in shop.once().stderr, "it has warned of a trigger that does nothing")
    expect_equal((shop.sql(remains), notifies()), ([["trigger"], ["function"]], False))
    session.kill()
    wait_until(lambda: shop.once() and not shop.sql(remains), "the drop", WAIT_SECONDS)
    shop.expect_each_once()

    shop.sql(TRIGGER_OF_1_1_0.replace("BEGIN", "BEGIN PERFORM ''the user has changed it'';"))
    shop.once()
    expect(notifies(), "the user's own trigger was removed")


@slow_test
def row_security_neither_hides_nor_repeats_rows(folder: str) -> None:
    shop = Shop(folder)
    shop.sql("""CREATE ROLE limited LOGIN PASSWORD 'secret';
                GRANT ALL ON weir_outbox, weir_outboxes TO limited;
                ALTER TABLE weir_outbox ENABLE ROW LEVEL SECURITY""")
    shop.arguments = (*shop.arguments[:-1], shop.url.replace("weir@", "limited@"))
    shop.insert(1)
    env = {"PGPASSWORD": "secret"}
    expect_said(shop.once(status=FAILURE, env=env), "BYPASSRLS")
    shop.sql("CREATE POLICY reading ON weir_outbox FOR SELECT USING (true)")
    expect_said(shop.once(status=FAILURE, env=env), "BYPASSRLS")
    shop.sql("ALTER ROLE limited BYPASSRLS")
    shop.once(env=env)
    shop.expect_each_once()


@slow_test
def a_replaced_cluster_that_returns_does_not_take_the_outbox_back(folder: str) -> None:
    shop = Shop(folder)
    replaced, connector = shop.node, shop.follow(*CONTINUE)
    shop.insert(1)
    shop.wait_sent()
    replaced.kill()
    connector.wait_said("trying again")
    shop.node = start(folder, "successor")
    shop.send(1, *CONTINUE)
    replaced.start()
    connector.expect_exit(FAILURE, "feeds another cluster")
    shop.send(1)
    shop.expect_each_once()


@slow_test
def a_transaction_that_commits_late_is_not_missed(folder: str) -> None:
    shop = Shop(folder)
    connector = shop.follow()
    session = postgres().session(shop.url)
    insert = b"INSERT INTO weir_outbox (namespace, data) VALUES ('/orders', 'late') RETURNING data;"
    os.write(session.popen.stdin.fileno(), b"BEGIN;\n" + insert + b"\n")
    session.stdout.wait_line("late", WAIT_SECONDS)
    shop.insert(1)
    wait_for(shop.node, "/orders", ["1"])
    os.write(session.popen.stdin.fileno(), b"COMMIT;\n")
    wait_for(shop.node, "/orders", ["1", "late"])
    listed = shop.node.weir("followers", status=None).stdout
    expect("shop" in listed, "it is not among the followers", listed)
    connector.stop()


@slow_test
def kills_of_the_connector_and_of_both_sides_repeat_and_lose_nothing(folder: str) -> None:
    shop = Shop(folder)
    shop.send_without_retiring(5)
    connector = shop.follow()
    victims = ["connector"] * 6 + ["node", "database"] * 2
    random.Random(test_seed(1)).shuffle(victims)
    for victim in victims:
        shop.begin_backlog()
        if victim == "connector":
            connector = connector.again()
        else:
            server = shop.node if victim == "node" else postgres()
            server.kill()
            server.start()
    shop.expect_each_once()
    connector.stop()


@slow_test
def it_goes_on_while_each_node_of_a_cluster_is_killed_in_turn(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        nodes = cluster.running()
        shop = Shop(folder, nodes[0])
        connector = shop.follow("-H", ",".join(f"127.0.0.1:{node.port}" for node in nodes))
        for node in nodes:
            shop.begin_backlog()
            node.kill()
            node.start()
        shop.wait_sent()
        cluster.wait_equal(WAIT_SECONDS)
        shop.expect_each_once()
        connector.stop()


@slow_test
def a_second_process_stands_by_and_does_not_mistake_the_first_for_a_restore(folder: str) -> None:
    shop = Shop(folder)
    rivals = [shop.follow(*CONTINUE), shop.follow(*CONTINUE)]

    def find_standby() -> list[Connector]:
        shop.insert(100)
        return [each for each in rivals if "standing by" in each.stderr.text()]

    standby = wait_until(find_standby, "one stands by", WAIT_SECONDS)[0]
    shop.insert(20000)
    shop.expect_each_once()
    rivals[1 - rivals.index(standby)].kill()
    shop.insert(10)
    shop.expect_each_once()
    standby.stop()
    for each in rivals:
        expect("restored" not in each.stderr.text(), "a false restore", each.stderr.text())


@slow_test
def a_refused_row_is_named_and_waits_until_it_is_corrected(folder: str) -> None:
    shop = Shop(folder, is_old=True)
    shop.insert(100)
    misfit = shop.insert_row("'/orders', repeat('x', 2000000), NULL")
    shop.count += 1
    shop.insert(100)
    expect_said(shop.once(status=FAILURE), misfit, "--on-misfit skip")
    expect_equal(len(shop.stored()), 100)
    connector = shop.follow()
    connector.wait_said(misfit)
    shop.sql(f"UPDATE weir_outbox SET data = '101' WHERE id = '{misfit}'")
    shop.expect_each_once()
    connector.stop()


@slow_test
def only_the_refused_rows_are_skipped(folder: str) -> None:
    shop = Shop(folder, is_old=True)
    names = ("''", "'/$weir/a'", f"'{POSITION}'", "E'/a\\x1b'", "repeat('é', 3000)")
    attributes = ('{"p": "1"}', '{"$ttl": "1"}', '{"": "1"}',
                  f'{{"a": {[1] * 64}}}', f'{{"a": "{"x" * 70000}"}}')  # fmt: skip
    rows = [f"{each}, '0', NULL" for each in names]
    rows += [f"'/orders', '0', '{each}'" for each in attributes]
    rows += [f"'/orders', repeat('x', {size}), NULL" for size in (2000000, 20000000)]
    misfits = []
    for index, row in enumerate(rows):
        shop.insert(index % 3)
        misfits.append(shop.insert_row(row))
    result = shop.once("--on-misfit", "skip", status=SKIPPED)
    expect_said(result, *misfits, f"{shop.count} stored, 0 ignored, {len(rows)} skipped")
    expect("\x1b" not in result.stderr, "a control character was printed")
    shop.expect_each_once()


@slow_test
def a_restored_weir_gets_the_missing_rows_again(folder: str) -> None:
    shop = Shop(folder)
    shop.send(3)
    older = shop.back_up_weir()
    shop.send(3)
    shop.send(3)
    newer = shop.back_up_weir()
    shop.send(3)
    restore(shop.node, older)
    expect_said(shop.once(status=FAILURE), "another cluster", "--on-restore continue")
    expect_said(shop.send(1, *CONTINUE), "send again: 9")
    shop.send(1)
    shop.expect_each_once()
    restore(shop.node, newer)  # of the history that the first restore has abandoned
    expect_said(shop.once(*CONTINUE), "may arrive twice")
    expect_equal(set(shop.stored()), set(range(1, shop.count + 1)))


@slow_test
def a_second_restore_to_an_unretired_batch_loses_no_row(folder: str) -> None:
    shop = Shop(folder)
    shop.send(1)
    older = shop.back_up_weir()
    shop.send_without_retiring(1)
    newer = shop.back_up_weir()
    restore(shop.node, older)
    shop.send(1, *CONTINUE)
    restore(shop.node, newer)
    shop.once(*CONTINUE)
    shop.expect_each_once()


@slow_test
def a_restored_weir_stops_if_the_missing_rows_were_deleted(folder: str) -> None:
    shop = Shop(folder)
    shop.send(1)
    backup = shop.back_up_weir()
    shop.send(2)
    shop.sql("UPDATE weir_outbox SET sent_at = now() - interval '25 hours' WHERE data < '3'")
    shop.once()
    expect_equal(shop.rows(), 1)
    restore(shop.node, backup)
    expect_said(shop.once(*CONTINUE, status=GONE), "--on-gone continue")
    shop.once(*CONTINUE, "--on-gone", "continue", "--keep-sent", "0s")
    expect_equal((shop.stored(), shop.rows()), ([1, 3], 0))


@slow_test
def a_restored_database_stops_it_unless_only_the_last_batch_is_missing(folder: str) -> None:
    shop = Shop(folder)
    shop.send(1)
    shop.insert(1)
    backup = postgres().backup(shop.url)
    shop.once()
    postgres().restore(shop.url, backup)
    connector = shop.follow()
    shop.insert(1)
    shop.expect_each_once()
    # This restore leaves the connection open. It could deadlock with a running query.
    connector.signal(signal.SIGSTOP)
    postgres().run("pg_restore", "--clean", "--single-transaction", "--dbname", shop.url, backup)
    connector.signal(signal.SIGCONT)
    connector.expect_exit(FAILURE, "the database was restored")
    expect_said(shop.once(status=FAILURE), "the database was restored")
    expect_equal(shop.stored(), [1, 2, 3])
    expect_said(shop.send(1, *CONTINUE), "may arrive twice")
    expect_equal(shop.stored(), [1, 2, 3, 2, 4])


@slow_test
def another_name_cluster_or_prefix_is_refused(folder: str) -> None:
    shop = Shop(folder)
    shop.send_without_retiring(2)
    shop.insert(1)
    expect_said(once(shop.node, "connect", "b", "--from", shop.url, status=FAILURE), "'shop'")
    followers = shop.node.weir("subscriptions", "list").stdout
    expect("process.b" not in followers, "the refused connector has left a bookmark", followers)
    expect_said(once(start(folder, "other"), *shop.arguments, status=FAILURE), "another cluster")
    expect_said(shop.once("--into", "/new", status=FAILURE), "--reset")
    shop.once("--into", "/new", "--reset")
    shop.send(1, "--into", "/new")
    expect_equal((shop.stored(), data(shop.node, "/new/orders")), ([1, 2], ["3", "4"]))


@slow_test
def a_removed_or_damaged_position_is_never_guessed(folder: str) -> None:
    shop = Shop(folder)
    connector = shop.follow()
    shop.insert(1)
    shop.expect_each_once()
    remove = ("rm", "-n", POSITION, "--yes")
    shop.node.weir(*remove)
    wait_until(lambda: data(shop.node, POSITION), "it is stored again", WAIT_SECONDS)
    connector.stop()
    shop.node.weir(*remove)
    expect_said(shop.once(status=FAILURE), "was removed", "--reset")
    shop.send(1, "--reset")
    shop.node.produce(POSITION, '{"owner": ""}', options=("--expect", "any"))
    expect_said(shop.once(status=FAILURE), "not a position", "--reset")
    shop.send(1, "--reset")
    shop.expect_each_once()


@slow_test
def no_row_is_skipped_while_the_node_is_full(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        shop = Shop(disk)
        fill_with_file(shop.node, disk)
        shop.insert(3)
        connector = shop.follow("--on-misfit", "skip")
        connector.wait_said("full.*trying again")
        os.remove(f"{disk}/filler")
        shop.expect_each_once()
        connector.stop()


@slow_test
def old_positions_are_trimmed(folder: str) -> None:
    shop = Shop(folder, is_old=True)
    shop.sql("INSERT INTO weir_outbox (namespace, data) SELECT '', generate_series(1, 100)")
    shop.once("--on-misfit", "skip", status=SKIPPED)  # stores a position for each row
    wait_until(lambda: len(data(shop.node, POSITION)) == 10, "the trim", WAIT_SECONDS)


@slow_test
def it_needs_few_rights_and_never_skips_for_a_missing_one(folder: str) -> None:
    shop = Shop(folder)
    shop.sql("""CREATE ROLE relay LOGIN PASSWORD 'secret';
                GRANT SELECT, UPDATE, DELETE ON weir_outbox TO relay;
                GRANT SELECT, INSERT, UPDATE ON weir_outboxes TO relay""")
    shop.arguments = (*shop.arguments[:-1], shop.url.replace("weir@", "relay@"))

    def login(*arguments: str) -> dict[str, str]:
        token = shop.node.weir("access", "add", *arguments).lines[0]
        return {"WEIR_TOKEN": token, "PGPASSWORD": "secret"}

    admin = login("admin", "--admin")
    producer = login("producer", "--produce", "/orders")
    relay = login("relay", "--produce", "/orders", "--connector", "shop")
    shop.node.weir("access", "on", env=admin)
    shop.insert(2)
    denied = shop.insert_row("'/secret', '0', NULL")
    expect_said(shop.once(status=FAILURE, env=producer), "--connector shop")
    expect_said(shop.once(status=FAILURE, env=relay), denied)
    expect_said(shop.once("--on-misfit", "skip", status=FAILURE, env=relay), "missing right")
    expect_equal(data(shop.node, "/orders", env=admin), ["1", "2"])
    expect_equal(shop.rows("sent_at IS NULL"), 1)


if __name__ == "__main__":
    with SERVERS:
        main()
