#!/usr/bin/env python3
"""Runs the examples of connectors.md and projections.md. Kafka's tests have those for Kafka."""

import base64
import hmac
import re
from pathlib import Path

from harness.connectors import manual_section
from harness.pages import examples_in, read_page
from harness.postgres_server import Postgres
from harness.rabbitmq_server import RabbitMQ
from harness.webhook_server import Webhook
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until


@test
def every_example_has_a_test(_: str) -> None:
    tests = "".join(path.read_text("utf-8") for path in Path(__file__).parent.glob("test_*.py"))
    pages = "connectors.md", "projections.md", "webhooks.md"
    sections = "".join(map(read_page, pages)).split("\n## ")
    headings = {text.partition("\n")[0] for text in sections if examples_in(text)}
    expect_equal(headings, set(re.findall(r'manual_section\("(.*?)"', tests)), "the sections")


def try_projection(folder: str, client: str, places: dict[str, str]) -> None:
    node = Server(folder)
    with manual_section("A projection", node, places, "projections.md") as section:
        section.run_examples()
        (closed,) = node.produce("/accounts/7", "{}", options=("--attr", "type=Closed"))
        query = re.findall(r"```sql\n(.*?)```", read_page("projections.md"), re.DOTALL)[0]
        query = query.replace("$1", "'balances'").replace("$2", f"'{closed}'")
        expect_equal(section.run(f'{client} "{query}"'), "", "the progress before the run")
        for option in ("", "--rebuild"):
            section.run(f"{section.command('balances.yaml')} {option}")
            expect_equal(section.run(f'{client} "{query}"'), "1", "the progress")
            expect_equal(section.run(section.command("FROM balances")), "", "the table")
    with manual_section("Changing the file", node, places, "projections.md") as section:
        section.run_examples()
        expect("name text)" in section.run("cat balances.yaml"), "the setup lacks the new column")
    with manual_section("Erasing a customer", node, places, "projections.md") as section:
        section.run_examples(end=2)
        project = section.command("balances.yaml")

        def await_names(names: str) -> None:
            query = f'{client} "SELECT name FROM balances"'
            wait_until(lambda: section.run(f"{query} || echo locked") == names, f"names {names!r}")

        # The last connection to close would empty SQLite's log, so the projection keeps running.
        section.run(f"{project.removesuffix(' --once')} &")
        await_names("Ada Lovelace")
        node.produce("/accounts/8", "Ada Lovelace", options=("--delay", "1h"))
        section.run_examples(start=2, end=4)
        await_names("")
        section.run_examples(start=5, end=6)
        cleared = section.run(section.command("VACUUM"))
        expect_equal([cleared], [""] if places else section.examples[-1][1], "the checkpoint")
        expect_equal(node.weir("timers", "list", "--output", "json").lines, [], "timers")
        for file in Path(folder).glob("shop.db*"):
            expect(b"Lovelace" not in file.read_bytes(), "the name is still in", file)
        section.run("kill $! && { wait $! || true; }")
        expect_equal(node.events("-n", "/accounts/8"), [])
        expect("has erased" in section.run(f"{project} --rebuild 2>&1"), "no notice")
        expect_equal(section.run(f'{client} "SELECT * FROM balances"'), "", "the table")


@test
def a_projection_fills_sqlite(folder: str) -> None:
    try_projection(folder, "sqlite3 shop.db", {})


@slow_test
def the_same_projection_and_an_outbox_work_in_postgresql(folder: str) -> None:
    with Postgres() as postgres:
        url, psql = postgres.create_database(), f"{postgres.program('psql')} -X"
        client = f"{psql} {url} -Atqc"
        places = {"sqlite:shop.db": url, "sqlite3 shop.db": client}
        places["'.timeout 5000' VACUUM 'PRAGMA wal_checkpoint(TRUNCATE)'"] = "'VACUUM FULL'"
        try_projection(folder, client, places)
        Path(folder, "outbox").mkdir()
        places = {"postgresql://db/shop": url, "psql": psql}
        with manual_section("An outbox", Server(f"{folder}/outbox"), places) as section:
            section.run_examples()
        expect_equal(postgres.sql(url, "SELECT data FROM weir_outbox"), [["500"]], "the kept rows")


@slow_test
def an_event_travels_through_rabbitmq(folder: str) -> None:
    with RabbitMQ() as broker:
        broker.declare("mail", "letters", "mail.*")
        places = {"//rabbit": f"//127.0.0.1:{broker.port}"}
        with manual_section("RabbitMQ", Server(folder), places) as section:
            section.run_examples()


@test
def a_webhook_is_signed_with_the_new_key(folder: str) -> None:
    with Webhook() as receiver:
        places = {"https://crm.example/hook": receiver.url}
        with manual_section("Sending events", Server(folder), places, "webhooks.md") as section:
            section.run_examples()
    request, raw = receiver.requests
    expect_equal((raw.body, raw.headers["authorization"]), (b'{"name":"Ada"}', "Bearer 7c1f09"))
    key = base64.b64decode(Path(folder, "hook.key").read_bytes().removeprefix(b"whsec_"))
    signed = f"{request.message_id}.{request.headers['webhook-timestamp']}.".encode() + request.body
    signature = base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
    expect_equal(request.headers["webhook-signature"], f"v1,{signature}")


@test
def the_token_may_write_only_its_own_position(folder: str) -> None:
    node = Server(folder)
    with manual_section("Logins and rights", node, {}) as section:
        section.run_examples()
    (token,) = node.weir("access", "list", "--output", "json").json_lines()
    position = "/.links/connect/orders"
    expect_equal((token["produce"], token["trim"]), ([position], [position]))
    expect_equal(set(token["consume"]), {position, "/orders/**"})


if __name__ == "__main__":
    main()
