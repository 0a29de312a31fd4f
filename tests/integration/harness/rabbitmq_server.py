"""A private RabbitMQ broker on loopback, from the distribution's programs."""

from __future__ import annotations

import contextlib
import importlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from harness.weir_test import Skip, expect, free_port, wait_until

PROGRAMS = "/usr/lib/rabbitmq/bin"  # those in /usr/sbin belong to the system's instance
DEBIAN_MODULES = "/usr/lib/python3/dist-packages"
ERLANG = "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}"
SECONDS = 180


class Message(NamedTuple):
    key: str
    body: bytes
    headers: dict[str, Any]
    properties: Any


class RabbitMQ:
    """Starts on entry. A restart keeps the port and the data, and applies `settings`."""

    def __init__(self, settings: Mapping[str, object] | None = None) -> None:
        if not os.path.exists(PROGRAMS) or not os.path.exists(f"{DEBIAN_MODULES}/pika"):
            raise Skip("rabbitmq-server or python3-pika is not installed")
        sys.path.append(DEBIAN_MODULES)  # this may be another Python than Debian's
        self.pika = importlib.import_module("pika")
        self.port, control_port = free_port(), str(free_port())
        self.settings = {"listeners.tcp.1": f"127.0.0.1:{self.port}", **(settings or {})}
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="weir-rabbitmq-"))
        self.data = self.folder / "data"
        self.popen: subprocess.Popen[bytes] | None = None
        self.env = {
            "PATH": "/usr/bin:/bin",
            "LANG": "C.UTF-8",
            "HOME": str(self.folder),
            "ERL_FLAGS": ERLANG,
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(free_port()),
            "RUNNING_UNDER_SYSTEMD": "true",  # so the script replaces itself with the broker
            "RABBITMQ_NODENAME": "weir@localhost",
            "RABBITMQ_DIST_PORT": str(free_port()),
            "RABBITMQ_CTL_DIST_PORT_MIN": control_port,
            "RABBITMQ_CTL_DIST_PORT_MAX": control_port,
            "RABBITMQ_CONF_ENV_FILE": f"{self.folder}/env.conf",
            "RABBITMQ_CONFIG_FILE": f"{self.folder}/rabbitmq.conf",
            "RABBITMQ_CONFIG_FILES": f"{self.folder}/conf.d",
            "RABBITMQ_ADVANCED_CONFIG_FILE": f"{self.folder}/advanced.config",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.folder}/plugins",
            "RABBITMQ_MNESIA_BASE": str(self.data),
            "RABBITMQ_LOG_BASE": str(self.folder),
            "RABBITMQ_LOGS": "-",
        }

    def __enter__(self) -> RabbitMQ:
        self.epmd = self._spawn("epmd")  # Erlang would start it as a daemon that outlives the test
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            wait_until(lambda: self._spawn("epmd", "-names").wait() == 0, "epmd listens", SECONDS)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        self.epmd.kill()
        self.epmd.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _spawn(self, *command: str) -> subprocess.Popen[bytes]:
        with open(self.folder / "log", "ab") as log:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                    env=self.env, cwd=self.folder)  # fmt: skip

    def _log(self) -> str:
        return (self.folder / "log").read_text(errors="replace")[-3000:]

    def start(self) -> None:
        lines = (f"{key} = {value}\n" for key, value in self.settings.items())
        (self.folder / "rabbitmq.conf").write_text("".join(lines))
        popen = self.popen = self._spawn(f"{PROGRAMS}/rabbitmq-server")

        def is_ready() -> bool:
            expect(popen.poll() is None, f"RabbitMQ has ended:\n{self._log()}")
            with contextlib.suppress(self.pika.exceptions.AMQPError), self.channel():
                return True
            return False

        wait_until(is_ready, "RabbitMQ accepts connections", SECONDS)

    def _end(self, number: int) -> None:
        if self.popen:
            self.popen.send_signal(number)
            self.popen.wait(SECONDS)
            self.popen = None

    def stop(self) -> None:
        self._end(signal.SIGTERM)

    def kill(self) -> None:
        self._end(signal.SIGKILL)

    def control(self, *arguments: str) -> None:
        status = self._spawn(f"{PROGRAMS}/rabbitmqctl", *arguments).wait(SECONDS)
        expect(status == 0, f"rabbitmqctl failed:\n{self._log()}")

    def url(self, exchange: str) -> str:
        return f"amqp://127.0.0.1:{self.port}/{exchange}"

    @contextlib.contextmanager
    def channel(self) -> Iterator[Any]:
        parameters = self.pika.ConnectionParameters(
            "127.0.0.1", self.port, heartbeat=0, stack_timeout=SECONDS
        )
        with self.pika.BlockingConnection(parameters) as connection:
            yield connection.channel()

    def declare(
        self, exchange: str, queue: str, binding: str = "#", arguments: object = None
    ) -> None:
        with self.channel() as channel:
            channel.exchange_declare(exchange, "topic", durable=True)
            channel.queue_declare(queue, durable=True, arguments=arguments)
            channel.queue_bind(queue, exchange, binding)

    def count(self, queue: str) -> int:
        with self.channel() as channel:
            return int(channel.queue_declare(queue, passive=True).method.message_count)

    def take(self, queue: str, count: int = 0) -> list[Message]:
        """Removes and returns all messages, once there are at least `count`."""
        wait_until(lambda: self.count(queue) >= count, f"{count} messages in {queue}", SECONDS)
        messages = []
        with self.channel() as channel:
            for _ in range(self.count(queue)):
                method, properties, body = channel.basic_get(queue, auto_ack=True)
                messages.append(Message(method.routing_key, body, properties.headers, properties))
        return messages
