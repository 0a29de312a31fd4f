#!/usr/bin/env python3
"""`weir connect` to and from a real Kafka broker, which Kafka's Java clients fill and read."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import pathlib
import shutil
from typing import Any

from harness import link_tools
from harness.certificates import Authority
from harness.connectors import WAIT_SECONDS, Connector, manual_section, once
from harness.kafka_server import Kafka, Record
from harness.small_disk import fill_with_file, small_disk
from harness.slow_proxy import SlowProxy
from harness.weir_test import Process, Server, expect, expect_equal, free_port, main, test
from harness.weir_test import wait_until

FAILED, SKIPPED, GONE = 1, 8, 12
SKIP = ("--on-misfit", "skip")
AFTER_RESTORE = ("--on-restore", "continue")
servers = contextlib.ExitStack()


@functools.cache
def kafka() -> Kafka:
    return servers.enter_context(Kafka())


def to(topic: str, pattern: str = "/out/**") -> tuple[str, ...]:
    return "connect", "out", "-n", pattern, "--to", kafka().url(topic)


def from_(topic: str) -> tuple[str, ...]:
    return "connect", "in", "--from", kafka().url(topic), "--into", "/in"


def says(words: str, node: Server, *arguments: str, **options: Any) -> str:
    said = once(node, *arguments, **options).stderr
    expect(words in said, f"it did not say {words!r}", said)
    return said


def put(topic: str, *texts: str, partition: int = 0) -> None:
    kafka().produce(topic, [Record(text.encode(), partition=partition) for text in texts])


def sent(topic: str, count: int = 0) -> list[str]:
    return [(record.value or b"").decode() for record in kafka().consume(topic, count)]


def first_arrivals(topic: str) -> list[str]:
    return list(dict.fromkeys(sent(topic)))


def stored(node: Server) -> list[str]:
    return link_tools.data(node, "/in")


def recreate(topic: str) -> None:
    kafka().delete_topic(topic)
    kafka().create_topic(name=topic)


@test
def the_examples_of_the_manual_work(folder: str) -> None:
    orders, clicks = kafka().create_topic(name="orders"), kafka().create_topic(name="clicks")
    kafka().produce(clicks, [Record(b"cart", b"ada")])
    with manual_section("Kafka", Server(folder), {"//broker": f"//{kafka().address}"}) as section:
        section.run_examples()
    expect_equal(first_arrivals(orders), ["paid"])


@test
def a_broker_that_greets_slowly_gets_more_time(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    node.produce("/out/a", "one")
    with SlowProxy(kafka().port, greeting_seconds=11) as proxy:
        url = f"kafka://127.0.0.1:{proxy.port}/{topic}"
        node.weir(*to(topic)[:-1], url, "--once", seconds=4 * WAIT_SECONDS)
    expect_equal(sent(topic), ["one"])


@test
def events_become_records_in_the_partitions_that_java_chooses(folder: str) -> None:
    node, topic, reference = Server(folder), kafka().create_topic(5), kafka().create_topic(5)
    names = [f"/out/{'é' * count}x" for count in range(10)]
    parent = [node.produce(name, "")[0] for name in names][0]
    pairs = "type=Paid", "weir-id=forged", "kafka-key=k", "empty="
    attributes = [f"--attr={pair}" for pair in pairs]
    link_tools.produce_numbered(node, "/out/full", "-d", "x", "--parent", parent, *attributes)
    node.produce("/out/null", "", options=("--attr", "kafka-null=true"))
    says("12 stored", node, *to(topic))
    says("0 stored", node, *to(topic))

    records = {record.key: record for record in kafka().consume(topic)}
    kafka().produce(reference, [Record(b"", name.encode()) for name in names])
    for record in kafka().consume(reference, len(names)):
        expect_equal(records[record.key].partition, record.partition)
        expect_equal(records[record.key].value, b"")
    expect_equal(records[b"/out/null"].value, None)
    (event,) = node.events("-n", "/out/full")
    headers = [header for header in records[b"/out/full"].headers if header[0] != "weir-cluster"]
    message_id = dict(headers)["weir-id"].decode()
    expect(message_id.startswith(event["id"] + "-"), "another event's id", message_id)
    expected = {"weir-id": message_id, "weir-namespace": "/out/full", "weir-number": "1"}
    expected |= {"weir-time": event["timestamp"], "weir-parent": parent, "weir-topic": topic}
    expected |= {"type": "Paid", "empty": ""}
    expect_equal(sorted(headers), sorted((name, text.encode()) for name, text in expected.items()))
    says("--reset", node, *to(reference), status=FAILED)


@test
def records_keep_their_keys_headers_times_and_nulls(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic(config={"compression.type": "zstd"})
    names = {"type": "type", "p": "%70", "$ttl": "%24ttl", "kafka-key": "%6Bafka-key", "": "%"}
    names |= {"copied-id": "%63opied-id", "é\n%": "é%0A%25"}
    headers = [*((name, b"v") for name in names), ("a,b", None), ("c", None)]
    records = [Record(b"x", b"../a b", headers, time_ms=1234), Record(None), Record(b"", b"")]
    kafka().produce(topic, [*records, Record(b"\xff", b"\xff\0")])
    says("4 stored", node, *from_(topic), "--key-in-namespace")

    full, null, empty, binary = events = node.events("-n", "/in", "-n", "/in/*")
    namespaces = [event["namespace"] for event in events]
    expect_equal(namespaces, ["/in/%2E%2E%2Fa%20b", "/in", "/in", "/in/%FF%00"])
    expect(full["attributes"].pop("kafka-source").endswith(f"/{topic}"), "another source")
    expected = {"kafka-partition": "0", "kafka-offset": "0", "kafka-time": "1234"}
    expected |= {"kafka-key": "../a b", "a%2Cb": "", "c": "", "kafka-null-headers": "a%2Cb,c"}
    expect_equal(full["attributes"], expected | dict.fromkeys(names.values(), "v"))
    for event, values in (null, ["true", None]), (empty, [None, ""]):
        expect_equal([*map(event["attributes"].get, ("kafka-null", "kafka-key"))], values)
    expect_equal(binary["data_base64"], "/w==")
    says("--reset", node, *from_(topic), status=FAILED)


@test
def compressed_records_with_repeated_headers_arrive(folder: str) -> None:
    node, texts = Server(folder), ["x" * 500_000, "small"]
    headers = [("hop", b"1"), ("hop", b"2")]
    for codec in "gzip", "snappy", "lz4":
        topic = kafka().create_topic(config={"compression.type": codec})
        kafka().produce(topic, [Record(text.encode(), headers=headers) for text in texts])
        says("2 stored", node, *from_(topic), "--reset")
    expect(stored(node) == 3 * texts, "other data")


@test
def a_slow_answer_does_not_end_the_connection(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    file = pathlib.Path(folder, "kafka.properties")
    file.write_text("fetch.wait.max.ms=2500", encoding="ascii")  # other requests wait for a fetch
    put(topic, "old")
    source = Connector(node, *from_(topic), "--kafka-config", str(file))
    link_tools.wait_for(node, "/in", ["old"])
    kafka().add_partitions(topic, 2)
    put(topic, "new", partition=1)
    wait_until(lambda: stored(node) == ["old", "new"], "the new partition", 2 * WAIT_SECONDS)
    source.stop()
    expect("cannot reach" not in source.stderr.text(), "a false outage", source.stderr.text())


@test
def only_committed_records_arrive_and_nothing_echoes(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    put(topic, "first")
    kafka().produce(topic, [Record(b"aborted")], abort=True)
    kafka().begin(topic, [Record(b"committed")])
    says("1 stored", node, *from_(topic))
    node.produce("/out/a", "own")
    says("1 stored, 1 ignored", node, *to(topic, "/**"))
    says("0 stored", node, *to(topic, "/**"))  # the open transaction does not look like a loss
    kafka().commit(topic)
    wait_until(lambda: "1 stored, 1 ignored" in once(node, *from_(topic)).stderr, "it", 60)
    expect_equal(stored(node), ["first", "committed"])

    kafka().delete_records(topic, 0, 6)  # with the commit's marker, which is not a loss either
    says("0 stored", node, *from_(topic))


@test
def removed_records_and_a_replaced_topic_stop_the_source(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    put(topic, "before")
    says("0 stored", node, *from_(topic), "--start", "end")
    put(topic, "lost", "a")
    kafka().delete_records(topic, 0, 2)
    says("offsets 1 to 1 of partition 0", node, *from_(topic), status=GONE)
    says("1 stored", node, *from_(topic), "--on-gone", "continue")

    recreate(topic)
    says("ends before the stored offset", node, *from_(topic), status=FAILED)
    put(topic, "b", "c", "d")
    says("other records than before", node, *from_(topic), status=FAILED)
    says("twice", node, *from_(topic), *AFTER_RESTORE)
    says("0 stored", node, *from_(topic))
    expect_equal(stored(node), ["a", "b", "c", "d"])


@test
def a_replaced_topic_stops_the_sink(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic(2)
    node.produce("/out/a", "one")
    once(node, *to(topic))
    for text in "with fewer partitions", "with fewer records":
        recreate(topic)
        says("--reset", node, *to(topic), status=FAILED)
        says("going on", node, *to(topic), *AFTER_RESTORE)
        node.produce("/out/a", text)
        once(node, *to(topic))
        expect_equal(sent(topic), [text])


@test
def a_refused_event_is_named_and_never_overtaken(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic(config={"max.message.bytes": 1000})
    fitting = list("abcdefg")  # each of them, but not as one group
    *_, large, _ = node.produce("/out/a", *fitting, "x" * 2000, "last")
    expect("too large" in says(large, node, *to(topic), status=FAILED), "no reason")
    expect_equal(first_arrivals(topic), fitting)
    says(large, node, *to(topic), *SKIP, status=SKIPPED)
    expect_equal(first_arrivals(topic), [*fitting, "last"])


@test
def a_refused_record_is_named(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic(config={"max.message.bytes": 4 << 20})
    misfits = [
        Record(b"", headers=[(f"h{number}", None) for number in range(60)]),
        Record(b"", headers=[("%" * 86, b"")]),
        Record(b"", b"/" * 400),
        Record(bytes(2 << 20)),
    ]
    kafka().produce(topic, [Record(b"first"), *misfits, Record(b"last")])
    arguments = *from_(topic), "--key-in-namespace"
    says("offset 1 of partition 0: its headers", node, *arguments, status=FAILED)
    expect_equal(stored(node), ["first"])
    says("4 skipped", node, *arguments, *SKIP, status=SKIPPED)
    expect_equal(stored(node), ["first", "last"])


@test
def logins_come_from_the_file_and_stay_secret(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    node.produce("/out/a", "one")
    file = pathlib.Path(folder, "kafka.properties")
    url = f"kafka://127.0.0.1:{free_port()},127.0.0.1:{kafka().login_port}/{topic}"
    arguments = *to(topic)[:-1], url, "--kafka-config", str(file)
    says("cannot read", node, *arguments, status=FAILED)
    login = "\ufeff# a login\r\nsecurity.protocol = sasl_plaintext\r\n\nsasl.mechanism=PLAIN\n"
    for line, words, status in (
        ("sesame==", "line 7: expected", FAILED),
        ("linger.ms=sesame", "line 7: the property or its value", FAILED),
        ("sasl.password=sesame2", "cannot log in", FAILED),
        ("sasl.password=sesame", "1 stored", 0),
    ):
        file.write_text(f"{login}sasl.username=weir\nacks=0\n{line}", encoding="utf-8")
        expect("sesame" not in says(words, node, *arguments, status=status), "it shows the secret")
    says("/TOPIC", node, *to("a/b"), status=FAILED)


@test
def a_scram_login_works_or_names_the_old_library(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    file = pathlib.Path(folder, "kafka.properties")
    login = "security.protocol=sasl_plaintext\nsasl.username=weir\nsasl.mechanism="
    url = f"kafka://127.0.0.1:{kafka().login_port}/{topic}"
    arguments = *to(topic)[:-1], url, "--kafka-config", str(file)
    file.write_text(f"{login}SCRAM-SHA-256\nsasl.password=sesame", encoding="utf-8")
    if ctypes.CDLL("librdkafka.so.1").rd_kafka_version() < 0x02060100:
        says("Kafka 4 refuses librdkafka before 2.6.1", node, *arguments, status=FAILED)
    else:
        once(node, *arguments)
    file.write_text(f"{login}PLAIN\nsasl.password=wrong", encoding="utf-8")
    said = says("cannot log in", node, *arguments, status=FAILED)
    expect("2.6.1" not in said, "it blames the library for a wrong password", said)


@test
def the_certificate_of_another_host_is_refused(folder: str) -> None:
    node, authority = Server(folder), Authority(f"{folder}/authority")
    certificate, key = authority.sign("broker", "DNS:other.example")
    address, file = f"127.0.0.1:{free_port()}", pathlib.Path(folder, "kafka.properties")
    files = "-cert", certificate, "-key", key
    broker = Process(["openssl", "s_server", "-www", "-accept", address, *files])
    broker.stdout.wait_line("ACCEPT", WAIT_SECONDS)
    file.write_text(f"security.protocol=ssl\nssl.ca.location={authority.file}", encoding="utf-8")
    arguments = "connect", "out", "-n", "/out", "--to", f"kafka://{address}/topic"
    says("certificate verify failed", node, *arguments, "--kafka-config", str(file), status=FAILED)


@test
def followers_with_tokens_wait_for_the_topic_and_find_new_partitions(folder: str) -> None:
    node, topic = Server(folder), "late"
    writer, reader, admin = (
        {"WEIR_TOKEN": node.weir("access", "add", *rights).lines[0]}
        for rights in (
            ("out", "--consume", "/out/**", "--connector", "out"),
            ("in", "--produce", "/in", "--connector", "in"),
            ("admin", "--admin", "--consume", "/**"),
        )
    )
    node.produce("/out/a", "own")
    node.weir("access", "on")
    both = Connector(node, *to(topic), env=writer), Connector(node, *from_(topic), env=reader)
    for connector in both:
        connector.wait_said("Kafka has no topic late")
    kafka().create_topic(name=topic)
    expect_equal(sent(topic, 1), ["own"])
    put(topic, "old")
    link_tools.wait_for(node, "/in", ["old"], env=admin)
    kafka().add_partitions(topic, 2)
    put(topic, "new", partition=1)
    link_tools.wait_for(node, "/in", ["old", "new"], env=admin)

    def states() -> list[str]:
        rows = node.weir("followers", "--output", "json", env=admin, status=None).json_lines()
        return [row["state"] for row in rows]

    wait_until(lambda: states() == ["ok", "ok"], "both are listed", WAIT_SECONDS)
    for connector in both:
        connector.stop()


@test
def a_policy_removes_only_events_that_were_sent(folder: str) -> None:
    node, topic = Server(folder), kafka().create_topic()
    node.produce("/out/a", "one")
    once(node, *to(topic))
    node.produce("/out/a", "two")
    node.weir("retention", "set", "/out/**", "--done-by", "process.out", "--yes")
    wait_until(lambda: link_tools.data(node, "/out/a") == ["two"], "the removal", WAIT_SECONDS)
    once(node, *to(topic))
    expect_equal(sent(topic), ["one", "two"])


@test
def a_full_node_drains(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node, topic = Server(disk), kafka().create_topic()
        once(node, *to(topic))
        node.produce("/out/a", "one", "two")
        node.weir("retention", "set", "/out/**", "--done-by", "process.out", "--yes")
        fill_with_file(node, disk)
        once(node, *to(topic))
        wait_until(lambda: not link_tools.data(node, "/out/a"), "the removal", WAIT_SECONDS)
        says("0 stored", node, *to(topic))
        expect_equal(sent(topic), ["one", "two"])


@test
def both_directions_go_on_after_weir_is_restored(folder: str) -> None:
    node, topic = link_tools.start(folder, "node"), kafka().create_topic()
    for text in "a", "b":
        node.produce("/out/a", f"own {text}")
        if text == "b":
            node.weir("backup", f"{folder}/backup")
        put(topic, text)
        once(node, *to(topic))
        once(node, *from_(topic))
    link_tools.restore(node, f"{folder}/backup")
    node.produce("/out/a", "own c")
    once(node, *to(topic))
    once(node, *from_(topic))
    expect_equal(stored(node), ["a", "b"])
    expect_equal(sent(topic), ["a", "own a", "b", "own b", "own b", "own c"])


@test
def a_backlog_needs_little_memory(folder: str) -> None:
    origin, copy = (link_tools.start(folder, name) for name in ("origin", "copy"))
    topic, count = kafka().create_topic(), 300_000
    origin.produce_lines("/out/a", (f"{number:0100}" for number in range(count)))
    origin.produce("/out/end", "end")
    sink = Connector(origin, *to(topic))
    shown = "subscriptions", "show", "process.out", "--output", "json"

    def lags() -> list[int]:
        return [row.get("lag_events") for row in origin.weir(*shown, status=None).json_lines()]

    wait_until(lambda: lags() == [0], "all events are sent", 2 * WAIT_SECONDS)
    source = Connector(copy, *from_(topic), "--key-in-namespace")
    link_tools.wait_for(copy, "/in/%2Fout%2Fend", ["end"])
    for connector in sink, source:
        expect(connector.peak_rss_bytes() < 100e6, "too much memory", connector.peak_rss_bytes())
        connector.stop()


@test
def rivals_survive_kills_and_stop_when_kafka_is_restored(folder: str) -> None:
    node, outgoing, incoming = Server(folder), kafka().create_topic(), kafka().create_topic(2)
    running = [Connector(node, *arguments) for arguments in 2 * [to(outgoing), from_(incoming)]]
    texts: list[str] = []
    for step, victim in enumerate(("connectors", "node", "connectors", "kafka", None)):
        more = [f"{step % 2} {step} {number:04}" for number in range(2000)]
        texts += more
        put(incoming, *more, partition=step % 2)
        node.produce_lines("/out/a", more)
        if victim == "connectors":
            sent(outgoing, len(texts) - len(more) + 1)
            running = [connector.again() for connector in running]
        elif victim == "node":
            node.kill()
            node.start()
        elif victim == "kafka":
            kafka().kill()
            running[1].wait_said("cannot reach Kafka")
            shutil.copytree(kafka().data, f"{folder}/backup")
            kafka().start()
    wait_until(lambda: len(stored(node)) >= len(texts), "all records", 2 * WAIT_SECONDS)
    wait_until(lambda: texts[-1] in sent(outgoing), "all events", 2 * WAIT_SECONDS)
    once(node, *to(outgoing))
    expect(first_arrivals(outgoing) == texts, "events are missing or out of order")

    kafka().kill()
    shutil.rmtree(kafka().data)
    shutil.move(f"{folder}/backup", kafka().data)
    kafka().start()
    for connector in running:
        connector.expect_exit(FAILED, "restored")
    by_partition = sorted(stored(node), key=lambda text: text[0])
    expect(by_partition == sorted(texts), "records are missing, repeated or out of order")
    says("lacks events", node, *to(outgoing), status=FAILED)
    once(node, *to(outgoing), "--reset")
    expect(first_arrivals(outgoing) == texts, "--reset has not sent the lost events")


if __name__ == "__main__":
    with servers:
        main()
