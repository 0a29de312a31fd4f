#!/usr/bin/env python3
"""`weir connect --to amqp://` against a real RabbitMQ, which all tests share."""

import base64
import contextlib
import datetime
import functools
import json
import os
import pathlib
import shutil
import signal
import tempfile

from harness import link_tools
from harness.certificates import Authority
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.rabbitmq_server import Message, RabbitMQ
from harness.weir_test import Server, expect, expect_equal, free_port, main, run_weir, slow_test
from harness.weir_test import wait_until

FAILED, UNREACHABLE, SKIPPED = 1, 3, 8
MESSAGE_BYTES_MAX = 900_000
FRAME_BYTES_MAX = 8192
TLS_PORT = free_port()
shared = contextlib.ExitStack()


@functools.cache
def authority() -> Authority:
    return Authority(shared.enter_context(tempfile.TemporaryDirectory()) + "/authority")


@functools.cache
def rabbit() -> RabbitMQ:
    certificate, key = authority().sign("broker", "IP:127.0.0.1")
    settings = {
        "max_message_size": MESSAGE_BYTES_MAX,
        "frame_max": FRAME_BYTES_MAX,
        "listeners.ssl.1": f"127.0.0.1:{TLS_PORT}",
        "ssl_options.certfile": certificate,
        "ssl_options.keyfile": key,
        "ssl_options.cacertfile": authority().file,
        "ssl_options.verify": "verify_peer",
        "ssl_options.fail_if_no_peer_cert": "true",
    }
    return shared.enter_context(RabbitMQ(settings))


def to(url: str) -> tuple[str, ...]:
    return ("connect", "mail", "-n", "/mail/**", "--to", url)


def declared(name: str, binding: str = "#", arguments: object = None) -> tuple[str, ...]:
    """Declares an exchange and a queue of that name. Returns the arguments of their connector."""
    rabbit().declare(name, name, binding, arguments)
    return to(rabbit().url(name))


def texts(messages: list[Message]) -> list[str]:
    return [message.body.decode() for message in messages]


def numbers(count: int) -> list[str]:
    return [str(number) for number in range(count)]


def first_arrivals(messages: list[Message]) -> list[str]:
    return list(dict.fromkeys(message.headers["weir-id"][:25] for message in messages))


def expect_said(node: Server, arguments: tuple[str, ...], status: int, *words: str) -> str:
    said = once(node, *arguments, status=status).stderr
    expect(all(word in said for word in words), f"it did not say {words}", said)
    return said


@slow_test
def accepted_patterns_apply_from_the_position(folder: str) -> None:
    node = link_tools.start(folder, "node")
    wider = (*declared("patterns"), "-n", "/post/*")
    node.produce("/post/1", "earlier")
    node.produce("/mail/1", "one")
    once(node, *wider[:-2])
    node.produce("/post/1", "two")
    expect_said(node, wider, FAILED, "--accept-changes")
    said = expect_said(node, (*wider, "--accept-changes"), 0, "earlier events of /post/* are left")
    expect("exchange" not in said, "a false warning", said)
    expect_said(node, wider, 0, "0 stored")
    expect_equal(texts(rabbit().take("patterns")), ["one", "two"])


@slow_test
def a_message_has_the_events_data_namespace_and_attributes(folder: str) -> None:
    node, arguments = Server(folder), declared("fields")
    (parent,) = node.produce("/other", "not sent")
    attributes = {"type": "Sent", "note": "a\r\nb: ü", "weir-id": "forged", "CC": "x", "BCC": "x"}
    data = bytes(range(256)) * 1000
    event = {"data_base64": base64.b64encode(data).decode(), "attributes": attributes}
    line = json.dumps({"namespace": "/mail/ü", "parent": parent, **event})
    (first_id,) = node.weir("produce", "--json", "-", stdin=line).lines
    link_tools.produce_numbered(node, "/mail/numbered", "-d", "")
    expect_said(node, arguments, 0, "2 stored")
    expect_said(node, arguments, 0, "0 stored")

    first, second = rabbit().take("fields")
    expect(first.body == data, "another body")
    time = datetime.datetime.strptime(first.headers.pop("weir-time"), "%Y-%m-%dT%H:%M:%S.%f%z")
    expect_equal(int(time.timestamp()), first.properties.timestamp)
    expect(first.headers.pop("weir-cluster") in json.dumps(node.status()), "another cluster")
    message_id = first.properties.message_id
    expect(message_id.startswith(f"{first_id}-"), "another event's id", message_id)
    own = {"weir-id": message_id, "weir-namespace": "/mail/ü", "weir-parent": parent}
    expect_equal(first.headers, {**own, "type": "Sent", "note": attributes["note"]})
    expect_equal(first.key, "/mail/ü")
    expect_equal((second.body, second.headers["weir-number"]), (b"", "1"))
    expect_said(node, declared("another"), FAILED, "--reset")


@slow_test
def a_dotted_key_has_a_word_for_each_part_of_the_namespace(folder: str) -> None:
    node, arguments = Server(folder), declared("dotted", "mail.*")
    keys = {
        "/mail/7": "mail.7",
        "/mail/ada@example.org": "mail.ada@example%2Eorg",
        "/mail/a%2Eb": "mail.a%252Eb",
        "/mail/" + "x" * 250: "mail." + "x" * 250,
    }
    for name in keys:
        node.produce(name, "x")
    expect_said(node, arguments, FAILED, "matches /mail/7", "--routing-key dotted")
    arguments += ("--routing-key", "dotted")
    once(node, *arguments)
    arrived = [(m.headers["weir-namespace"], m.key) for m in rabbit().take("dotted")]
    expect_equal(arrived, list(keys.items()))
    node.produce("/mail/7/8", "x")
    node.produce("/mail/" + "x" * 248 + ".", "x")
    skipping = (*arguments, "--on-misfit", "skip")
    expect_said(node, skipping, SKIPPED, "matches mail.7.8", "of 256 bytes", "2 skipped")


@slow_test
def waits_for_the_exchange_and_for_a_route(folder: str) -> None:
    node = Server(folder)
    node.produce("/mail/a", "one", "two")
    (unroutable,) = node.produce("/mail/b", "three")
    running = Connector(node, *to(rabbit().url("late")))
    running.wait_said("no exchange 'late'")
    declared("late", "/mail/a")
    running.wait_said(f"{unroutable} .*cannot route")
    wait_until(
        lambda: unroutable in node.weir("followers", "--output", "json").stdout,
        "the reason in the list of followers",
        WAIT_SECONDS,
    )
    declared("late", "/mail/b")
    expect_equal(list(dict.fromkeys(texts(rabbit().take("late", 3)))), ["one", "two", "three"])
    running.stop()


@slow_test
def misfits_are_named_and_skipped_only_on_request(folder: str) -> None:
    node, arguments = Server(folder), declared("misfits", "/mail/a")
    for reason, event in {
        "cannot route": {"namespace": "/mail/b"},
        "routing key": {"namespace": "/mail" + "/long" * 60},
        "frame_max": {"attributes": {"a": "x" * FRAME_BYTES_MAX}},
        "max size": {"data": "x" * (MESSAGE_BYTES_MAX + 1)},
    }.items():
        ids = node.produce("/mail/a", *numbers(20))
        line = json.dumps({"namespace": "/mail/a", "data": "misfit", **event})
        (misfit,) = node.weir("produce", "--json", "-", stdin=line).lines
        ids += node.produce("/mail/a", *numbers(20))
        expect_said(node, arguments, FAILED, misfit, reason)
        count = rabbit().count("misfits")
        expect_said(node, arguments, FAILED, misfit, reason)
        expect_equal(rabbit().count("misfits"), count, "another attempt sends no later event")
        skipping = (*arguments, "--on-misfit", "skip")
        expect_said(node, skipping, SKIPPED, misfit, "20 stored", "1 skipped")
        expect_equal(first_arrivals(rabbit().take("misfits")), ids, reason)


@slow_test
def a_backlog_passes_through_a_short_queue_and_nothing_is_skipped(folder: str) -> None:
    limit = {"x-max-length": 10, "x-overflow": "reject-publish"}
    node, arguments = Server(folder), (*declared("short", "#", limit), "--on-misfit", "skip")
    node.produce("/mail/a", *numbers(25))
    arrived = []
    for _ in range(2):
        expect_said(node, arguments, UNREACHABLE, "is full", "0 skipped")
        arrived += rabbit().take("short")
    once(node, *arguments)
    expect_equal(texts(arrived + rabbit().take("short")), numbers(25))


@slow_test
def an_alarm_is_waited_out(folder: str) -> None:
    node, arguments = Server(folder), declared("alarm")
    ids = node.produce_lines("/mail/a", numbers(100))
    running = Connector(node, *arguments)
    arrived = rabbit().take("alarm", len(ids))
    rabbit().control("set_vm_memory_high_watermark", "0")
    try:
        ids += node.produce_lines("/mail/a", ["x" * MESSAGE_BYTES_MAX] * 10)
        running.wait_said("blocks publishers")
    finally:
        rabbit().control("set_vm_memory_high_watermark", "0.4")
    running.wait_said("working again")
    running.stop()
    once(node, *arguments)
    expect_equal(first_arrivals(arrived + rabbit().take("alarm")), ids)


@slow_test
def a_login_comes_from_a_file_and_is_never_printed(folder: str) -> None:
    node, file = Server(folder), pathlib.Path(folder, "url")
    declared("login")
    node.produce("/mail/a", "one")
    for login, path, status, words in (
        ("guest:sesame", "/login", FAILED, "ACCESS_REFUSED"),
        ("guest:sesame", "", FAILED, "/EXCHANGE"),
        ("guest:sesame", "/login?vhots=a", FAILED, "/EXCHANGE"),
        ("guest:guest", "/login?vhost=/a%20b", FAILED, "vhost /a b not found"),
        ("guest:%67uest", "/login?vhost=%2F", 0, "1 stored"),
    ):
        file.write_text(f"amqp://{login}@127.0.0.1:{rabbit().port}{path}\n")
        said = expect_said(node, to(f"@{file}"), status, words)
        expect("sesame" not in said, "it printed the password", said)


@slow_test
def tls_checks_the_authority_and_the_host(folder: str) -> None:
    node = Server(folder)
    declared("tls")
    lines = [*numbers(50), "x" * MESSAGE_BYTES_MAX]
    node.produce_lines("/mail/a", lines)
    certificate, key = authority().sign("client", "DNS:client")
    rest = f"{TLS_PORT}/tls?certfile={certificate}&keyfile={key}"
    trust = ("--remote-ca", authority().file)
    expect_said(node, to(f"amqps://127.0.0.1:{rest}"), FAILED, "cannot verify")
    expect_said(node, (*to(f"amqps://localhost:{rest}"), *trust), FAILED, "cannot verify")
    once(node, *to(f"amqps://127.0.0.1:{rest}"), *trust)
    expect(texts(rabbit().take("tls")) == lines, "other messages")


@slow_test
def with_a_token_done_by_removes_only_confirmed_events(folder: str) -> None:
    node, arguments = Server(folder), declared("done", "/mail/a")
    admin = functools.partial(run_weir, "--socket", os.path.join(node.data, "socket"))
    rights = ("--connector", "mail", "--consume", "/mail/**")
    env = {"WEIR_TOKEN": admin("access", "add", "mail", *rights).stdout.strip()}
    node.produce("/mail/a", "one")
    node.produce("/mail/b", "two")
    admin("access", "on")
    once(node, *arguments, env=env, status=FAILED)
    admin("retention", "set", "/mail/**", "--done-by", "process.mail", "--yes")
    wait_until(
        lambda: link_tools.data(node, "/mail/**", env=env) == ["two"], "the removal", WAIT_SECONDS
    )
    once(node, *declared("done", "/mail/b"), env=env)
    expect_equal(texts(rabbit().take("done")), ["one", "two"])


@slow_test
def a_restored_cluster_goes_on_from_the_position_in_its_backup(folder: str) -> None:
    node, arguments = link_tools.start(folder, "node"), declared("restored")
    node.produce("/mail/a", "one")
    once(node, *arguments)
    node.produce("/mail/a", "two")
    node.weir("backup", f"{folder}/backup")
    node.produce("/mail/a", "lost")
    once(node, *arguments)
    link_tools.restore(node, f"{folder}/backup")
    node.produce("/mail/a", "three")
    expect_said(node, arguments, 0, "was restored")
    messages = rabbit().take("restored")
    expect_equal(texts(messages), ["one", "two", "lost", "two", "three"])
    expect_equal(messages[1].properties.message_id, messages[3].properties.message_id)


@slow_test
def ids_differ_between_clusters_except_for_an_older_connector(folder: str) -> None:
    def sent_ids(node: Server, *options: str) -> list[str]:
        once(node, *arguments, *options)
        return [message.properties.message_id for message in rabbit().take("ids")]

    arguments, position = declared("ids"), "/.links/connect/mail"
    first, second = link_tools.start(folder, "first"), link_tools.start(folder, "second")
    ids = first.produce("/mail/a", "sale")
    expect_equal(second.produce("/mail/a", "sale"), ids)
    unique = sent_ids(first)
    expect(unique != sent_ids(second), "two clusters have sent the same id")
    expect_equal(sent_ids(first, "--reset"), unique)

    newest = first.events("-n", position)[-1]
    older = json.loads(newest["data"])
    del older["ids"]
    first.produce(position, json.dumps(older), options=("--expect", str(newest["number"])))
    ids += first.produce("/mail/a", "more")
    expect_equal(sent_ids(first), ids[1:])
    expect_equal(sent_ids(first, "--reset"), ids)
    expect_equal(sent_ids(first, "--reset", "--message-ids", "unique")[:1], unique)


@slow_test
def two_connectors_keep_the_order_while_every_side_is_killed(folder: str) -> None:
    node, arguments = Server(folder), declared("kills")
    running = [Connector(node, *arguments) for _ in range(2)]
    ids: list[str] = []
    for victim in (0, 1, node, 0, 1, rabbit()):
        before = rabbit().count("kills")
        ids += node.produce_lines("/mail/a", numbers(500))
        wait_until(lambda: rabbit().count("kills") > before, "more messages", WAIT_SECONDS)
        if isinstance(victim, int):
            running[victim] = running[victim].again()
        else:
            victim.kill()
            victim.start()
    ids += node.produce("/mail/a", "last")
    arrived: list[Message] = []
    while "last" not in texts(arrived):
        arrived += rabbit().take("kills", 1)
    expect(first_arrivals(arrived) == ids, "events are missing or out of order")
    for each in running:
        each.stop()


@slow_test
def unconfirmed_events_are_sent_again_and_reset_refills_a_wiped_broker(folder: str) -> None:
    node, arguments = Server(folder), declared("wiped")
    ids = node.produce("/mail/a", "one")
    running = Connector(node, *arguments)
    positions = functools.partial(node.events, "-n", "/.links/connect/mail")
    wait_until(lambda: len(positions()) >= 2, "the event's position", WAIT_SECONDS)
    rabbit().popen.send_signal(signal.SIGSTOP)
    try:
        ids += node.produce_lines("/mail/a", ["x" * MESSAGE_BYTES_MAX] * 10)
        running.stop()
    finally:
        rabbit().kill()
        shutil.rmtree(rabbit().data)
        rabbit().start()
    once(node, *declared("wiped"))
    expect_equal(first_arrivals(rabbit().take("wiped")), ids[1:])
    once(node, *arguments, "--reset")
    expect_equal(first_arrivals(rabbit().take("wiped")), ids)


@slow_test
def the_end_is_that_of_the_start_although_the_broker_is_away(folder: str) -> None:
    node, arguments = Server(folder), declared("late")
    node.produce("/mail/a", "old")
    rabbit().stop()
    try:
        running = Connector(node, *arguments, "--start", "end")
        running.wait_said("amqp://")
        node.produce("/mail/a", "new")
    finally:
        rabbit().start()
    expect_equal(texts(rabbit().take("late", 1)), ["new"])
    running.stop()


if __name__ == "__main__":
    with shared:
        main()
