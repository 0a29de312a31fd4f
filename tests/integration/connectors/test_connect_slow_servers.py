#!/usr/bin/env python3
"""Connectors make progress with servers that are slower than their timeouts.

The cases mostly wait, so they run at the same time: each runs up to its `yield`, and then each is
checked.
"""

import contextlib
import pathlib
from collections.abc import Generator

from harness import link_tools
from harness.connectors import Connector, once
from harness.postgres_server import Postgres
from harness.rabbitmq_server import RabbitMQ
from harness.slow_proxy import SlowProxy
from harness.webhook_server import Webhook
from harness.weir_test import Server, expect, expect_equal, main, slow_test, wait_until

Case = Generator[None, None, None]

SECONDS = 240
AMQP_ACK = b"\x00\x3c\x00\x50"  # the class and the method
SLEEPER = """
namespaces: ['/busy']
tables: [sizes]
setup: CREATE TABLE sizes (size int)
events:
  Slow: SELECT pg_sleep(45)
  '*': INSERT INTO sizes VALUES (length(:data::text))
"""


def expect_success(connector: Connector) -> str:
    status = connector.wait(SECONDS)
    expect(status == 0, f"exit {status}", connector.stderr.text())
    return connector.stderr.text()


def postgres_is_too_busy_to_read(node: Server, postgres: Postgres) -> Case:
    """It also has two addresses, and must not be taken for frozen."""
    url, file = postgres.create_database(), pathlib.Path(node.folder, "busy.yaml")
    file.write_text(SLEEPER)
    slow = '{"namespace": "/busy", "data": "", "attributes": {"type": "Slow"}}\n'
    large = '{"namespace": "/busy", "data": "' + "x" * 1_000_000 + '"}\n'
    node.weir("produce", "--json", "-", stdin=slow + large)
    with SlowProxy(postgres.port) as proxy:
        both = url.replace(f":{postgres.port}/", f":{postgres.port},127.0.0.1:{proxy.port}/")
        connector = Connector(node, "project", str(file), "--to", both, "--once")
        yield
        said = expect_success(connector)
    expect("still waiting" in said and "trying again" not in said, "it has not waited", said)
    expect_equal(postgres.sql(url, "TABLE sizes"), [["1000000"]])


def the_first_postgres_freezes_later(node: Server, postgres: Postgres) -> Case:
    url = postgres.create_database()
    with SlowProxy(postgres.port) as proxy:
        both = url.replace("@", f"@127.0.0.1:{proxy.port},") + "?connect_timeout=5"
        once(node, "connect", "shop", "--from", url)
        insert = "INSERT INTO weir_outbox (namespace, data) VALUES ('/orders', '{}')".format
        connector = Connector(node, "connect", "shop", "--from", both)
        postgres.sql(url, insert("before"))
        link_tools.wait_for(node, "/orders", ["before"])
        proxy.is_frozen = True
        postgres.sql(url, insert("after"))
        yield
        connector.stderr.wait_line("another server of the URL does", SECONDS)
        wait_until(lambda: link_tools.data(node, "/orders") == ["before", "after"], "rows", SECONDS)
        connector.stop()


def postgres_and_weir_greet_slowly(node: Server, postgres: Postgres) -> Case:
    node.produce("/greeted", "one")
    urls = [postgres.create_database() for _ in range(2)]
    with SlowProxy(postgres.port, 11) as slow_postgres, SlowProxy(node.port, 11) as slow_weir:
        options = (
            (
                "--name",
                "a",
                "--to",
                urls[0].replace(f":{postgres.port}/", f":{slow_postgres.port}/"),
            ),
            ("--name", "b", "--to", urls[1], "-H", f"127.0.0.1:{slow_weir.port}"),
        )
        connectors = [Connector(node, "project", "-n", "/greeted", "--once", *o) for o in options]
        yield
        for connector, url in zip(connectors, urls):
            expect_success(connector)
            expect_equal(postgres.sql(url, "SELECT data FROM weir_events"), [["one"]])


def weir_greets_a_webhook_slowly(node: Server) -> Case:
    node.produce("/posted", "one")
    with SlowProxy(node.port, 11) as proxy, Webhook(lambda _: (204, {})) as hook:
        key = pathlib.Path(node.folder, "hook.key")
        key.touch(0o600)
        key.write_text("whsec_" + "a" * 44)
        options = ("--to", hook.url, "--secret-file", str(key), "-H", f"127.0.0.1:{proxy.port}")
        connector = Connector(node, "connect", "hook", "-n", "/posted", *options, "--once")
        yield
        expect_success(connector)
        expect_equal(len(hook.requests), 1)


def rabbitmq_is_slow(node: Server, rabbit: RabbitMQ, name: str, proxy: SlowProxy) -> Case:
    rabbit.declare(name, name, "#", None)
    node.produce(f"/{name}", "one")
    with proxy:
        url = rabbit.url(name).replace(f":{rabbit.port}/", f":{proxy.port}/")
        connector = Connector(node, "connect", name, "-n", f"/{name}", "--to", url, "--once")
        yield
        expect("trying again" in expect_success(connector), "the broker was not slow")
    expect_equal({message.body for message in rabbit.take(name)}, {b"one"})


@slow_test
def slow_servers_get_more_time_and_a_frozen_one_is_left(folder: str) -> None:
    with Postgres() as postgres, RabbitMQ() as rabbit, contextlib.ExitStack() as stack:
        node = link_tools.start(folder, "node")
        late_acks = SlowProxy(rabbit.port, delay_of=lambda data: 32 if AMQP_ACK in data else 0)
        cases = [
            rabbitmq_is_slow(node, rabbit, "confirming", late_acks),
            rabbitmq_is_slow(node, rabbit, "greeting", SlowProxy(rabbit.port, 13)),
            postgres_is_too_busy_to_read(node, postgres),
            the_first_postgres_freezes_later(node, postgres),
            postgres_and_weir_greet_slowly(node, postgres),
            weir_greets_a_webhook_slowly(node),
        ]
        for case in cases:
            stack.callback(case.close)
            next(case)
        for case in cases:
            next(case, None)


if __name__ == "__main__":
    main()
