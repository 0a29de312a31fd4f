#!/usr/bin/env python3
"""A projection's values: long numbers, empty data, absent keys, and aliases in its file."""

from __future__ import annotations

import json
import pathlib
import re

from harness.connectors import WAIT_SECONDS, Connector, once, sqlite_rows
from harness.pages import read_page
from harness.postgres_server import Postgres
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

LONG_NUMBERS = [
    "9223372036854775807",
    "9223372036854775808",
    "9223372036854775809",
    "-9223372036854775809",
    "10000000000000000000",
    "9007199254740993.5",
    "0.1234567890123456789",
    "1" * 400,
    "1e400",
    "1e-400",
]


class Projection:
    def __init__(self, folder: str, columns: str, **events: str) -> None:
        self.node = Server(folder)
        self.file = pathlib.Path(folder, "p.yaml")
        self.database = pathlib.Path(folder, "p.db")
        self.url = f"sqlite:{self.database}"
        head = f"namespaces: /a/*\ntables: t\nsetup: CREATE TABLE t ({columns})\nevents:\n"
        self.file.write_text(head + "".join(f"  {key}: {sql}\n" for key, sql in events.items()))

    def produce(self, kind: str, *data: str, options: tuple[str, ...] = ()) -> None:
        self.node.produce("/a/1", *data, options=("--attr", f"type={kind}", *options))

    def arguments(self) -> tuple[str, ...]:
        return "project", str(self.file), "--to", self.url

    def run(self, *options: str, status: int = 0) -> str:
        return once(self.node, *self.arguments(), *options, status=status).stderr

    def warned(self, *options: str) -> list[str]:
        return re.findall(r"warning: .* has had (\S+),", self.run(*options))

    def rows(self, columns: str = "*") -> list[tuple[object, ...]]:
        return sqlite_rows(self.database, f"SELECT {columns} FROM t ORDER BY rowid")


def with_long_numbers(folder: str) -> Projection:
    projection = Projection(
        folder,
        "id text PRIMARY KEY, nested text, fallback text",
        Add="INSERT INTO t VALUES (:data.a.0.id, :data.a, coalesce(:data.a.0.id, 'none'))",
        Drop="DELETE FROM t WHERE length(id) > 1 AND id = :data.id",
    )
    projection.produce("Add", *(f'{{"a":[{{"id":{number}}}]}}' for number in LONG_NUMBERS))
    projection.produce("Drop", f'{{"id":{LONG_NUMBERS[1]}}}')
    return projection


def rows_of_long_numbers() -> list[tuple[str, ...]]:
    return [(n, f'[{{"id":{n}}}]', n) for n in LONG_NUMBERS if n != LONG_NUMBERS[1]]


@test
def a_text_column_keeps_every_digit(folder: str) -> None:
    projection = with_long_numbers(folder)
    projection.run()
    expect_equal(projection.rows(), rows_of_long_numbers())


@slow_test
def postgresql_keeps_every_digit_and_takes_empty_data(folder: str) -> None:
    with Postgres() as postgres:
        projection = with_long_numbers(folder)
        projection.url = postgres.create_database()
        sql = "INSERT INTO t VALUES ('empty', :data::jsonb, CAST(:data AS json))"
        projection.file.write_text(f"{projection.file.read_text()}  Empty: {sql}\n")
        projection.produce("Empty", "")
        projection.run()
        rows = {tuple(row) for row in postgres.sql(projection.url, "TABLE t")}
        expect_equal(rows, {*rows_of_long_numbers(), ("empty", "", "")})


@test
def a_long_number_is_still_a_number_in_calculations(folder: str) -> None:
    values = {
        ":data.long + 1": 1.5,
        ":data.long > 1": 0,
        "1 >= :data.long": 1,
        ":data.huge < 0": 1,
        "coalesce(:data.long, 0) < 1": 1,
        "1 > coalesce(:data.long, 0)": 1,
        ":data.long BETWEEN 0 AND 1": 1,
        ":data.long NOT BETWEEN 0 AND 1": 0,
        "1 BETWEEN 0 AND :data.long": 0,
        "max(:data.long, 2)": 2,
        "(SELECT count(*) WHERE :data.huge = '-18446744073709551617') > 0": 1,
        "CASE WHEN 2 > 1 THEN :data.huge END": "-18446744073709551617",
        ":data.huge <> '-18446744073709551617'": 0,
        ":data.double": 0.30000000000000004,
        ":data.padded": 2.5,
    }
    columns = ", ".join(f"c{i}" for i in range(len(values)))
    sql = f"INSERT INTO t VALUES (:data.long, {', '.join(values)})"
    projection = Projection(folder, f"amount real, {columns}", Add=sql)
    projection.produce(
        "Add",
        '{"long":0.50000000000000000001,"huge":-18446744073709551617,'
        '"double":0.30000000000000004,"padded":2.50000000000000000000}',
    )
    projection.run()
    [(amount, *found)] = projection.rows()
    expect_equal((amount, dict(zip(values, found, strict=True))), (0.5, values))


@test
def empty_data_is_null_wherever_it_is_read_as_json(folder: str) -> None:
    sql = "INSERT INTO t VALUES (:data.a.b, json(:data), :data ->> 'a', :data, :bytes)"
    projection = Projection(folder, "a, b, c, d NOT NULL, e NOT NULL", Deleted=sql)
    projection.produce("Deleted", "")
    expect_equal(projection.warned(), [])
    expect_equal(projection.rows(), [(None, None, None, "", b"")])


@test
def the_table_of_the_manual_refuses_a_text_as_an_amount(folder: str) -> None:
    projection = Projection(folder, "")
    text = re.findall(r"```yaml\n(.*?)```", read_page("projections.md"), re.DOTALL)[0]
    projection.file.write_text(text.replace("/accounts/", "/a/"))
    amounts = ("1,250", 5, "1,250", "12 EUR", 1.5, "", "7")
    projection.produce("Deposited", *(json.dumps({"cents": cents}) for cents in amounts))
    said = projection.run("--on-misfit", "skip", status=8)
    expect("5 skipped" in said, "it took a wrong amount", said)
    expect_equal(sqlite_rows(projection.database, "SELECT * FROM balances"), [("1", 12)])


@test
def a_parameter_that_no_event_had_gets_one_warning(folder: str) -> None:
    projection = Projection(
        folder,
        "a, b, c",
        Paid="INSERT INTO t VALUES (:data.usr, :data.usr, :data.coupon);"
        " INSERT INTO t VALUES (:data.none, :attribute.Shop, :namespace.3)",
        Never="INSERT INTO t VALUES (:data.never, 1, 1)",
        Some="&shared INSERT INTO t VALUES (:data.some, :parent, :number)",
        Other="*shared",
    )
    projection.produce("Paid", *['{"user":1,"none":null}'] * 3, options=("--attr", "shop=1"))
    projection.produce("Other", "{}")
    projection.produce("Some", '{"some":1}')
    projection.produce("Paid", '{"user":1,"coupon":2}')
    expect_equal(projection.warned(), [":data.usr", ":attribute.Shop", ":namespace.3"])
    said = projection.run("--rebuild")
    for words in ("p.yaml:5: ", "'Paid'", "the key 'user'", "the key 'shop'"):
        expect(words in said, f"it did not say {words}", said)


@test
def a_later_run_warns_of_a_typo_but_not_of_an_optional_key(folder: str) -> None:
    sql = "INSERT INTO t VALUES (:data.buyer.nmae, :data.line1, :data.line2)"
    projection = Projection(folder, "a, b, c", Paid=sql)
    expect_equal(projection.warned(), [])
    data = '{"buyer":{"name":"Ada"},"line1":"x"}'
    projection.produce("Paid", data)
    expect_equal(projection.warned(), [":data.buyer.nmae"])
    projection.produce("Paid", *[data] * 1000)
    expect_equal(projection.warned(), [":data.buyer.nmae", ":data.line2"])


@test
def a_run_without_an_end_warns_too(folder: str) -> None:
    projection = Projection(
        folder, "a", Old="INSERT INTO t VALUES (:data.old)", New="INSERT INTO t VALUES (:data.new)"
    )
    projection.produce("Old", "{}")
    running = Connector(projection.node, *projection.arguments())
    running.wait_said("warning: .*:data.old")

    def has_warned_while_busy() -> bool:
        projection.produce("New", "{}")
        return ":data.new" in running.stderr.text()

    wait_until(has_warned_while_busy, "the second warning", WAIT_SECONDS)
    running.stop()
    expect_equal(running.stderr.text().count("warning"), 2)


@test
def aliases_work_but_cannot_take_all_memory(folder: str) -> None:
    projection = Projection(folder, "a", A="&one INSERT INTO t VALUES (:type)", B="[*one, *one]")
    good = projection.file.read_text()
    nested = "".join(f"  k{i + 1}: &k{i + 1} [{f'*k{i}, ' * 9}]\n" for i in range(6))
    merged = "".join(f"  m{i + 1}: &m{i + 1} {{<<: *m{i}, k{i}: *m{i}}}\n" for i in range(18))
    for more, words in (
        (f"  k0: &k0 x\n{nested}", "p.yaml:12: the file has over 32768 values"),
        (f"  m0: &m0 {{a: b}}\n{merged}", "counting each alias"),
        (f"  C: &long SELECT '{'x' * 500_000}'\n  D: [{'*long, ' * 9}]\n", "4 MiB"),
        (f"  C: {'[' * 400_000}\n", "p.yaml:7: the file has over 32768 opening brackets"),
        (f"  C: [[{'a,' * 400_000}]]\n", "p.yaml:7: the line has over 32768 commas"),
        ("  C: &loop [*loop]\n", "p.yaml:7: not valid YAML: the alias *loop"),
        ("  C: */events/B\n", "the alias */events/B"),
    ):
        projection.file.write_text(good + more)
        said = projection.run(status=1)
        expect(words in said, f"it did not say {words}", said)
    projection.file.write_text(good.replace("events:", "events: &all") + "<<: *all\n")
    said = projection.run(status=1)
    expect("unknown key 'B'" in said, "the types were not merged into the top level", said)
    projection.file.write_text(good)
    for kind in "AB":
        projection.produce(kind, "")
    projection.run()
    expect_equal(projection.rows(), [("A",), ("B",), ("B",)])


if __name__ == "__main__":
    main()
