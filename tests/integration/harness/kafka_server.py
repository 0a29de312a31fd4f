"""A Kafka broker on loopback, from Kafka's Maven artifacts."""

from __future__ import annotations

import base64
import functools
import json
import pathlib
import select
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from harness.toolchains import cache, lock, require, run
from harness.weir_test import expect, free_port, wait_until

SOURCE = pathlib.Path(__file__).resolve().with_name("kafka")
LIST_LIBRARIES = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"
QUICK_START = ("-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
FULL_SPEED = ("-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20")
SMALL_BROKER = {
    "log.cleaner.dedupe.buffer.size": 2 << 20,
    "log.index.size.max.bytes": 1 << 16,
    "num.io.threads": 2,
    "num.network.threads": 1,
    "broker.heartbeat.interval.ms": 500,
}
LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_weir="sesame";'
SCRAM_LOGIN = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
SECONDS = 180


class Record(NamedTuple):
    value: bytes | None
    key: bytes | None = None
    headers: Sequence[tuple[str, bytes | None]] = ()
    partition: int | None = None
    time_ms: int | None = None


def encode(data: bytes | None) -> str | None:
    return None if data is None else base64.b64encode(data).decode()


def decode(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)


def to_json(record: Record) -> dict[str, Any]:
    return {
        "value": encode(record.value),
        "key": encode(record.key),
        "headers": [{"name": name, "value": encode(value)} for name, value in record.headers],
        "partition": record.partition,
        "time": record.time_ms,
    }


def from_json(item: dict[str, Any]) -> Record:
    value, key = decode(item["value"]), decode(item["key"])
    headers = [(header["name"], decode(header["value"])) for header in item["headers"]]
    return Record(value, key, headers, item["partition"], item["time"])


def is_stale(product: pathlib.Path, source: pathlib.Path) -> bool:
    return not product.exists() or product.stat().st_mtime < source.stat().st_mtime


@functools.cache
def class_path() -> str:
    require("java")
    built = cache("kafka")
    listed = built / "classpath"
    with lock("java"):
        if is_stale(listed, SOURCE / "pom.xml"):
            listed.unlink(missing_ok=True)
            run("mvn", "-B", "-q", LIST_LIBRARIES, f"-Dmdep.outputFile={listed}", cwd=SOURCE)
        path = f"{built}:{listed.read_text()}"
        if is_stale(built / "Broker.class", SOURCE / "Broker.java"):
            quickly = [f"-J{option}" for option in QUICK_START]
            run("javac", *quickly, "-proc:none", "-cp", path, "-d", built, SOURCE / "Broker.java")
    return path


class Kafka:
    """`benchmark` gives it the full JIT, a heap of 1 GiB and Kafka's default threads."""

    def __init__(self, properties: Mapping[str, object] | None = None, benchmark: bool = False):
        self.port, self.login_port, controller = free_port(), free_port(), free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="weir-kafka-"))
        self.data = self.folder / "data"
        self.java_options = FULL_SPEED if benchmark else QUICK_START
        self.topics_count = 0
        self.popen: subprocess.Popen[bytes] | None = None
        listeners = f"PLAINTEXT://{self.address},SASL_PLAINTEXT://127.0.0.1:{self.login_port}"
        self.properties = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@127.0.0.1:{controller}",
            "controller.listener.names": "CONTROLLER",
            "listeners": f"{listeners},CONTROLLER://127.0.0.1:{controller}",
            "listener.security.protocol.map": (
                "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
            ),
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
            "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": SCRAM_LOGIN,
            "listener.name.sasl_plaintext.plain.sasl.jaas.config": LOGIN,
            "log.dirs": self.data,
            "log.retention.ms": -1,
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 1,
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            **({} if benchmark else SMALL_BROKER),
            **(properties or {}),
        }

    def __enter__(self) -> Kafka:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self.folder)

    def _java(self) -> list[str]:
        quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
        return ["java", *self.java_options, quiet, "-cp", class_path()]

    def java(self, main_class: str, *arguments: str) -> str:
        """Runs one of Kafka's tools, and returns its output."""
        return run(*self._java(), main_class, *arguments)

    def start(self) -> None:
        file = self.folder / "server.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in self.properties.items()))
        command = [*self._java(), "Broker", str(file), self.address]
        command += [] if self.data.exists() else ["format"]
        with open(self.folder / "log", "ab") as log:
            pipe = subprocess.PIPE
            self.popen = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=log)
        wait_until(lambda: self._exchange(action="brokers") == 1, "Kafka has started", SECONDS)

    def stop(self) -> None:
        assert self.popen
        self.popen.terminate()
        self.popen.wait(SECONDS)
        self.kill()

    def kill(self) -> None:
        if self.popen:
            self.popen.kill()
            self.popen.communicate()
            self.popen = None

    def _exchange(self, **request: object) -> Any:
        assert self.popen and self.popen.stdin and self.popen.stdout
        self.popen.stdin.write(json.dumps(request).encode() + b"\n")
        self.popen.stdin.flush()
        is_ready = select.select([self.popen.stdout], [], [], SECONDS)[0]
        line = self.popen.stdout.readline() if is_ready else b""
        expect(line, f"Kafka does not answer:\n{(self.folder / 'log').read_text()[-4000:]}")
        return json.loads(line)

    def _ask(self, action: str, topic: str, **more: object) -> Any:
        answer = self._exchange(action=action, topic=topic, **more)
        expect(not isinstance(answer, str), f"Kafka cannot {action} {topic}", answer)
        return answer

    def _wait_partitions(self, topic: str, count: int) -> None:
        request = {"action": "partitions", "topic": topic}
        wait_until(lambda: self._exchange(**request) == count, f"{count} partitions", SECONDS)

    def url(self, topic: str) -> str:
        return f"kafka://{self.address}/{topic}"

    def create_topic(
        self, partitions: int = 1, config: Mapping[str, object] | None = None, name: str = ""
    ) -> str:
        self.topics_count += 1
        topic = name or f"topic-{self.topics_count}"
        self._ask("create", topic, count=partitions, config=config or {})
        self._wait_partitions(topic, partitions)
        return topic

    def delete_topic(self, topic: str) -> None:
        self._ask("delete", topic)
        self._wait_partitions(topic, 0)

    def add_partitions(self, topic: str, total: int) -> None:
        self._ask("grow", topic, count=total)
        self._wait_partitions(topic, total)

    def delete_records(self, topic: str, partition: int, before: int) -> None:
        self._ask("trim", topic, partition=partition, count=before)

    def produce(self, topic: str, records: Iterable[Record], abort: bool = False) -> None:
        if abort:
            self.begin(topic, records)
            self._ask("abort", topic)
        else:
            self._ask("produce", topic, records=[*map(to_json, records)])

    def begin(self, topic: str, records: Iterable[Record]) -> None:
        """Writes the records in a transaction, which stays open until `commit`."""
        self._ask("begin", topic, records=[*map(to_json, records)])

    def commit(self, topic: str) -> None:
        self._ask("commit", topic)

    def consume(self, topic: str, count: int = 0) -> list[Record]:
        """Returns all records, once there are at least `count`."""
        return [*map(from_json, self._ask("consume", topic, count=count))]
